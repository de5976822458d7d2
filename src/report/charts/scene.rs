//! The content of a chart of lanes, independent of its layout.
//!
//! ```text
//!   lane   ▐ value 7 ▌▐ deleted ▌  ● label       bars are states, markers are events
//!   plot   ▁▂▅▇▂▁                                step curves with one unit
//!          └────────── window ──────────┘
//! ```

use super::{frame::cell, open_counts::nanos_cell};
use crate::{
    base::order::Order as _,
    report::{
        picture::{Badge, Colour},
        prelude::*,
        text::plural,
    },
};
use std::fmt::Write as _;

/// Maximum number of lanes drawn, besides those with cited items.
const LANES_MAX: usize = 18;

/// The meaning of an item, as the legend names it, and its colour.
pub(super) type Style = (&'static str, Colour);

pub(super) const EVENT: Style = ("event", Colour::Blue);
pub(super) const FAULT: Style = ("fault", Colour::Red);
/// Equal values have the same style.
pub(super) const STATES: [Style; 2] =
    [("state", Colour::Green), ("state with another value", Colour::Purple)];
pub(super) const DELETED: Style = ("deleted", Colour::Grey);

/// A bar or a marker in a lane.
pub(super) struct Item {
    pub(super) since: Time,
    /// `None` for a marker, and `Time::MAX` for a bar that never ends.
    pub(super) until: Option<Time>,
    pub(super) label: String,
    pub(super) style: Style,
    /// The node whose lanes a fault shades.
    pub(super) node: Option<String>,
    /// The simulation events that the item stands for.
    pub(super) events: Vec<EventId>,
    /// Whether it shows a client's request.
    pub(super) is_call: bool,
    /// The numbers of the citations of these events.
    pub(super) badges: Vec<Badge>,
}

impl Item {
    pub(super) fn marker(at: Time, label: String, style: Style) -> Self {
        Self {
            since: at,
            until: None,
            label,
            style,
            node: None,
            events: Vec::new(),
            is_call: false,
            badges: Vec::new(),
        }
    }

    pub(super) fn bar(since: Time, until: Time, label: String, style: Style) -> Self {
        Self { until: Some(until), ..Self::marker(since, label, style) }
    }

    pub(super) fn caused_by(mut self, event: EventId) -> Self {
        self.events.push(event);
        self
    }
}

/// The groups of lanes, from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Faults,
    Phases,
    Clients,
    Nodes,
    /// These lanes keep the order in which they were added.
    Flows,
    Values,
}

pub(super) struct Lane {
    pub(super) group: Group,
    pub(super) name: String,
    /// The node whose state the lane shows.
    node: Option<String>,
    pub(super) items: Vec<Item>,
    /// The end of the last bar.
    busy_until: Time,
}

impl Lane {
    /// Returns whether the lane shows the events or a state of this node.
    pub(super) fn is_at(&self, node: &str) -> bool {
        self.node.as_ref().unwrap_or(&self.name) == node
    }
}

/// A step curve: each value holds until the next.
pub(super) struct Series {
    pub(super) name: String,
    pub(super) points: Vec<(Time, f64)>,
}

pub(super) struct Plot {
    pub(super) unit: &'static str,
    pub(super) series: Vec<Series>,
}

impl Plot {
    pub(super) const fn new(unit: &'static str) -> Self {
        Self { unit, series: Vec::new() }
    }

    /// Appends a point to the series of this name.
    pub(super) fn add(&mut self, name: &str, at: Time, value: f64) {
        match self.series.iter_mut().find(|series| series.name == name) {
            Some(series) => series.points.push((at, value)),
            None => self.series.push(Series { name: name.to_owned(), points: vec![(at, value)] }),
        }
    }
}

#[derive(Default)]
pub(super) struct Scene {
    /// What the chart shows, for its title.
    pub(super) topic: &'static str,
    pub(super) lanes: Vec<Lane>,
    pub(super) plots: Vec<Plot>,
    /// What the chart omits for lack of room, such as `3 faults`.
    pub(super) left_out: Vec<String>,
    /// The instant at which the violation is established, and its label.
    pub(super) marker: Option<(Time, String)>,
    /// The first cause, if it is so long before the window that the axis is broken between them.
    pub(super) lead_in: Option<Time>,
    /// Whether the time axis is linear even without a plot.
    pub(super) is_linear: bool,
    window: Option<(Time, Time)>,
}

impl Scene {
    pub(super) fn new(topic: &'static str) -> Self {
        Self { topic, ..Self::default() }
    }

    /// Extends the window to include an instant.
    pub(super) fn include(&mut self, at: Time) {
        let (start, end) = self.window.unwrap_or((at, at));
        self.window = Some((start.min(at), end.max(at)));
    }

    /// Extends the axis to a cause of the violation, without squeezing the window much.
    pub(super) fn include_cause(&mut self, at: Time) {
        let (start, end) = self.window();
        if at + end.saturating_since(start) < start {
            self.lead_in = Some(self.lead_in.map_or(at, |first| first.min(at)));
        } else {
            self.include(at);
        }
    }

    pub(super) fn has(&self, item: &Item) -> bool {
        let mut items = self.lanes.iter().flat_map(|lane| &lane.items);
        items.any(|own| (own.since, &own.label) == (item.since, &item.label))
    }

    /// Returns the period of interest, which is at least 1 ms long.
    pub(super) fn window(&self) -> (Time, Time) {
        let (start, end) = self.window.unwrap_or_default();
        (start, end.max(start + Duration::from_millis(1)))
    }

    /// Adds an item to the lane of this name. A bar that overlaps an earlier one gets another lane.
    pub(super) fn add(&mut self, group: Group, name: &str, item: Item) {
        self.add_to_lane(group, name, None, item);
    }

    /// Like [`Self::add`], for the state of `subject` at a node.
    pub(super) fn add_at(&mut self, group: Group, subject: &str, node: &str, item: Item) {
        self.add_to_lane(group, &format!("{subject} at {node}"), Some(node), item);
    }

    fn add_to_lane(&mut self, group: Group, name: &str, node: Option<&str>, item: Item) {
        let overlaps = |bar: &Item| Some(item.since) < bar.until && Some(bar.since) < item.until;
        let has_room = |lane: &Lane| {
            item.until.is_none()
                || lane.busy_until <= item.since
                || !lane.items.iter().any(overlaps)
        };
        // A user's node may have the name of a lane of faults.
        let is_same = |lane: &Lane| {
            lane.name == name && (lane.group == Group::Faults) == (group == Group::Faults)
        };
        let found = self.lanes.iter().position(|lane| is_same(lane) && has_room(lane));
        let index = found.unwrap_or_else(|| {
            let name = name.to_owned();
            let busy_until = Time::ZERO;
            let node = node.map(str::to_owned);
            self.lanes.push(Lane { group, name, node, items: Vec::new(), busy_until });
            self.lanes.len() - 1
        });
        let lane = &mut self.lanes[index];
        lane.busy_until = lane.busy_until.max(item.until.unwrap_or(Time::ZERO));
        lane.items.push(item);
    }

    /// Gives the items of an event the number of its citation. Returns whether there are any.
    pub(super) fn cite(&mut self, event: EventId, badge: Badge) -> bool {
        let items = self.lanes.iter_mut().flat_map(|lane| &mut lane.items);
        let mut is_shown = false;
        for item in items.filter(|item| item.events.contains(&event)) {
            item.badges.push(badge);
            is_shown = true;
        }
        is_shown
    }

    pub(super) fn leave_out(&mut self, count: usize, noun: &str) {
        if count > 0 {
            self.left_out.push(plural(count as u64, noun));
        }
    }

    /// Adds margins to the window, drops the items outside it, and sorts and limits the lanes.
    pub(super) fn crop(&mut self) {
        let (start, end) = self.window();
        let length = end.saturating_since(start);
        // The last state needs room for its bar.
        let right = if self.plots.is_empty() && !self.is_linear { length / 6 } else { length / 30 };
        let start = start.saturating_sub(length / 30);
        let end = end + right;
        self.window = Some((start, end));
        self.lead_in = self.lead_in.filter(|first| *first < start);
        for lane in &mut self.lanes {
            lane.items.retain(|it| {
                let is_cause = lane.group == Group::Faults || !it.badges.is_empty();
                let first = self.lead_in.filter(|_| is_cause).unwrap_or(start);
                it.since <= end && first <= it.until.unwrap_or(it.since)
            });
        }
        self.lanes.retain(|lane| !lane.items.is_empty());
        self.lanes
            .order_by_key(|it| (it.group, (it.group != Group::Flows).then(|| it.name.clone())));
        let all = self.lanes.len();
        let mut uncited = 0;
        self.lanes.retain(|lane| {
            let is_cited = lane.items.iter().any(|item| !item.badges.is_empty());
            uncited += usize::from(!is_cited);
            is_cited || uncited <= LANES_MAX
        });
        self.leave_out(all - self.lanes.len(), "lane");
    }

    /// Removes the requests and the single events, which a sequence diagram shows better.
    pub(super) fn remove_steps(&mut self) {
        let is_step = |item: &Item| item.is_call || item.until.is_none() && !item.events.is_empty();
        for lane in &mut self.lanes {
            lane.items.retain(|item| !is_step(item));
        }
        self.lanes.retain(|lane| lane.group != Group::Flows && !lane.items.is_empty());
        self.left_out.clear();
    }

    /// Returns whether it has a curve, a phase or a lease.
    pub(super) fn has_lasting_state(&self) -> bool {
        let lanes = self.lanes.iter().filter(|it| matches!(it.group, Group::Phases | Group::Nodes));
        !self.plots.is_empty() || lanes.flat_map(|lane| &lane.items).any(|it| it.until.is_some())
    }

    pub(super) fn to_csv(&self) -> String {
        let mut csv = "lane,since_ns,until_ns,value,citations\n".to_owned();
        for lane in &self.lanes {
            for item in &lane.items {
                let until = Some(item.until.unwrap_or(item.since)).filter(|it| *it < Time::MAX);
                let lane = cell(&lane.name);
                let since = item.since.as_nanos();
                let until = nanos_cell(until);
                let numbers = item.badges.iter().map(|badge| badge.number.to_string());
                let label = cell(&item.label);
                let citations = numbers.collect::<Vec<_>>().join(" ");
                _ = writeln!(csv, "{lane},{since},{until},{label},{citations}");
            }
        }
        for series in self.plots.iter().flat_map(|plot| &plot.series) {
            for (at, value) in series.within(self.window()) {
                let name = cell(&series.name);
                let at = at.as_nanos();
                _ = writeln!(csv, "{name},{at},{at},{value},");
            }
        }
        csv
    }
}

impl Series {
    /// Returns the points that determine the curve within a window.
    pub(super) fn within(&self, (start, end): (Time, Time)) -> &[(Time, f64)] {
        let first = self.points.partition_point(|point| point.0 <= start).saturating_sub(1);
        &self.points[first..self.points.partition_point(|point| point.0 <= end)]
    }
}
