//! Context for the HTML report's events: endpoints, spans, operations, verdicts and fault rules.
//!
//! ```text
//!   catalog ──▶ endpoints     spans ──▶ in doubt · locks · down · paused · partitions
//!   history ──▶ operations    check results ──▶ checks    rules, injections ──▶ scenario lines
//! ```
//!
//! Endpoints keep their ids, and `endpoints` supplies their names. The viewer puts clients before
//! nodes. Times are in nanoseconds, and a span without an end lasted until the end of the run.

use super::super::text::sanitize;
use crate::{
    base::{order::Order as _, text::source::SyntaxNode},
    checkers::CheckResult,
    engine::{
        events::operations::OpOutcome,
        faults::{
            FaultClass, WrittenRule,
            script::{InjectionPoint, RandomDecision},
        },
        network::Endpoint,
    },
    report::{
        causality::spans::{InDoubt, KeyLock, TimeSpan},
        event_format::OperationFormatter,
        prelude::*,
    },
    scenario::{accounting::NotApplicable, run::RuleReport},
};
use serde::Serialize;

/// The name and role of a node or client.
#[derive(Serialize)]
pub(super) struct EndpointInfo {
    name: String,
    role: String,
}

/// Returns all endpoints, indexed by id.
pub(super) fn endpoints(run: &Run, formatter: &EventFormatter<'_>) -> Vec<EndpointInfo> {
    let nodes = run.catalog.nodes.len() as u16;
    let role = |id: u16| match run.catalog.role_of.get(usize::from(id)) {
        Some(role) => run.catalog.roles[usize::from(*role)].to_owned(),
        None => "client".to_owned(),
    };
    (0..nodes + run.clients)
        .map(|id| EndpointInfo { name: formatter.name(Endpoint(id)), role: role(id) })
        .collect()
}

/// The spans, operations, check results and fault rules of a run.
#[derive(Serialize)]
pub(super) struct RunContext {
    doubts: Vec<LabelledSpan>,
    locks: Vec<LabelledSpan>,
    down: Vec<LabelledSpan>,
    paused: Vec<LabelledSpan>,
    /// The periods of network partitions.
    cuts: Vec<LabelledSpan>,
    healed: Option<u64>,
    operations: Vec<OperationRow>,
    checks: Vec<CheckRow>,
    rules: Vec<RuleRow>,
}

/// A labelled time span on a node.
#[derive(Serialize)]
struct LabelledSpan {
    node: u16,
    /// The label, such as a transaction id or a fault rule.
    about: String,
    since: u64,
    until: Option<u64>,
}

impl LabelledSpan {
    fn new<T>(span: &TimeSpan<T>, node: u16, about: String) -> Self {
        let until = span.until.map(Time::as_nanos);
        Self { node, about, since: span.since.as_nanos(), until }
    }
}

impl RunContext {
    pub(super) fn of(run: &Run, plan: &Plan, spans: &RunSpans) -> Self {
        let doubt = |span: &TimeSpan<_>| {
            let InDoubt { txn, node } = span.subject;
            LabelledSpan::new(span, node.0, txn.to_string())
        };
        let lock = |span: &TimeSpan<_>| {
            let KeyLock { txn, node, key } = span.subject;
            LabelledSpan::new(span, node.0, format!("{txn} key {key}"))
        };
        let down = spans.down.iter().map(|span| {
            let about = span.subject.forcing.as_deref().map_or_else(String::new, sanitize);
            LabelledSpan::new(span, span.subject.node.0, about)
        });
        let paused =
            spans.paused.iter().map(|span| LabelledSpan::new(span, span.subject.0, String::new()));
        let cuts = spans
            .partitions
            .iter()
            .map(|span| LabelledSpan::new(span, 0, sanitize(&span.subject.rule)));
        let exempt = NotApplicable::of_run(plan, run);
        Self {
            doubts: spans.in_doubt.iter().map(doubt).collect(),
            locks: spans.locks.iter().map(lock).collect(),
            down: down.collect(),
            paused: paused.collect(),
            cuts: cuts.collect(),
            healed: spans.healed_at.map(Time::as_nanos),
            operations: operations(run),
            checks: run.judgements.iter().map(|result| check(run, result, &exempt)).collect(),
            rules: rules(run, plan),
        }
    }
}

/// A client operation and its outcome.
#[derive(Serialize)]
struct OperationRow {
    op: String,
    client: u16,
    node: u16,
    /// The formatted request.
    what: String,
    since: u64,
    until: Option<u64>,
    /// The outcome: `ok`, `not done`, `unknown` or `open`.
    fate: &'static str,
    /// The formatted outcome, with any response.
    ending: String,
    event: u32,
    /// The event at which the operation ended at the client, or 0 if it is pending.
    ended: u32,
}

fn operations(run: &Run) -> Vec<OperationRow> {
    let mut ends = Table::new();
    for entry in run.entries.iter().filter(|entry| entry.kind == TraceKind::End) {
        ends.insert(run.operation(entry), entry.event.0);
    }
    let formatter = OperationFormatter::of(run);
    let row = |entry: &HistoryEntry| {
        let outcome = match entry.ending {
            Some((_, OpOutcome::Ok(_))) => "ok",
            Some((_, OpOutcome::NotDone)) => "not done",
            Some((_, OpOutcome::Unknown)) => "unknown",
            None => "open",
        };
        OperationRow {
            client: run.catalog.client_end(entry.client).0,
            node: entry.node.0,
            what: formatter.format_request(entry),
            since: entry.invoked_at.as_nanos(),
            until: entry.ending.map(|(at, _)| at.as_nanos()),
            fate: outcome,
            ending: entry.ending.map_or_else(
                || "pending".to_owned(),
                |(_, end)| formatter.format_outcome(entry, end),
            ),
            event: entry.invoked.0,
            ended: ends.get(&Some(entry.op)).copied().unwrap_or(0),
            op: entry.op.to_string(),
        }
    };
    run.history.iter().map(row).collect()
}

/// The verdict on one property.
#[derive(Serialize)]
struct CheckRow {
    property: &'static str,
    verdict: &'static str,
    note: String,
    citations: Vec<CitationRow>,
}

#[derive(Serialize)]
struct CitationRow {
    event: u32,
    /// The node's name and a description of the event.
    says: String,
    /// Its transaction and operation, such as `t7`.
    ids: Vec<String>,
}

fn check(run: &Run, result: &CheckResult, exempt: &[NotApplicable]) -> CheckRow {
    let CheckResult { property, verdict, .. } = result;
    let cited = match verdict {
        Verdict::Violated(witness) => witness.citations.as_slice(),
        _ => &[],
    };
    let citations = cited.iter().map(|one| {
        let prefix = one
            .node
            .map_or_else(String::new, |node| format!("{} ", sanitize(run.catalog.node(node))));
        let id = |(field, letter): (&str, char)| {
            Some(format!("{letter}{}", run.cited_event(one)?.int(field)?))
        };
        let ids = [("txn", 't'), ("op", 'o')].into_iter().filter_map(id).collect();
        CitationRow { event: one.event.0, says: format!("{prefix}{}", sanitize(&one.says)), ids }
    });
    let (verdict, note) = NotApplicable::verdict_of(result, exempt);
    CheckRow { property, verdict, note: sanitize(&note), citations: citations.collect() }
}

/// A fault rule and its effects in the run.
#[derive(Serialize)]
struct RuleRow {
    id: String,
    class: &'static str,
    /// The fault rule's first and last line in the scenario file (1-based), if it appears there.
    lines: Option<(usize, usize)>,
    fired: u64,
    effects: u64,
    /// The events that the fault rule caused.
    events: Vec<u32>,
}

fn rules(run: &Run, plan: &Plan) -> Vec<RuleRow> {
    let faults = plan.tree.find(&plan.text, "faults").ok();
    let row = |(written, rule): (WrittenRule<'_>, RuleReport)| {
        let named = |node: &&SyntaxNode| {
            let id = node.field(&plan.text, "id").and_then(|id| id.string(&plan.text));
            id == Some(rule.id.as_str())
        };
        let definition = faults.and_then(|faults| faults.items().iter().find(named));
        RuleRow {
            id: sanitize(&rule.id),
            class: rule.class,
            lines: definition.map(|node| line_range(&plan.text, node)),
            fired: rule.counts.fired,
            effects: rule.counts.effects,
            events: written.indexes.flat_map(|part| events_caused_by(run, part as u16)).collect(),
        }
    };
    WrittenRule::all(&plan.setup.rules).zip(RuleReport::merge_parts(&run.rules)).map(row).collect()
}

fn line_range(text: &str, node: &SyntaxNode) -> (usize, usize) {
    let line = |offset: usize| text[..offset].matches('\n').count() + 1;
    (line(node.span.start), line(node.span.end))
}

/// Returns the events that a fault rule caused. `Cut` and `Disturb` trace entries name their fault
/// rule; crashes and pauses are looked up in the run's recorded injections.
fn events_caused_by(run: &Run, rule: u16) -> Vec<u32> {
    let named = run.entries.iter().filter(|entry| {
        matches!(entry.kind, TraceKind::Cut | TraceKind::Disturb) && entry.label == rule
    });
    let mut events: Vec<EventId> = named.map(|entry| entry.event).collect();
    for decision in &run.decisions {
        let RandomDecision::Strike(injection) = decision else { continue };
        if injection.rule != rule {
            continue;
        }
        let since = match injection.place {
            InjectionPoint::Inside { handler, .. } => handler,
            _ => EventId(0),
        };
        let effect = run.entries.iter().find(|entry| {
            matches!(entry.kind, TraceKind::Crash | TraceKind::Pause)
                && injection.at <= entry.at
                && since <= entry.event
        });
        let class = run.rules[usize::from(rule)].fault_class();
        let is_crash = matches!(class, Some(FaultClass::Crash | FaultClass::Pause));
        events.extend(effect.filter(|_| is_crash).map(|entry| entry.event));
    }
    events.order();
    events.dedup();
    events.into_iter().map(|event| event.0).collect()
}
