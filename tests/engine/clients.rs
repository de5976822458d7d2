//! Clients that retry, stick to a server and follow a leader; and what they observe when a lease
//! holder is paused or a tombstone has expired.
//!
//! ```text
//!   Slots   n1 leads until 100 ms, n2 from then on   client ── Cas ──▶ leader ── Get · Put ──▶ store
//!   Graves  r1 ◀── all that I have ── r2             a deleted value is a 0 that is forgotten in time
//! ```
//!
//! Both protocols are just large enough to show their bug: no shipped pattern has tombstones, or
//! leases next to a store. Neither forwards requests; the clients do their own routing.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Seed},
        text::source::EditedText,
        time::{Duration, Time},
    },
    checkers::Verdict,
    engine::{
        api::{
            context,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            facts::Facts,
            operations::{Answer, OpOutcome, Operation},
        },
        observe::trace::{Recording, TraceKind},
    },
    scenario::{load::load, registry::Registry, run::Run},
};

splitbrain::steps! {
    /// Neither protocol logs anything.
    pub enum UnusedStep {
        /// Never reached.
        Never => "nothing",
    }
}

/// The current leader reads a store, compares, and writes. The store does not fence writers.
#[derive(Clone, Debug, Default, Serialize)]
struct FailoverRegister {
    value: i64,
}

/// Between a leader and the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Stored {
    Get(OpId, i64, i64),
    Got(OpId, i64, i64, i64),
    Put(OpId, i64),
}

const STORE: NodeId = NodeId(2);

/// Node 0 leads for the first 100 ms, then node 1.
fn leader(now: Time) -> NodeId {
    NodeId(u16::from(now >= Time::from_millis(100)))
}

impl Protocol for FailoverRegister {
    const NAME: &'static str = "Slots";
    const SUMMARY: &'static str = "two leaders, one after the other";
    type Config = ();
    type Message = Stored;
    type Record = ();
    type Timer = ();
    type Step = UnusedStep;

    fn topology((): &()) -> Vec<NodeSpec> {
        let leads = |name| NodeSpec::new(name, "leader").serving_clients();
        vec![leads("n1"), leads("n2"), NodeSpec::new("store", "store")]
    }

    fn new((): &(), _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, _: &mut context::Ctx<'_, Self>) {}

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut context::Ctx<'_, Self>) {
        let leads = leader(ctx.now());
        match operation {
            _ if leads != ctx.me() => ctx.redirect(op, leads),
            Operation::Cas { expected, value, .. } => {
                ctx.send(STORE, Stored::Get(op, expected, value));
            }
            _ => ctx.reply(op, Answer::NotDone),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Stored, ctx: &mut context::Ctx<'_, Self>) {
        match message {
            Stored::Get(op, expected, value) => {
                ctx.send(from, Stored::Got(op, expected, value, self.value));
            }
            Stored::Got(op, expected, value, is) if is == expected => {
                if leader(ctx.now()) == ctx.me() {
                    ctx.send(STORE, Stored::Put(op, value));
                }
            }
            Stored::Got(op, ..) => ctx.reply(op, Answer::NotDone),
            Stored::Put(op, value) => {
                self.value = value;
                ctx.reply(op, Answer::Done);
            }
        }
    }

    fn on_timer(&mut self, (): (), _: &mut context::Ctx<'_, Self>) {}
    fn apply(&mut self, _: Logged<()>) {}
    fn facts((): &(), _: &mut Facts) {}
}

/// Two replicas of one register that exchange their values. 0 is a tombstone.
#[derive(Clone, Debug, Default, Serialize)]
struct TombstoneReplica {
    value: i64,
    written: Time,
}

/// Whether a replica serves clients that have seen a newer version than its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SessionConfig {
    heeded: bool,
}

/// A tombstone expires after this long.
const TOMBSTONE_TTL: Duration = Duration::from_millis(50);

impl Protocol for TombstoneReplica {
    const NAME: &'static str = "Graves";
    const SUMMARY: &'static str = "two copies, and tombstones that expire";
    type Config = SessionConfig;
    type Message = (i64, Time);
    type Record = ();
    type Timer = ();
    type Step = UnusedStep;

    fn topology(_: &SessionConfig) -> Vec<NodeSpec> {
        let copy = |name| NodeSpec::new(name, "copy").serving_clients();
        vec![copy("r1"), copy("r2")]
    }

    fn new(_: &SessionConfig, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        ctx.set_timer(Duration::from_millis(10), ());
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut context::Ctx<'_, Self>) {
        match operation {
            Operation::Write { value, .. } => {
                (self.value, self.written) = (value, ctx.now());
                ctx.reply_seen(op, Answer::Done, self.written.as_nanos());
            }
            _ if ctx.config().heeded && ctx.session_token(op) > self.written.as_nanos() => {
                ctx.redirect(op, NodeId(1 - ctx.me().0));
            }
            _ => ctx.reply(op, Answer::Value(self.value)),
        }
    }

    fn on_message(&mut self, _: NodeId, update: (i64, Time), _: &mut context::Ctx<'_, Self>) {
        if self.written < update.1 {
            (self.value, self.written) = update;
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut context::Ctx<'_, Self>) {
        if self.value == 0 && self.written + TOMBSTONE_TTL < ctx.now() {
            self.written = Time::ZERO;
        }
        ctx.send(NodeId(1 - ctx.me().0), (self.value, self.written));
        ctx.set_timer(Duration::from_millis(10), ());
    }

    fn apply(&mut self, _: Logged<()>) {}
    fn facts((): &(), _: &mut Facts) {}
}

fn run(text: &str, seed: u64) -> Run {
    let registry = Registry::built_in()
        .with_protocol::<FailoverRegister>()
        .with_protocol::<TombstoneReplica>();
    let plan = load(&registry, "clients", &EditedText::new(text));
    let plan = plan.unwrap_or_else(|error| panic!("{:#?}", error.mistakes));
    plan.runner().run(Seed(seed), Recording::Full)
}

fn violates(run: &Run, property: &str) -> bool {
    let result = run.judgements.iter().find(|check| check.property == property);
    matches!(result.expect("the property is checked").verdict, Verdict::Violated(_))
}

fn outcomes(run: &Run) -> Vec<Option<OpOutcome>> {
    run.history.iter().map(|entry| entry.ending.map(|(_, ending)| ending)).collect()
}

#[test]
fn a_paused_lease_holder_writes_after_its_lease_has_expired() {
    let scenario = |faults: &str| {
        format!(
            r#"Scenario(
                title: "a paused holder of a lease",
                protocol: Slots(),
                network: (latency: Fixed("1ms")),
                workload: Requests([
                    (at: "10ms", node: "n1", ask: Cas(key: 0, expected: 0, value: 1)),
                    (at: "150ms", node: "n2", ask: Cas(key: 0, expected: 0, value: 2)),
                ]),
                faults: [{faults}],
                checks: [Linearizable],
                run: (for: "1s"),
            )"#
        )
    };
    let pause = r#"(id: "gc", when: Before(event: Send("Put"), node: "n1"), do: Pause(node: Actor, for: "200ms"))"#;
    assert!(
        violates(&run(&scenario(pause), 1), "linearizable"),
        "the pause must let both compare-and-sets succeed, which violates linearizability"
    );
    assert!(!violates(&run(&scenario(""), 1), "linearizable"));
}

#[test]
fn clients_find_the_new_leader_after_a_failover() {
    let scenario = |clients: &str| {
        format!(
            r#"Scenario(
                title: "a failover",
                protocol: Slots(),
                network: (latency: Fixed("1ms")),
                workload: Requests([
                    (at: "10ms", ask: Cas(key: 0, expected: 0, value: 1)),
                    (at: "60ms", ask: Cas(key: 0, expected: 1, value: 2)),
                    (at: "200ms", ask: Cas(key: 0, expected: 2, value: 3)),
                ]),
                clients: ({clients}),
                faults: [(id: "dies", when: At("50ms"), do: Crash(node: Node("n1"), down: "forever"))],
                checks: [Linearizable],
                run: (for: "1s"),
            )"#
        )
    };
    let follows = r#"server: Leader, timeout: "20ms", attempts_max: 20, retry: Fixed("5ms")"#;
    for seed in 1..=20 {
        let run = run(&scenario(follows), seed);
        assert_eq!(outcomes(&run), [Some(OpOutcome::Ok(None)); 3], "seed {seed}");
        assert_eq!(
            run.counters.operations.invoked, 3,
            "the retries of a request count as one operation"
        );
        let answers = run.entries.iter().filter(|entry| entry.kind == TraceKind::End);
        let from: Vec<u16> = answers.map(|entry| entry.peer.0).collect();
        assert_eq!(from, [STORE.0; 3], "the trace names the node that answered");
    }
    let alone = outcomes(&run(&scenario(""), 1))[1];
    assert!(
        matches!(alone, Some(OpOutcome::NotDone | OpOutcome::Unknown)),
        "a client that does not retry is not served"
    );
}

#[test]
fn a_client_switches_servers_after_a_timeout() {
    for server in ["Same", "Leader", "ReadsAnywhere"] {
        let text = format!(
            r#"Scenario(
                title: "a dead server",
                protocol: Graves(),
                network: (latency: Fixed("1ms")),
                workload: Requests([
                    (at: "10ms", node: "r1", ask: Write(key: 0, value: 1)),
                    (at: "100ms", ask: Write(key: 0, value: 2)),
                    (at: "200ms", ask: Write(key: 0, value: 3)),
                    (at: "300ms", ask: Write(key: 0, value: 4)),
                ]),
                patience: "50ms",
                clients: (server: {server}),
                faults: [(id: "dies", when: At("50ms"), do: Crash(node: Node("r1"), down: "forever"))],
                checks: [],
                run: (for: "1s"),
            )"#
        );
        let done = Some(OpOutcome::Ok(None));
        let expected = [done, Some(OpOutcome::Unknown), done, done];
        assert_eq!(outcomes(&run(&text, 1)), expected, "{server}");
    }
}

#[test]
fn an_expired_tombstone_resurrects_a_deleted_value() {
    let text = r#"Scenario(
        title: "an expired tombstone",
        protocol: Graves(),
        network: (latency: Fixed("1ms")),
        workload: Requests([
            (at: "10ms", node: "r1", ask: Write(key: 0, value: 7)),
            (at: "50ms", node: "r1", ask: Write(key: 0, value: 0)),
            (at: "300ms", node: "r1", ask: Read(key: 0)),
        ]),
        faults: [(id: "away", when: At("40ms"), do: Pause(node: Node("r2"), for: "LONG"))],
        checks: [Linearizable],
        run: (for: "1s"),
    )"#;
    assert!(violates(&run(&text.replace("LONG", "200ms"), 1), "linearizable"));
    assert!(!violates(&run(&text.replace("LONG", "20ms"), 1), "linearizable"));
}

#[test]
fn a_replica_that_honours_session_tokens_never_serves_a_client_older_data() {
    let read = |heeded: bool| {
        let text = format!(
            r#"Scenario(
                title: "a token",
                protocol: Graves(heeded: {heeded}),
                network: (latency: Fixed("1ms")),
                workload: Requests([
                    (at: "15ms", node: "r1", ask: Write(key: 0, value: 7)),
                    (at: "18ms", node: "r2", ask: Read(key: 0)),
                ]),
                clients: (server: Leader),
                checks: [],
                run: (for: "1s"),
            )"#
        );
        outcomes(&run(&text, 1))[1]
    };
    assert_eq!(
        read(false),
        Some(OpOutcome::Ok(Some(0))),
        "without session tokens, the read must return the stale value of r2"
    );
    assert_eq!(
        read(true),
        Some(OpOutcome::Ok(Some(7))),
        "with session tokens, the read must be redirected to r1, which has the write"
    );
}

#[test]
fn a_retried_operation_that_takes_effect_twice_violates_linearizability() {
    let scenario = |clients: &str| {
        format!(
            r#"Scenario(
                title: "asked twice, done twice",
                protocol: Wal(acknowledge: Never, seal: Never, checkpoint: Never),
                network: (latency: Fixed("1ms"), client: (latency: Uniform("1ms", "30ms"))),
                workload: Registers(clients: 4, think: "1ms", keys: 1, reads: "50%", until: "500ms"),
                clients: ({clients}),
                checks: [Linearizable],
                run: (for: "1s"),
            )"#
        )
    };
    let fails = |clients: &str| {
        (1..=10).filter(|&seed| violates(&run(&scenario(clients), seed), "linearizable")).count()
    };
    assert_eq!(fails(""), 0);
    assert!(fails(r#"timeout: "10ms", attempts_max: 4, retry: Immediate"#) > 0);
}

#[test]
fn allowing_more_retries_does_not_change_the_events_of_the_first_attempt() {
    let text = |attempts: u32| {
        format!(
            r#"Scenario(
                title: "nobody answers",
                protocol: Slots(),
                network: (latency: Fixed("1ms"), client: (latency: Uniform("1ms", "9ms"), loss: "50%")),
                workload: Requests([(at: "10ms", node: "n1", ask: Cas(key: 0, expected: 5, value: 1))]),
                clients: (timeout: "20ms", attempts_max: {attempts}, retry: Exponential(base: "2ms", cap: "8ms", jitter: Full)),
                checks: [],
                run: (for: "1s"),
            )"#
        )
    };
    let lost =
        |run: &Run| run.entries.iter().filter(|e| matches!(e.kind, TraceKind::Lose(_))).count();
    let mut differ = 0;
    for seed in 1..=30 {
        let (few, many) = (run(&text(2), seed), run(&text(6), seed));
        let first =
            |run: &Run| run.entries.iter().take(5).map(|e| (e.at, e.kind)).collect::<Vec<_>>();
        assert_eq!(
            first(&few)[..3],
            first(&many)[..3],
            "later requests do not change earlier ones"
        );
        differ += usize::from(lost(&few) != lost(&many));
    }
    assert!(differ > 0, "the extra requests must change the number of lost messages in some seed");
}
