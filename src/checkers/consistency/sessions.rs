//! Checks the four session guarantees for each client.
//!
//! ```text
//!   read your writes       client1  ├─write 1─┤   ├─read→0─┤          violated
//!   monotonic reads        client1  ├─read→2─┤    ├─read→1─┤          violated: 2 came after 1
//!   monotonic writes       client1  ├─write 1─┤   ├─write 2─┤       ┐ violated if a client reads 2
//!   writes follow reads    client1  ├─read→1─┤    ├─write 2─┤       ┘ and then 1, unless that
//!                                                                     violates monotonic reads
//! ```
//!
//! Source: Terry and others 1994. This module passes a run's history to `history/sessions.rs`, with
//! one session per client. A witness cites two operations of one session and the operations that
//! force the opposite version order. The recheck tries every order of the cited versions.
//!
//! Limits: registers with unique values, else the verdict is unknown.

use crate::checkers::{
    history::{
        self, Model, ModelConfig, SESSIONS, recheck, recheck::RegisterOp, recorder::HistoryRecorder,
    },
    prelude::*,
    support::evidence::{self, ensure},
};

const SOURCE: &str =
    "Terry and others 1994, Session Guarantees for Weakly Consistent Replicated Data";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Sessions",
    properties: &[
        PropertyInfo {
            name: SESSIONS[0],
            demands: "a read returns the client's own last write, or a newer value",
            exercised_by: "reads of a register that the same client had written",
            source: SOURCE,
        },
        PropertyInfo {
            name: SESSIONS[1],
            demands: "a read never returns an older value than the same client read before",
            exercised_by: "reads of a register that the same client had read",
            source: SOURCE,
        },
        PropertyInfo {
            name: SESSIONS[2],
            demands: "every reader sees a client's writes in the order in which the client issued \
                      them",
            exercised_by: "writes to a register that the same client had written",
            source: SOURCE,
        },
        PropertyInfo {
            name: SESSIONS[3],
            demands: "a reader that sees a write also sees the writes that its writer had read",
            exercised_by: "writes to a register that the same client had read",
            source: SOURCE,
        },
    ],
    build: |text, named, _| {
        let settings = named.decode(text)?;
        Ok(Box::new(Sessions { settings, recorder: HistoryRecorder::default() }))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The initial value of every register.
        initial: i64,
    }
}

struct Sessions {
    settings: Settings,
    recorder: HistoryRecorder,
}

impl Checker for Sessions {
    fn reset(&mut self) {
        self.recorder.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.recorder.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let (history, initial) = self.recorder.history(self.settings.initial);
        let rules = ModelConfig { initial: vec![initial], ..ModelConfig::of(Model::CasRegister) };
        let findings = history::sessions(&history, &rules).into_iter();
        findings.map(|finding| self.recorder.to_check_result(finding)).collect()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let Some(guarantee) = SESSIONS.iter().position(|name| *name == property) else {
            return evidence::no_such_property(property);
        };
        let initial = self.settings.initial;
        let cited = recheck::cited_ops(witness, signals, initial)?;
        let cited = recheck::with_unique_versions(
            &cited,
            &recheck::register_ops(signals, initial),
            initial,
        );
        let key = cited[0].key();
        ensure(cited.iter().all(|call| call.key() == key), "the operations differ in their key")?;
        let [own, mut constraints] = order_constraints(&cited, guarantee, initial);
        ensure(!own.is_empty(), "no two cited operations demand anything")?;
        constraints.extend(own);
        let mut versions: Vec<i64> =
            cited.iter().filter_map(|call| call.observed(initial)).collect();
        versions.extend(cited.iter().filter_map(RegisterOp::written));
        // The expected value of an unanswered compare-and-set is a version too.
        versions.extend(constraints.iter().map(|(from, ..)| *from));
        versions.retain(|version| *version != initial);
        versions.sort_unstable();
        versions.dedup();
        ensure(
            !is_orderable(&mut vec![initial], &versions, &constraints),
            "the versions have an order",
        )
    }
}

// Witness recheck.

/// A constraint on the version order: (earlier, later, whether the two may be equal).
type OrderConstraint = (i64, i64, bool);

/// Returns the constraints that the guarantee imposes on the cited operations, and those that every
/// version order must satisfy.
fn order_constraints(
    cited: &[RegisterOp],
    guarantee: usize,
    initial: i64,
) -> [Vec<OrderConstraint>; 2] {
    let observed_value = |call: &RegisterOp| call.observed(initial);
    let written = |call: &RegisterOp| call.written();
    // A non-monotonic read implies nothing about the order of writes.
    let is_older = |one: i64, other: i64| {
        let is_cas_between = |call: &RegisterOp| match call.operation {
            Operation::Cas { expected, value, .. } => (expected, value) == (one, other),
            _ => false,
        };
        let writers =
            |version: i64| cited.iter().filter(move |call| written(call) == Some(version));
        one == initial
            || cited.iter().any(is_cas_between)
            || writers(one).any(|one| writers(other).any(|other| one.came_before(other)))
    };
    let mut own_constraints = Vec::new();
    let mut constraints = Vec::new();
    for call in cited {
        // This is harmless for a compare-and-set that never took effect, as no read saw its value.
        if let Operation::Cas { expected, value, .. } = call.operation {
            constraints.push((expected, value, false));
        }
    }
    for (one, other) in cited.iter().flat_map(|one| cited.iter().map(move |other| (one, other))) {
        if !one.came_before(other) {
            continue;
        }
        let in_session = one.client == other.client;
        let real_time = written(one).zip(written(other)).map(|(from, to)| (from, to, false));
        let observed =
            observed_value(one).zip(observed_value(other)).map(|(from, to)| (from, to, true));
        let own = match guarantee {
            0 => written(one).zip(observed_value(other)).map(|(from, to)| (from, to, true)),
            1 => observed,
            2 => real_time,
            _ => observed_value(one).zip(written(other)).map(|(from, to)| (from, to, false)),
        };
        let regressed = |&(from, to, _): &OrderConstraint| from != to && is_older(to, from);
        let forward = observed.filter(|seen| in_session && !regressed(seen));
        let background = if guarantee < 2 { real_time } else { forward };
        own_constraints.extend(own.filter(|_| in_session));
        constraints.extend(background);
    }
    [own_constraints, constraints]
}

/// Returns whether `prefix` extends to an order of all versions that satisfies the constraints.
fn is_orderable(prefix: &mut Vec<i64>, versions: &[i64], constraints: &[OrderConstraint]) -> bool {
    // A version placed too early was already rejected at that point.
    let is_violated = |&(from, to, or_same): &OrderConstraint| {
        prefix.contains(&to) && (!prefix.contains(&from) || from == to && !or_same)
    };
    if constraints.iter().any(is_violated) {
        return false;
    }
    if prefix.len() > versions.len() {
        return true;
    }
    for &next in versions {
        if !prefix.contains(&next) {
            prefix.push(next);
            let found = is_orderable(prefix, versions, constraints);
            prefix.pop();
            if found {
                return true;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::support::litmus::{
            registers::{delete, invoke, read, respond, write},
            *,
        },
        engine::events::signal::SignalKind,
    };

    #[test]
    fn a_client_sees_its_own_write() {
        legal(SESSIONS[0], &[write(1, 0, 5), read(2, 0, 5)].concat());
        let message = illegal(SESSIONS[0], &[write(1, 0, 5), read(2, 0, 0)].concat());
        assert_eq!(
            message,
            "client1 did not see its own write: `write 5`, then `read -> 0` on key 7"
        );
        untested(SESSIONS[0], &[write(1, 0, 5), read(2, 1, 0)].concat());
    }

    #[test]
    fn a_client_sees_its_own_delete_and_what_it_wrote_after_it() {
        let deleted = [write(1, 0, 5), delete(2, 0)].concat();
        legal(SESSIONS[0], &[&deleted[..], &read(3, 0, 0)].concat());
        illegal(SESSIONS[0], &[&deleted[..], &read(3, 0, 5)].concat());
        let again = [&deleted[..], &write(3, 0, 6)].concat();
        illegal(SESSIONS[0], &[&again[..], &read(4, 0, 0)].concat());
        // Another delete may have come since, and a reader that lags may have seen no write at all.
        legal(SESSIONS[0], &[&again[..], &delete(4, 1), &read(5, 0, 0)].concat());
        legal(SESSIONS[1], &[&deleted[..], &read(3, 1, 0), &read(4, 1, 5)].concat());
        illegal(SESSIONS[1], &[&again[..], &read(4, 1, 6), &read(5, 1, 0)].concat());
    }

    #[test]
    fn a_client_has_monotonic_reads() {
        let trace =
            |then| [write(1, 0, 5), write(2, 0, 6), read(3, 1, 6), read(4, 1, then)].concat();
        legal(SESSIONS[1], &trace(6));
        illegal(SESSIONS[1], &trace(5));
        legal(SESSIONS[2], &trace(5));
    }

    #[test]
    fn a_client_has_monotonic_writes() {
        let trace = |first| [cas(1, 0, first, 5), write(2, 0, 6)].concat();
        legal(SESSIONS[2], &trace(0));
        illegal(SESSIONS[2], &trace(6));
    }

    #[test]
    fn writes_follow_reads_within_a_session() {
        let trace = |answered: SignalKind, one, other| {
            let [invocation, response] = write(1, 0, 5);
            let [first, then] =
                if answered == response { [response, HEALED] } else { [HEALED, response] };
            let written = [&[invocation, first][..], &read(2, 1, 5), &write(3, 1, 6), &[then]];
            [written.concat(), [read(4, 2, one), read(5, 2, other)].concat()].concat()
        };
        let [_, in_time] = write(1, 0, 5);
        legal(SESSIONS[3], &trace(HEALED, 5, 6));
        illegal(SESSIONS[3], &trace(HEALED, 6, 5));
        // If the first write had completed, the read is non-monotonic instead.
        legal(SESSIONS[3], &trace(in_time, 6, 5));
        illegal(SESSIONS[1], &trace(in_time, 6, 5));
    }

    #[test]
    fn duplicate_written_values_give_an_unknown_verdict() {
        let trace = [write(1, 0, 5), write(2, 0, 5), read(3, 0, 5)].concat();
        CheckCase::of("Sessions").expect_verdict(SESSIONS[0], &to_signals(&trace), "unknown");
    }

    fn cas(op: u32, client: u16, expected: i64, value: i64) -> [SignalKind; 2] {
        [invoke(op, client, Operation::Cas { key: 7, expected, value }), respond(op, None)]
    }

    #[test]
    fn compare_and_set_writes_a_newer_version_than_it_expected() {
        let trace = |first, then| {
            let exchanged = [write(1, 0, 5), cas(2, 0, 5, 6)];
            [exchanged.concat(), [read(3, 1, first), read(4, 1, then)].concat()].concat()
        };
        legal(SESSIONS[1], &trace(5, 6));
        illegal(SESSIONS[1], &trace(6, 5));
    }

    #[test]
    fn unanswered_compare_and_set_proves_nothing_by_itself() {
        let signals = to_signals(&[write(1, 0, 5), cas(2, 0, 5, 6), read(3, 0, 6)].concat());
        for guarantee in SESSIONS {
            CheckCase::of("Sessions").assert_rejects(guarantee, &signals, &[2]);
            CheckCase::of("Sessions").assert_rejects(guarantee, &signals, &[0, 1, 2, 3, 4, 5]);
        }
    }

    #[test]
    fn a_client_may_see_the_same_version_again_but_not_write_it_twice() {
        let signals = to_signals(&[write(1, 0, 5), read(2, 0, 5), read(3, 0, 5)].concat());
        let case = CheckCase::of("Sessions");
        case.expect_verdict(SESSIONS[0], &signals, "holds");
        case.assert_rejects(SESSIONS[0], &signals, &[0, 1, 2, 3]);
        case.expect_verdict(SESSIONS[1], &signals, "holds");
        case.assert_rejects(SESSIONS[1], &signals, &[2, 3, 4, 5]);
        // No version order lets a client read a value before writing it.
        illegal(SESSIONS[3], &[read(1, 0, 5), write(2, 0, 5)].concat());
    }
}
