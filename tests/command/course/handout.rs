//! A teacher's own exercise, from the handout to the grade.
//!
//! ```text
//!   mine ──init──▶ course/handout.json ──▶ verify · hint · reset      grade --course · --min-score
//! ```

use super::{call, course, folder, replace, shell, write};
use serde_json::Value;
use splitbrain::teaching::course::load::Course;
use std::{
    fs,
    path::{Path, PathBuf},
};

const DEFINITION: &str = "mine/01_stale_reads/exercise.ron";
const INIT: [&str; 3] = ["--course", "mine", "init"];

/// Returns a folder with a teacher's course in `mine`, and the students' copy in `course`.
pub(super) fn hand_out(name: &str) -> PathBuf {
    let root = folder(name);
    assert_eq!(shell(&root, "splitbrain new exercise stale_reads --course mine").0, Some(0));
    expect(0, &root, &INIT, "handout.json");
    root
}

fn answer(desk: &Path, overlap: &str) {
    let answers = format!("Answers(overlap: {overlap}, stale: 1, latency: \"6ms\")");
    write(&desk.join("01_stale_reads/answers.ron"), &answers);
}

pub(super) fn solve(desk: &Path) {
    answer(desk, "yes");
    replace(&desk.join("01_stale_reads/scenario.ron"), "r: One, w: One", "r: Quorum, w: Quorum");
}

#[track_caller]
fn expect(code: i32, folder: &Path, arguments: &[&str], text: &str) {
    let (found, stdout, stderr) = call(folder, arguments);
    let output = stdout + &stderr;
    assert!(found == Some(code) && output.contains(text), "{found:?}: {output}");
}

#[test]
#[ignore = "slow"]
fn a_student_solves_an_exercise_with_only_its_handout() {
    let root = hand_out("handout_solved");
    let desk = root.join("course");
    fs::remove_dir_all(root.join("mine")).unwrap();

    expect(1, &root, &["verify"], "not answered yet");
    expect(0, &desk.join("01_stale_reads"), &["hint"], "hint 1 of 2");
    answer(&desk, "No");
    expect(1, &desk, &["verify"], "No is incorrect");

    expect(0, &desk, &["reset"], "restored");
    solve(&desk);
    expect(0, &desk, &["verify"], "solved");
    expect(0, &desk, &["watch"], "All exercises are solved.");
}

#[test]
fn a_handout_keeps_the_checks_and_drops_everything_that_tells_the_solution() {
    let root = folder("handout_contents");
    let own = concat!(env!("CARGO_MANIFEST_DIR"), "/book/course");
    expect(0, &root, &["--course", own, "init"], "handout.json");
    let text = fs::read_to_string(root.join("course/handout.json")).unwrap();
    let mut handout: Value = serde_json::from_str(&text).unwrap();
    let handout = Course::read(&serde_json::from_value(handout["files"].take()).unwrap()).unwrap();

    for original in course().exercises {
        let copy = handout.find(&original.id).unwrap();
        assert_eq!(copy.file.hints, original.file.hints[..2]);
        assert!(copy.file.aha.is_empty() && !copy.text.contains("//"), "{}", copy.text);
        assert!(copy.file.parts().all(|it| it.solution().is_empty() && it.wrong().is_empty()));
        assert_eq!(copy.text.matches(" is: \"#").count(), original.text.matches(" is: \"").count());
        for (kept, part) in copy.file.scenarios.iter().zip(&original.file.scenarios) {
            let [kept, part] = [kept, part]
                .map(|it| format!("{:?}", (&it.fence, &it.demands, &it.witnesses, &it.perturb)));
            assert_eq!(kept, part);
        }
    }
}

#[test]
fn a_handout_of_format_1_still_checks_a_choice() {
    let root = folder("handout_format_1");
    let saved = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/course/handout_format_1.json");
    expect(0, &root, &["--course", saved, "init"], "handout.json");
    for (code, choice) in [(1, "No"), (0, "Yes")] {
        write(&root.join("course/01_quorums/answers.ron"), &format!("Answers(overlap: {choice})"));
        expect(code, &root, &["verify"], choice);
    }
}

#[test]
#[ignore = "slow"]
fn grade_ignores_an_edited_handout_and_compares_the_score_with_the_minimum() {
    let root = hand_out("handout_graded");
    answer(&root.join("course"), "Yes");
    replace(&root.join("course/handout.json"), "points: 4", "points: 40");
    expect(2, &root, &["grade", "--in", "course"], "add `--course FOLDER`");
    expect(2, &root, &["audit", "--course", "course"], "no solutions to audit");

    for (minimum, code, text) in [
        ("4", 0, "4 of 10 points"),
        ("40%", 0, "4 of 10 points"),
        ("5", 1, "course has 4 of 10 points; required: 5"),
        ("41%", 1, "required: 5"),
        ("11", 2, "full marks are 10 points"),
        ("101%", 2, "up to 100%"),
    ] {
        expect(code, &root, &["grade", "--course", "mine", "--min-score", minimum], text);
    }

    for student in ["class/first", "class/second"] {
        expect(0, &root, &["--course", "mine", "init", student], "handout.json");
    }
    expect(2, &root, &["grade", "--in", "class"], "add `--course FOLDER`");
    answer(&root.join("class/first"), "Yes");
    answer(&root.join("class/second"), "No");
    let class = ["grade", "--course", "mine", "--in", "class", "--min-score=4", "--csv=g.csv"];
    expect(1, &root, &class, "second has 0 of 10 points");
    assert!(root.join("g.csv").exists());
}

#[test]
fn init_updates_a_handout_and_keeps_the_other_exercises_of_the_folder() {
    let root = hand_out("handout_updated");
    replace(&root.join(DEFINITION), "Quorums: a stale read", "A new title");
    expect(0, &root, &INIT, "handout.json");
    expect(0, &root, &["init"], "wrote");
    expect(0, &root, &["list"], "A new title");
    expect(0, &root, &["hint", "hello_drop"], "hint 1 of 3");
    expect(0, &root, &["--course", "mine", "init", "mine"], "has the solution");
}

#[test]
#[ignore = "slow"]
fn an_invalid_handout_is_reported_and_kept() {
    let root = hand_out("handout_invalid");
    let path = root.join("course/handout.json");
    let valid = fs::read_to_string(&path).unwrap();
    for (old, new, error) in [
        ("handout/1", "handout/2", "use the teacher's release"),
        ("/task.md", "/../../task.md", "within the course folder"),
        ("minutes", "minuets", "handout.json: 01_stale_reads/exercise.ron"),
        ("\"files\":", "\"files\"", "line 3"),
    ] {
        write(&path, &valid.replace(old, new));
        expect(2, &root, &["reset"], error);
    }
    expect(2, &root, &INIT, "was not changed");
}

#[test]
#[ignore = "slow"]
fn a_stress_test_runs_few_seeds_fails_only_on_a_violation_and_is_named() {
    let root = hand_out("handout_stress");
    solve(&root.join("course"));
    let grade = ["grade", "--course", "course/handout.json"];
    let vary = |old: &str, new: &str, result: &str| {
        replace(&root.join(DEFINITION), old, new);
        expect(0, &root, &INIT, "handout.json");
        expect(0, &root, &grade, result);
    };

    let loss = r#"("network.loss", "50%")"#;
    vary("perturb: [", &format!("perturb: [(name: \"harsh\", set: [{loss}]),"), "85% (with harsh)");
    let writes = r#"("network.loss", "50%"), ("workload.reads", "0%")"#;
    vary(&format!("{loss}]"), &format!("{writes}], stress_seeds: 3"), "10 of 10 points");
    vary(writes, r#"("protocol.r", "One"), ("protocol.w", "One")"#, "of 3 seeds (with harsh)");

    replace(&root.join(DEFINITION), "stress_seeds: 3", "stress_seeds: 0");
    expect(2, &root, &INIT, "exercise.ron:");
}

#[test]
fn init_names_extra_files_and_outdated_copies() {
    let root = hand_out("handout_reviewed");
    write(&root.join("mine/01_stale_reads/notes.md"), "The answer is a quorum.");
    expect(0, &root, &INIT, "students also get course/01_stale_reads/notes.md");

    write(&root.join("mine/01_stale_reads/task.md"), "# Another task");
    expect(0, &root, &INIT, "course/01_stale_reads/task.md differs from your course");
}
