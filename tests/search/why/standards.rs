//! The standards of `why`: limits, partial fixes, causes by chance, and the budget.
//!
//! The scenarios are in `models`. The load is raised here by other code and seeds than in `why`.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::{
    commands::{checked_why, json, scratch, shell, stdout},
    false_fixes::{assert_verdict, recommended_repair},
    repairs::{why_of_copy, with_status},
};
use crate::{amount::amount, repository::read_file};
use serde_json::Value;
use splitbrain::{
    base::{ids::Seed, text::source::SyntaxTree},
    checkers::Verdict,
    scenario::{
        load::{edit, load},
        registry::Registry,
    },
};

const MODELS: &str = "tests/search/why/models";

fn model(name: &str) -> String {
    read_file(&format!("{MODELS}/{name}.ron"))
}

/// Runs `why` on seed 1, and asserts that its fixes hold under load.
fn why(text: &str) -> Value {
    let result = why_of_copy(text, "");
    assert_eq!(fixes_failing_under_load(text, &result), [""; 0]);
    result
}

/// Describes each fix in the output of `why` that violates its rule with ten times the clients.
pub(crate) fn fixes_failing_under_load(text: &str, result: &Value) -> Vec<String> {
    let tree = SyntaxTree::parse(text).unwrap();
    let mut more_clients = Vec::new();
    for (index, entry) in tree.find(text, "workload[0]").unwrap().items().iter().enumerate() {
        if entry.field(text, "to").is_some() && entry.field(text, "follows").is_none() {
            let clients = entry.field(text, "clients").map_or("1", |count| count.text(text));
            more_clients.push((format!("workload[0][{index}].clients"), format!("{clients}0")));
        }
    }

    let property = result["fingerprint"].as_str().unwrap().split('/').next().unwrap();
    let refuted = with_status(result, "fixes").filter_map(|fix| {
        let mut sets: Vec<(String, String)> = serde_json::from_value(fix["sets"].clone()).unwrap();
        sets.extend_from_slice(&more_clients);
        let plan = load(&Registry::built_in(), "loaded", &edit(text, &sets).unwrap()).ok().unwrap();
        let mut runner = plan.runner();
        let seed = (1_000_000..).take(amount(2, 20)).find(|seed| {
            let (_, results) = runner.judge(Seed(*seed));
            results
                .iter()
                .any(|it| it.property == property && matches!(it.verdict, Verdict::Violated(_)))
        })?;
        Some(format!("{} fails {property} under load in seed {seed}", fix["change"]))
    });
    refuted.collect()
}

#[test]
fn the_load_check_of_these_tests_refutes_one_more_worker() {
    let claim = serde_json::json!({
        "fingerprint": "rules.answered/0",
        "causes": [{"sets": [["protocol.services.pages.workers", "3"]], "fix": {"status": "fixes"}}],
    });
    assert_eq!(fixes_failing_under_load(&model("self_call"), &claim).len(), 1);
}

#[test]
#[ignore = "slow"]
fn more_workers_for_a_deadlock_are_a_limit_on_the_load() {
    let result = why(&model("self_call"));
    assert_verdict(&result, "workers = 8", "limit", "holds up to 10 times the load");
    assert_eq!(recommended_repair(&result), "");
    checked_why(&format!("{MODELS}/self_call.ron@1"));
}

#[test]
#[ignore = "slow"]
fn a_deduplication_window_is_a_limit_however_the_requests_repeat() {
    let clicks = model("repeated_claim");
    let few_keys = clicks.replace(r#"repeats: "30%", "#, "").replace("Unique", "Between(1, 5)");
    for text in [clicks, few_keys.replace(r#"until: "1s""#, r#"until: "500ms""#)] {
        let result = why(&text);
        assert_verdict(&result, "deduplication = 1s", "limit", "ms between repeats, and fails");
        assert_eq!(recommended_repair(&result), "");
    }
    checked_why(&format!("{MODELS}/repeated_claim.ron@1"));
}

#[test]
#[ignore = "slow"]
fn the_change_that_removes_most_failures_is_completed_by_a_second_one() {
    let result = why(&model("early_invalidation"));
    assert_verdict(&result, "after the commit", "only_this_seed", "seeds still fail");
    let repair = recommended_repair(&result);
    assert!(repair.contains("after the commit") && repair.contains("guarded_fills"), "{repair}");
    checked_why(&format!("{MODELS}/early_invalidation.ron@1"));
}

#[test]
#[ignore = "slow"]
fn a_change_that_disables_a_rarely_called_handler_is_rejected() {
    let result = why_of_copy(&model("early_invalidation"), "--budget 20000");
    assert_verdict(&result, "session_timeout = 10ms", "rejected", "cafe.edit");
}

#[test]
#[ignore = "slow"]
fn a_fix_may_refuse_most_requests_if_their_successes_were_wrong() {
    assert_verdict(&why(&model("last_item")), "FOR UPDATE", "fixes", "");
}

#[test]
#[ignore = "slow"]
fn a_fix_may_leave_its_rule_with_nothing_to_forbid() {
    let failure = model("stale_update");
    let own_event = failure.replace("Fail(", "Emit(").replace("wiki.view.failed", "stale");
    for text in [failure, own_event] {
        assert_verdict(&why(&text), "FOR UPDATE", "fixes", "");
    }
}

#[test]
#[ignore = "slow"]
fn jitter_that_only_moves_a_failure_to_other_seeds_is_no_cause() {
    let command = format!("splitbrain why {MODELS}/slow_job.ron@6");
    let jitter = &json(&command)["causes"][0];
    assert!(jitter["outcome"] == "holds" && jitter["rate"]["effect"] == "not_lower", "{jitter}");
    assert!(stdout(&command).contains("needs no particular fault, loss or delay"));
}

#[test]
#[ignore = "slow"]
fn a_repair_that_overload_defeats_is_offered_with_its_limit() {
    for name in ["opposite_transfers", "foreign_key_deadlock"] {
        let text = stdout(&format!("splitbrain why system/{name}@1"));
        assert!(text.contains("Repair with a limit") && !text.contains("fixed in"), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_fix_may_abort_the_only_execution_of_a_handler_if_a_fault_hits_it() {
    let result = json("splitbrain why system/idle_transaction@1");
    assert!(recommended_repair(&result).contains("session_timeout"), "{result}");
    // A duration is at most a limit, and still the repair.
    assert!(result["repair"]["limit"].is_string(), "{result}");
}

#[test]
#[ignore = "slow"]
fn why_spends_at_most_its_budget_and_confirms_no_fix_without_the_load_test() {
    for budget in (1..400).step_by(amount(199, 13)) {
        // The last run starts within the budget, and counts at most three times.
        let result = json(&format!("splitbrain why system/check_then_insert@1 --budget {budget}"));
        assert!(result["spent"].as_u64().unwrap() <= budget + 3, "{budget}: {}", result["spent"]);
        assert!(with_status(&result, "fixes").all(|it| it["fix"]["load_runs"] != 0), "{result}");
    }
}

#[test]
#[ignore = "slow"]
fn a_duplicate_insert_that_race_saves_gets_a_unique_index_and_handles_the_conflict() {
    let refusal = r#"--set 'protocol.services.app.handlers[0].do[1].else=[Refuse("voted")]'"#;
    for sets in ["", refusal] {
        let file = scratch("double_vote_finding.ron");
        _ = std::fs::remove_file(&file);
        let file = file.display();
        shell(&format!(
            "splitbrain race {MODELS}/double_vote.ron --set 'checks=[]' {sets} -o '{file}'"
        ));
        let result = json(&format!("splitbrain why '{file}'"));
        let expected = "a unique index on votes (post, voter), and with ON CONFLICT DO NOTHING";
        assert!(recommended_repair(&result).contains(expected), "{result}");
    }
}

#[test]
#[ignore = "slow"]
fn a_timeout_that_outlasts_the_run_does_not_fix_a_deadlock() {
    let result = why(&model("nested_call"));
    assert_verdict(&result, "timeout = 20s", "rejected", "postpones the failure");
}

#[test]
#[ignore = "slow"]
fn further_attempts_that_slower_work_defeats_are_a_limit() {
    let result = json(&format!("splitbrain why {MODELS}/held_room.ron@2 --budget 1500"));
    assert_verdict(&result, "clients.retry = Immediate", "limit", "fails with work and disks");
    assert_eq!(with_status(&result, "fixes").count(), 0, "{result}");

    let limit = with_status(&result, "limit").next().unwrap();
    let evidence = shell(limit["fix"]["command"].as_str().unwrap());
    assert_eq!(evidence.status.code(), Some(1), "{limit}");
}

#[test]
#[ignore = "slow"]
fn an_omitted_step_is_the_repair_although_the_preset_then_violates_another_property() {
    let result = json(&format!("splitbrain why {MODELS}/early_pages.ron@1 --budget 1500"));
    assert_verdict(&result, "the step LogBeforePage", "fixes", "uncovers a violation of recovery.");
    assert_eq!(recommended_repair(&result), "with the step LogBeforePage");
}
