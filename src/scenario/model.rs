//! The serde schema of a scenario file, before names are resolved.
//!
//! ```text
//!   Scenario( title, protocol: DeferredValue, network: (…), workload: DeferredValue,
//!             faults: [(id, when, do)], checks: [DeferredValue], expect, run: (for, quiet_tail), … )
//! ```
//!
//! `protocol`, `workload` and each check are a [`DeferredValue`], parsed by the registry entry of
//! that name, so built-in and external entries load and report errors identically. Variants that
//! may gain options have named fields, because RON cannot mix named and positional ones.
//! `untagged`, `tag` and `flatten` are avoided because they break error positions.

pub use super::faults::FaultSpec;

use super::{
    chaos, crash_images,
    faults::is_default,
    guard,
    script::ScriptText,
    search_bounds::SearchBounds,
    selection::{NodeGroup, Occurrences},
};
use crate::engine::storage::file_system::FileSystem;
use crate::{
    base::{
        quantity::PartsPerMillion,
        sampler::Distribution,
        settings::{ArgumentSchema, Bounds, Described, Quantity, SettingsSchema},
        time::serialize_as_text,
    },
    engine::{
        clients::retry_policy::ServerSelection,
        faults::Swarm,
        network::latency::LatencyModel,
        sim::setup::{HandlerConcurrency, TieBreak},
        storage::device::FailedSync,
    },
    protocols::blocks::rpc::Retry,
    scenario::prelude::*,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::IgnoredAny};

crate::settings! {
    /// A scenario file.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Scenario {
        /// A one-line description of the scenario.
        pub title: String,
        /// The protocol and its settings.
        pub protocol: DeferredValue,
        /// The network settings.
        #[serde(default)]
        pub network: Network,
        /// The disk settings.
        #[serde(default)]
        pub disk: Disk,
        /// The clock offsets and drift.
        #[serde(default)]
        pub clocks: Clocks,
        /// The service times of nodes.
        #[serde(default)]
        pub service: Vec<Service>,
        /// The client workload and its settings. A protocol without clients needs none, and neither does a `System` whose services only run workers.
        #[serde(default)]
        pub workload: DeferredValue,
        /// The total time that a client waits for an operation, including retries.
        #[serde(default = "patience")]
        #[doc(alias = "timeout")]
        pub patience: Duration,
        /// The clients' retry and routing policy. By default they do not retry.
        #[serde(default)]
        pub clients: Clients,
        /// The fault rules.
        #[serde(default)]
        pub faults: Vec<Fault>,
        /// The limit on random faults; by default, the protocol's declared fault tolerance.
        #[serde(default)]
        pub budget: Budget,
        /// Swarm testing: whether each seed enables all fault classes or a random subset.
        #[serde(default)]
        pub swarm: Swarm,
        /// How message latencies are drawn. Defaults to `Measured`, or to `Mixed` with
        /// `swarm: PerSeed`.
        #[serde(default)]
        #[doc(alias = "latency_model")]
        pub weather: Option<LatencyModel>,
        /// Fixed outcomes for decisions that would otherwise be random.
        #[serde(default)]
        pub script: ScriptText,
        /// The names of the protocol steps to skip.
        #[serde(default)]
        pub ablate: Vec<String>,
        /// The checks to run. A protocol's own invariants are checked without being listed.
        #[serde(default)]
        pub checks: Vec<DeferredValue>,
        /// The expected result of the checks.
        #[serde(default)]
        pub expect: Expect,
        /// The number of seeds in a sweep that must show the expected result.
        #[serde(default)]
        pub sweep: Sweep,
        /// The order of simultaneous events.
        #[serde(default)]
        pub ties: TieBreak,
        /// The duration of the run and of its final fault-free period.
        pub run: Phases,
        /// Random faults, drawn for each seed.
        #[serde(default)]
        pub(crate) chaos: Option<chaos::ChaosSettings>,
        /// Decides what a crash, a failed sync and a full disk do to files. Defaults to `Simple`, or to
        /// `Ext4` for a traced program.
        #[serde(default, deserialize_with = "stated")]
        pub(crate) file_system: Option<FileSystem> as FileSystem,
        /// The disk's atomic unit, and the unsynced writes that survive a crash.
        #[serde(default)]
        pub(crate) crash_images: crash_images::CrashImages,
        /// Makes the scenario a regression test of one property.
        #[serde(default, deserialize_with = "stated")]
        pub(crate) guard: Option<guard::GuardSettings> as guard::GuardSettings,
        /// In the `original` of a guard, the search of `explore` that every sweep repeats.
        #[serde(default, deserialize_with = "stated")]
        pub(crate) search: Option<SearchBounds> as SearchBounds,
        /// In a guard, the sections with which its bug was found.
        #[serde(default)]
        pub original: DeferredValue,
        /// In a saved run, the version of the models. Omit it otherwise.
        #[serde(default)]
        pub version: DeferredValue,
    }
}

/// Reads a section that may be absent, but cannot be written as `None` or `Some(…)`.
fn stated<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

impl Scenario {
    /// Decodes a file without resolving its names. Returns `None` if it has an error.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        super::load::decode_scenario(text, &SyntaxTree::parse(text).ok()?.root).ok()
    }
}

fn patience() -> Duration {
    Duration::from_secs(2)
}

/// The sections of a file that have settings of their own.
pub const SECTIONS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<Network>("network"),
    ArgumentSchema::of::<Disk>("disk"),
    ArgumentSchema::of::<FileSystem>("file_system"),
    ArgumentSchema::of::<crash_images::CrashImages>("crash_images"),
    ArgumentSchema::of::<Clocks>("clocks"),
    ArgumentSchema::of::<Service>("service"),
    ArgumentSchema::of::<Clients>("clients"),
    ArgumentSchema::of::<Phases>("run"),
    ArgumentSchema::of::<Sweep>("sweep"),
    ArgumentSchema::of::<Budget>("budget"),
    ArgumentSchema::of::<Swarm>("swarm"),
    ArgumentSchema::of::<chaos::ChaosSettings>("chaos"),
    ArgumentSchema::of::<LatencyModel>("weather"),
    ArgumentSchema::of::<TieBreak>("ties"),
    ArgumentSchema::of::<Expect>("expect"),
    ArgumentSchema::of::<guard::GuardSettings>("guard"),
    ArgumentSchema::of::<SearchBounds>("search"),
];

/// A placeholder for a value that serde skips, and a registry entry or the loader parses.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeferredValue;

/// The registry entry has the schema.
impl Described for DeferredValue {
    fn form() -> SettingsSchema {
        SettingsSchema::Tuple(&[])
    }
}

/// `shrink` writes scripts, so their fields are not described.
impl Described for ScriptText {
    fn form() -> SettingsSchema {
        SettingsSchema::Fields(&[])
    }
}

impl<'de> Deserialize<'de> for DeferredValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

crate::settings! {
    /// Links between nodes, and between clients and nodes.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Network {
        /// The distribution of one-way message latency.
        pub latency: Distribution,
        /// The probability that a message is lost.
        pub loss: Probability,
        /// The probability that a message arrives twice.
        pub duplication: Probability,
        /// The probability that a message is corrupted; the receiver detects that and drops it.
        pub corruption: Probability,
        /// The probability that a message is delivered again much later.
        pub replay: Probability,
        /// The delay of a replayed message.
        pub replay_after: Distribution,
        /// Whether messages of one link keep their order.
        pub order: Order,
        /// Links between clients and nodes; by default like the other links, but without loss.
        pub client: Option<ClientLinks>,
        /// Overrides for links between nodes. Where entries overlap, their settings combine. Names take
        /// precedence over lists and roles, those over `All`, and otherwise the later entry does.
        pub links: Vec<LinkOverride>,
        /// Latency overrides for individual message types, on all links.
        pub labels: Vec<LabelOverride>,
    }
}

impl Default for Network {
    fn default() -> Self {
        let millis = |from, to| {
            Distribution::Uniform(Duration::from_millis(from), Duration::from_millis(to))
        };
        Self {
            latency: millis(1, 3),
            loss: Probability::NEVER,
            duplication: Probability::NEVER,
            corruption: Probability::NEVER,
            replay: Probability::NEVER,
            replay_after: millis(50, 2000),
            order: Order::Independent,
            client: None,
            links: Vec::new(),
            labels: Vec::new(),
        }
    }
}

crate::settings! {
    /// Whether messages of one link keep their order.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Order {
        /// Messages have independent latencies and may be reordered.
        Independent,
        /// Messages arrive in the order in which they were sent.
        Fifo,
    }

    /// Links between clients and nodes.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct ClientLinks {
        /// The latency of requests and responses.
        pub latency: Distribution,
        /// The probability that a request or response is lost.
        #[serde(default)]
        pub loss: Probability,
    }

    /// Settings that override the defaults for directed links.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "OneLink")]
    pub struct LinkOverride {
        /// The senders; all nodes if omitted.
        #[serde(default)]
        pub from: NodeGroup,
        /// The receivers; all nodes if omitted.
        #[serde(default)]
        pub to: NodeGroup,
        /// The latency of this link; the network's by default.
        #[serde(default)]
        pub latency: Option<Distribution>,
        /// The loss probability of this link; the network's by default.
        #[serde(default)]
        pub loss: Option<Probability>,
        /// A fixed delay added to every message, such as the distance to another site.
        #[serde(default)]
        pub distance: Duration,
    }

    /// A latency override for all messages of one type.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "OneLabel")]
    pub struct LabelOverride {
        /// The name of the message type, such as `Prepare`.
        pub label: String,
        /// The latency of these messages between nodes. It replaces a link's `latency`; the link's
        /// `distance` is still added.
        pub latency: Distribution,
    }

    /// Disk latencies and the behaviour after a failed sync.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Disk {
        /// The latency of a sync (fsync).
        pub force: Distribution,
        /// The seek time between non-adjacent locations in files.
        pub seek: Duration,
        /// The transfer time per sector of a file.
        pub sector: Duration,
        /// The result of reading data whose sync failed. For code that uses a disk handle, the
        /// default is `ReadAsNew`.
        pub failed_sync: FailedSync,
    }
}

impl Default for Disk {
    fn default() -> Self {
        let force = Distribution::Fixed(Duration::from_millis(1));
        let failed_sync = FailedSync::default();
        Self { force, seek: Duration::ZERO, sector: Duration::ZERO, failed_sync }
    }
}

crate::settings! {
    /// Clock offsets and drift.
    #[derive(Clone, Copy, Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Clocks {
        /// The maximum offset of a node's clock, in either direction.
        pub offset_max: Duration,
        /// The standard deviation of an additional, normally distributed offset.
        pub offset_deviation: Duration,
        /// The maximum drift rate of a node's clock, in either direction.
        pub drift_max: PartsPerMillion,
        /// The maximum offset of a client's clock, in either direction. Client clocks do not drift.
        pub client_offset_max: Duration,
    }

    /// The service time and queue limit of a group of nodes.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Service {
        /// The nodes that these settings apply to.
        pub nodes: NodeGroup,
        /// How long a node takes to handle one event.
        pub time: Distribution,
        /// The maximum number of queued messages and requests; further ones are dropped.
        #[serde(default = "no_limit")]
        pub queue_max: u32,
        /// How other events are treated while the node is busy.
        #[serde(default)]
        pub others: HandlerConcurrency,
    }

    /// The clients' retry and routing policy. All attempts count as one operation in the history.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Clients {
        /// How long a client waits for a response before it retries, if `retry` allows that. It
        /// gives up after `patience`.
        pub timeout: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The maximum number of attempts, including the first.
        pub attempts_max: u16 => Bounds::from(1),
        /// The backoff between attempts; no retries by default.
        pub retry: Retry,
        /// The node that clients contact if the workload names none.
        pub server: ServerSelection,
    }
}

impl Default for Clients {
    fn default() -> Self {
        let timeout = Duration::from_millis(50);
        Self { timeout, attempts_max: 5, retry: Retry::Never, server: ServerSelection::Any }
    }
}

fn no_limit() -> u32 {
    u32::MAX
}

crate::settings! {
    /// One fault rule.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Fault {
        /// The rule's name, unique in the file.
        pub id: String,
        /// The trigger.
        pub when: TriggerSpec,
        /// The fault to inject.
        pub r#do: FaultSpec,
    }
}

crate::settings! {
/// The trigger of a fault rule.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "When")]
pub enum TriggerSpec {
    /// when: At("1s"): at this simulated time, whatever the protocol is doing. It must be before
    /// the run's final fault-free period (`quiet_tail`).
    At(#[serde(serialize_with = "serialize_as_text")] Time),
    /// when: Times(count: (0, 2), within: ("1s", "4s")): a random number of times, at random
    /// instants. It takes a count rather than a rate, so that most runs include the fault.
    #[serde(skip_serializing)]
    Times {
        /// The minimum and maximum number of injections.
        count: (u16, u16),
        /// The start and end of the time window.
        within: (Time, Time),
    },
    /// when: Poisson(mean: "1s", within: ("1s", "4s")): repeatedly, at exponentially distributed
    /// intervals with this mean.
    #[serde(skip_serializing)]
    Poisson {
        /// The mean interval between injections.
        mean: Duration,
        /// The start and end of the time window.
        within: (Time, Time),
    },
    /// when: EachMessage(chance: "1/3", label: "Yes", to: "c"): at each matching message, with this
    /// probability.
    #[serde(skip_serializing)]
    EachMessage {
        /// The probability per message.
        chance: Probability,
        /// Matches only messages of this type.
        #[serde(default)]
        label: Option<String>,
        /// Matches only messages from these nodes.
        #[serde(default)]
        from: Option<NodeGroup>,
        /// Matches only messages to these nodes.
        #[serde(default)]
        to: Option<NodeGroup>,
    },
    /// when: EachForce(chance: "1%"): at each sync of a log or a file, of any node or of `nodes`, with
    /// this probability. For disk faults, and for a `Crash`, which interrupts the sync.
    #[serde(skip_serializing)]
    EachForce {
        /// The probability per sync.
        chance: Probability,
        /// Only at these nodes.
        #[serde(default)]
        nodes: Option<NodeGroup>,
    },
    /// when: EachEffect(chance: "1%"): at each effect (such as a send or a log write) of each event
    /// handler, with this probability. For crashes.
    #[serde(skip_serializing)]
    EachEffect {
        /// The probability per effect of a handler, such as a send or a log write.
        chance: Probability,
        /// Only at these nodes.
        #[serde(default)]
        nodes: Option<NodeGroup>,
    },
    /// when: Before(event: Step("ForceDecision"), nth: 1): just before the nth matching event. An
    /// event is a Step, Send, Deliver, Force or Timer with a name, a Boot, or a Request; `node`,
    /// `peer` and `topic` narrow it down. `explain` of a protocol lists its steps, and
    /// `run --trace` shows all events.
    Before {
        /// The kind of event to match.
        event: Event,
        /// The occurrences to match, counted from 1 over the run: `3`, `First(3)` or `[1, 3]`.
        #[serde(default, skip_serializing_if = "is_default")]
        nth: Occurrences,
        /// Only at this node (the sender of a send, the receiver of an arrival). Each of several nodes
        /// counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeGroup>,
        /// Only messages to or from this peer. Each of several peers counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peer: Option<NodeGroup>,
        /// Only events with this topic, such as a transaction number.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        topic: Option<u32>,
    },
    /// when: After(event: Send("Decide"), nth: 1): just after the nth matching event. For a Force,
    /// that is when the record is durable.
    After {
        /// The kind of event to match.
        event: Event,
        /// The occurrences to match, counted from 1 over the run: `3`, `First(3)` or `[1, 3]`.
        #[serde(default, skip_serializing_if = "is_default")]
        nth: Occurrences,
        /// Only at this node (the sender of a send, the receiver of an arrival). Each of several nodes
        /// counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeGroup>,
        /// Only messages to or from this peer. Each of several peers counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peer: Option<NodeGroup>,
        /// Only events with this topic, such as a transaction number.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        topic: Option<u32>,
    },
    /// when: Inside(event: Deliver("Yes"), effects: 2): in the handler of the nth matching event,
    /// after the given number of effects. For crashes.
    Inside {
        /// The kind of event to match.
        event: Event,
        /// The number of effects (such as sends and log writes) before the crash; a handler with
        /// fewer crashes at its end.
        effects: u32,
        /// The occurrences to match, counted from 1 over the run: `3`, `First(3)` or `[1, 3]`.
        #[serde(default, skip_serializing_if = "is_default")]
        nth: Occurrences,
        /// Only at this node (the sender of a send, the receiver of an arrival). Each of several nodes
        /// counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeGroup>,
        /// Only messages to or from this peer. Each of several peers counts its own occurrences.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peer: Option<NodeGroup>,
        /// Only events with this topic, such as a transaction number.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        topic: Option<u32>,
    },
}
}

impl TriggerSpec {
    /// Returns the one node that an event trigger is restricted to.
    pub(crate) fn node(&self) -> Option<&String> {
        match self {
            Self::Before { node, .. } | Self::After { node, .. } | Self::Inside { node, .. } => {
                node.as_ref()?.single()
            }
            _ => None,
        }
    }
}

crate::settings! {
    /// The kind of event that fires a trigger.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub enum Event {
        /// A node reaches the protocol step with this name.
        Step(String),
        /// A message of this type is sent.
        Send(String),
        /// A message of this type is handled.
        Deliver(String),
        /// A log record of this type is synced to disk; `After` fires once it is durable.
        Force(String),
        /// A timer of this type fires.
        Timer(String),
        /// A node starts or restarts.
        Boot,
        /// A client request is handled.
        Request,
    }
}

/// The duration of a fault: `"5s"`, `"100ms..2s"` (uniformly distributed) or `"forever"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DurationSpec {
    /// Uniformly distributed between the bounds, which are equal for a fixed duration.
    Between(Duration, Duration),
    /// The fault has no scheduled end.
    Forever,
}

impl Described for DurationSpec {
    fn form() -> SettingsSchema {
        SettingsSchema::One(Quantity::Span)
    }
}

impl Serialize for DurationSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Forever => serializer.serialize_str("forever"),
            Self::Between(min, max) if min == max => serializer.collect_str(min),
            Self::Between(min, max) => serializer.collect_str(&format_args!("{min}..{max}")),
        }
    }
}

impl<'de> Deserialize<'de> for DurationSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error;
        let text = String::deserialize(deserializer)?;
        let parse = |part: &str| {
            part.parse::<Duration>().map_err(|e| D::Error::custom(format!("{}: {e}", e.code())))
        };
        match text.split_once("..") {
            _ if text.eq_ignore_ascii_case("forever") => Ok(Self::Forever),
            None => parse(&text).map(|span| Self::Between(span, span)),
            Some((min, max)) => Ok(Self::Between(parse(min)?, parse(max)?)),
        }
    }
}

crate::settings! {
    /// The number of nodes that random faults may affect at the same time.
    #[derive(Clone, Copy, Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Budget {
        /// Random faults (`Times`, `Poisson`, `Each…`) stay within the protocol's declared fault
        /// tolerance; one that would exceed it is skipped. Scripted faults (`At`, `Before`,
        /// `After`, `Inside`) are always injected, and count against the budget.
        #[default]
        Enforce,
        /// Random faults stay within these limits. Scripted faults are always injected, as with
        /// `Enforce`.
        AtMost {
            /// The maximum number of nodes that are down, paused or partitioned at the same time.
            unavailable: u16,
            /// The maximum number of nodes that lose their disk during a run.
            #[serde(default)]
            amnesia: u16,
        },
        /// Random faults may affect any number of nodes.
        Unlimited,
    }

    /// The expected result of the checks.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Expect {
        /// No property is violated.
        #[default]
        Holds,
        /// This property is violated, and no other.
        Violates(String),
        /// These properties are violated, and no others; with `".."` in the list, others may be, too.
        ViolatesAll(Vec<String>),
    }

    /// The number of seeds in a sweep that must show the expected result.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Sweep {
        /// The minimum number of seeds that must show each expected violation.
        pub r#in: u64,
        /// The minimum number of seeds that must exercise each property, if all are expected to
        /// hold.
        pub exercised: u64,
    }
}

/// The wildcard in [`Expect::ViolatesAll`] that allows further violations.
pub const OTHERS: &str = "..";

impl Default for Sweep {
    fn default() -> Self {
        Self { r#in: 1, exercised: 1 }
    }
}

crate::settings! {
    /// The duration of the run and of its final fault-free period.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Phases {
        /// The duration of the run, including `quiet_tail`.
        pub r#for: Duration,
        /// The duration of the run's final fault-free period. When it begins, nodes are repaired:
        /// they restart or resume, and their links and disks work. With chaos every node is
        /// repaired; otherwise only the core, a random set of enough nodes for progress. For these
        /// nodes, scripted and random faults end, even those set to last longer or `"forever"`. A
        /// node that crashed `"forever"` stays down, and data loss and clock jumps are not undone.
        /// No further faults are injected, including those scheduled for later. The message loss
        /// set in `network` continues. Without this setting or chaos, nothing is repaired.
        /// Clients stop when it begins, unless they start in it or their workload has
        /// `in_quiet_tail: Continue`. Listed requests are always sent.
        #[serde(default)]
        pub quiet_tail: Option<Duration>,
    }
}
