//! Calls that follow other calls, and skewed keys.
//!
//! ```text
//!   checkout ──after──▶ cancel ──after──▶ refund      rules compare the fields and times of requests
//! ```

use crate::pattern::{plan, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::{observe::trace::Recording, untimed::planned::first_operations},
    scenario::{load::load, plan::Plan, registry::Registry},
    search::shrink::{CapturedRun, ShrinkContext, shrink},
};

const CHECKOUT: &str =
    r#"(to: "shop.checkout", clients: 2, rate: "50/s", until: "1s", fields: {"order": Unique})"#;
const CANCEL: &str = r#"to: "shop.cancel", follows: "shop.checkout""#;
const NO_CANCEL: &str = r#""it": Never(event: "shop.cancel.started")"#;

fn scenario_text(calls: &str, rules: &str) -> String {
    format!(
        r#"Scenario(title: "Shop", protocol: System(
            databases: {{"db": (tables: {{"orders": (key: "order")}})}},
            services: {{"shop": (database: "db", handlers: [
                (on: Request("checkout"), do: [Reply]),
                (on: Request("cancel"), do: [Insert("orders", {{}})]),
                (on: Request("refund"), do: [Reply]),
            ])}}),
            workload: Calls([{calls}]), checks: [Rules({{{rules}}})], run: (for: "4s", quiet_tail: "2s"))"#
    )
}

fn shop_plan(calls: &str, rules: &str) -> Plan {
    plan("shop", &scenario_text(calls, rules), &[])
}

/// Returns an event pattern that matches the requests to a handler of `shop`.
fn request_pattern(handler: &str) -> String {
    format!(r#"(name: "request", where: {{"operation": Is("shop.{handler}")}})"#)
}

/// Runs seed 1 with one invariant, `rule`. Returns its verdict and how often it was exercised.
fn verdict(calls: &str, rule: &str) -> (Verdict, u64) {
    let result = shop_plan(calls, rule).runner().judge(Seed(1)).1.remove(0);
    (result.verdict, result.exercised)
}

fn count_matching_events(calls: &str, pattern: &str) -> u64 {
    verdict(calls, &format!(r#""it": Sometimes(event: {pattern})"#)).1
}

#[test]
#[ignore = "slow"]
fn a_follow_up_call_inherits_fields_and_is_sent_within_its_delay_range() {
    let second = CHECKOUT.replace("clients: 2", "clients: 1");
    let calls = format!(r#"({CANCEL}, after: "100ms..300ms"), {CHECKOUT}, {second}"#);
    let within = |limit: &str, share: &str| {
        let (after, then) = (request_pattern("checkout"), request_pattern("cancel"));
        let rule = format!(
            r#""it": LeadsTo(after: {after}, any_of: {then}, per: "order", within: "{limit}", share: "{share}")"#
        );
        verdict(&calls, &rule).0 == Verdict::Holds
    };
    assert!(within("300ms", "100%"));
    assert!(within("200ms", "35%") && !within("200ms", "65%"));
    assert!(!within("99ms", "0.1%"));
    assert_eq!(
        count_matching_events(&calls, &request_pattern("cancel")),
        count_matching_events(&calls, &request_pattern("checkout"))
    );
}

#[test]
fn follow_up_calls_occur_at_the_configured_rate_and_can_add_or_override_fields() {
    let calls = format!(
        r#"{CHECKOUT}, ({CANCEL}, share: "25%", fields: {{"why": Is(1), "by": Is(1)}}),
        (to: "shop.refund", follows: "shop.cancel", after: "1ms", fields: {{"by": Is(2)}})"#
    );
    let (all, cancelled) = (
        count_matching_events(&calls, &request_pattern("checkout")),
        count_matching_events(&calls, &request_pattern("cancel")),
    );
    assert!(
        (all / 8..all * 3 / 8).contains(&cancelled),
        "about a quarter of the orders must be cancelled, got {cancelled} of {all}"
    );
    let refund =
        r#"(name: "shop.refund.started", where: {"order": Above(0), "why": Is(1), "by": Is(2)})"#;
    assert_eq!(count_matching_events(&calls, refund), cancelled);
}

#[test]
#[ignore = "slow"]
fn zipf_samples_each_key_in_inverse_proportion_to_its_rank() {
    let calls =
        r#"(to: "shop.checkout", rate: "5000/s", operations_max: 2940, fields: {"item": Zipf(6)})"#;
    let rule = |item| {
        format!(r#""k{item}": Sometimes(event: (name: "request", where: {{"item": Is({item})}}))"#)
    };
    let rules: Vec<_> = (1..=6).map(rule).collect();
    let (_, results) = shop_plan(calls, &rules.join(", ")).runner().judge(Seed(1));
    assert_eq!(results.iter().map(|result| result.exercised).sum::<u64>(), 2940);
    for (rank, result) in (1..).zip(&results) {
        let expected: u64 = 1200 / rank;
        assert!(result.exercised.abs_diff(expected) < 3 * expected.isqrt(), "{result:?}");
    }
}

#[test]
fn a_rule_is_unknown_if_an_unsent_follow_up_call_would_violate_it() {
    let with =
        |settings: &str, rule| verdict(&format!("{CHECKOUT}, ({CANCEL}, {settings})"), rule).0;
    for (after, fix) in [("2s", "in_quiet_tail: Continue"), ("5s", "lengthen `run.for`")] {
        let settings = format!(r#"after: "{after}""#);
        let found = with(&settings, NO_CANCEL);
        assert!(matches!(&found, Verdict::Unknown(reason) if reason.contains(fix)), "{found:?}");
        assert_eq!(with(&settings, r#""it": Never(event: "shop.refund.started")"#), Verdict::Holds);
    }
    let sent = with(r#"after: "2s", in_quiet_tail: Continue"#, NO_CANCEL);
    assert!(matches!(sent, Verdict::Violated(_)), "{sent:?}");
}

#[test]
fn run_and_sweep_warn_about_unsent_follow_ups() {
    let file = format!("{}/unsent_follow_ups.ron", env!("CARGO_TARGET_TMPDIR"));
    let first = r#"(to: "shop.checkout", operations_max: 3, fields: {"order": Unique})"#;
    let calls = format!(r#"{first}, ({CANCEL}, after: "5s")"#);
    std::fs::write(&file, scenario_text(&calls, r#""it": Never(event: "shop.refund.started")"#))
        .expect("the scenario file is writable");
    for arguments in [&["run", &file][..], &["sweep", &file, "--seeds", "1..2"]] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command
            .args(arguments)
            .args(["--format", "json"])
            .output()
            .expect("the program starts");
        let json = String::from_utf8_lossy(&output.stdout);
        assert!(json.contains("the run ends after 0 of 3 follow-up calls"), "{output:?}");
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_the_call_that_a_follow_up_needs() {
    let plan =
        shop_plan(&format!(r#"{CHECKOUT}, ({CANCEL}, after: "50ms", share: "10%")"#), NO_CANCEL);
    let run_uncaught = |work: &mut dyn FnMut()| {
        work();
        Ok(())
    };
    let target = CapturedRun::of(&plan, Seed(1), &run_uncaught).fingerprints().remove(0);
    let context =
        ShrinkContext { registry: &Registry::built_in(), catch: &run_uncaught, runs_max: 500 };
    let text =
        shrink(context, &plan, Seed(1), &target).expect("the failure can be shrunk").draft.text();
    let rule = format!(
        r#"[Rules({{{NO_CANCEL}, "paired": Precedes(first: {}, then: {}, per: "order")}})]"#,
        request_pattern("checkout"),
        request_pattern("cancel")
    );
    let run = crate::pattern::plan("shrunk", &text, &[("checks", &rule)])
        .runner()
        .run(Seed(1), Recording::Full);
    assert_eq!(run.history.len(), 2, "{text}");
    assert!(
        violates("rules.it", &run.judgements) && !violates("rules.paired", &run.judgements),
        "{text}"
    );
}

#[test]
fn the_explorer_generates_the_same_operations_as_a_simulated_run() {
    let plan = shop_plan(
        &format!(r#"({CANCEL}, after: "0s..50ms", share: "50%"), {CHECKOUT}"#),
        NO_CANCEL,
    );
    let planned = first_operations(&plan.setup, &plan.catalog, Seed(1), 20);
    let history = plan.runner().run(Seed(1), Recording::HashOnly).history;
    let timed: Vec<_> = history[..20].iter().map(|entry| entry.op).collect();
    assert_eq!(planned.iter().map(|operation| operation.entry.op).collect::<Vec<_>>(), timed);
}

/// Further entries, the text that the error points at, and words of the error or its fix.
const ERROR_CASES: &[(&str, &str, &str)] = &[
    (
        r#"(to: "shop.cancel", follows: "shop.chekout")"#,
        r#""shop.chekout""#,
        "did you mean `shop.checkout`",
    ),
    (r#"(to: "shop.checkout", follows: "shop.checkout")"#, r#""shop.checkout""#, "set `repeats`"),
    (
        r#"(to: "shop.cancel", follows: "shop.refund"), (to: "shop.refund", follows: "shop.cancel")"#,
        r#""shop.refund""#,
        "in a cycle",
    ),
    (r#"(CANCEL, rate: "7/s")"#, r#""7/s""#, "remove `rate`"),
    (r#"(CANCEL, until: "3s")"#, r#""3s""#, "remove `until`"),
    (r#"(CANCEL, after: "2s..1s")"#, r#""2s..1s""#, r#"write `"1s..2s"`"#),
    (r#"(CANCEL, share: "0%")"#, r#""0%""#, "no call is made"),
    (r#"(CANCEL, fields: {"n": Sequence})"#, r#"{"n": Sequence}"#, "write `Unique`"),
    (r#"(to: "shop.refund", after: "3s")"#, r#""3s""#, "needs `follows`"),
    (r#"(to: "shop.refund", fields: {"n": Zipf(0)})"#, r#"{"n": Zipf(0)}"#, "`Zipf(100)`"),
    (
        r#"(to: "shop.refund", clients: 2000), (to: "shop.cancel", follows: "shop.refund")"#,
        "Calls",
        "4002 clients",
    ),
];

#[test]
fn each_follow_up_configuration_error_is_reported_at_its_position_with_a_fix() {
    for (entries, place, words) in ERROR_CASES {
        let text =
            scenario_text(&format!("{CHECKOUT}, {}", entries.replace("CANCEL", CANCEL)), NO_CANCEL);
        let loaded = load(&Registry::built_in(), "shop", &EditedText::new(&text));
        let error = loaded.err().expect(entries).mistakes.remove(0);
        assert_eq!(error.span.of(&text), *place, "{error:?}");
        assert!(format!("{} {}", error.message, error.help.join(" ")).contains(words), "{error:?}");
    }
}

#[test]
fn loading_fails_if_a_follow_up_call_lacks_a_field_that_its_handler_needs() {
    let first = CHECKOUT.replace("order", "item");
    let text = scenario_text(&format!("{first}, ({CANCEL})"), NO_CANCEL);
    let error = load(&Registry::built_in(), "shop", &EditedText::new(&text))
        .err()
        .expect("the scenario is rejected");
    assert!(error.mistakes[0].message.contains("the field `order`"), "{:?}", error.mistakes);
}
