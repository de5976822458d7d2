//! Runs a session's keyed operations, under the locks and snapshots of the SQL engine.
//!
//! ```text
//!   keyed ──▶ the engine's snapshot or lock ──▶ that version of the row ──▶ Execution ──▶ journal
//! ```

use super::{
    Session,
    execution::{JournalEntry, Stop},
};
use crate::{
    protocols::system::{
        components::{
            Ctx,
            database::{Database, transaction::Execution},
            model,
        },
        mechanisms::replicated_log::Position,
        model::{
            Model,
            messages::database_log::{Change, Key, Row},
            op::{Op, RowOp},
            values::{Commit, Reason},
        },
        prelude::*,
    },
    sql::{self, CommitNumber},
};

/// The way in which an operation uses its row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    /// It locks the row if its snapshot has one, as `UPDATE` does.
    Change,
    Insert,
    Upsert,
}

fn row_access(op: &Op) -> Option<(Symbol, Access)> {
    Some(match *op {
        Op::Read(table) | Op::Require { table: Some(table), .. } | Op::Row(table, RowOp::Get) => {
            (table, Access::Read)
        }
        Op::Insert(table, _) | Op::Row(table, RowOp::Insert(_) | RowOp::Expect(_)) => {
            (table, Access::Insert)
        }
        Op::Upsert(table, _) | Op::Row(table, RowOp::Upsert(_)) => (table, Access::Upsert),
        Op::Lock(table)
        | Op::Update(table, _)
        | Op::Delete(table)
        | Op::Add { table: Some(table), .. }
        | Op::Append { stream: table, .. }
        | Op::Row(table, _) => (table, Access::Change),
        _ => return None,
    })
}

impl Database {
    /// Waits for the open writers of a `once_per` key, as an insert into a unique index does.
    pub(super) fn insert_once_key(
        &mut self,
        handler: Symbol,
        field: Symbol,
        undoes: Option<Symbol>,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let context = session.progress.context.clone();
        let value = context.fields.get(field).ok_or(Reason::BadField)?;
        for name in undoes.into_iter().chain([handler]) {
            self.sessions().engine.lock_key(session.txn, (name, value), false)?;
        }
        let commit = self.next_commit(ctx);
        let execution = Execution::new(self.data.state(ctx), context, commit, ctx);
        if let Some((changes, response)) =
            execution.decide((handler, value), undoes, session.request.owner)
        {
            return Err(Stop::Decided(changes, response));
        }
        session.work.once_key = Some((handler, value));
        Ok(())
    }

    pub(super) fn run_keyed(
        &mut self,
        op: &Op,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let model = model(ctx);
        let txn = session.txn;
        let context = session.progress.context.clone();
        if let Op::Fence { lease, key } = *op {
            let key = (lease, context.fields.get(key).ok_or(Reason::BadField)?);
            self.sessions().engine.lock_key(txn, key, false)?;
        }
        let visible = self.access_row(op, session, model)?;
        let term = self.data.last().term;
        let database = self.model(ctx).name;
        let commit = Commit { database, position: Position { term, index: 0 } };
        let mut execution = Execution::new(self.data.state(ctx), context.clone(), commit, ctx);
        (execution.visible, execution.changes) =
            (Some(visible), std::mem::take(&mut session.work.provisional));
        let before = execution.changes.len();
        let result = execution.perform(op);
        (session.progress.context, session.work.provisional) =
            (execution.result.context, execution.changes);
        let sessions = self.sessions();
        if result == Err(Reason::AlreadyExists) && !session.work.savepoints.is_empty() {
            session.work.is_failed = true;
            sessions.engine.abort(txn);
        } else if result == Err(Reason::AlreadyExists) {
            // A unique violation aborts the transaction. An empty one takes its place.
            session.work.is_failed = true;
            sessions.engine.rollback(txn);
            let id = sessions.by_txn.remove(&txn).expect("the transaction is open");
            session.txn = sessions.engine.begin(sql::Isolation::ReadCommitted);
            sessions.by_txn.insert(session.txn, id);
        }
        result?;
        let written = &session.work.provisional[before..];
        for change in written {
            if let Change::Row { key, .. } = change {
                sessions.engine.write_key(txn, *key)?;
            }
        }
        if !written.is_empty() {
            sessions.outbox_ids += u32::from(matches!(op, Op::Outbox { .. }));
            let outbox_id = u64::from(term) << 32 | u64::from(sessions.outbox_ids);
            session.work.journal.push(JournalEntry::Keyed { op: op.clone(), context, outbox_id });
        }
        Ok(())
    }

    /// Reads or locks an operation's row, and returns the committed version that it works on.
    fn access_row(
        &mut self,
        op: &Op,
        session: &Session,
        model: &Model,
    ) -> Result<Option<Row>, Stop> {
        let Some((name, access)) = row_access(op) else { return Ok(None) };
        let table = model.table(name);
        let key = (name, session.progress.context.fields.get(table.key).ok_or(Reason::BadField)?);
        if matches!(access, Access::Read | Access::Change) {
            let version = self.sessions().engine.read_key(session.txn, key)?;
            let row = self.row_version(key, version);
            let exists = row.as_ref().map_or(table.initial.is_some(), |row| !row.is_deleted);
            if access == Access::Read || !exists {
                return Ok(row);
            }
        }
        let version =
            self.sessions().engine.lock_key(session.txn, key, access != Access::Insert)?;
        Ok(self.row_version(key, version))
    }

    /// Returns a row as a commit left it. The log has every version.
    fn row_version(&self, wanted: Key, commit: Option<CommitNumber>) -> Option<Row> {
        let (_, entry) = self.data.replica.log().after(commit? - 1).next()?;
        let row = entry.changes.iter().rev().find_map(|change| match change {
            Change::Row { key, row, .. } if *key == wanted => Some(row.clone()),
            _ => None,
        });
        Some(row.expect("the commit of a version has written the row"))
    }
}
