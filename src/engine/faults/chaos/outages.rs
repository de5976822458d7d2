//! The chaos of real servers: a few outages, which are drawn once the cluster is up.
//!
//! ```text
//!   1 to 8 outages ──▶ each: a kind · a start · a length · one node, some or all
//!   a crash ──▶ often follows a short stall of the disk, in which only the threads with file calls wait
//! ```
//!
//! Broad chaos crashes a node up to a hundred times in a seed, and needs a run to measure its scale. Here
//! each crash costs a real boot, and the timeouts of servers have a known scale.

use super::{
    Chaos, FaultKind, Profile,
    draw::{FaultParams, NEVER, NamedDraws},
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

const OUTAGES_MAX: u64 = 8;
/// The shortest and, by default, the longest outage.
pub(crate) const OUTAGE_LENGTHS: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_secs(5));
/// The lengths of the stall before a crash. It must last until a request has met it.
const STALL_LENGTHS: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(300));
const STALLED_CRASHES_PERCENT: u64 = 60;
const SINGLE_KIND_PERCENT: u64 = 30;
/// The share of seeds with faults of single segments, if the scenario asks for them.
const SEGMENT_FAULTS_PERCENT: u64 = 50;

/// One injection of a rule of chaos.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    rule: u16,
    action: FaultAction,
}

fn is_about_segments(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Loss | FaultKind::Delay | FaultKind::Duplication)
}

/// Returns the one slot of each kind.
pub(super) fn slots(kinds: &[FaultKind]) -> Vec<&'static Slot> {
    kinds.iter().filter_map(|kind| SLOTS.iter().find(|slot| slot.kind == *kind)).collect()
}

/// Returns the condition of a slot's rule. Only those of segments fire by themselves.
pub(super) fn condition(slot: &Slot, draws: &Draws) -> FaultCondition {
    let own = NamedDraws::of(draws, slot.id);
    if !is_about_segments(slot.kind) || !own.percent("used", SEGMENT_FAULTS_PERCENT) {
        return NEVER;
    }
    let pattern = EventFilter {
        watch: TriggerEvent::Send,
        label: None,
        nodes: Vec::new(),
        peers: Vec::new(),
        topic: None,
    };
    let chance = Probability::from_ratio(1, own.log_uniform("one in", 20, 1000));
    FaultCondition::EachMessage { chance, pattern }
}

/// The draws of one outage.
struct OutageDraw<'a> {
    own: NamedDraws<'a>,
    profile: &'a Profile,
}

impl OutageDraw<'_> {
    fn duration(&self, name: &str, (min, max): (Duration, Duration)) -> Duration {
        Duration::from_nanos(self.own.log_uniform(name, min.as_nanos(), max.as_nanos()))
    }

    fn victims(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = (0..self.profile.nodes).map(NodeId).collect();
        let count = match self.own.below("extent", 4) {
            0 => nodes.len(),
            1 => 1 + self.own.below("count", nodes.len() as u64) as usize,
            _ => 1,
        };
        while count < nodes.len() {
            let spared = self.own.below(&format!("spared of {}", nodes.len()), nodes.len() as u64);
            nodes.remove(spared as usize);
        }
        nodes
    }

    /// Separates the victims from the rest, or all nodes from each other. Clients reach every side.
    fn groups(&self, victims: &[NodeId]) -> Vec<u8> {
        let nodes = usize::from(self.profile.nodes);
        let mut groups = vec![u8::MAX; self.profile.endpoints];
        for (index, group) in groups[..nodes].iter_mut().enumerate() {
            let is_victim = victims.contains(&NodeId(index as u16));
            *group = if victims.len() == nodes { index as u8 } else { u8::from(!is_victim) };
        }
        groups
    }

    fn action(&self, kind: FaultKind, victims: &[NodeId], length: Duration) -> FaultAction {
        let is_one_way =
            victims.len() < usize::from(self.profile.nodes) && self.own.percent("one way", 20);
        let sign = if self.own.percent("backward", 50) { -1 } else { 1 };
        let params = FaultParams {
            target: FaultTarget::OneOf(victims.to_vec()),
            length: Distribution::Fixed(length).compile().expect("a fixed length is valid"),
            groups: self.groups(victims),
            direction: if is_one_way {
                PartitionDirection::OneWay
            } else {
                PartitionDirection::Both
            },
            held: PartitionMode::Drop,
            jump: Offset::from_nanos(sign * 10 * length.as_nanos().cast_signed()),
        };
        params.action(kind)
    }
}

impl Chaos {
    fn rule_of(&self, kind: FaultKind) -> Option<u16> {
        let index = self.slots.iter().position(|slot| slot.kind == kind)?;
        Some((self.first_rule + index) as u16)
    }

    /// Draws the injections of a seed, each with its time.
    fn draw_outages(&self, from: Time, draws: &Draws) -> Vec<(Time, Outage)> {
        let shared = NamedDraws::of(draws, "outages");
        let mut kinds: Vec<FaultKind> = self.slots.iter().map(|slot| slot.kind).collect();
        kinds.retain(|kind| !is_about_segments(*kind));
        if 1 < kinds.len() {
            kinds.retain(|kind| *kind != FaultKind::DiskStall);
        }
        if kinds.is_empty() {
            return Vec::new();
        }
        if shared.percent("one kind", SINGLE_KIND_PERCENT) {
            kinds = vec![*shared.pick("kind", &kinds)];
        }

        let count = 1 + shared.below("count", OUTAGES_MAX).max(shared.below("more", OUTAGES_MAX));
        let mut injections = Vec::new();
        for number in 0..count {
            let own = NamedDraws::of(draws, &format!("outage {number}"));
            let draw = OutageDraw { own, profile: &self.profile };
            let window = self.profile.until.saturating_since(from);
            let start = from + Duration::from_nanos(own.below("start", window.as_nanos()));
            self.add_outage(&draw, *own.pick("kind", &kinds), (from, start), &mut injections);
        }
        injections
    }

    fn add_outage(
        &self,
        draw: &OutageDraw<'_>,
        kind: FaultKind,
        (earliest, start): (Time, Time),
        injections: &mut Vec<(Time, Outage)>,
    ) {
        let rule = self.rule_of(kind).expect("the kind has a slot");
        let length = draw.duration("length", self.profile.outages);
        let mut victims = draw.victims();
        match kind {
            FaultKind::Partition => {
                let action = draw.action(kind, &victims, length);
                return injections.push((start, Outage { rule, action }));
            }
            // No design survives the loss of all copies.
            FaultKind::Wipe | FaultKind::Rot | FaultKind::Misdirection => {
                victims = vec![self.damaged_node(draw)];
            }
            _ => {}
        }

        let is_stalled = matches!(kind, FaultKind::Crash | FaultKind::ProcessCrash)
            && draw.own.percent("stalled", STALLED_CRASHES_PERCENT);
        let stall_rule = self.rule_of(FaultKind::DiskStall).filter(|_| is_stalled);
        let stall = draw.duration("stall", STALL_LENGTHS).min(start.saturating_since(earliest));
        for victim in victims {
            if let Some(rule) = stall_rule {
                let action = draw.action(FaultKind::DiskStall, &[victim], stall);
                injections.push((start.saturating_sub(stall), Outage { rule, action }));
            }
            injections.push((start, Outage { rule, action: draw.action(kind, &[victim], length) }));
        }
    }

    /// Returns the one node of a seed whose synced data may be destroyed.
    fn damaged_node(&self, draw: &OutageDraw<'_>) -> NodeId {
        let shared = draw.own.of_owner("outages");
        NodeId(shared.below("damaged", self.profile.nodes.into()) as u16)
    }
}

impl Core {
    /// Draws the outages of this seed, from now on, if the scenario has chaos. Fails with the end of
    /// their window if that has passed.
    pub(in crate::engine) fn schedule_outages(&mut self) -> Result<(), Time> {
        let Some(chaos) = self.setup.chaos.clone() else { return Ok(()) };
        if chaos.profile.until <= self.now() {
            return Err(chaos.profile.until);
        }
        for (index, (at, outage)) in (0..).zip(chaos.draw_outages(self.now(), self.random.draws()))
        {
            self.faults.count_opportunity(outage.rule);
            self.host_state().outages.push(outage);
            self.schedule_event(at, EventClass::Fault, Event::Host(HostEvent::Outage(index)));
        }
        Ok(())
    }

    pub(in crate::engine) fn inject_outage(&mut self, index: u16) {
        let Outage { rule, action } = self.host_state().outages[usize::from(index)].clone();
        let id = self.setup.rules[usize::from(rule)].id.clone();
        let definition = FaultRule { id, when: FaultCondition::At(self.now()), what: action };
        self.inject_as(rule, &definition, None, &mut MessageFaults::default());
    }
}
