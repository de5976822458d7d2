//! The chaos of real servers, which begins once the cluster is up.
//!
//! ```text
//!   the seed's number ──▶ outages         a few faults of any kind, at random times (`outages`)
//!                     ├─▶ aimed crashes   just after a server has sent, answered or written (`sites`)
//!                     └─▶ isolations      of the server that has last logged an event (`isolations`)
//! ```
//!
//! A seed costs seconds, so the measure is failures per CPU second, which `tests/benches/chaos.py` reports.
//! No kind finds every bug. The seeds take turns, so that a short sweep has all kinds.
//!
//! Each injection is an event of its own, at a time. So a scenario can list the faults of any seed.

use super::{
    Chaos, FaultKind, Profile,
    draw::{FaultParams, NEVER, NamedDraws},
    sites::ReachedSites,
    slots::{SLOTS, Slot},
};
use crate::{
    base::{quantity::Offset, sampler::Distribution},
    engine::{
        faults::{EventFilter, FaultRule, FaultTarget, injection::MessageFaults},
        hosts::HostEvent,
        network::{PartitionDirection, PartitionMode},
        prelude::*,
    },
};

/// The shortest and, by default, the longest outage.
pub(crate) const OUTAGE_LENGTHS: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_secs(5));
/// The lengths of the stall before a crash. It must last until a request has met it.
pub(super) const STALL_LENGTHS: (Duration, Duration) =
    (Duration::from_millis(20), Duration::from_millis(300));
/// The share of seeds with faults of single segments, if the scenario asks for them.
const SEGMENT_FAULTS_PERCENT: u64 = 50;
const ONE_WAY_PERCENT: u64 = 20;

/// What the chaos of a cluster knows about its scenario.
#[derive(Clone, Debug)]
pub(crate) struct ClusterScope {
    /// The servers that it may hit.
    pub(crate) targets: Vec<NodeId>,
    pub(crate) has_exempt_role: bool,
    /// The steps that are log events.
    pub(crate) log_events: Vec<u16>,
}

/// The faults that one seed of a cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeedKind {
    Outages,
    AimedCrashes,
    Isolations,
}

impl SeedKind {
    /// By the remainder of the seed. A kind that a scenario cannot have is replaced by outages.
    const TURNS: [Self; 6] = [
        Self::Isolations,
        Self::AimedCrashes,
        Self::Outages,
        Self::AimedCrashes,
        Self::Outages,
        Self::AimedCrashes,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Outages => "outages",
            Self::AimedCrashes => "aimed crashes",
            Self::Isolations => "isolations",
        }
    }
}

/// One injection of a rule of chaos.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    rule: u16,
    action: FaultAction,
}

/// What chaos does at one of its events.
#[derive(Clone, Debug)]
pub(super) enum Due {
    Outage(Outage),
    /// With its number. Its victim is chosen only then.
    Isolation(u64),
}

/// The state of chaos in one run of a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterChaos {
    /// By the number of their event.
    events: Vec<Due>,
    /// `None` unless crashes are being aimed.
    pub(super) sites: Option<ReachedSites>,
}

pub(super) fn is_about_segments(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Loss | FaultKind::Delay | FaultKind::Duplication)
}

/// Returns the one slot of each kind.
pub(super) fn slots(kinds: &[FaultKind]) -> Vec<&'static Slot> {
    kinds.iter().filter_map(|kind| SLOTS.iter().find(|slot| slot.kind == *kind)).collect()
}

/// Returns the condition of a slot's rule. Only those of segments fire by themselves.
pub(super) fn condition(slot: &Slot, scope: &ClusterScope, draws: &Draws) -> FaultCondition {
    let own = NamedDraws::of(draws, slot.id);
    if !is_about_segments(slot.kind) || !own.percent("used", SEGMENT_FAULTS_PERCENT) {
        return NEVER;
    }
    let pattern = EventFilter {
        watch: TriggerEvent::Send,
        label: None,
        nodes: if scope.has_exempt_role { scope.targets.clone() } else { Vec::new() },
        peers: Vec::new(),
        topic: None,
    };
    let chance = Probability::from_ratio(1, own.log_uniform("one in", 20, 1000));
    FaultCondition::EachMessage { chance, pattern }
}

impl NamedDraws<'_> {
    pub(super) fn duration(self, name: &str, (min, max): (Duration, Duration)) -> Duration {
        Duration::from_nanos(self.log_uniform(name, min.as_nanos(), max.as_nanos()))
    }
}

/// Separates the victims from the rest, or all nodes from each other. Clients reach every side.
fn groups(profile: &Profile, victims: &[NodeId]) -> Vec<u8> {
    let nodes = usize::from(profile.nodes);
    let mut groups = vec![u8::MAX; profile.endpoints];
    for (index, group) in groups[..nodes].iter_mut().enumerate() {
        let is_victim = victims.contains(&NodeId(index as u16));
        *group = if victims.len() == nodes { index as u8 } else { u8::from(!is_victim) };
    }
    groups
}

impl Chaos {
    pub(super) fn scope(&self) -> &ClusterScope {
        self.cluster.as_ref().expect("this is the chaos of a cluster")
    }

    pub(super) fn rule_of(&self, kind: FaultKind) -> Option<u16> {
        let index = self.slots.iter().position(|slot| slot.kind == kind)?;
        Some((self.first_rule + index) as u16)
    }

    /// Returns `None` unless the nodes are real servers.
    pub(crate) fn kind_of_seed(&self, seed: Seed) -> Option<SeedKind> {
        let scope = self.cluster.as_ref()?;
        let kind = SeedKind::TURNS[(seed.0 % SeedKind::TURNS.len() as u64) as usize];
        let is_possible = match kind {
            SeedKind::Outages => true,
            SeedKind::AimedCrashes => self.rule_of(FaultKind::Crash).is_some(),
            SeedKind::Isolations => {
                1 < self.profile.nodes
                    && !scope.log_events.is_empty()
                    && !self.isolating_faults().is_empty()
            }
        };
        Some(if is_possible { kind } else { SeedKind::Outages })
    }

    /// Draws the details of an injection. Returns `None` if its kind of fault is switched off.
    pub(super) fn outage(
        &self,
        (kind, length): (FaultKind, Duration),
        victims: &[NodeId],
        own: NamedDraws<'_>,
    ) -> Option<Outage> {
        let is_one_way = victims.len() < usize::from(self.profile.nodes)
            && own.percent("one way", ONE_WAY_PERCENT);
        let sign = if own.percent("backward", 50) { -1 } else { 1 };
        let params = FaultParams {
            target: FaultTarget::OneOf(victims.to_vec()),
            length: Distribution::Fixed(length).compile().expect("a fixed length is valid"),
            groups: groups(&self.profile, victims),
            direction: if is_one_way {
                PartitionDirection::OneWay
            } else {
                PartitionDirection::Both
            },
            held: PartitionMode::Drop,
            jump: Offset::from_nanos(sign * 10 * length.as_nanos().cast_signed()),
        };
        Some(Outage { rule: self.rule_of(kind)?, action: params.action(kind) })
    }
}

impl Core {
    /// Starts the faults of this seed, if the scenario has chaos. Fails with the end of their window if
    /// that has passed.
    pub(in crate::engine) fn begin_cluster_chaos(&mut self) -> Result<(), Time> {
        let Some(chaos) = self.setup.chaos.clone() else { return Ok(()) };
        if chaos.profile.until <= self.now() {
            return Err(chaos.profile.until);
        }
        match chaos.kind_of_seed(self.random.seed()).expect("the nodes are real servers") {
            SeedKind::Outages => {
                for (at, outage) in chaos.draw_outages(self.now(), self.random.draws()) {
                    self.schedule_chaos(&chaos, at, Due::Outage(outage));
                }
            }
            SeedKind::AimedCrashes => self.host_state().chaos.sites = Some(ReachedSites::new()),
            SeedKind::Isolations => self.schedule_isolation(&chaos, 0, self.now()),
        }
        Ok(())
    }

    /// Adds an event of chaos, unless the window of its faults has passed by then.
    pub(super) fn schedule_chaos(&mut self, chaos: &Chaos, at: Time, due: Due) {
        let events = &mut self.host_state().chaos.events;
        if let Ok(number) = u16::try_from(events.len())
            && at < chaos.profile.until
        {
            events.push(due);
            self.schedule_event(at, EventClass::Fault, Event::Host(HostEvent::Chaos(number)));
        }
    }

    pub(in crate::engine) fn handle_chaos_event(&mut self, number: u16) {
        match self.host_state().chaos.events[usize::from(number)].clone() {
            Due::Outage(outage) => self.inject_outage(outage),
            Due::Isolation(number) => self.isolate(number),
        }
    }

    pub(super) fn inject_outage(&mut self, Outage { rule, action }: Outage) {
        self.faults.count_opportunity(rule);
        let id = self.setup.rules[usize::from(rule)].id.clone();
        let definition = FaultRule { id, when: FaultCondition::At(self.now()), what: action };
        self.inject_as(rule, &definition, None, &mut MessageFaults::default());
    }
}
