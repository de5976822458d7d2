//! Exports a run's facts and client events as JSON Lines, for the `judge` command.
//!
//! ```text
//!   {"format":2,"nodes":["c","p1"],"roles":[…],"checks":["AtomicCommit"],"types":{…},…}
//!   {"time":192000,"number":71,"node":"p1","states":{"Voted":[3,"Yes"]}}
//!   {"time":8000000000,"node":"p1","waits":"the decision on t3"}
//!   {"time":8000000000,"event":"ended"}
//! ```
//!
//! The format is the one used for logs of external systems (`checkers/history/parse/facts.rs`).
//! Checking the file gives the same verdicts as checking the run.
//!
//! Limits: needs a recorded run. A value whose type the protocol does not declare has no name, and
//! is written as its `Own` numbers.

use crate::{
    checkers::logs::nodes::{
        FORMAT,
        payload::{ENGINE_TYPES, NamedOrder},
        schema::{json_object, write_types},
    },
    engine::{
        events::{
            custom::{FactDecoder, ValueRole, is_custom},
            facts::Fact,
            format::DynamicValue,
            named::EVENT,
            operations::Operation,
            signal::Signal,
        },
        sim::runner::{Catalog, StopReason},
    },
    report::prelude::*,
    vocabulary::orders::{OrderRequest, format_order},
};
use serde_json::{Value as Json, json};
use std::fmt::Write;

/// Exports a run's fact log, with a header that names `checks`.
pub fn facts(run: &Run, checks: &[&str]) -> String {
    let mut log = header(&run.catalog, checks) + "\n";
    let mut rest = &run.signals[..];
    while let Some(signal) = rest.first() {
        let (fields, signal_count) = custom_fields(&run.catalog, rest)
            .unwrap_or_else(|| (without_braces(&signal_json(run, signal)), 1));
        write_line(&mut log, signal.at, &format!("\"number\":{},{fields}", signal.event.0));
        rest = &rest[signal_count..];
    }
    if run.end.outcome == StopReason::LimitReached {
        write_line(&mut log, run.end.quiet_at, &without_braces(&json!({"event": "stopped"})));
    }
    for (node, reason) in &run.waiting {
        let waits = json!({"node": run.catalog.node(*node), "waits": reason});
        write_line(&mut log, run.end.end, &without_braces(&waits));
    }
    write_line(&mut log, run.end.end, &without_braces(&json!({"event": "ended"})));
    log
}

fn header(catalog: &Catalog, checks: &[&str]) -> String {
    // Rules are judged from the export of events, which has their names.
    let checks: Vec<_> = checks.iter().filter(|check| !check.starts_with("Rules")).collect();
    let roles: Vec<_> = catalog.role_of.iter().map(|&it| catalog.roles[usize::from(it)]).collect();
    let placement = catalog.placement.into_iter().flat_map(|it| {
        [("ring_nodes", it.nodes.to_string()), ("ring_copies", it.copies.to_string())]
    });
    let fields = [
        ("format", FORMAT.to_string()),
        ("nodes", json!(catalog.nodes).to_string()),
        ("roles", json!(roles).to_string()),
        ("checks", json!(checks).to_string()),
        ("types", write_types(&catalog.words)),
        ("terms", json!(catalog.terms).to_string()),
        ("saga_steps", json!(catalog.saga_steps).to_string()),
    ];
    json_object(fields.into_iter().chain(placement))
}

/// Formats the value of a declared type that `signals` begins with, and counts its signals.
fn custom_fields(catalog: &Catalog, signals: &[Signal]) -> Option<(String, usize)> {
    let invocation = match signals[0].what {
        SignalKind::Invoked(op, client, operation) => Some((op, client, operation)),
        _ => None,
    };
    let skipped = usize::from(invocation.is_some());
    let is_part = |signal: &&Signal| match signal.what {
        SignalKind::Stated(_, Fact::Own { kind, .. })
        | SignalKind::Replayed(_, Fact::Own { kind, .. }) => is_custom(kind),
        _ => false,
    };
    // A continuation without its first part must not be merged with the next value.
    let mut decoder = FactDecoder::default();
    let parts = signals[skipped..].iter().take_while(is_part);
    let (count, value) =
        (1..).zip(parts).find_map(|(count, it)| Some((count, decoder.feed(it)?)))?;
    if value.signal != signals[skipped] {
        return None;
    }
    let info = catalog.words.iter().chain(&ENGINE_TYPES).find(|it| it.kind == value.said.kind)?;
    let fields = match DynamicValue::of(info, &value.said)? {
        DynamicValue::Word(name, fields) if info.kind == EVENT.kind => {
            let fields = value_json(catalog, &DynamicValue::Map(fields))?;
            json_object([("name", json!(name).to_string()), ("fields", fields)])
        }
        other => value_json(catalog, &other)?,
    };
    let node = json!(catalog.node(value.node));
    let payload = json_object([(info.name, fields)]);
    let line = match (value.role, invocation) {
        (ValueRole::States, None) => {
            let verb = if value.replayed { "replays" } else { "states" };
            format!(r#""node":{node},"{verb}":{payload}"#)
        }
        (ValueRole::Answers(op), None) => {
            format!(r#""node":{node},"operation":{},"answers":{payload}"#, op.0)
        }
        (ValueRole::Asks(op), Some((invoked, client, operation)))
            if (op, value.said.operation()) == (invoked, operation) =>
        {
            let client = client.0;
            let op = op.0;
            format!(r#""client":{client},"operation":{op},"server":{node},"asks":{payload}"#)
        }
        _ => return None,
    };
    Some((line, skipped + count))
}

/// Formats a value as JSON, or returns `None` if it refers to a node that does not exist.
fn value_json(catalog: &Catalog, value: &DynamicValue) -> Option<String> {
    Some(match value {
        DynamicValue::Number(number) => number.to_string(),
        DynamicValue::Natural(number) => number.to_string(),
        DynamicValue::Id(_, number) => number.to_string(),
        DynamicValue::Bool(truth) => truth.to_string(),
        DynamicValue::Nothing => "null".to_owned(),
        DynamicValue::Text(text) => json!(text).to_string(),
        DynamicValue::Node(node) => json!(catalog.nodes.get(usize::from(node.0))?).to_string(),
        DynamicValue::List(items) => {
            let items = items.iter().map(|item| value_json(catalog, item));
            format!("[{}]", items.collect::<Option<Vec<_>>>()?.join(","))
        }
        DynamicValue::Word(_, fields) | DynamicValue::Map(fields) => {
            let fields = fields.iter().map(|(name, it)| Some((*name, value_json(catalog, it)?)));
            json_object(fields.collect::<Option<Vec<_>>>()?)
        }
    })
}

/// Appends one line, with the time first for readability.
fn write_line(log: &mut String, at: Time, fields: &str) {
    _ = writeln!(log, "{{\"time\":{},{fields}}}", at.as_nanos());
}

/// Serializes a JSON object without its enclosing braces.
fn without_braces(object: &Json) -> String {
    let text = object.to_string();
    text[1..text.len() - 1].to_owned()
}

fn signal_json(run: &Run, signal: &Signal) -> Json {
    let node = |node| run.catalog.node(node);
    match signal.what {
        SignalKind::Stated(id, fact) => json!({"node": node(id), "states": fact_json(run, fact)}),
        SignalKind::Replayed(id, fact) => {
            json!({"node": node(id), "replays": fact_json(run, fact)})
        }
        SignalKind::Crashed(id) => json!({"node": node(id), "event": "crashed"}),
        SignalKind::Booted(id) => json!({"node": node(id), "event": "booted"}),
        SignalKind::Invoked(op, client, request) => {
            json!({"client": client, "operation": op, "asks": request_json(run, request)})
        }
        SignalKind::Ended(op, ending) => json!({"operation": op, "hears": ending}),
        SignalKind::Disturbed => json!({"event": "disturbed"}),
        SignalKind::Healed => json!({"event": "healed"}),
    }
}

fn request_json(run: &Run, request: Operation) -> Json {
    let order = format_order(run.catalog.requests, request).and(OrderRequest::of(request));
    order.map_or_else(|| json!(request), |order| json!(NamedOrder::from(order)))
}

/// Converts a fact to JSON, using node names instead of ids in `RestsOn`.
fn fact_json(run: &Run, fact: Fact) -> Json {
    match fact {
        Fact::RestsOn(txn, nodes) => {
            let nodes: Vec<&str> = nodes.iter().map(|node| run.catalog.node(node)).collect();
            json!({"RestsOn": [txn, nodes]})
        }
        fact => json!(fact),
    }
}
