//! Read-only sessions, which see the prefix of the log that their node has replayed.
//!
//! ```text
//!   Statement ──▶ replay the new entries ──▶ run it in the session's snapshot ──▶ Rows
//!   the node restarts, or its log is truncated ──▶ Reset
//! ```
//!
//! They take no locks, so they never wait, and nothing probes their clients.
//!
//! Limits: the replay never cancels a query, as if `hot_standby_feedback` were on.

use super::{
    SessionId,
    choices::Choices,
    execution::{Progress, Stop},
    isolation,
    replies::send_reply,
};
use crate::{
    protocols::system::{
        components::{Ctx, counting::row_of, database::Database, model},
        mechanisms::replicated_log::Position,
        model::{
            control::Moment,
            messages::{
                Message, Response,
                database_log::Change,
                session::{Ending, Reply, STANDBY_TERM, Statement, Status},
            },
            op::Op,
            values::{Shared, id_of, topic_of},
        },
        prelude::*,
    },
    sql::{Engine, Environment, Isolation, TxnId},
};
use serde::{Serialize, Serializer};
use std::{collections::BTreeMap, fmt};

#[derive(Clone)]
struct Reader {
    txn: TxnId,
    /// The transaction is open while this says so.
    last_reply: Shared<Reply>,
}

/// The volatile state of a node that serves read-only sessions.
#[derive(Clone)]
pub(in super::super) struct Readers {
    engine: Engine,
    applied: Position,
    /// Each stays until its client closes it.
    sessions: BTreeMap<SessionId, Reader>,
    choices: Choices,
    /// A digest of everything that has changed this state.
    history: u64,
}

impl Serialize for Readers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.history ^ self.choices.digest)
    }
}

impl fmt::Debug for Readers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "replayed up to index {}", self.applied.index)
    }
}

impl Readers {
    /// Drops the sessions that a client has closed.
    fn forget(&mut self, client: NodeId, oldest: u64) {
        while let Some((&id, _)) = self.sessions.range((client, 0)..(client, oldest)).next() {
            let reader = self.sessions.remove(&id).expect("the session was found");
            if reader.last_reply.status == Status::Open {
                self.engine.rollback(reader.txn);
            }
        }
    }
}

impl Database {
    /// Takes the readers out of the node, with their tables brought up to the entry at `index`.
    fn replay(&mut self, index: u32, ctx: &Ctx<'_>) -> Box<Readers> {
        let log = self.data.replica.log();
        let model = model(ctx);
        let kept = self.readers.take().filter(|readers| log.contains(readers.applied));
        let mut readers = kept.unwrap_or_else(|| {
            let schema = model.schemas[self.index].clone().expect("the database has sessions");
            Box::new(Readers {
                engine: Engine::new(schema),
                applied: Position::default(),
                sessions: BTreeMap::new(),
                choices: Choices::new(self.index, ctx),
                history: 0,
            })
        });
        let entries = log.after(readers.applied.index);
        for (position, entry) in entries.take_while(|(position, _)| position.index <= index) {
            for change in &entry.changes {
                if let Change::Tables(writes) = change {
                    readers.engine.apply(position.index, writes);
                }
            }
            readers.applied = position;
        }
        readers
    }

    pub(super) fn on_standby_statement(
        &mut self,
        from: NodeId,
        statement: &Statement,
        ctx: &mut Ctx<'_>,
    ) {
        let id = (from, statement.session);
        let number = statement.number;
        let reset = Message::Reset { session: id.1, old_term: None };
        // A client falls back to the primary, and a standby may have been promoted.
        let committed = self.serves_sessions(ctx).then(|| self.data.replica.commit());
        let Some(index) = committed.or_else(|| self.replayed(ctx)) else {
            return ctx.send(from, reset);
        };
        let mut readers = self.replay(index, ctx);
        readers.history = id_of(&(readers.history, index, from, statement));
        readers.forget(from, statement.oldest_session);
        let topic = topic_of(&statement.context.fields);
        match readers.sessions.get(&id).cloned() {
            Some(reader) if number <= reader.last_reply.number => {
                send_reply(from, &reader.last_reply, topic, ctx);
            }
            Some(reader) if reader.last_reply.status != Status::Open => ctx.send(from, reset),
            None if 0 < number => ctx.send(from, reset),
            earlier => {
                let reader = self.read(&mut readers, earlier.as_ref(), id, statement, ctx);
                send_reply(from, &reader.last_reply, topic, ctx);
                readers.sessions.insert(id, reader);
            }
        }
        self.readers = Some(readers);
    }

    /// Runs the next request of a session.
    fn read(
        &self,
        Readers { engine, choices, history, .. }: &mut Readers,
        earlier: Option<&Reader>,
        id: SessionId,
        statement: &Statement,
        ctx: &mut Ctx<'_>,
    ) -> Reader {
        let Moment { now, entropy } = Moment::new(*history, ctx);
        let txn = earlier.map_or_else(
            || {
                let txn = engine.begin_on_standby(match isolation(&self.model(ctx).settings) {
                    Isolation::Serializable => Isolation::RepeatableRead,
                    level => level,
                });
                engine.set_start(txn, now);
                txn
            },
            |reader| reader.txn,
        );
        let mut progress = Progress::new(statement.context.clone());
        let mut refusal = None;
        for op in statement.ops.iter() {
            let (Op::Sql(sql) | Op::Query(sql)) = op else { continue };
            let environment = Environment { fields: progress.context.fields.clone(), now, entropy };
            let result = choices.offer(topic_of(&environment.fields), ctx, |chooser| {
                engine.execute(txn, sql, &environment, chooser)
            });
            choices.note(id, ctx);
            let result =
                result.map(|outcome| _ = self.take_outcome((op, sql), outcome, &mut progress, ctx));
            let result = result.map_err(Stop::from);
            row_of(op).into_iter().for_each(|row| progress.count(row, &result, false, ctx));
            if let Err(stop) = result {
                let Stop::Error(error) = stop else { unreachable!("a plain read never waits") };
                refusal = Some(progress.fail(error, true, ctx));
                break;
            }
        }
        let is_aborted = earlier.is_some_and(|reader| reader.last_reply.error.is_some());
        let status = match statement.ending {
            Ending::None => Status::Open,
            Ending::Commit if refusal.is_none() && !is_aborted => Status::Committed,
            Ending::Commit | Ending::Rollback => Status::RolledBack,
        };
        if status != Status::Open {
            engine.rollback(txn);
        }
        let Progress { context, returned, error, .. } = progress;
        let response = refusal.map_or(Response::Done(context), Response::Refused);
        let plain = Reply::plain(id.1, statement.number, STANDBY_TERM, response, status);
        let sqlstate = error.as_ref().map(|error| error.code);
        Reader { txn, last_reply: Shared::new(Reply { returned, sqlstate, error, ..plain }) }
    }
}
