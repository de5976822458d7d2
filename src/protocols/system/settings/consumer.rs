//! The settings of a service's consumer groups.
//!
//! ```text
//!   consumer: (preset: Kafka, max_poll_interval: "30s", dead_letters: (after: 3, topic: "failed"))
//! ```
//!
//! The defaults lose no event. The presets' values are in `presets.rs`.

use super::service::ONE_MILLISECOND_OR_MORE;
use crate::protocols::system::prelude::*;
use serde::Deserialize;

crate::settings! {
    /// The settings of a consumer group. It handles one event of a partition at a time.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct ConsumerSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<ConsumerPreset> = None,
        /// The events whose offsets a commit includes.
        pub(crate) commit: OffsetCommit = OffsetCommit::AfterHandler,
        /// A member whose handler runs for this long leaves the group, and the handler runs on.
        pub(crate) max_poll_interval: Option<Duration> = None => ONE_MILLISECOND_OR_MORE,
        /// The treatment of an event whose handler fails.
        pub(crate) on_error: OnError = OnError::Redeliver,
        /// The treatment of work in progress when a rebalance takes a partition away.
        pub(crate) on_revocation: OnRevocation = OnRevocation::Finish,
        /// Whether a member notices that the broker has lost events before its position.
        pub(crate) detects_truncation: bool = true,
        /// The delay before the offset of a handled event is committed.
        pub(crate) commit_interval: Duration = Duration::from_millis(200),
        /// The partitions of a member that has been silent for this long go to the others.
        pub(crate) session_timeout: Duration = Duration::from_secs(3) => Bounds::from(30_000_000),
        /// Whether a restarted instance is the same member, as with Kafka's `group.instance.id`.
        /// Otherwise it joins only when its old session has ended.
        pub(crate) static_membership: bool = true,
        /// The start of a partition whose offset is missing or no longer retained.
        pub(crate) reset: OffsetReset = OffsetReset::Earliest,
        /// The delay before an event whose handler failed is delivered again.
        pub(crate) redelivery: Duration = Duration::from_millis(100) => ONE_MILLISECOND_OR_MORE,
        /// Gives up on an event that keeps failing. By default it blocks its partition.
        pub(crate) dead_letters: Option<DeadLetters> = None,
    }

    /// A consumer library.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum ConsumerPreset {
        /// The Java client of Apache Kafka 4: commits every 5 s, has a 45 s session and a poll limit
        /// of 5 min, skips a failed event, and resets to the latest offset.
        Kafka,
        /// librdkafka, and the Python, Go, .NET and Rust clients on it: like `Kafka`, and commits in
        /// the background.
        Librdkafka,
    }

    /// The events whose offsets a consumer commits.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum OffsetCommit {
        /// Those whose handler has ended.
        AfterHandler,
        /// Also the one whose handler is running, which a crash then loses.
        Background,
    }

    /// A consumer's reaction to a failed handler.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum OnError {
        /// Delivers the event again after `redelivery`.
        Redeliver,
        /// Continues with the next event, so that this one is lost.
        Skip,
    }

    /// A consumer's reaction to the loss of a partition in a rebalance.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum OnRevocation {
        /// Finishes the running handler and commits before it releases the partition.
        Finish,
        /// Releases it at once. The next owner repeats the events since the last commit.
        Abandon,
    }

    /// The position from which a consumer without a valid offset reads.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum OffsetReset {
        /// The oldest retained event, which may repeat events.
        Earliest,
        /// The end of the partition, which may skip events.
        Latest,
    }

    /// The treatment of an event whose handler keeps failing.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct DeadLetters {
        /// The number of failed deliveries after which the event is given up.
        pub(crate) after: u16 => Bounds::from(1),
        /// The topic on which it is then published, under its own name. Without one it is lost.
        #[serde(default)]
        pub(crate) topic: Option<Symbol>,
    }
}

impl ConsumerSettings {
    /// Returns whether an event whose handler does not finish is certain to be delivered again.
    pub(crate) fn redelivers(&self) -> bool {
        self.commit == OffsetCommit::AfterHandler && self.on_error == OnError::Redeliver
    }
}
