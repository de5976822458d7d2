//! An error lists the choices that fit the protocol, and points to a setting in another section.
//!
//! ```text
//!   checks: [Fresh] ──▶ the checks for this protocol      Orders(declined: …) ──▶ `refuse` in `protocol`
//! ```

use super::commands::shell;

const SAGA: &str = "saga_orchestration/saga_timeout";
const COMMIT: &str = "two_phase_commit/happy_path";

#[track_caller]
fn error(scenario: &str, set: &str) -> String {
    let (code, output) = shell(&format!("splitbrain check {scenario} --set '{set}'"));
    assert_eq!(code, 2, "{output}");
    output
}

/// Returns the names that an error lists after `heading`.
#[track_caller]
fn listed<'a>(output: &'a str, heading: &str) -> Vec<&'a str> {
    let (_, rest) = output.split_once(heading).unwrap_or_else(|| panic!("{output}"));
    rest.lines().next().unwrap().split(", ").collect()
}

#[test]
fn an_unknown_check_lists_those_that_the_protocol_can_exercise() {
    let output = error(COMMIT, "checks=[Fresh]");
    let checks = listed(&output, "checks for TwoPhaseCommit: ");
    assert!(checks.contains(&"NoBlocking") && checks.contains(&"Progress"), "{output}");
    assert!(!checks.contains(&"Saga") && !checks.contains(&"Linearizable"), "{output}");

    let output = error(COMMIT, "checks=[Linearizible]");
    assert!(output.contains("`Linearizable` does not apply to TwoPhaseCommit"), "{output}");
    assert!(!output.contains("did you mean"), "{output}");
}

#[test]
fn an_unknown_workload_lists_those_whose_requests_the_protocol_supports() {
    let output = error(SAGA, "workload=Purchases");
    assert_eq!(listed(&output, "for SagaOrchestration: "), ["Transfers", "Orders", "Requests"]);
}

#[test]
fn a_property_of_another_protocol_is_not_answered_with_its_check() {
    let output = error(SAGA, r#"expect=Violates("no_blocking")"#);
    assert!(listed(&output, "properties: ").contains(&"saga.termination"), "{output}");
    assert!(!output.contains("add `NoBlocking`"), "{output}");
    let output = error(SAGA, r#"expect=Violates("saga.dirty_read")"#);
    assert!(output.contains("add `SagaIsolation` to `checks`"), "{output}");
}

#[test]
fn an_example_has_the_names_of_the_scenario() {
    let output = error(SAGA, "faults[0].do.node=paymnt");
    assert!(output.contains(r#"write "payment""#), "{output}");
    let output = error(COMMIT, r#"faults=[(id: "f", when: Before(event: 7), do: Lose)]"#);
    assert!(output.contains(r#"Send("Begin")"#) && !output.contains(r#""name""#), "{output}");
}

#[test]
fn an_unknown_field_points_to_the_setting_of_another_section() {
    for (scenario, set, pointer) in [
        (SAGA, "workload.declined=10%", r#"`refuse: Chance("10%")` in `protocol`"#),
        (SAGA, "protocol.users=3", "`clients: 3` in `workload`"),
        (SAGA, "workload.retries=3", "`attempts_max: 3` in `protocol.call`"),
        (COMMIT, "protocol.lost=5%", r#"`loss: "5%"` in `network`"#),
        (COMMIT, "protocol.partition=true", "the fault `Cut`"),
        (COMMIT, "protocol.banana=1", "remove `banana`"),
    ] {
        let output = error(scenario, set);
        assert!(output.contains(pointer), "{output}");
    }
}

#[test]
fn an_example_that_does_not_fit_is_shown_without_its_values() {
    let output = error(COMMIT, "checks=[Rules(7)]");
    let form = r#"the form is `Rules({"…": AtMostOnce(event: "…", per: "…")})`"#;
    assert!(output.contains(form), "{output}");
}
