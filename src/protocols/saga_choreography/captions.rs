//! The short texts of the messages and records of choreographed sagas, for stories and their diagrams.
//!
//! ```text
//!   Batch(group 3, offset 3, events [(saga 3, Did(step 2), Order(…))], …) ──▶ "payment done" of saga 3
//! ```
//!
//! A story is about the events. The broker's offsets, groups and sequence numbers stay in the trace.

use super::{Config, Event, LocalTxn, Message, Record, StepEvent, local_txn::StepOutcome};
use crate::{
    base::ids::NodeId,
    engine::observe::work::{Announcement, Work},
    protocols::blocks::broker,
};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, steps: &[String]) -> Option<String> {
    if let Some(Message::Broker(message)) = payload.downcast_ref() {
        return message.caption(&|event| event_caption(event, steps));
    }
    match payload.downcast_ref()? {
        Record::Broker(broker::Record::Appended { event, .. }) | Record::Published(event) => {
            Some(event_caption(event, steps))
        }
        Record::Turn(txn) => txn_caption(txn, steps),
        _ => None,
    }
}

/// Describes an event that a service is about to log and publish.
#[cold]
pub(super) fn announcement(event: &Event, config: &Config) -> Work {
    let plan = config.plan();
    let steps: Vec<String> = config.steps.iter().map(|step| step.name.clone()).collect();
    let (subscribers, mut unsubscribed): (Vec<_>, Vec<_>) = (0..steps.len() as u16)
        .map(NodeId)
        .partition(|node| config.topics(&plan, node.0).contains(&event.what.topic()));
    unsubscribed.retain(|node| plan.subscribers(event.what) >> node.0 & 1 == 1);
    Work::Announced(Box::new(Announcement {
        saga: event.saga,
        name: event_name(event.what, &steps),
        caption: event_caption(event, &steps),
        subscribers,
        unsubscribed,
    }))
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
        StepEvent::UndoFailed(step) => format!("\"undo failed at or after {}\"", name(step)),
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
        StepOutcome::LeftInEffect => "did not undo",
        StepOutcome::Tombstone => "barred",
    };
    Some(format!("{verb} {} (saga {})", steps[usize::from(txn.step)], txn.saga))
}
