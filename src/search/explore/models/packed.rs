//! Bit fields for states that are packed into a `u128`.
//!
//! ```text
//!   state:  rest │ row 2 │ row 1 │ row 0        a row holds all fields of one process, so
//!                          └ field ┘            sorting the rows gives a canonical state
//! ```
//!
//! A packed state is its own key, so hash collisions cannot affect the counts.

/// A bit field of a packed state.
#[derive(Clone, Copy, Debug)]
pub(super) struct BitField {
    offset: u32,
    width: u32,
}

impl BitField {
    /// The field of `width` bits (at most 31) that begins at bit `offset`.
    pub(super) const fn new(offset: u32, width: u32) -> Self {
        Self { offset, width }
    }

    /// Returns the same field for another process, where each process has `stride` bits.
    #[inline]
    pub(super) const fn row(self, row: u32, stride: u32) -> Self {
        Self { offset: self.offset + row * stride, width: self.width }
    }

    /// Reads the field.
    #[inline]
    pub(super) const fn get(self, state: u128) -> u32 {
        (state >> self.offset) as u32 & ((1 << self.width) - 1)
    }

    /// Returns `state` with the field set to `value`.
    #[inline]
    pub(super) const fn set(self, state: u128, value: u32) -> u128 {
        let mask = ((1_u128 << self.width) - 1) << self.offset;
        state & !mask | (value as u128) << self.offset
    }
}

/// The maximum number of per-process bit groups (rows) that can be sorted.
pub(super) const ROWS_MAX: u32 = 16;

/// Sorts the per-process bit groups (rows) of a state in ascending order. Higher bits are
/// unchanged.
///
/// # Panics
/// When there are more than [`ROWS_MAX`] rows.
#[inline]
pub(super) fn sort_rows(state: u128, rows: u32, stride: u32) -> u128 {
    let mut numbers = [0_u32; ROWS_MAX as usize];
    let numbers = &mut numbers[..rows as usize];
    let row = BitField::new(0, stride);
    for (index, number) in numbers.iter_mut().enumerate() {
        *number = row.row(index as u32, stride).get(state);
    }
    numbers.sort_unstable();
    let pairs = numbers.iter().enumerate();
    pairs.fold(state, |state, (index, &number)| row.row(index as u32, stride).set(state, number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn setting_a_field_leaves_other_fields_unchanged(
            state: u128, at in 0..110_u32, width in 1..16_u32, value: u32,
        ) {
            let field = BitField::new(at, width);
            let value = value & ((1 << width) - 1);
            let changed = field.set(state, value);
            prop_assert_eq!(field.get(changed), value);
            prop_assert_eq!(field.set(changed, field.get(state)), state);
        }

        #[test]
        fn sorted_rows_are_the_same_for_all_orders(
            rows in prop::collection::vec(0..64_u32, 1..=10), turn in 0..10_usize, rest in 0..4_u32,
        ) {
            let pack = |rows: &[u32]| {
                let start = BitField::new(60, 2).set(0, rest);
                let pairs = rows.iter().enumerate();
                pairs.fold(start, |state, (index, &row)| {
                    BitField::new(0, 6).row(index as u32, 6).set(state, row)
                })
            };
            let mut turned = rows.clone();
            turned.rotate_left(turn % rows.len());
            let count = rows.len() as u32;
            let sorted = sort_rows(pack(&rows), count, 6);
            prop_assert_eq!(sorted, sort_rows(pack(&turned), count, 6));
            prop_assert_eq!(sorted, sort_rows(sorted, count, 6));
            let mut ascending = rows;
            ascending.sort_unstable();
            prop_assert_eq!(sorted, pack(&ascending));
        }
    }
}
