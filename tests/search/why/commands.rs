//! The output of `why`: each printed command is run in a shell and must give the claimed result.
//!
//! ```text
//!   why RUN ──▶ "change: claim" + command ──sh──▶ JSON of run or sweep ══ claim
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{
    amount::amount,
    parallel::map_in_parallel,
    property_tests,
    repository::{Shipped, shipped_where},
};
use proptest::prelude::*;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

const PAUSED: &str = "a_paused_holder_writes_late@1";

/// Runs a shell command line in which `splitbrain` is the program under test.
pub(crate) fn shell(line: &str) -> Output {
    let program = Path::new(env!("CARGO_BIN_EXE_splitbrain"));
    let mut path = program.parent().unwrap().as_os_str().to_owned();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap());
    let out = match line.starts_with("splitbrain sweep") {
        true => format!(" --out '{}'", scratch("reports").display()),
        false => String::new(),
    };
    let mut command = Command::new("sh");
    command.current_dir(env!("CARGO_MANIFEST_DIR")).env("PATH", path);
    command.args(["-c", &format!("{line}{out}")]).output().unwrap()
}

pub(crate) fn stdout(line: &str) -> String {
    String::from_utf8(shell(line).stdout).unwrap()
}

pub(crate) fn json(line: &str) -> Value {
    let output = shell(&format!("{line} -f json"));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"))
}

/// Returns the path of a temporary file with this name.
pub(crate) fn scratch(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("why");
    fs::create_dir_all(&folder).unwrap();
    folder.join(name)
}

/// One experiment in the output.
#[derive(Debug)]
pub(super) struct Line {
    change: String,
    claim: String,
    command: String,
}

/// Runs `splitbrain why`, then runs each reproduction command that it prints to verify the claimed
/// result. Returns stdout and the parsed claims.
pub(super) fn checked_why(arguments: &str) -> (String, Vec<Line>) {
    let output = shell(&format!("splitbrain why {arguments} --verbose"));
    let seed_passes = String::from_utf8_lossy(&output.stderr).contains("violates nothing");
    assert!(output.status.success() || seed_passes, "{arguments}: {output:?}");
    let output_text = String::from_utf8(output.stdout).unwrap();
    let property = output_text.trim_start_matches("Failure ").split('/').next().unwrap();
    let rows: Vec<&str> = output_text.lines().collect();
    let mut lines = Vec::new();
    for pair in rows.windows(2).filter(|pair| pair[1].starts_with("    splitbrain ")) {
        let (change, claim) = pair[0].trim().rsplit_once(": ").unwrap();
        let (command, code) =
            pair[1].trim().split_once("  # exits ").unwrap_or((pair[1].trim(), "0"));
        assert_eq!(shell(command).status.code(), code.parse().ok(), "{command}\n{output_text}");
        let command = command.to_owned();
        let line = Line { change: change.to_owned(), claim: claim.to_owned(), command };
        assert!(claim_holds(&line, property), "{line:?}\n{output_text}");
        lines.push(line);
    }
    assert!(rows.len() <= 75, "{output_text}");
    (output_text, lines)
}

/// Runs a reproduction command printed by `why`, and returns whether it gives the claimed result.
fn claim_holds(Line { claim, command, .. }: &Line, property: &str) -> bool {
    let result = &json(command)[0];
    let claim = &claim.replace("removes this violation, but then ", "rejected; ");
    let (verdict, reason) = claim.split_once("; ").unwrap_or((claim, ""));
    if result["type"] == "sweep" {
        let (counts, seeds) = (&result["counts"], &result["counts"]["seeds"]);
        if verdict == "not a fix" {
            let failing = &counts["properties"][property]["violated"];
            return reason == format!("only {failing} of {seeds} seeds still fail");
        }
        let is_exercised = counts["properties"][property]["exercised"] != 0;
        // Only a restored step is a fix without the evidence of the seeds, and then it says so.
        let lacks_evidence = reason.ends_with("which these seeds no longer exercise");
        let is_fix = verdict.starts_with(&format!("fixed in all {seeds} seeds"))
            && is_exercised != lacks_evidence;
        return counts["properties"][property]["violated"] == 0
            && (is_fix
                || matches!(verdict, "a limit" | "a mitigation" | "unconfirmed" | "rejected"));
    }
    let checks = result["checks"].as_array().unwrap();
    let verdict_on = |name: &str| {
        checks.iter().find(|check| check["name"] == name).unwrap()["verdict"].as_str().unwrap()
    };
    let violated = checks.iter().filter(|check| check["verdict"] == "violated");
    let violated: Vec<&str> = violated.map(|check| check["name"].as_str().unwrap()).collect();
    match verdict {
        "no violation" => violated.is_empty() && verdict_on(property) == "holds",
        "no violation, but the property is not exercised" => {
            violated.is_empty() && verdict_on(property) == "not_exercised"
        }
        "the verdict is unknown" => violated.is_empty() && verdict_on(property) == "unknown",
        "still violated"
        | "still violated, in another way"
        | "makes the failure rarer"
        | "fixes this failure"
        | "a limit" => violated.contains(&property),
        "not a fix" => {
            violated.contains(&property)
                && reason.ends_with(&format!(" {} still fails", result["seed"].as_str().unwrap()))
        }
        "unconfirmed" => !violated.contains(&property),
        "rejected" => match reason.split_once("violates ") {
            Some((_, other)) => violated.contains(&other) && !violated.contains(&property),
            None if reason == "it only postpones the work" => !violated.contains(&property),
            None if reason.starts_with("it only postpones the failure") => {
                violated.contains(&property)
            }
            None if reason.ends_with("no longer fires") => !violated.contains(&property),
            None if reason.starts_with("it makes most operations fail") => {
                let operations = &result["counters"]["operations"];
                reason.contains(&format!(
                    " {} of {} succeed",
                    operations["ok"], operations["invoked"]
                ))
            }
            None => result["counters"]["operations"]["ok"] == 0,
        },
        _ => verdict == format!("removes this violation, but violates {}", violated.join(", ")),
    }
}

fn find_by_command<'l>(lines: &'l [Line], part: &str) -> &'l Line {
    let found = lines.iter().find(|line| line.command.contains(part));
    found.unwrap_or_else(|| panic!("no command with {part}: {lines:#?}"))
}

/// Verifies the output of `splitbrain why` for every `stride`th bundled scenario that should fail.
fn check_shipped_failures(stride: usize) {
    let files = shipped_where(Shipped::expects_violation);
    let claims = map_in_parallel(&files.iter().step_by(stride).collect::<Vec<_>>(), |file| {
        checked_why(&format!("{}@1 --budget 400", file.path())).1.len()
    });
    assert!(claims.iter().sum::<usize>() > 2 * files.len() / stride);
}

#[test]
#[ignore = "slow"]
fn commands_printed_by_why_give_the_claimed_results_for_sampled_failures() {
    check_shipped_failures(25);
}

#[test]
#[ignore = "slow"]
fn commands_printed_by_why_give_the_claimed_results_for_every_shipped_failure() {
    check_shipped_failures(1);
}

proptest! {
    #![proptest_config(property_tests::seeded(amount(1, 4)))]

    #[test]
    #[ignore = "slow"]
    fn the_reported_pause_threshold_tracks_the_configured_lease_duration(
        lease in 60_u64..400,
        workers in 2..5,
        seed in 1..1_000,
    ) {
        let (output_text, lines) = checked_why(&format!(
            "a_paused_holder_writes_late@{seed} --budget 1000 \
             --set protocol.lease={lease}ms --set protocol.workers={workers} --set faults.pause.do.for=900ms"
        ));
        let sides: Vec<&Line> = lines.iter().filter(|line| line.change.contains(" lasting ")).collect();
        let [passing, failing] = sides[..] else { panic!("{output_text}") };
        let millis = |line: &Line| -> f64 {
            line.change.rsplit(' ').next().unwrap().trim_end_matches("ms").parse().unwrap()
        };
        prop_assert!(failing.claim.starts_with("still violated"), "{output_text}");
        prop_assert!(millis(passing) < millis(failing) && millis(failing) <= millis(passing) + 1.0);
        // The other worker takes over once the lease has ended, after a backoff of at most 200 ms.
        prop_assert!((-20.0..230.0).contains(&(millis(failing) - lease as f64)), "{output_text}");
    }
}

#[test]
#[ignore = "slow"]
fn why_labels_a_threshold_as_seed_specific_and_restoring_an_omitted_step_as_a_fix() {
    let (output_text, lines) = checked_why(PAUSED);
    assert!(output_text.contains("for this seed"), "{output_text}");
    assert_eq!(find_by_command(&lines, "faults.pause=None").claim, "no violation");
    let failing = lines.iter().find(|line| line.claim.starts_with("still violated")).unwrap();
    let millis = failing.change.rsplit(' ').next().unwrap().trim_end_matches("ms");
    assert!(
        millis.parse::<f64>().unwrap() <= 170.0,
        "expected a failing pause of at most 170 ms: {output_text}"
    );
    assert_eq!(find_by_command(&lines, "ablate=[]").claim, "fixed in all 100 seeds");
}

#[test]
#[ignore = "slow"]
fn a_why_command_that_removes_a_fault_also_removes_the_faults_that_depend_on_it() {
    let (output_text, lines) = checked_why("raft/figure_8@1 --budget 60");
    assert!(
        find_by_command(&lines, "a_partition=None").command.contains("c_no_op_lost=None"),
        "{output_text}"
    );
}

#[test]
#[ignore = "slow"]
fn why_derives_fixes_from_the_protocol_settings() {
    for (run, fix) in [
        ("a_view_is_behind_its_reader@1", "protocol.reads=Token"),
        ("an_emptied_cart_is_full_again@1", "protocol.conflict=Set"),
        ("a_page_mixes_versions@1", "protocol.composition.pages=Snapshot"),
    ] {
        let (output_text, lines) = checked_why(run);
        assert!(find_by_command(&lines, fix).claim.starts_with("fixed in all "), "{output_text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_sweep_printed_by_why_passes_without_exercising_a_property_that_has_no_bound() {
    let (output_text, lines) = checked_why("cassandra@1 --budget 400");
    assert!(
        find_by_command(&lines, "protocol.r=All").command.starts_with("splitbrain sweep"),
        "{output_text}"
    );
}

#[test]
#[ignore = "slow"]
fn a_command_that_removes_an_unfired_fault_gives_the_claimed_result() {
    let (output_text, lines) = checked_why("a_lost_invalidation@1 --budget 400");
    assert!(lines.iter().any(|line| line.claim.ends_with("no longer fires")), "{output_text}");
}

#[test]
fn an_event_cited_by_why_has_the_same_timestamp_as_in_the_witness() {
    // The commit is traced at 501ms, and its fsync ends at 502ms.
    let output_text = stdout(
        "splitbrain why a_clock_set_back_stops_the_takeover@1 --set protocol.takeover_after=10s --budget 1",
    );
    assert!(output_text.contains("0.502s   orders committed event 1 "), "{output_text}");
    assert!(output_text.contains("(key 0, commit 1) at 502ms"), "{output_text}");
}

#[test]
#[ignore = "slow"]
fn why_names_the_single_lost_message_that_caused_a_failure() {
    let run = "two_phase_commit/happy_path@1 --set network.loss=1% --set protocol.inquiry_interval=900ms \
               --set protocol.resend_interval=900ms --set 'checks=[NoBlocking(limit: \"500ms\")]' \
               --set workload.until=500ms";
    let (output_text, lines) = checked_why(run);
    assert!(output_text.contains("without message loss: "), "{output_text}");
    assert!(
        find_by_command(&lines, "script.messages").change.starts_with("without the loss of Decide")
    );
}

#[test]
#[ignore = "slow"]
fn why_reports_when_no_setting_fixes_the_failure() {
    let (output_text, _) = checked_why("two_phase_commit/partition@1 --budget 2000");
    assert!(output_text.contains("Found no fix"), "{output_text}");
    assert!(!output_text.contains("fixed in all"), "{output_text}");
}

#[test]
#[ignore = "slow"]
fn why_rejects_a_fix_that_helps_only_one_seed_stops_progress_or_adds_a_violation() {
    let mut reasons = Vec::new();
    for run in
        ["an_emptied_cart_is_full_again@1", "a_store_forgets_its_tokens@1", "dedupe_row_apart@1"]
    {
        let result = json(&format!("splitbrain why {run}"));
        let property = result["fingerprint"].as_str().unwrap().split('/').next().unwrap();
        for fix in result["causes"].as_array().unwrap().iter().map(|cause| &cause["fix"]) {
            let verdict = match fix["status"].as_str() {
                Some("rejected") => "rejected",
                Some("only_this_seed") => "not a fix",
                _ => continue,
            };
            let claim = format!("{verdict}; {}", fix["reason"].as_str().unwrap());
            let command = fix["command"].as_str().unwrap().to_owned();
            let line = Line { change: String::new(), claim, command };
            assert!(claim_holds(&line, property), "{line:?}");
            reasons.push(line.claim);
        }
    }
    for expected in ["not a fix", "violates", "succeed"] {
        assert!(reasons.iter().any(|reason| reason.contains(expected)), "{expected}: {reasons:?}");
    }
}

#[test]
#[ignore = "slow"]
fn why_removes_two_faults_together_if_either_alone_causes_the_violation() {
    let pause = |id| {
        format!(r#"(id: "{id}", when: At("20ms"), do: Pause(node: Node("w1"), for: "600ms"))"#)
    };
    let late = r#"(id: "late", when: At("900ms"), do: Pause(node: Node("w2"), for: "1ms"))"#;
    let faults = format!("faults=[{}, {late}, {}]", pause("one"), pause("other"));
    let (output_text, lines) = checked_why(&format!("{PAUSED} --set '{faults}'"));
    let both = find_by_command(&lines, "--set faults.other=None --set faults.one=None");
    assert!(both.claim == "no violation" && !both.change.contains("late"), "{output_text}");
}

#[test]
#[ignore = "slow"]
fn why_output_does_not_depend_on_the_thread_count_even_with_an_exhausted_budget() {
    let with = |threads| json(&format!("splitbrain why {PAUSED} --budget 40 -j {threads}"));
    let one = with(1);
    assert_ne!(one["untried"], 0);
    assert_eq!(one, with(7));
}

#[test]
#[ignore = "slow"]
fn why_prints_diff_commands_for_a_recording_that_differs_from_its_scenario() {
    let file = scratch("cut_short.run").display().to_string();
    shell(&format!("splitbrain run {PAUSED} --until 900ms --record '{file}'"));
    let result = json(&format!("splitbrain why '{file}'"));
    let command = result["causes"][0]["command"].as_str().unwrap();
    assert!(command.starts_with("splitbrain diff "), "{command}");
    let compared = stdout(command);
    assert!(
        compared.lines().any(|row| row.contains("isolation") && row.contains("holds")),
        "{compared}"
    );
}

#[test]
#[ignore = "slow"]
fn why_identifies_a_lossy_link_and_does_not_confirm_fixes_on_a_shrunk_scenario() {
    let (lossy, shrunk) = (scratch("lossy_link.ron"), scratch("lossy_link_shrunk.ron"));
    let scenario = r#"Scenario(
        title: "lossy link",
        protocol: Outbox(window: For("30ms")),
        network: (latency: Fixed("2ms"), links: [(from: "broker", to: "relay", loss: "30%")]),
        workload: Appends(clients: 2, rate: "25/s", keys: 2, until: "300ms"),
        checks: [Publication],
        run: (for: "1500ms", quiet_tail: "800ms"),
    )"#;
    fs::write(&lossy, scenario).unwrap();
    _ = fs::remove_file(&shrunk);
    let (lossy, shrunk) = (lossy.display(), shrunk.display());
    let (output_text, lines) = checked_why(&format!("'{lossy}@1' --budget 200"));
    assert!(
        !find_by_command(&lines, "network.links[0].loss=0%").claim.contains("violate"),
        "{output_text}"
    );

    assert!(shell(&format!("splitbrain shrink '{lossy}@1' -o '{shrunk}'")).status.success());
    let (output_text, _) = checked_why(&format!("'{shrunk}@1' --budget 400"));
    assert!(
        output_text.contains("the run is scripted") && !output_text.contains("fixed in all"),
        "{output_text}"
    );
}

#[test]
fn why_reports_an_exhausted_budget_instead_of_claiming_that_no_fix_exists() {
    let output_text = stdout(&format!("splitbrain why {PAUSED} --budget 1"));
    assert!(
        output_text.contains("within the budget") && !output_text.contains("trying 0 other"),
        "{output_text}"
    );
}

#[test]
#[ignore = "slow"]
fn why_lists_a_fix_that_exposes_another_violation_and_does_not_truncate_events() {
    let file = scratch("lending.ron");
    fs::write(&file, LENDING).unwrap();
    let (output_text, lines) = checked_why(&format!("'{}@1'", file.display()));
    let half = "removes this violation, but then it violates end_to_end.events_delivered";
    let is_half = |line: &Line| line.change.contains("SemiSynchronous") && line.claim == half;
    assert!(lines.iter().any(is_half), "{output_text}");
    let whole = find_by_command(&lines, r#"Outbox("lending", "Lent")"#);
    assert!(
        whole.change.contains("SemiSynchronous") && whole.claim.starts_with("fixed"),
        "{output_text}"
    );
    assert!(
        output_text.contains("0.624s   locker1") && !output_text.contains('…'),
        "{output_text}"
    );
}

/// Loses a write in a failover, and publishes its events outside the transaction.
const LENDING: &str = r#"Scenario(
    title: "One copy lent twice",
    protocol: System(
        databases: {"db": (
            tables: {"loans": (key: "book")},
            standbys: 1, replication: Asynchronous, failover: After("300ms"),
        )},
        brokers: {"bus": (topics: {"lending": (partitions: 2, key: "book")})},
        externals: {"locker": (operations: {"open": ()})},
        services: {
            "desk": (instances: 2, database: "db", handlers: [(
                on: Request("borrow"),
                do: [Transaction([Insert("loans", {"state": "out"})]), Publish("lending", "Lent")],
            )]),
            "robot": (handlers: [(on: Event("lending", "Lent"), do: [Call(to: "locker.open")])]),
        },
    ),
    network: (latency: Uniform("1ms", "5ms")),
    workload: Calls([(
        to: "desk.borrow", rate: "30/s", until: "3s",
        fields: {"book": Between(1, 40), "member": Unique},
    )]),
    faults: [
        (id: "lag", when: At("400ms"), do: Cut(groups: [Nodes(["db2"]), Rest], for: "250ms")),
        (id: "die", when: At("640ms"), do: Crash(node: Node("db1"), down: "2s")),
    ],
    checks: [Rules({"one_borrower": AtMostOnce(event: "locker.open", per: "book")}), EndToEnd],
    run: (for: "8s", quiet_tail: "4s"),
)"#;
