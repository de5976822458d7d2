//! A protocol's guarantees decide what `why` calls a fix, where a sample of seeds cannot.
//!
//! ```text
//!   a restored step ──▶ a fix      the fault or the work is avoided ──▶ rejected
//!   the failure's own exception remains ──▶ a mitigation
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::{
    commands::{json, scratch, shell, stdout},
    false_fixes::{assert_verdict, recommended_repair},
    repairs::with_status,
};
use crate::{
    amount::amount,
    parallel::map_in_parallel,
    repository::{Shipped, shipped_where},
};
use serde_json::Value;
use std::fs;

const MODELS: &str = "tests/search/why/models";
const CAUSE_REMAINS: &str = "its cause remains";

fn why(model: &str, seed: u64) -> Value {
    json(&format!("splitbrain why {MODELS}/{model}.ron@{seed} -j 1 --budget 2000"))
}

fn exit_code(line: &str) -> Option<i32> {
    shell(line).status.code()
}

/// Returns the path of a file that does not exist.
fn new_file(name: &str) -> String {
    let path = scratch(&name.replace('/', "_"));
    _ = fs::remove_file(&path);
    path.display().to_string()
}

#[test]
#[ignore = "slow"]
fn only_quorums_that_overlap_repair_a_stale_read() {
    let result = why("six_replicas", 1);
    for change in ["r = Quorum instead of 2", "w = Quorum instead of 2"] {
        assert_verdict(&result, change, "rarer", CAUSE_REMAINS);
    }
    let fixes: Vec<_> = with_status(&result, "fixes").map(|it| it["change"].to_string()).collect();
    assert!(!fixes.is_empty() && fixes.iter().all(|it| it.contains("= All")), "{fixes:?}");
}

#[test]
fn moving_the_clock_to_the_clients_is_no_fix_for_a_skewed_clock() {
    let result = why("fast_clock", 1);
    assert_verdict(&result, "ClientClock", "rarer", CAUSE_REMAINS);
    assert!(recommended_repair(&result).starts_with("with order = Query"), "{result}");
}

#[test]
#[ignore = "slow"]
fn a_fix_is_printed_with_the_exception_that_it_keeps() {
    let screen = stdout(&format!("splitbrain why {MODELS}/fast_clock.ron@1 --budget 2000"));
    assert!(screen.contains("not guaranteed with `read_repair: any but On"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn faster_resends_only_mitigate_a_wiped_disk() {
    let result = json(&format!("splitbrain why {MODELS}/wiped_replica.ron@479 -v"));
    let is_resend = |it: &&Value| it["change"].as_str().unwrap().starts_with("with resend");
    let resends: Vec<&Value> =
        result["causes"].as_array().unwrap().iter().filter(is_resend).collect();
    assert!(resends.iter().any(|it| it["fix"]["mitigation"] == true), "{resends:?}");
    assert!(!recommended_repair(&result).contains("resend"), "{result}");
}

#[test]
fn a_mitigation_is_listed_under_that_word_and_not_saved() {
    let output = new_file("mitigated.ron");
    let why = shell(&format!("splitbrain why raft/wiped_disks@1 --budget 500 -o '{output}'"));
    let screen = String::from_utf8(why.stdout).unwrap();
    assert!(screen.contains("Found no fix, only a mitigation"), "{screen}");
    assert!(why.status.code() == Some(3) && !fs::exists(output).unwrap());
}

#[test]
#[ignore = "slow"]
fn true_fixes_lift_their_exceptions() {
    for (scenario, change) in [
        ("quorum/an_expired_tombstone_lets_a_value_rise", "no tombstone_life"),
        ("saga_orchestration/lost_update", "a semantic lock"),
        ("quorum/inversion_without_write_back", "r = All"),
        ("quorum/wiped_disk_breaks_intersection", "n = 4"),
        ("presets/kafka_2", "producers = Idempotent"),
    ] {
        assert_verdict(&json(&format!("splitbrain why {scenario}@1")), change, "fixes", "");
    }
}

#[test]
#[ignore = "slow"]
fn four_replicas_survive_the_wipes_of_one_but_not_of_two() {
    let often = r#"--set protocol.n=4 --set protocol.w=3 --set protocol.r=3 --set 'faults.replace.when=Times(count: 5, within: ("0s", "1s"))'"#;
    assert_eq!(
        exit_code(&format!("splitbrain sweep {MODELS}/wiped_replica.ron -n 3000 {often}")),
        Some(0)
    );
    let both = "--set 'faults.first_wipe.when=At(\"510ms\")'";
    let result =
        json(&format!("splitbrain why quorum/two_wiped_disks_break_a_larger_overlap@1 {both}"));
    assert_eq!(with_status(&result, "fixes").count(), 0, "{result}");
}

#[test]
#[ignore = "slow"]
fn a_step_that_is_moved_away_from_the_fault_is_rejected() {
    let result = why("blocked_compensation", 1);
    assert_verdict(&result, "steps[1].service = Order", "rejected", "no longer hits anything");
    assert!(recommended_repair(&result).contains("no limit on the attempts"), "{result}");
}

#[test]
#[ignore = "slow"]
fn a_step_that_is_moved_away_from_a_dead_node_is_rejected() {
    let fault = r#"[(id: "dead", when: At("0s"), do: Crash(node: "inventory", down: "forever"))]"#;
    let result = json(&format!(
        "splitbrain why {MODELS}/blocked_compensation.ron@1 --budget 1000 --set 'faults={fault}' \
         --keep saga.unattended"
    ));
    assert_verdict(&result, "steps[1].service = Order", "rejected", "a node that does no work");
}

#[test]
fn a_change_under_which_requests_fail_without_faults_is_rejected() {
    let result = json("splitbrain why multi_master/a_request_reaches_two_masters@1 --budget 1000");
    assert_verdict(&result, "conflict = Counter", "rejected", "it makes most operations fail");
}

#[test]
#[ignore = "slow"]
fn a_step_is_the_fix_of_its_failure_although_other_seeds_fail_under_an_exception() {
    let result = why("forgetful_participant", 22);
    assert_eq!(recommended_repair(&result), "with the step ForcePromise");
    assert_verdict(&result, "ForcePromise", "fixes", "for another reason");
    assert_verdict(&result, "participants = 1", "rarer", "ForcePromise is still skipped");
}

#[test]
#[ignore = "slow"]
fn a_fault_whose_trigger_a_change_removes_is_injected_at_its_former_time() {
    let result = why("failed_page_sync", 14);
    let mut changes =
        result["causes"].as_array().unwrap().iter().map(|it| it["change"].to_string());
    let never = changes.find(|it| it.contains("checkpoint = Never")).unwrap();
    assert!(never.contains("the faults at their former times"), "{never}");
    assert_eq!(recommended_repair(&result), "with the step StopAfterFailedSync");

    // This repair removes the timer whose node the three crashes hit.
    let result = json("splitbrain why wal/acknowledging_before_the_force_loses@1 --budget 1000");
    assert_verdict(&result, "acknowledge = EachCommit", "fixes", "");
}

#[test]
#[ignore = "slow"]
fn the_original_confirms_a_repair_after_which_the_near_runs_test_nothing() {
    let (guard, fixed) = (new_file("deposed_guard.ron"), new_file("deposed_fixed.ron"));
    stdout(&format!(
        "splitbrain shrink raft/deposed_leader_reads@1 --set expect=Holds --guard -o '{guard}'"
    ));
    assert_eq!(exit_code(&format!("splitbrain why '{guard}' -o '{fixed}'")), Some(0));
    assert_eq!(exit_code(&format!("splitbrain sweep '{fixed}' -n 20")), Some(0));
}

/// Returns `SCENARIO@SEED` of the first failure.
fn first_failure(scenario: &Shipped) -> String {
    let sweep = json(&format!(
        "splitbrain sweep {} -j 1 --set expect=Holds --max-failures 1",
        scenario.name
    ));
    let sweep = if sweep.is_array() { &sweep[0] } else { &sweep };
    format!("{}@{}", scenario.name, sweep["failures"][0]["smallest_seed"].as_str().unwrap())
}

#[test]
fn the_guard_of_a_protocol_with_raw_files_has_no_warning_and_passes_with_its_step() {
    let guard = new_file("guard_with_raw_files.ron");
    stdout(&format!("splitbrain shrink the_log_of_an_open_transfer_is_cut@1 --guard -o '{guard}'"));
    let repaired = shell(&format!("splitbrain sweep '{guard}' -n 2 --set 'ablate=[]'"));
    assert!(repaired.status.success() && repaired.stderr.is_empty(), "{repaired:?}");
}

#[test]
#[ignore = "slow"]
fn changes_that_keep_the_same_exception_share_one_note() {
    let screen = stdout("splitbrain why a_lying_disk_forgets_a_write@1 --budget 400 --verbose");
    assert_eq!(screen.matches("not guaranteed with").count(), 1, "{screen}");
    assert!(screen.contains("for these 4 changes, not guaranteed with"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_guard_of_each_shipped_scenario_that_omits_a_step_is_repaired_by_it() {
    let scenarios = shipped_where(|it| it.expects_violation() && it.plan().setup.ablated != 0);
    let scenarios: Vec<_> = scenarios.into_iter().step_by(amount(20, 1)).collect();
    let missed = map_in_parallel(&scenarios, |scenario| {
        let guard = new_file(&format!("guard_of_{}.ron", scenario.name));
        stdout(&format!("splitbrain shrink {} --guard -o '{guard}'", first_failure(scenario)));
        let result = json(&format!("splitbrain why '{guard}' -j 1 --budget 1000"));
        let repair = recommended_repair(&result);
        let is_step = repair.starts_with("with the step") || repair.contains("steps restored");
        (!is_step).then(|| format!("{}: {repair:?}", scenario.name))
    });
    assert_eq!(missed.into_iter().flatten().collect::<Vec<_>>(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn the_saved_fixes_of_sampled_failures_pass_further_seeds() {
    let scenarios = shipped_where(Shipped::expects_violation);
    let scenarios: Vec<_> = scenarios.into_iter().step_by(amount(50, 4)).collect();
    let refuted = map_in_parallel(&scenarios, |scenario| {
        let fixed = new_file(&format!("fix_of_{}.ron", scenario.name));
        let result = json(&format!("splitbrain why {} -j 1 -o '{fixed}'", first_failure(scenario)));
        let property = result["fingerprint"].as_str().unwrap().split('/').next().unwrap();
        // A repair with a limit says when it fails.
        if result["repair"].is_null() || !result["repair"]["limit"].is_null() {
            return None;
        }
        let seeds = amount(200, 2_000);
        let sweep = json(&format!("splitbrain sweep '{fixed}' -j 1 --start 100001 -n {seeds}"));
        let sweep = if sweep.is_array() { &sweep[0] } else { &sweep };
        let mut failures = sweep["failures"].as_array().unwrap().iter();
        let own = failures
            .find(|it| it["fingerprint"].as_str().unwrap().starts_with(&format!("{property}/")))?;
        Some(format!(
            "{} {}: seed {}",
            scenario.name, result["repair"]["change"], own["smallest_seed"]
        ))
    });
    assert_eq!(refuted.into_iter().flatten().collect::<Vec<_>>(), [""; 0]);
}
