//! A service's part in a schedule: it holds executions, and continues them at the director's cue.
//!
//! ```text
//!   start │ answer ──at a point of the schedule──▶ parked ──Cue──▶ the execution continues
//! ```
//!
//! An execution is held after it has received an answer and before it sees it. So it has no request
//! in flight that could time out, and a program needs no support for holds.

use super::{Origin, Service, access_log, actions::Task};
use crate::{
    engine::observe::work::{HoldPoint, Work},
    protocols::system::{
        components::{
            Ctx,
            director::{Backlog, Board, Parked, State, board, expect_work},
            model,
        },
        model::{
            Component, InstructionKind, Model,
            messages::{Cue, Timer},
            route::Pick,
        },
        prelude::*,
        settings::Trigger,
    },
};

/// The longest hold, where no timeout is shorter.
const HOLD_MAX: Duration = Duration::from_secs(30);
/// The time that a process takes to start again after a schedule's crash.
const DOWNTIME: Duration = Duration::from_millis(100);

impl Service {
    /// Registers a new execution. Returns whether it must wait.
    pub(super) fn hold_start(&self, id: u64, task: &Task, ctx: &mut Ctx<'_>) -> bool {
        let state = match task.origin {
            Some(Origin::Event(..) | Origin::Job(..) | Origin::Webhook(..)) => State::AwaitingTurn,
            _ => State::Running,
        };
        self.register(id, task, state, ctx);
        self.park_if_held(id, Some(task), Parked::Start, false, ctx).is_none()
    }

    pub(super) fn register(&self, id: u64, task: &Task, state: State, ctx: &mut Ctx<'_>) {
        let handler = self.model(ctx).handlers[task.handler].name;
        let me = ctx.me();
        let now = ctx.true_time();
        ctx.run_state::<Board>().add(me, id, handler, state, now);
        access_log::begin_execution(id, ctx);
    }

    /// Counts an answer for an execution. Returns it, unless the execution must wait.
    pub(super) fn hold_answer(
        &self,
        id: u64,
        answer: Parked,
        digest: u64,
        has_committed: bool,
        ctx: &mut Ctx<'_>,
    ) -> Option<Parked> {
        let me = ctx.me();
        let now = ctx.true_time();
        ctx.run_state::<Board>().count_answer((me, id), digest, has_committed, now);
        self.park_if_held(id, self.tasks.get(&id), answer, has_committed, ctx)
    }

    fn park_if_held(
        &self,
        id: u64,
        task: Option<&Task>,
        input: Parked,
        follows_commit: bool,
        ctx: &mut Ctx<'_>,
    ) -> Option<Parked> {
        let me = ctx.me();
        let until = ctx.true_time() + task.map_or(HOLD_MAX, |task| self.hold_limit(task, ctx));
        let board = ctx.run_state::<Board>();
        let schedule = board.schedule();
        let Some(execution) = board.execution(me, id) else { return Some(input) };

        let point = execution.point();
        let is_late_hold = point.is_some() && point == schedule.late_hold;
        let is_held = is_late_hold || point.is_some_and(|point| schedule.holds.contains(&point));
        let crashes = point.is_some() && point == schedule.crash;
        if is_held || crashes {
            execution.state = State::Held(until);
        }
        // Its earlier inputs may still wait for the cue that is on its way.
        let waits = matches!(execution.state, State::Held(_) | State::AwaitingTurn)
            || !execution.parked.is_empty();
        let input = if waits {
            execution.parked.push(input);
            None
        } else {
            Some(input)
        };

        board.has_late_hold |= is_late_hold;

        if let Some(point) = point {
            let execution = point.execution;
            let after = point.after;
            ctx.note(|| {
                Work::Passed(HoldPoint { task: id, execution, after, follows_commit, is_held })
            });
        }
        if crashes {
            ctx.set_timer(Duration::from_nanos(1), Timer::Crash);
        }
        input
    }

    /// Returns half of the shortest timeout or lease that a held execution could exceed.
    fn hold_limit(&self, task: &Task, ctx: &mut Ctx<'_>) -> Duration {
        let of_program = ctx.run_state::<Board>().expiry_min;
        let model = model(ctx);
        let of_input = match task.origin {
            Some(Origin::Job(fetcher, ..)) => {
                Some(self.queue_of(fetcher, ctx).settings.visibility_timeout)
            }
            Some(Origin::Event(..)) => self.model(ctx).settings.consumer.max_poll_interval,
            Some(Origin::Request(to) | Origin::Webhook(to, _)) => call_timeout(to.node, model),
            Some(Origin::Timer) | None => None,
        };

        // A program may acquire any lease, and a callee may run under its caller's.
        let is_callee = matches!(task.origin, Some(Origin::Request(_))) && of_input.is_some();
        let may_hold = |lease: usize| {
            let mut actions = self.model(ctx).handlers[task.handler].actions.iter();
            is_callee
                || !model.programs.is_empty()
                || actions
                    .any(|it| matches!(it.kind, InstructionKind::Acquire(own, _) if own == lease))
        };
        let leases = model.leases.iter().map(|it| &it.settings).enumerate();
        let leases =
            leases.filter(|(index, it)| !it.renew && may_hold(*index)).map(|(_, it)| it.ttl);
        let databases = model.databases.iter();
        let idle = databases.filter_map(|it| it.settings.idle_in_transaction_session_timeout);
        let shortest = of_input.into_iter().chain(leases).chain(idle).chain(of_program).min();
        shortest.map_or(HOLD_MAX, |timeout| HOLD_MAX.min(timeout / 2))
    }

    /// Tells the director of a computation, unless it is the pause of a loop that waits.
    pub(super) fn expect_computation(id: u64, time: Duration, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        if ctx.run_state::<Board>().execution(me, id).is_some_and(|it| !it.is_repeating()) {
            expect_work(time, ctx);
        }
    }

    /// Tells the director of a program's request, even of one at which no hold is possible.
    pub(super) fn note_request(id: u64, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        let now = ctx.true_time();
        if let Some(board) = board(ctx) {
            board.count_request((me, id), now);
        }
    }

    pub(super) fn note_reply(id: u64, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        let now = ctx.true_time();
        if let Some(execution) = board(ctx).and_then(|board| board.execution(me, id)) {
            execution.replied_at = now;
        }
    }

    pub(super) fn note_end(id: u64, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        let now = ctx.true_time();
        let board = ctx.run_state::<Board>();
        board.note_progress(now);
        if let Some(execution) = board.execution(me, id) {
            execution.state = State::Ended;
        }
    }

    pub(crate) fn on_cue(&mut self, cue: Cue, ctx: &mut Ctx<'_>) {
        match cue {
            Cue::Tick { handler, tick } => {
                let service = self.model(ctx);
                let is_wanted = |trigger: &Trigger| {
                    matches!(trigger, Trigger::Timer { .. })
                        && handler.as_str().rsplit('.').next() == Some(trigger.name().as_str())
                };
                // The instance's version may lack the timer.
                if let Some(handler) = service.find_handler(self.process.version, is_wanted) {
                    self.admit_tick(handler, tick.into(), ctx);
                }
            }
            Cue::Resume(id) => {
                let me = ctx.me();
                let execution = ctx.run_state::<Board>().execution(me, id);
                for input in execution.map(|it| std::mem::take(&mut it.parked)).unwrap_or_default()
                {
                    self.proceed(id, input, ctx);
                }
            }
        }
        self.start_tasks(ctx);
    }

    /// Gives an input to an execution.
    pub(super) fn proceed(&mut self, id: u64, input: Parked, ctx: &mut Ctx<'_>) {
        let response = match input {
            Parked::Program(input) => return self.push_input(input),
            Parked::Response(response) => Some(response),
            Parked::Start => None,
        };
        if let Some(task) = self.tasks.remove(&id) {
            self.run(id, task, response, ctx);
        }
    }

    /// Ends the process. The director then waits until others have taken over its events and sagas.
    pub(super) fn crash(&self, ctx: &mut Ctx<'_>) {
        let service = self.model(ctx);
        let sessions =
            (!self.consumers.is_empty()).then_some(service.settings.consumer.session_timeout);
        let sagas = service.saga_route.map(|_| service.settings.resume_sagas_after * 2);
        expect_work(DOWNTIME * 2 + sessions.max(sagas).unwrap_or(Duration::ZERO), ctx);

        let me = ctx.me();
        ctx.run_state::<Board>().forget(me);
        ctx.exit(DOWNTIME, "crashed by the schedule");
    }

    pub(crate) fn backlog(&self) -> Backlog {
        if self.fetchers.iter().any(super::jobs::Fetcher::has_delayed_jobs) {
            Backlog::Undelivered
        } else if self.waiting().is_some() {
            Backlog::Unfinished
        } else {
            Backlog::None
        }
    }
}

/// Returns the shortest timeout of a node's calls. The gateway's have none.
fn call_timeout(caller: NodeId, model: &Model) -> Option<Duration> {
    let routes: Vec<_> = match model.nodes[usize::from(caller.0)].1 {
        Component::Service(service) => {
            let handlers = model.services[service].handlers.iter();
            let instructions = handlers.flat_map(|it| it.actions.iter().chain(&it.on_failure));
            let direct = instructions.filter_map(|instruction| match instruction.kind {
                InstructionKind::Call(callee) => Some(callee),
                _ => None,
            });
            let sagas = model.sagas.iter().flat_map(|saga| &saga.calls).map(|call| call.forward.0);
            let programs = model.programs.iter().flat_map(|program| program.calls.iter().copied());
            direct.chain(sagas).chain(programs).map(|callee| callee.route).collect()
        }
        Component::External(_) => {
            let webhooks = model.external_operations().filter_map(|(_, it)| it.webhook.as_ref());
            webhooks.map(|webhook| webhook.callee.route).collect()
        }
        _ => Vec::new(),
    };
    let calls = routes.iter().filter(|route| route.pick == Pick::Any);
    calls.map(|route| model.policies[usize::from(route.policy)].timeout).min()
}
