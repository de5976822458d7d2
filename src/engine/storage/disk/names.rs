//! The names of a node's files, and the directory that maps them to files.
//!
//! ```text
//!   FileName ──Directory──▶ FileId      a file keeps its id when it is renamed
//! ```

use crate::base::{draws::name_hash, ids::EventId, list::List, symbol::intern};
use serde::Serialize;
use std::fmt;

/// A file name: a stem and an optional number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct FileName(&'static str, Option<u32>);

impl FileName {
    /// Creates a name without a number.
    pub const fn only(stem: &'static str) -> Self {
        Self(stem, None)
    }

    /// Creates a numbered name, such as `log.3`.
    pub const fn numbered(stem: &'static str, number: u32) -> Self {
        Self(stem, Some(number))
    }

    /// Returns the name that prints as `path`.
    pub(crate) fn of_path(path: &str) -> Self {
        if let Some((stem, digits)) = path.rsplit_once('.')
            && let Ok(number) = digits.parse::<u32>()
            && number.to_string() == digits
        {
            return Self::numbered(intern(stem), number);
        }
        Self::only(intern(path))
    }

    /// Returns the stem.
    pub fn word(self) -> &'static str {
        self.0
    }

    /// Returns the hash that seeds random values for this file.
    pub(in crate::engine::storage) fn draw_key(self) -> u64 {
        name_hash(self.0).wrapping_add(self.1.map_or(0, |number| u64::from(number) + 1))
    }

    /// Returns the number, if the name has one.
    pub fn number(self) -> Option<u32> {
        self.1
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1 {
            Some(number) => write!(f, "{}.{number}", self.0),
            None => f.write_str(self.0),
        }
    }
}

impl fmt::Debug for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// A file's identity across renames, like an inode number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct FileId(pub(super) u32);

impl FileId {
    pub(crate) const fn as_u64(self) -> u64 {
        self.0 as u64
    }
}

/// A modification of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum DirectoryChange {
    Bind(FileName, FileId),
    Rename(FileName, FileName),
    Remove(FileName),
}

/// A modification of the directory that is not yet synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(super) struct UnsyncedName {
    pub(super) change: DirectoryChange,
    #[serde(skip)]
    pub(super) event: EventId,
}

/// A map from names to files, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Directory(pub(super) List<(FileName, FileId)>);

impl Directory {
    pub(super) fn get(&self, name: FileName) -> Option<FileId> {
        // Callers usually pass the constant that created the file, so compare pointers first.
        let is_same = |(existing, _): &(FileName, _)| {
            std::ptr::eq(existing.0, name.0) && existing.1 == name.1
        };
        let index = self.0.iter().take(8).position(is_same);
        let index = index.or_else(|| self.0.binary_search_by_key(&name, |&(name, _)| name).ok())?;
        Some(self.0[index].1)
    }

    pub(super) fn apply(&mut self, change: DirectoryChange) {
        match change {
            DirectoryChange::Bind(name, file) => self.bind(name, file),
            DirectoryChange::Remove(name) => self.0.retain(|&(existing, _)| existing != name),
            DirectoryChange::Rename(from, to) => {
                if let Some(file) = self.get(from) {
                    self.0.retain(|&(existing, _)| existing != from);
                    self.bind(to, file);
                }
            }
        }
    }

    fn bind(&mut self, name: FileName, file: FileId) {
        match self.0.binary_search_by_key(&name, |&(name, _)| name) {
            Ok(index) => self.0[index].1 = file,
            Err(index) => self.0.insert(index, (name, file)),
        }
    }
}
