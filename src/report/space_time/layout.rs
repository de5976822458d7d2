//! Computes the rows, gaps and columns of the space-time diagram.
//!
//! ```text
//!   selected events ──▶ a row each, as high as its text; a send shares its handler's row
//!   longest intervals between rows ──▶ gaps: "1.2s, 340 events omitted"
//! ```
//!
//! A linear time scale would squeeze a burst into one pixel, and even spacing alone would hide a
//! stall. Rows are therefore packed, and stalls are labelled.

use super::notes::{self, Line, Notes, row_height};
use crate::{
    base::order::Order as _,
    engine::network::Endpoint,
    report::{
        causality::spans::median_gap,
        event_format::is_global,
        prelude::*,
        text::{clip, display_width, sanitize},
    },
};
use std::cmp::Reverse;

/// The pixel positions of the diagram's rows, columns and events.
pub(super) struct Layout<'a> {
    pub(super) rows: Vec<Row<'a>>,
    /// The row of each displayed event, by trace index.
    pub(super) entries: Table<usize, usize>,
    pub(super) columns: Vec<Column>,
    pub(super) gaps: Vec<Gap>,
    /// The lines below the last row.
    pub(super) ending: Vec<Line>,
    /// The upper and lower ends of the lifelines.
    pub(super) top: f64,
    pub(super) bottom: f64,
    /// The boundary between the lifelines and the text.
    pub(super) right: f64,
    pub(super) width: f64,
}

/// An event with its text.
pub(super) struct Row<'a> {
    pub(super) entry: &'a TraceEntry,
    pub(super) lines: Vec<Line>,
    pub(super) y: f64,
}

/// The heading and position of an endpoint's lifeline.
pub(super) struct Column {
    pub(super) endpoint: Endpoint,
    pub(super) name: String,
    /// The node's role, or empty if the name contains it.
    pub(super) role: String,
    pub(super) x: f64,
    pub(super) width: f64,
}

/// A folded stretch of time.
pub(super) struct Gap {
    pub(super) y: f64,
    pub(super) span: Duration,
    /// The number of events in it.
    pub(super) omitted: u32,
}

/// The boundary between the timestamps and the lifelines.
pub(super) const LANES_LEFT: f64 = 82.0;
/// The height of a column's heading.
pub(super) const NAME_HEIGHT: f64 = 32.0;
/// The extra room above a cited event, for the ring around its shape.
const RING_MARGIN: f64 = 4.0;
const GAP_HEIGHT: f64 = 24.0;
/// An interval is a gap if it exceeds the median interval by this factor, or has this many events.
const GAP_FACTOR: u64 = 8;
const GAP_EVENTS_MIN: u32 = 100;
/// An interval with few events is no gap if the longest one exceeds it by this factor.
const GAP_RATIO_MAX: u64 = 20;
const GAPS_MAX: usize = 6;
const NAME_CHARS_MAX: usize = 24;

impl<'a> Layout<'a> {
    /// Lays out the events with the given trace indices, which are in order.
    pub(super) fn of(notes: &Notes<'a>, selected: Vec<usize>) -> Self {
        let mut rows = Vec::<Row<'a>>::new();
        let mut entries = Table::new();
        let mut payloads = Set::new();
        let mut endpoints = Set::new();
        for index in selected {
            let entry = &notes.run.entries[index];
            let lines = notes.lines(entry, &mut payloads);
            let is_handler = |row: &Row<'_>| {
                (row.entry.who, row.entry.at) == (entry.who, entry.at)
                    && !is_global(row.entry.kind)
                    && !matches!(row.entry.kind, TraceKind::Lose(_))
            };
            let is_send = matches!(entry.kind, TraceKind::Send | TraceKind::Reply);
            if !(is_send && lines.is_empty() && rows.last().is_some_and(is_handler)) {
                rows.push(Row { entry, lines, y: 0.0 });
            }
            entries.insert(index, rows.len() - 1);
            if !is_global(entry.kind) {
                endpoints.extend([entry.who, entry.peer]);
            }
        }
        endpoints.extend(notes.named_nodes());
        let (gaps, bottom) = assign_y(&mut rows, notes, &entries);
        let ending = notes.ending();
        let bottom = if ending.is_empty() { bottom } else { bottom + row_height(&ending) };
        let columns = columns(notes, &endpoints);
        let right = columns.last().map_or(LANES_LEFT, |it| it.x + (it.width / 2.0).max(34.0)) + 4.0;
        let width = right + notes::WIDTH;
        Self { rows, entries, columns, gaps, ending, top: NAME_HEIGHT, bottom, right, width }
    }

    /// Makes room above the diagram.
    pub(super) fn move_down(&mut self, by: f64) {
        let rows = self.rows.iter_mut().map(|row| &mut row.y);
        let gaps = self.gaps.iter_mut().map(|gap| &mut gap.y);
        rows.chain(gaps).chain([&mut self.top, &mut self.bottom]).for_each(|y| *y += by);
    }

    /// Returns the y coordinate of the event with this trace index, if it is displayed.
    pub(super) fn y(&self, index: usize) -> Option<f64> {
        self.entries.get(&index).map(|row| self.rows[*row].y)
    }

    /// Returns the x coordinate of an endpoint, if it has a column.
    pub(super) fn x(&self, endpoint: Endpoint) -> Option<f64> {
        self.columns.iter().find(|column| column.endpoint == endpoint).map(|column| column.x)
    }

    /// Returns the y coordinate of the endpoint's row at time `at`, preferring a row at which its
    /// status changes. Without such a row, interpolates between the neighbouring rows.
    pub(super) fn y_at(&self, at: Time, endpoint: Endpoint) -> f64 {
        use TraceKind::{Boot, Crash, End, Invoke, Pause, Resume};
        let from = self.rows.partition_point(|row| row.entry.at < at);
        let here = self.rows[from..].iter().take_while(|row| row.entry.at == at);
        let changes_status =
            |row: &&Row<'_>| matches!(row.entry.kind, Boot | Crash | Pause | Resume | Invoke | End);
        if let Some(row) = here.filter(|row| row.entry.who == endpoint).max_by_key(changes_status) {
            return row.y;
        }
        let (Some(after), Some(before)) = (self.rows.get(from), from.checked_sub(1)) else {
            return if from == 0 { self.top } else { self.bottom };
        };
        let before = &self.rows[before];
        let gap = after.entry.at.saturating_since(before.entry.at).as_nanos().max(1);
        let elapsed = at.saturating_since(before.entry.at).as_nanos();
        before.y + (after.y - before.y) * (elapsed as f64 / gap as f64)
    }
}

/// Assigns each row's y coordinate. Returns the gaps and the bottom of the diagram.
fn assign_y(
    rows: &mut [Row<'_>],
    notes: &Notes<'_>,
    entries: &Table<usize, usize>,
) -> (Vec<Gap>, f64) {
    let typical = median_gap(rows.iter().map(|row| row.entry.at));
    let mut intervals = Vec::new();
    for ((&before, _), (&after, &row)) in entries.iter().zip(entries.iter().skip(1)) {
        let span = notes.run.entries[after].at.saturating_since(notes.run.entries[before].at);
        let omitted = (after - before - 1) as u32;
        if typical * GAP_FACTOR < span || GAP_EVENTS_MIN <= omitted && !span.is_zero() {
            intervals.push((row, span, omitted));
        }
    }
    intervals.order_by_key(|&(_, span, _)| Reverse(span));
    let longest = intervals.first().map_or(0, |it| it.1.as_nanos());
    intervals.retain(|it| longest / GAP_RATIO_MAX <= it.1.as_nanos() || GAP_EVENTS_MIN <= it.2);
    intervals.truncate(GAPS_MAX);
    let mut gaps = Vec::new();
    let mut y = NAME_HEIGHT + 20.0;
    for (index, row) in rows.iter_mut().enumerate() {
        if let Some(&(_, span, omitted)) = intervals.iter().find(|it| it.0 == index) {
            gaps.push(Gap { y: y + 4.0, span, omitted });
            y += GAP_HEIGHT;
        }
        if notes.is_cited(row.entry) {
            y += RING_MARGIN;
        }
        row.y = y;
        y += row_height(&row.lines);
    }
    // A passing run has no event to end on, so its excerpt would look like the whole run.
    let last = entries.iter().next_back().filter(|_| notes.violation.is_none());
    if let Some([shown, rest @ .., end]) = last.map(|(index, _)| &notes.run.entries[*index..]) {
        let span = end.at.saturating_since(shown.at);
        let omitted = rest.len() as u32 + 1;
        gaps.push(Gap { y: y + 4.0, span, omitted });
        y += GAP_HEIGHT;
    }
    (gaps, y)
}

/// Returns the columns of the given endpoints, clients first.
fn columns(notes: &Notes<'_>, endpoints: &Set<Endpoint>) -> Vec<Column> {
    let catalog = &notes.run.catalog;
    let mut order: Vec<Endpoint> = endpoints.iter().copied().collect();
    order.order_by_key(|endpoint| !notes.formatter.is_client(*endpoint));
    let spacing = (420.0 / order.len().max(1) as f64).clamp(66.0, 130.0);
    let mut columns = Vec::<Column>::new();
    for endpoint in order {
        let name = clip(&notes.formatter.name(endpoint), NAME_CHARS_MAX);
        let role = catalog.role_of.get(usize::from(endpoint.0));
        let role =
            role.map(|role| catalog.roles[usize::from(*role)]).filter(|it| !name.contains(it));
        let role = clip(&sanitize(role.unwrap_or_default()), NAME_CHARS_MAX);
        let width =
            (display_width(&name) as f64 * 7.6).max(display_width(&role) as f64 * 5.8) + 12.0;
        let x = columns.last().map_or(LANES_LEFT + (width / 2.0).max(28.0), |left| {
            left.x + spacing.max(f64::midpoint(left.width, width) + 5.0)
        });
        columns.push(Column { endpoint, name, role, x, width });
    }
    columns
}
