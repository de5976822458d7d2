//! The scenarios on which the laws of the pages are tested.
//!
//! ```text
//!   the commands of the book's lessons · each first_failure · every nth other shipped failure
//! ```

use super::{
    amount::amount,
    playground_page::PROGRAM,
    repository::{Shipped, read_file, shipped_where},
};
use splitbrain::scenario::load::edit;
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// A scenario, whose seed 1 is shown.
pub(crate) struct Case {
    /// It is also the name of a file.
    pub(crate) name: String,
    pub(crate) text: String,
}

impl Case {
    pub(crate) fn of(scenario: &Shipped) -> Self {
        Self { name: scenario.name.replace('/', "-"), text: scenario.text.clone() }
    }

    /// Applies overrides of `--set` to a shipped scenario.
    pub(crate) fn edited(name: &str, scenario: &str, sets: &[&str]) -> Self {
        let pairs = sets.iter().map(|set| set.split_once('=').expect("an override has a value"));
        let sets: Vec<_> = pairs.map(|(path, value)| (path.to_owned(), value.to_owned())).collect();
        let edited = edit(&Shipped::named(scenario).text, &sets).expect("the paths exist");
        Self { name: name.to_owned(), text: edited.text }
    }

    pub(crate) fn expects_violation(&self) -> bool {
        self.text.contains("expect: Violates")
    }

    /// Writes its report into a folder, and returns the path of the page.
    pub(crate) fn write_report(&self, folder: &Path) -> PathBuf {
        std::fs::write(folder.join("case.ron"), &self.text).expect("the file is writable");
        let mut run = Command::new(PROGRAM);
        let output =
            run.args(["run", "case.ron", "--report=case.html"]).current_dir(folder).output();
        let output = output.expect("the program starts");
        assert!(matches!(output.status.code(), Some(0 | 1 | 3)), "{}: {output:?}", self.name);
        folder.join("case.html")
    }
}

/// Returns each run of each lesson, each first failure, and a few other failures.
pub(crate) fn lessons_and_sample() -> Vec<Case> {
    let mut cases = lessons();
    for scenario in shipped_where(|it| it.stem() == "first_failure") {
        if cases.iter().all(|case| case.text != scenario.text) {
            cases.push(Case::of(&scenario));
        }
    }
    cases.extend(other_failures(2));
    cases
}

pub(crate) fn wide_sample() -> Vec<Case> {
    other_failures(amount(8, 20))
}

/// Returns failures that are evenly spread over the shipped ones.
fn other_failures(count: usize) -> Vec<Case> {
    let all = shipped_where(|it| it.expects_violation() && it.stem() != "first_failure");
    (0..count).map(|nth| Case::of(&all[(2 * nth + 1) * all.len() / (2 * count)])).collect()
}

fn lessons() -> Vec<Case> {
    let mut cases = Vec::new();
    let summary = read_file("book/src/SUMMARY.md");
    let links = summary.split("(protocols/").skip(1);
    for (chapter, _) in links.filter_map(|link| link.split_once(".md)")) {
        let text = read_file(&format!("book/src/protocols/{chapter}.md")).replace("\\\n", "");
        let Some(lesson) = text.split("\n## ").find(|it| it.starts_with("Lesson\n")) else {
            continue;
        };
        for (number, part) in (1..).zip(lesson.split("\n### ").skip(1)) {
            let command = part.lines().find_map(|line| line.strip_prefix("$ splitbrain run "));
            let command = command.and_then(|it| it.split(" | ").next()).expect("it has a command");
            let words: Vec<&str> =
                command.split(" --set ").map(|word| word.trim().trim_matches('\'')).collect();
            cases.push(Case::edited(&format!("{chapter}-lesson-{number}"), words[0], &words[1..]));
        }
    }
    assert!(cases.len() >= 20, "only {} runs of lessons were found", cases.len());
    cases
}

/// Fails with every violation of a law, so that one run of its test reports all of them.
pub(crate) fn assert_no_violation(violations: &[String]) {
    assert!(violations.is_empty(), "{} violations:\n{}", violations.len(), violations.join("\n"));
}

/// Asserts that a mutant violates a law in the expected way.
pub(crate) fn assert_caught(violations: &[String], expected: &str) {
    assert!(violations.iter().any(|it| it.contains(expected)), "{expected}: {violations:#?}");
}
