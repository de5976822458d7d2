//! The requests of the exercise view: the built-in course, and the verification of a student's files.
//!
//! ```text
//!   exercises ──▶ titles          exercise ──▶ task · hints · starter files · questions
//!   editable: a file's text ──▶ the settings within its fence
//!   verify:   a file's text ──assess──▶ points · feedback · failing runs
//! ```
//!
//! The page keeps the student's texts, and changes them with `edit`. It hides
//! the hints until they are asked for, but nothing in the built-in course is secret.

use super::{
    Backend, SeedText,
    run::diagnostic,
    settings::{paragraph, settings},
};
use crate::{
    base::ids::Seed,
    base::text::{encoding::normalize_spaces, source::SyntaxTree},
    engine::sim::cancel::{CANCELLED_MESSAGE, has_stopped},
    scenario::load::{LoadError, rewrite},
    search::sweep::SequentialExecutor,
    teaching::course::{
        assess::{assess, run_count},
        claims::ClaimStatus,
        feedback::FeedbackLine,
        load::{Course, Exercise, built_in},
        model::{AnswerRule, Part, Question},
        trial::RunEnvironment,
        verify::{RejectionReason, VerifyError, editable_paths},
    },
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};

const DIAGNOSTICS_MAX: usize = 20;

const TIME_LIMIT_MESSAGE: &str = "verification exceeded the time limit: start `splitbrain play` \
                                  with a longer `--time-limit`, or use `splitbrain exercise verify`";

/// A student's text for one file of an exercise.
#[derive(Deserialize)]
pub(super) struct PartRequest {
    id: String,
    file: String,
    text: String,
}

fn course() -> Result<Course, String> {
    Course::read(&built_in()).map_err(|error| format!("{} is invalid", error.file))
}

fn find<'c>(course: &'c Course, id: &str) -> Result<&'c Exercise, String> {
    course.find(id).ok_or_else(|| format!("there is no exercise `{id}`"))
}

impl PartRequest {
    fn part<'c>(&self, exercise: &'c Exercise) -> Result<Part<'c>, String> {
        let part = exercise.file.parts().find(|part| part.file() == self.file);
        part.ok_or_else(|| format!("`{}` is not a file to edit in {}", self.file, exercise.id))
    }
}

pub(super) fn list() -> Result<Value, String> {
    let listing =
        |one: &Exercise| json!({ "id": one.id, "number": one.number, "title": one.file.title });
    Ok(Value::Array(course()?.exercises.iter().map(listing).collect()))
}

pub(super) fn open(id: &str) -> Result<Value, String> {
    let course = course()?;
    let exercise = find(&course, id)?;
    let part = |part: Part<'_>| {
        let questions = match part {
            Part::Answers(part) => &part.questions[..],
            Part::Scenario(_) => &[],
        };
        let starter = exercise.start(part.file());
        let questions: Vec<Value> = questions.iter().map(|one| question(one, starter)).collect();
        json!({
            "file": part.file(), "goal": part.goal(), "points": part.points(),
            "fence": editable_paths(part), "questions": questions,
        })
    };
    let is_scenario = |text: &str| {
        SyntaxTree::parse(text).is_ok_and(|tree| tree.root.name(text) == Some("Scenario"))
    };
    let scenarios = exercise.files.iter().filter(|(_, text)| is_scenario(text));
    let file = &exercise.file;
    Ok(json!({
        "id": exercise.id,
        "number": exercise.number,
        "level": file.level.description(),
        "minutes": file.minutes,
        "files": exercise.files,
        "scenarios": scenarios.map(|(name, _)| name).collect::<Vec<_>>(),
        "parts": file.parts().map(part).collect::<Vec<_>>(),
        "hints": file.hints,
        "debrief": file.aha,
    }))
}

/// Describes a question. The comment above its field is fuller than `asks`, so it is preferred.
fn question(question: &Question, starter: &str) -> Value {
    let field = SyntaxTree::parse(starter).ok().and_then(|tree| {
        tree.root
            .fields()
            .iter()
            .find(|one| one.name(starter) == question.field)
            .map(|one| one.name)
    });
    let above = field.map_or("", |name| starter[..name.start].trim_end());
    let comment = above.lines().rev().map_while(|line| line.trim_start().strip_prefix("//"));
    let comment = comment.fold(String::new(), |below, line| format!("{line} {below}"));
    let choices = match &question.right {
        AnswerRule::Word { of, .. } => &of[..],
        AnswerRule::Seed { .. } | AnswerRule::Measured { .. } => &[],
    };
    let asks = paragraph(if comment.is_empty() { &question.asks } else { &comment });
    json!({ "field": question.field, "asks": asks, "choices": choices })
}

/// Returns the settings that the student may change, and the errors of the text. A path that has no
/// schema, such as an answer or a handler, is one setting in scenario syntax.
pub(super) fn editable(backend: &Backend<'_>, request: &PartRequest) -> Result<Value, String> {
    let course = course()?;
    let text = &request.text;
    let part = request.part(find(&course, &request.id)?)?;
    let tree = match SyntaxTree::parse(text) {
        Ok(tree) => tree,
        Err(error) => {
            return Ok(json!({ "settings": [], "diagnostics": [diagnostic(text, &error)] }));
        }
    };
    let (described, diagnostics) = match part {
        Part::Answers(_) => (Vec::new(), Vec::new()),
        Part::Scenario(_) => match backend.load(&request.id, text) {
            Ok(plan) => (settings(backend.registry, &plan), Vec::new()),
            Err(error) => (Vec::new(), diagnostics(&error)),
        },
    };
    let mut all = Vec::new();
    for path in editable_paths(part) {
        let count_before = all.len();
        let within = described.iter().filter(|setting| {
            let rest = setting.path.strip_prefix(&path);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        });
        for setting in within {
            let mut control = json!(setting);
            // The omitted variant may be the answer, so the value is typed instead.
            if setting.omits_choices {
                control["kind"] = json!("ron");
            }
            all.push(control);
        }
        if all.len() == count_before {
            let node = tree.find(text, &path).ok();
            all.push(json!({
                "path": path, "kind": "ron", "description": "", "written": node.is_some(),
                "value": node.map_or("", |node| node.text(text)),
            }));
        }
    }
    Ok(json!({ "settings": all, "diagnostics": diagnostics }))
}

fn diagnostics(LoadError { text, mistakes }: &LoadError) -> Vec<Value> {
    mistakes.iter().take(DIAGNOSTICS_MAX).map(|one| diagnostic(text, one)).collect()
}

/// Verifies one file, as `exercise verify` does.
pub(super) fn verify(backend: &Backend<'_>, request: &PartRequest) -> Result<Value, String> {
    let course = course()?;
    let exercise = find(&course, &request.id)?;
    let part = request.part(exercise)?;
    let text = normalize_spaces(&request.text);
    let Backend { registry, catch, on_progress, .. } = *backend;
    let runs = AtomicU64::new(0);
    let runs_max = run_count(part);
    // Every run passes through the panic catcher. After a cancellation, it skips the remaining ones.
    let catch = move |work: &mut dyn FnMut()| {
        if has_stopped() {
            return Err(CANCELLED_MESSAGE.to_owned());
        }
        on_progress(runs.fetch_add(1, Ordering::Relaxed).min(runs_max), runs_max);
        catch(work)
    };
    let environment = RunEnvironment { registry, workers: &SequentialExecutor, catch: &catch };
    let report = match assess(&environment, exercise, part, &text, None) {
        Ok(report) if !has_stopped() => report,
        Ok(_) | Err(VerifyError::Interrupted) => return Err(TIME_LIMIT_MESSAGE.to_owned()),
        Err(VerifyError::Exercise(error)) => {
            let cause = &error.mistakes[0].message;
            return Err(format!("the exercise cannot be run on this file: {cause}"));
        }
    };
    let line = |line: &FeedbackLine<'_>| {
        let run = line.counterexample.and_then(|(seed, overrides)| {
            Some(json!({ "seed": SeedText(Seed(seed)), "text": rewrite(&text, overrides).ok()? }))
        });
        let is_met = line.status == ClaimStatus::Met;
        json!({ "mark": line.mark(), "met": is_met, "message": line.message, "run": run })
    };
    let diagnostics = match &report.refusal {
        Some(RejectionReason::Mistakes(error)) => diagnostics(error),
        Some(RejectionReason::Fence(_)) | None => Vec::new(),
    };
    Ok(json!({
        "outcome": report.outcome.word(),
        "score": report.score(),
        "lines": report.feedback().iter().map(line).collect::<Vec<_>>(),
        "note": report.note(),
        "diagnostics": diagnostics,
    }))
}
