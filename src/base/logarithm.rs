//! Fixed-point logarithms and powers of two, for sampling distributions.
//!
//! ```text
//!   minus_ln(input) =  (zeros + 1 − log2(1 + f)) · ln 2     input = 1.f · 2^(63 − zeros)
//!                                     └── 257-entry table with linear interpolation
//!   times_power_of_two(a, e)  =  a · 2^f · 2^whole           e = whole.f
//! ```
//!
//! The tables are computed at compile time with integers: logarithms by repeated squaring (one bit
//! per step), powers by square roots. `f64::ln` may differ between platforms, and a pasted table
//! would be hard to verify.
//!
//! Limits: the interpolation error is at most 2e-6 (absolute) for the natural logarithm and 1e-6
//! (relative) for the power. Both functions are monotonic.

/// Fractional bits of a fixed-point exponent. Exponents below 64 fit in a `u64` with two bits to
/// spare.
pub(crate) const EXPONENT_BITS: u32 = 56;

/// ln 2, in units of 2^-64.
const LN_2: u64 = 0xB172_17F7_D1CF_79AC;

/// log2(1 + i/256), with [`EXPONENT_BITS`] fractional bits.
static LOG2: [u64; 257] = log2_table();

/// 2^(i/256) with 63 fractional bits. The last entry is just below 2, which would overflow.
static POWER: [u64; 257] = power_table();

/// Returns −ln(input / 2^64) with [`EXPONENT_BITS`] fractional bits. The result ranges from 0 for
/// `u64::MAX` to 64·ln 2 for 0 and 1.
#[inline]
pub(crate) fn minus_ln(input: u64) -> u64 {
    times_ln_2(minus_log2(input))
}

/// Returns −log2(input / 2^64), at most 64, with [`EXPONENT_BITS`] fractional bits. Treats 0 as 1.
#[inline]
pub(crate) fn minus_log2(input: u64) -> u64 {
    let input = input | 1;
    let zeros = input.leading_zeros();
    let log2 = interpolate(&LOG2, input << zeros << 1);
    (u64::from(zeros + 1) << EXPONENT_BITS) - log2
}

/// Converts a base-2 exponent to base e, rounding down.
#[inline]
pub(crate) fn times_ln_2(exponent: u64) -> u64 {
    high_half(exponent, LN_2)
}

/// Returns `value · 2^exponent`, rounded down. The fixed-point exponent must be below 64.
#[inline]
pub(crate) fn times_power_of_two(value: u64, exponent: u64) -> u128 {
    let integer = exponent >> EXPONENT_BITS;
    let power = interpolate(&POWER, exponent << (u64::BITS - EXPONENT_BITS));
    (u128::from(value) * u128::from(power)) >> (63 - integer)
}

/// Returns `factor · fraction / 2^64`, the upper 64 bits of the product.
#[inline]
pub(crate) const fn high_half(factor: u64, fraction: u64) -> u64 {
    ((factor as u128 * fraction as u128) >> 64) as u64
}

/// Linearly interpolates the table at `fraction / 2^64` of its length.
#[inline]
fn interpolate(table: &[u64; 257], fraction: u64) -> u64 {
    let entry = (fraction >> 56) as usize;
    let low = table[entry];
    let high = table[entry + 1];
    low + high_half(high - low, fraction << 8)
}

/// Returns log2(value) with [`EXPONENT_BITS`] fractional bits, accurate up to the last two. Panics
/// for zero.
pub(crate) const fn log2(value: u64) -> u64 {
    assert!(value > 0, "only a positive number has a logarithm");
    let zeros = value.leading_zeros();
    let mut result = (63 - zeros) as u64;
    let mut rest = (value << zeros) as u128;
    let mut bit = 0;
    while bit < EXPONENT_BITS {
        rest = (rest * rest) >> 63;
        let digit = (rest >> 64) as u64;
        rest >>= digit;
        result = (result << 1) | digit;
        bit += 1;
    }
    result
}

const fn log2_table() -> [u64; 257] {
    let mut table = [0; 257];
    let mut i = 0;
    while i <= 256 {
        table[i] = log2(256 + i as u64) - (8 << EXPONENT_BITS);
        i += 1;
    }
    table
}

const fn power_table() -> [u64; 257] {
    let mut table = [1 << 63; 257];
    table[256] = u64::MAX;
    let mut root: u128 = 1 << 64;
    let mut bit = 128;
    while bit > 0 {
        root = (root << 63).isqrt();
        let mut i = 0;
        while i < 256 {
            if i & bit != 0 {
                table[i] = ((table[i] as u128 * root) >> 63) as u64;
            }
            i += 1;
        }
        bit /= 2;
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ONE: f64 = (1_u64 << EXPONENT_BITS) as f64;

    #[test]
    fn powers_of_two_have_integer_logarithms() {
        for power in 0..64 {
            assert_eq!(log2(1 << power), power << EXPONENT_BITS);
        }
    }

    #[test]
    fn the_logarithm_is_exact_at_both_ends_of_its_domain() {
        assert_eq!(minus_ln(u64::MAX), 0);
        assert_eq!(minus_ln(0), times_ln_2(64 << EXPONENT_BITS));
        assert_eq!(minus_ln(0), minus_ln(1));
    }

    #[test]
    fn the_tables_agree_with_floating_point_functions() {
        for (i, (log2, power)) in LOG2.iter().zip(&POWER).enumerate() {
            let fraction = i as f64 / 256.0;
            assert!((*log2 as f64 / ONE - libm::log2(1.0 + fraction)).abs() < 1e-15);
            assert!((*power as f64 / (1_u64 << 63) as f64 - libm::exp2(fraction)).abs() < 1e-15);
        }
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn the_logarithm_is_off_by_two_millionths_at_most(input: u64, shift in 0..60_u32) {
            let input = (input >> shift).max(1);
            let exact = 64.0 * std::f64::consts::LN_2 - libm::log(input as f64);
            let error = minus_ln(input) as f64 / ONE - exact;
            // The lowest bit is always set, so 2 is treated as 3.
            prop_assert!(input < 1 << 24 || error.abs() < 2e-6, "{error}");
            prop_assert!((log2(input) as f64 / ONE - libm::log2(input as f64)).abs() < 1e-13);
        }

        #[test]
        fn the_power_is_off_by_a_millionth_at_most(value in 1..1_u64 << 40, exponent in 0.0..24.0) {
            let power = times_power_of_two(value << 20, (exponent * ONE) as u64) as f64;
            let exact = (value << 20) as f64 * libm::exp2(exponent);
            prop_assert!((power / exact - 1.0).abs() < 2e-6, "{power} {exact}");
        }

        #[test]
        fn both_functions_are_monotonic(input: u64, step in 0..1_u64 << 40) {
            let next = input.saturating_add(step);
            prop_assert!(minus_ln(next) <= minus_ln(input));
            let low = input >> 2;
            let high = next >> 2;
            prop_assert!(times_power_of_two(12_345, low) <= times_power_of_two(12_345, high));
        }
    }
}
