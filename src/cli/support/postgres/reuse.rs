//! Gives one run after another the template's contents, in the same server processes.
//!
//! ```text
//!   a run ──CHECKPOINT──▶ changed files ──DISCARD ALL, evict, copy──▶ the next run
//!                           └─ a catalog ──▶ a fresh copy, and new backends
//! ```
//!
//! Starting backends costs more than a short run. The restored files equal the template's byte for
//! byte, so rows have the places, and queries the plans, that they have in a fresh copy. After
//! `TRUNCATE` and a refill they would not.

use super::{
    administered::{Administered, PREPARATION_TIME_MAX},
    cluster::failure,
    evictor::Evictor,
    relations::{RelationFiles, Relations},
    site::Site,
};
use crate::sql::server::{Backend, DATABASE, Failure, Parameters, wire::Message};
use std::{io, time::Duration};

const STATEMENT_TIME_MAX: Duration = Duration::from_secs(10);
/// The runs on one copy. This bounds the evictor's catalogs and the memory of backends.
const RUNS_MAX: u32 = 256;
/// Idle backends are ended rather than exceed this number of sessions.
const SESSIONS_MAX: usize = 64;

const RENEWAL: [&str; 3] = [
    "DROP DATABASE IF EXISTS simulation",
    "CREATE DATABASE simulation TEMPLATE origin OWNER simulation STRATEGY file_copy",
    "DELETE FROM pg_db_role_setting WHERE setdatabase = 0;
     INSERT INTO pg_db_role_setting SELECT d.oid, 0, setconfig FROM pg_db_role_setting, pg_database d
     WHERE datname = 'simulation'",
];

/// What the owner can change about its database outside the database's own files.
const PROPERTIES: &str = "SELECT concat(ARRAY(SELECT d FROM pg_database d ORDER BY oid),
    ARRAY(SELECT s FROM pg_db_role_setting s), ARRAY(SELECT c FROM pg_shdescription c))";
/// A backend remembers which old row versions it may prune, and updates that only now and then.
/// Analyzing an empty table updates it, so that old and new backends put rows in the same places.
const UPDATE_HORIZON: &str = "ANALYZE (SKIP_LOCKED) pg_catalog.pg_seclabel";

#[derive(Debug)]
struct Session {
    backend: Backend,
    parameters: Parameters,
    greeting: Vec<Message>,
}

/// A copy of a template, and the backends that are connected to it.
#[derive(Debug)]
pub(super) struct WorkingCopy {
    files: RelationFiles,
    properties: String,
    /// `None` until the copy is first restored.
    evictor: Option<Evictor>,
    /// The sessions of the latest run.
    used: Vec<Session>,
    /// Those that have been reset. The last has been idle for the shortest time.
    idle: Vec<Session>,
    runs: u32,
}

fn file_failure(error: io::Error) -> Failure {
    failure(format!("failed to restore the files of PostgreSQL: {error}"))
}

impl WorkingCopy {
    /// Replaces the cluster's copy, if it has one, with a fresh one.
    pub(super) fn create(server: &mut Administered, site: &Site) -> Result<Self, Failure> {
        server.cluster.time_limit = PREPARATION_TIME_MAX;
        server.close_all(&[])?;
        server.execute(&RENEWAL)?;
        server.cluster.time_limit = STATEMENT_TIME_MAX;

        let template = server.id_of("origin")?;
        let copy = server.id_of(DATABASE)?;
        let account = site.installation.account;
        let files = RelationFiles::watch(&server.cluster.data(), &template, &copy, account);
        Ok(Self {
            files: files.map_err(file_failure)?,
            properties: server.value(PROPERTIES)?,
            evictor: None,
            used: Vec::new(),
            idle: Vec::new(),
            runs: 0,
        })
    }

    /// Returns an idle backend that has started with these parameters, or else a new one.
    pub(super) fn connect(
        &mut self,
        server: &mut Administered,
        parameters: Parameters,
    ) -> Result<(Option<Backend>, Vec<Message>), Failure> {
        let session = match self.idle.iter().rposition(|idle| idle.parameters == parameters) {
            Some(index) => self.idle.remove(index),
            None => {
                if SESSIONS_MAX <= self.used.len() + self.idle.len() && !self.idle.is_empty() {
                    server.cluster.close(&[self.idle.remove(0).backend])?;
                }
                match server.cluster.connect(&parameters)? {
                    (Some(backend), greeting) => Session { backend, parameters, greeting },
                    refusal => return Ok(refusal),
                }
            }
        };
        server.execute_on(session.backend, &[UPDATE_HORIZON])?;

        let accepted = (Some(session.backend), session.greeting.clone());
        self.used.push(session);
        Ok(accepted)
    }

    /// Notes that a backend has ended, because another may get its process id.
    pub(super) fn forget(&mut self, backend: Backend) {
        self.used.retain(|session| session.backend != backend);
    }

    pub(super) fn close_idle(&mut self, server: &mut Administered) -> Result<(), Failure> {
        self.idle.drain(..).try_for_each(|session| server.cluster.close(&[session.backend]))
    }

    /// Ends the backends of a run, except for the `reusable` ones.
    pub(super) fn end_run(
        &mut self,
        server: &mut Administered,
        reusable: &[Backend],
    ) -> Result<(), Failure> {
        self.runs += 1;
        self.used.retain(|session| reusable.contains(&session.backend));
        let sessions = self.used.iter().chain(&self.idle).map(|session| session.backend);
        let kept: Vec<Backend> = sessions.chain(self.evictor.map(|evictor| evictor.0)).collect();
        server.close_all(&kept)?;
        server.cluster.set_process_ids(&[])
    }

    /// Undoes the latest run. Returns `None` if only a fresh copy can.
    pub(super) fn restore(
        mut self,
        server: &mut Administered,
        site: &Site,
        relations: &Relations,
    ) -> Result<Option<Self>, Failure> {
        if RUNS_MAX <= self.runs || server.value(PROPERTIES)? != self.properties {
            return Ok(None);
        }
        server.execute(&["CHECKPOINT"])?;
        let Some(changed) = self.files.changed(relations).map_err(file_failure)? else {
            return Ok(None);
        };

        // Without a temporary table, which changes a catalog, this writes nothing.
        while let Some(session) = self.used.pop() {
            server.execute_on(session.backend, &["ROLLBACK", "DISCARD ALL"])?;
            self.idle.push(session);
        }

        if !changed.is_empty() {
            let evictor = self.evictor.map_or_else(|| Evictor::start(server, site), Ok)?;
            self.evictor.insert(evictor).evict(server, &changed)?;
            self.files.restore(&changed).map_err(file_failure)?;
        }
        Ok(Some(self))
    }
}
