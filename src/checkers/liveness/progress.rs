//! Checks liveness: once faults have ended, no node waits forever.
//!
//! ```text
//!   faults ──healed──▶ no faults ──▶ the end: waiting(n) = ∅ for all nodes n that are healthy
//!                                     └─ else: "p1 waits for the decision on t3, …"
//! ```
//!
//! Source: liveness as in Alpern & Schneider 1985, with the run's final fault-free period
//! (`quiet_tail`) as a finite "eventually". Each node reports what it is waiting for, so a stuck
//! run explains itself. A node that is still down, paused, partitioned or slow after faults end was
//! deliberately not repaired and is not checked.
//!
//! A reported wait has no start time. With `within`, a run is therefore checked only if both faults
//! and client requests stopped at least that long before its end.
//!
//! Detecting a period without events would miss livelocks, in which heartbeats and retries
//! continue.
//!
//! Limits: the check relies on the protocols' own reports. Waits are not signals, so the recheck
//! takes them from `finish` and verifies that each waiting node's last signal is cited.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure, node_of},
            grace_period::GracePeriod,
            verdicts::{
                ByNode, TxnTracker, Violation, check_result, classified, liveness_result, pluralize,
            },
            wording::witness,
        },
    },
    engine::events::custom::is_continuation,
};
use std::sync::Arc;

const PROGRESS: &str = "progress";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Progress",
    properties: &[PropertyInfo {
        name: PROGRESS,
        demands: "no node has unfinished work at the end of the run, provided that faults and \
                  requests ended at least `within` earlier",
        exercised_by: "requests that got a response or caused a log record, in a run whose faults \
                       ended",
        source: "Alpern & Schneider 1985, Defining Liveness, bounded by the quiet tail",
    }],
    build: |text, named, catalog| {
        let grace = GracePeriod::new(named.decode(text)?);
        Ok(Box::new(Progress {
            grace,
            catalog: Arc::clone(catalog),
            txn_views: TxnTracker::default(),
            faults: FaultStatus::default(),
            work_started: 0,
            has_requests: false,
            has_reacted: false,
            last_invoked_at: Time::ZERO,
            last_signals: ByNode::default(),
            waiting: Vec::new(),
        }))
    },
};

struct Progress {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    txn_views: TxnTracker,
    faults: FaultStatus,
    work_started: u64,
    has_requests: bool,
    /// Whether any node has responded or reported a fact since the first request (or at all, in a
    /// run without requests). If not, the run does not test the property.
    has_reacted: bool,
    /// The time of the last client invocation.
    last_invoked_at: Time,
    /// The last checker event of each node.
    last_signals: ByNode<Option<Signal>>,
    /// The live nodes still waiting at the end. Set by `finish`.
    waiting: Vec<NodeId>,
}

impl Checker for Progress {
    fn reset(&mut self) {
        self.txn_views.reset();
        self.faults = FaultStatus::default();
        (self.work_started, self.has_requests, self.has_reacted) = (0, false, false);
        self.last_invoked_at = Time::ZERO;
        self.last_signals.iter_mut().for_each(|last| *last = None);
        self.waiting.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        if matches!(signal.what, SignalKind::Crashed(_) | SignalKind::Booted(_)) {
            self.txn_views.on_signal(signal); // Only the up/down status is needed.
        }
        self.faults.on_signal(signal);
        self.work_started +=
            u64::from(matches!(signal.what, SignalKind::Invoked(..) | SignalKind::Stated(..)));
        match signal.what {
            SignalKind::Invoked(..) => {
                self.has_reacted &= self.has_requests;
                (self.has_requests, self.last_invoked_at) = (true, signal.at);
            }
            SignalKind::Stated(..)
            | SignalKind::Ended(_, OpOutcome::Ok(_) | OpOutcome::NotDone) => {
                self.has_reacted = true;
            }
            _ => {}
        }
        if let Some(node) = citable_node(signal) {
            *self.last_signals.of(node) = Some(*signal);
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let is_exempt = |node| self.txn_views.is_down(node) || self.faults.is_left_faulty(node);
        let live = finish.waiting.iter().filter(|(node, _)| !is_exempt(*node));
        self.grace.finish(&self.faults, finish);
        self.waiting.clear();
        if !self.grace.is_due(self.last_invoked_at) {
            let note = "the run ended less than `within` after the last request or fault";
            return vec![check_result(PROGRESS, None, 0, note.to_owned())];
        }
        self.waiting.extend(live.map(|(node, _)| *node));
        let violation = (!self.waiting.is_empty()).then(|| self.violation(finish.waiting));
        if violation.is_none() && self.has_requests && !self.has_reacted {
            return vec![check_result(PROGRESS, None, 0, "no request had an effect".to_owned())];
        }
        let exercised = self.work_started.max(u64::from(violation.is_some()));
        let note = match (exercised, self.waiting.len() as u64) {
            (0, _) => "the run has no requests".to_owned(),
            (_, 0) => "no node has unfinished work".to_owned(),
            (_, nodes) => pluralize(nodes, "node has", "nodes have") + " unfinished work",
        };
        let end_state = (&self.faults, finish);
        vec![classified(violation, |witness| {
            liveness_result(PROGRESS, end_state, witness, (exercised, note))
        })]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[PROGRESS]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != PROGRESS {
            return evidence::no_such_property(property);
        }
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        evidence::verify_any_match(witness, signals, |cited| {
            let last = |node| signals.iter().rposition(|signal| citable_node(signal) == Some(node));
            let mut nodes = Vec::new();
            for &(position, signal) in cited {
                let Some(node) = node_of(&signal.what) else {
                    ensure(
                        signal.what == SignalKind::Healed,
                        "an event of no node, nor the end of faults",
                    )?;
                    continue;
                };
                ensure(self.waiting.contains(&node), "the node waits for nothing")?;
                ensure(evidence::is_healthy(signals, node), "the node is down or faulty")?;
                ensure(last(node) == Some(position), "the node was not silent after that")?;
                ensure(
                    witness.sentence.contains(self.catalog.node(node)),
                    "the node is not named",
                )?;
                nodes.push(node);
            }
            let is_cited = |node: &NodeId| nodes.contains(node) || last(*node).is_none();
            ensure(!self.waiting.is_empty(), "nobody waits")?;
            ensure(self.waiting.iter().all(is_cited), "somebody who waits is left out")?;
            Ok(())
        })
    }
}

// Witness construction.

/// Returns a signal's node, unless the signal only continues a custom value.
fn citable_node(signal: &Signal) -> Option<NodeId> {
    match signal.what {
        SignalKind::Stated(_, Fact::Own { kind, .. })
        | SignalKind::Replayed(_, Fact::Own { kind, .. })
            if is_continuation(kind) =>
        {
            None
        }
        what => node_of(&what),
    }
}

impl Progress {
    fn violation(&self, waiting: &[(NodeId, String)]) -> Violation {
        let live = waiting.iter().filter(|(node, _)| self.waiting.contains(node));
        let waits: Vec<String> = live
            .map(|(node, what)| format!("{} is still waiting for {what}", self.catalog.node(*node)))
            .collect();
        let last = self.waiting.iter().filter_map(|&node| *self.last_signals.get(node)?);
        let cited: Vec<Signal> = self.faults.healed().into_iter().chain(last).collect();
        // The kind is the first role that waits, however many nodes are stuck behind it.
        let roles =
            self.waiting.iter().filter_map(|node| self.catalog.role_of.get(usize::from(node.0)));
        let role = roles.min().map_or("", |role| self.catalog.roles[usize::from(*role)]);
        (role, witness(format!("at the end of the run, {}", waits.join("; ")), &cited))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::{CheckResult, support::litmus::*},
        engine::sim::runner::StopReason,
    };

    /// Runs the progress checker on `trace` and asserts its verdict. `waiting` lists the nodes that
    /// are still blocked at the end of the run, and what each waits for.
    fn expect_verdict(waiting: &[(u16, &str)], trace: &[SignalKind], verdict: &str) -> CheckResult {
        let named = waiting.iter().map(|&(node, what)| (NodeId(node), what.to_owned()));
        let case = CheckCase { waiting: named.collect(), ..CheckCase::of("Progress") };
        case.expect_verdict(PROGRESS, &to_signals(trace), verdict)
    }

    #[test]
    fn no_node_waits_after_faults_end() {
        let trace = [boot(P1), boot(P2), yes(P1, 1), DISTURBED, HEALED];
        expect_verdict(&[], &trace, "holds");
        let waiting = [(P1, "the decision on t1"), (P2, "a lock")];
        let message = witness_message(expect_verdict(&waiting, &trace, "violated"));
        assert_eq!(
            message,
            "at the end of the run, p1 is still waiting for the decision on t1; p2 is still \
             waiting for a lock"
        );
    }

    #[test]
    fn waiting_without_a_fault_is_a_violation() {
        expect_verdict(&[], &[boot(P1), invoke(1), ack(1)], "holds");
        expect_verdict(&[(P1, "a lock")], &[boot(P1), invoke(1)], "violated");
    }

    #[test]
    fn node_that_stays_down_is_exempt() {
        let trace = [boot(P1), yes(P1, 1), crash(P1), HEALED];
        expect_verdict(&[(P1, "it is down")], &trace, "holds");
        expect_verdict(&[(P1, "it is down"), (C, "an ack")], &trace, "violated");
    }

    #[test]
    fn progress_is_not_exercised_during_faults_or_without_work() {
        expect_verdict(&[(P1, "a lock")], &[boot(P1), invoke(1), DISTURBED], "not_exercised");
        expect_verdict(&[], &[boot(P1)], "not_exercised");
        expect_verdict(&[], &[boot(P1), yes(P1, 1), invoke(2)], "not_exercised");
    }

    #[test]
    fn recent_request_is_within_the_grace_period() {
        let case = |within| {
            let waiting = vec![(NodeId(P1), "a lock".to_owned())];
            CheckCase { settings: within, waiting, ..CheckCase::of("Progress") }
        };
        let trace = to_signals(&[boot(P1), invoke(1), DISTURBED, HEALED]);
        case("()").expect_verdict(PROGRESS, &trace, "violated");
        case("(within: \"997ms\")").expect_verdict(PROGRESS, &trace, "violated");
        case("(within: \"998ms\")").expect_verdict(PROGRESS, &trace, "not_exercised");
        let before = to_signals(&[invoke(1), boot(P1), HEALED, invoke(2)]);
        case("(within: \"997ms\")").expect_verdict(PROGRESS, &before, "violated");
        case("(within: \"998ms\")").expect_verdict(PROGRESS, &before, "not_exercised");
    }

    #[test]
    fn truncated_run_leaves_progress_unknown() {
        let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("Progress") };
        case.expect_verdict(PROGRESS, &to_signals(&[yes(P1, 1)]), "unknown");
    }
}
