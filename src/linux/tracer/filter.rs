//! The allow-list: the seccomp filters that decide which calls Linux may run for a program.
//!
//! ```text
//!   free      Linux runs it without a stop
//!   deferred  locks and private maps: free, until a second thread starts or reads must be noticed
//!   measured  `POSIX_FADV_DONTNEED`: free until version 7, and then traced
//!   traced    it stops, and Linux may run it once the tracer has looked
//!   trapped   all others. It stops with SIGSYS, and Linux never runs it
//! ```
//!
//! Linux applies the filters again to a call that a tracer has changed. So no bug of the tracer lets a
//! program create, bind or connect a socket, or send a signal. Its only real sockets are connected pairs.
//!
//! The classes are part of the model: a call that stops takes time, and may switch threads.

use super::{
    Halt,
    memory::{WORD_BYTES, bytes_of},
    sync_errors::{F_GETSIG, F_SETSIG},
    tracees::{Group, Tracee},
    vdso::SCRATCH,
};
use crate::engine::api::tracer::KernelModel;
use nix::libc::{self, c_int, c_long};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, TargetArch,
};
use std::{collections::BTreeMap, sync::LazyLock};

/// Lists calls with their names.
macro_rules! calls {
    ($($name:ident)*) => { &[$((libc::$name, stringify!($name))),*] };
}
type Calls = &'static [(c_long, &'static str)];

/// They are deterministic, never block, and change nothing that another thread waits for.
const FREE: Calls = calls! {
    SYS_munmap SYS_mprotect SYS_madvise SYS_mremap SYS_mincore SYS_membarrier SYS_arch_prctl
    SYS_rt_sigprocmask SYS_rt_sigreturn SYS_rt_sigpending SYS_sigaltstack SYS_lseek SYS_umask
    SYS_getrlimit SYS_setrlimit SYS_fadvise64 SYS_readahead SYS_fchdir SYS_dup SYS_pipe SYS_pipe2
    SYS_eventfd SYS_eventfd2 SYS_epoll_create SYS_epoll_create1 SYS_memfd_create
    SYS_sched_get_priority_min SYS_sched_get_priority_max SYS_fgetxattr SYS_flistxattr
    SYS_inotify_rm_watch
};

/// Some are always emulated, and are here only because this stop is cheaper than a trap.
const TRACED: Calls = calls! {
    SYS_futex SYS_read SYS_write SYS_epoll_wait SYS_epoll_pwait SYS_epoll_pwait2 SYS_nanosleep
    SYS_clock_nanosleep SYS_clock_gettime SYS_clock_getres SYS_gettimeofday SYS_time SYS_sched_yield
    SYS_readv SYS_writev SYS_pread64 SYS_preadv SYS_preadv2 SYS_pwrite64 SYS_pwritev SYS_pwritev2
    SYS_recvfrom SYS_recvmsg SYS_sendto SYS_sendmsg SYS_poll SYS_ppoll SYS_select SYS_pselect6
    SYS_epoll_ctl SYS_close SYS_close_range SYS_dup2 SYS_dup3 SYS_flock SYS_mmap SYS_msync SYS_brk
    SYS_fsync SYS_fdatasync SYS_sync SYS_syncfs SYS_sync_file_range SYS_truncate SYS_ftruncate
    SYS_fallocate SYS_sendfile SYS_copy_file_range
    SYS_open SYS_openat SYS_creat SYS_mkdir SYS_mkdirat SYS_mknod SYS_mknodat SYS_rmdir SYS_unlink
    SYS_unlinkat SYS_rename SYS_renameat SYS_renameat2 SYS_link SYS_linkat SYS_symlink SYS_symlinkat
    SYS_stat SYS_lstat SYS_fstat SYS_newfstatat SYS_statx SYS_statfs SYS_fstatfs SYS_access
    SYS_faccessat SYS_faccessat2 SYS_readlink SYS_readlinkat SYS_getdents64 SYS_getcwd SYS_chdir
    SYS_chmod SYS_fchmod SYS_fchmodat SYS_chown SYS_lchown SYS_fchown SYS_fchownat SYS_utime
    SYS_utimes SYS_utimensat SYS_getxattr SYS_lgetxattr SYS_listxattr SYS_llistxattr SYS_setxattr
    SYS_lsetxattr SYS_fsetxattr SYS_removexattr SYS_lremovexattr SYS_fremovexattr SYS_inotify_init
    SYS_inotify_init1 SYS_inotify_add_watch
    SYS_accept SYS_accept4 SYS_shutdown SYS_getsockname SYS_getpeername SYS_getsockopt SYS_setsockopt
    SYS_fork SYS_vfork SYS_execve SYS_execveat SYS_exit SYS_exit_group SYS_wait4 SYS_waitid
    SYS_set_tid_address SYS_set_robust_list SYS_getpid SYS_gettid SYS_getppid SYS_getuid SYS_geteuid
    SYS_getgid SYS_getegid SYS_rt_sigaction SYS_rt_sigsuspend SYS_rt_sigtimedwait SYS_pause
    SYS_alarm SYS_getitimer SYS_setitimer SYS_timerfd_settime SYS_timerfd_gettime
    SYS_getrandom SYS_getrusage SYS_times SYS_sysinfo SYS_uname SYS_getcpu SYS_sched_getaffinity
};

/// Their class depends on their arguments.
const CONDITIONAL: Calls = calls! {
    SYS_clone SYS_socketpair SYS_fcntl SYS_ioctl SYS_prctl SYS_prlimit64 SYS_seccomp
};

/// The trapped calls that messages name. Others have only their numbers there.
const TRAPPED: Calls = calls! {
    SYS_socket SYS_bind SYS_listen SYS_connect SYS_sendmmsg SYS_recvmmsg SYS_kill SYS_tkill SYS_tgkill
    SYS_rt_sigqueueinfo SYS_rt_tgsigqueueinfo SYS_signalfd SYS_signalfd4 SYS_timerfd_create
    SYS_timer_create SYS_timer_settime SYS_timer_gettime SYS_timer_delete SYS_timer_getoverrun
    SYS_clone3 SYS_rseq SYS_setsid SYS_setpgid
    SYS_shmget SYS_shmat SYS_shmdt SYS_shmctl SYS_semget SYS_msgget SYS_mq_open
    SYS_splice SYS_tee SYS_vmsplice SYS_openat2 SYS_getdents SYS_ptrace SYS_process_vm_readv
    SYS_process_vm_writev SYS_personality SYS_unshare SYS_setns SYS_mount SYS_chroot
    SYS_userfaultfd SYS_perf_event_open SYS_bpf SYS_futex_waitv SYS_adjtimex SYS_clock_settime
    SYS_settimeofday SYS_keyctl SYS_add_key SYS_name_to_handle_at SYS_fanotify_init SYS_capset
    SYS_sched_rr_get_interval
};

/// With these flags, a child would leave the tracer, its family or its namespaces.
pub(super) const FORBIDDEN_CLONE_FLAGS: c_int = libc::CLONE_UNTRACED
    | libc::CLONE_PARENT
    | libc::CLONE_PIDFD
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET;
/// The bits of a socket's type that are not flags.
pub(super) const SOCKET_TYPE_MASK: c_int = 0xf;
/// A pair for datagrams could send to any path.
pub(super) const PAIR_TYPES: [c_int; 2] = [libc::SOCK_STREAM, libc::SOCK_SEQPACKET];

const FREE_FCNTLS: [c_int; 7] = [
    libc::F_GETFD,
    libc::F_GETFL,
    libc::F_SETFL,
    libc::F_GETPIPE_SZ,
    libc::F_SETPIPE_SZ,
    libc::F_ADD_SEALS,
    libc::F_GET_SEALS,
];
/// A database makes many of these, and a single thread has no waiter to wake.
const DEFERRED_FCNTLS: [c_int; 2] = [libc::F_SETLK, libc::F_OFD_SETLK];
/// `F_SETOWN` and leases are missing, because they would signal any process.
pub(super) const TRACED_FCNTLS: [c_int; 9] = [
    libc::F_DUPFD,
    libc::F_DUPFD_CLOEXEC,
    libc::F_SETFD,
    libc::F_GETLK,
    libc::F_SETLK,
    libc::F_SETLKW,
    libc::F_OFD_GETLK,
    libc::F_OFD_SETLK,
    libc::F_OFD_SETLKW,
];
/// Other requests on a socket would reach the machine's interfaces.
pub(super) const TRACED_IOCTLS: [c_int; 5] = [
    libc::FIONREAD as c_int,
    libc::FIONBIO as c_int,
    libc::FIOCLEX as c_int,
    libc::FIONCLEX as c_int,
    libc::TCGETS as c_int,
];
const FREE_PRCTLS: [c_int; 3] = [libc::PR_SET_NAME, libc::PR_GET_NAME, libc::PR_SET_NO_NEW_PRIVS];

/// Returns the name of a call, if it is listed.
pub(super) fn name_of(number: c_long) -> Option<&'static str> {
    let mut all = [FREE, TRACED, CONDITIONAL, TRAPPED].into_iter().flatten();
    all.find(|(listed, _)| *listed == number)?.1.strip_prefix("SYS_")
}

/// The calls that a filter lists. One without rules is listed with any arguments.
#[derive(Clone, Default)]
struct Rules(BTreeMap<c_long, Vec<SeccompRule>>);

impl Rules {
    fn add(&mut self, calls: Calls) {
        self.0.extend(calls.iter().map(|(number, _)| (*number, Vec::new())));
    }

    /// Lists a call if each argument, by its index, has a value in the bits of a mask.
    fn add_if(&mut self, call: c_long, tests: &[(u8, c_int, c_int)]) -> Result<(), BackendError> {
        let mut conditions = Vec::new();
        for &(argument, mask, value) in tests {
            let comparison = SeccompCmpOp::MaskedEq(mask.cast_unsigned().into());
            let value = value.cast_unsigned().into();
            let length = SeccompCmpArgLen::Dword;
            conditions.push(SeccompCondition::new(argument, length, comparison, value)?);
        }
        self.0.entry(call).or_default().push(SeccompRule::new(conditions)?);
        Ok(())
    }

    fn add_values(
        &mut self,
        call: c_long,
        argument: u8,
        values: &[c_int],
    ) -> Result<(), BackendError> {
        values.iter().try_for_each(|value| self.add_if(call, &[(argument, -1, *value)]))
    }

    /// The filter kills a process that uses another ABI.
    fn compile(
        self,
        listed: SeccompAction,
        otherwise: SeccompAction,
    ) -> Result<BpfProgram, BackendError> {
        SeccompFilter::new(self.0, otherwise, listed, TargetArch::x86_64)?.try_into()
    }
}

/// Returns the filter that traces, the one that traps, and those that trace the measured and the
/// deferred calls. Linux takes the strictest result.
fn compile() -> Result<[BpfProgram; 4], BackendError> {
    let mut measured = Rules::default();
    measured.add_values(libc::SYS_fadvise64, 3, &[libc::POSIX_FADV_DONTNEED])?;

    let mut deferred = Rules::default();
    deferred.add_values(libc::SYS_fcntl, 1, &DEFERRED_FCNTLS)?;
    deferred.add_if(libc::SYS_mmap, &[(3, libc::MAP_SHARED | libc::MAP_ANONYMOUS, 0)])?;

    let mut free = deferred.clone();
    free.add(FREE);
    free.add_values(libc::SYS_fcntl, 1, &FREE_FCNTLS)?;
    free.add_values(libc::SYS_prctl, 0, &FREE_PRCTLS)?;
    free.add_values(libc::SYS_prlimit64, 0, &[0])?;
    for kind in PAIR_TYPES {
        free.add_if(libc::SYS_socketpair, &[(0, -1, libc::AF_UNIX), (1, SOCKET_TYPE_MASK, kind)])?;
    }
    free.add_if(libc::SYS_mmap, &[(3, libc::MAP_ANONYMOUS, libc::MAP_ANONYMOUS)])?;
    // Only a change of the handler of SIGSEGV stops, because `instructions` may have to restore it.
    let length = SeccompCmpArgLen::Dword;
    let other = SeccompCmpOp::Ne;
    let is_other_signal = SeccompCondition::new(0, length, other, libc::SIGSEGV as u64)?;
    free.0.insert(libc::SYS_rt_sigaction, vec![SeccompRule::new(vec![is_other_signal])?]);

    let mut permitted = free.clone();
    permitted.add(TRACED);
    permitted.add_values(libc::SYS_seccomp, 0, &[libc::SECCOMP_SET_MODE_FILTER as c_int])?;
    permitted.add_values(libc::SYS_fcntl, 1, &TRACED_FCNTLS)?;
    permitted.add_values(libc::SYS_fcntl, 1, &[F_SETSIG, F_GETSIG])?;
    permitted.add_values(libc::SYS_ioctl, 1, &TRACED_IOCTLS)?;
    permitted.add_if(libc::SYS_clone, &[(0, FORBIDDEN_CLONE_FLAGS, 0)])?;
    let trace = || SeccompAction::Trace(0);
    Ok([
        free.compile(SeccompAction::Allow, trace())?,
        permitted.compile(SeccompAction::Allow, SeccompAction::Trap)?,
        measured.compile(trace(), SeccompAction::Allow)?,
        deferred.compile(trace(), SeccompAction::Allow)?,
    ])
}

/// Each filter as a `sock_fprog` for the address `SCRATCH`, followed by its instructions.
static PROGRAMS: LazyLock<[Vec<u8>; 4]> = LazyLock::new(|| {
    compile().expect("the filters are valid").map(|instructions| {
        let mut bytes = bytes_of(&[instructions.len() as u64, SCRATCH.start + 2 * WORD_BYTES]);
        for instruction in &instructions {
            bytes.extend(instruction.code.to_ne_bytes());
            bytes.extend([instruction.jt, instruction.jf]);
            bytes.extend(instruction.k.to_ne_bytes());
        }
        assert!(SCRATCH.contains(&(SCRATCH.start + bytes.len() as u64)), "a filter fits");
        bytes
    })
});

/// Installs the filters in the first process. Its threads and children inherit them.
pub(super) fn install(
    model: KernelModel,
    tracee: &mut Tracee,
    group: &mut Group,
) -> Result<(), Halt> {
    let count = if model.is_measured() { 3 } else { 2 };
    install_programs(&PROGRAMS[..count], tracee, group)
}

/// Makes the deferred calls stop. The process must have one thread, and no child.
pub(super) fn trace_deferred_calls(tracee: &mut Tracee, group: &mut Group) -> Result<(), Halt> {
    install_programs(&PROGRAMS[3..], tracee, group)
}

fn install_programs(
    programs: &[Vec<u8>],
    tracee: &mut Tracee,
    group: &mut Group,
) -> Result<(), Halt> {
    for program in programs {
        tracee.memory().write(SCRATCH.start, program)?;
        let mode = libc::SECCOMP_SET_MODE_FILTER.into();
        let arguments = [mode, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, SCRATCH.start, 0, 0, 0];
        tracee.inject(group, "install a seccomp filter", libc::SYS_seccomp, arguments)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_call_is_in_two_classes() {
        let mut numbers: Vec<_> =
            [FREE, TRACED, CONDITIONAL, TRAPPED].into_iter().flatten().map(|it| it.0).collect();
        let count = numbers.len();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), count);
        assert_eq!(name_of(libc::SYS_connect), Some("connect"));
    }
}
