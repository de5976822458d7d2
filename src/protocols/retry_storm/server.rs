//! The server in a retry storm: a request queue with a single worker.
//!
//! ```text
//!   Request ──▶ │ oldest … newest │ ──▶ within its deadline? ──▶ work ──Done──▶ Response
//!                 queue_max             no: drop it
//! ```
//!
//! With Poisson arrivals, this is an M/M/1 queue for exponential service times and an M/D/1 queue
//! for fixed ones. A test compares it with their formulas.

use super::{Ctx, ForwardedRead, Message, Reply, Step, Timer, settings::QueueDiscipline};
use crate::{
    engine::events::custom::CustomType as _, protocols::prelude::*, vocabulary::patterns::Arrived,
};
use serde::Serialize;
use std::collections::VecDeque;

/// The length from which a story mentions the queue.
const LONG_QUEUE: usize = 10;

/// The state of the server. All of it is volatile.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Server {
    queue: VecDeque<QueuedRequest>,
    in_service: Option<QueuedRequest>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct QueuedRequest {
    from: NodeId,
    id: CallId,
    request: ForwardedRead,
}

impl Server {
    /// Returns the number of requests queued or in service.
    pub(super) fn pending_count(&self) -> usize {
        self.queue.len() + usize::from(self.in_service.is_some())
    }

    /// Returns the request in service and the queued ones.
    pub(super) fn pending(&self) -> impl Iterator<Item = ForwardedRead> {
        self.in_service.iter().chain(&self.queue).map(|queued| queued.request)
    }

    pub(super) fn on_request(
        &mut self,
        from: NodeId,
        id: CallId,
        request: ForwardedRead,
        ctx: &mut Ctx<'_>,
    ) {
        ctx.emit(Arrived::INFO.encode_single(request.op.0));
        if ctx.config().queue_max.is_some_and(|max| self.queue.len() as u64 >= u64::from(max)) {
            return ctx.note(|| Work::remark("dropped a request, because its queue was full"));
        }
        if LONG_QUEUE <= self.queue.len() {
            ctx.note(|| Work::remark(format!("queued a request behind {LONG_QUEUE} or more")));
        }
        self.queue.push_back(QueuedRequest { from, id, request });
        if self.in_service.is_none() {
            self.start_next(ctx);
        }
    }

    pub(super) fn on_done(&mut self, ctx: &mut Ctx<'_>) {
        if let Some(QueuedRequest { from, id, .. }) = self.in_service.take() {
            ctx.send(from, Message::Response { id, answer: Reply::Served });
        }
        self.start_next(ctx);
    }

    fn start_next(&mut self, ctx: &mut Ctx<'_>) {
        let order = ctx.config().order;
        loop {
            let next = match order {
                QueueDiscipline::OldestFirst => self.queue.pop_front(),
                QueueDiscipline::NewestFirst => self.queue.pop_back(),
            };
            let Some(job) = next else { return };
            if job.request.until <= ctx.now() && ctx.step(Step::DropExpired) {
                ctx.note(|| {
                    Work::remark("dropped a request whose deadline had passed on its clock")
                });
                continue;
            }
            self.in_service = Some(job);
            let work = ctx.config().work.compile().expect("settings are validated before a run");
            let service_time = ctx.delay("work", Topic(job.id.0), &work);
            return ctx.set_timer(service_time, Timer::Done);
        }
    }
}
