//! The real folder in which a traced program works, and what its traced calls say that it holds.
//!
//! ```text
//!   boot   the crash image ──▶ the folder, and a copy in memory
//!   call   ──▶ the folder by the program itself, and the copy by us
//!   kill   the folder ≠ the copy ──▶ the program has used a call that is not traced
//! ```
//!
//! The simulated disk cannot serve as that copy, because a crash cuts it before the comparison.

use super::{Disk, Halt, inodes::FileKey, untouched::Untouched};
use crate::{
    base::{
        order::Order as _,
        table::{Set, Table},
    },
    engine::{
        api::tracer::{CallOutcome, CallResult, FileCall, KernelModel},
        storage::{
            disk::{Content, FileNumber, FileTree},
            file_system::PAGE_BYTES,
            session::{CallError, FILE_BYTES_MAX},
        },
    },
    linux::support::{file_tree, temporary_folder::remove_tree},
};
use rustix::{fs::SeekFrom, io::Errno};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

/// The most that is read from a file at once.
const CHUNK_BYTES: u64 = 1 << 20;

pub(super) struct Folder {
    /// Without links, as `/proc` shows paths.
    root: PathBuf,
    /// The endings of the names that are not traced.
    volatile: Vec<String>,
    model: KernelModel,
    traced: FileTree,
    /// The files that have had a writable map in this boot.
    mapped: Set<FileNumber>,
    /// The files that have had several names in this boot.
    linked: Table<FileKey, FileNumber>,
    untouched: Untouched,
    /// Whether any boot has had one. Until then, the cache and the disk agree on every clean page.
    has_failed_sync: bool,
    /// The files that were opened for reading since the list was last taken.
    opened: Vec<String>,
}

/// Explains a call that the real folder allows, and the simulated disk does not.
pub(super) fn unmodelled(error: CallError) -> Halt {
    Halt::Unmodelled(format!("the simulated disk cannot repeat a call of the program: {error}"))
}

impl Folder {
    pub(super) fn new(root: PathBuf, volatile: Vec<String>, model: KernelModel) -> Self {
        Self {
            root,
            volatile,
            model,
            traced: FileTree::default(),
            mapped: Set::new(),
            linked: Table::new(),
            untouched: Untouched::default(),
            has_failed_sync: false,
            opened: Vec::new(),
        }
    }

    pub(super) fn start_from(&mut self, prepared: &FileTree) {
        self.untouched = Untouched::of(prepared);
    }

    pub(super) fn into_tree(self) -> FileTree {
        self.traced
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Lists the traced files and directories. A directory comes before its contents.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.traced.names.keys().map(String::as_str)
    }

    /// Replaces the folder's contents.
    pub(super) fn restore(&mut self, files: &FileTree) -> io::Result<()> {
        remove_tree(&self.root)?;
        file_tree::write(files, &self.root)?;
        self.traced = files.clone();
        self.mapped.clear();
        self.linked.clear();
        self.untouched.begin_boot();
        files.linked_files().values().try_for_each(|name| self.note_linked(name))
    }

    /// Notes that a traced file has several names.
    pub(super) fn note_linked(&mut self, name: &str) -> io::Result<()> {
        let key = FileKey::of(&self.root.join(name).metadata()?);
        self.linked.insert(key, self.number_of(name));
        Ok(())
    }

    pub(super) fn has_linked_files(&self) -> bool {
        !self.linked.is_empty()
    }

    /// Returns a path that leads to an open file. `/proc` shows the one by which it was opened, even
    /// after the removal of that link.
    pub(super) fn current_path(&self, shown: PathBuf, key: FileKey) -> PathBuf {
        let Some(&file) = self.linked.get(&key) else { return shown };
        if self.name_of(&shown).is_some_and(|name| self.traced.file(&name) == Some(file)) {
            return shown;
        }
        self.traced.names_of(file).next().map_or(shown, |name| self.root.join(name))
    }

    /// Returns the name of a path within the folder, unless it is volatile.
    pub(super) fn name_of(&self, path: &Path) -> Option<String> {
        let name = path.strip_prefix(&self.root).ok()?.to_string_lossy();
        let is_volatile = self.volatile.iter().any(|ending| name.ends_with(ending));
        (!name.is_empty() && !is_volatile).then(|| name.into_owned())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.traced.names.contains_key(name)
    }

    /// Returns the name and the length of a file that a boot or a traced call has created. `/proc`
    /// shows a removed file under another name, so its later writes are not traced.
    pub(super) fn traced_file(&self, path: &Path) -> Option<(String, u64)> {
        let name = self.name_of(path)?;
        let length = self.traced.content(self.traced.file(&name)?).len();
        Some((name, length.into()))
    }

    pub(super) fn traced_directory(&self, path: &Path) -> Option<String> {
        if path == self.root {
            return Some(".".to_owned());
        }
        self.name_of(path).filter(|name| self.traced.is_directory(name))
    }

    /// Notes that the program opens an existing file for reading.
    pub(super) fn note_opened(&mut self, path: &Path) {
        if let Some((name, _)) = self.traced_file(path)
            && self.opened.last() != Some(&name)
        {
            self.opened.push(name);
        }
    }

    pub(super) fn take_opened(&mut self) -> Vec<String> {
        std::mem::take(&mut self.opened)
    }

    pub(super) fn add_map(&mut self, name: &str) {
        self.mapped.insert(self.number_of(name));
    }

    /// Returns `false` for a call that cannot have an effect, such as a sync that has nothing to write.
    pub(super) fn reaches_disk(&self, call: &FileCall) -> bool {
        match call {
            FileCall::DropCache { .. } => self.has_failed_sync,
            _ => !self.untouched.is_idle_sync(call),
        }
    }

    /// Repeats a call on the simulated disk, and notes as much of it as that has accepted.
    pub(super) fn record(&mut self, call: FileCall, disk: &mut Disk<'_>) -> CallResult {
        if !self.reaches_disk(&call) {
            return Ok(CallOutcome::Done);
        }
        let result = disk(call.clone());
        self.has_failed_sync |= result == Err(CallError::FailedSync);
        let outcome = result?;
        self.untouched.note(&call);
        match call {
            FileCall::Create(name) => self.traced.create_file(name),
            FileCall::MakeDirectory(name) => _ = self.traced.names.insert(name, None),
            FileCall::Remove(name) => self.traced.remove(&name),
            FileCall::Rename { from, to } => self.traced.rename(&from, &to),
            FileCall::Link { from, to } => {
                self.traced.names.insert(to, Some(self.number_of(&from)));
            }
            FileCall::Write { path, offset, bytes }
            | FileCall::Store { path, offset, bytes, .. } => {
                let count =
                    if let CallOutcome::Short(count) = outcome { count } else { bytes.len() };
                self.content(&path).write(offset as u32, &bytes[..count]);
            }
            FileCall::DropCache { path, .. } => {
                if let CallOutcome::Reread(pages) = &outcome {
                    let content = self.content(&path);
                    pages.iter().for_each(|(offset, bytes)| content.write(*offset, &bytes.0));
                }
            }
            FileCall::SetLength { path, length } => self.content(&path).set_len(length as u32),
            FileCall::Reserve { .. }
            | FileCall::Sync(..)
            | FileCall::SyncRange { .. }
            | FileCall::SyncDirectory(_)
            | FileCall::SyncAll => {}
        }
        Ok(outcome)
    }

    fn number_of(&self, name: &str) -> FileNumber {
        self.traced.file(name).expect("the file is traced")
    }

    fn content(&mut self, name: &str) -> &mut Content {
        self.traced.content_mut(self.number_of(name))
    }

    /// Returns one name of each mapped file that still has any, in order.
    fn mapped_names(&self) -> Vec<String> {
        let names = self.mapped.iter().filter_map(|file| self.traced.names_of(*file).next());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.order();
        names
    }

    /// Records the pages of mapped files that have changed since the last call.
    pub(super) fn trace_maps(&mut self, disk: &mut Disk<'_>) -> Result<(), Halt> {
        let mut is_further = false;
        for name in self.mapped_names() {
            let real = read_content(&self.root.join(&name))?;
            for (offset, bytes) in changed_pages(self.content(&name), &real) {
                let store = FileCall::Store {
                    path: name.clone(),
                    offset: offset.into(),
                    bytes,
                    is_further,
                };
                self.record(store, disk).map_err(unmodelled)?;
                is_further = self.model != KernelModel::Version6;
            }
        }
        Ok(())
    }

    /// Keeps stores in order with a change that follows them. Version 6 does not.
    pub(super) fn trace_maps_before_change(&mut self, disk: &mut Disk<'_>) -> Result<(), Halt> {
        if self.model == KernelModel::Version6 { Ok(()) } else { self.trace_maps(disk) }
    }

    /// Lists the sockets and named pipes with their modes. Version 6 loses them at each boot.
    pub(super) fn special_files(&self) -> io::Result<Vec<(PathBuf, u32)>> {
        let mut found = Vec::new();
        if self.model == KernelModel::Version6 {
            return Ok(found);
        }
        let directories = self.traced.names.iter().filter(|(_, file)| file.is_none());
        for directory in directories.map(|(name, _)| name.as_str()).chain([""]) {
            for entry in fs::read_dir(self.root.join(directory)).into_iter().flatten() {
                let entry = entry?;
                let kind = entry.file_type()?;
                if (kind.is_socket() || kind.is_fifo()) && self.name_of(&entry.path()).is_some() {
                    found.push((entry.path(), entry.metadata()?.mode()));
                }
            }
        }
        Ok(found)
    }

    /// Describes a difference between the folder and the traced calls. No thread may be running.
    pub(super) fn find_untraced_change(&self) -> io::Result<Option<String>> {
        let mut real = Table::new();
        self.list(&self.root, &mut real)?;
        if let Some(name) = self.names().find(|name| !real.contains_key(*name)) {
            return Ok(Some(format!("{name} is missing")));
        }
        for (name, kind) in &real {
            let difference = match self.traced.names.get(name) {
                Some(None) if kind.is_dir() => None,
                Some(Some(file)) if kind.is_file() => self.compare_file(name, *file)?,
                _ => Some(format!("no traced call has created {name}")),
            };
            if difference.is_some() {
                return Ok(difference);
            }
        }
        Ok(None)
    }

    fn compare_file(&self, name: &str, file: FileNumber) -> io::Result<Option<String>> {
        let traced = self.traced.content(file);
        let real = read_content(&self.root.join(name))?;
        if real.len() != traced.len() {
            return Ok(Some(format!(
                "{name} has {} bytes instead of {}",
                real.len(),
                traced.len()
            )));
        }
        // A store to a map after the last answer is lost with the process, and is no untraced call.
        let offset = real.find_difference(traced).filter(|_| !self.mapped.contains(&file));
        Ok(offset.map(|offset| format!("{name} differs at offset {offset}")))
    }

    /// Lists what the simulated disk keeps of a directory, so no sockets and no pipes.
    fn list(&self, directory: &Path, found: &mut Table<String, fs::FileType>) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let path = entry.path();
            let kind = entry.file_type()?;
            if kind.is_dir() {
                self.list(&path, found)?;
            }
            let is_stored = kind.is_dir() || kind.is_file() || kind.is_symlink();
            found.extend(self.name_of(&path).filter(|_| is_stored).map(|name| (name, kind)));
        }
        Ok(())
    }
}

/// Returns the pages in which a real file differs from its traced content, each with its offset.
fn changed_pages(traced: &Content, real: &Content) -> Vec<(u32, Vec<u8>)> {
    let mut pages = Vec::new();
    for (start, bytes) in real.data_in(0..traced.len()) {
        let old = traced.read(start..start + bytes.len() as u32);
        let both = bytes.chunks(PAGE_BYTES as usize).zip(old.chunks(PAGE_BYTES as usize));
        let offsets = (start..).step_by(PAGE_BYTES as usize);
        let changed = offsets.zip(both).filter(|(_, (new, old))| new != old);
        pages.extend(changed.map(|(offset, (new, _))| (offset, new.to_vec())));
    }
    pages
}

/// Reads a real file without its holes.
fn read_content(path: &Path) -> io::Result<Content> {
    let file = File::open(path)?;
    let length = file.metadata()?.len().min(FILE_BYTES_MAX);
    let mut content = Content::default();
    let mut position = 0;
    while position < length {
        let start = match rustix::fs::seek(&file, SeekFrom::Data(position)) {
            Err(Errno::NXIO) => break,
            found => found?.min(length),
        };
        position =
            rustix::fs::seek(&file, SeekFrom::Hole(start))?.min(start + CHUNK_BYTES).min(length);
        let mut bytes = vec![0; (position - start) as usize];
        file.read_exact_at(&mut bytes, start)?;
        content.write(start as u32, &bytes);
    }
    content.set_len(length as u32);
    Ok(content)
}
