//! The real machine's processes, folders and clock.
//!
//! The tracer needs these, and the command line uses them too, on every platform.

pub(crate) mod file_tree;
#[cfg(unix)]
pub(crate) mod forked;
pub(crate) mod overflow;
#[cfg_attr(not(unix), expect(dead_code, reason = "only the watchdog uses it there"))]
pub(crate) mod stopwatch;
#[cfg(unix)]
pub(crate) mod temporary_folder;
#[cfg(unix)]
pub(crate) mod time_limit;
pub(crate) mod waiting;

/// A failure that the machine may have caused, instead of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostFailure {
    /// A child could not be started, or did not answer the greeting in time.
    Start,
    /// A child did not answer an event in time, or was killed, as for lack of memory.
    #[cfg_attr(not(unix), expect(dead_code, reason = "only Unix starts children"))]
    Run,
}
