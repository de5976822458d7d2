//! The cost of rules, as rows of `ratios`: `cargo bench --bench ratios rules`.
//!
//! ```text
//!   a swarm with five rules ÷ the same swarm      a million log lines ÷ parsing them with serde_json
//! ```

use crate::{Implementation, Pair};
use splitbrain::{
    base::ids::Seed,
    checkers::{Verdict, check_log},
    scenario::{
        load::{edit, load},
        registry::Registry,
    },
};
use std::{fmt::Write as _, hint::black_box, sync::LazyLock};

const SEEDS: u64 = 200;
const SAGA_RULES: &str = r#"Rules({
    "once": AtMostOnce(event: "step.completed", per: ["order", "step"]),
    "done_first": Precedes(first: "step.completed", then: "step.compensated", per: ["order", "step"]),
    "shipped": LeadsTo(
        after: (name: "step.completed", where: {"step": Is("payment")}),
        any_of: [(name: "step.completed", where: {"step": Is("shipping")}), "step.compensated"],
        per: "order", within: "3s"),
    "one_outcome": Exclusive(
        events: [(name: "saga.ended", where: {"outcome": Is("done")}), "step.compensated"], per: "order"),
    "not_parked": Never(event: (name: "saga.ended", where: {"outcome": Is("parked")})),
})"#;

const LINES: u64 = 1_000_000;
const LOG_RULES: &str = r#"Rules({
    "once": AtMostOnce(event: "charged", per: "order.id"),
    "paid": Precedes(first: "charged", then: "shipped", per: "order.id"),
    "shipped": LeadsTo(after: "charged", any_of: "shipped", per: "order.id", within: "1min"),
    "balance": TotalsEqual(left: "charged", right: "shipped", field: "amount"),
    "positive": Never(event: (name: "charged", where: {"amount": Below(0)})),
})"#;

/// A log in which the rules read every line.
static LOG: LazyLock<String> = LazyLock::new(|| {
    let mut log = String::new();
    for line in 0..LINES {
        let (order, event) = (line / 2, ["charged", "shipped"][line as usize % 2]);
        let (minute, second, millis, cents) =
            (line / 60_000, line / 1000 % 60, line % 1000, order % 100);
        _ = writeln!(
            log,
            r#"{{"ts":"2026-03-01T12:{minute:02}:{second:02}.{millis:03}Z","level":"info","service":"shop","event":"{event}","order":{{"id":"o-{order}"}},"amount":19.{cents:02}}}"#
        );
    }
    log
});

/// Returns a benchmark that runs the randomized saga scenario with `rules` as extra checks.
fn swarm_with_rules(rules: &str) -> Implementation {
    let checks = ("checks".to_owned(), format!("[Saga, Unattended, Progress, {rules}]"));
    let text = edit(include_str!("../../scenarios/saga_orchestration/swarm.ron"), &[checks]);
    let plan =
        load(&Registry::built_in(), "swarm", &text.expect("the scenario has a `checks` section"));
    let mut runner = Box::leak(Box::new(plan.expect("the scenario is valid"))).runner();
    Box::new(move |round| {
        (0..SEEDS).for_each(|seed| drop(black_box(runner.judge(Seed(round * SEEDS + seed)))));
        SEEDS
    })
}

/// Returns two benchmarks of the overhead of user-defined rules: on simulations and on a log file.
pub(crate) fn pairs() -> [Pair; 2] {
    let parse = |_| {
        for line in LOG.lines() {
            black_box(serde_json::from_str::<serde_json::Value>(line).expect("the line is JSON"));
        }
        LINES
    };
    let check = |_| {
        let results = check_log(LOG_RULES, LOG.as_bytes()).expect("the log is valid");
        assert!(results.iter().all(|result| result.verdict == Verdict::Holds), "{results:?}");
        LINES
    };
    [
        Pair {
            name: "five rules on a swarm of sagas",
            unit: "run",
            target: 1.25,
            floor: swarm_with_rules(""),
            splitbrain: swarm_with_rules(SAGA_RULES),
        },
        Pair {
            name: "five rules on a million log lines",
            unit: "line",
            target: 3.0,
            floor: Box::new(parse),
            splitbrain: Box::new(check),
        },
    ]
}
