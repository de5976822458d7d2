//! Crashes of a process whose page cache survives (`disk: KeepCache`).
//!
//! ```text
//!   force … process crash ──▶ recovery syncs, replays, publishes ──▶ a power failure loses nothing
//! ```

use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry},
};

/// Runs seeds 1 to `seeds`. Asserts that none violates a property, and that in at least one of them
/// every fault takes effect.
fn assert_holds(scenario: &str, seeds: u64) {
    let plan = load(&Registry::built_in(), "process_crash", &EditedText::new(scenario));
    let plan = plan.unwrap_or_else(|error| panic!("{:#?}", error.mistakes));
    let mut runner = plan.runner();
    let mut has_all_faults = false;
    for seed in 1..=seeds {
        let run = runner.run(Seed(seed), Recording::HashOnly);
        has_all_faults |= run.rules.iter().all(|rule| rule.counts.effects > 0);
        for check in &run.judgements {
            assert!(!matches!(check.verdict, Verdict::Violated(_)), "seed {seed}: {check:?}");
        }
    }
    assert!(has_all_faults, "all faults must take effect together in some seed");
}

#[test]
fn checks_see_an_event_whose_fsync_was_interrupted() {
    assert_holds(
        r#"Scenario(
            title: "a process crash during a force",
            protocol: Cqrs(place: SameDatabase),
            network: (latency: Fixed("2ms"), client: (latency: Fixed("2ms"))),
            disk: (force: Fixed("1ms")),
            workload: Requests([
                (at: "0s", client: 2, op: 2, node: "store", ask: Open(account: 1)),
                (at: "0s", client: 2, op: 118, node: "store", ask: Deposit(account: 1, amount: 10)),
                (at: "0s", client: 2, op: 130, node: "store", ask: Read(key: 1)),
            ]),
            patience: "100ms",
            clients: (timeout: "40ms", attempts_max: 5, retry: Immediate, server: Same),
            faults: [
                (id: "process", when: After(event: Request, node: "store", topic: 118), do: Crash(node: Actor, down: "0s", disk: KeepCache)),
            ],
            script: (
                otherwise: Calm,
            ),
            checks: [ReadModels, Progress],
            expect: Holds,
            run: (for: "150ms"),
        )"#,
        1,
    );
}

#[test]
fn checks_see_a_write_whose_fsync_was_interrupted() {
    assert_holds(
        r#"Scenario(
            title: "a process crash during a force",
            protocol: SoftDelete(),
            network: (latency: Fixed("2ms"), client: (latency: Fixed("2ms"))),
            disk: (force: Fixed("1ms")),
            workload: Requests([
                (at: "0s", client: 4, op: 1, node: "server", ask: Write(key: 2, value: 3000070)),
                (at: "0s", client: 7, op: 2, node: "server", ask: Write(key: 2, value: 6000071)),
            ]),
            patience: "1s",
            faults: [
                (id: "process", when: After(event: Request, node: "server", topic: 2), do: Crash(node: Actor, down: "0s", disk: KeepCache)),
            ],
            script: (
                otherwise: Calm,
            ),
            checks: [SoftDeletes, ReplicasAgree, Progress],
            expect: Holds,
            run: (for: "9s", quiet_tail: "7.8s"),
        )"#,
        1,
    );
}

#[test]
fn a_record_published_after_a_process_crash_is_not_lost() {
    assert_holds(
        r#"Scenario(
            title: "a process crash during a force",
            protocol: DataSync(),
            network: (latency: Fixed("2ms")),
            workload: Requests([
                (at: "0s", node: "owner", ask: Write(key: 6, value: 2)),
                (at: "200ms", client: 2, node: "owner", ask: Read(key: 6)),
                (at: "500ms", client: 2, node: "owner", ask: Read(key: 6)),
            ]),
            faults: [
                (id: "process", when: After(event: Request, node: "owner"), do: Crash(node: Actor, down: "1ms", disk: KeepCache)),
                (id: "power", when: At("300ms"), do: Crash(node: Node("owner"), down: "1ms", keeps: 0)),
            ],
            checks: [Copy],
            expect: Holds,
            run: (for: "3s", quiet_tail: "2s"),
        )"#,
        1,
    );
}

#[test]
#[ignore = "slow"]
fn a_journal_syncs_the_files_that_it_recovers() {
    for (settings, seeds) in [("seal: Never", 100), ("", 700)] {
        let scenario = format!(
            r#"Scenario(
                title: "process crashes and power failures",
                protocol: Wal({settings}),
                network: (latency: Fixed("300us")),
                disk: (force: Fixed("2ms")),
                workload: Registers(clients: 3, think: "4ms", keys: 3, until: "100ms"),
                patience: "20ms",
                faults: [
                    (id: "process", when: Times(count: (3, 3), within: ("10ms", "100ms")),
                        do: Crash(node: Node("p"), down: "1ms", disk: KeepCache)),
                    (id: "power", when: Times(count: (3, 3), within: ("10ms", "100ms")),
                        do: Crash(node: Node("p"), down: "1ms")),
                ],
                checks: [Recovery, Linearizable, Progress],
                run: (for: "600ms", quiet_tail: "400ms"),
            )"#
        );
        assert_holds(&scenario, seeds);
    }
}
