//! Decodes `futex`. The tracer reads and writes the words, and the kernel keeps the queues.
//!
//! ```text
//!   the word has the expected value ──▶ the thread joins the queue, and parks ──a wake──▶ 0
//! ```

use super::prelude::*;
use crate::linux::{
    kernel::{
        clock::ClockKind,
        futexes::{ANY_BIT, Key},
    },
    tracer::machine::lives::shared_futex_key,
};

impl Call<'_, '_> {
    pub(super) fn futex(&mut self) -> Served {
        let [address, operation, count, _, _, last] = self.arguments;
        if !address.is_multiple_of(4) {
            return Err(Errno::EINVAL.into());
        }
        match operation as c_int & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => self.wait_on_futex(ANY_BIT, None),
            libc::FUTEX_WAIT_BITSET => self.wait_on_futex(last as u32, Some(self.futex_clock())),
            libc::FUTEX_WAKE => value(self.wake_futex(address, count as i32, ANY_BIT)?),
            libc::FUTEX_WAKE_BITSET => {
                value(self.wake_futex(address, count as i32, last as u32)?)
            }
            libc::FUTEX_CMP_REQUEUE if self.memory.read_u32(address)? != last as u32 => {
                Err(Errno::EAGAIN.into())
            }
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => self.requeue(),
            libc::FUTEX_LOCK_PI => self.lock_futex(Some(ClockKind::TimeOfDay)),
            libc::FUTEX_LOCK_PI2 => self.lock_futex(Some(self.futex_clock())),
            libc::FUTEX_TRYLOCK_PI => self.lock_futex(None),
            libc::FUTEX_UNLOCK_PI => self.unlock_futex(),
            other => self.refuse(format!("the operation {other} of `futex`"), Errno::ENOSYS),
        }
    }

    fn futex_clock(&self) -> ClockKind {
        match self.arguments[1] as c_int & libc::FUTEX_CLOCK_REALTIME {
            0 => ClockKind::Monotonic,
            _ => ClockKind::TimeOfDay,
        }
    }

    fn futex_key(&self, address: u64) -> Result<Key, Failure> {
        if self.arguments[1] as c_int & libc::FUTEX_PRIVATE_FLAG != 0 {
            return Ok(Key::Private { process: self.process, address });
        }
        Ok(shared_futex_key(self.process, self.memory, address)?)
    }

    /// Reads the timeout at the first try. With a clock, it is a deadline.
    fn futex_timeout(&mut self, clock: Option<ClockKind>) -> Result<Option<Duration>, Errno> {
        if self.pending.has_waited {
            return Ok(None);
        }
        let time = self.memory.read_timeout(self.arguments[3], Fraction::Nanos)?;
        let kernel = &mut self.machine.kernel;
        Ok(time.map(|time| clock.map_or(time, |it| kernel.wait_until(self.thread, it, time))))
    }

    fn wait_on_futex(&mut self, bits: u32, clock: Option<ClockKind>) -> Served {
        let [address, _, expected, ..] = self.arguments;
        let timeout = self.futex_timeout(clock)?;
        if !self.pending.has_waited {
            if self.memory.read_u32(address)? != expected as u32 {
                return Err(Errno::EAGAIN.into());
            }
            let key = self.futex_key(address)?;
            self.machine.kernel.futexes.join(self.thread, key, bits);
        } else if !self.machine.kernel.futexes.is_waiting(self.thread) {
            return DONE;
        }
        self.wait(Wait::Wakeup, timeout)?;
        Err(Errno::ETIMEDOUT.into())
    }

    /// Linux wakes one thread even for a count of zero.
    fn wake_futex(&mut self, address: u64, count: i32, bits: u32) -> Result<usize, Failure> {
        if self.machine.kernel.futexes.is_empty() {
            return Ok(0);
        }
        let key = self.futex_key(address)?;
        Ok(self.machine.kernel.wake_futex(key, count.max(1) as usize, bits))
    }

    fn requeue(&mut self) -> Served {
        let [address, _, wake_count, move_count, other, _] = self.arguments;
        let from = self.futex_key(address)?;
        let to = self.futex_key(other)?;
        let kernel = &mut self.machine.kernel;
        let woken = kernel.wake_futex(from, wake_count as u32 as usize, ANY_BIT);
        value(woken + kernel.futexes.requeue(from, to, move_count as u32 as usize))
    }

    /// Takes a futex with priority inheritance. Without a clock, it does not wait.
    fn lock_futex(&mut self, clock: Option<ClockKind>) -> Served {
        let address = self.arguments[0];
        let own_id = self.thread.0.cast_unsigned();
        let word = self.memory.read_u32(address)?;
        let owner = word & libc::FUTEX_TID_MASK;
        if owner == own_id {
            return Err(Errno::EDEADLK.into());
        }
        // With `FUTEX_WAITERS`, the unlock comes here too, and wakes the next thread.
        if owner == 0 {
            self.memory.write_u32(address, word | own_id | libc::FUTEX_WAITERS)?;
            return DONE;
        }
        clock.ok_or(Errno::EAGAIN)?;

        self.memory.write_u32(address, word | libc::FUTEX_WAITERS)?;
        let timeout = self.futex_timeout(clock)?;
        if !self.machine.kernel.futexes.is_waiting(self.thread) {
            let key = self.futex_key(address)?;
            self.machine.kernel.futexes.join(self.thread, key, ANY_BIT);
        }
        match self.wait(Wait::Wakeup, timeout) {
            Ok(()) => Err(Errno::ETIMEDOUT.into()),
            // Linux always restarts this call.
            Err(Failure::Interrupted | Failure::Error(Errno::EINTR)) => Ok(Reply::Repeat),
            Err(failure) => Err(failure),
        }
    }

    fn unlock_futex(&mut self) -> Served {
        let address = self.arguments[0];
        if self.memory.read_u32(address)? & libc::FUTEX_TID_MASK != self.thread.0.cast_unsigned() {
            return Err(Errno::EPERM.into());
        }
        // The flag keeps another thread from taking the futex without a call while some still wait.
        let woken = self.wake_futex(address, 1, ANY_BIT)?;
        self.memory.write_u32(address, if woken == 0 { 0 } else { libc::FUTEX_WAITERS })?;
        DONE
    }
}
