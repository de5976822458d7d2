//! The law of labels: no label of a story's step is cut or covered, on a projector or on a phone.
//!
//! ```text
//!   each view of the playground · the report ──▶ two screens ──▶ each step ──▶ story_labels.js
//! ```

use super::{
    corpus::{Case, assert_caught, assert_no_violation, lessons_and_sample, wide_sample},
    driver::Browser,
    playground::{open_tab, with_playground},
    playground_page::Page,
    repository::{Shipped, read_file},
};

const SCREENS: [(u32, u32); 2] = [(1280, 720), (390, 720)];
const PLAYGROUND_STEPS: &str = "#story li > button";
const REPORT_STEPS: &str = "#opening .steps button";

/// Inspects the open picture at each step that one of `buttons` goes to.
fn violations(browser: &Browser, location: &str, buttons: &str) -> Vec<String> {
    let scripts =
        read_file("tests/browser/labels.js") + &read_file("tests/browser/story_labels.js");
    let found = browser.script(&format!("{scripts}return inspectSteps({buttons:?});"));
    let faults: Vec<String> = serde_json::from_value(found).expect("the script returns sentences");
    faults.iter().map(|fault| format!("{location}, {fault}")).collect()
}

fn violations_in_playground(page: &Page<'_>, case: &Case) -> Vec<String> {
    let mut found = Vec::new();
    page.open_text(&case.name, &case.text);
    for (width, height) in SCREENS {
        page.browser.size(width, height);
        for view in ["sequence", "cluster", "diagram", "waterfall"] {
            if page.count(&format!("#tab-{view}[hidden]")) == 0 {
                open_tab(page, view);
                let location = format!("{}, {view} at {width} px", case.name);
                found.extend(violations(page.browser, &location, PLAYGROUND_STEPS));
            }
        }
    }
    found
}

fn violations_in_report(browser: &Browser, case: &Case) -> Vec<String> {
    let mut found = Vec::new();
    browser.open_file(&case.write_report(&browser.downloads), "");
    for (width, height) in SCREENS {
        browser.size(width, height);
        let location = format!("{}, report at {width} px", case.name);
        found.extend(violations(browser, &location, REPORT_STEPS));
    }
    found
}

fn check_law(cases: &[Case]) {
    with_playground(|page| {
        let mut found = Vec::new();
        for case in cases {
            found.extend(violations_in_playground(page, case));
        }
        for case in cases.iter().filter(|_| !page.is_static) {
            found.extend(violations_in_report(page.browser, case));
        }
        assert_no_violation(&found);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn each_step_can_be_read_in_the_lessons() {
    let mut cases = lessons_and_sample();
    // These have many messages between two cards, and many cards.
    let crowded = ["wal/an_asynchronous_standby_loses_the_lag", "saga_orchestration/lost_update"];
    cases.extend(crowded.map(|name| Case::of(&Shipped::named(name))));
    check_law(&cases);
}

#[test]
#[ignore = "needs Chromium"]
fn each_step_can_be_read_in_a_wide_sample() {
    check_law(&wide_sample());
}

#[test]
#[ignore = "needs Chromium"]
fn the_law_fails_for_each_way_to_spoil_a_label() {
    let style = |rule: &str| format!("document.styleSheets[0].insertRule({rule:?})");
    let caption = |text: &str| {
        format!(
            "import('./player.js').then(({{player: {{trace: {{viewer}}}}}}) => {{ \
             viewer.diagram.captions[1].text = {text:?}; viewer.layOut(); }})"
        )
    };
    let mutants = [
        ("cluster", style(".face .head b { max-width: 3px; overflow: hidden }"), "is clipped by"),
        ("cluster", style(".face b { font-size: 5px !important }"), "is too small"),
        ("cluster", style(".face .field { margin-top: -16px }"), "overlaps"),
        (
            "sequence",
            style(".highlight { fill: red !important; fill-opacity: 1 !important }"),
            "is covered by",
        ),
        ("sequence", style(".row { translate: 0 -2000px }"), "is out of view"),
        ("diagram", caption("2. p logged"), "is not in the diagram"),
        ("diagram", caption("2. p logged the wri…"), "is shortened"),
    ];
    with_playground(|page| {
        for (view, mutation, expected) in &mutants {
            page.open("#scenario=wal/first_failure");
            open_tab(page, view);
            page.eval(mutation);
            assert_caught(&violations(page.browser, "mutant", "#story-step-2"), expected);
        }
    });
}
