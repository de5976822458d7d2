//! The messages of a session between a service and a database.
//!
//! ```text
//!   service ── Connect ──▶ every replica          the primary ── Connected(term) ──▶ service
//!   service ── Statement(session, number) ──▶ primary ── Waiting … Rows │ SqlError │ Reset ──▶
//! ```
//!
//! A session holds one transaction, and stands for a TCP connection: its statements are numbered,
//! retransmitted and run once. It belongs to one term of the primary.

use super::Response;
use crate::{
    base::{debug_text::verbatim, fields::Fields, symbol::Symbol, text::plural::plural},
    protocols::{
        blocks::rpc::id_text,
        system::model::{
            forecast::Pairing,
            op::{Op, WireRequest},
            values::{Context, Shared},
        },
    },
    sql::{self, Row},
};
use serde::Serialize;
use std::{fmt, sync::Arc};

/// The term of a session with a standby, which belongs to no primary.
pub(crate) const STANDBY_TERM: u32 = 0;

/// What follows a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Ending {
    /// The transaction stays open.
    None,
    Commit,
    Rollback,
}

/// One request of a session.
#[derive(Clone, Serialize)]
pub(crate) struct Statement {
    /// Unique on its node, and increasing over its boots.
    pub(crate) session: u64,
    /// Counts from 0.
    pub(crate) number: u32,
    pub(crate) term: u32,
    /// The sender's boot.
    pub(crate) incarnation: u16,
    /// The sender has closed all its sessions below this one.
    pub(crate) oldest_session: u64,
    /// The handler's execution, whose repeated transactions get their stored `once_per` result.
    pub(crate) task: u64,
    pub(crate) ops: Shared<Vec<Op>>,
    pub(crate) ending: Ending,
    pub(crate) context: Context,
    #[serde(skip_serializing)]
    pub(crate) pairing: Option<Shared<Pairing>>,
}

impl Statement {
    /// Returns what a driver has sent, if this is a request of an application.
    pub(crate) fn wire(&self) -> Option<&WireRequest> {
        if let [Op::Wire(request)] = &self.ops[..] { Some(request) } else { None }
    }
}

/// Shows the statements with their values.
impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = &self.context.fields;
        let text = |op: &Op| match op {
            Op::Sql(statement) | Op::Query(statement) => Some(statement.with_values(fields)),
            Op::Owe { .. } | Op::Begin => None,
            Op::Wire(request) => Some(request.to_string()),
            keyed => Some(format!("{keyed:?} ({fields})")),
        };
        let begins = self.number == 0 && self.ending == Ending::None && self.wire().is_none();
        let begin = begins.then_some("BEGIN");
        let texts: Vec<String> = self.ops.iter().filter_map(text).collect();
        let end = match self.ending {
            Ending::Commit if self.number > 0 || texts.is_empty() => Some("COMMIT"),
            Ending::Rollback => Some("ROLLBACK"),
            _ => None,
        };
        let parts: Vec<&str> =
            begin.into_iter().chain(texts.iter().map(|it| &**it)).chain(end).collect();
        write!(f, "{}, session {}", verbatim(&parts.join("; ")), id_text(self.session))
    }
}

/// The state of a transaction after a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Status {
    Open,
    Committed,
    RolledBack,
}

/// What a SQL statement has returned.
#[derive(Clone, Default, Serialize)]
pub(crate) struct Returned {
    pub(crate) count: u64,
    /// The first row, for traces.
    pub(crate) first: Fields,
    /// All rows, if a loop needs them.
    pub(crate) rows: Option<Arc<[Row]>>,
    /// The names of their columns, if a real server has given them.
    #[serde(skip_serializing)]
    pub(crate) columns: Option<Arc<[Symbol]>>,
}

/// What a real server has answered to a request.
#[derive(Clone, Default, Serialize)]
pub(crate) struct ServerReply {
    /// A digest of its messages and of the rows that it wrote, so that any difference changes the hash.
    pub(crate) digest: u64,
    /// The bytes for an application's driver.
    #[serde(skip_serializing)]
    pub(crate) bytes: Vec<u8>,
    /// Whether the server has closed that connection.
    pub(crate) is_closed: bool,
    /// Whether the request of an application has committed a write.
    pub(crate) has_committed: bool,
}

/// The result of a statement.
#[derive(Clone, Serialize)]
pub(crate) struct Reply {
    pub(crate) session: u64,
    pub(crate) number: u32,
    pub(crate) term: u32,
    pub(crate) response: Response,
    pub(crate) status: Status,
    pub(crate) returned: Option<Returned>,
    /// The value for the field `sqlstate`. Only transactions with SQL set it.
    pub(crate) sqlstate: Option<&'static str>,
    #[serde(skip_serializing)]
    pub(crate) error: Option<sql::Error>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server: Option<Box<ServerReply>>,
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        match (&self.error, &self.returned, &self.response) {
            (Some(error), ..) => parts.push(verbatim(&error.to_string())),
            (_, _, Response::Refused(reason)) => parts.push(verbatim(reason.as_str())),
            (_, _, Response::Duplicate(_)) => parts.push("duplicate".to_owned()),
            (_, Some(Returned { count, first, .. }), _) if first.iter().len() == 0 => {
                parts.push(plural(count, "row"));
            }
            (_, Some(Returned { count, first, .. }), _) => {
                parts.push(format!("{} {first:?}", plural(count, "row")));
            }
            (_, None, Response::Done(context)) if self.status == Status::Open => {
                parts.push(format!("{context:?}"));
            }
            _ => {}
        }
        match self.status {
            Status::Open => {}
            Status::Committed => parts.push("committed".to_owned()),
            Status::RolledBack => parts.push("rolled back".to_owned()),
        }
        write!(f, "{}, session {}", parts.join(", "), id_text(self.session))
    }
}

impl Reply {
    /// Returns a reply without rows or an error.
    pub(crate) fn plain(
        session: u64,
        number: u32,
        term: u32,
        response: Response,
        status: Status,
    ) -> Self {
        Self {
            session,
            number,
            term,
            response,
            status,
            returned: None,
            sqlstate: None,
            error: None,
            server: None,
        }
    }
}
