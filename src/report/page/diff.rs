//! Text diff used to store successive node states compactly.
//!
//! ```text
//!   old   State { calls: {7: Open, 8: Open}, next: 9, … }
//!   new   State { calls: {7: Done, 8: Open}, next: 9, … }
//!         ╰── keep 16 ───╯╰drop 8, insert "7: Done,"╯     one hunk per difference
//! ```
//!
//! A formatted state is long, and each step changes little of it. The texts are compared in tokens,
//! which end at commas and opening brackets.

use similar::{Algorithm, DiffTag, capture_diff_slices};

/// One edit. Lengths are in UTF-16 code units, as in JavaScript.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hunk<'a> {
    /// The length of unchanged text since the previous hunk.
    pub(super) keep: u32,
    /// The length of text to delete.
    pub(super) drop: u32,
    /// The replacement text.
    pub(super) insert: &'a str,
}

/// Returns the hunks that turn `old` into `new`, from left to right.
pub(super) fn diff<'a>(old: &str, new: &'a str) -> Vec<Hunk<'a>> {
    let old = tokens(old);
    let new_tokens = tokens(new);
    let mut hunks = Vec::new();
    let mut keep = 0;
    let mut rest = new;
    for change in capture_diff_slices(Algorithm::Myers, &old, &new_tokens) {
        let old_length = old[change.old_range()].iter().map(|token| utf16_len(token)).sum();
        let new_bytes = new_tokens[change.new_range()].iter().map(|token| token.len()).sum();
        let insert;
        (insert, rest) = rest.split_at(new_bytes);
        if change.tag() == DiffTag::Equal {
            keep += old_length;
        } else {
            hunks.push(Hunk { keep: std::mem::take(&mut keep), drop: old_length, insert });
        }
    }
    hunks
}

fn tokens(text: &str) -> Vec<&str> {
    text.split_inclusive([',', '{', '[', '(', '·']).collect()
}

fn utf16_len(text: &str) -> u32 {
    (if text.is_ascii() { text.len() } else { text.encode_utf16().count() }) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Applies hunks in the same way as the viewer.
    fn apply_hunks(old: &str, hunks: &[Hunk<'_>]) -> String {
        let units: Vec<u16> = old.encode_utf16().collect();
        let mut at = 0;
        let mut new = Vec::new();
        for hunk in hunks {
            new.extend_from_slice(&units[at..at + hunk.keep as usize]);
            new.extend(hunk.insert.encode_utf16());
            at += (hunk.keep + hunk.drop) as usize;
        }
        new.extend_from_slice(&units[at..]);
        String::from_utf16(&new).expect("hunks do not split surrogate pairs")
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn applying_a_diff_yields_the_new_text(old in "[abé😀,{]{0,120}", new in "[abé😀,{]{0,120}") {
            prop_assert_eq!(apply_hunks(&old, &diff(&old, &new)), new);
        }

        #[test]
        fn diffs_of_lists_round_trip(
            old in proptest::collection::vec(0_u16..300, 0..60),
            new in proptest::collection::vec(0_u16..300, 0..60),
        ) {
            let old = format!("{old:?}");
            let new = format!("{new:?}");
            prop_assert_eq!(apply_hunks(&old, &diff(&old, &new)), new);
        }
    }

    #[test]
    fn distant_changes_become_two_hunks() {
        let between_them: String = (10..60).map(|id| format!(" {id}: Waiting,")).collect();
        let old = format!("Calls {{ 1: Open,{between_them} 99: Open }}");
        let new = format!("Calls {{ 1: Done,{between_them} 99: Closed }}");
        let hunks = diff(&old, &new);
        let inserted: usize = hunks.iter().map(|hunk| hunk.insert.len()).sum();
        assert!(hunks.len() == 2 && inserted < 24, "{hunks:?}");
        assert_eq!(diff(&old, &old), []);
    }
}
