//! Leaderless replication of registers on N replicas, with read quorum R and write quorum W.
//!
//! ```text
//!  client     coordinator                     replica × N
//!    ├─ write ──▶│                                │
//!    │           ├── Query ──────────────────────▶│   only with `order: Query`: find the
//!    │           │◀────────────────────── State ──┤   highest tag (wait for R)
//!    │           ├── Store ──────────────────────▶│
//!    │           │                                ● force Kept
//!    │           │◀───────────────────── Stored ──┤
//!    │◀── done ──┤   wait for W
//!    ├─ read ───▶│
//!    │           ├── Query ──────────────────────▶│
//!    │           │◀────────────────────── State ──┤   wait for R, take the newest
//!    │           ├── Store ──────────────────────▶│   read repair: synchronous (wait for W),
//!    │           │◀───────────────────── Stored ──┤   asynchronous or off
//!    │◀─ value ──┤
//! ```
//!
//! If R + W > N, every read quorum overlaps every completed write. That alone is not linearizable:
//! one read may see a concurrent write that a later read misses, unless the first *writes back* its
//! result before returning. Ordering writes by timestamp also depends on synchronized clocks,
//! whereas *querying* for the highest tag does not. Majorities, write-back and the query together
//! form the ABD register (`mode: Abd`).
//!
//! If one of a key's *home* replicas is unresponsive, the next node on the ring acts as a fallback:
//! it stores a *hint* and hands it off later. A *sloppy* quorum counts fallbacks and need not
//! overlap any other. Periodic anti-entropy repairs the remaining differences.
//!
//! Based on DeCandia et al. (2007) for rings, hints and sloppy quorums; Attiya, Bar-Noy & Dolev
//! (1995) for the register and write-back; and Lynch & Shvartsman (1997) for multiple writers.
//! Coordinator state is volatile, so a crash leaves its operations partially applied.
//!
//! Limits: a delete writes 0 as a tombstone. The set of nodes is fixed. With version vectors, the
//! coordinator stores each client's causal context (in Dynamo the client carries it), and a read
//! returns only one sibling. Anti-entropy compares tag lists, not Merkle trees.
//!
//! The folder `quorum` has the other mechanisms: `counting` of replies, `repair`, the `refill` of a
//! lost disk, `moves` of keys, and the `purge` of tombstones.

use crate::{
    base::{
        debug_text::debug_text, ids::ClientId, model_version::Correction, settings::Described as _,
        table::DenseMap,
    },
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::{FaultTolerance, LivenessQuorum, Protocol, Step as _},
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{MovedKeys, Placement},
        },
    },
    protocols::prelude::*,
    vocabulary::events,
};
use moves::{Ring, awaited_target};
use purge::{Purging, Round, schedule_purge};
use refill::{RefillId, Refilling};
use repair::{schedule_anti_entropy, schedule_handoff};
use serde::{Deserialize, Serialize};
use settings::{Handoff, Interval, Order, Purge, QuorumKind, ReadRepair, ReplicaSelection};
use std::{collections::BTreeSet, ops::Not};
use versions::{SiblingPolicy, Tag, Version, VersionVector, Versions};

pub use settings::Config;

pub mod settings;

mod captions;
mod card;
mod guarantees;

mod counting;
pub mod moves;
pub mod purge;
pub mod refill;
mod repair;
pub mod versions;

/// How often a refill, a move or a purge repeats its requests.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The messages for reads, writes and background repair.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests a replica's versions of a key.
    Query(OpId, u32),
    /// The response to `Query`.
    State(OpId, Versions),
    /// Asks a replica to store versions.
    Store(StoreRequest),
    /// Acknowledges that a `Store` is durable. With hinted handoff, it also names the replica that
    /// the write was meant for.
    Stored(OpId, Option<NodeId>),
    /// Hinted handoff: delivers a write to the replica that it was originally meant for.
    Hint(u32, Versions),
    /// Acknowledges that a `Hint` is stored durably.
    Taken(u32, Versions),
    /// Starts anti-entropy with the sender's version tags for the keys that the receiver
    /// replicates.
    Tags(Vec<(u32, Vec<Tag>)>),
    /// The sender's versions of the keys that differ.
    Rows(Vec<(u32, Versions)>),
    /// Requests a copy of the keys that the sender should store.
    Fetch(RefillId),
    /// The response to `Fetch`.
    Copied(RefillId, Vec<(u32, Versions)>),
    /// Announces a stage of a move.
    Announce(Ring),
    /// The response to `Announce`: the ring that the sender has on disk.
    Adopted(Ring),
    /// Asks whether a key's tombstone may be purged.
    Probe(u32, Round, Versions),
    /// The positive response to `Probe`.
    Confirmed(u32, Round, Vec<Tag>),
    /// Tells a home to purge the tombstone with these tags.
    Purge(u32, Vec<Tag>),
}

debug_text!(Message {
    Self::Query(op, key) => "Query({op:?}, key {key:?})";
    Self::State(op, versions) => "State({op:?}, {versions:?})";
    Self::Store(request) => "Store({request:?})";
    Self::Stored(op, home) => "Stored({op:?}, hint for {home:?})";
    Self::Hint(key, versions) => "Hint(key {key:?}, {versions:?})";
    Self::Taken(key, versions) => "Taken(key {key:?}, {versions:?})";
    Self::Tags(tags) => "Tags({})", keyed(tags);
    Self::Rows(rows) => "Rows({})", keyed(rows);
    Self::Fetch(id) => "Fetch({id:?})";
    Self::Copied(id, rows) => "Copied({id:?}, {})", keyed(rows);
    Self::Announce(ring) => "Announce({ring:?})";
    Self::Adopted(ring) => "Adopted({ring:?})";
    Self::Probe(key, round, versions) => "Probe(key {key:?}, {round:?}, {versions:?})";
    Self::Confirmed(key, round, tags) => "Confirmed(key {key:?}, {round:?}, {tags:?})";
    Self::Purge(key, tags) => "Purge(key {key:?}, {tags:?})";
});

/// A request to store versions of a key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Copy")]
pub struct StoreRequest {
    op: OpId,
    key: u32,
    versions: Versions,
    /// The unresponsive home replica, if the versions are to be stored as a hint.
    home: Option<NodeId>,
}

debug_text!(StoreRequest {
    Self { op, key, versions, home } => "({op:?}, key {key:?}, {versions:?}, hint for {home:?})";
});

/// A replica's log records.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The current versions of a key. Empty once its tombstone has expired.
    Kept(u32, Versions),
    /// A hint stored for an unresponsive home replica.
    Hinted(NodeId, u32, Versions),
    /// A hint was handed off and can be dropped.
    HandedOver(NodeId, u32),
    /// A new disk has received its copies.
    Refilled,
    /// The node uses this ring.
    Adopted(Ring),
    /// The target has finished the move from the first node to the second, and uses this ring.
    Moved(Ring, NodeId, NodeId),
    /// The tombstone of a key was purged.
    Purged(u32),
}

debug_text!(Record {
    Self::Kept(key, versions) => "Kept(key {key:?}, {versions:?})";
    Self::Hinted(home, key, versions) => "Hinted(for {home:?}, key {key:?}, {versions:?})";
    Self::HandedOver(home, key) => "HandedOver(to {home:?}, key {key:?})";
    Self::Refilled => "Refilled";
    Self::Adopted(ring) => "Adopted({ring:?})";
    Self::Moved(ring, from, to) => "Moved({ring:?}, from {from:?}, to {to:?})";
    Self::Purged(key) => "Purged(key {key:?})";
});

/// The timers of coordinators and replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Resends unanswered requests.
    Resend(OpId),
    /// Contacts fallbacks in place of unresponsive replicas.
    Suspect(OpId),
    /// Abandons an operation that has timed out.
    Deadline(OpId),
    /// Starts a round of hinted handoff.
    #[doc(alias = "hinted handoff")]
    HandOver,
    /// Starts a round of anti-entropy.
    #[doc(alias = "anti-entropy")]
    Compare,
    /// Asks for the copies that a refill lacks.
    Fetch,
    /// Begins the move with this index, or repeats its announcement.
    Move(u16),
    /// Starts a round of probes for tombstones.
    Probe,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A replica syncs a version to disk before acknowledging it.
        ForceReplica => "linearizable",
        /// A replica keeps the newer of two versions, regardless of arrival order.
        KeepNewest => "linearizable",
        /// A write completes only after W replicas have acknowledged it.
        WaitForWriteQuorum => "linearizable",
        /// A read completes only after R replicas have responded.
        WaitForReadQuorum => "linearizable",
        /// A writer queries a read quorum for the highest version tag and chooses a higher one.
        TagQuery => "linearizable",
        /// A read stores its result on W replicas before returning it.
        WriteBack => "linearizable",
        /// A retransmitted write keeps its version tag.
        KeepTag => "linearizable",
        /// Acknowledgements from fallback replicas do not count towards a strict quorum.
        CountHomesOnly => "linearizable",
        /// Read repair: a read that found stale replicas brings them up to date.
        ReadRepair => "replicas_agree",
        /// A hint is on disk before it is acknowledged.
        ForceHint => "replicas_agree",
        /// A fallback replica hands its hints off to the home replicas.
        HandOver => "replicas_agree",
        /// A fallback replica keeps a hint until the home replica acknowledges it.
        AwaitTaken => "replicas_agree",
        /// Replicas periodically exchange their differences (anti-entropy).
        Compare => "replicas_agree",
        /// A coordinator syncs a write's counter before replicating it. Otherwise a crash could
        /// give two writes the same tag.
        ForceNumber => "replicas_keep",
        /// Concurrent versions are kept as siblings.
        KeepSiblings => "replicas_keep",
        /// A coordinator counts the replicas that have replied, and not their messages.
        CountDistinct => "linearizable",
        /// A wiped replica, or the target of a move, answers no reads until its copy has ended.
        RefillBeforeServing => "linearizable",
        /// A wiped replica waits for `deadline` before it copies. Otherwise an acknowledgement from
        /// its lost disk could complete a write that the copy has missed.
        OutwaitAcks => "linearizable",
        /// During a move, a write also waits for the move's target.
        WriteToPending => "linearizable",
        /// A tombstone is purged only when no fallback has an older hint for its key.
        DrainHints => "stays_deleted",
        /// With version vectors, a replica takes a new writer id after a purge or a wipe, because
        /// its counters start again.
        NewWriter => "replicas_keep",
    }
}

type Ctx<'a> = context::Ctx<'a, Quorum>;

/// Returns whether the scenario omits a step. Unlike [`Ctx::step`], it leaves no mark in a run that
/// takes the step, so the hashes of such runs do not depend on it.
fn is_omitted(step: Step, ctx: &mut Ctx<'_>) -> bool {
    ctx.is_ablated(step.index() as u16) && !ctx.step(step)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// One node: replica, coordinator, or both.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Quorum {
    // Replayed from the log.
    data: Table<u32, Versions>,
    hints: Table<(NodeId, u32), Versions>,
    // Lost in a crash.
    queries: DenseMap<OpId, QueryPhase>,
    stores: DenseMap<OpId, StorePhase>,
    client_contexts: Table<(ClientId, u32), VersionVector>,

    // The state of the other files, which is not serialized while it is unused. Replayed:
    #[serde(skip_serializing_if = "Not::not")]
    is_refilled: bool,
    #[serde(skip_serializing_if = "is_default")]
    ring: Ring,
    /// The number of purges, which is part of the writer id.
    #[serde(skip_serializing_if = "is_default")]
    epoch: u16,
    /// With purges, the keys that have had a tombstone here. One leaves when it is purged, or when
    /// all homes have its later versions.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    deleted_keys: BTreeSet<u32>,
    /// The setting `purge: AfterRepair`, which `apply` cannot read.
    #[serde(skip_serializing_if = "Not::not")]
    has_purges: bool,
    // Lost in a crash:
    #[serde(skip_serializing_if = "Option::is_none")]
    refill: Option<Refilling>,
    /// The nodes that are known to have adopted `ring`.
    #[serde(skip_serializing_if = "is_default")]
    informed: NodeSet,
    #[serde(skip_serializing_if = "Table::is_empty")]
    purges: Table<u32, Purging>,
}

/// An operation that is collecting versions from a read quorum.
#[derive(Clone, Debug, Serialize)]
struct QueryPhase {
    key: u32,
    /// The value to write, or `None` for a read.
    write: Option<i64>,
    contacted: NodeSet,
    responses: List<(NodeId, Versions)>,
    has_replied: bool,
    /// The contacted fallbacks, as `(fallback, home replica)` pairs.
    #[serde(skip_serializing_if = "is_default")]
    fallbacks: List<(NodeId, NodeId)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<Duration>,
}

/// An operation that is collecting acknowledgements from a write quorum.
#[derive(Clone, Debug, Serialize)]
struct StorePhase {
    key: u32,
    versions: Versions,
    /// The value to write, or `None` for a read's write-back.
    write: Option<i64>,
    contacted: NodeSet,
    acked: NodeSet,
    /// The fallbacks that have acknowledged a hint.
    hint_acked: NodeSet,
    /// The contacted fallbacks, as `(fallback, home replica)` pairs.
    fallbacks: List<(NodeId, NodeId)>,
    /// The response to send once the quorum is reached. `None` after it has been sent.
    reply: Option<Answer>,
    context: VersionVector,
    /// The target of a move, which must acknowledge in addition to the quorum.
    #[serde(skip_serializing_if = "is_default")]
    pending: NodeSet,
    /// The number of acknowledgements that were counted again, without `CountDistinct`.
    #[serde(skip_serializing_if = "is_default")]
    repeated_acks: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<Duration>,
}

impl Protocol for Quorum {
    const NAME: &'static str = "Quorum";
    const SUMMARY: &'static str =
        "leaderless replication with read and write quorums (Dynamo, ABD)";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete];
    const WORDS: &'static [&'static CustomTypeInfo] = &[MovedKeys::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", keys: 2, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if self.is_in_progress(op) {
            return; // A retry of an operation in progress.
        }
        match operation {
            Operation::Read { key } => self.start_query(op, key, None, ctx),
            Operation::Write { key, value } => self.write(op, key, value, ctx),
            Operation::Delete { key } => self.write(op, key, 0, ctx), // A tombstone.
            _ => ctx.reply(op, Answer::NotDone),                      // CAS would need consensus.
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        if self.ignores(&message, ctx) {
            return;
        }
        match message {
            Message::Query(op, key) => {
                ctx.send(from, Message::State(op, self.local_versions(key, ctx)));
            }
            Message::State(op, versions) => self.on_state(from, op, versions, ctx),
            Message::Store(request) => self.on_store(from, request, ctx),
            Message::Stored(op, home) => self.on_stored(from, op, home, ctx),
            Message::Hint(key, versions) => self.on_hint(from, key, versions, ctx),
            Message::Taken(key, versions) => self.on_hint_ack(from, key, &versions, ctx),
            Message::Tags(rows) => self.on_tags(from, &rows, ctx),
            Message::Rows(rows) => self.on_rows(from, rows, ctx),
            Message::Fetch(id) => self.on_fetch(from, id, ctx),
            Message::Copied(id, rows) => self.on_copied(from, id, &rows, ctx),
            Message::Announce(ring) => self.on_announce(from, ring, ctx),
            Message::Adopted(ring) => self.on_adopted(from, ring, ctx),
            Message::Probe(key, round, versions) => self.on_probe(from, key, round, &versions, ctx),
            Message::Confirmed(key, round, tags) => self.on_confirmed(from, key, round, &tags),
            Message::Purge(key, tags) => self.on_purge(key, &tags, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Resend(op) => self.resend(op, ctx),
            Timer::Suspect(op) => self.contact_fallbacks(op, ctx),
            Timer::Deadline(op) => self.give_up(op, ctx),
            Timer::HandOver => self.hand_off_hints(ctx),
            Timer::Compare => self.start_anti_entropy(ctx),
            Timer::Fetch => self.fetch(ctx),
            Timer::Move(index) => self.drive_move(index, ctx),
            Timer::Probe => self.probe_deleted_keys(ctx),
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Kept(key, versions) if versions.is_empty() => _ = self.data.remove(&key),
            Record::Kept(key, versions) => {
                if self.has_purges && versions.is_tombstone() {
                    self.deleted_keys.insert(key);
                }
                self.data.insert(key, versions);
            }
            Record::Hinted(home, key, versions) => _ = self.hints.insert((home, key), versions),
            Record::HandedOver(home, key) => _ = self.hints.remove(&(home, key)),
            Record::Refilled => self.is_refilled = true,
            Record::Adopted(ring) | Record::Moved(ring, ..) => self.ring = ring,
            Record::Purged(key) => {
                self.data.remove(&key);
                self.deleted_keys.remove(&key);
                self.epoch = self.epoch % u16::MAX + 1;
            }
        }
    }

    /// Restarts the background work.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if !self.hints.is_empty() {
            schedule_handoff(ctx);
        }
        if ctx.me().0 < ctx.config().replicas() {
            schedule_anti_entropy(ctx);
            schedule_purge(ctx);
            self.schedule_moves(ctx);
            self.refill_new_disk(ctx);
        }
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self { has_purges: config.purge == Purge::AfterRepair, ..Self::default() }
    }

    fn declarations(config: &Config) -> Declarations {
        let placement = Placement { nodes: config.replicas(), copies: config.n };
        let has_writers = u64::from(config.order() == Order::VersionVectors);
        Declarations {
            caption: Some(captions::caption),
            symptoms: guarantees::SYMPTOMS,
            unmarked_steps: 1 << Step::CountDistinct.index()
                | has_writers << Step::NewWriter.index(),
            unused_types: if config.moves.is_empty() { vec![MovedKeys::INFO] } else { Vec::new() },
            ..crate::vocabulary::declare(events::REGISTERS).with_placement(placement)
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn effective_settings(config: &Config) -> Option<Config> {
        Some(config.with_defaults_of_mode())
    }

    fn sufficient_core(config: &Config) -> LivenessQuorum {
        config.sufficient_core()
    }

    fn tolerance(config: &Config) -> FaultTolerance {
        config.tolerance()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Kept(key, versions) => versions.state(*key, facts),
            &Record::Moved(_, from, to) => facts.emit_custom(&MovedKeys { from, to }),
            _ => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Query(op, _) | Message::State(op, _) | Message::Stored(op, _) => (*op).into(),
            Message::Store(request) => request.op.into(),
            Message::Hint(key, _)
            | Message::Taken(key, _)
            | Message::Probe(key, ..)
            | Message::Confirmed(key, ..)
            | Message::Purge(key, _) => Topic(u64::from(*key) << 32),
            Message::Tags(_)
            | Message::Rows(_)
            | Message::Fetch(_)
            | Message::Copied(..)
            | Message::Announce(_)
            | Message::Adopted(_) => Topic::NONE,
        }
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        if let Some(refill) = &self.refill {
            return Some(format!("the copies of its refill (so far: {})", refill.sources.len()));
        }
        if self.is_moving() {
            return Some("the end of a move".to_owned());
        }
        let query = self.queries.iter().find(|(_, query)| !query.has_replied);
        if let Some((op, query)) = query {
            return Some(format!(
                "a read quorum for {op} (responses so far: {})",
                query.responses.len()
            ));
        }
        let store = self.stores.iter().find(|(_, store)| store.reply.is_some());
        store.map(|(op, store)| {
            format!("a write quorum for {op} (acknowledgements so far: {})", store.acked.len())
        })
    }
}

/// Assigning a unique version tag to a write.
impl Quorum {
    /// Returns whether an operation is in progress. Clears a completed one so that a retry starts
    /// afresh.
    fn is_in_progress(&mut self, op: OpId) -> bool {
        let is_querying = self.queries.get(&op).is_some_and(|query| !query.has_replied);
        let is_storing = self.stores.get(&op).is_some_and(|store| store.reply.is_some());
        if !is_querying && !is_storing {
            self.queries.remove(&op);
            self.stores.remove(&op);
        }
        is_querying || is_storing
    }

    fn write(&mut self, op: OpId, key: u32, value: i64, ctx: &mut Ctx<'_>) {
        let time = match ctx.config().order() {
            Order::CoordinatorClock => ctx.now().as_nanos(),
            Order::ClientClock => ctx.asked_at(op).as_nanos(),
            Order::Query if ctx.step(Step::TagQuery) => {
                return self.start_query(op, key, Some(value), ctx);
            }
            Order::Query => self.local_versions(key, ctx).newest().time + 1,
            Order::VersionVectors => return self.write_with_siblings(op, key, value, ctx),
        };
        self.write_tagged(op, key, value, time, ctx);
    }

    fn write_tagged(&mut self, op: OpId, key: u32, value: i64, time: u64, ctx: &mut Ctx<'_>) {
        let tag = Tag { time, writer: writer_id(op) };
        let versions = Versions::of(Version { tag, value, past: VersionVector::default() });
        let store = self.new_store_phase(key, versions, Some(value), Answer::Done, ctx);
        self.start_store(op, store, ctx);
    }

    /// Tags a write with the coordinator's next counter and replicates it with all local siblings.
    /// A replica that sees counter n has thus also seen n − 1, or a version that supersedes it.
    ///
    /// A coordinator that is no home of the key has no counter for it, so the write is its own writer.
    fn write_with_siblings(&mut self, op: OpId, key: u32, value: i64, ctx: &mut Ctx<'_>) {
        let is_home = self.ring.write_homes(ctx.config(), key).contains(ctx.me());
        let (me, mut versions) = match is_home {
            true => (self.writer(key, ctx), self.local_versions(key, ctx)),
            false => (writer_id(op), Versions::default()),
        };
        let past = self.client_contexts.get(&(ctx.asked_by(op), key)).cloned().unwrap_or_default();
        let tag = Tag { time: versions.counter(me) + 1, writer: me };
        let mut context = past.clone();
        context.add_own(tag);
        let written = Versions::of(Version { tag, value, past });
        versions.merge(&written, sibling_policy(ctx));
        if is_home {
            self.apply(ctx.force(Step::ForceNumber, Record::Kept(key, versions.clone())));
        }
        let store = self.new_store_phase(key, versions, Some(value), Answer::Done, ctx);
        self.start_store(op, StorePhase { context, ..store }, ctx);
    }
}

/// Derives a unique writer id from the operation id. The bits are reversed so that tie-breaking
/// cannot exploit the global order of operations, which a real node would not know.
fn writer_id(op: OpId) -> u32 {
    op.0.reverse_bits()
}

/// Returns the causal context of a response. Empty unless version vectors are used.
fn causal_context(versions: &Versions, ctx: &Ctx<'_>) -> VersionVector {
    if ctx.config().order() == Order::VersionVectors {
        versions.seen()
    } else {
        VersionVector::default()
    }
}

/// Returns the sibling policy, taking ablation into account.
fn sibling_policy(ctx: &mut Ctx<'_>) -> SiblingPolicy {
    match ctx.config().order().sibling_policy() {
        SiblingPolicy::Kept if !ctx.step(Step::KeepSiblings) => SiblingPolicy::Dropped,
        siblings => siblings,
    }
}

/// The coordinator's query phase, which collects versions from a read quorum.
impl Quorum {
    fn start_query(&mut self, op: OpId, key: u32, write: Option<i64>, ctx: &mut Ctx<'_>) {
        let homes = self.ring.read_homes(ctx.config(), key);
        let contacted = choose_replicas(key, homes, ctx.config().r(), ctx);
        let expiry = counting::expiry(ctx);
        let responses = List::new();
        let fallbacks = List::new();
        self.queries.insert(
            op,
            QueryPhase { key, write, contacted, responses, has_replied: false, fallbacks, expiry },
        );
        set_timers(op, ctx);
        ctx.broadcast(contacted, &Message::Query(op, key));
    }

    /// Returns this node's versions of a key, including hints.
    fn local_versions(&self, key: u32, ctx: &Ctx<'_>) -> Versions {
        let mut versions = self.data.get(&key).cloned().unwrap_or_default();
        for (_, hint) in self.hints.iter().filter(|((_, hint_key), _)| *hint_key == key) {
            versions.merge(hint, ctx.config().order().sibling_policy());
        }
        versions
    }

    fn on_state(&mut self, from: NodeId, op: OpId, versions: Versions, ctx: &mut Ctx<'_>) {
        let Some(query) = self.queries.get_mut(&op) else {
            return; // Completed or abandoned.
        };
        if counting::has_passed(query.expiry, ctx) {
            return self.give_up(op, ctx);
        }
        if self.ring.has_removed(from, query.contacted) {
            return;
        }
        if query.responders().contains(from)
            && (query.has_replied || !counting::counts_again(from, op, query.key, ctx))
        {
            return; // A duplicate response.
        }
        query.responses.push((from, versions));
        let has_quorum = query.responses.len() as u32 >= ctx.config().r();
        let is_complete = if query.has_replied {
            query.responders() == query.contacted
        } else {
            has_quorum || !ctx.step(Step::WaitForReadQuorum)
        };
        if is_complete && let Some(query) = self.queries.remove(&op) {
            self.finish_query(op, query, ctx);
        }
    }

    /// Ends the query phase once a quorum has responded or, for asynchronous repair, all replicas.
    fn finish_query(&mut self, op: OpId, mut query: QueryPhase, ctx: &mut Ctx<'_>) {
        let newest = query.merged(ctx.config().order().sibling_policy());
        if let Some(value) = query.write {
            return self.write_tagged(op, query.key, value, newest.newest().time + 1, ctx);
        }
        let repair = ctx.config().read_repair();
        if repair == ReadRepair::On {
            return self.write_back(op, query, newest, ctx);
        }
        if !query.has_replied {
            self.reply(
                op,
                query.key,
                Answer::Value(newest.value()),
                &causal_context(&newest, ctx),
                ctx,
            );
        }
        query.has_replied = true;
        if repair == ReadRepair::Asynchronous && query.responders() != query.contacted {
            self.queries.insert(op, query);
        } else {
            cancel_timers(op, ctx);
            repair_stale(op, &query, &newest, ctx);
        }
    }

    /// Replies to the client and updates its causal context.
    fn reply(
        &mut self,
        op: OpId,
        key: u32,
        answer: Answer,
        context: &VersionVector,
        ctx: &mut Ctx<'_>,
    ) {
        if ctx.config().order() == Order::VersionVectors {
            self.client_contexts.entry_or_default((ctx.asked_by(op), key)).join(context);
        }
        ctx.reply(op, answer);
    }
}

/// Read repair.
impl Quorum {
    /// Stores a read's result on a write quorum before replying, so that no later read returns an
    /// older one.
    fn write_back(&mut self, op: OpId, query: QueryPhase, newest: Versions, ctx: &mut Ctx<'_>) {
        let key = query.key;
        let answer = Answer::Value(newest.value());
        let acked = query.up_to_date(&newest);
        let pending = awaited_target(self.ring, key, ctx);
        let is_on_quorum = newest.is_empty()
            || (acked.minus(pending).len() >= ctx.config().w() && acked.contains_all(pending));
        if is_on_quorum || !ctx.step(Step::WriteBack) {
            cancel_timers(op, ctx);
            self.reply(op, key, answer, &causal_context(&newest, ctx), ctx);
            return repair_stale(op, &query, &newest, ctx);
        }
        let context = newest.seen();
        let store = self.new_store_phase(key, newest, None, answer, ctx);
        // The responses to the query count as acknowledgements, so its deadline still applies.
        self.start_store(op, StorePhase { acked, context, expiry: query.expiry, ..store }, ctx);
    }
}

/// Repairs stale replicas without waiting for acknowledgements. A fallback gets a hint.
fn repair_stale(op: OpId, query: &QueryPhase, newest: &Versions, ctx: &mut Ctx<'_>) {
    let stale = query.responders().minus(query.up_to_date(newest));
    let needs_repair = ctx.config().read_repair() != ReadRepair::Off && !stale.is_empty();
    if needs_repair && ctx.step(Step::ReadRepair) {
        let store = |home: Option<NodeId>| {
            Message::Store(StoreRequest { op, key: query.key, versions: newest.clone(), home })
        };
        let fallbacks = query.fallbacks.iter().map(|&(fallback, _)| fallback).collect();
        ctx.broadcast(stale.minus(fallbacks), &store(None));
        for &(fallback, home) in &query.fallbacks {
            if stale.contains(fallback) {
                ctx.send(fallback, store(Some(home)));
            }
        }
    }
}

impl QueryPhase {
    fn responders(&self) -> NodeSet {
        self.responses.iter().map(|(node, _)| *node).collect()
    }

    /// Merges the versions from all responses.
    fn merged(&self, siblings: SiblingPolicy) -> Versions {
        let mut newest = Versions::default();
        self.responses.iter().for_each(|(_, versions)| newest.merge(versions, siblings));
        newest
    }

    /// Returns the replicas that responded with exactly these versions.
    fn up_to_date(&self, newest: &Versions) -> NodeSet {
        let current = self.responses.iter().filter(|(_, versions)| versions == newest);
        current.map(|(node, _)| *node).collect()
    }
}

/// The store phase, which replicates versions to a write quorum.
impl Quorum {
    fn start_store(&mut self, op: OpId, store: StorePhase, ctx: &mut Ctx<'_>) {
        let request = store.request(op, None);
        let missing = store.contacted.minus(store.acked);
        self.stores.insert(op, store);
        set_timers(op, ctx);
        ctx.broadcast(missing, &Message::Store(request));
        self.check_write_quorum(op, ctx);
    }

    fn on_store(&mut self, from: NodeId, request: StoreRequest, ctx: &mut Ctx<'_>) {
        let StoreRequest { op, key, versions, home } = request;
        match home {
            None => self.merge_and_persist(key, &versions, ctx),
            Some(home) => self.store_hint(home, key, versions, ctx),
        }
        ctx.send(from, Message::Stored(op, home));
    }

    /// Merges received versions and persists any change.
    fn merge_and_persist(&mut self, key: u32, versions: &Versions, ctx: &mut Ctx<'_>) {
        let mut merged = self.data.get(&key).cloned().unwrap_or_default();
        if ctx.step(Step::KeepNewest) {
            merged.merge(versions, sibling_policy(ctx));
        } else {
            merged = versions.clone();
        }
        if self.data.get(&key) != Some(&merged) {
            self.apply(ctx.force(Step::ForceReplica, Record::Kept(key, merged)));
        } else if ctx.is_noting() && merged != *versions {
            ctx.note(|| {
                let [kept, ignored] = [&merged, versions].map(captions::with_versions);
                Work::remark_on(key, format!("kept the newer {kept}, and ignored {ignored}"))
            });
        }
    }

    fn on_stored(&mut self, from: NodeId, op: OpId, home: Option<NodeId>, ctx: &mut Ctx<'_>) {
        let Some(store) = self.stores.get_mut(&op) else { return };
        if counting::has_passed(store.expiry, ctx) {
            return self.give_up(op, ctx);
        }
        match home {
            None if self.ring.has_removed(from, store.contacted) => {}
            None if store.acked.contains(from) => {
                if store.reply.is_some() && counting::counts_again(from, op, store.key, ctx) {
                    store.repeated_acks += 1;
                }
            }
            None => store.acked.insert(from),
            Some(_) => store.hint_acked.insert(from),
        }
        self.check_write_quorum(op, ctx);
    }

    /// Replies once a quorum has acknowledged, and drops the operation once all replicas have.
    fn check_write_quorum(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(store) = self.stores.get_mut(&op) else { return };
        let key = store.key;
        let all_acked = store.contacted.minus(store.acked).is_empty();
        if store.reply.is_some() && store.has_quorum(ctx) {
            let answer = store.reply.take();
            let context = std::mem::take(&mut store.context);
            let answer = answer.expect("checked above");
            self.reply(op, key, answer, &context, ctx);
        }
        if all_acked {
            self.stores.remove(&op);
            cancel_timers(op, ctx);
        }
    }
}

impl StorePhase {
    fn request(&self, op: OpId, home: Option<NodeId>) -> StoreRequest {
        StoreRequest { op, key: self.key, versions: self.versions.clone(), home }
    }

    fn has_quorum(&self, ctx: &mut Ctx<'_>) -> bool {
        let sloppy = ctx.config().quorum == QuorumKind::Sloppy;
        let mut count = self.acked.minus(self.pending).len() + self.repeated_acks;
        if !self.hint_acked.is_empty() && (sloppy || !ctx.step(Step::CountHomesOnly)) {
            count += self.hint_acked.len();
        }
        (count >= ctx.config().w() && self.acked.contains_all(self.pending))
            || !ctx.step(Step::WaitForWriteQuorum)
    }
}

impl Quorum {
    fn new_store_phase(
        &self,
        key: u32,
        versions: Versions,
        write: Option<i64>,
        answer: Answer,
        ctx: &mut Ctx<'_>,
    ) -> StorePhase {
        let acked = NodeSet::EMPTY;
        let hint_acked = NodeSet::EMPTY;
        let fallbacks = List::new();
        let answer = Some(answer);
        let context = VersionVector::default();
        let homes = self.ring.write_homes(ctx.config(), key);
        let pending = awaited_target(self.ring, key, ctx);
        let contacted = choose_replicas(key, homes, ctx.config().w(), ctx).union(pending);
        StorePhase {
            key,
            versions,
            write,
            contacted,
            acked,
            hint_acked,
            fallbacks,
            reply: answer,
            context,
            pending,
            repeated_acks: 0,
            expiry: counting::expiry(ctx),
        }
    }
}

/// Chooses the replicas to contact: all home replicas, or a random subset of size `needed`.
fn choose_replicas(key: u32, mut homes: NodeSet, needed: u32, ctx: &mut Ctx<'_>) -> NodeSet {
    if ctx.config().ask == ReplicaSelection::All {
        return homes;
    }
    while homes.len() > needed {
        let skipped = ctx.choose("spared", Topic(u64::from(key)), u64::from(homes.len()));
        let node = homes.iter().nth(skipped as usize);
        homes.remove(node.expect("the index is in range"));
    }
    homes
}

/// Timeouts: retransmission, fallback replicas and the deadline.
impl Quorum {
    fn resend(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        if let Some(query) = self.queries.get(&op) {
            let missing = query.contacted.minus(query.responders());
            ctx.broadcast(missing, &Message::Query(op, query.key));
        }
        let Some(store) = self.stores.get(&op) else { return schedule_resend(op, ctx) };
        if let Some(value) = store.write
            && !ctx.step(Step::KeepTag)
        {
            let key = store.key;
            self.stores.remove(&op);
            return self.write(op, key, value, ctx);
        }
        let missing = store.contacted.minus(store.acked);
        ctx.broadcast(missing, &Message::Store(store.request(op, None)));
        for &(fallback, home) in &store.fallbacks {
            if !store.hint_acked.contains(fallback) {
                ctx.send(fallback, Message::Store(store.request(op, Some(home))));
            }
        }
        schedule_resend(op, ctx);
    }

    /// Contacts the next replicas on the ring in place of unresponsive ones.
    fn contact_fallbacks(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        if let Some(store) = self.stores.get_mut(&op) {
            let unresponsive = store.contacted.minus(store.acked);
            for (home, fallback) in unresponsive.iter().zip(self.ring.fallbacks(config, store.key))
            {
                store.fallbacks.push((fallback, home));
                ctx.send(fallback, Message::Store(store.request(op, Some(home))));
            }
        }
        if let Some(query) = self.queries.get_mut(&op)
            && config.quorum == QuorumKind::Sloppy
        {
            let unresponsive = query.contacted.minus(query.responders());
            let fallbacks =
                self.ring.fallbacks(config, query.key).take(unresponsive.len() as usize);
            let fallbacks: NodeSet = fallbacks.collect();
            if ctx.has(Correction::RepairedFallbackHandsOff) {
                let in_ring_order = self.ring.fallbacks(config, query.key);
                query.fallbacks = in_ring_order.zip(unresponsive.iter()).collect();
            }
            query.contacted = query.contacted.union(fallbacks);
            ctx.broadcast(fallbacks, &Message::Query(op, query.key));
        }
    }

    fn give_up(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        self.stores.remove(&op);
        if let Some(query) = self.queries.remove(&op)
            && query.has_replied
        {
            let newest = query.merged(ctx.config().order().sibling_policy());
            repair_stale(op, &query, &newest, ctx);
        }
        cancel_timers(op, ctx);
    }
}

fn set_timers(op: OpId, ctx: &mut Ctx<'_>) {
    let config = ctx.config();
    schedule_resend(op, ctx);
    if config.handoff != Handoff::Off {
        ctx.set_timer(config.suspect_after, Timer::Suspect(op));
    }
    ctx.set_timer(config.deadline, Timer::Deadline(op));
}

fn schedule_resend(op: OpId, ctx: &mut Ctx<'_>) {
    if let Interval::Every(interval) = ctx.config().resend {
        ctx.set_timer(interval, Timer::Resend(op));
    }
}

fn cancel_timers(op: OpId, ctx: &mut Ctx<'_>) {
    for timer in [Timer::Resend(op), Timer::Suspect(op), Timer::Deadline(op)] {
        ctx.cancel_timer(timer);
    }
}

#[cfg(test)]
mod tests;
