//! Takes chosen turns again, after the recorded ones up to a point.
//!
//! ```text
//!   turns   ██████████████ ─ ─ █ ─ █ █ ─ ─ █
//!           as recorded   ▲ start: only the kept ones, each with what its sender now produces
//! ```
//!
//! A kept turn may have no input: its sender no longer sends such a message, its timer is not set, or its
//! node is down. That makes an experiment impossible, unless it has a [`Change`]: the turn is then one of
//! the things that the change has prevented, and the others go on.

use super::{
    Link, Replay,
    effects::{Output, Sent, armed, recovery_signals},
    fields::Fields,
    inputs::Input,
    node::Node,
    signals::client_operations,
};
use crate::{
    base::table::{Set, Table},
    engine::{invariants::replayed::ReplayedInvariant, prelude::*, sim::progress::Section},
};
use std::{
    cell::Cell,
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
};

/// The number of handlers that an added message may cause: enough for a response and its effect.
const ADDED_TURNS_MAX: usize = 4;
/// Formatting this many bytes of a state is one unit of work.
const BYTES_PER_WORK: u64 = 100;

#[derive(Clone, Copy)]
pub(crate) struct Experiment<'a> {
    /// The number of turns that are taken as recorded.
    pub(crate) start: usize,
    /// Only those from `start` on count.
    pub(crate) kept: &'a Set<usize>,
    pub(crate) change: Option<Change>,
    /// Whether the outcome lists the fields that each kept turn changes, which is slow.
    pub(crate) lists_fields: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// The message arrives as soon as it is sent, and so do the first messages that it causes.
    Deliver(Link),
    /// The turn sees an earlier time.
    Time(usize, Time),
    /// The turn takes the steps that the scenario omits.
    TakeAllSteps(usize),
    /// Just before a turn, a timer of this type fires on a node, if it is overdue by then.
    Fire { before: usize, node: NodeId, label: u16 },
}

#[derive(Default)]
pub(crate) struct Outcome {
    pub(super) outputs: Table<usize, Output>,
    /// Those of the handlers that an added message has caused, with their nodes. Such a handler may have
    /// sent what a later turn sent in the run, as when a quorum is complete earlier.
    pub(super) added: Vec<(NodeId, Output)>,
    /// The first turn after which the invariant is false, and its message.
    pub(crate) violation: Option<(usize, String)>,
    /// The message of the panic in the last turn.
    pub(crate) panic: Option<String>,
    /// The hashed names of the fields that each kept handler has changed, apart from boots.
    pub(crate) fields: Table<usize, Vec<u64>>,
}

pub(super) struct Cluster {
    nodes: Vec<Rc<Node>>,
    invariant: Option<Box<dyn ReplayedInvariant>>,
    violation: Option<(usize, String)>,
}

impl Clone for Cluster {
    fn clone(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            invariant: self.invariant.as_ref().map(|invariant| invariant.fork()),
            violation: self.violation.clone(),
        }
    }
}

impl Cluster {
    pub(super) fn node(&self, node: NodeId) -> &Node {
        &self.nodes[usize::from(node.0)]
    }

    fn node_mut(&mut self, node: NodeId) -> &mut Node {
        Rc::make_mut(&mut self.nodes[usize::from(node.0)])
    }
}

std::thread_local! {
    static IS_EXPERIMENTING: Cell<bool> = const { Cell::new(false) };
}

/// Returns whether a panic on this thread belongs to an experiment, and so is no news to the user.
pub(crate) fn is_experimenting() -> bool {
    IS_EXPERIMENTING.get()
}

/// Calls code that may panic on a state which no run has reached. The error is the panic's message.
pub(crate) fn quietly<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let outer = IS_EXPERIMENTING.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    IS_EXPERIMENTING.set(outer);
    result.map_err(|payload| match payload.downcast::<String>() {
        Ok(message) => *message,
        Err(payload) => payload.downcast_ref::<&str>().copied().unwrap_or_default().to_owned(),
    })
}

impl Replay {
    pub(super) fn initial_cluster(&mut self) -> Cluster {
        Cluster {
            nodes: vec![Rc::default(); self.handlers.core().runtimes.len()],
            invariant: self.invariant.and_then(|name| self.handlers.invariant(name)),
            violation: None,
        }
    }

    /// Returns `None` if the experiment is impossible, panics before its last turn, or makes an assumption
    /// false.
    pub(crate) fn run(&mut self, experiment: &Experiment<'_>) -> Option<Outcome> {
        let _section = Section::of(&self.handlers.core().catalog);
        let setup = Arc::clone(&self.handlers.core().setup);
        let outcome = quietly(|| self.take_turns(experiment));
        // A panic may have left the setup of one turn in place.
        self.handlers.core().setup = setup;
        self.handlers.core().payloads.truncate(self.extent);
        outcome.ok()?
    }

    fn take_turns(&mut self, experiment: &Experiment<'_>) -> Option<Outcome> {
        let mut cluster = self.cluster_before(experiment.start)?;
        let mut outcome = Outcome::default();
        let mut latest_fields: Table<NodeId, Fields> = Table::new();
        for &index in experiment.kept.iter().filter(|index| experiment.start <= **index) {
            let time = match experiment.change {
                Some(Change::Deliver(link)) if self.message_of(index) == Some(link) => continue,
                Some(Change::Time(turn, time)) if turn == index => Some(time),
                _ => None,
            };
            let mut fired = Vec::new();
            if let Some(Change::Fire { before, node, label }) = experiment.change
                && before == index
            {
                fired = self.fire_overdue_timer(&mut cluster, index, node, label)?.signals;
            }
            let node = self.turns[index].node;
            let input = self.input_in(experiment.start, &outcome, index);
            let Some(input) = input.filter(|_| self.is_ready_for(&cluster, index)) else {
                // Only a change may prevent a kept turn.
                experiment.change?;
                outcome.outputs.insert(index, Output { signals: fired, ..Output::default() });
                continue;
            };
            let earlier_fields = match latest_fields.remove(&node) {
                _ if !experiment.lists_fields || matches!(input, Input::Crash) => None,
                known => known.or_else(|| self.fields_of(cluster.node(node))),
            };

            let mut output = match experiment.change {
                Some(Change::TakeAllSteps(turn)) if turn == index => {
                    self.take_turn_with_all_steps(&mut cluster, index, input)?
                }
                _ => self.take_turn(&mut cluster, index, input, time)?,
            };
            if let Some(earlier) = earlier_fields
                && let Some(fields) = self.fields_of(cluster.node(node))
            {
                outcome.fields.insert(index, fields.changed_since(&earlier).collect());
                latest_fields.insert(node, fields);
            }
            // A message of a first boot waits until every node has started.
            if let Some(Change::Deliver(link)) = experiment.change
                && index == link.turn.max(self.started.saturating_sub(1))
            {
                let sent =
                    self.counterpart(link, outcome.outputs.get(&link.turn).unwrap_or(&output));
                let first = sent.map(|sent| (self.turns[link.turn].node, sent));
                outcome.added = self.deliver_at_once(&mut cluster, first, index, &mut output)?;
            }
            output.signals.splice(..0, fired);
            outcome.panic = output.panic.take();
            outcome.outputs.insert(index, output);
        }

        outcome.violation = cluster.violation;
        if let Some(invariant) = cluster.invariant.as_mut().filter(|it| it.reads_history()) {
            let history = client_operations(&self.signals(experiment, &outcome));
            let message = invariant.violation(&history, self.handlers.core());
            outcome.violation = message.map(|message| (self.turns.len() - 1, message));
        }
        Some(outcome)
    }

    fn cluster_before(&mut self, start: usize) -> Option<Cluster> {
        // The copy of a state may share memory with the original. A replay from boot must not rely on one.
        if start == 0 {
            return Some(self.initial_cluster());
        }
        let interval = self.snapshot_interval();
        let snapshot = (start / interval).min(self.snapshots.len() - 1);
        let mut cluster = self.snapshots[snapshot].clone();
        for index in snapshot * interval..start {
            self.take_turn(&mut cluster, index, self.turns[index].input, None)?;
        }
        Some(cluster)
    }

    fn fields_of(&mut self, node: &Node) -> Option<Fields> {
        let fields = Fields::of(node.state.as_ref()?);
        self.work += fields.bytes / BYTES_PER_WORK;
        Some(fields)
    }

    /// Returns the input of a turn, with the message that its sender has produced in the experiment.
    fn input_in(&self, start: usize, outcome: &Outcome, index: usize) -> Option<Input> {
        let mut input = self.turns[index].input;
        if let Input::Message { message, .. } = &mut input
            && let Some(link) = self.message_of(index).filter(|link| start <= link.turn)
        {
            let sender = self.turns[link.turn].node;
            let added = outcome.added.iter().filter(|(node, _)| *node == sender).map(|it| &it.1);
            let mut outputs = [outcome.outputs.get(&link.turn)?].into_iter().chain(added);
            *message = outputs.find_map(|output| self.counterpart(link, output))?.message;
        }
        Some(input)
    }

    /// Returns whether a turn's node is in a state to take it.
    fn is_ready_for(&mut self, cluster: &Cluster, index: usize) -> bool {
        let turn = &self.turns[index];
        let node = cluster.node(turn.node);
        match turn.input {
            Input::Crash => true,
            _ if node.awaits_crash && !turn.is_cut => false,
            Input::Boot => node.state.is_none(),
            Input::Timer(timer) => self.origins[index].setter.is_some_and(|setter| {
                node.position_of_timer(armed(self.handlers.core(), timer, setter)).is_some()
            }),
            Input::Message { .. } | Input::Request(_) => node.state.is_some(),
        }
    }

    /// Returns the message of an output that corresponds to a recorded one: an equal one, or else the one
    /// with the same receiver, type and position among such messages.
    fn counterpart(&self, link: Link, output: &Output) -> Option<Sent> {
        let recorded = &self.outputs[link.turn].sends;
        let own = recorded[link.position];
        let is_candidate = |other: &&Sent| (other.to, other.label) == (own.to, own.label);
        let nth = recorded[..link.position].iter().filter(is_candidate).count();
        let mut candidates = output.sends.iter().filter(is_candidate);
        let equal = candidates.clone().find(|other| other.digest == own.digest);
        equal.or_else(|| candidates.nth(nth)).copied()
    }

    /// Delivers a node's message after a turn, and those that it causes. Their signals join that turn's.
    fn deliver_at_once(
        &mut self,
        cluster: &mut Cluster,
        first: Option<(NodeId, Sent)>,
        turn: usize,
        output: &mut Output,
    ) -> Option<Vec<(NodeId, Output)>> {
        let mut queue = VecDeque::from_iter(first);
        let mut all = Vec::new();
        for _ in 0..ADDED_TURNS_MAX {
            let Some((from, Sent { to, message, .. })) = queue.pop_front() else { break };
            if cluster.node(to).state.is_none() {
                continue;
            }
            let input = Input::Message { from, message, sent: EventId(0) };
            let mut added = self.call_handler(cluster.node_mut(to), to, input, None)?;
            if added.panic.is_some() {
                return None;
            }
            queue.extend(added.sends.iter().map(|sent| (to, *sent)));
            output.signals.append(&mut added.signals);
            all.push((to, added));
            self.check_invariant(cluster, to, turn)?;
        }
        Some(all)
    }

    fn take_turn_with_all_steps(
        &mut self,
        cluster: &mut Cluster,
        index: usize,
        input: Input,
    ) -> Option<Output> {
        let setup = Arc::clone(&self.handlers.core().setup);
        Arc::make_mut(&mut self.handlers.core().setup).ablated = 0;
        let output = self.take_turn(cluster, index, input, None);
        self.handlers.core().setup = setup;
        output
    }

    fn fire_overdue_timer(
        &mut self,
        cluster: &mut Cluster,
        before: usize,
        id: NodeId,
        label: u16,
    ) -> Option<Output> {
        let turn = &self.turns[before];
        self.handlers.core().restore_surroundings(turn);
        let node = cluster.node_mut(id);
        let Some(timer) = node.take_overdue_timer(label, turn.at) else {
            return Some(Output::default());
        };
        let output = self.call_handler(node, id, Input::Timer(timer), None)?;
        self.check_invariant(cluster, id, before).filter(|()| output.panic.is_none())?;
        Some(output)
    }

    /// Returns the node, the type and the setter of each timer that was set before a turn of the run.
    pub(crate) fn timers_before(&mut self, turn: usize) -> Vec<(NodeId, u16, usize)> {
        let cluster = quietly(|| self.cluster_before(turn));
        self.handlers.core().payloads.truncate(self.extent);
        let mut timers = Vec::new();
        for (id, node) in (0..).zip(cluster.ok().flatten().map_or_else(Vec::new, |it| it.nodes)) {
            timers.extend(node.timers.iter().map(|timer| (NodeId(id), timer.label, timer.setter)));
        }
        timers
    }

    /// Takes one turn, at its recorded time unless another is given.
    pub(super) fn take_turn(
        &mut self,
        cluster: &mut Cluster,
        index: usize,
        mut input: Input,
        time: Option<Time>,
    ) -> Option<Output> {
        if !self.is_ready_for(cluster, index) {
            return None;
        }
        let turn = &self.turns[index];
        let origin = &self.origins[index];
        let id = turn.node;
        let core = self.handlers.core();
        core.restore_surroundings(turn);
        core.scheduler.set_time(time.unwrap_or(turn.at));
        let node = cluster.node_mut(id);

        let mut signals = Vec::new();
        match &mut input {
            Input::Crash => {
                node.crash(&origin.losses);
                self.check_invariant(cluster, id, index)?;
                let signals = vec![(None, vec![SignalKind::Crashed(id)])];
                return Some(Output { signals, ..Output::default() });
            }
            Input::Boot => {
                node.crash(&origin.losses);
                signals.push((None, recovery_signals(core, id, node)));
                node.state = Some(self.handlers.recover(id, &node.log));
            }
            Input::Timer(timer) => *timer = node.take_timer(armed(core, *timer, origin.setter?))?,
            Input::Message { .. } | Input::Request(_) => {}
        }

        node.awaits_crash = turn.is_cut;
        let mut output = self.call_handler(node, id, input, Some(index))?;
        output.signals.splice(..0, signals);
        if output.panic.is_some() {
            return (index == self.turns.len() - 1).then_some(output);
        }
        if !self.origins[index].is_hidden {
            self.check_invariant(cluster, id, index)?;
        }
        Some(output)
    }

    /// Shows a node to the invariant. Returns `None` if that makes an assumption false.
    fn check_invariant(&mut self, cluster: &mut Cluster, id: NodeId, index: usize) -> Option<()> {
        let Some(invariant) = &mut cluster.invariant else { return Some(()) };
        let node = &cluster.nodes[usize::from(id.0)];
        let core = self.handlers.core();
        invariant.show(id, node.state.as_ref(), &node.log[..node.durable], core);
        self.work += 1 + node.log.len() as u64 / 10;
        if index + 1 < self.started || cluster.violation.is_some() {
            return Some(());
        }
        if invariant.has_false_assumption(core) {
            return None;
        }
        if !invariant.reads_history() {
            cluster.violation = invariant.violation(&[], core).map(|message| (index, message));
        }
        Some(())
    }
}
