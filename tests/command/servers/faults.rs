//! What each scripted fault does to real processes, and the moments that it can follow.
//!
//! Each test has a control, in which the same fault does no harm.

use super::*;
use crate::programs::assert_contains;

const ONE_ITEM: &str = r#"Requests([(at: "500ms", ask: Append(key: 0, value: 7))])"#;

fn crash(when: &str, node: &str, disk: &str) -> String {
    format!(
        r#"(id: "crash", when: {when}, do: Crash(node: {node}, down: "100ms", disk: {disk}, sectors: None))"#
    )
}

#[test]
fn a_power_failure_loses_what_is_not_synced_and_a_kill_does_not() {
    let with =
        |name, disk| Cluster::new(name, (1, "no_sync"), ITEMS, &crash(r#"At("1s")"#, "Any", disk));
    assert_eq!(violated(&with("power", "Keep").sweep(1, &["-n3"])), ["writes_kept"]);
    assert_contains(&with("kill", "KeepCache").run(0, &[]), &["seen `start` 2 times"]);
}

#[test]
fn a_crash_after_an_answer_finds_a_write_that_a_stalled_disk_still_holds() {
    let stall = r#"(id: "stall", when: At("400ms"), do: StallDisk(node: "store1", for: "300ms"))"#;
    let faults =
        format!("{stall}, {}", crash(r#"After(event: Step("answer"))"#, "Actor", "KeepCache"));
    let screen = Cluster::new("early", (1, "early_answer"), ONE_ITEM, &faults).run(1, &[]);
    assert_contains(&screen, &["writes_kept: the item 7 was acknowledged", "missing on store1"]);
    Cluster::new("late", (1, "none"), ONE_ITEM, &faults).run(0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_crash_can_follow_a_stall_and_then_precedes_its_call() {
    let stall =
        r#"(id: "stall", when: After(event: Request), do: StallDisk(node: Actor, for: "50ms"))"#;
    let faults =
        format!("{stall}, {}", crash(r#"After(event: Step("stall"))"#, "Actor", "KeepCache"));
    let cluster = Cluster::new("stall", (1, "early_answer"), ONE_ITEM, &faults);
    // A calm script has no other stalls.
    let screen = cluster.run(1, &["--set", "script=(otherwise: Calm)"]);
    assert_contains(&screen, &["writes_kept", "0.55"]);
}

#[test]
fn a_partition_can_isolate_the_node_that_has_last_logged_an_event() {
    let isolate = r#"(id: "cut", when: At("500ms"), do: Partition(groups: [Last("follow"), Rest], for: "1s"))"#;
    let screen = Cluster::new("last_side", (2, "local_reads"), REGISTERS, isolate).run(1, &[]);
    assert_contains(&screen, &["a stale read", "a partition separated store2 from store1"]);
}

#[test]
#[ignore = "slow"]
fn last_is_a_target_and_a_rule_without_such_a_node_does_not_fire() {
    let cluster = Cluster::new(
        "last_target",
        (2, "none"),
        ITEMS,
        &crash(r#"At("1s")"#, r#"Last("follow")"#, "Keep"),
    );
    assert_contains(&cluster.run(0, &["--verbose"]), &["`start` 3 times", "`follow` 2 times"]);
    let screen = cluster.run(2, &["--set", r#"faults[0].do.node=Last("maintenance")"#]);
    assert_contains(&screen, &["`start` 2 times", "`crash` never fired", "the event of `Last`"]);
}

#[test]
#[ignore = "slow"]
fn a_kill_closes_connections_and_a_power_failure_leaves_them_silent() {
    let with = |name, disk| {
        Cluster::new(name, (2, "no_heartbeat"), ITEMS, &crash(r#"At("1s")"#, r#""store1""#, disk))
    };
    with("closed", "KeepCache").run(0, &[]);
    let screen = with("silent", "Keep").run(1, &[]);
    assert_contains(
        &screen,
        &["recovers: the cluster had not recovered by 12.", "`store2 list` lacked `final"],
    );
}

#[test]
#[ignore = "slow"]
fn a_paused_server_still_accepts_connections_and_a_killed_one_refuses_them() {
    let outcomes = |name, fault: &str| {
        let faults = format!(r#"(id: "f", when: At("400ms"), do: {fault})"#);
        let requests = r#"Requests([(at: "300ms", ask: Write(key: 0, value: 1)), (at: "500ms", ask: Read(key: 0))])"#;
        Cluster::new(name, (1, "none"), requests, &faults).run(0, &[])
    };
    assert_contains(&outcomes("paused", r#"Pause(node: Any, for: "1s")"#), &["2 succeeded"]);
    assert_contains(
        &outcomes("killed", r#"Crash(node: Any, down: "1s", disk: KeepCache)"#),
        &["1 failed"],
    );
}

#[test]
#[ignore = "slow"]
fn a_driver_is_its_client_in_a_partition_and_not_one_of_the_rest() {
    let cut = |groups| {
        format!(r#"(id: "cut", when: At("400ms"), do: Partition(groups: {groups}, for: "1s"))"#)
    };
    let requests = r#"Requests([(at: "300ms", node: "store1", ask: Write(key: 0, value: 1)), (at: "500ms", node: "store1", ask: Read(key: 0))])"#;
    let screen =
        Cluster::new("clients", (2, "none"), requests, &cut("[Clients, Rest]")).run(0, &[]);
    assert_contains(&screen, &["1 succeeded, 1 failed"]);
    let screen =
        Cluster::new("rest", (2, "none"), requests, &cut(r#"[["store1"], Rest]"#)).run(0, &[]);
    assert_contains(&screen, &["2 succeeded"]);
}

#[test]
#[ignore = "slow"]
fn an_exit_after_a_fault_of_the_disk_is_a_restart_and_any_other_is_a_violation() {
    for (name, fault) in [
        ("failed_sync", r#"FailForce(node: Any, down: "100ms")"#),
        ("full", r#"BadDisk(node: Any, how: Full, for: "1s")"#),
    ] {
        // The first write needs a block.
        let faults = format!(r#"(id: "disk", when: At("400ms"), do: {fault})"#);
        let requests = r#"Requests([(at: "500ms", ask: Append(key: 0, value: 1)), (at: "1700ms", ask: Append(key: 0, value: 2))])"#;
        let screen = Cluster::new(name, (1, "none"), requests, &faults).run(0, &[]);
        assert_contains(&screen, &["`start` 2 times", "1 succeeded"]);
    }
    let power = crash(r#"After(event: Step("stall"), nth: 3)"#, "Actor", "Keep");
    let power = format!(
        r#"{power}, (id: "sync", when: EachForce(chance: "20%"), do: Crash(node: Actor, down: "10ms"))"#
    );
    let cluster = Cluster::new("torn", (1, "strict_log"), ITEMS, &power);
    let sweep = cluster.sweep(1, &["-n20", "--max-failures=1"]);
    assert_eq!(violated(&sweep), ["no_exits", "recovers"]);
    let sentence = sweep["failures"][0]["sentence"].as_str().unwrap();
    assert_contains(
        sentence,
        &["store1 exited with code 1", "after printing `the log is corrupt`"],
    );
}

#[test]
#[ignore = "slow"]
fn a_cluster_that_has_lost_a_server_for_good_or_stores_nothing_proves_nothing() {
    let gone = r#"(id: "gone", when: At("1s"), do: Crash(node: "store1", down: "forever"))"#;
    let screen = Cluster::new("gone", (2, "none"), ITEMS, gone).run(3, &[]);
    assert_contains(&screen, &["a server is down for good"]);
    let reads =
        Cluster::new("reads", (1, "none"), r#"Registers(think: "100ms", reads: "100%")"#, "");
    assert_contains(&reads.run(3, &[]), &["no write of a client has succeeded"]);
    let screen = reads.call(3, &["sweep", "s.ron", "-n2"]);
    assert_contains(&screen, &["no write has succeeded in 2 of 2 seeds"]);
}

#[test]
#[ignore = "slow"]
fn requests_for_maintenance_come_at_listed_times_or_after_drawn_operations() {
    let cluster = Cluster::new("admin", (2, "none"), ONE_ITEM, "");
    let run = |code, set| cluster.run(code, &["--set", set]);
    let listed =
        r#"protocol.admin_at=[(name: "a", at: "0s"), (name: "b", at: "1s", to: "store2")]"#;
    assert_contains(
        &run(0, listed),
        &["1 sent by clients", "`admin` 3 times", "`maintenance` 3 times"],
    );
    assert_contains(
        &run(0, r#"protocol.admin=[(name: "a", chance: "100%")]"#),
        &["`admin` 1 time"],
    );
    assert_contains(&run(0, r#"protocol.admin=[(name: "a", chance: "0%")]"#), &["`admin` 0 times"]);
    let elsewhere = r#"protocol.admin_at=[(name: "a", at: "1s", to: "store3")]"#;
    assert_contains(&run(2, elsewhere), &[r#""store3" is no server"#]);
}
