//! A service's side of its work queues: fetching, extending and settling jobs.
//!
//! ```text
//!   a free worker, or room to prefetch ──Fetch──▶ Jobs ──▶ handler ──▶ Settle(Done │ Failed)
//!   a third of the visibility timeout ──▶ Settle(Extended), for each job that it holds
//! ```
//!
//! A refusal is final, so it acknowledges the job. A job without a handler in this service fails.

use super::{Origin, Service, Waiter, actions::Task};
use crate::{
    base::{ids::Topic, symbol::LOG_POSITION},
    engine::observe::work::Work,
    system::{
        components::{Ctx, model},
        model::{
            Named, QueueRoutes,
            messages::{
                Request, Response, Timer,
                queue::{DeliveredJob, Fetch, Progress, Receipt, Settle},
            },
        },
        settings::{Acknowledge, QueueSettings, Trigger},
    },
};
use serde::Serialize;
use std::collections::BTreeSet;

/// An instance's connection to one queue.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Fetcher {
    is_fetching: bool,
    is_extending: bool,
    /// The jobs that it has received and not settled.
    held: BTreeSet<Receipt>,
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
            let (route, is_stopping) = (self.routes(index, ctx).fetch, self.process.is_stopping());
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
        for &DeliveredJob { receipt, ref event } in &jobs {
            let is_wanted = |trigger: &Trigger| trigger.source() == Some((event.topic, event.name));
            match self.model(ctx).find_handler(self.process.version, is_wanted) {
                // Other work may have taken the room since the fetch.
                _ if self.process.is_stopping() || self.room(index, ctx) == 0 => {
                    self.settle(index, receipt, Progress::Returned, ctx);
                }
                None => self.settle(index, receipt, Progress::Failed, ctx),
                Some(handler) => {
                    let origin = Origin::Job(index, receipt, event.id);
                    let mut task = Task::new(handler, event.context.clone(), origin);
                    task.context.fields.remove(*LOG_POSITION);
                    self.queue.push_back(task);
                    self.fetchers[usize::from(index)].held.insert(receipt);
                }
            }
        }
        self.schedule_extension(index, ctx);
    }

    pub(super) fn start_job(&mut self, index: u16, receipt: Receipt, ctx: &mut Ctx<'_>) {
        let settings = &self.queue_of(index, ctx).settings;
        if settings.acknowledge == Acknowledge::Before && !settings.acknowledges_on_delivery() {
            self.settle(index, receipt, Progress::Started, ctx);
        }
    }

    pub(super) fn note_acknowledgement(&self, id: u64, task: &Task, ctx: &mut Ctx<'_>) {
        if let Some(Origin::Job(index, ..)) = task.origin
            && self.queue_of(index, ctx).settings.acknowledge == Acknowledge::Before
        {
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
        self.fetchers[usize::from(index)].held.remove(&receipt);
        self.settle(index, receipt, progress, ctx);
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

    /// Returns the jobs whose handlers have not started.
    pub(super) fn return_reserved_jobs(&mut self, ctx: &mut Ctx<'_>) {
        for task in std::mem::take(&mut self.queue) {
            if let Some(Origin::Job(index, receipt, _)) = task.origin {
                self.fetchers[usize::from(index)].held.remove(&receipt);
                self.settle(index, receipt, Progress::Returned, ctx);
            } else {
                self.queue.push_back(task);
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
