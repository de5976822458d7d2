//! The timers of a primary's sessions: deadlocks, timeouts, and the probes of their clients.
//!
//! A session whose client is gone is reset, so that its locks cannot leak.

use super::{DEADLOCK_TIMEOUT, PROBE_INTERVAL, SessionId, Sessions, State};
use crate::{
    base::model_version::Correction,
    protocols::system::{
        components::{Ctx, database::Database, model},
        model::messages::{Message, Timer},
    },
    sql::TxnId,
};

impl Database {
    pub(in super::super) fn on_session_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let Some(sessions) = &mut self.sessions else { return };
        sessions.record(&timer);
        if let Timer::Flushed(index) = timer {
            sessions.flushed = sessions.flushed.max(index);
            return;
        }
        let (Timer::DeadlockCheck(txn)
        | Timer::IdleTimeout(txn)
        | Timer::LockTimeout(txn)
        | Timer::ResumeStatement(txn)
        | Timer::CommitOnServer(txn)) = timer
        else {
            return self.probe_clients(ctx);
        };
        let Some(&id) = sessions.by_txn.get(&TxnId(txn)) else { return };
        match (timer, &sessions.open[&id].state) {
            (Timer::IdleTimeout(_), State::Idle(_)) => self.end_idle_transaction(id, ctx),
            (Timer::LockTimeout(_), State::Waiting(_))
            | (Timer::CommitOnServer(_), State::Forcing) => {
                self.on_server_timer(id, ctx);
            }
            (Timer::DeadlockCheck(_), State::Waiting(_)) => self.check_deadlock(id, ctx),
            (Timer::ResumeStatement(_), State::Paused) => {
                let session = sessions.open.remove(&id).expect("the session is open");
                self.proceed(id, session, ctx);
            }
            _ => {}
        }
    }

    /// Aborts one member of the cycle that a waiting session is in, if there is one.
    fn check_deadlock(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let Sessions { engine, choices, open, by_txn, .. } = self.sessions();
        let txn = open[&id].txn;
        let topic = open[&id].request.topic;
        let Some((victim, error)) =
            choices.offer(topic, ctx, |chooser| engine.detect_deadlock(txn, chooser))
        else {
            return self.check_server_wait(id, ctx);
        };
        if victim != txn {
            // The abort of a queued waiter leaves the cycle as it is.
            ctx.cancel_timer(Timer::DeadlockCheck(victim.0));
            ctx.set_timer(DEADLOCK_TIMEOUT, Timer::DeadlockCheck(txn.0));
        }
        let id = by_txn[&victim];
        choices.note(id, ctx);
        let mut session = open.remove(&id).expect("a waiting transaction is open");
        session.progress.interruption = Some(error);
        self.proceed(id, session, ctx);
    }

    /// An application's driver gets the server's error, which a reset could not carry.
    fn end_idle_transaction(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let sessions = self.sessions();
        let txn = sessions.open[&id].txn;
        let server = sessions
            .server
            .as_mut()
            .filter(|_| model(ctx).version.has(Correction::IdleTimeoutError));
        if server.is_some_and(|server| server.time_out_driver(txn)) {
            sessions.announce_notifications(ctx);
        } else {
            self.reset(id, ctx);
        }
    }

    fn reset(&mut self, id: SessionId, ctx: &mut Ctx<'_>) {
        let sessions = self.sessions();
        let session = &sessions.open[&id];
        if let Some(server) = sessions.server.as_mut().filter(|_| !session.outlives_client(ctx)) {
            server.disconnect(session.txn);
        }
        self.close(id, ctx);
        ctx.send(id.0, Message::Reset { session: id.1, old_term: None });
    }

    /// Resets the sessions of clients that have rebooted, or have not answered for `keepalive`.
    fn probe_clients(&mut self, ctx: &mut Ctx<'_>) {
        let keepalive = self.model(ctx).settings.keepalive;
        let now = ctx.now();
        let mut lost = Vec::new();
        let open = self.sessions().open.iter_mut();
        for (&id, session) in open.filter(|(_, it)| !it.request.commits && !it.is_abandoned) {
            let is_lost = match ctx.probe(id.0) {
                Some(boot) => {
                    session.unreachable_since = None;
                    session.request.incarnation != boot
                }
                None => {
                    now.saturating_since(*session.unreachable_since.get_or_insert(now)) >= keepalive
                }
            };
            lost.extend(is_lost.then_some(id));
        }
        lost.into_iter().for_each(|id| self.reset(id, ctx));
        let sessions = self.sessions();
        sessions.announce_notifications(ctx);
        sessions.is_probing = sessions.open.values().any(|session| !session.request.commits);
        if sessions.is_probing {
            ctx.set_timer(PROBE_INTERVAL, Timer::ProbeClients);
        }
    }
}
