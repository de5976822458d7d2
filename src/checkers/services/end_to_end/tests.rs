//! Litmus tests of `EndToEnd`, and a comparison of its projection with the view stores.
//!
//! ```text
//!   facts, one per millisecond ──▶ verdict; without a violation, the recheck rejects every fact
//! ```
//!
//! Traces are varied by whole facts, because one fact spans many signals.

use super::*;
use crate::{
    base::{
        fields::Scalar,
        text::{decode::decode_named, source::SyntaxTree},
        time::Time,
    },
    checkers::{
        Verdict,
        support::litmus::{
            CheckCase, DISTURBED, HEALED, as_replay, fact, to_timed_signals, witness_message,
        },
    },
    engine::{
        events::{
            custom::{CustomType, ValueRole},
            signal::SignalKind,
        },
        sim::runner::{Catalog, StopReason},
    },
    protocols::system::mechanisms::view_store::{
        ViewEvent, ViewStore,
        tests::{fields, settings},
    },
    vocabulary::system::*,
};
use proptest::prelude::*;

/// The signals of one fact.
type Step = Vec<SignalKind>;

/// Encodes `value` as the trace events that `node` would emit for it.
fn report(node: u16, value: &impl CustomType) -> Step {
    value.say().facts(ValueRole::States).map(|part| fact(node, part)).collect()
}

fn commit(term: u32, index: u32) -> CommitId {
    CommitId { database: "db".into(), term, index }
}

/// Reports that at the end of the run, the log of `node` has entries `first..=last` of `term`.
fn log(node: u16, term: u32, first: u32, last: u32) -> Step {
    report(node, &SurvivingEntries { database: "db".into(), term, first, last })
}

/// Reports that `commit` wrote order 7 to the table `orders`.
fn write(commit: CommitId) -> Step {
    report(0, &RowCommitted { commit, table: "orders".into(), row: fields("order 7") })
}

/// Reports that an event with the fields in `text` was committed for `topic`.
fn event_on(topic: &str, id: u64, text: &str, commit: Option<CommitId>) -> Step {
    let topic = topic.into();
    let name = "Changed".into();
    let fields = fields(text);
    report(0, &EventCommitted { id, topic, name, fields, deleted: 0, at: id, commit })
}

fn event(id: u64, text: &str, commit: Option<CommitId>) -> Step {
    event_on("accounts", id, text, commit)
}

fn subscribed(consumer: &str, name: Option<&str>) -> Step {
    let consumer = consumer.into();
    let name = name.map(Into::into);
    report(2, &Subscribed { consumer, topic: "accounts".into(), name })
}

fn consumed(consumer: &str, id: u64) -> Step {
    report(2, &Consumed { consumer: consumer.into(), id })
}

/// Reports the definition of a materialized view with the storage type given in `store`.
fn view(store: &str) -> Step {
    report(2, &ViewDefined { view: "view".into(), definition: settings(store).definition() })
}

/// Reports that the materialized view returns `result` for `query`.
fn row(query: &str, result: &str) -> Step {
    report(2, &ViewRow { view: "view".into(), query: fields(query), result: fields(result) })
}

/// Flattens steps, each with a time in milliseconds, into the checker's input events.
fn signals(steps: &[(u64, Step)]) -> Vec<Signal> {
    let parts = steps.iter().flat_map(|(at, step)| step.iter().map(|part| (*at, *part)));
    to_timed_signals(&parts.collect::<Vec<_>>())
}

/// Checks `property` on a one-second run made of `steps`, each with a time in milliseconds. If it
/// finds no violation, also asserts that no single event is accepted as a counterexample.
fn run_checker(settings: &str, property: &str, steps: &[(u64, Step)]) -> CheckResult {
    let case = CheckCase { settings, ..CheckCase::of("EndToEnd") };
    let signals = signals(steps);
    let result = case.result(property, &signals);
    if !matches!(result.verdict, Verdict::Violated(_)) {
        (0..signals.len()).for_each(|index| case.assert_rejects(property, &signals, &[index]));
    }
    result
}

/// Checks `property` with default settings, on steps that happen 1 ms apart.
fn untimed(property: &str, steps: &[Step]) -> CheckResult {
    run_checker("()", property, &(1..).zip(steps.iter().cloned()).collect::<Vec<_>>())
}

fn verdict(property: &str, steps: &[Step]) -> &'static str {
    untimed(property, steps).verdict.word()
}

#[test]
fn a_write_must_be_in_the_log_with_the_highest_term() {
    let after_failover =
        |kept| [write(commit(1, 3)), log(0, 1, 1, 9), log(1, 1, 1, kept), log(1, 2, kept + 1, 5)];
    assert_eq!(verdict(WRITES_KEPT, &after_failover(3)), "holds");
    assert_eq!(
        witness_message(untimed(WRITES_KEPT, &after_failover(2))),
        "db acknowledged a row of orders (order 7) at 1ms, but the surviving log lacks it"
    );
    assert_eq!(
        verdict(WRITES_KEPT, &[write(commit(1, 3)), log(0, 1, 1, 3), log(1, 1, 1, 2)]),
        "holds"
    );
    assert_eq!(verdict(WRITES_KEPT, &[write(commit(1, 1))]), "violated");
    let replayed = write(commit(1, 1)).into_iter().map(as_replay).collect();
    assert_eq!(verdict(WRITES_KEPT, &[replayed]), "not_exercised");
}

#[test]
fn an_effect_needs_every_commit_of_its_basis() {
    let charge =
        |basis| report(1, &Exposed { name: "psp.charge".into(), fields: fields("order 7"), basis });
    let trace =
        |last| [write(commit(1, 2)), charge(vec![commit(1, 1), commit(1, 2)]), log(0, 1, 1, last)];
    assert_eq!(verdict(NO_ORPHANS, &trace(2)), "holds");
    assert_eq!(
        witness_message(untimed(NO_ORPHANS, &trace(1))),
        "psp.charge (order 7) took place at 2ms because of the write of orders (order 7), but \
         the surviving log of db lacks that commit"
    );
    assert_eq!(verdict(NO_ORPHANS, &[charge(Vec::new())]), "not_exercised");
}

#[test]
fn every_subscriber_of_an_event_must_consume_it() {
    let with =
        |mail| [event(1, "account 1", None), consumed("shop", 1), subscribed("shop", None), mail];
    assert_eq!(verdict(EVENTS_DELIVERED, &with(subscribed("mail", Some("Closed")))), "holds");
    assert_eq!(
        witness_message(untimed(EVENTS_DELIVERED, &with(subscribed("mail", Some("Changed"))))),
        "Changed (account 1) was committed for accounts at 1ms, but mail had not consumed it by 1s"
    );
}

#[test]
fn the_report_with_a_commit_decides_whether_delivery_is_required() {
    let trace = |last| {
        let reports = [None, Some(commit(1, 2))].map(|commit| event(1, "account 1", commit));
        [&reports[..], &[log(0, 1, 1, last), subscribed("shop", None)]].concat()
    };
    assert_eq!(verdict(EVENTS_DELIVERED, &trace(1)), "not_exercised");
    assert_eq!(verdict(EVENTS_DELIVERED, &trace(2)), "violated");
}

#[test]
fn a_surviving_saga_needs_a_surviving_end() {
    let began = SagaBegan {
        id: 4,
        name: "checkout".into(),
        fields: fields("order 7"),
        commit: commit(1, 2),
    };
    let ended = SagaFinished { id: 4, commit: commit(1, 3) };
    let trace = |last| [report(0, &began), report(0, &ended), log(0, 1, 1, last)];
    assert_eq!(
        [1, 2, 3].map(|last| verdict(SAGAS_END, &trace(last))),
        ["not_exercised", "violated", "holds"]
    );
}

#[test]
fn work_is_checked_only_after_its_grace_period_and_within_is_a_deadline() {
    let delivery = |settings, faults: &[(u64, Step)], committed, consumed_at: Option<u64>| {
        let mut steps = [faults, &[(committed, event(1, "account 1", None))]].concat();
        steps.extend(consumed_at.map(|at| (at, consumed("shop", 1))));
        steps.push((1000, subscribed("shop", None)));
        steps.sort_by_key(|(at, _)| *at);
        let result = run_checker(settings, EVENTS_DELIVERED, &steps);
        result.failure_kind().unwrap_or(result.verdict.word()).to_owned()
    };
    let within = r#"(within: "100ms")"#;
    let faults = [(0, vec![DISTURBED]), (800, vec![HEALED])];
    assert_eq!(delivery("()", &[], 500, None), "never completed");
    assert_eq!(delivery("()", &[], 501, None), "not_exercised");
    assert_eq!(delivery("()", &faults, 900, None), "never completed");
    assert_eq!(delivery("()", &faults[..1], 1, None), "not_exercised");
    assert_eq!(delivery(within, &[], 1, Some(101)), "holds");
    assert_eq!(delivery(within, &[], 1, Some(102)), "completed late");
    assert_eq!(delivery(within, &faults, 1, Some(900)), "holds");
    assert_eq!(delivery(r#"(within: "201ms")"#, &faults, 1, None), "not_exercised");
}

#[test]
fn liveness_is_unknown_in_a_truncated_run() {
    let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("EndToEnd") };
    let trace = signals(&[(1, event(1, "account 1", None)), (2, subscribed("shop", None))]);
    assert_eq!(case.result(EVENTS_DELIVERED, &trace).verdict.word(), "unknown");
}

#[test]
fn a_view_has_exactly_the_rows_of_the_surviving_events() {
    let result = |rows: &[Step]| {
        let events = [1, 2]
            .map(|id| event(id.into(), &format!("account 1 version {id}"), Some(commit(1, id))));
        untimed(VIEWS_MATCH, &[&events[..], &[log(0, 1, 1, 1), view("KeyValue")], rows].concat())
    };
    let correct = row("account 1", "version 1 account 1");
    assert_eq!(result(std::slice::from_ref(&correct)).verdict, Verdict::Holds);
    assert_eq!(result(&[]).failure_kind(), Some("missing row"));
    assert_eq!(result(&[correct, row("account 2", "account 2")]).failure_kind(), Some("extra row"));
    assert_eq!(
        witness_message(result(&[row("account 1", "account 1 version 2")])),
        "at the end of the run, the view view returns (version 2) for the query \
         (account 1), but replaying the committed events gives (version 1)"
    );
}

#[test]
fn an_event_in_flight_exempts_only_the_rows_that_it_can_change() {
    let empty_view = |store, recent: &[Step]| {
        let recent = recent.iter().cloned().chain([view(store)]).map(|step| (999, step));
        let steps = [(1, event(1, "account 1 owner 3", None))].into_iter().chain(recent);
        run_checker("()", VIEWS_MATCH, &steps.collect::<Vec<_>>()).verdict.word()
    };
    let same_key = || event(2, "account 1", None);
    assert_eq!(empty_view("KeyValue", &[same_key()]), "not_exercised");
    assert_eq!(empty_view("KeyValue", &[same_key(), consumed("view", 2)]), "violated");
    assert_eq!(empty_view("KeyValue", &[event(2, "account 2", None)]), "violated");
    assert_eq!(empty_view(r#"KeyValue, rebuild_at: "900ms""#, &[]), "not_exercised");
    assert_eq!(empty_view(r#"KeyValue, rebuild_at: "100ms""#, &[]), "violated");
    assert_eq!(empty_view(JOINING, &[event_on("owners", 2, "owner 3", None)]), "not_exercised");
    assert_eq!(empty_view(JOINING, &[event_on("owners", 2, "owner 4", None)]), "violated");
}

#[test]
fn the_only_setting_selects_properties_and_rejects_unknown_ones() {
    let settings = r#"(only: ["sagas_end", "end_to_end.writes_kept"])"#;
    let results = CheckCase { settings, ..CheckCase::of("EndToEnd") }.results(&[]);
    assert_eq!(
        results.iter().map(|result| result.property).collect::<Vec<_>>(),
        [WRITES_KEPT, SAGAS_END]
    );
    let error_at = |text: &'static str| {
        let named = decode_named(text, &SyntaxTree::parse(text).unwrap().root).unwrap();
        let errors = (ENTRY.build)(text, &named, &Catalog::named(&["c"]).into()).err().unwrap();
        errors[0].span.of(text)
    };
    assert_eq!(error_at(r#"EndToEnd(only: ["sagas_end", "write_kept"])"#), r#""write_kept""#);
    assert!(error_at("EndToEnd(only: [])").starts_with('['));
}

const JOINING: &str = r#"Document, join: (topic: "owners", on: "owner")"#;
const STORES: [&str; 7] = [
    "KeyValue",
    "Document",
    JOINING,
    r#"WideColumn, sum: "amount""#,
    r#"Search, index: "note""#,
    r#"TimeSeries, window: "3ms", sum: "amount""#,
    r#"Graph, edge_to: "owner""#,
];

/// Generates events over few keys, versions and times, each of which may lack a field.
fn any_events() -> impl Strategy<Value = Vec<ViewEvent>> {
    let numbers = prop::array::uniform4(0..4_i64);
    let note = prop::sample::select(vec!["red", "Red+shoe", "blue,shoe+shoe", "-", "7"]);
    let one = (numbers, note, 0..12_usize, 0..4_u8, 0..5_u8, 0..8_u64);
    prop::collection::vec(one, 0..16).prop_map(|events| {
        let events = (1..).zip(events).map(|(id, (numbers, note, omitted, topic, kind, at))| {
            let names = ["account", "owner", "version", "amount", "note"];
            let mut all = fields(&format!("note {note}"));
            names
                .iter()
                .zip(numbers)
                .for_each(|(name, number)| all.set((*name).into(), Scalar::Int(number)));
            names.get(omitted).into_iter().for_each(|name| all.remove((*name).into()));
            ViewEvent {
                id,
                topic: if topic == 0 { "owners" } else { "accounts" }.into(),
                partition: (numbers[0] % 2) as u16,
                name: "Changed".into(),
                fields: all,
                is_delete: kind == 0,
                at: Time::from_millis(at),
            }
        });
        events.collect()
    })
}

/// Generates events, and an order of delivery in which some of them repeat.
fn any_delivery() -> impl Strategy<Value = (Vec<ViewEvent>, Vec<ViewEvent>)> {
    any_events().prop_flat_map(|events| {
        let repeated = [&events[..], &events[events.len() / 2..]].concat();
        (Just(events), Just(repeated).prop_shuffle())
    })
}

/// Applies the `delivered` events to a materialized view, and returns the checker's verdict on
/// whether its rows match the `committed` events.
fn projected(store: &str, committed: &[ViewEvent], delivered: &[ViewEvent]) -> Verdict {
    let settings = settings(store);
    let mut contents = ViewStore::new(&settings);
    for event in delivered.iter().filter(|event| settings.topics().contains(&event.topic)) {
        if contents.accepts(&settings, event) {
            contents.apply(&settings, event);
        }
        if event.id % 3 == 0 {
            contents.refresh();
        }
    }
    let events = committed.iter().cloned().map(
        |ViewEvent { id, topic, name, fields, is_delete, at, .. }| {
            let deleted = is_delete.into();
            let at = at.as_nanos();
            report(0, &EventCommitted { id, topic, name, fields, deleted, at, commit: None })
        },
    );
    let rows = contents.rows(&settings).into_iter();
    let rows =
        rows.map(|(query, result)| report(2, &ViewRow { view: "view".into(), query, result }));
    let steps: Vec<_> = events.chain([view(store)]).chain(rows).map(|step| (1, step)).collect();
    CheckCase::of("EndToEnd").result(VIEWS_MATCH, &signals(&steps)).verdict
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(128))]
    #[test]
    fn every_store_equals_its_projection_however_events_are_shuffled_and_repeated(
        (committed, delivered) in any_delivery(),
    ) {
        for store in STORES {
            let verdict = projected(store, &committed, &delivered);
            prop_assert!(!matches!(verdict, Verdict::Violated(_)), "{store}: {verdict:?}");
        }
    }
}

#[test]
fn every_unsafe_store_setting_makes_some_delivery_differ_from_the_projection() {
    use proptest::{strategy::ValueTree as _, test_runner::TestRunner};
    let mut runner = TestRunner::deterministic();
    let draw = |_| any_delivery().new_tree(&mut runner).unwrap().current();
    let deliveries: Vec<_> = (0..64).map(draw).collect();
    for store in [
        "KeyValue, ordering: Arrival",
        "KeyValue, ordering: VersionWithoutTombstones",
        r#"Document, join: (topic: "owners", on: "owner", resolve: OnWrite)"#,
        "WideColumn, on_collision: Overwrite",
        r#"Search, index: "note", ordering: Arrival"#,
        r#"TimeSeries, window: "3ms", allowed_lateness: "1ms""#,
        "TimeSeries, on_duplicate: Count",
        r#"Graph, edge_to: "owner", on_missing_vertex: DropEdge"#,
    ] {
        let mut verdicts =
            deliveries.iter().map(|(all, delivered)| projected(store, all, delivered));
        assert!(verdicts.any(|verdict| matches!(verdict, Verdict::Violated(_))), "{store}");
    }
}
