//! Compares the violated properties with a scenario's `expect`, and describes the result.
//!
//! ```text
//!   Violates("p") + violated: [q] ──▶ p is not violated; q is violated instead
//! ```

use super::{
    model::{Expect, OTHERS},
    plan::{Plan, is_unexercised},
    run::Run,
};
use crate::{
    base::text::plural::join_with_and, checkers::Verdict, engine::sim::runner::StopReason,
};

impl Plan {
    /// Returns the `expect` with which a run would pass, if there is one.
    pub(crate) fn expect_met_by(&self, run: &Run) -> Option<Expect> {
        let results = &run.judgements;
        let is_undecided = is_unexercised(results)
            || results.iter().any(|result| matches!(result.verdict, Verdict::Unknown(_)));
        if is_undecided || run.has_panicked() || run.end.outcome != StopReason::Finished {
            return None;
        }
        let violated = results.iter().filter(|it| matches!(it.verdict, Verdict::Violated(_)));
        let violated: Vec<&str> = violated.map(|result| result.property).collect();
        Some(self.expect.revised(&violated, false))
    }
}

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

    /// Returns the names in the expectation, including `..`.
    pub(crate) fn names(&self) -> Vec<&str> {
        let mut names = self.violations();
        names.extend(self.allows_others().then_some(OTHERS));
        names
    }

    /// Returns the expectation of exactly these violations, or of at least these. Those that this one
    /// names stay first.
    pub(crate) fn revised(&self, violated: &[&str], allows_others: bool) -> Self {
        let mut names = self.violations();
        names.retain(|name| violated.contains(name));
        names.extend(violated.iter().filter(|name| !self.violations().contains(name)));
        if !names.is_empty() && (allows_others || self.allows_others()) {
            names.push(OTHERS);
        }
        match names[..] {
            [] => Self::Holds,
            [only] => Self::Violates(only.to_owned()),
            _ => Self::ViolatesAll(names.into_iter().map(str::to_owned).collect()),
        }
    }

    /// Formats the expectation as a scenario writes it.
    pub(crate) fn to_ron(&self) -> String {
        match self {
            Self::Holds => "Holds".to_owned(),
            Self::Violates(property) => format!("Violates({property:?})"),
            Self::ViolatesAll(properties) => format!("ViolatesAll({properties:?})"),
        }
    }

    /// Offers `met` in place of this expectation. A first violation is usually a bug, so it is offered
    /// only for a scenario that demonstrates one.
    pub(crate) fn offer(&self, met: &Self) -> String {
        let condition = match self.violations().is_empty() {
            true => "only if the scenario is meant to fail",
            false => "if this result is right",
        };
        format!("{condition}, write `expect: {}`", met.to_ron())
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
