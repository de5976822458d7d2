//! Notices that a program keeps data outside its folder, where no fault tests it.
//!
//! ```text
//!   it writes or creates a file ──▶ a warning
//!   it syncs one, or uses the content or the name of one from an earlier boot ──▶ the run proves nothing
//! ```
//!
//! Only what a boot leaves after its first answer can be a client's data. A pid file or a socket is none.

use super::Files;
use crate::{
    base::table::{Set, Table},
    linux::tracer::{Halt, inodes::FileKey, paths::is_in_memory},
};
use std::{
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

/// A pid file may have a few further lines, such as a port.
const PID_FILE_BYTES_MAX: u64 = 1024;

/// Its paths are those that the program sees, unless they are called real.
#[derive(Default)]
pub(in crate::linux::tracer) struct Outside {
    /// The private files that a warning names.
    pub(in crate::linux::tracer) written: Set<PathBuf>,
    /// Whether the folders in memory are no loophole, because the run has power failures that clear them.
    pub(in crate::linux::tracer) trusts_memory: bool,
    /// The files that this boot has written after its first answer, with their real paths.
    filled: Table<FileKey, PathBuf>,
    /// The private entries that it has created since then.
    named: Set<PathBuf>,
    /// The same two of the earlier boots.
    inherited_contents: Set<FileKey>,
    inherited_names: Set<PathBuf>,
}

impl Outside {
    pub(super) fn forget_content(&mut self, key: FileKey) {
        self.inherited_contents.remove(&key);
        self.filled.remove(&key);
    }

    pub(super) fn forget_name(&mut self, path: &Path) {
        self.inherited_names.remove(path);
        self.named.remove(path);
    }

    fn is_trusted(&self, path: &Path) -> bool {
        self.trusts_memory && is_in_memory(path)
    }
}

/// Returns whether the first line of a small file is the id of one of a boot's processes.
fn is_pid_file(real: &Path, ids: &RangeInclusive<i32>) -> bool {
    let is_small = real.metadata().is_ok_and(|it| it.is_file() && it.len() <= PID_FILE_BYTES_MAX);
    let first_number = || fs::read_to_string(real).ok()?.lines().next()?.trim().parse().ok();
    is_small && first_number().is_some_and(|id| ids.contains(&id))
}

impl Files {
    /// Notes a write to the file at a real path, if that is outside the folder and has a name.
    pub(in crate::linux::tracer) fn note_write(
        &mut self,
        key: FileKey,
        real: &Path,
        has_answered: bool,
    ) {
        let is_unnamed = || real.symlink_metadata().is_err();
        if real.starts_with(self.folder.root()) || real.starts_with("/proc") || is_unnamed() {
            return;
        }
        let seen = self.paths.seen(real);
        if self.outside.is_trusted(&seen) {
            return;
        }
        if !self.paths.is_shared(&seen) {
            self.outside.written.insert(seen);
        }
        if has_answered {
            self.outside.filled.insert(key, real.to_owned());
        }
    }

    /// Notes a private entry that the program has created after its first answer.
    pub(in crate::linux::tracer) fn note_name(&mut self, path: &Path) {
        if !path.starts_with(self.paths.data()) && !self.outside.is_trusted(path) {
            self.outside.named.insert(path.to_owned());
        }
    }

    /// Notes the new real path of a file.
    pub(in crate::linux::tracer) fn note_rename(&mut self, real: &Path) {
        if let Ok(metadata) = real.symlink_metadata()
            && let Some(known) = self.outside.filled.get_mut(&FileKey::of(&metadata))
        {
            real.clone_into(known);
        }
    }

    /// Notes what a boot with these process ids leaves to the next.
    pub(in crate::linux::tracer) fn end_boot(&mut self, ids: &RangeInclusive<i32>) {
        let outside = &mut self.outside;
        for (key, real) in std::mem::take(&mut outside.filled) {
            if !is_pid_file(&real, ids) {
                outside.inherited_contents.insert(key);
            }
        }
        for path in &std::mem::take(&mut outside.named) {
            if !is_pid_file(&self.paths.private(path), ids) {
                outside.inherited_names.insert(path.clone());
                outside.written.insert(path.clone());
            }
        }
    }

    pub(in crate::linux::tracer) fn has_inherited_files(&self) -> bool {
        !self.outside.inherited_contents.is_empty()
    }

    pub(in crate::linux::tracer) fn has_inherited_names(&self) -> bool {
        !self.outside.inherited_names.is_empty()
    }

    pub(in crate::linux::tracer) fn is_inherited(&self, key: FileKey) -> bool {
        self.outside.inherited_contents.contains(&key)
    }

    /// Fails if the program, which has found an entry, may learn data from its name.
    pub(in crate::linux::tracer) fn check_name(&self, path: &Path) -> Result<(), Halt> {
        match self.outside.inherited_names.contains(path) {
            true => Err(self.escaped("has found that an earlier boot created", path)),
            false => Ok(()),
        }
    }

    /// Fails unless the file at a real path, which a boot with these process ids has synced, has no data.
    pub(in crate::linux::tracer) fn check_sync(
        &self,
        real: &Path,
        ids: &RangeInclusive<i32>,
    ) -> Result<(), Halt> {
        if self.outside.is_trusted(&self.paths.seen(real)) || is_pid_file(real, ids) {
            return Ok(());
        }
        Err(self.escaped("has synced", real))
    }

    /// Explains that the program keeps data at a path. `action` completes "the program …".
    pub(in crate::linux::tracer) fn escaped(&self, action: &str, path: &Path) -> Halt {
        Halt::Unmodelled(format!(
            "the program {action} {}, which no simulated crash reaches: keep all of its data in the \
             folder that `SPLITBRAIN_DATA` names",
            self.paths.seen(path).display()
        ))
    }
}
