//! Unit tests of the two-phase commit handlers.
//!
//! ```text
//!   Bench: apply(records) ──▶ one event ──▶ [Force, Send, …]
//! ```
//!
//! They check the order of effects within a handler, which full runs do not show.

use super::*;
use crate::engine::api::test_bench::{Bench, BenchEffect, EffectOf};

type Effect = EffectOf<TwoPhaseCommit>;

const T1: Xid = Xid::of_request(TxnId(1));
const TRANSFER: Operation = Operation::Transfer { from: 0, to: 1, amount: 5 };

fn bench() -> Bench<TwoPhaseCommit> {
    Bench::new(Config::default())
}

fn prepare_request(presume: Presume) -> PrepareRequest {
    let cohort = NodeSet::of(NodeId(1)).with(NodeId(2));
    PrepareRequest { txn: T1, operation: TRANSFER, presume, cohort, version: None }
}

/// Returns the prepared transaction of p1, which owns account 0.
fn prepared_txn(presume: Presume) -> PreparedTxn {
    let change = Change { account: 0, before: 100, after: 95 };
    let PrepareRequest { txn, cohort, .. } = prepare_request(presume);
    PreparedTxn {
        txn,
        presume,
        cohort,
        writes: [Some(change), None],
        is_audit: false,
        writers: None,
    }
}

/// Returns the effects without timer operations and trace annotations.
fn visible(effects: Vec<Effect>) -> Vec<Effect> {
    let hidden = |effect: &Effect| {
        matches!(
            effect,
            BenchEffect::Mark(_) | BenchEffect::SetTimer(..) | BenchEffect::CancelTimer(_)
        )
    };
    effects.into_iter().filter(|effect| !hidden(effect)).collect()
}

/// Returns the effect of sending `message` to `node`.
fn to(node: &str, message: Message) -> Effect {
    BenchEffect::Send(node.to_owned(), message)
}

#[test]
fn the_prepare_record_is_forced_before_voting_yes() {
    let effects = bench().message("p1", "c", Message::Prepare(prepare_request(Presume::Abort)));
    let forced = BenchEffect::Force("ForcePromise", Record::Prepared(prepared_txn(Presume::Abort)));
    assert_eq!(visible(effects), [forced, to("c", Message::Yes(T1))]);
}

#[test]
fn a_decision_is_forced_before_it_is_announced() {
    let mut bench = bench();
    bench.request("c", OpId(1), TRANSFER);
    assert_eq!(visible(bench.message("c", "p1", Message::Yes(T1))), []);
    let effects = visible(bench.message("c", "p2", Message::Yes(T1)));
    assert!(matches!(effects[0], BenchEffect::Force("ForceDecision", Record::Decided(_))));
    let decide = Message::Decide(T1, Decision::Commit, Presume::Abort);
    let expected =
        [BenchEffect::Reply(OpId(1), Answer::Done), to("p1", decide.clone()), to("p2", decide)];
    assert_eq!(effects[1..], expected);
}

#[test]
fn presumed_commit_logs_the_participants_before_sending_prepare() {
    let settings = Settings { presume: Presumption::Commit, ..Settings::default() };
    let mut bench = Bench::<TwoPhaseCommit>::new(settings.into());
    let effects = visible(bench.request("c", OpId(1), TRANSFER));
    assert!(matches!(effects[0], BenchEffect::Force("ForceCollecting", Record::Collecting(..))));
    assert_eq!(effects.len(), 3, "{effects:?}");
}

#[test]
fn the_outcome_is_forced_before_the_acknowledgement() {
    let mut bench = bench();
    bench.apply("p1", [Record::Prepared(prepared_txn(Presume::Abort))]);
    let decide = Message::Decide(T1, Decision::Commit, Presume::Abort);
    let forced = BenchEffect::Force("ForceOutcome", Record::Outcome(T1, Decision::Commit));
    let effects = visible(bench.message("p1", "c", decide));
    assert_eq!(effects, [forced, to("c", Message::Ack(T1))]);
    assert_eq!(bench.state("p1").balances.get(&0), Some(&95));
}

#[test]
fn a_presumed_abort_needs_no_force_and_no_acknowledgement() {
    let mut bench = bench();
    bench.apply("p1", [Record::Prepared(prepared_txn(Presume::Abort))]);
    let decide = Message::Decide(T1, Decision::Abort, Presume::Abort);
    let written = BenchEffect::Write(Record::Outcome(T1, Decision::Abort));
    assert_eq!(visible(bench.message("p1", "c", decide)), [written]);
}

#[test]
fn a_coordinator_reports_the_presumed_outcome_of_a_forgotten_transaction() {
    for (presume, decision) in [
        (Presume::Nothing, Decision::Abort),
        (Presume::Abort, Decision::Abort),
        (Presume::Commit, Decision::Commit),
    ] {
        let effects = bench().message("c", "p1", Message::Inquire(T1, presume));
        assert_eq!(effects, [to("p1", Message::Decide(T1, decision, presume))]);
    }
}

#[test]
fn a_coordinator_that_still_collects_votes_does_not_answer() {
    let mut bench = bench();
    bench.request("c", OpId(1), TRANSFER);
    let inquire = Message::Inquire(T1, Presume::Abort);
    assert_eq!(visible(bench.message("c", "p1", inquire.clone())), []);
    bench.ablate(Step::WaitToAnswer);
    assert_eq!(visible(bench.message("c", "p1", inquire)).len(), 1);
}

#[test]
fn a_participant_that_boots_in_doubt_restores_its_locks_and_inquires() {
    let mut bench = bench();
    bench.apply("p1", [Record::Prepared(prepared_txn(Presume::Abort))]);
    let effects = visible(bench.boot("p1"));
    assert_eq!(effects, [to("c", Message::Inquire(T1, Presume::Abort))]);
    assert_eq!(bench.state("p1").locks.get(&0), Some(&T1));
}

#[test]
fn a_late_prepare_gets_the_earlier_no_vote() {
    let mut bench = bench();
    bench.apply("p1", [Record::Declined(T1)]);
    let effects = bench.message("p1", "c", Message::Prepare(prepare_request(Presume::Abort)));
    assert_eq!(effects, [to("c", Message::No(T1))]);
}

#[test]
fn a_participant_that_has_not_voted_aborts_durably_before_answering_a_peer() {
    let effects = visible(bench().message("p1", "p2", Message::AskCohort(T1, Presume::Abort)));
    let forced = BenchEffect::Force("ForceOutcome", Record::Refused(T1));
    let decide = Message::Decide(T1, Decision::Abort, Presume::Abort);
    assert_eq!(effects, [forced, to("p2", decide)]);
}

fn audited_bench() -> Bench<TwoPhaseCommit> {
    let mut config = Config::default();
    config.audited = Some(vec![0..=2]);
    Bench::new(config)
}

#[test]
fn a_participant_votes_only_on_the_version_that_the_audit_has_read() {
    let vote = |version| {
        let mut bench = audited_bench();
        bench.message("p1", "c", Message::Execute(T1, Statement::ReadAll));
        let request = PrepareRequest {
            operation: Operation::Audit,
            version,
            ..prepare_request(Presume::Abort)
        };
        visible(bench.message("p1", "c", Message::Prepare(request)))
    };
    assert_eq!(vote(Some(0)), [to("c", Message::ReadOnly(T1))]);
    assert_eq!(vote(Some(1)), [to("c", Message::No(T1))]);
}

#[test]
fn a_statement_that_its_abort_has_overtaken_takes_no_lock() {
    let mut bench = audited_bench();
    bench.message("p1", "c", Message::Decide(T1, Decision::Abort, Presume::Abort));
    assert_eq!(bench.message("p1", "c", Message::Execute(T1, Statement::ReadAll)), []);
    assert!(bench.state("p1").branches.locks.is_empty());
}
