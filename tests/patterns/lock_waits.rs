//! Two-phase commit with a work round: what audits return, and which deadlocks each policy breaks.
//!
//! ```text
//!   swarm_lock_waits × seeds ──▶ every audit returns the opening total, by the clients' history alone
//!   policy × participants    ──▶ whether a deadlock outlasts the limit
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::{scenario, violates};
use splitbrain::{
    base::ids::Seed,
    engine::{
        events::operations::{OpOutcome, Operation},
        observe::trace::Recording,
    },
    scenario::plan::Plan,
};

/// Six accounts of 100.
const TOTAL: i64 = 600;

/// Returns the sums of all audits that succeed in some seeds.
fn audited_sums(plan: &Plan, seeds: impl Iterator<Item = u64>) -> Vec<Option<i64>> {
    let mut runner = plan.runner();
    let mut sums = Vec::new();
    for seed in seeds {
        for call in runner.run(Seed(seed), Recording::Full).history {
            if let (Operation::Audit, Some((_, OpOutcome::Ok(sum)))) = (call.operation, call.ending)
            {
                sums.push(sum);
            }
        }
    }
    sums
}

#[test]
fn every_audit_returns_the_opening_total_under_random_faults() {
    let variants = [
        "work: First, conflict: Wait(Local), work_limit: \"150ms\"",
        "presume: Mixed, read_only_votes: Off",
        "enlist: All, begin: ResourceManager(coordinator: Apart)",
    ];
    for settings in variants {
        let protocol = format!("TwoPhaseCommit({settings})");
        let plan = scenario("two_phase_commit/swarm_lock_waits", &[("protocol", &protocol)]);
        let sums = audited_sums(&plan, seed_range(amount(3, 60)));
        assert!(!sums.is_empty(), "{settings}: no audit has succeeded");
        assert!(sums.iter().all(|sum| *sum == Some(TOTAL)), "{settings}: {sums:?}");
    }
}

#[test]
fn audits_without_locks_return_other_totals() {
    let plan = scenario("two_phase_commit/swarm_lock_waits", &[("ablate", r#"["LockReads"]"#)]);
    assert!(audited_sums(&plan, 1..=3).iter().any(|sum| *sum != Some(TOTAL)));
}

#[test]
fn only_local_detection_leaves_a_deadlock_and_only_across_participants() {
    let workload =
        r#"Transfers(clients: 5, think: "2ms", accounts: 4, audits: "10%", until: "300ms")"#;
    for policy in ["Local", "WaitDie", r#"Global(every: "50ms")"#] {
        for participants in ["1", "3"] {
            let conflict = format!("Wait({policy})");
            let overrides = [
                ("protocol.conflict", conflict.as_str()),
                ("protocol.participants", participants),
                ("workload", workload),
            ];
            let plan = scenario("two_phase_commit/distributed_deadlock", &overrides);
            let mut runner = plan.runner();
            let mut seeds = 1..=amount(4, 100);
            let is_left = seeds.any(|seed| violates("no_deadlock", &runner.judge(Seed(seed)).1));
            assert_eq!(
                is_left,
                (policy, participants) == ("Local", "3"),
                "{policy}, {participants}"
            );
        }
    }
}

#[test]
fn a_retry_finds_its_first_attempt_if_the_coordinator_numbers_transactions() {
    for name in ["a_request_that_comes_again", "a_retry_commits_on_a_vote_of_its_first_attempt"] {
        let agrees = |ids: &str| {
            let plan = scenario(&format!("two_phase_commit/{name}"), &[("protocol.ids", ids)]);
            !plan.runner().judge(Seed(1)).1.iter().any(crate::pattern::is_violated)
        };
        assert_eq!((agrees("Request"), agrees("Counter")), (false, true), "{name}");
    }
}
