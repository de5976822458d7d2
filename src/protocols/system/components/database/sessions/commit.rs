//! Commits a session's transaction as one log entry.
//!
//! ```text
//!   journal ──replayed at the commit's position──▶ changes ──prepare──▶ Entry ●
//!   commit index ──▶ the rows become visible, the locks are freed, the client is answered
//! ```
//!
//! The transaction has locked every row that it writes, so the replay finds them as it left them.

use super::{
    Session, SessionId, Sessions, State,
    execution::{JournalEntry, reason_of},
    on_server::server_time,
};
use crate::{
    engine::observe::work,
    protocols::system::{
        components::{
            Ctx,
            database::{Database, transaction::Execution},
            model,
        },
        model::{
            messages::{
                Response, Timer,
                database_log::{Change, StoredResult},
                session::Status,
            },
            op::Op,
            values::{Commit, Reason},
        },
        prelude::*,
    },
    sql::{self, Interrupt},
};

pub(super) fn note_commit(id: SessionId, Commit { position, .. }: Commit, ctx: &mut Ctx<'_>) {
    ctx.note(|| work::Work::Committed { call: id, position: (position.term, position.index) });
}

impl Database {
    pub(super) fn commit(&mut self, id: SessionId, mut session: Box<Session>, ctx: &mut Ctx<'_>) {
        let context = session.progress.context.clone();
        if session.work.is_failed {
            // PostgreSQL answers the COMMIT of an aborted transaction with ROLLBACK, and no error.
            let response = match session.reply_to {
                Some(_) => Response::Refused(Reason::Refused),
                None => Response::Done(context),
            };
            return self.answer(id, session, response, ctx);
        }
        if self.sessions().server.is_some() && !session.work.is_forced {
            match self.prepare_on_server(id, session, ctx) {
                Some(unwritten) => session = unwritten,
                None => return,
            }
        }
        match self.check_commit(id, &mut session, ctx) {
            Ok(()) => {}
            Err(Interrupt::Waiting(holder)) => return self.wait(id, session, holder, ctx),
            Err(Interrupt::Failed(error)) => return self.fail_commit(id, session, error, ctx),
            Err(Interrupt::Yielded) => unreachable!("only a statement pauses"),
        }
        let commit = self.next_commit(ctx);
        let mut execution = Execution::new(self.data.state(ctx), context.clone(), commit, ctx);
        if let Some(update) = session.request.saga.take()
            && let Err(response) = execution.advance_saga(*update)
        {
            // The saga's state may not be committed yet, so the response waits for the log.
            let to = session.reply_to.expect("a saga's transaction is one request");
            self.sessions().engine.rollback(session.txn);
            self.sessions().release(session.txn, id);
            self.sessions().by_txn.remove(&session.txn);
            return self.data.hold(to, response);
        }
        if let Some(server) = self.sessions.as_mut().and_then(|sessions| sessions.server.as_mut()) {
            match server.commit(session.txn, commit, server_time(ctx)) {
                Ok(changes) => {
                    session.work.journal.insert(0, JournalEntry::Rows(changes, context.clone()));
                }
                Err(error) => return self.fail_commit(id, session, error, ctx),
            }
        }
        let once_key = session.work.once_key;
        for entry in std::mem::take(&mut session.work.journal) {
            match entry {
                JournalEntry::Keyed { op: Op::Owe { .. }, .. }
                    if execution.changes.is_empty() && once_key.is_none() => {}
                JournalEntry::Keyed { op, context, outbox_id } => {
                    (execution.result.context, execution.outbox_id) = (context, outbox_id);
                    execution.perform(&op).expect("a locked row has not changed");
                }
                JournalEntry::Rows(changes, context) => {
                    execution.result.context = context;
                    let write = |change| execution.write_schema_row(self.index, change);
                    changes.into_iter().for_each(write);
                }
            }
        }
        execution.result.context = context;
        let (mut changes, response) = execution.finish();
        if let Some(key) = once_key {
            let stored =
                StoredResult { by: Some(session.request.owner), response: response.clone() };
            changes.push(Change::OnceKey(key, stored.into()));
        }
        if !changes.is_empty() {
            note_commit(id, commit, ctx);
        }
        self.commit_changes(id, session, changes, response, ctx);
    }

    /// Runs the deferred checks, unless a deadlock has ended the wait for one of them.
    fn check_commit(
        &mut self,
        id: SessionId,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Interrupt> {
        if let Some(error) = session.progress.interruption.take() {
            return Err(Interrupt::Failed(error));
        }
        let Sessions { engine, choices, .. } = self.sessions();
        let result = choices
            .offer(session.request.topic, ctx, |chooser| engine.check_commit(session.txn, chooser));
        choices.note(id, ctx);
        result
    }

    /// Rolls back a transaction whose commit has been refused.
    pub(super) fn fail_commit(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        error: sql::Error,
        ctx: &mut Ctx<'_>,
    ) {
        let reason = reason_of(session.progress.error.insert(error));
        self.answer(id, session, Response::Refused(reason), ctx);
    }

    /// Ends the transaction with these changes, and answers once they are committed.
    pub(super) fn commit_changes(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        mut changes: Vec<Change>,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) {
        assert!(!session.work.is_failed, "an aborted transaction never commits");
        let index = self.data.last().index + 1;
        let is_forced = session.work.is_forced;
        let sessions = self.sessions();
        let writes = match sessions.engine.prepare(session.txn) {
            Ok(writes) => writes,
            Err(error) => {
                let response = Response::Refused(reason_of(&error));
                session.progress.error = Some(error);
                let reply = session.reply(id, response, Status::RolledBack);
                return sessions.end(id, &session, reply, ctx);
            }
        };
        let rows = session.progress.returned.as_ref().and_then(|returned| returned.rows.clone());
        let pairing = session.request.pairing.take().filter(|_| !changes.is_empty());
        let paired = pairing.and_then(|pairing| pairing.commit(&response, rows, model(ctx)));
        let reply = session.reply(id, response, Status::Committed);
        if changes.is_empty() {
            assert!(writes.rows.is_empty(), "the journal has every written row");
            sessions.engine.commit(session.txn, None);
            return sessions.end(id, &session, reply, ctx);
        }
        session.state = State::Committing(reply);
        let is_in_order = sessions.committing.back().is_none_or(|(before, _)| *before < index);
        assert!(is_in_order, "transactions become visible in the order of the log");
        sessions.committing.push_back((index, id));
        sessions.open.insert(id, session);
        let feeds: List<u16> = changes.iter().filter_map(Change::feed).collect();
        changes.push(Change::Tables(writes.into()));
        self.append_paired(changes, paired, is_forced, ctx);
        assert_eq!(self.data.last().index, index, "a transaction commits as one log entry");
        ctx.set_timer(Duration::from_nanos(1), Timer::Flushed(index));
        feeds.iter().for_each(|&feed| self.wake_feed(feed, ctx));
    }
}
