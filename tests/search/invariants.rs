//! Invariants over the nodes' states: what they see, and the verdicts that they give.
//!
//! ```text
//!   n1   count += 1 every 1ms ──grouped sync of 5ms──▶ send the count ──▶ n2 keeps the highest
//! ```
//!
//! The sync takes longer than a tick, so some handler of `n1` is always waiting for one.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::text::source::EditedText,
    prelude::*,
    scenario::{
        load::{edit, load},
        plan::Plan,
    },
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
    testing::Sweep,
};
use std::ops::ControlFlow;

const PRIMARY: NodeId = NodeId(0);
const FOLLOWER: NodeId = NodeId(1);
const TICK: Duration = Duration::from_millis(1);
const COUNT_MAX: u32 = 100;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tick;

splitbrain::steps! {
    /// The safeguard of the counter.
    pub enum Step {
        /// The primary syncs a count before it sends it.
        SyncCount => "durable",
    }
}

#[derive(Clone, Debug, Default, Serialize)]
struct Counter<const HAS_INVARIANTS: bool> {
    /// Exploration must tell the counts of the follower apart all the same.
    #[serde(skip)]
    count: u32,
}

impl<const HAS_INVARIANTS: bool> Protocol for Counter<HAS_INVARIANTS> {
    const NAME: &'static str = "Counter";
    type Config = NoSettings;
    type Message = u32;
    type Record = u32;
    type Timer = Tick;
    type Step = Step;

    fn topology(_: &NoSettings) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 2, "peer")
    }

    fn new(_: &NoSettings, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if ctx.me() == PRIMARY {
            ctx.set_timer(TICK, Tick);
        }
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        if self.count < COUNT_MAX {
            ctx.overtake();
            ctx.set_timer(TICK, Tick);
            self.apply(ctx.force_grouped(Step::SyncCount, self.count + 1));
            ctx.send(FOLLOWER, self.count);
        }
    }

    fn on_message(&mut self, _: NodeId, count: u32, _: &mut Ctx<'_, Self>) {
        self.count = self.count.max(count);
    }

    fn apply(&mut self, record: Logged<u32>) {
        self.count = record.into_inner();
    }

    fn invariants() -> Vec<Invariant<Self>> {
        if !HAS_INVARIANTS {
            return Vec::new();
        }
        vec![
            Invariant::always("durable", |cluster| {
                let logged = cluster.records_of(PRIMARY).last().copied().unwrap_or(0);
                cluster.node(PRIMARY).is_none_or(|primary| primary.count == logged)
            }),
            Invariant::always("follows", |cluster| {
                let both = cluster.node(PRIMARY).zip(cluster.node(FOLLOWER));
                both.is_none_or(|(primary, follower)| follower.count <= primary.count)
            }),
            Invariant::always_with("never_falls", 0, |highest, cluster| {
                let count = cluster.node(PRIMARY).map_or(*highest, |primary| primary.count);
                std::mem::replace(highest, count) <= count
            }),
            Invariant::always("both_run", |cluster| cluster.nodes().count() == 2),
            Invariant::eventually("agreed", |cluster| {
                ensure_equal("counts", cluster.nodes().map(|node| (node, node.count)))
            }),
            Invariant::sometimes("followed", |cluster| {
                cluster.node(FOLLOWER).is_some_and(|follower| follower.count == 2)
            }),
            Invariant::sometimes("halfway", |cluster| cluster.nodes().any(|node| node.count == 50)),
        ]
    }
}

const CRASH: &str = r#"
    faults: [(id: "crash", when: Times(count: (1, 1), within: ("20ms", "60ms")), do: Crash(node: Node("n1"), down: "5ms"))],
    checks: [Invariants(only: ["durable", "follows", "never_falls", "agreed", "followed", "halfway"])],"#;

fn registry() -> Registry {
    Registry::built_in().with_protocol::<Counter<true>>()
}

fn scenario(fields: &str) -> String {
    format!(
        r#"Scenario(
            title: "counting",
            protocol: Counter(),
            disk: (force: Fixed("5ms")),
            {fields}
            run: (for: "1s", quiet_tail: "500ms"),
        )"#
    )
}

fn plan(registry: &Registry, fields: &str) -> Plan {
    let loaded = load(registry, "counting", &EditedText::new(scenario(fields)));
    loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

/// Returns the properties that a sweep finds violated.
fn violated(sweep: Sweep<'_>) -> Vec<String> {
    let error = sweep.seeds(1..=30).run().unwrap_err();
    error.failures().iter().map(|failure| failure.property().to_owned()).collect()
}

#[test]
fn a_node_whose_grouped_sync_is_always_pending_is_shown_and_raises_no_alarm() {
    let registry = registry();
    for fields in ["", CRASH] {
        Sweep::text(&registry, scenario(fields)).seeds(1..=30).assert();
    }
}

#[test]
fn a_state_whose_message_has_left_is_shown_although_it_is_not_durable() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario("")).set("ablate", r#"["SyncCount"]"#);
    assert_eq!(violated(sweep), ["durable"]);
}

#[test]
fn an_invariant_with_a_memory_sees_what_a_crash_has_undone() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario(CRASH)).set("ablate", r#"["SyncCount"]"#);
    let sweep = sweep.set("checks", r#"[Invariants(only: ["never_falls"])]"#);
    assert_eq!(violated(sweep), ["never_falls"]);
}

#[test]
fn a_scenario_that_lists_other_checks_still_checks_the_invariants() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario(CRASH)).set("checks", "[]");
    assert_eq!(violated(sweep), ["both_run"]);
}

#[test]
fn an_eventual_invariant_fails_if_it_is_false_at_the_end() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario("")).set("network.loss", "50%");
    assert_eq!(violated(sweep), ["agreed"]);
}

#[test]
fn an_eventual_invariant_is_unknown_while_it_flaps_or_without_a_quiet_tail() {
    let registry = registry();
    let slow = r#"network: (latency: Fixed("100us")), checks: [Invariants(only: ["agreed"])],"#;
    for (path, value, reason) in [
        ("run", r#"(for: "80ms", quiet_tail: "60ms")"#, "keeps turning false"),
        ("network.loss", "100%", "quiet_tail"),
    ] {
        let sets = [("run", r#"(for: "1s")"#), (path, value)];
        let sets = sets.map(|(path, value)| (path.to_owned(), value.to_owned()));
        let plan = load(&registry, "counting", &edit(&scenario(slow), &sets).unwrap()).unwrap();
        let (_, results) = plan.runner().judge(Seed(1));
        let verdict = &results[0].verdict;
        assert!(matches!(verdict, Verdict::Unknown(why) if why.contains(reason)), "{verdict:?}");
    }
}

#[test]
fn a_sweep_that_never_reaches_a_sometimes_invariant_is_inconclusive() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario("")).set("run", r#"(for: "30ms")"#);
    let sweep = sweep.set("checks", r#"[Invariants(only: ["durable", "halfway"])]"#);
    let error = sweep.seeds(1..=30).run().unwrap_err();
    assert!(error.failures().is_empty() && error.to_string().contains("halfway"), "{error}");
}

#[test]
fn invariants_do_not_change_a_run() {
    let without = Registry::built_in().with_protocol::<Counter<false>>();
    let faults = CRASH.split_once("checks").unwrap().0;
    let plans = [plan(&registry(), faults), plan(&without, &format!("{faults} checks: [],"))];
    for seed in (1..=10).map(Seed) {
        let [watched, unwatched] = plans.each_ref().map(|plan| plan.runner().judge(seed).0);
        assert_eq!(watched, unwatched, "{seed}");
    }
}

#[test]
fn exploration_judges_pending_syncs_as_a_timed_run_does() {
    let budgets = Budgets { crashes: 1, firings: Some(3), ..Budgets::default() };
    let options = WorldOptions { budgets, network: Network::Multiset, ..WorldOptions::default() };
    for (ablate, expected) in [("", None), (r#"ablate: ["SyncCount"],"#, Some("durable"))] {
        let plan = plan(&registry(), &format!("{CRASH} {ablate}"));
        for build in [WorldModel::new, WorldModel::reduced] {
            let model = build(&plan, options.clone());
            let search = SearchOptions::default();
            let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
            let found = report.violations.first().map(|found| &*found.violation.property);
            assert_eq!(found, expected);
            assert!(model.is_tested("durable") && !model.is_tested("halfway"));
            assert!(expected.is_some() || model.is_tested("followed"));
        }
    }
}
