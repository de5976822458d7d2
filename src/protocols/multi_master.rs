//! Multi-master replication: every node takes writes, tells the others, and they settle conflicts.
//!
//! ```text
//!  client        m1                            m2                    client
//!    ├─ change ─▶│                              │◀──────────── change ─┤
//!    │           ● force Holds                  ● force Holds          │
//!    │◀── done ──┤                              ├────────────── done ─▶│
//!    │           ├── Changed ─────╮╭── Changed ─┤
//!    │           │◀───────────────╯╰───────────▶│   two rows of which neither had seen the other:
//!    │           ○ write Holds                  ○   what stays is the same on both
//!    │           │                              │
//!    │           ├── Compare ──────────────────▶│   now and then: what have you seen?
//!    │           │◀───────────────────── Rows ──┤   this, where we differ
//!    │           ├── Rows ─────────────────────▶│   and this you lack
//! ```
//!
//! A client waits for one master only, so writing works wherever any master does. The price is that two
//! masters may change the same row at once, and nobody asks them who was first. What they do about it is
//! the setting `conflict`:
//!
//! | | two changes at once | what it cannot do |
//! |---|---|---|
//! | `LastWriteWins` | the later clock stays | the other change is lost; a fast clock always wins |
//! | `Siblings` | both stay, for a client to reconcile | be a register: a read finds several values |
//! | `Merge` | the union of two carts | a cart that was emptied is full again |
//! | `Set` | what is added stays, what was seen goes | keep an order, or a limit |
//! | `Counter` | the sum of what each master counted | stay above zero |
//!
//! Rows travel whole, with a vector of the changes that went into them, and merging is associative,
//! commutative and idempotent (`rows.rs`): lost, late and repeated messages cost time and nothing else.
//! Sending single changes was rejected, for each would have to arrive once and in order.
//!
//! Follows DeCandia et al. (2007) for carts and siblings; Preguiça et al. (2010) for dots; Shapiro et al.
//! (2011) for counters, sets and strong eventual consistency; Kulkarni et al. (2014) for clocks.
//!
//! Each master numbers its changes, under a new name when its disk was replaced. A row remembers the requests
//! that it comes of, so a client that asks again is recognised by every master that has heard of the change.
//! One that has not heard of it yet makes it a second time. Counters and sets find that out when their rows
//! meet; elsewhere an old value may replace a later one.
//!
//! Limits: what a client has seen is remembered by the master that told it (elsewhere the client carries
//! it), so who goes to another master writes beside, not over. Masters do not change. Empty rows stay.

use crate::{
    base::{
        digest::digest,
        ids::{ClientId, NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        table::Table,
    },
    blocks::seen::{Seen, Tag, writer},
    engine::{
        ctx::{self, Delay},
        facts::{ComesOf, Fact, Facts},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{BadSetting, IdleSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{Word as _, WordInfo},
    },
};
use rows::{Done, Row, Rule, Stamp, Version, Written};
use serde::{Deserialize, Serialize};
use settings::{Clock, Conflict, Vectors};

pub use settings::Config;

// How many masters, and who wins.
pub mod settings;

// What holds under them.
mod promises;

// What a master holds of one key, and what becomes of two of them.
pub mod rows;

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// I have changed this row, and now it is so.
    Changed(u32, Row),
    /// This I have seen of each of my rows.
    Compare(List<(u32, Seen)>),
    /// What I hold where we differ.
    Rows(List<(u32, Row)>),
}

/// What survives a crash: "this is what I hold of the key".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A row, whole; one that nothing ever went into when it is forgotten.
    Holds(u32, Row),
}

/// What wakes a master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Compare with another master.
    Compare,
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// A change is on the disk of its master before its client or another master hears of it:
        /// a crash would give its number to another change, which nobody would look at.
        ForceChange => "replicas_keep",
        /// Of two writes the one with the later time stays, and not the one that comes last.
        CompareTimes => "strong_convergence",
        /// Of two writes of the same time every master keeps the same one.
        BreakTiesAlike => "strong_convergence",
        /// Changes of which neither master had seen the other both stay, where they are to.
        KeepBoth => "additions_kept",
        /// A merge of two carts comes to the same whichever of them is one's own.
        MergeAlike => "strong_convergence",
        /// Each master adds to a count of its own, which nobody else changes.
        CountApart => "counts_add_up",
        /// An empty row stays, and tells what was in it: else a master that has not heard brings it
        /// back.
        KeepTombstone => "stays_deleted",
        /// Masters compare what they hold now and then.
        Compare => "replicas_agree",
        /// A change that was made already, here or by a master that was heard of, is not made again for a
        /// client that asks again: an old value would replace a later one.
        KnowRequest => "replicas_keep",
    }
}

type Ctx<'a> = ctx::Ctx<'a, MultiMaster>;

/// One master.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MultiMaster {
    // Replayed from the log.
    rows: Table<u32, Row>,
    /// The latest time that any change was stamped with.
    latest: Stamp,
    // Lost in a crash.
    /// What each client has seen of a row, as far as this master told it.
    told: Table<(ClientId, u32), Seen>,
}

/// What a client wants of a row.
#[derive(Clone, Copy, Debug)]
enum Change {
    /// This in place of all that it holds.
    Write(i64),
    /// This besides.
    Add(i64),
    /// Nothing in it.
    Delete,
}

impl Protocol for MultiMaster {
    const NAME: &'static str = "MultiMaster";
    const SUMMARY: &'static str = "every node takes writes, and conflicts are settled afterwards";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Append, RequestKind::Delete];
    const WORDS: &'static [&'static WordInfo] = &[ComesOf::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "StrongConvergence, ReplicasAgree, StaysDeleted, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            Operation::Read { key } => self.read(op, key, ctx),
            Operation::Write { key, value } => self.change(op, key, Change::Write(value), ctx),
            Operation::Append { key, value } => self.change(op, key, Change::Add(value), ctx),
            Operation::Delete { key } => self.change(op, key, Change::Delete, ctx),
            _ => ctx.reply(op, Answer::NotDone), // Masters that do not ask each other cannot compare.
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Changed(key, row) => self.take_in(key, &row, ctx),
            Message::Compare(theirs) => self.on_compare(from, &theirs, ctx),
            Message::Rows(rows) => self.on_rows(from, rows, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Compare => self.compare(ctx),
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        let Record::Holds(key, row) = record.into_inner();
        self.latest = self.latest.max(row.latest());
        if row == Row::default() {
            self.rows.remove(&key);
        } else {
            self.rows.insert(key, row);
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        set_compare(ctx);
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

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn facts(Record::Holds(key, row): &Record, facts: &mut Facts) {
        let (key, items) = (*key, row.items());
        for (beside, value) in (0..).zip(&items) {
            facts.state(Fact::Holds { key, value: *value, beside });
        }
        if items.is_empty() {
            facts.state(Fact::Lacks { key });
        }
        facts.say(&ComesOf { changes: digest(row.seen()).fold.short() });
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Changed(key, _) => Topic(u64::from(*key) << 32),
            Message::Compare(_) | Message::Rows(_) => Topic::NONE,
        }
    }
}

/// A client asks this master, and waits for no other.
impl MultiMaster {
    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let row = self.row(key);
        if let Some(told) = self.told(op, key, ctx) {
            told.join(row.seen());
        }
        ctx.reply(op, Answer::Value(row.items().last().copied().unwrap_or(0)));
    }

    fn change(&mut self, op: OpId, key: u32, change: Change, ctx: &mut Ctx<'_>) {
        let mut row = self.row(key);
        if row.has_done(op) && ctx.step(Step::KnowRequest) {
            return ctx.reply(op, Answer::Done);
        }
        let Some((gives_way, written)) = self.effect(op, (key, &row), change, ctx) else {
            return ctx.reply(op, Answer::NotDone); // Who sets a counter would undo what others add.
        };
        let author = (writer(ctx), self.stamp(ctx));
        let tag = row.change(author, &gives_way, written, rule(ctx));
        if ctx.may_be_asked_again() {
            let added = if let Change::Add(value) = change { value } else { 0 };
            row.remember(Done { request: op, change: tag, added });
        }
        let kept = kept(row.clone(), ctx);
        self.apply(ctx.force(Step::ForceChange, Record::Holds(key, kept)));
        if let Some(told) = self.told(op, key, ctx) {
            told.add_own(tag);
        }
        ctx.reply(op, Answer::Done);
        ctx.broadcast(others(ctx), &Message::Changed(key, row));
    }

    /// What a change does to a row: which versions give way to it, and what it writes.
    fn effect(
        &mut self,
        op: OpId,
        (key, row): (u32, &Row),
        change: Change,
        ctx: &mut Ctx<'_>,
    ) -> Option<(List<Tag>, Option<Written>)> {
        let written = match change {
            Change::Write(value) => List::from([value]),
            Change::Add(value) => with(row.items(), value),
            Change::Delete => List::new(),
        };
        let written = Some(Written::Items(written));
        Some(match (ctx.config().conflict, change) {
            (Conflict::LastWriteWins, _) => (List::new(), written), // Its time decides, see `rule`.
            (Conflict::Siblings(vectors), Change::Write(_)) => {
                let told = self.told(op, key, ctx).cloned().unwrap_or_default();
                let has_seen = |version: &Version| match vectors {
                    Vectors::Plain => told.covers_all(row.seen()),
                    Vectors::Dotted => told.covers(version.tag),
                };
                (row.tags(has_seen), written)
            }
            (Conflict::Set, Change::Add(value)) => {
                let alone = Written::Items(List::from([value]));
                (row.tags(|version| version.written == alone), Some(alone))
            }
            (Conflict::Counter, Change::Add(value)) => return Some(count(row, value, ctx)),
            (Conflict::Counter, Change::Write(_) | Change::Delete) => return None,
            (_, Change::Delete) => (row.tags(|_| true), None),
            (_, Change::Write(_) | Change::Add(_)) => (row.tags(|_| true), written),
        })
    }

    /// What a client has seen of a row here; nothing is remembered where nobody asks for it.
    fn told(&mut self, op: OpId, key: u32, ctx: &Ctx<'_>) -> Option<&mut Seen> {
        let matters = matches!(ctx.config().conflict, Conflict::Siblings(_));
        matters.then(|| self.told.entry_or_default((ctx.asked_by(op), key)))
    }

    /// When a change is made. A clock that is behind is set forward by what it has seen, if it is a
    /// hybrid one, and counts on from there.
    fn stamp(&self, ctx: &mut Ctx<'_>) -> Stamp {
        let Config { conflict, clock, tick, .. } = ctx.config();
        if *conflict != Conflict::LastWriteWins {
            return Stamp::default();
        }
        let now = ctx.now().as_nanos();
        let time = now - now % tick.as_nanos();
        if *clock == Clock::HybridLogical && time <= self.latest.time {
            return Stamp { count: self.latest.count + 1, ..self.latest };
        }
        Stamp { time, count: 0 }
    }

    fn row(&self, key: u32) -> Row {
        self.rows.get(&key).cloned().unwrap_or_default()
    }
}

/// A cart with one more item.
fn with(mut items: List<i64>, item: i64) -> List<i64> {
    let place = items.partition_point(|held| *held < item);
    items.insert(place, item);
    items
}

/// Adds to a counter: to the count of this master alone.
fn count(row: &Row, value: i64, ctx: &mut Ctx<'_>) -> (List<Tag>, Option<Written>) {
    let me = writer(ctx);
    if !ctx.step(Step::CountApart) {
        let sum = row.items().first().copied().unwrap_or(0);
        return (row.tags(|_| true), Some(Written::Count(sum + value, 0)));
    }
    let (added, taken) = row.count_of(me);
    let counted = Written::Count(added + value.max(0), taken - value.min(0));
    (row.tags(|version| version.tag.writer == me), Some(counted))
}

/// What becomes of versions of which neither master had seen the other.
fn rule(ctx: &mut Ctx<'_>) -> Rule {
    match ctx.config().conflict {
        Conflict::LastWriteWins if !ctx.step(Step::CompareTimes) => Rule::LastToCome,
        Conflict::LastWriteWins if !ctx.step(Step::BreakTiesAlike) => Rule::LatestOrMine,
        Conflict::LastWriteWins => Rule::Latest,
        Conflict::Merge if !ctx.step(Step::MergeAlike) => Rule::Mine,
        Conflict::Counter => Rule::Beside,
        _ if !ctx.step(Step::KeepBoth) => Rule::Latest,
        _ => Rule::Beside,
    }
}

/// What stays of a row: all of it, though nothing be in it.
fn kept(row: Row, ctx: &mut Ctx<'_>) -> Row {
    let is_forgotten = row.is_empty() && !ctx.step(Step::KeepTombstone);
    if is_forgotten { Row::default() } else { row }
}

fn others(ctx: &Ctx<'_>) -> NodeSet {
    (0..ctx.config().masters).map(NodeId).filter(|node| *node != ctx.me()).collect()
}

/// Another master has changed a row, or holds it otherwise.
impl MultiMaster {
    /// No force here: should a crash lose it, it comes again.
    fn take_in(&mut self, key: u32, theirs: &Row, ctx: &mut Ctx<'_>) {
        let mut row = self.row(key);
        row.merge(theirs, rule(ctx));
        if ctx.config().conflict == Conflict::Set {
            row.drop_repeated();
        }
        let kept = kept(row, ctx);
        if kept != *self.rows.get(&key).unwrap_or(&Row::default()) {
            self.apply(ctx.write(Record::Holds(key, kept)));
        }
    }

    fn compare(&mut self, ctx: &mut Ctx<'_>) {
        set_compare(ctx);
        let others = others(ctx);
        if others.is_empty() || !ctx.step(Step::Compare) {
            return;
        }
        let drawn = ctx.choose("peer", Topic::NONE, others.len().into());
        let peer = others.iter().nth(drawn as usize).expect("it is one of them");
        let seen = self.rows.iter().map(|(key, row)| (*key, row.seen().clone()));
        ctx.send(peer, Message::Compare(seen.collect()));
    }

    fn on_compare(&mut self, from: NodeId, theirs: &[(u32, Seen)], ctx: &mut Ctx<'_>) {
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
        let none = Row::default();
        let differing = keys.into_iter().filter_map(|key| {
            let row = self.rows.get(&key).unwrap_or(&none);
            let place = theirs.binary_search_by_key(&key, |(of, _)| *of).ok();
            (place.map(|place| &theirs[place].1) != Some(row.seen())).then(|| (key, row.clone()))
        });
        let rows: List<_> = differing.collect();
        if !rows.is_empty() {
            ctx.send(from, Message::Rows(rows));
        }
    }

    /// Takes in what the other has seen, and gives back what it has not.
    fn on_rows(&mut self, from: NodeId, rows: List<(u32, Row)>, ctx: &mut Ctx<'_>) {
        let mut lacking = List::new();
        for (key, theirs) in rows {
            self.take_in(key, &theirs, ctx);
            let row = self.rows.get(&key).filter(|row| !theirs.seen().covers_all(row.seen()));
            lacking.extend(row.map(|row| (key, row.clone())));
        }
        if !lacking.is_empty() {
            ctx.send(from, Message::Rows(lacking));
        }
    }
}

fn set_compare(ctx: &mut Ctx<'_>) {
    let pause = ctx.config().compare;
    ctx.set_timer(Delay::Between(pause / 2, pause), Timer::Compare);
}
