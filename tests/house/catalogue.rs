//! Every list of patterns has the order of the catalogue, and all but the book's have its groups.
//!
//! ```text
//!   GROUPS ──▶ the registry · list · list protocols · README.md · SUMMARY.md · the course overview
//! ```

use crate::repository::read_file;
use splitbrain::{
    engine::sim::runner::ProtocolFactory,
    scenario::{
        catalogue::{GROUPS, OTHERS, grouped},
        registry::Registry,
    },
};
use std::process::Command;

/// The protocols whose chapters are in the book's guide, in the order in which it teaches them.
const GUIDE_PROTOCOLS: [&str; 5] =
    ["TwoPhaseCommit", "SagaOrchestration", "SagaChoreography", "Quorum", "Wal"];

/// Returns the names without the relay, which is a toy and has no chapter.
fn with_chapters(names: &[&'static str]) -> Vec<&'static str> {
    names.iter().copied().filter(|name| *name != "Relay").collect()
}

fn chapter(protocol: &str) -> String {
    format!("protocols/{protocol}.md")
}

/// Asserts that `text` lists every protocol category in order, each followed by the names of its
/// protocols.
fn assert_grouped(text: &str, format_name: fn(&str) -> String) {
    let mut expected = Vec::new();
    for group in GROUPS {
        expected.push(group.title.to_owned());
        expected.extend(with_chapters(group.protocols).into_iter().map(format_name));
    }
    assert_in_order(text, &expected);
}

/// Asserts that `text` contains the phrases in order, ignoring case and its own underscores.
fn assert_in_order(text: &str, phrases: &[String]) {
    let text = text.to_lowercase().replace('_', "");
    let mut rest = text.as_str();
    for phrase in phrases {
        let found = rest.split_once(&phrase.to_lowercase());
        rest = found.unwrap_or_else(|| panic!("{phrase} is missing or out of order:\n{text}")).1;
    }
}

#[test]
fn every_built_in_protocol_is_in_exactly_one_catalogue_group() {
    let mut registered: Vec<&str> =
        Registry::built_in().protocols().map(ProtocolFactory::name).collect();
    let mut listed: Vec<&str> = GROUPS.iter().flat_map(|group| group.protocols).copied().collect();
    registered.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, registered);
}

#[test]
fn external_protocols_are_listed_last_in_their_given_order() {
    let groups = grouped(vec!["Mine", "Cqrs", "Also", "wal"], |name| name);
    assert_eq!(groups, [(GROUPS[3].title, vec!["wal", "Cqrs"]), (OTHERS, vec!["Mine", "Also"])]);
}

#[test]
fn the_readme_lists_protocols_in_catalogue_order() {
    assert_grouped(&read_file("README.md"), chapter);
}

#[test]
fn the_book_has_the_core_protocols_in_its_guide_and_the_others_in_catalogue_order() {
    let others = GROUPS.iter().flat_map(|group| with_chapters(group.protocols));
    let mut expected = vec!["\n# Guide\n".to_owned()];
    expected.extend(GUIDE_PROTOCOLS.map(chapter));
    expected.push("\n# Further systems\n".to_owned());
    expected.extend(others.filter(|name| !GUIDE_PROTOCOLS.contains(name)).map(chapter));
    expected.push("\n# Reference\n".to_owned());
    assert_in_order(&read_file("book/src/SUMMARY.md"), &expected);
}

#[test]
fn the_book_has_the_course_and_the_patterns_before_architectures_applications_and_logs() {
    let summary = read_file("book/src/SUMMARY.md");
    let position = |page: &str| summary.find(&format!("({page})")).expect("the page is listed");
    for early in ["course/teachers.md", "protocols/retry_storm.md"] {
        for late in ["system/tutorial.md", "applications.md", "my_log.md"] {
            assert!(position(early) < position(late), "{early} must precede {late}");
        }
    }
}

#[test]
fn the_list_command_prints_protocols_in_catalogue_order() {
    for arguments in [&["list"][..], &["list", "protocols"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_splitbrain")).args(arguments).output();
        let printed = String::from_utf8(output.expect("the program starts").stdout)
            .expect("the output is UTF-8");
        assert_grouped(&printed, |name| format!("\n{name}"));
    }
}
