//! Shows each cited item, event or saga from its start to its effect, next to its neighbours.
//!
//! ```text
//!   event 3   ●▬▬▬▬● published  ● consumed
//!   event 4      ●▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬▬ never published
//! ```
//!
//! A missing effect has no event to mark. The neighbours show what should have happened.

use super::{
    events::{Event, Evidence},
    scene::{EVENT, Group, Item, Plot, Scene},
};
use crate::{
    base::order::Order as _,
    report::{picture::Colour, prelude::*},
};

/// A kind of work that starts with one event and must end with another.
struct Flow {
    start: &'static str,
    end: &'static str,
    /// The prefix of the operation's number in the name of a lane.
    lane: &'static str,
    /// The field in which messages carry that number, if they do.
    field: Option<&'static str>,
    topic: &'static str,
}

const FLOWS: [Flow; 4] = [
    Flow {
        start: "item.accepted",
        end: "item.delivered",
        lane: "item ",
        field: Some("item"),
        topic: "items from acceptance to delivery",
    },
    Flow {
        start: "order.committed",
        end: "event.published",
        lane: "event ",
        field: None,
        topic: "events from commit to publication",
    },
    Flow {
        start: "event.committed",
        end: "event.consumed",
        lane: "event of o",
        field: None,
        topic: "events from commit to consumption",
    },
    Flow {
        start: "step.planned",
        end: "saga.ended",
        lane: "saga ",
        field: Some("saga"),
        topic: "the steps and compensations of sagas",
    },
];
/// How many flows are shown before and after a single cited one.
const NEIGHBOURS: usize = 2;
/// An uncited flow with more events than this has a label only at its last event.
const LABELS_MAX: usize = 3;

/// Returns `None` unless the property is about a flow and the witness cites one.
pub(super) fn scene(evidence: &Evidence<'_>) -> Option<Scene> {
    evidence.is_about(&["delivery.", "publication.", "saga.", "progress"]).then_some(())?;
    let flow = FLOWS.iter().find(|it| evidence.declares(it.start) && evidence.declares(it.end))?;
    let mut ops: Vec<i64> = evidence.cited().filter_map(|event| event.int("op")).collect();
    ops.order();
    ops.dedup();
    if ops.is_empty() {
        return None;
    }
    let starts = evidence.events.iter().filter(|event| event.name == flow.start);
    let mut started: Vec<i64> = starts.filter_map(|event| event.int("op")).collect();
    started.dedup();
    if let Some(index) = started.iter().position(|op| ops == [*op]) {
        ops.extend(
            started.iter().take(index + NEIGHBOURS + 1).skip(index.saturating_sub(NEIGHBOURS)),
        );
        ops.order();
        ops.dedup();
    }
    ops.order_by_key(|op| started.iter().position(|it| it == op));
    let mut scene = Scene::new(flow.topic);
    scene.plots.extend(cited_balance(evidence));
    for op in ops {
        flow.add_lane(&mut scene, evidence, op);
    }
    Some(scene)
}

impl Flow {
    fn add_lane(&self, scene: &mut Scene, evidence: &Evidence<'_>, op: i64) {
        let lane = format!("{}{op}", self.lane);
        let is_own = |it: &(usize, &Event<'_>)| it.1.node.is_some() && it.1.int("op") == Some(op);
        let events: Vec<_> = evidence.events.iter().enumerate().filter(is_own).collect();
        let named = |name| events.iter().map(|it| it.1).filter(move |event| event.name == name);
        let mut markers = Vec::new();
        let mut is_cited = false;
        for &(index, event) in &events {
            let is_detail = matches!(
                event.name,
                "step.planned" | "balance.changed" | "event.appended" | "event.timestamped"
            );
            let style = if event.name == "step.compensated" {
                ("compensation", Colour::Orange)
            } else {
                EVENT
            };
            let marker = Item::marker(event.at, label(event), style);
            if evidence.cited.contains(&index) {
                is_cited = true;
                markers.push(marker.caused_by(event.id));
            } else if !is_detail {
                markers.push(marker);
            }
        }
        let end = named(self.end).next();
        if is_cited && end.is_none() {
            markers.extend(self.field.and_then(|field| last_message(evidence.run, field, op)));
        } else if !is_cited && markers.len() > LABELS_MAX {
            markers.iter_mut().rev().skip(1).for_each(|marker| marker.label.clear());
        }
        if let Some(start) = named(self.start).next() {
            scene.include(start.at);
            let last = markers.iter().map(|marker| marker.since).fold(start.at, Time::max);
            let until = end.map_or(last, |end| end.at);
            if start.at < until {
                let bar = Item::bar(start.at, until, String::new(), ("in progress", Colour::Grey));
                scene.add(Group::Flows, &lane, bar);
            }
            let is_run = |step: &String| named("step.completed").any(|it| it.text("step") == *step);
            let mut planned = named("step.planned").map(|event| event.text("step"));
            let never = match planned.find(|step| !is_run(step)) {
                Some(step) => format!("never ended: {step} did not complete"),
                None => format!("never {}", verb(self.end)),
            };
            if end.is_none() {
                let bar = Item::bar(last, Time::MAX, never, ("no further progress", Colour::Red));
                scene.add(Group::Flows, &lane, bar);
            }
        }
        for marker in markers {
            scene.include(marker.since);
            scene.add(Group::Flows, &lane, marker);
        }
    }
}

/// Marks the last delivered message that names a flow, such as an event that has no subscriber.
fn last_message(run: &Run, field: &str, op: i64) -> Option<Item> {
    let is_about = |it: &&TraceEntry| {
        let fields = run.details.fields(it.event).filter(|_| it.kind == TraceKind::Deliver);
        fields.is_some_and(|fields| fields.numbers(field).any(|number| number == op))
    };
    let entry = run.entries.iter().rfind(is_about)?;
    let from = run.catalog.endpoint(entry.peer);
    let to = run.catalog.endpoint(entry.who);
    Some(Item::marker(entry.at, format!("last message, {from} -> {to}: {}", entry.text), EVENT))
}

/// Plots the first cited balance. Events report only changes, so it is relative to its initial value.
fn cited_balance(evidence: &Evidence<'_>) -> Option<Plot> {
    let is_change = |event: &&Event<'_>| event.name == "balance.changed";
    let name = balance(evidence.cited().find(is_change)?);
    let mut plot = Plot::new("change since the start of the run");
    let mut sum = 0.0;
    plot.add(&name, Time::ZERO, sum);
    for event in evidence.events.iter().filter(is_change).filter(|it| balance(it) == name) {
        sum += event.int("change")? as f64;
        plot.add(&name, event.at, sum);
    }
    Some(plot)
}

fn balance(event: &Event<'_>) -> String {
    let account = match event.text("account").as_str() {
        "free" => "free stock of item",
        "reserved" => "reserved stock of item",
        "credit" => "credit of customer",
        _ => "revenue from customer",
    };
    format!("{account} {}", event.text("owner"))
}

fn verb(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

fn label(event: &Event<'_>) -> String {
    match event.name {
        "step.planned" => "started".to_owned(),
        "saga.ended" => format!("ended: {}", event.text("outcome")),
        "balance.changed" => format!("{}: {:+}", balance(event), event.int("change").unwrap_or(0)),
        name if name.starts_with("step.") => format!("{} {}", event.text("step"), verb(name)),
        name => format!("{} at {}", verb(name), event.text("node")),
    }
}
