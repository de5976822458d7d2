//! Captures a handler's effects for the explorer (the model checker), or for comparing a timed run
//! with the explorer.
//!
//! ```text
//!   handler ───effects────▶ send · set_timer · force · reply · chance
//!                             │ Untimed: captured instead of scheduled; the explorer orders them
//!                             └ Timed: recorded, then scheduled as usual
//! ```
//!
//! Both drivers run the same effect code and diverge only at the point of scheduling, so steps,
//! triggers, crashes and effect order cannot differ. A trait with two implementations would
//! duplicate code that must stay identical. An ordinary run pays one null check per effect.
//!
//! Limits: a timed capture retains every sent message, because the explorer's message set only
//! grows.

use super::{CrashChoices, SurvivingFiles, clock_bounds::TimeBound};
use crate::{
    base::{
        digest::{StableHasher, digest},
        table::Table,
    },
    engine::{
        api::context::Delay, clients::retry_policy::ReplyHint, prelude::*, sim::event::Envelope,
    },
};
use std::collections::{BTreeSet, VecDeque};

/// The destination of captured effects.
#[derive(Clone, Debug)]
pub(crate) enum EffectCapture {
    /// Effects are captured instead of scheduled.
    Untimed(Box<UntimedCapture>),
    /// Effects are recorded and also scheduled.
    Timed(TimedCapture),
}

/// The effects of one handler run, for the model checker to schedule.
#[derive(Clone, Debug, Default)]
pub(crate) struct UntimedCapture {
    /// Messages to other nodes, in send order.
    pub(crate) sent: Vec<Envelope>,
    /// Unhandled messages from the node to itself.
    pub(crate) local: Vec<Envelope>,
    pub(crate) answers: Vec<(OpId, Answer)>,
    /// The redirect or session token of each answer.
    pub(crate) hints: Vec<Option<ReplyHint>>,
    /// Pending disk jobs, oldest first.
    pub(crate) jobs: VecDeque<AsyncJob>,
    /// Active timers, in the order they were set.
    pub(crate) timers: Vec<ActiveTimer>,
    /// For each nondeterministic choice, the alternative taken and the number of alternatives.
    /// Grows on demand.
    pub(crate) script: Vec<(u64, u64)>,
    pub(crate) branches: usize,
    /// The indices of the nondeterministic choices that determine a clock reading.
    pub(crate) clock_branches: Vec<u32>,
    pub(crate) time_bound: TimeBound,
    /// The time that a clock has read, if that is later than the earliest possible one.
    pub(crate) waits_until: Option<Time>,
    /// The unsynced file data that survived a crash.
    pub(crate) surviving_files: Option<SurvivingFiles>,
    pub(crate) crash: CrashChoices,
    /// The kinds of crashes to try. If there are none, a crash is a power failure.
    pub(crate) crash_modes: Vec<CrashMode>,
    /// Whether a crash had too many images to try all.
    pub(crate) has_omitted_images: bool,
}

/// An active timer and the bounds of its delay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ActiveTimer {
    pub(crate) timer: TimerSlot,
    pub(crate) delay_min: Duration,
    pub(crate) delay_max: Duration,
    /// A lower bound on the firing time; zero if no clock had been read when the timer was set.
    pub(crate) not_before: Time,
}

/// The digests of everything that a timed run has sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimedCapture {
    pub(crate) sent: BTreeSet<u128>,
    pub(crate) answers: BTreeSet<(OpId, u128)>,
    /// Requests whose handler has started.
    pub(crate) handled: BTreeSet<OpId>,
    pub(crate) time_bound: TimeBound,
    /// The number of timers that have fired.
    pub(crate) timers_fired: u32,
    /// A lower bound on each timer's firing time, by node and timer digest.
    pub(crate) deadlines: Table<(NodeId, u128), Time>,
}

impl UntimedCapture {
    /// Returns the alternative to take at the next nondeterministic branch.
    pub(crate) fn choose(&mut self, bound: u64) -> u64 {
        if bound == 1 {
            return 0;
        }
        if self.branches == self.script.len() {
            self.script.push((0, bound));
        }
        let (chosen, alternatives) = self.script[self.branches];
        assert_eq!(alternatives, bound, "a rerun handler has the same branches");
        self.branches += 1;
        chosen
    }

    /// Advances the script to the next combination of alternatives. Returns false after the last.
    pub(super) fn next_combination(&mut self) -> bool {
        while let Some((chosen, alternatives)) = self.script.pop() {
            if chosen + 1 < alternatives {
                self.script.push((chosen + 1, alternatives));
                return true;
            }
        }
        false
    }
}

/// Returns the digest of a response.
fn answer_key(answer: Answer) -> u128 {
    digest(&answer).fold.end()
}

/// Hashes all 128 bits of a digest into `fold`.
pub(super) fn hash_u128(fold: &mut StableHasher, digest: u128) {
    fold.word(digest as u64);
    fold.word((digest >> 64) as u64);
}

impl Core {
    /// Returns a message's identity: the digest of its sender, receiver and content.
    pub(crate) fn message_key(&self, envelope: &Envelope) -> u128 {
        let mut fold = self.payloads.digest(Payload::Message(envelope.message)).fold;
        fold.word(u64::from(envelope.from.0) << 16 | u64::from(envelope.to.0));
        fold.end()
    }

    /// Returns the digest of a timer.
    pub(super) fn timer_key(&self, timer: TimerSlot) -> u128 {
        self.payloads.digest(Payload::Timer(timer)).fold.end()
    }

    pub(crate) fn untimed_capture(&mut self) -> Option<&mut UntimedCapture> {
        match self.capture.as_deref_mut() {
            Some(EffectCapture::Untimed(untimed)) => Some(untimed),
            _ => None,
        }
    }

    fn timed_capture(&mut self) -> Option<&mut TimedCapture> {
        match self.capture.as_deref_mut() {
            Some(EffectCapture::Timed(timed)) => Some(timed),
            _ => None,
        }
    }

    /// Captures a message. Like every `capture_*` method, returns true if the caller must not
    /// schedule the event.
    #[cold]
    pub(crate) fn capture_message(&mut self, envelope: &Envelope) -> bool {
        if let Some(untimed) = self.untimed_capture() {
            untimed.sent.push(*envelope);
            return true;
        }
        let key = self.message_key(envelope);
        if let Some(timed) = self.timed_capture() {
            timed.sent.insert(key);
        }
        false
    }

    /// Captures a message from a node to itself.
    #[cold]
    pub(crate) fn capture_local(&mut self, envelope: &Envelope) -> bool {
        self.untimed_capture().is_some_and(|untimed| {
            untimed.local.push(*envelope);
            true
        })
    }

    #[cold]
    pub(crate) fn capture_job(&mut self, job: AsyncJob) -> bool {
        self.untimed_capture().is_some_and(|untimed| {
            untimed.jobs.push_back(job);
            true
        })
    }

    #[cold]
    pub(crate) fn capture_timer(&mut self, node: NodeId, delay: Delay, timer: TimerSlot) -> bool {
        let (delay_min, delay_max) = match delay {
            Delay::Exactly(duration) => (duration, duration),
            Delay::Between(delay_min, delay_max) => (delay_min, delay_max),
        };
        let not_before = self.earliest_deadline(delay_min);
        let key = self.timer_key(timer);
        if let Some(timed) = self.timed_capture() {
            timed.deadlines.insert((node, key), not_before);
        }
        let Some(untimed) = self.untimed_capture() else { return false };
        untimed.timers.push(ActiveTimer { timer, delay_min, delay_max, not_before });
        self.runtimes[usize::from(node.0)].timers.push((timer, None), None, &self.payloads);
        true
    }

    /// Removes a captured timer that was cancelled or replaced.
    #[cold]
    pub(crate) fn remove_captured_timer(&mut self, timer: TimerSlot) {
        if let Some(untimed) = self.untimed_capture() {
            untimed.timers.retain(|active| active.timer != timer);
        }
    }

    #[cold]
    pub(crate) fn capture_answer(
        &mut self,
        op: OpId,
        answer: Answer,
        hint: Option<ReplyHint>,
    ) -> bool {
        if let Some(timed) = self.timed_capture() {
            timed.answers.insert((op, answer_key(answer)));
            return false;
        }
        self.untimed_capture().is_some_and(|untimed| {
            untimed.answers.push((op, answer));
            untimed.hints.push(hint);
            true
        })
    }

    /// Records that a request's handler has started.
    #[cold]
    pub(crate) fn record_request_handled(&mut self, op: OpId) {
        self.advance_time_bound(Time::ZERO);
        if let Some(timed) = self.timed_capture() {
            timed.handled.insert(op);
        }
    }

    /// Records that a timer has fired.
    #[cold]
    pub(crate) fn record_timer_fired(&mut self, node: NodeId, timer: TimerSlot) {
        let key = self.timer_key(timer);
        if let Some(timed) = self.timed_capture() {
            let due = timed.deadlines.get(&(node, key)).copied().unwrap_or_default();
            timed.timers_fired += 1;
            self.advance_time_bound(due);
        }
    }

    /// Returns the model checker's choice at this nondeterministic branch, or `None` in a timed
    /// run.
    #[cold]
    pub(crate) fn choose_branch(&mut self, bound: u64) -> Option<u64> {
        self.untimed_capture().map(|untimed| untimed.choose(bound))
    }

    /// Returns the model checker's choice of where a kill cuts a write, or `None` in a timed run.
    pub(crate) fn choose_cut(&mut self, bound: u64) -> Option<u64> {
        let untimed = self.untimed_capture()?;
        untimed.crash.has_cut_branch = true;
        Some(untimed.choose(bound))
    }

    /// Returns the model checker's choice of what a crash does to the disk, or `None` in a timed run.
    #[cold]
    pub(crate) fn choose_crash_mode(&mut self) -> Option<CrashMode> {
        let untimed = self.untimed_capture().filter(|it| !it.crash_modes.is_empty())?;
        let index = untimed.choose(untimed.crash_modes.len() as u64);
        untimed.crash.mode = untimed.crash_modes[index as usize];
        untimed.crash.has_mode_branch = untimed.crash_modes.len() > 1;
        Some(untimed.crash.mode)
    }

    /// Returns the model checker's choice of how many unsynced log records survive a crash.
    #[cold]
    pub(crate) fn choose_surviving_records(&mut self, node: NodeId) -> Option<u32> {
        let tail = self.storage(node).log().unsynced_len();
        self.choose_branch(u64::from(tail) + 1).map(|kept| kept as u32)
    }
}
