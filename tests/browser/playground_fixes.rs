//! The law of fixes: **Apply** gives a green page, and a download that exits with 0.
//!
//! ```text
//!   a failure ──▶ [Shrink] ──▶ Why? ──▶ each Apply ──▶ the summary · Download ──▶ splitbrain run
//! ```

use super::{
    corpus::{Case, assert_caught, assert_no_violation, lessons_and_sample, wide_sample},
    playground::{open_tab, outcome, with_playground},
    playground_page::{ESCAPE, PROGRAM, Page},
    repository::Shipped,
};
use serde_json::Value;
use std::process::Command;

const APPLY: &str = "#causes li button";

/// The applied changes, and those among them that broke the law.
#[derive(Default)]
struct Tally {
    applied: usize,
    violations: Vec<String>,
}

impl Tally {
    /// Asks why the current run fails, and applies each offered change to it.
    fn apply_each_change(&mut self, page: &Page<'_>, location: &str) {
        page.click("#why");
        for nth in 0..page.count(APPLY) {
            page.eval("$('#causes').open || $('#causes').showModal()");
            let label = page.string(&format!("$$('{APPLY}')[{nth}].ariaLabel"));
            page.eval(&format!(
                "$$('{APPLY}').forEach((it, at) => it.toggleAttribute('data-next', at === {nth}))"
            ));
            page.click("#causes [data-next]");
            self.applied += 1;
            if outcome(page) != "holds" {
                let summary = page.text("#summary");
                self.violations.push(format!("{location}, {label}: the page says {summary:?}"));
            }
            let status = page.run_download(&[]).status;
            if !status.success() {
                self.violations.push(format!("{location}, {label}: the download has {status}"));
            }
            page.click("#undo");
        }
        page.press(ESCAPE);
    }

    /// Tests a failure as it is and after shrinking.
    fn add(&mut self, page: &Page<'_>, case: &Case) {
        page.open_text(&case.name, &case.text);
        if outcome(page) != "violated" {
            page.click("#find");
        }
        assert_eq!(outcome(page), "violated", "{}", case.name);
        self.apply_each_change(page, &case.name);
        page.click("#shrink");
        self.apply_each_change(page, &format!("{} after Shrink", case.name));
    }
}

fn check_law(cases: &[Case]) {
    with_playground(|page| {
        let mut tally = Tally::default();
        for case in cases {
            tally.add(page, case);
        }
        assert_no_violation(&tally.violations);
        assert!(tally.applied >= 2 * cases.len(), "only {} changes were offered", tally.applied);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn each_applied_change_passes_in_the_lessons() {
    let mut cases = lessons_and_sample();
    cases.retain(Case::expects_violation);
    // Its first seed passes, and it expects no violation until it is shrunk.
    cases.push(Case::edited("partial", "quorum/happy_path", &["protocol.r=One", "protocol.w=One"]));
    check_law(&cases);
}

#[test]
#[ignore = "needs Chromium"]
fn each_applied_change_passes_in_a_wide_sample() {
    check_law(&wide_sample());
}

#[test]
#[ignore = "needs Chromium"]
fn the_law_fails_if_the_page_or_the_download_still_expects_the_violation() {
    const STALE: &str = r#"replace('expect: Holds', 'expect: Violates("recovery.acknowledged")')"#;
    with_playground(|page| {
        let violations = |mutate: &dyn Fn()| {
            page.open("#scenario=wal/first_failure");
            mutate();
            let mut tally = Tally::default();
            tally.apply_each_change(page, "mutant");
            tally.violations
        };
        // In Firefox, a test's script has globals and modules of its own, so these change `window`.
        let of_run = format!(
            "{{ const {{stringify}} = window.JSON; window.JSON.stringify = (it, ...rest) => \
             stringify(it?.type && it.text ? {{...it, text: it.text.{STALE}}} : it, ...rest); }}"
        );
        assert_caught(&violations(&|| _ = page.browser.script(&of_run)), "the page says");

        let of_file = format!(
            "void (window.Blob = class extends Blob {{ constructor([text], options) {{ \
             super([options ? text.{STALE} : text], options); }} }})"
        );
        assert_caught(&violations(&|| _ = page.eval(&of_file)), "the download has");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_calls_a_change_a_fix_only_if_the_command_does() {
    let scenario = Shipped::named("quorum/first_failure");
    let output = Command::new(PROGRAM).args(["why", &scenario.name, "--format", "json"]).output();
    let report: Value = serde_json::from_slice(&output.expect("the program starts").stdout)
        .expect("the output is JSON");
    let causes = report["causes"].as_array().expect("the report has causes");
    let is_fix = |change: &String| {
        causes.iter().any(|it| it["change"] == *change && it["fix"]["status"] == "fixes")
    };
    with_playground(|page| {
        page.open(&format!("#scenario={}", scenario.name));
        page.click("#why");
        let changes = |groups: &str| -> Vec<String> {
            let changes =
                page.eval(&format!("$$('#causes {groups} li').map((it) => it.dataset.change)"));
            serde_json::from_value(changes).expect("each entry names its change")
        };
        let (fixes, others) =
            (changes("[data-group=fix]"), changes("[data-group]:not([data-group=fix])"));
        assert_eq!(report["repair"]["change"], fixes[0]);
        assert!(fixes.iter().all(is_fix), "{fixes:?}");
        assert!(!others.is_empty() && !others.iter().any(is_fix), "{others:?}");
        assert!(!page.text("#causes").contains('`'));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_fix_that_leaves_a_shrunk_run_untested_is_applied_to_the_run_before_shrinking() {
    let case = Case::edited("fsync", "wal/swarm", &[r#"ablate=["StopAfterFailedSync"]"#]);
    with_playground(|page| {
        page.open_text(&case.name, &case.text);
        for control in ["#find", "#shrink", "#why", "#explain-origin"] {
            page.click(control);
        }
        page.click("#causes [data-group=fix] li button");
        assert_eq!(outcome(page), "holds");
        assert!(page.run_download(&[]).status.success());
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_gives_the_verdicts_of_run() {
    with_playground(|page| {
        page.open("#scenario=two_phase_commit/happy_path");
        let screen = String::from_utf8(page.run_download(&["--verbose"]).stdout).expect("UTF-8");
        let count = screen.matches("not applicable").count();
        assert!(count > 0, "{screen}");
        assert_eq!(page.count(".verdict.not_applicable"), count as u64);
        assert!(page.text("#summary").contains(&format!("{count} not applicable")));

        let fault = r#"faults=[(id: "late", when: Before(event: Step("ForceDecision"), nth: 9999), do: Crash(node: "c", down: "1s"))]"#;
        let case = Case::edited("late", "two_phase_commit/happy_path", &[fault]);
        page.open_text(&case.name, &case.text);
        assert_eq!(page.run_download(&[]).status.code(), Some(2));
        assert_eq!(outcome(page), "undecided");
        assert!(page.text("#summary").contains("the rule late never fired"));

        page.open("#scenario=quorum/happy_path");
        open_tab(page, "settings");
        assert!(page.count("#settings em") > 0 && !page.text("#settings").contains("*home*"));
    });
}
