//! Calls a function in a forked copy of this process, which may abort without harm to the original.
//!
//! ```text
//!   fork ──▶ child: no output, no core dump, bounded memory ──the result, through a pipe──▶ parent
//! ```
//!
//! A copy has the user's types and closures, which no newly started program could be given.
//!
//! Limits: only the calling thread is copied. A lock that another thread holds at that moment stays
//! locked in the child. So an alarm ends a child that blocks before it calls [`cancel_alarm`], and after
//! that it must end itself.

#![expect(unsafe_code, reason = "no safe API forks")]

use rustix::process::{Pid, Resource, Rlimit, WaitOptions, getrlimit, setrlimit, waitpid};
use std::{
    fs::File,
    io::{self, Read, Write},
    os::fd::AsRawFd,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// The memory that the child may allocate beyond its copy, in bytes.
const GROWTH_MAX: u64 = 2 << 30;
const START_SECONDS_MAX: u32 = 10;

/// Returns the function's result, or less than all of it if the child has died. `locks` are released in
/// both processes after the fork, so that the child can take them.
///
/// # Errors
/// Fails if no process can be started.
pub(crate) fn call<Locks>(locks: Locks, function: impl FnOnce() -> String) -> io::Result<Vec<u8>> {
    let (mut reader, mut writer) = io::pipe()?;
    // SAFETY: the C libraries and allocators that we support stay usable in a child. It never returns
    // from this function, so it drops nothing that it shares with the parent.
    let child = unsafe { libc::fork() };
    let error = io::Error::last_os_error();
    drop(locks);
    if child == 0 {
        let work = || confine().and_then(|()| writer.write_all(function().as_bytes()));
        _ = catch_unwind(AssertUnwindSafe(work));
        // SAFETY: it ends the process, without the handlers and buffers of the parent.
        unsafe { libc::_exit(0) }
    }
    if child < 0 {
        return Err(error);
    }

    drop(writer);
    let mut result = Vec::new();
    _ = reader.read_to_end(&mut result);
    // If SIGCHLD is ignored, there is no status to collect.
    _ = rustix::io::retry_on_intr(|| waitpid(Pid::from_raw(child), WaitOptions::empty()));
    Ok(result)
}

/// Lets the child run for longer, because it now has a time limit of its own.
pub(crate) fn cancel_alarm() {
    // SAFETY: it only changes a timer of this process.
    unsafe { libc::alarm(0) };
}

fn confine() -> io::Result<()> {
    // SAFETY: the default action of the signal ends the process, and runs no code.
    unsafe {
        libc::signal(libc::SIGALRM, libc::SIG_DFL);
        libc::alarm(START_SECONDS_MAX);
    }
    let null = File::create("/dev/null")?;
    for stream in [libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: both descriptors are open, and nothing owns the standard streams.
        unsafe { libc::dup2(null.as_raw_fd(), stream) };
    }
    lower_limit(Resource::Core, 0)?;
    data_bytes().map_or(Ok(()), |used| lower_limit(Resource::Data, used + GROWTH_MAX))
}

fn lower_limit(resource: Resource, value: u64) -> io::Result<()> {
    let limit = getrlimit(resource);
    let current = Some(limit.current.map_or(value, |current| current.min(value)));
    Ok(setrlimit(resource, Rlimit { current, ..limit })?)
}

/// Returns the size of this process's data. Only Linux reports and limits it.
fn data_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}
