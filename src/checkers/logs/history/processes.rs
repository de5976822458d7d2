//! Numbers the processes of a history.
//!
//! Checkers identify a process by 32 bits. A process that is logged as such a number keeps it. Names
//! and 64-bit thread ids get the smallest unused numbers, in order of first appearance.

use crate::base::text_interner::TextInterner;
use std::collections::BTreeSet;

/// The processes of a history, by slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Processes {
    names: TextInterner,
    numbers: Vec<u32>,
}

impl Processes {
    pub(super) fn slot(&mut self, name: &str) -> u32 {
        let slot = self.names.intern(name);
        self.numbers.resize(self.numbers.len().max(slot as usize + 1), 0);
        slot
    }

    pub(super) fn assign_numbers(&mut self) {
        // The checkers reserve `u32::MAX` for the writer of initial values.
        let own = |name: &str| {
            name.parse().ok().filter(|it: &u32| *it < u32::MAX && it.to_string() == name)
        };
        let own: Vec<Option<u32>> = self.names().map(own).collect();
        let taken: BTreeSet<u32> = own.iter().flatten().copied().collect();
        let mut free = (0..u32::MAX).filter(|number| !taken.contains(number));
        self.numbers = own.into_iter().filter_map(|own| own.or_else(|| free.next())).collect();
    }

    pub(crate) fn len(&self) -> usize {
        self.numbers.len()
    }

    pub(super) fn number(&self, slot: u32) -> u32 {
        self.numbers[slot as usize]
    }

    pub(super) fn name(&self, slot: u32) -> &str {
        self.names.text(slot)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        (0..self.len() as u32).map(|slot| self.name(slot))
    }

    /// Iterates over the processes whose number is not their name.
    pub(crate) fn renamed(&self) -> impl Iterator<Item = (u32, &str)> {
        let all = self.numbers.iter().copied().zip(self.names());
        all.filter(|(number, name)| number.to_string() != *name)
    }
}
