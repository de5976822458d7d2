//! Settings of the write-ahead log: durability, checkpoints and replication.
//!
//! ```text
//!   Wal(acknowledge: Group(window: "0s"), checkpoint: Every("50ms"), standby: Synchronous, …)
//! ```
//!
//! Validation rejects contradictory settings.

use crate::{
    base::settings::Described as _,
    engine::api::protocol::{FaultTolerance, LivenessQuorum},
    protocols::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// When a write is acknowledged.
        pub acknowledge: Acknowledge,
        /// When the log writes a seal: an empty log record that holds the highest synced LSN.
        pub seal: SealPolicy,
        /// How often pages are written and the log is truncated.
        pub checkpoint: Interval,
        /// The pause between two pages of a checkpoint.
        pub page_pause: Duration,
        /// How many keys share a page.
        pub keys_per_page: u16 => Bounds::from(1).to(KEYS_PER_PAGE_MAX as i128),
        /// The size in bytes at which a log segment is rotated.
        pub segment_bytes: u32 => Bounds::from(512),
        /// The replication mode: no standby, asynchronous or synchronous.
        pub standby: Standby,
        /// Whether the standby takes over when the primary stops responding.
        pub takeover: FailoverMode,
        /// Whether the standby serves reads.
        pub standby_reads: StandbyReads,
        /// How long to wait for an acknowledgement before log records are sent again.
        pub ship_interval: Duration => Bounds::LONGER_THAN_NOTHING,
        /// If set, the server runs transfers and audits as transactions, instead of reads and writes.
        pub transactions: Option<Transactions>,
        /// What recovery does if the log is corrupt, or does not cover the checkpoint and the pages.
        pub damage: DamagePolicy,
        /// The record at which recovery starts to replay the log, unless that is damaged.
        pub redo_from: RedoStart,
        /// The size of a page in sectors. A crash can tear a page that has more than one.
        pub page_sectors: u16 => Bounds::from(1).to(PAGE_SECTORS_MAX as i128),
    }

    /// How transactions use the buffer pool.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Transactions {
        /// Whether a page may be written while it has an uncommitted change.
        pub steal: bool,
        /// Whether a commit writes and syncs its pages before it is acknowledged.
        pub force: bool,
        /// The number of changed pages that may stay in memory. Beyond it, the oldest are written.
        pub buffer_pages: u16,
        /// The time between the two updates of a transfer, and between two steps of an undo.
        pub think: Duration,
    }

    /// What recovery does if the log is corrupt, or does not cover the checkpoint and the pages.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum DamagePolicy {
        /// Refuses to serve.
        Refuse,
        /// Discards the log from the damage on.
        Truncate,
        /// Discards the rest of the damaged segment, and continues with the next.
        Skip,
    }

    /// The record at which recovery starts to replay the log.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum RedoStart {
        /// The first one after the last checkpoint began.
        CheckpointBegin,
        /// The first one after the last checkpoint ended.
        CheckpointEnd,
        /// The first one of the newest segment.
        LastSegment,
    }

    /// When a write is acknowledged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Acknowledge {
        /// Syncs the log for each write before acknowledging it.
        EachCommit,
        /// Group commit: acknowledges a write after a sync that it shares with concurrent writes.
        Group {
            /// The group-commit delay: how long to collect writes before starting a sync.
            window: Duration,
        },
        /// Acknowledges immediately and syncs the log at this interval.
        Interval(Duration => Bounds::LONGER_THAN_NOTHING),
        /// Acknowledges immediately and syncs the log only when needed, as for a checkpoint.
        Never,
    }

    /// When the log writes a seal: an empty log record that holds the highest synced LSN.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Sealing")]
    pub enum SealPolicy {
        /// Writes no extra log record. A batch is marked as synced only by the next batch.
        Never,
        /// Marks the last batch as synced, with an empty log record, after this much idle time.
        WhenIdle(Duration),
        /// Before acknowledging or shipping a batch, syncs an empty log record that marks the batch
        /// as synced. Recovery and a takeover do the same, and stay down while the disk is full.
        BeforeAcknowledge,
    }

    /// The interval of a periodic task.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Interval {
        /// Disables the task.
        Never,
        /// Runs the task at this interval.
        Every(Duration => Bounds::LONGER_THAN_NOTHING),
    }

    /// The replication mode of the standby.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Standby {
        /// There is no standby.
        Absent,
        /// The primary ships its log without waiting for the standby.
        Asynchronous,
        /// A write is acknowledged only after the standby has synced it too.
        Synchronous,
    }

    /// Whether the standby serves reads.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum StandbyReads {
        /// Only the node that serves writes answers reads.
        Refused,
        /// The standby serves reads from its durable log, which may be stale. It redirects a client
        /// that has seen a later LSN to the primary.
        Served,
    }

    /// Whether the standby takes over when the primary stops responding.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Takeover")]
    pub enum FailoverMode {
        /// Disables failover.
        Never,
        /// The standby takes over after a failure-detection timeout.
        After {
            /// The failure-detection timeout, on the standby's clock. If it is shorter than disk
            /// and network delays, the standby replaces a healthy primary.
            silence: Duration,
            /// The duration of the primary's lease, on its own clock. It starts when the primary
            /// sends a message that the standby later acknowledges.
            lease: Duration,
        },
    }
}

/// The initial primary.
pub(super) const PRIMARY: NodeId = NodeId(0);
/// The standby, which receives the primary's log.
pub(super) const STANDBY: NodeId = NodeId(1);

/// The number of keys that fit in a sector with the page header.
pub(super) const KEYS_PER_PAGE_MAX: u16 = 60;

/// The size of the largest page: 8 KiB.
const PAGE_SECTORS_MAX: u16 = 16;

impl Default for Transactions {
    fn default() -> Self {
        Self { steal: true, force: false, buffer_pages: 4, think: Duration::from_millis(2) }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            acknowledge: Acknowledge::Group { window: Duration::ZERO },
            seal: SealPolicy::WhenIdle(Duration::from_millis(5)),
            checkpoint: Interval::Every(Duration::from_millis(100)),
            page_pause: Duration::from_millis(1),
            keys_per_page: 4,
            segment_bytes: 4096,
            standby: Standby::Absent,
            takeover: FailoverMode::Never,
            standby_reads: StandbyReads::Refused,
            ship_interval: Duration::from_millis(10),
            transactions: None,
            damage: DamagePolicy::Refuse,
            redo_from: RedoStart::CheckpointBegin,
            page_sectors: 1,
        }
    }
}

impl Config {
    pub(super) fn buffer_policy(&self) -> Transactions {
        self.transactions.expect("the settings enable transactions")
    }

    pub(super) fn forbids_steal(&self) -> bool {
        self.transactions.is_some_and(|policy| !policy.steal)
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let primary = NodeSpec::new("p", "primary").serving_clients();
        let standby = (self.standby != Standby::Absent).then(|| {
            let standby = NodeSpec::new("s", "standby");
            match (self.takeover, self.standby_reads) {
                (FailoverMode::Never, StandbyReads::Refused) => standby,
                (FailoverMode::After { .. }, _) | (_, StandbyReads::Served) => {
                    standby.serving_clients()
                }
            }
        });
        [primary].into_iter().chain(standby).collect()
    }

    /// Returns the nodes that must be reachable for progress: all of them, because the primary may
    /// depend on the standby.
    pub(super) fn sufficient_core(&self) -> LivenessQuorum {
        LivenessQuorum { always: (0..self.topology().len()).collect(), others_min: 0 }
    }

    pub(super) fn tolerance() -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: 0 }
    }

    /// Returns the settings that have no effect given the other values.
    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let no_pages = self.checkpoint == Interval::Never;
        let has_no_standby = self.standby == Standby::Absent;
        UnusedSetting::among(&[
            (no_pages, "page_pause", "no page is written with `checkpoint: Never`"),
            (
                no_pages && self.transactions.is_none(),
                "page_sectors",
                "no page is written with `checkpoint: Never`",
            ),
            (
                no_pages && self.redo_from == RedoStart::CheckpointEnd,
                "redo_from",
                "no checkpoint ends with `checkpoint: Never`",
            ),
            (has_no_standby, "ship_interval", "no log is shipped with `standby: Absent`"),
        ])
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let mut report = |field, reason: &str| {
            errors.push(BadSetting { field, reason: reason.to_owned() });
        };
        self.check_contradictions(&mut report);
        errors
    }

    fn check_contradictions(&self, report: &mut impl FnMut(&'static str, &str)) {
        let waits_for_force =
            matches!(self.acknowledge, Acknowledge::EachCommit | Acknowledge::Group { .. });
        if !waits_for_force && self.seal == SealPolicy::BeforeAcknowledge {
            report(
                "seal",
                "`seal: BeforeAcknowledge` requires `acknowledge: EachCommit` or `Group(…)`",
            );
        }
        if !waits_for_force && self.standby == Standby::Synchronous {
            report(
                "standby",
                "`standby: Synchronous` requires `acknowledge: EachCommit` or `Group(…)`",
            );
        }
        if self.standby_reads == StandbyReads::Served && self.standby == Standby::Absent {
            report(
                "standby_reads",
                "`standby_reads: Served` requires a standby: write `standby: Asynchronous`",
            );
        }
        for (field, is_set) in [
            ("transactions", self.transactions.is_some()),
            ("damage", self.damage != DamagePolicy::Refuse),
            ("redo_from", self.redo_from != RedoStart::CheckpointBegin),
        ] {
            if is_set && self.standby != Standby::Absent {
                let reason =
                    format!("`{field}` is modelled for a single server: remove it, or `standby`");
                report(field, &reason);
            }
        }
        if let FailoverMode::After { silence: timeout, lease } = self.takeover {
            if self.standby == Standby::Absent {
                report("takeover", "`takeover` requires a standby: write `standby: Synchronous`");
            }
            if timeout <= lease {
                report(
                    "takeover",
                    "`silence` must be longer than `lease`, or both nodes could serve at once",
                );
            }
            if lease <= self.ship_interval {
                report(
                    "takeover",
                    "`lease` must be longer than `ship_interval`, at which it is renewed",
                );
            }
        }
    }
}
