//! The protocols of the page *Published bugs*: its commands find each bug, and each repair removes it.
//!
//! The searches that take minutes are run with the budgets at which `--deepen` finds the bug.

use super::{example::unwrapped, protocols::PROTOCOLS};
use crate::amount::amount;

/// Runs a command that must fail, and asserts that its screen has this part of the witness.
#[track_caller]
fn assert_finds(command: &str, witness: &str) {
    let screen = PROTOCOLS.run(command, 1);
    assert!(unwrapped(&screen).contains(witness), "{screen}");
}

#[test]
fn viewstamped_replication_loses_a_commit_unless_it_syncs_its_view() {
    let sweep = format!("sweep viewstamped_late_messages.ron -n {}", amount(10, 2_000));
    assert_finds(&sweep, "n2 leads view 1 without");
    let repaired = "--set protocol.sync_view=true --set checks=[Invariants(only:[\"primaries_have_commits\"])]";
    PROTOCOLS.run(&format!("{sweep} {repaired}"), 0);
}

#[test]
#[ignore = "slow"]
fn explore_finds_the_bug_of_viewstamped_replication_and_run_reproduces_it() {
    let explore = "explore viewstamped.ron --crashes 2 --firings 1 -o viewstamped_path.ron";
    assert_finds(explore, "n2 leads view 1 without");
    // The violation is a later commit of n1, so only the invariant's memory leads to this step.
    let story = unwrapped(&PROTOCOLS.run("run viewstamped_path.ron", 0));
    for step in ["n2 restarted", "n2 received DoViewChange(view 1"] {
        assert!(story.contains(step), "{story}");
    }
}

#[test]
fn kafka_loses_a_commit_unless_a_follower_truncates_to_a_common_epoch() {
    let before_kip_101 = "run kafka.ron@1038";
    assert_finds(before_kip_101, "was committed at offset");
    PROTOCOLS.run(&format!("{before_kip_101} --set protocol.truncate=EpochOnce"), 0);

    let before_kip_279 = "run kafka.ron@1378 --chaos --set protocol.truncate=EpochOnce";
    assert_finds(before_kip_279, "was committed at offset");
    PROTOCOLS.run(&before_kip_279.replace("EpochOnce", "CommonEpoch"), 0);

    let seeds = amount(10, 10_000);
    PROTOCOLS
        .run(&format!("sweep kafka.ron -n {seeds} --chaos --set protocol.truncate=CommonEpoch"), 0);
}

#[test]
fn the_story_of_kafka_shows_the_truncation_that_removed_the_committed_entry() {
    let story = unwrapped(&PROTOCOLS.run("run kafka.ron@1038", 1));
    let (_, truncation) = story.split_once("log lost [Entry(epoch 1, value 15)]").expect(&story);
    assert!(truncation.contains("synced Cut(len 12)"), "{story}");
}

#[test]
fn chord_loses_its_ring_unless_a_node_asks_its_new_successor_first() {
    assert_finds("sweep chord.ron -n 32", "n2 has no live successor");
    let seeds = amount(32, 4_000);
    PROTOCOLS.run(&format!("sweep chord.ron -n {seeds} --set protocol.ask_first=true"), 0);
}

#[test]
#[ignore = "slow"]
fn neither_chaos_nor_explore_blames_the_repair_of_chord() {
    let repaired = "chord.ron --set protocol.ask_first=true";
    let sweep = PROTOCOLS.run(&format!("sweep {repaired} -n 2000 --chaos=aimed"), 0);
    assert!(sweep.contains("broke an assumption"), "{sweep}");

    let proof = PROTOCOLS.run(&format!("explore {repaired} --crashes 2 --firings 2"), 0);
    assert!(proof.contains("that accurate_timeouts is always true"), "{proof}");
    PROTOCOLS.run(&format!("explore {repaired} --deepen --max-states 20000"), 3);
}

#[test]
#[ignore = "slow"]
fn zab_loses_a_commit_unless_a_follower_syncs_the_history_first() {
    let explore = "explore zab.ron --crashes 1 --firings 2 --network multiset";
    assert_finds(&format!("{explore} -o zab_path.ron"), "without the committed");
    PROTOCOLS.run("run zab_path.ron", 0);
    PROTOCOLS.run(&format!("{explore} --set protocol.history_first=true"), 0);
}

#[test]
fn epaxos_commits_two_values_unless_a_replica_keeps_two_ballots() {
    assert_finds("run epaxos.ron@2972", "committed OtherCommand");
    let seeds = amount(50, 50_000);
    PROTOCOLS.run("run epaxos.ron@2972 --set protocol.two_ballots=true", 0);
    PROTOCOLS.run(&format!("sweep epaxos.ron -n {seeds} --set protocol.two_ballots=true"), 0);
}

#[test]
#[ignore = "slow"]
fn explore_finds_the_bug_of_epaxos_and_proves_its_repair() {
    assert_finds("explore epaxos.ron --deepen", "committed OtherCommand");
    let budgets = "--firings 2 --network multiset";
    PROTOCOLS.run(&format!("explore epaxos.ron {budgets} --set protocol.two_ballots=true"), 0);
}
