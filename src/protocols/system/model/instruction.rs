//! The instructions that a handler's actions compile to.
//!
//! Nested actions are flattened into one list, in which [`Control`] instructions jump. Names are
//! resolved to indexes into the model, and every remote action carries its route.

use super::{
    Callee, control::Control, messages::session::Ending, op::Op, remote::RemoteAction,
    route::Route, values::Shared,
};
use crate::{
    base::{sampler::Sampler, text::source::Span},
    protocols::system::prelude::*,
    sql::SavepointVerb,
};

pub(crate) struct Instruction {
    /// The step that marks the action's start.
    pub(crate) step: u16,
    /// The action's position in the scenario.
    pub(crate) span: Span,
    pub(crate) kind: InstructionKind,
}

/// An action. Caches, lease services and views are indexes into the model.
pub(crate) enum InstructionKind {
    Transaction {
        ops: Shared<Vec<Op>>,
        route: Route,
    },
    Statement(StatementModel),
    Control(Control),
    /// An operation on the handler's own fields.
    Local(Op),
    /// `follows_commit`: the event has the fields that the preceding transaction ended with.
    Publish {
        topic: Symbol,
        name: Symbol,
        follows_commit: bool,
        dual_write: Option<DualWrite>,
        /// The `after` of a job.
        delay: Option<Duration>,
        route: Route,
    },
    Call(Callee),
    /// A hit skips the next `on_miss` instructions.
    CacheGet {
        cache: usize,
        on_miss: usize,
        route: Route,
    },
    /// A request to the cache or lease service of this name.
    Remote(Symbol, Route, Box<dyn RemoteAction>),
    Acquire(usize, Route),
    Query(usize, Route),
    Compute(Sampler),
    Emit(Symbol),
    Reply,
    /// An index into the model's programs.
    Program(usize),
}

impl InstructionKind {
    /// Returns the operations that commit with this action.
    pub(crate) fn committed_ops(&self) -> &[Op] {
        match self {
            Self::Transaction { ops, .. }
            | Self::Statement(StatementModel { ops, role: StatementRole::Autocommit, .. }) => ops,
            Self::Statement(StatementModel { role: StatementRole::Commit(ops), .. }) => ops,
            _ => &[],
        }
    }

    /// Returns whether the scenario writes the action, so that it marks its step.
    pub(crate) fn is_written(&self) -> bool {
        match self {
            Self::Control(control) => control.is_written(),
            Self::Statement(statement) => match &statement.ops[..] {
                [Op::Once { .. } | Op::Begin] => false,
                [op @ Op::Sql(sql)] => {
                    sql.tag.is_some() || op.savepoint_verb() != Some(SavepointVerb::Release)
                }
                _ => true,
            },
            _ => true,
        }
    }

    /// Returns whether the action may commit a write.
    pub(crate) fn is_write(&self) -> bool {
        self.committed_ops().iter().any(Op::is_write)
    }
}

/// A round trip of a session.
pub(crate) struct StatementModel {
    pub(crate) database: usize,
    pub(crate) ops: Shared<Vec<Op>>,
    pub(crate) role: StatementRole,
    /// Whether running it twice has the effect of running it once.
    pub(crate) is_repeatable: bool,
    pub(crate) on_standby: bool,
}

pub(crate) enum StatementRole {
    Autocommit,
    InTransaction,
    /// With the operations that the transaction may have run.
    Commit(Vec<Op>),
}

impl StatementModel {
    pub(crate) fn ending(&self) -> Ending {
        if let StatementRole::InTransaction = self.role { Ending::None } else { Ending::Commit }
    }
}

/// The place of a `Publish` relative to the write that it belongs to, if both are in one list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DualWrite {
    /// It follows the transaction at this step, which records that the event is owed.
    After(u16),
    /// It precedes the list's first write, or the commit of the transaction that it is in.
    Before,
}
