//! The calls on the content and the length of a regular file.
//!
//! ```text
//!   the bytes and their offset ──▶ the simulated disk ──▶ the real call writes as much as that has taken
//! ```

use super::{
    locations::{LastLink, PathArgument},
    prelude::*,
    transfers::Transfer,
};
use crate::engine::api::host_tracer::Stream;
use crate::{
    engine::{
        api::tracer::{CallOutcome, FileCall, KernelModel},
        storage::{
            calls::SyncScope,
            session::{CallError, DISK_BYTES_MAX},
        },
    },
    linux::tracer::{Halt, descriptors::Description, folder::unmodelled, inodes::FileKey},
};
use std::{fs::File, os::unix::fs::FileExt as _, path::Path};

/// Returns what a write syncs besides its pages, if it syncs, by the flags of its descriptor and its own.
fn sync_scope(flags: c_int, write_flags: c_int) -> Option<SyncScope> {
    if flags & libc::O_SYNC == libc::O_SYNC || write_flags & libc::RWF_SYNC != 0 {
        return Some(SyncScope::Inode);
    }
    (flags & libc::O_DSYNC != 0 || write_flags & libc::RWF_DSYNC != 0).then_some(SyncScope::Data)
}

/// What the simulated disk has done with a write.
struct Recorded {
    short_count: Option<usize>,
    synced: Result<(), Failure>,
}

impl Call<'_, '_> {
    pub(super) fn read_file(&mut self, descriptor: Fd, key: FileKey) -> Served {
        if self.files.is_inherited(key) {
            let action = "has read what an earlier boot wrote to";
            return Err(self.files.escaped(action, &self.target(descriptor)?).into());
        }
        if self.files.inodes.is_outdated(key) {
            return Err(Halt::Unmodelled(format!(
                "the program has changed {}, and reads it through an earlier descriptor or another hard \
                 link, which cannot show its private copy: keep the file in the folder that \
                 `SPLITBRAIN_DATA` names, or name its folder with `--share`",
                self.target(descriptor)?.display()
            ))
            .into());
        }
        Ok(Reply::Pass)
    }

    pub(super) fn note_write(&mut self, key: FileKey, target: &Path) {
        self.files.inodes.note_change(key, self.time_of_day());
        self.files.note_write(key, target, self.machine.has_answered);
    }

    pub(super) fn write_file(&mut self, key: FileKey, write: &Transfer) -> Served {
        let target = self.target(write.descriptor)?;
        if target.starts_with(self.files.paths.root()) {
            self.files.check_room(DISK_BYTES_MAX.min(write.buffers.length() as u64))?;
        }
        self.note_write(key, &target);
        let Some((path, file_length)) = self.files.folder.traced_file(&target) else {
            return Ok(Reply::Pass);
        };
        if DISK_BYTES_MAX < write.buffers.length() as u64 {
            return Err(unmodelled(CallError::TooLarge).into());
        }
        let Description { position, flags } = self.description(write.descriptor)?;
        let bytes = self.memory.gather(&write.buffers)?;
        let has_invalid_offset = write.offset.is_some_and(|offset| offset.cast_signed() < 0);
        if flags & libc::O_ACCMODE == libc::O_RDONLY || has_invalid_offset || bytes.is_empty() {
            return Ok(Reply::Pass);
        }

        let appends = flags & libc::O_APPEND != 0 || write.file_flags & libc::RWF_APPEND != 0;
        let offset = if appends { file_length } else { write.offset.unwrap_or(position) };
        self.check_alignment(write, flags, offset)?;
        let scope = sync_scope(flags, write.file_flags);
        let Recorded { short_count, synced } =
            self.record_write((write.descriptor, key), (path, offset, bytes), scope)?;

        let result = match short_count {
            Some(count) => self.write_start(write, count)?,
            None if synced.is_ok() => return Ok(Reply::Pass),
            None => self.run()?,
        };
        // After a failed sync the bytes are in the page cache, but the position stays.
        if synced.is_err() && self.checks_syncs() {
            let whence = libc::SEEK_SET as u64;
            self.run_other(
                libc::SYS_lseek,
                [write.descriptor.argument(), position, whence, 0, 0, 0],
            )?;
        }
        synced.and(value(result))
    }

    /// Repeats a write on the simulated disk, and then its sync if it has a scope.
    fn record_write(
        &mut self,
        (descriptor, key): (Fd, FileKey),
        (path, offset, bytes): (String, u64, Vec<u8>),
        scope: Option<SyncScope>,
    ) -> Result<Recorded, Failure> {
        self.files.folder.trace_maps_before_change(self.disk)?;
        let length = bytes.len();
        let short_count =
            match self.record(FileCall::Write { path: path.clone(), offset, bytes })? {
                CallOutcome::Short(count) => Some(count),
                _ => None,
            };
        self.files.sync_errors.note_write(key);
        let Some(scope) = scope else { return Ok(Recorded { short_count, synced: Ok(()) }) };
        let length = short_count.unwrap_or(length) as u64;
        let sync = FileCall::SyncRange { path, offset, length, scope };
        Ok(Recorded { short_count, synced: self.sync_through(descriptor, key, sync) })
    }

    /// Writes bytes that the tracer has copied, and counts those that the disk has taken.
    pub(super) fn write_copied(
        &mut self,
        (descriptor, key): (Fd, FileKey),
        offset: u64,
        bytes: &[u8],
    ) -> Result<usize, Failure> {
        let target = self.target(descriptor)?;
        self.note_write(key, &target);
        let mut recorded = Recorded { short_count: None, synced: Ok(()) };
        if let Some((path, _)) = self.files.folder.traced_file(&target) {
            let scope = sync_scope(self.description(descriptor)?.flags, 0);
            recorded =
                self.record_write((descriptor, key), (path, offset, bytes.to_vec()), scope)?;
        }
        let taken = &bytes[..recorded.short_count.unwrap_or(bytes.len())];
        let count = rustix::io::pwrite(self.copy_of(descriptor)?, taken, offset)?;
        recorded.synced.and(Ok(count))
    }

    /// Runs a write with only its first `count` bytes.
    fn write_start(&mut self, write: &Transfer, count: usize) -> Result<i64, Failure> {
        let Some(array) = write.array else {
            return Ok(self.run_changed(self.with_argument(2, count as u64))?);
        };
        let words = |buffers: &Buffers| -> Vec<u64> {
            buffers.0.iter().flat_map(|buffer| [buffer.base as u64, buffer.len as u64]).collect()
        };
        self.memory.write_words(array, &words(&write.buffers.part(0, count)))?;
        let result = self.run()?;
        self.memory.write_words(array, &words(&write.buffers))?;
        Ok(result)
    }

    pub(super) fn truncate_descriptor(&mut self, descriptor: Fd, length: u64) -> Served {
        // Go's SDK drops all assertions unless it can empty their file.
        if matches!(self.kind(descriptor)?, Kind::Output(Stream::Assertions)) {
            return DONE;
        }
        let target = self.target(descriptor)?;
        self.files.folder.trace_maps_before_change(self.disk)?;
        let result = self.run()?;
        self.note_length(&target, length, result)
    }

    pub(super) fn truncate_path(&mut self, path: PathArgument, length: u64) -> Served {
        let location = self.locate(path, LastLink::Followed)?;
        match location.kind.ok_or(Errno::ENOENT)? {
            kind if kind.is_dir() => return Err(Errno::EISDIR.into()),
            kind if !kind.is_file() => return Err(Errno::EINVAL.into()),
            _ => {}
        }
        let location = self.make_changeable(location)?;
        self.files.folder.trace_maps_before_change(self.disk)?;
        let result = self.run_change_at(&[&location])?;
        self.note_length(&location.real, length, result)
    }

    fn note_length(&mut self, target: &Path, length: u64, result: i64) -> Served {
        let Some(metadata) = target.metadata().ok().filter(|_| result == 0) else {
            return value(result);
        };
        match length {
            0 => self.files.note_truncation(FileKey::of(&metadata), self.time_of_day()),
            _ => self.files.inodes.note_change(FileKey::of(&metadata), self.time_of_day()),
        }
        if let Some((path, _)) = self.files.folder.traced_file(target) {
            self.record(FileCall::SetLength { path, length })?;
        }
        DONE
    }

    /// The real file only gets the length, so that the reserved space takes no memory.
    pub(super) fn allocate(
        &mut self,
        descriptor: Fd,
        mode: c_int,
        (offset, length): (u64, u64),
    ) -> Served {
        let target = self.target(descriptor)?;
        let Some((path, file_length)) = self.files.folder.traced_file(&target) else {
            return Ok(Reply::Pass);
        };
        if offset.cast_signed() < 0 || length.cast_signed() <= 0 {
            return Ok(Reply::Pass);
        }
        // Version 6 allocates through any descriptor.
        let access = self.description(descriptor)?.flags & libc::O_ACCMODE;
        if access == libc::O_RDONLY && self.machine.model != KernelModel::Version6 {
            return Err(Errno::EBADF.into());
        }
        if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 {
            return self.refuse("`fallocate` with a mode that changes data", Errno::EOPNOTSUPP);
        }
        self.files.folder.trace_maps_before_change(self.disk)?;
        self.record(FileCall::Reserve { path: path.clone(), offset, length })?;
        if mode == 0 && file_length < offset + length {
            self.record(FileCall::SetLength { path, length: offset + length })?;
            File::options().write(true).open(target)?.set_len(offset + length)?;
        }
        DONE
    }

    /// `POSIX_FADV_DONTNEED`. The length 0 stands for the rest of the file.
    pub(super) fn drop_cache(&mut self, descriptor: Fd, (offset, length): (u64, u64)) -> Served {
        let result = self.run()?;
        if result != 0 {
            return value(result);
        }
        let target = self.target(descriptor)?;
        let Some((path, _)) = self.files.folder.traced_file(&target) else { return DONE };
        let length = if length == 0 { u64::MAX } else { length };
        let call = FileCall::DropCache { path, offset, length };
        if self.files.folder.reaches_disk(&call) {
            self.files.folder.trace_maps_before_change(self.disk)?;
        }
        if let CallOutcome::Reread(pages) = self.record(call)? {
            for (offset, bytes) in pages {
                File::options().write(true).open(&target)?.write_all_at(&bytes.0, offset.into())?;
            }
        }
        DONE
    }

    /// Notes a writable shared map. Stores to it make no call, so its pages are compared instead.
    pub(super) fn map(&mut self, descriptor: Fd, protection: c_int, flags: c_int) -> Served {
        let is_shared = flags & libc::MAP_SHARED != 0;
        if !is_shared && !self.files.has_inherited_files() {
            return Ok(Reply::Pass);
        }
        let Kind::File(key) = self.kind(descriptor)? else { return Ok(Reply::Pass) };
        if is_shared {
            let access = self.description(descriptor)?.flags & libc::O_ACCMODE;
            *self.machine.read_only_maps.entry_or_default(key) |= access == libc::O_RDONLY;
            self.descriptor(descriptor)?.is_mapped = true;
            if self.files.sync_errors.first_mark(key).is_some() {
                self.files.sync_errors.report_to_maps(key);
            }
        }
        if is_shared && protection & libc::PROT_WRITE != 0 {
            let target = self.target(descriptor)?;
            self.files.inodes.note_change(key, self.time_of_day());
            // Stores can follow at any time.
            self.files.note_write(key, &target, true);
            if let Some((path, _)) = self.files.folder.traced_file(&target) {
                self.files.folder.add_map(&path);
            }
        }
        self.read_file(descriptor, key)
    }
}
