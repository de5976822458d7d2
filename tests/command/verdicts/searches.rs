//! `explore` proves nothing that a run refutes, and reports all that its sweep finds.
//!
//! Each test has one protocol of `protocols.rs`.

use super::Case;
use crate::{programs::assert_contains, repository::read_file};

const TWO_REQUESTS: &str = r#"run: (for: "1s"), workload: Requests([
    (at: "1ms", ask: Write(key: 0, value: 1)), (at: "100ms", ask: Write(key: 0, value: 2)),
])"#;

#[test]
fn a_search_follows_a_client_to_the_node_that_has_answered_it() {
    let case =
        Case::new("chain", &format!("protocol: Chain(), clients: (server: Same), {TWO_REQUESTS}"));
    let search = "explore s.ron --operations 2 --network multiset";
    case.run("run s.ron", 1);
    assert_contains(&case.run(&format!("{search} -o found.ron"), 1), &["sends tail the request"]);
    assert_contains(&case.run("run found.ron", 0), &["VIOLATED"]);
    case.run("run s.ron --set clients.server=Any", 0);
    case.run(&format!("{search} --set clients.server=Any"), 0);
}

#[test]
fn the_time_of_a_request_is_a_stated_assumption() {
    let case = Case::new("window", &format!("protocol: Window(), {TWO_REQUESTS}"));
    assert_contains(&case.run("explore s.ron --operations 2", 0), &["assuming that a clock reads"]);
    case.run("explore s.ron --deepen", 1);
}

#[test]
fn a_path_in_which_time_must_pass_says_so_and_can_be_saved() {
    let case = Case::new("expiry", r#"protocol: Expiry(), run: (for: "1s")"#);
    let screen = case.run("explore s.ron -o found.ron", 1);
    assert_contains(&screen, &["time passes until 500ms, and then n2 receives Renew"]);
    assert_contains(&case.run("run found.ron", 0), &["VIOLATED", "never_expires"]);
}

#[test]
fn deepening_reports_a_violation_of_liveness_that_its_sweep_finds() {
    let case = Case::new(
        "liveness",
        r#"protocol: Copier(), network: (loss: "50%"), run: (for: "2s", quiet_tail: "1s")"#,
    );
    let screen = case.run("explore s.ron --deepen --set protocol.must_copy=true", 1);
    assert_contains(&screen, &["violated copied", "no search can judge that property", "--seed"]);
    case.run("explore s.ron --deepen", 0);
}

#[test]
#[ignore = "slow"]
fn deepening_gives_up_a_network_that_is_far_larger() {
    let case = Case::new(
        "resend",
        r#"protocol: Copier(counts_copies: true), run: (for: "1s"),
        faults: [(id: "f", when: Times(count: 5, within: ("0s", "500ms")), do: Crash(node: Any, down: "1ms"))]"#,
    );
    let screen = case.run("explore s.ron --deepen --set protocol.tolerates_crashes=true", 0);
    assert_contains(&screen, &["gave up --network set: at least 2,000 states", "proved"]);
}

/// A replica is down for good, so reads and writes go unanswered. Seed 7 also has a stale read.
const STALE_READS: &str = r#"
    protocol: Quorum(mode: Dynamo, order: Query, read_repair: On, n: 3, w: 2, r: One),
    network: (latency: Uniform("1ms", "20ms"), loss: "1%"),
    workload: Registers(clients: 2, rate: "50/s", keys: 1, until: "2s"),
    faults: [(id: "down", when: At("500ms"), do: Crash(node: "r1", down: "1min"))],
    run: (for: "3s", quiet_tail: "1s")"#;

/// A write and a read whose quorums need not overlap.
const ONE_STALE_READ: &str = r#"
    protocol: Quorum(order: Query, n: 3, w: 2, r: One), run: (for: "3s", quiet_tail: "1s"),
    workload: Requests([
        (at: "10ms", node: "r1", ask: Write(key: 0, value: 1)),
        (at: "100ms", node: "r2", ask: Read(key: 0)),
    ])"#;

#[test]
fn an_expected_violation_does_not_end_the_sweep_before_deepening() {
    let checks = r#"checks: [Linearizable, Answered],
        expect: ViolatesAll(["answered.reads", "answered.writes"])"#;
    let case = Case::new("expected_first", &format!("{STALE_READS}, {checks}"));
    case.run("sweep s.ron -n 1", 0);
    let screen = case.run("explore s.ron --deepen --max-states 100", 1);
    assert_contains(&screen, &["but linearizable is violated", "stopped by --max-states"]);
    assert_contains(&screen, &["the searches stopped before they found it"]);
}

#[test]
#[ignore = "slow"]
fn deepening_names_the_bound_that_replaces_max_states() {
    let case = Case::new("lowered", &format!("{STALE_READS}, checks: [Answered]"));
    let screen = case.run("explore s.ron --deepen --max-states 200000", 1);
    assert_contains(&screen, &["stopped at 50,000 states, because a sweep has already found"]);
}

#[test]
fn deepening_passes_only_if_it_has_seen_every_expected_violation() {
    let case = Case::new(
        "all_expected",
        r#"protocol: Copier(must_copy: true), network: (loss: "50%"),
        run: (for: "2s", quiet_tail: "1s"), expect: Violates("copied")"#,
    );
    case.run("explore s.ron --deepen", 0);
    let both = r#"expect=ViolatesAll(["copied","primary_gets_no_copy"])"#;
    let screen = case.run(&format!("explore s.ron --deepen --set {both}"), 1);
    assert_contains(&screen, &["no interleaving violates primary_gets_no_copy"]);
}

#[test]
#[ignore = "slow"]
fn a_counterexample_counts_for_exactly_the_properties_that_it_violates() {
    let case =
        Case::of_text("one_path", &read_file("scenarios/two_phase_commit/unlogged_decision.ron"));
    let both = r#""atomic_commit.agreement","conservation""#;
    for (expected, code, sentence) in [
        (both.to_owned(), 0, "the path also violates conservation"),
        (r#""conservation""#.to_owned(), 1, "but atomic_commit.agreement is violated"),
        (format!(r#"{both},"atomic_commit.termination""#), 3, "`explore` cannot check"),
        (format!(r#"{both},"atomic_commit.validity""#), 3, "which ends the search"),
    ] {
        let search = format!("explore s.ron --crashes 1 --set expect=ViolatesAll([{expected}])");
        assert_contains(&case.run(&search, code), &[sentence]);
    }
}

#[test]
fn a_repaired_counterexample_can_expect_no_violation() {
    let case = Case::new("repaired", &format!("{ONE_STALE_READ}, checks: [Linearizable]"));
    case.run("explore s.ron --operations 2 --firings 0 --network multiset -o path.ron", 1);
    let warning = "a pass covers only one schedule";
    assert!(!case.run("run path.ron", 0).contains(warning));
    case.run("run path.ron --set expect=Holds", 1);
    let repaired = case.run("run path.ron --set protocol.w=All --set expect=Holds", 0);
    assert_contains(&repaired, &[warning]);
}
