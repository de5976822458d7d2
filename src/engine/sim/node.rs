//! The engine's per-node data, apart from the protocol's state.
//!
//! ```text
//!   status · pending crash │ deferred effects │ timers · clock │ storage │ inbox
//! ```
//!
//! A reset clears it and keeps the allocations.

use super::{
    clock::{Clock, ObservedSkew},
    deferred_effect::ParkedHandler,
    timers::TimerSet,
};
use crate::engine::{
    faults::pending::PendingCrash, prelude::*, storage::node_storage::NodeStorage,
};
use std::collections::VecDeque;

/// The node is down.
pub(crate) const DOWN: u8 = 1;
/// The node is blocked on its disk.
pub(crate) const FORCING: u8 = 2;
/// The node is paused.
pub(crate) const PAUSED: u8 = 4;
/// The node is busy for the simulated processing time of an event.
pub(crate) const SERVING: u8 = 8;
/// A pause interrupted an event just before its handler.
pub(crate) const INTERRUPTED: u8 = 16;

/// Bits of `NodeRuntime::epilogue`.
const HAS_PENDING_CRASH: u8 = 1;
const IS_WATCHED: u8 = 2;

/// The engine's data for one node. The fields that every event reads come first and fill one cache
/// line: with ten thousand nodes, each further line costs a cache miss per message.
#[derive(Clone, Debug)]
#[repr(C, align(64))]
pub(crate) struct NodeRuntime {
    /// Status bits: `DOWN`, `FORCING`, `PAUSED`, `SERVING` and `INTERRUPTED`. Zero if free.
    pub(crate) status: u8,
    /// What must follow a handler, as bits. One mirrors `pending_crash`, which is in another cache line.
    epilogue: u8,
    /// Incremented by each crash, which invalidates the events scheduled before it.
    pub(crate) incarnation: u16,
    /// The number of deferred effects that modify the log or files.
    pub(crate) deferred_writes: u32,
    /// An active gray failure: the service time per handler, and the fault rule that caused it.
    pub(crate) slowdown: Option<(Duration, u16)>,
    /// Handlers waiting for a job, oldest first.
    pub(crate) parked: VecDeque<ParkedHandler>,
    /// The effects of the suspended handlers, concatenated in order.
    pub(crate) deferred: VecDeque<Effect>,
    pub(crate) timers: TimerSet,
    pub(crate) clock: Clock,
    /// Generations of the latest pause and slowdown, used to ignore stale end events.
    pub(crate) pause_generation: u32,
    pub(crate) slowdown_generation: u32,
    pub(crate) booted: bool,
    pub(crate) storage: NodeStorage,
    pub(crate) inbox: VecDeque<QueuedEvent>,
    pub(crate) in_service: Option<QueuedEvent>,
    /// When `in_service` would be handled, if a slowdown had not prolonged its service time.
    pub(crate) unslowed_end: Option<Time>,
    pending_crash: Option<PendingCrash>,
    pub(crate) paused_by: Option<u16>,
    /// Disk jobs that finished during a pause. Their waiters continue on resume.
    pub(crate) finished_while_paused: VecDeque<(AsyncJob, EventId)>,
    /// Whether the fault triggers that precede the next event have already run.
    pub(crate) triggers_ran: bool,
    /// Whether the node is down permanently.
    pub(crate) permanently_down: bool,
    pub(crate) last_crash_mode: CrashMode,
    /// The number of notes for stories, of all nodes, at this node's last crash.
    pub(crate) notes_at_last_crash: usize,
    /// The number of concurrent handlers started, which also serves as their id.
    pub(crate) handlers_started: u32,
    pub(crate) running_handlers: Vec<u32>,
    pub(crate) observed_skew: ObservedSkew,
    /// The simulator's time of the latest boot.
    pub(crate) booted_at: Time,
}

impl NodeRuntime {
    pub(crate) fn new() -> Self {
        Self {
            status: 0,
            epilogue: 0,
            incarnation: 0,
            pause_generation: 0,
            slowdown_generation: 0,
            booted: false,
            clock: Clock::default(),
            storage: NodeStorage::new(),
            timers: TimerSet::default(),
            parked: VecDeque::new(),
            deferred: VecDeque::new(),
            deferred_writes: 0,
            inbox: VecDeque::new(),
            in_service: None,
            unslowed_end: None,
            pending_crash: None,
            paused_by: None,
            finished_while_paused: VecDeque::new(),
            slowdown: None,
            triggers_ran: false,
            permanently_down: false,
            last_crash_mode: CrashMode::Keep,
            notes_at_last_crash: 0,
            handlers_started: 0,
            running_handlers: Vec::new(),
            observed_skew: ObservedSkew::default(),
            booted_at: Time::ZERO,
        }
    }

    pub(crate) fn reset(&mut self, clock: Clock) {
        (self.status, self.incarnation) = (0, 0);
        self.notes_at_last_crash = 0;
        (self.pause_generation, self.slowdown_generation) = (0, 0);
        (self.booted, self.clock) = (false, clock);
        self.storage.reset();
        self.timers.clear();
        self.parked.clear();
        self.deferred.clear();
        self.deferred_writes = 0;
        self.inbox.clear();
        (self.in_service, self.unslowed_end, self.paused_by) = (None, None, None);
        self.set_pending_crash(None);
        self.finished_while_paused.clear();
        self.slowdown = None;
        (self.triggers_ran, self.permanently_down, self.last_crash_mode) =
            (false, false, CrashMode::Keep);
        self.handlers_started = 0;
        self.running_handlers.clear();
        self.observed_skew = ObservedSkew::default();
        self.booted_at = Time::ZERO;
    }

    pub(crate) fn assert_invariants(&self) {
        self.storage.assert_invariants();
        assert_eq!(self.has_pending_crash(), self.pending_crash.is_some());
        let writes = self.deferred.iter().filter(|effect| effect.modifies_storage()).count();
        assert_eq!(self.deferred_writes as usize, writes, "deferred writes are counted");
        let has_work =
            !(self.deferred.is_empty() && self.timers.is_empty() && self.inbox.is_empty());
        assert!(!(self.is_down() && has_work), "a crash drops all volatile state");
    }

    #[inline]
    pub(crate) fn is_down(&self) -> bool {
        self.status & DOWN != 0
    }

    /// Returns whether the node is free and not slowed down.
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.status == 0 && self.slowdown.is_none()
    }

    /// Returns whether a slowdown is active, or a handler that one has prolonged still runs.
    pub(crate) fn is_slow(&self) -> bool {
        self.slowdown.is_some() || self.unslowed_end.is_some()
    }

    #[inline]
    pub(crate) fn has_pending_crash(&self) -> bool {
        self.epilogue & HAS_PENDING_CRASH != 0
    }

    pub(crate) fn start_watching(&mut self) {
        self.epilogue |= IS_WATCHED;
    }

    /// Returns whether the node has a pending crash or is watched.
    #[inline]
    pub(crate) fn has_epilogue(&self) -> bool {
        self.epilogue != 0
    }

    #[inline]
    pub(crate) fn pending_crash(&mut self) -> Option<&mut PendingCrash> {
        if self.has_pending_crash() { self.pending_crash.as_mut() } else { None }
    }

    pub(crate) fn set_pending_crash(&mut self, crash: Option<PendingCrash>) {
        self.epilogue &= !HAS_PENDING_CRASH;
        if crash.is_some() {
            self.epilogue |= HAS_PENDING_CRASH;
        }
        self.pending_crash = crash;
    }

    #[inline]
    pub(crate) fn take_pending_crash(&mut self) -> Option<PendingCrash> {
        if !self.has_pending_crash() {
            return None;
        }
        self.epilogue &= !HAS_PENDING_CRASH;
        self.pending_crash.take()
    }
}
