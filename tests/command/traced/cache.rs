//! `POSIX_FADV_DONTNEED`, `msync` and `syncfs` after a failed sync.
//!
//! ```text
//!   7 is synced ──▶ the sync of 8 fails ──▶ a restart reads 8 ──drops the cache──▶ reads 7
//! ```

use super::{compile, run, with_driver};
use crate::programs::assert_contains;

const DROP: &str = "dd if=key0 iflag=nocache count=0";
const FAILED_SYNC: [&str; 4] = [
    "--set",
    r#"workload=Requests([(at: "5ms", ask: Write(key: 0, value: 7)), (at: "40ms", ask: Write(key: 0, value: 8))])"#,
    "--set",
    r#"faults=[(id: "sync", when: At("30ms"), do: FailForce(node: "db", down: "1ms"))]"#,
];

fn overwrite(on_failure: &str) -> String {
    format!(r#"echo "$value" 1<>key0; sync key0 || {{ {on_failure}; echo err; continue; }}"#)
}

/// Returns the key's file as the restart reads it, before and after these commands.
fn read_around(name: &str, commands: &str) -> Vec<String> {
    let on_open = format!(
        r#"[ ! -f key0 ] || {{ cp key0 /tmp/key0-before-drop; {commands}; cat /tmp/key0-before-drop key0 >"$home/observed"; }}"#
    );
    let folder = with_driver(name, &on_open, &overwrite(":"));
    run(&folder, 0, &[&FAILED_SYNC[..], &["--share", "."]].concat());
    folder.read("observed").lines().map(str::to_owned).collect()
}

#[test]
fn dropping_the_cache_shows_what_a_failed_sync_has_left_on_the_disk() {
    let values = read_around("dropped", DROP);
    assert!(values[0].contains('8') && values[1].contains('7'), "{values:?}");
}

#[test]
fn a_page_that_was_written_again_stays_in_the_cache() {
    let values = read_around("rewritten", &format!("cat /tmp/key0-before-drop 1<>key0; {DROP}"));
    assert!(values[0].contains('8') && values[0] == values[1], "{values:?}");
}

#[test]
fn dropping_the_cache_in_the_request_of_the_failure_is_inconclusive() {
    let folder = with_driver("dropped_at_once", "", &overwrite(DROP));
    assert_contains(&run(&folder, 3, &FAILED_SYNC), &["drops a file's cache in the request"]);
}

#[test]
fn msync_and_syncfs_report_the_failure_of_an_earlier_sync_once() {
    let fail = r#"[ ! -f key0 ] || { "$home/faults" sync >"$home/observed"; echo err; continue; }"#;
    let on_set = format!("{fail}; {}", overwrite(":"));
    let folder = with_driver("earlier_failure", "", &on_set);
    compile(&folder, "kernel/faults.c");
    run(&folder, 0, &[&FAILED_SYNC[..], &["--share", "."]].concat());
    let observed = folder.read("observed");
    let fails: Vec<_> = observed.lines().map(|line| u8::from(line.ends_with("error"))).collect();
    assert_eq!(fails, [1, 1, 0, 0, 1, 1, 0, 1, 0], "{observed}");
}
