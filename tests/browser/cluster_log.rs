//! The log in the report of a cluster: its words, its filters, and the context of a hit.
//!
//! The cluster is that of `new servers`, with faults that expose its planted bug.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use super::{driver::Browser, lock_browser, playground_page::PROGRAM};
use serde_json::json;
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// The primary of the starter loses an item that its backup has, which then skips the next one.
const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Servers(roles: {"store": 2}, recovers_within: "2s"),
    workload: Appends(clients: 2, rate: "20/s"),
    faults: [
        (id: "stall", when: At("900ms"), do: StallDisk(node: "store1", for: "200ms")),
        (id: "power", when: At("1050ms"), do: Crash(node: "store1", down: "50ms", sectors: [])),
    ],
    run: (for: "2s"),
)"#;

const HELPERS: &str = "const list = document.getElementById('log-lines'), lines = [...list.children], \
    shown = lines.filter((it) => !it.hidden), box = (it) => it.getBoundingClientRect(), \
    inView = shown.filter((it) => box(list).top <= box(it).top && box(it).bottom <= box(list).bottom);";

fn write_report(folder: &Path) -> PathBuf {
    let call = |arguments: &[&str], folder: &Path| {
        let output = Command::new(PROGRAM).args(arguments).current_dir(folder).output();
        output.expect("the program starts")
    };
    assert!(call(&["new", "servers", "store"], folder).status.success());
    let folder = folder.join("store");
    std::fs::write(folder.join("power.ron"), SCENARIO).expect("the file is writable");
    let output = call(&["run", "power.ron", "--program", "sh node.sh", "--report=r.html"], &folder);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    folder.join("r.html")
}

#[test]
#[ignore = "needs Chromium"]
fn the_log_has_the_words_of_the_story_and_a_hit_opens_in_its_context() {
    let _alone = lock_browser();
    let browser = Browser::open();
    let report = write_report(&browser.downloads);
    let eval = |expression: &str| browser.script(&format!("{HELPERS} return ({expression})"));
    browser.open_file(&report, "");

    let steps = "[...document.querySelectorAll('#opening .steps .time')]\
                 .map((it) => it.parentNode.textContent.slice(it.textContent.length + 1))";
    let untold = "filter((step, at) => !lines.some((it) => it.textContent.includes(`step ${at + 1}: ${step}`)))";
    assert!(eval(&format!("{steps}.length")).as_u64() > Some(3));
    assert_eq!(eval(&format!("{steps}.{untold}")), json!([]));
    let has = |selector, text| {
        format!("document.querySelector('{selector}').textContent.includes('{text}')")
    };
    assert_eq!(eval(&has("#opening .drawing", "without the item")), true);
    // The driver sends every item to the primary, whichever server its line names.
    assert_eq!(eval(&has("#log-lines", "its driver got store2 add")), true);
    assert_eq!(eval(&has("#log-lines", "asked store1 to add the item 3 (")), true);

    eval("document.getElementById('log-text').focus()");
    browser.keys("lost power");
    assert_eq!(eval("shown.length"), 1);
    let address = eval("location.hash");
    browser.open_file(&report, address.as_str().expect("the address is a string"));
    assert_eq!(eval("[shown.length, document.getElementById('explorer').open]"), json!([1, false]));

    let hit = eval("(shown[0].scrollIntoView(), [box(shown[0]).x + 99, box(shown[0]).y + 5])");
    browser.click(hit[0].as_f64().expect("x"), hit[1].as_f64().expect("y"));
    let is_in_context = "shown.length === lines.length && \
        inView.slice(3, -3).some((it) => it.ariaCurrent && it.textContent.includes('lost power'))";
    assert_eq!(eval(is_in_context), true);
    browser.reload();
    assert_eq!(eval(is_in_context), true);

    eval("document.getElementById('log-text').focus()");
    browser.keys("final check");
    browser.keys(&"\u{E003}".repeat("final check".len()));
    assert_eq!(eval("inView.some((it) => it.textContent.includes('final check'))"), true);
    assert_eq!(browser.console(), Vec::<String>::new());
}
