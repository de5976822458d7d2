//! A database: it runs each statement as one transaction, once for each operation.
//!
//! ```text
//!   Execute ──▶ waits while a report runs ──▶ ● record ──▶ Changed, Executed
//!   Sell, shared:  ● Sold          Sell, per service:  ● Begun … Confirm ● Confirmed | Reject ● Refused
//! ```
//!
//! Statements run one at a time, so the row locks of `blocks/database.rs` are not needed.

use super::{
    Ctx, Message, Record, Step, Timer,
    data::{self, Change, Field, Order, Reply, ReturnAddress, Row, Rows, Statement, StockCheck},
    settings::Databases,
};
use crate::{
    engine::events::custom::{CustomType as _, ValueRole},
    protocols::prelude::*,
    vocabulary::patterns::Arrived,
};
use serde::Serialize;
use std::collections::VecDeque;

/// The state of a database.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Database {
    // Durable.
    rows: Rows,
    /// The change events of each table, which serve as a transactional outbox.
    events: [Vec<Change>; 3],
    outcomes: Table<OpId, Reply>,
    pending: Table<OpId, (ReturnAddress, Order)>,
    // Lost in a crash.
    /// The long-running report query in progress, followed by the statements that it blocks.
    queue: VecDeque<(NodeId, ReturnAddress, Statement)>,
}

/// The database's queue of statements that wait for a long-running report.
impl Database {
    pub(super) fn on_execute(
        &mut self,
        from: NodeId,
        reply_to: ReturnAddress,
        body: Statement,
        ctx: &mut Ctx<'_>,
    ) {
        if !matches!(body, Statement::Select(..) | Statement::Confirm | Statement::Reject) {
            let arrived = Arrived { op: data::operation_of(reply_to.id) }.say();
            arrived.facts(ValueRole::States).for_each(|fact| ctx.emit(fact));
        }
        if !self.queue.contains(&(from, reply_to, body)) {
            self.queue.push_back((from, reply_to, body));
            if self.queue.len() == 1 {
                self.drain_queue(ctx);
            }
        }
    }

    fn drain_queue(&mut self, ctx: &mut Ctx<'_>) {
        while let Some((.., statement)) = self.queue.front() {
            if *statement == Statement::Report {
                return ctx.set_timer(ctx.config().ownership.report, Timer::Reported);
            }
            self.run_next(ctx);
        }
    }

    pub(super) fn on_reported(&mut self, ctx: &mut Ctx<'_>) {
        self.run_next(ctx);
        self.drain_queue(ctx);
    }

    fn run_next(&mut self, ctx: &mut Ctx<'_>) {
        let Some((from, reply_to, statement)) = self.queue.pop_front() else { return };
        let reply = self.run(reply_to, statement, ctx);
        ctx.send(from, Message::Executed(reply_to, reply));
    }

    pub(super) fn pending_count(&self) -> usize {
        self.pending.len() + self.queue.len()
    }
}

/// The database's execution of statements as transactions.
impl Database {
    fn run(&mut self, reply_to: ReturnAddress, statement: Statement, ctx: &mut Ctx<'_>) -> Reply {
        let config = ctx.config();
        let op = data::operation_of(reply_to.id);
        let value = |field, item| self.rows.get(Row(field, item), config).1;
        let set = |field, item, to| {
            let version = self.events[field as usize].len() as u32 + 1;
            Change { row: Row(field, item), version, from: value(field, item), to }
        };
        let add = |field, item, delta: i64| set(field, item, value(field, item) + delta);
        let stock = |order: Order| add(Field::Stock, order.item, -i64::from(order.quantity));
        let sold = |order: Order| add(Field::Sold, order.item, order.quantity.into());
        let record = match (statement, self.outcomes.get(&op).copied()) {
            (Statement::Select(first, count), _) => return self.rows.select(first, count, config),
            (Statement::Report, _) => {
                return Reply::Total((0..config.items).map(|item| value(Field::Sold, item)).sum());
            }
            (Statement::Confirm, Some(Reply::Pending(order))) => {
                Record::Confirmed(order, sold(order))
            }
            (Statement::Reject, Some(Reply::Pending(_))) => Record::Refused(op),
            (Statement::Confirm, ended) => return ended.unwrap_or(Reply::Done),
            (Statement::Reject, ended) => return ended.unwrap_or(Reply::Refused),
            (_, Some(outcome)) if ctx.step(Step::RunOnce) => return outcome,
            (Statement::SetPrice(item, to), _) => Record::Priced(op, set(Field::Price, item, to)),
            (Statement::Sell(order), _) if config.ownership.databases == Databases::PerService => {
                Record::Begun(reply_to, order)
            }
            (Statement::Sell(order) | Statement::Take(order), _)
                if order.condition == StockCheck::IfEnough
                    && stock(order).to < 0
                    && ctx.step(Step::ValidateStock) =>
            {
                Record::Refused(op)
            }
            (Statement::Sell(order), _) => {
                Record::Sold(order, [stock(order), sold(order)], config.stock)
            }
            (Statement::Take(order), _) => Record::Taken(order, stock(order), config.stock),
        };
        self.commit(op, record, ctx);
        self.outcomes[&op]
    }

    fn commit(&mut self, op: OpId, record: Record, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let was_pending = self.pending.contains_key(&op);
        self.apply(ctx.force(Step::ForceTransaction, record));
        if self.pending.contains_key(&op) {
            ctx.set_timer(config.ownership.resume, Timer::Resume(op));
        } else if was_pending {
            ctx.cancel_timer(Timer::Resume(op));
        }
        for change in record.changes() {
            if !config.subscribers(change.row.0).is_empty() {
                ctx.send(config.service(change.row.0), Message::Changed(*change));
            }
        }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        let record = record.into_inner();
        for change in record.changes() {
            self.rows.update(*change);
            self.events[change.row.0 as usize].push(*change);
        }
        let (op, outcome) = match record {
            Record::Begun(_, order) => (order.op, Reply::Pending(order)),
            Record::Priced(op, _)
            | Record::Taken(Order { op, .. }, ..)
            | Record::Confirmed(Order { op, .. }, _)
            | Record::Sold(Order { op, .. }, ..) => (op, Reply::Done),
            Record::Refused(op) => (op, Reply::Refused),
            Record::Copied(_) | Record::Started => unreachable!("a database logs transactions"),
        };
        self.outcomes.insert(op, outcome);
        match record {
            Record::Begun(reply_to, order) => self.pending.insert(op, (reply_to, order)),
            _ => self.pending.remove(&op),
        };
    }
}

/// Log replay and crash recovery of the database.
impl Database {
    pub(super) fn on_boot(&self, ctx: &mut Ctx<'_>) {
        self.pending.keys().for_each(|op| self.resume(*op, ctx));
    }

    pub(super) fn resume(&self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(&(reply_to, order)) = self.pending.get(&op) else { return };
        if ctx.step(Step::ResumePending) {
            let orders = ctx.config().service(Field::Sold);
            ctx.send(orders, Message::Executed(reply_to, Reply::Pending(order)));
            ctx.set_timer(ctx.config().ownership.resume, Timer::Resume(op));
        }
    }

    pub(super) fn replay(&self, field: Field, after: u32, ctx: &mut Ctx<'_>) {
        for change in self.events[field as usize].iter().skip(after as usize) {
            ctx.send(ctx.config().service(field), Message::Changed(*change));
        }
    }
}
