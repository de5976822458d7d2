//! What the built-in models may ask the simulator, and a protocol may not.
//!
//! A model of a kernel, a driver or a product needs facts that no message carries: the true time,
//! whether a peer's process is alive, and which corrections of the models the run has.

use super::Ctx;
use crate::{
    base::model_version::Correction,
    engine::{prelude::*, sim::node::PAUSED},
};

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    Running,
    Paused,
    /// Only the process has crashed, so the kernel has closed its connections.
    Killed,
    Off,
}

/// The state of the connection to a node, with the node's incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerConnection {
    Open(u16),
    /// The node is down.
    Closed(u16),
}

impl PeerConnection {
    /// Returns its state once the node is down. A crash starts the next incarnation.
    pub(crate) fn closed(self) -> Self {
        match self {
            Self::Open(incarnation) => Self::Closed(incarnation.wrapping_add(1)),
            Self::Closed(_) => self,
        }
    }
}

impl<P: Protocol> Ctx<'_, P> {
    /// Returns the run's seed, for error messages.
    pub(crate) fn run_seed(&mut self) -> Seed {
        self.core().random.seed()
    }

    /// Returns the simulator's time, which no clock fault affects.
    pub(crate) fn true_time(&mut self) -> Time {
        self.core().now()
    }

    /// Returns the simulator's time of this node's latest boot.
    pub(crate) fn booted_at(&mut self) -> Time {
        let me = self.me();
        self.core().runtime(me).booted_at
    }

    /// Returns a number that differs for each boot of this node.
    pub(crate) fn incarnation(&mut self) -> u16 {
        let me = self.me();
        self.core().runtime(me).incarnation
    }

    /// Returns the incarnation of a node whose kernel would answer a TCP keepalive: it is up or
    /// paused, and no partition is in the way.
    pub(crate) fn probe(&mut self, node: NodeId) -> Option<u16> {
        if self.is_model_checked() {
            return Some(0);
        }
        let me = self.me();
        let core = self.core();
        let is_cut = |from: NodeId, to: NodeId| {
            core.network.partition_between(from.into(), to.into()).is_some()
        };
        let is_reachable = !is_cut(me, node) && !is_cut(node, me);
        let runtime = core.runtime(node);
        (is_reachable && !runtime.is_down()).then_some(runtime.incarnation)
    }

    /// Identifies the connection to a node, which outlasts a partition and ends with its process.
    /// Returns `None` in the model checker, and where the run's version of the models does not know it.
    pub(crate) fn connection_to(&mut self, node: NodeId) -> Option<PeerConnection> {
        if self.is_model_checked() || !self.has(Correction::DelayedJoinIgnored) {
            return None;
        }
        if !self.has(Correction::DelayedJoinIgnoredInOutage) {
            return self.probe(node).map(PeerConnection::Open);
        }
        let runtime = self.core().runtime(node);
        Some(match runtime.is_down() {
            true => PeerConnection::Closed(runtime.incarnation),
            false => PeerConnection::Open(runtime.incarnation),
        })
    }

    /// Returns whether the run's version of the models has this correction.
    pub(crate) fn has(&mut self, correction: Correction) -> bool {
        self.core().setup.version.has(correction)
    }

    pub(crate) fn is_model_checked(&mut self) -> bool {
        self.core().capture.is_some()
    }

    pub(crate) fn is_down(&mut self, node: NodeId) -> bool {
        matches!(self.liveness(node), Liveness::Killed | Liveness::Off)
    }

    /// Returns whether this boot of a node has ended, even behind a partition.
    pub(crate) fn has_process_ended(&mut self, node: NodeId, boot: u16) -> bool {
        self.is_down(node) || self.core().runtime(node).incarnation != boot
    }

    /// Tells aimed chaos of a lease whose lifetime only a run shows.
    pub(crate) fn note_expiry(&mut self, lifetime: Duration) {
        self.core().observer.record.expiries.push(lifetime);
    }

    /// Returns the state of a node's process. The model checker treats every node as running.
    pub(crate) fn liveness(&mut self, node: NodeId) -> Liveness {
        if self.is_model_checked() {
            return Liveness::Running;
        }
        let runtime = self.core().runtime(node);
        match runtime.last_crash_mode {
            CrashMode::KeepCache if runtime.is_down() => Liveness::Killed,
            _ if runtime.is_down() => Liveness::Off,
            _ if runtime.status & PAUSED != 0 => Liveness::Paused,
            _ => Liveness::Running,
        }
    }

    /// Returns whether this node's latest crash killed only its process.
    pub(crate) fn was_killed(&mut self) -> bool {
        let me = self.me();
        self.core().runtime(me).last_crash_mode == CrashMode::KeepCache
    }

    /// Returns whether the scenario omits a step.
    pub(crate) fn is_ablated(&mut self, step: u16) -> bool {
        self.core().setup.is_ablated(step)
    }

    /// Returns whether a client has invoked this operation.
    pub(crate) fn is_invoked(&mut self, op: OpId) -> bool {
        self.core().clients.history().get(op).is_some()
    }
}
