//! The course as students and teachers use it, and whether its exercises work as described.
//!
//! ```text
//!   audit ── starts fail, solutions pass, typical wrong answers fail
//!   init ─▶ list ─▶ verify ─▶ hint · reset ─▶ watch ─▶ solved      grade ─▶ points in three formats
//!   book/src/course/*.md ◀── the same data, byte for byte
//! ```
//!
//! Every test starts the binary in its own folder. The solutions come from the exercises, so that
//! each is defined in one place.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod authoring;
mod grading;
mod handout;
mod page;
#[cfg(unix)]
mod recipes;
mod texts;

use serde_json::Value;
use splitbrain::teaching::course::{
    load::{Course, Exercise, built_in},
    model::Part,
    verify::apply_edits,
};
use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

fn course() -> Course {
    Course::read(&built_in()).map_err(|error| error.file).unwrap()
}

/// A new and empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("course").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

fn command(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(folder).arg("exercise").args(arguments);
    command
}

/// Runs `splitbrain exercise` in `folder`, and returns the exit code, stdout and stderr.
fn call(folder: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = command(folder, arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// Runs a `splitbrain` command line as a user would paste it into a shell.
fn shell(folder: &Path, line: &str) -> (Option<i32>, String, String) {
    let script = format!("\"$0\" {}", line.strip_prefix("splitbrain ").unwrap());
    let mut shell = Command::new("sh");
    shell.current_dir(folder).args(["-c", &script, env!("CARGO_BIN_EXE_splitbrain")]);
    let output = shell.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Creates a folder with the starter files of all exercises.
fn course_folder(name: &str) -> PathBuf {
    let root = folder(name);
    let (code, _, stderr) = call(&root, &["init"]);
    assert_eq!(code, Some(0), "{stderr}");
    root.join("course")
}

/// Overwrites the files of an exercise with its reference solution.
fn write_solution(course_folder: &Path, id: &str) {
    let course = course();
    let exercise = course.find(id).unwrap();
    for part in exercise.file.parts() {
        let text = apply_edits(exercise.start(part.file()), part.solution()).unwrap();
        fs::write(course_folder.join(&exercise.folder).join(part.file()), text).unwrap();
    }
}

fn replace(path: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(old), "{old} is not in {text}");
    fs::write(path, text.replace(old, new)).unwrap();
}

#[test]
#[ignore = "slow"]
fn in_every_exercise_the_solution_passes_and_the_starter_and_wrong_answers_fail() {
    let (code, stdout, stderr) = call(&folder("audit"), &["audit"]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert_eq!(stdout.matches(": sound").count(), course().exercises.len(), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn audit_detects_a_failing_solution_and_a_passing_starter_or_wrong_answer() {
    let root = folder("audit_of_bad_ones");
    for (path, text) in built_in() {
        if path.starts_with("01_") || path == "course.ron" {
            let path = root.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }
    let audit = || {
        let (code, stdout, _) = call(&root, &["--course", ".", "audit", "--seeds", "20"]);
        (code, stdout)
    };
    assert_eq!(audit().0, Some(0));
    let start = root.join("01_two_phase_blocking/scenario.ron");
    let exercise = root.join("01_two_phase_blocking/exercise.ron");
    let (good, solved) = ("At(\"1s\")", "Before(event: Step(\"ForceDecision\"))");
    replace(&start, good, solved);
    let (code, stdout) = audit();
    assert_eq!(code, Some(1));
    assert!(stdout.contains("the starter file must fail"), "{stdout}");
    replace(&start, solved, good);
    let exact = "Before(event: Step(\\\"ForceDecision\\\"), nth: 1)";
    replace(&exercise, exact, "At(\\\"700ms\\\")");
    let (code, stdout) = audit();
    assert_eq!(code, Some(1));
    assert!(stdout.contains("the solution must pass the visible seeds; result: failed"));
    replace(&exercise, "At(\\\"700ms\\\")", exact);
    replace(&exercise, "At(\\\"503ms\\\")", exact);
    let (code, stdout) = audit();
    assert_eq!(code, Some(1));
    assert!(stdout.contains("`another fixed time` must fail"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn exercise_list_shows_available_and_planned_exercises() {
    let course_dir = course_folder("list");
    let (code, stdout, _) = call(&course_dir, &["list"]);
    assert_eq!(code, Some(0));
    let (there, to_come) = stdout.split_once("\nplanned\n").unwrap_or((&stdout, ""));
    assert_eq!(course().to_come.is_empty(), to_come.is_empty(), "{stdout}");
    for exercise in &course().exercises {
        assert!(there.contains(&exercise.id) && !to_come.contains(&exercise.id), "{stdout}");
    }
    for planned in &course().to_come {
        assert!(to_come.contains(&planned.id) && to_come.contains(&planned.needs), "{stdout}");
        let (code, _, stderr) = call(&course_dir, &["verify", &planned.id]);
        assert_eq!(code, Some(2));
        assert!(stderr.contains("not available yet"), "{stderr}");
    }
    let (_, json, _) = call(&course_dir, &["list", "--format", "json"]);
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["exercises"].as_array().unwrap().len(), course().exercises.len());
}

#[test]
#[ignore = "slow"]
fn the_first_exercise_can_be_solved_by_following_its_instructions() {
    let course_dir = course_folder("first");
    let (code, stdout, _) = call(&course_dir, &["verify"]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("not answered yet"), "{stdout}");
    // Follows the task: sweep, and take the seed that the sweep names.
    let sweep = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(&course_dir)
        .args(["sweep", "00_hello_drop/first.ron", "-n", "50"])
        .output()
        .unwrap();
    let output = String::from_utf8(sweep.stdout).unwrap();
    let seed = output.split_once("first.ron@").unwrap().1.trim_end();
    let answers = course_dir.join("00_hello_drop/answers.ron");
    replace(&answers, "silent: \"?\"", &format!("silent: {seed}"));
    replace(&answers, "knows: \"?\"", "knows: No");
    replace(&course_dir.join("00_hello_drop/scenario.ron"), "loss: \"0%\"", "loss: \"3%\"");
    let (code, stdout, stderr) = call(&course_dir, &["verify"]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.contains("solved") && stdout.contains("next  01_two_phase_blocking/task.md"));
    assert!(call(&course_dir, &["list"]).1.contains("✔ solved   0  hello_drop"));
}

#[test]
fn verify_rejects_edits_outside_the_editable_paths_and_reset_restores_the_file() {
    let course_dir = course_folder("fence");
    let scenario = course_dir.join("01_two_phase_blocking/scenario.ron");
    replace(&scenario, "down: \"5s\"", "down: \"9s\"");
    let (code, stdout, _) = call(&course_dir, &["verify", "1"]);
    assert_eq!(code, Some(2));
    let message = "line 8: you changed faults.window.do.down, which was \"5s\"";
    assert!(stdout.contains(message), "{stdout}");
    let (_, stdout, _) = call(&course_dir, &["reset", "two_phase_blocking"]);
    assert!(stdout.contains("scenario.ron.bak"), "{stdout}");
    assert!(!fs::read_to_string(&scenario).unwrap().contains("9s"));
    let kept = course_dir.join("01_two_phase_blocking/scenario.ron.bak");
    assert!(fs::read_to_string(kept).unwrap().contains("9s"));
}

#[test]
fn verify_reports_a_scenario_error_with_its_line_number() {
    let course_dir = course_folder("mistake");
    replace(&course_dir.join("01_two_phase_blocking/scenario.ron"), "At(\"1s\")", "Bfore(\"1s\")");
    let (code, stdout, stderr) = call(&course_dir, &["verify", "1"]);
    assert_eq!(code, Some(2));
    assert!(stdout.contains("refused"), "{stdout}");
    assert!(stderr.contains("01_two_phase_blocking/scenario.ron:8:"), "{stderr}");
    assert!(stderr.contains("perhaps Before(event: "), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn verify_prints_a_violation_and_a_reproduce_command_for_a_wrong_answer() {
    let course_dir = course_folder("story");
    replace(
        &course_dir.join("12_quorum/availability.ron"),
        "r: One, w: One",
        "r: Quorum, w: Quorum",
    );
    let (code, stdout, _) = call(&course_dir, &["verify", "quorum"]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("linearizable is violated in"), "{stdout}");
    let look = stdout.lines().find(|line| line.contains("reproduce: ")).unwrap();
    let words: Vec<&str> = look.split_whitespace().skip(2).collect();
    let ran = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(&course_dir)
        .args(&words)
        .output()
        .unwrap();
    assert_eq!(ran.status.code(), Some(1), "{look}");
    assert!(stdout.contains("linearizable: client"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn exercise_hint_reveals_three_hints_one_at_a_time() {
    let course_dir = course_folder("hints");
    for shown in 1..=3 {
        let (_, stdout, _) = call(&course_dir, &["hint", "quorum"]);
        assert_eq!(stdout.matches("hint ").count(), shown, "{stdout}");
    }
    let (_, stdout, _) = call(&course_dir, &["hint", "quorum"]);
    assert!(stdout.contains("there are no more hints"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn exercise_watch_verifies_on_save_and_exits_when_all_exercises_are_solved() {
    let course_dir = course_folder("watch");
    let mut ids: Vec<String> = course().exercises.into_iter().map(|one| one.id).collect();
    let last = ids.pop().unwrap();
    let solved = serde_json::json!({ "solved": ids, "hints": {} });
    fs::write(course_dir.join("progress.json"), solved.to_string()).unwrap();
    let mut child = command(&course_dir, &["watch"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.starts_with("watching")));
    write_solution(&course_dir, &last);
    assert!(lines.any(|line| line == "All exercises are solved."));
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
#[ignore = "slow"]
fn grade_awards_points_per_part_and_gives_the_same_result_for_the_same_salt() {
    let course_dir = course_folder("grade");
    write_solution(&course_dir, "two_phase_blocking");
    let scenario = course_dir.join("00_hello_drop/scenario.ron");
    replace(&scenario, "loss: \"0%\"", "loss: \"4%\"");
    let arguments = ["grade", "--salt", "autumn-7391", "--seeds", "50", "--json", "g.json"];
    let files = ["--junit", "g.xml", "--gradescope", "results.json"];
    let (code, stdout, stderr) = call(&course_dir, &[&arguments[..], &files].concat());
    assert_eq!(code, Some(0), "{stderr}");
    let read = |name: &str| fs::read_to_string(course_dir.join(name)).unwrap();
    let json: Value = serde_json::from_str(&read("g.json")).unwrap();
    let all: u32 = course().exercises.iter().map(Exercise::points).sum();
    assert_eq!((&json["score"], &json["max_score"]), (&15.into(), &all.into()), "{stdout}");
    assert_eq!(json["exercises"][0]["score"], 5);
    assert!(
        !read("g.json").contains("autumn-7391"),
        "the file that students read must not contain the salt"
    );
    let scope: Value = serde_json::from_str(&read("results.json")).unwrap();
    assert_eq!(scope["score"], 15);
    let xml = read("g.xml");
    let document = roxmltree::Document::parse(&xml).unwrap();
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    let failed = document.descendants().filter(|node| node.has_tag_name("failure")).count();
    let parts: usize = course().exercises.iter().map(|one| one.file.parts().count()).sum();
    assert_eq!((cases.count(), failed), (parts, parts - 2));
    // A grade repeats, and does not rely on the saved record of solved exercises.
    let ids: Vec<String> = course().exercises.into_iter().map(|one| one.id).collect();
    let note = serde_json::json!({ "solved": ids, "hints": {} });
    fs::write(course_dir.join("progress.json"), note.to_string()).unwrap();
    assert_eq!(call(&course_dir, &arguments).1, stdout);
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn an_interrupted_grade_keeps_finished_parts_and_marks_the_rest_not_graded() {
    let course_dir = course_folder("interrupted");
    write_solution(&course_dir, "two_phase_blocking");
    // The second exercise has too many seeds to finish.
    let exercises = ["grade", "hello_drop", "two_phase_blocking", "--seeds", "1000000000"];
    let files = ["--json", "g.json", "--junit", "g.xml", "--gradescope", "results.json"];
    let mut grading = command(&course_dir, &[&exercises[..], &files].concat());
    let mut child = grading.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let read = |name: &str| fs::read_to_string(course_dir.join(name)).unwrap_or_default();
    // Gradescope's file exists at all times, because a killed process cannot write it.
    let parts = |id| course().find(id).unwrap().file.parts().count();
    let (done, open) = (parts("hello_drop"), parts("two_phase_blocking"));
    while read("results.json").matches("not graded: ").count() != open {
        assert!(child.try_wait().unwrap().is_none(), "the command exited too early");
        std::thread::yield_now();
    }
    let asked = Command::new("kill").args(["-TERM", &child.id().to_string()]).status().unwrap();
    assert!(asked.success());
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (stdout, stderr) = (text(output.stdout), text(output.stderr));
    assert_eq!(output.status.code(), Some(130), "{stdout}{stderr}");
    assert!(stderr.contains("interrupted: "), "{stderr}");
    assert_eq!(stdout.matches(".ron: not graded: ").count(), open, "{stdout}");
    let json: Value = serde_json::from_str(&read("g.json")).unwrap();
    assert_eq!(json["exercises"][1]["parts"][0]["outcome"], "inconclusive");
    assert_eq!(read("g.xml").matches("<skipped ").count(), open);
    let scope: Value = serde_json::from_str(&read("results.json")).unwrap();
    assert_eq!(scope["tests"].as_array().unwrap().len(), done + open);
    assert!(scope["output"].as_str().unwrap().contains("are not graded"), "{scope}");
}

#[test]
#[ignore = "slow"]
fn an_answer_that_passes_only_the_visible_seeds_gets_no_points() {
    // A course of one exercise with a single visible seed, which a fixed time can hit by luck.
    let root = folder("lucky");
    for (path, text) in built_in() {
        if path.starts_with("01_") || path == "course.ron" {
            let path = root.join("own").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }
    let exercise = root.join("own/01_two_phase_blocking/exercise.ron");
    replace(&exercise, "        points: 10,\n", "        points: 10,\n        seeds: 1,\n");
    let text = fs::read_to_string(&exercise).unwrap();
    let (head, tail) = text.split_once("        perturb: [").unwrap();
    let (_, tail) = tail.split_once("        ],\n").unwrap();
    fs::write(&exercise, format!("{head}{tail}")).unwrap();
    assert_eq!(call(&root, &["--course", "own", "init"]).0, Some(0));
    let scenario = root.join("course/01_two_phase_blocking/scenario.ron");
    let start = fs::read_to_string(&scenario).unwrap();
    let verified = (0..2_000_u32).find_map(|millis| {
        fs::write(&scenario, start.replace("At(\"1s\")", &format!("At(\"{millis}ms\")"))).unwrap();
        let (code, stdout, _) = call(&root, &["--course", "own", "verify", "1"]);
        stdout.contains("✔ no_blocking is violated in 1 of 1 seeds").then_some(code)
    });
    assert_eq!(
        verified,
        Some(Some(1)),
        "a crash time that causes blocking in seed 1 must still fail `verify` on other seeds"
    );
    let (_, stdout, _) = call(&root, &["--course", "own", "grade", "--seeds", "50"]);
    assert!(stdout.contains("0 of 10 points"), "{stdout}");
}

#[test]
fn the_course_pages_of_the_book_match_the_exercise_definitions() {
    let course = course();
    let mut pages = vec![("exercises.md".to_owned(), page::index(&course))];
    for exercise in &course.exercises {
        pages.push((format!("{}.md", exercise.folder), page::exercise(exercise)));
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("book/src/course");
    for (name, page) in &pages {
        let path = folder.join(name);
        if std::env::var_os("SPLITBRAIN_BLESS").is_some() {
            fs::create_dir_all(&folder).unwrap();
            fs::write(&path, page).unwrap();
        }
        let written = fs::read_to_string(&path).unwrap_or_default();
        assert!(*page == written, "{name} is out of date; SPLITBRAIN_BLESS=1 regenerates it");
    }
}

#[test]
fn no_exercise_page_reveals_the_solution_before_the_second_hint() {
    for exercise in &course().exercises {
        let page = page::exercise(exercise);
        let (before, _) = page.split_once("<summary>Hint 2").unwrap();
        for part in exercise.file.parts() {
            let Part::Scenario(part) = part else { continue };
            for (path, value) in &part.solution {
                let name = path.rsplit('.').next().unwrap();
                let written = format!("{name}: {value}");
                assert!(!before.contains(&written), "{}: {written}", exercise.id);
            }
        }
    }
}
