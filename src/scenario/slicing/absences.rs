//! Finds what a violation needs although it is no turn: a message, a timeout or a step that did not
//! come, and the time.
//!
//! ```text
//!   slice + a message that was lost, overtaken or forgotten ──no violation──▶ its absence is a cause
//!   slice + a timer that is overdue in it ────────────────────no violation──▶ so is the turn that put it off
//!   slice + an omitted step in one turn ──────────────────────no violation──▶ that skip is a cause
//!   slice + an earlier clock for one turn ────────────────────no violation──▶ that turn's time is a cause
//! ```
//!
//! A slice leaves out a lost message just as it leaves out an idle one, so only adding it tells them apart.

use super::search::Search;
use crate::{
    base::{ids::EventId, table::Set, table::Table},
    engine::replay::{Change, Link, inputs::Input},
    scenario::prelude::*,
};
use serde::{Deserialize, Serialize};

/// The work for each kind of these experiments, in the units of the search. Later ones are not made.
const WORK_MAX: u64 = 100_000;
/// The number of omitted turns through which a kept one may have caused a missing message.
const HOPS_MAX: usize = 3;

/// A message or a timeout that would have prevented the violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Absence {
    /// It was lost, or it had not arrived by its receiver's next turn in the slice, if there is one.
    Undelivered { send: EventId, missed_by: Option<EventId> },
    /// A crash of its sender has prevented it.
    Unsent { crash: EventId },
    /// It has arrived, but its receiver has then crashed.
    Forgotten { receipt: EventId, crash: EventId },
    /// It is a timeout, which this turn has put off by setting its timer again.
    Postponed { setter: EventId },
}

impl Search {
    /// Returns the first absence that matters of each type of message from one node to another.
    pub(super) fn missing_messages(&mut self, kept: &Set<usize>) -> Vec<Absence> {
        let work_max = self.replay.work + WORK_MAX;
        let mut receipts = Table::new();
        for turn in 0..self.replay.turns().len() {
            if let Some(link) = self.replay.message_of(turn) {
                let first = receipts.or_insert_with(link, || turn);
                *first = if kept.contains(&turn) { turn } else { *first };
            }
        }

        let mut found = Set::new();
        let mut absences = Vec::new();
        for sender in 0..kept.iter().next_back().copied().unwrap_or(0) {
            let Some(extended) = self.with_sender(kept, sender) else { continue };
            let from = self.replay.turns()[sender].node;
            for (link, to, label) in self.replay.messages_from(sender).collect::<Vec<_>>() {
                if work_max < self.replay.work || found.contains(&(from, to, label)) {
                    continue;
                }
                if let Some(absence) = self.absence_of(kept, link, to, receipts.get(&link).copied())
                    && self.is_prevented_by(Change::Deliver(link), &extended)
                    && self.is_violated(0, &extended)
                {
                    found.insert((from, to, label));
                    absences.push(absence);
                }
            }
        }
        absences
    }

    /// Returns the omitted turns that have put off a timeout. A slice delays timers at will, and so can
    /// break a lease for another reason than the run has.
    pub(super) fn postponed_timeouts(&mut self, kept: &Set<usize>) -> Vec<Absence> {
        let work_max = self.replay.work + WORK_MAX;
        let turns = self.replay.turns();
        let last_turns: Table<NodeId, usize> =
            kept.iter().map(|it| (turns[*it].node, *it)).collect();
        let last = last_turns.values().copied().max();

        let mut setters = Set::new();
        for (&own_node, &before) in &last_turns {
            let mut timers = self.replay.timers_before(before);
            timers.retain(|(node, _, setter)| {
                !kept.contains(setter) && (*node == own_node || Some(before) == last)
            });
            // Of many timers of one type, the latest stands for all.
            let latest: Table<_, _> = timers.iter().map(|it| ((it.0, it.1), it.2)).collect();
            for (&(node, label), &setter) in &latest {
                let change = Change::Fire { before, node, label };
                if self.replay.work < work_max && self.is_prevented_by(change, kept) {
                    setters.insert(setter);
                }
            }
        }
        let turns = self.replay.turns();
        setters.iter().map(|setter| Absence::Postponed { setter: turns[*setter].event }).collect()
    }

    /// Adds a turn to a slice, with the messages that lead to it, if a kept turn has caused it.
    fn with_sender(&self, kept: &Set<usize>, sender: usize) -> Option<Set<usize>> {
        let mut added = Vec::new();
        let mut turn = sender;
        while !kept.contains(&turn) {
            added.push(turn);
            turn = self.replay.message_of(turn).filter(|_| added.len() <= HOPS_MAX)?.turn;
        }
        Some(kept.iter().copied().chain(added).collect())
    }

    /// Returns how a message has missed its receiver, unless it has simply arrived and made no difference.
    fn absence_of(
        &mut self,
        kept: &Set<usize>,
        link: Link,
        to: NodeId,
        receipt: Option<usize>,
    ) -> Option<Absence> {
        let turns = self.replay.turns();
        if receipt.is_some_and(|turn| kept.contains(&turn)) {
            return None;
        }
        let mut later = kept.iter().copied().skip(self.replay.started());
        let next = later.find(|turn| link.turn < *turn && turns[*turn].node == to);
        if let Some(receipt) = receipt.filter(|receipt| next.is_none_or(|next| *receipt < next)) {
            let crash = self.next_crash(receipt).filter(|it| next.is_none_or(|next| *it < next))?;
            let [receipt, crash] = [receipt, crash].map(|turn| turns[turn].event);
            return Some(Absence::Forgotten { receipt, crash });
        }

        let missed_by = next.map(|turn| turns[turn].event);
        let crash = self.next_crash(link.turn).map(|turn| turns[turn].event);
        match self.replay.send_event(link) {
            Some(send) => {
                Some(Absence::Undelivered { send, missed_by: missed_by.filter(|it| send < *it) })
            }
            None => crash.filter(|_| receipt.is_none()).map(|crash| Absence::Unsent { crash }),
        }
    }

    /// Returns the first crash of a turn's node after that turn.
    fn next_crash(&self, turn: usize) -> Option<usize> {
        let turns = self.replay.turns();
        (turn..turns.len()).find(|it| {
            turns[*it].node == turns[turn].node && matches!(turns[*it].input, Input::Crash)
        })
    }

    /// Returns the turns that prevent the violation if they take the steps that the scenario omits.
    pub(super) fn harmful_skips(&mut self, kept: &Set<usize>) -> Vec<usize> {
        let work_max = self.replay.work + WORK_MAX;
        let mut skips: Vec<usize> = kept.iter().copied().collect();
        skips.retain(|&turn| {
            self.replay.has_skipped_step(turn)
                && self.replay.work < work_max
                && self.is_prevented_by(Change::TakeAllSteps(turn), kept)
        });
        skips
    }

    /// Returns the turns that prevent the violation if they get the time of their node's first kept turn.
    pub(super) fn timed_turns(&mut self, kept: &Set<usize>) -> Vec<usize> {
        let work_max = self.replay.work + WORK_MAX;
        let mut first_times = Table::new();
        let mut timed = Vec::new();
        for &index in kept.iter().skip(self.replay.started()) {
            let turn = &self.replay.turns()[index];
            let first = *first_times.or_insert_with(turn.node, || turn.at);
            if first < turn.at
                && self.replay.work < work_max
                && self.is_prevented_by(Change::Time(index, first), kept)
            {
                timed.push(index);
            }
        }
        timed
    }
}
