//! Reads the rows that commits have changed, and gives each row a hidden id.
//!
//! ```text
//!   row triggers ──▶ splitbrain.changes ──commit──▶ (table, old row, new row) ──▶ RowChange
//! ```
//!
//! The triggers write to a table, so that a rollback to a savepoint also undoes their reports. A row
//! is identified by its contents, because a table need not have a key.

use super::{Failure, Proxy, ServerSchema, values::decode_record};
use crate::{
    base::digest::digest,
    sql::{Row, RowChange},
};
use std::collections::BTreeMap;

/// The command id orders the reports of a transaction. A sequence would change `lastval()`.
const TAKE_CHANGES: &str = "SELECT * FROM splitbrain.changes ORDER BY transaction, cmin::text::int8; DELETE FROM splitbrain.changes";

/// The extent to which DDL has made the row triggers incomplete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SchemaChange {
    #[default]
    None,
    /// There may be a relation without triggers, such as a new table or a refreshed view.
    Added,
    /// A table with triggers has been altered or dropped, which can change its rows too.
    Altered,
}

/// What the commits since some point have done.
#[derive(Default)]
pub(crate) struct Commits {
    pub(crate) changes: Vec<RowChange>,
    /// The tables that any but the last commit has changed.
    pub(crate) changed_earlier: Vec<usize>,
    /// Whether they may also have changed rows that no trigger reports.
    pub(crate) may_have_more: bool,
}

/// The ids of the rows that a run has changed, by their table and their digest.
#[derive(Default)]
pub(crate) struct RowIds {
    ids: BTreeMap<(usize, u64), Vec<u64>>,
    inserted: u64,
}

impl RowIds {
    fn of(&mut self, table: usize, row: &Row, schema: &ServerSchema) -> &mut Vec<u64> {
        let key = (table, digest(row).fold.short());
        self.ids
            .entry(key)
            .or_insert_with(|| schema.seed_ids.get(&key).cloned().unwrap_or_default())
    }

    /// Returns the commits since the last call.
    pub(crate) fn take_changes(
        &mut self,
        proxy: &mut Proxy,
        schema: &ServerSchema,
    ) -> Result<Commits, Failure> {
        if !std::mem::take(&mut proxy.may_have_changes) {
            return Ok(Commits::default());
        }
        let decode = |report: &Vec<Option<String>>| {
            let table: usize = report[0].as_deref()?.parse().ok()?;
            let types = schema.types.get(table)?;
            let [before, after] =
                [1, 2].map(|index| Some(decode_record(report[index].as_deref()?, types)));
            Some(RowChange { table, id: 0, before, after })
        };
        let reports = proxy.own_query(TAKE_CHANGES)?;
        let earlier =
            reports.iter().filter(|report| reports.last().is_some_and(|last| last[3] != report[3]));
        let changed_earlier =
            earlier.filter_map(|report| report[0].as_deref()?.parse().ok()).collect();
        let mut pending: Vec<RowChange> = reports.iter().filter_map(decode).collect();
        let mut changes = Vec::new();
        let mut is_stuck = false;
        // A user's trigger can change a row again before the row's first change is reported.
        while !pending.is_empty() {
            let count = changes.len();
            for change in std::mem::take(&mut pending) {
                let known =
                    change.before.as_ref().and_then(|row| self.of(change.table, row, schema).pop());
                if known.is_none() && change.before.is_some() && !is_stuck {
                    pending.push(change);
                    continue;
                }
                let id = known.unwrap_or_else(|| {
                    self.inserted += 1;
                    u64::from(u32::MAX) + self.inserted
                });
                change.after.iter().for_each(|row| self.of(change.table, row, schema).push(id));
                changes.push(RowChange { id, ..change });
            }
            is_stuck = changes.len() == count;
        }
        let may_have_more = proxy.schema_change() != SchemaChange::None;
        Ok(Commits { changes, changed_earlier, may_have_more })
    }
}
