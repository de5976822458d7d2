//! `--chaos` on the command line: every printed command reproduces what it describes.
//!
//! ```text
//!   sweep --chaos ──▶ run ──▶ why ──▶ shrink ──▶ an ordinary scenario
//! ```

use crate::programs::{Folder, assert_contains};
use serde_json::Value;

const SCENARIO: &str = r#"Scenario(
    title: "no faults are written",
    protocol: TwoPhaseCommit(participants: 2),
    workload: Transfers(clients: 2, rate: "20/s", accounts: 4, until: "300ms"),
    ablate: ["ForceDecision"],
    checks: [AtomicCommit],
    run: (for: "500ms"),
)"#;

fn folder(name: &str) -> Folder {
    let folder = Folder::new(name);
    folder.write("s.ron", SCENARIO);
    folder
}

/// Returns the arguments of the first printed command that contains `part`.
fn printed_command<'a>(output: &'a str, part: &str) -> Vec<&'a str> {
    let mut commands = output.lines().filter_map(|line| line.split_once("splitbrain "));
    let (_, command) = commands.find(|(_, command)| command.contains(part)).expect(output);
    command.split(' ').collect()
}

#[test]
#[ignore = "slow"]
fn a_violation_found_with_chaos_is_reproduced_explained_and_shrunk() {
    let folder = folder("chaos_workflow");
    let sweep = folder.expect(1, &["sweep", "s.ron", "--chaos", "-n", "300"]);
    let run = printed_command(&sweep, "run s.ron");
    let ["run", address, "--chaos"] = run[..] else { panic!("{run:?}") };
    assert!(
        !folder.expect(1, &run).contains("fired 0"),
        "fault rules that never fired must not be listed"
    );
    folder.expect(0, &run[..2]);

    let why = folder.expect(0, &["why", address, "--chaos", "--budget", "300", "-v"]);
    assert_contains(
        &why,
        &["without the crashes injected by chaos: no violation", "with the step ForceDecision"],
    );
    folder.expect(0, &printed_command(&why, "chaos.crash=false"));

    folder.expect(0, &["shrink", address, "--chaos", "-o", "small.ron"]);
    let small = folder.read("small.ron");
    assert!(!small.contains("    chaos:") && small.contains("do: Crash("), "{small}");
    assert_contains(&folder.expect(0, &["run", "small.ron"]), &["VIOLATED"]);
}

#[test]
fn the_chaos_flag_and_the_chaos_section_give_the_same_trace_hash() {
    let folder = folder("chaos_section");
    let section =
        |settings: &str| SCENARIO.replace("checks:", &format!("chaos: {settings}, checks:"));
    folder.write("all.ron", &section("()"));
    folder.write("some.ron", &section("(crash: false, loss: false, partition: false)"));
    let hash = |arguments: &[&str]| {
        let output = folder.command(&[&["run", "-f", "json"], arguments].concat()).output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        let document: Value = serde_json::from_str(&text).unwrap();
        document.pointer("/0/trace_hash").expect(&text).clone()
    };
    assert_eq!(hash(&["s.ron", "--chaos"]), hash(&["all.ron"]));
    assert_ne!(hash(&["s.ron"]), hash(&["all.ron"]));
    assert_eq!(hash(&["some.ron", "--chaos"]), hash(&["some.ron"]));
    assert_ne!(hash(&["some.ron"]), hash(&["all.ron"]));
    assert_eq!(hash(&["all.ron", "--set", "chaos=None"]), hash(&["s.ron"]));
}

#[test]
#[ignore = "slow"]
fn a_chaos_sweep_gives_the_same_results_for_any_thread_count() {
    let folder = folder("chaos_threads");
    let sweep =
        |threads| folder.expect(1, &["sweep", "s.ron", "--chaos", "-n", "300", "-j", threads]);
    let results =
        |text: String| text.lines().filter(|line| !line.contains("thread")).collect::<String>();
    assert_eq!(results(sweep("1")), results(sweep("3")));
}

#[test]
fn an_error_in_the_chaos_section_reports_its_position_and_a_fix() {
    let folder = folder("chaos_mistakes");
    let check = |set| folder.expect(2, &["check", "s.ron", "--set", set]);
    assert_contains(&check("chaos.crashes=false"), &["s.ron:7:", "`crash: false`"]);
    assert_contains(&check("chaos.outage_max=0s"), &["s.ron:7:", "outage_max"]);
    let rule = r#"faults=[(id: "chaos_pause", when: At("1ms"), do: Pause(node: Any, for: "1ms"))]"#;
    let clash = folder.expect(2, &["check", "s.ron", "--chaos", "--set", rule]);
    assert_contains(&clash, &["`chaos_pause`", "give this rule another id"]);
}

#[test]
fn run_reports_when_a_chaos_fault_is_outside_the_protocol_guarantees() {
    let dual_write = "protocol=Outbox(publish: DualWrite(order: DatabaseFirst))";
    let run = ["run", "outbox/swarm@2", "--chaos", "--set", "faults=[]", "--set", dual_write];
    let output = Folder::new("chaos_exception").expect(1, &run);
    assert_contains(
        &output,
        &["setup If the service crashes after the commit and before publishing"],
    );
}

#[test]
#[ignore = "slow"]
fn the_chaos_aimed_flag_equals_the_scenario_setting_and_is_kept_in_suggested_commands() {
    let folder = folder("chaos_aimed");
    let sweep = folder.expect(1, &["sweep", "s.ron", "--chaos=aimed", "-n", "100", "-j", "1"]);
    let run = printed_command(&sweep, "run s.ron");
    let ["run", address, "--chaos=aimed"] = run[..] else { panic!("{run:?}") };
    let seed = address.strip_prefix("s.ron@").unwrap();
    let section = |settings| SCENARIO.replace("checks:", &format!("chaos: {settings}, checks:"));
    folder.write("aimed.ron", &section("(mode: Aimed)"));
    folder.write("broad.ron", &section("()"));
    let hash = |arguments: &[&str]| {
        let arguments = [&["run", "-f", "json", "--seed", seed], arguments].concat();
        let document: Value =
            serde_json::from_slice(&folder.command(&arguments).output().unwrap().stdout).unwrap();
        document.pointer("/0/trace_hash").expect("the output has a trace hash").clone()
    };
    let aimed = hash(&["--chaos=aimed", "s.ron"]);
    for same in [&["aimed.ron"][..], &["--chaos", "aimed.ron"], &["--chaos=aimed", "broad.ron"]] {
        assert_eq!(hash(same), aimed, "{same:?}");
    }
    assert_eq!(hash(&["--chaos", "s.ron"]), hash(&["broad.ron"]));
    // Some aimed seeds draw the broad faults, so one seed does not tell the modes apart.
    let sweep = |file| folder.command(&["sweep", file, "-n", "10", "-f", "json"]).output().unwrap();
    let counts =
        |file| serde_json::from_slice::<Value>(&sweep(file).stdout).unwrap()[0]["counts"].take();
    assert_ne!(counts("broad.ron"), counts("aimed.ron"));
    assert_contains(&folder.expect(2, &["run", "s.ron", "--chaos=aim"]), &["aimed"]);
}

#[test]
#[ignore = "slow"]
fn a_violation_found_with_aimed_chaos_is_explained_and_shrunk() {
    let folder = folder("chaos_aimed_workflow");
    let flags = ["--chaos=aimed", "--set", "faults=[]"];
    let sweep = ["sweep", "system/expired_lease", "-n", "100", "--set", "expect=Holds"];
    let sweep = folder.expect(1, &[&sweep[..], &flags].concat());
    let address = printed_command(&sweep, "run ")[1];
    let why = folder.expect(0, &[&["why", address, "--budget", "300"][..], &flags].concat());
    assert_contains(&why, &["injected by chaos: no violation", "--chaos=aimed"]);
    folder.expect(0, &[&["shrink", address, "-o", "small.ron"][..], &flags].concat());
    assert!(!folder.read("small.ron").contains("    chaos:"));
    assert_contains(&folder.expect(0, &["run", "small.ron"]), &["VIOLATED"]);
}

#[test]
#[ignore = "slow"]
fn a_sweep_recommends_aimed_chaos_if_broad_chaos_starves_the_workload() {
    let folder = Folder::new("chaos_starvation");
    let scenario = r#"Scenario(
        title: "One client, one service, one database",
        protocol: System(
            databases: {"db": (tables: {"orders": (key: "order")})},
            services: {"shop": (database: "db", handlers: [(on: Request("place"), do: [Insert("orders", {})])])},
        ),
        workload: Calls([(to: "shop.place", think: "90ms", until: "3s", fields: {"order": Unique})]),
        checks: [Rules({"once": AtMostOnce(event: "orders.inserted", per: "order")})],
        run: (for: "6s", quiet_tail: "3s"),
    )"#;
    folder.write("s.ron", scenario);
    let sweep =
        |flags: &[&str]| folder.expect(0, &[&["sweep", "s.ron", "-n", "20"], flags].concat());
    assert_contains(&sweep(&["--chaos"]), &["starve the workload", "--chaos=aimed"]);
    assert!(!sweep(&["--chaos=aimed"]).contains("starve"));
    assert!(
        !sweep(&["--chaos", "--set", "chaos.until=1ns", "--set", "weather=Measured"])
            .contains("starve")
    );
}
