//! Selects and words the faults in the story of a cluster.
//!
//! ```text
//!   few faults ──▶ all of them
//!   many ───────▶ each crash that has met a value of the story, the first ones from its start on, and a count
//! ```
//!
//! A fault that is told need not be a cause. Only `shrink` finds those that the failure needs.

use super::{Placed, Teller};
use crate::{
    engine::{
        faults::{CrashMode, FaultAction},
        observe::trace::host_notes::{HostActivity, UnfinishedCall},
        storage::outcome::Fate,
    },
    report::{
        causality::faults::Fault,
        prelude::*,
        story::{and_list, step::Shape},
        text::{format_duration, plural, sanitize},
    },
};

/// The number of moments with faults that a story tells, apart from those that have met its values.
const MOMENTS_MAX: usize = 6;

impl<'a> Teller<'a> {
    /// Returns the steps, and the last crash among them that has lost a write of the story's values.
    pub(super) fn fault_steps(&self, unneeded: &[usize]) -> (Vec<Placed>, Option<EventId>) {
        let is_needed = |fault: &&Fault<'_>| {
            let rule = self.run.details.fault_rule(fault.entry.event);
            fault.entry.event <= self.horizon
                && rule.is_none_or(|rule| !unneeded.contains(&rule.into()))
        };
        let all: Vec<&Fault<'_>> =
            self.wording.faults.lasting().map(|(_, fault)| fault).filter(is_needed).collect();
        let moments = self.moments_to_tell(&all);
        let (told, untold): (Vec<&Fault<'_>>, Vec<_>) =
            all.iter().partition(|it| moments.contains(&it.entry.at) || self.is_evidence(it));

        let mut steps = Vec::new();
        let mut file_crash = None;
        for fault in told {
            steps.push(Placed::of(self.fault_step(fault)));
            steps.extend(self.disk_step(fault).map(Placed::of));
            if !self.lost_values(fault).is_empty() {
                file_crash = Some(fault.entry.event);
            }
        }
        steps.extend(summary(&untold));
        (steps, file_crash)
    }

    fn moments_to_tell(&self, faults: &[&Fault<'_>]) -> Vec<Time> {
        let (earlier, later): (Vec<&Fault<'_>>, Vec<_>) =
            faults.iter().partition(|fault| fault.until < self.since);
        // Only a crash changes a server's files for good, so the earlier crashes come first.
        let (crashes, others): (Vec<_>, Vec<_>) =
            earlier.into_iter().rev().partition(|fault| fault.is_crash());
        let mut moments = Vec::new();
        for fault in later.into_iter().chain(crashes).chain(others) {
            if moments.len() < MOMENTS_MAX && !moments.contains(&fault.entry.at) {
                moments.push(fault.entry.at);
            }
        }
        moments
    }

    /// Returns whether the witness cites a fault, or it is a crash that has met a value of the story.
    fn is_evidence(&self, fault: &Fault<'_>) -> bool {
        let mut values = self.unfinished_at(fault).iter().flat_map(|call| &call.values);
        self.is_cited(fault.entry.event)
            || values.any(|value| self.name_of_value(*value).is_some())
            || !self.lost_values(fault).is_empty()
    }

    /// Returns the calls that a crash has interrupted.
    fn unfinished_at(&self, fault: &Fault<'_>) -> &'a [UnfinishedCall] {
        let notes = &self.run.details.host_notes;
        let later = &notes[notes.partition_point(|note| note.after < fault.entry.event)..];
        for note in later.iter().take_while(|note| fault.is_crash() && note.at == fault.entry.at) {
            if let HostActivity::Crashed { unfinished } = &note.activity
                && note.host == fault.entry.who
            {
                return unfinished;
            }
        }
        &[]
    }

    /// Lists the writes of the story's values that a crash has not kept whole.
    fn lost_values(&self, crash: &Fault<'_>) -> Vec<String> {
        let Some(outcome) = self.run.details.file_crash(crash.entry.event) else {
            return Vec::new();
        };
        let mut losses = Vec::new();
        for note in self.notes() {
            let HostActivity::Wrote { value, file } = &note.activity else { continue };
            let Some(name) = self.name_of_value(*value) else { continue };
            let change = outcome.changes.iter().find(|change| change.event == note.after);
            match change.map(|change| &change.fate) {
                Some(Fate::Lost) => losses.push(format!("the unsynced write of {name} to {file}")),
                Some(Fate::Torn { .. }) => {
                    losses.push(format!("a part of the unsynced write of {name} to {file}"));
                }
                Some(Fate::Kept) | None => {}
            }
        }
        // Files in different folders can have the same short name.
        losses.dedup();
        losses
    }

    pub(super) fn fault_step(&self, fault: &Fault<'_>) -> Step {
        let mut step = self.wording.fault_step(fault);
        let node = self.run.catalog.endpoint(fault.entry.who);
        let action = self.run.injection(fault.entry).map(|injection| &injection.what);
        let (subject, predicate) = match action {
            Some(FaultAction::Crash { disk, .. }) => (node, self.describe_crash(fault, *disk)),
            Some(FaultAction::StallDisk { .. }) => {
                (format!("{node}'s"), format!("disk stalled {}", length(fault)))
            }
            _ => return step,
        };
        step.marks[0].label = sanitize(&predicate);
        step.text = format!("{subject} {}", step.marks[0].label);
        step
    }

    fn describe_crash(&self, crash: &Fault<'_>, mode: CrashMode) -> String {
        let unfinished = self.unfinished_at(crash);
        let verb = if mode == CrashMode::KeepCache { "was killed" } else { "lost power" };
        let moment = self.describe_unfinished(unfinished).map(|calls| format!(" while {calls}"));
        let moment =
            moment.or_else(|| Some(format!(" just after {}", self.describe_send(crash.entry)?)));
        let loss = if mode == CrashMode::Wipe { ", lost all its files" } else { "" };
        format!("{verb}{}{loss}, and was down {}", moment.unwrap_or_default(), length(crash))
    }

    /// Tells what a crash has lost: the story's values, or else its other changes. What it has kept
    /// matters if the server then fails, as on a header without its entries.
    fn disk_step(&self, crash: &Fault<'_>) -> Option<Step> {
        let entry = crash.entry;
        let outcome = self.run.details.file_crash(entry.event)?;
        if !outcome.has_loss() && (outcome.changes.is_empty() || !self.has_failed(entry.who)) {
            return None;
        }
        let predicate = match &self.lost_values(crash)[..] {
            [] => format!("disk {}", outcome.describe_loss_first()),
            losses => format!("disk lost {}", and_list(losses)),
        };
        let text = format!("{}'s {predicate}", self.run.catalog.endpoint(entry.who));
        let mark = Shape::Note(entry.who).mark(entry.at, &predicate);
        let step = Step::new(Some(NodeId(entry.who.0)), &text, mark);
        Some(step.in_event(entry.event).of_kind(StepKind::Fault))
    }
}

fn length(fault: &Fault<'_>) -> String {
    match fault.until {
        Time::MAX => "until the end".to_owned(),
        until => format!("for {}", format_duration(until.saturating_since(fault.entry.at))),
    }
}

/// Counts the faults that have no step of their own.
fn summary(untold: &[&Fault<'_>]) -> Option<Placed> {
    let (first, last) = (untold.first()?.entry, untold.last()?.entry);
    let text = format!(
        "the log has {} up to {}; `shrink` keeps only those that matter",
        plural(untold.len() as u64, "other fault"),
        last.at.as_seconds_text(3)
    );
    let step = Step::new(None, &text, Shape::Band.mark(first.at, &text));
    Some(Placed { after: first.event, step })
}
