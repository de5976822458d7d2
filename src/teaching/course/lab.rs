//! A programming lab as an exercise, with one part per scenario.
//!
//! ```text
//!   scenario × its seeds, in order   ──▶ a violation or an exception ──▶ failed
//!                                    ├─▶ a property never exercised ───▶ inconclusive
//!                                    └─▶ otherwise ────────────────────▶ passed
//! ```
//!
//! The submission is the registry's program, and the scenarios are always ours. Checking ends at the
//! first failing seed, so a later timeout cannot replace a failure by "not graded".

use super::{
    claims::{ClaimResult, ClaimStatus},
    load::{Exercise, Files},
    model::{ExerciseFile, FORMAT_VERSION, Level, Part, ScenarioPart},
    verify::{PartOutcome, PartReport, RejectionReason},
};
use crate::{
    base::{
        ids::Seed,
        text::source::{EditedText, Span, SyntaxTree},
    },
    checkers::Verdict,
    engine::sim::runner::StopReason,
    scenario::{
        load::load,
        plan::{CheckedRun, Plan},
        registry::Registry,
    },
    search::block::PanicCatcher,
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The lab whose task is to build a log, so that it may not use the ready one.
const LAB_OF_FILES: &str = "write-ahead-log";

/// The file of a lab that maps each scenario to its [`Grading`].
const GRADING_FILE: &str = "grading.json";

/// How a scenario is graded.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Grading {
    points: u32,
    /// The number of seeds, which start at 1. It is larger where mistakes show in fewer seeds.
    seeds: u64,
    /// Further seeds, in which the scenario runs up to the limits in its title.
    #[serde(default)]
    long_seeds: Vec<u64>,
}

fn grading(files: &Files) -> BTreeMap<String, Grading> {
    serde_json::from_str(&files[GRADING_FILE]).expect("a lab's grading file is valid")
}

/// Returns the exercise for a lab's files. It has no folder, because they are written directly into
/// the student's.
pub(crate) fn exercise(number: u16, id: &str, files: Files) -> Exercise {
    let part = |(file, grading): (&String, &Grading)| ScenarioPart {
        file: file.clone(),
        goal: title(&files[file]).unwrap_or(file).to_owned(),
        points: grading.points,
        fence: Vec::new(),
        demands: Vec::new(),
        witnesses: Vec::new(),
        seeds: grading.seeds,
        perturb: Vec::new(),
        start_fails: String::new(),
        solution: Vec::new(),
        wrong: Vec::new(),
    };
    let file = ExerciseFile {
        format_version: FORMAT_VERSION,
        title: format!("Lab {id}"),
        level: Level::C,
        minutes: 0,
        answers: Vec::new(),
        scenarios: grading(&files).iter().map(part).collect(),
        hints: Vec::new(),
        aha: String::new(),
    };
    let id = id.to_owned();
    let folder = String::new();
    let text = String::new();
    Exercise { number, id, folder, file, text, files }
}

fn title(text: &str) -> Option<&str> {
    SyntaxTree::parse(text).ok()?.root.field(text, "title")?.string(text)
}

/// Runs the registry's program in one scenario of a lab, with seeds 1 to `seeds`, or else with
/// those of its [`Grading`].
pub(crate) fn check(
    registry: &Registry,
    catch: &PanicCatcher,
    lab: &Exercise,
    part: Part<'_>,
    seeds: Option<u64>,
) -> PartReport {
    let name = part.file().trim_end_matches(".ron");
    let plan = match load(registry, name, &EditedText::new(lab.start(part.file()))) {
        Ok(plan) => plan,
        Err(mut error) => {
            // The scenario is ours, so a position in it would mislead.
            error.text.clear();
            let first = &mut error.mistakes[0];
            first.span = Span { start: 0, end: 0 };
            if let Some(cause) = first.help.last().and_then(|help| help.lines().last()) {
                first.message = format!("{}; {}", first.message, cause.trim());
            }
            return PartReport::refused(part, RejectionReason::Mistakes(error));
        }
    };

    if lab.id == LAB_OF_FILES && !plan.catalog.records.names().is_empty() {
        let reason = "the program has `@on_record` handlers: keep the data in `self.disk`";
        return PartReport::refused(part, RejectionReason::Fence(vec![reason.to_owned()]));
    }

    let grading = &grading(&lab.files)[part.file()];
    let long_seeds = if seeds.is_none() { &grading.long_seeds[..] } else { &[] };
    let seeds = (1..=seeds.unwrap_or(grading.seeds)).chain(long_seeds.iter().copied());

    let mut report = PartReport::new(part);
    if let Err(result) = run_seeds(&plan, catch, seeds) {
        report.outcome = match result.stands {
            ClaimStatus::Inconclusive => PartOutcome::Inconclusive,
            ClaimStatus::Met | ClaimStatus::Broken => PartOutcome::Failed,
        };
        report.found.push(result);
    }
    report
}

/// Returns the first failure, or else the first property that no seed exercises.
fn run_seeds(
    plan: &Plan,
    catch: &PanicCatcher,
    seeds: impl Iterator<Item = u64>,
) -> Result<(), ClaimResult> {
    let properties = plan.checks.iter().flat_map(|check| check.properties);
    let mut unexercised: Vec<&str> = properties.map(|property| property.name).collect();
    let mut runner = plan.runner();
    let mut count: u64 = 0;
    for seed in seeds {
        count += 1;
        let mut run = None;
        if let Err(message) = catch(&mut || run = Some(runner.judged(Seed(seed)))) {
            return Err(unmet("panic", ClaimStatus::Broken, summary(&message), Some(seed)));
        }
        let run = run.expect("the run finished without a panic");
        check_run(&run, seed)?;
        for result in run.judgements.iter().filter(|result| result.verdict == Verdict::Holds) {
            unexercised.retain(|property| *property != result.property);
        }
    }
    let Some(property) = unexercised.first() else { return Ok(()) };
    let message = format!("{property} was not exercised in any of {count} seeds");
    Err(unmet(property, ClaimStatus::Inconclusive, message, None))
}

fn check_run(run: &CheckedRun, seed: u64) -> Result<(), ClaimResult> {
    for result in &run.judgements {
        if let Verdict::Violated(witness) = &result.verdict {
            let property = result.property;
            let sentence = &witness.sentence;
            let message = format!("{property} is violated in seed {seed}: {sentence}");
            return Err(unmet(property, ClaimStatus::Broken, message, Some(seed)));
        }
    }
    if run.end.outcome == StopReason::LimitReached {
        let message = format!("the run with seed {seed} stopped at a limit of the simulator");
        return Err(unmet("panic", ClaimStatus::Broken, message, Some(seed)));
    }
    Ok(())
}

fn unmet(name: &str, stands: ClaimStatus, says: String, seed: Option<u64>) -> ClaimResult {
    ClaimResult { name: name.to_owned(), stands, says, seed }
}

/// Joins the first two lines of a program's error, which say what happened and where.
pub(crate) fn summary(error: &str) -> String {
    error.lines().take(2).collect::<Vec<_>>().join(", ")
}
