//! Describes the ways in which an outcome differs from a reference.
//!
//! ```text
//!   in accounts (id 1), balance is -20 instead of 40                   a clause of a witness
//!   accounts.balance (id 1) · is -20 · is 40                           the parts of a headline
//! ```

use super::{
    Comparison, Item, Kind,
    value::{Compared, Value, clipped},
};
use crate::{
    base::{order::Order as _, text::plural::plural},
    checkers::{
        prelude::*,
        serial::{
            Damage,
            outcome::{Outcome, WrittenRow},
        },
    },
    vocabulary::{
        blueprint::schedule::{row_count, row_deletions},
        sentences::describe_event,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The number of values that a description gives of a row.
const VALUES_SHOWN_MAX: usize = 4;

/// One way in which an outcome differs from a reference.
pub(crate) struct Difference {
    /// The table, effect or handler.
    pub(in super::super) source: &'static str,
    pub(super) kind: Kind,
    /// The differing columns or fields. It is empty if a whole item is extra or missing.
    pub(in super::super) fields: Vec<String>,
    /// Whether all of these are foreign keys, which name a new row in both outcomes.
    pub(super) is_of_references: bool,
    /// Whether the outcome has a whole item too often.
    pub(in super::super) is_surplus: bool,
    /// A clause, such as `in accounts (id 1), balance is -20 instead of 40`.
    pub(crate) text: String,
    /// One for each of the first few fields, or else one for the whole item.
    pub(in super::super) contrasts: Vec<Contrast>,
    /// The events of the outcome that have led to it.
    pub(in super::super) signals: Vec<Signal>,
}

/// What is true of a subject in the outcome, and what in the reference.
#[derive(Clone, Debug)]
pub(in super::super) struct Contrast {
    pub(in super::super) subject: String,
    /// Predicates, such as `is 1`.
    pub(in super::super) found: String,
    pub(in super::super) expected: String,
}

impl Contrast {
    fn new(subject: String, verb: &str, found: &str, expected: &str) -> Self {
        Self { subject, found: format!("{verb} {found}"), expected: format!("{verb} {expected}") }
    }

    /// `baseline` names the reference, as in `one at a time`.
    pub(in super::super) fn sentence(&self, baseline: &str) -> String {
        let Self { subject, found, expected } = self;
        match found == expected {
            true => format!("{subject} has another value than {baseline}"),
            false => format!("{subject} {found}, but {baseline} it {expected}"),
        }
    }
}

impl Difference {
    /// Lists its columns or fields, or else its table or effect.
    pub(in super::super) fn names(&self) -> Vec<String> {
        match self.fields.is_empty() {
            true => vec![self.source.to_owned()],
            false => self.fields.iter().map(|field| format!("{}.{field}", self.source)).collect(),
        }
    }

    /// Lists the entries of `ignore` that would hide it. The name of a table would hide its columns too.
    pub(in super::super) fn ignore_entries(&self) -> Vec<String> {
        self.entry_for_whole_row().map_or_else(|| self.names(), |entry| vec![entry])
    }

    /// Returns the entry of `ignore` for a whole row that is extra or missing.
    pub(super) fn entry_for_whole_row(&self) -> Option<String> {
        match self.kind {
            Kind::NewRow if self.fields.is_empty() => Some(row_count(self.source)),
            Kind::FirstRow(_) if self.fields.is_empty() => Some(row_deletions(self.source)),
            _ => None,
        }
    }

    pub(in super::super) const fn damage(&self) -> Damage {
        match self.kind {
            Kind::FirstRow(_) | Kind::NewRow | Kind::Effect => Damage::Data,
            Kind::Entry => Damage::Keys,
            Kind::Answer(_) => Damage::Answer,
        }
    }

    pub(in super::super) fn is_of_answer(&self) -> bool {
        self.request().is_some()
    }

    /// Returns the request whose answer differs, if that is the difference.
    pub(in super::super) fn request(&self) -> Option<u32> {
        if let Kind::Answer(request) = self.kind { Some(request) } else { None }
    }

    pub(in super::super) fn is_of_effect(&self) -> bool {
        self.kind == Kind::Effect
    }

    /// Returns the row that differs, if the outcome has written it.
    pub(in super::super) fn row_in<'o>(&self, outcome: &'o Outcome) -> Option<&'o WrittenRow> {
        let last_write = self.signals.last()?;
        let rows = outcome.rows.iter().filter(|((table, _), _)| *table == self.source);
        let mut found = rows.filter(|((_, id), row)| match &self.kind {
            Kind::FirstRow(own) => own == id,
            _ => row.writes.iter().any(|write| write.signal == *last_write),
        });
        found.next().map(|(_, row)| row)
    }
}

/// Lists the fields in which two items differ. It is empty if one is a deleted row.
pub(super) fn differing_fields(one: Option<&Compared>, other: Option<&Compared>) -> Vec<String> {
    let (Some(one), Some(other)) = (one, other) else { return Vec::new() };
    let fields: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
    fields.into_iter().filter(|field| one.get(*field) != other.get(*field)).cloned().collect()
}

fn are_references(fields: &[String], values: Option<&Compared>) -> bool {
    values
        .is_some_and(|values| fields.iter().all(|it| matches!(values.get(it), Some(Value::Row(_)))))
}

fn shown(values: &Compared, field: &str) -> String {
    values.get(field).map_or_else(|| absence(values, field).to_owned(), Value::to_string)
}

/// Describes a field without a value. A JSON value has one only for each leaf.
pub(in super::super) fn absence<T>(values: &BTreeMap<String, T>, field: &str) -> &'static str {
    let is_below = |name: &String| name.strip_prefix(field).is_some_and(|it| it.starts_with('.'));
    if values.keys().any(is_below) {
        "not empty"
    } else if field.contains('.') {
        "missing"
    } else {
        "NULL"
    }
}

impl Comparison<'_> {
    /// Names an item by its key, as in `accounts (id 1)`. `name` is its table or its column.
    fn subject(&self, item: &Item<'_>, name: &str) -> String {
        let values = item.part.values();
        let columns = self.key_columns(item.part.source).into_iter();
        let key = columns.filter_map(|it| Some((it, clipped(values?.get(it.as_str())?))));
        describe_event(name, key)
    }

    /// Describes an item that has other values than its partner in the reference.
    pub(super) fn changed(
        &self,
        item: &Item<'_>,
        found: Option<&Compared>,
        expected: Option<&Compared>,
    ) -> Difference {
        let source = item.part.source;
        let mut fields = differing_fields(found, expected);
        // A column such as `updated_at` only follows the one that matters.
        fields.order_by_key(|field| self.is_masked(source, field));
        let subject = match item.part.kind {
            Kind::Answer(request) => format!("the answer of request #{request}"),
            _ => self.subject(item, source),
        };

        let mut clauses = Vec::new();
        let mut contrasts = Vec::new();
        let text = if let (Some(found), Some(expected)) = (found, expected) {
            for field in fields.iter().take(VALUES_SHOWN_MAX) {
                let (found, expected) = (shown(found, field), shown(expected, field));
                clauses.push(match found == expected {
                    true => format!("{field} has another value"),
                    false => format!("{field} is {found} instead of {expected}"),
                });
                let subject = match item.part.kind {
                    Kind::Answer(_) => format!("{field} in {subject}"),
                    _ => self.subject(item, &format!("{source}.{field}")),
                };
                contrasts.push(Contrast::new(subject, "is", &found, &expected));
            }
            assert!(!contrasts.is_empty(), "two unequal items differ in a field");
            format!("in {subject}, {}", clauses.join(" and "))
        } else {
            let (found, expected) =
                if found.is_none() { ("deleted", "kept") } else { ("kept", "deleted") };
            contrasts.push(Contrast::new(subject.clone(), "is", found, expected));
            format!("{subject} is {found} instead of {expected}")
        };

        let kind = item.part.kind.clone();
        let signals = item.part.signals.clone();
        let is_of_references = are_references(&fields, found) && are_references(&fields, expected);
        Difference {
            source,
            kind,
            fields,
            is_of_references,
            is_surplus: false,
            text,
            contrasts,
            signals,
        }
    }

    /// Describes a row or an effect that the outcome, whose items are `all`, has too often or too seldom.
    pub(super) fn miscounted(
        &self,
        item: &Item<'_>,
        all: &[Item<'_>],
        expected: usize,
    ) -> Difference {
        let equal: Vec<&Item<'_>> = all.iter().filter(|it| it.equals(item)).collect();
        let count = equal.len();
        let source = item.part.source;
        let described = |name: &str| describe_event(name, self.telling_values(item).into_iter());

        let (text, contrast) = match item.part.kind {
            Kind::Effect => {
                let subject = described(source);
                let times = plural(count, "time");
                let text = format!("{subject} occurs {times} instead of {expected}");
                (text, Contrast::new(subject, "occurs", &times, &plural(expected, "time")))
            }
            Kind::Entry if equal.is_empty() => {
                let subject = described(source);
                (format!("{subject} is missing"), Contrast::new(subject, "is", "missing", "stored"))
            }
            Kind::Entry => {
                let subject = described(source);
                (format!("{subject} remains"), Contrast::new(subject, "is", "stored", "not"))
            }
            _ => {
                let rows = described(&plural(count, "new row"));
                let text = format!("{source} has {rows} instead of {expected}");
                let serial =
                    if expected == 0 { "no such row".to_owned() } else { expected.to_string() };
                (text, Contrast::new(source.to_owned(), "has", &rows, &serial))
            }
        };
        Difference {
            source,
            kind: item.part.kind.clone(),
            fields: Vec::new(),
            is_of_references: false,
            is_surplus: expected < count,
            text,
            contrasts: vec![contrast],
            signals: equal.iter().flat_map(|it| &it.part.signals).copied().collect(),
        }
    }

    /// Returns a few values that identify an item, those of its key first.
    fn telling_values<'i>(&self, item: &'i Item<'_>) -> Vec<(&'i String, String)> {
        let key = self.key_columns(item.part.source);
        let mut values: Vec<_> = item.values.iter().flatten().collect();
        values.retain(|(_, value)| value.is_telling());
        values.order_by_key(|(name, _)| key.iter().all(|column| column.as_str() != *name));

        let describe = |(name, value): (&'i String, &Value)| match value {
            Value::Row(_) => (name, format!("→ {value}")),
            _ => (name, value.to_string()),
        };
        values.into_iter().take(VALUES_SHOWN_MAX).map(describe).collect()
    }
}
