//! Storage code on the simulated disk: every crash image is reached, told, shrunk and exported.
//!
//! ```text
//!   tests/storage ──sweep, matrix, explore──▶ holds        with a planted bug ──▶ a failure
//! ```

use super::example::{Example, copy_of, unwrapped};
use crate::{
    amount::{amount, rng_seed},
    laws::Case,
};
use serde_json::Value;
use std::{fs, sync::LazyLock};

pub(super) static STORAGE: LazyLock<Example> =
    LazyLock::new(|| Example::build("storage", copy_of("tests/storage/scenarios")));

/// The seed on which `record.ron` keeps only a part of a record of 40 sectors.
const TORN_RECORD: &str = "record.ron@2 --set protocol.sectors=40";

/// Each bug of the small log, the property that it violates, and whether one crash, or one more in
/// its recovery, reveals it.
const BUGS: [(&str, &str, bool); 14] = [
    ("NoSync", "crash_consistency", true),
    ("NoDirectorySyncAfterCreate", "crash_consistency", true),
    ("NoDirectorySyncAfterRename", "crash_consistency", true),
    ("RenameBeforeSync", "panic", true),
    ("SnapshotInPlace", "panic", true),
    ("AppendBehindTornTail", "crash_consistency", false),
    ("ReusedFile", "crash_consistency", false),
    ("RetriedSync", "crash_consistency", false),
    ("TrustedPageCache", "crash_consistency", false),
    ("IgnoredFullDisk", "crash_consistency", false),
    ("RecoveryEmptiesLogFirst", "crash_consistency", true),
    ("UnsyncedRecovery", "stable_recovery", false),
    ("NoChecksum", "crash_consistency", true),
    ("SplitBatch", "crash_consistency", true),
];

fn with_bug(command: &str, bug: &str) -> String {
    format!("{command} --set protocol.engine.bug={bug}")
}

/// Runs a sweep that must fail, and returns its failures.
fn failures(sweep: &str) -> Vec<Value> {
    let json: Value = serde_json::from_str(&STORAGE.run(&format!("{sweep} -f json"), 1)).unwrap();
    json[0]["failures"].as_array().unwrap().clone()
}

/// Returns the smallest seed of a failing sweep that violates this property.
pub(super) fn failing_seed(sweep: &str, property: &str) -> String {
    let all = failures(sweep);
    let found = all.iter().find(|it| it["fingerprint"].as_str().unwrap().starts_with(property));
    found.unwrap_or_else(|| panic!("{sweep}: {all:?}"))["smallest_seed"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// Runs a command that must end with this code, and returns all that it prints.
pub(super) fn screen(line: &str, code: i32) -> String {
    let output = STORAGE.call(&line.split(' ').collect::<Vec<_>>());
    let errors = output.stderr.clone();
    unwrapped(&(output.expect_code(code) + &errors))
}

#[test]
fn the_first_and_the_last_of_many_sectors_have_separate_fates() {
    for sectors in [64, 65, 129] {
        failures(&format!("sweep record.ron -n 20 --set protocol.sectors={sectors}"));
    }
    STORAGE.run("sweep record.ron -n 20 --set protocol.sectors=65 --set version=4", 0);
}

#[test]
fn an_overwritten_version_of_a_sector_can_survive() {
    let sweep = "sweep record.ron -n 30 --set protocol.sectors=1 --set protocol.overwrites=true";
    assert!(screen(sweep, 1).contains("kept record[0..512], and lost its later version"));
    STORAGE.run(&format!("{sweep} --set version=4"), 0);
}

#[test]
fn the_atomic_unit_decides_whether_a_record_tears() {
    failures("sweep record.ron -n 50");
    STORAGE.run("sweep record.ron -n 50 --set crash_images.atomic_bytes=4096", 0);
    let error = screen("check record.ron --set crash_images.atomic_bytes=3", 2);
    assert!(error.contains("power of two"), "{error}");
}

fn assert_tears_the_record_without_a_warning(saved: &str) {
    let output = screen(&format!("run {saved}"), 1);
    assert!(output.contains("the record is torn") && !output.contains("warning"), "{output}");
}

#[test]
fn matrix_tears_a_write_and_saves_each_cell() {
    let matrix = STORAGE.run("matrix record.ron", 1);
    let listed = matrix.lines().find_map(|line| line.strip_prefix("violated")).expect(&matrix);
    let cell = listed.split_whitespace().next().unwrap();
    STORAGE.call(&["matrix", "record.ron", "--cell", cell, "-o", "cell.ron"]);
    assert_tears_the_record_without_a_warning("cell.ron");
}

#[test]
fn explore_shows_the_path_to_a_torn_record_of_any_size() {
    for sectors in [2, 16] {
        let bounds = "--crashes 1 --max-states 1000 -o explored.ron";
        let path =
            screen(&format!("explore record.ron {bounds} --set protocol.sectors={sectors}"), 1);
        assert!(path.contains("its disk kept record["), "{path}");
        assert!(path.contains("db restarts and replays its log, and panics"), "{path}");
        assert_tears_the_record_without_a_warning("explored.ron");
        fs::remove_file(STORAGE.home.join("explored.ron")).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn explore_does_not_pass_if_it_has_omitted_images() {
    let explore = "explore small_log.ron --operations 1 --crashes 1 --leave-out disk-faults";
    assert!(screen(explore, 0).contains("exhausted"));
    let omitted = screen(&format!("{explore} --set crash_images.atomic_bytes=1"), 3);
    assert!(omitted.contains("too many images"), "{omitted}");
    assert!(screen(&with_bug(explore, "NoSync"), 1).contains("crash_consistency"));
}

#[test]
fn explore_refuses_copies_that_share_a_file() {
    let error = screen("explore counter.ron --crashes 1 --set protocol.shares=true", 2);
    assert!(error.contains("wrap the storage engine in `Replayable`"), "{error}");
}

#[test]
fn a_node_that_has_panicked_runs_no_destructor() {
    let sweep = screen("sweep record.ron -n 50 -j 1 --set protocol.locks=true", 1);
    assert!(sweep.contains("the record is torn") && !sweep.contains("poisoned"), "{sweep}");
}

#[test]
fn shrink_keeps_one_sector_and_the_export_has_only_that() {
    STORAGE.run(&format!("shrink {TORN_RECORD} -o small.ron"), 0);
    assert!(fs::read_to_string(STORAGE.home.join("small.ron")).unwrap().contains("sectors: [0]"));

    let told = screen("run small.ron --trace --report --export files", 1);
    let image = "disk kept record[0..512], and lost record[512..20480]";
    assert_eq!(told.matches(image).count(), 2, "the trace and the story: {told}");
    let folder = STORAGE.home.join("reports/small/1");
    assert_eq!(fs::read(folder.join("files/db/record")).unwrap(), [7; 512]);
    assert!(
        fs::read_to_string(folder.join("crash_image.svg")).unwrap().contains("record[0..20480]")
    );
}

#[test]
fn a_handle_keeps_its_rules_under_crashes_and_failed_syncs() {
    for shares in [false, true] {
        let seeds = amount(20, 2_000);
        STORAGE.run(&format!("sweep counter.ron -n {seeds} --set protocol.shares={shares}"), 0);
    }
}

#[test]
#[ignore = "slow"]
fn a_failed_sync_restarts_the_machine_only_if_the_scenario_says_so() {
    let sweep = with_bug("sweep small_log.ron -n 300", "TrustedPageCache");
    let reboots = "--set disk=(failed_sync:LostWithTheNode)";
    failures(&sweep);
    STORAGE.run(&format!("{sweep} {reboots}"), 0);

    STORAGE.run(&format!("shrink {TORN_RECORD} {reboots} -o reboots.ron"), 0);
    let saved = fs::read_to_string(STORAGE.home.join("reboots.ron")).unwrap();
    assert!(saved.contains("failed_sync: LostWithTheNode"), "{saved}");
}

#[test]
fn a_disk_beyond_its_limit_stops_the_run() {
    let stopped = screen("run counter.ron --set protocol.reserves=9000000000000", 3);
    assert!(stopped.contains("limit of 256 MiB"), "{stopped}");
}

#[test]
fn the_correct_log_survives_every_fault() {
    let sweep = format!("sweep small_log.ron -n {}", amount(20, 5_000));
    STORAGE.run(&sweep, 0);
    STORAGE.run(&format!("{sweep} --set crash_images.atomic_bytes=1"), 0);
    STORAGE.run(&format!("matrix small_log.ron --recovery -k {}", amount(1, 12)), 0);
}

#[test]
fn a_sweep_that_never_recovers_is_inconclusive() {
    assert!(screen("sweep small_log.ron -n 3 --set faults=[]", 3).contains("recovered"));

    // The process restarts once, but the node is still down after the power failure.
    let kill = r#"(id:"kill",when:At("100ms"),do:Crash(node:"db",down:"2ms",disk:KeepCache))"#;
    let power = r#"(id:"power",when:At("150ms"),do:Crash(node:"db",down:"1s"))"#;
    let sweep = format!("sweep small_log.ron -n 3 --set faults=[{kill},{power}]");
    assert!(screen(&with_bug(&sweep, "NoSync"), 3).contains("recovered"));
}

#[test]
fn bit_rot_explains_an_error_only_if_a_read_has_met_it() {
    let run = |file: &str, bug, code| {
        let rot = format!(r#"do:BadDisk(node:"db",how:Rots(file:"{file}"))"#);
        let power = r#"(id:"power",when:EachForce(chance:"10%"),do:Crash(node:Actor,down:"2ms"))"#;
        let faults = format!(r#"faults=[(id:"rot",when:At("70ms"),{rot}),{power}]"#);
        screen(&with_bug(&format!("sweep small_log.ron -n 30 --set {faults}"), bug), code)
    };
    run("snapshot", "None", 0);
    assert!(run("absent", "RenameBeforeSync", 1).contains("the snapshot is damaged"));
}

/// Returns the case of a bug of the small log, with the seeds from `first`.
fn case(bug: &str, first: u64) -> Case {
    let case = Case::new(&with_bug("small_log.ron", bug), first..first + 20_000);
    Case { recovered_files: &["snapshot", "log"], ..case }
}

#[test]
#[ignore = "slow"]
fn each_planted_bug_is_found_and_its_story_and_guard_obey_the_laws() {
    STORAGE.check_laws(&BUGS.map(|(bug, property, _)| {
        let seed = failing_seed(&with_bug("sweep small_log.ron -n 1000", bug), property);
        case(bug, seed.parse().unwrap()).repaired_by("protocol.engine.bug=None")
    }));
}

#[test]
#[ignore = "slow"]
fn the_law_of_stories_holds_for_each_planted_bug() {
    STORAGE.check_laws(&BUGS.map(|(bug, ..)| case(bug, rng_seed(1) * 10_000)));
}

#[test]
#[ignore = "slow"]
fn a_story_without_the_rename_of_a_recovered_file_breaks_the_law() {
    let breaches = STORAGE.breaches_without(&case("RenameBeforeSync", rng_seed(1)), "renamed");
    assert!(breaches.iter().any(|it| it.starts_with("recovery:")), "{breaches:?}");
}

#[test]
#[ignore = "slow"]
fn matrix_finds_the_bugs_that_need_no_other_fault() {
    for (bug, property, _) in BUGS.into_iter().filter(|(_, _, needs_only_crash)| *needs_only_crash)
    {
        let matrix = STORAGE.run(&with_bug("matrix small_log.ron -k 6 --recovery", bug), 1);
        assert!(matrix.contains(property), "{bug}: {matrix}");
    }
}

#[test]
fn an_error_of_an_engine_is_no_panic_and_keeps_its_fingerprint() {
    let sweep = screen(&with_bug("sweep small_log.ron --start 5 -n 1", "RenameBeforeSync"), 1);
    let run = screen(&with_bug("run small_log.ron@5", "RenameBeforeSync"), 1);
    for told in [&sweep, &run] {
        assert!(told.contains("the storage engine returned an error: SmallLog: `open`"), "{told}");
        assert!(told.contains("db renamed snapshot.tmp to snapshot"), "{told}");
        assert!(!told.contains("panicked") && !told.contains("key_value.rs"), "{told}");
    }
    assert!(sweep.contains("panic/909f45"), "{sweep}");
}

#[test]
fn a_failed_sync_of_an_engine_is_told_once_with_its_bytes() {
    let seed = failing_seed(&with_bug("sweep small_log.ron -n 100", "RetriedSync"), "crash_");
    let story = screen(&with_bug(&format!("run small_log.ron@{seed}"), "RetriedSync"), 1);
    let (_, data) = story.split_once("db's disk failed a sync of ").expect(&story);
    assert!(data.split(' ').next().unwrap().ends_with(']'), "{story}");
    assert!(!story.contains("sync failure injected"), "{story}");
}

#[test]
fn the_story_of_the_built_in_log_names_the_removal_and_the_checkpoint() {
    let story = screen("run early_removal.ron", 1);
    for step in [
        "p removed log.4, log.5, log.6 and log.7",
        "p wrote the checkpoint",
        "p's disk kept the removal of log.4",
        "p restarted, and found that the log starts after record 65, but redo must start after record 35",
    ] {
        assert!(story.contains(step), "{step}: {story}");
    }
    assert!(!story.contains("corrupt"), "{story}");
}
