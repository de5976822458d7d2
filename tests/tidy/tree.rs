//! The files that the coding rules apply to.
//!
//! ```text
//!   src ── top-level modules      tests      scenarios/<pattern>/*.ron      all that is published
//! ```
//!
//! Files are listed from disk, not by version control, so that the rules also work in an unpacked
//! archive. A folder that does not exist has no files.

use crate::source::Source;
use std::{fs, path::Path, sync::LazyLock};

/// Generated files, which are not checked.
const GENERATED: [&str; 9] = [
    ".git",
    "book/book",
    "reports",
    "target",
    "tests/paxos/target",
    "tests/raft/reports",
    "tests/raft/target",
    "tests/redb/reports",
    "tests/redb/target",
];

/// Returns every Rust file under `src`.
pub(crate) fn src() -> Vec<Source> {
    // Blanking the comments takes seconds in an unoptimized build.
    static SOURCES: LazyLock<Vec<Source>> = LazyLock::new(|| rust_files_below("src"));
    SOURCES.clone()
}

/// Returns the Rust files of these layers of `src`.
pub(crate) fn modules(names: &[&str]) -> Vec<Source> {
    src().into_iter().filter(|source| names.contains(&source.layer())).collect()
}

/// Returns every Rust file under `src`, except those of the layers that use the real machine.
pub(crate) fn pure_src() -> Vec<Source> {
    src()
        .into_iter()
        .filter(|source| !["cli", "main", "support", "tracer"].contains(&source.layer()))
        .collect()
}

/// Returns every Rust file under `src` and `tests`.
pub(crate) fn all_rust() -> Vec<Source> {
    src().into_iter().chain(rust_files_below("tests")).collect()
}

/// Returns the names of the modules directly in `folder`, except `mod` and `prelude`.
pub(crate) fn registered(folder: &str) -> Vec<String> {
    let is_direct_child =
        |source: &Source| source.path.matches('/').count() == folder.matches('/').count() + 1;
    let files = rust_files_below(folder).into_iter().filter(is_direct_child);
    let stems = files.map(|source| String::from(source.stem()));
    stems.filter(|stem| !["mod", "prelude"].contains(&stem.as_str())).collect()
}

/// Returns the module path of every built-in checker, such as `sagas/saga_isolation`.
pub(crate) fn checks() -> Vec<String> {
    let mut groups = registered("src/checkers");
    groups.retain(|group| group != "support");
    let checks = |group: &String| -> Vec<String> {
        if read(&format!("src/checkers/{group}.rs")).contains("impl Checker for") {
            return vec![group.clone()]; // A check without a group; the files below are its parts.
        }
        let names = registered(&format!("src/checkers/{group}")).into_iter();
        names.map(|name| format!("{group}/{name}")).collect()
    };
    groups.iter().flat_map(checks).filter(|check| !check.ends_with("/tests")).collect()
}

/// Returns the path of every scenario file under `scenarios`.
pub(crate) fn scenarios() -> Vec<String> {
    let mut files = with_extension("ron", files_below("scenarios"));
    files.retain(|path| path != "scenarios/splitbrain.ron"); // The settings of pipelines.
    files
}

/// Returns the path of every file in the repository, text or binary, that is not generated.
pub(crate) fn non_generated_files() -> Vec<String> {
    let mut files = files_below("");
    files.extend(files_below("reports/gallery"));
    files.push("reports/README.md".to_owned());
    files
}

/// The text of a file; empty if it is missing or not text.
pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_default()
}

fn rust_files_below(folder: &str) -> Vec<Source> {
    let paths = with_extension("rs", files_below(folder)).into_iter();
    paths.map(|path| Source::new(path.clone(), read(&path))).collect()
}

fn with_extension(extension: &str, mut paths: Vec<String>) -> Vec<String> {
    paths.retain(|path| Path::new(path).extension().is_some_and(|end| end == extension));
    paths
}

/// Lists the non-generated files under `folder` recursively, as sorted repository-relative paths.
fn files_below(folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(folder)).into_iter().flatten() {
        let entry = entry.expect("a folder of the repository can be listed");
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
        match entry.path().is_dir() {
            _ if GENERATED.contains(&path.as_str()) => {}
            true => found.extend(files_below(&path)),
            false => found.push(path),
        }
    }
    found.sort();
    found
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the protocols that a scenario can name. `key_value` gets its name from a user's engine.
pub(crate) fn named_protocols() -> Vec<String> {
    registered("src/protocols").into_iter().filter(|name| name != "key_value").collect()
}
