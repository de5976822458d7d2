//! The short texts of the messages, records and timers of orchestrated sagas, for stories and their diagrams.
//!
//! ```text
//!   Do(step 2 of saga 1) ──▶ Do payment (saga 1)
//! ```

use super::{
    Message, Record, StepId, Timer,
    calls::decode_call_id,
    formatting::{direction_text, state_text},
    journal::{Row, Saga, StepState},
};
use crate::protocols::blocks::{database, rpc};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, steps: &[String]) -> Option<String> {
    if let Some(Record::Saga(database::Record::Committed(commit))) = payload.downcast_ref() {
        return commit.changes.iter().find_map(|change| match &change.row {
            Some(Row::Sagas(saga)) => Some(of_saga(saga, steps)),
            _ => None,
        });
    }
    let (verb, StepId { saga, step }) = if let Some(message) = payload.downcast_ref::<Message>() {
        let (verb, step) = of_message(message);
        (verb.to_owned(), step)
    } else if let Some(timer) = payload.downcast_ref::<Timer>() {
        of_timer(timer)?
    } else {
        let Record::Service(database::Record::Committed(commit)) = payload.downcast_ref()? else {
            return None;
        };
        let mut rows = commit.changes.iter().filter_map(|change| change.row.as_ref());
        let (verb, step) = rows.find_map(super::services::Row::outcome)?;
        (verb.to_owned(), step)
    };
    Some(format!("{verb} {} (saga {saga})", steps.get(usize::from(step))?))
}

/// Lists the steps that have begun: `saga 7 runs (order done, payment called)`.
fn of_saga(saga: &Saga, steps: &[String]) -> String {
    let begun =
        steps.iter().zip(saga.steps.iter()).filter(|(_, state)| **state != StepState::Waits);
    let states: Vec<String> =
        begun.map(|(name, state)| format!("{name} {}", state_text(*state))).collect();
    let text = format!("saga {} {}", saga.number, direction_text(saga.course));
    if states.is_empty() { text } else { format!("{text} ({})", states.join(", ")) }
}

const fn of_message(message: &Message) -> (&'static str, StepId) {
    match *message {
        Message::Do(request) => ("Do", request.at),
        Message::Did(step) => ("Did", step),
        Message::Refused(step) => ("Refused", step),
        Message::Undo(request) => ("Undo", request.at),
        Message::Undid(step) => ("Undid", step),
        Message::UndoRefused(step) => ("UndoRefused", step),
        Message::Release(request) => ("Release", request.at),
        Message::Released(step) => ("Released", step),
    }
}

fn of_timer(timer: &Timer) -> Option<(String, StepId)> {
    let (name, call) = match *timer {
        Timer::Call(rpc::Timer::Timeout(call)) => ("Timeout", call),
        Timer::Call(rpc::Timer::Retry(call)) => ("Retry", call),
        Timer::Again(call) => ("Again", call),
        Timer::Redeliver { at, reply, .. } => {
            return Some((format!("Redelivery of {reply:?}"), at));
        }
        Timer::Call(_) | Timer::SagaTimeout(_) | Timer::Commit { .. } | Timer::Purge(_) => {
            return None;
        }
    };
    let (kind, step) = decode_call_id(call);
    Some((format!("{name} of {kind:?}"), step))
}
