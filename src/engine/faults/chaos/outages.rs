//! The seeds of real servers that have a few outages at random times.
//!
//! ```text
//!   1 to 8 outages ──▶ each: a kind · a start · a length · one node, some or all
//!   a crash ──▶ often follows a short stall of the disk, in which only the threads with file calls wait
//! ```
//!
//! Broad chaos crashes a node up to a hundred times in a seed, and needs a run to measure its scale. Here
//! each crash costs a real boot, and the timeouts of servers have a known scale.

use super::{
    Chaos, FaultKind,
    clusters::{Outage, STALL_LENGTHS, is_about_segments},
    draw::NamedDraws,
};
use crate::engine::prelude::*;

const OUTAGES_MAX: u64 = 8;
const STALLED_CRASHES_PERCENT: u64 = 60;
const SINGLE_KIND_PERCENT: u64 = 30;
/// The owner of the draws that all outages of a seed share.
const SHARED: &str = "outages";

impl Chaos {
    /// Draws the injections of a seed, each with its time.
    pub(super) fn draw_outages(&self, from: Time, draws: &Draws) -> Vec<(Time, Outage)> {
        let shared = NamedDraws::of(draws, SHARED);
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
            let window = self.profile.until.saturating_since(from);
            let start = from + Duration::from_nanos(own.below("start", window.as_nanos()));
            self.add_outage(own, *own.pick("kind", &kinds), (from, start), &mut injections);
        }
        injections
    }

    fn victims(&self, kind: FaultKind, own: NamedDraws<'_>) -> Vec<NodeId> {
        let mut nodes = self.scope().targets.clone();
        // No design survives the loss of all copies.
        if matches!(kind, FaultKind::Wipe | FaultKind::Rot | FaultKind::Misdirection) {
            return vec![*own.of_owner(SHARED).pick("damaged", &nodes)];
        }
        let count = match own.below("extent", 4) {
            0 => nodes.len(),
            1 => 1 + own.below("count", nodes.len() as u64) as usize,
            _ => 1,
        };
        while count < nodes.len() {
            let spared = own.below(&format!("spared of {}", nodes.len()), nodes.len() as u64);
            nodes.remove(spared as usize);
        }
        nodes
    }

    fn add_outage(
        &self,
        own: NamedDraws<'_>,
        kind: FaultKind,
        (earliest, start): (Time, Time),
        injections: &mut Vec<(Time, Outage)>,
    ) {
        let mut add = |at, fault, victims: &[NodeId]| {
            injections.extend(self.outage(fault, victims, own).map(|outage| (at, outage)));
        };
        let length = own.duration("length", self.profile.outages);
        let victims = self.victims(kind, own);
        if kind == FaultKind::Partition {
            return add(start, (kind, length), &victims);
        }

        let is_stalled = matches!(kind, FaultKind::Crash | FaultKind::ProcessCrash)
            && own.percent("stalled", STALLED_CRASHES_PERCENT);
        let stall = own.duration("stall", STALL_LENGTHS).min(start.saturating_since(earliest));
        for victim in victims {
            if is_stalled {
                add(start.saturating_sub(stall), (FaultKind::DiskStall, stall), &[victim]);
            }
            add(start, (kind, length), &[victim]);
        }
    }
}
