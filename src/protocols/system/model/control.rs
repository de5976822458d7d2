//! The control flow of a flat list of actions, in a service or inside a database's transaction.
//!
//! ```text
//!   If(skip) then… Skip(skip) else…        Try(length) body… EndTry(skip) on_failure…
//!   query Loop(skip) body… Repeat          Begin(length) statements… commit
//!   SAVEPOINT Savepoint(rollback) body… RELEASE EndSavepoint
//! ```
//!
//! Distances count actions, so a list can be part of a longer one. A failure unwinds the frames up
//! to the innermost `Try`, as an exception does.

use super::{
    op::Op,
    values::{Context, Reason, SQLSTATE, Shared, id_of},
};
use crate::{
    protocols::system::prelude::*,
    sql::{Expression, Row, Statement, Value},
};
use serde::Serialize;
use std::sync::Arc;

/// An action that computes fields or selects the next action.
#[derive(Clone, Serialize)]
pub(crate) enum Control {
    /// Assigns the fields in order. NULL removes a field.
    Let(Vec<(Symbol, Shared<Expression>)>),
    /// Skips this many actions unless the condition is true.
    If(Shared<Expression>, usize),
    Skip(usize),
    /// The body has `length` actions, and is followed by `EndTry`.
    Try {
        attempts: u16,
        length: usize,
        #[serde(skip_serializing_if = "Option::is_none")]
        policy: Option<Arc<TryPolicy>>,
    },
    /// Skips `on_failure`, which has this many actions.
    EndTry(usize),
    /// Follows its query. Without rows it skips this many actions, of which `Repeat` is the last.
    Loop(Shared<Statement>, usize),
    Repeat,
    /// The transaction has this many actions, of which its commit is the last.
    Begin(usize),
    Abort(Reason),
    /// Ends the `on_failure` of a `Try` that passes its failure on.
    Rethrow,
    /// Follows the statement that defines a savepoint. These operations undo and release it.
    Savepoint(Shared<Vec<Op>>),
    EndSavepoint,
}

/// The settings of a `Try` that does not retry every failure, or that passes the last one on.
#[derive(Serialize)]
pub(crate) struct TryPolicy {
    /// SQLSTATEs and reasons. If it is empty, every failure is retried, and no refusal.
    pub(crate) retry_on: Vec<Symbol>,
    pub(crate) rethrows: bool,
}

impl TryPolicy {
    fn retries(&self, reason: Reason, sqlstate: Option<Scalar>) -> bool {
        // The field may be left from an error that an inner `Try` has caught.
        let is_current = |code: &Symbol| {
            matches!(reason, Reason::Refusal(_) | Reason::Exception(_))
                || reason_of_sqlstate(code.as_str()) == reason
        };
        let code = sqlstate.and_then(Scalar::as_text).filter(is_current);
        let is_named = |name: &Symbol| Some(*name) == code || name.as_str() == reason.as_str();
        self.retry_on.iter().any(is_named) || self.retry_on.is_empty() && reason.is_transient()
    }
}

/// The SQLSTATE of a session beyond `max_connections`.
pub(crate) const TOO_MANY_CONNECTIONS: &str = "53300";

pub(crate) fn reason_of_sqlstate(code: &str) -> Reason {
    match code {
        "40001" | "40P01" | "55P03" => Reason::Conflict,
        TOO_MANY_CONNECTIONS => Reason::Unavailable,
        "23505" => Reason::AlreadyExists,
        "23514" => Reason::OutOfRange,
        _ => Reason::Refused,
    }
}

impl Control {
    /// Returns whether the scenario writes it, so that it is a step for faults.
    pub(crate) fn is_written(&self) -> bool {
        use Control::{Abort, Begin, If, Let, Try};
        matches!(self, Let(_) | If(..) | Try { .. } | Begin(_) | Abort(_))
    }
}

/// The inputs of an expression besides the fields.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    /// Nanoseconds since the start of the run, on the node's clock.
    pub(crate) now: i64,
    /// Different for each evaluation.
    pub(crate) entropy: u64,
}

impl Moment {
    /// Returns the same instant with other entropy.
    pub(crate) fn advanced(self) -> Self {
        Self { entropy: id_of(&self.entropy), ..self }
    }
}

/// An open construct. Positions are indexes into the list of actions.
#[derive(Clone, Serialize)]
enum Frame {
    Try {
        first: usize,
        on_failure: usize,
        attempts_left: u16,
        #[serde(skip_serializing_if = "Option::is_none")]
        policy: Option<Arc<TryPolicy>>,
    },
    Loop {
        start: usize,
        query: Shared<Statement>,
        rows: Arc<[Row]>,
        current: usize,
    },
    Transaction {
        commit: usize,
    },
    Savepoint {
        start: usize,
        is_rolled_back: bool,
    },
    /// The `on_failure` of a `Try` that passes this failure on.
    Caught {
        reason: Reason,
        sqlstate: Option<Scalar>,
    },
}

/// The result of unwinding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caught {
    Retrying,
    /// The `on_failure` of a `Try` is next.
    Handling,
    No,
}

/// The open constructs of one execution, innermost last.
#[derive(Clone, Default, Serialize)]
pub(crate) struct Frames {
    stack: Vec<Frame>,
    /// The result of the query that precedes a `Loop`.
    pub(crate) rows: Option<Arc<[Row]>>,
}

impl Frames {
    pub(crate) fn is_empty(&self) -> bool {
        self.stack.is_empty() && self.rows.is_none()
    }

    /// Lists the start, the rows and the current row of each open loop, outermost first.
    pub(crate) fn loops(&self) -> impl Iterator<Item = (usize, &Arc<[Row]>, usize)> {
        self.stack.iter().filter_map(|frame| match frame {
            Frame::Loop { start, rows, current, .. } => Some((*start, rows, *current)),
            _ => None,
        })
    }

    /// Runs the action at `next`. On success the caller continues after `next`.
    pub(crate) fn perform(
        &mut self,
        control: &Control,
        next: &mut usize,
        fields: &mut Fields,
        mut moment: Moment,
    ) -> Result<(), Reason> {
        match *control {
            Control::Let(ref values) => {
                for (name, expression) in values {
                    moment = moment.advanced();
                    assign(fields, *name, &evaluate(expression, fields, moment)?);
                }
            }
            Control::If(ref condition, skip) => match evaluate(condition, fields, moment)? {
                Value::Bool(true) => {}
                Value::Bool(false) | Value::Null => *next += skip,
                _ => return Err(Reason::BadField),
            },
            Control::Skip(skip) => *next += skip,
            Control::Try { attempts, length, ref policy } => {
                if policy.is_some() {
                    fields.remove(*SQLSTATE);
                }
                self.stack.push(Frame::Try {
                    first: *next + 1,
                    on_failure: *next + length + 2,
                    attempts_left: attempts - 1,
                    policy: policy.clone(),
                });
            }
            Control::EndTry(skip) => {
                assert!(matches!(self.stack.pop(), Some(Frame::Try { .. })), "constructs nest");
                *next += skip;
            }
            Control::Loop(ref query, skip) => {
                // A repeated query that has committed with the `once_per` key returns no rows.
                let rows = self.rows.take().unwrap_or_default();
                if rows.is_empty() {
                    *next += skip;
                } else {
                    load_row(fields, query.columns(), rows.first());
                    let start = *next;
                    let query = query.clone();
                    self.stack.push(Frame::Loop { start, query, rows, current: 0 });
                }
            }
            Control::Repeat => self.repeat(next, fields),
            Control::Begin(length) => {
                self.stack.push(Frame::Transaction { commit: *next + length });
            }
            Control::Abort(reason) => return Err(reason.resolved(fields)),
            Control::Rethrow => return Err(self.rethrow(fields)),
            Control::Savepoint(_) => {
                self.stack.push(Frame::Savepoint { start: *next, is_rolled_back: false });
            }
            Control::EndSavepoint => {
                assert!(
                    matches!(self.stack.pop(), Some(Frame::Savepoint { .. })),
                    "constructs nest"
                );
            }
        }
        Ok(())
    }

    fn repeat(&mut self, next: &mut usize, fields: &mut Fields) {
        let Some(Frame::Loop { start, query, rows, current }) = self.stack.last_mut() else {
            unreachable!("constructs nest")
        };
        *current += 1;
        if *current < rows.len() {
            load_row(fields, query.columns(), rows.get(*current));
            *next = *start;
        } else {
            self.stack.pop();
        }
    }

    fn rethrow(&mut self, fields: &mut Fields) -> Reason {
        let Some(Frame::Caught { reason, sqlstate }) = self.stack.pop() else {
            unreachable!("constructs nest")
        };
        match sqlstate {
            Some(code) => fields.set(*SQLSTATE, code),
            None => fields.remove(*SQLSTATE),
        }
        reason
    }

    /// Closes the open transaction and the constructs in it, and moves `next` to its commit.
    pub(crate) fn leave_transaction(&mut self, next: &mut usize) {
        while let Some(frame) = self.stack.pop() {
            if let Frame::Transaction { commit } = frame {
                *next = commit;
                return;
            }
        }
        unreachable!("a transaction is open")
    }

    /// Returns whether a failure of the current action would end an open transaction.
    pub(crate) fn would_leave_transaction(&self) -> bool {
        self.stack[self.first_unwound()..]
            .iter()
            .any(|frame| matches!(frame, Frame::Transaction { .. }))
    }

    /// Returns the position of the outermost frame that a failure of the current action would end.
    fn first_unwound(&self) -> usize {
        let catcher = self.stack.iter().rposition(|frame| matches!(frame, Frame::Try { .. }));
        catcher.map_or(0, |position| position + 1)
    }

    /// Returns the start of the outermost savepoint that a failure of the current action would leave.
    pub(crate) fn left_savepoint(&self) -> Option<usize> {
        self.stack[self.first_unwound()..].iter().find_map(|frame| match *frame {
            Frame::Savepoint { start, .. } => Some(start),
            _ => None,
        })
    }

    /// Like [`Self::left_savepoint`], but only once: the caller sends the rollback.
    pub(crate) fn roll_back_savepoint(&mut self) -> Option<usize> {
        let first = self.first_unwound();
        self.stack[first..].iter_mut().find_map(|frame| match frame {
            Frame::Savepoint { start, is_rolled_back } => {
                Some((!std::mem::replace(is_rolled_back, true)).then_some(*start))
            }
            _ => None,
        })?
    }

    /// Unwinds to the innermost `Try`, and sets `next` to the action that runs next.
    pub(crate) fn catch(
        &mut self,
        reason: Reason,
        next: &mut usize,
        context: &mut Context,
    ) -> Caught {
        while let Some(frame) = self.stack.pop() {
            let Frame::Try { first, on_failure, attempts_left, policy } = frame else { continue };
            let sqlstate = context.fields.get(*SQLSTATE);
            let retries = policy
                .as_ref()
                .map_or(reason.is_transient(), |policy| policy.retries(reason, sqlstate));
            if retries && attempts_left > 0 {
                let attempts_left = attempts_left - 1;
                self.stack.push(Frame::Try { first, on_failure, attempts_left, policy });
                context.fields.remove(*SQLSTATE);
                *next = first;
                return Caught::Retrying;
            }
            if policy.is_some_and(|policy| policy.rethrows) {
                self.stack.push(Frame::Caught { reason, sqlstate });
            }
            context.set_reason(reason);
            *next = on_failure;
            return Caught::Handling;
        }
        Caught::No
    }
}

pub(super) fn evaluate(
    expression: &Expression,
    fields: &Fields,
    moment: Moment,
) -> Result<Value, Reason> {
    let value = |(name, _): &(Symbol, _)| fields.get(*name).map_or(Value::Null, Value::from_scalar);
    let values: Vec<Value> = expression.parameters().iter().map(value).collect();
    expression.evaluate(&values, moment.now, moment.entropy).map_err(|_| Reason::BadField)
}

pub(super) fn assign(fields: &mut Fields, name: Symbol, value: &Value) {
    match value.to_scalar() {
        Some(value) => fields.set(name, value),
        None => fields.remove(name),
    }
}

/// Copies the named columns of a result into fields. Without a row they are NULL.
pub(crate) fn load_row(fields: &mut Fields, columns: &[Symbol], row: Option<&Row>) {
    for (index, &name) in columns.iter().enumerate().filter(|(_, name)| is_field(**name)) {
        assign(fields, name, row.map_or(&Value::Null, |row| &row[index]));
    }
}

/// Returns whether a result's column has a name.
pub(crate) fn is_field(column: Symbol) -> bool {
    column.as_str() != "?column?"
}
