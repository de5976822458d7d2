//! Compares the rows, effects and answers of two outcomes.
//!
//! ```text
//!   Outcome ──drop the ignored──▶ parts ──mask the generated──▶ a multiset of items ──▶ Difference
//! ```
//!
//! A cache may lose any entry, so a copy that is missing is no difference.
//!
//! A model's call carries all fields of its handler, including those that only hold what it has read.
//! So only some fields of its effects count. A program chooses the fields of its calls, and all count.

mod difference;
mod masks;
mod value;

pub(super) use difference::{Contrast, Difference, absence};
pub(super) use value::{Template, clipped, parse_time};

use super::outcome::{Execution, Outcome, Role, Values, WrittenRow};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    checkers::prelude::*,
    sql::ColumnReference,
    vocabulary::blueprint::{
        Blueprint,
        events::EventKind,
        schedule::{row_count, row_deletions},
    },
};
use difference::differing_fields;
use masks::Mask;
use std::collections::{BTreeMap, BTreeSet};
use value::Compared;

/// Django writes these tables on the side of many requests.
pub(crate) const IGNORED_BY_DEFAULT: [&str; 2] = ["django_session", "django_admin_log"];

/// The rules by which the outcomes of one set of requests are compared.
pub(crate) struct Comparison<'a> {
    system: &'a Blueprint,
    references: Vec<ColumnReference>,
    /// By names such as `orders.id`.
    masks: BTreeMap<String, Mask>,
    /// The names that are ignored besides those of the scenario.
    ignored: BTreeSet<String>,
    /// The entries of a cache whose keys are not generated, once some masks are known.
    stable_entries: Option<BTreeSet<&'static str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// A row that existed at the start, by its id.
    FirstRow(String),
    NewRow,
    Effect,
    Entry,
    /// What this request has answered.
    Answer(u32),
}

/// A row, an effect, an entry or an answer of an outcome.
#[derive(Clone)]
struct Part<'o> {
    source: &'static str,
    kind: Kind,
    /// The values of a row at the start.
    first: Option<&'o Values>,
    /// `None` for a deleted row.
    last: Option<&'o Values>,
    row: Option<&'o WrittenRow>,
    /// Never empty.
    signals: Vec<Signal>,
}

/// A part, with its values as they are compared.
#[derive(Clone)]
struct Item<'o> {
    part: Part<'o>,
    first: Option<Compared>,
    values: Option<Compared>,
}

impl<'o> Part<'o> {
    fn of_row(source: &'static str, id: &str, row: &'o WrittenRow) -> Self {
        Self {
            source,
            kind: if row.first.is_some() { Kind::FirstRow(id.to_owned()) } else { Kind::NewRow },
            first: row.first.as_ref(),
            last: row.last(),
            row: Some(row),
            signals: row.writes.iter().map(|write| write.signal).collect(),
        }
    }

    fn of_event(source: &'static str, kind: Kind, values: &'o Values, signal: Signal) -> Self {
        Self { source, kind, first: None, last: Some(values), row: None, signals: vec![signal] }
    }

    /// Returns the values to name it by. A row that was inserted and deleted has none.
    fn values(&self) -> Option<&'o Values> {
        self.last.or(self.first)
    }

    /// Returns the time at which a field got its last value.
    fn written_at(&self, field: &str) -> Time {
        let change = self.row.and_then(|row| row.changes_of(field).last());
        change.map_or(self.signals[0].at, |write| write.signal.at)
    }
}

impl Item<'_> {
    fn is_version_of(&self, other: &Self) -> bool {
        self.part.source == other.part.source && self.part.kind == other.part.kind
    }

    fn equals(&self, other: &Self) -> bool {
        self.is_version_of(other) && self.values == other.values
    }

    fn count_in(&self, items: &[Self]) -> usize {
        items.iter().filter(|item| item.equals(self)).count()
    }
}

/// Removes the first item that equals this one. Returns whether there was one.
fn remove_equal<'o>(items: &mut Vec<Item<'o>>, item: &Item<'o>) -> bool {
    let index = items.iter().position(|other| other.equals(item));
    index.map(|index| items.remove(index)).is_some()
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(system: &'a Blueprint) -> Self {
        let schemas = system.tables.iter().filter_map(|database| database.schema.as_deref());
        let references = schemas.flat_map(crate::sql::Schema::column_references).collect();
        let ignored = IGNORED_BY_DEFAULT.map(str::to_owned).into_iter().collect();
        Self { system, references, masks: BTreeMap::new(), ignored, stable_entries: None }
    }

    /// Ignores the columns and fields that only one of two versions of a system has.
    pub(crate) fn ignore_unshared(&mut self, one: &Outcome, other: &Outcome) {
        let (one, other) = (self.fields_by_source(one), self.fields_by_source(other));
        for (source, own) in &one {
            let unshared =
                other.get(source).into_iter().flat_map(|it| it.symmetric_difference(own));
            self.ignored.extend(unshared.map(|field| format!("{source}.{field}")));
        }
    }

    fn fields_by_source(&self, outcome: &Outcome) -> BTreeMap<&'static str, BTreeSet<String>> {
        let mut fields = BTreeMap::<&str, BTreeSet<String>>::new();
        for part in self.parts(outcome) {
            let names = part.values().into_iter().flat_map(Values::keys);
            fields.entry(part.source).or_default().extend(names.cloned());
        }
        fields
    }

    /// Returns the ways in which an outcome differs from a reference, the most telling first. An
    /// answer counts only if both have it.
    pub(crate) fn differences(&self, outcome: &Outcome, reference: &Outcome) -> Vec<Difference> {
        let mut all = self.items(outcome);
        let mut all_expected = self.items(reference);
        self.drop_scratch_fields(outcome, all.iter_mut().chain(&mut all_expected).collect());

        let mut missing = all_expected.clone();
        let mut extra = all.clone();
        extra.retain(|item| !remove_equal(&mut missing, item));
        extra.retain(|item| !is_dropped_copy(item, outcome, reference));
        missing.retain(|item| !may_be_missing(item, outcome, reference));

        let mut differences = Vec::new();
        for item in &extra {
            let found = item.values.as_ref();
            let partner = self.closest(item, &missing).map(|index| missing.remove(index));
            let partner = partner.or_else(|| replaced_entry(item, &all_expected));
            match (&item.part.kind, partner) {
                (_, Some(expected)) => {
                    differences.push(self.changed(item, found, expected.values.as_ref()));
                }
                (Kind::FirstRow(_), None) => {
                    differences.push(self.changed(item, found, item.first.as_ref()));
                }
                (Kind::Answer(_), None) => {}
                (_, None) => {
                    differences.push(self.miscounted(item, &all, item.count_in(&all_expected)));
                }
            }
        }
        for item in &missing {
            match item.part.kind {
                Kind::FirstRow(_) => {
                    let unchanged = self.changed(item, item.first.as_ref(), item.values.as_ref());
                    differences.push(Difference { signals: Vec::new(), ..unchanged });
                }
                Kind::Answer(_) => {}
                _ => differences.push(self.miscounted(item, &all, item.count_in(&all_expected))),
            }
        }

        differences.dedup_by(|one, other| one.text == other.text);
        let ignored = &self.system.race.settings.ignore;
        differences.retain(|it| it.entry_for_whole_row().is_none_or(|it| !ignored.contains(&it)));
        self.drop_inherited(&mut differences);
        // A wrong value says more about its cause than a wrong number of rows does.
        differences.order_by_key(|it| (it.damage(), it.fields.is_empty()));
        differences
    }

    /// A foreign key is compared by the contents of its new row, so it repeats that row's difference.
    fn drop_inherited(&self, differences: &mut Vec<Difference>) {
        let own = differences.iter().filter(|it| !it.is_of_references && !it.fields.is_empty());
        let changed: BTreeSet<&str> = own.map(|it| it.source).collect();
        differences.retain(|difference| {
            let mut references =
                difference.fields.iter().map(|it| self.reference_of(difference.source, it));
            !difference.is_of_references
                || references.any(|it| it.is_none_or(|it| !changed.contains(it.parent.as_str())))
        });
    }

    /// Returns the index of the candidate that is most likely another version of an item.
    fn closest(&self, item: &Item<'_>, candidates: &[Item<'_>]) -> Option<usize> {
        let pairs = candidates.iter().enumerate().filter(|(_, other)| self.may_pair(item, other));
        let closest = pairs.min_by_key(|(_, other)| {
            differing_fields(item.values.as_ref(), other.values.as_ref()).len()
        });
        closest.map(|(index, _)| index)
    }

    /// Returns whether two unequal items are versions of one row, effect or answer.
    fn may_pair<'o>(&self, item: &Item<'o>, other: &Item<'o>) -> bool {
        let agrees = |column: &Symbol| {
            let own = item.values.as_ref().and_then(|values| values.get(column.as_str()));
            own == other.values.as_ref().and_then(|values| values.get(column.as_str()))
        };
        item.is_version_of(other)
            && (item.part.kind != Kind::NewRow
                || self.key_columns(item.part.source).iter().all(agrees))
    }

    /// Returns whether a request has changed a row or had an effect that is not ignored.
    pub(super) fn has_changes(&self, outcome: &Outcome, request: u32) -> bool {
        outcome.changes_of(request).any(|source| !self.is_ignored(source))
    }

    /// Returns the fields of an execution's answer, as they are compared.
    pub(super) fn result(&self, outcome: &Outcome, execution: &Execution) -> Option<Compared> {
        let end = execution.end.as_ref()?;
        let kind = Kind::Answer(execution.request?);
        let part = Part::of_event(execution.handler, kind, &end.fields, end.signal);
        Some(self.compared(outcome, &part, &end.fields))
    }

    /// Leaves a model's effects with their operation's `parameters`, and with the fields of requests
    /// that all effects of that name have. A timer that completes a request may lack some. Without
    /// `parameters`, the computed fields count like those of requests.
    fn drop_scratch_fields(&self, outcome: &Outcome, mut items: Vec<&mut Item<'_>>) {
        items.retain(|item| item.part.kind == Kind::Effect && !self.system.code.has_program());
        let requests = outcome.executions.iter().filter(|it| it.role == Role::Request);
        let sent: BTreeSet<&str> =
            requests.flat_map(|request| request.input.keys()).map(String::as_str).collect();

        let mut shared = BTreeMap::new();
        for Item { part, .. } in items.iter().map(|item| &**item) {
            let fields = shared.entry(part.source).or_insert_with(|| {
                let mut fields = sent.clone();
                if self.parameters_of(part.source) == Some(&[]) {
                    fields.extend(self.system.computed_fields().iter().map(|it| it.as_str()));
                }
                fields
            });
            fields.retain(|field| part.last.is_some_and(|values| values.contains_key(*field)));
        }

        for item in items {
            let parameters = self.parameters_of(item.part.source).unwrap_or_default();
            let shared = &shared[item.part.source];
            if let Some(values) = &mut item.values {
                values.retain(|field, _| {
                    shared.contains(field.as_str())
                        || parameters.iter().any(|parameter| parameter.as_str() == field)
                });
            }
        }
    }

    fn parameters_of(&self, effect: &str) -> Option<&'a [Symbol]> {
        self.system.race.operation(effect.into()).map(|operation| &operation.parameters[..])
    }

    pub(super) fn key_columns(&self, table: &str) -> Vec<Symbol> {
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

    /// Returns whether some of these columns are a unique key of a table.
    pub(super) fn has_unique_key(&self, table: &str, includes: &dyn Fn(Symbol) -> bool) -> bool {
        let schemas = self.system.tables.iter().filter_map(|database| database.schema.as_deref());
        let mut tables = schemas.flat_map(crate::sql::Schema::tables);
        tables.any(|it| it.name.as_str() == table && it.has_unique_key(includes))
    }

    /// Returns whether a table may have more or fewer rows.
    pub(super) fn ignores_count(&self, table: &str) -> bool {
        let ignored = &self.system.race.settings.ignore;
        ignored.contains(&row_count(table)) || ignored.contains(&row_deletions(table))
    }

    /// Returns whether the user has excluded anything from the comparison.
    pub(super) fn has_exclusions(&self) -> bool {
        !self.system.race.settings.ignore.is_empty()
    }

    pub(super) fn is_ignored(&self, name: &str) -> bool {
        let covers = |ignored: &String| {
            name.strip_prefix(ignored.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.system.race.settings.ignore.iter().chain(&self.ignored).any(covers)
    }

    /// Returns the items of an outcome, without the rows that have ended as they began.
    fn items<'o>(&self, outcome: &'o Outcome) -> Vec<Item<'o>> {
        let mut items = Vec::new();
        for part in self.parts(outcome) {
            let first = part.first.map(|values| self.compared(outcome, &part, values));
            let values = part.last.map(|values| self.compared(outcome, &part, values));
            if values != first {
                items.push(Item { part, first, values });
            }
        }
        items
    }

    /// Returns the parts of an outcome that are not ignored.
    fn parts<'o>(&self, outcome: &'o Outcome) -> Vec<Part<'o>> {
        let rows = outcome.rows.iter().map(|((table, id), row)| Part::of_row(table, id, row));
        let mut parts: Vec<Part<'o>> = rows.filter(|row| row.values().is_some()).collect();

        for effect in &outcome.effects {
            parts.push(Part::of_event(effect.name, Kind::Effect, &effect.values, effect.signal));
        }

        for execution in outcome.executions.iter().filter(|it| it.role == Role::Request) {
            let handler = execution.handler;
            if let (Some(end), Some(request)) = (&execution.end, execution.request)
                && end.answer.kind == EventKind::Succeeded
                && (self.system.is_pure_reader(handler) || self.system.runs_in_program(handler))
            {
                parts.push(Part::of_event(handler, Kind::Answer(request), &end.fields, end.signal));
            }
        }

        // A crash leaves its locks and stale entries to their expiry.
        let entries = outcome.entries.values().flatten().filter(|_| outcome.lost_count() == 0);
        for write in entries.map(|entry| &entry.write) {
            if self.stable_entries.as_ref().is_none_or(|stable| stable.contains(write.name)) {
                parts.push(Part::of_event(write.name, Kind::Entry, &write.values, write.signal));
            }
        }

        parts.retain(|part| !self.is_ignored(part.source));
        parts
    }
}

/// Returns whether an item of the outcome only says that a key is gone, of which the reference has a copy.
fn is_dropped_copy(item: &Item<'_>, outcome: &Outcome, reference: &Outcome) -> bool {
    let name = item.part.source;
    item.part.kind == Kind::Entry
        && outcome.entry(name).is_some_and(|entry| entry.is_removed)
        && reference.entry(name).is_some_and(|entry| reference.is_copy(entry))
}

/// Returns whether an item of the reference is an entry that the outcome need not have.
fn may_be_missing(item: &Item<'_>, outcome: &Outcome, reference: &Outcome) -> bool {
    let name = item.part.source;
    let Some(entry) = reference.entry(name).filter(|_| item.part.kind == Kind::Entry) else {
        return false;
    };
    let is_as_at_start = entry.is_unchanged && outcome.entry(name).is_none();
    0 < outcome.lost_count() || reference.is_copy(entry) || is_as_at_start
}

/// A copy may be missing, but must not have another value. Returns the reference's version of it.
fn replaced_entry<'o>(item: &Item<'o>, expected: &[Item<'o>]) -> Option<Item<'o>> {
    let mut versions = expected.iter().filter(|other| other.is_version_of(item));
    versions.find(|_| item.part.kind == Kind::Entry).cloned()
}
