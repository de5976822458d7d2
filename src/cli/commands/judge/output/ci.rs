//! Converts the results of `judge` to CI suites: one per history, with a case per property.
//!
//! ```text
//!   holds ──▶ passed    violated ──▶ failed    unknown ──▶ undecided    unreadable ──▶ an error
//! ```
//!
//! A property that is not exercised is undecided if the result is inconclusive, and else skipped.

use super::{Code, ERRORS_MAX, HistoryReport};
use crate::cli::support::ci::{CiCase, CiFailure, CiOutcome, CiResults, CiSuite};
use serde_json::Value as Json;

impl HistoryReport {
    pub(super) fn add_to(&self, results: &CiResults) {
        if self.code == Code::Usage {
            return self.add_errors_to(results);
        }
        let case = |([property, _, note], object): (&[String; 3], &Json)| CiCase {
            name: property.clone(),
            line: 1,
            outcome: self.outcome(note, object),
        };
        let cases: Vec<CiCase> = self.rows.iter().zip(&self.objects).map(case).collect();
        if !cases.is_empty() {
            let warnings = self.warnings.clone();
            results.add(vec![CiSuite { warnings, ..CiSuite::without_seeds(&self.name, cases) }]);
        }
    }

    fn add_errors_to(&self, results: &CiResults) {
        for error in self.objects.iter().take(ERRORS_MAX) {
            let position = error["file"].as_str().zip(error["line"].as_u64().map(|it| it as usize));
            results.add_error(position, error["message"].as_str().unwrap_or_default());
        }
        if self.objects.is_empty() {
            results.add_error(None, self.diagnostics.trim_end());
        }
    }

    fn outcome(&self, note: &str, object: &Json) -> CiOutcome {
        match object["verdict"].as_str() {
            Some("holds") => CiOutcome::Passed,
            Some("violated") => CiOutcome::CiFailure(CiFailure {
                message: object["witness"]["sentence"].as_str().unwrap_or(note).to_owned(),
                trace: self.witnesses.iter().map(|(_, text)| format!("{text}\n")).collect(),
                reproduce: String::new(),
                artifacts: None,
            }),
            Some("unknown") => CiOutcome::Undecided(note.to_owned()),
            _ if self.code == Code::Inconclusive => {
                CiOutcome::Undecided(format!("not exercised: {note}"))
            }
            _ => CiOutcome::Skipped(format!("not exercised: {note}")),
        }
    }
}
