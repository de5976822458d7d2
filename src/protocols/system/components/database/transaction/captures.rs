//! The events of written rows: for rules, and for the connectors that capture their tables.
//!
//! ```text
//!   a row changes ──▶ `orders.updated` ──captured──▶ Updated, with the position of its commit
//! ```
//!
//! With PostgreSQL's default replica identity, the log has only the key of a deleted row.

use super::Execution;
use crate::{
    protocols::system::{
        model::{
            messages::database_log::{Change, FeedItem, Key},
            values::{EventKind, REQUEST, Shared, id_of, qualified},
        },
        prelude::*,
    },
    sql::{Row, RowChange},
};

/// The numbers of a commit's events that fit into an id. Higher ones are those of owed events.
const NUMBERS_MAX: usize = 0x8000;

impl Execution<'_> {
    /// Adds the event of a changed row to each feed that captures its table.
    pub(super) fn capture(
        &mut self,
        captures: &[(u16, Symbol)],
        key: Key,
        row: &Fields,
        verb: &str,
    ) {
        for &(feed, topic) in captures {
            let (name, kind) = match verb {
                "inserted" => ("Inserted", EventKind::Change),
                "deleted" => ("Deleted", EventKind::Deletion),
                _ => ("Updated", EventKind::Change),
            };
            let number = self.changes.len();
            let mut event = self.result.event(topic, name.into(), number % NUMBERS_MAX);
            if number >= NUMBERS_MAX {
                event.id = id_of(&(event.id, number));
                event.context.intent = event.id;
            }
            (event.kind, event.context.fields) = (kind, self.with_request(row.clone()));
            self.result.add_position(&mut event.context.fields);
            let item = FeedItem { event: Shared::new(event), row: Some(key), outbox_id: 0 };
            self.changes.push(Change::Feed(feed, item));
        }
    }

    fn with_request(&self, row: Fields) -> Fields {
        let request = self
            .result
            .context
            .fields
            .get(*REQUEST)
            .filter(|_| row.get(*REQUEST).is_none() || !self.result.is_ordered_by_commit);
        request.into_iter().fold(row, |row, id| row.with(*REQUEST, id))
    }

    /// Records a change that a SQL statement has made to a table of this database.
    pub(in super::super) fn write_schema_row(&mut self, database: usize, change: RowChange) {
        let schema = self.model.schemas[database].as_ref().expect("the database has sessions");
        let table = &schema.tables()[change.table];
        let (verb, kind, row) = match (&change.before, &change.after) {
            (None, Some(row)) => ("inserted", EventKind::Change, row),
            (Some(_), Some(row)) => ("updated", EventKind::Change, row),
            (before, None) => {
                ("deleted", EventKind::Deletion, before.as_ref().expect("a change has a row"))
            }
        };
        // The application's events are deletions only if the transaction has done nothing else.
        let kind = self.result.row_change.filter(|it| *it == EventKind::Change).unwrap_or(kind);
        (self.result.row_change, self.result.is_ordered_by_commit) = (Some(kind), true);
        let captures = &self.model.schema_tables[&table.name].captures;
        let fields = table.fields(row);
        let key = (table.name, Scalar::Int(change.id as i64));
        let primary_key = |row: &Row| -> Fields {
            let column =
                |&index: &usize| Some((table.column_names()[index], row[index].to_scalar()?));
            table.primary_key().iter().filter_map(column).collect()
        };
        let is_postgresql = self.model.databases[database].settings.is_postgresql();
        match &change.before {
            _ if captures.is_empty() => {}
            Some(before) if verb == "deleted" && is_postgresql => {
                self.capture(captures, key, &primary_key(before), verb);
            }
            // A new primary key is another row to the consumers of a topic.
            Some(before) if primary_key(before) != primary_key(row) => {
                self.capture(captures, key, &primary_key(before), "deleted");
                self.capture(captures, key, &fields, "inserted");
            }
            _ => self.capture(captures, key, &fields, verb),
        }
        let event = qualified(table.name, verb);
        let fields = self.with_request(fields);
        self.changes.push(Change::SchemaRow { table: table.name, event, fields, change });
    }
}
