//! Draws one near run from the minimal run, within the ranges of the original.
//!
//! ```text
//!   gaps between requests and faults ─┐   kept, or scaled by the run's factor or by one of their own
//!   lengths of faults, nth triggers   ├─▶ and then limited to what the original can draw
//!   scripted latencies and timers ────┘
//!   all other latencies, losses and clocks: typical, as in the minimal run, or drawn
//! ```
//!
//! `profiles` says how much each seed varies. What the original fixes is not drawn: the times of its
//! listed requests, the pace of its clients (`pacing`), and the triggers of its scripted faults. Lost and
//! duplicated messages are faults, so their script lines stay.

use super::{
    pacing::RequestPacer,
    profiles::{Noise, Profile, Scaled, UNIT},
};
use crate::{
    base::{
        draws::{Draws, Purpose, below, name_hash},
        order::Order as _,
        playground_module::not_in_playground,
        sampler::Sampler,
    },
    engine::{
        faults::{
            FaultAction, FaultCondition, FaultDuration, FaultRule,
            chaos::Chaos,
            script::{
                DelaySource, DeliveryOutcome, MessageKey, Script, ScriptFallback, TrafficKind,
            },
        },
        hosts::{LATENCIES_CHOICE, WRITEBACK_CHOICE},
        network::{
            Link,
            latency::{LatencyModel, is_adversarial_latency, latency_cap},
        },
        sim::{clock::ClockSkew, variation::SetupVariation},
    },
    protocols::blocks::traced::THREADS_CHOICE,
    scenario::{prelude::*, resolve::fixed},
};
use std::sync::Arc;

/// How far `Noise::Jitter` moves a latency, as a fraction (1/n) of it.
const JITTER_DIVISOR: u64 = 4;
/// The most by which the number of a triggering event is varied by itself.
const OCCURRENCES_MOVED_MAX: u64 = 2;

/// Varies the minimal run of a guard.
#[derive(Debug)]
pub(super) struct NearVariation {
    original: Arc<RunSetup>,
}

impl NearVariation {
    pub(super) fn of(original: Arc<RunSetup>) -> Self {
        Self { original }
    }
}

// It never changes, so a panic cannot leave it inconsistent.
impl std::panic::RefUnwindSafe for NearVariation {}

impl SetupVariation for NearVariation {
    fn apply(&self, setup: &mut RunSetup, seed: Seed) {
        not_in_playground();
        let profile = Profile::of(seed);
        let run = NearRun { original: &self.original, draws: Draws::new(seed), profile };
        run.move_requests_and_faults(setup);
        run.vary_faults(setup);
        run.vary_script(setup);
        run.select_noise(setup);
    }
}

/// Names one random decision: its kind, and its index among those of that kind.
type Decision = (&'static str, usize);

/// Something that happens at a given time of the minimal run.
#[derive(Clone, Copy)]
enum Timed {
    Request,
    /// The index of its rule.
    Fault(usize),
}

/// The draws of one seed.
struct NearRun<'a> {
    original: &'a RunSetup,
    draws: Draws,
    profile: Profile,
}

impl NearRun<'_> {
    fn random(&self, (kind, index): Decision, purpose: &str) -> u64 {
        let name = [name_hash("near"), name_hash(kind), index as u64, name_hash(purpose)];
        self.draws.key(Purpose::Swarm, name).word(0, 0)
    }

    fn is_varied(&self, decision: Decision) -> bool {
        below(self.random(decision, "is varied"), 100) < self.profile.varied_percent
    }

    fn is_dropped(&self, decision: Decision) -> bool {
        below(self.random(decision, "is dropped"), 100) < self.profile.dropped_percent
    }

    /// Draws a factor between a half and two, in units of `UNIT`. Most are close to one.
    fn draw_factor(&self, decision: Decision) -> u64 {
        let reach = [UNIT / 3, UNIT / 3, UNIT][below(self.random(decision, "reach"), 3) as usize];
        let larger = UNIT + below(self.random(decision, "factor"), reach + 1);
        match below(self.random(decision, "direction"), 2) {
            0 => larger,
            _ => UNIT * UNIT / larger,
        }
    }

    /// Returns the factor of the whole run if it applies to this kind of value, and otherwise one.
    fn common_factor(&self, kind: Scaled) -> u64 {
        let Profile { scaled, factor, .. } = self.profile;
        if scaled == kind || (scaled, kind) == (Scaled::Durations, Scaled::Gaps) {
            return factor.unwrap_or_else(|| self.draw_factor(("run", 0)));
        }
        UNIT
    }

    /// Multiplies a duration by its own factor if it has one, and otherwise by that of the run.
    fn scale(&self, decision: Decision, kind: Scaled, duration: Duration) -> Duration {
        match self.is_varied(decision) {
            true => times(duration, self.draw_factor(decision)),
            false => times(duration, self.common_factor(kind)),
        }
    }

    fn scale_duration(&self, decision: Decision, duration: Duration) -> Duration {
        self.scale(decision, Scaled::Durations, duration)
    }

    /// Scales a duration within a distribution. One that is not from this distribution stays.
    fn scale_within(&self, decision: Decision, duration: Duration, range: &Sampler) -> Duration {
        let scaled = self.scale_duration(decision, duration).clamp(range.min(), range.max());
        if range.can_draw(duration) && range.can_draw(scaled) { scaled } else { duration }
    }

    /// Returns whether the original leaves the moment of a fault open. A model checker's faults have no rule.
    fn is_movable(&self, fault: &FaultRule) -> bool {
        self.original.rule_of_injection(&fault.id).is_none_or(is_random)
    }

    /// Scales the gap before each request and scheduled fault, so that they keep their order.
    fn move_requests_and_faults(&self, setup: &mut RunSetup) {
        let mut pacer = RequestPacer::new(&*self.original.workload, &*setup.workload);
        let moves_requests = self.original.workload.listed().is_empty();
        let own_end = setup.final_check_at.and(setup.heal_at).unwrap_or(setup.end);
        let faults_end = self.original.heal_at.unwrap_or(own_end).min(own_end);
        let requests_end = faults_end.min(self.original.until);

        let mut previous = Time::ZERO;
        let mut previous_moved = Time::ZERO;
        for (position, (at, timed)) in timeline(setup).into_iter().enumerate() {
            let gap = at - previous;
            let scaled_gap = self.scale(("gap", position), Scaled::Gaps, gap);
            let moved = match timed {
                Timed::Request if moves_requests => {
                    let gap = if pacer.keeps_load() { gap.max(scaled_gap) } else { scaled_gap };
                    let moved = before(previous_moved + gap, requests_end, at);
                    Time::ZERO + pacer.place_next(moved - Time::ZERO)
                }
                Timed::Fault(index) if self.is_movable(&setup.rules[index]) => {
                    let moved = before(previous_moved + scaled_gap, faults_end, at);
                    setup.rules[index].when = FaultCondition::At(moved);
                    moved
                }
                Timed::Request | Timed::Fault(_) => at,
            };
            (previous, previous_moved) = (at, moved);
        }
        setup.request_times = pacer.into_times();
    }

    fn vary_faults(&self, setup: &mut RunSetup) {
        let mut budgeted = Vec::new();
        for (index, fault) in setup.rules.iter_mut().enumerate() {
            if self.is_movable(fault) {
                self.vary_trigger(index, &mut fault.when);
            }
            let Some(source) = self.original.rule_of_injection(&fault.id) else { continue };
            if is_random(source) {
                budgeted.push(index as u16);
            }
            if let Some(range) = source.what.durations()
                && let Some(FaultDuration::For(lengths)) = fault.what.drawn_params().duration
            {
                // The parts of one rule last equally long.
                let decision = ("length", name_hash(&fault.id) as u32 as usize);
                *lengths = self.vary_length(decision, lengths, &range);
            }
        }
        setup.budgeted_rules = budgeted;
    }

    /// Moves a trigger within its series of events. The first event of a kind is seldom one of a series.
    fn vary_trigger(&self, index: usize, trigger: &mut FaultCondition) {
        if let FaultCondition::Before(_, nth)
        | FaultCondition::After(_, nth)
        | FaultCondition::Inside(_, nth, _) = trigger
            && *nth > 1
        {
            let decision = ("occurrence", index);
            let factor = self.common_factor(Scaled::Occurrences);
            let mut moved = (u64::from(*nth) * UNIT + factor / 2) / factor;
            if self.is_varied(decision) {
                moved += below(self.random(decision, "step"), 2 * OCCURRENCES_MOVED_MAX + 1);
                moved = moved.saturating_sub(OCCURRENCES_MOVED_MAX);
            }
            *nth = u32::try_from(moved).unwrap_or(u32::MAX).max(1);
        }
    }

    /// Shrinking has made a fault as short as it can be, so a varied length often takes any value.
    fn vary_length(&self, decision: Decision, lengths: &Sampler, range: &Sampler) -> Sampler {
        let length = lengths.min();
        if length != lengths.max() || !range.can_draw(length) {
            return lengths.clone();
        }
        if self.is_varied(decision) && below(self.random(decision, "is drawn"), 3) == 0 {
            return fixed(range.sample(self.random(decision, "length")));
        }
        fixed(self.scale_within(decision, length, range))
    }

    fn vary_script(&self, setup: &mut RunSetup) {
        let mut script = std::mem::take(&mut setup.script);
        self.vary_messages(&mut script, setup);

        let mut index = 0;
        script.retain_delays(|key, delay| {
            index += 1;
            let decision = ("delay", index);
            *delay = match key.awaited {
                // The engine keeps a timer within the range that the protocol gives it.
                DelaySource::Timer(_) => self.scale_duration(decision, *delay),
                DelaySource::Force(_) | DelaySource::Sync(_) => {
                    self.scale_within(decision, *delay, &setup.force)
                }
            };
            !self.is_dropped(decision)
        });
        script.retain_choices(|key| {
            index += 1;
            let is_kept = [THREADS_CHOICE, WRITEBACK_CHOICE].map(name_hash).contains(&key.label)
                || !self.is_dropped(("choice", index));
            is_kept && key.label != name_hash(LATENCIES_CHOICE)
        });
        setup.script = script;
    }

    fn vary_messages(&self, script: &mut Script, setup: &RunSetup) {
        let mut index = 0;
        script.retain_messages(|key, outcome| {
            index += 1;
            let decision = ("message", index);
            let DeliveryOutcome::Takes(latencies) = outcome else { return true };
            for latency in latencies.iter_mut() {
                let scaled = self.scale_duration(decision, *latency);
                if self.can_draw_both(setup, key, [*latency, scaled]) {
                    *latency = scaled;
                }
            }
            let (link, range) = route(setup, key);
            let is_ordinary = matches!(latencies[..], [it] if range.can_draw(it - link.distance));
            !(is_ordinary && self.is_dropped(decision))
        });
    }

    /// Returns whether one source of latencies in the original can give a message both of these.
    fn can_draw_both(&self, setup: &RunSetup, key: MessageKey, latencies: [Duration; 2]) -> bool {
        let (link, range) = route(setup, key);
        let are_from = |range: &Sampler, base: Duration| {
            latencies.iter().all(|it| it.checked_sub(base).is_some_and(|it| range.can_draw(it)))
        };
        let is_delayed = |rule: &FaultRule| match &rule.what {
            FaultAction::Delay(delays) => are_from(delays, link.distance + range.typical()),
            _ => false,
        };
        are_from(range, link.distance)
            || latencies.iter().all(|it| is_adversarial_latency(self.original, link, *it))
            || link.replay != Probability::NEVER && are_from(&link.replay_after, Duration::ZERO)
            || self.original.rules.iter().any(is_delayed)
    }

    fn select_noise(&self, setup: &mut RunSetup) {
        let noise = self.profile.noise;
        // The length of a run bounds its adversarial latencies.
        if noise != Noise::Everything || latency_cap(setup) > latency_cap(self.original) {
            setup.weather = LatencyModel::Measured;
        }
        if noise == Noise::Everything {
            if self.original.chaos.is_none() {
                setup.script.otherwise = ScriptFallback::Drawn;
            }
            return;
        }

        setup.clocks = ClockSkew::default();
        setup.client_offset_max = Duration::ZERO;
        if noise != Noise::Latencies {
            self.narrow_latencies(setup);
        }
        for link in links(setup) {
            link.loss = Probability::NEVER;
            link.duplication = Probability::NEVER;
            link.corruption = Probability::NEVER;
            link.replay = Probability::NEVER;
        }
    }

    /// Gives every message and sync about the latency that it has in the minimal run.
    fn narrow_latencies(&self, setup: &mut RunSetup) {
        for link in links(setup) {
            link.latency = self.narrow(&link.latency);
        }
        let between_nodes = setup.links.iter().map(|(_, link)| link).chain([&setup.link]);
        let defaults: Vec<Duration> =
            between_nodes.flat_map(|link| [link.latency.min(), link.latency.max()]).collect();
        for of_label in &mut setup.by_label {
            let own =
                of_label.take().filter(|range| !defaults.iter().all(|it| range.can_draw(*it)));
            *of_label = own.map(|range| self.narrow(&range));
        }
        setup.force = self.narrow(&setup.force);
    }

    fn narrow(&self, range: &Sampler) -> Sampler {
        let typical = range.typical();
        let scaled = times(typical, self.common_factor(Scaled::Durations));
        let centre = if range.can_draw(scaled) { scaled } else { typical };
        match self.profile.noise {
            Noise::Jitter => range.around(centre, centre / JITTER_DIVISOR),
            _ => fixed(centre),
        }
    }
}

fn is_random(rule: &FaultRule) -> bool {
    rule.when.is_random() || Chaos::is_rule_id(&rule.id)
}

/// Returns the listed requests and the scheduled faults in the order in which they happen.
fn timeline(setup: &RunSetup) -> Vec<(Time, Timed)> {
    let mut timeline = Vec::new();
    for (index, rule) in setup.rules.iter().enumerate() {
        if let FaultCondition::At(at) = rule.when {
            timeline.push((at, Timed::Fault(index)));
        }
    }
    for (at, _) in setup.workload.listed() {
        timeline.push((Time::ZERO + *at, Timed::Request));
    }
    timeline.order_by_key(|(at, _)| *at);
    timeline
}

/// Returns `moved` if it is before `end`, and otherwise the time `written`.
fn before(moved: Time, end: Time, written: Time) -> Time {
    if moved < end { moved } else { written }
}

/// Returns the link of a message, and the distribution of its latency.
fn route(setup: &RunSetup, key: MessageKey) -> (&Link, &Sampler) {
    let TrafficKind::Message(label) = key.carried else {
        return (&setup.client_link, &setup.client_link.latency);
    };
    let overridden = setup.links.iter().find(|(endpoints, _)| *endpoints == (key.from, key.to));
    let link = overridden.map_or(&setup.link, |(_, link)| link);
    let of_label = setup.by_label.get(usize::from(label)).and_then(Option::as_ref);
    (link, of_label.unwrap_or(&link.latency))
}

fn links(setup: &mut RunSetup) -> impl Iterator<Item = &mut Link> {
    let overrides = setup.links.iter_mut().map(|(_, link)| link);
    [&mut setup.link, &mut setup.client_link].into_iter().chain(overrides)
}

/// Multiplies a duration by a factor in units of `UNIT`.
fn times(duration: Duration, factor: u64) -> Duration {
    let nanos = u128::from(duration.as_nanos()) * u128::from(factor) / u128::from(UNIT);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
