//! The commands, files and values in tasks and hints work as the text says.
//!
//! ```text
//!   task.md, hints ──▶ commands run in the course folder · cited files exist · cited values pass
//!   solved files   ──▶ `run` and `sweep` exit with 0, unless the task announces otherwise
//! ```
//!
//! A command is a line that starts with `splitbrain`, or inline code that does. `SEED` stands for the
//! smallest failing seed of the preceding sweep.

use super::{call, course, course_folder, shell, write, write_solution};
use splitbrain::teaching::course::verify::apply_edits;
use std::{fs, path::Path};

/// Returns the commands in `text` in order, without a trailing pager.
fn commands(text: &str) -> Vec<&str> {
    let all = text.lines().flat_map(|line| line.split('`'));
    let found: Vec<&str> = all.filter(|code| code.starts_with("splitbrain ")).collect();
    assert_eq!(
        found.len(),
        text.matches("splitbrain ").count(),
        "each command must start a line or code span: {text}"
    );
    found.into_iter().map(|command| command.trim_end_matches(" | less")).collect()
}

fn cited_files(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"_./".contains(c));
    words.map(|word| word.trim_end_matches('.')).filter(|word| {
        Path::new(word).extension().is_some_and(|end| end == "ron" || end == "md" || end == "svg")
    })
}

fn contains_file(folder: &Path, name: &str) -> bool {
    let mut paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.any(|path| path.ends_with(name) || (path.is_dir() && contains_file(&path, name)))
}

#[test]
#[ignore = "slow"]
fn commands_in_exercise_instructions_and_hints_run_and_the_files_they_name_exist() {
    let mut failures = Vec::new();
    for exercise in &course().exercises {
        let course_dir = course_folder(&format!("commands_{}", exercise.id));
        let (task, hints) = (exercise.start("task.md"), exercise.file.hints.join("\n"));
        let mut seed = None;
        for command in commands(task).into_iter().chain(commands(&hints)) {
            let line = command.replace("SEED", seed.as_deref().unwrap_or("SEED"));
            let (code, stdout, stderr) = shell(&course_dir, &line);
            let verb = line.split(' ').nth(1).unwrap();
            let must_fail = command.contains("--seed SEED")
                || (verb == "run" && hints.contains(command) && command.contains("--seed"));
            let allowed: &[i32] = match verb {
                _ if must_fail => &[1],
                "run" | "sweep" => &[0, 1],
                _ => &[0],
            };
            if !allowed.contains(&code.unwrap()) {
                failures.push(format!("`{line}` exits with {code:?}\n{stdout}{stderr}"));
            }
            if let Some((_, rest)) = stdout.rsplit_once(".ron@").filter(|_| verb == "sweep") {
                seed = rest.split(|c: char| !c.is_ascii_digit()).next().map(str::to_owned);
            }
        }
        // Paths in a task are relative to its exercise; those in a hint, to the course folder.
        let own = course_dir.join(&exercise.folder);
        for (text, home) in [(task, &own), (&hints, &course_dir)] {
            for file in cited_files(text) {
                let is_chart = file.contains(".svg") && contains_file(&course_dir, file);
                let exists = home.join(file).is_file() || course_dir.join(file).is_file();
                assert!(exists || is_chart, "{}: {file}", exercise.id);
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn the_scenarios_of_solved_exercises_give_their_expected_results_in_run_and_sweep() {
    let (course_dir, mut failures) = (course_folder("solved"), Vec::new());
    for exercise in &course().exercises {
        write_solution(&course_dir, &exercise.id);
        let scenarios = exercise.files.iter().filter(|(_, text)| text.contains("\nScenario("));
        let runs = scenarios.map(|(file, _)| format!("run {}/{file}", exercise.folder));
        let sweeps = exercise.file.scenarios.iter();
        let sweeps =
            sweeps.map(|part| format!("sweep {}/{} -n {}", exercise.folder, part.file, part.seeds));
        for command in runs.chain(sweeps) {
            let (code, stdout, stderr) = shell(&course_dir, &format!("splitbrain {command}"));
            let is_announced = exercise.start("task.md").contains(&format!(
                "Once `{}` is solved, its sweep is inconclusive (exit code 3)",
                command.split(['/', ' ']).nth(2).unwrap()
            ));
            if code != Some(if is_announced && command.starts_with("sweep") { 3 } else { 0 }) {
                failures.push(format!("`{command}` exits with {code:?}\n{stdout}{stderr}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

const BREAKER: &str = "On(failures: 20, window: \"500ms\", open_for: \"200ms\", probes: 1)";

/// An exercise, a file, a phrase of the task or a hint, a path, and the values that the phrase allows.
const ALTERNATIVES: [(&str, &str, &str, &str, &[&str]); 8] = [
    ("0", "scenario.ron", "from 3 % to 4.5 %", "network.client.loss", &["3%", "4.5%"]),
    ("6", "scenario.ron", "from 15 to 50 ms", "protocol.publish.interval", &["15ms", "50ms"]),
    (
        "6",
        "scenario.ron",
        "Tailing(interval: \"50ms\")",
        "protocol.publish",
        &["Tailing(interval: \"50ms\")"],
    ),
    ("8", "scenario.ron", "from 8 to 20 ms", "protocol.acknowledge.window", &["8ms", "20ms"]),
    ("9", "scenario.ron", "from 4 to 14", "protocol.snapshots", &["4", "14"]),
    ("13", "resolve.ron", "Query", "protocol.order", &["Query"]),
    ("15", "scenario.ron", "from 20 to 200 ms", "protocol.lease", &["20ms", "100ms", "200ms"]),
    ("15", "scenario.ron", "exceed the two seconds", "protocol.key_life", &["2100ms"]),
];

/// Asserts that the exercise's task or hints contain `phrase`, and that each variant (a list of
/// edits to the reference solution) passes `exercise verify`.
fn assert_passes(id: &str, file: &str, phrase: &str, variants: &[Vec<(&str, &str)>]) {
    let course = course();
    let exercise = course.find(id).unwrap();
    let text = exercise.start("task.md").to_owned() + &exercise.file.hints.concat();
    assert!(text.contains(phrase), "{id}: {phrase}");
    let course_dir = course_folder(&format!("alternatives_{id}"));
    write_solution(&course_dir, id);
    let path = course_dir.join(&exercise.folder).join(file);
    let solved = fs::read_to_string(&path).unwrap();
    for edits in variants {
        let edits: Vec<_> =
            edits.iter().map(|&(path, value)| (path.into(), value.into())).collect();
        write(&path, &apply_edits(&solved, &edits).unwrap());
        let (code, stdout, stderr) = call(&course_dir, &["verify", id]);
        assert_eq!(code, Some(0), "{edits:?}\n{stdout}{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn the_alternative_values_mentioned_in_hints_pass_verify() {
    for (id, file, phrase, path, values) in ALTERNATIVES {
        let variants: Vec<_> = values.iter().map(|value| vec![(path, *value)]).collect();
        assert_passes(id, file, phrase, &variants);
    }
}

#[test]
#[ignore = "slow"]
fn the_retry_storm_exercise_passes_with_a_circuit_breaker_instead_of_a_budget() {
    let variants = ["150ms", "230ms"].map(|timeout| {
        let budget = ("protocol.front.budget", "Unlimited");
        vec![budget, ("protocol.front.breaker", BREAKER), ("protocol.front.timeout", timeout)]
    });
    assert_passes("17", "scenario.ron", BREAKER, &variants);
}
