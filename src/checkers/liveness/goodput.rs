//! Checks that goodput recovers after an outage and that retry amplification is bounded.
//!
//! ```text
//!   server ── down ──┤ up                                                       ├── the end
//!                    │◀──── within ────▶│  o7 ─ ok   o8 ─ ok   o9 ─ unknown      │
//!                                       └─ answered in time: 2 of 3 ≥ least ────┘
//!
//!   S          = {o : invoked(o) ≥ end of outage + within ∧ ended(o)}
//!   recovers   |{o ∈ S : ok(o)}|  ≥  least · |S|
//!   attempts   |{requests for o that arrive at the server}|  ≤  attempts
//! ```
//!
//! Goodput counts the operations that succeed before their client times out: a server that sends a
//! thousand late responses per second has none. It is measured over all operations invoked at least
//! `within` after the last fault or restart. Source: Bronson and others 2021: a failure is
//! metastable if it persists after its trigger is gone.
//!
//! There is no comparison with goodput before the outage, because a run may start with an outage.
//!
//! Limits: no signal marks the end of a fault that affects single messages or a disk, so the
//! scenario must set `outage_until` for those. Operations pending at the end of the run are not
//! counted. Recovery is not checked if a node is still down at the end of the run.

use crate::{
    base::{quantity::Probability, table::DenseMap},
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure},
            verdicts::{TxnTracker, check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::custom::CustomType as _,
    vocabulary::patterns::Arrived,
};

const RECOVERS: &str = "goodput.recovers";
const ATTEMPTS: &str = "goodput.attempts";

const BRONSON: &str =
    "Bronson, Aghayev, Charapko & Zhu 2021, Metastable Failures in Distributed Systems";
const BROOKER: &str = "Brooker 2019, Timeouts, retries, and backoff with jitter";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Goodput",
    properties: &[
        PropertyInfo {
            name: RECOVERS,
            demands: "at least the fraction `least` of the operations succeed before their \
                      timeout, counting those invoked `within` or more after the last fault or \
                      restart",
            exercised_by: "operations that were invoked after the recovery period, and completed \
                           or timed out",
            source: BRONSON,
        },
        PropertyInfo {
            name: ATTEMPTS,
            demands: "the server receives at most `attempts` requests per client operation, \
                      including retries",
            exercised_by: "requests that arrived at the server",
            source: BROOKER,
        },
    ],
    build: |text, named, _| {
        let settings = named.decode(text)?;
        Ok(Box::new(Goodput { settings, ..Goodput::default() }))
    },
};

crate::settings! {
    /// The check's settings.
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The time allowed for recovery after the last fault or restart.
        within: Duration = Duration::from_secs(1),
        /// The event from which `within` is measured.
        after: Origin = Origin::LastFault,
        /// The earliest start of the recovery period. Set it for faults whose end the check cannot
        /// observe, such as message loss or a stalled disk.
        outage_until: Duration = Duration::ZERO,
        /// The minimum fraction of operations that must succeed after the recovery period.
        least: Probability = Probability::from_ratio(9, 10),
        /// The maximum number of requests that may reach the server for one operation.
        attempts: u32 = 5,
    }

    /// The start of the recovery period.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
    enum Origin {
        /// The end of the last crash, pause, partition or slowdown.
        LastFault,
        /// The start of the run, so operations must also succeed during faults.
        Start,
    }
}

#[derive(Clone, Default)]
struct Goodput {
    settings: Settings,
    txn_views: TxnTracker,
    /// The time of the last fault or restart.
    last_fault_at: Time,
    operations: DenseMap<OpId, (Time, Option<(OpOutcome, Signal)>)>,
    arrivals: DenseMap<OpId, u32>,
    /// The witness for the first request over the limit.
    excess_attempt: Option<Witness>,
}

impl Checker for Goodput {
    fn reset(&mut self) {
        *self = Self { settings: self.settings, ..Self::default() };
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.txn_views.on_signal(signal);
        match signal.what {
            SignalKind::Disturbed | SignalKind::Crashed(_) | SignalKind::Booted(_) => {
                self.last_fault_at = signal.at;
            }
            SignalKind::Invoked(op, ..) => self.operations.insert(op, (signal.at, None)),
            SignalKind::Ended(op, outcome) => {
                if let Some((_, ended)) = self.operations.get_mut(&op) {
                    *ended = Some((outcome, *signal));
                }
            }
            SignalKind::Stated(..) => self.on_arrival(signal),
            SignalKind::Replayed(..) | SignalKind::Healed => {}
        }
    }

    fn faults_end(&self) -> Option<Time> {
        let outage_until = self.settings.outage_until;
        (!outage_until.is_zero()).then(|| Time::ZERO + outage_until)
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let arrived = self.arrivals.values().map(|attempts_seen| u64::from(*attempts_seen)).sum();
        let max = self.arrivals.values().max().copied().unwrap_or(0);
        let note =
            format!("at most {} per operation", pluralize(max.into(), "attempt", "attempts"));
        vec![self.recovers(), check_result(ATTEMPTS, self.excess_attempt.clone(), arrived, note)]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[RECOVERS]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_any_match(witness, signals, |cited| {
            let [(index, signal)] = cited[..] else { return Err("one event shows it".to_owned()) };
            match (property, signal.what) {
                (RECOVERS, SignalKind::Ended(op, outcome)) => {
                    let measured = recheck::measured_operations(signals, self.settings);
                    let served =
                        measured.iter().filter(|(_, outcome)| matches!(outcome, OpOutcome::Ok(_)));
                    let served = served.count() as u64;
                    let all = measured.len() as u64;
                    ensure(!matches!(outcome, OpOutcome::Ok(_)), "that one was answered in time")?;
                    ensure(
                        measured.iter().any(|(measured, _)| *measured == op),
                        "it is not judged",
                    )?;
                    ensure(
                        is_below_share(served, all, self.settings.least),
                        "enough were answered in time",
                    )
                }
                (ATTEMPTS, SignalKind::Stated(..)) => {
                    let attempts_seen = recheck::arrivals(&signals[..=index], &signal);
                    ensure(
                        attempts_seen > self.settings.attempts as usize,
                        "that is no request too many",
                    )
                }
                (RECOVERS | ATTEMPTS, _) => Err("that is no violation".to_owned()),
                _ => evidence::no_such_property(property),
            }
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ATTEMPTS]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.word(u64::from(self.excess_attempt.is_some()));
        for (op, attempts_seen) in self.arrivals.iter() {
            fold.words([u64::from(op.0), u64::from(*attempts_seen)]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.excess_attempt.iter().map(|_| ATTEMPTS).collect()
    }
}

// Checking.

impl Goodput {
    fn on_arrival(&mut self, signal: &Signal) {
        let Some(op) = Arrived::INFO.decode_single(signal).map(OpId) else { return };
        let attempts_seen = self.arrivals.entry_or_default(op);
        *attempts_seen += 1;
        if *attempts_seen > self.settings.attempts && self.excess_attempt.is_none() {
            let max = self.settings.attempts;
            let message = format!(
                "attempt {attempts_seen} of operation {op} reached the server at {} (limit {max})",
                signal.at
            );
            self.excess_attempt = Some(witness(message, &[*signal]));
        }
    }

    fn recovers(&self) -> CheckResult {
        let Settings { within, after, least, outage_until, .. } = self.settings;
        if after == Origin::LastFault && self.txn_views.is_any_down() {
            return check_result(
                RECOVERS,
                None,
                0,
                "a node is still down at the end of the run".to_owned(),
            );
        }
        let origin = if after == Origin::Start { Time::ZERO } else { self.last_fault_at };
        let from = origin.max(Time::ZERO + outage_until) + within;
        let measured = self.operations.values().filter(|(invoked_at, _)| *invoked_at >= from);
        let ended: Vec<(OpOutcome, Signal)> = measured.filter_map(|(_, ended)| *ended).collect();
        let failed = || ended.iter().filter(|(outcome, _)| !matches!(outcome, OpOutcome::Ok(_)));
        let all = ended.len() as u64;
        let served = all - failed().count() as u64;
        let first =
            failed().map(|(_, signal)| *signal).min_by_key(|signal| (signal.at, signal.event));
        let operations = pluralize(all, "operation", "operations");
        let violation = first.filter(|_| is_below_share(served, all, least)).map(|first| {
            let message = format!(
                "{served} of {operations} invoked from {from} on succeeded in time (required: \
                 {least})"
            );
            witness(message, &[first])
        });
        check_result(
            RECOVERS,
            violation,
            all,
            format!("{served} of {operations} succeeded in the measured period"),
        )
    }
}

/// Returns whether the ratio `some / all` is below the fraction `share`.
fn is_below_share(some: u64, all: u64, share: Probability) -> bool {
    all > 0 && Probability::from_ratio(some, all) < share
}

// Witness recheck, by stateless scans of all signals.
mod recheck {
    use super::*;

    /// Returns the operations invoked after the recovery period, with their outcomes.
    pub(super) fn measured_operations(
        signals: &[Signal],
        settings: Settings,
    ) -> Vec<(OpId, OpOutcome)> {
        let is_fault = |signal: &&Signal| {
            matches!(
                signal.what,
                SignalKind::Disturbed | SignalKind::Crashed(_) | SignalKind::Booted(_)
            )
        };
        let faults = if settings.after == Origin::Start { &[] } else { signals };
        let last_fault_at =
            faults.iter().rev().find(is_fault).map_or(Time::ZERO, |signal| signal.at);
        let is_down = faults.iter().enumerate().any(|(index, signal)| match signal.what {
            SignalKind::Crashed(node) => {
                !signals[index..].iter().any(|later| later.what == SignalKind::Booted(node))
            }
            _ => false,
        });
        let outcomes = signals.iter().filter_map(|signal| match signal.what {
            SignalKind::Ended(op, outcome) => Some((op, outcome)),
            _ => None,
        });
        let is_after_recovery = |op: OpId| {
            signals.iter().any(|signal| {
                matches!(signal.what, SignalKind::Invoked(invoked, ..) if invoked == op)
                    && last_fault_at + settings.within <= signal.at
                    && Time::ZERO + settings.outage_until + settings.within <= signal.at
            })
        };
        outcomes.filter(|(op, _)| !is_down && is_after_recovery(*op)).collect()
    }

    /// Counts the request arrivals for the same operation as `last`.
    pub(super) fn arrivals(signals: &[Signal], last: &Signal) -> usize {
        let arrived = |signal: &Signal| {
            let decoded =
                FactDecoder::default().feed(signal).filter(|decoded| !decoded.replayed)?;
            decoded.said.decode::<Arrived>()
        };
        let of = arrived(last);
        signals.iter().filter(|signal| of.is_some() && arrived(signal) == of).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::events::custom::ValueRole};

    /// Returns an event in which the request for `op` reaches the server.
    fn arrives(op: u32) -> SignalKind {
        let encoded = Arrived { op: OpId(op) }.say();
        fact(
            P1,
            encoded
                .facts(ValueRole::States)
                .next()
                .expect("the value must encode to at least one event"),
        )
    }

    fn client_timeout(op: u32) -> SignalKind {
        SignalKind::Ended(OpId(op), OpOutcome::Unknown)
    }

    /// Runs the goodput checker on `trace`, and asserts its verdict on whether goodput recovers.
    fn expect_verdict(settings: &str, trace: &[SignalKind], verdict: &str) -> CheckResult {
        let case = CheckCase { settings, ..CheckCase::of("Goodput") };
        case.expect_verdict(RECOVERS, &to_signals(trace), verdict)
    }

    #[test]
    fn operations_after_the_outage_must_succeed() {
        let now = r#"(within: "0s")"#;
        let before = [invoke(1), crash(P1), client_timeout(1), boot(P1)];
        expect_verdict(now, &[&before[..], &[invoke(2), ack(2)]].concat(), "holds");
        let violation = expect_verdict(
            now,
            &[&before[..], &[invoke(2), client_timeout(2)]].concat(),
            "violated",
        );
        let expected = "0 of 1 operation invoked from 3ms on succeeded in time (required: 90%)";
        assert_eq!(witness_message(violation), expected);
    }

    #[test]
    fn recovery_period_applies_and_ongoing_outage_is_not_checked() {
        let trace = [crash(P1), boot(P1), invoke(1), client_timeout(1), invoke(2), ack(2)];
        expect_verdict(r#"(within: "1ms")"#, &trace, "violated");
        expect_verdict(r#"(within: "2ms")"#, &trace, "holds");
        expect_verdict(r#"(within: "9ms")"#, &trace, "not_exercised");
        expect_verdict(
            r#"(within: "0s")"#,
            &[crash(P1), invoke(1), client_timeout(1)],
            "not_exercised",
        );
        expect_verdict(r#"(within: "1ms", outage_until: "2ms")"#, &trace, "holds");
        expect_verdict(r#"(within: "2ms", after: Start)"#, &trace, "violated");
    }

    #[test]
    fn the_minimum_success_share_is_configurable() {
        let trace = [boot(P1), invoke(1), ack(1), invoke(2), client_timeout(2)];
        expect_verdict(r#"(within: "0s", least: "50%")"#, &trace, "holds");
        expect_verdict(r#"(within: "0s", least: "51%")"#, &trace, "violated");
    }

    #[test]
    fn the_attempts_per_operation_are_bounded() {
        let case = CheckCase { settings: "(attempts: 2)", ..CheckCase::of("Goodput") };
        let trace = [arrives(1), arrives(2), arrives(1)];
        case.expect_verdict(ATTEMPTS, &to_signals(&trace), "holds");
        let trace = [&trace[..], &[arrives(1)]].concat();
        let violation = case.expect_verdict(ATTEMPTS, &to_signals(&trace), "violated");
        assert_eq!(
            witness_message(violation),
            "attempt 3 of operation o1 reached the server at 3ms (limit 2)"
        );
    }
}
