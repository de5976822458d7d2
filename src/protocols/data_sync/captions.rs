//! The short texts of the messages and records of data synchronization, for stories and their diagrams.
//!
//! ```text
//!   Publish(((key 0, value 7, v1), schema First), topic 0 partition 0, …) ──▶ key 0 = 7
//! ```

use super::{Event, Message, Record, RowChange, Schema};
use crate::protocols::blocks::broker::{change_caption, list_caption};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    match payload.downcast_ref() {
        Some(Record::Broker(record)) => return record.caption(&of_event),
        Some(Record::Took(_, rows)) => {
            return Some(format!("its new position, with {}", of_rows(rows)));
        }
        _ => {}
    }
    match payload.downcast_ref()? {
        Message::Broker(message) => message.caption(&of_event),
        Message::Found { changes, .. } => Some(format!("Found({})", of_rows(changes))),
        Message::Ask(_) => None,
    }
}

fn of_event(event: &Event) -> String {
    let text = change_caption(event.change.key, event.change.value);
    if event.schema == Schema::First { text } else { format!("{text} in schema 2") }
}

fn of_rows(rows: &[RowChange]) -> String {
    let changes = rows.iter().map(|row| change_caption(row.key, row.value));
    list_caption(changes.collect()).unwrap_or_else(|| "no rows".to_owned())
}
