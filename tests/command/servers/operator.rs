//! The ends and starts of servers that are no faults: jobs, supervisors and the operator's steps.
//!
//! The servers only sleep, and print what each boot finds.

use super::{
    mistakes::{IDLE, REMEMBER, run, with_scripts},
    *,
};
use crate::programs::assert_contains;

#[test]
fn a_job_may_end_and_a_supervised_server_may_exit_but_neither_may_crash() {
    for (policy, server, code) in [
        ("Done", "exit 0", 0),
        ("Done", "sleep 0.5; exit 1", 1),
        ("Restart", "exit 1", 0),
        ("Restart", "sleep 0.5; kill -SEGV $$", 1),
    ] {
        let server = format!("[ $SPLITBRAIN_ROLE = db ] || {IDLE}; {server}");
        let folder = with_scripts("exits", &server, REMEMBER);
        let screen = run(&folder, code, &[&format!(r#"protocol.exits={{"db": {policy}}}"#)]);
        assert_eq!(screen.contains("VIOLATED no_exits"), code == 1, "{screen}");
    }
}

/// It ignores SIGTERM in the mode `stubborn`.
const SERVER: &str = r#"echo "boot $SPLITBRAIN_SETTING_MODE $(ls $SPLITBRAIN_DATA | wc -l) files"
    : > $SPLITBRAIN_DATA/file; sync
    [ "$SPLITBRAIN_SETTING_MODE" != stubborn ] || trap '' TERM
    exec sleep 1000"#;

const STEPS: &str = r#"protocol.operator=[
    Stop("db1"), Admin("join db3"), Start(server: "db3", settings: {"mode": "stubborn"}), Stop("db3"),
    Start(server: "db3"), Start(server: "db1", settings: {"mode": "new"}, wipe: true),
]"#;

#[test]
fn the_operator_stops_and_starts_servers_in_order_whatever_chaos_does() {
    let second_attempt =
        r#"[ $verb = admin ] && [ -z "$tried" ] && tried=1 && echo err && continue"#;
    let folder = with_scripts("operator", SERVER, &format!("{second_attempt}; {REMEMBER}"));
    let mut command = vec!["run", "s.ron", "--program", "sh node.sh", "--export=log", "--out=out"];
    command.extend(["--set", STEPS, "--set", r#"protocol.spares={"db": 1}"#]);
    traced::call(&folder, 0, &command);

    let log = folder.read("out/s/1/log.txt");
    let mut rest = log.as_str();
    for expected in [
        "was stopped by the operator",
        "completed the operator's `proxy1 admin join db3`",
        "boot stubborn 0 files",
        "had not exited after SIGTERM",
        "boot stubborn 1 files",
        "boot new 0 files",
    ] {
        rest = rest.split_once(expected).unwrap_or_else(|| panic!("{expected}: {log}")).1;
    }

    // No seed boots a spare, or a server after its stop.
    let rule = r#"checks=[Rules({"stays_down": Never(event: (name: "boot", where: {"node": Is("db3")}))})]"#;
    let mut command = vec!["sweep", "s.ron", "--program", "sh node.sh", "--chaos", "-n4"];
    for set in [r#"protocol.spares={"db": 1}"#, r#"protocol.events={"boot": "boot"}"#, rule] {
        command.extend(["--set", set]);
    }
    traced::call(&folder, 0, &command);
}

#[test]
fn a_step_that_never_succeeds_violates_recovers() {
    let driver = format!("[ $verb = admin ] && echo fail busy && continue; {REMEMBER}");
    let sets = [r#"protocol.operator=[Admin("join db3")]"#, "protocol.recovers_within=2s"];
    let screen = run(&with_scripts("stuck_operator", IDLE, &driver), 1, &sets);
    assert_contains(&screen, &["VIOLATED recovers", "`fail busy` (step 1 of the operator)"]);
}

#[test]
fn a_step_that_does_not_fit_the_servers_is_refused() {
    let folder = with_scripts("invalid_operator", IDLE, REMEMBER);
    for (steps, expected) in [
        (r#"Start(server: "db1")"#, "the spare or stopped servers are then []"),
        (r#"Stop("db1"), Stop("db1")"#, r#"step 2 names "db1""#),
        (r#"Stop("db1"), Start(server: "db1", settings: {"x": 1})"#, "add it to `settings`"),
        (r#"Admin("a\nb")"#, "needs one line of text"),
    ] {
        assert_contains(&run(&folder, 2, &[&format!("protocol.operator=[{steps}]")]), &[expected]);
    }
}
