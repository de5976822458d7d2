//! Shows a handler its own changes to files, before they are performed as effects.
//!
//! ```text
//!   call ──▶ the page cache, with an undo log ──handler ends──▶ undone ──▶ performed one by one
//! ```
//!
//! A copy of the disk would be simpler, but would cost its whole size in every handler. Only a handler
//! whose failed sync reverts data gets one, because that needs the dirty and the stable sectors.

use super::{
    Disk, FileId, FileName, Stamp,
    names::{Directory, DirectoryChange},
    write_bytes,
};
use crate::engine::storage::device::{FailedSync, FileEffect};

/// What is needed to take a handler's changes back.
#[derive(Clone, Debug)]
pub(crate) struct Preview(Method);

#[derive(Clone, Debug)]
enum Method {
    Undo(Vec<Undo>),
    /// The disk as it was. The handler's changes and syncs are applied in full to the other copy.
    Restore(Box<Disk>, Stamp),
}

#[derive(Clone, Debug)]
enum Undo {
    Content { file: FileId, length: usize, offset: usize, old: Vec<u8> },
    Names(Directory),
    AddedFile,
}

impl Preview {
    pub(crate) fn new() -> Self {
        Self(Method::Undo(Vec::new()))
    }

    /// Creates a preview in which a failed sync reverts its data.
    pub(crate) fn reverting(disk: &Disk, stamp: Stamp) -> Self {
        Self(Method::Restore(Box::new(disk.clone()), stamp))
    }

    /// Makes a change visible to reads.
    pub(crate) fn apply(&mut self, disk: &mut Disk, effect: &FileEffect) {
        let undo = match &mut self.0 {
            Method::Undo(undo) => undo,
            Method::Restore(_, stamp) => return disk.apply(effect, *stamp),
        };
        match *effect {
            FileEffect::Create(name) => _ = create(disk, name, undo),
            FileEffect::Write(name, offset, ref bytes) => {
                let file = disk.find(name).unwrap_or_else(|| create(disk, name, undo));
                write(disk, file, offset as usize, bytes, undo);
            }
            FileEffect::Rename(from, to) => rebind(disk, DirectoryChange::Rename(from, to), undo),
            FileEffect::Remove(name) => rebind(disk, DirectoryChange::Remove(name), undo),
            FileEffect::WriteOpen(file, offset, ref bytes) => {
                write(disk, file.id, offset as usize, &bytes.0, undo);
            }
            FileEffect::SetLength(file, length) => {
                let cached = &mut disk.file_mut(file.id).cached;
                let offset = cached.len().min(length as usize);
                let old = cached[offset..].to_vec();
                undo.push(Undo::Content { file: file.id, length: cached.len(), offset, old });
                cached.resize(length as usize, 0);
            }
        }
    }

    /// Shows the result of a sync of a file, or of the directory for `None`.
    pub(crate) fn sync(&mut self, disk: &mut Disk, file: Option<FileId>, fails: bool) {
        if matches!(self.0, Method::Undo(_)) {
            return;
        }
        match file {
            Some(file) if !disk.is_syncing(file) => {
                disk.start_sync(file);
                match fails {
                    true => disk.fail_sync(file, FailedSync::ReadAsOld),
                    false => disk.complete_sync(file, 0),
                }
            }
            None if !disk.is_directory_syncing() => {
                disk.start_directory_sync();
                match fails {
                    true => disk.fail_directory_sync(FailedSync::ReadAsOld),
                    false => disk.complete_directory_sync(0),
                }
            }
            _ => {}
        }
    }

    /// Takes all changes back.
    pub(crate) fn roll_back(self, disk: &mut Disk) {
        let steps = match self.0 {
            Method::Undo(steps) => steps,
            Method::Restore(original, _) => return *disk = *original,
        };
        for step in steps.into_iter().rev() {
            match step {
                Undo::Content { file, length, offset, old } => {
                    let cached = &mut disk.file_mut(file).cached;
                    cached.resize(length, 0);
                    cached[offset..offset + old.len()].copy_from_slice(&old);
                }
                Undo::Names(names) => disk.names = names,
                Undo::AddedFile => {
                    disk.files.remove(&disk.last_file);
                    disk.last_file.0 -= 1;
                }
            }
        }
    }
}

fn create(disk: &mut Disk, name: FileName, undo: &mut Vec<Undo>) -> FileId {
    let file = disk.add_file();
    undo.push(Undo::AddedFile);
    rebind(disk, DirectoryChange::Bind(name, file), undo);
    file
}

fn rebind(disk: &mut Disk, change: DirectoryChange, undo: &mut Vec<Undo>) {
    undo.push(Undo::Names(disk.names.clone()));
    disk.names.apply(change);
}

fn write(disk: &mut Disk, file: FileId, start: usize, bytes: &[u8], undo: &mut Vec<Undo>) {
    let cached = &mut disk.file_mut(file).cached;
    let length = cached.len();
    let offset = length.min(start);
    let old = cached[offset..length.min(start + bytes.len())].to_vec();
    undo.push(Undo::Content { file, length, offset, old });
    write_bytes(cached, start, bytes);
}
