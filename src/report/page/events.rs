//! Columnar encoding of trace events for the HTML report, with delta-encoded times.
//!
//! ```text
//!   entries[window] ──▶ { first, at: [Δns…], kind: […], who: […], peer, label, cause, text }
//!   all entries ──────▶ overview: event counts per endpoint and time slice
//! ```
//!
//! Columns parse ten times faster than a list of objects and take a quarter of the space. The
//! overview also counts events outside the window.

use super::strings::StringInterner;
use crate::{
    base::ids::TxnId,
    engine::{events::facts::Fact, faults::script::RandomDecision, network::Endpoint},
    report::{
        causality::spans::simulated_until,
        event_format::{is_global, legend_label, symbol},
        prelude::*,
    },
};
use serde::Serialize;
use std::ops::Range;

/// The trace events that the report shows in detail, with one array per field.
#[derive(Serialize)]
pub(super) struct EventColumns {
    /// The id of the first event. Later ids are consecutive.
    first: u32,
    /// The table that the `kind` column indexes.
    kinds: Vec<EventKindInfo>,
    at: Vec<u64>,
    kind: Vec<u8>,
    who: Vec<u16>,
    peer: Vec<u16>,
    label: Vec<u16>,
    /// For each event, its id minus the id of its cause, or 0 if the cause is not included.
    cause: Vec<u32>,
    text: Vec<u32>,
    /// Deliveries that arrived after the receiver timed out.
    late: Vec<u32>,
}

/// Display information for one event kind.
#[derive(Serialize)]
struct EventKindInfo {
    /// The Rust variant, such as `Send` or `Lose(Cut)`.
    code: String,
    /// The display name.
    name: &'static str,
    symbol: char,
    /// Whether the event is global instead of belonging to an endpoint.
    everywhere: bool,
}

impl EventColumns {
    pub(super) fn of(
        run: &Run,
        formatter: &EventFormatter<'_>,
        window: Range<usize>,
        strings: &mut StringInterner,
    ) -> Self {
        let entries = &run.entries[window];
        let first = entries.first().map_or(1, |entry| entry.event.0);
        let mut events = Self {
            first,
            kinds: Vec::new(),
            at: Vec::new(),
            kind: Vec::new(),
            who: Vec::new(),
            peer: Vec::new(),
            label: Vec::new(),
            cause: Vec::new(),
            text: Vec::new(),
            late: late_deliveries(run, entries),
        };
        let mut kinds: Vec<TraceKind> = Vec::new();
        let mut before = Time::ZERO;
        for entry in entries {
            events.at.push(entry.at.saturating_since(before).as_nanos());
            before = entry.at;
            let kind = events.intern_kind(&mut kinds, entry.kind);
            events.kind.push(kind);
            events.who.push(entry.who.0);
            events.peer.push(entry.peer.0);
            events.label.push(entry.label);
            let is_in_window = first <= entry.cause.0 && entry.cause < entry.event;
            events.cause.push(if is_in_window { entry.event.0 - entry.cause.0 } else { 0 });
            events.text.push(strings.intern(formatter.describe(entry)));
        }
        events
    }

    fn intern_kind(&mut self, known: &mut Vec<TraceKind>, kind: TraceKind) -> u8 {
        if let Some(index) = known.iter().position(|one| *one == kind) {
            return index as u8;
        }
        known.push(kind);
        self.kinds.push(EventKindInfo {
            code: format!("{kind:?}"),
            name: legend_label(kind),
            symbol: symbol(kind),
            everywhere: is_global(kind),
        });
        known.len() as u8 - 1
    }
}

/// Returns the deliveries whose receiver timed out on the transaction while they were in flight.
fn late_deliveries(run: &Run, entries: &[TraceEntry]) -> Vec<u32> {
    let mut timed_out: Table<(TxnId, Endpoint), Time> = Table::new();
    for signal in &run.signals {
        if let SignalKind::Stated(node, Fact::TimedOut(txn)) = signal.what {
            timed_out.or_insert_with((txn, node.into()), || signal.at);
        }
    }
    let topics: Table<EventId, TxnId> = run
        .decisions
        .iter()
        .filter_map(|decision| match decision {
            RandomDecision::Message(sent, name, _) => {
                Some((*sent, TxnId(u32::try_from(name.topic.0).ok()?)))
            }
            _ => None,
        })
        .collect();
    let is_late = |entry: &&TraceEntry| {
        let sent = || run.entries.binary_search_by_key(&entry.cause, |one| one.event).ok();
        let topic = topics.get(&entry.cause);
        let timed_out = topic.and_then(|txn| timed_out.get(&(*txn, entry.who)));
        timed_out.is_some_and(|at| {
            *at < entry.at && sent().is_some_and(|sent| run.entries[sent].at <= *at)
        })
    };
    let arrivals = entries.iter().filter(|entry| entry.kind == TraceKind::Deliver);
    arrivals.filter(is_late).map(|entry| entry.event.0).collect()
}

/// Event counts per endpoint and time slice, over the whole run.
#[derive(Serialize)]
pub(super) struct Overview {
    /// The number of time slices.
    slices: usize,
    /// The end of the last slice, in nanoseconds: shortly after the last event at an endpoint.
    until: u64,
    /// The event counts, indexed by node or client and then by time slice.
    counts: Vec<Vec<u32>>,
}

const SLICES: u64 = 480;

impl Overview {
    pub(super) fn of(run: &Run) -> Self {
        let endpoints = run.catalog.nodes.len() + usize::from(run.clients);
        let mut counts = vec![vec![0; SLICES as usize]; endpoints];
        let last = run.entries.iter().rfind(|entry| !is_global(entry.kind));
        let last = last.map_or(0, |entry| entry.at.as_nanos());
        let end = last.saturating_add(last / 8).min(simulated_until(run).as_nanos()).max(1);
        for entry in run.entries.iter().filter(|entry| !is_global(entry.kind)) {
            let slice = u128::from(entry.at.as_nanos()) * u128::from(SLICES) / u128::from(end);
            let slice = slice.min(u128::from(SLICES) - 1) as usize;
            if let Some(counts) = counts.get_mut(usize::from(entry.who.0)) {
                counts[slice] += 1;
            }
        }
        Self { slices: SLICES as usize, until: end, counts }
    }
}
