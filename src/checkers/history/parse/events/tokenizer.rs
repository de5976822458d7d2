//! Converts string values to lists: of the appended strings if they are prefix-free, and otherwise
//! of characters.
//!
//! ```text
//!   append "ab" · append "c" · read "abcab"  ──▶  ["ab","c","ab"]     prefix-free
//!   append "a" · append "ab" · read "aab"    ──▶  ["a","a","b"]       not prefix-free
//! ```
//!
//! A prefix-free set splits a string in at most one way, so two strings are equal exactly when
//! their token lists are. Token lists are shorter and identify the individual appends.

use crate::checkers::logs::history::{EventKind, EventLog};
use crate::{base::table::Set, checkers::logs::records::RawValue};
use std::borrow::Cow;

/// The sorted strings that were appended or written. Empty if they cannot tokenize every value
/// unambiguously.
#[derive(Clone, Debug, Default)]
pub(super) struct StringTokenizer(Vec<String>);

impl StringTokenizer {
    /// Collects the tokens of a history with string values.
    pub(super) fn from_history(log: &EventLog) -> Self {
        let mut written = Set::new();
        let mut observed = Set::new();
        for event in log.events() {
            let is_invocation = event.kind == EventKind::Invoke;
            let is_read = log.invocation(&event).function == "read";
            let value = match (is_invocation, is_read) {
                (true, false) => event.value,
                (false, true) => event.returned(),
                _ => continue,
            };
            let value = match value.parse().ok() {
                Some(RawValue::Text(value)) => value.into_owned(),
                Some(RawValue::List(parts)) => match parts.last().and_then(RawValue::as_text) {
                    Some(value) => value.to_owned(),
                    None => continue,
                },
                _ => continue,
            };
            if is_invocation {
                written.insert(value)
            } else {
                observed.insert(value)
            };
        }
        written.remove("");
        let tokens: Vec<String> = written.into_iter().collect();
        let has_prefix_pair = tokens.windows(2).any(|two| two[1].starts_with(&two[0]));
        let tokens = Self(if has_prefix_pair { Vec::new() } else { tokens });
        let covers_all_reads = observed.iter().all(|observed| tokens.tokenize(observed).is_some());
        if covers_all_reads { tokens } else { Self::default() }
    }

    /// Splits a string into tokens, falling back to characters.
    pub(super) fn split<'t>(&self, text: &'t str) -> Vec<RawValue<'t>> {
        let characters = || {
            let offsets = text.char_indices();
            offsets.map(|(at, character)| &text[at..at + character.len_utf8()]).collect()
        };
        let parts = self.tokenize(text).unwrap_or_else(characters);
        parts.into_iter().map(|part| RawValue::Text(Cow::Borrowed(part))).collect()
    }

    /// Splits a string into known tokens, if possible.
    fn tokenize<'t>(&self, text: &'t str) -> Option<Vec<&'t str>> {
        let mut rest = text;
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let next = self.0.partition_point(|token| token.as_str() <= rest).checked_sub(1)?;
            let length = self.0[next].len();
            if !rest.starts_with(&self.0[next]) {
                return None;
            }
            parts.push(&rest[..length]);
            rest = &rest[length..];
        }
        Some(parts)
    }
}
