//! Finds the first event at which two runs diverge.
//!
//! ```text
//!   one    a b c d e f …         recorded      same for 3 events,
//!   other  a b c x e g …         now           then d in the one and x in the other
//! ```
//!
//! The comparison stops at the first difference, since later ones follow from it. Step markers are
//! ignored, because declaring another step does not change a run. The remainders are not aligned as
//! in a diff: after diverging, two runs have only superficial similarities.

use crate::search::prelude::*;

/// A trace event, reduced to the fields needed for comparing runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSummary {
    /// The event's id in its run.
    pub event: EventId,
    /// The simulated time of the event, unaffected by clock skew.
    pub at: Time,
    /// The event's contribution to the trace hash.
    #[doc(alias = "hash")]
    pub word: u64,
    /// A human-readable description.
    #[doc(alias = "description")]
    pub told: String,
}

/// Summarizes all events of a recorded run except step markers, using `describe` for their text.
pub fn summarize_events(run: &Run, describe: impl Fn(&TraceEntry) -> String) -> Vec<EventSummary> {
    let hashed = run.entries.iter().filter(|entry| entry.kind != TraceKind::Step);
    hashed
        .map(|entry| {
            let TraceEntry { event, at, word, .. } = *entry;
            EventSummary { event, at, word, told: describe(entry) }
        })
        .collect()
}

/// The criterion by which two events are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventEquality {
    /// Events are equal if their hashes are. For two runs of one scenario.
    ToTheBit,
    /// Events are equal if their times and descriptions are. For runs of different scenarios, whose
    /// internal ids may differ.
    InWords,
}

/// The first difference between two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divergence<'r> {
    /// The length of the common prefix, in events.
    pub same: usize,
    /// The next event of the first run, or `None` if that run has ended.
    pub one: Option<&'r EventSummary>,
    /// The next event of the second run, or `None` if that run has ended.
    pub other: Option<&'r EventSummary>,
}

/// Returns the first difference between two runs, or `None` if they are equal.
pub fn first_difference<'r>(
    one: &'r [EventSummary],
    other: &'r [EventSummary],
    equality: EventEquality,
) -> Option<Divergence<'r>> {
    let same = |(one, other): &(&EventSummary, &EventSummary)| match equality {
        EventEquality::ToTheBit => one.word == other.word,
        EventEquality::InWords => (one.at, &one.told) == (other.at, &other.told),
    };
    let same = one.iter().zip(other).take_while(same).count();
    let one = one.get(same);
    let other = other.get(same);
    (one.is_some() || other.is_some()).then_some(Divergence { same, one, other })
}

impl Divergence<'_> {
    /// Returns the time at which the runs diverge.
    pub fn at(&self) -> Time {
        let instants = [self.one, self.other].into_iter().flatten().map(|summary| summary.at);
        instants.min().expect("at a divergence, at least one run has an event")
    }

    /// Whether the two events have the same time and description, and differ only in their hashes.
    pub fn reads_alike(&self) -> bool {
        match (self.one, self.other) {
            (Some(one), Some(other)) => (one.at, &one.told) == (other.at, &other.told),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the event summaries of a run with one event per hash, 1 ms apart.
    fn run(hashes: &[u64]) -> Vec<EventSummary> {
        let summary = |(index, &hash): (usize, &u64)| EventSummary {
            event: EventId(index as u32 + 1),
            at: Time::from_millis(index as u64),
            word: hash,
            told: format!("{}", hash % 100),
        };
        hashes.iter().enumerate().map(summary).collect()
    }

    #[test]
    fn equal_runs_have_no_difference_and_a_prefix_has_one() {
        let whole = run(&[1, 2, 3]);
        let part = run(&[1, 2]);
        assert_eq!(first_difference(&whole, &whole, EventEquality::ToTheBit), None);
        assert_eq!(first_difference(&[], &[], EventEquality::InWords), None);
        let divergence = first_difference(&whole, &part, EventEquality::ToTheBit)
            .expect("runs of different lengths must diverge");
        assert_eq!((divergence.same, divergence.other), (2, None));
        assert_eq!(divergence.one.map(|summary| summary.event), Some(EventId(3)));
        assert_eq!(divergence.at(), Time::from_millis(2));
    }

    #[test]
    fn events_with_equal_text_can_have_different_hashes() {
        let one = run(&[1, 2, 3]);
        let other = run(&[1, 102, 4]);
        let by_hash =
            first_difference(&one, &other, EventEquality::ToTheBit).expect("the runs differ");
        assert_eq!((by_hash.same, by_hash.reads_alike()), (1, true));
        let by_text =
            first_difference(&one, &other, EventEquality::InWords).expect("the runs differ");
        assert_eq!((by_text.same, by_text.reads_alike()), (2, false));
    }
}
