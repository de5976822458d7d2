//! Collects the per-run data that metrics read: counters, history, verdicts, in-doubt times and
//! lags.
//!
//! ```text
//!   Runner ──signals──▶ MetricsCollector ──▶ in-doubt times · event lags · replication lags
//!      └──▶ check results, counters, history
//! ```
//!
//! No trace is recorded. Signals are aggregated during the run, and the rest is read from the
//! simulation afterwards. [`crate::checkers::trackers`] defines when each interval starts and ends,
//! as it does for checkers and charts.
//!
//! An event that never takes effect has no lag; measure `Violations` of `publication.no_loss` for
//! those. Changes that are not replicated by the end of the run count as missed, so a study should
//! allow time to catch up. A row deleted before any replica saw its key also counts as missed,
//! because polling loses such rows, although the `CopyLag` check accepts this.

use crate::{
    base::{ids::TxnId, time::Duration},
    checkers::{
        CheckResult, LostWriteCounter,
        trackers::{
            copy_keys::full_copies,
            copy_lags::CopyLags,
            cutovers::CutoverTracker,
            leadership::LeaderDowntimes,
            prepared::PreparedTracker,
            queues::{QueueKind, QueueTracker},
            restores::{Restore, RestoreTracker},
            simulated_until,
        },
    },
    engine::{
        events::{
            custom::{FactDecoder, ValueRole},
            facts::{Fact, Scanned},
            operations::HistoryEntry,
            signal::{Signal, SignalKind},
        },
        observe::counters::Counters,
        sim::{
            runner::{Catalog, RunSummary},
            world::SignalSink,
        },
    },
    scenario::plan::CheckedRun,
    vocabulary::patterns::AddsUp,
};

/// The data of a finished run that metrics can read.
pub struct RunObservations<'a> {
    /// The run's message, disk and operation counters.
    pub counters: &'a Counters,
    /// The history of client operations.
    pub history: &'a [HistoryEntry],
    /// The result of each checked property.
    pub judgements: &'a [CheckResult],
    /// The length of each in-doubt period, in order of completion.
    pub doubts: &'a [Duration],
    /// The delay from each event's commit until a consumer first processed it.
    pub effect_lags: &'a [Duration],
    /// The replication lag of each change that reached all its replicas, at the slowest one.
    pub copy_lags: &'a [Duration],
    /// The number of changes that did not reach all their replicas.
    pub missed: u64,
    /// The number of acknowledged writes that were lost.
    pub lost: u64,
    /// The restores from backups. A restore that never completed counts until the end of the run.
    pub restores: &'a [Restore],
    /// The maximum number of concurrent values that a node stored in one register.
    pub siblings: u64,
    /// The full table scans.
    pub scans: &'a [Scanned],
    /// The number of events replayed for each read of a stream's aggregate state.
    pub replays: &'a [u32],
    /// The number of committed events.
    pub events: u64,
    /// The number of rows that differed between two stores when reads were switched over.
    pub diverged: u64,
    /// The time from each crash of a leader until the next election, or the end of the run.
    pub leader_downtimes: Vec<Duration>,
}

/// Collects, from checker events, the measurements that a finished simulation does not retain.
pub struct MetricsCollector {
    doubts: InDoubtTimes,
    pending_effects: QueueTracker,
    effect_lags: Vec<Duration>,
    replication: CopyLags,
    copy_lags: Vec<Duration>,
    losses: LostWriteCounter,
    restores: RestoreTracker,
    /// The completed restores, and the one that never happened.
    all_restores: Vec<Restore>,
    siblings: u64,
    scans: Vec<Scanned>,
    replays: Vec<u32>,
    events: u64,
    decoder: FactDecoder,
    switches: CutoverTracker,
    diverged: u64,
    leadership: LeaderDowntimes,
}

impl Default for MetricsCollector {
    fn default() -> Self {
        Self {
            doubts: InDoubtTimes::default(),
            pending_effects: QueueTracker::of(QueueKind::Unheard),
            effect_lags: Vec::new(),
            replication: CopyLags::default(),
            copy_lags: Vec::new(),
            losses: LostWriteCounter::default(),
            restores: RestoreTracker::default(),
            all_restores: Vec::new(),
            siblings: 0,
            scans: Vec::new(),
            replays: Vec::new(),
            events: 0,
            decoder: FactDecoder::default(),
            switches: CutoverTracker::default(),
            diverged: 0,
            leadership: LeaderDowntimes::default(),
        }
    }
}

impl SignalSink for MetricsCollector {
    fn on_signal(&mut self, signal: &Signal) {
        self.doubts.on_signal(signal);
        self.pending_effects.on_signal(signal);
        self.losses.on_signal(signal);
        self.restores.on_signal(signal);
        self.events +=
            u64::from(matches!(signal.what, SignalKind::Stated(_, Fact::Commits { .. })));
        if let SignalKind::Stated(_, Fact::Holds { beside: sibling_index, .. }) = signal.what {
            self.siblings = self.siblings.max(u64::from(sibling_index) + 1);
        }
        if matches!(signal.what, SignalKind::Stated(_, Fact::Own { .. })) {
            let decoded = self.decoder.feed(signal);
            if let Some(decoded) = &decoded {
                self.leadership.on_value(decoded);
            }
            let answer =
                decoded.as_ref().filter(|decoded| matches!(decoded.role, ValueRole::Answers(_)));
            let aggregate = answer.and_then(|decoded| decoded.said.decode::<AddsUp>());
            self.replays.extend(aggregate.map(|aggregate| aggregate.replayed));
            self.scans.extend(decoded.and_then(|decoded| decoded.said.decode()));
        }
        if let SignalKind::Crashed(node) = signal.what {
            self.leadership.on_crash(node, signal.at);
        }
        let switch = self.switches.on_signal(signal);
        self.diverged += switch.map_or(0, |switch| switch.differing.len() as u64);
        self.replication.on_signal(signal);
    }
}

impl MetricsCollector {
    /// Clears the collected data for the next run.
    pub fn reset(&mut self) {
        self.doubts.reset();
        self.pending_effects.reset();
        self.effect_lags.clear();
        self.replication.reset();
        self.copy_lags.clear();
        self.losses.reset();
        self.restores.reset();
        self.siblings = 0;
        self.scans.clear();
        self.replays.clear();
        self.events = 0;
        self.decoder = FactDecoder::default();
        self.switches.reset();
        self.diverged = 0;
        self.leadership = LeaderDowntimes::default();
    }
}

/// Collects the lengths of in-doubt periods.
#[derive(Default)]
pub struct InDoubtTimes {
    prepared: PreparedTracker<TxnId>,
    durations: Vec<Duration>,
}

impl SignalSink for InDoubtTimes {
    fn on_signal(&mut self, signal: &Signal) {
        let Self { prepared, durations } = self;
        prepared.on_signal(signal, |doubt| durations.push(doubt.lasted(signal.at)));
    }
}

impl InDoubtTimes {
    /// Clears the collected data for the next run.
    pub fn reset(&mut self) {
        self.prepared.reset();
        self.durations.clear();
    }

    /// Closes the periods still open at the end of the run and returns all durations.
    pub fn finish(&mut self, end: &RunSummary) -> &[Duration] {
        let Self { prepared, durations } = self;
        prepared.finish(|doubt| durations.push(doubt.lasted(simulated_until(end))));
        durations
    }
}

/// Combines a finished run with the measurements collected from its checker events.
pub fn observed<'a>(
    catalog: &'a Catalog,
    (counters, history): (&'a Counters, &'a [HistoryEntry]),
    checked: &'a CheckedRun,
    collector: &'a mut MetricsCollector,
) -> RunObservations<'a> {
    let leader_downtimes = collector.leadership.until(simulated_until(&checked.end));
    let MetricsCollector {
        doubts,
        pending_effects,
        effect_lags,
        replication: copies,
        copy_lags,
        losses,
        ..
    } = collector;
    let siblings = collector.siblings;
    let scans = &collector.scans;
    let replays = &collector.replays;
    let diverged = collector.diverged;
    let changes = copies.changes(full_copies(catalog));
    let changes = || changes.iter().map(|slowest| slowest.change);
    copy_lags.clear();
    copy_lags.extend(changes().filter(|change| !change.is_withdrawn).filter_map(|one| one.lag()));
    let restores = &mut collector.all_restores;
    restores.clone_from(&collector.restores.ended);
    restores.extend(collector.restores.unrestored(simulated_until(&checked.end)));
    effect_lags.clear();
    let completed = pending_effects.items().filter(|(_, wait)| wait.until.is_some());
    effect_lags.extend(completed.map(|(_, wait)| wait.lasted(wait.since)));
    RunObservations {
        counters,
        history,
        judgements: &checked.judgements,
        doubts: doubts.finish(&checked.end),
        effect_lags,
        copy_lags,
        missed: changes().filter(|change| change.shown.is_none()).count() as u64,
        lost: losses.acknowledged(),
        restores,
        siblings,
        scans,
        replays,
        events: collector.events,
        diverged,
        leader_downtimes,
    }
}
