//! SQL on a real PostgreSQL, driven one backend at a time.
//!
//! ```text
//!   Server ──create──▶ Database ──schema, set-up──▶ Template ──copy, for each run──▶ Database
//!   handlers, applications ──▶ Proxy ──wire messages──▶ Database
//! ```
//!
//! `cli` implements the three traits, and owns the processes and sockets. Everything here is a
//! function of the server's answers.

mod answer;
mod autocommit;
mod binary;
mod catalog;
mod changes;
mod connection;
mod display;
mod dump;
mod proxy;
mod reuse;
mod rewrite;
mod statement;
mod timeouts;
mod usage;
mod values;
pub(crate) mod wire;

pub(crate) use self::{
    answer::Answer,
    catalog::{DATABASE, START, SchemaCache, ServerSchema, TemplateBuilder, problem_of},
    changes::{Commits, RowIds, SchemaChange},
    display::{ClientRequest, RequestReader, equalities},
    dump::ScriptSource,
    proxy::{Client, ConnectionId, Proxy, QueryResult},
    reuse::{Reset, independently, with_fresh_copies},
    statement::{Describer, ServerQuery, ServerStatement, without_qualifier},
};

use crate::base::model_version::ModelVersion;
use std::{fmt::Debug, panic::RefUnwindSafe, sync::Arc};

/// The installed PostgreSQL.
pub(crate) trait Server: Debug + Send + Sync + RefUnwindSafe {
    /// Such as `15.18`.
    fn version(&self) -> &str;

    /// Returns an empty database, to be filled and sealed.
    fn create(&self, version: ModelVersion) -> Result<Box<dyn Database>, Failure>;

    /// Returns the database that an earlier command has saved for `source`, if `is_current` accepts
    /// its note.
    fn load(
        &self,
        source: &str,
        is_current: &mut dyn FnMut(&str) -> bool,
    ) -> Option<Box<dyn Database>>;

    /// Tells the user why a set-up's database is not saved.
    fn report_uncached(&self, reason: String);

    /// The schemas that this command has loaded.
    fn schemas(&self) -> &SchemaCache;

    /// Stops the whole command, because further runs would fail in the same way.
    fn abort(&self, failure: Failure);
}

/// The contents with which each run starts.
pub(crate) trait Template: Debug + Send + Sync + RefUnwindSafe {
    /// Returns a copy, in a cluster that nothing else uses meanwhile.
    fn copy(&self, reset: Reset) -> Result<Box<dyn Database>, Failure>;
}

/// The process id of a backend. It must never reach a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Backend(pub(crate) i32);

/// The parameters of a startup message, without the user and the database.
pub(crate) type Parameters = Vec<(String, String)>;

/// The user of a connection. Neither is a superuser.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    Owner,
    /// It has the owner's rights, and sees the rows that policies hide.
    Observer,
}

/// What a stopped backend waits for.
#[derive(Clone, Debug)]
pub(crate) enum Wait {
    /// `context` lists the routines that it is in, innermost first, as the server logs them.
    Lock { context: String },
    /// A `DEFERRABLE` transaction waits until no serializable writer could conflict with it.
    Snapshot,
}

/// One database. Dropping it ends its connections.
pub(crate) trait Database {
    /// Returns the backend, unless the server rejects the parameters, and the server's messages.
    fn connect(
        &mut self,
        role: Role,
        parameters: &Parameters,
    ) -> Result<(Option<Backend>, Vec<wire::Message>), Failure>;

    /// Sets the time of the next statement and of its transaction, in microseconds since the Unix epoch.
    fn set_clock(&mut self, statement: i64, transaction: i64) -> Result<(), Failure>;

    /// Tells SQL the process id by which clients know each backend.
    fn set_process_ids(&mut self, ids: &[(u32, Backend)]) -> Result<(), Failure>;

    /// Queues bytes, which `receive` transmits.
    fn send(&mut self, backend: Backend, bytes: &[u8]);

    /// Lets a backend run until its next message. Returns `None` if it waits instead; it is then
    /// stopped until the next call, even if it is granted its lock.
    fn receive(&mut self, backend: Backend) -> Result<Option<wire::Message>, Failure>;

    fn wait_of(&self, backend: Backend) -> Option<&Wait>;

    /// Creates a role that cannot log in, and makes the owner a member of it.
    fn add_role(&mut self, name: &str) -> Result<(), Failure>;

    /// Makes a waiting backend's statement fail when it continues.
    fn cancel(&mut self, backend: Backend);

    /// Ends a backend, and returns once its locks are free.
    fn close(&mut self, backend: Backend) -> Result<(), Failure>;

    /// Ends the backends that earlier runs have left, so that `connect` starts new ones.
    fn close_idle(&mut self) -> Result<(), Failure>;

    /// Ends all backends of a database that is being filled.
    fn disconnect(&mut self) -> Result<(), Failure>;

    /// Keeps a disconnected database for later commands. `source` identifies what has filled it.
    fn save(&mut self, source: &str, note: &str) -> Result<(), Failure>;

    /// Only `release` may follow this.
    fn seal(&mut self) -> Result<Arc<dyn Template>, Failure>;

    /// Frees the cluster for another run. The `reusable` backends have no uncommitted write, and
    /// `ROLLBACK` and `DISCARD ALL` make them like new ones.
    fn release(&mut self, reusable: &[Backend]);
}

/// A reason that no run on the server can have a verdict.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
    pub(crate) help: String,
    /// The SQL that was running.
    pub(crate) statement: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// The server did not start, died or exceeded a limit.
    Server,
    /// The SQL does something that is not simulated.
    Unsupported,
    /// The SQL reads the real clock, so its runs do not repeat.
    RealClock,
}

impl Failure {
    pub(crate) fn new(
        kind: FailureKind,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> Self {
        Self { kind, message: message.into(), help: help.into(), statement: None }
    }

    pub(crate) fn real_clock(source: &str) -> Self {
        let message = format!("the SQL is not deterministic: {source} reads the real clock");
        Self::new(
            FailureKind::RealClock,
            message,
            "use now() or clock_timestamp(), which show virtual time",
        )
    }

    pub(crate) fn unsupported(what: &str, help: &str) -> Self {
        Self::new(FailureKind::Unsupported, format!("{what} is not simulated"), help)
    }

    fn during(mut self, statement: &str) -> Self {
        self.statement.get_or_insert_with(|| display::one_line(statement));
        self
    }
}
