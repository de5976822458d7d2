//! Mistakes in a scenario, a server or a driver get an error, and never a violation or a pass.
//!
//! The programs are shell scripts whose driver answers by itself, so no test needs a socket.

use super::*;
use crate::programs::assert_contains;

const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Servers(roles: {"db": 2, "proxy": 1}, serving: ["proxy"], settings: {"mode": "a b", "size": 3}),
    workload: Requests([(at: "200ms", ask: Write(key: 0, value: 7)), (at: "300ms", ask: Read(key: 0))]),
    run: (for: "1s"),
)"#;
pub(super) const IDLE: &str = "exec sleep 1000";
pub(super) const REMEMBER: &str = r#"case $verb in set) eval "stored_$key=\$value"; echo ok;; get) eval "echo ok \${stored_$key:--}";; *) echo ok;; esac"#;

/// Creates a folder whose servers run `server`, and whose driver runs `on_request` for each line.
pub(super) fn with_scripts(name: &str, server: &str, on_request: &str) -> Folder {
    let folder = Folder::new(&format!("servers_{name}"));
    let script = format!(
        "if [ \"$SPLITBRAIN_ROLE\" != driver ]; then {server}; exit; fi\n\
         while read -r server verb key value; do {on_request}; done\n"
    );
    folder.write("node.sh", &script);
    folder.write("s.ron", SCENARIO);
    folder
}

#[track_caller]
pub(super) fn run(folder: &Folder, code: i32, sets: &[&str]) -> String {
    let mut arguments = vec!["run", "s.ron", "--program", "sh node.sh"];
    arguments.extend(sets.iter().flat_map(|set| ["--set", set]));
    traced::call(folder, code, &arguments)
}

#[test]
fn a_server_gets_only_its_own_variables_and_the_names_of_all_hosts() {
    let server = r"[ $SPLITBRAIN_NAME = db2 ] || exec sleep 1000
        echo $(env | sort | grep -v '^PATH=\|^PWD=') >&2; echo $(uname -n; cat /etc/hosts); exit 3";
    let folder = with_scripts(
        "environment",
        &server.replace("echo $(env", "printf '%s %s %s %s\\n' $(env"),
        "echo fail",
    );
    let screen = run(&folder, 2, &[]);
    assert_contains(
        &screen,
        &[
            "the server db2 exited with code 3 before `setup` had succeeded",
            "SPLITBRAIN_ADDRESS=10.0.0.2 SPLITBRAIN_ADDRESSES=10.0.0.1 10.0.0.2 10.0.0.3",
            "SPLITBRAIN_NODES=db1 db2 proxy1 SPLITBRAIN_NODES_DB=db1 db2",
            "SPLITBRAIN_NUMBER=2 SPLITBRAIN_ROLE=db SPLITBRAIN_SETTING_MODE=a b SPLITBRAIN_SETTING_SIZE=3",
            "db2 127.0.0.1 localhost ::1 localhost 10.0.0.2 db2 10.0.0.1 db1 10.0.0.3 proxy1 10.0.0.101 client1",
        ],
    );
    assert!(!screen.contains("TMPDIR") && !screen.contains("VIOLATED"), "{screen}");
}

#[test]
fn a_driver_that_breaks_the_format_or_exits_stops_the_command() {
    for (name, on_request, message) in [
        ("no_answer", "echo oops >&2; echo done", "answered `proxy1 setup` with `done`"),
        ("two_answers", "echo oops >&2; printf 'ok\\nok\\n'", "printed `ok` without a request"),
        ("no_value", "echo oops >&2; echo ok", "answered `proxy1 get key0` without a value"),
        ("exit", "echo oops >&2; exit 4", "the driver of client1 exited with code 4"),
    ] {
        let screen = run(&with_scripts(name, IDLE, on_request), 2, &[]);
        assert_contains(&screen, &[message, "the last output of the driver of client1: oops"]);
    }
}

#[test]
fn a_setup_that_never_succeeds_shows_the_output_of_its_server() {
    let folder =
        with_scripts("no_setup", &format!("echo cannot bind; {IDLE}"), "echo fail refused");
    let parts = [
        "`proxy1 setup` had not succeeded",
        "answered `fail refused`",
        "the server proxy1: cannot bind",
    ];
    assert_contains(&run(&folder, 2, &[]), &parts);
}

#[test]
#[ignore = "slow"]
fn a_silent_driver_is_restarted_and_a_value_that_no_client_has_sent_is_a_violation() {
    let silent = format!(
        r#"[ "$verb $key" != "get key0" ] || [ -e /tmp/{0} ] || {{ : >/tmp/{0}; sleep 9; }}; {REMEMBER}"#,
        "servers_was_silent"
    );
    let screen = run(&with_scripts("silent_driver", IDLE, &silent), 1, &[]);
    // The restart has taken the driver's memory, which was the only copy.
    assert_contains(&screen, &["1 timed out", "the write of 7 to key 0 was acknowledged"]);

    let foreign =
        format!(r#"if [ "$verb $key" = "get key0" ]; then echo ok "<b>7"; else {REMEMBER}; fi"#);
    assert_contains(
        &run(&with_scripts("foreign", IDLE, &foreign), 1, &[]),
        &["no_phantoms VIOLATED: proxy1 returned `<b>7`"],
    );
}

#[test]
#[ignore = "slow"]
fn each_role_is_prepared_once_and_an_exit_after_the_setup_is_a_violation() {
    let server = r#"cd "$SPLITBRAIN_DATA"; [ -z "$SPLITBRAIN_PREPARE" ] || { echo "of $SPLITBRAIN_ROLE" >made; exit; }
        [ $SPLITBRAIN_NAME = db2 ] || exec sleep 1000; sleep 0.5; cat made"#;
    let screen =
        run(&with_scripts("prepared", server, REMEMBER), 1, &[r#"protocol.prepare=["db"]"#]);
    assert_contains(&screen, &["no_exits: db2 exited with code 0", "after printing `of db`"]);
}

#[test]
#[ignore = "slow"]
fn a_jump_moves_only_the_time_of_day_of_its_server() {
    let server = r"[ $SPLITBRAIN_NAME = db1 ] || exec sleep 1000; before=$(date +%s); sleep 0.6; echo $(($(date +%s) - before))";
    let jump =
        r#"faults=[(id: "jump", when: At("500ms"), do: JumpClock(node: "db1", by: "-100s"))]"#;
    assert_contains(
        &run(&with_scripts("jump", server, REMEMBER), 1, &[jump]),
        &["after printing `-100`"],
    );
}

#[test]
#[ignore = "slow"]
fn a_jump_cancels_the_timer_that_has_asked_for_that() {
    let folder = with_scripts(
        "cancel",
        "[ $SPLITBRAIN_NAME = db1 ] || exec sleep 1000; ./faults jump",
        REMEMBER,
    );
    traced::compile(&folder, "kernel/faults.c");
    run(&folder, 0, &[]);
    let jump = r#"faults=[(id: "jump", when: At("500ms"), do: JumpClock(node: "db1", by: "-1s"))]"#;
    assert_contains(&run(&folder, 1, &[jump]), &["Operation canceled"]);
}

#[test]
fn what_only_handlers_can_do_is_refused_with_a_fix() {
    let folder = with_scripts("refused", IDLE, REMEMBER);
    let fault =
        |when: &str, action: &str| format!(r#"faults=[(id: "f", when: {when}, do: {action})]"#);
    let crash = r#"Crash(node: Actor, down: "1s")"#;
    for (set, message) in [
        (fault(r#"EachEffect(chance: "1%")"#, crash), r#"`After(event: Step("stall"))`"#),
        (fault(r#"After(event: Deliver("Data"))"#, crash), "use `Send`"),
        (
            fault(r#"At("1ms")"#, r#"Pause(node: Last("leader"), for: "1s")"#),
            "no step is called `leader`",
        ),
        ("clients.retry=Immediate".to_owned(), "never retry"),
        (r#"protocol.roles={"DB": 1}"#.to_owned(), "small letters"),
        (r#"protocol.roles={"proxy": 33}"#.to_owned(), "1 to 32"),
        (r#"protocol.serving=["web"]"#.to_owned(), r#""web" is no role"#),
        (r#"protocol.settings={"A=B": 1}"#.to_owned(), "becomes a variable"),
        (r#"protocol.events={"exit": "bye"}"#.to_owned(), "has its own `exit`"),
        (r#"protocol.events={"up": "at {"}"#.to_owned(), "write `{{`"),
    ] {
        assert_contains(&run(&folder, 2, &[&set]), &[message]);
    }
    for command in ["explore", "matrix"] {
        let screen = traced::call(&folder, 2, &[command, "s.ron", "--program", "sh node.sh"]);
        assert_contains(&screen, &["real servers", "`sweep --chaos`"]);
    }
    let last = fault(r#"At("1ms")"#, r#"Pause(node: Last("x"), for: "1s")"#);
    assert_contains(
        &folder.expect(2, &["run", "wal/first_failure", "--set", &last]),
        &["only `Servers` has it"],
    );
}

#[test]
#[ignore = "slow"]
fn a_fault_of_the_disk_that_has_had_no_effect_explains_no_exit() {
    let server = "[ $SPLITBRAIN_NAME = db2 ] || exec sleep 1000; sleep 0.6; echo assertion failed";
    let folder = with_scripts("idle_fault", server, REMEMBER);
    for fault in [r#"Rots(file: Some("absent"))"#, r#"Lies, for: "100ms""#] {
        let faults = format!(
            r#"faults=[(id: "f", when: At("100ms"), do: BadDisk(node: "db2", how: {fault}))]"#
        );
        assert_contains(&run(&folder, 1, &[&faults]), &["no_exits: db2 exited with code 0"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_run_without_requests_or_without_time_for_chaos_is_inconclusive() {
    let folder = with_scripts("nothing_tried", IDLE, REMEMBER);
    assert_contains(&run(&folder, 3, &["workload=Requests([])"]), &["no write of a client"]);
    assert_contains(
        &run(&folder, 3, &[r#"chaos=(until: "1us")"#]),
        &["the faults of chaos end at"],
    );
}

#[test]
#[ignore = "slow"]
fn a_trace_has_each_line_with_its_host_and_the_text_of_each_failure() {
    let driver = format!(
        r#"if [ "$verb $key" = "get key0" ]; then echo why >&2; echo fail busy; else {REMEMBER}; fi"#
    );
    let folder = with_scripts("trace", &format!("echo I am $SPLITBRAIN_NAME; {IDLE}"), &driver);
    let sets = ["--set", "protocol.recovers_within=1s"];
    let arguments = [&["run", "s.ron", "--trace", "--program", "sh node.sh"], &sets[..]].concat();
    assert_contains(
        &traced::call(&folder, 1, &arguments),
        &[
            "db2 prints: I am db2",
            "client1 prints: why",
            "client1 sent `proxy1 get key0`, and its driver answered `fail busy`",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn why_varies_the_flags_of_servers_and_not_their_cluster() {
    let forgets =
        r#"[ "$SPLITBRAIN_SETTING_KEEPS $verb $key" = "false get key0" ] && stored_key0="#;
    let folder = with_scripts("why_flags", IDLE, &format!("{forgets}; {REMEMBER}"));
    let scenario = SCENARIO.replace(r#""size": 3"#, r#""keeps": false"#);
    folder.write("s.ron", &scenario.replace("run:", "checks: [Linearizable], run:"));
    let why = ["why", "s.ron@1", "--budget", "12", "-f", "json", "--program", "sh node.sh"];
    let answer = traced::call(&folder, 0, &why);
    assert_contains(&answer, &["settings.keeps = true", r#""unvaried":["settings.mode"]"#]);
    assert!(!answer.contains("protocol.roles") && !answer.contains("recovers_within"), "{answer}");
}
