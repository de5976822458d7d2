//! Records each node's state after every step as diffs, for the HTML report.
//!
//! ```text
//!   rerun ──after each step──▶ inspect affected nodes ──▶ hunks per field: keep, drop, insert
//! ```
//!
//! As in `replay`, a step is one handled event and its effects. Storing diffs avoids repeating
//! fields that grow with each transaction. No snapshots are stored; the viewer builds its own.
//!
//! Limits: only states within the detail window are recorded. Formatting a growing state after every
//! step takes quadratic time, so beyond a budget only some steps are recorded: those that the report
//! opens on, and an even sample of the others. The page names the step whose state it shows.

use super::{super::text::sanitize, diff, strings::StringInterner};
use crate::{
    base::order::Order as _,
    engine::observe::inspect::NodeView,
    report::{node_snapshot::status_text, prelude::*},
};
use serde::Serialize;
use std::ops::Range;

/// Approximate size limit for all state diffs.
const BYTES_MAX: usize = 8 << 20;
/// The text that is formatted before steps are left out, in bytes.
const EVERY_STEP_BYTES_MAX: usize = 16 << 20;
/// The limit on all formatted text, in bytes.
const FORMATTED_BYTES_MAX: usize = 32 << 20;
/// The number of evenly spaced steps that are recorded in a window whose budget is spent.
const SAMPLES: u32 = 64;
/// The number of timers or queued messages that are listed. An overloaded node has thousands.
const LISTED_MAX: usize = 50;

/// The state history of all nodes.
#[derive(Serialize, Default)]
pub(super) struct StateHistory {
    /// The last event of each step, delta-encoded.
    stops: Vec<u32>,
    /// The state changes of each node.
    nodes: Vec<NodeStateDiffs>,
    /// The event up to which every step is recorded.
    upto: u32,
}

/// The state changes of one node, as parallel arrays with one item per change.
#[derive(Serialize, Default)]
struct NodeStateDiffs {
    /// The field names that `field` indexes.
    fields: Vec<String>,
    /// The index of the step that made each change.
    stop: Vec<u32>,
    field: Vec<u16>,
    /// The number of hunks in each change. The hunks are in `keep`, `drop` and `insert`.
    hunks: Vec<u32>,
    keep: Vec<u32>,
    drop: Vec<u32>,
    insert: Vec<u32>,
    /// The latest value of each field.
    #[serde(skip)]
    values: Vec<String>,
}

impl StateHistory {
    /// Reruns the simulation and records the states within `window`. The steps of the events in
    /// `wanted`, which is sorted, are the last to be left out.
    pub(super) fn of(
        run: &Run,
        plan: &Plan,
        window: Range<usize>,
        wanted: &[u32],
        strings: &mut StringInterner,
    ) -> Self {
        let nodes = run.catalog.nodes.len();
        let mut states = Self { nodes: empty_diffs(nodes), ..Self::default() };
        let Some(events_max) = run.repeatable_events() else { return states };
        let mut world = plan.start_rerun(run);
        // All events before the window collapse into one initial step.
        let first = window.start as u32;
        let last = run.entries[window].last().map_or(0, |entry| entry.event.0);
        let stride = (last - first) / SAMPLES;
        let mut before = 0;
        let mut bytes = 0;
        let mut formatted_bytes = 0;
        loop {
            let latest = world.trace().latest().0;
            let is_every_step = formatted_bytes <= EVERY_STEP_BYTES_MAX && bytes <= BYTES_MAX / 2;
            let next_wanted = wanted.get(wanted.partition_point(|event| *event <= before));
            let due = next_wanted.map_or(last, |event| last.min(*event)).min(before + stride);
            if before < latest && first <= latest && (is_every_step || due <= latest) {
                let entries = &run.entries[before as usize..latest as usize];
                let stop = states.stops.len() as u32;
                states.stops.push(latest - before);
                for node in affected_nodes(entries, nodes, before == 0) {
                    let view = world.glance(NodeId(node as u16));
                    formatted_bytes += formatted_size(&view);
                    bytes += states.nodes[node].record(stop, &view, strings);
                }
                before = latest;
                if is_every_step {
                    states.upto = latest;
                }
            }
            let is_at_end = world.counters().events == events_max;
            let is_full = BYTES_MAX < bytes || FORMATTED_BYTES_MAX < formatted_bytes;
            if last <= before || is_full || is_at_end || !world.step() {
                return states;
            }
        }
    }
}

fn formatted_size(view: &NodeView) -> usize {
    /// Formatting a list item takes as long as formatting this many more bytes.
    const ITEM_BYTES: usize = 16;
    let state = view.state.iter().map(|(_, value)| value);
    let timers = view.timers.iter().map(|(timer, _)| timer);
    let texts = state.chain(timers).chain(&view.inbox).chain(&view.behind_force);
    texts.map(|text| text.len() + ITEM_BYTES).sum()
}

fn empty_diffs(nodes: usize) -> Vec<NodeStateDiffs> {
    (0..nodes).map(|_| NodeStateDiffs::default()).collect()
}

/// Returns the nodes whose state `entries` may have changed.
fn affected_nodes(entries: &[TraceEntry], nodes: usize, is_first: bool) -> Vec<usize> {
    if is_first || entries.iter().any(|entry| entry.kind == TraceKind::Heal) {
        return (0..nodes).collect();
    }
    let mut touched: Vec<usize> = entries
        .iter()
        .flat_map(|entry| [entry.who, entry.peer])
        .map(|end| usize::from(end.0))
        .collect();
    touched.retain(|end| *end < nodes);
    touched.order();
    touched.dedup();
    touched
}

impl NodeStateDiffs {
    /// Records the changed fields and returns the approximate number of bytes added.
    fn record(&mut self, stop: u32, view: &NodeView, strings: &mut StringInterner) -> usize {
        let snapshot = snapshot_fields(view);
        let mut bytes = 0;
        for (name, _) in &snapshot {
            if !self.fields.contains(name) {
                self.fields.push(name.clone());
                self.values.push(String::new());
            }
        }
        for index in 0..self.fields.len() {
            let now = snapshot.iter().find(|(name, _)| *name == self.fields[index]);
            let now = now.map_or("", |(_, value)| value.as_str());
            if self.values[index] == now {
                continue;
            }
            let hunks = diff::diff(&self.values[index], now);
            self.stop.push(stop);
            self.field.push(index as u16);
            self.hunks.push(hunks.len() as u32);
            for hunk in hunks {
                bytes += hunk.insert.len() + 8;
                self.keep.push(hunk.keep);
                self.drop.push(hunk.drop);
                self.insert.push(strings.intern(hunk.insert.to_owned()));
            }
            now.clone_into(&mut self.values[index]);
        }
        bytes
    }
}

/// Returns a node's status, state fields and pending work as name-value pairs.
pub(crate) fn snapshot_fields(view: &NodeView) -> Vec<(String, String)> {
    let conditions: Vec<&str> = view.conditions.iter().map(|one| status_text(*one)).collect();
    let mut parts = vec![("condition".to_owned(), conditions.join(" · "))];
    let fields = view.state.iter().map(|(field, value)| {
        let field = if field.is_empty() { "state" } else { field.as_str() };
        // A state can be long, and is sanitized after every step.
        let is_plain = value.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        (sanitize(field), if is_plain { value.clone() } else { sanitize(value) })
    });
    parts.extend(fields);
    let timers = view.timers.iter().map(|(timer, due)| match due {
        Some(at) => format!("{timer} at {}", at.as_seconds_text(6)),
        None => format!("{timer}, due"),
    });
    parts.extend(listed("timers", timers));
    parts.extend(listed("waiting for sync", view.behind_force.iter().cloned()));
    parts.extend(listed("inbox", view.inbox.iter().cloned()));
    parts
}

/// Returns a field with the first items of a queue and a count of the rest, unless it is empty.
fn listed(name: &str, items: impl ExactSizeIterator<Item = String>) -> Option<(String, String)> {
    let rest = items.len().saturating_sub(LISTED_MAX);
    let mut items: Vec<String> = items.take(LISTED_MAX).collect();
    items.extend((0 < rest).then(|| format!("and {rest} more")));
    (!items.is_empty()).then(|| (name.to_owned(), sanitize(&items.join(" · "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_is_counted_after_its_first_items() {
        let inbox = |length| listed("inbox", (0..length).map(|item: usize| item.to_string()));
        let text = |length| inbox(length).expect("the inbox has items").1;
        assert_eq!(inbox(0), None);
        assert!(text(LISTED_MAX).ends_with("48 · 49"));
        assert!(text(1_000).ends_with("49 · and 950 more"));
    }
}
