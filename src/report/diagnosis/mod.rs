//! Presents the results of `shrink` and `why`, for the command line and the playground.
//!
//! ```text
//!   failing run ──choose_fingerprint──▶ one failure ─┬─▶ shrunk ──▶ regression: a scenario file
//!                                                    └─▶ why: causes and fixes, as text or JSON
//! ```

pub(crate) mod regression;
pub(crate) mod shrunk;
pub(crate) mod why;

use crate::{
    scenario::plan::Plan,
    search::{fingerprint::Fingerprint, shrink::CapturedRun},
};

/// The reason that no failure of a run was chosen.
pub(crate) enum SelectionError {
    NothingFails,
    Usage(String),
}

/// Chooses the failure to preserve: `keep` if given, otherwise the first unexpected one, otherwise
/// the first.
pub(crate) fn choose_fingerprint(
    plan: &Plan,
    observed: &CapturedRun,
    keep: Option<&str>,
) -> Result<Fingerprint, SelectionError> {
    let failures = observed.fingerprints();
    let Some(first) = failures.first() else {
        return Err(SelectionError::NothingFails);
    };
    if let Some(keep) = keep {
        let is_requested = |one: &&Fingerprint| one.is_cited_by(keep);
        let known = || failures.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let missing = || {
            SelectionError::Usage(format!("this run has no failure `{keep}`; it has {}", known()))
        };
        return failures.iter().find(is_requested).cloned().ok_or_else(missing);
    }
    let unexpected = failures.iter().find(|one| !one.is_expected(&plan.expect));
    Ok(unexpected.unwrap_or(first).clone())
}
