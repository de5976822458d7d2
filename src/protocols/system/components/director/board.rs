//! What the director of a schedule knows about the work of all nodes.
//!
//! It outlives a node's crash, and exists only in a run with a schedule.

use super::delays::Delays;
use crate::{
    base::table::Set,
    protocols::system::{components::service::ProgramInput, model::messages::Response, prelude::*},
    vocabulary::blueprint::schedule::{Actor, Point, Schedule},
};
use std::sync::Arc;

/// A longer gap between a reply and the next request is a sleep.
const GAP_MAX: Duration = Duration::from_nanos(500_000);
/// An execution that gets this many known answers in a row waits for something, even if it never sleeps.
const REPETITIONS_MAX: u32 = 200;

/// The state of a run's schedule.
#[derive(Clone, Default)]
pub(crate) struct Board {
    /// `None` only until the gateway, which is the first node, has booted.
    pub(super) schedule: Option<Arc<Schedule>>,
    /// The requests that have reached the gateway.
    pub(super) requests: Vec<OpId>,
    /// The number of actors that have started, and that of the pauses that have begun.
    pub(super) started: usize,
    pub(super) pauses: usize,
    /// Whether the latest actor is one of `together`.
    pub(super) is_racing: bool,
    /// The number of holds that had to end while other work could still run.
    pub(super) cut_holds: u16,
    /// Whether an execution has reached the schedule's `late_hold`.
    pub(crate) has_late_hold: bool,
    pub(super) delays: Delays,
    /// The shortest lease or timeout that a program has set.
    pub(crate) expiry_min: Option<Duration>,
    /// In the order of their start.
    pub(super) executions: Vec<Execution>,
    pub(super) backlogs: Table<NodeId, Backlog>,
    /// The time of the latest progress. It lies ahead while work of a known length is under way.
    pub(super) progress_at: Time,
}

/// What a node still has to do, apart from its executions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Backlog {
    #[default]
    None,
    /// Work that ends only if some execution does, such as a job that a worker holds.
    Unfinished,
    /// Work that continues by itself after some time, such as a delayed job.
    Undelivered,
}

#[derive(Clone)]
pub(crate) struct Execution {
    pub(super) node: NodeId,
    pub(super) task: u64,
    handler: Symbol,
    /// Its number among the executions of its handler, if it has started during `together`.
    pub(crate) number: Option<u32>,
    is_job: bool,
    has_committed: bool,
    pub(crate) answers: u32,
    /// The channels of its accesses that have been reported and not answered.
    pub(crate) open_channels: Set<u64>,
    /// The digests of its answers. One that it has had before is no progress, as in a wait for a lock.
    seen: Set<u64>,
    /// The number of its latest answers that were such repetitions, and whether it has slept after one.
    repetitions: u32,
    has_slept: bool,
    answered_at: Time,
    /// Unlike `answered_at`, it includes the replies to a driver's `BEGIN` and the like.
    pub(crate) replied_at: Time,
    pub(crate) state: State,
    /// What it handles once it continues.
    pub(crate) parked: Vec<Parked>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// A job, event or webhook that has not begun.
    AwaitingTurn,
    Running,
    /// Until this time at most.
    Held(Time),
    /// A `Boot` handler, which may poll for ever.
    Polling,
    Ended,
}

/// An input of an execution that waits.
#[derive(Clone)]
pub(crate) enum Parked {
    Start,
    Response(Response),
    Program(ProgramInput),
}

impl Board {
    pub(crate) fn schedule(&self) -> Arc<Schedule> {
        self.schedule.clone().expect("the gateway boots first")
    }

    pub(crate) fn note_progress(&mut self, at: Time) {
        self.progress_at = self.progress_at.max(at);
    }

    pub(crate) fn add(
        &mut self,
        node: NodeId,
        task: u64,
        handler: Symbol,
        state: State,
        now: Time,
    ) {
        let rivals =
            self.executions.iter().filter(|it| it.handler == handler && it.number.is_some());
        let number = (self.is_racing && state != State::Polling).then(|| rivals.count() as u32 + 1);
        self.note_progress(now);
        self.executions.push(Execution {
            node,
            task,
            handler,
            number,
            is_job: state == State::AwaitingTurn,
            has_committed: false,
            answers: 0,
            open_channels: Set::new(),
            seen: Set::new(),
            repetitions: 0,
            has_slept: false,
            answered_at: now,
            replied_at: now,
            state,
            parked: Vec::new(),
        });
    }

    pub(crate) fn execution(&mut self, node: NodeId, task: u64) -> Option<&mut Execution> {
        self.executions.iter_mut().rfind(|it| (it.node, it.task) == (node, task))
    }

    /// Counts an answer that an execution has received.
    pub(crate) fn count_answer(
        &mut self,
        (node, task): (NodeId, u64),
        digest: u64,
        has_committed: bool,
        now: Time,
    ) {
        let Some(execution) = self.execution(node, task) else { return };
        execution.answers += 1;
        execution.has_committed |= has_committed;
        execution.answered_at = now;
        execution.replied_at = now;
        if execution.seen.insert(digest) {
            execution.repetitions = 0;
            execution.has_slept = false;
        } else {
            execution.repetitions += 1;
        }
        if has_committed || !execution.is_repeating() && execution.state != State::Polling {
            self.note_progress(now);
        }
    }

    /// An application gets many equal answers without waiting for anything, as when it updates a
    /// list of rows. So its requests are progress until it sleeps between them.
    pub(crate) fn count_request(&mut self, (node, task): (NodeId, u64), now: Time) {
        let Some(execution) = self.execution(node, task) else { return };
        execution.has_slept |=
            execution.is_repeating() && GAP_MAX < now.saturating_since(execution.replied_at);
        if execution.state == State::Running
            && !execution.has_slept
            && execution.repetitions < REPETITIONS_MAX
        {
            self.note_progress(now);
        }
    }

    /// Ends the executions of a node that has crashed.
    pub(crate) fn forget(&mut self, node: NodeId) {
        for execution in self.executions.iter_mut().filter(|it| it.node == node) {
            execution.state = State::Ended;
            execution.parked.clear();
        }
    }

    /// Returns the time at which the holds end at the latest, if any execution is held.
    pub(super) fn held_until(&self) -> Option<Time> {
        let until = |execution: &Execution| match execution.state {
            State::Held(until) => Some(until),
            _ => None,
        };
        self.executions.iter().filter_map(until).min()
    }

    /// Returns a bit for each tick of `together` that has written nothing. A job's writes count for
    /// every tick, because any of them may have sent it.
    pub(super) fn idle_ticks(&self) -> u16 {
        let together = &self.schedule().together;
        let is_idle = |index: &usize| {
            let Actor::Tick(handler) = together[*index] else { return false };
            let rivals = together[..=*index].iter().filter(|it| **it == together[*index]);
            let own = (handler, Some(rivals.count() as u32));
            let mut writers =
                self.executions.iter().filter(|it| it.has_committed && it.number.is_some());
            !writers.any(|it| it.is_job || (it.handler, it.number) == own)
        };
        (0..together.len()).filter(is_idle).map(|index| 1 << index).sum()
    }

    /// Returns whether each `Boot` handler has had an answer since the latest progress.
    pub(super) fn has_every_poller_polled(&self) -> bool {
        let mut pollers = self.executions.iter().filter(|it| it.state == State::Polling);
        pollers.all(|poller| self.progress_at < poller.answered_at)
    }
}

impl Execution {
    pub(crate) fn is_repeating(&self) -> bool {
        0 < self.repetitions
    }

    /// Returns its current place, if a schedule can name it.
    pub(crate) fn point(&self) -> Option<Point> {
        let is_alive = matches!(self.state, State::Running | State::AwaitingTurn);
        let execution = self.number.filter(|_| is_alive && self.parked.is_empty())?;
        Some(Point { handler: self.handler, execution, after: self.answers })
    }
}
