//! Calls behave as over TCP: late responses are ignored, and lost packets are retransmitted.
//!
//! Each test runs a small system with later models and with those of version 2, in which a
//! call was a pair of datagrams.

use crate::pattern::{plan, violates};
use splitbrain::{base::ids::Seed, checkers::Verdict, scenario::plan::Plan};

const ONE_CALL: &str = r#"Requests([(at: "100ms", ask: Call(to: "app.run", fields: {"id": 1}))])"#;
const CALLS: &str =
    r#"Calls([(to: "app.run", rate: "40/s", until: "1s", fields: {"id": Unique})])"#;
const NEVER_FAILS: &str = r#"Never(event: "app.run.failed")"#;

/// A scenario in which `app.run` performs some actions on one component of each kind.
#[derive(Clone, Copy)]
struct Case<'a> {
    actions: &'a str,
    /// Further settings of `app`.
    service: &'a str,
    /// The latency of `api.pay`, and the duration of `peer.work`.
    latency: &'a str,
    workload: &'a str,
    /// Further sections of the scenario.
    sections: &'a str,
    rule: &'a str,
}

const CASE: Case<'static> = Case {
    actions: r#"Call(to: "api.pay")"#,
    service: "",
    latency: "5ms",
    workload: ONE_CALL,
    sections: "",
    rule: NEVER_FAILS,
};

impl Case<'_> {
    fn plan(self, version: u32) -> Plan {
        let Self { actions, service, latency, workload, sections, rule } = self;
        let has_jobs = actions.contains("Enqueue");
        let worker = if has_jobs { r#"(on: Job("jobs", "Job"), do: [Emit("ran")]),"# } else { "" };
        let text = format!(
            r#"Scenario(title: "Calls", version: {version}, workload: {workload}, {sections}
            protocol: System(
                databases: {{"db": (tables: {{"rows": (key: "id", initial: {{"n": 0}})}})}},
                brokers: {{"log": (idempotent_producers: false, topics: {{"events": ()}})}},
                queues: {{"jobs": ()}},
                caches: {{"cache": (key: "id")}},
                leases: {{"locks": (key: "id", ttl: "1min")}},
                externals: {{"api": (operations: {{"pay": (latency: Fixed("{latency}"))}})}},
                services: {{
                    "app": (database: "db", {service} handlers: [(on: Request("run"), do: [{actions}])]),
                    "peer": (handlers: [
                        (on: Request("work"), do: [Compute(Fixed("{latency}")), Emit("worked")]),
                        {worker}
                    ]),
                }},
            ),
            checks: [Rules({{"it": {rule}}})], run: (for: "8s"))"#
        );
        plan("calls", &text, &[])
    }

    /// Returns, for simulation model versions 2 and 3, whether seed 1 or 2 violates `self.rule`.
    fn is_violated(self) -> [bool; 2] {
        self.is_violated_in([2, 3])
    }

    fn is_violated_in(self, versions: [u32; 2]) -> [bool; 2] {
        versions.map(|version| {
            let plan = self.plan(version);
            let mut runner = plan.runner();
            let results = [1, 2].map(|seed| runner.judge(Seed(seed)).1);
            let is_violated = results.iter().any(|results| violates("rules.it", results));
            let holds = results.iter().all(|results| results[0].verdict == Verdict::Holds);
            assert!(is_violated || holds, "{results:?} in {}", plan.text);
            is_violated
        })
    }

    /// Returns the trace hash of seed 1 under simulation model versions 2 and 3.
    fn trace_hashes(self) -> [u128; 2] {
        [2, 3].map(|version| self.plan(version).runner().judge(Seed(1)).0)
    }
}

fn at_most_once_rule(event: &str) -> String {
    format!(r#"AtMostOnce(event: "{event}", per: "id")"#)
}

fn faults_section(when: &str, action: &str) -> String {
    format!(r#"faults: [(id: "fault", when: {when}, do: {action})],"#)
}

fn lose_first_message(label: &str, node: &str) -> String {
    faults_section(&format!(r#"Before(event: Send("{label}"), node: "{node}", nth: 1)"#), "Lose")
}

/// Actions, each with the event that shows how often its request has run.
const EFFECTS: [(&str, &str); 6] = [
    (r#"Call(to: "api.pay", calls: (timeout: "5s"))"#, "api.pay"),
    (r#"Call(to: "peer.work", calls: (timeout: "5s"))"#, "worked"),
    (r#"Enqueue(queue: "jobs", job: "Job")"#, "ran"),
    (r#"Publish("events", "Done")"#, "events.Done"),
    (r#"CacheInvalidate("cache")"#, "cache.invalidated"),
    (r#"Saga(steps: [(call: "peer.work", pivot: true)])"#, "worked"),
];

#[test]
fn an_attempt_that_timed_out_ignores_its_response() {
    for actions in [r#"Call(to: "api.pay")"#, r#"Call(to: "peer.work")"#] {
        let case = Case { actions, latency: "2500ms", ..CASE };
        assert_eq!(case.is_violated(), [false, true], "{actions}");
        assert_eq!(Case { latency: "900ms", ..case }.is_violated(), [false, false], "{actions}");
    }
    // The response arrives during the backoff.
    let service = r#"calls: (timeout: "100ms", attempts_max: 2, retry: Fixed("1s")),"#;
    let rule = &at_most_once_rule("api.pay");
    assert_eq!(Case { service, latency: "500ms", rule, ..CASE }.is_violated(), [false, true]);
}

#[test]
fn a_client_that_has_timed_out_ignores_its_response() {
    let case = Case {
        actions: r#"Compute(Fixed("700ms"))"#,
        sections: r#"clients: (timeout: "500ms", attempts_max: 2, retry: Fixed("400ms")),"#,
        rule: &at_most_once_rule("app.run.started"),
        ..CASE
    };
    assert_eq!(case.is_violated(), [false, true]);
}

#[test]
#[ignore = "slow"]
fn a_lost_or_duplicated_packet_repeats_no_request() {
    for (actions, event) in EFFECTS {
        for sections in [r#"network: (loss: "5%"),"#, r#"network: (duplication: "30%"),"#] {
            let case = Case {
                actions,
                workload: CALLS,
                sections,
                rule: &at_most_once_rule(event),
                ..CASE
            };
            assert_eq!(case.is_violated(), [true, false], "{actions} with {sections}");
        }
    }
}

#[test]
fn a_lost_packet_fails_no_request_that_has_a_single_attempt() {
    let transaction = r#"Add(table: "rows", field: "n", by: 1)"#;
    for (actions, sections) in [
        (CASE.actions, lose_first_message("Call", "app1")),
        (CASE.actions, lose_first_message("Response", "api1")),
        (transaction, lose_first_message("Transaction", "app1")),
        (transaction, lose_first_message("Response", "db1")),
    ] {
        let case =
            Case { actions, service: "calls: (attempts_max: 1),", sections: &sections, ..CASE };
        assert_eq!(case.is_violated(), [true, false], "{sections}");
    }
}

#[test]
fn the_gateway_and_its_clients_retransmit() {
    let clients = r#"clients: (timeout: "1800ms", attempts_max: 2, retry: Immediate), "#;
    let rule = &at_most_once_rule("app.run.started");
    for loss in [
        lose_first_message("Response", "app1"),
        r#"network: (client: (latency: Fixed("1ms"), loss: "10%")),"#.to_owned(),
    ] {
        let case = Case { workload: CALLS, sections: &(clients.to_owned() + &loss), rule, ..CASE };
        assert_eq!(case.is_violated(), [true, false], "{loss}");
    }
}

#[test]
fn a_store_is_asked_again_only_after_a_long_partition_or_a_written_timeout() {
    let repeats = |service, length: &str, held: &str| {
        let cut = format!(
            r#"CutOneWay(from: Nodes(["jobs1"]), to: Nodes(["app1"]), for: "{length}", held: {held})"#
        );
        let (actions, sections) = (EFFECTS[2].0, &faults_section(r#"At("90ms")"#, &cut));
        Case { actions, service, sections, rule: &at_most_once_rule("ran"), ..CASE }.is_violated()
    };
    assert_eq!(repeats("", "50ms", "Drop"), [true, false]);
    assert_eq!(repeats("", "800ms", "Drop"), [true, false]);
    assert_eq!(repeats("", "800ms", "Hold"), [true, false]);
    assert_eq!(repeats("", "2s", "Drop"), [true, true]);
    assert_eq!(repeats(r#"storage_timeout: "100ms","#, "50ms", "Drop"), [true, true]);
}

#[test]
fn a_request_that_was_lost_can_take_effect_after_its_timeout() {
    let case = Case {
        service: r#"calls: (timeout: "100ms"),"#,
        sections: &lose_first_message("Call", "app1"),
        rule: &at_most_once_rule("api.pay"),
        ..CASE
    };
    assert_eq!(case.is_violated(), [false, true]);
}

#[test]
fn a_restarted_server_resets_the_connection_and_never_runs_its_request() {
    let sections = &faults_section(r#"At("50ms")"#, r#"Crash(node: Node("api1"), down: "300ms")"#);
    let soon = |event| {
        format!(r#"LeadsTo(after: "app.run.started", any_of: "{event}", per: "id", within: "1s")"#)
    };
    let retried = Case { service: r#"calls: (timeout: "3s"),"#, sections, ..CASE };
    assert_eq!(Case { rule: &soon("api.pay"), ..retried }.is_violated(), [true, false]);
    let single = Case { service: r#"calls: (timeout: "3s", attempts_max: 1),"#, ..retried };
    assert_eq!(Case { rule: &soon("app.run.failed"), ..single }.is_violated(), [true, false]);
    assert_eq!(Case { rule: &soon("api.pay"), ..single }.is_violated(), [true, true]);
}

#[test]
fn a_node_that_crashed_retransmits_nothing() {
    let crash = |node| {
        let crash = format!(
            r#"(id: "crash", when: At("200ms"), do: Crash(node: Node("{node}"), down: "10ms"))"#
        );
        move |loss: String| loss.replace("],", &format!(", {crash}],"))
    };
    let sections = &crash("api1")(lose_first_message("Response", "api1"));
    assert_eq!(
        Case { sections, rule: &at_most_once_rule("api.pay"), ..CASE }.is_violated(),
        [true, true]
    );
    let sections = &crash("app1")(lose_first_message("Call", "app1"));
    let rule = r#"LeadsTo(after: "app.run.started", any_of: "api.pay", per: "id", within: "2s")"#;
    assert_eq!(Case { sections, rule, ..CASE }.is_violated(), [true, true]);
}

#[test]
fn a_run_without_a_loss_or_a_late_response_keeps_its_hash() {
    let actions = &format!(r#"Acquire("locks"), {}"#, EFFECTS.map(|(action, _)| action).join(", "));
    let [old, new] = Case { actions, latency: "600ms", workload: CALLS, ..CASE }.trace_hashes();
    assert_eq!(old, new);
    // The provider crashes while it works, so the call times out and is retried.
    let sections = &faults_section(r#"At("300ms")"#, r#"Crash(node: Node("api1"), down: "100ms")"#);
    let case = Case { latency: "600ms", sections, ..CASE };
    let [old, new] = case.trace_hashes();
    assert_eq!(old, new);
    let [old, new] = Case { latency: "1500ms", ..case }.trace_hashes();
    assert_ne!(old, new);
}

#[test]
#[ignore = "slow"]
fn the_loss_or_duplicate_of_a_fault_rule_repeats_a_request_from_version_4_on() {
    for ((actions, event), label) in
        EFFECTS.into_iter().zip(["Call", "Call", "Produce", "Produce", "Cache"])
    {
        let case = Case { actions, rule: &at_most_once_rule(event), ..CASE };
        for (when, action) in [
            (r#"Before(event: Send("Response"), peer: "app1")"#, "Lose"),
            (r#"Before(event: Deliver("Response"), node: "app1")"#, "Lose"),
            (&format!(r#"Before(event: Send("{label}"), node: "app1")"#), "Duplicate()"),
        ] {
            let sections = &faults_section(when, action);
            assert_eq!(
                Case { sections, ..case }.is_violated_in([3, 4]),
                [false, true],
                "{actions}: {sections}"
            );
        }
        let sections = r#"network: (loss: "5%", duplication: "30%"),"#;
        assert_eq!(
            Case { sections, workload: CALLS, ..case }.is_violated_in([3, 4]),
            [false, false],
            "{actions}"
        );
    }
}
