//! Calls and their invariants. The laws: a run passes only if its invariants have held for `settles_for`,
//! and work that ends within `recovers_within` is no violation.
//!
//! The driver answers by itself, and reads the simulated clock to decide whether work is pending.

use super::{
    mistakes::{IDLE, run, with_scripts},
    *,
};
use crate::{
    amount::{amount, seed_range},
    programs::assert_contains,
};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Servers(
        roles: {"db": 1, "api": 2},
        settings: {"ends": 0, "relapses": 0, "recovers": 0},
        finally: ["done"],
        settles_for: "6s",
        recovers_within: "20s",
    ),
    workload: Calls([(to: "api.order", rate: "10/s", fields: {"id": Uuid, "amount": Is(5)})]),
    run: (for: "1s"),
)"#;

/// The first call is pending until `ends`, and from `relapses` until `recovers`. These are milliseconds
/// from the first check.
const DRIVER: &str = r#"case $verb in
    call) first=${first:-$value}; echo "ok {\"server\": \"$server\", \"total\": 7}";;
    check) now=$(date +%s%3N); start=${start:-$now}; now=$((now - start)); rows=
        [ $now -ge $SPLITBRAIN_SETTING_ENDS ] || rows=$first
        [ $now -lt $SPLITBRAIN_SETTING_RELAPSES ] || [ $now -ge $SPLITBRAIN_SETTING_RECOVERS ] || rows=$first
        echo "ok {\"done\": [$rows]}";;
    *) echo ok;; esac"#;

fn with_driver(name: &str, driver: &str) -> Folder {
    let folder = with_scripts(name, IDLE, driver);
    folder.write("s.ron", SCENARIO);
    folder
}

#[track_caller]
fn run_with_work(folder: &Folder, code: i32, [ends, relapses, recovers]: [u32; 3]) -> String {
    let settings = format!(
        r#"protocol.settings={{"ends": {ends}, "relapses": {relapses}, "recovers": {recovers}}}"#
    );
    run(folder, code, &[&settings])
}

#[test]
#[ignore = "slow"]
fn work_that_ends_within_the_limit_passes_and_any_that_outlasts_it_fails() {
    let folder = with_driver("work", DRIVER);
    for seed in seed_range(amount(2, 40)) {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let ends = random.random_range(0..19_900);
        let relapses = random.random_range(ends..19_950);
        run_with_work(&folder, 0, [ends, relapses, random.random_range(relapses..19_950)]);

        // Its invariant has then held, but not for `settles_for`.
        let relapses = ends + random.random_range(0..5_900);
        assert_contains(&run_with_work(&folder, 1, [ends, relapses, 99_000]), &["VIOLATED done"]);
    }
}

#[test]
#[ignore = "slow"]
fn the_time_without_an_answer_does_not_count_towards_settles_for() {
    let outage = r#"[ $verb = check ] && [ -n "$start" ] && [ $(($(date +%s%3N) - start)) -lt 9000 ] &&
        echo err && continue"#;
    let folder = with_driver("outage", &format!("{outage}; {DRIVER}"));
    assert_contains(&run_with_work(&folder, 1, [0, 14_000, 99_000]), &["VIOLATED done"]);
}

#[test]
#[ignore = "slow"]
fn a_row_is_undecided_if_a_lost_server_or_a_refused_call_may_explain_it() {
    let pending = "protocol.settings.ends=99000";
    let lost = r#"faults=[(id: "f", when: At("500ms"), do: Crash(node: "api2", down: "forever"))]"#;
    assert_contains(&run(&with_driver("lost", DRIVER), 3, &[pending, lost]), &["down for good"]);

    let server = format!("[ $SPLITBRAIN_ROLE = db ] || {IDLE}; ln -s a $SPLITBRAIN_DATA/b");
    let folder = with_scripts("refused", &server, DRIVER);
    folder.write("s.ron", SCENARIO);
    let sets = [pending, r#"protocol.exits={"db": Restart}"#, "protocol.recovers_within=4s"];
    assert_contains(&run(&folder, 3, &sets), &["and `done` has a row", "has kept exiting"]);
}

#[test]
fn an_invariant_of_always_fails_at_its_first_row_and_the_story_names_its_call() {
    let folder = with_driver("always", DRIVER);
    let sets = ["protocol.finally=[]", r#"protocol.always=["done"]"#, "protocol.settings.ends=100"];
    let screen = run(&folder, 1, &sets);
    assert_contains(&screen, &["the final check found the row {\"amount\":5,\"id\":", "(o1) →"]);
    assert!(!screen.contains("(o2)") && !screen.contains("writes_kept"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn a_call_goes_to_its_role_and_rules_read_its_result() {
    let folder = with_driver("results", DRIVER);
    let never = |condition: &str| {
        format!(r#"checks=[Rules({{"r": Never(event: (name: "response", where: {condition}))}})]"#)
    };
    run(&folder, 0, &[&never(r#"{"result_server": Is("db1")}"#)]);
    let condition = r#"{"result_server": Is("api2"), "result_total": Is(7), "amount": Is(5)}"#;
    assert_contains(&run(&folder, 1, &[&never(condition)]), &["VIOLATED r"]);
}

#[test]
#[ignore = "slow"]
fn a_run_without_a_successful_call_or_without_an_answer_to_check_does_not_pass() {
    let answering = |call: &str, check: &str| {
        format!("case $verb in call) echo '{call}';; check) echo '{check}';; *) echo ok;; esac")
    };
    let screen = run(&with_driver("no_call", &answering("fail", r#"ok {"done": []}"#)), 3, &[]);
    assert_contains(&screen, &["no call has succeeded"]);
    let screen = run(&with_driver("no_check", &answering("ok", "err down")), 1, &[]);
    assert_contains(&screen, &["VIOLATED recovers", "`db1 check` failed"]);
}

#[test]
fn an_invalid_answer_gets_an_error_that_quotes_its_start() {
    let huge = r#"printf 'ok {"done": ["%01100000d"]}\n' 0"#;
    for (call, check, expected) in [
        ("echo ok 7", "", "with `ok 7` a result is a JSON object"),
        (r#"echo 'ok {"a": [1]}'"#, "", "each an integer, a boolean or a text"),
        ("echo ok", "echo 'ok {}'", "it lacks `done`"),
        ("echo ok", r#"echo 'ok {"done": [], "more": []}'"#, "`more` is neither in `finally`"),
        ("echo ok", r#"echo 'ok {"done": 0}'"#, r#"as in `ok {"done":[]}`"#),
        ("echo ok", huge, "an answer can have 1 MiB"),
    ] {
        let driver = format!("case $verb in call) {call};; check) {check};; *) echo ok;; esac");
        let screen = run(&with_driver("invalid_answer", &driver), 2, &[]);
        assert_contains(&screen, &[expected]);
        assert!(screen.len() < 2_000, "{screen}");
    }
}

#[test]
fn a_scenario_whose_calls_or_invariants_do_not_fit_is_refused() {
    let folder = with_driver("invalid_calls", DRIVER);
    for (set, expected) in [
        (r#"workload=Calls([(to: "order")])"#, "is not a role, a dot and a name"),
        (r#"workload=Appends(rate: "1/s")"#, "are checked only after calls"),
        (r#"protocol.always=["done"]"#, "is listed twice"),
        (r#"protocol.always=["recovers"]"#, "has the name of another property"),
    ] {
        assert_contains(&run(&folder, 2, &[set]), &[expected]);
    }
}

#[test]
#[ignore = "slow"]
fn a_guard_of_an_invariant_passes_once_the_work_ends() {
    let folder = with_driver("guard", DRIVER);
    let call = |code, line: &str| {
        let arguments: Vec<_> = line.split(' ').chain(["--program", "sh node.sh"]).collect();
        traced::call(&folder, code, &arguments)
    };
    call(0, "shrink s.ron@1 --set protocol.settings.ends=99000 --guard -o guard.ron --budget 8");
    call(1, "run guard.ron");
    call(0, "sweep guard.ron -n 1 --set protocol.settings.ends=19000");
}
