//! Runs unmodified Linux programs deterministically.
//!
//! ```text
//!   a program's system calls ──▶ tracer ──▶ kernel: threads, time, processes, sockets
//!                                   └─▶ the engine's disks and network
//! ```
//!
//! `kernel` is pure. `tracer` and `support` use real processes, files and the wall clock, as `cli` does.

#[cfg(any(test, all(target_os = "linux", target_arch = "x86_64")))]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    allow(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
mod kernel;
pub(crate) mod support;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub(crate) mod tracer;
