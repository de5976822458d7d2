//! A service instance: admits requests, events, jobs and ticks to a pool of workers.
//!
//! ```text
//!   Call ───────┐                 ┌─ worker: a handler's actions, one at a time   (`actions.rs`)
//!   event ──────┼──▶ queue ──▶────┤                                               (`events.rs`)
//!   job ────────┤                 │                                               (`jobs.rs`)
//!   Tick ───────┘   full: reject  └─ sagas run beside the workers                 (`sagas.rs`)
//! ```
//!
//! An instance stores nothing but its boot count. A crash loses its running handlers: callers retry,
//! events are delivered again, and sagas are resumed from the database.

mod access_log;
mod actions;
mod card;
mod connections;
mod dual_writes;
mod events;
mod execution_counts;
mod holds;
mod item_uses;
mod jobs;
mod leases;
mod notes;
mod process;
mod program;
mod sagas;

use super::{
    Ctx,
    client::Client,
    consumer::{Consumer, Delivery},
    counting::count_handler,
    director,
    external::webhook_id,
    model,
};
use crate::{
    base::{table::PagedMap, text::plural::plural},
    engine::{api::protocol::CircuitState, network::tcp::Connection},
    protocols::system::{
        mechanisms::saga_plan::SagaCall,
        model::{
            Handler, Model, OperationKind, ServiceModel,
            messages::{Invocation, ReplyTo, Response, Timer, queue::Receipt},
            values::{Context, Reason, id_of, qualified},
        },
        prelude::*,
        settings::Trigger,
    },
    vocabulary::blueprint::coverage::Observation,
};
use actions::Task;
use connections::Connections;
use process::Process;
pub(super) use program::{Input as ProgramInput, application_members, change_timer, intern};
use sagas::RunningSaga;
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};

/// The work that waits for a response.
#[derive(Clone, Copy, Debug, Serialize)]
enum Waiter {
    Task(u64),
    /// The saga, its epoch, and its call.
    SagaCall(u64, u32, SagaCall),
    /// The saga and its epoch.
    SagaProgress(u64, u32),
    SagaClaim,
    /// An index into `consumers`.
    Poll(u16),
    Ignored,
    /// The id that the user's program gave its request.
    Program(u64),
    /// An index into `fetchers`.
    Fetch(u16),
    Settle,
}

/// The party that waits for a handler's outcome.
#[derive(Clone, Copy, Debug, Serialize)]
enum Origin {
    Request(ReplyTo),
    /// An index into `consumers`, the delivery, and the event's id.
    Event(u16, Delivery, u64),
    Timer,
    /// An index into `fetchers`, the delivery, and the job's id.
    Job(u16, Receipt, u64),
    /// The provider, and the webhook's id.
    Webhook(ReplyTo, u64),
}

/// The state of a service instance.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Service {
    index: usize,
    /// The handlers that hold a worker and wait for a response or a timer.
    tasks: PagedMap<u64, Task>,
    /// The handlers that wait for a worker.
    queue: VecDeque<Task>,
    sagas: BTreeMap<u64, RunningSaga>,
    consumers: Vec<Consumer>,
    client: Client<Waiter>,
    #[serde(skip_serializing_if = "Connections::is_unused")]
    connections: Connections,
    /// `None` until the first `Program` action.
    program: Option<Box<program::ProgramHost>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fetchers: Vec<jobs::Fetcher>,
    #[serde(skip_serializing_if = "Process::is_initial")]
    process: Process,
}

fn emit(name: Symbol, fields: &Fields, ctx: &mut Ctx<'_>) {
    ctx.emit_facts(None, |facts| facts.emit_fields(name, fields));
}

impl Service {
    pub(crate) fn new(index: usize, model: &Model) -> Self {
        let subscriptions = model.subscriptions.iter().zip(0..);
        let own = subscriptions
            .filter(|(subscription, _)| subscription.consumer == model.services[index].name);
        let consumers =
            own.map(|(it, index)| Consumer::new(index, model.topic(it.topic).settings.partitions));
        Self {
            index,
            tasks: PagedMap::new(),
            queue: VecDeque::new(),
            sagas: BTreeMap::new(),
            consumers: consumers.collect(),
            client: Client::default(),
            connections: Connections::default(),
            program: None,
            fetchers: vec![jobs::Fetcher::default(); model.services[index].queues.len()],
            process: Process::default(),
        }
    }

    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a ServiceModel {
        &model(ctx).services[self.index]
    }

    pub(crate) fn apply_boot(&mut self, count: u32) {
        self.client.apply_boot(count);
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        director::board(ctx).into_iter().for_each(|board| board.forget(me));
        self.client.on_boot(ctx);
        self.select_version(ctx);
        (0..self.consumers.len() as u16).for_each(|consumer| self.poll(consumer, ctx));
        (0..self.model(ctx).handlers.len() as u16)
            .for_each(|handler| self.schedule_tick(handler, ctx));
        self.schedule_claim(ctx);
        self.report_pool_crash(ctx);
        self.fetch_jobs(ctx);
        self.start_boot_handlers(ctx);
    }

    pub(crate) fn on_call(&mut self, to: ReplyTo, call: Invocation, ctx: &mut Ctx<'_>) {
        let OperationKind::Handler(handler) = model(ctx).operation(call.operation).kind else {
            unreachable!("requests are routed by the model")
        };
        let service = self.model(ctx);
        let version = self.process.version;
        let is_called = |it: &Handler| it.name == call.operation && it.is_in(version);
        let handler = match service.handlers[handler].is_in(version) {
            true => handler,
            false => service
                .handlers
                .iter()
                .position(is_called)
                .expect("each version has a handler of this name"),
        };
        let mut context = call.context;
        context.intent = id_of(&context.fields);
        let origin = webhook_id(to.node, &context.fields, model(ctx))
            .map_or(Origin::Request(to), |id| Origin::Webhook(to, id));
        self.admit(Task::new(handler, context, origin), ctx);
        self.start_tasks(ctx);
    }

    /// Queues a request or a tick, unless the queue is full or the instance is stopping.
    fn admit(&mut self, task: Task, ctx: &mut Ctx<'_>) {
        let ServiceModel { settings, handlers, .. } = self.model(ctx);
        let capacity = settings.workers as usize + settings.queue as usize;
        let is_stopping = self.process.is_stopping();
        if self.tasks.len() + self.queue.len() < capacity && !is_stopping {
            return self.queue.push_back(task);
        }
        emit(qualified(handlers[task.handler].name, "rejected"), &task.context.fields, ctx);
        count_handler(handlers[task.handler].name, Observation::Rejected, "", ctx);
        if let Some(Origin::Request(to) | Origin::Webhook(to, _)) = task.origin {
            let reason = if is_stopping { Reason::Unavailable } else { Reason::Overloaded };
            to.send(Response::Rejected(reason), ctx);
        }
    }

    /// Gives free workers to the queued handlers, and queued inputs to the user's program.
    fn start_tasks(&mut self, ctx: &mut Ctx<'_>) {
        let workers = self.model(ctx).settings.workers as usize;
        loop {
            assert!(self.tasks.len() <= workers, "each running handler holds a worker");
            if self.tasks.len() < workers
                && let Some(task) = self.queue.pop_front()
            {
                self.start(task, ctx);
            } else if !self.advance_program(ctx) {
                break;
            }
        }
        self.report_busy(ctx);
        self.fetch_jobs(ctx);
        self.exit_if_drained(ctx);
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
        if let Some((waiter, response)) = self.client.on_response(from, id, response, ctx) {
            self.wake(waiter, response, ctx);
            self.start_tasks(ctx);
        }
    }

    fn wake(&mut self, waiter: Waiter, response: Response, ctx: &mut Ctx<'_>) {
        match waiter {
            Waiter::Task(id) => self.resume(id, response, ctx),
            Waiter::SagaCall(id, epoch, call) => {
                director::expect_work(Duration::ZERO, ctx);
                self.on_saga_response(id, epoch, call, &response, ctx);
            }
            Waiter::SagaProgress(id, epoch) => self.on_progress_stored(id, epoch, &response, ctx),
            Waiter::SagaClaim => self.on_claimed(response, ctx),
            Waiter::Poll(consumer) => self.on_polled(consumer, response, ctx),
            Waiter::Program(id) => self.on_program_response(id, &response, ctx),
            Waiter::Fetch(fetcher) => self.on_fetched(fetcher, response, ctx),
            Waiter::Settle | Waiter::Ignored => {}
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Call(timer) => {
                if let Some((waiter, response)) = self.client.on_timer(timer, ctx) {
                    self.wake(waiter, response, ctx);
                }
            }
            Timer::Compute(task) => self.resume(task, Response::Ok, ctx),
            Timer::ResendStatement(session) => self.resend_statement(session, ctx),
            Timer::ResendRedis(connection) => self.resend_to_redis(connection, ctx),
            Timer::Sleep(id) => self.on_sleep_elapsed(id),
            Timer::RenewLease(task) => self.renew_leases(task, ctx),
            Timer::Tick(handler) => self.on_tick(handler, ctx),
            Timer::Poll(consumer) => self.poll(consumer, ctx),
            Timer::CommitOffsets(consumer) => self.commit_offsets(consumer, ctx),
            Timer::Redeliver(consumer, partition) => self.redeliver(consumer, partition, ctx),
            Timer::ClaimSagas => self.claim_sagas(ctx),
            Timer::RepeatSagaCall(id, call) => self.send_saga_call(id, call.into(), ctx),
            Timer::PollLimit(consumer, _) => self.on_poll_limit(consumer, ctx),
            Timer::ExtendJobs(fetcher) => self.extend_jobs(fetcher, ctx),
            Timer::StartJob(fetcher, receipt) => self.on_job_due(fetcher, receipt, ctx),
            Timer::Terminate => self.terminate(ctx),
            Timer::DrainTimeout => self.on_drain_timeout(ctx),
            Timer::Crash => return self.crash(ctx),
            Timer::Exit => return self.exit(ctx),
            _ => unreachable!("a service sets no other timer"),
        }
        self.start_tasks(ctx);
    }

    /// Sets a timer handler's timer to the next multiple of its period, on this node's clock.
    fn schedule_tick(&self, handler: u16, ctx: &mut Ctx<'_>) {
        let model = &self.model(ctx).handlers[usize::from(handler)];
        let (&Trigger::Timer { every, until, .. }, true) =
            (&model.trigger, model.is_in(self.process.version) && !ctx.is_scheduled())
        else {
            return;
        };
        let now = ctx.now();
        let wait = every - ticks_at(now, every, ctx).1;
        if until.is_none_or(|until| now + wait <= ctx.clock_origin() + until) {
            ctx.set_timer(wait, Timer::Tick(handler));
        }
    }

    fn on_tick(&mut self, handler: u16, ctx: &mut Ctx<'_>) {
        let Trigger::Timer { every, .. } = self.model(ctx).handlers[usize::from(handler)].trigger
        else {
            return;
        };
        let tick = ticks_at(ctx.now(), every, ctx).0;
        self.admit_tick(handler.into(), tick, ctx);
        self.schedule_tick(handler, ctx);
    }

    fn admit_tick(&mut self, handler: usize, tick: i64, ctx: &mut Ctx<'_>) {
        let Trigger::Timer { fields, .. } = &self.model(ctx).handlers[handler].trigger else {
            unreachable!("only a timer ticks")
        };
        let fields = Fields::from_iter(fields.0.clone()).with("tick".into(), Scalar::Int(tick));
        let mut context = Context::from(fields);
        context.intent = id_of(&(ctx.me(), &context.fields));
        self.admit(Task::new(handler, context, Origin::Timer), ctx);
    }

    pub(crate) fn waiting(&self) -> Option<String> {
        let handlers = self.tasks.len() + self.queue.len();
        let sagas = self.sagas.len();
        let events: usize = self.consumers.iter().map(Consumer::buffered).sum();
        let counts =
            [(handlers, "running handler"), (sagas, "open saga"), (events, "unhandled event")];
        let open: Vec<String> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| plural(count, what))
            .collect();
        (!open.is_empty()).then(|| open.join(", "))
    }

    pub(crate) fn final_facts(&self, facts: &mut Facts) {
        self.tasks.values().for_each(|task| task.obligations.final_facts(facts));
    }

    pub(crate) fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        self.client.breakers()
    }
}

/// Returns the number of a periodic timer's latest tick, and the time since. Tick 0 is at the clock
/// origin, so a clock that is behind it has negative ticks.
fn ticks_at(now: Time, every: Duration, ctx: &Ctx<'_>) -> (i64, Duration) {
    let elapsed = i128::from(now.as_nanos()) - i128::from(ctx.clock_origin().as_nanos());
    let every = i128::from(every.as_nanos());
    (elapsed.div_euclid(every) as i64, Duration::from_nanos(elapsed.rem_euclid(every) as u64))
}
