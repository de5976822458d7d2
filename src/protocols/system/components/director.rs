//! The director: the part of the gateway that makes a run follow its schedule.
//!
//! ```text
//!   whenever nothing has progressed for a while, the first of these that is possible:
//!
//!   while an execution is held     let a job start ▸ start the next actor ▸ release the holds
//!   otherwise                      let a job start ▸ once all is quiet, skip a delay ▸ start the next actor
//! ```
//!
//! A job here is any execution for a job, an event or a webhook. It waits at its start until the
//! director lets it run, so that no execution overlaps another unless one is held or blocked.
//!
//! The nodes tell the director of their work through the [`Board`], which is no part of any node and
//! needs no messages. The director acts only through messages, so a trace shows each of its steps.

mod board;
mod delays;

pub(crate) use board::Backlog;
pub(super) use board::{Board, Parked, State};
pub(super) use delays::takes_delayed_job;

use super::{Ctx, gateway, model};
use crate::{
    base::quantity::Probability,
    protocols::system::{
        model::{
            Component,
            messages::{Cue, Message, Timer},
        },
        prelude::*,
    },
    vocabulary::{
        blueprint::schedule::{Actor, Schedule},
        system::ScheduleEnded,
    },
};
use delays::DelayedJob;
use std::sync::Arc;

/// The start of the first actor. Consumers have joined their groups by then.
const START: Duration = Duration::from_millis(200);
/// The further delay of a shifted schedule. It changes a time of any precision up to a second.
const SHIFT: Duration = Duration::from_nanos(1_237_531_000);
/// The values that each sequence of a shifted schedule skips.
const SKIPPED_SEQUENCE_VALUES: u32 = 7;

/// Work that has made no progress for this long has ended or is blocked. It exceeds a round trip
/// with a forced and replicated write.
const STILLNESS: Duration = Duration::from_millis(20);
/// The longest time for which a job waits for an execution that sleeps or is blocked.
const JOB_WAIT_MAX: Duration = Duration::from_secs(5);
/// The longest time to wait for the next poll of a `Boot` handler, or for a delayed job during a hold.
const POLL_WAIT_MAX: Duration = Duration::from_secs(10);

fn schedule(ctx: &Ctx<'_>) -> Option<Arc<Schedule>> {
    ctx.schedule().get::<Arc<Schedule>>().cloned()
}

/// Returns `None` unless the run follows a schedule.
#[inline]
pub(super) fn board<'c>(ctx: &'c mut Ctx<'_>) -> Option<&'c mut Board> {
    ctx.is_scheduled().then(|| ctx.run_state())
}

/// Like [`Ctx::chance`], but in a schedule only what is certain happens.
pub(super) fn chance(label: &str, topic: Topic, chance: Probability, ctx: &mut Ctx<'_>) -> bool {
    if ctx.is_scheduled() {
        chance == Probability::ALWAYS
    } else {
        ctx.chance(label, topic, chance)
    }
}

pub(super) fn is_refusing(operation: Symbol, ctx: &Ctx<'_>) -> bool {
    ctx.is_scheduled() && schedule(ctx).is_some_and(|it| it.refusing == Some(operation))
}

/// Returns the number of values that each sequence has to skip by now. The rows of `before` keep
/// their ids, because the requests of `together` may name them.
pub(super) fn skipped_sequence_values(ctx: &mut Ctx<'_>) -> Option<u32> {
    let board = board(ctx)?;
    let schedule = board.schedule();
    let is_due = schedule.before.len() < board.started || schedule.together.is_empty();
    (schedule.shifted && is_due).then_some(SKIPPED_SEQUENCE_VALUES)
}

/// Tells the director that some work takes this long without being blocked.
#[inline]
pub(super) fn expect_work(time: Duration, ctx: &mut Ctx<'_>) {
    if ctx.is_scheduled() {
        let until = ctx.true_time() + time;
        ctx.run_state::<Board>().note_progress(until);
    }
}

/// Keeps later holds shorter than a lease or a timeout that a program has set.
pub(super) fn limit_holds(expiry: Duration, ctx: &mut Ctx<'_>) {
    if let Some(board) = board(ctx) {
        board.expiry_min = Some(board.expiry_min.map_or(expiry, |known| known.min(expiry)));
    }
}

/// Tells the director what a node still has to do.
pub(crate) fn report(backlog: Backlog, ctx: &mut Ctx<'_>) {
    let me = ctx.me();
    let now = ctx.true_time();
    let board = ctx.run_state::<Board>();
    if board.backlogs.insert(me, backlog).unwrap_or_default() != backlog {
        board.note_progress(now);
    }
}

pub(crate) fn on_boot(ctx: &mut Ctx<'_>) {
    let Some(schedule) = schedule(ctx) else { return };
    let start = if schedule.shifted { START + SHIFT } else { START };
    ctx.advance_wall_clocks(schedule.clock_ahead);
    ctx.run_state::<Board>().schedule = Some(schedule);
    ctx.set_timer(start, Timer::Direct);
}

/// Keeps a client's request until its turn.
pub(crate) fn on_request(op: OpId, ctx: &mut Ctx<'_>) {
    ctx.run_state::<Board>().requests.push(op);
}

pub(crate) fn on_timer(ctx: &mut Ctx<'_>) {
    let now = ctx.true_time();
    let wall_clock = ctx.now();
    let board = ctx.run_state::<Board>();
    let wait = match board.decide(now, wall_clock) {
        Decision::Wait(time) => time,
        Decision::Resume(executions) => {
            board.note_progress(now);
            for (node, task) in executions {
                ctx.send(node, Message::Cue(Cue::Resume(task)));
            }
            STILLNESS
        }
        Decision::Start { actor, position, tick } => {
            board.note_progress(now);
            start(actor, position, tick, ctx);
            STILLNESS
        }
        Decision::EndDelay(job) => {
            board.note_progress(now);
            delays::start(job, ctx);
            STILLNESS
        }
        Decision::End(tail) => {
            let ended =
                ScheduleEnded { cut_holds: board.cut_holds, idle_ticks: board.idle_ticks() };
            ctx.emit_facts(None, |facts| facts.emit_custom(&ended));
            return ctx.end_run_after(tail);
        }
    };
    ctx.set_timer(wait, Timer::Direct);
}

/// Consecutive actors go to different instances, which share no memory.
fn start(actor: Actor, position: usize, tick: u32, ctx: &mut Ctx<'_>) {
    match actor {
        Actor::Request(number) => {
            gateway::forward_to(OpId(number), Some(number as usize - 1), ctx);
        }
        Actor::Tick(handler) => {
            let model = model(ctx);
            let mut services = model.services.iter();
            let service = services.position(|it| it.handlers.iter().any(|it| it.name == handler));
            let service = Component::Service(service.expect("the timer is resolved at load time"));
            let nodes = (0..).zip(&model.nodes).filter(|(_, (_, component))| *component == service);
            let instances: NodeSet = nodes.map(|(node, _)| NodeId(node)).collect();
            let instance = instances.iter().nth(position % instances.len() as usize);
            let instance = instance.expect("a service has a node");
            ctx.send(instance, Message::Cue(Cue::Tick { handler, tick }));
        }
    }
}

enum Decision {
    Wait(Duration),
    /// These executions, by node and task, continue.
    Resume(Vec<(NodeId, u64)>),
    /// `position` is the actor's index in its list.
    Start {
        actor: Actor,
        position: usize,
        tick: u32,
    },
    EndDelay(DelayedJob),
    /// The run ends after this time.
    End(Duration),
}

impl Board {
    fn decide(&mut self, now: Time, wall_clock: Time) -> Decision {
        let held_until = self.held_until();
        let is_hold_over = held_until.is_some_and(|until| until <= now);
        let idle = now.saturating_since(self.progress_at);
        // Longer waits are checked less and less often.
        let wait = match (self.progress_at + STILLNESS).saturating_since(now) {
            left if left.is_zero() => STILLNESS.max(idle / 2),
            left => left,
        };
        let wait = Decision::Wait(held_until.map_or(wait, |it| wait.min(it.saturating_since(now))));

        if is_hold_over {
            self.cut_holds += u16::from(idle < STILLNESS || self.has_next_racer());
            return self.release_holds();
        }
        if idle < STILLNESS {
            return wait;
        }

        let is_held = held_until.is_some();
        let is_running = self.executions.iter().any(|it| it.state == State::Running);
        if is_held || !is_running || JOB_WAIT_MAX <= idle {
            let mut executions = self.executions.iter_mut();
            if let Some(job) = executions.find(|it| it.state == State::AwaitingTurn) {
                job.state = State::Running;
                return Decision::Resume(vec![(job.node, job.task)]);
            }
        }

        let delayed = self.next_delayed_job();
        if let Some(job) = delayed.filter(|job| job.due <= wall_clock) {
            return Decision::EndDelay(job);
        }

        let awaits_poll = idle < POLL_WAIT_MAX && !self.has_every_poller_polled();
        let backlog = self.backlogs.values().copied().max().unwrap_or_default();
        if is_held {
            let is_due_soon = delayed.is_some_and(|job| job.due <= wall_clock + POLL_WAIT_MAX);
            let expects_job = backlog == Backlog::Undelivered || is_due_soon;
            return if self.has_next_racer() {
                self.next_actor(now)
            } else if awaits_poll || expects_job && idle < POLL_WAIT_MAX {
                wait
            } else {
                self.release_holds()
            };
        }
        match delayed {
            _ if is_running || awaits_poll || backlog != Backlog::None => wait,
            Some(job) if self.delays.may_jump() => Decision::EndDelay(job),
            Some(_) => wait,
            None => self.next_actor(now),
        }
    }

    fn release_holds(&mut self) -> Decision {
        let held = self.executions.iter_mut().filter(|it| matches!(it.state, State::Held(_)));
        let release = |execution: &mut board::Execution| {
            execution.state = State::Running;
            (execution.node, execution.task)
        };
        Decision::Resume(held.map(release).collect())
    }

    fn has_next_racer(&self) -> bool {
        let Schedule { before, together, late_hold, .. } = &*self.schedule();
        let awaiting_late_hold = usize::from(late_hold.is_some() && !self.has_late_hold);
        self.started + awaiting_late_hold < before.len() + together.len()
    }

    /// The ticks of `together` belong to one period, as those of several instances do.
    fn next_actor(&mut self, now: Time) -> Decision {
        let schedule = self.schedule();
        let Schedule { before, together, after, .. } = &*schedule;
        let racing = before.len()..before.len() + together.len();
        let index = self.started;
        let (list, position, tick) = match index {
            _ if index < racing.start => (before, index, index + 1),
            _ if index < racing.end => (together, index - racing.start, racing.start + 1),
            _ => (after, index - racing.end, racing.start + 2 + index - racing.end),
        };
        let Some(&actor) = list.get(position) else { return Decision::End(schedule.tail) };

        let pauses_due = usize::from(racing.start <= index) + usize::from(racing.end <= index);
        if self.pauses < pauses_due && !schedule.pause.is_zero() {
            self.pauses += 1;
            self.note_progress(now + schedule.pause);
            return Decision::Wait(schedule.pause + STILLNESS);
        }
        if matches!(actor, Actor::Request(number) if !self.requests.contains(&OpId(number))) {
            return Decision::Wait(STILLNESS.max(now.saturating_since(self.progress_at)));
        }

        self.started += 1;
        self.is_racing = racing.contains(&index);
        Decision::Start { actor, position, tick: tick as u32 }
    }
}
