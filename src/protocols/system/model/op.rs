//! The operations that a handler's database actions compile to.
//!
//! ```text
//!   Transaction([Insert(…), Outbox(…)]) with once_per ──▶ [Once, Insert, Outbox]
//! ```

use super::{control::Control, values::Shared};
use crate::{
    base::items::ItemUse,
    base::text::plural::plural,
    protocols::system::{
        prelude::*,
        settings::{Assignments, Condition, Operand},
    },
    sql::{SavepointVerb, Statement, server::ClientRequest},
};
use serde::Serialize;
use std::{fmt, sync::Arc};

/// The errors of operations that a standby refuses, in a scenario or in a program.
pub(crate) const SERIALIZABLE_ON_STANDBY: &str = "a standby cannot run a serializable transaction";
pub(crate) const WRITE_ON_STANDBY: &str = "a standby cannot write or lock rows";

/// An operation of a transaction. Tables, streams and topics are given by name.
#[derive(Clone, Serialize)]
pub(crate) enum Op {
    Read(Symbol),
    Insert(Symbol, Assignments),
    Update(Symbol, Assignments),
    Upsert(Symbol, Assignments),
    Delete(Symbol),
    Add {
        table: Option<Symbol>,
        field: Symbol,
        by: Operand,
        min: Option<i64>,
        max: Option<i64>,
    },
    Require {
        table: Option<Symbol>,
        field: Symbol,
        is: Condition,
    },
    Set(Assignments),
    /// Bumps a stream's version. An `Outbox` follows it.
    Append {
        stream: Symbol,
        set: Assignments,
        expected_version: bool,
    },
    Outbox {
        feed: u16,
        topic: Symbol,
        name: Symbol,
    },
    /// Records that the `Publish` at this step is to follow.
    Owe {
        topic: Symbol,
        name: Symbol,
        step: u16,
        /// Whether it sends exactly this transaction's event. Otherwise the recorded event only
        /// stands for the one that it will send.
        #[serde(skip_serializing)]
        is_exact: bool,
    },
    Fence {
        lease: Symbol,
        key: Symbol,
    },
    /// Only as the first operation.
    Once {
        handler: Symbol,
        field: Symbol,
        undoes: Option<Symbol>,
    },
    StartSaga(usize),
    /// Replaces the fields for the next operation of a program.
    Fields(Fields),
    Row(Symbol, RowOp),
    Lock(Symbol),
    Sql(Shared<Statement>),
    /// A statement whose rows a loop takes.
    Query(Shared<Statement>),
    Control(Control),
    /// Bytes of an application's driver.
    Wire(Arc<WireRequest>),
    /// Only opens the transaction, so that it holds a connection of the pool.
    Begin,
}

/// What a driver has sent. Only its bytes are part of the run.
#[derive(Serialize)]
pub(crate) struct WireRequest {
    pub(crate) bytes: Vec<u8>,
    #[serde(skip_serializing)]
    pub(crate) content: ClientRequest,
    /// The line of the application that sent it, such as `shop/views.py:12`.
    #[serde(skip_serializing)]
    pub(crate) place: Option<String>,
}

impl fmt::Display for WireRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            _ if self.content.is_empty() => {
                write!(f, "{} without a statement", plural(self.bytes.len(), "byte"))
            }
            Some(place) => write!(f, "{} [{place}]", self.content.text()),
            None => f.write_str(&self.content.text()),
        }
    }
}

impl fmt::Debug for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, name) = match *self {
            Self::Read(table) => ("read", table),
            Self::Insert(table, _) => ("insert", table),
            Self::Update(table, _) => ("update", table),
            Self::Upsert(table, _) => ("upsert", table),
            Self::Delete(table) => ("delete", table),
            Self::Add { field, .. } => ("add to", field),
            Self::Require { field, .. } => ("require", field),
            Self::Append { stream, .. } => ("append", stream),
            Self::Outbox { name, .. } => ("outbox", name),
            Self::Owe { name, .. } => ("then publish", name),
            Self::Fence { lease, .. } => ("fence", lease),
            Self::Once { field, .. } => ("once per", field),
            Self::Row(table, ref op) => (op.verb(), table),
            Self::Lock(table) => ("lock", table),
            Self::Sql(_) | Self::Query(_) | Self::Wire(_) => return f.write_str("SQL"),
            Self::Begin => return f.write_str("BEGIN"),
            Self::Control(_) => return f.write_str("control"),
            Self::Fields(_) | Self::Set(_) => return f.write_str("set"),
            Self::StartSaga(_) => return f.write_str("start saga"),
        };
        write!(f, "{verb} {name}")
    }
}

impl Op {
    /// Returns the keyed table whose row it uses, and how.
    pub(crate) fn keyed_use(&self) -> Option<(Symbol, ItemUse)> {
        match *self {
            Self::Read(table)
            | Self::Lock(table)
            | Self::Require { table: Some(table), .. }
            | Self::Row(table, RowOp::Get | RowOp::Expect(_)) => Some((table, ItemUse::Read)),
            Self::Insert(table, _) | Self::Row(table, RowOp::Insert(_)) => {
                Some((table, ItemUse::Insert))
            }
            Self::Update(table, _)
            | Self::Upsert(table, _)
            | Self::Delete(table)
            | Self::Row(table, _)
            | Self::Append { stream: table, .. }
            | Self::Add { table: Some(table), .. } => Some((table, ItemUse::Write)),
            _ => None,
        }
    }

    pub(crate) fn sets_isolation(&self) -> bool {
        matches!(self, Self::Sql(statement) if statement.sets_isolation())
    }

    pub(crate) fn savepoint_verb(&self) -> Option<SavepointVerb> {
        let (Self::Sql(statement) | Self::Query(statement)) = self else { return None };
        let on_server = || Some(statement.for_server()?.savepoint?.0);
        statement.savepoint_verb().or_else(on_server)
    }

    /// Returns whether the operation stores a row, an outbox event or a saga.
    pub(crate) fn is_write(&self) -> bool {
        use Op::*;
        matches!(self, Insert(..) | Update(..) | Upsert(..) | Delete(_) | Append { .. })
            || matches!(self, Add { table: Some(_), .. } | Outbox { .. } | StartSaga(_))
            || matches!(self, Sql(statement) | Query(statement) if !statement.writes().is_empty())
    }
}

/// An operation on the row whose key the transaction's fields hold.
#[derive(Clone, Serialize)]
pub(crate) enum RowOp {
    /// Replaces the fields with the row, or with none if it is missing.
    Get,
    /// Conflicts unless the row has this version, or is missing for `None`.
    Expect(Option<i64>),
    Insert(Fields),
    Update(Fields),
    Upsert(Fields),
    Delete,
}

impl RowOp {
    pub(crate) fn verb(&self) -> &'static str {
        match self {
            Self::Get => "read",
            Self::Expect(_) => "expect",
            Self::Insert(_) => "insert",
            Self::Update(_) => "update",
            Self::Upsert(_) => "upsert",
            Self::Delete => "delete",
        }
    }
}
