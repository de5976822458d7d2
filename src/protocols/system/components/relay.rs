//! An outbox relay or a CDC connector: copies a database's feed to the broker.
//!
//! ```text
//!   ReadChanges ──▶ events ──Produce──▶ acknowledged ──▶ ReadChanges(position) ──▶ …
//!                                            └─ connector: after `offset_flush`, ● position
//! ```
//!
//! One batch is in flight at a time, which keeps the events in order. Delivery is at least once: a
//! restart repeats the batch that a polling relay had not marked, or everything since a connector's
//! last flush.

use super::{Ctx, client::Client, model};
use crate::{
    engine::{
        api::card::{Card, Tone},
        network::tcp::Connection,
    },
    protocols::system::{
        Step,
        mechanisms::replicated_log::Position,
        model::{
            Feed, FeedMode, Model,
            messages::{
                Record, Request, Response, Timer, broker::Produce, database::ChangeRequest,
            },
        },
        prelude::*,
    },
};
use serde::Serialize;

/// The pause after a failed poll of a database or a broker.
pub(super) const POLL_BACKOFF: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, Serialize)]
enum Awaited {
    Changes,
    /// The acknowledgement of the batch that ends at this position.
    Produced(Position),
}

/// The state of a relay or connector.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Relay {
    feed: usize,
    client: Client<Awaited>,
    /// The broker has acknowledged the feed up to here.
    published: Position,
    /// Durable.
    flushed: Position,
    is_publishing: bool,
    is_stopped: bool,
}

impl Relay {
    pub(crate) fn new(feed: usize) -> Self {
        let start = Position::default();
        Self {
            feed,
            client: Client::default(),
            published: start,
            flushed: start,
            is_publishing: false,
            is_stopped: false,
        }
    }

    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a Feed {
        let model: &Model = model(ctx);
        &model.feeds[self.feed]
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        match *record {
            Record::Booted(count) => self.client.apply_boot(count),
            Record::Offset(position) => (self.published, self.flushed) = (position, position),
            _ => unreachable!("a relay logs only its boots and offsets"),
        }
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.client.on_boot(ctx);
        self.poll(ctx);
    }

    fn poll(&mut self, ctx: &mut Ctx<'_>) {
        assert!(!self.is_publishing, "a relay reads no further until the broker has its batch");
        assert!(!self.is_stopped, "a connector that has stopped does not pass its gap");
        if let Some((database, _)) = self.model(ctx).routes {
            let request = Request::ReadChanges(ChangeRequest {
                feed: self.feed as u16,
                after: self.published,
            });
            _ = self.client.call(Awaited::Changes, database, request, Topic::NONE, ctx);
        }
    }

    pub(crate) fn is_connected(&self, connection: Connection) -> bool {
        self.client.is_connected(connection)
    }

    pub(crate) fn on_response(
        &mut self,
        from: NodeId,
        id: CallId,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) {
        if let Some((awaited, response)) = self.client.on_response(from, id, response, ctx) {
            self.proceed(awaited, response, ctx);
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Call(timer) => {
                if let Some((awaited, response)) = self.client.on_timer(timer, ctx) {
                    self.proceed(awaited, response, ctx);
                }
            }
            Timer::CommitOffsets(_) => {
                self.apply(
                    &ctx.force_grouped(Step::Force, Record::Offset(self.published)).into_inner(),
                );
            }
            _ => self.poll(ctx),
        }
    }

    fn proceed(&mut self, awaited: Awaited, response: Response, ctx: &mut Ctx<'_>) {
        let was_publishing = std::mem::take(&mut self.is_publishing);
        let is_acknowledgement = matches!(awaited, Awaited::Produced(_));
        assert_eq!(was_publishing, is_acknowledgement, "a relay has one request in flight");
        match (awaited, response, self.model(ctx).routes) {
            (_, Response::Changes(events, upto), Some((_, broker))) if !events.is_empty() => {
                self.is_publishing = true;
                let batch = Produce { events, is_direct: false, announces: None, delay: None };
                let request = Request::Produce(batch);
                _ = self.client.call(Awaited::Produced(upto), broker, request, Topic::NONE, ctx);
            }
            (_, Response::Changes(_, upto), _) | (Awaited::Produced(upto), Response::Ok, _) => {
                let is_first_since_flush = self.published == self.flushed && upto != self.flushed;
                if let (FeedMode::Connector { offset_flush, .. }, true) =
                    (self.model(ctx).mode, is_first_since_flush)
                {
                    ctx.set_timer(offset_flush, Timer::CommitOffsets(0));
                }
                self.published = upto;
                self.poll(ctx);
            }
            (_, Response::Gap, _) => self.is_stopped = true,
            _ => ctx.set_timer(POLL_BACKOFF, Timer::Poll(0)),
        }
    }

    pub(crate) fn card(&self) -> Card {
        match (self.is_stopped, self.is_publishing) {
            (true, _) => Card::new().badge("stopped at a gap", Tone::Bad),
            (false, true) => Card::new().badge("publishing", Tone::Active),
            (false, false) => Card::new(),
        }
    }

    pub(crate) fn waiting(&self) -> Option<String> {
        if self.is_stopped {
            return Some(
                "a repair of the gap in the change stream, at which it has stopped".to_owned(),
            );
        }
        self.is_publishing.then(|| "the broker's acknowledgement".to_owned())
    }
}
