//! Projects a timed world onto the model checker's state space, to cross-check the two drivers.
//!
//! ```text
//!   World<P> ──compare()──▶ captures its sends      step() ──▶ observe() ──▶ state keys
//! ```
//!
//! Every state that a timed run passes through between events should be in the explored set. No
//! test of a single driver can show that. Messages in an inbox count as in flight, because the
//! model checker delays messages instead of queueing them.
//!
//! Limits: requires set semantics for messages and unordered timers, and no pauses, slow nodes or
//! disk faults.

use super::{
    TimerOrder,
    capture::{ActiveTimer, EffectCapture, TimedCapture},
    state_key::{StateKeyInputs, timers_key},
};
use crate::{
    base::{
        digest::digest,
        order::{CollectTree as _, Order as _},
    },
    engine::{events::operations::OpOutcome, prelude::*, sim::world::SignalSink},
};
use std::collections::BTreeSet;

/// The state of a timed simulation, in the model checker's representation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedState {
    /// The state digest of every node.
    pub nodes: Vec<u128>,
    /// The digests of all messages ever sent.
    pub sent: BTreeSet<u128>,
    /// The operations that were invoked, in order.
    pub operations: Vec<ObservedOperation>,
    /// The number of crashes.
    pub crashes: u64,
    /// The number of timers that have fired.
    pub firings: u32,
    /// The lower bound on the time; zero until a clock is read.
    pub earliest: Time,
}

/// A client operation in a timed simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedOperation {
    /// The operation's id.
    pub op: OpId,
    /// The outcome, if the operation has completed.
    pub ending: Option<OpOutcome>,
    /// Whether the request has yet to reach a handler.
    pub is_asked: bool,
    /// The digests of all responses ever sent.
    pub answers: BTreeSet<u128>,
}

#[allow(dead_code, reason = "for the integration tests")]
impl<P: Protocol> World<P> {
    /// Enables the capture that [`World::observe`] needs. Call it before each reset.
    pub fn compare(&mut self) {
        self.core.start_capture(EffectCapture::Timed(TimedCapture::default()));
    }

    /// Handles one event and passes its checker events to `sink`. Returns false if no event is
    /// left.
    pub fn step(&mut self, sink: &mut dyn SignalSink) -> bool {
        let end = self.core.end;
        let next = self.core.pop_event(end);
        let has_event = next.is_some();
        if let Some(slot) = next {
            self.core.observer.counters_mut().events += 1;
            self.dispatch(slot);
        }
        self.tell(sink);
        has_event
    }

    /// Passes buffered checker events to `sink`, such as the node boots that follow a reset.
    pub fn tell(&mut self, sink: &mut dyn SignalSink) {
        self.core.observer.flush_signals(sink);
    }

    /// Returns the state between two events.
    ///
    /// # Panics
    /// If [`World::compare`] was not called.
    pub fn observe(&self) -> ObservedState {
        self.core.observe(&|node| digest(self.state(node)).fold.end())
    }
}

impl Core {
    fn observe(&self, state: &dyn Fn(NodeId) -> u128) -> ObservedState {
        let Some(EffectCapture::Timed(timed)) = self.capture.as_deref() else {
            panic!("call `World::compare` before `World::observe`");
        };
        let operations = self.clients.history().entries().iter().map(|entry| ObservedOperation {
            op: entry.op,
            ending: entry.ending.map(|(_, ending)| ending),
            is_asked: !timed.handled.contains(&entry.op),
            answers: answers(timed, entry.op),
        });
        ObservedState {
            nodes: (0..self.runtimes.len() as u16)
                .map(|node| self.node_key(NodeId(node), state(NodeId(node)), timed))
                .collect(),
            sent: timed.sent.clone(),
            operations: operations.collect(),
            crashes: self.observer.counters().nodes.crashes,
            firings: timed.timers_fired,
            earliest: timed.time_bound.at,
        }
    }

    fn node_key(&self, node: NodeId, state: u128, timed: &TimedCapture) -> u128 {
        let runtime = &self.runtimes[usize::from(node.0)];
        let queued = runtime.inbox.iter().map(|queued| &queued.event);
        let events = || self.scheduler.pending().chain(queued.clone());
        let mut jobs: Vec<(Time, AsyncJob)> = Vec::new();
        for (due, _, event) in self.scheduler.pending_by_time() {
            if let Event::DiskDone { node: at, incarnation, job } = event
                && (*at, *incarnation) == (node, runtime.incarnation)
            {
                jobs.push((due, *job));
            }
        }
        jobs.order_by_key(|(due, _)| *due);
        let jobs = jobs.into_iter().map(|(_, job)| job).collect();
        let local = events().filter_map(|event| match event {
            Event::Deliver(envelope) if (envelope.from, envelope.to) == (node, node) => {
                Some(self.message_key(envelope))
            }
            _ => None,
        });
        let local = local.fold(0, u128::wrapping_add);
        let zero = Duration::ZERO;
        let active = runtime.timers.iter().map(|(timer, _)| {
            let due = timed.deadlines.get(&(node, self.timer_key(*timer)));
            let not_before = due.copied().unwrap_or_default();
            ActiveTimer { timer: *timer, delay_min: zero, delay_max: zero, not_before }
        });
        let active: Vec<ActiveTimer> = active.collect();
        let timers = timers_key(self, &active, TimerOrder::Async);
        StateKeyInputs { node, state, core: self, jobs: &jobs, timers, local }.key()
    }
}

fn answers(timed: &TimedCapture, op: OpId) -> BTreeSet<u128> {
    let of = timed.answers.iter().filter(|(answered, _)| *answered == op);
    of.map(|(_, key)| *key).collect_tree()
}
