//! Soft deletes: a deleted row is only marked, so it can be restored until it is purged.
//!
//! ```text
//!  client       server                                 replica × N
//!    ├─ delete ──▶│ mark the row and the rows that reference it
//!    │            ● force Rows                           │   one transaction
//!    │◀─── done ──┤                                      │
//!    │            ├── Changed ──────────────────────────▶○ write Rows
//!    ├─ read ────▶│ filter out marked rows               │
//!    ├─ restore ─▶│ recheck the unique name, then unmark │
//!    │            ● force Rows                           │
//!    │            │◀──────────────────────────── Have ───┤   periodic anti-entropy
//!    │            ├── Changed, Purge ───────────────────▶○
//!    │            │ marked for longer than `keep`:       │
//!    │            ○ write Purged ── Purge ──────────────▶○
//! ```
//!
//! The table holds accounts with unique names, and orders that reference accounts. A delete only
//! writes a marker, so it is reversible. In exchange, every read must filter out marked rows, every
//! constraint must define whether it covers them, and the table keeps growing.
//!
//! The marker is a column, the more common design. A separate archive table would need no filter,
//! but references would have to move with the rows. See `quorum.rs` and `multi_master.rs` for hard
//! deletes and resurrection with multiple writers.
//!
//! After disk loss, the server rebuilds its table from all replicas and assigns new versions.
//! Unreplicated changes are lost.
//!
//! Limits: there is a single writer. If clients retry, request ids are kept forever. A deleted
//! account cannot be recreated until it is purged.

use crate::{
    base::{
        debug_text::{debug_state, debug_text},
        settings::Described as _,
        table::Set,
    },
    engine::{
        api::{
            context::{self, Delay},
            protocol::Protocol,
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{Placement, Purged, RefersTo, Restore, Scanned},
        },
    },
    protocols::prelude::*,
    vocabulary::{events, patterns::ORDER_KEY_BASE},
};
use serde::{Deserialize, Serialize};

pub use settings::Config;

pub mod settings;

mod guarantees;

/// The server is the first node.
const SERVER: NodeId = NodeId(0);

/// The replication messages between the server and its replicas.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The current contents of changed rows.
    Changed(List<(u32, Row)>),
    /// The sender's row versions. A recovering server sends an empty list to request all rows.
    Have(List<(u32, u64)>),
    /// The keys of purged rows.
    Purge(List<u32>),
}

debug_text!(Message {
    Self::Changed(rows) => "Changed({})", rows_text(rows);
    Self::Have(versions) =>
        "Have({})",
        listed(versions, |(key, version)|
            format!("{}: version {}", key_text(*key), unpacked(*version, 40)));
    Self::Purge(keys) => "Purge({})", listed(keys, |key| key_text(*key));
});

fn key_text(key: u32) -> String {
    match key.checked_sub(ORDER_KEY_BASE) {
        Some(order) => format!("order {order}"),
        None => format!("account {key}"),
    }
}

fn rows_text(rows: &[(u32, Row)]) -> String {
    crate::base::debug_text::listed(rows, |(key, row)| format!("{}: {row:?}", key_text(*key)))
}

/// A row: an account, or an order that refers to one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    version: u64,
    /// An account's name or an order's number.
    value: i64,
    refers_to: Option<u32>,
    deleted: Option<DeletionMarker>,
}

debug_text!(Row {
    Self { version, value, refers_to, deleted } =>
        "(value {value:?}, version {}, refers to account {refers_to:?}, deleted {deleted:?})",
        unpacked(*version, 40);
});

impl Row {
    /// Returns the stored size: key, version, value, reference and any deletion marker.
    fn bytes(&self) -> u64 {
        4 + 8 + 8 + 4 + if self.deleted.is_some() { 8 + 4 } else { 0 }
    }
}

/// The time of a row's deletion, and the key of the row that the delete cascaded from.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Mark")]
pub struct DeletionMarker {
    at: Time,
    with: u32,
}

debug_text!(DeletionMarker {
    Self { at, with } => "(at {at:?}, with {})", key_text(*with);
});

/// The log records. Each is one transaction.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The new contents of changed rows.
    Rows(List<(u32, Row)>),
    /// The keys of permanently removed rows.
    Purged(List<u32>),
    /// Like `Rows`, with the request id for deduplicating retries.
    Asked(OpId, List<(u32, Row)>),
}

debug_text!(Record {
    Self::Rows(rows) => "Rows({})", rows_text(rows);
    Self::Purged(keys) => "Purged({})", listed(keys, |key| key_text(*key));
    Self::Asked(op, rows) => "Asked({op:?}, {})", rows_text(rows);
});

/// The timers of the server and its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A replica's anti-entropy interval.
    Compare,
    /// The server's interval for purging expired rows.
    Purge,
    /// A recovering server's timeout for replicas that have not sent their rows.
    Fill,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// The server syncs a change before acknowledging or replicating it. Otherwise a crash
        /// could reuse its version.
        ForceChange => "replicas_agree",
        /// Reads filter out rows that are marked as deleted.
        FilterDeleted => "soft_delete.unseen",
        /// The transaction that inserts an order checks that its account exists and is not deleted.
        CheckReference => "soft_delete.references",
        /// A delete cascades to the rows that reference the deleted row.
        DeleteReferring => "soft_delete.references",
        /// A restore also restores the rows that the delete cascaded to.
        RestoreReferring => "soft_delete.whole",
        /// A restore rechecks that the name is unique, because another account may have taken it.
        CheckNameAgain => "soft_delete.unique",
        /// Replicas periodically compare their row versions with the server's.
        Compare => "replicas_agree",
    }
}

type Ctx<'a> = context::Ctx<'a, SoftDelete>;

/// The state of the server or a replica.
#[derive(Clone, Default, Serialize)]
pub struct SoftDelete {
    // Replayed from the log.
    rows: Table<u32, Row>,
    /// The greatest version that any row ever had.
    version: u64,
    /// Completed requests, tracked only if clients retry.
    completed_requests: Set<OpId>,
    // Lost in a crash.
    /// The replicas that have yet to send their rows to a server recovering from disk loss.
    awaited_replicas: NodeSet,
}

debug_state!(SoftDelete {
    rows => mapped(rows.iter(), |(key, row)| format!("{}: {row:?}", key_text(*key))),
    version => unpacked(*version, 40),
    completed_requests, awaited_replicas,
});

impl Protocol for SoftDelete {
    const NAME: &'static str = "SoftDelete";
    const SUMMARY: &'static str = "deleted rows are marked, can be restored, and are purged later";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Write,
        RequestKind::Append,
        RequestKind::Delete,
        RequestKind::Audit,
        RequestKind::Word(Restore::INFO),
    ];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[RefersTo::INFO, Purged::INFO, Scanned::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", reads: "20%", appends: "20%", restores: "20%", values: 10, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "SoftDeletes, ReplicasAgree, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if !self.awaited_replicas.is_empty() {
            return ctx.reply(op, Answer::NotDone);
        }
        if self.completed_requests.contains(&op) {
            return ctx.reply(op, Answer::Done);
        }
        match operation {
            Operation::Read { key } => self.read(op, key, ctx),
            Operation::Audit => self.count_live_rows(op, ctx),
            Operation::Write { key, value } => self.upsert_account(op, key, value, ctx),
            Operation::Append { key, value } => self.insert_order(op, key, value, ctx),
            Operation::Delete { key } => self.delete(op, key, ctx),
            _ => match ctx.custom_request(op) {
                Some(Restore { row }) => self.restore(op, row, ctx),
                None => ctx.reply(op, Answer::NotDone),
            },
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Changed(rows) if ctx.me() == SERVER => {
                self.on_rebuild_response(from, rows, ctx);
            }
            Message::Changed(rows) => self.on_changed(rows, ctx),
            Message::Have(versions) => self.on_versions(from, &versions, ctx),
            Message::Purge(rows) => self.on_purge(rows, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Compare => self.run_anti_entropy(ctx),
            Timer::Purge => self.purge(ctx),
            Timer::Fill => self.request_rebuild(ctx),
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Rows(rows) => self.store_rows(rows),
            Record::Asked(op, rows) => {
                self.completed_requests.insert(op);
                self.store_rows(rows);
            }
            Record::Purged(rows) => rows.iter().for_each(|key| _ = self.rows.remove(key)),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() != SERVER {
            return schedule_anti_entropy(ctx);
        }
        schedule_purge(ctx);
        if self.version < version_floor(ctx) {
            self.awaited_replicas = replicas(ctx);
            self.request_rebuild(ctx);
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn declarations(config: &Config) -> Declarations {
        crate::vocabulary::declare_in(
            crate::vocabulary::sentences::SOFT_DELETES,
            events::SOFT_DELETE,
        )
        .with_placement(Placement::full(1 + config.copies))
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

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Rows(rows) | Record::Asked(_, rows) => {
                for (key, row) in rows {
                    if let Some(to) = row.refers_to {
                        facts.emit_custom(&RefersTo { row: *key, to });
                    }
                    facts.emit(match row.deleted {
                        None => Fact::Holds { key: *key, value: row.value, beside: 0 },
                        Some(_) => Fact::Lacks { key: *key },
                    });
                }
            }
            Record::Purged(rows) => {
                for &row in rows {
                    facts.emit(Fact::Lacks { key: row });
                    facts.emit_custom(&Purged { row });
                }
            }
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Changed(rows) => Topic(rows.first().map_or(0, |(_, row)| row.version)),
            Message::Have(_) | Message::Purge(_) => Topic::NONE,
        }
    }
}

/// The server's handlers for reads.
impl SoftDelete {
    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let row = self.rows.get(&key).filter(|row| is_visible(row, ctx));
        ctx.reply(op, Answer::Value(row.map_or(0, |row| row.value)));
    }

    /// Counts the live rows with a full scan, which includes deleted rows.
    fn count_live_rows(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let live = self.rows.values().filter(|row| is_visible(row, ctx)).count() as u32;
        let bytes = self.rows.values().map(Row::bytes).sum();
        let scanned = Scanned { rows: self.rows.len() as u32, live, bytes };
        ctx.reply_with(op, Answer::Value(live.into()), &scanned);
    }
}

/// The deletion filter that every read must apply.
fn is_visible(row: &Row, ctx: &mut Ctx<'_>) -> bool {
    !ctx.step(Step::FilterDeleted) || row.deleted.is_none()
}

/// The server's handlers for writes. Each write is one transaction.
impl SoftDelete {
    fn store_rows(&mut self, rows: List<(u32, Row)>) {
        for (key, row) in rows {
            self.version = self.version.max(row.version);
            self.rows.insert(key, row);
        }
    }

    fn live_row(&self, key: u32) -> Option<&Row> {
        self.rows.get(&key).filter(|row| row.deleted.is_none())
    }

    /// Returns whether another live account has this name.
    fn is_name_taken(&self, key: u32, name: i64) -> bool {
        self.rows.iter().any(|(other, row)| {
            *other != key && row.refers_to.is_none() && row.deleted.is_none() && row.value == name
        })
    }

    fn upsert_account(&mut self, op: OpId, key: u32, name: i64, ctx: &mut Ctx<'_>) {
        let is_deleted = self.rows.get(&key).is_some_and(|row| row.deleted.is_some());
        if is_deleted || self.is_name_taken(key, name) {
            return ctx.reply(op, Answer::NotDone);
        }
        let row = Row { version: 0, value: name, refers_to: None, deleted: None };
        self.commit(op, List::from([(key, row)]), ctx);
    }

    fn insert_order(&mut self, op: OpId, account: u32, number: i64, ctx: &mut Ctx<'_>) {
        if self.live_row(account).is_none() && ctx.step(Step::CheckReference) {
            return ctx.reply(op, Answer::NotDone);
        }
        let row = Row { version: 0, value: number, refers_to: Some(account), deleted: None };
        self.commit(op, List::from([(ORDER_KEY_BASE + number as u32, row)]), ctx);
    }

    fn delete(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        if self.live_row(key).is_none() {
            return ctx.reply(op, Answer::NotDone);
        }
        let marker = DeletionMarker { at: ctx.now(), with: key };
        let cascades = ctx.step(Step::DeleteReferring);
        let should_delete = |(row_key, row): &(&u32, &Row)| {
            row.deleted.is_none() && (**row_key == key || cascades && row.refers_to == Some(key))
        };
        let marked = self.rows.iter().filter(should_delete);
        let marked = marked
            .map(|(row_key, row)| (*row_key, Row { deleted: Some(marker.clone()), ..row.clone() }));
        self.commit(op, marked.collect(), ctx);
    }

    fn restore(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let deleted = self.rows.get(&key).filter(|row| row.deleted.is_some());
        let Some(name) = deleted.map(|row| row.value) else {
            return ctx.reply(op, Answer::NotDone); // Not deleted, or already purged.
        };
        if self.is_name_taken(key, name) && ctx.step(Step::CheckNameAgain) {
            return ctx.reply(op, Answer::NotDone);
        }
        let cascades = ctx.step(Step::RestoreReferring);
        let should_restore = |(row_key, row): &(&u32, &Row)| {
            let was_deleted_with_key =
                row.deleted.as_ref().is_some_and(|marker| marker.with == key);
            was_deleted_with_key && (**row_key == key || cascades)
        };
        let restored = self.rows.iter().filter(should_restore);
        let restored =
            restored.map(|(row_key, row)| (*row_key, Row { deleted: None, ..row.clone() }));
        self.commit(op, restored.collect(), ctx);
    }

    /// Commits and replicates the rows under one new version, greater than any before.
    fn commit(&mut self, op: OpId, mut rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let version = self.version.max(version_floor(ctx)) + 1;
        rows.iter_mut().for_each(|(_, row)| row.version = version);
        let record = if ctx.clients_may_retry() {
            Record::Asked(op, rows.clone())
        } else {
            Record::Rows(rows.clone())
        };
        self.apply(ctx.force(Step::ForceChange, record));
        ctx.reply(op, Answer::Done);
        ctx.broadcast(replicas(ctx), &Message::Changed(rows));
    }
}

/// Replication and anti-entropy between the server and its replicas.
impl SoftDelete {
    /// Applies newer rows without an fsync, because anti-entropy restores anything lost in a crash.
    fn on_changed(&mut self, mut rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let is_new = |(key, row): &(u32, Row)| {
            self.rows.get(key).is_none_or(|stored| stored.version < row.version)
        };
        rows.retain(is_new);
        if !rows.is_empty() {
            self.apply(ctx.write(Record::Rows(rows)));
        }
    }

    fn on_purge(&mut self, mut rows: List<u32>, ctx: &mut Ctx<'_>) {
        rows.retain(|key| self.rows.contains_key(key));
        if !rows.is_empty() {
            self.apply(ctx.write(Record::Purged(rows)));
        }
    }

    fn run_anti_entropy(&mut self, ctx: &mut Ctx<'_>) {
        schedule_anti_entropy(ctx);
        if ctx.step(Step::Compare) {
            let versions = self.rows.iter().map(|(key, row)| (*key, row.version)).collect();
            ctx.send(SERVER, Message::Have(versions));
        }
    }

    fn on_versions(&mut self, from: NodeId, remote_versions: &[(u32, u64)], ctx: &mut Ctx<'_>) {
        if !self.awaited_replicas.is_empty() {
            return; // Still recovering: a missing row does not mean that it was purged.
        }
        // `remote_versions` is sorted by key.
        let is_current = |key, version| remote_versions.binary_search(&(key, version)).is_ok();
        let newer = self.rows.iter().filter(|(key, row)| !is_current(**key, row.version));
        let newer: List<_> = newer.map(|(key, row)| (*key, row.clone())).collect();
        if !newer.is_empty() || from == SERVER {
            ctx.send(from, Message::Changed(newer));
        }
        let purged =
            remote_versions.iter().map(|(key, _)| *key).filter(|key| !self.rows.contains_key(key));
        let purged: List<u32> = purged.collect();
        if !purged.is_empty() {
            ctx.send(from, Message::Purge(purged));
        }
    }
}

/// Recovery from disk loss: the server rebuilds its table from the replicas before serving.
impl SoftDelete {
    fn request_rebuild(&mut self, ctx: &mut Ctx<'_>) {
        if !self.awaited_replicas.is_empty() {
            ctx.broadcast(self.awaited_replicas, &Message::Have(List::new()));
            ctx.set_timer(ctx.config().compare, Timer::Fill);
        }
    }

    fn on_rebuild_response(&mut self, from: NodeId, rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        if !self.awaited_replicas.contains(from) {
            return; // A duplicate response.
        }
        self.on_changed(rows, ctx);
        self.awaited_replicas.remove(from);
        if self.awaited_replicas.is_empty() {
            ctx.cancel_timer(Timer::Fill);
            self.rewrite_versions(ctx);
        }
    }

    /// Rewrites all rows with a new version, which supersedes divergent replicas and old updates
    /// still in flight.
    fn rewrite_versions(&mut self, ctx: &mut Ctx<'_>) {
        let version = version_floor(ctx) + 1;
        let rows = self.rows.iter().map(|(key, row)| (*key, Row { version, ..row.clone() }));
        let rows: List<_> = rows.collect();
        if !rows.is_empty() {
            self.apply(ctx.force(Step::ForceChange, Record::Rows(rows.clone())));
            ctx.broadcast(replicas(ctx), &Message::Changed(rows));
        }
    }
}

/// Returns an upper bound on the versions assigned before the latest disk loss.
fn version_floor(ctx: &mut Ctx<'_>) -> u64 {
    u64::from(ctx.disk_number()) << 40
}

/// Purging rows after the retention period.
impl SoftDelete {
    fn purge(&mut self, ctx: &mut Ctx<'_>) {
        schedule_purge(ctx);
        let Some(retention) = ctx.config().keep else { return };
        let now = ctx.now();
        let is_expired = |row: &Row| {
            row.deleted.as_ref().is_some_and(|marker| now.saturating_since(marker.at) >= retention)
        };
        let expired = self.rows.iter().filter(|(_, row)| is_expired(row));
        let expired: List<u32> = expired.map(|(key, _)| *key).collect();
        for &key in &expired {
            ctx.note(|| {
                let text = format!("purged {}, whose retention had expired", key_text(key));
                Work::expiry(Expired::Key(key), text)
            });
        }
        if !expired.is_empty() {
            self.apply(ctx.write(Record::Purged(expired.clone())));
            ctx.broadcast(replicas(ctx), &Message::Purge(expired));
        }
    }
}

fn replicas(ctx: &Ctx<'_>) -> NodeSet {
    (1..=ctx.config().copies).map(NodeId).collect()
}

fn schedule_anti_entropy(ctx: &mut Ctx<'_>) {
    let interval = ctx.config().compare;
    ctx.set_timer(Delay::Between(interval / 2, interval), Timer::Compare);
}

fn schedule_purge(ctx: &mut Ctx<'_>) {
    if let Some(retention) = ctx.config().keep {
        ctx.set_timer((retention / 4).max(Duration::from_millis(1)), Timer::Purge);
    }
}
