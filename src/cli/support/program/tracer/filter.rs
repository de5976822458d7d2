//! The seccomp filter that selects the calls at which a program stops, and its installation.
//!
//! ```text
//!   the program's first system call ──replaced──▶ prctl ──▶ seccomp ──▶ the original call
//! ```
//!
//! Only a process itself can install a filter, and code between `fork` and `exec` is unsafe in Rust. So
//! the tracer makes the program do it. Threads and children inherit the filter.

use super::{Halt, stop::Stop, tracees::Tracees};
use nix::libc::{self, c_int, c_long};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, TargetArch,
};
use std::{collections::BTreeMap, io, sync::LazyLock};

/// The calls that stop a program, whatever their arguments.
const ALWAYS_TRACED: [c_long; 40] = {
    use libc::*;
    [
        SYS_write,
        SYS_pwrite64,
        SYS_writev,
        SYS_pwritev,
        SYS_pwritev2,
        SYS_truncate,
        SYS_ftruncate,
        SYS_fallocate,
        SYS_fsync,
        SYS_fdatasync,
        SYS_msync,
        SYS_sync,
        SYS_syncfs,
        SYS_open,
        SYS_openat,
        SYS_openat2,
        SYS_creat,
        SYS_mkdir,
        SYS_mkdirat,
        SYS_rename,
        SYS_renameat,
        SYS_renameat2,
        SYS_unlink,
        SYS_unlinkat,
        SYS_rmdir,
        SYS_link,
        SYS_linkat,
        SYS_symlink,
        SYS_symlinkat,
        SYS_copy_file_range,
        SYS_sendfile,
        SYS_splice,
        SYS_io_uring_setup,
        SYS_io_setup,
        SYS_getrandom,
        SYS_gettimeofday,
        SYS_time,
        SYS_setsid,
        SYS_setpgid,
        SYS_vmsplice,
    ]
};

/// The length of the instruction `syscall`.
const INSTRUCTION_BYTES: u64 = 2;

/// The filter's instructions, as the kernel reads them, and their number.
static PROGRAM: LazyLock<(Vec<u8>, u64)> = LazyLock::new(|| {
    let instructions = compile().expect("the filter is valid");
    let mut bytes = Vec::new();
    for instruction in &instructions {
        bytes.extend(instruction.code.to_ne_bytes());
        bytes.extend([instruction.jt, instruction.jf]);
        bytes.extend(instruction.k.to_ne_bytes());
    }
    (bytes, instructions.len() as u64)
});

fn compile() -> Result<BpfProgram, BackendError> {
    let masked = |argument: u8, mask: c_int, value: c_int| {
        let comparison = SeccompCmpOp::MaskedEq(u64::from(mask.cast_unsigned()));
        SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value as u64)
    };
    let has = |argument: u8, flag: c_int| masked(argument, flag, flag);
    let is = |argument: u8, value: c_int| masked(argument, -1, value);

    let is_shared_file = masked(3, libc::MAP_SHARED | libc::MAP_ANONYMOUS, libc::MAP_SHARED)?;
    let has_timeout = SeccompCondition::new(3, SeccompCmpArgLen::Qword, SeccompCmpOp::Ne, 0)?;
    let conditional = [
        (libc::SYS_mmap, vec![has(2, libc::PROT_WRITE)?, is_shared_file]),
        (libc::SYS_clock_gettime, vec![is(0, libc::CLOCK_REALTIME)?]),
        (libc::SYS_clock_gettime, vec![is(0, libc::CLOCK_REALTIME_COARSE)?]),
        (
            libc::SYS_clock_nanosleep,
            vec![is(0, libc::CLOCK_REALTIME)?, has(1, libc::TIMER_ABSTIME)?],
        ),
        (libc::SYS_futex, vec![has(1, libc::FUTEX_CLOCK_REALTIME)?, has_timeout]),
    ];

    let mut rules = BTreeMap::<c_long, Vec<SeccompRule>>::new();
    for call in ALWAYS_TRACED {
        rules.insert(call, Vec::new());
    }
    for (call, conditions) in conditional {
        rules.entry(call).or_default().push(SeccompRule::new(conditions)?);
    }
    let otherwise = SeccompAction::Allow;
    let on_match = SeccompAction::Trace(0);
    SeccompFilter::new(rules, otherwise, on_match, TargetArch::x86_64)?.try_into()
}

/// Installs the filter in a program that has just been executed, and leaves it stopped.
pub(super) fn install(tracees: &mut Tracees, exec: &Stop) -> Result<(), Halt> {
    tracees.step_to_boundary(exec.thread)?; // The end of `execve`.
    let first_call = tracees.step_to_boundary(exec.thread)?;

    // `struct sock_fprog` has a length and a pointer, and the instructions follow it here.
    let (instructions, count) = &*PROGRAM;
    let header_bytes = 2 * size_of::<u64>();
    let address = first_call.scratch_address(header_bytes + instructions.len());
    let header = [count.to_ne_bytes(), (address + header_bytes as u64).to_ne_bytes()];
    first_call.write(address, &[header.as_flattened(), instructions].concat())?;

    let mut repeated = first_call.registers;
    repeated.rip -= INSTRUCTION_BYTES;
    repeated.rax = repeated.orig_rax;
    let calls = [
        (libc::SYS_prctl, [libc::PR_SET_NO_NEW_PRIVS as u64, 1, 0]),
        (libc::SYS_seccomp, [libc::SECCOMP_SET_MODE_FILTER.into(), 0, address]),
    ];
    for (index, (number, [first, second, third])) in calls.into_iter().enumerate() {
        if index > 0 {
            tracees.step_to_boundary(exec.thread)?;
        }
        let mut call = first_call.registers;
        (call.orig_rax, call.rdi, call.rsi, call.rdx) = (number as u64, first, second, third);
        (call.r10, call.r8) = (0, 0);
        first_call.set_registers(call)?;
        let result = tracees.step_to_boundary(exec.thread)?.result();
        if result < 0 {
            let error = io::Error::from_raw_os_error(-result as i32);
            return Err(
                io::Error::other(format!("this machine forbids seccomp filters: {error}")).into()
            );
        }
        first_call.set_registers(repeated)?;
    }
    Ok(())
}
