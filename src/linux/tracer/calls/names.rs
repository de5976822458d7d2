//! The calls that open, create, link, rename and remove files and directories.
//!
//! ```text
//!   a creation in the folder   the simulated disk first, since it may be full
//!   any other change           the real call first, since it may fail for many reasons
//!   an entry of the machine    a private copy is changed, and the original is hidden
//! ```

use super::{
    locations::{Ending, LastLink, Location, PathArgument},
    polling::events_of,
    prelude::*,
};
use crate::{
    engine::api::tracer::{FileCall, KernelModel},
    linux::tracer::{descriptors::link, inodes::FileKey, paths::Layer},
};
use rustix::event::PollFlags;
use std::{
    fs,
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

const RANDOM_DEVICES: [&str; 2] = ["/dev/random", "/dev/urandom"];
/// In version 6, a file of this length stands in for one opening of a random device.
const RANDOM_FILE_BYTES: usize = 64 << 10;

/// Fails if the directory would refuse a new entry, before the simulated disk gets it.
fn check_access(location: &Location) -> Result<(), Failure> {
    let directory = location.real.parent().unwrap_or(&location.real);
    Ok(rustix::fs::access(directory, rustix::fs::Access::WRITE_OK)?)
}

/// Returns whether opening an entry with these flags may change it, or reach another process through it.
fn is_changed_by_opening(location: &Location, flags: c_int) -> bool {
    let writes = flags & (libc::O_ACCMODE | libc::O_TRUNC) != 0;
    match location.kind {
        _ if flags & libc::O_PATH != 0 => false,
        None => flags & libc::O_CREAT != 0,
        Some(kind) if kind.is_dir() => flags & libc::O_TMPFILE == libc::O_TMPFILE,
        Some(kind) => kind.is_fifo() || kind.is_file() && writes,
    }
}

fn is_socket(location: &Location) -> bool {
    location.kind.is_some_and(|kind| kind.is_socket())
}

impl Call<'_, '_> {
    /// Returns the entry that `open` uses.
    fn locate_opened(&mut self, path: PathArgument, flags: c_int) -> Result<Location, Failure> {
        let creates = flags & libc::O_CREAT != 0;
        let is_exclusive = creates && flags & libc::O_EXCL != 0;
        let follows = flags & libc::O_NOFOLLOW == 0 && !is_exclusive;
        let last = if follows { LastLink::Followed } else { LastLink::Unfollowed };
        let location = match creates && !is_exclusive {
            true => self.locate(path, last)?,
            false => self.look_up(path, last)?,
        };
        let is_random = RANDOM_DEVICES.iter().any(|device| location.seen == Path::new(device));
        if is_random
            && flags & (libc::O_CREAT | libc::O_TRUNC) == 0
            && self.machine.model == KernelModel::Version6
        {
            let file = self.files.hidden_path("random");
            let bytes = self.machine.kernel.random_bytes(RANDOM_FILE_BYTES);
            self.supply(&file, &bytes)?;
            return Ok(location.replaced_by(file, Layer::Supplied));
        }
        match is_changed_by_opening(&location, flags) {
            true => self.make_changeable(location),
            false => Ok(location),
        }
    }

    pub(super) fn open(&mut self, path: PathArgument, flags: c_int) -> Served {
        let reply = self.open_entry(path, flags)?;
        let Some(failures) = self.files.sync_errors.first_known_failures() else {
            return Ok(reply);
        };
        let result = if let Reply::Value(result) = reply { result } else { self.run()? };
        if let Some(descriptor) = Fd::of_result(result) {
            self.descriptor(descriptor)?.known_failures = failures;
        }
        value(result)
    }

    fn open_entry(&mut self, path: PathArgument, flags: c_int) -> Served {
        if let Some(descriptor) = self.pending.opened {
            return self.await_writer(descriptor, flags);
        }
        self.machine.uses_direct_io |= flags & libc::O_DIRECT != 0;
        let location = self.locate_opened(path, flags)?;
        let is_missing_or_link = location.kind.is_none_or(|kind| kind.is_symlink());
        if is_missing_or_link && !is_changed_by_opening(&location, flags) {
            return self.pass_to(&location);
        }
        let existing = location.real.metadata().ok();
        let reads = flags & (libc::O_WRONLY | libc::O_TRUNC | libc::O_PATH) == 0;
        if let Some(found) = existing.as_ref().filter(|_| reads) {
            self.files.folder.note_opened(&location.real);
            if matches!(location.layer, Layer::Machine | Layer::Shared)
                && (found.is_file() || found.is_dir())
            {
                self.files.note_version(&location.seen, found);
            }
        }
        match existing {
            Some(found) if found.file_type().is_fifo() && flags & libc::O_PATH == 0 => {
                self.open_pipe(&location, path, flags)
            }
            _ if flags & (libc::O_TMPFILE | libc::O_PATH) == libc::O_TMPFILE => {
                self.create_unnamed_file(&location)
            }
            None if location.kind.is_none() => self.create_file(&location),
            Some(found)
                if flags & (libc::O_TRUNC | libc::O_PATH) == libc::O_TRUNC && found.is_file() =>
            {
                let traced = self.files.folder.traced_file(&location.real);
                self.files.folder.trace_maps_before_change(self.disk)?;
                let result = self.run_change_at(&[&location])?;
                if let Some(descriptor) = Fd::of_result(result) {
                    self.files.note_truncation(FileKey::of(&found), self.time_of_day());
                    if let Some((path, 1..)) = traced {
                        self.record(FileCall::SetLength { path, length: 0 })?;
                    }
                    self.mark_opened(descriptor, FileKey::of(&found))?;
                }
                value(result)
            }
            Some(found) if self.files.sync_errors.first_mark(FileKey::of(&found)).is_some() => {
                let result = self.run_at(&[&location])?;
                if let Some(descriptor) = Fd::of_result(result) {
                    self.mark_opened(descriptor, FileKey::of(&found))?;
                }
                value(result)
            }
            _ => self.pass_to(&location),
        }
    }

    fn create_file(&mut self, location: &Location) -> Served {
        let name = self.name_in_folder(location);
        if let Some(name) = name.clone() {
            check_access(location)?;
            self.files.folder.trace_maps_before_change(self.disk)?;
            self.record(FileCall::Create(name))?;
        }
        let result = self.run_change_at(&[location])?;
        if result >= 0 {
            self.note_new_entry(location)?;
        } else if let Some(name) = name {
            self.record(FileCall::Remove(name))?;
        }
        value(result)
    }

    fn create_unnamed_file(&mut self, directory: &Location) -> Served {
        if !directory.is_directory() {
            return Err(Errno::ENOTDIR.into());
        }
        let result = self.run_change_at(&[directory])?;
        if let Some(descriptor) = Fd::of_result(result) {
            let key = FileKey::of(&link(self.memory.0, descriptor).metadata()?);
            self.files.note_creation(key, self.time_of_day());
        }
        value(result)
    }

    fn note_new_entry(&mut self, location: &Location) -> Result<(), Failure> {
        let key = FileKey::of(&location.real.symlink_metadata()?);
        self.files.note_creation(key, self.time_of_day());
        self.note_new_name(location);
        Ok(())
    }

    fn note_new_name(&mut self, location: &Location) {
        self.files.note_entry_change(&location.seen, self.time_of_day());
        if let Ok(metadata) = location.real.symlink_metadata() {
            self.files.inodes.note_status_change(&metadata, self.time_of_day());
        }
        if location.layer == Layer::Private && self.machine.has_answered {
            self.files.note_name(&location.seen);
        }
    }

    /// Notes that an entry is gone, so that the machine's one must not take its place.
    fn note_lost_name(&mut self, location: &Location) -> Result<(), Failure> {
        self.files.note_entry_change(&location.seen, self.time_of_day());
        if matches!(location.layer, Layer::Private | Layer::Machine) {
            self.files.paths.hide(&location.seen)?;
        }
        Ok(())
    }

    /// Opens a named pipe without blocking in Linux.
    fn open_pipe(&mut self, location: &Location, path: PathArgument, flags: c_int) -> Served {
        let mut arguments = self.redirect(&[location])?;
        let mut number = self.number;
        if number == libc::SYS_creat {
            number = libc::SYS_open;
        }
        arguments[path.index + 1] = (flags | libc::O_NONBLOCK) as u64;
        let result = self.run_other(number, arguments)?;
        let blocks = flags & libc::O_NONBLOCK == 0;
        if blocks && result == -(Errno::ENXIO as i64) {
            return self.retry_later(None);
        }
        self.wake_io();
        let Some(descriptor) = Fd::of_result(result).filter(|_| blocks) else {
            return value(result);
        };
        // A pipe without a name, as behind `/dev/stdin`, opens at once.
        if flags & libc::O_ACCMODE == libc::O_RDONLY && self.target(descriptor)?.is_absolute() {
            self.pending.opened = Some(descriptor);
            return self.await_writer(descriptor, flags);
        }
        self.finish_opening(descriptor, flags)
    }

    fn await_writer(&mut self, descriptor: Fd, flags: c_int) -> Served {
        let copy = self.copy_of(descriptor)?;
        // A read of an empty pipe returns 0 only without a writer.
        if !events_of(&copy, PollFlags::IN)?.is_empty()
            || rustix::io::read(&copy, &mut [0]) != Ok(0)
        {
            return self.finish_opening(descriptor, flags);
        }
        let waited = self.retry_later(None);
        if !matches!(waited, Err(Failure::Parked)) {
            self.forget(descriptor..=descriptor);
            self.run_other(libc::SYS_close, [descriptor.argument(), 0, 0, 0, 0, 0])?;
        }
        waited
    }

    /// Makes the descriptor of a named pipe block, as the program has asked.
    fn finish_opening(&mut self, descriptor: Fd, flags: c_int) -> Served {
        self.run_fcntl(descriptor, libc::F_SETFL, flags as u64)?;
        value(descriptor.0)
    }

    /// Returns the place of an entry that a call creates.
    fn locate_new(&mut self, path: PathArgument) -> Result<Location, Failure> {
        let location = self.look_up(path, LastLink::Entry)?;
        if location.kind.is_some() {
            return Err(Errno::EEXIST.into());
        }
        self.make_changeable(location)
    }

    pub(super) fn make_directory(&mut self, path: PathArgument) -> Served {
        let location = self.locate_new(path)?;
        if let Some(name) = self.name_in_folder(&location) {
            check_access(&location)?;
            self.files.folder.trace_maps_before_change(self.disk)?;
            self.record(FileCall::MakeDirectory(name))?;
        }
        self.create_entry(&location)
    }

    /// A pipe is not stored. A regular file that is made so is found at the end of the boot.
    pub(super) fn make_node(&mut self, path: PathArgument) -> Served {
        let location = self.locate_new(path)?;
        self.create_entry(&location)
    }

    pub(super) fn link_symbolically(&mut self, path: PathArgument) -> Served {
        let location = self.locate_new(path)?;
        if self.name_in_folder(&location).is_some() {
            return self.refuse("symbolic links", Errno::EPERM);
        }
        self.create_entry(&location)
    }

    fn create_entry(&mut self, location: &Location) -> Served {
        let result = self.run_change_at(&[location])?;
        if result == 0 {
            self.note_new_entry(location)?;
        }
        value(result)
    }

    fn name_in_folder(&self, location: &Location) -> Option<String> {
        self.files.folder.name_of(&location.real)
    }

    fn is_folder(&self, location: &Location) -> bool {
        location.seen == self.files.paths.data()
    }

    /// `flags` may have `AT_REMOVEDIR`.
    pub(super) fn remove(&mut self, path: PathArgument, flags: c_int) -> Served {
        let location = self.locate(path, LastLink::Entry)?;
        if self.is_folder(&location) {
            return self.refuse("the removal of the folder itself", Errno::EBUSY);
        }
        self.check_removal(&location, flags & libc::AT_REMOVEDIR != 0)?;
        if location.is_directory() && location.layer != Layer::Private {
            // It may have had private entries.
            _ = fs::remove_dir(self.files.paths.private(&location.seen));
        }
        let name = self.name_in_folder(&location).filter(|name| self.files.folder.has(name));
        if name.is_some() {
            self.files.folder.trace_maps(self.disk)?;
        }
        let result = match location.layer {
            Layer::Machine => 0,
            _ => self.run_change_at(&[&location])?,
        };
        if result == 0 {
            self.note_lost_name(&location)?;
            name.map(|name| self.record(FileCall::Remove(name))).transpose()?;
        }
        value(result)
    }

    /// Fails as Linux would, which does not see the removal of an entry of the machine.
    fn check_removal(&self, location: &Location, is_of_directory: bool) -> Result<(), Errno> {
        let is_directory = location.kind.ok_or(Errno::ENOENT)?.is_dir();
        match (is_directory, is_of_directory) {
            _ if location.layer == Layer::ReadOnly => Err(Errno::EACCES),
            (true, false) => Err(Errno::EISDIR),
            (false, true) => Err(Errno::ENOTDIR),
            (false, false) if location.ending == Ending::Slash => Err(Errno::ENOTDIR),
            (false, false) => Ok(()),
            _ if location.ending == Ending::Dots => Err(Errno::EINVAL),
            _ if self.files.paths.is_fixed(&location.seen) => Err(Errno::EBUSY),
            _ if self.has_entries_in_layers(location)? => Err(Errno::ENOTEMPTY),
            _ => Ok(()),
        }
    }

    /// Returns whether a directory of the machine has entries, of which Linux sees only a part.
    fn has_entries_in_layers(&self, location: &Location) -> Result<bool, Errno> {
        let is_merged = matches!(location.layer, Layer::Machine | Layer::Shared);
        Ok(is_merged
            && location.is_directory()
            && !self.files.paths.is_empty_directory(&location.seen).map_err(for_program)?)
    }

    /// Returns places at which Linux may give an entry a further or another name.
    fn make_both_changeable(
        &mut self,
        from: Location,
        mut to: Location,
    ) -> Result<[Location; 2], Failure> {
        // A socket is private even in a shared folder.
        if is_socket(&from) && from.layer == Layer::Private && to.layer == Layer::Shared {
            to.layer = Layer::Machine;
        }
        let is_shared = |location: &Location| location.layer == Layer::Shared;
        if is_shared(&from) != is_shared(&to) && from.layer != Layer::Supplied {
            return Err(Errno::EXDEV.into());
        }
        let from = self.make_changeable(from)?;
        let to = match from.seen == to.seen {
            true => to.replaced_by(from.real.clone(), from.layer),
            false => self.make_changeable(to)?,
        };
        Ok([from, to])
    }

    pub(super) fn rename(&mut self, [from, to]: [PathArgument; 2], flags: u32) -> Served {
        let from = self.look_up(from, LastLink::Entry)?;
        let to = self.locate(to, LastLink::Entry)?;
        if self.is_folder(&from) || self.is_folder(&to) {
            return self.refuse("a rename of the folder itself", Errno::EBUSY);
        }
        let names = match (self.name_in_folder(&from), self.name_in_folder(&to)) {
            (None, None) => None,
            (Some(_), Some(_)) if flags & !libc::RENAME_NOREPLACE != 0 => {
                return self.refuse("`RENAME_EXCHANGE`", Errno::EINVAL);
            }
            (Some(from), Some(to)) => {
                self.files.folder.trace_maps(self.disk)?;
                self.files.folder.has(&from).then_some((from, to))
            }
            // The folder acts as a file system of its own.
            _ => return self.refuse("a rename into or out of the folder", Errno::EXDEV),
        };
        self.check_rename(&from, &to, flags)?;

        let [from, to] = self.make_both_changeable(from, to)?;
        let result = self.run_change_at(&[&from, &to])?;
        if result == 0 {
            self.note_lost_name(&from)?;
            self.note_lost_name(&to)?;
            if !is_socket(&from) {
                self.note_new_name(&to);
            }
            self.files.note_rename(&to.real);
            names.map(|(from, to)| self.record(FileCall::Rename { from, to })).transpose()?;
        }
        value(result)
    }

    /// Fails a rename that Linux could allow only because it does not see both layers.
    fn check_rename(&mut self, from: &Location, to: &Location, flags: u32) -> Result<(), Failure> {
        let is_fixed =
            |it: &Location| it.ending == Ending::Dots || self.files.paths.is_fixed(&it.seen);
        if is_fixed(from) || is_fixed(to) {
            return Err(Errno::EBUSY.into());
        }
        from.kind.ok_or(Errno::ENOENT)?;
        let is_machines = |it: &Location| it.layer == Layer::Machine && it.is_directory();
        let exchanges = flags & libc::RENAME_EXCHANGE != 0;
        if is_machines(from) || is_machines(to) && exchanges {
            self.refuse("a rename of a directory of the machine", Errno::EXDEV)?;
        }
        if flags == 0 && from.is_directory() && self.has_entries_in_layers(to)? {
            return Err(Errno::ENOTEMPTY.into());
        }
        Ok(())
    }

    pub(super) fn link(&mut self, [from, to]: [PathArgument; 2], flags: c_int) -> Served {
        let follows = flags & libc::AT_SYMLINK_FOLLOW != 0;
        let base = self.base_link(from.base);
        let (from, to) = if self.is_empty(from)? {
            // This is the error of a process without privileges.
            if flags & libc::AT_EMPTY_PATH == 0 || self.files.is_protected(&base) {
                return Err(Errno::ENOENT.into());
            }
            (None, self.locate_new(to)?)
        } else {
            let from = self
                .look_up(from, if follows { LastLink::Followed } else { LastLink::Unfollowed })?;
            from.kind.ok_or(Errno::ENOENT)?;
            let to = self.locate_new(to)?;
            let [from, to] = self.make_both_changeable(from, to)?;
            (Some(from), to)
        };
        let locations: Vec<&Location> = from.iter().chain([&to]).collect();
        if self.machine.model == KernelModel::Version6
            && locations.iter().any(|location| self.name_in_folder(location).is_some())
        {
            return self.refuse("hard links", Errno::EPERM);
        }

        let source = match &from {
            None => self.linked_path(&base)?,
            Some(from) if follows => self.linked_path(&from.real)?,
            Some(from) => Some(from.real.clone()),
        };
        let new_name = self.name_in_folder(&to);
        let names = match (source.as_ref().map(|it| self.files.folder.name_of(it)), new_name) {
            (None | Some(None), None) => None,
            (Some(Some(from)), Some(to)) => self.files.folder.has(&from).then_some((from, to)),
            // Its writes were not traced.
            (None, Some(_)) => return self.refuse("a link to a file of `O_TMPFILE`", Errno::EPERM),
            _ => return self.refuse("a hard link into or out of the folder", Errno::EXDEV),
        };

        self.files.folder.trace_maps_before_change(self.disk)?;
        let result = self.run_change_at(&locations)?;
        if result == 0 {
            self.note_new_name(&to);
            if let Some((from, to)) = names {
                self.files.folder.note_linked(&from)?;
                self.record(FileCall::Link { from, to })?;
            }
        }
        value(result)
    }

    /// Returns the path of the file that a link leads to, also one in `/proc`, if the file has a name.
    fn linked_path(&self, link: &Path) -> Result<Option<PathBuf>, Errno> {
        let metadata = link.metadata().map_err(for_program)?;
        let shown = link.canonicalize().unwrap_or_default();
        let path = self.files.folder.current_path(shown, FileKey::of(&metadata));
        Ok(Some(path).filter(|path| path.is_absolute()))
    }
}
