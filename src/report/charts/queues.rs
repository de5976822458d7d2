//! Charts of queue depth and of the age of the oldest queued item.
//!
//! ```text
//!   backlog      accepted, not processed          Accepted ─▶ TookEffect
//!   unpublished  committed, not published         Commits ─▶ Publishes
//!   lag          committed, not replicated        Commits ─▶ Applied, Holds
//!   inboxes      events queued at a node          sampled by probes
//!
//!   depth  ▁▂▅▇▂▁        number of queued items
//!   age    ╱│╱╱╱│╱│      age of the oldest item
//! ```
//!
//! Depth alone cannot distinguish a busy queue from a stuck one, so age is drawn below it. Waiting
//! times come from the `trackers` module, which the checkers also use.
//!
//! A queue is drawn only if some fact can remove items from it. Payment requests are therefore not
//! backlog, and row changes meant for replicas are not unpublished events.
//!
//! No fact describes an inbox, so probes sample it. They do so only if handlers take time, because
//! otherwise a node waits only for its disk.
//!
//! Limits: inbox charts show no ages.

use super::{
    Chart,
    frame::{DANGER, PRIMARY, cell, seconds},
    open_counts::{area_curve, nanos_cell, open_counts, peak},
    time_series::{self, Curve, Fill, Panel, TickLabels, age_path, curve_style, step_path},
};
use crate::{
    base::order::Order as _,
    checkers::trackers::{
        copy_keys::full_copies,
        copy_lags::{CommittedChange, CopyLags},
        queues::{self, QueueTracker, QueueWait},
    },
    engine::events::operations::Operation,
    report::{
        prelude::*,
        probes::GaugeSeries,
        text::{format_duration, plural},
    },
};
use std::fmt::Write as _;

/// Item ids with their waiting intervals.
type QueuedItems = Vec<(u64, QueueWait)>;

/// The text of a queue's chart and CSV file.
struct QueueLabels {
    /// Builds the title from the peak depth, the longest wait and the number of stuck items.
    title: fn(u64, &str, usize) -> String,
    /// The legend label of the depth curve.
    depth_label: &'static str,
    /// The unit of the depth axis.
    unit: &'static str,
    csv_header: &'static str,
}

fn queue_title(peak: u64, noun: &str, longest: &str, stuck: usize) -> String {
    let still = if stuck == 0 {
        String::new()
    } else {
        format!(", {stuck} of them still waiting at the end")
    };
    format!("At most {} waited at once, the longest for {longest}{still}", plural(peak, noun))
}

/// Charts the messages accepted for delivery but not yet processed, or returns `None` if none was
/// accepted.
pub(super) fn backlog(run: &Run) -> Option<Chart> {
    let charges = run.history.iter();
    let charges = charges.filter(|entry| matches!(entry.operation, Operation::Charge { .. }));
    let charges: Set<u64> = charges.map(|entry| entry.op.0.into()).collect();
    let mut items = queued_items(run, queues::QueueKind::Backlog);
    items.retain(|(item, _)| !charges.contains(item));
    let queue = QueueLabels {
        title: |peak, longest, stuck| queue_title(peak, "item", longest, stuck),
        depth_label: "accepted, not processed",
        unit: "items",
        csv_header: "item,accepted_ns,effect_ns",
    };
    depth_and_age(run, &queue, &items)
}

/// Charts committed events that are not yet published, or returns `None` if the run has none.
pub(super) fn unpublished(run: &Run) -> Option<Chart> {
    let queue = QueueLabels {
        title: |peak, longest, stuck| queue_title(peak, "event", longest, stuck),
        depth_label: "committed, not published",
        unit: "events",
        csv_header: "event,committed_ns,published_ns",
    };
    let mut items = queued_items(run, queues::QueueKind::Unpublished);
    if items.iter().all(|(_, wait)| wait.until.is_none()) {
        // If views read the log directly, an event counts as published when the first view receives
        // it.
        items = queued_items(run, queues::QueueKind::Unheard);
    }
    let is_single_node = run.catalog.nodes.len() == 1;
    if is_single_node || row_changes(run).is_some() {
        None
    } else {
        depth_and_age(run, &queue, &items)
    }
}

/// Charts row changes that a replica has yet to apply, or returns `None` without replicated rows.
pub(super) fn replication_lag(run: &Run) -> Option<Chart> {
    let queue = QueueLabels {
        title: |peak, longest, stuck| {
            let never = if stuck == 0 { String::new() } else { format!("; {stuck} never applied") };
            format!("Copies were up to {} and {longest} behind{never}", plural(peak, "change"))
        },
        depth_label: "committed, not applied by every copy",
        unit: "changes",
        csv_header: "commit,committed_ns,shown_ns",
    };
    let wait = |CommittedChange { number: total, commit, shown, .. }| {
        (total, QueueWait { since: commit.at, until: shown.map(|shown| shown.at) })
    };
    let items: QueuedItems = row_changes(run)?.into_iter().map(wait).collect();
    depth_and_age(run, &queue, &items)
}

/// Returns the source database's row changes in commit order, excluding withdrawn ones.
fn row_changes(run: &Run) -> Option<Vec<CommittedChange>> {
    let mut copies = CopyLags::default();
    run.signals.iter().for_each(|signal| copies.on_signal(signal));
    let slowest = copies.changes(full_copies(&run.catalog));
    let mut changes: Vec<_> = slowest.into_iter().map(|slowest| slowest.change).collect();
    changes.retain(|change| !change.is_withdrawn);
    changes.order_by_key(|change| (change.number, change.key));
    copies.has_rows().then_some(changes)
}

fn queued_items(run: &Run, queue: queues::QueueKind) -> QueuedItems {
    let mut waiting = QueueTracker::of(queue);
    run.signals.iter().for_each(|signal| waiting.on_signal(signal));
    waiting.items().collect()
}

fn depth_and_age(run: &Run, queue: &QueueLabels, items: &[(u64, QueueWait)]) -> Option<Chart> {
    let end = run.end.quiet_at;
    let longest: Duration = items.iter().map(|(_, wait)| wait.lasted(end)).max()?;
    let depth = open_counts(items.iter().map(|(_, wait)| (wait.since, wait.until)));
    let stuck = items.iter().filter(|(_, wait)| wait.until.is_none()).count();
    let summary = (queue.title)(peak(&depth), &format_duration(longest), stuck);
    let title = format!("{summary} (n = {})", items.len());
    let description = "Above, the number of waiting items; below, the age of the oldest.";
    let ages = Curve {
        name: "age of the oldest".to_owned(),
        colour: DANGER,
        width: 2,
        path: age_path(&oldest_arrivals(items), end),
        fill: Fill::None,
    };
    let depth = area_curve(queue.depth_label, PRIMARY, run, &depth);
    let panels = [
        Panel { unit: queue.unit, tick_labels: TickLabels::Integers, curves: vec![depth] },
        Panel { unit: "milliseconds", tick_labels: TickLabels::All, curves: vec![ages] },
    ];
    let svg = time_series::draw(run, &title, description, &panels);
    let mut csv = format!("{}\n", queue.csv_header);
    for (item, QueueWait { since, until }) in items {
        _ = writeln!(csv, "{item},{},{}", since.as_nanos(), nanos_cell(*until));
    }
    Some(Chart { title, svg, csv })
}

/// Returns the arrival time of the oldest queued item, at each instant where it changes.
fn oldest_arrivals(items: &[(u64, QueueWait)]) -> Vec<(Time, Option<Time>)> {
    let mut changes: Vec<(Time, bool, (Time, usize))> = Vec::new();
    for (index, &(_, QueueWait { since, until })) in items.iter().enumerate() {
        changes.push((since, false, (since, index)));
        changes.extend(until.map(|until| (until, true, (since, index))));
    }
    changes.order();
    let mut open = Set::new();
    let mut oldest = Vec::new();
    for (at, is_removal, item) in changes {
        if is_removal {
            open.remove(&item);
        } else {
            open.insert(item);
        }
        let first = open.first().map(|item: &(Time, usize)| item.0);
        if oldest.last().is_none_or(|last: &(Time, Option<Time>)| last.1 != first) {
            oldest.push((at, first));
        }
    }
    oldest
}

/// Charts each node's inbox depth, or returns `None` if handlers take no time.
pub(super) fn inboxes(run: &Run, probes: &GaugeSeries) -> Option<Chart> {
    let lines: Vec<(&str, &Vec<(Time, u64)>)> = run
        .catalog
        .nodes
        .iter()
        .zip(&probes.inboxes)
        .filter(|(_, samples)| !samples.is_empty())
        .map(|(node, samples)| (node.as_str(), samples))
        .collect();
    let deepest = |samples: &[(Time, u64)]| peak(samples);
    let (node, samples) = lines.iter().max_by_key(|(_, samples)| deepest(samples))?;
    let total = run.catalog.nodes.len();
    let peak_depth = deepest(samples);
    let title = format!(
        "{node}: up to {} waited at once, {} in total with a non-empty inbox (n = {total})",
        plural(peak_depth, "event"),
        format_duration(time_non_empty(samples, run.end.quiet_at))
    );
    let description = "A curve per node: the number of events in its inbox.";
    let end = seconds(run.end.quiet_at);
    let curves = lines.iter().enumerate().map(|(nth, (node, samples))| {
        let levels = samples.iter().map(|(at, depth)| (seconds(*at), *depth as f64));
        let path = step_path(std::iter::once((0.0, 0.0)).chain(levels), end);
        let (colour, width) = curve_style(nth);
        Curve { name: (*node).to_owned(), colour, width, path, fill: Fill::None }
    });
    let curves = curves.collect();
    let panel = Panel { unit: "events waiting", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "node,at_ns,waiting\n".to_owned();
    for (node, samples) in lines {
        for (at, depth) in samples {
            _ = writeln!(csv, "{},{},{depth}", cell(node), at.as_nanos());
        }
    }
    Some(Chart { title, svg, csv })
}

/// Returns the total time for which the inbox was not empty.
fn time_non_empty(samples: &[(Time, u64)], end: Time) -> Duration {
    let ends = samples.iter().skip(1).map(|next| next.0).chain([end]);
    let spans = samples.iter().zip(ends).filter(|(now, _)| now.1 > 0);
    spans.fold(Duration::ZERO, |sum, (now, until)| sum + until.saturating_since(now.0))
}

#[cfg(test)]
mod tests {
    use super::{super::super::fixture::TestScenario, *};
    use crate::{
        base::ids::{EventId, NodeId},
        engine::events::{
            facts::Fact,
            signal::{Signal, SignalKind},
        },
    };

    #[test]
    fn the_oldest_item_is_the_earliest_arrival_still_queued() {
        let at = Time::from_millis;
        let wait =
            |since, until: Option<u64>| (1, QueueWait { since: at(since), until: until.map(at) });
        let items = vec![wait(10, Some(50)), wait(20, None), wait(5, Some(15))];
        let expected = [(at(5), Some(at(5))), (at(15), Some(at(10))), (at(50), Some(at(20)))];
        assert_eq!(oldest_arrivals(&items), expected);
    }

    #[test]
    fn a_committed_event_is_queued_until_it_is_published() {
        let mut run = TestScenario::idle().run(1);
        let at = Time::from_millis;
        for (instant, fact) in [
            (10, Fact::Commits { number: 1, key: 1, event: 7 }),
            (20, Fact::Commits { number: 2, key: 1, event: 8 }),
            (30, Fact::Publishes { key: 1, event: 7 }),
            (40, Fact::Publishes { key: 1, event: 7 }),
            (60, Fact::Publishes { key: 1, event: 9 }),
        ] {
            let what = SignalKind::Stated(NodeId(0), fact);
            run.signals.push(Signal { at: at(instant), event: EventId(1), what });
        }
        run.end.quiet_at = at(100);
        let chart = unpublished(&run).expect("queued events must produce a chart");
        let title = "At most 2 events waited at once, the longest for 80ms, 1 of them still waiting at the end \
                     (n = 2)";
        assert_eq!(chart.title, title);
        let csv = "event,committed_ns,published_ns\n7,10000000,30000000\n8,20000000,\n";
        assert_eq!(chart.csv, csv);
        assert_eq!(backlog(&run), None, "a run that accepts no work must have no backlog chart");
        assert_eq!(replication_lag(&run), None, "a run that stores no rows must have no lag chart");
    }

    #[test]
    fn row_changes_count_as_replication_lag_not_as_unpublished_events() {
        let mut run = TestScenario::idle().run(1);
        let at = Time::from_millis;
        let holds = |key| Fact::Holds { key, value: 5, beside: 0 };
        for (instant, node, fact) in [
            (10, 0, Fact::Commits { number: 1, key: 1, event: 1 }),
            (10, 0, holds(1)),
            (20, 0, Fact::Commits { number: 2, key: 2, event: 2 }),
            (20, 0, holds(2)),
            (70, 1, Fact::Applied(1)),
            (70, 1, holds(1)),
        ] {
            let what = SignalKind::Stated(NodeId(node), fact);
            run.signals.push(Signal { at: at(instant), event: EventId(1), what });
        }
        run.end.quiet_at = at(100);
        let chart = replication_lag(&run).expect("a lagging replica must produce a chart");
        let title = "Copies were up to 2 changes and 80ms behind; 1 never applied (n = 2)";
        assert_eq!(chart.title, title);
        assert_eq!(unpublished(&run), None, "row changes are not published events");
    }

    #[test]
    fn busy_time_sums_the_periods_with_a_non_empty_inbox() {
        let at = Time::from_millis;
        let samples = [(at(10), 2), (at(15), 0), (at(20), 1)];
        assert_eq!(time_non_empty(&samples, at(100)), Duration::from_millis(85));
    }
}
