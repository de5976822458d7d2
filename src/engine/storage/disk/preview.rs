//! Shows a handler its own changes to files, before they are performed as effects.
//!
//! ```text
//!   call ──▶ the page cache, with an undo log ──handler ends──▶ undone ──▶ performed one by one
//! ```
//!
//! A copy of the disk would be simpler, but would cost its whole size in every handler. Only a handler
//! whose failed sync reverts data gets one, because that needs the dirty and the stable sectors.

use super::{
    Disk, File, FileId, FileName, Stamp,
    content::Replaced,
    names::{Directory, DirectoryChange},
};
use crate::engine::storage::{
    calls::CalledSync,
    device::{FailedSync, FileEffect},
    outcome::ByteRanges,
};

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
    Content(FileId, Replaced),
    Reserved(FileId, ByteRanges),
    Names(Directory),
    /// Or a link.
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

    pub(crate) fn is_reverting(&self) -> bool {
        matches!(self.0, Method::Restore(..))
    }

    /// Makes a change visible to reads.
    pub(crate) fn apply(&mut self, disk: &mut Disk, effect: &FileEffect) {
        let undo = match &mut self.0 {
            Method::Undo(undo) => undo,
            Method::Restore(_, stamp) => return disk.apply(effect, *stamp),
        };
        match *effect {
            FileEffect::Create(name) => _ = create(disk, name, File::default(), undo),
            FileEffect::MakeDirectory(name) => _ = create(disk, name, File::directory(), undo),
            FileEffect::Write(name, offset, ref bytes) => {
                let file =
                    disk.find(name).unwrap_or_else(|| create(disk, name, File::default(), undo));
                write(disk, file, offset, bytes, undo);
            }
            FileEffect::Rename(from, to) => rebind(disk, disk.renaming(from, to), undo),
            FileEffect::Remove(name) => rebind(disk, DirectoryChange::Remove(name), undo),
            FileEffect::Link(from, to) => {
                let change = disk.linking(from, to);
                undo.push(Undo::AddedFile);
                rebind(disk, change, undo);
            }
            FileEffect::WriteOpen(file, offset, ref bytes)
            | FileEffect::Reread(file, offset, ref bytes) => {
                write(disk, file.id, offset, &bytes.0, undo);
            }
            FileEffect::SetLength(file, length) => {
                let cached = &mut disk.file_mut(file.id).cached;
                undo.push(Undo::Content(file.id, cached.save(length..u32::MAX)));
                cached.set_len(length);
            }
            FileEffect::Reserve(file, ref range) => {
                let reserved = &mut disk.file_mut(file.id).reserved;
                undo.push(Undo::Reserved(file.id, reserved.clone()));
                reserved.insert(range.clone());
            }
        }
    }

    /// Shows the result of a sync.
    pub(crate) fn sync(&mut self, disk: &mut Disk, sync: &CalledSync, fails: bool) {
        let Method::Restore(_, stamp) = self.0 else { return };
        let mut files = Vec::new();
        match sync {
            CalledSync::File(sync) if disk.is_syncing(sync.file.id) => return,
            CalledSync::File(sync) => {
                disk.start_file_sync(sync);
                files.push(sync.file.id);
            }
            _ if disk.is_directory_syncing() => return,
            CalledSync::All => {
                disk.start_sync_of_all();
                files.extend(disk.take_synced_with_names().iter().map(|(file, _)| *file));
            }
            CalledSync::Names | CalledSync::Directory(_) => {
                disk.start_directory_sync(sync.directory());
            }
        }
        for file in files {
            match fails {
                true => disk.fail_sync(file, FailedSync::ReadAsOld, stamp),
                false => disk.complete_sync(file, 0),
            }
        }
        match (sync.file(), fails) {
            (Some(_), _) => {}
            (None, true) => disk.fail_directory_sync(FailedSync::ReadAsOld),
            (None, false) => disk.complete_directory_sync(0),
        }
    }

    /// Takes all changes back.
    pub(crate) fn roll_back(self, disk: &mut Disk) {
        let steps = match self.0 {
            Method::Undo(steps) => steps,
            Method::Restore(original, _) => {
                // Opening and closing are no effects, so they are not performed again.
                let handle_counts = std::mem::take(&mut disk.handle_counts);
                return *disk = Disk { handle_counts, ..*original };
            }
        };
        for step in steps.into_iter().rev() {
            match step {
                Undo::Content(file, replaced) => disk.file_mut(file).cached.restore(&replaced),
                Undo::Reserved(file, reserved) => disk.file_mut(file).reserved = reserved,
                Undo::Names(names) => disk.names = names,
                Undo::AddedFile => {
                    disk.files.remove(&disk.last_file);
                    disk.links.remove(&disk.last_file);
                    disk.last_file.0 -= 1;
                }
            }
        }
    }
}

fn create(disk: &mut Disk, name: FileName, new: File, undo: &mut Vec<Undo>) -> FileId {
    let file = disk.add_file(new);
    undo.push(Undo::AddedFile);
    rebind(disk, DirectoryChange::Bind(name, file), undo);
    file
}

fn rebind(disk: &mut Disk, change: DirectoryChange, undo: &mut Vec<Undo>) {
    undo.push(Undo::Names(disk.names.clone()));
    disk.names.apply(change);
}

fn write(disk: &mut Disk, file: FileId, offset: u32, bytes: &[u8], undo: &mut Vec<Undo>) {
    let cached = &mut disk.file_mut(file).cached;
    undo.push(Undo::Content(file, cached.save(offset..offset + bytes.len() as u32)));
    cached.write(offset, bytes);
}
