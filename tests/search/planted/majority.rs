//! Majority: an atomic commit that logs before it requests votes, with a bug in counting them.
//!
//! ```text
//!  client      c                     p1, p2
//!    ├─ any ──▶● force Began           │
//!    │         │── Prepare ───────────▶● force Voted
//!    │         │◀──────────────── Yes ─┤  All: of both          Half: of one of the two
//!    │         ● force Committed       │  or Aborted, at the deadline and after a crash
//!    │◀─ Done ─┤── Decide ────────────▶● force Learned
//!    │         │◀──────────────── Ack ─┤  Decide again, until both have answered
//! ```
//!
//! A majority is a quorum for a register, because any two majorities intersect. A commit needs the
//! vote of every participant. Limits: two participants, which always vote yes.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, NodeSet, OpId, Topic, TxnId},
        time::Duration,
    },
    engine::{
        api::{
            context,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            facts::{Decision, Fact, Facts, Vote},
            operations::{Answer, Operation},
        },
    },
};
use std::collections::{BTreeMap, BTreeSet};

splitbrain::steps! {
    /// The protocol's fsyncs.
    #[expect(clippy::enum_variant_names, reason = "every step is an fsync")]
    pub(crate) enum Step {
        /// The coordinator logs a transaction before it requests votes.
        ForceBegan => "atomic_commit.termination",
        /// The vote is on disk before it is sent.
        ForceVoted => "durability",
        /// The decision is on disk before it is sent.
        ForceDecided => "atomic_commit.agreement",
        /// A participant logs the decision before it acknowledges it.
        ForceLearned => "atomic_commit.stability",
    }
}

/// How many votes make a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) enum CommitQuorum {
    /// All of them.
    #[default]
    All,
    /// Half of them.
    Half,
}

/// How many votes make a commit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    needs: CommitQuorum,
}

/// The messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare(TxnId),
    Yes(TxnId),
    Decide(TxnId, Decision),
    Ack(TxnId),
}

/// The log records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    Began(TxnId),
    Voted(TxnId),
    Committed(TxnId),
    Aborted(TxnId),
    Learned(TxnId, Decision),
}

/// The coordinator's timers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Deadline(TxnId),
    Again(TxnId),
}

/// One node of either role.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Majority {
    // Replayed from the log.
    began: BTreeSet<TxnId>,
    voted: BTreeSet<TxnId>,
    decided: BTreeMap<TxnId, Decision>,
    // Lost in a crash.
    votes: BTreeMap<TxnId, NodeSet>,
    acks: BTreeMap<TxnId, NodeSet>,
}

type Ctx<'a> = context::Ctx<'a, Majority>;

fn participants() -> NodeSet {
    [NodeId(1), NodeId(2)].into_iter().collect()
}

impl Protocol for Majority {
    const NAME: &'static str = "Majority";
    const SUMMARY: &'static str = "an atomic commit that may count wrongly";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        let coordinator = NodeSpec::new("c", "coordinator").serving_clients();
        let [one, two] = ["p1", "p2"].map(|name| NodeSpec::new(name, "participant"));
        vec![coordinator, one, two]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        for txn in self.began.clone() {
            if self.decided.contains_key(&txn) {
                self.send_decision(txn, ctx);
            } else {
                self.decide(Record::Aborted(txn), txn, ctx);
            }
        }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_>) {
        let txn = TxnId::from(op);
        self.apply(ctx.force(Step::ForceBegan, Record::Began(txn)));
        ctx.broadcast(participants(), &Message::Prepare(txn));
        ctx.set_timer(Duration::from_millis(50), Timer::Deadline(txn));
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Prepare(txn) => self.on_prepare(txn, ctx),
            Message::Yes(txn) => self.on_yes(from, txn, ctx),
            Message::Decide(txn, decision) => self.on_decide(txn, decision, ctx),
            Message::Ack(txn) => self.acks.entry(txn).or_default().insert(from),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Deadline(txn) if self.decided.contains_key(&txn) => {}
            Timer::Deadline(txn) => {
                self.decide(Record::Aborted(txn), txn, ctx);
                ctx.reply(txn.into(), Answer::NotDone);
            }
            Timer::Again(txn) => self.send_decision(txn, ctx),
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Began(txn) => _ = self.began.insert(txn),
            Record::Voted(txn) => _ = self.voted.insert(txn),
            Record::Committed(txn) => _ = self.decided.insert(txn, Decision::Commit),
            Record::Aborted(txn) => _ = self.decided.insert(txn, Decision::Abort),
            Record::Learned(txn, decision) => _ = self.decided.insert(txn, decision),
        }
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match *record {
            Record::Began(_) => {}
            Record::Voted(txn) => facts.emit(Fact::Voted(txn, Vote::Yes)),
            Record::Committed(txn) => {
                facts.emit(Fact::RestsOn(txn, participants()));
                facts.emit(Fact::Decided(txn, Decision::Commit));
            }
            Record::Aborted(txn) => {
                facts.emit(Fact::TimedOut(txn));
                facts.emit(Fact::Decided(txn, Decision::Abort));
            }
            Record::Learned(txn, decision) => facts.emit(Fact::Decided(txn, decision)),
        }
    }

    fn topic(message: &Message) -> Topic {
        match *message {
            Message::Prepare(txn)
            | Message::Yes(txn)
            | Message::Decide(txn, _)
            | Message::Ack(txn) => txn.into(),
        }
    }
}

/// The coordinator.
impl Majority {
    fn on_yes(&mut self, from: NodeId, txn: TxnId, ctx: &mut Ctx<'_>) {
        if self.decided.contains_key(&txn) {
            return;
        }
        let votes = self.votes.entry(txn).or_default();
        votes.insert(from);
        let needed = match ctx.config().needs {
            CommitQuorum::All => participants().len(),
            CommitQuorum::Half => participants().len() / 2,
        };
        if votes.len() >= needed {
            ctx.cancel_timer(Timer::Deadline(txn));
            self.decide(Record::Committed(txn), txn, ctx);
            ctx.reply(txn.into(), Answer::Done);
        }
    }

    fn decide(&mut self, record: Record, txn: TxnId, ctx: &mut Ctx<'_>) {
        self.apply(ctx.force(Step::ForceDecided, record));
        self.send_decision(txn, ctx);
    }

    fn send_decision(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let acked = self.acks.get(&txn).copied().unwrap_or_default();
        let missing = participants().minus(acked);
        if let (false, Some(&decision)) = (missing.is_empty(), self.decided.get(&txn)) {
            ctx.broadcast(missing, &Message::Decide(txn, decision));
            ctx.set_timer(Duration::from_millis(30), Timer::Again(txn));
        }
    }
}

/// A participant.
impl Majority {
    fn on_prepare(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        if self.decided.contains_key(&txn) {
            return;
        }
        if !self.voted.contains(&txn) {
            self.apply(ctx.force(Step::ForceVoted, Record::Voted(txn)));
        }
        ctx.send(NodeId(0), Message::Yes(txn));
    }

    fn on_decide(&mut self, txn: TxnId, decision: Decision, ctx: &mut Ctx<'_>) {
        if !self.decided.contains_key(&txn) {
            self.apply(ctx.force(Step::ForceLearned, Record::Learned(txn, decision)));
        }
        ctx.send(NodeId(0), Message::Ack(txn));
    }
}
