//! Finds the variants of an enum inside a type that has no schema.
//!
//! ```text
//!   Isr(truncate: NoSuchVariant) ──deserialize──▶ unknown variant, expected one of … ──▶ those names
//! ```
//!
//! A derived `Deserialize` passes the names of its variants to the deserializer, and to its error.

use super::{NamedValue, error::Cause, reader::Reader, recovery::RecoveryActions};
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

impl NamedValue<'_> {
    /// Returns the variants that `T` accepts in place of an unknown one among the arguments. The list
    /// is empty if the arguments have no unknown variant, or another error before it.
    pub(crate) fn expected_variants<T: DeserializeOwned>(
        &self,
        text: &str,
    ) -> &'static [&'static str] {
        let Ok(root) = self.root(text) else { return &[] };
        let repairs = RecoveryActions::default();
        let error = Reader::new(text, &root, &repairs).read(PhantomData::<T>).err();
        match error.map(|error| *error.cause) {
            Some(Cause::UnknownVariant { known, .. }) => known,
            _ => &[],
        }
    }
}
