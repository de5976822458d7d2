//! A story and its pictures show each step after its cause, and blame the right fault.
//!
//! ```text
//!   a shipped scenario with `--set`s ──run --report──▶ the screen, sequence.csv, space_time.svg
//! ```

use super::passes::assert_in_order;
use crate::programs::{Folder, assert_contains};

const HOLDS: &str = "expect=Holds";

/// The output of `run --report`.
struct Report {
    screen: String,
    /// The rows of the sequence diagram, without quotes.
    rows: String,
    sequence: String,
    space_time: String,
}

fn report(test: &str, scenario: &str, sets: &[&str]) -> Report {
    let folder = Folder::new(&format!("causes_{test}"));
    let mut arguments = vec!["run", scenario, "--report"];
    arguments.extend(sets.iter().flat_map(|set| ["--set", set]));
    let screen = folder.expect(0, &arguments);

    let name = scenario.rsplit('/').next().unwrap_or(scenario);
    let read = |file: &str| folder.read(&format!("reports/{name}/1/{file}"));
    Report {
        screen,
        rows: read("sequence.csv").replace('"', ""),
        sequence: read("sequence.svg"),
        space_time: read("space_time.svg"),
    }
}

#[test]
fn equal_responses_to_different_requests_each_follow_their_own_cause() {
    let rows = report("responses", "saga_choreography/small_saga", &[]).rows;
    assert_in_order(
        &rows,
        &[
            "broker,order,Published",
            "shipping,,completed step",
            "shipping,broker,shipping done",
            "broker,shipping,Published",
        ],
    );
}
