//! What the commands say about the near runs of a guard, and what keeps a guard from passing.
//!
//! ```text
//!   the pinned runs miss the bug ──▶ a near run finds it ──▶ run · shrink · merge · testing::Sweep
//! ```
//!
//! `laws::near` has the law of near runs, and `outside::near` measures their strength.

use super::{Guarded, REPAIR};
use crate::{programs::assert_contains, repository::read_file};
use serde_json::Value;
use splitbrain::{prelude::Registry, testing::Sweep};

/// A guard that only its near runs make fail.
fn guard_of_narrow_window(name: &str) -> Guarded {
    let guarded = Guarded::of(name, "late_power_failure", "2");
    guarded.edit("Interval(\"5s\")", "Interval(\"100ms\")");
    let text = guarded.0.read("g.ron");
    let (_, rest) = text.split_once("when: ").unwrap();
    let (trigger, _) = rest.split_once(", do: ").unwrap();
    guarded.edit(trigger, "At(\"110ms\")");
    guarded.edit("node: Actor", "node: \"p\"");
    guarded
}

fn stdout(guarded: &Guarded, line: &str) -> String {
    let output = guarded.0.command(&line.split(' ').collect::<Vec<_>>()).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

fn write_shards(guarded: &Guarded, sweep: &str) {
    for shard in 1..=3 {
        let lines = stdout(guarded, &format!("{sweep} --partition slice:{shard}/3 -f jsonl"));
        guarded.0.write(&format!("{shard}.jsonl"), &lines);
    }
}

#[test]
#[ignore = "slow"]
fn a_near_run_fails_a_guard_and_its_address_repeats_and_shrinks_it() {
    let guarded = guard_of_narrow_window("near_address");
    guarded.expect(0, "run g.ron");
    guarded.expect(0, "sweep g.ron -n 20 --original");
    assert_contains(&guarded.expect(1, "sweep g.ron -n 20"), &["near run", "cannot draw"]);

    let failure = &guarded.json("sweep g.ron -n 20 -f json")["failures"][0];
    let address = failure["reproduce"].as_str().unwrap().strip_prefix("splitbrain run ").unwrap();
    assert!(address.ends_with(" --near"), "{address}");
    assert_eq!(guarded.json(&format!("run {address} -f json"))["trace_hash"], failure["hash"]);
    guarded.expect(0, &format!("shrink {address} --guard -o h.ron"));
    guarded.expect(1, "run h.ron");
    guarded.expect(0, "sweep h.ron -n 20 --set protocol.acknowledge=EachCommit");

    let registry = Registry::built_in();
    let error = Sweep::text(&registry, guarded.0.read("g.ron")).seeds(1..=20).run().unwrap_err();
    assert_eq!(error.failures()[0].seed().to_string(), failure["smallest_seed"].as_str().unwrap());
}

#[test]
#[ignore = "slow"]
fn near_runs_have_their_own_counter_and_shrink_says_how_many_fail() {
    let guarded = Guarded::lost_decision("near_counter");
    let sweep = format!("sweep g.ron -n 8 {REPAIR} -f json");
    let result = guarded.json(&sweep);
    assert_eq!(result["guard"]["near_runs"], 48);
    let alone = guarded.json(&format!("{sweep} --original"));
    for field in ["counts", "failing_share_max"] {
        assert_eq!(result[field], alone[field]);
    }

    let shrink = stdout(&guarded, "shrink s.ron@5 --guard -o h.ron -f json");
    let shrunk: Value = serde_json::from_str(&shrink).unwrap();
    let near = guarded.json(&format!("sweep h.ron --near -n {} -f json", shrunk["near_runs"]));
    assert_eq!(near["counts"]["failing"], shrunk["near_runs_failing"]);
    assert!(shrunk["near_runs_failing"].as_u64() > Some(10), "{shrunk}");
    assert_contains(&guarded.expect(2, "run s.ron --near"), &["shrink --guard"]);
}

#[test]
#[ignore = "slow"]
fn shards_divide_the_near_runs_and_merge_to_the_report_of_one_sweep() {
    let guarded = guard_of_narrow_window("near_shards");
    for (flags, code) in [("", 1), (" --set protocol.acknowledge=EachCommit", 0)] {
        let sweep = format!("sweep g.ron -n 20{flags}");
        write_shards(&guarded, &sweep);
        guarded.expect(code, "merge 3.jsonl 1.jsonl 2.jsonl");
        for format in ["human", "json", "jsonl"] {
            let merged = stdout(&guarded, &format!("merge 3.jsonl 1.jsonl 2.jsonl -f {format}"));
            assert_eq!(merged, stdout(&guarded, &format!("{sweep} -f {format}")));
        }
    }
    assert_contains(&guarded.0.read("2.jsonl"), &["\"near\":{\"runs\":16,"]);
}

#[test]
#[ignore = "slow"]
fn merge_reports_a_skipped_minimal_run() {
    let guarded = Guarded::lost_decision("merged_skip");
    guarded.edit(r#"Deliver("Inquire")"#, r#"Deliver("Renamed")"#);
    write_shards(&guarded, &format!("sweep g.ron -n 3 {REPAIR}"));
    for format in ["human", "json"] {
        let merged = guarded.expect(0, &format!("merge 1.jsonl 2.jsonl 3.jsonl -f {format}"));
        assert_eq!(merged.matches("minimal run is skipped").count(), 1, "{merged}");
    }
}

#[test]
fn a_guard_says_when_it_is_harsher_than_its_original() {
    let guarded = Guarded::of("harsher", "late_power_failure", "2");
    let screen =
        guarded.expect(1, "sweep g.ron -n 3 --set protocol.acknowledge=Interval(\"100ms\")");
    assert_contains(&screen, &["The original cannot", "800ms"]);
    assert!(!guarded.expect(1, "sweep g.ron -n 3").contains("The original cannot"));
}

#[test]
fn a_guard_keeps_the_nodes_that_its_repair_needs() {
    let guarded = Guarded::of("nodes", "one_lost_disk", "1");
    guarded.expect(1, "sweep g.ron -n 3");
    guarded.expect(0, "sweep g.ron -n 3 --set protocol.w=Quorum");
    let screen = guarded.expect(1, "sweep s.ron -n 1 --artifacts kept");
    let file = screen.lines().find_map(|line| line.strip_prefix("guard     ")).unwrap();
    guarded.expect(0, &format!("sweep {file} -n 3 --set protocol.w=Quorum"));
}

#[test]
fn the_advice_for_a_property_that_the_repair_leaves_unexercised_makes_the_guard_pass() {
    let guarded = Guarded::empty("advice");
    let bug = "idempotency_key/silence_remembered_as_failure@1 --set expect=Holds";
    guarded.expect(0, &format!("shrink {bug} --guard -o g.ron"));
    let screen = guarded.expect(3, &format!("sweep g.ron -n 3 {REPAIR}"));
    let advised = screen.split('`').find(|part| part.starts_with("guard: (")).unwrap();
    let text = guarded.0.read("g.ron");
    guarded.edit(text.lines().find(|line| line.contains("guard: (")).unwrap(), advised);
    guarded.expect(0, &format!("sweep g.ron -n 3 {REPAIR}"));
    guarded.expect(1, "sweep g.ron -n 3");
}

#[test]
#[ignore = "slow"]
fn a_guard_is_inconclusive_if_none_of_its_random_faults_fires() {
    let guarded = Guarded::lost_decision("no_fault");
    let never = r#"--set faults.crash.when=EachForce(chance:"0.0001%")"#;
    let sweep = format!("sweep g.ron -n 3 {REPAIR} {never}");
    assert_contains(&guarded.expect(3, &sweep), &["no random fault of the guard (`crash`)"]);
    guarded.expect(0, &format!("{sweep} --require-exercised crash=0"));
}

#[test]
fn a_guard_of_release_0a82f008_gains_near_runs_and_passes_after_its_repair() {
    let guarded = Guarded::empty("released_near");
    guarded.0.write("g.ron", &read_file("tests/released/0a82f008/guards/lost_decision.ron"));
    guarded.expect(1, "sweep g.ron --near -n 8");
    assert_contains(&guarded.expect(0, &format!("sweep g.ron -n 3 {REPAIR}")), &["48 near runs"]);
}

#[test]
fn a_failing_near_run_is_named_as_one_and_has_no_confidence_interval() {
    let screen = guard_of_narrow_window("near_wording").expect(1, "sweep g.ron -n 20");
    for part in ["   near run ", "\nnear run ", "in 1 of 1 near run\n"] {
        assert!(screen.contains(part), "{screen}");
    }
    assert!(!screen.contains("only seed") && !screen.contains("% CI"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_sweeps_that_why_prints_for_a_guard_give_its_counts_and_exit_codes() {
    let guarded = Guarded::lost_decision("why_commands");
    let arguments = |command: &Value| {
        command.as_str().unwrap().strip_prefix("splitbrain ").unwrap().replace('\'', "")
    };
    let near_failure = guarded.json("sweep g.ron --near -n 20 -f json")["failures"][0].take();
    let near_run = format!("g.ron@{} --near", near_failure["smallest_seed"].as_str().unwrap());
    for run in ["g.ron@1", &near_run] {
        let why = stdout(&guarded, &format!("why {run} --budget 1000 -f json"));
        let why: Value = serde_json::from_str(&why).unwrap();
        let baseline = guarded.json(&(arguments(&why["baseline"]["command"]) + " -f json"));
        for count in ["seeds", "failing"] {
            assert_eq!(baseline["counts"][count], why["baseline"][count], "{run}");
        }
        let mut changes = why["causes"].as_array().unwrap().iter();
        let fix = &changes.find(|change| change["kind"] == "restored").unwrap()["fix"];
        assert!(fix["status"] == "fixes" && fix["exit_code"] == 0, "{fix}");
        guarded.expect(0, &arguments(&fix["command"]));
    }

    let screen = guarded.expect(0, "why g.ron@1 --budget 1000 -o repaired.ron");
    assert_contains(&screen, &["seeds of the minimal run", "wrote repaired.ron"]);
    assert!(!screen.contains("-o FILE"), "{screen}");
}

#[test]
fn why_confirms_a_restored_step_that_refuses_the_only_request() {
    let screen = Guarded::empty("refused").expect(0, "why raft/vote_not_persisted@1 --budget 400");
    assert_contains(&screen, &["PersistVote: fixed in all", "100 % fewer operations succeed"]);
}
