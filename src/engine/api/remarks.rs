//! What a traced program has done that its verdict does not cover.
//!
//! ```text
//!   each boot ──▶ refusals · files outside the folder · preemptions · unsent or unanswered requests ──▶ warnings
//! ```

use super::tracer::Refusal;
use crate::base::{
    table::{Set, Table},
    text::{plural::plural, sanitize::sanitize},
};
use std::path::{Path, PathBuf};

/// A warning names this many files, and counts the others.
const NAMED_FILES_MAX: usize = 8;
/// Only the first files in the order of their paths are kept.
const KEPT_FILES_MAX: usize = 1000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Remarks {
    /// Each with its highest count in one boot, which reruns do not change.
    pub(crate) refusals: Table<Refusal, u64>,
    pub(crate) written_outside: Set<String>,
    /// Whether a thread was stopped in a computation, so that its run may not repeat.
    pub(crate) has_preempted: bool,
    /// The lines `admin NAME` of the scenario, each with whether the program has got it.
    pub(crate) admin_requests: Table<String, bool>,
    /// The kinds of the clients' requests. Each that was never answered has an error of the driver,
    /// which completes "the driver …".
    pub(crate) request_errors: Table<&'static str, Option<String>>,
    /// The paths that may be the executables, scripts and archives of a cluster's programs.
    pub(crate) programs: Set<PathBuf>,
    /// A version manager's shim that a boot has run.
    pub(crate) shim: Option<PathBuf>,
    pub(crate) influences: Influences,
}

/// What of the machine has reached one run, and could make another run of its seed differ.
#[derive(Clone, Debug, Default)]
pub(crate) struct Influences {
    /// The machine's files and directories that the program has opened, each with a hash of its size
    /// and time.
    pub(crate) files: Table<PathBuf, u64>,
    /// Whether the processor has told the program that it has the instruction `rdrand`.
    pub(crate) offers_rdrand: bool,
}

/// Returns whether a program is the shim of a version manager, such as pyenv.
pub(crate) fn is_shim(program: &Path) -> bool {
    program.parent().and_then(Path::file_name).is_some_and(|folder| folder == "shims")
}

impl Influences {
    /// Lists the files that two runs have found in different versions.
    pub(crate) fn changed_files<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = &'a PathBuf> {
        let has_changed = |(path, version): &(&PathBuf, &u64)| {
            other.files.get(*path).is_some_and(|it| it != *version)
        };
        self.files.iter().filter(has_changed).map(|(path, _)| path)
    }
}

impl Remarks {
    pub(crate) fn add(&mut self, other: &Self) {
        for (refusal, count) in &other.refusals {
            let highest = self.refusals.entry_or_default(refusal.clone());
            *highest = (*highest).max(*count);
        }
        for path in &other.written_outside {
            self.written_outside.insert(path.clone());
        }
        if let Some(first_dropped) = self.written_outside.iter().nth(KEPT_FILES_MAX).cloned() {
            self.written_outside.retain(|path| *path < first_dropped);
        }
        self.has_preempted |= other.has_preempted;
        self.shim = self.shim.take().max(other.shim.clone());
        self.influences.offers_rdrand |= other.influences.offers_rdrand;
        for (path, version) in &other.influences.files {
            self.influences.files.or_insert_with(path.clone(), || *version);
        }
        self.programs.extend(other.programs.iter().cloned());
        for (line, is_sent) in &other.admin_requests {
            *self.admin_requests.entry_or_default(line.clone()) |= is_sent;
        }
        for (kind, error) in &other.request_errors {
            // `None` is the least, and the order of the runs must not matter.
            let known = self.request_errors.or_insert_with(*kind, || error.clone());
            *known = known.take().min(error.clone());
        }
    }

    pub(crate) fn shim_note(&self) -> Option<String> {
        Some(sanitize(&format!(
            "boots run the shim {}, which can triple the cost of a seed: put the folder of the real \
             program first on the PATH",
            self.shim.as_ref()?.display()
        )))
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (refusal, highest) in &self.refusals {
            warnings.push(format!(
                "{refusal}; at most {} in a boot, and only the program's fallback was tested",
                plural(*highest, "time")
            ));
        }
        if !self.written_outside.is_empty() {
            let mut names: Vec<_> =
                self.written_outside.iter().take(NAMED_FILES_MAX).cloned().collect();
            match self.written_outside.len() {
                ..=NAMED_FILES_MAX => {}
                KEPT_FILES_MAX => names.push("and many more".to_owned()),
                all => names.push(format!("and {} more", all - NAMED_FILES_MAX)),
            }
            warnings.push(format!(
                "the program has written outside its folder, where no crash is simulated: {}; the \
                 machine gets such files only in a folder of `--share`",
                names.join(", ")
            ));
        }
        if self.has_preempted {
            warnings.push(
                "a thread made no system call within the program's timeout, and was interrupted so that \
                 others could run; its seed may not repeat"
                    .to_owned(),
            );
        }
        for (line, _) in self.admin_requests.iter().filter(|(_, is_sent)| !**is_sent) {
            warnings
                .push(format!("no run has sent `{line}`, so it is untested: raise its `chance`"));
        }
        for (kind, error) in &self.request_errors {
            warnings.extend(error.as_ref().map(|error| {
                format!("no request of the kind `{kind}` was answered: the driver last {error}")
            }));
        }
        warnings.iter().map(|warning| sanitize(warning)).collect()
    }
}
