//! Tells the responses among a protocol's messages from its requests.
//!
//! ```text
//!   c ──Prepare──▶ p1 ──Yes──▶ c ──Decide──▶ p1, p2        `Yes` goes back to its cause's sender
//! ```
//!
//! No protocol declares this. A type of message is a response if most of its messages go to the sender
//! of the message that caused them. `Decide` does so only for the participant that voted last.

use super::turns::Turns;
use crate::report::causality::prelude::*;

/// The types of the responses of one run.
pub(crate) struct Responses(Set<u16>);

impl Responses {
    pub(crate) fn of(run: &Run, turns: &Turns<'_>) -> Self {
        // For each type, the messages that go back, less the others.
        let mut balances = Table::<u16, i64>::new();
        for send in run.entries.iter().filter(|entry| entry.kind == TraceKind::Send) {
            let goes_back = cause_from_receiver(turns, send).is_some();
            *balances.entry_or_default(send.label) += if goes_back { 1 } else { -1 };
        }
        Self(balances.iter().filter(|(_, balance)| 0 < **balance).map(|(it, _)| *it).collect())
    }

    pub(crate) fn contains(&self, label: u16) -> bool {
        self.0.contains(&label)
    }

    /// If a send is that of a response, returns the receipt of its request.
    pub(crate) fn request_of<'a>(
        &self,
        turns: &Turns<'a>,
        send: &TraceEntry,
    ) -> Option<&'a TraceEntry> {
        if send.kind != TraceKind::Send || !self.0.contains(&send.label) {
            return None;
        }
        cause_from_receiver(turns, send)
    }
}

/// Returns the input of the turn that sent a message, if that came from the message's receiver.
fn cause_from_receiver<'a>(turns: &Turns<'a>, send: &TraceEntry) -> Option<&'a TraceEntry> {
    let input = turns.input(send.event)?;
    (input.kind == TraceKind::Deliver && input.peer == send.peer).then_some(input)
}
