//! The contents of a database, and the log entries that change them.
//!
//! ```text
//!   Entry [ Row · Event · Key · Token · Saga… ] ──apply──▶ Data { rows, feeds, keys, sagas, … }
//!     └──report, once committed──▶ `orders.inserted` · facts for EndToEnd
//! ```
//!
//! An entry holds the results of a transaction rather than its actions, so a standby needs no
//! clock and makes no decision. Everything in one entry commits together.

use crate::{
    protocols::system::{
        components::{Ctx, replicated::StateMachine},
        mechanisms::replicated_log::Position,
        model::{
            Model,
            messages::database_log::{Change, Entry, FeedItem, Key, Row, SagaRow, StoredResult},
            values::{Commit, qualified},
        },
        prelude::*,
    },
    vocabulary::system::{RowCommitted, SagaBegan, SagaFinished, report_row_change},
};
use serde::Serialize;
use std::{collections::BTreeMap, fmt, sync::Arc};

impl Entry {
    /// Emits the events and facts of a committed entry.
    pub(super) fn report(&self, commit: Commit, model: &Model, facts: &mut Facts) {
        if let Some(paired) = &self.paired {
            paired.report(commit, self.at, facts);
        }
        for change in &self.changes {
            if let Some((name, fields)) = change.named_event(model) {
                facts.emit_fields(name, fields);
            }
            match change {
                Change::Row { key: (table, _), row, .. } => {
                    facts.emit_custom(&RowCommitted {
                        commit: commit.into(),
                        table: *table,
                        row: row.fields.clone(),
                    });
                }
                Change::SchemaRow { table, fields, change, .. } => {
                    let table = *table;
                    facts.emit_custom(&RowCommitted {
                        commit: commit.into(),
                        table,
                        row: fields.clone(),
                    });
                    report_row_change(commit.into(), table, change, facts);
                }
                Change::Feed(_, FeedItem { event, .. }) | Change::Owed(event) => {
                    event.report_committed(Some(commit), facts);
                }
                Change::SagaStarted(saga) => {
                    let SagaRow { id, definition, context, .. } = &**saga;
                    let name = model.sagas[*definition].name;
                    let fields = context.fields.clone();
                    facts.emit_custom(&SagaBegan { id: *id, name, fields, commit: commit.into() });
                }
                Change::SagaEnded { saga, .. } => {
                    facts.emit_custom(&SagaFinished { id: saga.id, commit: commit.into() });
                }
                Change::Restored => {
                    facts.emit_fields(qualified(commit.database, "restored"), &Fields::default());
                }
                _ => {}
            }
        }
    }
}

/// The state of one feed.
#[derive(Clone, Default, Serialize)]
pub(super) struct FeedState {
    /// The events, each with the index of its commit.
    pub(super) items: Vec<(u32, FeedItem)>,
    /// A polling relay has published everything up to this index.
    pub(super) published: u32,
    /// The node and the index at which a connector last created its slot. The first slot is on the
    /// first primary.
    pub(super) slot: Option<(NodeId, u32)>,
}

impl fmt::Debug for FeedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} events", self.items.len())
    }
}

/// The contents of a database.
#[derive(Clone, Default, Serialize)]
pub(super) struct Data {
    pub(super) rows: BTreeMap<Key, Row>,
    pub(super) feeds: Table<u16, FeedState>,
    pub(super) once_keys: BTreeMap<Key, Arc<StoredResult>>,
    pub(super) fencing_tokens: BTreeMap<Key, i64>,
    pub(super) sagas: BTreeMap<u64, SagaRow>,
    pub(super) is_restored: bool,
    /// The index of the entry that follows the restored backup, or 0.
    #[serde(skip_serializing)]
    pub(super) restored_index: u32,
}

/// Shows only sizes, because a report keeps many snapshots of each node.
impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} rows, {} open sagas", self.rows.len(), self.sagas.len())
    }
}

impl StateMachine for Data {
    type Entry = Entry;

    fn apply(&mut self, Position { index, .. }: Position, entry: &Entry, _: &Ctx<'_>) {
        for change in &entry.changes {
            match change {
                Change::Row { key, row, .. } => {
                    let before = self.rows.insert(*key, row.clone());
                    let starts_again =
                        before.as_ref().is_some_and(|it| it.is_deleted) && row.version() == 1;
                    let is_next = row.version() == before.map_or(0, |it| it.version()) + 1;
                    assert!(is_next || starts_again, "a version counts the writes of its row");
                }
                Change::Feed(feed, item) => {
                    let FeedState { items, published, .. } = self.feeds.entry_or_default(*feed);
                    let is_in_order = items.last().is_none_or(|(before, _)| *before <= index);
                    assert!(is_in_order, "a feed has its events in the order of their commits");
                    assert!(*published < index, "no event counts as published before its commit");
                    items.push((index, item.clone()));
                }
                Change::Owed(_) | Change::SchemaRow { .. } | Change::Tables(_) => {}
                Change::OnceKey(key, result) => {
                    let before = self.once_keys.insert(*key, result.clone());
                    assert!(before.is_none(), "a `once_per` key has one result");
                }
                Change::FencingToken(key, token) => _ = self.fencing_tokens.insert(*key, *token),
                Change::SagaStarted(saga) => {
                    let before = self.sagas.insert(saga.id, (**saga).clone());
                    assert!(before.is_none(), "a saga starts once");
                }
                Change::SagaUpdated(saga) => {
                    let before = self.sagas.insert(saga.id, (**saga).clone());
                    let before = before.expect("only an open saga is updated");
                    let is_newer = (saga.epoch, saga.sequence) > (before.epoch, before.sequence);
                    assert!(is_newer, "a saga's epoch or its progress advances with each update");
                }
                Change::SagaEnded { saga, .. } => {
                    self.sagas.remove(&saga.id).expect("only an open saga ends");
                }
                Change::Published(feed, upto) => {
                    let published = &mut self.feeds.entry_or_default(*feed).published;
                    assert!((*published + 1..index).contains(upto), "a relay's mark only advances");
                    *published = *upto;
                }
                Change::SlotCreated(feed, node) => {
                    self.feeds.entry_or_default(*feed).slot = Some((*node, index));
                }
                Change::Restored => (self.is_restored, self.restored_index) = (true, index),
            }
        }
    }
}
