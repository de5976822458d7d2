//! Records the committed changes of the tables that query rules read.
//!
//! ```text
//!   term 1   1 ── 2 ── 3 ── 4          the state after (2, 5) has the commits 1 and 2 of term 1
//!   term 2         └── 3 ── 4 ── 5     `TermBegan` says where a term branches off
//! ```
//!
//! A failover or a restore may discard commits, and a deposed primary may still commit, so the
//! commits of a database form a tree. Each commit is reported once, after all of its ancestors.

use crate::{
    base::{fields::Scalar, symbol::Symbol},
    checkers::{
        Citation, CitedEvent,
        prelude::*,
        support::{evidence::node_of, surviving_logs::SurvivingLogs},
    },
    engine::events::{
        custom::{CustomType as _, is_continuation},
        named::{EVENT, EventValue},
    },
    sql::{self, Row},
    vocabulary::{
        sentences::describe_event,
        system::{CommitId, QueryAnswered, RowChanged, RowCommitted, SurvivingEntries, TermBegan},
    },
};
use std::sync::Arc;

const KINDS: [u32; 5] = [
    QueryAnswered::INFO.kind,
    RowCommitted::INFO.kind,
    RowChanged::INFO.kind,
    TermBegan::INFO.kind,
    SurvivingEntries::INFO.kind,
];

/// A table that some rule reads.
#[derive(Clone, Debug)]
pub(super) struct WatchedTable {
    pub(super) database: Symbol,
    pub(super) name: Symbol,
    /// The key of a keyed table. The rows of a SQL table have hidden ids.
    pub(super) key: Option<Symbol>,
    /// The declared columns, followed by the other fields that rules read.
    pub(super) columns: Vec<Symbol>,
    pub(super) declared_count: usize,
}

/// A committed write of one row.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) commit: CommitId,
    /// An index into [`Commits::tables`].
    pub(super) table: usize,
    pub(super) key: Scalar,
    /// A value for each column of the table, or `None` for a deletion.
    pub(super) row: Option<Row>,
    pub(super) signal: Signal,
    /// The name of its event, such as `orders.inserted`.
    event: Symbol,
}

/// The changes of one run, in the order in which they were reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Commits {
    pub(super) tables: Arc<[WatchedTable]>,
    pub(super) changes: Vec<Change>,
    pub(super) server_answers: Vec<QueryAnswered>,
    terms: Vec<TermBegan>,
    final_logs: Vec<(NodeId, SurvivingEntries)>,
    decoder: FactDecoder,
    /// The name of the latest named event. A row's event directly precedes its facts.
    last_event: Option<Symbol>,
    /// The earlier parts of a long row.
    parts: Vec<i64>,
}

impl Commits {
    pub(super) fn new(tables: &[WatchedTable]) -> Self {
        Self { tables: tables.into(), ..Self::default() }
    }

    pub(super) fn clear(&mut self) {
        self.changes.clear();
        self.server_answers.clear();
        self.terms.clear();
        self.final_logs.clear();
        self.parts.clear();
        (self.decoder, self.last_event) = (FactDecoder::default(), None);
    }

    /// Consumes a signal and its continuations.
    #[inline]
    pub(super) fn feed_parts(&mut self, signal: &Signal, rest: &[Signal]) {
        if !self.tables.is_empty()
            && let SignalKind::Stated(_, Fact::Own { kind, value, .. }) = signal.what
        {
            if kind == EVENT.kind {
                self.last_event = Some(Symbol::from_bits(value as u64));
            } else if is_continuation(kind) || KINDS.contains(&kind) {
                self.decode(signal, rest);
            }
        }
    }

    fn decode(&mut self, signal: &Signal, rest: &[Signal]) {
        let Some(decoded) = self.decoder.feed_parts(signal, rest) else { return };
        let first = decoded.signal;
        if let Some(change) = decoded.said.decode::<RowChanged>() {
            self.add_sql_row(change, first);
        } else if let Some(write) = decoded.said.decode::<RowCommitted>() {
            self.add_keyed_row(&write, first);
        } else if let Some(term) = decoded.said.decode::<TermBegan>() {
            self.terms.push(term);
        } else if let Some(segment) = decoded.said.decode::<SurvivingEntries>() {
            self.final_logs.push((decoded.node, segment));
        } else if let Some(answer) = decoded.said.decode::<QueryAnswered>() {
            self.server_answers.push(answer);
        }
    }

    fn find(&self, name: Symbol) -> Option<(usize, &WatchedTable)> {
        self.tables.iter().enumerate().find(|(_, table)| table.name == name)
    }

    fn add_sql_row(&mut self, change: RowChanged, signal: Signal) {
        let RowChanged { commit, table, id, parts_left, values } = change;
        let Some((index, watched)) = self.find(table) else { return };
        let width = watched.columns.len();
        self.parts.extend(values.iter().flatten());
        if parts_left > 0 {
            return;
        }
        let mut numbers = self.parts.as_slice();
        let value = |_| sql::Value::decode(&mut numbers).expect("a row has all of its columns");
        let row = values.is_some().then(|| (0..width).map(value).collect());
        self.parts.clear();
        let key = Scalar::Int(id as i64);
        let event = self.last_event.unwrap_or(table);
        self.changes.push(Change { commit, table: index, key, row, signal, event });
    }

    fn add_keyed_row(&mut self, write: &RowCommitted, signal: Signal) {
        let Some((table, watched)) = self.find(write.table) else { return };
        let Some(key) = watched.key else { return };
        let key = write.row.get(key).expect("a stored row has its key");
        let event = self.last_event.unwrap_or(write.table);
        let is_deleted = event.as_str().strip_prefix(write.table.as_str()) == Some(".deleted");
        let value = |column: &Symbol| {
            write.row.get(*column).map_or(sql::Value::Null, sql::Value::from_scalar)
        };
        let row = (!is_deleted).then(|| watched.columns.iter().map(value).collect());
        self.changes.push(Change { commit: write.commit.clone(), table, key, row, signal, event });
    }

    /// Returns a test for the commits in the log up to `last`, or why that log is not known.
    pub(super) fn log_up_to<'a>(
        &'a self,
        last: &'a CommitId,
    ) -> Result<impl Fn(&CommitId) -> bool + 'a, String> {
        let CommitId { database, term, .. } = *last;
        let kept = match self.terms.iter().find(|it| (it.database, it.term) == (database, term)) {
            Some(began) => began.kept.as_slice(),
            None if term <= 1 => &[],
            None => return Err(format!("{database} did not report how its term {term} began")),
        };
        Ok(move |commit: &CommitId| {
            let mut ends = kept.iter().chain([last]);
            commit.database == database
                && ends.any(|end| commit.term == end.term && commit.index <= end.index)
        })
    }

    /// Returns the logs that survived, or why the log of a changed table is not known.
    pub(super) fn surviving_logs(
        &self,
        is_read: impl Fn(usize) -> bool,
    ) -> Result<SurvivingLogs, String> {
        for (index, WatchedTable { database, .. }) in self.tables.iter().enumerate() {
            if is_read(index)
                && self.final_logs.iter().all(|(_, log)| log.database != *database)
                && self.changes.iter().any(|change| change.table == index)
            {
                return Err(format!("no replica of {database} has a log at the end of the run"));
            }
        }
        Ok(SurvivingLogs::of(&self.final_logs))
    }

    /// Returns the columns of the row that a change stored. A deletion has the row that it removed.
    fn columns(&self, index: usize) -> impl Iterator<Item = (&Symbol, &sql::Value)> {
        let Change { table, key, .. } = &self.changes[index];
        let versions = self.changes[..=index].iter().rev();
        let row = versions
            .filter(|it| (it.table, it.key) == (*table, *key))
            .find_map(|it| it.row.as_deref());
        let columns = self.tables[*table].columns.iter().zip(row.unwrap_or_default());
        columns.filter(|(_, it)| **it != sql::Value::Null)
    }

    pub(super) fn cite(&self, index: usize) -> Citation {
        let Change { signal, event, .. } = &self.changes[index];
        let says = describe_event(event.as_str(), self.columns(index));
        Citation { event: signal.event, at: signal.at, node: node_of(&signal.what), says }
    }

    /// Returns the change for which [`Self::cite`] gives this citation.
    pub(super) fn cited_event(&self, citation: &Citation) -> Option<CitedEvent> {
        let index = (0..self.changes.len()).find(|&index| {
            self.changes[index].signal.event == citation.event && self.cite(index) == *citation
        })?;
        let fields = self.columns(index).map(|(name, value)| match value {
            sql::Value::Int(number) => (name.as_str(), EventValue::Int(*number)),
            sql::Value::Bool(truth) => (name.as_str(), EventValue::Bool(*truth)),
            other => (name.as_str(), other.to_string().into()),
        });
        let name = self.changes[index].event.to_string();
        Some(CitedEvent { signal: None, name, fields: fields.collect() })
    }
}
