//! Chart of lock utilization and conflicts per node and key.
//!
//! ```text
//!   p1 key 3   ░░▒▒███▒░  ✕      darker: locked for more of the window; cross: a conflict
//!   p2 key 7     ░░  ░░
//!              └───────── time
//! ```
//!
//! A key is locked from the time a transaction stages a change until it is decided. A conflict is a
//! No vote on another transaction that needs the key. A thin bar lasts while a transaction waits for
//! the key. Rows are sorted by total time locked and awaited, hottest first.
//!
//! Limits: the keys of a rejected transaction are known only for transfers, renames and single-key
//! operations.

use super::{
    Chart,
    frame::{ACCENT, DANGER, LegendEntry, LegendSymbol, WARNING, cell, seconds},
    strips::{self, EventMarker, StateBar, Strip},
};
use crate::{
    base::{ids::TxnId, order::Order as _},
    checkers::trackers::lock_waits::lock_waits,
    engine::events::{
        facts::{Fact, Vote},
        operations::Operation,
    },
    report::{
        causality::spans::{KeyLock, TimeSpan, simulated_until},
        prelude::*,
        text::{format_duration, plural},
    },
};
use std::fmt::Write as _;

/// Maximum number of keys drawn.
const ROWS_MAX: usize = 24;
/// Number of time windows per run.
const WINDOWS: u64 = 60;

/// The lock history of one key on one node.
#[derive(Default)]
struct LockHistory {
    /// The holder, start and end of each lock.
    spans: Vec<(TxnId, Time, Time)>,
    /// The transactions that were rejected because they needed the key while it was locked, with
    /// their times.
    conflicts: Vec<(Time, TxnId)>,
    /// The waiter, start and end of each wait.
    waits: Vec<(TxnId, Time, Time)>,
}

impl LockHistory {
    fn total_time(&self) -> Duration {
        let spans = self
            .spans
            .iter()
            .chain(&self.waits)
            .map(|(_, since, until)| until.saturating_since(*since));
        spans.fold(Duration::ZERO, |sum, span| sum + span)
    }
}

type LocksByKey = Table<(NodeId, u32), LockHistory>;

/// Charts locks and conflicts, or returns `None` if nothing was locked.
pub(super) fn locks(run: &Run) -> Option<Chart> {
    let locks = RunSpans::of(run).locks;
    let keys = locks_by_key(run, &locks);
    let mut title = wait_title(run, &keys).or_else(|| lock_title(run, &locks, &keys))?;
    let mut hot: Vec<(&(NodeId, u32), &LockHistory)> = keys.iter().collect();
    hot.order_by_key(|(lock_id, history)| (std::cmp::Reverse(history.total_time()), **lock_id));
    if hot.len() > ROWS_MAX {
        let total = hot.len();
        _ = write!(title, ", {ROWS_MAX} of {total} keys drawn");
        hot.truncate(ROWS_MAX);
    }
    let rows: Vec<Strip> =
        hot.iter().map(|(lock_id, history)| row(run, **lock_id, history)).collect();
    let description = "A row per key: the darker a time window, the longer the key was locked in \
                       it. A cross is a no vote caused by a lock conflict.";
    let mut legend = vec![
        LegendEntry { name: "locked", colour: ACCENT, shape: LegendSymbol::Canvas(0.8) },
        LegendEntry { name: "lock conflict", colour: DANGER, shape: LegendSymbol::Cross },
    ];
    if keys.values().any(|history| !history.waits.is_empty()) {
        legend.push(LegendEntry {
            name: "awaited",
            colour: WARNING,
            shape: LegendSymbol::Canvas(0.9),
        });
    }
    let svg = strips::draw(run, &title, description, &legend, &rows);
    Some(Chart { title, svg, csv: to_csv(run, &keys) })
}

fn lock_title(run: &Run, locks: &[TimeSpan<KeyLock>], keys: &LocksByKey) -> Option<String> {
    let longest = locks.iter().max_by_key(|lock| lock.length(simulated_until(run)))?;
    let KeyLock { txn, node, key } = longest.subject;
    let total = locks.len();
    let length = longest.length(simulated_until(run));
    if length.is_zero() {
        return Some(format!(
            "No commit locks: every write was staged and committed at once (n = {total})"
        ));
    }
    let span = format_duration(length);
    let conflicts: usize = keys.values().map(|history| history.conflicts.len()).sum();
    let conflicts = match conflicts {
        0 => "no lock conflicts".to_owned(),
        conflicts => format!("{} hit a lock conflict", plural(conflicts as u64, "vote")),
    };
    let node = run.catalog.node(node);
    Some(format!("Locks: {txn} held key {key} of {node} for {span}; {conflicts} (n = {total})"))
}

fn wait_title(run: &Run, keys: &LocksByKey) -> Option<String> {
    let waits = keys.iter().flat_map(|(id, history)| history.waits.iter().map(move |it| (id, it)));
    let total = plural(waits.clone().count() as u64, "wait");
    let ((node, key), (txn, since, until)) =
        waits.max_by_key(|(_, (_, since, until))| until.saturating_since(*since))?;
    let node = run.catalog.node(*node);
    let span = format_duration(until.saturating_since(*since));
    Some(format!("Locks: {txn} waited {span} for key {key} of {node} (n = {total})"))
}

fn locks_by_key(run: &Run, locks: &[TimeSpan<KeyLock>]) -> LocksByKey {
    let mut keys = LocksByKey::new();
    let end = simulated_until(run);
    for TimeSpan { subject: of, since, until } in locks {
        let history = keys.entry_or_default((of.node, of.key));
        history.spans.push((of.txn, *since, until.unwrap_or(end)));
    }
    for wait in lock_waits(&run.signals, end) {
        let waits = &mut keys.entry_or_default((wait.node, wait.key)).waits;
        // A wait behind several transactions has an edge for each, and they end in order.
        waits.retain(|&(txn, since, _)| (txn, since) != (wait.waiter, wait.began.at));
        waits.push((wait.waiter, wait.began.at, wait.until));
    }
    for (at, node, txn, requested) in no_votes(run) {
        for key in requested {
            let Some(history) = keys.get_mut(&(node, key)) else { continue };
            let holds = |(holder, since, until): &(TxnId, Time, Time)| {
                *holder != txn && *since <= at && at < *until
            };
            if history.spans.iter().any(holds) {
                history.conflicts.push((at, txn));
            }
        }
    }
    keys
}

/// Returns the time, node, transaction and requested keys of each No vote.
fn no_votes(run: &Run) -> Vec<(Time, NodeId, TxnId, Vec<u32>)> {
    let operations: Table<TxnId, Operation> =
        run.history.iter().map(|entry| (entry.op.into(), entry.operation)).collect();
    let mut seen = Set::new();
    let votes = run.signals.iter().filter_map(|signal| match signal.what {
        SignalKind::Stated(node, Fact::Voted(txn, Vote::No) | Fact::Declined(txn)) => {
            seen.insert((node, txn)).then_some((signal.at, node, txn))
        }
        _ => None,
    });
    votes
        .filter_map(|(at, node, txn)| Some((at, node, txn, accessed_keys(*operations.get(&txn)?))))
        .collect()
}

/// Returns the keys that an operation accesses.
fn accessed_keys(operation: Operation) -> Vec<u32> {
    match operation {
        Operation::Read { key }
        | Operation::Write { key, .. }
        | Operation::Cas { key, .. }
        | Operation::Append { key, .. }
        | Operation::Delete { key } => vec![key],
        Operation::Transfer { from, to, .. } | Operation::Rename { from, to } => vec![from, to],
        Operation::Audit | Operation::Charge { .. } | Operation::Own { .. } => Vec::new(),
    }
}

fn row(run: &Run, (node, key): (NodeId, u32), history: &LockHistory) -> Strip {
    let width = super::frame::axis_end(run).as_nanos().div_ceil(WINDOWS).max(1);
    let mut windows: Table<u64, u64> = Table::new();
    for (_, since, until) in &history.spans {
        let since = since.as_nanos();
        let until = until.as_nanos();
        for window in since / width..=until / width {
            let from = window * width;
            let to = (window + 1) * width;
            *windows.entry_or_default(window) += until.min(to) - since.max(from);
        }
    }
    let bars = windows.into_iter().map(|(window, nanos)| StateBar {
        span: ((window * width) as f64 / 1e9, ((window + 1) * width) as f64 / 1e9),
        height: 0.8,
        colour: ACCENT,
        opacity: 0.12 + 0.75 * (nanos as f64 / width as f64).min(1.0),
    });
    let waits = history.waits.iter().map(|(_, since, until)| StateBar {
        span: (seconds(*since), seconds(*until)),
        height: 0.25,
        colour: WARNING,
        opacity: 0.9,
    });
    let marks = history.conflicts.iter().map(|(at, _)| EventMarker {
        at: seconds(*at),
        colour: DANGER,
        shape: LegendSymbol::Cross,
    });
    let name = format!("{} key {key}", run.catalog.node(node));
    Strip { name, bars: bars.chain(waits).collect(), markers: marks.collect() }
}

fn to_csv(run: &Run, keys: &LocksByKey) -> String {
    let mut csv = "node,key,what,txn,at_ns,until_ns\n".to_owned();
    for ((node, key), history) in keys {
        let node = cell(run.catalog.node(*node));
        for (what, spans) in [("held", &history.spans), ("waited", &history.waits)] {
            for (txn, since, until) in spans {
                _ = writeln!(
                    csv,
                    "{node},{key},{what},{txn},{},{}",
                    since.as_nanos(),
                    until.as_nanos()
                );
            }
        }
        for (at, txn) in &history.conflicts {
            _ = writeln!(csv, "{node},{key},met,{txn},{},", at.as_nanos());
        }
    }
    csv
}

#[cfg(test)]
mod tests {
    use super::{super::super::fixture::TestScenario, *};

    #[test]
    fn window_opacity_follows_lock_utilization() {
        let run = TestScenario::coordinator_crash().run(42);
        let end = super::super::frame::axis_end(&run).as_nanos();
        let width = end.div_ceil(WINDOWS);
        let txn = TxnId(1);
        let at = Time::from_nanos;
        // From the middle of the second window to the end of the third.
        let spans = vec![(txn, at(width * 3 / 2), at(width * 3 - 1))];
        let row = row(&run, (NodeId(1), 7), &LockHistory { spans, ..LockHistory::default() });
        let opacities: Vec<f64> = row.bars.iter().map(|bar| bar.opacity).collect();
        assert_eq!(opacities.len(), 2);
        assert!(
            (opacities[0] - 0.495).abs() < 1e-3 && (opacities[1] - 0.87).abs() < 1e-3,
            "{opacities:?}"
        );
        assert_eq!(row.name, "p1 key 7");
    }
}
