//! Finds the messages that connect the steps of a protocol's story, for its sequence diagram.
//!
//! ```text
//!   payment completed its step ──Did──▶ orchestrator ──Do──▶ inventory completed its step
//! ```
//!
//! The text has no room for `Did`, but without its arrow the orchestrator would seem to act by itself.
//!
//! Limits: a chain of messages ends at a timer, and at a message about another request.

use super::{
    protocol::ProtocolSlice,
    step::{Mark, Shape},
};
use crate::{
    engine::network::Endpoint,
    report::{
        causality::{
            faults::node_at,
            protocol::subjects::of_payload,
            trace::{index_of, send_of},
        },
        prelude::*,
    },
};

/// The length of a chain: enough to lead from one node to another through a coordinator or a broker.
const HOPS_MAX: usize = 2;
/// The number of entries before a poll that are searched for the message that it has fetched.
const SEARCH_MAX: usize = 2_000;

impl ProtocolSlice<'_> {
    /// Gives each step the messages that led to it, unless the diagram has them or lacks their nodes.
    pub(super) fn add_causes(&self, steps: &mut [Step]) {
        let marks = steps.iter().flat_map(|step| step.marks.iter().chain(&step.inputs));
        let lanes: Set<Endpoint> = marks.flat_map(|mark| mark.shape.lanes()).collect();

        for index in 0..steps.len() {
            let own = steps[index].marks.iter().chain(&steps[index].ending);
            let causes: Vec<Mark> = own.flat_map(|mark| self.causes_of(mark)).collect();
            for cause in causes {
                let has_lanes = cause.shape.lanes().iter().all(|lane| lanes.contains(lane));
                if has_lanes && !self.is_drawn(steps, &cause) && !self.lacks_request(steps, &cause)
                {
                    steps[index].causes.push(cause);
                }
            }
        }
    }

    /// Returns the arrows of the messages behind a mark, with the rest of their quorums, earliest first.
    fn causes_of(&self, mark: &Mark) -> Vec<Mark> {
        let graph = self.graph;
        let mut causes = Vec::new();
        let mut input = self.input_behind(mark);
        for _ in 0..HOPS_MAX {
            let Some(receipt) = input else { break };
            let is_from_node =
                receipt.kind == TraceKind::Deliver && node_at(graph.run, receipt.peer).is_some();
            if !is_from_node || !graph.is_on_subject(receipt.event) {
                break;
            }
            causes.splice(..0, self.input_marks(receipt.event));
            input = index_of(graph.run, receipt.cause).and_then(|send| self.cause_of(send));
        }
        causes
    }

    /// Returns the input that made a node do what a mark shows, or send its message.
    fn input_behind(&self, mark: &Mark) -> Option<&TraceEntry> {
        let run = self.graph.run;
        let mut index = index_of(run, mark.event?)?;
        if matches!(mark.shape, Shape::Arrow { .. }) {
            index = send_of(run, index).unwrap_or(index);
        }
        self.cause_of(index).filter(|input| mark.shape.lanes().first() == Some(&input.who))
    }

    /// Returns the input of an entry's turn. A broker may send an event in answer to a poll, or to the
    /// acknowledgement of another event. The cause is then the last message that named its subject.
    fn cause_of(&self, index: usize) -> Option<&TraceEntry> {
        let graph = self.graph;
        let entries = &graph.run.entries;
        let entry = &entries[index];
        let input = graph.turns.input(entry.event)?;
        let is_answer = entry.kind == TraceKind::Send
            && (input.kind, input.peer) == (TraceKind::Deliver, entry.peer);
        if !is_answer || graph.concerns(graph.turns.subjects(input.event)) {
            return Some(input);
        }

        let named = |entry: &TraceEntry| {
            graph.run.details.fields(entry.event).map(of_payload).unwrap_or_default()
        };
        let mut own = named(entry);
        own.retain(|subject| graph.subjects.contains(subject));
        let arrival = (index.saturating_sub(SEARCH_MAX)..index).rfind(|earlier| {
            let receipt = &entries[*earlier];
            (receipt.kind, receipt.who) == (TraceKind::Deliver, entry.who)
                && named(receipt).iter().any(|subject| own.contains(subject))
        });
        Some(arrival.map_or(input, |arrival| &entries[arrival]))
    }

    /// Returns whether a message is a response, and would be drawn without its request.
    fn lacks_request(&self, steps: &[Step], message: &Mark) -> bool {
        let receipt = message.event.and_then(|event| self.graph.run.entry(event));
        let Some(request) = receipt.and_then(|it| self.request_behind(it)) else { return false };
        // A poll is never drawn.
        self.graph.is_on_subject(request.event)
            && !self.is_drawn(steps, &self.message_mark(request))
    }

    /// Returns whether a step has the arrow of a message, or counts it among its repetitions.
    fn is_drawn(&self, steps: &[Step], message: &Mark) -> bool {
        let receipt = message.event.and_then(|event| self.graph.run.entry(event));
        // The arrow of a delay stands for the send.
        let events = [message.event, receipt.map(|receipt| receipt.cause)];
        steps.iter().any(|step| {
            let mut marks = step.marks.iter().chain(&step.inputs).chain(&step.causes);
            step.repeats(message)
                || marks.any(|mark| mark.shape == message.shape && events.contains(&mark.event))
        })
    }
}
