//! Generated systems: all of them run deterministically, and the sound ones pass their checks.
//!
//! A failure names the number from which `generator` rebuilds the system.

use super::generator;
use crate::amount::{amount, seed_range};
use crate::pattern::{check_seeds, plan};
use splitbrain::{base::ids::Seed, engine::observe::trace::Recording};
use std::collections::BTreeMap;

fn system_count() -> u64 {
    amount(6, 60)
}

#[test]
#[ignore = "slow"]
fn generated_systems_with_outboxes_and_deduplication_pass_the_end_to_end_check() {
    let systems = system_count();
    let mut exercised = BTreeMap::<&str, u64>::new();
    for number in seed_range(systems) {
        let plan = plan(&format!("sound_{number}"), &generator::correct_system(number), &[]);
        for (property, seeds) in check_seeds(&plan, 3).exercised {
            *exercised.entry(property).or_default() += seeds;
        }
    }
    let end_to_end = exercised.iter().filter(|(property, _)| property.starts_with("end_to_end"));
    assert_eq!(end_to_end.filter(|(_, seeds)| **seeds > systems).count(), 5, "{exercised:?}");
}

#[test]
#[ignore = "slow"]
fn arbitrary_generated_systems_never_panic_and_are_deterministic() {
    for number in seed_range(system_count()) {
        let text = generator::arbitrary_system(number);
        let [first, second] = [(); 2].map(|()| plan(&format!("arbitrary_{number}"), &text, &[]));
        let mut reused = first.runner();
        reused.judge(Seed(1));
        // A recorded run also rechecks each witness.
        let recorded = second.runner().run(Seed(number), Recording::Full);
        assert_eq!(reused.judge(Seed(number)).0, recorded.hash, "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn correct_generated_systems_survive_broken_connections_and_repeated_requests() {
    let faults = r#"faults: [(id: "broken", when: EachMessage(chance: "2%"), do: Lose),
        (id: "proxy", when: EachMessage(chance: "10%"), do: Duplicate()),"#;
    for number in seed_range(system_count()) {
        let [correct, arbitrary] =
            [generator::correct_system(number), generator::arbitrary_system(number)].map(|text| {
                plan(&format!("lossy_{number}"), &text.replacen("faults: [", faults, 1), &[])
            });
        check_seeds(&correct, 1);
        arbitrary.runner().judge(Seed(number));
    }
}

#[test]
#[ignore = "slow"]
fn at_most_one_in_ten_correct_generated_systems_is_warned_of_a_risk() {
    let folder = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let warnings = |number| {
        let text = generator::correct_system(number);
        std::fs::write(folder.join("risks.ron"), text).expect("the folder is writable");
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(folder).args(["sweep", "risks.ron", "-n", "8", "-f", "json"]);
        let output = command.output().expect("the program starts");
        let result: serde_json::Value =
            serde_json::from_slice(&output.stdout).expect("it prints JSON");
        result[0]["gaps"].to_string()
    };
    let parts = ["no two executions", "interrupted no work", "cannot fail", "nothing calls"];
    let all = seed_range(20).map(warnings);
    let warned: Vec<_> = all.filter(|gaps| parts.iter().any(|part| gaps.contains(part))).collect();
    println!("{} of 20 are warned", warned.len());
    assert!(warned.len() <= 2, "{warned:#?}");
}
