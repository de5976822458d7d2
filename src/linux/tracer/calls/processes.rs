//! The calls that start, end and await threads and processes, with virtual ids.
//!
//! ```text
//!   clone ──Linux──▶ a stopped child ──▶ its virtual id replaces the real one wherever Linux has put that
//! ```

use super::{arguments::Argument, locations::PathArgument, prelude::*};
use crate::linux::{
    kernel::processes::{Selection, USER},
    tracer::{
        Halt,
        linux::{self, SIGNAL_MAX, Until},
        machine::signals::field,
        memory::{Field as _, Memory},
        tracees::Progress,
    },
};

impl Call<'_, '_> {
    pub(super) fn clone_thread(&mut self, flags: c_int) -> Served {
        if self.pending.is_trapped {
            return self
                .refuse("`clone` with a namespace, another parent or a pidfd", Errno::EINVAL);
        }
        if let Some(child) = self.pending.child {
            return self.finish_clone(child);
        }
        // Linux starts no child while a signal is pending.
        if self
            .machine
            .pending_signals(self.thread)?
            .is_some_and(|it| it.pending & !it.blocked != 0)
        {
            return Ok(Reply::Repeat);
        }
        self.machine.trace_deferred_calls()?;
        let (tracee, group) = self.machine.tracee(self.thread);
        if let Progress::Returned(error) = tracee.start(group, self.number, self.arguments)? {
            return value(error);
        }

        let child = self.machine.adopt_child(self.thread, flags & libc::CLONE_THREAD != 0)?;
        let [_, _, parent_word, child_word, ..] = self.arguments;
        let thread = self.machine.thread(child);
        // As in Linux, a bad address does not fail the call.
        if flags & libc::CLONE_PARENT_SETTID != 0 {
            _ = self.memory.write_u32(parent_word, child.0.cast_unsigned());
        }
        if flags & libc::CLONE_CHILD_SETTID != 0 {
            _ = thread.tracee.memory().write_u32(child_word, child.0.cast_unsigned());
        }
        if flags & libc::CLONE_CHILD_CLEARTID != 0 {
            thread.clear_address = child_word;
        }
        if flags & (libc::CLONE_VFORK | libc::CLONE_THREAD) != libc::CLONE_VFORK {
            return self.finish_clone(child);
        }

        self.pending.child = Some(child);
        self.machine.kernel.processes.get_mut(child).waiting_parent = Some(self.thread);
        self.machine.kernel.scheduler.park(self.thread, Wait::Child);
        Err(Failure::Parked)
    }

    fn finish_clone(&mut self, child: Id) -> Served {
        let (tracee, group) = self.machine.tracee(self.thread);
        tracee.proceed(group)?;
        value(child.0)
    }

    pub(super) fn execute(&mut self, path: PathArgument) -> Served {
        let mut arguments = self.arguments;
        if !self.is_empty(path)? {
            let location = self.locate_program(path)?;
            arguments = self.redirect(&[&location])?;
        }
        // A copy would keep a descriptor open that `exec` closes.
        self.machine.process(self.process).descriptors.clear();
        let (tracee, group) = self.machine.tracee(self.thread);
        if let Progress::Returned(error) = tracee.start(group, self.number, arguments)? {
            return value(error);
        }
        let thread = self.machine.finish_exec(self.thread)?;
        self.machine.kernel.end_call(thread, true);
        Ok(Reply::Gone)
    }

    pub(super) fn exit_thread(&mut self) -> Served {
        if self.machine.kernel.scheduler.threads_of(self.process).len() == 1 {
            return self.exit_process();
        }
        self.machine.release_futexes(self.thread)?;
        let (tracee, group) = self.machine.tracee(self.thread);
        let memory = Memory(tracee.process);
        // The first thread stays stopped, because Linux would report its end only with the last one.
        if tracee.thread != tracee.process {
            linux::resume(tracee.thread, Until::Event, 0).map_err(Halt::from)?;
            group.reap(tracee.thread)?;
        }
        self.machine.end_thread(self.thread, memory)?;
        Ok(Reply::Gone)
    }

    pub(super) fn exit_process(&mut self) -> Served {
        self.machine.release_futexes_of_process(self.process)?;
        let (tracee, group) = self.machine.tracee(self.thread);
        tracee.enter(group, libc::SYS_exit_group, self.arguments)?;
        linux::resume(tracee.thread, Until::Event, 0).map_err(Halt::from)?;
        self.machine.end_process(self.process)?;
        Ok(Reply::Gone)
    }

    /// Returns a child that has ended, with its status. Without one it waits, or with `WNOHANG` returns
    /// `None`.
    fn await_child(
        &mut self,
        selection: Selection,
        options: c_int,
    ) -> Result<Option<(Id, c_int)>, Failure> {
        while let Some((child, status)) =
            self.machine.kernel.processes.ended_child(self.process, selection)?
        {
            if options & libc::WNOWAIT != 0 {
                return Ok(Some((child, status)));
            }
            self.machine.kernel.processes.collect(child);
            let real = self.machine.ended.iter().find(|(_, id)| **id == child).map(|(pid, _)| *pid);
            let Some(real) = real else { continue };
            let flags = (libc::WNOHANG | libc::__WALL) as u64;
            // Linux keeps no zombie for a parent that ignores SIGCHLD.
            if self.run_other(libc::SYS_wait4, [real.as_raw() as u64, 0, flags, 0, 0, 0])? > 0 {
                return Ok(Some((child, status)));
            }
        }
        if options & libc::WNOHANG == 0 {
            self.wait(Wait::Io, None)?;
        }
        self.is_fruitless = true;
        Ok(None)
    }

    pub(super) fn wait_for_process(
        &mut self,
        id: i32,
        status: Pointer<c_int>,
        options: c_int,
        usage: Pointer<libc::rusage>,
    ) -> Served {
        let selection = self.machine.kernel.processes.selection(self.process, id);
        let Some((child, code)) = self.await_child(selection, options)? else { return DONE };
        self.memory.write_if_asked(status, &code.to_ne_bytes())?;
        self.memory.write_if_asked(usage, &structure!(libc::rusage {}))?;
        value(child.0)
    }

    pub(super) fn wait_for_id(
        &mut self,
        kind: libc::idtype_t,
        id: i32,
        result: Pointer<libc::siginfo_t>,
        options: c_int,
        usage: Pointer<libc::rusage>,
    ) -> Served {
        let argument = match kind {
            libc::P_ALL => -1,
            libc::P_PID if id > 0 => id,
            libc::P_PGID if id >= 0 => -id,
            _ => return Err(Errno::EINVAL.into()),
        };
        let selection = self.machine.kernel.processes.selection(self.process, argument);
        let mut info = structure!(libc::siginfo_t {});
        if let Some((child, status)) = self.await_child(selection, options)? {
            let (code, detail) = match libc::WIFEXITED(status) {
                true => (libc::CLD_EXITED, libc::WEXITSTATUS(status)),
                false => (libc::CLD_KILLED, libc::WTERMSIG(status)),
            };
            libc::SIGCHLD.store(&mut info[field::NUMBER..]);
            code.store(&mut info[field::CODE..]);
            child.0.store(&mut info[field::SENDER..]);
            USER.store(&mut info[field::USER..]);
            detail.store(&mut info[field::VALUE..]);
        }
        self.memory.write_if_asked(result, &info)?;
        self.memory.write_if_asked(usage, &structure!(libc::rusage {}))?;
        DONE
    }

    /// Serves the calls on process groups and sessions. The real processes all stay in one group.
    pub(super) fn group_call(&mut self, target: Id, group: Id) -> Served {
        let named = |id: Id, otherwise: Id| if id.0 == 0 { otherwise } else { id };
        let target = named(target, self.process);
        let processes = &mut self.machine.kernel.processes;
        match self.number {
            libc::SYS_getpgrp => value(processes.get(self.process).group.0),
            libc::SYS_getpgid => value(processes.find(target)?.group.0),
            libc::SYS_getsid => value(processes.find(target)?.session.0),
            libc::SYS_setpgid => {
                processes.set_group(self.process, target, named(group, target))?;
                DONE
            }
            _ => {
                processes.start_session(self.process)?;
                value(self.process.0)
            }
        }
    }

    pub(super) fn control_process(&mut self, option: c_int, argument: Argument) -> Served {
        let process = self.machine.kernel.processes.get_mut(self.process);
        match option {
            libc::PR_SET_PDEATHSIG if argument.0 > SIGNAL_MAX as u64 => {
                return Err(Errno::EINVAL.into());
            }
            libc::PR_SET_PDEATHSIG => process.orphan_signal = argument.into(),
            libc::PR_GET_PDEATHSIG => {
                self.memory.write_u32(argument, process.orphan_signal as u32)?;
            }
            libc::PR_GET_DUMPABLE | libc::PR_GET_NO_NEW_PRIVS => return value(1),
            libc::PR_SET_DUMPABLE
            | libc::PR_SET_TIMERSLACK
            | libc::PR_SET_THP_DISABLE
            | libc::PR_SET_KEEPCAPS
            | libc::PR_GET_KEEPCAPS
            | libc::PR_CAPBSET_READ
            | libc::PR_SET_PTRACER => {}
            libc::PR_SET_SECCOMP | libc::PR_SET_CHILD_SUBREAPER => {
                return self.refuse(format!("the option {option} of `prctl`"), Errno::EINVAL);
            }
            // The others name memory, or ask about features of the kernel.
            _ => return Err(Errno::EINVAL.into()),
        }
        DONE
    }

    /// Serves `prlimit` with a process id. The filter lets it pass with the id 0.
    pub(super) fn limit_process(&mut self, id: Id) -> Served {
        if id != self.process {
            return self.refuse("the limits of another process", Errno::EPERM);
        }
        value(self.run_changed(self.with_argument(0, 0))?)
    }
}
