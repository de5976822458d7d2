//! The untimed driver, the model checker's back end: enumerates every transition of one node on one
//! input.
//!
//! ```text
//!   LocalState (one node: memory, log, deferred effects, timers)
//!      └─ NodeInput (boot, message, request, timer, disk completion, crash)
//!            └─▶ NodeTransition, …      no crash · a crash after 0, 1, 2, … effects ·
//!                  next state,          each choice · each surviving prefix of the unsynced log
//!                  messages, responses and signals
//! ```
//!
//! A handler is a pure function of one node, so the engine computes only local transitions and the
//! explorer combines them into global states. States and messages are interned and transitions are
//! memoized, so most steps are lookups. Cloning a whole world per step would be a hundred times
//! slower.
//!
//! Handlers, effects and crashes use the timed driver's code. Events are captured instead of
//! scheduled, and a crash is tried before each effect in turn.
//!
//! A clock read branches between a lower bound on the time and much later times. The bound is
//! global, so the explorer supplies it before each query.
//!
//! Limits: disk faults are not explored. A message from a node to itself is delivered once, in any
//! order.

pub(super) mod capture;
mod clock_bounds;

use super::{
    clients::retry_policy::ReplyHint,
    events::{
        invariants::InvariantInfo,
        operations::{Answer, HistoryEntry},
        signal::SignalKind,
    },
    faults::CrashMode,
    storage::images::KeptWrite,
};
use crate::base::{
    ids::{NodeId, OpId},
    time::Time,
};
use std::collections::{BTreeMap, BTreeSet};

mod stepper;
pub use stepper::NodeStepper;

pub(super) mod erased_world;
pub(super) mod invariant_world;

mod state_key;

pub mod planned;

pub mod cross_check;

/// The id of a node's local state, in order of discovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LocalStateId(pub u32);

/// The id of a message with its sender and receiver, in order of discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId(pub u32);

/// The id of a transition, in order of discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransitionId(pub u32);

/// The id of what invariants see of one node, in order of discovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ViewId(pub(crate) u32);

/// The results of checking the invariants on one view of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct InvariantCheck {
    /// The id and the digest of the invariants' memories after the check.
    pub(crate) memory: u32,
    pub(crate) memory_key: u128,
    /// Whether any invariant has read the state of a node, as opposed to its records.
    pub(crate) reads_states: bool,
    /// An invariant that has read a clock has no result.
    pub(crate) results: Vec<(InvariantInfo, Option<Result<(), String>>)>,
}

/// The invariants that a check evaluates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckScope {
    /// All that are selected.
    All,
    /// Those that read the clients' history.
    History,
}

/// The constraint on the order in which timers fire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimerOrder {
    /// Any active timer may fire.
    #[default]
    Async,
    /// A timer cannot fire before an earlier-set timer on the same node whose delay is equal or
    /// shorter.
    Ordered,
}

/// An event applied to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeInput {
    /// The node replays its log and runs its boot handler.
    Boot,
    /// A message arrives.
    Deliver(MessageId),
    /// A message from the node to itself arrives.
    Local(MessageId),
    /// A client's request arrives.
    Request(OpId),
    /// The timer at this index fires.
    Timer(u16),
    /// The current disk job completes.
    Durable,
    /// The node crashes between two handlers.
    Crash,
}

/// The point at which a crash interrupts a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HandlerCrashPoint {
    /// The handler is not interrupted.
    Nowhere,
    /// After this many effects.
    After(u16),
}

/// One possible result of applying an input to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTransition {
    /// The node's next state.
    pub next: LocalStateId,
    /// The messages sent to other nodes, in order.
    pub sent: Vec<MessageId>,
    /// The responses sent to clients.
    pub answers: Vec<(OpId, Answer)>,
    /// The events for the checkers, in order.
    pub signals: Vec<SignalKind>,
    /// The point at which a crash interrupted the handler.
    pub cut: HandlerCrashPoint,
    /// Unsynced records that survived the crash.
    pub kept: u32,
    /// Unsynced records that the crash lost.
    pub lost: u32,
    /// The surviving file data, if any was at risk.
    pub files: Option<SurvivingFiles>,
    /// The alternative taken at each branch: protocol choices, clock reads and surviving log
    /// prefixes.
    pub branches: Vec<u64>,
    /// The indices in `branches` of the choices that determine a clock reading.
    pub readings: Vec<u32>,
    /// The new lower bound on the current time, if the transition read or advanced that bound.
    pub earliest: Option<Time>,
    /// The time that a clock reads, if that is later than the earliest possible one.
    pub(crate) waits_until: Option<Time>,
    /// The redirect or session token of each of its answers.
    pub(crate) hints: Vec<Option<ReplyHint>>,
    /// The views that the node passes through, after that of its first state.
    pub(crate) views: Vec<ViewId>,
    /// Whether it sets a timer, whose deadline depends on when it happens.
    pub(crate) sets_timer: bool,
    pub(crate) crash: CrashChoices,
}

impl NodeTransition {
    /// Returns whether the rest of the system cannot tell the two apart.
    fn is_equivalent(&self, other: &Self) -> bool {
        (self.next, self.earliest) == (other.next, other.earliest)
            && (&self.sent, &self.answers) == (&other.sent, &other.answers)
            && (&self.signals, &self.hints) == (&other.signals, &other.hints)
            && self.views == other.views
    }
}

/// What the branches of a transition have chosen for its crash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CrashChoices {
    pub(crate) mode: CrashMode,
    /// Whether a branch has chosen that mode.
    pub(crate) has_mode_branch: bool,
    /// Whether the last branch selects where a kill cuts a write.
    pub(crate) has_cut_branch: bool,
    /// The writes that survive, if they are chosen one by one.
    pub(crate) kept_writes: Vec<KeptWrite>,
    /// The number of branches that have chosen the surviving sectors, writes and names.
    pub(crate) file_branches: usize,
}

/// The unsynced file data that survived a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SurvivingFiles {
    /// A bit mask of the unsynced sectors that survived.
    pub sectors: u64,
    /// The total number of unsynced sectors.
    pub sectors_all: u32,
    /// The number of directory changes that survived.
    pub names: u32,
    /// The total number of unsynced directory changes.
    pub names_all: u32,
}

/// The current activity of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskActivity {
    /// No job is pending.
    Idle,
    /// A force or sync is in progress.
    Forcing,
    /// A read is in progress.
    Reading,
}

/// A type-erased summary of one node's state.
#[derive(Clone, Debug)]
pub struct LocalState {
    /// The node's id.
    pub node: NodeId,
    /// The 128-bit digest of the state.
    pub key: u128,
    /// Whether the node is up.
    pub is_up: bool,
    /// Whether the node is up and not blocked on its disk.
    pub takes_input: bool,
    /// The disk's current activity.
    pub disk: DiskActivity,
    /// The indices of the timers that may fire, sorted by digest.
    pub timers: Vec<u16>,
    /// Pending messages from the node to itself, sorted by digest.
    pub local: Vec<MessageId>,
}

/// A type-erased summary of a message.
#[derive(Clone, Debug)]
pub struct MessageInfo {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The 128-bit digest of the endpoints and content.
    pub key: u128,
    /// The formatted message.
    pub text: String,
}

/// Identifies a handler by role and event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HandlerKey {
    /// The role of the node.
    pub role: &'static str,
    /// The event's name: a message type such as `Prepare`, `request`, `boot`, or
    /// `after ForcePromise` for the effects that waited for that step's fsync.
    pub event: String,
}

/// The crash-point coverage of one handler.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CrashCoverage {
    /// The maximum number of records, messages and responses in an uninterrupted run.
    pub effects_max: u32,
    /// The explored crash points, each as the number of log writes, messages and responses before
    /// the crash.
    pub cuts: BTreeSet<u32>,
}

/// The handlers and steps that model checking reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The handlers that ran, with their crash points.
    pub handlers: BTreeMap<HandlerKey, CrashCoverage>,
    /// Named steps that were passed, by index.
    pub steps: BTreeSet<usize>,
    /// Whether any handler read a clock: that of its node, or the time of a request.
    pub reads_clocks: bool,
}

/// Options for the untimed driver, the model checker's back end.
#[derive(Clone, Debug)]
pub struct UntimedOptions {
    /// The constraint on the order in which timers fire.
    pub timers: TimerOrder,
    /// The client operations, as returned by [`planned::first_operations`].
    pub operations: Vec<HistoryEntry>,
}
