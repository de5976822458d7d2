//! `poll` and `select`.
//!
//! ```text
//!   the tracer polls its copies of them, without a timeout ──none is ready──▶ the thread parks
//! ```
//!
//! So a parked thread's next try needs no stop.

use super::{prelude::*, signals::SignalMask};
use crate::linux::tracer::{
    channels::NO_WAIT,
    launch::FIRST_HIDDEN,
    memory::{Field as _, Time},
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::retry_on_intr,
};
use std::os::fd::AsFd;

/// Returns the events of a descriptor, among those asked for and the ones that are always reported.
pub(super) fn events_of(descriptor: &impl AsFd, wanted: PollFlags) -> Result<PollFlags, Failure> {
    let mut one = [PollFd::new(descriptor, wanted)];
    retry_on_intr(|| poll(&mut one, Some(&NO_WAIT)))?;
    Ok(one[0].revents())
}

impl Call<'_, '_> {
    fn events(&mut self, descriptor: Fd, wanted: PollFlags) -> Result<PollFlags, Failure> {
        match self.copy_of(descriptor) {
            Ok(_) if self.is_unconnected(descriptor)? => {
                Ok(wanted & PollFlags::OUT | PollFlags::HUP)
            }
            Ok(copy) => events_of(&copy, wanted),
            Err(Failure::Error(Errno::EBADF)) => Ok(PollFlags::NVAL),
            Err(failure) => Err(failure),
        }
    }

    /// No channel shows such a socket as Linux does, because none could stop being hung up.
    fn is_unconnected(&mut self, descriptor: Fd) -> Result<bool, Errno> {
        let Kind::Channel(Object::Socket(socket)) = self.kind(descriptor)? else {
            return Ok(false);
        };
        Ok(self.machine.kernel.sockets.get(socket).is_unconnected())
    }

    pub(super) fn poll(
        &mut self,
        array: Pointer<libc::pollfd>,
        count: u64,
        timeout: Option<Duration>,
        mask: Pointer<SignalMask>,
    ) -> Served {
        const ENTRY_BYTES: usize = size_of::<libc::pollfd>();
        if count > *FIRST_HIDDEN as u64 {
            return Err(Errno::EINVAL.into());
        }
        let mut entries = self.memory.read(array, count as usize * ENTRY_BYTES)?;
        let mut ready = 0;
        for entry in entries.chunks_mut(ENTRY_BYTES) {
            let wanted = PollFlags::from_bits_retain(u32_at(entry, 4) as u16);
            let events = match u32_at(entry, 0).cast_signed() {
                ..0 => PollFlags::empty(),
                number => self.events(Fd(number), wanted)?,
            };
            events.bits().store(&mut entry[6..]);
            ready += usize::from(!events.is_empty());
        }
        if ready == 0 {
            self.wait_with_mask(Wait::Io, timeout, mask)?;
        }
        // After its wait, Linux looks the numbers up again.
        if self.release_open_files() {
            return self.poll(array, count, timeout, mask);
        }
        self.memory.write(array, &entries)?;
        value(ready)
    }

    pub(super) fn select<T: Time>(
        &mut self,
        count: c_int,
        [reading, writing, exceptional]: [Pointer<libc::fd_set>; 3],
        time: Pointer<T>,
        mask: Pointer<SignalMask>,
    ) -> Served {
        let count = usize::try_from(count.min(*FIRST_HIDDEN)).map_err(|_| Errno::EINVAL)?;
        let timeout = self.memory.read_timeout(time)?;
        let mut ready = 0;
        let mut results = Vec::new();
        for (address, wanted) in [
            (reading, PollFlags::IN | PollFlags::HUP | PollFlags::ERR),
            (writing, PollFlags::OUT | PollFlags::ERR),
            (exceptional, PollFlags::PRI),
        ] {
            if !address.is_null() {
                let mut set = self.memory.read_words(address, count.div_ceil(64))?;
                ready += self.keep_ready(&mut set, count, wanted)?;
                results.push((address, set));
            }
        }

        let waited = if ready == 0 { self.wait_with_mask(Wait::Io, timeout, mask) } else { Ok(()) };
        if self.pending.has_waited && !matches!(waited, Err(Failure::Parked)) {
            let left = self.time_left();
            self.memory.write_if_asked(time, &T::bytes(left))?;
        }
        waited?;
        for (address, set) in results {
            self.memory.write_words(address, &set)?;
        }
        value(ready)
    }

    /// The last argument of `pselect6` is null, or leads to the pointer to its mask.
    pub(super) fn mask_of_select(
        &self,
        argument: Pointer<u64>,
    ) -> Result<Pointer<SignalMask>, Errno> {
        if argument.is_null() {
            Ok(Pointer::NULL)
        } else {
            self.memory.read_word(argument).map(Pointer::to)
        }
    }

    /// Clears the bits of the descriptors that are not ready, and counts the others.
    fn keep_ready(
        &mut self,
        set: &mut [u64],
        count: usize,
        wanted: PollFlags,
    ) -> Result<usize, Failure> {
        let mut ready = 0;
        for descriptor in 0..count {
            let word = &mut set[descriptor / 64];
            let bit = 1 << (descriptor % 64);
            if *word & bit == 0 {
                continue;
            }
            let events = self.events(Fd(descriptor as c_int), wanted)?;
            if events.contains(PollFlags::NVAL) {
                return Err(Errno::EBADF.into());
            } else if events.intersects(wanted) {
                ready += 1;
            } else {
                *word &= !bit;
            }
        }
        Ok(ready)
    }
}
