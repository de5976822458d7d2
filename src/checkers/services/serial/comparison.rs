//! Compares the rows, effects and reads of two outcomes.
//!
//! ```text
//!   Outcome ──drop the ignored──▶ mask the generated ──▶ a multiset of items ──▶ Difference
//! ```
//!
//! A cache may lose any entry, so only an entry that the reference does not have is a difference.
//!
//! A model's call carries all fields of its handler, including those that only hold what it has read.
//! So only some fields of its effects count. A program chooses the fields of its calls, and all count.

mod masks;

use super::outcome::{Execution, Outcome, Role, Values, WrittenRow};
use crate::{
    base::{order::Order as _, symbol::Symbol, text::plural::plural},
    blueprint::{Blueprint, events::EventKind},
    checkers::prelude::*,
    sql::ColumnReference,
    vocabulary::sentences::describe_event,
};
use masks::{MASK, shown};
use std::collections::{BTreeMap, BTreeSet};

/// Django writes these tables on the side of many requests.
pub(crate) const IGNORED_BY_DEFAULT: [&str; 2] = ["django_session", "django_admin_log"];

/// The number of values that a description gives of a row, and the length of each.
const VALUES_SHOWN_MAX: usize = 4;
const VALUE_CHARS_MAX: usize = 40;

/// The rules by which the outcomes of one set of requests are compared.
pub(crate) struct Comparison<'a> {
    system: &'a Blueprint,
    references: Vec<ColumnReference>,
    /// Names such as `orders.id`.
    pub(crate) masked: BTreeSet<String>,
    /// Those of them whose values are no times, or differ even in their dates.
    undated: BTreeSet<String>,
    /// The names that are ignored besides those of the scenario.
    ignored: BTreeSet<String>,
    /// The entries of a cache whose keys are not generated, once some masks are known.
    stable_entries: Option<BTreeSet<&'static str>>,
}

/// One way in which an outcome differs from a reference.
pub(crate) struct Difference {
    /// The table, effect or handler.
    pub(super) source: &'static str,
    /// The differing columns or fields. It is empty if a whole item is extra or missing.
    pub(super) fields: Vec<String>,
    /// A clause, such as `accounts (id 1): balance is -20 instead of 40`.
    pub(crate) text: String,
    /// The events of the outcome that have led to it.
    pub(super) signals: Vec<Signal>,
}

/// A part of an outcome.
#[derive(Clone)]
struct Item<'o> {
    source: &'static str,
    kind: Kind,
    /// `None` for a deleted row.
    values: Option<Values>,
    /// The values of a row at the start.
    first: Option<Values>,
    /// The values without masks, to name it by.
    unmasked: &'o Values,
    signals: &'o [Signal],
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// A row that existed at the start, by its id.
    FirstRow(String),
    NewRow,
    Effect,
    Entry,
    /// What this request has answered.
    Read(u32),
}

impl Item<'_> {
    fn equals(&self, other: &Self) -> bool {
        (self.source, &self.kind, &self.values) == (other.source, &other.kind, &other.values)
    }
}

impl Difference {
    /// Returns the names by which `ignore` would hide it.
    pub(super) fn names(&self) -> Vec<String> {
        match self.fields.is_empty() {
            true => vec![self.source.to_owned()],
            false => self.fields.iter().map(|field| format!("{}.{field}", self.source)).collect(),
        }
    }
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(system: &'a Blueprint) -> Self {
        let schemas = system.tables.iter().filter_map(|database| database.schema.as_deref());
        let references = schemas.flat_map(crate::sql::Schema::column_references).collect();
        let ignored = IGNORED_BY_DEFAULT.map(str::to_owned).into_iter().collect();
        Self {
            system,
            references,
            masked: BTreeSet::new(),
            undated: BTreeSet::new(),
            ignored,
            stable_entries: None,
        }
    }

    /// Ignores the columns and fields that only one of two versions of a system has.
    pub(crate) fn ignore_unshared(&mut self, one: &Outcome, other: &Outcome) {
        let [one, other] = [one, other].map(|outcome| {
            let mut fields = BTreeMap::<&str, BTreeSet<String>>::new();
            for item in self.all_items(outcome) {
                fields.entry(item.source).or_default().extend(item.unmasked.keys().cloned());
            }
            fields
        });
        for (source, own) in &one {
            let unshared =
                other.get(source).into_iter().flat_map(|it| it.symmetric_difference(own));
            self.ignored.extend(unshared.map(|field| format!("{source}.{field}")));
        }
    }

    /// Returns the ways in which an outcome differs from a reference. A read counts only if both
    /// have it.
    pub(crate) fn differences(&self, outcome: &Outcome, reference: &Outcome) -> Vec<Difference> {
        let [mut all, mut all_expected] = [outcome, reference].map(|it| self.items(it));
        self.drop_scratch_fields(outcome, all.iter_mut().chain(&mut all_expected).collect());
        let count_in =
            |items: &[Item<'_>], item: &Item<'_>| items.iter().filter(|it| it.equals(item)).count();

        let mut missing = all_expected.clone();
        let mut extra = all.clone();
        extra.retain(|item| {
            let partner = missing.iter().position(|expected| expected.equals(item));
            partner.map(|index| missing.remove(index)).is_none()
        });

        let mut differences = Vec::new();
        for item in &extra {
            let is_repetition = 0 < count_in(&all_expected, item);
            let partner = (0..missing.len())
                .filter(|index| !is_repetition && self.may_pair(item, &missing[*index]))
                .min_by_key(|index| {
                    differing_fields(item.values.as_ref(), missing[*index].values.as_ref()).len()
                });
            let partner = partner.map(|index| missing.remove(index));
            differences.extend(match (&item.kind, partner) {
                (_, Some(expected)) => {
                    Some(self.changed(item, item.values.as_ref(), expected.values.as_ref()))
                }
                (Kind::FirstRow(_), None) => {
                    Some(self.changed(item, item.values.as_ref(), item.first.as_ref()))
                }
                (Kind::Read(_), None) => None,
                (_, None) => Some(Self::miscounted(item, &all, count_in(&all_expected, item))),
            });
        }
        for item in &missing {
            differences.extend(match item.kind {
                Kind::FirstRow(_) => {
                    let unchanged = self.changed(item, item.first.as_ref(), item.values.as_ref());
                    Some(Difference { signals: Vec::new(), ..unchanged })
                }
                Kind::Read(_) => None,
                Kind::Entry if 0 < outcome.lost_count() || !reference.is_original(item.source) => {
                    None
                }
                _ => Some(Self::miscounted(item, &all, count_in(&all_expected, item))),
            });
        }
        differences.dedup_by(|one, other| one.text == other.text);
        // A wrong value says more about its cause than a wrong number of rows does.
        differences.order_by_key(|difference| difference.fields.is_empty());
        differences
    }

    /// Returns whether a request has changed a row or had an effect that is not ignored.
    pub(super) fn has_changes(&self, outcome: &Outcome, request: u32) -> bool {
        outcome.changes.iter().any(|(own, source)| *own == request && !self.is_ignored(source))
    }

    /// Returns the fields of an execution's answer, as they are compared.
    pub(super) fn result(&self, outcome: &Outcome, execution: &Execution) -> Option<Values> {
        Some(self.comparable(outcome, execution.handler, &execution.end.as_ref()?.fields, None, 0))
    }

    /// Leaves a model's effects with their operation's `parameters`, and with the fields of requests
    /// that all effects of that name have. A timer that completes a request may lack some. Without
    /// `parameters`, the computed fields count like those of requests.
    fn drop_scratch_fields(&self, outcome: &Outcome, mut items: Vec<&mut Item<'_>>) {
        items.retain(|item| item.kind == Kind::Effect && !self.system.code.has_program());
        let requests = outcome.executions.iter().filter(|it| it.role == Role::Request);
        let sent: BTreeSet<&str> =
            requests.flat_map(|request| request.input.keys()).map(String::as_str).collect();
        let parameters_of = |item: &Item<'_>| {
            let operation = self.system.race.operation(item.source.into());
            operation.map(|operation| &operation.parameters[..])
        };
        let mut shared = BTreeMap::new();
        for item in &items {
            let fields = shared.entry(item.source).or_insert_with(|| {
                let mut fields = sent.clone();
                if parameters_of(item) == Some(&[]) {
                    for field in self.system.computed_fields() {
                        fields.insert(field.as_str());
                    }
                }
                fields
            });
            fields.retain(|field| item.unmasked.contains_key(*field));
        }

        for item in items {
            let parameters = parameters_of(item).unwrap_or_default();
            let counts = |field: &String| {
                shared[item.source].contains(field.as_str())
                    || parameters.iter().any(|it| it.as_str() == field)
            };
            item.values.iter_mut().for_each(|values| values.retain(|field, _| counts(field)));
        }
    }

    /// Returns whether two unequal items are versions of one row, effect or read.
    fn may_pair(&self, item: &Item<'_>, other: &Item<'_>) -> bool {
        let key = |item: &Item<'_>| -> Vec<Option<String>> {
            let value = |column: Symbol| item.values.as_ref()?.get(column.as_str()).cloned();
            self.key_columns(item.source).into_iter().map(value).collect()
        };
        (item.source, &item.kind) == (other.source, &other.kind)
            && (item.kind != Kind::NewRow || key(item) == key(other))
    }

    fn key_columns(&self, table: &str) -> Vec<Symbol> {
        for database in &self.system.tables {
            if let Some(keyed) = database.keyed.iter().find(|it| it.name.as_str() == table) {
                return vec![keyed.key];
            }
            let mut tables = database.schema.iter().flat_map(|schema| schema.tables());
            if let Some(found) = tables.find(|it| it.name.as_str() == table) {
                return found.primary_key().iter().map(|it| found.column_names()[*it]).collect();
            }
        }
        Vec::new()
    }

    fn changed(
        &self,
        item: &Item<'_>,
        found: Option<&Values>,
        expected: Option<&Values>,
    ) -> Difference {
        let fields = differing_fields(found, expected);
        let key = self.key_columns(item.source).into_iter();
        let key =
            key.filter_map(|column| Some((column, clipped(item.unmasked.get(column.as_str())?))));
        let subject = match item.kind {
            Kind::Read(request) => format!("the answer of request #{request}"),
            _ => describe_event(item.source, key),
        };
        let text = match (found, expected) {
            (None, _) => format!("{subject} is deleted instead of kept"),
            (_, None) => format!("{subject} is kept instead of deleted"),
            (Some(found), Some(expected)) => {
                let clause = |field: &String| {
                    let [found, expected] =
                        [found, expected].map(|values| match values.get(field) {
                            None => "NULL".to_owned(),
                            Some(value) => shown(value),
                        });
                    match found == expected {
                        true => format!("{field} has another value"),
                        false => format!("{field} is {found} instead of {expected}"),
                    }
                };
                let clauses: Vec<String> =
                    fields.iter().take(VALUES_SHOWN_MAX).map(clause).collect();
                format!("in {subject}, {}", clauses.join(" and "))
            }
        };
        Difference { source: item.source, fields, text, signals: item.signals.to_vec() }
    }

    /// Describes a row or an effect that the outcome, whose items are `all`, has too often or too seldom.
    fn miscounted(item: &Item<'_>, all: &[Item<'_>], expected: usize) -> Difference {
        let equal: Vec<&Item<'_>> = all.iter().filter(|it| it.equals(item)).collect();
        let values = item.values.iter().flatten().filter(|(_, value)| *value != MASK);
        let values = || {
            values.clone().filter(|(_, value)| !masks::is_time(value)).take(VALUES_SHOWN_MAX).map(
                |(name, value)| {
                    let arrow = if value.starts_with(MASK) { "→ " } else { "" };
                    (name, format!("{arrow}{}", shown(value)))
                },
            )
        };
        let source = item.source;
        let text = match item.kind {
            Kind::Effect => {
                let count = plural(equal.len(), "time");
                format!("{} occurs {count} instead of {expected}", describe_event(source, values()))
            }
            Kind::Entry if equal.is_empty() => {
                format!("{} is missing", describe_event(source, values()))
            }
            Kind::Entry => format!("{} remains", describe_event(source, values())),
            _ => {
                let rows = describe_event(&plural(equal.len(), "new row"), values());
                format!("{source} has {rows} instead of {expected}")
            }
        };
        let signals = equal.iter().flat_map(|it| it.signals).copied().collect();
        Difference { source, fields: Vec::new(), text, signals }
    }

    fn is_ignored(&self, name: &str) -> bool {
        let covers = |ignored: &String| {
            name.strip_prefix(ignored.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.system.race.settings.ignore.iter().chain(&self.ignored).any(covers)
    }

    /// Returns the items of an outcome, without the rows that have ended as they began.
    fn items<'o>(&self, outcome: &'o Outcome) -> Vec<Item<'o>> {
        let mut items = self.all_items(outcome);
        items.retain(|item| item.values != item.first);
        items
    }

    fn all_items<'o>(&self, outcome: &'o Outcome) -> Vec<Item<'o>> {
        let mut items = Vec::new();
        for (&(source, ref id), WrittenRow { first, last, writes }) in &outcome.rows {
            let Some(unmasked) = last.as_ref().or(first.as_ref()) else { continue };
            let kind = if first.is_some() { Kind::FirstRow(id.clone()) } else { Kind::NewRow };
            let [first, values] = [first, last].map(|values| {
                values.as_ref().map(|it| self.comparable(outcome, source, it, first.as_ref(), 0))
            });
            items.push(Item { source, kind, values, first, unmasked, signals: writes });
        }

        let effects =
            outcome.effects.iter().map(|it| (it.name, Kind::Effect, &it.values, &it.signal));
        let requests = outcome.executions.iter().filter(|it| it.role == Role::Request);
        let reads = requests.filter_map(|it| {
            let end = it.end.as_ref().filter(|end| end.answer.kind == EventKind::Succeeded)?;
            let has_result =
                self.system.is_pure_reader(it.handler) || self.system.runs_in_program(it.handler);
            has_result.then_some((it.handler, Kind::Read(it.request?), &end.fields, &end.signal))
        });
        // A crash leaves its locks and stale entries to their expiry.
        let entries = outcome.entries.values().flatten().filter(|entry| {
            outcome.lost_count() == 0
                && self.stable_entries.as_ref().is_none_or(|stable| stable.contains(entry.name))
        });
        let entries = entries.map(|it| (it.name, Kind::Entry, &it.values, &it.signal));
        for (source, kind, unmasked, signal) in effects.chain(reads).chain(entries) {
            let mut values = self.comparable(outcome, source, unmasked, None, 0);
            self.mark_stored(outcome, unmasked, &mut values);
            let values = Some(values);
            let signals = std::slice::from_ref(signal);
            items.push(Item { source, kind, values, first: None, unmasked, signals });
        }
        items.retain(|item| !self.is_ignored(item.source));
        items
    }

    /// Drops the ignored values, and masks the generated ones. `depth` counts the foreign keys that
    /// have led here.
    fn comparable(
        &self,
        outcome: &Outcome,
        source: &str,
        values: &Values,
        first: Option<&Values>,
        depth: u32,
    ) -> Values {
        let mut comparable = Values::new();
        for (field, value) in values {
            let name = format!("{source}.{field}");
            if self.is_ignored(&name) {
                continue;
            }
            let is_kept =
                !self.masked.contains(&name) || first.and_then(|it| it.get(field)) == Some(value);
            let value = if is_kept {
                value.clone()
            } else {
                self.mask(outcome, source, field, value, depth)
            };
            comparable.insert(field.clone(), value);
        }
        comparable
    }
}

/// Lists the fields in which two items differ. It is empty if one is a deleted row.
fn differing_fields(one: Option<&Values>, other: Option<&Values>) -> Vec<String> {
    let (Some(one), Some(other)) = (one, other) else { return Vec::new() };
    let fields: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
    fields.into_iter().filter(|field| one.get(*field) != other.get(*field)).cloned().collect()
}

fn clipped(value: &str) -> String {
    let value = value.replace(['\n', '\r'], " ");
    match value.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &value[..end]),
        None => value,
    }
}
