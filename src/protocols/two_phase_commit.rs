//! Two-phase commit: every node commits a transaction, or none does.
//!
//! ```text
//!  client     coordinator              participant
//!    ├─ request ─▶│                         │
//!    │            ● force Collecting            presumed commit only
//!    │            ├── Prepare ─────────────▶│   phase 1: voting
//!    │            │                         ● force Prepared
//!    │            │◀── Yes, ReadOnly, No ───┤
//!    │            ● force Decided               the commit point
//!    │◀─ answer ──┤                         │
//!    │            ├── Decide ──────────────▶│   phase 2: commit or abort
//!    │            │                         ● force Outcome
//!    │            │◀────────────────── Ack ─┤
//!    │            ● write End                   the coordinator forgets the transaction
//! ```
//!
//! A participant that has voted Yes is *in doubt*: it can neither commit nor abort, and holds its
//! locks until it learns the outcome. A coordinator failure therefore blocks it. With cooperative
//! termination it also asks the other participants, and blocks only if all reachable ones are in
//! doubt too.
//!
//! The *presumption* is the outcome that the coordinator reports for a transaction it has no record
//! of. Presumed abort saves the forces and acknowledgements of aborts. Presumed commit saves the
//! acknowledgements and participant forces of commits, at the cost of a forced record before
//! voting. The coordinator really discards its state, after writing `End` or immediately.
//!
//! Based on Bernstein, Hadzilacos & Goodman (1987), chapter 7, and on Mohan, Lindsay & Obermarck
//! (1986) for presumptions and read-only votes. They assume ordered, duplicate-free sessions. Links
//! here are weaker, so a No is forced under presumed commit too, a No under presumed abort is
//! forced before a peer learns of it, and participants keep all outcomes. `begin: ResourceManager`
//! selects the variant of Gray & Lamport (2006), in which a resource manager starts the commit and
//! decisions are never acknowledged or forgotten.
//!
//! This file has the plain protocol, in which a participant locks when it prepares and votes No on a
//! conflict. What databases add has a file each: `work_round` and `branches`, `audits`, `deadlocks`,
//! `heuristics`, `xa_recovery` and `ids`.
//!
//! Limits: prepares are always sent in parallel.

use crate::{
    base::{
        ids::TxnId,
        settings::Described as _,
        table::{DenseMap, Set},
        text::plural::plural,
    },
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            declarations::LoadContext,
            protocol::Protocol,
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{Decision, Vote},
        },
    },
    protocols::prelude::*,
    vocabulary::{
        events,
        patterns::{Damaged, Guessed, Saw, UnknownBranch, WaitsFor},
    },
};
use audits::{Reading, Row, Versions};
use branches::Branches;
use deadlocks::Wait;
use heuristics::{Guess, GuessReport};
use ids::{Numbering, Xid, note_confusion};
use presumption::{choose_presumption, decision_retention};
use serde::{Deserialize, Serialize};
use settings::{
    COORDINATOR, ConflictPolicy, IdScheme, InDoubtPolicy, Initiator, OutcomeRetention, Presumption,
    ReadOnlyVotes, RefusalRule, Settings, Termination,
};
use std::{fmt, ops::Not};
use work_round::{Round, Statement, first_statement};

pub use config::Config;

pub mod settings;

mod accounts;
mod audits;
mod branches;
mod card;
mod config;
mod deadlocks;
mod formatting;
mod guarantees;
mod heuristics;
mod ids;
mod presumption;
mod work_round;
mod xa_recovery;

/// The messages of the two phases and of the termination protocol.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks the coordinator to start the commit. Sent by a resource manager that has already
    /// prepared.
    Begin(Xid, Operation),
    /// Asks a participant to prepare and vote.
    Prepare(PrepareRequest),
    /// A vote to commit. The participant is prepared and cannot abort unilaterally.
    Yes(Xid),
    /// A vote from a participant that changed nothing and skips phase 2.
    ReadOnly(Xid),
    /// A vote to abort. The participant has already aborted.
    No(Xid),
    /// Announces the decision to commit or abort.
    Decide(Xid, Decision, Presume),
    /// Acknowledges that the decision is durable at the participant.
    Ack(Xid),
    /// Asks the coordinator for the outcome of an in-doubt transaction.
    Inquire(Xid, Presume),
    /// Asks another participant for the outcome (cooperative termination).
    AskCohort(Xid, Presume),
    /// Asks a participant to lock and execute a statement.
    Execute(Xid, Statement),
    /// Confirms a debit or a credit.
    Executed(Xid, Statement),
    /// Returns what an audit has read.
    Rows(Xid, Reading),
    /// Reports that the participant has rolled back before preparing.
    Failed(Xid),
    /// A participant's part of the wait-for graph.
    Waits(List<Wait>),
    /// Asks a participant to roll back the victim of a deadlock.
    Cancel(Xid),
    /// Reports a participant's guess.
    Heuristic(Guess),
    /// Confirms that the coordinator has recorded a guess.
    Forget(Xid),
    /// Answers a decision on a transaction that the participant has no record of.
    Unknown(Xid),
    /// Asks a participant for its prepared transactions.
    Recover,
    /// Lists them.
    InDoubt(List<(Xid, Presume)>),
}

/// The transaction that a participant is asked to prepare.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Proposal")]
pub struct PrepareRequest {
    txn: Xid,
    operation: Operation,
    presume: Presume,
    cohort: NodeSet,
    /// For an audit, the version of the participant's accounts that the coordinator has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
}

/// The log records of the coordinator and the participants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The participant list of an undecided transaction. Logged by the coordinator under presumed
    /// commit.
    Collecting(Xid, NodeSet),
    /// The coordinator's decision.
    Decided(DecisionRecord),
    /// All participants have acknowledged, so the coordinator can forget the transaction.
    End(Xid),
    /// The participant is prepared and cannot abort unilaterally.
    Prepared(PreparedTxn),
    /// The participant aborted without preparing.
    Refused(Xid),
    /// The participant aborted without preparing, logged without an fsync. If a crash loses this
    /// log record, the next `Prepare` is evaluated afresh.
    Declined(Xid),
    /// The outcome that the participant learned.
    Outcome(Xid, Decision),
    /// The coordinator's decision to commit an audit, with the rows that it has read.
    Audited(DecisionRecord, List<Row>),
    /// The participant has guessed the outcome.
    Guessed {
        /// The guess.
        guess: Guess,
        /// Whether the participant keeps it until the coordinator has recorded it.
        must_report: bool,
    },
    /// The coordinator has learned of a guess.
    Reported(GuessReport),
    /// The participant need no longer keep its guess.
    Dismissed(Xid),
    /// The coordinator does not know how this participant has ended the transaction.
    Hazard(Xid, NodeId),
    /// The prefix of the coordinator's further transaction numbers.
    Epoch(u16),
}

/// A coordinator's decision, with the data needed to resend it after a crash.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Verdict")]
pub struct DecisionRecord {
    txn: Xid,
    decision: Decision,
    presume: Presume,
    /// The participants that must receive the decision.
    inform: NodeSet,
    /// Whether the votes or a timeout triggered the decision.
    because: DecisionTrigger,
    /// How long the coordinator retains the decision.
    memory: DecisionRetention,
}

/// The trigger of a coordinator's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Because")]
enum DecisionTrigger {
    Voted,
    TimedOut,
}

/// How long a coordinator remembers a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Memory")]
enum DecisionRetention {
    /// Forgotten at once, because the decision matches the presumption.
    None,
    UntilAcked,
    Forever,
}

/// A prepared transaction at a participant, with the writes to apply on commit.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Promise")]
pub struct PreparedTxn {
    txn: Xid,
    presume: Presume,
    cohort: NodeSet,
    writes: Changes,
    #[serde(default, skip_serializing_if = "Not::not")]
    is_audit: bool,
    /// If the participant may guess, those whose Yes a commit needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    writers: Option<NodeSet>,
}

/// A transfer's debit and credit, if this participant owns their accounts.
type Changes = [Option<Change>; 2];

/// The change of one account.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Change {
    account: u32,
    before: i64,
    after: i64,
}

/// The timers of the coordinator and the participants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// The vote deadline. Missing votes count as No.
    VotesDue(Xid),
    /// Resends the decision to participants that have not acknowledged it.
    Resend(Xid),
    /// Prompts an in-doubt participant to ask for the outcome.
    Inquire(Xid),
    /// The coordinator's deadline for the work round.
    WorkDue(Xid),
    /// Ends a participant's branch that is still not prepared.
    WorkLimit(Xid),
    /// Prompts a participant to send its lock waits to the coordinator.
    SendWaits,
    /// Ends an in-doubt participant's patience.
    Guess(Xid),
    /// Resends a guess that the coordinator has not confirmed.
    SendGuess(Xid),
    /// Starts the coordinator's next scan for prepared transactions.
    Scan,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A participant syncs its prepare record before voting Yes, so that the vote survives a
        /// crash.
        ForcePromise => "durability",
        /// A participant holds its locks from preparing until it learns the outcome.
        HoldLocks => "conservation",
        /// Under presumed commit, the coordinator syncs the participant list before sending
        /// `Prepare`. Otherwise a crash would leave undecided transactions that are presumed
        /// committed.
        ForceCollecting => "atomic_commit.agreement",
        /// The coordinator waits for all votes before committing.
        AwaitEveryVote => "atomic_commit.validity",
        /// The coordinator syncs its decision before announcing it.
        ForceDecision => "atomic_commit.agreement",
        /// A participant syncs the outcome before acknowledging it, because the coordinator may
        /// then forget it.
        ForceOutcome => "atomic_commit.stability",
        /// A participant that voted Yes waits for the outcome instead of deciding unilaterally.
        StayInDoubt => "atomic_commit.agreement",
        /// While still collecting votes, the coordinator does not answer inquiries with the
        /// presumed outcome.
        WaitToAnswer => "atomic_commit.agreement",
        /// Unless a decision matches the presumed outcome, the coordinator keeps it until all
        /// participants have acknowledged it.
        AwaitEveryAck => "atomic_commit.agreement",
        /// The coordinator resends a decision until it is acknowledged. Otherwise it could never
        /// forget the transaction.
        ResendDecision => "forgetting",
        /// A recovering participant reacquires the locks of in-doubt transactions before handling
        /// requests.
        RestoreLocks => "conservation",
        /// An audit takes a shared lock on each account that it reads.
        LockReads => "isolation",
        /// A participant votes No if it has lost a transaction's work, and with it the locks.
        KnowWork => "isolation",
        /// A participant rolls back work that is not prepared within `work_limit`. Otherwise a
        /// transaction that the coordinator has lost would keep its locks.
        ExpireWork => "progress",
        /// A participant keeps a guess on disk and reports it, until the coordinator has recorded
        /// it.
        ReportHeuristic => "heuristics.reported",
        /// With `ids: Counter`, a starting coordinator syncs a new prefix for its numbers, because
        /// participants may know numbers that its log lacks.
        NewEpoch => "atomic_commit.agreement",
    }
}

/// The outcome presumed for a transaction that the coordinator has no record of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presume {
    /// The basic protocol: unknown transactions count as aborted, but all outcomes are logged and
    /// acknowledged.
    Nothing,
    /// Presumed abort.
    Abort,
    /// Presumed commit.
    Commit,
}

type Ctx<'a> = context::Ctx<'a, TwoPhaseCommit>;

/// One node: coordinator, participant, or (co-located) both.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TwoPhaseCommit {
    // Replayed from the log.
    collecting: Table<Xid, NodeSet>,
    decided: DenseMap<Xid, DecisionRecord>,
    in_doubt: Table<Xid, PreparedTxn>,
    outcomes: DenseMap<Xid, Decision>,
    declined: DenseMap<Xid, ()>,
    balances: Table<u32, i64>,
    // Lost in a crash.
    vote_tallies: DenseMap<Xid, VoteTally>,
    missing_acks: DenseMap<Xid, NodeSet>,
    /// The accounts of the prepared transactions.
    locks: Table<u32, Xid>,

    // The state of the other files. It is not serialized while it is unused.
    #[serde(skip_serializing_if = "Table::is_empty")]
    rounds: Table<Xid, Round>,
    #[serde(skip_serializing_if = "Branches::is_unused")]
    branches: Branches,
    #[serde(skip_serializing_if = "Option::is_none")]
    versions: Option<Versions>,
    /// What each audit has read, while it waits for votes.
    #[serde(skip_serializing_if = "Table::is_empty")]
    readings: Table<Xid, List<(NodeId, Reading)>>,
    /// The answer to each audit in `decided`.
    #[serde(skip_serializing_if = "Table::is_empty")]
    sums: Table<Xid, i64>,
    #[serde(skip_serializing_if = "Not::not")]
    is_sending_waits: bool,
    /// The latest lock waits of each participant, as the coordinator knows them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    wait_graph: Vec<(NodeId, Wait)>,
    /// The participant's guesses that the coordinator has yet to record.
    #[serde(skip_serializing_if = "Table::is_empty")]
    guesses: Table<Xid, Guess>,
    #[serde(skip_serializing_if = "Set::is_empty")]
    recorded_guesses: Set<(Xid, NodeId)>,
    #[serde(skip_serializing_if = "Not::not")]
    forgets_outcomes: bool,
    #[serde(skip_serializing_if = "Numbering::is_unused")]
    numbering: Numbering,
}

/// The votes on one transaction so far.
#[derive(Clone, Copy, Debug, Serialize)]
struct VoteTally {
    #[serde(skip_serializing)]
    txn: Xid,
    #[serde(skip_serializing_if = "Not::not")]
    is_audit: bool,
    presume: Presume,
    cohort: NodeSet,
    yes: NodeSet,
    read_only: NodeSet,
    no: NodeSet,
}

impl VoteTally {
    const fn new(txn: Xid, presume: Presume, cohort: NodeSet) -> Self {
        let none = NodeSet::EMPTY;
        Self { txn, is_audit: false, presume, cohort, yes: none, read_only: none, no: none }
    }

    fn is_complete(&self) -> bool {
        self.yes.union(self.read_only).union(self.no) == self.cohort
    }
}

impl Protocol for TwoPhaseCommit {
    const NAME: &'static str = "TwoPhaseCommit";
    const SUMMARY: &'static str = "atomic commit across nodes; blocks if the coordinator is down";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Transfer, RequestKind::Audit];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[Saw::INFO, WaitsFor::INFO, Guessed::INFO, UnknownBranch::INFO, Damaged::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Transfers(clients: 1, rate: "20/s", accounts: 10, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "AtomicCommit, Conservation";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let is_transfer = matches!(operation, Operation::Transfer { from, to, .. } if from != to);
        if !is_transfer && operation != Operation::Audit {
            return ctx.reply(op, Answer::NotDone);
        }
        let txn = self.transaction_of(op, ctx);
        if let Some(decided) = self.decided.get(&txn) {
            let answer = client_response(decided.decision, self.sums.get(&txn).copied());
            return ctx.reply(op, answer); // A client retry.
        }
        let config = ctx.config();
        match config.begin {
            Initiator::Coordinator => self.begin(txn, operation, NodeSet::EMPTY, ctx),
            Initiator::ResourceManager { .. } if first_statement(operation, config).is_some() => {
                ctx.send(COORDINATOR, Message::Begin(txn, operation));
            }
            Initiator::ResourceManager { .. } => self.prepare_and_begin(txn, operation, ctx),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Begin(txn, operation) => self.begin(txn, operation, NodeSet::of(from), ctx),
            Message::Prepare(request) => self.on_prepare(from, request, ctx),
            Message::Yes(txn) => self.on_yes(from, txn, ctx),
            Message::ReadOnly(txn) => self.on_read_only(from, txn, ctx),
            Message::No(txn) => self.on_no(from, txn, ctx),
            Message::Decide(txn, decision, presume) => self.on_decide(txn, decision, presume, ctx),
            Message::Ack(txn) => self.on_ack(from, txn, ctx),
            Message::Inquire(txn, presume) => self.on_inquire(from, txn, presume, ctx),
            Message::AskCohort(txn, presume) => self.on_ask_cohort(from, txn, presume, ctx),
            Message::Execute(txn, statement) => self.on_execute(txn, statement, ctx),
            Message::Executed(txn, statement) => self.on_executed(txn, statement, ctx),
            Message::Rows(txn, reading) => self.on_rows(from, txn, reading, ctx),
            Message::Failed(txn) => {
                self.abort_round(txn, NodeSet::of(from), DecisionTrigger::Voted, ctx);
            }
            Message::Waits(waits) => self.on_waits(from, &waits, ctx),
            Message::Cancel(txn) => self.on_cancel(txn, ctx),
            Message::Heuristic(guess) => self.on_heuristic(from, guess, ctx),
            Message::Forget(txn) => self.on_forget(txn, ctx),
            Message::Unknown(txn) => self.on_unknown(from, txn, ctx),
            Message::Recover => self.on_recover(ctx),
            Message::InDoubt(branches) => self.on_in_doubt(from, &branches, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::VotesDue(txn) => {
                self.decide(txn, Decision::Abort, DecisionTrigger::TimedOut, ctx);
            }
            Timer::Resend(txn) => self.resend(txn, ctx),
            Timer::Inquire(txn) => self.inquire(txn, ctx),
            Timer::WorkDue(txn) => {
                self.abort_round(txn, NodeSet::EMPTY, DecisionTrigger::TimedOut, ctx);
            }
            Timer::WorkLimit(txn) => self.on_work_limit(txn, ctx),
            Timer::SendWaits => self.send_waits(ctx),
            Timer::Guess(txn) => self.guess(txn, ctx),
            Timer::SendGuess(txn) => self.send_guess(txn, ctx),
            Timer::Scan => Self::scan(ctx),
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Collecting(txn, cohort) => {
                self.numbering.record(txn);
                self.collecting.insert(txn, cohort);
            }
            Record::Decided(decided) => self.apply_decision(decided),
            Record::Audited(decided, rows) => {
                self.apply_decision(decided);
                if decided.memory != DecisionRetention::None {
                    self.sums.insert(decided.txn, audits::sum(&rows));
                }
            }
            Record::End(txn) => {
                self.decided.remove(&txn);
                self.sums.remove(&txn);
            }
            Record::Prepared(prepared) => _ = self.in_doubt.insert(prepared.txn, prepared),
            Record::Refused(txn) => self.outcomes.insert(txn, Decision::Abort),
            Record::Declined(txn) => self.declined.insert(txn, ()),
            Record::Outcome(txn, decision) => self.apply_outcome(txn, decision),
            Record::Guessed { guess, must_report } => {
                self.apply_outcome(guess.txn, guess.outcome);
                self.guesses.extend(must_report.then_some((guess.txn, guess)));
            }
            Record::Reported(GuessReport { guess, participant, .. }) => {
                self.recorded_guesses.insert((guess.txn, participant));
            }
            Record::Dismissed(txn) => _ = self.guesses.remove(&txn),
            Record::Hazard(..) => {}
            Record::Epoch(epoch) => self.numbering.apply_epoch(epoch),
        }
    }

    /// Restores locks, aborts undecided transactions, resends decisions and inquires about in-doubt
    /// ones.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if !self.in_doubt.is_empty() && ctx.step(Step::RestoreLocks) {
            self.restore_locks(ctx.config());
        }
        if ctx.me() == COORDINATOR && ctx.config().needs_epochs() {
            self.start_epoch(ctx);
        }
        for (txn, cohort) in &self.collecting.clone() {
            self.abort_collecting(*txn, *cohort, ctx);
        }
        for (txn, decided) in self.decided.clone().iter() {
            if decided.memory == DecisionRetention::UntilAcked {
                self.missing_acks.insert(*txn, decided.inform);
                self.resend(*txn, ctx);
            }
        }
        for (txn, _) in &self.in_doubt.clone() {
            Self::schedule_guess(*txn, ctx);
            self.inquire(*txn, ctx);
        }
        for txn in self.guesses.keys() {
            self.send_guess(*txn, ctx);
        }
        if ctx.me() == COORDINATOR {
            Self::scan(ctx);
        }
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self {
            versions: config.audited.is_some().then(Versions::default),
            forgets_outcomes: config.outcomes == OutcomeRetention::Forgotten,
            ..Self::default()
        }
    }

    fn bind(config: &Config, context: &mut LoadContext<'_>) -> Option<Config> {
        config.bind(context)
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(formatting::caption),
            ..crate::vocabulary::declare(events::TWO_PHASE_COMMIT)
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Settings::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.ineffective_settings()
    }

    fn unreachable_properties(config: &Config, _: &ScenarioInputs<'_>) -> Vec<UnreachableProperty> {
        config.unreachable_properties()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Collecting(..) | Record::Dismissed(_) | Record::Epoch(_) => {}
            Record::Decided(decided) => decided.emit_facts(facts),
            Record::End(txn) => facts.emit(Fact::Forgot(txn.request())),
            Record::Prepared(prepared) => {
                let txn = prepared.txn.request();
                facts.emit(Fact::Voted(txn, Vote::Yes));
                for Change { account: key, before, after } in prepared.changes() {
                    facts.emit(Fact::Stages { txn, key, before, after });
                }
            }
            Record::Refused(txn) => {
                facts.emit(Fact::Voted(txn.request(), Vote::No));
                facts.emit(Fact::Decided(txn.request(), Decision::Abort));
            }
            Record::Declined(txn) => facts.emit(Fact::Declined(txn.request())),
            Record::Outcome(txn, decision) => facts.emit(Fact::Decided(txn.request(), *decision)),
            Record::Audited(decided, rows) => {
                audits::emit_reads(decided.txn, rows, facts);
                decided.emit_facts(facts);
            }
            Record::Guessed { guess, .. } => guess.emit_facts(facts),
            Record::Reported(report) => report.emit_facts(facts),
            Record::Hazard(txn, participant) => {
                facts.emit_custom(&Damaged { txn: txn.request(), participant: *participant });
            }
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Prepare(PrepareRequest { txn, .. })
            | Message::Begin(txn, _)
            | Message::Yes(txn)
            | Message::ReadOnly(txn)
            | Message::No(txn)
            | Message::Decide(txn, ..)
            | Message::Ack(txn)
            | Message::Inquire(txn, _)
            | Message::AskCohort(txn, _)
            | Message::Execute(txn, _)
            | Message::Executed(txn, _)
            | Message::Rows(txn, _)
            | Message::Failed(txn)
            | Message::Cancel(txn)
            | Message::Heuristic(Guess { txn, .. })
            | Message::Forget(txn)
            | Message::Unknown(txn) => (*txn).into(),
            Message::Waits(_) | Message::Recover | Message::InDoubt(_) => Topic::NONE,
        }
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        if let Some((txn, _)) = self.in_doubt.first() {
            return Some(format!("the decision on {txn}, about which it is in doubt"));
        }
        if let Some((txn, _)) = self.vote_tallies.iter().next() {
            return Some(format!("the votes on {txn}"));
        }
        if let Some((txn, _)) = self.rounds.first() {
            return Some(format!("the participants to execute {txn}"));
        }
        if let Some((_, branch)) = self.branches.open.first() {
            return Some(format!("the coordinator to prepare or abort {}", branch.txn));
        }
        if let Some((txn, _)) = self.guesses.first() {
            return Some(format!("the coordinator to record its guess on {txn}"));
        }
        let missing = self.missing_acks.iter().next();
        missing.map(|(txn, nodes)| {
            format!("{} to acknowledge the decision on {txn}", plural(nodes.len(), "participant"))
        })
    }
}

/// Phase 1: voting.
impl TwoPhaseCommit {
    fn begin(&mut self, txn: Xid, operation: Operation, yes: NodeSet, ctx: &mut Ctx<'_>) {
        let is_undecided = self.vote_tallies.contains_key(&txn) || self.rounds.contains_key(&txn);
        if is_undecided || self.decided.contains_key(&txn) {
            return; // A duplicate request.
        }
        let config = ctx.config();
        let statement = first_statement(operation, config);
        // A request that comes again after a crash must find its first attempt. A number does not
        // name its request, and a resource manager keeps no record of an audit.
        let must_be_found = match config.begin {
            Initiator::Coordinator => config.ids == IdScheme::Counter && ctx.clients_may_retry(),
            Initiator::ResourceManager { .. } => statement.is_some(),
        };
        if must_be_found {
            self.apply(ctx.write_synced(Record::Collecting(txn, config.cohort(operation))));
        }
        match statement {
            Some(statement) => self.start_round(txn, operation, statement, ctx),
            None => self.start_voting(txn, operation, yes, ctx),
        }
    }

    fn start_voting(&mut self, txn: Xid, operation: Operation, yes: NodeSet, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let presume = choose_presumption(txn, ctx);
        let cohort = config.cohort(operation);
        if presume == Presume::Commit && !self.collecting.contains_key(&txn) {
            self.apply(ctx.force(Step::ForceCollecting, Record::Collecting(txn, cohort)));
        }
        let is_audit = self.readings.contains_key(&txn);
        let votes = VoteTally { is_audit, yes, ..VoteTally::new(txn, presume, cohort) };
        self.vote_tallies.insert(txn, votes);
        let request = PrepareRequest { txn, operation, presume, cohort, version: None };
        if is_audit {
            self.prepare_readers(request, ctx);
        } else {
            ctx.broadcast(cohort.minus(yes), &Message::Prepare(request));
        }
        ctx.set_timer(config.vote_deadline, Timer::VotesDue(txn));
        if cohort == yes {
            self.decide_if_complete(txn, ctx);
        }
    }

    fn on_prepare(&mut self, from: NodeId, request: PrepareRequest, ctx: &mut Ctx<'_>) {
        let txn = request.txn;
        if self.has_voted(txn) {
            return self.repeat_vote(from, txn, ctx);
        }
        let may_skip_phase_two = ctx.config().read_only_votes == ReadOnlyVotes::On
            && request.presume != Presume::Nothing;
        let mut writes = self.changes(request.operation, ctx);
        let is_read_only = |writes: Changes| may_skip_phase_two && writes == [None; 2];
        if !self.has_all_work(&request, ctx) {
            if !ctx.step(Step::KnowWork) {
                writes = self.executed_changes(&request, ctx);
            } else if is_read_only(writes) {
                // It may have voted ReadOnly before a crash, so it must not log an abort.
                self.end_branch(txn, ctx);
                return ctx.send(from, Message::No(txn));
            } else {
                return self.vote_no(from, request, ctx);
            }
        }
        if is_read_only(writes) {
            ctx.send(from, Message::ReadOnly(txn));
            self.leave_after_reading(&request, ctx);
        } else if self.should_vote_no(txn, writes, ctx) {
            self.vote_no(from, request, ctx);
        } else {
            self.prepare(request, writes, ctx);
            ctx.send(from, Message::Yes(txn));
        }
    }

    fn has_voted(&self, txn: Xid) -> bool {
        self.outcomes.contains_key(&txn)
            || self.declined.contains_key(&txn)
            || self.in_doubt.contains_key(&txn)
            || self.guesses.contains_key(&txn)
    }

    /// Answers a duplicated `Prepare`, unless voting is over.
    fn repeat_vote(&self, coordinator: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        let outcome = self.outcomes.get(&txn);
        // A participant that has guessed an abort has still voted Yes.
        if outcome == Some(&Decision::Commit) || self.guesses.contains_key(&txn) {
            return;
        }
        if outcome.is_some() || self.declined.contains_key(&txn) {
            ctx.send(coordinator, Message::No(txn));
        } else if let Some(prepared) = self.in_doubt.get(&txn) {
            note_confusion(txn, prepared.txn, ctx);
            ctx.send(coordinator, Message::Yes(txn));
        }
    }

    fn prepare(&mut self, request: PrepareRequest, writes: Changes, ctx: &mut Ctx<'_>) {
        let PrepareRequest { txn, operation, presume, cohort, version } = request;
        let config = ctx.config();
        let is_audit = version.is_some();
        let writers = (config.in_doubt != InDoubtPolicy::Wait).then(|| config.writers(operation));
        let prepared = PreparedTxn { txn, presume, cohort, writes, is_audit, writers };
        self.apply(ctx.force(Step::ForcePromise, Record::Prepared(prepared)));
        if ctx.step(Step::HoldLocks) {
            self.lock(&prepared);
            self.hand_over_branch(txn, ctx);
        } else {
            self.release_branch(txn, ctx);
        }
        if config.do_participants_ask() {
            ctx.set_timer(config.inquiry_interval, Timer::Inquire(txn));
        }
        Self::schedule_guess(txn, ctx);
    }

    /// Votes No. Under presumed abort the vote is not forced, so after a crash a duplicate
    /// `Prepare` may get a Yes. That is safe because only the coordinator has seen the No, and it
    /// treats a No as final.
    fn vote_no(&mut self, coordinator: NodeId, request: PrepareRequest, ctx: &mut Ctx<'_>) {
        let txn = request.txn;
        let record = match request.presume {
            Presume::Abort => ctx.write(Record::Declined(txn)),
            Presume::Nothing | Presume::Commit => {
                ctx.force(Step::ForceOutcome, Record::Refused(txn))
            }
        };
        self.apply(record);
        ctx.send(coordinator, Message::No(txn));
        self.end_branch(txn, ctx);
    }

    fn on_yes(&mut self, from: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else {
            return; // Already decided, or forgotten in a crash.
        };
        votes.yes.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn on_read_only(&mut self, from: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else { return };
        votes.read_only.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn on_no(&mut self, from: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else { return };
        votes.no.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn decide_if_complete(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(&votes) = self.vote_tallies.get(&txn) else { return };
        if !votes.is_complete() && ctx.step(Step::AwaitEveryVote) {
            return;
        }
        let decision = if votes.no.is_empty() { Decision::Commit } else { Decision::Abort };
        self.decide(txn, decision, DecisionTrigger::Voted, ctx);
    }
}

/// Phase 2: announcing the decision, then forgetting it.
impl TwoPhaseCommit {
    fn decide(
        &mut self,
        txn: Xid,
        decision: Decision,
        trigger: DecisionTrigger,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(votes) = self.vote_tallies.remove(&txn) else { return };
        let txn = votes.txn;
        ctx.cancel_timer(Timer::VotesDue(txn));
        let recipients = votes.cohort.minus(votes.no).minus(votes.read_only);
        // Presumptions serve only participants. A client retry would restart a forgotten
        // transaction.
        let retention = match decision_retention(ctx.config(), votes.presume, decision) {
            _ if ctx.clients_may_retry() => DecisionRetention::Forever,
            retention => retention,
        };
        let presume = votes.presume;
        let decided = DecisionRecord {
            txn,
            decision,
            presume,
            inform: recipients,
            because: trigger,
            memory: retention,
        };
        let rows = self.take_rows(txn).filter(|_| decision == Decision::Commit);
        let answer = client_response(decision, rows.as_ref().map(|rows| audits::sum(rows)));
        let is_client_here = ctx.config().begin == Initiator::Coordinator || votes.is_audit;

        // Under presumed abort, a read-only transaction is not logged unless it can come again.
        let is_read_only = decision == Decision::Commit && recipients.is_empty();
        if is_read_only && presume == Presume::Abort && retention != DecisionRetention::Forever {
            if let Some(rows) = rows {
                ctx.emit_facts(None, |facts| audits::emit_reads(txn, &rows, facts));
            }
            return ctx.reply(txn.into(), answer);
        }
        self.log_decision(decided, rows, ctx);
        if is_client_here {
            ctx.reply(txn.into(), answer);
        }
        self.announce(decided, ctx);
    }

    /// Logs the coordinator's decision. An abort needs no fsync under presumed abort.
    fn log_decision(
        &mut self,
        decided: DecisionRecord,
        rows: Option<List<Row>>,
        ctx: &mut Ctx<'_>,
    ) {
        let record = rows.map_or(Record::Decided(decided), |rows| Record::Audited(decided, rows));
        let abort = (decided.decision, decided.presume) == (Decision::Abort, Presume::Abort);
        let presumed = abort && decided.memory == DecisionRetention::None;
        let record =
            if presumed { ctx.write(record) } else { ctx.force(Step::ForceDecision, record) };
        self.apply(record);
    }

    fn apply_decision(&mut self, decided: DecisionRecord) {
        self.numbering.record(decided.txn);
        self.collecting.remove(&decided.txn);
        if decided.memory != DecisionRetention::None {
            self.decided.insert(decided.txn, decided);
        }
    }

    fn announce(&mut self, decided: DecisionRecord, ctx: &mut Ctx<'_>) {
        let DecisionRecord { txn, decision, presume, inform: recipients, .. } = decided;
        ctx.broadcast(recipients, &Message::Decide(txn, decision, presume));
        if decided.memory == DecisionRetention::UntilAcked {
            self.missing_acks.insert(txn, recipients);
            self.await_acks(txn, ctx);
        }
    }

    fn await_acks(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let complete = self.missing_acks.get(&txn).is_none_or(|missing| missing.is_empty());
        if complete || !ctx.step(Step::AwaitEveryAck) {
            return self.forget(txn, ctx);
        }
        ctx.set_timer(ctx.config().resend_interval, Timer::Resend(txn));
    }

    fn on_decide(&mut self, txn: Xid, decision: Decision, presume: Presume, ctx: &mut Ctx<'_>) {
        if self.in_doubt.contains_key(&txn) {
            return self.learn_outcome(txn, decision, ctx);
        }
        if self.guesses.contains_key(&txn) {
            return self.send_guess(txn, ctx);
        }
        self.end_branch(txn, ctx);
        if !ctx.config().requires_ack(presume, decision) {
            return;
        }
        if !self.outcomes.contains_key(&txn) {
            if self.forgets_outcomes {
                return Self::answer_unknown(txn, ctx);
            }
            if decision == Decision::Abort {
                // Log the abort, so that a late `Prepare` is rejected.
                self.apply(ctx.force(Step::ForceOutcome, Record::Outcome(txn, decision)));
            }
        }
        ctx.send(COORDINATOR, Message::Ack(txn));
    }

    fn learn_outcome(&mut self, txn: Xid, decision: Decision, ctx: &mut Ctx<'_>) {
        let Some(&prepared) = self.in_doubt.get(&txn) else { return };
        note_confusion(txn, prepared.txn, ctx);
        let txn = prepared.txn;
        let config = ctx.config();
        let outcome = Record::Outcome(txn, decision);
        ctx.cancel_timer(Timer::Inquire(txn));
        Self::cancel_guess(txn, ctx);
        if config.requires_ack(prepared.presume, decision) {
            self.apply(ctx.force(Step::ForceOutcome, outcome));
            ctx.send(COORDINATOR, Message::Ack(txn));
        } else {
            self.apply(ctx.write(outcome));
        }
        let has_begun = config.begin != Initiator::Coordinator && ctx.me() == config.participant(0);
        if has_begun && !prepared.is_audit {
            ctx.reply(txn.into(), client_response(decision, None));
        }
        self.release_branch(txn, ctx);
    }

    fn on_ack(&mut self, from: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(missing) = self.missing_acks.get_mut(&txn) else { return };
        missing.remove(from);
        if missing.is_empty() {
            self.forget(txn, ctx);
        }
    }

    fn forget(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let txn = self.decided.get(&txn).map_or(txn, |decided| decided.txn);
        ctx.note(|| Work::expiry(Expired::Request(txn.into()), format!("forgot {txn}")));
        self.missing_acks.remove(&txn);
        ctx.cancel_timer(Timer::Resend(txn));
        self.apply(ctx.write(Record::End(txn)));
    }

    fn resend(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(&decided) = self.decided.get(&txn) else { return };
        let missing = self.missing_acks.get(&txn).copied().unwrap_or_default();
        if decided.memory == DecisionRetention::UntilAcked && ctx.step(Step::ResendDecision) {
            self.announce(DecisionRecord { inform: missing, ..decided }, ctx);
        }
    }
}

/// Termination: an in-doubt participant keeps asking for the outcome. This is where 2PC blocks.
impl TwoPhaseCommit {
    fn inquire(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let Some(&prepared) = self.in_doubt.get(&txn) else { return };
        if !ctx.step(Step::StayInDoubt) {
            return self.learn_outcome(txn, Decision::Abort, ctx);
        }
        let config = ctx.config();
        if !config.do_participants_ask() {
            return;
        }
        ctx.send(COORDINATOR, Message::Inquire(txn, prepared.presume));
        if config.termination == Termination::Cooperative {
            let others = prepared.cohort.minus(NodeSet::of(ctx.me()));
            ctx.broadcast(others, &Message::AskCohort(txn, prepared.presume));
        }
        ctx.set_timer(config.inquiry_interval, Timer::Inquire(txn));
    }

    fn on_inquire(&mut self, from: NodeId, txn: Xid, presume: Presume, ctx: &mut Ctx<'_>) {
        let Some(decision) = self.answer_for(txn, presume, ctx) else { return };
        if ctx.config().begin != Initiator::Coordinator && !self.decided.contains_key(&txn) {
            self.abort_unknown(txn, ctx);
        }
        ctx.send(from, Message::Decide(txn, decision, presume));
    }

    /// Returns the stored decision, or the presumed one, or `None` while votes are being collected.
    fn answer_for(&self, txn: Xid, presume: Presume, ctx: &mut Ctx<'_>) -> Option<Decision> {
        if let Some(decided) = self.decided.get(&txn) {
            note_confusion(txn, decided.txn, ctx);
            return Some(decided.decision);
        }
        if self.vote_tallies.contains_key(&txn) && ctx.step(Step::WaitToAnswer) {
            return None;
        }
        let decision = match presume {
            Presume::Commit => Decision::Commit,
            Presume::Nothing | Presume::Abort => Decision::Abort,
        };
        ctx.note(|| {
            let text = format!("found no decision on {txn} and assumed {decision:?}");
            txn.remark(text)
        });
        Some(decision)
    }

    /// Logs an abort for an unknown transaction. A participant's inquiry can arrive before its
    /// `Begin`; once the coordinator has answered "abort", it must ignore that late `Begin`.
    fn abort_unknown(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let decided = DecisionRecord {
            txn,
            decision: Decision::Abort,
            presume: Presume::Abort,
            inform: NodeSet::EMPTY,
            because: DecisionTrigger::TimedOut,
            memory: DecisionRetention::Forever,
        };
        self.apply(ctx.force(Step::ForceDecision, Record::Decided(decided)));
    }

    /// Answers a peer's inquiry. A participant that has not voted aborts first; one that is in
    /// doubt does not reply.
    fn on_ask_cohort(&mut self, from: NodeId, txn: Xid, presume: Presume, ctx: &mut Ctx<'_>) {
        if self.in_doubt.contains_key(&txn) {
            return;
        }
        if !self.outcomes.contains_key(&txn) {
            self.apply(ctx.force(Step::ForceOutcome, Record::Refused(txn)));
            self.end_branch(txn, ctx);
        }
        let decision = self.outcomes.get(&txn).copied().unwrap_or(Decision::Abort);
        ctx.send(from, Message::Decide(txn, decision, presume));
    }

    /// Explicitly aborts an undecided transaction during recovery, as presumed commit requires.
    fn abort_collecting(&mut self, txn: Xid, cohort: NodeSet, ctx: &mut Ctx<'_>) {
        self.vote_tallies.insert(txn, VoteTally::new(txn, Presume::Commit, cohort));
        self.decide(txn, Decision::Abort, DecisionTrigger::TimedOut, ctx);
    }
}

/// The Gray & Lamport variant: a resource manager prepares, then starts the commit.
impl TwoPhaseCommit {
    fn prepare_and_begin(&mut self, txn: Xid, operation: Operation, ctx: &mut Ctx<'_>) {
        if let Some(decision) = self.outcomes.get(&txn) {
            return ctx.reply(txn.into(), client_response(*decision, None));
        }
        if self.in_doubt.contains_key(&txn) {
            return; // A duplicate request.
        }
        let writes = self.changes(operation, ctx);
        if self.should_vote_no(txn, writes, ctx) {
            return ctx.reply(txn.into(), Answer::NotDone);
        }
        let cohort = ctx.config().cohort(operation);
        let presume = Presume::Abort;
        self.prepare(
            PrepareRequest { txn, operation, presume, cohort, version: None },
            writes,
            ctx,
        );
        ctx.send(COORDINATOR, Message::Begin(txn, operation));
    }
}

impl PreparedTxn {
    fn changes(&self) -> impl Iterator<Item = Change> + use<> {
        self.writes.into_iter().flatten()
    }
}

impl DecisionRecord {
    fn emit_facts(&self, facts: &mut Facts) {
        let txn = self.txn.request();
        facts.emit(Fact::Decided(txn, self.decision));
        if self.because == DecisionTrigger::TimedOut {
            facts.emit(Fact::TimedOut(txn));
        }
        if self.decision == Decision::Commit {
            facts.emit(Fact::RestsOn(txn, self.inform));
        }
        if self.memory == DecisionRetention::UntilAcked {
            facts.emit(Fact::Remembers(txn));
        }
    }
}

/// Returns the answer to a transfer, or with a sum, to an audit.
fn client_response(decision: Decision, sum: Option<i64>) -> Answer {
    match decision {
        Decision::Commit => sum.map_or(Answer::Done, Answer::Value),
        Decision::Abort => Answer::NotDone,
    }
}

#[cfg(test)]
mod tests;
