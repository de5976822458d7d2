//! Validates the witness of a rule by scanning all events, without the monitor's state.
//!
//! ```text
//!   citations ──▶ the cited events ──▶ all events with their key ──▶ the rule's definition
//! ```
//!
//! For a rule with a `share`, all obligations are counted again, from the last event to the first.
//!
//! Limits: only that count compares a deadline without a response with the end of the run.

use super::{
    model::{EventIndex, Events, Kind, Rule},
    objective::Objective,
    value::FixedPoint,
};
use crate::checkers::{Citation, prelude::*, support::evidence::ensure};
use std::collections::BTreeMap;

/// Checks that the cited events violate the rule. `all` lists the events in order.
pub(super) fn recheck(
    rule: &Rule,
    witness: &Witness,
    events: &dyn Events,
    all: &[EventIndex],
    faults_end: Option<Time>,
    end: Time,
) -> Result<(), String> {
    // One step of a node may emit identical events, so a citation can stand for several.
    let resolve = |citation: &Citation| -> Vec<EventIndex> {
        let is_cited =
            |it: &EventIndex| events.time(*it) == citation.at && events.cite(*it) == *citation;
        all.iter().copied().filter(is_cited).collect()
    };
    let definition = Definition { rule, events, all, faults_end };
    let is_shown = match witness.citations.as_slice() {
        [only] => resolve(only).into_iter().any(|event| definition.is_violated_by(event)),
        [first, second] => {
            let seconds = resolve(second);
            let with = |a| seconds.iter().any(|&b| a < b && definition.is_violated_by_pair(a, b));
            resolve(first).into_iter().any(with)
        }
        _ => false,
    };
    if let Some(objective) = definition.objective(end) {
        ensure(objective.is_violated(), "the required share is within reach")?;
        ensure(witness.sentence.contains(&objective.describe()), "the stated share is wrong")?;
    }
    ensure(is_shown, "the cited events do not violate the rule")
}

struct Definition<'a> {
    rule: &'a Rule,
    events: &'a dyn Events,
    all: &'a [EventIndex],
    faults_end: Option<Time>,
}

impl Definition<'_> {
    fn is_in(&self, group: u32, event: EventIndex) -> bool {
        self.rule.group(group).any(|selector| {
            selector.name == self.events.name(event) && selector.accepts(self.events, event)
        })
    }

    fn share_key(&self, a: EventIndex, b: EventIndex) -> bool {
        self.rule.per.iter().all(|field| {
            self.events
                .field(a, field)
                .is_some_and(|value| Some(value) == self.events.field(b, field))
        })
    }

    /// Returns the events of a group that have the same key as `event`.
    fn peers(&self, group: u32, event: EventIndex) -> impl Iterator<Item = EventIndex> {
        self.all
            .iter()
            .copied()
            .filter(move |&it| self.is_in(group, it) && self.share_key(it, event))
    }

    /// Counts the obligations of a rule with a `share`.
    fn objective(&self, end: Time) -> Option<Objective> {
        let Kind::LeadsTo { within, after_faults, share } = self.rule.kind else { return None };
        let mut objective = Objective { share: share?, met: 0, missed: 0, open: 0 };
        let from = if after_faults { self.faults_end } else { Some(Time::ZERO) };
        let mut next_response = BTreeMap::new();
        for &event in self.all.iter().rev() {
            let at = self.events.time(event);
            let mut key = StableHasher::NEW;
            let values = self.rule.per.iter().filter_map(|field| self.events.field(event, field));
            values.for_each(|value| value.hash(&mut key));
            if self.is_in(0, event) {
                let due_at = from.and_then(|from| {
                    within.map_or(Some(end), |within| from.max(at).checked_add(within))
                });
                match next_response.get(&key.end()) {
                    Some(&response) if due_at.is_none_or(|due| response <= due) => {
                        objective.met += 1;
                    }
                    _ if due_at.is_some_and(|due| due <= end) => objective.missed += 1,
                    _ => objective.open += 1,
                }
            }
            if self.is_in(1, event) {
                next_response.insert(key.end(), at);
            }
        }
        Some(objective)
    }

    fn number(&self, event: EventIndex) -> Option<FixedPoint> {
        self.events.field(event, &self.rule.field?)?.number()
    }

    fn totals_differ(&self, event: EventIndex) -> bool {
        let total = |group| {
            self.peers(group, event)
                .try_fold(FixedPoint::default(), |sum, it| sum.checked_add(self.number(it)?))
        };
        total(0).zip(total(1)).is_some_and(|(left, right)| left != right)
    }

    fn are_exclusive(&self, a: EventIndex, b: EventIndex) -> bool {
        let groups = || 0..self.rule.group_count();
        groups().any(|one| {
            self.is_in(one, a) && groups().any(|other| other != one && self.is_in(other, b))
        })
    }

    fn is_violated_by(&self, event: EventIndex) -> bool {
        match self.rule.kind {
            Kind::Never { .. } => self.is_in(0, event),
            Kind::Precedes => self.is_in(1, event) && self.peers(0, event).all(|it| event <= it),
            Kind::LeadsTo { .. } => {
                self.is_in(0, event) && self.peers(1, event).all(|it| it <= event)
            }
            Kind::Exclusive => self.are_exclusive(event, event),
            Kind::TotalsEqual => self.totals_differ(event),
            Kind::AtMostOnce
            | Kind::Increasing { .. }
            | Kind::Sometimes
            | Kind::Always
            | Kind::Finally { .. } => false,
        }
    }

    fn is_violated_by_pair(&self, a: EventIndex, b: EventIndex) -> bool {
        let are_first_group = self.is_in(0, a) && self.is_in(0, b);
        self.share_key(a, b)
            && match self.rule.kind {
                Kind::AtMostOnce => are_first_group,
                Kind::Exclusive => self.are_exclusive(a, b),
                Kind::Increasing { strictly } => {
                    let numbers = self.number(a).zip(self.number(b));
                    are_first_group && numbers.is_some_and(|(a, b)| b < a || strictly && b == a)
                }
                Kind::LeadsTo { within: Some(within), after_faults, .. } => {
                    let from = if after_faults { self.faults_end } else { Some(Time::ZERO) };
                    let is_late = |from: Time| {
                        within < self.events.time(b).saturating_since(from.max(self.events.time(a)))
                    };
                    self.is_in(0, a)
                        && self.peers(1, a).find(|&it| a < it) == Some(b)
                        && from.is_some_and(is_late)
                }
                Kind::TotalsEqual => self.totals_differ(a),
                Kind::LeadsTo { .. }
                | Kind::Never { .. }
                | Kind::Precedes
                | Kind::Sometimes
                | Kind::Always
                | Kind::Finally { .. } => false,
            }
    }
}
