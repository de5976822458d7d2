//! Protocols that report nothing but their invariants: their bugs are found, and told.
//!
//! ```text
//!   tests/protocols ──sweep──▶ holds        with a planted bug ──▶ its story shows the step to repair
//! ```

use super::example::{Example, copy_of, unwrapped};
use crate::{
    amount::{amount, rng_seed, seed_range},
    laws::Case,
};
use std::sync::LazyLock;

pub(super) static PROTOCOLS: LazyLock<Example> =
    LazyLock::new(|| Example::build("protocols", copy_of("tests/protocols/scenarios")));

const PAXOS_BUG: &str = "--set protocol.bug=UnsyncedPromise";
/// The smallest seed on which that bug shows.
const PAXOS_SEED: u64 = 1582;
const ONE_CRASH: &str = "--operations 2 --crashes 1 --firings 0 --network multiset";

/// Each scenario with a bug, its smallest failing seed, and the step that is wrong.
const BUGS: [(&str, &str, u64, &str); 9] = [
    ("chain_replication", "IgnoresOrder", 1, "s3 received Update(index 8, value 108) from s2"),
    ("chain_replication", "EarlyAck", 1, "acknowledged 0 → 1; sent Update to s3; sent Ack to s1"),
    ("chain_replication", "NoResend", 10, "s1 received Reconfigure(chain {s1, s3})"),
    ("three_phase_commit", "UnsyncedVote", 17, "wrote Ready without a sync"),
    ("three_phase_commit", "SilenceIsYes", 22, "c handled its timer Timeout: phase Ready → Pre"),
    ("three_phase_commit", "RecoversAlone", 777, "c restarted: phase Precommitted → Committed"),
    ("lease", "TermFromGrant", 2, "holds false → true; set its timer Expiry to 100ms"),
    ("lease", "NoWaitAfterBoot", 20, "server restarted: is free false → true"),
    (
        "lease",
        "StaleGrant",
        17,
        "13 → 14, is waiting false → true 1.555s h2 received Grant(attempt 13)",
    ),
];

#[test]
fn the_protocols_hold_without_their_bugs() {
    for name in ["chain_replication", "three_phase_commit", "lease", "paxos", "gateway"] {
        PROTOCOLS.run(&format!("sweep {name}.ron -n {}", amount(50, 10_000)), 0);
    }
}

#[test]
fn the_story_of_each_planted_bug_shows_the_step_to_repair() {
    for (name, bug, seed, step) in BUGS {
        let story = PROTOCOLS.run(&format!("run {name}.ron@{seed} --set protocol.bug={bug}"), 1);
        assert!(unwrapped(&story).contains(step), "{bug}:\n{story}");
    }
}

/// The flags of the other planted bugs and of the published ones, each with a failing seed and its repair.
const OTHER_BUGS: [(&str, u64, &str); 12] = [
    ("gateway.ron --set protocol.fencing=false", 1, "protocol.fencing=true"),
    ("viewstamped_late_messages.ron", 1, "protocol.sync_view=true"),
    ("kafka.ron", 1038, "protocol.truncate=CommonEpoch"),
    ("kafka.ron --chaos --set protocol.truncate=EpochOnce", 1378, "protocol.truncate=CommonEpoch"),
    ("chord.ron", 1, "protocol.ask_first=true"),
    ("epaxos.ron", 2972, "protocol.two_ballots=true"),
    ("pair.ron", 14_951, "protocol.sync_first=true"),
    ("announcer.ron --set protocol.variant=SendFirst", 1, "protocol.variant=Sound"),
    ("announcer.ron --set protocol.variant=Impatient", 1, "protocol.variant=Sound"),
    ("announcer.ron --set protocol=Majority(needs:Half)", 1, "protocol.needs=All"),
    (
        "announcer.ron --set protocol=Ledger(variant:Forgetful) --set checks=[Delivery]",
        1,
        "protocol.variant=Sound",
    ),
    ("relay.ron", 1, ""),
];

#[test]
#[ignore = "slow"]
fn the_laws_of_stories_and_guards_hold_for_each_planted_and_published_bug() {
    let mut cases = Vec::new();
    for (name, bug, seed, _) in
        BUGS.into_iter().chain([("paxos", "UnsyncedPromise", PAXOS_SEED, "")])
    {
        let line = format!("{name}.ron --set protocol.bug={bug}");
        cases.push(Case::new(&line, seed..seed + 1).repaired_by("protocol.bug=None"));
    }
    for (line, seed, repair) in OTHER_BUGS {
        let case = Case::new(line, seed..seed + 1_000);
        cases.push(if repair.is_empty() { case } else { case.repaired_by(repair) });
    }
    PROTOCOLS.check_laws(&cases);
}

#[test]
#[ignore = "slow"]
fn a_story_without_its_changes_of_state_breaks_the_law() {
    let first = rng_seed(1);
    let case = Case::new("lease.ron --set protocol.bug=TermFromGrant", first..first + 50_000);
    let breaches = PROTOCOLS.breaches_without(&case, "holds false → true");
    assert!(breaches.iter().any(|it| it.starts_with("change:")), "{breaches:?}");

    let breaches = PROTOCOLS.breaches_without(&Case::new("relay.ron", 1..2), "panicked");
    assert!(breaches.iter().any(|it| it.starts_with("change:")), "{breaches:?}");
}

#[test]
#[ignore = "slow"]
fn the_law_of_stories_holds_for_planted_bugs_on_other_seeds() {
    let mut cases = Vec::new();
    for round in seed_range(amount(1, 4)) {
        let first = round * 10_000;
        for (name, bug, ..) in BUGS {
            let line = format!("{name}.ron --set protocol.bug={bug}");
            cases.push(Case::new(&line, first..first + 50_000));
        }
    }
    PROTOCOLS.check_laws(&cases);
}

#[test]
fn a_panic_has_the_story_that_an_invariant_would_have_and_its_diagram() {
    let [panicked, violated] = ["Assertion", "Invariant"].map(|reports| {
        let screen =
            PROTOCOLS.run(&format!("run relay.ron --report --set protocol.reports={reports}"), 1);
        let steps = screen.lines().filter(|line| line.starts_with("  0."));
        steps.map(str::to_owned).collect::<Vec<_>>()
    });
    let (last, earlier) = panicked.split_last().unwrap();
    assert!(last.ends_with("n3 received Version(5) from n2, and panicked"), "{panicked:#?}");
    assert!(earlier.last().unwrap().ends_with("version 5 → 6"), "{panicked:#?}");
    assert_eq!(earlier, &violated[..violated.len() - 1]);

    PROTOCOLS.run("run relay.ron --report --out panicked", 1);
    let diagram = std::fs::read_to_string(PROTOCOLS.home.join("panicked/relay/1/sequence.svg"));
    assert!(diagram.unwrap().contains("Version(6)"));
}

#[test]
fn a_later_panic_of_a_destructor_keeps_its_fingerprint_but_is_not_the_failure() {
    let sweep = PROTOCOLS.run("sweep relay.ron -n 1 --set protocol.reports=AssertionAndCleanup", 1);
    let violation = sweep.split("\n\n").find(|part| part.contains("VIOLATED")).unwrap();
    assert!(
        violation.contains("the version went back") && !violation.contains("cleanup"),
        "{sweep}"
    );
    assert!(sweep.contains("panic/261eab"), "{sweep}");
}

#[test]
fn sweeps_and_explore_check_an_invariant_over_the_history_of_clients() {
    let flawed = "gateway.ron --set protocol.fencing=false";
    let witness = "o2 (read 0) missed o1 (write 0 = 1), but o3 (read 0) saw it";
    assert!(PROTOCOLS.run(&format!("sweep {flawed} -n 20"), 1).contains(witness));
    PROTOCOLS.run(&format!("shrink {flawed} -o small_late_write.ron"), 0);

    let budgets = "--operations 3 --firings 1";
    let found = PROTOCOLS.run(&format!("explore {flawed} {budgets} -o late_write.ron"), 1);
    assert!(found.contains(witness), "{found}");
    let run = PROTOCOLS.run("run late_write.ron", 0);
    assert!(run.contains(witness) && run.contains("1 answered as unknown"), "{run}");
    PROTOCOLS.run(&format!("explore gateway.ron {budgets}"), 0);
}

#[test]
#[ignore = "slow"]
fn the_stories_and_the_trace_of_paxos_name_the_lost_promise() {
    let run = format!("paxos.ron@{PAXOS_SEED} {PAXOS_BUG}");
    PROTOCOLS.run(&format!("shrink {run} --guard -o shrunk.ron"), 0);
    for command in [format!("run {run}"), "run shrunk.ron".to_owned()] {
        let story = unwrapped(&PROTOCOLS.run(&command, 1));
        let (_, lost) = story.split_once("n2 restarted without its unsynced record").expect(&story);
        assert!(
            lost.split(": promised").next().unwrap().contains("Promised(ballot 21)"),
            "{story}"
        );
    }
    let trace = PROTOCOLS.run("run shrunk.ron --trace", 1);
    assert!(trace.contains("losing its unsynced record"), "{trace}");
    PROTOCOLS.run("run shrunk.ron --set protocol.bug=None", 0);
}

#[test]
#[ignore = "slow"]
fn one_flag_finds_the_bug_of_paxos_and_run_reproduces_it() {
    let found = PROTOCOLS.run(&format!("explore paxos.ron --deepen {PAXOS_BUG} -o path.ron"), 1);
    assert!(found.contains("violated   paxos.one_value: ballot"), "{found}");
    assert!(PROTOCOLS.run("run path.ron", 0).contains("VIOLATED  paxos.one_value"));
}

#[test]
#[ignore = "slow"]
fn repaired_paxos_is_exhausted_with_the_same_counts_on_any_number_of_threads() {
    let [one, two] = [1, 2].map(|threads| {
        let screen = PROTOCOLS.run(&format!("explore paxos.ron {ONE_CRASH} -j {threads}"), 0);
        assert!(screen.contains("exhausted") && screen.contains("--firings 1"), "{screen}");
        screen.lines().find(|line| line.starts_with("states")).unwrap().to_owned()
    });
    assert_eq!(one, two);
}

#[test]
#[ignore = "slow"]
fn a_sweep_finds_the_bug_of_paxos_and_ablate_finds_each_omitted_step() {
    let sweep = PROTOCOLS.run(&format!("sweep paxos.ron -n 2000 {PAXOS_BUG}"), 1);
    assert!(sweep.contains(&format!("\nseed {PAXOS_SEED}\n")), "{sweep}");
    let ablated = PROTOCOLS.run("ablate paxos.ron -n 5000 --set checks=[Invariants]", 0);
    for step in ["ForcePromise", "ForceAccept", "AdoptHighest"] {
        assert!(ablated.contains(step), "{ablated}");
    }
}

/// The search of all receivers needs 659,000 states. Seed 3 draws one receiver for both requests.
#[test]
#[ignore = "slow"]
fn cheap_choices_of_receivers_find_the_bug_of_paxos_in_few_states() {
    for seed in [1, 3] {
        let search = format!("explore paxos.ron {ONE_CRASH} {PAXOS_BUG} -s {seed}");
        let found = PROTOCOLS.run(&format!("{search} --max-states 60000"), 1);
        assert!(found.contains("violated   paxos.one_value: ballot"), "{found}");
    }
}
