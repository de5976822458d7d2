//! The playground takes each input once and as it was meant, and keeps it in links, tabs and reloads.
//!
//! These tests use real keys and clicks. `playground_redraws.rs` has the law for all controls.

use super::{
    playground::{open_tab, with_playground},
    playground_page::{ALT, CONTROL, ENTER, Page, SHIFT, TAB},
};
use serde_json::json;

const BLOCKED: &str = "#scenario=two_phase_commit/first_failure";
const HAPPY: &str = "#scenario=two_phase_commit/happy_path";
const LOSS: &str = "[data-path='network.client.loss']";
const SEED: &str = "[data-path=silent] input";

fn value(page: &Page<'_>, selector: &str) -> String {
    page.string(&format!("$({}).value", json!(selector)))
}

fn reload(page: &Page<'_>) {
    page.browser.reload();
    page.wait_until_ready();
}

fn chord(page: &Page<'_>, keys: &[&str]) {
    page.browser.chord(&keys.concat());
    page.wait_until_ready();
}

/// Replaces the value of a field, and stays in it.
fn type_over(page: &Page<'_>, selector: &str, text: &str) {
    page.click(selector);
    page.eval("document.activeElement.select()");
    page.press(text);
}

#[test]
#[ignore = "needs Chromium"]
fn typing_after_a_tab_replaces_the_selected_value() {
    with_playground(|page| {
        page.open("#scenario=quorum/happy_path");
        open_tab(page, "settings");
        type_over(page, "[id='set-protocol.spares']", "1");
        page.press(TAB);
        assert!(page.scenario().contains("spares: 1"));
        page.press(&format!("2{ENTER}"));
        assert_eq!(value(page, "[id='set-protocol.coordinators']"), "2");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_value_may_have_quotes_and_a_refused_one_stays_until_it_is_corrected() {
    with_playground(|page| {
        let (rate, error) = ("[id='set-workload.rate']", "[id='error-workload.rate']");
        page.open(HAPPY);
        open_tab(page, "settings");
        page.enter(rate, "fast");
        page.enter("#seed", "2");
        assert_eq!(value(page, rate), "fast");
        assert!(page.text(error).contains("fast"));
        page.enter(rate, "\"7/s\"");
        assert!(page.scenario().contains("rate: \"7/s\""));
        assert_eq!([value(page, rate), page.text(error)], ["7/s", ""]);

        page.open("#exercise=torn_wal");
        for typed in ["\"1.5ms\"", "“1.5ms”", "1.5ms"] {
            page.enter("[data-path=latency] input", typed);
            let file = value(page, "[data-file='answers.ron'] .whole-file textarea");
            assert!(file.contains("latency: \"1.5ms\","), "{typed}: {file}");
        }
    });
}

#[test]
#[ignore = "needs Chromium"]
fn answers_survive_a_second_tab_and_a_reload_during_typing() {
    with_playground(|page| {
        page.open("#exercise=hello_drop");
        page.browser.in_second_tab(|| {
            page.open("#exercise=hello_drop");
            page.enter(SEED, "17");
        });
        page.wait_for(&format!("$({}).value === '17'", json!(SEED)));
        page.click("[data-path=knows] [value=No]");
        type_over(page, LOSS, "3%");
        reload(page);
        assert_eq!([value(page, SEED), value(page, LOSS)], ["17", "3%"]);
        assert_eq!(value(page, "[data-path=knows] :checked"), "No");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_link_and_a_reload_keep_the_step_the_event_and_the_view() {
    with_playground(|page| {
        let position = || {
            let event = page.string("$('#event').dataset.event");
            [page.text("#caption-place"), event, page.text("#views [aria-selected=true]")]
        };
        let assert_kept = || {
            let (before, link) = (position(), page.shared_link());
            let fragment = &link[link.find('#').expect("the link has a fragment")..];
            page.wait_for(&format!("location.hash === {}", json!(fragment)));
            page.open(fragment);
            assert_eq!(position(), before);
            reload(page);
            assert_eq!(position(), before);
        };
        page.open(BLOCKED);
        for step in 1..=page.count("#story li") {
            page.click(&format!("#story-step-{step}"));
            assert_kept();
        }
        open_tab(page, "diagram");
        page.click("#step-back");
        assert_kept();
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_double_click_adds_or_removes_one_fault_but_takes_two_steps() {
    with_playground(|page| {
        let double_click = |selector| {
            let (x, y) = page.centre_of(selector);
            page.browser.click_times(x, y, 2);
            page.wait_until_ready();
        };
        let event = || page.eval("Number($('#event').dataset.event)").as_u64().expect("an event");
        page.open(HAPPY);
        let first = event();
        double_click("#step");
        assert_eq!(event(), first + 2);

        for (node, fault) in [("c", "#crash"), ("p1", "#pause")] {
            page.click(&format!("[data-node={node}]"));
            double_click(fault);
        }
        open_tab(page, "faults");
        assert_eq!(page.count("[data-fault]"), 2);
        double_click("[data-fault] .heading > button");
        assert_eq!(page.count("[data-fault]"), 1);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn shortcuts_work_wherever_the_focused_control_has_no_use_for_them() {
    with_playground(|page| {
        page.open(BLOCKED);
        for control in ["#scrub", "#speed", "#tab-overview"] {
            page.click("#story-step-2");
            page.eval(&format!("$('{control}').focus()"));
            page.press("]");
            chord(page, &[ALT, "]"]);
            chord(page, &[CONTROL, ALT, "]"]);
            page.press("[");
            assert!(page.text("#caption-place").contains("step 4 of"), "{control}");
        }

        let original = page.scenario();
        let edited = format!("// edited\n{original}");
        page.paste(&edited);
        page.click("#undo");
        page.click("#redo");
        page.click("#source");
        chord(page, &[CONTROL, "z"]);
        assert_eq!(page.scenario(), original);
        chord(page, &[CONTROL, SHIFT, "z"]);
        assert_eq!(page.scenario(), edited);
        page.press(" ");
        chord(page, &[CONTROL, "z"]);
        assert_eq!(page.scenario(), edited, "the text area undoes its own typing");
    });
}
