//! Finds the submissions in the folder given to `exercise grade --in`.
//!
//! ```text
//!   ada/01_…/scenario.ron                        one submission
//!   upload/course/01_…/scenario.ron              one submission: an unpacked archive
//!   class/{ada,bob}/01_…/scenario.ron            one submission per subfolder
//! ```
//!
//! A folder is a class if it has no exercise files of its own and at least two subfolders have some.
//! A class of one looks like an unpacked archive, so it needs `--each`.

use super::workspace::Workspace;
use crate::base::order::Order as _;
use crate::teaching::course::load::Course;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The extensions of archives, which get an error row so that no student goes unnoticed.
const ARCHIVE_EXTENSIONS: [&str; 6] = ["zip", "tar", "gz", "tgz", "7z", "rar"];

pub(super) const ARCHIVE_MESSAGE: &str = "this is an archive; unpack it into a folder";

/// A student's folder, or the reason why it cannot be graded.
pub(super) struct Submission {
    pub(super) name: String,
    pub(super) workspace: Result<Workspace, String>,
}

/// Returns one submission per subfolder or archive in `root`, sorted by name.
pub(super) fn list(root: &Path, course: &Course) -> Vec<Submission> {
    let submission =
        |(name, path): (String, PathBuf)| Submission { name, workspace: open(&path, course) };
    entries(root).into_iter().map(submission).collect()
}

/// Returns the name and the path of each subfolder or archive in `root`, sorted by name.
pub(super) fn entries(root: &Path) -> Vec<(String, PathBuf)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_archive = path.extension().is_some_and(|extension| {
            ARCHIVE_EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known))
        });
        if name.starts_with('.') || name == "__MACOSX" || (path.is_file() && !is_archive) {
            continue;
        }
        found.push((name, path));
    }
    found.order_by(|one, other| one.0.cmp(&other.0));
    found
}

fn open(path: &Path, course: &Course) -> Result<Workspace, String> {
    if path.is_file() {
        return Err(ARCHIVE_MESSAGE.to_owned());
    }
    let workspace = Workspace::open_submission(path)?;
    let has_files = course.exercises.iter().any(|exercise| {
        exercise.file.parts().any(|part| workspace.find_file(exercise, part.file(), true).exists())
    });
    if has_files { Ok(workspace) } else { Err("the folder has no exercise files".to_owned()) }
}

/// Returns whether `root`, whose subfolders are `found`, holds the work of several students.
pub(super) fn is_class(root: &Path, course: &Course, found: &[Submission]) -> bool {
    let has_own_files = course.exercises.iter().any(|exercise| {
        root.join(&exercise.folder).exists()
            || exercise.file.parts().any(|part| root.join(part.file()).exists())
    });
    !has_own_files && found.iter().filter(|one| one.workspace.is_ok()).count() >= 2
}
