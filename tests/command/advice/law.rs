//! The law of advice: every text that an error or a warning suggests can be pasted.
//!
//! ```text
//!   shipped scenario ──one mistake──▶ diagnostics ──paste each suggestion──▶ load again
//! ```
//!
//! After the paste, the diagnostic must be gone, and the pasted text must have no error. An error in
//! another place is allowed, since the mistake may have removed something that the file refers to.

use super::{
    commands,
    mutations::{Mutation, mutations, shipped},
    reader::{Pasted, Suggestion, suggestions},
};
use crate::{
    amount::{allowance, amount, rng_seed},
    parallel::map_in_parallel,
};
use splitbrain::{
    base::text::{
        diagnostic::{Diagnostic, Severity},
        source::EditedText,
    },
    scenario::{load::load, registry::Registry},
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    /// The text has a `…` or `FIELD` where only the user knows the value.
    Template,
    /// The prose describes the place in words that the reader does not know.
    UnknownPlace,
}

#[derive(Default)]
struct Tally {
    followed: usize,
    followed_warnings: usize,
    excused: BTreeMap<Excuse, usize>,
    failures: Vec<String>,
    commands: BTreeSet<String>,
}

/// Returns the errors of a text, or its warnings if it loads.
fn diagnostics(registry: &Registry, text: &str) -> Vec<Diagnostic> {
    match load(registry, "mutant", &EditedText::new(text)) {
        // Chaos edits the text, so the positions would be those of another one.
        Ok(plan) if plan.text != text => Vec::new(),
        Ok(plan) => plan.warnings,
        Err(error) => error.mistakes,
    }
}

/// Returns what is wrong after a paste for `followed`, one of the diagnostics `before`.
fn objection(
    registry: &Registry,
    pasted: &Pasted,
    followed: &Diagnostic,
    before: &[Diagnostic],
) -> Option<String> {
    let count = |all: &[Diagnostic], message| all.iter().filter(|it| it.message == message).count();
    let after = diagnostics(registry, &pasted.text);
    if count(&after, followed.message.as_str()) >= count(before, followed.message.as_str()) {
        return Some("the same again".to_owned());
    }
    let is_new = |it: &&Diagnostic| before.iter().all(|old| old.message != it.message);
    let mut errors = after.iter().filter(is_new).filter(|it| it.severity == Severity::Error);
    let is_at_paste = |it: &&Diagnostic| !pasted.span.is_empty() && it.span.touches(pasted.span);
    errors.find(is_at_paste).map(|error| error.message.clone())
}

impl Tally {
    /// Follows the suggestions for one mutation, after `reword` has changed each diagnostic.
    fn of(registry: &Registry, mutation: &Mutation<'_>, reword: fn(&mut Diagnostic)) -> Self {
        let mut tally = Self::default();
        let text = mutation.text();
        let mut before = diagnostics(registry, &text);
        before.iter_mut().for_each(reword);
        for diagnostic in &before {
            tally.commands.extend(diagnostic.help.iter().flat_map(|it| commands::quoted(it)));
            for suggestion in suggestions(diagnostic) {
                let places = suggestion.paste(&text, diagnostic);
                if let Some(excuse) = excuse(&suggestion, &places) {
                    *tally.excused.entry(excuse).or_default() += 1;
                    continue;
                }
                tally.followed += 1;
                tally.followed_warnings += usize::from(diagnostic.severity == Severity::Warning);
                let objections: Option<Vec<String>> =
                    places.iter().map(|it| objection(registry, it, diagnostic, &before)).collect();
                if let Some(objections) = objections {
                    let Suggestion { lead, text, .. } = suggestion;
                    let case = mutation.describe();
                    let message = &diagnostic.message;
                    let failure = format!("{case} ¦ {message} ¦ {lead}{text} ¦ {}", objections[0]);
                    tally.failures.push(failure.replace('\n', " "));
                }
            }
        }
        tally
    }

    fn add(&mut self, other: Self) {
        self.followed += other.followed;
        self.followed_warnings += other.followed_warnings;
        for (excuse, count) in other.excused {
            *self.excused.entry(excuse).or_default() += count;
        }
        self.failures.extend(other.failures);
        self.commands.extend(other.commands);
    }
}

fn excuse(suggestion: &Suggestion<'_>, places: &[Pasted]) -> Option<Excuse> {
    if suggestion.text.contains('…') || suggestion.text.contains("FIELD") {
        Some(Excuse::Template)
    } else {
        places.is_empty().then_some(Excuse::UnknownPlace)
    }
}

/// Returns the suggestions that fail. Also objects if too few are found, or too many excused.
fn objections(mutations_max: usize, reword: fn(&mut Diagnostic)) -> Vec<String> {
    let registry = Registry::built_in();
    let scenarios = shipped(rng_seed(1));
    let mut mutations = mutations(&scenarios, rng_seed(1));
    println!("{} mutations exist", mutations.len());
    mutations.truncate(mutations_max);

    let mut tally = Tally::default();
    for one in map_in_parallel(&mutations, |mutation| Tally::of(&registry, mutation, reword)) {
        tally.add(one);
    }
    let Tally { followed, followed_warnings, excused, mut failures, commands } = tally;
    failures.extend(commands.iter().filter_map(|command| commands::refusal(command)));
    println!(
        "{} mutations, {followed} suggestions ({followed_warnings} of warnings), {} commands, \
         excused: {excused:?}",
        mutations.len(),
        commands.len()
    );
    if followed <= mutations.len() / 2 {
        failures.push(format!("the reader finds only {followed} suggestions"));
    }
    if excused.values().sum::<usize>() > allowance(5, followed) {
        failures.push(format!("more than 5 % of the suggestions were excused: {excused:?}"));
    }
    failures
}

#[test]
fn every_text_that_a_diagnostic_suggests_can_be_pasted() {
    let failures = objections(amount(300, 20_000), |_| {});
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn a_wrong_text_under_any_words_and_a_template_for_everything_break_the_law() {
    let pasted = |failures: Vec<String>| failures.iter().any(|it| it.contains("Nonsense(1)"));
    assert!(pasted(objections(100, |it| it.help.push("write Nonsense(1)".to_owned()))));
    assert!(pasted(objections(100, |it| it.help.push("the form is Nonsense(1)".to_owned()))));

    let failures = objections(100, |it| it.help.push("write Nonsense(…)".to_owned()));
    assert!(failures.iter().any(|it| it.contains("were excused")), "{failures:?}");
}
