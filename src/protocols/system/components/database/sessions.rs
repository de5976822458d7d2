//! The primary's sessions: each holds one transaction, and runs each of its statements once.
//!
//! ```text
//!   Statement ──▶ Running ──▶ Idle ──▶ … ──▶ Committing ──commit index──▶ Ended
//!                   ▲  └──▶ Waiting ──1 s in a cycle──▶ 40P01
//!                   └─────────┘ the lock is free
//!   the client reboots, is unreachable or stays idle ──▶ Reset: the transaction rolls back
//! ```
//!
//! Sessions and locks live only in the memory of one term's primary. A transaction that arrives as
//! one request, from a program or a saga, has a session too, so that it respects the locks.

mod card;
mod choices;
mod closing;
mod commit;
mod execution;
mod keyed;
mod on_server;
mod replies;
mod savepoints;
mod server;
mod standby;
mod timers;

pub(super) use standby::Readers;

use super::Database;
use crate::protocols::system::components::director;
use crate::{
    protocols::system::{
        components::{Ctx, model},
        model::{
            control::Moment,
            forecast::Pairing,
            messages::{
                Message, ReplyTo, Response, Timer,
                database::{SagaUpdate, Transaction, TransactionKind},
                database_log::Change,
                session::{Ending, Reply, STANDBY_TERM, Statement, Status},
            },
            op::Op,
            values::{Context, Shared, id_of, topic_of},
        },
        prelude::*,
        settings::{DatabaseSettings, Isolation},
    },
    sql::{self, Engine, TxnId},
};
use choices::Choices;
use execution::{Progress, Work};
use replies::send_reply;
use serde::{Serialize, Serializer};
use server::ServerLink;
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
};

/// PostgreSQL's `deadlock_timeout`.
const DEADLOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which the primary looks for clients that are gone.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Debug builds check the invariants that visit every session only up to this many.
const SESSIONS_CHECKED_MAX: usize = 64;

/// The client's node and its number for the session.
type SessionId = (NodeId, u64);

/// The request that a session is working on, or has last answered.
#[derive(Clone)]
struct Request {
    number: u32,
    term: u32,
    /// The boot of a connection's client.
    incarnation: u16,
    ops: Shared<Vec<Op>>,
    commits: bool,
    /// The sender of a `once_per` key.
    owner: (NodeId, CallId),
    topic: Topic,
    pairing: Option<Shared<Pairing>>,
    saga: Option<Box<SagaUpdate>>,
}

#[derive(Clone)]
enum State {
    /// It waits for a lock of this transaction.
    Waiting(TxnId),
    /// Its statement pauses between two of its locks.
    Paused,
    /// The log is being forced, after which a real server commits.
    Forcing,
    /// Its log entry is not yet committed.
    Committing(Shared<Reply>),
    Idle(Shared<Reply>),
}

/// A session with an open transaction.
#[derive(Clone)]
struct Session {
    txn: TxnId,
    /// `None` for a connection; otherwise the transaction was one request.
    reply_to: Option<ReplyTo>,
    unreachable_since: Option<Time>,
    /// Whether an application has closed its connection, whose request has yet to end.
    is_abandoned: bool,
    request: Request,
    state: State,
    progress: Progress,
    work: Work,
}

/// The volatile state of a primary with concurrent transactions.
#[derive(Clone)]
pub(super) struct Sessions {
    /// With a real server, it has only the locks of `once_per` keys, fences and `Serial`.
    engine: Engine,
    server: Option<Box<ServerLink>>,
    /// The index of the term's first entry. Nothing is served until it is committed.
    term_start: u32,
    /// The statements that arrived before the primary could serve.
    backlog: BTreeMap<SessionId, Shared<Statement>>,
    /// Boxed, because each request moves its large session out of the map and back.
    open: BTreeMap<SessionId, Box<Session>>,
    by_txn: BTreeMap<TxnId, SessionId>,
    /// The last reply of each ended session, or `None` after a reset, until its client closes it.
    ended: BTreeMap<SessionId, Option<Shared<Reply>>>,
    /// Each client has closed its sessions below this one.
    oldest: Table<NodeId, u64>,
    /// The prepared transactions, each with the index of its entry, in the order of the log.
    committing: VecDeque<(u32, SessionId)>,
    /// Commits up to this index may become visible. A node reads no message while it forces its log,
    /// but a statement that arrives meanwhile must still find the locks and the old rows.
    flushed: u32,
    outbox_ids: u32,
    is_probing: bool,
    /// Whether the sequences have skipped the values that a shifted schedule asks for.
    is_shifted: bool,
    choices: Choices,
    /// A digest of everything that has changed this state.
    history: u64,
}

impl Serialize for Sessions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.history ^ self.choices.digest)
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let waiting = self.open.values().filter(|it| matches!(it.state, State::Waiting(_)));
        write!(f, "{} open transactions, {} waiting", self.open.len(), waiting.count())
    }
}

impl Sessions {
    fn record(&mut self, input: &impl Serialize) {
        self.history = id_of(&(self.history, input));
    }

    fn shift_sequences(&mut self, count: u32) {
        if !std::mem::replace(&mut self.is_shifted, true) {
            match &mut self.server {
                Some(server) => server.with(|proxy| proxy.advance_sequences(count)),
                None => self.engine.advance_sequences(count),
            }
        }
    }

    /// Checks what holds whenever no request is in progress.
    pub(super) fn assert_invariants(&self) {
        assert_eq!(self.open.len(), self.by_txn.len(), "each open session has one transaction");
        if SESSIONS_CHECKED_MAX < self.open.len() {
            return;
        }
        debug_assert!(
            self.open.iter().all(|(id, session)| self.by_txn.get(&session.txn) == Some(id)),
            "each open transaction leads back to its session"
        );
        debug_assert_eq!(
            self.open
                .values()
                .filter(|session| matches!(session.state, State::Committing(_)))
                .count(),
            self.committing.len(),
            "each prepared transaction waits for one log entry"
        );
        debug_assert!(
            self.is_probing || self.open.values().all(|session| session.request.commits),
            "the client of every open transaction is probed, so that its locks cannot leak"
        );
    }
}

impl Database {
    /// Rebuilds the tables from the log, at the start of a term.
    pub(super) fn begin_sessions(&mut self, ctx: &Ctx<'_>) {
        let Some(schema) = &model(ctx).schemas[self.index] else { return };
        let mut engine = Engine::new(schema.clone());
        for (position, entry) in self.data.replica.log().after(0) {
            for change in &entry.changes {
                if let Change::Tables(writes) = change {
                    engine.apply(position.index, writes);
                }
            }
        }
        let mut server = self.sessions.take().and_then(|crashed| crashed.server);
        if schema.server().is_some() {
            server
                .get_or_insert_with(|| Box::new(ServerLink::new(self.index, model(ctx))))
                .disconnect_all();
        }
        self.sessions = Some(Box::new(Sessions {
            engine,
            server,
            term_start: self.data.last().index,
            backlog: BTreeMap::new(),
            open: BTreeMap::new(),
            by_txn: BTreeMap::new(),
            ended: BTreeMap::new(),
            oldest: Table::new(),
            committing: VecDeque::new(),
            flushed: 0,
            outbox_ids: 0,
            is_probing: false,
            is_shifted: false,
            choices: Choices::new(self.index, ctx),
            history: 0,
        }));
    }

    fn sessions(&mut self) -> &mut Sessions {
        self.sessions.as_mut().expect("the primary has sessions")
    }

    /// Returns whether this node may run statements: it has the lease, and its log is committed.
    pub(super) fn serves_sessions(&self, ctx: &mut Ctx<'_>) -> bool {
        self.sessions.as_ref().is_some_and(|it| it.term_start <= self.data.replica.commit())
            && self.data.replica.has_lease(&self.model(ctx).group, ctx.now())
    }

    pub(crate) fn on_connect(&self, from: NodeId, ctx: &mut Ctx<'_>) {
        if self.sessions.is_some() {
            ctx.send(from, Message::Connected(self.index as u16, self.data.last().term));
        }
    }

    pub(crate) fn on_statement(
        &mut self,
        from: NodeId,
        statement: Shared<Statement>,
        ctx: &mut Ctx<'_>,
    ) {
        if statement.term == STANDBY_TERM {
            return self.on_standby_statement(from, &statement, ctx);
        }
        if self.sessions.is_none() || statement.term != self.data.last().term {
            let reset =
                Message::Reset { session: statement.session, old_term: Some(statement.term) };
            return ctx.send(from, reset);
        }
        self.end_recovery(ctx);
        if let Some(count) = director::skipped_sequence_values(ctx) {
            self.sessions().shift_sequences(count);
        }
        if self.serves_sessions(ctx) {
            self.accept(from, &statement, ctx);
        } else {
            let backlog = &mut self.sessions().backlog;
            let id = (from, statement.session);
            if backlog.get(&id).is_none_or(|earlier| earlier.number < statement.number) {
                backlog.insert(id, statement);
            }
        }
        self.settle(None, ctx);
    }

    fn accept(&mut self, from: NodeId, statement: &Shared<Statement>, ctx: &mut Ctx<'_>) {
        let id = (from, statement.session);
        let number = statement.number;
        self.sessions().record(&(from, statement));
        self.forget_sessions(from, statement.oldest_session, ctx);
        // An application's driver meets the limit of the real server.
        let limit = self.model(ctx).settings.max_connections.filter(|_| statement.wire().is_none());
        let sessions = self.sessions();
        if statement.session < sessions.oldest[&from] {
            return;
        }
        let topic = topic_of(&statement.context.fields);
        let is_rollback = statement.ending == Ending::Rollback;
        match (sessions.open.get(&id), sessions.ended.get(&id)) {
            (Some(session), _) if number < session.request.number => {}
            (Some(session), _) if number == session.request.number => {
                sessions.report(id, session, ctx);
            }
            (_, Some(Some(reply))) if number <= reply.number => send_reply(from, reply, topic, ctx),
            _ if is_rollback => {
                self.close(id, ctx);
                let reply = Shared::new(Reply::plain(
                    id.1,
                    number,
                    statement.term,
                    Response::Ok,
                    Status::RolledBack,
                ));
                send_reply(from, &reply, topic, ctx);
                self.sessions().ended.insert(id, Some(reply));
            }
            (None, ended) if ended.is_some() || number > 0 => {
                ctx.send(from, Message::Reset { session: id.1, old_term: None });
            }
            (None, _) if limit.is_some_and(|limit| limit as usize <= sessions.open.len()) => {
                sessions.refuse_connection(id, statement, ctx);
            }
            _ => {
                let request = Request {
                    number,
                    term: statement.term,
                    incarnation: statement.incarnation,
                    ops: statement.ops.clone(),
                    commits: statement.ending == Ending::Commit,
                    owner: (from, CallId(statement.task)),
                    topic,
                    pairing: statement.pairing.clone(),
                    saga: None,
                };
                self.start(id, None, request, statement.context.clone(), ctx);
            }
        }
    }

    /// Runs a transaction that arrived as one request.
    pub(super) fn run_in_session(
        &mut self,
        to: ReplyTo,
        transaction: Transaction,
        ctx: &mut Ctx<'_>,
    ) {
        let id = (to.node, to.id.0);
        self.sessions().record(&(to, &transaction));
        if let Some(session) = self.sessions().open.get_mut(&id) {
            // Only the latest attempt accepts a response.
            session
                .reply_to
                .iter_mut()
                .for_each(|known| known.attempt = known.attempt.max(to.attempt));
            return;
        }
        let Transaction { ops, context, kind, pairing } = transaction;
        let saga = if let TransactionKind::Saga(update) = kind { Some(update) } else { None };
        let owner = to.request();
        let topic = to.topic;
        let term = self.data.last().term;
        let request = Request {
            number: 0,
            term,
            incarnation: 0,
            ops,
            commits: true,
            owner,
            topic,
            pairing,
            saga,
        };
        self.start(id, Some(to), request, context, ctx);
    }

    /// Starts a request, and the session's transaction if it is the first.
    fn start(
        &mut self,
        id: SessionId,
        reply_to: Option<ReplyTo>,
        request: Request,
        context: Context,
        ctx: &mut Ctx<'_>,
    ) {
        let settings = &self.model(ctx).settings;
        let sessions = self.sessions();
        let progress = Progress::new(context);
        let session = if let Some(mut session) = sessions.open.remove(&id) {
            assert!(
                matches!(session.state, State::Idle(_)),
                "a session runs one statement at a time"
            );
            assert!(session.request.number < request.number, "a session runs each statement once");
            if settings.idle_in_transaction_session_timeout.is_some() || sessions.server.is_some() {
                ctx.cancel_timer(Timer::IdleTimeout(session.txn.0));
            }
            (session.request, session.progress) = (request, progress);
            session
        } else {
            let level = if sessions.server.is_some() {
                sql::Isolation::ReadCommitted
            } else {
                isolation(settings)
            };
            let txn = sessions.engine.begin(level);
            sessions.by_txn.insert(txn, id);
            // A first statement of SQL fixes `now()` itself.
            if !matches!(request.ops.first(), Some(Op::Sql(_) | Op::Query(_)))
                && model(ctx).version.has(Correction::NowIsTransactionStart)
            {
                sessions.engine.set_start(txn, Moment::now(ctx));
            }
            if !request.commits && !std::mem::replace(&mut sessions.is_probing, true) {
                ctx.set_timer(PROBE_INTERVAL, Timer::ProbeClients);
            }
            let state = State::Waiting(txn);
            let work = Work::default();
            let unreachable_since = None;
            Box::new(Session {
                txn,
                reply_to,
                is_abandoned: false,
                unreachable_since,
                request,
                state,
                progress,
                work,
            })
        };
        self.proceed(id, session, ctx);
    }

    /// Commits what is replicated, and continues what has stopped waiting. Returns whether it did
    /// anything.
    pub(super) fn advance_sessions(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let Some(sessions) = &mut self.sessions else { return false };
        let commit = self.data.replica.commit().min(sessions.flushed);
        if let Some(&(index, id)) =
            sessions.committing.front().filter(|(index, _)| *index <= commit)
        {
            sessions.committing.pop_front();
            sessions.record(&index);
            let session = sessions.open.remove(&id).expect("a prepared transaction stays open");
            let State::Committing(reply) = session.state.clone() else {
                unreachable!("a prepared transaction only commits")
            };
            sessions.engine.commit(session.txn, Some(index));
            sessions.end(id, &session, reply, ctx);
            return true;
        }
        if !self.serves_sessions(ctx) {
            return false;
        }
        let sessions = self.sessions();
        if let Some(txn) =
            sessions.engine.next_ready().or_else(|| sessions.server.as_ref()?.next_ready())
        {
            ctx.cancel_timer(Timer::DeadlockCheck(txn.0));
            let id = sessions.by_txn[&txn];
            let session = sessions.open.remove(&id).expect("a waiting transaction is open");
            assert!(matches!(session.state, State::Waiting(_)), "only a waiting session resumes");
            self.proceed(id, session, ctx);
        } else if let Some(((from, _), statement)) = sessions.backlog.pop_first() {
            self.accept(from, &statement, ctx);
        } else {
            return false;
        }
        true
    }
}

fn isolation(settings: &DatabaseSettings) -> sql::Isolation {
    match settings.isolation {
        Some(Isolation::RepeatableRead) => sql::Isolation::RepeatableRead,
        Some(Isolation::Serializable) => sql::Isolation::Serializable,
        _ => sql::Isolation::ReadCommitted,
    }
}
