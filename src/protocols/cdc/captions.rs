//! The short texts of the messages and records of CDC, for stories and their diagrams.
//!
//! ```text
//!   Publish(([(key 0, value 7, v1)], schema First), topic 0 partition 0, …) ──▶ key 0 = 7
//! ```

use super::{Event, Message, Record, RowChange, Schema};
use crate::protocols::blocks::broker::{change_caption, list_caption};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    if let Some(Record::Broker(record)) = payload.downcast_ref() {
        return record.caption(&of_event);
    }
    match payload.downcast_ref()? {
        Message::Broker(message) => message.caption(&of_event),
        Message::Scanned { rows, schema, .. } => {
            Some(format!("Scanned({})", of_rows(rows, *schema)))
        }
        Message::Found { rows, schema, .. } => Some(format!("Found({})", of_rows(rows, *schema))),
        Message::Changes { commits, schema, .. } => {
            let changes = commits.iter().flat_map(|commit| &commit.changes);
            let changes = changes.map(|(key, cell)| change_caption(*key, *cell));
            Some(format!("Changes({})", in_schema(changes.collect(), *schema)))
        }
        _ => None,
    }
}

fn of_event(event: &Event) -> String {
    of_rows(&event.changes, event.schema)
}

fn of_rows(rows: &[RowChange], schema: Schema) -> String {
    in_schema(rows.iter().map(|row| change_caption(row.key, row.cell)).collect(), schema)
}

fn in_schema(changes: Vec<String>, schema: Schema) -> String {
    let text = list_caption(changes).unwrap_or_else(|| "no rows".to_owned());
    if schema == Schema::First { text } else { format!("{text} in schema 2") }
}
