//! Lays a story out for a terminal.
//!
//! ```text
//!   0.126s ✖ shop1 crashed and was down for 284ms
//!   0.421s   a long step continues on further lines,
//!              which are indented
//! ```

use super::Story;
use crate::{
    base::text::plural::plural,
    report::{
        causality::protocol::Method,
        prelude::*,
        text::{display_width, wrap_clipped},
    },
};

/// The width of a story's lines, in columns.
const WIDTH: usize = 98;
/// The width of a heading, that of a step's mark with its spaces, and the indent of a continuation.
const HEADING_WIDTH: usize = 8;
const MARK_WIDTH: usize = 3;
const INDENT: usize = 2;
const STEP_LINES_MAX: usize = 3;
const VIOLATION_LINES_MAX: usize = 5;
/// The length of a causal past that still fits on a screen, and that of the part of a longer one.
const PAST_STEPS_MAX: usize = 40;
const CUT_PAST_STEPS: usize = 30;

/// How a very long step, or a very long causal past, is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    Clipped,
    Whole,
}

impl Step {
    /// Returns whether it names a line of an application. Such a step is never clipped.
    fn has_source(&self) -> bool {
        self.text.contains(".py:")
    }

    fn lines(&self, time_width: usize, length: Length) -> Vec<String> {
        let room = WIDTH - time_width - MARK_WIDTH;
        if display_width(&self.text) <= room {
            return vec![self.line(time_width, &self.text)];
        }

        let mut lines = wrap_clipped(&self.text, room - INDENT);
        if STEP_LINES_MAX < lines.len() && length == Length::Clipped && !self.has_source() {
            let rest = lines.split_off(STEP_LINES_MAX - 1).join(" ");
            lines.push(clip_middle(&rest, room - INDENT));
        }
        let indent = " ".repeat(time_width + MARK_WIDTH + INDENT);
        let continuations = lines[1..].iter().map(|line| format!("{indent}{line}"));
        [self.line(time_width, &lines[0])].into_iter().chain(continuations).collect()
    }

    fn line(&self, time_width: usize, text: &str) -> String {
        format!("{:>time_width$} {} {text}", self.at.as_seconds_text(3).to_string(), self.mark())
    }

    /// Returns the mark that sets a fault or a missing step apart without colour.
    const fn mark(&self) -> char {
        match self.kind {
            StepKind::Action | StepKind::Evidence => ' ',
            StepKind::Fault => '✖',
            StepKind::Missing => '∅',
        }
    }
}

impl Story {
    /// Returns the sentences about the setup, wrapped.
    pub(crate) fn setup_lines(&self) -> Vec<String> {
        self.setup.iter().flat_map(|it| wrap_clipped(it, WIDTH - HEADING_WIDTH)).collect()
    }

    /// Returns the property and the witness's sentence, wrapped.
    pub(crate) fn violation_lines(&self) -> Vec<String> {
        let text = format!("{}: {}", self.name, self.violation);
        let mut lines = wrap_clipped(&text, WIDTH - HEADING_WIDTH);
        if VIOLATION_LINES_MAX < lines.len() {
            lines.truncate(VIOLATION_LINES_MAX);
            lines[VIOLATION_LINES_MAX - 1].push_str(" …");
        }
        lines
    }

    /// Returns the lines of each step.
    pub(crate) fn step_lines(&self, length: Length) -> impl Iterator<Item = (StepKind, String)> {
        let width = time_width(&self.steps);
        let (earlier, last) = self.steps.split_at(self.cut(length));
        let faults = earlier.iter().filter(|step| step.is_lasting_fault());
        let omitted = earlier.len() - faults.clone().count();
        let notice = (0 < omitted).then(|| {
            let steps = plural(omitted as u64, "earlier step");
            format!("{:>width$}   {steps} may matter too; `run --verbose` prints all", '…')
        });
        let lines = faults.chain(last).flat_map(move |step| {
            step.lines(width, length).into_iter().map(|line| (step.kind, line))
        });
        notice.map(|notice| (StepKind::Action, notice)).into_iter().chain(lines)
    }

    /// Returns the number of first steps of which only the faults are printed. Experiments have shown
    /// that a slice needs its steps, so only a causal past is cut.
    fn cut(&self, length: Length) -> usize {
        match (length, self.method) {
            (Length::Clipped, Some(Method::CausalPast(_))) if PAST_STEPS_MAX < self.steps.len() => {
                self.steps.len() - CUT_PAST_STEPS
            }
            _ => 0,
        }
    }

    /// Returns the violation, the steps and the setup.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = self.violation_lines();
        lines.extend(self.step_lines(Length::Clipped).map(|(_, line)| line));
        let headings = std::iter::once("setup").chain(std::iter::repeat(""));
        lines.extend(
            headings.zip(self.setup_lines()).map(|(it, line)| format!("{it:HEADING_WIDTH$}{line}")),
        );
        lines
    }
}

fn time_width(steps: &[Step]) -> usize {
    steps.last().map_or(Time::ZERO, |step| step.at).as_seconds_text(3).to_string().len()
}

/// Formats each step with its time and mark.
pub(crate) fn step_lines(steps: &[Step]) -> Vec<String> {
    let width = time_width(steps);
    steps.iter().map(|step| step.line(width, &step.text)).collect()
}

/// Shortens a line in its middle, because it begins with the actor and ends with the result.
/// It cuts a word only if that side has no other.
pub(super) fn clip_middle(line: &str, width: usize) -> String {
    if display_width(line) <= width {
        return line.to_owned();
    }
    let mut starts = line.char_indices().map(|(index, _)| index);
    let tail = starts.find(|&index| display_width(&line[index..]) <= width * 2 / 5);
    let (before, tail) = line.split_at(tail.unwrap_or(line.len()));
    let room = width - display_width(tail);
    let ends = line.char_indices().map(|(index, _)| index);
    let end = ends.take_while(|&index| display_width(&line[..index]) < room).last();
    let (head, rest) = line.split_at(end.unwrap_or(0));
    let is_whole = rest.starts_with(' ');
    let head = head.rfind(' ').filter(|_| !is_whole).map_or(head, |space| &head[..=space]);
    let tail =
        tail.find(' ').filter(|_| !before.ends_with(' ')).map_or(tail, |space| &tail[space..]);
    format!("{head}…{tail}")
}
