//! The `cards` and `inspect` requests: what the nodes know at one event.
//!
//! ```text
//!   text, seed, event ──rerun up to the event──┬──▶ cards:    a card per node, and one for the clients
//!                                              └──▶ inspect:  all fields of one node
//! ```
//!
//! Both show the state after the handler that contains the event. A rerun without a recording
//! handles millions of events per second, so the back end keeps no snapshots.

use super::{
    Backend, RUN_LIMIT, Subject, ensure_not_cancelled,
    outline::{Outline, default_card},
    too_long_message,
};
use crate::{
    base::{
        ids::{NodeId, Seed},
        order::Order as _,
    },
    engine::{
        api::card::{Card, Tone},
        events::operations::{HistoryEntry, OpOutcome},
        observe::trace::Recording,
        sim::{
            cancel::poll,
            limits::MemoryLimit,
            runner::{Catalog, Simulation},
        },
    },
    report::{event_format::summarize_operation, page::snapshot_fields},
    scenario::plan::Plan,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The number of requests that the clients' card lists.
const LISTED_REQUESTS: usize = 3;
/// The number of finished requests among which the clients' card counts timeouts.
const COUNTED_REQUESTS: usize = 100;

#[derive(Deserialize)]
pub(super) struct CardsRequest {
    #[serde(flatten)]
    subject: Subject,
    event: u32,
    /// The requests of the story, which the clients' card prefers to later ones.
    #[serde(default)]
    requests: Vec<u32>,
}

#[derive(Serialize)]
pub(super) struct Cards {
    event: u32,
    /// One per node, then one for all clients.
    cards: Vec<Card>,
}

#[derive(Deserialize)]
pub(super) struct InspectRequest {
    #[serde(flatten)]
    position: CardsRequest,
    node: String,
}

pub(super) fn cards(backend: &Backend<'_>, request: &CardsRequest) -> Result<String, String> {
    let plan = backend.plan(&request.subject)?;
    let cards = cards_after(&plan, request.subject.seed.0, request.event, &request.requests)?;
    serde_json::to_string(&cards).map_err(|error| error.to_string())
}

pub(super) fn cards_after(
    plan: &Plan,
    seed: Seed,
    event: u32,
    preferred: &[u32],
) -> Result<Cards, String> {
    let initial = start(plan, seed);
    let simulation = rerun(plan, seed, event)?;
    let names = &plan.catalog.nodes;
    let card = |node| {
        simulation.card(node).unwrap_or_else(|| {
            let read = |state: Option<String>| Outline::of(&state.unwrap_or_default(), names);
            let now = simulation.marked_state(node);
            let first = initial.marked_state(node);
            let card = default_card(&read(now), &read(first));
            match simulation.gauges(node).inbox {
                0 => card,
                inbox => card.badge(format!("{inbox} queued"), Tone::Warning),
            }
        })
    };
    let mut cards: Vec<Card> = (0..names.len() as u16).map(NodeId).map(card).collect();
    cards.push(clients_card(simulation.history(), &plan.catalog, preferred));
    Ok(Cards { event, cards })
}

pub(super) fn inspect(backend: &Backend<'_>, request: &InspectRequest) -> Result<Value, String> {
    let plan = backend.plan(&request.position.subject)?;
    let unknown = || format!("no node is called `{}`", request.node);
    let node = plan.catalog.find_node(&request.node).ok_or_else(unknown)?;
    let simulation = rerun(&plan, request.position.subject.seed.0, request.position.event)?;
    let mut view = simulation.glance(node);
    view.state.clear();
    let state = simulation.marked_state(node).map(|state| Outline::of(&state, &plan.catalog.nodes));
    Ok(json!({ "fields": snapshot_fields(&view), "state": state }))
}

/// Returns the simulation after its nodes have booted.
fn start(plan: &Plan, seed: Seed) -> Box<dyn Simulation> {
    let mut simulation = plan.configured.simulation(plan.setup.clone());
    simulation.reset(seed, Recording::HashOnly);
    simulation
}

fn rerun(plan: &Plan, seed: Seed, event: u32) -> Result<Box<dyn Simulation>, String> {
    let mut simulation = start(plan, seed);
    while simulation.trace().latest().0 < event && simulation.step() {
        poll(simulation.counters().events);
        if simulation.trace().latest().0 as usize > RUN_LIMIT.entries {
            return Err(too_long_message(MemoryLimit::RecordedEvents));
        }
    }
    ensure_not_cancelled()?;
    Ok(simulation)
}

/// Lists the preferred and the latest requests, and counts those that wait or have recently timed out.
fn clients_card(history: &[HistoryEntry], catalog: &Catalog, preferred: &[u32]) -> Card {
    let mut finished = 0;
    let mut timeouts = 0;
    let outcomes = history.iter().rev().filter_map(|entry| entry.ending);
    for (_, outcome) in outcomes.take(COUNTED_REQUESTS) {
        finished += 1;
        timeouts += usize::from(outcome == OpOutcome::Unknown);
    }
    let waiting = history.iter().filter(|entry| entry.ending.is_none()).count();
    let mut card = Card::new();
    if waiting > 0 {
        card = card.role(format!("{waiting} waiting"), Tone::Plain);
    }
    if timeouts > 0 && history.len() > LISTED_REQUESTS {
        card = card.badge(format!("{timeouts} of last {finished} timed out"), Tone::Bad);
    }

    let is_preferred = |entry: &&HistoryEntry| preferred.contains(&entry.op.0);
    let others = history.iter().rev().filter(|entry| !is_preferred(entry));
    let mut listed: Vec<_> =
        history.iter().rev().filter(is_preferred).chain(others).take(LISTED_REQUESTS).collect();
    listed.order_by_key(|entry| (!is_preferred(entry), entry.invoked));
    for entry in listed {
        let (request, outcome) = summarize_operation(catalog, entry);
        card = card.field(&request, outcome);
    }
    card
}
