//! Scripts the timers whose durations are random, so that they fire in the order of a path.
//!
//! ```text
//!   a timer is set ──▶ it takes an hour ──the path fires it──▶ it takes until now
//! ```
//!
//! The explorer fires timers in any order. Left to their own durations, the timers of other nodes fire
//! between the steps of a path, and change what happens.

use super::{ACTION_INTERVAL, ExportError, Exporter, INSTANT, NEVER};
use crate::{
    engine::{faults::script::DelaySource, network::Endpoint},
    search::{freeze::span_line, prelude::*},
};

impl Exporter<'_> {
    /// Keeps each random timer that has been set so far from firing.
    pub(super) fn hold_new_timers(&mut self) -> Result<(), ExportError> {
        loop {
            let (_, run) = self.run_draft(Duration::ZERO)?;
            let mut set = run.decisions.iter().filter_map(|decision| match decision {
                RandomDecision::Span(key, _) if matches!(key.awaited, DelaySource::Timer(_)) => {
                    Some(*key)
                }
                _ => None,
            });
            // Only the first is certain: a timer that is not held yet may have set the others.
            let Some(key) = set.find(|key| !self.held_timers.contains(key)) else { return Ok(()) };
            self.held_timers.push(key);
            self.draft.script.timers.push(span_line(&run.catalog, key, NEVER).1);
        }
    }

    /// Lets a held timer fire as the next action. Returns false if no such timer is held.
    pub(super) fn release_timer(&mut self, node: NodeId, text: &str) -> Result<bool, ExportError> {
        let fired = self.firing_times(node, text)?.len();
        // A timer replaces an equal one, so the latest is the one that is still set.
        for line in (0..self.held_timers.len()).rev() {
            if self.held_timers[line].node != node || self.draft.script.timers[line].takes != NEVER
            {
                continue;
            }
            // A trial without a delay shows whether this is the timer, and when it was set.
            self.draft.script.timers[line].takes = INSTANT;
            if let Some(at) = self.firing_times(node, text)?.get(fired) {
                self.now += ACTION_INTERVAL;
                let delay = (Time::ZERO + self.now).saturating_since(*at);
                self.draft.script.timers[line].takes = delay + INSTANT;
                return Ok(true);
            }
            self.draft.script.timers[line].takes = NEVER;
        }
        Ok(false)
    }

    fn firing_times(&self, node: NodeId, text: &str) -> Result<Vec<Time>, ExportError> {
        let (_, run) = self.run_draft(INSTANT)?;
        let own = run.entries.iter().filter(|entry| entry.who == Endpoint::from(node));
        let firings = own.filter(|entry| entry.kind == TraceKind::Timer && entry.text == text);
        Ok(firings.map(|entry| entry.at).collect())
    }
}
