//! Derives time spans from a run: downtime, pauses, in-doubt periods, locks and partitions.
//!
//! ```text
//!   entries, signals ──one pass each──▶ RunSpans { down, paused, in_doubt, locks, partitions }
//! ```
//!
//! A run records instants, but diagrams and highlights show states. A span starts and ends at an
//! event, or stays open until the end of the run. In-doubt periods and locks come from the
//! `trackers` module, which the checkers also use. Node state is not inspected, so reports work for
//! any protocol.
//!
//! Limits: a `Mend` entry does not identify its partition, so it closes the oldest open one with
//! the same cause.

use crate::{
    base::{ids::TxnId, order::Order as _},
    checkers::trackers::{
        self,
        prepared::{self, PreparedInterval, PreparedState, PreparedTracker},
    },
    report::causality::prelude::*,
};

/// A step belongs to the work that a crash interrupted for this long: about a round trip with a sync.
const STEP_AGE_MAX: Duration = Duration::from_millis(20);

/// A time interval with an associated value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimeSpan<T> {
    /// The state that lasts for this interval, such as a lock or a partition.
    pub(crate) subject: T,
    /// The start time.
    pub(crate) since: Time,
    /// The end time, or `None` if the span was still open at the end of the run.
    pub(crate) until: Option<Time>,
}

impl<T> TimeSpan<T> {
    fn new(subject: T, since: Time) -> Self {
        Self { subject, since, until: None }
    }

    /// Returns the duration, treating an open span as ending at `end`.
    pub(crate) fn length(&self, end: Time) -> Duration {
        self.until.unwrap_or(end).saturating_since(self.since)
    }
}

/// A transaction that a node has prepared but not decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InDoubt {
    pub(crate) txn: TxnId,
    pub(crate) node: NodeId,
}

/// A key that a node has locked for a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyLock {
    pub(crate) txn: TxnId,
    pub(crate) node: NodeId,
    pub(crate) key: u32,
}

/// A crash and the work that it interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Downtime {
    pub(crate) node: NodeId,
    /// The step that the node was about to execute.
    pub(crate) next_step: Option<u16>,
    /// The last step that the node executed, if that was just before the crash.
    pub(crate) last_step: Option<u16>,
    /// The record whose forced write was in progress.
    pub(crate) forcing: Option<String>,
    /// A description of any data lost besides volatile memory.
    pub(crate) data_loss: String,
    /// Whether a deploy ended the process. `data_loss` then says how.
    pub(crate) is_planned: bool,
}

/// A network partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    /// The id of the fault rule that caused it.
    pub(crate) rule: String,
    cause: EventId,
}

/// The periods of downtime, pauses, in-doubt transactions, locks and partitions in a run. Each list
/// is sorted by start time.
#[derive(Debug, Default)]
pub(crate) struct RunSpans {
    pub(crate) down: Vec<TimeSpan<Downtime>>,
    pub(crate) paused: Vec<TimeSpan<NodeId>>,
    pub(crate) in_doubt: Vec<TimeSpan<InDoubt>>,
    pub(crate) locks: Vec<TimeSpan<KeyLock>>,
    pub(crate) partitions: Vec<TimeSpan<Partition>>,
    pub(crate) healed_at: Option<Time>,
}

impl RunSpans {
    /// Derives all periods from the trace and the checker events of `run`.
    pub(crate) fn of(run: &Run) -> Self {
        let mut spans = Self {
            in_doubt: prepared_spans(run, |node, txn: TxnId| InDoubt { txn, node }),
            locks: prepared_spans(run, |node, prepared::Lock { txn, key }| KeyLock {
                txn,
                node,
                key,
            }),
            ..Self::default()
        };
        for (index, entry) in run.entries.iter().enumerate() {
            spans.on_entry(entry, &run.entries[..index]);
        }
        spans
    }

    fn on_entry(&mut self, entry: &TraceEntry, before: &[TraceEntry]) {
        let node = NodeId(entry.who.0);
        match entry.kind {
            TraceKind::Crash => {
                close(&mut self.paused, entry.at, |paused| *paused == node);
                self.down.push(TimeSpan::new(interrupted_work(node, entry, before), entry.at));
            }
            TraceKind::Boot => close(&mut self.down, entry.at, |down| down.node == node),
            TraceKind::Pause => self.paused.push(TimeSpan::new(node, entry.at)),
            TraceKind::Resume => close(&mut self.paused, entry.at, |paused| *paused == node),
            TraceKind::Cut => {
                let partition = Partition { rule: entry.text.clone(), cause: entry.cause };
                self.partitions.push(TimeSpan::new(partition, entry.at));
            }
            TraceKind::Mend => self.close_partition(entry),
            TraceKind::Heal => {
                self.healed_at = Some(entry.at);
                close(&mut self.partitions, entry.at, |_| true);
            }
            _ => {}
        }
    }

    fn close_partition(&mut self, entry: &TraceEntry) {
        let open = |partition: &&mut TimeSpan<Partition>| {
            partition.until.is_none() && partition.subject.cause == entry.cause
        };
        if let Some(partition) = self.partitions.iter_mut().find(open) {
            partition.until = Some(entry.at);
        }
    }
}

/// Returns the in-doubt or lock spans, depending on `P`, sorted by start time.
fn prepared_spans<P: PreparedState, T>(
    run: &Run,
    subject: impl Fn(NodeId, P) -> T,
) -> Vec<TimeSpan<T>> {
    let mut promises = PreparedTracker::default();
    let mut finished = Vec::new();
    run.signals.iter().for_each(|signal| promises.on_signal(signal, |bound| finished.push(bound)));
    promises.finish(|bound| finished.push(bound));
    finished.order_by_key(|bound: &PreparedInterval<P>| (bound.made.at, bound.made.event));
    let span = |PreparedInterval { node, to, made, until, .. }| TimeSpan {
        subject: subject(node, to),
        since: made.at,
        until,
    };
    finished.into_iter().map(span).collect()
}

fn close<T>(spans: &mut [TimeSpan<T>], at: Time, matches: impl Fn(&T) -> bool) {
    for span in spans.iter_mut().filter(|span| span.until.is_none() && matches(&span.subject)) {
        span.until = Some(at);
    }
}

/// The status of a node as drawn on its lifeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LifelineStatus {
    /// The node is running normally.
    Running,
    /// The node has a prepared transaction with an unknown outcome.
    InDoubt,
    /// The node is paused and handles no events.
    Paused,
    /// The node has crashed.
    Downtime,
}

/// The state transitions of one node, in chronological order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lifeline(Vec<(Time, LifelineStatus)>);

impl Lifeline {
    /// Returns the node's state at the given time.
    pub(crate) fn at(&self, at: Time) -> LifelineStatus {
        match self.0.partition_point(|(since, _)| *since <= at) {
            0 => LifelineStatus::Running,
            after => self.0[after - 1].1,
        }
    }

    /// Returns all state transitions.
    pub(crate) fn changes(&self) -> &[(Time, LifelineStatus)] {
        &self.0
    }
}

impl RunSpans {
    /// Builds a node's lifeline. Where states overlap, the most severe wins.
    pub(crate) fn lifeline(&self, node: NodeId) -> Lifeline {
        let mut changes = Vec::new();
        let mut add = |status: LifelineStatus, since: Time, until: Option<Time>| {
            changes.push((since, status, 1));
            changes.extend(until.map(|until| (until, status, -1)));
        };
        let down = self.down.iter().filter(|span| span.subject.node == node);
        down.for_each(|span| add(LifelineStatus::Downtime, span.since, span.until));
        let paused = self.paused.iter().filter(|span| span.subject == node);
        paused.for_each(|span| add(LifelineStatus::Paused, span.since, span.until));
        let doubts = self.in_doubt.iter().filter(|span| span.subject.node == node);
        doubts.for_each(|span| add(LifelineStatus::InDoubt, span.since, span.until));
        changes.order();

        // The number of open spans of each status.
        let mut open = [1, 0, 0, 0];
        let mut line = Lifeline(Vec::new());
        for (at, status, change) in changes {
            open[status as usize] += change;
            line.record(at, &open);
        }
        line
    }
}

impl Lifeline {
    fn record(&mut self, at: Time, open: &[i32; 4]) {
        const MOST_SEVERE_FIRST: [LifelineStatus; 3] =
            [LifelineStatus::Downtime, LifelineStatus::Paused, LifelineStatus::InDoubt];
        let is_open = |status: &LifelineStatus| 0 < open[*status as usize];
        let most_severe =
            MOST_SEVERE_FIRST.into_iter().find(is_open).unwrap_or(LifelineStatus::Running);
        if self.0.last().is_some_and(|(since, _)| *since == at) {
            self.0.pop();
        }
        if self.0.last().map_or(LifelineStatus::Running, |(_, status)| *status) != most_severe {
            self.0.push((at, most_severe));
        }
    }
}

/// Finds the work that a crash interrupted by scanning back to the node's last boot.
fn interrupted_work(node: NodeId, crash: &TraceEntry, before: &[TraceEntry]) -> Downtime {
    let mut down = Downtime {
        node,
        next_step: None,
        last_step: None,
        forcing: None,
        data_loss: crash.text.clone(),
        is_planned: crash.label == crate::engine::observe::trace::PLANNED_EXIT,
    };
    let mut disk_idle = false;
    let here = before.iter().rev().filter(|entry| entry.who == crash.who);
    for entry in here.take_while(|entry| entry.kind != TraceKind::Boot) {
        let is_recent = crash.at.saturating_since(entry.at) <= STEP_AGE_MAX;
        match entry.kind {
            TraceKind::Step if entry.is_untaken_step() => {
                down.next_step = Some(entry.label);
                break;
            }
            TraceKind::Step if is_recent && !entry.is_note() && down.last_step.is_none() => {
                down.last_step = Some(entry.label);
            }
            TraceKind::Durable | TraceKind::Synced => disk_idle = true,
            TraceKind::Force | TraceKind::Sync if !disk_idle && down.forcing.is_none() => {
                down.forcing = Some(entry.text.clone());
            }
            _ => {}
        }
        let is_step_known = down.last_step.is_some() || !is_recent;
        if is_step_known && (disk_idle || down.forcing.is_some()) {
            break;
        }
    }
    down
}

/// Returns the time up to which the run was simulated.
pub(crate) fn simulated_until(run: &Run) -> Time {
    trackers::simulated_until(&run.end)
}

/// Returns the median non-zero gap between instants, at least 1 µs.
pub(crate) fn median_gap(instants: impl Iterator<Item = Time>) -> Duration {
    let instants: Vec<Time> = instants.collect();
    let gaps = instants.windows(2).map(|pair| pair[1].saturating_since(pair[0]));
    let mut gaps: Vec<Duration> = gaps.filter(|gap| !gap.is_zero()).collect();
    gaps.order();
    let middle = gaps.get(gaps.len() / 2).copied().unwrap_or_default();
    middle.max(Duration::from_micros(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::fixture::TestScenario;

    #[test]
    fn a_crash_records_interrupted_work_and_in_doubt_lasts_until_the_decision() {
        let run = TestScenario::coordinator_crash().run(42);
        let spans = RunSpans::of(&run);
        assert_eq!(spans.down.len(), 1);
        assert_eq!(spans.down[0].subject.forcing.as_deref(), Some("Decided(t1, Commit)"));
        assert_eq!(spans.down[0].until, Some(Time::from_millis(5_059)));
        assert_eq!(spans.in_doubt.len(), 3);
        for doubt in &spans.in_doubt {
            assert!(Duration::from_secs(5) < doubt.length(run.end.end));
            assert!(doubt.until.is_some());
        }
    }

    #[test]
    fn a_partition_lasts_until_it_heals() {
        let run = TestScenario::busy().run(7);
        let spans = RunSpans::of(&run);
        assert_eq!(spans.partitions.len(), 1);
        assert_eq!(spans.partitions[0].length(run.end.end), Duration::from_millis(400));
        assert_eq!(spans.locks.len(), spans.in_doubt.len());
    }
}
