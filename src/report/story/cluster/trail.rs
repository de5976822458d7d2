//! Tells where the values of a story's requests have been, and which calls had not returned.
//!
//! ```text
//!   store2 received the item 7 from store1          store1 wrote the item 7 to log
//!   store1 had answered ok, but a write to log, with the item 7, was stalled
//! ```

use super::{Placed, Teller, written};
use crate::{
    engine::{
        events::operations::Operation,
        faults::{chaos::SITE_DELAY, script::operation_topic},
        observe::trace::host_notes::{HostActivity, HostEffectKind, HostNote, UnfinishedCall},
    },
    report::{
        prelude::*,
        story::{and_list, step::ArrowStyle},
    },
};

/// A longer trail is of several values in a large cluster. Its start says the most.
const TRAIL_STEPS_MAX: usize = 12;
const NAMED_CALLS_MAX: usize = 2;

/// A place that a value has reached. Only the first time in each boot is told.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    Disk,
    Server,
    LostOnTheWay,
}

impl Teller<'_> {
    /// Returns `the item 7`, `the value 7` or `the id of o7`, if a request of the story has written it.
    pub(super) fn name_of_value(&self, value: i64) -> Option<String> {
        let call = self.requests.iter().find(|it| written(it).is_some_and(|own| own.1 == value))?;
        Some(match call.operation {
            Operation::Own { .. } => format!("the id of {}", call.op),
            Operation::Append { .. } => format!("the item {value}"),
            _ => format!("the value {value}"),
        })
    }

    pub(super) fn trail_steps(&self) -> Vec<Placed> {
        let mut reached: Vec<(i64, NodeId, Reach)> = Vec::new();
        let mut trail = Vec::new();
        let mut answers = Vec::new();
        let servers = self.run.catalog.nodes.len();
        for note in self.notes().filter(|note| usize::from(note.host.0) < servers) {
            let place = match note.activity {
                HostActivity::Wrote { value, .. } => (value, NodeId(note.host.0), Reach::Disk),
                HostActivity::Sent { value, to, is_lost: false } => (value, to, Reach::Server),
                HostActivity::Sent { value, to, .. } => (value, to, Reach::LostOnTheWay),
                HostActivity::Crashed { .. } => {
                    reached.retain(|(_, node, _)| *node != NodeId(note.host.0));
                    continue;
                }
                _ => {
                    answers.extend(self.early_answer(note));
                    continue;
                }
            };
            let Some(name) = self.name_of_value(place.0) else { continue };
            // A copy for a server that has the value says nothing.
            let is_known = place.2 != Reach::Disk && self.has_had(&reached, place.0, place.1);
            if !is_known && !reached.contains(&place) && trail.len() < TRAIL_STEPS_MAX {
                reached.push(place);
                trail.push(Placed::at_note(note, self.trail_step(note, &name)));
            }
        }
        trail.extend(answers);
        trail
    }

    fn has_had(&self, reached: &[(i64, NodeId, Reach)], value: i64, node: NodeId) -> bool {
        let is_asked = |call: &&HistoryEntry| {
            written(call).is_some_and(|(_, own)| own == value) && self.receiver_of(call) == node
        };
        reached.contains(&(value, node, Reach::Server)) || self.requests.iter().any(is_asked)
    }

    fn trail_step(&self, note: &HostNote, value: &str) -> Step {
        let catalog = &self.run.catalog;
        let from = NodeId(note.host.0);
        match &note.activity {
            HostActivity::Wrote { file, .. } => {
                self.step_of_note(note, &format!("wrote {value} to {file}")).in_event(note.after)
            }
            HostActivity::Sent { to, is_lost, .. } => {
                let [sender, receiver] = [from, *to].map(|node| catalog.node(node));
                let (style, text) = if *is_lost {
                    let text =
                        format!("a segment with {value} from {sender} to {receiver} was lost");
                    (ArrowStyle::Lost, text)
                } else {
                    (ArrowStyle::Message, format!("{receiver} received {value} from {sender}"))
                };
                Step::new(Some(*to), &text, style.between(from, *to).mark(note.at, value))
            }
            _ => unreachable!("only writes and segments are on a trail"),
        }
    }

    /// Tells the calls that had not returned when a write of the story was acknowledged.
    fn early_answer(&self, note: &HostNote) -> Option<Placed> {
        let HostActivity::Acknowledged { op, unfinished } = &note.activity else { return None };
        let call = self.requests.iter().find(|call| call.op == *op && written(call).is_some())?;
        if self.receiver_of(call) != NodeId(note.host.0) {
            return None;
        }
        let predicate = format!("had answered ok, but {}", self.describe_unfinished(unfinished)?);
        Some(Placed::at_note(note, self.step_of_note(note, &predicate)))
    }

    /// Returns a clause about the segment with a value of the story that a crash directly follows.
    pub(super) fn describe_send(&self, crash: &TraceEntry) -> Option<String> {
        let effects = &self.run.details.host_effects;
        let earlier = &effects[..effects.partition_point(|effect| effect.at <= crash.at)];
        let of_victim = || earlier.iter().filter(|effect| effect.node.0 == crash.who.0);
        let last = of_victim().next_back().filter(|effect| crash.at <= effect.at + SITE_DELAY)?;
        let HostEffectKind::Send { to, .. } = last.kind else { return None };
        let call = self.requests.iter().find(|call| operation_topic(call.op) == last.topic)?;
        let value = self.name_of_value(written(call)?.1)?;
        let sends = of_victim().filter(|it| (it.kind, it.topic) == (last.kind, last.topic));
        let again = if 1 < sends.count() { " again" } else { "" };
        Some(format!("it had sent {value} to {}{again}", self.run.catalog.node(to)))
    }

    /// Returns a clause about some calls, those with a value of the story first.
    pub(super) fn describe_unfinished(&self, calls: &[UnfinishedCall]) -> Option<String> {
        let mut with_values = Vec::new();
        let mut others = Vec::new();
        for UnfinishedCall { description, has_begun, values } in calls {
            let state = if *has_begun { "had not finished" } else { "was stalled" };
            let names: Set<String> =
                values.iter().filter_map(|it| self.name_of_value(*it)).collect();
            let names: Vec<String> = names.iter().cloned().collect();
            if names.is_empty() {
                others.push(format!("{description} {state}"));
            } else {
                with_values.push(format!("{description}, with {}, {state}", and_list(&names)));
            }
        }
        let mut clauses = if with_values.is_empty() { others } else { with_values };
        clauses.dedup();
        clauses.truncate(NAMED_CALLS_MAX);
        (!clauses.is_empty()).then(|| clauses.join(", and "))
    }
}
