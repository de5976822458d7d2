//! A correct design passes whenever its faults test a property, and `check` warns if they cannot.
//!
//! ```text
//!   faults ──check──▶ n/a, and a fault that would help ──sweep──▶ pass │ undecided, and the next command
//! ```

use crate::programs::{Folder, assert_contains};
use crate::repository::read_file;

fn folder(name: &str) -> Folder {
    let folder = Folder::new(&format!("premises_{name}"));
    folder.write("s.ron", &read_file("tests/search/why/models/coordinator_crashes.ron"));
    folder
}

#[test]
fn the_restart_of_a_coordinator_exercises_durability_while_a_participant_is_in_doubt() {
    let folder = folder("coordinator");
    let sweep = ["sweep", "s.ron", "-n", "100", "--set", "checks=[Durability]"];
    folder.expect(0, &sweep);
    folder.expect(1, &[&sweep[..], &["--set", r#"ablate=["StayInDoubt"]"#]].concat());

    // No transaction is open then.
    let idle = r#"faults.crash.when=At("1500ms")"#;
    let screen = folder.expect(3, &[&sweep[..], &["--set", idle]].concat());
    assert_contains(&screen, &["durability was exercised in 0 of 100 seeds"]);
    let screen = folder.expect(0, &["check", "s.ron", "--set", idle]);
    assert_contains(&screen, &["the scripted faults do not exercise durability", "do: Crash("]);
}

#[test]
#[ignore = "slow"]
fn check_names_a_fault_that_reaches_what_the_faults_of_a_scenario_cannot() {
    let folder = Folder::new("premises_standby");
    let scenario = |fault: &str| {
        format!(
            r#"Scenario(
                title: "Only the standby crashes",
                protocol: Wal(standby: Synchronous),
                workload: Registers(clients: 2, rate: "20/s", keys: 4, until: "1s"),
                faults: [(id: "standby", when: At("200ms"), do: Crash(node: "s", down: "50ms")), {fault}],
                checks: [Recovery],
                run: (for: "3s", quiet_tail: "2s"),
            )"#
        )
    };
    folder.write("s.ron", &scenario(""));
    let screen = folder.expect(0, &["check", "s.ron"]);
    assert_contains(&screen, &["no fault restarts the primary, so a sweep is inconclusive"]);
    folder.expect(3, &["sweep", "s.ron", "-n", "100"]);

    let fault = &screen[screen.find("(id: ").unwrap()..=screen.rfind(')').unwrap()];
    folder.write("s.ron", &scenario(fault));
    folder.expect(0, &["sweep", "s.ron", "-n", "100"]);
}

#[test]
fn bit_rot_is_not_taken_for_a_second_restart() {
    let folder = Folder::new("premises_rot");
    folder.write("s.ron", &read_file("tests/search/why/models/rot_without_checksum.ron"));
    let screen =
        folder.expect(0, &["check", "s.ron", "--set", "ablate=[]", "--set", "expect=Holds"]);
    assert_contains(&screen, &["recovery.idempotent: it needs two restarts"]);
}

#[test]
fn the_command_after_an_undecided_sweep_keeps_its_flags() {
    let flags =
        ["-n", "7", "--require-exercised", "2", "--chaos", "--set", "protocol.participants=3"];
    let sweep = [&["sweep", "s.ron", "--time-limit", "0s"][..], &flags].concat();
    let screen = folder("flags").expect(3, &sweep);
    assert_contains(&screen, &[&format!("splitbrain sweep s.ron {}", flags.join(" "))]);
}
