//! Each core protocol's chapter opens with a lesson of four runs, which end as their headings say.
//!
//! ```text
//!   ### 3. It breaks ──▶ its first command ──▶ the verdict
//!                                 └─ --report ──▶ sequence.svg ──▶ figures/lessons/CHAPTER_3.svg
//! ```
//!
//! A picture is drawn by the command above it, so it shows that run with all its `--set`s.
//! `SPLITBRAIN_BLESS=1` regenerates the pictures, and `book.rs` checks the transcripts.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{
    amount::amount,
    book::{book_source, commands, empty_folder, files, is_blessing, page, run, shell_words},
};
use std::{
    fs,
    path::{Path, PathBuf},
};

const CHAPTERS: [&str; 5] =
    ["quorum", "saga_choreography", "saga_orchestration", "two_phase_commit", "wal"];
const WORKS: &str = "1. It works";
const SURVIVES: &str = "2. It survives a fault";
const BREAKS: &str = "3. It breaks";
const REPAIRED: &str = "4. It is repaired";

/// One of the four subsections of a lesson.
struct Part {
    heading: String,
    text: String,
    /// The path of its picture, below `book/src`.
    figure: String,
}

impl Part {
    /// Returns the arguments of the first command that follow `splitbrain run`, without its pipe.
    fn arguments(&self) -> Vec<String> {
        let command = commands(&self.text).remove(0).replace("\\\n", "");
        let arguments = command.strip_prefix("splitbrain run ").unwrap();
        shell_words(arguments.split(" | ").next().unwrap())
    }

    /// Calls `command` on this part's scenario. Returns the output, and asserts that it succeeds.
    fn call(&self, folder: &Path, command: &str, options: &[&str]) -> String {
        let mut arguments = vec![command.to_owned()];
        arguments.extend(self.arguments());
        arguments.extend(options.iter().map(|&option| option.to_owned()));
        let (printed, code) = run(folder, &arguments);
        assert_eq!(code, None, "{arguments:?}:\n{printed}");
        printed
    }
}

fn lesson(chapter: &str) -> Vec<Part> {
    let text = page(&format!("protocols/{chapter}.md"));
    let first_section = text.split("\n## ").nth(1).unwrap();
    assert!(first_section.starts_with("Lesson\n"), "{chapter} must open with its lesson");
    let mut parts = Vec::new();
    for (index, subsection) in first_section.split("\n### ").skip(1).enumerate() {
        let (heading, text) = subsection.split_once('\n').unwrap();
        parts.push(Part {
            heading: heading.to_owned(),
            text: text.to_owned(),
            figure: format!("figures/lessons/{chapter}_{}.svg", index + 1),
        });
    }
    parts
}

fn all_parts() -> Vec<Part> {
    CHAPTERS.into_iter().flat_map(lesson).collect()
}

fn first_entry(folder: &Path) -> PathBuf {
    fs::read_dir(folder).unwrap().next().unwrap().unwrap().path()
}

#[test]
fn every_lesson_has_four_runs_with_a_command_a_picture_and_a_question() {
    for chapter in CHAPTERS {
        let parts = lesson(chapter);
        let headings: Vec<&str> = parts.iter().map(|part| part.heading.as_str()).collect();
        assert_eq!(headings, [WORKS, SURVIVES, BREAKS, REPAIRED], "{chapter}");
        for Part { heading, text, figure } in &parts {
            let link = format!("](../{figure})");
            for needed in ["```console\n$ splitbrain run ", &link, "**Question:**"] {
                assert!(text.contains(needed), "{chapter}: {heading:?} lacks {needed:?}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn only_the_third_run_has_a_violation_and_each_picture_shows_its_run() {
    let mut shown = Vec::new();
    for part in all_parts() {
        let folder = empty_folder("lesson_pictures");
        let printed = part.call(&folder, "run", &["--report"]);
        let has_violation = printed.contains("\nVIOLATED");
        assert_eq!(has_violation, part.heading == BREAKS, "{}:\n{printed}", part.figure);
        if part.heading == SURVIVES {
            assert!(printed.contains('✖'), "{} has no fault:\n{printed}", part.figure);
        }

        let of_scenario = first_entry(&folder.join("reports"));
        let drawn = fs::read_to_string(of_scenario.join("1/sequence.svg")).unwrap();
        if is_blessing() {
            fs::write(book_source().join(&part.figure), &drawn).unwrap();
        }
        let is_current = drawn == page(&part.figure);
        assert!(is_current, "{} is out of date; SPLITBRAIN_BLESS=1 regenerates it", part.figure);
        shown.push(part.figure);
    }

    let mut stored = files(".svg");
    stored.retain(|file| file.starts_with("figures/lessons/"));
    assert_eq!(stored, shown, "a picture is shown in no lesson");
}

#[test]
#[ignore = "slow"]
fn every_repair_holds_with_other_seeds_and_latencies() {
    let folder = empty_folder("lesson_repairs");
    let seeds = amount(50_u64, 300).to_string();
    let options = ["-n", &seeds, "--set", r#"network.latency=Uniform("1ms", "15ms")"#];
    for part in all_parts().iter().filter(|part| part.heading == REPAIRED) {
        part.call(&folder, "sweep", &options);
    }
}
