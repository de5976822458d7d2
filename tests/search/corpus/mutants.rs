//! Each law of the corpus fails on a mutant of the product's output, on fixed seeds and on new ones.
//!
//! ```text
//!   Failure ──delete a step, replace the guard, …──▶ the same check ──▶ a breach
//! ```
//!
//! The mutants of stories' times and of diagrams are in `stories`, and those of fixes in `why::repairs`.

use super::{Bounds, check, entries::Entry, folder, guarantees, objections, plan, program};
use crate::{
    amount::{amount, seed_range},
    laws::{
        Case, guards, near,
        stories::{self, Excuse},
        words,
    },
    repository::{Shipped, read_file},
    shrink_design::Audit,
};
use serde_json::json;
use splitbrain::{
    base::ids::Seed, engine::observe::trace::Recording, scenario::registry::Registry,
};

use std::fs;

const FIRST_FAILURE: &str = "two_phase_commit/first_failure";
const DUPLICATED_COMMAND: &str = r#"saga_orchestration/happy_path --set ablate=["IdempotentStep"] --set network.duplication=20%"#;
const PAUSED_HOLDER: &str = "locking/a_paused_holder_writes_late";
const DEPOSED_LEADER: &str = "raft/deposed_leader_reads";

/// A failure that needs a cause of each kind, and the texts of the steps that tell it.
const CAUSES: [(&str, &[&str]); 11] = [
    (FIRST_FAILURE, &["crash"]),
    ("idempotency_key/a_paused_holder_charges_again", &["pause"]),
    (DEPOSED_LEADER, &["partition"]),
    (DEPOSED_LEADER, &["∅"]),
    ("services/a_lost_invalidation", &["✖"]),
    ("services/a_page_mixes_versions", &["✖", "had sent"]),
    ("wal/a_standby_logs_what_the_primary_lost", &["✖", "had sent"]),
    (DUPLICATED_COMMAND, &[" again"]),
    ("event_sourcing/a_clock_rewrites_the_past", &["clock"]),
    ("multi_master/a_lying_disk_gives_a_number_twice", &["disk"]),
    ("raft/change_before_commit", &["timer"]),
];

#[test]
#[ignore = "slow"]
fn a_story_without_its_cause_breaks_the_law() {
    let home = folder("without_causes");
    let program = program(&home);
    let mut forgiven = Vec::new();
    for (line, parts) in CAUSES.into_iter().take(amount(2, CAUSES.len())) {
        let case = Case::new(line, seed_range(100));
        let mut failure = case.find(&program).unwrap();
        assert_eq!(stories::check(&failure).breaches, [""; 0]);
        failure.story.retain(|step| !parts.iter().any(|part| step.contains(part)));
        let outcome = stories::check(&failure);
        if !outcome.breaches.iter().any(|it| it.starts_with("cause:")) {
            forgiven.push(format!(
                "{} without {parts:?}: {:?}",
                failure.address(),
                outcome.excuses
            ));
        }
    }
    assert_eq!(forgiven, [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_story_with_a_response_but_not_its_request_breaks_the_law() {
    let home = folder("without_requests");
    let program = program(&home);
    let case = Case::new(r#"two_phase_commit/swarm --set ablate=["AwaitEveryVote"]"#, 1..2);
    let mut failure = case.find(&program).unwrap();
    failure.story.retain(|step| !step.contains("Prepare"));
    let breaches = stories::check(&failure).breaches;
    assert!(breaches.iter().any(|it| it.starts_with("request:")), "{:#?}", failure.story);
}

#[test]
fn stories_that_are_all_long_or_excused_break_the_law() {
    let objections = |change: &dyn Fn(&mut stories::Outcome)| {
        let mut outcome = stories::Outcome::default();
        change(&mut outcome);
        stories::objections(&vec![outcome; 100]).len()
    };
    assert_eq!(objections(&|story| story.steps = 14), 0);
    assert_eq!(objections(&|story| story.steps = 15), 1);
    for excuse in [Excuse::Jitter, Excuse::Choice, Excuse::SimilarRate, Excuse::ShrunkAway] {
        assert_eq!(objections(&|story| story.excuses.push(excuse)), 1, "{excuse:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_guard_that_expects_its_bug_breaks_the_law() {
    let home = folder("inverted_guard");
    let program = program(&home);
    let case = Case { guard_seeds: 2, ..Case::new(DEPOSED_LEADER, seed_range(100)) };
    let case = case.repaired_by("ablate=[]");
    let failure = case.find(&program).unwrap();
    assert_eq!(guards::check(&failure).breaches, [""; 0]);

    let file = failure.guard().as_ref().unwrap();
    let shrink = words(&format!("shrink {} -o {file}", failure.address()));
    assert!(program.call(&[&shrink]).status.success());
    let breaches = guards::check(&failure).breaches.concat();
    assert!(breaches.contains("exits with 0, not 1") && breaches.contains("not 0"), "{breaches}");
}

#[test]
#[ignore = "slow"]
fn near_runs_with_longer_faults_than_the_scenario_has_break_the_law() {
    let home = folder("wider_model");
    let program = program(&home);
    let case = Case { guard_seeds: 2, ..Case::new(PAUSED_HOLDER, seed_range(100)) };
    let failure = case.find(&program).unwrap();
    let longer_lease = [vec!["protocol.lease=700ms".to_owned()]];
    let outcome = near::check(&failure, &longer_lease);
    assert_eq!(near::objections(&[outcome], 1), [""; 0]);

    let guard = failure.shrunk_text().unwrap();
    let (minimal, original) = guard.split_once("original: (").unwrap();
    let wider = original.replace(r#"for: "600ms""#, r#"for: "600ms..2s""#);
    let file = home.join(failure.guard().as_ref().unwrap());
    fs::write(file, format!("{minimal}original: ({wider}")).unwrap();
    assert_eq!(near::check(&failure, &longer_lease).breaches.len(), 1, "{guard}");
}

#[test]
#[ignore = "slow"]
fn a_fix_under_the_exception_of_its_failure_breaks_the_law() {
    let home = folder("own_exception");
    let program = program(&home);
    let entry = Entry::shipped(&Shipped::named("quorum/skewed_clocks_lose_the_later_write"));
    let failure = entry.case.find(&program).unwrap();
    let breaches = |order: &str| {
        let sets = [["protocol.order", order]];
        let why = json!({ "causes": [{ "sets": sets, "fix": { "status": "fixes" } }] });
        guarantees::fixes_in(&entry.text, (&failure.property, &failure.setup()), &why).len()
    };
    assert_eq!((breaches("Query"), breaches("ClientClock")), (0, 1));
}

#[test]
fn a_shrunk_run_with_another_cause_breaks_the_law() {
    let original = read_file("tests/search/why/models/rot_without_checksum.ron");
    let other = Shipped::named("wal/rot_in_an_unsealed_tail_loses_a_write").text;
    assert_eq!(guarantees::outlasts_repair((&original, 1), &original), None);
    assert!(guarantees::outlasts_repair((&original, 1), &other).is_some());
}

#[test]
fn a_shrunk_scenario_with_a_longer_fault_or_another_latency_breaks_the_law() {
    let home = folder("changed_system");
    let program = program(&home);
    let entry = Entry::shipped(&Shipped::named(FIRST_FAILURE));
    let failure = entry.case.find(&program).unwrap();
    let bounds = Bounds { failures_min: 1, guards_min: 0, unrepaired_percent_max: 0 };
    assert_eq!(objections(vec![check(&entry, &failure)], bounds), [""; 0]);

    let original = plan(&entry.text);
    let guard = Shipped { name: "guard".to_owned(), text: failure.shrunk_text().unwrap() };
    for (path, value) in [("faults[0].do.down", "6s"), ("network.latency", r#"Fixed("70ms")"#)] {
        let shrunk = guard.plan_with(&[(path.to_owned(), value.to_owned())]);
        let audit = Audit {
            registry: &Registry::built_in(),
            property: &failure.property,
            original: &original,
            original_run: &original.runner().run(Seed(failure.seed), Recording::Full),
            shrunk: &shrunk,
            shrunk_run: &shrunk.runner().run(Seed(1), Recording::Full),
        };
        assert_ne!(audit.problems(), [""; 0], "{path}");
    }
}

#[test]
fn a_why_that_finds_no_repairs_breaks_the_law() {
    let outcome = |_| super::Outcome {
        story: stories::Outcome::default(),
        guard: guards::Outcome::default(),
        near: near::Outcome::default(),
        breaches: Vec::new(),
        unrepaired: Some("planted".to_owned()),
    };
    let bounds = Bounds { failures_min: 0, guards_min: 0, unrepaired_percent_max: 25 };
    assert_eq!(
        objections((0..super::PLANTED_WITH_REPAIRS).map(outcome).collect(), bounds).len(),
        1
    );
}
