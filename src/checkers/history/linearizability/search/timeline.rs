//! The search's list of remaining invocations and responses, with undoable removal.
//!
//! ```text
//!   head ⇄ a( ⇄ b( ⇄ a) ⇄ c( ⇄ b) ⇄ head        take b:  head ⇄ a( ⇄ a) ⇄ c( ⇄ head
//! ```
//!
//! A doubly linked list over two vectors, as in Lowe's version of the Wing & Gong search. It yields
//! the enabled calls without scanning linearized ones. A removed call keeps its own links, so
//! restoring calls in reverse order rebuilds the list.

use crate::base::list::List;
use crate::checkers::history::calls::Call;

/// The invocations and responses of the unlinearized calls, in order.
pub(super) struct Timeline {
    /// Entry `2 i` is the invocation of call `i`, `2 i + 1` its response, and the last entry the
    /// head. A missing response links to itself.
    next: List<u32>,
    previous: List<u32>,
}

impl Timeline {
    pub(super) fn new(calls: &[Call]) -> Self {
        let head = 2 * calls.len() as u32;
        let mut entries = Vec::with_capacity(2 * calls.len());
        for (call, index) in calls.iter().zip(0..) {
            entries.push((call.invoked.rank, 2 * index));
            entries.extend(call.ended.map(|ended| (ended.rank, 2 * index + 1)));
        }
        entries.sort_unstable();
        let mut timeline = Self { next: (0..=head).collect(), previous: (0..=head).collect() };
        let mut last = head;
        for (_, entry) in entries {
            timeline.next[last as usize] = entry;
            timeline.previous[entry as usize] = last;
            last = entry;
        }
        timeline.next[last as usize] = head;
        timeline.previous[head as usize] = last;
        timeline
    }

    pub(super) fn head(&self) -> u32 {
        self.next.len() as u32 - 1
    }

    pub(super) fn after(&self, at: u32) -> u32 {
        self.next[at as usize]
    }

    /// Returns the call invoked at this entry, or `None` for a response or the head.
    pub(super) fn call_at(&self, at: u32) -> Option<u32> {
        (at.is_multiple_of(2) && at != self.head()).then_some(at / 2)
    }

    pub(super) fn remove(&mut self, call: u32) {
        for entry in [2 * call, 2 * call + 1] {
            let previous = self.previous[entry as usize];
            let next = self.next[entry as usize];
            self.next[previous as usize] = next;
            self.previous[next as usize] = previous;
        }
    }

    /// Puts back the call that was removed last.
    pub(super) fn restore(&mut self, call: u32) {
        for entry in [2 * call + 1, 2 * call] {
            let previous = self.previous[entry as usize];
            let next = self.next[entry as usize];
            self.next[previous as usize] = entry;
            self.previous[next as usize] = entry;
        }
    }

    /// Assigns each call a bit that no overlapping call shares. Indeterminate calls get dedicated
    /// bits in separate words.
    pub(super) fn assign_bits(&self, calls: &[Call]) -> BitAssignment {
        let mut bits = List::filled(0, calls.len());
        let mut free = List::new();
        let mut width = 0;
        let mut indeterminate = List::new();
        let mut at = self.after(self.head());
        while at != self.head() {
            let call = (at / 2) as usize;
            if at % 2 == 1 {
                free.push(bits[call]);
            } else if calls[call].ended.is_none() {
                indeterminate.push(call);
            } else {
                bits[call] = free.pop().unwrap_or_else(|| {
                    width += 1;
                    width - 1
                });
            }
            at = self.after(at);
        }
        let completed_words = (width as usize).div_ceil(64);
        for (bit, &call) in (64 * completed_words as u32..).zip(&indeterminate) {
            bits[call] = bit;
        }
        BitAssignment {
            bits,
            completed_words,
            words: completed_words + indeterminate.len().div_ceil(64),
        }
    }
}

/// Each call's bit index and the bitset's size in words. Completed calls use the first
/// `completed_words`.
pub(super) struct BitAssignment {
    pub(super) bits: List<u32>,
    pub(super) completed_words: usize,
    pub(super) words: usize,
}
