//! The playground's exercise view in a real browser, against the server and the static build.
//!
//! ```text
//!   task ──▶ controls ──Verify──▶ points and messages ◀── `exercise verify` on the same files
//! ```

use super::{
    hostile::ATTRIBUTE_INJECTION,
    lock_browser,
    playground_page::{PROGRAM, Page, TAB, on_each_back_end},
};
use serde_json::{Value, json};
use std::{path::Path, process::Command};

const LOSS: &str = "[data-path='network.client.loss']";
const SCENARIO: &str = ".part[data-file='scenario.ron']";

/// Runs `body` on the web playground, once per back end (local server and, if available, static
/// build), while holding the browser lock.
fn with_playground(body: impl Fn(&Page<'_>)) {
    let _guard = lock_browser();
    on_each_back_end(body);
}

/// Asserts that the page grades an exercise as the `exercise verify` command does. Parts after the
/// first failed one are skipped, because the command only summarizes them.
fn assert_same_as_command_line(page: &Page<'_>, folder: &str, code: i32) {
    let workspace = Path::new(env!("CARGO_TARGET_TMPDIR")).join("playground_exercises");
    _ = std::fs::remove_dir_all(&workspace);
    assert!(Command::new(PROGRAM).args(["exercise", "init"]).arg(&workspace).output().is_ok());
    let parts = page.eval(
        "$$('.part').map((part) => [part.dataset.file, part.querySelector('.whole-file textarea').value, \
         part.querySelector('.feedback').dataset.outcome, [...part.querySelectorAll('.claim')].map(\
         (line) => `  ${line.closest('li').firstChild.textContent} ${line.textContent}\\n`).join('')])",
    );
    let parts: Vec<[String; 4]> = serde_json::from_value(parts).expect("every part is verified");
    for [file, text, ..] in &parts {
        std::fs::write(workspace.join(folder).join(file), text).expect("the folder exists");
    }
    let mut verify = Command::new(PROGRAM);
    let output = verify.args(["exercise", "verify", folder, "--in"]).arg(&workspace).output();
    let output = output.expect("the program runs");
    let screen = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{screen}");
    for [file, _, outcome, lines] in &parts {
        let (_, below) = screen
            .split_once(&format!("{file}: {outcome}\n"))
            .expect("the command line prints the same outcome");
        let (_goal, below) = below.split_once('\n').expect("the output has a line for the goal");
        // The page shows as code what the command puts in backticks.
        assert_eq!(below.replace('`', "").split("\n\n").next(), Some(lines.trim_end()));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn an_exercise_solved_in_the_browser_gets_the_same_results_as_exercise_verify() {
    with_playground(|page| {
        page.open("");
        page.click("#exercises");
        assert!(page.text("#task").contains("Set network.client.loss so that"));
        page.click("#other-files summary");
        page.click("#other-files [data-run]");
        page.click("#find");
        let seed = page.string("$('#seed').value");
        page.click("#exercises");
        page.enter("[data-path=silent] input", &seed);
        page.click("[data-path=knows] [value=No]");
        page.enter(LOSS, "0.5%");
        page.click("#verify");
        assert_eq!(page.text("#score"), "5 of 10 points");
        assert_same_as_command_line(page, "00_hello_drop", 1);

        let seed = page.string("$('[data-seed]').dataset.seed");
        page.click("[data-seed]");
        assert_eq!(page.string("$('#seed').value"), seed);
        assert!(page.scenario().contains("0.5%"));
        assert_eq!(page.string("$('#outcome').dataset.outcome"), "unmet");
        page.eval("history.back()");
        page.wait_for("!$('#exercise').hidden");

        page.click("#hint");
        page.open("#exercise=0");
        assert_eq!(page.string(&format!("$({}).value", json!(LOSS))), "0.5%");
        assert_eq!(page.count("#hints li"), 1);
        page.enter(LOSS, "4%");
        page.click("#verify");
        assert_eq!(page.text("#score"), "10 of 10 points");
        assert_eq!(page.eval("$('#debrief').hidden"), false);
        assert!(page.text("#exercise-choice option").starts_with('✔'));
        assert_same_as_command_line(page, "00_hello_drop", 0);

        let is_ticked = || page.text("#exercise-choice option").starts_with('✔');
        page.open("#exercise=0");
        assert!(is_ticked(), "the exercise must stay marked as solved after a reload");
        assert_eq!(page.text("#score"), "10 of 10 points");
        assert_eq!(page.count("#debrief:not([hidden]) a[href^='#exercise=']"), 1);
        page.enter(LOSS, "0.5%");
        assert_eq!(page.eval("$('#debrief').hidden"), true);
        assert!(!is_ticked(), "editing the answer must clear the solved mark");
        page.open("#exercise=0");
        assert!(!is_ticked());
    });
}

/// Replaces the value of a text area, then removes the focus from it.
fn paste(page: &Page<'_>, selector: &str, text: &str) {
    page.eval(&format!("($({0}).focus(), $({0}).select())", json!(selector)));
    page.eval(&format!("document.execCommand('insertText', false, {})", json!(text)));
    page.press(TAB);
}

#[test]
#[ignore = "needs Chromium"]
fn unfinished_work_survives_a_reload_and_verification_can_be_cancelled() {
    with_playground(|page| {
        let handler = "textarea[data-path]";
        let value = || page.string("$('textarea[data-path]').value");
        page.open("#exercise=sql_races");
        let starter = value();
        let unbalanced = starter.replace("])]", "]");
        paste(page, handler, &unbalanced);
        page.open("#exercise=sql_races");
        assert_eq!(value(), unbalanced);
        page.click("#verify");
        assert!(page.text("#notice-text").starts_with("protocol.services.shop.handlers[0].do: "));
        assert_eq!(page.count(".feedback[data-outcome]"), 0);

        // The request ends only when it is cancelled, however fast the machine is.
        paste(page, handler, &starter);
        page.eval(
            "import('./session.js').then(({backend}) => { const send = backend.request; \
             backend.request = (request, options) => request.type !== 'verify' || request.file !== 'scenario.ron' \
             ? send(request, options) : send(request, options).then(() => new Promise((_, reject) => \
             options.signal.aborted ? reject() : (options.signal.onabort = reject))); })",
        );
        page.start("#verify");
        page.wait_for("$('#progress').max === 230");
        page.click("#cancel");
        assert_eq!(page.text("#notice-text"), "Cancelled.");
        assert_eq!(page.text("#score"), "Not verified yet");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn html_in_exercise_instructions_answers_and_rejected_edits_is_rendered_as_text() {
    with_playground(|page| {
        page.open("#exercise=hello_drop");
        page.enter("[data-path=silent] input", ATTRIBUTE_INJECTION);
        page.click(&format!("{SCENARIO} .whole-file summary"));
        let area = format!("{SCENARIO} .whole-file textarea");
        let text = page.string(&format!("$({}).value", json!(area)));
        let field = format!("Scenario(\n    \"x\": {},", Value::from(ATTRIBUTE_INJECTION));
        paste(page, &area, &text.replace("Scenario(", &field));
        page.click("#verify");
        assert!(page.text(".feedback .claim").contains("<svg/onload=window.pwned=3>"));
        assert_eq!(page.count(".feedback[data-outcome=refused]"), 1);

        let task = json!(format!(
            "# {ATTRIBUTE_INJECTION}\n\n- **{ATTRIBUTE_INJECTION}**\n\n| a |\n|---|\n| `{ATTRIBUTE_INJECTION}` |"
        ));
        page.eval(&format!(
            "import('./exercise_markdown.js').then((it) => $('#task').replaceChildren(...it.markdown({task})))"
        ));
        for selector in ["#task h2", "#task li strong", "#task td code"] {
            assert_eq!(page.text(selector), ATTRIBUTE_INJECTION);
        }
        assert_eq!(page.count("#exercise svg"), 0);
        assert_eq!(page.eval("window.pwned"), Value::Null);
    });
}
