//! Fault rules: their triggers, actions and counters.
//!
//! ```text
//!   FaultRule { id, when: scheduled │ random in time │ random per event │ triggered, what }
//!     armed ──▶ refused (budget) │ fired ──▶ effective
//! ```
//!
//! A rule's draws are keyed by its id, so deleting one rule does not affect another. Each rule
//! counts how often it could have fired, was refused, fired, and *had an effect*. Crashing a node
//! that is already down, or a partition that blocks no message, has no effect and tests nothing.
//!
//! By default a random rule draws a *count* rather than using a rate, which would leave most runs
//! without a fault.

mod at_sync;
pub(crate) mod chaos;
mod class;
mod decision_log;
mod exit;
pub(super) mod injection;
pub(crate) mod last;
mod lost_records;
mod parts;
pub(super) mod pending;
mod random;
pub mod script;
mod slowdown;
pub(super) mod state;

use super::network::{PartitionDirection, PartitionMode};
use crate::{
    base::{quantity::Offset, sampler::Sampler},
    engine::prelude::*,
};

pub(crate) use class::{FaultClass, fault_name};
pub(crate) use parts::WrittenRule;

/// One entry of a scenario's `faults`.
#[derive(Clone, Debug)]
pub struct FaultRule {
    /// The fault rule's name, which seeds all its random draws. An entry that selects several nodes
    /// or occurrences becomes consecutive rules with one name.
    pub id: String,
    /// The condition under which the fault rule fires.
    pub when: FaultCondition,
    /// The fault to inject.
    pub what: FaultAction,
}

/// Returns the largest number of effects that a handler performs before one of the rules crashes it.
pub(crate) fn crash_point_max(rules: &[FaultRule]) -> u32 {
    let written = rules.iter().map(|rule| match (&rule.when, &rule.what) {
        (FaultCondition::Inside(_, _, effects), _)
        | (_, FaultAction::Crash { cut: CrashPoint::Effects(effects), .. }) => *effects,
        _ => 0,
    });
    written.fold(random::EFFECTS_MAX, u32::max)
}

/// The condition under which a fault rule fires.
#[derive(Clone, Debug)]
pub enum FaultCondition {
    /// At a fixed time.
    At(Time),
    /// A random number of times, at random instants within a window.
    Times {
        /// The minimum and maximum count, inclusive.
        count: (u16, u16),
        /// The start and end of the window.
        within: (Time, Time),
    },
    /// As a Poisson process within a window.
    Poisson {
        /// The mean interval.
        mean: Duration,
        /// The start and end of the window.
        within: (Time, Time),
    },
    /// Randomly, for each matching message.
    EachMessage {
        /// The probability per message.
        chance: Probability,
        /// The messages to consider.
        pattern: EventFilter,
    },
    /// Randomly, for each log force (fsync).
    EachForce {
        /// The probability per force.
        chance: Probability,
        /// The nodes to consider; empty for all.
        nodes: Vec<NodeId>,
    },
    /// Randomly, for each effect (such as a send or a log write) of each handler.
    EachEffect {
        /// The probability per effect.
        chance: Probability,
        /// The nodes to consider; empty for all.
        nodes: Vec<NodeId>,
    },
    /// Just before the `nth` event that matches, counted from 1 over the run.
    Before(EventFilter, u32),
    /// Just after the `nth` event that matches.
    After(EventFilter, u32),
    /// Crashes the handler of the `nth` matching event after the given number of effects, or at its
    /// end if it has fewer.
    Inside(EventFilter, u32, u32),
}

impl FaultCondition {
    /// Returns whether the timing is random. Only such fault rules count against the limit on
    /// simultaneous faults.
    pub fn is_random(&self) -> bool {
        !matches!(self, Self::At(_) | Self::Before(..) | Self::After(..) | Self::Inside(..))
    }
}

/// The kind of event that can trigger a fault. The discriminant indexes `TriggerMask`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerEvent {
    /// A named step.
    Step,
    /// A message is sent.
    Send,
    /// A message is handled.
    Deliver,
    /// A log record is written and synced. An `After` trigger fires once it is durable.
    Force,
    /// A timer fires.
    Timer,
    /// A node has replayed its log and runs its boot handler.
    Boot,
    /// A client request is handled.
    Request,
}

/// A filter that selects the events that trigger a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventFilter {
    /// The kind of event.
    pub watch: TriggerEvent,
    /// The index of the message, record or timer type, or of the step; `None` for any.
    pub label: Option<u16>,
    /// The nodes where the event occurs (the sender of a send, the receiver of a delivery); empty
    /// for all.
    pub nodes: Vec<NodeId>,
    /// The other end of a message; empty for any.
    pub peers: Vec<NodeId>,
    /// The message's correlation key, such as a transaction id; `None` for any.
    pub topic: Option<u64>,
}

/// The node that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The node whose event triggered the fault.
    Actor,
    /// One of these nodes, drawn when the fault rule fires.
    OneOf(Vec<NodeId>),
}

/// The duration of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultDuration {
    /// Drawn from a distribution.
    For(Sampler),
    /// Until the run ends, or until the fault is repaired for the final fault-free period. A node
    /// that crashes forever is never restarted.
    Forever,
}

crate::settings! {
    /// The point at which a crash happens, relative to the node's handlers.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "CutAt")]
    pub enum CrashPoint {
        /// With `Times` and `Poisson`: either immediately or between two effects of the node's next
        /// handler, with equal probability. Otherwise immediately.
        #[default]
        Anywhere,
        /// Immediately, between two handlers.
        Boundary,
        /// Inside the node's next handler, after this many effects, or at its end if it has fewer.
        Effects(u32),
    }

    /// The effect of a crash on the node's disk.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "DiskFate")]
    pub enum CrashMode {
        /// Crash(disk: Keep), the default: a power failure. Synced data survives, along with a
        /// random part of the unsynced data.
        #[default]
        Keep,
        /// Crash(disk: Wipe): the node restarts with an empty disk under its old name.
        Wipe,
        /// Crash(disk: KeepCache): only the process crashes, and the page cache survives. After the
        /// restart the node reads everything it wrote. Its log is synced before the replay. Raw
        /// files are not: a later power failure can still lose their unsynced data.
        KeepCache,
    }
}

/// The unsynced data that survives a crash. Fields left as `None` are drawn at random.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SurvivingData {
    /// The number of log records.
    pub records: Option<u32>,
    /// A bit mask of file sectors, ordered by file and sector. Those after the 64th are lost; before
    /// version 5 of the models, sector `i` uses bit `i % 64`.
    pub sectors: Option<u64>,
    /// The number of directory changes.
    pub names: Option<u32>,
}

crate::settings! {
/// A disk fault. `Slow` and `Lies` affect both logs and raw files; the others affect only raw
/// files.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Trouble")]
pub enum DiskFault {
    /// BadDisk(how: Lies), for the fault's duration: syncs are acknowledged while the
    /// data is still in the drive's volatile cache. A crash then keeps any subset of those sectors,
    /// or a prefix of those records. The next real sync on this disk persists all of it. Directory
    /// syncs are unaffected. The fault counts as effective when a crash loses acknowledged data.
    Lies,
    /// BadDisk(how: Full), for the fault's duration: files cannot grow. A write that needs space
    /// fails, and the process stops until space is available; a protocol can check before it
    /// writes. Overwrites still succeed. Under the file systems `Ext4` and `Posix`, new blocks and
    /// files need space, and a write can fail after a part of it.
    Full,
    /// BadDisk(how: Slow(10)), for the fault's duration: all disk latencies are multiplied by this
    /// factor.
    Slow(u32),
    /// BadDisk(how: Rots()): bit rot. One bit of a sector on disk flips permanently. The page cache
    /// hides it until the node's next crash. `file` selects files by name, without the number, and
    /// `sector` indexes their on-disk sectors from 0; omitted values are random. The fault counts
    /// as effective when the sector is read.
    Rots {
        /// The name of the affected files without the numeric suffix, such as `log` for `log.3`.
        #[serde(default)]
        file: Option<String>,
        /// The index among those files' on-disk sectors, from 0; random if omitted.
        #[serde(default)]
        sector: Option<u32>,
    },
    /// BadDisk(how: Misdirects): the first sector of the next sync is written half the file's
    /// length away. The intended sector keeps its old data and another is overwritten; both become
    /// visible after the next crash.
    Misdirects,
}
}

impl DiskFault {
    /// Returns whether the fault has a duration.
    pub fn lasts(&self) -> bool {
        matches!(self, Self::Lies | Self::Full | Self::Slow(_))
    }
}

/// The action of a fault rule: the failure to inject.
#[derive(Clone, Debug)]
pub enum FaultAction {
    /// A node loses its volatile state and restarts after a delay.
    Crash {
        /// The node to crash.
        node: FaultTarget,
        /// The downtime.
        down: FaultDuration,
        /// The crash point relative to the node's handlers.
        #[doc(alias = "crash_point")]
        cut: CrashPoint,
        /// The effect on the disk.
        disk: CrashMode,
        /// The unsynced data that survives.
        keeps: SurvivingData,
    },
    /// A node stops handling events. Its clock keeps running and events queue up.
    Pause {
        /// The node to pause.
        node: FaultTarget,
        /// The duration of the pause.
        span: FaultDuration,
    },
    /// A gray failure: a node's handlers become slow.
    Slow {
        /// The node to slow down.
        node: FaultTarget,
        /// The duration of the slowdown.
        span: FaultDuration,
        /// The minimum service time of each handler.
        service: Duration,
    },
    /// A node's disk completes no job until the stall ends.
    StallDisk {
        /// The node whose disk stalls.
        node: FaultTarget,
        /// The duration of the stall.
        span: FaultDuration,
    },
    /// A node's disk malfunctions.
    BadDisk {
        /// The node whose disk is affected.
        node: FaultTarget,
        /// The kind of disk fault.
        how: DiskFault,
        /// The duration, for faults that have one.
        span: FaultDuration,
    },
    /// A node's next force or sync fails. The node crashes unless its protocol handles the failure.
    FailForce {
        /// The node whose force fails.
        node: FaultTarget,
        /// The downtime after the resulting crash.
        down: FaultDuration,
        /// The unsynced data that survives.
        keeps: SurvivingData,
    },
    /// A network partition between groups of endpoints.
    #[doc(alias = "partition")]
    Cut {
        /// The group of each endpoint; `u8::MAX` for none.
        groups: Vec<u8>,
        /// The duration of the partition.
        span: FaultDuration,
        /// The blocked directions.
        direction: PartitionDirection,
        /// Whether blocked messages are dropped or held.
        held: PartitionMode,
    },
    /// The latency of some links increases.
    SlowLink {
        /// The senders; empty for all.
        from: Vec<NodeId>,
        /// The receivers; empty for all.
        to: Vec<NodeId>,
        /// The latency multiplier.
        factor: u32,
        /// The duration of the slowdown.
        span: FaultDuration,
    },
    /// A node's wall clock is set forward or back.
    JumpClock {
        /// The node whose clock jumps.
        node: FaultTarget,
        /// The signed size of the jump.
        by: Offset,
    },
    /// Drops the triggering message.
    Lose,
    /// Adds a random delay to the triggering message.
    Delay(Sampler),
    /// Delivers this many extra copies of the triggering message.
    Duplicate(u16),
}

/// The parameters of a fault that are chosen at random when it is injected.
pub(crate) struct RandomFaultParams<'a> {
    /// The target node, if the fault has one.
    pub(crate) target: Option<&'a mut FaultTarget>,
    /// The duration, if the fault has one.
    pub(crate) duration: Option<&'a mut FaultDuration>,
}

impl FaultAction {
    /// Returns whether the fault applies to the triggering message.
    pub fn is_about_a_message(&self) -> bool {
        matches!(self, Self::Lose | Self::Delay(_) | Self::Duplicate(_))
    }

    /// Returns whether the fault can be injected at a log sync.
    pub(crate) fn can_strike_a_sync(&self) -> bool {
        matches!(
            self,
            Self::Crash { .. }
                | Self::FailForce { .. }
                | Self::StallDisk { .. }
                | Self::BadDisk { .. }
        )
    }

    /// Returns whether the fault crashes a node that never restarts.
    pub(crate) fn is_permanent_crash(&self) -> bool {
        matches!(
            self,
            Self::Crash { down: FaultDuration::Forever, .. }
                | Self::FailForce { down: FaultDuration::Forever, .. }
        )
    }

    /// Returns the nodes from which it picks its target. It has none if it hits links, messages, or whichever node
    /// has triggered it.
    pub(crate) fn nodes(&self) -> &[NodeId] {
        match self {
            Self::Crash { node: FaultTarget::OneOf(nodes), .. }
            | Self::FailForce { node: FaultTarget::OneOf(nodes), .. }
            | Self::Pause { node: FaultTarget::OneOf(nodes), .. }
            | Self::Slow { node: FaultTarget::OneOf(nodes), .. }
            | Self::StallDisk { node: FaultTarget::OneOf(nodes), .. }
            | Self::BadDisk { node: FaultTarget::OneOf(nodes), .. }
            | Self::JumpClock { node: FaultTarget::OneOf(nodes), .. } => nodes,
            _ => &[],
        }
    }

    /// Returns the parameters that are chosen at random when the fault is injected.
    pub(crate) fn drawn_params(&mut self) -> RandomFaultParams<'_> {
        let (target, duration) = match self {
            Self::Crash { node, down: duration, .. }
            | Self::FailForce { node, down: duration, .. }
            | Self::Pause { node, span: duration }
            | Self::Slow { node, span: duration, .. }
            | Self::StallDisk { node, span: duration }
            | Self::BadDisk { node, span: duration, .. } => (Some(node), Some(duration)),
            Self::JumpClock { node, .. } => (Some(node), None),
            Self::Cut { span: duration, .. } | Self::SlowLink { span: duration, .. } => {
                (None, Some(duration))
            }
            Self::Lose | Self::Delay(_) | Self::Duplicate(_) => (None, None),
        };
        RandomFaultParams { target, duration }
    }

    /// Returns the distribution of the fault's duration, if it has one and ends.
    pub(crate) fn durations(&self) -> Option<Sampler> {
        match self.clone().drawn_params().duration? {
            FaultDuration::For(durations) => Some(durations.clone()),
            FaultDuration::Forever => None,
        }
    }

    /// Returns the fault's class name. Swarm testing enables faults by class, and statistics are
    /// grouped by it.
    pub fn class(&self) -> &'static str {
        self.fault_class().label()
    }
}

/// The limit on simultaneous random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultBudget {
    /// Random faults that would exceed this tolerance are refused.
    Enforce(super::api::protocol::FaultTolerance),
    /// No fault is refused.
    Unlimited,
}

crate::settings! {
    /// Swarm testing: whether each seed injects all kinds of faults or a random subset.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Swarm {
        /// Every seed injects all kinds of faults.
        #[default]
        Off,
        /// A random subset in each seed: one seed in ten injects none, one in ten all; in the others each
        /// kind has an even chance.
        PerSeed,
    }
}

/// Statistics for one fault rule in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleCounts {
    /// The number of times that the fault rule could have fired.
    pub armed: u64,
    /// The number of injections skipped because of the limit on simultaneous faults.
    pub refused: u64,
    /// Injections performed.
    pub fired: u64,
    /// Observable effects: nodes crashed, messages blocked, events delayed.
    pub effects: u64,
}
