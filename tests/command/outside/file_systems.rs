//! Engines behind a `DiskHandle` on the real file systems, and the settings of `KeyValue`.
//!
//! ```text
//!   tests/storage/lines.rs ──Posix, every fault──▶ holds      with a planted bug ──▶ a failure
//! ```

use super::storage::{STORAGE, failing_seed, screen};
use crate::{amount::amount, laws::Case};

const KILLS: &str = r#"faults=[(id:"kill",when:EachForce(chance:"10%"),do:Crash(node:Actor,down:"2ms",disk:KeepCache))]"#;

/// Each bug of the log, and the change of its scenario that hides it.
const BUGS: [(&str, &str); 6] = [
    ("IgnoresShortWrite", "file_system=Simple"),
    ("AppendsAfterError", "protocol.after_error=Restart"),
    ("TrustsNonZero", "file_system=Simple"),
    ("RemovesLogEarly", "file_system=Ext4"),
    ("NoDirectorySync", "file_system=Ext4"),
    ("CloseLosesData", r#"protocol.closes="0%""#),
];

fn sweep(seeds: u32, has: &str) -> String {
    format!("sweep lines.ron -n {seeds} --set protocol.engine.has={has}")
}

#[test]
fn correct_logs_survive_every_fault_on_the_real_file_systems() {
    let seeds = amount(5, 2_000);
    for system in ["Ext4", "Posix"] {
        for scenario in ["lines", "small_log"] {
            STORAGE.run(&format!("sweep {scenario}.ron -n {seeds} --set file_system={system}"), 0);
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_bug_needs_its_file_system_or_its_setting() {
    for (bug, hidden_by) in BUGS {
        failing_seed(&sweep(100, bug), "crash_consistency");
        STORAGE.run(&format!("{} --set {hidden_by}", sweep(100, bug)), 0);
    }
}

#[test]
#[ignore = "slow"]
fn the_story_and_the_guard_of_each_bug_obey_the_laws() {
    STORAGE.check_laws(&BUGS.map(|(bug, _)| {
        let line = format!("lines.ron --set protocol.engine.has={bug}");
        Case::new(&line, 1..101).repaired_by("protocol.engine.has=None")
    }));
}

#[test]
fn a_kill_cuts_a_write_and_a_scenario_of_kills_can_pass() {
    let told = screen(&format!("{} --set {KILLS}", sweep(10, "KeepsTornTail")), 1);
    assert!(told.contains("db wrote only") && told.contains("because it was killed"), "{told}");
    STORAGE.run(&format!("{} --set {KILLS}", sweep(5, "None")), 0);
    let simple = format!("{} --set {KILLS} --set file_system=Simple", sweep(5, "KeepsTornTail"));
    assert!(screen(&simple, 3).contains("recovered"));
}

#[test]
#[ignore = "slow"]
fn explore_cuts_a_write_too() {
    // With this unit, a power failure keeps a line whole or leaves zeros.
    let explore = format!(
        "explore lines.ron --operations 1 --crashes 1 --set {KILLS} --set file_system=Ext4 \
         --set protocol=Lines(value_bytes:2500,engine:(has:ExpectsZeroTail)) \
         --set workload=Registers(clients:1,think:\"3ms\",reads:\"0%\",until:\"50ms\") \
         --set crash_images.atomic_bytes=65536 -o cut.ron"
    );
    assert!(screen(&explore, 1).contains("the log ends within a line"));
    assert!(screen("run cut.ron", 1).contains("because it was killed"));
}

#[test]
fn an_engine_without_syncs_keeps_only_the_promise_of_a_prefix() {
    let unsynced =
        format!("{} --set protocol.after_error=Restart", sweep(amount(10, 300), "NoSync"));
    failing_seed(&unsynced, "crash_consistency");
    STORAGE.run(&format!("{unsynced} --set protocol.durability=Prefix"), 0);
}

#[test]
fn differing_bytes_are_located_and_can_be_tolerated() {
    let differs = screen(&sweep(1, "StampsFile").replace("-n 1", "--start 64 -n 1"), 5);
    assert!(
        differs.contains("stamp at 24") && differs.contains("varying_bytes: true"),
        "{differs}"
    );
    STORAGE.run(&format!("{} --set protocol.varying_bytes=true", sweep(5, "StampsFile")), 0);
}

#[test]
#[ignore = "slow"]
fn a_removed_file_takes_no_space_once_it_is_closed() {
    let once = r#"faults=[(id:"power",when:At("50ms"),do:Crash(node:"db",down:"2ms"))]"#;
    let calm = format!(r#"--set {once} --set protocol.closes="0%" --set file_system=Simple"#);
    STORAGE.run(&format!("{} {calm}", sweep(1, "RotatesSegments")), 0);
}

#[test]
#[ignore = "slow"]
fn a_workload_that_needs_batch_is_an_error_before_the_first_seed() {
    let error = screen(r#"check lines.ron --set workload.renames="10%""#, 2);
    assert!(error.contains("Lines has no `batch`"), "{error}");
}
