//! The newest redb passes. Both bugs of 4.1.0 are found, told, and shown without splitbrain.
//!
//! The tests run this crate's examples, so run them all with `cargo test`, which builds those.

use redb_example::registry;
use splitbrain::testing::Sweep;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

const OLD_WITH_LARGE_VALUES: &str = "protocol=OldRedb(value_bytes: 300000)";
const SHORT_FILE: &str = "storage.raw_file_len()? >= header.layout().len()";

/// Runs an example of this crate, which `cargo test` has built.
fn example(name: &str, arguments: &[&str]) -> Output {
    let test_program = std::env::current_exe().expect("the test has a path");
    let profile = test_program.ancestors().nth(2).expect("a test is in PROFILE/deps");
    let program = profile.join("examples").join(name);
    Command::new(program).args(arguments).output().expect("`cargo test` builds the examples")
}

/// Runs the command line, asserts its exit code, and returns its output as one line.
#[track_caller]
fn simulate(arguments: &[&str], code: i32) -> String {
    let output = example("simulate", arguments);
    let screen = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{screen}");
    screen.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Finds and shrinks a failure of 4.1.0. Returns the story, and the exported `data.db`.
fn find_and_export(name: &str, protocol: &str, seeds: &str) -> (String, String) {
    let scenario = format!("scenarios/{name}.ron");
    let sweep = simulate(&["sweep", &scenario, "--set", protocol, "-n", seeds], 1);
    let (_, rest) = sweep.split_once(".ron@").expect("the screen names the seed");
    let seed = rest.split(' ').next().expect("a seed follows");

    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    _ = fs::remove_dir_all(&folder);
    let shrunk = text(&folder.join("shrunk.ron"));
    simulate(
        &["shrink", &format!("{scenario}@{seed}"), "--set", protocol, "--guard", "-o", &shrunk],
        0,
    );
    let story = simulate(&["run", &shrunk, "--export", "files", "--out", &text(&folder)], 1);
    (story, text(&folder.join("shrunk/1/files/db/data.db")))
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn the_newest_release_recovers() {
    let registry = registry();
    Sweep::file(&registry, "scenarios/swarm.ron").seeds(1..=2_000).assert();
    Sweep::file(&registry, "scenarios/repair.ron").seeds(1..=2_000).assert();
    Sweep::file(&registry, "scenarios/growth.ron").seeds(1..=500).assert();
}

#[test]
fn the_old_release_panics_if_its_header_survives_without_the_growth() {
    let (story, file) = find_and_export("growth", OLD_WITH_LARGE_VALUES, "300");
    assert!(story.contains("disk kept data.db[0..320], and lost the growth of data.db"), "{story}");
    assert!(story.contains(SHORT_FILE), "{story}");
    assert!(String::from_utf8_lossy(&example("open", &[&file]).stderr).contains(SHORT_FILE));
}

#[test]
fn matrix_finds_that_panic_from_two_writes() {
    let arguments = ["matrix", "scenarios/growth.ron", "-k", "2", "--set", OLD_WITH_LARGE_VALUES];
    assert!(simulate(&arguments, 1).contains(" panic "));
}

#[test]
fn the_old_release_loses_a_write_if_its_repair_of_a_torn_header_is_interrupted() {
    let (story, file) = find_and_export("repair", "protocol=OldRedb()", "1000");
    assert!(story.contains("crash_consistency") && story.contains("disk kept data.db["), "{story}");

    // The witness reads: "key 3 is 1 after the recovery, but its acknowledged value is 2".
    let word_after = |start: &str| {
        let (_, rest) = story.split_once(start).expect("the witness has these words");
        rest.split(' ').next().expect("a word follows")
    };
    let key = word_after("value of key ");
    let recovered = word_after(&format!("value of key {key} is "));
    assert_ne!(recovered, word_after("acknowledged value is "));

    let opened = example("open", &[&file]);
    assert!(opened.status.success());
    let listing = String::from_utf8_lossy(&opened.stdout);
    let stored = listing.lines().find_map(|line| line.strip_prefix(&format!("key{key} = ")));
    assert_eq!(stored.unwrap_or("none"), recovered, "{listing}");
}

#[test]
fn the_glue_has_at_most_60_lines_of_code() {
    let lines = include_str!("../src/glue.rs").lines().map(str::trim);
    assert!(lines.filter(|line| !line.is_empty() && !line.starts_with("//")).count() <= 60);
}
