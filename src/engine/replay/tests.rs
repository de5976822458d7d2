//! The law of slices: replayed from boot, a slice gives the run's fingerprint and cites the same requests.
//!
//! ```text
//!   shipped failures · swarms without a step · planted bugs ──▶ slice ──`reenactment`──▶ the same failure?
//! ```
//!
//! Each test prints how many failures were not sliced, and why.

mod absences;
mod reenactment;
mod users;

use super::quietly;
use crate::{
    base::{
        amount::amount,
        ids::{EventId, Seed},
    },
    checkers::{CheckResult, Verdict},
    report::panic::with_panic,
    scenario::{
        load::{edit, load},
        plan::Plan,
        run::Run,
        slicing::Unsliced,
    },
    search::shrink::{CapturedRun, failures_of_seed},
};
use reenactment::{Failure, reenact};
use std::{collections::BTreeMap, fs, ops::Range, path::Path};

/// Each planted or published bug, by its scenario, its setting and a seed near which it shows.
const BUGS: [(&str, (&str, &str), u64); 17] = [
    ("chain_replication", ("protocol.bug", "IgnoresOrder"), 1),
    ("chain_replication", ("protocol.bug", "EarlyAck"), 1),
    ("three_phase_commit", ("protocol.bug", "UnsyncedVote"), 17),
    ("three_phase_commit", ("protocol.bug", "SilenceIsYes"), 22),
    ("three_phase_commit", ("protocol.bug", "RecoversAlone"), 777),
    ("lease", ("protocol.bug", "TermFromGrant"), 2),
    ("lease", ("protocol.bug", "NoWaitAfterBoot"), 20),
    ("lease", ("protocol.bug", "StaleGrant"), 17),
    ("paxos", ("protocol.bug", "UnsyncedPromise"), 1582),
    ("gateway", ("protocol.fencing", "false"), 1),
    ("viewstamped_late_messages", ("protocol.sync_view", "false"), 1),
    ("kafka", ("protocol.truncate", "HighWatermark"), 1038),
    ("chord", ("protocol.ask_first", "false"), 32),
    ("epaxos", ("protocol.two_ballots", "false"), 2972),
    ("pair", ("protocol.sync_first", "false"), 14_951),
    ("relay", ("protocol.reports", "Assertion"), 1),
    ("relay", ("protocol.reports", "Invariant"), 1),
];

/// Returns `None` for a scenario that needs another file or a program.
fn plan_of(path: &str, sets: &[(&str, &str)]) -> Option<Plan> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    let sets: Vec<_> = sets.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
    let text = edit(&text.expect("the scenario exists"), &sets).expect("the settings exist");
    load(&users::registry(), path, &text).ok().filter(|plan| !plan.catalog.runs_program)
}

/// Returns the paths of the shipped scenarios, in order.
fn shipped() -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    let folders = list(&root.join("scenarios")).filter(|folder| !folder.ends_with("studies"));
    let files = folders.flat_map(|folder| list(&folder));
    let scenarios = files.filter(|file| file.extension().is_some_and(|it| it == "ron"));
    let mut paths: Vec<String> = scenarios.map(|file| file.display().to_string()).collect();
    paths.sort();
    paths
}

fn first_failure(plan: &Plan, seeds: Range<u64>) -> Option<Run> {
    let catch = |work: &mut dyn FnMut()| quietly(work);
    let seed = seeds.map(Seed).find(|seed| !failures_of_seed(plan, *seed, &catch).is_empty())?;
    let CapturedRun { run, panic } = CapturedRun::of(plan, seed, &catch);
    Some(match panic {
        Some(panic) => with_panic(run, &panic),
        None => run,
    })
}

fn violations(run: &Run) -> impl Iterator<Item = &CheckResult> {
    run.judgements.iter().filter(|result| matches!(result.verdict, Verdict::Violated(_)))
}

fn is_reproduced(plan: &Plan, run: &Run, result: &CheckResult, turns: &[EventId]) -> bool {
    reenact(plan, run, result, turns) == Some(Failure::of(run, result))
}

#[derive(Debug, Default)]
struct Tally {
    sliced: usize,
    unsliced: BTreeMap<&'static str, usize>,
    breaches: Vec<String>,
}

impl Tally {
    fn check(&mut self, plan: &Plan, run: &Run) {
        for result in violations(run) {
            match run.sliced(result.property) {
                Err(reason) => *self.unsliced.entry(reason.label()).or_default() += 1,
                Ok(sliced) if is_reproduced(plan, run, result, &sliced.turns) => self.sliced += 1,
                Ok(_) => {
                    let address = format!("{}@{} {}", plan.name, run.seed, result.property);
                    let omitted = plan.setup.ablated;
                    self.breaches.push(format!("{address}, without the steps {omitted:#b}"));
                }
            }
        }
    }

    /// At most a tenth of the safety violations of in-process protocols may fall back.
    #[track_caller]
    fn assert_law_holds(&self, sliced_min: usize) {
        println!("{self:?}");
        assert_eq!(self.breaches, [""; 0]);
        assert!(sliced_min <= self.sliced, "{self:?}");
        let reasons = [Unsliced::TooLong, Unsliced::ReplayDiffers, Unsliced::NoReplay];
        let fallbacks: usize = reasons.iter().filter_map(|it| self.unsliced.get(it.label())).sum();
        assert!(fallbacks <= 1 + self.sliced / 10, "{self:?}");
    }
}

#[test]
fn the_slice_of_each_planted_bug_gives_its_violation() {
    let mut tally = Tally::default();
    for (name, set, seed) in BUGS.into_iter().step_by(amount(5, 1)) {
        let plan = plan_of(&format!("tests/protocols/scenarios/{name}.ron"), &[set]);
        let plan = plan.expect("the scenario loads");
        tally.check(&plan, &first_failure(&plan, seed..seed + 1_000).expect("the bug shows"));
    }
    tally.assert_law_holds(amount(4, BUGS.len()));
}

#[test]
#[ignore = "slow"]
fn the_slice_of_each_shipped_failure_gives_its_violation() {
    let mut tally = Tally::default();
    for plan in shipped().iter().step_by(amount(20, 1)).filter_map(|path| plan_of(path, &[])) {
        if !plan.expect.violations().is_empty()
            && let Some(run) = first_failure(&plan, 1..100)
        {
            tally.check(&plan, &run);
        }
    }
    tally.assert_law_holds(amount(3, 150));
}

#[test]
#[ignore = "slow"]
fn the_slice_of_each_generated_failure_gives_its_violation() {
    let mut tally = Tally::default();
    for path in shipped().iter().filter(|path| path.ends_with("/swarm.ron")).step_by(amount(8, 1)) {
        let steps = plan_of(path, &[]).map_or(&[][..], |plan| plan.catalog.steps);
        for step in steps {
            let Some(plan) = plan_of(path, &[("ablate", &format!("[{:?}]", step.name))]) else {
                continue;
            };
            for first in [1, 101, 201].into_iter().take(amount(1, 3)) {
                first_failure(&plan, first..first + 10).inspect(|run| tally.check(&plan, run));
            }
        }
    }
    tally.assert_law_holds(amount(1, 200));
}

#[test]
fn a_slice_without_one_of_its_turns_breaks_the_law() {
    let cases = [
        ("scenarios/quorum/first_failure.ron", None),
        ("scenarios/two_phase_commit/unlogged_decision.ron", None),
        ("tests/protocols/scenarios/chain_replication.ron", Some(("protocol.bug", "EarlyAck"))),
        ("tests/protocols/scenarios/relay.ron", None),
    ];
    for (path, set) in cases {
        let plan = plan_of(path, set.as_slice()).expect("the scenario loads");
        let run = first_failure(&plan, 1..2).expect("the first seed fails");
        let result = violations(&run).next().expect("the run has failed");
        let turns = &run.sliced(result.property).expect("the violation is sliced").turns;
        assert!(is_reproduced(&plan, &run, result, turns), "{path}");

        // The first boots are always kept.
        for omitted in run.catalog.nodes.len()..turns.len() {
            let rest = [&turns[..omitted], &turns[omitted + 1..]].concat();
            assert!(!is_reproduced(&plan, &run, result, &rest), "{path}: {:?}", turns[omitted]);
        }
    }
}
