//! Text diff used to store successive node states compactly.
//!
//! ```text
//!   old   State { calls: {7: Open, 8: Open}, next: 9, … }
//!   new   State { calls: {7: Done, 8: Open}, next: 9, … }
//!         ╰─── keep 19 ───╯╰drop 4, insert "Done"╯     one hunk per difference
//! ```
//!
//! A formatted state is long, and each step changes little of it. The algorithm follows Cohen's
//! patience diff. Texts are split at commas and brackets, and tokens that occur exactly once in
//! both are anchors. The longest common subsequence of anchors is kept, and each gap is trimmed of
//! its common prefix and suffix. The result may not be minimal, but takes near-linear instead of
//! quadratic time.

use crate::base::order::Order as _;
use std::ops::Range;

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
    let mut hunks = Vec::new();
    let mut done = 0;
    let mut add = |gap: &RangePair| {
        let gap = gap.trimmed(old, new);
        if gap.old.is_empty() && gap.new.is_empty() {
            return;
        }
        let keep = utf16_len(&old[done..gap.old.start]);
        let drop = utf16_len(&old[gap.old.clone()]);
        hunks.push(Hunk { keep, drop, insert: &new[gap.new.clone()] });
        done = gap.old.end;
    };
    let changed = RangePair { old: 0..old.len(), new: 0..new.len() }.trimmed(old, new);
    let mut from = (changed.old.start, changed.new.start);
    for (one, other) in anchors(&old[changed.old.clone()], &new[changed.new.clone()]) {
        let one = shifted(one, changed.old.start);
        let other = shifted(other, changed.new.start);
        add(&RangePair { old: from.0..one.start, new: from.1..other.start });
        from = (one.end, other.end);
    }
    add(&RangePair { old: from.0..changed.old.end, new: from.1..changed.new.end });
    hunks
}

/// Corresponding byte ranges in the old and new text.
struct RangePair {
    old: Range<usize>,
    new: Range<usize>,
}

impl RangePair {
    /// Removes the common prefix and suffix.
    fn trimmed(&self, old: &str, new: &str) -> Self {
        let one = &old[self.old.clone()];
        let other = &new[self.new.clone()];
        let is_equal = |(one, other): &(u8, u8)| one == other;
        let mut prefix = one.bytes().zip(other.bytes()).take_while(is_equal).count();
        while !one.is_char_boundary(prefix) {
            prefix -= 1;
        }
        let one = &one[prefix..];
        let other = &other[prefix..];
        let mut suffix = one.bytes().rev().zip(other.bytes().rev()).take_while(is_equal).count();
        while !one.is_char_boundary(one.len() - suffix) {
            suffix -= 1;
        }
        Self {
            old: self.old.start + prefix..self.old.end - suffix,
            new: self.new.start + prefix..self.new.end - suffix,
        }
    }
}

fn utf16_len(text: &str) -> u32 {
    (if text.is_ascii() { text.len() } else { text.encode_utf16().count() }) as u32
}

fn shifted(range: Range<usize>, by: usize) -> Range<usize> {
    range.start + by..range.end + by
}

/// Returns the ranges of the longest common subsequence of tokens that are unique in both texts.
fn anchors(old: &str, new: &str) -> Vec<(Range<usize>, Range<usize>)> {
    /// The minimum length of a text that is diffed by unique tokens. Shorter texts are cheaper to
    /// replace entirely.
    const ANCHORED_LEN_MIN: usize = 48;
    if old.len() < ANCHORED_LEN_MIN || new.len() < ANCHORED_LEN_MIN {
        return Vec::new();
    }
    let mut tokens = Vec::new();
    for (is_new, text) in [(false, old), (true, new)] {
        tokens.extend(tokenize(text).into_iter().map(|at| (&text[at.clone()], is_new, at)));
    }
    tokens.order_by_key(|&(token, is_new, _)| (token, is_new));
    let mut unique: Vec<(Range<usize>, Range<usize>)> = tokens
        .chunk_by(|one, other| one.0 == other.0)
        .filter_map(|occurrences| match occurrences {
            [(_, false, one), (_, true, other)] => Some((one.clone(), other.clone())),
            _ => None,
        })
        .collect();
    unique.order_by_key(|(one, _)| one.start);
    longest_increasing(&unique)
}

/// Splits text after commas, opening brackets and `·`.
fn tokenize(text: &str) -> Vec<Range<usize>> {
    let marks = text.match_indices([',', '{', '[', '(', '·']);
    let ends = marks.map(|(at, mark)| at + mark.len()).chain([text.len()]);
    let parts = ends.scan(0, |start, end| Some(std::mem::replace(start, end)..end));
    parts.filter(|token| !token.is_empty()).collect()
}

/// Returns a longest subsequence of `pairs` whose second ranges are increasing.
fn longest_increasing(pairs: &[(Range<usize>, Range<usize>)]) -> Vec<(Range<usize>, Range<usize>)> {
    // `ends[k]` is the smallest tail of a subsequence of length k + 1; `before` holds predecessors.
    let mut ends: Vec<usize> = Vec::new();
    let mut before: Vec<Option<usize>> = Vec::new();
    for (index, (_, other)) in pairs.iter().enumerate() {
        let length = ends.partition_point(|end| pairs[*end].1.start < other.start);
        before.push(length.checked_sub(1).map(|last| ends[last]));
        if length == ends.len() { ends.push(index) } else { ends[length] = index }
    }
    let mut chosen = Vec::new();
    let mut next = ends.last().copied();
    while let Some(index) = next {
        chosen.push(pairs[index].clone());
        next = before[index];
    }
    chosen.reverse();
    chosen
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
