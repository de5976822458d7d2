//! Repeats the handlers of a run one at a time, so that an experiment can leave some of them out.
//!
//! ```text
//!   rerun of the seed ──`inputs`──▶ turns ──replay of all──▶ their outputs · links · snapshots
//!   snapshot + chosen turns ──`experiment`──▶ outputs ──▶ an invariant │ `signals` for a checker
//! ```
//!
//! A turn is one call of a handler, or a crash. A node is a function of its inputs, so a turn needs no
//! network: it gets its recorded time, clocks and draws, and the message that its sender produces in the
//! experiment. Leaving a turn out amounts to losing its message, delaying its timer or preventing its
//! crash.
//!
//! Limits: a sync takes no time here, and files are not replayed. The caller must therefore check that
//! the replay of all turns shows what the run has shown.

mod effects;
mod experiment;
mod fields;
pub(crate) mod handlers;
pub(crate) mod inputs;
mod node;
mod signals;
#[cfg(test)]
mod tests;

pub(crate) use experiment::{Change, Experiment, Outcome, is_experimenting, quietly};
pub(crate) use node::LoggedRecord;

use crate::{
    base::playground_module::not_in_playground,
    engine::{
        events::{facts::Fact, signal::Signal},
        prelude::*,
        sim::payloads::{MessageSlot, SlotCounts},
    },
};
use effects::Output;
use experiment::Cluster;
use handlers::{Handlers, ReplaySource};
use inputs::{Input, InputLog, Turn};
use node::Losses;
use signals::OuterSignal;

/// The least number of turns from one snapshot of the nodes to the next. A snapshot shares the state of
/// a node until that changes, so more of them would mean more copies.
const SNAPSHOT_INTERVAL_MIN: usize = 16;
/// Bounds the memory of a long run with large states.
const SNAPSHOTS_MAX: usize = 256;

/// Why the handlers of a run cannot be replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Files,
    TooLong,
    /// A handler has read something that the replay does not restore.
    Differs,
}

/// A message, by the turn that has sent it and its position among that turn's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) turn: usize,
    pub(crate) position: usize,
}

/// What the replay of all turns has found out about one of them.
#[derive(Default)]
struct Origin {
    /// The message that it receives.
    message: Option<Link>,
    /// The turn that has set its timer.
    setter: Option<usize>,
    /// The crash before a restart.
    crash: Option<usize>,
    /// The records that a crash or a restart lacks.
    losses: Losses,
    /// If a crash has cut it short, the facts that its node has stated until then.
    stated: Vec<Fact>,
    /// Whether invariants never saw its state, because a crash came before its first message.
    is_hidden: bool,
}

/// The turns of one run, up to an event.
pub(crate) struct Replay {
    handlers: Box<dyn Handlers>,
    turns: Vec<Turn>,
    /// The event and the slot of each message that has left its node, in order.
    sent: Vec<(EventId, MessageSlot)>,
    /// The number of turns until every node has started.
    started: usize,
    origins: Vec<Origin>,
    outputs: Vec<Output>,
    /// The nodes before the first turn, and after each `snapshot_interval` of turns.
    snapshots: Vec<Cluster>,
    /// The signals of the run, up to the last event.
    recorded_signals: Vec<Signal>,
    outer_signals: Vec<OuterSignal>,
    /// The invariant that experiments evaluate.
    invariant: Option<&'static str>,
    /// The payloads that outlive an experiment.
    extent: SlotCounts,
    /// The work so far, in units of about one small handler.
    pub(crate) work: u64,
}

/// What to replay.
#[derive(Clone, Copy)]
pub(crate) struct Extent {
    pub(crate) seed: Seed,
    /// The time and the id of the last event.
    pub(crate) until: (Time, EventId),
    pub(crate) turns_max: usize,
    pub(crate) invariant: Option<&'static str>,
}

impl Replay {
    /// Runs a seed again to log its turns, and replays them all.
    pub(crate) fn of(source: &ReplaySource, extent: Extent) -> Result<Self, Obstacle> {
        not_in_playground();
        let mut handlers = source.handlers().ok_or(Obstacle::Differs)?;
        let (log, mut signals) = log_turns(handlers.as_mut(), extent)?;
        let InputLog { turns, sent, started, .. } = log;
        let mut replay = Self {
            extent: handlers.core().payloads.slot_counts(),
            handlers,
            turns,
            sent,
            started,
            origins: Vec::new(),
            outputs: Vec::new(),
            snapshots: Vec::new(),
            recorded_signals: Vec::new(),
            outer_signals: Vec::new(),
            invariant: extent.invariant,
            work: 0,
        };
        quietly(|| replay.replay_all(&signals)).unwrap_or(Err(Obstacle::Differs))?;
        replay.extent = replay.handlers.core().payloads.slot_counts();
        let (until, last) = extent.until;
        signals.retain(|signal| signal.at < until || signal.event <= last);
        replay.outer_signals = replay.outer_signals(&signals);
        replay.recorded_signals = signals;
        Ok(replay)
    }

    fn snapshot_interval(&self) -> usize {
        self.turns.len().div_ceil(SNAPSHOTS_MAX).max(SNAPSHOT_INTERVAL_MIN)
    }

    fn replay_all(&mut self, signals: &[Signal]) -> Result<(), Obstacle> {
        let mut cluster = self.initial_cluster();
        for index in 0..self.turns.len() {
            if index % self.snapshot_interval() == 0 {
                self.snapshots.push(cluster.clone());
            }
            let origin = self.origin_of(index, &cluster, signals).ok_or(Obstacle::Differs)?;
            self.origins.push(origin);
            let output = self.take_turn(&mut cluster, index, self.turns[index].input, None);
            self.outputs.push(output.ok_or(Obstacle::Differs)?);
        }
        Ok(())
    }

    /// Links a turn to the earlier ones. Returns `None` if their replay has not produced its input.
    fn origin_of(&mut self, index: usize, cluster: &Cluster, signals: &[Signal]) -> Option<Origin> {
        let turn = &self.turns[index];
        let node = cluster.node(turn.node);
        let payloads = &self.handlers.core().payloads;
        let mut origin = Origin::default();
        match turn.input {
            Input::Message { from, message, sent } => {
                let digest = payloads.digest(Payload::Message(message)).fold.short();
                origin.message = Some(self.sender_of(index, (from, message, sent), digest)?);
            }
            Input::Timer(timer) => {
                origin.setter = Some(node.setter_of(payloads.digest(Payload::Timer(timer)))?);
            }
            Input::Boot | Input::Crash => {
                origin.losses = node.losses(&turn.log, &self.turns, payloads)?;
                if matches!(turn.input, Input::Boot) {
                    origin.crash = self.turns[..index].iter().rposition(|it| it.node == turn.node);
                }
            }
            Input::Request(_) => {}
        }
        if self.turns[index].is_cut {
            origin.stated = self.stated_before_crash(index, signals);
            origin.is_hidden = self.sent_by(index).next().is_none();
        }
        Some(origin)
    }

    fn sender_of(
        &self,
        receipt: usize,
        (from, message, sent): (NodeId, MessageSlot, EventId),
        digest: u64,
    ) -> Option<Link> {
        // A duplicate has a slot of its own, and a node's message to itself has no event.
        let original = match self.sent.binary_search_by_key(&sent, |(event, _)| *event) {
            Ok(index) if from != self.turns[receipt].node => self.sent[index].1,
            _ => message,
        };
        let owners = self.turns[..receipt].partition_point(|it| it.first_message <= original.0);
        let to = self.turns[receipt].node;
        (0..owners).rev().filter(|turn| self.turns[*turn].node == from).find_map(|turn| {
            let mut sends = self.outputs[turn].sends.iter();
            Some(Link { turn, position: sends.position(|it| (it.to, it.digest) == (to, digest))? })
        })
    }

    /// Iterates over the messages of a turn that have left its node.
    fn sent_by(&self, index: usize) -> impl Iterator<Item = (EventId, MessageSlot)> {
        let end = self.turns.get(index + 1).map_or(u32::MAX, |next| next.first_message);
        let slots = self.turns[index].first_message..end;
        let earlier = self.sent.partition_point(|(event, _)| *event < self.turns[index].event);
        self.sent[earlier..].iter().copied().filter(move |(_, slot)| slots.contains(&slot.0))
    }

    fn stated_before_crash(&self, index: usize, signals: &[Signal]) -> Vec<Fact> {
        let Turn { node, at, event, .. } = self.turns[index];
        let mut facts = Vec::new();
        for signal in &signals[signals.partition_point(|signal| signal.at < at)..] {
            match signal.what {
                SignalKind::Stated(own, fact) if own == node => facts.push(fact),
                SignalKind::Crashed(own) if own == node && event < signal.event => break,
                _ => {}
            }
        }
        facts
    }

    pub(crate) fn turns(&self) -> &[Turn] {
        &self.turns
    }

    pub(crate) fn recorded_signals(&self) -> &[Signal] {
        &self.recorded_signals
    }

    /// Returns the number of turns until every node has started. Each experiment must have these.
    pub(crate) const fn started(&self) -> usize {
        self.started
    }

    /// Returns the turn without which another has no input: its sender, or the crash before a restart.
    pub(crate) fn source_of(&self, turn: usize) -> Option<usize> {
        let origin = &self.origins[turn];
        origin.message.map(|link| link.turn).or(origin.crash)
    }

    pub(crate) fn has_skipped_step(&self, turn: usize) -> bool {
        self.outputs[turn].has_skipped
    }

    pub(crate) fn message_of(&self, turn: usize) -> Option<Link> {
        self.origins[turn].message
    }

    /// Iterates over the messages of a turn, each with its receiver and its type.
    pub(crate) fn messages_from(&self, turn: usize) -> impl Iterator<Item = (Link, NodeId, u16)> {
        let sends = self.outputs[turn].sends.iter().enumerate();
        sends.map(move |(position, send)| (Link { turn, position }, send.to, send.label))
    }

    /// Returns the event with which a message has left its node, unless a crash has prevented that.
    pub(crate) fn send_event(&mut self, link: Link) -> Option<EventId> {
        let sends = &self.outputs[link.turn].sends;
        let own = sends[link.position];
        // A broadcast has equal messages, which leave in order. One to the sender itself has no event.
        let sender = self.turns[link.turn].node;
        let earlier = sends[..link.position].iter();
        let nth = earlier.filter(|it| it.digest == own.digest && it.to != sender).count();
        let sent: Vec<_> = self.sent_by(link.turn).filter(|_| own.to != sender).collect();
        let payloads = &self.handlers.core().payloads;
        let mut equal = sent.into_iter().filter(|(_, slot)| {
            payloads.digest(Payload::Message(*slot)).fold.short() == own.digest
        });
        equal.nth(nth).map(|(event, _)| event)
    }
}

/// Returns the turns of a run up to an event, and the signals up to its time.
fn log_turns(
    handlers: &mut dyn Handlers,
    extent: Extent,
) -> Result<(InputLog, Vec<Signal>), Obstacle> {
    let (until, last) = extent.until;
    let mut signals = signals::Collector(Vec::new());
    handlers.core().start_logging_inputs();
    // The run may end with a panic, whose turn is logged by then.
    _ = quietly(|| handlers.run(extent.seed, until, &mut signals));

    let core = handlers.core();
    if core.runtimes.iter().any(|runtime| !runtime.storage.disk().is_unused()) {
        return Err(Obstacle::Files);
    }
    let mut log = core.finish_logging_inputs();
    log.turns.retain(|turn| turn.event <= last);
    match log.turns.len() {
        0 => Err(Obstacle::Differs),
        count if extent.turns_max < count => Err(Obstacle::TooLong),
        _ => Ok((log, signals.0)),
    }
}
