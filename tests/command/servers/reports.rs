//! From a failing seed of a cluster to its story, its minimal scenario, its guard and its repair.
//!
//! They use the store's planted bugs, and the last test uses that of `new servers`.

use super::*;
use crate::programs::assert_contains;

const ONE_ITEM: &str = r#"Requests([(at: "500ms", ask: Append(key: 0, value: 7))])"#;
const STALL_AND_KILL: &str = r#"
    (id: "stall", when: At("400ms"), do: StallDisk(node: "store1", for: "300ms")),
    (id: "kill", when: At("600ms"), do: Crash(node: "store1", down: "100ms", disk: KeepCache))"#;
const POWER_FAILURE: &str =
    r#"(id: "power", when: At("600ms"), do: Crash(node: "store1", down: "100ms", sectors: []))"#;

impl Cluster {
    fn first_failing_seed(&self) -> String {
        let sweep = self.sweep(1, &["--chaos", "--max-failures=1"]);
        format!("s.ron@{}", sweep["failures"][0]["smallest_seed"].as_str().unwrap())
    }

    pub(super) fn replace(&self, file: &str, old: &str, new: &str) {
        let text = self.0.read(file);
        assert!(text.contains(old), "{text}");
        self.0.write(file, &text.replace(old, new));
    }
}

#[track_caller]
fn assert_in_order(screen: &str, parts: &[&str]) {
    let mut rest = screen;
    for part in parts {
        (_, rest) = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in:\n{screen}"));
    }
}

#[test]
fn a_story_has_the_answer_the_unfinished_write_and_the_crash() {
    let screen = Cluster::new("story", (1, "early_answer"), ONE_ITEM, STALL_AND_KILL).run(1, &[]);
    assert_in_order(
        &screen,
        &[
            "store1's disk stalled",
            "add the item 7 (o1) → succeeded",
            "store1 had answered ok, but a write to log, with the item 7, was stalled",
            "store1 was killed while a write to log, with the item 7,",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn a_story_follows_a_value_to_other_servers_and_names_the_write_that_a_crash_has_lost() {
    let screen = Cluster::new("trail", (2, "no_sync"), ONE_ITEM, POWER_FAILURE).run(1, &[]);
    assert_contains(&screen, &["store1 received the item 7 from store2"]);
    assert_in_order(
        &screen,
        &["store1 wrote the item 7 to log", "store1 lost power", "unsynced write of the item 7"],
    );
}

#[test]
#[ignore = "slow"]
fn a_segment_of_a_connection_that_a_crash_has_ended_is_not_received() {
    // The primary first sends the item on the old connection, which the backup resets.
    let faults = r#"
        (id: "cut", when: At("503ms"), do: Crash(node: "store2", down: "1ms")),
        (id: "power", when: At("1500ms"), do: Crash(node: "store1", down: "100ms", sectors: []))"#;
    let request = ONE_ITEM.replace("ask:", r#"node: "store1", ask:"#);
    let screen = Cluster::new("reset", (2, "no_sync"), &request, faults).run(1, &[]);
    assert_in_order(&screen, &["store2 logged the event follow", "store2 received the item 7"]);
}

#[test]
#[ignore = "slow"]
fn the_log_merges_output_requests_and_faults_in_the_order_of_time() {
    let cluster = Cluster::new("log", (1, "no_sync"), ONE_ITEM, POWER_FAILURE);
    cluster.run(1, &["--export", "log", "--report", "--out", "out"]);
    let read = |name| cluster.0.read(&format!("out/s/1/{name}"));
    let lines = [
        "listening with 0 entries",
        "client1 asked store1 to add the item 7 (o1)",
        "store1 add v0000007",
        "store1 lost power",
        "listening with",
        "0 items in the final check, without the item 7",
    ];
    assert_in_order(&read("log.txt"), &lines);
    assert_in_order(&read("report.html"), &[&["id=\"log-lines\""], &lines[..]].concat());
}

#[test]
#[ignore = "slow"]
fn a_failure_under_chaos_shrinks_and_its_guard_passes_only_with_the_repair() {
    for bug in ["no_sync", "early_answer"] {
        let cluster = Cluster::new(&format!("guard_{bug}"), (1, bug), ITEMS, "");
        let run = cluster.first_failing_seed();
        cluster.call(0, &["shrink", &run, "--chaos", "--guard", "-o", "guard.ron"]);
        let guard = cluster.0.read("guard.ron");
        assert!(guard.matches("ask: ").count() <= 2, "{guard}");
        assert!(guard.matches("do: ").count() <= 2, "{guard}");
        assert_contains(&cluster.call(1, &["run", "guard.ron"]), &["writes_kept"]);

        let repair = ["--set", "protocol.settings.bug=none"];
        cluster.call(0, &[&["sweep", "guard.ron", "-n5"], &repair[..]].concat());
    }
}

#[test]
#[ignore = "slow"]
fn why_names_the_needed_fault_and_the_listed_value_that_repairs_the_failure() {
    let cluster = Cluster::new("why", (1, "no_sync"), ITEMS, "");
    let alternatives = r#"alternatives: {"bug": ["early_answer", "none"]}, events:"#;
    cluster.replace("s.ron", "events:", alternatives);
    let screen = cluster.call(0, &["why", &cluster.first_failing_seed(), "--chaos"]);
    assert_contains(
        &screen,
        &[
            "without the crashes injected by chaos: no violation",
            "Fix (",
            r#"settings.bug = "none" instead of "no_sync""#,
        ],
    );
}

#[test]
#[ignore = "slow"]
fn why_rejects_a_value_that_passes_a_guard_by_refusing_most_writes() {
    let cluster = Cluster::new("why_quota", (1, "no_sync"), ITEMS, "");
    cluster.replace("s.ron", "events:", r#"alternatives: {"bug": ["quota"]}, events:"#);
    let run = cluster.first_failing_seed();
    cluster.call(0, &["shrink", &run, "--chaos", "--guard", "-o", "guard.ron"]);
    let screen = cluster.call(3, &["why", "guard.ron", "-v", "-o", "fixed.ron"]);
    assert_contains(&screen, &["rejected; it makes most operations fail"]);
}

#[test]
fn an_exit_is_told_with_the_complaint_before_its_stack_trace() {
    let cluster = Cluster::new("complaint", (1, "none"), ITEMS, "");
    let server = r"sleep 1; printf 'panic: torn\nmain()\n\ta.go:1\n\tb.go:2\n\tc.go:3\n'; exit 2";
    let driver = "while read -r _; do echo ok; done";
    let script = format!("if [ $SPLITBRAIN_ROLE = driver ]; then {driver}; else {server}; fi");
    cluster.0.write("node.sh", &script);
    let screen = traced::call(&cluster.0, 1, &["run", "s.ron", "--program", "sh node.sh"]);
    let parts = ["after printing `panic: torn`", r#"printed "panic: torn""#, "exited with code 2"];
    assert_in_order(&screen, &parts);
    assert!(!screen.contains("c.go"), "{screen}");
}

#[test]
fn alternatives_need_a_setting() {
    let cluster = Cluster::new("alternatives", (1, "none"), ITEMS, "");
    cluster.replace("s.ron", "events:", r#"alternatives: {"bugs": ["none"]}, events:"#);
    assert_contains(&cluster.run(2, &[]), &[r#""bugs" has alternatives, but no value"#]);
}

#[test]
#[ignore = "slow"]
fn a_replay_names_the_program_that_differs_from_the_recording() {
    let cluster = Cluster::new("replay", (1, "no_sync"), ONE_ITEM, POWER_FAILURE);
    let call = |code, arguments: &[&str]| {
        traced::call(&cluster.0, code, &[arguments, &["--program", "sh node.sh"]].concat())
    };
    let start = format!("exec '{}'\n", STORE.display());
    cluster.0.write("node.sh", &start);
    call(1, &["run", "s.ron", "--record", "s.run"]);
    assert!(!call(0, &["replay", "s.run"]).contains("another version"));

    cluster.0.write("node.sh", &format!("sleep 0.1\n{start}"));
    assert_contains(&call(5, &["replay", "s.run"]), &["another version of `node.sh`"]);
}

/// Returns the arguments of the commands in the starter's README.
fn commands_of(readme: &str) -> Vec<String> {
    let lines = readme.lines().filter_map(|line| line.strip_prefix("splitbrain "));
    lines.map(|line| line.split(" --program ").next().unwrap().to_owned()).collect()
}

/// Follows the README of a starter, whose `file` has a bug that `repair` removes.
fn follow_starter(flags: &[&str], file: &str, repair: fn(&str) -> String) {
    let folder = Folder::new(&format!("servers_starter_{file}"));
    folder.expect(0, &[&["new", "servers", "."], flags].concat());
    let call = |code, line: &str| {
        let arguments: Vec<_> = line.split(' ').chain(["--program", "sh node.sh"]).collect();
        folder.expect(code, &arguments)
    };
    let [sweep, shrink, ci] = &commands_of(&folder.read("README.md"))[..] else {
        panic!("the README has three commands");
    };
    let json: Value = serde_json::from_str(&call(1, &format!("{sweep} -f json"))).unwrap();
    call(0, &shrink.replace("SEED", json[0]["failures"][0]["smallest_seed"].as_str().unwrap()));

    let planted = folder.read(file);
    folder.write(file, &repair(&planted));
    call(0, &format!("{ci} -n 5"));

    folder.write(file, &planted);
    call(1, &format!("{ci} -n 5"));
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_starter_goes_from_its_failure_to_a_green_guard_by_the_commands_of_its_readme() {
    follow_starter(&[], "store.py", |planted| {
        let (publish, sync) =
            ("            self.publish(item)\n", "            os.fsync(self.file)\n");
        planted.replace(publish, "").replace(sync, &format!("{sync}{publish}"))
    });
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_starter_with_calls_does_so_too() {
    follow_starter(&["--calls"], "services.py", |planted| {
        planted.replace("kind text)", "kind text, unique (id, kind))")
    });
}
