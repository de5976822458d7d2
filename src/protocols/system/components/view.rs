//! A view node: projects topics into a store, and answers queries.
//!
//! ```text
//!   Poll(offsets) ──▶ each event ● with its offset ──▶ store ◀── Query
//!   rebuild_at ──▶ ● cleared ──▶ the topics are read again from the start
//! ```
//!
//! The offset is stored with the data, so a restart neither skips nor repeats an event. Duplicates
//! in the topic are a matter for the store's settings.

use super::{
    Ctx,
    card::{LISTED_MAX, keyed_cell},
    client::Client,
    model,
    relay::POLL_BACKOFF,
};
use crate::{
    base::text::plural::plural,
    engine::{
        api::card::{Card, Tone},
        network::tcp::Connection,
        observe::work::Work,
    },
    protocols::system::{
        Step,
        mechanisms::{
            replicated_log::Position,
            view_store::{OnSnapshot, ViewSettings, ViewStore},
        },
        model::{
            Model,
            messages::{
                Record, ReplyTo, Request, Response, Timer,
                broker::{Batch, Claim, Holding, Poll},
                view::{ViewRecord, view_event},
            },
            values::{EventKind, Reason, Shared, to_json},
        },
        prelude::*,
    },
    vocabulary::system::{ViewDefined, ViewRow},
};
use serde::Serialize;

/// The progress in one topic.
#[derive(Clone, Debug, Default, Serialize)]
struct TopicProgress {
    /// The next offset of each partition that has been read.
    offsets: Table<u16, u32>,
    seen: Position,
}

/// The state of a view.
#[derive(Clone, Serialize)]
pub(crate) struct View {
    name: Symbol,
    settings: Shared<ViewSettings>,
    store: ViewStore,
    progress: Table<Symbol, TopicProgress>,
    is_rebuilt: bool,
    is_refresh_scheduled: bool,
    /// The poll in flight, by subscription.
    polls: Table<u16, CallId>,
    client: Client<u16>,
}

/// Shows only the progress, because a report keeps many snapshots of each node.
impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").field("progress", &self.progress).finish_non_exhaustive()
    }
}

impl View {
    pub(crate) fn new(index: usize, model: &Model) -> Self {
        let name = model.views[index].name;
        let settings = model.views[index].settings.clone();
        Self {
            name,
            store: ViewStore::new(&settings),
            settings,
            progress: Table::new(),
            is_rebuilt: false,
            is_refresh_scheduled: false,
            polls: Table::new(),
            client: Client::default(),
        }
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Booted(count) => self.client.apply_boot(*count),
            Record::Rewound(topic) => _ = self.progress.remove(topic),
            Record::Cleared => {
                (self.store, self.progress) = (ViewStore::new(&self.settings), Table::new());
                self.is_rebuilt = true;
            }
            Record::View(record) => {
                let ViewRecord { event, partition, offset, seen, is_accepted, .. } = &**record;
                let progress = self.progress.entry_or_default(event.topic);
                progress.offsets.insert(*partition, offset + 1);
                progress.seen = *seen;
                if *is_accepted {
                    self.store.apply(&self.settings, &view_event(event, *partition));
                } else if event.kind == EventKind::SnapshotStart
                    && self.settings.on_snapshot == OnSnapshot::Rebuild
                {
                    self.store.clear_partition(&self.settings, event.topic, *partition);
                }
            }
            _ => unreachable!("a view logs only its own records"),
        }
    }

    fn force(&mut self, record: Record, ctx: &mut Ctx<'_>) {
        self.apply(&ctx.force_grouped(Step::Force, record).into_inner());
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.client.on_boot(ctx);
        self.store.refresh();
        if let Some(at) = self.settings.rebuild_at.filter(|_| !self.is_rebuilt) {
            let wait = (ctx.clock_origin() + at).saturating_since(ctx.now());
            ctx.set_timer(wait, Timer::Rebuild);
        }
        self.poll_all(ctx);
    }

    fn poll_all(&mut self, ctx: &mut Ctx<'_>) {
        let name = self.name;
        let subscriptions = model(ctx).subscriptions.iter().zip(0..);
        subscriptions
            .filter(|(it, _)| it.consumer == name)
            .for_each(|(_, index)| self.poll(index, ctx));
    }

    fn poll(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        if let Some(outdated) = self.polls.remove(&index) {
            self.client.abandon(outdated, ctx);
        }
        let model = model(ctx);
        let subscription = &model.subscriptions[usize::from(index)];
        let TopicProgress { offsets, seen } = self.progress.entry_or_default(subscription.topic);
        let claim = |partition| {
            let holding = Holding::Fetching(offsets.get(&partition).copied().unwrap_or(0));
            Claim { partition, holding, commit: None }
        };
        let claims = (0..model.topic(subscription.topic).settings.partitions).map(claim).collect();
        let request =
            Request::Poll(Poll { subscription: index, seen: *seen, claims, is_leaving: false });
        if let Ok(id) = self.client.call(index, subscription.route, request, Topic::NONE, ctx) {
            self.polls.insert(index, id);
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
        if let Some((index, response)) = self.client.on_response(from, id, response, ctx) {
            self.on_polled(index, response, ctx);
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Call(timer) => {
                if let Some((index, response)) = self.client.on_timer(timer, ctx) {
                    self.on_polled(index, response, ctx);
                }
            }
            Timer::Poll(index) => self.poll(index, ctx),
            Timer::Refresh => {
                self.is_refresh_scheduled = false;
                self.store.refresh();
            }
            Timer::Rebuild => {
                self.force(Record::Cleared, ctx);
                self.poll_all(ctx);
            }
            _ => unreachable!("a view sets no other timer"),
        }
    }

    fn on_polled(&mut self, index: u16, response: Response, ctx: &mut Ctx<'_>) {
        self.polls.remove(&index);
        let topic = model(ctx).subscriptions[usize::from(index)].topic;
        match response {
            Response::Batches(batches, seen) => {
                batches.iter().for_each(|batch| self.consume(topic, batch, seen, ctx));
            }
            Response::Truncated => self.force(Record::Rewound(topic), ctx),
            _ => return ctx.set_timer(POLL_BACKOFF, Timer::Poll(index)),
        }
        self.poll(index, ctx);
    }

    fn consume(&mut self, topic: Symbol, batch: &Batch, seen: Position, ctx: &mut Ctx<'_>) {
        let Batch { partition, first, .. } = *batch;
        // Retention may have moved the start of the partition.
        self.progress.entry_or_default(topic).offsets.insert(partition, first);
        for (event, offset) in batch.events.iter().cloned().zip(first..) {
            let is_accepted = event.kind != EventKind::SnapshotStart
                && self.store.accepts(&self.settings, &view_event(&event, partition));
            if ctx.is_noting()
                && let Some(text) = self.store.loss(&self.settings, &view_event(&event, partition))
            {
                ctx.note(|| Work::Remark {
                    expired: None,
                    worker: None,
                    text,
                    key: event.context.fields.get(self.settings.key),
                });
            }
            let record =
                ViewRecord { view: self.name, event, partition, offset, seen, is_accepted };
            self.force(Record::View(Box::new(record)), ctx);
            if let Some(interval) =
                self.settings.refresh_interval().filter(|_| !self.is_refresh_scheduled)
            {
                self.is_refresh_scheduled = true;
                ctx.set_timer(interval, Timer::Refresh);
            }
        }
    }

    pub(crate) fn awaits_refresh(&self) -> bool {
        self.is_refresh_scheduled
    }

    pub(crate) fn on_query(&self, to: ReplyTo, fields: &Fields, ctx: &mut Ctx<'_>) {
        let result = self.store.query(&self.settings, fields);
        to.send(
            result
                .map_or(Response::Refused(Reason::NotFound), |found| Response::Done(found.into())),
            ctx,
        );
    }

    /// Lists the last rows, with the first field of their query as the key.
    pub(crate) fn card(&self) -> Card {
        let rows = self.store.rows(&self.settings);
        let cells = rows[rows.len().saturating_sub(LISTED_MAX)..].iter().map(|(query, result)| {
            let mut fields = query.clone();
            fields.overlay(result);
            keyed_cell(query.iter().next().map_or(self.name, |(key, _)| key), &fields, ["", ""])
        });
        let count = plural(rows.len(), "row");
        Card::new().badge(&count, Tone::Plain).strip(&count, cells.collect())
    }

    /// Lists the result of each query.
    pub(crate) fn stored_data(&self) -> serde_json::Value {
        self.store.rows(&self.settings).iter().map(|(_, result)| to_json(result)).collect()
    }

    pub(crate) fn final_facts(&self, facts: &mut Facts) {
        let view = self.name;
        facts.emit_custom(&ViewDefined { view, definition: self.settings.definition() });
        for (query, result) in self.store.rows(&self.settings) {
            facts.emit_custom(&ViewRow { view, query, result });
        }
    }
}
