//! Digests of the top-level fields of a node's state, which show the fields that a turn changes.
//!
//! ```text
//!   Paxos { promised: 21, log: [1, 2] } ──Debug──▶ promised ↦ 9f3a…, log ↦ 07c1…
//! ```
//!
//! The text is hashed as it is written, because an experiment does this twice for each of its turns.
//!
//! Limits: a `char` that is a bracket or a comma is taken for punctuation.

use std::fmt::{self, Debug, Write};

/// The parameters of the 64-bit FNV-1a hash.
const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const PRIME: u64 = 0x0100_0000_01b3;

#[derive(Default)]
pub(super) struct Fields {
    /// The hashes of each field's name, and of its whole text.
    digests: Vec<(u64, u64)>,
    /// The number of brackets that are open within the outermost braces. `None` before those.
    depth: Option<usize>,
    /// Whether a string is open, and whether its last byte was a backslash.
    is_in_string: bool,
    is_escaped: bool,
    last_byte: u8,
    name: Option<u64>,
    hash: u64,
    pub(super) bytes: u64,
}

impl Fields {
    pub(super) fn of(state: &dyn Debug) -> Self {
        let mut fields = Self { hash: BASIS, ..Self::default() };
        _ = write!(fields, "{state:?}");
        fields.end_field();
        fields
    }

    /// Iterates over the names of the fields that have another value than in an earlier state.
    pub(super) fn changed_since(&self, earlier: &Self) -> impl Iterator<Item = u64> {
        let changed = self.digests.iter().filter(|field| !earlier.digests.contains(field));
        changed.map(|(name, _)| *name)
    }

    fn end_field(&mut self) {
        self.digests.push((self.name.take().unwrap_or(BASIS), self.hash));
        self.hash = BASIS;
    }
}

impl Write for Fields {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.bytes += text.len() as u64;
        for byte in text.bytes() {
            match (byte, self.depth) {
                _ if self.is_escaped => self.is_escaped = false,
                (b'\\', _) if self.is_in_string => self.is_escaped = true,
                // The character `'"'` begins no string.
                (b'"', _) if !self.is_in_string && self.last_byte == b'\'' => {}
                (b'"', _) => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => {}
                (b'{', None) => {
                    self.end_field();
                    self.depth = Some(0);
                }
                (b',', Some(0)) => self.end_field(),
                (b':', Some(0)) => _ = self.name.get_or_insert(self.hash),
                (b'(' | b'[' | b'{', Some(depth)) => self.depth = Some(depth + 1),
                (b')' | b']' | b'}', Some(depth)) => self.depth = Some(depth.saturating_sub(1)),
                _ => {}
            }
            self.last_byte = byte;
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(PRIME);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    #[expect(dead_code, reason = "only `Debug` reads the fields")]
    struct Node {
        term: u8,
        log: Vec<(u8, u8)>,
    }

    fn changed(before: &Node, after: &Node) -> Vec<u64> {
        Fields::of(&Some(after)).changed_since(&Fields::of(&Some(before))).collect()
    }

    #[test]
    fn a_change_within_a_list_is_one_of_the_field_that_has_the_list() {
        let node = |term, log: &[(u8, u8)]| Node { term, log: log.to_vec() };
        let appended = changed(&node(1, &[]), &node(1, &[(1, 2), (3, 4)]));
        assert_eq!(appended.len(), 1);
        assert_eq!(appended, changed(&node(2, &[(1, 2)]), &node(2, &[(1, 3)])));
        assert_ne!(appended, changed(&node(1, &[]), &node(2, &[])));
        assert_eq!(changed(&node(1, &[(1, 2)]), &node(1, &[(1, 2)])), [0; 0]);
    }

    #[test]
    fn brackets_and_commas_in_a_string_separate_no_fields() {
        #[derive(Debug)]
        #[expect(dead_code, reason = "only `Debug` reads the fields")]
        struct Named {
            initial: Option<char>,
            name: &'static str,
            term: u8,
        }
        let of_term = |name: &'static str| {
            let initial = name.chars().next().filter(|it| ['"', '\''].contains(it));
            let [before, after] = [1, 2].map(|term| Fields::of(&Named { initial, name, term }));
            after.changed_since(&before).collect::<Vec<_>>()
        };
        for name in ["(", "a, b: c", "\"[", "\\", "'"] {
            assert_eq!(of_term(name), of_term(""), "{name}");
        }
    }
}
