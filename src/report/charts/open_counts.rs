//! Charts of counts over time: running sagas, and changes that a crash would lose.
//!
//! ```text
//!   sagas     ▁▃▅▅▂▁    running; darker: compensating        Planned ─▶ UndidStep ─▶ SagaEnded
//!   at risk   ▁▂▁▂▁▂    logged, but not on disk or unapplied Logged ─▶ the disk, Applied
//! ```
//!
//! Both count intervals that one fact opens and another closes. They show how long compensation
//! continues, and how much data a crash would lose at any instant.
//!
//! Limits: facts replayed during recovery are not counted again.

use super::{
    Chart,
    frame::{ACCENT, DANGER, PRIMARY, WARNING, seconds},
    time_series::{self, Curve, Fill, Panel, TickLabels, step_path},
};
use crate::{
    checkers::trackers::{self, logs::LogTracker, sagas::SagaTimeline},
    engine::{
        events::{
            facts::{Fact, SagaOutcome},
            signal::Signal,
        },
        faults::FaultClass,
        storage::effects::Exposure,
    },
    report::{prelude::*, text::plural},
};
use std::{collections::BTreeSet, fmt::Write as _};

/// Charts the number of running and compensating sagas, or returns `None` without sagas.
pub(super) fn sagas(run: &Run) -> Option<Chart> {
    let sagas = trackers::sagas::sagas(&run.signals);
    if sagas.is_empty() {
        return None;
    }
    let end = |saga: &SagaTimeline| saga.ended.map(|(at, _)| at);
    let open = open_counts(sagas.values().map(|saga| (saga.began, end(saga))));
    let compensated =
        sagas.values().filter_map(|saga| saga.undoing.map(|since| (since, end(saga))));
    let compensating = open_counts(compensated);
    let title = saga_title(&sagas, peak(&open));
    let description = "The number of running sagas, and how many of them are compensating.";
    let curves = vec![
        area_curve("running", PRIMARY, run, &open),
        area_curve("compensating", WARNING, run, &compensating),
    ];
    let panel = Panel { unit: "sagas", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "saga,began_ns,undoing_ns,ended_ns,ended\n".to_owned();
    for (id, saga) in &sagas {
        let compensating = nanos_cell(saga.undoing);
        let ended = nanos_cell(end(saga));
        let how = saga.ended.map_or(String::new(), |(_, end)| format!("{end:?}"));
        _ = writeln!(csv, "{id},{},{compensating},{ended},{how}", saga.began.as_nanos());
    }
    Some(Chart { title, svg, csv })
}

fn saga_title(sagas: &Table<u64, SagaTimeline>, max_open: u64) -> String {
    let count_of = |outcome: Option<SagaOutcome>| {
        sagas.values().filter(|saga| saga.ended.map(|(_, end)| end) == outcome).count()
    };
    let done = count_of(Some(SagaOutcome::Done));
    let compensated = count_of(Some(SagaOutcome::Compensated));
    let mut title = format!("Sagas: {done} done, {compensated} undone");
    for (count, label) in [
        (count_of(Some(SagaOutcome::Partial)), "partly compensated"),
        (count_of(Some(SagaOutcome::Parked)), "awaiting manual intervention"),
        (count_of(None), "open at the end"),
    ] {
        if count > 0 {
            _ = write!(title, ", {count} {label}");
        }
    }
    _ = write!(title, "; at most {max_open} at once (n = {})", sagas.len());
    title
}

/// Charts unsynced and unreplicated changes, or returns `None` if nothing was logged.
pub(super) fn at_risk(run: &Run) -> Option<Chart> {
    let mut logs = LogTracker::default();
    let mut logged = 0_u64;
    let mut has_replica = false;
    let mut points: Vec<(Time, [u64; 2])> = Vec::new();
    for signal in &run.signals {
        logged += u64::from(matches!(signal.what, SignalKind::Stated(_, Fact::Logged { .. })));
        if logs.on_signal(signal) {
            let behind = logs.copies().map(|(_, behind)| behind.changes).max();
            has_replica |= behind.is_some();
            let now = [logs.at_risk(), behind.unwrap_or(0)];
            match points.last_mut() {
                Some((last, known)) if *last == signal.at => *known = now,
                _ => points.push((signal.at, now)),
            }
        }
    }
    if logged == 0 {
        return None;
    }
    let beliefs: Vec<(Time, u64)> = points.iter().map(|(at, [risk, _])| (*at, *risk)).collect();
    replace_beliefs(run, &mut points);
    let series = |column: usize| -> Vec<(Time, u64)> {
        points.iter().map(|(at, both)| (*at, both[column])).collect()
    };
    let risk = series(0);
    let behind = series(1);
    let replica_note = if has_replica {
        format!(", a copy is up to {} behind", peak(&behind))
    } else {
        String::new()
    };
    let changes = plural(peak(&risk), "change");
    let title = format!("A crash would lose up to {changes}{replica_note} (n = {logged})");
    let description = "The number of logged changes that are not on the disk, and of those that a \
                       replica has not applied.";
    let mut curves = vec![area_curve("logged, not on disk", DANGER, run, &risk)];
    if has_replica {
        curves.insert(0, area_curve("logged, not applied by a copy", ACCENT, run, &behind));
    }
    let panel = Panel { unit: "changes", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "at_ns,not_synced,not_applied,not_on_disk\n".to_owned();
    for (at, [risk, behind]) in &points {
        let behind = if has_replica { behind.to_string() } else { String::new() };
        _ = writeln!(csv, "{},{},{behind},{risk}", at.as_nanos(), level(&beliefs, *at));
    }
    Some(Chart { title, svg, csv })
}

/// Replaces the numbers of records that the nodes consider unsynced by those that their disks lack, if
/// the run has recorded them.
fn replace_beliefs(run: &Run, points: &mut Vec<(Time, [u64; 2])>) {
    let mut periods = Table::<NodeId, Vec<(Time, Option<Time>)>>::new();
    for (_, Exposure { node, period, .. }) in run.details.disks.exposed_records() {
        let end = Some(period.end).filter(|end| *end < Time::MAX);
        periods.entry_or_default(*node).push((period.start, end));
    }
    add_faked_records(run, &mut periods);
    let mut series = vec![points.iter().map(|(at, [_, behind])| (*at, *behind)).collect()];
    series.extend(periods.values().map(|periods| open_counts(periods.iter().copied())));
    let [behind, risks @ ..] = &series[..] else { return };
    if risks.is_empty() {
        return;
    }

    let times: BTreeSet<Time> = series.iter().flatten().map(|(at, _)| *at).collect();
    points.clear();
    for at in times {
        let risk = risks.iter().map(|risk| level(risk, at)).max().unwrap_or(0);
        points.push((at, [risk, level(behind, at)]));
    }
}

/// Returns the value of a step function at a time.
fn level(counts: &[(Time, u64)], at: Time) -> u64 {
    counts[..counts.partition_point(|(since, _)| *since <= at)].last().map_or(0, |it| it.1)
}

/// Adds a period for each change in the engine's log whose sync was faked. It ends with the node's next
/// real sync or crash.
fn add_faked_records(run: &Run, periods: &mut Table<NodeId, Vec<(Time, Option<Time>)>>) {
    let effects = run.details.disks.effects.iter();
    let faked: Vec<_> = effects.filter(|it| it.class == FaultClass::Lie).collect();
    let is_faked =
        |sync: &TraceEntry| faked.binary_search_by_key(&sync.event, |it| it.event).is_ok();
    let is_change =
        |signal: &&Signal| matches!(signal.what, SignalKind::Stated(_, Fact::Logged { .. }));
    let changes: BTreeSet<EventId> =
        run.signals.iter().filter(is_change).map(|it| it.event).collect();
    let is_end = |it: &&TraceEntry| {
        it.kind == TraceKind::Crash || it.kind == TraceKind::Durable && !is_faked(it)
    };
    let ends: Vec<&TraceEntry> = run.entries.iter().filter(is_end).collect();

    for effect in &faked {
        let later = &ends[ends.partition_point(|end| end.event < effect.event)..];
        let end = later.iter().find(|end| end.who == effect.node.into()).map(|end| end.at);
        for _ in effect.records.iter().filter(|record| changes.contains(record)) {
            periods.entry_or_default(effect.node).push((effect.at, end));
        }
    }
}

/// Returns the number of open spans at each instant where a span starts or ends.
pub(super) fn open_counts(spans: impl Iterator<Item = (Time, Option<Time>)>) -> Vec<(Time, u64)> {
    let mut changes: Table<Time, i64> = Table::new();
    for (since, until) in spans {
        *changes.entry_or_default(since) += 1;
        if let Some(until) = until {
            *changes.entry_or_default(until) -= 1;
        }
    }
    let mut open = 0;
    changes
        .into_iter()
        .map(|(at, change)| {
            open += change;
            (at, u64::try_from(open).expect("a span ends after it starts"))
        })
        .collect()
}

pub(super) fn peak(counts: &[(Time, u64)]) -> u64 {
    counts.iter().map(|level| level.1).max().unwrap_or(0)
}

/// Builds a filled step curve that covers the whole run.
pub(super) fn area_curve(
    name: &str,
    colour: plotters::style::RGBColor,
    run: &Run,
    counts: &[(Time, u64)],
) -> Curve {
    let counts = counts.iter().map(|(at, count)| (seconds(*at), *count as f64));
    let path = step_path(std::iter::once((0.0, 0.0)).chain(counts), seconds(run.end.quiet_at));
    Curve { name: name.to_owned(), colour, width: 2, path, fill: Fill::Area }
}

pub(super) fn nanos_cell(at: Option<Time>) -> String {
    at.map_or_else(String::new, |at| at.as_nanos().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_rise_and_fall_with_spans() {
        let at = Time::from_nanos;
        let spans = [(at(1), Some(at(5))), (at(2), None), (at(5), Some(at(5)))];
        let expected = [(at(1), 1), (at(2), 2), (at(5), 1)];
        assert_eq!(open_counts(spans.into_iter()), expected);
        assert_eq!(peak(&expected), 2);
    }
}
