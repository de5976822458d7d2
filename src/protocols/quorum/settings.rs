//! Settings of quorum replication: placement, quorum sizes and repair.
//!
//! ```text
//!   key 4, n: 3, spares: 2      r5 ─ r1 ─ r2 ─ r3 ─ r4 ─       homes r5, r1, r2; fallbacks r3, r4
//!   Quorum(n: 3, r: One, w: Quorum, …) ──▶ topology · homes · quorums · tolerance
//! ```
//!
//! The mode supplies the defaults. `Abd` uses majorities, orders writes by a query and writes back;
//! validation rejects settings that contradict it.

use super::versions::SiblingPolicy;
use crate::{
    base::settings::Described as _,
    engine::{
        api::protocol::{FaultTolerance, LivenessQuorum},
        events::facts::MovedKeys,
    },
    protocols::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The preset that supplies defaults for omitted settings.
        pub mode: Mode,
        /// The replication factor: the number of *home* replicas of each key.
        pub n: u16 => Bounds::from(1).to(REPLICATION_FACTOR_MAX as i128),
        /// How many replicas must respond to a read.
        pub r: Option<QuorumSize>,
        /// How many replicas must store a write before it is acknowledged.
        pub w: Option<QuorumSize>,
        /// The number of additional replicas, which act as fallbacks for unresponsive home
        /// replicas.
        pub spares: u16,
        /// The number of dedicated coordinator nodes (`c1`, `c2`, …). With 0, the replicas
        /// coordinate.
        pub coordinators: u16,
        /// How writes to the same key are ordered.
        pub order: Option<Order>,
        /// When a read repairs the stale replicas that it finds.
        pub read_repair: Option<ReadRepair>,
        /// Which replicas a coordinator asks.
        pub ask: ReplicaSelection,
        /// Hinted handoff: whether a fallback stores writes for an unresponsive replica and
        /// delivers them later.
        pub handoff: Handoff,
        /// Whether the quorum is strict or sloppy, that is, whether fallback replicas count towards
        /// it.
        pub quorum: QuorumKind,
        /// How often a replica runs anti-entropy: it compares its values with another replica's and
        /// exchanges the differences.
        pub anti_entropy: Interval,
        /// How long a replica keeps a tombstone. If omitted, tombstones never expire.
        pub tombstone_life: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// How often a coordinator repeats a request that has no response.
        pub resend: Interval,
        /// How long a coordinator waits for a replica before contacting a fallback.
        pub suspect_after: Duration,
        /// How long a coordinator waits before abandoning an operation without a response to the
        /// client.
        pub deadline: Duration => Bounds::LONGER_THAN_NOTHING,
        /// Whether a replica that has lost its disk copies its keys from their other homes before
        /// it serves again. The target of a move copies in the same way.
        pub refill: Refill,
        /// Moves of one replica's keys to another. They run one at a time, in this order.
        pub moves: Vec<Move>,
        /// Whether a tombstone is purged once every home has it.
        pub purge: Purge,
    }

    /// Whether a wiped replica or the target of a move copies its keys.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Refill {
        /// A wiped replica serves at once, with an empty disk.
        Never,
        /// Copies each key from this many of its other homes.
        From(Sources),
    }

    /// How many of a key's other homes a refill copies from.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Sources {
        /// The first that responds, which may have missed a write.
        One,
        /// N − W + 1, of which one has each completed write.
        Enough,
        /// All of them.
        All,
    }

    /// A move. The target replaces `from` as a home of each key of which it is not yet a home.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Move {
        /// The delay between the target's boot and the start of the move.
        pub at: Duration,
        /// The name of the replica that gives up its keys, such as `"r1"`.
        pub from: String,
        /// The name of the replica that takes them over.
        pub to: String,
    }

    /// Whether tombstones are purged after a repair.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Purge {
        /// A tombstone stays, unless `tombstone_life` ends it.
        Never,
        /// A home sends its tombstone to the other homes. They purge it once all have it, and no
        /// open operation or hint has an older version.
        AfterRepair,
    }

    /// The preset that supplies defaults for omitted settings.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Mode {
        /// Dynamo-style: configurable quorums (majorities by default), last write wins by the
        /// coordinator's clock, and no read repair.
        Dynamo,
        /// The ABD register: majority quorums, writes that first query the highest version, and
        /// reads that write back their result.
        Abd,
    }

    /// The size of a read or write quorum.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[doc(alias = "quorum size")]
    #[serde(rename = "Count")]
    pub enum QuorumSize {
        /// One replica.
        One,
        /// A majority of the key's replicas.
        Quorum,
        /// All of the key's replicas.
        All,
        /// The given number of replicas.
        Exactly(u16),
    }

    /// How writes to the same key are ordered.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Order {
        /// The clock of the coordinator: last write wins.
        CoordinatorClock,
        /// The clock of the client: last write wins.
        ClientClock,
        /// A counter higher than any found in a read quorum (Lynch & Shvartsman 1997).
        Query,
        /// Causal order by version vectors (often called vector clocks): concurrent writes are kept
        /// as siblings.
        VersionVectors,
    }
}

impl Move {
    /// Returns the former home and the target.
    pub(super) fn nodes(&self) -> (NodeId, NodeId) {
        let node = |name| replica_named(name).expect("validation has checked the name");
        (node(&self.from), node(&self.to))
    }
}

fn replica_named(name: &str) -> Option<NodeId> {
    let number = name.strip_prefix('r').filter(|number| !number.starts_with(['0', '+']))?;
    number.parse::<u16>().ok()?.checked_sub(1).map(NodeId)
}

impl Order {
    /// Returns the policy for concurrent versions.
    pub(super) fn sibling_policy(self) -> SiblingPolicy {
        match self {
            Self::VersionVectors => SiblingPolicy::Kept,
            Self::CoordinatorClock | Self::ClientClock | Self::Query => SiblingPolicy::Dropped,
        }
    }
}

crate::settings! {
    /// When a read repairs the stale replicas that it finds.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum ReadRepair {
        /// Writes the result back to a write quorum before responding.
        On,
        /// Repairs stale replicas after responding.
        Asynchronous,
        /// Disables read repair.
        Off,
    }

    /// Which replicas a coordinator asks.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Ask")]
    pub enum ReplicaSelection {
        /// Contacts all home replicas and uses the first responses.
        All,
        /// Contacts only a quorum, chosen uniformly at random.
        Drawn,
    }

    /// Hinted handoff: whether a fallback stores writes for an unresponsive replica and delivers
    /// them later.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Handoff {
        /// Disables hinted handoff.
        Off,
        /// Delivers hints at this interval.
        Every(Duration => Bounds::LONGER_THAN_NOTHING),
    }

    /// Whether fallback replicas count towards a quorum.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[doc(alias = "sloppy quorum")]
    #[serde(rename = "Intersection")]
    pub enum QuorumKind {
        /// Only home replicas count, so quorums overlap if R + W > N.
        Strict,
        /// Fallback replicas count too. This improves availability, but quorums need not overlap.
        Sloppy,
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
}

impl Default for Config {
    fn default() -> Self {
        Self {
            mode: Mode::Dynamo,
            n: 3,
            r: None,
            w: None,
            spares: 0,
            coordinators: 0,
            order: None,
            read_repair: None,
            ask: ReplicaSelection::All,
            handoff: Handoff::Off,
            quorum: QuorumKind::Strict,
            anti_entropy: Interval::Never,
            tombstone_life: None,
            resend: Interval::Every(Duration::from_millis(50)),
            suspect_after: Duration::from_millis(20),
            deadline: Duration::from_secs(1),
            refill: Refill::Never,
            moves: Vec::new(),
            purge: Purge::Never,
        }
    }
}

/// The maximum replication factor. The random draw that picks replicas supports no more.
const REPLICATION_FACTOR_MAX: u16 = 16;
/// The maximum cluster size, which must fit in a `NodeSet`.
const NODES_MAX: u16 = 60;
/// The maximum number of moves. Each lookup of a key's homes replays them.
const MOVES_MAX: usize = 100;

impl Config {
    fn quorum_size(&self, count: Option<QuorumSize>) -> u32 {
        u32::from(match count {
            Some(QuorumSize::One) => 1,
            None | Some(QuorumSize::Quorum) => self.n / 2 + 1,
            Some(QuorumSize::All) => self.n,
            Some(QuorumSize::Exactly(count)) => count,
        })
    }

    /// Returns the read quorum size.
    pub(super) fn r(&self) -> u32 {
        self.quorum_size(self.r)
    }

    /// Returns the write quorum size.
    pub(super) fn w(&self) -> u32 {
        self.quorum_size(self.w)
    }

    pub(super) fn order(&self) -> Order {
        self.order.unwrap_or(match self.mode {
            Mode::Dynamo => Order::CoordinatorClock,
            Mode::Abd => Order::Query,
        })
    }

    pub(super) fn read_repair(&self) -> ReadRepair {
        self.read_repair.unwrap_or(match self.mode {
            Mode::Dynamo => ReadRepair::Off,
            Mode::Abd => ReadRepair::On,
        })
    }

    /// Returns the settings with the values that the mode gives to omitted ones.
    pub(super) fn with_defaults_of_mode(&self) -> Self {
        Self {
            r: self.r.or(Some(QuorumSize::Quorum)),
            w: self.w.or(Some(QuorumSize::Quorum)),
            order: Some(self.order()),
            read_repair: Some(self.read_repair()),
            ..self.clone()
        }
    }

    /// Returns the number of home replicas that any read quorum shares with any write quorum.
    pub(super) fn overlap(&self) -> u32 {
        (self.r() + self.w()).saturating_sub(self.n.into())
    }

    /// Whether every read quorum shares a replica with every write quorum.
    pub(super) fn quorums_intersect(&self) -> bool {
        self.overlap() > 0 && self.quorum == QuorumKind::Strict
    }

    /// Returns the number of replicas. Their node ids precede those of the coordinators.
    pub(super) fn replicas(&self) -> u16 {
        self.n + self.spares
    }

    /// Returns a key's preference list: all replicas in ring order, starting with its N home
    /// replicas.
    pub(super) fn preference_list(&self, key: u32) -> impl Iterator<Item = NodeId> + use<> {
        let replicas = self.replicas();
        let first = (key % u32::from(replicas)) as u16;
        (0..replicas).map(move |index| NodeId((first + index) % replicas))
    }

    /// Returns a key's home replicas: the first N in its preference list.
    pub(super) fn home_replicas(&self, key: u32) -> NodeSet {
        self.preference_list(key).take(usize::from(self.n)).collect()
    }

    /// Returns a key's home replicas after this many moves.
    #[inline]
    pub(super) fn homes_after(&self, key: u32, moves: u16) -> NodeSet {
        let moves = self.moves[..usize::from(moves)].iter().map(Move::nodes);
        moves.fold(self.home_replicas(key), |homes, (from, to)| {
            MovedKeys { from, to }.applied_to(homes)
        })
    }

    /// Returns the nodes that clients can ask.
    pub(super) fn coordinating_nodes(&self) -> NodeSet {
        let first = if self.coordinators == 0 { 0 } else { self.replicas() };
        (first..self.replicas() + self.coordinators).map(NodeId).collect()
    }

    /// Returns the name of a replica.
    pub(super) fn name(&self, replica: NodeId) -> String {
        assert!(replica.0 < self.replicas(), "{replica} is a coordinator");
        format!("r{}", replica.0 + 1)
    }

    /// Returns whether a refill finds every write that a quorum of homes has acknowledged.
    pub(super) fn copies_every_write(&self) -> bool {
        matches!(self.refill, Refill::From(Sources::Enough | Sources::All))
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let replicas = (1..=self.replicas()).map(|nth| {
            let replica = NodeSpec::new(format!("r{nth}"), "replica");
            if self.coordinators == 0 { replica.serving_clients() } else { replica }
        });
        let coordinators = (1..=self.coordinators)
            .map(|nth| NodeSpec::new(format!("c{nth}"), "coordinator").serving_clients());
        replicas.chain(coordinators).collect()
    }

    /// Returns how many of a key's N replicas can be down while reads and writes still reach a
    /// quorum.
    fn unavailable_homes_max(&self) -> u16 {
        self.n - (self.r().max(self.w()) as u16).min(self.n)
    }

    pub(super) fn sufficient_core(&self) -> LivenessQuorum {
        let replicas = usize::from(self.replicas());
        let coordinators = replicas..replicas + usize::from(self.coordinators);
        // A refill or a move can need any replica.
        let spared = if self.refill == Refill::Never { self.unavailable_homes_max() } else { 0 };
        LivenessQuorum { always: coordinators.collect(), others_min: self.replicas() - spared }
    }

    pub(super) fn tolerance(&self) -> FaultTolerance {
        FaultTolerance { unavailable_max: self.unavailable_homes_max(), amnesia_max: 0 }
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut bad = self.refused();
        if bad.iter().any(|bad| bad.field == "n") {
            return bad; // The other checks depend on `n`.
        }
        let mut reject = |field, reason: &str| {
            bad.push(BadSetting { field, reason: reason.to_owned() });
        };
        if u32::from(self.n) + u32::from(self.spares) + u32::from(self.coordinators)
            > u32::from(NODES_MAX)
        {
            reject(
                "spares",
                &format!("at most {NODES_MAX} nodes are supported, including coordinators"),
            );
            return bad;
        }
        for (field, count) in [("r", self.r()), ("w", self.w())] {
            if !(1..=u32::from(self.n)).contains(&count) {
                let n = self.n;
                reject(field, &format!("a quorum of {count} is impossible: it must be 1 to {n}"));
            }
        }
        self.check_contradictions(&mut reject);
        self.check_refills(&mut reject);
        self.check_purge(&mut reject);
        bad
    }

    fn check_refills(&self, reject: &mut impl FnMut(&'static str, &str)) {
        if self.refill == Refill::From(Sources::Enough) && self.w() < 2 {
            reject(
                "refill",
                "with `w: One`, a lost disk may have the only copy of a write, so no number of \
                 sources is enough: raise `w`, or write `From(All)`",
            );
        }
        if self.moves.is_empty() {
            return;
        }
        if self.refill == Refill::Never {
            reject(
                "moves",
                "the target of a move must copy its keys: write `refill: From(Enough)`",
            );
        }
        if self.moves.len() > MOVES_MAX {
            return reject("moves", &format!("at most {MOVES_MAX} moves are supported"));
        }
        let replicas = self.replicas();
        let mut names = self.moves.iter().flat_map(|it| [&it.from, &it.to]);
        if let Some(name) = names.find(|it| replica_named(it).is_none_or(|node| replicas <= node.0))
        {
            return reject("moves", &format!("`{name}` is no replica: they are r1 to r{replicas}"));
        }
        for (done, Move { from, to, .. }) in (0..).zip(&self.moves) {
            let mut keys = 0..u32::from(replicas);
            if keys.all(|key| self.homes_after(key, done) == self.homes_after(key, done + 1)) {
                let reason = format!(
                    "{to} is already a home of every key that {from} has: choose another target, \
                     or raise `spares`"
                );
                return reject("moves", &reason);
            }
        }
    }

    fn check_purge(&self, reject: &mut impl FnMut(&'static str, &str)) {
        if self.purge == Purge::Never {
            return;
        }
        if self.order() == Order::Query {
            reject(
                "purge",
                "with `order: Query`, a write after a purge could get a lower version than a \
                 tombstone that is left: order writes by a clock or by `VersionVectors`",
            );
        }
        if self.tombstone_life.is_some() {
            reject("purge", "a tombstone is purged by age or after repair: omit `tombstone_life`");
        }
        if !self.moves.is_empty() {
            reject("purge", "a purge does not ask the former homes of a key: omit `moves`");
        }
    }

    fn check_contradictions(&self, reject: &mut impl FnMut(&'static str, &str)) {
        if self.mode == Mode::Abd {
            let majority = u32::from(self.n / 2 + 1);
            for (field, count) in [("r", self.r()), ("w", self.w())] {
                if count != majority {
                    reject(
                        field,
                        "an ABD register uses majorities: omit it, or write `mode: Dynamo`",
                    );
                }
            }
            if self.order() != Order::Query {
                reject("order", "an ABD register orders writes with `Query`: omit the setting");
            }
            if self.read_repair() != ReadRepair::On {
                reject(
                    "read_repair",
                    "an ABD register writes back before it responds: omit the setting",
                );
            }
            if self.quorum == QuorumKind::Sloppy {
                reject(
                    "quorum",
                    "an ABD register needs overlapping quorums: write `quorum: Strict`",
                );
            }
        }
        if self.handoff == Handoff::Off && self.quorum == QuorumKind::Sloppy {
            reject("quorum", "a sloppy quorum needs hinted handoff: write `handoff: Every(…)`");
        }
        if self.handoff != Handoff::Off && self.spares == 0 {
            reject("handoff", "hinted handoff needs a fallback replica: write `spares: 1` or more");
        }
        if self.ask == ReplicaSelection::Drawn && self.resend != Interval::Never {
            reject("ask", "a randomly drawn replica may never recover: write `resend: Never`");
        }
        if self.order() == Order::VersionVectors && self.coordinators > 0 {
            reject(
                "order",
                "with version vectors, the replicas number the writes, so they must coordinate: \
                 omit `coordinators`",
            );
        }
        if self.tombstone_life.is_some() {
            if self.anti_entropy == Interval::Never {
                reject(
                    "tombstone_life",
                    "tombstones are purged during anti-entropy: set `anti_entropy`",
                );
            }
            if matches!(self.order(), Order::Query | Order::VersionVectors) {
                reject(
                    "tombstone_life",
                    "tombstones expire by timestamp, so `order` must be a clock",
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::moves::Ring, *};

    fn moving(from: &str, to: &str) -> Config {
        let moves = vec![Move { at: Duration::ZERO, from: from.to_owned(), to: to.to_owned() }];
        Config { spares: 1, refill: Refill::From(Sources::Enough), moves, ..Config::default() }
    }

    #[test]
    fn a_move_changes_only_the_keys_that_its_target_lacks() {
        let config = moving("r1", "r4");
        let homes = |key| config.homes_after(key, 1).iter().map(|node| node.0).collect::<Vec<_>>();
        assert_eq!(homes(0), [1, 2, 3]);
        assert_eq!(homes(2), [0, 2, 3]);
        assert_eq!(config.validate(), []);
    }

    #[test]
    fn home_replicas_are_consecutive_on_the_ring() {
        let config = Config { spares: 2, ..Config::default() };
        let homes = |key| config.home_replicas(key).iter().map(|node| node.0).collect::<Vec<_>>();
        assert_eq!(homes(0), [0, 1, 2]);
        assert_eq!(homes(4), [0, 1, 4]);
        assert_eq!(
            Ring::default().fallbacks(&config, 4).map(|node| node.0).collect::<Vec<_>>(),
            [2, 3]
        );
    }

    #[test]
    fn a_majority_is_more_than_half() {
        for (n, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
            let config = Config { n, ..Config::default() };
            assert_eq!((config.r(), config.w()), (majority, majority));
            assert_eq!(u32::from(config.tolerance().unavailable_max), u32::from(n) - majority);
        }
    }

    #[test]
    fn contradictory_settings_are_rejected() {
        let abd = Config { mode: Mode::Abd, ..Config::default() };
        let with_handoff =
            Config { handoff: Handoff::Every(Duration::from_millis(1)), ..abd.clone() };
        let second = Duration::from_secs(1);
        let table = [
            (Config { n: 0, ..abd.clone() }, "n"),
            (Config { spares: 58, ..abd.clone() }, "spares"),
            (Config { w: Some(QuorumSize::Exactly(4)), mode: Mode::Dynamo, ..abd.clone() }, "w"),
            (Config { r: Some(QuorumSize::One), ..abd.clone() }, "r"),
            (Config { order: Some(Order::ClientClock), ..abd.clone() }, "order"),
            (Config { read_repair: Some(ReadRepair::Off), ..abd.clone() }, "read_repair"),
            (Config { quorum: QuorumKind::Sloppy, spares: 1, ..with_handoff.clone() }, "quorum"),
            (Config { ask: ReplicaSelection::Drawn, ..abd.clone() }, "ask"),
            (Config { resend: Interval::Every(Duration::ZERO), ..abd.clone() }, "resend"),
            (Config { deadline: Duration::ZERO, ..abd.clone() }, "deadline"),
            (Config { tombstone_life: Some(second), ..Config::default() }, "tombstone_life"),
            (
                Config {
                    tombstone_life: Some(second),
                    anti_entropy: Interval::Every(second),
                    ..abd.clone()
                },
                "tombstone_life",
            ),
            (
                Config { order: Some(Order::VersionVectors), coordinators: 1, ..Config::default() },
                "order",
            ),
            (with_handoff, "handoff"),
            (Config { w: Some(QuorumSize::One), ..moving("r1", "r4") }, "refill"),
            (Config { refill: Refill::Never, ..moving("r1", "r4") }, "moves"),
            (moving("r1", "r5"), "moves"),
            (moving("r0", "r4"), "moves"),
            (moving("r1", "r1"), "moves"),
            (Config { purge: Purge::AfterRepair, ..moving("r1", "r4") }, "purge"),
            (Config { purge: Purge::AfterRepair, ..abd.clone() }, "purge"),
        ];
        for (config, field) in table {
            let bad = config.validate();
            assert_eq!(bad.iter().map(|bad| bad.field).collect::<Vec<_>>(), [field], "{config:?}");
        }
        assert_eq!(abd.validate(), []);
    }
}
