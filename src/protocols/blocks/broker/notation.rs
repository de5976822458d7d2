//! Prints topic ids and sequence numbers in the notation of the protocol that assigns them.
//!
//! ```text
//!   topic 33          ──choreographed saga──▶ topic Failed(step 1)
//!   sequence 131073   ──CDC─────────────────▶ sequence 2.1
//! ```
//!
//! The broker's types are shared and `Debug` takes no context, so the notation is a thread-local
//! that [`Notation::format`] sets for one call.

use std::{cell::Cell, fmt::Debug};

/// The text of a protocol's topic ids and sequence numbers. Distinct numbers need distinct texts,
/// because an explored path is matched to a timed run by the text of its messages.
#[derive(Clone, Copy)]
pub(crate) struct Notation {
    pub(crate) topic: fn(u16) -> String,
    pub(crate) sequence: fn(u64) -> String,
}

thread_local! {
    static CURRENT: Cell<Notation> = const { Cell::new(Notation::DECIMAL) };
}

impl Notation {
    pub(crate) const DECIMAL: Self =
        Self { topic: |id| id.to_string(), sequence: |number| number.to_string() };

    /// Returns the `Debug` text of a value in this notation.
    pub(crate) fn format(self, value: &dyn Debug) -> String {
        /// Restores the notation even if `Debug` panics.
        struct Restore(Notation);
        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0);
            }
        }
        let _restore = Restore(CURRENT.replace(self));
        format!("{value:?}")
    }
}

pub(super) fn topic_text(id: u16) -> String {
    (CURRENT.get().topic)(id)
}

pub(super) fn sequence_text(number: u64) -> String {
    (CURRENT.get().sequence)(number)
}

#[cfg(test)]
mod tests {
    use super::{super::TopicId, *};

    #[test]
    fn a_notation_applies_only_to_one_format_call() {
        let named = Notation { topic: |id| format!("orders-{id}"), ..Notation::DECIMAL };
        assert_eq!(named.format(&[TopicId(3)]), "[topic orders-3]");
        assert_eq!(format!("{:?}", TopicId(3)), "topic 3");
    }
}
