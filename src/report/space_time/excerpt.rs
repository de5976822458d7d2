//! Selects the events that a space-time diagram shows.
//!
//! ```text
//!   story ──▶ cited events ──▶ evidence ──▶ nearest causes and effects, until the room is used up
//!                              + the faults on these nodes or in this period
//! ```
//!
//! A window of consecutive events was rejected: a cause may lie thousands of events before the
//! violation. Repeated messages and timers without an effect are skipped.

use super::{
    SpaceTimeOptions,
    causes::{CauseGraph, invocation_of, send_of},
    evidence::causes,
    notes::{Notes, row_height},
    story::{Story, cited},
};
use crate::{
    base::order::Order as _,
    engine::network::{Endpoint, LossReason},
    report::{
        event_format::{is_global, symbol},
        prelude::*,
    },
};
use std::ops::Range;

/// The pixels for each of [`SpaceTimeOptions::rows_max`].
const ROW_HEIGHT: f64 = 19.0;
/// The share of the room that a violation's events get. The rest is for its caption.
const VIOLATION_SHARE: f64 = 0.8;
/// The share of that room that the evidence leaves for its surroundings.
const CONTEXT_SHARE: f64 = 0.1;
/// The limit on the crashes and pauses that are drawn only because a lifeline shows them.
const OUTAGES_MAX: usize = 3;
const FAULTS_MAX: usize = 4;
const COLUMNS_MAX: usize = 10;
/// The initial distance of a fault and of the recovery from it.
const FAULT_DISTANCE: u32 = 8;
/// Events within this distance of a starting event are shown even if they repeat another.
const NEAR: u32 = 4;
/// The limit on events that differ only in their values, unless they are near.
const SIMILAR_MAX: usize = 4;

/// Returns the events that explain the run's first violation, or none if it cites no events.
pub(in crate::report) fn violation_excerpt(run: &Run) -> Vec<EventId> {
    let formatter = EventFormatter::of(run);
    let notes = Notes::of(run, &formatter);
    if cited(&notes).is_empty() {
        return Vec::new();
    }
    let selected = select(&notes, SpaceTimeOptions::default());
    selected.into_iter().map(|index| run.entries[index].event).collect()
}

/// Returns the trace indices of the events to draw, in order.
pub(super) fn select(notes: &Notes<'_>, options: SpaceTimeOptions) -> Vec<usize> {
    let graph = CauseGraph::of(notes.run);
    let story = Story::of(notes, options.focus);
    let share = if notes.violation.is_some() { VIOLATION_SHARE } else { 1.0 };
    let fill = |faults: &[usize]| {
        let room = options.rows_max as f64 * ROW_HEIGHT * share;
        let mut excerpt = Excerpt::new(notes, &graph, &story, room);
        story.anchors.iter().chain(faults).for_each(|index| excerpt.add(*index));
        for &index in &story.evidence {
            if room * CONTEXT_SHARE < excerpt.room {
                excerpt.offer(0, index);
            }
        }
        let mut starts = story.starts.clone();
        starts.extend(faults.iter().map(|index| (FAULT_DISTANCE, *index)));
        graph.visit(starts, story.horizon, |distance, index| {
            let is_related = distance <= NEAR || !story.is_digression(notes.run, distance, index);
            if is_related {
                excerpt.offer(distance, index);
            }
            is_related
        });
        excerpt
    };
    // The first pass finds the nodes and the period involved, which determine the faults.
    let faults = fill(&[]).involved_faults();
    fill(&faults).finish(&faults)
}

/// A selection in progress.
struct Excerpt<'a> {
    notes: &'a Notes<'a>,
    graph: &'a CauseGraph<'a>,
    entries: &'a [TraceEntry],
    story: &'a Story<'a>,
    selected: Set<usize>,
    columns: Set<Endpoint>,
    payloads: Set<String>,
    /// The texts of the selected events, by symbol, endpoints and type.
    similar: Table<(char, Endpoint, Endpoint, u16), Vec<&'a str>>,
    /// The unused height in pixels.
    room: f64,
}

impl<'a> Excerpt<'a> {
    fn new(
        notes: &'a Notes<'a>,
        graph: &'a CauseGraph<'a>,
        story: &'a Story<'a>,
        room: f64,
    ) -> Self {
        let selected = Set::new();
        let columns = Set::new();
        let payloads = Set::new();
        let entries = &notes.run.entries[..];
        let similar = Table::new();
        Self { notes, graph, entries, story, selected, columns, payloads, similar, room }
    }

    /// Selects an event if it adds information and there is room for it.
    fn offer(&mut self, distance: u32, index: usize) {
        let entry = &self.entries[index];
        let is_effect = |effect: usize| self.entries[effect].kind != TraceKind::Timer;
        let is_informative = match entry.kind {
            _ if self.selected.contains(&index) => false,
            TraceKind::Step => self.notes.is_omitted_step(entry),
            TraceKind::Timer => {
                self.story.has_fact(entry) || self.graph.effects(index).any(is_effect)
            }
            TraceKind::Boot => 0 < entry.at.as_nanos(),
            // These come with the arrival or the write that they belong to.
            TraceKind::Send | TraceKind::Reply | TraceKind::Durable | TraceKind::Synced => false,
            kind => !is_global(kind),
        };
        let added = [entry.who, entry.peer].map(|end| usize::from(!self.columns.contains(&end)));
        let has_columns =
            self.columns.len() + added[0] + added[1] <= COLUMNS_MAX || added == [0, 0];
        if !is_informative || !has_columns || self.room <= 0.0 {
            return;
        }
        if NEAR < distance && self.story.is_about_other_transactions(self.notes.run, entry) {
            return;
        }
        let is_operation = matches!(entry.kind, TraceKind::Invoke | TraceKind::End);
        let key = (symbol(entry.kind), entry.who, entry.peer, entry.label);
        let similar = self.similar.entry_or_default(key);
        let is_duplicate = self.notes.formatter.is_duplicate(entry.event);
        let is_repeat = similar.contains(&entry.text.as_str())
            && !is_duplicate
            && (entry.kind != TraceKind::Step || NEAR < distance);
        if distance <= NEAR || is_operation || !is_repeat && similar.len() < SIMILAR_MAX {
            similar.push(&entry.text);
            self.add(index);
            if let Some(request) = self.request_of(index) {
                self.add(request);
            }
        }
    }

    /// Returns the request that the message or response at `index` answers.
    fn request_of(&self, index: usize) -> Option<usize> {
        if self.entries[index].kind == TraceKind::End {
            return self.graph.effects(invocation_of(self.notes.run, &self.entries[index])?).next();
        }
        let send = send_of(self.notes.run, index)?;
        let is_arrival = |cause: &usize| self.entries[*cause].kind == TraceKind::Deliver;
        let request = causes(self.notes.run, send).find(is_arrival)?;
        let entry = &self.entries[request];
        let is_other = self.story.subject.as_ref().and_then(|it| it.is_in(entry)) == Some(false);
        (entry.peer == self.entries[send].peer && !is_other).then_some(request)
    }

    /// Drops the nodes that take no part in a violation, and marks the outages of the others.
    fn finish(mut self, faults: &[usize]) -> Vec<usize> {
        let Self { notes, entries, story, .. } = self;
        let mut lanes = Set::new();
        for index in &self.selected {
            let entry = &entries[*index];
            let is_needed =
                [&story.anchors, &story.evidence, faults].iter().any(|it| it.contains(index));
            if !is_global(entry.kind)
                && (is_needed || entry.who != entry.peer || notes.violation.is_none())
            {
                lanes.extend([entry.who, entry.peer]);
            }
        }
        let is_kept =
            |index: &usize| is_global(entries[*index].kind) || lanes.contains(&entries[*index].who);
        let mut kept = self.selected.iter().copied().filter(is_kept);
        let first = kept.next().unwrap_or(0);
        let last = kept.next_back().unwrap_or(0);
        let is_unmarked = |fault: &&Range<usize>| {
            let entry = &entries[fault.start];
            matches!(entry.kind, TraceKind::Crash | TraceKind::Pause)
                && lanes.contains(&entry.who)
                && fault.start < last
                && first < fault.end
                && !faults.contains(&fault.start)
        };
        for fault in story.faults.iter().rev().filter(is_unmarked).take(OUTAGES_MAX) {
            self.selected.insert(fault.start);
            self.selected.extend((fault.end < last).then_some(fault.end));
        }
        self.selected.iter().copied().filter(is_kept).collect()
    }

    /// Selects an event with the events that complete it.
    fn add(&mut self, index: usize) {
        if !self.selected.insert(index) {
            return;
        }
        let run = self.notes.run;
        let entry = &self.entries[index];
        if !is_global(entry.kind) {
            self.columns.extend([entry.who, entry.peer]);
        }
        // A send usually shares the row of its handler.
        if !matches!(entry.kind, TraceKind::Send | TraceKind::Reply) || self.notes.is_cited(entry) {
            self.room -= row_height(&self.notes.lines(entry, &mut self.payloads));
        }
        let companion = match entry.kind {
            TraceKind::Force | TraceKind::Sync => self.notes.completion_of(index),
            TraceKind::Send | TraceKind::Reply if self.notes.is_cited(entry) => {
                self.graph.effects(index).next()
            }
            TraceKind::Crash => {
                index.checked_sub(1).filter(|it| self.entries[*it].is_untaken_step())
            }
            _ => send_of(run, index),
        };
        if let Some(companion) = companion {
            self.add(companion);
        }
    }

    /// Returns the start and end events of the nearest faults that affect the selected events.
    fn involved_faults(&self) -> Vec<usize> {
        let Story { anchors, faults, horizon, .. } = self.story;
        let is_involved = |fault: &&Range<usize>| {
            let entry = &self.entries[fault.start];
            faults.len() == 1
                || anchors.iter().any(|index| fault.contains(index))
                || match entry.kind {
                    TraceKind::Cut => {
                        self.selected.iter().any(|index| self.is_cut_by(fault, *index))
                    }
                    _ => self.columns.contains(&entry.who),
                }
        };
        let mut involved: Vec<_> = faults.iter().filter(is_involved).collect();
        involved.order_by_key(|fault| {
            let to = |anchor: &usize| anchor.abs_diff((*anchor).clamp(fault.start, fault.end));
            (*horizon < fault.start, anchors.iter().map(to).min())
        });
        // A later fault matters only if no earlier one explains the violation.
        let earlier = involved.iter().filter(|fault| fault.start <= *horizon).count();
        involved.truncate(earlier.clamp(1, FAULTS_MAX));
        let last = self.selected.iter().next_back().copied().unwrap_or(0).max(*horizon);
        let ends = involved.iter().map(|fault| fault.end).filter(|end| *end <= last);
        let events = involved.iter().map(|fault| fault.start).chain(ends);
        events.filter(|index| *index < self.entries.len()).collect()
    }

    /// Returns whether an event is a message that the partition dropped or held back.
    fn is_cut_by(&self, partition: &Range<usize>, index: usize) -> bool {
        let is_held = |send| partition.contains(&send) && partition.end < index;
        self.entries[index].kind == TraceKind::Lose(LossReason::Cut) && partition.contains(&index)
            || send_of(self.notes.run, index).is_some_and(is_held)
    }
}
