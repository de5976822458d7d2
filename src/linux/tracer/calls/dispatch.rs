//! Chooses the handler of a system call.
//!
//! ```text
//!   the call's number ──▶ files · descriptors · sockets · time · processes · signals · the machine
//! ```

#![expect(non_upper_case_globals, reason = "the names of the C library")]

use super::{
    arguments::{Argument, ResultBuffer},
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
        let [a, b, c, d, e, f] = self.arguments.map(Argument);
        // The path in an argument, which starts at the current folder or at the preceding argument.
        let path = |index| PathArgument { base: Fd::HERE, index };
        let path_at = |index: usize| PathArgument { base: self.argument(index - 1), index };
        let end = |descriptor, offset| CopyArgument { descriptor, offset };
        let timeout = |time: Argument| self.memory.read_timeout::<timespec>(time.into());
        match self.number {
            // Bytes.
            SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_preadv2 | SYS_recvfrom
            | SYS_recvmsg => self.read(a.into()),
            SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_sendto
            | SYS_sendmsg => self.write(a.into()),
            SYS_ftruncate => self.truncate_descriptor(a.into(), b.into()),
            SYS_truncate => self.truncate_path(path(0), b.into()),
            SYS_fallocate => self.allocate(a.into(), b.into(), (c.into(), d.into())),
            SYS_fadvise64 => self.drop_cache(a.into(), (b.into(), c.into())),
            SYS_mmap => self.map(e.into(), c.into(), d.into()),
            SYS_sendfile => {
                self.copy([end(b.into(), c.into()), end(a.into(), Pointer::NULL)], d.into(), 0)
            }
            SYS_splice | SYS_copy_file_range => {
                self.copy([end(a.into(), b.into()), end(c.into(), d.into())], e.into(), f.into())
            }

            // Syncs.
            SYS_fsync | SYS_fdatasync => self.sync(a.into()),
            SYS_msync => self.sync_map(a.into(), b.into(), c.into()),
            SYS_sync => self.sync_all(None),
            SYS_syncfs => self.sync_all(Some(a.into())),
            SYS_sync_file_range => Ok(Reply::Pass),

            // Names.
            SYS_open => self.open(path(0), b.into()),
            SYS_creat => self.open(path(0), O_CREAT | O_WRONLY | O_TRUNC),
            SYS_openat => self.open(path_at(1), c.into()),
            SYS_mkdir => self.make_directory(path(0)),
            SYS_mkdirat => self.make_directory(path_at(1)),
            SYS_mknod => self.make_node(path(0)),
            SYS_mknodat => self.make_node(path_at(1)),
            SYS_unlink => self.remove(path(0), 0),
            SYS_rmdir => self.remove(path(0), AT_REMOVEDIR),
            SYS_unlinkat => self.remove(path_at(1), c.into()),
            SYS_rename => self.rename([path(0), path(1)], 0),
            SYS_renameat => self.rename([path_at(1), path_at(3)], 0),
            SYS_renameat2 => self.rename([path_at(1), path_at(3)], e.into()),
            SYS_link => self.link([path(0), path(1)], 0),
            SYS_linkat => self.link([path_at(1), path_at(3)], e.into()),
            SYS_symlink => self.link_symbolically(path(1)),
            SYS_symlinkat => self.link_symbolically(path_at(2)),

            // Metadata.
            SYS_stat => self.stat(path(0), 0, b.into()),
            SYS_lstat => self.stat(path(0), AT_SYMLINK_NOFOLLOW, b.into()),
            SYS_newfstatat => self.stat(path_at(1), d.into(), c.into()),
            SYS_statx => self.stat(path_at(1), c.into(), e.into()),
            SYS_fstat => self.stat_descriptor(a.into(), b.into()),
            SYS_statfs => self.stat_file_system(Some(path(0)), b.into()),
            SYS_fstatfs => self.stat_file_system(None, b.into()),
            SYS_readlink => self.read_link(path(0), b.into(), c.into()),
            SYS_readlinkat => self.read_link(path_at(1), c.into(), d.into()),
            SYS_getcwd => self.current_folder(a.into(), b.into()),
            SYS_getdents64 => self.list(a.into(), b.into(), c.into()),
            SYS_utime | SYS_utimes => self.set_times(path(0), b.into(), 0),
            SYS_utimensat => self.set_times(path_at(1), c.into(), d.into()),
            SYS_chown => self.change_owner(path(0), 0),
            SYS_lchown => self.change_owner(path(0), AT_SYMLINK_NOFOLLOW),
            SYS_fchownat => self.change_owner(path_at(1), e.into()),
            SYS_fchown => self.kind(a.into()).map(|_| Reply::Value(0)).map_err(Into::into),
            SYS_chmod => self.change_mode(path(0), b.into()),
            SYS_fchmodat => self.change_mode(path_at(1), c.into()),
            SYS_fchmod => self.change_mode_of_descriptor(a.into(), b.into()),
            SYS_setxattr | SYS_removexattr => self.change_attribute(path(0), Followed),
            SYS_lsetxattr | SYS_lremovexattr => self.change_attribute(path(0), Unfollowed),
            SYS_fsetxattr | SYS_fremovexattr => self.change_attribute_of_descriptor(a.into()),
            SYS_access | SYS_chdir | SYS_getxattr | SYS_listxattr => {
                self.pass_at(path(0), Followed)
            }
            SYS_lgetxattr | SYS_llistxattr => self.pass_at(path(0), Unfollowed),
            SYS_faccessat => self.pass_at(path_at(1), Followed),
            SYS_faccessat2 => self.pass_at(path_at(1), LastLink::of_flags(d.into())),
            SYS_inotify_init | SYS_inotify_init1 => Ok(Reply::Pass),
            SYS_inotify_add_watch => self.watch(path(1), c.into()),

            // Descriptors.
            SYS_close => self.close(a.into()),
            SYS_dup2 | SYS_dup3 => self.close(b.into()),
            SYS_close_range => self.close_range(a.into(), b.into(), c.into()),
            SYS_fcntl => self.control_descriptor(a.into(), b.into(), c),
            SYS_ioctl => self.control_device(a.into(), b.into(), c.into()),
            SYS_flock => self.lock_file(b.into()),
            SYS_poll => self.poll(a.into(), b.into(), c.timeout_in_millis(), Pointer::NULL),
            SYS_ppoll => self.poll(a.into(), b.into(), timeout(c)?, d.into()),
            SYS_select => {
                self.select::<timeval>(a.into(), [b, c, d].map(Into::into), e.into(), Pointer::NULL)
            }
            SYS_pselect6 => self.select::<timespec>(
                a.into(),
                [b, c, d].map(Into::into),
                e.into(),
                self.mask_of_select(f.into())?,
            ),
            SYS_epoll_wait => self.wait_for_events(
                a.into(),
                (b.into(), c.into()),
                d.timeout_in_millis(),
                Pointer::NULL,
            ),
            SYS_epoll_pwait => self.wait_for_events(
                a.into(),
                (b.into(), c.into()),
                d.timeout_in_millis(),
                e.into(),
            ),
            SYS_epoll_pwait2 => {
                self.wait_for_events(a.into(), (b.into(), c.into()), timeout(d)?, e.into())
            }
            SYS_epoll_ctl => self.control_events(a.into(), b.into(), c.into(), d.into()),

            // Sockets.
            SYS_socket => self.open_socket(a.into(), b.into(), c.into()),
            SYS_socketpair => self.open_pair(a.into(), b.into()),
            SYS_bind => self.bind(a.into(), b.into(), c.into()),
            SYS_listen => self.listen(a.into(), b.into()),
            SYS_connect => self.connect(a.into(), b.into(), c.into()),
            SYS_accept => self.accept(a.into(), ResultBuffer::of(b, c), 0),
            SYS_accept4 => self.accept(a.into(), ResultBuffer::of(b, c), d.into()),
            SYS_shutdown => self.shut_down(a.into(), b.into()),
            SYS_getsockname | SYS_getpeername => self.name_socket(a.into(), ResultBuffer::of(b, c)),
            SYS_setsockopt => self.set_option(a.into(), (b.into(), c.into()), d.into(), e.into()),
            SYS_getsockopt => {
                self.get_option(a.into(), (b.into(), c.into()), ResultBuffer::of(d, e))
            }

            // Time.
            SYS_clock_gettime => self.get_time(a.into(), b.into()),
            SYS_gettimeofday => self.get_time_of_day(a.into(), b.into()),
            SYS_time => self.get_seconds(a.into()),
            SYS_clock_getres => self.clock_resolution(a.into(), b.into()),
            SYS_nanosleep => self.sleep(CLOCK_MONOTONIC, 0, a.into(), b.into()),
            SYS_clock_nanosleep => self.sleep(a.into(), b.into(), c.into(), d.into()),
            SYS_sched_yield => {
                self.is_fruitless = true;
                DONE
            }
            SYS_alarm => self.set_alarm(a.into()),
            SYS_getitimer => self.get_interval_timer(a.into(), b.into()),
            SYS_setitimer => self.set_interval_timer(a.into(), b.into(), c.into()),
            SYS_timerfd_create => self.open_timer(a.into(), b.into()),
            SYS_timerfd_settime => self.set_timer_file(a.into(), b.into(), c.into(), d.into()),
            SYS_timerfd_gettime => self.get_timer_file(a.into(), b.into()),
            SYS_timer_create => self.create_timer(a.into(), b.into(), c.into()),
            SYS_timer_settime => self.set_posix_timer(a.into(), b.into(), c.into(), d.into()),
            SYS_timer_gettime => self.get_posix_timer(a.into(), b.into()),
            SYS_timer_delete => self.delete_timer(a.into()),
            SYS_timer_getoverrun => self.count_overruns(a.into()),
            SYS_futex => self.futex(a.into(), b.into(), c.into()),

            // Processes.
            SYS_clone => self.clone_thread(a.into()),
            SYS_fork => self.clone_thread(0),
            SYS_vfork => self.clone_thread(CLONE_VFORK),
            SYS_execve => self.execute(path(0)),
            SYS_execveat => self.execute(path_at(1)),
            SYS_exit => self.exit_thread(),
            SYS_exit_group => self.exit_process(),
            SYS_wait4 => self.wait_for_process(a.into(), b.into(), c.into(), d.into()),
            SYS_waitid => self.wait_for_id(a.into(), b.into(), c.into(), d.into(), e.into()),
            SYS_getpid => value(self.process.0),
            SYS_gettid => value(self.thread.0),
            SYS_getppid => value(self.machine.kernel.processes.parent_or_init(self.process).0),
            SYS_getpgrp | SYS_getpgid | SYS_getsid | SYS_setpgid | SYS_setsid => {
                self.group_call(a.into(), b.into())
            }
            SYS_set_tid_address => {
                self.machine.thread(self.thread).clear_address = a.into();
                value(self.thread.0)
            }
            SYS_set_robust_list => {
                self.machine.thread(self.thread).robust_list = a.into();
                DONE
            }
            SYS_prctl => self.control_process(a.into(), b),
            SYS_prlimit64 => self.limit_process(a.into()),

            // Priorities.
            SYS_sched_getaffinity => self.get_affinity(a.into(), c.into()),
            SYS_sched_setaffinity => self.set_affinity(a.into(), b.into(), c.into()),
            SYS_getpriority => self.get_niceness(a.into(), b.into()),
            SYS_setpriority => self.set_niceness(a.into(), b.into(), c.into()),
            SYS_sched_getscheduler => self.get_policy(a.into()),
            SYS_sched_setscheduler => self.set_policy(a.into(), Some(b.into()), c.into()),
            SYS_sched_getparam => self.get_priority(a.into(), b.into()),
            SYS_sched_setparam => self.set_policy(a.into(), None, b.into()),

            // Users.
            SYS_getuid => value(self.credentials(User)[0]),
            SYS_geteuid => value(self.credentials(User)[1]),
            SYS_getgid => value(self.credentials(Group)[0]),
            SYS_getegid => value(self.credentials(Group)[1]),
            SYS_getresuid => self.get_credentials(User, [a, b, c].map(Into::into)),
            SYS_getresgid => self.get_credentials(Group, [a, b, c].map(Into::into)),
            SYS_setuid => self.set_credentials(User, [a, a, a].map(Into::into)),
            SYS_setgid => self.set_credentials(Group, [a, a, a].map(Into::into)),
            SYS_setreuid => self.set_credentials(User, [a, b, b].map(Into::into)),
            SYS_setregid => self.set_credentials(Group, [a, b, b].map(Into::into)),
            SYS_setresuid => self.set_credentials(User, [a, b, c].map(Into::into)),
            SYS_setresgid => self.set_credentials(Group, [a, b, c].map(Into::into)),
            SYS_setfsuid => value(self.credentials(User)[1]),
            SYS_setfsgid => value(self.credentials(Group)[1]),
            SYS_getgroups | SYS_setgroups | SYS_capset => DONE,
            SYS_capget => self.get_capabilities(a.into(), b.into()),

            // Signals.
            SYS_kill => self.signal_processes(a.into(), b.into()),
            SYS_tkill => self.signal_thread(None, a.into(), b.into(), Pointer::NULL),
            SYS_tgkill => self.signal_thread(Some(a.into()), b.into(), c.into(), Pointer::NULL),
            SYS_rt_tgsigqueueinfo => {
                self.signal_thread(Some(a.into()), b.into(), c.into(), d.into())
            }
            SYS_rt_sigqueueinfo => self.queue_signal(a.into(), b.into(), c.into()),
            SYS_rt_sigaction => self.set_fault_action(b.into()),
            SYS_pause => self.suspend(Pointer::NULL),
            SYS_rt_sigsuspend => self.suspend(a.into()),
            SYS_rt_sigtimedwait => self.wait_for_signal(a.into(), b.into(), c.into()),
            SYS_signalfd => self.open_signal_file(a.into(), b.into(), 0),
            SYS_signalfd4 => self.open_signal_file(a.into(), b.into(), d.into()),

            // Memory.
            SYS_brk => self.move_break(a.into()),
            SYS_shmget => self.open_segment(a.into(), b.into(), c.into()),
            SYS_shmat => self.attach_segment(a.into(), b.into(), c.into()),
            SYS_shmdt => self.detach_segment(a.into()),
            SYS_shmctl => self.control_segment(a.into(), b.into(), c.into()),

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
}
