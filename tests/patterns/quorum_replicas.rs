//! Quorum replication: refills, moves and purges in the checks of replicas and in the picture.
//!
//! ```text
//!   a move ──▶ the new homes are compared, and the former home is not
//!   a write that replaces a tombstone ──▶ reaches the home that missed both
//!   a sloppy read ──▶ no deleted value stays at a fallback, or returns from it
//!   a refill, a purge ──▶ marks in the space-time diagram
//! ```

use crate::pattern::{Pattern, violates};
use splitbrain::{
    base::ids::Seed,
    engine::observe::trace::Recording,
    report::space_time::{SpaceTimeOptions, space_time},
};

const QUORUM: Pattern = Pattern { folder: "quorum" };

#[test]
fn after_a_move_the_target_must_agree_and_the_former_home_need_not() {
    let disagrees_without = |node: &str| {
        let lose = format!(
            r#"[(id: "lost", when: Before(event: Send("Store"), peer: "{node}"), do: Lose)]"#
        );
        let overrides = [
            ("workload", r#"Requests([(at: "500ms", ask: Write(key: 0, value: 1))])"#),
            ("faults", &lose),
            ("checks", "[ReplicasAgree]"),
            ("run", r#"(for: "2s", quiet_tail: "1s")"#),
        ];
        let plan = QUORUM.scenario("a_write_misses_a_move_repaired", &overrides);
        violates("replicas_agree", &plan.runner().judge(Seed(1)).1)
    };
    assert!(disagrees_without("r4"));
    assert!(!disagrees_without("r1"));
}

#[test]
fn a_home_that_misses_a_delete_and_the_next_write_loses_the_deleted_value() {
    let workload = r#"Requests([
        (at: "0s", node: "r1", ask: Write(key: 0, value: 7)),
        (at: "200ms", node: "r1", ask: Delete(key: 0)),
        (at: "300ms", node: "r1", ask: Write(key: 0, value: 8)),
    ])"#;
    let faults = r#"[
        (id: "island", when: At("100ms"), do: Cut(groups: [Nodes(["r3"]), Rest], for: "800ms")),
        (id: "restarts", when: At("500ms"), do: Crash(node: Node("r1"), down: "10ms")),
        (id: "again", when: At("600ms"), do: Crash(node: Node("r2"), down: "10ms")),
    ]"#;
    for order in ["VersionVectors", "ClientClock"] {
        let keeps_value = |purge: &str| {
            let protocol = format!(r#"Quorum(order: {order}, deadline: "100ms", purge: {purge})"#);
            let overrides = [
                ("protocol", protocol.as_str()),
                ("ablate", "[]"),
                ("workload", workload),
                ("faults", faults),
            ];
            let plan = QUORUM.scenario("a_hint_outlives_a_purge", &overrides);
            violates("stays_deleted", &plan.runner().judge(Seed(1)).1)
        };
        assert!(keeps_value("Never"), "{order}");
        assert!(!keeps_value("AfterRepair"), "{order}");
    }
}

/// Two homes and the fallbacks r3 and r4. A read needs one response, and repairs the others later.
const SLOPPY: &str = r#"Quorum(n: 2, r: One, w: One, spares: 2, order: VersionVectors,
    read_repair: Asynchronous, handoff: Every("600ms"), quorum: Sloppy)"#;

/// Returns whether a value is back after a write at 0 s and two further requests, all at r4.
fn sloppy_read_revives(requests: &str, faults: &str, more: &[(&str, &str)]) -> bool {
    let write = r#"(at: "0s", node: "r4", ask: Write(key: 0, value: 7))"#;
    let workload = format!("Requests([{write}, {requests}])");
    let setup = [
        ("protocol", SLOPPY),
        ("ablate", "[]"),
        ("workload", &workload),
        ("faults", faults),
        ("run", r#"(for: "6s", quiet_tail: "3s")"#),
    ];
    let plan = QUORUM.scenario("a_hint_outlives_a_purge", &[&setup, more].concat());
    violates("stays_deleted", &plan.runner().judge(Seed(1)).1)
}

#[test]
fn a_fallback_that_a_sloppy_read_has_repaired_keeps_no_deleted_value() {
    let requests = r#"(at: "100ms", node: "r4", ask: Read(key: 0)),
                      (at: "1500ms", node: "r4", ask: Delete(key: 0))"#;
    let faults = r#"[(id: "read", when: At("90ms"),
                      do: CutOneWay(from: Nodes(["r2"]), to: Nodes(["r4"]), for: "100ms"))]"#;
    assert!(!sloppy_read_revives(requests, faults, &[]));
    assert!(!sloppy_read_revives(requests, faults, &[("protocol.purge", "AfterRepair")]));
    assert!(sloppy_read_revives(requests, faults, &[("version", "7")]));
}

#[test]
fn a_sloppy_read_of_an_old_hint_does_not_undo_a_purge() {
    let requests = r#"(at: "200ms", node: "r4", ask: Delete(key: 0)),
                      (at: "500ms", node: "r4", ask: Read(key: 0))"#;
    let faults = r#"[
        (id: "hint", when: At("0s"), do: Cut(groups: [Nodes(["r2"]), Nodes(["r4"])], for: "80ms")),
        (id: "read", when: At("490ms"),
         do: CutOneWay(from: Nodes(["r4"]), to: Nodes(["r1", "r2"]), for: "500ms")),
    ]"#;
    let purge = ("protocol.purge", "AfterRepair");
    assert!(!sloppy_read_revives(requests, faults, &[purge]));
    assert!(sloppy_read_revives(requests, faults, &[purge, ("ablate", r#"["DrainHints"]"#)]));
}

#[test]
fn the_space_time_diagram_marks_refills_and_purges() {
    let diagram = |name: &str| {
        let run = QUORUM.scenario(name, &[]).runner().run(Seed(1), Recording::Full);
        space_time(&run, SpaceTimeOptions::default())
    };
    let refill = diagram("a_refill_copies_from_a_stale_replica");
    assert_eq!(refill.matches(r#"class="refill""#).count(), 1);
    assert!(refill.contains("refill from r3"));
    let purge = diagram("a_hint_outlives_a_purge");
    assert_eq!(purge.matches("purge of the tombstone of key 0").count(), 3);
    assert!(!purge.contains(r#"class="refill""#));
}

#[test]
fn the_fallback_of_a_sloppy_quorum_purges_the_tombstone_like_the_three_homes() {
    for (quorum, purges) in [("Strict", 3), ("Sloppy", 4)] {
        let overrides = [("protocol.quorum", quorum), ("ablate", "[]")];
        let plan = QUORUM.scenario("a_hint_outlives_a_purge", &overrides);
        let run = plan.runner().run(Seed(1), Recording::Full);
        let diagram = space_time(&run, SpaceTimeOptions::default());
        assert_eq!(diagram.matches("purge of the tombstone of key 0").count(), purges, "{quorum}");
    }
}
