//! Checks that each key behaves as a linearizable register.
//!
//! ```text
//!   client1   ├──write 1──┤                  ├──read→1──┤   violation: write 2 had completed
//!   client2                 ├──write 2──┤
//! ```
//!
//! Source: Herlihy & Wing 1990. This module passes a run's history to `history::linearizability`. A
//! witness cites the responses that cannot be linearized, and the invocations of all other
//! operations that might explain them. The recheck confirms that no uncited operation wrote an
//! observed value, then tries every order of the cited operations.
//!
//! Exhaustive exploration tracks the set of possible register states instead
//! (`linearizable/configurations.rs`). A test verifies that both methods report a violation at the
//! same point.
//!
//! Limits: a response carries one value, so only registers are checked. The verdict is unknown if
//! the search exceeds `states_max`.

use crate::{
    base::table::Set,
    checkers::{
        history::{
            self, Model, ModelConfig,
            calls::{Action, Call},
            recheck,
            recheck::RegisterOp,
            recorder::{ClientEvent, HistoryRecorder},
        },
        prelude::*,
        support::evidence::{self, ensure},
    },
};
use configurations::Configurations;

mod configurations;

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Linearizable",
    properties: &[PropertyInfo {
        name: history::LINEARIZABLE,
        demands: "every register behaves as if each operation took effect atomically, at an \
                  instant between its invocation and its response",
        exercised_by: "responses to operations on a register after its first write began",
        source: "Herlihy & Wing 1990, Linearizability",
    }],
    build: |text, named, _| Ok(Box::new(Linearizable::new(named.decode(text)?))),
};

crate::settings! {
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The register model, which determines the operations that clients may invoke.
        model: Registers,
        /// The initial value of every register.
        initial: i64,
        /// The maximum number of states to search before the verdict is unknown.
        states_max: u64,
    }

    #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
    enum Registers {
        /// Reads and writes.
        Register,
        /// Reads, writes and compare-and-set.
        CasRegister,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { model: Registers::CasRegister, initial: 0, states_max: history::STATES_MAX }
    }
}

struct Linearizable {
    settings: Settings,
    recorder: HistoryRecorder,
}

impl Checker for Linearizable {
    fn reset(&mut self) {
        self.recorder.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.recorder.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let Settings { model, initial, states_max } = self.settings;
        let model = match model {
            Registers::Register => Model::Register,
            Registers::CasRegister => Model::CasRegister,
        };
        let (history, initial) = self.recorder.history(initial);
        let is_cas = |call: &&Call| matches!(call.action, Action::Cas { .. });
        if model == Model::Register
            && let Some(call) = history.calls.iter().find(is_cas)
        {
            let reason = format!(
                "{} invoked `{}`, which the model `Register` does not support: set `model: \
                 CasRegister`",
                history.whose.name(call.process),
                history.format_action(call.action)
            );
            return vec![unknown(reason)];
        }
        let rules = ModelConfig { model, initial: vec![initial], states_max };
        vec![self.recorder.to_check_result(history::linearizable_from_the_start(&history, &rules))]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != history::LINEARIZABLE {
            return evidence::no_such_property(property);
        }
        let cited = recheck::cited_ops(witness, signals, self.settings.initial)?;
        let initial = self.settings.initial;
        verify_all_writers_cited(&cited, &recheck::register_ops(signals, initial), initial)?;
        let mut search = LinearizationSearch { cited: &cited, initial, visited: Set::new() };
        ensure(!search.is_linearizable(0, initial), "the cited operations can be put in order")
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[history::LINEARIZABLE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(Self { settings: self.settings, recorder: self.recorder.clone() }))
    }

    fn fold(&self, fold: &mut StableHasher) {
        match self.configurations() {
            Some(configurations) => configurations.fold(fold),
            None => fold.word(u64::MAX),
        }
    }

    /// Reports a violation on a prefix of the run: later events cannot make a non-linearizable
    /// history linearizable.
    fn broken(&mut self) -> Vec<&'static str> {
        let is_illegal = self.configurations().is_some_and(|all| all.is_illegal());
        is_illegal.then_some(history::LINEARIZABLE).into_iter().collect()
    }

    fn may_be_undecided(&self) -> bool {
        self.has_unsupported_operation()
    }
}

fn unknown(reason: String) -> CheckResult {
    let verdict = crate::checkers::Verdict::Unknown(reason);
    CheckResult::new(history::LINEARIZABLE, verdict, 0, String::new())
}

impl Linearizable {
    fn new(settings: Settings) -> Self {
        Self { settings, recorder: HistoryRecorder::default() }
    }

    /// Returns the possible register states, or `None` if a client invoked an operation that the
    /// model does not support.
    fn configurations(&self) -> Option<Configurations> {
        let initial = self.settings.initial;
        if self.has_unsupported_operation() {
            return None;
        }
        Some(Configurations::from_steps(self.recorder.client_events(initial), initial))
    }

    fn has_unsupported_operation(&self) -> bool {
        let is_cas = |event| matches!(event, ClientEvent::Invoked(_, Operation::Cas { .. }));
        self.settings.model != Registers::CasRegister
            && self.recorder.client_events(self.settings.initial).any(is_cas)
    }
}

// Witness recheck.

/// Verifies that the witness cites every operation that could have written a value before it was
/// observed.
fn verify_all_writers_cited(
    cited: &[RegisterOp],
    all: &[RegisterOp],
    initial: i64,
) -> Result<(), String> {
    let key = cited[0].key();
    ensure(cited.iter().all(|call| call.key() == key), "the cited operations differ in their key")?;
    let last = cited.iter().filter_map(RegisterOp::ended).max();
    let Some(last) = last else { return Err("no answer is cited".to_owned()) };
    let found: Vec<i64> = cited.iter().filter_map(|call| required_value(call, initial)).collect();
    for other in all.iter().filter(|call| call.key() == key) {
        let wrote_it = other.written().is_some_and(|left| found.contains(&left));
        let is_cited = cited.iter().any(|call| call.op == other.op);
        let in_time = other.invoked < last;
        ensure(is_cited || !wrote_it || !in_time, "another operation may have written that value")?;
    }
    Ok(())
}

/// Returns the register value that the operation's result requires, if any.
fn required_value(call: &RegisterOp, initial: i64) -> Option<i64> {
    match call.operation {
        Operation::Cas { expected, .. } => Some(expected),
        _ => call.observed(initial),
    }
}

/// A brute-force search over the orders of up to 64 operations.
struct LinearizationSearch<'c> {
    cited: &'c [RegisterOp],
    initial: i64,
    visited: Set<(u64, i64)>,
}

impl LinearizationSearch<'_> {
    /// Returns whether the operations not in the bitmask `linearized` can be linearized, starting
    /// from `value`.
    fn is_linearizable(&mut self, linearized: u64, value: i64) -> bool {
        let left = |index: &usize| linearized >> index & 1 == 0;
        let rest: Vec<usize> = (0..self.cited.len().min(64)).filter(left).collect();
        if rest.iter().all(|&index| self.cited[index].ended().is_none()) {
            return true;
        }
        if !self.visited.insert((linearized, value)) {
            return false;
        }
        for &next in &rest {
            let call = self.cited[next];
            if rest.iter().any(|&other| self.cited[other].came_before(&call)) {
                continue;
            }
            let fits = required_value(&call, self.initial).is_none_or(|needed| needed == value);
            if fits && self.is_linearizable(linearized | 1 << next, call.written().unwrap_or(value))
            {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::{
        registers::{delete, invoke, read, respond, write},
        *,
    };
    use proptest::prelude::*;

    use crate::{
        base::ids::OpId,
        engine::events::{
            operations::{OpOutcome, Operation},
            signal::SignalKind,
        },
    };

    const LINEARIZABLE: &str = history::LINEARIZABLE;

    #[test]
    fn a_read_sees_what_was_written_before_it_began() {
        let trace = |seen| [write(1, 0, 5), write(2, 0, 6), read(3, 1, seen)].concat();
        legal(LINEARIZABLE, &trace(6));
        let message = illegal(LINEARIZABLE, &trace(5));
        assert_eq!(
            message,
            "client2 read 5 from key 7 at 5ms, after client1 had written 6 at 3ms: a stale read"
        );
        illegal(LINEARIZABLE, &trace(0));
        illegal(LINEARIZABLE, &trace(9));
    }

    #[test]
    fn failed_write_never_applies_and_unknown_write_may_apply_late() {
        let [invocation, _] = write(1, 0, 5);
        let ended = |outcome| SignalKind::Ended(OpId(1), outcome);
        let trace = |outcome, seen| {
            [&[invocation, ended(outcome)][..], &read(2, 1, 0), &read(3, 1, seen)].concat()
        };
        legal(LINEARIZABLE, &trace(OpOutcome::Unknown, 5));
        legal(LINEARIZABLE, &trace(OpOutcome::Unknown, 0));
        illegal(LINEARIZABLE, &trace(OpOutcome::NotDone, 5));
        untested(LINEARIZABLE, &trace(OpOutcome::NotDone, 0));
    }

    #[test]
    fn deleted_register_has_its_initial_value() {
        let trace = |seen| [write(1, 0, 5), delete(2, 0), read(3, 1, seen)].concat();
        legal(LINEARIZABLE, &trace(0));
        illegal(LINEARIZABLE, &trace(5));
        let case = CheckCase { settings: "(initial: 3)", ..CheckCase::of("Linearizable") };
        case.expect_verdict(LINEARIZABLE, &to_signals(&trace(3)), "holds");
    }

    #[test]
    fn a_compare_and_set_is_unknown_to_a_plain_register() {
        let cas = invoke(1, 0, Operation::Cas { key: 7, expected: 0, value: 5 });
        let trace = [&[cas, respond(1, None)][..], &read(2, 1, 5)].concat();
        legal(LINEARIZABLE, &trace);
        let case = CheckCase { settings: "(model: Register)", ..CheckCase::of("Linearizable") };
        case.expect_verdict(LINEARIZABLE, &to_signals(&trace), "unknown");
        assert!(case.may_be_undecided(&to_signals(&trace)));
        assert!(!case.may_be_undecided(&to_signals(&read(2, 1, 0))));
        let case = CheckCase { settings: "(initial: 3)", ..CheckCase::of("Linearizable") };
        case.expect_verdict(LINEARIZABLE, &to_signals(&trace), "violated");
    }

    #[test]
    fn witness_that_omits_a_writer_is_rejected() {
        let trace = [write(1, 0, 5), write(2, 1, 6), write(3, 0, 5), read(4, 1, 5)].concat();
        let signals = to_signals(&trace);
        let checker = Linearizable::new(Settings::default());
        let cited = [0, 1, 2, 3, 6, 7].map(|index: usize| signals[index]);
        let false_witness = evidence::witness(String::new(), &cited);
        assert!(checker.recheck(LINEARIZABLE, &false_witness, &signals).is_err());
        assert_eq!(
            checker.recheck(LINEARIZABLE, &false_witness, &[&signals[..4], &signals[6..]].concat()),
            Ok(())
        );
    }

    /// Generates traces of three clients operating on two registers.
    pub(crate) fn any_client_history() -> impl Strategy<Value = Vec<SignalKind>> {
        let step = (0..3_u16, 0..4_u8, 0..4_i64, 0..2_u32);
        prop::collection::vec(step, 0..30).prop_map(|script| {
            let mut open: [Option<(u32, bool)>; 3] = [None; 3];
            let mut trace = Vec::new();
            for (op, (client, choice, value, key)) in (1..).zip(script) {
                if let Some((op, reads)) = open[usize::from(client)].take() {
                    let outcome = match choice {
                        0 => OpOutcome::Unknown,
                        1 if value == 0 => OpOutcome::NotDone,
                        _ if reads => OpOutcome::Ok(Some(value)),
                        _ => OpOutcome::Ok(None),
                    };
                    trace.push(SignalKind::Ended(OpId(op), outcome));
                } else {
                    let operation = match choice {
                        0 | 1 => Operation::Read { key },
                        2 => Operation::Cas { key, expected: value, value: i64::from(op) % 4 },
                        _ if value == 0 => Operation::Delete { key },
                        _ => Operation::Write { key, value: value.max(1) },
                    };
                    open[usize::from(client)] = Some((op, choice < 2));
                    trace.push(invoke(op, client, operation));
                }
            }
            trace
        })
    }

    /// Feeds the events to the checker one at a time, and returns whether it reports a violation
    /// after each.
    fn incremental_verdicts(signals: &[Signal]) -> Vec<bool> {
        let mut checker =
            Linearizable::new(Settings::default()).fork().expect("the checker can be forked");
        let step = |signal: &Signal| {
            checker = checker.fork().expect("a fork can be forked");
            checker.on_signal(signal);
            !checker.broken().is_empty()
        };
        signals.iter().map(step).collect()
    }

    /// Feeds the events to a new checker, and returns the hash of its state.
    fn state_hash(signals: &[Signal]) -> u128 {
        let mut checker = Linearizable::new(Settings::default());
        for signal in signals {
            checker.on_signal(signal);
        }
        let mut fold = StableHasher::NEW;
        checker.fold(&mut fold);
        fold.end()
    }

    #[test]
    fn histories_hash_equally_only_if_register_states_match() {
        let invocation = |op, client| invoke(op, client, Operation::Read { key: 7 });
        let key = |trace: &[SignalKind]| state_hash(&to_signals(trace));
        let one = [write(1, 0, 5), write(2, 0, 6)].concat();
        let other = [write(1, 1, 4), read(2, 2, 4), write(3, 0, 6)].concat();
        assert_eq!(key(&one), key(&other));
        assert_ne!(key(&one), key(&write(1, 0, 5)));
        // A pending operation may still take effect.
        let open = |operation| key(&[invoke(1, 0, operation)]);
        let read = Operation::Read { key: 7 };
        let write = |value| Operation::Write { key: 7, value };
        let cas = |expected, value| Operation::Cas { key: 7, expected, value };
        let opened = [read, write(5), write(6), cas(5, 6), cas(5, 7), cas(6, 6)];
        let keys: Set<u128> = opened.map(open).into_iter().collect();
        assert_eq!(keys.len(), opened.len());
        // A pending read may still return the value from when it began.
        let before = [&one[..2], &[invocation(9, 3)], &one[2..]].concat();
        let after = [&one[..], &[invocation(9, 3)]].concat();
        assert_ne!(key(&before), key(&after));
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(crate::base::amount::amount(400, 2_000)))]

        #[test]
        fn incremental_check_agrees_with_the_search_on_every_prefix(
            trace in any_client_history(),
        ) {
            let signals = to_signals(&trace);
            for (count, is_broken) in (1..).zip(incremental_verdicts(&signals)) {
                let results = CheckCase::of("Linearizable").results(&signals[..count]);
                let is_violated = results[0].verdict.word() == "violated";
                prop_assert_eq!(is_broken, is_violated, "must agree after {} events", count);
            }
        }

        #[test]
        fn every_witness_about_clients_passes_its_recheck(
            trace in any_client_history(),
            pace in 1..4_u64,
        ) {
            // Several events share an instant when the pace is slow.
            let timed: Vec<(u64, SignalKind)> =
                trace.iter().enumerate().map(|(at, &what)| (at as u64 / pace, what)).collect();
            for check in ["Linearizable", "Sessions", "Staleness", "Convergence"] {
                let settings = match check {
                    "Staleness" => "(k: 1, t: \"0s\")",
                    "Convergence" => "(within: \"1ms\")",
                    _ => "()",
                };
                CheckCase { settings, ..CheckCase::of(check) }.results(&to_timed_signals(&timed));
            }
        }
    }
}
