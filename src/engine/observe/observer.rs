//! Everything that a run reports: its trace, counters, signals and random decisions.
//!
//! ```text
//!   events ──▶ trace, counters        facts, outcomes ──▶ buffer ──flush──▶ checkers
//! ```
//!
//! The simulation only writes here. It reads back event numbers, the event count and whether the
//! run is recorded, so observing a run does not change it.
//!
//! Invariant: an unrecorded run stores no trace entries and no decisions.

use super::{
    counters::Counters,
    record::RunRecord,
    trace::{Recording, Trace},
};
use crate::{
    base::table::StableHashMap,
    engine::{
        events::{
            facts::{Fact, Facts},
            operations::OpOutcome,
            signal::Signal,
        },
        prelude::*,
        sim::{
            payloads::{Payloads, RecordSlot},
            world::SignalSink,
        },
        storage::log::Log,
    },
};
use std::fmt::Debug;

/// The output of a run.
#[derive(Clone, Debug)]
pub(crate) struct Observer {
    trace: Trace,
    counters: Counters,
    pub(crate) record: RunRecord,
    /// The checker events not yet passed to the checkers.
    signals: Vec<Signal>,
    /// The random decisions of a recorded run.
    decisions: Vec<RandomDecision>,
    /// A reusable buffer for the checker events of one log record.
    fact_buffer: Facts,
    /// The keys of the facts that are emitted at most once in a run.
    emitted_keys: StableHashMap<u64, ()>,
    /// The time of the latest progress: an event reported to the checkers or an answered operation.
    progress_at: Time,
}

impl Observer {
    pub(crate) fn new(catalog: &Catalog) -> Self {
        let messages = catalog.messages.names().len();
        let records = catalog.records.names().len();
        Self {
            trace: Trace::default(),
            counters: Counters::new(catalog.roles.len(), messages, records, catalog.steps.len()),
            record: RunRecord::default(),
            signals: Vec::new(),
            decisions: Vec::new(),
            fact_buffer: Facts::default(),
            emitted_keys: StableHashMap::default(),
            progress_at: Time::ZERO,
        }
    }

    pub(crate) fn reset(&mut self, seed: Seed, recording: Recording) {
        self.trace.reset(seed, recording);
        self.clear_counters_and_signals();
        self.decisions.clear();
        self.emitted_keys.clear();
        self.progress_at = Time::ZERO;
    }

    /// Clears the counters, the record and buffered checker events before a model-checker transition.
    pub(crate) fn clear_counters_and_signals(&mut self) {
        self.counters.reset();
        self.record.clear();
        self.signals.clear();
    }

    #[inline]
    pub(crate) fn is_recording(&self) -> bool {
        self.trace.is_recording()
    }

    #[inline]
    pub(crate) fn trace(&self) -> &Trace {
        &self.trace
    }

    #[inline]
    pub(crate) fn trace_mut(&mut self) -> &mut Trace {
        &mut self.trace
    }

    #[inline]
    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    #[inline]
    pub(crate) fn counters_mut(&mut self) -> &mut Counters {
        &mut self.counters
    }

    pub(crate) fn decisions(&self) -> &[RandomDecision] {
        &self.decisions
    }

    pub(crate) fn log_decision(&mut self, decision: RandomDecision) {
        debug_assert!(self.is_recording(), "only a recorded run logs decisions");
        if let RandomDecision::Strike(injection) = &decision
            && !injection.what.is_about_a_message()
        {
            self.trace.add_injection(injection);
        }
        if self.trace.is_recording_all() {
            self.decisions.push(decision);
        }
    }

    pub(crate) fn progress_at(&self) -> Time {
        self.progress_at
    }

    /// Counts a completed operation, and updates the last-progress time if its outcome is known.
    pub(crate) fn count_outcome(&mut self, now: Time, outcome: OpOutcome) {
        let operations = &mut self.counters.operations;
        match outcome {
            OpOutcome::Ok(_) => operations.ok += 1,
            OpOutcome::NotDone => operations.not_done += 1,
            OpOutcome::Unknown => operations.unknown += 1,
        }
        if outcome != OpOutcome::Unknown {
            self.progress_at = now;
        }
    }

    /// Counts a lost message under its sender's role.
    pub(crate) fn count_loss(&mut self, role: u8, label: u16, reason: LossReason) {
        let counts = self.counters.message(role, label);
        match reason {
            LossReason::Dropped => counts.dropped += 1,
            LossReason::Corrupt => counts.corrupt += 1,
            LossReason::Cut => counts.cut += 1,
            LossReason::Dead => counts.dead += 1,
            LossReason::Overflow => counts.overflowed += 1,
        }
    }

    /// Returns the checker events not yet passed to the checkers.
    #[inline]
    pub(crate) fn signals(&self) -> &[Signal] {
        &self.signals
    }

    #[inline]
    pub(crate) fn signal(&mut self, at: Time, event: EventId, what: SignalKind) {
        self.signals.push(Signal { at, event, what });
    }

    pub(crate) fn flush_signals(&mut self, sink: &mut dyn SignalSink) {
        sink.on_signals(&self.signals);
        self.signals.clear();
    }

    /// Reports a checker event that does not come from a log record.
    pub(crate) fn emit_fact(&mut self, now: Time, event: EventId, node: NodeId, fact: Fact) {
        self.signal(now, event, SignalKind::Stated(node, fact));
        self.progress_at = now;
    }

    /// Like [`Self::emit_fact`], for one or more facts.
    #[inline]
    pub(crate) fn emit_facts(&mut self, now: Time, event: EventId, node: NodeId, facts: &[Fact]) {
        let signal =
            move |fact: &Fact| Signal { at: now, event, what: SignalKind::Stated(node, *fact) };
        self.signals.extend(facts.iter().map(signal));
        self.progress_at = now;
    }

    /// Returns whether this is the run's first emission with this key.
    pub(crate) fn claim_emission(&mut self, key: u64) -> bool {
        self.emitted_keys.insert(key, ()).is_none()
    }

    pub(crate) fn has_emitted(&self, key: u64) -> bool {
        self.emitted_keys.get(&key).is_some()
    }

    /// Forgets the keys of the facts so far, and the signals that no checker has received.
    pub(crate) fn forget_emissions(&mut self) {
        self.emitted_keys.clear();
        self.signals.clear();
    }

    /// Lends the empty fact buffer, to be handed back with [`Self::return_fact_buffer`].
    pub(crate) fn take_fact_buffer(&mut self) -> Facts {
        std::mem::take(&mut self.fact_buffer)
    }

    pub(crate) fn return_fact_buffer(&mut self, mut buffer: Facts) {
        drop(buffer.drain());
        self.fact_buffer = buffer;
    }

    /// Reports to the checkers all log records that have taken effect since the last call.
    pub(crate) fn emit_log_facts(
        &mut self,
        now: Time,
        node: NodeId,
        log: &mut Log<RecordSlot>,
        payloads: &dyn Payloads,
    ) {
        while let Some(entry) = log.next_to_emit() {
            payloads.facts(entry.record, &mut self.fact_buffer);
            for fact in self.fact_buffer.drain() {
                let what = SignalKind::Stated(node, fact);
                self.signals.push(Signal { at: now, event: entry.event, what });
            }
            self.progress_at = now;
        }
    }

    /// Reports a log's records to the checkers during recovery: `Replayed` for those reported
    /// before the crash, `Stated` for unsynced records that happened to survive.
    pub(crate) fn replay_facts(
        &mut self,
        now: Time,
        boot: EventId,
        node: NodeId,
        log: &mut Log<RecordSlot>,
        payloads: &dyn Payloads,
    ) {
        for (position, entry) in log.entries() {
            payloads.facts(entry.record, &mut self.fact_buffer);
            let was_emitted = log.was_emitted(position);
            for fact in self.fact_buffer.drain() {
                let (event, what) = if was_emitted {
                    (boot, SignalKind::Replayed(node, fact))
                } else {
                    (entry.event, SignalKind::Stated(node, fact))
                };
                self.signals.push(Signal { at: now, event, what });
            }
        }
        log.mark_replayed();
    }

    pub(crate) fn assert_invariants(&self) {
        let Counters { operations, nodes, .. } = &self.counters;
        let completed = operations.ok + operations.not_done + operations.unknown;
        assert!(completed <= operations.invoked, "an operation completes at most once");
        assert!(nodes.recoveries <= nodes.crashes, "every recovery follows a crash");
        let is_empty = self.trace.entries().is_empty() && self.decisions.is_empty();
        assert!(self.is_recording() || is_empty, "an unrecorded run stores nothing per event");
    }
}
