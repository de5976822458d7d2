//! The law of titles: a title or a comment changes no verdict, trace hash, fingerprint, story or repair.
//!
//! ```text
//!   shipped scenario ──another title, and a comment in every bracket──▶ run · sweep · why ──▶ the same
//! ```
//!
//! The comments add no line, because stories cite lines.

use super::{Case, Ended};
use crate::{
    advice::mutations::shipped,
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    repository::Shipped,
};
use serde_json::Value;
use splitbrain::base::text::source::SyntaxTree;

const PLAIN_TITLE: &str = "The plain title of one file";
/// It is as long as the plain one, so that both wrap alike.
const LOUD_TITLE: &str = "Crash down forever and Wipe";
/// The words of faults and settings, and the punctuation of fields.
const COMMENT: &str = r#"/* Crash(down: "forever") Wipe Lies Rots Full Misdirects Lose Duplicate JumpClock \
    drift_max: offset_max duplication replay FailForce failed_sync: ReadAsNew preset: Celery After \
    Requeue Serial Serializable true false None version: 1, guard: expect: workload: ask: "0s" */"#;

/// Replaces the title, and adds a comment after each opening bracket.
fn reworded(text: &str, title: &str, comment: &str) -> String {
    let root = SyntaxTree::parse(text).unwrap().root;
    let old_title = root.field(text, "title").unwrap().span;
    let mut edits = vec![(old_title.start..old_title.end, format!("{title:?}"))];
    let mut nodes = vec![&root];
    while let Some(node) = nodes.pop() {
        edits.extend(node.body.map(|body| (body.start + 1..body.start + 1, comment.to_owned())));
        nodes.extend(node.children());
    }
    edits.sort_by_key(|(range, _)| std::cmp::Reverse(range.start));
    let mut text = text.to_owned();
    for (range, new) in edits {
        text.replace_range(range, &new);
    }
    text
}

/// Returns what a command says apart from the title, the digest of the text, and its timing.
fn findings(case: &Case, command: &str, title: &str) -> (i32, String) {
    let Ended { code, stdout, .. } = case.call(command);
    let Ok(Value::Array(sweeps)) = serde_json::from_str(&stdout) else {
        return (code, stdout.replace(title, ""));
    };
    let parts = ["verdict", "counts", "failures"].map(|name| sweeps[0].get(name).unwrap());
    (code, format!("{parts:#?}"))
}

/// Returns each command whose findings change with the wording, after `distort` has changed the file.
fn breaches(scenario: &Shipped, commands: &[&str], distort: fn(String) -> String) -> Vec<String> {
    let name = scenario.name.replace('/', "_");
    let comment = COMMENT.replace("\\\n", "");
    let plain = Case::of_text(&format!("{name}/plain"), &reworded(&scenario.text, PLAIN_TITLE, ""));
    let loud = distort(reworded(&scenario.text, LOUD_TITLE, &comment));
    let loud = Case::of_text(&format!("{name}/loud"), &loud);
    let mut breaches = Vec::new();
    for command in commands {
        let expected = findings(&plain, command, PLAIN_TITLE);
        let found = findings(&loud, command, LOUD_TITLE);
        if found != expected {
            let lines = found.1.lines().zip(expected.1.lines()).find(|(one, other)| one != other);
            breaches.push(format!(
                "{} {command}: {} for {}, {lines:?}",
                scenario.name, found.0, expected.0
            ));
        }
    }
    breaches
}

const RUN_AND_SWEEP: [&str; 2] = ["run s.ron", "sweep s.ron -n 2 -j 1 --format json"];

#[test]
#[ignore = "slow"]
fn a_title_or_a_comment_changes_no_verdict_hash_fingerprint_or_story() {
    let mut scenarios = shipped(rng_seed(3));
    scenarios.retain(|scenario| !scenario.text.contains("schema_files"));
    scenarios.truncate(amount(6, 50));
    scenarios.push(Shipped::named("two_phase_commit/first_failure"));
    scenarios.sort_by(|one, other| one.name.cmp(&other.name));
    scenarios.dedup_by(|one, other| one.name == other.name);
    let found = map_in_parallel(&scenarios, |it| breaches(it, &RUN_AND_SWEEP, |text| text));
    assert_eq!(found.concat(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_title_or_a_comment_changes_no_repair() {
    let scenario = Shipped::named("two_phase_commit/coordinator_dies_in_the_window");
    assert_eq!(breaches(&scenario, &["why s.ron@1 --budget 30 -j 1"], |text| text), [""; 0]);
}

#[test]
fn a_word_that_takes_effect_breaks_the_law() {
    let scenario = Shipped::named("two_phase_commit/happy_path");
    let impatient = |text: String| text.replacen("title:", r#"patience: "1us", title:"#, 1);
    assert_eq!(breaches(&scenario, &RUN_AND_SWEEP, impatient).len(), RUN_AND_SWEEP.len());
}
