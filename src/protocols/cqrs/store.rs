//! The store: validates commands against the write model, logs their events and serves them to
//! views.
//!
//! ```text
//!   command ──validate──▶ ● Appended ──▶ done, with the position as a token ──▶ Events, to views
//!   Follow: after 7 ──▶ Events: 8, 9, …
//!   Where? ──▶ At 7 ──▶ ○ Measured: at 7, and the log ends at 9
//! ```
//!
//! The monitor compares each view's position with the store's log. Self-reported lag would be
//! wrong, because a view that receives no events considers itself up to date.
//!
//! Limits: a view that is down is noticeable only by its missing measurements.

use super::{
    Batch, Cqrs, Ctx, Message, Record, Step, TimedEvent, Timer,
    projections::{RowDelta, ViewKind},
    settings::{ResultCaching, Update, ViewPlacement},
};
use crate::{
    engine::api::protocol::Protocol as _,
    protocols::{
        blocks::{
            bank_account::{Command, Event, LATEST_SCHEMA, State},
            event_log::StoredEvent,
        },
        prelude::*,
    },
    vocabulary::patterns::Shows,
};

/// The maximum number of events in a batch.
const EVENTS_MAX: usize = 50;

/// Returns the nodes that host views.
fn view_nodes(ctx: &Ctx<'_>) -> impl Iterator<Item = NodeId> + use<> {
    (1..=ctx.config().remote_views().len() as u16).map(NodeId)
}

/// The store's handlers for commands.
impl Cqrs {
    fn account(&self, account: u32) -> State {
        self.accounts.get(&account).cloned().unwrap_or_else(|| State::new(LATEST_SCHEMA))
    }

    /// Validates a command and returns its events with their accounts, or `None` if it is rejected.
    fn decide(&self, account: u32, command: &Command) -> Option<List<(u32, Event)>> {
        let event = self.account(account).decide(command)?;
        match *command {
            Command::Send { to, amount } => {
                let received = self.account(to).decide(&Command::Receive(amount))?;
                (to != account).then(|| List::from([(account, event), (to, received)]))
            }
            _ => Some(List::from([(account, event)])),
        }
    }

    pub(super) fn on_command(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let command_id = u64::from(op.0) << 1;
        let duplicate =
            self.log.of_command(command_id | 1).or_else(|| self.log.of_command(command_id));
        if let Some(stored) = duplicate {
            return ctx.reply_seen(op, Answer::Done, stored.position);
        }
        let parsed = Command::from_request(op, operation, ctx);
        let events = parsed.and_then(|(account, command)| self.decide(account, &command));
        let Some(events) = events else { return ctx.reply(op, Answer::NotDone) };
        let after = self.log.last();
        let at = ctx.asked_at(op);
        let stored = (command_id..).zip(events).map(|(command, (stream, event))| {
            let position = self.log.begin();
            let version = self.log.version(stream) + 1;
            StoredEvent { position, stream, version, command, event: TimedEvent { at, event } }
        });
        let events: List<_> = stored.collect();
        let end = events.last().map_or(after, |stored| stored.position);
        self.apply(ctx.force(Step::ForceEvent, Record::Appended(events.clone())));
        ctx.reply_seen(op, Answer::Done, end);
        if ctx.config().results == ResultCaching::Cached {
            for &StoredEvent { stream, .. } in &events {
                self.cached_results
                    .insert((ctx.asked_by(op), stream), (self.account(stream).cents(), end));
            }
        }
        if ctx.config().update == Update::RealTime {
            let batch = Batch { after, events, end, query: None };
            view_nodes(ctx).for_each(|view| ctx.send(view, Message::Events(batch.clone())));
        }
    }

    /// Applies a logged event to the account, the local views and the event log.
    pub(super) fn append(&mut self, stored: StoredEvent<TimedEvent>) {
        let account = self.accounts.or_insert_with(stored.stream, || State::new(LATEST_SCHEMA));
        account.apply(&stored.event.event);
        for (shape, rows) in &mut self.local_views {
            for (row, by) in shape.deltas(&stored) {
                rows.apply_delta(&RowDelta { position: stored.position, row, by, begins: true });
            }
        }
        self.log.end(stored.position);
        self.log.insert(stored);
    }
}

/// The store's handlers for queries.
impl Cqrs {
    /// Serves a read from a local view or the write model, or forwards it to a remote view.
    pub(super) fn read(&self, op: OpId, row: u32, ctx: &mut Ctx<'_>) {
        let views = ctx.config().views.len();
        let nth = op.0 as usize;
        if ctx.config().place == ViewPlacement::Apart && views > 0 {
            let view = NodeId((1 + nth % views) as u16);
            return ctx.send(view, Message::Asked(op, Operation::Read { key: row }));
        }
        let (shape, to) = match self.local_views.get(nth % views.max(1)) {
            Some((shape, rows)) => (*shape, rows.get(row).map_or(0, |(value, _)| value)),
            None => (ViewKind::KeyValue, self.account(row).cents()),
        };
        let upto = self.log.last();
        let fact = Shows { shape: shape as u16, row, to, upto };
        ctx.reply_seen_with(op, Answer::Value(to), upto, &fact);
    }

    pub(super) fn on_follow(
        &self,
        from: NodeId,
        after: u64,
        query: Option<OpId>,
        ctx: &mut Ctx<'_>,
    ) {
        let end = self.log.settled();
        let events = self.log.after(after).take_while(|stored| stored.position <= end);
        let events: List<_> = events.take(EVENTS_MAX).cloned().collect();
        if !events.is_empty() || query.is_some() {
            ctx.send(from, Message::Events(Batch { after, events, end, query }));
        }
    }

    /// Serves a cached command result. On a miss, the view keeps waiting for events.
    pub(super) fn on_cached_result_request(
        &self,
        from: NodeId,
        query: OpId,
        row: u32,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(&(value, position)) = self.cached_results.get(&(ctx.asked_by(query), row)) else {
            return;
        };
        if ctx.session_token(query) <= position || !ctx.step(Step::CheckResultAge) {
            ctx.send(from, Message::Recalled(query, value, position));
        }
    }

    pub(super) fn on_load(&self, from: NodeId, query: OpId, row: u32, ctx: &mut Ctx<'_>) {
        let value = self.account(row).cents();
        ctx.send(from, Message::Loaded(query, row, value, self.log.last()));
    }
}

/// The store's monitor of view lag.
impl Cqrs {
    /// Starts the monitor with a fresh range of probe ids, so that responses from before a restart
    /// are ignored.
    pub(super) fn start_monitor(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.config().monitor.is_some() && view_nodes(ctx).next().is_some() {
            let base_id = ((self.probe_id >> 32) + 1) << 32;
            self.apply(ctx.force(Step::ForceEvent, Record::Asks(base_id)));
            self.probe_views(ctx);
        }
    }

    pub(super) fn probe_views(&mut self, ctx: &mut Ctx<'_>) {
        self.probe_id += 1;
        self.awaiting_probe = view_nodes(ctx).collect();
        ctx.broadcast(self.awaiting_probe, &Message::Where(self.probe_id));
        if let Some(interval) = ctx.config().monitor {
            ctx.set_timer(interval, Timer::Monitor);
        }
    }

    /// Records a view's position, ignoring responses to earlier probes.
    pub(super) fn on_probe_response(
        &mut self,
        from: NodeId,
        probe_id: u64,
        position: u64,
        known_log_end: u64,
        ctx: &mut Ctx<'_>,
    ) {
        if probe_id == self.probe_id && self.awaiting_probe.contains(from) {
            self.awaiting_probe.remove(from);
            let end = if ctx.step(Step::MeasureAtLog) { self.log.last() } else { known_log_end };
            self.apply(ctx.write(Record::Measured(from, position, end)));
        }
    }
}
