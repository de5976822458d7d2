//! Ends the sessions whose clients have closed them, or are gone.
//!
//! Ending a session rolls back its transaction and releases its locks.

use super::{Session, SessionId, State};
use crate::protocols::system::{
    components::{Ctx, database::Database, model},
    model::{messages::Timer, op::Op},
    prelude::*,
};

impl Session {
    /// Returns whether it runs a request of an application. The server notices a closed socket only
    /// when it answers.
    pub(super) fn outlives_client(&self, ctx: &Ctx<'_>) -> bool {
        matches!(self.request.ops[..], [Op::Wire(_)])
            && !matches!(self.state, State::Idle(_))
            && model(ctx).version.has(Correction::RequestOutlivesClient)
    }
}

impl Database {
    /// Rolls back a session's transaction. As in PostgreSQL, a statement that commits by itself
    /// runs to its end without its client, and so does any request of an application.
    pub(super) fn close(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let sessions = self.sessions();
        if let Some(session) = sessions.open.get_mut(&id).filter(|it| it.outlives_client(ctx)) {
            session.is_abandoned = true;
            return;
        }
        if sessions
            .open
            .get(&id)
            .is_none_or(|it| it.request.commits || matches!(it.state, State::Committing(_)))
        {
            return;
        }
        let txn = sessions.open.remove(&id).expect("the session is open").txn;
        sessions.engine.rollback(txn);
        sessions.release(txn, id);
        sessions.by_txn.remove(&txn);
        sessions.ended.insert(id, None);
        ctx.cancel_timer(Timer::DeadlockCheck(txn.0));
    }

    /// Drops the sessions that a client has closed.
    pub(super) fn forget_sessions(&mut self, client: NodeId, oldest: u64, ctx: &mut Ctx<'_>) {
        let sessions = self.sessions();
        let known = sessions.oldest.entry_or_default(client);
        if oldest <= *known {
            return;
        }
        *known = oldest;
        let closed = (client, 0)..(client, oldest);
        let open: Vec<SessionId> = sessions.open.range(closed.clone()).map(|(id, _)| *id).collect();
        open.into_iter().for_each(|id| self.close(id, ctx));
        let ended = &mut self.sessions().ended;
        while let Some((&id, _)) = ended.range(closed.clone()).next() {
            ended.remove(&id);
        }
    }
}
