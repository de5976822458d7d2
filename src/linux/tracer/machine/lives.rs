//! The start and the end of programs, threads and processes, on both sides of the kernel.
//!
//! ```text
//!   exec ──▶ fixed addresses      clone ──▶ a virtual id      the end ──▶ reaped, and the parent is told
//! ```

use super::{
    Machine, Process, Thread,
    signals::{CRASHES, Origin, bit},
};
use crate::{
    engine::api::{
        host_tracer::{ChildCrash, Ending},
        tracer::KernelModel,
    },
    linux::{
        kernel::{
            Id,
            futexes::{ANY_BIT, Key},
        },
        tracer::{
            Halt,
            instructions::ARCH_SET_CPUID,
            layout::{self, RANDOM_BYTES},
            memory::Memory,
            tracees::{Stop, Tracee},
        },
    },
};
use nix::{
    libc::{self, c_int},
    sys::{ptrace, signal::Signal},
    unistd::Pid,
};
use std::io;

/// Linux follows no longer list of robust futexes either.
const ROBUST_FUTEXES_MAX: usize = 2048;

impl Machine {
    /// Prepares a process whose only thread is at its program's first instruction. The caller stores
    /// the registers.
    pub(super) fn begin_program(&mut self, id: Id) -> Result<(), Halt> {
        if id == self.root && self.model == KernelModel::Version6 {
            self.kernel.restart_environment();
        }
        let random = self.kernel.random_bytes(RANDOM_BYTES);
        let credentials = self.kernel.processes.get(id).clone();
        let root = self.private_root.clone();
        let (tracee, group) = self.tracee(id);
        let program = layout::fix(tracee, group, &root, &credentials, &random)?;
        // Where the machine cannot trap `cpuid`, only programs that use `rdrand` differ between runs.
        let result = tracee.run(group, libc::SYS_arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0])?;
        self.sees_rdrand = result < 0 && is_x86_feature_detected!("rdrand");
        self.process(id).program = program;
        Ok(())
    }

    /// Goes on from the event of a thread's `exec`. Returns the thread's new id.
    pub(in crate::linux::tracer) fn finish_exec(&mut self, id: Id) -> Result<Id, Halt> {
        let process = self.kernel.scheduler.process_of(id);
        let pid = self.process(process).pid;
        let tuning = self.thread(id).tuning;
        for thread in self.kernel.scheduler.threads_of(process) {
            let thread = self.threads.remove(&thread).expect("the thread is alive");
            self.group.forget(thread.tracee.thread);
        }
        self.kernel.execute(id);
        self.threads.insert(process, Thread { tuning, ..Thread::new(Tracee::new(pid, pid)?) });
        self.processes.insert(process, Process::new(pid));
        self.may_have_closed = true;
        self.has_root_executed |= process == self.root;

        let (tracee, group) = self.tracee(process);
        tracee.proceed(group)?;
        tracee.note_stop(Stop::Boundary)?;
        self.begin_program(process)?;
        self.thread(process).tracee.finish(0)?;
        Ok(process)
    }

    /// Goes on from the event of a thread's `clone`, and returns the child, which has not run yet.
    pub(in crate::linux::tracer) fn adopt_child(
        &mut self,
        parent: Id,
        is_thread: bool,
    ) -> Result<Id, Halt> {
        let process = self.kernel.scheduler.process_of(parent);
        let (tracee, group) = self.tracee(parent);
        let pid = Pid::from_raw(ptrace::getevent(tracee.thread)? as i32);
        let tracee_process = if is_thread { tracee.process } else { pid };
        match group.wait_for(pid)? {
            Stop::Signal(libc::SIGSTOP) => {}
            stop => return Err(Halt::unexpected(stop)),
        }
        let thread = Thread {
            tuning: self.thread(parent).tuning,
            ..Thread::new(Tracee::new(pid, tracee_process)?)
        };

        let child = if is_thread {
            self.kernel.start_thread(process)
        } else {
            let Process { program, heap_end, fault_action, .. } = self.process(process);
            let copy = Process {
                program: program.clone(),
                heap_end: *heap_end,
                fault_action: fault_action.clone(),
                ..Process::new(pid)
            };
            let child = self.kernel.start_process(Some(process));
            self.processes.insert(child, copy);
            self.ended.remove(&pid);
            child
        };
        self.threads.insert(child, thread);
        Ok(child)
    }

    /// Forgets a thread that has ended, and wakes those that join it. `memory` is its process's.
    pub(in crate::linux::tracer) fn end_thread(
        &mut self,
        id: Id,
        memory: Memory,
    ) -> Result<(), Halt> {
        let process = self.kernel.scheduler.process_of(id);
        let thread = self.threads.remove(&id).expect("the thread is alive");
        self.kernel.end_thread(id);
        if thread.clear_address != 0 && memory.write_u32(thread.clear_address, 0).is_ok() {
            let key = shared_futex_key(process, memory, thread.clear_address)?;
            self.kernel.wake_futex(key, 1, ANY_BIT);
        }
        Ok(())
    }

    /// Waits until a dying process is gone, and tells those that it concerns.
    pub(in crate::linux::tracer) fn end_process(&mut self, id: Id) -> Result<(), Halt> {
        // This also closes the tracer's copies of its descriptors.
        let Process { pid, program, sent_signals, .. } =
            self.processes.remove(&id).expect("it was alive");
        for thread in self.kernel.scheduler.threads_of(id) {
            let Some(thread) = self.threads.remove(&thread) else { continue };
            if thread.tracee.thread != pid {
                self.group.reap(thread.tracee.thread)?;
            }
        }
        let status = self.group.reap(pid)?;
        let has_crashed =
            libc::WIFSIGNALED(status) && bit(libc::WTERMSIG(status)) & CRASHES & !sent_signals != 0;
        if id == self.root {
            if let Some(slices) = &mut self.slices {
                slices.ending = Some(match status {
                    0 => Ending::Success,
                    _ if has_crashed => Ending::Crash,
                    _ => Ending::Failure,
                });
            }
            return Err(Halt::Ended(status));
        }
        if let Some(slices) = self.slices.as_mut().filter(|_| has_crashed) {
            let name = program.path.file_name().unwrap_or_default().display();
            let how = format!("had a child, {name}, that {}", ending(status));
            slices.crashes.push(ChildCrash { process: id.0, how });
            slices.is_over = true;
        }

        let parent = self.kernel.processes.parent_of(id);
        for (orphan, signal) in self.kernel.end_process(id, status) {
            self.send_signal(orphan, None, signal, Origin::process(id))?;
        }
        if let Some(parent) = parent.filter(|parent| self.processes.contains_key(parent)) {
            self.ended.insert(pid, id);
            self.notice_signal(parent, None, libc::SIGCHLD);
        }
        self.may_have_closed = true;
        Ok(())
    }

    /// Marks the robust futexes of a process that is about to end.
    pub(in crate::linux::tracer) fn release_futexes_of_process(
        &mut self,
        id: Id,
    ) -> io::Result<()> {
        let threads = self.kernel.scheduler.threads_of(id);
        threads.into_iter().try_for_each(|thread| self.release_futexes(thread))
    }

    /// Marks the robust futexes of a thread that is about to end, and wakes a waiter of each.
    pub(in crate::linux::tracer) fn release_futexes(&mut self, id: Id) -> io::Result<()> {
        let process = self.kernel.scheduler.process_of(id);
        let thread = self.thread(id);
        let memory = thread.tracee.memory();
        for address in robust_futexes(memory, std::mem::take(&mut thread.robust_list)) {
            let Ok(word) = memory.read_u32(address) else { continue };
            let released = word & libc::FUTEX_WAITERS | libc::FUTEX_OWNER_DIED;
            let is_owner = word & libc::FUTEX_TID_MASK == id.0.cast_unsigned();
            if is_owner && memory.write_u32(address, released).is_ok() {
                self.kernel.wake_futex(shared_futex_key(process, memory, address)?, 1, ANY_BIT);
            }
        }
        Ok(())
    }

    /// Returns the virtual id of a real thread or process, if it is or was one of this boot.
    pub(in crate::linux::tracer) fn virtual_id(&self, real: Pid) -> Option<Id> {
        let process = self.processes.iter().find(|(_, it)| it.pid == real).map(|(id, _)| *id);
        let thread =
            || self.threads.iter().find(|(_, it)| it.tracee.thread == real).map(|it| *it.0);
        process.or_else(thread).or_else(|| self.ended.get(&real).copied())
    }

    /// Returns the real id of a thread or process that is alive.
    pub(in crate::linux::tracer) fn real_id(&self, id: Id) -> Option<Pid> {
        let thread = self.threads.get(&id).map(|thread| thread.tracee.thread);
        thread.or_else(|| Some(self.processes.get(&id)?.pid))
    }
}

/// Completes "the program …" for a status as `wait` encodes it.
pub(in crate::linux::tracer) fn ending(status: c_int) -> String {
    if libc::WIFEXITED(status) {
        return format!("exited with code {}", libc::WEXITSTATUS(status));
    }
    let number = libc::WTERMSIG(status);
    Signal::try_from(number)
        .map_or_else(|_| format!("died of signal {number}"), |name| format!("died of {name}"))
}

/// Lists the addresses of the futexes in a robust list, and that of the one being taken or released.
fn robust_futexes(memory: Memory, head: u64) -> Vec<u64> {
    let Some(&[first, offset, pending]) = memory.read_words(head, 3).as_deref().ok() else {
        return Vec::new();
    };
    // The lowest bit of a pointer marks a futex with priority inheritance.
    let mut entries = Vec::new();
    let mut entry = first & !1;
    while entry != head && entries.len() < ROBUST_FUTEXES_MAX {
        entries.push(entry);
        let Ok(next) = memory.read_word(entry) else { break };
        entry = next & !1;
    }
    entries.extend(Some(pending & !1).filter(|entry| *entry != 0));
    entries.into_iter().map(|entry| entry.wrapping_add(offset)).collect()
}

/// Returns the key of a futex that other processes may map too.
pub(in crate::linux::tracer) fn shared_futex_key(
    process: Id,
    memory: Memory,
    address: u64,
) -> io::Result<Key> {
    let maps = memory.maps()?;
    let map = maps.iter().find(|map| map.is_shared() && map.addresses.contains(&address));
    Ok(map.map_or(Key::Private { process, address }, |map| Key::Shared {
        device: map.device,
        inode: map.inode,
        offset: map.offset + (address - map.addresses.start),
    }))
}
