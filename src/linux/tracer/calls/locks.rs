//! The calls that lock files. Linux keeps the locks, but never waits for one.
//!
//! ```text
//!   a lock that would block ──▶ tried without waiting ──it is held──▶ the thread parks, and tries again
//!   its holder waits for a lock of this process ──▶ EDEADLK
//! ```

use super::prelude::*;
use nix::unistd::Pid;
use std::mem::offset_of;

const WOULD_BLOCK: i64 = -(Errno::EAGAIN as i64);
/// Linux follows no longer chain of waiting processes either.
const CHAIN_MAX: usize = 10;

fn holder_field(lock: Pointer<libc::flock>) -> Pointer<libc::pid_t> {
    lock.field(offset_of!(libc::flock, l_pid))
}

impl Call<'_, '_> {
    fn try_lock(&mut self, command: c_int) -> Result<i64, Failure> {
        Ok(self.run_changed(self.with_argument(1, command as u64))?)
    }

    fn conclude_lock(&mut self, result: i64) -> Served {
        if result == WOULD_BLOCK {
            return self.retry_later(None);
        }
        self.wake_io();
        value(result)
    }

    /// Serves `flock`.
    pub(super) fn lock_file(&mut self, operation: c_int) -> Served {
        if operation & libc::LOCK_NB != 0 {
            self.wake_io();
            return Ok(Reply::Pass);
        }
        let result = self.try_lock(operation | libc::LOCK_NB)?;
        self.conclude_lock(result)
    }

    /// Serves `F_OFD_SETLKW`, for which Linux detects no deadlock.
    pub(super) fn wait_for_description_lock(&mut self) -> Served {
        let result = self.try_lock(libc::F_OFD_SETLK)?;
        self.conclude_lock(result)
    }

    /// Serves `F_SETLKW`.
    pub(super) fn wait_for_process_lock(&mut self, lock: Pointer<libc::flock>) -> Served {
        let result = self.try_lock(libc::F_SETLK)?;
        if result == WOULD_BLOCK && self.machine.model.is_measured() {
            let question = Pointer::to(SCRATCH.start);
            self.memory
                .write_result(question, &self.memory.read(lock, size_of::<libc::flock>())?)?;
            self.run_fcntl(self.argument(0), libc::F_GETLK, question.into())?;
            self.pending.lock_holder =
                self.real_holder(question)?.and_then(|it| self.machine.virtual_id(it));
            let chain =
                std::iter::successors(self.pending.lock_holder, |it| self.awaited_holder(*it));
            if chain.take(CHAIN_MAX + 1).any(|holder| holder == self.process) {
                return Err(Errno::EDEADLK.into());
            }
        }
        self.conclude_lock(result)
    }

    /// Returns the holder of a lock for which a process waits. A woken thread may get its lock.
    fn awaited_holder(&self, process: Id) -> Option<Id> {
        let scheduler = &self.machine.kernel.scheduler;
        let mut parked =
            scheduler.threads_of(process).into_iter().filter(|it| scheduler.is_parked(*it));
        parked.find_map(|thread| self.machine.threads.get(&thread)?.call?.lock_holder)
    }

    /// Returns the process that the answer of `F_GETLK` names.
    fn real_holder(&self, lock: Pointer<libc::flock>) -> Result<Option<Pid>, Errno> {
        let is_locked = c_int::from(self.memory.read_u32(lock)? as i16) != libc::F_UNLCK;
        let real = self.memory.read_u32(holder_field(lock))?.cast_signed();
        Ok((is_locked && 0 < real).then(|| Pid::from_raw(real)))
    }

    /// Serves `F_GETLK`, and gives the holder its virtual id.
    pub(super) fn find_lock(&mut self, lock: Pointer<libc::flock>) -> Served {
        let result = self.run()?;
        if let Some(real) = self.real_holder(lock)?.filter(|_| result == 0) {
            let id = self.machine.virtual_id(real).map_or(0, |id| id.0);
            self.memory.write_u32(holder_field(lock), id.cast_unsigned())?;
        }
        value(result)
    }
}
