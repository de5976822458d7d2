//! The files and directories of a prepared folder that no call of a run has changed.
//!
//! ```text
//!   the sync of such a file        has nothing to write, and does not reach the simulated disk
//!   the sync of such a directory   the same, unless it would commit other names
//! ```
//!
//! Some servers sync each of a thousand files when they recover. If each of those syncs took time and
//! could be interrupted, no recovery would end.

use crate::{
    base::table::Set,
    engine::{api::tracer::FileCall, storage::disk::FileTree},
};

#[derive(Default)]
pub(super) struct Untouched {
    names: Set<String>,
    /// Whether a directory was synced in this boot, and no name or length has changed since.
    is_journal_clean: bool,
}

impl Untouched {
    pub(super) fn of(prepared: &FileTree) -> Self {
        // A call names only one of the names of the file that it changes.
        let linked_files = prepared.linked_files();
        let mut names = Set::new();
        for (name, file) in &prepared.names {
            if file.is_none_or(|file| !linked_files.contains_key(&file)) {
                names.insert(name.clone());
            }
        }
        Self { names, is_journal_clean: false }
    }

    /// The crash may have preceded the last syncs that the tracer has seen.
    pub(super) fn begin_boot(&mut self) {
        self.is_journal_clean = false;
    }

    pub(super) fn is_idle_sync(&self, call: &FileCall) -> bool {
        match call {
            FileCall::Sync(name, _) => self.names.contains(name),
            FileCall::SyncDirectory(name) => self.is_journal_clean && self.names.contains(name),
            _ => false,
        }
    }

    /// Notes a call that has succeeded.
    pub(super) fn note(&mut self, call: &FileCall) {
        match call {
            FileCall::Create(name) | FileCall::MakeDirectory(name) | FileCall::Remove(name) => {
                self.change_entry(name);
            }
            FileCall::Rename { from, to } | FileCall::Link { from, to } => {
                self.change_entry(from);
                self.change_entry(to);
            }
            FileCall::SetLength { path, .. } | FileCall::Reserve { path, .. } => {
                self.names.remove(path);
                self.is_journal_clean = false;
            }
            FileCall::Write { path, .. } | FileCall::Store { path, .. } => {
                self.names.remove(path);
            }
            FileCall::SyncDirectory(_) | FileCall::SyncAll => self.is_journal_clean = true,
            FileCall::Sync(..) | FileCall::SyncRange { .. } | FileCall::DropCache { .. } => {}
        }
    }

    /// Forgets a name, its directory, and all names below it.
    fn change_entry(&mut self, name: &str) {
        let directory = name.rsplit_once('/').map(|(directory, _)| directory);
        let prefix = format!("{name}/");
        self.names
            .retain(|it| it != name && Some(it.as_str()) != directory && !it.starts_with(&prefix));
        self.is_journal_clean = false;
    }
}
