//! The recipes for Gradescope and GitHub Classroom, run in the folders that these services provide.
//!
//! ```text
//!   a built-in exercise · an own exercise · a lab ──each recipe──▶ unsolved: fails, solved: passes
//! ```
//!
//! The services themselves, and the actions that the workflow uses, do not run here.

use super::{handout, shell, write, write_solution};
use serde_json::Value;
use serde_yaml_ng::Value as Yaml;
use std::{env, fs, os::unix::fs::symlink, path::Path, process::Command};

const PROGRAM: &str = env!("CARGO_BIN_EXE_splitbrain");

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// Returns a recipe with only the `nth` of its alternative lines, which start with `key`.
fn recipe(name: &str, key: &str, nth: usize) -> String {
    let text = read(&format!("book/recipes/{name}"));
    let lines: Vec<&str> = text.lines().filter(|line| line.contains(key)).collect();
    text.replacen(lines[0], &lines[nth].replace("# ", ""), 1)
}

fn bash(folder: &Path, script: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.current_dir(folder).args(["-e", "-c", script]);
    bash
}

/// Returns the score of `root/submission` in Gradescope.
fn gradescope(root: &Path, nth: usize) -> Value {
    let script = recipe("gradescope/run_autograder", "assignment=(", nth);
    let output = bash(root, &script).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let results = fs::read_to_string(root.join("results/results.json")).unwrap();
    serde_json::from_str::<Value>(&results).unwrap()["score"].take()
}

/// Returns the exit code of the workflow's grading step in the repository `root/submission`.
fn classroom(root: &Path, nth: usize) -> Option<i32> {
    let workflow = recipe("classroom.yml", "command: ", nth);
    let workflow: Yaml = serde_yaml_ng::from_str(&workflow).unwrap();
    let steps = workflow["jobs"]["run-autograding-tests"]["steps"].as_sequence().unwrap();
    let [_, install, grader, reporter] = &steps[..] else { panic!("{steps:?}") };

    // The reporter reads each runner's result from a variable that is named after it.
    let id = grader["id"].as_str().unwrap();
    assert_eq!(reporter["with"]["runners"], id);
    let result = &reporter["env"][format!("{}_RESULTS", id.to_uppercase())];
    assert_eq!(*result, format!("${{{{ steps.{id}.outputs.result }}}}"));

    let added_paths = root.join("paths");
    let mut installation = bash(root, install["run"].as_str().unwrap());
    installation.env("PROGRAM_URL", format!("file://{PROGRAM}")).env("RUNNER_TEMP", root);
    let output = installation.env("GITHUB_PATH", &added_paths).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let added = fs::read_to_string(added_paths).unwrap().replace('\n', ":");
    let mut grading = bash(&root.join("submission"), grader["with"]["command"].as_str().unwrap());
    grading
        .env("PATH", added + env::var_os("PATH").unwrap().to_str().unwrap())
        .output()
        .unwrap()
        .status
        .code()
}

/// Grades what `start` writes with the `nth` alternative of both recipes, before and after `solve`.
fn assert_grades(nth: usize, start: &str, solve: fn(&Path), [unsolved, solved]: [u32; 2]) {
    let root = handout::hand_out(&format!("recipe_{nth}"));
    assert_eq!(shell(&root, &format!("splitbrain {start} submission")).0, Some(0));
    fs::create_dir(root.join("source")).unwrap();
    fs::rename(root.join("mine"), root.join("source/mine")).unwrap();
    symlink(PROGRAM, root.join("source/splitbrain")).unwrap();

    assert_eq!(classroom(&root, nth), Some(1));
    assert_eq!(gradescope(&root, nth), unsolved);

    solve(&root.join("submission"));
    assert_eq!(classroom(&root, nth), Some(0));
    // Gradescope does not need a lab's copy of the SDK.
    _ = fs::remove_dir_all(root.join("submission/splitbrain"));
    assert_eq!(gradescope(&root, nth), solved);
}

#[test]
#[ignore = "slow, and needs curl"]
fn the_recipes_grade_a_built_in_exercise() {
    assert_grades(0, "exercise init", |desk| write_solution(desk, "1"), [0, 10]);
}

#[test]
#[ignore = "slow, and needs curl"]
fn the_recipes_grade_an_own_exercise() {
    assert_grades(1, "exercise --course mine init", handout::solve, [0, 10]);
}

#[test]
#[ignore = "slow, and needs curl and Python"]
fn the_recipes_grade_a_lab() {
    let solve = |desk: &Path| {
        write(&desk.join("node.py"), &read("tests/python/solutions/idempotent_consumer.py"));
    };
    assert_grades(2, "new node --lab idempotent-consumer", solve, [10, 50]);
}
