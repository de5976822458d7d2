//! Handles the errors that a student's change causes in the parts of a file that the teacher wrote.
//!
//! ```text
//!   no INSERT in the handler ──▶ no event `purchases.inserted` ──▶ that rule is not checked; the others are
//! ```
//!
//! The starter file loads, so such an error is about a name that the student's design no longer has.

use super::{
    claims::ClaimStatus,
    verify::{PartOutcome, PartReport},
};
use crate::{
    base::text::{
        diagnostic::{Code, Diagnostic},
        source::{EditedText, Span, SyntaxKind, SyntaxTree},
    },
    scenario::{
        load::{LoadError, load},
        registry::Registry,
    },
};

/// A rule that every run with a request satisfies.
const STAND_IN: &str = r#"Sometimes(event: "request")"#;

/// A submission in which the teacher's rules that no longer load are replaced.
pub(super) struct UnreadRules {
    pub(super) text: String,
    /// The property of each replaced rule, and its error.
    rules: Vec<(String, String)>,
}

fn is_inside(error: &Diagnostic, part: Span) -> bool {
    (part.start..part.end).contains(&error.span.start)
}

impl UnreadRules {
    /// Replaces nothing if the submission has any other error, or if the student may edit the checks.
    pub(super) fn of(registry: &Registry, text: &str, fence: &[String]) -> Self {
        let unchanged = || Self { text: text.to_owned(), rules: Vec::new() };
        let may_edit = fence.iter().any(|path| path.starts_with("checks"));
        let tree = SyntaxTree::parse(text).ok().filter(|_| !may_edit);
        let map = tree.as_ref().and_then(|tree| tree.find(text, "checks.Rules[0]").ok());
        let Some(SyntaxKind::Map(entries)) = map.map(|map| &map.kind) else { return unchanged() };
        let errors_of = |text: &str| load(registry, "", &EditedText::new(text)).err();
        let Some(LoadError { mistakes, .. }) = errors_of(text) else { return unchanged() };
        let mut replaced = unchanged();
        for (name, rule) in entries.iter().rev() {
            if let Some(error) = mistakes.iter().find(|error| is_inside(error, rule.span)) {
                let property = format!("rules.{}", name.string(text).unwrap_or_default());
                replaced.rules.push((property, error.message.clone()));
                replaced.text.replace_range(rule.span.start..rule.span.end, STAND_IN);
            }
        }
        if errors_of(&replaced.text).is_some() { unchanged() } else { replaced }
    }

    /// Withdraws the results of the replaced rules. A part with such a rule never passes.
    pub(super) fn correct(&self, report: &mut PartReport) {
        for (property, error) in &self.rules {
            for claim in report.found.iter_mut().filter(|claim| claim.name == *property) {
                (claim.stands, claim.seed) = (ClaimStatus::Inconclusive, None);
                claim.says = format!("{property} cannot be checked after your change: {error}");
            }
            report
                .elsewhere
                .iter_mut()
                .for_each(|other| other.found.retain(|claim| claim.name != *property));
            if report.outcome == PartOutcome::Passed {
                report.outcome = PartOutcome::Inconclusive;
            }
        }
        report.found.dedup();
    }
}

/// Tells the student where to repair each error that lies outside the editable paths.
pub(super) fn blame_edits(error: &mut LoadError, fence: &[String]) {
    let Ok(tree) = SyntaxTree::parse(&error.text) else { return };
    let editable = fence.iter().filter_map(|path| tree.find(&error.text, path).ok());
    let editable: Vec<Span> = editable.map(|node| node.span).collect();
    for mistake in &mut error.mistakes {
        let is_name =
            matches!(mistake.code, Code::UnknownLabel | Code::UnknownStep | Code::UnknownNode);
        if is_name && !editable.iter().any(|part| is_inside(mistake, *part)) {
            let paths = fence.join(", ");
            let help =
                format!("this line is part of the exercise: restore what it names in {paths}");
            mistake.help.insert(0, help);
        }
    }
}
