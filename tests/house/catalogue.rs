//! Every list of patterns has the groups of the catalogue, in its order.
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

/// Asserts that `text` lists every protocol category in order, each followed by the names of its
/// protocols.
fn assert_grouped(text: &str, format_name: fn(&str) -> String) {
    assert_in_order(text, GROUPS.iter().map(|group| (group.title, group.protocols)), format_name);
}

/// Asserts that `text` contains each group's title and then its protocol names, in order, ignoring
/// case and underscores.
fn assert_in_order<'a>(
    text: &str,
    groups: impl Iterator<Item = (&'a str, &'a [&'a str])>,
    format_name: fn(&str) -> String,
) {
    let text = text.to_lowercase().replace('_', "");
    let mut rest = text.as_str();
    for (title, protocols) in groups {
        // The relay is a toy without a chapter.
        let names = protocols.iter().filter(|name| **name != "Relay");
        for wanted in [title.to_owned()].into_iter().chain(names.map(|name| format_name(name))) {
            let found = rest.split_once(&wanted.to_lowercase());
            rest =
                found.unwrap_or_else(|| panic!("{wanted} is missing or out of order:\n{text}")).1;
        }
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
fn the_readme_and_the_book_summary_list_protocols_in_catalogue_order() {
    let mark = |name: &str| format!("protocols/{name}.md");
    assert_grouped(&read_file("README.md"), mark);
    // In the book, other parts separate the reader's own system from the patterns, so it has no letter.
    let (own, patterns) = GROUPS.split_last().expect("there are groups");
    let (_, title) = own.title.split_once(". ").expect("a letter precedes the title");
    let patterns = patterns.iter().map(|group| (group.title, group.protocols));
    let groups = patterns.chain([(title, own.protocols)]);
    assert_in_order(&read_file("book/src/SUMMARY.md"), groups, mark);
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
