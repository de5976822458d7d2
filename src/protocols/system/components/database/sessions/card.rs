//! The open transactions on a primary's card: their writes, their locks and their waits.
//!
//! ```text
//!   [request=10  bank1 holds the lock on accounts id=1]  [request=12  bank1 waits for request 10]
//! ```

use super::{Session, SessionId, Sessions, State, execution::JournalEntry};
use crate::{
    base::text::plural::join_with_and,
    engine::api::card::{CardCell, Tone},
    protocols::system::{
        components::{
            card::{Context, LISTED_MAX},
            database::card::RowWrite,
        },
        model::{Model, values::REQUEST},
        prelude::*,
    },
    sql::Schema,
};

/// The number of locks that a transaction's cell names.
const LOCKS_MAX: usize = 3;

impl Session {
    fn client_request(&self) -> Option<Scalar> {
        self.progress.context.fields.get(*REQUEST)
    }
}

impl Sessions {
    pub(in super::super) fn waiting_count(&self) -> usize {
        self.open.values().filter(|it| matches!(it.state, State::Waiting(_))).count()
    }

    /// Lists the writes that are not yet in the log, each with its client request.
    pub(in super::super) fn uncommitted(
        &self,
        model: &Model,
        schema: Option<&Schema>,
    ) -> Vec<(RowWrite, Option<Scalar>)> {
        let mut writes = Vec::new();
        let is_open =
            |it: &&Session| !it.work.is_failed && !matches!(it.state, State::Committing(_));
        for session in self.open.values().map(Box::as_ref).filter(is_open) {
            let keyed =
                session.work.provisional.iter().filter_map(|it| RowWrite::of(it, model, schema));
            let changes = session.work.journal.iter().flat_map(|entry| match entry {
                JournalEntry::Rows(changes, _) => changes.as_slice(),
                JournalEntry::Keyed { .. } => &[],
            });
            let rows = changes.filter_map(|change| RowWrite::of_schema(change, schema?));
            writes.extend(keyed.chain(rows).map(|write| (write, session.client_request())));
        }
        writes
    }

    pub(in super::super) fn cells(&self, context: &Context<'_>) -> Vec<CardCell> {
        self.open
            .iter()
            .take(LISTED_MAX)
            .map(|(id, session)| self.cell(*id, session, context))
            .collect()
    }

    fn cell(&self, (client, _): SessionId, session: &Session, context: &Context<'_>) -> CardCell {
        let mut locks = self.engine.describe_locks(session.txn);
        if LOCKS_MAX < locks.len() {
            let others = locks.split_off(LOCKS_MAX).len();
            locks.push(format!("{others} more"));
        }
        let holds = match locks.as_slice() {
            [] => "holds no lock".to_owned(),
            [lock] => format!("holds the lock on {lock}"),
            _ => format!("holds locks on {}", join_with_and(&locks)),
        };
        let (text, tone) = match &session.state {
            State::Waiting(holder) => {
                let holder = self
                    .by_txn
                    .get(&self.holder(session, *holder))
                    .and_then(|id| Some((id.0, self.open.get(id)?)));
                let holder = holder.map_or("another transaction".to_owned(), |(node, session)| {
                    let request = session.client_request();
                    request.map_or(context.name(node).to_owned(), |it| format!("request {it}"))
                });
                let also = if locks.is_empty() { String::new() } else { format!(", and {holds}") };
                (format!("waits for a lock of {holder}{also}"), Tone::Bad)
            }
            State::Forcing | State::Committing(_) if self.server.is_some() => {
                ("is committing".to_owned(), Tone::Active)
            }
            // The locks of a real server are not known here.
            State::Idle(_) if self.server.is_some() => ("is open".to_owned(), Tone::Plain),
            State::Forcing | State::Committing(_) => {
                (format!("is committing, and {holds}"), Tone::Active)
            }
            State::Paused => (format!("runs a statement, and {holds}"), Tone::Active),
            State::Idle(_) if locks.is_empty() => (holds, Tone::Plain),
            State::Idle(_) => (holds, Tone::Active),
        };
        let cell = CardCell::new(format!("{} {text}", context.name(client))).tone(tone);
        match session.client_request() {
            Some(request) => cell.caption(format!("request={request}")),
            None => cell,
        }
    }
}
