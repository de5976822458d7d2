//! Replays, branches and comparisons, through the library and on the command line.
//!
//! ```text
//!   run --record ──▶ replay: identical trace      a changed file ──▶ 5, and the first event that differs
//!   stepper: back and forth ──▶ the same state  drop the decisive message ──▶ the other verdict, saved
//! ```
//!
//! The first difference that a replay reports is compared with one that is computed here from the
//! entries of two runs, field by field and without the text that recordings store.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::programs::assert_contains;
use serde_json::Value;
use splitbrain::{
    base::{
        ids::{EventId, NodeId, Seed},
        text::source::EditedText,
        time::Duration,
    },
    checkers::Verdict,
    engine::observe::trace::{Recording, TraceEntry, TraceKind},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
        run::Run,
    },
    search::{
        branch::{Change, branch, to_scenario_file},
        stepper::Stepper,
    },
};
use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const HELPS: &str = "scenarios/two_phase_commit/cooperative_termination_helps.ron";
const PARTITION: &str = "scenarios/two_phase_commit/partition.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";

/// The result of a command.
#[derive(Debug)]
struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).env_remove("CLICOLOR_FORCE");
    command
}

fn splitbrain(arguments: &[&str]) -> CommandOutput {
    run_with_stdin(arguments, "")
}

/// Runs a command with this standard input.
fn run_with_stdin(arguments: &[&str], lines: &str) -> CommandOutput {
    let mut command = command(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A command that does not read its input may exit before all of it is written.
    _ = child.stdin.take().unwrap().write_all(lines.as_bytes());
    let output = child.wait_with_output().unwrap();
    CommandOutput {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

fn usage_error(arguments: &[&str]) -> String {
    let output = splitbrain(arguments);
    assert_eq!(
        (output.code, output.stdout.as_str()),
        (Some(2), ""),
        "{arguments:?}: {}",
        output.stderr
    );
    output.stderr
}

/// A path for one test, at which no file exists.
fn unused_path(name: &str) -> String {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("replay");
    fs::create_dir_all(&folder).unwrap();
    let path = folder.join(name);
    _ = fs::remove_file(&path);
    path.to_str().unwrap().to_owned()
}

/// Records a run, and returns the path of the recording.
fn record_run(name: &str, scenario: &str, extra_arguments: &[&str]) -> String {
    let path = unused_path(name);
    let output = splitbrain(
        &[&["run", scenario, "-f", "jsonl", "--record", &path], extra_arguments].concat(),
    );
    assert!(matches!(output.code, Some(0 | 1)), "{}", output.stderr);
    path
}

/// Writes a modified copy of a recording.
fn tampered_copy(path: &str, name: &str, change: impl FnOnce(&mut Value)) -> String {
    let mut value: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    change(&mut value);
    let changed = unused_path(name);
    fs::write(&changed, value.to_string()).unwrap();
    changed
}

fn replay_json(path: &str) -> (Option<i32>, Value) {
    let output = splitbrain(&["replay", path, "-f", "jsonl"]);
    let value = serde_json::from_str(&output.stdout);
    (output.code, value.unwrap_or_else(|_| panic!("{path}: {}", output.stderr)))
}

/// Loads the scenario at `path`, with the overrides `sets`.
fn plan(path: &str, sets: &[(&str, &str)]) -> Plan {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let sets: Vec<(String, String)> =
        sets.iter().map(|(path, value)| ((*path).to_owned(), (*value).to_owned())).collect();
    let name = Path::new(path).file_stem().unwrap().to_str().unwrap();
    load(&Registry::built_in(), name, &edit(&text, &sets).unwrap()).unwrap()
}

fn run(plan: &Plan, seed: u64) -> Run {
    plan.runner().run(Seed(seed), Recording::Full)
}

/// Returns the event ids at which two traces first differ, ignoring `TraceKind::Step` entries.
fn first_difference(one: &Run, other: &Run) -> (EventId, EventId) {
    let without_steps = |run: &Run| -> Vec<TraceEntry> {
        run.entries.iter().filter(|entry| entry.kind != TraceKind::Step).cloned().collect()
    };
    let (one, other) = (without_steps(one), without_steps(other));
    let same = |x: &TraceEntry, y: &TraceEntry| {
        (x.at, x.kind, x.who, x.peer, x.label, &x.text)
            == (y.at, y.kind, y.who, y.peer, y.label, &y.text)
    };
    let index = one.iter().zip(&other).position(|(x, y)| !same(x, y)).expect("the runs differ");
    (one[index].event, other[index].event)
}

fn verdict(run: &Run, property: &str) -> &'static str {
    run.judgements.iter().find(|one| one.property == property).unwrap().verdict.word()
}

// Identical replays.

#[test]
#[ignore = "slow"]
fn a_fifth_of_the_shipped_scenarios_replay_from_recordings_with_identical_traces() {
    for scenario in crate::repository::shipped().into_iter().step_by(5) {
        let name = format!("{}.all.run", scenario.stem());
        let path = record_run(&name, &scenario.path(), &["--seed", "3"]);
        let (code, output) = replay_json(&path);
        assert_eq!((code, &output["same"]), (Some(0), &Value::from(true)), "{output}");
        assert_eq!(output["seed"], "3");
    }
}

#[test]
#[ignore = "slow"]
fn a_recording_includes_the_set_and_until_flags() {
    let more = ["--set", "network.loss=5%", "--until", "2s"];
    let (code, output) = replay_json(&record_run("edited.run", PARTITION, &more));
    assert_eq!((code, &output["same"]), (Some(0), &Value::from(true)), "{output}");
}

#[test]
#[ignore = "slow"]
fn replay_exits_with_5_unless_the_given_trace_hash_matches() {
    let hash = format!("{:032x}", run(&plan(PARTITION, &[]), 7).hash);
    let address = |digits: &str| format!("partition@7-{digits}");
    assert_eq!(splitbrain(&["replay", &address(&hash[..6])]).code, Some(0));
    assert_eq!(splitbrain(&["replay", &address(&hash.to_uppercase())]).code, Some(0));
    assert_eq!(splitbrain(&["replay", "two_phase_commit/partition@7"]).code, Some(0));
    assert_eq!(splitbrain(&["replay", "partition@7", "--expect-hash", &hash]).code, Some(0));
    let other = if hash.starts_with("0000") { "1111" } else { "0000" };
    for arguments in [
        ["replay", &address(other), "--format", "human"],
        ["replay", "partition@7", "--expect-hash", other],
        ["replay", &format!("partition@8-{}", &hash[..6]), "--format", "human"],
    ] {
        let output = splitbrain(&arguments);
        assert_eq!(output.code, Some(5), "{arguments:?}");
        assert!(output.stdout.contains("diverged") && output.stdout.contains("epoch"));
    }
}

#[test]
#[ignore = "slow"]
fn the_command_suggested_by_replay_reproduces_the_same_run() {
    let first = splitbrain(&["replay", "partition@2", "--set", "network.loss=5%"]);
    let next = first.stdout.lines().last().unwrap().trim_start_matches("next").trim();
    let words: Vec<&str> = next.split(' ').skip(1).map(|word| word.trim_matches('\'')).collect();
    assert_eq!(words[0], "replay");
    assert_eq!(splitbrain(&words).code, Some(0), "{next}");
    let without: Vec<&str> = words[..2].to_vec();
    assert_eq!(
        splitbrain(&without).code,
        Some(5),
        "the replay must diverge without the recorded overrides"
    );
}

// Diverging replays.

#[test]
#[ignore = "slow"]
fn a_changed_scenario_diverges_at_the_first_event_that_differs() {
    for (nth, (path, value)) in
        [("network.loss", "2%"), ("network.latency", "Uniform(\"1ms\", \"4ms\")")]
            .iter()
            .enumerate()
    {
        let file = record_run("changed.run", PARTITION, &[]);
        let (was, now) = (plan(PARTITION, &[]), plan(PARTITION, &[(path, value)]));
        let (one, other) = (run(&was, 1), run(&now, 1));
        let (recorded_event, event) = first_difference(&one, &other);
        let changed = tampered_copy(&file, &format!("changed{nth}.run"), |value| {
            value["text"] = now.text.clone().into();
        });
        let (code, output) = replay_json(&changed);
        assert_eq!((code, &output["same"]), (Some(5), &Value::from(false)), "{output}");
        assert_eq!(output["divergence"]["recorded"]["event"], recorded_event.0, "{output}");
        assert_eq!(output["divergence"]["now"]["event"], event.0, "{output}");
        let shared = other.entries.iter().take_while(|entry| entry.event < event);
        let shared = shared.filter(|entry| entry.kind != TraceKind::Step).count();
        assert_eq!(output["divergence"]["same_events"], shared, "{output}");
        assert!(output["reasons"].to_string().contains("edited after it was recorded"), "{output}");
    }
}

#[test]
#[ignore = "slow"]
fn replay_locates_a_changed_event_even_if_its_printed_text_is_the_same() {
    let file = record_run("word.run", PARTITION, &[]);
    let event = {
        let run = run(&plan(PARTITION, &[]), 1);
        let mut hashed = run.entries.iter().filter(|entry| entry.kind != TraceKind::Step);
        hashed.nth(100).unwrap().event
    };
    let changed = tampered_copy(&file, "word2.run", |value| {
        let word = value["word"][100].as_u64().unwrap();
        value["word"][100] = (word ^ 1).into();
        value["trace_hash"] = "0".repeat(32).into();
    });
    let (code, output) = replay_json(&changed);
    assert_eq!(code, Some(5));
    assert_eq!(output["divergence"]["now"]["event"], event.0, "{output}");
    assert!(output["reasons"].to_string().contains("the trace does not print"), "{output}");
}

#[test]
#[ignore = "slow"]
fn replay_reports_a_different_engine_epoch_or_verdict() {
    let file = record_run("epoch.run", PARTITION, &[]);
    let epoch = tampered_copy(&file, "epoch1.run", |value| {
        value["epoch"] = 1.into();
        value["trace_hash"] = "1".repeat(32).into();
    });
    let (code, output) = replay_json(&epoch);
    assert_eq!(code, Some(5));
    assert!(output["reasons"].to_string().contains("recorded under epoch 1"), "{output}");
    let changed_verdict = tampered_copy(&file, "judged.run", |value| {
        let verdicts = value["verdicts"].as_array_mut().unwrap();
        let blocking = verdicts.iter_mut().find(|one| one[0] == "no_blocking").unwrap();
        blocking[1] = "holds".into();
    });
    let (code, output) = replay_json(&changed_verdict);
    assert_eq!(
        (code, &output["says"]),
        (Some(5), &Value::from("identical trace, different verdicts"))
    );
    assert!(output["reasons"][0].as_str().unwrap().contains("recorded as holds, now violated"));
}

#[test]
#[ignore = "slow"]
fn replay_uses_the_recorded_scenario_and_notes_that_the_file_has_changed() {
    let scenario = unused_path("mine.ron");
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(PARTITION)).unwrap();
    fs::write(&scenario, &text).unwrap();
    let file = record_run("mine.run", &scenario, &[]);
    fs::write(&scenario, text.replace("\"3ms\"", "\"5ms\"")).unwrap();
    let (code, output) = replay_json(&file);
    assert_eq!((code, &output["same"]), (Some(0), &Value::from(true)), "{output}");
    assert!(output["reasons"].to_string().contains("has changed since the recording"), "{output}");
    // A comparison shows the effect of the edit.
    let output = splitbrain(&["diff", &file, &format!("{scenario}@1"), "-f", "jsonl"]);
    let value: Value = serde_json::from_str(&output.stdout).unwrap();
    assert!(value["divergence"]["b"]["says"].is_string(), "{value}");
}

#[test]
#[ignore = "slow"]
fn invalid_recordings_and_run_addresses_are_rejected_with_a_reason() {
    let file = record_run("damaged.run", HELPS, &[]);
    let columns = tampered_copy(&file, "damaged1.run", |value| {
        value["at"].as_array_mut().unwrap().pop();
    });
    let words = tampered_copy(&file, "damaged2.run", |value| value["told"][0] = 1_000_000.into());
    let large = tampered_copy(&file, "damaged3.run", |value| value["at"][0] = u64::MAX.into());
    let field = tampered_copy(&file, "damaged4.run", |value| value["sed"] = "1".into());
    let hash = tampered_copy(&file, "damaged5.run", |value| value["trace_hash"] = "xyz".into());
    let text = tampered_copy(&file, "damaged6.run", |value| value["text"] = "Scenario(".into());
    for (run, reason) in [
        (columns.as_str(), "different lengths"),
        (&words, "strings that it does not contain"),
        (&large, "too large"),
        (&field, "unknown field"),
        (&hash, "32 hex digits"),
        (&text, "error[SB01"),
        ("partitoin", "did you mean `partition`?"),
        ("partitoin@1", "did you mean `partition`?"),
        ("partition@one", "a seed is a number"),
        ("partition@1-xyz", "hex digits"),
        ("@1", "has no scenario"),
        ("scenarios@1", "is a folder"),
        ("Cargo.toml", "neither a scenario"),
        ("absent/nowhere@1", "there is no scenario"),
    ] {
        let output = usage_error(&["replay", run]);
        assert!(output.contains(reason), "{run}: {output}");
    }
    assert!(
        usage_error(&["replay", &file, "--set", "network.loss=1%"]).contains("--set cannot change")
    );
    assert!(usage_error(&["replay", "partition@1", "--expect-hash", "zz"]).contains("hex digits"));
    assert!(
        usage_error(&["replay", "partition@1-aaaa", "--expect-hash", "bbbb"])
            .contains("differs from")
    );
    assert!(
        usage_error(&["replay", "partition@1", "--to", "999999"]).contains("there is no event")
    );
    assert!(usage_error(&["replay", "partition@1", "--to", "soon"]).contains("write an event"));
    assert!(usage_error(&["replay", "partition@1", "-i", "-f", "json"]).contains("--format human"));
    assert!(usage_error(&["diff", "partition@1"]).contains("RUN_B"));
    assert!(usage_error(&["run", PARTITION, HELPS, "--record", "x.run"]).contains("one scenario"));
    assert!(usage_error(&["run", PARTITION, "--record", "x.ron"]).contains("not a scenario"));
}

// Stepping.

#[test]
#[ignore = "slow"]
fn stepping_back_and_forth_gives_the_same_state_as_stepping_forward() {
    for path in [HELPS, WINDOW, "scenarios/two_phase_commit/swarm.ron", "scenarios/wal/swarm.ron"] {
        let plan = plan(path, &[]);
        let mut straight = plan.configured.simulation(plan.setup.clone());
        straight.reset(Seed(2), Recording::HashOnly);
        let mut states = vec![(straight.trace().latest(), straight.digest())];
        while straight.step() {
            let latest = straight.trace().latest();
            if states.last().unwrap().0 != latest {
                states.push((latest, straight.digest()));
            }
        }
        let mut stepper = Stepper::new(&plan, Seed(2), u64::MAX);
        assert_eq!(stepper.stops(), states.len(), "{path}");
        let mut place = 0;
        for _ in 0..60 {
            place = (place * 31 + 17) % states.len();
            stepper.go(place);
            assert_eq!((stepper.event(), stepper.world().digest()), states[place], "{path}");
            stepper.go(place.saturating_sub(1));
            assert_eq!(stepper.world().digest(), states[place.saturating_sub(1)].1, "{path}");
        }
        let hash = straight.trace().hash();
        assert_eq!(hash, run(&plan, 2).hash, "stepping gives the same hash as running");
    }
}

#[test]
fn replaying_up_to_an_event_prints_the_timeline_and_then_the_node_states() {
    let output = splitbrain(&["replay", "cooperative_termination_helps@1", "--to", "21"]);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let (timeline, states) = output.stdout.split_once("\nafter #21").unwrap();
    assert!(timeline.contains("Prepare(") && !timeline.contains("Decide("), "{timeline}");
    assert!(states.contains("in_doubt") && states.contains("Prepared("), "{states}");
}

#[test]
fn printed_node_states_use_node_names_instead_of_indices() {
    let output = splitbrain(&["replay", "primary_replica/a_node_never_returns@1", "--to", "3s"]);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let states = output.stdout.split_once("\nafter #").unwrap().1;
    let primaries = states.lines().filter_map(|line| line.strip_prefix("  primary "));
    // The primary has index 0, and both of its replicas name it.
    assert_eq!(primaries.map(str::trim).collect::<Vec<_>>(), ["n1", "n1"], "{states}");
}

// Branches.

/// Returns the event in which the coordinator sends its commit decision to participant `p1`.
fn decide_event(run: &Run) -> EventId {
    let to = |entry: &&TraceEntry| {
        entry.kind == TraceKind::Send
            && entry.text.starts_with("Decide(t1, Commit")
            && run.catalog.endpoint(entry.peer) == "p1"
    };
    run.entries.iter().find(to).unwrap().event
}

#[test]
fn dropping_a_message_during_replay_changes_the_verdict_and_can_be_saved_as_a_scenario() {
    let origin = plan(HELPS, &[]);
    let was = run(&origin, 1);
    assert_eq!(verdict(&was, "no_blocking"), "holds");
    let event = decide_event(&was);
    let saved = unused_path("saved.ron");
    let lines = format!("to {}\ndrop {}\nsave {saved}\nq\n", event.0, event.0);
    let output = run_with_stdin(&["replay", "cooperative_termination_helps@1", "-i"], &lines);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    assert_contains(&output.stdout, &["no_blocking holds violated"]);
    let again = splitbrain(&["run", &saved, "--seed", "1", "-f", "jsonl"]);
    assert_eq!(
        again.code,
        Some(0),
        "the saved scenario must list its violations as expected: {}",
        again.stderr
    );
    let value: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(
        (&value["verdict"], &value["expected"]),
        (&Value::from("violated"), &Value::from("violates no_blocking"))
    );
    // The file gives the same result as the branch itself.
    let made = branch(&Registry::built_in(), &origin, &was, Change::Lose(event)).unwrap();
    assert_eq!(
        fs::read_to_string(&saved).unwrap(),
        to_scenario_file(&made, "cooperative_termination_helps@1")
    );
    assert_eq!(value["trace_hash"], format!("{:032x}", made.run.hash));
}

#[test]
#[ignore = "slow"]
fn a_branch_diverges_from_the_original_run_only_after_the_changed_event() {
    let origin = plan(WINDOW, &[]);
    let was = run(&origin, 1);
    let registry = Registry::built_in();
    let sends = was.entries.iter().filter(|entry| entry.kind == TraceKind::Send).step_by(61);
    let mut made = 0;
    for send in sends {
        for change in [
            Change::Lose(send.event),
            Change::Delay(send.event, Duration::from_millis(40)),
            Change::Crash {
                node: NodeId(send.who.0),
                after: send.event,
                down: Duration::from_millis(300),
            },
        ] {
            let Ok(branch) = branch(&registry, &origin, &was, change) else { continue };
            let (_, event) = first_difference(&was, &branch.run);
            assert!(event > send.event, "{}: {event}", branch.says);
            let first = branch.run.entries.iter().find(|entry| entry.event == event).unwrap();
            match change {
                Change::Lose(_) => assert!(matches!(first.kind, TraceKind::Lose(_)), "{first:?}"),
                Change::Crash { .. } => {
                    // The node's queued messages are lost in the crash.
                    let from = branch.run.entries.iter().skip_while(|entry| entry.event < event);
                    let mut from =
                        from.skip_while(|entry| matches!(entry.kind, TraceKind::Lose(_)));
                    let crash = from.next().unwrap();
                    assert_eq!(
                        (crash.kind, crash.who, crash.at),
                        (TraceKind::Crash, send.who, send.at)
                    );
                    assert!(branch.says.ends_with(&format!("right after {}", send.event)));
                }
                _ => {}
            }
            let text = to_scenario_file(&branch, "here");
            let again = load(&registry, "kept", &EditedText::new(text)).unwrap();
            let rerun = run(&again, 1);
            assert_eq!(rerun.hash, branch.run.hash, "{}", branch.says);
            made += 1;
        }
    }
    assert!(made > 20, "expected over 20 branched runs, got {made}");
}

#[test]
#[ignore = "slow"]
fn a_branch_can_crash_a_node_right_after_a_send_step_delivery_or_boot() {
    let origin = plan(HELPS, &[]);
    let was = run(&origin, 1);
    let registry = Registry::built_in();
    let down = Duration::from_millis(100);
    let mut kinds = std::collections::BTreeMap::new();
    for entry in was.entries.iter().take(60).filter(|entry| entry.who.0 < 4) {
        let change = Change::Crash { node: NodeId(entry.who.0), after: entry.event, down };
        let Ok(branch) = branch(&registry, &origin, &was, change) else { continue };
        let crash = branch.run.entries.iter().find(|entry| entry.kind == TraceKind::Crash).unwrap();
        assert!(crash.at.saturating_since(entry.at) <= Duration::from_nanos(1), "{}", branch.says);
        let exact = branch.says.ends_with(&format!("right after {}", entry.event));
        *kinds.entry((format!("{:?}", entry.kind), exact)).or_insert(0) += 1;
    }
    for kind in ["Send", "Step", "Deliver", "Boot"] {
        assert!(kinds.contains_key(&(kind.to_owned(), true)), "{kind}: {kinds:?}");
        assert!(!kinds.contains_key(&(kind.to_owned(), false)), "{kind}: {kinds:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_branch_can_make_an_in_flight_message_the_next_delivery() {
    let origin = plan(PARTITION, &[]);
    let was = run(&origin, 1);
    let registry = Registry::built_in();
    let mut made = 0;
    for (place, send) in was.entries.iter().enumerate().step_by(53) {
        if send.kind != TraceKind::Send {
            continue;
        }
        let Some(after) = was.entries[place..].iter().find(|entry| entry.at > send.at) else {
            continue;
        };
        let change = Change::First { message: send.event, after: after.event };
        let Ok(branch) = branch(&registry, &origin, &was, change) else { continue };
        let (_, event) = first_difference(&was, &branch.run);
        let first = branch.run.entries.iter().find(|entry| entry.event == event).unwrap();
        assert_eq!((first.kind, first.cause), (TraceKind::Deliver, send.event), "{}", branch.says);
        made += 1;
    }
    assert!(made > 5, "expected over 5 runs with a reordered delivery, got {made}");
}

#[test]
fn a_branch_of_a_branch_can_deliver_a_previously_dropped_message() {
    let origin = plan(HELPS, &[]);
    let registry = Registry::built_in();
    let was = run(&origin, 1);
    let event = decide_event(&was);
    let lost = branch(&registry, &origin, &was, Change::Lose(event)).unwrap();
    let error = branch(&registry, &lost.plan, &lost.run, Change::Lose(event)).err().unwrap();
    assert!(error.contains("already lost"), "{error}");
    let span = Duration::from_millis(2);
    let healed = branch(&registry, &lost.plan, &lost.run, Change::Deliver(event, span)).unwrap();
    assert_eq!(healed.plan.text.matches("label: \"Decide\"").count(), 1, "{}", healed.plan.text);
    assert_eq!(verdict(&healed.run, "no_blocking"), "holds");
    let other = branch(&registry, &origin, &was, Change::Lose(EventId(1))).err().unwrap();
    assert!(other.contains("not a message event"), "{other}");
}

// An interactive session.

#[test]
fn an_interactive_session_prints_the_expected_transcript() {
    let event = decide_event(&run(&plan(HELPS, &[]), 1)).0;
    let lines = format!(
        "n\n\np\nto 0.1s\nto {event}\nwhy\nshow\nnode p1\nnode p9\nnode P1\nstate\nflight\nl 2\nfind Decide\n\
         verdicts\nback\ntake\nsave x.ron\ndorp\nto 0\nto 99999\ndrop\ntake\nn\nback\nfirst\nhelp\n"
    );
    let output = run_with_stdin(&["replay", "cooperative_termination_helps@1", "-i"], &lines);
    assert_eq!(
        (output.code, output.stderr.as_str()),
        (Some(0), ""),
        "the command exits at the end of its input"
    );
    for expected in [
        "#4 0.000s> n\n  #5",
        &format!("> to {event}\n"),
        "Decide(t1, Commit",
        "because of #",
        "no node is called `p9`; the nodes are c, p1, p2, p3",
        "no node is called `P1`, did you mean `p1`?",
        "in_doubt",
        "arrives at",
        "no_blocking                  holds",
        "no branch was taken",
        "no branch to take",
        "no branch to save",
        "did you mean `drop`?",
        "there is no event #0",
        "there is no event #99999: the events are #1 to #",
        "is lost\nthe same for",
        "\nbranch #",
        "`first EVENT`",
        "delay [EVENT] SPAN",
    ] {
        assert!(output.stdout.contains(expected), "{expected}\n{}", output.stdout);
    }
    assert!(!Path::new("x.ron").exists());
}

#[test]
#[ignore = "slow"]
fn an_interactive_replay_of_a_diverged_run_reports_it_and_exits_with_5() {
    let output = run_with_stdin(&["replay", "partition@1-0000", "-i"], "q\n");
    assert_eq!(output.code, Some(5));
    assert!(output.stdout.contains("diverged"), "{}", output.stdout);
}

#[test]
fn saving_a_branch_does_not_overwrite_an_existing_file() {
    let saved = unused_path("kept.ron");
    fs::write(&saved, "mine").unwrap();
    let lines = format!("find Prepare\ndrop\nsave {saved}\nsave {saved}.txt\n");
    let output = run_with_stdin(&["replay", "cooperative_termination_helps@1", "-i"], &lines);
    assert!(output.stdout.contains("exists") && output.stdout.contains("not a scenario file name"));
    assert_eq!(fs::read_to_string(&saved).unwrap(), "mine");
    assert!(!Path::new(&format!("{saved}.txt")).exists());
}

// Comparing.

#[test]
#[ignore = "slow"]
fn diff_names_the_first_event_that_differs() {
    let edit = [("network.loss", "1%")];
    let (one, other) = (run(&plan(PARTITION, &[]), 1), run(&plan(PARTITION, &edit), 1));
    let (a, b) = first_difference(&one, &other);
    let arguments = ["diff", "partition@1", "partition@1", "--set-b", "network.loss=1%"];
    let output = splitbrain(&[&arguments[..], &["-f", "json"]].concat());
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let value: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(value["divergence"]["a"]["event"], a.0, "{value}");
    assert_eq!(value["divergence"]["b"]["event"], b.0, "{value}");
    let counters = value["counters"].as_array().unwrap();
    let dropped = counters.iter().find(|row| row["name"] == "messages.Yes.dropped").unwrap();
    assert_eq!((&dropped["a"], &dropped["b"]), (&Value::from(0), &Value::from(1)));
    assert!(
        counters.iter().all(|row| row["a"] != row["b"]),
        "only counters that differ are listed"
    );
    let human = splitbrain(&arguments).stdout;
    assert!(human.contains(&format!("  A  {a} ")) && human.contains(&format!("  B  {b} ")));
    assert!(human.contains("messages.Yes.dropped"), "{human}");
    let all = splitbrain(&[&arguments[..], &["--all"]].concat()).stdout;
    assert!(all.lines().count() > human.lines().count() && all.contains("conservation"), "{all}");
}

#[test]
#[ignore = "slow"]
fn diff_reports_equal_runs_as_equal_and_the_first_divergence_of_two_seeds() {
    let output = splitbrain(&["diff", "partition@4", PARTITION_AT_4]);
    assert!(output.stdout.contains("the same ") && output.stdout.contains("are equal"));
    let output = splitbrain(&["diff", "partition@4", "partition@5", "-f", "json"]);
    let value: Value = serde_json::from_str(&output.stdout).unwrap();
    let (one, other) = (run(&plan(PARTITION, &[]), 4), run(&plan(PARTITION, &[]), 5));
    let (a, _) = first_difference(&one, &other);
    assert_eq!(value["divergence"]["a"]["event"], a.0, "{value}");
}

const PARTITION_AT_4: &str = "scenarios/two_phase_commit/partition.ron@4";

#[test]
fn diff_exits_with_5_if_a_run_no_longer_matches_its_trace_hash() {
    let file = record_run("compared.run", HELPS, &[]);
    let changed = tampered_copy(&file, "compared1.run", |value| {
        value["trace_hash"] = "0".repeat(32).into();
    });
    for run in [changed.as_str(), "cooperative_termination_helps@1-0000"] {
        let output = splitbrain(&["diff", &file, run]);
        assert_eq!((output.code, output.stdout.as_str()), (Some(5), ""));
        assert!(output.stderr.contains("has changed: its trace hash"), "{}", output.stderr);
    }
}

#[test]
#[ignore = "slow"]
fn shrink_and_why_exit_with_5_if_a_recording_does_not_match_its_trace_hash() {
    let failing = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
    let file = record_run("shrunk.run", failing, &[]);
    assert_eq!(splitbrain(&["shrink", &file, "-o", "-"]).code, Some(0));
    let changed = tampered_copy(&file, "shrunk1.run", |value| {
        value["trace_hash"] = "0".repeat(32).into();
    });
    for command in [&["shrink", &changed, "-o", "-"][..], &["why", &changed]] {
        let output = splitbrain(command);
        assert_eq!((output.code, output.stdout.as_str()), (Some(5), ""));
        assert!(output.stderr.contains("has changed: its trace hash"), "{}", output.stderr);
    }
}

#[test]
fn verdicts_of_two_runs_are_shown_side_by_side() {
    let arguments =
        ["diff", "cooperative_termination_helps@1", "cooperative_termination_cannot_help@1"];
    let output = splitbrain(&arguments);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let row = output.stdout.lines().find(|line| line.contains("no_blocking")).unwrap();
    assert!(row.contains("holds") && row.contains("violated") && row.contains("in doubt"), "{row}");
    let run = run(&plan(cooperative_termination_path(), &[]), 1);
    let violated = run.judgements.iter().find(|one| one.property == "no_blocking").unwrap();
    let Verdict::Violated(witness) = &violated.verdict else { panic!("{violated:?}") };
    assert!(row.contains(&witness.sentence[..20]), "{row}");
}

fn cooperative_termination_path() -> &'static str {
    "scenarios/two_phase_commit/cooperative_termination_cannot_help.ron"
}
