//! Every scenario meets its expectation, with the default seed and with others.
//!
//! ```text
//!   scenarios/**.ron ──▶ load ──▶ seeds 1…20 ──▶ the expectation is met, its faults happen
//!   scenarios/presets ──▶ each preset surprises, and one setting repairs it
//! ```
//!
//! Each scenario runs with several seeds, so that its result does not depend on one of them. With
//! the default seed, every scheduled or triggered fault rule must also fire.

use crate::{
    amount::{amount, has_fixed_seeds, rng_seed},
    parallel::map_in_parallel,
    repository::{Shipped, shipped, shipped_where},
};
use splitbrain::{
    base::{
        ids::Seed,
        text::source::{EditedText, SyntaxTree},
    },
    checkers::{CheckResult, Verdict},
    engine::observe::trace::{Recording, TraceKind},
    report::failure_summary::failure_summary,
    scenario::{
        load::load,
        plan::{ExpectationResult, Plan, is_unexercised},
        presets,
        registry::Registry,
    },
};

/// The share of a scenario's seeds that may exercise nothing.
const UNEXERCISED_PERCENT_MAX: u64 = 5;

/// Describes each of the first seeds that does not meet the scenario's expectation.
fn unexpected_results(plan: &Plan) -> Vec<String> {
    let mut runner = plan.runner();
    let mut unexpected = Vec::new();
    for seed in 1..=amount(1, 20) {
        let (_, results) = runner.judge(Seed(seed));
        let met = plan.expectation(&results);
        if met != ExpectationResult::Yes {
            unexpected.push(format!("{}@{seed}: {met:?}", plan.name));
        }
    }
    unexpected
}

#[test]
fn every_scenario_meets_its_expectation() {
    let sample: Vec<Shipped> = shipped().into_iter().step_by(amount(12, 1)).collect();
    let otherwise = map_in_parallel(&sample, |it| unexpected_results(&it.plan())).concat();
    assert!(otherwise.is_empty(), "{}", otherwise.join("\n"));
}

#[test]
#[ignore = "slow"]
fn every_failure_summary_lists_all_faults() {
    let sample = shipped().into_iter().step_by(amount(25, 1)).map(|it| it.plan());
    let failing: Vec<Plan> = sample.filter(|plan| !plan.expect.violations().is_empty()).collect();
    assert!(!failing.is_empty(), "the sample has a failing scenario");
    for plan in failing {
        let run = plan.runner().run(Seed(1), Recording::Full);
        let lines = failure_summary(&run);
        let summary = format!("{}:\n{}", plan.name, lines.join("\n"));
        let steps = summary.replace("\n         ", " ");
        for entry in &run.entries {
            let node = || run.catalog.endpoint(entry.who);
            let words = match entry.kind {
                TraceKind::Crash | TraceKind::Disturb => [node(), String::new()],
                TraceKind::Pause => [node(), "pause".to_owned()],
                TraceKind::Cut => ["partition".to_owned(), String::new()],
                _ => continue,
            };
            let mentions_fault = |line: &str| {
                line.contains('✖')
                    && (line.contains(" more") || words.iter().all(|word| line.contains(word)))
            };
            assert!(
                steps.lines().any(mentions_fault),
                "the {:?} fault {words:?} must be listed in {summary}",
                entry.kind
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_scenario_that_expects_no_violation_passes_for_many_seeds() {
    let failures = map_in_parallel(&shipped_where(|it| !it.expects_violation()), |scenario| {
        let plan = scenario.plan();
        let mut runner = plan.runner();
        // The previous test covers the first 20 seeds.
        let first = rng_seed(21);
        let seeds = amount(1, 40);
        let mut unexercised = 0;
        for seed in first..first + seeds {
            let (_, results) = runner.judge(Seed(seed));
            // Random faults can starve all work.
            if is_unexercised(&results) {
                unexercised += 1;
                continue;
            }
            let result = plan.expectation(&results);
            if result != ExpectationResult::Yes {
                return Some(format!("{}@{seed}: {result:?}", plan.name));
            }
        }
        (has_fixed_seeds() && unexercised * 100 > seeds * UNEXERCISED_PERCENT_MAX)
            .then(|| format!("{}: {unexercised} of {seeds} seeds exercised nothing", plan.name))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn a_scenario_that_expects_violations_has_no_others_in_many_seeds() {
    let failures = map_in_parallel(&shipped_where(Shipped::expects_violation), |scenario| {
        let plan = scenario.plan();
        if plan.expect.allows_others() {
            return None;
        }
        let is_unexpected = |result: &CheckResult| match result.verdict {
            Verdict::Holds | Verdict::NotExercised => false,
            Verdict::Violated(_) => !plan.expect.violations().contains(&result.property),
            Verdict::Unknown(_) => true,
        };
        let mut runner = plan.runner();
        // `every_scenario_meets_its_expectation` covers the first 20 seeds.
        (rng_seed(21)..).take(amount(1, 30)).find_map(|seed| {
            let result = runner.judge(Seed(seed)).1.into_iter().find(is_unexpected)?;
            Some(format!("{}@{seed}: {result:?}", plan.name))
        })
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn no_scenario_has_a_setting_or_a_fault_without_effect() {
    for plan in shipped().iter().map(Shipped::plan) {
        let idle: Vec<&str> = plan.warnings.iter().map(|one| one.message.as_str()).collect();
        assert!(idle.is_empty(), "{}: {idle:?}", plan.name);
    }
}

#[test]
#[ignore = "slow"]
fn every_non_random_fault_is_injected_with_the_default_seed() {
    for plan in shipped().iter().map(Shipped::plan) {
        let run = plan.runner().run(Seed(1), Recording::Full);
        for rule in run.rules.iter().filter(|rule| !rule.random) {
            assert!(rule.counts.fired > 0, "{}: {} never fires", plan.name, rule.id);
            assert!(rule.counts.effects > 0, "{}: {} has no effect", plan.name, rule.id);
        }
    }
}

/// Returns the source text of a scenario's top-level fields, except `title`, `protocol`, `ablate`
/// and `expect`.
fn shared_fields(plan: &Plan) -> Vec<&str> {
    let root = SyntaxTree::parse(&plan.text).expect("the text is valid RON").root;
    let fields = root.fields().iter().filter(|field| {
        !["title", "protocol", "ablate", "expect"].contains(&field.name(&plan.text))
    });
    fields.map(|field| field.value.span.of(&plan.text)).collect()
}

#[test]
fn only_a_deduplicating_consumer_survives_a_connector_crash() {
    let run_with = |sets: &[(&str, &str)]| {
        let mut edited = EditedText::new(Shipped::named("presets/debezium_outbox").text);
        let dies = r#"[(id: "dies", when: Before(event: Deliver("Broker.Published"), nth: 8), do: Crash(node: Node("relay"), down: "100ms"))]"#;
        for (path, value) in [("faults", dies), ("expect", "Holds")].iter().chain(sets) {
            edited.set(path, value, "").expect("the path exists in the scenario");
        }
        let plan = load(&Registry::built_in(), "t", &edited).expect("the scenario is valid");
        let (_, results) = plan.runner().judge(Seed(1));
        plan.expectation(&results)
    };
    let idempotent = ("protocol.broker.producers", "Idempotent");
    assert!(
        matches!(run_with(&[idempotent]), ExpectationResult::No(_)),
        "an idempotent producer must not prevent duplicates across its own restart"
    );
    assert_eq!(run_with(&[("ablate", "[]")]), ExpectationResult::Yes);
}

#[test]
fn every_preset_has_a_violating_scenario_and_a_repaired_scenario() {
    for preset in presets::all() {
        let [surprise, repaired] = ["", "_repaired"]
            .map(|ending| Shipped::named(&format!("presets/{}{ending}", preset.name)).plan());
        for plan in [&surprise, &repaired] {
            assert_eq!(
                presets::of(plan),
                Some(preset),
                "the scenario of {} uses the preset",
                plan.name
            );
        }
        assert!(
            !surprise.expect.violations().is_empty(),
            "the scenario of {} must expect a violation",
            preset.name
        );
        assert!(
            repaired.expect.violations().is_empty(),
            "the repaired scenario of {} must expect no violation",
            preset.name
        );
        assert_eq!(
            shared_fields(&surprise),
            shared_fields(&repaired),
            "{}: the repair must change only the protocol settings",
            preset.name
        );
    }
}
