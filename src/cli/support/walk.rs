//! Lists files recursively, with ripgrep's ignore rules.
//!
//! ```text
//!   folder ──▶ every file that ends in .ron, .RON, …  sorted
//!              └ skipped: hidden files (editor locks and backups, macOS `._x`), files matched by
//!                .gitignore or .ignore, symlinks back into the directory
//! ```
//!
//! Unlike in ripgrep, symlinks to other locations are followed, since they are used to share
//! scenarios. Machine-specific git excludes are not applied, so the result is the same everywhere.

use crate::base::order::Order as _;
use ignore::{Walk, WalkBuilder};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the sorted files under `folder` with the given case-insensitive extension.
///
/// # Errors
/// Fails on the first unreadable directory.
pub(crate) fn files(folder: &Path, extension: &str) -> Result<Vec<PathBuf>, String> {
    collect_files(walk(folder, true), extension)
}

/// Counts the files with `extension` that are hidden or ignored.
pub(crate) fn count_ignored(path: &Path, extension: &str) -> usize {
    let count = |all| collect_files(walk(path, all), extension).map_or(0, |files| files.len());
    count(false).saturating_sub(count(true))
}

fn walk(folder: &Path, filters: bool) -> Walk {
    let root = fs::canonicalize(folder).unwrap_or_else(|_| folder.to_owned());
    let is_cyclic = move |link: &Path| {
        let target = fs::canonicalize(link);
        target.is_ok_and(|target| {
            target.is_dir() && (target.starts_with(&root) || root.starts_with(&target))
        })
    };
    WalkBuilder::new(folder)
        .standard_filters(filters)
        .git_global(false)
        .git_exclude(false)
        .follow_links(true)
        .filter_entry(move |entry| {
            entry.depth() == 0 || !entry.path_is_symlink() || !is_cyclic(entry.path())
        })
        .build()
}

fn collect_files(walk: Walk, extension: &str) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for entry in walk {
        match entry {
            Ok(entry) => {
                let is_file = entry.file_type().is_some_and(|kind| !kind.is_dir());
                let path = entry.into_path();
                if is_file && path.extension().is_some_and(|e| e.eq_ignore_ascii_case(extension)) {
                    files.push(path);
                }
            }
            // Skip symlink loops and dangling symlinks.
            Err(error) if is_broken_link(&error) => {}
            Err(error) => return Err(format!("failed to read a folder: {error}")),
        }
    }
    files.order();
    Ok(files)
}

fn is_broken_link(error: &ignore::Error) -> bool {
    match error {
        ignore::Error::WithPath { err, .. } | ignore::Error::WithDepth { err, .. } => {
            is_broken_link(err)
        }
        ignore::Error::Loop { .. } => true,
        ignore::Error::Io(error) => error.kind() == std::io::ErrorKind::NotFound,
        _ => false,
    }
}
