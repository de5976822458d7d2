//! Fault actions in scenario files. Each variant declares its settings and its `explain` page.
//!
//! ```text
//!   FaultSpec ──resolve──▶ engine action ──injection──▶ FaultSpec::from_injected: no randomness
//!    ├─ parts: target node, duration, groups
//!    └─ describe: "the crash of p1"
//! ```
//!
//! Scenario and engine have separate types because files use node names, and the engine uses ids.

use super::{
    model::{DurationSpec, Fault},
    resolve::{Resolver, fixed},
    selection::{Group, NodeGroup, TargetNode},
};
use crate::{
    base::{quantity::Offset, time::serialize_as_text},
    engine::{
        faults::{
            CrashMode, CrashPoint, DiskFault, FaultAction, FaultDuration, FaultTarget,
            SurvivingData,
        },
        network::{PartitionDirection, PartitionMode},
    },
    scenario::prelude::*,
};
use serde::{Deserialize, Serialize};

crate::settings! {
/// The fault that a fault rule injects.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Do")]
pub enum FaultSpec {
    /// A node loses its memory, its timers and its inbox; messages already sent stay in flight. By
    /// default this is a power failure: the log keeps its durable records and a random prefix of
    /// the rest, and an unsynced write to a file is kept, lost or torn. `disk: Wipe` also erases
    /// the disk, and `disk: KeepCache` kills only the process.
    /// The node restarts and replays its log after `down`, or sooner if the run's final fault-free
    /// period (`quiet_tail`) repairs it. With `down: "forever"` it never restarts,
    /// and the guarantees are still checked on the other nodes. An event trigger interrupts the
    /// handler exactly where it fires, and `At` crashes at exactly that time. With a random time
    /// (`Times`, `Poisson`), half of the crashes occur between the effects of the node's next
    /// handler, because effects share a timestamp and no time falls between them; `cut: Boundary`
    /// turns this off, and so does a crash of several nodes. At equal times, faults come before disk
    /// completions, and those before deliveries, timers and clients, so a crash at the time of an
    /// arrival loses the message.
    Crash {
        /// The node to crash.
        node: TargetNode,
        /// How long the node stays down.
        down: DurationSpec,
        /// Whether the crash may interrupt a handler.
        #[serde(default, skip_serializing_if = "is_default")]
        cut: CrashPoint,
        /// The effect of the crash on the node's disk.
        #[serde(default, skip_serializing_if = "is_default")]
        disk: CrashMode,
        /// The number of unsynced log records that survive; random by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keeps: Option<u32>,
        /// The unsynced sectors of raw files that survive, numbered from 0; random by default. The
        /// section `crash_images` can name writes instead.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sectors: Option<Vec<u8>>,
        /// The number of unsynced directory changes that survive; random by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        names: Option<u32>,
    },
    /// A node is suspended, as in a garbage collection pause. Its clock keeps running, and messages
    /// and timers are queued. A pause before an event delays that event. A pause inside a handler
    /// delays the remaining effects, which still rely on values read before the pause. A node that
    /// the final fault-free period (`quiet_tail`) repairs resumes, even with `for: "forever"`.
    Pause {
        /// The node to pause.
        node: TargetNode,
        /// The duration of the pause.
        r#for: DurationSpec,
    },
    /// A node responds late: each handler takes at least `service`. This includes the handler
    /// before which the fault is injected.
    Slow {
        /// The node to slow down.
        node: TargetNode,
        /// The minimum duration of each handler.
        #[serde(serialize_with = "serialize_as_text")]
        service: Duration,
        /// The duration of the slowdown.
        r#for: DurationSpec,
    },
    /// A node's syncs and reads complete only after the stall, in their original order. A node
    /// handles no events while it waits for one, so a node with a record log blocks at its next
    /// sync. Only shared syncs, such as a group commit, do not block it.
    StallDisk {
        /// The node whose disk stalls.
        node: TargetNode,
        /// The duration of the stall.
        r#for: DurationSpec,
    },
    /// A node's disk misbehaves in one of five ways. With `how: Lies` it acknowledges syncs while
    /// the data is only in its volatile cache. With `how: Full` no file can grow. With
    /// `how: Slow(10)` every operation takes ten times as long. With
    /// `how: Rots(file: Some("log"), sector: Some(3))` a bit flips permanently. With
    /// `how: Misdirects` a sector of the next sync is written to the wrong location. The first
    /// three require `for`, and the last two happen once. `Lies` and `Slow` also affect record
    /// logs; the others affect only raw files.
    BadDisk {
        /// The node whose disk misbehaves.
        node: TargetNode,
        /// The kind of disk fault.
        how: DiskFault,
        /// The duration of `Lies`, `Full` or `Slow`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        r#for: Option<DurationSpec>,
    },
    /// A node's next sync of its log fails and the node stops, like a database that can no
    /// longer trust its log. If the sync of a raw file fails, the protocol decides whether the node
    /// stops, retries (which succeeds without writing anything) or ignores the error; a disk handle
    /// returns the error from its next sync, or with a random trigger from one of the next four. As on Linux,
    /// the dirty pages are then marked clean; `disk: (failed_sync: …)` determines the result of
    /// reading them.
    FailForce {
        /// The node whose sync fails.
        node: TargetNode,
        /// How long the node stays down.
        down: DurationSpec,
        /// The number of unsynced log records that survive; random by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keeps: Option<u32>,
        /// The unsynced sectors of raw files that survive, numbered from 0; random by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sectors: Option<Vec<u8>>,
        /// The number of unsynced directory changes that survive; random by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        names: Option<u32>,
    },
    /// A network partition: no message passes between the groups, as in
    /// `Partition(groups: [["r1", "r2"], Rest], for: "1s")`. It applies to a message on arrival. A
    /// node in no group reaches all others and forms a bridge. `Partition` is another name for this
    /// fault, which also warns of such a node. `held: Hold` buffers
    /// messages until the scheduled end of the partition, and loses them with `for: "forever"`.
    /// When the run's final fault-free period (`quiet_tail`) begins, the partition heals between
    /// the repaired nodes (the core), even with `for: "forever"`. Other nodes stay partitioned.
    Cut {
        /// The sides of the partition.
        groups: Vec<Group>,
        /// The duration of the partition.
        r#for: DurationSpec,
        /// Whether messages that arrive during the partition are dropped or buffered.
        #[serde(default, skip_serializing_if = "is_default")]
        held: PartitionMode,
    },
    /// An asymmetric partition: messages from the first group to the second are blocked. The
    /// reverse direction works. When the run's final fault-free period (`quiet_tail`) begins, the
    /// partition heals between the repaired nodes (the core). Other nodes stay partitioned.
    CutOneWay {
        /// The senders.
        from: Group,
        /// The receivers.
        to: Group,
        /// The duration of the partition.
        r#for: DurationSpec,
        /// Whether messages that arrive during the partition are dropped or buffered.
        #[serde(default, skip_serializing_if = "is_default")]
        held: PartitionMode,
    },
    /// A link is slow: its messages take `factor` times as long.
    SlowLink {
        /// The senders.
        #[serde(deserialize_with = "Group::of_nodes")]
        from: Group as NodeGroup,
        /// The receivers.
        #[serde(deserialize_with = "Group::of_nodes")]
        to: Group as NodeGroup,
        /// The latency multiplier.
        factor: u32,
        /// The duration of the slowdown.
        r#for: DurationSpec,
    },
    /// A node's wall clock jumps forward or backward; its timers are unaffected. If a clock could
    /// be set below zero, all clocks of the run start that many seconds later.
    JumpClock {
        /// The node whose clock jumps.
        node: TargetNode,
        /// The signed size of the jump.
        by: Offset,
    },
    /// The matched message is lost. Use with `EachMessage`, `Before(event: Send(…))` or
    /// `Before(event: Deliver(…))`.
    Lose,
    /// The matched message is delayed. Use with `EachMessage` or `Before(event: Send(…))`. A
    /// message that has already arrived can only be lost.
    Delay {
        /// The additional latency.
        by: DurationSpec,
    },
    /// The matched message arrives more than once, each copy with its own latency. Use with
    /// `EachMessage` or `Before(event: Send(…))`.
    Duplicate {
        /// The number of additional copies.
        #[serde(default = "one_copy")]
        copies: u16,
    },
}
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn one_copy() -> u16 {
    1
}

/// The faults that the shrinker tries to remove at once. It tries the families in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultFamily {
    Crash,
    Partition,
    BadDisk,
    FailedSync,
    ClockJump,
    Message,
    Pause,
    Slow,
    SlowLink,
    StalledDisk,
}

/// A uniform view of the fields that faults have in common.
pub(crate) struct FaultParts<'a> {
    pub(crate) family: FaultFamily,
    /// The target node, if any.
    pub(crate) target: Option<&'a mut TargetNode>,
    /// The duration, if the fault has one.
    pub(crate) duration: Option<&'a mut DurationSpec>,
    /// The groups of nodes whose links are affected.
    pub(crate) groups: Vec<&'a Group>,
}

impl FaultSpec {
    /// Returns the fault's family, target, duration and groups.
    pub(crate) fn parts(&mut self) -> FaultParts<'_> {
        let (family, target, span, groups) = match self {
            Self::Crash { node, down, .. } => {
                (FaultFamily::Crash, Some(node), Some(down), Vec::new())
            }
            Self::Pause { node, r#for } => {
                (FaultFamily::Pause, Some(node), Some(r#for), Vec::new())
            }
            Self::Slow { node, r#for, .. } => {
                (FaultFamily::Slow, Some(node), Some(r#for), Vec::new())
            }
            Self::StallDisk { node, r#for } => {
                (FaultFamily::StalledDisk, Some(node), Some(r#for), Vec::new())
            }
            Self::BadDisk { node, r#for, .. } => {
                (FaultFamily::BadDisk, Some(node), r#for.as_mut(), Vec::new())
            }
            Self::FailForce { node, down, .. } => {
                (FaultFamily::FailedSync, Some(node), Some(down), Vec::new())
            }
            Self::Cut { groups, r#for, .. } => {
                (FaultFamily::Partition, None, Some(r#for), groups.iter().collect())
            }
            Self::CutOneWay { from, to, r#for, .. } => {
                (FaultFamily::Partition, None, Some(r#for), vec![&*from, &*to])
            }
            Self::SlowLink { from, to, r#for, .. } => {
                (FaultFamily::SlowLink, None, Some(r#for), vec![&*from, &*to])
            }
            Self::JumpClock { node, .. } => (FaultFamily::ClockJump, Some(node), None, Vec::new()),
            Self::Delay { by } => (FaultFamily::Message, None, Some(by), Vec::new()),
            Self::Lose | Self::Duplicate { .. } => (FaultFamily::Message, None, None, Vec::new()),
        };
        FaultParts { family, target, duration: span, groups }
    }

    /// Returns a short description, such as `the crash of p1`. `of` is the suffix that names the
    /// target.
    pub(crate) fn describe(&self, of: &str) -> String {
        match self {
            Self::Crash { .. } => format!("the crash{of}"),
            Self::Pause { .. } => format!("the pause{of}"),
            Self::Slow { .. } => format!("the slowdown{of}"),
            Self::StallDisk { .. } => format!("the stalled disk{of}"),
            Self::BadDisk { how: DiskFault::Lies, .. } => format!("the fake sync period{of}"),
            Self::BadDisk { how: DiskFault::Full, .. } => format!("the full disk{of}"),
            Self::BadDisk { how: DiskFault::Slow(_), .. } => format!("the slow disk{of}"),
            Self::BadDisk { how: DiskFault::Rots { .. }, .. } => {
                format!("the corrupted sector{of}")
            }
            Self::BadDisk { how: DiskFault::Misdirects, .. } => {
                format!("the misdirected write{of}")
            }
            Self::FailForce { .. } => format!("the failed sync{of}"),
            Self::JumpClock { .. } => format!("the clock jump{of}"),
            Self::Cut { groups, .. } => {
                format!(
                    "the partition {}",
                    groups.iter().map(describe_group).collect::<Vec<_>>().join(" | ")
                )
            }
            Self::CutOneWay { from, to, .. } => {
                format!(
                    "the one-way partition from {} to {}",
                    describe_group(from),
                    describe_group(to)
                )
            }
            Self::SlowLink { from, to, .. } => {
                format!("the slow link from {} to {}", describe_group(from), describe_group(to))
            }
            Self::Lose => "the loss".to_owned(),
            Self::Delay { .. } => "the delay".to_owned(),
            Self::Duplicate { .. } => "the duplicate".to_owned(),
        }
    }

    /// Converts an injected fault back to scenario form. `surviving` is the unsynced data that
    /// outlasted a crash.
    pub(crate) fn from_injected(
        action: &FaultAction,
        surviving: Option<SurvivingData>,
        catalog: &Catalog,
    ) -> Self {
        let name = |node: NodeId| catalog.node(node).to_owned();
        let target = |selector: &FaultTarget| match selector {
            FaultTarget::Actor => TargetNode::Actor,
            FaultTarget::OneOf(nodes) => TargetNode::Node(name(nodes[0])),
        };
        let nodes = |nodes: &[NodeId]| Group::Nodes(nodes.iter().map(|&node| name(node)).collect());
        let records = |data: SurvivingData| data.records.filter(|_| catalog.has_record_log());
        match action {
            FaultAction::Crash { node, down, cut, disk, keeps } => Self::Crash {
                node: target(node),
                down: duration_spec(down),
                cut: *cut,
                disk: *disk,
                keeps: records(surviving.unwrap_or(*keeps)),
                sectors: surviving_sectors(surviving.unwrap_or(*keeps)),
                names: surviving.unwrap_or(*keeps).names,
            },
            FaultAction::Pause { node, span: duration } => {
                Self::Pause { node: target(node), r#for: duration_spec(duration) }
            }
            FaultAction::Slow { node, span: duration, service } => {
                Self::Slow { node: target(node), service: *service, r#for: duration_spec(duration) }
            }
            FaultAction::StallDisk { node, span: duration } => {
                Self::StallDisk { node: target(node), r#for: duration_spec(duration) }
            }
            FaultAction::BadDisk { node, how, span: duration } => {
                let duration_if_any = how.lasts().then(|| duration_spec(duration));
                Self::BadDisk { node: target(node), how: how.clone(), r#for: duration_if_any }
            }
            FaultAction::FailForce { node, down, keeps } => {
                let surviving = surviving.unwrap_or(*keeps);
                let keeps = records(surviving);
                let names = surviving.names;
                let sectors = surviving_sectors(surviving);
                Self::FailForce {
                    node: target(node),
                    down: duration_spec(down),
                    keeps,
                    sectors,
                    names,
                }
            }
            FaultAction::Cut { groups, span: duration, direction, held } => {
                let mut sides = partition_sides(catalog, groups);
                match direction {
                    PartitionDirection::Both => {
                        Self::Cut { groups: sides, r#for: duration_spec(duration), held: *held }
                    }
                    PartitionDirection::OneWay => {
                        let to = sides.remove(1);
                        let from = sides.remove(0);
                        Self::CutOneWay { from, to, r#for: duration_spec(duration), held: *held }
                    }
                }
            }
            FaultAction::SlowLink { from, to, factor, span: duration } => Self::SlowLink {
                from: nodes(from),
                to: nodes(to),
                factor: *factor,
                r#for: duration_spec(duration),
            },
            FaultAction::JumpClock { node, by } => Self::JumpClock { node: target(node), by: *by },
            FaultAction::Duplicate(copies) => Self::Duplicate { copies: *copies },
            FaultAction::Lose | FaultAction::Delay(_) => Self::Lose,
        }
    }
}

impl Fault {
    /// Returns the name of the target node, if the fault rule determines one.
    pub(crate) fn target_name(&self) -> Option<String> {
        match self.r#do.clone().parts().target? {
            TargetNode::Node(name) => Some(name.clone()),
            TargetNode::Actor => self.when.node().cloned(),
            _ => None,
        }
    }
}

fn describe_group(group: &Group) -> String {
    match group {
        Group::Nodes(names) => names.join(" "),
        Group::Role(role) => role.clone(),
        Group::Rest => "the rest".to_owned(),
        Group::Clients => "clients".to_owned(),
        Group::Last(event) => format!("the last to log `{event}`"),
    }
}

/// Returns the sides of a partition, ordered by group number.
fn partition_sides(catalog: &Catalog, groups: &[u8]) -> Vec<Group> {
    let nodes = catalog.nodes.len();
    let last = groups.iter().copied().filter(|group| *group != u8::MAX).max().unwrap_or(0);
    let members = |side: u8| groups.iter().enumerate().filter(move |(_, group)| **group == side);
    let sides = (0..=last).map(|side| {
        if members(side).any(|(endpoint, _)| endpoint >= nodes) {
            return Group::Clients;
        }
        let names = members(side).map(|(endpoint, _)| catalog.nodes[endpoint].clone());
        Group::Nodes(names.collect())
    });
    // If all nodes are on one side, the other side is empty.
    let empty_side = (last == 0).then_some(Group::Rest);
    sides.chain(empty_side).collect()
}

/// Returns the indices of the surviving sectors.
fn surviving_sectors(surviving: SurvivingData) -> Option<Vec<u8>> {
    surviving.sectors.map(sector_indices)
}

/// Converts a bit set of sectors to a list of indices.
pub(crate) fn sector_indices(bits: u64) -> Vec<u8> {
    (0..64).filter(|sector| bits >> sector & 1 == 1).collect()
}

/// Converts the fixed duration of an injected fault to scenario form.
fn duration_spec(span: &FaultDuration) -> DurationSpec {
    match span {
        FaultDuration::For(sampler) => {
            let fixed = sampler.sample(0);
            DurationSpec::Between(fixed, fixed)
        }
        FaultDuration::Forever => DurationSpec::Forever,
    }
}

impl Resolver<'_> {
    fn bad_disk(
        &mut self,
        target: &TargetNode,
        how: &DiskFault,
        span: Option<&DurationSpec>,
        node: &SyntaxNode,
    ) -> FaultAction {
        if how.lasts() != span.is_some() {
            let message = if how.lasts() {
                "this disk fault needs a duration: add `for`"
            } else {
                "this disk fault happens once: remove `for`"
            };
            self.error(Code::BadSetting, self.field_span(node, "how"), message);
        }
        let span = span.map_or(FaultDuration::Forever, |span| self.duration(span, node, "for"));
        FaultAction::BadDisk { node: self.target(target, node), how: how.clone(), span }
    }

    pub(super) fn action(&mut self, action: &FaultSpec, node: &SyntaxNode) -> FaultAction {
        match action {
            FaultSpec::Crash { node: target, down, cut, disk, keeps, sectors, names } => {
                FaultAction::Crash {
                    node: self.target(target, node),
                    down: self.duration(down, node, "down"),
                    cut: *cut,
                    disk: *disk,
                    keeps: self.surviving_data(*keeps, sectors.as_deref(), *names, node),
                }
            }
            FaultSpec::Pause { node: target, r#for } => FaultAction::Pause {
                node: self.target(target, node),
                span: self.duration(r#for, node, "for"),
            },
            FaultSpec::Slow { node: target, service, r#for } => FaultAction::Slow {
                node: self.target(target, node),
                span: self.duration(r#for, node, "for"),
                service: *service,
            },
            FaultSpec::StallDisk { node: target, r#for } => FaultAction::StallDisk {
                node: self.target(target, node),
                span: self.duration(r#for, node, "for"),
            },
            FaultSpec::BadDisk { node: target, how, r#for } => {
                self.bad_disk(target, how, r#for.as_ref(), node)
            }
            FaultSpec::FailForce { node: target, down, keeps, sectors, names } => {
                FaultAction::FailForce {
                    node: self.target(target, node),
                    down: self.duration(down, node, "down"),
                    keeps: self.surviving_data(*keeps, sectors.as_deref(), *names, node),
                }
            }
            FaultSpec::Cut { groups, r#for, held } => FaultAction::Cut {
                groups: self.groups(groups, node),
                span: self.duration(r#for, node, "for"),
                direction: PartitionDirection::Both,
                held: *held,
            },
            FaultSpec::CutOneWay { from, to, r#for, held } => FaultAction::Cut {
                groups: self.groups(&[from.clone(), to.clone()], node),
                span: self.duration(r#for, node, "for"),
                direction: PartitionDirection::OneWay,
                held: *held,
            },
            FaultSpec::SlowLink { from, to, factor, r#for } => FaultAction::SlowLink {
                from: self.group(from, node),
                to: self.group(to, node),
                factor: *factor,
                span: self.duration(r#for, node, "for"),
            },
            FaultSpec::JumpClock { node: target, by } => {
                FaultAction::JumpClock { node: self.target(target, node), by: *by }
            }
            FaultSpec::Lose => FaultAction::Lose,
            FaultSpec::Delay { by } => {
                if *by == DurationSpec::Forever {
                    let message = "a message delayed forever is lost: use `Lose`";
                    self.error(Code::BadSetting, self.field_span(node, "by"), message);
                }
                match self.duration(by, node, "by") {
                    FaultDuration::For(sampler) => FaultAction::Delay(sampler),
                    FaultDuration::Forever => FaultAction::Delay(fixed(Duration::ZERO)),
                }
            }
            FaultSpec::Duplicate { copies } => FaultAction::Duplicate(*copies),
        }
    }
}
