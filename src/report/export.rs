//! Exports a run for other tools: a client history, a ShiViz log or a Perfetto trace.
//!
//! ```text
//!   history    history.jsonl    one event of a client per line; `splitbrain judge` reads it
//!   shiviz     shiviz.log       (?<host>\S*) (?<clock>{.*})\n(?<event>.*)
//!                               c {"c":4,"p1":1}
//!                               c → p1  Prepare(t3)
//!   perfetto   perfetto.json    Chrome trace events: a process per node, slices for operations,
//!                               flow arrows for messages, faults on a track of their own
//! ```
//!
//! Vector clocks are reconstructed from each entry's cause and each node's event order. Lost
//! messages do not contribute to them.
//!
//! A history process has one pending operation at a time, so a client with concurrent operations
//! becomes several processes. If registers start at 0, the first line records that, because
//! checkers otherwise assume that they are empty.
//!
//! Custom requests are exported with their field names, and custom responses under `answer`.
//!
//! Limits: ShiViz and Perfetto need a recorded run.

use super::event_format::OperationFormatter;
use crate::{
    base::order::Order as _,
    checkers::history::recorder::unwritten_values,
    engine::events::{
        format::DynamicValue,
        operations::{OpOutcome, Operation},
    },
    report::prelude::*,
    scenario::custom_history::CustomHistory,
};
use serde::Serialize;
use serde_json::{Value as Json, json};
use std::fmt::Write;

/// Assigns a process id to each operation. Concurrent operations of one client get distinct ids.
fn assign_processes(run: &Run) -> Vec<u64> {
    let clients = u64::from(run.clients.max(1));
    // The time at which each process becomes idle.
    let mut busy: Vec<Vec<Option<Time>>> = vec![Vec::new(); clients as usize];
    let of_entry = |entry: &HistoryEntry| {
        let client = usize::from(entry.client.0);
        if client >= busy.len() {
            busy.resize(client + 1, Vec::new());
        }
        let slots = &mut busy[client];
        let is_free = |until: &Option<Time>| until.is_some_and(|until| until <= entry.invoked_at);
        let slot = slots.iter().position(is_free).unwrap_or_else(|| {
            slots.push(None);
            slots.len() - 1
        });
        slots[slot] = entry.ending.map(|(at, _)| at);
        slot as u64 * clients + client as u64
    };
    run.history.iter().map(of_entry).collect()
}

#[derive(Serialize)]
struct HistoryLine {
    index: usize,
    time: u64,
    process: u64,
    #[serde(rename = "type")]
    kind: &'static str,
    f: String,
    key: Option<u32>,
    value: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    initial: Option<i64>,
    /// A protocol-defined response, or the receipt of a payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    answer: Option<Json>,
}

/// Exports the client history as JSON Lines.
pub fn history(run: &Run) -> String {
    let mut events: Vec<(Time, u8, usize, bool)> = Vec::new();
    for (entry_index, entry) in run.history.iter().enumerate() {
        // At equal times, responses precede invocations, except for their own.
        events.push((entry.invoked_at, 1, entry_index, false));
        if let Some((at, _)) = entry.ending {
            let phase = if at == entry.invoked_at { 2 } else { 0 };
            events.push((at, phase, entry_index, true));
        }
    }
    events.order();
    let initial = Some(0).filter(|zero| unwritten_values(&run.history).contains(zero));
    let processes = assign_processes(run);
    let decoder = CustomHistory::of(run);
    let mut lines = String::new();
    for (index, (at, _, entry_index, is_end)) in events.into_iter().enumerate() {
        let entry = &run.history[entry_index];
        let ending = entry.ending.filter(|_| is_end).map(|(_, ending)| ending);
        let custom = decoder.asked(entry);
        let (f, key, arguments) = match &custom {
            Some(custom) => (snake_case(custom.name()), None, to_json(custom)),
            None => {
                let (f, key, arguments) = describe_operation(entry.operation);
                (f.to_owned(), key, arguments)
            }
        };
        let answer =
            ending.and_then(|_| decoder.heard(entry)).map(|custom| to_tagged_json(&custom));
        let answer = answer.or_else(|| receipt(entry).filter(|_| is_end));
        let (kind, value) = match ending {
            None => ("invoke", arguments),
            Some(OpOutcome::NotDone) => ("fail", arguments),
            Some(OpOutcome::Unknown) => ("info", arguments),
            Some(OpOutcome::Ok(answer)) => match entry.operation {
                Operation::Read { .. } => ("ok", Json::from(answer.or(initial))),
                Operation::Audit => ("ok", Json::from(answer)),
                _ => ("ok", arguments),
            },
        };
        let process = processes[entry_index];
        let initial = initial.filter(|_| index == 0);
        let at = at.as_nanos();
        let line = HistoryLine { index, time: at, process, kind, f, key, value, initial, answer };
        lines += &serde_json::to_string(&line).expect("a history line serializes to JSON");
        lines.push('\n');
    }
    lines
}

/// Returns the receipt of a successful payment.
fn receipt(entry: &HistoryEntry) -> Option<Json> {
    match (entry.operation, entry.ending) {
        (Operation::Charge { .. }, Some((_, OpOutcome::Ok(receipt)))) => receipt.map(Json::from),
        _ => None,
    }
}

/// Converts a custom value to JSON, such as `{"stream": 7, "seen": [1, 2]}`.
fn to_json(value: &DynamicValue) -> Json {
    match value {
        DynamicValue::Number(number) => json!(number),
        DynamicValue::Natural(number) => json!(number),
        DynamicValue::Node(node) => json!(node.0),
        DynamicValue::Id(_, number) => json!(number),
        DynamicValue::List(items) => items.iter().map(to_json).collect(),
        DynamicValue::Text(text) => json!(text),
        DynamicValue::Bool(truth) => json!(truth),
        DynamicValue::Word(_, fields) | DynamicValue::Map(fields) => {
            fields.iter().map(|(name, value)| ((*name).to_owned(), to_json(value))).collect()
        }
        _ => Json::Null,
    }
}

/// Converts a custom value to a JSON object keyed by its type name.
fn to_tagged_json(value: &DynamicValue) -> Json {
    Json::Object(std::iter::once((snake_case(value.name()), to_json(value))).collect())
}

/// Converts a name to snake case: `AddToCart` becomes `add_to_cart`.
fn snake_case(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

/// Returns the function name, key and arguments of an operation.
fn describe_operation(operation: Operation) -> (&'static str, Option<u32>, Json) {
    match operation {
        Operation::Transfer { from, to, amount } => ("transfer", None, json!([from, to, amount])),
        Operation::Audit => ("audit", None, Json::Null),
        Operation::Read { key } => ("read", Some(key), Json::Null),
        Operation::Write { key, value } => ("write", Some(key), json!(value)),
        Operation::Cas { key, expected, value } => ("cas", Some(key), json!([expected, value])),
        Operation::Append { key, value } => ("append", Some(key), json!(value)),
        Operation::Delete { key } => ("delete", Some(key), Json::Null),
        Operation::Rename { from, to } => ("rename", None, json!([from, to])),
        Operation::Charge { key, amount } => ("charge", Some(key), json!(amount)),
        Operation::Own { kind, key, value } => ("own", Some(key), json!([kind, value])),
    }
}

/// Returns whether this kind of event ticks the vector clock of its node or client.
fn ticks_clock(kind: TraceKind) -> bool {
    match kind {
        TraceKind::Send
        | TraceKind::Deliver
        | TraceKind::Write
        | TraceKind::Force
        | TraceKind::Durable
        | TraceKind::FileWrite
        | TraceKind::Sync
        | TraceKind::Synced
        | TraceKind::SyncFailed
        | TraceKind::Read
        | TraceKind::Timer
        | TraceKind::Crash
        | TraceKind::Boot
        | TraceKind::Pause
        | TraceKind::Resume
        | TraceKind::Invoke
        | TraceKind::Reply
        | TraceKind::End => true,
        TraceKind::Lose(_)
        | TraceKind::Step
        | TraceKind::Cut
        | TraceKind::Mend
        | TraceKind::Disturb
        | TraceKind::Refuse
        | TraceKind::Heal => false,
    }
}

/// Exports the recorded trace as a ShiViz log.
pub fn shiviz(run: &Run) -> String {
    let formatter = EventFormatter::of(run);
    let hosts = run.catalog.nodes.len() + usize::from(run.clients);
    let names: Vec<String> = (0..hosts)
        .map(|host| {
            let name = formatter.name(crate::engine::network::Endpoint(host as u16));
            name.split_whitespace().collect::<Vec<_>>().join("_")
        })
        .collect();
    let mut log = "(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)\n\n".to_owned();
    for (entry, clock) in run.entries.iter().zip(vector_clocks(run, hosts)) {
        if !ticks_clock(entry.kind) {
            continue;
        }
        let ticks = names.iter().zip(&clock).filter(|(_, ticks)| **ticks > 0);
        let ticks: Vec<String> =
            ticks.map(|(name, ticks)| format!("{}:{ticks}", Json::from(name.as_str()))).collect();
        let host = &names[usize::from(entry.who.0)];
        _ = writeln!(log, "{host} {{{}}}\n{}", ticks.join(","), formatter.describe(entry));
    }
    log
}

/// Computes each entry's vector clock by merging the clocks of its cause and of the host's previous
/// event, then ticking if the event is local.
fn vector_clocks(run: &Run, hosts: usize) -> Vec<Vec<u32>> {
    let mut clocks: Vec<Vec<u32>> = Vec::with_capacity(run.entries.len());
    let mut latest: Vec<Option<usize>> = vec![None; hosts];
    let index_of =
        |event: EventId| run.entries.binary_search_by_key(&event, |entry| entry.event).ok();
    for (entry_index, entry) in run.entries.iter().enumerate() {
        let host = usize::from(entry.who.0);
        let mut clock = vec![0; hosts];
        let cause = index_of(entry.cause).filter(|cause| *cause < entry_index);
        let before = latest.get(host).copied().flatten().filter(|_| ticks_clock(entry.kind));
        for known in [before, cause].into_iter().flatten() {
            for (tick, other) in clock.iter_mut().zip(&clocks[known]) {
                *tick = (*tick).max(*other);
            }
        }
        if ticks_clock(entry.kind)
            && let Some(tick) = clock.get_mut(host)
        {
            *tick += 1;
            latest[host] = Some(entry_index);
        }
        clocks.push(clock);
    }
    clocks
}

/// Exports the recorded trace in the Chrome trace event format, which Perfetto reads.
pub fn perfetto(run: &Run) -> String {
    let formatter = EventFormatter::of(run);
    // Serialize events one at a time, because JSON values take ten times the memory.
    let mut text = String::from("{\"displayTimeUnit\":\"ns\",\"traceEvents\":[");
    let mut write = |event: Json| text += &format!("{event},");
    write(name_event("process_name", 0, 0, "faults"));
    let hosts = run.catalog.nodes.len() + usize::from(run.clients);
    for host in 0..hosts {
        let end = crate::engine::network::Endpoint(host as u16);
        let role = run.catalog.role_of.get(host).map(|role| run.catalog.roles[usize::from(*role)]);
        write(name_event("process_name", host + 1, 0, &formatter.name(end)));
        write(name_event("thread_name", host + 1, 0, role.unwrap_or("client")));
    }
    let end = run.end.quiet_at;
    let operations = OperationFormatter::of(run);
    for (entry, process) in run.history.iter().zip(assign_processes(run)) {
        let slot = process / u64::from(run.clients.max(1));
        let until = entry.ending.map_or(end, |(at, _)| at);
        let host = usize::from(run.catalog.client_end(entry.client).0);
        let outcome = match entry.ending {
            Some((_, OpOutcome::Ok(_))) => "ok",
            Some((_, OpOutcome::NotDone)) => "not done",
            Some((_, OpOutcome::Unknown)) => "unknown",
            None => "open",
        };
        write(json!({
            "ph": "X", "cat": "operation", "name": operations.format_request(entry),
            "pid": host + 1, "tid": slot + 1, "ts": micros(entry.invoked_at),
            "dur": micros(until) - micros(entry.invoked_at), "args": {"outcome": outcome},
        }));
    }
    run.entries.iter().flat_map(|entry| trace_events(&formatter, entry)).for_each(write);
    text.pop(); // Trailing comma; there is always at least one event.
    text + "]}\n"
}

fn name_event(kind: &str, pid: usize, tid: usize, name: &str) -> Json {
    json!({"ph": "M", "name": kind, "pid": pid, "tid": tid, "args": {"name": name}})
}

/// Converts to microseconds, the time unit of Chrome traces.
fn micros(at: Time) -> f64 {
    at.as_nanos() as f64 / 1_000.0
}

/// Converts an entry to trace events. Sends and deliveries become 1 ns slices, because flow arrows
/// must attach to slices. Other entries become instant events.
fn trace_events(formatter: &EventFormatter<'_>, entry: &TraceEntry) -> Vec<Json> {
    let ts = micros(entry.at);
    let pid = usize::from(entry.who.0) + 1;
    let description = formatter.describe(entry);
    let args = json!({"event": entry.event.0, "cause": entry.cause.0});
    let slice = |arrow: &str, id: EventId| {
        let mut flow = json!({
            "ph": arrow, "cat": "message", "name": "message", "id": id.0,
            "pid": pid, "tid": 0, "ts": ts,
        });
        if arrow == "f" {
            flow["bp"] = Json::from("e");
        }
        let slice = json!({
            "ph": "X", "cat": "message", "name": description, "pid": pid, "tid": 0, "ts": ts,
            "dur": 0.001, "args": args,
        });
        vec![slice, flow]
    };
    match entry.kind {
        TraceKind::Send | TraceKind::Invoke => slice("s", entry.event),
        TraceKind::Deliver if entry.who != entry.peer => slice("f", entry.cause),
        kind if ticks_clock(kind) => vec![json!({
            "ph": "i", "s": "t", "name": description, "pid": pid, "tid": 0, "ts": ts, "args": args,
        })],
        TraceKind::Step => Vec::new(),
        _ => vec![json!({
            "ph": "i", "s": "g", "name": description, "pid": 0, "tid": 0, "ts": ts, "args": args,
        })],
    }
}

#[cfg(test)]
mod tests {
    use super::{super::fixture::TestScenario, *};
    use crate::checkers::history::{Model, parse::events};
    use std::collections::{BTreeMap, BTreeSet};

    #[test]
    fn history_has_every_invocation_and_completion() {
        let run = TestScenario::busy().run(7);
        let text = history(&run);
        let events: Vec<Json> = text
            .lines()
            .map(|line| serde_json::from_str(line).expect("the text is valid JSON"))
            .collect();
        let ended = run.history.iter().filter(|entry| entry.ending.is_some()).count();
        assert_eq!(events.len(), run.history.len() + ended);
        let mut open: BTreeSet<u64> = BTreeSet::new();
        for (index, event) in events.iter().enumerate() {
            assert_eq!(event["index"], index);
            let process = event["process"].as_u64().expect("the value is a number");
            if event["type"] == "invoke" {
                assert!(open.insert(process), "a process must have at most one open call: {event}");
            } else {
                assert!(open.remove(&process), "{event}");
            }
        }
    }

    #[test]
    fn a_history_of_registers_can_be_read_back() {
        use crate::{
            base::ids::{ClientId, NodeId, OpId},
            engine::events::operations::HistoryEntry,
        };
        let mut run = TestScenario::busy().run(7);
        let entry = |op, client, operation, at, ending| HistoryEntry {
            op: OpId(op),
            client: ClientId(client),
            node: NodeId(0),
            operation,
            invoked_at: Time::from_nanos(at),
            invoked: EventId(op),
            ending,
        };
        let until = |at, ending| Some((Time::from_nanos(at), ending));
        let read = Operation::Read { key: 3 };
        let write = Operation::Write { key: 3, value: 5 };
        run.clients = 2;
        run.history = vec![
            entry(1, 0, write, 10, until(20, OpOutcome::Ok(None))),
            entry(2, 1, read, 15, until(40, OpOutcome::Ok(Some(5)))),
            entry(3, 0, read, 20, until(30, OpOutcome::Unknown)),
            entry(4, 1, write, 35, None),
            entry(
                5,
                0,
                Operation::Cas { key: 3, expected: 5, value: 6 },
                50,
                until(50, OpOutcome::NotDone),
            ),
        ];
        let text = history(&run);
        let read = events::read(&text, Model::CasRegister, events::CasFail::Unknown);
        let read = read
            .unwrap_or_else(|errors| panic!("the export must parse, but got {errors:?} in {text}"));
        let calls: Vec<String> = read
            .calls
            .iter()
            .map(|call| format!("{} {}", call.process, read.format_action(call.action)))
            .collect();
        assert_eq!(calls, ["0 write 5", "1 read -> 5", "0 read -> ?", "3 write 5"]);
    }

    #[test]
    fn a_delivery_has_a_vector_clock_at_least_that_of_its_send() {
        let run = TestScenario::coordinator_crash().run(42);
        let log = shiviz(&run);
        let lines: Vec<&str> = log.lines().collect();
        assert_eq!(lines[..2], ["(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)", ""]);
        let mut own: BTreeMap<&str, u64> = BTreeMap::new();
        for event in lines[2..].chunks(2) {
            let (host, clock) =
                event[0].split_once(' ').expect("the line has a host and its clock");
            let clock: BTreeMap<String, u64> =
                serde_json::from_str(clock).expect("the text is valid JSON");
            let ticks = own.entry(host).or_default();
            *ticks += 1;
            assert_eq!(
                clock[host], *ticks,
                "each event must increment its host's vector clock entry by one"
            );
            for (other, known) in &clock {
                assert!(
                    *known <= own.get(other.as_str()).copied().unwrap_or(0),
                    "a vector clock entry must not exceed that host's own event count"
                );
            }
        }
        let hosts = run.catalog.nodes.len() + usize::from(run.clients);
        let clocks = vector_clocks(&run, hosts);
        let entry_index = |event| run.entries.iter().position(|entry| entry.event == event);
        let arrivals =
            run.entries.iter().zip(&clocks).filter(|(e, _)| e.kind == TraceKind::Deliver);
        let mut checked = 0;
        for (arrival, clock) in arrivals {
            let sent = &clocks[entry_index(arrival.cause).expect("a delivery has a send")];
            assert!(sent.iter().zip(clock).all(|(before, after)| before <= after));
            checked += 1;
        }
        assert!(checked > 5);
    }

    #[test]
    fn every_flow_arrow_has_a_start() {
        let run = TestScenario::busy().run(7);
        let trace: Json = serde_json::from_str(&perfetto(&run)).expect("the text is valid JSON");
        let events = trace["traceEvents"].as_array().expect("the value is an array");
        let ids = |phase: &str| -> BTreeSet<u64> {
            let of_phase = events.iter().filter(|event| event["ph"] == phase);
            of_phase.map(|event| event["id"].as_u64().expect("the value is a number")).collect()
        };
        assert!(!ids("f").is_empty() && ids("f").is_subset(&ids("s")));
        let slices = events.iter().filter(|event| event["cat"] == "operation").count();
        assert_eq!(slices, run.history.len());
        let is_placed = |event: &Json| event["ph"] == "M" || event["ts"].as_f64() >= Some(0.0);
        assert!(events.iter().all(is_placed));
    }
}
