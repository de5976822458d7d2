//! Handles to a node's disk, for storage code that keeps its files open and calls them synchronously.
//!
//! ```text
//!   ctx.disk() ──▶ DiskHandle ──open──▶ FileHandle ──▶ the engine's backend, `'static + Send + Sync`
//! ```
//!
//! A call takes effect for the node at once, and returns its result. It is also an effect of the
//! running handler, in order with the others: the node can crash between any two calls, and a reply
//! waits for the syncs before it. These are the same files as those of [`Ctx::write_file`].
//!
//! A handle works only while a handler of its node runs, on that thread, and until the node crashes.
//! Otherwise its calls return an error, so no destructor writes after a crash.
//!
//! Limits: reads come from the page cache, and take no time. Under the file system `Simple`, the disk
//! has one directory, and a `/` is a part of a file's name.
//!
//! [`Ctx::write_file`]: super::context::Ctx::write_file

use crate::{
    base::ids::NodeId,
    engine::storage::{
        calls::SyncScope,
        disk::{Disk, OpenFile, Preview},
        session::{self, Call, CallError, Faults, Owner, Reply},
        tape,
    },
};
use serde::{Serialize, Serializer};
use std::{
    fmt,
    io::{self, ErrorKind, SeekFrom},
    sync::atomic::{AtomicU64, Ordering},
};

/// A node's disk, from [`Ctx::disk`](super::context::Ctx::disk).
///
/// Creating, linking, renaming and removing a file are durable only after [`DiskHandle::sync_dir`].
#[derive(Clone)]
pub struct DiskHandle {
    pub(super) owner: Owner,
}

/// An open file. It follows its file through a rename, and still works after a removal. A removed file
/// is freed with its last handle.
///
/// A write or a change of length is durable only after [`FileHandle::sync`]. `Write::flush` does not
/// sync. A clone has a position of its own.
pub struct FileHandle {
    owner: Owner,
    file: OpenFile,
    position: u64,
    /// Lets the model checker notice a handle that the copies of a node share.
    last_use: AtomicU64,
    /// Whether the disk counts this handle. One in a copy of a node stands for its original instead.
    is_counted: bool,
}

impl DiskHandle {
    /// Opens a file for reading and writing, and creates it and its directories if they do not exist.
    pub fn open(&self, path: &str) -> io::Result<FileHandle> {
        let Reply::File(file) = self.call(Call::Open(path))? else {
            unreachable!("opening returns a file");
        };
        Ok(FileHandle::new(self.owner, file, 0))
    }

    /// Returns whether a file or a directory exists.
    pub fn exists(&self, path: &str) -> io::Result<bool> {
        Ok(self.call(Call::Exists(path))? == Reply::Number(1))
    }

    /// Atomically renames a file or a directory, replacing any file of the new name.
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(Call::Rename(from, to)).map(drop)
    }

    /// Gives a file a further name, which must be new.
    pub fn hard_link(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(Call::Link(from, to)).map(drop)
    }

    /// Removes a file, or an empty directory.
    pub fn remove(&self, path: &str) -> io::Result<()> {
        self.call(Call::Remove(path)).map(drop)
    }

    /// Returns the paths of all files, sorted. A number after the last dot sorts by its value.
    pub fn list(&self) -> io::Result<Vec<String>> {
        let Reply::Paths(paths) = self.call(Call::List)? else {
            unreachable!("listing returns paths");
        };
        Ok(paths)
    }

    /// Makes all earlier creations, renames and removals durable, in every directory.
    pub fn sync_dir(&self) -> io::Result<()> {
        self.call(Call::SyncNames).map(drop)
    }

    /// Syncs one directory, as `fsync` does; `"."` is the root. Under the file system `Posix`, that
    /// makes only the changes to its own entries durable. The others treat it like [`Self::sync_dir`].
    pub fn sync_dir_at(&self, path: &str) -> io::Result<()> {
        self.call(Call::SyncDirectory(path)).map(drop)
    }

    /// Calls `work` with a disk that belongs to no run. It must not unwind.
    pub(crate) fn with_empty_disk<T>(work: impl FnOnce(&Self) -> T) -> T {
        assert!(!session::is_active(), "no handler is running");
        let owner = Owner { node: NodeId(0), incarnation: u16::MAX };
        session::begin(owner, Disk::default(), Preview::new(), Faults::default(), false);
        let result = work(&Self { owner });
        session::end();
        result
    }

    /// Performs any call, also one that only a traced program makes.
    pub(crate) fn perform(&self, call: Call<'_>) -> Result<Reply, CallError> {
        tape::call(self.owner, call, &mut 0)
    }

    fn call(&self, call: Call<'_>) -> io::Result<Reply> {
        Ok(self.perform(call)?)
    }
}

impl FileHandle {
    fn new(owner: Owner, file: OpenFile, position: u64) -> Self {
        let is_counted = !tape::is_replaying() && session::open_handle(owner, file.id);
        Self { owner, file, position, last_use: AtomicU64::new(0), is_counted }
    }

    /// Reads at an offset, and returns the number of bytes. It is smaller than the buffer only at the
    /// end of the file.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let call = Call::Read { file: self.file, offset, length: buffer.len() };
        let Reply::Data(data) = self.call(call)? else { unreachable!("reading returns bytes") };
        buffer[..data.0.len()].copy_from_slice(&data.0);
        Ok(data.0.len())
    }

    /// Fills the buffer, or fails with `UnexpectedEof`.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if self.read_at(buffer, offset)? < buffer.len() {
            let message = format!("{} ends before the bytes that were read", self.file.name);
            return Err(io::Error::new(ErrorKind::UnexpectedEof, message));
        }
        Ok(())
    }

    /// Writes all bytes at an offset, or fails. A gap before them reads as zeros. On a full disk, a
    /// write that needs space fails with `StorageFull`. Under the file systems `Ext4` and `Posix`, it
    /// may have written its first part.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        match self.write_some(bytes, offset)? == bytes.len() {
            true => Ok(()),
            false => Err(CallError::Full.into()),
        }
    }

    /// Writes the bytes that fit on the disk, and returns their number.
    fn write_some(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        match self.call(Call::Write { file: self.file, offset, bytes })? {
            Reply::Number(count) => Ok(count as usize),
            _ => Ok(bytes.len()),
        }
    }

    /// Truncates the file, or extends it with zeros.
    pub fn set_len(&self, length: u64) -> io::Result<()> {
        self.call(Call::SetLength(self.file, length)).map(drop)
    }

    /// Returns the file's length in bytes.
    pub fn len(&self) -> io::Result<u64> {
        let Reply::Number(length) = self.call(Call::Length(self.file))? else {
            unreachable!("a length is a number");
        };
        Ok(length)
    }

    /// Returns whether the file's length is zero.
    pub fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Makes the file's content and length durable, as `fdatasync` does. Only the file system `Ext4`
    /// also saves its creation.
    ///
    /// As on Linux, a sync that fails marks its pages clean. A retry then succeeds without writing them.
    pub fn sync(&self) -> io::Result<()> {
        self.call(Call::Sync(self.file, SyncScope::Data)).map(drop)
    }

    /// Like [`Self::sync`], but as `fsync`: under `Ext4` it also saves the file's links and renames.
    pub fn sync_all(&self) -> io::Result<()> {
        self.call(Call::Sync(self.file, SyncScope::Inode)).map(drop)
    }

    /// Returns a number that is equal for the handles of one file.
    pub(crate) fn number(&self) -> u64 {
        self.file.id.as_u64()
    }

    fn call(&self, call: Call<'_>) -> io::Result<Reply> {
        let mut last_use = self.last_use.load(Ordering::Relaxed);
        let result = tape::call(self.owner, call, &mut last_use);
        self.last_use.store(last_use, Ordering::Relaxed);
        Ok(result?)
    }
}

impl io::Read for FileHandle {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl io::Write for FileHandle {
    /// Under the file systems `Ext4` and `Posix`, a full disk can make the count short.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.write_some(bytes, self.position)?;
        self.position += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl io::Seek for FileHandle {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let position = match target {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(offset) => self.len()?.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        let before_start = || io::Error::new(ErrorKind::InvalidInput, "a seek before the start");
        self.position = position.ok_or_else(before_start)?;
        Ok(self.position)
    }
}

impl Clone for FileHandle {
    fn clone(&self) -> Self {
        Self::new(self.owner, self.file, self.position)
    }
}

impl Drop for FileHandle {
    fn drop(&mut self) {
        if self.is_counted {
            session::close_handle(self.owner, self.file.id);
        }
    }
}

impl fmt::Debug for DiskHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DiskHandle")
    }
}

impl fmt::Debug for FileHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.name)
    }
}

/// Omits the boot, because the model checker merges the states of different boots.
impl Serialize for DiskHandle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit()
    }
}

impl Serialize for FileHandle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.number(), self.position).serialize(serializer)
    }
}
