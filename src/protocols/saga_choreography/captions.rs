//! The short texts of the messages and records of choreographed sagas, for stories and their diagrams.
//!
//! ```text
//!   Batch(group 3, offset 3, events [(saga 3, Did(step 2), Order(…))], …) ──▶ "payment done" of saga 3
//! ```
//!
//! A story is about the events. The broker's offsets, groups and sequence numbers stay in the trace.

use super::{Event, LocalTxn, Message, Record, StepEvent, local_txn::StepOutcome};
use crate::blocks::broker;
use std::any::Any;

/// The number of a batch's events that are named.
const EVENTS_MAX: usize = 3;

pub(super) fn caption(payload: &dyn Any, steps: &[String]) -> Option<String> {
    if let Some(Message::Broker(message)) = payload.downcast_ref() {
        return message_caption(message, steps);
    }
    match payload.downcast_ref()? {
        Record::Broker(broker::Record::Appended { event, .. }) | Record::Published(event) => {
            Some(event_caption(event, steps))
        }
        Record::Turn(txn) => txn_caption(txn, steps),
        _ => None,
    }
}

fn message_caption(message: &broker::Message<Event>, steps: &[String]) -> Option<String> {
    match message {
        broker::Message::Publish { event, .. } => Some(event_caption(event, steps)),
        broker::Message::Batch(batch) if !batch.events.is_empty() => {
            let named = batch.events.iter().take(EVENTS_MAX);
            let named: Vec<String> = named.map(|event| event_caption(event, steps)).collect();
            Some(match batch.events.len() - named.len() {
                0 => named.join(", "),
                others => format!("{} and {others} more", named.join(", ")),
            })
        }
        broker::Message::Published { .. } => Some("Published".to_owned()),
        broker::Message::Ack { .. } => Some("Ack".to_owned()),
        broker::Message::Failed { attempt, .. } => Some(format!("Failed(attempt {attempt})")),
        broker::Message::Poll { .. } => Some("Poll".to_owned()),
        _ => None,
    }
}

fn event_caption(event: &Event, steps: &[String]) -> String {
    format!("{} of saga {}", event_name(event.what, steps), event.saga)
}

fn event_name(event: StepEvent, steps: &[String]) -> String {
    let name = |step: u16| &steps[usize::from(step)];
    match event {
        StepEvent::Did(step) => format!("\"{} done\"", name(step)),
        StepEvent::Failed(step) => format!("\"{} failed\"", name(step)),
        StepEvent::Undid(step) => format!("\"{} undone\"", name(step)),
        StepEvent::Cancel(step) => format!("\"cancel {}\"", name(step)),
    }
}

fn txn_caption(txn: &LocalTxn, steps: &[String]) -> Option<String> {
    let Some(effect) = txn.deed else {
        return Some(format!("received {} of saga {}", event_name(txn.heard?, steps), txn.saga));
    };
    let verb = match effect.fate {
        StepOutcome::Done => "did",
        StepOutcome::Refused => "refused",
        StepOutcome::Undone => "undid",
        StepOutcome::Tombstone => "barred",
    };
    Some(format!("{verb} {} (saga {})", steps[usize::from(txn.step)], txn.saga))
}
