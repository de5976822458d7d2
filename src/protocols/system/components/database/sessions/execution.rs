//! Runs the operations of a session's request, until one must wait.
//!
//! ```text
//!   Sql ───────────────────────────────────────────▶ the engine ──▶ fields, row changes ─┐
//!   keyed ──▶ the engine's snapshot or lock ──▶ that version of the row ──▶ Execution ───┴▶ journal
//! ```
//!
//! The position of the commit is not yet known, so a write goes into a journal, from which
//! `commit.rs` builds the log entry. Its rows are locked until then.

use super::{
    DEADLOCK_TIMEOUT, Session, SessionId, Sessions, State, on_server::server_time,
    savepoints::Savepoint,
};
use crate::protocols::system::components::STEPS_PER_ACTION;
use crate::{
    engine::sim::limits::MemoryLimit,
    protocols::system::{
        components::{
            Ctx,
            counting::{count, count_statement, perform_control, row_of},
            database::Database,
        },
        model::{
            control::{Caught, Frames, Moment, load_row, reason_of_sqlstate},
            messages::{
                Response, Timer,
                database_log::{Change, Key},
                session::{Reply, Returned, ServerReply, Status},
            },
            op::Op,
            values::{Commit, Context, ROWS, Reason, SQLSTATE, Shared},
        },
        prelude::*,
        settings::Isolation,
    },
    sql::{self, Environment, Interrupt, Outcome, RowChange, SavepointVerb, Statement, TxnId},
    vocabulary::blueprint::coverage::Observation,
};

/// The SQLSTATE of a statement in a transaction that an error has aborted.
const IN_FAILED_TRANSACTION: &str = "25P02";
/// The SQLSTATE of a statement that exceeds the engine's work limit.
const LIMIT_EXCEEDED: &str = "54000";
/// The time that a statement may take between two of its locks.
const PAUSE: Duration = Duration::from_micros(500);

/// How far a request has come.
#[derive(Clone)]
pub(super) struct Progress {
    pub(super) context: Context,
    next: usize,
    frames: Frames,
    /// The inputs of the current operation, which stay the same while it waits.
    moment: Option<Moment>,
    /// The error that has ended the current operation's wait.
    pub(super) interruption: Option<sql::Error>,
    pub(super) returned: Option<Returned>,
    /// What the last statement's write in `WITH` has written, which coverage counts.
    written_count: Option<u64>,
    pub(super) error: Option<sql::Error>,
    pub(super) server: Option<Box<ServerReply>>,
}

impl Progress {
    pub(super) fn new(context: Context) -> Self {
        let frames = Frames::default();
        Self {
            context,
            next: 0,
            frames,
            moment: None,
            interruption: None,
            returned: None,
            written_count: None,
            error: None,
            server: None,
        }
    }

    /// Records the error of a statement, and returns its reason.
    pub(super) fn fail(&mut self, error: sql::Error, has_sql: bool, ctx: &mut Ctx<'_>) -> Reason {
        // The verdict of a run with a statement that was cut short would mean nothing.
        if error.code == LIMIT_EXCEEDED {
            ctx.stop_at(MemoryLimit::Sql(error.to_string().as_str().into()));
        }
        if has_sql {
            self.context.fields.set(*SQLSTATE, Scalar::Text(error.code.into()));
        }
        reason_of(self.error.insert(error))
    }

    /// Counts an attempt of a statement. It is resumed if it has waited before.
    pub(super) fn count(
        &self,
        row: usize,
        result: &Result<(), Stop>,
        is_resumed: bool,
        ctx: &mut Ctx<'_>,
    ) {
        match (result, &self.returned) {
            (Ok(()), Some(returned)) => {
                count_statement(row, Ok(self.written_count.unwrap_or(returned.count)), ctx);
            }
            (Err(Stop::Error(error)), _) => count_statement(row, Err(error), ctx),
            (Err(Stop::Waiting(_)), _) if !is_resumed => count(row, Observation::Waited, "", ctx),
            _ => {}
        }
    }
}

/// A write, with the handler's context before it.
#[derive(Clone)]
pub(super) enum JournalEntry {
    Keyed { op: Op, context: Context, outbox_id: u64 },
    Rows(Vec<RowChange>, Context),
}

/// What a transaction has done so far.
#[derive(Clone, Default)]
pub(super) struct Work {
    pub(super) journal: Vec<JournalEntry>,
    /// The changes of the keyed operations, for the transaction's own reads.
    pub(super) provisional: Vec<Change>,
    /// The `once_per` key that it has inserted.
    pub(super) once_key: Option<Key>,
    /// Whether an error has aborted it.
    pub(super) is_failed: bool,
    pub(super) has_sql: bool,
    /// Whether the log has been forced for its commit on a real server.
    pub(super) is_forced: bool,
    /// Outermost first.
    pub(super) savepoints: Vec<Savepoint>,
}

/// The reason that an operation has not succeeded.
pub(super) enum Stop {
    Waiting(TxnId),
    Error(sql::Error),
    /// The application's own refusal, which leaves the transaction usable.
    Refused(Reason),
    /// The `once_per` key decides the request: these changes commit, with this response.
    Decided(Vec<Change>, Response),
    /// The statement pauses between two of its locks.
    Paused,
    /// An application's write outside a transaction commits once the log is forced.
    Forcing,
}

impl From<Interrupt> for Stop {
    fn from(interrupt: Interrupt) -> Self {
        match interrupt {
            Interrupt::Waiting(holder) => Self::Waiting(holder),
            Interrupt::Failed(error) => Self::Error(error),
            Interrupt::Yielded => Self::Paused,
        }
    }
}

impl From<Reason> for Stop {
    fn from(reason: Reason) -> Self {
        Self::Refused(reason)
    }
}

pub(super) fn reason_of(error: &sql::Error) -> Reason {
    reason_of_sqlstate(error.code)
}

impl Database {
    /// Continues a request whose session the caller has taken out of the open ones.
    pub(super) fn proceed(&mut self, id: SessionId, mut session: Box<Session>, ctx: &mut Ctx<'_>) {
        let ops = session.request.ops.clone();
        while let Some(op) = ops.get(session.progress.next) {
            let is_resumed =
                session.progress.moment.is_some() && !matches!(session.state, State::Paused);
            let result = self.perform(op, id, &mut session, ctx);
            if !ctx.spend(STEPS_PER_ACTION + self.sessions().engine.take_work()) {
                self.sessions().open.insert(id, session);
                return;
            }
            if let Some(row) = row_of(op) {
                session.progress.count(row, &result, is_resumed, ctx);
            }
            let reason = match result {
                Ok(()) => {
                    (session.progress.next, session.progress.moment) =
                        (session.progress.next + 1, None);
                    continue;
                }
                Err(Stop::Waiting(holder)) => return self.wait(id, session, holder, ctx),
                Err(Stop::Forcing) => return self.force_commit(id, session, ctx),
                Err(Stop::Paused) => {
                    ctx.set_timer(PAUSE, Timer::ResumeStatement(session.txn.0));
                    session.state = State::Paused;
                    self.sessions().open.insert(id, session);
                    return;
                }
                Err(Stop::Decided(changes, response)) => {
                    return self.commit_changes(id, session, changes, response, ctx);
                }
                Err(Stop::Refused(reason)) => reason,
                Err(Stop::Error(error)) => {
                    session.work.is_failed = true;
                    session.progress.fail(error, session.work.has_sql, ctx)
                }
            };
            let Progress { context, next, frames, moment, .. } = &mut session.progress;
            *moment = None;
            if frames.catch(reason, next, context) == Caught::No {
                return self.answer(id, session, Response::Refused(reason), ctx);
            }
        }
        if session.request.commits {
            self.commit(id, session, ctx);
        } else {
            let response = Response::Done(session.progress.context.clone());
            self.answer(id, session, response, ctx);
        }
    }

    pub(super) fn wait(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        holder: TxnId,
        ctx: &mut Ctx<'_>,
    ) {
        session.state = State::Waiting(holder);
        ctx.set_timer(DEADLOCK_TIMEOUT, Timer::DeadlockCheck(session.txn.0));
        let server = self.sessions().server.as_ref();
        if let Some(limit) =
            server.and_then(|server| server.wait_limit(session.txn, server_time(ctx)))
        {
            ctx.set_timer(limit, Timer::LockTimeout(session.txn.0));
        }
        self.sessions().report(id, &session, ctx);
        self.sessions().open.insert(id, session);
    }

    /// Answers a request without committing. One that should have committed rolls back.
    pub(super) fn answer(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) {
        if session.request.commits {
            self.sessions().engine.rollback(session.txn);
            let reply = session.reply(id, response, Status::RolledBack);
            return self.sessions().end(id, &session, reply, ctx);
        }
        session.state = State::Idle(session.reply(id, response, Status::Open));
        if session.is_abandoned {
            self.sessions().open.insert(id, session);
            return self.close(id, ctx);
        }
        let mut timeout = self.model(ctx).settings.idle_in_transaction_session_timeout;
        if let Some(server) = &self.sessions().server {
            timeout = server.idle_limit(session.txn, timeout);
        }
        if let Some(timeout) = timeout {
            ctx.set_timer(timeout, Timer::IdleTimeout(session.txn.0));
        }
        self.sessions().report(id, &session, ctx);
        self.sessions().open.insert(id, session);
    }

    fn perform(
        &mut self,
        op: &Op,
        id: SessionId,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let is_serial = self.model(ctx).settings.isolation == Some(Isolation::Serial);
        let sessions = self.sessions();
        let txn = session.txn;
        let progress = &mut session.progress;
        session.work.has_sql |= matches!(op, Op::Sql(_) | Op::Query(_));
        if let Some(error) = progress.interruption.take() {
            return Err(Stop::Error(error));
        }
        let is_resumed = progress.moment.is_some();
        let moment = *progress.moment.get_or_insert_with(|| {
            sessions.record(&txn);
            Moment::new(sessions.history, ctx)
        });
        match op {
            Op::Control(control) => {
                let Progress { frames, next, context, .. } = progress;
                let fields = &mut context.fields;
                return Ok(perform_control(frames, control, next, fields, moment, ctx)?);
            }
            Op::Owe { .. } => {
                let op = op.clone();
                let context = progress.context.clone();
                session.work.journal.push(JournalEntry::Keyed { op, context, outbox_id: 0 });
                return Ok(());
            }
            Op::Begin => return Ok(()),
            Op::Wire(request) => return self.run_wire(request, moment, is_resumed, session, ctx),
            // The server knows whether a savepoint has saved the transaction.
            Op::Sql(_) | Op::Query(_)
                if sessions.server.as_ref().is_some_and(|it| it.is_connected(txn)) => {}
            // An aborted transaction takes no lock.
            Op::Sql(statement) | Op::Query(statement)
                if statement.savepoint_verb() == Some(SavepointVerb::RollBackTo)
                    && !session.work.savepoints.is_empty() =>
            {
                return self.run_sql((op, statement), moment, id, session, ctx);
            }
            _ if session.work.is_failed => {
                let message = "an earlier error has aborted the transaction".to_owned();
                return Err(Stop::Error(sql::Error { code: IN_FAILED_TRANSACTION, message }));
            }
            _ => {}
        }
        if is_serial {
            sessions.engine.lock_key(txn, ("one transaction".into(), Scalar::Int(0)), false)?;
        }
        if let Op::Sql(statement) | Op::Query(statement) = op {
            return self.run_sql((op, statement), moment, id, session, ctx);
        }
        if !is_resumed || is_serial {
            sessions.engine.begin_statement(txn)?;
        }
        let result = match *op {
            Op::Once { handler, field, undoes } => {
                self.insert_once_key(handler, field, undoes, session, ctx)
            }
            _ => self.run_keyed(op, session, ctx),
        };
        if !matches!(result, Err(Stop::Waiting(_))) {
            self.sessions().engine.end_wait(txn);
        }
        result
    }

    fn run_sql(
        &mut self,
        (op, statement): (&Op, &Statement),
        moment @ Moment { now, entropy }: Moment,
        id: SessionId,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let outcome = if statement.for_server().is_some() {
            self.run_on_server(statement, matches!(op, Op::Query(_)), moment, session, ctx)?
        } else {
            let environment =
                Environment { fields: session.progress.context.fields.clone(), now, entropy };
            let Sessions { engine, choices, .. } = self.sessions();
            let result = choices.offer(session.request.topic, ctx, |chooser| {
                engine.execute(session.txn, statement, &environment, chooser)
            });
            choices.note(id, ctx);
            result?
        };
        let changes = self.take_outcome((op, statement), outcome, &mut session.progress, ctx);
        if !changes.is_empty() {
            session
                .work
                .journal
                .push(JournalEntry::Rows(changes, session.progress.context.clone()));
        }
        match op.savepoint_verb() {
            Some(verb) => self.follow_savepoint(verb, statement, id, session, ctx),
            None => Ok(()),
        }
    }

    /// Copies a statement's result into the handler's fields, and returns its changes.
    pub(super) fn take_outcome(
        &self,
        (op, statement): (&Op, &Statement),
        outcome: Outcome,
        Progress { context, frames, returned, written_count, .. }: &mut Progress,
        ctx: &mut Ctx<'_>,
    ) -> Vec<RowChange> {
        if outcome.newest_read > 0 {
            let position = self.data.replica.log().position(outcome.newest_read);
            context.depend_on(Commit { database: self.model(ctx).name, position });
        }
        let mut first = Fields::default();
        ctx.spend_on_texts(|| load_row(&mut first, statement.columns(), outcome.rows.first()));
        // A nested transaction leaves `rows` as its last statement has set it.
        if statement.tag.is_some() || op.savepoint_verb().is_none() {
            context.fields.set(*ROWS, Scalar::Int(outcome.count as i64));
        }
        load_row(&mut context.fields, statement.columns(), outcome.rows.first());
        frames.rows = matches!(op, Op::Query(_)).then(|| outcome.rows.into());
        *written_count = outcome.written_count;
        *returned = Some(Returned {
            count: outcome.count,
            first,
            rows: frames.rows.clone(),
            columns: outcome.columns,
        });
        outcome.changes
    }
}

impl Session {
    pub(super) fn reply(
        &mut self,
        (_, id): SessionId,
        response: Response,
        status: Status,
    ) -> Shared<Reply> {
        let returned = self.progress.returned.take();
        let error = self.progress.error.take();
        let sqlstate = error.as_ref().filter(|_| self.work.has_sql).map(|error| error.code);
        let plain = Reply::plain(id, self.request.number, self.request.term, response, status);
        Shared::new(Reply {
            returned,
            sqlstate,
            error,
            server: self.progress.server.take(),
            ..plain
        })
    }
}
