//! A run depends only on its scenario and its seed, bit for bit.
//!
//! ```text
//!   every file under scenarios/ × seed ──▶ hash and results        twice, in a new `World`, recorded,
//!                                          after 20 other seeds, cloned half way: always the same
//!   tests/golden/hashes.txt ◀── hashes of seeds 1 and 2            equal in debug and release
//! ```
//!
//! Two runs in one process detect state that leaks between runs; the golden file detects
//! differences between profiles, machines and versions. A change of behaviour changes that file:
//! review the diff, then bless it with
//! `SPLITBRAIN_BLESS=1 .ci/run long engine/determinism::`. Comparing recordings instead was
//! rejected: a hash covers the same data, and its prefixes locate the first difference.

use crate::{
    amount::amount,
    repository::{Shipped, read_file, shipped},
};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText, time::Time},
    checkers::{CheckResult, Verdict},
    engine::{
        events::signal::Signal,
        observe::trace::Recording,
        sim::{runner::TypedProtocol, world::SignalSink},
    },
    protocols::two_phase_commit::{Config, TwoPhaseCommit},
    scenario::{load::load, plan::Plan, registry::Registry},
};
use std::fmt::Write as _;

const GOLDEN: &str = "tests/golden/hashes.txt";

/// Loads a sample of the bundled scenarios (all of them in longer test runs), each with its name,
/// such as `two_phase_commit/swarm`.
fn scenarios() -> Vec<(String, Plan)> {
    every_nth_scenario(amount(75, 1))
}

fn every_nth_scenario(stride: usize) -> Vec<(String, Plan)> {
    shipped().iter().step_by(stride).map(|it| (it.name.clone(), it.plan())).collect()
}

/// Formats check results for comparison. Clears the text of the events that a counterexample cites,
/// because only fully traced runs fill it in.
fn format_results(mut results: Vec<CheckResult>) -> String {
    for result in &mut results {
        if let Verdict::Violated(witness) = &mut result.verdict {
            witness.citations.iter_mut().for_each(|citation| citation.says.clear());
        }
    }
    format!("{results:?}")
}

/// Runs a seed in a new simulator, and returns the trace hash, the formatted check results and the
/// digest of the final state.
fn run_in_fresh_simulation(plan: &Plan, seed: u64) -> (u128, String, u128) {
    let mut runner = plan.runner();
    let (hash, results) = runner.judge(Seed(seed));
    (hash, format_results(results), runner.simulation().digest())
}

#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_run_in_a_reused_fresh_or_recording_simulator() {
    for (name, plan) in scenarios() {
        let expected = run_in_fresh_simulation(&plan, 1);
        let mut runner = plan.runner();
        for round in 1..=2 {
            let (hash, results) = runner.judge(Seed(1));
            let seen = (hash, format_results(results), runner.simulation().digest());
            assert_eq!(
                seen, expected,
                "{name}: run {round} of a reused simulator must match a fresh one"
            );
        }
        let run = runner.run(Seed(1), Recording::Full);
        let seen = (run.hash, format_results(run.judgements.clone()), runner.simulation().digest());
        assert_eq!(seen, expected, "{name}: full tracing must not change the run");
        assert!(!run.entries.is_empty() && !run.signals.is_empty());
        let hashed = runner.run(Seed(1), Recording::HashOnly);
        assert_eq!(hashed.hash, expected.0, "{name}: hash-only tracing must give the same hash");
        assert!(hashed.entries.is_empty());
    }
}

#[test]
#[ignore = "slow"]
fn different_seeds_give_different_trace_hashes() {
    for (name, plan) in scenarios() {
        let mut hashes: Vec<u128> =
            (1..=5).map(|seed| run_in_fresh_simulation(&plan, seed).0).collect();
        hashes.sort_unstable();
        hashes.dedup();
        assert_eq!(hashes.len(), 5, "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn no_state_leaks_between_runs() {
    for (name, plan) in scenarios() {
        let expected = run_in_fresh_simulation(&plan, 7);
        let mut runner = plan.runner();
        let recordings = [Recording::HashOnly, Recording::Full];
        for seed in 100..104 {
            runner.run(Seed(seed), recordings[seed as usize % 2]);
        }
        let run = runner.run(Seed(7), Recording::HashOnly);
        let seen = (run.hash, format_results(run.judgements.clone()), runner.simulation().digest());
        assert_eq!(seen, expected, "{name}");
    }
}

#[test]
fn trace_hashes_match_the_golden_file() {
    let is_blessing = std::env::var_os("SPLITBRAIN_BLESS").is_some();
    let stride = if is_blessing { 1 } else { amount(20, 1) };
    let mut hashes = String::new();
    for (name, plan) in every_nth_scenario(stride) {
        for seed in 1..=2 {
            let (hash, ..) = run_in_fresh_simulation(&plan, seed);
            writeln!(hashes, "{name} {seed} {hash:032x}").expect("writing to a string cannot fail");
        }
    }
    if is_blessing {
        return std::fs::write(GOLDEN, hashes).expect("the golden file can be written");
    }
    let golden = std::fs::read_to_string(GOLDEN).unwrap_or_default();
    let moved: Vec<&str> = hashes.lines().filter(|line| !golden.contains(line)).collect();
    // Only the complete list shows that the file has no stale line.
    let matches = if stride == 1 { golden == hashes } else { moved.is_empty() };
    assert!(
        matches,
        "these hashes differ from {GOLDEN}; if that is intended, update it with \
         SPLITBRAIN_BLESS=1:\n{}",
        moved.join("\n")
    );
}

/// Release 73b930af gave these hashes for seed 1. Each differs from that of the next version.
#[test]
#[ignore = "slow"]
fn old_versions_of_the_models_keep_their_released_hashes() {
    let released = read_file("tests/released/73b930af/old_models.txt");
    assert!(!released.is_empty());
    for line in released.lines() {
        let [name, version, expected] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let plan = Shipped::named(name).plan_with(&[("version".to_owned(), version.to_owned())]);
        let (hash, _) = plan.runner().judge(Seed(1));
        assert_eq!(format!("{hash:032x}"), expected, "{name} at version {version}");
    }
}

/// Records every signal as text.
#[derive(Clone, Default, PartialEq, Debug)]
struct SignalLog(Vec<String>);

impl SignalSink for SignalLog {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.push(format!("{signal:?}"));
    }
}

/// Returns a two-phase commit protocol with three participants, and the scenario that injects
/// random faults into it.
fn swarm() -> (TypedProtocol<TwoPhaseCommit>, Plan) {
    // Only the loader tells the protocol which accounts an audit reads.
    let no_audits = [("workload.audits".to_owned(), "0%".to_owned())];
    let plan = Shipped::named("two_phase_commit/swarm").plan_with(&no_audits);
    let config: Config = ron::from_str(
        r#"(participants: 3, presume: Mixed, refuse: Chance("5%"), vote_deadline: "40ms",
            resend_interval: "30ms", inquiry_interval: "25ms")"#,
    )
    .expect("the settings parse");
    (TypedProtocol::new(config), plan)
}

#[test]
#[ignore = "slow"]
fn a_simulation_cloned_mid_run_ends_in_the_same_state_as_the_original() {
    let (protocol, plan) = swarm();
    let mut world = protocol.world(plan.setup.clone());
    for seed in 1..=amount(2, 20) {
        for at in [1, 50, 400, 1_000, 2_500] {
            world.reset(Seed(seed), Recording::HashOnly);
            let mut memory = SignalLog::default();
            world.run_until(Time::from_millis(at), &mut memory);
            let (mut clone, mut remembered) = (world.clone(), memory.clone());
            assert_eq!(clone.digest(), world.digest());
            let end = world.run(&mut memory);
            assert_eq!(
                clone.run(&mut remembered),
                end,
                "seed {seed}: a clone made at {at} ms must end like the original"
            );
            assert_eq!(clone.trace().hash(), world.trace().hash());
            assert_eq!(clone.digest(), world.digest());
            assert_eq!(remembered, memory);
        }
    }
}

#[test]
#[ignore = "slow"]
fn single_stepping_gives_the_same_trace_hash_as_running_to_the_end() {
    let (protocol, plan) = swarm();
    let mut world = protocol.world(plan.setup.clone());
    for seed in 1..=amount(2, 20) {
        let expected = run_in_fresh_simulation(&plan, seed);
        world.reset(Seed(seed), Recording::HashOnly);
        for step in 0..400 {
            let before = world.run_until(Time::from_millis(step * 10), &mut ());
            assert!(
                before.quiet_at <= Time::from_millis(step * 10),
                "the run stops at the requested time"
            );
        }
        world.run(&mut ());
        assert_eq!((world.trace().hash(), world.digest()), (expected.0, expected.2), "seed {seed}");
    }
}

/// In this seed, `EachEffect` draws a crash point just past the effects of a database's election.
#[test]
fn election_events_do_not_change_trace_hashes_from_earlier_releases() {
    let text =
        std::fs::read_to_string("scenarios/system/checkout.ron").expect("the file is readable");
    let text = text.replacen("    checks:", "version: 2, checks:", 1);
    let plan = load(&Registry::built_in(), "checkout", &EditedText::new(text))
        .expect("the scenario is valid");
    assert_eq!(plan.runner().judge(Seed(58)).0, 0x2572_54cc_62b4_e1c5_a353_fa4e_c95f_6f81);
}

/// In these seeds, chaos draws one of the types of message that the fault-free run never sends.
#[test]
#[ignore = "slow"]
fn unused_message_types_do_not_change_chaos_trace_hashes_from_earlier_releases() {
    for (name, seed, hash) in [
        ("checkout", 9, 0x2ca6_8929_a298_e9f2_d490_415b_7e7c_1a0d),
        ("checkout_sql", 6, 0x8d4c_dd69_7e2f_36ef_3f0d_8a47_65c7_6e6b),
    ] {
        let text = std::fs::read_to_string(format!("scenarios/system/{name}.ron"));
        let text = text.expect("the scenario is valid").replacen(
            "    checks:",
            "version: 2, chaos: (), checks:",
            1,
        );
        let plan = load(&Registry::built_in(), name, &EditedText::new(text))
            .expect("the scenario is valid");
        assert_eq!(plan.runner().judge(Seed(seed)).0, hash, "{name}");
    }
}
