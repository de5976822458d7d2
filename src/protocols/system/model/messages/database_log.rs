//! The entries of a database's replicated log.
//!
//! An entry holds all the changes of one transaction, so that they survive together.

use super::Response;
use crate::{
    protocols::system::{
        mechanisms::{replicated_log::Position, saga_plan::Progress},
        model::{
            Model,
            forecast::Paired,
            values::{Basis, Context, Event, Shared, VERSION, qualified},
        },
        prelude::*,
    },
    sql::{RowChange, WriteSet},
};
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

/// The name of a table, handler or lease service, and a key within it.
pub(crate) type Key = (Symbol, Scalar);

/// A row. A deleted one is kept, so that its version continues.
#[derive(Clone, Serialize)]
pub(crate) struct Row {
    pub(crate) fields: Fields,
    pub(crate) is_deleted: bool,
    /// The commit that last wrote it.
    pub(crate) position: Position,
    /// The commits that this write depended on. A read of the row inherits them.
    #[serde(skip_serializing)]
    pub(crate) basis: Basis,
}

impl Row {
    pub(crate) fn version(&self) -> i64 {
        self.fields.get(*VERSION).and_then(Scalar::as_int).expect("a stored row has a version")
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_deleted { f.write_str("deleted") } else { self.fields.fmt(f) }
    }
}

/// The stored result of a handler with `once_per`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct StoredResult {
    /// The request that stored it. Its own retries get the response again.
    pub(crate) by: Option<(NodeId, CallId)>,
    pub(crate) response: Response,
}

/// An open saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SagaRow {
    pub(crate) id: u64,
    /// An index into the model's sagas.
    pub(crate) definition: usize,
    pub(crate) context: Context,
    pub(crate) progress: Progress,
    /// Increases whenever an instance resumes the saga.
    pub(crate) epoch: u32,
    /// Increases with each update of the progress.
    pub(crate) sequence: u32,
    pub(crate) updated_at: Time,
}

/// An event in a feed.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct FeedItem {
    pub(crate) event: Shared<Event>,
    /// The row of a captured table; `None` for an outbox event.
    pub(crate) row: Option<Key>,
    /// The order in which the `Outbox` actions of sessions ran; otherwise 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) outbox_id: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// One effect of a transaction.
#[derive(Clone, Debug, Serialize)]
pub(crate) enum Change {
    /// `event` is the name of the row event, and `fields` are those of the handler afterwards.
    Row {
        key: Key,
        row: Row,
        event: Symbol,
        fields: Fields,
    },
    Feed(u16, FeedItem),
    /// The handler is about to publish this event directly. Only `EndToEnd` uses it.
    Owed(Shared<Event>),
    OnceKey(Key, Arc<StoredResult>),
    FencingToken(Key, i64),
    SagaStarted(Box<SagaRow>),
    SagaUpdated(Box<SagaRow>),
    SagaEnded {
        saga: Box<SagaRow>,
        is_completed: bool,
    },
    /// A polling relay has published its feed up to this index.
    Published(u16, u32),
    /// A connector has created its slot on this node.
    SlotCreated(u16, NodeId),
    Restored,
    /// A row of a schema's table, with its event for rules.
    SchemaRow {
        table: Symbol,
        event: Symbol,
        fields: Fields,
        change: RowChange,
    },
    /// What a new primary needs to rebuild the versions of a session's rows.
    Tables(Arc<WriteSet>),
}

impl Change {
    pub(crate) fn feed(&self) -> Option<u16> {
        if let Self::Feed(feed, _) = self { Some(*feed) } else { None }
    }

    /// Returns the event that rules see when a row or a saga's start or end commits.
    pub(crate) fn named_event(&self, model: &Model) -> Option<(Symbol, &Fields)> {
        let (saga, verb) = match self {
            Self::Row { event, fields, .. } | Self::SchemaRow { event, fields, .. } => {
                return Some((*event, fields));
            }
            Self::SagaStarted(saga) => (saga, "started"),
            Self::SagaEnded { saga, is_completed: true } => (saga, "done"),
            Self::SagaEnded { saga, is_completed: false } => (saga, "undone"),
            _ => return None,
        };
        Some((qualified(model.sagas[saga.definition].name, verb), &saga.context.fields))
    }
}

/// A log entry. The first one of a term has no changes, unless it is a restore.
#[derive(Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) at: Time,
    pub(crate) changes: Vec<Change>,
    /// Only `EndToEnd` uses it.
    #[serde(skip_serializing)]
    pub(crate) paired: Option<Arc<Paired>>,
}

/// Lists the written rows and counts the other changes.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = f.debug_list();
        for change in &self.changes {
            match change {
                Change::Row { key: (table, key), .. } => list.entry(&format_args!("{table} {key}")),
                Change::Feed(_, item) => list.entry(&format_args!("{}", item.event.name)),
                Change::OnceKey((handler, key), _) => {
                    list.entry(&format_args!("{handler} key {key}"))
                }
                Change::SagaStarted(_) => list.entry(&format_args!("saga starts")),
                Change::SagaUpdated(_) => list.entry(&format_args!("saga progress")),
                Change::SagaEnded { .. } => list.entry(&format_args!("saga ends")),
                Change::SchemaRow { event, .. } => list.entry(&format_args!("{event}")),
                Change::Owed(_) | Change::Tables(_) => continue,
                other => list.entry(other),
            };
        }
        list.finish()
    }
}
