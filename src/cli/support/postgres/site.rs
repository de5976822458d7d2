//! What all clusters of a command share: the server's programs, a temporary folder and the cache.
//!
//! It starts each cluster in a subfolder, so removing the folder removes the files of all.

use super::{
    administered::Administered,
    binaries::Installation,
    cache::Cache,
    cluster::{Cluster, start_failure},
};
use crate::{
    linux::support::temporary_folder::{Subfolder, TemporaryFolder},
    sql::server::Failure,
};
use std::process::Command;

#[derive(Debug)]
pub(super) struct Site {
    pub(super) installation: Installation,
    pub(super) folder: TemporaryFolder,
    pub(super) cache: Option<Cache>,
}

impl Site {
    pub(super) fn create(installation: &Installation) -> Result<Self, Failure> {
        let folder = TemporaryFolder::create(installation.account).map_err(start_failure)?;
        Ok(Self { installation: installation.clone(), folder, cache: Cache::open() })
    }

    pub(super) fn run(&self, command: &mut Command) -> Result<(), Failure> {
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

    pub(super) fn start(&self, files: Subfolder) -> Result<Administered, Failure> {
        let cluster = Cluster::start(files, &self.installation, &self.folder);
        Administered::new(cluster.map_err(start_failure)?)
    }

    /// Starts a copy of a cluster that has been shut down.
    pub(super) fn start_copy(&self, files: &Subfolder) -> Result<Administered, Failure> {
        let copy = self.folder.add_subfolder().map_err(start_failure)?;
        let mut command = self.installation.command("cp");
        self.run(command.arg("-Rp").arg(files.data().join(".")).arg(copy.data()))?;
        self.start(copy)
    }
}
