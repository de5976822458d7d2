//! Resolves scenario names to files, and finds the shortest name of a file.
//!
//! ```text
//!   two_phase_commit/swarm ──▶ scenarios/two_phase_commit/swarm.ron     `swarm` alone is ambiguous
//!   partition              ──▶ scenarios/two_phase_commit/partition.ron
//!   my                     ──▶ my.ron
//! ```
//!
//! The lookup order is the current directory, the project's scenarios, then the built-in ones. An
//! ambiguous name is an error.

use super::{
    embedded::{self, ROOT},
    loading::retain_scenarios,
    paths::canonical_path,
    walk,
};
use crate::base::order::Order as _;
use crate::{
    base::text::{diagnostic::suggest, wrap::paragraph},
    teaching::manual::search::scenarios_of,
};
use std::path::{Path, PathBuf};

/// Resolves a path or name to a scenario file.
pub(crate) fn find(scenario: &str) -> Result<PathBuf, String> {
    if Path::new(scenario).is_dir() {
        return Err(format!("`{scenario}` is a folder: name one scenario"));
    }
    find_file(scenario).map_err(|error| match error {
        LookupError::Other(message) => message,
        LookupError::Unknown { nearest: Some(near) } => {
            format!("there is no scenario `{scenario}`, did you mean `{near}`?")
        }
        LookupError::Unknown { nearest: None } => {
            format!("there is no scenario `{scenario}`; `splitbrain list scenarios` shows all")
        }
    })
}

pub(super) enum LookupError {
    /// Several scenarios have the name, or their folder cannot be read.
    Other(String),
    Unknown {
        nearest: Option<String>,
    },
}

/// Like [`find`], for a name that is no folder.
pub(super) fn find_file(scenario: &str) -> Result<PathBuf, LookupError> {
    if let Some(path) = by_path(scenario) {
        return Ok(path);
    }
    let root = Path::new(ROOT);
    let on_disk = if root.exists() { walk::files(root, "ron") } else { Ok(Vec::new()) };
    let on_disk = on_disk.map_err(LookupError::Other)?;
    let embedded = embedded::all();
    for files in [&on_disk, &embedded] {
        // Telling a scenario from a study takes a parse, so only files of this name are tested.
        let named = files.iter().filter(|file| has_name(file, scenario)).cloned();
        match retain_scenarios(named.collect()).as_slice() {
            [] => {}
            [file] => return Ok(file.clone()),
            several => {
                let known = retain_scenarios(files.clone());
                return Err(LookupError::Other(ambiguity_message(scenario, several, &known)));
            }
        }
    }
    let nearest = nearest_name(scenario, retain_scenarios([on_disk, embedded].concat()));
    Err(LookupError::Unknown { nearest })
}

/// Finds the file at a path, with or without the `.ron` extension.
fn by_path(scenario: &str) -> Option<PathBuf> {
    let paths = [PathBuf::from(scenario), PathBuf::from(format!("{scenario}.ron"))];
    paths.into_iter().find(|path| path.exists() || embedded::text(path).is_some())
}

/// Finds the file called `name` in `known`. Fails if the name is ambiguous.
pub(crate) fn find_by_name(name: &str, known: &[PathBuf]) -> Result<Option<PathBuf>, String> {
    let matching: Vec<_> = known.iter().filter(|file| has_name(file, name)).cloned().collect();
    match matching.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(one.clone())),
        several => Err(ambiguity_message(name, several, known)),
    }
}

fn has_name(file: &Path, name: &str) -> bool {
    file.with_extension("").ends_with(name.strip_suffix(".ron").unwrap_or(name))
}

/// Builds the error for a name that several of the `known` scenarios have.
fn ambiguity_message(name: &str, several: &[PathBuf], known: &[PathBuf]) -> String {
    let list: Vec<String> = several.iter().map(|file| unique_suffix(file, known)).collect();
    let list = paragraph(&list.join(", "), "  ");
    format!("`{name}` is the name of several scenarios; write one of\n{list}")
}

/// Returns an unambiguous name that is similar to that of an unknown scenario.
fn nearest_name(scenario: &str, mut known: Vec<PathBuf>) -> Option<String> {
    known.order();
    known.dedup();
    let input = Path::new(scenario).with_extension("");
    let names = |depth: usize| known.iter().map(move |file| path_suffix(file, depth));
    let depth = input.components().count();
    let mut names: Vec<String> = names(depth).chain(names(depth + 1)).collect();
    names.retain(|name| matches!(find_by_name(name, &known), Ok(Some(_))));
    let nearest = suggest(&input.display().to_string(), names.iter().map(String::as_str));
    nearest.or_else(|| scenarios_of(scenario)).map(str::to_owned)
}

/// Returns the last `count` components of a path, without the extension.
fn path_suffix(file: &Path, count: usize) -> String {
    let file = file.with_extension("");
    let skipped = file.components().count().saturating_sub(count);
    file.components().skip(skipped).collect::<PathBuf>().display().to_string()
}

/// Returns the shortest path suffix that identifies `file` among `known`.
fn unique_suffix(file: &Path, known: &[PathBuf]) -> String {
    let depths = 1..=file.components().count();
    let is_unique = |name: &String| {
        known.iter().filter(|other| other.with_extension("").ends_with(name)).count() == 1
    };
    let mut names = depths.map(|depth| path_suffix(file, depth));
    names.find(is_unique).unwrap_or_else(|| file.display().to_string())
}

/// A cached list of local and built-in files, for resolving many scenario names.
pub(crate) struct ScenarioIndex {
    on_disk: Vec<PathBuf>,
    embedded: Vec<PathBuf>,
}

impl ScenarioIndex {
    /// Indexes the files visible from the current directory. Studies are included, because parsing
    /// each file to exclude them would take longer than a run.
    pub(crate) fn scan() -> Self {
        let on_disk = walk::files(Path::new(ROOT), "ron").unwrap_or_default();
        Self { on_disk, embedded: embedded::all() }
    }

    /// Returns the shortest name that resolves to `path`, or the path itself if there is none.
    pub(crate) fn shortest_name(&self, path: &Path) -> String {
        let canonical = canonical_path(path);
        let mut names =
            (1..=canonical.components().count()).map(|depth| path_suffix(&canonical, depth));
        let resolves_to_path = |name: &String| {
            self.find(name).is_some_and(|found| canonical_path(&found) == canonical)
        };
        names.find(resolves_to_path).unwrap_or_else(|| path.display().to_string())
    }

    /// Resolves a name like [`find`], using the cached lists.
    fn find(&self, name: &str) -> Option<PathBuf> {
        if Path::new(name).is_dir() {
            return None;
        }
        by_path(name).or_else(|| match find_by_name(name, &self.on_disk) {
            Ok(None) => find_by_name(name, &self.embedded).ok().flatten(),
            found => found.ok().flatten(),
        })
    }
}
