//! Every step of every protocol is required, and the swarms alone show it for all but a few.
//!
//! ```text
//!   scenarios/*/swarm*.ron × seeds, one step omitted ──▶ the property that it guards is violated
//!   the scenario of a step × seeds, that step omitted ──▶ the same
//!   the swarms × seeds, no step omitted ──▶ every property holds
//! ```
//!
//! A violation counts only if it is of the step's property, and its seed holds with the step kept.
//! A protocol's swarms take turns, seed by seed, until the first catch. A table from steps to swarms
//! would be faster, but every new step would need a row.

use crate::amount::amount;
use crate::pattern::{check_seeds, violates};
use crate::repository::{Shipped, shipped_where};
use splitbrain::{
    base::ids::Seed,
    engine::api::protocol::StepInfo,
    scenario::{plan::Plan, registry::Registry},
};

const SEEDS_MAX: u64 = 2_000;

/// The steps that no swarm catches within `SEEDS_MAX` seeds: protocol, step and reason.
const UNCAUGHT: [(&str, &str, &str); 4] = [
    (
        "MultiMaster",
        "KnowRequest",
        "it needs client retries, which can violate `replicas_keep` even with the step",
    ),
    ("Raft", "CommitBeforeChange", "`raft/swarm_membership` first catches it at seed 2,239"),
    (
        "Services",
        "SpreadExpiry",
        "its effect is statistical, and its scenario needs 3,000 requests per run to show it",
    ),
    ("System", "Force", "each scenario defines its own architecture, so there is no swarm"),
];

/// The scenarios that were written to show what these steps are for.
const SCRIPTED: [(&str, &[&str]); 66] = [
    ("backup_restore/the_vault_restarts", &["ForceBackup"]),
    ("event_sourcing/a_move_survives_restarts", &["ForceSealed", "ForceAdopted"]),
    ("event_sourcing/a_statement_survives_a_restart", &["ForceClosedPast"]),
    ("event_sourcing/streams_are_copied", &["CatchUp"]),
    ("idempotency_key/provider_ignores_keys_and_nothing_fails", &["ReserveFirst"]),
    ("locking/a_token_is_given_twice", &["ForceToken"]),
    ("locking/locks_in_no_order", &["LockInOrder"]),
    ("migration/a_late_write_from_before_the_crash", &["RefuseLate"]),
    ("migration/a_phase_is_forgotten", &["ForcePhase"]),
    ("migration/both_stores_are_written_at_once", &["OldFirst"]),
    ("migration/the_new_store_is_slow", &["GoBack"]),
    ("multi_master/a_request_that_comes_again", &["KnowRequest"]),
    ("multi_master/carts_are_merged", &["MergeAlike"]),
    ("multi_master/counters_add_up", &["CountApart"]),
    ("multi_master/ties_are_broken_alike", &["CompareTimes", "BreakTiesAlike"]),
    ("primary_replica/a_fence_stops_the_old_primary", &["Fence"]),
    ("primary_replica/a_lease_ends_before_the_next_begins", &["HoldLease"]),
    ("primary_replica/a_primary_that_crashes_keeps_what_it_acknowledged", &["ForceLog"]),
    (
        "primary_replica/a_semi_synchronous_failover_loses_nothing",
        &["ForceAnswer", "AwaitReplicas", "RecogniseRetry", "CutTail", "TakeNewest"],
    ),
    ("primary_replica/a_token_keeps_a_session_whole", &["HonourToken"]),
    ("primary_replica/an_empty_replacement_answers_reads", &["FillFirst"]),
    ("primary_replica/one_monitor_cannot_replace_the_primary", &["AwaitMajority"]),
    ("quorum/a_hint_outlives_a_purge_repaired", &["DrainHints"]),
    ("quorum/a_refill_copies_from_a_stale_replica_repaired", &["RefillBeforeServing"]),
    ("quorum/a_reply_is_counted_twice_repaired", &["CountDistinct"]),
    ("quorum/a_write_misses_a_move_repaired", &["WriteToPending"]),
    ("quorum/an_acknowledgement_outlives_its_disk_repaired", &["OutwaitAcks"]),
    ("quorum/swarm_purge", &["NewWriter"]),
    ("quorum/anti_entropy_converges", &["Compare"]),
    ("quorum/hinted_handoff_heals", &["HandOver", "AwaitTaken", "ForceHint"]),
    ("quorum/hints_do_not_count", &["CountHomesOnly"]),
    ("quorum/read_repair_heals", &["ReadRepair"]),
    ("quorum/siblings_are_kept", &["ForceNumber", "KeepSiblings"]),
    ("quorum/write_back_prevents_the_inversion", &["WriteBack"]),
    ("retry_storm/a_breaker_closes_again", &["HalfOpen"]),
    ("retry_storm/a_budget_ends_the_storm", &["SpendBudget"]),
    ("retry_storm/the_outage_ends_and_the_storm_stays", &["DropExpired"]),
    ("saga_choreography/dead_letter_survives_a_crash", &["ForceDeadLetter"]),
    ("saga_choreography/poison_message", &["HearDeadLetters"]),
    ("saga_orchestration/compensate_after_crash", &["ForceEnd"]),
    ("saga_orchestration/lock_is_given_back", &["ReleaseLock"]),
    ("saga_orchestration/partial_keeps_what_answers_late", &["KeepUnanswered"]),
    ("saga_orchestration/semantic_lock", &["HoldSemanticLock"]),
    ("services/a_deadline_gives_a_partial_page", &["SetDeadline"]),
    ("services/a_job_writes_a_foreign_table", &["CallTheOwner"]),
    ("services/a_lease_refuses_a_late_fill", &["CheckFillLease"]),
    ("services/a_lost_invalidation", &["ExpireRows"]),
    ("services/a_partial_page_is_cached", &["CacheOnlyComplete"]),
    ("services/a_sale_needs_both_services", &["ResumePending"]),
    ("services/an_embedded_price_is_refreshed", &["RefreshEmbedded"]),
    ("services/only_the_gateway_retries", &["RetryInOneLayer"]),
    ("services/sold_from_the_cache", &["SellFromTable"]),
    ("services/spread_expiry_prevents_a_stampede", &["SpreadExpiry"]),
    ("services/validation_is_bypassed", &["ValidateStock"]),
    ("services/version_2_removes_a_field", &["KeepOldField"]),
    ("soft_delete/happy_path", &["RestoreReferring", "CheckNameAgain"]),
    ("wal/a_misdirected_page_is_detected", &["CheckPages"]),
    ("wal/a_node_that_stops_at_a_failed_sync_survives", &["StopAfterFailedSync"]),
    ("wal/a_session_reads_its_writes_at_the_standby", &["CheckSession"]),
    ("wal/a_standby_shows_only_what_is_durable", &["ForceBeforeShipping"]),
    ("wal/a_synchronous_standby_loses_nothing", &["AwaitStandby", "HoldLease", "SyncSuccession"]),
    (
        "wal/crashes_keep_every_acknowledged_write",
        &["ForceBeforeAcknowledge", "SyncPages", "SyncCheckpoint", "SyncNames"],
    ),
    ("wal/cutting_the_log_too_early_leaves_a_gap", &["KeepLogUntilCheckpoint"]),
    ("wal/no_page_goes_ahead_of_the_log", &["LogBeforePage"]),
    ("wal/reading_what_is_not_durable_loses", &["ReadOnlyDurable"]),
    ("wal/what_stood_behind_a_cut_does_not_rise_again", &["Checksum", "ChainChecksums"]),
];

fn omitting(scenario: &Shipped, steps: &[&str]) -> Plan {
    scenario.plan_with(&[("ablate".to_owned(), format!("{steps:?}"))])
}

/// Omits a step, and returns the first run (`scenario@seed`) that violates the property which the
/// step guards. Asserts that the same run keeps the property with the step.
fn first_violating_run(scenarios: &[&Shipped], step: &StepInfo) -> Option<String> {
    let plans: Vec<Plan> = scenarios.iter().map(|it| omitting(it, &[step.name])).collect();
    let mut runners: Vec<_> = plans.iter().map(Plan::runner).collect();
    let (scenario, seed) = (1..=SEEDS_MAX).map(Seed).find_map(|seed| {
        let index = runners.iter_mut().position(|it| violates(step.guards, &it.judge(seed).1))?;
        Some((scenarios[index], seed))
    })?;
    let address = format!("{}@{seed}", scenario.name);
    let (_, control) = omitting(scenario, &[]).runner().judge(seed);
    assert!(!violates(step.guards, &control), "{address} also fails with {}", step.name);
    Some(address)
}

#[test]
#[ignore = "slow"]
fn swarm_scenarios_detect_every_omitted_step_except_the_listed_ones() {
    let mut swarms = Vec::new();
    for swarm in shipped_where(Shipped::is_swarm) {
        let plan = swarm.plan();
        let (_, results) = plan.runner().judge(Seed(1));
        let properties: Vec<&str> = results.iter().map(|result| result.property).collect();
        swarms.push((swarm, plan.protocol.clone(), properties));
    }

    let mut uncaught = Vec::new();
    for protocol in Registry::built_in().protocols() {
        for step in protocol.steps() {
            let own = swarms.iter().filter(|(_, name, properties)| {
                name == protocol.name() && properties.contains(&step.guards)
            });
            let own: Vec<&Shipped> = own.map(|(swarm, ..)| swarm).collect();
            match first_violating_run(&own, step) {
                Some(address) => println!("{:28} caught at {address}", step.name),
                None => uncaught.push((protocol.name(), step.name)),
            }
        }
    }
    uncaught.sort_unstable();
    assert_eq!(uncaught, UNCAUGHT.map(|(protocol, step, _)| (protocol, step)));
}

#[test]
fn omitting_a_step_violates_its_property_in_the_scenario_of_that_step() {
    for (name, steps) in SCRIPTED.into_iter().step_by(amount(12, 1)) {
        let scenario = Shipped::named(name);
        let whole = omitting(&scenario, &[]);
        let mut control = whole.runner();
        let controls: Vec<_> = (1..=amount(2, 50)).map(|it| control.judge(Seed(it)).1).collect();
        for step in steps {
            let step = whole.catalog.steps.iter().find(|known| known.name == *step).unwrap();
            let caught = first_violating_run(&[&scenario], step);
            assert!(caught.is_some(), "{name} does not need {}", step.name);
            let holds = controls.iter().all(|results| !violates(step.guards, results));
            assert!(holds, "{name} violates {} with all steps", step.guards);
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_swarm_scenario_passes_with_no_step_omitted() {
    let swarms = shipped_where(Shipped::is_swarm);
    assert!(swarms.len() >= 60, "expected at least 60 swarm scenarios, found {}", swarms.len());
    for swarm in swarms {
        check_seeds(&swarm.plan(), amount(10, 200));
    }
}
