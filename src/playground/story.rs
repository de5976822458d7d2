//! The story of a failing run, and the `follow` request, which tells the story of one key.
//!
//! ```text
//!   run ──Story::of───────────▶ steps ──┬──▶ time · event · nodes · caption
//!   key ──follow──▶ the nearest steps ──┴──▶ a system's waterfall, with the same numbers
//! ```
//!
//! Limits: a key that many requests use is followed through those nearest to the page's cursor.

use super::{Backend, Subject};
use crate::{
    base::{
        ids::{NodeId, OpId},
        order::Order as _,
        time::Time,
    },
    engine::observe::trace::TraceKind,
    report::{
        architecture::partitioned_nodes,
        page::waterfall_drawings,
        story::{self, Key, Step, StepKind, Story},
    },
    scenario::run::Run,
};
use serde::Deserialize;
use serde_json::{Value, json};

/// The number of requests whose actions all fit into a waterfall.
const REQUESTS_MAX: usize = 3;
const STEPS_MAX: usize = 40;

/// Returns the story that `splitbrain run` prints.
fn story_of(run: &Run) -> Option<Story> {
    Story::of(run).filter(|_| !run.has_panicked())
}

pub(super) fn failure(run: &Run) -> Option<Value> {
    let Story { property, violation, steps, keys, setup, .. } = story_of(run)?;
    Some(json!({
        "property": property,
        "violation": violation,
        "steps": steps_json(run, &steps),
        "setup": setup,
        "keys": keys.iter().map(Key::to_string).collect::<Value>(),
    }))
}

fn steps_json(run: &Run, steps: &[Step]) -> Value {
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
            "text": step.text,
        })
    };
    steps.iter().map(step_json).collect()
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
    let violation = String::new();
    let setup = Vec::new();
    let story = Story { property: "", violation, steps, keys: vec![key], setup };
    Ok(json!({
        "steps": steps_json(&run, &story.steps),
        "total": total,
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
