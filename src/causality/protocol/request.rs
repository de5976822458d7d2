//! The slice of one client request, which stands for a run without a violation.
//!
//! ```text
//!   the call ──▶ its subjects ──▶ the facts, messages and lost messages about them
//!            ──▶ the messages that led to its response
//! ```

use super::{ProtocolGraph, subjects};
use crate::{
    causality::{
        faults::{FaultKind, Faults, node_at},
        prelude::*,
        trace::{causes, index_of, reply_to},
    },
    checkers::Witness,
};

/// The number of a request's messages in its slice. A diagram has room for far fewer.
const MESSAGES_MAX: usize = 100;

static NO_WITNESS: Witness = Witness { sentence: String::new(), citations: Vec::new() };

impl<'a> ProtocolGraph<'a> {
    /// Returns the graph and the slice of the call with this index in the history.
    pub(crate) fn of_request(run: &'a Run, faults: &'a Faults<'a>, index: usize) -> (Self, Slice) {
        let call = &run.history[index];
        let mut graph = Self::of(run, faults, "", &NO_WITNESS);
        graph.subjects = subjects::of_call(call).into_iter().collect();
        // The work may go on under another name, such as that of the event which it commits.
        let statements = graph.turns.statements.iter().filter(|statement| {
            statement.entry.is_some_and(|entry| graph.concerns(graph.turns.subjects(entry.event)))
        });
        let further: Vec<_> = statements.flat_map(|it| &it.subjects).copied().collect();
        graph.subjects.extend(further);

        let mut roots = vec![EdgeKind::Effect.to(Vertex::Call(index))];
        let facts = graph.own_statements().map(|statement| Vertex::Fact(statement.signal));
        roots.extend(facts.map(|fact| EdgeKind::ProgramOrder.to(fact)));

        let reply = reply_to(run, call).and_then(|reply| index_of(run, reply.event));
        let behind_reply = reply.into_iter().flat_map(|reply| causes(run, reply));
        let behind_reply = behind_reply.map(|cause| &run.entries[cause]);
        let receipts = (behind_reply.take_while(|entry| call.invoked < entry.event))
            .chain(graph.own_entries())
            .filter(|entry| entry.kind == TraceKind::Deliver && node_at(run, entry.peer).is_some());
        let messages = receipts.take(MESSAGES_MAX).map(|receipt| Vertex::Message(receipt.event));
        roots.extend(messages.map(|message| EdgeKind::SameSubject.to(message)));

        for (vertex, fault) in faults.of_messages(call.invoked_at..=Time::MAX) {
            let is_own = graph.concerns(graph.turns.subjects(fault.entry.event));
            if is_own && matches!(fault.kind, FaultKind::Loss(_)) {
                roots.push(EdgeKind::SameSubject.to(vertex));
                roots.extend(faults.edges(fault));
            }
        }
        (graph, Slice::of(roots, &|_| Vec::new()))
    }
}
