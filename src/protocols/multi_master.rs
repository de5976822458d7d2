//! Multi-master replication: every node accepts writes, replicates them asynchronously and resolves
//! conflicts.
//!
//! ```text
//!  client        m1                            m2                    client
//!    ├─ change ─▶│                              │◀──────────── change ─┤
//!    │           ● force Holds                  ● force Holds          │
//!    │◀── done ──┤                              ├────────────── done ─▶│
//!    │           ├── Changed ─────╮╭── Changed ─┤
//!    │           │◀───────────────╯╰───────────▶│   concurrent versions:
//!    │           ○ write Holds                  ○   both masters resolve them identically
//!    │           │                              │
//!    │           ├── Compare ──────────────────▶│   periodic anti-entropy: version vectors
//!    │           │◀───────────────────── Rows ──┤   the rows that differ
//!    │           ├── Rows ─────────────────────▶│   the rows that m2 lacks
//! ```
//!
//! A client waits for only one master, so writes are available while any master is reachable. In
//! return, two masters can change a row concurrently, with no agreed order. The `conflict` setting
//! selects the resolution:
//!
//! | `conflict` | concurrent changes | limitation |
//! |---|---|---|
//! | `LastWriteWins` | the later timestamp wins | the other change is lost; a fast clock always wins |
//! | `Siblings` | both are kept for a client to reconcile | not a register: a row has several values |
//! | `Merge` | the union of both carts | deleted items can reappear |
//! | `Set` | additions win; only observed items are removed | cannot enforce an order or a limit |
//! | `Counter` | the sum of per-master counts | cannot enforce a lower bound |
//!
//! Replication is state-based: whole rows are sent with their version vectors, and merging is
//! associative, commutative and idempotent (`rows.rs`). Lost, late and duplicate messages therefore
//! only delay convergence. Operation-based replication would need ordered, exactly-once delivery.
//!
//! Follows DeCandia et al. (2007) for carts and siblings; Preguiça et al. (2010) for dots; Shapiro
//! et al. (2011) for counters, sets and strong eventual consistency; Kulkarni et al. (2014) for
//! clocks.
//!
//! Each master numbers its changes, and takes a new writer id if its disk is replaced. A row
//! records the requests applied to it, so every master that has received a change can deduplicate
//! its retry. Any other master applies the retry again. Counters and sets detect that on merge;
//! with other strategies an old value may overwrite a newer one.
//!
//! Limits: a client's causal context is stored at the master that served it, whereas real clients
//! carry it, so a write at another master creates a sibling. Membership is static. Tombstones are
//! never removed.

use crate::{
    base::{debug_text::debug_text, digest::digest, ids::ClientId, settings::Described as _},
    engine::{
        api::{
            context::{self, Delay},
            protocol::Protocol,
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{ComesOf, Placement},
        },
    },
    protocols::{
        blocks::version_vector::{Tag, VersionVector, writer},
        prelude::*,
    },
    vocabulary::events,
};
use rows::{AppliedRequest, HybridTimestamp, MergeRule, Row, Version, VersionValue};
use serde::{Deserialize, Serialize};
use settings::{Clock, Conflict, Vectors};

pub use settings::Config;

pub mod settings;

mod guarantees;

pub mod rows;

/// Messages between masters.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Replicates a row's full state after a local change.
    Changed(u32, Row),
    /// Starts anti-entropy with the version vector of each of the sender's rows.
    #[doc(alias = "anti-entropy")]
    Compare(List<(u32, VersionVector)>),
    /// The sender's rows whose version vectors differ from the receiver's.
    Rows(List<(u32, Row)>),
}

debug_text!(Message {
    Self::Changed(key, row) => "Changed(key {key:?}, {row:?})";
    Self::Compare(vectors) => "Compare({})", keyed(vectors);
    Self::Rows(rows) => "Rows({})", keyed(rows);
});

/// A master's log record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The full state of a row. `Row::default()` removes the key.
    Holds(u32, Row),
}

debug_text!(Record {
    Self::Holds(key, row) => "Holds(key {key:?}, {row:?})";
});

/// A master's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Starts anti-entropy with a random peer.
    Compare,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A change is durable before it is acknowledged or replicated. Otherwise its number could
        /// be reused after a crash, and peers would ignore the new change.
        ForceChange => "replicas_keep",
        /// The write with the later timestamp wins, not the one that arrives last.
        CompareTimes => "strong_convergence",
        /// All masters break timestamp ties in the same way.
        BreakTiesAlike => "strong_convergence",
        /// Concurrent changes are both kept, unless the conflict resolution strategy picks one
        /// winner.
        KeepBoth => "additions_kept",
        /// Merging carts is commutative: the result does not depend on which one is local.
        MergeAlike => "strong_convergence",
        /// Each master increments only its own component of a counter.
        CountApart => "counts_add_up",
        /// A deleted row leaves a tombstone with its version vector, so that a stale master cannot
        /// resurrect it.
        KeepTombstone => "stays_deleted",
        /// Masters run anti-entropy periodically.
        Compare => "replicas_agree",
        /// A retried request is not applied again if its change is already in the row. Otherwise an
        /// old value could overwrite a newer one.
        KnowRequest => "replicas_keep",
    }
}

type Ctx<'a> = context::Ctx<'a, MultiMaster>;

/// The state of a master.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MultiMaster {
    // Replayed from the log.
    rows: Table<u32, Row>,
    /// The highest timestamp of any change seen.
    latest_timestamp: HybridTimestamp,
    // Lost in a crash.
    /// Each client's causal context per row: the versions that it has read or written at this
    /// master.
    causal_context: Table<(ClientId, u32), VersionVector>,
}

/// A client's modification of a row.
#[derive(Clone, Copy, Debug)]
enum Mutation {
    /// Replaces the row's contents with this value.
    Write(i64),
    /// Adds an item, or increments a counter.
    Add(i64),
    /// Removes all items.
    Delete,
}

impl Protocol for MultiMaster {
    const NAME: &'static str = "MultiMaster";
    const SUMMARY: &'static str =
        "multi-leader replication with last write wins, siblings or CRDTs";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Append, RequestKind::Delete];
    const WORDS: &'static [&'static CustomTypeInfo] = &[ComesOf::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "StrongConvergence, ReplicasAgree, StaysDeleted, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            Operation::Read { key } => self.read(op, key, ctx),
            Operation::Write { key, value } => self.mutate(op, key, Mutation::Write(value), ctx),
            Operation::Append { key, value } => self.mutate(op, key, Mutation::Add(value), ctx),
            Operation::Delete { key } => self.mutate(op, key, Mutation::Delete, ctx),
            _ => ctx.reply(op, Answer::NotDone), // Conditional operations would need coordination.
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Changed(key, row) => self.merge_row(key, &row, ctx),
            Message::Compare(theirs) => self.on_compare(from, &theirs, ctx),
            Message::Rows(rows) => self.on_rows(from, rows, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Compare => self.start_anti_entropy(ctx),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        let Record::Holds(key, row) = record.into_inner();
        self.latest_timestamp = self.latest_timestamp.max(row.latest());
        if row == Row::default() {
            self.rows.remove(&key);
        } else {
            self.rows.insert(key, row);
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        schedule_anti_entropy(ctx);
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn declarations(config: &Config) -> Declarations {
        crate::vocabulary::declare(events::REGISTERS)
            .with_placement(Placement::full(config.masters))
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.unused_settings()
    }

    fn facts(Record::Holds(key, row): &Record, facts: &mut Facts) {
        let key = *key;
        let items = row.items();
        for (beside, value) in (0..).zip(&items) {
            facts.emit(Fact::Holds { key, value: *value, beside });
        }
        if items.is_empty() {
            facts.emit(Fact::Lacks { key });
        }
        facts.emit_custom(&ComesOf { changes: digest(row.seen()).fold.short() });
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Changed(key, _) => Topic(u64::from(*key) << 32),
            Message::Compare(_) | Message::Rows(_) => Topic::NONE,
        }
    }
}

/// Client requests, served without waiting for other masters.
impl MultiMaster {
    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let row = self.row(key);
        if let Some(context) = self.causal_context(op, key, ctx) {
            context.join(row.seen());
        }
        ctx.reply(op, Answer::Value(row.items().last().copied().unwrap_or(0)));
    }

    fn mutate(&mut self, op: OpId, key: u32, mutation: Mutation, ctx: &mut Ctx<'_>) {
        let mut row = self.row(key);
        if row.has_done(op) && ctx.step(Step::KnowRequest) {
            return ctx.reply(op, Answer::Done);
        }
        let Some((superseded, written)) = self.effect(op, key, &row, mutation, ctx) else {
            // Setting a counter would undo concurrent increments.
            return ctx.reply(op, Answer::NotDone);
        };
        let author = (writer(ctx), self.next_timestamp(ctx));
        let tag = row.change(author, &superseded, written, merge_rule(ctx));
        if ctx.clients_may_retry() {
            let added = if let Mutation::Add(value) = mutation { value } else { 0 };
            row.remember(AppliedRequest { request: op, change: tag, added });
        }
        let stored = row_to_store(row.clone(), ctx);
        self.apply(ctx.force(Step::ForceChange, Record::Holds(key, stored)));
        if let Some(context) = self.causal_context(op, key, ctx) {
            context.add_own(tag);
        }
        ctx.reply(op, Answer::Done);
        ctx.broadcast(peers(ctx), &Message::Changed(key, row));
    }

    /// Returns the versions that a mutation supersedes and the value that it writes, or `None` if
    /// it is unsupported.
    fn effect(
        &mut self,
        op: OpId,
        key: u32,
        row: &Row,
        mutation: Mutation,
        ctx: &mut Ctx<'_>,
    ) -> Option<(List<Tag>, Option<VersionValue>)> {
        let written = match mutation {
            Mutation::Write(value) => List::from([value]),
            Mutation::Add(value) => insert_sorted(row.items(), value),
            Mutation::Delete => List::new(),
        };
        let written = Some(VersionValue::Items(written));
        Some(match (ctx.config().conflict, mutation) {
            (Conflict::LastWriteWins, _) => (List::new(), written), // Resolved by `merge_rule`.
            (Conflict::Siblings(vectors), Mutation::Write(_)) => {
                let context = self.causal_context(op, key, ctx).cloned().unwrap_or_default();
                let has_seen = |version: &Version| match vectors {
                    Vectors::Plain => context.covers_all(row.seen()),
                    Vectors::Dotted => context.covers(version.tag),
                };
                (row.tags(has_seen), written)
            }
            (Conflict::Set, Mutation::Add(value)) => {
                let singleton = VersionValue::Items(List::from([value]));
                (row.tags(|version| version.written == singleton), Some(singleton))
            }
            (Conflict::Counter, Mutation::Add(value)) => {
                return Some(increment_counter(row, value, ctx));
            }
            (Conflict::Counter, Mutation::Write(_) | Mutation::Delete) => return None,
            (_, Mutation::Delete) => (row.tags(|_| true), None),
            (_, Mutation::Write(_) | Mutation::Add(_)) => (row.tags(|_| true), written),
        })
    }

    /// Returns the client's causal context for a row. It is tracked only with `Siblings`.
    fn causal_context(&mut self, op: OpId, key: u32, ctx: &Ctx<'_>) -> Option<&mut VersionVector> {
        let is_tracked = matches!(ctx.config().conflict, Conflict::Siblings(_));
        is_tracked.then(|| self.causal_context.entry_or_default((ctx.asked_by(op), key)))
    }

    /// Returns the timestamp for a new change. If physical time is not past the latest timestamp
    /// seen, a hybrid logical clock increments that timestamp's counter.
    fn next_timestamp(&self, ctx: &mut Ctx<'_>) -> HybridTimestamp {
        let Config { conflict, clock, tick, .. } = ctx.config();
        if *conflict != Conflict::LastWriteWins {
            return HybridTimestamp::default();
        }
        let now = ctx.now().as_nanos();
        let time = now - now % tick.as_nanos();
        if *clock == Clock::HybridLogical && time <= self.latest_timestamp.time {
            return HybridTimestamp {
                count: self.latest_timestamp.count + 1,
                ..self.latest_timestamp
            };
        }
        HybridTimestamp { time, count: 0 }
    }

    fn row(&self, key: u32) -> Row {
        self.rows.get(&key).cloned().unwrap_or_default()
    }
}

/// Inserts `item` into a sorted cart.
fn insert_sorted(mut items: List<i64>, item: i64) -> List<i64> {
    let index = items.partition_point(|existing| *existing < item);
    items.insert(index, item);
    items
}

/// Adds `value` to this master's component of a counter.
fn increment_counter(
    row: &Row,
    value: i64,
    ctx: &mut Ctx<'_>,
) -> (List<Tag>, Option<VersionValue>) {
    let me = writer(ctx);
    if !ctx.step(Step::CountApart) {
        let sum = row.items().first().copied().unwrap_or(0);
        return (row.tags(|_| true), Some(VersionValue::Count(sum + value, 0)));
    }
    let (increments, decrements) = row.count_of(me);
    let counted = VersionValue::Count(increments + value.max(0), decrements - value.min(0));
    (row.tags(|version| version.tag.writer == me), Some(counted))
}

/// Returns the conflict resolution policy for concurrent versions.
fn merge_rule(ctx: &mut Ctx<'_>) -> MergeRule {
    match ctx.config().conflict {
        Conflict::LastWriteWins if !ctx.step(Step::CompareTimes) => MergeRule::LastToCome,
        Conflict::LastWriteWins if !ctx.step(Step::BreakTiesAlike) => MergeRule::LatestOrMine,
        Conflict::LastWriteWins => MergeRule::Latest,
        Conflict::Merge if !ctx.step(Step::MergeAlike) => MergeRule::Mine,
        Conflict::Counter => MergeRule::Beside,
        _ if !ctx.step(Step::KeepBoth) => MergeRule::Latest,
        _ => MergeRule::Beside,
    }
}

/// Returns the row to store. An empty row is kept as a tombstone unless `KeepTombstone` is ablated.
fn row_to_store(row: Row, ctx: &mut Ctx<'_>) -> Row {
    let is_purged = row.is_empty() && !ctx.step(Step::KeepTombstone);
    if is_purged { Row::default() } else { row }
}

fn peers(ctx: &Ctx<'_>) -> NodeSet {
    (0..ctx.config().masters).map(NodeId).filter(|node| *node != ctx.me()).collect()
}

/// Replication and anti-entropy.
impl MultiMaster {
    /// Merges a peer's row. The write is not forced, because anti-entropy restores it after a
    /// crash.
    fn merge_row(&mut self, key: u32, theirs: &Row, ctx: &mut Ctx<'_>) {
        let mut row = self.row(key);
        row.merge(theirs, merge_rule(ctx));
        if ctx.config().conflict == Conflict::Set {
            row.drop_repeated();
        }
        let stored = row_to_store(row, ctx);
        if stored != *self.rows.get(&key).unwrap_or(&Row::default()) {
            self.apply(ctx.write(Record::Holds(key, stored)));
        }
    }

    fn start_anti_entropy(&mut self, ctx: &mut Ctx<'_>) {
        schedule_anti_entropy(ctx);
        let others = peers(ctx);
        if others.is_empty() || !ctx.step(Step::Compare) {
            return;
        }
        let drawn = ctx.choose("peer", Topic::NONE, others.len().into());
        let peer = others
            .iter()
            .nth(drawn as usize)
            .expect("the drawn index is less than the number of peers");
        let vectors = self.rows.iter().map(|(key, row)| (*key, row.seen().clone()));
        ctx.send(peer, Message::Compare(vectors.collect()));
    }

    fn on_compare(&mut self, from: NodeId, theirs: &[(u32, VersionVector)], ctx: &mut Ctx<'_>) {
        if theirs
            .iter()
            .map(|(key, seen)| (key, seen))
            .eq(self.rows.iter().map(|(key, row)| (key, row.seen())))
        {
            return;
        }
        let mut keys: List<u32> = theirs.iter().map(|(key, _)| *key).collect();
        keys.extend(self.rows.keys());
        keys.sort_unstable();
        keys.dedup();
        let empty = Row::default();
        let differing = keys.into_iter().filter_map(|key| {
            let row = self.rows.get(&key).unwrap_or(&empty);
            let index = theirs.binary_search_by_key(&key, |(other_key, _)| *other_key).ok();
            (index.map(|index| &theirs[index].1) != Some(row.seen())).then(|| (key, row.clone()))
        });
        let rows: List<_> = differing.collect();
        if !rows.is_empty() {
            ctx.send(from, Message::Rows(rows));
        }
    }

    /// Merges a peer's rows, and returns those with changes that the peer lacks.
    fn on_rows(&mut self, from: NodeId, rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let mut missing = List::new();
        for (key, theirs) in rows {
            self.merge_row(key, &theirs, ctx);
            let row = self.rows.get(&key).filter(|row| !theirs.seen().covers_all(row.seen()));
            missing.extend(row.map(|row| (key, row.clone())));
        }
        if !missing.is_empty() {
            ctx.send(from, Message::Rows(missing));
        }
    }
}

fn schedule_anti_entropy(ctx: &mut Ctx<'_>) {
    let interval = ctx.config().compare;
    ctx.set_timer(Delay::Between(interval / 2, interval), Timer::Compare);
}
