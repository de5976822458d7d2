//! The lines that explain a part's result to a student, in the terminal and in the playground.
//!
//! ```text
//!   PartReport ──▶ forbidden edits │ each claim, then the unmet claims of each variation
//! ```

use super::{
    claims::{ClaimResult, ClaimStatus},
    verify::{PartOutcome, PartReport, RejectionReason},
};

/// One result of a part.
pub(crate) struct FeedbackLine<'a> {
    pub(crate) status: ClaimStatus,
    pub(crate) message: String,
    /// A seed that shows an unmet claim, and the overrides of its variation.
    pub(crate) counterexample: Option<(u64, &'a [(String, String)])>,
}

impl FeedbackLine<'_> {
    pub(crate) fn mark(&self) -> &'static str {
        match self.status {
            ClaimStatus::Met => "✔",
            ClaimStatus::Broken => "✘",
            ClaimStatus::Inconclusive => "?",
        }
    }
}

impl PartReport {
    /// Returns the part's results. A file with errors has diagnostics instead.
    pub(crate) fn feedback(&self) -> Vec<FeedbackLine<'_>> {
        let plain = |status, message| FeedbackLine { status, message, counterexample: None };
        if let Some(RejectionReason::Fence(edits)) = &self.refusal {
            return edits.iter().map(|edit| plain(ClaimStatus::Broken, edit.clone())).collect();
        }
        let mut lines: Vec<_> = self.found.iter().map(|one| claim_line(one, "", &[])).collect();
        for variation in &self.elsewhere {
            if variation.found.is_empty() {
                lines.push(plain(ClaimStatus::Met, format!("also passes with {}", variation.name)));
            }
            let prefix = format!("with {}: ", variation.name);
            lines.extend(
                variation.found.iter().map(|one| claim_line(one, &prefix, &variation.sets)),
            );
        }
        lines
    }

    /// Explains an inconclusive outcome.
    pub(crate) fn note(&self) -> Option<&'static str> {
        (self.outcome == PartOutcome::Inconclusive).then_some(
            "inconclusive: a required fault had no effect, or a property was not exercised",
        )
    }
}

fn claim_line<'a>(
    result: &ClaimResult,
    prefix: &str,
    overrides: &'a [(String, String)],
) -> FeedbackLine<'a> {
    FeedbackLine {
        status: result.stands,
        message: format!("{prefix}{}", result.says),
        counterexample: result.seed.map(|seed| (seed, overrides)),
    }
}
