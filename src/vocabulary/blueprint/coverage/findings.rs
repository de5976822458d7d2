//! Turns the coverage of a model into findings: signs that a part of it never worked.
//!
//! A `Warning` is usually a mistake, but some correct designs have it too. Any other finding means
//! that the design was not tested, so nothing may pass.

use super::{
    BAD_FIELD, ErrorCount, HandlerCounts, ModelCoverage, Observation, Row, StatementCounts, Subject,
};
use crate::{
    base::{order::Order as _, text::plural::plural},
    engine::observe::tally::Tally,
    vocabulary::blueprint::{
        actions::{Code, TriggerKind},
        or_intended,
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FindingKind {
    /// One occurrence shows the mistake.
    Defect,
    /// Only all the runs together show it.
    NeverWorked,
    /// Likewise, but in a single run a fault may explain it.
    NeverDelivered,
    /// Likewise, but a single run may just be too short, and gets a warning.
    NeverEnded,
    Warning,
}

pub(crate) struct ModelFinding<'a> {
    pub(crate) kind: FindingKind,
    pub(crate) subject: &'a Subject,
    pub(crate) message: String,
    pub(super) fix: &'static str,
}

impl ModelFinding<'_> {
    pub(crate) fn help(&self) -> String {
        or_intended(self.fix, &self.subject.name)
    }

    /// Returns the finding as the reason of a verdict.
    pub(crate) fn reason(&self) -> String {
        format!("line {}: {}; {}", self.subject.line, self.message, self.help())
    }
}

/// Returns whether an error is a mistake in the model even if it occurs only once.
fn is_defect(code: &str) -> bool {
    code == BAD_FIELD || code.starts_with("42")
}

/// Returns whether an error rejects a statement's values, whatever other executions have done.
fn rejects_values(code: &str) -> bool {
    code.starts_with("22") || code == "23502"
}

/// Returns whether a finding quotes an example of this error.
pub(crate) fn needs_example(code: &str) -> bool {
    is_defect(code) || rejects_values(code)
}

/// Returns false if a tally has no finding other than warnings. It allocates nothing.
pub(crate) fn may_be_inconclusive(code: &Code, tally: &Tally) -> bool {
    let has_error = |row: usize| {
        Row(tally.row(row)).all(Observation::Error).any(|error| needs_example(error.detail))
    };
    (0..code.actions.len()).any(has_error)
        || code.handlers.iter().enumerate().any(|(index, handler)| {
            let row = Row(tally.row(code.actions.len() + index));
            row.total(Observation::Started) == 0
                && (handler.trigger == TriggerKind::Timer || row.total(Observation::Sent) > 0)
        })
}

impl ModelCoverage {
    /// Returns the findings that the scenario does not accept, the most severe first.
    pub(crate) fn findings(&self) -> Vec<ModelFinding<'_>> {
        let of_statements = self.statements.iter().flat_map(StatementCounts::findings);
        let mut all: Vec<_> = of_statements.collect();
        // A transaction repeats the error of an action that the database runs as part of it.
        all.reverse();
        all.dedup_by(|outer, inner| {
            outer.kind == FindingKind::Defect
                && (outer.kind, &outer.subject.name) == (inner.kind, &inner.subject.name)
        });
        all.reverse();
        all.extend(self.handlers.iter().filter_map(HandlerCounts::finding));
        all.extend(self.risks.findings());
        all.retain(|finding| !finding.subject.intended);
        all.order_by_key(|finding| (finding.kind, finding.subject.offset));
        all
    }
}

impl StatementCounts {
    fn findings(&self) -> Vec<ModelFinding<'_>> {
        let Self { subject, ran, .. } = self;
        let finding = |kind, message: String, fix| ModelFinding {
            kind,
            subject,
            message: format!("{} {message}", subject.name),
            fix,
        };
        let describe = |(code, error): (&String, &ErrorCount)| match &error.example {
            Some(example) => format!("{code} ({example})"),
            None => format!("{code} (a field is missing, or a value has the wrong type)"),
        };
        let rejections = || self.errors.iter().filter(|(code, _)| rejects_values(code));
        let types = "correct the action, or the types and values of its fields";
        let mut found = Vec::new();
        if let Some(error) = self.errors.iter().find(|(code, _)| is_defect(code)) {
            let message = format!("ended in {} {}", describe(error), plural(error.1.count, "time"));
            found.push(finding(FindingKind::Defect, message, types));
        } else if let Some(error) = rejections().max_by_key(|(_, error)| error.count)
            && rejections().map(|(_, error)| error.count).sum::<u64>() == *ran
        {
            let how = if error.1.count == *ran { "ended" } else { "failed, most often" };
            let message =
                format!("ran {} and always {how} in {}", plural(ran, "time"), describe(error));
            found.push(finding(FindingKind::NeverWorked, message, types));
        } else if self.writes && *ran > 0 && self.matched == 0 {
            let commonest = self.errors.iter().max_by_key(|(_, error)| error.count);
            let errors = commonest.map_or(String::new(), |(code, error)| {
                format!("; it ended in {code} {}", plural(error.count, "time"))
            });
            let message = format!("ran {} and never wrote a row{errors}", plural(ran, "time"));
            found.push(finding(
                FindingKind::Warning,
                message,
                "check its condition, the workload's values and the rows",
            ));
        }
        found.extend(self.erased.iter().map(|(field, count)| {
            let message = format!(
                "replaced the request's field `{field}` with NULL {}",
                plural(count, "time")
            );
            finding(FindingKind::Warning, message, "leave that column out or rename it with `AS`")
        }));
        found
    }
}

impl HandlerCounts {
    fn has_ended(&self) -> bool {
        self.succeeded > 0 || !self.refused.is_empty() || !self.failed.is_empty()
    }

    fn finding(&self) -> Option<ModelFinding<'_>> {
        let subject = &self.subject;
        let name = &self.subject.name;
        let has_arrived = self.started + self.rejected > 0;
        let (kind, message, fix) = match self.trigger {
            TriggerKind::Timer if !has_arrived => (
                FindingKind::NeverWorked,
                format!("the timer {name} never ticked"),
                "make `every` shorter than `until` and `run.for`",
            ),
            _ if !has_arrived && self.sent > 0 => {
                let input = match self.trigger {
                    TriggerKind::Job => "job",
                    TriggerKind::Event => "event",
                    _ => "webhook",
                };
                (
                    FindingKind::NeverDelivered,
                    format!(
                        "{name} never started, although its {input} was sent {}",
                        plural(self.sent, "time")
                    ),
                    "shorten the delay before its delivery or lengthen `run.for`",
                )
            }
            // Such a handler may run for ever.
            TriggerKind::Boot => return None,
            TriggerKind::Request | TriggerKind::Job if self.started > 0 && !self.has_ended() => (
                FindingKind::NeverEnded,
                format!("{name} started {} and never ended", plural(self.started, "time")),
                "look for an endless wait or a fault that always hits it, or lengthen `run.for`",
            ),
            _ if has_arrived && self.succeeded == 0 => {
                let outcome = match self.outcomes().first() {
                    Some((outcome, count)) => {
                        format!("its commonest outcome is {outcome}, {}", plural(count, "time"))
                    }
                    None => "no execution ended".to_owned(),
                };
                (
                    FindingKind::Warning,
                    format!(
                        "{name} never succeeded in {}: {outcome}",
                        plural(self.started, "execution")
                    ),
                    "check its conditions, the workload's values and the schema's rows",
                )
            }
            _ => return None,
        };
        Some(ModelFinding { kind, subject, message, fix })
    }
}
