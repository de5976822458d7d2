//! Names the request of each response that a story shows.
//!
//! ```text
//!   p1 sent Yes(t1) to c                              if an earlier step shows `Prepare(t1)`
//!   p1 sent Yes(t1) to c, in response to Prepare      otherwise, with an arrow for it in the diagram
//! ```
//!
//! A request on a line of its own would take the room of a step that says more.

use super::{
    protocol::ProtocolSlice,
    selection::{Candidate, Form},
    step::Mark,
};
use crate::report::{
    causality::{
        graph::Vertex,
        trace::{index_of, send_of},
    },
    prelude::*,
};

const CAPTION_CHARS_MAX: usize = 40;

/// The request that a step's message answers.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) receipt: EventId,
    pub(super) name: String,
    /// Whether a repetition of the step answers another request.
    pub(super) is_first_only: bool,
    /// The turn that sent it, if that turn's step would name it.
    pub(super) sender: Option<Vertex>,
    /// `None` if the diagram has no place for it, because the step is at the response's arrival.
    pub(super) arrow: Option<Mark>,
    /// The offset in the step's sentence at which it is named; `None` for the end.
    pub(super) offset: Option<usize>,
}

impl ProtocolSlice<'_> {
    /// Returns the request of the message that an entry receives or loses, if that is a response.
    pub(super) fn request_behind(&self, message: &TraceEntry) -> Option<&TraceEntry> {
        let run = self.graph.run;
        let send = match message.kind {
            TraceKind::Send => message,
            _ if message.who == message.peer => {
                let input = self.graph.turns.input(message.cause)?;
                let is_own = input.kind == TraceKind::Deliver && input.who == input.peer;
                return (is_own && self.responses.contains(message.label)).then_some(input);
            }
            _ => &run.entries[send_of(run, index_of(run, message.event)?)?],
        };
        self.responses.request_of(&self.graph.turns, send)
    }

    /// Adds the request to the step of a message.
    pub(super) fn with_request(&self, mut step: Candidate, message: &TraceEntry) -> Candidate {
        step.request = self.request_behind(message).map(|receipt| Request {
            receipt: receipt.event,
            name: name_of_request(self.graph.run, receipt),
            is_first_only: false,
            sender: None,
            arrow: (receipt.who != receipt.peer).then(|| self.message_mark(receipt)),
            offset: None,
        });
        step
    }
}

/// Adds the requests of a line's responses to its step, unless the `earlier` lines show them.
pub(super) fn add_requests(
    run: &Run,
    step: &mut Step,
    line: &[&Candidate],
    earlier: &[Vec<&Candidate>],
) {
    let earlier: Vec<&Candidate> = earlier.iter().flatten().copied().collect();
    let requests = line.iter().filter_map(|candidate| candidate.request.as_ref());
    let mut is_named = false;
    for request in requests {
        let receipt = run.entry(request.receipt).expect("a request has an entry");
        if earlier.iter().any(|told| shows(run, told, request, receipt)) {
            continue;
        }
        step.inputs.extend(request.arrow.clone());
        if !std::mem::replace(&mut is_named, true) {
            let first = if request.is_first_only { "first " } else { "" };
            let mut phrase = format!(", {first}in response to {}", request.name);
            let mut offset = request.offset.unwrap_or(step.text.len());
            if let Form::Fate { fate, .. } = &line[0].form {
                offset -= " ".len() + fate.len();
                phrase.push(',');
            }
            step.text.insert_str(offset, &phrase);
        }
    }
}

/// Names a request by its type, since the response has its details. A short caption that hides the
/// type, as that of a broker's event does, takes its place.
pub(super) fn name_of_request(run: &Run, receipt: &TraceEntry) -> String {
    let label = run.catalog.messages.name(receipt.label).to_string();
    let caption = run
        .details
        .caption(receipt.event)
        .filter(|it| !it.starts_with(&label) && it.len() <= CAPTION_CHARS_MAX);
    caption.map_or(label, str::to_owned)
}

/// Returns whether a step tells a request, or another copy of it.
fn shows(run: &Run, told: &Candidate, request: &Request, receipt: &TraceEntry) -> bool {
    told.vertices.iter().any(|vertex| match *vertex {
        _ if Some(*vertex) == request.sender => true,
        Vertex::Message(event) | Vertex::Turn(event) => run.entry(event).is_some_and(|entry| {
            (entry.kind, entry.who, &entry.text) == (receipt.kind, receipt.who, &receipt.text)
        }),
        _ => false,
    })
}
