//! The law of stories on the built-in protocols.
//!
//! ```text
//!   each shipped failure · a swarm scenario without one step · a generated system with a planted bug
//! ```

#[path = "../../search/planted_systems/generator.rs"]
#[allow(dead_code, reason = "the law needs only the text of a system")]
mod generator;

use super::law::{Case, assert_law_holds, check};
use crate::{
    amount::{amount, seed_range},
    guards::{law::Program, shipped::Shipped},
    parallel::map_in_parallel,
    programs::Folder,
};
use std::{fs, path::Path};

/// The number of seeds that are tried for a failure.
const SEEDS_MAX: u64 = 31;

fn assert_cases(folder: &Folder, cases: &[Case], failures_min: usize) {
    let program = Program { path: Path::new(env!("CARGO_BIN_EXE_splitbrain")), home: &folder.0 };
    assert_law_holds(map_in_parallel(cases, |case| check(&program, case)), failures_min);
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_each_shipped_failure() {
    let all = Shipped::all();
    let failing = all.iter().filter(|it| it.text.contains("\n    expect: Violates"));
    let cases: Vec<Case> =
        failing.step_by(amount(25, 1)).map(|it| Case::new(&it.name, 1..1_001)).collect();
    assert_cases(&Folder::new("stories_of_shipped"), &cases, cases.len());
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_generated_failures() {
    let folder = Folder::new("stories_of_generated");
    let mut cases = Vec::new();
    for shipped in Shipped::all().iter().filter(|it| it.name.ends_with("/swarm")) {
        for step in shipped.outline()["steps"].as_array().into_iter().flatten() {
            let line = format!("{} --set ablate=[{}]", shipped.name, step["name"]);
            cases.push(Case::new(&line, seed_range(SEEDS_MAX)));
        }
    }
    for number in seed_range(120) {
        let file = format!("planted_{number}.ron");
        fs::write(folder.0.join(&file), generator::plant(number).broken).unwrap();
        cases.push(Case::new(&file, seed_range(SEEDS_MAX)));
    }
    let cases: Vec<Case> = cases.into_iter().step_by(amount(25, 1)).collect();
    assert_cases(&folder, &cases, amount(4, 200));
}
