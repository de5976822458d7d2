//! What a primary tells the clients of its sessions: results, waits and refused connections.
//!
//! A session's last reply is kept until its client closes the session, so that a retransmitted
//! statement gets the same answer and does not run again.

use super::{Session, SessionId, Sessions, State, execution::reason_of};
use crate::{
    protocols::system::{
        components::Ctx,
        model::{
            control::TOO_MANY_CONNECTIONS,
            messages::{
                Message, Response,
                session::{Reply, Statement, Status},
            },
            op::Op,
            values::{Shared, topic_of},
        },
        prelude::*,
    },
    sql::{self, TxnId},
};

impl Sessions {
    /// Returns the transaction that a session waits for now. `first` was the one when its wait began.
    pub(super) fn holder(&self, session: &Session, first: TxnId) -> TxnId {
        if self.by_txn.contains_key(&first) {
            first
        } else {
            self.engine.blocker(session.txn).unwrap_or(first)
        }
    }

    /// Answers the first statement of a session beyond `max_connections`.
    pub(super) fn refuse_connection(
        &mut self,
        id: SessionId,
        statement: &Statement,
        ctx: &mut Ctx<'_>,
    ) {
        let message = "the server has reached `max_connections`".to_owned();
        let error = sql::Error { code: TOO_MANY_CONNECTIONS, message };
        let has_sql = statement.ops.iter().any(|op| matches!(op, Op::Sql(_) | Op::Query(_)));
        let response = Response::Refused(reason_of(&error));
        let plain = Reply::plain(id.1, 0, statement.term, response, Status::RolledBack);
        let sqlstate = has_sql.then_some(error.code);
        let reply = Shared::new(Reply { sqlstate, error: Some(error), ..plain });
        send_reply(id.0, &reply, topic_of(&statement.context.fields), ctx);
        self.ended.insert(id, Some(reply));
    }

    /// Tells a connection's client the state of its latest statement.
    pub(super) fn report(&self, (client, id): SessionId, session: &Session, ctx: &mut Ctx<'_>) {
        let holder = match &session.state {
            _ if session.reply_to.is_some() => return,
            State::Idle(reply) => return send_reply(client, reply, session.request.topic, ctx),
            State::Forcing | State::Paused => return,
            State::Waiting(txn) => {
                let holder = self.holder(session, *txn);
                self.by_txn
                    .get(&holder)
                    .copied()
                    .or_else(|| self.server.as_ref()?.ended_session(*txn))
            }
            State::Committing(_) => None,
        };
        ctx.send(client, Message::Waiting { session: id, holder });
    }

    /// Sends the last reply of a session whose transaction has ended.
    pub(super) fn end(
        &mut self,
        id: SessionId,
        session: &Session,
        reply: Shared<Reply>,
        ctx: &mut Ctx<'_>,
    ) {
        self.release(session.txn, id);
        let owner = self.by_txn.remove(&session.txn);
        assert_eq!(owner, Some(id), "a transaction ends once, in its own session");
        assert_ne!(reply.status, Status::Open, "a session's last reply has its outcome");
        if let Some(to) = session.reply_to {
            return to.send(reply.response.clone(), ctx);
        }
        send_reply(id.0, &reply, session.request.topic, ctx);
        self.ended.insert(id, Some(reply));
    }
}

pub(super) fn send_reply(client: NodeId, reply: &Shared<Reply>, topic: Topic, ctx: &mut Ctx<'_>) {
    match reply.response {
        Response::Refused(_) => ctx.send(client, Message::SqlError(topic, reply.clone())),
        _ => ctx.send(client, Message::Rows(topic, reply.clone())),
    }
}
