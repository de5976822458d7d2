//! The folder that a traced program has prepared, from which each of its runs starts.
//!
//! ```text
//!   the program, with SPLITBRAIN_PREPARE=1 ──once in a command──▶ PreparedFolder
//!   each run: its files ──`Ctx::install_files`──▶ the disk      the rest ──`Tracer::start_from`──▶ the tracer
//! ```
//!
//! The runs share the bytes of the files until they change them.

use super::{private_files::PrivateFiles, remarks::Remarks, tracer::KernelModel};
use crate::{base::table::Table, engine::storage::disk::FileTree};
use std::time::Duration;

/// What distinguishes the preparations of one program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Preparation {
    /// The endings of the names that are not traced.
    pub(crate) volatile: Vec<String>,
    /// Further variables of the program's environment, such as its role.
    pub(crate) variables: Vec<(String, String)>,
    /// Whether it inherits splitbrain's environment, and not only `PATH`.
    pub(crate) inherits_environment: bool,
    pub(crate) model: KernelModel,
}

#[derive(Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) struct PreparedFolder {
    pub(crate) files: FileTree,
    /// By name in the folder, whose own name is empty.
    pub(crate) attributes: Table<String, Attributes>,
    pub(crate) private_files: PrivateFiles,
    /// The time of day at which the program has exited, since 1970.
    pub(crate) ended_at: Duration,
    pub(crate) remarks: Remarks,
}

/// What the simulated disk does not store of a file.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) struct Attributes {
    pub(crate) mode: u32,
    pub(crate) times: FileTimes,
    /// Its inode, as the program sees it.
    pub(crate) number: u64,
}

/// The times of a file, since 1970.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) struct FileTimes {
    pub(crate) accessed: Duration,
    pub(crate) modified: Duration,
    /// Of its content, its names or its attributes.
    pub(crate) changed: Duration,
}
