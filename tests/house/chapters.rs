//! Every protocol chapter has the same outline, so that readers can compare protocols.
//!
//! ```text
//!   book/src/protocols/NAME.md ──▶ `##` sections ◀──▶ OUTLINE
//! ```
//!
//! `system.md` is exempt: it documents a modelling language, not one protocol. `book.rs` compares
//! the titles with `SUMMARY.md`. A chapter may open with a lesson, which `lessons.rs` checks.

use std::{
    fs,
    path::{Path, PathBuf},
};

const OUTLINE: [&str; 7] = [
    "How it works",
    "Guarantees",
    "Failure modes",
    "Cost",
    "Limits of the model",
    "Real systems",
    "Exercises",
];

fn book() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("book/src")
}

/// Returns the file name and text of each chapter.
fn chapters() -> Vec<(String, String)> {
    let mut chapters = Vec::new();
    for entry in fs::read_dir(book().join("protocols")).expect("the folder exists") {
        let path = entry.expect("the folder is readable").path();
        let name = path.file_name().expect("a file has a name").to_string_lossy().into_owned();
        if name != "system.md" {
            chapters.push((name, fs::read_to_string(&path).expect("the chapter is readable")));
        }
    }
    assert!(chapters.len() >= 20, "only {} chapters", chapters.len());
    chapters.sort();
    chapters
}

/// Returns the headings that start with `prefix`, ignoring code blocks.
fn headings<'a>(text: &'a str, prefix: &str) -> Vec<&'a str> {
    let mut is_code = false;
    let prose = text.lines().filter(|line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    });
    prose.filter_map(|line| line.strip_prefix(prefix)).collect()
}

#[test]
fn every_protocol_chapter_has_the_same_sections() {
    let mut errors = Vec::new();
    for (name, text) in chapters() {
        let sections = headings(&text, "## ");
        if sections.strip_prefix(&["Lesson"]).unwrap_or(&sections) != OUTLINE {
            errors.push(format!("{name} has {sections:?}"));
        }
    }
    assert!(errors.is_empty(), "expected {OUTLINE:?}, but\n{}", errors.join("\n"));
}

#[test]
fn the_guarantees_of_every_chapter_link_to_their_exceptions_in_the_reference() {
    for (name, text) in chapters() {
        let anchor = name.trim_end_matches(".md").replace('_', "");
        let link = format!("](../reference/protocols.md#{anchor})");
        let section = text.split("\n## ").find(|section| section.starts_with("Guarantees\n"));
        assert!(section.is_some_and(|section| section.contains(&link)), "{name} lacks {link}");
    }
}

#[test]
fn a_chapter_with_a_lesson_opens_with_a_command() {
    for (name, text) in chapters() {
        if let Some((opening, _)) = text.split_once("\n## Lesson\n") {
            assert!(opening.contains("```sh\nsplitbrain run "), "{name} opens without a command");
        }
    }
}

#[test]
fn headings_exclude_subsections_and_code_blocks() {
    let text = "# Title\n## First\n### Inner\n```sh\n# comment\n## comment\n```\n## Second\n";
    assert_eq!(headings(text, "# "), ["Title"]);
    assert_eq!(headings(text, "## "), ["First", "Second"]);
}
