//! Checks bounded staleness: a read lags by fewer than `k` versions and by at most time `t`.
//!
//! ```text
//!   write 1 ├──┤   write 2 ├──┤            read→1 ├──┤
//!                             └──── t ────────────┘     1 version and t behind
//!   k: 1, t: "0s"   as a regular register      k: 2   the newest or the one before
//! ```
//!
//! Sources: Golab, Li & Shah 2011; Bailis and others 2012. This module passes a run's history to
//! `history/staleness.rs`. Only provably newer writes count: those that began after the returned
//! version was installed and ended before the read began. Without a bound, the check only reports
//! the worst staleness. A witness cites the read, the write it returned and two newer writes; the
//! recheck counts them again.
//!
//! Limits: written values must be unique, except for the initial one; otherwise the verdict is
//! unknown.

use crate::checkers::{
    history::{
        self, Model, ModelConfig, STALENESS, StalenessBounds, recheck, recheck::RegisterOp,
        recorder::HistoryRecorder,
    },
    prelude::*,
    support::evidence::{self, ensure},
};

const SOURCE: &str = "Golab, Li & Shah 2011; Bailis and others 2012, Probabilistically Bounded \
                      Staleness";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Staleness",
    properties: &[
        PropertyInfo {
            name: STALENESS[0],
            demands: "a read returns one of the latest `k` versions written before the read began",
            exercised_by: "reads that began after a write to the same register had completed",
            source: SOURCE,
        },
        PropertyInfo {
            name: STALENESS[1],
            demands: "the value that a read returns was overwritten at most `t` before the read \
                      began",
            exercised_by: "reads that began after a write to the same register had completed",
            source: SOURCE,
        },
    ],
    build: |text, named, _| {
        let settings = named.decode(text)?;
        Ok(Box::new(Staleness { settings, recorder: HistoryRecorder::default() }))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The version bound: a read must return one of the latest `k` versions. Unbounded if
        /// unset.
        k: Option<u64>,
        /// The time bound: a read may return a value that was overwritten at most this long before
        /// the read began. Unbounded if unset.
        t: Option<Duration>,
        /// The initial value of every register.
        initial: i64,
    }
}

struct Staleness {
    settings: Settings,
    recorder: HistoryRecorder,
}

impl Checker for Staleness {
    fn reset(&mut self) {
        self.recorder.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.recorder.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let Settings { k, t, initial } = self.settings;
        let (history, initial) = self.recorder.history(initial);
        let rules = ModelConfig { initial: vec![initial], ..ModelConfig::of(Model::CasRegister) };
        let findings =
            history::staleness(&history, &rules, StalenessBounds { versions: k, time: t });
        findings.into_iter().map(|finding| self.recorder.to_check_result(finding)).collect()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let initial = self.settings.initial;
        let all = recheck::register_ops(signals, initial);
        let cited = recheck::with_unique_versions(
            &recheck::cited_ops(witness, signals, initial)?,
            &all,
            initial,
        );
        let all = recheck::with_unique_versions(&all, &all, initial);
        // A compare-and-set both reads and writes, and the value read may be written later, so any
        // cited operation may be the stale read.
        let mut found = Err("no read is cited".to_owned());
        for read in cited.iter().filter(|call| call.observed(initial).is_some()) {
            found = self.verify_stale(property, read, &cited, &all);
            if found.is_ok() {
                break;
            }
        }
        found
    }
}

impl Staleness {
    /// Verifies that `read` exceeds the bound and that the other cited operations write its
    /// register.
    fn verify_stale(
        &self,
        property: &str,
        read: &RegisterOp,
        cited: &[RegisterOp],
        all: &[RegisterOp],
    ) -> Result<(), String> {
        let Settings { k, t, initial } = self.settings;
        let newer = newer_than_seen(read, all, initial);
        ensure(
            cited
                .iter()
                .filter(|call| call.op != read.op)
                .all(|call| call.written().is_some() && call.key() == read.key()),
            "a cited operation is no write of the register",
        )?;
        let is_source = |call: &&RegisterOp| call.written() == read.observed(initial);
        let mut sources = all.iter().filter(|call| call.key() == read.key()).filter(is_source);
        let is_future = read.observed(initial) != Some(initial)
            && cited.iter().any(|call| is_source(&call))
            && sources.all(|write| read.came_before(write));
        let first = newer.iter().filter_map(RegisterOp::ended).min();
        let since = first.map(|first| read.invoked.at.saturating_since(first.at));
        match property {
            name if name == STALENESS[0] => ensure(
                k.is_some_and(|k| is_future || newer.len() as u64 >= k),
                "the read is new enough",
            ),
            name if name == STALENESS[1] => ensure(
                t.is_some_and(|t| is_future || since.is_some_and(|since| since > t)),
                "the read is in time",
            ),
            _ => evidence::no_such_property(property),
        }
    }
}

// Witness recheck.

/// Returns the writes that began after the version read was installed and ended before the read.
fn newer_than_seen(read: &RegisterOp, all: &[RegisterOp], initial: i64) -> Vec<RegisterOp> {
    let of_key = || all.iter().filter(|call| call.key() == read.key());
    let seen = read.observed(initial);
    let has_version = |call: &&RegisterOp| call.written() == seen || call.observed(initial) == seen;
    let in_place = of_key().filter(has_version).filter_map(RegisterOp::ended).min();
    let newer = of_key().filter(|write| {
        let is_newer = seen == Some(initial) || in_place.is_some_and(|since| since < write.invoked);
        let is_real = write.client != recheck::SYNTHETIC_CLIENT;
        is_real && write.written().is_some() && write.came_before(read) && is_newer
    });
    newer.copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::support::litmus::{
            registers::{delete, invoke, read, respond, write},
            *,
        },
        engine::events::operations::Operation,
    };

    /// Builds a history of writes that complete at 1, 3 and 5 ms, and a read that begins at 6 ms
    /// and returns `seen`.
    fn three_writes_then_read(seen: i64) -> Vec<crate::engine::events::signal::Signal> {
        to_signals(&[write(1, 0, 4), write(2, 0, 5), write(3, 0, 6), read(4, 1, seen)].concat())
    }

    #[test]
    fn staleness_is_measured_in_versions_and_in_time() {
        for (seen, versions, millis) in [(6, 0, 0), (5, 1, 1), (4, 2, 3), (0, 3, 5)] {
            for (k, t, verdicts) in [
                (versions + 1, millis, ["holds", "holds"]),
                (
                    versions.max(1),
                    millis.max(1) - 1,
                    if seen == 6 { ["holds"; 2] } else { ["violated"; 2] },
                ),
            ] {
                let settings = format!("(k: {k}, t: \"{t}ms\")");
                let case = CheckCase { settings: &settings, ..CheckCase::of("Staleness") };
                case.expect_verdict(STALENESS[0], &three_writes_then_read(seen), verdicts[0]);
                case.expect_verdict(STALENESS[1], &three_writes_then_read(seen), verdicts[1]);
            }
        }
    }

    #[test]
    fn the_witness_finds_a_read_whose_value_is_written_by_a_later_compare_and_set() {
        let cas = |op, client, (expected, value)| {
            let operation = Operation::Cas { key: 7, expected, value };
            [invoke(op, client, operation), respond(op, None)]
        };
        let foreseen = [read(1, 1, 2), cas(2, 0, (0, 1)), cas(3, 1, (2, 3)), cas(4, 0, (3, 2))];
        let case = CheckCase { settings: "(k: 1)", ..CheckCase::of("Staleness") };
        let result = case.expect_verdict(STALENESS[0], &to_signals(&foreseen.concat()), "violated");
        assert!(witness_message(result).contains("got `cas 2 -> 3`"));
    }

    #[test]
    fn delete_is_a_version_and_an_empty_read_may_observe_the_last_one() {
        let trace = |seen, then: &[crate::engine::events::signal::SignalKind]| {
            let deleted = [write(1, 0, 4), delete(2, 0), write(3, 0, 5), delete(4, 0)].concat();
            to_signals(&[&deleted[..], then, &read(9, 1, seen)].concat())
        };
        let case = CheckCase { settings: "(k: 1)", ..CheckCase::of("Staleness") };
        case.expect_verdict(STALENESS[0], &trace(0, &[]), "holds");
        let message =
            witness_message(case.expect_verdict(STALENESS[0], &trace(4, &[]), "violated"));
        assert!(message.contains("3 versions behind"), "{message}");
        let message = witness_message(case.expect_verdict(
            STALENESS[0],
            &trace(0, &write(5, 0, 6)),
            "violated",
        ));
        assert!(message.contains("1 version behind"), "{message}");
    }

    #[test]
    fn one_version_is_reported_in_the_singular() {
        let case = CheckCase { settings: "(k: 1)", ..CheckCase::of("Staleness") };
        let message = witness_message(case.expect_verdict(
            STALENESS[0],
            &three_writes_then_read(5),
            "violated",
        ));
        let expected = "1 version behind; that value was overwritten at 5ms, 1ms before the call \
                        began (limit: k = 1)";
        assert!(message.ends_with(expected), "{message}");
    }

    #[test]
    fn without_a_bound_the_worst_staleness_is_only_reported() {
        let result = CheckCase::of("Staleness").expect_verdict(
            STALENESS[0],
            &three_writes_then_read(4),
            "not_exercised",
        );
        assert_eq!(result.note, "1 stale read out of 1, at worst by 2 versions; no bound is set");
    }

    #[test]
    fn a_witness_that_cites_an_extra_read_is_rejected() {
        let signals =
            to_signals(&[write(1, 0, 4), write(2, 0, 5), read(3, 1, 4), read(4, 1, 5)].concat());
        let case = CheckCase { settings: "(k: 1)", ..CheckCase::of("Staleness") };
        case.expect_verdict(STALENESS[0], &signals, "violated");
        case.assert_rejects(STALENESS[0], &signals, &[4, 5, 6, 7]);
    }
}
