//! Schedules the requests, responses and retries of a path's clients.
//!
//! ```text
//!   request · response ──▶ its latency        retry ──▶ wait for the timeout, and script the server
//! ```
//!
//! A recording has no entry for a retry, so the exporter keeps the time of each request itself.

use super::{ExportError, Exporter};
use crate::{
    base::ids::{ClientId, OpId},
    engine::{
        clients::retry_policy::NEXT_SERVER_LABEL,
        events::operations::Answer,
        faults::script::{MessageKey, operation_topic},
        observe::trace::details::EntryDetails,
    },
    scenario::script::ChoiceLine,
    search::{explore::world::actions::PathAction, freeze::message_line, prelude::*},
};

/// One attempt of an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentRequest {
    pub(super) op: OpId,
    pub(super) client: ClientId,
    pub(super) to: NodeId,
    pub(super) at: Duration,
}

impl Exporter<'_> {
    /// Delivers the operation's oldest request that is still in flight to the action's node.
    pub(super) fn deliver_request(
        &mut self,
        op: OpId,
        action: &PathAction,
    ) -> Result<bool, ExportError> {
        let Some(node) = action.node else { return Ok(false) };
        self.crash_in_handler(node, action);
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let sent = self.requests_of(op).filter(|request| request.to == node);
        let in_flight = (1..).zip(sent).find_map(|(nth, request)| {
            let key = MessageKey {
                from: run.catalog.client_end(request.client),
                to: node.into(),
                carried: TrafficKind::Request,
                topic: operation_topic(op),
                nth,
            };
            (!self.is_scripted(key)).then_some((key, request.at))
        });
        let Some((key, sent_at)) = in_flight else { return Ok(false) };

        let latency = DeliverySpec::Takes(self.now - sent_at);
        self.scripted_messages.push((key, self.draft.script.messages.len()));
        self.draft.script.messages.push(message_line(&run.catalog, key, latency));
        Ok(true)
    }

    /// Delivers a response that is still in flight, from any node unless the path names one.
    pub(super) fn deliver_answer(
        &mut self,
        op: OpId,
        answer: Answer,
        action: &PathAction,
    ) -> Result<bool, ExportError> {
        let Some(latest) = self.requests_of(op).last() else { return Ok(false) };
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let is_answer = |event: EventId| {
            matches!(run.details.entry(event), Some(EntryDetails::Reply(to, sent))
                if (*to, *sent) == (op, answer))
        };
        let sender = run.decisions.iter().find_map(|decision| {
            let RandomDecision::Message(event, key, _) = decision else { return None };
            let is_sender = action.node.is_none_or(|node| key.from == node.into());
            (is_answer(*event) && is_sender && !self.is_scripted(*key)).then_some(key.from)
        });
        let Some(sender) = sender else { return Ok(false) };

        if let Some(to) = action.redirect {
            self.requests.push(SentRequest { to, at: self.now, ..latest });
        }
        let endpoints = (sender, run.catalog.client_end(latest.client));
        self.deliver_now(endpoints, |_, entry| is_answer(entry.event))
    }

    /// Waits until the client's timeout sends its request again, and directs that to a node.
    pub(super) fn retry(&mut self, op: OpId, to: NodeId) -> Result<bool, ExportError> {
        let Some(silent) = self.requests_of(op).last() else { return Ok(false) };
        let count = self.requests_of(op).count();
        let (plan, run) = self.run_draft(Duration::ZERO)?;
        let policy = &plan.setup.manners;
        let Some(&(pause, _)) = policy.pauses.get(count - 1) else { return Ok(false) };

        let mut others = run.catalog.serving.iter().filter(|server| **server != silent.to);
        self.draft.script.choices.push(ChoiceLine {
            node: run.catalog.node(silent.to).to_owned(),
            label: NEXT_SERVER_LABEL.to_owned(),
            topic: operation_topic(op).0,
            nth: count as u32,
            is: others.position(|server| *server == to).map_or(0, |index| index as u64 + 1),
        });
        let at = silent.at + policy.timeout + pause;
        self.requests.push(SentRequest { to, at, ..silent });
        self.now = self.now.max(at);
        Ok(true)
    }

    fn requests_of(&self, op: OpId) -> impl Iterator<Item = SentRequest> {
        self.requests.iter().copied().filter(move |request| request.op == op)
    }

    pub(super) fn invoked_at(&self, op: OpId) -> Option<Duration> {
        self.requests_of(op).next().map(|request| request.at)
    }

    fn is_scripted(&self, key: MessageKey) -> bool {
        self.scripted_messages.iter().any(|(known, _)| *known == key)
    }
}
