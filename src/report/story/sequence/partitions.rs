//! The partitions of a sequence diagram: the rows that each lasts for, and the lanes that it divides.
//!
//! ```text
//!   client1   c1   r1  ┊  r3   c2   client2
//!      │──────▶│───────╳   │    │      │
//! ```
//!
//! Limits: a partition has a wall only if it has two sides, each side's lanes are adjacent, and no
//! message of the diagram gets across. Otherwise it is only shaded.

use super::{
    super::step::{ArrowStyle, Shape},
    Lane, Row,
};
use crate::{
    engine::network::Endpoint,
    report::{
        causality::faults::{node_at, sides},
        prelude::*,
    },
};
use std::ops::Range;

pub(super) struct Partition {
    pub(super) rows: Range<usize>,
    /// The lanes on the other side than the first lane. Empty if no wall can be drawn.
    far_side: Vec<Endpoint>,
}

impl Partition {
    pub(super) fn all(run: &Run, rows: &[Row<'_>], lanes: &[Endpoint]) -> Vec<Self> {
        (0..rows.len()).filter_map(|first| Self::starting_at(run, rows, first, lanes)).collect()
    }

    fn starting_at(run: &Run, rows: &[Row<'_>], first: usize, lanes: &[Endpoint]) -> Option<Self> {
        let step = rows[first].step;
        let cut = run.entry(step.event?).filter(|entry| entry.kind == TraceKind::Cut)?;
        let until = step.until.unwrap_or(Time::MAX);
        let end = (first + 1..rows.len()).find(|it| until <= rows[*it].at).unwrap_or(rows.len());

        let side = |lane: Endpoint| {
            sides(run, cut).get(usize::from(lane.0)).copied().filter(|side| *side < u8::MAX)
        };
        // A client on neither side is drawn beside the node that it asks.
        let place = |lane: Endpoint| {
            let mut requests = deliveries(&rows[first..]).chain(deliveries(rows));
            let request = requests.find(|(from, _)| *from == lane && node_at(run, lane).is_none());
            side(lane).or_else(|| side(request?.1))
        };
        let places: Set<Option<u8>> = lanes.iter().map(|lane| place(*lane)).collect();
        let has_wall = places.len() == 2
            && !places.contains(&None)
            && deliveries(&rows[first..end]).all(|(from, to)| place(from) == place(to));

        let is_far = |lane: &Endpoint| has_wall && place(*lane) != place(lanes[0]);
        Some(Self { rows: first..end, far_side: lanes.iter().copied().filter(is_far).collect() })
    }

    /// Moves the far side to the right, and mirrors it so that its clients are outermost.
    pub(super) fn arrange(&self, lanes: &mut Vec<Endpoint>) {
        lanes.retain(|lane| !self.far_side.contains(lane));
        lanes.extend(self.far_side.iter().rev());
    }

    /// Returns the number of lanes to the left of the wall.
    pub(super) fn wall(&self, lanes: &[Lane]) -> Option<usize> {
        let is_far = |lane: &Lane| self.far_side.contains(&lane.endpoint);
        let first = lanes.iter().position(is_far)?;
        lanes[first..].iter().all(is_far).then_some(first)
    }
}

/// Returns the sender and the receiver of each message that arrived.
fn deliveries(rows: &[Row<'_>]) -> impl Iterator<Item = (Endpoint, Endpoint)> {
    rows.iter().flat_map(|row| &row.marks).filter_map(|mark| match mark.shape {
        Shape::Arrow { from, to, style } if style != ArrowStyle::Lost => Some((from, to)),
        _ => None,
    })
}
