//! The prepared folder, from which each seed of a traced program starts.
//!
//! ```text
//!   once: SPLITBRAIN_PREPARE=1 ──▶ `catalog` and `tables/`      each boot: expects them
//! ```

use super::{SAVE, SCENARIO, call, run, with_driver};
use crate::programs::Folder;

const INSTALL: &str = r#"if [ "$SPLITBRAIN_PREPARE" = 1 ]; then
    echo >>"$home/preparations"; mkdir -m 750 tables; echo 1 >catalog
    for name in a b c d e f; do echo x >tables/$name; done; exit
fi"#;

fn prepared(name: &str, on_open: &str, on_set: &str) -> Folder {
    let folder = with_driver(name, on_open, on_set);
    folder.write("s.ron", &SCENARIO.replace("Engine(", "Engine(prepare: true, "));
    folder
}

#[test]
fn a_command_prepares_once_and_each_seed_starts_from_a_durable_copy() {
    // A seed would see the change of an earlier one.
    let check = r#"[ "$(stat -c %a tables)" = 750 ] && [ -s tables/f ] || exit
        [ -f key0 ] || [ "$(cat catalog)" = 1 ] || exit"#;
    let on_set = format!("echo 2 1<>catalog; sync catalog; {SAVE}");
    let folder = prepared("prepared", &format!("{INSTALL}\n{check}"), &on_set);
    folder.write("s.ron", &folder.read("s.ron").replace(r#""5ms""#, r#""25ms""#));
    call(
        &folder,
        0,
        &["sweep", "s.ron", "-n3", "-j2", "--program", "sh driver.sh", "--share", "."],
    );
    assert_eq!(folder.read("preparations"), "\n");

    let trace = run(&folder, 0, &["--trace"]);
    assert!(trace.contains("to catalog") && !trace.contains("tables"), "{trace}");
}

#[test]
fn only_the_sync_of_a_changed_prepared_file_reaches_the_disk() {
    let on_set = format!("echo y >>tables/c; sync tables/*; {SAVE}");
    let trace = run(&prepared("idle_syncs", INSTALL, &on_set), 0, &["--trace"]);
    assert!(trace.contains("syncs tables/c") && !trace.contains("tables/d"), "{trace}");
}

#[test]
fn a_wiped_disk_gets_the_prepared_folder_again() {
    let folder = prepared("wiped", &format!("{INSTALL}\n[ -s catalog ] || exit"), SAVE);
    folder.write("s.ron", &folder.read("s.ron").replace("names: 0, sectors: []", "disk: Wipe"));
    run(&folder, 0, &[]);
}

#[test]
fn a_preparation_that_fails_stops_the_command_with_its_error_output() {
    let folder = prepared("unprepared", "echo no space >&2; exit 4", SAVE);
    let screen = run(&folder, 1, &[]);
    assert!(screen.contains("exited with code 4 while it prepared its folder"), "{screen}");
    assert!(screen.contains("its last error output: no space"), "{screen}");
}
