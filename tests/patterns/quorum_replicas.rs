//! Quorum replication: refills, moves and purges in the checks of replicas and in the picture.
//!
//! ```text
//!   a move ──▶ the new homes are compared, and the former home is not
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
