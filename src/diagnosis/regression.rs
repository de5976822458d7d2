//! Saves a failure as a scenario that either documents it or guards against a regression.
//!
//! ```text
//!   expect: Violates("x")   passes while the bug exists: the file documents a failure
//!   expect: Holds           fails until the bug is fixed, and again when it returns: a guard
//! ```
//!
//! A comment in the generated file says which kind it is. Both are needed: a known weakness, such
//! as blocking in two-phase commit, is expected to persist.

use crate::scenario::{model::Expect, plan::Plan, write::Draft};

/// The comment for a scenario that expects the violation.
const DOCUMENTED_FAILURE_NOTE: &str = "    // This file passes while the bug exists. To make it fail until the bug is fixed, write\n    \
                         // `expect: Holds`.\n";

/// The comment for a regression guard.
const REGRESSION_NOTE: &str =
    "    // This file fails until the bug is fixed, and again when the bug returns.\n";

/// Renders a scenario that violates `property`, with a comment above `expect` that says whether it
/// passes or fails while the bug exists.
pub(crate) fn scenario_text(draft: &Draft, property: &str) -> String {
    let text = draft.text();
    let note =
        if draft.expect.allows(property) { DOCUMENTED_FAILURE_NOTE } else { REGRESSION_NOTE };
    let Some(position) = text.rfind("    expect: ") else { return text };
    format!("{}{note}{}", &text[..position], &text[position..])
}

/// Makes `draft` fail while `property` is violated. Other violations that the original scenario
/// allows remain expected.
pub(crate) fn make_regression_test(draft: &mut Draft, property: &str, plan: &Plan) {
    let violated = draft.expect.violations().into_iter();
    let known = violated.filter(|one| *one != property && plan.expect.allows(one));
    let known: Vec<String> = known.map(str::to_owned).collect();
    draft.expect = if known.is_empty() { Expect::Holds } else { Expect::ViolatesAll(known) };
}
