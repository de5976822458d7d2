//! The requests to a database outside a session, and the result of a commit.
//!
//! `session` has the messages of sessions.

use super::database_log::SagaRow;
use crate::{
    base::{debug_text::debug_text, symbol::LOG_POSITION},
    protocols::system::{
        mechanisms::replicated_log::Position,
        model::{
            forecast::Pairing,
            op::Op,
            values::{Commit, Context, Event, EventKind, Shared, VERSION, id_of},
        },
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// An instance renews the sagas that it runs, and asks for abandoned ones.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SagaClaim {
    pub(crate) service: usize,
    /// The id and epoch of each running saga.
    pub(crate) running: List<(u64, u32)>,
}

debug_text!(SagaClaim {
    Self { service, running } => "(service {service:?}, running sagas {})", running.len();
});

/// A relay or connector has published its feed up to `after`, and asks for more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChangeRequest {
    pub(crate) feed: u16,
    pub(crate) after: Position,
}

/// A request to run operations atomically.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transaction {
    pub(crate) ops: Shared<Vec<Op>>,
    pub(crate) context: Context,
    pub(crate) kind: TransactionKind,
    /// Only `EndToEnd` uses it, so it stays out of a run's hash.
    #[serde(skip_serializing)]
    pub(crate) pairing: Option<Shared<Pairing>>,
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix =
            if matches!(self.kind, TransactionKind::Saga(_)) { "saga progress " } else { "" };
        let ops: Vec<&Op> =
            self.ops.iter().filter(|op| !matches!(op, Op::Fields(_) | Op::Control(_))).collect();
        write!(f, "{prefix}{ops:?} {:?}", self.context)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransactionKind {
    /// Running it twice has the effect of running it once.
    Repeatable,
    Unrepeatable,
    StandbyRead,
    Saga(Box<SagaUpdate>),
}

/// The new progress of a saga. It commits only in the epoch in which it was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SagaUpdate {
    pub(crate) saga: SagaRow,
    /// At the saga's end, whether it completed or was compensated.
    pub(crate) is_completed: Option<bool>,
}

/// The result of a transaction that wrote something.
#[derive(Clone, Serialize)]
pub(crate) struct Committed {
    pub(crate) context: Context,
    pub(crate) commit: Commit,
    pub(crate) at: Time,
    /// The kind of the last row change, if there was one.
    pub(crate) row_change: Option<EventKind>,
    pub(crate) sagas: Vec<SagaRow>,
    /// Whether the last changed row has no version that orders its changes.
    #[serde(skip_serializing)]
    pub(crate) is_ordered_by_commit: bool,
}

impl fmt::Debug for Committed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.commit.position, self.context)
    }
}

impl Committed {
    /// Builds the event that the `Publish` at `step` sends after this commit.
    pub(crate) fn owed_event(&self, topic: Symbol, name: Symbol, step: u16) -> Event {
        let mut event = self.event(topic, name, 0x8000 | usize::from(step));
        event.context.intent = self.context.intent_at(step);
        event
    }

    /// Builds an event of this commit. It has a version only if the commit wrote a row.
    pub(crate) fn event(&self, topic: Symbol, name: Symbol, number: usize) -> Event {
        let mut context = self.context.clone();
        if self.row_change.is_none() {
            context.fields.remove(*VERSION);
        }
        self.add_position(&mut context.fields);
        context.depend_on(self.commit);
        // Ids grow within a commit, which is how views order events without a version.
        let id = id_of(&self.commit) << 16 | number as u64;
        context.intent = id;
        let kind = self.row_change.unwrap_or(EventKind::Change);
        Event { id, topic, name, context, at: self.at, kind }
    }

    /// Adds the position by which views order the events of a row without a usable version.
    pub(crate) fn add_position(&self, fields: &mut Fields) {
        if self.is_ordered_by_commit {
            let position = self.commit.position;
            let number = i64::from(position.term) << 32 | i64::from(position.index);
            fields.set(*LOG_POSITION, Scalar::Int(number));
        }
    }
}
