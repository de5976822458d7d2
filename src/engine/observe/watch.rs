//! Tells the observers of nodes' states about handlers, their deferred effects and crashes.
//!
//! ```text
//!   handler ends ─────────────────────────┬─▶ `invariants::monitor`
//!   a wait ends · effect done · crash ────┘   handler ends ──▶ `changes`
//! ```
//!
//! Watching does not change a run. A node that is not watched pays nothing per handler, because its
//! flag shares a byte with that of a pending crash.

use crate::engine::{
    api::client_history::ClientStep,
    invariants::monitor::Notice,
    prelude::*,
    sim::{
        effects::HandlerFlow,
        limits::MemoryLimit,
        node::NodeRuntime,
        payloads::{PayloadStore, Payloads as _},
    },
};

/// What a handler has left undone when it returns.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HandlerEnd {
    pub(crate) has_crashed: bool,
    /// Whether it waits for a job of its own, such as a sync.
    pub(crate) is_waiting: bool,
    pub(crate) deferred_count: u32,
}

/// Something that happens to a run apart from its handlers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress {
    Reset,
    /// Every node has booted once.
    Started,
    /// The job that a node's oldest parked handler waited for is done.
    Resumed(NodeId),
    /// A node has attempted its oldest deferred effect.
    Performed {
        node: NodeId,
        has_sent: bool,
        is_done: bool,
        is_waiting: bool,
    },
    Crashed(NodeId),
    /// A client's step, with its event and the first receiver of its request.
    Client(ClientStep, EventId, NodeId),
    Ended,
}

/// The parts of `Core` that invariants read.
pub(crate) struct Surroundings<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) runtimes: &'a [NodeRuntime],
    pub(crate) now: Time,
    pub(crate) clock_origin: Time,
    /// The event that is being handled.
    pub(crate) cause: EventId,
    /// The nodes that are up, but that the quiet tail has not repaired.
    pub(crate) left_faulty: NodeSet,
}

impl Surroundings<'_> {
    pub(crate) fn clock(&self, node: NodeId) -> Time {
        self.runtimes[usize::from(node.0)].clock.read(self.now, self.clock_origin)
    }
}

impl<P: Protocol> Core<PayloadStore<P>> {
    /// Reports a handler that has returned, before its effects are parked.
    #[cold]
    pub(crate) fn watch_handler(&mut self, node: NodeId, state: &P, end: HandlerEnd) {
        let has_sent = std::mem::take(&mut self.has_sent);
        // A crash leaves no sign of a handler that has sent nothing.
        if has_sent || !end.has_crashed {
            self.record_changes(node, state);
        }
        if end.has_crashed {
            self.record_interruption();
        }
        if let Some(inputs) = &mut self.inputs {
            inputs.on_handler_end(node, end);
        }
        let surroundings = Surroundings {
            catalog: &self.catalog,
            runtimes: &self.runtimes,
            now: self.now(),
            clock_origin: self.clock_origin,
            cause: self.cause,
            left_faulty: self.nodes_left_faulty(),
        };
        self.payloads.notify(Notice::Handler { node, state, end, has_sent }, &surroundings);
        if self.payloads.has_broken_assumption() {
            self.observer.trace_mut().stop_at(MemoryLimit::Assumption);
        }
    }
}

impl Core {
    /// Makes every handler and deferred effect report to the observers, from the next reset on.
    pub(crate) fn start_watching(&mut self) {
        self.is_watched = true;
        self.runtimes.iter_mut().for_each(NodeRuntime::start_watching);
    }

    #[inline]
    pub(crate) fn watch(&mut self, progress: Progress) {
        if self.is_watched {
            self.report_progress(progress);
        }
    }

    #[cold]
    pub(crate) fn watch_effect(&mut self, node: NodeId, flow: HandlerFlow) {
        let has_sent = std::mem::take(&mut self.has_sent);
        // An effect that a crash has prevented is not done, and neither is one that a pause put back.
        let is_done = flow != HandlerFlow::Crash && !self.interruption.has_stashed();
        if flow == HandlerFlow::Crash {
            self.record_interruption();
        }
        let is_waiting = matches!(flow, HandlerFlow::Wait(..));
        self.report_progress(Progress::Performed { node, has_sent, is_done, is_waiting });
    }

    #[cold]
    fn report_progress(&mut self, progress: Progress) {
        self.log_progress(progress);
        let surroundings = Surroundings {
            catalog: &self.catalog,
            runtimes: &self.runtimes,
            now: if matches!(progress, Progress::Ended) { self.end } else { self.now() },
            clock_origin: self.clock_origin,
            cause: self.cause,
            left_faulty: self.nodes_left_faulty(),
        };
        self.payloads.watch(progress, &surroundings);
        if self.payloads.has_broken_assumption() {
            self.observer.trace_mut().stop_at(MemoryLimit::Assumption);
        }
    }

    fn nodes_left_faulty(&self) -> NodeSet {
        let nodes = (0..self.runtimes.len() as u16).map(NodeId);
        nodes.filter(|node| self.is_left_unhealed(*node) && self.is_up_but_faulty(*node)).collect()
    }
}
