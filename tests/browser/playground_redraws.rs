//! The law of redraws: a redraw changes no focus, no selection and no typed text.
//!
//! ```text
//!   each panel and view · each exercise · a report ──▶ redraws.js
//! ```

use super::{
    amount::amount,
    corpus::{Case, assert_caught, assert_no_violation, lessons_and_sample, wide_sample},
    driver::Browser,
    lock_browser,
    playground::with_playground,
    playground_page::Page,
    repository::{Shipped, read_file},
};

/// Draws every part of the playground again, as a new run does.
const NEW_RUN: &str = "import('./session.js').then(({session}) => session.changed.emit())";

/// Returns the changes that `redraw`, an expression, makes to the controls below `root`.
fn violations(browser: &Browser, location: &str, root: &str, redraw: &str) -> Vec<String> {
    let call = format!("return inspectRedraws({root:?}, () => {redraw});");
    let found = browser.script(&(read_file("tests/browser/redraws.js") + &call));
    assert!(found["count"].as_u64() > Some(0), "{location} has nothing in {root}");
    let faults: Vec<String> =
        serde_json::from_value(found["faults"].clone()).expect("the script returns sentences");
    faults.iter().map(|fault| format!("{location}: {fault}")).collect()
}

fn violations_in_playground(page: &Page<'_>, case: &Case) -> Vec<String> {
    page.open_text(&case.name, &case.text);
    let mut found = Vec::new();
    let mut inspect = |root| found.extend(violations(page.browser, &case.name, root, NEW_RUN));
    page.click("#tab-cluster");
    inspect("header, #outcome, #player");
    // A link and a message have actions of their own. The last selection is a node.
    for part in [".link", ".message", ".node"] {
        let press = "dispatchEvent(new Event('pointerdown'))";
        if page.eval(&format!("$('#cluster {part}')?.{press} ?? false")) == true {
            inspect("#actions, #cluster");
        }
    }
    for tab in ["overview", "state", "faults", "steps", "settings", "text"] {
        page.click(&format!("#tab-{tab}"));
        inspect("#details .panel");
    }
    found
}

fn check_law(cases: &[Case]) {
    with_playground(|page| {
        let found: Vec<String> =
            cases.iter().flat_map(|case| violations_in_playground(page, case)).collect();
        assert_no_violation(&found);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_redraw_keeps_the_input_in_the_lessons() {
    check_law(&lessons_and_sample());
}

#[test]
#[ignore = "needs Chromium"]
fn a_redraw_keeps_the_input_in_a_wide_sample() {
    check_law(&wide_sample());
}

#[test]
#[ignore = "needs Chromium"]
fn a_redraw_keeps_the_input_in_the_exercises() {
    let redraw = "document.querySelectorAll('.whole-file textarea')\
                  .forEach((it) => it.dispatchEvent(new Event('change')))";
    with_playground(|page| {
        page.open("#exercise=0");
        let mut found = Vec::new();
        for number in (0..page.count("#exercise-choice option")).step_by(amount(4, 2)) {
            let name = page.string(&format!("$$('#exercise-choice option')[{number}].value"));
            page.open(&format!("#exercise={name}"));
            found.extend(violations(page.browser, &name, "#parts", redraw));
        }
        assert_no_violation(&found);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_redraw_keeps_the_focus_in_the_charts_and_in_the_panels_of_a_report() {
    let case = Case::of(&Shipped::named("two_phase_commit/first_failure"));
    with_playground(|page| {
        page.open_text(&case.name, &case.text);
        page.click("#tab-charts");
        assert_no_violation(&violations(page.browser, "charts", "#charts-view", NEW_RUN));
    });

    let _alone = lock_browser();
    let browser = Browser::open();
    let report = case.write_report(&browser.downloads);
    let mut found = Vec::new();
    for tab in ["event", "state", "checks", "charts", "scenario"] {
        browser.open_file(&report, &format!("#e=20&tab={tab}"));
        let redraw = "document.getElementById('zoom-in').click()";
        found.extend(violations(&browser, tab, "#filters, #panel", redraw));
    }
    assert_no_violation(&found);

    // Another event replaces the panel's contents.
    browser.open_file(&report, "#e=20&tab=state");
    browser.script("document.getElementById('state-node').focus()");
    browser.script("document.getElementById('forth').click()");
    assert_eq!(browser.script("return document.activeElement.id"), "state-node");
}

#[test]
#[ignore = "needs Chromium"]
fn the_law_fails_if_a_redraw_moves_the_focus_or_the_caret_or_resets_a_value() {
    with_playground(|page| {
        for (mutation, expected) in [
            ("it.blur()", "changes the focus"),
            ("it.type === 'text' && it.setSelectionRange(0, 0)", "changes the selection"),
            ("it.type === 'text' && (it.value = it.defaultValue)", "changes the typed text"),
        ] {
            page.open("#scenario=two_phase_commit/first_failure");
            page.click("#tab-settings");
            let redraw =
                format!("{NEW_RUN}.then(() => ((it) => {mutation})(document.activeElement))");
            assert_caught(&violations(page.browser, "mutant", "#settings", &redraw), expected);
        }
    });
}
