//! Writes the coverage of a system's model in the summary of a sweep.
//!
//! ```text
//!   handlers  bank.withdraw  1353 refused (insufficient_funds) · 688 succeeded
//! ```

use super::SummaryWriter;
use crate::vocabulary::blueprint::coverage::{ModelCoverage, Subject};

/// The number of handlers, and of outcomes for each, without `--verbose`.
const HANDLERS_MAX: usize = 6;
const OUTCOMES_MAX: usize = 2;

/// The number of characters of a statement that identify it.
const STATEMENT_CHARS_MAX: usize = 60;

impl SummaryWriter<'_> {
    pub(super) fn model(&mut self, model: &ModelCoverage, is_verbose: bool) {
        let (handlers_max, outcomes_max) =
            if is_verbose { (usize::MAX, usize::MAX) } else { (HANDLERS_MAX, OUTCOMES_MAX) };
        let handlers = model.notable_handlers(handlers_max);
        let width = handlers.iter().map(|handler| handler.subject.name.chars().count()).max();
        for (nth, handler) in handlers.iter().enumerate() {
            let name = format!("{:1$}  ", handler.subject.name, width.unwrap_or(0));
            let label = if nth == 0 { "handlers" } else { "" };
            let outcomes = handler.describe(outcomes_max);
            self.line(label, &format!("{name}{outcomes}"));
        }
        if handlers.len() < model.handlers.len() {
            let more = model.handlers.len() - handlers.len();
            self.line("", &format!("and {more} more · --verbose shows all"));
        }
        if is_verbose && !handlers.is_empty() {
            self.line("", &model.describe_overlap());
            self.actions(model);
        }
    }

    fn actions(&mut self, model: &ModelCoverage) {
        let place = |subject: &Subject| format!("line {}, {}", subject.line, subject.name);
        for (nth, statement) in model.statements.iter().enumerate() {
            let mut text: String = statement.text.chars().take(STATEMENT_CHARS_MAX).collect();
            text.extend((text.len() < statement.text.len()).then_some('…'));
            self.line(
                if nth == 0 { "actions" } else { "" },
                &format!("{}: {text}", place(&statement.subject)),
            );
            self.paragraph("", "  ", &statement.describe());
        }
        for (nth, branch) in model.branches.iter().enumerate() {
            let label = if nth == 0 { "branches" } else { "" };
            self.line(label, &format!("{}: {}", place(&branch.subject), branch.describe()));
        }
    }
}
