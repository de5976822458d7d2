//! `--postgres`: private, temporary clusters that splitbrain starts from the installed binaries.
//!
//! ```text
//!   --postgres[=DIR] ──▶ binaries ──▶ Postgres ──▶ the command's registry
//!                                        └─ at the end: all clusters are stopped and removed
//! ```
//!
//! It never connects to a server that it has not started.

#[cfg(unix)]
mod administered;
#[cfg(unix)]
mod binaries;
#[cfg(unix)]
mod cache;
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod database;
#[cfg(unix)]
mod evictor;
#[cfg(unix)]
mod link;
#[cfg(unix)]
mod log;
#[cfg(unix)]
mod origins;
#[cfg(unix)]
mod relations;
#[cfg(unix)]
mod reuse;
#[cfg(unix)]
mod site;
#[cfg(unix)]
mod snapshots;

use crate::{
    base::model_version::ModelVersion,
    cli::prelude::*,
    linux::support::waiting::INTERRUPTED,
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
            origins: OnceLock::new(),
            uncached: OnceLock::new(),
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
    #[cfg(unix)]
    origins: OnceLock<Result<origins::Origins, Failure>>,
    /// The reason that a set-up was not saved in the cache.
    uncached: OnceLock<String>,
    schemas: SchemaCache,
    failure: OnceLock<Failure>,
}

impl Postgres {
    #[cfg(unix)]
    fn origins(&self) -> Result<&origins::Origins, Failure> {
        let origins = self.origins.get_or_init(|| origins::Origins::new(&self.installation));
        origins.as_ref().map_err(Clone::clone)
    }

    /// Says what has come from the cache, and what could not go into it.
    pub(crate) fn cache_notes(&self) -> Vec<String> {
        #[cfg(unix)]
        if let Some(Ok(origins)) = self.origins.get()
            && origins.has_cache()
        {
            let uncached =
                self.uncached.get().map(|why| format!("the set-up is not cached: {why}"));
            return origins.cache_note().into_iter().chain(uncached).collect();
        }
        Vec::new()
    }

    /// Returns whether a server has stopped the command.
    pub(crate) fn is_aborted(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Stops all clusters. Returns the error with which one stopped the command, and its exit code.
    pub(crate) fn finish(&self) -> Option<(String, Code)> {
        self.schemas.clear();
        #[cfg(unix)]
        if let Some(Ok(origins)) = self.origins.get() {
            origins.remove_all();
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
        return self.origins()?.empty(version);
        #[cfg(not(unix))]
        unreachable!("only Unix finds a server, for version {version} or any other")
    }

    fn load(
        &self,
        source: &str,
        is_current: &mut dyn FnMut(&str) -> bool,
    ) -> Option<Box<dyn Database>> {
        #[cfg(unix)]
        return self.origins().ok()?.saved(source, is_current);
        #[cfg(not(unix))]
        {
            _ = (source, is_current);
            None
        }
    }

    fn report_uncached(&self, reason: String) {
        _ = self.uncached.set(reason);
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
