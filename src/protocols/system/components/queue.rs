//! A work queue: one durable node that hands each job to one worker at a time.
//!
//! ```text
//!   Produce ──▶ ● Delayed ──▶ Ready ──Fetch──▶ ● Held ──Settle──▶ ● removed
//!                   ▲           ▲               │ │ └─ acknowledged early ──▶ ● Taken
//!                   │           └─ timeout, lost connection
//!                   └─ backoff ◀── failed ──────┘              too often ──▶ dead letter
//! ```
//!
//! A fetch is a long poll. Its response is kept and sent again, as TCP would, so that only a crash
//! loses a delivery. A receipt is the number of the delivery (see `accepts`).

mod jobs;
mod requeues;
mod scans;

use super::{
    Ctx,
    card::{self, LISTED_MAX, counted, keyed_cell},
    counting::{count_direct, reach},
    director::{self, Backlog},
    model,
};
use crate::{
    engine::{
        api::{
            card::{Card, Tone},
            context::environment::Liveness,
        },
        observe::work::RequeueCause,
    },
    protocols::{
        blocks::rpc::Backoff,
        system::{
            Step,
            model::{
                LONG_POLL, Named,
                messages::{
                    Record, ReplyTo, Request, Response, Timer,
                    broker::Produce,
                    queue::{
                        Addition, DeliveredJob, Fetch, Progress, QueueRecord, Receipt, Settle,
                        State,
                    },
                },
                values::{Event, EventKind, REQUEST, Shared, id_of, qualified, topic_of},
            },
            prelude::*,
            settings::{JobOrder, QueueSettings, Scheduler},
        },
    },
    vocabulary::system::{AwaitsRetry, Deferred, Merged},
};
use jobs::Jobs;
use scans::Scans;
use serde::Serialize;
use std::collections::VecDeque;

/// The interval at which a queue with a `connection_timeout` looks for workers that are gone.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of jobs in one response.
const BATCH_MAX: u32 = 256;
/// The end of a delay that the director of a schedule has taken over.
const UNTIL_CUE: Time = Time::MAX;

/// A worker's latest fetch.
#[derive(Clone, Debug, Serialize)]
struct Connection {
    fetch: CallId,
    response: Option<Response>,
    unreachable_since: Option<Time>,
}

/// The state of a queue.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Queue {
    index: usize,
    jobs: Jobs,
    /// The fetches that wait for a job, oldest first.
    parked: VecDeque<(ReplyTo, Fetch)>,
    connections: Table<NodeId, Connection>,
    is_probing: bool,
    #[serde(skip_serializing)]
    scans: Scans,
    /// The worker and boot of each job that is `Taken` only because its worker has not recorded it.
    #[serde(skip_serializing_if = "Table::is_empty")]
    unrecorded: Table<u32, (NodeId, u16)>,
}

impl Queue {
    /// Counts the jobs by their state, and lists the oldest.
    pub(crate) fn card(&self, context: &card::Context<'_>) -> Card {
        let mut waiting = 0;
        let mut held = 0;
        let mut cells = Vec::new();
        for (_, job) in self.jobs.iter() {
            let (count, state, tone) = match job.state {
                State::Ready => (&mut waiting, "ready".to_owned(), Tone::Plain),
                State::Delayed(_) => (&mut waiting, "delayed".to_owned(), Tone::Muted),
                State::Held { worker, .. } => {
                    (&mut held, format!("held by {}", context.name(worker)), Tone::Active)
                }
                State::Taken => (&mut held, "acknowledged".to_owned(), Tone::Muted),
            };
            *count += 1;
            if cells.len() < LISTED_MAX {
                let note = match job.deliveries {
                    0 => format!("({state})"),
                    delivery => format!("({state}, delivery {delivery})"),
                };
                let name = format!("{}:", job.event.name);
                let texts = [name.as_str(), note.as_str()];
                cells.push(keyed_cell(*REQUEST, &job.event.context.fields, texts).tone(tone));
            }
        }
        let card = counted(Card::new(), waiting, "waiting", Tone::Warning);
        counted(card, held, "in flight", Tone::Active).strip("jobs", cells)
    }

    pub(crate) fn new(index: usize) -> Self {
        Self {
            index,
            jobs: Jobs::default(),
            parked: VecDeque::new(),
            connections: Table::new(),
            is_probing: false,
            scans: Scans::default(),
            unrecorded: Table::new(),
        }
    }

    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a Named<QueueSettings> {
        &model(ctx).queues[self.index]
    }

    pub(crate) fn apply(&mut self, record: QueueRecord) {
        self.jobs.apply(record);
    }

    pub(crate) fn apply_scheduled(&mut self, number: u32, due: Time) {
        self.jobs.schedule(number, due);
    }

    fn schedule(&mut self, number: u32, due: Time, ctx: &mut Ctx<'_>) {
        self.scans.forget(number);
        _ = ctx.force_grouped(Step::Force, Record::Scheduled(number, due));
        self.apply_scheduled(number, due);
    }

    fn log(&mut self, record: QueueRecord, ctx: &mut Ctx<'_>) {
        if let Some(number) = record.job() {
            self.scans.forget(number);
        }
        self.jobs.apply(ctx.force_grouped(Step::Force, record).into_inner());
    }

    /// Restores the timers. A restart closes all connections.
    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let has_connections = self.model(ctx).settings.connection_timeout.is_some();
        for (number, job) in self.jobs.iter() {
            let wait = match job.state {
                State::Held { .. } if has_connections => {
                    self.scans.disconnect(number);
                    Duration::ZERO
                }
                State::Held { until, .. } | State::Delayed(until) => {
                    until.saturating_since(ctx.now())
                }
                State::Ready | State::Taken => continue,
            };
            ctx.set_timer(wait, Timer::JobDue(number));
        }
    }

    pub(crate) fn on_request(&mut self, to: ReplyTo, request: Request, ctx: &mut Ctx<'_>) {
        match request {
            Request::Produce(batch) => {
                count_direct(&batch, ctx);
                let jobs = batch.events.iter().filter(|it| it.kind != EventKind::SnapshotStart);
                jobs.for_each(|event| self.add(event, &batch, ctx));
                to.send(Response::Ok, ctx);
            }
            Request::Fetch(fetch) => self.on_fetch(to, fetch, ctx),
            Request::Settle(settle) => {
                self.settle(settle, ctx);
                to.send(Response::Ok, ctx);
            }
            _ => unreachable!("requests are routed by the model"),
        }
        self.dispatch(ctx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::JobDue(number) => self.on_job_due(number, ctx),
            Timer::RestoreJobs(worker) => self.on_scan(worker, ctx),
            Timer::PollDelayedJobs => self.poll_delayed_jobs(ctx),
            // A real pop may have begun just before the pause, so it gets a further period.
            Timer::AnswerPoll(0, node) if self.cannot_record(node, ctx) => {
                ctx.set_timer(LONG_POLL, Timer::AnswerPoll(1, node));
            }
            Timer::AnswerPoll(_, node) => {
                if let Some(index) = self.parked.iter().position(|(to, _)| to.node == node) {
                    let (to, _) = self.parked.remove(index).expect("the fetch is parked");
                    self.answer(to, List::new(), ctx);
                }
            }
            Timer::ProbeClients => self.probe_workers(ctx),
            _ => unreachable!("a queue sets no other timer"),
        }
        self.dispatch(ctx);
    }

    fn add(&mut self, event: &Shared<Event>, batch: &Produce, ctx: &mut Ctx<'_>) {
        let Named { name, settings } = self.model(ctx);
        let now = ctx.now();
        let fields = &event.context.fields;
        let key = settings.deduplication.map(|window| {
            let key = match settings.deduplicate_by.and_then(|field| fields.get(field)) {
                Some(value) => id_of(&value),
                None => {
                    let mut body = fields.clone();
                    body.remove(*REQUEST);
                    id_of(&(event.name, body))
                }
            };
            (key, now + window)
        });
        if let Some(first) = key.and_then(|(key, _)| self.jobs.sent_with(key, now)) {
            return ctx.emit_facts(None, |facts| {
                facts.emit_fields(qualified(*name, "deduplicated"), fields);
                if batch.is_direct {
                    event.report_committed(None, facts);
                }
                // A job of another name does other work, so this one is lost.
                if first.name == event.name {
                    facts.emit_custom(&Merged { id: event.id, into: first.id });
                }
            });
        }
        let group = match settings.order {
            JobOrder::Any | JobOrder::Arrival => None,
            JobOrder::Strict => Some(Scalar::Int(0)),
            JobOrder::PerGroup(field) => fields.get(field),
        };
        let delay = batch.delay.unwrap_or(settings.delay);
        let number = self.jobs.next_number();
        let is_directed = !delay.is_zero() && director::takes_delayed_job(number, now + delay, ctx);
        let due = if is_directed { UNTIL_CUE } else { now + delay };
        let state = if delay.is_zero() { State::Ready } else { State::Delayed(due) };
        let sent = Produce { events: List::from(vec![event.clone()]), ..*batch };
        self.log(QueueRecord::Added(Box::new(Addition { sent, state, group, key })), ctx);
        if !delay.is_zero() {
            reach(*name, Situation::Delayed, ctx);
            if batch.delay.is_some() && settings.rejects_delay(delay) {
                reach(*name, Situation::ExceededDelay, ctx);
            }
            let deferred = Deferred { id: event.id, delay: delay.as_nanos() };
            ctx.emit_facts(None, |facts| facts.emit_custom(&deferred));
            match settings.scheduler {
                _ if is_directed => {}
                Scheduler::Worker => self.schedule(number, now + delay, ctx),
                _ => ctx.set_timer(delay, Timer::JobDue(number)),
            }
        }
    }

    pub(crate) fn end_delay(&mut self, number: u32, ctx: &mut Ctx<'_>) {
        if self.jobs.get(number).is_some_and(|job| job.state == State::Delayed(UNTIL_CUE)) {
            self.log(QueueRecord::Moved(number, State::Ready), ctx);
            self.dispatch(ctx);
        }
    }

    fn on_fetch(&mut self, to: ReplyTo, fetch: Fetch, ctx: &mut Ctx<'_>) {
        match self.connections.get(&to.node) {
            Some(known) if to.id < known.fetch => {}
            Some(known) if to.id == known.fetch => {
                known.response.iter().for_each(|response| to.send(response.clone(), ctx));
                // Only the latest attempt accepts a response.
                for (parked, _) in
                    self.parked.iter_mut().filter(|(parked, _)| parked.node == to.node)
                {
                    parked.attempt = parked.attempt.max(to.attempt);
                }
            }
            _ => {
                let connection =
                    Connection { fetch: to.id, response: None, unreachable_since: None };
                self.connections.insert(to.node, connection);
                self.scan_if_new(to.node, fetch.boot, ctx);
                self.parked.retain(|(parked, _)| parked.node != to.node);
                self.parked.push_back((to, fetch));
                if !self.jobs.has_ready() {
                    ctx.set_timer(LONG_POLL, Timer::AnswerPoll(0, to.node));
                }
            }
        }
    }

    fn answer(&mut self, to: ReplyTo, jobs: List<DeliveredJob>, ctx: &mut Ctx<'_>) {
        let connection = self.connections.get_mut(&to.node).expect("the worker has fetched");
        assert_eq!(connection.fetch, to.id, "only a worker's latest fetch is answered");
        assert!(
            connection.response.is_none(),
            "a fetch has one response, however often it is sent"
        );
        to.send(connection.response.insert(Response::Jobs(jobs)).clone(), ctx);
    }

    /// Hands the ready jobs to the waiting workers.
    fn dispatch(&mut self, ctx: &mut Ctx<'_>) {
        assert!(self.parked.len() <= self.connections.len(), "a worker waits with one fetch");
        while self.jobs.has_ready()
            && let Some((to, Fetch { count, boot })) = self.parked.pop_front()
        {
            // The connection of a dead worker is closed, so it takes no job.
            let count = if ctx.probe(to.node) == Some(boot) { count.min(BATCH_MAX) } else { 0 };
            // A blocking pop takes one job, and a paused worker sends no further one.
            let count = if self.cannot_record(to.node, ctx) { count.min(1) } else { count };
            let jobs = (0..count).map_while(|_| self.deliver(to.node, boot, ctx)).collect();
            ctx.cancel_timer(Timer::AnswerPoll(0, to.node));
            self.answer(to, jobs, ctx);
        }
    }

    /// Returns whether a worker would have to record a delivery itself, but is paused.
    fn cannot_record(&self, worker: NodeId, ctx: &mut Ctx<'_>) -> bool {
        self.model(ctx).settings.restore_every.is_some() && ctx.liveness(worker) == Liveness::Paused
    }

    /// Starts the timers of a job that has become `Held`.
    fn watch(&mut self, number: u32, ctx: &mut Ctx<'_>) {
        let settings = &self.model(ctx).settings;
        ctx.set_timer(settings.visibility_timeout, Timer::JobDue(number));
        if settings.connection_timeout.is_some() && !std::mem::replace(&mut self.is_probing, true) {
            ctx.set_timer(PROBE_INTERVAL, Timer::ProbeClients);
        }
    }

    fn deliver(&mut self, worker: NodeId, boot: u16, ctx: &mut Ctx<'_>) -> Option<DeliveredJob> {
        let settings = &self.model(ctx).settings;
        let choices = self.jobs.ready().take(16).count();
        let is_random = settings.order == JobOrder::Any && choices > 1 && !ctx.is_scheduled();
        let index = if is_random { ctx.choose("job", Topic::NONE, choices as u64) } else { 0 };
        let number = self.jobs.ready().nth(index as usize)?;
        let is_ready = self.jobs.get(number).is_some_and(|job| job.state == State::Ready);
        assert!(is_ready, "a job is neither held nor delayed when it is delivered");
        let due = self.jobs.get(number).and_then(|job| job.due);
        let wait = due.map(|due| due.saturating_since(ctx.now())).filter(|wait| !wait.is_zero());
        let is_acknowledged = settings.acknowledges_on_delivery() && wait.is_none();
        let is_unrecorded = !is_acknowledged && self.cannot_record(worker, ctx);
        let state = if is_acknowledged || is_unrecorded {
            State::Taken
        } else {
            State::Held { worker, boot, until: ctx.now() + settings.visibility_timeout }
        };
        self.log(QueueRecord::Delivered(number, state), ctx);
        if is_unrecorded {
            self.unrecorded.insert(number, (worker, boot));
        } else if !is_acknowledged {
            self.watch(number, ctx);
        }
        let job = self.jobs.get(number).expect("a delivered job stays");
        if job.deliveries > 1 {
            reach(self.model(ctx).name, Situation::Redelivered, ctx);
        }
        let receipt = Receipt { job: number, delivery: job.deliveries };
        Some(DeliveredJob { receipt, event: job.event.clone(), wait, is_unrecorded })
    }

    /// Returns whether a report counts. As a rule, only the latest delivery's does.
    fn accepts(&self, receipt: Receipt, progress: Progress, ctx: &Ctx<'_>) -> bool {
        let Some(job) = self.jobs.get(receipt.job) else { return false };
        let settings = &self.model(ctx).settings;
        let is_done =
            matches!(progress, Progress::Done) && model(ctx).version.has(Correction::QueueProducts);
        let is_redis = settings.restore_every.is_some();
        match job.state {
            // Kombu's tag survives a restore, so any delivery acknowledges the current one.
            State::Held { .. } if is_done && is_redis => true,
            // Kombu leaves a restored job in its list, and RabbitMQ's tags end with their channel.
            State::Ready if is_done && (is_redis || settings.connection_timeout.is_some()) => false,
            _ => job.deliveries == receipt.delivery,
        }
    }

    fn settle(&mut self, Settle(receipt, progress): Settle, ctx: &mut Ctx<'_>) {
        let Named { name, settings } = self.model(ctx);
        let number = receipt.job;
        let Some(job) = self.jobs.get(number).filter(|_| self.accepts(receipt, progress, ctx))
        else {
            return;
        };
        let topic = topic_of(&job.event.context.fields);
        // Any later report makes a `Received` that it has overtaken obsolete.
        let receiver = self.unrecorded.remove(&number);
        match (progress, job.state) {
            (Progress::Received | Progress::Extended, State::Taken) => {
                let Some((worker, boot)) = receiver else { return };
                let until = ctx.now() + settings.visibility_timeout;
                self.log(QueueRecord::Moved(number, State::Held { worker, boot, until }), ctx);
                self.watch(number, ctx);
            }
            (Progress::Requeued, State::Held { .. }) => {
                self.requeue(number, Backoff::Now, RequeueCause::GivenBack, ctx);
            }
            (Progress::Started, State::Held { .. }) => {
                self.log(QueueRecord::Moved(number, State::Taken), ctx);
                ctx.cancel_timer(Timer::JobDue(number));
            }
            (Progress::Extended, State::Held { worker, boot, .. }) => {
                let until = ctx.now() + settings.visibility_timeout;
                self.log(QueueRecord::Moved(number, State::Held { worker, boot, until }), ctx);
                ctx.set_timer(settings.visibility_timeout, Timer::JobDue(number));
            }
            (Progress::Done, State::Held { .. } | State::Taken | State::Ready) => {
                let label = qualified(*name, "duplicated").as_str();
                if job.attempts == 1 && director::chance(label, topic, settings.duplicates, ctx) {
                    self.report("duplicated", number, ctx);
                    self.note_requeue(number, RequeueCause::Duplicate, ctx);
                    self.log(QueueRecord::Moved(number, State::Ready), ctx);
                } else {
                    self.log(QueueRecord::Removed(number), ctx);
                }
                ctx.cancel_timer(Timer::JobDue(number));
            }
            (Progress::Failed, State::Held { .. } | State::Taken) => {
                let backoff = match settings.retry {
                    Some(retry) => retry.after(job.attempts.max(1)),
                    None if job.state == State::Taken => Backoff::GiveUp,
                    None => return,
                };
                self.requeue(number, backoff, RequeueCause::Failure, ctx);
            }
            (Progress::Returned, State::Held { .. } | State::Taken) => {
                self.note_requeue(number, RequeueCause::GivenBack, ctx);
                self.log(QueueRecord::Returned(number), ctx);
                ctx.cancel_timer(Timer::JobDue(number));
            }
            _ => {}
        }
    }

    fn report(&self, verb: &str, number: u32, ctx: &mut Ctx<'_>) {
        let name = qualified(self.model(ctx).name, verb);
        let job = self.jobs.get(number).expect("the job exists");
        ctx.emit_facts(None, |facts| facts.emit_fields(name, &job.event.context.fields));
    }

    /// A job that was acknowledged early is the business of its worker alone.
    pub(crate) fn backlog(&self) -> Backlog {
        let of_job = |(_, job): (u32, &jobs::Job)| match job.state {
            State::Delayed(due) if due == UNTIL_CUE => Backlog::None,
            State::Ready | State::Delayed(_) => Backlog::Undelivered,
            State::Held { .. } => Backlog::Unfinished,
            State::Taken => Backlog::None,
        };
        self.jobs.iter().map(of_job).max().unwrap_or_default()
    }

    /// Reports the jobs that a longer run would deliver again.
    pub(crate) fn final_facts(&self, facts: &mut Facts) {
        for (number, job) in self.jobs.iter() {
            if self.jobs.awaits_timer(job) || self.scans.awaits_poll(number) {
                facts.emit_custom(&AwaitsRetry { id: job.event.id });
            }
        }
    }
}
