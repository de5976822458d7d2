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

use super::{Execution, Outcome, RowWrite, Values};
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
            variation.add_accesses_and_answers(outcome);

            let writes = writes_in_order(outcome).into_iter();
            let rows =
                writes.filter_map(|it| Some((it.request, it.signal.at, it.values.as_ref()?)));
            variation.add_by_request(outcome, SourceKind::WrittenRow, rows);

            let effects = outcome.effects.iter().map(|it| (it.request, it.signal.at, &it.values));
            variation.add_by_request(outcome, SourceKind::Effect, effects);
        }
        variation
    }

    /// Returns the sources that have several values among the executions like this one.
    pub(super) fn varying(&self, execution: &Execution) -> BTreeSet<Source> {
        let sources =
            self.0.get(&(execution.handler, execution.input.clone())).into_iter().flatten();
        sources.filter(|(_, values)| 1 < values.len()).map(|(source, _)| source.clone()).collect()
    }

    /// Adds only what other runs have read.
    pub(crate) fn add_reads(&mut self, other: Self) {
        for (execution, sources) in other.0 {
            let own = self.0.entry(execution).or_default();
            for (source, values) in
                sources.into_iter().filter(|(it, _)| it.kind == SourceKind::Read)
            {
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

    fn add(&mut self, execution: &Execution, kind: SourceKind, position: usize, values: &Values) {
        let sources = self.0.entry((execution.handler, execution.input.clone())).or_default();
        for (name, value) in values {
            let source = Source { kind, position, name: name.clone() };
            sources.entry(source).or_default().insert(value.clone());
        }
    }

    fn add_accesses_and_answers(&mut self, outcome: &Outcome) {
        for (index, execution) in outcome.executions.iter().enumerate() {
            if execution.racer.is_none() {
                continue;
            }
            for (position, access) in outcome.accesses_of(index).enumerate() {
                let Some(ended) = &access.ended else { continue };
                let mut values: Values = ended
                    .first
                    .iter()
                    .map(|(name, it)| (name.to_string(), it.to_string()))
                    .collect();
                // An outcome that was renumbered has the earlier number here.
                values.remove("request");
                values.extend(ended.text.map(|text| (String::new(), text.to_string())));
                let is_read = access.is(AccessKind::Read);
                let kind = if is_read { SourceKind::Read } else { SourceKind::Response };
                self.add(execution, kind, position, &values);
            }
            if let Some(end) = &execution.end {
                self.add(execution, SourceKind::Answer, 0, &end.fields);
            }
        }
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
            self.add(&executions[author], kind, counts[author], values);
            counts[author] += 1;
        }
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
