//! Finds the generated part of each value, and replaces the value by what still counts of it.
//!
//! ```text
//!   a foreign key ──▶ the contents of its row      a time that follows the clock ──▶ about that time
//!   a text ──▶ its other tokens                    anything else ──▶ nothing
//!   a part of an answer or an effect ──▶ also whether it has a token that a row stores
//! ```
//!
//! A value is masked by experiment, and never by its type: a column is generated if it differs
//! between two serial runs of the same requests that have other seeds, times and sequence values.
//! So a lost `due = due + 7 days` shows, while ids, tokens and the current time do not.
//!
//! A masked value counts in full if it is NULL, or if its row had it at the start.

use super::{
    Comparison, Part,
    value::{ClockTime, Compared, SECOND_MICROS, Template, Value, parse_time},
};
use crate::{
    base::{fields::Scalar, order::Order as _},
    checkers::{
        prelude::*,
        serial::outcome::{Answer, Execution, Outcome, Role, Values},
    },
    sql::ColumnReference,
};
use std::collections::BTreeMap;

/// A shorter generated value, such as an id, may occur in a text by chance.
const TOKEN_CHARS_MIN: usize = 6;
/// The number of foreign keys that are followed from one row. It ends a cycle.
const REFERENCE_DEPTH_MAX: u32 = 3;
/// Events cut their texts at about 1,000 bytes, at a place that moves with each generated part.
const UNCUT_BYTES_MAX: usize = 900;
const DAY_MICROS: i64 = 86_400 * SECOND_MICROS;

/// What is generated in the values of one column or field.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Mask {
    /// They are times at a fixed distance from the clock.
    Clock,
    /// They are times whose dates are fixed.
    TimeOfDay,
    Tokens(Vec<Template>),
    Whole,
}

/// The values of a serial run, in the order of their rows.
#[derive(Default)]
struct Columns<'o> {
    /// The number of writes of each table or effect.
    writes: BTreeMap<&'static str, usize>,
    values: BTreeMap<(&'static str, &'o str), Vec<&'o str>>,
}

/// Where a value is, and what is needed to mask it.
#[derive(Clone, Copy)]
struct Site<'o> {
    outcome: &'o Outcome,
    source: &'o str,
    field: &'o str,
    written_at: Time,
    /// The number of foreign keys that have led here.
    depth: u32,
}

fn micros(time: Duration) -> i64 {
    (time.as_nanos() / 1_000) as i64
}

/// A time may be rounded to whole seconds.
fn slack_of(outcome: &Outcome) -> i64 {
    micros(outcome.running_time()) + SECOND_MICROS
}

fn answers(outcome: &Outcome) -> Vec<Option<&Answer>> {
    let requests = outcome.executions.iter().filter(|it| it.role == Role::Request);
    requests.map(Execution::answer).collect()
}

fn sorted<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    values.order();
    values
}

impl Mask {
    /// `shift` is the most microseconds by which the clock of the shifted run is ahead.
    fn of(values: &[&str], shifted: &[&str], shift: i64) -> Self {
        if values.len() != shifted.len() {
            return Self::Whole;
        }
        let times = |values: &[&str]| values.iter().map(|it| parse_time(it)).collect();
        match (times(values), times(shifted)) {
            (Some(times), Some(shifted)) => Self::of_times(&sorted(times), &sorted(shifted), shift),
            _ => Self::of_texts(values, shifted),
        }
    }

    fn of_times(times: &[i64], shifted: &[i64], shift: i64) -> Self {
        let mut pairs = times.iter().zip(shifted);
        if pairs.clone().all(|(time, shifted)| (0..=shift).contains(&(shifted - time))) {
            Self::Clock
        } else if pairs.all(|(time, shifted)| time / DAY_MICROS == shifted / DAY_MICROS) {
            Self::TimeOfDay
        } else {
            Self::Whole
        }
    }

    fn of_texts(values: &[&str], shifted: &[&str]) -> Self {
        let pairs = values.iter().zip(shifted);
        let templates: Option<Vec<Template>> =
            pairs.map(|(value, shifted)| Template::of(value, shifted)).collect();
        let has_text_around = |it: &Template| it.is_compound() && 0 < it.generated_count();
        match templates {
            Some(templates) if templates.iter().any(has_text_around) => Self::Tokens(templates),
            _ => Self::Whole,
        }
    }

    /// Returns the mask that covers what both do.
    fn join(self, other: Self) -> Self {
        match (self, other) {
            (Self::Clock, Self::Clock) => Self::Clock,
            (Self::Clock | Self::TimeOfDay, Self::Clock | Self::TimeOfDay) => Self::TimeOfDay,
            (Self::Tokens(mut templates), Self::Tokens(mut others)) => {
                others.retain(|other| !templates.contains(other));
                templates.append(&mut others);
                Self::Tokens(templates)
            }
            _ => Self::Whole,
        }
    }
}

impl Comparison<'_> {
    /// Masks what differs between a serial run and its shifted repetition.
    pub(crate) fn learn_masks(&mut self, run: &Outcome, shifted: &Outcome) {
        // A request that names a generated id takes another path, and then everything differs.
        if answers(run) != answers(shifted) {
            return;
        }

        let stable = run.entries.keys().filter(|key| shifted.entries.contains_key(*key));
        self.stable_entries.get_or_insert_default().extend(stable);

        let (one, other) = (self.columns(run), self.columns(shifted));
        let end = shifted.executions.iter().map(|it| it.last_signal().at).max();
        let shift = micros(end.unwrap_or(Time::ZERO).saturating_since(Time::ZERO)) + SECOND_MICROS;
        for key @ (source, field) in one.values.keys().chain(other.values.keys()) {
            let values = one.values.get(key).cloned().unwrap_or_default();
            let shifted_values = other.values.get(key).cloned().unwrap_or_default();
            // With other numbers of writes, any column would differ.
            if one.writes.get(source) != other.writes.get(source)
                || sorted(values.clone()) == sorted(shifted_values.clone())
            {
                continue;
            }

            let is_row = run.rows.keys().any(|(table, _)| table == source);
            let is_cut = !is_row && values.iter().any(|value| UNCUT_BYTES_MAX < value.len());
            let mask = if is_cut { Mask::Whole } else { Mask::of(&values, &shifted_values, shift) };
            let name = format!("{source}.{field}");
            let known = self.masks.remove(&name).unwrap_or_else(|| mask.clone());
            self.masks.insert(name, known.join(mask));
        }
    }

    fn columns<'o>(&self, outcome: &'o Outcome) -> Columns<'o> {
        let mut columns = Columns::default();
        for part in self.parts(outcome) {
            *columns.writes.entry(part.source).or_default() += part.signals.len();
            for (field, value) in part.last.into_iter().flatten() {
                if !self.is_ignored(&format!("{}.{field}", part.source)) {
                    columns.values.entry((part.source, field)).or_default().push(value);
                }
            }
        }
        columns
    }

    /// Lists the names whose values are masked in some way.
    pub(in super::super) fn masked(&self) -> impl Iterator<Item = &String> {
        self.masks.keys()
    }

    pub(in super::super) fn is_masked(&self, source: &str, field: &str) -> bool {
        self.masks.contains_key(&format!("{source}.{field}"))
    }

    /// Lists the columns and keys of which nothing is compared, although a request has replaced the
    /// value that another one gave them. Only there can a mask hide a lost update.
    pub(in super::super) fn overwritten_masks(&self, outcome: &Outcome) -> Vec<String> {
        let mut names = Vec::new();
        for ((table, _), row) in &outcome.rows {
            for column in row.last().into_iter().flat_map(Values::keys) {
                let name = format!("{table}.{column}");
                let is_hidden = self.masks.get(&name) == Some(&Mask::Whole)
                    && self.reference_of(table, column).is_none();
                let mut writers: Vec<_> = row.changes_of(column).map(|it| it.request).collect();
                writers.dedup();
                if is_hidden && 1 < writers.len() {
                    names.push(name);
                }
            }
        }

        for write in outcome.entries.values().flatten().map(|entry| &entry.write) {
            let mut fields = write.values.keys().map(|field| format!("{}.{field}", write.name));
            if fields.any(|field| self.masks.get(&field) == Some(&Mask::Whole))
                && outcome.overwrites_unseen_value(write.signal.at)
                && !outcome.follows_database_read(write.signal.at)
            {
                names.push(write.name.to_owned());
            }
        }
        names
    }

    /// Drops the ignored values of a part, and masks the generated ones.
    pub(super) fn compared(&self, outcome: &Outcome, part: &Part<'_>, values: &Values) -> Compared {
        self.compared_at_depth(outcome, part, values, 0)
    }

    fn compared_at_depth(
        &self,
        outcome: &Outcome,
        part: &Part<'_>,
        values: &Values,
        depth: u32,
    ) -> Compared {
        let mut compared = Compared::new();
        for (field, value) in values {
            let name = format!("{}.{field}", part.source);
            if self.is_ignored(&name) {
                continue;
            }
            let is_from_start = part.first.and_then(|first| first.get(field)) == Some(value);
            let value = match self.masks.get(&name).filter(|_| !is_from_start) {
                None => Value::Plain(value.clone()),
                Some(mask) => {
                    let written_at = part.written_at(field);
                    let site = Site { outcome, source: part.source, field, written_at, depth };
                    let is_stored = part.row.is_none() && self.has_stored_token(outcome, value);
                    self.named_row(site, value)
                        .unwrap_or_else(|| masked(mask, site, value, is_stored))
                }
            };
            compared.insert(field.clone(), value);
        }
        compared
    }

    pub(super) fn reference_of(&self, table: &str, column: &str) -> Option<&ColumnReference> {
        self.references.iter().find(|it| it.table.as_str() == table && it.column.as_str() == column)
    }

    /// Returns what a foreign key stands for. The id of a row of the start is not generated.
    fn named_row(&self, site: Site<'_>, id: &String) -> Option<Value> {
        let reference = self.reference_of(site.source, site.field);
        let reference = reference.filter(|_| site.depth < REFERENCE_DEPTH_MAX)?;
        for ((table, hidden_id), row) in &site.outcome.rows {
            let is_new_parent = *table == reference.parent.as_str() && row.first.is_none();
            if let Some(values) = row.last().filter(|_| is_new_parent)
                && values.get(reference.parent_column.as_str()) == Some(id)
            {
                let parent = Part::of_row(table, hidden_id, row);
                let contents =
                    self.compared_at_depth(site.outcome, &parent, values, site.depth + 1);
                return Some(Value::Row(contents));
            }
        }
        Some(Value::Plain(id.clone()))
    }

    /// Returns whether a part of a program's answer or effect contains a row's generated token.
    fn has_stored_token(&self, outcome: &Outcome, text: &str) -> bool {
        let is_token = |table: &str, column: &str| {
            let mask = self.masks.get(&format!("{table}.{column}"));
            matches!(mask, Some(Mask::Whole | Mask::Tokens(_)))
        };
        self.system.code.has_program()
            && outcome.rows.iter().any(|((table, _), row)| {
                row.last().into_iter().flatten().any(|(column, token)| {
                    TOKEN_CHARS_MIN <= token.len()
                        && text.contains(token.trim_matches('"'))
                        && is_token(table, column)
                })
            })
    }
}

fn masked(mask: &Mask, site: Site<'_>, value: &str, is_stored: bool) -> Value {
    match (mask, parse_time(value)) {
        (Mask::Clock, Some(since_epoch)) => Value::Time(ClockTime {
            since_epoch,
            skipped: micros(site.outcome.skipped_until(site.written_at)),
            slack: slack_of(site.outcome),
        }),
        (Mask::TimeOfDay, Some(time)) => {
            let text = Scalar::Timestamp(time).to_string();
            Value::Date(text.chars().take_while(|letter| *letter != ' ').collect())
        }
        (Mask::Tokens(templates), _) => {
            // A generated token can equal that of a more specific template by chance.
            let matching = templates.iter().filter(|template| template.matches(value));
            match matching.max_by_key(|template| template.generated_count()) {
                Some(template) => Value::Text { template: template.clone(), is_stored },
                None => Value::Plain(value.to_owned()),
            }
        }
        _ => Value::Generated { is_stored },
    }
}
