//! Shrinking: reduces a failing run to a minimal set of faults, operations and decisions.
//!
//! ```text
//!   seed ──run, recorded──▶ freeze ──▶ remove classes ──▶ remove items ──▶ fewer nodes, shorter times
//!                                        └── each candidate is loaded and run, and is kept
//!                                            if its fingerprint and its cause are the same
//!        ──▶ anchor faults to events ──▶ remove dependent requests ──▶ repeat until nothing changes
//! ```
//!
//! Every subset of a script is valid, since a removed decision takes its fault-free default, so
//! candidates need no repair. The result is verified from its final text. It is 1-minimal: the last
//! round shows that removing any one fault, operation or decision loses the fingerprint or changes
//! the cause. Shrinking a sequence of draws would not work, because removing one changes the meaning
//! of all later ones.
//!
//! The result is a run of the same design: `bounds` says which durations the original scenario can
//! draw, `cause` and `exceptions` reject candidates that fail for another reason, and only `nodes` edits
//! settings.
//!
//! Real servers have a search of their own, in `cluster`.
//!
//! A liveness property can be violated merely because a run ends too early. Such a run is therefore
//! never shortened, and candidates run twice as long, unless that makes the failure disappear.
//!
//! Limits: the number of runs is bounded. At the bound, the best draft so far is returned and
//! marked `cut_short`.

mod anchors;
mod bounds;
mod cause;
mod cluster;
mod exceptions;
mod fair;
mod images;
mod nodes;
mod operations;
mod passes;
mod retarget;
mod timing;

pub(crate) use cause::FAULTS_REPLACED;
pub(crate) use fair::make_fair;
pub(crate) use nodes::reduced_counts;

use super::{block::PanicCatcher, freeze};
use crate::{
    checkers::CheckResult,
    engine::{
        events::operations::HistoryEntry,
        faults::script::ScriptMode,
        sim::{cancel::has_stopped, runner::StopReason},
    },
    scenario::{candidate::Candidate, load::load, plan::Runner, write::DraftSize},
    search::prelude::*,
};
use bounds::Bounds;
use cause::{Cause, CauseChecks};
use exceptions::SettingControl;
use std::{ops::Range, sync::Arc};

/// The result of shrinking a failure.
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    /// The minimized scenario. It has a header comment only if it lacks faults that the original needs.
    pub draft: Draft,
    /// The recorded run of the minimized scenario.
    pub seen: CapturedRun,
    /// The original run as a script, before shrinking.
    pub frozen: Draft,
    /// The size before shrinking.
    pub before: DraftSize,
    /// The number of runs used.
    pub runs: u32,
    /// Whether the run limit or a stop request ended shrinking early.
    pub cut_short: bool,
}

/// The reason why a run cannot be shrunk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShrinkError {
    /// The run does not fail with the requested fingerprint, or a limit stops it before it does.
    #[error("this run does not violate {0}")]
    NoSuchFailure(String),
    /// The failure does not reproduce after the run is converted to a script.
    #[error(
        "replayed from a script, the run no longer violates {0}: it depends on a random decision \
         that scripts cannot record"
    )]
    NotFrozen(String),
    /// The generated script does not load.
    #[error("the script of this run cannot be loaded: {0}")]
    NotLoaded(String),
}

/// The registry, panic catcher and run limit used for shrinking.
#[derive(Clone, Copy)]
pub struct ShrinkContext<'a> {
    /// Protocols, workloads and checks by name.
    pub registry: &'a Registry,
    /// Catches handler panics, which are shrunk like other failures.
    pub catch: &'a PanicCatcher,
    /// The maximum number of runs.
    pub runs_max: u32,
}

/// Minimizes the failing run of a seed while preserving the failure fingerprint `target`.
///
/// # Errors
/// Fails if the run, or its conversion to a script, does not fail with that fingerprint.
pub fn shrink(
    context: ShrinkContext<'_>,
    plan: &Plan,
    seed: Seed,
    target: &Fingerprint,
) -> Result<ShrinkResult, ShrinkError> {
    shrink_with(context, (plan, seed), target, Nodes::Fewest, None)
}

/// Whether shrinking may lower the counts of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nodes {
    Fewest,
    /// A guard needs them: no design survives the loss of its only copy.
    Kept,
}

/// Receives the events of each run, and returns whether further runs may start.
pub(crate) type Meter<'a> = &'a dyn Fn(u64) -> bool;

/// Like [`shrink`]. If `meter` ends it, the result is that of a limit of as many runs as it has used.
pub(crate) fn shrink_with(
    context: ShrinkContext<'_>,
    (plan, seed): (&Plan, Seed),
    target: &Fingerprint,
    nodes: Nodes,
    meter: Option<Meter<'_>>,
) -> Result<ShrinkResult, ShrinkError> {
    let (captured, limit) = CapturedRun::complete(plan, seed, context.catch);
    if !captured.fails_with(target) {
        return Err(ShrinkError::NoSuchFailure(match limit {
            Some(reason) => format!("{target} before it stops early, because {reason}"),
            None => target.to_string(),
        }));
    }
    let frozen = Bounds::of(plan).freeze(&captured.run);
    if plan.catalog.has_hosts() {
        return cluster::shrink(context, (plan, captured), frozen, target, meter);
    }
    load_frozen(context.registry, &frozen)?;
    shrink_frozen(context, (plan, &captured), frozen, target, nodes, meter)
}

/// Shrinks a scenario that is already fully scripted.
///
/// # Errors
/// Fails if the draft does not load or does not have the fingerprint `target`.
#[allow(dead_code, reason = "for the integration tests")]
pub fn shrink_draft(
    context: ShrinkContext<'_>,
    frozen: Draft,
    target: &Fingerprint,
) -> Result<ShrinkResult, ShrinkError> {
    let plan = load_frozen(context.registry, &frozen)?;
    let (captured, _) = CapturedRun::complete(&plan, SEED, context.catch);
    shrink_frozen(context, (&plan, &captured), frozen, target, Nodes::Fewest, None)
}

/// The seed used to run every candidate scenario. Only service times depend on it.
const SEED: Seed = Seed(1);

fn load_frozen(registry: &Registry, frozen: &Draft) -> Result<Plan, ShrinkError> {
    let plan = load(registry, "frozen", &EditedText::new(frozen.text()));
    plan.map_err(|error| ShrinkError::NotLoaded(error.mistakes[0].message.clone()))
}

/// Shrinks `frozen`, the script of a run of `original`.
fn shrink_frozen(
    context: ShrinkContext<'_>,
    (original, CapturedRun { run, panic }): (&Plan, &CapturedRun),
    frozen: Draft,
    target: &Fingerprint,
    nodes: Nodes,
    meter: Option<Meter<'_>>,
) -> Result<ShrinkResult, ShrinkError> {
    let bounds = Bounds::of(original);
    let link = |it: &HistoryEntry| Some((it.op.0, original.setup.workload.followed(it.op)?.0));
    let mut shrinker = Shrinker {
        context,
        target,
        nodes,
        meter: None,
        panic_location: panic.as_deref().and_then(panic_location),
        bounds,
        mode: bounds.script_mode(context, run, &frozen),
        checks: CauseChecks::of(original, run, target, context.catch),
        setting_controls: Vec::new(),
        required: Cause::NONE,
        cause: Cause::NONE,
        runs: 0,
        best: frozen.clone(),
        tried: Table::new(),
        is_liveness: is_liveness_failure(original, target),
        request_times: frozen.operations.iter().map(|request| request.at).collect(),
        chunk_max: usize::MAX,
        events_max: None,
        followed: run.history.iter().filter_map(link).collect(),
    };
    // A `Delay` fault can look like an ordinary latency, and then there is no fault to keep.
    if shrinker.lacks_needed_fault(&frozen) {
        shrinker.checks.needs_faults = false;
    }
    // An interrupted run is inconclusive; the script is then returned unchanged.
    if !shrinker.adopt_if_failing(frozen.clone()) && !has_stopped() {
        return Err(ShrinkError::NotFrozen(target.to_string()));
    }
    shrinker.setting_controls = shrinker.find_setting_controls();
    shrinker.runs = shrinker.runs.min(1); // Establishing the original's cause is not charged.
    shrinker.meter = meter;
    shrinker.prolong_for_liveness(frozen.run_for);
    shrinker.remove_classes_keeping_cause();
    shrinker.search(frozen.run_for);
    if shrinker.remove_unneeded_faults(frozen.run_for) {
        shrinker.best.story = vec![FAULTS_REPLACED.to_owned()];
    }
    Ok(shrinker.finish(frozen))
}

/// Loads a candidate whose script is interpreted in `mode`. Returns `None` if it is invalid.
fn plan_in_mode(registry: &Registry, candidate: &Candidate<'_>, mode: ScriptMode) -> Option<Plan> {
    let mut plan = candidate.plan(registry, "candidate")?;
    Arc::make_mut(&mut plan.setup).script.mode = mode;
    Some(plan)
}

/// Whether the failure violates a liveness property.
fn is_liveness_failure(plan: &Plan, target: &Fingerprint) -> bool {
    plan.checkers().iter().any(|checker| checker.eventual().contains(&target.property.as_str()))
}

/// Changes the run's duration without moving the start of its final fault-free period.
fn set_duration(draft: &mut Draft, run_for: Duration) {
    if let Some(tail) = &mut draft.quiet_tail {
        *tail = (*tail + run_for) - draft.run_for;
    }
    draft.run_for = run_for;
}

/// A recorded run and the panic that ended it, if any.
#[derive(Clone, Debug)]
pub struct CapturedRun {
    /// The run, which is partial after a panic.
    pub run: Run,
    /// The panic message.
    pub panic: Option<String>,
}

impl CapturedRun {
    /// Runs and records a seed, catching panics.
    pub fn of(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> Self {
        Self::with_limit(plan, seed, catch).0
    }

    /// Like `of`, and explains the limit that has stopped the run, if one has. A recording has lower
    /// limits, so it can end before a failure that a sweep has found.
    pub(crate) fn with_limit(
        plan: &Plan,
        seed: Seed,
        catch: &PanicCatcher,
    ) -> (Self, Option<String>) {
        let mut runner = plan.runner();
        let mut run = None;
        let ended = catch(&mut || run = Some(runner.run(seed, Recording::Full)));
        match (ended, run) {
            (Ok(()), Some(run)) => {
                let is_stopped = run.end.outcome == StopReason::LimitReached;
                (Self { run, panic: None }, is_stopped.then(|| runner.limit_reason()))
            }
            (ended, _) => (Self { run: runner.so_far(seed), panic: ended.err() }, None),
        }
    }

    /// Like `with_limit`, but repeats a run that a stop request cancels. A request cancels only one run.
    fn complete(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> (Self, Option<String>) {
        let had_stopped = has_stopped();
        let (captured, limit) = Self::with_limit(plan, seed, catch);
        let is_cancelled = captured.panic.is_some() && has_stopped() && !had_stopped;
        if is_cancelled { Self::with_limit(plan, seed, catch) } else { (captured, limit) }
    }

    /// Returns the fingerprints of the run's failures, in check order.
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        let of_panic = |panic: &String| Fingerprint::of_panic(panic, &self.run.catalog);
        let judgements = self.run.judgements.iter();
        let violated = judgements.filter_map(|one| Fingerprint::of(one, &self.run.catalog));
        self.panic.iter().map(of_panic).chain(violated).collect()
    }

    /// Whether the run fails with the given fingerprint.
    pub fn fails_with(&self, target: &Fingerprint) -> bool {
        self.fingerprints().contains(target)
    }
}

/// Runs a seed without recording, and returns its fingerprints.
pub(crate) fn failures_of_seed(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> Vec<Fingerprint> {
    judge(plan, plan.runner(), seed, catch, u64::MAX).0
}

/// Like `run_for_fingerprints`, with any runner of the plan and any seed.
fn judge(
    plan: &Plan,
    runner: Runner<'_>,
    seed: Seed,
    catch: &PanicCatcher,
    events_max: u64,
) -> (Vec<Fingerprint>, u64) {
    let (ending, events) = run_to_end(runner, seed, catch, events_max);
    (fingerprints_of(plan, &ending), events)
}

/// The results of a run's checks, or the message of its panic.
type Ending = Result<Vec<CheckResult>, String>;

fn run_to_end(
    mut runner: Runner<'_>,
    seed: Seed,
    catch: &PanicCatcher,
    events_max: u64,
) -> (Ending, u64) {
    let mut results = Vec::new();
    runner.set_event_limit(events_max);
    let ending = catch(&mut || results = runner.judge(seed).1);
    (ending.map(|()| results), runner.simulation().counters().events)
}

fn fingerprints_of(plan: &Plan, ending: &Ending) -> Vec<Fingerprint> {
    match ending {
        Ok(results) => results.iter().filter_map(|it| Fingerprint::of(it, &plan.catalog)).collect(),
        Err(panic) => vec![Fingerprint::of_panic(panic, &plan.catalog)],
    }
}

/// Returns the file, line and column of a Rust panic.
fn panic_location(panic: &str) -> Option<&str> {
    panic.strip_prefix("panicked at ")?.lines().next()
}

/// Returns the event limit for variants of a run that had `events` events.
pub(super) fn event_limit(events: u64) -> u64 {
    10 * events + 100_000
}

struct Shrinker<'a> {
    context: ShrinkContext<'a>,
    target: &'a Fingerprint,
    nodes: Nodes,
    meter: Option<Meter<'a>>,
    /// Where the original run has panicked. Unrelated calls of `unwrap` share a fingerprint.
    panic_location: Option<&'a str>,
    bounds: Bounds<'a>,
    /// How the scripts of candidates are interpreted.
    mode: ScriptMode,
    checks: CauseChecks,
    setting_controls: Vec<SettingControl>,
    /// The same-cause checks that a candidate scenario must pass to be accepted.
    required: Cause,
    /// The same-cause checks that the smallest failing scenario so far passes.
    cause: Cause,
    runs: u32,
    best: Draft,
    /// The cause of each candidate's failure, if it fails, keyed by the candidate's hash.
    tried: Table<u64, Option<Cause>>,
    /// The times of the original's requests, in order.
    request_times: Vec<Duration>,
    /// The maximum number of items that one attempt removes from a list.
    chunk_max: usize,
    /// Whether this is a liveness failure, whose run must not be shortened.
    is_liveness: bool,
    /// The event count at which a candidate is rejected. Set by the first run.
    events_max: Option<u64>,
    /// For each follow-up call of the original, the operation that it follows.
    followed: Table<u32, u32>,
}

impl Shrinker<'_> {
    /// Doubles the duration of a liveness failure, so that no candidate fails only by ending early.
    fn prolong_for_liveness(&mut self, original_duration: Duration) {
        if self.is_liveness {
            self.try_change(|draft| set_duration(draft, original_duration * 2));
        }
    }

    /// Repeats the passes until none changes the scenario, and gives it its final duration.
    fn search(&mut self, original_duration: Duration) {
        while !self.must_stop() {
            if self.remove_items() | self.simplify() || self.remove_dependent_operations() {
                continue;
            }
            if self.is_liveness {
                self.try_change(|draft| set_duration(draft, original_duration));
                return;
            }
            // Leave time to quiesce, so that the scenario passes once the bug is fixed. A failure
            // can then happen later, so each item is tested again.
            self.try_change(|draft| draft.run_for += draft.patience);
            self.chunk_max = 1;
            let has_removed = self.remove_items();
            self.chunk_max = usize::MAX;
            if !has_removed {
                return;
            }
        }
    }

    /// Returns the cause of a candidate's failure, if it loads and has the target fingerprint.
    fn evaluate(&mut self, draft: &Draft) -> Option<Cause> {
        let candidate = Candidate::new(draft);
        let hash = candidate.digest();
        if let Some(known) = self.tried.get(&hash) {
            return *known;
        }
        if self.must_stop() || self.lacks_needed_fault(draft) {
            return None;
        }
        self.runs += 1;
        let plan = plan_in_mode(self.context.registry, &candidate, self.mode);
        let plan = plan.filter(|plan| !self.checks.has_new_exception(plan, self.target));
        let failing =
            plan.filter(|plan| self.fails_within_limit(plan) && self.has_same_exceptions(draft));
        let cause = failing.map(|plan| self.cause_of(draft, &plan));
        self.tried.insert(hash, cause);
        cause
    }

    /// Whether a plan fails within the event limit. Without the limit, a candidate could make a
    /// protocol retry every millisecond for days.
    fn fails_within_limit(&mut self, plan: &Plan) -> bool {
        let events_max = self.events_max.unwrap_or(u64::MAX);
        let (ending, events) = run_to_end(plan.runner(), SEED, self.context.catch, events_max);
        self.charge(events);
        let is_elsewhere =
            ending.as_ref().is_err_and(|panic| panic_location(panic) != self.panic_location);
        !is_elsewhere
            && fingerprints_of(plan, &ending).contains(self.target)
            && events < *self.events_max.get_or_insert(event_limit(events))
    }

    /// Reports a run to the meter, and lowers the limit if it was the last one that the meter allows.
    fn charge(&mut self, events: u64) {
        if self.meter.is_some_and(|may_continue| !may_continue(events)) {
            self.context.runs_max = self.context.runs_max.min(self.runs);
        }
    }

    /// Keeps `candidate` as the best scenario so far if it still fails for the same reason.
    fn adopt_if_failing(&mut self, candidate: Draft) -> bool {
        let cause = self.evaluate(&candidate).filter(|cause| cause.includes(self.required));
        if let Some(cause) = cause {
            (self.best, self.cause, self.required) = (candidate, cause, cause);
        }
        cause.is_some()
    }

    /// Whether shrinking must stop. Checked before building candidates, which is itself costly.
    fn must_stop(&self) -> bool {
        self.runs >= self.context.runs_max || has_stopped()
    }

    /// Applies `change` to the smallest failing scenario so far, and keeps it if it still fails.
    fn try_change(&mut self, change: impl FnOnce(&mut Draft)) -> bool {
        if self.must_stop() {
            return false;
        }
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.adopt_if_failing(candidate)
    }

    /// Removes the `count` items of a list in chunks of halving size. `try_remove` may remove later
    /// items along with its range. Returns whether any were removed.
    fn minimize(
        &mut self,
        count: impl Fn(&Draft) -> usize,
        mut try_remove: impl FnMut(&mut Self, Range<usize>) -> bool,
    ) -> bool {
        let length = count(&self.best);
        let mut size = length.min(self.chunk_max);
        while size > 0 && !self.must_stop() {
            let mut from = 0;
            while from < count(&self.best) && !self.must_stop() {
                let until = (from + size).min(count(&self.best));
                if !try_remove(self, from..until) {
                    from += size;
                }
            }
            size /= 2;
        }
        count(&self.best) < length
    }

    /// Runs and records a candidate scenario, which must be valid.
    fn record(&self, draft: &Draft) -> CapturedRun {
        self.try_record(draft).expect("an adopted draft loads")
    }

    /// Runs and records a candidate scenario, or returns `None` if it does not load.
    fn try_record(&self, draft: &Draft) -> Option<CapturedRun> {
        Some(CapturedRun::of(&self.plan(draft)?, SEED, self.context.catch))
    }

    fn plan(&self, draft: &Draft) -> Option<Plan> {
        plan_in_mode(self.context.registry, &Candidate::new(draft), self.mode)
    }

    fn finish(mut self, frozen: Draft) -> ShrinkResult {
        let cut_short = self.must_stop();
        let plan = self.plan(&self.best).expect("an adopted draft loads");
        let (CapturedRun { run, .. }, _) = CapturedRun::complete(&plan, SEED, self.context.catch);
        bounds::write_decisions(&mut self.best, &plan, &run);
        self.best.expect = freeze::expectation_of(&run);
        let plan = load(self.context.registry, "shrunk", &EditedText::new(self.best.text()));
        let (captured, _) =
            CapturedRun::complete(&plan.expect("an adopted draft loads"), SEED, self.context.catch);
        assert!(captured.fails_with(self.target), "shrinking preserves the fingerprint");
        let before = frozen.size();
        ShrinkResult {
            draft: self.best,
            seen: captured,
            frozen,
            before,
            runs: self.runs,
            cut_short,
        }
    }
}
