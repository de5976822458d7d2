//! Fingerprints, which group the failures of different seeds by their likely bug.
//!
//! ```text
//!   property + failure kind ──▶ publication.no_loss/3f2a9c     built-in checks, and others with kinds
//!   property + shape        ──▶ seats.sold_once/71be04         other checks, and panics
//! ```
//!
//! A checker supplies the failure kind ([`CheckResult::with_failure_kind`]); a built-in property
//! without one has a single kind. Messages can therefore be reworded, and one bug keeps its
//! fingerprint however many nodes or values its witness lists. Stack traces and event numbers are
//! unsuitable because they change with every edit.
//!
//! The first three hex digits hash the kind and the last three the property. That distinguishes a
//! current fingerprint from a released one, which hashed the message.
//!
//! Limits: two bugs with the same property and kind share a fingerprint, and only shrinking
//! distinguishes them. Two kinds of one property collide with a probability of one in 4,096.

mod released;
mod shape;

use crate::{
    base::digest::hash_text,
    checkers::{CheckResult, Verdict, is_built_in},
    engine::{api::program::FAILURE_PREFIX, sim::runner::Catalog},
    scenario::run::LATER_PANIC,
};
use shape::normalize_clauses;
use std::{fmt, str::FromStr};

pub use shape::normalize_witness;

/// The identity of a failure: the violated property and a hash of the failure kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint {
    /// The property that is violated: `atomic_commit.agreement`; or `panic`.
    pub property: String,
    /// A 24-bit hash of the failure kind, or of the normalized witness if there is no kind.
    pub shape: u32,
}

/// The property name in the fingerprint of a panic.
pub const PANIC: &str = crate::scenario::run::PANIC;

impl Fingerprint {
    /// Returns the fingerprint of a check result, or `None` if the property is not violated.
    pub fn of(result: &CheckResult, catalog: &Catalog) -> Option<Self> {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        Some(match result.failure_kind() {
            Some(kind) => Self::from_kind(result.property, kind),
            None if is_built_in(result.property) => Self::from_kind(result.property, ""),
            None => Self::from_shape(result.property, &normalize_witness(witness, catalog)),
        })
    }

    /// Returns the fingerprint of a panic. It omits the source location, which changes with every
    /// edit. Of several panics it takes the last, as the quarantines of earlier releases do.
    pub fn of_panic(message: &str, catalog: &Catalog) -> Self {
        let message = message.rsplit_once(LATER_PANIC).map_or(message, |(_first, last)| last);
        let text = match message.starts_with(FAILURE_PREFIX) {
            true => message.lines().next().unwrap_or(message),
            false => message.split_once(":\n").map_or(message, |(_location, text)| text),
        };
        Self::from_shape(PANIC, &normalize_clauses(text, catalog))
    }

    /// Whether `cited`, a property or a fingerprint, names this failure.
    pub(crate) fn is_cited_by(&self, cited: &str) -> bool {
        cited == self.property || cited.parse().is_ok_and(|cited: Self| cited.names(self))
    }

    /// Returns whether this user-supplied fingerprint matches the failure `actual`.
    ///
    /// A fingerprint from an earlier release matches its current equivalents or, if these are
    /// unknown, every failure of its property.
    fn names(&self, actual: &Self) -> bool {
        self == actual
            || self.property == actual.property
                && (self.is_untranslatable()
                    || released::translations(self).any(|one| one == *actual))
    }

    /// Returns a warning if `cited` is a fingerprint that can only be matched by its property.
    pub(crate) fn fallback_warning(cited: &str) -> Option<String> {
        let Self { property, .. } = cited.parse().ok().filter(Self::is_untranslatable)?;
        Some(format!(
            "warning: {cited} is not a known fingerprint, so it matches every failure of {property}; \
             replace it with the one that `sweep` prints\n"
        ))
    }

    /// Returns whether this fingerprint names a built-in property but is neither in the current
    /// format nor known from an earlier release.
    fn is_untranslatable(&self) -> bool {
        is_built_in(&self.property)
            && self.shape & HALF_MASK != half_hash(&self.property)
            && released::translations(self).next().is_none()
    }

    fn from_kind(property: &str, kind: &str) -> Self {
        Self { property: property.to_owned(), shape: half_hash(kind) << 12 | half_hash(property) }
    }

    fn from_shape(property: &str, shape: &str) -> Self {
        Self { property: property.to_owned(), shape: (hash_text(shape) & 0xFF_FFFF) as u32 }
    }
}

/// Masks the low 12 bits (three hex digits), which is half of a fingerprint's hash.
const HALF_MASK: u32 = 0xFFF;

fn half_hash(text: &str) -> u32 {
    hash_text(text) as u32 & HALF_MASK
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:06x}", self.property, self.shape)
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("`{text}` is not a fingerprint, such as no_blocking/3f2a9c");
        let (property, shape) = text.rsplit_once('/').ok_or_else(invalid)?;
        let digits = shape.len() == 6 && shape.bytes().all(|byte| byte.is_ascii_hexdigit());
        let shape = u32::from_str_radix(shape, 16).ok().filter(|_| digits).ok_or_else(invalid)?;
        Ok(Self { property: property.to_owned(), shape })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::{Witness, check_result};

    /// Returns the node names of a cluster with `p1` and `p2`.
    fn catalog() -> Catalog {
        Catalog::named(&["p1", "p2"])
    }

    /// Returns the fingerprint, used to group duplicate failures, of a violation of `property`.
    fn fingerprint(property: &'static str, kind: Option<&str>, message: &str) -> Fingerprint {
        let witness = Witness { sentence: message.to_owned(), citations: Vec::new() };
        let mut result = check_result(property, Some(witness), 1, "1 event".to_owned());
        if let Some(kind) = kind {
            result = result.with_failure_kind(kind);
        }
        Fingerprint::of(&result, &catalog()).expect("the property is violated")
    }

    #[test]
    fn the_fingerprint_depends_on_the_kind_and_not_on_the_message() {
        for property in ["publication.no_loss", "seats.sold_once"] {
            let lost = fingerprint(property, Some("lost"), "p1 lost it");
            assert_eq!(lost, fingerprint(property, Some("lost"), "it is gone"));
            assert_ne!(lost, fingerprint(property, Some("late"), "p1 lost it"));
        }
        assert_eq!(
            fingerprint("no_blocking", None, "one"),
            fingerprint("no_blocking", None, "two")
        );
    }

    #[test]
    fn an_external_check_without_kinds_is_grouped_and_matched_by_its_message() {
        let of = |message| fingerprint("seats.sold_once", None, message);
        assert_eq!(of("p1 sold seat 3"), of("p2 sold seat 7"));
        assert!(!of("p1 sold seat 3").names(&of("p1 lost seat 3")));
        assert_eq!(Fingerprint::fallback_warning(&of("p1 sold seat 3").to_string()), None);
    }

    #[test]
    fn a_current_fingerprint_matches_only_its_kind_and_an_unknown_one_its_whole_property() {
        let [lost, late] = ["lost", "late"].map(|kind| fingerprint("durability", Some(kind), ""));
        assert!(lost.names(&lost) && !lost.names(&late));
        assert_eq!(Fingerprint::fallback_warning(&lost.to_string()), None);

        let unknown: Fingerprint =
            "durability/000000".parse().expect("the text is a valid fingerprint");
        assert!(unknown.names(&lost) && unknown.names(&late));
        assert!(!unknown.names(&fingerprint("no_blocking", None, "")));
        assert!(Fingerprint::fallback_warning("durability/000000").is_some());
    }

    #[test]
    fn panic_fingerprint_ignores_the_location() {
        let panic = |text: &str| Fingerprint::of_panic(text, &catalog());
        let here = panic("panicked at src/protocols/a.rs:10:5:\np1 lost t7");
        assert_eq!(here, panic("panicked at src/protocols/a.rs:99:1:\np2 lost t8"));
        assert_ne!(here, panic("panicked at src/protocols/a.rs:10:5:\np1 lost its log"));
        assert_eq!(here.property, PANIC);
        let first = "panicked at src/b.rs:1:1:\nthe cause";
        assert_eq!(here, panic(&format!("{first}{LATER_PANIC}panicked at a.rs:1:1:\np1 lost t7")));
    }

    #[test]
    fn fingerprint_round_trips() {
        let one = Fingerprint { property: "a.b".to_owned(), shape: 0x00_2a9c };
        assert_eq!(one.to_string(), "a.b/002a9c");
        assert_eq!(one.to_string().parse(), Ok(one));
        for invalid in ["a.b", "a.b/2a9c", "a.b/zzzzzz", "a.b/+2a9cc"] {
            assert!(invalid.parse::<Fingerprint>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_a_violation_has_a_fingerprint() {
        let mut judgement = CheckResult::new("no_blocking", Verdict::Holds, 1, String::new());
        assert_eq!(Fingerprint::of(&judgement, &catalog()), None);
        judgement.verdict = Verdict::Violated(Witness::default());
        assert!(Fingerprint::of(&judgement, &catalog()).is_some());
    }
}
