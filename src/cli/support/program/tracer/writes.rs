//! The calls that change the content or the length of a file.
//!
//! ```text
//!   the bytes and their offset ──▶ the simulated disk ──▶ the real call writes as much as that has taken
//! ```

use super::{
    calls::{Calls, Refusal, Served},
    stop::{Description, Stop},
};
use crate::engine::{api::tracer::FileCall, storage::session::DISK_BYTES_MAX};
use nix::{
    errno::Errno,
    libc::{self, c_int},
    sys::uio::RemoteIoVec,
};
use std::{fs::File, path::PathBuf};

/// The arguments of one of the five calls that write.
struct Write {
    descriptor: u64,
    buffers: Vec<RemoteIoVec>,
    /// The address of the array of buffers, if the call takes one.
    array: Option<u64>,
    /// `None` for the file's position.
    offset: Option<u64>,
    /// The flags of `pwritev2`.
    flags: c_int,
}

impl Write {
    fn of(stop: &Stop) -> Result<Self, Refusal> {
        let [descriptor, address, count, offset, _, flags] = stop.arguments();
        let number = stop.number();
        let array =
            Some(address).filter(|_| ![libc::SYS_write, libc::SYS_pwrite64].contains(&number));
        let words = match array {
            None => vec![address, count],
            Some(_) if count > libc::UIO_MAXIOV as u64 => {
                return Err(Refusal::Error(Errno::EINVAL));
            }
            Some(_) => stop.read_words(address, 2 * count as usize)?,
        };
        let buffer =
            |&[base, len]: &[u64; 2]| RemoteIoVec { base: base as usize, len: len as usize };
        let buffers: Vec<_> = words.as_chunks().0.iter().map(buffer).collect();
        if DISK_BYTES_MAX < buffers.iter().fold(0, |sum: u64, it| sum.saturating_add(it.len as u64))
        {
            return Err(super::folder::unmodelled(
                crate::engine::storage::session::CallError::TooLarge,
            )
            .into());
        }

        let has_flags = number == libc::SYS_pwritev2;
        let uses_position = [libc::SYS_write, libc::SYS_writev].contains(&number)
            || has_flags && offset == u64::MAX;
        let flags = if has_flags { flags as c_int } else { 0 };
        Ok(Self { descriptor, buffers, array, offset: (!uses_position).then_some(offset), flags })
    }
}

impl Calls<'_, '_> {
    pub(super) fn write(&mut self, stop: &Stop) -> Served {
        let Some(target) = stop.target(stop.arguments()[0]) else { return Ok(()) };
        if self.output.is_stream(&target) {
            let bytes = stop.read_all(&Write::of(stop)?.buffers)?;
            self.output.add(&target, &bytes)?;
            return Ok(stop.skip(bytes.len() as i64)?);
        }
        let Some((path, file_length)) = self.folder.traced_file(&target) else { return Ok(()) };
        let write = Write::of(stop)?;
        let Description { position, flags } = stop.description(write.descriptor)?;
        let bytes = stop.read_all(&write.buffers)?;
        let has_invalid_offset = write.offset.is_some_and(|offset| offset.cast_signed() < 0);
        if flags & libc::O_ACCMODE == libc::O_RDONLY || has_invalid_offset || bytes.is_empty() {
            return Ok(());
        }

        let appends = flags & libc::O_APPEND != 0 || write.flags & libc::RWF_APPEND != 0;
        let offset = if appends { file_length } else { write.offset.unwrap_or(position) };
        let length = bytes.len();
        let short_count = self.record(FileCall::Write { path: path.clone(), offset, bytes })?;
        let is_synchronous =
            flags & libc::O_DSYNC != 0 || write.flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
        let synced = match is_synchronous {
            true => {
                let length = short_count.unwrap_or(length) as u64;
                self.record(FileCall::SyncRange { path, offset, length }).map(drop)
            }
            false => Ok(()),
        };

        match short_count {
            Some(count) => self.write_part(stop, &write, count)?,
            None if synced.is_ok() => self.tracees.run_recorded(stop)?,
            None => _ = self.tracees.run(stop)?,
        }
        // After a failed sync the bytes are in the page cache, and the call returns the error.
        synced
    }

    /// Runs a write with only its first `count` bytes.
    fn write_part(&mut self, stop: &Stop, write: &Write, count: usize) -> Served {
        let Some(array) = write.array else {
            self.tracees.run_changed(stop, stop.with_argument(2, count as u64))?;
            return Ok(());
        };
        let words = |buffers: &[RemoteIoVec]| -> Vec<u64> {
            buffers.iter().flat_map(|buffer| [buffer.base as u64, buffer.len as u64]).collect()
        };
        let mut shortened = write.buffers.clone();
        let mut left = count;
        for buffer in &mut shortened {
            buffer.len = buffer.len.min(left);
            left -= buffer.len;
        }
        stop.write_words(array, &words(&shortened))?;
        self.tracees.run(stop)?;
        Ok(stop.write_words(array, &words(&write.buffers))?)
    }

    pub(super) fn truncate(&mut self, stop: &Stop, target: Option<PathBuf>, length: u64) -> Served {
        if let Some((path, _)) = target.and_then(|target| self.folder.traced_file(&target))
            && self.tracees.run(stop)? == 0
        {
            self.record(FileCall::SetLength { path, length })?;
        }
        Ok(())
    }

    /// The real file only gets the length, so that the reserved space takes no memory.
    pub(super) fn allocate(
        &mut self,
        stop: &Stop,
        descriptor: u64,
        mode: c_int,
        range: (u64, u64),
    ) -> Served {
        let Some(target) = stop.target(descriptor) else { return Ok(()) };
        let Some((path, file_length)) = self.folder.traced_file(&target) else { return Ok(()) };
        let (offset, length) = range;
        if offset.cast_signed() < 0 || length.cast_signed() <= 0 {
            return Ok(());
        }
        if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 {
            return self.refuse("`fallocate` with a mode that changes data", Errno::EOPNOTSUPP);
        }
        self.record(FileCall::Reserve { path: path.clone(), offset, length })?;
        if mode == 0 && file_length < offset + length {
            self.record(FileCall::SetLength { path, length: offset + length })?;
            File::options().write(true).open(target)?.set_len(offset + length)?;
        }
        Ok(stop.skip(0)?)
    }

    /// Notes a writable shared map. Stores to it make no call, so its pages are compared instead.
    pub(super) fn map(&mut self, stop: &Stop, descriptor: u64) {
        if let Some((path, _)) = stop.target(descriptor).and_then(|it| self.folder.traced_file(&it))
        {
            self.folder.add_map(path);
        }
    }
}
