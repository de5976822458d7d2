//! Checks that a restore loses only recent transfers, and reports recovery point and recovery time.
//!
//! ```text
//!   disaster − commit of the oldest lost transfer  ≤  limit
//! ```
//!
//! A service that is still down or without its disk after faults have ended has lost all its
//! transfers.
//!
//! This is separate from `Ledgers`, which must hold no matter how long faults delay backups.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{are_crashes_final, ensure, is_up, node_of, resolve_citations},
            verdicts::{check_result, pluralize},
            wording::{round_times, witness},
        },
        trackers::restores::{Restore, RestoreTracker},
    },
    engine::events::custom::CustomType as _,
    vocabulary::patterns::{Debited, LostDisk, RestoreBegins, RestoreEnds, RollsBack},
};

const DATA_LOSS: &str = "data_loss";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "DataLoss",
    properties: &[PropertyInfo {
        name: DATA_LOSS,
        demands: "a restore loses no transfer that was committed more than `limit` before the disaster",
        exercised_by: "completed restores, and services that were never restored",
        source: "the recovery point objective (RPO) of disaster recovery plans",
    }],
    build: |text, named, _| Ok(Box::new(DataLoss(named.decode(text)?, RestoreTracker::default()))),
};

crate::settings! {
    /// The check's settings.
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The recovery point objective: the maximum age of a lost transfer at the time of the disk
        /// loss or the operator's restore command.
        limit: Duration = Duration::from_secs(1),
    }
}

struct DataLoss(Settings, RestoreTracker);

impl Checker for DataLoss {
    fn reset(&mut self) {
        self.1.reset();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.1.on_signal(signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let unrestored =
            self.1.unrestored(finish.end.end).map(|loss| self.unrestored_result(&loss));
        let Self(Settings { limit }, RestoreTracker { ended, .. }) = self;
        let worst = ended.iter().max_by_key(|restore| restore.point());
        if let Some(result) = unrestored.filter(|_| worst.is_none_or(|one| one.point() <= *limit)) {
            return vec![result];
        }
        let Some(worst) = worst else {
            return vec![check_result(DATA_LOSS, None, 0, "no restore completed".to_owned())];
        };
        let time = ended.iter().map(Restore::time).fold(Duration::ZERO, Duration::max);
        let lost =
            pluralize(ended.iter().map(|restore| restore.lost).sum(), "transfer", "transfers");
        let point = worst.point();
        let note = round_times(format!(
            "{lost} lost; the recovery point is {point} before the disaster (RPO {limit}), and \
             recovery took {time}"
        ));
        let oldest = worst.oldest.filter(|_| point > *limit);
        let violation =
            oldest.map(|debit| witness(note.clone(), &[debit, worst.disaster, worst.end]));
        vec![check_result(DATA_LOSS, violation, ended.len() as u64, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == DATA_LOSS, "this check has another property")?;
        let cited = resolve_citations(witness, signals)?;
        if let [(commit, debit), (disaster, cited)] = cited[..] {
            verify_never_restored(signals, commit, disaster)?;
            return ensure(cited.at.saturating_since(debit.at) > self.0.limit, "it was recent");
        }
        let [(commit, debit), (_, cited), (end, _)] = cited[..] else {
            return Err("a debit, a disaster and the end of a restore show it".to_owned());
        };
        let ends = |at: &usize| RestoreEnds::INFO.matches(&signals[*at]);
        let lost_at = (commit..=end).filter(ends).find(|at| is_rolled_back(&signals[commit..=*at]));
        ensure(lost_at == Some(end), "this restore did not lose it")?;
        let since = (0..end).rfind(ends).unwrap_or(0);
        let disasters = (since..end).filter_map(|at| revealed_disaster(&signals[..=at]));
        ensure(disasters.min_by_key(|one| one.at) == Some(cited), "that is not the disaster")?;
        ensure(cited.at.saturating_since(debit.at) > self.0.limit, "it was recent")
    }
}

impl DataLoss {
    fn unrestored_result(&self, loss: &Restore) -> CheckResult {
        let point = loss.point();
        let limit = self.0.limit;
        let lost = pluralize(loss.lost, "transfer", "transfers");
        let note = round_times(format!(
            "{lost} lost; the recovery point is {point} before the disaster (RPO {limit}), and \
             no restore completed"
        ));
        let oldest = loss.oldest.filter(|_| point > limit);
        let violation = oldest.map(|debit| witness(note.clone(), &[debit, loss.disaster]));
        check_result(DATA_LOSS, violation, self.1.ended.len() as u64 + 1, note)
    }
}

/// Verifies that the disk loss or crash at index `disaster` destroyed the debit at index `commit`,
/// and that the node was never restored. Used to validate a witness.
fn verify_never_restored(signals: &[Signal], commit: usize, disaster: usize) -> Result<(), String> {
    let SignalKind::Stated(node, _) = signals[commit].what else {
        return Err("no debit is cited".to_owned());
    };
    ensure(Debited::INFO.matches(&signals[commit]), "no debit is cited")?;
    ensure(!is_rolled_back(&signals[commit..]), "a restore lost it")?;
    ensure(are_crashes_final(signals), "a restore may still follow")?;
    let own = (0..signals.len()).rev().filter(|at| node_of(&signals[*at].what) == Some(node));
    let since_restore = own.take_while(|at| !RollsBack::INFO.matches(&signals[*at]));
    let wiped = since_restore.filter(|at| LostDisk::INFO.matches(&signals[*at])).last();
    let crashed = signals.iter().rfind(|signal| signal.what == SignalKind::Crashed(node));
    let cause = match wiped {
        Some(at) => revealed_disaster(&signals[..=at]),
        None => crashed.copied().filter(|_| !is_up(signals, node)),
    };
    ensure(cause == Some(signals[disaster]), "that is not the disaster")
}

/// Returns the disk loss or restore command that the last checker event reports, if any. Used to
/// validate a witness.
fn revealed_disaster(signals: &[Signal]) -> Option<Signal> {
    let last = signals.last()?;
    if LostDisk::INFO.matches(last) {
        let crashed = SignalKind::Crashed(node_of(&last.what)?);
        return Some(*signals.iter().rfind(|signal| signal.what == crashed).unwrap_or(last));
    }
    RestoreBegins::INFO.matches(last).then_some(*last)
}

/// Returns whether `signals` starts with a debit that its node later rolls back. Used to validate a
/// witness.
fn is_rolled_back(signals: &[Signal]) -> bool {
    let SignalKind::Stated(node, _) = signals[0].what else { return false };
    let op = Debited::INFO.decode_single(&signals[0]);
    let own = signals.iter().rev().filter(|signal| node_of(&signal.what) == Some(node));
    let mut kept = own.take_while(|signal| !RollsBack::INFO.matches(signal));
    op.is_some() && kept.all(|signal| Debited::INFO.decode_single(signal) != op)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    fn expect_verdict(settings: &str, trace: &[SignalKind], verdict: &str) -> CheckResult {
        CheckCase { settings, ..CheckCase::of("DataLoss") }.expect_verdict(
            DATA_LOSS,
            &to_signals(trace),
            verdict,
        )
    }

    /// Builds a trace in which two transfers commit, the disk is lost, and the backup contains only
    /// `kept`.
    fn restore_trace(kept: u32) -> [SignalKind; 8] {
        let debit = |op| fact(P1, Debited::INFO.encode_single(op));
        let [lost, back] =
            [LostDisk::INFO, RollsBack::INFO].map(|fact_type| fact(P1, fact_type.encode_single(1)));
        [
            debit(1),
            debit(2),
            crash(P1),
            boot(P1),
            lost,
            back,
            debit(kept),
            fact(C, RestoreEnds::INFO.encode_single(1)),
        ]
    }

    #[test]
    fn a_restore_may_lose_recent_transfers_and_no_older_ones() {
        let limit = r#"(limit: "1ms")"#;
        assert_eq!(
            expect_verdict(limit, &restore_trace(1), "holds").note,
            "1 transfer lost; the recovery point is 1ms before the disaster (RPO 1ms), and \
             recovery took 5ms"
        );
        let violation = expect_verdict(limit, &restore_trace(2), "violated");
        assert_eq!(
            witness_message(violation),
            "1 transfer lost; the recovery point is 2ms before the disaster (RPO 1ms), and \
             recovery took 5ms"
        );
        expect_verdict(limit, &restore_trace(2)[..7], "not_exercised");
    }

    #[test]
    fn a_service_that_is_never_restored_loses_all_its_transfers() {
        for until in [3, 5] {
            let trace = [&restore_trace(1)[..until], &[HEALED]].concat();
            assert_eq!(
                witness_message(expect_verdict(r#"(limit: "1ms")"#, &trace, "violated")),
                "2 transfers lost; the recovery point is 2ms before the disaster (RPO 1ms), and \
                 no restore completed"
            );
            expect_verdict(r#"(limit: "2ms")"#, &trace, "holds");
        }
    }

    #[test]
    fn a_transfer_is_lost_by_one_restore_only() {
        let second = [RestoreBegins::INFO, RestoreEnds::INFO]
            .map(|verdict| fact(C, verdict.encode_single(2)));
        expect_verdict(r#"(limit: "1ms")"#, &[&restore_trace(1)[..], &second].concat(), "holds");
    }
}
