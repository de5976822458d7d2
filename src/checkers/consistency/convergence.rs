//! Checks eventual consistency: after writes and faults have ended, all reads of a register agree.
//!
//! ```text
//!   writes  ├──┤  ├──┤                    faults ─── healed
//!                    └ the last end ────────────────┴──── within ────▶ from here on
//!                                                          read→2   read→2   one value
//! ```
//!
//! Source: Vogels 2009, Eventually consistent. The time bound lets a finite run violate the
//! guarantee. A read counts if it begins at least `within` after both the end of faults and the
//! completion or timeout of the register's last write.
//!
//! Replicas are not compared directly, because state that no client can observe may differ forever.
//!
//! Limits: the check ignores *which* value is read; linearizability covers that. A register with a
//! pending write is not checked.

use crate::checkers::{
    Verdict,
    history::recheck::{self, RegisterOp},
    prelude::*,
    support::{
        evidence::{self, ensure},
        verdicts::{check_result, pluralize},
        wording::{FAULTS_NEVER_ENDED, witness},
    },
};
use std::sync::Arc;

const CONVERGENCE: &str = "convergence";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Convergence",
    properties: &[PropertyInfo {
        name: CONVERGENCE,
        demands: "all reads of a register return the same value, from `within` after its last \
                  write and the end of faults",
        exercised_by: "reads after that time, except the first of each register",
        source: "Vogels 2009, Eventually Consistent",
    }],
    build: |text, named, catalog| {
        let settings: Settings = named.decode(text)?;
        Ok(Box::new(Convergence {
            settings,
            catalog: Arc::clone(catalog),
            faults: FaultStatus::default(),
            operations: Table::new(),
        }))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The time replicas have to converge after the last write and the end of faults.
        within: Duration,
        /// The value assumed for a read that returns no value.
        initial: i64,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { within: Duration::from_secs(1), initial: 0 }
    }
}

struct Convergence {
    settings: Settings,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    operations: Table<OpId, (Signal, Option<(Signal, OpOutcome)>)>,
}

impl Checker for Convergence {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.operations.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Invoked(op, ..) => {
                self.operations.or_insert_with(op, || (*signal, None));
            }
            SignalKind::Ended(op, outcome) => {
                if let Some((_, ended)) = self.operations.get_mut(&op) {
                    ended.get_or_insert((*signal, outcome));
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        if !self.faults.is_settled() {
            return vec![check_result(CONVERGENCE, None, 0, FAULTS_NEVER_ENDED.to_owned())];
        }
        let mut first_reads: Table<u32, (Signal, Signal, i64)> = Table::new();
        let mut exercised = 0;
        let mut violation = None;
        let writes = self.last_writes();
        for (invoked, ended) in self.operations.values() {
            let SignalKind::Invoked(_, client, Operation::Read { key }) = invoked.what else {
                continue;
            };
            let Some((ended, OpOutcome::Ok(seen))) = *ended else { continue };
            let seen = seen.unwrap_or(self.settings.initial);
            let since = self.faults.healed().map_or(Time::ZERO, |healed| healed.at);
            let since = since.max(writes.get(&key).copied().unwrap_or(Time::ZERO));
            let deadline = since.checked_add(self.settings.within);
            if deadline.is_none_or(|deadline| invoked.at < deadline) {
                continue;
            }
            let Some((first_invoked, first, value)) = first_reads.get(&key).copied() else {
                first_reads.insert(key, (*invoked, ended, seen));
                continue;
            };
            exercised += 1;
            if value != seen && violation.is_none() {
                let reader = self.catalog.endpoint(self.catalog.client_end(client));
                let message = format!(
                    "{reader} read {seen} from key {key} at {}, but a read at {} returned {value}, \
                     although writes and faults had ended at {since}",
                    ended.at, first.at
                );
                violation = Some(witness(message, &[first_invoked, first, *invoked, ended]));
            }
        }
        let note =
            pluralize(exercised, "read", "reads") + " compared after writes and faults ended";
        let mut result = check_result(CONVERGENCE, violation, exercised, note);
        // A history does not say which replica served a read.
        if let (Verdict::Violated(_), Some(node)) =
            (&result.verdict, self.faults.left_faulty().iter().next())
        {
            let node = self.catalog.node(node);
            result.verdict = Verdict::Unknown(format!(
                "reads differ, but {node} was never repaired: let all faults end before the quiet tail"
            ));
        }
        vec![result]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != CONVERGENCE {
            return evidence::no_such_property(property);
        }
        let cited = recheck::cited_ops(witness, signals, self.settings.initial)?;
        let [one, other] = cited.as_slice() else { return Err("two reads are needed".to_owned()) };
        let is_read = |call: &RegisterOp| matches!(call.operation, Operation::Read { .. });
        ensure(is_read(one) && is_read(other), "a cited operation is no read")?;
        ensure(one.key() == other.key(), "the registers differ")?;
        let initial = self.settings.initial;
        ensure(one.observed(initial).is_some() && other.observed(initial).is_some(), "no answer")?;
        ensure(one.observed(initial) != other.observed(initial), "the reads agree")?;
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        let since = quiet_since(signals, one.key())?;
        let is_due =
            |call: &RegisterOp| call.invoked.at.saturating_since(since) >= self.settings.within;
        ensure(since <= one.invoked.at && since <= other.invoked.at, "somebody still wrote")?;
        ensure(is_due(one) && is_due(other), "the replicas still had time")
    }
}

// Checking.

impl Convergence {
    /// Returns the completion time of each register's last write; `Time::MAX` if one is pending.
    fn last_writes(&self) -> Table<u32, Time> {
        let mut last: Table<u32, Time> = Table::new();
        for (invoked, ended) in self.operations.values() {
            let SignalKind::Invoked(_, _, operation) = invoked.what else { continue };
            let (Operation::Write { key, .. }
            | Operation::Cas { key, .. }
            | Operation::Append { key, .. }
            | Operation::Delete { key }) = operation
            else {
                continue;
            };
            let completed_at = ended.map_or(Time::MAX, |(ended, _)| ended.at);
            let last = last.entry_or_default(key);
            *last = completed_at.max(*last);
        }
        last
    }
}

// Witness recheck.

/// Returns the time by which both the register's last write and all faults had ended.
fn quiet_since(signals: &[Signal], key: Option<u32>) -> Result<Time, String> {
    let mut since = Time::ZERO;
    for signal in signals {
        if signal.what == SignalKind::Healed {
            since = since.max(signal.at);
        }
        let SignalKind::Invoked(op, _, operation) = signal.what else { continue };
        let (Operation::Write { key: of, .. }
        | Operation::Cas { key: of, .. }
        | Operation::Append { key: of, .. }
        | Operation::Delete { key: of }) = operation
        else {
            continue;
        };
        if Some(of) == key {
            let end =
                |signal: &&Signal| matches!(signal.what, SignalKind::Ended(of, _) if of == op);
            let end = signals.iter().find(end).map(|signal| signal.at);
            since = since.max(end.ok_or("a write is still open")?);
        }
    }
    Ok(since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::{
        registers::{invoke, read, respond, write},
        *,
    };

    /// Merges client calls and other events into one trace, sorted by time. Each call's response
    /// comes 1 ms after its invocation.
    fn timed(calls: &[(u64, [SignalKind; 2])], events: &[(u64, SignalKind)]) -> Vec<Signal> {
        let mut trace: Vec<(u64, SignalKind)> = events.to_vec();
        for &(at, [invocation, ends]) in calls {
            trace.extend([(at, invocation), (at + 1, ends)]);
        }
        trace.sort_by_key(|(at, _)| *at);
        to_timed_signals(&trace)
    }

    #[test]
    fn late_reads_agree() {
        let trace = |seen| {
            timed(&[(0, write(1, 0, 5)), (1_001, read(2, 1, 5)), (1_100, read(3, 0, seen))], &[])
        };
        let case = CheckCase::of("Convergence");
        case.expect_verdict(CONVERGENCE, &trace(5), "holds");
        let message = witness_message(case.expect_verdict(CONVERGENCE, &trace(0), "violated"));
        let expected = "client1 read 0 from key 7 at 1.101s, but a read at 1.002s returned 5";
        assert!(message.starts_with(expected), "{message}");
    }

    #[test]
    fn early_reads_and_reads_during_a_write_do_not_count() {
        let case = CheckCase::of("Convergence");
        let early =
            timed(&[(0, write(1, 0, 5)), (1_000, read(2, 1, 0)), (1_100, read(3, 0, 5))], &[]);
        case.expect_verdict(CONVERGENCE, &early, "not_exercised");
        let [invocation, _] = write(9, 2, 8);
        let calls = [(0, write(1, 0, 5)), (1_001, read(2, 1, 0)), (1_100, read(3, 0, 5))];
        case.expect_verdict(CONVERGENCE, &timed(&calls, &[]), "violated");
        case.expect_verdict(CONVERGENCE, &timed(&calls, &[(500, invocation)]), "not_exercised");
        case.expect_verdict(CONVERGENCE, &timed(&calls, &[(500, DISTURBED)]), "not_exercised");
        case.expect_verdict(
            CONVERGENCE,
            &timed(&calls, &[(0, DISTURBED), (1, HEALED)]),
            "violated",
        );
        case.expect_verdict(
            CONVERGENCE,
            &timed(&calls, &[(0, DISTURBED), (2, HEALED)]),
            "not_exercised",
        );
    }

    #[test]
    fn a_witness_with_a_premature_read_is_rejected() {
        let case = CheckCase::of("Convergence");
        let reads = [(1_000, read(2, 1, 0)), (1_100, read(3, 0, 5))];
        let early = timed(&[(0, write(1, 0, 5)), reads[0], reads[1]], &[]);
        case.assert_rejects(CONVERGENCE, &early, &[2, 3, 4, 5]);
        let late = timed(&[(0, read(2, 1, 0)), (1, write(1, 0, 5)), (3, read(3, 0, 5))], &[]);
        let at_once = CheckCase { settings: "(within: \"0s\")", ..CheckCase::of("Convergence") };
        at_once.expect_verdict(CONVERGENCE, &late, "not_exercised");
        at_once.assert_rejects(CONVERGENCE, &late, &[0, 1, 4, 5]);
        at_once.assert_rejects(CONVERGENCE, &late, &[0, 2, 4, 5]);
    }

    #[test]
    fn deletes_and_appends_count_as_writes() {
        for invocation in [Operation::Delete { key: 7 }, Operation::Append { key: 7, value: 6 }] {
            let changes = [invoke(9, 2, invocation), respond(9, None)];
            let calls = [
                (0, write(1, 0, 5)),
                (1_001, read(2, 1, 5)),
                (1_050, changes),
                (1_100, read(3, 0, 0)),
            ];
            CheckCase::of("Convergence").expect_verdict(
                CONVERGENCE,
                &timed(&calls, &[]),
                "not_exercised",
            );
        }
    }

    #[test]
    fn compare_and_set_is_not_a_read() {
        let cas = Operation::Cas { key: 7, expected: 5, value: 6 };
        let [cas_invocation, done] = [invoke(1, 0, cas), respond(1, None)];
        let [invocation, response] = read(2, 1, 6);
        let signals =
            to_timed_signals(&[(0, cas_invocation), (0, done), (1, invocation), (2, response)]);
        let case = CheckCase { settings: "(within: \"0s\")", ..CheckCase::of("Convergence") };
        case.expect_verdict(CONVERGENCE, &signals, "not_exercised");
        case.assert_rejects(CONVERGENCE, &signals, &[0, 1, 2, 3]);
    }
}
