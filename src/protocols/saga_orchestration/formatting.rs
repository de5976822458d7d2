//! Timeline formatting for the messages and records of orchestrated sagas.
//!
//! ```text
//!   orchestrator → payment   Undo(step 2 of saga 1)
//!   payment                  fsyncs undid step 2 of saga 1; balance 14 by +5, balance 15 by -5
//!   orchestrator             fsyncs saga 1 compensates, steps: done, undone, undone, pending, pending; compensated
//! ```
//!
//! Each line shows the steps and their states. Derived `Debug` output would fill the short timeline
//! lines with table names and versions.

use super::{
    Record, StepId, StepRequest,
    calls::decode_call_id,
    journal::{Direction, EndState, Row, Saga, StepState},
};
use crate::{
    engine::events::facts::SagaOutcome,
    protocols::blocks::{database, rpc::CallId},
};
use std::fmt::{Debug, Formatter, Result};

/// Formats a call id as the request that it stands for.
pub(super) fn call_text(id: CallId) -> String {
    let (kind, step) = decode_call_id(id);
    format!("{kind:?} {step:?}")
}

impl Debug for StepId {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let Self { saga, step } = self;
        write!(f, "step {step} of saga {saga}")
    }
}

impl Debug for StepRequest {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        self.at.fmt(f)
    }
}

impl Debug for Record {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Saga(database::Record::Committed(commit)) if is_purge(commit) => {
                write!(f, "saga {} is deleted", commit.changes[0].id.key.0)
            }
            Self::Saga(database::Record::Committed(commit)) => {
                let rows = commit.changes.iter().map(|change| &change.row);
                write_list(f, rows.filter(|row| !matches!(row, Some(Row::Plans(_)))))
            }
            Self::Service(database::Record::Committed(commit)) => {
                write_list(f, commit.changes.iter().filter_map(|change| change.row.as_ref()))
            }
            Self::Saga(other) => other.fmt(f),
            Self::Service(other) => other.fmt(f),
        }
    }
}

/// Returns whether a commit deletes a saga's rows, rather than only its outcome.
fn is_purge(commit: &database::Commit<Row>) -> bool {
    commit.changes.len() > 1 && commit.changes.iter().all(|change| change.row.is_none())
}

fn write_list<T: FormatCompact>(f: &mut Formatter<'_>, parts: impl Iterator<Item = T>) -> Result {
    for (nth, part) in parts.enumerate() {
        if nth > 0 {
            f.write_str("; ")?;
        }
        part.fmt_compact(f)?;
    }
    Ok(())
}

/// A value with a compact format for event timelines.
pub(super) trait FormatCompact {
    fn fmt_compact(&self, f: &mut Formatter<'_>) -> Result;
}

impl FormatCompact for &Option<Row> {
    fn fmt_compact(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Some(Row::Sagas(saga)) => saga.fmt_compact(f),
            Some(Row::Ends(EndState { end, .. })) => f.write_str(match end {
                SagaOutcome::Done => "completed",
                SagaOutcome::Compensated => "compensated",
                SagaOutcome::Partial => "partially completed",
                SagaOutcome::Parked => "parked",
            }),
            Some(Row::Plans(_)) => Ok(()),
            None => f.write_str("resumed"),
        }
    }
}

impl FormatCompact for Saga {
    fn fmt_compact(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "saga {} {}, steps: ", self.number, direction_text(self.course))?;
        for (nth, state) in self.steps.iter().enumerate() {
            f.write_str(if nth > 0 { ", " } else { "" })?;
            f.write_str(state_text(*state))?;
        }
        Ok(())
    }
}

pub(super) const fn direction_text(direction: Direction) -> &'static str {
    match direction {
        Direction::Forward => "runs",
        Direction::Backward => "compensates",
    }
}

pub(super) const fn state_text(state: StepState) -> &'static str {
    match state {
        StepState::Waits => "pending",
        StepState::Called => "called",
        StepState::Done => "done",
        StepState::Refused => "refused",
        StepState::Undone => "undone",
        StepState::UndoRefused => "not undone",
        StepState::Replacing => "being replaced",
    }
}
