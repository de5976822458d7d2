//! Formats the result of `why`: the story of the failure, its causes, and the best fix as a diff.
//!
//! ```text
//!   Fix (the current design fails in 100 of 100 seeds):
//!     with the step CheckToken: fixed in all 100 seeds, and in 250 runs with varied faults
//!       splitbrain sweep late -n 100 --set 'ablate=[]'
//! ```
//!
//! Verbose text adds the most useful experiments, each with its command. JSON has them all.

mod commands;
mod diff;
mod json;
mod offers;

pub(crate) use self::commands::Commands;
use self::commands::{Command, expecting_no_violation};
use crate::{
    base::{
        ids::Seed,
        order::Order as _,
        text::{plural::plural, sanitize::sanitize, wrap::wrap},
    },
    checkers::{Verdict, support::wording::round_times},
    engine::{
        api::guarantees::Exception,
        events::{facts::Fact, signal::SignalKind},
    },
    report::{
        failure_summary::{how_decision_was_learned, summary_of},
        story::{explaining_exceptions, involved},
    },
    scenario::{load::rewrite, write::comment},
    search::{
        shrink::CapturedRun,
        why::{
            self, Baseline, CounterfactualKind, CounterfactualOutcome, Evidence, Experiment,
            Experimenter, Explanation, FAILURES_MIN, FailingRun, FixStatus, FixValidation,
            GuardWriter, Involved, NearBaseline, Override, RateEffect, Rates, Scope, Seeds,
        },
    },
};

/// The width at which a witness wraps, in characters. Events arrive wrapped more narrowly.
const SUMMARY_WIDTH: usize = 96;
/// The maximum number of causes listed in verbose text.
const CAUSES_MAX: usize = 8;
const FIXES_MAX: usize = 5;
/// Changes that do not fix the failure are listed only to fill the list up to this length.
const CANDIDATES_MIN: usize = 3;
/// The maximum number of listed changes that remove the violation but expose another one.
const EXPOSING_MAX: usize = 2;
/// The maximum number of changes on the first screen if none is a fix.
const NEAR_MISSES_MAX: usize = 2;

/// Replaces the causes that only one seed supports, since that seed passes after almost any change.
const CHANCE_IN_SERVERS: &str = "
Any change gives real servers another run, and too few seeds fail to tell a cause from chance.
`shrink --guard` finds the faults that this failure needs; then use `why` on that guard.
";

/// The place where the text is shown, which decides its length and its advice.
pub(crate) enum Surface {
    Terminal {
        is_verbose: bool,
        /// Whether `-o` is given.
        saves_repair: bool,
    },
    /// The page has a time limit and no flags. `command` repeats the search on a downloaded file.
    Playground { command: String, timed_out: bool },
}

/// Runs the experiments of `why`. A system's candidate fixes come from the slice of its failure.
pub(crate) fn explain(
    experimenter: Experimenter<'_>,
    write_guard: Option<GuardWriter<'_>>,
) -> Explanation {
    let FailingRun { captured, target, .. } = experimenter.failing;
    let (handlers, roles) = involved(&captured.run, &target.property);
    let exceptions = explaining_exceptions(&captured.run, &target.property);
    why::explain(experimenter, Involved { exceptions, handlers, roles }, write_guard)
}

/// The result of `why`, with everything needed to print it.
pub(crate) struct Report<'a> {
    pub(crate) failing: FailingRun<'a>,
    /// The run's `SCENARIO@SEED`, with its overrides.
    pub(crate) address: String,
    /// The scenario's path.
    pub(crate) path: String,
    pub(crate) explanation: Explanation,
    pub(crate) commands: Commands<'a>,
    pub(crate) budget: u32,
    pub(crate) surface: Surface,
}

impl Report<'_> {
    pub(crate) fn text(&self) -> String {
        let mut text = format!("Failure {} in the run {}\n\n", self.failing.target, self.address);
        let captured = self.failing.captured;
        let panic = captured.panic.iter().map(|panic| panic.replace('\n', " "));
        let panic = panic.flat_map(|panic| wrap(&panic, SUMMARY_WIDTH));
        let unneeded = &self.explanation.unneeded_rules;
        let story = summary_of(&captured.run, &self.failing.target.property, unneeded);
        for line in story.into_iter().chain(panic) {
            text += &format!("  {line}\n");
        }
        let is_brief = matches!(self.surface, Surface::Terminal { is_verbose: false, .. });
        text += &if is_brief { self.brief_causes() } else { self.all_causes() };
        text += &match self.explanation.too_rare() {
            Some(baseline) => self.untestable_fixes(baseline),
            None if is_brief => self.brief_fixes(),
            None => self.all_fixes(),
        };
        text + &self.inherent() + &self.unvaried() + &self.advice()
    }

    /// Says that the failure follows from the protocol's design, if it does.
    fn inherent(&self) -> String {
        let FailingRun { registry, plan, target, .. } = self.failing;
        let mut found = plan.weakness(registry, &target.property);
        if found.is_none() && self.explanation.best_repair().is_none() {
            found = plan.missing_guarantee(registry, &target.property);
        }
        let Some(inherent) = found else { return String::new() };
        let reason = wrap(&sanitize(&inherent.reason), SUMMARY_WIDTH).join("\n");
        format!("\n{reason}\nSee `splitbrain explain {}`.\n", inherent.topic)
    }

    /// Returns the scenario with the best repair, if there is one.
    pub(crate) fn repaired_scenario(&self) -> Option<String> {
        let (Experiment { change, .. }, confirmation) = self.explanation.best_repair()?;
        let plan = self.failing.plan;
        let sets: Vec<_> =
            change.sets.iter().cloned().chain(expecting_no_violation(plan)).collect();
        let limit = match (confirmation.status, confirmation.evidence.seeds) {
            (FixStatus::Limit, _) | (_, Seeds::One(_)) => format!("; {}", confirmation.reason),
            _ => String::new(),
        };
        let note = comment(&format!("The repair of {}, {}{limit}.", plan.name, change.description));
        Some(note + &rewrite(&plan.text, &sets).ok()?)
    }

    fn diff(&self, fix: &Experiment) -> Vec<String> {
        let text = &self.failing.plan.text;
        rewrite(text, &fix.change.sets).map_or_else(|_| Vec::new(), |new| diff::diff(text, &new))
    }

    fn limit(&self) -> &'static str {
        match self.surface {
            Surface::Playground { timed_out: true, .. } => "the time limit",
            _ => "the budget",
        }
    }

    fn has_real_servers(&self) -> bool {
        self.failing.plan.catalog.has_hosts()
    }

    fn no_cause(&self) -> String {
        match self.explanation.causes.is_empty() && self.explanation.untried > 0 {
            true => format!("\nFound no cause within {}.\n", self.limit()),
            false => "\nThis failure needs no particular fault, loss or delay.\n".to_owned(),
        }
    }

    /// Lists the causes that other seeds confirm, and then those for which too few seeds fail.
    fn cause_sections(
        &self,
        causes: &[&Experiment],
        row: &dyn Fn(&Experiment) -> String,
    ) -> String {
        let mut text = String::new();
        for (wanted, heading) in [
            (RateEffect::Lower, "Causes, for this seed"),
            (
                RateEffect::Unknown,
                "Possible causes, for this seed (too few failing seeds to rule out chance)",
            ),
        ] {
            let rows: String =
                causes.iter().filter(|it| effect(it) == wanted).map(|it| row(it)).collect();
            if rows.is_empty() {
                continue;
            }
            text += &if wanted == RateEffect::Unknown && self.has_real_servers() {
                CHANCE_IN_SERVERS.to_owned()
            } else {
                format!("\n{heading}:\n{rows}")
            };
        }
        if text.is_empty() { self.no_cause() } else { text }
    }

    /// Returns the experiments on causes, without those that help only by chance.
    fn causes(&self) -> impl Iterator<Item = &Experiment> {
        self.explanation.causes.iter().filter(|cause| effect(cause) != RateEffect::NotLower)
    }

    /// Lists every fault that the failure needs, and the first message that it needs.
    fn brief_causes(&self) -> String {
        let mut needed: Vec<&Experiment> = self.causes().collect();
        needed.retain(|cause| {
            cause.change.kind == CounterfactualKind::Without
                && !cause.observation.violates(&self.failing.target.property)
        });
        let first_message = needed.iter().position(|it| it.change.series.is_some());
        let rows = needed.iter().enumerate().filter(|(index, cause)| {
            let is_fault = cause.change.sets[0].0.starts_with("faults");
            let is_repeated = cause.change.series.is_some() && Some(*index) != first_message;
            is_fault || !is_repeated && *index < CAUSES_MAX
        });
        let shown: Vec<&Experiment> = rows.map(|(_, cause)| *cause).collect();
        self.cause_sections(&shown, &|it| format!("  {}: {}\n", description(it), self.verdict(it)))
    }

    fn all_causes(&self) -> String {
        let entry = |it: &Experiment| entry(it, &self.verdict(it), &self.command(it));
        self.cause_sections(&self.shown_causes(), &entry)
    }

    /// Says that no fix can be tested.
    fn untestable_fixes(&self, Baseline { seeds, failing, .. }: &Baseline) -> String {
        let count = match failing.len() {
            0 => "none fails".to_owned(),
            1 => "1 fails".to_owned(),
            count => format!("{count} fail"),
        };
        let mut text = format!(
            "\nThis failure is too rare to test a fix: of the seeds 1 to {seeds}, {count}, and a test \
             needs {FAILURES_MIN}.\n"
        );
        for (candidate, confirmation) in self.listed_candidates() {
            text += &self.fix_entry(candidate, confirmation);
        }
        text
    }

    /// Returns the candidates of the verbose text. Almost any number moves a rare failure out of its
    /// seed, so only the omitted steps and the other choices that repair such a failure are listed.
    fn listed_candidates(&self) -> Vec<(&Experiment, &FixValidation)> {
        let mut shown = self.shown_candidates();
        if self.explanation.too_rare().is_none() {
            self.add_partial_fix(&mut shown);
            return shown;
        }
        shown.retain(|(candidate, confirmation)| {
            let is_open_choice = candidate.change.series.is_none()
                && matches!(confirmation.status, FixStatus::Unconfirmed | FixStatus::Mitigation);
            candidate.change.kind == CounterfactualKind::Restored || is_open_choice
        });
        shown
    }

    /// Shows the best fix, or else the changes that come closest.
    fn brief_fixes(&self) -> String {
        if let Some((fix, confirmation)) = self.explanation.best_repair() {
            let title =
                if confirmation.status == FixStatus::Fixes { "Fix" } else { "Repair with a limit" };
            let heading = format!("\n{title}{}:\n", self.baseline());
            return heading
                + &self.fix_entry(fix, confirmation)
                + &self.best_diff()
                + &self.other_variants(fix)
                + &self.other_steps(fix);
        }
        let mut shown = self.shown_candidates();
        shown.retain(|(candidate, it)| {
            let is_step = candidate.change.kind == CounterfactualKind::Restored;
            is_step || it.exposes_other || it.status <= FixStatus::Rarer
        });
        shown.order_by_key(|(it, _)| it.change.kind != CounterfactualKind::Restored);
        shown.truncate(NEAR_MISSES_MAX);
        self.add_partial_fix(&mut shown);
        self.fixes_heading(&shown) + &self.fix_entries(&shown)
    }

    /// Lists the other variants of the best repair's setting that did as well. A built-in protocol
    /// orders its alternatives by preference, but the first variant of a user's enum may only make the
    /// failure too rare for these seeds.
    fn other_variants(&self, best: &Experiment) -> String {
        let mut entries = String::new();
        for (candidate, confirmation) in self.shown_candidates() {
            let is_sibling = match (&candidate.change.sets[..], &best.change.sets[..]) {
                ([(path, value)], [(best_path, best_value)]) => {
                    path == best_path && value != best_value && candidate.change.series.is_none()
                }
                _ => false,
            };
            let is_as_good =
                matches!(confirmation.status, FixStatus::Fixes | FixStatus::Unconfirmed);
            let is_setting = candidate.change.kind == CounterfactualKind::Setting;
            if is_sibling && is_as_good && is_setting && self.failing.plan.catalog.is_users {
                entries += &self.fix_entry(candidate, confirmation);
            }
        }
        if entries.is_empty() {
            entries
        } else {
            format!("\nOther values of that setting:\n{entries}")
        }
    }

    /// Lists the omitted steps whose return removes the violation, if the best repair is another change.
    fn other_steps(&self, best: &Experiment) -> String {
        let is_step = |it: &Experiment| it.change.kind == CounterfactualKind::Restored;
        let mut entries = String::new();
        for (candidate, confirmation) in self.shown_candidates() {
            if is_step(candidate) && !is_step(best) {
                entries += &self.fix_entry(candidate, confirmation);
            }
        }
        if entries.is_empty() { entries } else { format!("\nOmitted steps:\n{entries}") }
    }

    /// Adds the change that removes most failures, unless it is listed.
    fn add_partial_fix<'s>(&'s self, shown: &mut Vec<(&'s Experiment, &'s FixValidation)>) {
        let partial = self.explanation.best_partial_fix();
        let unlisted = partial
            .filter(|(best, _)| shown.iter().all(|(it, _)| it.change.sets != best.change.sets));
        shown.extend(unlisted);
    }

    fn all_fixes(&self) -> String {
        let shown = self.listed_candidates();
        self.fixes_heading(&shown) + &self.fix_entries(&shown) + &self.best_diff()
    }

    fn best_diff(&self) -> String {
        let rows = self.explanation.best_repair().map(|(fix, _)| self.diff(fix).join("\n"));
        rows.map(|rows| format!("\n{rows}\n")).unwrap_or_default()
    }

    fn fix_entry(&self, candidate: &Experiment, confirmation: &FixValidation) -> String {
        self.fix_entries(&[(candidate, confirmation)])
    }

    /// Lists changes. Neighbours that keep the same exceptions share one note about them.
    fn fix_entries(&self, shown: &[(&Experiment, &FixValidation)]) -> String {
        let groups = shown.chunk_by(|(_, first), (_, second)| {
            first.exceptions == second.exceptions && first.chaos_failure.is_none()
        });
        let mut text = String::new();
        for group in groups {
            for (candidate, confirmation) in group {
                text += &self.conclusion_and_commands(candidate, confirmation);
            }
            let (last, confirmation) = group[group.len() - 1];
            text += &exception_notes(&confirmation.exceptions, group.len());
            if let Some(evidence) = &confirmation.chaos_failure {
                text += &format!(
                    "  with that change and the further faults of `--chaos`: still violated\n    {}\n",
                    self.repeat(last, evidence).annotated()
                );
            }
        }
        text
    }

    fn conclusion_and_commands(
        &self,
        candidate: &Experiment,
        confirmation: &FixValidation,
    ) -> String {
        let command = self.repeat(candidate, &confirmation.evidence);
        let mut text = entry(candidate, &self.conclusion(candidate, confirmation), &command);
        if let Some(near) =
            confirmation.near.as_ref().filter(|_| confirmation.status <= FixStatus::Limit)
        {
            text += &format!("    near runs: {}\n", self.repeat(candidate, near).annotated());
        }
        text
    }

    /// Names the settings that may hide a fix, if none was found.
    fn unvaried(&self) -> String {
        let unvaried = &self.explanation.unvaried;
        if unvaried.is_empty() || self.explanation.best_repair().is_some() {
            return String::new();
        }
        let text = format!(
            "Not varied, because no other value is known: {}. Try them with `--set protocol.NAME=VALUE`.",
            sanitize(&unvaried.join(", "))
        );
        format!("\n{}\n", wrap(&text, SUMMARY_WIDTH).join("\n"))
    }

    /// Says what was left out, and how to get more.
    fn advice(&self) -> String {
        let Explanation { causes, candidates, untried, .. } = &self.explanation;
        let has_fix = self.explanation.best_repair().is_some();
        let mut text = format!("\nChanges tried: {}", causes.len() + candidates.len());
        text += match self.surface {
            Surface::Terminal { is_verbose: false, .. } => "; `--verbose` lists more of them.",
            Surface::Terminal { is_verbose: true, .. } => "; `--format json` lists them all.",
            Surface::Playground { .. } => ".",
        };
        let can_save =
            has_fix && matches!(self.surface, Surface::Terminal { saves_repair: false, .. });
        text += if can_save { " `-o FILE` saves the repaired scenario.\n" } else { "\n" };
        let is_open = self.explanation.too_rare().is_some()
            || self.shown_candidates().iter().any(|(_, it)| it.needs_budget);
        if has_fix || *untried == 0 && !is_open {
            return text;
        }
        if *untried > 0 {
            text += &format!("Not tried: {untried}. ");
        }
        let budget = self.budget.saturating_mul(10);
        text + &match &self.surface {
            Surface::Terminal { .. } => format!("`--budget {budget}` checks more.\n"),
            Surface::Playground { command, timed_out: true } => {
                format!("After Download, `{command}` runs without a time limit.\n")
            }
            Surface::Playground { command, .. } => {
                format!("After Download, `{command} --budget {budget}` checks more.\n")
            }
        }
    }

    /// Selects the causes to print: the changes that remove the violation, of which at most one
    /// concerns an individual message. A duration threshold is shown as a passing and a failing
    /// run.
    fn shown_causes(&self) -> Vec<&Experiment> {
        let property = &self.failing.target.property;
        let mut shown: Vec<&Experiment> = Vec::new();
        for cause in self.causes() {
            let series = &cause.change.series;
            let is_repeated =
                series.is_some() && shown.iter().any(|it| it.change.series == *series);
            let is_threshold = cause.change.kind == CounterfactualKind::Shorter;
            let is_failing_side = is_threshold && cause.observation.violates(property);
            let is_shown = match is_failing_side {
                true => {
                    shown.last().is_some_and(|last| last.change.sets[0].0 == cause.change.sets[0].0)
                }
                false => {
                    let has_room = shown.len() + usize::from(is_threshold) < CAUSES_MAX;
                    has_room && !is_repeated && !cause.observation.violates(property)
                }
            };
            shown.extend(is_shown.then_some(cause));
        }
        shown
    }

    /// Selects the best candidate fixes to print, with one value per numeric setting.
    fn shown_candidates(&self) -> Vec<(&Experiment, &FixValidation)> {
        let candidates = self.explanation.candidates.iter();
        let mut all: Vec<_> =
            candidates.filter_map(|it| Some((it, it.confirmation.as_ref()?))).collect();
        let best = self.explanation.best_repair().map(|(fix, _)| &fix.change.sets);
        all.order_by_key(|(it, confirmation)| {
            (confirmation.status, Some(&it.change.sets) != best, confirmation.exceptions.len())
        });
        let mut shown: Vec<(&Experiment, &FixValidation)> = Vec::new();
        for (candidate, confirmation) in all {
            let is_repeated = shown.iter().any(|it| choices(it.0).eq(choices(candidate)));
            let room = match confirmation.status {
                FixStatus::Fixes | FixStatus::Limit | FixStatus::Mitigation | FixStatus::Rarer => {
                    FIXES_MAX
                }
                _ => CANDIDATES_MIN,
            };
            let is_step = candidate.change.kind == CounterfactualKind::Restored;
            let exposing = shown.iter().filter(|(_, it)| it.exposes_other).count();
            let has_room =
                shown.len() < room || (confirmation.exposes_other && exposing < EXPOSING_MAX);
            if is_step || (!is_repeated && has_room) {
                shown.push((candidate, confirmation));
            }
        }
        shown
    }

    fn fixes_heading(&self, shown: &[(&Experiment, &FixValidation)]) -> String {
        let title = match shown.iter().map(|(_, it)| it.status).min() {
            None if self.explanation.untried > 0 => {
                return format!("\nFound no fix within {}.\n", self.limit());
            }
            None if self.has_real_servers() && self.explanation.candidates.is_empty() => {
                return "\nNo fix was tried: `alternatives` lists no other values for the servers' \
                        `settings`.\n"
                    .to_owned();
            }
            None => {
                let tried = plural(self.explanation.candidates.len(), "change");
                return format!("\nFound no fix among {tried} to the design.\n");
            }
            Some(FixStatus::Fixes) => "Fixes",
            Some(FixStatus::Limit) => "Found no fix for every workload",
            Some(FixStatus::Unconfirmed) => "Found no confirmed fix",
            Some(FixStatus::Mitigation) => "Found no fix, only a mitigation",
            Some(_) => "Found no fix",
        };
        format!("\n{title}{}:\n", self.baseline())
    }

    fn baseline(&self) -> String {
        let Some(Baseline { seeds, failing, .. }) = &self.explanation.baseline else {
            return String::new();
        };
        let mut counts = format!("{} of {}", failing.len(), self.seed_count(*seeds));
        if let Some(NearBaseline { runs, failing, .. }) = self.explanation.near {
            counts += &format!(", and in {failing} of {}", plural(runs, "near run"));
        }
        format!(" (the current design fails in {counts})")
    }

    /// Names a number of seeds. Those of a guard are not its original's, unless `--original` is given.
    fn seed_count(&self, seeds: u64) -> String {
        let plan = self.failing.plan;
        if plan.is_near() {
            return plural(seeds, "near run");
        }
        plural(seeds, "seed") + if plan.is_minimal_run() { " of the minimal run" } else { "" }
    }

    /// Describes the outcome of rerunning the failing seed with the experiment's change.
    fn verdict(&self, experiment: &Experiment) -> String {
        match (&experiment.outcome, &experiment.observation.undecided) {
            (CounterfactualOutcome::StillViolated, _) => "still violated".to_owned(),
            (CounterfactualOutcome::Otherwise(found), _) => {
                let found: Vec<&str> = found.iter().map(|one| one.property.as_str()).collect();
                match found.contains(&self.failing.target.property.as_str()) {
                    true => "still violated, in another way".to_owned(),
                    false => format!("removes this violation, but violates {}", found.join(", ")),
                }
            }
            (CounterfactualOutcome::Holds, None) => "no violation".to_owned(),
            (CounterfactualOutcome::Holds, Some(Verdict::NotExercised)) => {
                "no violation, but the property is not exercised".to_owned()
            }
            (CounterfactualOutcome::Holds, Some(_)) => "the verdict is unknown".to_owned(),
        }
    }

    fn conclusion(&self, candidate: &Experiment, confirmation: &FixValidation) -> String {
        let FixValidation { status, reason, evidence, exposes_other, .. } = confirmation;
        if *exposes_other {
            return format!("removes this violation, but then {reason}");
        }
        let conclusion = match (status, evidence.seeds) {
            (FixStatus::Fixes, Seeds::UpTo(seeds)) => {
                let varied = match confirmation.varied_runs {
                    0 => String::new(),
                    runs => format!(", and in {runs} runs with varied faults"),
                };
                let near = match confirmation.near.as_ref().map(|near| near.seeds) {
                    Some(Seeds::UpTo(runs)) => format!(" and {}", plural(runs, "near run")),
                    _ => String::new(),
                };
                let seeds = match evidence.scope {
                    Scope::Original => plural(seeds, "seed") + " of the original",
                    Scope::Given | Scope::Near => self.seed_count(seeds),
                };
                format!("fixed in all {seeds}{near}{varied}")
            }
            (FixStatus::Fixes, Seeds::One(_)) => "fixes this failure".to_owned(),
            (FixStatus::Unconfirmed, _) => "unconfirmed".to_owned(),
            (FixStatus::Limit, _) => "a limit".to_owned(),
            (FixStatus::Mitigation, _) => "a mitigation".to_owned(),
            (FixStatus::Rarer, _) => "makes the failure rarer".to_owned(),
            (FixStatus::OnlyThisSeed, _) => "not a fix".to_owned(),
            (FixStatus::Rejected, _) => "rejected".to_owned(),
        };
        let cut =
            confirmation.needs_budget.then(|| format!("{} allowed no further runs", self.limit()));
        let remarks =
            [conclusion, reason.clone()].into_iter().chain(cut).chain(self.how(candidate));
        remarks.filter(|remark| !remark.is_empty()).collect::<Vec<_>>().join("; ")
    }

    /// Explains how the changed setting lets an in-doubt participant learn the commit decision.
    fn how(&self, experiment: &Experiment) -> Option<String> {
        let FailingRun { captured, catch, .. } = self.failing;
        let status = experiment.confirmation.as_ref()?.status;
        if experiment.change.kind != CounterfactualKind::Setting || status > FixStatus::Unconfirmed
        {
            return None;
        }
        // Recording a run is slow, and pointless if no transaction can be in doubt.
        let has_votes = captured
            .run
            .signals
            .iter()
            .any(|signal| matches!(signal.what, SignalKind::Stated(_, Fact::Voted(..))));
        let plan = has_votes.then(|| self.failing.plan_with(&experiment.change.sets))??;
        how_decision_was_learned(&captured.run, &CapturedRun::of(&plan, self.seed(), catch).run)
    }

    fn seed(&self) -> Seed {
        self.failing.captured.run.seed
    }

    /// Returns the command that repeats an experiment on the failing seed.
    fn command(&self, experiment: &Experiment) -> Command {
        self.repeat(experiment, &experiment.observation.evidence(self.seed(), &[]))
    }

    fn repeat(&self, experiment: &Experiment, evidence: &Evidence) -> Command {
        let sets = &experiment.change.sets;
        match evidence.scope {
            Scope::Given => self.commands.repeat(self.failing.plan, sets, evidence),
            Scope::Near | Scope::Original => self.repeat_in_guard(sets, evidence),
        }
    }

    fn repeat_in_guard(&self, changed: &[Override], evidence: &Evidence) -> Command {
        let shrink_budget = self.explanation.near.and_then(|near| near.shrink_budget);
        self.commands.repeat_in_guard((&self.failing, shrink_budget), changed, evidence)
    }
}

/// Returns the changed paths with their variant names or SQL, but without numbers.
fn choices(experiment: &Experiment) -> impl Iterator<Item = (&str, Option<&str>)> {
    let sets = experiment.change.sets.iter();
    sets.map(|(path, value)| {
        let is_sql = experiment.change.series.is_none()
            && value.ends_with(['"', '#'])
            && value.contains(' ');
        let variant = value.split(|letter: char| !letter.is_alphabetic()).next();
        (path.as_str(), if is_sql { Some(value.as_str()) } else { variant })
    })
}

/// Formats the exceptions that each of the last `changes` entries keeps.
fn exception_notes(exceptions: &[Exception], changes: usize) -> String {
    let scope = if changes > 1 { format!("for these {changes} changes, ") } else { String::new() };
    let mut text = String::new();
    for kept in exceptions {
        let note = format!("{scope}{}", describe_exception(kept));
        let lines = wrap(&sanitize(&note), SUMMARY_WIDTH);
        text.extend(lines.iter().map(|line| format!("    {line}\n")));
    }
    text
}

/// Describes an exception to the protocol's guarantees that a change keeps.
fn describe_exception(exception: &Exception) -> String {
    let condition = exception.condition();
    let is_one_setting = !condition.contains([',', '(']);
    let when = match condition.split_once(": any but ").filter(|_| is_one_setting) {
        Some((setting, value)) => format!("unless `{setting}` is `{value}`"),
        None => format!("with `{condition}`"),
    };
    format!("not guaranteed {when}. {}", exception.why)
}

fn effect(cause: &Experiment) -> RateEffect {
    cause.rates.map_or(RateEffect::Unknown, Rates::effect)
}

fn description(experiment: &Experiment) -> String {
    let description = experiment.change.description.clone();
    // Other kinds quote the value that their command sets, which must stay exact.
    let is_removal = experiment.change.kind == CounterfactualKind::Without;
    if is_removal { round_times(description) } else { description }
}

fn entry(experiment: &Experiment, result: &str, command: &Command) -> String {
    format!("  {}: {result}\n    {}\n", description(experiment), command.annotated())
}
