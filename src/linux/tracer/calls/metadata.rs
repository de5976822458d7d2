//! The calls that inspect files and directories. The tracer makes them itself, and reports what every
//! run would see.
//!
//! ```text
//!   real        the type, the mode, a file's size and links
//!   simulated   the inode's number, the times, the owner, the order of a directory, the free space
//! ```

use super::{
    locations::{LastLink, Location, PathArgument},
    prelude::*,
    supplied::PROC_PREFIX,
};
use crate::{
    base::order::Order as _,
    engine::api::prepared_folder::FileTimes,
    linux::tracer::{
        descriptors::link,
        inodes::{Entry, FileKey},
        memory::{Field as _, PAGE_BYTES},
        paths::Layer,
    },
};
use rustix::fs::{Dir, Mode, SeekFrom, chmod, seek};
use std::{
    ffi::OsStr,
    fs::{self, Metadata},
    mem::offset_of,
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
    rc::Rc,
};

/// The number of the device of all files, apart from those in `/dev/shm`.
const DEVICE: u32 = 1;
/// A database may stop syncing a file that is on this device.
const SHARED_MEMORY_DEVICE: u32 = 2;
/// The size that a file system reports, of which half is free.
const FILE_SYSTEM_BLOCKS: u64 = 1 << 26;
/// The unit of `st_blocks`.
const SECTOR_BYTES: u64 = 512;

impl Call<'_, '_> {
    /// Returns the metadata of a path, under the flags `AT_EMPTY_PATH` and `AT_SYMLINK_NOFOLLOW`.
    pub(super) fn find_file(
        &mut self,
        path: PathArgument,
        flags: c_int,
    ) -> Result<Metadata, Failure> {
        Ok(self.find_path_and_file(path, flags)?.1)
    }

    /// The same, with the real path or a link to it in `/proc`.
    fn find_path_and_file(
        &mut self,
        path: PathArgument,
        flags: c_int,
    ) -> Result<(PathBuf, Metadata), Failure> {
        if flags & libc::AT_EMPTY_PATH != 0 && self.is_empty(path)? {
            let link = self.base_link(path.base);
            let metadata = link.metadata().map_err(|_| Errno::EBADF)?;
            return Ok((link, metadata));
        }
        let real = self.look_up(path, LastLink::of_flags(flags))?.real;
        let found = if flags & libc::AT_SYMLINK_NOFOLLOW == 0 {
            real.metadata()
        } else {
            real.symlink_metadata()
        };
        Ok((real, found.map_err(for_program)?))
    }

    fn is_in_shared_memory(&self, real: &Path) -> bool {
        let target = real.starts_with("/proc").then(|| fs::read_link(real).ok()).flatten();
        self.files.paths.is_in_shared_memory(target.as_deref().unwrap_or(real))
    }

    pub(super) fn stat(&mut self, path: PathArgument, flags: c_int, result: Pointer<u8>) -> Served {
        let (real, metadata) = self.find_path_and_file(path, flags)?;
        self.report(&real, &metadata, result)
    }

    pub(super) fn stat_descriptor(&mut self, descriptor: Fd, result: Pointer<u8>) -> Served {
        let link = link(self.memory.0, descriptor);
        let metadata = link.metadata().map_err(|_| Errno::EBADF)?;
        self.report(&link, &metadata, result)
    }

    /// Writes a `stat`, or a `statx`.
    fn report(&mut self, real: &Path, metadata: &Metadata, result: Pointer<u8>) -> Served {
        let device = if self.is_in_shared_memory(real) { SHARED_MEMORY_DEVICE } else { DEVICE };
        let (user, group) = self.owner();
        let inode = self.files.inodes.number(FileKey::of(metadata));
        let mut times = self.files.inodes.times(metadata);
        if !self.machine.model.is_measured() {
            times = FileTimes { accessed: times.modified, changed: times.modified, ..times };
        }
        let mode = self.files.inodes.mode(metadata);

        let size = match metadata.file_type() {
            kind if kind.is_file() || kind.is_symlink() => metadata.len(),
            kind if kind.is_dir() => PAGE_BYTES,
            _ => 0,
        };
        let blocks = size.next_multiple_of(PAGE_BYTES) / SECTOR_BYTES;
        // With one link, a directory claims no count of its subdirectories.
        let links = if metadata.is_dir() { metadata.nlink().min(1) } else { metadata.nlink() };

        let bytes = match self.number {
            libc::SYS_statx => extended_status(
                (metadata, mode),
                (device, inode, links),
                (user, group),
                (size, blocks),
                times,
            ),
            _ => structure!(libc::stat {
                st_dev: device.into(),
                st_ino: inode,
                st_nlink: links,
                st_mode: mode,
                st_uid: user,
                st_gid: group,
                st_rdev: metadata.rdev(),
                st_size: size as i64,
                st_blksize: PAGE_BYTES as i64,
                st_blocks: blocks as i64,
                st_atime: times.accessed.as_secs() as i64,
                st_atime_nsec: times.accessed.subsec_nanos().into(),
                st_mtime: times.modified.as_secs() as i64,
                st_mtime_nsec: times.modified.subsec_nanos().into(),
                st_ctime: times.changed.as_secs() as i64,
                st_ctime_nsec: times.changed.subsec_nanos().into(),
            }),
        };
        self.memory.write(result, &bytes)?;
        DONE
    }

    /// Every file system looks like a half-empty ext4, apart from `/proc` and `/dev/shm`.
    pub(super) fn stat_file_system(
        &mut self,
        path: Option<PathArgument>,
        result: Pointer<libc::statfs>,
    ) -> Served {
        const EXT4: u64 = 0xef53;
        const PROC: u64 = 0x9fa0;
        const TMPFS: u64 = 0x0102_1994;
        let real = match path {
            Some(path) => self.locate(path, LastLink::Followed)?.real,
            None => {
                self.kind(self.argument(0))?;
                link(self.memory.0, self.argument(0))
            }
        };
        let supplied = self.files.hidden_path(PROC_PREFIX);
        let target = fs::read_link(&real).unwrap_or_else(|_| real.clone());
        let is_supplied =
            target.as_os_str().as_bytes().starts_with(supplied.as_os_str().as_bytes());
        let is_proc = rustix::fs::statfs(&real)?.f_type as u64 == PROC || is_supplied;
        let all = FILE_SYSTEM_BLOCKS;
        let free = FILE_SYSTEM_BLOCKS / 2;
        let kind = if is_proc {
            PROC
        } else if self.is_in_shared_memory(&real) {
            TMPFS
        } else {
            EXT4
        };
        // The counts of blocks and inodes are followed by an id, the longest name and the fragment's size.
        let words =
            [kind, PAGE_BYTES, all, free, free, all, free, 0, 255, PAGE_BYTES, 0, 0, 0, 0, 0];
        self.memory.write_words(result, &words)?;
        DONE
    }

    pub(super) fn read_link(
        &mut self,
        path: PathArgument,
        buffer: Pointer<u8>,
        room: u32,
    ) -> Served {
        let location = self.look_up(path, LastLink::Unfollowed)?;
        let target = match location.seen.to_str() {
            Some("/proc/self") => self.process.0.to_string().into(),
            Some("/proc/thread-self") => {
                format!("{}/task/{}", self.process.0, self.thread.0).into()
            }
            _ => self.link_target(&location.real)?,
        };
        let bytes = target.as_os_str().as_bytes();
        let count = bytes.len().min(room as usize);
        self.memory.write(buffer, &bytes[..count])?;
        value(count)
    }

    fn link_target(&mut self, link: &Path) -> Result<PathBuf, Failure> {
        let target = fs::read_link(link).map_err(for_program)?;
        let text = target.to_string_lossy();
        match text.split_once(":[").filter(|_| link.starts_with("/proc")) {
            Some((kind @ ("pipe" | "socket"), _)) => {
                let key = FileKey::of(&link.metadata().map_err(for_program)?);
                Ok(format!("{kind}:[{}]", self.files.inodes.number(key)).into())
            }
            _ => Ok(self.seen(&target)),
        }
    }

    pub(super) fn current_folder(&mut self, buffer: Pointer<u8>, room: usize) -> Served {
        let real = fs::read_link(self.base_link(Fd::HERE))?;
        real.metadata().map_err(for_program)?;
        let bytes = [self.seen(&real).as_os_str().as_bytes(), &[0]].concat();
        if room < bytes.len() {
            return Err(Errno::ERANGE.into());
        }
        self.memory.write(buffer, &bytes)?;
        value(bytes.len())
    }

    /// Serves `getdents64` in the order of the names. The descriptor's position counts the entries.
    pub(super) fn list(&mut self, descriptor: Fd, buffer: Pointer<u8>, room: u32) -> Served {
        let Kind::Directory(key) = self.kind(descriptor)? else {
            return Err(Errno::ENOTDIR.into());
        };
        let copy = self.copy_of(descriptor)?;
        let mut position = seek(&copy, SeekFrom::Current(0))?;
        let listing = match self.descriptor(descriptor)?.listing.clone().filter(|_| position > 0) {
            Some(listing) => listing,
            None => self.read_directory(descriptor, key)?,
        };
        self.descriptor(descriptor)?.listing = Some(Rc::clone(&listing));

        let mut records = Vec::new();
        for entry in listing.iter().skip(position as usize) {
            const NAME: usize = offset_of!(libc::dirent64, d_name);
            let length = (NAME + entry.name.len() + 1).next_multiple_of(8);
            if (room as usize) < records.len() + length {
                if records.is_empty() {
                    return Err(Errno::EINVAL.into());
                }
                break;
            }
            position += 1;
            let mut record = structure!(libc::dirent64 {
                d_ino: self.files.inodes.number(entry.key),
                d_off: position as i64,
                d_reclen: length as u16,
                d_type: entry.kind,
            });
            record[NAME..][..entry.name.len()].copy_from_slice(entry.name.as_bytes());
            records.extend(&record[..length]);
        }
        seek(&copy, SeekFrom::Start(position))?;
        self.memory.write(buffer, &records)?;
        value(records.len())
    }

    fn read_directory(&mut self, descriptor: Fd, key: FileKey) -> Result<Rc<[Entry]>, Failure> {
        let directory = self.target(descriptor)?;
        let mut entries = Vec::new();
        for entry in Dir::read_from(self.copy_of(descriptor)?)? {
            let entry = entry?;
            let Some(name) =
                self.seen_entry(&directory, OsStr::from_bytes(entry.file_name().to_bytes()))
            else {
                continue;
            };
            let kind = match entry.file_type() {
                rustix::fs::FileType::Unknown => libc::DT_UNKNOWN,
                // `d_type` has the bits of the mode's type.
                known => (known.as_raw_mode() >> 12) as u8,
            };
            entries.push(Entry { name, key: FileKey { inode: entry.ino(), ..key }, kind });
        }
        if !directory.starts_with(self.files.paths.root()) {
            self.add_private_entries(&directory, &mut entries)?;
        }
        entries.order_by(|one, other| one.name.cmp(&other.name));
        if self.files.has_inherited_names() {
            let seen = self.seen(&directory);
            entries.iter().try_for_each(|entry| self.files.check_name(&seen.join(&entry.name)))?;
        }
        Ok(entries.into())
    }

    /// Turns the entries of a directory of the machine into those that the program sees.
    fn add_private_entries(
        &self,
        directory: &Path,
        entries: &mut Vec<Entry>,
    ) -> Result<(), Failure> {
        let paths = &self.files.paths;
        entries.retain(|entry| !paths.is_hidden(&directory.join(&entry.name)));
        for private in paths.private_entries(directory)? {
            let name = private.file_name();
            let metadata = paths.find(&directory.join(&name), true)?.real.symlink_metadata()?;
            entries.retain(|entry| entry.name != name);
            let kind = (metadata.mode() >> 12) as u8;
            entries.push(Entry { name, key: FileKey::of(&metadata), kind });
        }
        Ok(())
    }

    pub(super) fn change_mode(&mut self, path: PathArgument, mode: u32) -> Served {
        let location = self.locate(path, LastLink::Followed)?;
        self.change_mode_at(location, mode)
    }

    fn change_mode_at(&mut self, location: Location, mode: u32) -> Served {
        let mut metadata = location.real.metadata().map_err(for_program)?;
        // Directories and devices stay the machine's, and only appear to have the mode.
        let is_original = location.layer == Layer::Machine && !metadata.is_file();
        if is_original || location.layer == Layer::ReadOnly {
            self.files.inodes.set_mode(FileKey::of(&metadata), mode);
        } else {
            let real = self.make_changeable(location)?.real;
            chmod(&real, Mode::from_raw_mode(mode))?;
            metadata = real.metadata()?;
        }
        self.files.inodes.note_status_change(&metadata, self.time_of_day());
        DONE
    }

    pub(super) fn change_mode_of_descriptor(&mut self, descriptor: Fd, mode: u32) -> Served {
        self.kind(descriptor)?;
        let link = self.base_link(descriptor);
        self.files.inodes.note_status_change(&link.metadata()?, self.time_of_day());
        if !self.files.is_protected(&link) {
            return Ok(Reply::Pass);
        }
        // The descriptor keeps the machine's file, and its name gets the copy.
        self.files.inodes.set_mode(FileKey::of(&link.metadata()?), mode);
        let own_link = format!("/proc/thread-self/fd/{}", descriptor.0);
        let location = self.resolve(Fd::HERE, Path::new(&own_link), LastLink::Followed)?;
        self.change_mode_at(location, mode)
    }

    /// Serves `utime`, `utimes` and `utimensat`.
    pub(super) fn set_times(
        &mut self,
        path: PathArgument,
        times: Pointer<u8>,
        mut flags: c_int,
    ) -> Served {
        if self.argument::<Pointer<u8>>(path.index).is_null() {
            flags |= libc::AT_EMPTY_PATH;
        }
        let file = self.find_file(path, flags)?;
        let old = self.files.inodes.times(&file);
        let new = FileTimes {
            accessed: self.read_file_time(times, 0)?.unwrap_or(old.accessed),
            modified: self.read_file_time(times, 1)?.unwrap_or(old.modified),
            changed: self.time_of_day(),
        };
        self.files.inodes.set_times(FileKey::of(&file), new);
        DONE
    }

    /// Reads one of the two times that such a call sets, unless the call omits it.
    fn read_file_time(&self, times: Pointer<u8>, index: usize) -> Result<Option<Duration>, Errno> {
        Ok(Some(match self.number {
            _ if times.is_null() => self.time_of_day(),
            libc::SYS_utime => Duration::from_secs(
                self.memory.read_word(times.field::<[u64; 2]>(0).elements()[index])?,
            ),
            libc::SYS_utimes => {
                self.memory.read_time(times.field::<[libc::timeval; 2]>(0).elements()[index])?
            }
            _ => {
                let time = times.field::<[libc::timespec; 2]>(0).elements()[index];
                match self.memory.read_words(time, 2)?[1].cast_signed() {
                    libc::UTIME_OMIT => return Ok(None),
                    libc::UTIME_NOW => self.time_of_day(),
                    _ => self.memory.read_time(time)?,
                }
            }
        }))
    }

    /// Serves `inotify_add_watch`. The program's changes of a directory are all in the private layer.
    pub(super) fn watch(&mut self, path: PathArgument, mask: u32) -> Served {
        self.machine.watches_files = true;
        let follows = mask & libc::IN_DONT_FOLLOW == 0;
        let mut location =
            self.locate(path, if follows { LastLink::Followed } else { LastLink::Unfollowed })?;
        if location.layer == Layer::Machine && location.is_directory() {
            location = self.make_changeable(location)?;
        }
        self.pass_to(&location)
    }

    /// Sets or removes an extended attribute.
    pub(super) fn change_attribute(&mut self, path: PathArgument, last: LastLink) -> Served {
        let location = self.locate(path, last)?;
        location.kind.ok_or(Errno::ENOENT)?;
        if matches!(location.layer, Layer::Machine | Layer::ReadOnly)
            || location.real.starts_with(self.files.folder.root())
        {
            return self.refuse("extended attributes", Errno::EOPNOTSUPP);
        }
        value(self.run_change_at(&[&location])?)
    }

    pub(super) fn change_attribute_of_descriptor(&mut self, descriptor: Fd) -> Served {
        if self.target(descriptor)?.starts_with(self.files.folder.root())
            || self.files.is_protected(&self.base_link(descriptor))
        {
            return self.refuse("extended attributes", Errno::EOPNOTSUPP);
        }
        Ok(Reply::Pass)
    }
}

/// Returns a `statx`, which not every C library declares.
fn extended_status(
    (metadata, mode): (&Metadata, u32),
    (device, inode, links): (u32, u64, u64),
    (user, group): (u32, u32),
    (size, blocks): (u64, u64),
    times: FileTimes,
) -> Vec<u8> {
    use rustix::fs::{Statx, StatxFlags};
    let mut bytes = structure!(Statx {
        stx_mask: StatxFlags::BASIC_STATS.bits(),
        stx_blksize: PAGE_BYTES as u32,
        stx_nlink: links as u32,
        stx_uid: user,
        stx_gid: group,
        stx_mode: mode as u16,
        stx_ino: inode,
        stx_size: size,
        stx_blocks: blocks,
        stx_rdev_major: libc::major(metadata.rdev()),
        stx_rdev_minor: libc::minor(metadata.rdev()),
        stx_dev_minor: device,
    });
    for (offset, time) in [
        (offset_of!(Statx, stx_atime), times.accessed),
        (offset_of!(Statx, stx_ctime), times.changed),
        (offset_of!(Statx, stx_mtime), times.modified),
    ] {
        time.as_secs().store(&mut bytes[offset..]);
        time.subsec_nanos().store(&mut bytes[offset + 8..]);
    }
    bytes
}
