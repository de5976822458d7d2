//! The last lines of a program's output, and those among them that say why it has failed.
//!
//! ```text
//!   panic: EOF                ◀── the complaint
//!   goroutine 5 [running]:
//!       main.go:256 +0x29c        the last line, which says nothing
//! ```
//!
//! The complaint is a guess from common words, among the lines that no healthy start has printed. It only
//! words and groups a failure, and decides no verdict.

use crate::{
    base::table::Set, engine::api::host_tracer::Line, protocols::prelude::*,
    vocabulary::servers::without_numbers,
};
use std::collections::VecDeque;

/// A longer crash report loses its middle.
const LINES_MAX: usize = 200;
const SHOWN_LINES: usize = 12;
const EXCERPT_LINES: usize = 3;
/// An earlier line is not taken for the reason of an exit.
const COMPLAINT_AGE_MAX: Duration = Duration::from_millis(500);
const FATAL_WORDS: [&str; 4] = ["panic", "fatal", "assertion", "crashed"];
/// Healthy servers print these too.
const ERROR_WORDS: [&str; 2] = ["error", "exception"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum LineKind {
    Ordinary,
    /// Such a line is mostly a frame of a stack trace.
    Indented,
    Error,
    Fatal,
}

struct OutputLine {
    at: Time,
    /// The virtual id of its writer.
    process: i32,
    text: String,
    kind: LineKind,
}

/// What an exit is blamed on.
#[derive(Default)]
pub(super) struct Reason {
    pub(super) line: String,
    /// A few lines with that one.
    pub(super) excerpt: Vec<(Time, String)>,
}

#[derive(Default)]
pub(super) struct OutputTail {
    /// Those of the current boot.
    lines: VecDeque<OutputLine>,
    /// The complaints of a healthy start, without their numbers.
    routine: Set<String>,
}

impl OutputLine {
    fn is_complaint(&self) -> bool {
        matches!(self.kind, LineKind::Error | LineKind::Fatal)
    }

    fn is_recent(&self, now: Time) -> bool {
        now <= self.at + COMPLAINT_AGE_MAX
    }
}

impl OutputTail {
    pub(super) fn begin_boot(&mut self) {
        self.lines.clear();
    }

    /// Notes that the program works, despite all that it has printed so far.
    pub(super) fn note_healthy_start(&mut self) {
        for line in self.lines.iter_mut().filter(|line| line.is_complaint()) {
            self.routine.insert(without_numbers(&line.text));
            line.kind = LineKind::Ordinary;
        }
    }

    /// Adds a line, with its printable `text`.
    pub(super) fn push(&mut self, at: Time, line: &Line, text: String) {
        let kind = self.classify(&line.text, &text);
        self.lines.push_back(OutputLine { at, process: line.process, text, kind });
        if LINES_MAX < self.lines.len() {
            let [first, second] = [0, 1].map(|index| self.lines[index].kind);
            let starts_trace =
                first == LineKind::Error && [second, kind] == [LineKind::Indented; 2];
            let is_kept = self.lines[0].is_recent(at) && (first == LineKind::Fatal || starts_trace);
            self.lines.remove(if is_kept { EXCERPT_LINES } else { 0 });
        }
    }

    fn classify(&self, line: &str, text: &str) -> LineKind {
        if line.starts_with(char::is_whitespace) {
            return LineKind::Indented;
        }
        let lower = text.to_lowercase();
        let has_any = |words: &[&str]| words.iter().any(|word| lower.contains(word));
        let is_fatal = has_any(&FATAL_WORDS);
        if !is_fatal && !has_any(&ERROR_WORDS) || self.routine.contains(&without_numbers(text)) {
            return LineKind::Ordinary;
        }
        if is_fatal { LineKind::Fatal } else { LineKind::Error }
    }

    /// Returns the last lines, after the complaint if those lack it.
    pub(super) fn last_lines(&self) -> Vec<&str> {
        let lines: Vec<&OutputLine> = self.lines.iter().collect();
        let start = lines.len().saturating_sub(SHOWN_LINES);
        let complaint = lines.last().and_then(|last| complaint(&lines, last.at));
        let earlier = complaint.filter(|index| *index < start);
        let heading = earlier.into_iter().flat_map(|index| [lines[index].text.as_str(), "…"]);
        heading.chain(lines[start..].iter().map(|line| line.text.as_str())).collect()
    }

    /// Returns the line that best explains an exit, which is the last one if no other does. For a child,
    /// only the lines of its process count.
    pub(super) fn reason_of_exit(&self, now: Time, child: Option<i32>) -> Reason {
        let own = self.lines.iter().filter(|line| child.is_none_or(|id| line.process == id));
        let lines: Vec<&OutputLine> = own.collect();
        let Some(index) = complaint(&lines, now).or(lines.len().checked_sub(1)) else {
            return Reason::default();
        };
        Reason { line: lines[index].text.clone(), excerpt: excerpt(&lines, index) }
    }

    /// Returns a few lines of a server that still runs, from its last complaint on, or else the last ones.
    pub(super) fn excerpt_of_outage(&self) -> Vec<(Time, String)> {
        let lines: Vec<&OutputLine> = self.lines.iter().collect();
        excerpt(&lines, lines.iter().rposition(|line| line.is_complaint()).unwrap_or(lines.len()))
    }
}

fn excerpt(lines: &[&OutputLine], from: usize) -> Vec<(Time, String)> {
    let start = from.min(lines.len().saturating_sub(EXCERPT_LINES));
    lines[start..].iter().take(EXCERPT_LINES).map(|line| (line.at, line.text.clone())).collect()
}

/// Returns the index of the first recent line with a fatal word. Without one, the last cause of a Java
/// exception counts, or else the first of the last series of errors. Both need output that ends with an
/// error or with a stack trace.
fn complaint(lines: &[&OutputLine], now: Time) -> Option<usize> {
    let start = lines.partition_point(|line| !line.is_recent(now));
    let kinds: Vec<LineKind> = lines[start..].iter().map(|line| line.kind).collect();
    if let Some(index) = kinds.iter().position(|kind| *kind == LineKind::Fatal) {
        return Some(start + index);
    }
    if *kinds.last()? == LineKind::Ordinary {
        return None;
    }
    let is_cause = |line: &&OutputLine| line.is_complaint() && line.text.starts_with("Caused by: ");
    if let Some(index) = lines[start..].iter().rposition(is_cause) {
        return Some(start + index);
    }
    let last_error = kinds.iter().rposition(|kind| *kind == LineKind::Error)?;
    let series = (0..=last_error).rev().take_while(|index| kinds[*index] != LineKind::Ordinary);
    series.filter(|index| kinds[*index] == LineKind::Error).last().map(|index| start + index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::api::host_tracer::Stream;

    /// Each line of `output` starts with its time in seconds.
    fn print(tail: &mut OutputTail, output: &str) {
        for line in output.lines() {
            let (seconds, text) = line.split_once(' ').unwrap();
            let at = Time::ZERO + Duration::from_secs(seconds.parse().unwrap());
            let line = Line { text: text.to_owned(), stream: Stream::Errors, process: 1 };
            tail.push(at, &line, text.to_owned());
        }
    }

    /// The program exits at 2 s.
    fn reason(output: &str) -> String {
        let mut tail = OutputTail::default();
        print(&mut tail, output);
        tail.reason_of_exit(Time::ZERO + Duration::from_secs(2), None).line
    }

    #[test]
    fn the_reason_of_an_exit_is_the_complaint_before_a_stack_trace() {
        assert_eq!(reason("2 error: no peer\n2 panic: EOF\n2 main()\n2 \tmain.go:3"), "panic: EOF");
        assert_eq!(reason("2 IOException: torn\n2 \tat Log.read"), "IOException: torn");
        assert_eq!(reason("2 Traceback\n2   raise KeyError(7)\n2 KeyError: 7"), "KeyError: 7");
        assert_eq!(reason("2 [ERROR] bad page\n2 [ERROR] Aborting"), "[ERROR] bad page");
    }

    #[test]
    fn the_cause_of_an_exception_is_a_better_reason_than_the_last_error() {
        let trace = "2 RuntimeException\n2 Caused by: IOException: torn\n2 \tat Log.read";
        let output = format!("{trace}\n2 INFO audit is off\n2 ERROR Exiting with code 1");
        assert_eq!(reason(&output), "Caused by: IOException: torn");
    }

    #[test]
    fn an_old_or_unrelated_error_is_not_the_reason_of_an_exit() {
        assert_eq!(reason("1 fatal: no peer\n1 the log is corrupt"), "the log is corrupt");
        assert_eq!(reason("2 error: no peer\n2 the log is corrupt"), "the log is corrupt");
        assert_eq!(reason("2 error: no peer\n2 loading\n2 error: torn"), "error: torn");
        assert_eq!(reason(""), "");
    }

    #[test]
    fn a_long_report_keeps_its_complaint() {
        let repeated = |line: &str| line.repeat(10 * LINES_MAX);
        assert_eq!(reason(&format!("2 FATAL: torn\n{}", repeated("2 a row\n"))), "FATAL: torn");
        assert_eq!(reason(&format!("2 IOError\n{}", repeated("2 \tat read\n"))), "IOError");
    }

    #[test]
    fn a_complaint_of_a_healthy_start_is_no_reason_in_a_later_boot() {
        let mut tail = OutputTail::default();
        print(&mut tail, "0 17: no fatal setting");
        tail.note_healthy_start();
        tail.begin_boot();
        print(&mut tail, "2 23: no fatal setting\n2 the log is corrupt");
        let exit = Time::ZERO + Duration::from_secs(2);
        assert_eq!(tail.reason_of_exit(exit, None).line, "the log is corrupt");
        assert_eq!(tail.reason_of_exit(exit, Some(2)).line, "");
    }
}
