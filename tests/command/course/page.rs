//! Generates the book's course pages: an index, and one page per exercise.
//!
//! ```text
//!   task.md ─┬─ editable paths · goals · collapsed hints ─▶ book/src/course/01_….md
//!            └ available and planned exercises ─▶ book/src/course/exercises.md
//! ```
//!
//! Pages are generated from the data that `verify` uses, and a test checks that they are up to
//! date. They do not include solutions.

use splitbrain::{
    base::text::{decode::decode_named, source::SyntaxTree},
    scenario::catalogue::{self, GROUPS, OTHERS},
    teaching::course::{
        assess::REFERENCE_SEED_COUNT,
        load::{Course, Exercise, built_in},
        model::Part,
    },
};

/// The first line of every generated page.
const GENERATED_NOTICE: &str =
    "<!-- Generated from book/course by a test; SPLITBRAIN_BLESS=1 regenerates it. -->\n\n";

/// Renders the course index as Markdown.
pub(super) fn index(course: &Course) -> String {
    let mut page = format!("{GENERATED_NOTICE}# Exercises\n\n");
    page += "| | exercise | level | minutes | points |\n|---|---|---|---|---|\n";
    for exercise in &course.exercises {
        let Exercise { number, folder, file, .. } = exercise;
        let level = file.level.description();
        page += &format!(
            "| {number} | [{}]({folder}.md) | {level} | {} | {} |\n",
            file.title,
            file.minutes,
            exercise.points()
        );
    }
    page += &group_table(course);
    if course.to_come.is_empty() {
        return page;
    }
    page += "\n## Planned exercises\n\n";
    page += "These exercises are not available yet.\n\n";
    page += "| | exercise | requires |\n|---|---|---|\n";
    for planned in &course.to_come {
        page += &format!("| {} | {} | {} |\n", planned.number, planned.title, planned.needs);
    }
    page
}

/// Renders a table of the exercises by catalogue group.
fn group_table(course: &Course) -> String {
    let mut table = "\n## Exercises by topic\n\n| group | exercises |\n|---|---|\n".to_owned();
    let links = course.exercises.iter().map(|exercise| {
        let Exercise { number, folder, file, files, .. } = exercise;
        let protocol = files.values().find_map(|text| protocol(text)).unwrap_or_default();
        (protocol, format!("[{number}. {}]({folder}.md)", file.title))
    });
    for (title, links) in catalogue::grouped(links.collect(), |(protocol, _)| protocol) {
        let links: Vec<String> = links.into_iter().map(|(_, link)| link).collect();
        table += &format!("| {title} | {} |\n", links.join(" · "));
    }
    table
}

/// Returns the protocol name if `text` is a scenario.
fn protocol(text: &str) -> Option<String> {
    let tree = SyntaxTree::parse(text).ok()?;
    Some(decode_named(text, tree.root.field(text, "protocol")?).ok()?.name.to_owned())
}

/// Renders an exercise's page as Markdown.
pub(super) fn exercise(exercise: &Exercise) -> String {
    let Exercise { number, id, file, .. } = exercise;
    let mut page = format!("{GENERATED_NOTICE}{}\n", exercise.start("task.md").trim_end());
    page += "\n## Grading\n";
    for part in file.parts() {
        page += &format!("\n**`{}`** ({} points): {}\n\n", part.file(), part.points(), part.goal());
        match part {
            Part::Scenario(part) => {
                page += &format!("- Editable settings: `{}`\n", part.fence.join("`, `"));
                let perturbations = part.perturb.iter().map(|one| one.name.as_str());
                let perturbations: Vec<&str> = perturbations.collect();
                let seeds = part.seeds;
                page +=
                    &format!("- Checked with seeds 1 to {seeds} and {REFERENCE_SEED_COUNT} more\n");
                if !perturbations.is_empty() {
                    page += &format!("- Also checked with: {}\n", perturbations.join("; "));
                }
            }
            Part::Answers(part) => {
                for question in &part.questions {
                    page += &format!("- `{}`: {}\n", question.field, question.asks);
                }
            }
        }
    }
    page += &format!("\n```text\nsplitbrain exercise verify {id}\n```\n\n## Hints\n");
    for (index, hint) in file.hints.iter().enumerate() {
        let hint = hint.split_whitespace().collect::<Vec<_>>().join(" ");
        page +=
            &format!("\n<details><summary>Hint {}</summary>\n\n{hint}\n\n</details>\n", index + 1);
    }
    page += &format!(
        "\n---\nExercise {number} · level {} · about {} minutes\n",
        file.level.description(),
        file.minutes
    );
    page
}

#[test]
fn every_catalogue_group_has_an_exercise_and_every_exercise_has_a_group() {
    let index = index(&Course::read(&built_in()).expect("the course is valid"));
    assert!(GROUPS.iter().all(|group| index.contains(group.title)), "{index}");
    assert!(!index.contains(OTHERS), "{index}");
}
