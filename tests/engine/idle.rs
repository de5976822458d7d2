//! A setting without any effect gets a warning at its line, and the scenario still runs.
//!
//! ```text
//!   broker: (unread: Drop) ──▶ warning: `unread` has no effect here      … and retention: Age(…) ──▶ none
//! ```
//!
//! Each row of the tables has a counterpart in which another setting gives it an effect: otherwise
//! an unconditional warning would pass.

use splitbrain::{
    base::{
        ids::Seed,
        text::{diagnostic::Severity, source::EditedText},
    },
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry},
};

/// Loads a scenario with this protocol and these extra fields, and returns the source text that
/// each warning points at.
fn warning_tokens(protocol: &str, fields: &str) -> Vec<String> {
    let registry = Registry::built_in();
    let name = protocol.split('(').next().expect("the protocol has a name");
    let known = registry
        .protocols()
        .find(|known| known.name() == name)
        .expect("the protocol is registered");
    let workload = known.example().workload;
    let text = format!(
        r#"Scenario(
            title: "t",
            protocol: {protocol},
            workload: {workload},
            {fields}
            checks: [],
            run: (for: "1s", quiet_tail: "300ms"),
        )"#
    );
    let plan = load(&registry, "t", &EditedText::new(&text));
    let plan = plan.unwrap_or_else(|error| panic!("{protocol} {fields}: {:#?}", error.mistakes));
    assert!(plan.warnings.iter().all(|warning| warning.severity == Severity::Warning));
    // The example workloads outlast this short run.
    let settings = plan.warnings.iter().filter(|warning| warning.label != "not reached");
    let tokens = settings.map(|warning| warning.span.of(&text).to_owned());
    tokens.collect()
}

#[test]
fn a_setting_gets_a_warning_only_if_it_has_no_effect() {
    for (idle, token, at_work) in [
        (
            "IdempotencyKey(provider_keys: Ignored)",
            "Ignored",
            "IdempotencyKey(provider_keys: Ignored, charge: External)",
        ),
        ("Cdc(reader: Guesses)", "Guesses", r#"Cdc(reader: Guesses, alter_at: Some("1s"))"#),
        (
            "Outbox(broker: (unread: Drop))",
            "Drop",
            "Outbox(broker: (unread: Drop, retention: Events(9)))",
        ),
        (
            "SagaChoreography(broker: (producers: Plain, sessions: EndWithCrash))",
            "EndWithCrash",
            "SagaChoreography(broker: (sessions: EndWithCrash))",
        ),
        ("Outbox(share: ByRow)", "ByRow", "Outbox(share: ByRow, relays: 2)"),
        (
            r#"Wal(ship_interval: "3ms")"#,
            r#""3ms""#,
            r#"Wal(ship_interval: "3ms", standby: Asynchronous)"#,
        ),
        (
            "MultiMaster(clock: HybridLogical, conflict: Merge)",
            "HybridLogical",
            "MultiMaster(clock: HybridLogical)",
        ),
        (
            "SagaOrchestration(call: (retry: Never, attempts_max: 7))",
            "7",
            "SagaOrchestration(call: (attempts_max: 7))",
        ),
    ] {
        assert_eq!(warning_tokens(idle, ""), [token], "{idle}");
        assert!(warning_tokens(at_work, "").is_empty(), "{at_work}");
    }
    let preset = r#"Outbox(preset: "kafka_3", broker: (retention: Forever))"#;
    assert!(warning_tokens(preset, "").is_empty(), "a preset's settings cause no warning");
}

#[test]
fn client_retry_settings_that_never_cause_a_retry_get_a_warning() {
    let two = [r#""5ms""#, "7"];
    for (fields, tokens) in [
        (r#"clients: (attempts_max: 7, timeout: "5ms"),"#, &two[..]),
        (r#"clients: (attempts_max: 7, timeout: "5ms", retry: Immediate),"#, &[]),
        (r#"clients: (timeout: "3s", retry: Immediate),"#, &["Immediate"]),
        (r#"clients: (timeout: "3s", retry: Immediate), patience: "4s","#, &[]),
        ("clients: (attempts_max: 1, retry: Immediate),", &["Immediate"]),
        ("clients: (server: Leader),", &[]),
    ] {
        let mut warned = warning_tokens("TwoPhaseCommit()", fields);
        warned.sort();
        assert_eq!(warned, tokens, "{fields}");
    }
}

#[test]
fn a_crash_option_without_effect_gets_a_warning() {
    let vote = r#"Before(event: Send("Yes"), node: "p1")"#;
    let fault = |when: &str, what: &str| {
        format!(r#"faults: [(id: "x", when: {when}, do: Crash({what}, down: "1ms"))],"#)
    };
    for (protocol, when, what, tokens) in [
        ("TwoPhaseCommit()", vote, "node: Actor, cut: Effects(3)", &["Effects(3)"][..]),
        ("TwoPhaseCommit()", vote, r#"node: Node("p1"), cut: Boundary"#, &["Boundary"]),
        ("TwoPhaseCommit()", vote, r#"node: Node("p2"), cut: Effects(3)"#, &[]),
        ("TwoPhaseCommit()", vote, "node: Actor, keeps: 2", &[]),
        ("TwoPhaseCommit()", vote, "node: Actor, keeps: 2, disk: Wipe", &["2"]),
        ("TwoPhaseCommit()", vote, "node: Actor, sectors: [2]", &["[2]"]),
        ("Wal()", r#"At("1ms")"#, r#"node: Node("p"), keeps: 2"#, &["2"]),
        ("Wal()", r#"At("1ms")"#, r#"node: Node("p"), sectors: [2]"#, &[]),
    ] {
        assert_eq!(warning_tokens(protocol, &fault(when, what)), tokens, "{when} {what}");
    }
}

#[test]
fn a_fault_in_the_quiet_tail_gets_a_warning_and_is_never_injected() {
    let fields = |at: &str| {
        format!(r#"faults: [(id: "x", when: At("{at}"), do: Pause(node: Any, for: "1ms"))],"#)
    };
    assert!(warning_tokens("TwoPhaseCommit()", &fields("700ms")).is_empty());
    assert_eq!(warning_tokens("TwoPhaseCommit()", &fields("701ms")), [r#"At("701ms")"#]);
    for (at, fired) in [("700ms", 1), ("701ms", 0)] {
        let text = format!(
            r#"Scenario(title: "t", protocol: TwoPhaseCommit(), workload: Transfers(clients: 1, rate: "1/s", accounts: 2), {}
                checks: [], run: (for: "1s", quiet_tail: "300ms"))"#,
            fields(at)
        );
        let plan = load(&Registry::built_in(), "t", &EditedText::new(&text))
            .expect("the scenario is valid");
        let run = plan.runner().run(Seed(1), Recording::HashOnly);
        assert_eq!(run.rules[0].counts.fired, fired, "{at}");
    }
}
