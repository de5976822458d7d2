//! The violation chart shows the data that explain each kind of failure.
//!
//! ```text
//!   scenario ──run──▶ violation.csv ──▶ lanes and curves = the trace, or the checker's own count
//! ```

use super::sequences::{record, text_of};
use splitbrain::{
    engine::observe::trace::TraceKind,
    report::{
        charts,
        page::{PageOptions, page},
    },
    scenario::run::Run,
};

/// A bar, a marker or a point of a curve. Times are in nanoseconds.
#[derive(Debug)]
struct Row {
    lane: String,
    since: u64,
    until: Option<u64>,
    value: String,
}

struct RenderedChart {
    run: Run,
    rows: Vec<Row>,
    svg: String,
}

/// Runs one seed, and returns the chart that illustrates its violation, if it has one.
fn chart_of(scenario: &str, seed: u64) -> Option<RenderedChart> {
    chart_of_text(&text_of(scenario), seed)
}

fn chart_of_text(text: &str, seed: u64) -> Option<RenderedChart> {
    let (run, plan) = record(text, seed);
    let (_, chart) = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "violation")?;
    let row = |line: &str| {
        let mut is_quoted = false;
        let cells = line.split(|symbol| {
            is_quoted ^= symbol == '"';
            symbol == ',' && !is_quoted
        });
        let cells: Vec<&str> = cells.map(|cell| cell.trim_matches('"')).collect();
        let (since, until) =
            (cells[1].parse().expect("the text is a valid time"), cells[2].parse().ok());
        Row { lane: cells[0].to_owned(), since, until, value: cells[3].to_owned() }
    };
    Some(RenderedChart { run, rows: chart.csv.lines().skip(1).map(row).collect(), svg: chart.svg })
}

fn render_chart(scenario: &str) -> RenderedChart {
    chart_of(scenario, 1).expect("the run violates a property")
}

impl RenderedChart {
    /// Returns the CSV rows of the chart's swimlane `name`, which must exist.
    fn lane(&self, name: &str) -> Vec<&Row> {
        let rows: Vec<&Row> = self.rows.iter().filter(|row| row.lane == name).collect();
        assert!(!rows.is_empty(), "no lane {name} in {:?}", self.rows);
        rows
    }

    fn values(&self, lane: &str) -> Vec<&str> {
        self.lane(lane).iter().map(|row| row.value.as_str()).collect()
    }

    fn find(&self, lane: &str, value: &str) -> &Row {
        let row = self.lane(lane).into_iter().find(|row| row.value == value);
        row.unwrap_or_else(|| panic!("no `{value}` in {:?}", self.values(lane)))
    }

    /// Returns the x and y coordinates of a text label in the SVG.
    fn position(&self, text: &str) -> Option<[f64; 2]> {
        let document = roxmltree::Document::parse(&self.svg).expect("the SVG is well-formed");
        let mut texts = document.descendants().filter(|node| node.has_tag_name("text"));
        let found = texts.find(|node| node.text() == Some(text))?;
        Some([found.attribute("x")?.parse().ok()?, found.attribute("y")?.parse().ok()?])
    }

    fn shows(&self, text: &str) -> bool {
        self.position(text).is_some()
    }

    /// Returns the values of the time series `name`, from the time `since` on.
    fn curve(&self, name: &str, since: u64) -> Vec<u64> {
        let points = self.lane(name).into_iter().filter(|row| row.since >= since);
        points.map(|row| row.value.parse().expect("the text is a valid count")).collect()
    }
}

const MS: u64 = 1_000_000;

#[test]
fn a_run_without_a_violation_has_no_violation_chart() {
    assert!(chart_of("two_phase_commit/happy_path", 1).is_none());
}

#[test]
fn the_chart_shows_lease_expiry_during_a_pause_and_the_stale_write_after_it() {
    let chart = render_chart("locking/a_paused_holder_writes_late");
    let pause = chart.find("faults", "w1 paused for 600ms");
    assert_eq!((pause.since, pause.until), (20 * MS, Some(620 * MS)));
    let expiry = chart.run.entries.iter().find(|entry| {
        entry.kind == TraceKind::Timer && chart.run.catalog.endpoint(entry.who) == "locks"
    });
    let first = chart.find("w1", "holds the lease, token 1");
    assert_eq!(first.until, expiry.map(|entry| entry.at.as_nanos()));
    let second = chart.find("w2", "holds the lease, token 2");
    let timely = chart.find("w2", "writes with token 2");
    let late = chart.find("w1", "writes with token 1, after its lease ended");
    assert!(first.until < Some(second.since) && timely.since < late.since);
    assert_eq!(chart.values("key 0 at store"), ["value 100", "value 80", "value 90"]);
}

#[test]
fn the_chart_shows_deleted_values_reappearing() {
    let cart = render_chart("multi_master/an_emptied_cart_is_full_again");
    assert_eq!(cart.values("key 0 at m1"), ["value 1", "values 1, 2", "deleted", "values 1, 2, 3"]);
    let names = render_chart("soft_delete/a_name_is_taken_twice");
    assert_eq!(names.values("key 1 at server"), ["live, value 7", "deleted", "live, value 7"]);
    assert_eq!(names.find("key 2 at server", "live, value 7").until, None);
}

#[test]
fn the_migration_chart_shows_the_phase_in_which_a_delayed_copy_arrives() {
    let chart = render_chart("migration/a_copy_brings_a_deleted_row_back");
    assert_eq!(chart.values("key 1 at new"), ["value 7", "deleted", "value 7"]);
    let returned = chart.lane("key 1 at new")[2].since;
    let backfill = chart.find("phase of table 0", "backfill");
    assert!(backfill.since < returned && Some(returned) < backfill.until);
    assert_eq!(chart.values("faults"), ["Copy message (mover -> new) delayed: arrives after 61ms"]);
    assert!(chart.lane("faults")[0].until.is_some_and(|at| at.abs_diff(returned) < 2 * MS));
    assert!(chart.shows("deleted value returns"));
}

#[test]
fn the_event_sourcing_chart_shows_the_running_balance() {
    let chart = render_chart("event_sourcing/two_withdrawals_at_once");
    let last = ["balance 2.00 (version 3)", "balance -6.00 (version 4)"];
    assert_eq!(chart.values("account 1 at store")[2..], last);
}

#[test]
#[ignore = "slow"]
fn the_chart_marks_as_many_lost_writes_as_the_checker_reports() {
    for (scenario, property, lane) in [
        (
            "wal/an_asynchronous_standby_loses_the_lag",
            "takeover.acknowledged",
            "acknowledged writes",
        ),
        ("backup_restore/recent_transfers_are_lost", "data_loss", "committed transfers"),
    ] {
        for seed in 1..=2 {
            let chart = chart_of(scenario, seed).expect("writes are lost");
            let lost = chart.values(&format!("{lane} lost"));
            let markers = lost.iter().filter(|label| label.is_empty()).count();
            let result = chart.run.judgements.iter().find(|result| result.property == property);
            let note = &result.expect("the property is checked").note;
            assert!(note.split(' ').any(|word| word == markers.to_string()), "{markers}: {note}");
            assert!(lost.last().is_some_and(|label| label.starts_with(&format!("{markers} "))));
        }
    }
}

#[test]
fn the_data_sync_chart_has_one_lag_curve_per_copy() {
    let chart = render_chart("data_sync/each_at_its_own_pace");
    let peak = |copy| chart.curve(copy, 0).into_iter().max().expect("the curve has points");
    assert!(peak("analytics") > 3 * peak("search").max(peak("feed")));
    assert!(
        chart.curve("analytics", 700 * MS).contains(&0),
        "the lag of `analytics` must return to zero"
    );
    assert!(chart.shows("copy_lag violated (the limit of 20ms is exceeded)"));
}

#[test]
#[ignore = "slow"]
fn the_retry_storm_chart_shows_a_growing_queue_and_zero_goodput() {
    let chart = render_chart("retry_storm/the_outage_ends_and_the_storm_stays");
    let sum = |name| chart.curve(name, 5_000 * MS).into_iter().sum::<u64>();
    assert_eq!(sum("successful responses (goodput)"), 0);
    assert!(sum("attempts at the server, with retries") > 3 * sum("client requests"));
    // The server handles one request in 10 ms, and has been busy since its restart at 3.5 s.
    let last = *chart.lane("server").last().expect("the server's lane has rows");
    let arrivals = chart.run.entries.iter().filter(|entry| {
        entry.kind == TraceKind::Deliver
            && chart.run.catalog.endpoint(entry.who) == "server"
            && (3_500 * MS..=last.since).contains(&entry.at.as_nanos())
    });
    let expected = arrivals.count() as u64 - (last.since - 3_500 * MS) / (10 * MS);
    let length: u64 = last.value.parse().expect("the text is a valid count");
    assert!(length > 500 && length.abs_diff(expected) <= 5, "{length}, {expected}");
}

#[test]
#[ignore = "slow"]
fn the_chart_draws_unpublished_events_and_stuck_sagas_as_open_ended_bars() {
    let outbox = render_chart("outbox/dual_write_database_first");
    assert_eq!(outbox.find("event 4", "never published").until, None);
    assert!(outbox.rows.iter().any(|row| row.value == "published at broker"));
    let sagas = render_chart("saga_choreography/textbook_subscription_table");
    let stuck = sagas.find("saga 1", "never ended: inventory did not complete");
    let last = *sagas.lane("saga 1").last().expect("the saga's lane has rows");
    assert!(last.value.starts_with("last message, inventory -> broker: Publish((saga 1, Failed("));
    assert_eq!((stuck.since, stuck.until), (last.since, None));
    assert!(sagas.values("saga 1").contains(&"payment completed"));
}

#[test]
#[ignore = "slow"]
fn the_cdc_chart_shows_the_connector_crash_and_the_stale_replica() {
    let chart = render_chart("cdc/offset_stored_before_publish");
    assert_eq!(chart.values("faults"), ["connector down for 50ms"]);
    assert_eq!(chart.values("key 1 at source"), ["value -2", "value 7"]);
    assert_eq!(chart.values("key 1 at replica"), ["value -2", "stale: value -2"]);
    assert_eq!(chart.lane("key 1 at replica")[1].since, chart.lane("key 1 at source")[1].since);
    assert!(chart.shows("copy.complete violated (still missing at the end of the run)"));
    assert_eq!(
        render_chart("cdc/polling_misses_late_commits").values("key 1 at any copy"),
        ["never stored"]
    );
}

#[test]
fn the_chart_header_has_the_scenario_title_and_only_used_legend_entries() {
    let chart = render_chart("event_sourcing/two_withdrawals_at_once");
    assert!(chart.shows(&chart.run.title) && chart.shows("overdrawn"));
    assert!(!chart.shows("fault") && !chart.shows("failed request"));
    assert!(chart.svg.contains("After a version conflict"));
}

#[test]
#[ignore = "slow"]
fn chart_rows_and_stacked_labels_are_ordered_top_down_by_time() {
    let relay = render_chart("relay/disks_that_forget");
    let accepted = relay.rows.iter().filter(|row| row.value == "accepted at producer");
    let starts: Vec<u64> = accepted.map(|row| row.since).collect();
    assert!(starts.len() == 5 && starts.is_sorted(), "{starts:?}");
    let outbox = render_chart("outbox/dual_write_database_first");
    let [first, second] = ["committed at orders", "published at broker"]
        .map(|label| outbox.position(label).expect("the chart has the label"));
    assert!(first[0] < second[0] && first[1] < second[1]);
    assert!(outbox.svg.contains("0.128s is the time of the replay after a restart"));
}

#[test]
#[ignore = "slow"]
fn the_chart_names_the_nodes_that_served_a_stale_read() {
    let quorum = render_chart("quorum/partial_quorums_are_stale");
    quorum.find("client1", "read key 10: c2 returns 16 (r3 had 16)");
    render_chart("services/a_lost_invalidation").find("client1", "read key 0: gateway returns 0");
    let view = render_chart("cqrs/a_view_is_behind_its_reader");
    let answer = view.find("cache", "answers as of event 1");
    assert_eq!(view.find("log at cache", "up to event 1").since, answer.since);
}

#[test]
fn the_double_charge_chart_shows_the_retry_after_the_crash() {
    let chart = render_chart("idempotency_key/key_after_the_charge");
    let down = chart.find("faults", "server1 down for 50ms");
    assert!(chart.find("server1", "receives Front.Request from front1").since < down.since);
    assert!(
        down.until < Some(chart.find("server1", "receives Front.Request from front1 again").since)
    );
    assert!(chart.values("client1")[0].ends_with("front1 returns receipt 2"));
}

#[test]
#[ignore = "slow"]
fn the_restore_chart_marks_the_end_of_the_backup_and_its_axis_covers_the_data() {
    let chart = render_chart("backup_restore/recent_transfers_are_lost");
    let end = chart.find("backup", "the restored backup ends here").since;
    // The vault starts the restored backup at 441 ms, and has both snapshots at 479 ms.
    assert!((441 * MS..479 * MS).contains(&end), "{end}");
    assert!(chart.values("s2").contains(&"140") && chart.shows("150"));
}

#[test]
#[ignore = "slow"]
fn the_dirty_read_chart_shows_two_stock_decrements_and_one_increment() {
    let chart = render_chart("saga_orchestration/dirty_read");
    let points = chart.lane("free stock of item 0");
    let change = |pair: &[&Row]| {
        let [before, after] = [pair[0], pair[1]]
            .map(|row| row.value.parse::<i64>().expect("the text is a valid level"));
        (55 * MS..68 * MS).contains(&pair[1].since).then_some(after - before)
    };
    assert_eq!(points.windows(2).filter_map(change).collect::<Vec<_>>(), [-1, -1, 1]);
}

#[test]
#[ignore = "slow"]
fn a_deadlock_is_drawn_as_its_cycle_and_a_mere_wait_is_not() {
    let cycle = |scenario| {
        let (run, plan) = record(&text_of(scenario), 1);
        let (_, chart) =
            charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "deadlock")?;
        assert!(page(&run, &plan, &PageOptions::default()).contains("<title>Deadlock: "));
        Some(chart)
    };
    let store = cycle("locking/two_wait_for_each_other").expect("the transfers deadlock");
    assert!(store.title.starts_with("Deadlock: t1 waits for t2 waits for t1"), "{}", store.title);
    assert!(
        store.csv.contains("key 2, which t2 holds") && store.csv.contains("key 0, which t1 holds")
    );
    let system = cycle("system/opposite_transfers").expect("the transfers deadlock");
    assert!(system.csv.contains("WHERE id = 2, and waited for a lock of #2"), "{}", system.csv);
    assert_eq!(
        system.svg.matches("failed: 40P01").count(),
        1,
        "exactly one transaction must be the deadlock victim"
    );
    assert_eq!(cycle("system/opposite_transfers_repaired"), None);
    assert_eq!(cycle("locking/locks_in_no_order_repaired"), None);
}

#[test]
fn the_raft_chart_shows_the_conflicting_terms_and_the_commit_of_an_entry() {
    let shown = render_chart("raft/figure_8");
    assert_eq!(shown.values("entry 2 at n0"), ["term 1"]);
    assert_eq!(shown.values("entry 2 at n4"), ["term 2"]);
    let commit = shown.find("n0", "committed entry 2 (term 1)").since;
    assert!(shown.find("n0", "elected in term 3").since < commit);
    assert!(
        shown.find("n4", "elected in term 2").since <= shown.find("entry 2 at n4", "term 2").since
    );
}

#[test]
fn a_read_is_labelled_with_each_replica_that_it_reached_and_its_value() {
    let text = r#"Scenario(
            title: "A read returns the new value, and a later read the old one",
            protocol: Quorum(n: 3, r: Quorum, w: Quorum),
            network: (latency: Uniform("1ms", "3ms"), labels: [(label: "Store", latency: Uniform("1ms", "60ms"))]),
            workload: Registers(clients: 3, writers: 1, think: "1ms", keys: 1, until: "400ms"),
            checks: [Linearizable],
            run: (for: "1s"),
        )"#;
    let chart = chart_of_text(text, 1).expect("the reads are inverted");
    let new = chart.find("client2", "read key 0: r3 returns 4 (r2 had 3, r3 had 4)");
    let old = chart.find("client2", "read key 0: r1 returns 3 (r1 had 3, r2 had 3)");
    assert!(new.until < Some(old.since));
}

#[test]
#[ignore = "slow"]
fn the_chart_of_a_sloppy_quorum_names_the_fallback_replicas_and_omits_bystanders() {
    let chart = render_chart("quorum/sloppy_quorum_is_stale");
    chart.find("client1", "read key 0: c1 returns 0 (r4 had no value, r5 had no value)");
    chart.find("client1", "write 44 to key 0: ok");
    chart.find("key 0 at r1", "value 44");
    let labels = chart.rows.iter().filter(|row| !row.value.is_empty()).count();
    assert!(labels <= 24, "{:?}", chart.rows);
}

#[test]
fn the_chart_of_a_lost_write_shows_how_far_the_log_was_synced() {
    let text = r#"Scenario(
            title: "Acknowledged before the sync",
            protocol: Wal(acknowledge: Interval("50ms")),
            workload: Registers(clients: 1, think: "10ms", keys: 2, reads: "0%", until: "200ms"),
            faults: [(id: "power", when: At("140ms"), do: Crash(node: Any, down: "20ms", sectors: []))],
            checks: [Recovery],
            run: (for: "500ms"),
        )"#;
    let chart = chart_of_text(text, 1).expect("writes are lost");
    let at_crash = |curve| {
        let last = chart.lane(curve).into_iter().rfind(|row| row.since < 140 * MS);
        last.map(|row| row.value.as_str())
    };
    assert_eq!([at_crash("p"), at_crash("synced at p")], [Some("10"), Some("8")]);
}
