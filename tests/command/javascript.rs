//! A node in JavaScript, which uses the program interface without an SDK.
//!
//! The test needs `node`, or the interpreter that `SPLITBRAIN_NODE` names.
//! `tests/javascript/check.sh` lints and type-checks the node.

#![cfg(unix)]

use crate::programs::{Folder, assert_contains};
use splitbrain::search::summary::shell_quote;
use std::process::Command;

#[test]
#[ignore = "needs Node.js"]
fn the_example_register_written_in_javascript_is_linearizable() {
    let node = std::env::var_os("SPLITBRAIN_NODE").unwrap_or("node".into());
    // The interpreter's own path starts faster than a version manager's wrapper.
    let probe = "assert(parseInt(process.versions.node) >= 18); process.execPath";
    let output = Command::new(node).args(["-p", probe]).output().ok();
    let output = output.filter(|output| output.status.success());
    let output = output.expect("this test needs Node.js 18 or newer");
    let node = shell_quote(String::from_utf8_lossy(&output.stdout).trim());
    let folder = Folder::new("javascript");
    folder.expect(0, &["new", "node", "."]);
    folder.write("register.mjs", include_str!("../javascript/register.mjs"));
    let program = format!("{node} register.mjs");
    let swept = folder.expect(0, &["sweep", "register.ron", "-n", "30", "--program", &program]);
    assert_contains(&swept, &["seeds 1 to 30", "PASS 1 property holds"]);
}
