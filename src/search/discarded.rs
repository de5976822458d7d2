//! Counts the discarded seeds of a sweep, which break an assumption, or store nothing in real servers.
//!
//! No property judges a discarded run, so its injections do not count towards their fault.

use super::sweep_stats::entry;
use crate::{base::text::plural::plural, engine::faults::RuleCounts, search::prelude::*};

/// A sweep that keeps fewer than one in this many seeds says too little about its scenario.
const KEPT_ONE_IN: u64 = 20;

impl SweepStats {
    /// Records a discarded seed, with the counts of each of the plan's rules.
    pub(super) fn record_discarded(&mut self, plan: &Plan, counts: &[RuleCounts]) {
        self.discarded += 1;
        for rule in WrittenRule::all(&plan.setup.rules) {
            let id = &rule.first().id;
            let RuleCounts { armed, refused, fired, effects } = rule.total(counts);
            self.record_rule(id, RuleCounts { armed, refused, ..RuleCounts::default() });
            if fired > 0 {
                let injections = RuleCounts { armed: fired, refused: 0, fired, effects };
                entry(&mut self.discarded_rules, id).record(injections);
            }
            if rule.may_fire_in_part() {
                entry(&mut self.whole_rules, id);
            }
        }
    }

    /// Returns whether only discarded seeds have injected a fault, or only in them it had an effect.
    pub(super) fn is_only_in_discarded_seeds(&self, id: &str) -> bool {
        let judged = self.rules.get(id).copied().unwrap_or_default();
        let discarded = self.discarded_rules.get(id);
        discarded.is_some_and(|it| judged.fired == 0 || judged.effects == 0 && it.effects > 0)
    }

    pub(super) fn kept_seeds(&self) -> u64 {
        self.seeds.saturating_sub(self.discarded)
    }

    /// Returns why the sweep is inconclusive, if almost all its seeds are discarded.
    pub(super) fn too_many_discarded(&self) -> Option<String> {
        if self.seeds <= self.kept_seeds().saturating_mul(KEPT_ONE_IN) {
            return None;
        }
        let share = format!("{} of {}", self.discarded, plural(self.seeds, "seed"));
        Some(match self.successful_requests() {
            Some(_) => format!(
                "no write has succeeded in {share}: `run` one to see why, or make the faults milder"
            ),
            None => format!("the protocol's assumptions discard {share}: make the faults milder"),
        })
    }

    /// Completes "these seeds …".
    pub(super) fn reason_for_discarding(&self) -> &'static str {
        match self.successful_requests() {
            Some(_) => "had no successful write",
            None => "broke an assumption",
        }
    }
}
