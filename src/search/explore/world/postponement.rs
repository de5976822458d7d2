//! Postpones the deliveries that nothing outside their node can see, until a step depends on them.
//!
//! ```text
//!   state ──quiet──▶ · ──quiet──▶ · ──visible──▶      one transition, such as a quorum and its effect
//!   state ──quiet──▶ · ──visible──▶                   omitted, if the two steps commute
//! ```
//!
//! A *quiet* delivery changes only its node's memory, and sets no timer. It commutes with the steps
//! of other nodes, and its message stays in flight, so it can wait until its own node's next visible
//! step. If it also commutes with that step, it can wait longer.
//!
//! Limits: an invariant that reads the nodes' states sees every delivery, so nothing is postponed
//! where one does. One that reads only their records does not.

use super::{
    clients::SessionsId,
    compound::{Compounds, Effects, NodeStep, Query},
};
use crate::{
    base::time::Time,
    engine::{
        clients::retry_policy::ReplyHint,
        untimed::{DiskActivity, LocalStateId, NodeInput, NodeStepper},
    },
};
use std::{collections::BTreeMap, ops::Range};

/// The number of combinations of quiet deliveries above which they are taken one by one instead.
const POINTS_MAX: usize = 256;
/// A message that changes its node at this many further deliveries is assumed to do so without end.
/// Listing its combinations would only reach `POINTS_MAX`, through ever larger states.
const REDELIVERIES_MAX: usize = 3;
/// The estimated size of a cached result, in bytes.
const ENTRY_BYTES: usize = 192;

/// All that the steps of one node depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Situation {
    pub(super) at: LocalStateId,
    /// The messages and requests in flight to the node, with their copies.
    pub(super) offered: Vec<NodeInput>,
    pub(super) may_crash: bool,
    pub(super) may_fire: bool,
    /// Whether a message of the node to itself precedes all other inputs.
    pub(super) is_local_first: bool,
    pub(super) time_lower_bound: Time,
    pub(super) tokens: SessionsId,
}

/// What a model ignores.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Unobserved {
    pub(super) signals: bool,
    pub(super) answers: bool,
    /// Whether that includes the answers with a session token.
    pub(super) tokens: bool,
    /// Whether a delivered message stays in flight.
    pub(super) deliveries: bool,
}

pub(super) struct Postponement {
    unobserved: Unobserved,
    known: BTreeMap<Situation, Option<Range<u32>>>,
    /// The argument of the next call of [`Self::compounds`], which keeps its allocation.
    pub(super) situation: Situation,
}

impl Postponement {
    pub(super) fn new(unobserved: Unobserved) -> Self {
        Self { unobserved, known: BTreeMap::new(), situation: Situation::default() }
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.known.len() * ENTRY_BYTES) as u64
    }

    /// Returns the ids of the compounds of some quiet deliveries and one visible step, or `None` if
    /// there are too many.
    pub(super) fn compounds(
        &mut self,
        untimed: &mut NodeStepper,
        compounds: &mut Compounds,
    ) -> Option<Range<u32>> {
        if let Some(known) = self.known.get(&self.situation) {
            return known.clone();
        }
        let Self { unobserved, ref situation, .. } = *self;
        let mut search = Search { untimed, compounds, unobserved, situation };
        let ids = search.run().map(|found| compounds.add(found));
        self.known.insert(self.situation.clone(), ids.clone());
        ids
    }
}

/// A state of the node after some quiet deliveries.
struct Point {
    at: LocalStateId,
    offered: Vec<NodeInput>,
    steps: Vec<NodeStep>,
    /// The earlier points from which one quiet delivery leads here, each with that delivery.
    sources: Vec<(usize, NodeInput)>,
}

struct Search<'a> {
    untimed: &'a mut NodeStepper,
    compounds: &'a mut Compounds,
    unobserved: Unobserved,
    situation: &'a Situation,
}

impl Search<'_> {
    fn run(&mut self) -> Option<Vec<Vec<NodeStep>>> {
        let at = self.situation.at;
        let offered = self.situation.offered.clone();
        let mut points = vec![Point { at, offered, steps: Vec::new(), sources: Vec::new() }];
        let mut found = Vec::new();
        for index in 0..POINTS_MAX {
            let Some(point) = points.get(index) else { return Some(found) };
            let at = point.at;
            for input in self.inputs(at, &point.offered) {
                for id in self.compounds_of(at, input) {
                    let steps = [&points[index].steps, self.compounds.steps(id)].concat();
                    let effects = self.observed(at, id);
                    if self.is_quiet(input, id, &effects) {
                        if self.accumulates(effects.next, input) {
                            return None;
                        }
                        self.add_point(&mut points, index, input, effects.next, steps);
                    } else if !self.can_come_first(&points, index, input, &effects) {
                        found.push(steps);
                    }
                }
            }
        }
        None
    }

    /// Returns whether a message that stays in flight keeps leading quietly to new states, as when
    /// each delivery queues a reply behind a grouped sync.
    fn accumulates(&mut self, at: LocalStateId, input: NodeInput) -> bool {
        if !self.unobserved.deliveries || !matches!(input, NodeInput::Deliver(_)) {
            return false;
        }
        let mut visited = vec![at];
        for index in 0..REDELIVERIES_MAX {
            let from = visited[index];
            if !self.untimed.situation(from).takes_input {
                return false;
            }
            let next = self.compounds_of(from, input).find_map(|id| {
                let effects = self.observed(from, id);
                let is_new = !visited.contains(&effects.next);
                (is_new && self.is_quiet(input, id, &effects)).then_some(effects.next)
            });
            let Some(next) = next else { return false };
            visited.push(next);
        }
        true
    }

    fn add_point(
        &self,
        points: &mut Vec<Point>,
        index: usize,
        input: NodeInput,
        at: LocalStateId,
        steps: Vec<NodeStep>,
    ) {
        let source = (index, input);
        let mut offered = points[index].offered.clone();
        let position = offered.iter().position(|other| *other == input);
        if let Some(position) = position.filter(|_| !self.unobserved.deliveries) {
            offered.remove(position);
        }
        match points.iter().position(|point| point.at == at && point.offered == offered) {
            Some(known) if index < known => points[known].sources.push(source),
            Some(_) => {}
            None => points.push(Point { at, offered, steps, sources: vec![source] }),
        }
    }

    /// Lists the distinct inputs that a running node can take, in an order that all models share.
    fn inputs(&self, at: LocalStateId, offered: &[NodeInput]) -> Vec<NodeInput> {
        let state = self.untimed.situation(at);
        let mut inputs = Vec::new();
        if state.takes_input {
            inputs.extend(offered);
            inputs.extend(state.local.iter().copied().map(NodeInput::Local));
            if self.situation.may_fire {
                inputs.extend(state.timers.iter().copied().map(NodeInput::Timer));
            }
        }
        if state.disk != DiskActivity::Idle {
            inputs.push(NodeInput::Durable);
        }
        if self.situation.may_crash {
            inputs.push(NodeInput::Crash);
        }
        inputs.dedup();
        inputs
    }

    fn compounds_of(&mut self, at: LocalStateId, input: NodeInput) -> Range<u32> {
        let Situation { may_crash, time_lower_bound, tokens, .. } = *self.situation;
        self.compounds.of(self.untimed, at, Query { input, may_crash, time_lower_bound, tokens })
    }

    /// Returns the effects of a compound that the model can see.
    fn observed(&self, at: LocalStateId, compound: u32) -> Effects {
        let mut effects = Effects::of(self.untimed, at, self.compounds.steps(compound));
        if self.unobserved.signals {
            effects.signals.clear();
        }
        if self.unobserved.answers {
            effects.answers.retain(|(_, hint)| {
                !self.unobserved.tokens && matches!(hint, Some(ReplyHint::SessionToken(..)))
            });
        }
        // Only the records of a view can be seen, so one that leaves them as they were is dropped.
        let mut records = self.untimed.records_view(self.untimed.view(at));
        effects.views.retain_mut(|view| {
            *view = self.untimed.records_view(*view);
            std::mem::replace(&mut records, *view) != *view
        });
        effects
    }

    fn is_quiet(&self, input: NodeInput, compound: u32, effects: &Effects) -> bool {
        let mut steps = self.compounds.steps(compound).iter();
        matches!(input, NodeInput::Deliver(_) | NodeInput::Local(_))
            && *effects == Effects::none(effects.next)
            && self.untimed.situation(effects.next).is_up
            && !steps.any(|step| self.untimed.outcome(step.transition).sets_timer)
            && !self.awaits_local(effects.next)
    }

    fn awaits_local(&self, at: LocalStateId) -> bool {
        self.situation.is_local_first && !self.untimed.situation(at).local.is_empty()
    }

    /// Returns whether a visible step has the same result before one of the point's last deliveries.
    fn can_come_first(
        &mut self,
        points: &[Point],
        index: usize,
        input: NodeInput,
        effects: &Effects,
    ) -> bool {
        for &(source, delivery) in &points[index].sources {
            let Point { at, ref offered, .. } = points[source];
            if !self.inputs(at, offered).contains(&input) {
                continue;
            }
            for id in self.compounds_of(at, input) {
                let earlier = self.observed(at, id);
                let between = earlier.next;
                if (Effects { next: effects.next, ..earlier }) == *effects
                    && self.leads_quietly(between, delivery, effects.next)
                {
                    return true;
                }
            }
        }
        false
    }

    /// Returns whether a delivery, or leaving its message in flight, leads from one state to another.
    fn leads_quietly(&mut self, from: LocalStateId, delivery: NodeInput, to: LocalStateId) -> bool {
        if from == to {
            return true;
        }
        let offered = match delivery {
            NodeInput::Deliver(_) => vec![delivery],
            _ => Vec::new(),
        };
        if self.awaits_local(from) || !self.inputs(from, &offered).contains(&delivery) {
            return false;
        }
        self.compounds_of(from, delivery).any(|id| {
            let effects = self.observed(from, id);
            effects.next == to && self.is_quiet(delivery, id, &effects)
        })
    }
}
