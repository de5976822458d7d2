//! The names of the properties that the commit models check.
//!
//! The names match those in `checkers`, so that a property is reported identically everywhere. They
//! are repeated here because the checkers' constants are private.

use crate::search::explore::model::Violation;

/// No participant commits if another aborts.
pub(super) const AGREEMENT: &str = "atomic_commit.agreement";

/// A transaction does not commit if a participant voted no.
pub(super) const VALIDITY: &str = "atomic_commit.validity";

/// A transaction aborts only after a no vote or a failure.
pub(super) const NONTRIVIALITY: &str = "atomic_commit.nontriviality";

/// No live participant waits for a decision that cannot arrive.
pub(super) const NO_BLOCKING: &str = "no_blocking";

/// Creates the violation for two resource managers that decided differently.
pub(super) fn disagreement(property: &'static str, committed: u32, aborted: u32) -> Violation {
    let witness = format!("rm{} committed and rm{} aborted", committed + 1, aborted + 1);
    Violation::new(property, witness)
}
