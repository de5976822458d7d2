//! The change stream: a database's side of outbox polling and of log tailing.
//!
//! ```text
//!   polling     ReadChanges(published so far) ──▶ mark ● ──▶ unpublished events, at the next tick
//!   connector   ReadChanges(position) ──▶ slot here, and position in the log?
//!                                            yes ──▶ later events     no ──▶ skip │ stop │ snapshot
//! ```
//!
//! A request without events is parked for up to a second, which keeps idle time cheap. A polling
//! relay's request is answered at the next multiple of its interval, as a real poll would be.

use super::Database;
use crate::{
    base::order::Order as _,
    protocols::system::{
        components::{Ctx, model},
        mechanisms::replicated_log::Position,
        model::{
            FeedMode, LONG_POLL,
            messages::{
                ReplyTo, Response, Timer,
                database::ChangeRequest,
                database_log::{Change, FeedItem},
            },
            values::{Context, Event, EventKind, Shared, id_of, qualified},
        },
        prelude::*,
        settings::{OnGap, Slots},
    },
};
use serde::Serialize;
use std::collections::BTreeSet;

/// The number of events after which a batch ends with its transaction.
const BATCH_MAX: usize = 256;

#[derive(Clone, Debug, Serialize)]
pub(super) struct ParkedRequest {
    to: ReplyTo,
    after: Position,
    /// Whether the response is already scheduled because there are events.
    is_woken: bool,
}

impl Database {
    pub(super) fn read_changes(&mut self, to: ReplyTo, request: ChangeRequest, ctx: &mut Ctx<'_>) {
        let ChangeRequest { feed, after } = request;
        if self.parked.get(&feed).is_some_and(|parked| parked.to.id > to.id) {
            return;
        }
        let start = match model(ctx).feeds[usize::from(feed)].mode {
            FeedMode::Polling(_) => Some(self.mark_published(request, ctx)),
            FeedMode::Connector { on_gap, .. } => self.resume_stream(to, request, on_gap, ctx),
        };
        let Some(start) = start else { return };
        let after =
            if start == after.index { after } else { self.data.replica.log().position(start) };
        self.parked.insert(feed, ParkedRequest { to, after, is_woken: false });
        if self.events_after(feed, start, ctx).is_empty() {
            ctx.set_timer(LONG_POLL, Timer::AnswerFeed(feed));
        } else {
            self.wake_feed(feed, ctx);
        }
    }

    /// Returns whether a feed has events that wait for its relay's next poll.
    pub(crate) fn has_changes_to_send(&self) -> bool {
        self.parked.values().any(|parked| parked.is_woken)
    }

    fn events_after(&mut self, feed: u16, index: u32, ctx: &Ctx<'_>) -> &[(u32, FeedItem)] {
        let items = self.data.state(ctx).feeds.get(&feed).map_or(&[][..], |feed| &feed.items);
        &items[items.partition_point(|(commit, _)| *commit <= index)..]
    }

    /// Marks a polling relay's events as published. Returns the index after which events remain.
    fn mark_published(
        &mut self,
        ChangeRequest { feed, after }: ChangeRequest,
        ctx: &mut Ctx<'_>,
    ) -> u32 {
        let published = self.data.state(ctx).feeds.get(&feed).map_or(0, |feed| feed.published);
        let has_news = self
            .events_after(feed, published, ctx)
            .first()
            .is_some_and(|(index, _)| *index <= after.index);
        if !has_news || !self.data.replica.log().contains(after) {
            return published;
        }
        self.append(vec![Change::Published(feed, after.index)], ctx);
        after.index
    }

    /// Returns the index after which a connector continues, or `None` if it has been answered.
    fn resume_stream(
        &mut self,
        to: ReplyTo,
        ChangeRequest { feed, after }: ChangeRequest,
        on_gap: OnGap,
        ctx: &mut Ctx<'_>,
    ) -> Option<u32> {
        let database = self.model(ctx);
        let first_slot = database.group.members.iter().next().map(|first| (first, 0));
        let slot = self.data.state(ctx).feeds.get(&feed).and_then(|feed| feed.slot).or(first_slot);
        // A backup has no local slots.
        let kept_from = match model(ctx).version.has(Correction::RestoreLosesSlots) {
            true => self.data.state(ctx).restored_index,
            false => 0,
        };
        let slot_start = match slot {
            _ if database.settings.slots == Slots::Replicated => Some(0),
            Some((node, start)) if node == ctx.me() && kept_from <= start => Some(start),
            _ => None,
        };
        if slot_start.is_some_and(|start| start <= after.index)
            && self.data.replica.log().contains(after)
        {
            return Some(after.index);
        }
        let name = qualified(model(ctx).feeds[usize::from(feed)].name, "gap");
        ctx.emit_facts(Some(id_of(&(name, after))), |facts| {
            facts.emit_fields(name, &Fields::default());
        });
        if on_gap == OnGap::Stop {
            self.data.hold(to, Response::Gap);
            return None;
        }
        let start = slot_start.unwrap_or_else(|| {
            self.append(vec![Change::SlotCreated(feed, ctx.me())], ctx);
            self.data.last().index
        });
        if on_gap == OnGap::Skip {
            return Some(after.index.max(start));
        }
        let snapshot = self.snapshot(feed, ctx);
        self.data.hold(to, Response::Changes(snapshot, self.data.last()));
        None
    }

    /// Returns a marker for each topic, the outbox, and the last change of each existing row.
    fn snapshot(&mut self, feed: u16, ctx: &mut Ctx<'_>) -> List<Shared<Event>> {
        let at = ctx.now();
        let end = self.data.last();
        let mut seen = BTreeSet::new();
        let is_current = |item: &&FeedItem| {
            item.row.is_none_or(|row| seen.insert(row) && item.event.kind != EventKind::Deletion)
        };
        let items = self.events_after(feed, 0, ctx).iter().rev().map(|(_, item)| item);
        let current: Vec<_> = items.filter(is_current).map(|item| item.event.clone()).collect();
        let marker = |&topic| {
            let id = id_of(&(feed, end, topic));
            let name = "Snapshot".into();
            let context = Context::default();
            Shared::new(Event { id, topic, name, context, at, kind: EventKind::SnapshotStart })
        };
        let topics = &model(ctx).feeds[usize::from(feed)].topics;
        topics.iter().map(marker).chain(current.into_iter().rev()).collect()
    }

    /// Answers a parked request now that its feed has events, or schedules the answer.
    pub(super) fn wake_feed(&mut self, feed: u16, ctx: &mut Ctx<'_>) {
        let Some(parked) = self.parked.get_mut(&feed).filter(|parked| !parked.is_woken) else {
            return;
        };
        parked.is_woken = true;
        let after = parked.after.index;
        match model(ctx).feeds[usize::from(feed)].mode {
            FeedMode::Polling(interval)
                if self.events_after(feed, after, ctx).len() < BATCH_MAX =>
            {
                let elapsed = Duration::from_nanos(ctx.now().as_nanos() % interval.as_nanos());
                ctx.set_timer(interval - elapsed, Timer::AnswerFeed(feed));
            }
            _ => self.answer_feed(feed, ctx),
        }
    }

    pub(super) fn answer_feed(&mut self, feed: u16, ctx: &mut Ctx<'_>) {
        let Some(ParkedRequest { to, after, .. }) = self.parked.remove(&feed) else { return };
        if !self.data.replica.is_leader() {
            return to.send(Response::NotLeader(self.data.replica.following()), ctx);
        }
        let last = self.data.last().index;
        let has_sessions = self.sessions.is_some();
        let is_polled = matches!(model(ctx).feeds[usize::from(feed)].mode, FeedMode::Polling(_));
        let published = self.data.state(ctx).feeds.get(&feed).map_or(0, |feed| feed.published);
        let is_next = !is_polled || after.index == published;
        assert!(is_next, "a poll of an outbox starts with its first unpublished event");
        let items = self.events_after(feed, after.index, ctx);
        let end = items.get(BATCH_MAX).map_or(last, |(index, _)| *index);
        let batch = items.iter().take_while(|(index, _)| *index <= end).map(|(_, item)| item);
        let events = if is_polled && has_sessions {
            // A relay's query orders by id, which is not the order of the commits.
            let mut batch: Vec<&FeedItem> = batch.collect();
            batch.order_by_key(|item| item.outbox_id);
            batch.iter().map(|item| item.event.clone()).collect()
        } else {
            batch.map(|item| item.event.clone()).collect()
        };
        // A connector that missed a rewind may still be ahead of the log.
        let upto = if end < after.index { after } else { self.data.replica.log().position(end) };
        if is_polled
            || self.model(ctx).settings.decoding_waits
            || last <= self.data.replica.commit()
        {
            self.data.hold(to, Response::Changes(events, upto));
        } else {
            to.send(Response::Changes(events, upto), ctx);
        }
    }
}
