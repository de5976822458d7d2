//! Input files in different encodings and line endings, and folders that contain unrelated files.
//!
//! ```text
//!   kind of file × encoding ──▶ the result of the clean file │ an error with its position
//!   scenario · study · settings · history · answers · part · recording
//! ```
//!
//! Every test starts the binary. Every variant is compared with the result of the clean file, so
//! that no expectation is written twice.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use splitbrain::teaching::course::{
    load::{Course, built_in},
    verify::apply_edits,
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const STUDY: &str = r#"Study(
    title: "small",
    finding: "It depends on the loss",
    scenario: Scenario(
        title: "transfers over lossy links",
        protocol: TwoPhaseCommit(participants: 3, presume: Abort),
        network: (latency: Uniform("1ms", "3ms"), loss: "1%"),
        workload: Transfers(clients: 2, rate: "30/s", accounts: 12, until: "1s"),
        checks: [AtomicCommit],
        run: (for: "3s"),
    ),
    vary: [(name: "loss", path: "network.loss", values: ["0%", "5%"])],
    seeds: 20,
    measure: [(name: "prepares", metric: Messages(label: "Prepare"))],
)
"#;
const SETTINGS: &str = "Pipelines(\n    profiles: [(name: \"few\", count: 7)],\n)\n";
const HISTORY: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":10,"process":0,"type":"ok","f":"write","value":1}
{"index":2,"time":20,"process":1,"type":"invoke","f":"read","value":null}
{"index":3,"time":30,"process":1,"type":"ok","f":"read","value":1}
"#;

/// A new and empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("forms").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// The result of a command: exit code, stdout, stderr.
type CommandOutput = (Option<i32>, String, String);

fn call(home: &Path, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(home).args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// A kind of file: its name, its text, and the command that reads it.
struct Kind {
    file: String,
    text: String,
    command: Vec<&'static str>,
    is_ron: bool,
}

fn happy_path_text() -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(HAPPY)).unwrap()
}

/// Returns a sample of every kind of input file. Creates the files that they need in `home`.
fn input_files(home: &Path) -> Vec<Kind> {
    fs::write(home.join("happy.ron"), happy_path_text()).unwrap();
    let recorded = call(home, &["run", "happy.ron", "--record", "clean.run"]);
    assert_eq!(recorded.0, Some(0), "{}", recorded.2);
    // Without a crash, not every check is exercised.
    let tested = ["--set", "checks=[Conservation, Progress]"];
    let slice = ["sweep", "happy.ron", "-n", "20", "--partition", "slice:1/1", "-f", "jsonl"];
    let part = call(home, &[&slice[..], &tested].concat()).1;
    let course = Course::read(&built_in()).map_err(|error| error.file).unwrap();
    let exercise = course.find("two_phase_blocking").unwrap();
    let answer = exercise.file.parts().next().unwrap();
    let solved = apply_edits(exercise.start(answer.file()), answer.solution()).unwrap();
    fs::create_dir_all(home.join("desk").join(&exercise.folder)).unwrap();
    let ron = |file: &str, text: &str, command: &[&'static str]| Kind {
        file: file.to_owned(),
        text: text.to_owned(),
        command: command.to_vec(),
        is_ron: true,
    };
    let json = |file: &str, text: &str, command: &[&'static str]| Kind {
        is_ron: false,
        ..ron(file, text, command)
    };
    let grade = ["exercise", "grade", "two_phase_blocking", "--in", "desk", "--seeds", "5"];
    vec![
        ron("it.ron", &happy_path_text(), &["run", "it.ron"]),
        ron("study.ron", STUDY, &["study", "study.ron", "--fresh", "--out", "out"]),
        ron(
            "own.ron",
            SETTINGS,
            &["sweep", "happy.ron", "--config", "own.ron", "--profile", "few", "--dry-run"],
        ),
        ron(&format!("desk/{}/{}", exercise.folder, answer.file()), &solved, &grade),
        json("calls.jsonl", HISTORY, &["judge", "calls.jsonl", "--model", "register"]),
        json("part.jsonl", &part, &["merge", "part.jsonl"]),
        json("it.run", &fs::read_to_string(home.join("clean.run")).unwrap(), &["replay", "it.run"]),
    ]
}

/// A way to encode a text.
type Encoding = (&'static str, fn(&str) -> Vec<u8>);

fn utf16(text: &str, byte_order_mark: &[u8], to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    byte_order_mark.iter().copied().chain(text.encode_utf16().flat_map(to_bytes)).collect()
}

const EQUIVALENT_ENCODINGS: [Encoding; 8] = [
    ("a byte-order mark", |text| format!("\u{feff}{text}").into()),
    ("UTF-16, as PowerShell writes it", |text| utf16(text, &[0xFF, 0xFE], u16::to_le_bytes)),
    ("UTF-16, the other way round", |text| utf16(text, &[0xFE, 0xFF], u16::to_be_bytes)),
    ("line ends of Windows", |text| text.replace('\n', "\r\n").into()),
    ("line ends of old Macs", |text| text.replace('\n', "\r").into()),
    ("no end of the last line", |text| text.trim_end().into()),
    ("spaces that do not break", |text| {
        text.lines().map(|line| format!("\u{a0}{line}\n")).collect::<String>().into()
    }),
    ("characters without width", |text| {
        text.lines().map(|line| format!("{line}\u{200b}\n")).collect::<String>().into()
    }),
];

/// Inserts a space before each unit (`"5ms"` becomes `"5 ms"`), except on `values:` lines, which
/// are echoed in the output.
fn with_spaced_units(text: &str) -> Vec<u8> {
    let lines = text.split_inclusive('\n');
    lines
        .flat_map(|line| if line.contains("values:") { line.into() } else { space_units(line) })
        .collect()
}

/// Inserts a space between the number and the unit of each quoted quantity.
fn space_units(text: &str) -> Vec<u8> {
    let is_unit = |unit: &str| ["us", "ms", "s", "min", "%", "/s"].contains(&unit);
    let parts = text.split('"').enumerate().map(|(index, part)| {
        let digits = part.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(0);
        match part.split_at(digits) {
            (number, unit) if index % 2 == 1 && digits > 0 && is_unit(unit) => {
                format!("{number} {unit}")
            }
            _ => part.to_owned(),
        }
    });
    parts.collect::<Vec<_>>().join("\"").into()
}

#[test]
#[ignore = "slow"]
fn input_files_give_the_same_result_for_any_encoding_and_line_ending() {
    let home = folder("same");
    let typed: [Encoding; 2] = [
        ("quantities with a blank", with_spaced_units),
        ("tabs", |text| text.replace("    ", "\t").into()),
    ];
    for Kind { file, text, command, is_ron } in input_files(&home) {
        let path = home.join(&file);
        fs::write(&path, &text).unwrap();
        let clean = call(&home, &command);
        assert_eq!(clean.0, Some(0), "{command:?}: {}{}", clean.1, clean.2);
        for (form, save) in
            EQUIVALENT_ENCODINGS.into_iter().chain(typed.into_iter().filter(|_| is_ron))
        {
            fs::write(&path, save(&text)).unwrap();
            assert_eq!(
                call(&home, &command),
                clean,
                "{file} must give the same output with {form}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn unreadable_input_is_reported_with_its_cause_and_position() {
    let home = folder("causes");
    for Kind { file, text, command, is_ron } in input_files(&home) {
        let path = home.join(&file);
        let lines = text.lines().count();
        let output_for = |bytes: Vec<u8>| {
            fs::write(&path, bytes).unwrap();
            let (code, stdout, stderr) = call(&home, &command);
            let is_grade = command[0] == "exercise"; // Invalid input only loses points.
            assert_eq!(code == Some(0), is_grade, "{file}: {stdout}{stderr}");
            stdout + &stderr
        };
        let output = output_for([text.as_bytes(), b"\n\xE9t\xE9"].concat());
        let place = format!("line {}, column 1: this is not UTF-8", lines + 2);
        assert!(output.contains(&place), "{file}: {output}");
        if !is_ron {
            continue;
        }
        let line = text.lines().position(|line| line.contains('"') && !line.starts_with("//"));
        let line = line.unwrap();
        let start: usize = text.lines().take(line).map(|line| line.len() + 1).sum();
        let curly = format!("{}{}", &text[..start], text[start..].replacen('"', "“", 1));
        for (form, line, cause) in [
            (curly, line + 1, "curly quote"),
            (format!("```ron\n{text}```\n"), 1, "Markdown"),
            (format!("# why\n{text}"), 1, "begins no comment"),
        ] {
            let output = output_for(form.into());
            let place = [format!(":{line}:"), format!("line {line}:")];
            assert!(output.contains(cause), "{file}: {output}");
            assert!(
                place.iter().any(|place| output.contains(place)),
                "{file}, line {line}: {output}"
            );
        }
    }
}

// Names.

#[test]
#[ignore = "slow"]
fn suggested_commands_quote_file_names_for_the_shell() {
    let home = folder("names");
    let mut paths = vec![Path::new(env!("CARGO_BIN_EXE_splitbrain")).parent().unwrap().to_owned()];
    paths.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap()));
    let paths = std::env::join_paths(paths).unwrap();
    for name in ["a b.ron", "it's.ron", "ü$HOME.ron", "-x.ron", "a;b&c.ron", "\"q\".ron", "X.RON"]
    {
        fs::write(home.join(name), happy_path_text()).unwrap();
        let given = format!("./{name}");
        let (code, stdout, stderr) = call(&home, &["run", &given]);
        assert_eq!(code, Some(0), "{name}: {stderr}");
        let shown = stdout.lines().find_map(|line| line.split_once("splitbrain sweep")).unwrap().1;
        let mut shell = Command::new("sh");
        shell
            .current_dir(&home)
            .env("PATH", &paths)
            .arg("-c")
            .arg(format!("splitbrain run{shown}"));
        let again = shell.output().unwrap();
        assert_eq!(String::from_utf8(again.stdout).unwrap(), stdout, "{name}: {shown}");
    }
}

#[test]
fn a_command_suggested_by_sweep_escapes_a_file_name_that_starts_with_a_dash() {
    let home = folder("dashes");
    let window = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
    let window = Path::new(env!("CARGO_MANIFEST_DIR")).join(window);
    fs::create_dir(home.join("-lead")).unwrap();
    fs::copy(window, home.join("-lead/z.ron")).unwrap();
    let (_, stdout, stderr) = call(&home, &["sweep", "-n", "2", "--", "-lead/z.ron"]);
    let next = stdout.lines().find(|line| line.starts_with("next "));
    let next = next.unwrap_or_else(|| panic!("{stdout}{stderr}"));
    assert!(next.contains("splitbrain run ./-lead/z.ron@1"), "{next}");
}

// Terminal control characters.

#[test]
#[ignore = "slow"]
fn bidi_overrides_and_escape_codes_in_user_text_are_not_printed() {
    let home = folder("turned");
    let turned = "a\u{202e}b\u{1b}[31m";
    let title = |text: &str| text.replacen("title: \"", &format!("title: \"{turned}"), 1);
    fs::write(home.join("it.ron"), title(&happy_path_text())).unwrap();
    fs::write(home.join("study.ron"), title(STUDY)).unwrap();
    let stale = HISTORY.replacen("\"value\":1", &format!("\"value\":\"{turned}\""), 2);
    fs::write(home.join("calls.jsonl"), stale.replace('\u{1b}', "\\u001b")).unwrap();
    let commands: [&[&str]; 6] = [
        &["run", "it.ron"],
        &["sweep", "it.ron", "-n", "2"],
        &["matrix", "it.ron", "-k", "1"],
        &["explore", "it.ron", "--operations", "1"],
        &["study", "study.ron", "-n", "2", "--out", "out"],
        &["judge", "calls.jsonl", "--model", "register"],
    ];
    for command in commands {
        let (_, stdout, stderr) = call(&home, command);
        let acts = |text: &str| text.contains(['\u{202e}', '\u{1b}']);
        assert!(stdout.contains("a·b"), "{command:?}: {stdout}{stderr}");
        assert!(!acts(&stdout) && !acts(&stderr), "{command:?}: {stdout}{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn shrink_output_starts_with_the_violation_selected_by_keep() {
    let home = folder("kept_story");
    let text = r#"Scenario(title: "t", workload: Calls([(to: "s.a", operations_max: 3)]), run: (for: "1s"),
        protocol: System(services: {"s": (handlers: [(on: Request("a"), do: [Emit("x"), Emit("y")])])}),
        checks: [Rules({"no_x": Never(event: "x"), "no_y": Never(event: "y")})])"#;
    fs::write(home.join("s.ron"), text).unwrap();
    let (_, short, _) = call(&home, &["shrink", "s.ron@1", "--keep", "rules.no_y"]);
    assert!(short.starts_with("  rules.no_y: ") && !short.contains("operations 3"), "{short}");
    assert!(short.contains("shrunk    to 0 faults, 1 request; 1-minimal"), "{short}");
    let (_, verbose, _) = call(&home, &["shrink", "s.ron@1", "--verbose"]);
    assert!(verbose.contains("operations 3 → 1"), "{verbose}");
}

#[test]
#[ignore = "slow"]
fn shrink_drops_a_fault_that_only_diverted_the_clients_and_says_so() {
    let home = folder("diverted");
    let failover = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("scenarios/primary_replica/an_asynchronous_failover_takes_back_writes.ron@2");
    let arguments = [
        "shrink",
        failover.to_str().unwrap(),
        "--set=protocol.replication=SemiSynchronous",
        "--set=protocol.reads=AnyReplica",
        "--output=s.ron",
    ];
    let (code, stdout, stderr) = call(&home, &arguments);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.contains("shrunk    to 0 faults, 2 requests; 1-minimal"), "{stdout}");
    let note = "The original run needs its faults";
    assert!(stdout.contains(note), "{stdout}");
    assert!(fs::read_to_string(home.join("s.ron")).unwrap().contains(note));

    let (_, json, _) = call(&home, &[&arguments[..], &["--format=json"]].concat());
    assert!(json.contains(r#""faults_replaced":true"#), "{json}");
}

const STRIPE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/presets/stripe.ron");
/// A run of 5 million events, which fails after the 4 million that a recording holds.
const LONG_RUN: [&str; 2] = [STRIPE, r#"--set=protocol.sweep_interval="36ms""#];

#[test]
#[ignore = "slow"]
fn a_failure_beyond_the_limit_of_a_recording_is_not_taken_for_a_pass() {
    let home = folder("long_run");
    let run = LONG_RUN;
    let (_, stdout, _) = call(&home, &["run", run[0], run[1], "--record=long.run"]);
    assert!(stdout.contains("VIOLATED  idempotency.one_charge"), "{stdout}");

    for command in ["shrink", "why"] {
        let (code, _, stderr) = call(&home, &[command, run[0], run[1]]);
        assert_eq!(code, Some(3), "{stderr}");
        assert!(stderr.contains("one may come later"), "{stderr}");
        assert!(stderr.contains("a recording holds at most"), "{stderr}");
    }

    // The hash of the recorded part is not that of the run.
    for arguments in [&["replay", run[0], run[1]][..], &["replay", "long.run"]] {
        let (code, stdout, stderr) = call(&home, arguments);
        assert_eq!(code, Some(0), "{stdout}{stderr}");
        assert!(stdout.contains("violated"), "{stdout}");
    }
    let (code, _, stderr) = call(&home, &["why", "long.run"]);
    assert_eq!(code, Some(3), "{stderr}");

    let (code, stdout, stderr) = call(&home, &["diff", "long.run", STRIPE]);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(stdout.contains("verdicts  all 7 are equal"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn the_files_of_a_run_that_is_too_long_to_record_are_refused_or_show_its_start() {
    let home = folder("long_run_files");
    for flag in ["--report", "--export=facts"] {
        let (code, stdout, stderr) = call(&home, &["run", LONG_RUN[0], LONG_RUN[1], flag]);
        assert_eq!(code, Some(2), "{stderr}");
        assert!(stdout.contains("VIOLATED  idempotency.one_charge"), "{stdout}");
        assert!(stderr.contains("too long to record: shorten it with --until"), "{stderr}");
    }
    assert!(!home.join("reports").exists());

    let arguments = ["report", LONG_RUN[0], LONG_RUN[1], "--output=start.html", "--format=json"];
    let (code, stdout, stderr) = call(&home, &arguments);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(stderr.contains("stopped after 4000000 events"), "{stderr}");
    assert!(home.join("start.html").exists());

    let page: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let address = format!("{STRIPE}@1-{}", page["trace_hash"].as_str().unwrap());
    let (code, stdout, stderr) = call(&home, &["replay", &address, LONG_RUN[1]]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
}

#[test]
#[ignore = "slow"]
fn a_run_that_reaches_both_event_limits_is_not_called_nondeterministic() {
    let arguments =
        ["run", STRIPE, r#"--set=protocol.sweep_interval="5ms""#, "--verify-determinism"];
    let (code, _, stderr) = call(&folder("endless_run"), &arguments);
    assert_eq!(code, Some(3), "{stderr}");
    assert!(!stderr.contains("different trace hash"), "{stderr}");
}

#[test]
fn shrink_and_why_name_the_seed_that_violates_nothing() {
    let happy = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{HAPPY}@7"));
    for command in ["shrink", "why"] {
        let (_, _, stderr) = call(&folder("no_violation"), &[command, happy.to_str().unwrap()]);
        assert!(stderr.contains("violates nothing\nhelp: it has the seed 7;"), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn a_shrunk_scenario_is_reported_even_if_it_cannot_be_written() {
    let home = folder("unwritable");
    let window = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(window), home.join("w.ron")).unwrap();
    let (code, stdout, stderr) = call(&home, &["shrink", "w.ron@1", "-o", "w.ron/x.ron"]);
    assert_eq!(code, Some(2), "{stdout}{stderr}");
    assert!(stderr.contains("failed to write"), "{stderr}");
    assert!(stdout.contains("1-minimal") && stdout.contains("\nScenario(\n"), "{stdout}");
}

// Folders.

#[cfg(unix)]
#[test]
fn folder_scans_skip_hidden_files_symlink_loops_and_non_scenario_files() {
    use std::os::unix::fs::symlink;
    let home = folder("folders");
    let inside = home.join("mine/deeper");
    fs::create_dir_all(&inside).unwrap();
    fs::write(inside.join("one.ron"), happy_path_text()).unwrap();
    fs::write(home.join("mine/TWO.RON"), happy_path_text()).unwrap();
    let list = || call(&home, &["list", "scenarios", "mine"]);
    let clean = list();
    assert_eq!(clean.1.lines().count(), 2, "{}{}", clean.1, clean.2);
    symlink(".", home.join("mine/self")).unwrap();
    symlink("..", inside.join("up")).unwrap();
    symlink("somebody@somewhere.123", home.join("mine/.#one.ron")).unwrap();
    fs::write(home.join("mine/._one.ron"), b"\x00\x05\x16\x07").unwrap();
    fs::write(home.join("mine/answers.ron"), "Answers(\n    seed: \"?\",\n)\n").unwrap();
    fs::write(home.join("mine/own.ron"), SETTINGS).unwrap();
    fs::write(home.join("mine/study.ron"), STUDY).unwrap();
    assert_eq!(list(), clean);
    let checked = call(&home, &["check", "mine"]);
    assert!(checked.1.ends_with("\n2 scenarios without errors\n"), "{}{}", checked.1, checked.2);
    let hidden = home.join("hidden/.git/x.ron");
    fs::create_dir_all(hidden.parent().unwrap()).unwrap();
    fs::write(hidden, happy_path_text()).unwrap();
    let nothing = call(&home, &["check", "hidden"]);
    assert_eq!(nothing.0, Some(4));
    assert!(nothing.2.contains("except 1 hidden"), "{}", nothing.2);
}

// Preserving users' files.

#[test]
fn unreadable_exercise_and_progress_files_are_backed_up_before_replacement() {
    let home = folder("kept");
    assert_eq!(call(&home, &["exercise", "init"]).0, Some(0));
    let file = home.join("course/01_two_phase_blocking/scenario.ron");
    let start = fs::read(&file).unwrap();
    for (nth, written) in
        [b"\xFF\xFEm\0y\0".to_vec(), b"// m\xFChsam\n".to_vec()].into_iter().enumerate()
    {
        fs::write(&file, &written).unwrap();
        let reset = call(&home, &["exercise", "reset", "1"]);
        assert_eq!(reset.0, Some(0), "{}", reset.2);
        let copy = format!("scenario.ron.bak{}", ["", "2"][nth]);
        assert_eq!(fs::read(file.with_file_name(copy)).unwrap(), written);
        assert_eq!(fs::read(&file).unwrap(), start);
    }
    let note = home.join("course/progress.json");
    fs::write(&note, "{ this is damaged").unwrap();
    assert_eq!(call(&home, &["exercise", "hint", "1"]).0, Some(0));
    assert_eq!(fs::read_to_string(note.with_extension("json.bak")).unwrap(), "{ this is damaged");
}

#[test]
#[ignore = "slow"]
fn grade_writes_gradescope_results_even_for_invalid_submissions() {
    let home = folder("gradescope");
    let course = Course::read(&built_in()).map_err(|error| error.file).unwrap();
    let exercise = course.find("two_phase_blocking").unwrap();
    let part = exercise.file.parts().next().unwrap();
    let solved = apply_edits(exercise.start(part.file()), part.solution()).unwrap();
    let grade = |name: &str, exercises: &[&str]| {
        let results = home.join("results.json");
        _ = fs::remove_file(&results);
        let fixed =
            ["exercise", "grade", "--seeds", "5", "--gradescope", "results.json", "--in", name];
        let output = call(&home, &[&fixed[..], exercises].concat());
        let text = fs::read_to_string(&results).unwrap_or_else(|_| panic!("{name}: {}", output.2));
        (output.0, serde_json::from_str::<serde_json::Value>(&text).unwrap())
    };
    for folder in ["loose", "empty", "zipped/course/01_two_phase_blocking"] {
        fs::create_dir_all(home.join(folder)).unwrap();
    }
    fs::write(home.join("loose").join(part.file()), &solved).unwrap();
    fs::write(home.join("zipped/course/01_two_phase_blocking").join(part.file()), &solved).unwrap();
    let points = exercise.points();
    for (name, score) in [("loose", points), ("zipped", points), ("empty", 0)] {
        let (code, results) = grade(name, &["two_phase_blocking"]);
        assert_eq!((code, &results["score"]), (Some(0), &score.into()), "{name}: {results}");
    }
    for (name, exercises) in [("nowhere", &["1"][..]), ("loose", &["no_such_exercise"])] {
        let (code, results) = grade(name, exercises);
        assert_eq!((code, &results["score"]), (Some(2), &0.into()), "{name}: {results}");
        assert!(results["output"].as_str().is_some_and(|why| !why.is_empty()));
    }
}
