//! The `explore` command: its exit codes, what it rejects, and the scenario that it writes.
//!
//! ```text
//!   0 exhausted as expected   1 violated   2 refused, with the reason   3 cut by a bound
//! ```

use super::{explore, plan};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry},
    search::{
        explore::world::{Budgets, WorldOptions},
        export::export,
    },
};
use std::process::Command;

/// Runs `splitbrain explore`, by default on a one-transfer scenario, and returns its exit code,
/// stdout and stderr.
fn run(arguments: &[&str]) -> (i32, String, String) {
    let file = "scenarios/two_phase_commit/happy_path.ron";
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.args(["explore", "--color", "never"]);
    if !arguments.contains(&"--model") {
        command.arg(file).args(["--set", "protocol.participants=2"]);
    }
    let output = command.args(arguments).output().expect("the binary runs");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("the output is UTF-8");
    let code = output.status.code().expect("the program has an exit code");
    (code, text(output.stdout), text(output.stderr))
}

#[test]
fn explore_exit_codes_distinguish_complete_violated_and_truncated_searches() {
    let (code, stdout, _) = run(&["--crashes", "1"]);
    assert_eq!(code, 0, "{stdout}");
    assert!(stdout.contains("exhausted: every interleaving within these budgets"), "{stdout}");
    assert!(stdout.contains("not judged: atomic_commit.termination, no_blocking"), "{stdout}");

    let (code, stdout, _) = run(&["--set", "ablate=[\"AwaitEveryVote\"]"]);
    assert_eq!(code, 1, "{stdout}");
    assert!(stdout.contains("violated   atomic_commit.validity"), "{stdout}");

    // The same path violates `conservation` too.
    for (expected, expected_code) in [
        (r#"expect=Violates("atomic_commit.validity")"#, 1),
        (r#"expect=ViolatesAll(["atomic_commit.validity", "conservation"])"#, 0),
    ] {
        let (code, stdout, _) = run(&["--set", "ablate=[\"AwaitEveryVote\"]", "--set", expected]);
        assert_eq!(code, expected_code, "{stdout}");
    }

    for bound in [["--max-states", "100"], ["--depth", "5"]] {
        let (code, stdout, _) = run(&bound);
        assert_eq!(code, 3, "{stdout}");
        assert!(stdout.contains(&format!("stopped by {}", bound[0])), "{stdout}");
    }
}

#[test]
fn explore_rejects_unsupported_options_with_a_reason() {
    for (arguments, reason) in [
        (&["--symmetry"][..], "no protocol declares a symmetry"),
        (&["--network", "multiset"], "--firings"),
        (&["--model", "nonsense"], "models: transaction_commit"),
        (&["--model", "two_phase", "--size", "99"], "resource managers"),
        (&["--operations", "0"], "0 is not in"),
        (&["--model", "two_phase", "--set", "foo=bar"], "cannot be used with"),
        (&["--model", "two_phase", "--timers", "ordered"], "cannot be used with"),
        (&["--model", "two_phase", "--firings", "3"], "cannot be used with"),
        (&["--model", "two_phase", "--no-checks"], "cannot be used with"),
        (&["--model", "two_phase", "--operations", "5"], "cannot be used with"),
        (&["--model", "two_phase", "--duplicate", "1"], "cannot be used with"),
        (&["--model", "two_phase", "--seed", "2"], "cannot be used with"),
        (&["--model", "two_phase", "--loss", "1"], "needs --network multiset"),
        (&["--model", "two_phase", "--network", "multiset", "--loss", "2"], "must be 0"),
        (&["--model", "two_phase", "--crashes", "2"], "must be 0"),
    ] {
        let (code, _, complaint) = run(arguments);
        assert_eq!(code, 2, "{complaint}");
        assert!(complaint.contains(reason), "{complaint}");
    }
}

#[test]
#[ignore = "slow"]
fn explore_exits_with_code_3_if_no_interleaving_exercises_a_property() {
    let (code, stdout, _) = run(&["--set", "checks=[Durability]"]);
    assert_eq!(code, 3, "expected exit code 3, as no crash tests durability: {stdout}");
    assert!(stdout.contains("not exercised: durability\n"), "{stdout}");
    assert!(!stdout.contains("\nholds"), "{stdout}");
    assert!(stdout.contains("expects no violation, but nothing was exercised"), "{stdout}");

    let (code, stdout, _) = run(&["--set", "checks=[Durability]", "--crashes", "1"]);
    assert_eq!(code, 0, "{stdout}");
    assert!(stdout.contains("\nholds      durability\n"), "{stdout}");
    assert!(!stdout.contains("not exercised"), "{stdout}");

    let (code, stdout, _) = run(&["--set", "checks=[Durability, Conservation]"]);
    assert_eq!(code, 0, "{stdout}");
    assert!(stdout.contains("\nholds      conservation\nnot exercised: durability\n"), "{stdout}");
    assert!(stdout.contains("no violation of the properties that were exercised"), "{stdout}");

    let (code, stdout, _) = run(&["--no-checks"]);
    assert_eq!(code, 3, "{stdout}");
    assert!(stdout.contains("expects no violation, but nothing was exercised"), "{stdout}");
}

#[test]
fn explore_prints_the_ignored_settings_and_a_command_to_reproduce_the_search() {
    let bounds = ["--max-states", "100", "--no-checks", "--set", "network.order=Fifo"];
    let (_, stdout, _) = run(&bounds);
    let left_out =
        "left out   FIFO order on links (network.order: Fifo), the kinds, keys and order";
    assert!(stdout.contains(left_out), "{stdout}");
    let again = stdout
        .lines()
        .find(|line| line.starts_with("again"))
        .expect("the output has a reproduction command");
    for flag in ["--max-states 100", "--no-checks", "network.order=Fifo"] {
        assert!(again.contains(flag), "{again}");
    }
}

#[test]
fn a_specification_with_a_known_state_count_can_be_explored_by_name() {
    let (code, stdout, _) = run(&["--model", "two_phase"]);
    assert_eq!(code, 0);
    assert!(stdout.contains("288 distinct, 1,146 generated, depth 11"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn explore_output_is_deterministic() {
    let arguments = ["--crashes", "1", "--format", "json"];
    assert_eq!(run(&arguments), run(&arguments));
}

/// The shortest counterexample of each ablation also occurs in the timed scenario that is written.
#[test]
#[ignore = "slow"]
fn a_counterexample_is_saved_as_a_scenario_that_reproduces_it_in_the_simulator() {
    let registry = Registry::built_in();
    for (step, presume, operations) in [
        ("ForcePromise", "Abort", 1),
        ("HoldLocks", "Abort", 2),
        ("ForceCollecting", "Commit, refuse: Chance(\"50%\")", 1),
        ("AwaitEveryVote", "Abort", 1),
        ("ForceDecision", "Nothing", 1),
        ("ForceDecision", "Commit", 1),
        ("ForceOutcome", "Abort", 1),
        ("StayInDoubt", "Abort", 1),
        ("WaitToAnswer", "Abort", 1),
        ("AwaitEveryAck", "Abort", 1),
        ("RestoreLocks", "Abort", 2),
    ] {
        let participants = if operations == 1 { 2 } else { 1 };
        let settings = format!("participants: {participants}, presume: {presume}");
        let ablated = plan(&settings, &format!("ablate: [\"{step}\"],"));
        let budgets = Budgets { crashes: 1, ..Budgets::default() };
        let options = WorldOptions { budgets, operations, ..WorldOptions::default() };
        let (model, explored) = explore(&ablated, options);
        let found = &explored.report.violations[0];
        let draft = export(&registry, &ablated, &model, found);
        let draft = draft.unwrap_or_else(|why| panic!("{step}: {why}\n{:#?}", found.story));
        let written = load(&registry, "written", &EditedText::new(draft.text()));
        let written = written.unwrap_or_else(|error| panic!("{step}: {:?}", error.mistakes));
        let run = written.runner().run(Seed(7), Recording::Full);
        let judged = run.judgements.iter().find(|one| found.violation.property == one.property);
        let verdict = judged.map(|judgement| judgement.verdict.word());
        assert_eq!(verdict, Some("violated"), "{step}");
    }
}

#[test]
#[ignore = "slow"]
fn explore_output_does_not_depend_on_the_thread_count() {
    for ablate in ["ablate=[]", "ablate=[\"ForceDecision\"]"] {
        let with = |jobs| run(&["--crashes", "1", "--set", ablate, "--jobs", jobs]);
        let alone = with("1");
        assert!(alone.0 <= 1 && alone.2.is_empty(), "{alone:?}");
        assert_eq!([with("2"), with("7")], [alone.clone(), alone]);
    }
}

#[test]
#[ignore = "slow"]
fn explore_resumes_from_a_checkpoint_and_never_overwrites_another_file() {
    let path = format!("{}/explored.checkpoint", env!("CARGO_TARGET_TMPDIR"));
    _ = std::fs::remove_file(&path);
    let arguments = ["--crashes", "1", "--checkpoint", &path];
    let (_, whole, _) = run(&arguments);
    assert_eq!(run(&[&arguments[..], &["--max-states", "1000"]].concat()).0, 3);
    let (code, resumed, note) = run(&arguments);
    assert!(note.contains("from 1000 saved states"), "{note}");
    assert_eq!((code, resumed), (0, whole));

    let saved = std::fs::read(&path).expect("the checkpoint was written");
    let (code, _, error) = run(&["--checkpoint", &path, "--max-states", "10"]);
    assert!(code == 2 && error.contains("different scenario text, budget"), "{error}");
    assert_eq!(std::fs::read(&path).expect("the checkpoint still exists"), saved);
}

/// Runs `splitbrain explore` on this scenario text with a checkpoint file. Returns `false` if the
/// checkpoint is rejected as belonging to a different scenario.
fn accepts(checkpoint: &str, text: &str, crashes: &str) -> bool {
    let file = format!("{checkpoint}.ron");
    std::fs::write(&file, text).expect("the file is writable");
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.args(["explore", &file, "--checkpoint", checkpoint, "--crashes", crashes]);
    let output = command.args(["--max-states", "6"]).output().expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let is_refused = stderr.contains("different scenario text");
    assert_eq!(output.status.code(), Some(if is_refused { 2 } else { 3 }), "{stderr}");
    stderr.contains("resuming from")
}

/// Replaces the title and all comments of a scenario whose strings contain no `//`.
fn with_other_title_and_comments(text: &str) -> String {
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//")).map(|line| {
        let line = line.split(" //").next().unwrap_or_default();
        if line.starts_with("    title:") { "    title: \"New\", // New." } else { line }
    });
    format!("// Reworded.\n{}\n", code.collect::<Vec<_>>().join("\n"))
}

#[test]
fn a_checkpoint_stays_valid_if_comments_layout_or_title_change_but_not_settings() {
    let checkpoint = format!("{}/reworded", env!("CARGO_TARGET_TMPDIR"));
    _ = std::fs::remove_file(&checkpoint);
    let text = std::fs::read_to_string("tests/released/checkpoints/own.ron")
        .expect("the file is readable");
    assert!(!accepts(&checkpoint, &text, "1"));
    assert!(accepts(&checkpoint, &with_other_title_and_comments(&text).replace(", ", ",\n"), "1"));
    assert!(!accepts(&checkpoint, &text.replace("participants: 2", "participants: 3"), "1"));
    assert!(!accepts(&checkpoint, &text, "2"));
}

#[test]
fn a_checkpoint_from_an_earlier_release_resumes_only_if_its_settings_are_unchanged() {
    let resumes = |name: &str, text: &str, crashes| {
        let copy = format!("{}/released_{name}", env!("CARGO_TARGET_TMPDIR"));
        let released = format!("tests/released/checkpoints/{name}.checkpoint");
        std::fs::copy(released, &copy).expect("the checkpoint can be copied");
        accepts(&copy, text, crashes)
    };
    let read = |path: &str| std::fs::read_to_string(path).expect("the file is readable");
    assert!(resumes("own", &read("tests/released/checkpoints/own.ron"), "1"));
    for (folder, name) in [("locking", "small_transfers"), ("outbox", "gap_aware_waits")] {
        let text = with_other_title_and_comments(&read(&format!("scenarios/{folder}/{name}.ron")));
        assert!(resumes(name, &text, "1"), "{name}");
        assert!(!resumes(name, &text, "2"), "{name}");
        assert!(!resumes(name, &text.replace("run: (for: \"", "run: (for: \"1"), "1"), "{name}");
    }
}

/// Release d3be1a48 saved this search after 50 states, whose keys lack the nodes' applied indexes.
#[test]
fn a_released_checkpoint_of_raft_resumes_but_cannot_pass() {
    let copy = format!("{}/released_raft", env!("CARGO_TARGET_TMPDIR"));
    std::fs::copy("tests/released/checkpoints/small_election.checkpoint", &copy)
        .expect("the checkpoint can be copied");
    let resume = |max_states| {
        let arguments = "explore scenarios/raft/small_election.ron --network multiset --firings 0 \
                         --set protocol.nodes=2 --color never";
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.args(arguments.split(' '));
        command.args(["--checkpoint", &copy, "--max-states", max_states]);
        let output = command.output().expect("the binary runs");
        assert_eq!(output.status.code(), Some(3));
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };

    let [_, notes] = resume("60");
    assert!(notes.contains("from 50 saved states") && !notes.contains("restarting"), "{notes}");
    let [screen, notes] = resume("1000");
    assert!(notes.contains("from 60 saved states") && !notes.contains("restarting"), "{notes}");
    assert!(screen.contains("70 distinct, 104 generated"), "{screen}");
    assert!(screen.contains("unknown    raft.state_machine_safety"), "{screen}");
    assert!(screen.contains("the checkpoint is from a release"), "{screen}");
}
