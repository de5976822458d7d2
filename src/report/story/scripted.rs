//! The steps that the story of a short script requires, whether the run passes or fails.
//!
//! ```text
//!   at most five listed requests and three injected faults ──▶ each of them, and each recovery
//! ```
//!
//! Its author wrote each request and fault for a reason, and expects to find it in the picture.

use super::{
    events::Wording, needed, protocol::ProtocolSlice, request::system_work, selection::Candidate,
    storage,
};
use crate::report::{
    causality::{
        graph::Vertex,
        protocol::{ProtocolGraph, is_short_script},
    },
    prelude::*,
};

/// Returns the steps up to `horizon`, unless the run is no short script. Some may be `offered` already.
pub(super) fn steps(wording: &Wording<'_>, offered: &[Candidate], horizon: Time) -> Vec<Candidate> {
    let run = wording.run;
    if !is_short_script(run) {
        return Vec::new();
    }
    let (graph, slices) = ProtocolGraph::of_script(run, wording.faults);
    let mut steps = needed::requests(wording, offered);
    if run.catalog.is_system() {
        for vertex in slices.recoveries.vertices.keys() {
            if let Vertex::Fault(index) = *vertex {
                let fault = &wording.faults.all[index];
                steps.push(Candidate::new(Some(*vertex), wording.fault_step(fault)));
            }
        }
        steps.extend(system_recoveries(wording, offered));
    } else {
        for found in ProtocolSlice::new(&graph, &slices.recoveries, wording, "").candidates() {
            // Without its distance, it takes no room from the steps that explain a violation.
            let mut step = Candidate::new(found.vertices.first().copied(), found.step);
            (step.form, step.request) = (found.form, found.request);
            steps.push(step);
        }
    }
    steps.extend(needed::delay_rules(wording, &[]));
    for (_, crash) in wording.faults.lasting() {
        steps.extend(storage::crash_outcome(run, crash.entry));
    }

    steps.retain(|it| it.step.at <= horizon && !is_offered_without_vertex(it, offered));
    steps.into_iter().map(Candidate::required).collect()
}

/// The selection recognizes a duplicate only by its vertex.
fn is_offered_without_vertex(new: &Candidate, offered: &[Candidate]) -> bool {
    let key = |it: &Candidate| (it.vertices.is_empty(), it.step.position(), it.step.kind);
    new.vertices.is_empty() && offered.iter().any(|it| key(it) == key(new))
}

/// Returns the first step of each request that went on after the end of a fault.
fn system_recoveries(wording: &Wording<'_>, offered: &[Candidate]) -> Vec<Candidate> {
    let mut steps = Vec::<Candidate>::new();
    for call in &wording.run.history {
        let work = system_work(wording, call);
        for (_, fault) in wording.faults.lasting() {
            let is_later = |step: &&Step| {
                (step.kind != StepKind::Fault && fault.until <= step.at)
                    && Some(fault.entry.event) < step.event
            };
            let is_hit = call.invoked_at < fault.until;
            let Some(next) = work.iter().find(is_later).filter(|_| is_hit) else { continue };

            let is_same =
                |it: &&Candidate| (it.step.event, it.step.node) == (next.event, next.node);
            if !steps.iter().any(|it| is_same(&it)) {
                let known = offered.iter().find(is_same).cloned();
                steps.push(known.unwrap_or_else(|| Candidate::new(None, next.clone())));
            }
        }
    }
    steps
}
