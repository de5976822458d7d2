//! Evaluates the query of an `Always` or a `Finally` when a run has ended.
//!
//! ```text
//!   Always    seed rows ──commit──▶ query ──commit──▶ query ──▶ …     rebuilt when the term changes
//!   Finally   seed rows + surviving commits + events ──▶ query
//! ```
//!
//! Once the tables are large, `Always` looks only at what a commit changed, and runs its whole query
//! only if that may have rows. Limits: `sql::IncrementalQuery` says which queries allow this.

use super::{
    commits::{Change, Commits},
    condition::timestamp,
    model::{EventIndex, Events, Rule},
};
use crate::{
    base::{fields::Scalar, run_limit::RunLimit, text::source::Span},
    checkers::{prelude::*, support::wording::round_times},
    sql::{self, IncrementalQuery, Row, server::ServerQuery},
    vocabulary::system::CommitId,
};
use std::collections::BTreeMap;

/// Up to this many rows, the whole query costs less than maintaining its result.
const FEW_ROWS: usize = 32;

/// A query whose names are resolved.
#[derive(Debug)]
pub(super) struct RuleQuery {
    pub(super) query: sql::Query,
    /// The text on one line.
    pub(super) text: String,
    pub(super) span: Span,
    /// One for each input of the query.
    pub(super) sources: Vec<Source>,
    /// Set if a real server runs it. `query` then serves only to explain its result.
    pub(super) on_server: Option<Box<ServerQuery>>,
}

#[derive(Debug)]
pub(super) enum Source {
    /// An index into [`Commits::tables`], and the columns of that table that the query reads.
    Table { index: usize, positions: Vec<usize>, seed: Relation },
    /// An index into the rule's selectors.
    Event(usize),
}

/// What produced a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Seed,
    /// An index into [`Commits::changes`].
    Change(usize),
    Event(EventIndex),
}

/// The rows of one input of a query.
#[derive(Clone, Debug, Default)]
pub(super) struct Relation {
    /// The key of each row of a table, in ascending order. Empty for events.
    keys: Vec<Scalar>,
    pub(super) rows: Vec<Row>,
    pub(super) origins: Vec<Origin>,
}

/// Returns whether a name is a word of a query. A query's inputs also have columns that it ignores.
pub(super) fn mentions(text: &str, name: &str) -> bool {
    let mut words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.any(|word| word.eq_ignore_ascii_case(name))
}

fn project(row: &[sql::Value], positions: &[usize]) -> Row {
    positions.iter().map(|position| row[*position].clone()).collect()
}

impl Relation {
    pub(super) fn seeded(rows: &[(u64, Row)], positions: &[usize]) -> Self {
        let entry = |(id, row): &(u64, Row)| {
            (Scalar::Int(*id as i64), (project(row, positions), Origin::Seed))
        };
        Self::from_map(rows.iter().map(entry).collect())
    }

    fn from_map(map: BTreeMap<Scalar, (Row, Origin)>) -> Self {
        let (keys, (rows, origins)) = map.into_iter().unzip();
        Self { keys, rows, origins }
    }

    /// Returns the rows after some changes, which are given with their indices.
    fn after<'a>(
        &self,
        changes: impl Iterator<Item = (usize, &'a Change)>,
        positions: &[usize],
    ) -> Self {
        let rows = self.rows.iter().cloned().zip(self.origins.iter().copied());
        let mut map: BTreeMap<_, _> = self.keys.iter().copied().zip(rows).collect();
        for (index, Change { key, row, .. }) in changes {
            match row {
                Some(row) => map.insert(*key, (project(row, positions), Origin::Change(index))),
                None => map.remove(key),
            };
        }
        Self::from_map(map)
    }

    fn apply(&mut self, index: usize, key: Scalar, row: Option<Row>) {
        match (self.keys.binary_search(&key), row) {
            (Ok(at), Some(row)) => (self.rows[at], self.origins[at]) = (row, Origin::Change(index)),
            (Ok(at), None) => {
                self.keys.remove(at);
                self.rows.remove(at);
                self.origins.remove(at);
            }
            (Err(at), Some(row)) => {
                self.keys.insert(at, key);
                self.rows.insert(at, row);
                self.origins.insert(at, Origin::Change(index));
            }
            // A keyed table with `initial` can delete a row that was never stored.
            (Err(_), None) => {}
        }
    }
}

impl RuleQuery {
    /// Returns the position of a table among the inputs, and the columns that are read.
    pub(super) fn input_of(&self, table: usize) -> Option<(usize, &[usize])> {
        self.sources.iter().enumerate().find_map(|(input, source)| match source {
            Source::Table { index, positions, .. } if *index == table => {
                Some((input, positions.as_slice()))
            }
            _ => None,
        })
    }
}

fn row_count(relations: &[Relation]) -> usize {
    relations.iter().map(|relation| relation.rows.len()).sum()
}

/// Whether the result of an `Always` is kept up to date.
enum Maintained<'a> {
    NotYet,
    Yes(Box<IncrementalQuery<'a>>),
    Unsupported,
}

impl<'a> Maintained<'a> {
    /// Returns whether the query certainly has no rows. `relations` already have the changes.
    fn is_empty_after(
        &mut self,
        mut changes: Vec<sql::RowUpdate>,
        relations: &[Relation],
        query: &'a RuleQuery,
        work: &mut u64,
    ) -> bool {
        if matches!(self, Self::NotYet) && row_count(relations) > FEW_ROWS {
            let incremental = IncrementalQuery::new(&query.query).map(Box::new);
            *self = incremental.map_or(Self::Unsupported, Self::Yes);
            for (input, Relation { keys, rows, .. }) in relations.iter().enumerate() {
                let all = keys.iter().zip(rows).map(|(key, row)| (input, *key, Some(row.clone())));
                changes.extend(all);
            }
        }
        let Self::Yes(incremental) = self else { return false };
        let before = incremental.work();
        let is_empty = incremental.is_empty_after(changes.into_iter());
        *work += incremental.work() - before;
        is_empty
    }
}

/// A query rule, and everything of one run or log that it may read.
pub(super) struct QueryRun<'a> {
    pub(super) rule: &'a Rule,
    pub(super) query: &'a RuleQuery,
    pub(super) commits: &'a Commits,
    pub(super) events: &'a dyn Events,
    /// The events that the rule selects, in order.
    pub(super) selected: &'a [EventIndex],
}

impl QueryRun<'_> {
    /// Returns the changes of the tables that the query reads, with their indices.
    pub(super) fn changes(&self) -> impl DoubleEndedIterator<Item = (usize, &Change)> {
        let all = self.commits.changes.iter().enumerate();
        all.filter(|(_, change)| self.query.input_of(change.table).is_some())
    }

    /// Counts the commits to those tables. The changes of a commit are consecutive.
    pub(super) fn commit_count(&self) -> u64 {
        let mut last = None;
        self.changes().filter(|(_, it)| last.replace(&it.commit) != Some(&it.commit)).count() as u64
    }

    /// Builds the inputs of the query from the commits that `includes` accepts.
    pub(super) fn relations(&self, includes: &dyn Fn(&CommitId) -> bool) -> Vec<Relation> {
        let relation = |source: &Source| match source {
            Source::Table { index, positions, seed } => {
                let changes = self.changes();
                let is_applied = |it: &Change| it.table == *index && includes(&it.commit);
                seed.after(changes.filter(|(_, it)| is_applied(it)), positions)
            }
            Source::Event(selector) => {
                let selector = &self.rule.selectors[*selector];
                let named =
                    self.selected.iter().filter(|it| self.events.name(**it) == selector.name);
                let (rows, origins) =
                    named.map(|it| (selector.row(self.events, *it), Origin::Event(*it))).unzip();
                Relation { keys: Vec::new(), rows, origins }
            }
        };
        self.query.sources.iter().map(relation).collect()
    }

    /// Runs the query with `now()` at the given time. The error is the reason of an unknown verdict.
    pub(super) fn run(&self, relations: &[Relation], now: Time) -> Result<Vec<Row>, String> {
        self.run_counting(relations, now, &mut 0)
    }

    /// Also adds the query's steps to `work`.
    fn run_counting(
        &self,
        relations: &[Relation],
        now: Time,
        work: &mut u64,
    ) -> Result<Vec<Row>, String> {
        let inputs: Vec<&[Row]> = relations.iter().map(|it| it.rows.as_slice()).collect();
        self.query
            .query
            .run_counting(&inputs, &timestamp(self.events, now), work)
            .map_err(|error| format!("the query failed at {}: {error}", self.format_time(now)))
    }

    pub(super) fn format_time(&self, time: Time) -> String {
        round_times(self.events.format_time(time))
    }

    /// Returns the first violation of an `Always`, or why a commit before it could not be checked.
    pub(super) fn after_each_commit(&self) -> Result<Option<Witness>, String> {
        let changes: Vec<_> = self.changes().collect();
        let mut relations = Vec::<Relation>::new();
        let mut term = None;
        let mut maintained = Maintained::NotYet;
        let mut work = 0;
        let work_max = RunLimit::current().work;
        let mut commits = changes.chunk_by(|a, b| a.1.commit == b.1.commit).zip(1_u64..).peekable();
        while let Some((changes, count)) = commits.next() {
            let (last, Change { commit, signal, .. }) = changes[changes.len() - 1];
            let mut changed = Vec::new();
            if term.replace(commit.term) == Some(commit.term) {
                for &(index, change) in changes {
                    let (input, positions) =
                        self.query.input_of(change.table).expect("the query reads the table");
                    let row = change.row.as_ref().map(|row| project(row, positions));
                    if matches!(maintained, Maintained::Yes(_)) {
                        changed.push((input, change.key, row.clone()));
                    }
                    relations[input].apply(index, change.key, row);
                }
            } else {
                relations = self.relations(&self.commits.log_up_to(commit)?);
                maintained = Maintained::NotYet;
                work += row_count(&relations) as u64;
            }
            let is_empty = maintained.is_empty_after(changed, &relations, self.query, &mut work);
            // Only the whole query compares rows that do not join, and so finds a clash of types.
            if !is_empty || count.is_power_of_two() || commits.peek().is_none() {
                let rows = self.run_counting(&relations, signal.at, &mut work)?;
                if !rows.is_empty() {
                    return Ok(Some(self.witness_of_commit(&relations, &rows, last)));
                }
            }
            if work_max < work {
                return Err(format!(
                    "by {} its query had taken more than {work_max} steps: use only filters, joins \
                     on `=`, `EXISTS` and groups, without `now()`, or use `Finally`",
                    self.format_time(signal.at)
                ));
            }
        }
        Ok(None)
    }

    /// Returns the violation of a `Finally`, or why it could not be checked.
    pub(super) fn at_end(&self, end: Time) -> Result<Option<Witness>, String> {
        let logs = self.commits.surviving_logs(|table| self.query.input_of(table).is_some())?;
        let relations = self.relations(&|commit| logs.contains(commit));
        let rows = self.run(&relations, end)?;
        Ok((!rows.is_empty()).then(|| self.witness_of_end(&relations, &rows, end, &logs)))
    }

    /// Returns whether the query reads one event, and even one without fields would violate it.
    pub(super) fn forbids_an_event(&self, end: Time) -> bool {
        let ([Source::Event(_)], [selector]) = (&self.query.sources[..], &self.rule.selectors[..])
        else {
            return false;
        };
        let rows = vec![selector.inputs.iter().map(|_| sql::Value::Null).collect()];
        self.run(&[Relation { rows, ..Relation::default() }], end).is_ok_and(|it| !it.is_empty())
    }

    /// Returns a table and a column that the query reads, although neither the table's declaration
    /// nor any of its rows has it.
    pub(super) fn absent_column(&self) -> Option<(&str, &str)> {
        self.query.sources.iter().find_map(|source| {
            let Source::Table { index, positions, .. } = source else { return None };
            let table = &self.commits.tables[*index];
            let of_table = || self.changes().filter(|(_, it)| it.table == *index);
            let rows = || of_table().filter_map(|(_, it)| it.row.as_ref());
            let is_absent = |position: &&usize| {
                **position >= table.declared_count
                    && rows().next().is_some()
                    && rows().all(|row| row[**position] == sql::Value::Null)
            };
            let position = positions.iter().find(is_absent)?;
            Some((table.name.as_str(), table.columns[*position].as_str()))
        })
    }
}
