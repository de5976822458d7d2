//! Finds the generated values of an outcome, and replaces each by what still counts of it.
//!
//! ```text
//!   a foreign key ──▶ the contents of its row       a time ──▶ its date, if that is not generated too
//!   a part of an answer or an effect ──▶ whether it has a token that a row stores
//! ```
//!
//! A value is masked by experiment, and never by its type: a column is generated if it differs
//! between two serial runs of the same requests that have other seeds, times and sequence values.
//! So a lost `due = due + 7 days` shows, while ids, tokens and the current time do not.
//!
//! A masked value counts in full if it is NULL, or if its row had it at the start.

use super::{Comparison, Execution, Outcome, Role, Values, clipped};
use crate::{
    base::{digest::hash_text, order::Order as _},
    vocabulary::sentences::describe_event,
};
use std::collections::BTreeMap;

/// Stands for a generated value. A description may follow it, and then a digest.
pub(super) const MASK: &str = "…";
const BEFORE_DIGEST: char = '\0';
const TIME_MASK: &str = "…a time on ";
const STORED_MASK: &str = "…a stored value";

/// A shorter generated value, such as an id, may occur in a text by chance.
const TOKEN_CHARS_MIN: usize = 6;
/// The number of foreign keys that are followed from one row. It ends a cycle.
const REFERENCE_DEPTH_MAX: u32 = 3;

/// Describes a value that may be masked.
pub(super) fn shown(value: &str) -> String {
    match value.strip_prefix(MASK) {
        None => clipped(value),
        Some("") => "a generated value".to_owned(),
        Some(rest) => rest.split(BEFORE_DIGEST).next().unwrap_or(rest).to_owned(),
    }
}

pub(super) fn is_time(masked: &str) -> bool {
    masked.starts_with(TIME_MASK)
}

/// A run starts at midnight and lasts minutes, so no schedule moves a time to another day.
fn date_of(value: &str) -> Option<&str> {
    const SHAPE: &str = "0000-00-00";
    let date = value.trim_start_matches('"').get(..SHAPE.len())?;
    let shape = date.chars().map(|letter| if letter.is_ascii_digit() { '0' } else { letter });
    shape.eq(SHAPE.chars()).then_some(date)
}

impl Comparison<'_> {
    /// Masks the values that differ between a serial run and its shifted repetition.
    pub(crate) fn learn_masks(&mut self, run: &Outcome, shifted: &Outcome) {
        // A request that names a generated id takes another path, and then everything differs.
        let [answers, shifted_answers] = [run, shifted].map(|outcome| {
            let requests = outcome.executions.iter().filter(|it| it.role == Role::Request);
            requests.map(Execution::answer).collect::<Vec<_>>()
        });
        if answers != shifted_answers {
            return;
        }

        let stable = run.entries.keys().filter(|key| shifted.entries.contains_key(*key));
        self.stable_entries.get_or_insert_default().extend(stable);

        let masked = std::mem::take(&mut self.masked);
        let [one, other] = [run, shifted].map(|outcome| {
            let mut counts = BTreeMap::<&str, usize>::new();
            let mut values = BTreeMap::<(&str, String), Vec<String>>::new();
            for item in self.all_items(outcome) {
                *counts.entry(item.source).or_default() += item.signals.len();
                for (field, value) in item.values.into_iter().flatten() {
                    values.entry((item.source, field)).or_default().push(value);
                }
            }
            values.values_mut().for_each(|column| column.order());
            (counts, values)
        });
        self.masked = masked;

        for key @ (source, field) in one.1.keys().chain(other.1.keys()) {
            // With other numbers of writes, any column would differ.
            if one.0.get(source) == other.0.get(source) && one.1.get(key) != other.1.get(key) {
                let name = format!("{source}.{field}");
                let [dates, shifted_dates] = [&one.1, &other.1].map(|columns| {
                    columns.get(key)?.iter().map(|it| date_of(it)).collect::<Option<Vec<_>>>()
                });
                if dates.is_none() || dates != shifted_dates {
                    self.undated.insert(name.clone());
                }
                self.masked.insert(name);
            }
        }
    }

    pub(super) fn mask(
        &self,
        outcome: &Outcome,
        table: &str,
        column: &str,
        value: &String,
        depth: u32,
    ) -> String {
        let mut references = self.references.iter().filter(|_| depth < REFERENCE_DEPTH_MAX);
        let Some(reference) =
            references.find(|it| (it.table.as_str(), it.column.as_str()) == (table, column))
        else {
            let date =
                date_of(value).filter(|_| !self.undated.contains(&format!("{table}.{column}")));
            return date.map_or_else(|| MASK.to_owned(), |date| format!("{TIME_MASK}{date}"));
        };

        let parent = reference.parent.as_str();
        let rows =
            outcome.rows.iter().filter(|((table, _), row)| *table == parent && row.first.is_none());
        let mut new_rows = rows.filter_map(|(_, row)| row.last.as_ref());
        let Some(row) =
            new_rows.find(|row| row.get(reference.parent_column.as_str()) == Some(value))
        else {
            return value.clone();
        };

        let contents = self.comparable(outcome, parent, row, None, depth + 1);
        let plain = contents.iter().filter(|(_, value)| !value.starts_with(MASK));
        let row = describe_event("a new row", plain.take(1).map(|(name, it)| (name, clipped(it))));
        format!("{MASK}{row}{BEFORE_DIGEST}{:x}", hash_text(&format!("{contents:?}")))
    }

    /// Marks the masked values of a program's answer or effect that contain a row's generated token.
    pub(super) fn mark_stored(&self, outcome: &Outcome, unmasked: &Values, values: &mut Values) {
        let is_stored = |text: &str| {
            outcome.rows.iter().any(|((table, _), row)| {
                row.last.iter().flatten().any(|(column, token)| {
                    TOKEN_CHARS_MIN <= token.len()
                        && text.contains(token.trim_matches('"'))
                        && self.undated.contains(&format!("{table}.{column}"))
                })
            })
        };
        for (field, value) in values.iter_mut().filter(|(_, value)| *value == MASK) {
            if self.system.code.has_program() && is_stored(&unmasked[field]) {
                STORED_MASK.clone_into(value);
            }
        }
    }
}
