//! The threads that wait on futexes, in the order of their arrival.
//!
//! ```text
//!   wait ──▶ in the queue ──a wake──▶ out of it, so the thread's next try returns 0
//! ```
//!
//! Linux never sees a futex, because the words of robust and priority-inheriting ones hold virtual ids.

use super::Id;

/// All bits of `FUTEX_WAIT_BITSET`.
pub(crate) const ANY_BIT: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Private {
        process: Id,
        address: u64,
    },
    /// A word in a shared map, which other processes may have at other addresses.
    Shared {
        device: u64,
        inode: u64,
        offset: u64,
    },
}

struct Waiter {
    thread: Id,
    key: Key,
    bits: u32,
}

#[derive(Default)]
pub(crate) struct Futexes(Vec<Waiter>);

impl Futexes {
    pub(crate) fn join(&mut self, thread: Id, key: Key, bits: u32) {
        assert!(!self.is_waiting(thread), "a thread waits on one futex");
        self.0.push(Waiter { thread, key, bits });
    }

    pub(crate) fn leave(&mut self, thread: Id) {
        self.0.retain(|waiter| waiter.thread != thread);
    }

    pub(crate) fn is_waiting(&self, thread: Id) -> bool {
        self.0.iter().any(|waiter| waiter.thread == thread)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the first `count` threads that wait on a futex with one of these bits.
    pub(super) fn take(&mut self, key: Key, count: usize, bits: u32) -> Vec<Id> {
        let matches = |waiter: &mut Waiter| waiter.key == key && waiter.bits & bits != 0;
        self.0.extract_if(.., matches).take(count).map(|waiter| waiter.thread).collect()
    }

    /// Moves up to `count` threads to another futex, and counts them.
    pub(crate) fn requeue(&mut self, from: Key, to: Key, count: usize) -> usize {
        let mut moved = 0;
        for waiter in self.0.iter_mut().filter(|waiter| waiter.key == from).take(count) {
            waiter.key = to;
            moved += 1;
        }
        moved
    }
}
