//! `LeadsTo` rules with a `share`, over the requests and responses of a `System`.
//!
//! ```text
//!   fast × n ──▶ met      slow ──▶ late, or a timeout      slow just before the end ──▶ not yet due
//! ```

use crate::pattern::plan;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{CheckResult, Verdict},
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry},
};

/// Returns a scenario with seven fast calls and a slow one at each given time. Its latency
/// objective requires `share` of the responses within 100 ms.
fn scenario_text(slow_call_times: &[&str], share: &str) -> String {
    let slow_call_times = slow_call_times
        .iter()
        .map(|at| format!(r#"(to: "app.slow", from: "{at}", operations_max: 1)"#));
    format!(
        r#"Scenario(title: "Objective", protocol: System(
            externals: {{"api": (operations: {{"work": (latency: Fixed("400ms"))}})}},
            services: {{"app": (handlers: [
                (on: Request("fast"), do: [Reply]),
                (on: Request("slow"), do: [Call(to: "api.work")]),
            ])}}),
            workload: Calls([(to: "app.fast", operations_max: 7), {}]),
            checks: [Rules({{"fast": LeadsTo(after: "request", any_of: (name: "response", where: {{"outcome": Is("ok")}}),
                per: "op", within: "100ms", share: "{share}")}})],
            patience: "5s", run: (for: "2s"))"#,
        slow_call_times.collect::<Vec<_>>().join(", ")
    )
}

/// Runs seed 1 with full tracing, which also validates any counterexample against the trace, and
/// returns the result of the latency check.
fn check_objective(
    slow_call_times: &[&str],
    share: &str,
    overrides: &[(&str, &str)],
) -> CheckResult {
    let plan = plan("objective", &scenario_text(slow_call_times, share), overrides);
    plan.runner().run(Seed(1), Recording::Full).judgements.remove(0)
}

/// Returns the message that describes a violation, and panics if the property was not violated.
fn witness_message(result: &CheckResult) -> &str {
    match &result.verdict {
        Verdict::Violated(witness) => &witness.sentence,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_slo_holds_at_exactly_its_target_and_counts_late_responses_and_timeouts() {
    for patience in [r#""5s""#, r#""200ms""#] {
        let with =
            |share| check_objective(&["0s", "500ms", "1s"], share, &[("patience", patience)]);
        assert_eq!(with("70%").verdict, Verdict::Holds);
        let violated = with("70.001%");
        let stated =
            "7 of 10 obligations met in time (70%); the objective is 70.001%; first miss: op";
        assert!(witness_message(&violated).starts_with(stated), "{violated:?}");
    }
}

#[test]
fn an_slo_is_unknown_only_if_requests_not_yet_due_could_change_the_verdict() {
    let with = |share| check_objective(&["0s", "1950ms", "1960ms"], share, &[]);
    assert_eq!(with("70%").verdict, Verdict::Holds);
    for share in ["71%", "90%"] {
        let found = with(share).verdict;
        assert!(
            matches!(&found, Verdict::Unknown(why) if why.contains("2 not yet due")),
            "{found:?}"
        );
    }
    assert!(witness_message(&with("91%")).contains("(70%), 2 not yet due"));
}

#[test]
fn the_witness_recheck_rejects_a_wrong_count_or_an_slo_that_was_met() {
    let recheck = |share, edit: fn(&str) -> String| {
        let slow = ["0s", "500ms", "1s"];
        let Verdict::Violated(mut witness) = check_objective(&slow, "80%", &[]).verdict else {
            panic!()
        };
        witness.sentence = edit(&witness.sentence);
        let plan = plan("objective", &scenario_text(&slow, share), &[]);
        let run = plan.runner().run(Seed(1), Recording::Full);
        let mut checker = plan.checkers().remove(0);
        checker.finish(&splitbrain::checkers::EndOfRun {
            end: &run.end,
            waiting: &[],
            history: &[],
        });
        checker.recheck("rules.fast", &witness, &run.signals)
    };
    assert_eq!(recheck("80%", str::to_owned), Ok(()));
    assert!(recheck("80%", |original| original.replace("7 of", "6 of")).is_err());
    assert!(recheck("70%", |original| original.replace("80%", "70%")).is_err());
}

#[test]
fn an_slo_target_of_zero_percent_is_rejected() {
    let text = scenario_text(&[], "0%");
    let error = load(&Registry::built_in(), "t", &EditedText::new(&text))
        .err()
        .expect("the scenario is rejected");
    assert_eq!(error.mistakes[0].span.of(&text), r#""0%""#);
}
