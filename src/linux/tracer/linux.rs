//! The calls of Linux that the tracer needs, and that have no safe wrapper.
//!
//! ```text
//!   ptrace with any signal · signals with a sender · the child before its `exec` · `cpuid`
//! ```
//!
//! The tracer's other unsafe code is in `vdso` and `traps`.

#![expect(unsafe_code, reason = "no library wraps these calls")]

use nix::{
    errno::Errno,
    libc::{self, c_int, c_uint},
    unistd::Pid,
};
use std::{
    arch::x86_64::{__cpuid_count, CpuidResult},
    io,
    os::{fd::RawFd, unix::process::CommandExt as _},
    process::Command,
    ptr,
    time::Duration,
};

/// A `siginfo_t`.
pub(super) type SignalInfo = [u8; 128];
/// The highest number of a signal.
pub(super) const SIGNAL_MAX: c_int = 64;
/// The stack of a program's first thread. An unlimited one would change the layout of its memory.
pub(super) const STACK_BYTES: u64 = 8 << 20;
/// The usual soft limit on open files.
const OPEN_FILES: u64 = 1024;
/// The register set `NT_X86_XSTATE`, and more than its size on any processor.
const VECTOR_REGISTERS: (usize, usize) = (0x202, 16 << 10);

/// # Safety
/// `data` must be valid for whatever the request reads and writes there.
unsafe fn ptrace<T>(request: c_uint, thread: Pid, address: usize, data: *mut T) -> nix::Result<()> {
    // SAFETY: the caller vouches for `data`, and no request here takes `address` as one of ours.
    let result =
        unsafe { libc::syscall(libc::SYS_ptrace, request, thread.as_raw(), address, data) };
    Errno::result(result).map(drop)
}

/// How far a resumed thread runs.
#[derive(Clone, Copy)]
pub(super) enum Until {
    Event,
    /// Also the start or the end of a system call.
    Boundary,
    NextInstruction,
}

/// Resumes a thread. At the delivery of a signal it gets `signal`, or none for 0.
pub(super) fn resume(thread: Pid, until: Until, signal: c_int) -> nix::Result<()> {
    let request = match until {
        Until::Event => libc::PTRACE_CONT,
        Until::Boundary => libc::PTRACE_SYSCALL,
        Until::NextInstruction => libc::PTRACE_SINGLESTEP,
    };
    // SAFETY: these requests take `data` as a number.
    unsafe { ptrace(request as _, thread, 0, ptr::without_provenance_mut::<u8>(signal as usize)) }
}

pub(super) fn signal_mask(thread: Pid) -> nix::Result<u64> {
    let mut mask = 0_u64;
    // SAFETY: the request writes as many bytes as `address` says.
    unsafe { ptrace(libc::PTRACE_GETSIGMASK as _, thread, size_of::<u64>(), &raw mut mask) }?;
    Ok(mask)
}

pub(super) fn set_signal_mask(thread: Pid, mut mask: u64) -> nix::Result<()> {
    // SAFETY: the request reads as many bytes as `address` says.
    unsafe { ptrace(libc::PTRACE_SETSIGMASK as _, thread, size_of::<u64>(), &raw mut mask) }
}

pub(super) fn signal_info(thread: Pid) -> nix::Result<SignalInfo> {
    let mut info: SignalInfo = [0; size_of::<libc::siginfo_t>()];
    // SAFETY: the request writes one `siginfo_t`.
    unsafe { ptrace(libc::PTRACE_GETSIGINFO as _, thread, 0, &raw mut info) }?;
    Ok(info)
}

pub(super) fn set_signal_info(thread: Pid, mut info: SignalInfo) -> nix::Result<()> {
    // SAFETY: the request reads one `siginfo_t`.
    unsafe { ptrace(libc::PTRACE_SETSIGINFO as _, thread, 0, &raw mut info) }
}

pub(super) fn vector_registers(thread: Pid) -> nix::Result<Vec<u8>> {
    let (set, capacity) = VECTOR_REGISTERS;
    let mut bytes = vec![0_u8; capacity];
    let mut vector = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: capacity };
    // SAFETY: the request writes the vector, and at most `iov_len` bytes where that points.
    unsafe { ptrace(libc::PTRACE_GETREGSET as _, thread, set, &raw mut vector) }?;
    bytes.truncate(vector.iov_len);
    Ok(bytes)
}

/// Queues a signal for a thread, or for any thread of the process. The code in `info` must be negative.
pub(super) fn queue_signal(
    process: Pid,
    thread: Option<Pid>,
    signal: c_int,
    info: &SignalInfo,
) -> nix::Result<()> {
    let process = process.as_raw();
    // SAFETY: both calls read one `siginfo_t`.
    let result = unsafe {
        match thread.map(Pid::as_raw) {
            Some(thread) => {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, signal, info.as_ptr())
            }
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, signal, info.as_ptr()),
        }
    };
    Errno::result(result).map(drop)
}

/// Makes a running thread stop with `SIGSTOP`.
pub(super) fn stop_thread(process: Pid, thread: Pid) {
    // SAFETY: the call takes only numbers.
    unsafe { libc::syscall(libc::SYS_tgkill, process.as_raw(), thread.as_raw(), libc::SIGSTOP) };
}

/// Returns the processor time that a process has used, far more exactly than `/proc` does.
pub(super) fn processor_time(process: Pid) -> Option<Duration> {
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: each call writes only the local that it gets.
    let is_known = unsafe {
        libc::clock_getcpuclockid(process.as_raw(), &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_known.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

#[allow(unused_unsafe, reason = "the instruction is safe only in newer versions of Rust")]
pub(super) fn cpuid(leaf: u32, subleaf: u32) -> CpuidResult {
    // SAFETY: every processor with x86-64 has the instruction.
    unsafe { __cpuid_count(leaf, subleaf) }
}

/// Makes a command's child stop at its `exec`, traced by the calling thread. Apart from its standard
/// streams it has only `inherited`, as the descriptors from `first` on, which are above its limit.
pub(super) fn trace_child(command: &mut Command, inherited: [RawFd; 2], first: RawFd) {
    let prepare = move || {
        // SAFETY: these calls are async-signal-safe, and point only to locals.
        unsafe {
            Errno::result(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))?;
            // An inherited socket would be a way out of the simulation.
            if libc::syscall(libc::SYS_close_range, 3, c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC) != 0
            {
                for descriptor in 3..first {
                    libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
                }
            }
            for (target, descriptor) in (first..).zip(inherited) {
                Errno::result(libc::dup2(descriptor, target))?;
            }
            for signal in 1..=SIGNAL_MAX {
                libc::signal(signal, libc::SIG_DFL);
            }

            let files =
                libc::rlimit { rlim_cur: OPEN_FILES.min(first as u64), rlim_max: first as u64 };
            Errno::result(libc::setrlimit(libc::RLIMIT_NOFILE, &raw const files))?;
            for (resource, soft) in [(libc::RLIMIT_STACK, STACK_BYTES), (libc::RLIMIT_CORE, 0)] {
                let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
                Errno::result(libc::getrlimit(resource, &raw mut limit))?;
                limit.rlim_cur = soft.min(limit.rlim_max);
                Errno::result(libc::setrlimit(resource, &raw const limit))?;
            }

            Errno::result(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))?;
            Errno::result(libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV))?;
            Errno::result(libc::syscall(libc::SYS_ptrace, libc::PTRACE_TRACEME, 0, 0, 0))?;
        }
        io::Result::Ok(())
    };
    // SAFETY: `prepare` neither allocates nor takes a lock.
    unsafe { command.pre_exec(prepare) };
}
