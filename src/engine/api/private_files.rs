//! What a traced program has changed outside its folder, which only its own host sees.
//!
//! ```text
//!   new entries, and copies of the machine's that it has changed      the machine's that it has removed
//! ```

#![cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]

use std::{path::PathBuf, time::Duration};

/// All paths are absolute, as the program sees them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PrivateFiles {
    /// A directory comes before its contents.
    pub(crate) entries: Vec<PrivateEntry>,
    pub(crate) hidden: Vec<PathBuf>,
    /// The entries that were too large to keep, or could not be read.
    pub(crate) omitted: Vec<PathBuf>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PrivateEntry {
    pub(crate) path: PathBuf,
    pub(crate) mode: u32,
    /// Since 1970.
    pub(crate) modified: Duration,
    pub(crate) content: PrivateContent,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PrivateContent {
    Directory,
    File(Vec<u8>),
    Link(PathBuf),
    Pipe,
}

impl PrivateFiles {
    /// Estimates its memory.
    pub(crate) fn bytes(&self) -> usize {
        let of_entry = |entry: &PrivateEntry| match &entry.content {
            PrivateContent::File(bytes) => size_of::<PrivateEntry>() + bytes.len(),
            _ => size_of::<PrivateEntry>(),
        };
        self.entries.iter().map(of_entry).sum()
    }
}
