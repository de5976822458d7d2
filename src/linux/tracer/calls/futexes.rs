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
    pub(super) fn futex(&mut self, word: Pointer<u32>, operation: c_int, operand: u32) -> Served {
        // The bits of a wait or a wake, or the value that a requeue expects.
        let last: u32 = self.argument(5);
        if !u64::from(word).is_multiple_of(4) {
            return Err(Errno::EINVAL.into());
        }
        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => self.wait_on_futex(word, operand, ANY_BIT, None),
            libc::FUTEX_WAIT_BITSET => {
                self.wait_on_futex(word, operand, last, Some(self.futex_clock()))
            }
            libc::FUTEX_WAKE => value(self.wake_futex(word, operand.cast_signed(), ANY_BIT)?),
            libc::FUTEX_WAKE_BITSET => value(self.wake_futex(word, operand.cast_signed(), last)?),
            libc::FUTEX_CMP_REQUEUE if self.memory.read_u32(word)? != last => {
                Err(Errno::EAGAIN.into())
            }
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.requeue((word, operand), (self.argument(4), self.argument(3)))
            }
            libc::FUTEX_LOCK_PI => self.lock_futex(word, Some(ClockKind::TimeOfDay)),
            libc::FUTEX_LOCK_PI2 => self.lock_futex(word, Some(self.futex_clock())),
            libc::FUTEX_TRYLOCK_PI => self.lock_futex(word, None),
            libc::FUTEX_UNLOCK_PI => self.unlock_futex(word),
            other => self.refuse(format!("the operation {other} of `futex`"), Errno::ENOSYS),
        }
    }

    fn futex_clock(&self) -> ClockKind {
        match self.argument::<c_int>(1) & libc::FUTEX_CLOCK_REALTIME {
            0 => ClockKind::Monotonic,
            _ => ClockKind::TimeOfDay,
        }
    }

    fn futex_key(&self, word: Pointer<u32>) -> Result<Key, Failure> {
        let address = word.into();
        if self.argument::<c_int>(1) & libc::FUTEX_PRIVATE_FLAG != 0 {
            return Ok(Key::Private { process: self.process, address });
        }
        Ok(shared_futex_key(self.process, self.memory, address)?)
    }

    /// Reads the timeout at the first try. With a clock, it is a deadline.
    fn futex_timeout(&mut self, clock: Option<ClockKind>) -> Result<Option<Duration>, Errno> {
        if self.pending.has_waited {
            return Ok(None);
        }
        let time = self.memory.read_timeout::<libc::timespec>(self.argument(3))?;
        let kernel = &mut self.machine.kernel;
        Ok(time.map(|time| clock.map_or(time, |it| kernel.wait_until(self.thread, it, time))))
    }

    fn wait_on_futex(
        &mut self,
        address: Pointer<u32>,
        expected: u32,
        bits: u32,
        clock: Option<ClockKind>,
    ) -> Served {
        let timeout = self.futex_timeout(clock)?;
        if !self.pending.has_waited {
            if self.memory.read_u32(address)? != expected {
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
    fn wake_futex(
        &mut self,
        address: Pointer<u32>,
        count: i32,
        bits: u32,
    ) -> Result<usize, Failure> {
        if self.machine.kernel.futexes.is_empty() {
            return Ok(0);
        }
        let key = self.futex_key(address)?;
        Ok(self.machine.kernel.wake_futex(key, count.max(1) as usize, bits))
    }

    fn requeue(
        &mut self,
        (address, wake_count): (Pointer<u32>, u32),
        (other, move_count): (Pointer<u32>, u32),
    ) -> Served {
        let from = self.futex_key(address)?;
        let to = self.futex_key(other)?;
        let kernel = &mut self.machine.kernel;
        let woken = kernel.wake_futex(from, wake_count as usize, ANY_BIT);
        value(woken + kernel.futexes.requeue(from, to, move_count as usize))
    }

    /// Takes a futex with priority inheritance. Without a clock, it does not wait.
    fn lock_futex(&mut self, address: Pointer<u32>, clock: Option<ClockKind>) -> Served {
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

    fn unlock_futex(&mut self, address: Pointer<u32>) -> Served {
        if self.memory.read_u32(address)? & libc::FUTEX_TID_MASK != self.thread.0.cast_unsigned() {
            return Err(Errno::EPERM.into());
        }
        // The flag keeps another thread from taking the futex without a call while some still wait.
        let woken = self.wake_futex(address, 1, ANY_BIT)?;
        self.memory.write_u32(address, if woken == 0 { 0 } else { libc::FUTEX_WAITERS })?;
        DONE
    }
}
