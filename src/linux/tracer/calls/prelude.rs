//! What the handlers of most calls use.
//!
//! Each family of calls imports all of it, and names only its other dependencies itself.

pub(super) use super::{Call, DONE, Failure, Reply, Served, for_program, value};
pub(super) use crate::linux::{
    kernel::{Id, scheduler::Wait},
    tracer::{
        channels::Object,
        descriptors::Kind,
        memory::{Buffers, Fraction, structure, time_bytes, u32_at},
        vdso::SCRATCH,
    },
};
pub(super) use nix::{
    errno::Errno,
    libc::{self, c_int},
};
pub(super) use std::time::Duration;

/// The descriptor of the current folder, as an argument.
pub(super) const HERE: u64 = libc::AT_FDCWD as u64;
