//! Chooses the handler of a system call.
//!
//! ```text
//!   the call's number ──▶ files · descriptors · sockets · time · processes · signals · the machine
//! ```

#![expect(non_upper_case_globals, reason = "the names of the C library")]

use super::{
    copies::CopyArgument,
    locations::{
        LastLink::{self, Followed, Unfollowed},
        PathArgument,
    },
    prelude::*,
    users::Identity::{Group, User},
};
use crate::linux::tracer::filter::name_of;
use libc::*;

/// Returns whether a signal's handler makes a call fail even with `SA_RESTART`.
pub(super) fn never_restarts(number: c_long) -> bool {
    [
        SYS_poll,
        SYS_ppoll,
        SYS_select,
        SYS_pselect6,
        SYS_epoll_wait,
        SYS_epoll_pwait,
        SYS_epoll_pwait2,
        SYS_pause,
        SYS_rt_sigsuspend,
        SYS_rt_sigtimedwait,
    ]
    .contains(&number)
}

impl Call<'_, '_> {
    #[expect(clippy::match_same_arms, reason = "the calls are grouped by their subject")]
    #[expect(clippy::many_single_char_names, reason = "the handlers name the arguments")]
    pub(super) fn dispatch(&mut self) -> Served {
        let [a, b, c, d, e, f] = self.arguments;
        // The path in an argument, which starts at the current folder or at the preceding argument.
        let path = |index| PathArgument { base: HERE, index };
        let path_at = |index: usize| PathArgument { base: self.arguments[index - 1], index };
        let end = |descriptor, offset| CopyArgument { descriptor, offset };
        match self.number {
            // Bytes.
            SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_preadv2 | SYS_recvfrom
            | SYS_recvmsg => self.read(),
            SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_sendto
            | SYS_sendmsg => self.write(),
            SYS_ftruncate => self.truncate_descriptor(a, b),
            SYS_truncate => self.truncate_path(path(0), b),
            SYS_fallocate => self.allocate(a, b as c_int, (c, d)),
            SYS_fadvise64 => self.drop_cache(a, (b, c)),
            SYS_mmap => self.map(e, c as c_int, d as c_int),
            SYS_sendfile => self.copy([end(b, c), end(a, 0)], d, 0),
            SYS_splice | SYS_copy_file_range => self.copy([end(a, b), end(c, d)], e, f as u32),

            // Syncs.
            SYS_fsync | SYS_fdatasync => self.sync(a),
            SYS_msync => self.sync_map(a..a.saturating_add(b), c as c_int),
            SYS_sync | SYS_syncfs => self.sync_all(),
            SYS_sync_file_range => Ok(Reply::Pass),

            // Names.
            SYS_open => self.open(path(0), b as c_int),
            SYS_creat => self.open(path(0), O_CREAT | O_WRONLY | O_TRUNC),
            SYS_openat => self.open(path_at(1), c as c_int),
            SYS_mkdir => self.make_directory(path(0)),
            SYS_mkdirat => self.make_directory(path_at(1)),
            SYS_mknod => self.make_node(path(0)),
            SYS_mknodat => self.make_node(path_at(1)),
            SYS_unlink => self.remove(path(0), 0),
            SYS_rmdir => self.remove(path(0), AT_REMOVEDIR),
            SYS_unlinkat => self.remove(path_at(1), c as c_int),
            SYS_rename => self.rename([path(0), path(1)], 0),
            SYS_renameat => self.rename([path_at(1), path_at(3)], 0),
            SYS_renameat2 => self.rename([path_at(1), path_at(3)], e as u32),
            SYS_link => self.link([path(0), path(1)], 0),
            SYS_linkat => self.link([path_at(1), path_at(3)], self.arguments[4] as c_int),
            SYS_symlink => self.link_symbolically(path(1)),
            SYS_symlinkat => self.link_symbolically(path_at(2)),

            // Metadata.
            SYS_stat => self.stat(path(0), 0, b),
            SYS_lstat => self.stat(path(0), AT_SYMLINK_NOFOLLOW, b),
            SYS_newfstatat => self.stat(path_at(1), d as c_int, c),
            SYS_statx => self.stat(path_at(1), c as c_int, e),
            SYS_fstat => self.stat_descriptor(a, b),
            SYS_statfs => self.stat_file_system(Some(path(0)), b),
            SYS_fstatfs => self.stat_file_system(None, b),
            SYS_readlink => self.read_link(path(0), b, c),
            SYS_readlinkat => self.read_link(path_at(1), c, d),
            SYS_getcwd => self.current_folder(a, b),
            SYS_getdents64 => self.list(a, b, c as u32),
            SYS_utime | SYS_utimes => self.set_times(path(0), b, 0),
            SYS_utimensat => self.set_times(path_at(1), c, d as c_int),
            SYS_chown => self.change_owner(path(0), 0),
            SYS_lchown => self.change_owner(path(0), AT_SYMLINK_NOFOLLOW),
            SYS_fchownat => self.change_owner(path_at(1), e as c_int),
            SYS_fchown => self.kind(a).map(|_| Reply::Value(0)).map_err(Into::into),
            SYS_chmod => self.change_mode(path(0), b as u32),
            SYS_fchmodat => self.change_mode(path_at(1), c as u32),
            SYS_fchmod => self.change_mode_of_descriptor(a, b as u32),
            SYS_setxattr | SYS_removexattr => self.change_attribute(path(0), Followed),
            SYS_lsetxattr | SYS_lremovexattr => self.change_attribute(path(0), Unfollowed),
            SYS_fsetxattr | SYS_fremovexattr => self.change_attribute_of_descriptor(a),
            SYS_access | SYS_chdir | SYS_getxattr | SYS_listxattr => {
                self.pass_at(path(0), Followed)
            }
            SYS_lgetxattr | SYS_llistxattr => self.pass_at(path(0), Unfollowed),
            SYS_faccessat => self.pass_at(path_at(1), Followed),
            SYS_faccessat2 => self.pass_at(path_at(1), LastLink::of_flags(d as c_int)),
            SYS_inotify_init | SYS_inotify_init1 => Ok(Reply::Pass),
            SYS_inotify_add_watch => self.watch(path(1), c as u32),

            // Descriptors.
            SYS_close => self.close(a),
            SYS_dup2 | SYS_dup3 => self.close(b),
            SYS_close_range => self.close_range(a as u32, b as u32, c as u32),
            SYS_fcntl => self.control_descriptor(a, b as c_int, c),
            SYS_ioctl => self.control_device(a, b as u32, c),
            SYS_flock => self.lock_file(b as c_int),
            SYS_poll => self.poll(a, b, Self::millis(c), 0),
            SYS_ppoll => self.poll(a, b, self.memory.read_timeout(c, Fraction::Nanos)?, d),
            SYS_select => self.select(Fraction::Micros, 0),
            SYS_pselect6 if f == 0 => self.select(Fraction::Nanos, 0),
            SYS_pselect6 => self.select(Fraction::Nanos, self.memory.read_word(f)?),
            SYS_epoll_wait => self.wait_for_events(Self::millis(d), 0),
            SYS_epoll_pwait => self.wait_for_events(Self::millis(d), e),
            SYS_epoll_pwait2 => {
                self.wait_for_events(self.memory.read_timeout(d, Fraction::Nanos)?, e)
            }
            SYS_epoll_ctl => {
                self.wake_io();
                Ok(Reply::Pass)
            }

            // Sockets.
            SYS_socket => self.open_socket(a as c_int, b as c_int, c as c_int),
            SYS_socketpair => self.open_pair(a as c_int, b as c_int),
            SYS_bind => self.bind(a, b, c as u32),
            SYS_listen => self.listen(a),
            SYS_connect => self.connect(a, b, c as u32),
            SYS_accept => self.accept(a, (b, c), 0),
            SYS_accept4 => self.accept(a, (b, c), d as c_int),
            SYS_shutdown => self.shut_down(a, b as c_int),
            SYS_getsockname | SYS_getpeername => self.name_socket(a, (b, c)),
            SYS_setsockopt => self.set_option(a, (b as c_int, c as c_int), d, e as u32),
            SYS_getsockopt => self.get_option(a, (b as c_int, c as c_int), (d, e)),

            // Time.
            SYS_clock_gettime | SYS_gettimeofday | SYS_time => self.read_clock(),
            SYS_clock_getres => self.clock_resolution(a as c_int, b),
            SYS_nanosleep => self.sleep(CLOCK_MONOTONIC, 0, a, b),
            SYS_clock_nanosleep => self.sleep(a as c_int, b as c_int, c, d),
            SYS_sched_yield => {
                self.is_fruitless = true;
                DONE
            }
            SYS_alarm => self.set_alarm(a as u32),
            SYS_getitimer => self.interval_timer(a as c_int, 0, b),
            SYS_setitimer => self.interval_timer(a as c_int, b, c),
            SYS_timerfd_create => self.open_timer(a as c_int, b as c_int),
            SYS_timerfd_settime => self.set_timer_file(a, b as c_int, c, d),
            SYS_timerfd_gettime => self.set_timer_file(a, 0, 0, b),
            SYS_timer_create => self.create_timer(a as c_int, b, c),
            SYS_timer_settime => self.set_posix_timer(a as i32, b as c_int, c, d),
            SYS_timer_gettime => self.set_posix_timer(a as i32, 0, 0, b),
            SYS_timer_delete => self.delete_timer(a as i32),
            SYS_timer_getoverrun => self.count_overruns(a as i32),
            SYS_futex => self.futex(),

            // Processes.
            SYS_clone => self.clone_thread(a as c_int),
            SYS_fork => self.clone_thread(0),
            SYS_vfork => self.clone_thread(CLONE_VFORK),
            SYS_execve => self.execute(path(0)),
            SYS_execveat => self.execute(path_at(1)),
            SYS_exit => self.exit_thread(),
            SYS_exit_group => self.exit_process(),
            SYS_wait4 => self.wait_for_process(a as i32, b, c as c_int, d),
            SYS_waitid => self.wait_for_id(a as idtype_t, b as i32, c, d as c_int),
            SYS_getpid => value(self.process.0),
            SYS_gettid => value(self.thread.0),
            SYS_getppid => value(self.machine.kernel.processes.parent_or_init(self.process).0),
            SYS_getpgrp | SYS_getpgid | SYS_getsid | SYS_setpgid | SYS_setsid => self.group_call(),
            SYS_set_tid_address => {
                self.machine.thread(self.thread).clear_address = a;
                value(self.thread.0)
            }
            SYS_set_robust_list => {
                self.machine.thread(self.thread).robust_list = a;
                DONE
            }
            SYS_prctl => self.control_process(a as c_int, b),
            SYS_prlimit64 => self.limit_process(a as i32),

            // Users.
            SYS_getuid => value(self.credentials(User)[0]),
            SYS_geteuid => value(self.credentials(User)[1]),
            SYS_getgid => value(self.credentials(Group)[0]),
            SYS_getegid => value(self.credentials(Group)[1]),
            SYS_getresuid => self.get_credentials(User, [a, b, c]),
            SYS_getresgid => self.get_credentials(Group, [a, b, c]),
            SYS_setuid => self.set_credentials(User, [a, a, a]),
            SYS_setgid => self.set_credentials(Group, [a, a, a]),
            SYS_setreuid => self.set_credentials(User, [a, b, b]),
            SYS_setregid => self.set_credentials(Group, [a, b, b]),
            SYS_setresuid => self.set_credentials(User, [a, b, c]),
            SYS_setresgid => self.set_credentials(Group, [a, b, c]),
            SYS_setfsuid => value(self.credentials(User)[1]),
            SYS_setfsgid => value(self.credentials(Group)[1]),
            SYS_getgroups | SYS_setgroups | SYS_capset => DONE,
            SYS_capget => self.get_capabilities(a, b),

            // Signals.
            SYS_kill => self.signal_processes(a as i32, b as c_int),
            SYS_tkill => self.signal_thread(None, a as i32, b as c_int, 0),
            SYS_tgkill => self.signal_thread(Some(a as i32), b as i32, c as c_int, 0),
            SYS_rt_tgsigqueueinfo => self.signal_thread(Some(a as i32), b as i32, c as c_int, d),
            SYS_rt_sigqueueinfo => self.queue_signal(a as i32, b as c_int, c),
            SYS_rt_sigaction => self.set_fault_action(b),
            SYS_pause => self.suspend(0),
            SYS_rt_sigsuspend => self.suspend(a),
            SYS_rt_sigtimedwait => self.wait_for_signal(a, b, c),
            SYS_signalfd => self.open_signal_file(a as c_int, b, 0),
            SYS_signalfd4 => self.open_signal_file(a as c_int, b, d as c_int),

            // Memory.
            SYS_brk => self.move_break(a),
            SYS_shmget => self.open_segment(a as i32, b, c as c_int),
            SYS_shmat => self.attach_segment(a as u32 as usize, b, c as c_int),
            SYS_shmdt => self.detach_segment(a),
            SYS_shmctl => self.control_segment(a as u32 as usize, b as c_int, c),

            _ => self.system_call(),
        }
    }

    /// Refuses a call that has no handler.
    pub(super) fn refuse_unknown(&mut self) -> Served {
        let feature = match (self.number, name_of(self.number)) {
            (SYS_io_uring_setup, _) => "`io_uring`".to_owned(),
            (SYS_io_setup, _) => "Linux's asynchronous I/O".to_owned(),
            (_, Some(name)) => format!("`{name}`"),
            (number, None) => format!("the system call {number}"),
        };
        self.refuse(feature, Errno::ENOSYS)
    }

    /// Decodes a timeout in milliseconds, where a negative one is unlimited.
    fn millis(argument: u64) -> Option<Duration> {
        u64::try_from(argument as c_int).ok().map(Duration::from_millis)
    }
}
