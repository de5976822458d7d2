//! Collects the suites and errors of a command, and writes its CI reports when it ends.
//!
//! ```text
//!   suites · errors in files · usage errors ──▶ CiResults ──exit code──▶ JUnit · annotations
//! ```
//!
//! The reports are written however the command ends, so a report of an earlier run never stays in
//! place, and a nonzero exit code always has a case that explains it.
//!
//! Limits: a command line that cannot be parsed writes no report.

#![expect(
    clippy::disallowed_types,
    reason = "worker threads share the environment that holds the results"
)]

use super::{CiCase, CiOutcome, CiSuite, github, junit, provider};
use crate::cli::{
    prelude::*,
    support::{file_io, paths::absolute_path},
};
use std::{
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The name of the suite for errors that belong to no file.
const COMMAND_SUITE: &str = "splitbrain";

/// The suites of the running command.
#[derive(Debug, Default)]
pub(crate) struct CiResults(Mutex<Vec<CiSuite>>);

impl CiResults {
    fn suites(&self) -> MutexGuard<'_, Vec<CiSuite>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, suites: Vec<CiSuite>) {
        self.suites().extend(suites);
    }

    /// Records an error, with its file and 1-based line if it has a position.
    pub(crate) fn add_error(&self, position: Option<(&str, usize)>, message: &str) {
        let (file, line) = position.unwrap_or((COMMAND_SUITE, 0));
        let mut suites = self.suites();
        let is_error = |case: &CiCase| matches!(case.outcome, CiOutcome::Error(_));
        if !suites.last().is_some_and(|it| it.scenario == file && it.cases.iter().all(is_error)) {
            suites.push(CiSuite::without_seeds(file, Vec::new()));
        }
        let cases = &mut suites.last_mut().expect("the file has a suite").cases;
        // Viewers merge cases with equal names.
        let name = format!("error {}", cases.len() + 1);
        cases.push(CiCase { name, line, outcome: CiOutcome::Error(message.to_owned()) });
    }

    /// Removes the suites, and adds a case for an exit code that no other case explains.
    fn finish(&self, code: Code) -> Vec<CiSuite> {
        let mut suites = std::mem::take(&mut *self.suites());
        let is_explained =
            suites.iter().flat_map(|it| &it.cases).any(|it| it.outcome.fails_build());
        let outcome = match code {
            _ if is_explained => return suites,
            Code::AsExpected => return suites,
            Code::Interrupted => CiOutcome::Undecided("the command was interrupted".to_owned()),
            Code::NothingToRun => CiOutcome::Error("there was nothing to run".to_owned()),
            _ => {
                CiOutcome::Error(format!("the command exited with {}: see its output", code as u8))
            }
        };
        let case = CiCase { name: "exit code".to_owned(), line: 0, outcome };
        suites.push(CiSuite::without_seeds(COMMAND_SUITE, vec![case]));
        suites
    }
}

impl Environment<'_> {
    /// Writes the requested reports of a command that ends with `code`. Returns the final code.
    pub(crate) fn publish_ci_reports(&self, code: Code, junit: Option<&Path>) -> Code {
        let suites = self.ci.finish(code);
        if suites.is_empty() {
            return code;
        }
        let text = || self.with_own_name(&junit::report(&suites));
        let report = junit.map(|path| file_io::write(path, &text()));
        let annotations = self.annotates.then(|| self.annotate(&suites));
        let errors = [report, annotations].into_iter().filter_map(|written| written?.err());
        errors.fold(code, |code, error| code.or_secondary(self.usage_error(&error)))
    }

    fn annotate(&self, suites: &[CiSuite]) -> Result<(), String> {
        self.write(&self.with_own_name(&github::annotations(suites, &repository_path)));
        let Some(path) = provider::variable(github::SUMMARY_VARIABLE) else { return Ok(()) };
        let path = Path::new(&path);
        let written = std::fs::metadata(path).map_or(0, |file| file.len() as usize);
        github::append(path, &self.with_own_name(&github::summary(suites, written)))
            .map_err(|error| format!("failed to write {}: {error}", path.display()))
    }
}

/// Returns a file's path from the root of its repository, which is how GitHub finds it. A file that
/// is built in, or in no repository, keeps its name.
fn repository_path(name: &str) -> String {
    let Ok(file) = std::fs::canonicalize(name) else { return name.to_owned() };
    let workspace = provider::variable(github::WORKSPACE_VARIABLE).map(PathBuf::from);
    let workspace = workspace.map(|it| absolute_path(&it));
    let is_root = |it: &&Path| it.join(".git").is_dir() || workspace.as_deref() == Some(it);
    // In a submodule or a linked worktree, `.git` is a file.
    let linked = || file.ancestors().filter(|it| it.join(".git").is_file()).last();
    let root = file.ancestors().find(is_root).or_else(linked);
    match root.and_then(|root| file.strip_prefix(root).ok()) {
        Some(path) => path.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/"),
        None => name.to_owned(),
    }
}
