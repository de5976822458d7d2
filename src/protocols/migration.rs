//! Migration: a table moves to another store while clients read and write it, in seven phases.
//!
//! ```text
//!  client      app                        old store          new store                 mover
//!    ├─ write ─▶├── Write ───────────────────▶● force Rows       │                        │
//!    │          │◀── Kept ────────────────────┤                  │                        │
//!    │          ├── Write ─────────────────────────────────────▶● force Rows              │   while both
//!    │◀─ done ──┤◀── Kept ───────────────────────────────────────┤                        │   are written
//!    ├─ read ──▶├── Read ──▶ the old store until phase 5, then the new one                │
//!    │          │                             │◀── List ─────────────────────────────────┤   backfill,
//!    │          │                             ├── Rows ─────────────────────────────────▶│   verify
//!    │          │                             │     keep the newer one ◀── Copy ──────────┤
//!    │          │◀── Next ──────────────────────────────────────────────────────────────┤   the work is done
//!    │          ● all writes done? force Phase
//!    │          ├── Phase ─────────────────────────────────────────────────────────────▶│
//! ```
//!
//! `phases.rs` defines the seven phases and their rollbacks. The application versions each write
//! and both stores keep the newest version, so late and duplicate writes are harmless. A deleted
//! row leaves a versioned tombstone. With `approach: Events` the application writes to one store,
//! which forwards each change to the other.
//!
//! A single node decides the phase. With per-server feature flags, two servers in different phases
//! would lose writes. Writes are not stopped during the copy, since that would be an offline
//! migration.
//!
//! Limits: the application is a single node. Tombstones are never removed from the new store.
//! Duplicate requests are detected only in memory, while they are in progress.

use crate::{
    base::{
        debug_text::{debug_state, debug_text},
        settings::{Described as _, UnusedSetting},
    },
    engine::{
        api::{context, protocol::Protocol},
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::prelude::*,
    vocabulary::{events, patterns::Moves},
};
use mover::{BackfillWorkerState, PhaseId};
use phases::MigrationStage;
use serde::{Deserialize, Serialize};

pub use settings::Config;

pub mod settings;

pub mod phases;

mod guarantees;

mod application;

mod captions;

mod mover;

mod store;

const APPLICATION: NodeId = NodeId(0);
const MOVER: NodeId = NodeId(1);

/// Messages between the application, the backfill worker and the stores.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Reads a row from a store.
    Read(OpId, u32),
    /// The response to `Read`.
    Found(OpId, i64),
    /// Writes a row to a store.
    Write(OpId, RowWrite),
    /// Acknowledges that this version of the row is durable.
    Kept(OpId, u64),
    /// Tells the application that this migration phase's work is done. With a stale or default id,
    /// it asks for the current phase instead.
    Next(PhaseId),
    /// Announces the application's incarnation number and current phase.
    Phase(u32, MigrationStage),
    /// Requests the migrating table's rows after the given key. Also makes the store reject writes
    /// from application incarnations older than the given one.
    List(u64, MigrationStage, Option<u32>, u32),
    /// The response to `List`.
    Rows(u64, List<(u32, Row)>),
    /// Copies rows to a store, which keeps those that are newer than its own.
    Copy(u64, List<(u32, Row)>),
    /// Drops the migrated table from its previous store.
    TakeDown(u64, MigrationStage),
    /// Asks a store to reply `Done` if it has forwarded all its changes to the other store.
    Drain(u64),
    /// Acknowledges `Copy`, `TakeDown` or `Drain`.
    Done(u64),
}

debug_text!(Message {
    Self::Read(op, key) => "Read({op:?}, key {key:?})";
    Self::Found(op, value) => "Found({op:?}, value {value:?})";
    Self::Write(op, write) => "Write({op:?}, {write:?})";
    Self::Kept(op, version) => "Kept({op:?}, version {})", unpacked(*version, 32);
    Self::Next(id) => "Next({id:?})";
    Self::Phase(boot, stage) => "Phase({stage:?}, incarnation {boot:?})";
    Self::List(request, stage, after, boot) =>
        "List(request {}, after key {after:?}, fence at incarnation {boot:?}, {stage:?})",
        unpacked(*request, 32);
    Self::Rows(request, rows) => "Rows(request {}, {})", unpacked(*request, 32), keyed(rows);
    Self::Copy(request, rows) => "Copy(request {}, {})", unpacked(*request, 32), keyed(rows);
    Self::TakeDown(request, stage) => "TakeDown(request {}, {stage:?})", unpacked(*request, 32);
    Self::Drain(request) => "Drain(request {})", unpacked(*request, 32);
    Self::Done(request) => "Done(request {})", unpacked(*request, 32);
});

/// A versioned row. A tombstone has no value.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The application's incarnation number in the high 32 bits, and its write count in the low 32.
    version: u64,
    value: Option<i64>,
}

debug_text!(Row {
    Self { version, value } => "(value {value:?}, version {})", unpacked(*version, 32);
});

/// A row to write, and the store to forward it to, if any.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Change")]
pub struct RowWrite {
    key: u32,
    row: Row,
    tell: Option<NodeId>,
}

debug_text!(RowWrite {
    Self { key, row, tell } => "key {key:?}: {row:?}, forward to {tell:?}";
});

/// Log records of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the application or the backfill worker: increments the incarnation number.
    Booted,
    /// At the application: this phase has begun.
    Phase(MigrationStage),
    /// At a store: written rows, and the store to forward them to, if any.
    Rows(List<(u32, Row)>, Option<NodeId>),
    /// At a store: the other store acknowledged this version of a forwarded row.
    Told(u32, u64),
    /// At a store: writes from earlier incarnations of the application are rejected.
    Fence(u32),
    /// At a store: rows dropped in the phase with this sequence number.
    Removed(u32, List<u32>),
}

debug_text!(Record {
    Self::Booted => "Booted";
    Self::Phase(stage) => "Phase({stage:?})";
    Self::Rows(rows, store) => "Rows({}, forward to {store:?})", keyed(rows);
    Self::Told(key, version) => "Told(key {key:?}, version {})", unpacked(*version, 32);
    Self::Fence(boot) => "Fence(incarnation {boot:?})";
    Self::Removed(phase, keys) => "Removed(keys {keys:?}, phase number {phase:?})";
});

/// Timers of all roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Retries unanswered requests.
    Again,
    /// Ends the backfill worker's wait after a phase's work is done.
    Stayed,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// The application's incarnation number is durable before it assigns versions. A reused
        /// incarnation number would repeat versions.
        ForceBoot => "linearizable",
        /// A phase change is durable before it takes effect.
        ForcePhase => "linearizable",
        /// A row is durable before the store acknowledges or exposes it.
        ForceRows => "linearizable",
        /// A store keeps the newer of two writes to a row, regardless of arrival order.
        CompareWrites => "linearizable",
        /// A backfilled row never replaces a newer one.
        CompareCopies => "stores_agree",
        /// A deleted row leaves a tombstone, so that the backfill cannot resurrect it.
        MarkDeleted => "linearizable",
        /// The old store, to which reads may fall back, is written first.
        OldFirst => "sessions.monotonic_reads",
        /// A write is acknowledged only after both stores have it.
        AwaitBoth => "sessions.read_your_writes",
        /// The stores are reconciled before reads switch, because a crash during a dual write makes
        /// them diverge.
        Verify => "stores_agree",
        /// Once verification starts, stores reject writes that the application sent before its last
        /// crash.
        RefuseLate => "stores_agree",
        /// A phase starts only after all writes of the previous phase have completed.
        FinishWrites => "stores_agree",
        /// If the new store is slow, the application falls back to the old one.
        GoBack => "answered.reads",
    }
}

type Ctx<'a> = context::Ctx<'a, Migration>;

/// The state of a node: the application, the backfill worker or a store.
#[derive(Clone, Serialize)]
pub struct Migration {
    // The application, replayed from its log.
    stage: MigrationStage,
    /// The boot count of the application or the backfill worker.
    boots: u32,
    // The application, lost in a crash.
    /// The number of writes accepted since boot.
    write_count: u32,
    in_flight: Table<OpId, Request>,
    /// The stage to enter once in-flight writes finish. New writes wait in `deferred` until then.
    next_stage: Option<MigrationStage>,
    deferred: Vec<(OpId, Operation)>,
    // The mover, lost in a crash.
    mover: BackfillWorkerState,
    // A store, replayed from its log.
    rows: Table<u32, Row>,
    /// Forwarded rows awaiting acknowledgement, with their version and destination.
    unacked_forwards: Table<u32, (u64, NodeId)>,
    /// Writes from earlier incarnations of the application are rejected.
    fenced_boot: u32,
    /// The sequence number of the phase in which a table was last dropped.
    last_drop_phase: u32,
    // A store, lost in a crash.
    /// The highest row version that was awaiting acknowledgement when the retry timer last fired.
    /// Forwarded rows up to this version are resent the next time it fires.
    overdue_version: u64,
}

debug_state!(Migration {
    stage, boots, write_count, in_flight, next_stage, deferred, mover, rows,
    unacked_forwards =>
        mapped(unacked_forwards.iter(), |(key, (version, to))| {
            format!("key {key}: version {} to {to}", unpacked(*version, 32))
        }),
    fenced_boot, last_drop_phase,
    overdue_version =>
        if *overdue_version == u64::MAX { "any".into() } else { unpacked(*overdue_version, 32) },
});

/// A client request in progress at the application.
#[derive(Clone, Debug, Serialize)]
struct Request {
    key: u32,
    /// The row to write, or `None` for a read.
    row: Option<Row>,
    /// The stores that have acknowledged the write.
    acked_by: NodeSet,
    /// How many times the retry timer has fired while this request waited for a store.
    ticks_waited: u32,
}

impl Protocol for Migration {
    const NAME: &'static str = "Migration";
    const SUMMARY: &'static str = "online migration of a table to another store, in seven phases";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete];
    const WORDS: &'static [&'static CustomTypeInfo] = &[Moves::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, reads: "40%", renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable, Sessions, StoresAgree, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.accept_request(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Read(op, key) => self.on_read(from, op, key, ctx),
            Message::Found(op, value) => self.on_found(from, op, value, ctx),
            Message::Write(op, change) => self.on_write(op, change, ctx),
            Message::Kept(op, version) => self.on_write_ack(from, op, version, ctx),
            Message::Next(phase_id) => self.on_next(phase_id, ctx),
            Message::Phase(boot, stage) => self.on_phase(boot, stage, ctx),
            Message::List(request_id, stage, after, fence) => {
                self.on_list(request_id, &stage, after, fence, ctx);
            }
            Message::Rows(request_id, rows) => self.on_rows(request_id, rows, ctx),
            Message::Copy(request_id, rows) => self.on_copy(from, request_id, rows, ctx),
            Message::TakeDown(request_id, stage) => self.on_drop_table(request_id, &stage, ctx),
            Message::Drain(request_id) => self.on_drain(request_id, ctx),
            Message::Done(request_id) if ctx.me() == APPLICATION => {
                self.on_drained(request_id, ctx);
            }
            Message::Done(request_id) if ctx.me() == MOVER => self.on_done(request_id, ctx),
            Message::Done(version) => self.on_forward_ack(version, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Stayed => self.request_next_phase(ctx),
            Timer::Again => match ctx.me() {
                APPLICATION => self.on_retry_tick(ctx),
                MOVER => self.resend_mover_request(ctx),
                _ => self.resend_forwards(ctx),
            },
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Booted => self.boots += 1,
            Record::Phase(stage) => self.stage = stage,
            Record::Rows(rows, forward_to) => self.store_rows(&rows, forward_to),
            Record::Told(key, version) => {
                if self.unacked_forwards.get(&key).is_some_and(|(unacked, _)| *unacked <= version) {
                    self.unacked_forwards.remove(&key);
                }
            }
            Record::Fence(boot) => self.fenced_boot = boot,
            Record::Removed(phase_number, keys) => {
                self.last_drop_phase = self.last_drop_phase.max(phase_number);
                for key in &keys {
                    self.rows.remove(key);
                    self.unacked_forwards.remove(key);
                }
            }
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().retry, Timer::Again);
        if [APPLICATION, MOVER].contains(&ctx.me()) {
            self.apply(ctx.force(Step::ForceBoot, Record::Booted));
        }
        match ctx.me() {
            APPLICATION => ctx.send(MOVER, Message::Phase(self.boots, self.stage)),
            MOVER => {
                self.send_mover_request(APPLICATION, |_| Message::Next(PhaseId::default()), ctx);
            }
            _ => {}
        }
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self {
            stage: MigrationStage::first(config.tables),
            boots: 0,
            write_count: 0,
            in_flight: Table::new(),
            next_stage: None,
            deferred: Vec::new(),
            mover: BackfillWorkerState::default(),
            rows: Table::new(),
            unacked_forwards: Table::new(),
            fenced_boot: 0,
            last_drop_phase: 0,
            overdue_version: u64::MAX,
        }
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(captions::caption),
            ..crate::vocabulary::declare(events::MIGRATION)
        }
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

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Phase(stage) => facts.emit_custom(&stage.to_fact()),
            Record::Rows(rows, _) => {
                for &(key, Row { value, .. }) in rows {
                    facts.emit(match value {
                        Some(value) => Fact::Holds { key, value, beside: 0 },
                        None => Fact::Lacks { key },
                    });
                }
            }
            Record::Removed(_, keys) => {
                keys.iter().for_each(|&key| facts.emit(Fact::Lacks { key }));
            }
            Record::Booted | Record::Told(..) | Record::Fence(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        Topic(match message {
            Message::Read(op, _)
            | Message::Found(op, _)
            | Message::Write(op, _)
            | Message::Kept(op, _) => op.0.into(),
            _ => 0,
        })
    }

    fn waiting(&self) -> Option<String> {
        let requests = self.in_flight.len() + self.deferred.len();
        if requests > 0 {
            return Some(format!("the stores to answer {requests} of its requests"));
        }
        if !self.unacked_forwards.is_empty() {
            return Some(format!(
                "the other store to acknowledge {} of its forwarded rows",
                self.unacked_forwards.len()
            ));
        }
        self.mover.is_active().then(|| "the migration to finish".to_owned())
    }
}
