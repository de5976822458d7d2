//! Charts against the trace: tables are recomputed, and shapes are at the right positions.
//!
//! ```text
//!   trace ──counted the slow way──▶ = table.csv ──its own axes──▶ = shapes of chart.svg
//! ```
//!
//! The counts here share only the trace with the code of the charts. The expected position of a
//! shape is derived from the size of the picture and the rules of its axes; a shape that is a pixel
//! off passes, and a missing one fails.

use super::RUNS;
use splitbrain::{
    base::{
        ids::{NodeId, Seed},
        text::source::EditedText,
    },
    engine::{
        events::{
            facts::{Fact, Vote},
            operations::{OpOutcome, Operation},
            signal::SignalKind,
        },
        observe::{
            inspect::NodeStatus,
            trace::{Recording, TraceKind},
        },
    },
    report::charts::{self, Chart},
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::stepper::Stepper,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const SLOW: &str = "scenarios/two_phase_commit/gray_coordinator.ron";
const STANDBY: &str = "scenarios/wal/an_asynchronous_standby_loses_the_lag.ron";
const BREAKER: &str = "scenarios/saga_orchestration/breaker_opens.ron";
const SKEW: &str = "scenarios/quorum/skewed_clocks_lose_the_later_write.ron";
const RELAY: &str = "book/course/00_hello_drop/first.ron";

const WIDTH: f64 = 960.0;
const HEADER_HEIGHT: f64 = 64.0;
const MARGIN: f64 = 14.0;
const BOTTOM_MARGIN: f64 = 40.0;

const BLUE: &str = "#0072B2";
const ORANGE: &str = "#B84E00";
const RED: &str = "#B3261E";
const PURPLE: &str = "#A8417F";

/// A run, and one of its charts.
struct RenderedChart {
    plan: Plan,
    run: Run,
    chart: Chart,
    rows: Vec<Vec<String>>,
    /// The last instant that the time axis shows, in nanoseconds.
    axis_end: u64,
}

/// Runs seed 1 of the scenario at `path`, and returns the chart `name` with its parsed CSV rows.
fn render_chart(path: &str, name: &str) -> RenderedChart {
    let full = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    let text = std::fs::read_to_string(full).expect("the file is readable");
    let plan =
        load(&Registry::built_in(), "run", &EditedText::new(text)).expect("the scenario is valid");
    let run = plan.runner().run(Seed(1), Recording::Full);
    let all = charts::all(&run, &plan);
    // The chart of answers divides the axis into 48 windows.
    let answers = &all
        .iter()
        .find(|(known, _)| *known == "answers")
        .expect("the run has the chart `answers`")
        .1;
    let second_window = answers.csv.lines().nth(2).and_then(|line| line.split(',').next());
    let axis_end = run
        .end
        .quiet_at
        .as_nanos()
        .min(48 * number(second_window.expect("the chart has a second window")));
    let chart = all.into_iter().find(|(known, _)| *known == name);
    let chart = chart.unwrap_or_else(|| panic!("{path} has no chart {name}")).1;
    let cells = |line: &str| line.split(',').map(str::to_owned).collect();
    let rows = chart.csv.lines().skip(1).map(cells).collect();
    RenderedChart { plan, run, chart, rows, axis_end }
}

fn number(cell: &str) -> u64 {
    cell.parse().unwrap_or_else(|_| panic!("`{cell}` is not a number"))
}

/// A shape of a picture: its kind and its attributes.
struct Shape<'a>(&'a str);

impl<'a> Shape<'a> {
    /// Returns the value of this SVG element's attribute `key`.
    fn text(&self, key: &str) -> &'a str {
        let from = self
            .0
            .find(&format!(" {key}=\""))
            .unwrap_or_else(|| panic!("no attribute {key} in {}", self.0));
        let value = &self.0[from + key.len() + 3..];
        &value[..value.find('"').expect("the attribute has a closing quote")]
    }

    fn number(&self, key: &str) -> f64 {
        self.text(key).parse().unwrap_or_else(|_| panic!("{key} is not a number in {}", self.0))
    }

    fn points(&self) -> Vec<(f64, f64)> {
        let points = self.text("points").split_whitespace().map(|point| {
            let (x, y) = point.split_once(',').expect("a point has two coordinates");
            (
                x.parse().expect("the text is a valid number"),
                y.parse().expect("the text is a valid number"),
            )
        });
        points.collect()
    }
}

impl RenderedChart {
    /// Returns the SVG elements with the tag `kind` that use `colour`.
    fn shapes(&self, kind: &str, colour: &str) -> Vec<Shape<'_>> {
        let body = self.chart.svg.split_once("</style>").expect("the SVG has a style sheet").1;
        let shapes = body.split('<').filter(|shape| shape.starts_with(&format!("{kind} ")));
        shapes.map(Shape).filter(|shape| shape.0.contains(&format!("\"{colour}\""))).collect()
    }

    /// Returns the x pixel coordinate of a time, in a chart with the left margin `left`.
    fn x(&self, nanos: u64, left: f64) -> f64 {
        let share = nanos as f64 / (self.axis_end as f64 * 1.02);
        MARGIN + left + share * (WIDTH - 2.0 * MARGIN - left - 1.0)
    }

    /// Returns the width in pixels of the left margin that fits these row labels.
    fn left_margin<'a>(names: impl Iterator<Item = &'a str>) -> f64 {
        names.map(|name| 24.0 + 7.0 * name.len().min(22) as f64).fold(64.0, f64::max)
    }

    /// Returns whether a polyline of this colour passes within 1.5 pixels of the point.
    fn line_covers(&self, colour: &str, (x, y): (f64, f64)) -> bool {
        const NEAR: f64 = 1.5;
        let near =
            |one: f64, from: f64, to: f64| from.min(to) - NEAR <= one && one <= from.max(to) + NEAR;
        self.shapes("polyline", colour).iter().any(|line| {
            let points = line.points();
            points.windows(2).any(|pair| {
                let [(x0, y0), (x1, y1)] = [pair[0], pair[1]];
                if !near(x, x0, x1) || !near(y, y0, y1) {
                    return false;
                }
                let slope = if (x1 - x0).abs() < 1.0 { return true } else { (y1 - y0) / (x1 - x0) };
                (y0 + slope * (x - x0) - y).abs() <= NEAR + slope.abs() * NEAR
            })
        })
    }

    /// Returns the y pixel coordinate of `value` in one of `panels` stacked plots, whose y axis
    /// starts at zero.
    fn y(panel: usize, panels: usize, value: f64, max_value: f64) -> f64 {
        let panel_height = if panels == 1 { 340.0 - HEADER_HEIGHT } else { 210.0 };
        let (top, bottom) = (
            HEADER_HEIGHT + panel_height * panel as f64,
            HEADER_HEIGHT + panel_height * (panel + 1) as f64 - MARGIN - BOTTOM_MARGIN,
        );
        bottom - value / (max_value * 1.2) * (bottom - top)
    }
}

#[test]
#[ignore = "slow"]
fn every_chart_has_a_sample_size_a_csv_table_and_shaded_fault_periods() {
    let over_time = [
        "in_doubt",
        "locks",
        "sagas",
        "saga_strips",
        "breakers",
        "backlog",
        "inboxes",
        "at_risk",
        "lag",
        "syncs",
        "clocks",
        "staleness",
        "divergence",
        "answers",
        "latency",
    ];
    let mut seen = BTreeSet::new();
    for path in RUNS.into_iter().chain([SLOW, BREAKER, SKEW]) {
        let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path))
            .expect("the file is readable");
        let plan = load(&Registry::built_in(), "run", &EditedText::new(text))
            .expect("the scenario is valid");
        let run = plan.runner().run(Seed(1), Recording::Full);
        let down = run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash).count();
        let cuts = run.entries.iter().filter(|entry| entry.kind == TraceKind::Cut).count();
        let charts = charts::all(&run, &plan);
        for (name, chart) in &charts {
            assert_eq!(
                chart.title.contains("(n = "),
                !["sequence", "violation"].contains(name),
                "{path}: {}",
                chart.title
            );
            assert!(chart.csv.lines().count() > 1, "{path}: the CSV of {name} must have data rows");
            let bands = chart.svg.matches("opacity=\"0.08\" fill=\"#B3261E\"").count();
            let partitions = chart.svg.matches("opacity=\"0.12\" fill=\"#5B6472\"").count();
            let panels = if ["backlog", "lag"].contains(name) { 2 } else { 1 };
            if over_time.contains(name) {
                let expected = [down, cuts].map(|count| count * panels);
                assert_eq!([bands, partitions], expected, "{path}: {name}");
            }
            seen.insert(*name);
        }
        assert_eq!(charts, charts::all(&run, &plan), "{path}: the charts are deterministic");
    }
    let missing: Vec<&&str> = over_time.iter().filter(|name| !seen.contains(**name)).collect();
    assert!(missing.is_empty(), "some run must produce each of the charts {missing:?}");
}

#[test]
#[ignore = "slow"]
fn the_tail_latency_chart_counts_requests_unanswered_at_each_latency() {
    for path in [WINDOW, SLOW] {
        let tail = render_chart(path, "tail");
        let (all, mut never) = (tail.run.history.len(), 0);
        let mut waited: Vec<u64> = Vec::new();
        for entry in &tail.run.history {
            match entry.ending {
                Some((at, OpOutcome::Ok(_) | OpOutcome::NotDone)) => {
                    waited.push(at.as_nanos() - entry.invoked_at.as_nanos());
                }
                Some((_, OpOutcome::Unknown)) | None => never += 1,
            }
        }
        assert_eq!(tail.rows.len(), waited.len(), "{path}");
        for (place, row) in tail.rows.iter().enumerate() {
            let (span, left) = (number(&row[0]), number(&row[1]) as usize);
            let longer = waited.iter().filter(|one| **one > span).count() + never;
            let alike = waited.iter().filter(|one| **one == span).count();
            assert!(
                longer <= left && left < longer + alike,
                "{path}: {left} must be the number of requests still waiting after {span}ns"
            );
            if place + 1 == tail.rows.len() {
                assert_eq!(left, never, "{path}");
            }
        }
        // Down from 100 % to the share of the last one, on a logarithmic axis.
        let least = libm::log10(1.0 / all as f64) - 0.25;
        let (top, bottom) = (HEADER_HEIGHT, 320.0 - MARGIN - BOTTOM_MARGIN);
        let y = |left: u64| {
            top + (0.1 - libm::log10(left as f64 / all as f64)) / (0.1 - least) * (bottom - top)
        };
        let line = tail.shapes("polyline", BLUE).swap_remove(0).points();
        for row in tail.rows.iter().filter(|row| row[1] != "0") {
            let wanted = y(number(&row[1]));
            let reached = line.windows(2).any(|pair| {
                pair[0].1.min(pair[1].1) - 1.5 <= wanted && wanted <= pair[0].1.max(pair[1].1) + 1.5
            });
            assert!(reached, "{path}: {row:?} must be drawn at {wanted}");
        }
        assert_eq!(tail.shapes("line", RED).len(), if never == 0 { 0 } else { 2 }, "{path}");
    }
}

#[test]
fn the_lock_chart_shows_locks_from_prepare_to_decision_and_their_conflicts() {
    let locks = render_chart(SLOW, "locks");
    let run = &locks.run;
    let mut open: BTreeMap<(NodeId, u32, String), u64> = BTreeMap::new();
    let mut expected: BTreeSet<Vec<String>> = BTreeSet::new();
    let operations: BTreeMap<String, Operation> = run
        .history
        .iter()
        .map(|entry| (splitbrain::base::ids::TxnId::from(entry.op).to_string(), entry.operation))
        .collect();
    let mut no = BTreeSet::new();
    for signal in &run.signals {
        let SignalKind::Stated(node, fact) = signal.what else { continue };
        let (name, at) = (run.catalog.node(node), signal.at.as_nanos());
        match fact {
            Fact::Stages { txn, key, .. } => {
                _ = open.entry((node, key, txn.to_string())).or_insert(at);
            }
            Fact::Decided(txn, _) => {
                let txn = txn.to_string();
                let ended: Vec<_> =
                    open.keys().filter(|held| held.0 == node && held.2 == txn).cloned().collect();
                for held in ended {
                    let since = open.remove(&held).expect("the lock was held");
                    expected.insert(
                        [
                            name,
                            &held.1.to_string(),
                            "held",
                            &txn,
                            &since.to_string(),
                            &at.to_string(),
                        ]
                        .map(str::to_owned)
                        .to_vec(),
                    );
                }
            }
            _ => {}
        }
        if let Fact::Voted(txn, Vote::No) | Fact::Declined(txn) = fact
            && no.insert((node, txn))
            && let Operation::Transfer { from, to, .. } = operations[&txn.to_string()]
        {
            for key in [from, to] {
                if open.keys().any(|held| held.0 == node && held.1 == key) {
                    let met =
                        [name, &key.to_string(), "met", &txn.to_string(), &at.to_string(), ""];
                    expected.insert(met.map(str::to_owned).to_vec());
                }
            }
        }
    }
    assert!(open.is_empty(), "all locks of this run are released");
    let actual: BTreeSet<Vec<String>> = locks.rows.iter().cloned().collect();
    assert_eq!(actual, expected);
    let met = expected.iter().filter(|row| row[2] == "met").count();
    assert!(met > 0, "expected at least one lock conflict: {}", locks.chart.title);
    // The hottest keys have a row each, hottest first, and a window is dark if the key was held.
    let mut hot: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for row in locks.rows.iter().filter(|row| row[2] == "held") {
        *hot.entry((&row[0], &row[1])).or_default() += number(&row[5]) - number(&row[4]);
    }
    let mut by_time: Vec<_> = hot.iter().map(|(key, time)| (*time, *key)).collect();
    by_time.sort_by_key(|one| std::cmp::Reverse(one.0));
    let drawn = by_time.len().min(24);
    let names: Vec<String> =
        by_time[..drawn].iter().map(|(_, (node, key))| format!("{node} key {key}")).collect();
    let left = RenderedChart::left_margin(names.iter().map(String::as_str));
    let rects = locks.shapes("rect", PURPLE);
    let width = locks.axis_end.div_ceil(60);
    let (_, hottest) = by_time[0];
    for row in locks
        .rows
        .iter()
        .filter(|row| (row[0].as_str(), row[1].as_str()) == hottest && row[2] == "held")
    {
        let x = locks.x(number(&row[4]) / width * width, left);
        assert!(
            rects.iter().any(|one| (one.number("x") - x).abs() < 2.0),
            "{row:?} has no bar at {x}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_saga_chart_marks_every_step_and_compensation_in_the_row_of_its_saga() {
    let strips = render_chart(BREAKER, "saga_strips");
    let run = &strips.run;
    let mut expected: BTreeSet<Vec<String>> = BTreeSet::new();
    let (mut began, mut ended) = (BTreeMap::new(), BTreeMap::new());
    for signal in &run.signals {
        let SignalKind::Stated(_, fact) = signal.what else { continue };
        let at = signal.at.as_nanos();
        let (saga, what, step) = match fact {
            Fact::Planned { saga, .. } => {
                began.entry(saga).or_insert(at);
                continue;
            }
            Fact::SagaEnded(saga, _) => {
                ended.entry(saga).or_insert(at);
                continue;
            }
            Fact::DidStep(saga, step) => (saga, "did", step),
            Fact::UndidStep(saga, step) => (saga, "undid", step),
            Fact::Tombstoned(saga, step) => (saga, "barred", step),
            _ => continue,
        };
        let row = [saga.to_string(), at.to_string(), what.to_owned(), step.to_string()];
        expected.insert(row.to_vec());
    }
    let is_deed = |row: &&Vec<String>| ["did", "undid", "barred"].contains(&row[2].as_str());
    let actual: BTreeSet<Vec<String>> = strips.rows.iter().filter(is_deed).cloned().collect();
    assert_eq!(actual, expected);
    let of = |what: &str| actual.iter().filter(|row| row[2] == what).count();
    assert!(of("did") > 100 && of("undid") > 5, "{}", strips.chart.title);
    assert_eq!(strips.rows.iter().filter(|row| row[2] == "began").count(), began.len());
    // Sixty rows, the longest sagas, in the order in which they began.
    let end = run.end.quiet_at.as_nanos();
    let mut rows: Vec<(u64, u64)> = began.iter().map(|(saga, at)| (*at, *saga)).collect();
    rows.sort_by_key(|(at, saga)| (std::cmp::Reverse(ended.get(saga).unwrap_or(&end) - at), *saga));
    rows.truncate(60);
    rows.sort_unstable();
    let names: Vec<String> = rows.iter().map(|(_, saga)| format!("saga {saga}")).collect();
    let left = RenderedChart::left_margin(names.iter().map(String::as_str));
    let bottom = HEADER_HEIGHT + 60.0 + (rows.len() as f64 + 1.0) * 22.0 - MARGIN - BOTTOM_MARGIN;
    let high = (bottom - HEADER_HEIGHT) / (rows.len() as f64 + 0.9);
    let mut marks = 0;
    for (shape, colour, what) in [("circle", BLUE, "did"), ("polygon", ORANGE, "undid")] {
        let shapes = strips.shapes(shape, colour);
        let places: Vec<(f64, f64)> = shapes
            .iter()
            .map(|one| match shape {
                "circle" => (one.number("cx"), one.number("cy")),
                _ => one.points()[0],
            })
            .collect();
        for row in actual.iter().filter(|row| row[2] == what) {
            let nth = rows.iter().position(|(_, saga)| saga.to_string() == row[0]);
            let Some(nth) = nth else { continue };
            let (x, y) = (
                strips.x(number(&row[1]), left),
                bottom - (rows.len() as f64 - nth as f64 - 0.5) * high,
            );
            let near = |(one, other): &(f64, f64)| (one - x).abs() < 2.0 && (other - y).abs() < 7.0;
            assert!(places.iter().any(near), "{row:?} has no marker at {x}, {y}");
            marks += 1;
        }
        assert!(places.len() <= actual.len(), "there are no extra markers");
    }
    assert!(marks > 50);
}

#[test]
#[ignore = "slow"]
fn the_circuit_breaker_chart_shows_open_periods_in_which_no_call_is_sent() {
    let strips = render_chart(BREAKER, "breakers");
    let run = &strips.run;
    let spells = |state: &str| -> Vec<(u64, u64, NodeId)> {
        let rows = strips.rows.iter().filter(|row| row[2] == state);
        let node = |name: &str| {
            run.catalog.nodes.iter().position(|known| known == name).expect("the node exists")
        };
        rows.map(|row| (number(&row[3]), number(&row[4]), NodeId(node(&row[1]) as u16))).collect()
    };
    let timers = |word: &str| -> BTreeSet<u64> {
        let fired = run
            .entries
            .iter()
            .filter(|one| one.kind == TraceKind::Timer && one.text.contains(word));
        fired.map(|one| one.at.as_nanos()).collect()
    };
    let (open, half) = (spells("open"), spells("half_open"));
    assert!(open.len() >= 2, "{}", strips.chart.title);
    let began: BTreeSet<u64> = half.iter().map(|one| one.0).collect();
    assert_eq!(began, timers("HalfOpen"), "the half-open state begins when the timer fires");
    let caller = NodeId(0);
    for (since, until, callee) in &open {
        assert!(timers("Timeout").contains(since), "the breaker opens on a timeout");
        assert!(began.contains(until), "the breaker stays open until it is half-open");
        let sent = run.entries.iter().filter(|one| {
            let at = one.at.as_nanos();
            // Compensations bypass the breaker.
            one.kind == TraceKind::Send
                && one.text.starts_with("Do(")
                && one.who == caller.into()
                && one.peer == (*callee).into()
                && *since < at
                && at < *until
        });
        assert_eq!(sent.count(), 0, "no call is sent to {callee} from {since} to {until}");
    }
    let callees: BTreeSet<&str> = strips.rows.iter().map(|row| row[1].as_str()).collect();
    let left = RenderedChart::left_margin(callees.into_iter());
    let is_band = |one: &Shape<'_>| one.text("opacity") == "0.08";
    let bars: Vec<f64> = strips
        .shapes("rect", RED)
        .iter()
        .filter(|one| !is_band(one))
        .map(|one| one.number("x"))
        .collect();
    assert_eq!(bars.len(), open.len(), "each period with an open breaker must have one bar");
    for (since, ..) in &open {
        let x = strips.x(*since, left);
        assert!(
            bars.iter().any(|bar| (bar - x).abs() < 2.0),
            "the period from {since} has no bar at {x}"
        );
    }
}

#[test]
fn the_backlog_chart_counts_items_accepted_but_not_yet_processed() {
    let backlog = render_chart(RELAY, "backlog");
    let run = &backlog.run;
    let mut items: BTreeMap<u64, (u64, Option<u64>)> = BTreeMap::new();
    for signal in &run.signals {
        match signal.what {
            SignalKind::Stated(_, Fact::Accepted(item)) => {
                items.entry(item).or_insert((signal.at.as_nanos(), None));
            }
            SignalKind::Stated(_, Fact::TookEffect(item)) => {
                if let Some((_, effect)) = items.get_mut(&item) {
                    effect.get_or_insert(signal.at.as_nanos());
                }
            }
            _ => {}
        }
    }
    let actual: BTreeMap<u64, (u64, Option<u64>)> = backlog
        .rows
        .iter()
        .map(|row| (number(&row[0]), (number(&row[1]), row[2].parse().ok())))
        .collect();
    assert_eq!(actual, items);
    let waits = |at: u64| {
        items.values().filter(move |one| one.0 <= at && one.1.is_none_or(|until| at < until))
    };
    let instants: BTreeSet<u64> =
        items.values().flat_map(|one| [Some(one.0), one.1]).flatten().collect();
    let deepest =
        instants.iter().map(|at| waits(*at).count()).max().expect("there is at least one instant")
            as f64;
    let age = |at: u64| waits(at - 1).map(|one| at - one.0).max().unwrap_or(0) as f64 / 1e6;
    let oldest = instants.iter().map(|at| age(*at)).fold(0.0, f64::max);
    for at in instants.iter().step_by(7) {
        let x = backlog.x(*at, 64.0);
        let y = RenderedChart::y(0, 2, waits(*at).count() as f64, deepest);
        assert!(
            backlog.line_covers(BLUE, (x, y)),
            "a backlog of {} is not drawn at {at}",
            waits(*at).count()
        );
        let y = RenderedChart::y(1, 2, age(*at), oldest);
        assert!(
            backlog.line_covers(RED, (x, y)),
            "an oldest wait of {} is not drawn at {at}",
            age(*at)
        );
    }
}

#[test]
fn the_inbox_chart_matches_the_message_queue_length_of_each_node() {
    let inboxes = render_chart(SLOW, "inboxes");
    let mut stepper = Stepper::new(&inboxes.plan, Seed(1), u64::MAX);
    let names = &inboxes.run.catalog.nodes;
    let mut most = 0;
    // The state after an event lasts until the next event.
    for event in (300..inboxes.run.entries.len()).step_by(97) {
        stepper.go(stepper.stop_of(splitbrain::base::ids::EventId(event as u32)));
        let latest = stepper.world().trace().latest().0 as usize;
        let at = inboxes.run.entries[latest - 1].at.as_nanos();
        if inboxes.run.entries.get(latest).is_none_or(|next| next.at.as_nanos() == at) {
            continue; // More happens in the same instant.
        }
        for (node, name) in names.iter().enumerate() {
            let view = stepper.world().glance(NodeId(node as u16));
            let serving = usize::from(view.conditions.contains(&NodeStatus::Serving));
            let waiting = (view.inbox.len() - serving) as u64;
            let mut known =
                inboxes.rows.iter().filter(|row| row[0] == *name && number(&row[1]) <= at);
            let actual = known.next_back().map_or(0, |row| number(&row[2]));
            assert_eq!(actual, waiting, "wrong queue length of {name} after event #{latest}");
            most = most.max(waiting);
        }
    }
    assert!(most > 1, "messages must queue up at the slow coordinator");
}

#[test]
#[ignore = "slow"]
fn the_replica_lag_chart_counts_records_logged_but_not_yet_applied() {
    let lag = render_chart(STANDBY, "lag");
    let run = &lag.run;
    let crash = run.signals.iter().find(|signal| matches!(signal.what, SignalKind::Crashed(_)));
    let crash = crash.expect("the primary crashes").at.as_nanos();
    let mut logged: BTreeMap<u64, u64> = BTreeMap::new();
    let (mut applied, mut expected) = (0, BTreeMap::new());
    for signal in &run.signals {
        let at = signal.at.as_nanos();
        match signal.what {
            SignalKind::Stated(_, Fact::Logged { lsn, .. }) => _ = logged.entry(lsn).or_insert(at),
            SignalKind::Stated(_, Fact::Applied(lsn)) => applied = lsn,
            _ => continue,
        }
        if applied > 0 && at < crash {
            let behind = logged.keys().filter(|lsn| **lsn > applied).count() as u64;
            let since = logged.iter().find(|(lsn, _)| **lsn > applied).map(|(_, at)| *at);
            expected.insert(at, (behind, since));
        }
    }
    let actual = |at: u64| {
        let row =
            lag.rows.iter().rfind(|row| number(&row[1]) <= at).expect("a row precedes this time");
        (number(&row[2]), row[3].parse::<u64>().ok())
    };
    for (at, expected) in &expected {
        assert_eq!(actual(*at), *expected, "wrong replication lag at {at}");
    }
    let deepest =
        lag.rows.iter().map(|row| number(&row[2])).max().expect("the chart has rows") as f64;
    assert!(deepest > 2.0 && expected.len() > 50, "{}", lag.chart.title);
    assert!(lag.chart.title.contains("took over"), "{}", lag.chart.title);
    for at in expected.keys().step_by(11) {
        let place = (lag.x(*at, 64.0), RenderedChart::y(0, 2, expected[at].0 as f64, deepest));
        assert!(lag.line_covers(BLUE, place), "a lag of {} is not drawn at {at}", expected[at].0);
    }
}

#[test]
#[ignore = "slow"]
fn the_fsync_chart_counts_every_fsync_in_its_time_window() {
    for path in [STANDBY, WINDOW, "scenarios/wal/a_failed_sync_that_is_retried_loses.ron"] {
        let syncs = render_chart(path, "syncs");
        let from: Vec<u64> = syncs.rows.iter().map(|row| number(&row[0])).collect();
        let width = from[1];
        let mut most = 0;
        for (place, row) in syncs.rows.iter().enumerate() {
            // The last window includes events at the very end.
            let upto = if place + 1 == from.len() { u64::MAX } else { from[place] + width };
            let of = |kinds: &[TraceKind]| {
                let here = syncs.run.entries.iter().filter(|one| {
                    let at = one.at.as_nanos();
                    from[place] <= at && at < upto && kinds.contains(&one.kind)
                });
                here.count().to_string()
            };
            let expected = [
                of(&[TraceKind::Force, TraceKind::Sync]),
                of(&[TraceKind::Durable, TraceKind::Synced]),
                of(&[TraceKind::SyncFailed]),
            ];
            assert_eq!(
                row[1..],
                expected,
                "{path}: wrong counts in the time window from {}",
                from[place]
            );
            most = most.max(number(&row[1])).max(number(&row[2]));
        }
        for (place, row) in syncs.rows.iter().enumerate() {
            let x = syncs.x(from[place] + width / 2, 64.0);
            let y = RenderedChart::y(0, 1, number(&row[2]) as f64, most as f64);
            assert!(syncs.line_covers(BLUE, (x, y)), "{path}: {row:?}");
        }
        let failed: u64 = syncs.rows.iter().map(|row| number(&row[3])).sum();
        assert_eq!(syncs.chart.title.contains("failed"), failed > 0, "{}", syncs.chart.title);
    }
}

#[test]
#[ignore = "slow"]
fn the_clock_chart_shows_a_constant_offset_after_a_clock_jump() {
    let clocks = render_chart(SKEW, "clocks");
    let run = &clocks.run;
    let jump =
        run.entries.iter().find(|one| one.kind == TraceKind::Disturb).expect("a clock jumps");
    let (at, node) = (jump.at.as_nanos(), run.catalog.node(NodeId(jump.who.0)));
    for row in &clocks.rows {
        let (now, ahead) = (number(&row[1]), row[2].as_str());
        let expected: &[&str] = if row[0] != node || now < at {
            &["0"]
        } else if now == at {
            &["0", "-700000000"]
        } else {
            &["-700000000"]
        };
        assert!(expected.contains(&ahead), "{row:?}");
    }
    let at_jump = clocks.rows.iter().filter(|row| row[0] == node && number(&row[1]) == at);
    assert_eq!(at_jump.count(), 2, "the line is vertical at the jump");
    // From 0 down to -700 ms: the axis goes a fifth of that further at both ends.
    let (top, bottom) = (HEADER_HEIGHT, 340.0 - MARGIN - BOTTOM_MARGIN);
    let y = |ahead: f64| top + (140.0 - ahead) / 980.0 * (bottom - top);
    let [before, after] =
        [at / 2, at + (run.end.quiet_at.as_nanos() - at) / 2].map(|at| clocks.x(at, 64.0));
    assert!(
        clocks.line_covers(BLUE, (before, y(0.0))) && clocks.line_covers(BLUE, (after, y(-700.0)))
    );
    assert!(
        !clocks.line_covers(BLUE, (after, y(0.0))),
        "the line does not stay at zero after the jump"
    );
    assert!(clocks.chart.title.contains("700ms behind true time"), "{}", clocks.chart.title);
}
