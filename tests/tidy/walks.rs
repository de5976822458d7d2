//! The walkthroughs of the hacking page, checked against every existing addition.
//!
//! ```text
//!   ### A pattern                                              two_phase_commit · quorum · wal · …
//!   | `src/protocols/NAME.rs` | `impl Protocol for Name` |  ──▶  the file must contain the text
//! ```
//!
//! A walkthrough is right if each earlier addition is where the page says. So each row of its
//! tables is a location and the text that must appear there, and is looked up for each name. Making
//! a dummy addition step by step was rejected: it would show that the page compiles, but not that
//! the code follows it.
//!
//! Limits: only the presence of the text is checked, not its context.

use crate::{
    assert_no_violations,
    source::Source,
    tree::{checks, named_protocols, read, registered, src},
};

const PAGE: &str = "book/src/hacking.md";

#[test]
fn every_protocol_follows_the_checklist_in_the_hacking_guide() {
    let mut names = named_protocols();
    names.retain(|name| name != "relay"); // A toy for the first exercise, without a chapter.
    names.retain(|name| name != "process" && name != "servers"); // They run the user's pattern.
    assert_checklist_followed("A pattern", &names);
}

#[test]
fn every_workload_follows_the_checklist_in_the_hacking_guide() {
    let mut names = registered("src/protocols/workload");
    names.retain(|name| name != "pacing"); // A helper shared by the workloads.
    assert_checklist_followed("A workload", &names);
}

#[test]
fn every_check_follows_the_checklist_in_the_hacking_guide() {
    assert_checklist_followed("A check", &checks());
}

#[test]
fn every_section_follows_the_checklist_in_the_hacking_guide() {
    assert_checklist_followed(
        "A section of a scenario",
        &["crash_images", "guard"].map(String::from),
    );
}

#[test]
fn every_preset_follows_the_checklist_in_the_hacking_guide() {
    let files = src().into_iter().filter(|file| file.path.starts_with("src/scenario/presets/"));
    let names = |file: Source| -> Vec<String> {
        let named = file.text.split("name: \"").skip(1);
        named.filter_map(|rest| rest.split('"').next()).map(String::from).collect()
    };
    assert_checklist_followed("A preset", &files.flat_map(names).collect::<Vec<_>>());
}

#[test]
fn every_checklist_fails_for_a_name_that_does_not_exist() {
    for title in ["A pattern", "A workload", "A check", "A section of a scenario", "A preset"] {
        assert!(!missing_entries(title, "no_such_thing").is_empty(), "{title}");
    }
}

fn assert_checklist_followed(title: &str, names: &[String]) {
    assert!(names.len() > 1, "only {names:?} for {title}");
    let missing: Vec<String> = names.iter().flat_map(|name| missing_entries(title, name)).collect();
    assert_no_violations(
        &format!("these items of the checklist \"{title}\" in {PAGE} are missing"),
        &missing,
    );
}

/// Describes each step of a contributor checklist that was skipped for `name`, meaning that the
/// listed file lacks the required text.
fn missing_entries(title: &str, name: &str) -> Vec<String> {
    let rows = checklist(title);
    assert!(rows.len() > 2, "{PAGE} has no table under \"{title}\"");
    let substitute = |text: &str| {
        text.replace("PATH", &name.replace('/', "::"))
            .replace("NAME", name)
            .replace("Name", &camel_case(name))
    };
    let missing = rows
        .iter()
        .filter(|(_, path, required)| !read(&substitute(path)).contains(&substitute(required)));
    missing
        .map(|(line, path, required)| {
            format!("{PAGE}:{line}: {}: {}", substitute(path), substitute(required))
        })
        .collect()
}

/// Parses the contributor checklist under this heading into `(line, path, required text)` rows.
fn checklist(title: &str) -> Vec<(usize, String, String)> {
    let page = read(PAGE);
    let lines = page.lines().enumerate().skip_while(|(_, line)| *line != format!("### {title}"));
    let lines = lines.skip(1).take_while(|(_, line)| !line.starts_with('#'));
    let quoted = |cell: &str| cell.split('`').nth(1).map(String::from);
    let row = |(number, line): (usize, &str)| {
        let mut cells = line.split('|').skip(1);
        Some((number + 1, quoted(cells.next()?)?, quoted(cells.next()?)?))
    };
    lines.filter_map(row).collect()
}

/// Converts `two_phase_commit` to `TwoPhaseCommit`; a name in that form is unchanged.
fn camel_case(name: &str) -> String {
    let word = |word: &str| {
        let mut letters = word.chars();
        letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
    };
    name.split('_').map(word).collect()
}
