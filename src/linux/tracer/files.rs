//! The files of one run, which outlive its boots: the node's folder, and all that is around it.
//!
//! ```text
//!   the run's scratch folder ──▶ the private root ──▶ the node's folder, which crashes reach
//!                            └─▶ the files that the tracer supplies
//! ```
//!
//! No crash reaches a file outside the node's folder, so `outside` watches what the program keeps there.

mod outside;
mod private_files;

use super::{
    Halt,
    folder::Folder,
    inodes::{FileKey, Inodes},
    paths::Paths,
    sync_errors::SyncErrors,
};
use crate::{
    base::{
        digest::digest,
        table::{Set, Table},
    },
    engine::{
        api::{
            prepared_folder::{Attributes, PreparedFolder},
            private_files::PrivateFiles,
            remarks::Remarks,
            tracer::KernelModel,
        },
        storage::disk::FileTree,
    },
    linux::support::temporary_folder::Subfolder,
};
use outside::Outside;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::{
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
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
    pub(super) outside: Outside,
    /// The machine's files that this boot has opened, each with the version that it has first found.
    pub(super) opened_versions: Table<PathBuf, u64>,
}

impl Files {
    pub(super) fn create(
        scratch: Subfolder,
        volatile: Vec<String>,
        shared: &[PathBuf],
        model: KernelModel,
    ) -> io::Result<Self> {
        let paths = Paths::create(&scratch.data(), shared, model)?;
        let folder = Folder::new(paths.private(&paths.data()), volatile, model);
        Ok(Self {
            scratch,
            paths,
            folder,
            inodes: Inodes::default(),
            sync_errors: SyncErrors::default(),
            attributes: Table::new(),
            special_files: Vec::new(),
            outside: Outside::default(),
            opened_versions: Table::new(),
        })
    }

    pub(super) fn start_from(&mut self, prepared: &PreparedFolder) -> io::Result<()> {
        self.attributes.clone_from(&prepared.attributes);
        self.folder.start_from(&prepared.files);
        self.restore_private_files(&prepared.private_files)
    }

    /// Returns what a preparation has left. Its attributes must have been saved.
    pub(super) fn into_prepared(
        self,
        ended_at: Duration,
        remarks: Remarks,
        private_files: PrivateFiles,
    ) -> PreparedFolder {
        let files = self.folder.into_tree();
        PreparedFolder { files, attributes: self.attributes, private_files, ended_at, remarks }
    }

    /// Returns whether an open file, whose link in `/proc` shows this path, has a name on the machine.
    pub(super) fn is_on_machine(&self, target: &Path, file: &Metadata) -> bool {
        let scratch = self.paths.root().parent().expect("the scratch folder has the root");
        target.is_absolute() && 0 < file.nlink() && !target.starts_with(scratch)
    }

    /// Returns whether a link in `/proc` leads to an open file that Linux must not change.
    pub(super) fn is_protected(&self, link: &Path) -> bool {
        let (Ok(target), Ok(file)) = (fs::read_link(link), link.metadata()) else { return false };
        self.is_on_machine(&target, &file) && !self.paths.is_shared(&target)
    }

    /// Returns the private place of a path. An entry of the machine is copied there, and keeps its
    /// number and its times.
    pub(super) fn make_private(&mut self, path: &Path) -> io::Result<PathBuf> {
        let Ok(original) = path.symlink_metadata() else { return self.paths.make_room(path) };
        let private = self.paths.copy(path, &original)?;
        let key = FileKey::of(&private.symlink_metadata()?);
        self.note_creation(key, self.inodes.times(&original).modified);
        self.inodes.note_copy(key, &original);
        Ok(private)
    }

    pub(super) fn note_version(&mut self, path: &Path, file: &Metadata) {
        let version = || digest(&(file.len(), file.mtime(), file.mtime_nsec())).fold.short();
        self.opened_versions.or_insert_with(path.to_owned(), version);
    }

    /// Notes a change of the directory that has, or had, an entry.
    pub(super) fn note_entry_change(&mut self, path: &Path, time: Duration) {
        self.outside.forget_name(path);
        let directory = path.parent().and_then(|parent| self.paths.find(parent, true).ok());
        if let Some(metadata) = directory.and_then(|found| found.real.metadata().ok()) {
            self.inodes.note_change(FileKey::of(&metadata), time);
        }
    }

    /// Fails before a write could get an error that no simulated fault explains.
    pub(super) fn check_room(&self, bytes: u64) -> Result<(), Halt> {
        self.scratch.check_room(bytes).map_err(Halt::Misbehaved)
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
            self.note_creation(key, attributes.times.modified);
            self.inodes.set_times(key, attributes.times);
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
            let times = self.inodes.times(&metadata);
            let number = self.inodes.number(FileKey::of(&metadata));
            self.attributes.insert(name.to_owned(), Attributes { mode, times, number });
        }
        self.special_files = self.folder.special_files()?;
        Ok(())
    }

    pub(super) fn note_creation(&mut self, key: FileKey, time: Duration) {
        self.inodes.note_creation(key, time);
        self.sync_errors.forget(key);
        self.outside.forget_content(key);
    }

    /// Notes that a file has lost all its content.
    pub(super) fn note_truncation(&mut self, key: FileKey, time: Duration) {
        self.inodes.note_change(key, time);
        self.outside.forget_content(key);
    }
}
