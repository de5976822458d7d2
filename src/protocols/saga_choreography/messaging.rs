//! A service's connection to the broker.
//!
//! ```text
//!   broker ──batch──▶ event handlers ──▶ outbox ──publish──▶ broker
//! ```

use super::*;

/// Consuming and publishing.
impl Service {
    pub(super) fn on_batch(&mut self, batch: Batch<Event>, ctx: &mut Ctx<'_>) {
        let partition = batch.asked.partition;
        let mut has_progressed = false;
        for Delivery { at, attempt, event } in self.consumer.fresh(batch, None, ctx) {
            if !self.consume(at, event, ctx) {
                self.consumer.fail(at, attempt, ctx);
                return self.flush(ctx); // The rest of the batch will be redelivered.
            }
            has_progressed = true;
        }
        if has_progressed {
            self.flush(ctx);
            self.consumer.ack(partition, ctx);
        }
    }

    /// Handles an event. Returns `false` if that fails.
    fn consume(&mut self, at: Position, event: Event, ctx: &mut Ctx<'_>) -> bool {
        if at.partition.topic == TopicId::DEAD_LETTERS {
            self.on_dead_letter(at, event, ctx);
            return true;
        }
        !self.is_poison(event, ctx) && self.on_event(at, event, ctx)
    }

    fn is_poison(&self, event: Event, ctx: &Ctx<'_>) -> bool {
        ctx.config().poison.as_ref().is_some_and(|poison| {
            poison.event == event.what.kind()
                && poison.customer == event.order.customer
                && poison.at == ctx.config().step_name(self.step_config.step)
        })
    }

    pub(super) fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) {
        let producer_config = ctx.config().producer_config(ctx.me());
        if let Some(acked) = self.producer.on_published(acked, producer_config, ctx) {
            self.apply(ctx.write(Record::Acked(acked)));
        }
    }

    pub(super) fn on_broker_timer(&mut self, timer: &broker::Timer, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        match *timer {
            broker::Timer::Retry(partition) => {
                let producer_config = config.producer_config(ctx.me());
                self.producer.on_timer(partition, Some(Step::RetryPublish), producer_config, ctx);
            }
            broker::Timer::Poll(_) => {
                if ctx.step(Step::PollAgain) {
                    self.consumer.poll(&config.broker, ctx);
                }
            }
            broker::Timer::Session(..) => unreachable!("session timers belong to the broker"),
        }
    }

    pub(super) fn flush(&mut self, ctx: &mut Ctx<'_>) {
        self.producer.flush(ctx.config().producer_config(ctx.me()), ctx);
    }

    /// Logs the consumed position, the effect and the outgoing event in one record.
    pub(super) fn commit(&mut self, mut txn: LocalTxn, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        if let Some(what) = txn.publishes {
            let event = Event { saga: txn.saga, order: txn.order, what };
            ctx.note(|| captions::announcement(&event, config));
        }
        if let Some(at) = txn.at
            && !ctx.step(Step::MoveWithEffect)
        {
            txn.at = None;
            self.apply(ctx.force(Step::ForceTurn, Record::Moved(at)));
        }
        let LocalTxn { saga, order, publishes, .. } = txn;
        if let Some(step_event) = publishes
            && !ctx.step(Step::PublishWithEffect)
        {
            txn.publishes = None;
            self.apply(ctx.force(Step::ForceTurn, Record::Turn(txn)));
            let event = Event { saga, order, what: step_event };
            self.apply(ctx.force(Step::ForceTurn, Record::Published(event)));
            return;
        }
        self.apply(ctx.force(Step::ForceTurn, Record::Turn(txn)));
    }

    pub(super) fn new_txn(&self, saga: u64, order: Order) -> LocalTxn {
        LocalTxn {
            step: self.step_config.step,
            saga,
            order,
            plan: List::new(),
            at: None,
            heard: None,
            deed: None,
            publishes: None,
            end: None,
        }
    }
}
