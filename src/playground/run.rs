//! The `run` and `inspect` requests: everything that the page shows of one run.
//!
//! ```text
//!   run:      text, seed ──▶ diagnostics │ hash · verdicts · the report's data · faults · settings
//!   inspect:  text, seed, event, node ──rerun up to the event──▶ the node's fields
//! ```
//!
//! A report embeds every node's state after every step, which takes seconds in a long run. Here a
//! state is computed only when the user looks at it.

use super::{Backend, Subject, ensure_not_cancelled, settings};
use crate::{
    base::{
        text::{
            diagnostic::{Diagnostic, Severity, position},
            source::{SyntaxNode, SyntaxTree},
        },
        time::Time,
    },
    checkers::{CheckResult, Citation, Verdict},
    engine::{
        events::custom::FactDecoder, faults::FaultAction, network::PartitionDirection,
        observe::trace::Recording, sim::cancel::poll,
    },
    report::{
        highlights::{Highlight, highlights},
        page::{PageOptions, ViewerData, snapshot_fields},
        panic::with_panic,
    },
    scenario::{
        model::Scenario,
        plan::{ExpectationResult, Plan},
        run::Run,
        script::DeliverySpec,
    },
    search::shrink::CapturedRun,
    trackers::leadership::is_election,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The default and the largest number of events that a response has in detail.
const EVENTS_DEFAULT: usize = 20_000;
const EVENTS_MAX: usize = 500_000;

#[derive(Deserialize)]
pub(super) struct RunRequest {
    #[serde(flatten)]
    subject: Subject,
    events_max: Option<usize>,
    /// The time in nanoseconds at which the detailed events start.
    from: Option<u64>,
    #[serde(default)]
    charts: bool,
}

#[derive(Serialize)]
struct RunResponse<'a> {
    diagnostics: Vec<Value>,
    run: Option<RunDetails<'a>>,
}

#[derive(Serialize)]
struct RunDetails<'a> {
    #[serde(flatten)]
    summary: Value,
    /// Not a `Value`, which would allocate for every number.
    page: ViewerData<'a>,
}

pub(super) fn run(backend: &Backend<'_>, request: &RunRequest) -> Result<String, String> {
    let Subject { name, text, seed } = &request.subject;
    let respond = |diagnostics: &[Diagnostic], run: Option<RunDetails<'_>>| {
        let diagnostics = diagnostics.iter().map(|one| diagnostic(text, one)).collect();
        serde_json::to_string(&RunResponse { diagnostics, run }).map_err(|error| error.to_string())
    };
    let plan = match backend.load(name, text) {
        Ok(plan) => plan,
        Err(error) => return respond(&error.mistakes, None),
    };
    let run = match backend.record(&plan, seed.0)? {
        CapturedRun { run, panic: Some(panic) } => with_panic(run, &panic),
        CapturedRun { run, panic: None } => run,
    };
    let events_max = request.events_max.unwrap_or(EVENTS_DEFAULT).clamp(1, EVENTS_MAX);
    let options = PageOptions { events_max, ..PageOptions::default() };
    let mut page = ViewerData::brief(&run, &plan, &options, request.from.map(Time::from_nanos));
    if request.charts {
        page.add_charts(&run, &plan);
    }
    respond(&plan.warnings, Some(RunDetails { summary: summary(backend, &plan, &run), page }))
}

fn diagnostic(text: &str, diagnostic: &Diagnostic) -> Value {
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

fn summary(backend: &Backend<'_>, plan: &Plan, run: &Run) -> Value {
    let (met, reason) = match plan.expectation(&run.judgements) {
        ExpectationResult::Yes => ("yes", String::new()),
        ExpectationResult::No(reason) => ("no", reason),
        ExpectationResult::Undecided(reason) => ("undecided", reason),
    };
    let comment = plan.text.lines().map_while(|line| line.strip_prefix("//"));
    let highlight = |Highlight { at, until, symbol, text }| {
        let until = until.map(Time::as_nanos);
        json!({ "at": at.as_nanos(), "until": until, "symbol": symbol, "text": text })
    };
    let leaders = FactDecoder::all(&run.signals)
        .filter(is_election)
        .map(|value| json!({ "node": value.node.0, "at": value.signal.at.as_nanos() }));
    let steps = plan.catalog.ablatable_steps().iter().zip(0..).map(|(step, index)| {
        json!({
            "name": step.name,
            "description": settings::paragraph(step.doc),
            "guards": step.guards,
            "omitted": plan.setup.is_ablated(index),
        })
    });
    json!({
        "hash": format!("{:032x}", run.hash),
        "seed": run.seed.to_string(),
        "title": run.title,
        "protocol": run.protocol,
        "story": comment.map(str::trim).collect::<Vec<_>>().join("\n"),
        "expectation": { "met": met, "expected": plan.expect.describe(), "reason": reason },
        "verdicts": run.judgements.iter().map(|result| verdict(plan, result)).collect::<Value>(),
        "highlights": highlights(run).into_iter().map(highlight).collect::<Value>(),
        "leaders": leaders.collect::<Value>(),
        "faults": faults(plan, run),
        "faults_until": plan.setup.heal_at.unwrap_or(plan.setup.end).as_nanos(),
        "steps": steps.collect::<Value>(),
        "settings": settings::settings(backend.registry, plan),
    })
}

fn verdict(plan: &Plan, result: &CheckResult) -> Value {
    let mut properties = plan.checks.iter().flat_map(|check| check.properties);
    let definition = properties.find(|property| property.name == result.property);
    let (note, witness, citations) = match &result.verdict {
        Verdict::Violated(witness) => (&result.note, &*witness.sentence, &*witness.citations),
        Verdict::Unknown(reason) => (reason, "", &[][..]),
        Verdict::Holds | Verdict::NotExercised => (&result.note, "", &[][..]),
    };
    let citation = |Citation { event, at, node, says }: &Citation| {
        let node = node.map(|node| plan.catalog.node(node));
        json!({ "event": event.0, "at": at.as_nanos(), "node": node, "says": says })
    };
    json!({
        "property": result.property,
        "demands": definition.map_or("", |property| property.demands),
        "verdict": result.verdict.word(),
        "note": note,
        "witness": witness,
        "citations": citations.iter().map(citation).collect::<Value>(),
    })
}

/// Lists the fault rules, followed by the messages that the script drops.
fn faults(plan: &Plan, run: &Run) -> Option<Value> {
    let (text, scenario) = (&plan.text, Scenario::parse(&plan.text)?);
    let tree = SyntaxTree::parse(text).ok()?;
    let items = |path| tree.find(text, path).map_or(&[][..], SyntaxNode::items);
    let rules = scenario.faults.iter().zip(items("faults")).map(|(fault, node)| {
        let of = fault.target_name().map_or_else(String::new, |node| format!(" of {node}"));
        let report = run.rules.iter().find(|rule| rule.id == fault.id);
        let rule = plan.setup.rules.iter().find(|rule| rule.id == fault.id);
        json!({
            "id": fault.id,
            "text": node.text(text),
            "description": fault.r#do.describe(&of),
            "injected": report.map_or(0, |report| report.counts.fired),
            "links": rule.map_or_else(Vec::new, |rule| blocked_links(&rule.what)),
        })
    });
    let messages = scenario.script.messages.iter().zip(items("script.messages")).enumerate();
    let lost = messages.filter(|(_, (message, _))| message.fate == DeliverySpec::Lost);
    let lost = lost.map(|(index, (message, node))| {
        let (label, from, to) = (&message.label, &message.from, &message.to);
        json!({
            "id": format!("script.messages[{index}]"),
            "text": node.text(text),
            "description": format!("the loss of {label} from {from} to {to}"),
            "injected": null,
            "links": [],
        })
    });
    Some(rules.chain(lost).collect())
}

/// Returns the directed pairs of endpoints that a partition separates.
fn blocked_links(action: &FaultAction) -> Vec<(usize, usize)> {
    let FaultAction::Cut { groups, direction, .. } = action else { return Vec::new() };
    let mut sides = BTreeMap::<u8, Vec<usize>>::new();
    for (endpoint, side) in groups.iter().enumerate().filter(|(_, side)| **side != u8::MAX) {
        sides.entry(*side).or_default().push(endpoint);
    }
    let mut links = Vec::new();
    for (own, senders) in &sides {
        if *direction == PartitionDirection::Both || *own == 0 {
            let receivers = sides.iter().filter(|(side, _)| *side != own).flat_map(|(_, all)| all);
            links.extend(receivers.flat_map(|to| senders.iter().map(move |from| (*from, *to))));
        }
    }
    links.sort_unstable();
    links
}

#[derive(Deserialize)]
pub(super) struct InspectRequest {
    #[serde(flatten)]
    subject: Subject,
    event: u32,
    node: String,
}

/// Returns a node's state after the handler that contains the event.
pub(super) fn inspect(backend: &Backend<'_>, request: &InspectRequest) -> Result<Value, String> {
    let plan = backend.plan(&request.subject)?;
    let unknown = || format!("no node is called `{}`", request.node);
    let node = plan.catalog.find_node(&request.node).ok_or_else(unknown)?;
    let mut simulation = plan.configured.simulation(plan.setup.clone());
    simulation.reset(request.subject.seed.0, Recording::HashOnly);
    while simulation.trace().latest().0 < request.event && simulation.step() {
        poll(simulation.counters().events);
    }
    ensure_not_cancelled()?;
    Ok(json!({ "fields": snapshot_fields(&simulation.glance(node)) }))
}
