//! What a primary's sessions do differently when a real server holds the tables.
//!
//! ```text
//!   commit:  deferred constraints ──▶ force the log ● ──▶ COMMIT ──▶ its changed rows ──▶ Entry
//!   crash:   the server keeps its commits, so the log gets back the entries that were only in memory
//! ```
//!
//! The log then describes the server's rows at all times. An application's write outside a transaction
//! commits in the same way. Its own `COMMIT` takes effect at once, and the reply waits for the log.

use super::{
    DEADLOCK_TIMEOUT, Session, SessionId, Sessions, State,
    commit::note_commit,
    execution::Stop,
    isolation,
    server::{Owner, ServerLink},
};
use crate::{
    engine::observe::work::Work,
    protocols::system::{
        components::{
            Ctx,
            counting::reach_at,
            database::{Database, transaction::Execution},
            model,
        },
        mechanisms::replicated_log::Record,
        model::{
            Model,
            control::{Moment, load_row},
            messages::{
                Message, Timer,
                session::{Returned, ServerReply},
            },
            op::WireRequest,
            values::id_of,
        },
        prelude::{Correction, Duration, Facts, Fields, Situation, Time},
    },
    sql::{
        self, Outcome, Statement, TxnId,
        server::{Answer, START, wire},
    },
};

/// Returns the node's clock in microseconds since the Unix epoch.
pub(super) fn server_time(ctx: &mut Ctx<'_>) -> i64 {
    START + Moment::new(0, ctx).now.div_euclid(1_000)
}

impl Sessions {
    pub(super) fn release(&mut self, txn: TxnId, id: SessionId) {
        if let Some(server) = &mut self.server {
            server.release(txn, id);
        }
    }

    /// Tells the idle listeners that have notifications. The next probe repeats a lost message.
    pub(super) fn announce_notifications(&self, ctx: &mut Ctx<'_>) {
        let Some(server) = &self.server else { return };
        for ((client, id), _) in
            self.open.iter().filter(|(_, session)| server.has_notifications(session.txn))
        {
            ctx.send(*client, Message::Notified(*id));
        }
    }

    /// Returns whether a transaction waits in a cycle of which the server sees only a part.
    fn is_in_mixed_cycle(&self, start: TxnId) -> bool {
        let Some(server) = &self.server else { return false };
        let mut txn = start;
        let mut kinds = [false; 2];
        for _ in 0..self.open.len() {
            let session = self.by_txn.get(&txn).map(|id| &*self.open[id]);
            let Some(&Session { state: State::Waiting(holder), .. }) = session else {
                return false;
            };
            kinds[usize::from(server.is_waiting(txn))] = true;
            txn = server.blocker(txn).unwrap_or(holder);
            if txn == start {
                return kinds == [true; 2];
            }
        }
        false
    }
}

impl Session {
    /// Adds an answer to the reply's digest, and notes it for the comparison of two runs.
    /// `describe` returns the request with and without abbreviations.
    fn record(
        &mut self,
        answer: &Answer,
        request: u64,
        describe: impl FnOnce() -> [String; 2],
        ctx: &mut Ctx<'_>,
    ) {
        let reply: &mut ServerReply = self.progress.server.get_or_insert_default();
        reply.digest = id_of(&(reply.digest, answer.digest));
        ctx.note(|| {
            let [sql, whole] = describe();
            Work::Executed { sql, whole, digests: [request, answer.digest] }
        });
    }
}

impl Database {
    fn server(&mut self) -> &mut ServerLink {
        self.sessions().server.as_mut().expect("the database is on a server")
    }

    /// Takes the link, and the whole log, from the state in which the node crashed.
    pub(in super::super) fn keep_server(&mut self, crashed: &mut Self) {
        self.sessions = crashed.sessions.take_if(|sessions| sessions.server.is_some());
        if self.sessions.is_some() {
            let after = self.data.last().index;
            let entries = crashed.data.replica.log().after(after);
            let entries = entries.map(|(position, entry)| (position.term, entry.clone())).collect();
            self.data.replica.apply(Record::Entries { after, entries });
            self.server().unlogged_after = Some(after);
        }
    }

    /// Writes the entries that `keep_server` has brought back.
    pub(in super::super) fn restore_log(&mut self, ctx: &mut Ctx<'_>) {
        let server = self.sessions.as_mut().and_then(|sessions| sessions.server.as_mut());
        let after = server.and_then(|server| server.unlogged_after.take());
        if let Some(after) = after.filter(|after| *after < self.data.last().index) {
            let entries = self.data.replica.log().after(after);
            let entries = entries.map(|(position, entry)| (position.term, entry.clone())).collect();
            _ = ctx.write(Record::Entries { after, entries });
        }
    }

    /// Frees the server of the previous run.
    pub(crate) fn leave_server(&mut self) {
        self.sessions.take_if(|sessions| sessions.server.is_some());
    }

    pub(crate) fn end_on_server(&mut self, model: &Model, end: Time, facts: &mut Facts) {
        if model.server(self.index).is_some() {
            let now = START + (end.as_nanos() / 1_000) as i64;
            match self.sessions.as_mut().and_then(|sessions| sessions.server.as_mut()) {
                Some(server) => server.end(now, facts),
                None => ServerLink::new(self.index, model).end(now, facts),
            }
            self.report_log(model, facts);
        }
    }

    fn stop_waiting(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        if self.server().wait_limit(txn, 0).is_some() {
            ctx.cancel_timer(Timer::LockTimeout(txn.0));
        }
    }

    /// Counts a statement that could have deadlocked with another one, had they run at once.
    fn note_extent(&mut self, answer: &Answer, ctx: &mut Ctx<'_>) {
        if answer.changes_several_rows()
            && !self.sessions().open.is_empty()
            && model(ctx).version.has(Correction::SeveralRowsNoted)
        {
            reach_at(ctx.me(), Situation::WroteSeveralRows, ctx);
        }
    }

    fn waiting(&mut self, txn: TxnId) -> Stop {
        match self.server().is_commit_held(txn) {
            true => Stop::Forcing,
            false => Stop::Waiting(self.server().blocker(txn).unwrap_or(txn)),
        }
    }

    /// Forces the log, after which the session commits. Meanwhile, other statements miss its writes.
    pub(super) fn force_commit(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        ctx: &mut Ctx<'_>,
    ) {
        let txn = session.txn;
        session.state = State::Forcing;
        session.work.is_forced = true;
        self.sessions().open.insert(id, session);
        self.data.replica.sync(ctx);
        ctx.set_timer(Duration::from_nanos(1), Timer::CommitOnServer(txn.0));
    }

    pub(super) fn run_on_server(
        &mut self,
        statement: &Statement,
        keeps_rows: bool,
        moment: Moment,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<Outcome, Stop> {
        let settings = &self.model(ctx).settings;
        let txn = session.txn;
        let (node, task) = session.request.owner;
        self.stop_waiting(txn, ctx);
        let server = self.server();
        if !server.is_connected(txn) {
            server.prune_pool(settings.keepalive, ctx);
            let incarnation = session
                .reply_to
                .and_then(|_| ctx.probe(node))
                .unwrap_or(session.request.incarnation);
            server.connect(txn, Owner { node, incarnation, task: task.0 }, moment.entropy);
        }
        let fields = session.progress.context.fields.clone();
        let remote = statement.for_server().expect("the statement is for a server");
        let messages =
            |is_open: bool| remote.messages(&fields, (!is_open).then(|| isolation(settings)));
        let answer =
            server.request(txn, server_time(ctx), messages).ok_or_else(|| self.waiting(txn))?;
        session.record(
            &answer,
            id_of(&fields),
            || [(); 2].map(|()| statement.with_values(&fields)),
            ctx,
        );
        let outcome =
            answer.outcome(if keeps_rows { usize::MAX } else { 1 }).map_err(Stop::Error)?;
        session.work.is_failed = false;
        self.note_extent(&answer, ctx);
        Ok(outcome)
    }

    pub(super) fn run_wire(
        &mut self,
        request: &WireRequest,
        moment: Moment,
        is_resumed: bool,
        session: &mut Session,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), Stop> {
        let level = isolation(&self.model(ctx).settings);
        let txn = session.txn;
        let now = server_time(ctx);
        self.stop_waiting(txn, ctx);
        let commit = self.next_commit(ctx);
        let bytes = if is_resumed { &[] } else { &request.bytes[..] };
        let relayed = self.server().relay(txn, bytes, level, (now, moment.entropy));
        let changes = self.server().take_changes(commit, now);
        let is_forced = std::mem::take(&mut session.work.is_forced);
        if !changes.is_empty() {
            session.progress.server.get_or_insert_default().has_committed = true;
            let mut execution =
                Execution::new(self.data.state(ctx), session.progress.context.clone(), commit, ctx);
            changes.into_iter().for_each(|change| execution.write_schema_row(self.index, change));
            let (changes, _) = execution.finish();
            note_commit(self.sessions().by_txn[&txn], commit, ctx);
            self.append_paired(changes, None, is_forced, ctx);
        }
        self.sessions().announce_notifications(ctx);
        let (answer, bytes, is_closed) = relayed.ok_or_else(|| self.waiting(txn))?;
        session.record(
            &answer,
            id_of(&request.bytes),
            || [request.to_string(), request.content.whole_text()],
            ctx,
        );
        self.note_extent(&answer, ctx);
        let reply = session.progress.server.get_or_insert_default();
        (reply.bytes, reply.is_closed) = (bytes, is_closed);
        let outcome = match model(ctx).version.has(Correction::BinaryResults) {
            true => answer.first_row(&request.content),
            false => answer.outcome(1),
        };
        let outcome = outcome.map_err(Stop::Error)?;
        let mut first = Fields::default();
        let columns = outcome.columns.as_deref().unwrap_or_default();
        ctx.spend_on_texts(|| load_row(&mut first, columns, outcome.rows.first()));
        session.progress.returned =
            Some(Returned { count: outcome.count, first, ..Returned::default() });
        Ok(())
    }

    /// Checks the deferred constraints, and forces the log. Returns the session if it has written
    /// nothing, so that it can commit at once.
    pub(super) fn prepare_on_server(
        &mut self,
        id: SessionId,
        mut session: Box<Session>,
        ctx: &mut Ctx<'_>,
    ) -> Option<Box<Session>> {
        let txn = session.txn;
        if let Some(error) = session.progress.interruption.take() {
            self.fail_commit(id, session, error, ctx);
            return None;
        }
        self.stop_waiting(txn, ctx);
        if !self.server().has_written(txn) && !self.server().is_waiting(txn) {
            return Some(session);
        }
        let check = |_| Ok(vec![wire::Message::query("SET CONSTRAINTS ALL IMMEDIATE")]);
        match self.server().request(txn, server_time(ctx), check).map(|answer| answer.error()) {
            None => {
                let holder = self.server().blocker(txn).unwrap_or(txn);
                self.wait(id, session, holder, ctx);
            }
            Some(Some(error)) => self.fail_commit(id, session, error, ctx),
            Some(None) => self.force_commit(id, session, ctx),
        }
        None
    }

    /// Continues a session whose wait has timed out, or whose commit has been forced.
    pub(super) fn on_server_timer(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let session = self.sessions().open.remove(&id).expect("the session is open");
        let now = server_time(ctx);
        if self.server().is_waiting(session.txn) {
            ctx.cancel_timer(Timer::DeadlockCheck(session.txn.0));
            self.server()
                .with_connection(session.txn, |proxy, connection| proxy.time_out(connection, now));
        }
        self.proceed(id, session, ctx);
    }

    /// Ends a wait that has lasted for `deadlock_timeout`, if it is in a deadlock.
    pub(super) fn check_server_wait(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let keepalive = self.model(ctx).settings.keepalive;
        let sessions = self.sessions();
        let txn = sessions.open[&id].txn;
        let is_victim = sessions.is_in_mixed_cycle(txn);
        let Some(server) = &mut sessions.server else { return };
        if !is_victim {
            server.with_connection(txn, |proxy, connection| {
                proxy.end_deadlock(connection);
                Ok(())
            });
            // The holder may be a pooled connection, which no probe looks at.
            if server.prune_pool(keepalive, ctx)
                && server.blocker(txn).is_some_and(|holder| server.ended_session(holder).is_some())
            {
                ctx.set_timer(DEADLOCK_TIMEOUT, Timer::DeadlockCheck(txn.0));
            }
            return;
        }
        server.disconnect(txn);
        sessions.engine.rollback(txn);
        sessions.by_txn.remove(&txn);
        let mut session = sessions.open.remove(&id).expect("the session is open");
        session.txn = sessions.engine.begin(sql::Isolation::ReadCommitted);
        sessions.by_txn.insert(session.txn, id);
        session.work.savepoints.clear();
        session.progress.interruption =
            Some(sql::Error { code: sql::DEADLOCK, message: "deadlock detected".to_owned() });
        self.proceed(id, session, ctx);
    }
}
