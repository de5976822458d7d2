//! Records which fields of a node's state each handler changes, for the story of a failure.
//!
//! ```text
//!   Paxos { promised: 21, … } ──handler──▶ Paxos { promised: 13, … }      promised 21 → 13
//! ```
//!
//! The fields come from `Debug`, so a protocol needs no code for this. A boot handler is compared
//! with the state before the crash, which shows what the node has forgotten.
//!
//! Limits: formatting a growing state after every handler takes quadratic time, so only the handlers
//! of a range of events are recorded.

use super::{
    differences::{FieldChange, differences},
    readable::readable,
};
use crate::{
    base::debug_text::marked,
    engine::{prelude::*, storage::disk::FileName},
};
use std::{
    fmt::Debug,
    ops::{Range, RangeInclusive},
};

/// The changes of one handler.
#[derive(Clone, Debug)]
pub(crate) struct StateChange {
    /// The message, request, timer or boot that the handler took.
    pub(crate) input: EventId,
    pub(crate) node: NodeId,
    pub(crate) fields: Vec<FieldChange>,
}

/// A timer that a handler has set.
#[derive(Clone, Debug)]
pub(crate) struct TimerStart {
    pub(crate) cause: EventId,
    pub(crate) text: String,
    pub(crate) delay: Duration,
}

/// What the handlers of a run have changed, in the order of their events.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Changes {
    pub(crate) states: Vec<StateChange>,
    pub(crate) timers: Vec<TimerStart>,
    /// The events in whose handling a crash has prevented further effects.
    pub(crate) interrupted: Vec<EventId>,
}

#[derive(Clone, Debug)]
pub(crate) struct ChangeRecorder {
    events: RangeInclusive<EventId>,
    /// The marked text of the state of each node, once a handler in the range has run there.
    latest: Vec<Option<String>>,
    pub(crate) changes: Changes,
}

impl ChangeRecorder {
    pub(crate) fn new(nodes: usize, events: RangeInclusive<EventId>) -> Self {
        Self { events, latest: vec![None; nodes], changes: Changes::default() }
    }

    /// Returns whether it records the first boots, which are compared with the initial states.
    pub(crate) fn records_start(&self) -> bool {
        *self.events.start() == EventId(0)
    }

    pub(crate) fn set_initial(&mut self, node: NodeId, state: &dyn Debug) {
        self.latest[usize::from(node.0)] = Some(marked(state));
    }
}

impl Core {
    /// Records how the current handler has changed its node, if a recorder asks for it.
    pub(super) fn record_changes(&mut self, node: NodeId, state: &dyn Debug) {
        let input = self.cause;
        if !self.changes.as_ref().is_some_and(|recorder| recorder.events.contains(&input)) {
            return;
        }
        let current = marked(state);
        let recorder = self.changes.as_mut().expect("the recorder exists");
        let latest = &mut recorder.latest[usize::from(node.0)];
        let nodes = &self.catalog.nodes;
        let fields = latest.as_ref().map_or_else(Vec::new, |it| differences(it, &current, nodes));
        *latest = Some(current);
        if !fields.is_empty() {
            recorder.changes.states.push(StateChange { input, node, fields });
        }
    }

    /// Records the files that the current handler has read, if the run is recorded.
    pub(crate) fn record_reads(&mut self, node: NodeId, reads: &[(FileName, Range<u32>)]) {
        if !self.observer.is_recording() {
            return;
        }
        for (file, _) in reads {
            self.observer.trace_mut().details_mut().add_file_read(self.cause, node, *file);
        }
    }

    pub(super) fn record_interruption(&mut self) {
        if let Some(recorder) = &mut self.changes {
            recorder.changes.interrupted.push(self.cause);
        }
    }

    #[cold]
    pub(crate) fn record_timer(&mut self, timer: TimerSlot, delay: Duration) {
        let cause = self.cause;
        let value = self.payloads.as_debug(Payload::Timer(timer));
        if let Some(recorder) = self.changes.as_mut().filter(|it| it.events.contains(&cause)) {
            let text = readable(&marked(value), &self.catalog.nodes);
            recorder.changes.timers.push(TimerStart { cause, text, delay });
        }
    }
}
