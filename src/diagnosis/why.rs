//! Formats the experiments of `why`, each with the command that repeats it.
//!
//! ```text
//!   Causes, for this seed:
//!     without the pause of w1 (fault `pause`): no violation
//!       splitbrain run late@1 --set faults.pause=None
//! ```
//!
//! The text shows the most useful experiments and counts the others. JSON has them all.

use crate::{
    base::{ids::Seed, order::Order as _, text::plural::plural},
    checkers::{Verdict, support::wording::round_times},
    engine::events::{facts::Fact, signal::SignalKind},
    report::failure_summary::{failure_summary, how_decision_was_learned},
    search::{
        shrink::CapturedRun,
        summary::{override_flag, program_flags, shell_quote_path, wrap},
        why::{
            Baseline, CounterfactualKind, CounterfactualOutcome, Evidence, Experiment, Explanation,
            FailingRun, FixStatus, FixValidation, Override,
        },
    },
};
use serde_json::{Value, json};

/// The width at which a witness wraps, in characters. Events arrive wrapped more narrowly.
const SUMMARY_WIDTH: usize = 96;
/// The maximum number of causes listed in the text output.
const CAUSES_MAX: usize = 8;
const FIXES_MAX: usize = 5;
/// Changes that do not fix the failure are listed only to fill the list up to this length.
const CANDIDATES_MIN: usize = 3;
/// The maximum number of listed changes that remove the violation but expose another one.
const EXPOSING_MAX: usize = 2;

/// Builds the commands that repeat experiments.
pub(crate) enum Commands<'a> {
    Scenario {
        name: String,
        sets: &'a [Override],
    },
    /// A recorded run with no scenario file. Only `diff` can rerun it with overrides.
    Recording {
        run: &'a str,
        sets: &'a [Override],
    },
}

impl Commands<'_> {
    fn repeat(&self, evidence: Evidence, changed: &[Override]) -> String {
        let flags = |flag: &str, sets: &[Override]| -> String {
            sets.iter().map(|set| override_flag(flag, set)).collect()
        };
        match self {
            Self::Scenario { name, sets } => {
                let start = match evidence {
                    Evidence::Run(seed) => {
                        format!("run {}", shell_quote_path(&format!("{name}@{seed}")))
                    }
                    Evidence::Sweep(seeds) => {
                        format!("sweep {} -n {seeds}", shell_quote_path(name))
                    }
                };
                format!("splitbrain {start}{}{}", flags("--set", sets), flags("--set", changed))
                    + &program_flags()
            }
            Self::Recording { run, sets } => {
                let (run, both) = (shell_quote_path(run), flags("--set", sets));
                format!("splitbrain diff {run} {run}{both}{}", flags("--set-b", changed))
                    + &program_flags()
            }
        }
    }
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
}

impl Report<'_> {
    pub(crate) fn text(&self) -> String {
        let Explanation { causes, candidates, untried, .. } = &self.explanation;
        let mut text = format!("Failure {} in the run {}\n\n", self.failing.target, self.address);
        let captured = self.failing.captured;
        let panic = captured.panic.iter().map(|panic| panic.replace('\n', " "));
        for line in failure_summary(&captured.run).into_iter().chain(panic) {
            text += &format!("  {}\n", wrap(&line, SUMMARY_WIDTH).join("\n    "));
        }
        let (shown_causes, shown_candidates) = (self.shown_causes(), self.shown_candidates());
        text += match shown_causes[..] {
            [] if *untried > 0 => "\nFound no cause within the budget.\n",
            [] => "\nFound no fault, loss or delay that this failure needs.\n",
            _ => "\nCauses, for this seed:\n",
        };
        for cause in &shown_causes {
            text += &entry(cause, &self.verdict(cause), &self.command(cause));
        }
        text += &self.fixes_heading(&shown_candidates);
        for (candidate, confirmation) in &shown_candidates {
            let command = self.commands.repeat(confirmation.evidence, &candidate.change.sets);
            text += &entry(candidate, &self.conclusion(candidate, confirmation), &command);
        }
        let tried = causes.len() + candidates.len();
        if tried > shown_causes.len() + shown_candidates.len() {
            text += &format!("\nChanges tried: {tried}; `--format json` lists them all.\n");
        }
        let is_open = |(_, one): &(_, &FixValidation)| one.needs_budget;
        if *untried > 0 || shown_candidates.iter().any(is_open) {
            let budget = self.budget.saturating_mul(10);
            let untried =
                if *untried > 0 { format!("Not tried: {untried}. ") } else { String::new() };
            text += &format!("{untried}`--budget {budget}` checks more.\n");
        }
        text
    }

    /// Selects the causes to print: the changes that remove the violation, of which at most one
    /// concerns an individual message. A duration threshold is shown as a passing and a failing
    /// run.
    fn shown_causes(&self) -> Vec<&Experiment> {
        let property = &self.failing.target.property;
        let mut shown: Vec<&Experiment> = Vec::new();
        for cause in &self.explanation.causes {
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
        all.order_by_key(|(_, confirmation)| confirmation.status);
        let mut shown: Vec<(&Experiment, &FixValidation)> = Vec::new();
        for (candidate, confirmation) in all {
            let is_repeated = shown.iter().any(|it| choices(it.0).eq(choices(candidate)));
            let room =
                if confirmation.status == FixStatus::Fixes { FIXES_MAX } else { CANDIDATES_MIN };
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
        let Some((_, best)) = shown.first() else {
            if self.explanation.untried > 0 {
                return "\nFound no fix within the budget.\n".to_owned();
            }
            let tried = self.explanation.candidates.len();
            return format!(
                "\nFound no fix: this seed still fails after trying {tried}.\n",
                tried = plural(tried, "other setting")
            );
        };
        let title = match best.status {
            FixStatus::Fixes => "Fixes",
            FixStatus::Unconfirmed => "Possible fixes",
            FixStatus::OnlyThisSeed | FixStatus::Rejected => "Found no fix",
        };
        let baseline = match self.explanation.baseline {
            Some(Baseline { seeds, failing }) => {
                format!(
                    " (without a change, {failing} of {seeds} fail)",
                    seeds = plural(seeds, "seed")
                )
            }
            None => String::new(),
        };
        format!("\n{title}{baseline}:\n")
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
        let conclusion = match (status, evidence) {
            (FixStatus::Fixes, Evidence::Sweep(seeds)) => {
                format!("fixed in all {}", plural(seeds, "seed"))
            }
            (FixStatus::Fixes | FixStatus::Unconfirmed, _) => "this seed passes".to_owned(),
            (FixStatus::OnlyThisSeed, _) => "not a fix".to_owned(),
            (FixStatus::Rejected, _) => "rejected".to_owned(),
        };
        let remarks = [conclusion, reason.clone()].into_iter().chain(self.how(candidate));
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

    fn command(&self, experiment: &Experiment) -> String {
        self.commands.repeat(Evidence::Run(self.seed()), &experiment.change.sets)
    }

    pub(crate) fn json(&self) -> Value {
        let Explanation { causes, candidates, baseline, untried } = &self.explanation;
        let experiments = causes.iter().chain(candidates).map(|one| self.experiment_json(one));
        let baseline = baseline.map(|Baseline { seeds, failing }| {
            let command = self.commands.repeat(Evidence::Sweep(seeds), &[]);
            json!({ "seeds": seeds, "failing": failing, "command": command })
        });
        json!({
            "schema": "splitbrain.event/1",
            "type": "why",
            "scenario": self.path,
            "seed": self.seed().to_string(),
            "fingerprint": self.failing.target.to_string(),
            "causes": experiments.collect::<Vec<_>>(),
            "baseline": baseline,
            "untried": untried,
        })
    }

    fn experiment_json(&self, experiment: &Experiment) -> Value {
        let Experiment { change, outcome, observation, confirmation } = experiment;
        let kind = match change.kind {
            CounterfactualKind::Without => "without",
            CounterfactualKind::Shorter => "shorter",
            CounterfactualKind::Restored => "restored",
            CounterfactualKind::Setting => "setting",
        };
        let outcome = match outcome {
            CounterfactualOutcome::Holds => "holds",
            CounterfactualOutcome::StillViolated => "still_violated",
            CounterfactualOutcome::Otherwise(_) => "otherwise",
        };
        let fix =
            confirmation.as_ref().map(|FixValidation { status, reason, evidence, .. }| {
                let status = match status {
                    FixStatus::Fixes => "fixes",
                    FixStatus::Unconfirmed => "unconfirmed",
                    FixStatus::OnlyThisSeed => "only_this_seed",
                    FixStatus::Rejected => "rejected",
                };
                let seeds = if let Evidence::Sweep(seeds) = evidence { Some(seeds) } else { None };
                let command = self.commands.repeat(*evidence, &change.sets);
                json!({ "status": status, "reason": reason, "seeds": seeds, "command": command })
            });
        json!({
            "change": change.description,
            "kind": kind,
            "outcome": outcome,
            "how": self.how(experiment),
            "failures": observation.failures,
            "sets": change.sets,
            "command": self.command(experiment),
            "fix": fix,
        })
    }
}

/// Returns the changed paths with their variant names, but without numbers.
fn choices(experiment: &Experiment) -> impl Iterator<Item = (&str, Option<&str>)> {
    let sets = experiment.change.sets.iter();
    sets.map(|(path, value)| (path.as_str(), value.split(|c: char| !c.is_alphabetic()).next()))
}

fn entry(experiment: &Experiment, result: &str, command: &str) -> String {
    let description = experiment.change.description.clone();
    // Other kinds quote the value that their command sets, which must stay exact.
    let is_removal = experiment.change.kind == CounterfactualKind::Without;
    let description = if is_removal { round_times(description) } else { description };
    format!("  {description}: {result}\n    {command}\n")
}
