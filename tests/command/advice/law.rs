//! The law of advice: every fix that an error or a warning offers removes it.
//!
//! ```text
//!   shipped scenario ──one mistake──▶ the quick fixes of `lsp` ──apply each──▶ load again
//! ```
//!
//! After a fix, its diagnostic must be gone, and the new text must have no error. An error in another
//! place is allowed, since the mistake may have removed something that the file refers to.

use super::{
    commands,
    mutations::{Mutation, mutations, replaced, shipped},
};
use crate::{
    amount::{amount, rng_seed},
    lsp::{Editor, QuickFix},
    parallel::map_in_parallel,
};
use splitbrain::{
    base::text::{
        diagnostic::{Diagnostic, Severity},
        source::{EditedText, Span},
    },
    scenario::{load::load, registry::Registry},
};
use std::collections::BTreeSet;

/// The mutations that share one language server.
const BATCH: usize = 50;

#[derive(Default)]
struct Tally {
    applied: usize,
    failures: Vec<String>,
    commands: BTreeSet<String>,
}

/// Returns the errors of a text, or its warnings if it loads.
fn diagnostics(registry: &Registry, text: &str) -> Vec<Diagnostic> {
    match load(registry, "mutant", &EditedText::new(text)) {
        Ok(plan) => plan.warnings,
        Err(error) => error.mistakes,
    }
}

/// Returns the text after a fix, and the position of each text that the fix has written.
fn apply(text: &str, fix: &QuickFix) -> (String, Vec<Span>) {
    let mut edits = fix.edits.clone();
    edits.sort();
    let mut edited = text.to_owned();
    let mut written = Vec::new();
    for (span, new) in edits {
        let [start, end] = [span.start, span.end].map(|at| at + edited.len() - text.len());
        edited = replaced(&edited, Span { start, end }, &new);
        written.push(Span { start, end: start + new.trim_end_matches(", ").len() });
    }
    written.retain(|span| !span.is_empty());
    (edited, written)
}

/// Returns what is wrong after a fix of one of the diagnostics `before`.
fn objection(
    registry: &Registry,
    text: &str,
    fix: &QuickFix,
    before: &[Diagnostic],
) -> Option<String> {
    let (edited, written) = apply(text, fix);
    let after = diagnostics(registry, &edited);
    let count = |all: &[Diagnostic]| all.iter().filter(|it| it.message == fix.message).count();
    if count(&after) >= count(before) {
        return Some("the same again".to_owned());
    }
    let is_new = |it: &&Diagnostic| before.iter().all(|old| old.message != it.message);
    let mut errors = after.iter().filter(is_new).filter(|it| it.severity == Severity::Error);
    let is_at_fix = |it: &&Diagnostic| written.iter().any(|span| it.span.touches(*span));
    errors.find(is_at_fix).map(|error| error.message.clone())
}

/// Applies the fixes of each mutation, after `distort` has changed them.
fn tally_of(mutations: &[Mutation<'_>], distort: fn(&mut Vec<QuickFix>)) -> Tally {
    let registry = Registry::built_in();
    let mut editor = Editor::new();
    let mut tally = Tally::default();
    for mutation in mutations {
        let text = mutation.text();
        let before = diagnostics(&registry, &text);
        let help = before.iter().flat_map(|diagnostic| &diagnostic.help);
        tally.commands.extend(help.flat_map(|line| commands::quoted(line)));

        let mut fixes = editor.quick_fixes(&text);
        distort(&mut fixes);
        tally.applied += fixes.len();
        for fix in &fixes {
            if let Some(objection) = objection(&registry, &text, fix, &before) {
                let QuickFix { message, title, .. } = fix;
                let failure =
                    format!("{} ¦ {message} ¦ {title} ¦ {objection}", mutation.describe());
                tally.failures.push(failure.replace('\n', " "));
            }
        }
    }
    tally
}

/// Returns the fixes that fail. Also objects if few are offered.
fn objections(mutations_max: usize, distort: fn(&mut Vec<QuickFix>)) -> Vec<String> {
    let scenarios = shipped(rng_seed(1));
    let mut mutations = mutations(&scenarios, rng_seed(1));
    mutations.truncate(mutations_max);
    let batches: Vec<_> = mutations.chunks(BATCH).collect();
    let tallies = map_in_parallel(&batches, |batch| tally_of(batch, distort));

    let applied: usize = tallies.iter().map(|tally| tally.applied).sum();
    let commands: BTreeSet<&String> = tallies.iter().flat_map(|tally| &tally.commands).collect();
    println!("{} mutations, {applied} fixes, {} commands", mutations.len(), commands.len());
    let mut failures: Vec<String> = tallies.iter().flat_map(|it| it.failures.clone()).collect();
    failures.extend(commands.iter().filter_map(|command| commands::refusal(command)));
    // For many mistakes the help has only an example, which is no quick fix.
    if applied <= mutations.len() / 4 {
        failures.push(format!("only {applied} fixes are offered"));
    }
    failures
}

#[test]
#[ignore = "slow"]
fn every_fix_that_a_diagnostic_offers_removes_it() {
    let failures = objections(amount(300, 4_000), |_| {});
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn a_wrong_fix_an_idle_fix_and_the_absence_of_fixes_break_the_law() {
    let mutants: [fn(&mut Vec<QuickFix>); 3] = [
        |fixes| fixes.iter_mut().for_each(|fix| fix.edits[0].1 = "Nonsense(1)".to_owned()),
        |fixes| fixes.iter_mut().for_each(|fix| fix.edits.clear()),
        Vec::clear,
    ];
    for (index, mutant) in mutants.into_iter().enumerate() {
        assert!(!objections(10, mutant).is_empty(), "mutant {index}");
    }
}
