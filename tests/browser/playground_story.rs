//! The playground's stories, searches and view of a `System`, in a real browser.
//!
//! ```text
//!   a failing run ──▶ story ──▶ caption · cursor · nodes      a row ──click──▶ its key's waterfall
//! ```

use super::{
    hostile::SCRIPT_INJECTION,
    playground::{open_tab, outcome, with_playground},
    playground_page::Page,
};
use serde_json::json;

const BLOCKED: &str = "#scenario=two_phase_commit/coordinator_dies_in_the_window";
const HAPPY: &str = "#scenario=two_phase_commit/happy_path";
const LOST_DEPOSIT: &str = "#scenario=system/lost_deposit";

/// Returns the space-separated names of the nodes whose element has a `data-involved` attribute.
fn involved_nodes(page: &Page<'_>) -> String {
    page.string("$$('[data-involved]').map((node) => node.dataset.node).join(' ')")
}

/// Goes to the first step of the story that contains this text.
fn go_to_step(page: &Page<'_>, text: &str) {
    let step = format!("$$('#story li button').find((it) => it.textContent.includes('{text}'))");
    page.click(&format!("#{}", page.string(&format!("{step}.id"))));
}

#[test]
#[ignore = "needs Chromium"]
fn a_failing_run_opens_on_its_sequence_diagram_which_follows_the_narration() {
    with_playground(|page| {
        for scenario in [BLOCKED, LOST_DEPOSIT] {
            page.open(scenario);
            assert_eq!(page.text("#views [aria-selected=true]"), "Sequence");
            assert_eq!(
                page.eval("$$('#sequence-rows .wide .disc').map((it) => getComputedStyle(it).fill)"),
                page.eval("$$('#story .disc').slice(0, -1).map((it) => getComputedStyle(it).backgroundColor)"),
            );
            page.press("]");
            assert_eq!(page.text("#sequence-rows .wide .current"), "2");

            page.click("#story li:last-child button");
            let bottom = |selector| format!("$('{selector}').getBoundingClientRect().bottom");
            let in_view =
                format!("{} < {} + 2", bottom(".result.current"), bottom("#sequence-rows"));
            assert_eq!(page.eval(&in_view), true);
            page.click("#sequence-rows .wide .step");
            assert!(page.text("#caption-place").starts_with("Story, step 1 of "));
        }
        page.open(HAPPY);
        assert_eq!(page.eval("$('#tab-sequence').hidden && !$('#cluster-view').hidden"), true);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn cards_show_the_transaction_of_the_story_first() {
    with_playground(|page| {
        page.open(BLOCKED);
        open_tab(page, "cluster");
        go_to_step(page, "c crashed");
        for node in ["p1", "p2", "p3"] {
            assert_eq!(page.text(&format!("[data-node={node}] .cell small")), "t15", "{node}");
        }
        assert!(page.text("#story").contains(&page.text(".clients .field span")));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_failing_run_opens_at_its_failure_summary_and_can_play_its_steps() {
    with_playground(|page| {
        page.open(BLOCKED);
        assert!(page.text("#caption-place").starts_with("Story, step 1 of "));
        open_tab(page, "cluster");
        go_to_step(page, "voted yes on t15");
        assert!(page.text("#caption-text").contains("voted yes on t15"));
        assert!(page.string("$('#clock').value").starts_with("0.193"));
        assert_eq!(involved_nodes(page), "p1 p2 p3");

        go_to_step(page, "c crashed");
        page.click("#story-back");
        page.click("#story-next");
        assert_eq!((involved_nodes(page), page.status("c")), ("c".into(), "down".into()));
        assert!(page.text("#story [aria-current]").contains("c crashed"));
        page.press("[");
        assert_eq!(page.status("c"), "up");
        page.enter("#clock", "0.206");
        assert!(
            page.text("#caption-text").contains("c crashed"),
            "the caption must describe the event at the playback position"
        );

        page.click("#story li:nth-last-child(3) button");
        page.click("#story-play");
        page.wait_for("$('#caption').dataset.kind === 'violation'");
        assert_eq!(page.text("#story-play"), "Play story");
        page.open(&format!("{BLOCKED}&v=1&t=1000000000"));
        assert_eq!(
            page.string("$('#clock').value"),
            "1.0000",
            "the time in a link takes precedence"
        );
        page.open(HAPPY);
        assert_eq!(page.eval("$('#caption').hidden && $('#tab-waterfall').hidden"), true);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn adding_a_late_fault_extends_the_run_and_searching_seeds_adds_random_faults() {
    with_playground(|page| {
        page.open(HAPPY);
        page.enter("#clock", "3.88");
        page.click("[data-node=p1]");
        page.click("#pause");
        assert!(page.text("#notice-text").starts_with("run.for is now"));
        page.enter("#clock", "5.8");
        assert_eq!(page.status("p1"), "paused");
        page.enter("#clock", "5.9");
        assert_eq!(page.status("p1"), "up");

        page.open(HAPPY);
        page.click("#find");
        assert!(page.text("#notice-text").contains("adds random faults"));
        assert!(page.scenario().contains("chaos: (mode: Aimed)"));
        assert_eq!(outcome(page), "violated");
        assert!(page.text("#caption-place").starts_with("Story, step 1 of"));
        let (hash, link) = (page.hash(), page.shared_link());
        page.click("#undo");
        assert!(!page.scenario().contains("chaos"));
        page.open(&link[link.find('#').expect("the link has a fragment")..]);
        assert_eq!(page.hash(), hash);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn tables_show_a_lost_update_and_clicking_a_row_follows_its_key() {
    with_playground(|page| {
        page.open(LOST_DEPOSIT);
        open_tab(page, "cluster");
        go_to_step(page, "balance = 322");
        page.wait_for(
            "$('#contents').textContent.includes('balance 319 (uncommitted, request 10)')",
        );
        assert!(page.text("#contents [data-owner=bank1]").contains("balance 322"));
        assert!(page.text("#contents").contains("the lock on accounts id=1"));
        assert!(page.text("#story-setup").contains("isolation: ReadCommitted"));

        let playhead = page.eval("parseFloat($('#playhead').style.left)");
        assert!(
            playhead.as_f64() > Some(50.0),
            "the timeline must omit the idle time at the end of the run: {playhead}"
        );

        page.click("#contents [data-key='id=1']");
        assert_eq!(page.text("#story h2"), "Following id=1");
        page.wait_for("$('#waterfall-view .wide')?.textContent.includes('SET balance = 322')");
        page.click("#waterfall-view .wide .step");
        assert!(page.text("#caption-place").starts_with("id=1, step "));
        page.click("#unfollow");
        page.click("#story [data-key='account=1']");
        assert!(page.text("#story ol").contains("ran SELECT balance"));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_shared_link_keeps_the_followed_key() {
    with_playground(|page| {
        page.open(LOST_DEPOSIT);
        page.click("#story [data-key='account=1']");
        page.click("#story-step-3");
        let story_and_clock = || (page.text("#story"), page.string("$('#clock').value"));
        let (before, link) = (story_and_clock(), page.shared_link());
        let fragment = &link[link.find('#').expect("the link has a fragment")..];
        assert!(fragment.starts_with("#v=1&"), "{fragment}");
        page.open(fragment);
        assert_eq!(page.text("#story h2"), "Following account=1");
        assert_eq!(story_and_clock(), before);

        page.open(&format!("{LOST_DEPOSIT}&key=account%3D99"));
        assert!(page.text("#notice-text").contains("account"));
        assert_eq!(page.text("#story h2"), "Story");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_violation_is_stated_once_in_the_words_of_its_rule() {
    with_playground(|page| {
        page.open(LOST_DEPOSIT);
        let text = page.scenario();
        let (before, rest) = text.split_once("Finally(").expect("the scenario has a query rule");
        let query = &rest[rest.find("no_rows").expect("the rule has a query")..];
        page.paste(&format!("{before}Finally(sentence: {}, {query}", json!(SCRIPT_INJECTION)));
        open_tab(page, "overview");
        page.click("#story li:last-child button");
        let screen = page.string("$('main').innerText");
        assert_eq!(screen.matches(SCRIPT_INJECTION).count(), 1, "{screen}");
        assert!(!screen.contains("GROUP BY"), "{screen}");
        assert_eq!(page.count("body script, [onerror], img"), 0);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn traffic_outside_the_story_is_dimmed_and_idle_time_is_folded() {
    with_playground(|page| {
        page.open("#scenario=saga_orchestration/dirty_read");
        open_tab(page, "cluster");
        go_to_step(page, "free stock");
        assert!(page.count(".message.dimmed") > 0 && page.count(".message:not(.dimmed)") > 0);
        assert_eq!(page.count(".message.dimmed:not(.unlabelled)"), 0);
        assert!(page.text("[data-node=inventory]").contains("free stockitem 0"));
        page.enter("#clock", "0.5");
        assert!(page.count(".message") > 0);
        assert_eq!(
            page.count(".message.dimmed"),
            0,
            "no message may be dimmed after the last step of the failure explanation"
        );

        page.open("#scenario=system/checkout");
        assert!(page.count("#timeline .fold") > 0);
        page.enter("#clock", "3");
        let playhead = page.eval("parseFloat($('#playhead').style.left)");
        assert!(playhead.as_f64() > Some(25.0), "{playhead}");
        page.eval("$('#scrub').dispatchEvent(new Event('input'))");
        let time: f64 = page.string("$('#clock').value").parse().expect("the clock has a number");
        assert!(
            (time - 3.0).abs() < 0.02,
            "the slider must use the same time scale as the playhead: {time}"
        );
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_checkout_system_is_laid_out_by_component_in_data_flow_order() {
    with_playground(|page| {
        page.open("#scenario=system/checkout");
        for (width, axis) in [(1280, "x"), (400, "y")] {
            page.browser.size(width, 800);
            let flow = format!(
                "['gateway', 'shop', 'orders_db', 'shop_relay', 'orders', 'order_status'].map((name) => \
                 $(`[data-component=${{name}}]`).getBoundingClientRect().{axis})"
            );
            page.wait_for(&format!(
                "{flow}.every((at, nth, all) => nth === 0 || all[nth - 1] + 40 < at)"
            ));
            let is_inside = "((node, box) => box.left <= node.left && node.right <= box.right && \
                 box.top <= node.top && node.bottom <= box.bottom)(...['[data-node=orders_db3]', \
                 '[data-component=orders_db]'].map((it) => $(it).getBoundingClientRect()))";
            assert_eq!(page.eval(is_inside), true, "overflow at a width of {width} px");
        }
        page.enter("#clock", "2.5");
        page.wait_for("$('#contents').textContent.includes('shop: lag')");
        assert!(page.text("#partitions").contains("shop1, orders_db1 cut off from 14 nodes"));
        assert!(page.text("#partitions").contains("no messages from psp1 to"));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn html_in_a_value_is_rendered_as_text_in_tables_summaries_and_waterfalls() {
    with_playground(|page| {
        page.open(LOST_DEPOSIT);
        let field = format!("\"account\": Is(1), \"memo\": Is({})", json!(SCRIPT_INJECTION));
        page.paste(&page.scenario().replace("\"account\": Is(1)", &field));
        open_tab(page, "overview");
        open_tab(page, "cluster");
        go_to_step(page, "SELECT balance");
        page.wait_for("$('#contents').textContent.includes('<img')");
        page.click("#caption-keys button");
        page.wait_for("$('#waterfall-view .wide')?.textContent.includes('<img')");
        open_tab(page, "sequence");
        assert!(page.text("#sequence-rows .wide").contains("<img"));
        assert_eq!(page.count("body script, [onerror], [onload], img"), 0);
        assert_eq!(page.eval("typeof window.pwned"), "undefined");
    });
}
