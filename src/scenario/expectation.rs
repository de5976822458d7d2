//! Compares the violated properties with a scenario's `expect`, and describes the result.
//!
//! ```text
//!   Violates("p") + violated: [q] ──▶ p is not violated; q is violated instead
//! ```

use super::model::{Expect, OTHERS};
use crate::base::text::plural::join_with_and;

impl Expect {
    /// The properties that are expected to be violated.
    pub fn violations(&self) -> Vec<&str> {
        match self {
            Self::Holds => Vec::new(),
            Self::Violates(property) => vec![property],
            Self::ViolatesAll(properties) => {
                properties.iter().map(String::as_str).filter(|name| *name != OTHERS).collect()
            }
        }
    }

    /// Whether properties that are not named may be violated as well.
    pub fn allows_others(&self) -> bool {
        matches!(self, Self::ViolatesAll(properties) if properties.iter().any(|one| one == OTHERS))
    }

    /// Whether this property may be violated.
    pub fn allows(&self, property: &str) -> bool {
        self.allows_others() || self.violations().contains(&property)
    }

    /// Describes the expectation, such as `holds` or `violates no_blocking`.
    pub fn describe(&self) -> String {
        let others = if self.allows_others() { ", perhaps others" } else { "" };
        match self.violations().as_slice() {
            [] => "holds".to_owned(),
            properties => format!("violates {}{others}", properties.join(", ")),
        }
    }

    /// Describes a met expectation: `a violation of no_blocking, as the scenario specifies`.
    pub(crate) fn describe_met(&self) -> String {
        let others = if self.allows_others() { " (others are allowed)" } else { "" };
        format!("{}{others}, as the scenario specifies", self.outcome())
    }

    /// Describes an unmet expectation: `the scenario expects no violation, but REASON`.
    pub(crate) fn describe_unmet(&self, reason: &str) -> String {
        format!("the scenario expects {}, but {reason}", self.outcome())
    }

    /// Names the expected outcome: `no violation` or `a violation of no_blocking`.
    pub(crate) fn outcome(&self) -> String {
        match self.violations().as_slice() {
            [] => "no violation".to_owned(),
            [property] => format!("a violation of {property}"),
            properties => format!("violations of {}", join_with_and(properties)),
        }
    }

    /// Names every unexpected and every missing violation, or returns `None` if there are none.
    pub(super) fn mismatch(&self, violated: &[&str]) -> Option<String> {
        let expected = self.violations();
        let unexpected: Vec<&str> = violated.iter().copied().filter(|p| !self.allows(p)).collect();
        let missing: Vec<&str> =
            expected.iter().copied().filter(|p| !violated.contains(p)).collect();
        let clause = |properties: &[&str], state: &str| {
            let verb = if properties.len() == 1 { "is" } else { "are" };
            (!properties.is_empty())
                .then(|| format!("{} {verb} {state}", join_with_and(properties)))
        };
        let is_additional = !expected.is_empty() && missing.is_empty();
        let state = if is_additional { "also violated" } else { "violated" };
        match (clause(&missing, "not violated"), clause(&unexpected, state)) {
            (Some(missing), Some(unexpected)) => Some(format!("{missing}; {unexpected} instead")),
            (missing, unexpected) => missing.or(unexpected),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unmet_expectation_names_every_difference() {
        let one = ["p".to_owned(), OTHERS.to_owned()];
        let both = ["p".to_owned(), "q".to_owned()];
        let only_p = || Expect::Violates("p".to_owned());
        for (expect, violated, sentence) in [
            (Expect::Holds, &["a", "b", "c"][..], "no violation, but a, b and c are violated"),
            (only_p(), &["p", "a"], "a violation of p, but a is also violated"),
            (only_p(), &["a"], "a violation of p, but p is not violated; a is violated instead"),
            (Expect::ViolatesAll(one.to_vec()), &["a"], "a violation of p, but p is not violated"),
            (
                Expect::ViolatesAll(both.to_vec()),
                &["p"],
                "violations of p and q, but q is not violated",
            ),
        ] {
            let reason = expect.mismatch(violated).expect("the expectation is not met");
            assert_eq!(expect.describe_unmet(&reason), format!("the scenario expects {sentence}"));
        }
        assert_eq!(only_p().mismatch(&["p"]), None);
    }
}
