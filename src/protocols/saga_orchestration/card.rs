//! The playground's card of the orchestrator or a service: sagas, steps and compensations.
//!
//! ```text
//!   saga 4 compensating        order done · inventory failed · payment undone · shipping not run
//! ```
//!
//! The orchestrator shows the steps of its oldest unfinished saga, or else of its latest one.

use super::{
    Orchestrator, SagaOrchestration,
    journal::{Direction, Saga, Sagas, StepState},
    services::{ServiceState, StepOutcome},
    store::Workers,
};
use crate::{
    engine::api::card::{Card, CardCell, Tone},
    vocabulary::orders::saga_outcome_label,
};

pub(super) fn of(node: &SagaOrchestration, name: &str) -> Card {
    match node {
        SagaOrchestration::Orchestrator(orchestrator) => orchestrator_card(orchestrator),
        SagaOrchestration::Service(service) => service_card(service, name),
    }
}

fn orchestrator_card(node: &Orchestrator) -> Card {
    let status = |saga: &Saga| match (node.saga_outcome(saga.number), saga.course) {
        (Some(outcome), _) => saga_outcome_label(outcome),
        (None, Direction::Forward) => ("running", Tone::Active),
        (None, Direction::Backward) => ("compensating", Tone::Warning),
    };
    let sagas: Vec<&Saga> = node.database.scan(Sagas).map(|(_, saga)| saga).collect();
    let mut cells = Vec::new();
    for saga in &sagas {
        let (text, tone) = status(saga);
        cells.push(CardCell::new(text).caption(format!("saga {}", saga.number)).tone(tone));
    }
    let card = add_workers(Card::new().strip("sagas", cells), &node.workers);
    let unfinished = sagas.iter().find(|saga| !node.is_finished(saga.number));
    let Some(saga) = unfinished.or(sagas.last()) else { return card };
    let mut steps = Vec::new();
    for step in node.plan.step_ids() {
        let (text, tone) = match saga.step_state(step) {
            StepState::Waits => ("not run", Tone::Muted),
            StepState::Called => ("called", Tone::Active),
            StepState::Done => ("done", Tone::Good),
            StepState::Refused => ("failed", Tone::Bad),
            StepState::Undone => ("undone", Tone::Warning),
            StepState::UndoRefused => ("undo refused", Tone::Bad),
            StepState::Replacing => ("being replaced", Tone::Warning),
        };
        steps.push(CardCell::new(text).caption(&node.plan.step(step).name).tone(tone));
    }
    card.grid(&format!("steps of saga {}", saga.number), steps)
}

fn add_workers(mut card: Card, workers: &Workers) -> Card {
    if workers.is_idle() {
        return card;
    }
    if !workers.queue.is_empty() {
        card = card.badge(format!("{} queued", workers.queue.len()), Tone::Plain);
    }
    let cells = workers.committing.iter().map(|(worker, unit)| {
        let cell = CardCell::new(format!("saga {}", unit.input.saga()));
        cell.caption(format!("worker {worker}")).tone(Tone::Active).tentative(true)
    });
    card.strip("committing", cells.collect())
}

fn service_card(service: &ServiceState, name: &str) -> Card {
    let mut cells = Vec::new();
    for (saga, step, outcome) in service.step_outcomes() {
        let (text, tone) = match outcome {
            StepOutcome::Done => ("done", Tone::Good),
            StepOutcome::Refused => ("failed", Tone::Bad),
            StepOutcome::Undone => ("undone", Tone::Warning),
            StepOutcome::Tombstone => ("skipped", Tone::Muted),
        };
        let cell =
            CardCell::new(if step == name { text.to_owned() } else { format!("{step} {text}") });
        cells.push(cell.caption(format!("saga {saga}")).tone(tone));
    }
    let cell =
        |(item, free): (u32, i64)| CardCell::new(free.to_string()).caption(format!("item {item}"));
    let stock: Vec<CardCell> = service.free_stock().map(cell).collect();
    let card = Card::new().strip("steps", cells);
    if stock.is_empty() { card } else { card.strip("free stock", stock) }
}
