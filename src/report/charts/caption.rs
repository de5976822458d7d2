//! The caption below a time chart: the faults, and the violations that it does not mark.
//!
//! ```text
//!   Also violated: isolation.
//!   Fault: w1 paused for 600ms (at 0.020s).
//! ```
//!
//! Only the chart of a violation quotes a witness. The others stand below it in the report.

use super::faults::Fault;
use crate::{
    checkers::{Finding, Witness},
    engine::events::facts::Fact,
    report::{
        picture::{Colour, Picture},
        prelude::*,
        text::plural,
    },
};

const VIOLATIONS_MAX: usize = 3;
const FAULTS_MAX: usize = 4;
/// Properties that are violated if an effect has not occurred by the end of the run.
const EVENTUAL: [&str; 6] = [
    "atomic_commit.termination",
    "copy.complete",
    "delivery.at_least_once",
    "progress",
    "publication.no_loss",
    "saga.termination",
];

/// A violated property.
#[derive(Clone, Copy)]
pub(super) struct Violation<'a> {
    pub(super) property: &'static str,
    pub(super) witness: &'a Witness,
    pub(super) finding: &'a Finding,
}

impl Violation<'_> {
    pub(super) fn statement(&self) -> String {
        format!("{} violated: {}", self.property, self.witness.sentence.replace('\n', " "))
    }

    /// Returns the time of the last event that the witness cites.
    pub(super) fn at(&self) -> Option<Time> {
        self.witness.citations.iter().map(|citation| citation.at).max()
    }

    /// Returns whether only the end of the run establishes the violation.
    pub(super) fn is_eventual(&self) -> bool {
        EVENTUAL.contains(&self.property)
    }

    /// Returns whether it is about a saga that has ended, but with the wrong steps in effect.
    fn cites_end_of_saga(&self, run: &Run) -> bool {
        let mut cited = self.finding.cited.iter().filter_map(|cited| cited.signal);
        self.property == "saga.termination"
            && cited.any(|signal| {
                matches!(run.signals[signal].what, SignalKind::Stated(_, Fact::SagaEnded(..)))
            })
    }

    /// Returns when the violation is established, and the label of that instant. If an effect is
    /// late or missing, the witness cites its cause, which is harmless in itself.
    pub(super) fn marker(&self, run: &Run) -> Option<(Time, String)> {
        // Other deadlines tend to lie far from the cited events, which would then be unreadable.
        let is_lag = matches!(self.property, "copy_lag" | "no_blocking");
        let (at, reason) = match self.finding.deadline.filter(|_| is_lag) {
            Some(it) => (it.due_at, format!(" (the limit of {} is exceeded)", it.limit)),
            None if self.cites_end_of_saga(run) => {
                (self.at()?, " (a saga has ended, but its steps contradict its outcome)".to_owned())
            }
            None if self.is_eventual() => {
                let is_loss =
                    !self.property.ends_with("termination") && self.property != "progress";
                let state = if is_loss { "missing" } else { "unfinished" };
                (run.end.quiet_at, format!(" (still {state} at the end of the run)"))
            }
            None => (self.at()?, String::new()),
        };
        Some((at, format!("{} violated{reason}", self.property)))
    }
}

/// Returns the violated properties of a run, the leading one first.
pub(super) fn violations(run: &Run) -> Vec<Violation<'_>> {
    let violated = run.results_by_prominence().filter_map(|result| match &result.verdict {
        Verdict::Violated(witness) => Some(Violation {
            property: result.property,
            witness,
            finding: run.finding(result.property),
        }),
        _ => None,
    });
    violated.collect()
}

/// Paragraphs with their colours.
#[derive(Default)]
pub(super) struct Caption {
    paragraphs: Vec<(String, Colour)>,
}

impl Caption {
    /// Lists the faults of a run, and names the violations after the first.
    pub(super) fn of(run: &Run, faults: &[Fault]) -> Self {
        let mut caption = Self::default();
        let violations = violations(run);
        caption.name_violations(violations.get(1..).unwrap_or_default());
        caption.add_faults(faults, violations.first().and_then(Violation::at));
        caption
    }

    pub(super) fn add(&mut self, paragraph: &str, colour: Colour) {
        self.paragraphs.push((paragraph.to_owned(), colour));
    }

    pub(super) fn draw(&self, picture: &mut Picture) {
        picture.y += 4.0;
        self.paragraphs.iter().for_each(|(text, colour)| picture.paragraph(text, *colour));
    }

    /// Quotes the witnesses of the first violations, and names the others.
    pub(super) fn add_violations(&mut self, violations: &[Violation<'_>]) {
        let (quoted, others) = violations.split_at(violations.len().min(VIOLATIONS_MAX));
        for violation in quoted {
            self.add(&violation.statement(), Colour::Red);
        }
        self.name_violations(others);
    }

    fn name_violations(&mut self, others: &[Violation<'_>]) {
        if !others.is_empty() {
            let names: Vec<&str> = others.iter().map(|violation| violation.property).collect();
            self.add(&format!("Also violated: {}.", names.join(", ")), Colour::Red);
        }
    }

    /// Lists the last faults up to the violation, or the first faults of a run without one.
    pub(super) fn add_faults(&mut self, faults: &[Fault], violated_at: Option<Time>) {
        if faults.is_empty() {
            return;
        }
        let before = violated_at.map_or(0, |at| faults.partition_point(|fault| fault.since <= at));
        let listed = faults[before.saturating_sub(FAULTS_MAX)..].iter().take(FAULTS_MAX);
        let mut texts: Vec<String> = listed
            .map(|fault| format!("{} (at {})", fault.text, fault.since.as_seconds_text(3)))
            .collect();
        if faults.len() > texts.len() {
            texts.push(format!("and {}", plural((faults.len() - texts.len()) as u64, "other")));
        }
        let plural = if faults.len() == 1 { "" } else { "s" };
        self.add(&format!("Fault{plural}: {}.", texts.join("; ")), Colour::Ink);
    }
}
