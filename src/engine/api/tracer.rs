//! The engine's side of a program whose file calls are traced.
//!
//! ```text
//!   a protocol ──Step──▶ Tracer (in `cli`) ──FileCall──▶ DiskHandle ──▶ a count or an error
//! ```
//!
//! The program works in a real folder, so reads, locks and threads need no emulation. Only its changes
//! come here, and the simulated disk decides their results.

use super::disk_handle::DiskHandle;
use crate::engine::storage::{
    disk::{FileTree, OpenFile},
    session::{Call, CallError, Reply},
};

/// A change that a program makes in its folder, or a sync. Paths are relative to that folder.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum FileCall {
    Create(String),
    MakeDirectory(String),
    Rename {
        from: String,
        to: String,
    },
    Remove(String),
    Write {
        path: String,
        offset: u64,
        bytes: Vec<u8>,
    },
    /// A page that has changed in a writable map.
    Store {
        path: String,
        offset: u64,
        bytes: Vec<u8>,
    },
    SetLength {
        path: String,
        length: u64,
    },
    Reserve {
        path: String,
        offset: u64,
        length: u64,
    },
    Sync(String),
    SyncRange {
        path: String,
        offset: u64,
        length: u64,
    },
    SyncDirectory(String),
    SyncAll,
}

/// For a write that is short, the number of bytes that it has written.
pub(crate) type CallResult = Result<Option<usize>, CallError>;

/// What a tracer does next with its program.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Step<'a> {
    /// Starts a process in a folder with these files, and waits for its first line.
    Boot(&'a FileTree),
    /// Sends a line, and waits for the answer.
    Request(&'a str),
    /// Waits until no thread has work.
    Settle,
    /// Closes the program's input, and waits until it exits.
    Exit,
    /// Kills the process, if there is one, and compares its folder with its traced calls.
    Kill,
}

/// The reason that a step has no result. Further lines may follow the first of each text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Interruption {
    /// The process has ended. The text completes "the program …".
    Ended(String),
    /// The process was killed because it did not answer. The text completes "the program …".
    Hung(String),
    /// No run can use the program. The text completes "the program …".
    Misbehaved(String),
    /// The simulated disk cannot repeat what the program has done. The text is a sentence.
    Unmodelled(String),
}

/// Runs the processes of one run, one after another, in the same folder. Dropping it ends them.
pub(crate) trait Tracer {
    /// Returns what the program has written to its standard output during the step.
    fn perform(
        &mut self,
        step: Step<'_>,
        disk: &mut dyn FnMut(FileCall) -> CallResult,
    ) -> Result<String, Interruption>;

    /// Names the latest call of the current process that was refused because it is not modelled.
    fn refused_call(&self) -> Option<&'static str>;
}

impl FileCall {
    /// Returns the number of bytes that it writes.
    pub(crate) fn data_bytes(&self) -> usize {
        match self {
            Self::Write { bytes, .. } | Self::Store { bytes, .. } => bytes.len(),
            _ => 0,
        }
    }

    /// Repeats the call on a simulated disk.
    pub(crate) fn perform(&self, disk: &DiskHandle) -> CallResult {
        let call = match *self {
            Self::Create(ref path) => Call::Open(path),
            Self::MakeDirectory(ref path) => Call::MakeDirectory(path),
            Self::Rename { ref from, ref to } => Call::Rename(from, to),
            Self::Remove(ref path) => Call::Remove(path),
            Self::Write { ref path, offset, ref bytes } => {
                Call::Write { file: open(disk, path)?, offset, bytes }
            }
            Self::Store { ref path, offset, ref bytes } => {
                Call::Store { file: open(disk, path)?, offset, bytes }
            }
            Self::SetLength { ref path, length } => Call::SetLength(open(disk, path)?, length),
            Self::Reserve { ref path, offset, length } => {
                Call::Reserve { file: open(disk, path)?, offset, length }
            }
            Self::Sync(ref path) => Call::Sync(Some(open(disk, path)?)),
            Self::SyncRange { ref path, offset, length } => {
                Call::SyncRange { file: open(disk, path)?, offset, length }
            }
            Self::SyncDirectory(ref path) => Call::SyncDirectory(path),
            Self::SyncAll => {
                sync_files(disk)?;
                Call::Sync(None)
            }
        };
        Ok(match disk.perform(call)? {
            Reply::Number(count) => Some(count as usize),
            _ => None,
        })
    }
}

fn open(disk: &DiskHandle, path: &str) -> Result<OpenFile, CallError> {
    let Reply::File(file) = disk.perform(Call::Open(path))? else {
        unreachable!("opening returns a file");
    };
    Ok(file)
}

fn sync_files(disk: &DiskHandle) -> Result<(), CallError> {
    let Reply::Paths(paths) = disk.perform(Call::List)? else {
        unreachable!("listing returns paths");
    };
    paths.iter().try_for_each(|path| disk.perform(Call::Sync(Some(open(disk, path)?))).map(drop))
}
