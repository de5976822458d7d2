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

use super::{
    calls::HandleEffect,
    device::FileEffect,
    disk::{Bytes, Disk, FileName, OpenFile, Preview},
};
use crate::base::ids::NodeId;
use std::{
    cell::{Cell, RefCell},
    io,
    ops::Range,
};

/// The limit on the total length of a node's files. A run needs about four times as much memory.
pub const DISK_BYTES_MAX: u64 = 256 << 20;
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
    /// Of the directory for `None`.
    Sync(Option<OpenFile>),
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
}

/// The result of a call that succeeds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) enum Reply {
    Done,
    File(OpenFile),
    Number(u64),
    Data(Bytes),
    Paths(Vec<String>),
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
    #[error("the files of a simulated disk hold at most {} MiB", DISK_BYTES_MAX >> 20)]
    TooLarge,
    #[error("a disk handle works only inside a handler of its node, and on that handler's thread")]
    OutsideHandler,
    #[error("this disk handle belongs to another node, or to a process that has crashed")]
    Dead,
    #[error("the replay of a `Replayable` has made another call than the original")]
    Diverged,
}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> Self {
        let kind = match error {
            CallError::Full => io::ErrorKind::StorageFull,
            CallError::NotFound => io::ErrorKind::NotFound,
            CallError::InvalidPath => io::ErrorKind::InvalidInput,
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
                && matches!(call, Call::Write { .. } | Call::SetLength(..) | Call::Sync(_)) =>
        {
            Ok(Reply::Done)
        }
        result => result,
    }
}

impl Session {
    /// Makes a change visible that `Ctx` performs by itself.
    pub(crate) fn show(&mut self, effect: &FileEffect) {
        self.preview.apply(&mut self.disk, effect);
    }

    fn change(&mut self, effect: FileEffect) -> Reply {
        self.show(&effect);
        self.effects.push(HandleEffect::Change(effect));
        Reply::Done
    }

    fn perform(&mut self, call: Call<'_>) -> Result<Reply, CallError> {
        match call {
            Call::Open(path) => {
                let name = self.name(path)?;
                if self.disk.find(name).is_none() {
                    self.change(FileEffect::Create(name));
                }
                let id = self.disk.find(name).expect("the file was just created");
                Ok(Reply::File(OpenFile { id, name }))
            }
            Call::Exists(path) => {
                Ok(Reply::Number(self.disk.find(self.name(path)?).is_some().into()))
            }
            Call::Rename(from, to) => {
                let effect = FileEffect::Rename(self.existing_name(from)?, self.name(to)?);
                Ok(self.change(effect))
            }
            Call::Remove(path) => Ok(self.change(FileEffect::Remove(self.existing_name(path)?))),
            Call::List => Ok(Reply::Paths(self.disk.names().map(|it| it.to_string()).collect())),
            Call::Sync(None) => self.sync(None),
            Call::Sync(Some(file)) => self.sync(Some(self.current(file)?.0)),
            Call::Read { file, offset, length } => self.read(file, offset, length),
            Call::Write { bytes: [], .. } => Ok(Reply::Done),
            Call::Write { file, offset, bytes } => {
                let (file, _) = self.reserve(file, offset.saturating_add(bytes.len() as u64))?;
                Ok(self.change(FileEffect::WriteOpen(file, offset as u32, Bytes(bytes.into()))))
            }
            Call::Length(file) => Ok(Reply::Number(self.current(file)?.1.into())),
            Call::SetLength(file, length) => match self.reserve(file, length)? {
                (_, old_length) if u64::from(old_length) == length => Ok(Reply::Done),
                (file, _) => Ok(self.change(FileEffect::SetLength(file, length as u32))),
            },
        }
    }

    /// Returns the name for a path, in which `./a//b` and `/a/b` mean `a/b`.
    fn name(&self, path: &str) -> Result<FileName, CallError> {
        let parts: Vec<&str> = path.split('/').filter(|part| !["", "."].contains(part)).collect();
        let is_valid = !parts.is_empty()
            && path.len() <= PATH_BYTES_MAX
            && !parts.contains(&"..")
            && !path.contains(char::is_control);
        if !is_valid {
            return Err(CallError::InvalidPath);
        }
        let path = parts.join("/");
        // `FileName::only("log.3")` prints like `FileName::numbered("log", 3)`.
        let unnumbered = self.disk.names().find(|it| it.number().is_none() && it.word() == path);
        Ok(unnumbered.unwrap_or_else(|| FileName::of_path(&path)))
    }

    fn existing_name(&self, path: &str) -> Result<FileName, CallError> {
        let name = self.name(path)?;
        self.disk.find(name).map(|_| name).ok_or(CallError::NotFound)
    }

    /// Returns an open file with its present name, and its length.
    fn current(&self, file: OpenFile) -> Result<(OpenFile, u32), CallError> {
        let length = self.disk.open_length(file.id).ok_or(CallError::Dead)?;
        Ok((OpenFile { name: self.disk.name_of(file.id).unwrap_or(file.name), ..file }, length))
    }

    /// Like `current`, but fails if the file cannot have this length.
    fn reserve(&mut self, file: OpenFile, length: u64) -> Result<(OpenFile, u32), CallError> {
        let (file, old_length) = self.current(file)?;
        let growth = length.saturating_sub(old_length.into());
        if growth > 0 && self.disk.total_bytes().saturating_add(growth) > DISK_BYTES_MAX {
            self.incidents.exceeds_limit = true;
            return Err(CallError::TooLarge);
        }
        if growth > 0 && self.faults.is_full {
            self.incidents.has_lacked_space = true;
            self.effects.push(HandleEffect::NoSpace(file.name));
            return Err(CallError::Full);
        }
        Ok((file, old_length))
    }

    fn read(&mut self, file: OpenFile, offset: u64, length: usize) -> Result<Reply, CallError> {
        let (file, file_length) = self.current(file)?;
        let within = |offset: u64| offset.min(file_length.into()) as u32;
        let range = within(offset)..within(offset.saturating_add(length as u64));
        self.exposed_rules.extend(self.disk.expose_bit_flips(file.id, range.clone()));
        if let Some(reads) = self.reads.as_mut().filter(|_| !range.is_empty()) {
            match reads.last_mut() {
                Some((name, last))
                    if *name == file.name && (last.start..=last.end).contains(&range.start) =>
                {
                    last.end = last.end.max(range.end);
                }
                _ => reads.push((file.name, range.clone())),
            }
        }
        Ok(Reply::Data(Bytes(self.disk.read(file.id, range).into())))
    }

    fn sync(&mut self, file: Option<OpenFile>) -> Result<Reply, CallError> {
        let countdown = self.faults.syncs_before_failure;
        let fails = countdown == Some(0);
        self.faults.syncs_before_failure = countdown.and_then(|syncs| syncs.checked_sub(1));
        self.preview.sync(&mut self.disk, file.map(|file| file.id), fails);
        self.effects.push(HandleEffect::Sync { file, fails });
        self.incidents.has_failed_sync |= fails;
        if fails { Err(CallError::FailedSync) } else { Ok(Reply::Done) }
    }
}
