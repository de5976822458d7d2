//! Completion and documentation in the playground's editor.
//!
//! ```text
//!   keys ──▶ a list ──Enter──▶ the text          F1 or the pointer ──▶ documentation
//! ```

use super::{
    lock_browser,
    playground_page::{ENTER, ESCAPE, Page, on_each_back_end},
};
use serde_json::json;

const DOWN: &str = "\u{E015}";
const F1: &str = "\u{E031}";
const TABLE: &str = "<img src=x onerror=alert(1)>";

/// Focuses the editor, with the cursor after the first occurrence of a text.
fn move_cursor_after(page: &Page<'_>, text: &str) {
    let offset = format!("$('#text').value.indexOf({0}) + {0}.length", json!(text));
    page.eval(&format!("$('#text').focus(), $('#text').setSelectionRange({offset}, {offset})"));
}

#[test]
#[ignore = "needs Chromium"]
fn the_editor_numbers_its_lines_and_highlights_their_syntax() {
    let _alone = lock_browser();
    on_each_back_end(|page| {
        page.open("#scenario=two_phase_commit/happy_path");
        let long = "word ".repeat(60);
        let text = format!("// {long}\nScenario(\n\n  title: \"{TABLE}\n// SELECT\", seed: 12)");
        page.paste(&text);
        let texts = |selector: &str| {
            page.eval(&format!("$$('#marks {selector}').map((part) => part.textContent).join('|')"))
        };
        assert_eq!(texts(".comment"), format!("// {long}"));
        assert_eq!(texts(".field"), "title|seed");
        assert_eq!(texts(":is(.keyword, .number)"), "SELECT|12");
        assert_eq!(page.text("#marks"), format!("{text}\n"));
        assert_eq!(
            page.eval("$$('#marks .line').map((line) => line.dataset.line).join('')"),
            "12345"
        );
        assert_eq!(page.eval("$('#text').scrollHeight - $('#sheet').offsetHeight"), 0);
        assert_eq!(page.count("#marks img"), 0);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn editor_completion_and_docs_work_by_keyboard_and_escape_html() {
    let _alone = lock_browser();
    on_each_back_end(|page| {
        page.open("#scenario=two_phase_commit/happy_path");
        page.paste(&format!(
            r#"Scenario(title: "😀", protocol: System(
                databases: {{"db": (tables: {{"{TABLE}": (key: "id")}})}},
                services: {{"app": (workers: 2, handlers: [(on: Request("get"), do: [])])}}))"#
        ));
        move_cursor_after(page, "work");
        page.browser.keys(F1);
        page.wait_for("!$('#assist').hidden");
        assert!(page.text("#documentation").contains("Default: 64"));
        page.browser.keys(ESCAPE);
        assert_eq!(page.eval("$('#assist').hidden"), true);

        move_cursor_after(page, "do: [");
        page.browser.keys("Loc");
        page.wait_for("!$('#assist').hidden && $('#completions').textContent === 'Lock'");
        page.browser.keys(ENTER);
        page.wait_for("!$('#assist').hidden");
        page.browser.keys(DOWN);
        assert_eq!(page.text("#completions [aria-selected=true]"), TABLE);
        assert_eq!(page.count("#assist img"), 0);
        page.browser.keys(ENTER);
        assert!(page.scenario().contains(&format!("do: [Lock(\"{TABLE}\")]")));
        assert_eq!(
            page.eval("[$('#assist').hidden, document.activeElement.id]"),
            json!([true, "text"])
        );
    });
}
