//! Custom event types (words): a toy defines its own requests, responses and facts, and they appear
//! by name on every screen, in every export and in every file made from its runs.
//!
//! ```text
//!   client ── Put key 1 value 5 seen [3] ──▶ n1   keeps values unseen by the client as siblings
//!          ◀─ Siblings values [4, 5] ───────┤
//!          ◀─ Elsewhere node n2 ────────────┘     if n1 does not own the key
//! ```
//!
//! No code outside this file knows these types; the tests show that none needs to.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Seed},
        table::Table,
        text::source::EditedText,
    },
    checkers::{
        CheckEntry, CheckResult, Checker, EndOfRun, PropertyInfo, Verdict, Witness, check_result,
        no_such_property, resolve_citations, witness,
    },
    engine::{
        api::{
            context::Ctx,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo, DecodedValue, FactDecoder},
            facts::Facts,
            operations::{Answer, Operation},
            request_kinds::RequestKind,
            signal::Signal,
        },
        observe::trace::Recording,
    },
    report::{
        charts,
        export::{history, perfetto, shiviz},
        space_time::{SpaceTimeOptions, space_time},
        timeline::{TimelineOptions, timeline},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::{
        explore::{
            breadth_first::{SearchOptions, breadth_first},
            world::{WorldModel, WorldOptions},
        },
        freeze::freeze,
    },
};
use std::ops::ControlFlow;

splitbrain::words! {
    /// A client writes a value that replaces those that it has seen.
    pub struct Put { key: u32, value: i64, seen: Vec<i64> }

    /// The current values of a register.
    pub struct Siblings { values: Vec<i64> }

    /// Another node serves this register.
    pub struct Elsewhere { node: NodeId }

    /// A node holds a value.
    pub struct Kept { key: u32, value: i64, by: NodeId, replaces: Option<i64> }
}

splitbrain::steps! {
    enum Step {
        /// A value is on disk before it is acknowledged to the client.
        ForceValue => "shelf.small",
    }
}

/// Registers that keep the values that a client has not seen as siblings.
#[derive(Clone, Debug, Serialize)]
struct SiblingStore {
    me: NodeId,
    held: Table<u32, Vec<i64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record(NodeId, u32, i64, Vec<i64>);

impl Protocol for SiblingStore {
    const NAME: &'static str = "Shelf";
    const SUMMARY: &'static str = "registers that keep what a client has not seen";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Word(Put::INFO)];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[Siblings::INFO, Elsewhere::INFO, Kept::INFO];
    type Config = ();
    type Message = ();
    type Record = Record;
    type Timer = ();
    type Step = Step;

    fn topology((): &()) -> Vec<NodeSpec> {
        ["even", "odd"].map(|name| NodeSpec::new(name, "shelf").serving_clients()).to_vec()
    }

    fn new((): &(), me: NodeId) -> Self {
        Self { me, held: Table::new() }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_, Self>) {
        let Some(Put { key, value, seen }) = ctx.custom_request(op) else {
            return ctx.reply(op, Answer::NotDone);
        };
        let node = NodeId((key % 2) as u16);
        if node != self.me {
            return ctx.reply_with(op, Answer::NotDone, &Elsewhere { node });
        }
        self.apply(ctx.force(Step::ForceValue, Record(self.me, key, value, seen)));
        let values = self.held.get(&key).cloned().unwrap_or_default();
        ctx.reply_with(op, Answer::Done, &Siblings { values });
    }

    fn apply(&mut self, record: Logged<Record>) {
        let Record(_, key, value, seen) = record.into_inner();
        let mut values = self.held.remove(&key).unwrap_or_default();
        values.retain(|held| !seen.contains(held));
        values.push(value);
        self.held.insert(key, values);
    }

    fn facts(Record(by, key, value, seen): &Record, facts: &mut Facts) {
        let (by, replaces) = (*by, seen.first().copied());
        facts.emit_custom(&Kept { key: *key, value: *value, by, replaces });
    }

    fn on_boot(&mut self, _: &mut Ctx<'_, Self>) {}
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Ctx<'_, Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Ctx<'_, Self>) {}
}

const SMALL: &str = "shelf.small";
const ENTRY: CheckEntry = CheckEntry {
    name: "SmallValues",
    properties: &[PropertyInfo {
        name: SMALL,
        demands: "no value above 9 is kept",
        exercised_by: "values",
        source: "this test",
    }],
    build: |_, _, _| Ok(Box::new(SmallValues::default())),
};

#[derive(Clone, Default)]
struct SmallValues {
    decoder: FactDecoder,
    kept: u64,
    large: Option<Signal>,
}

impl Checker for SmallValues {
    fn reset(&mut self) {
        *self = Self::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some(DecodedValue { signal, said, .. }) = self.decoder.feed(signal) else { return };
        if let Some(Kept { value, .. }) = said.decode() {
            self.kept += 1;
            self.large = self.large.or((value > 9).then_some(signal));
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let large = self.large.map(|kept| witness("a large value is kept".to_owned(), &[kept]));
        vec![check_result(SMALL, large, self.kept, String::new())]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        resolve_citations(witness, signals)?;
        if property == SMALL { Ok(()) } else { no_such_property(property) }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[SMALL]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut splitbrain::base::digest::StableHasher) {
        fold.word(self.kept);
        fold.word(u64::from(self.large.is_some()));
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.large.iter().map(|_| SMALL).collect()
    }
}

fn registry() -> Registry {
    Registry::built_in().with_protocol::<SiblingStore>().with_check(ENTRY)
}

const REQUESTS: &str = r#"Requests([
    (at: "0ms", node: "odd", ask: Put(key: 1, value: 4, seen: [])),
    (at: "10ms", client: 2, node: "odd", ask: Put(key: 1, value: 5, seen: [])),
    (at: "20ms", node: "even", ask: Put(key: 1, value: 6, seen: [4, 5])),
    (at: "30ms", node: "odd", ask: Put(key: 1, value: 70, seen: [4, 5])),
])"#;

/// Loads a scenario that runs `workload` on `SiblingStore` and expects a violation.
fn plan(workload: &str) -> Plan {
    let text = format!(
        "Scenario(title: \"words\", protocol: Shelf, network: (latency: Fixed(\"1ms\")), \
         workload: {workload}, checks: [SmallValues], expect: Violates(\"{SMALL}\"), \
         run: (for: \"1s\"))"
    );
    load_plan(&text)
}

fn load_plan(text: &str) -> Plan {
    let plan = load(&registry(), "words", &EditedText::new(text));
    plan.unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes))
}

fn run(plan: &Plan) -> Run {
    plan.runner().run(Seed(1), Recording::Full)
}

/// The expected text of the four requests, wherever they are shown.
const REQUEST_TEXT: &str = "Put key 1 value 70 seen [4, 5]";

#[test]
fn timelines_diagrams_and_charts_show_custom_requests_and_responses() {
    let run = run(&plan(REQUESTS));
    let story = timeline(&run, &TimelineOptions::default());
    let picture = space_time(&run, SpaceTimeOptions::default());
    let table = charts::latency(&run).csv;
    for (place, shown) in [("timeline", story), ("picture", picture), ("table", table)] {
        assert!(shown.contains(REQUEST_TEXT), "{place}: {shown}");
        assert!(shown.contains("failed: Elsewhere node odd"), "{place}: {shown}");
        assert!(shown.contains("returned Siblings values [4, 5]"), "{place}: {shown}");
    }
}

#[test]
fn a_witness_cites_a_custom_fact_with_its_field_names() {
    let run = run(&plan(REQUESTS));
    let Verdict::Violated(witness) = &run.judgements[0].verdict else { panic!("{run:?}") };
    let says = "reported Kept key 1 value 70 by odd replaces 4";
    assert_eq!(witness.citations[0].says, says);
}

#[test]
fn every_export_format_includes_the_field_names_of_custom_types() {
    let run = run(&plan(REQUESTS));
    assert!(shiviz(&run).contains(REQUEST_TEXT) && perfetto(&run).contains(REQUEST_TEXT));
    let lines: Vec<serde_json::Value> =
        history(&run).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let last = |kind: &str| lines.iter().rfind(|line| line["type"] == kind).unwrap();
    assert_eq!(last("invoke")["f"], "put");
    assert_eq!(last("invoke")["value"]["seen"], serde_json::json!([4, 5]));
    assert_eq!(last("fail")["answer"]["elsewhere"]["node"], 1);
    assert_eq!(last("ok")["answer"]["siblings"]["values"], serde_json::json!([70]));
}

#[test]
fn a_run_saved_as_a_scenario_keeps_its_custom_requests_and_verdicts() {
    let plan = plan(REQUESTS);
    let run = run(&plan);
    let text = freeze(&plan, &run).text();
    assert!(text.contains("ask: Put(key: 1, value: 70, seen: [4, 5])),"), "{text}");
    assert_eq!(self::run(&load_plan(&text)).judgements, run.judgements);
}

#[test]
fn explore_reports_violations_with_custom_requests_and_facts() {
    let plan =
        plan(r#"Requests([(at: "0ms", node: "odd", ask: Put(key: 1, value: 70, seen: [4, 5]))])"#);
    let model = WorldModel::new(&plan, WorldOptions::default());
    let go_on = &mut |_: &_| ControlFlow::Continue(());
    let report = breadth_first(&model, &SearchOptions::default(), go_on).report;
    let found = report.violations.first().expect("the value is too large");
    assert!(found.story.iter().any(|step| step.contains(REQUEST_TEXT)), "{:?}", found.story);
    let shows = &model.witness(&plan, found)[0].what;
    assert_eq!(shows, "odd reported Kept key 1 value 70 by odd replaces 4");
}

#[test]
fn an_unknown_custom_type_is_an_error_at_its_position() {
    let wrong = |ask: &str| {
        let text = format!(
            "Scenario(title: \"t\", protocol: Shelf, network: (latency: Fixed(\"1ms\")), \
             workload: Requests([(at: \"0ms\", ask: {ask})]), checks: [], run: (for: \"1s\"))"
        );
        let mistakes = load(&registry(), "t", &EditedText::new(&text)).err().unwrap().mistakes;
        assert_eq!(mistakes.len(), 1, "{mistakes:?}");
        (mistakes[0].span.of(&text).to_owned(), mistakes[0].message.clone())
    };
    let (at, message) = wrong("Putt(key: 1)");
    assert_eq!((at.as_str(), message.as_str()), ("Putt", "the protocol has no request `Putt`"));
    assert_eq!(wrong("Put(key: 1, value: \"a\", seen: [])").0, "\"a\"");
    assert!(wrong("Put(key: 1, seen: [])").1.contains("needs the field `value`"));
    assert!(wrong("Put(key: 1, value: 2, seen: [], more: 3)").1.contains("no field `more`"));
    assert!(wrong("Read(key: 1)").1.contains("does not support the request `Read`"));
    assert!(wrong("Siblings(values: [])").1.contains("does not support"));
}
