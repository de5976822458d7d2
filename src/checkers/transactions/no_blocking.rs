//! Checks that no participant stays in doubt for longer than a limit.
//!
//! ```text
//!   p1   ──yes────────────── in doubt: locks held ───────────────decided──▶
//!           └──────── for all doubts d:  end(d) − begin(d) ≤ limit ────┘
//! ```
//!
//! Source: Skeen 1981 calls a protocol non-blocking if no operational site must wait for a failed
//! one; this check adds a time bound. `trackers/prepared.rs` defines the in-doubt interval, which
//! continues while the node is down because its locks are durable. An interval of exactly `limit`
//! is allowed.
//!
//! The limit also applies without faults, since blocking in a fault-free run is even worse.
//!
//! The witness prefers a participant with staged writes, whose locks block other transactions, to
//! one that only voted.
//!
//! Limits: the end of the run is not among the signals, so a recheck takes it from `finish`.

use crate::{
    base::{ids::TxnId, table::Set},
    checkers::{
        Finding,
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{check_result, pluralize},
            wording::{round_times, witness},
        },
        trackers::{
            prepared::{PreparedInterval, PreparedTracker},
            simulated_until,
        },
    },
    engine::events::facts::Vote,
};
use std::sync::Arc;

const NO_BLOCKING: &str = "no_blocking";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "NoBlocking",
    properties: &[PropertyInfo {
        name: NO_BLOCKING,
        demands: "no participant stays in doubt (prepared, without a decision) for longer than \
                  `limit`",
        exercised_by: "participants that were in doubt while a fault occurred or a node was down",
        source: "Skeen 1981, Nonblocking Commit Protocols",
    }],
    build: |text, named, catalog| Ok(Box::new(NoBlocking::new(named.decode(text)?, catalog))),
};

crate::settings! {
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The maximum time that a participant may stay in doubt about a transaction.
        limit: Duration = Duration::from_secs(1),
    }
}

struct NoBlocking {
    limit: Duration,
    catalog: Arc<Catalog>,
    in_doubt: PreparedTracker<TxnId>,
    /// The undecided transactions for which a node has staged a write.
    writers: Set<(NodeId, TxnId)>,
    stats: InDoubtStats,
    /// The end time of the run.
    end: Option<Time>,
}

/// Statistics on completed in-doubt intervals.
#[derive(Clone, Copy, Default)]
struct InDoubtStats {
    /// The longest interval and its duration. The first one wins a tie.
    longest: Option<(PreparedInterval<TxnId>, Duration)>,
    /// The same among the participants with staged writes.
    longest_of_writer: Option<(PreparedInterval<TxnId>, Duration)>,
    /// The number of intervals that overlapped a fault.
    overlapping_faults: u64,
    count: u64,
}

impl Checker for NoBlocking {
    fn reset(&mut self) {
        self.in_doubt.reset();
        self.writers.clear();
        (self.stats, self.end) = (InDoubtStats::default(), None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Self { in_doubt, writers, stats, .. } = self;
        in_doubt.on_signal(signal, |interval| stats.add(interval, signal.at, writers));
        if let SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) = signal.what {
            match fact {
                Fact::Stages { txn, .. } => _ = writers.insert((node, txn)),
                Fact::Decided(txn, _) => _ = writers.remove(&(node, txn)),
                _ => {}
            }
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let end = simulated_until(finish.end);
        self.end = Some(end);
        let Self { in_doubt, writers, stats, .. } = self;
        in_doubt.finish(|interval| stats.add(interval, end, writers));
        let longest = stats.longest.map_or(Duration::ZERO, |(_, duration)| duration);
        let during = if stats.overlapping_faults == 0 { ", never during a fault" } else { "" };
        let note = match stats.count {
            0 => "no participant was in doubt".to_owned(),
            count => round_times(format!(
                "in doubt for at most {longest} ({}){during}",
                pluralize(count, "yes vote", "yes votes")
            )),
        };
        let overlapping_faults = stats.overlapping_faults;
        let violation = self.violation();
        let violation = violation.map(|(interval, duration)| self.witness(&interval, duration));
        vec![check_result(NO_BLOCKING, violation, overlapping_faults, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        let since = self.violation().map(|(interval, _)| interval.made.at);
        since.map(|since| Finding::late(since, self.limit)).unwrap_or_default()
    }

    fn premises(&self, _: &str) -> &'static [Premise] {
        &[Premise::Fault]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != NO_BLOCKING {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let (position, vote) = cited[0];
        let (SignalKind::Stated(node, Fact::Voted(txn, Vote::Yes))
        | SignalKind::Replayed(node, Fact::Voted(txn, Vote::Yes))) = vote.what
        else {
            return Err("the first cited event is not a yes".to_owned());
        };
        let before = evidence::current_decision(&signals[..position], node, txn);
        ensure(before.is_none(), "the node had decided before")?;
        let end_index = interval_end(&signals[position..], node, txn);
        let cited_end = cited.get(1).map(|&(at, _)| at);
        let decided =
            end_index.filter(|&at| !matches!(signals[position + at].what, SignalKind::Booted(_)));
        ensure(cited_end == decided.map(|at| position + at), "the doubt ended otherwise")?;
        let last = signals.last().map_or(vote.at, |last| last.at);
        let until = end_index.map(|at| signals[position + at].at).or(self.end).unwrap_or(last);
        ensure(until.saturating_since(vote.at) > self.limit, "the doubt was short enough")
    }
}

// Checking.

impl InDoubtStats {
    fn add(
        &mut self,
        interval: PreparedInterval<TxnId>,
        now: Time,
        writers: &Set<(NodeId, TxnId)>,
    ) {
        let duration = interval.lasted(now);
        self.count += 1;
        self.overlapping_faults += u64::from(interval.is_tested);
        if self.longest.is_none_or(|(_, longest)| duration > longest) {
            self.longest = Some((interval, duration));
        }
        if self.longest_of_writer.is_none_or(|(_, longest)| duration > longest)
            && writers.contains(&(interval.node, interval.to))
        {
            self.longest_of_writer = Some((interval, duration));
        }
    }
}

impl NoBlocking {
    fn new(settings: Settings, catalog: &Arc<Catalog>) -> Self {
        Self {
            limit: settings.limit,
            catalog: Arc::clone(catalog),
            in_doubt: PreparedTracker::default(),
            writers: Set::new(),
            stats: InDoubtStats::default(),
            end: None,
        }
    }

    /// Returns the interval to report, if any exceeds the limit.
    fn violation(&self) -> Option<(PreparedInterval<TxnId>, Duration)> {
        let candidates = [self.stats.longest_of_writer, self.stats.longest];
        candidates.into_iter().flatten().find(|(_, duration)| *duration > self.limit)
    }

    fn witness(&self, interval: &PreparedInterval<TxnId>, duration: Duration) -> Witness {
        let PreparedInterval { node, to, made, decision, .. } = interval;
        let node = self.catalog.node(*node);
        let message =
            format!("{node} was in doubt about {to} for {duration} (limit {})", self.limit);
        match decision {
            Some(decision) => witness(message, &[*made, *decision]),
            None => witness(message, &[*made]),
        }
    }
}

// Witness recheck.

/// Returns the index of the checker event that ends the in-doubt period starting at `signals[0]`: a
/// decision, or a restart that does not recover the vote.
fn interval_end(signals: &[Signal], node: NodeId, txn: TxnId) -> Option<usize> {
    let yes = Fact::Voted(txn, Vote::Yes);
    let mut boot = None;
    for (position, signal) in signals.iter().enumerate() {
        match signal.what {
            SignalKind::Booted(of) if of == node && boot.is_some() => return boot,
            SignalKind::Booted(of) if of == node => boot = Some(position),
            SignalKind::Stated(of, fact) | SignalKind::Replayed(of, fact)
                if of == node && fact == yes =>
            {
                if boot.is_some_and(|boot: usize| signals[boot].at < signal.at) {
                    return boot;
                }
                boot = None;
            }
            SignalKind::Stated(of, Fact::Decided(on, _))
            | SignalKind::Replayed(of, Fact::Decided(on, _))
                if of == node && on == txn =>
            {
                return boot.or(Some(position));
            }
            _ => {}
        }
    }
    boot
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::sim::runner::StopReason};

    fn expect_verdict(trace: &[(u64, SignalKind)], verdict: &str) -> CheckResult {
        let case = CheckCase { end: Time::from_secs(10), ..CheckCase::of("NoBlocking") };
        case.expect_verdict(NO_BLOCKING, &to_timed_signals(trace), verdict)
    }

    #[test]
    fn an_in_doubt_period_of_exactly_the_limit_is_allowed() {
        let trace = |decided| [(0, yes(P1, 3)), (1, DISTURBED), (decided, commit(P1, 3))];
        let result = expect_verdict(&trace(1_000), "holds");
        assert_eq!(result.note, "in doubt for at most 1s (1 yes vote)");
        let message = witness_message(expect_verdict(&trace(1_001), "violated"));
        assert_eq!(message, "p1 was in doubt about t3 for 1.001s (limit 1s)");
    }

    #[test]
    fn an_open_in_doubt_period_lasts_until_the_end_of_the_run() {
        let message = witness_message(expect_verdict(&[(5_000, yes(P1, 3))], "violated"));
        assert_eq!(message, "p1 was in doubt about t3 for 5s (limit 1s)");
        expect_verdict(&[(9_500, yes(P1, 3)), (9_600, DISTURBED)], "holds");
    }

    #[test]
    fn a_decision_of_another_node_or_transaction_ends_no_in_doubt_period() {
        expect_verdict(&[(0, yes(P1, 3)), (1, commit(C, 3))], "violated");
        expect_verdict(&[(0, yes(P1, 3)), (1, commit(P1, 4))], "violated");
        expect_verdict(&[(0, yes(P1, 3)), (1, DISTURBED), (2, commit(P1, 3))], "holds");
    }

    #[test]
    fn an_in_doubt_period_continues_through_downtime_if_the_vote_survives() {
        let trace =
            |survived| [(0, yes(P1, 3)), (1, crash(P1)), (2_000, boot(P1)), (2_000, survived)];
        expect_verdict(&trace(as_replay(yes(P1, 3))), "violated");
        assert!(witness_message(expect_verdict(&trace(HEALED), "violated")).contains("for 2s "));
        let short = [(0, yes(P1, 3)), (1, crash(P1)), (900, boot(P1))];
        expect_verdict(&short, "holds");
        expect_verdict(&[&short[..], &[(900, as_replay(yes(P1, 3)))]].concat(), "violated");
    }

    #[test]
    fn decision_lost_in_a_crash_starts_a_new_interval() {
        let trace = |last| {
            let before = [(0, yes(P1, 3)), (9, commit(P1, 3)), (10, crash(P1)), (20, boot(P1))];
            [&before[..], &[(20, as_replay(yes(P1, 3))), (20, last)]].concat()
        };
        expect_verdict(&trace(as_replay(commit(P1, 3))), "not_exercised");
        expect_verdict(&trace(HEALED), "violated");
    }

    #[test]
    fn repeating_a_lost_vote_starts_a_new_in_doubt_period() {
        let trace = |decided| {
            let before = [(0, yes(P1, 3)), (10, crash(P1)), (20, boot(P1))];
            [&before[..], &[(900, yes(P1, 3)), (decided, commit(P1, 3))]].concat()
        };
        expect_verdict(&trace(1_900), "holds");
        expect_verdict(&trace(1_901), "violated");
    }

    #[test]
    fn in_doubt_periods_without_a_fault_do_not_exercise_the_check() {
        let quiet = [(0, yes(P1, 3)), (5, commit(P1, 3))];
        expect_verdict(&quiet, "not_exercised");
        expect_verdict(&[&quiet[..], &[(6, DISTURBED)]].concat(), "not_exercised");
        expect_verdict(&[&[(0, crash(C))], &quiet[..]].concat(), "holds");
    }

    #[test]
    fn replayed_decided_transaction_is_not_in_doubt() {
        let old = [(0, yes(P1, 3)), (5, commit(P1, 3)), (20, crash(P1)), (30, boot(P1))];
        let read = [(30, as_replay(yes(P1, 3))), (30, DISTURBED), (30, as_replay(commit(P1, 3)))];
        let result = expect_verdict(&[&old[..], &read].concat(), "not_exercised");
        assert_eq!(result.note, "in doubt for at most 5ms (1 yes vote), never during a fault");
    }

    #[test]
    fn the_limit_is_configurable() {
        let trace = to_timed_signals(&[(0, yes(P1, 3)), (1, DISTURBED), (30, commit(P1, 3))]);
        let with = |settings| CheckCase { settings, ..CheckCase::of("NoBlocking") };
        with("(limit: \"30ms\")").expect_verdict(NO_BLOCKING, &trace, "holds");
        with("(limit: \"29ms\")").expect_verdict(NO_BLOCKING, &trace, "violated");
    }

    #[test]
    fn a_truncated_run_ends_with_its_last_event() {
        let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("NoBlocking") };
        case.expect_verdict(
            NO_BLOCKING,
            &to_timed_signals(&[(0, yes(P1, 3)), (900, DISTURBED)]),
            "holds",
        );
    }

    #[test]
    fn a_witness_that_omits_the_decision_is_rejected() {
        let signals = to_timed_signals(&[(0, yes(P1, 3)), (5, commit(P1, 3)), (9_000, DISTURBED)]);
        let catalog = Arc::new(Catalog::named(&["c", "p1"]));
        let checker = NoBlocking::new(Settings::default(), &catalog);
        let false_witness = witness("p1 was in doubt about t3 for 9s".to_owned(), &signals[..1]);
        assert_eq!(
            checker.recheck(NO_BLOCKING, &false_witness, &signals),
            Err("the doubt ended otherwise".to_owned())
        );
    }

    #[test]
    fn replayed_vote_keeps_its_start_time() {
        let trace = |decided| {
            let before = [(0, yes(P1, 3)), (1, crash(P1)), (900, boot(P1))];
            [&before[..], &[(900, as_replay(yes(P1, 3))), (decided, commit(P1, 3))]].concat()
        };
        expect_verdict(&trace(1_000), "holds");
        expect_verdict(&trace(1_001), "violated");
    }

    #[test]
    fn a_vote_is_lost_at_the_first_boot_that_does_not_replay_it() {
        let trace = |first| {
            let before = [(0, yes(P1, 3)), (1, crash(P1)), (first, boot(P1))];
            [&before[..], &[(1_500, crash(P1)), (2_000, boot(P1))]].concat()
        };
        expect_verdict(&trace(1_000), "holds");
        assert!(witness_message(expect_verdict(&trace(1_001), "violated")).contains("for 1.001s"));
    }

    #[test]
    fn first_of_equally_long_intervals_is_reported() {
        let message =
            witness_message(expect_verdict(&[(0, yes(P1, 3)), (0, yes(P2, 3))], "violated"));
        assert_eq!(message, "p1 was in doubt about t3 for 10s (limit 1s)");
    }
}
