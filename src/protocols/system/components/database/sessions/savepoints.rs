//! Keeps a session's journal in step with the savepoints of its transaction.
//!
//! The engine or the server undoes the rows. The journal also has outbox events, sagas and keyed
//! writes, and whatever is cut from it never reaches the log.

use super::{Session, SessionId, execution::Stop};
use crate::{
    engine::observe::work::Work,
    protocols::system::{
        components::{Ctx, database::Database},
        prelude::*,
    },
    sql::{SavepointVerb, Statement},
};

/// The lengths of a transaction's lists of writes, and the true time, when a savepoint was defined.
#[derive(Clone, Copy)]
pub(super) struct Savepoint {
    journal: usize,
    provisional: usize,
    at: Time,
}

impl Database {
    /// Follows a statement that has defined, released or restored a savepoint.
    pub(super) fn follow_savepoint(
        &mut self,
        verb: SavepointVerb,
        statement: &Statement,
        id: SessionId,
        Session { txn, work, .. }: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let engine = &mut self.sessions().engine;
        if let Some((_, name)) = statement.for_server().and_then(|remote| remote.savepoint) {
            engine.savepoint(*txn, verb, name)?;
        }
        if verb == SavepointVerb::Define {
            let journal = work.journal.len();
            let provisional = work.provisional.len();
            work.savepoints.push(Savepoint { journal, provisional, at: ctx.true_time() });
        }
        work.savepoints.truncate(engine.savepoint_count(*txn));
        if verb == SavepointVerb::RollBackTo {
            let restored = *work.savepoints.last().expect("ROLLBACK TO keeps its savepoint");
            work.journal.truncate(restored.journal);
            work.provisional.truncate(restored.provisional);
            work.is_failed = false;
            ctx.note(|| Work::Undone { call: id, since: restored.at });
        }
        Ok(())
    }
}
