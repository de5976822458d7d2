//! The swarm of two-phase commit: its guarantees hold.
//!
//! ```text
//!   swarm.ron × seeds ──▶ no property violated, each exercised, each fault class effective
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::assert_reach;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{CheckResult, Verdict},
    scenario::{
        load::{edit, load},
        plan::{Plan, Runner},
        registry::Registry,
    },
};
use std::collections::BTreeMap;

fn swarm_seeds() -> u64 {
    amount(50, 1_000)
}

/// Loads the randomized-fault (swarm) scenario of two-phase commit, with these fields overridden.
fn load_swarm(overrides: &[(&str, String)]) -> Plan {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/two_phase_commit/swarm.ron");
    let text = std::fs::read_to_string(path).expect("the file is readable");
    let overrides: Vec<(String, String)> =
        overrides.iter().map(|(path, value)| ((*path).to_owned(), value.clone())).collect();
    let edited: EditedText = edit(&text, &overrides).expect("the paths exist");
    load(&Registry::built_in(), "swarm", &edited).expect("the scenario is valid")
}

fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

/// How often each property was exercised, and each rule and crash had an effect.
#[derive(Default)]
struct Tally {
    exercised: BTreeMap<&'static str, u64>,
    effective: BTreeMap<String, u64>,
    cut_handlers: u64,
    during_force: u64,
}

impl Tally {
    /// Adds one run to the totals of exercised properties, effective faults and crashes.
    fn add(&mut self, results: &[CheckResult], runner: &Runner<'_>) {
        for result in results {
            *self.exercised.entry(result.property).or_default() += u64::from(result.exercised > 0);
        }
        for rule in runner.rules() {
            *self.effective.entry(rule.id).or_default() += u64::from(rule.counts.effects > 0);
        }
        let nodes = &runner.simulation().counters().nodes;
        self.cut_handlers += nodes.cut_handlers;
        self.during_force += nodes.during_force;
    }
}

#[test]
fn every_guarantee_of_two_phase_commit_holds_and_is_exercised() {
    let seed_count = swarm_seeds();
    let plan = load_swarm(&[]);
    let mut runner = plan.runner();
    let mut tally = Tally::default();
    for seed in seed_range(seed_count) {
        let (_, results) = runner.judge(Seed(seed));
        let broken = results.iter().find(|result| is_violated(result));
        assert!(broken.is_none(), "swarm@{seed}: {broken:?}");
        tally.add(&results, &runner);
    }
    let Tally { exercised, effective, cut_handlers, during_force } = tally;
    println!("{seed_count} seeds hold; exercised {exercised:?}; effective {effective:?}");
    println!("{cut_handlers} crashes between two effects, {during_force} during a force");
    assert_eq!(exercised.len(), 10);
    assert_reach(
        exercised.values().all(|seeds| *seeds > seed_count / 20),
        format_args!("{exercised:?}"),
    );
    assert_reach(
        effective.values().all(|seeds| *seeds > seed_count / 20),
        format_args!("{effective:?}"),
    );
    assert_reach(
        cut_handlers > seed_count && during_force > seed_count / 10,
        format_args!("too few crashes inside a handler or a force"),
    );
}

#[test]
#[ignore = "slow"]
fn triggered_crashes_hit_coordinator_and_participants_in_the_in_doubt_window() {
    let window = r#"(id: "window", when: Before(event: Step("ForceDecision"), nth: 5), do: Crash(node: Actor, down: "300ms"))"#;
    let doubt = r#"(id: "doubt", when: After(event: Step("ForcePromise"), nth: 7), do: Crash(node: Actor, down: "300ms"))"#;
    let plan = load_swarm(&[("faults", format!("[{window}, {doubt}]"))]);
    let mut runner = plan.runner();
    let mut both = 0;
    for seed in 1..=200 {
        let (_, results) = runner.judge(Seed(seed));
        assert!(!results.iter().any(is_violated), "seed {seed}: {results:?}");
        both += u64::from(runner.rules().iter().all(|rule| rule.counts.effects > 0));
    }
    assert!(both > 190, "both roles crashed in the window in only {both} of 200 seeds");
}

#[test]
#[ignore = "slow"]
fn every_safe_combination_of_two_phase_commit_settings_tolerates_random_faults() {
    let combinations = [
        "participants: 3, presume: Mixed, termination: Cooperative, read_only_votes: Off, enlist: All",
        "participants: 3, presume: Mixed, termination: Cooperative, read_only_votes: Off",
        "participants: 3, presume: Abort, enlist: All",
        "participants: 3, presume: Commit, enlist: All",
        "participants: 4, presume: Nothing, enlist: All",
        "participants: 3, enlist: All, begin: ResourceManager(coordinator: Apart)",
        "participants: 3, enlist: All, begin: ResourceManager(coordinator: CoLocated)",
    ];
    let patience = "vote_deadline: \"40ms\", resend_interval: \"30ms\", inquiry_interval: \"25ms\"";
    for settings in combinations {
        let protocol = format!("TwoPhaseCommit({settings}, refuse: Chance(\"15%\"), {patience})");
        let mut overrides = vec![("protocol", protocol), ("network.replay", "10%".to_owned())];
        if settings.contains("CoLocated") {
            let deaf = r#"(id: "deaf", when: Times(count: (0, 2), within: ("0s", "1500ms")), do: CutOneWay(from: Nodes(["p1"]), to: Nodes(["p2"]), for: "50ms..300ms"))"#;
            overrides.push(("faults.deaf", deaf.to_owned()));
        }
        let plan = load_swarm(&overrides);
        let mut runner = plan.runner();
        for seed in seed_range(swarm_seeds() / 5) {
            let (_, results) = runner.judge(Seed(seed));
            let broken = results.iter().find(|result| is_violated(result));
            assert!(broken.is_none(), "{settings}, seed {seed}: {broken:?}");
        }
    }
}
