//! The causal past of a violation, for a user's protocol whose run cannot be sliced.
//!
//! ```text
//!   cited turns ──▶ the senders of their messages · the earlier changes of their nodes ──▶ …
//!   ticks: 1 2 3 4 5 6 7 ──fold──▶ 1 … 6 7
//! ```
//!
//! It has every turn that can have led to the violation, and so is about twice as long as a slice. Of a
//! series of like turns only the ends remain, because those begin and end whatever the series does.
//!
//! Limits: it reaches back only as far as the changes of the handlers were recorded.

use super::{ProtocolGraph, sliced::Steps};
use crate::report::causality::{faults::node_at, prelude::*};
use std::collections::BTreeMap;

/// The numbers of turns that remain at the start and at the end of a series.
const FIRST_TURNS: usize = 1;
const LAST_TURNS: usize = 2;

impl<'a> ProtocolGraph<'a> {
    pub(super) fn past_steps(&self) -> Steps {
        let mut steps = Steps::default();
        for input in self.folded_past(&self.cited_turns()) {
            self.add_turn(input, None, &mut steps);
            steps.context.extend(self.lost_neighbour(input).map(|it| EdgeKind::MissedWrite.to(it)));
        }
        steps
    }

    /// Returns the inputs of the turns before these, in order, without the middle of each series.
    fn folded_past(&self, cited: &Set<EventId>) -> Vec<&'a TraceEntry> {
        // A series has one node, type of input, sender and set of changed fields, and ends with a restart.
        let mut series = BTreeMap::<_, Vec<&TraceEntry>>::new();
        let mut boots = Table::new();
        for input in self.past(cited) {
            if input.kind == TraceKind::Boot {
                boots.insert(input.who, input.event);
            }
            let sender = node_at(self.run, input.peer);
            let boot = boots.get(&input.who).copied();
            series
                .entry((input.who, boot, sender, self.kind_of_turn(input)))
                .or_default()
                .push(input);
        }

        let mut remaining = BTreeMap::new();
        for turns in series.values() {
            for (index, input) in turns.iter().enumerate() {
                let is_at_end = index < FIRST_TURNS || turns.len() <= index + LAST_TURNS;
                if is_at_end || cited.contains(&input.event) {
                    remaining.insert(input.event, *input);
                }
            }
        }
        remaining.into_values().collect()
    }

    /// Returns what the turns of one routine have in common: the type of their input, and their fields.
    pub(super) fn kind_of_turn(&self, input: &TraceEntry) -> (bool, u16, Vec<&'a str>) {
        (input.kind == TraceKind::Timer, input.label, self.changed_fields(input))
    }

    pub(super) fn changed_fields(&self, input: &TraceEntry) -> Vec<&'a str> {
        let changes = self.run.details.changed_by(input.event);
        changes.iter().map(|change| change.field.as_str()).collect()
    }

    /// Returns the turns that have happened before the cited ones, in order. One that has left its node
    /// unchanged counts only as the sender of a message.
    pub(super) fn past(&self, cited: &Set<EventId>) -> Vec<&'a TraceEntry> {
        let mut wanted = cited.clone();
        let mut nodes = Set::new();
        let mut past = Vec::new();
        for input in self.turns.between(Time::ZERO, self.horizon).iter().rev() {
            let is_turn = self.turns.input(input.event).is_some_and(|it| it.event == input.event);
            let has_effect = input.kind == TraceKind::Boot || self.has_effect(input);
            if is_turn && (wanted.remove(&input.event) || has_effect && nodes.contains(&input.who))
            {
                nodes.insert(input.who);
                past.push(input);
                if input.kind == TraceKind::Deliver && node_at(self.run, input.peer).is_some() {
                    wanted.extend(self.turns.input(input.cause).map(|sender| sender.event));
                }
            }
        }
        past.reverse();
        past
    }
}
