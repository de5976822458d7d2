//! Test fixtures for reports: a small commit protocol and sample runs.
//!
//! ```text
//!   client ──transfer──▶ c ──Prepare──▶ p1 p2 p3 ──Yes──▶ c ──Decide──▶ p1 p2 p3
//!                                        p ──Ask──▶ c        repeated while in doubt
//! ```
//!
//! The protocol has only the features that reports display: forced writes, timers, in-doubt
//! periods, locks and retries. Runs come from the real engine, because handwritten traces could be
//! impossible ones.

use crate::{
    base::{
        ids::{EventId, NodeId, NodeSet, OpId, Seed, TxnId},
        quantity::Probability,
        sampler::{Distribution, Sampler},
        time::{Duration, Time},
    },
    checkers::{CheckResult, Citation, Verdict, Witness},
    engine::{
        api::{
            context::Ctx,
            protocol::{Logged, NodeSpec, Protocol},
        },
        clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
        events::{
            facts::{Decision, Fact, Facts, Vote},
            operations::{Answer, Operation},
            signal::{Signal, SignalKind as Said},
        },
        faults::{
            CrashMode, CrashPoint, FaultAction, FaultCondition, FaultDuration, FaultRule,
            FaultTarget, SurvivingData,
        },
        network::{Link, LinkOrder, PartitionDirection, PartitionMode},
        observe::trace::Recording,
        sim::{
            runner::{ConfiguredProtocol, TypedProtocol},
            setup::RunSetup,
            world::SignalSink,
        },
    },
    scenario::run::{RuleReport, Run},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare(TxnId),
    Yes(TxnId),
    Decide(TxnId, Decision),
    Ask(TxnId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    Prepared(TxnId),
    Decided(TxnId, Decision),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Ask(TxnId),
}

crate::steps! {
    /// The named steps of the test protocol, which an ablation can skip.
    pub(crate) enum Step {
        /// Makes the vote durable before sending it.
        ForcePromise => "durability",
        /// Makes the decision durable before sending it.
        ForceDecision => "atomicity",
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Config {
    pub(crate) names: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self { names: ["c", "p1", "p2", "p3"].map(str::to_owned).to_vec() }
    }
}

/// A minimal two-phase commit in which the first node is the coordinator.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct FixtureCommitProtocol {
    nodes: u16,
    decided: BTreeMap<TxnId, Decision>,
    in_doubt: Vec<TxnId>,
    yes: BTreeMap<TxnId, NodeSet>,
}

type FixtureCtx<'a> = Ctx<'a, FixtureCommitProtocol>;
const INQUIRY_INTERVAL: Duration = Duration::from_millis(500);
const COORDINATOR: NodeId = NodeId(0);

impl FixtureCommitProtocol {
    fn voters(&self) -> NodeSet {
        (1..self.nodes).map(NodeId).collect()
    }

    fn send_inquiry(txn: TxnId, ctx: &mut FixtureCtx<'_>) {
        ctx.send(COORDINATOR, Message::Ask(txn));
        ctx.set_timer(INQUIRY_INTERVAL, Timer::Ask(txn));
    }

    fn on_prepare(&mut self, txn: TxnId, ctx: &mut FixtureCtx<'_>) {
        let prepared = ctx.force(Step::ForcePromise, Record::Prepared(txn));
        self.apply(prepared);
        ctx.send(COORDINATOR, Message::Yes(txn));
        ctx.set_timer(INQUIRY_INTERVAL, Timer::Ask(txn));
    }

    fn on_yes(&mut self, from: NodeId, txn: TxnId, ctx: &mut FixtureCtx<'_>) {
        let votes = self.yes.entry(txn).or_default();
        votes.insert(from);
        if votes.len() + 1 == u32::from(self.nodes) && !self.decided.contains_key(&txn) {
            let decision = ctx.force(Step::ForceDecision, Record::Decided(txn, Decision::Commit));
            self.apply(decision);
            ctx.broadcast(self.voters(), &Message::Decide(txn, Decision::Commit));
            ctx.reply(txn.into(), Answer::Done);
        }
    }

    fn on_ask(&mut self, from: NodeId, txn: TxnId, ctx: &mut FixtureCtx<'_>) {
        let known = self.decided.get(&txn).copied();
        let decision = known.or((!self.yes.contains_key(&txn)).then_some(Decision::Abort));
        if let Some(decision) = decision {
            ctx.send(from, Message::Decide(txn, decision));
        }
    }

    fn on_decide(&mut self, txn: TxnId, decision: Decision, ctx: &mut FixtureCtx<'_>) {
        if !self.decided.contains_key(&txn) {
            let decided = ctx.write(Record::Decided(txn, decision));
            self.apply(decided);
            ctx.cancel_timer(Timer::Ask(txn));
        }
    }
}

impl Protocol for FixtureCommitProtocol {
    const NAME: &'static str = "Votes";
    const SUMMARY: &'static str = "a commit protocol for tests";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let mut names = config.names.iter().cloned();
        let first = names.next().map(|name| NodeSpec::new(name, "coordinator").serving_clients());
        first.into_iter().chain(names.map(|name| NodeSpec::new(name, "participant"))).collect()
    }

    fn new(config: &Config, _: NodeId) -> Self {
        let nodes = config.names.len() as u16;
        Self { nodes, decided: BTreeMap::new(), in_doubt: Vec::new(), yes: BTreeMap::new() }
    }

    fn on_boot(&mut self, ctx: &mut FixtureCtx<'_>) {
        for txn in self.in_doubt.clone() {
            Self::send_inquiry(txn, ctx);
        }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut FixtureCtx<'_>) {
        self.yes.insert(op.into(), NodeSet::EMPTY);
        ctx.broadcast(self.voters(), &Message::Prepare(op.into()));
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut FixtureCtx<'_>) {
        match message {
            Message::Prepare(txn) => self.on_prepare(txn, ctx),
            Message::Yes(txn) => self.on_yes(from, txn, ctx),
            Message::Decide(txn, decision) => self.on_decide(txn, decision, ctx),
            Message::Ask(txn) => self.on_ask(from, txn, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut FixtureCtx<'_>) {
        let Timer::Ask(txn) = timer;
        Self::send_inquiry(txn, ctx);
    }

    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Prepared(txn) => self.in_doubt.push(txn),
            Record::Decided(txn, decision) => {
                self.in_doubt.retain(|known| *known != txn);
                self.decided.insert(txn, decision);
            }
        }
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match *record {
            Record::Prepared(txn) => {
                facts.emit(Fact::Voted(txn, Vote::Yes));
                facts.emit(Fact::Stages { txn, key: 7, before: 0, after: 1 });
            }
            Record::Decided(txn, decision) => facts.emit(Fact::Decided(txn, decision)),
        }
    }

    fn waiting(&self) -> Option<String> {
        let txn = self.in_doubt.first()?;
        Some(format!("in doubt about {txn}"))
    }
}

#[derive(Clone, Debug)]
struct TransferWorkload {
    clients: u16,
    transfers_per_client: u64,
}

impl Workload for TransferWorkload {
    fn clients(&self) -> u16 {
        self.clients
    }
    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        Duration::from_millis(40 + draw.below("first", 10))
    }
    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let more = draw.nth() + 1 < self.transfers_per_client;
        ClientRequest {
            operation: Operation::Transfer { from: 0, to: 1, amount: 5 },
            target: RequestTarget::Any,
            again: if more {
                NextTiming::Thinking(Duration::from_millis(30))
            } else {
                NextTiming::Never
            },
        }
    }
}

/// Collects the checker events of a run.
#[derive(Default)]
struct SignalCollector(Vec<Signal>);

impl SignalSink for SignalCollector {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.push(*signal);
    }
}

/// The nodes, clients and faults of a test run.
pub(crate) struct TestScenario {
    names: Vec<String>,
    clients: u16,
    transfers_per_client: u64,
    rules: Vec<FaultRule>,
    lossy: bool,
}

impl TestScenario {
    /// The coordinator crashes after receiving all votes and restarts five seconds later.
    pub(crate) fn coordinator_crash() -> Self {
        let down = FaultDuration::For(fixed("5s"));
        let node = FaultTarget::OneOf(vec![COORDINATOR]);
        let action = FaultAction::Crash {
            node,
            down,
            cut: CrashPoint::Boundary,
            disk: CrashMode::Keep,
            keeps: SurvivingData::default(),
        };
        let at = Time::from_micros(59_000);
        let rules = vec![FaultRule {
            id: "crash_c".to_owned(),
            when: FaultCondition::At(at),
            what: action,
        }];
        Self {
            names: Config::default().names,
            clients: 1,
            transfers_per_client: 1,
            rules,
            lossy: false,
        }
    }

    /// Two clients run twenty transfers over a lossy network, with a partition and a crash.
    pub(crate) fn busy() -> Self {
        let action = FaultAction::Cut {
            groups: vec![0, 0, 1, 1],
            span: FaultDuration::For(fixed("400ms")),
            direction: PartitionDirection::Both,
            held: PartitionMode::Drop,
        };
        let partition = FaultRule {
            id: "split".to_owned(),
            when: FaultCondition::At(Time::from_millis(110)),
            what: action,
        };
        let node = FaultTarget::OneOf(vec![NodeId(1)]);
        let down = FaultDuration::For(fixed("300ms"));
        let action = FaultAction::Crash {
            node,
            down,
            cut: CrashPoint::Boundary,
            disk: CrashMode::Keep,
            keeps: SurvivingData::default(),
        };
        let crash = FaultRule {
            id: "crash_p1".to_owned(),
            when: FaultCondition::At(Time::from_millis(760)),
            what: action,
        };
        let names = Config::default().names;
        Self {
            names,
            clients: 2,
            transfers_per_client: 10,
            rules: vec![partition, crash],
            lossy: true,
        }
    }

    /// A scenario without clients or faults.
    pub(crate) fn idle() -> Self {
        let names = Config::default().names;
        Self { names, clients: 0, transfers_per_client: 0, rules: Vec::new(), lossy: false }
    }

    /// Replaces the node names.
    pub(crate) fn with_names(self, names: [&str; 4]) -> Self {
        Self { names: names.map(str::to_owned).to_vec(), ..self }
    }

    /// Runs the scenario with full recording.
    pub(crate) fn run(self, seed: u64) -> Run {
        let configured =
            TypedProtocol::<FixtureCommitProtocol>::new(Config { names: self.names.clone() });
        let clients = self.clients;
        let rules = self.rules.clone();
        let mut simulation = configured.simulation(Arc::new(self.setup()));
        simulation.reset(Seed(seed), Recording::Full);
        let mut collector = SignalCollector::default();
        let end = simulation.run(&mut collector);
        let counts = simulation.rules().into_iter().zip(&rules);
        let reports = counts.map(|(counts, rule)| RuleReport {
            id: rule.id.clone(),
            class: rule.what.class(),
            random: false,
            counts,
        });
        let mut run = Run {
            title: "2PC: the coordinator dies in the window".to_owned(),
            name: "coordinator-crash".to_owned(),
            protocol: "Votes".to_owned(),
            seed: Seed(seed),
            catalog: configured.catalog(),
            clients,
            end,
            hash: simulation.trace().hash(),
            judgements: Vec::new(),
            counters: simulation.counters().clone(),
            history: simulation.history().to_vec(),
            entries: simulation.entries().to_vec(),
            decisions: Vec::new(),
            signals: collector.0,
            rules: reports.collect(),
            waiting: simulation.waiting(),
            record: simulation.record().clone(),
            details: Arc::new(simulation.trace().details().clone()),
        };
        run.judgements = sample_check_results(&run);
        run
    }

    fn setup(self) -> RunSetup {
        let one_in_ten =
            if self.lossy { Probability::from_ratio(1, 10) } else { Probability::NEVER };
        let link = Link {
            latency: uniform("1ms", "4ms"),
            distance: Duration::ZERO,
            loss: one_in_ten,
            duplication: one_in_ten,
            corruption: Probability::NEVER,
            replay: Probability::NEVER,
            replay_after: fixed("1s"),
            order: LinkOrder::Independent,
        };
        let client_link = Link {
            loss: Probability::NEVER,
            duplication: Probability::NEVER,
            latency: fixed("1ms"),
            ..link.clone()
        };
        RunSetup {
            link,
            client_link,
            force: uniform("2ms", "3ms"),
            until: Time::from_secs(6),
            rules: self.rules,
            heal_at: Some(Time::from_secs(6)),
            end: Time::from_secs(7),
            ..RunSetup::fault_free(Arc::new(TransferWorkload {
                clients: self.clients,
                transfers_per_client: self.transfers_per_client,
            }))
        }
    }
}

/// Builds sample check results. The violation cites the first vote and the first crash.
fn sample_check_results(run: &Run) -> Vec<CheckResult> {
    let voted = |signal: &&Signal| matches!(signal.what, Said::Stated(_, Fact::Voted(..)));
    let crashed = |signal: &&Signal| matches!(signal.what, Said::Crashed(_));
    let holds =
        |property, note: &str| CheckResult::new(property, Verdict::Holds, 1, note.to_owned());
    let mut results = vec![holds("atomicity", "1 transaction decided, all agree")];
    if let (Some(vote), Some(crash)) =
        (run.signals.iter().find(voted), run.signals.iter().find(crashed))
    {
        let cite = |signal: &Signal, node, description: &str| Citation {
            event: signal.event,
            at: signal.at,
            node: Some(NodeId(node)),
            says: description.to_owned(),
        };
        let message = "p1 was in doubt about t1 for 5.0s (limit 1s)".to_owned();
        let citations =
            vec![cite(vote, 1, "voted yes on t1"), cite(crash, 0, "crashed before deciding")];
        let verdict = Verdict::Violated(Witness { sentence: message, citations });
        let note = String::new();
        results.push(CheckResult::new("no_blocking", verdict, 3, note));
    }
    let verdict = Verdict::NotExercised;
    results.push(CheckResult::new(
        "durability",
        verdict,
        0,
        "no acknowledged transaction met a crash".to_owned(),
    ));
    results
}

/// Returns a run without a recorded trace.
pub(crate) fn unrecorded_run() -> Run {
    let mut run = TestScenario::idle().run(1);
    run.entries.clear();
    run.signals.clear();
    run
}

/// Returns a run whose trace has a single event.
pub(crate) fn single_event_run() -> Run {
    let mut run = TestScenario::coordinator_crash().run(42);
    run.entries.retain(|entry| entry.event == EventId(5));
    run.signals.clear();
    run
}

/// Returns a run whose strings contain markup and control characters, to test escaping.
pub(crate) fn run_with_unsafe_strings() -> Run {
    let names = ["<b>&\"'", "]]><script>", "\u{202e}p2\u{1b}[31m", "p3\n\t\u{0}節点節点節点"];
    let mut run = TestScenario::coordinator_crash().with_names(names).run(42);
    run.title = "<svg onload=alert(1)> & \"more\" \u{7}".to_owned();
    for entry in &mut run.entries {
        entry.text = format!("<a href='x'>{}\u{1b}]0;\u{fffe}</a>,\"\n", entry.text);
    }
    for rule in &mut run.rules {
        rule.id = "\"><x>,\n".to_owned();
    }
    run
}

/// Compares output with a golden file. `SPLITBRAIN_BLESS=1` updates the file.
#[expect(clippy::disallowed_methods, reason = "only tests read SPLITBRAIN_BLESS")]
pub(crate) fn assert_golden(name: &str, actual: &str) {
    let path = format!("{}/tests/golden/report/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var("SPLITBRAIN_BLESS").is_ok() {
        std::fs::write(&path, actual).expect("the golden file is writable");
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(expected == actual, "the output differs from {path}:\n{actual}");
}

fn fixed(span: &str) -> Sampler {
    let span = span.parse().expect("the fixture's durations are valid");
    Distribution::Fixed(span).compile().expect("a constant distribution compiles")
}

fn uniform(min: &str, max: &str) -> Sampler {
    let span = |text: &str| text.parse().expect("the fixture's durations are valid");
    Distribution::Uniform(span(min), span(max)).compile().expect("the bounds are ordered")
}
