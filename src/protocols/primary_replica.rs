//! Primary and replicas: one node takes all writes, the others copy its log and can answer reads.
//!
//! ```text
//!  client      primary                                  replica × N-1
//!    ├─ write ──▶│                                          │
//!    │           ● force Logged                             │
//!    │           ├── Ship ─────────────────────────────────▶│
//!    │           │                                          ● force Copied
//!    │           │◀──────────────────────────────── Held ───┤
//!    │◀── done ──┤  asynchronous: after its own force       │
//!    │           │  semi-synchronous: after one Held        │
//!    │           │  synchronous: after all of them          │
//!    │           │                                          │  who follows a new primary, or is back:
//!    │           ├── Ship ─────────────────────────────────▶│
//!    │           │◀─────────────────────────────── Join ────┤  this is my log
//!    │           ├── Fill ─────────────────────────────────▶│  we agree up to 5: cut the rest, take mine
//!    ├─ read ───────────────────────────────────────────────▶  once it has what the primary had then
//! ```
//!
//! What is acknowledged late is safe and slow; what is acknowledged early is lost with the primary.
//! Replicas that answer reads spread the load, and are behind. A client that carries the position of
//! what it has seen, its *token*, is never shown anything older.
//!
//! A failover needs three things that look optional. Somebody must decide that the primary is gone,
//! and that takes a majority, because one observer may be the one who is cut off. The new primary must
//! have every acknowledged write, so it hears the others and takes the newest log. And the old one
//! must be *fenced*: nodes that have promised a newer term take nothing from it, it serves only as
//! long as a majority lets it, and when it is back it cuts what nobody else has. `failover.rs` tells
//! how.
//!
//! Follows Oki & Liskov (1988), Viewstamped Replication, for terms and logs; Gray & Reuter (1993),
//! section 12.6, for what a pair of nodes may lose; Terry and others (1994) for tokens.
//!
//! Electing the primary among the replicas themselves was rejected: with two nodes that hold data
//! nobody has a majority, and then a third party decides.
//!
//! Limits: a node that has lost its disk looks like a new one, so it may not be the only one that had
//! a write; nobody joins besides those who are there from the start; the log is kept for ever.
//!
//! This file is long because the copying of the log is read in one piece, from the client to the replica.

use crate::base::order::Order as _;
use crate::{
    base::{
        ids::{Lsn, NodeId, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        table::Table,
        time::Time,
    },
    engine::{
        ctx,
        facts::{Fact, Facts},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{
            Alternative, BadSetting, Logged, Placement, Protocol, SufficientCore, Tolerance,
        },
        requests::RequestKind,
        words::{Word as _, WordInfo, patterns::Leads},
    },
};
use failover::Candidacy;
use log::{Entries, Entry, History, Log, Position, Tail, Term};
use serde::{Deserialize, Serialize};
use settings::{Failover, Reads};

pub use settings::Config;

// Who has a write before it is acknowledged, who answers reads, who decides on a failover.
pub mod settings;

// What holds under them.
mod promises;

// Changes in order, and which primary wrote them.
pub mod log;

// Monitors, leases, candidates, fences.
mod failover;

/// More entries than these are not sent in one message to who copies the log.
const SHIPMENT_MAX: usize = 64;

/// One variant per arrow: first those that copy the log, then those that change the primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// This comes next, and I am alive.
    Ship(Shipment),
    /// My log is equal to yours up to here, on disk.
    Held(Term, Lsn),
    /// I follow you, and this is my log.
    Join(Term, History),
    /// This makes it equal to mine.
    Fill(Term, Tail),
    /// To a monitor: may I lead this term? So I ask.
    Ask(Term, Asked),
    /// You may, for a while from when you asked that.
    Agreed(Term, Asked),
    /// To all that hold data: follow nobody of an older term. This is my log.
    Fence(Term, History),
    /// I follow nobody older. My log is so new, and this would make yours equal to it.
    Stands(Term, Position, Tail),
    /// There is a newer term than yours.
    Superseded(Term),
}

/// Which question to the monitors it is. The start of the node and the number since then tell it from all
/// others, and say which of two is newer: a message may come from before a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Question {
    start: Time,
    number: u32,
}

impl Question {
    fn is_none(&self) -> bool {
        self.number == 0
    }
}

/// A question, and when it was asked on the clock of the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Asked(Question, Time);

/// What the primary sends to each of the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipment {
    term: Term,
    after: Lsn,
    entries: Entries,
    /// Up to here it may be shown; nothing until the primary is sure of it.
    committed: Option<Lsn>,
    /// The newest question of the primary: what is older does not show that it is alive. Without monitors
    /// there is none, and nothing to tell.
    #[serde(default, skip_serializing_if = "Question::is_none")]
    question: Question,
}

/// What survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// "As primary I add this to my log."
    Logged(Lsn, Entry),
    /// The same, where a new primary has found nothing: it is the first change of all, whatever an
    /// older primary has logged meanwhile.
    Opened(Entry),
    /// "I have copied this, behind that position."
    Copied(Lsn, Entries),
    /// "In place of the end of my log I have that of another one." Then what the keys that were cut
    /// had held before.
    Replaced(Tail, Vec<(u32, i64)>),
    /// "I follow nobody of an older term."
    Promised(Term),
    /// "I lead this term, with all that is in my log up to here."
    Leads(Term, Lsn),
    /// A monitor: "That node leads this term."
    Granted(Term, NodeId),
    /// "Since I was started I ask monitors under this number": the time on its clock, and always more
    /// than the last one.
    Started(Time),
}

/// What wakes a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Say again what was not answered.
    Beat,
    /// Nothing was heard of a primary, or of those who let this node be one.
    Suspect,
    /// A monitor has heard nothing of the primary.
    Silence,
    /// The operator makes this node the primary.
    Promote,
    /// What monitors agreed to when this question was asked is over, whatever the clock says.
    Expire(u32),
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// The primary has a write on disk before it acknowledges or ships it.
        ForceLog => "linearizable",
        /// What a replica or a monitor says is on its disk.
        ForceAnswer => "takeover.acknowledged",
        /// A write is acknowledged once as many others have it as the settings demand.
        AwaitReplicas => "takeover.acknowledged",
        /// A retried write is recognised by its request and not done twice.
        RecogniseRetry => "linearizable",
        /// A node that was started answers no read before it has what the primary had then.
        FillFirst => "staleness.time",
        /// A replica that is behind what the client has seen sends it to the primary.
        HonourToken => "sessions.monotonic_reads",
        /// A node that follows another primary cuts what that one does not have.
        CutTail => "replicas_agree",
        /// It takes a majority of monitors to replace the primary.
        AwaitMajority => "one_primary",
        /// Who has promised a newer term takes nothing from an older primary.
        Fence => "takeover.acknowledged",
        /// The new primary takes over the newest log among those that it hears.
        TakeNewest => "takeover.acknowledged",
        /// The primary serves only while a majority of monitors has promised not to replace it.
        HoldLease => "linearizable",
    }
}

type Ctx<'a> = ctx::Ctx<'a, PrimaryReplica>;

/// One node: primary, replica or monitor.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PrimaryReplica {
    // Replayed from the log.
    log: Log,
    /// It follows nobody of an older one.
    term: Term,
    /// The newest that it has led.
    led: Term,
    /// Of a monitor: who leads.
    granted: (Term, NodeId),
    /// No earlier start of this node has this number.
    started: Time,
    // Lost in a crash.
    duty: Duty,
    /// Whom clients are sent to.
    primary: Option<NodeId>,
    /// The term whose primary has all that this log has.
    joined: Option<Term>,
    /// Up to here the log may be shown.
    committed: Lsn,
    /// Whether it has all that could be shown when it joined.
    is_filled: bool,
    /// Requests that come while nobody is known to serve.
    early: Vec<(OpId, Operation)>,
    office: Office,
    candidacy: Candidacy,
    /// The last question that each monitor has agreed to.
    agreed: Table<NodeId, Asked>,
    /// How many questions there were since the start, and how many of them are over.
    asks: u32,
    expired: u32,
    /// The newest question of each node that was heard of. Older ones say nothing of who is alive.
    heard: Table<NodeId, Question>,
    /// Of a monitor: whether the primary has been silent for long.
    is_silent: bool,
}

/// What a node does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
enum Duty {
    /// Copies the log of the primary.
    #[default]
    Follows,
    /// Wants to become the primary.
    Stands,
    /// Is the primary.
    Leads,
}

/// What a primary knows.
#[derive(Clone, Debug, Default, Serialize)]
struct Office {
    /// Its log when it began: it serves once enough others have that.
    began: Lsn,
    /// Up to where each of the others has the log.
    held: Table<NodeId, Lsn>,
    /// Writes that are acknowledged once enough others have them.
    waiting: List<(Lsn, OpId)>,
}

impl Protocol for PrimaryReplica {
    const NAME: &'static str = "PrimaryReplica";
    const SUMMARY: &'static str = "registers on a primary and replicas that copy its log";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Read, RequestKind::Write];
    const WORDS: &'static [&'static WordInfo] = &[Leads::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", keys: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable, Progress";
    const ALTERNATIVES: &'static [Alternative] = &[
        Alternative {
            settings: &[("replication", "SemiSynchronous")],
            called: "semi-synchronous replication",
        },
        Alternative { settings: &[("reads", "Token")], called: "reads by token" },
    ];
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            _ if self.duty == Duty::Leads => self.serve(op, operation, ctx),
            Operation::Read { key } if ctx.config().reads != Reads::Primary => {
                self.read_copy(op, key, ctx);
            }
            _ => self.refer(op, operation, ctx),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Ship(shipment) => self.on_ship(from, shipment, ctx),
            Message::Held(term, upto) => self.on_held(from, term, upto, ctx),
            Message::Join(term, history) => self.on_join(from, term, &history, ctx),
            Message::Fill(term, tail) => self.on_fill(from, term, tail, ctx),
            Message::Ask(term, asked) => self.on_ask(from, term, asked, ctx),
            Message::Agreed(term, asked) => self.on_agreed(from, term, asked, ctx),
            Message::Fence(term, history) => self.on_fence(from, term, &history, ctx),
            Message::Stands(term, position, tail) => {
                self.on_stands(from, term, (position, tail), ctx);
            }
            Message::Superseded(term) => self.on_superseded(from, term, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Beat => self.beat(ctx),
            Timer::Suspect => self.suspect(ctx),
            Timer::Silence => self.is_silent = true,
            Timer::Promote => self.promote(ctx),
            Timer::Expire(question) => self.expired = question,
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Logged(_, entry) | Record::Opened(entry) => self.log.push(entry),
            Record::Copied(_, entries) => {
                entries.0.into_iter().for_each(|entry| self.log.push(entry));
            }
            Record::Replaced(tail, _) => self.log.replace(tail),
            Record::Promised(term) => self.term = term,
            Record::Leads(term, _) => {
                (self.term, self.led) = (term, term);
                self.log.begin(term);
            }
            Record::Granted(term, node) => self.granted = (term, node),
            Record::Started(start) => self.started = start,
        }
    }

    /// After replay: who led the newest term that it knows goes on, and asks whether it may.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.config().monitors().contains(ctx.me()) {
            return self.hear_primary(ctx);
        }
        if self.led == self.term {
            return self.lead(ctx);
        }
        self.primary = Some(FIRST);
        Self::watch(ctx);
        if let Failover::ByHand { to, after } = ctx.config().failover
            && ctx.me().0 + 1 == to
        {
            ctx.set_timer(after, Timer::Promote);
        }
    }

    /// The first node leads the first term, and all know that.
    fn new(_: &Config, me: NodeId) -> Self {
        let led = if me == FIRST { Term(1) } else { Term(0) };
        Self { term: Term(1), led, granted: (Term(1), FIRST), ..Self::default() }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn sufficient_core(config: &Config) -> SufficientCore {
        config.sufficient_core()
    }

    fn tolerance(_: &Config) -> Tolerance {
        Config::tolerance()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Logged(lsn, entry) => state_logged(*lsn, *entry, facts),
            Record::Opened(entry) => {
                facts.state(Fact::Recovered(0));
                state_logged(Lsn(1), *entry, facts);
            }
            Record::Copied(after, entries) => state_copied(*after, &entries.0, facts),
            Record::Replaced(tail, undone) => {
                for &(key, value) in undone {
                    facts.state(Fact::Holds { key, value, beside: 0 });
                }
                state_copied(tail.after, &tail.entries.0, facts);
            }
            Record::Leads(term, last) => {
                facts.say(&Leads { term: term.0 });
                facts.state(Fact::Recovered(u64::from(last.0)));
            }
            Record::Promised(_) | Record::Granted(..) | Record::Started(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Ship(shipment) => Topic(u64::from(shipment.after.0)),
            Message::Held(_, upto) => Topic(u64::from(upto.0)),
            _ => Topic::NONE,
        }
    }

    fn waiting(&self) -> Option<String> {
        if let Some((lsn, op)) = self.office.waiting.first() {
            return Some(format!("others to have all up to {lsn}, for {op}"));
        }
        let (op, _) = self.early.first()?;
        Some(format!("a primary that serves, for {op}"))
    }
}

/// The primary of the first term.
const FIRST: NodeId = NodeId(0);

fn state_logged(lsn: Lsn, Entry { key, value, .. }: Entry, facts: &mut Facts) {
    let lsn = u64::from(lsn.0);
    facts.state(Fact::Logged { lsn, key, value });
    facts.state(Fact::Synced(lsn));
    facts.state(Fact::Holds { key, value, beside: 0 });
}

fn state_copied(after: Lsn, entries: &[Entry], facts: &mut Facts) {
    for (lsn, &Entry { key, value, .. }) in (u64::from(after.0) + 1..).zip(entries) {
        facts.state(Fact::Applied(lsn));
        facts.state(Fact::Holds { key, value, beside: 0 });
    }
}

/// The primary serves.
impl PrimaryReplica {
    /// At first, and after each failover, it waits until it is sure of its office.
    fn serve(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if !self.may_serve(ctx) {
            return self.early.push((op, operation));
        }
        match operation {
            Operation::Read { key } => self.answer_read(op, key, ctx),
            Operation::Write { key, value } => self.write(Entry { op, key, value }, ctx),
            _ => ctx.reply(op, Answer::NotDone),
        }
    }

    fn may_serve(&self, ctx: &mut Ctx<'_>) -> bool {
        self.committed >= self.office.began && self.has_lease(ctx)
    }

    fn answer_read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let (value, written) = self.log.read(key, self.committed);
        ctx.reply_seen(op, Answer::Value(value), written.token());
    }

    fn write(&mut self, entry: Entry, ctx: &mut Ctx<'_>) {
        let known = self.log.place(entry.op).filter(|_| ctx.step(Step::RecogniseRetry));
        let next = self.log.last().next();
        self.office.waiting.push((known.unwrap_or(next), entry.op));
        if known.is_none() {
            let opens = self.log.last() == Lsn(0) && self.led > Term(1);
            let record = if opens { Record::Opened(entry) } else { Record::Logged(next, entry) };
            self.apply(ctx.force(Step::ForceLog, record));
            ctx.config().others(ctx.me()).iter().for_each(|other| self.ship(other, ctx));
        }
        self.advance(ctx);
    }

    /// Everything that this node may not have, or only that this one is alive.
    fn ship(&self, to: NodeId, ctx: &mut Ctx<'_>) {
        let after = self.office.held.get(&to).copied().unwrap_or(self.log.last());
        let (term, began) = (self.led, self.office.began);
        let committed = Some(self.committed).filter(|committed| *committed >= began);
        let (entries, question) = (self.log.after(after, SHIPMENT_MAX), self.question());
        ctx.send(to, Message::Ship(Shipment { term, after, entries, committed, question }));
    }

    fn on_held(&mut self, from: NodeId, term: Term, upto: Lsn, ctx: &mut Ctx<'_>) {
        if self.duty != Duty::Leads || term != self.led {
            return;
        }
        let last = self.log.last();
        let held = self.office.held.entry_or_default(from);
        *held = upto.min(last).max(*held);
        if held.0 as usize + SHIPMENT_MAX <= last.0 as usize {
            self.ship(from, ctx); // It copies what was there before it joined.
        }
        self.advance(ctx);
    }

    /// What enough nodes have is safe. What was there before this term is so only together with the
    /// term itself: else a node with a newer term could take it back.
    fn advance(&mut self, ctx: &mut Ctx<'_>) {
        let needed = ctx.config().copies_min();
        let mut held: List<Lsn> = self.office.held.values().copied().collect();
        held.order();
        let safe = match held.len().checked_sub(needed) {
            _ if needed == 0 || !ctx.step(Step::AwaitReplicas) => self.log.last(),
            Some(place) => held[place],
            None => return,
        };
        if safe < self.office.began {
            return;
        }
        self.committed = self.committed.max(safe);
        let waiting = std::mem::take(&mut self.office.waiting);
        for (lsn, op) in waiting {
            if lsn <= self.committed {
                ctx.reply_seen(op, Answer::Done, self.log.written(lsn).token());
            } else {
                self.office.waiting.push((lsn, op));
            }
        }
        self.serve_early(ctx);
    }

    /// Whoever came while nobody served is served, or sent to who does.
    fn serve_early(&mut self, ctx: &mut Ctx<'_>) {
        let may = match self.duty {
            Duty::Leads => !self.early.is_empty() && self.may_serve(ctx),
            Duty::Follows | Duty::Stands => self.primary.is_some(),
        };
        if may {
            for (op, operation) in std::mem::take(&mut self.early) {
                self.on_request(op, operation, ctx);
            }
        }
    }
}

/// The others copy its log.
impl PrimaryReplica {
    fn on_ship(&mut self, from: NodeId, shipment: Shipment, ctx: &mut Ctx<'_>) {
        let Shipment { term, after, entries, committed, question } = shipment;
        let is_old = term < self.term;
        if is_old && (self.duty == Duty::Leads || ctx.step(Step::Fence)) {
            return ctx.send(from, Message::Superseded(self.term));
        }
        self.follow(from, term, question, ctx);
        let last = self.log.last();
        if self.joined != Some(term) || after > last {
            self.joined = None;
            return ctx.send(from, Message::Join(term, self.log.history()));
        }
        let new = entries.0.into_iter().skip((last.0 - after.0) as usize).collect::<List<_>>();
        if !new.is_empty() {
            self.apply(ctx.force(Step::ForceAnswer, Record::Copied(last, Entries(new))));
        }
        let last = self.log.last();
        if let Some(committed) = committed {
            self.committed = self.committed.max(committed.min(last));
            self.is_filled |= last >= committed;
        }
        ctx.send(from, Message::Held(term, last));
    }

    /// The primary compares the two logs.
    fn on_join(&mut self, from: NodeId, term: Term, history: &History, ctx: &mut Ctx<'_>) {
        if self.duty == Duty::Leads && term == self.led {
            let tail = self.log.tail_for(history, SHIPMENT_MAX);
            ctx.send(from, Message::Fill(term, tail));
        }
    }

    /// What was made for the log as it was before is out of date.
    fn on_fill(&mut self, from: NodeId, term: Term, tail: Tail, ctx: &mut Ctx<'_>) {
        let is_for_this = tail.made_for == self.log.position(self.log.last());
        if term == self.term && self.joined.is_none() && is_for_this {
            self.adopt(tail, ctx);
            self.joined = Some(term);
            ctx.send(from, Message::Held(term, self.log.last()));
        }
    }

    fn adopt(&mut self, mut tail: Tail, ctx: &mut Ctx<'_>) {
        let last = self.log.last();
        if tail.after < last && !ctx.step(Step::CutTail) {
            let kept = tail.entries.0.len().min((last.0 - tail.after.0) as usize);
            tail.entries.0.drain(..kept);
            tail.after = last;
        }
        self.committed = self.committed.min(tail.after);
        if self.log.needs(&tail) {
            let undone = self.log.undone(tail.after);
            self.apply(ctx.force(Step::ForceAnswer, Record::Replaced(tail, undone)));
        }
    }

    fn read_copy(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let has_seen_more = ctx.config().reads == Reads::Token
            && self.log.position(self.committed).token() < ctx.seen(op);
        let refers = !self.is_filled && ctx.step(Step::FillFirst)
            || has_seen_more && ctx.step(Step::HonourToken);
        if refers {
            return self.refer(op, Operation::Read { key }, ctx);
        }
        self.answer_read(op, key, ctx);
    }

    /// Nothing is done here: the primary is to be asked, once one is known.
    fn refer(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self.primary {
            Some(primary) => ctx.refer(op, primary),
            None => self.early.push((op, operation)),
        }
    }
}
