//! What the compiler and the checker of rules share when a real server runs a system's databases.
//!
//! ```text
//!   scenario ──ServerRequest──▶ compiler ──ServerRule──▶ the database node runs it ──fact──▶ checker
//! ```

pub(crate) use crate::sql::server::{Server, independently, with_fresh_copies};

use crate::{
    base::symbol::Symbol,
    sql::{Problem, server::ServerQuery},
};
use std::sync::Arc;

/// The server of the command line, and the queries of the scenario's rules.
pub(crate) struct ServerRequest {
    pub(crate) server: Arc<dyn Server>,
    pub(crate) queries: Vec<RuleText>,
}

/// An `Always` or a `Finally`, as it is written.
#[derive(Clone, Debug)]
pub(crate) struct RuleText {
    pub(crate) property: Symbol,
    pub(crate) is_final: bool,
    pub(crate) sql: String,
}

/// A rule's query, and what the server has said about it.
#[derive(Clone, Debug)]
pub(crate) struct ServerRule {
    pub(crate) text: RuleText,
    pub(crate) answer: ServerAnswer,
}

#[derive(Clone, Debug)]
pub(crate) enum ServerAnswer {
    /// It runs in the database with this index.
    Accepted(usize, Box<ServerQuery>),
    /// No one database has all of its relations, so the built-in engine runs it on the row events.
    Elsewhere,
    Rejected(Problem),
}
