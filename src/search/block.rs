//! Runs a block of seeds in one simulation, and reruns some in a second one to check determinism.
//!
//! ```text
//!   seed ──▶ simulation ──▶ hash, check results, rule counts ──▶ SweepStats
//!     └─ 1 in 64, and every failure ──▶ second simulation ──▶ a difference is nondeterminism
//! ```
//!
//! A handler panic counts as a failure of its seed. It leaves the simulation inconsistent, so that
//! is rebuilt. The caller supplies the panic catcher, because the hook that captures the location
//! is process-wide. The choice of seeds to rerun does not depend on the worker.
//!
//! The rerun also rechecks witnesses, as `run` does. A failed recheck is a panic in splitbrain.
//!
//! The first seeds of a user's program are rerun in another process. On a real server, each rerun
//! gets a fresh copy of the database.
//!
//! A block ends early if a stop is requested. It counts only completed seeds.
//!
//! For expected violations, only the first seed of each fingerprint in a block is rerun. Otherwise
//! a sweep in which every seed fails would take twice as long for no benefit. Workers that share a
//! block each rerun the first seed that they see, so those reruns are counted while merging. On a
//! real server, where a rerun costs several runs, the same holds for all failures.

use super::{
    nondeterminism::{self, LIKELY_CAUSES, ReportHasher},
    repetition::warn_unless_run_repeats,
    sweep_stats::{NONDETERMINISM, entry},
    verdict::is_checker_panic,
};
use crate::{
    checkers::services::cluster,
    engine::{
        api::program::{ERROR_OUTPUT_HEADING, FAILURE_PREFIX},
        faults::RuleCounts,
        observe::tally::Tally,
        sim::{
            cancel::{CANCELLED_MESSAGE, has_stopped},
            runner::StopReason,
            world::SignalSink,
        },
    },
    protocols::blocks::{program::with_fresh_child, traced::TracedProgram},
    scenario::plan::{CheckedRun, Runner},
    search::prelude::*,
    vocabulary::blueprint::server::with_fresh_copies,
};

/// Calls a closure, and converts a panic into an error with its message and location.
pub type PanicCatcher = dyn Fn(&mut dyn FnMut()) -> Result<(), String> + Sync;

/// Seeds that are multiples of this are run twice to check determinism.
const RERUN_INTERVAL: u64 = 64;

fn reruns_every_failure(plan: &Plan) -> bool {
    plan.catalog.server().is_none()
}

/// Runs batches of seeds for one scenario, with a second simulation for determinism checks.
pub struct Worker<'p> {
    plan: &'p Plan,
    catch: &'p PanicCatcher,
    primary: Runner<'p>,
    rerun: Runner<'p>,
    /// Whether every seed is rerun, in a new process of the user's program.
    pub(super) uses_fresh_children: bool,
    seen: SeenFailures,
}

/// The fingerprints seen so far in one batch of seeds.
#[derive(Default)]
pub(super) struct SeenFailures {
    batch: u64,
    fingerprints: Set<Fingerprint>,
}

impl SeenFailures {
    /// Forgets the fingerprints unless they belong to `batch`.
    fn enter(&mut self, batch: u64) {
        if self.batch != batch {
            *self = Self { batch, ..Self::default() };
        }
    }

    /// Returns whether the fingerprint is new.
    fn insert(&mut self, fingerprint: &Fingerprint) -> bool {
        !self.fingerprints.contains(fingerprint) && self.fingerprints.insert(fingerprint.clone())
    }

    /// Counts the seeds of `part` that were rerun only as the first of a fingerprint in their
    /// batch. Parts must arrive in seed order.
    pub(super) fn count_first_reruns(
        &mut self,
        plan: &Plan,
        batch: u64,
        part: &mut SeedBatchResult,
    ) {
        self.enter(batch);
        let new = part.tally.failures.iter().filter(|(fingerprint, _)| self.insert(fingerprint));
        // A rerun has found the nondeterminism, so that was not its reason.
        let new = new.filter(|(fingerprint, _)| fingerprint.property != NONDETERMINISM);
        let is_uncounted = |seed: &u64| {
            let is_rerun_as_failure = reruns_every_failure(plan) && part.failed.contains(seed);
            !seed.is_multiple_of(RERUN_INTERVAL) && !is_rerun_as_failure
        };
        let seeds: Set<u64> = new.map(|(_, first)| first.smallest).filter(is_uncounted).collect();
        part.tally.twice += seeds.len() as u64;
    }
}

/// The result of running one batch (block) of a sweep's seeds.
#[derive(Clone, Debug, Default)]
pub struct SeedBatchResult {
    /// The statistics of this batch of seeds.
    pub tally: SweepStats,
    /// The seeds that failed, in order.
    pub failed: Vec<u64>,
    /// What the protocol and the rules have counted in these seeds.
    pub(super) reached: Tally,
}

impl<'p> Worker<'p> {
    /// Creates a worker with two fresh simulations.
    pub fn new(plan: &'p Plan, catch: &'p PanicCatcher) -> Self {
        Self {
            plan,
            catch,
            primary: plan.runner(),
            rerun: plan.runner(),
            uses_fresh_children: false,
            seen: SeenFailures::default(),
        }
    }

    /// Runs one batch of seeds and returns its statistics.
    pub fn block(&mut self, seeds: impl Iterator<Item = Seed>) -> SeedBatchResult {
        self.seen = SeenFailures::default();
        let mut block = self.run_part(0, seeds);
        SeenFailures::default().count_first_reruns(self.plan, 0, &mut block);
        block
    }

    /// Runs some seeds of a batch, after any earlier ones that this worker has run. The result
    /// lacks the reruns that [`SeenFailures::count_first_reruns`] adds.
    pub(super) fn run_part(
        &mut self,
        batch: u64,
        seeds: impl Iterator<Item = Seed>,
    ) -> SeedBatchResult {
        self.seen.enter(batch);
        let mut block =
            SeedBatchResult { tally: SweepStats::of(self.plan), ..SeedBatchResult::default() };
        for seed in seeds {
            self.run_seed(seed, &mut block);
            if has_stopped() {
                break;
            }
        }
        block
    }

    fn run_seed(&mut self, seed: Seed, block: &mut SeedBatchResult) {
        let runs_program = self.plan.catalog.uses_processes();
        let mut reports = runs_program.then(ReportHasher::default);
        let result = run_catching_panics(self.catch, || match &mut reports {
            Some(reports) => self.primary.judged_before(seed, reports),
            None => self.primary.judged(seed),
        });
        if is_stopped(&result) {
            self.primary = self.plan.runner();
            return;
        }
        let stats = &mut block.tally;
        stats.seeds += 1;
        let found = match &result {
            Ok(checked) => {
                stats.hashes = stats.hashes.wrapping_add(checked.hash);
                self.record_run(checked, stats);
                self.primary.add_counts_to(&mut block.reached);
                self.violations(checked)
            }
            Err(panic) => {
                self.record_faults(stats);
                self.primary.add_counts_to(&mut block.reached);
                vec![(Fingerprint::of_panic(panic, &self.plan.catalog), one_line(panic))]
            }
        };
        let is_new = found.iter().fold(false, |is_new, (one, _)| self.seen.insert(one) | is_new);
        let mut fails =
            found.iter().any(|(fingerprint, _)| !fingerprint.is_expected(&self.plan.expect));
        let hash = result.as_ref().map_or(0, |checked| checked.hash);
        let mut failure_names = Vec::new();
        for (fingerprint, message) in found {
            failure_names.extend((fails && is_new).then(|| fingerprint.to_string()));
            stats.record_failure(fingerprint, seed, hash, &message);
        }
        let is_sampled = seed.0.is_multiple_of(RERUN_INTERVAL);
        let is_thorough = reruns_every_failure(self.plan);
        if fails && is_thorough || is_new || self.uses_fresh_children || is_sampled {
            let (rerun_result, rerun_reports) = self.run_again(seed);
            let reports = [reports.map(ReportHasher::end), rerun_reports];
            if let (Ok(_), Err(panic)) = (&result, &rerun_result)
                && is_checker_panic(panic)
            {
                let fingerprint = Fingerprint::of_panic(panic, &self.plan.catalog);
                stats.record_failure(fingerprint, seed, hash, &one_line(panic));
                fails = true;
            } else if let Some(difference) = describe_difference(&result, &rerun_result, reports)
                && !is_stopped(&rerun_result)
                && self.plan.catalog.traced_program.is_empty()
            {
                let fingerprint = Fingerprint { property: NONDETERMINISM.to_owned(), shape: 0 };
                let is_first = !stats.failures.contains_key(&fingerprint);
                let difference = if is_first { self.explain(seed, difference) } else { difference };
                stats.record_failure(fingerprint, seed, hash, &difference);
                fails = true;
            }
            let is_counted_here = fails && is_thorough || is_sampled || !is_new;
            stats.twice += u64::from(is_counted_here && !is_stopped(&rerun_result));
            if rerun_result.is_err() {
                self.rerun = self.plan.runner();
            }
        }
        let claim = |subject: &str| {
            TracedProgram::of(&self.plan.catalog)
                .is_some_and(|program| program.claim_check(subject))
        };
        let is_unchecked =
            failure_names.iter().fold(claim(""), |is_any, name| claim(name) | is_any);
        // A stop cancels only one run.
        if (is_sampled || is_unchecked) && !has_stopped() {
            warn_unless_run_repeats(self.plan, seed, self.catch);
        }
        if result.is_err() {
            self.primary = self.plan.runner();
        }
        stats.record_seed_kind(self.plan, seed, fails);
        if fails {
            stats.failing += 1;
            block.failed.push(seed.0);
        }
    }

    /// Reruns a seed. Also returns the hash of what it reports, if the scenario runs a program.
    fn run_again(&mut self, seed: Seed) -> (Result<CheckedRun, String>, Option<u128>) {
        let mut reports = self.plan.catalog.uses_processes().then(ReportHasher::default);
        let listener: &mut dyn SignalSink = match &mut reports {
            Some(reports) => reports,
            None => &mut (),
        };
        let mut rerun =
            || run_catching_panics(self.catch, || self.rerun.judged_and_rechecked(seed, listener));
        let result = with_fresh_copies(|| {
            if self.uses_fresh_children { with_fresh_child(rerun) } else { rerun() }
        });
        (result, reports.map(ReportHasher::end))
    }

    /// Adds the first differing event and the likely causes.
    fn explain(&self, seed: Seed, difference: String) -> String {
        match nondeterminism::find(self.plan, seed, self.catch) {
            Some(explained) => explained,
            None if self.plan.catalog.runs_program => format!("{difference}; {LIKELY_CAUSES}"),
            None if self.plan.catalog.uses_processes() => difference,
            None => {
                nondeterminism::locate_in_seed(self.plan, seed, self.catch).unwrap_or(difference)
            }
        }
    }

    /// Counts the faults of the latest run, also if a panic has ended it.
    fn record_faults(&self, stats: &mut SweepStats) {
        let counts = self.primary.simulation().rules();
        for rule in WrittenRule::all(&self.plan.setup.rules) {
            stats.record_rule(&rule.first().id, rule.total(&counts));
            if rule.may_fire_in_part() {
                let fired = u64::from(counts[rule.indexes.clone()].iter().all(|it| 0 < it.fired));
                let whole = RuleCounts { armed: 1, fired, ..RuleCounts::default() };
                entry(&mut stats.whole_rules, &rule.first().id).record(whole);
            }
        }
    }

    fn record_run(&self, checked: &CheckedRun, stats: &mut SweepStats) {
        let simulation = self.primary.simulation();
        let is_cut_off = checked.end.outcome == StopReason::LimitReached;
        // Faults can keep a cluster down for a whole seed, which must not leave the sweep undecided.
        let has_no_write = self.plan.catalog.has_hosts()
            && !is_cut_off
            && cluster::proves_nothing(&checked.judgements);
        if has_no_write || self.primary.is_discarded(&checked.end) {
            stats.record_discarded(self.plan, &simulation.rules());
        } else {
            stats.cut_off += u64::from(is_cut_off);
            self.record_faults(stats);
        }
        if !has_no_write {
            checked.judgements.iter().for_each(|judgement| stats.record_check(judgement));
        }
        stats.record_observations(&self.plan.catalog, simulation.counters(), simulation.history());
    }

    fn violations(&self, checked: &CheckedRun) -> Vec<(Fingerprint, String)> {
        let violations = checked.judgements.iter().filter_map(|judgement| {
            let Verdict::Violated(witness) = &judgement.verdict else { return None };
            let fingerprint = Fingerprint::of(judgement, &self.plan.catalog)?;
            Some((fingerprint, witness.sentence.clone()))
        });
        violations.collect()
    }
}

fn run_catching_panics(
    catch: &PanicCatcher,
    mut run: impl FnMut() -> CheckedRun,
) -> Result<CheckedRun, String> {
    let mut checked = None;
    catch(&mut || checked = Some(run()))?;
    Ok(checked.expect("a run that did not panic has a result"))
}

/// Whether the run was aborted by a stop request.
fn is_stopped(result: &Result<CheckedRun, String>) -> bool {
    result.as_ref().is_err_and(|panic| panic == CANCELLED_MESSAGE)
}

/// Flattens a panic message. Of a program's failure, it keeps only the summary and the place.
fn one_line(panic: &str) -> String {
    if panic.starts_with(FAILURE_PREFIX) {
        let lines = panic.lines().take_while(|line| *line != ERROR_OUTPUT_HEADING);
        return lines.take(2).collect::<Vec<_>>().join("; ");
    }
    panic.replace('\n', " ")
}

fn describe_difference(
    one: &Result<CheckedRun, String>,
    other: &Result<CheckedRun, String>,
    reports: [Option<u128>; 2],
) -> Option<String> {
    match (one, other) {
        (Ok(one), Ok(other)) if one.hash == other.hash && reports[0] != reports[1] => {
            Some("a rerun emitted different events".to_owned())
        }
        _ if one == other => None,
        // A child's error output may include that of earlier runs.
        (Err(one), Err(other)) if one_line(one) == one_line(other) => None,
        (Ok(one), Ok(other)) if one.hash != other.hash => Some(format!(
            "a rerun gave the trace hash {:032x} instead of {:032x}",
            other.hash, one.hash
        )),
        (Ok(_), Ok(_)) => Some("a rerun gave different verdicts".to_owned()),
        (Ok(_), Err(panic)) => Some(format!("a rerun {}", one_line(panic))),
        (Err(panic), Ok(_)) => {
            Some(format!("a rerun completed, but the first run {}", one_line(panic)))
        }
        (Err(one), Err(other)) => {
            Some(format!("the first run {}; a rerun {}", one_line(one), one_line(other)))
        }
    }
}
