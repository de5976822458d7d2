//! Exports for other tools: the files for ShiViz and Perfetto are parsed by those tools' rules, and
//! charts are parsed likewise.
//!
//! ```text
//!   a run of every pattern ─▶ shiviz.log     ─▶ host, clock, event ─▶ exactly the trace's happens-before
//!                          ─▶ perfetto.json  ─▶ slices, arrows      ─▶ every message, every operation
//!                          ─▶ chart.svg, csv ─▶ shapes, rows        ─▶ counts from the trace
//! ```
//!
//! The parsers follow what the two tools document: the log's own regular expression and the rules
//! of vector clocks, and the fields that the trace event format requires for each phase. The tools
//! themselves need a browser and a network and were left out.

mod causes;
// Charts, compared with the trace.
mod charts;
mod passes;
mod raft_logs;
mod sequences;
mod violations;
mod waterfalls;

use serde_json::Value as Json;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::{Recording, TraceKind},
    report::export,
    scenario::{load::load, registry::Registry, run::Run},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// A run of each pattern.
const RUNS: [&str; 6] = [
    "book/course/00_hello_drop/first.ron",
    "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron",
    "scenarios/quorum/small_register.ron",
    "scenarios/wal/an_asynchronous_standby_loses_the_lag.ron",
    "scenarios/saga_orchestration/small_saga.ron",
    "scenarios/saga_choreography/small_saga.ron",
];

/// Runs seed 1 of each scenario in `RUNS`, with a full trace.
fn runs() -> Vec<(&'static str, Run)> {
    let run = |path: &'static str| {
        let full = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
        let text = std::fs::read_to_string(full).expect("the file is readable");
        let plan = load(&Registry::built_in(), "run", &EditedText::new(text))
            .expect("the scenario is valid");
        (path, plan.runner().run(Seed(1), Recording::Full))
    };
    RUNS.into_iter().map(run).collect()
}

/// One event of a log as ShiViz parses it.
struct LogEvent {
    host: String,
    clock: BTreeMap<String, u64>,
}

/// Parses a `ShiViz` log: a regular expression, a blank line, then two lines for each event.
fn parse_log(log: &str) -> Vec<LogEvent> {
    let mut lines = log.lines();
    assert_eq!(lines.next(), Some(r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)"));
    assert_eq!(lines.next(), Some(""));
    let mut events = Vec::new();
    while let Some(line) = lines.next() {
        let (host, clock) = line.split_once(' ').expect("the line has a host and a clock");
        let clock = serde_json::from_str(clock).expect("a clock is an object of numbers");
        let text = lines.next().expect("each event has a text line");
        assert!(!text.is_empty() && !host.contains(char::is_whitespace));
        events.push(LogEvent { host: host.to_owned(), clock });
    }
    events
}

#[test]
fn the_shiviz_export_parses_and_has_valid_vector_clocks() {
    for (path, run) in runs() {
        let events = parse_log(&export::shiviz(&run));
        assert!(events.len() > 20, "{path}: expected over 20 events, got {}", events.len());
        let mut latest: BTreeMap<&str, &BTreeMap<String, u64>> = BTreeMap::new();
        for LogEvent { host, clock } in &events {
            let before = latest.insert(host, clock);
            let own = before.map_or(0, |before| before[host]);
            assert_eq!(clock[host], own + 1, "{path}: the clock of {host} ticks once per event");
            for (other, ticks) in before.into_iter().flatten() {
                assert!(
                    clock.get(other) >= Some(ticks),
                    "{path}: the vector clock of {host} never decreases"
                );
            }
            for (other, ticks) in clock {
                let known = latest.get(other.as_str()).map_or(0, |clock| clock[other]);
                assert!(
                    *ticks <= known,
                    "{path}: {host} must not see more ticks of {other} than occurred"
                );
            }
        }
    }
}

#[test]
fn vector_clocks_order_two_events_exactly_if_one_happens_before_the_other() {
    let (path, run) = runs().swap_remove(1);
    let events = parse_log(&export::shiviz(&run));
    // The same order from the trace: causes, and earlier events of the same process.
    let is_placed = |kind: TraceKind| {
        !matches!(
            kind,
            TraceKind::Step
                | TraceKind::Cut
                | TraceKind::Mend
                | TraceKind::Disturb
                | TraceKind::Refuse
                | TraceKind::Heal
        ) && !matches!(kind, TraceKind::Lose(_))
    };
    let entries = &run.entries;
    let mut before: Vec<Vec<usize>> = Vec::new();
    let mut latest: BTreeMap<u16, usize> = BTreeMap::new();
    for (place, entry) in entries.iter().enumerate() {
        let cause = (entry.cause.0 as usize).checked_sub(1).filter(|cause| *cause < place);
        let own = is_placed(entry.kind).then(|| latest.insert(entry.who.0, place)).flatten();
        before.push([cause, own].into_iter().flatten().collect());
    }
    let placed: Vec<usize> = (0..entries.len()).filter(|k| is_placed(entries[*k].kind)).collect();
    assert_eq!(placed.len(), events.len(), "{path}");
    let past = |place: usize| {
        let (mut past, mut open) = (BTreeSet::new(), vec![place]);
        while let Some(one) = open.pop() {
            open.extend(before[one].iter().copied().filter(|parent| past.insert(*parent)));
        }
        past
    };
    for late in (40..events.len()).step_by(211) {
        let past = past(placed[late]);
        for early in 0..late {
            let LogEvent { host, clock } = &events[early];
            let knows = events[late].clock.get(host) >= Some(&clock[host]);
            assert_eq!(
                knows,
                past.contains(&placed[early]),
                "{path}: happens-before differs for {early} and {late}"
            );
        }
    }
}

#[test]
fn the_perfetto_export_has_the_required_fields_for_every_event_type() {
    for (path, run) in runs() {
        let trace: Json =
            serde_json::from_str(&export::perfetto(&run)).expect("the text is valid JSON");
        let events = trace["traceEvents"].as_array().expect("the value is an array");
        let (mut named, mut slices, mut arrows) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let mut operations = 0;
        for event in events {
            let number = |key: &str| event[key].as_f64();
            let at = (event["pid"].as_u64(), event["tid"].as_u64(), number("ts").map(f64::to_bits));
            assert!(at.0.is_some() && at.1.is_some() && event["name"].is_string(), "{event}");
            match event["ph"].as_str().expect("the event has a phase") {
                "M" => {
                    _ = named.insert((
                        at.0,
                        event["args"]["name"].as_str().expect("the metadata event has a name"),
                    ));
                }
                "X" => {
                    assert!(number("dur") >= Some(0.0) && number("ts") >= Some(0.0), "{event}");
                    operations += usize::from(event["cat"] == "operation");
                    slices.insert(at);
                }
                phase @ ("s" | "f") => {
                    assert!(
                        phase == "s" || event["bp"] == "e",
                        "a flow ends in its enclosing slice: {event}"
                    );
                    arrows.push((
                        phase == "s",
                        event["id"].as_u64().expect("the value is a number"),
                        at,
                    ));
                }
                "i" => assert!(["g", "p", "t"].iter().any(|scope| event["s"] == *scope), "{event}"),
                other => panic!("{path}: unknown phase {other}"),
            }
        }
        assert_eq!(operations, run.history.len(), "{path}");
        let placed = named.iter().map(|(pid, _)| *pid).collect::<BTreeSet<_>>();
        assert_eq!(placed.len(), 1 + run.catalog.nodes.len() + usize::from(run.clients), "{path}");
        let starts: BTreeSet<u64> = arrows.iter().filter(|one| one.0).map(|one| one.1).collect();
        for (is_start, id, at) in &arrows {
            assert!(slices.contains(at), "{path}: flow event {id} must lie on a slice");
            assert!(*is_start || starts.contains(id), "{path}: flow {id} must have a start event");
        }
        let delivered =
            run.entries.iter().filter(|one| one.kind == TraceKind::Deliver && one.who != one.peer);
        let ends = arrows.iter().filter(|one| !one.0).count();
        assert!(
            ends >= delivered.count(),
            "{path}: every delivered message must have a flow event"
        );
    }
}
