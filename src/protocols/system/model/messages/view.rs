//! The log record of a view.
//!
//! It holds an event together with its offset, so that both survive a crash or neither does.

use crate::{
    base::debug_text::debug_text,
    protocols::system::{
        mechanisms::{replicated_log::Position, view_store::ViewEvent},
        model::values::{Event, EventKind, Shared, qualified},
        prelude::*,
    },
    vocabulary::system::Consumed,
};
use serde::{Deserialize, Serialize};

/// A consumed event, with its place in the topic.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ViewRecord {
    pub(crate) view: Symbol,
    pub(crate) event: Shared<Event>,
    pub(crate) partition: u16,
    pub(crate) offset: u32,
    /// The end of the broker's log when the event was fetched.
    pub(crate) seen: Position,
    /// Whether the store takes it. It ignores stale, duplicate and late events.
    pub(crate) is_accepted: bool,
}

debug_text!(ViewRecord {
    Self { view, event, partition, offset, seen, is_accepted } =>
        "({view}, {event:?}, partition {partition:?}, offset {offset:?}, is accepted \
         {is_accepted:?}, log end {seen:?})";
});

impl ViewRecord {
    pub(crate) fn facts(&self, facts: &mut Facts) {
        let verb = match self.event.kind {
            EventKind::SnapshotStart => return,
            _ if !self.is_accepted => "ignored",
            EventKind::Change => "updated",
            EventKind::Deletion => "deleted",
        };
        facts.emit_fields(qualified(self.view, verb), &self.event.context.fields);
        facts.emit_custom(&Consumed { consumer: self.view, id: self.event.id });
    }
}

pub(crate) fn view_event(event: &Event, partition: u16) -> ViewEvent {
    let Event { id, topic, name, at, kind, .. } = *event;
    let fields = event.context.fields.clone();
    ViewEvent { id, topic, partition, name, fields, is_delete: kind == EventKind::Deletion, at }
}
