//! The charts, checks, metrics and exports of a run agree with each other, and none of them hides a
//! failure.
//!
//! ```text
//!   every shipped scenario ─▶ exported history, trace ─counted the slow way─▶ = the titles of charts
//!                          ─▶ exported history ─▶ splitbrain judge ─▶ = the verdict of the run
//!   small stories          ─▶ the property that is broken, and no other
//! ```
//!
//! The counts of `account/recount.rs` share no code with the charts or the checkers.

mod recount;

use crate::repository::{Shipped, read_file, shipped};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{Verdict, history::recorder::read_lags},
    engine::{
        events::operations::{OpOutcome, Operation},
        observe::trace::Recording,
    },
    report::{charts, export},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
        run::Run,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
};

fn run_scenario(text: String, seed: u64) -> (Plan, Run) {
    run_edited(&EditedText::new(text), seed)
}

fn run_edited(text: &EditedText, seed: u64) -> (Plan, Run) {
    let plan = load(&Registry::built_in(), "story", text);
    let plan = plan.unwrap_or_else(|errors| panic!("{errors:?}"));
    let run = plan.runner().run(Seed(seed), Recording::Full);
    (plan, run)
}

/// Runs each shipped scenario with seed 1, and yields its name, its plan and the run.
pub(super) fn runs() -> impl Iterator<Item = (String, Plan, Run)> {
    shipped().into_iter().map(|scenario| {
        let (plan, run) = run_scenario(scenario.text, 1);
        (scenario.name, plan, run)
    })
}

#[test]
#[ignore = "slow"]
fn chart_titles_agree_with_the_history_and_the_trace() {
    let (mut seen, mut wrong) = (BTreeSet::new(), Vec::new());
    for (path, plan, run) in runs() {
        let output = recount::ExportedRun::of(&run, &export::history(&run));
        for (name, chart) in charts::all(&run, &plan) {
            let Some(parts) = output.expected_title_parts(name) else { continue };
            seen.insert(name);
            for part in parts.iter().filter(|part| !chart.title.contains(*part)) {
                let title = &chart.title;
                wrong.push(format!("{path}: {name} says `{title}`, and the trace `{part}`"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let expected = "answers at_risk backlog distribution divergence doubts in_doubt lag latency locks \
                    messages saga_strips sagas staleness syncs tail unpublished";
    let missing: Vec<&str> = expected.split(' ').filter(|name| !seen.contains(name)).collect();
    // Only the course has a pattern with a backlog.
    assert_eq!(missing, ["backlog"], "the test must recompute every chart except the backlog");
}

#[test]
fn the_lag_chart_and_the_lag_check_report_the_same_maximum() {
    let text = &read_file("scenarios/cdc/copy_is_behind.ron");
    let (plan, run) = run_scenario(text.to_owned(), 1);
    let lag = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "lag");
    let (_, lag) = lag.expect("the run has a replication lag chart");
    let result = run.judgements.iter().find(|judgement| judgement.property == "copy_lag");
    let note = &result.expect("the scenario has this check").note;
    assert_eq!(note, "70 changes replicated, maximum lag 511.2ms");
    assert!(lag.title.contains(" and 511ms behind (n = 70)"), "{}", lag.title);
}

#[test]
#[ignore = "slow"]
fn a_queue_without_dequeue_events_gets_no_chart() {
    for (text, queue) in [
        (&read_file("scenarios/cdc/copy_is_behind.ron"), "unpublished"),
        (&read_file("scenarios/idempotency_key/owner_dies.ron"), "backlog"),
    ] {
        let (plan, run) = run_scenario(text.to_owned(), 1);
        let mut drawn = charts::all(&run, &plan).into_iter();
        assert!(drawn.all(|(name, _)| name != queue), "{}: {queue}", run.title);
    }
}

/// Exports a run's client history, checks it with `splitbrain judge`, and returns the exit code and
/// stderr.
fn judge_exported_history(run: &Run, name: &str) -> (Option<i32>, String) {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("account");
    std::fs::create_dir_all(&folder).expect("the folder can be created");
    let path = folder.join(format!("{name}.jsonl"));
    std::fs::write(&path, export::history(run)).expect("the file is writable");
    let judge = Command::new(env!("CARGO_BIN_EXE_splitbrain")).arg("judge").arg(&path).output();
    let judge = judge.expect("the program starts");
    (judge.status.code(), String::from_utf8_lossy(&judge.stderr).into_owned())
}

/// Whether `splitbrain judge` supports the run's history: either it has no deletes, or it has reads
/// and no appends.
fn judge_supports_deletes(run: &Run) -> bool {
    let any = |predicate: fn(&Operation) -> bool| {
        run.history.iter().any(|call| predicate(&call.operation))
    };
    !any(|operation| matches!(operation, Operation::Delete { .. }))
        || any(|operation| matches!(operation, Operation::Read { .. }))
            && !any(|operation| matches!(operation, Operation::Append { .. }))
}

/// Whether the history consists of both register writes and list appends, and nothing else.
fn mixes_registers_and_lists(run: &Run) -> bool {
    let count = |predicate: fn(&Operation) -> bool| {
        run.history.iter().filter(|call| predicate(&call.operation)).count()
    };
    let writes = count(|operation| matches!(operation, Operation::Write { .. }));
    let appends = count(|operation| matches!(operation, Operation::Append { .. }));
    writes > 0 && appends > 0 && writes + appends == run.history.len()
}

/// Returns the exit code that `splitbrain judge` should give for `properties`: 1 if the run
/// violated any, otherwise 0 if any held, otherwise 3 (inconclusive).
fn expected_exit_code(run: &Run, properties: &[&str]) -> i32 {
    let of_clients = run.judgements.iter().filter(|one| properties.contains(&one.property));
    let words: Vec<&str> = of_clients.map(|one| one.verdict.word()).collect();
    assert_eq!(words.len(), properties.len(), "{}", run.title);
    match words.as_slice() {
        words if words.contains(&"violated") => 1,
        words if words.contains(&"holds") => 0,
        _ => 3,
    }
}

/// Returns the exit code that `splitbrain judge` should give for a bank history: 0 if all audits
/// report the same total, 1 if they differ, and 3 if fewer than two succeeded.
fn expected_bank_exit_code(run: &Run) -> i32 {
    let totals = run.history.iter().filter_map(|entry| match (entry.operation, entry.ending) {
        (Operation::Audit, Some((_, OpOutcome::Ok(total)))) => total,
        _ => None,
    });
    match totals.collect::<Vec<i64>>().as_slice() {
        [] | [_] => 3,
        [first, others @ ..] => others.iter().any(|total| total != first).into(),
    }
}

#[test]
#[ignore = "slow"]
fn judging_an_exported_history_gives_the_verdict_of_its_run_or_a_usage_hint() {
    let mut counts = BTreeMap::new();
    let sets = [("checks", "[Linearizable, Idempotency]"), ("expect", "Holds")];
    let sets = sets.map(|(path, value)| (path.to_owned(), value.to_owned()));
    for Shipped { name: path, text } in shipped() {
        let (_, run) =
            run_edited(&edit(&text, &sets).expect("the scenario has a `checks` section"), 1);
        let all = |fits: fn(&Operation) -> bool| run.history.iter().all(|one| fits(&one.operation));
        let (what, expected) = if all(|operation| matches!(operation, Operation::Charge { .. })) {
            let of_clients = ["idempotency.same_answer", "idempotency.refuses_another_body"];
            ("charges", expected_exit_code(&run, &of_clients))
        } else if mixes_registers_and_lists(&run) {
            ("mixed", 2)
        } else if judge_supports_deletes(&run)
            && all(|operation| {
                use Operation::{Append, Cas, Delete, Read, Write};
                matches!(
                    operation,
                    Read { .. } | Write { .. } | Cas { .. } | Append { .. } | Delete { .. }
                )
            })
        {
            ("objects", expected_exit_code(&run, &["linearizable"]))
        } else if all(|operation| matches!(operation, Operation::Audit)) {
            // Without a transfer, `judge` does not infer a bank.
            ("others", 2)
        } else if all(|operation| {
            matches!(operation, Operation::Transfer { .. } | Operation::Audit)
        }) {
            ("banks", expected_bank_exit_code(&run))
        } else {
            ("others", 2)
        };
        let name = path.replace('/', "_");
        let (code, output) = judge_exported_history(&run, &name);
        assert_eq!(code, Some(expected), "{path}: {output}");
        let is_led_on = output.contains("`run --export facts` writes it");
        assert_eq!(
            is_led_on,
            matches!(expected, 2 | 3) && !["charges", "mixed"].contains(&what),
            "{output}"
        );
        *counts.entry(what).or_insert(0) += 1;
    }
    let least = [("charges", 20), ("objects", 70), ("banks", 25), ("others", 50)];
    assert!(least.iter().all(|(what, least)| counts.get(what) > Some(least)), "{counts:?}");
}

/// Runs the scenario in `text` with seed 1, and returns the names of the violated properties.
fn violated_in_run(text: &str) -> Vec<&'static str> {
    let (_, run) = run_scenario(text.to_owned(), 1);
    let violated = run.judgements.iter();
    let violated = violated.filter(|one| matches!(one.verdict, Verdict::Violated(_)));
    violated.map(|one| one.property).collect()
}

#[test]
fn the_recovery_check_fails_if_a_logged_write_is_missing_after_recovery() {
    let found = violated_in_run(include_str!("account/pages_are_gone_and_the_log_is_not.ron"));
    assert_eq!(found, ["recovery.prefix", "recovery.acknowledged", "linearizable"]);
}

#[test]
fn storing_a_transient_error_under_an_idempotency_key_is_a_violation() {
    let text = include_str!("account/transient_failure_pinned_to_the_key.ron");
    assert_eq!(violated_in_run(text), ["refusals"]);
    let mended = text.replace("ablate: [\"RememberOnlyAnswers\"],", "");
    assert_ne!(mended, text);
    assert_eq!(violated_in_run(&mended), [""; 0]);
}

#[test]
fn last_write_wins_violates_the_concurrent_writes_check() {
    let text = include_str!("account/five_write_at_once.ron");
    assert_eq!(violated_in_run(text), ["concurrent_writes"]);
    let beside = text.replace("n: 3", "n: 3, order: VersionVectors");
    assert_eq!(violated_in_run(&beside), [""; 0]);
}

#[test]
fn the_blocking_check_is_not_exercised_by_a_crash_after_all_transactions_are_decided() {
    let (_, run) =
        run_scenario(include_str!("account/a_crash_after_all_is_decided.ron").to_owned(), 1);
    assert_eq!(run.counters.nodes.crashes, 2);
    let judgement = &run.judgements[0];
    assert_eq!((judgement.property, &judgement.verdict), ("no_blocking", &Verdict::NotExercised));
    assert_eq!(judgement.note, "in doubt for at most 4ms (6 yes votes), never during a fault");
}

#[test]
#[ignore = "slow"]
fn an_unreplicated_store_has_no_stale_reads_at_any_fsync_latency() {
    let text = include_str!("account/one_copy.ron");
    for force in ["0s", "1ns", "1ms"] {
        let text = text.replace("FORCE", force);
        for seed in 1..=10 {
            let (_, run) = run_scenario(text.clone(), seed);
            let reads = read_lags(&run.history);
            assert!(reads.len() > 50 && reads.iter().all(|(_, missed)| *missed == 0), "{force}");
        }
    }
}
