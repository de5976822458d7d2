//! Runs unmodified Linux programs deterministically.
//!
//! ```text
//!   a program's system calls ──▶ tracer ──▶ kernel: threads, time, processes, sockets
//!                                   └─▶ the engine's disks and network
//! ```
//!
//! `kernel` is pure. `tracer` and `support` use real processes, files and the wall clock, as `cli` does.

pub(crate) mod support;
