//! Samples each node's clock offset, inbox depth and circuit breakers over a run.
//!
//! ```text
//!   rerun ──after each event──▶ node gauges ──▶ time series: clocks · inboxes · breakers
//! ```
//!
//! A trace records events, but not state such as clock offsets, inbox depths or breaker states.
//! Only charts need these, so they are sampled in a deterministic rerun instead of in every run.
//!
//! Limits: gauges are read only at events. A drifting clock is sampled a few hundred times, and at
//! every jump.

use crate::{
    engine::{
        api::protocol::CircuitState,
        faults::FaultAction,
        observe::inspect::NodeGauges,
        sim::runner::{Simulation, StopReason},
    },
    report::prelude::*,
};

/// A breaker's state after each change, or `None` while its caller is down.
type BreakerTransitions = Vec<(Time, Option<CircuitState>)>;

/// Time series of all nodes' clock offsets, inbox depths and circuit breaker states.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GaugeSeries {
    /// Each node's clock offset from true time, in nanoseconds.
    pub(super) clocks: Vec<Vec<(Time, i64)>>,
    /// Each node's inbox depth. Empty if handlers take no time.
    pub(super) inboxes: Vec<Vec<(Time, u64)>>,
    /// Circuit breaker transitions, by caller and callee.
    pub(super) breakers: Table<(NodeId, NodeId), BreakerTransitions>,
}

impl GaugeSeries {
    /// Reruns the simulation and samples the gauges.
    ///
    /// # Panics
    /// Panics if `run` was not produced from `plan`.
    pub(super) fn of(run: &Run, plan: &Plan) -> Self {
        let is_slow =
            |rule: &crate::engine::faults::FaultRule| matches!(rule.what, FaultAction::Slow { .. });
        let takes_time = !plan.setup.service.is_empty() || plan.setup.rules.iter().any(is_slow);
        let Some(events_max) = run.repeatable_events() else { return Self::default() };
        let mut world = plan.start_rerun(run);
        let mut probes = Self::sample_run(run, world.as_mut(), events_max);
        if !run.has_panicked() && run.end.outcome == StopReason::Finished {
            assert_eq!(world.trace().hash(), run.hash, "the rerun reproduces the run");
        }
        if !takes_time {
            probes.inboxes.clear();
        }
        probes
    }

    fn sample_run(run: &Run, world: &mut dyn Simulation, events_max: u64) -> Self {
        let nodes = run.catalog.nodes.len();
        let mut probes = Self {
            clocks: vec![Vec::new(); nodes],
            inboxes: vec![Vec::new(); nodes],
            breakers: Table::new(),
        };
        let mut clocks = vec![ClockSampler::of(run); nodes];
        loop {
            for (node, sampler) in clocks.iter_mut().enumerate() {
                let gauges = world.gauges(NodeId(node as u16));
                sampler.sample(&gauges, &mut probes.clocks[node]);
                probes.record(node, gauges);
            }
            if world.counters().events == events_max || !world.step() {
                break;
            }
        }
        for (sampler, clock) in clocks.iter().zip(&mut probes.clocks) {
            clock.extend(sampler.last.filter(|last| clock.last() != Some(last)));
        }
        probes
    }

    fn record(&mut self, node: usize, gauges: NodeGauges) {
        let at = gauges.at;
        let inbox = gauges.inbox as u64;
        if self.inboxes[node].last().map_or(0, |last| last.1) != inbox {
            push_sample(&mut self.inboxes[node], at, inbox);
        }
        let caller = NodeId(node as u16);
        for (callee, circuit) in &gauges.breakers {
            let samples = self.breakers.entry_or_default((caller, *callee));
            if samples.last().is_none_or(|last| last.1 != Some(*circuit)) {
                push_sample(samples, at, Some(*circuit));
            }
        }
        // A crash discards all of the node's breakers.
        let of_caller = self.breakers.iter_mut().filter(|((of, _), _)| *of == caller);
        for ((_, callee), samples) in of_caller {
            let exists = gauges.breakers.iter().any(|(known, _)| known == callee);
            if !exists && samples.last().is_some_and(|last| last.1.is_some()) {
                push_sample(samples, at, None);
            }
        }
    }
}

/// Appends a sample, replacing any from the same instant.
fn push_sample<T>(samples: &mut Vec<(Time, T)>, at: Time, value: T) {
    if samples.last().is_some_and(|last| last.0 == at) {
        samples.pop();
    }
    samples.push((at, value));
}

/// Samples one clock periodically and at every jump.
#[derive(Clone)]
struct ClockSampler {
    interval: Duration,
    last: Option<(Time, i64)>,
    sampled_at: Option<Time>,
}

impl ClockSampler {
    fn of(run: &Run) -> Self {
        const SAMPLES_PER_RUN: u64 = 240;
        let every = Duration::from_nanos(run.end.quiet_at.as_nanos() / SAMPLES_PER_RUN);
        Self { interval: every, last: None, sampled_at: None }
    }

    fn sample(&mut self, gauges: &NodeGauges, samples: &mut Vec<(Time, i64)>) {
        let now = (gauges.at, gauges.clock.as_nanos());
        let jumped = self.last.filter(|last| has_jumped(*last, now));
        if let Some(before) = jumped {
            // Repeat the previous offset at this instant, so that the jump is drawn vertically.
            samples.push((now.0, before.1));
        }
        let is_due =
            self.sampled_at.is_none_or(|sampled| self.interval <= now.0.saturating_since(sampled));
        if is_due || jumped.is_some() {
            samples.push(now);
            self.sampled_at = Some(now.0);
        }
        self.last = Some(now);
    }
}

/// Returns whether the offset changed by more than drift can explain.
fn has_jumped((before, one): (Time, i64), (after, other): (Time, i64)) -> bool {
    // The extreme case is a stopped clock (such as one clamped at zero), which loses all elapsed
    // time.
    one.abs_diff(other) > 1 + after.saturating_since(before).as_nanos()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_change_beyond_any_drift_is_a_jump() {
        let at = Time::from_millis;
        assert!(!has_jumped((at(0), 0), (at(100), -100_000_000)));
        assert!(has_jumped((at(0), 0), (at(100), 120_000_000)));
        assert!(
            has_jumped((at(5), 10), (at(5), -10)),
            "an offset change in zero time must count as a clock jump"
        );
    }

    #[test]
    fn the_last_sample_of_an_instant_wins() {
        let at = Time::from_millis;
        let mut samples = Vec::new();
        for (instant, value) in [(1, 1), (1, 2), (2, 0)] {
            push_sample(&mut samples, at(instant), value);
        }
        assert_eq!(samples, [(at(1), 2), (at(2), 0)]);
    }
}
