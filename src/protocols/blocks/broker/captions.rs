//! The short texts of a broker's messages and records, for stories and their diagrams.
//!
//! ```text
//!   Batch(group 0, offset 8, events [(order 14, key 0, value 6)], attempt 1, …) ──▶ event 14
//! ```
//!
//! A story is about the events. The broker's offsets, groups and sequence numbers stay in the trace.

use super::{Message, Record};

/// The number of a list's items that are named.
const ITEMS_MAX: usize = 3;

impl<E> Message<E> {
    pub(crate) fn caption(&self, of_event: &dyn Fn(&E) -> String) -> Option<String> {
        match self {
            Self::Publish { event, .. } => Some(of_event(event)),
            Self::Batch(batch) => list_caption(batch.events.iter().map(of_event).collect()),
            Self::Published { .. } => Some("Published".to_owned()),
            Self::Ack { .. } => Some("Ack".to_owned()),
            Self::Failed { attempt, .. } => Some(format!("Failed(attempt {attempt})")),
            Self::Poll { .. } => Some("Poll".to_owned()),
            Self::Assigned { .. } => Some("Assigned".to_owned()),
        }
    }
}

impl<E> Record<E> {
    pub(crate) fn caption(&self, of_event: &dyn Fn(&E) -> String) -> Option<String> {
        let Self::Appended { event, .. } = self else { return None };
        Some(of_event(event))
    }
}

/// Names the first items and counts the others. Returns `None` for an empty list.
pub(crate) fn list_caption(mut items: Vec<String>) -> Option<String> {
    let others = items.len().saturating_sub(ITEMS_MAX);
    items.truncate(ITEMS_MAX);
    match others {
        _ if items.is_empty() => None,
        0 => Some(items.join(", ")),
        _ => Some(format!("{} and {others} more", items.join(", "))),
    }
}

/// Names a change event: the new value of a row, or `None` for its deletion.
pub(crate) fn change_caption(key: u32, value: Option<i64>) -> String {
    match value {
        Some(value) => format!("key {key} = {value}"),
        None => format!("key {key} deleted"),
    }
}
