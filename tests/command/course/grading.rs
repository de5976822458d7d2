//! Grades are independent of the salt, reproducible, and listed per submission.
//!
//! ```text
//!   class/{solution, wrong_0, wrong_1, …} ──grade × salts──▶ full marks, or none
//!                                                   └ each failure ──▶ its command shows it
//! ```
//!
//! `tests/released/course` has the editable files that 26ce5e7 handed out; 3662c92 handed out a
//! subset of the same files.

use super::{call, course, course_folder, folder, replace, shell, write, write_solution};
use serde_json::Value;
use splitbrain::{
    scenario::registry::Registry,
    search::sweep::SequentialExecutor,
    teaching::course::{
        load::Exercise,
        model::Part,
        trial::RunEnvironment,
        verify::{PartOutcome, Seeds, apply_edits, verify},
    },
};
use std::{fs, path::Path};

/// The last exercise in `tests/released/course`.
const LAST_RELEASED: u16 = 17;

/// Returns `count` distinct values for `--salt`, which determines the seeds used for grading.
fn salts(count: usize) -> impl Iterator<Item = String> {
    ('a'..='t').take(count).map(String::from)
}

fn grade_json(folder: &Path, arguments: &[&str]) -> Value {
    let (code, stdout, stderr) = call(folder, &[&["grade", "-f", "json"], arguments].concat());
    assert_eq!(code, Some(0), "{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

/// Applies the current solution to the starter file of the previous release. Returns `None` if that
/// release lacks the file.
fn released_solution(exercise: &Exercise, part: Part<'_>) -> Option<String> {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/course");
    let starter = fs::read_to_string(released.join(&exercise.folder).join(part.file())).ok()?;
    Some(apply_edits(&starter, part.solution()).unwrap())
}

/// Writes student submissions into `class`: a correct one named `solution`, and `wrong_N` for each
/// of the exercise's known wrong answers.
fn write_class(class: &Path, exercise: &Exercise) {
    for part in exercise.file.parts() {
        let wrong = part.wrong().iter().enumerate();
        let wrong = wrong.map(|(index, wrong)| (format!("wrong_{index}"), &wrong.set[..]));
        for (name, edits) in wrong.chain([("solution".to_owned(), part.solution())]) {
            let text = apply_edits(exercise.start(part.file()), edits).unwrap();
            write(&class.join(&name).join(&exercise.folder).join(part.file()), &text);
            write(&class.join(&name).join(&exercise.folder).join("task.md"), "");
            for other in exercise.file.parts() {
                let path = class.join(&name).join(&exercise.folder).join(other.file());
                if !path.exists() {
                    write(&path, exercise.start(other.file()));
                }
            }
        }
    }
}

/// Runs the reproduction command from one failed entry of a grade report, and asserts that it shows
/// the reported failure.
fn assert_reproduces(folder: &Path, part: &Value) {
    let (command, message) = (part["reproduce"].as_str().unwrap(), part["says"].as_str().unwrap());
    if command.starts_with("splitbrain exercise verify ") {
        let (code, stdout, _) = shell(folder, command);
        let reason = message.split(" (with ").next().unwrap();
        assert!(code != Some(0) && stdout.contains(reason), "{command}: {message}\n{stdout}");
        assert!(
            !message.contains(" is violated in "),
            "a violation must come with a `--seed` command: {message}"
        );
        return;
    }
    assert!(command.contains(" --seed "), "{command}");
    let (_, stdout, stderr) = shell(folder, &format!("{command} -f json"));
    let run: Value = serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
    if let Some((property, _)) = message.split_once(" is violated in ") {
        let checks = run[0]["checks"].as_array().unwrap();
        let check = checks.iter().find(|check| check["name"] == property).unwrap();
        let must_violate = message.contains("; required: ");
        assert_eq!(check["verdict"] == "violated", !must_violate, "{command}: {message}");
    }
}

/// Asserts that the solution gets full marks and each wrong answer zero, for every grading salt.
fn assert_scores_for_each_salt(name: &str, exercise: &Exercise, salt_count: usize) {
    let class = folder(&format!("{name}_{}", exercise.id));
    write_class(&class, exercise);
    let mut grades = salts(salt_count)
        .map(|salt| grade_json(&class, &[&exercise.id, "--in", ".", "--salt", &salt]));
    let first = grades.next().unwrap();
    for row in first["submissions"].as_array().unwrap() {
        let name = row["name"].as_str().unwrap();
        let points = if name == "solution" { exercise.points() } else { 0 };
        assert_eq!((&row["score"], &row["error"]), (&points.into(), &Value::Null), "{row}");
        for part in row["exercises"][0]["parts"].as_array().unwrap().iter().filter(|_| points == 0)
        {
            assert_reproduces(&class.join(name), part);
        }
    }
    grades.for_each(|grade| assert_eq!(grade, first));
}

#[test]
#[ignore = "slow"]
fn the_solution_of_one_exercise_passes_and_its_wrong_answers_fail_under_20_salts() {
    assert_scores_for_each_salt("salts", course().find("hello_drop").unwrap(), 20);
}

#[test]
#[ignore = "slow"]
#[expect(clippy::disallowed_methods, reason = "an environment variable sets the test size")]
fn every_solution_passes_and_every_wrong_answer_fails_under_every_salt() {
    let is_full = std::env::var("SPLITBRAIN_TRIALS").is_ok_and(|trials| trials == "full");
    for exercise in &course().exercises {
        assert_scores_for_each_salt("all_salts", exercise, if is_full { 20 } else { 1 });
    }
}

#[test]
#[ignore = "slow"]
fn a_rarely_failing_answer_fails_in_verify_and_under_every_salt() {
    let course_dir = course_folder("marginal");
    write_solution(&course_dir, "retry_storm");
    // With this timeout, about one seed in 300 does not recover.
    replace(&course_dir.join("17_retry_storm/scenario.ron"), "\"230ms\"", "\"150ms\"");
    let (code, stdout, _) = call(&course_dir, &["verify", "17"]);
    assert_eq!(code, Some(1), "{stdout}");
    assert!(stdout.contains("✔ goodput.recovers holds in 50 seeds"), "{stdout}");
    let command = stdout.lines().find_map(|line| line.trim().strip_prefix("reproduce: ")).unwrap();
    assert_eq!(shell(&course_dir, command).0, Some(1), "{command}");
    let mut grades = salts(20).map(|salt| grade_json(&course_dir, &["17", "--salt", &salt]));
    let first = grades.next().unwrap();
    let part = &first["exercises"][0]["parts"][1];
    assert_eq!((&part["score"], &part["outcome"]), (&0.into(), &"failed".into()));
    assert_reproduces(&course_dir, part);
    grades.for_each(|grade| assert_eq!(grade, first));
}

#[test]
#[ignore = "slow"]
fn verify_accepts_solved_exercise_files_from_earlier_releases() {
    let registry = Registry::built_in();
    let run_uncaught = |run: &mut dyn FnMut()| -> Result<(), String> {
        run();
        Ok(())
    };
    let env =
        RunEnvironment { registry: &registry, workers: &SequentialExecutor, catch: &run_uncaught };
    for exercise in course().exercises.iter().filter(|exercise| exercise.number <= LAST_RELEASED) {
        for part in exercise.file.parts() {
            let seeds = Seeds::HeldOut { salt: "released", count: 2 };
            let text = released_solution(exercise, part).unwrap();
            let report = verify(&env, exercise, (part, &text), seeds).unwrap();
            assert_ne!(report.outcome, PartOutcome::Refused, "{report:?}");
        }
    }
}

/// Asserts that the previous release's starter files, once solved, still pass `exercise verify`.
fn assert_released_folder_passes(name: &str, exercise: &Exercise) {
    let root = folder(name);
    write(&root.join(&exercise.folder).join("task.md"), "");
    for part in exercise.file.parts() {
        let text = released_solution(exercise, part).unwrap();
        write(&root.join(&exercise.folder).join(part.file()), &text);
    }
    let (code, stdout, stderr) = call(&root, &["verify", &exercise.id]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
}

#[test]
#[ignore = "slow"]
fn a_solved_exercise_from_an_earlier_release_passes_despite_changed_titles() {
    assert_released_folder_passes("released", course().find("coordinator_recovery").unwrap());
}

#[test]
#[ignore = "slow"]
fn every_solved_exercise_from_earlier_releases_passes_verify() {
    for exercise in course().exercises.iter().filter(|one| one.number <= LAST_RELEASED) {
        assert_released_folder_passes("all_released", exercise);
    }
}

/// Creates a folder of student submissions: one correct, one with a syntax error, one without the
/// exercise, and one zip archive.
fn class_with_broken_submissions(name: &str) -> std::path::PathBuf {
    let (root, course) = (folder(name), course());
    let exercise = course.find("1").unwrap();
    let part = exercise.file.parts().next().unwrap();
    let solved = apply_edits(exercise.start(part.file()), part.solution()).unwrap();
    write(&root.join("class/=1+1,<a>/01_two_phase_blocking/scenario.ron"), "Scenario(");
    write(&root.join("class/ada/course/01_two_phase_blocking/scenario.ron"), &solved);
    write(&root.join("class/-B2/notes.txt"), "");
    write(&root.join("class/eve.zip"), "");
    write(&root.join("class/.git/HEAD"), "");
    root
}

#[test]
#[ignore = "slow"]
fn grade_writes_one_row_per_submission_in_every_format() {
    let root = class_with_broken_submissions("class");
    let files =
        ["--json", "g.json", "--csv", "g.csv", "--junit", "g.xml", "--gradescope", "s.json"];
    let (code, stdout, stderr) =
        call(&root, &[&["grade", "1", "--in", "class"], &files[..]].concat());
    assert_eq!(code, Some(0), "{stderr}");
    let read = |name: &str| fs::read_to_string(root.join(name)).unwrap();
    let json = |name: &str| serde_json::from_str::<Value>(&read(name)).unwrap();
    let (grades, scope, csv, xml) = (json("g.json"), json("s.json"), read("g.csv"), read("g.xml"));
    let junit = roxmltree::Document::parse(&xml).unwrap();
    let suites: Vec<_> = junit.descendants().filter(|one| one.has_tag_name("testsuite")).collect();
    let rows = [
        ("-B2", "'-B2", 0, "no exercise files"),
        ("=1+1,<a>", "\"'=1+1,<a>\"", 0, "01_two_phase_blocking/scenario.ron: line 1: "),
        ("ada", "ada", 10, ""),
        ("eve.zip", "eve.zip", 0, "unpack it"),
    ];
    assert_eq!((stdout.lines().count(), csv.lines().count(), suites.len()), (5, 5, 4), "{stdout}");
    assert!(
        csv.starts_with("submission,score,max_score,two_phase_blocking,error,failure\n"),
        "{csv}"
    );
    for (index, (name, cell, score, error)) in rows.into_iter().enumerate() {
        let line = stdout.lines().nth(index + 1).unwrap();
        assert!(line.starts_with(name) && line.contains(&format!(" {score} of 10")), "{line}");
        let record = csv.lines().nth(index + 1).unwrap();
        assert!(record.starts_with(&format!("{cell},{score},10,{score},")), "{record}");
        assert!(line.contains(error) && record.contains(error), "{line}\n{record}");
        for row in [&grades["submissions"][index], &scope["tests"][index]] {
            assert_eq!((&row["name"], &row["score"]), (&name.into(), &score.into()));
        }
        assert_eq!(grades["submissions"][index]["error"].is_null(), error.is_empty());
        assert_eq!(suites[index].attribute("name").unwrap(), format!("{name}/two_phase_blocking"));
    }
    assert_eq!(scope["score"], 0, "scores of different submissions must not be summed");
    assert_eq!(call(&root, &["grade", "1", "--in", "class", "-f", "jsonl"]).1.lines().count(), 4);
}

#[test]
fn names_with_wide_characters_keep_the_columns_aligned() {
    let root = folder("class_wide");
    write(&root.join("class/李明/notes.txt"), "");
    write(&root.join("class/anne/notes.txt"), "");
    let stdout = call(&root, &["grade", "1", "--in", "class", "--each"]).1;
    let rest = |name| stdout.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    assert_eq!(rest("李明"), rest("anne"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn grade_treats_a_folder_as_one_submission_unless_each_is_given() {
    let root = class_with_broken_submissions("class_of_one");
    let single = grade_json(&root, &["1", "--in", "class/ada"]);
    assert_eq!((&single["schema"], &single["score"]), (&"splitbrain.grade/1".into(), &10.into()));
    let each = grade_json(&root, &["1", "--in", "class/ada", "--each"]);
    assert_eq!(each["submissions"][0]["name"], "course");
    assert_eq!(call(&root, &["grade", "--each"]).0, Some(2));
}

#[test]
#[ignore = "slow"]
fn grade_reports_a_wrong_answer_as_a_failure_reason_not_as_an_error() {
    let (root, course) = (folder("class_wrong"), course());
    let unsolved = course.find("1").unwrap().start("scenario.ron");
    write(&root.join("class/bob/01_two_phase_blocking/scenario.ron"), unsolved);
    let (_, stdout, stderr) =
        call(&root, &["grade", "1", "--in", "class", "--each", "--csv", "g.csv"]);
    let reason = "01_two_phase_blocking/scenario.ron: no_blocking is violated in ";
    assert!(stdout.contains(&format!("0 of 10  {reason}")), "{stdout}{stderr}");
    let csv = fs::read_to_string(root.join("g.csv")).unwrap();
    assert!(csv.replace('"', "").contains(&format!("\nbob,0,10,0,,{reason}")), "{csv}");
}
