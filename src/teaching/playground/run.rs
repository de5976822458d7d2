//! The `run` request: everything that the page shows of one run.
//!
//! ```text
//!   text, seed ──▶ diagnostics │ hash · verdicts · the report's data · faults · settings
//! ```
//!
//! A report embeds every node's state after every step, which takes seconds in a long run. Here a
//! state is computed only when the user looks at it, in `cards.rs`.

use super::{
    Backend, Subject,
    cards::{Cards, cards_after},
    faults::faults,
    settings,
    story::{failure, requests_of, story_of},
};
use crate::{
    base::{
        text::diagnostic::{Diagnostic, Severity, position},
        time::Time,
    },
    checkers::{CheckResult, Citation, Verdict},
    engine::sim::runner::StopReason,
    report::{
        architecture::outline,
        highlights::{Highlight, highlights},
        page::{PageOptions, ViewerData},
        panic::with_panic,
        story::Story,
    },
    scenario::{
        accounting::{NotApplicable, never_fired},
        plan::{ExpectationResult, Plan},
        run::Run,
    },
    search::shrink::CapturedRun,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The default number of events that a response has in detail.
const DETAILED_EVENTS_DEFAULT: usize = 20_000;
const DIAGNOSTICS_MAX: usize = 100;

#[derive(Deserialize)]
pub(super) struct RunRequest {
    #[serde(flatten)]
    subject: Subject,
    detailed_events: Option<usize>,
    /// The time in nanoseconds at which the detailed events start.
    from: Option<u64>,
    /// The time in nanoseconds whose cards the response includes, which saves the page a request.
    cards_at: Option<u64>,
    #[serde(default)]
    charts: bool,
}

#[derive(Serialize)]
struct RunResponse<'a> {
    diagnostics: Vec<Value>,
    /// The number of diagnostics beyond [`DIAGNOSTICS_MAX`].
    omitted: usize,
    run: Option<RunDetails<'a>>,
}

#[derive(Serialize)]
struct RunDetails<'a> {
    #[serde(flatten)]
    summary: Value,
    /// Not a `Value`, which would allocate for every number.
    page: ViewerData<'a>,
    /// Absent if they are not requested, or if their rerun fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    cards: Option<Cards>,
}

pub(super) fn run(backend: &Backend<'_>, request: &RunRequest) -> Result<String, String> {
    let Subject { name, text, seed } = &request.subject;
    let respond = |diagnostics: &[Diagnostic], run: Option<RunDetails<'_>>| {
        let (shown, omitted) = diagnostics.split_at(diagnostics.len().min(DIAGNOSTICS_MAX));
        let diagnostics = shown.iter().map(|one| diagnostic(text, one)).collect();
        let response = RunResponse { diagnostics, omitted: omitted.len(), run };
        serde_json::to_string(&response).map_err(|error| error.to_string())
    };
    let plan = match backend.load(name, text) {
        Ok(plan) => plan,
        Err(error) => return respond(&error.mistakes, None),
    };
    let run = match backend.record(&plan, seed.0)? {
        CapturedRun { run, panic: Some(panic) } => with_panic(run, &panic),
        CapturedRun { run, panic: None } => run,
    };
    let events_max = request.detailed_events.unwrap_or(DETAILED_EVENTS_DEFAULT).max(1);
    let options = PageOptions { events_max, ..PageOptions::default() };
    let mut page = ViewerData::brief(&run, &plan, &options, request.from.map(Time::from_nanos));
    if request.charts {
        page.add_charts(&run, &plan);
    }
    let as_written = |warning: &Diagnostic| {
        warning.before_edits(&plan.text, text).unwrap_or_else(|| warning.clone())
    };
    let warnings: Vec<_> = plan.warnings.iter().map(as_written).collect();
    let story = story_of(&run);
    let summary = summary(backend, &plan, &run, story.as_ref());
    let requests = story.as_ref().map(requests_of).unwrap_or_default();
    let cards = request.cards_at.and_then(|at| {
        let happened = run.entries.partition_point(|entry| entry.at <= Time::from_nanos(at));
        let event = run.entries[..happened].last().map_or(0, |entry| entry.event.0);
        backend.guarded(|| cards_after(&plan, seed.0, event, &requests)).ok()?.ok()
    });
    respond(&warnings, Some(RunDetails { summary, page, cards }))
}

pub(super) fn diagnostic(text: &str, diagnostic: &Diagnostic) -> Value {
    let place = |byte: usize| {
        let (line, column) = position(text, byte);
        let before = text.char_indices().take_while(|(at, _)| *at < byte);
        let offset: usize = before.map(|(_, letter)| letter.len_utf16()).sum();
        json!({ "line": line, "column": column, "offset": offset })
    };
    json!({
        "severity": if diagnostic.severity == Severity::Error { "error" } else { "warning" },
        "code": diagnostic.code.as_str(),
        "message": diagnostic.message,
        "label": diagnostic.label,
        "help": diagnostic.help,
        "start": place(diagnostic.span.start),
        "end": place(diagnostic.span.end),
    })
}

fn summary(backend: &Backend<'_>, plan: &Plan, run: &Run, story: Option<&Story>) -> Value {
    let (met, reason) = match plan.expectation_of(run) {
        ExpectationResult::Yes => match unfired_fault(plan, run) {
            Some(reason) => ("undecided", reason),
            None => ("yes", String::new()),
        },
        ExpectationResult::No(reason) => ("no", reason),
        ExpectationResult::Undecided(reason) => ("undecided", reason),
    };
    let comment = plan.text.lines().map_while(|line| line.strip_prefix("//"));
    let highlight = |Highlight { at, until, symbol, text }| {
        let until = until.map(Time::as_nanos);
        json!({ "at": at.as_nanos(), "until": until, "symbol": symbol, "text": text })
    };
    let steps = plan.catalog.ablatable_steps().iter().zip(0..).map(|(step, index)| {
        json!({
            "name": step.name,
            "description": settings::paragraph(step.doc),
            "guards": step.guards,
            "omitted": plan.setup.is_ablated(index),
        })
    });
    let exempt = NotApplicable::of_run(plan, run);
    json!({
        "hash": format!("{:032x}", run.hash),
        "seed": run.seed.to_string(),
        "title": run.title,
        "protocol": run.protocol,
        "story": comment.map(str::trim).collect::<Vec<_>>().join("\n"),
        "expectation": { "met": met, "expected": plan.expect.describe(), "reason": reason },
        "verdicts": run.judgements.iter().map(|result| verdict(plan, result, &exempt)).collect::<Value>(),
        "highlights": highlights(run).into_iter().map(highlight).collect::<Value>(),
        "failure": story.map(|story| failure(run, story)),
        "architecture": outline(run),
        "faults": faults(plan, run),
        "has_random_faults": plan.setup.chaos.is_some()
            || plan.setup.rules.iter().any(|rule| rule.when.is_random()),
        "faults_until": plan.setup.heal_at.unwrap_or(plan.setup.end).as_nanos(),
        "steps": steps.collect::<Value>(),
        "settings": settings::settings(backend.registry, plan),
    })
}

/// Describes a scripted fault that never fired, for which the command `run` rejects a scenario.
fn unfired_fault(plan: &Plan, run: &Run) -> Option<String> {
    if run.end.outcome != StopReason::Finished || plan.is_minimal_run() {
        return None;
    }
    never_fired(plan, &run.rules).into_iter().next()
}

fn verdict(plan: &Plan, result: &CheckResult, exempt: &[NotApplicable]) -> Value {
    let (word, note) = NotApplicable::verdict_of(result, exempt);
    let mut properties = plan.checks.iter().flat_map(|check| check.properties);
    let definition = properties.find(|property| property.name == result.property);
    let (witness, citations) = match &result.verdict {
        Verdict::Violated(witness) => (&*witness.sentence, &*witness.citations),
        _ => ("", &[][..]),
    };
    let citation = |Citation { event, at, node, says }: &Citation| {
        let node = node.map(|node| plan.catalog.node(node));
        json!({ "event": event.0, "at": at.as_nanos(), "node": node, "says": says })
    };
    json!({
        "property": result.property,
        "demands": definition.map_or("", |property| property.demands),
        "verdict": word,
        "note": note,
        "witness": witness,
        "citations": citations.iter().map(citation).collect::<Value>(),
    })
}
