//! The threads of one boot, what each waits for, and which one runs next.
//!
//! ```text
//!   runs ──a call──▶ may stall ──▶ the call is tried ──▶ it ends ──▶ may stall ──▶ runs
//!                                     ▲       └─ would block ──▶ parked
//!                                     └──── woken, signalled, or its deadline ──┘
//! ```
//!
//! A woken thread tries its call again, so a spurious wake-up is harmless. A thread whose calls achieve
//! nothing sleeps for growing periods, so that polling lets time pass.

use super::{
    Id,
    clock::Jump,
    stalls::{Mode, Stall},
};
use crate::base::table::Table;
use std::time::Duration;

/// After this many looks in a row, further ones count as calls, so that a loop of them lets others run.
const FREE_LOOKS_MAX: u32 = 1000;
/// The number of fruitless calls in a row after which a thread begins to sleep.
const FREE_POLLS_MAX: u32 = 3;
/// The first and the longest sleep of a thread that polls with system calls.
const POLL_SLEEP: (Duration, Duration) = (Duration::from_micros(1), Duration::from_millis(1));
/// Those of a thread that loops without calls. Each round takes the tracer much longer.
const SPIN_SLEEP: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(25));
/// Beyond this sum in one step, stalls are short, so that they do not exhaust a program's own timeouts.
const STALLED_TIME_MAX: Duration = Duration::from_millis(200);
const LATE_STALL_MAX: Duration = Duration::from_micros(32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallClass {
    /// It only inspects files. The loader searches folders that are named after the processor, so
    /// these calls take no time and switch no thread.
    Look,
    /// A write, a sync, or a change of a name.
    FileChange,
    Other,
}

/// Whether the scheduler must choose the next thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Continues,
    Ends,
}

/// What a parked thread waits for, apart from its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Any change of a descriptor, a lock or a child.
    Io,
    /// A wake-up of this thread, as by a futex, or a signal.
    Wakeup,
    /// The child of its `vfork`. No signal ends this wait.
    Child,
    /// The end of a sync. No signal ends this wait.
    Sync,
    /// The end of a fault that holds all file calls. No signal ends this wait.
    Disk,
    /// Only the end of its stall.
    Stall,
    /// Only the end of a sleep between two polls.
    Backoff,
}

#[derive(Clone, Copy)]
struct Parked {
    wait: Wait,
    until: Option<Duration>,
}

struct Thread {
    process: Id,
    parked: Option<Parked>,
    /// The uptime at which its current call times out, once that has waited with a timeout.
    deadline: Option<Duration>,
    /// Whether that deadline is a time of day, which a jump of the clock moves.
    follows_time_of_day: bool,
    stall_after_call: Option<Duration>,
    /// The number of its calls, by their number.
    call_counts: Table<u16, u64>,
    turns: u64,
    calls_since_wait: u64,
    looks_in_a_row: u32,
    polls_in_a_row: u32,
}

impl Thread {
    fn can_run(&self, now: Duration) -> bool {
        self.parked.is_none_or(|parked| parked.until.is_some_and(|until| until <= now))
    }

    fn is_in(&self, wait: Wait) -> bool {
        self.parked.is_some_and(|parked| parked.wait == wait)
    }
}

pub(crate) struct Scheduler {
    mode: Mode,
    threads: Table<Id, Thread>,
    /// The thread that had the last turn, and the number of its turns.
    previous: (Id, u64),
    /// The sum of the stalls of this step.
    stalled: Duration,
}

/// Returns the sleep after this many earlier ones.
fn backoff((first, longest): (Duration, Duration), round: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(round)).min(longest)
}

impl Scheduler {
    pub(super) fn new(mode: Mode) -> Self {
        Self { mode, threads: Table::new(), previous: (Id(0), 0), stalled: Duration::ZERO }
    }

    pub(super) fn add(&mut self, id: Id, process: Id) {
        let thread = Thread {
            process,
            parked: None,
            deadline: None,
            follows_time_of_day: false,
            stall_after_call: None,
            call_counts: Table::new(),
            turns: 0,
            calls_since_wait: 0,
            looks_in_a_row: 0,
            polls_in_a_row: 0,
        };
        assert!(self.threads.insert(id, thread).is_none(), "no id is used twice");
    }

    pub(super) fn remove(&mut self, id: Id) {
        self.threads.remove(&id);
    }

    pub(super) fn rename(&mut self, old: Id, new: Id) {
        let thread = self.threads.remove(&old).expect("the thread is alive");
        self.threads.insert(new, thread);
    }

    fn thread(&mut self, id: Id) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread is alive")
    }

    pub(crate) fn contains(&self, id: Id) -> bool {
        self.threads.contains_key(&id)
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.threads.len()
    }

    pub(crate) fn process_of(&self, id: Id) -> Id {
        self.threads.get(&id).expect("the thread is alive").process
    }

    /// Lists the threads of a process, oldest first.
    pub(crate) fn threads_of(&self, process: Id) -> Vec<Id> {
        self.threads.iter().filter(|(_, it)| it.process == process).map(|(id, _)| *id).collect()
    }

    pub(crate) fn begin_step(&mut self) {
        self.stalled = Duration::ZERO;
    }

    /// Chooses the thread that runs next, if any can.
    pub(crate) fn next(&mut self, now: Duration) -> Option<Id> {
        let (previous, count) = self.previous;
        let can_continue = self.threads.get(&previous).is_some_and(|it| it.can_run(now));
        let chosen = if can_continue && self.mode.keeps_turn(previous, count) {
            previous
        } else {
            let mut candidates = self.threads.iter().filter(|(_, it)| it.can_run(now));
            let candidate_count = candidates.clone().count();
            if candidate_count == 0 {
                return None;
            }
            *candidates.nth(self.mode.successor(previous, count, candidate_count))?.0
        };
        let thread = self.thread(chosen);
        thread.parked = None;
        thread.turns += 1;
        self.previous = (chosen, thread.turns);
        Some(chosen)
    }

    pub(super) fn is_free_look(&mut self, id: Id, class: CallClass) -> bool {
        let thread = self.thread(id);
        let is_look = class == CallClass::Look;
        thread.looks_in_a_row = if is_look { thread.looks_in_a_row.saturating_add(1) } else { 0 };
        is_look && thread.looks_in_a_row <= FREE_LOOKS_MAX
    }

    /// Returns the number of a thread's calls since its last wait, with this one.
    pub(super) fn count_call(&mut self, id: Id) -> u64 {
        let thread = self.thread(id);
        thread.calls_since_wait += 1;
        thread.calls_since_wait
    }

    pub(super) fn begin_call(&mut self, id: Id, number: u16, class: CallClass, now: Duration) {
        let count = self.thread(id).call_counts.entry_or_default(number);
        *count += 1;
        let count = *count;
        let limit = if self.stalled < STALLED_TIME_MAX { Duration::MAX } else { LATE_STALL_MAX };
        match self.mode.stall(id, (number, class), count) {
            Some(Stall::Before(length)) => self.stall(id, length.min(limit), now),
            Some(Stall::After(length)) => {
                self.thread(id).stall_after_call = Some(length.min(limit));
            }
            None => {}
        }
    }

    fn stall(&mut self, id: Id, length: Duration, now: Duration) {
        self.stalled += length;
        self.thread(id).parked = Some(Parked { wait: Wait::Stall, until: Some(now + length) });
    }

    pub(crate) fn stalls_after_call(&mut self, id: Id) -> bool {
        self.thread(id).stall_after_call.is_some()
    }

    pub(super) fn end_call(&mut self, id: Id, has_progressed: bool, now: Duration) {
        let thread = self.thread(id);
        thread.deadline = None;
        thread.follows_time_of_day = false;
        thread.polls_in_a_row = if has_progressed { 0 } else { thread.polls_in_a_row + 1 };
        if let Some(length) = thread.stall_after_call.take() {
            self.stall(id, length, now);
        } else if let Some(round) = thread.polls_in_a_row.checked_sub(FREE_POLLS_MAX + 1) {
            let until = Some(now + backoff(POLL_SLEEP, round));
            thread.parked = Some(Parked { wait: Wait::Backoff, until });
        }
    }

    /// Parks a thread that loops without calls.
    pub(crate) fn park_spinning(&mut self, id: Id, now: Duration) {
        let thread = self.thread(id);
        let until = Some(now + backoff(SPIN_SLEEP, thread.polls_in_a_row));
        thread.polls_in_a_row += 1;
        thread.parked = Some(Parked { wait: Wait::Backoff, until });
    }

    /// Returns the time that a thread's call may still wait, or `None` without a limit. Only the
    /// first `timeout` of a call counts.
    pub(crate) fn time_left(
        &mut self,
        id: Id,
        timeout: Option<Duration>,
        now: Duration,
    ) -> Option<Duration> {
        let thread = self.thread(id);
        thread.deadline = thread.deadline.or_else(|| Some(now.saturating_add(timeout?)));
        thread.deadline.map(|deadline| deadline.saturating_sub(now))
    }

    pub(super) fn tie_to_time_of_day(&mut self, id: Id) {
        self.thread(id).follows_time_of_day = true;
    }

    pub(super) fn follow_jump(&mut self, jump: Jump) {
        for thread in self.threads.values_mut().filter(|thread| thread.follows_time_of_day) {
            thread.deadline = thread.deadline.map(|deadline| jump.shift(deadline));
            if let Some(parked) = &mut thread.parked {
                parked.until = thread.deadline;
            }
        }
    }

    /// Parks a thread until it is woken, or its call times out.
    pub(crate) fn park(&mut self, id: Id, wait: Wait) {
        let thread = self.thread(id);
        thread.calls_since_wait = 0;
        thread.parked = Some(Parked { wait, until: thread.deadline });
    }

    pub(crate) fn is_parked(&self, id: Id) -> bool {
        self.threads.get(&id).is_some_and(|thread| thread.parked.is_some())
    }

    pub(crate) fn wake(&mut self, id: Id) {
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.parked = None;
        }
    }

    /// Lets every thread that waits for I/O try its call again.
    pub(crate) fn wake_io(&mut self) {
        self.wake_all_in(Wait::Io);
    }

    pub(crate) fn wake_all_in(&mut self, wait: Wait) {
        for thread in self.threads.values_mut().filter(|thread| thread.is_in(wait)) {
            thread.parked = None;
        }
    }

    /// Lets a thread that may have a signal leave its wait.
    pub(crate) fn interrupt(&mut self, id: Id) {
        let thread = self.thread(id);
        if thread.is_in(Wait::Io) || thread.is_in(Wait::Wakeup) {
            thread.parked = None;
        }
    }

    /// Returns whether a parked thread is in this kind of wait.
    pub(crate) fn has_thread_in(&self, wait: Wait) -> bool {
        self.threads.values().any(|thread| thread.is_in(wait))
    }

    pub(crate) fn has_runnable_thread(&self, now: Duration) -> bool {
        self.threads.values().any(|thread| thread.can_run(now))
    }

    /// Returns whether another thread than `id` can run, now or at its deadline.
    pub(super) fn has_alternative_to(&self, id: Id) -> bool {
        self.threads.iter().any(|(other, thread)| *other != id && thread.can_run(Duration::MAX))
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.threads.values().filter_map(|thread| thread.parked?.until).min()
    }
}
