//! Builds and rechecks the witness of a query rule: a returned row, and the events behind it.
//!
//! ```text
//!   for each input:  all rows ──remove rows while the query still returns the row──▶ their origins
//! ```
//!
//! The other inputs stay whole meanwhile, because removing rows under a `NOT EXISTS` would produce
//! violations that the run does not have.
//!
//! Limits: the search has a budget, and only the latest rows that remain are cited.

use super::{
    commits::Change,
    condition::timestamp,
    model::{EventIndex, Kind},
    query::{Origin, QueryRun, Relation, mentions},
};
use crate::{
    base::order::Order as _,
    checkers::{
        Citation,
        prelude::*,
        support::{evidence::ensure, surviving_logs::SurvivingLogs},
    },
    sql::{self, Row},
};

/// The maximum number of cited rows of one input.
const CITED_MAX: usize = 4;
/// The budget for reducing one input, in runs of the query and in the rows that they are given.
const RUNS_MAX: usize = 64;
const ROWS_MAX: usize = 4_000_000;
/// The maximum number and length of the values of a row in a sentence.
const COLUMNS_MAX: usize = 12;
const VALUE_CHARS_MAX: usize = 60;
/// The maximum length of the query in a sentence.
const QUERY_CHARS_MAX: usize = 240;

fn shares_a_value(a: &[sql::Value], b: &[sql::Value]) -> bool {
    a.iter().any(|value| *value != sql::Value::Null && b.contains(value))
}

impl QueryRun<'_> {
    /// `last` is the index of the last change of the commit after which `rows` were returned.
    pub(super) fn witness_of_commit(
        &self,
        relations: &[Relation],
        rows: &[Row],
        last: usize,
    ) -> Witness {
        let Change { commit, signal, .. } = &self.commits.changes[last];
        let mut origins = self.origins(relations, &rows[0], signal.at);
        let is_of_commit = |origin: &Origin| matches!(origin, Origin::Change(it) if self.commits.changes[*it].commit == *commit);
        if !origins.iter().any(is_of_commit) {
            origins.push(Origin::Change(last));
        }
        let database = commit.database;
        let at = self.format_time(signal.at);
        let sentence = format!("after a commit in {database} at {at}, {}", self.describe(rows));
        self.witness(sentence, origins)
    }

    pub(super) fn witness_of_end(
        &self,
        relations: &[Relation],
        rows: &[Row],
        end: Time,
        logs: &SurvivingLogs,
    ) -> Witness {
        let mut origins = self.origins(relations, &rows[0], end);
        let mut sentence = format!("at the end, {}", self.describe(rows));
        let is_related = |change: &Change| {
            let columns = self.commits.tables[change.table].columns.iter();
            columns.zip(change.row.as_deref().unwrap_or_default()).any(|(column, value)| {
                shares_a_value(std::slice::from_ref(value), &rows[0])
                    && mentions(&self.query.text, column.as_str())
            })
        };
        let lost = self.changes().find(|(_, it)| !logs.contains(&it.commit) && is_related(it));
        if let Some((index, Change { commit, signal, .. })) = lost {
            let database = commit.database;
            let at = self.format_time(signal.at);
            sentence += &format!("; {database} lost its commit at {at}");
            origins.push(Origin::Change(index));
        }
        if origins.is_empty() {
            origins.extend(self.changes().next_back().map(|(index, _)| Origin::Change(index)));
            origins.extend(self.selected.last().map(|event| Origin::Event(*event)));
        }
        self.witness(sentence, origins)
    }

    fn witness(&self, sentence: String, origins: Vec<Origin>) -> Witness {
        let mut citations: Vec<_> = origins.into_iter().filter_map(|it| self.cite(it)).collect();
        citations.order_by_key(|citation| (citation.at, citation.event));
        citations.dedup();
        if self.rule.sentence.is_some() {
            return Witness { sentence, citations };
        }
        let query = &self.query.text;
        let more = if QUERY_CHARS_MAX < query.chars().count() { "…" } else { "" };
        let sentence = format!("{sentence}; it must return none: {query:.QUERY_CHARS_MAX$}{more}");
        Witness { sentence, citations }
    }

    fn cite(&self, origin: Origin) -> Option<Citation> {
        match origin {
            Origin::Seed => None,
            Origin::Change(index) => Some(self.commits.cite(index)),
            Origin::Event(event) => Some(self.events.cite(event)),
        }
    }

    /// Describes a result that has rows.
    fn describe(&self, rows: &[Row]) -> String {
        let values = self.query.query.columns().iter().zip(&*rows[0]).take(COLUMNS_MAX);
        let values = values.map(|(name, value)| match (name.as_str(), value.to_string()) {
            ("?column?", value) => format!("{value:.VALUE_CHARS_MAX$}"),
            (name, value) => format!("{name} {value:.VALUE_CHARS_MAX$}"),
        });
        let row = values.collect::<Vec<_>>().join(", ");
        match rows.len() - 1 {
            0 => format!("the rule's query returned the row ({row})"),
            more => format!("the rule's query returned the row ({row}) and {more} more"),
        }
    }

    /// Returns the changes and events from which the query derived a row.
    fn origins(&self, relations: &[Relation], row: &Row, now: Time) -> Vec<Origin> {
        let mut origins = Vec::new();
        for (input, relation) in relations.iter().enumerate() {
            let needed = self.reduce(relations, input, row, now);
            let needed = needed.into_iter().rev().map(|index| relation.origins[index]);
            origins.extend(needed.filter(|origin| *origin != Origin::Seed).take(CITED_MAX));
        }
        origins
    }

    /// Returns few rows of one input with which the query still returns `row`.
    fn reduce(&self, relations: &[Relation], input: usize, row: &Row, now: Time) -> Vec<usize> {
        let all = &relations[input].rows;
        let now = timestamp(self.events, now);
        let total: usize = relations.iter().map(|relation| relation.rows.len()).sum();
        let mut runs_left = (ROWS_MAX / total.max(1)).min(RUNS_MAX);
        let suffices = |kept: &[usize]| {
            let rows: Vec<Row> = kept.iter().map(|index| all[*index].clone()).collect();
            let mut inputs: Vec<&[Row]> = relations.iter().map(|it| it.rows.as_slice()).collect();
            inputs[input] = &rows;
            self.query.query.run(&inputs, &now).is_ok_and(|result| result.contains(row))
        };
        if suffices(&[]) {
            return Vec::new();
        }
        let mut kept: Vec<usize> =
            (0..all.len()).filter(|it| shares_a_value(&all[*it], row)).collect();
        if !suffices(&kept) {
            let every: Vec<usize> = (0..all.len()).collect();
            // Only a server may be able to run the query.
            if !suffices(&every) {
                return kept;
            }
            kept = every;
        }
        let mut size = kept.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut start = 0;
            while start < kept.len() && runs_left > 0 {
                runs_left -= 1;
                let rest = [&kept[..start], &kept[(start + size).min(kept.len())..]].concat();
                if suffices(&rest) {
                    kept = rest;
                } else {
                    start += size;
                }
            }
        }
        kept
    }

    /// Checks that the cited events occurred, and that the query returns the witness's row on tables
    /// that are built from the start of the log.
    pub(super) fn recheck(&self, witness: &Witness, end: Time) -> Result<(), String> {
        let mut cited_changes = Vec::new();
        for citation in &witness.citations {
            let changes = self.changes().filter(|(index, change)| {
                change.signal.event == citation.event && self.commits.cite(*index) == *citation
            });
            let known = cited_changes.len();
            cited_changes.extend(changes.map(|(_, change)| change));
            let is_cited = |event: &EventIndex| {
                self.events.time(*event) == citation.at && self.events.cite(*event) == *citation
            };
            let occurred = cited_changes.len() > known || self.selected.iter().any(is_cited);
            ensure(occurred, "a cited event is not one that the query reads")?;
        }
        let returns_row = |relations: Vec<Relation>, now| {
            let rows = self.run(&relations, now);
            rows.is_ok_and(|it| !it.is_empty() && witness.sentence.contains(&self.describe(&it)))
        };
        let is_shown = if self.query.on_server.is_some() {
            let (rows, _) = self.server_rows()?;
            !rows.is_empty() && witness.sentence.contains(&self.describe(&rows))
        } else if self.rule.kind == Kind::Always {
            cited_changes.iter().any(|Change { commit, signal, .. }| {
                let log = self.commits.log_up_to(commit);
                log.is_ok_and(|log| returns_row(self.relations(&log), signal.at))
            })
        } else {
            let logs = self.commits.surviving_logs(|table| self.query.input_of(table).is_some())?;
            returns_row(self.relations(&|commit| logs.contains(commit)), end)
        };
        ensure(is_shown, "the query does not return the witness's row")
    }
}
