//! A service's consumers: polling, delivery to handlers, redelivery and offset commits.
//!
//! ```text
//!   Poll ──▶ Batches ──▶ one handler per partition ──succeeded │ refused──▶ the next event
//!                                  └──failed──▶ redelivery ──too often──▶ dead letter
//! ```
//!
//! By default, delivery is at least once: after a crash or a rebalance, the events since the
//! last committed offset arrive again. Events without a handler in this service are skipped.

use super::{
    Origin, Service, Waiter,
    actions::{Phase, Task},
    emit,
};
use crate::{
    base::symbol::LOG_POSITION,
    protocols::system::{
        components::{Ctx, consumer::Delivery, counting::reach_at, model, relay::POLL_BACKOFF},
        model::{
            messages::{Request, Response, Timer, broker::Poll},
            values::{EventKind, qualified},
        },
        prelude::*,
        settings::{OffsetCommit, OnError, Trigger},
    },
};

impl Service {
    /// Sends a new poll, which replaces the one in flight.
    pub(super) fn poll(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let consumer = &mut self.consumers[usize::from(index)];
        if consumer.may_poll() {
            let poll = consumer.next_poll();
            self.send_poll(index, poll, ctx);
        }
    }

    /// Leaves the group, with the offsets that are due. If the request is lost, the session ends.
    pub(super) fn leave_group(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let poll = self.consumers[usize::from(index)].leave();
        self.send_poll(index, poll, ctx);
    }

    pub(super) fn on_poll_limit(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        if self.consumers[usize::from(index)].is_member() {
            emit(qualified(self.model(ctx).name, "poll_timeout"), &Fields::default(), ctx);
            self.leave_group(index, ctx);
        }
    }

    fn send_poll(&mut self, index: u16, poll: Poll, ctx: &mut Ctx<'_>) {
        let consumer = &mut self.consumers[usize::from(index)];
        if let Some(outdated) = consumer.poll.take() {
            self.client.abandon(outdated, ctx);
        }
        let route = model(ctx).subscriptions[usize::from(consumer.subscription)].route;
        let waiter = if poll.is_leaving { Waiter::Ignored } else { Waiter::Poll(index) };
        consumer.poll = self.client.call(waiter, route, Request::Poll(poll), Topic::NONE, ctx).ok();
    }

    pub(super) fn on_polled(&mut self, index: u16, response: Response, ctx: &mut Ctx<'_>) {
        let settings = &self.model(ctx).settings.consumer;
        let consumer = &mut self.consumers[usize::from(index)];
        consumer.poll = None;
        let partitions = consumer.partitions();
        match response {
            Response::Batches(batches, seen) => {
                consumer.on_batches(&batches, seen, settings);
                let subscriptions = &model(ctx).subscriptions;
                if subscriptions[usize::from(consumer.subscription)].resets_to_latest()
                    && consumer.mark_starts(&batches)
                {
                    self.schedule_commit(index, ctx);
                }
            }
            Response::Truncated => consumer.on_truncated(),
            _ => return ctx.set_timer(POLL_BACKOFF, Timer::Poll(index)),
        }
        partitions.for_each(|partition| self.deliver(index, partition, ctx));
        self.poll(index, ctx);
    }

    pub(super) fn commit_offsets(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        self.consumers[usize::from(index)].prepare_commit();
        self.poll(index, ctx);
    }

    /// Queues the handler for a partition's next event.
    fn deliver(&mut self, index: u16, partition: u16, ctx: &mut Ctx<'_>) {
        let service = self.model(ctx);
        let settings = &service.settings.consumer;
        while !self.process.is_stopping()
            && let Some((delivery, event)) =
                self.consumers[usize::from(index)].next_delivery(partition)
        {
            let is_wanted = |trigger: &Trigger| matches!(*trigger, Trigger::Event(topic, name) if (topic, name) == (event.topic, event.name));
            let handler = service.find_handler(self.process.version, is_wanted);
            let Some(handler) = handler.filter(|_| event.kind != EventKind::SnapshotStart) else {
                self.advance_offset(index, delivery, event.id, ctx);
                continue;
            };
            let mut task =
                Task::new(handler, event.context.clone(), Origin::Event(index, delivery, event.id));
            task.context.fields.remove(*LOG_POSITION);
            if settings.commit == OffsetCommit::Background {
                self.consumers[usize::from(index)].store_offset(delivery);
                self.schedule_commit(index, ctx);
            }
            if let Some(limit) = settings.max_poll_interval {
                self.consumers[usize::from(index)].note_start(partition, ctx.now());
                ctx.set_timer(limit, Timer::PollLimit(index, partition));
            }
            if settings.dead_letters.is_some_and(|policy| delivery.failures >= policy.after) {
                task.phase = Phase::DeadLetter;
            }
            self.queue.push_back(task);
        }
    }

    fn advance_offset(&mut self, index: u16, delivery: Delivery, id: u64, ctx: &mut Ctx<'_>) {
        self.consumers[usize::from(index)].acknowledge(delivery, id);
        self.schedule_commit(index, ctx);
    }

    fn schedule_commit(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let interval = self.model(ctx).settings.consumer.commit_interval;
        let consumer = &mut self.consumers[usize::from(index)];
        if !std::mem::replace(&mut consumer.is_commit_scheduled, true) {
            ctx.set_timer(interval, Timer::CommitOffsets(index));
        }
    }

    /// Acknowledges an event whose handler has ended, or schedules its redelivery.
    pub(super) fn end_delivery(
        &mut self,
        (index, delivery, id): (u16, Delivery, u64),
        has_failed: bool,
        ctx: &mut Ctx<'_>,
    ) {
        let settings = &self.model(ctx).settings.consumer;
        if let Some(limit) = settings.max_poll_interval {
            let consumer = &self.consumers[usize::from(index)];
            if consumer.has_slow_backlog(delivery.partition, ctx.now(), limit) {
                reach_at(ctx.me(), Situation::SlowBacklog, ctx);
            }
            ctx.cancel_timer(Timer::PollLimit(index, delivery.partition));
        }
        if has_failed && settings.on_error == OnError::Redeliver {
            return ctx.set_timer(settings.redelivery, Timer::Redeliver(index, delivery.partition));
        }
        self.advance_offset(index, delivery, id, ctx);
        self.continue_partition(index, delivery.partition, ctx);
    }

    pub(super) fn redeliver(&mut self, index: u16, partition: u16, ctx: &mut Ctx<'_>) {
        self.consumers[usize::from(index)].redeliver(partition);
        self.continue_partition(index, partition, ctx);
    }

    fn continue_partition(&mut self, index: u16, partition: u16, ctx: &mut Ctx<'_>) {
        self.deliver(index, partition, ctx);
        if self.consumers[usize::from(index)].needs_new_poll() {
            self.poll(index, ctx);
        }
    }
}
