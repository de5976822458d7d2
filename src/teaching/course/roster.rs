//! Formats the grades of several submissions, with one row per submission.
//!
//! ```text
//!   submission  points   reason
//!   ada         10 of 10
//!   bob          0 of 10  01_two_phase_blocking/scenario.ron: line 8: unknown variant `Bfore`
//!   eve          0 of 10  01_two_phase_blocking/scenario.ron: no_blocking is violated in 10 of …
//! ```
//!
//! A submission's name is the name of its folder, which a student may have chosen, so every format
//! escapes it. An error means that a file could not be run; a wrong answer is a failure.

use super::{
    grade::{ExerciseGrade, as_json, junit_of_submissions, part_grade, total},
    load::Course,
    verify::PartOutcome,
};
use crate::{
    base::text::{plural::plural, sanitize::sanitize},
    report::{
        charts::cell as csv_cell,
        text::{display_width, pad},
    },
};
use serde_json::{Value, json};

/// The grades of one submission.
pub(crate) struct SubmissionGrade<'a> {
    pub(crate) name: String,
    /// The reason why the folder as a whole could not be graded.
    pub(crate) folder_error: Option<String>,
    pub(crate) exercises: Vec<ExerciseGrade<'a>>,
}

impl SubmissionGrade<'_> {
    /// Returns the folder's error, or else that of the first rejected or ungraded file.
    fn error(&self) -> Option<String> {
        let file_error = |graded: &ExerciseGrade<'_>| {
            graded.parts.iter().find_map(|reports| {
                let (_, outcome, message) = part_grade(reports);
                (outcome == PartOutcome::Refused || reports[0].is_open())
                    .then(|| format!("{}: {message}", graded.exercise.path(&reports[0].file)))
            })
        };
        self.folder_error.clone().or_else(|| self.exercises.iter().find_map(file_error))
    }

    /// Explains the first file that was run and earned no points, and counts the others.
    fn failure(&self) -> Option<String> {
        let mut failures = self.exercises.iter().flat_map(|graded| {
            graded.parts.iter().filter_map(move |reports| {
                let (_, outcome, message) = part_grade(reports);
                let is_wrong = !matches!(outcome, PartOutcome::Passed | PartOutcome::Refused);
                (is_wrong && !reports[0].is_open())
                    .then(|| format!("{}: {message}", graded.exercise.path(&reports[0].file)))
            })
        });
        let first = failures.next().filter(|_| self.folder_error.is_none())?;
        Some(match failures.count() {
            0 => first,
            others => format!("{first} (and {})", plural(others, "other failed file")),
        })
    }

    /// Returns the error, or else the failure. Empty for a submission with all points.
    fn reason(&self) -> String {
        self.error().or_else(|| self.failure()).unwrap_or_default()
    }

    /// Returns the JSON of a single submission, with `name` and `error` added.
    pub(crate) fn json(&self, course: &Course) -> Value {
        let mut object = as_json(course, &self.exercises);
        object["name"] = json!(self.name);
        object["error"] = json!(self.error());
        object
    }
}

/// Renders a table for the terminal.
pub(crate) fn table(rows: &[SubmissionGrade<'_>]) -> String {
    let mut cells = vec![["submission", "points", "reason"].map(str::to_owned)];
    for row in rows {
        let (score, score_max) = total(&row.exercises);
        let reason = sanitize(&row.reason());
        cells.push([sanitize(&row.name), format!("{score} of {score_max}"), reason]);
    }
    let width = |column: usize| cells.iter().map(|row| display_width(&row[column])).max();
    let name_width = width(0).unwrap_or(0);
    let points_width = width(1).unwrap_or(0);
    let mut text = String::new();
    for [name, points, reason] in &cells {
        let name = pad(name, name_width);
        text += format!("{name}  {points:>points_width$}  {reason}").trim_end();
        text.push('\n');
    }
    text
}

/// Renders all submissions as one JSON object.
pub(crate) fn json(course: &Course, rows: &[SubmissionGrade<'_>]) -> Value {
    let submissions: Vec<Value> = rows.iter().map(|row| row.json(course)).collect();
    json!({ "schema": "splitbrain.grades/1", "course": course.title, "submissions": submissions })
}

/// Renders CSV with one column of points per exercise.
pub(crate) fn csv(rows: &[SubmissionGrade<'_>]) -> String {
    let mut text = "submission,score,max_score".to_owned();
    for graded in rows.iter().take(1).flat_map(|row| &row.exercises) {
        text += &format!(",{}", csv_cell(&graded.exercise.id));
    }
    text += ",error,failure\n";
    for row in rows {
        let (score, score_max) = total(&row.exercises);
        text += &format!("{},{score},{score_max}", text_cell(&row.name));
        for graded in &row.exercises {
            text += &format!(",{}", graded.score());
        }
        let [error, failure] = [row.error(), row.failure()].map(Option::unwrap_or_default);
        text += &format!(",{},{}\n", text_cell(&error), text_cell(&failure));
    }
    text
}

/// Escapes a CSV cell that is never a signed quantity: a spreadsheet would evaluate `-A1`.
fn text_cell(text: &str) -> String {
    if text.starts_with(['+', '-']) { csv_cell(&format!("'{text}")) } else { csv_cell(text) }
}

/// Renders JUnit XML with one suite per submission and exercise.
pub(crate) fn junit(course: &Course, rows: &[SubmissionGrade<'_>]) -> String {
    let prefixed = rows.iter().map(|row| (format!("{}/", row.name), &row.exercises[..]));
    junit_of_submissions(course, &prefixed.collect::<Vec<_>>())
}

/// Renders Gradescope's `results.json` with one test per submission. Gradescope grades one student
/// per file, so only the first submission scores: uploading copies must not add up points.
pub(crate) fn gradescope(rows: &[SubmissionGrade<'_>]) -> Value {
    let test = |row: &SubmissionGrade<'_>| {
        let (score, score_max) = total(&row.exercises);
        json!({
            "name": row.name,
            "score": score,
            "max_score": score_max,
            "status": if score == score_max { "passed" } else { "failed" },
            "output": row.reason(),
            "output_format": "text",
            "visibility": "visible",
        })
    };
    json!({
        "score": rows.first().map_or(0, |row| total(&row.exercises).0),
        "output": "each subfolder was graded as a submission; the total score is that of the first",
        "tests": rows.iter().map(test).collect::<Vec<_>>(),
    })
}
