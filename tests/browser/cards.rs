//! The playground's cards and links in a real browser.
//!
//! ```text
//!   scenario, time ──▶ page ──▶ roles · cells · cut links · no overlap · markup as text
//! ```

use super::{
    hostile::SCRIPT_INJECTION,
    lock_browser,
    playground_page::{Page, on_each_back_end},
};
use serde_json::json;

/// Runs `body` on the web playground, once per back end (local server and, if available, static
/// build), while holding the browser lock.
fn with_playground(body: impl Fn(&Page<'_>)) {
    let _guard = lock_browser();
    on_each_back_end(body);
}

#[test]
#[ignore = "needs Chromium"]
fn two_leaders_are_drawn_and_no_card_overflows() {
    with_playground(|page| {
        let roles = "$$('.node').map((node) => node.dataset.role)";
        page.open("#scenario=raft/deposed_leader_reads&t=230000000");
        assert_eq!(page.eval(roles), json!(["leader", "leader", "follower"]));
        page.enter("#clock", "0.45");
        assert_eq!(page.eval(roles), json!(["follower", "leader", "follower"]));
        for width in [1280, 400] {
            page.browser.size(width, 800);
            page.wait_for(
                "$('#cluster').clientWidth <= $('#cluster-view').clientWidth && \
                 $$('foreignObject .face').every((face) => face.scrollWidth <= face.clientWidth \
                 && face.scrollHeight <= face.parentNode.height.baseVal.value)",
            );
        }
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_one_way_partition_is_labelled_with_its_direction() {
    with_playground(|page| {
        page.open("#scenario=wal/a_lease_is_counted_from_before_it_was_asked_for&t=300000000");
        assert_eq!(
            page.eval("$$('.link.one-way').map((link) => link.dataset.link)"),
            json!(["p s"])
        );
        assert_eq!(page.text(".cut-sign text"), "p → s cut");
        page.open("#scenario=raft/deposed_leader_reads&t=230000000");
        assert_eq!((page.count(".link.cut"), page.count(".link.one-way")), (2, 0));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn html_on_a_node_card_is_rendered_as_text() {
    with_playground(|page| {
        page.open("#scenario=saga_orchestration/happy_path");
        page.paste(&format!(
            "Scenario(title: \"Markup\", \
             protocol: SagaOrchestration(steps: [(name: {SCRIPT_INJECTION:?}, service: Order)]), \
             workload: Orders(rate: \"50/s\", until: \"1s\"), checks: [Saga], run: (for: \"2s\"))"
        ));
        page.enter("#clock", "1.5");
        assert!(page.text("[data-node=orchestrator]").contains(SCRIPT_INJECTION));
        assert!(page.text("[data-node=order]").contains(SCRIPT_INJECTION));
        page.click("[data-node=order]");
        page.wait_for("$('#state[aria-busy=false]')?.textContent.includes('onerror')");
        assert_eq!(page.count("#cluster :is(script, img), #state :is(script, img)"), 0);
        assert_eq!(page.eval("window.pwned ?? null"), json!(null));
    });
}
