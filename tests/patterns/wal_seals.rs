//! The write-ahead log's seals: recovery detects bit rot in a change that a node has exposed.
//!
//! The controls run in model version 4, which lacks these corrections.

use crate::amount::amount;
use crate::pattern::{check_seeds, is_violated, plan, scenario, violates};
use splitbrain::{
    base::ids::Seed,
    engine::{
        events::{facts::Fact, signal::SignalKind},
        observe::trace::Recording,
    },
    scenario::run::Run,
};

/// Writes are rare, so that bit rot often hits a log whose only change is its unsealed tail.
const SHORT_LOG_WITH_FAILOVER: &str = r#"Scenario(
    title: "WAL: bit rot in a short log, with failover",
    protocol: Wal(
        seal: BeforeAcknowledge,
        checkpoint: Never,
        standby: Synchronous,
        ship_interval: "10ms",
        takeover: After(silence: "40ms", lease: "25ms"),
    ),
    network: (latency: LogUniform("200us", "3ms")),
    disk: (force: Uniform("300us", "4ms")),
    workload: Registers(clients: 2, think: "60ms", keys: 2, reads: "60%", until: "300ms"),
    patience: "50ms",
    faults: [
        (id: "cut_effects", when: EachEffect(chance: "1%"), do: Crash(node: Actor, down: "1ms..100ms")),
        (id: "crashes", when: Times(count: (2, 8), within: ("0s", "300ms")), do: Crash(node: Any, down: "1ms..100ms")),
        (id: "full", when: Times(count: (0, 4), within: ("0s", "300ms")), do: BadDisk(node: Any, how: Full, for: "10ms..80ms")),
        (id: "rot", when: Times(count: (1, 3), within: ("0s", "300ms")), do: BadDisk(node: Any, how: Rots())),
    ],
    budget: Unlimited,
    checks: [Recovery, Shipping, Linearizable],
    run: (for: "600ms", quiet_tail: "250ms"),
)"#;

/// Only version 4 finishes this recovery before it has sealed the write.
const UNSEALED_READ_ON_A_FULL_DISK: &str = r#"Scenario(
    title: "a read of an unsealed change on a full disk",
    version: 4,
    protocol: Wal(acknowledge: EachCommit, seal: BeforeAcknowledge, checkpoint: Never),
    network: (latency: Fixed("1ms")),
    disk: (force: Fixed("2ms")),
    workload: Requests([(at: "0s", ask: Write(key: 1, value: 7)), (at: "20ms", client: 2, ask: Read(key: 1))]),
    patience: "200ms",
    faults: [
        (id: "crash", when: At("5ms"), do: Crash(node: Node("p"), down: "5ms", sectors: [0])),
        (id: "full", when: At("8ms"), do: BadDisk(node: Node("p"), how: Full, for: "50ms")),
    ],
    checks: [Recovery, Linearizable],
    run: (for: "300ms"),
)"#;

const CRASH_IN_A_ROTATION: &str = r#"Scenario(
    title: "bit rot in a full segment, and a crash before the next one is complete",
    protocol: Wal(acknowledge: Group(window: "40ms"), checkpoint: Never, segment_bytes: 512),
    network: (latency: Fixed("1ms")),
    disk: (force: Fixed("1ms")),
    workload: Registers(clients: 12, think: "0s", keys: 4, reads: "0%", until: "10ms"),
    patience: "60ms",
    faults: [
        (id: "rot", when: At("3500us"), do: BadDisk(node: Node("p"), how: Rots(file: "log", sector: 0))),
        (id: "crash", when: At("4500us"), do: Crash(node: Node("p"), down: "1ms", cut: Boundary)),
    ],
    checks: [Recovery],
    run: (for: "100ms"),
)"#;

fn has_refusal(run: &Run) -> bool {
    run.signals.iter().any(|signal| matches!(signal.what, SignalKind::Stated(_, Fact::Refuses(_))))
}

#[test]
fn recovery_waits_for_space_to_seal_its_tail() {
    for (path, seed) in
        [("wal/a_full_disk_leaves_the_tail_unsealed", 1), ("wal/swarm", 3_796_751_077)]
    {
        let run_in = |version| {
            let overrides = [("protocol.seal", "BeforeAcknowledge"), ("version", version)];
            scenario(path, &overrides).runner().run(Seed(seed), Recording::Full)
        };
        assert!(violates("recovery.idempotent", &run_in("4").judgements), "{path}");

        let corrected = run_in("5");
        assert!(!corrected.judgements.iter().any(is_violated), "{:?}", corrected.judgements);
        assert!(has_refusal(&corrected), "{path}");
    }
}

#[test]
fn a_promoted_standby_keeps_every_exposed_change_under_random_faults() {
    let seeds = amount(300, 3_000);
    for acknowledge in [r#"Group(window: "1ms")"#, "EachCommit"] {
        let overrides = [("protocol.acknowledge", acknowledge)];
        let held = check_seeds(&plan("failover", SHORT_LOG_WITH_FAILOVER, &overrides), seeds);
        held.assert_effective(4, seeds / 10);
    }

    let earlier = plan("failover", SHORT_LOG_WITH_FAILOVER, &[("version", "4")]);
    assert!(violates("recovery.idempotent", &earlier.runner().judge(Seed(262)).1));
    assert!(violates("recovery.acknowledged", &earlier.runner().judge(Seed(276)).1));
}

#[test]
fn a_sealing_standby_makes_progress_under_random_faults() {
    let seeds = amount(30, 500);
    for acknowledge in [r#"Group(window: "0s")"#, "EachCommit"] {
        let overrides =
            [("protocol.acknowledge", acknowledge), ("protocol.seal", "BeforeAcknowledge")];
        check_seeds(&scenario("wal/swarm_standby", &overrides), seeds);
    }
}

#[test]
fn a_read_under_each_commit_waits_until_there_is_space_for_its_seal() {
    let plan = plan("full_disk", UNSEALED_READ_ON_A_FULL_DISK, &[]);
    let run = plan.runner().run(Seed(1), Recording::Full);

    assert!(!run.judgements.iter().any(is_violated), "{:?}", run.judgements);
    let full_disk = run.rules.iter().find(|rule| rule.id == "full").expect("the rule exists");
    assert!(full_disk.counts.effects > 10, "the seal must be retried: {:?}", full_disk.counts);
    assert!(run.waiting.is_empty(), "{:?}", run.waiting);
}

#[test]
fn a_refusal_is_justified_by_the_sync_of_an_interrupted_rotation() {
    let run_in = |version| {
        let plan = plan("rotation", CRASH_IN_A_ROTATION, &[("version", version)]);
        plan.runner().run(Seed(1), Recording::Full)
    };
    assert!(violates("recovery.refusal", &run_in("4").judgements));

    let corrected = run_in("5");
    assert!(has_refusal(&corrected));
    assert!(!corrected.judgements.iter().any(is_violated), "{:?}", corrected.judgements);
}
