//! Chart of a run's first violation: the events that its witness cites, and the state around them.
//!
//! ```text
//!   witness ──cites──▶ named events ──▶ a view ──▶ Scene { lanes, plots } ──▶ lanes, CSV
//!
//!   losses     acknowledged writes, against those that a recovery or restore keeps
//!   load       request rates and queue lengths
//!   log_entry  Raft's elections, and the term of the cited log entry at each node
//!   flows      a lane per item, event or saga, from its start to its effect
//!   subjects   the cited keys: client operations, and the value at each node; with `leases`
//! ```
//!
//! The violated property and the cited events select the view, so it works for any scenario and
//! seed. The other charts summarize a whole run, in which one wrong value is invisible.
//!
//! Limits: only the first violated property is drawn; the caption describes the others.

mod causes;
mod events;
mod flows;
mod leases;
mod load;
mod log_entry;
mod losses;
mod subjects;

use super::{
    Chart,
    caption::{Caption, Violation, violations},
    faults::{self, Fault, Scope},
    lanes, raft_logs, scene,
};
use crate::{
    base::order::Order as _,
    checkers::Citation,
    report::{
        picture::{Badge, Colour, Picture, Width},
        prelude::*,
        story::{Story, safeguard},
        text::plural,
    },
};
use events::Evidence;
use scene::{EVENT, FAULT, Group, Item, Scene};

/// Maximum number of cited events that the caption lists.
const CITATIONS_MAX: usize = 10;
/// Maximum number of faults drawn.
const FAULTS_MAX: usize = 8;

/// Returns the view that suits a violation, with the marker of the violation.
fn view(run: &Run, plan: &Plan, violation: Violation<'_>, steps: &[Step]) -> Scene {
    let recording = events::record(run);
    let evidence = Evidence::of(run, violation, &recording);
    let mut scene = losses::scene(&evidence)
        .or_else(|| log_entry::scene(&evidence, violation.finding))
        .or_else(|| flows::scene(&evidence))
        .or_else(|| load::scene(&evidence, plan))
        .unwrap_or_else(|| subjects::scene(&evidence, steps));
    scene.marker = violation.marker(run);
    if let Some((at, _)) = scene.marker
        && !violation.is_eventual()
    {
        scene.include(at);
    }
    scene
}

/// Draws the state that a story's sequence diagram cannot show, wide and narrow: Raft's logs, curves,
/// leases or phases. Returns `None` if the violation involves none of them.
pub(in crate::report) fn state_figure(
    run: &Run,
    plan: &Plan,
    story: &Story,
) -> Option<[String; 2]> {
    if story.property.starts_with("raft.")
        && let Some(logs) = raft_logs::Logs::of(run)
    {
        return Some(Picture::inline("The log of each node", &story.violation, &|picture| {
            logs.draw_table(picture, &story.steps);
        }));
    }

    let violation = violations(run).into_iter().find(|it| it.property == story.property)?;
    let mut scene = view(run, plan, violation, &story.steps);
    scene.remove_steps();
    if !scene.has_lasting_state() {
        return None;
    }
    let faults = faults::of(run, &RunSpans::of(run));
    add_faults(&mut scene, run, &faults, violation.at().unwrap_or(Time::MAX));
    scene.crop();

    let title = format!("{} violated: {}", violation.property, scene.topic);
    Some(Picture::inline(&title, &story.violation, &|picture| {
        lanes::draw(picture, &scene, lanes::SCREEN_HEIGHT);
    }))
}

/// Returns the item of a story's fault, with the shorter label of the charts if they know it.
fn fault_of(step: &Step, faults: &[Fault], run: &Run) -> Item {
    let until = step.until.filter(|until| step.at < *until);
    let is_same = |fault: &&Fault| {
        fault.since == step.at
            && match fault.scope {
                Scope::Node(node) => Some(node) == step.node,
                Scope::Partition => step.node.is_none(),
                Scope::Delivery(_) | Scope::Other => step.event.is_some(),
            }
    };
    let own = || Item { until, ..Item::marker(step.at, step.text.clone(), FAULT) };
    faults.iter().find(is_same).map_or_else(own, |fault| fault_item(run, fault))
}

/// Returns a sentence for each protocol step that the scenario omits.
pub(in crate::report) fn omitted_safeguards(run: &Run, plan: &Plan) -> Vec<String> {
    let omitted = (0..).zip(run.catalog.steps).filter(|(index, _)| plan.setup.is_ablated(*index));
    omitted.map(|(_, step)| safeguard(step)).collect()
}

/// Charts the first violation of a run, or returns `None` if it has none.
pub(super) fn violation(run: &Run, plan: &Plan, story: Option<&Story>) -> Option<Chart> {
    let violations = violations(run);
    let violation = *violations.first()?;
    let steps = story.map_or(&[][..], |story| &story.steps);
    let mut scene = view(run, plan, violation, steps);
    add_citations(&mut scene, run, violation);
    let faults = faults::of(run, &RunSpans::of(run));
    add_faults(&mut scene, run, &faults, violation.at().unwrap_or(Time::MAX));
    // A fault that is told as "during the run" has no place on the axis.
    let is_timed = |step: &&Step| step.event.is_some() || Time::ZERO < step.at;
    for step in steps.iter().filter(is_timed).filter(|step| step.kind == StepKind::Fault) {
        let item = fault_of(step, &faults, run);
        scene.include_cause(item.since);
        if !scene.has(&item) {
            scene.add(Group::Faults, "faults", item);
        }
    }
    scene.crop();

    let title = format!("{} violated: {}", violation.property, scene.topic);
    let heading = if run.title.is_empty() { &title } else { &run.title };
    let mut picture = Picture::new(Width::Wide);
    let mut caption = Caption::default();
    picture.heading(heading);
    picture.paragraph(&violation.statement(), Colour::Red);
    lanes::draw(&mut picture, &scene, f64::MAX);
    list_citations(&mut picture, run, violation);
    caption.add_violations(&violations[1..]);
    caption.add_faults(&faults, violation.at());
    if faults.is_empty() {
        caption.add("No crash, pause, partition or message loss occurred.", Colour::Grey);
    }
    omitted_safeguards(run, plan).iter().for_each(|sentence| caption.add(sentence, Colour::Red));
    let mut properties = plan.checks.iter().flat_map(|check| check.properties);
    // A definition that cites settings lacks their values, which the witness gives.
    let definition =
        properties.find(|it| it.name == violation.property && !it.demands.contains('`'));
    if let Some(definition) = definition {
        caption.add(&format!("The property requires: {}.", definition.demands), Colour::Grey);
    }
    caption.draw(&mut picture);
    let svg = picture.document(heading, &violation.witness.sentence, "");
    Some(Chart { title, svg, csv: scene.to_csv() })
}

/// Numbers the cited items, and adds a marker for each cited event that the view does not show.
fn add_citations(scene: &mut Scene, run: &Run, violation: Violation<'_>) {
    for (badge, citation) in numbered_citations(violation) {
        scene.include(citation.at);
        if !scene.cite(citation.event, badge) {
            let lane = citation.node.map_or("cited events", |node| run.catalog.node(node));
            let marker = Item::marker(citation.at, citation.says.clone(), EVENT);
            scene.add(Group::Nodes, lane, marker.caused_by(citation.event));
            scene.cite(citation.event, badge);
        }
    }
}

fn numbered_citations(violation: Violation<'_>) -> impl Iterator<Item = (Badge, &Citation)> {
    (1..).zip(&violation.witness.citations).take(CITATIONS_MAX).map(|(number, citation)| {
        let at = citation.at;
        let event = Some(citation.event);
        (Badge { number, at, event, kind: StepKind::Evidence }, citation)
    })
}

fn list_citations(picture: &mut Picture, run: &Run, violation: Violation<'_>) {
    let citations = &violation.witness.citations;
    for (badge, citation) in numbered_citations(violation) {
        let node = citation.node.map_or(String::new(), |it| format!("{} ", run.catalog.node(it)));
        let at = citation.at.as_seconds_text(3);
        picture.listed_step(badge, Colour::Blue, &format!("{node}{}", citation.says));
        let signal = violation.finding.cited.get(badge.number - 1).and_then(|cited| cited.signal);
        if signal.is_some_and(|index| matches!(run.signals[index].what, SignalKind::Replayed(..))) {
            let note =
                "is the time of the replay after a restart. The node logged it before it crashed.";
            picture.footnote(&format!("{at} {note}"));
        }
    }
    if citations.len() > CITATIONS_MAX {
        let rest = plural((citations.len() - CITATIONS_MAX) as u64, "more cited event");
        picture.footnote(&format!("Not listed: {rest}."));
    }
}

/// Adds the faults in the scene's window that are closest to the violation. The window grows to
/// include a fault that began shortly before or after it.
fn add_faults(scene: &mut Scene, run: &Run, faults: &[Fault], violated_at: Time) {
    let (start, end) = scene.window();
    let length = end.saturating_since(start);
    let earliest = start.saturating_sub(length);
    let latest = end + length / 4;
    let is_near = |it: &&Fault| it.since <= latest && earliest <= it.until.unwrap_or(it.since);
    let mut near: Vec<&Fault> = faults.iter().filter(is_near).collect();
    near.order_by_key(|it| {
        (it.until.is_none(), it.since.as_nanos().abs_diff(violated_at.as_nanos()))
    });
    scene.leave_out(near.len().saturating_sub(FAULTS_MAX), "fault");
    near.truncate(FAULTS_MAX);
    near.order();
    for fault @ Fault { since, until, .. } in near {
        if earliest <= *since {
            scene.include(*since);
        }
        if end < *since {
            scene.include(until.unwrap_or(*since).min(end + length));
        }
        scene.add(Group::Faults, "faults", fault_item(run, fault));
    }
}

fn fault_item(run: &Run, Fault { since, until, text, scope }: &Fault) -> Item {
    let mut item = Item { until: *until, ..Item::marker(*since, text.clone(), FAULT) };
    match *scope {
        Scope::Node(node) => item.node = Some(run.catalog.node(node).to_owned()),
        Scope::Delivery(at) => item.until = Some(at),
        Scope::Partition | Scope::Other => {}
    }
    item
}
