//! `--postgres`: private, temporary clusters that splitbrain starts from the installed binaries.
//!
//! ```text
//!   --postgres[=DIR] ──▶ binaries ──▶ Postgres ──▶ the command's registry
//!                                        └─ at the end: all clusters are stopped and removed
//! ```
//!
//! It never connects to a server that it has not started.

#[cfg(unix)]
mod binaries;
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod database;
#[cfg(unix)]
mod link;
#[cfg(unix)]
mod log;

use super::threads::INTERRUPTED;
use crate::{
    base::model_version::ModelVersion,
    cli::prelude::*,
    search::summary::shell_quote,
    sql::server::{Database, Failure, FailureKind, SchemaCache, Server},
};
use std::{
    path::PathBuf,
    sync::{OnceLock, atomic::Ordering},
};

/// The option that selects a real server.
#[derive(Debug, clap::Args)]
pub(crate) struct PostgresArguments {
    /// Run each database with a schema on a temporary PostgreSQL server; DIR has its binaries.
    #[arg(long, global = true, value_name = "DIR", num_args = 0..=1, require_equals = true,
        help_heading = "Your own code")]
    #[expect(clippy::option_option, reason = "the flag has an optional value")]
    postgres: Option<Option<PathBuf>>,
}

impl PostgresArguments {
    pub(crate) fn is_given(&self) -> bool {
        self.postgres.is_some()
    }

    /// Returns the option as it appears at the end of a suggested command.
    pub(crate) fn flags(&self) -> String {
        match &self.postgres {
            None => String::new(),
            Some(None) => " --postgres".to_owned(),
            Some(Some(folder)) => format!(" --postgres={}", shell_quote(&folder.to_string_lossy())),
        }
    }

    /// Finds the binaries, if the option is given. Nothing is started yet.
    pub(crate) fn find(&self) -> Result<Option<Postgres>, String> {
        let Some(folder) = &self.postgres else { return Ok(None) };
        #[cfg(unix)]
        return Ok(Some(Postgres {
            installation: binaries::Installation::find(folder.as_deref())?,
            bases: Default::default(),
            schemas: SchemaCache::default(),
            failure: OnceLock::new(),
        }));
        #[cfg(not(unix))]
        {
            _ = folder;
            Err("`--postgres` needs Linux, macOS or another Unix; on Windows, use WSL".to_owned())
        }
    }
}

/// The servers of one splitbrain command.
#[derive(Debug)]
pub(crate) struct Postgres {
    #[cfg(unix)]
    installation: binaries::Installation,
    /// The empty clusters that all others are copied from, before and from version 4 of the models.
    #[cfg(unix)]
    bases: [OnceLock<Result<database::Image, Failure>>; 2],
    schemas: SchemaCache,
    failure: OnceLock<Failure>,
}

impl Postgres {
    /// Returns whether a server has stopped the command.
    pub(crate) fn is_aborted(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Stops all clusters. Returns the error with which one stopped the command, and its exit code.
    pub(crate) fn finish(&self) -> Option<(String, Code)> {
        self.schemas.clear();
        #[cfg(unix)]
        for base in self.bases.iter().filter_map(OnceLock::get).flatten() {
            base.remove_all();
        }
        let Failure { kind, message, help, statement } = self.failure.get()?;
        INTERRUPTED.store(false, Ordering::Relaxed);
        let statement = statement.as_ref().map(|sql| format!("\n  in: {sql}")).unwrap_or_default();
        let code =
            if *kind == FailureKind::RealClock { Code::Diverged } else { Code::Inconclusive };
        Some((format!("{message}{statement}\nhelp: {help}"), code))
    }
}

impl Server for Postgres {
    fn version(&self) -> &str {
        #[cfg(unix)]
        return &self.installation.version;
        #[cfg(not(unix))]
        unreachable!("only Unix finds a server")
    }

    fn create(&self, version: ModelVersion) -> Result<Box<dyn Database>, Failure> {
        #[cfg(unix)]
        {
            let base = self.bases[usize::from(ModelVersion::V4 <= version)]
                .get_or_init(|| database::Image::initialize(&self.installation, version));
            base.as_ref().map_err(Clone::clone)?.fill()
        }
        #[cfg(not(unix))]
        unreachable!("only Unix finds a server, for version {version} or any other")
    }

    fn schemas(&self) -> &SchemaCache {
        &self.schemas
    }

    /// Stops searches as Ctrl-C does, so that they report their results so far.
    fn abort(&self, failure: Failure) {
        _ = self.failure.set(failure);
        INTERRUPTED.store(true, Ordering::Relaxed);
    }
}
