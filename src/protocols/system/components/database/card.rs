//! The card of a database node: its role, the latest rows of each table, and its open transactions.
//!
//! ```text
//!   seed rows + the log up to the commit index ──▶ [id=1  balance 302]
//!   the rest of the log, and open sessions ──────▶ ╎id=1  balance 319 (uncommitted, request 10)╎
//! ```
//!
//! It reads the log, because only the primary has tables. A table lists the rows that were written last.

use super::Database;
use crate::{
    base::{order::Order as _, text::plural::plural},
    engine::api::card::{Card, CardCell, Tone},
    protocols::system::{
        components::card::{Context, LISTED_MAX, counted, keyed_cell, replica_card},
        model::{FeedMode, Model, messages::database_log::Change, values::REQUEST},
        prelude::*,
    },
    sql::{self, RowChange, Schema},
};
use std::collections::BTreeMap;

/// A write of one row.
pub(super) struct RowWrite {
    table: Symbol,
    /// The key of a keyed row, or the hidden id of a schema's row.
    id: Scalar,
    /// The column that identifies the row for users.
    key: Symbol,
    /// For a deletion, those of the deleted row.
    fields: Fields,
    is_deletion: bool,
}

impl RowWrite {
    pub(super) fn of(change: &Change, model: &Model, schema: Option<&Schema>) -> Option<Self> {
        match change {
            Change::Row { key: (table, id), row, .. } => Some(Self {
                table: *table,
                id: *id,
                key: model.table(*table).key,
                fields: row.fields.clone(),
                is_deletion: row.is_deleted,
            }),
            Change::SchemaRow { change, .. } => Self::of_schema(change, schema?),
            _ => None,
        }
    }

    pub(super) fn of_schema(change: &RowChange, schema: &Schema) -> Option<Self> {
        let table: &sql::Table = &schema.tables()[change.table];
        Some(Self {
            table: table.name,
            id: Scalar::Int(change.id.cast_signed()),
            key: table.column_names()[table.key_column()],
            fields: table.fields(change.after.as_ref().or(change.before.as_ref())?),
            is_deletion: change.after.is_none(),
        })
    }

    fn uncommitted_cell(&self, request: Option<Scalar>) -> CardCell {
        let verb = if self.is_deletion { "deletion, uncommitted" } else { "uncommitted" };
        let note = request.map_or(format!("({verb})"), |it| format!("({verb}, request {it})"));
        keyed_cell(self.key, &self.fields, ["", &note]).tone(Tone::Warning).tentative(true)
    }
}

/// The committed rows of each table by their id, each with the order of its last write.
#[derive(Default)]
struct Tables {
    rows: Table<Symbol, BTreeMap<Scalar, (usize, RowWrite)>>,
    writes: usize,
}

impl Tables {
    fn seeded(database: usize, model: &Model) -> Self {
        let mut tables = Self::default();
        for (name, _) in model.tables.iter().filter(|(_, table)| table.database == database) {
            tables.rows.entry_or_default(*name);
        }
        let Some(schema) = &model.schemas[database] else { return tables };
        for (table, definition) in schema.tables().iter().enumerate() {
            tables.rows.entry_or_default(definition.name);
            for (id, row) in schema.seed_rows(table) {
                let change = RowChange { table, id, before: None, after: Some(row) };
                tables.apply(RowWrite::of_schema(&change, schema).expect("a seed row has values"));
            }
        }
        tables
    }

    fn apply(&mut self, write: RowWrite) {
        let rows = self.rows.entry_or_default(write.table);
        self.writes += 1;
        match write.is_deletion {
            true => rows.remove(&write.id),
            false => rows.insert(write.id, (self.writes, write)),
        };
    }
}

impl Database {
    /// Counts the events that no polling relay has marked as published.
    fn outbox_length(&self, model: &Model) -> usize {
        let mut unpublished = Vec::<(u16, u32)>::new();
        for (position, entry) in self.data.replica.log().after(0) {
            for change in &entry.changes {
                match *change {
                    Change::Feed(feed, _)
                        if matches!(model.feeds[usize::from(feed)].mode, FeedMode::Polling(_)) =>
                    {
                        unpublished.push((feed, position.index));
                    }
                    Change::Published(feed, upto) => {
                        unpublished.retain(|&(own, index)| own != feed || upto < index);
                    }
                    _ => {}
                }
            }
        }
        unpublished.len()
    }

    pub(crate) fn card(&self, model: &Model, context: &Context<'_>) -> Card {
        let replica = &self.data.replica;
        let schema = model.schemas[self.index].as_deref();
        let mut tables = Tables::seeded(self.index, model);
        let mut uncommitted = Vec::new();
        // A node forgets its commit index in a crash.
        let commit = if replica.commit() == 0 { u32::MAX } else { replica.commit() };
        for (position, entry) in replica.log().after(0) {
            for change in &entry.changes {
                let Some(write) = RowWrite::of(change, model, schema) else { continue };
                if position.index <= commit {
                    tables.apply(write);
                } else {
                    let request = change.named_event(model).and_then(|(_, it)| it.get(*REQUEST));
                    uncommitted.push((write, request));
                }
            }
        }
        let mut card = replica_card(replica, ["primary", "standby"]);
        card = counted(card, self.outbox_length(model), "in outbox", Tone::Warning);
        if let Some(sessions) = &self.sessions {
            uncommitted.extend(sessions.uncommitted(model, schema));
            card = counted(card, sessions.waiting_count(), "blocked", Tone::Warning);
        }
        card = card.badge(
            plural(tables.rows.values().map(BTreeMap::len).sum::<usize>(), "row"),
            Tone::Plain,
        );
        let mut by_name: Vec<_> = tables.rows.iter().collect();
        by_name.order_by_key(|(table, _)| table.as_str());
        for (table, rows) in by_name {
            let mut latest: Vec<&(usize, RowWrite)> = rows.values().collect();
            latest.order_by_key(|(order, _)| *order);
            let latest = &latest[latest.len().saturating_sub(LISTED_MAX)..];
            let committed =
                latest.iter().map(|(_, row)| keyed_cell(row.key, &row.fields, ["", ""]));
            let own =
                uncommitted.iter().filter(|(write, _)| write.table == *table).take(LISTED_MAX);
            let cells =
                committed.chain(own.map(|(write, request)| write.uncommitted_cell(*request)));
            card = card.strip(&format!("{table}, {}", plural(rows.len(), "row")), cells.collect());
        }
        match &self.sessions {
            Some(sessions) => card.strip("open transactions", sessions.cells(context)),
            None => card,
        }
    }
}
