//! A service's sessions with databases: finding the primary, retransmission, and resets.
//!
//! ```text
//!   Statement ──no reply──▶ again, and Connect to every replica ──a newer term──▶ reset
//!   reset ──▶ nothing can have run: reconnect      during a commit: timeout      else: unavailable
//! ```
//!
//! A statement has no timeout unless the service writes `storage_timeout`, because it may wait for
//! a lock. As with TCP, only an unreachable primary ends it, after `keepalive`.

mod pool;
mod session;

use super::{
    Service, access_log,
    actions::Task,
    item_uses::ItemUses,
    notes::{self, is_noted},
};
use crate::{
    engine::{network::tcp::retransmission_delay, observe::work::Work},
    protocols::system::{
        components::{Ctx, client::any_of, model},
        model::{
            StatementModel,
            control::TOO_MANY_CONNECTIONS,
            forecast::Pairing,
            messages::{
                Message, Response, Timer,
                session::{Ending, Reply, STANDBY_TERM, Statement, Status},
            },
            values::{Context, Reason, SQLSTATE, Shared, topic_of},
        },
        prelude::*,
    },
};
use pool::PoolState;
use serde::Serialize;
use session::{InFlight, Primary, Session};
use std::{collections::BTreeMap, fmt};

/// With more open sessions than this, those that wait for a lock retransmit less and less often.
const MANY_SESSIONS: usize = 128;

/// Stands for the task of a request that an application makes outside its handlers.
pub(super) const NO_TASK: u64 = u64::MAX;

/// The open sessions of an instance.
#[derive(Clone, Default, Serialize)]
pub(super) struct Connections {
    /// The highest known term of each database, and its primary unless that has stepped down.
    primaries: Table<usize, (u32, Option<NodeId>)>,
    sessions: BTreeMap<u64, Session>,
    /// By the database, and by whether the connections are to its standbys.
    #[serde(skip_serializing_if = "Table::is_empty")]
    pools: Table<(usize, bool), PoolState>,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} open sessions", self.sessions.len())
    }
}

impl Connections {
    pub(super) fn is_unused(&self) -> bool {
        self.primaries.is_empty() && self.sessions.is_empty()
    }

    /// Returns the primary, unless a connection to it would be refused.
    fn primary(&mut self, database: usize, ctx: &mut Ctx<'_>) -> Option<Primary> {
        let first = model(ctx).databases[database].group.members.iter().next();
        let (term, node) = *self.primaries.or_insert_with(database, || (1, first));
        node.filter(|&node| ctx.probe(node).is_some()).map(|node| Primary { node, term })
    }

    /// Picks a standby that would accept a connection, or else the primary.
    fn standby(&mut self, database: usize, topic: Topic, ctx: &mut Ctx<'_>) -> Option<Primary> {
        let primary = self.primary(database, ctx).map(|primary| primary.node);
        let members = model(ctx).databases[database].group.members.iter();
        let standbys: NodeSet =
            members.filter(|node| Some(*node) != primary && ctx.probe(*node).is_some()).collect();
        let node = if standbys.is_empty() { primary? } else { any_of(standbys, topic, ctx) };
        Some(Primary { node, term: STANDBY_TERM })
    }

    /// Picks the node of a session.
    fn route(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let Session { database, on_standby, ref statement, .. } = self.sessions[&id];
        let node = if on_standby {
            let topic = topic_of(&statement.context.fields);
            self.standby(database, topic, ctx)
        } else {
            self.primary(database, ctx)
        };
        self.sessions.get_mut(&id).expect("the session is open").primary = node;
    }

    /// Drops a session, and passes its connection on.
    fn remove(&mut self, id: u64, timeout: Option<Duration>, ctx: &mut Ctx<'_>) -> Session {
        self.free_connection(id, timeout, ctx);
        self.sessions.remove(&id).expect("the session is open")
    }

    /// Sends a session's statement, or looks for the primary.
    fn transmit(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let oldest = *self.sessions.keys().next().expect("the session is open");
        let session = self.sessions.get_mut(&id).expect("the session is open");
        let Some(Primary { node, term }) = session.primary else {
            return connect(session.database, ctx);
        };
        session.in_flight.iter_mut().for_each(|in_flight| in_flight.was_sent = true);
        (session.statement.term, session.statement.oldest_session) = (term, oldest);
        ctx.send(node, Message::Statement(Shared::new(session.statement.clone())));
    }

    /// Sends a session's new statement, and starts its retransmission.
    fn send(&mut self, id: u64, is_repeatable: bool, timeout: Option<Duration>, ctx: &mut Ctx<'_>) {
        self.sessions.get_mut(&id).expect("the session is open").in_flight = Some(InFlight {
            since: ctx.now(),
            retransmissions: 0,
            is_acknowledged: false,
            is_repeatable,
            was_sent: false,
            unreachable_since: None,
        });
        self.transmit(id, ctx);
        let first = retransmission_delay(0);
        let delay = timeout.map_or(first, |timeout| timeout.min(first));
        ctx.set_timer(delay, Timer::ResendStatement(id));
    }

    fn roll_back(&mut self, id: u64, timeout: Option<Duration>, ctx: &mut Ctx<'_>) {
        let statement = &mut self.sessions.get_mut(&id).expect("the session is open").statement;
        (statement.ops, statement.ending) = (Shared::constant(Vec::new()), Ending::Rollback);
        statement.number += 1;
        self.send(id, false, timeout, ctx);
    }
}

fn connect(database: usize, ctx: &mut Ctx<'_>) {
    ctx.broadcast(model(ctx).databases[database].group.members, &Message::Connect);
}

impl Service {
    /// Sends a handler's statement. Fails at once if its transaction's session was reset.
    pub(super) fn send_statement(
        &mut self,
        task_id: u64,
        task: &mut Task,
        sent: &StatementModel,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Reason> {
        let pairing = task.pairing(self.index, model(ctx));
        self.send_in_session(task_id, &mut task.session, task.context.clone(), pairing, sent, ctx)
    }

    /// Sends a statement in `session`, which it opens if that is `None`.
    pub(super) fn send_in_session(
        &mut self,
        task_id: u64,
        session: &mut Option<u64>,
        context: Context,
        pairing: Option<Shared<Pairing>>,
        sent: &StatementModel,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Reason> {
        let is_first = session.is_none();
        let id = *session.get_or_insert_with(|| self.client.next_id());
        let mut statement = Statement {
            session: id,
            number: 0,
            term: 0,
            incarnation: ctx.boot_nonce(),
            oldest_session: 0,
            task: task_id,
            ops: sent.ops.clone(),
            ending: sent.ending(),
            context,
            pairing,
        };
        let connections = &mut self.connections;
        let database = sent.database;
        let system = model(ctx);
        if is_noted(&statement) {
            ctx.note(|| notes::statement(&statement, sent, system));
            access_log::begin_statement(&statement, sent, ctx);
            if let Some(uses) = ItemUses::of(task_id, ctx) {
                uses.add_statement(&statement, database);
            }
        }
        let is_repeatable = is_first && (sent.is_repeatable || sent.ending() == Ending::None);
        let service = &system.services[self.index];
        if is_first {
            // An application's driver has a pool of its own.
            let pool = service.settings.pool.filter(|_| statement.wire().is_none());
            let on_standby = sent.on_standby;
            let primary = if on_standby || pool.is_some() {
                None
            } else {
                connections.primary(database, ctx)
            };
            let session = Session {
                database,
                primary,
                statement,
                in_flight: None,
                is_abandoned: false,
                on_standby,
            };
            let earlier = connections.sessions.insert(id, session);
            assert!(earlier.is_none(), "each transaction has a session of its own");
            if pool.is_some_and(|pool| !connections.take_connection(id, pool, is_repeatable, ctx)) {
                return Ok(());
            }
            if primary.is_none() {
                connections.route(id, ctx);
            }
        } else {
            let session = connections.sessions.get_mut(&id).filter(|it| !it.is_abandoned);
            let session = session.ok_or(Reason::Unavailable)?;
            statement.number = session.statement.number + 1;
            session.statement = statement;
        }
        connections.send(id, is_repeatable, service.statement_timeout, ctx);
        Ok(())
    }

    /// Ends a handler's session. Returns whether the handler must wait for the rollback.
    pub(super) fn roll_back(&mut self, task: &mut Task, ctx: &mut Ctx<'_>) -> bool {
        task.session.take().is_some_and(|id| self.roll_back_session(id, ctx))
    }

    /// Sends a session's rollback, unless it was reset. Returns whether it did.
    pub(super) fn roll_back_session(&mut self, id: u64, ctx: &mut Ctx<'_>) -> bool {
        if self.connections.sessions.get(&id).is_none_or(|it| it.is_abandoned) {
            return false;
        }
        let timeout = self.model(ctx).statement_timeout;
        if self.connections.is_queued(id) {
            ctx.cancel_timer(Timer::ResendStatement(id));
            self.connections.remove(id, timeout, ctx);
            return false;
        }
        self.connections.roll_back(id, timeout, ctx);
        true
    }

    /// Ends the session of an application's socket. Nothing waits for that.
    pub(super) fn close_session(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        if let Some(session) = self.connections.sessions.get_mut(&id).filter(|it| !it.is_abandoned)
        {
            (session.is_abandoned, session.statement.task) = (true, NO_TASK);
            self.connections.roll_back(id, None, ctx);
        }
    }

    pub(crate) fn on_session_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Rows(_, reply) | Message::SqlError(_, reply) => {
                self.on_reply(from, &reply, ctx);
            }
            Message::Waiting { session, holder } => {
                if let Some(holder) = holder {
                    ctx.note(|| Work::Blocked { call: session, holder });
                }
                let session = self.connections.sessions.get_mut(&session);
                if let Some(Session { statement, in_flight: Some(in_flight), .. }) = session {
                    let is_first = !in_flight.is_acknowledged && in_flight.retransmissions == 0;
                    in_flight.is_acknowledged = true;
                    in_flight.is_repeatable &= statement.ending == Ending::Commit;
                    if is_first && holder.is_some() {
                        let task = statement.task;
                        self.count_wait(task, ctx);
                    }
                }
            }
            Message::Connected(database, term) => {
                self.on_connected(database.into(), Primary { node: from, term }, ctx);
            }
            Message::Notified(session) => self.fetch_notifications(session, ctx),
            Message::Reset { session, old_term } => self.on_reset(from, session, old_term, ctx),
            _ => unreachable!("a database sends no other message of a session"),
        }
        self.start_tasks(ctx);
    }

    fn on_reply(&mut self, from: NodeId, reply: &Reply, ctx: &mut Ctx<'_>) {
        let sessions = &mut self.connections.sessions;
        let is_awaited = |it: &&mut Session| {
            it.primary.is_some_and(|primary| (primary.node, primary.term) == (from, reply.term))
                && it.in_flight.is_some()
                && it.statement.number == reply.number
        };
        let Some(session) = sessions.get_mut(&reply.session).filter(is_awaited) else { return };
        ctx.cancel_timer(Timer::ResendStatement(reply.session));
        if is_noted(&session.statement) {
            notes::reply(reply, &session.statement, ctx);
            access_log::end_statement(reply, &session.statement, ctx);
        }
        session.in_flight = None;
        let id = session.statement.task;
        let is_abandoned = session.is_abandoned;
        if reply.status != Status::Open {
            let timeout = self.model(ctx).statement_timeout;
            self.connections.remove(reply.session, timeout, ctx);
        }
        if self.answer_program(reply.session, Ok(reply), ctx) {
            return;
        }
        let Some(task) = self.tasks.get_mut(&id).filter(|_| !is_abandoned) else { return };
        if let Some(code) = reply.sqlstate {
            task.context.fields.set(*SQLSTATE, Scalar::Text(code.into()));
        }
        task.frames.rows = reply.returned.as_ref().and_then(|returned| returned.rows.clone());
        // The later statements of a transaction that got no connection must not open another.
        let is_unconnected =
            reply.error.as_ref().is_some_and(|error| error.code == TOO_MANY_CONNECTIONS);
        if reply.status != Status::Open && !is_unconnected {
            task.session = None;
        }
        task.obligations.is_rolled_back = reply.status == Status::RolledBack;
        self.resume(id, reply.response.clone(), ctx);
    }

    fn on_connected(&mut self, database: usize, primary: Primary, ctx: &mut Ctx<'_>) {
        let known = self.connections.primaries.entry_or_default(database);
        if primary.term < known.0 {
            return;
        }
        *known = (primary.term, Some(primary.node));
        let others = self.connections.sessions.iter().filter(|(id, session)| {
            session.database == database
                && session.primary != Some(primary)
                && !session.on_standby
                && !self.connections.is_queued(**id)
        });
        for id in others.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.reconnect(id, Some(primary), ctx);
        }
    }

    fn on_reset(&mut self, from: NodeId, id: u64, old_term: Option<u32>, ctx: &mut Ctx<'_>) {
        let Some(session) = self.connections.sessions.get_mut(&id) else { return };
        let database = session.database;
        let Some(primary) = session.primary else { return };
        match old_term {
            _ if primary.node != from => {}
            None if session.can_switch_standby() => session.primary = None,
            None => self.lose(id, ctx),
            Some(term) if term == primary.term => {
                let known = self.connections.primaries.entry_or_default(database);
                known.1 = known.1.filter(|_| known.0 != term);
                let primary = self.connections.primary(database, ctx);
                self.reconnect(id, primary, ctx);
            }
            Some(_) => {}
        }
    }

    /// Moves a session to another primary if that cannot repeat an effect. Otherwise it is lost.
    fn reconnect(&mut self, id: u64, primary: Option<Primary>, ctx: &mut Ctx<'_>) {
        let Some(session) = self.connections.sessions.get_mut(&id) else { return };
        if session.primary.is_none()
            || session.in_flight.as_ref().is_some_and(|it| it.is_repeatable)
        {
            session.primary = primary;
            self.connections.transmit(id, ctx);
        } else {
            self.lose(id, ctx);
        }
    }

    /// Drops a session, and fails the statement that its handler waits for.
    fn lose(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let session = self.connections.remove(id, self.model(ctx).statement_timeout, ctx);
        ctx.cancel_timer(Timer::ResendStatement(id));
        let Some(reason) = session.failure() else {
            self.answer_socket(id, None, ctx);
            return;
        };
        ctx.note(|| Work::Reset { call: id });
        self.fail_statement(id, session.statement.task, reason, ctx);
    }

    fn fail_statement(&mut self, session: u64, task: u64, reason: Reason, ctx: &mut Ctx<'_>) {
        ctx.note(|| Work::Replied {
            call: session,
            answer: notes::failure(reason),
            returned: None,
            ends_transaction: false,
        });
        if !self.answer_program(session, Err(reason), ctx) {
            self.resume(task, Response::Failed(reason), ctx);
        }
    }

    pub(super) fn resend_statement(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let timeout = self.model(ctx).statement_timeout;
        let now = ctx.now();
        if self.connections.is_queued(id) {
            return self.time_out_in_pool(id, ctx);
        }
        let is_crowded = MANY_SESSIONS < self.connections.sessions.len()
            && model(ctx).version.has(Correction::CrowdedSessionsBackOff);
        let Some(session) = self.connections.sessions.get_mut(&id) else { return };
        let can_switch = session.can_switch_standby();
        let Some(in_flight) = &mut session.in_flight else { return };
        let is_waiting = std::mem::take(&mut in_flight.is_acknowledged);
        if !is_waiting && session.primary.is_some() && !session.on_standby {
            connect(session.database, ctx);
        }
        let is_reachable = session.primary.is_some_and(|it| ctx.probe(it.node).is_some());
        in_flight.unreachable_since =
            in_flight.unreachable_since.or(Some(now)).filter(|_| !is_reachable);
        let keepalive = model(ctx).databases[session.database].settings.keepalive;
        if in_flight.unreachable_since.is_some_and(|since| now.saturating_since(since) >= keepalive)
        {
            let reason = session.failure();
            return self.give_up(id, reason, ctx);
        }
        in_flight.retransmissions += 1;
        let mut delay = retransmission_delay(in_flight.retransmissions);
        if is_crowded && is_waiting {
            delay = delay.max(now.saturating_since(in_flight.since));
        }
        if let Some(timeout) = timeout.filter(|_| !session.is_abandoned) {
            let elapsed = now.saturating_since(in_flight.since);
            if elapsed >= timeout {
                return self.give_up(id, Some(Reason::Timeout), ctx);
            }
            delay = delay.min(timeout - elapsed);
        }
        if can_switch && !is_reachable {
            self.connections.route(id, ctx);
        }
        self.connections.transmit(id, ctx);
        ctx.set_timer(delay, Timer::ResendStatement(id));
    }

    /// Fails a statement, and closes its connection. Without a reason, only that is left to give up.
    fn give_up(&mut self, id: u64, reason: Option<Reason>, ctx: &mut Ctx<'_>) {
        let session = self.connections.sessions.get_mut(&id).expect("the session is open");
        let Some(reason) = reason.filter(|_| session.primary.is_some()) else {
            return self.lose(id, ctx);
        };
        let task = session.statement.task;
        session.is_abandoned = true;
        self.connections.roll_back(id, None, ctx);
        let timeout = self.model(ctx).statement_timeout;
        self.connections.free_connection(id, timeout, ctx);
        self.fail_statement(id, task, reason, ctx);
    }
}
