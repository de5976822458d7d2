//! Canonical scenario paths, and the report directory of a run.
//!
//! ```text
//!   ./a/b.ron  a//b.ron  /cwd/a/b.ron  a symlink ──▶ a/b.ron      outside cwd: the absolute path
//!   reports/NAME/SEED/           if the name is unique among the scenarios being run
//!   reports/PATH/TO/NAME/SEED/   otherwise
//!     files.txt                  the manifest: the run's identity and its files
//! ```
//!
//! Data saved for a scenario must be found however its path was spelled. A directory must not mix
//! the files of two runs, so the previous run's files are removed before writing. Other files stay,
//! because users keep notes there.
//!
//! Limits: a copy of a file counts as a different scenario.

use super::file_io;
use crate::{
    base::{ids::Seed, table::Set},
    cli::commands::shrink::scenario_folder,
};
use std::path::{Component, Path, PathBuf};

/// Returns a scenario's canonical path, relative to the current directory if it is inside it.
pub(crate) fn canonical_path(input: &Path) -> PathBuf {
    let absolute = absolute_path(input);
    let cwd = std::env::current_dir().map(|cwd| absolute_path(&cwd));
    let relative = cwd.ok().and_then(|cwd| absolute.strip_prefix(cwd).ok().map(Path::to_path_buf));
    relative.filter(|path| !path.as_os_str().is_empty()).unwrap_or(absolute)
}

/// Returns the absolute path with symlinks resolved. A missing path is normalized lexically.
pub(crate) fn absolute_path(input: &Path) -> PathBuf {
    if let Ok(absolute) = std::fs::canonicalize(input) {
        return absolute;
    }
    let mut absolute = std::env::current_dir().unwrap_or_default();
    for part in input.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => _ = absolute.pop(),
            part => absolute.push(part), // Pushing a root replaces the path.
        }
    }
    absolute
}

/// Identifies the run that a report directory belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunIdentity<'a> {
    /// The scenario's canonical path.
    pub(crate) scenario: &'a Path,
    pub(crate) seed: Seed,
    /// The trace hash.
    pub(crate) hash: u128,
}

/// The directory that holds the report files of one run.
pub(crate) struct ReportFolder {
    path: PathBuf,
    run: String,
    files: Set<String>,
}

/// The file that records a directory's run and lists its files.
const MANIFEST: &str = "files.txt";

/// The chart names used by versions that wrote no manifest.
const LEGACY_CHARTS: [&str; 20] = [
    "in_doubt",
    "doubts",
    "locks",
    "sagas",
    "saga_strips",
    "breakers",
    "backlog",
    "unpublished",
    "inboxes",
    "at_risk",
    "lag",
    "syncs",
    "clocks",
    "staleness",
    "divergence",
    "answers",
    "latency",
    "distribution",
    "tail",
    "messages",
];

impl ReportFolder {
    /// Opens the run's directory under `out` and removes any other run's files. `all` holds the
    /// canonical paths of all scenarios in this command.
    ///
    /// # Errors
    /// Fails if the manifest cannot be read or a stale file cannot be removed.
    pub(crate) fn open(
        out: &Path,
        identity: RunIdentity<'_>,
        all: &[PathBuf],
    ) -> Result<Self, String> {
        let RunIdentity { scenario, seed, hash } = identity;
        let name = scenario.file_stem().unwrap_or_default();
        let mut same_name = all.iter().filter(|other| other.file_stem() == Some(name));
        let is_unique = same_name.all(|other| other == scenario);
        let folder = if is_unique { PathBuf::from(name) } else { scenario_folder(scenario, &[]) };
        let path = out.join(folder).join(seed.to_string());
        let run = format!("{}@{seed} {hash:032x}", scenario.display());
        let mut folder = Self { path, run, files: Set::new() };
        folder.remove_stale_files()?;
        Ok(folder)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the listed files unless they belong to this run.
    fn remove_stale_files(&mut self) -> Result<(), String> {
        let manifest = file_io::read_if_exists(&self.path.join(MANIFEST))?;
        let files: Vec<String> = match &manifest {
            Some(manifest) => manifest.lines().skip(1).map(str::to_owned).collect(),
            None => legacy_files().collect(), // Older versions wrote no manifest.
        };
        if manifest.is_some_and(|manifest| manifest.lines().next() == Some(&self.run)) {
            self.files.extend(files);
            return Ok(());
        }
        for file in files.iter().filter(|file| is_bare_name(file)) {
            match std::fs::remove_file(self.path.join(file)) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    let path = self.path.join(file);
                    return Err(format!("failed to remove {}: {error}", path.display()));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Writes the files, updates the manifest, and returns the paths written.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub(crate) fn write(&mut self, files: &[(String, String)]) -> Result<Vec<String>, String> {
        self.files.extend(files.iter().map(|(name, _)| name.clone()));
        let names: String = self.files.iter().map(|name| format!("{name}\n")).collect();
        let manifest = format!("{}\n{names}", self.run);
        file_io::write(&self.path.join(MANIFEST), &manifest)?;
        let mut written = Vec::new();
        for (name, content) in files {
            let path = self.path.join(name);
            file_io::write(&path, content)?;
            written.push(path.display().to_string());
        }
        Ok(written)
    }
}

/// Returns whether `file` is a bare file name without directory components.
fn is_bare_name(file: &str) -> bool {
    Path::new(file).file_name().is_some_and(|name| name == file)
}

/// Returns the file names used by versions that wrote no manifest.
fn legacy_files() -> impl Iterator<Item = String> {
    let fixed = ["report.html", "space_time.svg", "history.jsonl", "shiviz.log", "perfetto.json"];
    let charts =
        LEGACY_CHARTS.iter().flat_map(|name| [format!("{name}.svg"), format!("{name}.csv")]);
    fixed.into_iter().map(str::to_owned).chain(charts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_give_one_canonical_path() {
        let cwd = std::env::current_dir().expect("the current directory exists");
        let absolute = cwd.join("src/cli/support/paths.rs");
        for input in [
            "src/cli/support/paths.rs",
            "./src//cli/support/paths.rs",
            "src/../src/cli/./support/paths.rs",
        ] {
            assert_eq!(canonical_path(Path::new(input)), Path::new("src/cli/support/paths.rs"));
        }
        assert_eq!(canonical_path(&absolute), Path::new("src/cli/support/paths.rs"));
        assert_eq!(canonical_path(Path::new("./gone/../a.ron")), Path::new("a.ron"));
        assert_eq!(canonical_path(Path::new("/nowhere/./a.ron")), Path::new("/nowhere/a.ron"));
    }
}
