//! The calls that one handler makes through its disk handles.
//!
//! ```text
//!   handler starts ──▶ the node's disk moves here ──call──▶ a preview · a result · an effect for later
//!   handler ends   ──▶ the preview is undone, and the disk moves back
//! ```
//!
//! A storage engine keeps its handle and calls it without a `Ctx`, so the session is thread-local. A
//! handle only names a node and its boot. It therefore dies with a crash, fails on another thread and
//! between handlers, and in a copy of a world refers to that copy's disk.

mod cache;
pub(crate) mod paths;
mod space;

use super::{
    calls::{CalledSync, FileSync, HandleEffect, SyncScope},
    device::FileEffect,
    disk::{Bytes, Disk, FileId, FileName, FileTree, OpenFile, Preview},
    file_system::PAGE_BYTES,
};
use crate::base::{ids::NodeId, model_version::Correction};
use std::{
    cell::{Cell, RefCell},
    io,
    ops::Range,
};

/// The limit on the bytes in a node's files, without their holes. A run needs about four times as much
/// memory.
pub(crate) const DISK_BYTES_MAX: u64 = 256 << 20;
/// The limit on the length of a file. Offsets have 32 bits, also when they are rounded up to a unit.
pub(crate) const FILE_BYTES_MAX: u64 = 3 << 30;
const PATH_BYTES_MAX: usize = 1024;

std::thread_local! {
    static SESSION: RefCell<Option<Session>> = const { RefCell::new(None) };
    static SESSIONS_BEGUN: Cell<u64> = const { Cell::new(0) };
}

/// One boot of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u16,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Call<'a> {
    Open(&'a str),
    Exists(&'a str),
    Rename(&'a str, &'a str),
    Remove(&'a str),
    List,
    Link(&'a str, &'a str),
    Sync(OpenFile, SyncScope),
    /// Of all directories.
    SyncNames,
    /// Of all files and directories.
    SyncAll,
    Read {
        file: OpenFile,
        offset: u64,
        length: usize,
    },
    Write {
        file: OpenFile,
        offset: u64,
        bytes: &'a [u8],
    },
    Length(OpenFile),
    SetLength(OpenFile, u64),
    SyncDirectory(&'a str),
    MakeDirectory(&'a str),
    /// Of the pages that a range of bytes touches.
    SyncRange {
        file: OpenFile,
        offset: u64,
        length: u64,
        scope: SyncScope,
    },
    Reserve {
        file: OpenFile,
        offset: u64,
        length: u64,
    },
    DropCache {
        file: OpenFile,
        offset: u64,
        length: u64,
    },
    /// A write through a map.
    Store {
        file: OpenFile,
        offset: u64,
        bytes: &'a [u8],
        /// Whether no crash falls between the previous store and this one.
        is_further: bool,
    },
}

/// The result of a call that succeeds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) enum Reply {
    Done,
    File(OpenFile),
    Number(u64),
    Data(Bytes),
    Paths(Vec<String>),
    /// Each with its offset.
    Pages(Vec<(u32, Bytes)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
pub(crate) enum CallError {
    #[error("the sync failed (a simulated I/O error)")]
    FailedSync,
    #[error("the simulated disk is full")]
    Full,
    #[error("the file does not exist")]
    NotFound,
    #[error("a path needs 1 to {PATH_BYTES_MAX} bytes, and has no `..` and no control character")]
    InvalidPath,
    #[error(
        "the files of a simulated disk hold at most {} MiB, and none is longer than {} GiB",
        DISK_BYTES_MAX >> 20,
        FILE_BYTES_MAX >> 30
    )]
    TooLarge,
    #[error("a disk handle works only inside a handler of its node, and on that handler's thread")]
    OutsideHandler,
    #[error("this disk handle belongs to another node, or to a process that has crashed")]
    Dead,
    #[error("the replay of a `Replayable` has made another call than the original")]
    Diverged,
    #[error("it drops a file's cache in the request in which a sync of that file has failed")]
    DroppedTooEarly,
    #[error("the path is that of a directory")]
    IsDirectory,
    #[error("a file is in the place of a directory")]
    NotDirectory,
    #[error("the directory is not empty")]
    NotEmpty,
    #[error("a directory cannot move into itself")]
    IntoItself,
    #[error("a file of that name exists")]
    Exists,
}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> Self {
        let kind = match error {
            CallError::Full => io::ErrorKind::StorageFull,
            CallError::NotFound => io::ErrorKind::NotFound,
            CallError::InvalidPath | CallError::IntoItself => io::ErrorKind::InvalidInput,
            CallError::Exists => io::ErrorKind::AlreadyExists,
            CallError::IsDirectory => io::ErrorKind::IsADirectory,
            CallError::NotDirectory => io::ErrorKind::NotADirectory,
            CallError::NotEmpty => io::ErrorKind::DirectoryNotEmpty,
            CallError::TooLarge => io::ErrorKind::FileTooLarge,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

/// The disk's faults, as they were when the handler began.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    /// The number of syncs that succeed before one fails, if one is to fail.
    pub(crate) syncs_before_failure: Option<u32>,
    pub(crate) is_full: bool,
    /// A draw that decides how many of its new blocks a write gets from a full disk.
    pub(crate) free_blocks: u32,
}

/// What has gone wrong during a handler.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the calls")]
pub(crate) struct Incidents {
    pub(crate) has_failed_sync: bool,
    pub(crate) has_lacked_space: bool,
    pub(crate) exceeds_limit: bool,
    /// Whether a handle was used that an earlier handler had used, and that was not cloned since.
    pub(crate) has_reused_handle: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Session {
    owner: Owner,
    /// Differs between any two sessions of a thread, and is never 0.
    number: u64,
    pub(crate) disk: Disk,
    preview: Preview,
    cache: cache::CacheChanges,
    pub(crate) faults: Faults,
    pub(crate) incidents: Incidents,
    /// The effects that `Ctx` has not yet taken.
    pub(crate) effects: Vec<HandleEffect>,
    /// The fault rules whose bit rot a read has met.
    pub(crate) exposed_rules: Vec<u16>,
    /// What the handler has read, with adjacent reads joined; `None` unless the run is recorded.
    pub(crate) reads: Option<Vec<(FileName, Range<u32>)>>,
}

/// Begins a handler's session on this thread.
pub(crate) fn begin(owner: Owner, disk: Disk, preview: Preview, faults: Faults, is_recorded: bool) {
    let number = SESSIONS_BEGUN.get() + 1;
    SESSIONS_BEGUN.set(number);
    SESSION.set(Some(Session {
        owner,
        number,
        disk,
        preview,
        cache: cache::CacheChanges::default(),
        faults,
        incidents: Incidents::default(),
        effects: Vec::new(),
        exposed_rules: Vec::new(),
        reads: is_recorded.then(Vec::new),
    }));
}

/// Ends this thread's session, if it has one. Its disk is then as it was at the beginning.
pub(crate) fn end() -> Option<Session> {
    let mut session = SESSION.take()?;
    std::mem::replace(&mut session.preview, Preview::new()).roll_back(&mut session.disk);
    Some(session)
}

/// Calls `visit` with this thread's session, if it has one.
pub(crate) fn with_current<T>(visit: impl FnOnce(&mut Session) -> T) -> Option<T> {
    SESSION.try_with(|session| session.borrow_mut().as_mut().map(visit)).ok().flatten()
}

pub(crate) fn is_active() -> bool {
    with_current(|_| ()).is_some()
}

/// Counts a new handle of a file. Returns `false` outside the handlers of its owner.
pub(crate) fn open_handle(owner: Owner, file: FileId) -> bool {
    let count =
        |session: &mut Session| (session.owner == owner).then(|| session.disk.open_handle(file));
    with_current(count).flatten().is_some()
}

/// Forgets a handle that was counted. Outside the handlers of its owner, the disk may belong to a copy
/// of the world, so the file stays open until the next crash.
pub(crate) fn close_handle(owner: Owner, file: FileId) {
    with_current(|session| {
        if session.owner == owner {
            session.disk.close_handle(file);
        }
    });
}

/// Performs a call. `last_use` is the number of the last session that has used its handle, or 0.
pub(super) fn call(owner: Owner, call: Call<'_>, last_use: &mut u64) -> Result<Reply, CallError> {
    let result = with_current(|session| {
        if session.owner != owner {
            return Err(CallError::Dead);
        }
        session.incidents.has_reused_handle |= ![0, session.number].contains(last_use);
        *last_use = session.number;
        session.perform(call)
    });
    match result.unwrap_or(Err(CallError::OutsideHandler)) {
        // A second destructor that panics on this error would abort the process.
        Err(CallError::Dead | CallError::OutsideHandler)
            if std::thread::panicking()
                && matches!(
                    call,
                    Call::Write { .. } | Call::SetLength(..) | Call::Sync(..) | Call::SyncNames
                ) =>
        {
            Ok(Reply::Done)
        }
        result => result,
    }
}

impl Session {
    /// Makes a change visible that `Ctx` performs by itself.
    pub(crate) fn show(&mut self, effect: &FileEffect) {
        self.note_cached_change(effect);
        self.preview.apply(&mut self.disk, effect);
    }

    fn change(&mut self, effect: FileEffect) -> Reply {
        self.show(&effect);
        self.effects.push(HandleEffect::Change(effect));
        Reply::Done
    }

    /// Returns all files and directories. The bit rot in any of them counts as met.
    pub(crate) fn copy_tree(&mut self) -> FileTree {
        for name in self.disk.names().collect::<Vec<_>>() {
            let id = self.disk.find(name).expect("the name was just listed");
            self.exposed_rules.extend(self.disk.expose_bit_flips(id, 0..u32::MAX));
        }
        self.disk.tree()
    }

    fn perform(&mut self, call: Call<'_>) -> Result<Reply, CallError> {
        match call {
            Call::Open(path) => self.open(path),
            Call::MakeDirectory(path) => self.make_directory(path),
            Call::Exists(path) => self.exists(path),
            Call::Rename(from, to) => self.rename(from, to),
            Call::Remove(path) => self.remove(path),
            Call::List => Ok(Reply::Paths(self.disk.names().map(|it| it.to_string()).collect())),
            Call::Link(from, to) => self.link(from, to),
            Call::SyncNames => self.sync(CalledSync::Names),
            Call::SyncAll => self.sync_all(),
            Call::Sync(file, scope) => self.sync_file(file, None, scope),
            Call::SyncDirectory(path) => self.sync(self.directory_sync(path)?),
            Call::SyncRange { file, offset, length, scope } => {
                let within = |offset: u64| offset.min(FILE_BYTES_MAX) as u32;
                let start = within(offset) / PAGE_BYTES * PAGE_BYTES;
                let end = within(offset.saturating_add(length)).next_multiple_of(PAGE_BYTES);
                self.sync_file(file, Some(start..end), scope)
            }
            Call::Read { file, offset, length } => self.read(file, offset, length),
            Call::Write { bytes: [], .. } | Call::Store { bytes: [], .. } => Ok(Reply::Done),
            Call::Write { file, offset, bytes } => self.write(file, offset, bytes),
            Call::Store { file, offset, bytes, is_further } => {
                self.store(file, offset, bytes, is_further)
            }
            Call::Length(file) => Ok(Reply::Number(self.current(file)?.1.into())),
            Call::SetLength(file, length) => self.set_length(file, length),
            Call::Reserve { file, offset, length } => self.reserve(file, offset, length),
            Call::DropCache { file, offset, length } => self.drop_cache(file, offset, length),
        }
    }

    /// Returns an open file with its present name, and its length.
    fn current(&self, file: OpenFile) -> Result<(OpenFile, u32), CallError> {
        let length = self.disk.open_length(file.id).ok_or(CallError::Dead)?;
        if self.disk.find(file.name) == Some(file.id) {
            return Ok((file, length));
        }
        Ok((OpenFile { name: self.disk.name_of(file.id).unwrap_or(file.name), ..file }, length))
    }

    fn read(&mut self, file: OpenFile, offset: u64, length: usize) -> Result<Reply, CallError> {
        let (file, file_length) = self.current(file)?;
        let within = |offset: u64| offset.min(file_length.into()) as u32;
        let range = within(offset)..within(offset.saturating_add(length as u64));
        self.note_read(file, range.clone());
        Ok(Reply::Data(Bytes(self.disk.read(file.id, range))))
    }

    fn note_read(&mut self, file: OpenFile, range: Range<u32>) {
        self.exposed_rules.extend(self.disk.expose_bit_flips(file.id, range.clone()));
        if let Some(reads) = self.reads.as_mut() {
            match reads.last_mut() {
                Some((name, last))
                    if *name == file.name && (last.start..=last.end).contains(&range.start) =>
                {
                    last.end = last.end.max(range.end);
                }
                _ => reads.push((file.name, range)),
            }
        }
    }

    fn sync_file(
        &mut self,
        file: OpenFile,
        pages: Option<Range<u32>>,
        scope: SyncScope,
    ) -> Result<Reply, CallError> {
        let (file, _) = self.current(file)?;
        self.sync(CalledSync::File(FileSync { file, pages, scope }))
    }

    fn sync_all(&mut self) -> Result<Reply, CallError> {
        if self.disk.rules.version.has(Correction::SingleSyncOfAll) {
            return self.sync(CalledSync::All);
        }
        for name in self.disk.names().collect::<Vec<_>>() {
            let id = self.disk.find(name).expect("the name was just listed");
            self.sync_file(OpenFile { id, name }, None, SyncScope::Data)?;
        }
        self.sync(CalledSync::Names)
    }

    fn sync(&mut self, target: CalledSync) -> Result<Reply, CallError> {
        let countdown = self.faults.syncs_before_failure;
        let fails = countdown == Some(0);
        self.faults.syncs_before_failure = countdown.and_then(|syncs| syncs.checked_sub(1));
        self.preview.sync(&mut self.disk, &target, fails);
        if fails {
            self.note_failed_sync(&target);
        }
        self.effects.push(HandleEffect::Sync { target, fails });
        if fails { Err(CallError::FailedSync) } else { Ok(Reply::Done) }
    }
}
