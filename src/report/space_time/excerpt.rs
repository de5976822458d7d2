//! Selects the events that a space-time diagram shows.
//!
//! ```text
//!   a violation:  cited events ──▶ the events of its story ──▶ their causes, until the room is used up
//!   otherwise:    each request, change, fault and response in turn, with its causes
//! ```
//!
//! A window of consecutive events was rejected: a cause may lie thousands of events before the
//! violation, and most events in between are heartbeats and polls.

use super::{
    SpaceTimeOptions,
    notes::{Notes, row_height},
};
use crate::{
    engine::network::Endpoint,
    report::{
        causality::{
            faults::{FaultKind, Faults},
            trace::{arrival_of, causes, index_of, requests_at, send_of},
        },
        event_format::is_global,
        prelude::*,
        story::Story,
    },
};

/// The pixels for each of [`SpaceTimeOptions::rows_max`].
const ROW_HEIGHT: f64 = 19.0;
/// The share of the room that a violation's events get. The rest is for its caption and folded time.
const VIOLATION_SHARE: f64 = 0.7;
/// The number of steps that are drawn although the story has no room for them: enough for the rest
/// of a quorum, and few enough to leave room for causes.
const UNTOLD_MAX: usize = 6;
/// The number of citations that are drawn. Of more, the first and the last ones are.
const CITED_MAX: usize = 10;
/// The length of a chain of causes: about two round trips, each with a sync. Further back, a chain
/// tends to pass through the work of other requests.
const CAUSES_MAX: usize = 14;
/// The limit on the crashes and pauses that are drawn only because a lifeline shows them.
const OUTAGES_MAX: usize = 3;
/// More columns would make the picture wider than a screen.
const COLUMNS_MAX: usize = 10;
/// A passing run with no more requests than these is shown from its first one.
const REQUESTS_MAX: usize = 6;

/// Returns the events that explain the violation of a story.
pub(in crate::report) fn violation_excerpt(run: &Run, story: &Story) -> Vec<EventId> {
    let formatter = EventFormatter::of(run);
    let notes = Notes::of(run, &formatter);
    let selected = select(&notes, Some(story), SpaceTimeOptions::default());
    selected.into_iter().map(|index| run.entries[index].event).collect()
}

/// Returns the trace indices of the events to draw, in order.
pub(super) fn select(
    notes: &Notes<'_>,
    story: Option<&Story>,
    options: SpaceTimeOptions,
) -> Vec<usize> {
    let share = if story.is_some() { VIOLATION_SHARE } else { 1.0 };
    let mut excerpt = Excerpt {
        notes,
        selected: Set::new(),
        columns: Set::new(),
        payloads: Set::new(),
        room: options.rows_max as f64 * ROW_HEIGHT * share,
    };
    let faults = Faults::of(notes.run);

    if let Some(focus) = options.focus.and_then(|event| index_of(notes.run, event)) {
        excerpt.add(focus);
        excerpt.offer_with_causes(focus);
    }
    match story {
        Some(story) => excerpt.add_story(story, &faults),
        None => excerpt.add_progress(&faults),
    }
    excerpt.add_outages(&faults);
    excerpt.selected.iter().copied().collect()
}

/// A selection in progress.
struct Excerpt<'a> {
    notes: &'a Notes<'a>,
    selected: Set<usize>,
    columns: Set<Endpoint>,
    /// The payloads that a row already shows in full.
    payloads: Set<String>,
    /// The unused height in pixels.
    room: f64,
}

impl Excerpt<'_> {
    fn add_story(&mut self, story: &Story, faults: &Faults<'_>) {
        let run = self.notes.run;
        let citations = self.notes.citations().iter();
        let mut cited: Vec<usize> = citations.filter_map(|it| index_of(run, it.event)).collect();
        if CITED_MAX < cited.len() {
            cited.drain(CITED_MAX / 2..cited.len() - CITED_MAX / 2);
        }
        let lasting = story.steps.iter().filter(|step| step.is_lasting_fault());
        for index in lasting.filter_map(|it| index_of(run, it.event?)).chain(cited.iter().copied())
        {
            self.add(index);
        }
        self.add_outages(faults);

        // The steps nearest to the violation come first, in case the room does not suffice.
        let events = story.steps.iter().rev().flat_map(Step::events);
        let mut told: Vec<usize> = events.filter_map(|event| index_of(run, event)).collect();

        // A shared sync or batch links the story to other requests, which explain nothing.
        let own: Set<_> = told.iter().flat_map(|index| requests_at(run, *index)).collect();
        let untold = story.untold.iter().filter_map(|event| index_of(run, *event));
        let untold = untold.filter(|index| {
            let requests = requests_at(run, *index);
            requests.is_empty() || requests.iter().any(|it| own.contains(it))
        });
        told.extend(untold.take(UNTOLD_MAX));

        for &index in &told {
            self.offer(arrival_of(run, index).unwrap_or(index));
        }
        for &index in told.iter().chain(&cited) {
            let input = causes(run, index).find(|it| run.entries[*it].kind == TraceKind::Deliver);
            self.offer(input.unwrap_or(index));
        }
        for &index in cited.iter().rev().chain(&told) {
            self.offer_with_causes(index);
        }
    }

    /// Follows a run from its first request, or a long one from the last request before a fault.
    fn add_progress(&mut self, faults: &Faults<'_>) {
        let run = self.notes.run;
        let first_fault = faults.lasting().next().filter(|_| REQUESTS_MAX < run.history.len());
        let before_fault = first_fault
            .and_then(|(_, fault)| run.history.iter().rfind(|it| it.invoked < fault.entry.event));
        let first = before_fault.or(run.history.first());
        let start = first.and_then(|call| index_of(run, call.invoked)).unwrap_or(0);
        if let Some(call) = first {
            self.add_partitions_at(call.invoked_at, faults);
        }

        let facts = run.signals.iter().filter(|it| matches!(it.what, SignalKind::Stated(..)));
        let with_facts: Set<EventId> = facts.map(|signal| signal.event).collect();
        for (index, entry) in run.entries.iter().enumerate().skip(start) {
            use TraceKind::*;
            if self.room <= 0.0 {
                break;
            }
            match entry.kind {
                Crash | Pause | Cut | Disturb => self.add(index),
                Invoke => self.offer(arrival_of(run, index).unwrap_or(index)),
                End | Force | Write | Sync | FileWrite => self.offer_with_causes(index),
                _ if with_facts.contains(&entry.event) => self.offer_with_causes(index),
                _ => {}
            }
        }
    }

    /// Adds the start of each partition that lasts at this time.
    fn add_partitions_at(&mut self, at: Time, faults: &Faults<'_>) {
        for (_, fault) in faults.lasting() {
            if fault.is_partition()
                && fault.overlaps(&(at..=at))
                && let Some(start) = index_of(self.notes.run, fault.entry.event)
            {
                self.add(start);
            }
        }
    }

    /// Adds the end of each drawn fault, and the start of each outage that a lifeline shows.
    fn add_outages(&mut self, faults: &Faults<'_>) {
        let run = self.notes.run;
        let times = self.selected.iter().map(|index| run.entries[*index].at);
        let (Some(first), Some(last)) = (times.clone().min(), times.max()) else { return };

        let mut unmarked = 0;
        for (_, fault) in faults.lasting().rev() {
            let Some(start) = index_of(run, fault.entry.event) else { continue };
            if !self.selected.contains(&start) {
                let is_outage = fault.is_crash() || fault.kind == FaultKind::Pause;
                let is_shown =
                    self.columns.contains(&fault.entry.who) && fault.overlaps(&(first..=last));
                if !is_outage || !is_shown || unmarked == OUTAGES_MAX {
                    continue;
                }
                unmarked += 1;
                self.add(start);
            }
            if fault.until <= last {
                self.add_end_of(fault.entry, fault.until);
            }
        }
    }

    fn add_end_of(&mut self, fault: &TraceEntry, at: Time) {
        let entries = &self.notes.run.entries;
        let from = entries.partition_point(|entry| entry.at < at || entry.event <= fault.event);
        let mut simultaneous = (from..entries.len()).take_while(|it| entries[*it].at == at);
        let end = simultaneous.find(|index| match entries[*index].kind {
            TraceKind::Boot | TraceKind::Resume => entries[*index].who == fault.who,
            TraceKind::Mend | TraceKind::Heal => fault.kind == TraceKind::Cut,
            _ => false,
        });
        if let Some(end) = end {
            self.add(end);
        }
    }

    fn offer_with_causes(&mut self, index: usize) {
        for cause in causes(self.notes.run, index).take(CAUSES_MAX) {
            self.offer(cause);
        }
    }

    /// Selects an event if it adds information and there is room for it.
    fn offer(&mut self, index: usize) {
        let entry = &self.notes.run.entries[index];
        let is_informative = match entry.kind {
            TraceKind::Step => self.notes.is_omitted_step(entry),
            TraceKind::Boot => Time::ZERO < entry.at,
            // These come with the arrival or the write that they belong to.
            TraceKind::Send | TraceKind::Reply | TraceKind::Durable | TraceKind::Synced => false,
            kind => !is_global(kind),
        };
        let ends: Set<Endpoint> = [entry.who, entry.peer].into_iter().collect();
        let added = ends.iter().filter(|end| !self.columns.contains(end)).count();
        let has_columns = added == 0 || self.columns.len() + added <= COLUMNS_MAX;
        if is_informative && has_columns && 0.0 < self.room {
            self.add(index);
        }
    }

    /// Selects an event with the events that complete it.
    fn add(&mut self, index: usize) {
        if !self.selected.insert(index) {
            return;
        }
        let run = self.notes.run;
        let entry = &run.entries[index];
        if !is_global(entry.kind) {
            self.columns.extend([entry.who, entry.peer]);
        }
        // A send usually shares the row of its handler.
        if !matches!(entry.kind, TraceKind::Send | TraceKind::Reply) || self.notes.is_cited(entry) {
            self.room -= row_height(&self.notes.lines(entry, &mut self.payloads));
        }
        let companion = match entry.kind {
            TraceKind::Force | TraceKind::Sync => self.notes.completion_of(index),
            TraceKind::Send | TraceKind::Reply if !self.notes.is_cited(entry) => None,
            TraceKind::Send | TraceKind::Reply | TraceKind::Invoke => arrival_of(run, index),
            TraceKind::Crash => {
                index.checked_sub(1).filter(|it| run.entries[*it].is_untaken_step())
            }
            _ => send_of(run, index),
        };
        if let Some(companion) = companion {
            self.add(companion);
        }
    }
}
