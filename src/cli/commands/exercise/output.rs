//! Formats the output of `exercise`: the exercise list, results and next steps.
//!
//! ```text
//!   1  Two-phase commit: the blocking window
//!   scenario.ron  A participant blocks in every seed
//!     ✔ no_blocking is violated in 100 of 100 seeds
//!     ✘ …                                     claims, then witnesses, in declaration order
//! ```
//!
//! Every ✔ or ✘ comes with text that gives the same result. A satisfied claim takes one line. A
//! failed claim shows its numbers, followed by the trace of one seed.

use super::workspace::Progress;
use crate::{
    base::text::wrap::paragraph,
    cli::support::shell,
    teaching::course::{
        claims::{ClaimResult, ClaimStatus},
        grade::part_grade,
        load::{Course, Exercise},
        verify::{PartOutcome, PartReport},
    },
};
use serde_json::{Value, json};
use std::path::Path;

pub(super) fn list(course: &Course, progress: &Progress) -> String {
    let mut text = format!("{}\n\n", course.title);
    let ids = course.exercises.iter().map(|one| &one.id);
    let ids = ids.chain(course.to_come.iter().map(|one| &one.id));
    let width = ids.map(String::len).max().unwrap_or_default();
    for exercise in &course.exercises {
        let Exercise { number, id, file, .. } = exercise;
        let mark = if progress.is_solved(id) { "✔ solved" } else { "· open  " };
        text += &format!(
            "{mark}  {number:>2}  {id:<width$}  {} ({}, {} min)\n",
            file.title,
            file.level.description().replace(": ", ", "),
            file.minutes
        );
    }
    if !course.to_come.is_empty() {
        text += "\nplanned\n";
        for one in &course.to_come {
            let number = one.number;
            let id = &one.id;
            text += &format!(
                "{:10}{number:>2}  {id:<width$}  {} (requires {})\n",
                "", one.title, one.needs
            );
        }
    }
    text
}

pub(super) fn list_json(course: &Course, progress: &Progress) -> Value {
    let exercises = course.exercises.iter().map(|one| {
        json!({
            "number": one.number, "id": one.id, "title": one.file.title,
            "level": format!("{:?}", one.file.level), "minutes": one.file.minutes,
            "points": one.points(), "solved": progress.is_solved(&one.id),
        })
    });
    let planned = course.to_come.iter().map(
        |one| json!({ "number": one.number, "id": one.id, "title": one.title, "needs": one.needs }),
    );
    json!({
        "schema": "splitbrain.course/1",
        "title": course.title,
        "exercises": exercises.collect::<Vec<_>>(),
        "to_come": planned.collect::<Vec<_>>(),
    })
}

pub(super) fn title(exercise: &Exercise) -> String {
    format!("{}  {}\n", exercise.number, exercise.file.title)
}

/// Formats the result of one exercise part.
pub(super) fn report(report: &PartReport, path: &Path) -> String {
    let label = report.outcome.word();
    let mut text = format!("\n{}: {label}\n  {}\n", report.file, report.goal);
    for line in report.feedback() {
        text += &format!("  {} {}\n", line.mark(), line.message);
    }
    if let Some(note) = report.note() {
        text += &format!("  {note}\n");
    }
    if let Some((ClaimResult { seed: Some(seed), .. }, sets)) = report.first_broken() {
        let path = shell::shell_path(path);
        text += &format!("\n  reproduce: splitbrain run {path} --seed {seed}");
        text += &shell::set_flags(sets);
        text += "\n";
    }
    text
}

/// Formats one line for each part that follows the first failed one.
pub(super) fn remaining_parts(reports: &[PartReport]) -> String {
    let mut text = String::new();
    for report in reports {
        let (_, outcome, message) = part_grade(&[report.clone(), report.clone()]);
        text += &format!("\n{}: {}: {message}\n", report.file, outcome.word());
    }
    text
}

pub(super) fn indent_trace(lines: &[String]) -> String {
    lines.iter().map(|line| format!("        {line}\n")).collect()
}

pub(super) fn next_hint(exercise: &Exercise, read: usize) -> String {
    let id = &exercise.id;
    let all = exercise.file.hints.len();
    format!("\nnext  splitbrain exercise hint {id}      {read} of {all} hints read\n")
}

/// Formats the takeaway of a solved exercise and points to the next one.
pub(super) fn solved(exercise: &Exercise, next_unsolved: Option<&Exercise>) -> String {
    let mut text = "\nsolved\n".to_owned();
    if !exercise.file.aha.is_empty() {
        text += &format!("{}\n", paragraph(&exercise.file.aha, "  "));
    }
    text += &match next_unsolved {
        Some(next) => format!("\nnext  {}/task.md: {}\n", next.folder, next.file.title),
        None => "\nAll exercises are solved.\n".to_owned(),
    };
    text
}

pub(super) fn verify_json(exercise: &Exercise, reports: &[PartReport]) -> Value {
    let found = |found: &ClaimResult, variant: &str| {
        json!({
            "claim": found.name, "stands": found.stands == ClaimStatus::Met, "says": found.says,
            "seed": found.seed.map(|seed| seed.to_string()), "with": variant,
        })
    };
    let parts = reports.iter().map(|report| {
        let base = report.found.iter().map(|one| found(one, ""));
        let variants = report.elsewhere.iter();
        let in_variants = variants.flat_map(|at| at.found.iter().map(|one| found(one, &at.name)));
        json!({
            "file": report.file, "outcome": report.outcome.word(),
            "found": base.chain(in_variants).collect::<Vec<_>>(),
        })
    });
    json!({
        "schema": "splitbrain.verify/1", "id": exercise.id,
        "solved": reports.iter().all(|report| report.outcome == PartOutcome::Passed),
        "parts": parts.collect::<Vec<_>>(),
    })
}
