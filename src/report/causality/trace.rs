//! The links between single entries of a trace, which the engine has recorded.
//!
//! ```text
//!   request ── receipt ── send ── receipt ── reply ── end of the call
//! ```
//!
//! Entries are identified by their index in the trace.

use crate::{
    engine::events::operations::{HistoryEntry, OpOutcome},
    report::causality::{
        prelude::*,
        protocol::subjects::{Subject, of_payload},
    },
};

/// The number of earlier entries that are searched for the send of a lost message.
const SEND_SEARCH_MAX: usize = 1_000;

pub(crate) fn index_of(run: &Run, event: EventId) -> Option<usize> {
    run.entries.binary_search_by_key(&event, |entry| entry.event).ok()
}

/// Returns an entry and its direct causes, back to a request, a restart, a periodic timer, or a
/// message about other requests, such as the one whose acknowledgement released the next batch.
pub(crate) fn causes(run: &Run, index: usize) -> impl Iterator<Item = usize> {
    let chain = std::iter::successors(Some(index), |index| {
        let entry = &run.entries[*index];
        let cause = index_of(run, entry.cause)?;
        match (entry.kind, run.entries[cause].kind) {
            (TraceKind::Invoke | TraceKind::Boot, _)
            | (TraceKind::Timer, TraceKind::Timer | TraceKind::Boot) => None,
            _ => Some(cause),
        }
    });

    let mut own = Vec::new();
    chain.take_while(move |index| {
        let requests = requests_at(run, *index);
        if own.is_empty() {
            own.clone_from(&requests);
        }
        requests.is_empty() || requests.iter().any(|it| own.contains(it))
    })
}

/// Returns the requests that the message, record or timer of an entry names.
pub(crate) fn requests_at(run: &Run, index: usize) -> Vec<Subject> {
    let fields = run.details.fields(run.entries[index].event);
    fields.into_iter().flat_map(of_payload).filter(|subject| subject.is_request()).collect()
}

/// Returns the entry that sent the message that is delivered or lost at `index`.
pub(crate) fn send_of(run: &Run, index: usize) -> Option<usize> {
    let entry = &run.entries[index];
    let cause = index_of(run, entry.cause).filter(|cause| is_send(&run.entries[*cause]));
    match entry.kind {
        TraceKind::Deliver => cause,
        TraceKind::End => cause.filter(|cause| run.entries[*cause].kind == TraceKind::Reply),
        TraceKind::Lose(_) => cause.or_else(|| send_of_lost(run, index)),
        _ => None,
    }
}

/// Finds the send of a loss that has another cause: the handler of a response that is lost at once,
/// or the crash that the message's own arrival triggered.
fn send_of_lost(run: &Run, index: usize) -> Option<usize> {
    let lost = &run.entries[index];
    let previous = index.checked_sub(1)?;
    if run.entries[previous].kind == TraceKind::Reply {
        return Some(previous);
    }
    (index.saturating_sub(SEND_SEARCH_MAX)..index).rfind(|sent| {
        let sent = &run.entries[*sent];
        (sent.kind, sent.who, sent.peer) == (TraceKind::Send, lost.who, lost.peer)
            && sent.text == lost.text
    })
}

const fn is_send(entry: &TraceEntry) -> bool {
    matches!(entry.kind, TraceKind::Send | TraceKind::Invoke | TraceKind::Reply)
}

/// Returns the first delivery or loss of the message that is sent at `index`.
pub(crate) fn arrival_of(run: &Run, index: usize) -> Option<usize> {
    let send = Some(&run.entries[index]).filter(|entry| is_send(entry))?;
    (index + 1..run.entries.len()).find(|later| {
        let entry = &run.entries[*later];
        entry.cause == send.event
            && matches!(entry.kind, TraceKind::Deliver | TraceKind::End | TraceKind::Lose(_))
    })
}

/// Returns the entry with which a call ended at its client.
pub(crate) fn end_of<'r>(run: &'r Run, call: &HistoryEntry) -> Option<&'r TraceEntry> {
    let (at, _) = call.ending?;
    let later = &run.entries[run.entries.partition_point(|entry| entry.at < at)..];
    (later.iter().take_while(|entry| entry.at == at))
        .find(|entry| entry.kind == TraceKind::End && run.operation(entry) == Some(call.op))
}

/// Returns the reply that a client received.
pub(crate) fn reply_to<'r>(run: &'r Run, call: &HistoryEntry) -> Option<&'r TraceEntry> {
    call.ending.filter(|(_, outcome)| *outcome != OpOutcome::Unknown)?;
    run.entry(end_of(run, call)?.cause).filter(|entry| entry.kind == TraceKind::Reply)
}
