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

use super::readable::readable;
use crate::{base::debug_text::marked, engine::prelude::*};
use std::{fmt::Debug, ops::RangeInclusive};

/// The number of characters that are kept of a value, and of the text around a difference.
const VALUE_CHARS_MAX: usize = 48;
const CONTEXT_CHARS: usize = 12;

/// The changes of one handler.
#[derive(Clone, Debug)]
pub(crate) struct StateChange {
    /// The message, request, timer or boot that the handler took.
    pub(crate) input: EventId,
    pub(crate) node: NodeId,
    pub(crate) fields: Vec<FieldChange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldChange {
    /// Empty for a state without named fields.
    pub(crate) name: String,
    pub(crate) before: String,
    pub(crate) after: String,
}

impl FieldChange {
    /// Formats changes as `promised 21 → 13, ballot 21 → 0`.
    pub(crate) fn join(changes: &[Self]) -> String {
        let texts = changes.iter().map(|Self { name, before, after }| {
            format!("{name} {before} → {after}").trim_start().to_owned()
        });
        texts.collect::<Vec<_>>().join(", ")
    }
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
    /// The name and value of each field of each node, once a handler in the range has run there.
    latest: Vec<Option<Vec<(String, String)>>>,
    pub(crate) changes: Changes,
}

impl ChangeRecorder {
    pub(crate) fn new(nodes: usize, events: RangeInclusive<EventId>) -> Self {
        Self { events, latest: vec![None; nodes], changes: Changes::default() }
    }
}

impl Core {
    /// Records how the current handler has changed its node, if a recorder asks for it.
    pub(super) fn record_changes(&mut self, node: NodeId, state: &dyn Debug) {
        let input = self.cause;
        if !self.changes.as_ref().is_some_and(|recorder| recorder.events.contains(&input)) {
            return;
        }
        let current = self.format_state(state);
        let recorder = self.changes.as_mut().expect("the recorder exists");
        let latest = &mut recorder.latest[usize::from(node.0)];
        let fields = latest.as_ref().map_or_else(Vec::new, |before| compare(before, &current));
        *latest = Some(current);
        if !fields.is_empty() {
            recorder.changes.states.push(StateChange { input, node, fields });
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

/// Lists the fields that differ. The variants of an enum may have different fields.
fn compare(before: &[(String, String)], after: &[(String, String)]) -> Vec<FieldChange> {
    let mut changes = Vec::new();
    for (name, new) in after {
        let old = before.iter().find(|(known, _)| known == name);
        let old = old.map_or("none", |(_, value)| value);
        if old != new {
            let (before, after) = shorten(old, new);
            changes.push(FieldChange { name: name.replace('_', " "), before, after });
        }
    }
    changes
}

/// Shortens two long values to the part in which they differ.
fn shorten(before: &str, after: &str) -> (String, String) {
    let before: Vec<char> = before.chars().collect();
    let after: Vec<char> = after.chars().collect();
    let mut start = 0;
    let common = before.iter().zip(&after).take_while(|(old, new)| old == new).count();
    if 2 * CONTEXT_CHARS < common {
        let earliest = common.saturating_sub(CONTEXT_CHARS);
        start = before[..earliest].iter().rposition(|letter| *letter == ' ').unwrap_or(0);
    }
    (excerpt(&before, start), excerpt(&after, start))
}

fn excerpt(value: &[char], start: usize) -> String {
    let end = value.len().min(start + VALUE_CHARS_MAX);
    let opening = if 0 < start { "…" } else { "" };
    let closing = if end < value.len() { "…" } else { "" };
    format!("{opening}{}{closing}", value[start..end].iter().collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_shortened_to_its_difference() {
        let list = |last: u32| format!("{:?}", (100..last).collect::<Vec<_>>());
        assert_eq!(shorten("[1]", "[1, 2]"), ("[1]".to_owned(), "[1, 2]".to_owned()));
        let (before, after) = shorten(&list(130), &list(131));
        assert_eq!(before, "… 127, 128, 129]");
        assert_eq!(after, "… 127, 128, 129, 130]");
        assert!(shorten(&list(130), "[]").0.ends_with('…'));
    }
}
