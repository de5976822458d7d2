//! Makes seeded mistakes in the failing SQL scenarios, and counts those that hide the bug unnoticed.
//!
//! ```text
//!   a misspelt text · an id that no row has · a field of another type or range · a timer beyond the run
//! ```

use super::{failing_sql_scenarios, gaps, nodes_within, save_scenario};
use crate::{amount::amount, why::commands::shell};
use serde_json::Value;
use splitbrain::base::{digest::hash_text, text::source::SyntaxTree};
use std::ops::Range;

const SEEDS: u64 = 10;

/// A part of a scenario, and its replacement.
type Mutation = (Range<usize>, String);

/// Returns `word` with one typo: a letter is capitalized, dropped or doubled.
fn misspelt(word: &str, random: u64) -> String {
    let (before, rest) = word.split_at((random / 3) as usize % word.len());
    let (letter, after) = rest.split_at(1);
    match random % 3 {
        0 if letter != letter.to_uppercase() => format!("{before}{}{after}", letter.to_uppercase()),
        1 if word.len() > 1 => format!("{before}{after}"),
        _ => format!("{before}{letter}{letter}{after}"),
    }
}

/// Returns edits that each corrupt one literal of an SQL statement: a string, or a number compared
/// with `=` in the `WHERE` clause.
fn literal_mutations(sql: &str, start: usize, draw: &dyn Fn(usize) -> u64) -> Vec<Mutation> {
    let quotes: Vec<usize> = sql.match_indices('\'').map(|(offset, _)| offset).collect();
    let texts = quotes.chunks_exact(2).map(|pair| pair[0] + 1..pair[1]);
    let texts = texts.filter(|range| sql[range.clone()].starts_with(char::is_alphabetic));
    let texts = texts
        .map(|range| (range.clone(), misspelt(&sql[range.clone()], draw(start + range.start))));
    let conditions = sql.find("WHERE").unwrap_or(sql.len());
    let numbers = sql.match_indices(" = ").map(|(offset, _)| offset + 3).filter(|offset| {
        conditions < *offset && sql[*offset..].starts_with(|first: char| first.is_ascii_digit())
    });
    let numbers =
        numbers.map(|offset| (offset..offset, (11 + draw(start + offset) % 89).to_string()));
    texts.chain(numbers).map(|(range, new)| (start + range.start..start + range.end, new)).collect()
}

/// Returns edits that each imitate one slip in a scenario file: a wrong SQL literal, a timer that
/// fires too late, or different request values.
fn mutations(text: &str) -> Vec<Mutation> {
    let tree = SyntaxTree::parse(text).unwrap();
    let draw = |offset: usize| hash_text(&offset.to_string());
    let within = |section: &str| nodes_within(tree.find(text, section).unwrap());
    let mut all = Vec::new();
    for node in [within("protocol"), within("checks")].concat() {
        if node.string(text).is_some() {
            all.extend(literal_mutations(node.text(text), node.span.start, &draw));
        } else if let (Some("Timer"), Some(every)) = (node.name(text), node.field(text, "every")) {
            all.push((every.span.start..every.span.end, "\"1h\"".to_owned()));
        }
    }
    for node in within("workload") {
        if matches!(
            node.name(text),
            Some("Unique" | "Sequence" | "Between" | "OneOf" | "Is" | "Zipf")
        ) {
            let first = 1000 + draw(node.span.start) % 1000;
            let values =
                [r#"OneOf(["ann", "bo"])"#.to_owned(), format!("Between({first}, {})", first + 2)];
            all.extend(values.map(|value| (node.span.start..node.span.end, value)));
        }
    }
    all
}

enum Outcome {
    Fails,
    DoesNotLoad,
    Flagged,
    Silent,
}

fn sweep_outcome(text: &str) -> Outcome {
    let command = format!(
        "splitbrain sweep {} -n {SEEDS} -j 1 --set expect=Holds -f json",
        save_scenario(text)
    );
    let output = shell(&command);
    match output.status.code() {
        Some(1) => Outcome::Fails,
        Some(2) => Outcome::DoesNotLoad,
        Some(3) => Outcome::Flagged,
        Some(0) => {
            let result: Value = serde_json::from_slice(&output.stdout).unwrap();
            if gaps(&result[0], "warning").is_empty() { Outcome::Silent } else { Outcome::Flagged }
        }
        _ => panic!("{command}: {output:?}"),
    }
}

#[test]
#[ignore = "slow"]
fn nine_in_ten_mistakes_that_hide_a_bug_get_a_warning_or_an_inconclusive_verdict() {
    let (mut flagged, mut silent) = (0, Vec::new());
    for (name, text) in failing_sql_scenarios() {
        assert!(matches!(sweep_outcome(&text), Outcome::Fails), "{name}");
        for (range, new) in mutations(&text).into_iter().take(amount(8, usize::MAX)) {
            let mut mutant = text.clone();
            mutant.replace_range(range.clone(), &new);
            match sweep_outcome(&mutant) {
                Outcome::Flagged => flagged += 1,
                Outcome::Silent => {
                    let line = text[..range.start].lines().count();
                    silent.push(format!("{name}:{line}: `{}` became `{new}`", &text[range]));
                }
                Outcome::Fails | Outcome::DoesNotLoad => {}
            }
        }
    }
    println!("{flagged} flagged, and these passed in silence: {silent:#?}");
    assert!(
        flagged >= 30 && flagged >= 9 * silent.len(),
        "expected at least 30 mutants and 90 % flagged, got {flagged}; missed: {silent:#?}"
    );
}
