//! The summary printed after a command has processed several scenarios.
//!
//! ```text
//!   summary   166 scenarios: 1 failed, 1 undecided, 164 as expected
//!   failed    quorum/happy_path@1: the scenario expects no violation, but linearizable is violated
//!   undecided wal/swarm@1: the scenario expects no violation, but nothing was exercised
//! ```
//!
//! Where every scenario's output is printed in full, a failure can scroll out of sight, so the
//! summary repeats it. A brief sweep prints its failures last, and needs only the total. With
//! `--vary` the summary is a table of all variants. It is omitted for a single scenario.

use crate::{
    base::{
        order::Order as _,
        text::{plural::plural, wrap::paragraph},
    },
    cli::{commands::sweep::table::SweepTable, prelude::*},
    search::{sweep::SweepResult, verdict::verdict},
};

/// The width of the label column, including its padding.
const MARGIN: usize = 10;

/// The results of the scenarios processed so far.
#[derive(Default)]
pub(crate) struct Summary {
    entries: Vec<SummaryEntry>,
    /// The results table, with one row per combination of `--vary` values.
    variants: SweepTable,
}

struct SummaryEntry {
    name: String,
    code: Code,
    reason: String,
    /// Whether a sweep's screen gives the reason.
    has_screen: bool,
}

impl Summary {
    /// Records a scenario's exit code and its explanation.
    pub(crate) fn add(&mut self, name: String, code: Code, reason: String) {
        self.entries.push(SummaryEntry { name, code, reason, has_screen: false });
    }

    /// Records the result of a sweep.
    pub(crate) fn add_sweep(&mut self, head: &SweepHeader, swept: &SweepResult, code: Code) {
        let reason = verdict(head, swept).why().unwrap_or_default().to_owned();
        let has_screen = !reason.is_empty();
        self.entries.push(SummaryEntry { name: variant_name(head), code, reason, has_screen });
        if !head.variation.is_empty() {
            self.variants.add(head, swept, label(code));
        }
    }

    /// Formats the counts per outcome, then each unexpected result. Empty for fewer than two
    /// scenarios.
    pub(crate) fn text(&self) -> String {
        self.text_listing(|_| true)
    }

    /// Like [`Self::text`], without the results that a screen just above it has given.
    pub(crate) fn total(&self) -> String {
        self.text_listing(|entry| !entry.has_screen)
    }

    fn text_listing(&self, is_listed: fn(&SummaryEntry) -> bool) -> String {
        if self.entries.len() < 2 {
            return String::new();
        }
        let mut kinds: Vec<&str> = self.entries.iter().map(|one| label(one.code)).collect();
        kinds.order_by_key(|kind| (*kind == AS_EXPECTED, *kind));
        kinds.dedup();
        let count =
            |kind: &&str| self.entries.iter().filter(|one| label(one.code) == *kind).count();
        let counts: Vec<String> =
            kinds.iter().map(|kind| format!("{} {kind}", count(kind))).collect();
        let counts = counts.join(", ");
        let mut text = format!(
            "\n{:MARGIN$}{}: {counts}\n",
            "summary",
            plural(self.entries.len(), "scenario")
        );
        if self.variants.len() == self.entries.len() {
            return text + &self.variants.text(MARGIN);
        }
        for SummaryEntry { name, code, reason, .. } in
            self.entries.iter().filter(|one| label(one.code) != AS_EXPECTED && is_listed(one))
        {
            let wrapped = paragraph(&format!("{name}: {reason}"), &" ".repeat(MARGIN));
            text += &format!("{:MARGIN$}{}\n", label(*code), wrapped.trim_start());
        }
        text
    }
}

/// Formats a sweep's scenario path and `--vary` values.
pub(crate) fn variant_name(head: &SweepHeader) -> String {
    let variation = head.variation.iter().map(|(path, value)| format!(" {path}={value}"));
    format!("{}{}", head.scenario, variation.collect::<String>())
}

const AS_EXPECTED: &str = "as expected";

/// Returns the summary label of an exit code.
fn label(code: Code) -> &'static str {
    match code {
        Code::AsExpected => AS_EXPECTED,
        Code::NotAsExpected => "failed",
        Code::Inconclusive => "undecided",
        Code::Diverged => "differed",
        Code::Interrupted => "stopped",
        Code::Usage | Code::NothingToRun | Code::OurBug => "error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_failures_only_for_several_scenarios() {
        let mut summary = Summary::default();
        summary.add("a@1".to_owned(), Code::NotAsExpected, "x is violated".to_owned());
        assert_eq!(summary.text(), "");
        summary.add("b@1".to_owned(), Code::AsExpected, String::new());
        summary.add("c@1".to_owned(), Code::AsExpected, String::new());
        assert_eq!(
            summary.text(),
            "\nsummary   3 scenarios: 1 failed, 2 as expected\n\
             failed    a@1: x is violated\n"
        );
    }
}
