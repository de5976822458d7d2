//! The lines of a sweep's summary about its faults, and what they met.
//!
//! A pass means little if the faults seldom struck, so it says how often they did.

use super::SummaryWriter;
use crate::{
    base::text::plural::plural,
    engine::faults::{chaos::Chaos, fault_name},
    scenario::accounting::Account,
    search::{confidence::percent, sweep_stats::RuleStats},
};

/// The most faults of which the brief screen gives every share.
const FAULT_SHARES_MAX: usize = 4;

impl SummaryWriter<'_> {
    /// Writes the share of the seeds that each fault affected. Of many faults, the brief screen
    /// names only the rarest, and those that hit no work.
    pub(super) fn fault_shares(&mut self, account: &Account, is_verbose: bool) {
        let stats = &self.result.tally;
        let is_idle =
            |id: &str| account.model.as_ref().is_some_and(|it| it.risks.is_idle_fault(id));
        let mut faults: Vec<(&String, u64)> = Vec::new();
        for (id, _) in &self.header.rules {
            let counts = stats.rules.get(id).filter(|counts| counts.effects > 0);
            faults.extend(counts.map(|counts| (id, counts.effective)));
        }
        let count = faults.len();
        if !is_verbose && count > FAULT_SHARES_MAX {
            let rarest = faults.iter().copied().min_by_key(|(_, seeds)| *seeds);
            faults.retain(|fault| Some(*fault) == rarest || is_idle(fault.0));
        }

        let mut shares = Vec::new();
        for (id, seeds) in &faults {
            let share = percent(*seeds as f64 / stats.seeds.max(1) as f64);
            let unit = if shares.is_empty() { " of the seeds" } else { "" };
            let remark = if is_idle(id) { ", but no work" } else { "" };
            shares.push(format!("`{id}` in {share}{unit}{remark}"));
        }
        if let others @ 1.. = (count - faults.len()) as u64 {
            shares.push(format!("{} at least as often", plural(others, "other fault")));
        }
        if !shares.is_empty() {
            self.list("faults", &shares);
        }
    }

    /// Writes what the runs of real servers have done.
    pub(super) fn observations(&mut self) {
        let observations = self.result.tally.observations();
        if !observations.is_empty() {
            self.list("seen", &observations);
        }
    }

    /// Writes which kinds of seeds have failed, if the chaos of real servers has found a failure.
    pub(super) fn seed_kinds(&mut self) {
        let kinds = self.result.tally.failures_by_kind();
        if 0 < self.result.tally.failing && !kinds.is_empty() {
            self.list("kinds", &kinds);
        }
    }

    /// Writes the fault rules that had no effect in any seed.
    pub(super) fn idle_faults(&mut self) {
        let mut idle = Vec::new();
        for (id, class) in &self.header.rules {
            let RuleStats { armed, refused, fired, effects, .. } =
                self.result.tally.rules.get(id).copied().unwrap_or_default();
            if effects == 0 && (fired > 0 || !Chaos::is_rule_id(id)) {
                idle.push(format!(
                    "`{id}` ({}: {} to fire, {refused} skipped, {fired} injected)",
                    fault_name(class),
                    plural(armed, "chance")
                ));
            }
        }
        if !idle.is_empty() {
            self.list("no effect", &idle);
        }
    }
}
