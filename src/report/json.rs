//! Serializes a run as the `run` object of the JSON Lines output.
//!
//! ```text
//!   {"schema":"splitbrain.event/1","type":"run","scenario":…,"seed":"42","verdict":…,"checks":[…],
//!    "counters":{"messages":{…},"records":{…},…},"trace_hash":…,"epoch":1,"simulated_ns":…}
//! ```
//!
//! Within a schema version, fields are only added. Seeds and hashes are strings, because JavaScript
//! loses precision above 2^53. Maps are sorted by key, so the output is deterministic. Labels with
//! zero counts are omitted to keep lines short.

use super::{
    screen::CostTotals,
    story::{Faults, Story, can_explain, step_lines},
};
use crate::{
    checkers::CheckResult,
    engine::observe::{counters::MessageCounts, trace::ENGINE_EPOCH},
    report::{
        causality::{protocol::Method, spans::simulated_until},
        prelude::*,
    },
    scenario::{accounting::Account, run::RuleReport},
};
use serde::Serialize;
use serde_json::Value;

/// The name and version of the output schema.
pub const SCHEMA: &str = "splitbrain.event/1";

/// Returns the `run` object. The caller supplies the overall `verdict` and `expected` values.
pub fn run_object(run: &Run, scenario: &str, verdict: &str, expected: &str) -> Value {
    let line = run_json(run, scenario, verdict, expected);
    serde_json::to_value(line).expect("the run object serializes to JSON")
}

/// Returns the `run` object with the fields `gaps` and `left_out`, and the story of each witness.
pub(crate) fn accounted_run<'a>(
    run: &'a Run,
    [scenario, verdict, expected]: [&'a str; 3],
    account: &'a Account,
) -> impl Serialize + 'a {
    let mut object =
        RunJson { account: Some(account), ..run_json(run, scenario, verdict, expected) };
    for (check, result) in object.checks.iter_mut().zip(&run.judgements) {
        if let Some(witness) = check.witness.as_mut().filter(|_| can_explain(run)) {
            let story = Story::about(run, result, Faults::Nearby);
            let method = story.as_ref().and_then(|story| story.method);
            witness.selection = method.map(|it| SelectionJson::of(run, result.property, it));
            witness.story = story.map(|story| step_lines(&story.steps));
        }
    }
    object
}

/// How the steps of a story were selected.
#[derive(Serialize)]
struct SelectionJson {
    method: &'static str,
    /// Why they were not selected by experiment.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    /// The inputs and crashes that suffice for the violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    events: Vec<u32>,
}

impl SelectionJson {
    fn of(run: &Run, property: &str, method: Method) -> Self {
        let (method, reason) = match method {
            Method::Experiment => ("experiment", None),
            Method::CausalPast(reason) => ("causal_past", Some(reason.label())),
            Method::Nearest(reason) => ("nearest", Some(reason.label())),
        };
        let turns = run.sliced(property).into_iter().flat_map(|sliced| &sliced.turns);
        Self { method, reason, events: turns.map(|event| event.0).collect() }
    }
}

#[derive(Serialize)]
struct RunJson<'a> {
    schema: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    scenario: &'a str,
    seed: String,
    verdict: &'a str,
    expected: &'a str,
    checks: Vec<CheckJson<'a>>,
    counters: CountersJson<'a>,
    trace_hash: String,
    epoch: u32,
    simulated_ns: u64,
    #[serde(flatten)]
    account: Option<&'a Account>,
}

#[derive(Serialize)]
struct CheckJson<'a> {
    name: &'a str,
    verdict: &'static str,
    exercised: u64,
    note: String,
    witness: Option<WitnessJson<'a>>,
}

#[derive(Serialize)]
struct WitnessJson<'a> {
    sentence: &'a str,
    citations: Vec<CitationJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    story: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    selection: Option<SelectionJson>,
}

#[derive(Serialize)]
struct CitationJson<'a> {
    event: EventId,
    at_ns: u64,
    node: Option<&'a str>,
    says: &'a str,
}

#[derive(Serialize)]
struct CountersJson<'a> {
    messages: Table<&'a str, MessageCountsJson>,
    messages_by_role: Table<&'a str, Table<&'a str, u64>>,
    records: Table<&'a str, Table<&'a str, RecordCountsJson>>,
    forced: u64,
    unforced: u64,
    sent: u64,
    flushes: u64,
    steps: Table<&'a str, u64>,
    nodes: NodeCountsJson,
    faults: Table<String, FaultCountsJson>,
    operations: OperationCountsJson,
    events: u64,
}

#[derive(Serialize)]
struct MessageCountsJson {
    sent: u64,
    delivered: u64,
    copied: u64,
    dropped: u64,
    corrupt: u64,
    cut: u64,
    dead: u64,
    overflowed: u64,
    local: u64,
}

#[derive(Serialize)]
struct RecordCountsJson {
    forced: u64,
    unforced: u64,
}

#[derive(Serialize)]
struct NodeCountsJson {
    crashes: u64,
    cut_handlers: u64,
    during_force: u64,
    records_lost: u64,
    records_kept: u64,
    recoveries: u64,
}

#[derive(Serialize)]
struct FaultCountsJson {
    class: &'static str,
    armed: u64,
    refused: u64,
    fired: u64,
    effects: u64,
}

#[derive(Serialize)]
struct OperationCountsJson {
    invoked: u64,
    ok: u64,
    not_done: u64,
    unknown: u64,
}

fn run_json<'a>(
    run: &'a Run,
    scenario: &'a str,
    verdict: &'a str,
    expected: &'a str,
) -> RunJson<'a> {
    RunJson {
        schema: SCHEMA,
        kind: "run",
        scenario,
        seed: run.seed.to_string(),
        verdict,
        expected,
        checks: run.judgements.iter().map(|result| check_json(run, result)).collect(),
        counters: counters_json(run),
        trace_hash: format!("{:032x}", run.hash),
        epoch: ENGINE_EPOCH,
        simulated_ns: simulated_until(run).as_nanos(),
        account: None,
    }
}

fn check_json<'a>(run: &'a Run, result: &'a CheckResult) -> CheckJson<'a> {
    let witness = match &result.verdict {
        Verdict::Violated(witness) => Some(witness),
        _ => None,
    };
    let note = result.remark();
    let witness = witness.map(|witness| {
        let cite = |citation: &'a crate::checkers::Citation| CitationJson {
            event: citation.event,
            at_ns: citation.at.as_nanos(),
            node: citation.node.map(|node| run.catalog.node(node)),
            says: &citation.says,
        };
        let citations = witness.citations.iter().map(cite).collect();
        WitnessJson { sentence: &witness.sentence, citations, story: None, selection: None }
    });
    let verdict = result.verdict.word();
    CheckJson { name: result.property, verdict, exercised: result.exercised, note, witness }
}

fn counters_json(run: &Run) -> CountersJson<'_> {
    let totals = CostTotals::of(run);
    let counters = &run.counters;
    let steps = run.catalog.steps.iter().zip(&counters.steps);
    let rules = RuleReport::merge_parts(&run.rules);
    CountersJson {
        messages: messages(run),
        messages_by_role: messages_by_role(run),
        records: records(run),
        forced: totals.forced,
        unforced: totals.unforced,
        sent: totals.messages,
        flushes: counters.flushes,
        steps: steps.map(|(step, times)| (step.name, *times)).collect(),
        nodes: nodes(run),
        faults: rules.iter().map(|rule| (rule.id.clone(), fault(rule))).collect(),
        operations: operations(run),
        events: counters.events,
    }
}

fn nodes(run: &Run) -> NodeCountsJson {
    let counts = run.counters.nodes;
    NodeCountsJson {
        crashes: counts.crashes,
        cut_handlers: counts.cut_handlers,
        during_force: counts.during_force,
        records_lost: counts.records_lost,
        records_kept: counts.records_kept,
        recoveries: counts.recoveries,
    }
}

fn fault(rule: &RuleReport) -> FaultCountsJson {
    let counts = rule.counts;
    FaultCountsJson {
        class: rule.class,
        armed: counts.armed,
        refused: counts.refused,
        fired: counts.fired,
        effects: counts.effects,
    }
}

fn operations(run: &Run) -> OperationCountsJson {
    let counts = run.counters.operations;
    OperationCountsJson {
        invoked: counts.invoked,
        ok: counts.ok,
        not_done: counts.not_done,
        unknown: counts.unknown,
    }
}

/// Returns the message counts per message type, summed over all senders.
fn messages(run: &Run) -> Table<&str, MessageCountsJson> {
    let names = run.catalog.messages.names().iter().enumerate();
    let sum = |label| {
        let roles = 0..run.catalog.roles.len();
        roles.fold(MessageCounts::default(), |sum, role| {
            sum.plus(run.counters.messages_of(role, label))
        })
    };
    let counted = names.map(|(label, name)| (name.as_str(), sum(label)));
    counted
        .filter(|(_, counts)| *counts != MessageCounts::default())
        .map(|(name, counts)| (name, message_counts_json(counts)))
        .collect()
}

fn message_counts_json(counts: MessageCounts) -> MessageCountsJson {
    MessageCountsJson {
        sent: counts.sent,
        delivered: counts.delivered,
        copied: counts.copied,
        dropped: counts.dropped,
        corrupt: counts.corrupt,
        cut: counts.cut,
        dead: counts.dead,
        overflowed: counts.overflowed,
        local: counts.local,
    }
}

fn messages_by_role(run: &Run) -> Table<&str, Table<&str, u64>> {
    let of_role = |role: usize| {
        let names = run.catalog.messages.names().iter().enumerate();
        let sent =
            names.map(|(label, name)| (name.as_str(), run.counters.messages_of(role, label).sent));
        sent.filter(|(_, sent)| *sent > 0).collect()
    };
    run.catalog.roles.iter().enumerate().map(|(role, name)| (*name, of_role(role))).collect()
}

fn records(run: &Run) -> Table<&str, Table<&str, RecordCountsJson>> {
    let of_role = |role: usize| {
        let names = run.catalog.records.names().iter().enumerate();
        let counted =
            names.map(|(label, name)| (name.as_str(), run.counters.records_of(role, label)));
        counted
            .filter(|(_, counts)| counts.forced + counts.unforced > 0)
            .map(|(name, counts)| {
                (name, RecordCountsJson { forced: counts.forced, unforced: counts.unforced })
            })
            .collect()
    };
    run.catalog.roles.iter().enumerate().map(|(role, name)| (*name, of_role(role))).collect()
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixture::{TestScenario, run_with_unsafe_strings, unrecorded_run},
        *,
    };

    #[test]
    fn the_run_object_has_check_results_and_counters() {
        let run = TestScenario::coordinator_crash().run(42);
        let object = run_object(&run, "coordinator-crash", "violated", "violated");
        let at = |path: &str| object.pointer(path).expect(path).clone();
        assert_eq!(at("/schema"), SCHEMA);
        assert_eq!(at("/seed"), "42");
        assert_eq!(at("/checks/1/verdict"), "violated");
        assert_eq!(at("/checks/1/witness/citations/1/node"), "c");
        assert_eq!(at("/checks/0/witness"), Value::Null);
        assert_eq!(at("/counters/messages/Prepare/sent"), 3);
        assert_eq!(at("/counters/messages_by_role/participant/Yes"), 3);
        assert_eq!(at("/counters/records/coordinator/Decided/forced"), 1);
        assert_eq!(at("/counters/steps/ForcePromise"), 3);
        assert_eq!(at("/counters/nodes/during_force"), 1);
        assert_eq!(at("/counters/faults/crash_c/effects"), 1);
        assert_eq!(at("/counters/operations/unknown"), 1);
        assert_eq!(at("/trace_hash").as_str().map(str::len), Some(32));
        assert_eq!(at("/simulated_ns"), 7_000_000_000_u64);
    }

    #[test]
    fn the_line_parses_to_the_object() {
        for run in [TestScenario::busy().run(7), run_with_unsafe_strings(), unrecorded_run()] {
            let line =
                serde_json::to_string(&run_json(&run, "name", "holds", "")).expect("it is JSON");
            let object = run_object(&run, "name", "holds", "");
            assert!(line.starts_with(r#"{"schema":"splitbrain.event/1","type":"run","scenario":"#));
            assert!(!line.contains('\n'));
            assert_eq!(serde_json::from_str::<Value>(&line).expect("the line is JSON"), object);
        }
    }
}
