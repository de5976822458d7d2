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
