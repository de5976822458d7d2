//! Checks that no deadlock lasts longer than a limit.
//!
//! ```text
//!   p1: t2 waits for t1 ─┐
//!   p2: t1 waits for t2 ─┴─▶ a cycle that neither node sees      both waits together ≤ limit
//! ```
//!
//! Source: Bernstein, Hadzilacos & Goodman 1987, section 3.11. The check merges the waits of all
//! nodes. A timeout breaks every deadlock in the end, so a check of the final state would pass a
//! system without any detection.
//!
//! Limits: the end of the run is not among the signals, so a recheck takes it from `finish`.

use crate::{
    base::ids::TxnId,
    checkers::{
        Finding,
        prelude::*,
        support::{
            evidence::{self, DecodedSpan, ensure, resolve_citations},
            verdicts::{check_result, pluralize},
            wording::witness,
        },
        trackers::{
            lock_waits::{LockWait, LockWaitTracker, first_deadlock},
            simulated_until,
        },
    },
    vocabulary::patterns::WaitsFor,
};
use std::sync::Arc;

const NO_DEADLOCK: &str = "no_deadlock";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "NoDeadlock",
    properties: &[PropertyInfo {
        name: NO_DEADLOCK,
        demands: "no cycle of transactions that wait for each other's locks lasts longer than \
                  `limit`",
        exercised_by: "transactions that waited for a lock",
        source: "Bernstein, Hadzilacos & Goodman 1987, section 3.11",
    }],
    build: |text, named, catalog| {
        let Settings { limit } = named.decode(text)?;
        Ok(Box::new(NoDeadlock { limit, catalog: Arc::clone(catalog), run: RunState::default() }))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The maximum time that a deadlock may last.
        limit: Duration = Duration::from_millis(200),
    }
}

struct NoDeadlock {
    limit: Duration,
    catalog: Arc<Catalog>,
    run: RunState,
}

#[derive(Default)]
struct RunState {
    tracker: LockWaitTracker,
    waits: Waits,
    /// When the reported deadlock formed.
    formed_at: Option<Time>,
    end: Option<Time>,
}

#[derive(Default)]
struct Waits {
    count: u64,
    /// Only a wait that exceeds the limit can be part of a violation.
    long: Vec<LockWait>,
}

impl Waits {
    fn add(&mut self, wait: LockWait, limit: Duration) {
        self.count += 1;
        if wait.until.saturating_since(wait.began.at) > limit {
            self.long.push(wait);
        }
    }
}

impl Checker for NoDeadlock {
    fn reset(&mut self) {
        self.run = RunState::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let RunState { tracker, waits, .. } = &mut self.run;
        tracker.on_signal(signal, |wait| waits.add(wait, self.limit));
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let end = simulated_until(finish.end);
        let RunState { tracker, waits, .. } = &mut self.run;
        tracker.finish(end, |wait| waits.add(wait, self.limit));
        let count = waits.count;
        let cycle = first_deadlock(&mut waits.long, self.limit);
        self.run.end = Some(end);
        self.run.formed_at = cycle.iter().flatten().map(|wait| wait.began.at).max();
        let violation = cycle.map(|cycle| self.witness(&cycle));
        vec![check_result(
            NO_DEADLOCK,
            violation,
            count,
            pluralize(count, "lock wait", "lock waits"),
        )]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        self.run.formed_at.map(|since| Finding::late(since, self.limit)).unwrap_or_default()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != NO_DEADLOCK {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let formed_at = cited.iter().map(|(_, signal)| signal.at).max().unwrap_or(Time::ZERO);
        let due_at = formed_at + self.limit;
        let end = self.run.end.or(signals.last().map(|last| last.at));
        ensure(end > Some(due_at), "the run ended within the limit")?;

        let facts = evidence::decode_all(signals);
        let mut waits = Vec::new();
        for (index, _) in cited {
            waits.push(lasting_wait(index, due_at, &facts, signals).ok_or("no wait is cited")?);
        }
        let is_blocked_by_cited = |(_, blockers): &(TxnId, List<TxnId>)| {
            waits.iter().any(|(waiter, _)| blockers.contains(waiter))
        };
        ensure(waits.iter().all(is_blocked_by_cited), "the waits form no lasting cycle")
    }
}

impl NoDeadlock {
    fn witness(&self, cycle: &[LockWait]) -> Witness {
        let describe = |LockWait { node, waiter, blocker, key, .. }: &LockWait| {
            format!("{waiter} waited for {blocker} at {} (key {key})", self.catalog.node(*node))
        };
        let waits: Vec<String> = cycle.iter().map(describe).collect();
        let since = self.run.formed_at.expect("a cycle has waits");
        let until = cycle.iter().map(|wait| wait.until).min().unwrap_or(since);
        let duration = until.saturating_since(since);
        let message = format!(
            "a deadlock lasted {duration} (limit {}): {}",
            self.limit,
            waits.join(", and ")
        );
        witness(message, &cycle.iter().map(|wait| wait.began).collect::<Vec<_>>())
    }
}

/// Returns the waiter of the fact at `index`, and those of its blockers that remain until `due_at`.
fn lasting_wait(
    index: usize,
    due_at: Time,
    facts: &[DecodedSpan],
    signals: &[Signal],
) -> Option<(TxnId, List<TxnId>)> {
    let first = &facts.iter().find(|fact| fact.first_index == index)?.decoded;
    let WaitsFor { txn, mut blockers, .. } = first.said.decode()?;
    let is_later =
        |fact: &&DecodedSpan| index < fact.first_index && fact.decoded.signal.at <= due_at;
    for later in facts.iter().filter(is_later).filter(|fact| fact.decoded.node == first.node) {
        if let Some(wait) = later.decoded.said.decode::<WaitsFor>().filter(|wait| wait.txn == txn) {
            blockers.retain(|blocker| wait.blockers.contains(blocker));
        }
    }
    let is_crash = |it: &Signal| it.at <= due_at && it.what == SignalKind::Crashed(first.node);
    if signals[index..].iter().any(is_crash) {
        blockers.clear();
    }
    Some((txn, blockers))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    fn waits(millis: u64, node: u16, txn: u32, blockers: &[u32]) -> Vec<(u64, SignalKind)> {
        let key = blockers.first().map(|_| u32::from(node));
        let blockers = blockers.iter().map(|blocker| TxnId(*blocker)).collect();
        let facts = custom(node, &WaitsFor { txn: TxnId(txn), key, blockers });
        facts.into_iter().map(|fact| (millis, fact)).collect()
    }

    fn expect(verdict: &str, trace: &[Vec<(u64, SignalKind)>]) -> CheckResult {
        let signals = to_timed_signals(&trace.concat());
        CheckCase::of("NoDeadlock").expect_verdict(NO_DEADLOCK, &signals, verdict)
    }

    #[test]
    fn a_cycle_across_nodes_may_last_only_for_the_limit() {
        let ended_at = |at| [waits(0, P1, 2, &[1]), waits(100, P2, 1, &[2]), waits(at, P1, 2, &[])];
        expect("holds", &ended_at(300));
        assert_eq!(
            witness_message(expect("violated", &ended_at(301))),
            "a deadlock lasted 201ms (limit 200ms): t1 waited for t2 at p2 (key 2), and t2 waited \
             for t1 at p1 (key 1)"
        );
    }

    #[test]
    fn a_long_chain_of_waits_is_no_deadlock() {
        expect("holds", &[waits(0, P1, 2, &[1]), waits(1, P2, 3, &[2])]);
        expect("violated", &[waits(0, P1, 2, &[1]), waits(1, P2, 3, &[2]), waits(2, P2, 1, &[3])]);
        expect("not_exercised", &[]);
    }

    #[test]
    fn a_wait_lasts_while_other_blockers_leave_and_ends_with_its_node() {
        let cycle = [waits(0, P1, 2, &[3, 1]), waits(1, P2, 1, &[2])].concat();
        expect("violated", &[cycle.clone(), waits(150, P1, 2, &[1]), waits(250, P1, 2, &[])]);
        expect("holds", &[cycle.clone(), waits(150, P1, 2, &[3])]);
        expect("holds", &[cycle, vec![(150, crash(P1))]]);
    }
}
