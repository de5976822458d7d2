//! The application: owns the current phase and routes requests to the stores accordingly.
//!
//! ```text
//!   write ──▶ version ──▶ first store ──Kept──▶ second store ──Kept──▶ done
//!   Next ──▶ defer new writes ──▶ in-flight writes finish ──▶ force Phase ──▶ run deferred writes
//!   the new store times out ──▶ force Phase(old only) ──▶ use the old store
//! ```
//!
//! Reads continue during a phase change. A response from a store that no longer serves reads is
//! ignored.

use super::{
    Ctx, MOVER, Message, Migration, Record, Request, Row, RowWrite, Step, Timer, mover::PhaseId,
    phases::MigrationStage, settings::Approach,
};
use crate::{engine::api::protocol::Protocol as _, protocols::prelude::*};
use std::mem;

impl Migration {
    pub(super) fn accept_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if self.in_flight.contains_key(&op)
            || self.deferred.iter().any(|(deferred, _)| *deferred == op)
        {
            return; // A duplicate of a request in progress.
        }
        if self.next_stage.is_some() && !matches!(operation, Operation::Read { .. }) {
            return self.deferred.push((op, operation));
        }
        self.begin(op, operation, ctx);
    }

    fn begin(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let (key, row) = match operation {
            Operation::Read { key } => (key, None),
            Operation::Write { key, value } => (key, Some(self.next_versioned_row(Some(value)))),
            Operation::Delete { key } => (key, Some(self.next_versioned_row(None))),
            _ => return ctx.reply(op, Answer::NotDone),
        };
        self.in_flight.insert(op, Request { key, row, acked_by: NodeSet::EMPTY, ticks_waited: 0 });
        self.advance_request(op, ctx);
    }

    fn next_versioned_row(&mut self, value: Option<i64>) -> Row {
        self.write_count += 1;
        Row { version: u64::from(self.boots) << 32 | u64::from(self.write_count), value }
    }

    /// Returns the stores that a request must still reach, in order.
    fn remaining_stores(&self, request: &Request, approach: Approach) -> List<NodeId> {
        let routes = self.stage.routes(request.key, approach);
        if request.row.is_none() {
            return List::from([routes.reads]);
        }
        let writes = routes.writes.into_iter().flatten();
        writes.filter(|store| !request.acked_by.contains(*store)).collect()
    }

    /// Sends the request to the next store, or replies to the client if none is left.
    fn advance_request(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(request) = self.in_flight.get(&op) else { return };
        let key = request.key;
        let approach = ctx.config().approach;
        let remaining = self.remaining_stores(request, approach);
        let Some(row) = request.row else {
            return ctx.send(remaining[0], Message::Read(op, key));
        };
        let has_first_ack = !request.acked_by.is_empty();
        let tell = self.stage.routes(key, approach).forward_to;
        let write = Message::Write(op, RowWrite { key, row, tell });
        let all_at_once = remaining.len() > 1 && !ctx.step(Step::OldFirst);
        for store in remaining.iter().take(if all_at_once { 2 } else { 1 }) {
            ctx.send(*store, write.clone());
        }
        if remaining.is_empty() || has_first_ack && !ctx.step(Step::AwaitBoth) {
            self.in_flight.remove(&op);
            ctx.reply(op, Answer::Done);
            self.try_enter_next_phase(ctx);
        }
    }

    /// Handles a write acknowledgement. A write retried after a crash gets a new version, so an
    /// acknowledgement of the old version is ignored.
    pub(super) fn on_write_ack(
        &mut self,
        store: NodeId,
        op: OpId,
        version: u64,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(request) = self.in_flight.get_mut(&op) else { return };
        if request.row.is_some_and(|row| row.version == version) {
            request.acked_by.insert(store);
            request.ticks_waited = 0;
            self.advance_request(op, ctx);
        }
    }

    pub(super) fn on_found(&mut self, store: NodeId, op: OpId, value: i64, ctx: &mut Ctx<'_>) {
        let Some(request) = self.in_flight.get(&op) else { return };
        if self.remaining_stores(request, ctx.config().approach) == [store] {
            self.in_flight.remove(&op);
            ctx.reply(op, Answer::Value(value));
        }
    }
}

/// The application's handling of migration phase changes.
impl Migration {
    pub(super) fn on_next(&mut self, phase_id: PhaseId, ctx: &mut Ctx<'_>) {
        if phase_id != PhaseId::new(self.boots, &self.stage) {
            // The work was for another phase, or predates a crash that may have made the stores
            // diverge.
            return ctx.send(MOVER, Message::Phase(self.boots, self.stage));
        }
        self.next_stage.get_or_insert(self.stage.next(ctx.config().turn_back));
        self.try_enter_next_phase(ctx);
    }

    /// Enters the pending phase, if any, once all in-flight writes have completed.
    fn try_enter_next_phase(&mut self, ctx: &mut Ctx<'_>) {
        let Some(next) = self.next_stage else { return };
        // A slow read also delays the change, because a rollback may be needed instead.
        let is_recent_read = |request: &Request| request.row.is_none() && request.ticks_waited < 2;
        if !self.in_flight.values().all(is_recent_read) && ctx.step(Step::FinishWrites) {
            return;
        }
        let routes = self.stage.routes(self.stage.table.into(), ctx.config().approach);
        match routes.forward_to {
            Some(_) => ctx.send(routes.reads, Message::Drain(self.drain_id())),
            None => self.enter_stage(next, ctx),
        }
    }

    /// Returns the id of this phase's `Drain` request.
    fn drain_id(&self) -> u64 {
        u64::from(self.boots) << 32 | u64::from(self.stage.number)
    }

    /// Enters the pending phase now that the store has forwarded all its changes.
    pub(super) fn on_drained(&mut self, request_id: u64, ctx: &mut Ctx<'_>) {
        if let Some(next) = self.next_stage.filter(|_| request_id == self.drain_id()) {
            self.enter_stage(next, ctx);
        }
    }

    fn enter_stage(&mut self, stage: MigrationStage, ctx: &mut Ctx<'_>) {
        self.next_stage = None;
        self.apply(ctx.force(Step::ForcePhase, Record::Phase(stage)));
        ctx.send(MOVER, Message::Phase(self.boots, stage));
        self.in_flight.values_mut().for_each(|request| request.ticks_waited = 0);
        self.advance_all_requests(ctx);
        for (op, operation) in mem::take(&mut self.deferred) {
            self.begin(op, operation, ctx);
        }
    }

    fn advance_all_requests(&mut self, ctx: &mut Ctx<'_>) {
        let ops: List<OpId> = self.in_flight.keys().copied().collect();
        ops.into_iter().for_each(|op| self.advance_request(op, ctx));
    }

    /// Handles the retry timer: rolls the migration back if the new store is too slow, and
    /// otherwise resends requests that have waited a full retry interval.
    pub(super) fn on_retry_tick(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().retry, Timer::Again);
        self.in_flight.values_mut().for_each(|request| request.ticks_waited += 1);
        if self.is_new_store_slow(ctx) && ctx.step(Step::GoBack) {
            return self.enter_stage(self.stage.roll_back(), ctx);
        }
        let overdue = self.in_flight.iter().filter(|(_, request)| request.ticks_waited > 1);
        let overdue: List<OpId> = overdue.map(|(op, _)| *op).collect();
        overdue.into_iter().for_each(|op| self.advance_request(op, ctx));
        self.try_enter_next_phase(ctx);
    }

    /// Whether a request has exhausted its retries at the new store while a rollback is possible.
    fn is_new_store_slow(&self, ctx: &Ctx<'_>) -> bool {
        let approach = ctx.config().approach;
        let (_, new) = self.stage.stores();
        let is_stuck = |request: &Request| {
            request.ticks_waited > ctx.config().tries
                && self.remaining_stores(request, approach).first() == Some(&new)
        };
        approach == Approach::DualWrites
            && self.stage.can_fall_back()
            && self.in_flight.values().any(is_stuck)
    }
}
