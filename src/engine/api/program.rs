//! The engine's side of nodes that run in a user's program.
//!
//! ```text
//!   cli: --program ──▶ Launcher ──Registry──▶ LoadContext ──▶ a protocol's settings
//!                         └─launch──▶ Connection: one line out, one line back
//! ```
//!
//! Only the command line implements these traits, and only for a command that it was given. No
//! lower layer can name a program, so no file can start one.

use super::context::Ctx;
use crate::{
    base::model_version::Correction,
    engine::{events::named::PRINT_EVENT, prelude::*, sim::node::PAUSED},
};
use std::{
    fmt::{self, Debug},
    sync::Arc,
};

/// The start of the message of a run that a user's program ended.
pub(crate) const FAILURE_PREFIX: &str = "the program failed: ";

/// Starts instances of the user's program.
pub(crate) trait Launcher: Debug + Send + Sync {
    /// Starts a child process, or explains why it cannot be started.
    fn launch(&self) -> Result<Box<dyn Connection>, String>;

    /// Stops the whole command with an error, because further runs would fail in the same way.
    fn abort(&self, message: String);

    /// Keeps a child that a thread no longer needs, until the command ends or `take` returns it.
    fn keep(&self, _child: IdleChild) {}

    /// Returns a kept child that has received this greeting.
    fn take(&self, _greeting: &str, _purpose: Purpose) -> Option<IdleChild> {
        None
    }
}

/// What a child is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Runs,
    /// Reruns need another process, whose objects have other addresses.
    Reruns,
    /// It has run an application's fixtures, and only has to stay alive.
    Fixtures,
}

/// A child that has answered the greeting, and that no thread uses.
pub(crate) struct IdleChild {
    pub(crate) connection: Box<dyn Connection>,
    pub(crate) greeting: Arc<str>,
    pub(crate) reply: String,
    pub(crate) purpose: Purpose,
}

impl Debug for IdleChild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdleChild").field("purpose", &self.purpose).finish_non_exhaustive()
    }
}

/// A running child process. Dropping it ends the process.
pub(crate) trait Connection: Send {
    /// Sends a line and returns the reply. Neither includes the line break. After an error, the
    /// connection is unusable.
    fn exchange(&mut self, line: &str) -> Result<String, ExchangeError>;

    /// Selects a longer time limit, for work such as migrations.
    fn set_patient(&mut self, _is_patient: bool) {}
}

/// The reason that a child gave no reply. Each text completes the sentence "the program …", and may
/// continue with the child's last error output on further lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExchangeError {
    /// The process ended.
    Exited(String),
    /// The process exceeded a limit or broke the interface.
    Misbehaved(String),
}

/// The unwind payload of a run that a user's program ended. The first line of the message starts
/// with [`FAILURE_PREFIX`] and identifies the failure, and the second says where it happened.
#[derive(Clone, Debug)]
pub(crate) struct ProgramFailure(pub(crate) String);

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
    /// Returns the event that this handler handles. Call it before any effect.
    pub(crate) fn handled_event(&mut self) -> EventId {
        self.core().cause
    }

    /// Attaches printed text to an event of a recorded run. This is not an effect, so printing
    /// does not change a run.
    pub(crate) fn print(&mut self, event: EventId, text: &str) {
        let me = self.me();
        let core = self.core();
        if core.observer.is_recording() {
            let mut facts = core.observer.take_fact_buffer();
            facts.emit_event(PRINT_EVENT, &[("text", text.to_owned().into())]);
            facts.drain().for_each(|fact| core.signal(event, SignalKind::Stated(me, fact)));
            core.observer.return_fact_buffer(facts);
        }
    }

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
        let me = self.me();
        let core = self.core();
        if core.capture.is_some() {
            return Some(0);
        }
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
        if self.core().capture.is_some() || !self.has(Correction::DelayedJoinIgnored) {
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
        self.core().setup.script.version.has(correction)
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
        self.core().observer.counters_mut().expiries.push(lifetime);
    }

    /// Returns the state of a node's process. The model checker treats every node as running.
    pub(crate) fn liveness(&mut self, node: NodeId) -> Liveness {
        if self.core().capture.is_some() {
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
