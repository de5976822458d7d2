//! What the handlers of most calls use.
//!
//! Each family of calls imports all of it, and names only its other dependencies itself.

pub(super) use super::{Call, DONE, Failure, Reply, Served, for_program, value};
pub(super) use crate::linux::{
    kernel::{Id, scheduler::Wait},
    tracer::{
        channels::Object,
        descriptors::{Fd, Kind},
        memory::{Buffers, Pointer, structure, u32_at},
        vdso::SCRATCH,
    },
};
pub(super) use nix::{
    errno::Errno,
    libc::{self, c_int},
};
pub(super) use std::time::Duration;
