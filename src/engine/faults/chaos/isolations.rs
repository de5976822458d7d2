//! The seeds of real servers that pause or cut off a server, again and again.
//!
//! ```text
//!   a gap ──▶ isolate the server that has last logged an event ──▶ a gap ──▶ its successor ──▶ …
//! ```
//!
//! Such an event usually marks a leader, so a seed has several failovers, each with a former leader that
//! comes back. Until the event is logged, the victim is drawn.

use super::{Chaos, FaultKind, clusters::Due, draw::NamedDraws};
use crate::engine::prelude::*;

/// An isolation lasts at least this fraction (1/n) of the longest outage, since it must outlast a timeout.
const LENGTH_DIVISOR: u64 = 8;
const GAPS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// The owner of the draws that all isolations of a seed share.
const SHARED: &str = "isolations";

fn draws_of(draws: &Draws, number: u64) -> NamedDraws<'_> {
    NamedDraws::of(draws, &format!("isolation {number}"))
}

impl Chaos {
    pub(super) fn isolating_faults(&self) -> Vec<FaultKind> {
        let kinds = [FaultKind::Pause, FaultKind::Partition];
        kinds.into_iter().filter(|kind| self.rule_of(*kind).is_some()).collect()
    }
}

impl Core {
    pub(super) fn schedule_isolation(&mut self, chaos: &Chaos, number: u64, after: Time) {
        let gap = draws_of(self.random.draws(), number).duration("gap", GAPS);
        self.schedule_chaos(chaos, after + gap, Due::Isolation(number));
    }

    /// Injects an isolation, and schedules the next.
    pub(super) fn isolate(&mut self, number: u64) {
        let chaos = self.setup.chaos.clone().expect("chaos has scheduled the isolation");
        let scope = chaos.scope();
        let last_at_step = &self.host_state().last_at_step;
        let loggers = scope.log_events.iter().filter_map(|step| last_at_step.get(step).copied());
        let loggers: Vec<NodeId> = loggers.filter(|node| scope.targets.contains(node)).collect();

        let own = draws_of(self.random.draws(), number);
        let logger = own.of_owner(SHARED).choose("event", loggers.into_iter());
        let victim = logger.unwrap_or_else(|| *own.pick("victim", &scope.targets));
        let longest = chaos.profile.outages.1;
        let shortest = (longest / LENGTH_DIVISOR).max(chaos.profile.outages.0);
        let length = own.duration("length", (shortest, longest));
        let kind = *own.pick("kind", &chaos.isolating_faults());
        let outage = chaos.outage((kind, length), &[victim], own).expect("the kind has a rule");

        self.inject_outage(outage);
        self.schedule_isolation(&chaos, number + 1, self.now() + length);
    }
}
