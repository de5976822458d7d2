//! Converts the lines of an external system's node log to the signals that checkers consume.
//!
//! ```text
//!   {"node":"shop","states":{"Voted":["order-7","Yes"]}}  ──▶  Stated(n0, Voted(t4000000000, Yes))
//! ```

use super::{
    FactLog, StepBack,
    inference::infer_checks,
    restarts::{self, Boots, REPLAYS_MAX},
};
use crate::{
    base::{
        ids::{ClientId, EventId},
        symbol::intern,
    },
    checkers::{
        logs::{
            LineError,
            nodes::{
                FORMAT,
                lines::{Content, Event, Header, Line},
                payload::{Payload, PayloadDecoder, to_json},
                schema::read_types,
            },
            records::RawValue,
        },
        prelude::*,
        support::verdicts::ByNode,
    },
    engine::{
        events::{
            custom::{CustomTypeInfo, CustomValue, ValueRole},
            facts::Placement,
        },
        sim::runner::{RunSummary, StopReason},
    },
};
use serde_json::Value as Json;
use std::{collections::BTreeMap, sync::Arc};

/// The time and event number of a line.
type Moment = (Time, EventId);

/// Returns whether a crash or another fault has no later `Healed`.
pub(super) fn has_unhealed_fault(signals: &[Signal]) -> bool {
    let last = signals.iter().rev().find_map(|signal| match signal.what {
        SignalKind::Healed => Some(false),
        SignalKind::Disturbed | SignalKind::Crashed(_) => Some(true),
        _ => None,
    });
    last.unwrap_or(false)
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of the input")]
pub(super) struct FactLogBuilder {
    pub(super) payloads: PayloadDecoder,
    signals: Vec<Signal>,
    checks: Vec<String>,
    /// The role of each node that a header lists.
    roles: Table<NodeId, &'static str>,
    terms: &'static str,
    saga_steps: Vec<String>,
    placement: Option<Placement>,
    /// The invocation time of each operation.
    invoked_at: Table<OpId, Time>,
    waiting: Vec<(NodeId, String)>,
    /// The time of each node's latest line.
    last_times: ByNode<Time>,
    /// The furthest that a node's times go back.
    step_back: Option<(Duration, NodeId)>,
    /// Whether a node's lines are ordered by their times, instead of keeping their order.
    trusts_times: bool,
    /// The time of the previous line.
    time: Time,
    end: Time,
    stopped: Option<Time>,
    /// The boots whose line says that facts were kept or lost, and those that say kept.
    explained_boots: Boots,
    kept_boots: Boots,
    /// The number of the previous event, and the line of each whose number differs from it.
    last_event: u32,
    event_lines: BTreeMap<EventId, usize>,
    has_end: bool,
    has_header: bool,
    has_node_reports: bool,
    is_numbered: bool,
}

impl FactLogBuilder {
    /// Creates a builder that reads facts of these types besides those that the log declares.
    pub(super) fn new(known_types: &[&'static CustomTypeInfo]) -> Self {
        let known_types = known_types.to_vec();
        Self { payloads: PayloadDecoder { known_types, ..Default::default() }, ..Self::default() }
    }

    pub(super) fn trusting_times(self) -> Self {
        Self { trusts_times: true, ..self }
    }

    pub(super) fn add_line(&mut self, line: Line<'_>, line_number: usize) -> Result<(), String> {
        let named = line.node.as_ref().filter(|_| line.content.needs_node());
        let node = named.map(|name| self.payloads.node(name)).transpose()?;
        self.time = self.monotonic_time(node, line.time);
        self.end = self.end.max(self.time);
        self.is_numbered |= line.number.is_some();
        self.has_node_reports |=
            matches!(line.content, Content::States(_) | Content::Replays(_) | Content::Waits(_));
        let at = (self.time, line.number.map_or_else(|| self.next_event(line_number), EventId));
        let node = || node.ok_or("`node` is missing: the name of the node that logs the line");
        match line.content {
            Content::States(fact) => self.add_fact(SignalKind::Stated, node()?, &fact, at)?,
            Content::Replays(fact) => self.add_fact(SignalKind::Replayed, node()?, &fact, at)?,
            Content::Asks { client, operation, server, request } => {
                let op = self.op_id(&mut to_json(&operation))?;
                self.add_request(op, &client, server.as_ref(), &request, at)?;
            }
            Content::Answers { operation, response } => {
                let op = self.op_id(&mut to_json(&operation))?;
                let response = self.payloads.response(&response)?;
                self.push_custom(node()?, ValueRole::Answers(op), &response, at);
            }
            Content::Hears { operation, outcome } => {
                let op = self.op_id(&mut to_json(&operation))?;
                let outcome = self.payloads.shared(to_json(&outcome))?;
                self.add_response(op, outcome, at)?;
            }
            Content::Waits(reason) => self.waiting.push((node()?, reason)),
            Content::Event(Event::Crashed) => self.push(at, SignalKind::Crashed(node()?)),
            Content::Event(Event::Booted { keeps_facts }) => {
                self.add_boot(node()?, keeps_facts, at);
            }
            Content::Event(Event::Disturbed) => self.push(at, SignalKind::Disturbed),
            Content::Event(Event::Healed) => self.push(at, SignalKind::Healed),
            Content::Event(Event::Stopped) => (self.stopped, self.has_end) = (Some(at.0), true),
            Content::Event(Event::Ended) => self.has_end = true,
            Content::Header(header) => self.add_header(header)?,
        }
        Ok(())
    }

    /// Numbers an event by its line, unless an earlier record on that line took the number.
    fn next_event(&mut self, line: usize) -> EventId {
        self.last_event = (self.last_event + 1).max(line as u32);
        if self.last_event as usize != line {
            self.event_lines.insert(EventId(self.last_event), line);
        }
        EventId(self.last_event)
    }

    /// Returns a line's time, clamped so that each node's times never decrease.
    fn monotonic_time(&mut self, node: Option<NodeId>, time: Option<Time>) -> Time {
        let time = time.unwrap_or(self.time);
        let Some(node) = node.filter(|_| !self.trusts_times) else { return time };
        let last = self.last_times.of(node);
        if time < *last {
            self.step_back = self.step_back.max(Some((last.saturating_since(time), node)));
        }
        *last = time.max(*last);
        *last
    }

    /// Warns if a node's times go back by more than a clock correction would explain.
    pub(super) fn step_back_warning(&self) -> Option<String> {
        let (distance, node) = self.step_back.filter(|it| it.0 > Duration::from_secs(1))?;
        Some(format!(
            "the times of {} go back by {distance}, and its lines keep their order: correct a \
             wrong time, or name its files oldest first",
            self.payloads.nodes[usize::from(node.0)]
        ))
    }

    fn add_header(&mut self, header: Header<'_>) -> Result<(), String> {
        if let Some(format) = header.format.filter(|format| *format > FORMAT) {
            return Err(format!(
                "this log has format {format}, but this version reads formats up to {FORMAT}: \
                 update splitbrain"
            ));
        }
        self.has_header = true;
        self.payloads.ids.keeps_numbers |= header.format.is_some();
        for (index, name) in header.nodes.iter().enumerate() {
            let node = self.payloads.node_id(name)?;
            self.roles.extend(header.roles.get(index).map(|role| (node, intern(role))));
        }
        self.payloads.types.extend(header.types.as_ref().map_or(Ok(Vec::new()), read_types)?);
        self.placement = header.placement.or(self.placement);
        if let Some(terms) = &header.terms {
            (self.terms, self.saga_steps) = (intern(terms), header.saga_steps);
        }
        for check in header.checks {
            // The file of each node may begin with the same header.
            if !self.checks.contains(&check) || header.format.is_some() {
                self.checks.push(check);
            }
        }
        Ok(())
    }

    fn add_fact(
        &mut self,
        kind: fn(NodeId, Fact) -> SignalKind,
        node: NodeId,
        fact: &RawValue<'_>,
        at: Moment,
    ) -> Result<(), String> {
        match self.payloads.fact(fact)? {
            Payload::Shared(fact) => self.push(at, kind(node, fact)),
            Payload::Custom(value) => {
                value.facts(ValueRole::States).for_each(|part| self.push(at, kind(node, part)));
            }
        }
        Ok(())
    }

    fn add_request(
        &mut self,
        op: OpId,
        client: &RawValue<'_>,
        server: Option<&RawValue<'_>>,
        request: &RawValue<'_>,
        at: Moment,
    ) -> Result<(), String> {
        let client = self.payloads.ids.client(to_json(client))?;
        match self.payloads.request(request)? {
            Payload::Shared(operation) => self.add_invocation(op, client, operation, at),
            Payload::Custom(value) => {
                let server = server.ok_or("`server` is missing: the node that gets the request")?;
                let server = self.payloads.node(server)?;
                self.add_invocation(op, client, value.operation(), at)?;
                self.push_custom(server, ValueRole::Asks(op), &value, at);
                Ok(())
            }
        }
    }

    fn add_boot(&mut self, node: NodeId, keeps_facts: Option<bool>, at: Moment) {
        self.explained_boots.extend(keeps_facts.map(|_| (at.1, node)));
        self.kept_boots.extend((keeps_facts == Some(true)).then_some((at.1, node)));
        self.push(at, SignalKind::Booted(node));
    }

    fn push_custom(&mut self, node: NodeId, role: ValueRole, value: &CustomValue, at: Moment) {
        value.facts(role).for_each(|part| self.push(at, SignalKind::Stated(node, part)));
    }

    fn push(&mut self, (at, event): Moment, kind: SignalKind) {
        self.signals.push(Signal { at, event, what: kind });
    }

    pub(super) fn add_invocation(
        &mut self,
        op: OpId,
        client: ClientId,
        request: Operation,
        at: Moment,
    ) -> Result<(), String> {
        if self.invoked_at.insert(op, at.0).is_some() {
            return Err(self
                .payloads
                .ids
                .restore_ids(&format!("operation {} has a second `asks` line", op.0)));
        }
        self.push(at, SignalKind::Invoked(op, client, request));
        Ok(())
    }

    pub(super) fn add_response(
        &mut self,
        op: OpId,
        outcome: OpOutcome,
        at: Moment,
    ) -> Result<(), String> {
        let Some(&invoked_at) = self.invoked_at.get(&op) else {
            return Err(self
                .payloads
                .ids
                .restore_ids(&format!("operation {} has no earlier `asks` line", op.0)));
        };
        self.push((at.0.max(invoked_at), at.1), SignalKind::Ended(op, outcome));
        Ok(())
    }

    pub(super) fn op_id(&mut self, operation: &mut Json) -> Result<OpId, String> {
        self.payloads.ids.intern(operation);
        let number = operation.as_u64().and_then(|number| u32::try_from(number).ok());
        number.map(OpId).ok_or_else(|| "`operation` is missing: a number or a string".to_owned())
    }

    /// Merges the nodes' events by time and builds the log.
    pub(super) fn finish(mut self) -> Result<FactLog, Vec<LineError>> {
        self.signals.sort_by_key(|signal| signal.at);
        let step_back = self.step_back_warning().map(|reason| StepBack { reason, by_time: None });
        let is_export = self.has_header && self.is_numbered;
        if !is_export && has_unhealed_fault(&self.signals) {
            // Checkers take the first `Healed` for final, as it is in a simulation.
            self.signals.retain(|signal| signal.what != SignalKind::Healed);
        }
        let mut faults = self.signals.iter().filter_map(|signal| match signal.what {
            SignalKind::Healed => Some(true),
            SignalKind::Disturbed => Some(false),
            _ => None,
        });
        let healed = faults.next_back().unwrap_or(true);
        let end = self.end;
        let quiet_at = self.stopped.unwrap_or(self.end);
        let outcome = self.stopped.map_or(StopReason::Finished, |_| StopReason::LimitReached);
        if self.checks.is_empty() {
            self.checks = infer_checks(&self.signals, !is_export);
        }
        let ambiguous_boots = match is_export {
            true => Vec::new(),
            false => restarts::ambiguous_boots(&self.signals, &self.explained_boots),
        };
        if !self.kept_boots.is_empty() {
            let message =
                format!("restarts replay more than {REPLAYS_MAX} facts in total: split the log");
            self.signals = restarts::with_replays(&self.signals, &self.kept_boots)
                .map_err(|boot| vec![LineError { line: boot.0 as usize, message }])?;
        }
        Ok(FactLog {
            catalog: Arc::new(self.catalog()),
            checks: self.checks,
            end: RunSummary { outcome, quiet_at, progress_at: quiet_at, end, healed },
            signals: self.signals,
            waiting: self.waiting,
            names: self.payloads.ids,
            event_lines: self.event_lines,
            kept_boots: self.kept_boots,
            ambiguous_boots,
            step_back,
            clients_only: false,
            has_end: self.has_end,
            has_node_reports: self.has_node_reports,
            is_numbered: self.is_numbered,
            is_export,
        })
    }

    fn catalog(&self) -> Catalog {
        let names: Vec<&str> = self.payloads.nodes.iter().map(String::as_str).collect();
        let mut catalog = Catalog::named(&names);
        catalog.placement = self.placement;
        catalog.words.clone_from(&self.payloads.types);
        (catalog.terms, catalog.saga_steps) = (self.terms, self.saga_steps.clone());
        if self.roles.len() == names.len() && !names.is_empty() {
            catalog.roles.clear();
            for (node, role) in &self.roles {
                if !catalog.roles.contains(role) {
                    catalog.roles.push(role);
                }
                let index = catalog.roles.iter().position(|known| known == role).unwrap_or(0);
                catalog.role_of[usize::from(node.0)] = index as u8;
            }
        }
        catalog
    }
}
