//! Places components on a grid and routes the links between them.
//!
//! ```text
//!   gateway │ services │ databases, caches, │ relays,    │ topics │ views
//!   monitor │          │ leases, externals  │ connectors │        │
//! ```
//!
//! A component stands in the first free row at or below its first neighbour, so a service and its
//! storage share a row. Long links run in the gap between two rows, where they cross no box. A layout
//! by call depth was rejected, because it grows wider than a screen.

use crate::{
    report::svg::{Point, point},
    vocabulary::blueprint::architecture::{Architecture, ComponentKind, Link, LinkKind},
};

pub(super) const BOX: Point = point(128.0, 42.0);
const GAP: Point = point(44.0, 28.0);
const MARGIN: Point = point(12.0, 22.0);
/// The additional room to the left of the services, for calls between them.
const ARC_ROOM: f64 = 50.0;
/// The distance of a webhook from the middle of a box, where calls begin and end.
const WEBHOOK_OFFSET: f64 = 13.0;
const COLUMNS: usize = 6;
const SERVICES: usize = 1;
/// The number of line segments in a curve.
const CURVE_SEGMENTS: u32 = 12;

fn column(kind: ComponentKind) -> usize {
    use ComponentKind::*;
    match kind {
        Gateway | Monitor => 0,
        Service => SERVICES,
        Database | Cache | Lease | External => 2,
        Relay | Connector => 3,
        Broker | Topic | Queue => 4,
        View => 5,
    }
}

/// The position of each component.
pub(super) struct Layout {
    /// The top left corner of each box.
    pub(super) corners: Vec<Point>,
    pub(super) size: Point,
}

impl Layout {
    pub(super) fn of(architecture: &Architecture) -> Self {
        let columns: Vec<usize> =
            architecture.components.iter().map(|it| column(it.kind)).collect();
        let rows = rows(architecture, &columns);
        let has_arcs = architecture.links.iter().any(|link| columns[link.from] == columns[link.to]);
        let mut lefts = [0.0; COLUMNS];
        let mut x = MARGIN.x;
        for column in (0..COLUMNS).filter(|column| columns.contains(column)) {
            x += if column == SERVICES && has_arcs { ARC_ROOM } else { 0.0 };
            lefts[column] = x;
            x += BOX.x + GAP.x;
        }
        let top = |row: usize| MARGIN.y + row as f64 * (BOX.y + GAP.y);
        let corners = columns.iter().zip(&rows).map(|(&it, &row)| point(lefts[it], top(row)));
        let bottom = top(rows.iter().copied().max().unwrap_or(0)) + BOX.y;
        Self { corners: corners.collect(), size: point(x - GAP.x + MARGIN.x, bottom + MARGIN.y) }
    }

    /// Returns the points of a link. Its last segment is horizontal.
    pub(super) fn route(&self, link: &Link) -> Vec<Point> {
        let from = self.corners[link.from];
        let to = self.corners[link.to];
        let middle = BOX.y / 2.0;
        // Links that leave a box to the left share a vertical track, which its neighbours do not use.
        let exit = point(from.x, from.y + middle + 12.0);
        let track = |count| (link.from % count) as f64;
        if (from.x - to.x).abs() < 1.0 {
            let x = from.x - 16.0 - 8.0 * track(10);
            let y = to.y + middle;
            return vec![exit, point(x, exit.y), point(x, y), point(to.x, y)];
        }
        if link.kind == LinkKind::Webhook {
            // It runs beside the call in the opposite direction, on the side away from its bend.
            let side = if from.y < to.y { -WEBHOOK_OFFSET } else { WEBHOOK_OFFSET };
            let start = point(from.x, from.y + middle + side);
            let end = point(to.x + BOX.x, to.y + middle + side);
            return curve(start, end, -GAP.x, GAP.x * 0.2);
        }
        if to.x < from.x {
            // A subscription returns to its service above that service's row.
            let x = from.x - 12.0 - 7.0 * track(5);
            let y = to.y - GAP.y / 2.0 + 1.0;
            let end = point(to.x + BOX.x, to.y + 9.0);
            let turn = point(end.x + 16.0, y);
            return vec![exit, point(x, exit.y), point(x, y), turn, point(turn.x, end.y), end];
        }
        let start = point(from.x + BOX.x, from.y + middle);
        let end = point(to.x, to.y + middle);
        let is_between = |corner: &Point| from.x < corner.x && corner.x < to.x;
        if self.corners.iter().any(is_between) {
            return through_lane(start, end, from.y + BOX.y + GAP.y / 2.0 - 6.0);
        }
        curve(start, end, GAP.x * 0.6, -GAP.x * 0.6)
    }
}

/// Assigns a row to each component, distinct within its column.
fn rows(architecture: &Architecture, columns: &[usize]) -> Vec<usize> {
    let mut neighbours = vec![Vec::new(); columns.len()];
    for link in &architecture.links {
        neighbours[link.from].push(link.to);
        neighbours[link.to].push(link.from);
    }
    let in_column =
        |wanted: usize| (0..columns.len()).filter(move |&index| columns[index] == wanted);
    let mut rows: Vec<Option<usize>> = vec![None; columns.len()];
    let mut next = 0;
    for service in in_column(SERVICES) {
        let first = next;
        rows[service] = Some(first);
        for &used in neighbours[service].iter().filter(|&&it| columns[it] == SERVICES + 1) {
            if rows[used].is_none() {
                rows[used] = Some(next);
                next += 1;
            }
        }
        next = next.max(first + 1);
    }
    for column in 0..COLUMNS {
        let mut taken: Vec<usize> = in_column(column).filter_map(|index| rows[index]).collect();
        for index in in_column(column) {
            if rows[index].is_none() {
                let beside =
                    neighbours[index].iter().filter_map(|&it| Some((columns[it], rows[it]?)));
                // The nearest column to the left decides, so that feeds run straight.
                let nearest = beside.min_by_key(|&(other, row)| (other.abs_diff(column), row));
                let mut row = nearest.map_or(0, |(_, row)| row);
                while taken.contains(&row) {
                    row += 1;
                }
                taken.push(row);
                rows[index] = Some(row);
            }
        }
    }
    rows.into_iter().flatten().collect()
}

/// Routes from `start` into the horizontal lane at `y`, along it, and out to `end`.
fn through_lane(start: Point, end: Point, y: f64) -> Vec<Point> {
    let gap = GAP.x;
    let mut points = curve(start, point(start.x + gap, y), gap / 2.0, -gap / 2.0);
    points.extend(curve(point(end.x - gap, y), end, gap / 3.0, -gap * 0.8));
    points
}

/// Samples a cubic Bézier curve whose control points lie at these horizontal offsets from its ends.
fn curve(start: Point, end: Point, start_offset: f64, end_offset: f64) -> Vec<Point> {
    let at = |index: u32| {
        let t = f64::from(index) / f64::from(CURVE_SEGMENTS);
        let early = 3.0 * (1.0 - t) * (1.0 - t) * t;
        let late = 3.0 * (1.0 - t) * t * t;
        let progress = late + t * t * t;
        let x = start.x + (end.x - start.x) * progress + early * start_offset + late * end_offset;
        point(x, start.y + (end.y - start.y) * progress)
    };
    (0..=CURVE_SEGMENTS).map(at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vocabulary::blueprint::architecture::Component;
    use ComponentKind::*;

    #[test]
    fn a_webhook_does_not_overlap_the_call_that_causes_it() {
        let kinds = [Service, External, External, External];
        let components = kinds.map(|kind| Component { name: "", kind, role: "" }).to_vec();
        let link = |from, to, kind| Link { from, to, kind, names: Vec::new() };
        let links: Vec<Link> = (1..kinds.len()).map(|to| link(0, to, LinkKind::Call)).collect();
        let layout =
            Layout::of(&Architecture { components, links: links.clone(), ..Default::default() });
        for call in &links {
            for one in layout.route(&link(call.to, 0, LinkKind::Webhook)) {
                let is_far = |other: &Point| libm::hypot(one.x - other.x, one.y - other.y) > 5.0;
                assert!(layout.route(call).iter().all(is_far), "{call:?} at {one:?}");
            }
        }
    }

    #[test]
    fn boxes_do_not_overlap_and_no_link_crosses_one() {
        let kinds = [Gateway, Service, Database, External, Relay, Topic, View];
        let kinds = kinds.into_iter().cycle().take(7 * 20).enumerate();
        let kinds = kinds.filter(|&(index, kind)| kind != Gateway || index == 0);
        let components: Vec<_> =
            kinds.map(|(_, kind)| Component { name: "", kind, role: "" }).collect();
        let mut links = Vec::new();
        for (from, to) in
            (0..components.len()).flat_map(|a| (0..components.len()).map(move |b| (a, b)))
        {
            let is_possible = matches!(
                (components[from].kind, components[to].kind),
                (Gateway, Service)
                    | (Service, Service | Database | External | Topic | View)
                    | (Database, Relay)
                    | (Relay, Topic)
                    | (Topic, Service | View)
            );
            if is_possible && (from * 31 + to * 17) % 7 == 0 {
                links.push(Link { from, to, kind: LinkKind::Call, names: Vec::new() });
            }
        }
        assert!(links.len() > 100);
        let architecture = Architecture { components, links, ..Default::default() };
        let layout = Layout::of(&architecture);
        let boxes_at = |x: f64, y: f64| {
            let contains = |it: &&Point| {
                (it.x + 0.5..it.x + BOX.x - 0.5).contains(&x) && (it.y..it.y + BOX.y).contains(&y)
            };
            layout.corners.iter().filter(contains).count()
        };
        assert!(layout.corners.iter().all(|corner| boxes_at(corner.x + 1.0, corner.y) == 1));
        for link in &architecture.links {
            for pair in layout.route(link).windows(2) {
                for share in [0.0, 0.2, 0.4, 0.6, 0.8] {
                    let x = pair[0].x + (pair[1].x - pair[0].x) * share;
                    let y = pair[0].y + (pair[1].y - pair[0].y) * share;
                    assert_eq!(boxes_at(x, y), 0, "{link:?} at {x}, {y}");
                }
            }
        }
    }
}
