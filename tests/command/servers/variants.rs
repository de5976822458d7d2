//! The law: a correct cluster passes, however slow it is within `recovers_within`.
//!
//! ```text
//!   tests/servers/list.c with a drawn style, lag and network ──▶ passes under chaos
//!   the same with one mistake that Linux would punish ─────────▶ does not pass
//! ```

use super::*;
use crate::{
    amount::{amount, seed_range},
    programs::assert_contains,
};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

const STYLES: [&str; 5] = ["loop", "workers", "supervised", "shared_port", "sendfile"];
const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Servers(
        roles: {"db": 2},
        settings: {"style": "loop", "lag_ms": 1500, "poll_ms": 300, "padding": 0, "bug": "none"},
        recovers_within: "20s",
    ),
    workload: Appends(clients: 2, rate: "5/s"),
    run: (for: "3s"),
)"#;

fn with_list(name: &str) -> Folder {
    let folder = Folder::new(&format!("servers_{name}"));
    folder.write("s.ron", SCENARIO);
    traced::compile(&folder, "servers/list.c");
    folder
}

#[track_caller]
fn call(folder: &Folder, code: i32, command: &[&str], sets: &[String]) -> String {
    let mut arguments = [command, &["s.ron", "--program", "./list"]].concat();
    arguments.extend(sets.iter().flat_map(|set| ["--set", set]));
    traced::call(folder, code, &arguments)
}

/// A replica shows an item within two lags and one pause, which stay below `recovers_within`.
fn draw_cluster(seed: u64) -> Vec<String> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let padding = if random.random_ratio(1, 4) { 20_000 } else { 0 };
    vec![
        format!("protocol.settings.style={}", STYLES[seed as usize % STYLES.len()]),
        format!("protocol.settings.lag_ms={}", random.random_range(0..6000)),
        format!("protocol.settings.poll_ms={}", random.random_range(100..3000)),
        format!("protocol.settings.padding={padding}"),
        format!(r#"protocol.roles={{"db": {}}}"#, random.random_range(2..=3)),
        format!(r#"network.latency=Fixed("{}ms")"#, random.random_range(1..40)),
    ]
}

#[test]
#[ignore = "slow"]
fn a_drawn_correct_cluster_passes_under_chaos_however_slow_it_is() {
    let folder = with_list("drawn");
    let seeds = seed_range(amount(3, 20));
    let seeds = format!("--seeds={}..{}", seeds.start, seeds.end - 1);
    for cluster in seed_range(amount(2, 30)) {
        call(&folder, 0, &["sweep", "--chaos", &seeds], &draw_cluster(cluster));
    }
}

#[test]
fn a_replica_that_is_slower_than_the_limit_does_not_recover() {
    let screen =
        call(&with_list("too_slow"), 1, &["run"], &["protocol.settings.lag_ms=25000".to_owned()]);
    assert_contains(&screen, &["VIOLATED recovers", "`db2 list` lacked `final"]);
}

#[test]
#[ignore = "slow"]
fn each_mistake_gets_the_verdict_that_linux_would_give() {
    let kill = r#"faults=[(id: "f", when: At("2s"), do: Crash(node: "db1", down: "100ms", disk: KeepCache))]"#;
    let jump =
        r#"faults=[(id: "f", when: At("1500ms"), do: JumpClock(node: "db2", by: "-3600s"))]"#;
    let folder = with_list("mistakes_of_a_list");
    for (bug, setting, code, verdict) in [
        ("one_read", "protocol.settings.padding=100000", 1, "VIOLATED writes_kept"),
        ("worker_aborts", "protocol.settings.style=workers", 1, "list, that died of SIGABRT"),
        ("own_cache", "protocol.settings.style=shared_port", 1, "VIOLATED"),
        ("no_reuse", kill, 1, "after printing `cannot bind: Address already in use`"),
        ("time_of_day", jump, 1, "VIOLATED recovers"),
        ("unused_replica", "faults=[]", 3, "db2 serves clients, but has received nothing"),
    ] {
        let mut sets = vec![setting.to_owned()];
        call(&folder, 0, &["run"], &sets);
        sets.push(format!("protocol.settings.bug={bug}"));
        assert_contains(&call(&folder, code, &["run"], &sets), &[verdict]);
    }
}
