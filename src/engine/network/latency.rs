//! Adversarial latency models, designed to find bugs rather than to be realistic.
//!
//! ```text
//!   Measured   the scenario's own distribution
//!   Walk       exponential, with the link's median as mean: any message may overtake any other
//!   Pos        log-uniform over five decades: one message may wait while others make eight hops
//!   Pct(d)     about d − 1 messages of the run are very late, all others as measured
//!   Swizzle    some nodes' links clog one by one and unclog in another order
//!   Mixed      one model per seed: 40 % Pos, 20 % each Measured, Pct(2…4) and Swizzle
//! ```
//!
//! A bug may need an event order that realistic latencies produce once in a million seeds.
//! Exponential latencies give a random walk over orders, log-uniform ones give partial order
//! sampling (Yuan, Yang & Gu, CAV 2018), and a few huge delays give probabilistic concurrency
//! testing (Burckhardt et al., ASPLOS 2010). Unlike a separate scheduler, this yields ordinary
//! timed runs that replay from a seed.
//!
//! Each message keeps its key and random value; only the distribution changes. Latencies are capped
//! at a quarter of the final fault-free period (`quiet_tail`), so that nodes have time to react to
//! late messages, and that period restores the configured latencies. Pos ranges from 1/30 to 1,000
//! times the median. Timeouts are typically 10 to 100 medians, so a message can arrive on either
//! side of one.
//!
//! Limits: Pct needs the run's message count, and uses that of a fault-free run.

use super::{DeliveryPlan, Link, Network};
use crate::{
    base::{
        draws::{DrawKey, below, name_hash},
        order::Order as _,
        sampler::{Distribution, Sampler},
    },
    engine::prelude::*,
};

crate::settings! {
    /// How message latencies are sampled: from the configured distributions, or adversarially, so
    /// that rare delivery orders become more frequent.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Weather")]
    pub enum LatencyModel {
        /// From the link's configured distribution.
        #[default]
        Measured,
        /// Exponential, with the link's median as mean.
        Walk,
        /// Partial order sampling: log-uniform around the link's median.
        Pos,
        /// Probabilistic concurrency testing with depth d: about d − 1 messages are very late, and
        /// the rest follow the configured distribution.
        Pct(u16),
        /// The links of some nodes stall one by one and recover in a different order.
        Swizzle,
        /// Each seed picks one of the other models at random.
        Mixed,
    }
}

/// The random value that samples a distribution's median.
const MEDIAN_RANDOM: u64 = 1 << 63;
/// Added to the attempt number when drawing a late delay, to avoid colliding with real attempts.
const LATE_ATTEMPT_OFFSET: u32 = 1 << 30;

/// The per-run state of the latency model.
#[derive(Clone, Debug)]
pub(crate) struct LatencyState {
    model: LatencyModel,
    /// The upper bound on adversarial latencies.
    cap: Duration,
    /// One entry per link: the default link, the client link, then the overrides.
    samplers: Vec<LinkSamplers>,
    pub(super) late_probability: Probability,
    stalls: Vec<LinkStall>,
}

/// A link's latency distributions for provoking rare delivery orders. Each falls back to the
/// configured distribution if it cannot be derived from it.
#[derive(Clone, Debug)]
struct LinkSamplers {
    exponential: Sampler,
    log_uniform: Sampler,
    late: Sampler,
}

/// Delays a node's messages that would arrive in `from..to` until `to`.
#[derive(Clone, Copy, Debug)]
struct LinkStall {
    node: Endpoint,
    from: Time,
    to: Time,
}

/// Returns the upper bound on adversarial latencies.
pub(crate) fn latency_cap(setup: &RunSetup) -> Duration {
    match setup.heal_at {
        Some(heal_at) => (setup.end - heal_at) / 4,
        None => setup.end.saturating_since(Time::ZERO) / 10,
    }
}

/// Returns whether the scenario's adversarial distributions can give a message this latency.
pub(crate) fn is_adversarial_latency(setup: &RunSetup, link: &Link, latency: Duration) -> bool {
    let cap = latency_cap(setup);
    let samplers = LinkSamplers::of(link, cap);
    let drawn = latency.checked_sub(link.distance);
    match setup.weather {
        LatencyModel::Measured | LatencyModel::Swizzle => false,
        LatencyModel::Walk => {
            drawn.is_some_and(|drawn| drawn <= cap && samplers.exponential.can_draw(drawn))
        }
        LatencyModel::Pos | LatencyModel::Mixed => {
            drawn.is_some_and(|drawn| samplers.log_uniform.can_draw(drawn))
        }
        LatencyModel::Pct(_) => samplers.late.can_draw(latency),
    }
}

impl LatencyState {
    pub(crate) fn new(setup: &RunSetup) -> Self {
        let cap = latency_cap(setup);
        let links = [&setup.link, &setup.client_link].into_iter();
        let mut overrides: Vec<_> = setup.links.iter().collect();
        overrides.order_by_key(|entry| entry.0);
        let links = links.chain(overrides.into_iter().map(|(_, link)| link));
        let is_measured = setup.weather == LatencyModel::Measured;
        let samplers = if is_measured {
            Vec::new()
        } else {
            links.map(|l| LinkSamplers::of(l, cap)).collect()
        };
        let model = LatencyModel::Measured;
        let late = Probability::NEVER;
        Self { model, cap, samplers, late_probability: late, stalls: Vec::new() }
    }

    /// Draws the latency model for a seed.
    pub(crate) fn reset(&mut self, setup: &RunSetup, draws: &Draws, nodes: &[u64]) {
        self.stalls.clear();
        self.late_probability = Probability::NEVER;
        let key = draws.key(Purpose::Swarm, [name_hash("weather"), 0, 0, 0]);
        let keeps_latencies =
            || setup.chaos.as_ref().is_some_and(|chaos| chaos.keeps_latencies(draws));
        self.model = match setup.weather {
            LatencyModel::Mixed if keeps_latencies() => LatencyModel::Measured,
            LatencyModel::Mixed => match below(key.word(0, 0), 10) {
                0..=3 => LatencyModel::Pos,
                4 | 5 => LatencyModel::Measured,
                6 | 7 => LatencyModel::Pct(2 + below(key.word(0, 1), 3) as u16),
                _ => LatencyModel::Swizzle,
            },
            model => model,
        };
        match self.model {
            LatencyModel::Pct(depth) => {
                let late = u64::from(depth.saturating_sub(1));
                let messages = setup.messages_expected.max(late).max(1);
                self.late_probability = Probability::from_ratio(late, messages);
            }
            LatencyModel::Swizzle => self.draw_stalls(setup, draws, nodes),
            _ => {}
        }
    }

    /// Picks a random time window. Each node's links stall at an independent random time in its
    /// first half and recover in its second half.
    fn draw_stalls(&mut self, setup: &RunSetup, draws: &Draws, nodes: &[u64]) {
        let end = setup.heal_at.unwrap_or(setup.end).min(setup.until + self.cap);
        let name = name_hash("swizzle");
        let key = draws.key(Purpose::Swarm, [name, 0, 0, 0]);
        let part = |of: Duration, value: u64| {
            Duration::from_nanos(below(value, of.as_nanos().saturating_add(1)))
        };
        let begin = Time::ZERO + part(end.saturating_since(Time::ZERO), key.word(0, 0));
        let octaves = below(key.word(0, 1), 5);
        let half = (self.cap / (1 << octaves)).min(end.saturating_since(begin) / 2);
        for (node, &value) in nodes.iter().enumerate() {
            let key = draws.key(Purpose::Swarm, [name, value, 1, 0]);
            if key.word(0, 0) >> 63 == 0 || half.is_zero() {
                continue;
            }
            let from = begin + part(half, key.word(0, 1));
            let to = begin + half + part(half, key.word(0, 2));
            self.stalls.push(LinkStall { node: Endpoint(node as u16), from, to });
        }
    }

    /// Delays a message and its duplicates until neither endpoint is stalled.
    #[inline]
    pub(super) fn apply_stalls(
        &self,
        endpoints: (Endpoint, Endpoint),
        sent: Time,
        plan: DeliveryPlan,
    ) -> DeliveryPlan {
        if self.stalls.is_empty() {
            return plan;
        }
        let delayed = |latency: Duration| {
            self.after_stalls(endpoints.0, endpoints.1, sent + latency).saturating_since(sent)
        };
        DeliveryPlan {
            lost: plan.lost,
            latency: delayed(plan.latency),
            copy: plan.copy.map(delayed),
            replay: plan.replay.map(delayed),
        }
    }

    /// Returns the first time, from `at` on, when neither endpoint is stalled.
    #[inline]
    pub(super) fn after_stalls(&self, from: Endpoint, to: Endpoint, mut at: Time) -> Time {
        let blocks = |stall: &&LinkStall, at: Time| {
            (stall.node == from || stall.node == to) && stall.from <= at && at < stall.to
        };
        while let Some(stall) = self.stalls.iter().find(|stall| blocks(stall, at)) {
            at = stall.to;
        }
        at
    }
}

impl LinkSamplers {
    fn of(link: &Link, cap: Duration) -> Self {
        let configured = &link.latency;
        let median = configured.sample(MEDIAN_RANDOM);
        let or_configured = |distribution: Distribution| {
            distribution.compile().unwrap_or_else(|_| configured.clone())
        };
        let spread = |low: Duration| {
            let high = (median * 1_000).min(cap);
            or_configured(Distribution::LogUniform(low, high))
        };
        Self {
            exponential: or_configured(Distribution::Exponential {
                floor: Duration::ZERO,
                mean: median,
            }),
            log_uniform: spread(median / 30),
            late: spread(median * 30),
        }
    }
}

impl Network {
    /// Samples a latency under this run's latency model.
    #[inline(always)]
    pub(crate) fn latency(
        &self,
        distribution: &Sampler,
        link_index: usize,
        random: u64,
    ) -> Duration {
        let (distribution, cap) = match self.latency_state.model {
            LatencyModel::Walk if self.healed.is_empty() => {
                (&self.latency_state.samplers[link_index].exponential, self.latency_state.cap)
            }
            LatencyModel::Pos if self.healed.is_empty() => {
                (&self.latency_state.samplers[link_index].log_uniform, Duration::MAX)
            }
            _ => (distribution, Duration::MAX),
        };
        distribution.sample(random).min(cap)
    }

    /// Delays a message and its duplicates while the latency model stalls an endpoint.
    #[inline]
    pub(super) fn apply_stalls(
        &self,
        endpoints: (Endpoint, Endpoint),
        sent: Time,
        plan: DeliveryPlan,
    ) -> DeliveryPlan {
        self.latency_state.apply_stalls(endpoints, sent, plan)
    }

    /// Decides at random whether probabilistic concurrency testing (`Pct`) delays a message, and if
    /// so replaces its latency.
    #[inline]
    pub(super) fn maybe_make_late(
        &self,
        plan: &mut DeliveryPlan,
        link_index: usize,
        key: DrawKey,
        attempt: u32,
    ) {
        if self.latency_state.late_probability == Probability::NEVER || !self.healed.is_empty() {
            return;
        }
        if self.latency_state.late_probability.happens(key.word(attempt, 7)) {
            plan.latency = self.latency_state.samplers[link_index]
                .late
                .sample(key.word(attempt + LATE_ATTEMPT_OFFSET, 0));
        }
    }
}
