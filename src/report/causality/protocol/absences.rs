//! The message that a subject of the witness lacks, compared with the other subjects of its run.
//!
//! ```text
//!   event 3   orders ─Rows─▶ relay ─Publish─▶ broker ─Batch─▶ consumer
//!   event 4   orders ─Rows─▶ relay                     so relay never sent Publish for event 4
//! ```
//!
//! No protocol declares what it should send, but most subjects take the same path. Only the subjects
//! that got at least as far are compared, so a compensated saga is not measured by completed ones. Nor is
//! an aborted transaction by committed ones.
//! A subject also lacks a message if a crash has undone its effect, and it never came again.
//!
//! Limits: a comparison needs a second subject. Both see only the messages whose own fields name a subject.

use super::{
    ProtocolGraph,
    subjects::{Subject, of_call, of_payload},
    turns::Statement,
};
use crate::{
    engine::{
        events::{
            facts::{Decision, Fact},
            operations::{HistoryEntry, OpOutcome},
        },
        network::Endpoint,
    },
    report::causality::prelude::*,
};
use std::{collections::BTreeMap, mem::discriminant};

/// The sender, the receiver and the type of a message.
pub(crate) type Hop = (Endpoint, Endpoint, u16);

#[derive(Clone, Copy)]
pub(crate) struct Unsent {
    pub(crate) subject: Subject,
    pub(crate) hop: Hop,
    /// Whether it was sent before a crash of its receiver, but not after that.
    pub(crate) is_repetition: bool,
}

impl ProtocolGraph<'_> {
    /// Returns the first message that three in four comparable subjects had, but not the witness's.
    pub(super) fn unsent_message(&self) -> Option<Unsent> {
        let mut paths = BTreeMap::<Subject, Vec<Hop>>::new();
        // A large batch may have a subject among the fields that are not recorded.
        let mut uncertain = Set::new();
        for send in self.run.entries.iter().filter(|entry| entry.kind == TraceKind::Send) {
            let hop = (send.who, send.peer, send.label);
            let Some(fields) = self.run.details.fields(send.event) else { continue };
            if fields.is_full() {
                uncertain.insert(hop);
            }
            for subject in of_payload(fields) {
                let path = paths.entry(subject).or_default();
                if !path.contains(&hop) {
                    path.push(hop);
                }
            }
        }
        // An earlier write of a witness is one that the last should have replaced.
        let last_call = self.run.history.iter().rfind(|call| self.concerns(&of_call(call)));
        let may_lack_message = |subject: &&Subject| match (subject, last_call) {
            (Subject::Item(_), _) | (_, None) => true,
            // A request that has succeeded has had all messages that it needs.
            (
                Subject::Request(_),
                Some(HistoryEntry { ending: Some((_, OpOutcome::Ok(_))), .. }),
            ) => false,
            (_, Some(call)) => of_call(call).contains(subject),
        };
        let decisions = self.decisions();
        let mut subjects = self.subjects.iter().filter(may_lack_message);
        subjects.find_map(|subject| {
            let ends_alike = |other: &Subject| {
                decisions.get(subject).is_none_or(|own| decisions.get(other) == Some(own))
            };
            let hop =
                next_hop(*subject, &paths, ends_alike).filter(|hop| !uncertain.contains(hop))?;
            Some(Unsent { subject: *subject, hop, is_repetition: false })
        })
    }

    fn decisions(&self) -> BTreeMap<Subject, Decision> {
        let decided = self.turns.statements.iter().filter_map(|statement| match statement.fact {
            Fact::Decided(txn, decision) => Some((Subject::Request(txn.0.into()), decision)),
            _ => None,
        });
        decided.collect()
    }

    /// Returns a message whose effect a crash has undone, and that its sender has not repeated since.
    pub(super) fn unrepeated_message(&self) -> Option<Unsent> {
        let details = &self.run.details;
        self.faults.lasting().find_map(|(_, crash)| {
            let lost = details.lost_in(crash.entry.event);
            let record = lost.iter().find(|it| self.concerns(self.turns.subjects(it.written)))?;
            let has_survived = |step: &Vertex| {
                let Vertex::Fact(signal) = *step else { return false };
                let Statement { entry, subjects, .. } = self.statement(signal);
                self.concerns(subjects)
                    && entry.is_some_and(|own| lost.iter().all(|it| it.written != own.event))
            };
            if self.turns.steps(record.written).iter().any(has_survived) {
                return None;
            }
            let send = self.turns.send(self.turns.input(record.written)?)?;
            let mut named = of_payload(details.fields(send.event)?).into_iter();
            let subject = named.find(|subject| self.concerns(&[*subject]))?;

            let hop = (send.who, send.peer, send.label);
            let mut later = self.turns.between(send.at, Time::MAX).iter().filter(|it| {
                it.kind == TraceKind::Send
                    && (it.who, it.peer, it.label) == hop
                    && send.event < it.event
            });
            let may_repeat = |other: &TraceEntry| {
                let fields = details.fields(other.event);
                fields.is_none_or(|it| it.is_full() || of_payload(it).contains(&subject))
            };
            let is_unrepeated = send.kind == TraceKind::Send && !later.any(may_repeat);
            is_unrepeated.then_some(Unsent { subject, hop, is_repetition: true })
        })
    }
}

fn next_hop(
    subject: Subject,
    paths: &BTreeMap<Subject, Vec<Hop>>,
    ends_alike: impl Fn(&Subject) -> bool,
) -> Option<Hop> {
    let own = paths.get(&subject).map_or(&[][..], Vec::as_slice);
    // Without any message, a read would be compared with writes.
    if own.is_empty() && subject.is_request() {
        return None;
    }
    let mut comparable = 0;
    let mut counts = Vec::<(Hop, usize)>::new();
    for (other, path) in paths {
        let is_same_kind = *other != subject && discriminant(other) == discriminant(&subject);
        if !is_same_kind || !ends_alike(other) || !own.iter().all(|hop| path.contains(hop)) {
            continue;
        }
        comparable += 1;
        for hop in path.iter().filter(|hop| !own.contains(hop)) {
            match counts.iter_mut().find(|(known, _)| known == hop) {
                Some((_, count)) => *count += 1,
                None => counts.push((*hop, 1)),
            }
        }
    }
    counts.into_iter().find(|(_, count)| 3 * comparable <= 4 * count).map(|(hop, _)| hop)
}
