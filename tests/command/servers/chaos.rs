//! The kinds of seeds of a cluster's chaos, and the law that a scenario can list the faults of each.
//!
//! ```text
//!   a failing seed ──▶ shrink --budget=1 ──▶ a scenario without chaos ──▶ the same violations
//! ```

use super::*;
use crate::{amount::amount, programs::assert_contains};
use std::collections::BTreeSet;

impl Cluster {
    fn run_json(&self, address: &str, flags: &[&str]) -> Value {
        let program = format!("'{}'", STORE.display());
        let arguments = [&["run", address, "-f", "json", "--program", &program], flags].concat();
        serde_json::from_slice(&traced::command(&self.0, &arguments).output().unwrap().stdout)
            .unwrap()
    }
}

/// Lists the words of each violation, which have its times.
fn witnesses(run: &Value) -> Vec<&Value> {
    let checks = run[0]["checks"].as_array().unwrap().iter();
    checks.filter(|it| it["verdict"] == "violated").map(|it| &it["witness"]["sentence"]).collect()
}

fn fired_faults(sweep: &Value) -> BTreeSet<&str> {
    let rules = sweep["counts"]["rules"].as_object().unwrap().iter();
    let fired = rules.filter(|(_, counts)| counts["fired"] != 0);
    fired.map(|(id, _)| id.trim_end_matches(":(discarded)")).collect()
}

#[test]
#[ignore = "slow"]
fn the_first_script_of_shrink_repeats_the_failure_of_each_kind_of_seed() {
    let mut remainders = BTreeSet::new();
    for (bug, workload) in [("no_sync", ITEMS), ("local_reads", REGISTERS)] {
        let cluster = Cluster::new(&format!("scripted_{bug}"), (2, bug), workload, "");
        cluster.replace("s.ron", r#"for: "2s""#, r#"for: "4s", quiet_tail: "1s""#);
        for seed in 1..=amount(24, 48) {
            let address = format!("s.ron@{seed}");
            let drawn = cluster.run_json(&address, &["--chaos"]);
            if witnesses(&drawn).is_empty() {
                continue;
            }
            let file = format!("script_{seed}.ron");
            cluster.call(0, &["shrink", &address, "--chaos", "--budget=1", "-o", &file]);
            assert_eq!(witnesses(&cluster.run_json(&file, &[])), witnesses(&drawn), "{bug}@{seed}");
            assert!(!cluster.0.read(&file).contains("chaos: "));
            remainders.insert(seed % 6);
        }
    }
    assert_eq!(remainders.len(), 6, "each kind of seed has failed");
}

#[test]
#[ignore = "slow"]
fn the_seeds_take_turns_and_a_sweep_counts_the_failures_of_each_kind() {
    let cluster = Cluster::new("kinds", (2, "no_sync"), ITEMS, "");

    let sweep = cluster.sweep(1, &["--chaos", "-n6"]);

    let kinds = sweep["seed_kinds"].as_object().unwrap();
    assert!(kinds.keys().eq(["aimed crashes", "isolations", "outages"]), "{sweep}");
    let sum = |name: &str| kinds.values().map(|it| it[name].as_u64().unwrap()).sum::<u64>();
    assert_eq!((sum("seeds"), sum("failing").into()), (6, sweep["counts"]["failing"].clone()));
    assert_eq!(kinds["isolations"]["failing"], 0, "a pause or a partition loses no write");
}

#[test]
#[ignore = "slow"]
fn a_sweep_names_a_new_failure_before_it_ends() {
    let cluster = Cluster::new("announced", (1, "no_sync"), ITEMS, "");
    let screen = cluster.call(1, &["sweep", "s.ron", "--chaos", "-n12"]);
    assert_contains(
        &screen,
        &["s.ron: seed ", " fails: writes_kept: ", "with aimed crashes failed"],
    );
}

#[test]
#[ignore = "slow"]
fn a_kind_of_seed_whose_faults_are_switched_off_has_outages() {
    let cluster = Cluster::new("switched_off", (2, "no_sync"), ITEMS, "");
    let sweep = cluster
        .sweep(0, &["-n12", "--set", "chaos=(crash: false, pause: false, partition: false)"]);
    assert!(sweep["seed_kinds"].as_object().unwrap().keys().eq(["outages"]), "{sweep}");
    assert_eq!(fired_faults(&sweep), ["chaos_disk_stall", "chaos_process_crash"].into());
}

#[test]
#[ignore = "slow"]
fn an_isolation_hits_the_server_that_has_last_logged_an_event() {
    let cluster = Cluster::new("isolated", (2, "none"), ITEMS, "");
    cluster.replace("s.ron", r#""start": "listening with {count} entries", "#, "");
    cluster.replace("s.ron", r#", "maintenance": "maintenance: {name}""#, "");
    let flags = ["--set", "chaos=(partition: false)", "--set", "run.for=20s", "--trace"];

    let trace = cluster.call(0, &[&["run", "s.ron@6"], &flags[..]].concat());

    let pauses = |server| trace.matches(&format!("{server} pauses")).count();
    assert!(3 <= pauses("store2"), "{trace}");
    assert_eq!(pauses("store1"), 0, "only the backup logs `following`: {trace}");
}

#[test]
#[ignore = "slow"]
fn an_exempt_role_gets_no_fault() {
    let cluster = Cluster::new("exempt", (1, "no_sync"), ITEMS, "");
    cluster.replace("s.ron", r#"{"store": 1}"#, r#"{"store": 1, "idle": 1}, serving: ["store"]"#);
    let sweep_without = |role, code| {
        cluster.sweep(code, &["-n12", "--set", &format!("chaos=(exempt: [\"{role}\"])")])
    };

    assert!(fired_faults(&sweep_without("store", 0)).contains("chaos_crash"));
    assert_eq!(violated(&sweep_without("idle", 1)), ["writes_kept"]);
}

#[test]
#[ignore = "slow"]
fn an_exempt_role_loses_none_of_its_segments() {
    let cluster = Cluster::new("exempt_segments", (2, "none"), ITEMS, "");
    cluster.replace("s.ron", r#"{"store": 2}"#, r#"{"store": 2, "idle": 1}, serving: ["store"]"#);
    let loses_segments_without = |role| {
        let chaos = format!("chaos=(loss: true, exempt: [\"{role}\"])");
        fired_faults(&cluster.sweep(0, &["-n24", "--set", &chaos])).contains("chaos_loss")
    };

    assert!(loses_segments_without("idle"));
    assert!(!loses_segments_without("store"));
}

#[test]
#[ignore = "slow"]
fn a_seed_of_chaos_has_the_whole_quiet_tail() {
    let cluster = Cluster::new("tail", (1, "none"), ITEMS, "");
    cluster.replace("s.ron", r#"for: "2s""#, r#"for: "12s", quiet_tail: "10s""#);
    for seed in 1..=6 {
        let screen = cluster.call(0, &["run", &format!("s.ron@{seed}"), "--chaos"]);
        let (length, _) = screen.split_once("s simulated").unwrap();
        let seconds: f64 = length.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(12.0 <= seconds, "{screen}");
    }
}

#[test]
fn exempt_roles_must_exist_and_leave_a_server() {
    let cluster = Cluster::new("exempt_errors", (1, "none"), ITEMS, "");
    let error = |roles: &str| cluster.run(2, &["--set", &format!("chaos=(exempt: {roles})")]);
    assert_contains(&error(r#"["stor"]"#), &["there is no role `stor`", "the roles are `store`"]);
    assert_contains(&error(r#"["store"]"#), &["all roles are exempt"]);
}

#[test]
#[ignore = "slow"]
fn a_trigger_with_a_topic_counts_only_the_segments_of_that_request() {
    let requests = r#"Requests([
        (at: "500ms", node: "store1", ask: Append(key: 0, value: 7)),
        (at: "1500ms", node: "store1", ask: Append(key: 0, value: 8))])"#;
    let fault = r#"(id: "f", when: After(event: Send("Data"), node: "store1", topic: 2), do: Crash(node: Actor, down: "10ms", sectors: []))"#;
    let cluster = Cluster::new("topic", (2, "no_sync"), requests, fault);
    assert_contains(
        &cluster.run(1, &[]),
        &["store1 lost power just after it had sent the item 8 to store2,"],
    );
}
