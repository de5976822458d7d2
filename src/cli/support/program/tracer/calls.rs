//! Serves a system call at which a program has stopped.
//!
//! ```text
//!   in the folder     `writes`, `names` and `syncs` repeat it on the simulated disk
//!   not modelled      refused with the error of a kernel or a file system that lacks it
//!   anywhere else     runs as it is
//! ```

use super::{
    Disk, Halt, Tracing, environment::Environment, filter, folder::Folder, launch::Target,
    stop::Stop, tracees::Tracees,
};
use crate::engine::{api::tracer::FileCall, storage::session::CallError};
use nix::{errno::Errno, libc};
use std::{
    fs, io,
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
    process::{ChildStderr, ChildStdout},
};

/// The limit on an answer, which may have a value of 16 MiB.
const OUTPUT_BYTES_MAX: usize = 32 << 20;
/// The amount of a program's latest error output that is kept for messages.
const ERROR_BYTES_MAX: usize = 2048;

/// The descriptor of the current folder, as an argument.
pub(super) const HERE: u64 = libc::AT_FDCWD as u64;

/// The program's standard output and error. Its writes to them are taken from the calls.
pub(super) struct Output {
    /// Each pipe with its name in `/proc`.
    pipes: [(OwnedFd, PathBuf); 2],
    printed: Vec<u8>,
    errors: Vec<u8>,
}

impl Output {
    pub(super) fn new(output: ChildStdout, errors: ChildStderr) -> io::Result<Self> {
        let named = |pipe: OwnedFd| {
            fs::read_link(format!("/proc/self/fd/{}", pipe.as_raw_fd())).map(|name| (pipe, name))
        };
        let pipes = [named(output.into())?, named(errors.into())?];
        Ok(Self { pipes, printed: Vec::new(), errors: Vec::new() })
    }

    pub(super) fn is_stream(&self, target: &Path) -> bool {
        self.pipes.iter().any(|(_, name)| name == target)
    }

    /// Takes a write to one of the two streams.
    pub(super) fn add(&mut self, target: &Path, bytes: &[u8]) -> Result<(), Halt> {
        if self.pipes[0].1 == target {
            self.printed.extend(bytes);
        } else {
            self.errors.extend(bytes);
            self.errors.drain(..self.errors.len().saturating_sub(ERROR_BYTES_MAX));
        }
        if OUTPUT_BYTES_MAX < self.printed.len() {
            let limit = OUTPUT_BYTES_MAX >> 20;
            return Err(Halt::Misbehaved(format!(
                "printed more than {limit} MiB without ending its line"
            )));
        }
        Ok(())
    }

    pub(super) fn has_line(&self) -> bool {
        self.printed.last() == Some(&b'\n')
    }

    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.printed)
    }

    pub(super) fn errors(&self) -> &[u8] {
        &self.errors
    }
}

/// When a call is served if a program has several threads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// At once, since its order decides no file call.
    Unordered,
    Answer,
    Ordered,
}

pub(super) fn urgency(stop: &Stop) -> Urgency {
    use libc::*;
    let [first, second, third, ..] = stop.arguments();
    let only_reads = |flags: u64| flags as c_int & (O_CREAT | O_TRUNC) == 0;
    #[expect(non_upper_case_globals, reason = "the names of the C library")]
    match stop.number() {
        SYS_write | SYS_writev if first as c_int == STDOUT_FILENO => Urgency::Answer,
        SYS_open if only_reads(second) => Urgency::Unordered,
        SYS_openat if only_reads(third) => Urgency::Unordered,
        SYS_clock_gettime | SYS_gettimeofday | SYS_time | SYS_clock_nanosleep | SYS_futex
        | SYS_getrandom => Urgency::Unordered,
        _ => Urgency::Ordered,
    }
}

/// All that a call can use.
pub(super) struct Calls<'a, 'd> {
    pub(super) tracees: &'a mut Tracees,
    pub(super) output: &'a mut Output,
    pub(super) environment: &'a mut Environment,
    pub(super) refused_call: &'a mut Option<&'static str>,
    pub(super) folder: &'a mut Folder,
    pub(super) disk: &'a mut Disk<'d>,
}

/// Why a call does not run as the program has made it.
pub(super) enum Refusal {
    /// The program gets this error.
    Error(Errno),
    Halt(Halt),
}

impl<T: Into<Halt>> From<T> for Refusal {
    fn from(halt: T) -> Self {
        match halt.into() {
            // The program has passed an invalid address.
            Halt::Failed(error) if error.raw_os_error() == Some(libc::EFAULT) => {
                Self::Error(Errno::EFAULT)
            }
            halt => Self::Halt(halt),
        }
    }
}

/// After `Ok`, the call has run, has been skipped, or runs when its thread resumes.
pub(super) type Served = Result<(), Refusal>;

impl Calls<'_, '_> {
    pub(super) fn serve(&mut self, stop: Stop) -> Result<(), Halt> {
        match self.dispatch(&stop) {
            Ok(()) => {}
            Err(Refusal::Error(error)) => stop.skip(-(error as i64))?,
            Err(Refusal::Halt(halt)) => return Err(halt),
        }
        self.tracees.resume(stop.thread)
    }

    /// Prepares a program that has just been executed.
    pub(super) fn begin_program(&mut self, stop: &Stop, tracing: &Tracing) -> Result<(), Halt> {
        let is_root = self.tracees.is_root(stop.thread);
        let path = self.environment.begin_program(stop, is_root)?;
        if is_root
            && tracing.target.get().is_none()
            && let Some(target) = Target::behind_shim(&tracing.command.words, path, stop)
        {
            _ = tracing.target.set(target);
        }
        if !std::mem::replace(&mut self.tracees.has_filter, true) {
            filter::install(self.tracees, stop)?;
        }
        self.tracees.resume(stop.thread)
    }

    #[expect(non_upper_case_globals, reason = "the names of the C library")]
    fn dispatch(&mut self, stop: &Stop) -> Served {
        use libc::*;
        let [arg0, arg1, arg2, arg3, arg4, _] = stop.arguments();
        match stop.number() {
            SYS_write | SYS_pwrite64 | SYS_writev | SYS_pwritev | SYS_pwritev2 => self.write(stop),
            SYS_ftruncate => self.truncate(stop, stop.target(arg0), arg1),
            SYS_truncate => self.truncate(stop, stop.resolve(HERE, arg0)?, arg1),
            SYS_fallocate => self.allocate(stop, arg0, arg1 as c_int, (arg2, arg3)),
            SYS_mmap => {
                self.map(stop, arg4);
                Ok(())
            }

            SYS_fsync | SYS_fdatasync => self.sync(stop, arg0),
            SYS_msync => self.sync_map(stop, arg0..arg0.saturating_add(arg1), arg2 as c_int),
            SYS_sync | SYS_syncfs => self.sync_all(stop),

            SYS_open => self.open(stop, HERE, 0, arg1 as c_int),
            SYS_creat => self.open(stop, HERE, 0, O_CREAT | O_WRONLY | O_TRUNC),
            SYS_openat => self.open(stop, arg0, 1, arg2 as c_int),
            SYS_openat2 => self.open(stop, arg0, 1, stop.read_words(arg2, 1)?[0] as c_int),
            SYS_mkdir => self.make_directory(stop, stop.resolve(HERE, arg0)?),
            SYS_mkdirat => self.make_directory(stop, stop.resolve(arg0, arg1)?),
            SYS_unlink | SYS_rmdir => self.remove(stop, stop.resolve(HERE, arg0)?),
            SYS_unlinkat => self.remove(stop, stop.resolve(arg0, arg1)?),
            SYS_rename => {
                self.rename(stop, [stop.resolve(HERE, arg0)?, stop.resolve(HERE, arg1)?], 0)
            }
            SYS_renameat => {
                self.rename(stop, [stop.resolve(arg0, arg1)?, stop.resolve(arg2, arg3)?], 0)
            }
            SYS_renameat2 => self.rename(
                stop,
                [stop.resolve(arg0, arg1)?, stop.resolve(arg2, arg3)?],
                arg4 as u32,
            ),

            SYS_link => self
                .refuse_link("hard links", [stop.resolve(HERE, arg0)?, stop.resolve(HERE, arg1)?]),
            SYS_linkat => self
                .refuse_link("hard links", [stop.resolve(arg0, arg1)?, stop.resolve(arg2, arg3)?]),
            SYS_symlink => self.refuse_link("symbolic links", [None, stop.resolve(HERE, arg1)?]),
            SYS_symlinkat => self.refuse_link("symbolic links", [None, stop.resolve(arg1, arg2)?]),
            SYS_copy_file_range => self.refuse_copy("`copy_file_range`", stop.target(arg2)),
            SYS_splice => self.refuse_copy("`splice`", stop.target(arg2)),
            SYS_sendfile => self.refuse_copy("`sendfile`", stop.target(arg0)),
            SYS_vmsplice => self.refuse_copy("`vmsplice`", stop.target(arg0)),
            SYS_io_uring_setup => self.refuse("`io_uring`", Errno::ENOSYS),
            SYS_io_setup => self.refuse("Linux's asynchronous I/O", Errno::ENOSYS),

            SYS_getrandom => Ok(self.environment.get_random(stop, arg0, arg1)?),
            SYS_clock_gettime | SYS_gettimeofday | SYS_time => {
                Ok(self.environment.get_time(stop)?)
            }
            SYS_futex => Ok(self.environment.wait_until(stop, 3, self.tracees)?),
            SYS_clock_nanosleep => Ok(self.environment.wait_until(stop, 2, self.tracees)?),
            // All processes stay in one group, which is how they are awaited and killed.
            SYS_setsid | SYS_setpgid => Ok(stop.skip(0)?),
            // A filter of the program's own has selected it.
            _ => Err(Refusal::Error(Errno::ENOSYS)),
        }
    }

    /// Repeats a call on the simulated disk. Returns the count of a short write.
    pub(super) fn record(&mut self, call: FileCall) -> Result<Option<usize>, Refusal> {
        self.folder.record(call, self.disk).map_err(|error| match error {
            CallError::Full => Refusal::Error(Errno::ENOSPC),
            CallError::FailedSync => Refusal::Error(Errno::EIO),
            other => Refusal::Halt(super::folder::unmodelled(other)),
        })
    }

    pub(super) fn refuse(&mut self, call: &'static str, error: Errno) -> Served {
        *self.refused_call = Some(call);
        Err(Refusal::Error(error))
    }

    fn refuse_link(&mut self, call: &'static str, paths: [Option<PathBuf>; 2]) -> Served {
        match paths.iter().flatten().any(|path| self.folder.name_of(path).is_some()) {
            true => self.refuse(call, Errno::EPERM),
            false => Ok(()),
        }
    }

    /// Libraries fall back to `read` and `write` after this error.
    fn refuse_copy(&mut self, call: &'static str, target: Option<PathBuf>) -> Served {
        match target {
            Some(path) if self.folder.name_of(&path).is_some() => self.refuse(call, Errno::ENOSYS),
            Some(path) if self.output.is_stream(&path) => Err(Refusal::Error(Errno::ENOSYS)),
            _ => Ok(()),
        }
    }
}
