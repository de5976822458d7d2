//! The interface that a protocol implements.
//!
//! ```text
//!   topology ──▶ new ──▶ apply(each record of the log) ──▶ on_boot
//!                          ▲                                 │
//!   crash: memory lost ────┘      on_request · on_message · on_timer ──▶ effects, in order
//! ```
//!
//! A handler is a plain function of one node's state and one event. It requests effects through
//! [`Ctx`], in order, and a crash may occur between any two. Durable state changes only in
//! [`Protocol::apply`], which accepts only logged records.
//!
//! A protocol may use one struct for all roles or an enum of roles; there is no trait per role.
//! Handlers are not `async`, because a future cannot be cloned or hashed and would hide the crash
//! points.

use super::{
    card::{Card, CardContext},
    context::Ctx,
    declarations::{Declarations, LoadContext},
    files::SyncFailureAction,
    guarantees::{Guarantees, ScenarioInputs, UnreachableProperty},
    invariants::Invariant,
};
use crate::{
    base::settings::SettingsSchema,
    engine::{
        events::{
            custom::CustomTypeInfo, facts::Facts, operations::Operation, request_kinds::RequestKind,
        },
        hosts::Hosts,
        network::tcp::{Connection, Segment},
        prelude::*,
    },
};
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Debug;

pub use crate::base::settings::{BadSetting, UnusedSetting};

/// A distributed protocol: one value of this type is one node's state.
///
/// `explore` tells two states apart by what `Serialize` and `Debug` write.
///
/// A protocol needs a name, its five types, [`topology`](Self::topology), [`new`](Self::new) and
/// [`on_message`](Self::on_message). [`Invariant`] has a complete example. A protocol without
/// settings, records, timers or steps uses [`NoSettings`](super::unused::NoSettings), `NoRecords`,
/// `NoTimers` or `NoSteps`.
pub trait Protocol: Clone + Debug + Serialize + Sized + 'static {
    /// The protocol's name in scenario files, such as `TwoPhaseCommit`.
    const NAME: &'static str;
    /// One line for `list protocols`.
    const SUMMARY: &'static str = "";
    /// A supported workload in scenario syntax, used by `new scenario`.
    const EXAMPLE_WORKLOAD: &'static str = r#"Appends(rate: "20/s", until: "2s")"#;
    /// The checks for the protocol's guarantees, in scenario syntax.
    const EXAMPLE_CHECKS: &'static str = "Progress";

    /// The supported requests. A scenario that sends any other is rejected; an empty list accepts
    /// all.
    #[doc(alias = "supported_requests")]
    const UNDERSTANDS: &'static [RequestKind] = &[];
    /// The custom response and fact types, so that reports and exports can format them. Custom
    /// request types belong in [`Protocol::UNDERSTANDS`].
    #[doc(alias = "custom_types")]
    const WORDS: &'static [&'static CustomTypeInfo] = &[];

    /// Alternative settings that may avoid a failure. The `why` command runs them under the same
    /// network conditions.
    const ALTERNATIVES: &'static [Alternative] = &[];

    /// The guaranteed properties, and the settings and faults that void them.
    #[doc(alias = "guarantees")]
    const PROMISES: Guarantees<Self::Config> = Guarantees::NONE;

    /// The timer count above which a node looks timers up by digest instead of scanning. A protocol
    /// that sets a timer per request runs faster with about 4. Equal timers must serialize
    /// identically.
    const TIMERS_SCANNED_MAX: usize = 95;

    /// Whether the loader rejects every scenario of the protocol unless it has a user's program.
    #[doc(hidden)]
    const NEEDS_PROGRAM: bool = false;

    /// Whether [`Protocol::final_facts`] is called.
    const HAS_FINAL_FACTS: bool = false;

    /// The settings, parsed from the scenario: `TwoPhaseCommit(participants: 3)`.
    type Config: Clone + Debug + Default + DeserializeOwned + Send + Sync + 'static;
    /// A message between nodes.
    type Message: Clone + Debug + Eq + Serialize + DeserializeOwned;
    /// A log record, the unit of durable state.
    type Record: Clone + Debug + Eq + Serialize + DeserializeOwned;
    /// A timer, identified by its value: setting an equal timer replaces it. Equal timers must
    /// serialize identically.
    type Timer: Clone + Debug + Eq + Serialize + DeserializeOwned;
    /// The named steps that the guarantees depend on, declared with [`steps!`](crate::steps).
    type Step: Step;

    /// Returns the schema of settings declared with [`settings!`](crate::settings):
    /// `<Self::Config as Described>::form()`. Without a schema, settings are listed by name and
    /// default.
    fn settings() -> Option<SettingsSchema> {
        None
    }

    /// Validates parsed settings. Each error names its field.
    fn validate(_config: &Self::Config) -> Vec<BadSetting> {
        Vec::new()
    }

    /// Returns the settings that the other settings make ineffective. A scenario that sets one runs
    /// with a warning.
    fn idle_settings(_config: &Self::Config) -> Vec<UnusedSetting> {
        Vec::new()
    }

    /// Returns the properties that these settings never reach. A sweep reports them as not
    /// applicable, instead of being inconclusive.
    fn unreachable_properties(
        _config: &Self::Config,
        _inputs: &ScenarioInputs<'_>,
    ) -> Vec<UnreachableProperty> {
        Vec::new()
    }

    /// Returns the settings with a value for each omitted one whose default depends on the others,
    /// so that a failure's `setup` can name it. Returns `None` if there are no such settings.
    fn effective_settings(_config: &Self::Config) -> Option<Self::Config> {
        None
    }

    /// Resolves the settings against the rest of the scenario. Returns `None` if they do not depend
    /// on it.
    #[doc(hidden)]
    fn bind(_config: &Self::Config, _context: &mut LoadContext<'_>) -> Option<Self::Config> {
        None
    }

    /// Declares the named events that the protocol emits, so that rules can refer to them.
    fn declarations(_config: &Self::Config) -> Declarations {
        Declarations::default()
    }

    /// Returns the name and role of each node. A node's index is its id.
    fn topology(config: &Self::Config) -> Vec<NodeSpec>;

    /// Creates a node's initial state, before any record is applied.
    fn new(config: &Self::Config, me: NodeId) -> Self;

    /// Runs after log replay on every boot, including the first.
    fn on_boot(&mut self, _ctx: &mut Ctx<'_, Self>) {}

    /// Handles a client request. Required if a node serves clients.
    fn on_request(&mut self, _op: OpId, _operation: Operation, _ctx: &mut Ctx<'_, Self>) {
        missing_method(Self::NAME, "received a request", "on_request");
    }

    /// Handles a message from a node.
    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Ctx<'_, Self>);

    /// Handles an expired timer. Required if a node sets one.
    fn on_timer(&mut self, _timer: Self::Timer, _ctx: &mut Ctx<'_, Self>) {
        missing_method(Self::NAME, "set a timer", "on_timer");
    }

    /// Returns the properties of the nodes' states. Every scenario of the protocol checks them.
    fn invariants() -> Vec<Invariant<Self>> {
        Vec::new()
    }

    /// Handles a failed file or directory sync. Its effects bypass all deferred effects.
    fn on_failed_sync(&mut self, _ctx: &mut Ctx<'_, Self>) -> SyncFailureAction {
        SyncFailureAction::Stop
    }

    /// Applies a logged record. Durable state changes only here, both in normal operation and in
    /// recovery. Required if a node logs a record.
    fn apply(&mut self, _record: Logged<Self::Record>) {
        missing_method(Self::NAME, "logged a record", "apply");
    }

    /// Lets a node that has replayed its log take caches from its crashed process, which saves the
    /// simulator from computing them again, and what outlives that process.
    #[doc(hidden)]
    fn reuse_caches(&mut self, _crashed: Self) {}

    /// Drops what the node stores outside the simulator, before a run.
    #[doc(hidden)]
    fn on_reset(&mut self) {}

    /// Reports on what the node stores outside the simulator, before [`Protocol::final_facts`]. A node
    /// that is down still has the state in which it crashed.
    #[doc(hidden)]
    fn on_end(&mut self, _config: &Self::Config, _end: Time, _facts: &mut Facts) {}

    /// Handles an event of any node or client, if the protocol declares that those have kernels. Only the
    /// first node's state gets it.
    #[doc(hidden)]
    fn on_host_event(&mut self, _hosts: &mut Hosts<'_, Self>) {}

    /// Ends the node's traced process after a complete run. Returns the reason if the simulated disk
    /// has missed one of its changes.
    #[doc(hidden)]
    fn end_traced_process(&mut self) -> Option<String> {
        None
    }

    /// Translates a log record into the protocol-independent events (`Fact`) that checkers
    /// consume.
    fn facts(_record: &Self::Record, _facts: &mut Facts) {}

    /// Reports the node's state at the end of a timed run, if [`Protocol::HAS_FINAL_FACTS`] is set.
    /// A node that is down reports the state that its log restores, or its initial state if it
    /// never restarts.
    fn final_facts(&self, _config: &Self::Config, _facts: &mut Facts) {}

    /// Returns the data that the node stores, for tests that audit a run without its checkers.
    #[doc(hidden)]
    fn stored_data(&self, _config: &Self::Config) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// Returns a message's topic: a correlation key such as its transaction id. It is part of the
    /// key from which the message's random latency and loss are derived.
    fn topic(_message: &Self::Message) -> Topic {
        Topic::NONE
    }

    /// Returns the connection of a message, if the protocol declares that its calls use TCP.
    #[doc(hidden)]
    fn segment(_from: NodeId, _message: &Self::Message) -> Option<Segment> {
        None
    }

    /// Returns whether the node still waits for the response on a connection. It must have no effects.
    #[doc(hidden)]
    fn is_connected(&self, _connection: Connection, _ctx: &mut Ctx<'_, Self>) -> bool {
        false
    }

    /// Returns what a restarted server's kernel answers to the request of an earlier connection.
    #[doc(hidden)]
    fn connection_reset(_request: Self::Message) -> Option<Self::Message> {
        None
    }

    /// Describes the node's unfinished work, or returns `None` if it is quiescent.
    fn waiting(&self) -> Option<String> {
        None
    }

    /// Describes the node for the playground. With `None`, the playground summarizes the state's
    /// fields. For a node that is down, `self` is the state that its log restores.
    fn card(&self, _context: &CardContext<'_, Self>) -> Option<Card> {
        None
    }

    /// Returns the number of requests in the node's own queue. Used only for charts.
    #[doc(hidden)]
    fn queued_requests(&self) -> usize {
        0
    }

    /// Returns the state of the node's circuit breakers, by callee. Used only for inspection.
    fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        Vec::new()
    }

    /// Returns the nodes that must be repaired in the final fault-free period for the run to make
    /// progress.
    fn sufficient_core(config: &Self::Config) -> LivenessQuorum {
        LivenessQuorum { always: (0..Self::topology(config).len()).collect(), others_min: 0 }
    }

    /// Returns the limit on simultaneous random faults.
    fn tolerance(_config: &Self::Config) -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: 0 }
    }
}

/// Fails the run. `search::verdict` counts a panic in this file as a bug in the protocol.
fn missing_method(protocol: &str, occasion: &str, method: &str) -> ! {
    panic!("{protocol} has {occasion}, but does not implement `Protocol::{method}`")
}

/// The state of a circuit breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CircuitState {
    /// All calls are allowed.
    Closed,
    /// Only probe calls are allowed.
    HalfOpen,
    /// All calls are rejected.
    Open,
}

/// One node of a topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    /// The node's name in scenarios, which also seeds its random values.
    pub name: String,
    /// The node's role, such as `coordinator` or `participant`.
    pub role: &'static str,
    /// Whether clients send their requests to it.
    pub serves_clients: bool,
}

impl NodeSpec {
    /// Creates a node that does not serve clients.
    pub fn new(name: impl Into<String>, role: &'static str) -> Self {
        Self { name: name.into(), role, serves_clients: false }
    }

    /// Creates `count` nodes of one role, named `n1`, `n2`, … for the prefix `n`.
    pub fn numbered(prefix: &str, count: u16, role: &'static str) -> Vec<Self> {
        (1..=count).map(|number| Self::new(format!("{prefix}{number}"), role)).collect()
    }

    /// Marks the node as serving clients.
    #[must_use]
    pub fn serving_clients(self) -> Self {
        Self { serves_clients: true, ..self }
    }
}

/// Alternative settings that may prevent a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alternative {
    /// The fields to override, with their values in scenario syntax.
    pub settings: &'static [(&'static str, &'static str)],
    /// The display name, such as `cooperative termination`.
    pub called: &'static str,
}

/// Nodes that suffice for progress: all of `always` (positions in the topology), and any
/// `others_min` of the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LivenessQuorum {
    /// The nodes that are always required.
    pub always: Vec<usize>,
    /// The number of other nodes required.
    pub others_min: u16,
}

/// The simultaneous faults that a protocol claims to tolerate. It limits random fault rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultTolerance {
    /// The maximum number of nodes that are down, paused or partitioned at once.
    pub unavailable_max: u16,
    /// The maximum number of disk wipes in a run.
    pub amnesia_max: u16,
}

/// A record that has been logged. Only [`Ctx`] and replay can create one, so unlogged records
/// cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged<R>(R);

impl<R> Logged<R> {
    pub(crate) fn new(record: R) -> Self {
        Self(record)
    }

    /// Unwraps the record.
    pub fn into_inner(self) -> R {
        self.0
    }

    /// Converts to the record type of an embedded component, if the log record belongs to it.
    pub fn narrow<B: TryFrom<R>>(self) -> Option<Logged<B>> {
        B::try_from(self.0).ok().map(Logged)
    }
}

/// The named steps that a protocol's guarantees depend on: an enum declared with
/// [`steps!`](crate::steps).
pub trait Step: Copy + Debug + 'static {
    /// Every step, in the order of declaration.
    const ALL: &'static [StepInfo];

    /// Returns the step's index in [`Step::ALL`].
    fn index(self) -> usize;
}

/// Static metadata of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepInfo {
    /// The step's name in scenario files.
    pub name: &'static str,
    /// The property that is violated when the step is ablated.
    pub guards: &'static str,
    /// The step's doc comment.
    pub doc: &'static str,
}

/// Declares the steps of a protocol. Each variant has a doc comment and, after `=>`, the property
/// that is violated without it.
///
/// ```
/// splitbrain::steps! {
///     /// The steps that the guarantees depend on.
///     pub enum Step {
///         /// The vote is durable before it is sent.
///         ForcePromise => "durability",
///     }
/// }
/// use splitbrain::prelude::Step as _;
/// assert_eq!(Step::ALL[Step::ForcePromise.index()].guards, "durability");
/// ```
#[macro_export]
macro_rules! steps {
    (
        $(#[$outer:meta])*
        $visible:vis enum $name:ident {
            $($(#[doc = $doc:literal])+ $step:ident => $guards:literal),+ $(,)?
        }
    ) => {
        $(#[$outer])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $visible enum $name {
            $($(#[doc = $doc])+ $step),+
        }

        impl $crate::engine::api::protocol::Step for $name {
            const ALL: &'static [$crate::engine::api::protocol::StepInfo] = &[
                $($crate::engine::api::protocol::StepInfo {
                    name: stringify!($step),
                    guards: $guards,
                    doc: concat!($($doc),+),
                }),+
            ];

            fn index(self) -> usize {
                self as usize
            }
        }
    };
}

/// Embeds a building block's enum in its host's enum as a newtype variant, implementing `From` to
/// wrap it and `TryFrom` to unwrap it.
///
/// ```
/// #[derive(Debug, PartialEq)]
/// enum Inner { Appended(u64) }
/// enum Record { Accepted(u64), Broker(Inner) }
/// splitbrain::embed!(Inner as Record::Broker);
///
/// assert_eq!(Inner::try_from(Record::from(Inner::Appended(7))), Ok(Inner::Appended(7)));
/// assert_eq!(Inner::try_from(Record::Accepted(7)), Err(()));
/// ```
#[macro_export]
macro_rules! embed {
    ($inner:ty as $host:ident :: $variant:ident) => {
        impl From<$inner> for $host {
            fn from(inner: $inner) -> Self {
                Self::$variant(inner)
            }
        }

        impl TryFrom<$host> for $inner {
            type Error = ();

            #[allow(unreachable_patterns, reason = "a host may have no other variant")]
            fn try_from(host: $host) -> Result<Self, ()> {
                match host {
                    $host::$variant(inner) => Ok(inner),
                    _ => Err(()),
                }
            }
        }
    };
}

/// Converts topology indices to a node set.
pub fn node_set(positions: &[usize]) -> NodeSet {
    positions.iter().map(|&position| NodeId(position as u16)).collect()
}
