//! The ends of deliveries that did not succeed.
//!
//! ```text
//!   Held │ Taken ──timeout, lost connection, failure──▶ Ready │ Delayed │ dead letter
//! ```
//!
//! Each requeue is noted with its cause, which stories tell.

use super::{PROBE_INTERVAL, Queue, scans::length_of};
use crate::{
    engine::{
        api::context::environment::Liveness,
        observe::work::{RequeueCause, Work},
    },
    protocols::{
        blocks::rpc::Backoff,
        system::{
            components::{Ctx, counting::reach, model},
            model::messages::{
                Timer,
                queue::{QueueRecord, Receipt, State},
            },
            prelude::*,
            settings::Scheduler,
        },
    },
    vocabulary::system::GivenUp,
};

impl Queue {
    pub(super) fn note_requeue(&self, number: u32, cause: RequeueCause, ctx: &mut Ctx<'_>) {
        ctx.note(|| {
            let job = self.jobs.get(number).expect("the job was delivered");
            let receipt = Receipt { job: number, delivery: job.deliveries };
            Work::Requeued { delivery: receipt.noted(job.event.id), cause }
        });
    }

    /// Takes a job away from a worker that has not acknowledged it in time.
    pub(super) fn expire(&mut self, number: u32, cause: RequeueCause, ctx: &mut Ctx<'_>) {
        reach(self.model(ctx).name, Situation::Expired, ctx);
        self.report("expired", number, ctx);
        self.requeue(number, Backoff::Now, cause, ctx);
    }

    /// Ends a delivery that did not succeed.
    pub(super) fn requeue(
        &mut self,
        number: u32,
        backoff: Backoff,
        cause: RequeueCause,
        ctx: &mut Ctx<'_>,
    ) {
        let job = self.jobs.get(number).expect("the job was delivered");
        let is_delivered = matches!(job.state, State::Held { .. } | State::Taken);
        assert!(is_delivered, "only a job that a worker has can fail");
        let id = job.event.id;
        let deliveries = job.attempts;
        let limit = self.model(ctx).settings.dead_letters.map_or(u16::MAX, |policy| policy.after);
        ctx.cancel_timer(Timer::JobDue(number));
        let backoff = if deliveries < limit { backoff } else { Backoff::GiveUp };
        if !matches!(backoff, Backoff::GiveUp) {
            self.note_requeue(number, cause, ctx);
        }
        match backoff {
            Backoff::GiveUp => {
                self.report("dead_lettered", number, ctx);
                ctx.emit_facts(None, |facts| facts.emit_custom(&GivenUp { id }));
                self.log(QueueRecord::Removed(number), ctx);
            }
            Backoff::Now => self.log(QueueRecord::Moved(number, State::Ready), ctx),
            Backoff::Later(delay) if self.model(ctx).settings.scheduler == Scheduler::Worker => {
                let due = ctx.now() + length_of(delay, "backoff", ctx);
                self.schedule(number, due, ctx);
            }
            Backoff::Later(delay) => {
                reach(self.model(ctx).name, Situation::BackedOff, ctx);
                // A restart of the queue ends the backoff.
                let now = ctx.now();
                self.log(QueueRecord::Moved(number, State::Delayed(now)), ctx);
                ctx.set_timer(delay, Timer::JobDue(number));
            }
        }
    }

    /// Requeues the jobs of workers that have restarted, closed their connection or timed out.
    pub(super) fn probe_workers(&mut self, ctx: &mut Ctx<'_>) {
        let settings = &self.model(ctx).settings;
        let now = ctx.now();
        let timeout = settings.connection_timeout;
        let product = settings.product(model(ctx).version);
        for (node, boot) in self.jobs.holders().collect::<Vec<_>>() {
            let Some(connection) = self.connections.get_mut(&node) else { continue };
            let probed = ctx.probe(node);
            let since = &mut connection.unreachable_since;
            // A product's heartbeats come from the process, and not from its kernel.
            let liveness = product.map(|_| ctx.liveness(node));
            let is_silent = probed.is_none() || liveness == Some(Liveness::Paused);
            let is_closed = liveness == Some(Liveness::Killed) && settings.pool_crash.is_none();
            *since = since.or(Some(now)).filter(|_| is_silent);
            let has_timed_out =
                since.is_some_and(|since| Some(now.saturating_since(since)) >= timeout);
            let cause = if is_closed || probed.is_some_and(|current| current != boot) {
                RequeueCause::ConnectionClosed
            } else if has_timed_out {
                RequeueCause::ConnectionTimeout
            } else {
                continue;
            };
            for number in self.jobs.held_by(node, boot) {
                self.expire(number, cause, ctx);
            }
        }
        self.is_probing = self.jobs.holders().next().is_some();
        if self.is_probing {
            ctx.set_timer(PROBE_INTERVAL, Timer::ProbeClients);
        }
    }
}
