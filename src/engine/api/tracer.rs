//! The engine's side of a program whose file calls are traced.
//!
//! ```text
//!   a protocol ──Step──▶ Tracer (in `cli`) ──FileCall──▶ DiskHandle ──▶ a count or an error
//! ```
//!
//! The program runs on the simulated kernel, in a real folder. Only its changes of that folder come here,
//! and the simulated disk decides their results.

use super::{
    disk_handle::DiskHandle,
    host_tracer::{HostReport, HostStep},
    prepared_folder::PreparedFolder,
    private_files::PrivateFiles,
    remarks::Remarks,
};
use crate::{
    base::time::Duration,
    engine::storage::{
        calls::SyncScope,
        disk::{Bytes, FileTree, OpenFile},
        session::{Call, CallError, Reply},
    },
};
use std::{fmt, sync::Arc};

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
    /// Gives a file a further name.
    Link {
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
        /// Whether no crash falls between the previous store and this one.
        is_further: bool,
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
    /// Removes the clean pages within a range from the cache.
    DropCache {
        path: String,
        offset: u64,
        length: u64,
    },
    Sync(String, SyncScope),
    SyncRange {
        path: String,
        offset: u64,
        length: u64,
        scope: SyncScope,
    },
    SyncDirectory(String),
    SyncAll,
}

/// How a file call has succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallOutcome {
    Done,
    /// A write has written only this many bytes.
    Short(usize),
    /// The pages at these offsets have left the cache, and now have these bytes.
    Reread(Vec<(u32, Bytes)>),
}

pub(crate) type CallResult = Result<CallOutcome, CallError>;

/// What decides the order of a boot's threads, and its clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KernelModel {
    /// With the draw that decides its switches and stalls.
    Seeded(u64),
    /// The same, without `Correction::MeasuredKernel`.
    Version7(u64),
    /// One order, no stalls, and a time of day that counts its readings.
    Version6,
}

impl KernelModel {
    /// Returns whether it has `Correction::MeasuredKernel`.
    #[cfg(any(test, all(target_os = "linux", target_arch = "x86_64")))]
    pub(crate) fn is_measured(self) -> bool {
        matches!(self, Self::Seeded(_))
    }

    pub(crate) fn draw(self) -> u64 {
        match self {
            Self::Seeded(draw) | Self::Version7(draw) => draw,
            Self::Version6 => 0,
        }
    }
}

/// What a tracer does next with its program.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Step<'a> {
    /// Starts a process in a folder with these files, and waits for its first line.
    Boot { files: &'a FileTree, model: KernelModel, has_lost_power: bool },
    /// Sends a line, and waits for the answer.
    Request(&'a str),
    /// Lets simulated time pass, so that timers fire.
    Pass(Duration),
    /// Waits until no thread has work, or is stalled.
    Settle,
    /// Closes the program's input, and waits until it exits.
    Exit,
    /// Kills the process, if there is one, and compares its folder with its traced calls.
    Kill,
    /// The only step of a cluster's tracer.
    Host(HostStep<'a>),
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

/// Something that a program has asked for, and has not got.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Refusal {
    /// A call or a feature that is not modelled, such as "symbolic links".
    Call(String),
    /// A connection to this address, at which the program has not listened.
    Connection(String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(call) => {
                write!(f, "splitbrain does not model {call}, and has refused the call")
            }
            Self::Connection(address) => write!(
                f,
                "splitbrain has refused a connection to {address} (only a server that the program \
                 starts can be reached, since no crash would test the files of another)"
            ),
        }
    }
}

/// A system call that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SystemCall {
    /// The virtual id.
    pub(crate) thread: i32,
    pub(crate) name: &'static str,
    /// An error is its negated number. The tracer does not see the result of every call.
    pub(crate) result: Option<i64>,
}

impl fmt::Display for SystemCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` by thread {}", self.name, self.thread)?;
        self.result.map_or(Ok(()), |result| write!(f, " with the result {result}"))
    }
}

/// What a tracer has seen in a step, apart from its file calls and its output.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    pub(crate) system_calls: Vec<SystemCall>,
    /// Those of the whole boot, the latest last.
    pub(crate) refusals: Vec<Refusal>,
    /// The existing files in the folder that the program has opened for reading.
    pub(crate) opened_files: Vec<String>,
    /// The end of what it has written to its standard error.
    pub(crate) errors: String,
    /// Those with which a boot has started, unless it is the first.
    pub(crate) private_files: Option<Arc<PrivateFiles>>,
    pub(crate) host: HostReport,
}

/// Runs the processes of one run, one after another, in the same folder. Dropping it ends them.
pub(crate) trait Tracer {
    /// Lets the run continue a preparation. Call it before the first boot, whose files must be these.
    fn start_from(&mut self, prepared: &Arc<PreparedFolder>);

    /// Returns what the program has written to its standard output during the step.
    fn perform(
        &mut self,
        step: Step<'_>,
        disk: &mut dyn FnMut(FileCall) -> CallResult,
    ) -> Result<String, Interruption>;

    /// Call it after each step.
    fn observe(&mut self) -> Observations;

    /// Ends the last boot, and returns the remarks of all.
    fn finish(&mut self) -> Remarks;
}

/// Omits the written bytes.
impl fmt::Display for FileCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(path) | Self::MakeDirectory(path) => write!(f, "the creation of {path}"),
            Self::Rename { from, to } => write!(f, "the rename of {from} to {to}"),
            Self::Link { from, to } => write!(f, "the link {to} to {from}"),
            Self::Remove(path) => write!(f, "the removal of {path}"),
            Self::Write { path, offset, bytes } | Self::Store { path, offset, bytes, .. } => {
                write!(f, "a write of {path}[{offset}..{}]", offset + bytes.len() as u64)
            }
            Self::SetLength { path, length } => write!(f, "a resize of {path} to {length} bytes"),
            Self::Reserve { path, offset, length } => {
                write!(f, "a reservation of {path}[{offset}..{}]", offset + length)
            }
            Self::DropCache { path, .. } => write!(f, "a drop of the cached pages of {path}"),
            Self::Sync(path, _) | Self::SyncDirectory(path) => write!(f, "a sync of {path}"),
            Self::SyncRange { path, offset, length, .. } => {
                write!(f, "a sync of {path}[{offset}..{}]", offset + length)
            }
            Self::SyncAll => f.write_str("a sync of all files"),
        }
    }
}

impl FileCall {
    /// Returns the number of bytes that it writes.
    pub(crate) fn data_bytes(&self) -> usize {
        match self {
            Self::Write { bytes, .. } | Self::Store { bytes, .. } => bytes.len(),
            _ => 0,
        }
    }

    pub(crate) fn is_sync(&self) -> bool {
        matches!(
            self,
            Self::Sync(..) | Self::SyncRange { .. } | Self::SyncDirectory(_) | Self::SyncAll
        )
    }

    /// Repeats the call on a simulated disk.
    pub(crate) fn perform(&self, disk: &DiskHandle) -> CallResult {
        let call = match *self {
            Self::Create(ref path) => Call::Open(path),
            Self::MakeDirectory(ref path) => Call::MakeDirectory(path),
            Self::Rename { ref from, ref to } => Call::Rename(from, to),
            Self::Link { ref from, ref to } => Call::Link(from, to),
            Self::Remove(ref path) => Call::Remove(path),
            Self::Write { ref path, offset, ref bytes } => {
                Call::Write { file: open(disk, path)?, offset, bytes }
            }
            Self::Store { ref path, offset, ref bytes, is_further } => {
                Call::Store { file: open(disk, path)?, offset, bytes, is_further }
            }
            Self::SetLength { ref path, length } => Call::SetLength(open(disk, path)?, length),
            Self::Reserve { ref path, offset, length } => {
                Call::Reserve { file: open(disk, path)?, offset, length }
            }
            Self::DropCache { ref path, offset, length } => {
                Call::DropCache { file: open(disk, path)?, offset, length }
            }
            Self::Sync(ref path, scope) => Call::Sync(open(disk, path)?, scope),
            Self::SyncRange { ref path, offset, length, scope } => {
                Call::SyncRange { file: open(disk, path)?, offset, length, scope }
            }
            Self::SyncDirectory(ref path) => Call::SyncDirectory(path),
            Self::SyncAll => Call::SyncAll,
        };
        Ok(match disk.perform(call)? {
            Reply::Number(count) => CallOutcome::Short(count as usize),
            Reply::Pages(pages) => CallOutcome::Reread(pages),
            _ => CallOutcome::Done,
        })
    }
}

fn open(disk: &DiskHandle, path: &str) -> Result<OpenFile, CallError> {
    let Reply::File(file) = disk.perform(Call::Open(path))? else {
        unreachable!("opening returns a file");
    };
    Ok(file)
}
