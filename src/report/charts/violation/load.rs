//! Shows offered load, goodput and queue lengths, for a violation of availability or goodput.
//!
//! ```text
//!   per second   ▁▁▇▇▇▇ attempts at the server   ▂▂▂▂▂▂ client requests   ▂▂____ goodput
//!   queue        ▁▁▂▃▅▇
//! ```
//!
//! A trace does not record queue lengths, so they are sampled in a rerun. A node's queue is its
//! inbox, plus the requests that it has accepted and not yet served.

use super::{
    events::Evidence,
    scene::{Plot, Scene},
};
use crate::{base::order::Order as _, report::prelude::*};

/// Number of time windows for rates.
const WINDOWS: u64 = 40;
/// Number of samples of each queue.
const SAMPLES: u64 = 200;
const QUEUES_MAX: usize = 3;

/// Returns `None` unless the property is about goodput or availability.
pub(super) fn scene(evidence: &Evidence<'_>, plan: &Plan) -> Option<Scene> {
    evidence.is_about(&["goodput.", "answered."]).then_some(())?;
    let end = evidence.run.history.last()?.invoked_at;
    let mut scene = Scene::new("offered load, goodput and queue length");
    scene.include(Time::ZERO);
    scene.include(end);
    // Round windows tend to begin where faults begin and end.
    let width = end.as_nanos() / WINDOWS + 1;
    let width = width.next_multiple_of(5 * 10_u64.pow(width.ilog10().saturating_sub(1)));
    let mut rates = Plot::new("per second");
    for (name, series) in [
        // The first curve is the widest.
        ("response", "successful responses (goodput)"),
        ("request.arrived", "attempts at the server, with retries"),
        ("request", "client requests"),
    ] {
        let mut counts = [0.0; WINDOWS as usize];
        for event in evidence.events.iter().filter(|event| event.name == name) {
            if let Some(count) = counts.get_mut((event.at.as_nanos() / width) as usize) {
                *count += f64::from(name != "response" || event.text("outcome") == "ok");
            }
        }
        if name != "request.arrived" || evidence.declares(name) {
            for (window, count) in (0..(end.as_nanos() / width).max(1)).zip(counts) {
                let rate = (count * 1e9 / width as f64).round();
                rates.add(series, Time::from_nanos(window * width), rate);
            }
        }
    }
    scene.plots.push(rates);
    scene.plots.extend(queues(evidence.run, plan, end).filter(|plot| !plot.series.is_empty()));
    Some(scene)
}

/// Plots the longest queues up to `end`.
fn queues(run: &Run, plan: &Plan, end: Time) -> Option<Plot> {
    let catalog = &run.catalog;
    let events_max = run.repeatable_events()?;
    let mut world = plan.start_rerun(run);
    let mut plot = Plot::new("queue length (requests)");
    let mut due = Time::ZERO;
    while due <= end && world.counters().events < events_max && world.step() {
        let now = world.gauges(NodeId(0)).at;
        if now < due {
            continue;
        }
        due = now + Duration::from_nanos(end.as_nanos() / SAMPLES + 1);
        for (node, name) in (0..).map(NodeId).zip(&catalog.nodes) {
            plot.add(name, now, (world.queued_requests(node) + world.gauges(node).inbox) as f64);
        }
    }
    let peak = |points: &[(Time, f64)]| points.iter().map(|point| point.1 as u64).max();
    plot.series.retain(|series| peak(&series.points) > Some(1));
    plot.series.order_by_key(|series| std::cmp::Reverse(peak(&series.points)));
    plot.series.truncate(QUEUES_MAX);
    Some(plot)
}
