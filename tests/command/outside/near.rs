//! Near runs keep the guard of a rare bug failing after other changes, and let `why` confirm its repair.
//!
//! ```text
//!   a bug in fewer than 1 of 200 seeds ──shrink --guard──▶ each duration ± a fifth ──▶ the guard fails
//!                                      └─why──▶ the repair, confirmed on near runs
//! ```

use super::protocols::PROTOCOLS;
use crate::{amount::amount, parallel::map_in_parallel};
use serde_json::Value;

struct RareBug {
    /// The scenario, and the flags with which it has the bug.
    scenario: &'static str,
    flags: &'static str,
    seeds: &'static [u64],
    /// The protocol's durations, in milliseconds.
    durations: &'static [(&'static str, u64)],
    /// A part of the description of each change that removes the bug.
    repairs: &'static [&'static str],
}

const RARE_BUGS: [RareBug; 5] = [
    RareBug {
        scenario: "pair.ron",
        flags: "",
        seeds: &[14_951, 15_710],
        durations: &[("sync_after", 4)],
        repairs: &["sync_first = true"],
    },
    RareBug {
        scenario: "three_phase_commit.ron",
        flags: "--set protocol.bug=RecoversAlone",
        seeds: &[777],
        durations: &[("coordinator_timeout", 50), ("participant_timeout", 200)],
        repairs: &["no bug"],
    },
    RareBug {
        scenario: "epaxos.ron",
        flags: "",
        seeds: &[2_972],
        durations: &[("timeout_min", 50), ("timeout_max", 150)],
        repairs: &["two_ballots = true"],
    },
    RareBug {
        scenario: "paxos.ron",
        flags: "--set protocol.bug=UnsyncedPromise",
        seeds: &[1_582],
        durations: &[("backoff", 30), ("stagger", 17)],
        repairs: &["no bug"],
    },
    RareBug {
        scenario: "kafka.ron",
        flags: "",
        seeds: &[1_038],
        durations: &[("session_timeout", 100), ("tick", 30)],
        repairs: &["EpochOnce", "CommonEpoch"],
    },
];

fn call(line: &str) -> (Option<i32>, String) {
    let output = PROTOCOLS.call(&line.split_whitespace().collect::<Vec<_>>());
    (output.code, output.stdout)
}

fn json(line: &str) -> Value {
    serde_json::from_str(&call(&format!("{line} -f json")).1).unwrap()
}

/// Runs a printed command, which may have two parts, and returns its exit code.
fn exit_code_of(command: &Value) -> Option<i32> {
    let command = command.as_str().unwrap().replace('\'', "");
    let parts = command.split(" >/dev/null && ");
    parts.map(|part| call(part.split_once(' ').unwrap().1).0).collect::<Vec<_>>().pop()?
}

/// What the guard of a bug does after one change of a duration.
struct Change {
    sweep: String,
    fails: bool,
    fails_without_near_runs: bool,
}

fn change_durations(bug: &RareBug, seed: u64) -> Vec<Change> {
    let RareBug { scenario, flags, .. } = bug;
    let guard = format!("near_{seed}_{scenario}");
    assert_eq!(call(&format!("shrink {scenario}@{seed} {flags} --guard -o {guard}")).0, Some(0));
    let mut changes = Vec::new();
    for (name, millis) in bug.durations {
        for micros in [millis * 800, millis * 1_200] {
            let set = format!("--set protocol.{name}={micros}us");
            let earlier = [
                format!("run {guard}"),
                format!("run {guard}@{seed} --original"),
                format!("sweep {guard} --original -j 1"),
            ];
            let fails_without_near_runs =
                earlier.iter().any(|line| call(&format!("{line} {set}")).0 == Some(1));
            let sweep = format!("sweep {guard} -j 1 {set}");
            changes.push(Change {
                fails: call(&sweep).0 == Some(1),
                sweep,
                fails_without_near_runs,
            });
        }
    }
    changes
}

#[test]
#[ignore = "slow"]
fn the_guard_of_a_rare_bug_still_fails_after_a_duration_changes_by_a_fifth() {
    let runs: Vec<_> =
        RARE_BUGS.iter().flat_map(|bug| bug.seeds.iter().map(move |seed| (bug, *seed))).collect();
    let changes = map_in_parallel(&runs, |(bug, seed)| change_durations(bug, *seed));
    let changes: Vec<Change> = changes.into_iter().flatten().collect();
    let missed: Vec<&str> = changes.iter().filter(|it| !it.fails).map(|it| &*it.sweep).collect();
    let missed_without = changes.iter().filter(|it| !it.fails_without_near_runs).count();
    println!(
        "of {} changes, {} pass, and {missed_without} without near runs",
        changes.len(),
        missed.len()
    );
    assert!(20 * missed.len() <= changes.len(), "{missed:#?}");
    assert!(20 * missed_without > changes.len(), "the bugs no longer need near runs");
}

#[test]
#[ignore = "slow"]
fn why_confirms_the_repair_of_each_rare_bug_and_no_duration() {
    map_in_parallel(&RARE_BUGS[..amount(3, RARE_BUGS.len())], |bug| {
        let RareBug { scenario, flags, seeds, .. } = bug;
        let why = json(&format!("why {scenario}@{} {flags} -j 1", seeds[0]));
        let repair = why["repair"]["change"].as_str().unwrap_or_default();
        assert!(bug.repairs.iter().any(|it| repair.contains(it)), "{scenario}: {why}");
        for change in why["causes"].as_array().unwrap() {
            let is_duration =
                bug.durations.iter().any(|it| change["change"].to_string().contains(it.0));
            let status = &change["fix"]["status"];
            assert!(!is_duration || status != "fixes" && status != "limit", "{change}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_commands_of_why_repeat_its_near_runs() {
    let why = json("why pair.ron@14951 -j 1");
    assert!(why["baseline"]["failing"] == 0 && why["too_rare"] == false, "{why}");
    assert_eq!(exit_code_of(&why["near"]["command"]), Some(1));
    let (_, sweep) = why["near"]["command"].as_str().unwrap().split_once("&& protocols ").unwrap();
    assert_eq!(json(sweep)[0]["counts"]["failing"], why["near"]["failing"]);

    let mut changes = why["causes"].as_array().unwrap().iter();
    let fix = &changes.find(|it| it["change"] == why["repair"]["change"]).unwrap()["fix"];
    assert_eq!(exit_code_of(&fix["near_command"]), Some(0));
}

#[test]
#[ignore = "slow"]
fn why_confirms_a_repair_from_the_minimal_run_of_a_guard_and_explains_a_near_run() {
    PROTOCOLS.run("shrink pair.ron@14951 --guard -o why_pair.ron", 0);
    let sooner = "--set protocol.sync_after=3200us";
    let failure = &json(&format!("sweep why_pair.ron {sooner}"))[0]["failures"][0];
    let seed = failure["smallest_seed"].as_str().unwrap();
    let why = json("why why_pair.ron@1 -j 1");
    assert_eq!(why["repair"]["sets"][0][0], "protocol.sync_first", "{why}");
    let (_, screen) = call(&format!("why why_pair.ron@{seed} --near {sooner} -j 1 -v"));
    assert!(screen.contains("with sync_first = true"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn a_guard_needs_the_sometimes_invariants_of_its_original() {
    let bug = "three_phase_commit.ron@17 --set protocol.bug=UnsyncedVote";
    PROTOCOLS.run(&format!("shrink {bug} --guard -o sometimes.ron"), 0);
    let repaired = "sweep sometimes.ron -n 20 --set protocol.bug=None";
    PROTOCOLS.run(repaired, 0);
    // A coordinator that aborts every transaction keeps the guard's own property.
    let screen = PROTOCOLS.run(&format!("{repaired} --set protocol.coordinator_timeout=1us"), 3);
    assert!(screen.contains("commits was exercised in 0"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn a_guard_is_inconclusive_if_an_assumption_discards_its_pinned_runs() {
    PROTOCOLS.run("shrink pair.ron@14951 --guard -o assumed.ron", 0);
    let assumed = "--set protocol.assumes_one_survivor=true";
    let screen = PROTOCOLS.run(&format!("sweep assumed.ron -n 20 {assumed} --set faults=[]"), 0);
    assert!(screen.contains("its minimal run breaks an assumption"), "{screen}");
    let screen = PROTOCOLS.run(&format!("sweep assumed.ron -n 20 {assumed}"), 3);
    assert!(screen.contains("assumptions discard"), "{screen}");
    // All seeds are discarded too, so only the header shows that the pinned runs alone decide it.
    let header = &json(&format!("sweep assumed.ron -n 20 {assumed}"))[0]["head"];
    assert!(header["floors"].to_string().contains(":discarded"), "{header}");
}

#[test]
fn without_the_budget_for_near_runs_why_lists_the_choices_that_repair_the_seed() {
    let (_, screen) = call("why epaxos.ron@2972 --budget 100");
    assert!(screen.contains("too rare to test a fix"), "{screen}");
    assert!(screen.contains("two_ballots = true instead of false: unconfirmed"), "{screen}");
    assert!(!screen.contains("timeout_m"), "{screen}");
}
