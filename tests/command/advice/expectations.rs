//! A run or a sweep that does not meet its `expect` prints the one that it meets.
//!
//! ```text
//!   FAIL … advice  write `expect: X` ──the same command with expect=X──▶ exit code 0
//! ```

use super::{commands::shell, mutations::shipped};
use crate::{
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    repository::Shipped,
};

/// It expects one violation, and has two.
const TWO_VIOLATIONS: &str = r#"Scenario(
    title: "WAL: sync once a second",
    protocol: Wal(acknowledge: Interval("1s")),
    workload: Registers(rate: "100/s", until: "3s"),
    faults: [(id: "power", when: At("1.7s"), do: Crash(node: "p", down: "100ms"))],
    checks: [Recovery],
    expect: Violates("recovery.acknowledged"),
    run: (for: "5s", quiet_tail: "1s"),
)"#;

const BLOCKING: &str = "two_phase_commit/first_failure";

fn offer(screen: &str) -> Option<&str> {
    screen.split_once(", write `expect: ")?.1.split('`').next()
}

/// Runs a command. If it offers an `expect`, checks that it passes with that, and returns it.
#[track_caller]
fn follow_offer(command: &str) -> Option<String> {
    let (code, screen) = shell(command);
    let expect = offer(&screen)?;
    assert_eq!(code, 1, "{command}: {screen}");
    let (code, screen) = shell(&format!("{command} --set 'expect={expect}'"));
    assert_eq!(code, 0, "{command} with {expect}: {screen}");
    Some(expect.to_owned())
}

fn with_two_violations(command: &str) -> String {
    format!("echo '{TWO_VIOLATIONS}' > s.ron; splitbrain {command}")
}

#[test]
fn an_additional_violation_fails_and_offers_both() {
    let both = r#"ViolatesAll(["recovery.acknowledged", "recovery.read"])"#;
    for command in ["run s.ron", "sweep s.ron -n 2"] {
        assert_eq!(follow_offer(&with_two_violations(command)).as_deref(), Some(both));
    }
    let (_, screen) = shell(&with_two_violations("run s.ron"));
    assert!(screen.ends_with(&format!("run s@1 --set 'expect={both}'\n")), "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_full_screens_and_a_sweep_that_stops_early_offer_an_expect_too() {
    for command in ["run s.ron -v", "sweep s.ron -n 2 -v", "sweep s.ron -n 300 --max-failures 1"] {
        assert!(follow_offer(&with_two_violations(command)).is_some(), "{command}");
    }
}

#[test]
fn a_missing_violation_says_whether_the_fault_fired_and_the_property_was_exercised() {
    let short = format!("{BLOCKING} --set faults.crash.do.down=10ms");
    let (_, screen) = shell(&format!("splitbrain run {short}"));
    assert!(screen.contains("expected  no_blocking was exercised 2 times, and held"), "{screen}");
    assert!(screen.contains("faults    `crash` fired once"), "{screen}");
    assert_eq!(follow_offer(&format!("splitbrain run {short}")).as_deref(), Some("Holds"));

    let (_, screen) = shell(&format!("splitbrain sweep {short} -n 3"));
    assert!(screen.contains("no_blocking was exercised in 3 of 3 seeds"), "{screen}");
    assert!(screen.contains("`crash` in 100 % of the seeds"), "{screen}");

    let (_, screen) = shell(&format!("splitbrain run {BLOCKING} --set faults.crash.when.nth=9"));
    assert!(screen.contains("`crash` never fired") && offer(&screen).is_none(), "{screen}");
}

#[test]
fn a_guard_and_an_exercise_are_not_led_to_expect_their_bug() {
    let run = "splitbrain run s.ron --set expect=Holds";
    let copy = format!("cp scenarios/{BLOCKING}.ron s.ron");
    let (_, screen) = shell(&format!("{copy}; {run}"));
    assert!(screen.contains("only if the scenario is meant to fail, write"), "{screen}");

    let guard = r#"--set 'guard=(property: "no_blocking")'"#;
    for line in [format!("{copy}; touch task.md; {run}"), format!("{copy}; {run} {guard}")] {
        for line in [line.replace(" run ", " sweep -n 2 "), line] {
            let (code, screen) = shell(&line);
            assert!(code == 1 && !screen.contains("`expect: "), "{line}: {screen}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_offered_expect_of_a_shipped_scenario_makes_the_same_command_pass() {
    let mut scenarios = shipped(rng_seed(1));
    scenarios.retain(Shipped::expects_violation);
    scenarios.truncate(amount(4, 25));
    let mut commands = Vec::new();
    for scenario in &scenarios {
        for set in ["expect=Holds", "faults=[]", "ablate=[]"] {
            for verb in ["run", "sweep -n 3"] {
                commands.push(format!("splitbrain {verb} {} --set '{set}'", scenario.path()));
            }
        }
    }
    let offers = map_in_parallel(&commands, |command| follow_offer(command));
    let count = offers.iter().flatten().count();
    println!("{count} offers in {} commands", commands.len());
    assert!(scenarios.len() / 2 <= count, "only {count} commands offered an `expect`");
}
