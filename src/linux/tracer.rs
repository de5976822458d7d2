//! Runs a user's program on the [simulated kernel](crate::linux::kernel), on Linux for x86-64.
//!
//! ```text
//!   one thread runs ──a system call──▶ stops ──▶ the kernel or the simulated disk decides ──▶ the next
//!        └─ memory, pipes and reads of files are Linux's own, in a private scratch folder
//! ```
//!
//! It needs only ptrace, seccomp and `process_vm_readv`: no privilege and no namespace.
//!
//! | file | job |
//! |---|---|
//! | `launch`, `shim`, `filter` | start the program, with the allow-list of its calls |
//! | `layout`, `vdso`, `instructions` | its addresses, its clock, and `rdtsc` and `cpuid` |
//! | `machine` | one boot: the loop over its threads, their lives and their signals |
//! | `calls` | what each call means |
//! | `tracees`, `memory`, `linux` | a stopped thread, and the calls that the tracer runs in it |
//! | `descriptors`, `control`, `channels`, `output` | descriptors, and those that stand for the kernel's objects |
//! | `files`, `folder`, `paths`, `inodes` | the real files, and the private layer through which the program sees them |
//! | `preparation`, `untouched` | the folder from which all runs start, and what a run has left of it |
//! | `sync_errors` | the failed syncs that open descriptors have yet to report |
//! | `alarm`, `spin` | threads that make no call |
//! | `affinity`, `traps` | keep a stop cheap |
//! | `run`, `refusals` | the boots of one run, and what was refused in them |
//! | `cluster` | the hosts of one run of `Servers` |
//!
//! A shim for the C library would be faster, but misses Go and raw system calls.
//!
//! Limits: this is no sandbox for files. It traces only the child that it starts, and its descendants.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the tracing's state")]

mod affinity;
mod alarm;
mod calls;
mod channels;
mod cluster;
mod control;
mod descriptors;
mod files;
mod filter;
mod folder;
mod inodes;
mod instructions;
mod launch;
mod layout;
mod linux;
mod machine;
mod memory;
mod output;
mod paths;
mod preparation;
mod refusals;
mod run;
mod shim;
mod spin;
mod sync_errors;
mod tracees;
mod traps;
mod untouched;
mod vdso;

use crate::{
    base::time,
    engine::api::{
        host_tracer::HostSpec,
        tracer::{CallResult, FileCall, KernelModel, Tracer},
    },
    linux::{
        kernel::{Kernel, clock::History},
        support::{HostFailure, temporary_folder::TemporaryFolder},
    },
};
use cluster::ClusterTracer;
use launch::Invocation;
use machine::Machine;
use nix::{errno::Errno, libc::c_int};
use run::RunTracer;
use rustix::process::{Resource, getrlimit};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};
use tracees::Stop;

pub(crate) use launch::find_program;

/// Fails if this machine cannot trace.
pub(crate) fn check_machine() -> Result<(), String> {
    static TRIAL: OnceLock<Result<(), String>> = OnceLock::new();
    if getrlimit(Resource::As).current.is_some() {
        return Err(
            "cannot be traced under a limit on virtual memory, because the tracer reserves \
                    most addresses of each process\nrun `ulimit -v unlimited`; `ulimit -d` limits \
                    only the memory that is used"
                .to_owned(),
        );
    }
    TRIAL.get_or_init(try_tracing).clone().map_err(|reason| {
        format!(
            "cannot be traced on this machine ({reason})\ntracing needs ptrace, seccomp and \
             `process_vm_readv`; in Docker, add `--cap-add SYS_PTRACE`. An engine in Rust can use \
             `DiskHandle` instead"
        )
    })
}

/// What the tracers of one command share.
#[derive(Debug)]
pub(crate) struct Tracing {
    /// The words of `--program`; never empty.
    command: Vec<String>,
    /// The value of `--program-timeout`.
    timeout: Option<time::Duration>,
    /// The folders of `--share`, without links.
    shared: Vec<PathBuf>,
    host_failure: Arc<OnceLock<HostFailure>>,
    scratch: OnceLock<io::Result<TemporaryFolder>>,
    /// What each boot executes, once the first has looked behind a shim.
    invocation: OnceLock<Invocation>,
    prepared: preparation::Results,
}

impl Tracing {
    pub(crate) fn new(
        command: Vec<String>,
        timeout: Option<time::Duration>,
        shared: Vec<PathBuf>,
        host_failure: Arc<OnceLock<HostFailure>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            command,
            timeout,
            shared,
            host_failure,
            scratch: OnceLock::new(),
            invocation: OnceLock::new(),
            prepared: preparation::Results::default(),
        })
    }

    pub(crate) fn tracer(self: &Arc<Self>, volatile: &[String]) -> Box<dyn Tracer> {
        Box::new(RunTracer::new(Arc::clone(self), volatile.to_vec()))
    }

    pub(crate) fn cluster_tracer(
        self: &Arc<Self>,
        volatile: &[String],
        hosts: &[HostSpec],
    ) -> Box<dyn Tracer> {
        Box::new(ClusterTracer::new(self, volatile, hosts))
    }

    pub(crate) fn remove_folder(&self) {
        self.scratch.get().into_iter().flatten().for_each(TemporaryFolder::remove);
    }
}

/// Prepares a shell as every program is prepared, and kills it before its first instruction.
fn try_tracing() -> Result<(), String> {
    // Otherwise the children of a killed program become zombies of init, which a container may not reap.
    _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
    let model = KernelModel::Seeded(0);
    let shell = Invocation::of(&["/bin/sh".to_owned()]);
    match Machine::boot(
        &shell,
        (Path::new("/"), Path::new("/nowhere")),
        Kernel::new(model, 1, History::NONE),
        model,
    ) {
        Ok(_) => Ok(()),
        Err(Halt::Failed(error)) => Err(error.to_string()),
        Err(_) => Err("the first process has ended at once".to_owned()),
    }
}

type Disk<'a> = dyn FnMut(FileCall) -> CallResult + 'a;

/// Why a step has not reached its goal.
enum Halt {
    /// The first process has ended, with a status as `wait` encodes it.
    Ended(c_int),
    TimedOut,
    /// By Ctrl-C.
    Interrupted,
    Misbehaved(String),
    Unmodelled(String),
    /// The process of the current thread is dying. Only its turn ends.
    Vanished,
    /// The tracer itself has failed.
    Failed(io::Error),
}

impl Halt {
    fn failed(reason: String) -> Self {
        Self::Failed(io::Error::other(reason))
    }

    fn unexpected(stop: Stop) -> Self {
        Self::failed(format!("a thread has stopped unexpectedly: {stop:?}"))
    }
}

impl From<io::Error> for Halt {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Errno> for Halt {
    fn from(error: Errno) -> Self {
        if error == Errno::ESRCH { Self::Vanished } else { Self::Failed(error.into()) }
    }
}

impl From<rustix::io::Errno> for Halt {
    fn from(error: rustix::io::Errno) -> Self {
        Self::Failed(error.into())
    }
}
