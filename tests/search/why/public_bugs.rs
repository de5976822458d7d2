//! Public bugs of two-phase commit, sagas and logs, as shipped scenarios.
//!
//! ```text
//!   scenario ──sweep──▶ found      ──run──▶ the decisive steps, in order      ──why──▶ the repair
//! ```
//!
//! The decisive steps are model-labelled, from the report that each case links to.

use super::commands::{json, stdout};

pub(super) struct Case {
    pub(super) scenario: &'static str,
    pub(super) overrides: &'static str,
    pub(super) property: &'static str,
    pub(super) steps: &'static [&'static str],
    /// Part of the command with which `why` confirms its fix.
    pub(super) repair: &'static str,
}

impl Case {
    pub(super) fn check(&self) {
        let Self { scenario, overrides, property, .. } = self;
        let sweep = json(&format!("splitbrain sweep {scenario} {overrides} -n 10"));
        let failures = sweep[0]["failures"].as_array().expect("a sweep lists its failures");
        let is_own = |it: &&serde_json::Value| {
            it["fingerprint"].as_str().is_some_and(|name| name.starts_with(property))
        };
        let failure = failures.iter().find(is_own).unwrap_or_else(|| panic!("{failures:?}"));
        let seed = failure["smallest_seed"].as_str().expect("a seed is a string");

        let output = stdout(&format!("splitbrain why {scenario}@{seed} {overrides} --budget 400"));
        let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut rest = text.as_str();
        for part in self.steps.iter().chain(&["Fix (", self.repair]) {
            rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in\n{output}")).1;
        }
    }
}

/// <https://github.com/apache/incubator-seata/issues/2971>
#[test]
fn a_repeated_commit_of_a_forgotten_branch_is_retried_forever() {
    Case {
        scenario: "two_phase_commit/a_commit_is_resent_forever",
        overrides: "",
        property: "forgetting",
        steps: &["p1 decided commit", "p1 crashed", "Unknown(t1)", "kept resending"],
        repair: "protocol.unknown=Done",
    }
    .check();
}

/// <https://github.com/vitessio/vitess/pull/16576>
#[test]
#[ignore = "slow"]
fn a_commit_that_finds_no_prepared_branch_reports_success() {
    Case {
        scenario: "two_phase_commit/a_guess_goes_unreported",
        overrides: "",
        property: "heuristics.reported",
        steps: &[
            "a partition",
            "p2 decided abort",
            "found no record of t1",
            "took that for success",
        ],
        repair: "ablate=[]",
    }
    .check();
}

/// <https://github.com/atomikos/transactions-essentials/issues/114>
#[test]
#[ignore = "slow"]
fn background_recovery_raises_a_false_heuristic_alarm() {
    Case {
        scenario: "two_phase_commit/a_scan_causes_a_false_alarm",
        overrides: "",
        property: "heuristics.reported",
        steps: &["in a recovery scan", "found no record of t1", "may have ended t1 differently"],
        repair: "protocol.unknown=Done",
    }
    .check();
}

/// <https://github.com/danielgerlag/workflow-core/pull/192>
#[test]
#[ignore = "slow"]
fn compensations_run_in_the_wrong_order() {
    Case {
        scenario: "saga_orchestration/backward_recovery",
        overrides: r#"--set 'ablate=["UndoInReverse"]'"#,
        property: "saga.reverse_order",
        steps: &["completed step", "skipped the step UndoInReverse", "compensated step `order`"],
        repair: "ablate=[]",
    }
    .check();
}

/// <https://github.com/MassTransit/MassTransit/issues/374>
#[test]
#[ignore = "slow"]
fn a_reply_arrives_before_its_saga_is_stored() {
    Case {
        scenario: "saga_orchestration/a_reply_arrives_before_its_saga",
        overrides: "",
        property: "saga.termination",
        steps: &["sent Do order", "found no saga 1", "dropped the reply", "still waiting"],
        repair: "ablate=[]",
    }
    .check();
}

/// <https://github.com/Particular/docs.particular.net/pull/5583>
#[test]
#[ignore = "slow"]
fn a_duplicate_arrives_after_its_saga_was_deleted() {
    Case {
        scenario: "saga_orchestration/a_duplicate_outlives_its_saga",
        overrides: "",
        property: "saga.unattended",
        steps: &[
            "ended saga 1",
            "deleted the finished saga 1",
            "found no saga 1",
            "parked the reply",
        ],
        repair: "protocol.unmatched=Drop",
    }
    .check();
}

/// <https://github.com/facebook/rocksdb/pull/12995>
#[test]
#[ignore = "slow"]
fn a_part_of_an_atomic_batch_reaches_the_pages_after_a_failed_sync() {
    Case {
        scenario: "wal/a_failed_sync_splits_a_transfer",
        overrides: "",
        property: "recovery.atomic",
        steps: &["failed a sync", "StopAfterFailedSync", "p crashed", "restored account 1 to 5"],
        repair: "ablate=[]",
    }
    .check();
}

/// <https://github.com/surrealdb/surrealkv/pull/264>
#[test]
#[ignore = "slow"]
fn recovery_replays_only_the_newest_segment() {
    Case {
        scenario: "wal/redo_reads_only_the_last_segment",
        overrides: "",
        property: "recovery.prefix",
        steps: &["logged the write", "p crashed", "skipped records"],
        repair: "protocol.redo_from=CheckpointBegin",
    }
    .check();
}

/// <https://go.mail-archive.com/pgsql-bugs@postgresql.org/msg05668.html>
#[test]
#[ignore = "slow"]
fn a_checkpoint_is_durable_before_its_pages() {
    Case {
        scenario: "wal/a_checkpoint_is_durable_before_its_pages",
        overrides: "",
        property: "recovery.prefix",
        steps: &["SyncPages", "installed a checkpoint", "p crashed", "lost page"],
        repair: "ablate=",
    }
    .check();
}
