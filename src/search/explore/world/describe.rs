//! Formats the steps of an explored path for display.
//!
//! ```text
//!   p1 receives Prepare(t1) from c: syncs Prepared(t1)
//!   c receives Yes(t1) from p2, and crashes after 3 effects: syncs Decided(t1)
//! ```
//!
//! The effects come from the engine's trace of a rerun of the step.

use super::{WorldTransition, clients::OperationStage, operation_index};
use crate::{
    base::{
        ids::{NodeId, OpId},
        text::plural::plural,
    },
    engine::{
        events::operations::OpOutcome,
        faults::CrashMode,
        observe::trace::{TraceEntry, TraceKind},
        untimed::{HandlerCrashPoint, NodeInput},
    },
    search::explore::prelude::*,
};
use std::fmt::Write;

impl WorldModel {
    pub(super) fn describe_transition(&self, state: &WorldState, step: WorldTransition) -> String {
        let text = |message| {
            let cache = self.cache.borrow();
            let message = cache.untimed.message(message);
            let from = self.catalog.node(message.from);
            let to = self.catalog.node(message.to);
            format!("{} from {from} to {to}", message.text)
        };
        match step {
            WorldTransition::Node { node, stimulus, outcome_id } => {
                self.describe_node_step(state, node, stimulus, outcome_id)
            }
            WorldTransition::Compound { .. } => {
                let steps = self.single_steps(state.clone(), step);
                let parts =
                    steps.iter().map(|(state, step)| self.describe_transition(state, *step));
                parts.collect::<Vec<_>>().join("; then ")
            }
            WorldTransition::Invoke(op, to) => {
                let entry = self.asked[operation_index(&self.asked, op)].entry;
                let node = to.map_or("a server", |node| self.catalog.node(node));
                format!("a client sends {node} the request {op}: {}", self.request(&entry))
            }
            WorldTransition::Respond(op, number) => self.describe_response(state, op, number),
            WorldTransition::Retry(op, to) => {
                format!("the client of {op} times out, and retries at {}", self.catalog.node(to))
            }
            WorldTransition::TimeOut(op) => format!("the client of {op} times out"),
            WorldTransition::DropAtDownNode(message) => {
                format!("{} is lost because its receiver is down", text(message))
            }
            WorldTransition::Lose(message) => format!("{} is lost", text(message)),
            WorldTransition::Duplicate(message) => format!("{} is duplicated", text(message)),
        }
    }

    fn describe_response(&self, state: &WorldState, op: OpId, number: u8) -> String {
        let index = operation_index(&self.asked, op);
        if state.operations[index].stage != OperationStage::Pending {
            return format!("a late response to {op} advances its client's session token");
        }
        if let Some(leader) = self.followed_redirect(state, index, number) {
            return format!(
                "the client of {op} follows a redirect to {}",
                self.catalog.node(leader)
            );
        }
        match self.completion(state, index, number).0 {
            OpOutcome::Ok(None) => format!("{op} succeeds"),
            OpOutcome::Ok(Some(value)) => format!("{op} returns {value}"),
            OpOutcome::NotDone => format!("{op} fails"),
            OpOutcome::Unknown => format!("{op} gets a response, but its outcome is unknown"),
        }
    }

    pub(super) fn describe_input(
        &self,
        state: &WorldState,
        node: NodeId,
        stimulus: NodeInput,
    ) -> String {
        let cache = self.cache.borrow();
        let at = state.nodes[usize::from(node.0)];
        let name = self.catalog.node(node);
        match stimulus {
            NodeInput::Boot => format!("{name} restarts and replays its log"),
            NodeInput::Deliver(message) | NodeInput::Local(message) => {
                let message = cache.untimed.message(message);
                format!("{name} receives {} from {}", message.text, self.catalog.node(message.from))
            }
            NodeInput::Request(op) => format!("{name} receives the request {op}"),
            NodeInput::Timer(index) => {
                format!("the timer {} of {name} fires", cache.untimed.timer_text(at, index))
            }
            NodeInput::Durable => format!("the disk write of {name} completes"),
            NodeInput::Crash => format!("{name} crashes"),
        }
    }

    fn describe_node_step(
        &self,
        state: &WorldState,
        node: NodeId,
        stimulus: NodeInput,
        outcome_id: TransitionId,
    ) -> String {
        let mut description = self.describe_input(state, node, stimulus);
        let cache = &mut *self.cache.borrow_mut();
        let at = state.nodes[usize::from(node.0)];
        let outcome = cache.untimed.outcome(outcome_id).clone();
        if let Some(time) = cache.untimed.outcome(outcome_id).waits_until {
            description = format!("time passes until {time}, and then {description}");
        }
        match outcome.cut {
            HandlerCrashPoint::Nowhere => {}
            HandlerCrashPoint::After(0) => {
                description.push_str(", and crashes before it does anything");
            }
            HandlerCrashPoint::After(1) => {
                description.push_str(", and crashes after its first effect");
            }
            HandlerCrashPoint::After(effects) => {
                _ = write!(description, ", and crashes after {effects} effects");
            }
        }
        let crash_mode = cache.untimed.outcome(outcome_id).crash.mode;
        description.push_str(match crash_mode {
            CrashMode::Keep => "",
            CrashMode::Wipe => ", losing its disk",
            CrashMode::KeepCache => ", keeping its page cache",
        });
        if crash_mode == CrashMode::Keep && outcome.kept + outcome.lost > 0 {
            let surviving = outcome.kept;
            let all = outcome.kept + outcome.lost;
            _ = write!(
                description,
                " ({surviving} of {all} kept)",
                all = plural(all, "unsynced record")
            );
        }
        cache.begin_at(state);
        let effects = cache.untimed.entries(at, stimulus, outcome_id);
        let is_told =
            |entry: &&TraceEntry| entry.kind != TraceKind::Crash || crash_mode == CrashMode::Keep;
        let effects: Vec<String> = effects
            .iter()
            .filter(is_told)
            .filter_map(|entry| self.describe_effect(entry))
            .collect();
        if !effects.is_empty() {
            description.push_str(": ");
            description.push_str(&effects.join(", "));
        }
        description
    }

    fn describe_effect(&self, entry: &TraceEntry) -> Option<String> {
        let text = &entry.text;
        match entry.kind {
            TraceKind::Send => {
                Some(format!("sends {text} to {}", self.catalog.endpoint(entry.peer)))
            }
            TraceKind::Force | TraceKind::Sync => Some(format!("syncs {text}")),
            TraceKind::Write => Some(format!("writes {text}")),
            TraceKind::FileWrite => Some(text.clone()),
            TraceKind::Crash if !text.is_empty() => Some(format!("its disk {text}")),
            TraceKind::Reply => Some(format!("replies that {text}")),
            _ => None,
        }
    }
}
