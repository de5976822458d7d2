//! Converts an explored path into actions that a timed run can reproduce.
//!
//! ```text
//!   path ──▶ PathAction { event (message, timer, …), crash point, choices }
//! ```
//!
//! Actions depend neither on protocol types nor on the explorer's ids. As in a recording, a message
//! is identified by its endpoints and its text.

use super::WorldTransition;
use crate::{
    base::ids::{NodeId, OpId},
    engine::{
        events::operations::{Answer, HistoryEntry},
        storage::images::KeptWrite,
        untimed::{DiskActivity, HandlerCrashPoint, NodeInput, SurvivingFiles},
    },
    explore::{model::Path, prelude::*},
};

/// One step of a path found by model checking, in a form that a timed run can reproduce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathAction {
    /// The event that this step handles.
    pub what: PathEvent,
    /// The number of effects after which a crash interrupts the handler, if one does.
    pub cut: Option<u32>,
    /// The number of unsynced records that survive the crash.
    pub kept: u32,
    /// The unsynced file changes that survive the crash, if there were any.
    pub files: Option<SurvivingFiles>,
    /// The protocol's nondeterministic choices, in order.
    pub choices: Vec<u64>,
}

/// The event of a [`PathAction`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathEvent {
    /// A node boots.
    Boot(NodeId),
    /// A message arrives.
    Deliver {
        /// The sender. Equals the receiver for a node's message to itself.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The message, formatted as in a recording.
        text: String,
    },
    /// A timer fires.
    Timer(NodeId, String),
    /// A forced log write or a file sync completes.
    Durable(NodeId),
    /// A file read completes.
    Read(NodeId),
    /// A node crashes between two handlers.
    Crash(NodeId),
    /// A client invokes an operation.
    Invoke(HistoryEntry),
    /// A client's request arrives at its node.
    Request(OpId),
    /// A client receives a response.
    Answer(OpId, Answer),
    /// A client times out.
    GiveUp(OpId),
    /// A message is lost or duplicated. The deliveries on the path imply which.
    Link,
}

impl WorldModel {
    /// Returns the actions of a path. A transition of a reduced model can have several.
    ///
    /// # Panics
    /// If the path is invalid for this model.
    pub fn acts(&self, path: &Path) -> Vec<PathAction> {
        self.steps(path).iter().map(|(state, step)| self.action(state, *step)).collect()
    }

    /// Returns, for each of those actions, the writes that its crash keeps.
    pub(crate) fn kept_writes(&self, path: &Path) -> Vec<Vec<KeptWrite>> {
        let kept = |(_, step): (WorldState, WorldTransition)| match step {
            WorldTransition::Node { outcome_id, .. } => {
                self.cache.borrow().untimed.image(outcome_id).kept
            }
            _ => Vec::new(),
        };
        self.steps(path).into_iter().map(kept).collect()
    }

    /// Returns the step with this ordinal.
    pub(super) fn transition_at(&self, state: &WorldState, ordinal: Ordinal) -> WorldTransition {
        let mut step = None;
        self.for_each_transition(state, &mut |at, taken, _| {
            if at == ordinal {
                step = Some(taken);
            }
        });
        step.expect("the path is valid for this model")
    }

    fn action(&self, state: &WorldState, step: WorldTransition) -> PathAction {
        let event = match step {
            WorldTransition::Node { node, stimulus, outcome_id } => {
                return self.node_action(state, node, stimulus, outcome_id);
            }
            WorldTransition::Compound { .. } => unreachable!("a path is split into single steps"),
            WorldTransition::Invoke(op) => {
                let request = self.asked.iter().find(|request| request.entry.op == op);
                PathEvent::Invoke(request.expect("the operation is in the workload").entry)
            }
            WorldTransition::Respond(op, number) => {
                PathEvent::Answer(op, self.cache.borrow().responses[usize::from(number)].0)
            }
            WorldTransition::TimeOut(op) => PathEvent::GiveUp(op),
            WorldTransition::DropAtDownNode(_)
            | WorldTransition::Lose(_)
            | WorldTransition::Duplicate(_) => PathEvent::Link,
        };
        PathAction { what: event, cut: None, kept: 0, files: None, choices: Vec::new() }
    }

    pub(super) fn path_event(
        &self,
        state: &WorldState,
        node: NodeId,
        stimulus: NodeInput,
    ) -> PathEvent {
        let cache = self.cache.borrow();
        let at = state.nodes[usize::from(node.0)];
        let is_reading = cache.untimed.situation(at).disk == DiskActivity::Reading;
        match stimulus {
            NodeInput::Boot => PathEvent::Boot(node),
            NodeInput::Deliver(message) | NodeInput::Local(message) => {
                let message = cache.untimed.message(message);
                let from = message.from;
                let to = message.to;
                let text = message.text.clone();
                PathEvent::Deliver { from, to, text }
            }
            NodeInput::Request(op) => PathEvent::Request(op),
            NodeInput::Timer(index) => PathEvent::Timer(node, cache.untimed.timer_text(at, index)),
            NodeInput::Durable if is_reading => PathEvent::Read(node),
            NodeInput::Durable => PathEvent::Durable(node),
            NodeInput::Crash => PathEvent::Crash(node),
        }
    }

    fn node_action(
        &self,
        state: &WorldState,
        node: NodeId,
        stimulus: NodeInput,
        outcome_id: TransitionId,
    ) -> PathAction {
        let cache = self.cache.borrow();
        let outcome = cache.untimed.outcome(outcome_id);
        let event = self.path_event(state, node, stimulus);
        let crash_after = match outcome.cut {
            HandlerCrashPoint::Nowhere => None,
            HandlerCrashPoint::After(effects) => Some(u32::from(effects)),
        };
        // The last branches of a crash select the surviving log tail, sectors and directory
        // changes. They are not choices of the protocol.
        let mut choices = outcome.branches.clone();
        let tail = usize::from(outcome.kept + outcome.lost > 0);
        let files = cache.untimed.image(outcome_id).branch_count;
        choices.truncate(choices.len() - tail - files);
        let readings = outcome.readings.iter().rev().map(|index| *index as usize);
        readings.for_each(|index| _ = choices.remove(index));
        PathAction {
            what: event,
            cut: crash_after,
            kept: outcome.kept,
            files: outcome.files,
            choices,
        }
    }
}
