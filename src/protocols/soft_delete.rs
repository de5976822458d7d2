//! Soft deletes: a deleted row is marked and stays, can be restored, and is purged later.
//!
//! ```text
//!  client       server                                 copy × N
//!    ├─ delete ──▶│ mark the row, and all that refers to it
//!    │            ● force Rows                           │   one transaction
//!    │◀─── done ──┤                                      │
//!    │            ├── Changed ──────────────────────────▶○ write Rows
//!    ├─ read ────▶│ leave out what is marked             │
//!    ├─ restore ─▶│ is its name still free? unmark them all
//!    │            ● force Rows                           │
//!    │            │◀──────────────────────────── Have ───┤   now and then: these versions
//!    │            ├── Changed, Purge ───────────────────▶○
//!    │            │ marked for longer than `keep`:       │
//!    │            ○ write Purged ── Purge ──────────────▶○
//! ```
//!
//! The table holds accounts, each with a name that no other has, and orders that refer to accounts. To
//! delete is to write a mark, so it can be taken back. The price is paid by everybody else: every reader
//! has to leave marked rows out, every rule about rows has to say which rows it means, and the table grows
//! with what is not there any more.
//!
//! Marks in a column were chosen over a second table of deleted rows, which needs no filter: but then each
//! reference has to be moved, too, and people ask about the column. Hard deletes and what brings rows back
//! are in `quorum.rs` and `multi_master.rs`, where every node takes writes.
//!
//! A server whose disk was replaced first takes in what every copy has, and then gives all of it new versions.
//! What it had told to no copy is lost.
//!
//! This file is long because a pattern is one file; it reads from requests to copies.
//!
//! Limits: one server writes. Requests are remembered for ever, where clients ask again. An account that is
//! deleted cannot be made anew before it is purged.

use crate::{
    base::{
        ids::{NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        table::{Set, Table},
        time::{Duration, Time},
    },
    engine::{
        ctx::{self, Delay},
        facts::{Fact, Facts, Purged, RefersTo, Restore, Scanned},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{BadSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{Word as _, WordInfo},
    },
};
use serde::{Deserialize, Serialize};

pub use settings::Config;

// How many copies, and how long deleted rows are kept.
pub mod settings;

// What holds under them.
mod promises;

/// The server is the first node.
const SERVER: NodeId = NodeId(0);
/// Orders are rows behind all accounts: each has the number that its client gave it.
const ORDERS: u32 = 1 << 30;

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// These rows are so now.
    Changed(List<(u32, Row)>),
    /// I have these versions of these rows. From a server that has none: what have you?
    Have(List<(u32, u64)>),
    /// These rows are gone.
    Purge(List<u32>),
}

/// A row: an account, or an order that refers to one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    version: u64,
    /// The name of an account, the number of an order.
    value: i64,
    refers_to: Option<u32>,
    deleted: Option<Mark>,
}

impl Row {
    /// What it takes in a table: key, version, value and reference, and the mark if it has one.
    fn bytes(&self) -> u64 {
        4 + 8 + 8 + 4 + if self.deleted.is_some() { 8 + 4 } else { 0 }
    }
}

/// When a row was deleted, and with which one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    at: Time,
    with: u32,
}

/// What survives a crash. One record is one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// These rows are so now.
    Rows(List<(u32, Row)>),
    /// These rows are gone for good.
    Purged(List<u32>),
    /// These rows are so now, as was asked for; the request may come again.
    Asked(OpId, List<(u32, Row)>),
}

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// At a copy: compare with the server.
    Compare,
    /// At the server: some rows may have been deleted long ago.
    Purge,
    /// At the server, on a new disk: some copy has not said what it has.
    Fill,
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// A change is on disk before anybody hears of it: a crash would give its version to another.
        ForceChange => "replicas_agree",
        /// A reader leaves out rows that are marked as deleted.
        FilterDeleted => "soft_delete.unseen",
        /// An order is taken only while its account is there, in the same transaction.
        CheckReference => "soft_delete.references",
        /// What refers to a row is deleted with it.
        DeleteReferring => "soft_delete.references",
        /// What was deleted with a row is restored with it.
        RestoreReferring => "soft_delete.whole",
        /// A row that is restored asks again whether its name is free: another may have it by now.
        CheckNameAgain => "soft_delete.unique",
        /// Copies compare what they have with the server now and then.
        Compare => "replicas_agree",
    }
}

type Ctx<'a> = ctx::Ctx<'a, SoftDelete>;

/// One node: the server, or a copy.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SoftDelete {
    // Replayed from the log.
    rows: Table<u32, Row>,
    /// The greatest version that any row ever had.
    version: u64,
    /// What was done, where clients ask again.
    done: Set<OpId>,
    // Lost in a crash.
    /// The copies that have not said what they have, to a server on a new disk.
    awaited: NodeSet,
}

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
    const WORDS: &'static [&'static WordInfo] = &[RefersTo::INFO, Purged::INFO, Scanned::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", reads: "20%", appends: "20%", restores: "20%", values: 10, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "SoftDeletes, ReplicasAgree, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if !self.awaited.is_empty() {
            return ctx.reply(op, Answer::NotDone);
        }
        if self.done.contains(&op) {
            return ctx.reply(op, Answer::Done);
        }
        match operation {
            Operation::Read { key } => self.read(op, key, ctx),
            Operation::Audit => self.count(op, ctx),
            Operation::Write { key, value } => self.name(op, key, value, ctx),
            Operation::Append { key, value } => self.order(op, key, value, ctx),
            Operation::Delete { key } => self.delete(op, key, ctx),
            _ => match ctx.asked(op) {
                Some(Restore { row }) => self.restore(op, row, ctx),
                None => ctx.reply(op, Answer::NotDone),
            },
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Changed(rows) if ctx.me() == SERVER => self.on_filled(from, rows, ctx),
            Message::Changed(rows) => self.on_changed(rows, ctx),
            Message::Have(versions) => self.on_have(from, &versions, ctx),
            Message::Purge(rows) => self.on_purge(rows, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Compare => self.compare(ctx),
            Timer::Purge => self.purge(ctx),
            Timer::Fill => self.fill(ctx),
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Rows(rows) => self.hold(rows),
            Record::Asked(op, rows) => {
                self.done.insert(op);
                self.hold(rows);
            }
            Record::Purged(rows) => rows.iter().for_each(|key| _ = self.rows.remove(key)),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() != SERVER {
            return set_compare(ctx);
        }
        set_purge(ctx);
        if self.version < versions_before(ctx) {
            self.awaited = copies(ctx);
            self.fill(ctx);
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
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
                        facts.say(&RefersTo { row: *key, to });
                    }
                    facts.state(match row.deleted {
                        None => Fact::Holds { key: *key, value: row.value, beside: 0 },
                        Some(_) => Fact::Lacks { key: *key },
                    });
                }
            }
            Record::Purged(rows) => {
                for &row in rows {
                    facts.state(Fact::Lacks { key: row });
                    facts.say(&Purged { row });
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

/// Readers.
impl SoftDelete {
    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let row = self.rows.get(&key).filter(|row| is_shown(row, ctx));
        ctx.reply(op, Answer::Value(row.map_or(0, |row| row.value)));
    }

    /// Looks at every row, deleted or not.
    fn count(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let live = self.rows.values().filter(|row| is_shown(row, ctx)).count() as u32;
        let bytes = self.rows.values().map(Row::bytes).sum();
        let scanned = Scanned { rows: self.rows.len() as u32, live, bytes };
        ctx.reply_with(op, Answer::Value(live.into()), &scanned);
    }
}

/// The filter that every reader needs, and that one forgets.
fn is_shown(row: &Row, ctx: &mut Ctx<'_>) -> bool {
    !ctx.step(Step::FilterDeleted) || row.deleted.is_none()
}

/// Writers. Each makes one transaction out of what it finds.
impl SoftDelete {
    fn hold(&mut self, rows: List<(u32, Row)>) {
        for (key, row) in rows {
            self.version = self.version.max(row.version);
            self.rows.insert(key, row);
        }
    }

    fn live(&self, key: u32) -> Option<&Row> {
        self.rows.get(&key).filter(|row| row.deleted.is_none())
    }

    /// Whether another account has a name. One that is deleted has given it up.
    fn is_taken(&self, key: u32, name: i64) -> bool {
        self.rows.iter().any(|(other, row)| {
            *other != key && row.refers_to.is_none() && row.deleted.is_none() && row.value == name
        })
    }

    fn name(&mut self, op: OpId, key: u32, name: i64, ctx: &mut Ctx<'_>) {
        let is_deleted = self.rows.get(&key).is_some_and(|row| row.deleted.is_some());
        if is_deleted || self.is_taken(key, name) {
            return ctx.reply(op, Answer::NotDone);
        }
        let row = Row { version: 0, value: name, refers_to: None, deleted: None };
        self.commit(op, List::from([(key, row)]), ctx);
    }

    fn order(&mut self, op: OpId, account: u32, number: i64, ctx: &mut Ctx<'_>) {
        if self.live(account).is_none() && ctx.step(Step::CheckReference) {
            return ctx.reply(op, Answer::NotDone);
        }
        let row = Row { version: 0, value: number, refers_to: Some(account), deleted: None };
        self.commit(op, List::from([(ORDERS + number as u32, row)]), ctx);
    }

    fn delete(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        if self.live(key).is_none() {
            return ctx.reply(op, Answer::NotDone);
        }
        let mark = Mark { at: ctx.now(), with: key };
        let with_referring = ctx.step(Step::DeleteReferring);
        let goes = |(of, row): &(&u32, &Row)| {
            row.deleted.is_none() && (**of == key || with_referring && row.refers_to == Some(key))
        };
        let marked = self.rows.iter().filter(goes);
        let marked =
            marked.map(|(of, row)| (*of, Row { deleted: Some(mark.clone()), ..row.clone() }));
        self.commit(op, marked.collect(), ctx);
    }

    fn restore(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let deleted = self.rows.get(&key).filter(|row| row.deleted.is_some());
        let Some(name) = deleted.map(|row| row.value) else {
            return ctx.reply(op, Answer::NotDone); // It is there, or gone for good.
        };
        if self.is_taken(key, name) && ctx.step(Step::CheckNameAgain) {
            return ctx.reply(op, Answer::NotDone);
        }
        let with_referring = ctx.step(Step::RestoreReferring);
        let comes = |(of, row): &(&u32, &Row)| {
            let went = row.deleted.as_ref().is_some_and(|mark| mark.with == key);
            went && (**of == key || with_referring)
        };
        let back = self.rows.iter().filter(comes);
        let back = back.map(|(of, row)| (*of, Row { deleted: None, ..row.clone() }));
        self.commit(op, back.collect(), ctx);
    }

    /// All rows of a transaction have one version, greater than any before.
    fn commit(&mut self, op: OpId, mut rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let version = self.version.max(versions_before(ctx)) + 1;
        rows.iter_mut().for_each(|(_, row)| row.version = version);
        let record = if ctx.may_be_asked_again() {
            Record::Asked(op, rows.clone())
        } else {
            Record::Rows(rows.clone())
        };
        self.apply(ctx.force(Step::ForceChange, record));
        ctx.reply(op, Answer::Done);
        ctx.broadcast(copies(ctx), &Message::Changed(rows));
    }
}

/// Copies follow.
impl SoftDelete {
    /// No force here: what a crash takes comes again.
    fn on_changed(&mut self, mut rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let is_new = |(key, row): &(u32, Row)| {
            self.rows.get(key).is_none_or(|held| held.version < row.version)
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

    fn compare(&mut self, ctx: &mut Ctx<'_>) {
        set_compare(ctx);
        if ctx.step(Step::Compare) {
            let versions = self.rows.iter().map(|(key, row)| (*key, row.version)).collect();
            ctx.send(SERVER, Message::Have(versions));
        }
    }

    fn on_have(&mut self, from: NodeId, theirs: &[(u32, u64)], ctx: &mut Ctx<'_>) {
        if !self.awaited.is_empty() {
            return; // What this server lacks is not gone: it has still to come.
        }
        let version =
            |key: u32| theirs.iter().find(|(of, _)| *of == key).map(|(_, version)| *version);
        let newer = self.rows.iter().filter(|(key, row)| version(**key) != Some(row.version));
        let newer: List<_> = newer.map(|(key, row)| (*key, row.clone())).collect();
        if !newer.is_empty() || from == SERVER {
            ctx.send(from, Message::Changed(newer));
        }
        let gone = theirs.iter().map(|(key, _)| *key).filter(|key| !self.rows.contains_key(key));
        let gone: List<u32> = gone.collect();
        if !gone.is_empty() {
            ctx.send(from, Message::Purge(gone));
        }
    }
}

/// A server on a new disk takes in what its copies have, before it serves anybody.
impl SoftDelete {
    fn fill(&mut self, ctx: &mut Ctx<'_>) {
        if !self.awaited.is_empty() {
            ctx.broadcast(self.awaited, &Message::Have(List::new()));
            ctx.set_timer(ctx.config().compare, Timer::Fill);
        }
    }

    fn on_filled(&mut self, from: NodeId, rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        if !self.awaited.contains(from) {
            return; // It says so for the second time.
        }
        self.on_changed(rows, ctx);
        self.awaited.remove(from);
        if self.awaited.is_empty() {
            ctx.cancel_timer(Timer::Fill);
            self.renew(ctx);
        }
    }

    /// Copies may differ in what the old disk had told them, and some of it is still on its way: the same
    /// rows in new versions replace all that.
    fn renew(&mut self, ctx: &mut Ctx<'_>) {
        let version = versions_before(ctx) + 1;
        let rows = self.rows.iter().map(|(key, row)| (*key, Row { version, ..row.clone() }));
        let rows: List<_> = rows.collect();
        if !rows.is_empty() {
            self.apply(ctx.force(Step::ForceChange, Record::Rows(rows.clone())));
            ctx.broadcast(copies(ctx), &Message::Changed(rows));
        }
    }
}

/// Versions that were given on disks before this one are at most this.
fn versions_before(ctx: &mut Ctx<'_>) -> u64 {
    u64::from(ctx.disk_number()) << 40
}

/// What was deleted long ago is gone for good.
impl SoftDelete {
    fn purge(&mut self, ctx: &mut Ctx<'_>) {
        set_purge(ctx);
        let Some(keep) = ctx.config().keep else { return };
        let now = ctx.now();
        let is_old = |row: &Row| {
            row.deleted.as_ref().is_some_and(|mark| now.saturating_since(mark.at) >= keep)
        };
        let old = self.rows.iter().filter(|(_, row)| is_old(row));
        let old: List<u32> = old.map(|(key, _)| *key).collect();
        if !old.is_empty() {
            self.apply(ctx.write(Record::Purged(old.clone())));
            ctx.broadcast(copies(ctx), &Message::Purge(old));
        }
    }
}

fn copies(ctx: &Ctx<'_>) -> NodeSet {
    (1..=ctx.config().copies).map(NodeId).collect()
}

fn set_compare(ctx: &mut Ctx<'_>) {
    let pause = ctx.config().compare;
    ctx.set_timer(Delay::Between(pause / 2, pause), Timer::Compare);
}

fn set_purge(ctx: &mut Ctx<'_>) {
    if let Some(keep) = ctx.config().keep {
        ctx.set_timer((keep / 4).max(Duration::from_millis(1)), Timer::Purge);
    }
}
