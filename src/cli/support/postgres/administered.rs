//! A running cluster, and the statements that splitbrain runs on it as the superuser.
//!
//! Its own connection is to another database than the scenario's, so that it can drop that one.

use super::cluster::{Cluster, Received, failure, start_failure};
use crate::sql::server::{
    Backend, DATABASE, Failure, Parameters, Wait,
    wire::{Message, response},
};
use std::time::Duration;

pub(super) const SUPERUSER: &str = "splitbrain";
/// The time limit of a statement outside a run.
pub(super) const PREPARATION_TIME_MAX: Duration = Duration::from_secs(60);
/// These override what a scenario may have set for its database.
const SUPERUSER_SETTINGS: [(&str, &str); 3] =
    [("search_path", "pg_catalog"), ("role", "none"), ("default_transaction_read_only", "off")];

pub(super) fn login(user: &str, database: &str) -> Parameters {
    vec![("user".to_owned(), user.to_owned()), ("database".to_owned(), database.to_owned())]
}

fn connect_as_superuser(cluster: &mut Cluster, database: &str) -> Result<Backend, Failure> {
    let mut parameters = login(SUPERUSER, database);
    parameters.extend(SUPERUSER_SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let (backend, greeting) = cluster.connect(&parameters)?;
    backend.ok_or_else(|| {
        start_failure(greeting.last().and_then(|error| error.field(b'M')).unwrap_or_default())
    })
}

/// A cluster with a superuser's connection to another database than the scenario's.
#[derive(Debug)]
pub(super) struct Administered {
    pub(super) cluster: Cluster,
    administrator: Backend,
}

impl Administered {
    pub(super) fn new(mut cluster: Cluster) -> Result<Self, Failure> {
        let administrator = connect_as_superuser(&mut cluster, "postgres")?;
        cluster.time_limit = PREPARATION_TIME_MAX;
        Ok(Self { cluster, administrator })
    }

    /// Connects to the scenario's database.
    pub(super) fn connect_as_superuser(&mut self) -> Result<Backend, Failure> {
        connect_as_superuser(&mut self.cluster, DATABASE)
    }

    /// Ends all other backends than these and the administrator's.
    pub(super) fn close_all(&mut self, kept: &[Backend]) -> Result<(), Failure> {
        self.cluster.close_all(&[kept, &[self.administrator]].concat())
    }

    pub(super) fn execute(&mut self, statements: &[&str]) -> Result<(), Failure> {
        self.execute_on(self.administrator, statements).map(drop)
    }

    pub(super) fn value(&mut self, sql: &str) -> Result<String, Failure> {
        self.execute_on(self.administrator, &[sql])
    }

    pub(super) fn id_of(&mut self, database: &str) -> Result<String, Failure> {
        self.value(&format!("SELECT oid FROM pg_database WHERE datname = '{database}'"))
    }

    /// Returns the first value of the last row, or an empty text.
    pub(super) fn execute_on(
        &mut self,
        backend: Backend,
        statements: &[&str],
    ) -> Result<String, Failure> {
        let mut bytes = Vec::new();
        statements.iter().for_each(|sql| Message::query(sql).write(&mut bytes));
        self.cluster.send(backend, &bytes);

        let mut value = String::new();
        let mut unanswered = statements.len();
        while 0 < unanswered {
            let Received::Message(message) = self.cluster.receive(backend)? else { continue };
            match message.kind {
                response::READY => unanswered -= 1,
                response::ROW => {
                    let first = message.reader().values()[0].unwrap_or_default();
                    value = String::from_utf8_lossy(first).into_owned();
                }
                response::ERROR => {
                    let reason = message.field(b'M').unwrap_or_default();
                    return Err(failure(format!(
                        "failed to prepare a database of PostgreSQL: {reason}"
                    )));
                }
                _ => {}
            }
        }
        Ok(value)
    }

    /// Returns a backend's next message, or `None` if it waits for another transaction.
    pub(super) fn receive(&mut self, backend: Backend) -> Result<Option<Message>, Failure> {
        loop {
            match self.cluster.receive(backend)? {
                Received::Message(message) => return Ok(Some(message)),
                Received::Stopped => return Ok(None),
                Received::Nothing => {}
            }

            // The server logs only the waits for locks.
            let sql = format!("SELECT wait_event FROM pg_stat_get_activity({})", backend.0);
            match self.value(&sql)?.as_str() {
                "SafeSnapshot" => {
                    self.cluster.stop(backend, Wait::Snapshot);
                    return Ok(None);
                }
                "BufferPin" => {
                    let what = "a VACUUM that waits for another transaction's cursor";
                    return Err(Failure::unsupported(what, "close the cursor first"));
                }
                _ => {}
            }
        }
    }
}
