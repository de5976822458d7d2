//! The coverage of a model: what its handlers, statements and branches did in a run or a sweep.
//!
//! ```text
//!   components ──Observation──▶ Tally ──with the blueprint──▶ ModelCoverage ──▶ findings · text · JSON
//! ```
//!
//! A tally has a row for each action, and then one for each handler. `ModelCoverage` names its
//! subjects itself, so that `merge` needs no scenario.

pub(crate) mod findings;
pub(crate) mod risks;
pub(crate) mod situations;
pub(crate) mod text;

use super::{
    Blueprint,
    actions::{ActionKind, Code, TriggerKind},
};
use crate::{
    base::{order::Order as _, symbol::Symbol, text::diagnostic::position},
    engine::observe::tally::{Counter, Tally},
};
use risks::Risks;
use serde::{Deserialize, Serialize};
use situations::Situations;
use std::collections::BTreeMap;

/// The code of an error that is no SQL error: a field is missing, or has the wrong type.
pub(crate) const BAD_FIELD: &str = "bad_field";

/// What is counted about a handler or an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Observation {
    /// An event, job or webhook was sent for the handler.
    Sent,
    Started,
    /// It started while another execution was running.
    Overlapped,
    Succeeded,
    /// With the reason.
    Refused,
    /// With the reason.
    Failed,
    /// Its instance had no room for it.
    Rejected,
    DeadLettered,
    /// The action ended, with or without an error.
    Ran,
    /// It returned or wrote a row, or found an entry of a cache.
    Matched,
    Waited,
    /// With the SQLSTATE, or [`BAD_FIELD`].
    Error,
    /// With the field of the request that a query turned into NULL.
    Erased,
    /// The `then` of an `If`, or the `on_miss` or `on_failure` of another action, was taken.
    Branched,
}

impl Code {
    /// Returns the row of a handler's counts, which its versions share.
    pub(crate) fn row_of_handler(&self, name: Symbol) -> Option<usize> {
        Some(self.actions.len() + self.handlers.iter().position(|handler| handler.name == name)?)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ModelCoverage {
    pub(crate) handlers: Vec<HandlerCounts>,
    /// The statements, and every other action that has ended in an error.
    pub(crate) statements: Vec<StatementCounts>,
    pub(crate) branches: Vec<BranchCounts>,
    #[serde(default)]
    pub(crate) situations: Situations,
    /// Empty in the shards of earlier releases.
    #[serde(default)]
    pub(crate) risks: Risks,
}

/// A part of a scenario, such as a handler or an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subject {
    /// The name of the handler, or the action's step.
    pub(crate) name: String,
    pub(crate) line: usize,
    /// In bytes from the start of the scenario.
    pub(crate) offset: usize,
    /// Whether the scenario lists it under `intended`.
    pub(crate) intended: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandlerCounts {
    #[serde(flatten)]
    pub(crate) subject: Subject,
    pub(crate) trigger: TriggerKind,
    pub(crate) sent: u64,
    pub(crate) started: u64,
    pub(crate) overlapped: u64,
    pub(crate) succeeded: u64,
    /// By reason.
    pub(crate) refused: BTreeMap<String, u64>,
    pub(crate) failed: BTreeMap<String, u64>,
    pub(crate) rejected: u64,
    pub(crate) dead_lettered: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatementCounts {
    #[serde(flatten)]
    pub(crate) subject: Subject,
    /// The SQL on one line, or the action's name.
    pub(crate) text: String,
    pub(crate) writes: bool,
    pub(crate) ran: u64,
    pub(crate) matched: u64,
    pub(crate) waited: u64,
    /// By SQLSTATE, or under [`BAD_FIELD`].
    pub(crate) errors: BTreeMap<String, ErrorCount>,
    /// By the name of the field.
    pub(crate) erased: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ErrorCount {
    pub(crate) count: u64,
    pub(crate) example: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BranchCounts {
    #[serde(flatten)]
    pub(crate) subject: Subject,
    /// `then`, `else`, `on_miss` or `on_failure`.
    pub(crate) branch: String,
    pub(crate) taken: u64,
}

impl Subject {
    pub(crate) fn new(blueprint: &Blueprint, scenario: &str, name: &str, offset: usize) -> Self {
        let line = position(scenario, offset).0;
        Self { name: name.to_owned(), line, offset, intended: blueprint.is_intended(name) }
    }
}

/// The counters of one handler or action.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a>(pub(crate) &'a [Counter]);

impl<'a> Row<'a> {
    pub(crate) fn all(self, observation: Observation) -> impl Iterator<Item = &'a Counter> {
        self.0.iter().filter(move |counter| counter.kind == observation as u8)
    }

    pub(crate) fn total(self, observation: Observation) -> u64 {
        self.all(observation).map(|counter| counter.count).sum()
    }

    fn by_detail(self, observation: Observation) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        counts.extend(
            self.all(observation).map(|counter| (counter.detail.to_owned(), counter.count)),
        );
        counts
    }
}

impl ModelCoverage {
    /// `scenario` is the text that the blueprint was compiled from.
    pub(crate) fn new(blueprint: &Blueprint, scenario: &str, tally: &Tally) -> Self {
        let code = &blueprint.code;
        let mut coverage = Self { situations: Situations::of(tally), ..Self::default() };
        let subject = |name: &str, offset: usize| Subject::new(blueprint, scenario, name, offset);
        for (index, handler) in code.handlers.iter().enumerate() {
            let row = code.actions.len() + index;
            if code.row_of_handler(handler.name) == Some(row) {
                let subject = subject(handler.name.as_str(), handler.span.start);
                coverage.handlers.push(HandlerCounts::new(
                    subject,
                    handler.trigger,
                    Row(tally.row(row)),
                ));
            }
        }
        for (index, action) in code.actions.iter().enumerate() {
            let row = Row(tally.row(index));
            let subject = || subject(code.step_of(index), action.span.start);
            let is_statement = action.statement.is_some()
                || action.step.is_some() && matches!(action.kind, ActionKind::Row { .. });
            let is_program_with_sql =
                matches!(action.kind, ActionKind::Program) && !row.0.is_empty();
            if is_statement || is_program_with_sql || row.total(Observation::Error) > 0 {
                let text = action.statement.as_ref().map_or(action.name, |sql| &sql.line);
                let writes = is_statement && !action.writes.is_empty();
                coverage.statements.push(StatementCounts::new(subject(), text, writes, row));
            }
            let taken = row.total(Observation::Branched);
            let branches = match action.kind {
                ActionKind::If => {
                    let evaluated = row.total(Observation::Ran) - row.total(Observation::Error);
                    vec![("then", taken), ("else", evaluated - taken)]
                }
                ActionKind::CacheGet => vec![("on_miss", taken)],
                ActionKind::Try if action.step.is_some() => vec![("on_failure", taken)],
                _ => Vec::new(),
            };
            coverage.branches.extend(branches.into_iter().map(|(branch, taken)| BranchCounts {
                subject: subject(),
                branch: branch.to_owned(),
                taken,
            }));
        }
        coverage.statements.order_by_key(|statement| statement.subject.offset);
        coverage.branches.order_by_key(|branch| (branch.subject.offset, branch.branch == "else"));
        coverage
    }

    pub(crate) fn is_within_limits(&self) -> bool {
        self.clone().add(self.clone()).is_some()
    }

    /// Adds the counts of other seeds. Returns `None` if they belong to another model, or overflow.
    pub(crate) fn add(&mut self, other: Self) -> Option<()> {
        let sizes = |own: &Self| (own.handlers.len(), own.branches.len());
        (sizes(self) == sizes(&other)).then_some(())?;
        for (own, other) in self.handlers.iter_mut().zip(other.handlers) {
            own.add(other)?;
        }
        for (own, other) in self.branches.iter_mut().zip(other.branches) {
            (own.subject == other.subject).then_some(())?;
            add(&mut own.taken, other.taken)?;
        }
        self.situations.add(other.situations);
        self.risks.add(other.risks);
        for other in other.statements {
            match self.statements.iter_mut().find(|own| own.subject == other.subject) {
                Some(own) => own.add(other)?,
                None => self.statements.push(other),
            }
        }
        self.statements.order_by_key(|statement| statement.subject.offset);
        Some(())
    }
}

impl HandlerCounts {
    fn new(subject: Subject, trigger: TriggerKind, row: Row<'_>) -> Self {
        Self {
            subject,
            trigger,
            sent: row.total(Observation::Sent),
            started: row.total(Observation::Started),
            overlapped: row.total(Observation::Overlapped),
            succeeded: row.total(Observation::Succeeded),
            refused: row.by_detail(Observation::Refused),
            failed: row.by_detail(Observation::Failed),
            rejected: row.total(Observation::Rejected),
            dead_lettered: row.total(Observation::DeadLettered),
        }
    }

    fn add(&mut self, other: Self) -> Option<()> {
        (self.subject == other.subject).then_some(())?;
        add(&mut self.sent, other.sent)?;
        add(&mut self.started, other.started)?;
        add(&mut self.overlapped, other.overlapped)?;
        add(&mut self.succeeded, other.succeeded)?;
        add(&mut self.rejected, other.rejected)?;
        add(&mut self.dead_lettered, other.dead_lettered)?;
        add_all(&mut self.refused, other.refused)?;
        add_all(&mut self.failed, other.failed)
    }
}

impl StatementCounts {
    fn new(subject: Subject, text: &str, writes: bool, row: Row<'_>) -> Self {
        let mut errors = BTreeMap::new();
        for Counter { detail, count, example, .. } in row.all(Observation::Error) {
            errors.insert(
                (*detail).to_owned(),
                ErrorCount { count: *count, example: example.clone() },
            );
        }
        Self {
            subject,
            text: text.to_owned(),
            writes,
            ran: row.total(Observation::Ran),
            matched: row.total(Observation::Matched),
            waited: row.total(Observation::Waited),
            errors,
            erased: row.by_detail(Observation::Erased),
        }
    }

    fn add(&mut self, other: Self) -> Option<()> {
        add(&mut self.ran, other.ran)?;
        add(&mut self.matched, other.matched)?;
        add(&mut self.waited, other.waited)?;
        for (code, ErrorCount { count, example }) in other.errors {
            let own = self.errors.entry(code).or_default();
            add(&mut own.count, count)?;
            own.example = own.example.take().into_iter().chain(example).min();
        }
        add_all(&mut self.erased, other.erased)
    }
}

/// The limit on a sum of counts from files, so that sums of several counts do not overflow.
const COUNT_MAX: u64 = 1 << 48;

fn add(sum: &mut u64, count: u64) -> Option<()> {
    *sum = sum.checked_add(count).filter(|sum| *sum <= COUNT_MAX)?;
    Some(())
}

fn add_all(sums: &mut BTreeMap<String, u64>, counts: BTreeMap<String, u64>) -> Option<()> {
    counts.into_iter().try_for_each(|(name, count)| add(sums.entry(name).or_default(), count))
}
