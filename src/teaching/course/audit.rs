//! Tests the exercises themselves: starter files and wrong answers must fail, solutions must pass.
//!
//! ```text
//!   starter file          visible seeds                fails the declared claim
//!   solution              all three sets of seeds      passes, with permitted edits only
//!   each wrong answer     visible seeds                fails the declared claim
//!   task and hints                                     a title, three hints
//! ```
//!
//! This catches exercises that are trivial, unsolvable, or accept a common misconception.

use super::{
    assess::REFERENCE_SEEDS,
    claims::ClaimStatus,
    load::{Course, Exercise},
    model::{Part, WrongAnswer},
    trial::RunEnvironment,
    verify::{PartOutcome, PartReport, RejectionReason, Seeds, VerifyError, apply_edits, verify},
};

/// The required number of hints: where to look, the idea, and the edit to make.
const HINTS: usize = 3;

/// The result of auditing one exercise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// One message per passed test.
    pub good: Vec<String>,
    /// One message per failed test.
    pub bad: Vec<String>,
}

/// Returns course-wide errors: duplicate numbers, and existing exercises listed as planned.
pub fn audit_course(course: &Course) -> Vec<String> {
    let mut errors = Vec::new();
    for pair in course.exercises.windows(2) {
        if pair[0].number == pair[1].number {
            errors.push(format!("{} and {} have the same number", pair[0].folder, pair[1].folder));
        }
    }
    for planned in &course.to_come {
        if course.exercises.iter().any(|done| done.id == planned.id) {
            errors.push(format!("{} exists but is still listed as planned", planned.id));
        }
    }
    errors
}

/// Audits an exercise. `held_out` is the salt and the number of held-out seeds.
///
/// # Errors
/// Fails if the exercise definition is invalid or the audit is interrupted.
pub fn audit(
    env: &RunEnvironment<'_>,
    exercise: &Exercise,
    held_out: (&str, u64),
) -> Result<Audit, VerifyError> {
    let mut audit = Audit::default();
    let hints = exercise.file.hints.len();
    audit.record(hints == HINTS, format!("the exercise has {hints} of {HINTS} hints"));
    audit.record(exercise.start("task.md").starts_with("# "), "the task has a title".to_owned());
    audit.record(
        exercise.file.parts().next().is_some(),
        "the exercise has at least one part".to_owned(),
    );
    for part in exercise.file.parts() {
        let auditor = Auditor { env, exercise, part, held_out };
        auditor.check_starter(&mut audit)?;
        auditor.check_solution(&mut audit)?;
        audit.record(
            !part.wrong().is_empty(),
            format!("{}: `wrong` must list at least one answer", part.file()),
        );
        for wrong in part.wrong() {
            auditor.check_wrong_answer(wrong, &mut audit)?;
        }
    }
    Ok(audit)
}

impl Audit {
    fn record(&mut self, has_passed: bool, line: String) {
        if has_passed { self.good.push(line) } else { self.bad.push(line) }
    }
}

struct Auditor<'a> {
    env: &'a RunEnvironment<'a>,
    exercise: &'a Exercise,
    part: Part<'a>,
    held_out: (&'a str, u64),
}

impl Auditor<'_> {
    fn verify(&self, text: &str, seeds: Seeds<'_>) -> Result<PartReport, VerifyError> {
        verify(self.env, self.exercise, (self.part, text), seeds)
    }

    fn check_starter(&self, audit: &mut Audit) -> Result<(), VerifyError> {
        let text = self.exercise.start(self.part.file());
        let report = self.verify(text, Seeds::Visible)?;
        let file = self.part.file();
        Self::must_fail(
            &format!("{file}: the starter file"),
            &report,
            self.part.start_fails(),
            audit,
        );
        Ok(())
    }

    fn check_solution(&self, audit: &mut Audit) -> Result<(), VerifyError> {
        let file = self.part.file();
        let text = match apply_edits(self.exercise.start(file), self.part.solution()) {
            Ok(text) => text,
            Err(error) => {
                audit.bad.push(format!("{file}: the solution cannot be applied: {error}"));
                return Ok(());
            }
        };
        let (salt, count) = self.held_out;
        let all = [
            ("the visible seeds", Seeds::Visible),
            ("the reference seeds", REFERENCE_SEEDS),
            ("the salted seeds", Seeds::HeldOut { salt, count }),
        ];
        for (name, seeds) in all {
            let report = self.verify(&text, seeds)?;
            let passed = report.outcome == PartOutcome::Passed;
            let line = if passed {
                format!("{file}: the solution passes {name}")
            } else {
                format!("{file}: the solution must pass {name}; result: {}", summarize(&report))
            };
            audit.record(passed, line);
        }
        Ok(())
    }

    fn check_wrong_answer(
        &self,
        wrong: &WrongAnswer,
        audit: &mut Audit,
    ) -> Result<(), VerifyError> {
        let file = self.part.file();
        match apply_edits(self.exercise.start(file), &wrong.set) {
            Ok(text) => {
                let report = self.verify(&text, Seeds::Visible)?;
                let label = format!("{file}: `{}`", wrong.name);
                Self::must_fail(&label, &report, &wrong.fails, audit);
            }
            Err(error) => audit.bad.push(format!("{file}: `{}`: {error}", wrong.name)),
        }
        Ok(())
    }

    /// Requires that `report` does not pass and that `claim` is among its unmet assertions.
    fn must_fail(label: &str, report: &PartReport, claim: &str, audit: &mut Audit) {
        let unperturbed = report.found.iter();
        let perturbed = report.elsewhere.iter().flat_map(|one| &one.found);
        let mut unmet = unperturbed
            .chain(perturbed)
            .filter(|result| result.stands != ClaimStatus::Met && result.name == claim);
        let was_run = matches!(report.outcome, PartOutcome::Failed | PartOutcome::Inconclusive);
        match unmet.next() {
            Some(result) if was_run => {
                audit.good.push(format!("{label} fails as expected: {}", result.says));
            }
            _ => {
                let reason = summarize(report);
                audit.bad.push(format!(
                    "{label} must fail on {claim} in the visible seeds; result: {reason}"
                ));
            }
        }
    }
}

/// Summarizes a report in one line.
fn summarize(report: &PartReport) -> String {
    let outcome = report.outcome.word();
    match (&report.refusal, report.first_broken()) {
        (Some(RejectionReason::Fence(lines)), _) => format!("{outcome}: {}", lines.join("; ")),
        (Some(RejectionReason::Mistakes(error)), _) => {
            format!("{outcome}: {}", error.mistakes[0].message)
        }
        (None, Some(_)) => format!("{outcome}: {}", report.reason()),
        (None, None) => outcome.to_owned(),
    }
}
