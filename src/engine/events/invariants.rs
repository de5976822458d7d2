//! What a run reports about a protocol's invariants.
//!
//! The engine evaluates them, because only it has the nodes' states. These types carry the results to
//! the checkers, without the protocol's types.

use crate::{
    base::{
        ids::{EventId, NodeId},
        time::Time,
    },
    engine::api::client_history::ClientStep,
};

/// The name and kind of an invariant.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvariantInfo {
    pub(crate) name: &'static str,
    pub(crate) kind: InvariantKind,
    pub(crate) has_memory: bool,
    pub(crate) reads_history: bool,
    /// Whether its message quotes an error, so that different messages are different failures.
    pub(crate) quotes_error: bool,
    /// What a built-in invariant demands, for `explain`.
    pub(crate) meaning: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvariantKind {
    Always,
    Eventually,
    Sometimes,
    Assumption,
}

impl InvariantInfo {
    /// Returns whether its result can depend on states that a path has left behind, and on their order.
    pub(crate) fn depends_on_path(&self) -> bool {
        self.has_memory || self.kind == InvariantKind::Assumption
    }
}

/// A change of a node or of the clients' history that invariants can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) node: NodeId,
    /// The input of the handler, or the crash.
    pub(crate) event: EventId,
    /// The time at which it became visible.
    pub(crate) at: Time,
    /// If set, the history has changed, and `node` is only the receiver of the request.
    pub(crate) client_step: Option<ClientStep>,
}

/// What a run has shown about one invariant.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct InvariantStatus {
    pub(crate) info: InvariantInfo,
    /// The number of changes after which it was checked.
    pub(crate) checks: u64,
    pub(crate) has_held: bool,
    /// Whether its latest check looked for running nodes, and there was none.
    pub(crate) is_vacuous: bool,
    /// The last three times at which it turned false, the earliest first.
    pub(crate) lapses: [Option<Time>; 3],
    pub(crate) failure: Option<InvariantFailure>,
}

#[derive(Clone, Debug)]
pub(crate) struct InvariantFailure {
    /// Empty if the function returned `false`.
    pub(crate) message: String,
    pub(crate) since: Time,
    /// The change that made it false, and after a rerun the earlier ones that it needed, in order.
    pub(crate) changes: Vec<Change>,
}
