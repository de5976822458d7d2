//! The playground in a real browser, against the server and the static build.
//!
//! ```text
//!   clicks and keys ──▶ page ──▶ node status · verdicts · hash ◀── the same on the command line
//! ```

use super::{
    hostile::{ATTRIBUTE_INJECTION, SCRIPT_INJECTION},
    lock_browser,
    playground_page::{ENTER, ESCAPE, Page, RIGHT, TAB, on_each_back_end},
};
use serde_json::json;

const TWO_PHASE_COMMIT: &str = "#scenario=two_phase_commit/happy_path";
const CHECKOUT: &str = "#scenario=system/checkout";
const PANELS: [&str; 6] = ["overview", "state", "faults", "steps", "settings", "text"];
const VIEWS: [&str; 3] = ["diagram", "charts", "cluster"];

/// Runs a test body against each back end while holding the browser lock.
pub(crate) fn with_playground(body: impl Fn(&Page<'_>)) {
    let _guard = lock_browser();
    on_each_back_end(body);
}

pub(crate) fn outcome(page: &Page<'_>) -> String {
    page.string("$('#outcome').dataset.outcome")
}

fn crash(page: &Page<'_>, node: &str) {
    page.click(&format!("[data-node={node}]"));
    page.click("#crash");
}

/// Opens a tab and waits for the requests of its panel.
pub(crate) fn open_tab(page: &Page<'_>, tab: &str) {
    page.click(&format!("#tab-{tab}"));
    page.wait_for("!$('[aria-busy=true]')");
    page.browser.wait_for_render();
}

#[test]
#[ignore = "needs Chromium"]
fn crashing_the_coordinator_blocks_the_participants() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        let calm = page.hash();
        assert_eq!(outcome(page), "holds");
        assert!(page.count("[data-message=Prepare]") >= 2, "the page opens during a vote");

        crash(page, "c");
        assert_eq!(page.status("c"), "down");
        assert!(page.text("#summary").contains("no_blocking is violated"));
        page.enter("#clock", "1500ms");
        page.enter("#clock", "0,5");
        assert!(page.text("#notice-text").contains("not a time"));
        assert_eq!(page.string("$('#clock').value"), "1.5000");
        page.click("#dismiss");
        assert!(page.count("[data-status=in-doubt]") >= 2);
        assert_eq!(
            page.count(".message:not(.lost)"),
            0,
            "a request that times out is not in flight"
        );
        page.click("[data-status=in-doubt]");
        page.wait_for(
            "$('#state[aria-busy=false] [data-field=\"in doubt\"]')?.textContent.includes('cohort')",
        );
        page.enter("#clock", "3.5");
        assert_eq!(page.count("[data-status=up]"), 4, "the restart resolves the transaction");

        open_tab(page, "overview");
        page.click("[data-property=no_blocking] [data-cites] button");
        let cited = page.string("$('[data-property=no_blocking] [data-cites]').dataset.cites");
        assert_eq!(page.string("$('#event').dataset.event"), cited);
        page.click("[data-property=no_blocking] .term");
        page.wait_for("$('#definition:popover-open')?.textContent.includes('in doubt')");
        page.press(ESCAPE);

        page.click("#why");
        assert!(page.text("#causes [data-group=cause]").contains("without the crash"));
        page.click("#causes li button[aria-label*='without the crash']");
        assert_eq!(outcome(page), "holds");
        page.click("#undo");
        assert_eq!(outcome(page), "violated");
        page.click("#undo");
        assert_eq!(page.hash(), calm);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn messages_are_dropped_links_are_cut_and_nodes_are_paused_by_clicking() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        let calm = page.hash();
        page.click("[data-message=Prepare]");
        page.click("#drop");
        assert_eq!(page.count(".message.lost"), 1);
        page.click("#rewind");
        page.click("[data-link='c p3']");
        page.click("#cut");
        assert_eq!(page.eval("$$('.link.cut').map((link) => link.dataset.link)"), json!(["c p3"]));
        page.click("[data-node=p1]");
        page.click("#pause");
        assert_eq!(page.status("p1"), "paused");

        open_tab(page, "faults");
        assert!(page.text("[data-fault^=script]").contains("Injected 1 time"));
        for left in [3, 2, 1] {
            assert_eq!(page.count("[data-fault]"), left);
            page.click("[data-fault] .heading > button");
        }
        assert_eq!(page.hash(), calm);

        open_tab(page, "settings");
        page.click("#section-chaos");
        page.click("[id='set-chaos.enabled']");
        open_tab(page, "faults");
        page.click("[data-fault^=chaos_] .heading > button");
        assert!(page.scenario().contains(": false"), "{}", page.scenario());
    });
}

#[test]
#[ignore = "needs Chromium"]
fn omitting_a_step_leads_to_a_failing_seed_that_can_be_shrunk() {
    with_playground(|page| {
        page.open("");
        page.click("#choose");
        page.press("2pc swarm");
        page.click("[data-scenario='two_phase_commit/swarm']");
        open_tab(page, "steps");
        page.click("#step-ForceDecision");
        assert!(page.scenario().contains("ablate: [\"ForceDecision\"]"));
        assert_eq!(outcome(page), "holds", "the first seed misses the bug");

        page.click("#find");
        assert_eq!(outcome(page), "violated");
        assert_ne!(page.string("$('#seed').value"), "1");
        let events = || {
            page.enter("#clock", "1000");
            page.string("$('#event').dataset.event")
                .parse::<u32>()
                .expect("the event id is a number")
        };
        let (before, summary) = (events(), page.text("#summary h2 .term"));
        page.click("#shrink");
        assert_eq!(page.count(&format!(".verdict.violated[data-property='{summary}']")), 1);
        assert!(events() < before / 4, "{} of {before} events are left", events());
        assert!(page.text("#notice-text").starts_with("Shrunk in"));
        assert_eq!(page.text("#expectation"), "The scenario expects this violation.");
        page.click("#why");
        assert_eq!(page.count("#incomplete"), 0);
        page.press(ESCAPE);
        open_tab(page, "steps");
        page.click("#step-ForceDecision");
        assert_eq!(outcome(page), "unmet");
        let expectation = page.text("#expectation");
        let (_, reason) = expectation.split_once("): ").expect("a reason follows");
        let (missing, _) = reason.split_once(" not violated").expect("a violation is missing");
        assert!(missing.contains(&summary), "{expectation}");
        page.click("#expect-holds");
        assert_eq!(outcome(page), "holds");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn raising_the_request_rate_makes_the_retry_storm_outlast_the_outage() {
    with_playground(|page| {
        page.open("#scenario=retry_storm/the_outage_ends_and_the_storm_stays");
        open_tab(page, "settings");
        page.enter("[id='set-workload.rate']", "2/s");
        assert_eq!(outcome(page), "unmet");
        page.click("[id='double-workload.rate']");
        assert_eq!(outcome(page), "unmet");
        page.click("[id='double-workload.rate']");
        assert!(page.scenario().contains("rate: \"8/s\""));
        assert!(page.text("#summary").contains("goodput.recovers is violated"));
        open_tab(page, "cluster");
        page.enter("#clock", "8");
        assert_eq!(page.status("server"), "up");

        let text = page.scenario();
        page.enter("[id='set-workload.rate']", "fast");
        assert!(page.text("[id='error-workload.rate']").contains("fast"));
        assert_eq!(page.scenario(), text, "a rejected value changes nothing");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_fault_is_drawn_from_the_response_of_its_run_without_further_requests() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        page.click("[data-node=c]");
        open_tab(page, "overview");
        page.intercept("(...args) => ((window.sent ??= []).push(args[0].type), send(...args))");
        page.click("#crash");
        assert_eq!(page.status("c"), "down");
        assert_eq!(page.string("window.sent.join()"), "edit,run");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn crashing_the_checkout_database_primary_promotes_a_standby() {
    with_playground(|page| {
        page.open(CHECKOUT);
        let role = |node| page.string(&format!("$('[data-node={node}]').dataset.role"));
        let standbys = || ["orders_db2", "orders_db3"].map(role);
        page.enter("#clock", "1.5");
        assert_eq!(standbys(), ["standby", "standby"]);
        page.enter("#clock", "0.5");
        crash(page, "orders_db1");
        page.enter("#clock", "1.5");
        assert_eq!(page.status("orders_db1"), "down");
        assert!(standbys().contains(&"primary".to_owned()), "{:?}", standbys());
        assert_eq!(outcome(page), "holds");
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_link_and_the_downloaded_file_reproduce_the_run() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        page.enter("#seed", "18446744073709551615");
        page.enter("#seed", "abc");
        assert_eq!(page.string("$('#seed').value"), "18446744073709551615");
        let unedited = page.hash();
        crash(page, "c");
        let (hash, link) = (page.hash(), page.shared_link());
        assert_ne!(hash, unedited);
        let (address, fragment) = link.split_at(link.find('#').expect("the link has a fragment"));
        let public = if page.is_static { page.address.as_str() } else { "splitbrain play \"" };
        let fragment = fragment.trim_end_matches('"');
        assert_eq!(address, public, "the server's address contains its token");
        page.wait_for("location.hash.includes('text=')");
        for fragment in [&page.string("location.hash"), fragment] {
            page.open(fragment);
            assert_eq!(page.hash(), hash);
        }
        open_tab(page, "cluster");
        assert_eq!(page.status("c"), "down", "the link has the time");

        page.open(&fragment.replace("happy_path", "my-lesson"));
        let output = page.run_download(&["--verbose"]);
        assert!(page.text("#notice-text").contains("run my-lesson.ron"));
        let screen = String::from_utf8_lossy(&output.stdout);
        assert!(screen.contains(&format!("trace {hash}")), "{screen}");

        page.open(&fragment[..fragment.len() - 20]);
        assert!(page.text("#notice-text").contains("damaged"));
        let too_large = page.string(
            "import('./fragment.js').then(({encodeFragment}) => \
             encodeFragment({name: 'large', seed: '1', text: ' '.repeat(2 ** 20 + 1)}))",
        );
        for (link, error) in [(too_large, "1 MiB"), (fragment.replace("v=1", "v=2"), "newer")] {
            page.click("#share");
            page.eval(&format!("$('#pasted').value = {}", json!(link)));
            page.click("#open-link");
            assert!(page.text("#notice-text").contains(error), "{error}");
        }
        page.click("#share");
        page.enter("#pasted", &link);
        assert_eq!(page.hash(), hash);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_scenario_error_is_highlighted_in_the_editor() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        let (text, hash) = (page.scenario(), page.hash());
        page.paste(&format!("// 🙂\n{}", text.replace("presume: Abort", "presume: Abrot")));
        assert_eq!(outcome(page), "error");
        assert_eq!(page.text("#marks mark"), "Abrot");
        assert!(page.text("#diagnostics").contains("Abort"), "the diagnostic suggests the fix");
        page.click("#diagnostics .link");
        page.browser.keys("Commit");
        page.wait_for("$('#outcome').dataset.outcome === 'holds'");
        assert_ne!(page.hash(), hash);
        page.click("#undo");
        assert_eq!((page.scenario(), page.hash()), (text.clone(), hash));

        let (before, _) = text.split_once("checks:").expect("the scenario has checks");
        for checks in ["", "Durability"] {
            page.paste(
                &format!("{before}checks: [{checks}], run: (for: \"1us\"))")
                    .replace("\"2s\"", "\"1us\""),
            );
            assert_eq!(outcome(page), "undecided", "{}", page.text("#summary"));
        }
    });
}

#[test]
#[ignore = "needs Chromium"]
fn html_in_a_shared_link_is_escaped_and_no_external_resource_is_loaded() {
    with_playground(|page| {
        page.open(TWO_PHASE_COMMIT);
        page.paste(&format!(
            "// {SCRIPT_INJECTION}\nScenario(title: {evil}, protocol: TwoPhaseCommit(),\n\
             workload: Transfers(clients: 1, rate: \"50/s\", accounts: 9, until: \"200ms\"),\n\
             faults: [(id: {quoted}, when: At(\"20ms\"), do: Cut(groups: [Nodes([\"c\"]), Rest], for: \"50ms\"))],\n\
             checks: [Durability], run: (for: \"1s\"))",
            evil = json!(SCRIPT_INJECTION),
            quoted = json!(ATTRIBUTE_INJECTION),
        ));
        let link = page.shared_link();
        let (_, text) = link.split_once("&text=").expect("the link contains the edited scenario");
        page.open(&format!("#scenario=%3Cimg%20src=x%20onerror=window.pwned=4%3E&text={text}"));
        VIEWS.iter().chain(&PANELS).for_each(|tab| open_tab(page, tab));
        assert_eq!(page.text("h1"), SCRIPT_INJECTION);
        assert_eq!(page.text(".story-text"), SCRIPT_INJECTION);
        assert_eq!(page.text("[data-fault] strong"), ATTRIBUTE_INJECTION);
        assert!(page.count("#charts-view img[src^='data:']") > 0);
        page.paste(&page.scenario().replace("\"50/s\"", &json!(SCRIPT_INJECTION).to_string()));
        assert_eq!(outcome(page), "error");

        assert_eq!(page.count("body script, [onerror], [onload], img:not([data-chart])"), 0);
        assert_eq!(page.eval("typeof window.pwned"), "undefined");
        let requests = page.eval("performance.getEntriesByType('resource').map(({name}) => name)");
        let requests = requests.as_array().expect("the value is an array");
        assert!(requests.len() > 10, "{requests:?}");
        for request in requests {
            assert!(
                request.as_str().is_some_and(|url| url.starts_with(&page.address)),
                "{request}"
            );
        }
        assert_eq!(page.browser.console(), Vec::<String>::new());

        // The Content Security Policy is a second line of defence.
        page.eval("document.body.append(Object.assign(document.createElement('script'), {text: 'window.pwned = 5'}))");
        assert_eq!(page.eval("typeof window.pwned"), "undefined");
        assert!(page.browser.console().iter().any(|line| line.contains("Content Security Policy")));
    });
}

#[test]
#[ignore = "needs Chromium"]
fn playback_stepping_crashes_and_undo_work_by_keyboard() {
    with_playground(|page| {
        let tab_to = |selector: &str| {
            let is_focused = format!("document.activeElement.matches({})", json!(selector));
            let is_reached = (0..80).any(|_| {
                page.browser.keys(TAB);
                page.eval(&is_focused) == true
            });
            assert!(is_reached, "Tab reaches {selector}");
        };
        let event = || {
            page.string("$('#event').dataset.event")
                .parse::<u32>()
                .expect("the text is a valid event")
        };
        page.open(TWO_PHASE_COMMIT);
        let (first, calm) = (event(), page.hash());
        page.press(&RIGHT.repeat(3));
        assert_eq!(event(), first + 3);

        tab_to("[data-node=c]");
        page.press(ENTER);
        page.press(ENTER);
        assert_eq!((page.status("c"), outcome(page)), ("down".into(), "violated".into()));
        tab_to("#play");
        page.press(" ");
        page.wait_for("$('[data-status=in-doubt]') && $('.message.lost')");
        page.press(" ");
        assert_eq!(page.text("#play"), "Play");

        tab_to("#tab-state");
        page.press(&RIGHT.repeat(2));
        tab_to("#step-HoldLocks");
        page.press(" ");
        assert!(page.scenario().contains("HoldLocks"));
        assert_eq!(
            page.eval("document.activeElement.id"),
            "step-HoldLocks",
            "the control keeps the focus"
        );
        tab_to("#undo");
        page.press(ENTER);
        page.press(ENTER);
        assert_eq!(page.hash(), calm);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_seed_search_shows_progress_and_can_be_cancelled() {
    with_playground(|page| {
        // No seed of this scenario fails, and searching them all takes many minutes.
        page.open(CHECKOUT);
        let hash = page.hash();
        page.start("#find");
        page.wait_for("$('#progress').value > 0");
        assert_eq!(page.eval("$('#text').readOnly"), true);
        page.click("#cancel");
        assert_eq!(page.text("#notice-text"), "Cancelled.");
        assert_eq!(page.hash(), hash);
        page.enter("#seed", "2");
        assert_eq!(outcome(page), "holds");
        assert_ne!(page.hash(), hash);

        // The first text waits for its run, and the second is queued behind it.
        page.open(TWO_PHASE_COMMIT);
        open_tab(page, "text");
        page.intercept(
            "(request, {signal}) => new Promise((_, reject) => signal.aborted ? reject() : (signal.onabort = reject))",
        );
        for word in ["/*first*/", "/*second*/"] {
            page.start("#source");
            page.eval("$('#text').setSelectionRange(0, 0)");
            page.browser.keys(&format!("{word}{TAB}"));
            let link = "import('./fragment.js').then((it) => it.decodeFragment(location.hash))";
            page.wait_for(&format!("(await {link}).text?.startsWith('{word}')"));
        }
        page.click("#cancel");
        assert!(page.scenario().starts_with("/*second*//*first*/"));

        page.open(TWO_PHASE_COMMIT);
        crash(page, "c");
        page.intercept(
            "async (request, options) => ({...await send({...request, budget: 2}, options), timed_out: true})",
        );
        page.click("#why");
        assert!(page.text("#incomplete").contains("the time limit with"));
        page.press(ESCAPE);
        page.click("#shrink");
        assert!(
            page.text("#notice-text").starts_with("Not minimal: shrinking reached the time limit")
        );
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_layout_fits_a_phone_screen_and_follows_the_colour_scheme() {
    with_playground(|page| {
        page.browser.size(400, 800);
        page.open(CHECKOUT);
        page.click("[data-node=orders_db1]");
        for tab in PANELS.iter().chain(&VIEWS) {
            open_tab(page, tab);
            let overflowing =
                "$$('html, .card, .panel').filter((box) => box.scrollWidth > box.clientWidth)";
            assert_eq!(
                page.eval(&format!("{overflowing}.map((box) => box.id)")),
                json!([]),
                "{tab}"
            );
        }
        let overlapping = "$$('.node rect').map((node) => node.getBoundingClientRect()).filter((a, i, all) => \
             all.some((b, j) => i < j && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom))";
        assert_eq!(page.eval(overlapping), json!([]));

        open_tab(page, "diagram");
        for (scheme, ground) in [("dark", "20,23,26"), ("light", "255,255,255")] {
            page.browser.set_color_scheme(scheme);
            let pixel =
                "$('#canvas').getContext('2d').getImageData(1, 1, 1, 1).data.slice(0, 3).join()";
            page.wait_for(&format!("{pixel} === '{ground}'"));
        }
    });
}
