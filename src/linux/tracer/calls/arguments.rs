//! Gives the arguments of a call their types, so that a handler's signature says what each one is.
//!
//! ```text
//!   a register ──▶ `Argument` ──into──▶ a descriptor · a pointer · an id · flags · a length
//! ```
//!
//! As in Linux, an argument of 32 bits ignores the upper half of its register.

use crate::linux::{
    kernel::Id,
    tracer::{descriptors::Fd, memory::Pointer},
};
use nix::libc::{self, c_int};
use std::time::Duration;

#[derive(Clone, Copy)]
pub(super) struct Argument(pub(super) u64);

impl Argument {
    /// Decodes a timeout in milliseconds, where a negative one is unlimited.
    pub(super) fn timeout_in_millis(self) -> Option<Duration> {
        u64::try_from(c_int::from(self)).ok().map(Duration::from_millis)
    }
}

impl From<Argument> for u64 {
    fn from(argument: Argument) -> Self {
        argument.0
    }
}

impl From<Argument> for usize {
    fn from(argument: Argument) -> Self {
        argument.0 as Self
    }
}

impl From<Argument> for u32 {
    fn from(argument: Argument) -> Self {
        argument.0 as Self
    }
}

impl From<Argument> for c_int {
    fn from(argument: Argument) -> Self {
        argument.0 as Self
    }
}

impl From<Argument> for Fd {
    fn from(argument: Argument) -> Self {
        Self(argument.into())
    }
}

impl From<Argument> for Id {
    fn from(argument: Argument) -> Self {
        Self(argument.into())
    }
}

impl<T> From<Argument> for Pointer<T> {
    fn from(argument: Argument) -> Self {
        Self::to(argument.0)
    }
}

/// The buffer for an address or an option. The call replaces its length by that of the result.
#[derive(Clone, Copy)]
pub(super) struct ResultBuffer {
    pub(super) bytes: Pointer<u8>,
    pub(super) length: Pointer<libc::socklen_t>,
}

impl ResultBuffer {
    pub(super) const NONE: Self = Self { bytes: Pointer::NULL, length: Pointer::NULL };

    pub(super) fn of(bytes: Argument, length: Argument) -> Self {
        Self { bytes: bytes.into(), length: length.into() }
    }
}
