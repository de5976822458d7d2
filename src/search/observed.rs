//! Counts what the runs of real servers have done: their successful requests, and their log events.
//!
//! A pass of a black box says little unless it shows that leaders changed, for example.

use super::sweep_stats::{KindStats, Occurrences, SweepStats, entry};
use crate::{
    base::{ids::Seed, table::Table, text::plural::plural},
    engine::{events::operations::HistoryEntry, observe::counters::Counters, sim::runner::Catalog},
    scenario::plan::Plan,
    vocabulary::servers::{is_answered, kind_name},
};

/// How often a log event has occurred.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub(crate) struct EventCount<'a> {
    pub(crate) event: &'a str,
    pub(crate) seeds: u64,
    pub(crate) times: u64,
}

impl SweepStats {
    /// Counts one run, if its nodes are real servers.
    pub(super) fn record_observations(
        &mut self,
        catalog: &Catalog,
        counters: &Counters,
        history: &[HistoryEntry],
    ) {
        if !catalog.has_hosts() {
            return;
        }
        self.successes.get_or_insert_default().record(counters.operations.ok);
        for (event, count) in catalog.log_event_counts(counters) {
            entry(&mut self.log_events, event).record(count);
        }
        let mut answers = Table::<&str, u64>::new();
        for request in history {
            let kind = kind_name(request.operation);
            *answers.entry_or_default(kind) += u64::from(is_answered(request));
        }
        for (kind, count) in answers {
            entry(&mut self.answers, kind).record(count);
        }
    }

    /// Counts a seed under the kind of its faults, if it has the chaos of real servers.
    pub(super) fn record_seed_kind(&mut self, plan: &Plan, seed: Seed, has_failed: bool) {
        if let Some(kind) = plan.setup.chaos.as_ref().and_then(|chaos| chaos.kind_of_seed(seed)) {
            let counts = KindStats { seeds: 1, failing: has_failed.into() };
            entry(&mut self.seed_kinds, kind.name()).add(counts);
        }
    }

    /// Words how many seeds of each kind have failed.
    pub(super) fn failures_by_kind(&self) -> Vec<String> {
        let describe = |(kind, KindStats { seeds, failing }): (&String, &KindStats)| {
            format!("{failing} of {} with {kind} failed", plural(*seeds, "seed"))
        };
        self.seed_kinds.iter().map(describe).collect()
    }

    /// Returns why the sweep is inconclusive, if no request of some kind was answered.
    pub(super) fn unanswered_kind(&self) -> Option<String> {
        let (kind, _) = self.answers.iter().find(|(_, answers)| answers.times == 0)?;
        Some(format!(
            "no request of the kind `{kind}` was answered in {}: this sweep proves nothing about it",
            plural(self.seeds, "seed")
        ))
    }

    /// Returns `None` unless the nodes are real servers.
    pub(super) fn successful_requests(&self) -> Option<u64> {
        self.successes.map(|it| it.times)
    }

    pub(super) fn event_counts(&self) -> Vec<EventCount<'_>> {
        let counts = self.log_events.iter();
        counts
            .map(|(event, &Occurrences { seeds, times })| EventCount { event, seeds, times })
            .collect()
    }

    /// Words the counts for a summary.
    pub(super) fn observations(&self) -> Vec<String> {
        let successes = self.successful_requests().map(|count| plural(count, "successful request"));
        let events = self.event_counts().into_iter().map(|EventCount { event, seeds, times }| {
            format!(
                "`{event}` in {seeds} of {} ({})",
                plural(self.seeds, "seed"),
                plural(times, "time")
            )
        });
        successes.into_iter().chain(events).collect()
    }
}
