//! The files of one run, which outlive its boots: the node's folder, and all that is around it.
//!
//! ```text
//!   the run's scratch folder ──▶ the private root ──▶ the node's folder, which crashes reach
//!                            └─▶ the files that the tracer supplies
//! ```
//!
//! No crash reaches a file outside the node's folder. Writing one is reported, and a run whose recovery
//! reads one proves nothing.

use super::{
    Halt,
    folder::Folder,
    inodes::{FileKey, Inodes},
    paths::{Paths, SHARED_MEMORY},
    sync_errors::SyncErrors,
};
use crate::{
    base::table::{Set, Table},
    engine::{
        api::{
            prepared_folder::{Attributes, PreparedFolder},
            remarks::Remarks,
            tracer::KernelModel,
        },
        storage::disk::FileTree,
    },
    linux::support::temporary_folder::Subfolder,
};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

pub(super) struct Files {
    /// It contains all else, and is removed with this.
    scratch: Subfolder,
    pub(super) paths: Paths,
    pub(super) folder: Folder,
    pub(super) inodes: Inodes,
    pub(super) sync_errors: SyncErrors,
    /// By name in the folder, as the latest boot with that name has left them.
    attributes: Table<String, Attributes>,
    /// The real paths and the modes of the folder's sockets and named pipes.
    special_files: Vec<(PathBuf, u32)>,
    /// The files outside the folder that were written, as the program sees them.
    pub(super) written_outside: Set<PathBuf>,
    /// Whether `/dev/shm` is only memory, which a kill keeps and a power failure clears, and no loophole.
    pub(super) trusts_shared_memory: bool,
    /// Those that this boot has written after its first answer, and those that an earlier one has.
    filled: Set<FileKey>,
    inherited: Set<FileKey>,
}

impl Files {
    pub(super) fn create(
        scratch: Subfolder,
        volatile: Vec<String>,
        model: KernelModel,
    ) -> io::Result<Self> {
        let paths = Paths::create(&scratch.data(), model)?;
        let folder = Folder::new(paths.private(&paths.data()), volatile, model);
        Ok(Self {
            scratch,
            paths,
            folder,
            inodes: Inodes::default(),
            sync_errors: SyncErrors::default(),
            attributes: Table::new(),
            special_files: Vec::new(),
            written_outside: Set::new(),
            trusts_shared_memory: false,
            filled: Set::new(),
            inherited: Set::new(),
        })
    }

    pub(super) fn start_from(&mut self, prepared: &PreparedFolder) {
        self.attributes.clone_from(&prepared.attributes);
        self.folder.start_from(&prepared.files);
    }

    /// Returns what a preparation has left. Its attributes must have been saved.
    pub(super) fn into_prepared(self, ended_at: Duration, remarks: Remarks) -> PreparedFolder {
        let files = self.folder.into_tree();
        PreparedFolder { files, attributes: self.attributes, ended_at, remarks }
    }

    /// Returns a path that the program cannot name, for a file of the tracer.
    pub(super) fn hidden_path(&self, name: &str) -> PathBuf {
        self.scratch.0.join(name)
    }

    /// Returns a program's output as text, with the variable in place of the folder's path.
    pub(super) fn anonymize(&self, output: &[u8]) -> String {
        let data = self.paths.data();
        String::from_utf8_lossy(output).replace(&*data.to_string_lossy(), "$SPLITBRAIN_DATA")
    }

    /// Gives the folder the files of a crash image. `time` is the time of day of that crash.
    pub(super) fn restore(&mut self, tree: &FileTree, time: Duration) -> io::Result<()> {
        for key in &std::mem::take(&mut self.filled) {
            self.inherited.insert(*key);
        }
        self.sync_errors = SyncErrors::default();
        self.folder.restore(tree)?;
        self.restore_special_files(tree, time)?;
        let mut keys = Set::new();
        let mut numbers = Set::new();
        // A directory comes after its contents, since it may deny access to them.
        for name in tree.names.keys().map(String::as_str).rev().chain([""]) {
            let path = self.folder.root().join(name);
            let key = FileKey::of(&path.metadata()?);
            if !keys.insert(key) {
                continue; // It is a further name of a file.
            }
            let Some(attributes) = self.attributes.get(name).copied() else {
                self.note_creation(key, time);
                if name.is_empty() {
                    fs::set_permissions(&path, Permissions::from_mode(0o700))?;
                }
                continue;
            };
            self.note_creation(key, attributes.modified);
            // A file may have had both names, one after the other.
            if numbers.insert(attributes.number) {
                self.inodes.restore_number(key, attributes.number);
            }
            fs::set_permissions(&path, Permissions::from_mode(attributes.mode))?;
        }
        Ok(())
    }

    /// Leaves the sockets and named pipes of the last boot in the way, as a real disk would. An empty
    /// image is a wiped disk.
    fn restore_special_files(&mut self, tree: &FileTree, time: Duration) -> io::Result<()> {
        for (path, mode) in std::mem::take(&mut self.special_files) {
            // The crash may have lost its directory, or have kept a file with its name.
            if !tree.is_empty()
                && mknodat(CWD, &path, FileType::from_raw_mode(mode), Mode::from_raw_mode(mode), 0)
                    .is_ok()
            {
                self.note_creation(FileKey::of(&path.metadata()?), time);
            }
        }
        Ok(())
    }

    /// Keeps the attributes of the folder's files for the next boot, and gives the tracer access to all.
    pub(super) fn save_attributes(&mut self) -> io::Result<()> {
        for name in [""].into_iter().chain(self.folder.names()) {
            let path = self.folder.root().join(name);
            let Ok(metadata) = path.symlink_metadata() else { continue };
            let mode = metadata.permissions().mode();
            let needed = if metadata.is_dir() { 0o700 } else { 0o400 };
            if mode & needed != needed {
                fs::set_permissions(&path, Permissions::from_mode(mode | needed))?;
            }
            let modified = self.inodes.modified(&metadata);
            let number = self.inodes.number(FileKey::of(&metadata));
            self.attributes.insert(name.to_owned(), Attributes { mode, modified, number });
        }
        self.special_files = self.folder.special_files()?;
        Ok(())
    }

    pub(super) fn note_creation(&mut self, key: FileKey, time: Duration) {
        self.inodes.note_creation(key, time);
        self.sync_errors.forget(key);
        self.inherited.remove(&key);
        self.filled.remove(&key);
    }

    /// Notes that a file has lost all its content.
    pub(super) fn note_truncation(&mut self, key: FileKey, time: Duration) {
        self.inodes.note_change(key, time);
        self.inherited.remove(&key);
    }

    /// Notes a write to the file at a real path, if that is outside the folder and has a name.
    pub(super) fn note_write(&mut self, key: FileKey, path: &Path, has_answered: bool) {
        let is_unnamed = || path.symlink_metadata().is_err();
        if path.starts_with(self.folder.root()) || path.starts_with("/proc") || is_unnamed() {
            return;
        }
        let seen = self.paths.seen(path);
        if self.trusts_shared_memory && seen.starts_with(SHARED_MEMORY) {
            return;
        }
        self.written_outside.insert(seen);
        if has_answered {
            self.filled.insert(key);
        }
    }

    pub(super) fn has_inherited_files(&self) -> bool {
        !self.inherited.is_empty()
    }

    pub(super) fn is_inherited(&self, key: FileKey) -> bool {
        self.inherited.contains(&key)
    }

    /// Explains that the program keeps data at a real path. `action` completes "the program …".
    pub(super) fn escaped(&self, action: &str, path: &Path) -> Halt {
        Halt::Unmodelled(format!(
            "the program {action} {}, which no simulated crash reaches: keep all of the engine's \
             files in the folder that `SPLITBRAIN_DATA` names",
            self.paths.seen(path).display()
        ))
    }
}
