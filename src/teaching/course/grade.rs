//! Computes grades and exports them for autograders.
//!
//! ```text
//!   report of a part ──▶ points, reason, command that reproduces it ──▶ JSON · JUnit · Gradescope
//! ```
//!
//! Each part earns all its points or none, independently of the other parts. An ungraded part
//! scores zero but is not a failure. Grading is deterministic: the same submission yields the same
//! bytes on every machine. The salt is omitted from the output, since students can read it.

use super::{
    load::{Course, Exercise},
    verify::{PartOutcome, PartReport, RejectionReason, ungraded_report},
};
use crate::{
    base::text::{
        diagnostic::position,
        xml::{XmlPlace, escape_xml},
    },
    scenario::load::LoadError,
    search::summary::{override_flag, program_flags, shell_quote, shell_quote_path},
};
use serde_json::{Value, json};
use std::fmt::Write;

/// The grading results of one exercise.
pub struct ExerciseGrade<'a> {
    /// The exercise.
    pub exercise: &'a Exercise,
    /// For each part, the reports for the visible and the held-out seeds.
    pub parts: Vec<[PartReport; 2]>,
}

/// Returns a part's score, outcome and a one-line explanation.
pub fn part_grade([visible, held_out]: &[PartReport; 2]) -> (u32, PartOutcome, String) {
    let decisive = if visible.outcome == PartOutcome::Passed { held_out } else { visible };
    (decisive.score(), decisive.outcome, decisive.reason())
}

impl PartReport {
    /// Explains the outcome in one line: the first unmet claim, the refusal, or else the goal.
    pub(crate) fn reason(&self) -> String {
        match self.first_broken() {
            Some((result, [])) => result.says.clone(),
            Some((result, sets)) => {
                let mut failed = self.elsewhere.iter().filter(|one| one.found.contains(result));
                let variation = failed.find(|one| one.sets == sets);
                let name = &variation.expect("overrides belong to a variation").name;
                format!("{} (with {name})", result.says)
            }
            None => match &self.refusal {
                Some(RejectionReason::Mistakes(error)) => first_error(error),
                Some(RejectionReason::Fence(lines)) => lines.join("; "),
                None => self.goal.clone(),
            },
        }
    }
}

/// Returns a command that reproduces a part's failure when run in the student's course folder.
/// A wrong prediction, a rejected file or a metric over all seeds has no single failing seed.
pub(crate) fn reproduce_command(exercise: &Exercise, reports: &[PartReport; 2]) -> Option<String> {
    let failed = reports.iter().find(|one| one.outcome != PartOutcome::Passed)?;
    let seed = failed.first_broken().and_then(|(result, sets)| Some((result.seed?, sets)));
    let Some((seed, sets)) = seed else {
        return (!failed.is_open()).then(|| match exercise.is_lab() {
            true => format!("splitbrain sweep {}{}", failed.file, program_flags()),
            false => format!("splitbrain exercise verify {}", shell_quote(&exercise.id)),
        });
    };
    let path = shell_quote_path(&exercise.path(&failed.file));
    let flags: String = sets.iter().map(|set| override_flag("--set", set)).collect();
    Some(format!("splitbrain run {path} --seed {seed}{flags}{}", program_flags()))
}

/// Returns a part's explanation, followed by the command that reproduces a failure.
fn feedback(exercise: &Exercise, reports: &[PartReport; 2]) -> String {
    let (_, _, message) = part_grade(reports);
    match reproduce_command(exercise, reports) {
        Some(command) => format!("{message}\nreproduce: {command}"),
        None => message,
    }
}

fn first_error(LoadError { text, mistakes: errors }: &LoadError) -> String {
    let Some(first) = errors.first() else { return "the file is invalid".to_owned() };
    let (line, _) = position(text, first.span.start);
    if text.is_empty() { first.message.clone() } else { format!("line {line}: {}", first.message) }
}

impl<'a> ExerciseGrade<'a> {
    /// Creates a grade in which all parts are ungraded.
    pub fn open(exercise: &'a Exercise) -> Self {
        let parts = exercise.file.parts().map(ungraded_report);
        Self { exercise, parts: parts.map(|part| [part.clone(), part]).collect() }
    }

    /// Returns the number of ungraded parts.
    pub fn open_parts(&self) -> usize {
        self.parts.iter().filter(|[visible, _]| visible.is_open()).count()
    }

    /// Returns the points earned.
    pub fn score(&self) -> u32 {
        self.parts.iter().map(|part| part_grade(part).0).sum()
    }
}

/// Returns the points earned and the maximum.
pub fn total(graded: &[ExerciseGrade<'_>]) -> (u32, u32) {
    let score = graded.iter().map(ExerciseGrade::score).sum();
    (score, graded.iter().map(|one| one.exercise.points()).sum())
}

/// Renders the grades as JSON.
pub fn as_json(course: &Course, graded: &[ExerciseGrade<'_>]) -> Value {
    let (score, score_max) = total(graded);
    let exercises: Vec<Value> = graded.iter().map(exercise_json).collect();
    json!({
        "schema": "splitbrain.grade/1",
        "course": course.title,
        "score": score,
        "max_score": score_max,
        "exercises": exercises,
    })
}

fn exercise_json(graded: &ExerciseGrade<'_>) -> Value {
    let ExerciseGrade { exercise, parts } = graded;
    let part = |reports: &[PartReport; 2]| {
        let (score, outcome, message) = part_grade(reports);
        let [visible, _] = reports;
        json!({
            "file": visible.file,
            "goal": visible.goal,
            "score": score,
            "max_score": visible.points,
            "outcome": outcome.word(),
            "graded": !visible.is_open(),
            "says": message,
            "reproduce": reproduce_command(exercise, reports),
        })
    };
    let parts: Vec<Value> = parts.iter().map(part).collect();
    json!({
        "id": exercise.id,
        "number": exercise.number,
        "title": exercise.file.title,
        "score": graded.score(),
        "max_score": exercise.points(),
        "parts": parts,
    })
}

/// Renders the grades as Gradescope's `results.json`.
pub fn as_gradescope(graded: &[ExerciseGrade<'_>]) -> Value {
    let mut tests = Vec::new();
    for ExerciseGrade { exercise, parts } in graded {
        for (number, reports) in parts.iter().enumerate() {
            let (score, outcome, _) = part_grade(reports);
            let [visible, _] = reports;
            tests.push(json!({
                "name": format!("{}: {}", exercise.file.title, visible.goal),
                "number": format!("{}.{}", exercise.number, number + 1),
                "score": score,
                "max_score": visible.points,
                "status": if outcome == PartOutcome::Passed { "passed" } else { "failed" },
                "output": feedback(exercise, reports),
                "output_format": "text",
                "visibility": "visible",
            }));
        }
    }
    let all = tests.len();
    let mut file = json!({ "score": total(graded).0, "tests": tests });
    let ungraded: usize = graded.iter().map(ExerciseGrade::open_parts).sum();
    if ungraded > 0 {
        file["output"] = json!(format!(
            "grading was interrupted or timed out: {ungraded} of {all} parts are not graded"
        ));
    }
    file
}

/// Renders a Gradescope result with zero points and the reason why grading failed.
pub fn without_grade(reason: &str) -> Value {
    json!({ "score": 0, "output": reason, "tests": [] })
}

/// Renders the grades as JUnit XML, with one suite per exercise and one case per part.
pub fn as_junit(course: &Course, graded: &[ExerciseGrade<'_>]) -> String {
    junit_of_submissions(course, &[(String::new(), graded)])
}

/// Renders the grades of several submissions, each with a prefix for the names of its suites.
pub(super) fn junit_of_submissions(
    course: &Course,
    submissions: &[(String, &[ExerciseGrade<'_>])],
) -> String {
    let suites = submissions.iter();
    let suites = suites.flat_map(|(prefix, graded)| graded.iter().map(move |one| (prefix, one)));
    let failed = |graded: &ExerciseGrade<'_>| {
        let graded_parts = graded.parts.iter().filter(|[visible, _]| !visible.is_open());
        graded_parts.filter(|part| part_grade(part).1 != PartOutcome::Passed).count()
    };
    let (tests, failures): (usize, usize) =
        suites.clone().fold((0, 0), |(tests, failures), (_, one)| {
            (tests + one.parts.len(), failures + failed(one))
        });
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let name = attribute(&course.title);
    _ = writeln!(xml, "<testsuites name=\"{name}\" tests=\"{tests}\" failures=\"{failures}\">");
    for (prefix, one) in suites {
        let id = attribute(&format!("{prefix}{}", one.exercise.id));
        let tests = one.parts.len();
        let failures = failed(one);
        _ = writeln!(xml, "  <testsuite name=\"{id}\" tests=\"{tests}\" failures=\"{failures}\">");
        for reports in &one.parts {
            let outcome = part_grade(reports).1;
            let message = feedback(one.exercise, reports);
            let case = format!("name=\"{}\" classname=\"{id}\"", attribute(&reports[0].file));
            if outcome == PartOutcome::Passed {
                _ = writeln!(xml, "    <testcase {case}/>");
            } else if reports[0].is_open() {
                let skipped = format!("<skipped message=\"{}\"/>", attribute(&message));
                _ = writeln!(xml, "    <testcase {case}>\n      {skipped}\n    </testcase>");
            } else {
                let outcome_name = outcome.word();
                let message = attribute(&message);
                _ = writeln!(
                    xml,
                    "    <testcase {case}>\n      <failure type=\"{outcome_name}\" message=\"{message}\"/>\n    \
                     </testcase>"
                );
            }
        }
        xml.push_str("  </testsuite>\n");
    }
    xml + "</testsuites>\n"
}

/// Escapes text for an XML attribute, and drops characters that XML does not allow.
fn attribute(text: &str) -> String {
    let allowed = |c: &char| !c.is_control() && !matches!(c, '\u{FFFE}' | '\u{FFFF}');
    let line: String = text.replace('\n', " ").chars().filter(allowed).collect();
    escape_xml(&line, XmlPlace::Attribute)
}

#[cfg(test)]
mod tests {
    use super::attribute;

    #[test]
    fn special_characters_are_escaped_or_dropped() {
        assert_eq!(attribute("a<b> & \"c\"\u{1b}[1m\n"), "a&lt;b&gt; &amp; &quot;c&quot;[1m ");
    }
}
