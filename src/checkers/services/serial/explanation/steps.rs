//! Words the accesses of a finding, with only the columns that matter.
//!
//! ```text
//!   SELECT id, name, stock FROM shop_item … ──▶ buy #1   reads   stock 2   shop/views.py:9
//! ```

use super::{Access, Scene, patterns::Diagnosis};
use crate::{
    base::{
        fields::{Fields, Scalar},
        order::Order as _,
        symbol::Symbol,
        text::plural::plural,
    },
    checkers::{
        prelude::*,
        serial::{
            comparison::{absence, clipped, parse_time},
            outcome::{Effect, Execution, Values, WrittenRow},
        },
    },
    vocabulary::{
        accesses::AccessKind,
        blueprint::{events::EventKind, schedule::COUNTED},
    },
};
use std::fmt::Display;

/// The number of columns that a step shows.
const COLUMNS_MAX: usize = 3;
/// The number of an effect's occurrences that are told. Two show a repetition.
const EFFECTS_MAX: usize = 2;
/// The verbs with which the texts of accesses begin, each with its present tense.
const VERBS: [(&str, &str); 9] = [
    ("ran", "runs"),
    ("called", "calls"),
    ("sent", "sends"),
    ("published", "publishes"),
    ("read", "reads"),
    ("invalidated", "invalidates"),
    ("acquired", "acquires"),
    ("released", "releases"),
    ("queried", "queries"),
];

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) actor: String,
    pub(crate) verb: String,
    pub(crate) object: String,
    /// The lines of an application, or the statement of a model.
    pub(crate) place: Option<String>,
    pub(super) signal: Signal,
    pub(super) node: NodeId,
    pub(super) request: Option<u32>,
}

/// One committed write of a row.
#[derive(Clone, Copy)]
pub(super) struct Version<'a> {
    pub(super) table: &'static str,
    pub(super) row: &'a WrittenRow,
    /// An index into the row's writes.
    pub(super) index: usize,
}

impl<'a> Version<'a> {
    pub(super) fn before(self) -> Option<&'a Values> {
        self.row.before(self.index)
    }

    pub(super) fn after(self) -> Option<&'a Values> {
        self.row.writes[self.index].values.as_ref()
    }

    pub(super) fn is_insertion(self) -> bool {
        self.before().is_none()
    }

    pub(super) fn is_deletion(self) -> bool {
        self.after().is_none()
    }

    /// Returns whether the row meets the plain equalities of a read, before or after this write.
    pub(super) fn is_selected_by(self, read: &Access) -> bool {
        let columns: Vec<Symbol> = read.began.fixed.iter().map(|(column, _)| column).collect();
        self.before().into_iter().chain(self.after()).any(|row| read.may_select(row, &columns))
    }
}

/// Returns the column of a name that may continue with the path of a JSON value.
pub(super) fn root_of(column: &str) -> &str {
    column.split('.').next().unwrap_or(column)
}

impl Step {
    /// Returns all of it but its actor.
    pub(super) fn predicate(&self) -> String {
        let place = self.place.as_ref().map(|place| format!(" [{place}]")).unwrap_or_default();
        format!("{} {}", self.verb, self.object).trim_end().to_owned() + &place
    }
}

/// Returns whether a row is the result of `SELECT 1`, by PostgreSQL's label or by Django's.
fn is_test_of_existence(row: &Fields) -> bool {
    row.iter().all(|(label, value)| {
        ["?column?", "a"].contains(&label.as_str()) && value == Scalar::Int(1)
    })
}

fn listed(values: impl Iterator<Item = (impl Display, String)>) -> String {
    let shown = values.take(COLUMNS_MAX).map(|(name, value)| format!("{name} {}", clipped(&value)));
    shown.collect::<Vec<_>>().join(", ")
}

impl<'a> Scene<'a> {
    pub(super) fn steps(&self, diagnosis: &Diagnosis<'a>) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut told: Vec<&Access> = Vec::new();
        // The order of the log decides between the steps of one instant.
        for access in &self.outcome.accesses {
            if diagnosis.accesses.iter().any(|it| std::ptr::eq(*it, access)) {
                told.push(access);
                let mut step = self.access_step(access);
                if diagnosis.outdated_write.is_some_and(|write| std::ptr::eq(write, access)) {
                    step.object += ", from its first read";
                }
                steps.push(step);
            }
        }
        if self.is_effect {
            steps.extend(self.effect_steps(told.iter().filter(|it| self.concerns(it)).count()));
        }
        steps.extend(self.answered.iter().filter_map(|index| self.answer_step(*index)));
        steps.extend(self.crash_step());
        steps.order_by_key(|step| step.signal.at);

        let end = steps.last().map_or(Time::ZERO, |step| step.signal.at);
        for jump in self.outcome.jumps.iter().filter(|it| it.signal.at <= end) {
            let seconds = jump.skipped.as_nanos().div_ceil(1_000_000_000);
            if 0 < seconds {
                steps.push(Step {
                    actor: "the clock".to_owned(),
                    verb: "skips".to_owned(),
                    object: format!("{} to a delayed job", Duration::from_secs(seconds)),
                    place: None,
                    signal: jump.signal,
                    node: jump.node,
                    request: None,
                });
            }
        }
        steps.order_by_key(|step| step.signal.at);
        steps
    }

    fn step(&self, execution: &Execution, signal: Signal, verb: &str, object: String) -> Step {
        // Ticks, and the jobs of one request, have equal names.
        let name = execution.name();
        let racers = self.outcome.executions.iter().filter(|it| it.racer.is_some());
        let namesakes: Vec<&Execution> = racers.filter(|it| it.name() == name).collect();
        let actor = match namesakes.iter().position(|it| std::ptr::eq(*it, execution)) {
            Some(index) if 1 < namesakes.len() => format!("{name} ({})", index + 1),
            _ => name,
        };
        let Execution { node, request, .. } = *execution;
        Step { actor, verb: verb.to_owned(), object, place: None, signal, node, request }
    }

    /// Returns the version of a row that a write has committed. That of the finding's row comes first.
    pub(super) fn version_of(&self, write: &Access) -> Option<Version<'a>> {
        let commit = write.commit.filter(|_| write.has_written())?;
        let request = self.outcome.execution_of(write).request;
        let mut versions = Vec::new();
        for (&(table, _), row) in self.outcome.rows.iter().filter(|((it, _), _)| write.uses(it)) {
            let key = self.comparison.key_columns(table);
            for (index, committed) in row.writes.iter().enumerate() {
                let version = Version { table, row, index };
                let values = version.after().or(version.before());
                if committed.request == request
                    && (write.started_at..=commit.at).contains(&committed.signal.at)
                    && values
                        .is_some_and(|it| write.may_select(it, &key) && write.may_return(it, &key))
                {
                    versions.push(version);
                }
            }
        }
        let is_of_finding =
            |it: &&Version<'_>| self.row.is_some_and(|row| std::ptr::eq(row, it.row));
        versions.iter().find(is_of_finding).or(versions.first()).copied()
    }

    fn access_step(&self, access: &Access) -> Step {
        let execution = self.outcome.execution_of(access);
        let text = access.began.text.as_str();
        let (past, statement) = text.split_once(' ').unwrap_or((text, ""));
        let place = access.began.place.map(|place| place.to_string());

        let (verb, object) = match (self.version_of(access), self.found_by(access)) {
            (Some(version), _) => self.written(version),
            (None, Some(found)) if access.began.locks == 1 => ("reads", found + ", with a lock"),
            (None, Some(found)) => ("reads", found),
            (None, None) => {
                let present = VERBS.iter().find(|(own, _)| *own == past);
                let verb = present.map_or(past, |(_, present)| present);
                // An application's error names what matters, and its line leads to the statement.
                let is_brief = place.is_some() && access.sqlstate().is_some();
                let statement = if is_brief { clipped(statement) } else { statement.to_owned() };
                let object = format!("{statement}{}", result_of(access));
                return Step { place, ..self.step(execution, access.signal, verb, object) };
            }
        };
        let place = place.or_else(|| Some(statement.to_owned()));
        Step { place, ..self.step(execution, access.signal, verb, object) }
    }

    /// Names a table, unless it is the one in the finding's headline.
    fn in_table(&self, table: &str, values: &str) -> String {
        match self.source == Some(table) && !self.columns.is_empty() {
            true => values.to_owned(),
            false => format!("{table}: {values}"),
        }
    }

    /// Lists the columns of a table that differ, or that some actor has changed.
    fn telling_columns(&self, table: &str) -> Vec<&str> {
        if self.source == Some(table) && !self.columns.is_empty() {
            return self.columns.iter().map(String::as_str).collect();
        }
        let mut columns = Vec::new();
        for (_, row) in self.outcome.rows.iter().filter(|((own, _), _)| *own == table) {
            let inserted = row.writes[0].values.as_ref();
            let (Some(first), Some(last)) = (row.first.as_ref().or(inserted), row.last()) else {
                continue;
            };
            for column in first.keys().chain(last.keys()).map(String::as_str) {
                let mut versions = row.writes.iter().filter_map(|write| write.values.as_ref());
                let is_changed = versions.any(|it| it.get(column) != first.get(column));
                if is_changed && !columns.contains(&column) {
                    columns.push(column);
                }
            }
        }
        columns.order_by_key(|column| self.comparison.is_masked(table, column));
        columns
    }

    /// Describes the result of a successful read of a table.
    fn found_by(&self, read: &Access) -> Option<String> {
        let is_of_table = read.is(AccessKind::Read) && read.began.item.is_none();
        let ended = read.ended.as_ref().filter(|it| is_of_table && it.text.is_none())?;
        let stores = &read.began.stores;
        let is_written =
            |table: &&Symbol| self.outcome.rows.keys().any(|it| it.0 == table.as_str());
        let table = (stores.iter().find(|it| Some(it.as_str()) == self.source))
            .or_else(|| stores.iter().find(is_written))
            .or(stores.first())?;

        let mut columns: Vec<&str> =
            self.telling_columns(table.as_str()).into_iter().map(root_of).collect();
        columns.dedup();
        let telling =
            columns.iter().filter_map(|it| Some((it, self.value_read(read, table.as_str(), it)?)));
        let mut values = listed(telling);
        if values.is_empty() && !is_test_of_existence(&ended.first) {
            values = listed(ended.first.iter().map(|(name, value)| (name, value.to_string())));
        }
        let found = match ended.rows {
            Some(0) => "no row".to_owned(),
            Some(count) if 1 < count || values.is_empty() => plural(count, "row"),
            _ => values,
        };
        Some(self.in_table(table.as_str(), &found))
    }

    /// A reply leaves NULL out, so only the row, the statement and its twins tell it from an unread
    /// column.
    fn value_read(&self, read: &Access, table: &str, column: &str) -> Option<String> {
        let row = self.row.filter(|_| self.source == Some(table));
        let first = row.and_then(|row| row.first.as_ref());
        let was_null = first.is_some_and(|first| first.keys().all(|it| root_of(it) != column));
        let mut twins = self.pairings().filter_map(|pairing| pairing.access(read));
        let is_set_serially = twins.any(|twin| twin.value_of(column).is_some());
        let text = read.began.text.as_str();
        let is_selected = text.contains(column) || text.contains('…');
        let value = read.value_of(column).map(|value| value.to_string());
        value.or_else(|| (was_null && is_selected || is_set_serially).then(|| "NULL".to_owned()))
    }

    /// Lists the columns of a new row: first those by which an actor has looked for one, and last
    /// its key and its times. Those are usually generated, but the finding of an error has no masks.
    fn inserted_columns<'v>(&self, table: &str, values: &'v Values) -> Vec<&'v str> {
        let key = self.comparison.key_columns(table);
        let is_key = |column: &str| key.contains(&Symbol::new(column));
        let reads = self.outcome.accesses.iter().filter(|it| it.is_lookup() && it.uses(table));
        let is_looked_for = |column: &str| {
            reads.clone().any(|read| read.began.fixed.get(Symbol::new(column)).is_some())
        };

        let mut columns: Vec<&str> = values.keys().map(String::as_str).collect();
        columns
            .retain(|it| !self.comparison.is_masked(table, it) || is_looked_for(it) && !is_key(it));
        columns.order_by_key(|it| {
            (!is_looked_for(it), is_key(it) || parse_time(&values[*it]).is_some())
        });
        columns
    }

    /// Returns the verb and the object for a version of a row.
    fn written(&self, version: Version<'_>) -> (&'static str, String) {
        let table = version.table;
        let mut columns: Vec<&str> = self.telling_columns(table);
        let (verb, values) = match (version.before(), version.after()) {
            (Some(before), Some(after)) => {
                // A stale save means to change other columns than the one that differs.
                let changed = after.keys().filter(|it| before.get(*it) != after.get(*it));
                columns.extend(
                    changed.map(String::as_str).filter(|it| !self.comparison.is_masked(table, it)),
                );
                ("writes", after)
            }
            (None, Some(after)) => {
                columns.extend(self.inserted_columns(table, after));
                ("inserts", after)
            }
            (Some(before), None) => {
                columns = self.comparison.key_columns(table).iter().map(|it| it.as_str()).collect();
                ("deletes", before)
            }
            (None, None) => unreachable!("a deleted row has existed"),
        };

        let mut shown: Vec<(&str, String)> = Vec::new();
        for column in columns {
            if shown.iter().all(|(known, _)| *known != column) {
                let value = values.get(column).map_or(absence(values, column), String::as_str);
                shown.push((column, value.to_owned()));
            }
        }
        let object = if shown.is_empty() { "a row".to_owned() } else { listed(shown.into_iter()) };
        let key = self.distinguishing_key(version).unwrap_or_default();
        (verb, self.in_table(table, &format!("{object}{key}")))
    }

    /// Returns a text such as ` (id 2)` for an update, if the run has written several rows of its table.
    fn distinguishing_key(&self, version: Version<'_>) -> Option<String> {
        let values = version.after().filter(|_| !version.is_insertion())?;
        let rows = self.outcome.rows.keys().filter(|(table, _)| *table == version.table);
        let columns = self.comparison.key_columns(version.table);
        let key =
            listed(columns.iter().filter_map(|it| Some((it, values.get(it.as_str())?.clone()))));
        (1 < rows.count() && !key.is_empty()).then(|| format!(" ({key})"))
    }

    /// Tells the effects after the first `told`, whose accesses are steps already. Events of `Emit`,
    /// calls that are only counted, and the work of later actors have no accesses.
    fn effect_steps(&self, told: usize) -> Vec<Step> {
        let effects = self.outcome.effects.iter().chain(&self.outcome.counted_calls);
        let step = |effect: &Effect| {
            let mut executions = self.outcome.executions.iter();
            let execution = executions
                .rfind(|it| it.request == effect.request && it.start.at <= effect.signal.at)?;
            let place = effect.values.get(COUNTED).cloned();
            let verb = if place.is_some() { "calls" } else { "causes" };
            Some(Step {
                place,
                ..self.step(execution, effect.signal, verb, effect.name.to_owned())
            })
        };
        effects
            .filter(|it| Some(it.name) == self.source)
            .take(EFFECTS_MAX)
            .skip(told)
            .filter_map(step)
            .collect()
    }

    fn answer_step(&self, execution: usize) -> Option<Step> {
        let execution = &self.outcome.executions[execution];
        let end = execution.end.as_ref()?;
        let (verb, object) = match end.answer.kind {
            EventKind::Succeeded => ("succeeds", String::new()),
            EventKind::Refused => ("refuses", format!("with {}", end.answer.cause())),
            _ => ("fails", format!("with {}", end.answer.cause())),
        };
        Some(self.step(execution, end.signal, verb, object))
    }

    /// A schedule's crash directly follows an answer, and has no signal of its own.
    fn crash_step(&self) -> Option<Step> {
        let mut executions = self.outcome.executions.iter().enumerate();
        let (index, lost) = executions.find(|(_, it)| it.is_lost && it.racer.is_some())?;
        let last = self.outcome.accesses_of(index).next_back().map_or(lost.start, |it| it.signal);
        let signal = Signal { what: SignalKind::Crashed(lost.node), ..last };
        Some(self.step(lost, signal, "crashes", String::new()))
    }
}

/// Describes the answer to an access, if that says anything.
fn result_of(access: &Access) -> String {
    let Some(ended) = &access.ended else { return " → no answer".to_owned() };
    match ended.text.map(Symbol::as_str).filter(|text| !text.is_empty()) {
        Some(text) => format!(" → {}", text.lines().next().unwrap_or_default()),
        None if access.is_lock_attempt()
            && access.has_missed_lock()
            && access.is(AccessKind::Read) =>
        {
            " → busy".to_owned()
        }
        None if access.is(AccessKind::Write) && access.began.item.is_none() => {
            ended.rows.map(|count| format!(" → {}", plural(count, "row"))).unwrap_or_default()
        }
        None => String::new(),
    }
}
