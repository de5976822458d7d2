//! Verifies one part of an exercise: its syntax, that only editable paths changed, then its
//! assertions.
//!
//! ```text
//!   a student's file ──▶ errors? ──▶ fence ──▶ demands and witnesses ──▶ passed │ failed
//!                        refused    refused                                     │ inconclusive
//! ```
//!
//! A part passes if all requirements (`demands`) and coverage conditions (`witnesses`) are met in
//! the unmodified scenario and in every perturbation. An unmet coverage condition makes that
//! variation inconclusive, regardless of its requirements.

use super::{
    answers,
    assess::Stage,
    claims::{ClaimResult, ClaimStatus, ClaimTally},
    fence::{forbidden_edits, forged_events, untested_omissions},
    load::Exercise,
    model::{AnswersPart, Part, ScenarioPart},
    trial::{self, PerturbedScenario, RunEnvironment, SetupError},
    unread_rules::{UnreadRules, blame_edits},
};
use crate::{
    base::{
        ids::Seed,
        text::{
            diagnostic::{Code, Diagnostic, position},
            source::{EditedText, Span, SyntaxTree},
        },
    },
    engine::observe::trace::Recording,
    report::failure_summary::failure_summary,
    scenario::load::{LoadError, edit, load},
    search::sweep::WorkerStopReason,
};

/// The seeds used to verify a submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seeds<'a> {
    /// The fixed seeds that students can run themselves.
    Visible,
    /// Seeds derived from a salt, for grading.
    HeldOut {
        /// The salt.
        salt: &'a str,
        /// The number of seeds.
        count: u64,
    },
}

/// The result of verifying one part of an exercise.
#[derive(Clone, Debug)]
pub struct PartReport {
    /// The name of the verified file.
    pub file: String,
    /// The part's goal.
    pub goal: String,
    /// The points awarded for passing.
    pub points: u32,
    /// Whether the part is solved.
    pub outcome: PartOutcome,
    /// The result of each assertion or question on the scenario without overrides.
    pub found: Vec<ClaimResult>,
    /// The unmet assertions in each variation of the scenario.
    pub elsewhere: Vec<PerturbationReport>,
    /// The reason why the file was rejected without being run, if it was.
    pub refusal: Option<RejectionReason>,
}

/// The unmet assertions in one variation (perturbation) of an exercise's scenario.
#[derive(Clone, Debug)]
pub struct PerturbationReport {
    /// The perturbation's name.
    pub name: String,
    /// The perturbation's overrides.
    pub sets: Vec<(String, String)>,
    /// The unmet assertions; empty if all are met.
    pub found: Vec<ClaimResult>,
}

/// Whether a part is solved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartOutcome {
    /// All claims are met.
    Passed,
    /// A required claim is not met, or an answer is wrong.
    Failed,
    /// The situation under test did not occur, or a checker could not decide.
    Inconclusive,
    /// The file has errors or forbidden edits.
    Refused,
}

/// The reason why a submission was rejected without being run.
#[derive(Clone, Debug)]
pub enum RejectionReason {
    /// The file has syntax or validation errors.
    Mistakes(LoadError),
    /// The file has forbidden edits, described by these messages.
    Fence(Vec<String>),
}

/// An error that prevents verification and is not caused by the submission.
#[derive(Clone, Debug)]
pub enum VerifyError {
    /// The exercise definition is invalid.
    Exercise(LoadError),
    /// Verification was interrupted.
    Interrupted,
}

impl PartOutcome {
    /// Returns the outcome's lowercase name.
    pub fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Inconclusive => "inconclusive",
            Self::Refused => "refused",
        }
    }
}

/// The scenario fields that do not affect a run. They are not compared with the starter file, so a
/// file stays valid when a later version of the course changes them.
const IGNORED_FIELDS: [&str; 2] = ["title", "expect"];

/// Returns the seeds of a stage. A later stage without seeds is skipped.
pub(super) type StageSeeds<'a> = dyn Fn(Stage) -> Vec<u64> + 'a;

/// The name of the placeholder result of an ungraded part.
const UNGRADED: &str = "open";

impl PartReport {
    pub(super) fn new(part: Part<'_>) -> Self {
        let file = part.file().to_owned();
        let goal = part.goal().to_owned();
        let points = part.points();
        let found = Vec::new();
        let elsewhere = Vec::new();
        let refusal = None;
        Self { file, goal, points, outcome: PartOutcome::Passed, found, elsewhere, refusal }
    }

    pub(super) fn refused(part: Part<'_>, refusal: RejectionReason) -> Self {
        Self { outcome: PartOutcome::Refused, refusal: Some(refusal), ..Self::new(part) }
    }

    /// Adds the results of a later stage as variations whose names start with `label`.
    fn add_stage(&mut self, label: &str, mut stage: Self) {
        self.outcome = more_severe(self.outcome, stage.outcome);
        stage.found.retain(|found| found.stands != ClaimStatus::Met);
        stage.elsewhere.retain(|one| !one.found.is_empty());
        if !stage.found.is_empty() || stage.elsewhere.is_empty() {
            let name = label.to_owned();
            let sets = Vec::new();
            self.elsewhere.push(PerturbationReport { name, sets, found: stage.found });
        }
        for one in stage.elsewhere {
            let name = format!("{label} and {}", one.name);
            self.elsewhere.push(PerturbationReport { name, ..one });
        }
    }

    /// Returns whether this part is not graded, because grading ended or a program timed out.
    pub fn is_open(&self) -> bool {
        self.found.iter().any(|found| found.name == UNGRADED)
    }

    /// Returns the points earned.
    pub fn score(&self) -> u32 {
        if self.outcome == PartOutcome::Passed { self.points } else { 0 }
    }

    /// Returns the first unmet assertion, and the overrides under which it failed.
    pub fn first_broken(&self) -> Option<(&ClaimResult, &[(String, String)])> {
        let unperturbed = self.found.iter().map(|found| (found, &[][..]));
        let elsewhere = self.elsewhere.iter();
        let perturbed =
            elsewhere.flat_map(|one| one.found.iter().map(|found| (found, &one.sets[..])));
        let unmet = unperturbed.chain(perturbed).filter(|(it, _)| it.stands != ClaimStatus::Met);
        // A violation explains a failure better than a property that was not exercised.
        unmet.min_by_key(|(found, _)| found.stands != ClaimStatus::Broken)
    }
}

/// Creates the report for a part whose file cannot be read.
pub fn unreadable(part: Part<'_>, reason: &str) -> PartReport {
    let nowhere = Span { start: 0, end: 0 };
    let errors = vec![Diagnostic::error(Code::Unreadable, nowhere, reason)];
    PartReport::refused(
        part,
        RejectionReason::Mistakes(LoadError { text: String::new(), mistakes: errors }),
    )
}

/// Creates the placeholder report for an ungraded part.
pub fn ungraded_report(part: Part<'_>) -> PartReport {
    not_graded(part, "grading ended before this part", None)
}

/// Creates the report for a part that has no verdict. `seed` is the run that did not finish.
pub(crate) fn not_graded(part: Part<'_>, reason: &str, seed: Option<u64>) -> PartReport {
    let message = format!("not graded: {reason}");
    let name = UNGRADED.to_owned();
    let status = ClaimStatus::Inconclusive;
    let found = vec![ClaimResult { name, stands: status, says: message, seed }];
    PartReport { outcome: PartOutcome::Inconclusive, found, ..PartReport::new(part) }
}

/// Verifies the student's `text` for one part of an exercise.
///
/// # Errors
/// Fails if the exercise definition is invalid or verification is interrupted.
pub fn verify(
    env: &RunEnvironment<'_>,
    exercise: &Exercise,
    (part, text): (Part<'_>, &str),
    seeds: Seeds<'_>,
) -> Result<PartReport, VerifyError> {
    let seeds = |stage| match stage {
        Stage::Visible => trial::seed_list(exercise, part, seeds),
        Stage::Reference | Stage::Salted => Vec::new(),
    };
    verify_in_stages(env, exercise, part, text, &seeds)
}

/// Like [`verify`], with the seeds of each stage in turn.
pub(super) fn verify_in_stages(
    env: &RunEnvironment<'_>,
    exercise: &Exercise,
    part: Part<'_>,
    text: &str,
    seeds: &StageSeeds<'_>,
) -> Result<PartReport, VerifyError> {
    let mistake = |mistake| {
        let error = LoadError { text: text.to_owned(), mistakes: vec![mistake] };
        PartReport::refused(part, RejectionReason::Mistakes(error))
    };
    let tree = match SyntaxTree::parse(text) {
        Ok(tree) => tree,
        Err(wrong) => return Ok(mistake(wrong)),
    };
    let starter = exercise.start(part.file());
    let wrong =
        |errors| VerifyError::Exercise(LoadError { text: exercise.text.clone(), mistakes: errors });
    let starter_tree = SyntaxTree::parse(starter).map_err(|mistake| wrong(vec![mistake]))?;
    let lines = describe_forbidden_edits(part, (&starter_tree, starter), (&tree, text));
    if !lines.is_empty() {
        return Ok(PartReport::refused(part, RejectionReason::Fence(lines)));
    }
    let verifier = PartVerifier { env, exercise, text };
    match part {
        Part::Scenario(scenario) => verifier.verify_scenario(scenario, seeds),
        Part::Answers(answers) => verifier.verify_answers(answers, &tree),
    }
}

/// Returns a line for each change that the student may not make.
fn describe_forbidden_edits(
    part: Part<'_>,
    (starter_tree, starter): (&SyntaxTree, &str),
    (tree, text): (&SyntaxTree, &str),
) -> Vec<String> {
    let line = |span: Span| position(text, span.start).0;
    let fence = editable_paths(part);
    let unchecked = [&fence[..], &IGNORED_FIELDS.map(str::to_owned)].concat();
    let mut lines = Vec::new();
    for edit in forbidden_edits((starter_tree, starter), (tree, text), &unchecked) {
        let line = line(edit.span);
        let path = edit.path;
        lines.push(match edit.was.as_str() {
            "" => format!("line {line}: you added {path}"),
            was => format!("line {line}: you changed {path}, which was {was}"),
        });
    }
    if !lines.is_empty() {
        lines.push(format!("you may change only {}", fence.join(", ")));
    }
    for step in untested_omissions(part, (starter_tree, starter), (tree, text)) {
        let line = line(step.span);
        let step = step.text(text);
        lines.push(format!("line {line}: you added {step} to ablate, but this exercise does not test a run without that step; remove it"));
    }
    let given = forged_events(&starter_tree.root, starter);
    for event in forged_events(&tree.root, text) {
        let line = line(event.span);
        let action = event.text(text);
        if !given.iter().any(|given| given.text(starter) == action) {
            lines.push(format!(
                "line {line}: {action} imitates an event of the simulator; remove it"
            ));
        }
    }
    lines
}

/// Returns the paths that the student may edit.
pub(crate) fn editable_paths(part: Part<'_>) -> Vec<String> {
    match part {
        Part::Scenario(part) => part.fence.clone(),
        Part::Answers(part) => part.questions.iter().map(|asked| asked.field.clone()).collect(),
    }
}

struct PartVerifier<'a> {
    env: &'a RunEnvironment<'a>,
    exercise: &'a Exercise,
    text: &'a str,
}

impl PartVerifier<'_> {
    fn definition_error(&self, errors: Vec<Diagnostic>) -> VerifyError {
        VerifyError::Exercise(LoadError { text: self.exercise.text.clone(), mistakes: errors })
    }

    fn exercise_tree(&self) -> Result<SyntaxTree, VerifyError> {
        SyntaxTree::parse(&self.exercise.text).map_err(|error| self.definition_error(vec![error]))
    }

    fn verify_answers(
        &self,
        part: &AnswersPart,
        tree: &SyntaxTree,
    ) -> Result<PartReport, VerifyError> {
        let exercise = self.exercise_tree()?;
        let mut parts = self.exercise.file.answers.iter();
        let nth = parts.position(|known| known.file == part.file).unwrap_or_default();
        let part_node = trial::find_part_node(&exercise, &self.exercise.text, "answers", nth);
        let part_node = part_node.unwrap_or(&exercise.root);
        let found =
            answers::check_answers(self.env, self.exercise, part, part_node, tree, self.text);
        let mut report = PartReport::new(Part::Answers(part));
        report.found = found.map_err(|errors| self.definition_error(errors))?;
        report.outcome = combine_results(&report.found, report.found.len());
        Ok(report)
    }

    fn verify_scenario(
        &self,
        part: &ScenarioPart,
        seeds: &StageSeeds<'_>,
    ) -> Result<PartReport, VerifyError> {
        let exercise = self.exercise_tree()?;
        let mut parts = self.exercise.file.scenarios.iter();
        let nth = parts.position(|known| known.file == part.file).unwrap_or_default();
        let part_node = trial::find_part_node(&exercise, &self.exercise.text, "scenarios", nth);
        let part_node = (&*self.exercise.text, part_node.unwrap_or(&exercise.root));
        let name = part.file.trim_end_matches(".ron");
        let unread = UnreadRules::of(self.env.registry, self.text, &part.fence);
        let variations = match trial::load_variations(self.env, name, &unread.text, part, part_node)
        {
            Ok(variations) => variations,
            Err(SetupError::Exercise(errors)) => return Err(self.definition_error(errors)),
            Err(SetupError::Scenario(mut error)) => {
                blame_edits(&mut error, &part.fence);
                return Ok(PartReport::refused(
                    Part::Scenario(part),
                    RejectionReason::Mistakes(error),
                ));
            }
        };
        let mut report = self.run_stages(part, &variations, seeds)?;
        unread.correct(&mut report);
        Ok(report)
    }

    /// Runs the stages until one fails. `assess` explains the rule for salted seeds.
    fn run_stages(
        &self,
        part: &ScenarioPart,
        variations: &[PerturbedScenario<'_>],
        seeds: &StageSeeds<'_>,
    ) -> Result<PartReport, VerifyError> {
        let (mut report, _) = self.run_variations(part, variations, &seeds(Stage::Visible))?;
        let next = |report: &PartReport, stage| {
            let has_passed = report.outcome == PartOutcome::Passed;
            has_passed.then(|| seeds(stage)).filter(|seeds| !seeds.is_empty())
        };
        let Some(reference) = next(&report, Stage::Reference) else { return Ok(report) };
        let (stage, expected) = self.run_variations(part, variations, &reference)?;
        report.add_stage(&format!("{} more seeds", reference.len()), stage);
        let Some(salted) = next(&report, Stage::Salted) else { return Ok(report) };
        let (_, observed) = self.run_variations(part, variations, &salted)?;
        for (variation, (tally, expected)) in variations.iter().zip(observed.iter().zip(&expected))
        {
            let Some(seed) = tally.deviating_seed(expected, &variation.claims) else { continue };
            let name = "salted seeds".to_owned();
            let says = "the answer passes the public seeds but fails far more often in other seeds";
            let says = says.to_owned();
            let stands = ClaimStatus::Broken;
            let seed = Some(seed);
            let found = vec![ClaimResult { name: name.clone(), stands, says, seed }];
            let sets = variation.overrides.to_vec();
            let name =
                if sets.is_empty() { name } else { format!("{name} and {}", variation.name) };
            report.elsewhere.push(PerturbationReport { name, sets, found });
            report.outcome = PartOutcome::Failed;
        }
        Ok(report)
    }

    fn run_variations(
        &self,
        part: &ScenarioPart,
        variations: &[PerturbedScenario<'_>],
        seeds: &[u64],
    ) -> Result<(PartReport, Vec<ClaimTally>), VerifyError> {
        let (tallies, halt) = trial::run(self.env, variations, seeds);
        if halt != WorkerStopReason::Done {
            return Err(VerifyError::Interrupted);
        }
        let mut report = PartReport::new(Part::Scenario(part));
        for (variation, tally) in variations.iter().zip(&tallies) {
            let mut found = tally.evaluate(&variation.claims);
            if variation.stress_seeds.is_some() {
                // Its few seeds need not exercise every property.
                found.retain(|found| found.stands == ClaimStatus::Broken);
            }
            if let Some((seed, error_message)) = &tally.first_error {
                let message = format!("the run with seed {seed} did not finish: {error_message}");
                let name = "panic".to_owned();
                let status = ClaimStatus::Broken;
                found.insert(
                    0,
                    ClaimResult { name, stands: status, says: message, seed: Some(*seed) },
                );
            }
            let demands = part.demands.len() + usize::from(tally.first_error.is_some());
            for witness in found.iter_mut().skip(demands) {
                if witness.stands == ClaimStatus::Broken {
                    witness.stands = ClaimStatus::Inconclusive;
                }
            }
            report.outcome = more_severe(report.outcome, combine_results(&found, demands));
            if variation.name.is_empty() {
                report.found = found;
            } else {
                found.retain(|found| found.stands != ClaimStatus::Met);
                let name = variation.name.to_owned();
                let sets = variation.overrides.to_vec();
                report.elsewhere.push(PerturbationReport { name, sets, found });
            }
        }
        Ok((report, tallies))
    }
}

/// Combines the results of assertions into an outcome. The first `demands` are requirements, and
/// the rest coverage conditions.
fn combine_results(found: &[ClaimResult], demands: usize) -> PartOutcome {
    let (demands, witnesses) = found.split_at(demands.min(found.len()));
    let any = |found: &[ClaimResult], status| found.iter().any(|one| one.stands == status);
    if witnesses.iter().any(|witness| witness.stands != ClaimStatus::Met) {
        return PartOutcome::Inconclusive;
    }
    if any(demands, ClaimStatus::Broken) {
        return PartOutcome::Failed;
    }
    if any(demands, ClaimStatus::Inconclusive) {
        PartOutcome::Inconclusive
    } else {
        PartOutcome::Passed
    }
}

/// Returns the more severe outcome. A failure outranks an inconclusive result.
fn more_severe(one: PartOutcome, other: PartOutcome) -> PartOutcome {
    let severity = |outcome| match outcome {
        PartOutcome::Passed => 0,
        PartOutcome::Inconclusive => 1,
        PartOutcome::Failed => 2,
        PartOutcome::Refused => 3,
    };
    if severity(one) < severity(other) { other } else { one }
}

/// Returns the formatted trace of the first unmet assertion's counterexample seed, if it has one.
pub fn counterexample_trace(
    env: &RunEnvironment<'_>,
    text: &str,
    report: &PartReport,
) -> Vec<String> {
    let Some((ClaimResult { seed: Some(seed), stands: ClaimStatus::Broken, .. }, sets)) =
        report.first_broken()
    else {
        return Vec::new();
    };
    let Ok(edited) = edit(&UnreadRules::of(env.registry, text, &[]).text, sets) else {
        return Vec::new();
    };
    let name = report.file.trim_end_matches(".ron");
    let Ok(plan) = load(env.registry, name, &edited) else { return Vec::new() };
    let mut lines = Vec::new();
    let mut render = || lines = failure_summary(&plan.runner().run(Seed(*seed), Recording::Full));
    // A run that panics has no trace, and the report already has its message.
    _ = (env.catch)(&mut render);
    lines
}

/// Applies edits, such as a solution or a wrong answer, to `text`.
///
/// # Errors
/// Fails if a path does not exist or a value is invalid.
pub fn apply_edits(text: &str, sets: &[(String, String)]) -> Result<String, String> {
    let edited: Result<EditedText, _> = edit(text, sets);
    edited.map(|edited| edited.text).map_err(|error| error.to_string())
}
