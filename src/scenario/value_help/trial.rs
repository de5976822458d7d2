//! Tests a fix before it is printed: applies its edits to the scenario, and loads the result.
//!
//! ```text
//!   Node("name") ──apply──▶ no node is called `name`; nodes: c, p1 ──▶ Node("c") ──apply──▶ accepted
//!   "7s"         ──apply──▶ the fault can never happen: the run ends at 4s ──▶ rejected
//! ```
//!
//! A schema does not know the names of a scenario, or the rules between its settings. The loader does,
//! so no rule is stated twice. A fix is accepted if the error is gone and its text has none of its own.
//!
//! Limits: a mistake elsewhere can hide an error in the new text. Once the budget is spent, as in a
//! long file with many errors, every fix is accepted.

use super::examples::EXAMPLE_TEXT;
use crate::{
    base::text::suggestion::{Edit, Names},
    scenario::{load::errors_without_help, missing_program, prelude::*},
};
use std::cell::Cell;

/// The total length of the texts that are loaded for the errors of one file.
const LOADED_BYTES_MAX: usize = 1_000_000;
/// The number of texts that one line of help offers.
pub(super) const OFFERS_MAX: usize = 8;
/// The number of known names that are tried in place of an unknown one.
const NAMES_TRIED_MAX: usize = 3;
/// The number of unknown names that are replaced in one text.
const REPAIRS_MAX: usize = 3;

/// What the trials for one file share.
pub(super) struct Trials<'a> {
    registry: Registry,
    /// Whether the command has a program, which a trial does not start.
    has_program: bool,
    text: &'a str,
    /// The messages of the errors before any fix.
    messages: Vec<String>,
    bytes_left: Cell<usize>,
}

/// Tests the suggestions for one error.
pub(super) struct Trial<'a> {
    trials: &'a Trials<'a>,
    message: String,
}

impl<'a> Trials<'a> {
    pub(super) fn new(registry: &Registry, text: &'a str, errors: &[Diagnostic]) -> Self {
        Self {
            registry: registry.without_processes(),
            has_program: registry.launcher.is_some(),
            text,
            messages: errors.iter().map(|error| error.message.clone()).collect(),
            bytes_left: Cell::new(LOADED_BYTES_MAX),
        }
    }

    pub(super) fn of(&'a self, error: &Diagnostic) -> Trial<'a> {
        Trial { trials: self, message: error.message.clone() }
    }
}

impl Trial<'_> {
    /// Returns the fix that writes a candidate at `span`, with known names in place of unknown ones.
    pub(super) fn fit(&self, span: Span, candidate: &str) -> Option<Fix> {
        self.fit_with(span, candidate, &[])
    }

    /// Like [`Self::fit`], for a fix that also makes the edits `others`.
    pub(super) fn fit_with(&self, span: Span, candidate: &str, others: &[Edit]) -> Option<Fix> {
        self.repair(span, candidate, others, REPAIRS_MAX)
    }

    /// Returns the fixes of the candidates that fit, up to [`OFFERS_MAX`].
    pub(super) fn all(&self, span: Span, candidates: &[String]) -> Vec<Fix> {
        let mut fitting = Vec::new();
        for fitted in candidates.iter().filter_map(|candidate| self.fit(span, candidate)) {
            if !fitting.contains(&fitted) {
                fitting.push(fitted);
            }
            if fitting.len() == OFFERS_MAX {
                break;
            }
        }
        fitting
    }

    pub(super) fn first(&self, span: Span, candidates: &[String]) -> Option<Fix> {
        candidates.iter().find_map(|candidate| self.fit(span, candidate))
    }

    pub(super) fn accepts(&self, fix: &Fix) -> bool {
        self.objection(fix).is_none()
    }

    fn repair(&self, span: Span, candidate: &str, others: &[Edit], repairs: usize) -> Option<Fix> {
        let mut fix = Fix::write(span, candidate);
        fix.edits.extend_from_slice(others);
        let Some(error) = self.objection(&fix) else { return Some(fix) };
        let repairs = repairs.checked_sub(1)?;
        let Names { unknown, nearest, known, .. } = error.names()?;
        let unknown = format!("\"{unknown}\"");
        let names = if unknown == EXAMPLE_TEXT { known } else { Vec::from_iter(nearest) };
        let (_, written) = fix.apply(self.trials.text);
        let (before, marked) =
            candidate.split_at_checked(error.span.start.saturating_sub(written.start))?;
        let (between, after) = marked.split_once(&unknown)?;
        names.iter().take(NAMES_TRIED_MAX).find_map(|name| {
            self.repair(span, &format!("{before}{between}\"{name}\"{after}"), others, repairs)
        })
    }

    /// Returns the error that speaks against a fix.
    pub(super) fn objection(&self, fix: &Fix) -> Option<Diagnostic> {
        let Trials { registry, text, messages, bytes_left, .. } = self.trials;
        bytes_left.set(bytes_left.get().checked_sub(text.len())?);

        let (edited, written) = fix.apply(text);
        // The comma after an added field is no part of it.
        let place = Span {
            end: written.start + written.of(&edited).trim_end_matches(", ").len(),
            ..written
        };
        let mut errors = match SyntaxTree::parse(&edited) {
            Ok(tree) => errors_without_help(registry, &edited, tree),
            Err(error) => return Some(error),
        };
        if self.trials.has_program {
            errors.retain(|error| !missing_program::is_error(error));
        }

        let is_new = |error: &Diagnostic| !messages.contains(&error.message);
        if let Some(error) = errors.iter().find(|it| is_new(it) && it.span.touches(place)) {
            return Some(error.clone());
        }
        let before = messages.iter().filter(|message| **message == self.message).count();
        errors.retain(|error| error.message == self.message);
        if errors.len() < before { None } else { errors.pop() }
    }
}
