//! Runs a handler: one action at a time, suspended while it waits for a response.
//!
//! ```text
//!   started ──▶ action ──▶ action ──▶ … ──▶ end ──▶ succeeded
//!                 ├─ known `once_per` key ────────▶ the stored result
//!                 └─ refusal │ timeout ──▶ on_failure ──▶ refused │ failed, unless it replies
//! ```
//!
//! The outcome goes to the caller or the consumer once, at `Reply` or at the end.

mod requests;
mod unwinding;

use super::{
    Origin, Service, Waiter, dual_writes::Obligations, emit, item_uses::ItemUses,
    leases::schedule_renewal, notes,
};
use crate::{
    base::symbol::LOG_POSITION,
    engine::{api::context::Delay, observe::work::Work},
    protocols::system::{
        components::{
            Ctx, STEPS_PER_ACTION,
            counting::{end_input, perform_control},
            database::run_local,
            director::Parked,
            model,
        },
        model::{
            Handler, Instruction, InstructionKind, StatementRole,
            control::{Frames, Moment},
            messages::{Response, Timer, database::Committed},
            route::Route,
            values::{
                Context, REQUEST, ROWS, Reason, SQLSTATE, Shared, id_of, qualified, topic_of,
            },
        },
        prelude::*,
    },
    vocabulary::system::Consumed,
};
use serde::Serialize;

/// The list of actions that a handler is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Phase {
    Actions,
    OnFailure(Reason),
    DeadLetter,
}

/// One execution of a handler.
#[derive(Clone, Serialize)]
pub(super) struct Task {
    /// An index into the service's handlers.
    pub(super) handler: usize,
    pub(super) context: Context,
    /// `None` once it has the outcome.
    pub(super) origin: Option<Origin>,
    pub(super) phase: Phase,
    /// The index of the current action.
    pub(super) next: usize,
    /// The result of the last transaction, if it wrote something.
    pub(super) committed: Option<Shared<Committed>>,
    #[serde(rename = "announced")]
    pub(super) obligations: Obligations,
    /// The time of the last cache miss.
    missed_at: Option<Time>,
    /// The leases to renew: the lease service, its route, and the fields of the grant.
    pub(super) leases: List<(usize, Route, Fields)>,
    /// Whether any action may have changed something.
    pub(super) has_effects: bool,
    #[serde(skip_serializing_if = "Frames::is_empty")]
    pub(super) frames: Frames,
    /// The session of its current statement or open transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) session: Option<u64>,
    /// The failure that continues once the transaction has rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    unwinding: Option<Reason>,
    /// The sagas that it has started. A retry gets the same commit again from its `once_per` key.
    #[serde(skip_serializing)]
    pub(super) sagas: List<u64>,
    /// The request's fields that a query without rows has removed, each with the query's row.
    #[serde(skip_serializing)]
    pub(super) erased: Vec<(Symbol, usize)>,
}

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "handler {} at action {} {:?}", self.handler, self.next, self.context)
    }
}

impl Task {
    pub(super) fn new(handler: usize, context: Context, origin: Origin) -> Self {
        Self {
            handler,
            obligations: Obligations::new(context.intent),
            context,
            origin: Some(origin),
            phase: Phase::Actions,
            next: 0,
            committed: None,
            missed_at: None,
            leases: List::new(),
            has_effects: false,
            frames: Frames::default(),
            session: None,
            unwinding: None,
            sagas: List::new(),
            erased: Vec::new(),
        }
    }

    /// Leaves a transaction that has ended with this response. One that finds its own `once_per`
    /// key ends before its commit.
    fn end_statement(&mut self, role: &StatementRole, response: &Response) {
        let has_failed = matches!(response, Response::Refused(_) | Response::Failed(_));
        match role {
            StatementRole::Autocommit => self.session = None,
            _ if self.session.is_none() && !has_failed => {
                self.frames.leave_transaction(&mut self.next);
            }
            _ => {}
        }
    }

    /// Returns the list of actions that the handler is in.
    pub(super) fn list<'a>(&self, handler: &'a Handler) -> &'a [Instruction] {
        match self.phase {
            Phase::Actions => &handler.actions,
            Phase::OnFailure(_) => &handler.on_failure,
            Phase::DeadLetter => &handler.dead_letter,
        }
    }
}

/// The state of a handler after an action has begun or ended.
enum Flow {
    Next,
    /// The next action has been selected.
    Jumped,
    Suspended,
    Failed(Reason),
    /// The handler ends here with this outcome.
    Stop(Result<(), Reason>),
}

impl Service {
    pub(super) fn start(&mut self, mut task: Task, ctx: &mut Ctx<'_>) {
        task.obligations.started_at = ctx.true_time();
        if task.phase == Phase::Actions {
            forget_reason(&mut task.context, ctx);
            let name = self.model(ctx).handlers[task.handler].name;
            emit(qualified(name, "started"), &task.context.fields, ctx);
            self.count_start(name, ctx);
        }
        if let Some(Origin::Job(fetcher, receipt, _)) = task.origin {
            self.start_job(fetcher, receipt, ctx);
        }
        let id = self.client.next_id();
        let handler = &self.model(ctx).handlers[task.handler];
        ctx.note(|| notes::started(id, &task, handler));
        self.note_delivery(id, &task, ctx);
        notes::plan(id, task.list(handler), ctx);
        if ctx.is_scheduled() && self.hold_start(id, &task, ctx) {
            self.tasks.insert(id, task);
        } else {
            self.run(id, task, None, ctx);
        }
    }

    /// Gives a handler the response to its action, unless a schedule holds it.
    pub(super) fn resume(&mut self, id: u64, response: Response, ctx: &mut Ctx<'_>) {
        if !ctx.is_scheduled() {
            return self.resume_at_once(id, response, ctx);
        }
        let Some(task) = self.tasks.get(&id) else { return };
        notes::respond(id, 0, &response, &task.context.fields, ctx);
        let digest = id_of(&(task.next, &response));
        let has_committed = matches!(response, Response::Committed(_));
        if let Some(input) =
            self.hold_answer(id, Parked::Response(response), digest, has_committed, ctx)
        {
            self.proceed(id, input, ctx);
        }
    }

    pub(super) fn resume_at_once(&mut self, id: u64, response: Response, ctx: &mut Ctx<'_>) {
        if let Some(task) = self.tasks.remove(&id) {
            notes::respond(id, 0, &response, &task.context.fields, ctx);
            self.run(id, task, Some(response), ctx);
        }
    }

    /// Runs actions until the handler must wait or has ended.
    pub(super) fn run(
        &mut self,
        id: u64,
        mut task: Task,
        mut response: Option<Response>,
        ctx: &mut Ctx<'_>,
    ) {
        let handler = &self.model(ctx).handlers[task.handler];
        let outcome = loop {
            if !ctx.spend(STEPS_PER_ACTION) {
                self.tasks.insert(id, task);
                return;
            }
            if response.is_none() {
                task.review_dual_writes(handler, ctx);
            }
            let flow = match (task.list(handler).get(task.next), response.take()) {
                (None, _) => Flow::Stop(if let Phase::OnFailure(reason) = task.phase {
                    Err(reason)
                } else {
                    Ok(())
                }),
                (Some(instruction), None) => self.begin(id, &mut task, instruction, ctx),
                (Some(instruction), Some(response)) => match task.unwinding.take() {
                    Some(reason) => Flow::Failed(reason),
                    None => self.complete(id, &mut task, instruction, response, ctx),
                },
            };
            let flow = if let Flow::Failed(reason) = flow {
                self.unwind(id, &mut task, reason, ctx)
            } else {
                flow
            };
            match (flow, task.phase) {
                (Flow::Jumped, _) => {}
                (Flow::Next, _) => task.next += 1,
                (Flow::Suspended, _) => {
                    let rest = task.list(handler).get(task.next + 1..);
                    notes::plan(id, rest.unwrap_or_default(), ctx);
                    self.tasks.insert(id, task);
                    return;
                }
                (Flow::Failed(reason), Phase::Actions) => {
                    task.context.set_reason(reason);
                    (task.phase, task.next) = (Phase::OnFailure(reason), 0);
                }
                (Flow::Failed(later), Phase::OnFailure(first)) => {
                    break Err(if later.is_transient() { later } else { first });
                }
                (Flow::Failed(reason), Phase::DeadLetter) => break Err(reason),
                (Flow::Stop(outcome), _) => break outcome,
            }
        };
        assert!(task.session.is_none(), "a handler leaves no transaction open");
        ctx.step_at(handler.end_step);
        if let Some(uses) = ItemUses::of(id, ctx) {
            uses.end();
        }
        if ctx.is_scheduled() {
            Self::note_end(id, ctx);
        }
        if let Err(Reason::Refusal(_)) = outcome {
            ctx.note(|| Work::Refused { task: id });
        }
        ctx.note(|| Work::Ended { task: id, failure: outcome.err().map(Reason::as_str) });
        self.conclude(&mut task, outcome, ctx);
    }

    /// Passes the outcome to the handler's origin, unless it already has one.
    pub(super) fn conclude(
        &mut self,
        task: &mut Task,
        outcome: Result<(), Reason>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(origin) = task.origin.take() else { return };
        let (verb, response) = match outcome {
            Ok(()) if task.phase == Phase::DeadLetter => ("dead_lettered", Response::Ok),
            Ok(()) => ("succeeded", Response::Done(task.context.clone())),
            Err(reason) if !reason.is_transient() => ("refused", Response::Refused(reason)),
            Err(reason) if task.has_effects => ("failed", Response::Failed(reason)),
            Err(reason) => ("failed", Response::Rejected(reason)),
        };
        let fields = task.context.fields.clone();
        let fields = if let Err(reason) = outcome { reason.added_to(fields) } else { fields };
        let handler = self.model(ctx).handlers[task.handler].name;
        ctx.emit_facts(None, |facts| {
            facts.emit_fields(qualified(handler, verb), &fields);
            if outcome.is_ok() {
                task.report_success(handler, origin, facts);
            }
        });
        task.count_outcome(handler, outcome, ctx);
        let service = self.model(ctx);
        let has_failed = outcome.is_err_and(Reason::is_transient);
        // Without a dead-letter topic, an event that is given up is lost.
        let is_dropped = task.phase == Phase::DeadLetter
            && service.handlers[task.handler].dead_letter.is_empty();
        let consumed = match origin {
            Origin::Event(.., id) | Origin::Webhook(_, id) => {
                Some(Consumed { consumer: service.name, id })
            }
            Origin::Job(fetcher, _, id) => {
                Some(Consumed { consumer: self.queue_of(fetcher, ctx).name, id })
            }
            Origin::Request(_) | Origin::Timer => None,
        };
        if let Some(consumed) = consumed.filter(|_| !has_failed && !is_dropped) {
            ctx.emit_facts(None, |facts| facts.emit_custom(&consumed));
            end_input(handler, ctx);
        }
        match origin {
            Origin::Request(to) | Origin::Webhook(to, _) => to.send(response, ctx),
            Origin::Event(consumer, delivery, id) => {
                self.end_delivery((consumer, delivery, id), has_failed, ctx);
            }
            Origin::Job(fetcher, receipt, _) => self.end_job(fetcher, receipt, has_failed, ctx),
            Origin::Timer => {}
        }
    }

    fn begin(
        &mut self,
        id: u64,
        task: &mut Task,
        instruction: &Instruction,
        ctx: &mut Ctx<'_>,
    ) -> Flow {
        if instruction.kind.is_written() {
            ctx.step_at(instruction.step);
        }
        notes::reach(id, instruction, ctx);
        task.count_uses(instruction, ctx);
        let topic = topic_of(&task.context.fields);
        match instruction.kind {
            InstructionKind::Local(ref op) => {
                return run_local(op, &mut task.context.fields)
                    .map_or_else(Flow::Failed, |()| Flow::Next);
            }
            InstructionKind::Control(ref control) => {
                let moment = Moment::new(self.client.next_id(), ctx);
                let Task { frames, next, context, .. } = task;
                return perform_control(frames, control, next, &mut context.fields, moment, ctx)
                    .map_or_else(Flow::Failed, |()| Flow::Next);
            }
            InstructionKind::Statement(ref statement) => {
                task.committed = None;
                if let Err(reason) = self.send_statement(id, task, statement, ctx) {
                    return Flow::Failed(reason);
                }
            }
            InstructionKind::Emit(name) => {
                emit(name, &task.context.fields, ctx);
                return Flow::Next;
            }
            InstructionKind::Reply => {
                task.promise_reply(&self.model(ctx).handlers[task.handler], ctx);
                self.conclude(task, Ok(()), ctx);
                return Flow::Next;
            }
            InstructionKind::Program(index) => self.start_program(id, task, index, ctx),
            InstructionKind::Compute(ref time) => {
                let delay = ctx.delay("compute", topic, time);
                let action = || notes::compute(&task.context.fields);
                ctx.note(|| Work::Began { task: id, slot: 0, call: 0, action: action() });
                ctx.set_timer(delay, Timer::Compute(id));
                if ctx.is_scheduled() {
                    let (Delay::Exactly(time) | Delay::Between(_, time)) = delay;
                    Self::expect_computation(id, time, ctx);
                }
            }
            _ => {
                let (route, request) = self.request(task, instruction, ctx);
                if let Some(uses) = ItemUses::of(id, ctx) {
                    uses.add_request(route, &request);
                }
                let model = model(ctx);
                let call = self.client.peek_id();
                let fields = &task.context.fields;
                let action =
                    || notes::request(Some(&instruction.kind), (route, &request), fields, model);
                ctx.note(|| Work::Began { task: id, slot: 0, call, action: action() });
                super::access_log::begin_action(id, 0, action, ctx);
                if let Err(reason) = self.client.call(Waiter::Task(id), route, request, topic, ctx)
                {
                    ctx.note(|| Work::Answered {
                        task: id,
                        slot: 0,
                        answer: notes::failure(reason),
                    });
                    return Flow::Failed(reason);
                }
            }
        }
        Flow::Suspended
    }

    fn complete(
        &mut self,
        id: u64,
        task: &mut Task,
        instruction @ Instruction { kind, .. }: &Instruction,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) -> Flow {
        use InstructionKind as Kind;
        task.has_effects |= match kind {
            Kind::Transaction { .. } => {
                matches!(response, Response::Committed(_) | Response::Failed(_))
            }
            Kind::Statement(_) => {
                matches!(response, Response::Committed(_) | Response::Failed(Reason::Timeout))
            }
            _ => matches!(kind, Kind::Call(_) | Kind::Publish { .. }),
        };
        task.count_response(instruction, &response, ctx);
        if let Kind::Statement(statement) = kind {
            task.end_statement(&statement.role, &response);
        }
        task.settle_dual_writes(task.list(&self.model(ctx).handlers[task.handler]), &response, ctx);
        match (kind, response) {
            (Kind::CacheGet { on_miss, .. }, Response::Done(hit)) => {
                task.context.fields = hit.fields;
                task.next += on_miss;
            }
            (Kind::CacheGet { .. }, Response::Miss(at)) => task.missed_at = Some(at),
            (Kind::CacheGet { .. }, Response::Failed(_)) => {}
            (Kind::Remote(.., action), Response::Failed(_)) if action.is_best_effort() => {}
            (_, Response::Refused(reason) | Response::Failed(reason)) => {
                return Flow::Failed(reason);
            }
            (_, Response::Duplicate(stored)) => {
                emit(
                    qualified(self.model(ctx).handlers[task.handler].name, "duplicate"),
                    &task.context.fields,
                    ctx,
                );
                return Flow::Stop(stored.map(|result| task.context.absorb(&result)));
            }
            (_, Response::Committed(committed)) => {
                task.context = committed.context.clone();
                self.start_sagas(task, &committed, ctx);
                task.committed = Some(committed);
            }
            (Kind::Transaction { .. } | Kind::Statement(_), Response::Done(context)) => {
                (task.context, task.committed) = (context, None);
            }
            (Kind::Call(_), Response::Done(mut result)) => {
                forget_outcomes(&mut result, ctx);
                task.context.absorb(&result);
            }
            (Kind::Query(..), Response::Done(mut result)) => {
                result.fields.remove(*REQUEST);
                result.fields.remove(*LOG_POSITION);
                task.context.fields.overlay(&result.fields);
            }
            (&Kind::Acquire(service, route), Response::Done(grant)) => {
                task.context.fields = grant.fields.clone();
                if model(ctx).leases[service].settings.renew {
                    task.leases.push((service, route, grant.fields));
                    schedule_renewal(id, task, ctx);
                }
            }
            _ => {}
        }
        Flow::Next
    }
}

/// Keeps the `reason` of one handler's failure out of other handlers, unless they need it.
pub(super) fn forget_reason(context: &mut Context, ctx: &Ctx<'_>) {
    if !model(ctx).reads_reason {
        context.clear_reason();
    }
}

/// Removes the fields of a call's result that describe the callee's own actions.
pub(super) fn forget_outcomes(result: &mut Context, ctx: &Ctx<'_>) {
    forget_reason(result, ctx);
    if !model(ctx).schema_tables.is_empty() {
        result.fields.remove(*ROWS);
        result.fields.remove(*SQLSTATE);
    }
}
