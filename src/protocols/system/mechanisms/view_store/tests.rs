//! Tests of each store's query, and of the failure that is typical of it.
//!
//! ```text
//!   settings ──▶ View ──feed(events)──▶ query("account 1") ──▶ "account 1, version 2"
//! ```
//!
//! The tests of `EndToEnd` compare all stores with an independent projection.

use super::*;
use crate::{
    base::text::{decode::decode_all, source::Span},
    engine::api::random::NodeRng,
};
use std::collections::BTreeSet;

/// Parses space-separated name and value pairs, such as `account 1 note red+shoe`. A `+` in a
/// string value stands for a space.
pub(crate) fn fields(text: &str) -> Fields {
    let words: Vec<_> = text.split_whitespace().collect();
    let value = |word: &str| {
        word.parse()
            .map_or_else(|_| Scalar::Text(Symbol::new(&word.replace('+', " "))), Scalar::Int)
    };
    words.chunks(2).map(|pair| (Symbol::new(pair[0]), value(pair[1]))).collect()
}

/// Returns the settings of a materialized view over the topic `accounts`, keyed by `account`, with
/// the storage type given as RON in `store`.
pub(crate) fn settings(store: &str) -> ViewSettings {
    let text = format!(r#"(from: "accounts", key: "account", store: {store})"#);
    decode_all(&text, Span { start: 0, end: text.len() }).unwrap()
}

/// Creates an event with the fields in `text` and a commit time of `id * 100` ms.
fn event(id: u64, text: &str) -> ViewEvent {
    ViewEvent {
        id,
        topic: "accounts".into(),
        partition: 0,
        name: "Changed".into(),
        fields: fields(text),
        is_delete: false,
        at: Time::from_millis(100 * id),
    }
}

fn delete(id: u64, text: &str) -> ViewEvent {
    ViewEvent { is_delete: true, ..event(id, text) }
}

struct View(ViewSettings, ViewStore);

impl View {
    /// Creates a materialized view with the given storage type, and applies `events` to it.
    fn of(store: &str, events: &[ViewEvent]) -> Self {
        let settings = settings(store);
        assert_eq!(settings.problems(), []);
        let mut view = Self(settings.clone(), ViewStore::new(&settings));
        view.feed(events);
        view
    }

    fn feed(&mut self, events: &[ViewEvent]) {
        for event in events {
            if self.1.accepts(&self.0, event) {
                self.1.apply(&self.0, event);
            }
        }
    }

    fn query(&self, query: &str) -> String {
        self.1.query(&self.0, &fields(query)).map_or("not found".into(), |found| found.to_string())
    }
}

#[test]
fn a_stale_event_wins_only_in_arrival_order() {
    let events = [event(2, "account 1 version 2"), event(1, "account 1 version 1")];
    let ask = |store| View::of(store, &events).query("account 1");
    assert_eq!(ask("KeyValue"), "account 1, version 2");
    assert_eq!(ask("KeyValue, ordering: Arrival"), "account 1, version 1");
}

#[test]
fn a_deleted_key_returns_only_without_tombstones() {
    let events = [delete(2, "account 1 version 2"), event(1, "account 1 version 1")];
    let ask = |store| View::of(store, &events).query("account 1");
    assert_eq!(ask("KeyValue"), "not found");
    assert_eq!(ask("KeyValue, ordering: VersionWithoutTombstones"), "account 1, version 1");
}

#[test]
fn a_join_on_write_misses_a_later_change() {
    let owner = |id, text| ViewEvent { topic: "owners".into(), ..event(id, text) };
    let events = [
        owner(1, "owner 3 tier basic"),
        event(2, "account 1 owner 3"),
        owner(3, "owner 3 tier gold"),
    ];
    let ask = |resolve: &str| {
        let store = format!(r#"Document, join: (topic: "owners", on: "owner"{resolve})"#);
        View::of(&store, &events).query("account 1")
    };
    assert_eq!(ask(""), "account 1, owner 3, owners.owner 3, owners.tier gold");
    assert_eq!(ask(", resolve: OnWrite"), "account 1, owner 3, owners.owner 3, owners.tier basic");
}

#[test]
fn a_range_scan_loses_rows_whose_clustering_values_collide() {
    let rows =
        ["1 day 1 amount 1", "1 day 2 amount 2", "1 day 2 amount 4", "1 day 3 amount 8", "2 day 2"];
    let events: Vec<_> =
        (1..).zip(rows).map(|(id, row)| event(id, &format!("account {row}"))).collect();
    let store = r#"WideColumn, cluster_by: "day", sum: "amount""#;
    let view = View::of(store, &events);
    let query = "account 1 range_start 2 range_end 2";
    assert_eq!(view.query(query), "account 1, day 2, amount 4, count 2, total 6");
    assert_eq!(view.query("account 1"), "account 1, day 3, amount 8, count 4, total 15");
    assert_eq!(view.query("account 1 range_start 3 range_end 2"), "not found");
    let overwriting = View::of(&format!("{store}, on_collision: Overwrite"), &events);
    assert_eq!(overwriting.query(query), "account 1, day 2, amount 4, count 1, total 4");
    assert_eq!(overwriting.query("account 1"), "account 1, day 3, amount 8, count 3, total 13");
}

#[test]
fn a_search_sees_changes_only_after_a_refresh() {
    let events = [event(1, "account 1 note Red+shoe"), event(2, "account 2 note red+hat")];
    let mut view = View::of(r#"Search, index: "note""#, &events);
    assert_eq!(view.query("note red"), "not found");
    view.1.refresh();
    view.feed(&[event(3, "account 1 note blue+hat"), event(4, "account 1 note blue+shoe")]);
    assert_eq!([view.query("note red"), view.query("note shoe+red")], ["hits 2", "hits 1"]);
    view.1.refresh();
    assert_eq!([view.query("note red"), view.query("note hat")], ["hits 1", "hits 1"]);
    assert_eq!(view.query("note red account 1"), "not found");
}

#[test]
fn a_window_drops_late_events_and_counts_duplicates_only_if_configured() {
    let deposit = |id| event(id, "account 1 amount 5");
    let view = |rest: &str| {
        View::of(&format!(r#"TimeSeries, sum: "amount"{rest}"#), &[1, 1, 15, 2].map(deposit))
    };
    assert_eq!(view("").query("account 1"), "window 1, count 1, total 5");
    let first_window = |rest| view(rest).query("account 1 window 0");
    assert_eq!(first_window(""), "window 0, count 2, total 10");
    assert_eq!(first_window(r#", allowed_lateness: "501ms""#), "window 0, count 2, total 10");
    assert_eq!(first_window(r#", allowed_lateness: "500ms""#), "window 0, count 1, total 5");
    assert_eq!(first_window(", on_duplicate: Count"), "window 0, count 3, total 15");
}

#[test]
fn a_traversal_follows_two_edges_unless_one_overtook_its_vertex() {
    let rows =
        ["account 2", "account 1 to 2", "account 2 to 3", "account 3 to 4", "account 2 to 1"];
    let events: Vec<_> = (1..).zip(rows).map(|(id, row)| event(id, row)).collect();
    let mut view = View::of(r#"Graph, edge_to: "to""#, &events);
    assert_eq!(view.query("account 1"), "neighbors 1, reachable 2");
    assert_eq!(view.query("account 1 target 3"), "hops 2");
    assert_eq!(view.query("account 1 target 4"), "not found");
    view.feed(&[delete(9, "account 1 to 2"), events[1].clone()]);
    assert_eq!(view.query("account 1"), "not found");
    let dropping = View::of(r#"Graph, edge_to: "to", on_missing_vertex: DropEdge"#, &events);
    assert_eq!(dropping.query("account 1"), "neighbors 1, reachable 1");
}

#[test]
fn a_cleared_partition_loses_its_data_and_accepts_its_events_again() {
    let kept = event(1, "account 1 version 1 to 2");
    let cleared = ViewEvent { partition: 1, ..event(2, "account 2 version 1 to 1") };
    let stores = ["KeyValue", "Document", "WideColumn", "TimeSeries"];
    for store in stores.into_iter().chain([r#"Search, index: "to""#, r#"Graph, edge_to: "to""#]) {
        let rows = |view: &View| view.1.rows(&view.0);
        let mut view = View::of(store, &[kept.clone(), cleared.clone()]);
        view.1.refresh();
        let before = rows(&view);
        view.1.clear_partition(&view.0, "accounts".into(), 1);
        assert_eq!(rows(&view), rows(&View::of(store, std::slice::from_ref(&kept))), "{store}");
        assert_ne!(rows(&view), before, "{store}");
        view.feed(std::slice::from_ref(&cleared));
        assert_eq!(rows(&view), before, "{store}");
    }
}

#[test]
fn missing_misplaced_and_invalid_settings_are_problems() {
    let problems = |store| settings(store).problems();
    let misplaced =
        "a `KeyValue` store has no `sum`; remove it, or use `WideColumn` or `TimeSeries`";
    assert_eq!(problems(r#"KeyValue, sum: "amount""#), [("sum", misplaced.to_owned())]);
    assert_eq!(problems("Search")[0].0, "store");
    assert_eq!(problems(r#"Graph, edge_to: "account""#)[0].0, "edge_to");
    assert_eq!(problems(r#"TimeSeries, window: "0s""#)[0].0, "window");
    assert_eq!(problems(r#"Document, join: (topic: "accounts", on: "to")"#)[0].0, "join");
}

#[test]
fn the_traversal_of_a_hub_follows_added_and_deleted_edges() {
    let mut view = View::of(r#"Graph, edge_to: "to""#, &[]);
    let mut edges = BTreeSet::<(u64, u64)>::new();
    let mut random = NodeRng::new(1);
    for id in 1..600 {
        let from = random.below(3);
        let to = random.below(60);
        let text = format!("account {from} to {to}");
        if random.below(5) == 0 {
            edges.remove(&(from, to));
            view.feed(&[delete(id, &text)]);
        } else {
            edges.insert((from, to));
            view.feed(&[event(id, &text)]);
        }
        let neighbors = |from: u64| edges.range((from, 0)..(from + 1, 0)).map(|(_, to)| *to);
        let ends = neighbors(0).flat_map(|to| neighbors(to).chain([to]));
        let reachable: BTreeSet<u64> = ends.filter(|end| *end != 0).collect();
        let expected = match neighbors(0).count() {
            0 => "not found".to_owned(),
            count => format!("neighbors {count}, reachable {}", reachable.len()),
        };
        assert_eq!(
            view.query("account 0"),
            expected,
            "the query must return the expected row after event {id}"
        );
    }
    assert!(
        edges.range(..(1, 0)).count() > graph::HUB_DEGREE_MIN,
        "vertex 0 must have more than `HUB_DEGREE_MIN` edges"
    );
}

#[test]
fn a_search_for_several_words_counts_the_documents_that_share_a_text() {
    let notes = ["red+shoe", "red+shoe", "shoe+red", "red+shoe", "red+hat", "blue+shoe"];
    let note = |(id, note)| event(id, &format!("account {id} note {note}"));
    let events: Vec<_> = (1..).zip(notes).map(note).collect();
    let mut view = View::of(r#"Search, index: "note""#, &events);
    view.1.refresh();
    assert_eq!(view.query("note red+shoe"), "hits 4");
    view.feed(&[event(7, "account 5 note red+shoe"), delete(8, "account 3")]);
    view.feed(&[event(9, "account 9 note red+shoe")]);
    view.1.refresh();
    assert_eq!(view.query("note red+shoe"), "hits 5");
}
