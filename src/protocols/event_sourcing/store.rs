//! The event store: appends events with a version check, and serves streams and the log.
//!
//! ```text
//!   Append ──▶ takes a position ──transaction──▶ is the version the expected one? ──▶ ● Appended
//!   Load   ──▶ the last snapshot of this schema, and the events after it
//!   Follow ──▶ events after a position, up to the first open transaction
//! ```
//!
//! The version is checked at commit, like a unique key on stream and version. The store has no
//! account logic beyond storing snapshots.
//!
//! Limits: requests are processed serially. Snapshots are kept forever, so that historical reads
//! are fast too.

use super::{
    Ctx, EventSourcing, LoadedAccount, Message, Record, Step, Timer, handler::line_item_id,
    partitions::Requester, process_manager, time_travel::Millis,
};
use crate::{
    base::debug_text::debug_text,
    engine::api::{context::Delay, protocol::Protocol as _},
    protocols::{
        blocks::{
            bank_account::{Event, Kind},
            event_log::StoredEvent,
        },
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// The maximum number of events in a response to `Follow`.
const EVENTS_MAX: usize = 100;

/// A request to append a command's events.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Draft")]
pub struct AppendRequest {
    /// The id of the command that produced the events.
    pub(super) command: u64,
    pub(super) account: u32,
    /// The stream version that the command was validated against.
    pub(super) expected: u64,
    pub(super) event: Event,
    /// Further events of the same command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) further: Vec<Event>,
}

debug_text!(AppendRequest {
    Self { command, account, expected, event, further } =>
        "(account {account:?}, expected version {expected:?}, {event:?}, command {}, more \
         events {further:?})",
        unpacked(*command, 40);
});

/// The event store's handlers for appends.
impl EventSourcing {
    /// Returns the stored event of a command that was already appended.
    fn find_duplicate(&self, command: u64, ctx: &mut Ctx<'_>) -> Option<&StoredEvent<Event>> {
        let stored = self.log.of_command(command)?;
        ctx.step(Step::RecogniseCommand).then_some(stored)
    }

    pub(super) fn on_append(&mut self, from: NodeId, request: AppendRequest, ctx: &mut Ctx<'_>) {
        let position = self.log.begin();
        self.open_transactions.insert(position, (from, request));
        let duration_max = ctx.config().transaction;
        if duration_max.is_zero() {
            self.commit(position, ctx);
        } else {
            ctx.set_timer(Delay::Between(duration_max / 10, duration_max), Timer::Commit(position));
        }
    }

    pub(super) fn commit(&mut self, position: u64, ctx: &mut Ctx<'_>) {
        self.log.end(position);
        let Some((from, request)) = self.open_transactions.remove(&position) else { return };
        let AppendRequest { command, account: stream, expected, mut event, further } = request;
        if let Some(to) = self.moved_to(stream, ctx).filter(|_| ctx.step(Step::FenceMoved)) {
            return self.redirect(Requester { node: from, command, account: stream }, to, ctx);
        }
        if let Some(stored) = self.find_duplicate(command, ctx) {
            return ctx.send(from, Message::Appended(stored.clone()));
        }
        let version = self.log.version(stream);
        if version != expected && ctx.step(Step::CheckVersion) {
            return ctx.send(from, Message::Outdated(command, version));
        }
        if event.kind == Kind::Corrected && !ctx.step(Step::CorrectByEvent) {
            self.overwrite_last_deposit(stream, event.amount, ctx);
            event.amount = 0;
        }
        let version = expected + 1;
        let stored = StoredEvent { position, stream, version, command, event };
        let record = match self.timestamps.next_timestamp(ctx) {
            None if further.is_empty() => Record::Appended(stored.clone()),
            time => Record::Batch(self.batch(&stored, further), time),
        };
        self.apply(ctx.force(Step::ForceEvent, record));
        ctx.send(from, Message::Appended(stored));
        if !ctx.step(Step::PublishFromLog) {
            let events = self.log.stream(stream).skip_while(|it| it.position != position);
            ctx.send(process_manager(ctx), Message::Events(events.cloned().collect()));
        }
    }

    /// Returns all events of a command, each with its own position and version.
    fn batch(&self, first: &StoredEvent<Event>, further: Vec<Event>) -> List<StoredEvent<Event>> {
        let last_position = self.log.reserved().max(first.position);
        let further = further.into_iter().zip(1..).map(|(event, nth)| {
            let version = first.version + nth;
            let command = line_item_id(first.command, nth);
            StoredEvent {
                position: last_position + nth,
                stream: first.stream,
                version,
                command,
                event,
            }
        });
        [first.clone()].into_iter().chain(further).collect()
    }

    /// Adds a logged event to the in-memory state.
    pub(super) fn insert(&mut self, stored: StoredEvent<Event>, time: Option<Millis>) {
        // The handler may have seen a schema upgrade that the store lost in a crash.
        self.schema = self.schema.max(stored.event.schema);
        if let Some(time) = time {
            self.timestamps.push(stored.stream, time);
        }
        self.log.insert(stored);
    }

    /// Overwrites the last deposit. This deliberate bug runs only if `CorrectByEvent` is ablated.
    fn overwrite_last_deposit(&mut self, stream: u32, amount: i64, ctx: &mut Ctx<'_>) {
        let is_deposit = |stored: &&StoredEvent<Event>| stored.event.kind == Kind::Deposited;
        let deposit = self.log.stream(stream).rev().find(is_deposit).cloned();
        if let Some(mut stored) = deposit {
            stored.event.amount += amount;
            self.apply(ctx.write(Record::Appended(stored)));
        }
    }
}

/// The event store's handlers for reads.
impl EventSourcing {
    pub(super) fn on_load(&mut self, requester: Requester, upto: Option<u64>, ctx: &mut Ctx<'_>) {
        let Requester { node: from, command, account } = requester;
        if let Some(to) = self.moved_to(account, ctx) {
            return self.redirect(requester, to, ctx);
        }
        let upto = upto.unwrap_or(u64::MAX).min(self.log.version(account));
        let snapshot = self.latest_snapshot(account, upto, ctx);
        let events = self.events(account, snapshot.as_ref().map_or(0, |it| it.version), upto);
        let is_done = self.find_duplicate(command, ctx).is_some();
        let loaded =
            LoadedAccount { schema: self.schema, snapshot, events, version: upto, is_done };
        ctx.send(from, Message::Loaded(command, loaded));
    }

    pub(super) fn on_follow(&self, from: NodeId, after: u64, ctx: &mut Ctx<'_>) {
        let settled = self.log.settled();
        let last = self.log.last();
        let upto = if settled < last && ctx.step(Step::WaitForOpen) { settled } else { last };
        let events = self.log.after(after).take_while(|stored| stored.position <= upto);
        let events: List<_> = events.take(EVENTS_MAX).cloned().collect();
        if !events.is_empty() {
            ctx.send(from, Message::Events(events));
        }
    }
}
