//! The lines of stories that no event of the trace shows, and the words that stand for raw values.
//!
//! ```text
//!   an expiry · a message that was never sent · a wait at the end · a caption · an order in a guard
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{diagrams, repository::Shipped};
use serde::Serialize;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    prelude::*,
    report::{charts, failure_summary::failure_summary},
    scenario::{load::load, plan::Plan, run::Run},
    search::freeze::freeze,
};

const LOST_EVENT: &str = r#"
    protocol: SagaChoreography(),
    ablate: ["PublishWithEffect"],
    workload: Orders(rate: "10/s", until: "1s"),
    faults: [(id: "crash", when: After(event: Step("ForceTurn"), node: "inventory"), do: Crash(node: Actor, down: "200ms", disk: KeepCache))],
    checks: [Saga, Progress],
    run: (for: "5s", quiet_tail: "3s"),"#;

const LATE_CHARGE: &str = r#"
    protocol: SagaOrchestration(call: (timeout: "50ms", attempts_max: 1)),
    ablate: ["LeaveTombstone"],
    workload: Orders(rate: "10/s", until: "1s"),
    faults: [(id: "late", when: Before(event: Send("Do"), peer: "payment"), do: Delay(by: "300ms"))],
    checks: [Saga, Progress],
    run: (for: "5s", quiet_tail: "2s"),"#;

const EXPIRED_KEY: &str = r#"
    protocol: IdempotencyKey(fronts: 1, servers: 1, key_life: "1s"),
    workload: Charges(rate: "10/s", operations_max: 1),
    patience: "5s",
    faults: [(id: "outage", when: After(event: Step("ForceCommit")), do: Partition(groups: [Role("front"), Rest], for: "2s"))],
    checks: [Idempotency],
    run: (for: "8s", quiet_tail: "3s"),"#;

const EXPIRED_TOMBSTONE: &str = r#"
    protocol: Quorum(n: 3, w: 2, r: 2, tombstone_life: "400ms", anti_entropy: Every("150ms")),
    workload: Requests([
        (at: "50ms", node: "r2", ask: Write(key: 0, value: 5)),
        (at: "250ms", node: "r2", ask: Delete(key: 0)),
    ]),
    faults: [(id: "away", when: At("150ms"), do: Crash(node: "r1", down: "1500ms"))],
    checks: [StaysDeleted],
    run: (for: "5s", quiet_tail: "2s"),"#;

/// A user's protocol. `n1` passes each request on to `n2`, and `n2` to `n3`, but `n2` drops the third.
#[derive(Clone, Debug, Default, Serialize)]
struct Chain {
    received: u32,
}

impl Protocol for Chain {
    const NAME: &'static str = "Chain";
    type Config = NoSettings;
    type Message = Pass;
    type Record = u32;
    type Timer = u32;
    type Step = NoSteps;

    fn topology(_: &NoSettings) -> Vec<NodeSpec> {
        let head = NodeSpec::new("n1", "link").serving_clients();
        let others = ["n2", "n3", "n4"].map(|name| NodeSpec::new(name, "link"));
        [head].into_iter().chain(others).collect()
    }

    fn new(_: &NoSettings, _: NodeId) -> Self {
        Self::default()
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_, Self>) {
        self.received += 1;
        ctx.send(NodeId(1), Pass(op));
    }

    fn on_message(&mut self, _: NodeId, Pass(op): Pass, ctx: &mut Ctx<'_, Self>) {
        self.received += 1;
        if ctx.me() == NodeId(1) && self.received != 3 {
            ctx.send(NodeId(2), Pass(op));
        }
    }

    fn waiting(&self) -> Option<String> {
        Some(if self.received == 0 { "any work" } else { "a receipt" }.to_owned())
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::eventually("passed_on", |cluster: &Cluster<'_, Self>| {
            let received = |node| cluster.node(NodeId(node)).map(|it| it.received);
            received(1) == received(2)
        })]
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
struct Pass(OpId);

fn try_plan(fields: &str) -> Result<Plan, String> {
    let registry = Registry::built_in().with_protocol::<Chain>();
    let text = EditedText::new(format!(r#"Scenario(title: "t", {fields})"#));
    load(&registry, "t", &text).map_err(|error| format!("{:?}", error.mistakes))
}

fn plan(fields: &str) -> Plan {
    try_plan(fields).unwrap()
}

fn run(plan: &Plan) -> Run {
    plan.runner().run(Seed(1), Recording::Full)
}

/// Returns the story on one line, without its setup.
fn story(plan: &Plan) -> String {
    let lines = failure_summary(&run(plan));
    let steps = lines.iter().take_while(|line| !line.starts_with("setup"));
    steps.flat_map(|line| line.split_whitespace()).collect::<Vec<_>>().join(" ")
}

fn shipped_story(name: &str) -> String {
    story(&Shipped::named(name).plan())
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in order:\n{text}")).1;
    }
}

#[test]
fn a_stuck_saga_ends_with_the_event_that_was_never_published() {
    let plan = plan(LOST_EVENT);
    let ending = "5.000s ∅ inventory never published \"inventory done\", for which shipping waits \
                  5.000s ∅ order was still waiting for saga 1 to finish";
    assert!(story(&plan).ends_with(ending), "{}", story(&plan));

    let table = diagrams::diagram(&run(&plan), &plan).unwrap().csv;
    assert_in_order(&table, &["broker,inventory,", "inventory,,\"skipped the step"]);
}

#[test]
fn a_missing_subscription_is_told_and_each_event_reaches_the_broker_before_it_leaves() {
    let plan = Shipped::named("saga_choreography/textbook_subscription_table").plan();
    assert_in_order(&story(&plan), &["∅ no service subscribes to \"inventory failed\""]);
    let table = diagrams::diagram(&run(&plan), &plan).unwrap().csv;
    let hops = ["order,broker,", "broker,payment,", "payment,broker,", "broker,inventory,"];
    assert_in_order(&table, &hops);

    let story = shipped_story("saga_choreography/unreleased_stock");
    assert_in_order(&story, &["∅ inventory never subscribed to \"payment failed\""]);

    // The order service names only its first open saga, which is not that of the violation.
    let story = shipped_story("saga_choreography/a_node_never_returns");
    assert!(story.contains("saga 26 started") && !story.contains("saga 16"), "{story}");
}

#[test]
fn the_first_message_that_only_the_lost_event_lacks_is_told() {
    for (name, line) in [
        ("outbox/dual_write_database_first", "∅ orders never sent Publish to broker for event 4"),
        ("outbox/marked_before_published", "∅ relay never sent Publish to broker for event 14"),
        ("outbox/id_gap", "∅ orders never sent Rows to relay for event 1"),
    ] {
        let story = shipped_story(name);
        assert!(story.ends_with(line), "{story}");
    }
    // An overwritten value and a finished transaction lack messages that most others had.
    for name in
        ["quorum/hinted_handoff_dies_with_its_holder", "two_phase_commit/a_node_never_returns"]
    {
        let story = shipped_story(name);
        assert!(!story.contains("never sent"), "{story}");
    }
}

#[test]
fn nodes_with_the_same_wait_share_a_line_and_a_bystander_has_none() {
    let story = story(&plan(
        r#"protocol: Chain(),
        workload: Requests([(at: "10ms", ask: Audit), (at: "30ms", ask: Audit), (at: "50ms", ask: Audit)]),
        checks: [Invariants], run: (for: "3s", quiet_tail: "1s")"#,
    ));
    let unsent = "∅ n2 never sent Pass to n3 for o3";
    assert_in_order(&story, &[unsent, "n2 and n3 were still waiting for a receipt"]);
    assert!(!story.contains("any work"), "{story}");
}

#[test]
fn a_safety_violation_has_no_waits() {
    let plan = Shipped::named("data_sync/disks_that_forget").plan();
    assert!(!run(&plan).waiting.is_empty());
    assert!(!story(&plan).contains("still waiting"));
}

#[test]
fn an_expired_key_is_told_between_its_charges_and_messages_have_captions() {
    let story = story(&plan(EXPIRED_KEY));
    let charge = "database charged 88 with idempotency key 1";
    let expiry = "database deleted the expired key 1";
    assert_in_order(&story, &[charge, "Response(receipt 1) from server1", expiry, charge]);
}

#[test]
fn a_systems_provider_tells_that_a_key_has_expired() {
    let story = story(&plan(
        r#"protocol: System(
            externals: {"mail": (operations: {"send": ()}, idempotency_keys: "1s")},
            services: {"app": (handlers: [(on: Request("greet"), do: [Call(to: "mail.send", idempotency_key: "user")])])},
        ),
        workload: Calls([(to: "app.greet", think: "2s", operations_max: 2, fields: {"user": Between(1, 1)})]),
        checks: [Rules({"once": AtMostOnce(event: "mail.send", per: "user")})],
        run: (for: "30s")"#,
    ));
    let call = "mail1 carried out mail.send";
    assert_in_order(
        &story,
        &[call, "mail1 found that the call's idempotency key had expired", call],
    );
}

#[test]
fn a_collected_tombstone_is_told_before_the_value_returns() {
    let steps = ["was lost", "dropped the tombstone of key 0", "stored 5 in key 0 again"];
    assert_in_order(&story(&plan(EXPIRED_TOMBSTONE)), &steps);
}

#[test]
fn each_kind_of_expiry_is_in_the_story_of_its_failure() {
    for (name, line) in [
        ("idempotency_key/a_paused_holder_charges_again", "ended the expired reservation of key 7"),
        ("presets/stripe", "provider forgot key 7"),
        ("presets/sqs_fifo", "consumer forgot event 14"),
        ("outbox/dedupe_window_too_short", "consumer forgot event 9"),
        ("outbox/gap_taken_for_an_abort", "orders stopped waiting for event 1"),
        ("outbox/an_expired_event_returns_late", "which its retention had deleted"),
        ("locking/a_paused_holder_writes_late", "locks ended the expired lease of t1"),
        ("soft_delete/a_copy_misses_a_purge", "server purged account 0"),
    ] {
        assert_in_order(&shipped_story(name), &[line]);
    }
}

#[test]
fn the_expiries_of_other_subjects_and_cleanups_after_the_work_are_not_told() {
    for (name, verb, count) in [
        ("idempotency_key/keys_that_expire_at_once", "deleted the expired key", 1),
        ("outbox/dedupe_window_too_short", "forgot", 1),
        ("two_phase_commit/atomic_is_not_isolated", "forgot", 0),
    ] {
        let story = shipped_story(name);
        assert_eq!(story.matches(verb).count(), count, "{story}");
    }
}

#[test]
fn a_late_message_has_one_arrow_and_its_saga_is_not_called_unfinished() {
    let plan = plan(LATE_CHARGE);
    let run = run(&plan);
    assert_eq!(diagrams::misplaced_marks(&run, &plan), [""; 0]);
    let table = diagrams::diagram(&run, &plan).unwrap().csv;
    let steps = ["orchestrator,payment,Do payment (saga 1) took", "payment,,\"received Do payment"];
    assert_in_order(&table, &steps);

    let is_unfinished = |run: &Run, plan: &Plan| {
        let strips = charts::all(run, plan).into_iter().find(|(name, _)| *name == "saga_strips");
        strips.unwrap().1.svg.contains("still unfinished")
    };
    assert!(!is_unfinished(&run, &plan));
    let stuck = self::plan(LOST_EVENT);
    assert!(is_unfinished(&self::run(&stuck), &stuck));
}

fn with_orders(requests: [&str; 3]) -> Result<Plan, String> {
    let requests = requests.map(|request| format!(r#"(at: "1ms", ask: {request})"#)).join(", ");
    try_plan(&format!(
        r#"protocol: SagaOrchestration(), workload: Requests([{requests}]), checks: [], run: (for: "1s")"#
    ))
}

#[test]
fn a_saved_run_names_its_orders_and_both_spellings_mean_the_same() {
    let named = [
        "PlaceOrder(customer: 2, item: 4, quantity: 1)",
        "CancelOrder(order: 1)",
        "DecideOrder(order: 1, way: TryAgain)",
    ];
    let raw = [
        "Own(kind: 1, key: 2, value: 17179869185)",
        "Own(kind: 2, key: 1, value: 0)",
        "Own(kind: 3, key: 1, value: 1)",
    ];
    let [named_plan, raw_plan] = [named, raw].map(|requests| with_orders(requests).unwrap());
    assert_eq!(run(&named_plan).entries, run(&raw_plan).entries);
    assert_in_order(&freeze(&raw_plan, &run(&raw_plan)).text(), &named);

    for wrong in [
        "PlaceOrder(customer: 2, item: 4)",
        "PlaceOrder(customer: 2, item: 2147483648, quantity: 1)",
        "CancelOrder(order: 1, way: Undo)",
        "DecideOrder(order: 1, way: Later)",
    ] {
        let error = with_orders([wrong, named[0], named[0]]).err().unwrap();
        assert!(error.contains("missing, unknown or invalid field"), "{error}");
    }
}

#[test]
fn a_users_own_request_is_not_written_as_an_order() {
    let request = "Own(kind: 1, key: 2, value: 3)";
    let plan = plan(&format!(
        r#"protocol: Chain(), workload: Requests([(at: "1ms", ask: {request})]), checks: [], run: (for: "1s")"#
    ));
    assert_in_order(&freeze(&plan, &run(&plan)).text(), &[request]);
}
