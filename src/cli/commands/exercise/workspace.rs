//! A student's working directory and progress file.
//!
//! ```text
//!   course/01_two_phase_blocking/{task.md, scenario.ron}      written by `init`, edited by hand
//!   course/handout.json                                       the checks of a teacher's own course
//!   course/progress.json                                      solved, hints read
//! ```
//!
//! The progress file is only a convenience and does not affect grades. A student's work is never
//! overwritten: `reset` makes backups.

use crate::base::order::Order as _;
use crate::{
    base::table::Table,
    cli::support::{file_io, walk},
    teaching::course::load::{Course, Exercise, Files},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

/// The name of the progress file.
const PROGRESS_FILE: &str = "progress.json";

/// A student's working directory.
pub(super) struct Workspace {
    root: PathBuf,
}

/// The exercises that a student has solved, and the number of hints read for each.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    #[serde(default)]
    solved: BTreeSet<String>,
    #[serde(default)]
    hints: Table<String, usize>,
}

impl Progress {
    pub(super) fn is_solved(&self, id: &str) -> bool {
        self.solved.contains(id)
    }

    pub(super) fn mark_solved(&mut self, id: &str) {
        self.solved.insert(id.to_owned());
    }

    pub(super) fn reopen(&mut self, id: &str) {
        self.solved.remove(id);
    }

    /// Returns the number of hints read for an exercise.
    pub(super) fn hints_read(&self, id: &str) -> usize {
        self.hints.get(id).copied().unwrap_or_default()
    }

    pub(super) fn set_hints_read(&mut self, id: &str, count: usize) {
        self.hints.insert(id.to_owned(), count);
    }
}

impl Workspace {
    /// Opens a submitted directory without validating its contents.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    pub(super) fn open_submission(root: &Path) -> Result<Self, String> {
        let exists = fs::read_dir(root);
        exists.map_err(|error| format!("failed to read {}: {error}", root.display()))?;
        Ok(Self { root: root.to_owned() })
    }

    /// Locates a submitted file. Tries the exercise's directory, then the same one level deeper (as
    /// in an unpacked archive), then the root if the file name is unambiguous.
    pub(super) fn find_file(
        &self,
        exercise: &Exercise,
        file: &str,
        is_unambiguous: bool,
    ) -> PathBuf {
        let default_path = self.path(exercise, file);
        let nested = fs::read_dir(&self.root).into_iter().flatten().flatten();
        let mut nested: Vec<PathBuf> =
            nested.map(|entry| entry.path().join(&exercise.folder).join(file)).collect();
        nested.order();
        let in_root = is_unambiguous.then(|| self.root.join(file));
        let mut candidates = std::iter::once(default_path.clone()).chain(nested).chain(in_root);
        candidates.find(|path| path.exists()).unwrap_or(default_path)
    }

    /// Finds the workspace: `given` if set, otherwise the first of `.`, `course` and `..` that
    /// contains exercises.
    pub(super) fn find(given: Option<&Path>, course: &Course) -> Result<Self, String> {
        let is_workspace =
            |root: &&PathBuf| course.exercises.iter().any(|one| has_exercise(root, one));
        match candidates(given).iter().find(is_workspace) {
            Some(root) => Ok(Self { root: root.clone() }),
            None => Err("no exercises found; create them with `splitbrain exercise init`, or \
                         name their folder with `--in FOLDER`; a teacher's own exercises need \
                         their handout.json in that folder"
                .to_owned()),
        }
    }

    /// Returns the name of the directory.
    pub(super) fn name(&self) -> String {
        let root = fs::canonicalize(&self.root).unwrap_or_else(|_| self.root.clone());
        root.file_name().unwrap_or(root.as_os_str()).to_string_lossy().into_owned()
    }

    pub(super) fn path(&self, exercise: &Exercise, file: &str) -> PathBuf {
        let root = if self.root == Path::new(".") { Path::new("") } else { &self.root };
        root.join(&exercise.folder).join(file)
    }

    /// Reads one of the student's files.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub(super) fn read_file(&self, exercise: &Exercise, file: &str) -> Result<String, String> {
        file_io::read(&self.path(exercise, file))
    }

    /// Reads the progress file. Returns the default if it is missing or unreadable.
    pub(super) fn progress(&self) -> Progress {
        let text = file_io::read(&self.root.join(PROGRESS_FILE));
        text.ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Updates the progress file and returns its new contents. A corrupt file is backed up first.
    pub(super) fn update_progress(
        &self,
        change: impl Fn(&mut Progress),
    ) -> Result<Progress, String> {
        file_io::update(&self.root.join(PROGRESS_FILE), |current| {
            let mut progress =
                current.map_or(Ok(Progress::default()), serde_json::from_str).ok()?;
            change(&mut progress);
            Some(serde_json::to_string_pretty(&progress).expect("progress is serializable") + "\n")
        })?;
        Ok(self.progress())
    }

    /// Restores an exercise's files, saving modified ones as `.bak`. Returns one message per
    /// action.
    pub(super) fn reset(&self, exercise: &Exercise) -> Result<Vec<String>, String> {
        let mut lines = Vec::new();
        for (name, text) in &exercise.files {
            let path = self.path(exercise, name);
            let displayed = path.display().to_string();
            let failed = |error| format!("failed to write {displayed}: {error}");
            let exists = fs::symlink_metadata(&path).is_ok();
            if exists && fs::read(&path).is_ok_and(|current| current == text.as_bytes()) {
                continue;
            }
            // Even an unreadable file may contain the student's work, but it can only be moved.
            let backup = if path.is_file() && !path.is_symlink() && fs::File::open(&path).is_ok() {
                Some(file_io::replace(&path, text)?)
            } else {
                let backup = exists.then(|| file_io::back_up(&path)).transpose().map_err(failed)?;
                file_io::write(&path, text)?;
                backup
            };
            lines.extend(backup.map(|it| format!("saved your version as {}", it.display())));
            lines.push(format!("restored {displayed}"));
        }
        if lines.is_empty() {
            lines.push("all files already match the originals".to_owned());
        }
        Ok(lines)
    }
}

/// Returns the folders that can be the workspace, in order of preference.
pub(super) fn candidates(given: Option<&Path>) -> Vec<PathBuf> {
    given.map_or_else(
        || [".", "course", ".."].map(PathBuf::from).to_vec(),
        |given| vec![given.to_owned()],
    )
}

/// Returns whether `init` has written an exercise into `root`.
pub(super) fn has_exercise(root: &Path, exercise: &Exercise) -> bool {
    root.join(&exercise.folder).join("task.md").is_file()
}

/// Writes the files that do not exist yet, and returns their number.
pub(super) fn write_new(folder: &Path, files: &Files) -> Result<usize, String> {
    let mut written = 0;
    for (name, text) in files {
        let path = folder.join(name);
        match file_io::write_new(&path, text) {
            Ok(()) => written += 1,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(format!("failed to write {}: {error}", path.display())),
        }
    }
    Ok(written)
}

/// Reads all `.ron` and `.md` files under `folder`, keyed by slash-separated relative path.
pub(super) fn read_all(folder: &Path) -> Result<Files, String> {
    let mut files = Files::new();
    for extension in ["ron", "md"] {
        for path in walk::files(folder, extension)? {
            let name = path.strip_prefix(folder).unwrap_or(&path).components();
            let name: Vec<_> = name.map(|part| part.as_os_str().to_string_lossy()).collect();
            files.insert(name.join("/"), file_io::read(&path)?);
        }
    }
    Ok(files)
}
