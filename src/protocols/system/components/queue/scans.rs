//! The jobs that are due, and wait until a worker looks for them.
//!
//! ```text
//!   Held ──visibility timeout──▶ overdue ──a live worker's scan (`restore_every`)──▶ Ready
//!   Delayed ──its delay────────▶ due ──────the next poll (`scheduler: Poller`)─────▶ Ready
//! ```
//!
//! Only the scans and polls that can find a job are simulated, as timers of the queue. A worker scans
//! when it starts. One that was already running when the run began has a random phase.

use super::Queue;
use crate::{
    base::sampler::Distribution,
    engine::{
        api::context::{Delay, environment::Liveness},
        observe::work::RequeueCause,
    },
    protocols::system::{
        components::Ctx,
        model::messages::{
            Timer,
            queue::{QueueRecord, State},
        },
        prelude::*,
        settings::Scheduler,
    },
};
use std::{collections::BTreeSet, fmt};

#[derive(Clone, Copy)]
struct Scanner {
    boot: u16,
    /// The time of one of its scans, once that is needed.
    scans_at: Option<Time>,
}

#[derive(Clone, Default)]
pub(super) struct Scans {
    /// The jobs that are `Held` beyond their visibility timeout.
    overdue: BTreeSet<u32>,
    /// The jobs that are `Delayed` beyond their time.
    due: BTreeSet<u32>,
    /// The jobs that are `Held` over a connection that the queue's restart has closed.
    disconnected: BTreeSet<u32>,
    scanners: Table<NodeId, Scanner>,
}

impl fmt::Debug for Scans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} jobs wait for one", self.overdue.len() + self.due.len())
    }
}

impl Scans {
    pub(super) fn awaits_poll(&self, number: u32) -> bool {
        self.due.contains(&number)
    }

    pub(super) fn disconnect(&mut self, number: u32) {
        self.disconnected.insert(number);
    }

    /// Returns the reason for which the timer of a `Held` job has fired.
    fn cause(&self, number: u32) -> RequeueCause {
        if self.disconnected.contains(&number) {
            RequeueCause::QueueRestart
        } else {
            RequeueCause::VisibilityTimeout
        }
    }

    /// Forgets a job whose state changes.
    pub(super) fn forget(&mut self, number: u32) {
        self.overdue.remove(&number);
        self.due.remove(&number);
        self.disconnected.remove(&number);
    }
}

/// Draws the length of a delay. The model checker gets the longest.
pub(super) fn length_of(delay: Delay, label: &str, ctx: &mut Ctx<'_>) -> Duration {
    let (Delay::Exactly(length) | Delay::Between(_, length)) = match delay {
        Delay::Between(min, max) if min < max => {
            let uniform = Distribution::Uniform(min, max).compile().expect("the range is ordered");
            ctx.delay(label, Topic::NONE, &uniform)
        }
        _ => delay,
    };
    length
}

impl Queue {
    /// Handles the end of a job's delay, backoff or visibility timeout.
    pub(super) fn on_job_due(&mut self, number: u32, ctx: &mut Ctx<'_>) {
        let settings = &self.model(ctx).settings;
        match (self.jobs.get(number).map(|job| job.state), settings.scheduler) {
            (Some(State::Delayed(_)), Scheduler::Poller(mean)) => {
                if self.scans.due.is_empty() {
                    // Intervals vary by half of their mean.
                    let wait = Delay::Between(Duration::ZERO, mean + mean / 2);
                    ctx.set_timer(wait, Timer::PollDelayedJobs);
                }
                self.scans.due.insert(number);
            }
            (Some(State::Delayed(_)), _) => self.log(QueueRecord::Moved(number, State::Ready), ctx),
            (Some(State::Held { .. }), _) if settings.restore_every.is_some() => {
                self.scans.overdue.insert(number);
                for worker in self.scans.scanners.keys().copied().collect::<Vec<_>>() {
                    self.schedule_scan(worker, ctx);
                }
            }
            (Some(State::Held { .. }), _) => self.expire(number, self.scans.cause(number), ctx),
            _ => {}
        }
    }

    pub(super) fn poll_delayed_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for number in std::mem::take(&mut self.scans.due) {
            self.log(QueueRecord::Moved(number, State::Ready), ctx);
        }
    }

    /// Lets a worker scan if this is its first fetch since it, or the queue, has started.
    pub(super) fn scan_if_new(&mut self, worker: NodeId, boot: u16, ctx: &mut Ctx<'_>) {
        let is_known = self.scans.scanners.get(&worker).is_some_and(|known| known.boot == boot);
        if self.model(ctx).settings.restore_every.is_some() && !is_known {
            let scans_at = (boot > 0).then(|| ctx.now());
            self.scans.scanners.insert(worker, Scanner { boot, scans_at });
            self.restore_overdue_jobs(ctx);
        }
    }

    fn schedule_scan(&mut self, worker: NodeId, ctx: &mut Ctx<'_>) {
        let period = self.model(ctx).settings.restore_every.expect("the workers scan");
        let scanner = self.scans.scanners.get_mut(&worker).expect("the worker has fetched");
        let scans_at = *scanner.scans_at.get_or_insert_with(|| {
            ctx.now() + length_of(Delay::Between(Duration::ZERO, period), "scan", ctx)
        });
        let period = period.as_nanos();
        let since = (ctx.now().as_nanos() + period - scans_at.as_nanos() % period) % period;
        ctx.set_timer(Duration::from_nanos(period - since), Timer::RestoreJobs(worker));
    }

    pub(super) fn on_scan(&mut self, worker: NodeId, ctx: &mut Ctx<'_>) {
        if ctx.liveness(worker) == Liveness::Running && ctx.probe(worker).is_some() {
            self.restore_overdue_jobs(ctx);
        } else if !self.scans.overdue.is_empty() {
            self.schedule_scan(worker, ctx);
        }
    }

    fn restore_overdue_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for number in std::mem::take(&mut self.scans.overdue) {
            self.expire(number, self.scans.cause(number), ctx);
        }
    }
}
