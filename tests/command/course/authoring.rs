//! `new exercise`, the editable paths of a `System`, and the spelling of answers.
//!
//! ```text
//!   new exercise ──▶ audit ──▶ valid          an edit outside a handler ──▶ refused
//! ```

use super::{call, course, course_folder, folder, replace, shell, write};
use splitbrain::teaching::course::verify::apply_edits;

#[test]
#[ignore = "slow"]
fn new_exercise_writes_an_exercise_that_passes_audit_and_init() {
    let root = folder("new_exercise");
    let (code, stdout, stderr) = shell(&root, "splitbrain new exercise stale_reads");
    assert_eq!(code, Some(0), "{stderr}");
    let audit = stdout.split_once("next  ").unwrap().1.trim();
    let (code, stdout, stderr) = shell(&root, audit);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.starts_with("01_stale_reads: sound"), "{stdout}");

    assert!(shell(&root, "splitbrain new exercise other").1.contains("exercises/02_other"));
    assert!(shell(&root, "splitbrain new exercise other").2.contains("already exists"));
    assert!(shell(&root, "splitbrain new exercise ../other").2.contains("`--course` names"));
    assert_eq!(call(&root, &["--course", "exercises", "init"]).0, Some(0));
    let task = std::fs::read_to_string(root.join("course/02_other/task.md")).unwrap();
    let sweep = task.lines().find(|line| line.starts_with("splitbrain sweep")).unwrap();
    assert!(shell(&root.join("course"), sweep).1.contains("VIOLATED"));
}

/// An exercise, an edit of its scenario, and the reason why that is refused.
const FORBIDDEN: [(&str, &str, &str, &str); 10] = [
    ("20", "instances: 2", "instances: 1", "changed protocol.services.shop.instances"),
    ("20", "(1, 12)", "(1, 99)", "changed protocol.databases.db.schema"),
    ("18", "[\"CommitOwnTermOnly\"]", "[\"PersistVote\"]", "added \"PersistVote\" to ablate"),
    ("20", "Call(to: \"fraud.check\")", "Emit(\"fraud.check\")", "imitates an event"),
    ("21", "retry: None", "retry: Never", "changed protocol.queues.jobs.retry"),
    ("21", "{\"jobs\": (", "{\"other\": (), \"jobs\": (", "added protocol.queues.other"),
    ("21", "        )},", "        ), \"jobs\": ()},", "added protocol.queues.jobs"),
    ("21", "{\"jobs\": (", "{\"jobs.order\": (), \"jobs\": (", "added protocol.queues.jobs.order"),
    ("22", "[Call(to: \"psp.pay\")]", "[]", "changed protocol.services.portal.handlers[0].do"),
    ("22", "Sql(\"UPDATE", "Emit(\"\\u{72}equest\"), Sql(\"UPDATE", "imitates an event"),
];

#[test]
fn verify_rejects_edits_outside_the_editable_paths() {
    let (desk, course) = (course_folder("fenced_systems"), course());
    for (id, old, new, reason) in FORBIDDEN {
        let exercise = course.find(id).unwrap();
        let path = desk.join(&exercise.folder).join("scenario.ron");
        write(&path, exercise.start("scenario.ron"));
        replace(&path, old, new);
        let (code, stdout, _) = call(&desk, &["verify", id]);
        assert!(code == Some(2) && stdout.contains(reason), "{new}\n{stdout}");
    }
}

#[test]
#[ignore = "slow"]
fn verify_does_not_count_comments_or_line_endings_as_edits() {
    let (desk, course) = (course_folder("commented_system"), course());
    let text = course.find("22").unwrap().start("scenario.ron");
    let text = text.replace("\"latest\":", "/* mine */ \"latest\":").replace('\n', "\r\n");
    write(&desk.join("22_webhooks/scenario.ron"), &text);
    let (_, stdout, _) = call(&desk, &["verify", "22"]);
    assert!(stdout.contains("scenario.ron: failed"), "{stdout}");
}

#[test]
fn multiple_choice_answers_are_case_insensitive() {
    let (desk, course) = (course_folder("spelling"), course());
    let starter = course.find("21").unwrap().start("answers.ron");
    let field = &course.find("21").unwrap().file.answers[0].questions[0].field;
    write(&desk.join("21_work_queue/scenario.ron"), "Unfinished");
    for (answer, result) in [
        ("runstwice", "answers.ron: passed"),
        ("\"runs twice\"", "answers.ron: passed"),
        ("lost", "Lost is incorrect"),
        ("twice", "write one of Cancelled, RunsTwice, Lost"),
    ] {
        let text = apply_edits(starter, &[(field.clone(), answer.to_owned())]).unwrap();
        write(&desk.join("21_work_queue/answers.ron"), &text);
        let (_, stdout, _) = call(&desk, &["verify", "21"]);
        assert!(stdout.contains(result), "{answer}\n{stdout}");
    }
}
