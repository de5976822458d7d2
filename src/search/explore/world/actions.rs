//! Converts an explored path into actions that a timed run can reproduce.
//!
//! ```text
//!   path ──▶ PathAction { event (message, timer, …), crash point, choices }
//! ```
//!
//! Actions depend neither on protocol types nor on the explorer's ids. As in a recording, a message
//! is identified by its endpoints and its text.

use super::{WorldTransition, operation_index};
use crate::{
    base::{
        ids::{NodeId, OpId},
        time::Time,
    },
    engine::{
        events::operations::{Answer, HistoryEntry},
        faults::CrashMode,
        storage::images::KeptWrite,
        untimed::{DiskActivity, HandlerCrashPoint, NodeInput, SurvivingFiles},
    },
    search::explore::{model::Path, prelude::*},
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
    /// The node that takes the step, or sent the response if the model knows that.
    pub(crate) node: Option<NodeId>,
    /// The writes that its crash keeps.
    pub(crate) kept_writes: Vec<KeptWrite>,
    pub(crate) crash_mode: CrashMode,
    /// The time before which the step must not happen, because its handler reads a clock.
    pub(crate) waits_until: Option<Time>,
    /// The node to which its response redirects the client.
    pub(crate) redirect: Option<NodeId>,
}

impl PathAction {
    /// Creates an action without a crash or choices.
    pub(super) fn new(what: PathEvent, node: Option<NodeId>) -> Self {
        Self {
            what,
            cut: None,
            kept: 0,
            files: None,
            choices: Vec::new(),
            node,
            kept_writes: Vec::new(),
            crash_mode: CrashMode::default(),
            waits_until: None,
            redirect: None,
        }
    }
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
    /// A client sends its operation again after a timeout, to this node.
    Retry(OpId, NodeId),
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
            WorldTransition::Invoke(op, to) => {
                let entry = self.asked[operation_index(&self.asked, op)].entry;
                PathEvent::Invoke(HistoryEntry { node: to.unwrap_or(entry.node), ..entry })
            }
            WorldTransition::Respond(op, number) => {
                let index = operation_index(&self.asked, op);
                let cache = self.cache.borrow();
                let response = cache.clients.response(index, number);
                let action = PathAction::new(PathEvent::Answer(op, response.answer), response.from);
                let redirect = self.followed_redirect(state, index, number);
                return PathAction { redirect, ..action };
            }
            WorldTransition::TimeOut(op) => PathEvent::GiveUp(op),
            WorldTransition::Retry(op, to) => PathEvent::Retry(op, to),
            WorldTransition::DropAtDownNode(_)
            | WorldTransition::Lose(_)
            | WorldTransition::Duplicate(_) => PathEvent::Link,
        };
        PathAction::new(event, None)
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
        // The last branches of a crash select its kind, and the surviving log tail, sectors and
        // directory changes. They are not choices of the protocol.
        let mut choices = outcome.branches.clone();
        let tail = usize::from(outcome.kept + outcome.lost > 0);
        let files = outcome.crash.file_branches;
        let mode = usize::from(outcome.crash.has_mode_branch);
        // A script states where a kill cuts a write as it does a choice.
        let cut = choices.pop_if(|_| outcome.crash.has_cut_branch);
        choices.truncate(choices.len() - mode - tail - files);
        choices.extend(cut);
        let readings = outcome.readings.iter().rev().map(|index| *index as usize);
        readings.for_each(|index| _ = choices.remove(index));
        PathAction {
            what: event,
            cut: crash_after,
            kept: outcome.kept,
            files: outcome.files,
            choices,
            node: Some(node),
            kept_writes: outcome.crash.kept_writes.clone(),
            crash_mode: outcome.crash.mode,
            waits_until: outcome.waits_until,
            redirect: None,
        }
    }
}
