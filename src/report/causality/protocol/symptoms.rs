//! Finds which symptom a slice shows, so that a story blames only the settings that permit it.
//!
//! ```text
//!   state of a subject expires ───────────────────────────────────────────────────▶ Expiry
//!   write 2 succeeds, and a later read returns 1      a replica ignored the write ──▶ DiscardedWrite
//!                                                     otherwise ──────────────────▶ MissedWrite
//!   a read returns 2, and a later one 1 ──────────────────────────────────────────▶ ReadInversion
//!   a recovery of a log                               found it damaged ───────────▶ ToleratedDamage
//!                                                     only truncated it ──────────▶ TornTail
//! ```

use super::{ProtocolGraph, subjects};
use crate::{
    engine::{
        api::declarations::Symptom,
        events::operations::{HistoryEntry, OpOutcome, Operation},
        observe::work::Work,
    },
    report::causality::prelude::*,
};

impl ProtocolGraph<'_> {
    pub(crate) fn symptom(&self, slice: &Slice) -> Option<Symptom> {
        if !self.expiries().is_empty() {
            return Some(Symptom::Expiry);
        }
        self.symptom_of_recoveries().or_else(|| self.symptom_of_read(slice))
    }

    /// Returns nothing if the recoveries before the violation show both symptoms.
    fn symptom_of_recoveries(&self) -> Option<Symptom> {
        let notes = self.run.record.work.iter().filter(|note| note.at <= self.horizon);
        let mut symptoms = notes.filter_map(|note| match &note.work {
            Work::Replayed(replay) if replay.damage.is_some() => Some(Symptom::ToleratedDamage),
            Work::Replayed(replay) => replay.truncated.map(|_| Symptom::TornTail),
            _ => None,
        });
        let first = symptoms.next()?;
        symptoms.all(|other| other == first).then_some(first)
    }

    fn symptom_of_read(&self, slice: &Slice) -> Option<Symptom> {
        let &Vertex::Call(last) = self.cited.first()? else { return None };
        let read = &self.run.history[last];
        let (Operation::Read { .. }, Some((_, OpOutcome::Ok(seen)))) =
            (read.operation, read.ending)
        else {
            return None;
        };
        let calls = slice.vertices.keys().filter_map(|vertex| match *vertex {
            Vertex::Call(index) => Some(&self.run.history[index]),
            _ => None,
        });
        let mut earlier = calls.filter(|call| {
            matches!(call.ending, Some((at, OpOutcome::Ok(_))) if at <= read.invoked_at)
                && self.concerns(&subjects::of_call(call))
        });

        let last_write = earlier.clone().rfind(|call| written_value(call).is_some());
        match last_write.filter(|write| written_value(write) != seen) {
            Some(write) if self.has_remark_on(write, slice) => Some(Symptom::DiscardedWrite),
            Some(_) => Some(Symptom::MissedWrite),
            None => {
                earlier.any(|call| written_value(call).is_none()).then_some(Symptom::ReadInversion)
            }
        }
    }

    /// Returns whether a node has remarked on a write before the write was acknowledged.
    fn has_remark_on(&self, write: &HistoryEntry, slice: &Slice) -> bool {
        let own = subjects::Subject::Request(write.op.0.into());
        slice.vertices.keys().any(|vertex| {
            let Vertex::Note(index) = *vertex else { return false };
            let note = &self.run.record.work[index];
            write.ending.is_some_and(|(at, _)| note.at <= at)
                && self.turns.subjects(note.event).contains(&own)
        })
    }
}

const fn written_value(call: &HistoryEntry) -> Option<i64> {
    match call.operation {
        Operation::Write { value, .. } => Some(value),
        _ => None,
    }
}
