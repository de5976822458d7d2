//! Puts one turn of a user's protocol into words: its input, its changes and its effects.
//!
//! ```text
//!   n2 received Prepare(ballot 21) from n1: promised 13 → 21; wrote Promised(ballot 21) without a sync
//!   n2 restarted without its unsynced record Promised(ballot 21): promised 21 → 13
//! ```

use super::{and_list, events::payload_text, protocol::ProtocolSlice, step::Shape};
use crate::{
    causality::{faults::node_at, graph::Vertex},
    checkers::support::wording::round_times,
    engine::observe::changes::FieldChange,
    report::{event_format::describe_lost_records, prelude::*},
};

/// The number of changed fields that a step lists.
const FIELDS_MAX: usize = 4;
/// A story almost always has room for the steps up to this distance.
const NEAR_DISTANCE: u32 = 2;

impl ProtocolSlice<'_> {
    /// Returns `None` for a first boot that sends nothing. Only a cited turn lists its timers.
    pub(super) fn turn_step(&self, input: &TraceEntry, is_cited: bool) -> Option<Step> {
        let run = self.graph.run;
        let node = NodeId(input.who.0);
        let mut details = self.turn_details(input);
        if is_cited && input.kind != TraceKind::Boot {
            details.extend(self.timers_set_by(input));
        }
        let crash = self.graph.faults.crash_before(node, input.event);
        let occasion = match (input.kind, crash) {
            (TraceKind::Boot, None) if details.is_empty() => return None,
            (TraceKind::Boot, None) => "started".to_owned(),
            (TraceKind::Boot, Some((_, crash))) => {
                match describe_lost_records(run.details().lost_in(crash.entry.event)) {
                    Some(lost) => format!("restarted without {lost}"),
                    None => "restarted".to_owned(),
                }
            }
            (TraceKind::Timer, _) => format!("handled its timer {}", payload_text(run, input)),
            _ => self.receipt(input),
        };

        let summary = match details.is_empty() {
            true => "no change".to_owned(),
            false => details.join("; "),
        };
        let is_remote = input.kind == TraceKind::Deliver && input.who != input.peer;
        let predicate = match (input.kind, details.is_empty()) {
            (TraceKind::Boot, true) => occasion,
            _ => format!("{occasion}: {summary}"),
        };
        let mut step = Step::of_node(run, node, input.at, &predicate).in_event(input.event);
        if is_remote {
            // The arrow names the message, so the note need not.
            step.inputs = vec![self.message_mark(input)];
            step.marks = vec![Shape::Note(input.who).mark(input.at, &summary)];
        }
        step.operation = run.operation(input).filter(|_| node_at(run, input.peer).is_none());
        Some(step)
    }

    fn receipt(&self, input: &TraceEntry) -> String {
        let run = self.graph.run;
        let turns = &self.graph.turns;
        if input.who == input.peer {
            return format!("received its own {}", payload_text(run, input));
        }
        let request = run.operation(input).filter(|_| node_at(run, input.peer).is_none());
        let call = run.history.iter().find(|call| Some(call.op) == request);
        let content = match call {
            Some(call) => format!("the request {}", self.wording.request_text(call)),
            None => payload_text(run, input),
        };
        let mut text = format!("received {content} from {}", run.catalog.endpoint(input.peer));
        if self.graph.is_repeated(input) {
            text += " again";
        } else if let Some(send) = turns.send(input).filter(|_| turns.is_late(input)) {
            text += &format!(", sent at {}", send.at.as_seconds_text(3));
        }
        text
    }

    /// Lists the changed fields, the records that a crash later lost, the messages and the responses.
    fn turn_details(&self, input: &TraceEntry) -> Vec<String> {
        let run = self.graph.run;
        let changes = run.details().changed_by(input.event);
        let mut details = Vec::new();
        match changes.split_at_checked(FIELDS_MAX) {
            Some((listed, [_, _, ..])) => {
                let others = changes.len() - FIELDS_MAX;
                details.push(format!("{} and {others} more", FieldChange::join(listed)));
            }
            _ if changes.is_empty() => {}
            _ => details.push(FieldChange::join(changes)),
        }

        let mut receivers: Vec<(u16, Vec<String>)> = Vec::new();
        let mut is_sending_told = false;
        for effect in self.graph.turns.effects(input) {
            match effect.kind {
                TraceKind::Write if run.details().is_lost(effect.event) => {
                    details.push(format!("wrote {} without a sync", payload_text(run, effect)));
                }
                TraceKind::Reply => details.push(format!("answered that {}", effect.text)),
                TraceKind::Send => {
                    is_sending_told |= self.is_received_in_slice(effect);
                    let receiver = run.catalog.endpoint(effect.peer);
                    match receivers.iter_mut().find(|(label, _)| *label == effect.label) {
                        Some((_, names)) if names.contains(&receiver) => {}
                        Some((_, names)) => names.push(receiver),
                        None => receivers.push((effect.label, vec![receiver])),
                    }
                }
                _ => {}
            }
        }
        // A later step that receives one of its messages says enough about a turn that has changes.
        let is_interrupted = self.is_interrupted(input);
        if changes.is_empty() || !is_sending_told || receivers.len() > 1 || is_interrupted {
            for (label, names) in receivers {
                let message = run.catalog.messages.name(label);
                details.push(format!("sent {message} to {}", and_list(&names)));
            }
        }
        if is_interrupted {
            details.push("the crash cut this handler short".to_owned());
        }
        details
    }

    fn is_interrupted(&self, input: &TraceEntry) -> bool {
        let mut causes = self.graph.run.details().changes.iter().flat_map(|it| &it.interrupted);
        causes.any(|cause| self.graph.turns.input(*cause).is_some_and(|it| it.event == input.event))
    }

    fn timers_set_by(&self, input: &TraceEntry) -> impl Iterator<Item = String> {
        let all = self.graph.run.details().changes.iter().flat_map(|changes| &changes.timers);
        let turn_of = |cause| self.graph.turns.input(cause).map(|turn| turn.event);
        all.filter(move |timer| {
            input.event <= timer.cause && turn_of(timer.cause) == Some(input.event)
        })
        .map(|timer| round_times(format!("set its timer {} to {}", timer.text, timer.delay)))
    }

    fn is_received_in_slice(&self, send: &TraceEntry) -> bool {
        self.slice.vertices.iter().any(|(vertex, path)| match *vertex {
            Vertex::Turn(input) => {
                self.graph.entry(input).cause == send.event && path.distance <= NEAR_DISTANCE
            }
            _ => false,
        })
    }
}
