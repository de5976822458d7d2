//! Templates, and the database of each run.
//!
//! ```text
//!   initdb, bootstrap.sql ──▶ Image ──fill: the schema──▶ seal ──▶ Image with the database `origin`
//!   Image ──cp──▶ a cluster for each live run ──CREATE DATABASE … TEMPLATE origin──▶ one run
//! ```
//!
//! Runs never share a cluster at one time, because an open transaction in another database changes
//! where rows are stored.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the idle clusters")]

use super::{
    binaries::Installation,
    cluster::{Cluster, Received, failure, start_failure},
};
use crate::{
    base::model_version::ModelVersion,
    cli::support::temporary_folder::{Subfolder, TemporaryFolder},
    sql::server::{
        self, Backend, DATABASE, Failure, Parameters, Role, Wait,
        wire::{Message, response},
    },
};
use std::{
    process::Command,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

const SUPERUSER: &str = "splitbrain";
const STATEMENT_TIME_MAX: Duration = Duration::from_secs(10);
const SCHEMA_STATEMENT_TIME_MAX: Duration = Duration::from_secs(60);

/// The locales that know the cases of all letters, of which each system has at least one.
const CHARACTER_TYPES: [&str; 2] = ["C.UTF-8", "en_US.UTF-8"];

/// Makes `template1` the scenario's database. Each database that is left out makes copies faster.
const PREPARATION: [&str; 7] = [
    "CREATE ROLE simulation LOGIN",
    "CREATE ROLE observer LOGIN BYPASSRLS IN ROLE simulation",
    "UPDATE pg_database SET datistemplate = false",
    "DROP DATABASE template0",
    "ALTER DATABASE template1 RENAME TO simulation",
    "ALTER DATABASE simulation OWNER TO simulation",
    "REVOKE ALL ON DATABASE postgres FROM PUBLIC",
];
/// A copy of a database lacks its settings, so these merge those of the role into them, and copy them.
const SEALING: [&str; 2] = [
    "ALTER DATABASE simulation RENAME TO origin",
    "WITH old AS (DELETE FROM pg_db_role_setting RETURNING *)
     INSERT INTO pg_db_role_setting SELECT d.oid, 0, array_agg(setting ORDER BY setrole, setdatabase)
     FROM old, unnest(setconfig) setting, pg_database d WHERE datname = 'origin' GROUP BY d.oid",
];
const RENEWAL: [&str; 3] = [
    "DROP DATABASE IF EXISTS simulation",
    "CREATE DATABASE simulation TEMPLATE origin OWNER simulation STRATEGY file_copy",
    "DELETE FROM pg_db_role_setting WHERE setdatabase = 0;
     INSERT INTO pg_db_role_setting SELECT d.oid, 0, setconfig FROM pg_db_role_setting, pg_database d
     WHERE datname = 'simulation'",
];

/// What all clusters of a command share.
#[derive(Debug)]
struct Site {
    installation: Installation,
    folder: TemporaryFolder,
}

impl Site {
    fn run(&self, command: &mut Command) -> Result<(), Failure> {
        let program = command.get_program().to_string_lossy().into_owned();
        let output = self.folder.hold().and_then(|pipe| command.stdout(pipe).output());
        let output = output.map_err(|error| match self.installation.account {
            Some((user, _)) => Failure {
                help: "root runs the server as that user; install PostgreSQL where all users can read it".to_owned(),
                ..start_failure(format!("the user with the id {user} cannot run {program}: {error}"))
            },
            None => start_failure(format!("{program}: {error}")),
        })?;
        let errors = String::from_utf8_lossy(&output.stderr);
        if output.status.success() {
            return Ok(());
        }
        let mut failure = start_failure(errors.trim());
        if errors.contains("could not look up effective user ID") {
            let help = "PostgreSQL needs a user with a name: add this user id to /etc/passwd, or run as root";
            help.clone_into(&mut failure.help);
        }
        Err(failure)
    }

    fn run_initdb(&self, files: &Subfolder, character_type: &str) -> Result<(), Failure> {
        let mut command = self.installation.command(self.installation.folder.join("initdb"));
        command.args(["--no-sync", "--wal-segsize=1", "--auth=trust", "-U", SUPERUSER]);
        command.args(["--encoding=UTF8", "--locale=C", "--lc-ctype", character_type]);
        self.run(command.arg(files.data()))
    }

    fn start(&self, folder: Subfolder) -> Result<Administered, Failure> {
        let mut cluster =
            Cluster::start(folder, &self.installation, &self.folder).map_err(start_failure)?;
        let administrator = connect_as_superuser(&mut cluster, "postgres")?;
        Ok(Administered { cluster, administrator })
    }
}

fn connect_as_superuser(cluster: &mut Cluster, database: &str) -> Result<Backend, Failure> {
    let (backend, greeting) = cluster.connect(&login(SUPERUSER, database))?;
    backend.ok_or_else(|| {
        start_failure(greeting.last().and_then(|error| error.field(b'M')).unwrap_or_default())
    })
}

fn login(user: &str, database: &str) -> Parameters {
    vec![("user".to_owned(), user.to_owned()), ("database".to_owned(), database.to_owned())]
}

/// Returns the first value of the last row, if any.
fn execute(
    cluster: &mut Cluster,
    backend: Backend,
    statements: &[&str],
) -> Result<Option<String>, Failure> {
    let mut value = None;
    for sql in statements {
        let mut bytes = Vec::new();
        Message::query(sql).write(&mut bytes);
        cluster.send(backend, &bytes);
        loop {
            match cluster.receive(backend)? {
                Received::Message(message) if message.kind == response::READY => break,
                Received::Message(row) if row.kind == response::ROW => {
                    value = row.reader().values()[0]
                        .map(|text| String::from_utf8_lossy(text).into_owned());
                }
                Received::Message(message) if message.kind == response::ERROR => {
                    let reason = message.field(b'M').unwrap_or_default();
                    return Err(failure(format!(
                        "failed to prepare a database of PostgreSQL: {reason}"
                    )));
                }
                _ => {}
            }
        }
    }
    Ok(value)
}

/// A cluster with a superuser's connection to another database than the scenario's.
#[derive(Debug)]
struct Administered {
    cluster: Cluster,
    administrator: Backend,
}

impl Administered {
    fn execute(&mut self, statements: &[&str]) -> Result<(), Failure> {
        self.cluster.time_limit = SCHEMA_STATEMENT_TIME_MAX;
        execute(&mut self.cluster, self.administrator, statements).map(drop)
    }

    /// Returns a backend's next message, or `None` if it waits for another transaction.
    fn receive(&mut self, backend: Backend) -> Result<Option<Message>, Failure> {
        loop {
            match self.cluster.receive(backend)? {
                Received::Message(message) => return Ok(Some(message)),
                Received::Stopped => return Ok(None),
                Received::Nothing => {}
            }

            // The server logs only the waits for locks.
            let sql = format!("SELECT wait_event FROM pg_stat_get_activity({})", backend.0);
            match execute(&mut self.cluster, self.administrator, &[&sql])?.as_deref() {
                Some("SafeSnapshot") => {
                    self.cluster.stop(backend, Wait::Snapshot);
                    return Ok(None);
                }
                Some("BufferPin") => {
                    let what = "a VACUUM that waits for another transaction's cursor";
                    return Err(Failure::unsupported(what, "close the cursor first"));
                }
                _ => {}
            }
        }
    }
}

/// The clusters of a template that no run uses.
type Idle = Arc<Mutex<Vec<Administered>>>;

/// The files of a cluster that has been shut down.
#[derive(Debug)]
pub(super) struct Image {
    idle: Idle,
    files: Subfolder,
    site: Arc<Site>,
}

impl Image {
    /// Creates the empty cluster.
    pub(super) fn initialize(
        installation: &Installation,
        version: ModelVersion,
    ) -> Result<Self, Failure> {
        let folder = TemporaryFolder::create(installation.account).map_err(start_failure)?;
        let files = folder.add_subfolder().map_err(start_failure)?;
        let site = Arc::new(Site { installation: installation.clone(), folder });
        if version < ModelVersion::V4 {
            site.run_initdb(&files, "C")?;
        } else {
            let [usual, other] = CHARACTER_TYPES;
            site.run_initdb(&files, usual)
                .or_else(|first| site.run_initdb(&files, other).map_err(|_| first))?;
        }
        let mut server = site.start(files)?;
        server.execute(&PREPARATION)?;
        let backend = connect_as_superuser(&mut server.cluster, DATABASE)?;
        execute(&mut server.cluster, backend, &[include_str!("bootstrap.sql")])?;
        if ModelVersion::V4 <= version {
            execute(&mut server.cluster, backend, &[include_str!("corrections.sql")])?;
        }
        Ok(Self { idle: Idle::default(), files: server.cluster.into_folder(), site })
    }

    fn start_copy(&self) -> Result<Administered, Failure> {
        let Site { installation, folder } = &*self.site;
        let copy = folder.add_subfolder().map_err(start_failure)?;
        self.site.run(
            installation.command("cp").arg("-Rp").arg(self.files.data().join(".")).arg(copy.data()),
        )?;
        self.site.start(copy)
    }

    /// Returns the empty database of a new cluster.
    pub(super) fn fill(&self) -> Result<Box<dyn server::Database>, Failure> {
        let mut server = self.start_copy()?;
        server.cluster.time_limit = SCHEMA_STATEMENT_TIME_MAX;
        Ok(Box::new(Database { server: Some(server), idle: None, site: Arc::clone(&self.site) }))
    }

    /// Removes the files of all clusters, once they have ended.
    pub(super) fn remove_all(&self) {
        self.site.folder.remove();
    }
}

impl server::Template for Image {
    fn copy(&self) -> Result<Box<dyn server::Database>, Failure> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut server = idle.map_or_else(|| self.start_copy(), Ok)?;
        server.execute(&RENEWAL)?;
        server.cluster.time_limit = STATEMENT_TIME_MAX;
        let idle = Some(Arc::clone(&self.idle));
        let site = Arc::clone(&self.site);
        Ok(Box::new(Database { server: Some(server), idle, site }))
    }
}

struct Database {
    /// `None` once it is sealed.
    server: Option<Administered>,
    /// Where its cluster goes after the run.
    idle: Option<Idle>,
    site: Arc<Site>,
}

impl Database {
    fn server(&mut self) -> &mut Administered {
        self.server.as_mut().expect("sealing consumes the database")
    }

    fn cluster(&mut self) -> &mut Cluster {
        &mut self.server().cluster
    }
}

impl server::Database for Database {
    fn connect(
        &mut self,
        role: Role,
        parameters: &Parameters,
    ) -> Result<(Option<Backend>, Vec<Message>), Failure> {
        let user = match role {
            Role::Owner => DATABASE,
            Role::Observer => "observer",
        };
        // The server takes the last value of a parameter.
        self.cluster().connect(&[parameters.clone(), login(user, DATABASE)].concat())
    }

    fn set_clock(&mut self, statement: i64, transaction: i64) -> Result<(), Failure> {
        self.cluster().set_clock(statement, transaction)
    }

    fn set_process_ids(&mut self, ids: &[(u32, Backend)]) -> Result<(), Failure> {
        self.cluster().set_process_ids(ids)
    }

    fn send(&mut self, backend: Backend, bytes: &[u8]) {
        self.cluster().send(backend, bytes);
    }

    fn receive(&mut self, backend: Backend) -> Result<Option<Message>, Failure> {
        // A cluster that has failed is not used again.
        self.server().receive(backend).inspect_err(|_| self.idle = None)
    }

    fn wait_of(&self, backend: Backend) -> Option<&Wait> {
        self.server.as_ref()?.cluster.wait_of(backend)
    }

    fn add_role(&mut self, name: &str) -> Result<(), Failure> {
        let sql = format!(r#"CREATE ROLE "{}" ROLE {DATABASE}"#, name.replace('"', "\"\""));
        self.server().execute(&[&sql])
    }

    fn cancel(&mut self, backend: Backend) {
        Cluster::cancel(backend);
    }

    fn close(&mut self, backend: Backend) -> Result<(), Failure> {
        let has_ended = self.cluster().close(&[backend]);
        has_ended
            .then_some(())
            .ok_or_else(|| failure("a backend of PostgreSQL does not end".to_owned()))
    }

    fn seal(mut self: Box<Self>) -> Result<Arc<dyn server::Template>, Failure> {
        let mut server = self.server.take().expect("sealing consumes the database");
        server.cluster.close_all(Some(server.administrator));
        server.execute(&SEALING)?;
        let files = server.cluster.into_folder();
        let site = Arc::clone(&self.site);
        Ok(Arc::new(Image { idle: Idle::default(), files, site }))
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        if let Some((mut server, idle)) = self.server.take().zip(self.idle.take())
            && server.cluster.close_all(Some(server.administrator))
        {
            idle.lock().unwrap_or_else(PoisonError::into_inner).push(server);
        }
    }
}
