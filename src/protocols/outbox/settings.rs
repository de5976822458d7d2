//! Settings of the outbox: the publishing method, relays and slow transactions.
//!
//! ```text
//!   publish: DualWrite(order: DatabaseFirst)             orders ─────────▶ broker ──▶ consumer
//!            Polling(cursor: ByCommit, interval: "20ms") orders ◀─ relay ─▶ broker ──▶ consumer
//!            Tailing(interval: "100ms")                  as above, but from the database's log
//!
//!   relays: 2, share: ByKey     which relay a row belongs to: ByKey · ByRow · Everything
//!   slow: Keys([0])             transactions on these keys delay their commit
//! ```
//!
//! The publishing method is a single enum because its parameters depend on it: a dual write has no
//! cursor. With independent flags, most combinations would be meaningless.
//!
//! Limits: one order service, one consumer.

use crate::{
    base::{quantity::Probability, settings::Described as _},
    engine::api::declarations::Heartbeat,
    protocols::{
        blocks::{
            broker::{self, GroupId, Partition, ProducerConfig, ProducerId, Producers, TopicId},
            dedup_cache::DedupWindow,
        },
        prelude::*,
    },
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// How events are published from the database to the broker.
        pub publish: Publish,
        /// The number of relays. A dual write uses none.
        pub relays: u16 => Bounds::from(1),
        /// How outbox rows are divided among relays.
        pub share: RelayAssignment,
        /// How long a relay may go without polling before another relay takes over its rows. By
        /// default there is no takeover. It doubles with each further takeover of the same rows,
        /// unless `ablate` omits the step `BackOffTakeover`.
        pub takeover_after: Option<Duration>,
        /// Whether a relay waits for the broker's acknowledgement before advancing its cursor.
        pub wait_for: AckPolicy,
        /// How many rows a relay reads at once.
        pub batch_max: u16 => Bounds::from(1),
        /// Which transactions take their ids early and commit later, so that rows commit out of
        /// order.
        pub slow: SlowTransactions,
        /// The minimum and maximum commit delay of slow transactions.
        pub think: (Duration, Duration),
        /// How long the consumer remembers which events took effect, to ignore duplicates.
        pub window: DedupWindow,
        /// Settings of the broker.
        ///
        /// If omitted, the broker does not deduplicate, so duplicates occur, and producers have one
        /// event in flight, so order is preserved. If any field is set, the others take the
        /// broker's own defaults: idempotent producers with five events in flight.
        pub broker: broker::Settings,
    }

    /// How events are published from the database to the broker.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Publish {
        /// The order service writes to the database and the broker in turn, without an outbox.
        DualWrite {
            /// Which of the two writes comes first.
            order: DualOrder,
        },
        /// A relay polls the outbox table.
        Polling {
            /// How the relay tracks its position.
            cursor: Cursor,
            /// The polling interval.
            interval: Duration => Bounds::LONGER_THAN_NOTHING,
        },
        /// A relay tails the database's log, with long polling.
        Tailing {
            /// The interval at which the relay resends its position.
            interval: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }

    /// Which of the two writes comes first.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum DualOrder {
        /// Commits, then publishes.
        DatabaseFirst,
        /// Publishes, then commits.
        BrokerFirst,
    }

    /// How a polling relay tracks its position in the outbox.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Cursor {
        /// The highest row id read. Ids are assigned before commit, so a row with a lower id can
        /// commit later and is then lost. Set `slow` to see this; otherwise transactions commit in
        /// id order.
        ById,
        /// The highest commit number read. No row can appear below it later.
        ByCommit,
        /// The highest row id up to which there are no gaps.
        GapAware {
            /// How long an id may be missing before its transaction is presumed aborted. A
            /// transaction that takes longer loses its event.
            timeout: Duration,
        },
        /// The highest row id that is older than every running transaction, as with PostgreSQL's
        /// `pg_snapshot_xmin`. One long transaction delays all later events.
        ByTransaction,
    }

    /// Whether a relay waits for the broker's acknowledgement before advancing its cursor.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[doc(alias = "acks")]
    #[serde(rename = "WaitFor")]
    pub enum AckPolicy {
        /// Wait until the broker has acknowledged the rows.
        Broker,
        /// Treat rows as published once they are sent, like Kafka's `acks=0`.
        Nothing,
    }

    /// How outbox rows are divided among relays.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Share")]
    pub enum RelayAssignment {
        /// Each key is assigned to one relay.
        ByKey,
        /// Rows are assigned round-robin by id, regardless of key.
        ByRow,
        /// Every relay publishes all rows.
        Everything,
    }

    /// Which transactions take their ids early and commit later, so that rows commit out of order.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Slow")]
    pub enum SlowTransactions {
        /// All transactions commit immediately.
        Never,
        /// Each transaction is slow with this probability.
        Chance(Probability),
        /// Transactions on these keys are slow.
        Keys(Vec<u32>),
    }
}

/// Alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative {
        settings: &[("publish", "Polling(cursor: ByCommit, interval: \"20ms\")")],
        called: "an outbox that is polled in commit order",
    },
    Alternative {
        settings: &[("publish", "Tailing(interval: \"100ms\")")],
        called: "a relay that tails the database's log",
    },
    Alternative { settings: &[("share", "ByKey")], called: "each key assigned to one relay" },
    Alternative { settings: &[("window", "Forever")], called: "an unlimited deduplication window" },
    Alternative { settings: &[("slow", "Never")], called: "no slow transactions" },
];

impl Default for Config {
    fn default() -> Self {
        let broker = broker::Settings {
            producers: Producers::Plain,
            in_flight_max: 1,
            dead_letters: broker::DeadLetters::Never,
            ..broker::Settings::default()
        };
        Self {
            publish: Publish::Polling {
                cursor: Cursor::ByCommit,
                interval: Duration::from_millis(20),
            },
            relays: 1,
            share: RelayAssignment::ByKey,
            takeover_after: None,
            wait_for: AckPolicy::Broker,
            batch_max: 16,
            slow: SlowTransactions::Never,
            think: (Duration::from_millis(20), Duration::from_millis(60)),
            window: DedupWindow::Forever,
            broker,
        }
    }
}

/// The protocol's only topic.
const ORDERS: TopicId = TopicId(0);

/// Node ids and roles, derived from the settings.
impl Config {
    pub(super) const SERVICE: NodeId = NodeId(0);
    pub(super) const BROKER: NodeId = NodeId(1);
    pub(super) const CONSUMER: NodeId = NodeId(2);
    const FIRST_RELAY: u16 = 3;
    /// The consumer is alone in its group.
    pub(super) const GROUP: GroupId = GroupId(0);

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let relay = |nth: u16| if nth == 1 { "relay".to_owned() } else { format!("relay{nth}") };
        let relays = (1..=self.relay_count()).map(|nth| NodeSpec::new(relay(nth), "relay"));
        let others = [
            NodeSpec::new("orders", "service").serving_clients(),
            NodeSpec::new("broker", "broker"),
            NodeSpec::new("consumer", "consumer"),
        ];
        others.into_iter().chain(relays).collect()
    }

    fn relay_count(&self) -> u16 {
        match self.publish {
            Publish::DualWrite { .. } => 0,
            Publish::Polling { .. } | Publish::Tailing { .. } => self.relays,
        }
    }

    pub(super) fn relays(&self) -> impl Iterator<Item = NodeId> + use<> {
        (Self::FIRST_RELAY..Self::FIRST_RELAY + self.relay_count()).map(NodeId)
    }

    /// Returns the relay that a row is assigned to, or `None` if every relay publishes it.
    pub(super) fn assigned_relay(&self, (row, key): (u64, u32)) -> Option<NodeId> {
        let number = match self.share {
            RelayAssignment::ByKey => u64::from(key),
            RelayAssignment::ByRow => row,
            RelayAssignment::Everything => return None,
        };
        Some(NodeId(Self::FIRST_RELAY + (number % u64::from(self.relays)) as u16))
    }
}

impl Publish {
    /// Whether relays track their position by row id rather than by commit order.
    pub(super) fn is_by_id(self) -> bool {
        matches!(self, Self::Polling { cursor, .. } if cursor != Cursor::ByCommit)
    }
}

/// Parameters for producers and consumers.
impl Config {
    pub(super) fn producer_config(&self, me: NodeId) -> ProducerConfig<'_> {
        let producer = ProducerId(me.0.into());
        ProducerConfig { broker: Self::BROKER, producer, settings: &self.broker }
    }

    pub(super) fn partition(&self, key: u32) -> Partition {
        self.broker.partition(ORDERS, key.into())
    }

    pub(super) fn topics() -> Vec<TopicId> {
        vec![ORDERS]
    }
}

/// Validation of the settings.
impl Config {
    /// Returns the settings that have no effect in this configuration.
    pub(super) fn unused_settings(&self) -> Vec<UnusedSetting> {
        let is_dual = matches!(self.publish, Publish::DualWrite { .. });
        let no_relay = "there is no relay with `publish: DualWrite`";
        let has_one_relay = !is_dual && self.relays == 1;
        let own = UnusedSetting::among(&[
            (is_dual, "relays", no_relay),
            (is_dual, "batch_max", no_relay),
            (is_dual, "share", no_relay),
            (is_dual, "wait_for", no_relay),
            (has_one_relay, "share", "one relay publishes all rows: write `relays: 2` or more"),
            (
                has_one_relay,
                "takeover_after",
                "a takeover needs a second relay: write `relays: 2` or more",
            ),
            (
                self.share == RelayAssignment::Everything,
                "takeover_after",
                "each relay publishes all rows with `share: Everything`",
            ),
            (
                self.slow == SlowTransactions::Never,
                "think",
                "no transaction delays its commit without `slow`",
            ),
            (
                self.slow == SlowTransactions::Never
                    && matches!(self.publish, Publish::Polling { cursor: Cursor::ById, .. }),
                "publish.cursor",
                "`ById` loses rows only if transactions commit out of id order: add `slow: \
                 Chance(\"30%\")`",
            ),
        ]);
        let broker_unused = self.broker.idle().into_iter().map(|idle| idle.inside("broker"));
        own.into_iter().chain(broker_unused).collect()
    }

    /// Returns the timing of the polls by which the database detects a failed relay.
    pub(super) fn heartbeat(&self) -> Option<Heartbeat> {
        let Publish::Polling { interval, .. } = self.publish else { return None };
        let divides_rows = self.relays > 1 && self.share != RelayAssignment::Everything;
        divides_rows.then_some(Heartbeat {
            interval,
            timeout: self.takeover_after?,
            setting: "takeover_after",
            consequence: "relays then publish each other's rows again until the timeout has backed \
                          off; without the step BackOffTakeover, they can livelock",
        })
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let is_dual = matches!(self.publish, Publish::DualWrite { .. });
        let is_idempotent = self.broker.producers == Producers::Idempotent;
        let by_commit = matches!(self.publish, Publish::Polling { cursor: Cursor::ByCommit, .. });
        let by_gaps =
            matches!(self.publish, Publish::Polling { cursor: Cursor::GapAware { .. }, .. });
        let rules = [
            (
                self.think.0 > self.think.1,
                "think",
                "`think` is (minimum, maximum), so its first value must not exceed its second",
            ),
            (
                is_dual && is_idempotent,
                "broker",
                "`publish: DualWrite` requires `producers: Plain`, because its sequence numbers \
                 do not survive a crash",
            ),
            (
                is_idempotent && self.wait_for == AckPolicy::Nothing,
                "broker",
                "`wait_for: Nothing` requires `producers: Plain`, because an idempotent broker \
                 accepts no events after a lost one",
            ),
            (
                self.takeover_after.is_some() && !by_commit,
                "takeover_after",
                "`takeover_after` requires `publish: Polling(cursor: ByCommit, …)`, because rows \
                 that are taken over get a new commit number but keep their ids",
            ),
            (
                by_gaps && self.relays > 1,
                "relays",
                "`cursor: GapAware(…)` requires `relays: 1`, because rows that another relay has \
                 deleted look like gaps",
            ),
        ];
        let bad = rules.into_iter().filter(|(bad, ..)| *bad);
        let bad = bad.map(|(_, field, reason)| BadSetting { field, reason: reason.to_owned() });
        self.refused().into_iter().chain(bad).chain(self.broker.validate("broker")).collect()
    }
}
