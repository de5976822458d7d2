//! A command ends in bounded time and memory, and says why. Its seeds avoid or name needless costs.
//!
//! The programs are the shell scripts of `mistakes`.

use super::{
    mistakes::{IDLE, REMEMBER, run, with_scripts},
    *,
};
use crate::programs::assert_contains;
use std::process::Command;

const SWEEP: [&str; 4] = ["sweep", "s.ron", "--program", "sh node.sh"];

/// Without the cancellation, the step would take its whole minute, and the server count as hung.
#[test]
#[ignore = "slow"]
fn the_time_limit_ends_a_server_that_computes_and_a_preparation_that_makes_calls() {
    for (name, server, prepared) in [
        ("computes", "while :; do n=$((n + 1)); done", "[]"),
        ("prepares", "while :; do : </dev/null; done", r#"["db"]"#),
    ] {
        let folder = with_scripts(name, server, REMEMBER);
        let prepare = format!("protocol.prepare={prepared}");
        let flags = ["--time-limit=500ms", "-j1", "--set", &prepare];
        assert_contains(&traced::call(&folder, 3, &[&SWEEP[..], &flags].concat()), &["time limit"]);
    }
}

/// A failure under `Posix` is run again under `Ext4`, for a note. That is the third run of its seed.
#[test]
#[ignore = "slow"]
fn the_time_limit_ends_the_runs_that_explain_a_failure() {
    let driver =
        format!(r#"if [ "$verb $key" = "get key0" ]; then echo ok v0000008; else {REMEMBER}; fi"#);
    for (third_run, has_note) in [(":", true), ("while :; do n=$((n + 1)); done", false)] {
        let server = format!(
            "[ $SPLITBRAIN_NAME = db2 ] || {IDLE}; echo >>runs; [ $(wc -l <runs) != 3 ] || {third_run}; {IDLE}"
        );
        let folder = with_scripts("long_explanation", &server, &driver);
        let flags = ["-n1", "--time-limit=10s", "--share=.", "--set=file_system=Posix"];
        let screen = traced::call(&folder, 1, &[&SWEEP[..], &flags].concat());
        assert_eq!(screen.contains("fails under `Posix`"), has_note, "{screen}");
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_sweep_writes_its_progress_into_a_file() {
    let folder = with_scripts("progress", IDLE, REMEMBER);
    let flags = ["-n9000", "-j1", "--time-limit=35s"];
    let screen = traced::call(&folder, 0, &[&SWEEP[..], &flags].concat());
    assert_eq!(screen.matches(" of 9000 seeds, 0 failing").count(), 1, "{screen}");
}

#[test]
#[ignore = "slow"]
fn a_flood_of_output_is_inconclusive_and_names_its_server() {
    let server = format!(r#"[ $SPLITBRAIN_NAME = db2 ] || {IDLE}; yes "$(printf %999s)""#);
    let screen = run(&with_scripts("flood", &server, REMEMBER), 3, &[]);
    assert_contains(&screen, &["in the server db2, the program has printed more than 64 MiB"]);
}

/// Only the command sees the small file system, in a namespace of its own.
#[test]
#[ignore = "needs user namespaces"]
fn a_full_temporary_folder_is_an_error_whatever_the_server_makes_of_it() {
    let fill = "head -c 3000000 /dev/zero >";
    for (name, server) in [
        ("goes_on", format!(r#"{fill} "$SPLITBRAIN_DATA/log"; {IDLE}"#)),
        ("exits", format!(r#"sleep 0.5; {fill} "$SPLITBRAIN_DATA/log" && {IDLE}"#)),
        ("outside", format!("sleep 0.5; {fill} /tmp/log && {IDLE}")),
        (
            "cleans_up",
            format!(
                r#"sleep 0.5; {fill} "$SPLITBRAIN_DATA/log" && {IDLE}; rm "$SPLITBRAIN_DATA/log""#
            ),
        ),
    ] {
        let server = format!("[ $SPLITBRAIN_NAME = db2 ] || {IDLE}; {server}");
        let folder = with_scripts(name, &server, REMEMBER);
        let script = r#"mkdir small && mount -t tmpfs -o size=2m tmpfs small && TMPDIR=small "$@""#;
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", script, "sh"]);
        command.arg(env!("CARGO_BIN_EXE_splitbrain")).args(SWEEP).arg("-n1");
        let output = command.current_dir(&folder.0).output().unwrap();
        let screen = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(2), "{name}: {screen}");
        assert_contains(&screen, &["has run out of space in the temporary folder", "`TMPDIR`"]);
    }
}

#[test]
fn a_note_names_a_shim_that_the_boots_run() {
    let folder = with_scripts("shim", "exec sh shims/server", REMEMBER);
    std::fs::create_dir(folder.0.join("shims")).unwrap();
    folder.write("shims/server", IDLE);
    assert_contains(&run(&folder, 0, &[]), &["note: boots run the shim", "shims/server"]);

    let plain = with_scripts("no_shim", IDLE, REMEMBER);
    assert!(!run(&plain, 0, &[]).contains("the shim"));
}

/// Some boots must keep short sleeps, or a race that needs one could never be found.
#[test]
#[ignore = "slow"]
fn a_short_sleep_lasts_a_millisecond_in_most_boots_but_not_in_all() {
    let server = format!(
        "start=$(date +%s%N); sleep 0.00001; end=$(date +%s%N); \
         [ $((end - start)) -lt 1000000 ] && echo slept briefly || echo slept long; {IDLE}"
    );
    let folder = with_scripts("short_sleeps", &server, REMEMBER);
    let (mut brief, mut long) = (0, 0);
    for seed in 1..=4 {
        let address = format!("s.ron@{seed}");
        let flags = ["--trace", "--set=protocol.roles.db=31", "--program", "sh node.sh"];
        let trace = traced::call(&folder, 0, &[&["run", &address], &flags[..]].concat());
        brief += trace.matches("slept briefly").count();
        long += trace.matches("slept long").count();
    }
    assert!(0 < brief && 4 * brief < long, "{brief} brief and {long} long sleeps");
}
