//! The scenarios and studies embedded in the binary.
//!
//! ```text
//!   scenarios/two_phase_commit/partition.ron
//!     scenarios/two_phase_commit exists on disk? ──yes──▶ only the files in that directory
//!                                                 └─no──▶ the embedded copy
//! ```
//!
//! Embedding lets a fresh installation run scenarios in an empty directory. A local directory
//! shadows the whole built-in group, so a deleted scenario is reported as missing instead of being
//! replaced by the built-in one.
//!
//! Limits: CI settings (`scenarios/splitbrain.ron`) are project-specific and not built in.

use super::file_io;
use crate::base::assets::SCENARIOS;
use std::path::{Component, Path, PathBuf};

/// The root directory of local and built-in scenarios and studies.
pub(crate) const ROOT: &str = "scenarios";

/// Reads a local or built-in scenario or study.
///
/// # Errors
/// Returns a message with the path if the file cannot be read.
pub(crate) fn read(path: &Path) -> Result<String, String> {
    text(path).map_or_else(|| file_io::read(path), |text| Ok(text.to_owned()))
}

/// Returns the contents of a built-in file, unless a local directory shadows its group.
pub(crate) fn text(path: &Path) -> Option<&'static str> {
    let name = relative_to_root(path)?;
    let name = name.to_str()?.replace(std::path::MAIN_SEPARATOR, "/");
    let text = SCENARIOS.get(&name)?;
    let (folder, _) = name.split_once('/')?;
    (!Path::new(ROOT).join(folder).exists()).then_some(text)
}

/// Returns the unshadowed built-in files under `folder`.
pub(crate) fn files_under(folder: &Path) -> Vec<PathBuf> {
    let Some(name) = relative_to_root(folder).filter(|_| !folder.exists()) else {
        return Vec::new();
    };
    let matching = unshadowed().filter(|(known, _)| Path::new(known).starts_with(&name));
    matching.map(|(known, _)| Path::new(ROOT).join(known)).collect()
}

/// Returns all built-in files that no local directory shadows.
pub(crate) fn all() -> Vec<PathBuf> {
    unshadowed().map(|(known, _)| Path::new(ROOT).join(known)).collect()
}

fn unshadowed() -> impl Iterator<Item = (&'static str, &'static str)> {
    let mut last = ("", false);
    SCENARIOS.files().iter().copied().filter(move |(name, _)| {
        let Some((folder, _)) = name.split_once('/') else { return false };
        if last.0 != folder {
            last = (folder, !Path::new(ROOT).join(folder).exists());
        }
        last.1
    })
}

/// Normalizes a relative path and strips its `scenarios/` prefix.
fn relative_to_root(path: &Path) -> Option<PathBuf> {
    let mut normalized = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if normalized.pop() => {}
            Component::Normal(name) => normalized.push(name),
            _ => return None,
        }
    }
    normalized.strip_prefix(ROOT).ok().map(Path::to_path_buf)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalized_before_lookup() {
        let name = Path::new("quorum/swarm.ron");
        for path in ["scenarios/quorum/swarm.ron", "./scenarios/studies/../quorum/swarm.ron"] {
            assert_eq!(relative_to_root(Path::new(path)).as_deref(), Some(name), "{path}");
        }
        for path in ["quorum/swarm.ron", "/scenarios/quorum/swarm.ron", "../scenarios/quorum"] {
            assert_eq!(relative_to_root(Path::new(path)), None, "{path}");
        }
        assert!(SCENARIOS.files().iter().any(|(known, _)| Path::new(known) == name));
    }

    #[test]
    fn local_files_shadow_embedded_ones() {
        // Tests run in the repository, which has them all.
        assert_eq!(all(), Vec::<PathBuf>::new());
        assert_eq!(text(Path::new("scenarios/quorum/deleted.ron")), None);
        assert_eq!(files_under(Path::new("scenarios")), Vec::<PathBuf>::new());
    }
}
