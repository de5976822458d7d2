//! The typed content of a violation, of which a witness has only the text.
//!
//! ```text
//!   "p3 was in doubt about t15 for 5.06s (limit 1s)"
//!        Finding { kind: Late, deadline: 1s until 1.193s, subjects: [txn 15], cited: [txn.voted, …] }
//! ```
//!
//! A checker states what only it knows, and `scenario::findings` derives the rest from the cited
//! signals. It is defined in the engine because a run's details carry it.

use crate::{
    base::{ids::OpId, symbol::Symbol},
    engine::{
        api::{declarations::Symptom, guarantees::Exception},
        events::{named::EventValue, signal::Signal},
        prelude::*,
    },
};

/// A field's name and value.
pub(crate) type NamedField = (&'static str, EventValue);

/// What is known about one violated property.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Finding {
    pub(crate) kind: FindingKind,
    pub(crate) deadline: Option<TimeLimit>,
    /// The fields that identify what the violation is about, such as `order 8`, the best first.
    pub(crate) subjects: Vec<NamedField>,
    /// Nodes that take part in the violation, although they may have no cited event.
    pub(crate) nodes: Vec<NodeId>,
    /// One event for each citation of the witness, in its order.
    pub(crate) cited: Vec<CitedEvent>,
    /// The events, tables, fields and columns that the violated rule names.
    pub(crate) names: Vec<Symbol>,
    /// The likeliest first.
    pub(crate) setup: Vec<PermittingSetting>,
    /// The checker's own story, which takes the place of the one from the causal graph.
    pub(crate) account: Option<Account>,
}

/// A setting that permits a violation.
#[derive(Clone, Debug)]
pub(crate) struct PermittingSetting {
    /// `None` for the advice of a checker.
    pub(crate) exception: Option<Exception>,
    pub(crate) sentence: String,
    /// The only symptom that it permits, if the protocol declares one.
    pub(crate) symptom: Option<Symptom>,
}

/// A violation in one sentence, and the steps that led to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) summary: String,
    /// In the order of time.
    pub(crate) steps: Vec<AccountStep>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AccountStep {
    pub(crate) signal: Signal,
    pub(crate) node: NodeId,
    pub(crate) request: Option<OpId>,
    pub(crate) actor: String,
    pub(crate) predicate: String,
}

/// What establishes a violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FindingKind {
    /// The cited events.
    #[default]
    Occurred,
    /// A deadline that passed.
    Late,
    /// The end of the run, at which an effect was missing or the state was wrong.
    Unfinished,
}

/// A missed deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeLimit {
    pub(crate) due_at: Time,
    pub(crate) limit: Duration,
}

/// The named event or custom fact that a citation describes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CitedEvent {
    /// The index of its first signal, unless the checker describes events in its own words.
    pub(crate) signal: Option<usize>,
    /// Empty if the protocol has no name for it.
    pub(crate) name: String,
    pub(crate) fields: Vec<NamedField>,
}

impl Finding {
    pub(crate) fn of_kind(kind: FindingKind) -> Self {
        Self { kind, ..Self::default() }
    }

    /// Returns the finding for a time limit that began at `since`.
    pub(crate) fn late(since: Time, limit: Duration) -> Self {
        let deadline = Some(TimeLimit { due_at: since + limit, limit });
        Self { deadline, ..Self::of_kind(FindingKind::Late) }
    }
}

impl CitedEvent {
    pub(crate) fn get(&self, name: &str) -> Option<&EventValue> {
        self.fields.iter().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    pub(crate) fn int(&self, name: &str) -> Option<i64> {
        match self.get(name)? {
            EventValue::Int(number) => Some(*number),
            _ => None,
        }
    }
}
