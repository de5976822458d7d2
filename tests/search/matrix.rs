//! The single-fault matrix: correct protocols pass, planted bugs are found, and every cell can be
//! rerun from the file that it writes.
//!
//! ```text
//!   fault-free run ──▶ cells, as many as counted by hand ──▶ each: text ──load──▶ the same run
//!   one step left out ──▶ some cell breaks what the step guards
//! ```
//!
//! The expected numbers come from the message diagram of two-phase commit, not from the code.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::faulty;
use serde_json::Value;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers,
    engine::observe::trace::Recording,
    scenario::{
        load::{edit, load},
        plan::{ExpectationResult, Plan},
        registry::Registry,
    },
    search::matrix::{CellGrade, CellVerdict, Matrix, MatrixParams, RestartModes, matrix},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    process::Command,
};

const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const PRESUMPTIONS: [&str; 4] = ["Nothing", "Abort", "Commit", "Mixed"];

fn plan(sets: &[(&str, &str)]) -> Plan {
    scenario(HAPPY, sets)
}

fn scenario(file: &str, sets: &[(&str, &str)]) -> Plan {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let sets: Vec<(String, String)> =
        sets.iter().map(|(path, value)| ((*path).to_owned(), (*value).to_owned())).collect();
    let edited = edit(&std::fs::read_to_string(path).unwrap(), &sets).unwrap();
    load(&Registry::built_in(), "happy_path", &edited).unwrap()
}

/// Reruns the scenario once for each single fault at each event, and for `pairs` sampled pairs of
/// faults. Returns the results.
fn run_matrix(plan: &Plan, operations: usize, returns: RestartModes, pairs: u64) -> Matrix {
    let registry = Registry::built_in();
    let run_uncaught = |function: &mut dyn FnMut()| {
        function();
        Ok(())
    };
    let (seed, registry) = (Seed(1), &registry);
    matrix(
        &MatrixParams { registry, plan, seed, operations, returns, pairs, catch: &run_uncaught },
        false,
        &mut |_| {},
    )
    .unwrap()
}

/// Builds a two-phase commit scenario with a single transfer that involves both participants.
fn one_transfer() -> Plan {
    plan(&[
        ("protocol", "TwoPhaseCommit(participants: 2, presume: Abort, enlist: All)"),
        ("workload", r#"Requests([(at: "0ms", ask: Transfer(from: 0, to: 1, amount: 5))])"#),
    ])
}

#[test]
#[ignore = "slow"]
fn the_fault_matrix_cell_count_matches_the_two_phase_commit_message_diagram() {
    let matrix = run_matrix(&one_transfer(), 1, RestartModes::Later, 0);
    let mut counted: BTreeMap<&str, usize> = BTreeMap::new();
    for cell in &matrix.cells {
        *counted.entry(cell.row.kind).or_default() += 1;
    }
    // Prepare, Yes, Decide and Ack between the coordinator and two participants.
    let messages = 4 * 2;
    let with_client = messages + 2;
    // One for each effect and one before all of them.
    let boots = 3;
    let request = 1 + 3; // Two Prepare, a timer.
    let prepare = 1 + 4; // A force, the mark of the locks, a timer, Yes.
    let first_yes = 1 + 1; // The mark that votes are awaited.
    let second_yes = 1 + 7; // Cancel timer, force, reply, two Decide, step mark, timer.
    let decide = 1 + 3; // Cancel timer, force, Ack.
    let first_ack = 1;
    let second_ack = 1 + 2; // Cancel timer, unforced record.
    let crash = boots
        + request
        + 2 * prepare
        + first_yes
        + second_yes
        + 2 * decide
        + first_ack
        + second_ack;
    // Prepared and Outcome twice, Decided once.
    let forces = 5;
    // Three partitions in three directions, at each of: the start, the request, four messages sent
    // and handled, and three records.
    let (sides, phases) = (3, 1 + 1 + 4 + 4 + 3);
    let wanted = [
        ("lost", with_client),
        ("slow", with_client),
        ("late", with_client),
        ("twice", messages),
        ("again late", messages),
        ("crash", crash),
        ("crash kept", 1), // Only the unsynced record may or may not survive.
        ("crash forcing", forces),
        ("crash forcing kept", forces),
        ("cut", sides * phases),
        ("mute", sides * phases),
        ("deaf", sides * phases),
    ];
    assert_eq!(counted, BTreeMap::from(wanted));
    let forever = run_matrix(&one_transfer(), 1, RestartModes::LaterAndNever, 0);
    assert_eq!(forever.cells.len(), matrix.cells.len() + crash + 1 + 2 * forces);
    let ids: BTreeSet<&String> = forever.cells.iter().map(|cell| &cell.id).collect();
    assert_eq!(ids.len(), forever.cells.len(), "cell ids are unique");
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_tolerates_every_single_fault_and_sampled_fault_pairs() {
    for presume in PRESUMPTIONS {
        let plan = plan(&[("protocol.presume", presume), ("workload.clients", "2")]);
        let matrix = run_matrix(&plan, 3, RestartModes::LaterAndNever, 300);
        assert!(matrix.cells.len() > 500 && matrix.pairs.len() > 250);
        let grades = |wanted| {
            let graded = matrix.all().filter(|cell| cell.verdict.grade(&plan.expect) == wanted);
            graded.map(|cell| cell.id.as_str()).collect::<Vec<_>>()
        };
        assert_eq!(grades(CellGrade::Broken), [""; 0], "{presume}");
        assert_eq!(grades(CellGrade::Unknown), [""; 0], "{presume}");
        assert!(grades(CellGrade::Well).len() > matrix.cells.len() / 3, "{presume}");
        assert!(
            !grades(CellGrade::Allowed).is_empty(),
            "a crashed coordinator blocks some participant"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_fault_matrix_detects_an_omitted_protocol_step() {
    let cases = [
        ("Abort", "ForcePromise", "durability", 2),
        ("Abort", "HoldLocks", "conservation", 5),
        // One fault makes one node commit by presumption, which violates conservation; a second
        // node aborts only after two faults.
        ("Commit", "ForceCollecting", "conservation", 5),
        ("Abort", "AwaitEveryVote", "atomic_commit.validity", 2),
        ("Abort", "ForceDecision", "atomic_commit.agreement", 2),
        ("Abort", "ForceOutcome", "atomic_commit.stability", 2),
        ("Abort", "StayInDoubt", "atomic_commit.agreement", 2),
        ("Abort", "WaitToAnswer", "atomic_commit.agreement", 2),
        ("Abort", "AwaitEveryAck", "atomic_commit.agreement", 2),
        ("Abort", "ResendDecision", "forgetting", 2),
    ];
    for (presume, step, property, operations) in cases {
        let ablate = format!("[\"{step}\"]");
        let plan = plan(&[("protocol.presume", presume), ("ablate", &ablate)]);
        let matrix = run_matrix(&plan, operations, RestartModes::Later, 0);
        let fails = |cell: &&splitbrain::search::matrix::Cell| match &cell.verdict {
            CellVerdict::Violated(properties) => properties.iter().any(|known| known == property),
            _ => false,
        };
        let cell = matrix.cells.iter().find(fails);
        let cell =
            cell.unwrap_or_else(|| panic!("some fault must violate {property} without {step}"));
        assert_eq!(cell.verdict.grade(&plan.expect), CellGrade::Broken);
        println!("{step:16} {property:26} {}", cell.id);
    }
}

const SMALL_LOG: &str = "scenarios/wal/small_log.ron";

#[test]
#[ignore = "slow"]
fn the_wal_tolerates_every_single_fault_unless_an_fsync_is_omitted() {
    let broken = |sets: &[(&str, &str)]| {
        let plan = scenario(SMALL_LOG, sets);
        let matrix = run_matrix(&plan, 2, RestartModes::Later, 200);
        let graded = matrix.all().filter(|cell| {
            matches!(cell.verdict.grade(&plan.expect), CellGrade::Broken | CellGrade::Unknown)
        });
        let graded: Vec<CellVerdict> = graded.map(|cell| cell.verdict.clone()).collect();
        (matrix.cells.len(), graded)
    };
    let (cells, graded) = broken(&[]);
    assert!(cells > 20, "expected more than 20 fault-injection runs, found {cells}");
    assert_eq!(graded, []);
    let (_, graded) = broken(&[("ablate", "[\"ForceBeforeAcknowledge\"]")]);
    let lost = |verdict: &CellVerdict| {
        matches!(verdict, CellVerdict::Violated(properties)
            if properties.iter().any(|property| property == "recovery.acknowledged"))
    };
    assert!(graded.iter().any(lost), "{graded:?}");
}

#[test]
#[ignore = "slow"]
fn no_further_crash_splits_a_transfer_even_during_its_undo() {
    let registry = &Registry::built_in();
    let broken_recoveries = |ablate| {
        let plan = &scenario("scenarios/wal/small_transfers.ron", &[("ablate", ablate)]);
        let catch = &|function: &mut dyn FnMut()| {
            function();
            Ok(())
        };
        let (seed, returns) = (Seed(1), RestartModes::Later);
        let params = MatrixParams { registry, plan, seed, operations: 1, returns, pairs: 0, catch };
        let matrix = matrix(&params, true, &mut |_| {}).unwrap();
        let is_broken = |verdict: &CellVerdict| {
            matches!(verdict.grade(&plan.expect), CellGrade::Broken | CellGrade::Unknown)
        };
        matrix
            .all()
            .filter(|cell| is_broken(&cell.verdict))
            .map(|cell| cell.id.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(broken_recoveries("[]"), [""; 0]);
    let broken = broken_recoveries(r#"["LogCompensation"]"#);
    assert!(!broken.is_empty() && broken.iter().all(|id| id.contains(".recovery")), "{broken:?}");
}

#[test]
#[ignore = "slow"]
fn the_scenario_exported_for_a_matrix_cell_reproduces_its_verdict() {
    let ablate = r#"["ForceDecision"]"#;
    let plans = [
        plan(&[("protocol.presume", "Mixed"), ("protocol.refuse", r#"Chance("30%")"#)]),
        plan(&[("protocol.presume", "Commit"), ("ablate", ablate)]),
        plan(&[("service", r#"[(nodes: Role("participant"), time: Uniform("1ms", "3ms"))]"#)]),
        scenario(SMALL_LOG, &[]),
        scenario("scenarios/wal/happy_path.ron", &[("ablate", r#"["SyncNames"]"#)]),
    ];
    for plan in plans {
        let matrix = run_matrix(&plan, 2, RestartModes::LaterAndNever, 40);
        for cell in matrix.all() {
            let text = matrix.scenario(cell);
            let again =
                load(&Registry::built_in(), "cell", &EditedText::new(text.as_str())).unwrap();
            let run = again.runner().run(Seed(1), Recording::Full);
            assert_eq!(run.hash, cell.hash, "{}\n{text}", cell.id);
            let violated = run
                .judgements
                .iter()
                .filter(|judgement| matches!(judgement.verdict, checkers::Verdict::Violated(_)));
            let violated: Vec<&str> = violated.map(|judgement| judgement.property).collect();
            let wanted: Vec<&str> = match &cell.verdict {
                CellVerdict::Violated(properties) => {
                    properties.iter().map(String::as_str).collect()
                }
                _ => Vec::new(),
            };
            assert_eq!(violated, wanted, "{}", cell.id);
            // A node that never boots leaves nothing to exercise.
            let met = again.expectation(&run.judgements);
            assert!(
                matches!(met, ExpectationResult::Yes | ExpectationResult::Undecided(_)),
                "{}: {met:?}",
                cell.id
            );
            let doubt = run.judgements.iter().find(|j| j.property == "no_blocking");
            let Some(doubt) = doubt else { continue };
            let Some(blocked) = cell.blocked else {
                assert!(doubt.note.starts_with("no participant was in doubt"), "{}", cell.id);
                continue;
            };
            // The note rounds down to four digits.
            let noted =
                doubt.note.split(' ').find_map(|word| word.parse().ok()).expect(&doubt.note);
            let error = blocked.checked_sub(noted).expect(&doubt.note);
            assert!(
                error <= blocked / 1_000,
                "{}: measured {}, expected {blocked}",
                cell.id,
                doubt.note
            );
        }
    }
}

#[test]
fn the_scenario_exported_for_a_panicking_matrix_cell_reproduces_the_panic() {
    let registry = Registry::built_in().with_protocol::<faulty::Panics>();
    let text = r#"Scenario(title: "planted", protocol: Panics,
        workload: Appends(rate: "20/s", until: "1s"), checks: [Progress], run: (for: "2s"))"#;
    let plan = load(&registry, "planted", &EditedText::new(text)).unwrap();
    let catch = |function: &mut dyn FnMut()| {
        catch_unwind(AssertUnwindSafe(function)).map_err(|_| "it panicked".to_owned())
    };
    let order = MatrixParams {
        registry: &registry,
        plan: &plan,
        seed: Seed(1),
        operations: 2,
        returns: RestartModes::Later,
        pairs: 0,
        catch: &catch,
    };
    let matrix = matrix(&order, false, &mut |_| {}).unwrap();
    let panics = CellVerdict::Violated(vec!["panic".to_owned()]);
    let cell = matrix.all().find(|cell| cell.verdict == panics).unwrap();
    assert_eq!(cell.verdict.grade(&plan.expect), CellGrade::Broken);
    let text = matrix.scenario(cell);
    assert!(text.contains("A handler panics."), "{text}");
    let again = load(&registry, "cell", &EditedText::new(text.as_str()))
        .unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes));
    assert!(catch(&mut || _ = again.runner().run(Seed(1), Recording::Full)).is_err(), "{text}");
}

#[test]
fn a_fault_matrix_without_operations_is_an_error() {
    let plan = plan(&[("workload.until", "0ms")]);
    let registry = Registry::built_in();
    let run_uncaught = |function: &mut dyn FnMut()| {
        function();
        Ok(())
    };
    let returns = RestartModes::Later;
    let order = MatrixParams {
        registry: &registry,
        plan: &plan,
        seed: Seed(1),
        operations: 2,
        returns,
        pairs: 0,
        catch: &run_uncaught,
    };
    assert!(matrix(&order, false, &mut |_| {}).is_err());
}

/// Runs the `splitbrain` binary, and returns its exit code, stdout and stderr.
fn splitbrain(arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments);
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("matrix").join(name);
    if folder.exists() {
        std::fs::remove_dir_all(&folder).unwrap();
    }
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
#[ignore = "slow"]
fn matrix_text_output_agrees_with_its_json_output() {
    let (code, stdout, _) = splitbrain(&["matrix", HAPPY]);
    assert_eq!(code, Some(0), "{stdout}");
    assert_eq!(splitbrain(&["matrix", HAPPY]).1, stdout, "the output is deterministic");
    let (code, json, _) = splitbrain(&["matrix", HAPPY, "--format", "json"]);
    assert_eq!(code, Some(0));
    let document: Value = serde_json::from_str(&json).unwrap();
    let cells = document["cells"].as_array().unwrap();
    assert_eq!(cells[0]["id"], "calm");
    assert!(stdout.contains(&format!("{} single faults", cells.len() - 1)), "{stdout}");
    let verdicts = |word: &str| cells[1..].iter().filter(|cell| cell["verdict"] == word).count();
    for word in ["holds", "violated", "not_exercised"] {
        assert_eq!(document["counts"][word], verdicts(word), "{word}");
    }
    let columns = document["columns"].as_array().unwrap();
    let widest = stdout.lines().find(|line| line.contains("what  ")).unwrap();
    let events = widest.split_whitespace().last().unwrap();
    assert_eq!(events.chars().count(), columns.len());
    let (_, lines, _) = splitbrain(&["matrix", HAPPY, "--format", "jsonl"]);
    assert_eq!(lines.lines().count(), cells.len() + 1);
}

#[test]
#[ignore = "slow"]
fn matrix_exits_with_code_1_on_a_bug_and_prints_a_command_that_reproduces_it() {
    let folder = folder("planted");
    let file = folder.join("cell.ron").display().to_string();
    let ablate = "ablate=[\"ForceDecision\"]";
    let (code, stdout, _) = splitbrain(&["matrix", HAPPY, "--set", ablate]);
    assert_eq!(code, Some(1), "{stdout}");
    let id = "crash.Deliver-Yes.p1.c.t1.after3";
    let listed = stdout.lines().find(|line| line.contains(id)).unwrap();
    assert!(listed.contains("atomic_commit.agreement"), "{listed}");
    let again = ["matrix", HAPPY, "--set", ablate, "--cell", id, "-o", &file];
    let (code, _, stderr) = splitbrain(&again);
    assert_eq!(code, Some(0), "{stderr}");
    let (code, stdout, stderr) = splitbrain(&["run", &file]);
    assert_eq!(code, Some(0), "the saved scenario must fail as it expects: {stdout}{stderr}");
    assert!(stdout.contains("atomic_commit.agreement"), "{stdout}");
    let (_, printed, _) = splitbrain(&again[..6]);
    assert_eq!(printed, std::fs::read_to_string(&file).unwrap());
}

#[test]
#[ignore = "slow"]
fn matrix_exits_with_code_0_if_a_violation_is_expected() {
    let ablate = ["--set", "ablate=[\"ResendDecision\"]"];
    let (code, stdout, _) = splitbrain(&[&["matrix", HAPPY][..], &ablate].concat());
    assert_eq!(code, Some(1), "{stdout}");
    let expect = ["--set", "expect=Violates(\"forgetting\")"];
    let (code, stdout, _) = splitbrain(&[&["matrix", HAPPY][..], &ablate, &expect].concat());
    assert_eq!(code, Some(0), "{stdout}");
    assert!(stdout.contains("a violation of forgetting"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn matrix_exits_with_code_1_if_no_cell_has_the_expected_violation() {
    let expect = ["--set", "expect=Violates(\"conservation\")"];
    let (code, stdout, _) = splitbrain(&[&["matrix", HAPPY][..], &expect].concat());
    assert_eq!(code, Some(1), "{stdout}");
    assert!(stdout.contains("but no single fault violates conservation"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn a_fault_matrix_that_exercises_no_property_is_inconclusive() {
    // No node stores anything: no transaction ever commits.
    let refuse = ["--set", "checks=[Durability]", "--set", "protocol.refuse=Chance(\"100%\")"];
    let (code, stdout, _) = splitbrain(&[&["matrix", HAPPY][..], &refuse].concat());
    assert_eq!(code, Some(3), "{stdout}");
    assert!(stdout.contains("but nothing was exercised"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn the_matrix_svg_has_one_square_per_non_blank_cell_of_the_text_output() {
    let path = folder("picture").join("map.svg").display().to_string();
    let (code, stdout, _) = splitbrain(&["matrix", HAPPY, "--svg", &path]);
    assert_eq!(code, Some(0));
    let text = std::fs::read_to_string(&path).unwrap();
    let document = roxmltree::Document::parse(&text).unwrap();
    let tags = |name: &str| {
        let nodes = document.descendants().filter(|node| node.tag_name().name() == name);
        nodes.count()
    };
    let from = stdout.lines().position(|line| line.contains("where  ")).unwrap() + 1;
    let map = stdout.lines().skip(from).take_while(|line| !line.is_empty());
    let width = stdout.lines().nth(from).unwrap();
    assert!(width.contains("lost"), "{stdout}");
    let left = stdout.lines().nth(from - 1).unwrap().find("c123").unwrap();
    let places: usize =
        map.map(|line| line.chars().skip(left).filter(|shade| *shade != ' ').count()).sum();
    assert!(places > 300, "{stdout}");
    let (background, legend) = (1, 5);
    assert_eq!(tags("rect"), places + background + legend);
    assert!(tags("text") > 20 && tags("title") == 1 && tags("desc") == 1);
}

#[test]
#[ignore = "slow"]
fn matrix_rejects_invalid_flags_with_a_reason() {
    let cases: &[(&[&str], &str)] = &[
        (&["matrix"], "SCENARIO"),
        (&["matrix", "scenarios"], "is a folder"),
        (&["matrix", "scenarios/none.ron"], "failed to read"),
        (&["matrix", HAPPY, HAPPY], "unexpected argument"),
        (&["matrix", HAPPY, "-k", "0"], "0 is not in"),
        (&["matrix", HAPPY, "--pairs", "many"], "invalid"),
        (&["matrix", HAPPY, "-o", "x.ron"], "--cell"),
        (&["matrix", HAPPY, "--cell", "calm", "--svg", "x.svg"], "cannot be used with"),
        (&["matrix", HAPPY, "--cell", "lost.Prepare.c.p1.t7"], "did you mean `lost."),
        (&["matrix", HAPPY, "--set", "network.los=5%"], "los"),
    ];
    for (arguments, reason) in cases {
        let (code, stdout, stderr) = splitbrain(arguments);
        assert_eq!(code, Some(2), "{arguments:?}: {stdout}{stderr}");
        assert_eq!(stdout, "", "{arguments:?}");
        assert!(stderr.contains(reason), "{arguments:?}: {stderr}");
    }
    let (code, stdout, stderr) = splitbrain(&["matrix", HAPPY, "--svg", "Cargo.toml/all.svg"]);
    assert_eq!(code, Some(2));
    assert!(
        stdout.contains("no single fault violates anything else"),
        "results must be printed even if the SVG cannot be written: {stdout}"
    );
    assert!(stderr.contains("failed to write"), "{stderr}");
}
