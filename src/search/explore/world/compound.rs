//! The reduced transitions of one node: those that the rest of the system can tell apart.
//!
//! ```text
//!   handler ──▶ blocked on its sync ──▶ sync done │ crash       one transition for each ending
//!   a crash inside a handler, covered by one after it           omitted
//!   an input that changes nothing and has no effect             omitted; a message stays in flight
//! ```
//!
//! Each reduction keeps every violation of a safety property:
//!
//! - A handler that has no outward effect before its blocking sync commutes with the steps of all
//!   other nodes, and its own node can do nothing else. It can therefore wait until the sync ends.
//! - A message need never arrive. So a crash is covered by one that leaves the same disk and the
//!   same checker events, and has sent more.
//! - For the same reason, a state with a further message in flight can do all that the other can.
//!
//! `postponement` builds longer compounds from these. `successors` has the reductions that depend on
//! the global state.

use super::clients::SessionsId;
use crate::{
    base::{ids::OpId, table::Table, time::Time},
    engine::{
        clients::retry_policy::ReplyHint,
        events::{operations::Answer, signal::SignalKind},
        untimed::{
            DiskActivity, HandlerCrashPoint, LocalStateId, MessageId, NodeInput, NodeStepper,
            NodeTransition, TransitionId, ViewId,
        },
    },
};
use std::{collections::BTreeMap, ops::Range};

/// The estimated size of a compound with its share of the index, in bytes.
const COMPOUND_BYTES: usize = 96;

/// One transition of the untimed driver, with its input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeStep {
    pub(super) input: NodeInput,
    pub(super) transition: TransitionId,
}

impl NodeStep {
    pub(super) fn crashes(self, untimed: &NodeStepper) -> bool {
        self.input == NodeInput::Crash
            || untimed.outcome(self.transition).cut != HandlerCrashPoint::Nowhere
    }
}

/// What the compounds of a local state depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Query {
    pub(super) input: NodeInput,
    pub(super) may_crash: bool,
    pub(super) time_lower_bound: Time,
    pub(super) tokens: SessionsId,
}

/// The compounds found so far. A compound is a sequence of steps that counts as one transition.
pub(super) struct Compounds {
    all: Vec<Vec<NodeStep>>,
    by_state: Vec<Table<Query, Range<u32>>>,
    /// Whether an invariant has a memory, and so can tell a state that lasts no time.
    keeps_views: bool,
}

impl Compounds {
    pub(super) fn new(keeps_views: bool) -> Self {
        Self { all: Vec::new(), by_state: Vec::new(), keeps_views }
    }

    pub(super) fn steps(&self, id: u32) -> &[NodeStep] {
        &self.all[id as usize]
    }

    pub(super) fn bytes(&self) -> u64 {
        ((self.all.len() + self.by_state.len()) * COMPOUND_BYTES) as u64
    }

    pub(super) fn add(&mut self, compounds: Vec<Vec<NodeStep>>) -> Range<u32> {
        let start = self.all.len() as u32;
        self.all.extend(compounds);
        start..self.all.len() as u32
    }

    /// Returns the ids of the compounds that begin with an input. The driver has the query's time and
    /// tokens.
    pub(super) fn of(
        &mut self,
        untimed: &mut NodeStepper,
        at: LocalStateId,
        query: Query,
    ) -> Range<u32> {
        let index = at.0 as usize;
        if let Some(known) = self.by_state.get(index).and_then(|table| table.get(&query)) {
            return known.clone();
        }
        let is_disk_idle = untimed.situation(at).disk == DiskActivity::Idle;
        let mut builder = Builder { untimed, may_crash: query.may_crash, found: Vec::new() };
        builder.extend(&[], at, query.input, is_disk_idle);
        if query.may_crash && query.input != NodeInput::Crash {
            builder.omit_covered_crashes(at, self.keeps_views);
        }
        builder.omit_idle_inputs(at);

        let ids = self.add(builder.found);
        if self.by_state.len() <= index {
            self.by_state.resize_with(index + 1, Table::new);
        }
        self.by_state[index].insert(query, ids.clone());
        ids
    }
}

struct Builder<'a> {
    untimed: &'a mut NodeStepper,
    may_crash: bool,
    found: Vec<Vec<NodeStep>>,
}

impl Builder<'_> {
    /// Adds the compounds that continue `prefix` with an input. `may_merge` is false behind a grouped
    /// sync, during which the node has handled other events.
    fn extend(&mut self, prefix: &[NodeStep], at: LocalStateId, input: NodeInput, may_merge: bool) {
        let with = |id: u32| [prefix, &[NodeStep { input, transition: TransitionId(id) }]].concat();
        for id in self.untimed.outcomes(at, input) {
            let next = self.untimed.outcome(TransitionId(id)).next;
            let can_wait = self.is_silent(TransitionId(id))
                && !self.untimed.outcome(TransitionId(id)).sets_timer;
            if may_merge && can_wait && self.is_blocked(next) {
                self.extend(&with(id), next, NodeInput::Durable, true);
                if self.may_crash {
                    self.extend(&with(id), next, NodeInput::Crash, false);
                }
            } else {
                self.found.push(with(id));
            }
        }
        if self.may_crash && input != NodeInput::Crash {
            let cuts = self.untimed.cuts(at, input);
            self.found.extend(cuts.map(with));
        }
    }

    fn is_blocked(&self, at: LocalStateId) -> bool {
        let state = self.untimed.situation(at);
        state.is_up && !state.takes_input && state.disk != DiskActivity::Idle
    }

    /// Returns whether nothing outside the node sees a transition, and it reads no clock.
    fn is_silent(&self, id: TransitionId) -> bool {
        let NodeTransition { sent, answers, signals, earliest, views, .. } =
            self.untimed.outcome(id);
        sent.is_empty()
            && answers.is_empty()
            && signals.is_empty()
            && earliest.is_none()
            && views.is_empty()
    }

    fn omit_idle_inputs(&mut self, at: LocalStateId) {
        let mut found = std::mem::take(&mut self.found);
        found.retain(|steps| {
            let last = steps[steps.len() - 1].transition;
            self.untimed.outcome(last).next != at || !self.is_silent(last)
        });
        self.found = found;
    }

    /// Omits each crash that one between two handlers covers: before this input, or after it.
    fn omit_covered_crashes(&mut self, at: LocalStateId, keeps_views: bool) {
        let mut survived = Vec::new();
        if self.untimed.situation(at).is_up {
            survived.push(Effects::none(at));
        }
        for steps in self.found.iter().filter(|steps| !self.crashes(steps)) {
            survived.push(Effects::of(self.untimed, at, steps));
        }

        let mut covering = BTreeMap::<LocalStateId, Vec<Effects>>::new();
        for before in survived {
            for id in self.untimed.outcomes(before.next, NodeInput::Crash) {
                let mut effects = before.clone();
                effects.add(self.untimed, TransitionId(id));
                covering.entry(effects.next).or_default().push(effects);
            }
        }

        let mut found = std::mem::take(&mut self.found);
        found.retain(|steps| {
            let own = Effects::of(self.untimed, at, steps);
            let mut others = covering.get(&own.next).into_iter().flatten();
            !self.crashes(steps) || !others.any(|other| other.covers(&own, keeps_views))
        });
        self.found = found;
    }

    fn crashes(&self, steps: &[NodeStep]) -> bool {
        steps[steps.len() - 1].crashes(self.untimed)
    }
}

/// All that some steps of a node do.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Effects {
    pub(super) next: LocalStateId,
    pub(super) sent: Vec<MessageId>,
    pub(super) answers: Vec<((OpId, Answer), Option<ReplyHint>)>,
    pub(super) signals: Vec<SignalKind>,
    pub(super) views: Vec<ViewId>,
    pub(super) earliest: Option<Time>,
}

impl Effects {
    pub(super) fn none(at: LocalStateId) -> Self {
        Self {
            next: at,
            sent: Vec::new(),
            answers: Vec::new(),
            signals: Vec::new(),
            views: Vec::new(),
            earliest: None,
        }
    }

    pub(super) fn of(untimed: &NodeStepper, at: LocalStateId, steps: &[NodeStep]) -> Self {
        let mut effects = Self::none(at);
        steps.iter().for_each(|step| effects.add(untimed, step.transition));
        effects
    }

    fn add(&mut self, untimed: &NodeStepper, id: TransitionId) {
        let transition = untimed.outcome(id);
        self.next = transition.next;
        self.sent.extend(&transition.sent);
        let hints = transition.hints.iter().copied();
        self.answers.extend(transition.answers.iter().copied().zip(hints));
        self.signals.extend(&transition.signals);
        self.views.extend(&transition.views);
        self.earliest = transition.earliest.or(self.earliest);
    }

    /// Returns whether these effects allow all that `other` does. Both end with a crash, in the same
    /// state and so in the same view.
    fn covers(&self, other: &Self, keeps_views: bool) -> bool {
        let while_up = other.views.split_last().map_or(&[][..], |(_, earlier)| earlier);
        let covers_views = match keeps_views {
            true => self.views == other.views,
            false => self.views.starts_with(while_up),
        };
        covers_views
            && self.signals == other.signals
            && self.earliest == other.earliest
            && self.sent.starts_with(&other.sent)
            && self.answers.starts_with(&other.answers)
    }
}
