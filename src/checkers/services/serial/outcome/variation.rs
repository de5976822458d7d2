//! Finds the values that depend on the serial order of some actors.
//!
//! ```text
//!   each serial order ──▶ each racing execution ──▶ what it has read, written, sent and answered
//!   the same handler and input, the same source, several values ──▶ that source varies
//! ```
//!
//! A stale value does harm only if it differs from the current one, and a sum or a rounded number
//! may differ only in some states. A value that no order changes, but a race does, is that of an
//! intermediate state. It may be harmless in one state, and cross a limit in another.
//!
//! Limits: only the first row of a read is known.

use super::{Access, Execution, Outcome, RowWrite, Values};
use crate::{
    base::{order::Order as _, time::Time},
    vocabulary::accesses::AccessKind,
};
use std::collections::{BTreeMap, BTreeSet};

/// A place at which an execution has a value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    kind: SourceKind,
    /// The position among the execution's accesses, written rows or effects.
    position: usize,
    /// A column or a field. It is empty for the reply of Redis.
    name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SourceKind {
    Read,
    /// The answer to any other access.
    Response,
    WrittenRow,
    Effect,
    Answer,
}

/// The distinct values of each source.
type Sources = BTreeMap<Source, BTreeSet<String>>;

/// The values of the racing executions of some runs, by their handler and input.
#[derive(Default)]
pub(crate) struct Variation(BTreeMap<(&'static str, Values), Sources>);

impl Variation {
    pub(crate) fn of<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Self {
        let mut variation = Self::default();
        for outcome in outcomes {
            for (index, execution) in racing(outcome) {
                let sources = variation.sources_of(execution);
                add_accesses(sources, outcome.accesses_of(index).enumerate());
                if let Some(end) = &execution.end {
                    add_values(sources, SourceKind::Answer, 0, &end.fields);
                }
            }

            let writes = writes_in_order(outcome).into_iter();
            let rows =
                writes.filter_map(|it| Some((it.request, it.signal.at, it.values.as_ref()?)));
            variation.add_by_request(outcome, SourceKind::WrittenRow, rows);

            let effects = outcome.effects.iter().map(|it| (it.request, it.signal.at, &it.values));
            variation.add_by_request(outcome, SourceKind::Effect, effects);
        }
        variation
    }

    /// Like `of`, with only the values that the executions have read.
    pub(crate) fn of_reads(outcome: &Outcome) -> Self {
        let mut variation = Self::default();
        for (index, execution) in racing(outcome) {
            let accesses = outcome.accesses_of(index).enumerate();
            let reads = accesses.filter(|(_, access)| access.is(AccessKind::Read));
            add_accesses(variation.sources_of(execution), reads);
        }
        variation
    }

    /// Returns the sources that have several values among the executions like this one.
    pub(super) fn varying(&self, execution: &Execution) -> BTreeSet<Source> {
        let sources =
            self.0.get(&(execution.handler, execution.input.clone())).into_iter().flatten();
        sources.filter(|(_, values)| 1 < values.len()).map(|(source, _)| source.clone()).collect()
    }

    /// Adds the values of other runs.
    pub(crate) fn merge(&mut self, other: Self) {
        for (execution, sources) in other.0 {
            let own = self.0.entry(execution).or_default();
            for (source, values) in sources {
                own.entry(source).or_default().extend(values);
            }
        }
    }

    /// Returns whether it has another value at a source that has only one in all serial orders.
    pub(crate) fn has_intermediate_value(&self, serial: &Self) -> bool {
        for (execution, sources) in &self.0 {
            for (source, values) in sources {
                let expected = serial.0.get(execution).and_then(|it| it.get(source));
                if expected.is_some_and(|expected| expected.len() == 1 && expected != values) {
                    return true;
                }
            }
        }
        false
    }

    fn sources_of(&mut self, execution: &Execution) -> &mut Sources {
        self.0.entry((execution.handler, execution.input.clone())).or_default()
    }

    /// Adds items that name only their request and time. Each counts for the racing execution that
    /// its request has started last, and a tick has no request.
    fn add_by_request<'v>(
        &mut self,
        outcome: &Outcome,
        kind: SourceKind,
        items: impl Iterator<Item = (Option<u32>, Time, &'v Values)>,
    ) {
        let executions = &outcome.executions;
        let mut counts = vec![0; executions.len()];
        for (request, at, values) in items {
            let started = &executions[..executions.partition_point(|it| it.start.at <= at)];
            let is_author = |it: &Execution| it.racer.is_some() && it.request == request;
            let Some(author) = started.iter().rposition(is_author) else { continue };
            add_values(self.sources_of(&executions[author]), kind, counts[author], values);
            counts[author] += 1;
        }
    }
}

/// Lists the executions that take part in the race, with their indices.
fn racing(outcome: &Outcome) -> impl Iterator<Item = (usize, &Execution)> {
    outcome.executions.iter().enumerate().filter(|(_, execution)| execution.racer.is_some())
}

fn add_values(sources: &mut Sources, kind: SourceKind, position: usize, values: &Values) {
    for (name, value) in values {
        let source = Source { kind, position, name: name.clone() };
        sources.entry(source).or_default().insert(value.clone());
    }
}

/// Adds the results of accesses. Each comes with its position in the execution.
fn add_accesses<'a>(sources: &mut Sources, accesses: impl Iterator<Item = (usize, &'a Access)>) {
    for (position, access) in accesses {
        let Some(ended) = &access.ended else { continue };
        let mut values: Values =
            ended.first.iter().map(|(name, it)| (name.to_string(), it.to_string())).collect();
        // An outcome that was renumbered has the earlier number here.
        values.remove("request");
        values.extend(ended.text.map(|text| (String::new(), text.to_string())));
        let is_read = access.is(AccessKind::Read);
        let kind = if is_read { SourceKind::Read } else { SourceKind::Response };
        add_values(sources, kind, position, &values);
    }
}

/// Lists the writes by time, and those of one commit by table and id.
fn writes_in_order(outcome: &Outcome) -> Vec<&RowWrite> {
    let mut writes = Vec::new();
    for ((table, id), row) in &outcome.rows {
        // An id is a text, so its length comes first.
        writes
            .extend(row.writes.iter().map(|write| ((write.signal.at, table, id.len(), id), write)));
    }
    writes.order_by_key(|(place, _)| *place);
    writes.into_iter().map(|(_, write)| write).collect()
}
