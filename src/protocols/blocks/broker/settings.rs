//! Scenario settings of the broker, its producers and its consumers.
//!
//! ```text
//!   broker: (partitions: 3, retention: Events(1000), unread: Keep, dead_letters: After(5), …)
//! ```
//!
//! All three share one set of settings because they must agree. Choices are enums instead of
//! booleans so that scenarios are self-explanatory.

use super::{Partition, TopicId};
use crate::{
    base::{
        settings::{Bounds, Described as _, UnusedSetting},
        time::Duration,
    },
    engine::api::protocol::BadSetting,
};
use serde::Deserialize;

crate::settings! {
    /// Settings of a broker, its producers and its consumers.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Settings {
        /// The number of partitions per topic.
        pub partitions: u16 => Bounds::from(1),
        /// The maximum number of events in a batch.
        pub batch_max: u16 => Bounds::from(1),
        /// Whether the broker ignores duplicates.
        pub producers: Producers,
        /// Whether deduplication of a producer's events survives a producer crash.
        pub sessions: ProducerIdLifetime,
        /// The maximum number of unacknowledged events that a producer sends to one partition.
        pub in_flight_max: u16 => Bounds::from(1),
        /// The producer's retransmission timeout. It should exceed a round trip plus a disk sync,
        /// or every event is sent several times.
        pub retry_interval: Duration => Bounds::LONGER_THAN_NOTHING,
        /// How often a consumer reports its position; also how long it waits for a response.
        pub poll_interval: Duration => Bounds::LONGER_THAN_NOTHING,
        /// How long the broker waits for a consumer's next poll before reassigning its partitions.
        pub session_timeout: Duration,
        /// The policy for an event that a consumer repeatedly fails to process.
        pub dead_letters: DeadLetters,
        /// The retention policy of each partition. `unread` determines whether it also applies to
        /// unread events.
        pub retention: Retention,
        /// Whether the broker drops events that a consumer has not read when `retention` expires. By
        /// default it keeps them; Kafka drops them.
        pub unread: UnreadPolicy,
        /// When the log is compacted; retention takes effect then.
        pub checkpoints: Checkpoints,
    }

    /// Whether the broker ignores duplicates.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Producers {
        /// Deduplicates by producer and sequence number. Each event is appended once, in the
        /// producer's order.
        Idempotent,
        /// No deduplication. An event that is published twice is appended twice, possibly out of
        /// order.
        Plain,
    }

    /// Whether deduplication of a producer's events survives a producer crash.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Sessions")]
    pub enum ProducerIdLifetime {
        /// The producer keeps its id, so events republished after a crash are deduplicated.
        SurviveCrashes,
        /// The producer gets a new id after a crash, so republished events are appended again. This
        /// matches Kafka's idempotent producer without a transactional id.
        EndWithCrash,
    }

    /// The policy for an event that a consumer repeatedly fails to process.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum DeadLetters {
        /// Retries the event forever, blocking its partition.
        Never,
        /// Dead-letters the event after this many attempts.
        After(u16 => Bounds::from(1)),
    }

    /// The retention policy of a partition.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Retention {
        /// Keeps all events.
        Forever,
        /// Keeps this many of the newest events.
        Events(u64),
        /// Keeps events up to this age, measured on the broker's clock.
        Age(Duration),
        /// Limits both the number of events and their age.
        EventsAndAge(u64, Duration),
    }
}

impl Retention {
    /// Returns whether events need timestamps.
    pub(super) fn is_by_age(self) -> bool {
        self.age_max().is_some()
    }

    pub(super) fn age_max(self) -> Option<Duration> {
        match self {
            Self::Forever | Self::Events(_) => None,
            Self::Age(age) | Self::EventsAndAge(_, age) => Some(age),
        }
    }

    pub(super) fn events_max(self) -> Option<u64> {
        match self {
            Self::Forever | Self::Age(_) => None,
            Self::Events(events) | Self::EventsAndAge(events, _) => Some(events),
        }
    }
}

crate::settings! {
    /// Whether the broker keeps unread events.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Unread")]
    pub enum UnreadPolicy {
        /// Keeps events until every group that has ever subscribed has read them. A built-in
        /// protocol keeps all events until each of its groups has subscribed; any other late
        /// subscriber starts at the oldest retained event.
        Keep,
        /// Unread events are dropped like the others.
        Drop,
    }

    /// When the broker replaces its log with a checkpoint.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Checkpoints {
        /// Checkpoints after this many records.
        Every(u32 => Bounds::from(1)),
        /// The embedding protocol writes the checkpoints, because it shares the log with the
        /// broker.
        ByHost,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            partitions: 1,
            batch_max: 16,
            producers: Producers::Idempotent,
            sessions: ProducerIdLifetime::SurviveCrashes,
            in_flight_max: 5,
            retry_interval: Duration::from_millis(50),
            poll_interval: Duration::from_millis(20),
            session_timeout: Duration::from_millis(200),
            dead_letters: DeadLetters::After(5),
            retention: Retention::Forever,
            unread: UnreadPolicy::Keep,
            checkpoints: Checkpoints::Every(1_000),
        }
    }
}

impl Settings {
    /// Maps a key to a fixed partition, so that the key's events stay ordered.
    pub fn partition(&self, topic: TopicId, key: u64) -> Partition {
        Partition { topic, number: (key % u64::from(self.partitions)) as u16 }
    }

    /// Returns whether an idempotent producer gets a new id after a crash.
    pub(crate) fn ends_session_on_crash(&self) -> bool {
        (self.producers, self.sessions) == (Producers::Idempotent, ProducerIdLifetime::EndWithCrash)
    }

    /// Returns whether retries may outpace the answers, and each of them is stored as a new event.
    pub(crate) fn may_pile_up_retries(&self) -> bool {
        self.producers == Producers::Plain && self.retry_interval < Self::default().retry_interval
    }

    /// Returns whether repeated consumer crashes can dead-letter an event.
    pub(crate) fn has_dead_letters(&self) -> bool {
        matches!(self.dead_letters, DeadLetters::After(_))
    }

    /// Returns whether a few crashes of a consumer could exhaust an event's delivery attempts.
    pub(crate) fn dead_letters_early(&self) -> bool {
        matches!(self.dead_letters, DeadLetters::After(..5))
    }

    /// Returns the settings that have no effect given the other values.
    pub fn idle(&self) -> Vec<UnusedSetting> {
        let is_plain = self.producers == Producers::Plain;
        let keeps_all = self.retention == Retention::Forever;
        UnusedSetting::among(&[
            (is_plain, "sessions", "the broker does not deduplicate with `producers: Plain`"),
            (keeps_all, "unread", "the broker keeps all events with `retention: Forever`"),
        ])
    }

    /// Validates the settings, reporting errors under the embedding protocol's field name.
    pub fn validate(&self, field: &'static str) -> Vec<BadSetting> {
        let session_min = self.poll_interval + self.poll_interval;
        let rules = [(
            self.session_timeout < session_min,
            "`session_timeout` must be at least twice `poll_interval`, or one lost poll costs a \
             consumer its partitions",
        )];
        let bad = rules.into_iter().filter(|(bad, _)| *bad);
        let refused = self.refused().into_iter().map(|bad| BadSetting { field, ..bad });
        refused
            .chain(bad.map(|(_, reason)| BadSetting { field, reason: reason.to_owned() }))
            .collect()
    }
}
