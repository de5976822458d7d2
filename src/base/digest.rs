//! A canonical 128-bit hash of any serializable value, identical on every machine.
//!
//! ```text
//!  value ──serde──▶ u64s ──▶ two 64-bit lanes ──end──▶ u128
//!                    └─ also records the outermost enum variant and the one nested in it
//! ```
//!
//! A serde `Serializer` feeds each integer, length and variant index straight into the hasher.
//! Encoding to a buffer first costs 6–8 ns more per message, and `derive(Hash)` and `Debug` are not
//! stable across machines and versions.
//!
//! Limits: floats and collections of unknown length are rejected. The hash is not cryptographic.

use serde::{Serialize, ser};
use std::fmt;

const LEFT_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;
const RIGHT_MULTIPLIER: u64 = 0xD6E8_FEB8_6659_FD93;

/// A platform-independent streaming hasher with two 64-bit lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StableHasher {
    left: u64,
    right: u64,
}

impl Default for StableHasher {
    fn default() -> Self {
        Self::NEW
    }
}

impl StableHasher {
    /// A hasher that has consumed no input.
    pub const NEW: Self = Self { left: 0x243F_6A88_85A3_08D3, right: 0x1319_8A2E_0370_7344 };

    /// Hashes a `u64`.
    #[inline]
    #[doc(alias = "write_u64")]
    pub fn word(&mut self, word: u64) {
        self.left = (self.left ^ word).wrapping_mul(LEFT_MULTIPLIER);
        self.left ^= self.left >> 32;
        self.right = (self.right.rotate_left(29) ^ word).wrapping_mul(RIGHT_MULTIPLIER);
    }

    /// Hashes several `u64`s in order.
    #[inline]
    pub fn words<const N: usize>(&mut self, words: [u64; N]) {
        for word in words {
            self.word(word);
        }
    }

    /// Hashes a byte slice, prefixed with its length.
    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.word(bytes.len() as u64);
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.word(u64::from_le_bytes(*word));
        }
        if !rest.is_empty() {
            self.word(rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    /// Returns a cheap 64-bit hash of the input so far, without the final mixing step.
    #[inline]
    pub fn short(self) -> u64 {
        self.left ^ self.right.rotate_left(32)
    }

    /// Returns the 128-bit hash of the input so far.
    #[inline]
    #[doc(alias = "finish")]
    pub fn end(self) -> u128 {
        let high = scramble(self.left ^ self.right.rotate_left(32));
        let low = scramble(self.right.wrapping_add(self.left));
        u128::from(high) << 64 | u128::from(low)
    }
}

#[inline]
fn scramble(mut x: u64) -> u64 {
    x ^= x >> 30;
    x = x.wrapping_mul(0xBF58_476D_1CE4_E5B9);
    x ^= x >> 27;
    x = x.wrapping_mul(0x94D0_49BB_1331_11EB);
    x ^ (x >> 31)
}

/// Returns the 64-bit hash of a string.
#[inline]
pub fn hash_text(text: &str) -> u64 {
    let mut hasher = StableHasher::NEW;
    hasher.bytes(text.as_bytes());
    hasher.end() as u64
}

/// The hash of a value, with the enum variant indexes that identify its variant name.
#[derive(Clone, Copy, Debug)]
pub struct Digest {
    /// The hasher state after hashing the entire value.
    #[doc(alias = "hasher")]
    pub fold: StableHasher,
    /// Index of the outermost enum variant, or 0 if the value is not an enum.
    pub variant: u16,
    /// Index of the variant directly inside the outermost newtype variant, or 0 if there is none.
    pub nested: u16,
}

/// Computes the digest of a value.
///
/// # Panics
/// Panics if the value contains a float or a sequence of unknown length. Neither is allowed in
/// protocol state or messages.
#[inline]
pub fn digest<T: Serialize + ?Sized>(value: &T) -> Digest {
    digest_after(StableHasher::NEW, value)
}

/// Like [`digest`], but continues from an existing hasher state.
#[inline]
pub(crate) fn digest_after<T: Serialize + ?Sized>(hasher: StableHasher, value: &T) -> Digest {
    let mut serializer =
        HashSerializer { hasher, capture: VariantIndexState::Start, variant: 0, nested: 0 };
    value
        .serialize(&mut serializer)
        .expect("protocol data has no floats and no collections of unknown length");
    Digest { fold: serializer.hasher, variant: serializer.variant, nested: serializer.nested }
}

/// Tracks how many levels of a value's enum variant indexes the hasher has recorded.
#[derive(Clone, Copy, PartialEq)]
enum VariantIndexState {
    Start,
    InNewtype,
    Done,
}

struct HashSerializer {
    hasher: StableHasher,
    capture: VariantIndexState,
    variant: u16,
    nested: u16,
}

impl HashSerializer {
    #[inline]
    fn word(&mut self, word: u64) {
        self.capture = VariantIndexState::Done;
        self.hasher.word(word);
    }

    /// Hashes a collection's length. Fails unless the size hint is exact.
    #[inline]
    fn write_length(
        &mut self,
        (lower, upper): (usize, Option<usize>),
    ) -> Result<(), UnhashableError> {
        if upper != Some(lower) {
            return Err(UnhashableError);
        }
        self.word(lower as u64);
        Ok(())
    }

    #[inline]
    fn write_variant(&mut self, index: u32, then: VariantIndexState) {
        match self.capture {
            VariantIndexState::Start => (self.variant, self.capture) = (index as u16, then),
            VariantIndexState::InNewtype => {
                (self.nested, self.capture) = (index as u16, VariantIndexState::Done);
            }
            VariantIndexState::Done => {}
        }
        self.hasher.word(u64::from(index));
    }
}

/// The error for a value that cannot be hashed.
#[derive(Debug)]
pub struct UnhashableError;

impl fmt::Display for UnhashableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("fold a float or a sequence of unknown length")
    }
}

impl std::error::Error for UnhashableError {}

impl ser::Error for UnhashableError {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self
    }
}

macro_rules! fold_numbers {
    ($($method:ident $number:ty),*) => {
        $(#[inline]
        fn $method(self, value: $number) -> Result<(), UnhashableError> {
            self.word(value as u64);
            Ok(())
        })*
    };
}

#[expect(clippy::cast_lossless, reason = "one macro for all widths")]
impl ser::Serializer for &mut HashSerializer {
    type Ok = ();
    type Error = UnhashableError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fold_numbers!(
        serialize_bool bool, serialize_char char, serialize_i8 i8, serialize_i16 i16,
        serialize_i32 i32, serialize_i64 i64, serialize_u8 u8, serialize_u16 u16,
        serialize_u32 u32, serialize_u64 u64
    );

    fn serialize_u128(self, value: u128) -> Result<(), UnhashableError> {
        self.word(value as u64);
        self.word((value >> 64) as u64);
        Ok(())
    }
    fn serialize_i128(self, value: i128) -> Result<(), UnhashableError> {
        self.serialize_u128(value as u128)
    }
    fn serialize_f32(self, _: f32) -> Result<(), UnhashableError> {
        Err(UnhashableError)
    }
    fn serialize_f64(self, _: f64) -> Result<(), UnhashableError> {
        Err(UnhashableError)
    }
    fn serialize_str(self, value: &str) -> Result<(), UnhashableError> {
        self.serialize_bytes(value.as_bytes())
    }
    fn serialize_bytes(self, value: &[u8]) -> Result<(), UnhashableError> {
        self.capture = VariantIndexState::Done;
        self.hasher.bytes(value);
        Ok(())
    }
    #[inline]
    fn serialize_none(self) -> Result<(), UnhashableError> {
        self.word(0);
        Ok(())
    }
    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), UnhashableError> {
        self.word(1);
        value.serialize(self)
    }
    fn serialize_unit(self) -> Result<(), UnhashableError> {
        Ok(())
    }
    fn serialize_unit_struct(self, _: &'static str) -> Result<(), UnhashableError> {
        Ok(())
    }
    #[inline]
    fn serialize_unit_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
    ) -> Result<(), UnhashableError> {
        self.write_variant(index, VariantIndexState::Done);
        Ok(())
    }
    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), UnhashableError> {
        self.capture = VariantIndexState::Done;
        value.serialize(self)
    }
    #[inline(always)]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        value: &T,
    ) -> Result<(), UnhashableError> {
        self.write_variant(index, VariantIndexState::InNewtype);
        value.serialize(self)
    }
    fn collect_seq<I>(self, items: I) -> Result<(), UnhashableError>
    where
        I: IntoIterator<Item: Serialize>,
    {
        let items = items.into_iter();
        self.write_length(items.size_hint())?;
        for item in items {
            item.serialize(&mut *self)?;
        }
        Ok(())
    }
    fn collect_map<K, V, I>(self, entries: I) -> Result<(), UnhashableError>
    where
        K: Serialize,
        V: Serialize,
        I: IntoIterator<Item = (K, V)>,
    {
        let entries = entries.into_iter();
        self.write_length(entries.size_hint())?;
        for (key, value) in entries {
            key.serialize(&mut *self)?;
            value.serialize(&mut *self)?;
        }
        Ok(())
    }
    fn serialize_seq(self, length: Option<usize>) -> Result<Self, UnhashableError> {
        self.word(length.ok_or(UnhashableError)? as u64);
        Ok(self)
    }
    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Self, UnhashableError> {
        self.capture = VariantIndexState::Done;
        Ok(self)
    }
    #[inline]
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self, UnhashableError> {
        self.capture = VariantIndexState::Done;
        Ok(self)
    }
    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, UnhashableError> {
        self.write_variant(index, VariantIndexState::Done);
        Ok(self)
    }
    fn serialize_map(self, length: Option<usize>) -> Result<Self, UnhashableError> {
        self.word(length.ok_or(UnhashableError)? as u64);
        Ok(self)
    }
    #[inline]
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, UnhashableError> {
        self.capture = VariantIndexState::Done;
        Ok(self)
    }
    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, UnhashableError> {
        self.write_variant(index, VariantIndexState::Done);
        Ok(self)
    }
}

macro_rules! fold_parts {
    ($($part:ident $method:ident ($($name:ty)?)),*) => {
        $(impl ser::$part for &mut HashSerializer {
            type Ok = ();
            type Error = UnhashableError;
            #[inline]
            fn $method<T: Serialize + ?Sized>(
                &mut self,
                $(_: $name,)?
                value: &T,
            ) -> Result<(), UnhashableError> {
                value.serialize(&mut **self)
            }
            #[inline]
            fn end(self) -> Result<(), UnhashableError> {
                Ok(())
            }
        })*
    };
}

fold_parts!(
    SerializeSeq serialize_element (), SerializeTuple serialize_element (),
    SerializeTupleStruct serialize_field (), SerializeTupleVariant serialize_field (),
    SerializeStruct serialize_field (&'static str),
    SerializeStructVariant serialize_field (&'static str)
);

impl ser::SerializeMap for &mut HashSerializer {
    type Ok = ();
    type Error = UnhashableError;
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), UnhashableError> {
        key.serialize(&mut **self)
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), UnhashableError> {
        value.serialize(&mut **self)
    }
    fn end(self) -> Result<(), UnhashableError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    enum Inner {
        One,
        Two(u8),
    }

    #[derive(Serialize)]
    enum Outer {
        Plain,
        Nested(Inner),
        Number(u64),
        Pair(u8, Option<u8>),
    }

    fn hash_of<T: Serialize>(value: &T) -> u128 {
        digest(value).fold.end()
    }

    #[test]
    fn digest_records_outer_and_nested_variants() {
        let label = |value: &Outer| (digest(value).variant, digest(value).nested);
        assert_eq!(label(&Outer::Plain), (0, 0));
        assert_eq!(label(&Outer::Nested(Inner::One)), (1, 0));
        assert_eq!(label(&Outer::Nested(Inner::Two(9))), (1, 1));
        assert_eq!(label(&Outer::Number(3)), (2, 0));
    }

    #[test]
    fn values_that_differ_have_different_digests() {
        let pairs = [(1, None), (0, Some(1)), (1, Some(0)), (0, Some(0))];
        let digests: Vec<u128> = pairs.iter().map(|&(a, b)| hash_of(&Outer::Pair(a, b))).collect();
        for (i, left) in digests.iter().enumerate() {
            assert!(digests[..i].iter().all(|right| left != right));
        }
        assert_ne!(hash_of(&vec![vec![1, 2], vec![]]), hash_of(&vec![vec![1], vec![2]]));
        assert_ne!(hash_of(&"ab"), hash_of(&"ab\0"));
    }

    #[test]
    #[should_panic(expected = "has no floats")]
    fn a_float_has_no_digest() {
        digest(&1.0_f64);
    }

    #[test]
    fn digests_never_change() {
        let text = format!("{:032x}", hash_of(&(1_u8, "p1", Some(-1_i64), Outer::Pair(2, None))));
        assert_eq!(text, "bb7bbbcce4b74f44b304de9246cf3e65");
    }
}
