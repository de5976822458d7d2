//! The playground's card of a service or the broker: sagas, steps and compensations.
//!
//! A service shows its own step of each saga. The broker shows the events of the latest saga.

use super::{
    Event, SagaChoreography, Service, StepEvent,
    local_txn::StepOutcome,
    settings::{Config, ROOT},
};
use crate::{
    engine::api::card::{Card, CardCell, Tone},
    protocols::blocks::broker::Broker,
    vocabulary::orders::saga_outcome_label,
};

pub(super) fn of(node: &SagaChoreography, config: &Config) -> Card {
    match node {
        SagaChoreography::Broker(broker) => broker_card(broker, config),
        SagaChoreography::Service(service) => service_card(service),
    }
}

fn service_card(service: &Service) -> Card {
    let mut steps = Vec::new();
    let mut outcomes = Vec::new();
    for (number, saga) in service.sagas.iter() {
        let cell = |(text, tone): (&str, Tone)| {
            CardCell::new(text).caption(format!("saga {number}")).tone(tone)
        };
        steps.push(cell(match saga.effect.map(|effect| effect.fate) {
            None => ("not run", Tone::Muted),
            Some(StepOutcome::Done) => ("done", Tone::Good),
            Some(StepOutcome::Refused) => ("failed", Tone::Bad),
            Some(StepOutcome::Undone) => ("undone", Tone::Warning),
            Some(StepOutcome::LeftInEffect) => ("not undone", Tone::Bad),
            Some(StepOutcome::Tombstone) => ("skipped", Tone::Muted),
        }));
        outcomes.push(cell(saga.end.map_or(("running", Tone::Active), saga_outcome_label)));
    }
    let card = Card::new().strip("its step", steps);
    if service.step_config.step == ROOT { card.strip("sagas", outcomes) } else { card }
}

fn broker_card(broker: &Broker<Event>, config: &Config) -> Card {
    let events = || broker.durable_state().all_events();
    let Some(latest) = events().map(|event| event.saga).max() else { return Card::new() };
    let mut cells = Vec::new();
    for event in events().filter(|event| event.saga == latest) {
        let (step, text, tone) = match event.what {
            StepEvent::Did(step) => (step, "done", Tone::Good),
            StepEvent::Failed(step) => (step, "failed", Tone::Bad),
            StepEvent::Undid(step) => (step, "aborted", Tone::Warning),
            StepEvent::UndoFailed(step) => (step, "undo failed", Tone::Bad),
            StepEvent::Cancel(step) => (step, "cancel", Tone::Warning),
        };
        cells.push(CardCell::new(text).caption(config.step_name(step)).tone(tone));
    }
    Card::new().grid(&format!("events of saga {latest}"), cells)
}
