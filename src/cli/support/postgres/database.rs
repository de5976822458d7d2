//! Templates, and the database of each run.
//!
//! ```text
//!   Database ──the schema, the set-up──▶ seal ──▶ Image with the database `origin`
//!   Image ──cp──▶ a cluster for each live run ──▶ its working copy of `origin` ──▶ one run
//! ```
//!
//! Runs never share a cluster at one time, because an open transaction in another database changes
//! where rows are stored.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the idle clusters")]

use super::{
    administered::{Administered, login},
    cluster::Cluster,
    origins::key_of,
    relations::Relations,
    reuse::WorkingCopy,
    site::Site,
};
use crate::{
    linux::support::temporary_folder::Subfolder,
    sql::server::{self, Backend, DATABASE, Failure, Parameters, Reset, Role, Wait, wire::Message},
};
use std::sync::{Arc, Mutex, PoisonError};

/// A copy of a database lacks its settings, so these merge those of the role into them, and copy them.
const SEALING: [&str; 2] = [
    "ALTER DATABASE simulation RENAME TO origin",
    "WITH old AS (DELETE FROM pg_db_role_setting RETURNING *)
     INSERT INTO pg_db_role_setting SELECT d.oid, 0, array_agg(setting ORDER BY setrole, setdatabase)
     FROM old, unnest(setconfig) setting, pg_database d WHERE datname = 'origin' GROUP BY d.oid",
];

/// The clusters of a template that no run uses.
type Idle = Arc<Mutex<Vec<(Administered, WorkingCopy)>>>;

/// The files of a cluster that has been shut down.
#[derive(Debug)]
struct Image {
    idle: Idle,
    files: Subfolder,
    relations: Relations,
    site: Arc<Site>,
}

/// Returns whether `SPLITBRAIN_FRESH=1` asks for a fresh copy in every run.
fn is_always_fresh() -> bool {
    std::env::var_os("SPLITBRAIN_FRESH").is_some_and(|value| value == "1")
}

impl server::Template for Image {
    fn copy(&self, reset: Reset) -> Result<Box<dyn server::Database>, Failure> {
        let (server, used) = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop().unzip();
        let mut server = server.map_or_else(|| self.site.start_copy(&self.files), Ok)?;

        let restored = match used.filter(|_| reset == Reset::Restore && !is_always_fresh()) {
            Some(used) => used.restore(&mut server, &self.site, &self.relations)?,
            None => None,
        };
        let copy = restored.map_or_else(|| WorkingCopy::create(&mut server, &self.site), Ok)?;
        Ok(Box::new(Database {
            server: Some(server),
            run: Some((copy, Arc::clone(&self.idle))),
            is_in_doubt: false,
            site: Arc::clone(&self.site),
        }))
    }
}

pub(super) struct Database {
    /// `None` once it is sealed or released.
    server: Option<Administered>,
    /// The copy of a run, and where its cluster goes afterwards.
    run: Option<(WorkingCopy, Idle)>,
    /// Whether an exchange has failed or been cancelled, so that the cluster is not used again.
    is_in_doubt: bool,
    site: Arc<Site>,
}

const IN_USE: &str = "nothing uses a database after its end";

impl Database {
    pub(super) fn to_fill(server: Administered, site: &Arc<Site>) -> Self {
        Self { server: Some(server), run: None, is_in_doubt: false, site: Arc::clone(site) }
    }

    fn server(&mut self) -> &mut Administered {
        self.server.as_mut().expect(IN_USE)
    }

    fn cluster(&mut self) -> &mut Cluster {
        &mut self.server().cluster
    }

    /// Does work that waits for the server, and so can fail or unwind halfway.
    fn exchange<T>(
        &mut self,
        work: impl FnOnce(&mut Administered, Option<&mut WorkingCopy>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let was_in_doubt = std::mem::replace(&mut self.is_in_doubt, true);
        let copy = self.run.as_mut().map(|(copy, _)| copy);
        let result = work(self.server.as_mut().expect(IN_USE), copy)?;
        self.is_in_doubt = was_in_doubt;
        Ok(result)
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
        let parameters = [parameters.clone(), login(user, DATABASE)].concat();
        self.exchange(|server, copy| match copy {
            Some(copy) => copy.connect(server, parameters),
            None => server.cluster.connect(&parameters),
        })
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
        self.exchange(|server, _| server.receive(backend))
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
        self.exchange(|server, copy| {
            copy.into_iter().for_each(|copy| copy.forget(backend));
            server.cluster.close(&[backend])
        })
    }

    fn close_idle(&mut self) -> Result<(), Failure> {
        self.exchange(|server, copy| copy.map_or(Ok(()), |copy| copy.close_idle(server)))
    }

    fn disconnect(&mut self) -> Result<(), Failure> {
        self.server().close_all(&[])?;
        // A reader marks a row as committed only once the commit is in the log's file.
        self.server().execute(&["CHECKPOINT"])
    }

    fn save(&mut self, source: &str, note: &str) -> Result<(), Failure> {
        let Some(key) = key_of(&self.site, source) else { return Ok(()) };
        let files = self.site.save(self.server.take().expect(IN_USE), &key, note)?;
        self.server = Some(self.site.start(files)?);
        Ok(())
    }

    fn seal(&mut self) -> Result<Arc<dyn server::Template>, Failure> {
        let mut server = self.server.take().expect(IN_USE);
        let relations = Relations::read(&mut server)?;
        server.close_all(&[])?;
        server.execute(&SEALING)?;
        let files = server.cluster.into_folder();
        let site = Arc::clone(&self.site);
        Ok(Arc::new(Image { idle: Idle::default(), files, relations, site }))
    }

    fn release(&mut self, reusable: &[Backend]) {
        if let Some((mut server, (mut copy, idle))) = self.server.take().zip(self.run.take())
            && !self.is_in_doubt
            && copy.end_run(&mut server, reusable).is_ok()
        {
            idle.lock().unwrap_or_else(PoisonError::into_inner).push((server, copy));
        }
    }
}
