//! Litmus test support: builds minimal traces and asserts checkers' verdicts on them.
//!
//! ```text
//!   [yes(P1, 1), voters(C, 1, &[P1]), commit(C, 1)] ──▶ legal(…) · illegal(…) · untested(…)
//!                                       illegal also: the witness passes its recheck,
//!                                                     and a corrupted one fails
//! ```
//!
//! Each property has a legal and an illegal trace that differ in one event; they are in the
//! checker's own tests. This module provides the trace builders and tests the invariants of all
//! checkers: renaming nodes and transactions changes no verdict, `reset` restores the initial
//! state, and every witness found in a random trace passes its recheck.

use crate::{
    base::{
        ids::{ClientId, NodeSet, OpId, TxnId},
        text::{decode::decode_named, source::SyntaxTree},
    },
    checkers::{support::evidence, *},
    engine::{
        events::{
            custom::{CustomType, ValueRole},
            facts::{Decision, Fact, SagaOutcome, Vote},
            operations::{OpOutcome, Operation},
            signal::SignalKind,
        },
        sim::runner::StopReason,
    },
    vocabulary::patterns::{Leads, RefusedAfterSilence},
};
use proptest::prelude::*;

mod feasibility;
mod mutations;
mod random_traces;

pub(crate) const C: u16 = 0;
pub(crate) const P1: u16 = 1;
pub(crate) const P2: u16 = 2;
pub(crate) const DISTURBED: SignalKind = SignalKind::Disturbed;
pub(crate) const HEALED: SignalKind = SignalKind::Healed;

pub(crate) fn fact(node: u16, fact: Fact) -> SignalKind {
    SignalKind::Stated(NodeId(node), fact)
}
pub(crate) fn yes(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Voted(TxnId(txn), Vote::Yes))
}
pub(crate) fn no(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Voted(TxnId(txn), Vote::No))
}
pub(crate) fn commit(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Decided(TxnId(txn), Decision::Commit))
}
pub(crate) fn abort(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Decided(TxnId(txn), Decision::Abort))
}
pub(crate) fn timed_out(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::TimedOut(TxnId(txn)))
}
pub(crate) fn voters(node: u16, txn: u32, on: &[u16]) -> SignalKind {
    fact(node, Fact::RestsOn(TxnId(txn), on.iter().map(|&node| NodeId(node)).collect()))
}
pub(crate) fn remembers(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Remembers(TxnId(txn)))
}
pub(crate) fn forgot(node: u16, txn: u32) -> SignalKind {
    fact(node, Fact::Forgot(TxnId(txn)))
}
pub(crate) fn stages(node: u16, txn: u32, key: u32, before: i64, after: i64) -> SignalKind {
    fact(node, Fact::Stages { txn: TxnId(txn), key, before, after })
}
pub(crate) fn accepted(node: u16, item: u64) -> SignalKind {
    fact(node, Fact::Accepted(item))
}
pub(crate) fn effect(node: u16, item: u64) -> SignalKind {
    fact(node, Fact::TookEffect(item))
}
pub(crate) fn crash(node: u16) -> SignalKind {
    SignalKind::Crashed(NodeId(node))
}
pub(crate) fn boot(node: u16) -> SignalKind {
    SignalKind::Booted(NodeId(node))
}
pub(crate) fn invoke(txn: u32) -> SignalKind {
    SignalKind::Invoked(OpId(txn), ClientId(0), Operation::Audit)
}
/// Refuses a retried request. The operation then ends as unknown.
pub(crate) fn retry_refused(node: u16, op: u32) -> SignalKind {
    let encoded = RefusedAfterSilence {}.say();
    let mut facts = encoded.facts(ValueRole::Answers(OpId(op)));
    fact(node, facts.next().expect("a custom value encodes to at least one fact"))
}
/// Announces that `node` is the primary of `term`.
pub(crate) fn leads(node: u16, term: u32) -> SignalKind {
    let encoded = Leads { term }.say();
    let mut facts = encoded.facts(ValueRole::States);
    fact(node, facts.next().expect("a single-field value encodes to one fact"))
}
pub(crate) fn custom(node: u16, value: &impl CustomType) -> Vec<SignalKind> {
    value.say().facts(ValueRole::States).map(|part| fact(node, part)).collect()
}
pub(crate) fn ack(txn: u32) -> SignalKind {
    SignalKind::Ended(OpId(txn), OpOutcome::Ok(None))
}
/// Builders for operations of several clients on one register.
pub(crate) mod registers {
    use super::*;

    pub(crate) fn invoke(op: u32, client: u16, operation: Operation) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(client), operation)
    }

    pub(crate) fn respond(op: u32, answer: Option<i64>) -> SignalKind {
        SignalKind::Ended(OpId(op), OpOutcome::Ok(answer))
    }

    pub(crate) fn write(op: u32, client: u16, value: i64) -> [SignalKind; 2] {
        [invoke(op, client, Operation::Write { key: 7, value }), respond(op, None)]
    }

    pub(crate) fn delete(op: u32, client: u16) -> [SignalKind; 2] {
        [invoke(op, client, Operation::Delete { key: 7 }), respond(op, None)]
    }

    pub(crate) fn read(op: u32, client: u16, seen: i64) -> [SignalKind; 2] {
        [invoke(op, client, Operation::Read { key: 7 }), respond(op, Some(seen))]
    }
}

/// Builders for write-ahead log facts, all on key 5.
pub(crate) mod log {
    use super::*;

    pub(crate) fn write(op: u32, value: i64) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(0), Operation::Write { key: 5, value })
    }
    pub(crate) fn logged(node: u16, lsn: u64, value: i64) -> SignalKind {
        fact(node, Fact::Logged { lsn, key: 5, value })
    }
    pub(crate) fn holds(node: u16, value: i64) -> SignalKind {
        fact(node, Fact::Holds { key: 5, value, beside: 0 })
    }
    pub(crate) fn synced(node: u16, last_lsn: u64) -> SignalKind {
        fact(node, Fact::Synced(last_lsn))
    }
    pub(crate) fn applied(node: u16, lsn: u64) -> SignalKind {
        fact(node, Fact::Applied(lsn))
    }
    pub(crate) fn recovered(node: u16, last_lsn: u64) -> SignalKind {
        fact(node, Fact::Recovered(last_lsn))
    }
    pub(crate) fn refuses(node: u16, lsn: u64) -> SignalKind {
        fact(node, Fact::Refuses(lsn))
    }
}

/// Converts an emitted fact into its replay.
pub(crate) fn as_replay(what: SignalKind) -> SignalKind {
    match what {
        SignalKind::Stated(node, fact) => SignalKind::Replayed(node, fact),
        other => other,
    }
}

/// Builds `Signal`s one millisecond apart, each in its own event.
pub(crate) fn to_signals(trace: &[SignalKind]) -> Vec<Signal> {
    let timed: Vec<_> = trace.iter().enumerate().map(|(at, &what)| (at as u64, what)).collect();
    to_timed_signals(&timed)
}

/// Builds `Signal`s at the given times in milliseconds, each in its own event.
pub(crate) fn to_timed_signals(trace: &[(u64, SignalKind)]) -> Vec<Signal> {
    let numbered = (1..).zip(trace);
    let signal =
        |(event, &(at, what))| Signal { at: Time::from_millis(at), event: EventId(event), what };
    numbered.map(signal).collect()
}

/// A check under test, with its settings and end-of-run conditions.
pub(crate) struct CheckCase<'a> {
    pub(crate) check: &'a str,
    pub(crate) settings: &'a str,
    /// The protocol's terms, by which a check can choose its properties.
    pub(crate) terms: &'static str,
    pub(crate) end: Time,
    pub(crate) outcome: StopReason,
    pub(crate) waiting: Vec<(NodeId, String)>,
}

impl<'a> CheckCase<'a> {
    pub(crate) fn of(check: &'a str) -> Self {
        Self {
            check,
            settings: "()",
            terms: "",
            end: Time::from_secs(1),
            outcome: StopReason::Finished,
            waiting: Vec::new(),
        }
    }

    fn build(&self) -> Box<dyn Checker> {
        let mut catalog = Catalog::named(&["c", "p1", "p2", "p3"]);
        catalog.terms = self.terms;
        // A register's only replicas are the nodes that report it.
        catalog.placement = Some(crate::engine::events::facts::Placement::full(0));
        // Only the boots of real servers exercise `no_exits`.
        catalog.final_check_time = Some(crate::base::time::Duration::ZERO);
        let catalog = Arc::new(catalog);
        let entry = all().into_iter().find(|entry| entry.name == self.check);
        let text = format!("{}{}", self.check, self.settings);
        let node = SyntaxTree::parse(&text).expect("a valid check declaration").root;
        let named = decode_named(&text, &node).expect("a check has a name");
        (entry.expect("a registered check").build)(&text, &named, &catalog).expect("settings")
    }

    fn run(&self, checker: &mut dyn Checker, signals: &[Signal]) -> Vec<CheckResult> {
        for signal in signals {
            checker.on_signal(signal);
        }
        let end = RunSummary {
            outcome: self.outcome,
            quiet_at: signals.last().map_or(Time::ZERO, |last| last.at),
            progress_at: Time::ZERO,
            end: self.end,
            healed: false,
        };
        checker.finish(&EndOfRun { end: &end, waiting: &self.waiting, history: &[] })
    }

    /// Returns all results, asserting that each witness passes its recheck and that corrupted
    /// copies fail.
    pub(crate) fn results(&self, signals: &[Signal]) -> Vec<CheckResult> {
        let mut checker = self.build();
        let results = self.run(checker.as_mut(), signals);
        for CheckResult { property, verdict, .. } in &results {
            if let Verdict::Violated(witness) = verdict {
                let recheck = |witness: &Witness| checker.recheck(property, witness, signals);
                assert_eq!(recheck(witness), Ok(()), "{property}: {witness:?} in {signals:#?}");
                for corrupted in corruptions(witness) {
                    assert!(recheck(&corrupted).is_err(), "{property} accepted {corrupted:?}");
                }
                assert!(checker.recheck("no_such_property", witness, signals).is_err());
            }
        }
        checker.reset();
        assert_eq!(self.run(checker.as_mut(), signals), results, "after a reset");
        results
    }

    /// Asserts that the recheck rejects a witness citing the checker events at `indices`.
    #[track_caller]
    pub(crate) fn assert_rejects(&self, property: &str, signals: &[Signal], places: &[usize]) {
        let mut checker = self.build();
        self.run(checker.as_mut(), signals);
        let cited: Vec<Signal> = places.iter().map(|&index| signals[index]).collect();
        let witness = evidence::witness(String::new(), &cited);
        let answer = checker.recheck(property, &witness, signals);
        assert!(answer.is_err(), "{property} accepted {witness:?} of {signals:#?}");
    }

    pub(crate) fn result(&self, property: &str, signals: &[Signal]) -> CheckResult {
        let results = self.results(signals);
        let of_property = results.into_iter().find(|result| result.property == property);
        of_property.expect("a property of the check")
    }

    /// Returns whether the model checker would look for an unknown verdict.
    pub(crate) fn may_be_undecided(&self, signals: &[Signal]) -> bool {
        let mut checker = self.build();
        signals.iter().for_each(|signal| checker.on_signal(signal));
        checker.may_be_undecided()
    }

    #[track_caller]
    pub(crate) fn expect_verdict(
        &self,
        property: &str,
        signals: &[Signal],
        verdict: &str,
    ) -> CheckResult {
        let result = self.result(property, signals);
        assert_eq!(result.verdict.word(), verdict, "{result:?} of {signals:#?}");
        mutations::assert_agreement(self, signals);
        mutations::assert_duplicates_recheck(self, signals);
        result
    }
}

/// Returns copies of the witness with one defect each: no citations, or a wrong event id, node,
/// time or description.
fn corruptions(witness: &Witness) -> Vec<Witness> {
    let mut corrupted = vec![Witness { citations: Vec::new(), ..witness.clone() }];
    for index in 0..witness.citations.len() {
        let mut with = |change: fn(&mut Citation)| {
            let mut copy = witness.clone();
            change(&mut copy.citations[index]);
            corrupted.push(copy);
        };
        with(|citation| citation.event.0 += 1_000);
        with(|citation| citation.node = Some(NodeId(60)));
        with(|citation| citation.at = Time::MAX);
        with(|citation| citation.says.push('7'));
    }
    corrupted
}

#[track_caller]
pub(crate) fn legal(property: &str, trace: &[SignalKind]) {
    CheckCase::of(owning_check(property)).expect_verdict(property, &to_signals(trace), "holds");
}

/// Asserts a violation and returns the witness message.
#[track_caller]
pub(crate) fn illegal(property: &str, trace: &[SignalKind]) -> String {
    witness_message(CheckCase::of(owning_check(property)).expect_verdict(
        property,
        &to_signals(trace),
        "violated",
    ))
}

#[track_caller]
pub(crate) fn untested(property: &str, trace: &[SignalKind]) {
    CheckCase::of(owning_check(property)).expect_verdict(
        property,
        &to_signals(trace),
        "not_exercised",
    );
}

pub(crate) fn witness_message(result: CheckResult) -> String {
    match result.verdict {
        Verdict::Violated(witness) => witness.sentence,
        other => panic!("not violated: {other:?}"),
    }
}

fn owning_check(property: &str) -> &'static str {
    let has = |entry: &CheckEntry| entry.properties.iter().any(|info| info.name == property);
    all().iter().find(|entry| has(entry)).expect("a registered property").name
}

/// Returns the checks that define their own properties. `Rules` takes them from the user, and has
/// its own exhaustive tests.
fn built_in_definitions() -> Vec<CheckEntry> {
    all().into_iter().filter(|entry| entry.name != "Rules").collect()
}

#[test]
fn every_check_reports_its_properties_in_order_and_an_empty_run_exercises_none() {
    for entry in built_in_definitions() {
        let results = CheckCase::of(entry.name).results(&[]);
        let names: Vec<_> = results.iter().map(|result| result.property).collect();
        let configured = CheckCase::of(entry.name).build().configured_properties();
        let listed: Vec<_> =
            configured.unwrap_or(entry.properties).iter().map(|info| info.name).collect();
        assert_eq!(names, listed);
        assert!(results.iter().all(|result| result.verdict == Verdict::NotExercised));
    }
}

#[test]
fn explorable_properties_are_declared_and_hold_initially() {
    for entry in built_in_definitions() {
        let mut checker = CheckCase::of(entry.name).build();
        let result = |name: &str| entry.properties.iter().any(|info| info.name == name);
        assert!(checker.explorable().iter().all(|name| result(name)), "{}", entry.name);
        let is_forked = checker.fork().is_some();
        assert_eq!(is_forked, !checker.explorable().is_empty(), "{}", entry.name);
        assert_eq!(checker.broken(), Vec::<&str>::new(), "{}", entry.name);
    }
}

#[test]
fn a_setting_that_no_check_knows_is_refused() {
    let catalog = Arc::new(Catalog::named(&["c"]));
    for entry in all() {
        let text = format!("{}(colour: 7)", entry.name);
        let node = SyntaxTree::parse(&text).expect("a valid check declaration").root;
        let named = decode_named(&text, &node).expect("a check has a name");
        assert!((entry.build)(&text, &named, &catalog).is_err(), "{}", entry.name);
    }
}

/// Generates random checker events for three nodes and three transactions. Each key lives on one
/// node.
fn any_signal() -> impl Strategy<Value = SignalKind> {
    let node_and_id = || (0..3_u16, 0..3_u32);
    prop_oneof![
        6 => node_and_id().prop_map(|(node, txn)| yes(node, txn)),
        1 => node_and_id().prop_map(|(node, txn)| no(node, txn)),
        5 => node_and_id().prop_map(|(node, txn)| commit(node, txn)),
        2 => node_and_id().prop_map(|(node, txn)| abort(node, txn)),
        1 => node_and_id().prop_map(|(node, txn)| timed_out(node, txn)),
        3 => (node_and_id(), 1..8_u16).prop_map(|((node, txn), on)| {
            let on: Vec<u16> = (0..3).filter(|bit| on >> bit & 1 == 1).collect();
            voters(node, txn, &on)
        }),
        2 => node_and_id().prop_map(|(node, txn)| remembers(node, txn)),
        2 => node_and_id().prop_map(|(node, txn)| forgot(node, txn)),
        6 => (node_and_id(), 0..2_u32, 0..3_i64, 0..3_i64).prop_map(|((node, txn), key, before, after)| {
            stages(node, txn, u32::from(node) * 2 + key, before, after)
        }),
        2 => node_and_id().prop_map(|(node, item)| accepted(node, u64::from(item))),
        2 => node_and_id().prop_map(|(node, item)| effect(node, u64::from(item))),
        1 => (0..3_u16).prop_map(crash),
        2 => (0..3_u32).prop_map(ack),
        1 => Just(DISTURBED),
        1 => Just(HEALED),
        12 => any_signal_of_a_log(),
        4 => (node_and_id(), 1..4_u64).prop_map(|((node, event), number)| {
            fact(node, Fact::Commits { number, key: event % 2, event: event.into() })
        }),
        2 => node_and_id().prop_map(|(node, event)| {
            fact(node, Fact::Publishes { key: event % 2, event: event.into() })
        }),
    ]
}

/// Generates log facts and client operations over two registers and three values.
fn any_signal_of_a_log() -> impl Strategy<Value = SignalKind> {
    let node_and_lsn = || (0..3_u16, 0..4_u64);
    let key_and_value = || (0..2_u32, 0..3_i64);
    prop_oneof![
        6 => (node_and_lsn(), key_and_value()).prop_map(|((node, lsn), (key, value))| {
            fact(node, Fact::Logged { lsn, key, value })
        }),
        2 => node_and_lsn().prop_map(|(node, lsn)| log::synced(node, lsn)),
        3 => node_and_lsn().prop_map(|(node, lsn)| log::applied(node, lsn)),
        4 => node_and_lsn().prop_map(|(node, lsn)| log::recovered(node, lsn)),
        1 => node_and_lsn().prop_map(|(node, lsn)| log::refuses(node, lsn + 1)),
        3 => (0..3_u16, key_and_value()).prop_map(|(node, (key, value))| {
            fact(node, Fact::Holds { key, value, beside: 0 })
        }),
        // Values that clients write are unique.
        3 => (0..2_u32, 0..2_u32).prop_map(|(op, key)| {
            registers::invoke(op, 0, Operation::Write { key, value: i64::from(op) + 1 })
        }),
        1 => (0..2_u32).prop_map(|key| registers::invoke(2, 1, Operation::Read { key })),
        2 => (0..3_i64).prop_map(|value| registers::respond(2, Some(value))),
    ]
}

/// Generates a trace that the engine could produce: a crashed node emits nothing until it restarts
/// and replays a prefix of its facts.
fn any_history(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Signal>> {
    prop::collection::vec((any_signal(), any::<u64>()), length).prop_map(|script| {
        let mut trace = Vec::new();
        let mut logs: [Vec<SignalKind>; 3] = Default::default();
        let mut invoked = Vec::new();
        let mut ended = Vec::new();
        let mut commits = 0;
        for (at, (what, draw)) in (0..).map(|step| step * 100).zip(script) {
            match what {
                SignalKind::Crashed(node) => {
                    let log = &mut logs[usize::from(node.0)];
                    trace.extend([(at, what), (at + 50, SignalKind::Booted(node))]);
                    log.truncate(draw as usize % (log.len() + 1));
                    trace.extend(log.iter().map(|&fact| (at + 50, as_replay(fact))));
                }
                // A single node commits, with increasing numbers, and emits the key's new value.
                SignalKind::Stated(_, Fact::Commits { key, event, .. }) => {
                    commits += 1;
                    let value = (draw % 3) as i64;
                    let commit = fact(C, Fact::Commits { number: commits, key, event });
                    let both = [commit, fact(C, Fact::Holds { key, value, beside: 0 })];
                    logs[usize::from(C)].extend(both);
                    trace.extend(both.map(|what| (at, what)));
                }
                SignalKind::Stated(NodeId(C), Fact::Holds { .. }) if commits > 0 => {}
                SignalKind::Stated(node, _) => {
                    logs[usize::from(node.0)].push(what);
                    trace.push((at, what));
                }
                // Each operation has a unique id, ends once, and is not invoked after it ends.
                SignalKind::Invoked(op, ..) if invoked.contains(&op) || ended.contains(&op) => {}
                SignalKind::Ended(op, _) if ended.contains(&op) => {}
                SignalKind::Invoked(op, ..) => {
                    invoked.push(op);
                    trace.push((at, what));
                }
                SignalKind::Ended(op, _) => {
                    ended.push(op);
                    trace.push((at, what));
                }
                other => trace.push((at, other)),
            }
        }
        to_timed_signals(&trace)
    })
}

/// Permutes the ids of all nodes, transactions, operations and items. The last three can refer to
/// each other by their numbers, so they get the same permutation.
fn renamed(signals: &[Signal]) -> Vec<Signal> {
    let node = |node: NodeId| NodeId((node.0 + 2) % 3);
    let txn = |txn: TxnId| TxnId(17 - txn.0);
    let fact = |fact| match fact {
        Fact::Voted(of, vote) => Fact::Voted(txn(of), vote),
        Fact::Decided(of, decision) => Fact::Decided(txn(of), decision),
        Fact::Declined(of) => Fact::Declined(txn(of)),
        Fact::TimedOut(of) => Fact::TimedOut(txn(of)),
        Fact::RestsOn(of, on) => Fact::RestsOn(txn(of), on.iter().map(node).collect::<NodeSet>()),
        Fact::Remembers(of) => Fact::Remembers(txn(of)),
        Fact::Forgot(of) => Fact::Forgot(txn(of)),
        Fact::Stages { txn: of, key, before, after } => {
            Fact::Stages { txn: txn(of), key, before, after }
        }
        Fact::Accepted(item) => Fact::Accepted(17 - item),
        Fact::TookEffect(item) => Fact::TookEffect(17 - item),
        Fact::Commits { number, key, event } => Fact::Commits { number, key, event: 17 - event },
        Fact::Publishes { key, event } => Fact::Publishes { key, event: 17 - event },
        // No other generated fact has such an id.
        other => other,
    };
    let what = |what| match what {
        SignalKind::Stated(at, inner) => SignalKind::Stated(node(at), fact(inner)),
        SignalKind::Replayed(at, inner) => SignalKind::Replayed(node(at), fact(inner)),
        SignalKind::Crashed(at) => SignalKind::Crashed(node(at)),
        SignalKind::Booted(at) => SignalKind::Booted(node(at)),
        SignalKind::Ended(op, outcome) => SignalKind::Ended(OpId(17 - op.0), outcome),
        SignalKind::Invoked(op, client, operation) => {
            SignalKind::Invoked(OpId(17 - op.0), client, operation)
        }
        other @ (SignalKind::Disturbed | SignalKind::Healed) => other,
    };
    signals.iter().map(|signal| Signal { what: what(signal.what), ..*signal }).collect()
}

fn assert_renaming_changes_no_verdict(signals: &[Signal]) {
    for entry in built_in_definitions() {
        let case = CheckCase { end: Time::from_secs(5), ..CheckCase::of(entry.name) };
        let [before, after] = [signals, &renamed(signals)].map(|signals| {
            let results = case.results(signals).into_iter();
            let verdicts = results.map(|results| (results.verdict.word(), results.exercised));
            verdicts.collect::<Vec<_>>()
        });
        assert_eq!(before, after, "{}", entry.name);
    }
}

/// A saved case, written out because its seed gives another trace when `any_history` changes.
#[test]
fn renaming_changes_no_verdict_on_a_recovery_that_loses_an_acknowledged_write() {
    assert_renaming_changes_no_verdict(&to_timed_signals(&[
        (0, fact(C, Fact::Logged { lsn: 0, key: 0, value: 1 })),
        (100, registers::invoke(1, 0, Operation::Write { key: 0, value: 1 })),
        (200, registers::respond(1, None)),
        (300, fact(C, Fact::Recovered(0))),
    ]));
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(256))]
    #[test]
    fn renaming_ids_changes_no_verdict_and_every_witness_passes_its_recheck(
        signals in any_history(0..40),
    ) {
        assert_renaming_changes_no_verdict(&signals);
    }
}
