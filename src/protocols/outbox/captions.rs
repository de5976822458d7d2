//! The short texts of the messages and records of the outbox, for stories and their diagrams.
//!
//! ```text
//!   Rows(after row 12, [row 14: (order 14, key 0, value 6)]) ──▶ Rows(event 14)
//! ```

use super::{Event, Message, Record};
use crate::protocols::blocks::broker::list_caption;
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    if let Some(Record::Broker(record)) = payload.downcast_ref() {
        return record.caption(&of_event);
    }
    match payload.downcast_ref()? {
        Message::Broker(message) => message.caption(&of_event),
        Message::Rows { rows, .. } => {
            let events = list_caption(rows.iter().map(|(_, event)| of_event(event)).collect())?;
            Some(format!("Rows({events})"))
        }
        Message::ReadOutbox { .. } => None,
    }
}

fn of_event(event: &Event) -> String {
    format!("event {}", event.order)
}
