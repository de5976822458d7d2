//! The requests of a guard keep the pace of its original's clients, so that a true repair passes it.
//!
//! ```text
//!   the original's workload + two listed requests ──near runs──▶ the times of those requests
//! ```

use super::Guarded;
use crate::repository::read_file;
use splitbrain::{
    base::{ids::Seed, time::Duration},
    engine::{events::operations::HistoryEntry, observe::trace::Recording},
    prelude::Registry,
    scenario::load::{edit, load},
};

const SHOP: &str = r#"System(
    databases: {"db": (preset: PostgreSql, schema: "CREATE TABLE orders (id int PRIMARY KEY);")},
    services: {"app": (database: "db", handlers: [
        (on: Request("pay"), do: [Sql("SELECT id FROM orders")]),
        (on: Request("retry"), do: [Sql("SELECT id FROM orders")]),
    ])},
)"#;

/// Returns the histories of four near runs of each kind.
fn near_histories(protocol: &str, requests: &str, workload: &str) -> Vec<Vec<HistoryEntry>> {
    let guard = format!(
        r#"Scenario(
            title: "t",
            protocol: {protocol},
            workload: Requests([{requests}]),
            checks: [],
            run: (for: "4s"),
            guard: (property: "panic"),
            original: (workload: {workload}, network: (latency: Uniform("1ms", "9ms")), run: (for: "4s")),
        )"#
    );
    let edited = edit(&guard, &[("--near".to_owned(), String::new())]).unwrap();
    let plan = load(&Registry::built_in(), "g", &edited).unwrap();
    (1..=64).map(|seed| plan.runner().run(Seed(seed), Recording::Full).history).collect()
}

/// Returns the shortest and the longest time between two requests, in milliseconds.
fn span_range(histories: &[Vec<HistoryEntry>], first: usize, last: usize) -> (u64, u64) {
    let spans = histories.iter().map(|it| it[last].invoked_at - it[first].invoked_at);
    let millis: Vec<u64> = spans.map(|span| span.as_nanos() / 1_000_000).collect();
    (*millis.iter().min().unwrap(), *millis.iter().max().unwrap())
}

#[test]
fn a_follow_up_stays_within_its_range_while_the_requests_before_it_move() {
    let requests = r#"
        (at: "0s", op: 1, ask: Call(to: "app.pay", fields: {})),
        (at: "400ms", op: 3, ask: Call(to: "app.pay", fields: {})),
        (at: "600ms", op: 2, ask: Call(to: "app.retry", fields: {})),
        (at: "1s", op: 4, ask: Call(to: "app.retry", fields: {})),"#;
    for (after, range) in [("600ms", (600, 600)), ("500ms..650ms", (500, 650))] {
        let workload = format!(
            r#"Calls([(to: "app.pay", rate: "9/s"), (to: "app.retry", follows: "app.pay", after: "{after}")])"#
        );
        let histories = near_histories(SHOP, requests, &workload);
        assert_eq!([span_range(&histories, 0, 2), span_range(&histories, 1, 3)], [range; 2]);
    }
}

#[test]
fn a_repeated_charge_comes_within_its_limit_and_another_charge_at_any_time() {
    let requests = r#"
        (at: "0s", ask: Charge(key: 1, amount: 1)),
        (at: "400ms", ask: Charge(key: 1, amount: 1)),
        (at: "800ms", ask: Charge(key: 2, amount: 1)),"#;
    let workload = r#"Charges(rate: "2/s", again: "50%", within: "450ms")"#;
    let histories = near_histories("IdempotencyKey()", requests, workload);
    assert_eq!(span_range(&histories, 0, 1), (200, 450));
    assert!(span_range(&histories, 1, 2).1 > 600);
}

#[test]
fn a_closed_loop_waits_for_each_response_and_then_for_its_think_time() {
    for think_ms in [0, 300] {
        let requests = format!(
            r#"(at: "0s", ask: Write(key: 0, value: 1)), (at: "{}ms", ask: Read(key: 0))"#,
            think_ms + 20
        );
        let workload = format!(r#"Registers(think: "{think_ms}ms")"#);
        for history in near_histories("Quorum()", &requests, &workload) {
            let (answered_at, _) = history[0].ending.unwrap();
            let earliest = answered_at + Duration::from_millis(think_ms);
            assert!(earliest <= history[1].invoked_at, "{history:?}");
            assert!(history[1].invoked_at <= earliest + Duration::from_millis(40), "{history:?}");
        }
    }
}

#[test]
fn no_request_comes_before_the_clients_start() {
    let request = r#"(at: "500ms", ask: Read(key: 0))"#;
    let histories = near_histories("Quorum()", request, r#"Registers(rate: "5/s", from: "400ms")"#);
    let earliest = histories.iter().map(|history| history[0].invoked_at.as_nanos()).min();
    assert_eq!(earliest, Some(400_000_000));
}

#[test]
#[ignore = "slow"]
fn shrinking_rounds_no_follow_up_beyond_its_delay() {
    let guarded = Guarded::empty("rounded_follow_up");
    let scenario = read_file("tests/command/story/scenarios/late_reminder.ron");
    guarded.0.write("s.ron", &scenario.replace("\"700ms\"", "\"712ms\""));
    guarded.expect(0, "shrink s.ron@1 --guard -o g.ron");
    let edited = edit(&guarded.0.read("g.ron"), &[]).unwrap();
    let plan = load(&Registry::built_in(), "g", &edited).unwrap();
    let history = plan.runner().run(Seed(1), Recording::Full).history;
    let follow_ups: Vec<_> = history.iter().filter(|entry| entry.op.0 % 2 == 0).collect();
    assert!(!follow_ups.is_empty(), "{history:?}");
    for follow_up in follow_ups {
        let call = history.iter().find(|entry| entry.op.0 + 1 == follow_up.op.0).unwrap();
        assert_eq!(follow_up.invoked_at - call.invoked_at, Duration::from_millis(712));
    }
}
