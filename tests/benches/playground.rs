//! Measures the playground's time from a click on Crash, and from a jump in time, to the next frame that
//! shows the new cards.
//!
//! ```text
//!   every tenth shipped scenario ──▶ Crash and Undo, or a jump, three times ──▶ median ──▶ quantiles
//! ```
//!
//! Needs chromedriver. With `SPLITBRAIN_SITE`, it also measures the static build in that folder.
//! `--brief` takes every hundredth scenario.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "it starts a browser and a file server"
)]
#![expect(dead_code, reason = "the browser tests use the rest of their helpers")]

#[path = "../browser/driver.rs"]
mod driver;
#[path = "../browser/playground_page.rs"]
mod playground_page;

use playground_page::{ESCAPE, Page, on_each_back_end};

/// Returns the milliseconds from an action until the frame after its result is drawn.
fn time_action(page: &Page<'_>, action: &str) -> f64 {
    let script = format!(
        "new Promise((resolve) => {{
            const root = document.documentElement, start = performance.now();
            const finish = () => {{
                if (root.dataset.state !== 'ready') return;
                observer.disconnect();
                requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - start)));
            }};
            const observer = new MutationObserver(finish);
            observer.observe(root, {{attributeFilter: ['data-state']}});
            {action};
            finish();
        }})"
    );
    page.eval(&script).as_f64().expect("the script returns milliseconds")
}

/// Returns the median time, in milliseconds, that the UI takes to seek on the timeline.
fn measure_jump(page: &Page<'_>, scenario: &str) -> Option<f64> {
    page.open(&format!("#scenario={scenario}"));
    if page.hash().is_empty() {
        return None;
    }
    let mut times = [900, 100, 500].map(|place| {
        time_action(
            page,
            &format!("$('#scrub').value = {place}; $('#scrub').dispatchEvent(new Event('input'))"),
        )
    });
    times.sort_by(f64::total_cmp);
    Some(times[1])
}

/// Returns the median time, in milliseconds, that the UI takes to show an injected crash, or `None`
/// if no node of the scenario can be crashed.
fn measure_crash(page: &Page<'_>, scenario: &str) -> Option<f64> {
    page.open(&format!("#scenario={scenario}"));
    let hash = page.hash();
    if hash.is_empty() {
        return None;
    }
    page.eval("$('.node').dispatchEvent(new Event('pointerdown'))");
    page.wait_for("!$('[aria-busy=true]')");
    let mut times = Vec::new();
    for _ in 0..3 {
        if page.count("#crash") == 0 {
            return None;
        }
        times.push(time_action(page, "$('#crash').click()"));
        if page.hash() == hash {
            return None;
        }
        page.click("#undo");
    }
    times.sort_by(f64::total_cmp);
    Some(times[1])
}

fn print_percentiles(action: &str, mut times: Vec<(f64, &str)>) {
    times.sort_by(|a, b| a.0.total_cmp(&b.0));
    let quantile = |percent: usize| times[(times.len() - 1) * percent / 100];
    let ((median, _), (high, _), (max, slowest)) = (quantile(50), quantile(90), quantile(100));
    println!(
        "{action} in {} scenarios: median {median:.0} ms, 90th percentile {high:.0} ms, maximum {max:.0} ms ({slowest})",
        times.len()
    );
}

fn main() {
    let stride = if std::env::args().any(|argument| argument == "--brief") { 100 } else { 10 };
    on_each_back_end(|page| {
        page.open("");
        page.click("#choose");
        let names = page
            .eval("[...new Set($$('[data-scenario]').map((one) => one.dataset.scenario))].sort()");
        page.press(ESCAPE);
        let names = names
            .as_array()
            .expect("the value is an array")
            .iter()
            .filter_map(|name| name.as_str());
        let names = names.step_by(stride);
        print_percentiles(
            "crash",
            names.clone().filter_map(|name| Some((measure_crash(page, name)?, name))).collect(),
        );
        print_percentiles(
            "jump",
            names.filter_map(|name| Some((measure_jump(page, name)?, name))).collect(),
        );
    });
}
