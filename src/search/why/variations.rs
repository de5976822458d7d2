//! Varies a scenario's faults, to tell a fix from a change that merely dodges them.
//!
//! ```text
//!   time      kept │ all shifted │ all stretched │ each moved; another occurrence of a trigger
//!             aimed: all shifted so that the first meets a nearby event of the changed run
//!   length    up to ten times as long, in a run that is lengthened to match
//!   nodes     other nodes of the same role; nodes that the change adds are hit too
//! ```
//!
//! A variation is a list of overrides and a seed, both derived from its index, so `run` can repeat
//! it. The first few change one thing each, and refute most false fixes with a short command.
//!
//! Limits: no other kind of fault is added, and the workload stays the same. A rule that selects
//! several nodes or occurrences keeps them.

use super::{Override, fault_path};
use crate::{
    base::{digest::hash_text, order::Order as _, quantity::Offset},
    engine::sim::runner::Catalog,
    scenario::{model::Scenario, selection::Group, write::line},
    search::{prelude::*, scale::round_down},
};

/// The largest factor by which a fault is lengthened.
const FACTOR_MAX: u64 = 10;
/// No run has this many occurrences of a step, and twice the number still fits its type.
const OCCURRENCE_MAX: u64 = 1 << 20;
/// One in this many variations is aimed.
const AIMED_EVERY: u64 = 3;
/// The first seed of the variations. It lies beyond those of all but the largest baselines.
const FIRST_SEED: u64 = 10_001;

/// One run with varied faults, or with other overrides beside a change.
pub(super) struct Variation {
    pub(super) sets: Vec<Override>,
    pub(super) seed: Seed,
    /// Whether a scheduled fault happens at an unrelated moment.
    pub(super) is_moved: bool,
}

impl Variation {
    pub(super) fn new(seed: Seed, sets: &[Override]) -> Self {
        Self { sets: sets.to_vec(), seed, is_moved: false }
    }
}

/// Returns `count` variations for a changed scenario. `moments` are the
/// times of the events to aim at: a change may narrow a race until no random time hits it.
pub(super) fn variations(
    original: &Catalog,
    changed: &Plan,
    mut moments: Vec<u64>,
    count: u64,
) -> Vec<Variation> {
    let scenario = &changed.scenario;
    let changed = &*changed.catalog;
    let first = scenario.faults.iter().filter_map(start_nanos).min();
    moments.retain(|moment| first.is_some_and(|first| first != *moment));
    moments.order_by_key(|moment| (moment.abs_diff(first.unwrap_or(0)), *moment));
    moments.dedup();
    let variation = |index: u64| {
        let nth =
            (index / AIMED_EVERY).checked_sub(1).filter(|_| index.is_multiple_of(AIMED_EVERY));
        let aim = nth.and_then(|nth| moments.get(nth as usize).copied());
        Variator { scenario, original, changed, index, aim }.variation()
    };
    (0..count).map(variation).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Timing {
    Kept,
    Shifted,
    Stretched,
    Scattered,
}

/// Builds the variation with one index.
struct Variator<'a> {
    scenario: &'a Scenario,
    original: &'a Catalog,
    changed: &'a Catalog,
    index: u64,
    /// The time of the first scheduled fault, in nanoseconds, if the variation is aimed.
    aim: Option<u64>,
}

impl Variator<'_> {
    fn variation(&self) -> Variation {
        let mut sets = Vec::new();
        let mut varied = Vec::new();
        let mut growth = 0;
        let mut is_moved = false;
        for (index, fault) in self.scenario.faults.iter().enumerate() {
            let mut new = fault.clone();
            self.retime(&mut new);
            is_moved |=
                start_nanos(&new) != start_nanos(fault) && self.timing() != Timing::Stretched;
            lengthen(&mut new.r#do, self.factor(&fault.id));
            self.retarget(&mut new);
            growth = growth.max(end_nanos(&new).saturating_sub(end_nanos(fault)));
            let path = fault_path(index, &fault.id);
            if new.when != fault.when {
                sets.push((format!("{path}.when"), line(&new.when)));
            }
            if new.r#do != fault.r#do {
                sets.push((format!("{path}.do"), line(&new.r#do)));
            }
            varied.push(new);
        }
        for (count, copy) in self.copies_for_added_nodes(&varied).iter().enumerate() {
            sets.push((format!("faults[+{}]", varied.len() + count), line(copy)));
        }
        if growth > 0 {
            let length = self.scenario.run.r#for.as_nanos().saturating_add(growth);
            sets.push(("run.for".to_owned(), Duration::from_nanos(length).to_string()));
        }
        Variation { sets, seed: Seed(FIRST_SEED + self.index), is_moved }
    }

    /// Returns a number below `bound`, keyed by a name.
    fn draw(&self, name: &str, bound: u64) -> u64 {
        hash_text(&format!("{} {name}", self.index)) % bound.max(1)
    }

    fn pick<T: Copy>(&self, name: &str, values: &[T]) -> T {
        values[self.draw(name, values.len() as u64) as usize]
    }

    fn timing(&self) -> Timing {
        use Timing::*;
        match self.index {
            0 | 1 => Kept,
            2 => Stretched,
            _ if self.aim.is_some() => Shifted,
            _ => self.pick("timing", &[Kept, Stretched, Shifted, Shifted, Scattered, Scattered]),
        }
    }

    /// Returns the factor by which a fault is lengthened.
    fn factor(&self, id: &str) -> u64 {
        match self.index {
            0 => 1,
            1 | 2 => FACTOR_MAX,
            _ if self.timing() == Timing::Stretched => self.pick("stretch", &[2, 4, FACTOR_MAX]),
            _ => self.pick(&format!("length {id}"), &[1, 1, 3, FACTOR_MAX]),
        }
    }

    fn retime(&self, Fault { id, when, .. }: &mut Fault) {
        let timing = self.timing();
        match when {
            TriggerSpec::At(at) => *at = Time::from_nanos(self.moved(id, at.as_nanos())),
            TriggerSpec::Before { nth: Occurrences::Exactly(nth), .. }
            | TriggerSpec::After { nth: Occurrences::Exactly(nth), .. }
            | TriggerSpec::Inside { nth: Occurrences::Exactly(nth), .. }
                if self.aim.is_none() && matches!(timing, Timing::Shifted | Timing::Scattered) =>
            {
                // The draws reach about as far beyond the old occurrence as before it.
                *nth = 1 + self.draw(id, u64::from(*nth).min(OCCURRENCE_MAX) * 2 + 1) as u32;
            }
            _ => {}
        }
    }

    /// Returns the new time of a scheduled fault, in nanoseconds.
    fn moved(&self, id: &str, at: u64) -> u64 {
        let first = self.scenario.faults.iter().filter_map(start_nanos).min().unwrap_or(at);
        let run = self.scenario.run;
        let active =
            run.r#for.as_nanos().saturating_sub(run.quiet_tail.map_or(0, Duration::as_nanos));
        let anywhere = |name: &str, at: u64| {
            // Most draws stay around the old time, where the work is. A fault at 0 moves too.
            let bound = self.pick("range", &[at.saturating_mul(2), at.saturating_mul(2), active]);
            round_down(self.draw(name, bound.max(active / 100)), 3)
        };
        match self.timing() {
            Timing::Kept => at,
            Timing::Shifted => {
                self.aim.unwrap_or_else(|| anywhere("shift", first)).saturating_add(at - first)
            }
            Timing::Stretched => first.saturating_add((at - first).saturating_mul(self.factor(id))),
            Timing::Scattered => anywhere(id, at),
        }
    }

    /// Returns the nodes of the changed scenario that have the same role as `node`.
    fn peers(&self, node: &str) -> Vec<&String> {
        let Catalog { nodes, role_of, .. } = self.changed;
        let role = nodes.iter().position(|name| name == node).map(|index| role_of[index]);
        let peers = nodes.iter().zip(role_of).filter(|(_, own)| Some(**own) == role);
        peers.map(|(name, _)| name).collect()
    }

    /// Returns the nodes that the change adds, in the variations that aim at them.
    fn added_nodes(&self) -> impl Iterator<Item = &String> {
        let added = self.changed.nodes.iter().filter(|name| !self.original.nodes.contains(name));
        added.filter(|_| self.index.is_multiple_of(2))
    }

    /// Replaces a node by another of its role, in the same way for all faults.
    fn rotate(&self, node: &mut String) {
        let peers = self.peers(node);
        let Some(position) = peers.iter().position(|peer| *peer == node) else { return };
        if self.index > 2 && self.aim.is_none() && self.draw("rotates", 3) == 0 {
            let steps = 1 + self.draw(peers[0], peers.len() as u64 - 1) as usize;
            node.clone_from(peers[(position + steps) % peers.len()]);
        }
    }

    fn retarget(&self, Fault { when, r#do, .. }: &mut Fault) {
        if let TriggerSpec::Before { node, peer, .. }
        | TriggerSpec::After { node, peer, .. }
        | TriggerSpec::Inside { node, peer, .. } = when
        {
            for group in node.iter_mut().chain(peer) {
                if let NodeGroup::Node(node) = group {
                    self.rotate(node);
                }
            }
        }
        if let Some(TargetNode::Node(node)) = r#do.parts().target {
            self.rotate(node);
        }
        let mut sides = listed_sides(r#do);
        for added in self.added_nodes() {
            let peers = self.peers(added);
            let count = |side: &[String]| side.iter().filter(|it| peers.contains(it)).count();
            let largest = sides.iter_mut().max_by_key(|side| count(side));
            if let Some(side) = largest.filter(|side| count(side) > 0) {
                side.push(added.clone());
            }
        }
        sides.into_iter().flatten().for_each(|node| self.rotate(node));
    }

    /// Returns, for each added node, a copy of the first scheduled fault of a node with its role.
    fn copies_for_added_nodes(&self, faults: &[Fault]) -> Vec<Fault> {
        let copy = |added: &String| {
            let mut added = added.clone();
            self.rotate(&mut added);
            let peers = self.peers(&added);
            let hits_peer = |it: &&Fault| it.target_name().is_some_and(|it| peers.contains(&&it));
            let mut scheduled = faults.iter().filter(|it| start_nanos(it).is_some());
            let mut copy = scheduled.find(hits_peer)?.clone();
            copy.id = format!("{}_{added}", copy.id);
            *copy.r#do.parts().target? = TargetNode::Node(added);
            Some(copy)
        };
        self.added_nodes().filter_map(copy).collect()
    }
}

/// Returns the sides of a network fault that list their nodes.
fn listed_sides(action: &mut FaultSpec) -> Vec<&mut Vec<String>> {
    let groups = match action {
        FaultSpec::Cut { groups, .. } => groups.iter_mut().collect(),
        FaultSpec::CutOneWay { from, to, .. } | FaultSpec::SlowLink { from, to, .. } => {
            vec![from, to]
        }
        FaultSpec::Crash { .. }
        | FaultSpec::Pause { .. }
        | FaultSpec::Slow { .. }
        | FaultSpec::StallDisk { .. }
        | FaultSpec::BadDisk { .. }
        | FaultSpec::FailForce { .. }
        | FaultSpec::JumpClock { .. }
        | FaultSpec::Lose
        | FaultSpec::Delay { .. }
        | FaultSpec::Duplicate { .. } => Vec::new(),
    };
    let sides = groups.into_iter();
    sides.filter_map(|it| if let Group::Nodes(nodes) = it { Some(nodes) } else { None }).collect()
}

fn lengthen(action: &mut FaultSpec, factor: u64) {
    if let Some(DurationSpec::Between(min, max)) = action.parts().duration {
        for bound in [min, max] {
            *bound = Duration::from_nanos(bound.as_nanos().saturating_mul(factor));
        }
    }
    if let FaultSpec::JumpClock { by, .. } = action {
        *by = Offset::from_nanos(by.as_nanos().saturating_mul(factor as i64));
    }
}

fn start_nanos(fault: &Fault) -> Option<u64> {
    if let TriggerSpec::At(at) = fault.when { Some(at.as_nanos()) } else { None }
}

/// Returns the latest end of a fault, counted from zero if it has no scheduled start.
fn end_nanos(fault: &Fault) -> u64 {
    let length = match fault.r#do.clone().parts().duration {
        Some(DurationSpec::Between(_, max)) => max.as_nanos(),
        _ => 0,
    };
    start_nanos(fault).unwrap_or(0).saturating_add(length)
}
