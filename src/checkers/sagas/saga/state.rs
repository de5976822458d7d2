//! The tracked state of one saga, and queries on it.
//!
//! ```text
//!   Stated ──▶ apply_fact: append an effect
//!   Booted ──▶ mark_lost: the node's facts are lost     Replayed ──▶ replay_fact: restore in place
//! ```
//!
//! The effects at all resources share one list in emission order, because the checker needs the
//! order across resources, which per-node lists would lose. A saga has only a few effects, so every
//! query scans the list.
//!
//! Limits: among identical effects at one node, a replay restores the first. An unplanned step
//! counts as compensable and without dependencies.

use crate::{
    base::order::Order as _,
    checkers::prelude::*,
    engine::events::facts::{SagaOutcome, StepKind},
    vocabulary::saga_outline::Alternatives,
};
use smallvec::SmallVec;

/// The plan, effects and outcomes of one saga.
#[derive(Clone, Default)]
pub(super) struct SagaState {
    plans: List<PlannedStep>,
    effects: List<EffectRecord>,
    /// The balance changes that have not been lost in a crash.
    pub(super) balance_changes: List<BalanceChange>,
    ends: List<OutcomeRecord>,
    /// The acknowledgement of success to the saga's client.
    pub(super) acked: Option<Signal>,
    /// Steps that took effect after a compensation, and may yet be undone.
    pub(super) late: List<u16>,
    /// Steps exempt from partial rollback (`Kept`) that were in effect when a step they depend on
    /// was compensated, as (step, dependency, compensation event).
    pub(super) kept_dependents: List<(u16, u16, Signal)>,
    pub(super) alternatives: Alternatives,
    /// A bitset of the steps whose compensation has been refused.
    refused: u32,
}

#[derive(Clone, Copy)]
struct PlannedStep {
    node: NodeId,
    step: u16,
    after: u32,
    kind: StepKind,
    signal: Signal,
    survives: bool,
}

/// The execution, compensation or tombstone of a saga step at its participant.
#[derive(Clone, Copy)]
struct EffectRecord {
    node: NodeId,
    step: u16,
    effect: EffectKind,
    signal: Signal,
    survives: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EffectKind {
    Do,
    Undo,
    Tombstone,
}

/// A saga's change to an account balance.
#[derive(Clone, Copy)]
pub(super) struct BalanceChange {
    pub(super) node: NodeId,
    pub(super) account: u32,
    pub(super) delta: i64,
    pub(super) signal: Signal,
}

#[derive(Clone, Copy)]
struct OutcomeRecord {
    node: NodeId,
    end: SagaOutcome,
    signal: Signal,
    survives: bool,
}

fn bit(step: u16) -> u32 {
    1_u32.checked_shl(step.into()).unwrap_or(0)
}

// State updates.

impl SagaState {
    /// Records a newly emitted fact.
    pub(super) fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        let signal = *signal;
        let mut record = |step, effect| {
            self.effects.push(EffectRecord { node, step, effect, signal, survives: true });
        };
        match fact {
            Fact::DidStep(_, step) => record(step, EffectKind::Do),
            Fact::UndidStep(_, step) => record(step, EffectKind::Undo),
            Fact::Tombstoned(_, step) => record(step, EffectKind::Tombstone),
            Fact::Moves { account, by, .. } => {
                self.balance_changes.push(BalanceChange { node, account, delta: by, signal });
            }
            Fact::Planned { step, after, kind, .. } => {
                let same = |plan: &&mut PlannedStep| (plan.node, plan.step) == (node, step);
                match self.plans.iter_mut().find(same) {
                    Some(plan) => (plan.after, plan.kind, plan.survives) = (after, kind, true),
                    None => {
                        self.plans.push(PlannedStep {
                            node,
                            step,
                            after,
                            kind,
                            signal,
                            survives: true,
                        });
                    }
                }
            }
            Fact::SagaEnded(_, end) => {
                let same = |known: &&mut OutcomeRecord| (known.node, known.end) == (node, end);
                match self.ends.iter_mut().find(same) {
                    Some(known) => known.survives = true,
                    None => self.ends.push(OutcomeRecord { node, end, signal, survives: true }),
                }
            }
            _ => {}
        }
    }

    pub(super) fn record_refusal(&mut self, step: u16) {
        self.refused |= bit(step);
    }

    /// Restores a fact that a node replays after a restart.
    pub(super) fn replay_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        let (step, effect) = match fact {
            Fact::DidStep(_, step) => (step, EffectKind::Do),
            Fact::UndidStep(_, step) => (step, EffectKind::Undo),
            Fact::Tombstoned(_, step) => (step, EffectKind::Tombstone),
            other => return self.apply_fact(node, other, signal),
        };
        let lost = |record: &&mut EffectRecord| {
            !record.survives && (record.node, record.step, record.effect) == (node, step, effect)
        };
        match self.effects.iter_mut().find(lost) {
            Some(record) => record.survives = true,
            None => self.apply_fact(node, fact, signal),
        }
    }

    /// Marks a restarting node's facts as lost until it replays them.
    pub(super) fn mark_lost(&mut self, node: NodeId) {
        self.effects.retain(|record| record.node != node || record.survives);
        let effects = self.effects.iter_mut().filter(|record| record.node == node);
        effects.for_each(|record| record.survives = false);
        self.balance_changes.retain(|one| one.node != node);
        let plans = self.plans.iter_mut().filter(|plan| plan.node == node);
        plans.for_each(|plan| plan.survives = false);
        let ends = self.ends.iter_mut().filter(|end| end.node == node);
        ends.for_each(|end| end.survives = false);
    }

    /// Hashes the state that determines future verdicts.
    pub(super) fn fold(&self, fold: &mut StableHasher) {
        let lengths =
            [self.plans.len(), self.effects.len(), self.balance_changes.len(), self.ends.len()];
        for length in lengths {
            fold.word(length as u64);
        }
        for plan in &self.plans {
            fold.words([u64::from(plan.node.0), u64::from(plan.step), u64::from(plan.after)]);
            fold.words([plan.kind as u64, u64::from(plan.survives)]);
        }
        for record in &self.effects {
            fold.words([u64::from(record.node.0), u64::from(record.step)]);
            fold.words([record.effect as u64, u64::from(record.survives)]);
        }
        for BalanceChange { node, account, delta: by, .. } in &self.balance_changes {
            fold.words([u64::from(node.0), u64::from(*account), *by as u64]);
        }
        for end in &self.ends {
            fold.words([u64::from(end.node.0), end.end as u64, u64::from(end.survives)]);
        }
        fold.words([self.late.len() as u64, self.kept_dependents.len() as u64]);
        self.late.iter().for_each(|step| fold.word(u64::from(*step)));
        for (kept, dependency, _) in &self.kept_dependents {
            fold.words([u64::from(*kept), u64::from(*dependency)]);
        }
        if self.refused != 0 || !self.alternatives.is_empty() {
            fold.words([self.refused, self.alternatives.bits()].map(u64::from));
        }
    }
}

// Queries.

impl SagaState {
    /// Iterates in order over a step's effects of one kind that no crash has lost.
    pub(super) fn effects_of(&self, step: u16, effect: EffectKind) -> impl Iterator<Item = Signal> {
        let all = self.effects.iter();
        let expected = move |record: &&EffectRecord| {
            record.survives && (record.step, record.effect) == (step, effect)
        };
        all.filter(expected).map(|record| record.signal)
    }

    /// Returns the `Signal` at which the step first took effect, unless a crash lost that effect.
    pub(super) fn done(&self, step: u16) -> Option<Signal> {
        self.effects_of(step, EffectKind::Do).next()
    }

    /// Returns the checker event of the step's first compensation that no crash has lost.
    pub(super) fn undone(&self, step: u16) -> Option<Signal> {
        self.effects_of(step, EffectKind::Undo).next()
    }

    /// Returns the checker event at which the step took effect, unless it has been undone since.
    pub(super) fn active(&self, step: u16) -> Option<Signal> {
        let changes_step = |record: &&EffectRecord| {
            record.survives && record.step == step && record.effect != EffectKind::Tombstone
        };
        let last = self.effects.iter().rev().find(changes_step)?;
        (last.effect == EffectKind::Do).then_some(last.signal)
    }

    pub(super) fn was_undo_refused(&self, step: u16) -> bool {
        self.refused & bit(step) != 0
    }

    /// Iterates over the effects of a step and its alternatives that have not been undone.
    pub(super) fn active_in_group(&self, step: u16) -> impl Iterator<Item = (u16, Signal)> {
        self.alternatives.group(step).filter_map(|member| Some((member, self.active(member)?)))
    }

    /// Returns the first compensation that no crash has lost, and that turns the saga back.
    pub(super) fn first_undo(&self) -> Option<(u16, Signal)> {
        let undo = self.effects.iter().find(|record| {
            record.survives
                && record.effect == EffectKind::Undo
                && !self.alternatives.replaces(record.step)
        })?;
        Some((undo.step, undo.signal))
    }

    /// Returns all planned, done or undone steps, sorted and without duplicates.
    pub(super) fn steps(&self) -> SmallVec<[u16; 16]> {
        let planned = self.plans.iter().map(|plan| plan.step);
        let changes_step =
            |record: &&EffectRecord| record.survives && record.effect != EffectKind::Tombstone;
        let done = self.effects.iter().filter(changes_step).map(|record| record.step);
        let mut steps: SmallVec<[u16; 16]> = planned.collect();
        for step in done {
            if !steps.contains(&step) {
                steps.push(step);
            }
        }
        steps.order();
        steps.dedup();
        steps
    }

    /// Returns the step's kind; compensable if it was never planned.
    pub(super) fn kind(&self, step: u16) -> StepKind {
        let plan = self.plans.iter().find(|plan| plan.step == step);
        plan.map_or(StepKind::Compensable, |plan| plan.kind)
    }

    /// Returns whether `step` depends on `other`, directly or transitively.
    pub(super) fn depends_on(&self, step: u16, other: u16) -> bool {
        let after = |mask: u32, plan: &PlannedStep| mask | plan.after;
        let mut mask = self.plans.iter().filter(|plan| plan.step == step).fold(0, after);
        loop {
            let more =
                self.plans.iter().filter(|plan| mask & bit(plan.step) != 0).fold(mask, after);
            if more == mask {
                return mask & bit(other) != 0;
            }
            mask = more;
        }
    }

    /// Returns whether a node that satisfies the predicate `at` still has the saga's plan.
    pub(super) fn is_planned(&self, at: impl Fn(NodeId) -> bool) -> bool {
        self.plans.iter().any(|plan| plan.survives && at(plan.node))
    }

    /// Returns whether a node that satisfies `at` has a step that is done and not compensated.
    pub(super) fn has_effect(&self, at: impl Fn(NodeId) -> bool) -> bool {
        let here = |record: &EffectRecord| {
            record.survives && record.effect == EffectKind::Do && at(record.node)
        };
        self.effects.iter().any(|record| here(record) && self.active(record.step).is_some())
    }

    /// Returns the checker event to cite as the saga's start: its plan, or else its first effect.
    pub(super) fn start_signal(&self) -> Option<Signal> {
        let planned = self.plans.iter().find(|plan| plan.survives).map(|plan| plan.signal);
        planned.or_else(|| {
            self.effects.iter().find(|record| record.survives).map(|record| record.signal)
        })
    }

    /// Returns the saga's latest outcome that no crash has lost, if any.
    pub(super) fn end(&self) -> Option<(SagaOutcome, Signal)> {
        let last = self.ends.iter().rev().find(|end| end.survives)?;
        Some((last.end, last.signal))
    }

    /// Returns a final outcome and a different later one, if the saga has both.
    pub(super) fn conflicting_outcomes(&self) -> Option<[(SagaOutcome, Signal); 2]> {
        let mut active = self.ends.iter().filter(|end| end.survives);
        let one = active.find(|end| end.end != SagaOutcome::Parked)?;
        let other = active.find(|end| end.end != one.end)?;
        Some([(one.end, one.signal), (other.end, other.signal)])
    }

    /// Finds a step that took effect after the first compensation and is still in effect although
    /// the saga has ended.
    pub(super) fn late(&self) -> Option<(u16, [Signal; 3])> {
        let (end, ended) = self.end().filter(|(end, _)| *end != SagaOutcome::Parked)?;
        let (_, undo) = self.first_undo()?;
        let may_stay = |step| end == SagaOutcome::Partial && self.kind(step) == StepKind::Kept;
        let late = self.late.iter().filter(|&&step| !may_stay(step));
        // The compensation that made the step late may have been lost, leaving only a later one.
        let is_later = |done: &Signal| (undo.at, undo.event) < (done.at, done.event);
        let active = |&step: &u16| Some((step, self.active(step).filter(is_later)?));
        late.filter_map(active).map(|(step, done)| (step, [undo, done, ended])).next()
    }
}
