//! A service's side of its work queues: fetching, extending and settling jobs.
//!
//! ```text
//!   a free worker, or room to prefetch ──Fetch──▶ Jobs ──▶ handler ──▶ Settle(Done │ Failed)
//!   a third of the visibility timeout ──▶ Settle(Extended), for each job that it holds
//! ```
//!
//! A refusal is final, so it acknowledges the job. A job without a handler in this service fails.
//!
//! With `pool_crash`, a crash of only the process spares the main process. The restarted instance
//! stands in for it, and settles the jobs that it had.

use super::{Origin, Service, Waiter, actions::Task};
use crate::{
    base::{ids::Topic, symbol::LOG_POSITION},
    engine::observe::work::Work,
    protocols::system::{
        components::{Ctx, counting::reach, model},
        model::{
            Named, QueueRoutes,
            messages::{
                Request, Response, Timer,
                queue::{DeliveredJob, Fetch, Progress, Receipt, Settle},
            },
        },
        settings::{Acknowledge, PoolCrash, QueuePreset, QueueSettings, Trigger},
    },
    vocabulary::blueprint::coverage::situations::Situation,
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// An instance's connection to one queue.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Fetcher {
    is_fetching: bool,
    is_extending: bool,
    /// The jobs that it has received and not settled.
    held: BTreeSet<Receipt>,
    /// Those of them that wait for their delay. They take no room.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    delayed: BTreeMap<Receipt, Task>,
    /// The main process's report on each job, should the pool be killed now.
    #[serde(skip_serializing)]
    on_pool_crash: BTreeMap<Receipt, Progress>,
    /// Whether a crash, and not a deploy, has ended the previous boot.
    #[serde(skip_serializing)]
    has_crashed: bool,
}

impl Fetcher {
    pub(super) fn has_delayed_jobs(&self) -> bool {
        !self.delayed.is_empty()
    }
}

impl Service {
    fn routes(&self, index: u16, ctx: &Ctx<'_>) -> QueueRoutes {
        self.model(ctx).queues[usize::from(index)]
    }

    pub(super) fn queue_of<'a>(&self, index: u16, ctx: &Ctx<'a>) -> &'a Named<QueueSettings> {
        &model(ctx).queues[self.routes(index, ctx).queue]
    }

    /// Returns the number of further jobs that the instance may take from a queue.
    fn room(&self, index: u16, ctx: &Ctx<'_>) -> u32 {
        let prefetch = self.queue_of(index, ctx).settings.prefetch;
        let capacity = self.model(ctx).settings.workers.saturating_add(prefetch.into());
        capacity.saturating_sub((self.tasks.len() + self.queue.len()) as u32)
    }

    /// Asks each queue for as many jobs as the instance has room for.
    pub(super) fn fetch_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.fetchers.len() as u16 {
            let count = self.room(index, ctx);
            let route = self.routes(index, ctx).fetch;
            let is_stopping = self.process.is_stopping();
            let fetcher = &mut self.fetchers[usize::from(index)];
            if count > 0 && !is_stopping && !std::mem::replace(&mut fetcher.is_fetching, true) {
                let request = Request::Fetch(Fetch { count, boot: ctx.boot_nonce() });
                _ = self.client.call(Waiter::Fetch(index), route, request, Topic::NONE, ctx);
            }
        }
    }

    pub(super) fn on_fetched(&mut self, index: u16, response: Response, ctx: &mut Ctx<'_>) {
        self.fetchers[usize::from(index)].is_fetching = false;
        let Response::Jobs(jobs) = response else { return };
        for &DeliveredJob { receipt, ref event, wait, is_unrecorded } in &jobs {
            let is_wanted = |trigger: &Trigger| trigger.source() == Some((event.topic, event.name));
            match self.model(ctx).find_handler(self.process.version, is_wanted) {
                // Other work may have taken the room since the fetch.
                _ if self.process.is_stopping() || self.room(index, ctx) == 0 => {
                    self.settle(index, receipt, Progress::Returned, ctx);
                }
                None => self.settle(index, receipt, Progress::Failed, ctx),
                Some(handler) => {
                    let delivery = receipt.noted(event.id);
                    let is_delayed = wait.is_some();
                    ctx.note(|| Work::Fetched { delivery, is_delayed });
                    let origin = Origin::Job(index, receipt, event.id);
                    let mut task = Task::new(handler, event.context.clone(), origin);
                    task.context.fields.remove(*LOG_POSITION);
                    let fetcher = &mut self.fetchers[usize::from(index)];
                    fetcher.held.insert(receipt);
                    if let Some(wait) = wait {
                        fetcher.delayed.insert(receipt, task);
                        ctx.set_timer(wait, Timer::StartJob(index, receipt));
                    } else {
                        self.queue.push_back(task);
                    }
                    self.plan_for_pool_crash(index, receipt, Some(Progress::Returned), ctx);
                    if is_unrecorded {
                        self.settle(index, receipt, Progress::Received, ctx);
                    }
                }
            }
        }
        self.schedule_extension(index, ctx);
    }

    pub(super) fn on_job_due(&mut self, index: u16, receipt: Receipt, ctx: &mut Ctx<'_>) {
        let Some(task) = self.fetchers[usize::from(index)].delayed.remove(&receipt) else { return };
        self.queue.push_back(task);
        if self.queue_of(index, ctx).settings.acknowledges_on_delivery() {
            self.settle(index, receipt, Progress::Started, ctx);
        }
    }

    pub(super) fn start_job(&mut self, index: u16, receipt: Receipt, ctx: &mut Ctx<'_>) {
        let settings = &self.queue_of(index, ctx).settings;
        if settings.acknowledge == Acknowledge::Before && !settings.acknowledges_on_delivery() {
            self.settle(index, receipt, Progress::Started, ctx);
        }
        let report = match settings.pool_crash {
            _ if settings.acknowledge == Acknowledge::Before => None,
            Some(PoolCrash::Requeue) => Some(Progress::Requeued),
            _ => Some(Progress::Started),
        };
        self.plan_for_pool_crash(index, receipt, report, ctx);
    }

    fn plan_for_pool_crash(
        &mut self,
        index: u16,
        receipt: Receipt,
        report: Option<Progress>,
        ctx: &Ctx<'_>,
    ) {
        // A handler runs to its end even if the node has crashed within it.
        if self.queue_of(index, ctx).settings.pool_crash.is_some() && !ctx.has_crashed_in_handler()
        {
            let reports = &mut self.fetchers[usize::from(index)].on_pool_crash;
            match report {
                Some(report) => reports.insert(receipt, report),
                None => reports.remove(&receipt),
            };
        }
    }

    /// Keeps the memory of the main process, unless a deploy has ended that too.
    pub(crate) fn reuse_state(&mut self, crashed: Self) {
        if !crashed.process.is_exiting() {
            for (fetcher, earlier) in self.fetchers.iter_mut().zip(crashed.fetchers) {
                (fetcher.on_pool_crash, fetcher.has_crashed) = (earlier.on_pool_crash, true);
            }
        }
    }

    /// Settles the jobs of the previous boot, if its main process has survived.
    pub(super) fn report_pool_crash(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.fetchers.len() as u16 {
            let fetcher = &mut self.fetchers[usize::from(index)];
            let reports = std::mem::take(&mut fetcher.on_pool_crash);
            if fetcher.has_crashed && ctx.incarnation() > 0 {
                reach(self.queue_of(index, ctx).name, Situation::WorkerCrashed, ctx);
            }
            if ctx.was_killed() {
                for (receipt, report) in reports {
                    self.settle(index, receipt, report, ctx);
                }
            }
        }
    }

    pub(super) fn note_delivery(&self, id: u64, task: &Task, ctx: &mut Ctx<'_>) {
        let Some(Origin::Job(index, receipt, event)) = task.origin else { return };
        ctx.note(|| Work::Runs { task: id, delivery: receipt.noted(event) });
        if self.queue_of(index, ctx).settings.acknowledge == Acknowledge::Before {
            ctx.note(|| Work::Acknowledged { task: id });
        }
    }

    pub(super) fn end_job(
        &mut self,
        index: u16,
        receipt: Receipt,
        has_failed: bool,
        ctx: &mut Ctx<'_>,
    ) {
        let progress = if has_failed { Progress::Failed } else { Progress::Done };
        self.release(index, receipt, progress, ctx);
    }

    /// Settles a job that the instance holds.
    fn release(&mut self, index: u16, receipt: Receipt, progress: Progress, ctx: &mut Ctx<'_>) {
        self.fetchers[usize::from(index)].held.remove(&receipt);
        self.settle(index, receipt, progress, ctx);
        self.plan_for_pool_crash(index, receipt, None, ctx);
    }

    fn settle(&mut self, index: u16, receipt: Receipt, progress: Progress, ctx: &mut Ctx<'_>) {
        let request = Request::Settle(Settle(receipt, progress));
        _ = self.client.call(
            Waiter::Settle,
            self.routes(index, ctx).settle,
            request,
            Topic::NONE,
            ctx,
        );
    }

    fn schedule_extension(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let settings = &self.queue_of(index, ctx).settings;
        let fetcher = &mut self.fetchers[usize::from(index)];
        if settings.extend
            && !fetcher.held.is_empty()
            && !std::mem::replace(&mut fetcher.is_extending, true)
        {
            ctx.set_timer(settings.visibility_timeout / 3, Timer::ExtendJobs(index));
        }
    }

    pub(super) fn extend_jobs(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let fetcher = &mut self.fetchers[usize::from(index)];
        fetcher.is_extending = false;
        for receipt in fetcher.held.clone() {
            self.settle(index, receipt, Progress::Extended, ctx);
        }
        self.schedule_extension(index, ctx);
    }

    fn product(&self, index: u16, ctx: &Ctx<'_>) -> Option<QueuePreset> {
        self.queue_of(index, ctx).settings.product(model(ctx).version)
    }

    /// Gives up the jobs whose handlers have not started. The clients of Celery and RabbitMQ return
    /// them only when they disconnect.
    pub(super) fn return_reserved_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.fetchers.len() as u16 {
            let fetcher = &mut self.fetchers[usize::from(index)];
            fetcher.delayed.clear();
            if !fetcher.held.is_empty() {
                reach(self.queue_of(index, ctx).name, Situation::WorkerStopped, ctx);
            }
        }
        for task in std::mem::take(&mut self.queue) {
            let Some(Origin::Job(index, receipt, _)) = task.origin else {
                self.queue.push_back(task);
                continue;
            };
            if !matches!(
                self.product(index, ctx),
                Some(QueuePreset::Celery | QueuePreset::RabbitMq)
            ) {
                self.release(index, receipt, Progress::Returned, ctx);
            }
        }
    }

    /// Returns the jobs that are left once no handler runs. A quorum queue of RabbitMQ 4.2 counts
    /// that towards its delivery limit.
    pub(super) fn return_remaining_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.fetchers.len() as u16 {
            let is_attempt = self.product(index, ctx) == Some(QueuePreset::RabbitMq);
            let progress = if is_attempt { Progress::Requeued } else { Progress::Returned };
            for receipt in self.fetchers[usize::from(index)].held.clone() {
                self.release(index, receipt, progress, ctx);
            }
        }
    }

    /// Returns the running jobs of the queues with `requeue_on_shutdown`.
    pub(super) fn return_running_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.fetchers.len() as u16 {
            if self.queue_of(index, ctx).settings.requeue_on_shutdown {
                for receipt in std::mem::take(&mut self.fetchers[usize::from(index)].held) {
                    self.settle(index, receipt, Progress::Returned, ctx);
                }
            }
        }
    }
}
