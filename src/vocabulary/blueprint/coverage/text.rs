//! Describes the coverage of a model, for the terminal and the report.
//!
//! ```text
//!   bank.withdraw   1353 refused (insufficient_funds) · 688 succeeded
//! ```

use super::{BranchCounts, HandlerCounts, ModelCoverage, StatementCounts};
use crate::base::{order::Order as _, text::plural::plural};
use std::cmp::Reverse;

impl ModelCoverage {
    /// Returns at most `count` handlers, in the scenario's order. It prefers those that never
    /// succeeded, then those with the most failures, and then the busiest.
    pub(crate) fn notable_handlers(&self, count: usize) -> Vec<&HandlerCounts> {
        let mut handlers: Vec<_> = self.handlers.iter().collect();
        handlers.order_by_key(|handler| {
            let failures = handler.failed.values().sum::<u64>() + handler.rejected;
            (handler.succeeded > 0, Reverse(failures), Reverse(handler.started))
        });
        handlers.truncate(count);
        handlers.order_by_key(|handler| handler.subject.offset);
        handlers
    }

    pub(crate) fn describe_overlap(&self) -> String {
        let sum = |count: fn(&HandlerCounts) -> u64| self.handlers.iter().map(count).sum::<u64>();
        match sum(|handler| handler.overlapped) {
            0 => "no two executions overlapped".to_owned(),
            overlapped => {
                let all = plural(sum(|handler| handler.started), "execution");
                format!("{overlapped} of {all} started while another was running")
            }
        }
    }
}

impl HandlerCounts {
    /// Returns each outcome that has occurred with its count, the commonest first.
    pub(super) fn outcomes(&self) -> Vec<(String, u64)> {
        let mut outcomes = vec![("succeeded".to_owned(), self.succeeded)];
        for (verb, reasons) in [("refused", &self.refused), ("failed", &self.failed)] {
            outcomes.extend(
                reasons.iter().map(|(reason, count)| (format!("{verb} ({reason})"), *count)),
            );
        }
        outcomes.retain(|(_, count)| *count > 0);
        outcomes.order_by_key(|(outcome, count)| (Reverse(*count), outcome.clone()));
        outcomes
    }

    /// Describes the executions, with at most `outcomes_max` outcomes by name.
    pub(crate) fn describe(&self, outcomes_max: usize) -> String {
        let outcomes = self.outcomes();
        let (named, others) = outcomes.split_at(outcomes.len().min(outcomes_max));
        let total =
            |outcomes: &[(String, u64)]| outcomes.iter().map(|(_, count)| count).sum::<u64>();
        let rest = [
            ("other", total(others)),
            ("unfinished", self.started.saturating_sub(total(&outcomes))),
            ("rejected", self.rejected),
            ("dead-lettered", self.dead_lettered),
        ];
        let named = named.iter().map(|(outcome, count)| (outcome.as_str(), *count));
        let parts = named.chain(rest).filter(|(_, count)| *count > 0);
        let parts: Vec<String> =
            parts.map(|(outcome, count)| format!("{count} {outcome}")).collect();
        if parts.is_empty() { "never started".to_owned() } else { parts.join(" · ") }
    }
}

impl StatementCounts {
    pub(crate) fn describe(&self) -> String {
        let Self { ran, matched, waited, .. } = self;
        let found = if self.writes { "wrote rows" } else { "found rows" };
        let counts = (*ran + *waited > 0)
            .then(|| format!("{ran} ran · {matched} {found} · {waited} waited"));
        let errors =
            self.errors.iter().map(|(code, error)| format!("{} ended in {code}", error.count));
        let parts: Vec<String> = counts.into_iter().chain(errors).collect();
        if parts.is_empty() { "never ran".to_owned() } else { parts.join(" · ") }
    }
}

impl BranchCounts {
    pub(crate) fn describe(&self) -> String {
        match self.taken {
            0 => format!("`{}` never taken", self.branch),
            taken => format!("`{}` taken {}", self.branch, plural(taken, "time")),
        }
    }
}
