//! Chart of each log replica's replication lag, in changes and in time.
//!
//! ```text
//!   changes  ▁▂▁▃▁▂│        logged, but not yet applied by the replica
//!   ms       ╱│╱╱│╱│        age of the oldest such change
//!                  └ promotion
//! ```
//!
//! The lag in changes is the data that a failover would lose. The lag in time is the staleness of
//! reads. A curve ends when its replica is promoted.
//!
//! Limits: needs facts about logged records. The lag of row-based replicas is drawn by `queues`.

use super::{
    Chart,
    frame::{cell, seconds},
    time_series::{self, Curve, Fill, Panel, TickLabels, age_path, curve_style, step_path},
};
use crate::{
    checkers::trackers::logs::{LogLag, LogTracker},
    engine::events::facts::Fact,
    report::{
        prelude::*,
        text::{format_duration, plural},
    },
};
use std::fmt::Write as _;

/// The lag history of one replica.
#[derive(Debug, Default, PartialEq, Eq)]
struct ReplicaLag {
    /// The lag after each change.
    samples: Vec<(Time, LogLag)>,
    promoted_at: Option<Time>,
}

/// Charts replication lag, or returns `None` if the run has no log replicas.
pub(super) fn lag(run: &Run) -> Option<Chart> {
    let replicas = replica_lags(run);
    let peak = |replica: &ReplicaLag| {
        replica.samples.iter().map(|(_, now)| now.changes).max().unwrap_or(0)
    };
    let (node, replica) = replicas.iter().max_by_key(|(_, replica)| peak(replica))?;
    let applied = |what: &SignalKind| matches!(what, SignalKind::Stated(_, Fact::Applied(_)));
    let total = run.signals.iter().filter(|signal| applied(&signal.what)).count();
    let end = run.end.quiet_at;
    let promotion = match replica.promoted_at.zip(replica.samples.last()) {
        Some((at, (_, last))) => {
            let at = at.as_seconds_text(2);
            format!("; it took over at {at}, {} behind", plural(last.changes, "change"))
        }
        None => String::new(),
    };
    let max_changes = plural(peak(replica), "change");
    let longest = format_duration(replica.max_age(end));
    let node = run.catalog.node(*node);
    let title =
        format!("{node} was up to {max_changes} and {longest} behind{promotion} (n = {total})");
    let description = "A curve per replica. Above, the number of changes that it has not \
                       applied; below, the age of the oldest. A curve ends when its replica is \
                       promoted.";
    let svg = draw(run, &title, description, &replicas);
    let mut csv = "node,at_ns,changes_behind,oldest_since_ns\n".to_owned();
    for (node, replica) in &replicas {
        let node = cell(run.catalog.node(*node));
        for (at, LogLag { changes, since }) in &replica.samples {
            let since = since.map_or_else(String::new, |since| since.as_nanos().to_string());
            _ = writeln!(csv, "{node},{},{changes},{since}", at.as_nanos());
        }
    }
    Some(Chart { title, svg, csv })
}

fn draw(run: &Run, title: &str, description: &str, replicas: &Table<NodeId, ReplicaLag>) -> String {
    let mut changes = Vec::new();
    let mut ages = Vec::new();
    for (nth, (node, replica)) in replicas.iter().enumerate() {
        let (colour, width) = curve_style(nth);
        let name = match replica.promoted_at {
            Some(_) => format!("{} takes over", run.catalog.node(*node)),
            None => run.catalog.node(*node).to_owned(),
        };
        let until = replica.promoted_at.unwrap_or(run.end.quiet_at);
        let levels = replica.samples.iter().map(|(at, now)| (seconds(*at), now.changes as f64));
        let path = step_path(std::iter::once((0.0, 0.0)).chain(levels), seconds(until));
        let fill = Fill::None;
        changes.push(Curve { name: name.clone(), colour, width, path, fill });
        let oldest: Vec<_> = replica.samples.iter().map(|(at, now)| (*at, now.since)).collect();
        ages.push(Curve { name, colour, width, path: age_path(&oldest, until), fill });
    }
    let panels = [
        Panel { unit: "changes behind", tick_labels: TickLabels::Integers, curves: changes },
        Panel { unit: "ms behind", tick_labels: TickLabels::All, curves: ages },
    ];
    time_series::draw(run, title, description, &panels)
}

fn replica_lags(run: &Run) -> Table<NodeId, ReplicaLag> {
    let mut logs = LogTracker::default();
    let mut replicas = Table::<NodeId, ReplicaLag>::new();
    for signal in &run.signals {
        if let SignalKind::Stated(node, Fact::Recovered(_)) = signal.what
            && let Some(replica) = replicas.get_mut(&node)
        {
            replica.promoted_at.get_or_insert(signal.at);
        }
        if !logs.on_signal(signal) {
            continue;
        }
        for (node, behind) in logs.copies() {
            let replica = replicas.entry_or_default(node);
            if replica.promoted_at.is_none() {
                replica.record(signal.at, behind);
            }
        }
    }
    replicas
}

impl ReplicaLag {
    /// Records a sample, replacing any from the same instant and skipping unchanged values.
    fn record(&mut self, at: Time, now: LogLag) {
        if self.samples.last().is_some_and(|(last, _)| *last == at) {
            self.samples.pop();
        }
        if self.samples.last().is_none_or(|(_, last)| *last != now) {
            self.samples.push((at, now));
        }
    }

    /// Returns the maximum age that an unapplied change reached.
    fn max_age(&self, end: Time) -> Duration {
        let until = self.promoted_at.unwrap_or(end);
        let ends = self.samples.iter().skip(1).map(|(at, _)| *at).chain([until]);
        let ages = self.samples.iter().zip(ends);
        let ages = ages.filter_map(|((_, now), until)| Some(until.saturating_since(now.since?)));
        ages.max().unwrap_or(Duration::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_ages_until_it_is_applied_or_the_replica_is_promoted() {
        let at = Time::from_millis;
        let mut replica = ReplicaLag::default();
        replica.record(at(10), LogLag { changes: 1, since: Some(at(10)) });
        replica.record(at(10), LogLag { changes: 2, since: Some(at(10)) });
        replica.record(at(30), LogLag { changes: 2, since: Some(at(10)) });
        replica.record(at(40), LogLag { changes: 1, since: Some(at(35)) });
        assert_eq!(replica.samples.len(), 2, "one sample per instant, and only on a change");
        assert_eq!(replica.max_age(at(50)), Duration::from_millis(30));
        replica.promoted_at = Some(at(90));
        assert_eq!(replica.max_age(at(500)), Duration::from_millis(55));
    }
}
