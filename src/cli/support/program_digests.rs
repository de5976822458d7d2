//! The digests of a cluster's programs, which tell `replay` why a recording no longer repeats.
//!
//! ```text
//!   /usr/bin/etcd · ./node.sh · driver.py ──▶ "etcd" 3f2a… · "node.sh" 71be… · "driver.py" 09c4…
//! ```
//!
//! A program is known by the name of its file, so that another version can be in another folder.
//!
//! Limits: libraries and imported modules have no digest.

use crate::{
    base::{
        digest::StableHasher,
        table::Set,
        text::{plural::join_with_and, sanitize::sanitize},
    },
    protocols::blocks::traced::TracedProgram,
    scenario::run::Run,
};

/// The name of a file, and the digest of its content.
pub(crate) type ProgramDigest = (String, String);

/// Returns the digests in the order of their names. Only a run of real servers has any.
pub(crate) fn of(run: &Run) -> Vec<ProgramDigest> {
    let paths = TracedProgram::of(&run.catalog).map(TracedProgram::program_paths);
    let mut digests = Set::new();
    for path in paths.unwrap_or_default().iter().filter(|path| path.is_file()) {
        let (Some(name), Ok(content)) = (path.file_name(), std::fs::read(path)) else { continue };
        let mut hasher = StableHasher::NEW;
        hasher.bytes(&content);
        digests.insert((name.to_string_lossy().into_owned(), format!("{:032x}", hasher.end())));
    }
    digests.iter().cloned().collect()
}

/// Names the recorded programs that a replay has not run as they were.
pub(crate) fn describe_difference(recorded: &[ProgramDigest], run: &Run) -> Option<String> {
    if recorded.is_empty() {
        return None;
    }
    let current = of(run);
    let changed = recorded.iter().filter(|program| !current.contains(program));
    let names: Vec<String> = changed.map(|(name, _)| format!("`{}`", sanitize(name))).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    (!names.is_empty()).then(|| {
        format!(
            "it was recorded with another version of {}; a seed repeats only with the same programs",
            join_with_and(&names)
        )
    })
}
