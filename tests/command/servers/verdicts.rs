//! What a cluster's checks make of exits, failing requests and much output.
//!
//! The programs are the shell scripts of `mistakes`.

use super::{
    mistakes::{IDLE, REMEMBER, run, with_scripts},
    *,
};
use crate::programs::assert_contains;
use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

/// Creates a cluster whose server `db2` runs these commands after the setup.
fn with_late_commands(name: &str, commands: &str) -> Folder {
    let server = format!("[ $SPLITBRAIN_NAME = db2 ] || {IDLE}; sleep 0.5; {commands}");
    with_scripts(name, &server, REMEMBER)
}

/// Creates a cluster whose driver runs a command instead of the first read.
fn with_first_read(name: &str, command: &str) -> Folder {
    let driver =
        format!(r#"if [ "$verb$seen" = get ]; then seen=1; {command}; else {REMEMBER}; fi"#);
    with_scripts(name, IDLE, &driver)
}

fn writes(count: u64) -> String {
    let write = |key| {
        format!(r#"(at: "{}ms", ask: Write(key: {key}, value: {}))"#, 200 + 30 * key, key + 1)
    };
    format!("workload=Requests([{}])", (0..count).map(write).collect::<Vec<_>>().join(", "))
}

#[test]
fn a_child_violates_no_exits_only_if_it_crashes_by_itself() {
    let ends = format!("sh -c 'exit 3'; sleep 9 & sleep 0.1; kill -s SEGV $!; {IDLE}");
    run(&with_late_commands("child_ends", &ends), 0, &[]);
    let crashes = with_late_commands("child_crashes", &format!("sh -c 'kill -s SEGV $$'; {IDLE}"));
    assert_contains(&run(&crashes, 1, &[]), &["no_exits: db2 had a child", "died of SIGSEGV"]);
}

#[test]
#[ignore = "slow"]
fn a_server_that_has_exited_is_restarted_and_the_run_is_judged() {
    let once = format!(
        r#"cd "$SPLITBRAIN_DATA"; [ -e once ] || {{ : >once; exit 1; }}; echo is back; {IDLE}"#
    );
    let sets = [
        r#"checks=[Cluster(only: ["recovers", "writes_kept"])]"#,
        r#"protocol.events={"back": "is back"}"#,
        r#"run=(for: "3s", quiet_tail: "2s")"#,
    ];
    let screen = run(&with_late_commands("comes_back", &once), 0, &sets);
    assert_contains(&screen, &["2 properties hold", "`back` 1 time"]);
}

#[test]
#[ignore = "slow"]
fn the_reason_of_an_exit_is_neither_an_earlier_error_nor_the_end_of_a_report() {
    for (name, output) in [
        ("after_error", "echo 'OS error: harmless'; echo loading; echo 'error: the reason'"),
        ("long_report", "echo 'ASSERTION FAILED: the reason'; seq -f 'statistic %g' 250"),
    ] {
        let screen = run(&with_late_commands(name, output), 1, &[]);
        assert_contains(&screen, &["no_exits: db2 exited with code 0", ": the reason`"]);
    }
    let early =
        with_scripts("early_panic", "echo 'panic: why'; seq -f ' frame %g' 30", "echo fail");
    assert_contains(&run(&early, 2, &[]), &["panic: why", "frame 30"]);
}

#[test]
fn a_value_that_no_client_has_written_to_a_key_is_a_phantom_in_any_read() {
    let screen = run(&with_first_read("early_phantom", "echo ok v0000008"), 1, &[]);
    assert_contains(&screen, &["no_phantoms: a read of key 0 returned 8"]);
}

#[test]
#[ignore = "slow"]
fn a_sweep_in_which_no_read_is_answered_is_inconclusive() {
    let folder = with_first_read("no_read", "echo err a typo");
    let screen = traced::call(&folder, 3, &["sweep", "s.ron", "-n2", "--program", "sh node.sh"]);
    assert_contains(&screen, &["no request of the kind `Read` was answered", "`err a typo`"]);
}

#[test]
#[ignore = "slow"]
fn a_run_without_faults_whose_later_writes_all_fail_is_inconclusive() {
    let driver =
        format!(r#"case "$verb $key" in "set key"[1-9]) echo fail full;; *) {REMEMBER};; esac"#);
    let screen = run(&with_scripts("quota", IDLE, &driver), 3, &[&writes(10)]);
    assert_contains(&screen, &["second half"]);
}

#[test]
#[ignore = "slow"]
fn the_reads_of_the_final_check_may_take_longer_than_the_recovery() {
    let driver = format!(r#"case "$verb $key" in "get key"*) sleep 0.3;; esac; {REMEMBER}"#);
    let folder = with_scripts("slow_reads", IDLE, &driver);
    run(&folder, 0, &[&writes(10), "protocol.recovers_within=1s"]);
}

#[test]
#[ignore = "slow"]
fn setup_goes_round_all_servers_while_it_fails() {
    let driver = format!(
        r#"[ $server = db2 ] && joined=1; if [ "$joined" ]; then {REMEMBER}; else echo fail; fi"#
    );
    let sets = [r#"protocol.serving=["db"]"#, r#"checks=[Cluster(only: ["recovers"])]"#];
    run(&with_scripts("joins", IDLE, &driver), 0, &sets);
}

#[test]
#[ignore = "slow"]
fn output_beyond_the_rate_is_cut_with_a_warning() {
    let folder = with_late_commands("chatty", &format!("seq 6000; {IDLE}"));
    assert_contains(&run(&folder, 0, &[]), &["warning:", "db2", "5000 lines"]);
}

#[test]
fn an_error_names_the_line_ends_of_a_script_and_a_limit_on_addresses() {
    let folder = with_scripts("cannot_start", IDLE, REMEMBER);
    folder.write("windows.sh", "#!/bin/sh\r\nexec sh node.sh\r\n");
    fs::set_permissions(folder.0.join("windows.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    let screen = traced::call(&folder, 2, &["run", "s.ron", "--program", "./windows.sh"]);
    assert_contains(&screen, &["its lines end with CRLF", "save it with LF"]);

    let limited = r#"ulimit -v 8000000; exec "$0" run s.ron --program 'sh node.sh'"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", limited, env!("CARGO_BIN_EXE_splitbrain")]).current_dir(&folder.0);
    let errors = String::from_utf8(shell.output().unwrap().stderr).unwrap();
    assert_contains(&errors, &["ulimit -v unlimited"]);
}
