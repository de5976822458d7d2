//! The parts of a fault rule that selects several nodes or occurrences.
//!
//! ```text
//!   rule `both`:   1st event: p1 · p2  │  2nd event: p1 · p2
//!                  └──── a volley ────┘
//! ```
//!
//! Consecutive rules with the same id are the parts of one written rule. Those that also have the same
//! trigger form a volley: they share their draws, and so strike at one time and last equally long, and
//! the budget admits or refuses them together. Output adds up the counts of all parts.

use super::{FaultCondition, FaultRule, FaultTarget, RuleCounts};
use crate::engine::prelude::*;
use std::ops::Range;

/// The place of a rule among the parts of its written rule.
#[derive(Clone, Debug, Default)]
pub(super) struct Volley {
    /// The rules that strike together, including this one.
    pub(super) rules: Range<u16>,
    /// The number of earlier volleys of the written rule. It gives each its own draws.
    pub(super) ordinal: u64,
}

/// Returns the volley of each rule.
pub(super) fn volleys(rules: &[FaultRule]) -> Vec<Volley> {
    let mut volleys = Vec::new();
    for written in rules.chunk_by(|a, b| a.id == b.id) {
        for (ordinal, parts) in (0..).zip(written.chunk_by(have_same_trigger)) {
            let start = volleys.len() as u16;
            let volley = Volley { rules: start..start + parts.len() as u16, ordinal };
            volleys.extend(std::iter::repeat_n(volley, parts.len()));
        }
    }
    volleys
}

fn have_same_trigger(a: &FaultRule, b: &FaultRule) -> bool {
    use FaultCondition::{After, Before, Inside};
    match (&a.when, &b.when) {
        (Before(a, a_nth), Before(b, b_nth))
        | (After(a, a_nth), After(b, b_nth))
        | (Inside(a, a_nth, _), Inside(b, b_nth, _)) => a == b && a_nth == b_nth,
        _ => true,
    }
}

/// One rule as the scenario has it.
#[derive(Clone, Debug)]
pub(crate) struct WrittenRule<'a> {
    /// Its index in the scenario's `faults`.
    pub(crate) position: usize,
    /// The indexes of its parts among the engine's rules.
    pub(crate) indexes: Range<usize>,
    pub(crate) parts: &'a [FaultRule],
}

impl<'a> WrittenRule<'a> {
    /// Groups the engine's rules by the rule that they are a part of.
    pub(crate) fn all(rules: &'a [FaultRule]) -> impl Iterator<Item = Self> {
        let mut end = 0;
        rules.chunk_by(|a, b| a.id == b.id).enumerate().map(move |(position, parts)| {
            end += parts.len();
            Self { position, indexes: end - parts.len()..end, parts }
        })
    }

    /// Returns the first part, which has the id and the kinds of trigger and fault of all.
    pub(crate) fn first(&self) -> &'a FaultRule {
        &self.parts[0]
    }

    /// Returns whether its parts wait for different events, so that some may never fire.
    pub(crate) fn may_fire_in_part(&self) -> bool {
        self.parts.iter().any(|part| !have_same_trigger(self.first(), part))
    }

    /// Adds up the counts of its parts. `counts` has those of all the engine's rules.
    pub(crate) fn total(&self, counts: &[RuleCounts]) -> RuleCounts {
        let mut total = RuleCounts::default();
        for part in &counts[self.indexes.clone()] {
            total.add(*part);
        }
        total
    }

    /// Returns the nodes that its parts strike for certain.
    pub(crate) fn targets(&self) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for part in self.parts {
            if let Some(FaultTarget::OneOf(candidates)) = part.what.clone().drawn_params().target
                && let [node] = candidates[..]
                && !nodes.contains(&node)
            {
                nodes.push(node);
            }
        }
        nodes
    }
}

impl RuleCounts {
    pub(crate) fn add(&mut self, other: Self) {
        self.armed += other.armed;
        self.refused += other.refused;
        self.fired += other.fired;
        self.effects += other.effects;
    }
}
