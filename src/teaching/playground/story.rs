//! The story of a failing run, and the `follow` request, which tells the story of one key.
//!
//! ```text
//!   run ──Story::of───────────▶ steps ──┬──▶ time · event · nodes · caption
//!   key ──follow──▶ the nearest steps ──┴──▶ the sequence diagram and a system's waterfall, with the same numbers
//! ```
//!
//! Limits: a key that many requests use is followed through those nearest to the page's cursor.

use super::{Backend, Subject};
use crate::{
    base::{
        ids::{NodeId, OpId, TxnId},
        order::Order as _,
        time::Time,
    },
    engine::{events::named::EventValue, observe::trace::TraceKind},
    report::{
        architecture::partitioned_nodes,
        page::{sequence_drawings, waterfall_drawings},
        story::{self, Key, Step, StepKind, Story, can_explain},
    },
    scenario::run::Run,
};
use serde::Deserialize;
use serde_json::{Value, json};

/// The number of requests whose actions all fit into a waterfall.
const REQUESTS_MAX: usize = 3;
const STEPS_MAX: usize = 40;

/// Returns the story that `splitbrain run` prints.
pub(super) fn story_of(run: &Run) -> Option<Story> {
    Story::of(run).filter(|_| can_explain(run))
}

pub(super) fn failure(run: &Run, story: &Story) -> Value {
    // The page's summary already states the violation.
    let drawn = Story { violation: String::new(), ..story.clone() };
    json!({
        "property": story.property,
        "violation": story.violation,
        "steps": steps_json(run, story),
        "setup": story.setup,
        "keys": story.keys.iter().map(Key::to_string).collect::<Value>(),
        "subjects": subject_names(run, story),
        "sequence": sequence_drawings(run, &drawn),
    })
}

/// Returns the names that cards may have for what a story is about, the most important first.
fn subject_names(run: &Run, story: &Story) -> Vec<String> {
    let of_request = |it: u32| [OpId(it).to_string(), TxnId(it).to_string(), format!("saga {it}")];
    let mut names = Vec::new();
    for (field, value) in &run.finding(story.property).subjects {
        match (*field, value) {
            ("op" | "txn" | "saga", EventValue::Int(it)) => names.extend(of_request(*it as u32)),
            ("key", EventValue::Int(key)) => {
                names.extend([format!("key {key}"), format!("k{key}")]);
            }
            (_, EventValue::Int(number)) => names.push(format!("{field} {number}")),
            _ => {}
        }
    }
    names.extend(requests_of(story).into_iter().flat_map(of_request));
    names
}

pub(super) fn requests_of(story: &Story) -> Vec<u32> {
    story.steps.iter().filter_map(|step| Some(step.operation?.0)).collect()
}

fn steps_json(run: &Run, story: &Story) -> Value {
    let step_json = |step: &Step| {
        let kind = match step.kind {
            StepKind::Action => "action",
            StepKind::Fault => "fault",
            StepKind::Evidence => "evidence",
            StepKind::Missing => "missing",
        };
        json!({
            "at": step.at.as_nanos(),
            "until": step.until.filter(|until| *until <= run.end.end).map(Time::as_nanos),
            "event": step.event.map(|event| event.0),
            "nodes": nodes_of(run, step).iter().map(|node| node.0).collect::<Value>(),
            "request": step.operation.map(|operation| operation.0),
            "kind": kind,
            "colour": story.colour_name(step),
            "text": step.text,
        })
    };
    story.steps.iter().map(step_json).collect()
}

/// Returns a step's actor, or the nodes that its partition cuts off.
fn nodes_of(run: &Run, step: &Step) -> Vec<NodeId> {
    let is_cut =
        |event| run.entries.iter().find(|it| it.event == event && it.kind == TraceKind::Cut);
    let Some(entry) = step.event.filter(|_| step.node.is_none()).and_then(is_cut) else {
        return step.node.into_iter().collect();
    };
    let mut nodes = run.injection(entry).map_or_else(Vec::new, |it| partitioned_nodes(&it.what));
    nodes.retain(|node| usize::from(node.0) < run.catalog.nodes.len());
    nodes
}

#[derive(Deserialize)]
pub(super) struct FollowRequest {
    #[serde(flatten)]
    subject: Subject,
    /// As `FIELD=VALUE`. Without a key, the waterfall is that of the report.
    key: Option<String>,
    /// The time of the page's cursor, in nanoseconds.
    #[serde(default)]
    at: u64,
}

pub(super) fn follow(backend: &Backend<'_>, request: &FollowRequest) -> Result<Value, String> {
    let plan = backend.plan(&request.subject)?;
    let run = backend.record(&plan, request.subject.seed.0)?.run;
    let Some(text) = &request.key else {
        let drawings = waterfall_drawings(&run, story_of(&run).as_ref());
        return Ok(json!({ "waterfall": drawings }));
    };
    let key: Key = str::parse(text).map_err(|help| format!("`{text}` is not a key: {help}"))?;
    let mut steps = story::follow(&run, &key);
    if steps.is_empty() {
        return Err(key.explain_absence(&run));
    }
    let total = steps.len();
    keep_nearest(&mut steps, Time::from_nanos(request.at));
    let story = Story { keys: vec![key], ..Story::of_steps(steps) };
    Ok(json!({
        "steps": steps_json(&run, &story),
        "total": total,
        "sequence": sequence_drawings(&run, &story),
        "waterfall": waterfall_drawings(&run, Some(&story)),
    }))
}

/// Keeps the requests, and then the steps, that are nearest to a time.
fn keep_nearest(steps: &mut Vec<Step>, at: Time) {
    let distance = |step: &Step| step.at.as_nanos().abs_diff(at.as_nanos());
    let mut nearest: Vec<(u64, usize)> = steps.iter().map(distance).zip(0..).collect();
    nearest.order();
    let mut requests = Vec::<OpId>::new();
    let mut kept = Vec::new();
    for (_, index) in nearest {
        let new = steps[index].operation.filter(|request| !requests.contains(request));
        if kept.len() < STEPS_MAX && (new.is_none() || requests.len() < REQUESTS_MAX) {
            requests.extend(new);
            kept.push(index);
        }
    }
    kept.order();
    *steps = kept.into_iter().map(|index| steps[index].clone()).collect();
}
