//! Rules on the built-in protocols: they agree with the built-in checks, and see every listed event.
//!
//! ```text
//!   swarm × seeds × { with, without the guarding step } ──▶ built-in property ═══ its rule
//! ```

use crate::amount::{amount, has_fixed_seeds, seed_range};
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict},
    engine::observe::trace::Recording,
    scenario::{
        load::{LoadError, edit, load},
        plan::Plan,
        registry::Registry,
    },
};

fn try_load(scenario: &str, sets: &[(&str, &str)]) -> Result<Plan, LoadError> {
    let path = format!("{}/scenarios/{scenario}.ron", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the scenario is shipped");
    let sets: Vec<_> = sets.iter().map(|&(path, value)| (path.into(), value.into())).collect();
    load(&Registry::built_in(), "test", &edit(&text, &sets).expect("the paths exist"))
}

fn plan(scenario: &str, sets: &[(&str, &str)]) -> Plan {
    try_load(scenario, sets).unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

fn result<'r>(results: &'r [CheckResult], property: &str) -> &'r CheckResult {
    results.iter().find(|result| result.property == property).expect("the property is checked")
}

/// Asserts that the user-defined `rule` and the built-in `property` give the same verdict on every
/// seed, both for the correct protocol and with its safety step `step` disabled.
fn assert_equivalent(protocol: &str, check: &str, property: &str, step: &str, rule: &str) {
    let checks = format!(r#"[{check}, Rules({{"same": {rule}}})]"#);
    for ablate in ["[]".to_owned(), format!("[{step:?}]")] {
        let plan = plan(&format!("{protocol}/swarm"), &[("checks", &checks), ("ablate", &ablate)]);
        let (mut runner, mut violations) = (plan.runner(), 0);
        for seed in seed_range(amount(3, 100)).map(Seed) {
            let results = runner.judge(seed).1;
            let [built_in, rule] = [property, "rules.same"].map(|name| result(&results, name));
            // A built-in check also counts cases that emit no event, such as an early compensation.
            let is_idle = !has_fixed_seeds() && matches!(rule.verdict, Verdict::NotExercised);
            if is_idle && matches!(built_in.verdict, Verdict::Holds) {
                continue;
            }
            assert_eq!(
                built_in.verdict.word(),
                rule.verdict.word(),
                "{seed} {ablate}: {built_in:?} {rule:?}"
            );
            violations += u64::from(matches!(rule.verdict, Verdict::Violated(_)));
            if violations == 1 {
                runner.run(seed, Recording::Full); // Rechecks the witness.
            }
        }
        if violations == 0 && !has_fixed_seeds() {
            continue;
        }
        assert_eq!(
            violations > 0,
            ablate != "[]",
            "{property} must be violated exactly when a step is disabled (disabled: {ablate})"
        );
    }
}

#[test]
#[ignore = "slow"]
fn an_at_most_once_rule_matches_the_built_in_saga_step_check() {
    let rule = r#"AtMostOnce(event: "step.completed", per: ["order", "step"])"#;
    assert_equivalent("saga_orchestration", "Saga", "saga.at_most_once", "IdempotentStep", rule);
}

#[test]
#[ignore = "slow"]
fn a_precedes_rule_matches_the_built_in_orphan_compensation_check() {
    let rule =
        r#"Precedes(first: "step.completed", then: "step.compensated", per: ["order", "step"])"#;
    let property = "saga.no_orphan_compensation";
    assert_equivalent("saga_orchestration", "Saga", property, "UndoOnlyWhatIsDone", rule);
}

#[test]
#[ignore = "slow"]
fn an_exclusive_rule_matches_the_built_in_commit_agreement_check() {
    let rule = r#"Exclusive(per: "txn", events: [
        (name: "txn.decided", where: {"decision": Is("commit")}),
        (name: "txn.decided", where: {"decision": Is("abort")})])"#;
    let property = "atomic_commit.agreement";
    assert_equivalent("two_phase_commit", "AtomicCommit", property, "StayInDoubt", rule);
}

#[test]
fn an_at_most_once_rule_matches_the_built_in_double_charge_check() {
    let rule = r#"AtMostOnce(event: "payment.charged", per: "key")"#;
    let property = "idempotency.one_charge";
    assert_equivalent("idempotency_key", "Idempotency", property, "CompareVersion", rule);
}

#[test]
#[ignore = "slow"]
fn an_at_most_once_rule_matches_the_built_in_exactly_once_check() {
    let rule = r#"AtMostOnce(event: "event.consumed", per: ["op", "node"])"#;
    assert_equivalent("outbox", "Publication", "publication.exactly_once", "Deduplicate", rule);
}

#[test]
#[ignore = "slow"]
fn a_leads_to_rule_matches_the_built_in_event_loss_check() {
    let rule = r#"LeadsTo(after: "order.committed", any_of: "event.consumed", per: "op")"#;
    assert_equivalent("outbox", "Publication", "publication.no_loss", "EventWithOrder", rule);
}

#[test]
fn a_missed_deadline_witness_cites_the_order_and_both_timestamps() {
    let scenario = "rules/a_paid_order_ships_late";
    let run = plan(scenario, &[]).runner().run(Seed(1), Recording::Full);
    let Verdict::Violated(witness) = &result(&run.judgements, "rules.shipped_or_refunded").verdict
    else {
        panic!("{:?}", run.judgements);
    };
    let [paid, shipped] = &witness.citations[..] else { panic!("{witness:?}") };
    let (order, _) =
        witness.sentence.split_once(':').expect("the message starts with the key and a colon");
    for (citation, step) in [(paid, "payment"), (shipped, "shipping")] {
        assert!(citation.says.starts_with(&format!("step.completed ({order}, ")), "{citation:?}");
        let (_, rest) = witness.sentence.split_once(&format!("(step {step}) at ")).expect(step);
        let time = rest.split([' ', ',']).next().expect("the message has a time");
        let rounded: splitbrain::base::time::Time = time.parse().expect(time);
        assert!(
            (citation.at - rounded).as_nanos() < 1_000_000,
            "the printed time {time} must be within 1 ms of {citation:?}"
        );
    }
    let without_crash = plan(scenario, &[("faults", "[]")]).runner().judge(Seed(1)).1;
    assert_eq!(result(&without_crash, "rules.shipped_or_refunded").verdict, Verdict::Holds);
}

#[test]
fn rules_leave_the_trace_hash_unchanged() {
    let hash = |sets| plan("rules/every_kind_of_rule", sets).runner().judge(Seed(1)).0;
    assert_eq!(hash(&[]), hash(&[("checks", "[]")]));
}

#[test]
fn rules_ignore_records_replayed_during_recovery() {
    let checks = r#"[Rules({
        "once": AtMostOnce(event: "txn.voted", per: ["txn", "node"]),
        "restarts": AtMostOnce(event: "node.booted", per: "node")})]"#;
    let sets = [("checks", checks), ("expect", "Holds")];
    let results =
        plan("two_phase_commit/participant_crashes_prepared", &sets).runner().judge(Seed(1)).1;
    assert_eq!([results[0].verdict.word(), results[1].verdict.word()], ["holds", "violated"]);
}

#[test]
fn an_event_without_the_grouping_field_makes_the_rule_unknown() {
    let checks = r#"[Rules({"r": AtMostOnce(event: "response", per: ["op", "result"])})]"#;
    let results =
        plan("two_phase_commit/happy_path", &[("checks", checks)]).runner().judge(Seed(1)).1;
    let Verdict::Unknown(reason) = &results[0].verdict else { panic!("{results:?}") };
    assert!(
        reason.contains(
            "has no field `result`: a client recorded a response (op 1, operation transfer"
        ),
        "{reason}"
    );
}

#[test]
fn a_misspelt_name_in_a_rule_reports_one_error_at_its_position() {
    for (event, token, help) in [
        (r#""saga.endd""#, r#""saga.endd""#, "did you mean `saga.ended`"),
        (r#""txn.decided""#, r#""txn.decided""#, "splitbrain events"),
        (r#"(name: "saga.ended", where: {"ordr": Is(1)})"#, r#""ordr""#, "did you mean `order`"),
        (r#"(name: "step.completed", where: {"step": Is("paymnt")})"#, r#""paymnt""#, "`payment`"),
        (r#"(name: "node.crashed", where: {"node": Is("shiping")})"#, r#""shiping""#, "`shipping`"),
        (r#"(name: "response", where: {"outcome": Below(1)})"#, r#""outcome""#, "ok, failed"),
    ] {
        let checks = format!(r#"[Rules({{"shipped_or_refunded": Never(event: {event})}})]"#);
        let Err(error) = try_load("rules/a_paid_order_ships_late", &[("checks", &checks)]) else {
            panic!("expected a load error for {event}");
        };
        let [only] = &error.mistakes[..] else { panic!("{:?}", error.mistakes) };
        assert_eq!(only.span.of(&error.text), token);
        assert!(only.help.concat().contains(help), "{only:?}");
    }
}
