//! The short screen of a run with a violation: its story, and one line for everything else.
//!
//! ```text
//!   title · VIOLATED and the story · checks · expected · requests · run · report · next
//! ```
//!
//! Other violations and inconclusive checks keep their reasons. Passing checks, costs, faults and
//! the hash are on the full screen.

use super::{
    super::{
        story::{Length, Story},
        text::sanitize,
    },
    BAD, Colour, ExpectationSummary, FAINT, MARGIN, PLAIN, SummaryContext, SummaryWriter, WARNING,
    explanation,
};
use crate::{checkers::CheckResult, report::prelude::*};

/// Renders a violated run. `commands` are suggestions besides the next command, with headings.
pub(crate) fn brief_screen(
    address: &str,
    (run, story): (&Run, &Story),
    context: &SummaryContext,
    commands: &[(&str, String)],
) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.title(run);
    screen.story(story, Length::Clipped);
    screen.line("");
    screen.other_checks(run, Some(story.property));
    if let Some(expected) = &context.expected {
        screen.expected(expected);
    }
    screen.omitted(run);
    screen.requests(run);
    screen.unwrapped("run", address);
    screen.list("reports", &context.reports.iter().map(|it| sanitize(it)).collect::<Vec<_>>());
    for (heading, command) in commands {
        screen.unwrapped(heading, command);
    }
    screen.unwrapped("next", &context.reproduce);
    screen.out
}

/// Renders the full screen of a run, with the story below the title.
pub(crate) fn verbose_screen(
    address: &str,
    (run, story): (&Run, Option<&Story>),
    context: &SummaryContext,
) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.title(run);
    if let Some(story) = story {
        screen.story(story, Length::Whole);
        screen.line("");
    }
    screen.details(address, run, context);
    screen.out
}

/// Renders the verdicts that follow the steps of one key.
pub(crate) fn verdict_text(run: &Run, expected: &ExpectationSummary) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.other_checks(run, None);
    screen.expected(expected);
    screen.omitted(run);
    screen.out
}

/// Renders a story alone, in colour.
pub(crate) fn story_text(story: &Story) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.story(story, Length::Clipped);
    screen.out
}

impl SummaryWriter {
    fn story(&mut self, story: &Story, length: Length) {
        let mut margin = self.paint(BAD, &format!("{:MARGIN$}", "VIOLATED"));
        for line in story.violation_lines() {
            self.line(&format!("{margin}{line}"));
            margin = " ".repeat(MARGIN);
        }
        if !story.steps.is_empty() {
            self.line("");
        }
        for (kind, line) in story.step_lines(length) {
            let style = match kind {
                StepKind::Action => PLAIN,
                StepKind::Evidence => PLAIN.bold(),
                StepKind::Fault | StepKind::Missing => WARNING,
            };
            self.line(&format!("  {}", self.paint(style, &line)));
        }
        for (nth, line) in story.setup_lines().iter().enumerate() {
            let heading = format!("{:MARGIN$}", if nth == 0 { "setup" } else { "" });
            self.line(&format!("{}{line}", self.paint(FAINT, &heading)));
        }
    }

    fn other_checks(&mut self, run: &Run, told: Option<&str>) {
        let others = || run.judgements.iter().filter(|result| Some(result.property) != told);
        let count = |verdict: Verdict| others().filter(|result| result.verdict == verdict).count();
        let is_violated = |result: &&CheckResult| matches!(result.verdict, Verdict::Violated(_));
        let mut parts = match (told, others().filter(is_violated).count()) {
            (Some(told), _) => vec![format!("{told} VIOLATED")],
            (None, 0) => Vec::new(),
            (None, violated) => vec![format!("{violated} VIOLATED")],
        };
        match count(Verdict::Holds) {
            0 => {}
            1 => parts.push("1 property holds".to_owned()),
            holding => parts.push(format!("{holding} properties hold")),
        }
        if let unexercised @ 1.. = count(Verdict::NotExercised) {
            parts.push(format!("{unexercised} not exercised"));
        }
        parts.extend(told.map(|_| "--verbose shows all".to_owned()));
        self.block("checks", "", &parts.join(" · "));
        for result in others() {
            let label = match result.verdict {
                Verdict::Violated(_) => "VIOLATED",
                Verdict::Unknown(_) => "unknown",
                Verdict::Holds | Verdict::NotExercised => continue,
            };
            self.block("", "", &format!("{} {label}: {}", result.property, explanation(result)));
        }
    }
}
