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
//! Limits: a lock conflict causes a No instead of waiting; prepares are always sent in parallel.

use crate::{
    base::{ids::TxnId, settings::Described as _, table::DenseMap, text::plural::plural},
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::Protocol,
        },
        events::facts::{Decision, Vote},
    },
    protocols::prelude::*,
    vocabulary::events,
};
use presumption::{choose_presumption, decision_retention};
use serde::{Deserialize, Serialize};
use settings::{COORDINATOR, Initiator, Presumption, ReadOnlyVotes, RefusalRule, Termination};

pub use settings::Config;

pub mod settings;

mod accounts;
mod card;
mod formatting;
mod guarantees;
mod presumption;

/// The messages of the two phases and of the termination protocol.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks the coordinator to start the commit. Sent by a resource manager that has already
    /// prepared.
    Begin(TxnId, Operation),
    /// Asks a participant to prepare and vote.
    Prepare(PrepareRequest),
    /// A vote to commit. The participant is prepared and cannot abort unilaterally.
    Yes(TxnId),
    /// A vote from a participant that changed nothing and skips phase 2.
    ReadOnly(TxnId),
    /// A vote to abort. The participant has already aborted.
    No(TxnId),
    /// Announces the decision to commit or abort.
    Decide(TxnId, Decision, Presume),
    /// Acknowledges that the decision is durable at the participant.
    Ack(TxnId),
    /// Asks the coordinator for the outcome of an in-doubt transaction.
    Inquire(TxnId, Presume),
    /// Asks another participant for the outcome (cooperative termination).
    AskCohort(TxnId, Presume),
}

/// The transaction that a participant is asked to prepare.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Proposal")]
pub struct PrepareRequest {
    txn: TxnId,
    operation: Operation,
    presume: Presume,
    cohort: NodeSet,
}

/// The log records of the coordinator and the participants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The participant list of an undecided transaction. Logged by the coordinator under presumed
    /// commit.
    Collecting(TxnId, NodeSet),
    /// The coordinator's decision.
    Decided(DecisionRecord),
    /// All participants have acknowledged, so the coordinator can forget the transaction.
    End(TxnId),
    /// The participant is prepared and cannot abort unilaterally.
    Prepared(PreparedTxn),
    /// The participant aborted without preparing.
    Refused(TxnId),
    /// The participant aborted without preparing, logged without an fsync. If a crash loses this
    /// log record, the next `Prepare` is evaluated afresh.
    Declined(TxnId),
    /// The outcome that the participant learned.
    Outcome(TxnId, Decision),
}

/// A coordinator's decision, with the data needed to resend it after a crash.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Verdict")]
pub struct DecisionRecord {
    txn: TxnId,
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
    txn: TxnId,
    presume: Presume,
    cohort: NodeSet,
    writes: [Option<Change>; 2],
}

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
    VotesDue(TxnId),
    /// Resends the decision to participants that have not acknowledged it.
    Resend(TxnId),
    /// Prompts an in-doubt participant to ask for the outcome.
    Inquire(TxnId),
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
    collecting: Table<TxnId, NodeSet>,
    decided: DenseMap<TxnId, DecisionRecord>,
    in_doubt: Table<TxnId, PreparedTxn>,
    outcomes: DenseMap<TxnId, Decision>,
    declined: DenseMap<TxnId, ()>,
    balances: Table<u32, i64>,
    // Lost in a crash.
    vote_tallies: DenseMap<TxnId, VoteTally>,
    missing_acks: DenseMap<TxnId, NodeSet>,
    locks: Table<u32, TxnId>,
}

/// The votes on one transaction so far.
#[derive(Clone, Copy, Debug, Serialize)]
struct VoteTally {
    presume: Presume,
    cohort: NodeSet,
    yes: NodeSet,
    read_only: NodeSet,
    no: NodeSet,
}

impl VoteTally {
    fn is_complete(&self) -> bool {
        self.yes.union(self.read_only).union(self.no) == self.cohort
    }
}

impl Protocol for TwoPhaseCommit {
    const NAME: &'static str = "TwoPhaseCommit";
    const SUMMARY: &'static str = "atomic commit across nodes; blocks if the coordinator is down";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Transfer, RequestKind::Audit];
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
        if !matches!(operation, Operation::Transfer { .. } | Operation::Audit) {
            return ctx.reply(op, Answer::NotDone);
        }
        if let Some(decided) = self.decided.get(&op.into()) {
            return ctx.reply(op, client_response(decided.decision)); // A client retry.
        }
        match ctx.config().begin {
            Initiator::Coordinator => self.begin(op.into(), operation, NodeSet::EMPTY, ctx),
            Initiator::ResourceManager { .. } => self.prepare_and_begin(op.into(), operation, ctx),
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
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::VotesDue(txn) => {
                self.decide(txn, Decision::Abort, DecisionTrigger::TimedOut, ctx);
            }
            Timer::Resend(txn) => self.resend(txn, ctx),
            Timer::Inquire(txn) => self.inquire(txn, ctx),
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Collecting(txn, cohort) => _ = self.collecting.insert(txn, cohort),
            Record::Decided(decided) => {
                self.collecting.remove(&decided.txn);
                if decided.memory != DecisionRetention::None {
                    self.decided.insert(decided.txn, decided);
                }
            }
            Record::End(txn) => _ = self.decided.remove(&txn),
            Record::Prepared(prepared) => _ = self.in_doubt.insert(prepared.txn, prepared),
            Record::Refused(txn) => self.outcomes.insert(txn, Decision::Abort),
            Record::Declined(txn) => self.declined.insert(txn, ()),
            Record::Outcome(txn, decision) => self.apply_outcome(txn, decision),
        }
    }

    /// Restores locks, aborts undecided transactions, resends decisions and inquires about in-doubt
    /// ones.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if !self.in_doubt.is_empty() && ctx.step(Step::RestoreLocks) {
            self.restore_locks();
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
            self.inquire(*txn, ctx);
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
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
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Collecting(..) => {}
            Record::Decided(decided) => decided.emit_facts(facts),
            Record::End(txn) => facts.emit(Fact::Forgot(*txn)),
            Record::Prepared(prepared) => {
                facts.emit(Fact::Voted(prepared.txn, Vote::Yes));
                for Change { account: key, before, after } in prepared.changes() {
                    facts.emit(Fact::Stages { txn: prepared.txn, key, before, after });
                }
            }
            Record::Refused(txn) => {
                facts.emit(Fact::Voted(*txn, Vote::No));
                facts.emit(Fact::Decided(*txn, Decision::Abort));
            }
            Record::Declined(txn) => facts.emit(Fact::Declined(*txn)),
            Record::Outcome(txn, decision) => facts.emit(Fact::Decided(*txn, *decision)),
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Prepare(request) => request.txn.into(),
            Message::Begin(txn, _)
            | Message::Yes(txn)
            | Message::ReadOnly(txn)
            | Message::No(txn)
            | Message::Decide(txn, ..)
            | Message::Ack(txn)
            | Message::Inquire(txn, _)
            | Message::AskCohort(txn, _) => (*txn).into(),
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
        let missing = self.missing_acks.iter().next();
        missing.map(|(txn, nodes)| {
            format!("{} to acknowledge the decision on {txn}", plural(nodes.len(), "participant"))
        })
    }
}

/// Phase 1: voting.
impl TwoPhaseCommit {
    fn begin(&mut self, txn: TxnId, operation: Operation, yes: NodeSet, ctx: &mut Ctx<'_>) {
        if self.vote_tallies.contains_key(&txn) || self.decided.contains_key(&txn) {
            return; // A duplicate request.
        }
        let config = ctx.config();
        let presume = choose_presumption(txn, ctx);
        let cohort = config.cohort(operation);
        if presume == Presume::Commit {
            self.apply(ctx.force(Step::ForceCollecting, Record::Collecting(txn, cohort)));
        }
        let read_only = NodeSet::EMPTY;
        let no = NodeSet::EMPTY;
        self.vote_tallies.insert(txn, VoteTally { presume, cohort, yes, read_only, no });
        let request = PrepareRequest { txn, operation, presume, cohort };
        ctx.broadcast(cohort.minus(yes), &Message::Prepare(request));
        ctx.set_timer(config.vote_deadline, Timer::VotesDue(txn));
        if cohort == yes {
            self.decide_if_complete(txn, ctx);
        }
    }

    fn on_prepare(&mut self, from: NodeId, request: PrepareRequest, ctx: &mut Ctx<'_>) {
        let txn = request.txn;
        match self.outcomes.get(&txn) {
            Some(Decision::Abort) => return ctx.send(from, Message::No(txn)),
            Some(Decision::Commit) => return, // A late duplicate; voting is over.
            None if self.declined.contains_key(&txn) => return ctx.send(from, Message::No(txn)),
            None if self.in_doubt.contains_key(&txn) => {
                return ctx.send(from, Message::Yes(txn));
            }
            None => {}
        }
        let config = ctx.config();
        let is_read_only = self.changes(request.operation, ctx).iter().all(Option::is_none);
        let may_skip_phase_two =
            config.read_only_votes == ReadOnlyVotes::On && request.presume != Presume::Nothing;
        if is_read_only && may_skip_phase_two {
            ctx.send(from, Message::ReadOnly(txn));
        } else if self.should_vote_no(txn, request.operation, ctx) {
            self.vote_no(from, request, ctx);
        } else {
            self.prepare(request, ctx);
            ctx.send(from, Message::Yes(txn));
        }
    }

    fn prepare(&mut self, request: PrepareRequest, ctx: &mut Ctx<'_>) {
        let PrepareRequest { txn, operation, presume, cohort } = request;
        let prepared = PreparedTxn { txn, presume, cohort, writes: self.changes(operation, ctx) };
        self.apply(ctx.force(Step::ForcePromise, Record::Prepared(prepared)));
        if ctx.step(Step::HoldLocks) {
            self.lock(&prepared);
        }
        ctx.set_timer(ctx.config().inquiry_interval, Timer::Inquire(txn));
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
    }

    fn on_yes(&mut self, from: NodeId, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else {
            return; // Already decided, or forgotten in a crash.
        };
        votes.yes.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn on_read_only(&mut self, from: NodeId, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else { return };
        votes.read_only.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn on_no(&mut self, from: NodeId, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(votes) = self.vote_tallies.get_mut(&txn) else { return };
        votes.no.insert(from);
        self.decide_if_complete(txn, ctx);
    }

    fn decide_if_complete(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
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
        txn: TxnId,
        decision: Decision,
        trigger: DecisionTrigger,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(votes) = self.vote_tallies.remove(&txn) else { return };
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
        // Under presumed abort, a read-only transaction is not logged unless clients retry.
        let is_read_only = decision == Decision::Commit && recipients.is_empty();
        let is_unlogged = is_read_only && presume == Presume::Abort && !ctx.clients_may_retry();
        if !is_unlogged {
            self.log_decision(decided, ctx);
        }
        if ctx.config().begin == Initiator::Coordinator {
            ctx.reply(txn.into(), client_response(decision));
        }
        if !is_unlogged {
            self.announce(decided, ctx);
        }
    }

    /// Logs the coordinator's decision. An abort needs no fsync under presumed abort.
    fn log_decision(&mut self, decided: DecisionRecord, ctx: &mut Ctx<'_>) {
        let record = Record::Decided(decided);
        let abort = (decided.decision, decided.presume) == (Decision::Abort, Presume::Abort);
        let presumed = abort && decided.memory == DecisionRetention::None;
        let record =
            if presumed { ctx.write(record) } else { ctx.force(Step::ForceDecision, record) };
        self.apply(record);
    }

    fn announce(&mut self, decided: DecisionRecord, ctx: &mut Ctx<'_>) {
        let DecisionRecord { txn, decision, presume, inform: recipients, .. } = decided;
        ctx.broadcast(recipients, &Message::Decide(txn, decision, presume));
        if decided.memory == DecisionRetention::UntilAcked {
            self.missing_acks.insert(txn, recipients);
            self.await_acks(txn, ctx);
        }
    }

    fn await_acks(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let complete = self.missing_acks.get(&txn).is_none_or(|missing| missing.is_empty());
        if complete || !ctx.step(Step::AwaitEveryAck) {
            return self.forget(txn, ctx);
        }
        ctx.set_timer(ctx.config().resend_interval, Timer::Resend(txn));
    }

    fn on_decide(&mut self, txn: TxnId, decision: Decision, presume: Presume, ctx: &mut Ctx<'_>) {
        if self.in_doubt.contains_key(&txn) {
            return self.learn_outcome(txn, decision, ctx);
        }
        if !ctx.config().requires_ack(presume, decision) {
            return;
        }
        if decision == Decision::Abort && !self.outcomes.contains_key(&txn) {
            // Log the abort, so that a late `Prepare` is rejected.
            self.apply(ctx.force(Step::ForceOutcome, Record::Outcome(txn, decision)));
        }
        ctx.send(COORDINATOR, Message::Ack(txn));
    }

    fn learn_outcome(&mut self, txn: TxnId, decision: Decision, ctx: &mut Ctx<'_>) {
        let Some(&prepared) = self.in_doubt.get(&txn) else { return };
        let config = ctx.config();
        let outcome = Record::Outcome(txn, decision);
        ctx.cancel_timer(Timer::Inquire(txn));
        if config.requires_ack(prepared.presume, decision) {
            self.apply(ctx.force(Step::ForceOutcome, outcome));
            ctx.send(COORDINATOR, Message::Ack(txn));
        } else {
            self.apply(ctx.write(outcome));
        }
        if config.begin != Initiator::Coordinator && ctx.me() == config.participant(0) {
            ctx.reply(txn.into(), client_response(decision));
        }
    }

    fn on_ack(&mut self, from: NodeId, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(missing) = self.missing_acks.get_mut(&txn) else { return };
        missing.remove(from);
        if missing.is_empty() {
            self.forget(txn, ctx);
        }
    }

    fn forget(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        ctx.note(|| Work::expiry(Expired::Request(txn.into()), format!("forgot {txn}")));
        self.missing_acks.remove(&txn);
        ctx.cancel_timer(Timer::Resend(txn));
        self.apply(ctx.write(Record::End(txn)));
    }

    fn resend(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(&decided) = self.decided.get(&txn) else { return };
        let missing = self.missing_acks.get(&txn).copied().unwrap_or_default();
        if decided.memory == DecisionRetention::UntilAcked && ctx.step(Step::ResendDecision) {
            self.announce(DecisionRecord { inform: missing, ..decided }, ctx);
        }
    }
}

/// Termination: an in-doubt participant keeps asking for the outcome. This is where 2PC blocks.
impl TwoPhaseCommit {
    fn inquire(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(&prepared) = self.in_doubt.get(&txn) else { return };
        if !ctx.step(Step::StayInDoubt) {
            return self.learn_outcome(txn, Decision::Abort, ctx);
        }
        let config = ctx.config();
        ctx.send(COORDINATOR, Message::Inquire(txn, prepared.presume));
        if config.termination == Termination::Cooperative {
            let others = prepared.cohort.minus(NodeSet::of(ctx.me()));
            ctx.broadcast(others, &Message::AskCohort(txn, prepared.presume));
        }
        ctx.set_timer(config.inquiry_interval, Timer::Inquire(txn));
    }

    /// Replies with the stored decision, or with the presumed one if there is none.
    fn on_inquire(&mut self, from: NodeId, txn: TxnId, presume: Presume, ctx: &mut Ctx<'_>) {
        let decision = match (self.decided.get(&txn), presume) {
            (Some(decided), _) => decided.decision,
            (None, _) if self.vote_tallies.contains_key(&txn) && ctx.step(Step::WaitToAnswer) => {
                return;
            }
            (None, Presume::Commit) => Decision::Commit,
            (None, Presume::Nothing | Presume::Abort) => Decision::Abort,
        };
        if ctx.is_noting() && !self.decided.contains_key(&txn) {
            ctx.note(|| {
                Work::remark_on(
                    txn.0,
                    format!("found no decision on {txn} and assumed {decision:?}"),
                )
            });
        }
        if ctx.config().begin != Initiator::Coordinator && !self.decided.contains_key(&txn) {
            self.abort_unknown(txn, ctx);
        }
        ctx.send(from, Message::Decide(txn, decision, presume));
    }

    /// Logs an abort for an unknown transaction. A participant's inquiry can arrive before its
    /// `Begin`; once the coordinator has answered "abort", it must ignore that late `Begin`.
    fn abort_unknown(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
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
    fn on_ask_cohort(&mut self, from: NodeId, txn: TxnId, presume: Presume, ctx: &mut Ctx<'_>) {
        if self.in_doubt.contains_key(&txn) {
            return;
        }
        if !self.outcomes.contains_key(&txn) {
            self.apply(ctx.force(Step::ForceOutcome, Record::Refused(txn)));
        }
        let decision = self.outcomes.get(&txn).copied().unwrap_or(Decision::Abort);
        ctx.send(from, Message::Decide(txn, decision, presume));
    }

    /// Explicitly aborts an undecided transaction during recovery, as presumed commit requires.
    fn abort_collecting(&mut self, txn: TxnId, cohort: NodeSet, ctx: &mut Ctx<'_>) {
        let presume = Presume::Commit;
        let yes = NodeSet::EMPTY;
        let read_only = NodeSet::EMPTY;
        let no = NodeSet::EMPTY;
        self.vote_tallies.insert(txn, VoteTally { presume, cohort, yes, read_only, no });
        self.decide(txn, Decision::Abort, DecisionTrigger::TimedOut, ctx);
    }
}

/// The Gray & Lamport variant: a resource manager prepares, then starts the commit.
impl TwoPhaseCommit {
    fn prepare_and_begin(&mut self, txn: TxnId, operation: Operation, ctx: &mut Ctx<'_>) {
        if let Some(decision) = self.outcomes.get(&txn) {
            return ctx.reply(txn.into(), client_response(*decision));
        }
        if self.in_doubt.contains_key(&txn) {
            return; // A duplicate request.
        }
        if self.should_vote_no(txn, operation, ctx) {
            return ctx.reply(txn.into(), Answer::NotDone);
        }
        let cohort = ctx.config().cohort(operation);
        self.prepare(PrepareRequest { txn, operation, presume: Presume::Abort, cohort }, ctx);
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
        facts.emit(Fact::Decided(self.txn, self.decision));
        if self.because == DecisionTrigger::TimedOut {
            facts.emit(Fact::TimedOut(self.txn));
        }
        if self.decision == Decision::Commit {
            facts.emit(Fact::RestsOn(self.txn, self.inform));
        }
        if self.memory == DecisionRetention::UntilAcked {
            facts.emit(Fact::Remembers(self.txn));
        }
    }
}

fn client_response(decision: Decision) -> Answer {
    match decision {
        Decision::Commit => Answer::Done,
        Decision::Abort => Answer::NotDone,
    }
}

#[cfg(test)]
mod tests;
