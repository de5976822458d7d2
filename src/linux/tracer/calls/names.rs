//! The calls that open, create, link, rename and remove files and directories.
//!
//! ```text
//!   a creation in the folder   the simulated disk first, since it may be full
//!   any other change           the real call first, since it may fail for many reasons
//! ```

use super::{
    locations::{Location, PathArgument},
    polling::events_of,
    prelude::*,
};
use crate::{
    engine::api::tracer::{FileCall, KernelModel},
    linux::tracer::{descriptors::link, inodes::FileKey},
};
use rustix::event::PollFlags;
use std::{
    io::ErrorKind,
    os::{
        fd::RawFd,
        unix::{ffi::OsStrExt as _, fs::FileTypeExt as _},
    },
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

impl Call<'_, '_> {
    pub(super) fn open(&mut self, path: PathArgument, flags: c_int) -> Served {
        if let Some(descriptor) = self.pending.opened {
            return self.await_writer(descriptor, flags);
        }
        let mut location = self.locate(path)?;
        let changes = flags & (libc::O_CREAT | libc::O_TRUNC) != 0;
        let is_random = RANDOM_DEVICES.iter().any(|device| location.seen == Path::new(device));
        if is_random && !changes && self.machine.model == KernelModel::Version6 {
            location = location.replaced_by(self.files.hidden_path("random"));
            let bytes = self.machine.kernel.random_bytes(RANDOM_FILE_BYTES);
            self.supply(&location.real, &bytes)?;
        }

        let existing = location.real.metadata().ok();
        let reads = flags & (libc::O_WRONLY | libc::O_TRUNC | libc::O_PATH) == 0;
        if reads && existing.is_some() {
            self.files.folder.note_opened(&self.files.paths.private(&location.seen));
        }
        match existing {
            Some(found) if found.file_type().is_fifo() => self.open_pipe(&location, path, flags),
            _ if flags & libc::O_TMPFILE == libc::O_TMPFILE => self.create_file(&location, None),
            None if flags & libc::O_CREAT != 0 => {
                let name = location.target().and_then(|target| self.new_name(&target));
                self.create_file(&location, name)
            }
            Some(found) if flags & libc::O_TRUNC != 0 && found.is_file() => {
                let traced = location
                    .real
                    .canonicalize()
                    .ok()
                    .and_then(|it| self.files.folder.traced_file(&it));
                self.files.folder.trace_maps_before_change(self.disk)?;
                let result = self.run_at(&[&location])?;
                if result >= 0 {
                    self.files.note_truncation(FileKey::of(&found), self.time_of_day());
                    if let Some((path, 1..)) = traced {
                        self.record(FileCall::SetLength { path, length: 0 })?;
                    }
                    self.mark_opened(result as u64, FileKey::of(&found))?;
                }
                value(result)
            }
            Some(found) if self.files.sync_errors.first_mark(FileKey::of(&found)).is_some() => {
                let result = self.run_at(&[&location])?;
                if result >= 0 {
                    self.mark_opened(result as u64, FileKey::of(&found))?;
                }
                value(result)
            }
            _ => self.pass_to(&location),
        }
    }

    /// `name` is the new file's in the folder, if it is traced.
    fn create_file(&mut self, location: &Location, name: Option<String>) -> Served {
        if let Some(name) = name.clone() {
            check_access(location)?;
            self.files.folder.trace_maps_before_change(self.disk)?;
            self.record(FileCall::Create(name))?;
        }
        let result = self.run_at(&[location])?;
        if result >= 0 {
            let key = FileKey::of(&link(self.memory.0, result as RawFd).metadata()?);
            self.note_new_entry(key, &location.real);
        } else if let Some(name) = name {
            self.record(FileCall::Remove(name))?;
        }
        value(result)
    }

    fn note_new_entry(&mut self, key: FileKey, path: &Path) {
        let time = self.time_of_day();
        self.files.note_creation(key, time);
        self.files.inodes.note_entry_change(path, time);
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
        let Some(descriptor) = u64::try_from(result).ok().filter(|_| blocks) else {
            return value(result);
        };
        // A pipe without a name, as behind `/dev/stdin`, opens at once.
        if flags & libc::O_ACCMODE == libc::O_RDONLY && self.target(descriptor)?.is_absolute() {
            self.pending.opened = Some(descriptor);
            return self.await_writer(descriptor, flags);
        }
        self.finish_opening(descriptor, flags)
    }

    fn await_writer(&mut self, descriptor: u64, flags: c_int) -> Served {
        let copy = self.copy_of(descriptor)?;
        // A read of an empty pipe returns 0 only without a writer.
        if !events_of(&copy, PollFlags::IN)?.is_empty()
            || rustix::io::read(&copy, &mut [0]) != Ok(0)
        {
            return self.finish_opening(descriptor, flags);
        }
        let waited = self.retry_later(None);
        if !matches!(waited, Err(Failure::Parked)) {
            self.forget(descriptor as RawFd, descriptor as RawFd);
            self.run_other(libc::SYS_close, [descriptor, 0, 0, 0, 0, 0])?;
        }
        waited
    }

    /// Makes the descriptor of a named pipe block, as the program has asked.
    fn finish_opening(&mut self, descriptor: u64, flags: c_int) -> Served {
        self.run_other(libc::SYS_fcntl, [descriptor, libc::F_SETFL as u64, flags as u64, 0, 0, 0])?;
        value(descriptor)
    }

    pub(super) fn make_directory(&mut self, path: PathArgument) -> Served {
        let location = self.locate(path)?;
        if let Some(name) = location.target().and_then(|target| self.new_name(&target)) {
            check_access(&location)?;
            self.files.folder.trace_maps_before_change(self.disk)?;
            self.record(FileCall::MakeDirectory(name))?;
        }
        self.create_entry(&location)
    }

    /// A pipe is not stored. A regular file that is made so is found at the end of the boot.
    pub(super) fn make_node(&mut self, path: PathArgument) -> Served {
        let location = self.locate(path)?;
        self.create_entry(&location)
    }

    fn create_entry(&mut self, location: &Location) -> Served {
        let result = self.run_at(&[location])?;
        if result == 0 {
            self.note_new_entry(FileKey::of(&location.real.symlink_metadata()?), &location.real);
        }
        value(result)
    }

    /// Returns the name in the folder that creating `target` would add.
    fn new_name(&self, target: &Path) -> Option<String> {
        let is_missing =
            || target.symlink_metadata().is_err_and(|it| it.kind() == ErrorKind::NotFound);
        let is_new = || is_missing() && target.parent().is_some_and(Path::is_dir);
        self.files.folder.name_of(target).filter(|_| is_new())
    }

    fn name_in_folder(&self, location: &Location) -> Option<String> {
        self.files.folder.name_of(&location.target()?)
    }

    fn is_folder(&self, location: &Location) -> bool {
        location.seen == self.files.paths.data()
    }

    pub(super) fn remove(&mut self, path: PathArgument) -> Served {
        let location = self.locate(path)?;
        if self.is_folder(&location) {
            return self.refuse("the removal of the folder itself", Errno::EBUSY);
        }
        let name = self.name_in_folder(&location).filter(|name| self.files.folder.has(name));
        if name.is_some() {
            self.files.folder.trace_maps(self.disk)?;
        }
        let result = self.run_at(&[&location])?;
        if result == 0 {
            self.files.inodes.note_entry_change(&location.real, self.time_of_day());
            name.map(|name| self.record(FileCall::Remove(name))).transpose()?;
        }
        value(result)
    }

    pub(super) fn rename(&mut self, [from, to]: [PathArgument; 2], flags: u32) -> Served {
        let from = self.locate(from)?;
        let to = self.locate(to)?;
        if self.is_folder(&from) || self.is_folder(&to) {
            return self.refuse("a rename of the folder itself", Errno::EBUSY);
        }
        from.target().and(to.target()).ok_or(Errno::ENOENT)?;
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

        let result = self.run_at(&[&from, &to])?;
        if result == 0 {
            for location in [&from, &to] {
                self.files.inodes.note_entry_change(&location.real, self.time_of_day());
            }
            names.map(|(from, to)| self.record(FileCall::Rename { from, to })).transpose()?;
        }
        value(result)
    }

    pub(super) fn link(&mut self, [from, to]: [PathArgument; 2], flags: c_int) -> Served {
        let base = from.base;
        let from = if self.is_empty(from)? { None } else { Some(self.locate(from)?) };
        let to = self.locate(to)?;
        let locations: Vec<&Location> = from.iter().chain([&to]).collect();
        if self.machine.model == KernelModel::Version6 {
            if locations.iter().any(|location| self.name_in_folder(location).is_some()) {
                return self.refuse("hard links", Errno::EPERM);
            }
            return value(self.run_at(&locations)?);
        }

        let source = match &from {
            None if flags & libc::AT_EMPTY_PATH == 0 => return Err(Errno::ENOENT.into()),
            None => self.linked_path(&self.base_link(base))?,
            Some(from) if flags & libc::AT_SYMLINK_FOLLOW != 0 => self.linked_path(&from.real)?,
            Some(from) => {
                from.real.symlink_metadata().map_err(for_program)?;
                from.target()
            }
        };
        let new_name = self.files.folder.name_of(&to.target().ok_or(Errno::ENOENT)?);
        let names = match (source.as_ref().map(|it| self.files.folder.name_of(it)), new_name) {
            (None | Some(None), None) => None,
            (Some(Some(from)), Some(to)) => self.files.folder.has(&from).then_some((from, to)),
            // Its writes were not traced.
            (None, Some(_)) => return self.refuse("a link to a file of `O_TMPFILE`", Errno::EPERM),
            _ => return self.refuse("a hard link into or out of the folder", Errno::EXDEV),
        };

        self.files.folder.trace_maps_before_change(self.disk)?;
        let result = self.run_at(&locations)?;
        if result == 0 {
            self.files.inodes.note_entry_change(&to.real, self.time_of_day());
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

    /// The link's target is the first argument. Linux follows it, so it must be a real path.
    pub(super) fn link_symbolically(&mut self, path: PathArgument) -> Served {
        let location = self.locate(path)?;
        if self.name_in_folder(&location).is_some() {
            return self.refuse("symbolic links", Errno::EPERM);
        }
        let target = self.memory.read_path(self.arguments[0])?;
        let result = match target.as_os_str().as_bytes().starts_with(b"/") {
            true => {
                let target = self.locate(PathArgument { base: HERE, index: 0 })?;
                self.run_at(&[&target, &location])?
            }
            false => self.run_at(&[&location])?,
        };
        if result == 0 {
            self.note_new_entry(FileKey::of(&location.real.symlink_metadata()?), &location.real);
        }
        value(result)
    }
}
