//! Tests a suggestion before it is printed: pastes it into the scenario, and loads the result.
//!
//! ```text
//!   Node("name") ──paste──▶ no node is called `name`; nodes: c, p1 ──▶ Node("c") ──paste──▶ accepted
//!   "7s"         ──paste──▶ the fault can never happen: the run ends at 4s ──▶ rejected
//! ```
//!
//! A schema does not know the names of a scenario, or the rules between its settings. The loader does,
//! so no rule is stated twice. A text is accepted if the error is gone and the text has none of its own.
//!
//! Limits: a mistake elsewhere can hide an error in the pasted text. Once the budget is spent, as in a
//! long file with many errors, every text is accepted.

use super::examples::EXAMPLE_TEXT;
use crate::scenario::{load::errors_without_help, missing_program, prelude::*};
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
    /// The messages of the errors before any paste.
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
    /// Returns the candidate as it can replace `span`, with known names in place of unknown ones. In an
    /// empty span, it is added as a field or an item.
    pub(super) fn fit(&self, span: Span, candidate: &str) -> Option<String> {
        self.fit_in(self.trials.text, span, candidate)
    }

    /// Like [`Self::fit`], for a scenario that has been edited as the help also says.
    pub(super) fn fit_in(&self, text: &str, span: Span, candidate: &str) -> Option<String> {
        self.repair(text, span, candidate, REPAIRS_MAX)
    }

    /// Returns the candidates that fit, up to [`OFFERS_MAX`].
    pub(super) fn all(&self, span: Span, candidates: &[String]) -> Vec<String> {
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

    pub(super) fn first(&self, span: Span, candidates: &[String]) -> Option<String> {
        candidates.iter().find_map(|candidate| self.fit(span, candidate))
    }

    /// Returns whether exactly this text can replace `span`.
    pub(super) fn accepts(&self, span: Span, candidate: &str) -> bool {
        self.objection(self.trials.text, span, candidate).is_none()
    }

    /// Returns the message of the error that this text would get in place of `span`.
    pub(super) fn reason_against(&self, span: Span, candidate: &str) -> Option<String> {
        self.objection(self.trials.text, span, candidate).map(|error| error.message)
    }

    fn repair(&self, text: &str, span: Span, candidate: &str, repairs: usize) -> Option<String> {
        let Some(error) = self.objection(text, span, candidate) else {
            return Some(candidate.to_owned());
        };
        let repairs = repairs.checked_sub(1)?;
        let start = error.span.start.saturating_sub(span.start);
        let marked = Span { start, end: error.span.end.saturating_sub(span.start) };
        let (unknown, names) = match error.nearest_name() {
            Some(nearest)
                if is_string(marked.of(candidate)) && marked.of(candidate) != EXAMPLE_TEXT =>
            {
                (marked, vec![nearest])
            }
            _ => {
                let start = start + candidate.get(start..)?.find(EXAMPLE_TEXT)?;
                (Span { start, end: start + EXAMPLE_TEXT.len() }, error.known_names())
            }
        };
        names.iter().take(NAMES_TRIED_MAX).find_map(|name| {
            let named = replaced(candidate, unknown, &format!("\"{name}\""));
            self.repair(text, span, &named, repairs)
        })
    }

    /// Returns the error that speaks against a paste.
    fn objection(&self, text: &str, span: Span, candidate: &str) -> Option<Diagnostic> {
        let Trials { registry, messages, bytes_left, .. } = self.trials;
        bytes_left.set(bytes_left.get().checked_sub(text.len())?);

        let separator = if span.is_empty() { ", " } else { "" };
        let pasted = replaced(text, span, &format!("{candidate}{separator}"));
        let place = Span { end: span.start + candidate.len(), ..span };
        let mut errors = match SyntaxTree::parse(&pasted) {
            Ok(tree) => errors_without_help(registry, &pasted, &tree.root),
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

fn is_string(text: &str) -> bool {
    text.starts_with('"') && text.ends_with('"')
}

pub(super) fn replaced(text: &str, span: Span, new: &str) -> String {
    format!("{}{new}{}", &text[..span.start], &text[span.end..])
}
