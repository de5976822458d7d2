//! A run's HTML report in a real browser: it matches the trace, works by keyboard and escapes HTML.
//!
//! ```text
//!   scenario ──run──▶ Run ──page──▶ file ──▶ headless Chromium ──▶ the rendered page
//!                      └──────── expected values, computed from the trace ─┘
//! ```
//!
//! The page's causal cones, sequences, intervals and states are compared with a naive computation
//! from the run. Fonts differ between machines, so the tests query the layout and sample single
//! pixels instead of comparing screenshots.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the tests start a browser and measure its response time"
)]

#[path = "../src/base/amount.rs"]
mod amount;
#[path = "browser/cards.rs"]
mod cards;
#[path = "browser/cluster_log.rs"]
mod cluster_log;
#[path = "browser/corpus.rs"]
mod corpus;
#[path = "browser/driver.rs"]
mod driver;
#[path = "browser/hostile.rs"]
mod hostile;
#[path = "browser/layout.rs"]
mod layout;
#[path = "browser/playground.rs"]
mod playground;
#[path = "browser/playground_exercises.rs"]
mod playground_exercises;
#[path = "browser/playground_fixes.rs"]
mod playground_fixes;
#[path = "browser/playground_input.rs"]
mod playground_input;
#[path = "browser/playground_labels.rs"]
mod playground_labels;
#[path = "browser/playground_page.rs"]
mod playground_page;
#[path = "browser/playground_redraws.rs"]
mod playground_redraws;
#[path = "browser/playground_story.rs"]
mod playground_story;
#[path = "browser/playground_typing.rs"]
mod playground_typing;
#[path = "common/repository.rs"]
mod repository;

use driver::Browser;
use serde_json::{Value, json};
use splitbrain::{
    base::{
        ids::{EventId, NodeId, Seed},
        text::source::EditedText,
    },
    checkers::Verdict,
    engine::{
        events::{
            facts::{Fact, Vote},
            signal::SignalKind,
        },
        observe::trace::{Recording, TraceKind},
    },
    report::{
        event_format::EventFormatter,
        page::{PageOptions, page},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::stepper::Stepper,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Mutex,
    time::{Duration, Instant},
};

const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const LATE: &str = "scenarios/two_phase_commit/duplicate_and_late_messages.ron";
const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";

/// Serializes the browser tests, because some of them measure time.
static BROWSER_LOCK: Mutex<()> = Mutex::new(());

/// A page in a browser, and the run that it shows.
struct ReportPage {
    browser: Browser,
    plan: Plan,
    run: Run,
    path: PathBuf,
}

/// Loads the scenario file at `path`, after applying the setting overrides in `sets`.
fn plan_of(path: &str, sets: &[(&str, &str)]) -> Plan {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut edited =
        EditedText::new(std::fs::read_to_string(root.join(path)).expect("the file is readable"));
    for (place, value) in sets {
        edited.set(place, value, "--set").expect("the path exists in the scenario");
    }
    let name = Path::new(path).file_stem().map(|stem| stem.to_string_lossy().into_owned());
    load(&Registry::built_in(), &name.expect("the path has a file name"), &edited)
        .expect("the scenario is valid")
}

/// Like [`open_folded_report`], and unfolds the events.
fn open_report(plan: Plan, options: &PageOptions, hash: &str) -> ReportPage {
    let shown = open_folded_report(plan, options, hash);
    shown.browser.script("window.__sb.openExplorer()");
    shown
}

/// Runs seed 1, writes its HTML report, and opens it in a browser with the URL fragment `hash`.
fn open_folded_report(plan: Plan, options: &PageOptions, hash: &str) -> ReportPage {
    let browser = Browser::open();
    let run = plan.runner().run(Seed(1), Recording::Full);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("browser");
    std::fs::create_dir_all(&folder).expect("the folder can be created");
    let path = folder.join(format!("{}-{}.html", plan.name, std::process::id()));
    std::fs::write(&path, page(&run, &plan, options)).expect("the file is writable");
    browser.open_file(&path, hash);
    ReportPage { browser, plan, run, path }
}

/// Opens the HTML report of the scenario file `WINDOW`, with the URL fragment `hash`.
fn open_window_scenario(hash: &str) -> ReportPage {
    open_report(plan_of(WINDOW, &[]), &PageOptions::default(), hash)
}

/// Takes the browser lock, even if a failed test poisoned it.
fn lock_browser() -> std::sync::MutexGuard<'static, ()> {
    BROWSER_LOCK.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl ReportPage {
    /// Returns the fastest of three page loads, to exclude noise from other processes.
    fn load_time(&self) -> Duration {
        let openings = (0..3).map(|_| {
            let began = Instant::now();
            self.browser.open_file(&self.path, "#f=");
            self.browser.wait_for_render();
            began.elapsed()
        });
        openings.min().unwrap_or_default()
    }

    fn evaluate(&self, script: &str) -> Value {
        self.browser.script(&format!("return ({script})"))
    }

    fn number(&self, script: &str) -> u64 {
        self.evaluate(script).as_f64().unwrap_or_else(|| panic!("{script}")) as u64
    }

    fn text(&self, selector: &str) -> String {
        let script =
            "const one = document.querySelector(arguments[0]); return one ? one.textContent : null";
        let text = self.browser.script_with(script, &json!([selector]));
        text.as_str().unwrap_or_else(|| panic!("no element matches {selector}")).to_owned()
    }

    fn click_element(&self, selector: &str) {
        let script = "document.querySelector(arguments[0]).click()";
        self.browser.script_with(script, &json!([selector]));
    }

    /// Sets a field's value and dispatches the events that typing would.
    fn fill(&self, selector: &str, text: &str) {
        let script = "const [selector, text] = arguments, field = document.querySelector(selector); \
                      field.value = text; field.dispatchEvent(new Event('input', {bubbles: true})); \
                      field.dispatchEvent(new Event('change', {bubbles: true}));";
        self.browser.script_with(script, &json!([selector, text]));
    }

    /// Returns the fragment of the page's URL.
    fn hash(&self) -> String {
        self.evaluate("location.hash").as_str().expect("the value is a string").to_owned()
    }

    /// Returns the number of the selected event from the URL fragment, or 0 if none is selected.
    fn selected(&self) -> u64 {
        let hash = self.hash();
        let part = hash.trim_start_matches('#').split('&').find_map(|part| part.strip_prefix("e="));
        part.map_or(0, |number| number.parse().expect("the text is a valid number"))
    }

    /// Returns the geometry of the drawn diagram, as reported by the page's script.
    fn layout(&self) -> Value {
        self.evaluate("window.__sb.layout()")
    }

    fn assert_console_empty(&self) {
        assert_eq!(self.browser.console(), Vec::<String>::new());
    }
}

fn numbers(value: &Value) -> Vec<u64> {
    let list = value.as_array().expect("the value is an array");
    list.iter().map(|one| one.as_f64().expect("the value is a number") as u64).collect()
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_page_loads_without_console_errors_or_network_requests() {
    let _alone = lock_browser();
    let shown = open_window_scenario("");
    shown.assert_console_empty();
    let requested =
        shown.evaluate("performance.getEntriesByType('resource').map((one) => one.name)");
    assert_eq!(requested, json!([]), "the page loads no other resource");
    let chips: Vec<String> = shown
        .run
        .judgements
        .iter()
        .map(|one| match one.verdict {
            // The scenario's crash rules out its one property that is not exercised.
            Verdict::NotExercised => format!("{} not applicable", one.property),
            _ => format!("{} {}", one.property, one.verdict.word()),
        })
        .collect();
    let actual = shown.evaluate("[...document.querySelectorAll('.chip')].map((one) => one.textContent.slice(2).replace(/\\s+/g, ' '))");
    assert_eq!(actual, json!(chips));
    for tab in ["state", "operations", "checks", "charts", "scenario", "event"] {
        shown.click_element(&format!("#tab-{tab}"));
        shown.browser.wait_for_render();
        assert!(!shown.text("#panel").is_empty(), "{tab}");
    }
    shown.assert_console_empty();
    let charts = "[...document.images].every((one) => one.complete && one.naturalWidth > 100)";
    shown.click_element("#tab-charts");
    shown.browser.wait_for_render();
    assert_eq!(shown.evaluate("document.images.length >= 2"), true);
    assert_eq!(shown.evaluate(charts), true);
}

#[test]
#[ignore = "needs Chromium"]
fn the_report_shows_the_same_in_doubt_intervals_as_the_trace() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    // Computed from the signals, independently of the report: from the first yes to the decision.
    let mut since: BTreeMap<(NodeId, String), u64> = BTreeMap::new();
    let mut expected: BTreeSet<(String, String, u64, u64)> = BTreeSet::new();
    for signal in &shown.run.signals {
        match signal.what {
            SignalKind::Stated(node, Fact::Voted(txn, Vote::Yes)) => {
                since.entry((node, txn.to_string())).or_insert(signal.at.as_nanos());
            }
            SignalKind::Stated(node, Fact::Decided(txn, _)) => {
                if let Some(began) = since.remove(&(node, txn.to_string())) {
                    let name = shown.run.catalog.node(node).to_owned();
                    expected.insert((name, txn.to_string(), began, signal.at.as_nanos()));
                }
            }
            _ => {}
        }
    }
    assert!(since.is_empty(), "every in-doubt period of this run ends");
    assert!(expected.iter().any(|(.., began, ended)| ended - began > 5_000_000_000));
    let layout = shown.layout();
    let text =
        |strip: &Value, key: &str| strip[key].as_str().expect("the value is a string").to_owned();
    let number = |strip: &Value, key: &str| strip[key].as_f64().expect("the value is a number");
    let strips = layout["strips"].as_array().expect("the value is an array");
    let actual: BTreeSet<(String, String, u64, u64)> = strips
        .iter()
        .map(|one| {
            let span = (number(one, "since") as u64, number(one, "until") as u64);
            (text(one, "node"), text(one, "about"), span.0, span.1)
        })
        .collect();
    assert_eq!(actual, expected);
    // In every painted frame, each strip starts and ends at the y coordinates of its interval.
    let mut painted: BTreeMap<(String, String), (u64, u64)> = BTreeMap::new();
    let height = shown.number("document.getElementById('scroller').scrollHeight");
    for top in (0..height).step_by(500) {
        let script =
            "document.getElementById('scroller').scrollTop = arguments[0]; window.__sb.paint()";
        shown.browser.script_with(script, &json!([top]));
        for one in shown.layout()["drawn"].as_array().expect("the value is an array") {
            let span = (number(one, "since") as u64, number(one, "until") as u64);
            painted.insert((text(one, "node"), text(one, "about")), span);
        }
    }
    assert_eq!(painted.len(), expected.len(), "every in-doubt period is drawn");
    for (node, about, began, ended) in &expected {
        let (since, until) = painted[&(node.clone(), about.clone())];
        assert!(
            since.abs_diff(*began) < 1_000,
            "{node} {about}: starts at {since}, expected {began}"
        );
        // A strip is never thinner than two pixels.
        assert!(
            until >= since && until.abs_diff(*ended) < 1_000_000,
            "{node} {about}: ends at {until}, expected {ended}"
        );
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_blocked_participant_is_shaded_for_its_whole_in_doubt_interval() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=t15&s=time");
    shown.browser.wait_for_render();
    // On the time-proportional axis, each participant is shaded as in doubt for 5 of the 7 s.
    let script = "const pen = document.getElementById('canvas').getContext('2d'), height = document.getElementById('canvas').height; \
        const ground = [...pen.getImageData(3, 40, 1, 1).data].join(); const found = {}; \
        for (const strip of window.__sb.layout().strips) { if (strip.about !== 't15') continue; \
          const x = window.__sb.xOf(strip.node); let painted = 0; \
          for (let y = Math.ceil(strip.y0) + 2; y < strip.y1 - 2 && y < height; y++) painted += [...pen.getImageData(x + 3, y, 1, 1).data].join() !== ground ? 1 : 0; \
          const after = [...pen.getImageData(x + 4, Math.round(strip.y1) + 40, 1, 1).data].join() !== ground; \
          found[strip.node] = {share: painted / (Math.floor(strip.y1) - Math.ceil(strip.y0) - 3), after}; } return found";
    let found = shown.browser.script(script);
    for node in ["p1", "p2", "p3"] {
        assert!(
            found[node]["share"].as_f64().expect("the value is a number") > 0.98,
            "{node}: {found}"
        );
        assert_eq!(found[node]["after"], false, "{node} is not in doubt afterwards: {found}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_overview_shows_each_blocked_node_with_its_transaction_and_interval() {
    let _alone = lock_browser();
    let shown = open_window_scenario("");
    shown.browser.wait_for_render();
    let bars = shown.evaluate("window.__sb.bars()");
    let of = |what: &str| -> Vec<Value> {
        let bars = bars.as_array().expect("the value is an array").iter();
        bars.filter(|one| one["about"] == what).cloned().collect()
    };
    let dead = of("down");
    assert_eq!(dead.len(), 1, "only the coordinator crashes: {bars}");
    assert_eq!(dead[0]["node"], "c");
    let blocked = of("t15");
    let who: BTreeSet<&str> = blocked.iter().filter_map(|one| one["node"].as_str()).collect();
    assert_eq!(who, BTreeSet::from(["p1", "p2", "p3"]));
    assert_eq!(blocked.len(), 3, "each blocked node is listed once");
    // A bar spans its interval in its node's lane, labelled with the transaction and the times.
    let wide = shown.number("document.getElementById('minimap').clientWidth") as f64;
    let end = shown.number("window.__sb.overview.until") as f64;
    let number = |one: &Value, key: &str| one[key].as_f64().expect("the value is a number");
    for one in &blocked {
        for (edge, instant) in [("x0", "since"), ("x1", "until")] {
            let x = number(one, instant) / end * wide;
            assert!((number(one, edge) - x).abs() < 12.0, "{edge}: expected {x} in {one}");
        }
        // The frame of the visible period can cover the last pixels of a bar.
        let inside = (number(one, "x0") + 4.0, number(one, "x1") - 12.0);
        let script = "const [x, y] = arguments; return [...document.getElementById('minimap').getContext('2d').getImageData(x, y, 1, 1).data].slice(0, 3).join()";
        let pixel = |x: f64| {
            shown.browser.script_with(script, &json!([x.round(), number(one, "y").round() - 4.0]))
        };
        assert_eq!(pixel(inside.1), pixel((inside.1 + inside.0) * 0.9), "{one}");
        assert_ne!(pixel(inside.1), pixel(inside.1 + 20.0), "{one}");
        let text = one["text"].as_str().expect("the value is a string");
        assert!(text.contains("t15") && text.contains("5.2"), "{text}");
        assert!(number(one, "until") - number(one, "since") > 5e9);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn every_event_has_exactly_one_row_in_the_event_table() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    let all: Vec<u64> = shown.run.entries.iter().map(|entry| u64::from(entry.event.0)).collect();
    let layout = shown.layout();
    assert_eq!(numbers(&layout["shown"]), all);
    let heights: Vec<f64> = layout["y"]
        .as_array()
        .expect("the value is an array")
        .iter()
        .map(|y| y.as_f64().expect("the value is a number"))
        .collect();
    assert!(heights.windows(2).all(|pair| pair[0] <= pair[1]), "time increases downwards");
    for arrow in layout["arrows"].as_array().expect("the value is an array") {
        assert!(
            arrow["y0"].as_f64() <= arrow["y1"].as_f64(),
            "no message arrives before it left: {arrow}"
        );
    }
    let walk = "const box = document.getElementById('rows'), seen = new Map(); \
        for (let top = 0; top < box.scrollHeight; top += 180) { box.scrollTop = top; box.dispatchEvent(new Event('scroll')); \
          for (const row of box.querySelectorAll('tr[data-row]')) seen.set(row.getAttribute('aria-rowindex'), \
            [row.dataset.key, row.cells[1].textContent, row.cells[2].textContent, row.cells[4].textContent]); } \
        return [...seen]";
    let rows = shown.browser.script(walk);
    let rows = rows.as_array().expect("the value is an array");
    assert_eq!(rows.len(), shown.run.entries.len());
    let words = EventFormatter::of(&shown.run);
    for (place, (row, entry)) in rows.iter().zip(&shown.run.entries).enumerate() {
        assert_eq!(row[0], (place + 2).to_string(), "rows are numbered in order");
        assert_eq!(row[1][0], entry.event.0.to_string());
        let seconds = entry.at.as_seconds_text(6).to_string().replace('s', " s");
        assert_eq!(row[1][1], seconds);
        let what = row[1][3].as_str().expect("the value is a string");
        assert!(
            words.line(entry).ends_with(what),
            "`{what}` is not the end of {}",
            words.line(entry)
        );
    }
    assert_eq!(
        shown.evaluate("document.querySelector('#rows table').getAttribute('aria-rowcount')"),
        (all.len() + 1).to_string()
    );
}

#[test]
#[ignore = "needs Chromium"]
fn selecting_a_cited_event_updates_the_table_panels_and_diagram() {
    let _alone = lock_browser();
    let shown = open_window_scenario("");
    let cited = shown.evaluate("[...document.querySelectorAll('.evidence button')].map((one) => Number(one.dataset.event))");
    let cited = numbers(&cited);
    assert!(cited.len() >= 2);
    assert_eq!(
        shown.selected(),
        cited[0],
        "the counterexample's first event must be selected on load"
    );
    for event in cited {
        shown.click_element(&format!(".evidence button[data-event='{event}']"));
        shown.browser.wait_for_render();
        assert_eq!(shown.selected(), event);
        let row = "document.querySelector('#rows tr[aria-selected=true]').dataset.key";
        assert_eq!(shown.evaluate(row), event.to_string());
        assert!(shown.text("#panel").contains(&format!("#{event} of")));
        assert!(shown.text("#live").contains(&format!("event {event} of")));
        let seen = format!(
            "(() => {{ const l = window.__sb.layout(), y = l.y[l.shown.indexOf({event})], s = document.getElementById('scroller'); \
             return y > s.scrollTop && y < s.scrollTop + s.clientHeight; }})()"
        );
        assert_eq!(shown.evaluate(&seen), true, "#{event} is in the diagram's viewport");
        // The state panel shows the event's node after that step.
        shown.click_element("#tab-state");
        shown.browser.wait_for_render();
        let who = shown.run.entries[event as usize - 1].who;
        assert_eq!(
            shown.number("document.getElementById('state-node').value * 1"),
            u64::from(who.0)
        );
        let actual = shown.text("#panel .bar");
        let after: Vec<u64> = actual
            .split('#')
            .skip(1)
            .filter_map(|part| part.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
            .collect();
        assert!(after[0] <= event && event <= after[after.len() - 1], "{actual}");
        shown.click_element("#tab-event");
    }
    // Conversely, clicking an event in the diagram selects it.
    let script = "const l = window.__sb.layout(), s = document.getElementById('scroller'), box = s.getBoundingClientRect(); \
        const k = l.y.findIndex((y, k) => y > s.scrollTop + 60 && y < s.scrollTop + 300 && window.__sb.placeOf(l.shown[k]) !== null); \
        const [x, y] = window.__sb.placeOf(l.shown[k]); return [l.shown[k], box.left + x - s.scrollLeft, box.top + y - s.scrollTop]";
    shown.browser.script("document.getElementById('scroller').scrollIntoView()");
    let place = shown.browser.script(script);
    let at = |nth: usize| place[nth].as_f64().expect("the value is a number");
    shown.browser.click(at(1), at(2));
    shown.browser.wait_for_render();
    assert_eq!(shown.selected(), at(0) as u64);
}

/// A naive happens-before relation, from causes and from the order of events on each node.
struct HappensBefore<'a> {
    run: &'a Run,
    before: Vec<Option<usize>>,
}

impl<'a> HappensBefore<'a> {
    /// Indexes a trace by finding each event's predecessor on the same node.
    fn of(run: &'a Run) -> Self {
        let mut latest: BTreeMap<u16, usize> = BTreeMap::new();
        let mut before = Vec::new();
        for (place, entry) in run.entries.iter().enumerate() {
            let everywhere = matches!(
                entry.kind,
                TraceKind::Cut | TraceKind::Mend | TraceKind::Refuse | TraceKind::Heal
            );
            if everywhere || matches!(entry.kind, TraceKind::Lose(_)) {
                before.push(None);
            } else {
                before.push(latest.insert(entry.who.0, place));
            }
        }
        Self { run, before }
    }

    /// Returns the index of the event that caused the event at `index`.
    fn cause(&self, index: usize) -> Option<usize> {
        let cause = self.run.entries[index].cause;
        (cause != EventId(0) && (cause.0 as usize) <= index).then(|| cause.0 as usize - 1)
    }

    /// Returns an event's ancestors by cause and, optionally, by program order on each node.
    fn ancestors(&self, index: usize, with_program_order: bool) -> BTreeSet<usize> {
        let (mut past, mut pending) = (BTreeSet::new(), vec![index]);
        while let Some(event) = pending.pop() {
            let parents = [self.cause(event), self.before[event].filter(|_| with_program_order)];
            pending.extend(parents.into_iter().flatten().filter(|parent| past.insert(*parent)));
        }
        past
    }
}

#[test]
#[ignore = "needs Chromium"]
fn event_search_and_causal_history_follow_the_happens_before_order_of_the_trace() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    let (order, words) = (HappensBefore::of(&shown.run), EventFormatter::of(&shown.run));
    let lines: Vec<String> = shown.run.entries.iter().map(|entry| words.line(entry)).collect();
    let with = |word: &str| -> BTreeSet<usize> {
        (0..lines.len()).filter(|place| lines[*place].contains(word)).collect()
    };
    let then = |first: &BTreeSet<usize>, word: &str, places_too: bool| -> BTreeSet<usize> {
        let follows = |place: &usize| !order.ancestors(*place, places_too).is_disjoint(first);
        with(word).into_iter().filter(follows).collect()
    };
    let yes = then(&with("Prepare("), "Yes(", false);
    let late = then(&yes, "Decide(", true);
    for (query, expected) in [
        ("Prepare(", with("Prepare(")),
        ("Prepare( -> Yes(", yes.clone()),
        ("Prepare( -> Yes( ->> Decide(", late),
        ("crashes ->> Inquire(t15", then(&with("crashes"), "Inquire(t15", true)),
        ("Decided( -> Prepare(", then(&with("Decided("), "Prepare(", false)),
    ] {
        shown.fill("#search", query);
        let actual = numbers(&shown.evaluate("window.__sb.found()"));
        let expected: Vec<u64> = expected.iter().map(|place| *place as u64 + 1).collect();
        assert_eq!(actual, expected, "{query}");
    }
    assert!(!yes.is_empty());
    shown.fill("#search", "Prepare( -> Yes(");
    shown.click_element("#next");
    assert_eq!(shown.selected(), {
        let here = 1;
        yes.iter()
            .map(|place| *place as u64 + 1)
            .find(|event| *event > here)
            .expect("a later event exists")
    });
    for event in [1071, 3689, 2000] {
        let cone = numbers(&shown.evaluate(&format!("window.__sb.cone({event})")));
        let past = order.ancestors(event - 1, true);
        for (place, actual) in cone.iter().enumerate() {
            let expected = if place == event - 1 {
                3
            } else if past.contains(&place) {
                1
            } else if place > event - 1 && order.ancestors(place, true).contains(&(event - 1)) {
                2
            } else {
                0
            };
            if place % 7 == 0 || expected == 1 {
                assert_eq!(
                    *actual,
                    expected,
                    "wrong causal relation of event #{} to event #{event}",
                    place + 1
                );
            }
        }
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_state_panel_matches_the_simulated_node_state_at_each_event() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=&tab=state");
    let mut stepper = Stepper::new(&shown.plan, Seed(1), u64::MAX);
    let nodes = shown.run.catalog.nodes.len() as u16;
    let read = "const fields = {}; for (const row of document.querySelectorAll('#panel .state tr')) { \
        const value = row.cells[1].cloneNode(true); value.querySelectorAll('del').forEach((one) => one.remove()); \
        fields[row.dataset.field] = {value: value.textContent, changed: row.classList.contains('changed')}; } return fields";
    for event in [3862_u32, 1, 4, 100, 1071, 1200, 3689, 2500, 700] {
        let stop = stepper.stop_of(EventId(event));
        for node in 0..nodes {
            let name = shown.run.catalog.node(NodeId(node));
            shown.browser.script_with(
                "const [hash] = arguments; location.hash = hash; window.dispatchEvent(new HashChangeEvent('hashchange'))",
                &json!([format!("#e={event}&f=&tab=state&n={name}")]),
            );
            let actual = shown.browser.script(read);
            stepper.go(stop);
            let now = stepper.world().look(NodeId(node));
            for (field, value) in &now.state {
                assert_eq!(
                    actual[field]["value"],
                    value.as_str(),
                    "{field} of {name} after #{event}"
                );
            }
            if now.state.is_empty() {
                assert!(
                    actual["condition"]["value"]
                        .as_str()
                        .is_some_and(|actual| actual.contains("down")),
                    "{actual}"
                );
            }
            if stop > 0 {
                stepper.go(stop - 1);
                let old: BTreeMap<String, String> =
                    stepper.world().look(NodeId(node)).state.into_iter().collect();
                for (field, value) in &now.state {
                    let changed = old.get(field).is_none_or(|old| old != value);
                    assert_eq!(
                        actual[field]["changed"], changed,
                        "{field} of {name} after #{event}"
                    );
                }
            }
        }
    }
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn keyboard_shortcuts_navigate_filter_zoom_and_search_the_report() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    let press = |keys: &str| {
        shown.browser.keys(keys);
        shown.selected()
    };
    assert_eq!(press("j"), 1);
    assert_eq!(press("jj"), 3);
    assert_eq!(press("k"), 2);
    let there = press("l");
    let place = |event: u64| shown.run.entries[event as usize - 1].who;
    assert!(there > 2 && place(there) == place(2), "the next event is on the same node");
    assert_eq!(press("h"), 2);
    let evidence = press("v");
    let node = shown.run.catalog.endpoint(place(evidence));
    let violation = shown.text("p.violation");
    assert!(violation.contains(&format!("{node} was in doubt")), "{node}: {violation}");
    assert!(press("v") > evidence);
    press("f");
    assert!(shown.hash().contains("cone=past"));
    press("F");
    assert!(shown.hash().contains("cone=future"));
    press("c");
    assert!(shown.hash().contains("cone=concurrent"));
    press("s");
    assert!(shown.hash().contains("tab=state"));
    press("x");
    assert!(shown.hash().contains(&format!("hide={node}")), "{}", shown.hash());
    press("a");
    assert!(!shown.hash().contains("hide="));
    press("0");
    assert!(shown.hash().contains("s=time"));
    press("+");
    assert!(shown.hash().contains("z=1.5"));
    press("1");
    assert!(!shown.hash().contains("s=time") && !shown.hash().contains("z="));
    press("/");
    assert_eq!(shown.evaluate("document.activeElement.id"), "search");
    press("crashes\u{e007}");
    let crash = shown
        .run
        .entries
        .iter()
        .find(|entry| entry.kind == TraceKind::Crash)
        .expect("the run has a crash");
    assert_eq!(shown.selected(), u64::from(crash.event.0), "Enter selects the search result");
    press("\u{e00c}\u{e00c}");
    press("?");
    assert_eq!(shown.evaluate("document.getElementById('help').open"), true);
    press("\u{e00c}");
    assert_eq!(shown.evaluate("document.getElementById('help').open"), false);
    // In the table, the arrow keys move the selection and the focus.
    shown.browser.script("document.querySelector('#rows tr[tabindex=\"0\"]').focus()");
    let before = shown.selected();
    assert_eq!(press("\u{e015}"), before + 1);
    assert_eq!(shown.evaluate("document.activeElement.dataset.key"), (before + 1).to_string());
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn the_focus_hides_no_match_of_a_search_and_other_filters_say_how_many_they_hide() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=violation&q=t3");
    let hidden = "__sb.found().filter((event) => !__sb.layout().shown.includes(event)).length";
    assert!(shown.number("__sb.found().length") > 10);
    assert_eq!(shown.number(hidden), 0);

    shown.browser.open_file(&shown.path, "#f=&q=node%3Dp1&hide=p1");
    let count = shown.number(hidden);
    let said = shown.evaluate("document.getElementById('found').textContent");
    assert_eq!(said, format!("{count} matches, {count} hidden"));
    shown.browser.keys("n");
    assert_eq!(shown.number(hidden), 0, "going to a hidden match shows it");
}

#[test]
#[ignore = "needs Chromium"]
fn filters_update_the_event_count_and_keep_causal_arrows_across_hidden_nodes() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    let all = shown.run.entries.len();
    assert!(shown.text("#count").contains(&format!("all {all} events")));
    shown.click_element("#kinds input[value=Step]");
    let steps = shown.run.entries.iter().filter(|entry| entry.kind == TraceKind::Step).count();
    assert!(shown.text("#count").starts_with(&format!("{} of {all}", all - steps)));
    assert_eq!(numbers(&shown.layout()["shown"]).len(), all - steps);
    shown.click_element("#everything");
    assert!(shown.text("#count").contains(&format!("all {all} events")));
    let bridges = |layout: &Value| {
        let arrows = layout["arrows"].as_array().expect("the value is an array").clone();
        arrows.into_iter().filter(|one| one["kind"] == "bridge").collect::<Vec<_>>()
    };
    assert!(bridges(&shown.layout()).is_empty());
    shown.click_element("#nodes input[value='0']");
    let layout = shown.layout();
    assert!(!layout["columns"].as_array().expect("the value is an array").contains(&json!("c")));
    let found = bridges(&layout);
    assert!(!found.is_empty(), "causal paths through the hidden coordinator stay connected");
    let order = HappensBefore::of(&shown.run);
    for bridge in found {
        let place = |key: &str| bridge[key].as_f64().expect("the value is a number") as usize - 1;
        assert!(order.ancestors(place("arrival"), true).contains(&place("sent")), "{bridge}");
    }
    shown.click_element("#everything");
    shown.fill("#search", "kind=crash");
    shown.click_element("#only");
    let crashes = shown.run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash).count();
    assert_eq!(numbers(&shown.layout()["shown"]).len(), crashes);
    shown.assert_console_empty();
}

/// Returns the numbers of the events at which the diagram's arrows of this kind end.
fn arrivals(layout: &Value, kind: &str) -> BTreeSet<u64> {
    let arrows = layout["arrows"].as_array().expect("the value is an array").iter();
    let of_kind = arrows.filter(|one| one["kind"] == kind);
    of_kind.map(|one| one["arrival"].as_f64().expect("the value is a number") as u64).collect()
}

#[test]
#[ignore = "needs Chromium"]
fn lost_and_duplicated_messages_have_their_own_arrow_styles() {
    let _alone = lock_browser();
    let plan = plan_of(LATE, &[]);
    let shown = open_report(plan, &PageOptions::default(), "#f=");
    let mut seen = BTreeSet::new();
    let arrived = shown
        .run
        .entries
        .iter()
        .filter(|one| one.kind == TraceKind::Deliver && one.who != one.peer);
    let copies = arrived.filter(|one| !seen.insert(one.cause));
    let copies: BTreeSet<u64> = copies.map(|one| u64::from(one.event.0)).collect();
    assert!(!copies.is_empty());
    assert_eq!(arrivals(&shown.layout(), "copy"), copies);
    let shown = open_window_scenario("#f=");
    let lost = shown.run.entries.iter().filter(|one| matches!(one.kind, TraceKind::Lose(_)));
    let lost: BTreeSet<u64> = lost.map(|one| u64::from(one.event.0)).collect();
    assert!(!lost.is_empty());
    assert_eq!(arrivals(&shown.layout(), "lost"), lost);
}

#[test]
#[ignore = "needs Chromium"]
fn votes_that_arrive_after_the_coordinator_timeout_are_drawn_as_late() {
    let _alone = lock_browser();
    // A message can take 100 ms in each direction, so many votes miss a shorter deadline.
    let plan = plan_of(LATE, &[("protocol.vote_deadline", "\"60ms\"")]);
    let shown = open_report(plan, &PageOptions::default(), "#f=");
    let run = &shown.run;
    let mut gave_up: BTreeMap<(u16, String), u64> = BTreeMap::new();
    for signal in &run.signals {
        if let SignalKind::Stated(node, Fact::TimedOut(txn)) = signal.what {
            gave_up.entry((node.0, txn.to_string())).or_insert(signal.at.as_nanos());
        }
    }
    let (words, mut first) = (EventFormatter::of(run), BTreeSet::new());
    let arrived = run.entries.iter().filter(|one| {
        one.kind == TraceKind::Deliver && one.who != one.peer && first.insert(one.cause)
    });
    let is_late = |one: &&splitbrain::engine::observe::trace::TraceEntry| {
        let line = words.line(one);
        let sent = run.entries[one.cause.0 as usize - 1].at.as_nanos();
        let mut names = line.split(|c: char| !c.is_ascii_alphanumeric());
        names.any(|name| {
            let at = gave_up.get(&(one.who.0, name.to_owned()));
            at.is_some_and(|at| sent <= *at && *at < one.at.as_nanos())
        })
    };
    let late: BTreeSet<u64> = arrived.filter(is_late).map(|one| u64::from(one.event.0)).collect();
    assert!(late.len() > 5, "some votes arrive after the coordinator timed out");
    assert_eq!(arrivals(&shown.layout(), "late"), late);
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_initially_shows_the_events_and_nodes_that_caused_the_violation() {
    let _alone = lock_browser();
    let plan = plan_of("scenarios/primary_replica/a_deposed_primary_answers_reads.ron", &[]);
    let shown = open_report(plan, &PageOptions::default(), "");
    let nodes_in_view = || {
        shown.browser.wait_for_render();
        let width = shown.number("document.getElementById('scroller').clientWidth");
        let is_in_view = |name: &&str| shown.number(&format!("window.__sb.xOf('{name}')")) < width;
        ["n1", "n2", "n3"].iter().all(is_in_view)
    };
    assert!(nodes_in_view());
    let events = numbers(&shown.layout()["shown"]);
    assert!(events.len() < 80 && 5_000 < shown.run.entries.len(), "{events:?}");
    let partition = shown.run.entries.iter().find(|entry| entry.kind == TraceKind::Cut);
    assert!(events.contains(&partition.expect("the run has a partition").event.0.into()));
    let labels = shown.layout()["labels"].to_string();
    assert!(labels.contains("✗ client") && labels.contains(" events hidden"), "{labels}");
    shown.click_element("#everything");
    assert!(10 < shown.layout()["columns"].as_array().expect("the value is an array").len());
    assert!(nodes_in_view(), "the clients come after the nodes");
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn the_failure_summary_is_shown_first_and_clicking_a_step_selects_its_event() {
    let _alone = lock_browser();
    for scenario in [WINDOW, "scenarios/system/dual_write.ron"] {
        let shown = open_folded_report(plan_of(scenario, &[]), &PageOptions::default(), "");
        let edge = |selector: &str, side: &str| {
            shown.browser.wait_for_render();
            shown.number(&format!(
                "document.querySelector('{selector}').getBoundingClientRect().{side}"
            ))
        };
        shown.browser.size(400, 800);
        assert!(edge(".steps", "bottom") <= edge(".drawing", "top"));
        assert!(shown.number("document.documentElement.scrollWidth") <= 400);
        shown.browser.size(1280, 800);
        assert!(edge(".steps", "right") <= edge(".drawing", "left"));
        let natural = shown.number("document.querySelector('.drawing svg').viewBox.baseVal.height");
        assert!(
            natural * 95 <= edge(".drawing svg", "height") * 100,
            "the picture must not shrink"
        );
        // A long story runs past the first screen, but its fault must be on it.
        let last = if scenario == WINDOW { ".drawing .row.red" } else { "#opening" };
        assert!(edge(last, "bottom") <= 800, "{scenario}");
        let row = |side| edge(".drawing .row.red", side) as f64;
        shown.browser.click(row("right") - 20.0, row("top") + 8.0);
        assert_eq!(shown.run.entries[shown.selected() as usize - 1].kind, TraceKind::Crash);
        shown.click_element(".steps button");
        shown.click_element(".steps .fault button");
        let selected = &shown.run.entries[shown.selected() as usize - 1];
        assert_eq!(selected.kind, TraceKind::Crash, "{scenario}");
        assert!(edge("#scroller", "bottom") <= 800, "the diagram is in view");
        shown.assert_console_empty();
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_states_its_violation_once_above_its_chart_and_folds_the_rest() {
    let _alone = lock_browser();
    let shown = open_folded_report(plan_of(WINDOW, &[]), &PageOptions::default(), "");
    let sentence = shown.run.judgements.iter().find_map(|result| match &result.verdict {
        Verdict::Violated(witness) => Some(&witness.sentence),
        _ => None,
    });
    let text = shown.evaluate("document.body.innerText").to_string();
    assert_eq!(text.matches(sentence.expect("the run fails").as_str()).count(), 1, "{text}");
    assert!(!text.contains("violated"), "{text}");

    let charts = "[...document.querySelectorAll('#lead-charts img')].map((it) => it.dataset.chart)";
    assert_eq!(shown.evaluate(charts), json!(["in_doubt"]));
    assert_eq!(shown.number("document.querySelectorAll('details[open]').length"), 0);
    assert!(shown.number("document.documentElement.scrollHeight") < 1_600, "two screens");
    assert_eq!(shown.hash(), "", "a reload keeps the events folded");

    shown.click_element("#explorer summary");
    shown.browser.wait_for_render();
    assert!(!numbers(&shown.layout()["shown"]).is_empty());
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn delivered_messages_are_solid_arrows_labelled_with_the_unwrapped_message_name() {
    let _alone = lock_browser();
    let plan = plan_of("scenarios/data_sync/small_data_sync.ron", &[]);
    let shown = open_report(plan, &PageOptions::default(), "#f=");
    shown.browser.wait_for_render();
    let layout = shown.layout();
    let labels = layout["labels"].as_array().expect("the value is an array");
    assert!(labels.contains(&json!("Poll")) && !labels.contains(&json!("Broker")), "{labels:?}");
    let arrows = layout["arrows"].as_array().expect("the value is an array");
    assert!(arrows.iter().all(|arrow| arrow["kind"] == "delivered" && arrow["dash"] == json!([])));
    assert!(
        shown.run.entries.iter().any(|entry| entry.kind == TraceKind::Send && 5 <= entry.label)
    );
}

#[test]
#[ignore = "needs Chromium"]
fn the_view_is_restored_from_the_url_fragment() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    for hash in [
        "#e=1071&f=t15&r=0&tab=state&n=p2",
        "#e=100&f=&q=Prepare+-%3E+Yes&only=1&hide=p1%2Cclient1&kinds=Step%2CTimer&s=order",
        "#e=20&f=&cone=past&s=time&z=2.000&tab=scenario",
    ] {
        shown.browser.open_file(&shown.path, hash);
        assert_eq!(shown.hash(), hash);
        let before = shown.layout();
        shown.browser.script("location.reload()");
        shown.browser.wait_for_render();
        assert_eq!(shown.hash(), hash);
        assert_eq!(shown.layout(), before);
    }
    // Invalid values in the fragment are ignored.
    shown.browser.open_file(&shown.path, "#e=999999&hide=nobody&s=sideways&z=-3&tab=<b>&n=x&f=");
    assert_eq!(shown.selected(), 0);
    assert_eq!(numbers(&shown.layout()["shown"]).len(), shown.run.entries.len());
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn html_in_names_is_rendered_as_text_and_never_executed() {
    let _alone = lock_browser();
    let registry = Registry::built_in().with_protocol::<hostile::Hostile>();
    let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
    let text = format!(
        "// {evil} <!-- <script>\nScenario(title: \"{evil}\", protocol: Hostile(), network: (latency: Fixed(\"1ms\")),\n\
         workload: Transfers(clients: 1, rate: \"50/s\", accounts: 3, until: \"1s\"),\n\
         faults: [(id: \"{odd}\", when: At(\"200ms\"), do: Cut(groups: [Nodes([\"{evil}\"]), Rest], for: \"100ms\"))],\n\
         checks: [Durability], run: (for: \"2s\"))",
        evil = quoted(hostile::SCRIPT_INJECTION),
        odd = quoted(hostile::ATTRIBUTE_INJECTION),
    );
    let plan = load(&registry, "hostile", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:?}", error.mistakes));
    let options = PageOptions {
        command: hostile::SCRIPT_INJECTION.to_owned(),
        expected: hostile::ATTRIBUTE_INJECTION.to_owned(),
        ..PageOptions::default()
    };
    let shown = open_report(plan, &options, "");
    assert_eq!(shown.text("h1"), hostile::SCRIPT_INJECTION, "the text is displayed literally");
    let names = shown.evaluate("window.__sb.layout().columns");
    assert!(
        names
            .as_array()
            .expect("the value is an array")
            .contains(&json!(hostile::ATTRIBUTE_INJECTION)),
        "{names}"
    );
    for tab in ["state", "operations", "checks", "charts", "scenario", "event"] {
        shown.click_element(&format!("#tab-{tab}"));
        shown.browser.keys("jjjjjj");
        shown.browser.wait_for_render();
    }
    shown.fill("#search", hostile::SCRIPT_INJECTION);
    shown.fill("#focus", hostile::ATTRIBUTE_INJECTION);
    shown.click_element("#everything");
    let is_not_injected = "document.querySelectorAll('script:not([type])').length === 1 && \
        [...document.querySelectorAll('img')].every((one) => one.src.startsWith('data:image/svg+xml')) && \
        document.querySelectorAll('svg:not(.drawing > svg), [onerror], [onload], iframe, object').length === 0";
    assert_eq!(shown.evaluate(is_not_injected), true, "no name was parsed as an HTML element");
    assert_eq!(shown.evaluate("typeof window.pwned"), "undefined");
    shown.assert_console_empty();
    // The Content Security Policy blocks an injected script even if escaping fails.
    shown.browser.script(
        "const one = document.createElement('script'); one.textContent = 'window.pwned = 4'; document.body.append(one); \
         const box = document.createElement('div'); box.innerHTML = '<img src=x onerror=window.pwned=5>'; document.body.append(box);",
    );
    shown.browser.wait_for_render();
    assert_eq!(shown.evaluate("typeof window.pwned"), "undefined");
    assert!(shown.browser.console().iter().any(|line| line.contains("Content Security Policy")));
}

#[test]
#[ignore = "needs Chromium"]
fn the_report_supports_light_and_dark_themes_and_narrow_windows() {
    let _alone = lock_browser();
    let shown = open_window_scenario("");
    shown.click_element("#verdicts summary");
    let ground = || shown.evaluate("getComputedStyle(document.body).backgroundColor").to_string();
    let canvas = || {
        shown.evaluate("[...document.getElementById('canvas').getContext('2d').getImageData(3, 40, 1, 1).data].slice(0, 3).join()").to_string()
    };
    shown.browser.set_color_scheme("light");
    shown.browser.wait_for_render();
    assert_eq!(
        (ground().as_str(), canvas().as_str()),
        ("\"rgb(255, 255, 255)\"", "\"255,255,255\"")
    );
    shown.browser.set_color_scheme("dark");
    shown.browser.wait_for_render();
    assert_eq!((ground().as_str(), canvas().as_str()), ("\"rgb(20, 23, 26)\"", "\"20,23,26\""));
    shown.click_element("#theme");
    shown.browser.wait_for_render();
    assert_eq!(canvas(), "\"255,255,255\"", "the user's theme overrides the system's");
    for width in [320, 480, 900] {
        shown.browser.size(width, 900);
        for tab in ["event", "state", "operations", "checks", "charts", "scenario"] {
            shown.click_element(&format!("#tab-{tab}"));
            shown.browser.wait_for_render();
            let wide = shown.number("document.documentElement.scrollWidth");
            assert!(wide <= u64::from(width), "{tab} is {wide} px wide in a window of {width} px");
        }
    }
    let small = "[...document.querySelectorAll('button, summary, select, [role=tab]')].filter((one) => one.offsetParent && \
        (one.getBoundingClientRect().height < 24 || one.getBoundingClientRect().width < 24)).map((one) => one.textContent)";
    assert_eq!(shown.evaluate(small), json!([]), "every click target is large enough");
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn the_print_layout_shows_verdicts_and_hides_controls() {
    let _alone = lock_browser();
    let shown = open_window_scenario("");
    shown.browser.print_media();
    let seen = |selector: &str| {
        shown.evaluate(&format!("document.querySelector('{selector}').getClientRects().length > 0"))
    };
    for selector in [".violation", ".steps", ".drawing svg"] {
        assert_eq!(seen(selector), true, "{selector}");
    }
    for selector in [".scrub", "#filters", ".tools", "#canvas", "#rows"] {
        assert_eq!(seen(selector), false, "{selector}");
    }
    assert_eq!(shown.browser.printed_pages(), 1);
}

#[test]
#[ignore = "needs Chromium"]
fn screen_readers_get_the_event_table_labelled_controls_and_the_selection() {
    let _alone = lock_browser();
    let shown = open_window_scenario("#f=");
    shown.browser.keys("j");
    shown.browser.wait_for_render();
    let nodes = shown.browser.accessibility_tree();
    let roles: BTreeSet<&str> =
        nodes.iter().filter_map(|node| node["role"]["value"].as_str()).collect();
    for role in [
        "table",
        "row",
        "columnheader",
        "status",
        "tablist",
        "tab",
        "tabpanel",
        "search",
        "slider",
        "heading",
    ] {
        assert!(roles.contains(role), "{role} is not in {roles:?}");
    }
    assert!(!roles.contains("Canvas"), "canvases are hidden from screen readers");
    assert!(shown.text("#live").starts_with("event 1 of 3862"));
    let nameless: Vec<&Value> = nodes
        .iter()
        .filter(|node| {
            let role = node["role"]["value"].as_str().unwrap_or_default();
            let named = node["name"]["value"].as_str().is_some_and(|name| !name.trim().is_empty());
            ["button", "textbox", "searchbox", "combobox", "checkbox", "slider", "tab"]
                .contains(&role)
                && !named
        })
        .collect();
    assert!(nameless.is_empty(), "{nameless:?}");
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_with_50_000_events_opens_in_under_three_seconds() {
    let _alone = lock_browser();
    let sets =
        [("workload.rate", "\"900/s\""), ("workload.until", "\"10s\""), ("run.for", "\"12s\"")];
    let plan = plan_of(HAPPY, &sets);
    let options = PageOptions { events_max: 50_000, ..PageOptions::default() };
    let shown = open_report(plan, &options, "#f=");
    let all = shown.run.entries.len();
    assert!(all > 50_000, "{all}");
    let opened = shown.load_time();
    assert!(opened.as_secs_f64() < 3.0, "loading took {opened:?}");
    assert_eq!(numbers(&shown.layout()["shown"]).len(), 50_000);
    let frame = "const began = performance.now(); for (let k = 0; k < 10; k++) { \
        document.getElementById('scroller').scrollTop = k * 40000; window.__sb.paint(); } return (performance.now() - began) / 10";
    let frame = shown.browser.script(frame).as_f64().expect("the value is a number");
    assert!(frame < 100.0, "a frame took {frame} ms");
    assert!(shown.text("#window").contains("only"), "the page says that it omits events");
    let counted =
        shown.number("window.__sb.overview.counts.flat().reduce((sum, one) => sum + one, 0)");
    assert_eq!(counted, all as u64, "the overview must count every event");
    eprintln!(
        "{all} events: opened in {opened:?}, {frame:.1} ms a frame, {} bytes",
        std::fs::metadata(&shown.path).expect("the page exists").len()
    );
    shown.assert_console_empty();
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_of_200_000_events_shows_the_window_around_the_violation() {
    let _alone = lock_browser();
    let sets = [
        ("workload.rate", "\"200/s\""),
        ("workload.accounts", "3000"),
        ("workload.until", "\"14s\""),
        ("run.for", "\"20s\""),
        ("faults.window.when", "Before(event: Step(\"ForceDecision\"), nth: 1500)"),
        ("faults.weather.do.for", "\"5ms\""),
    ];
    let plan = plan_of(WINDOW, &sets);
    let shown = open_report(plan, &PageOptions::default(), "#f=");
    let all = shown.run.entries.len();
    assert!(all > 200_000, "{all}");
    let opened = shown.load_time();
    assert!(opened.as_secs_f64() < 3.0, "loading took {opened:?}");
    // The window contains the cited event, and three quarters of it precede that event.
    let actual = numbers(&shown.layout()["shown"]);
    let (first, last) = (actual[0], actual[actual.len() - 1]);
    assert_eq!((actual.len(), last - first), (50_000, 49_999));
    let cited = shown.run.judgements.iter().find_map(|one| match &one.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|one| one.event.0).min(),
        _ => None,
    });
    let cited = u64::from(cited.expect("a node is blocked"));
    assert!(40_000 < first, "the displayed range must start after event 40,000: {first}");
    assert_eq!(
        cited - first,
        37_500,
        "event #{cited} must be 37,500 events after the first displayed one, #{first}"
    );
    let buttons = shown.evaluate("[...document.querySelectorAll('.evidence button')].map((one) => Number(one.dataset.event))");
    assert_eq!(numbers(&buttons)[0], cited);
    shown.click_element(&format!(".evidence button[data-event='{cited}']"));
    shown.click_element("#tab-state");
    shown.browser.wait_for_render();
    assert_eq!(shown.selected(), cited);
    // The displayed state matches the simulated state.
    let who = NodeId(shown.run.entries[cited as usize - 1].who.0);
    let mut stepper = Stepper::new(&shown.plan, Seed(1), u64::MAX);
    stepper.go(stepper.stop_of(EventId(cited as u32)));
    let now = stepper.world().look(who).state;
    let (field, value) = now
        .iter()
        .find(|(field, _)| field == "in_doubt")
        .expect("the node has the field `in_doubt`");
    let script = format!(
        "(() => {{ const cell = document.querySelector('#panel .state tr[data-field={field}]').cells[1].cloneNode(true); \
         cell.querySelectorAll('del').forEach((one) => one.remove()); return cell.textContent; }})()"
    );
    assert_eq!(shown.evaluate(&script), value.as_str());
    // The overview counts all events except network-wide ones, which are drawn as bands.
    let nowhere = |kind: TraceKind| {
        matches!(kind, TraceKind::Cut | TraceKind::Mend | TraceKind::Refuse | TraceKind::Heal)
    };
    let placed = shown.run.entries.iter().filter(|entry| !nowhere(entry.kind)).count();
    assert!(placed < all, "some events, such as the partition, belong to no node");
    let counted =
        shown.number("window.__sb.overview.counts.flat().reduce((sum, one) => sum + one, 0)");
    assert_eq!(counted, placed as u64, "the overview must count every event");
    assert!(shown.text("#window").contains("only"), "the page says that it omits events");
    let frame = "const began = performance.now(); for (let k = 0; k < 10; k++) { \
        document.getElementById('scroller').scrollTop = k * 40000; window.__sb.paint(); } return (performance.now() - began) / 10";
    let frame = shown.browser.script(frame).as_f64().expect("the value is a number");
    assert!(frame < 100.0, "a frame took {frame} ms");
    eprintln!(
        "{all} events: opened in {opened:?}, {frame:.1} ms a frame, {} bytes",
        std::fs::metadata(&shown.path).expect("the page exists").len()
    );
    shown.assert_console_empty();
}
