//! The rules for a sweep of a guard.
//!
//! ```text
//!   the minimal run ──▶ the seed that first failed ──▶ near runs ──▶ its search ──▶ the sweep's seeds
//!         └ fails: the sweep is of this run alone ┴ likewise ┘
//! ```
//!
//! A guard passes if no run has a violation, and some run exercises its property. A sweep has one
//! scenario and one list of seeds, so the earlier runs decide which scenario and seeds those are. Every
//! shard repeats the two pinned runs, and so reaches the same header; only the first shard reports them.
//! The shards divide the near runs, and one that finds a failure reports it as a whole sweep.
//!
//! A correction of the models could hide the bug from the saved runs, so they keep the file's version. The
//! sweep's seeds use today's models, because an earlier model is known to be wrong.

mod exploration;
mod reach;

use super::{
    block::PanicCatcher,
    exemptions,
    fingerprint::PANIC,
    near::{NearBudget, NearCounts},
    requirements::{Requirement, Unreached},
    seeds::{Seeds, Slice},
    shrink::CapturedRun,
    summary::{override_flag, shell_quote_path},
    sweep::{JobExecutor, SweepParams, sum_blocks},
};
use crate::{
    base::text::plural::join_with_and,
    engine::faults::script::ScriptFallback,
    scenario::{
        accounting::Account,
        guard::{self, GuardSettings},
        load::Override,
        model::{Expect, OTHERS},
        version::{self, ModelVersion},
    },
    search::prelude::*,
};
use exploration::Exploration;
use serde::{Deserialize, Serialize};

/// The seed of a minimal run.
pub(crate) const MINIMAL_SEED: u64 = 1;

/// A scenario, and the header of its sweep.
pub(crate) type Swept<'a> = (&'a Plan, &'a SweepHeader);

/// A scenario of a guard, other than its original as the file has it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Minimal,
    Near,
    /// The original, with the current version of the models.
    Current,
}

impl Part {
    /// Returns the overrides that name this part: its flag, and those of `sets` that apply to it.
    pub(crate) fn sets(self, sets: &[Override]) -> Vec<Override> {
        let flag = |name: &str| (name.to_owned(), String::new());
        let own = match self {
            Self::Minimal => Vec::new(),
            Self::Near => vec![flag(guard::NEAR_FLAG)],
            Self::Current => vec![flag(guard::FLAG), current_version()],
        };
        [own, self.shared(sets)].concat()
    }

    /// Returns those overrides of a sweep that also change this part.
    pub(crate) fn shared(self, sets: &[Override]) -> Vec<Override> {
        let applies = match self {
            Self::Minimal => guard::applies_to_minimal_run,
            Self::Near => guard::applies_to_near_runs,
            Self::Current => |path: &str| path != guard::FLAG,
        };
        sets.iter().filter(|(path, _)| applies(path)).cloned().collect()
    }

    fn skipped(self, error: &str) -> String {
        match self {
            Self::Minimal => format!(
                "the guard's minimal run is skipped, because it does not load: {error}; `splitbrain \
                 check` shows the line to correct"
            ),
            Self::Near => format!(
                "the guard's near runs are skipped, because they do not load: {error}; `splitbrain \
                 check --near` shows the line to correct"
            ),
            Self::Current => format!(
                "the guard's seeds keep its version of the models, because its original does not \
                 load with version {}: {error}",
                ModelVersion::CURRENT
            ),
        }
    }
}

fn current_version() -> Override {
    (version::FIELD.to_owned(), ModelVersion::CURRENT.to_string())
}

/// Returns the overrides of a guard's sweep, without those that select its original.
pub(super) fn without_part(mut sets: Vec<Override>) -> Vec<Override> {
    sets.retain(|set| set.0 != guard::FLAG && *set != current_version());
    sets
}

/// What the runs before a guard's seeds have shown. A shard writes it into its last line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GuardReport {
    /// The results of the pinned runs, or the run that fails.
    note: String,
    /// The warning about a part that does not load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) skipped: Option<String>,
    #[serde(default)]
    near: NearCounts,
    /// Whether the sweep is of a near run that fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_near_failure: bool,
}

impl GuardReport {
    /// Adds the report of a later shard.
    pub(super) fn add(&mut self, later: &Self) {
        self.near.add(later.near);
    }

    pub(crate) fn add_to(self, account: &mut Account) {
        let mut note = self.note;
        if self.near.runs > 0 {
            note += &format!("; {}", self.near.describe_pass());
        }
        account.guard.get_or_insert(note);
        account.near_runs = Some(self.near.runs);
        if let Some(warning) = self.skipped {
            account.add_skipped_runs(warning);
        }
    }
}

/// Runs the seeds of a header until one fails, whichever shard the header is of.
pub(crate) fn run_pinned(
    (plan, header): Swept<'_>,
    workers: &dyn JobExecutor,
    catch: &PanicCatcher,
) -> SweepStats {
    let SweepHeader { seeds, known, .. } = header;
    let params =
        SweepParams { plan, seeds, slice: Slice::WHOLE, failures_max: Some(1), known, catch };
    sum_blocks(&params, workers, &mut |_, _| {}).tally
}

/// The runs with which every sweep of a guard begins.
pub(crate) struct PinnedRuns<'a> {
    /// Loads a part, with a header for the original's seeds. An error is the reason why it does not load.
    pub(crate) load: &'a dyn Fn(Part) -> Result<(Plan, SweepHeader), String>,
    /// Calls [`run_pinned`].
    pub(crate) run: &'a mut dyn FnMut(Swept<'_>) -> SweepStats,
    pub(crate) catch: &'a PanicCatcher,
}

impl PinnedRuns<'_> {
    /// Runs them for the original of a guard, and leaves in its place the sweep that follows.
    pub(crate) fn run(mut self, plan: &mut Plan, header: &mut SweepHeader) -> GuardReport {
        let settings = plan.guard().expect("only a guard has pinned runs").settings.clone();
        let mut report = GuardReport::default();
        let mut passes = Vec::new();
        let mut notes = Vec::new();

        match (self.load)(Part::Minimal) {
            Ok(minimal) => {
                let stats = self.run_seed((&minimal.0, &minimal.1), MINIMAL_SEED);
                if !header.unexpected(&stats).is_empty() {
                    let failing = (&minimal.0, Seed(MINIMAL_SEED));
                    report.note = match self.explain_harshness(failing, (plan, header)) {
                        Some(explanation) if header.slice.index == 1 => explanation,
                        _ => describe_failure("its minimal run fails", header.slice),
                    };
                    (*plan, *header) = minimal;
                    header.seeds = Seeds::List(vec![MINIMAL_SEED]);
                    return report;
                }
                let note = describe_pass("its minimal run", &stats, &settings);
                notes.push(note + &unfired_faults(&stats));
                passes.push(stats);
            }
            Err(error) => report.skipped = Some(Part::Minimal.skipped(&error)),
        }

        if let Some(seed) = settings.seed {
            let name = format!("seed {seed}, which first failed,");
            let stats = self.run_seed((plan, header), seed);
            if !header.unexpected(&stats).is_empty() {
                report.note = describe_failure(&format!("{name} fails again"), header.slice);
                header.seeds = Seeds::List(vec![seed]);
                return report;
            }
            notes.push(describe_pass(&name, &stats, &settings));
            exemptions::drop_requirements_met_by(&stats, &mut header.requirements);
            passes.push(stats);
        }

        if passes.is_empty() {
            notes.push("correct its minimal run, or save it again".to_owned());
            header.requirements.push(Requirement::Unreached(Unreached::NoPinnedRun));
        } else if passes.iter().all(|stats| stats.discarded > 0) {
            header.requirements.push(Requirement::Unreached(Unreached::Discarded));
        } else if passes.iter().any(|stats| has_exercised(stats, &settings)) {
            header.exercised_min = 0;
        }
        report.note = notes.join("; ");
        if report.skipped.is_none() {
            self.run_near((plan, header), &settings, &mut report);
        }
        if !report.is_near_failure {
            self.use_current_models((plan, header), &mut report);
            self.repeat_search((plan, header), &settings, &mut report);
        }
        report
    }

    fn use_current_models(
        &self,
        (plan, header): (&mut Plan, &mut SweepHeader),
        report: &mut GuardReport,
    ) {
        let (saved, current) = (plan.version(), ModelVersion::CURRENT);
        let mut sets = header.sets.iter().chain(&header.variation);
        if saved == current || sets.any(|(path, _)| path == version::FIELD) {
            return;
        }
        match (self.load)(Part::Current) {
            Ok((updated, SweepHeader { sets, digest, rules, .. })) => {
                *plan = updated;
                (header.sets, header.digest, header.rules) = (sets, digest, rules);
                report.note += &format!(
                    "; its saved runs keep version {saved} of the models, and the other seeds use \
                     version {current}"
                );
            }
            Err(error) => _ = report.skipped.get_or_insert(Part::Current.skipped(&error)),
        }
    }

    /// Repeats the search of `explore` that has found the bug, if one has.
    fn repeat_search(
        &self,
        (plan, header): (&Plan, &mut SweepHeader),
        settings: &GuardSettings,
        report: &mut GuardReport,
    ) {
        let Some(search) = &plan.scenario.search else { return };
        let is_ignored = |property: &str| {
            property != settings.property
                && property != PANIC
                && settings.ignores.iter().any(|name| name == property || name == OTHERS)
        };
        let unfinished = match search.repeat(plan, self.catch) {
            Exploration::Passed(states) => {
                report.note += &format!("; its search finds no violation in {states}");
                return;
            }
            Exploration::Violated { property } if is_ignored(&property) => {
                format!("it ends at a violation of {property}, which the guard ignores")
            }
            Exploration::Violated { property } => {
                let sets = header.sets.iter().chain(&header.variation);
                let flags: String = sets.map(|set| override_flag("--set", set)).collect();
                let file = shell_quote_path(&header.scenario);
                report.note += "; its search still finds a violation";
                let command = format!("splitbrain explore {file}{flags}{}", search.flags());
                header.requirements.push(Requirement::Explored { property, command });
                return;
            }
            Exploration::Unfinished(reason) => reason,
        };
        report.note += &format!("; its search has no result: {unfinished}");
        header.requirements.push(Requirement::Unreached(Unreached::Unexplored));
    }

    fn run_seed(&mut self, (plan, header): Swept<'_>, seed: u64) -> SweepStats {
        (self.run)((plan, &SweepHeader { seeds: Seeds::List(vec![seed]), ..header.clone() }))
    }

    /// Runs this shard's near runs. If one fails, it replaces the original.
    fn run_near(
        &mut self,
        (plan, header): (&mut Plan, &mut SweepHeader),
        settings: &GuardSettings,
        report: &mut GuardReport,
    ) {
        let (near, near_header) = match (self.load)(Part::Near) {
            Ok(loaded) => loaded,
            Err(error) => return report.skipped = Some(Part::Near.skipped(&error)),
        };
        let Some(seeds) = NearBudget::of(plan).seeds_of_sweep(&header.seeds, header.slice) else {
            return;
        };
        let near_header = SweepHeader { seeds, slice: Slice::WHOLE, ..near_header };
        let stats = (self.run)((&near, &near_header));
        let failing = header.unexpected(&stats).into_iter().map(|(_, failure)| failure.smallest);
        let Some(seed) = failing.min() else {
            let counts = stats.properties.get(&settings.property);
            let exercised = counts.map_or(stats.kept_seeds(), |counts| counts.exercised);
            report.near = NearCounts { runs: stats.seeds, exercised };
            return;
        };

        report.is_near_failure = true;
        report.note += &format!("; but near run {seed} fails, so no other seed was run");
        report.note.extend(self.fault_outside_original((&near, Seed(seed)), plan));
        *header = SweepHeader { seeds: Seeds::List(vec![seed]), ..near_header };
        *plan = near;
    }

    /// Explains a minimal run that fails although the seed from which it was shrunk now passes.
    fn explain_harshness(&mut self, failing: (&Plan, Seed), original: Swept<'_>) -> Option<String> {
        let (plan, header) = original;
        let seed = plan.guard()?.settings.seed?;
        let stats = self.run_seed(original, seed);
        if stats.seeds == 0 || !header.unexpected(&stats).is_empty() {
            return None;
        }
        let outside = self.fault_outside_original(failing, plan).unwrap_or_default();
        Some(format!(
            "its minimal run fails, although seed {seed}, which first failed, passes{outside}"
        ))
    }

    fn fault_outside_original(
        &self,
        (plan, seed): (&Plan, Seed),
        original: &Plan,
    ) -> Option<String> {
        let run = CapturedRun::of(plan, seed, self.catch).run;
        reach::fault_outside_original(plan, &run, &original.setup).map(|it| format!(". {it}"))
    }
}

fn describe_failure(failure: &str, slice: Slice) -> String {
    match slice.index {
        1 => format!("{failure}, so no other seed was run"),
        _ => format!("{failure}; the first shard reports that, and this one runs no seed"),
    }
}

fn has_exercised(stats: &SweepStats, settings: &GuardSettings) -> bool {
    let counts = stats.properties.get(&settings.property);
    counts.is_some_and(|counts| counts.exercised > 0 && counts.unknown == 0)
}

fn describe_pass(run: &str, stats: &SweepStats, settings: &GuardSettings) -> String {
    if stats.seeds == 0 {
        format!("{run} was interrupted")
    } else if stats.discarded > 0 {
        format!("{run} breaks an assumption")
    } else if !stats.failures.is_empty() {
        format!("{run} has a failure that is expected or in quarantine")
    } else if settings.property == PANIC || has_exercised(stats, settings) {
        format!("{run} passes")
    } else {
        format!("{run} does not test {}", settings.property)
    }
}

fn unfired_faults(stats: &SweepStats) -> String {
    let unfired = stats.rules.iter().filter(|(_, rule)| rule.fired == 0 && stats.seeds > 0);
    let ids: Vec<String> = unfired.map(|(id, _)| format!("`{id}`")).collect();
    if ids.is_empty() {
        String::new()
    } else {
        format!(", and never injects {}", join_with_and(&ids))
    }
}

/// Returns the advice for an inconclusive sweep of a regression test that does not name its property.
pub(super) fn advice_for_unnamed_property(plan: &Plan) -> Option<String> {
    let is_saved_run = plan.setup.script.otherwise == ScriptFallback::Calm;
    if !is_saved_run || plan.guard().is_some() || !matches!(plan.expect, Expect::Holds) {
        return None;
    }
    // `shrink` begins a file with `// PROPERTY/SHAPE, found in …`.
    let (property, _) = plan.text.strip_prefix("// ")?.split_once('/')?;
    (property == PANIC || plan.checks_property(property)).then(|| {
        format!(
            "if this file is a regression test, only its own property needs to be exercised: add the \
             line `guard: (property: \"{property}\"),`"
        )
    })
}
