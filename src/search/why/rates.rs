//! Decides whether a change lowers the failure rate by more than chance would.
//!
//! ```text
//!   seed        1  2  3  4  5  6
//!   unchanged   ✗  ✗  ·  ✗  ·  ✗
//!   changed     ·  ✗  ✗  ·  ·  ·      3 failures removed, 1 added
//! ```
//!
//! A change that only disturbs the timing removes as many failures as it adds. McNemar's test
//! measures the difference: its variance is then the number of seeds with different results.

use super::{Baseline, CounterfactualKind, Experiment, Experimenter, experimenter::event_limit};
use crate::search::prelude::*;
use std::ops::ControlFlow;

/// The number of seeds that must fail to say anything about a rate. An ineffective change then
/// passes all seeds by chance with a probability below 1 %.
pub(crate) const FAILURES_MIN: u64 = 5;
/// The standard deviations that a difference must exceed. A sweep that ends early needs more,
/// because it has had a chance to end after every seed.
const DEVIATIONS: u64 = 2;
const DEVIATIONS_EARLY: u64 = 3;

/// The failures among the seeds from 1 to `seeds`, with and without a change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rates {
    pub(crate) seeds: u64,
    pub(crate) unchanged: u64,
    pub(crate) changed: u64,
    /// The number of seeds that fail on one side only.
    differing: u64,
}

/// What a change does to the failure rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RateEffect {
    Lower,
    /// The failure keeps occurring, and chance explains any decrease.
    NotLower,
    /// Too few seeds fail to tell.
    Unknown,
}

impl Rates {
    pub(super) fn add(&mut self, baseline: &Baseline, seed: Seed, fails: bool) {
        self.seeds += 1;
        assert_eq!(seed.0, self.seeds, "seeds are compared in order");
        assert!(self.seeds <= baseline.seeds, "the baseline has no result for seed {seed}");
        let failed = baseline.failing.binary_search(&seed.0).is_ok();
        self.unchanged += u64::from(failed);
        self.changed += u64::from(fails);
        self.differing += u64::from(failed != fails);
    }

    fn is_lower_by(self, deviations: u64) -> bool {
        self.unchanged.saturating_sub(self.changed).pow(2) > deviations.pow(2) * self.differing
    }

    pub(crate) fn effect(self) -> RateEffect {
        if self.is_lower_by(DEVIATIONS) {
            RateEffect::Lower
        } else if self.changed >= FAILURES_MIN {
            RateEffect::NotLower
        } else {
            RateEffect::Unknown
        }
    }
}

/// Measures the rates of each removal that repairs the failing seed. A threshold or a single
/// message exists only in that seed, so it takes the rates of the removal that it narrows down.
pub(super) fn measure_causes(
    experimenter: &mut Experimenter<'_>,
    baseline: &Baseline,
    causes: &mut [Experiment],
) {
    let is_detail = |cause: &Experiment| {
        cause.change.kind == CounterfactualKind::Shorter || cause.change.series.is_some()
    };
    let groups = causes.chunk_by_mut(|_, next| is_detail(next));
    let groups: Vec<_> = groups.filter(|group| experimenter.helps(&group[0])).collect();
    let property = &experimenter.failing.target.property;
    let events_max = event_limit(baseline.events_max);

    for (groups_left, group) in (1..=groups.len() as u64).rev().zip(groups) {
        let Some(plan) = experimenter.failing.plan_with(&group[0].change.sets) else { continue };
        let mut cost_left = experimenter.remaining() / groups_left;
        let mut rates = Rates::default();
        experimenter.sweep(&plan, 1..=baseline.seeds, events_max, &mut |seed, seen| {
            if seen.is_cut_off {
                return ControlFlow::Break(());
            }
            rates.add(baseline, seed, seen.violates(property));
            cost_left = cost_left.saturating_sub(seen.cost);
            let is_over = cost_left == 0 || rates.is_lower_by(DEVIATIONS_EARLY);
            if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        for cause in group {
            cause.rates = Some(rates);
        }
    }
}
