//! A broker node: partitioned topics and consumer groups on one replicated log.
//!
//! ```text
//!   Produce ──▶ Entry ● ──acks: Leader──▶ Ok
//!                  └──▶ in-sync replicas ──▶ commit index ──acks: All──▶ Ok
//!   Poll ──▶ parked until its partitions have events ──▶ commit index ──▶ Batches   (`groups.rs`)
//! ```
//!
//! Consumers see only committed events, as with Kafka's high watermark. Offsets and the owners of
//! partitions are entries of the same log, so they survive a failover and are lost with its events.
//!
//! Limits: all partitions share one leader.

mod card;
mod groups;

use super::{
    Ctx,
    counting::count_direct,
    model,
    replicated::{ReplicatedState, StateMachine},
};
use crate::{
    protocols::system::{
        mechanisms::replicated_log::{self, Election, MonitorMessage, Position},
        model::{
            Replicated,
            messages::{
                ReplyTo, Request, Response, Timer,
                broker::{Entry, GroupState, Produce},
            },
            values::{Event, EventKind, Shared, id_of, qualified},
        },
        prelude::*,
        settings::{Acks, BrokerSettings},
    },
    vocabulary::system::WriteAnnounced,
};
use groups::ParkedPoll;
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// A partition's events, each with the time at which it was appended.
type Partition = Vec<(Time, Shared<Event>)>;

/// The contents of a broker.
#[derive(Clone, Default, Serialize)]
struct Topics {
    /// By topic and number.
    partitions: BTreeMap<(Symbol, u16), Partition>,
    groups: Table<u16, GroupState>,
    /// The groups whose offsets have ever expired. A first start at offset 0 is no reset.
    expired_groups: BTreeSet<u16>,
    /// The produce requests that were appended.
    appended: BTreeSet<(NodeId, CallId)>,
}

/// Shows the end of each partition and the consumer groups.
impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ends = self.partitions.iter().map(|(partition, events)| (partition, events.len()));
        f.debug_map().entries(ends).entries(self.groups.iter()).finish()
    }
}

impl StateMachine for Topics {
    type Entry = Entry;

    fn apply(&mut self, _: Position, entry: &Entry, ctx: &Ctx<'_>) {
        let (batch, at) = match entry {
            Entry::TermStart => return,
            Entry::Group(subscription, state) => {
                self.expired_groups.extend(state.is_expired().then_some(*subscription));
                self.groups.insert(*subscription, state.clone());
                return;
            }
            Entry::Events { batch, at, request } => {
                self.appended.insert(*request);
                (batch, *at)
            }
        };
        for event in &batch.events {
            let settings = &model(ctx).topic(event.topic).settings;
            let hash = match settings.key.and_then(|key| event.context.fields.get(key)) {
                Some(Scalar::Int(number)) => number.unsigned_abs(),
                Some(other) => id_of(&other),
                None => id_of(&event.id),
            };
            let partition = (hash % u64::from(settings.partitions)) as u16;
            let is_marker = event.kind == EventKind::SnapshotStart;
            for partition in
                if is_marker { 0..settings.partitions } else { partition..partition + 1 }
            {
                self.partitions
                    .entry((event.topic, partition))
                    .or_default()
                    .push((at, event.clone()));
            }
        }
    }
}

/// One replica of a broker.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Broker {
    index: usize,
    topics: ReplicatedState<Topics, Entry>,
    /// The polls that wait for events, by subscription and node.
    parked: Table<(u16, NodeId), ParkedPoll>,
    /// The id of each consumer's latest poll. An older one has been overtaken.
    latest_polls: Table<(u16, NodeId), CallId>,
    /// The nodes with a live session, by subscription.
    members: Table<u16, NodeSet>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_sync_scheduled: bool,
}

impl Broker {
    pub(crate) fn new(index: usize) -> Self {
        let topics = ReplicatedState::default();
        Self {
            index,
            topics,
            parked: Table::new(),
            latest_polls: Table::new(),
            members: Table::new(),
            is_sync_scheduled: false,
        }
    }

    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a Replicated<BrokerSettings> {
        &model(ctx).brokers[self.index]
    }

    pub(crate) fn apply(&mut self, record: replicated_log::Record<Shared<Entry>>) {
        self.topics.replica.apply(record);
    }

    pub(crate) fn reuse_state(&mut self, crashed: Self) {
        self.topics.reuse_state(crashed.topics);
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let election = self.topics.replica.on_boot(&self.model(ctx).group, ctx);
        self.settle(election, ctx);
    }

    pub(crate) fn on_log_message(
        &mut self,
        from: NodeId,
        message: replicated_log::Message<Shared<Entry>>,
        ctx: &mut Ctx<'_>,
    ) {
        self.topics.replica.on_message(from, message, &self.model(ctx).group, ctx);
        self.settle(None, ctx);
    }

    pub(crate) fn on_monitor_message(
        &mut self,
        from: NodeId,
        message: MonitorMessage,
        ctx: &mut Ctx<'_>,
    ) {
        let election =
            self.topics.replica.on_monitor_message(from, message, &self.model(ctx).group, ctx);
        self.settle(election, ctx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Log(timer) => self.topics.replica.on_timer(timer, &self.model(ctx).group, ctx),
            Timer::SyncLog => {
                self.is_sync_scheduled = false;
                self.topics.replica.sync(ctx);
            }
            _ if !self.topics.replica.is_leader() => {}
            Timer::AnswerPoll(subscription, node) => {
                self.answer_poll(subscription, node, true, ctx);
            }
            Timer::SessionTimeout(subscription, node) => self.expel(subscription, node, ctx),
            Timer::ExpireOffsets(subscription) => self.expire_offsets(subscription, ctx),
            _ => unreachable!("a broker sets no other timer"),
        }
        self.settle(None, ctx);
    }

    /// Takes over after an election, and sends the responses that are committed.
    fn settle(&mut self, election: Option<Election>, ctx: &mut Ctx<'_>) {
        let Replicated { name, group, settings } = self.model(ctx);
        if let Some(election) = election {
            self.topics.begin_term();
            let keep = self.topics.last().index;
            self.topics.replica.lead(election, keep, Shared::new(Entry::TermStart), group, ctx);
            self.topics.report_election(*name, |_| {}, ctx);
            self.resume_groups(ctx);
        }
        self.topics.release(*name, |_, entry, facts| report(entry, facts), ctx);
        if let Some(delay) = settings.sync_after
            && self.topics.replica.has_unsynced_entries()
            && !std::mem::replace(&mut self.is_sync_scheduled, true)
        {
            ctx.set_timer(delay, Timer::SyncLog);
        }
    }

    pub(crate) fn on_request(&mut self, to: ReplyTo, request: Request, ctx: &mut Ctx<'_>) {
        match request {
            _ if !self.topics.replica.is_leader() => {
                to.send(Response::NotLeader(self.topics.replica.following()), ctx);
            }
            Request::Produce(batch) => self.produce(to, &batch, ctx),
            Request::Poll(poll) => self.on_poll(to, poll, ctx),
            _ => unreachable!("requests are routed by the model"),
        }
        self.settle(None, ctx);
    }

    fn append(&mut self, entry: Entry, ctx: &mut Ctx<'_>) {
        self.topics.replica.append(Shared::new(entry), &self.model(ctx).group, ctx);
    }

    fn produce(&mut self, to: ReplyTo, batch: &Produce, ctx: &mut Ctx<'_>) {
        let settings = &self.model(ctx).settings;
        let request = to.request();
        if !(settings.idempotent_producers && self.topics.state(ctx).appended.contains(&request)) {
            count_direct(batch, ctx);
            let at = ctx.now();
            self.append(Entry::Events { batch: batch.clone(), at, request }, ctx);
        }
        if settings.acks == Acks::All {
            self.topics.hold(to, Response::Ok);
        } else {
            ctx.emit_facts(None, |facts| report_acknowledged(batch, facts));
            to.send(Response::Ok, ctx);
        }
        let subscriptions = &model(ctx).subscriptions;
        let has_events = |(subscription, _): &(u16, NodeId)| {
            batch
                .events
                .iter()
                .any(|event| event.topic == subscriptions[usize::from(*subscription)].topic)
        };
        let woken: List<(u16, NodeId)> = self.parked.keys().copied().filter(has_events).collect();
        woken
            .iter()
            .for_each(|&(subscription, node)| self.answer_poll(subscription, node, false, ctx));
    }
}

/// Emits the events and facts of a committed entry.
fn report(entry: &Entry, facts: &mut Facts) {
    if let Entry::Events { batch, .. } = entry {
        report_produced(batch, facts);
    }
}

/// Emits the events and facts of a batch that a broker or a queue has stored.
pub(super) fn report_produced(batch: &Produce, facts: &mut Facts) {
    for event in batch.events.iter().filter(|event| event.kind != EventKind::SnapshotStart) {
        let name = qualified(event.topic, event.name);
        event.context.expose(name, facts);
        if let Some(intent) = batch.announces {
            let fields = event.context.fields.clone();
            facts.emit_custom(&WriteAnnounced { intent, name, fields });
        }
    }
    report_acknowledged(batch, facts);
}

fn report_acknowledged(batch: &Produce, facts: &mut Facts) {
    if batch.is_direct {
        batch.events.iter().for_each(|event| event.report_committed(None, facts));
    }
}
