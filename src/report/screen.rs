//! The full terminal summary of a run, which `--verbose` prints. `brief` has the default one.
//!
//! ```text
//!   title            seed · nodes · time
//!   highlights
//!   checks           property  verdict  why
//!                      cited events, for violations
//!   expected · omitted · waiting · requests · costs · faults · run · reports · next
//! ```
//!
//! The most important information comes first, and the command to run next comes last. Colour only
//! reinforces the text. The output contains no host details or wall-clock times, so it is
//! deterministic. Table borders are omitted to leave room for the messages.

mod brief;

pub(crate) use brief::{
    JudgedRun, brief_screen, plain_screen, plain_story, story_text, verbose_screen, verdict_text,
};

use super::{
    highlights::{Highlight, OMITTED_SYMBOL, highlights},
    panic::shown_name,
    text::{clip, display_width, pad, plural, sanitize, wrap_clipped},
};
use crate::{
    checkers::{CheckResult, Citation, Witness},
    engine::{
        api::protocol::StepInfo,
        faults::{FaultClass, chaos::Chaos, fault_name},
        observe::trace::ENGINE_EPOCH,
        sim::runner::{DOWN_REASON, StopReason},
    },
    report::{causality::spans::simulated_until, prelude::*},
    scenario::{
        accounting::{Account, NotApplicable, OmittedStep},
        run::RuleReport,
    },
};
use anstyle::{AnsiColor, Style};
use std::fmt::Write as _;

/// A scenario's expectation and whether the run met it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectationSummary {
    /// The expectation, such as `no_blocking violated`.
    pub text: String,
    /// Whether the run met the expectation.
    pub met: bool,
}

/// Information for the summary that is not part of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SummaryContext {
    /// The scenario's expectation, if it declares one.
    pub expected: Option<ExpectationSummary>,
    /// The suggested next command, printed last.
    pub reproduce: String,
    /// The paths of the report files that were written.
    pub reports: Vec<String>,
}

/// Whether terminal output is coloured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Colour {
    /// Plain text.
    Never,
    /// Text with ANSI escape codes.
    Always,
}

/// Renders the summary of a run, identified as `name@seed`.
pub fn screen(run: &Run, surroundings: &SummaryContext, colour: Colour) -> String {
    screen_at(&format!("{}@{}", run.name, run.seed), run, surroundings, colour)
}

/// Renders the summary of a run, identified by `address`: `scenario@seed` and any overrides.
pub fn screen_at(
    address: &str,
    run: &Run,
    surroundings: &SummaryContext,
    colour: Colour,
) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour };
    screen.title(run);
    screen.details(address, run, surroundings, &Account::default());
    screen.out
}

const WIDTH: usize = 100;
/// The width of the heading column, including the gap after it.
const MARGIN: usize = 10;
const LIST_MAX: usize = 12;
const CITATIONS_MAX: usize = 8;

const BAD: Style = AnsiColor::Red.on_default().bold();
const GOOD: Style = AnsiColor::Green.on_default();
const WARNING: Style = AnsiColor::Yellow.on_default();
const FAINT: Style = Style::new().dimmed();
const STRONG: Style = Style::new().bold();
const PLAIN: Style = Style::new();

struct SummaryWriter {
    out: String,
    colour: Colour,
}

impl SummaryWriter {
    fn paint(&self, style: Style, text: &str) -> String {
        match self.colour {
            Colour::Never => text.to_owned(),
            Colour::Always => format!("{style}{text}{style:#}"),
        }
    }

    fn line(&mut self, line: &str) {
        _ = writeln!(self.out, "{line}");
    }

    /// Writes wrapped text, with a heading in the margin of the first line.
    fn block(&mut self, heading: &str, prefix: &str, text: &str) {
        let indent = MARGIN + display_width(prefix);
        for (nth, part) in wrap_clipped(text, WIDTH - indent).iter().enumerate() {
            let margin = if nth == 0 { pad(heading, MARGIN) } else { " ".repeat(MARGIN) };
            let prefix =
                if nth == 0 { prefix.to_owned() } else { " ".repeat(display_width(prefix)) };
            self.line(format!("{}{prefix}{part}", self.paint(FAINT, &margin)).trim_end());
        }
    }

    /// Writes up to `LIST_MAX` lines under one heading and counts the rest.
    fn list(&mut self, heading: &str, lines: &[String]) {
        for (nth, line) in lines.iter().take(LIST_MAX).enumerate() {
            self.block(if nth == 0 { heading } else { "" }, "", line);
        }
        if LIST_MAX < lines.len() {
            self.block("", "", &format!("and {} more", lines.len() - LIST_MAX));
        }
    }

    /// Writes all of the full screen but its title.
    fn details(&mut self, address: &str, run: &Run, context: &SummaryContext, account: &Account) {
        self.highlights(&highlights(run));
        self.checks(run, &account.not_applicable);
        if let Some(expected) = &context.expected {
            self.expected(expected);
        }
        self.longer_run(account);
        self.omitted(run, account);
        self.waiting(run);
        self.requests(run);
        self.costs(run);
        self.faults(&RuleReport::merge_parts(&run.rules));
        self.expect_offer(account);
        self.address(address, run, context);
    }

    fn title(&mut self, run: &Run) {
        let nodes = plural(run.catalog.nodes.len() as u64, "node");
        let time = format_time(simulated_until(run), 1);
        let details = format!("seed {} · {nodes} · {time} simulated", run.seed);
        let room = WIDTH - display_width(&details) - 2;
        let title = sanitize(&run.title);
        if display_width(&title) <= room {
            let title = self.paint(STRONG, &pad(&title, room));
            self.line(&format!("{title}  {details}"));
        } else {
            self.line(&self.paint(STRONG, &clip(&title, WIDTH)));
            self.line(&details);
        }
        if let Some(name) = run.details.broken_assumption {
            let text = format!("the run stopped early: it broke the assumption {name}");
            self.line(&self.paint(WARNING, &text));
        } else if run.end.outcome == StopReason::LimitReached {
            let text = "the run stopped early: it was interrupted or reached a limit";
            self.line(&self.paint(WARNING, text));
        }
        self.line("");
    }

    fn highlights(&mut self, highlights: &[Highlight]) {
        let times: Vec<String> = highlights.iter().map(format_period).collect();
        let width = times.iter().map(|time| display_width(time)).max().unwrap_or(0);
        for (highlight, time) in highlights.iter().zip(&times) {
            let prefix = format!("  {}  {} ", pad(time, width), highlight.symbol);
            let indent = display_width(&prefix);
            for (nth, part) in wrap_clipped(&highlight.text, WIDTH - indent).iter().enumerate() {
                let prefix = if nth == 0 { prefix.clone() } else { " ".repeat(indent) };
                self.line(&format!("{prefix}{part}"));
            }
        }
        if !highlights.is_empty() {
            self.line("");
        }
    }

    fn checks(&mut self, run: &Run, not_applicable: &[NotApplicable]) {
        let names = run.judgements.iter().map(|result| display_width(shown_name(result)));
        let width = names.max().unwrap_or(0) + 2;
        for (nth, result) in run.judgements.iter().enumerate() {
            let exempt = not_applicable.iter().find(|it| it.property == result.property);
            let ((verdict, style), reason) = match exempt {
                Some(exempt) => (("not applicable", FAINT), exempt.reason.clone()),
                None => (verdict_label(&result.verdict), explanation(result)),
            };
            let name = pad(shown_name(result), width);
            let indent = MARGIN + width + VERDICT_WIDTH;
            let parts = wrap_clipped(&reason, WIDTH.saturating_sub(indent).max(20));
            let margin = self.paint(FAINT, &pad(if nth == 0 { "checks" } else { "" }, MARGIN));
            let verdict = self.paint(style, &pad(verdict, VERDICT_WIDTH));
            self.line(format!("{margin}{name}{verdict}{}", parts[0]).trim_end());
            for part in &parts[1..] {
                self.line(&format!("{}{part}", " ".repeat(indent)));
            }
            if let Verdict::Violated(witness) = &result.verdict {
                self.citations(run, witness);
            }
        }
        if run.judgements.is_empty() {
            self.block("checks", "", "none: the scenario lists no checks");
        }
    }

    /// Writes the events that a witness cites, each with its time and number.
    fn citations(&mut self, run: &Run, witness: &Witness) {
        for Citation { event, at, node, says } in witness.citations.iter().take(CITATIONS_MAX) {
            let node = node.map_or_else(String::new, |node| sanitize(run.catalog.node(node)) + " ");
            let prefix = format!("  {}  ", at.as_seconds_text(3));
            self.block("", &prefix, &format!("{node}{} (trace entry {event})", sanitize(says)));
        }
        if let left_out @ 1.. = witness.citations.len().saturating_sub(CITATIONS_MAX) {
            self.block("", "  ", &format!("and {left_out} more"));
        }
    }

    fn expected(&mut self, expected: &ExpectationSummary) {
        let (met, style) = if expected.met { ("yes: ", GOOD) } else { ("NOT MET: ", BAD) };
        let prefix = self.paint(style, met);
        let margin = self.paint(FAINT, &pad("expected", MARGIN));
        let indent = MARGIN + display_width(met);
        let parts = wrap_clipped(&sanitize(&expected.text), WIDTH - indent);
        self.line(&format!("{margin}{prefix}{}", parts[0]));
        for part in &parts[1..] {
            self.line(&format!("{}{part}", " ".repeat(indent)));
        }
    }

    fn longer_run(&mut self, account: &Account) {
        if let Some(longer) = &account.longer_run {
            self.block("longer", "", &sanitize(&longer.to_string()));
        }
    }

    fn expect_offer(&mut self, account: &Account) {
        if let Some(offer) = &account.expect_offer {
            self.unwrapped("advice", offer);
        }
    }

    /// Lists the steps that the scenario omits. For a pass, says whether the run has reached each.
    fn omitted(&mut self, run: &Run, account: &Account) {
        if !account.omitted_steps.is_empty() {
            let describe = |step: &OmittedStep| sanitize(&step.describe());
            let lines: Vec<String> = account.omitted_steps.iter().map(describe).collect();
            return self.list("omitted", &lines);
        }
        let steps =
            (0..).zip(run.catalog.steps).filter(|(index, _)| run.catalog.is_omitted(*index));
        let describe = |(_, step): (u16, &StepInfo)| {
            let name = sanitize(step.name);
            let property = sanitize(step.guards);
            format!("step {name} was disabled; the property {property} depends on it")
        };
        self.list("omitted", &steps.map(describe).collect::<Vec<_>>());
    }

    fn waiting(&mut self, run: &Run) {
        let describe = |(node, reason): &(crate::base::ids::NodeId, String)| match (
            sanitize(run.catalog.node(*node)),
            reason.as_str(),
        ) {
            (node, DOWN_REASON) => format!("{node} is down"),
            (node, _) => format!("{node} is still waiting for {}", sanitize(reason)),
        };
        let lines: Vec<String> = run.waiting.iter().map(describe).collect();
        self.list("waiting", &lines);
    }

    fn requests(&mut self, run: &Run) {
        let counts = run.counters.operations;
        let ended = counts.ok + counts.not_done + counts.unknown;
        let answered_unknown = run.details.answered_unknown.len() as u64;
        let outcomes = [
            (counts.ok, "succeeded"),
            (counts.not_done, "failed"),
            (counts.unknown - answered_unknown, "timed out (outcome unknown)"),
            (answered_unknown, "answered as unknown"),
            (counts.invoked.saturating_sub(ended), "still pending"),
        ];
        let outcomes = outcomes.iter().filter(|(count, _)| *count > 0);
        let outcomes: Vec<String> =
            outcomes.map(|(count, what)| format!("{count} {what}")).collect();
        let mut text = match counts.invoked {
            0 => "none".to_owned(),
            invoked => format!("{invoked} sent by clients: {}", outcomes.join(", ")),
        };
        if ended < 2 * counts.referred {
            text += ". Most requests were redirected to another node; with `clients: (server: \
                     Leader)`, clients follow redirects";
        }
        self.block("requests", "", &text);

        let events = run.catalog.log_event_counts(&run.counters).into_iter();
        let events: Vec<_> =
            events.map(|(event, count)| format!("`{event}` {}", plural(count, "time"))).collect();
        if !events.is_empty() {
            self.block("seen", "", &events.join(" · "));
        }
    }

    fn costs(&mut self, run: &Run) {
        let totals = CostTotals::of(run);
        let writes = format_writes(&totals, run.counters.disk.syncs);
        self.block("costs", "", &format!("{} · {writes}", plural(totals.messages, "message")));
    }

    fn faults(&mut self, rules: &[RuleReport]) {
        let is_unused = |rule: &RuleReport| {
            rule.random && rule.counts.fired == 0 && Chaos::is_rule_id(&rule.id)
        };
        let rules: Vec<_> = rules.iter().filter(|rule| !is_unused(rule)).collect();
        let lines: Vec<String> = rules.iter().map(|rule| format_fault(rule)).collect();
        self.list("faults", &lines);
    }

    fn address(&mut self, address: &str, run: &Run, surroundings: &SummaryContext) {
        let address = sanitize(address);
        let details = format!("engine epoch {ENGINE_EPOCH} · trace {:032x}", run.hash);
        // Do not wrap the address, so that it can be copied.
        let margin = self.paint(FAINT, &pad("run", MARGIN));
        if MARGIN + display_width(&address) + 3 + display_width(&details) <= WIDTH {
            self.line(&format!("{margin}{address} · {details}"));
        } else {
            self.line(&format!("{margin}{address}"));
            self.block("", "", &details);
        }
        let reports: Vec<String> = surroundings.reports.iter().map(|path| sanitize(path)).collect();
        self.list("reports", &reports);
        self.unwrapped("next", &surroundings.reproduce);
    }

    /// Writes a command or an address on one line, so that it can be copied.
    fn unwrapped(&mut self, heading: &str, text: &str) {
        let margin = self.paint(FAINT, &pad(heading, MARGIN));
        let style = if heading == "next" { STRONG } else { PLAIN };
        self.line(&format!("{margin}{}", self.paint(style, &sanitize(text))));
    }
}

/// Formats the counts of log writes and file syncs.
fn format_writes(totals: &CostTotals, syncs: u64) -> String {
    let forced = plural(totals.forced, "synced log write");
    match (totals.forced + totals.unforced, syncs) {
        (_, 0) => format!("{forced} + {} buffered", totals.unforced),
        (0, _) => plural(syncs, "file sync"),
        _ => format!("{forced} + {} buffered · {}", totals.unforced, plural(syncs, "file sync")),
    }
}

const VERDICT_WIDTH: usize = 15;

fn verdict_label(verdict: &Verdict) -> (&'static str, Style) {
    match verdict {
        Verdict::Holds => ("holds", GOOD),
        Verdict::Violated(_) => ("VIOLATED", BAD),
        Verdict::Unknown(_) => ("unknown", WARNING),
        Verdict::NotExercised => ("not exercised", WARNING),
    }
}

/// Returns the message that explains a verdict.
fn explanation(result: &CheckResult) -> String {
    match &result.verdict {
        Verdict::Violated(witness) => sanitize(&witness.sentence.replace('\n', " ")),
        Verdict::Unknown(reason) => sanitize(reason),
        // A bare count would read as a statement about the run.
        Verdict::Holds
            if result.note.starts_with(|first: char| first.is_ascii_digit())
                && !result.note.contains("checked") =>
        {
            format!("checked: {}", sanitize(&result.note))
        }
        Verdict::Holds | Verdict::NotExercised => sanitize(&result.note),
    }
}

pub(super) fn format_fault(rule: &RuleReport) -> String {
    let counts = rule.counts;
    let times = |count| if count == 1 { "once".to_owned() } else { format!("{count} times") };
    let injected = match (counts.fired, counts.effects) {
        (0, _) => "never injected".to_owned(),
        (fired, 0) => format!("injected {}, without effect", times(fired)),
        (fired, effects) if fired == effects => format!("injected {}", times(fired)),
        (fired, effects) => {
            format!("injected {} and {}", times(fired), format_effects(rule.fault_class(), effects))
        }
    };
    let skipped = match counts.refused {
        0 => String::new(),
        refused => format!("; skipped {} to limit simultaneous faults", times(refused)),
    };
    format!("`{}` ({}) was {injected}{skipped}", sanitize(&rule.id), fault_name(rule.class))
}

/// Describes the effects that the engine counts for a fault class.
fn format_effects(class: Option<FaultClass>, count: u64) -> String {
    use FaultClass::*;
    let (verb, noun) = match class {
        Some(Cut) => ("blocked", "message"),
        Some(SlowLink) => ("delayed", "message"),
        Some(Pause | Slow) => ("delayed", "event"),
        Some(StallDisk | SlowDisk) => ("delayed", "disk operation"),
        Some(Lie | FailForce | FullDisk) => ("affected", "disk operation"),
        Some(
            Crash | Wipe | ProcessCrash | Rot | Misdirect | JumpClock | Lose | Delay | Duplicate,
        )
        | None => return format!("took effect {}", plural(count, "time")),
    };
    format!("{verb} {}", plural(count, noun))
}

fn format_period(highlight: &Highlight) -> String {
    let describe = |at: Time| format_time(at, 3);
    match highlight.until {
        None if highlight.symbol == OMITTED_SYMBOL => String::new(),
        Some(until) => format!("{} … {}", describe(highlight.at), describe(until)),
        None => describe(highlight.at),
    }
}

/// Formats a time in seconds, or in hours if it is at least one hour.
fn format_time(at: Time, decimals: usize) -> String {
    const HOUR: u64 = 3_600_000_000_000;
    let nanos = at.as_nanos();
    if nanos < HOUR || at == Time::MAX {
        return at.as_seconds_text(decimals).to_string();
    }
    format!("{}.{:02}h", nanos / HOUR, nanos % HOUR * 100 / HOUR)
}

/// Message and log write counts, summed over all roles, message types and log record types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CostTotals {
    /// Messages sent.
    pub(super) messages: u64,
    /// Forced log writes.
    pub(super) forced: u64,
    /// Unforced log writes.
    pub(super) unforced: u64,
}

impl CostTotals {
    /// Sums the counters of `run`.
    pub(super) fn of(run: &Run) -> Self {
        let catalog = &run.catalog;
        let counters = &run.counters;
        let mut totals = Self::default();
        for role in 0..catalog.roles.len() {
            for label in 0..catalog.messages.names().len() {
                totals.messages += counters.messages_of(role, label).sent;
            }
            for label in 0..catalog.records.names().len() {
                totals.forced += counters.records_of(role, label).forced;
                totals.unforced += counters.records_of(role, label).unforced;
            }
        }
        totals
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixture::{
            TestScenario, assert_golden, run_with_unsafe_strings, single_event_run, unrecorded_run,
        },
        *,
    };
    use crate::base::time::Duration;

    #[test]
    fn long_times_are_formatted_in_hours() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        assert_eq!(format_time(at(12), 1), "12.0s");
        assert_eq!(format_time(at(777_600), 3), "216.00h");
        assert_eq!(format_time(at(5_400), 3), "1.50h");
    }

    #[test]
    fn costs_include_file_syncs() {
        let totals = |forced, unforced| CostTotals { messages: 0, forced, unforced };
        assert_eq!(format_writes(&totals(0, 0), 0), "0 synced log writes + 0 buffered");
        assert_eq!(format_writes(&totals(0, 0), 305), "305 file syncs");
        assert_eq!(
            format_writes(&totals(2, 1), 1),
            "2 synced log writes + 1 buffered · 1 file sync"
        );
    }

    fn context() -> SummaryContext {
        let text = "no_blocking violated".to_owned();
        SummaryContext {
            expected: Some(ExpectationSummary { text, met: true }),
            reproduce: "splitbrain run scenarios/coordinator-crash.ron --seed 42".to_owned(),
            reports: vec!["reports/coordinator-crash/42/index.html".to_owned()],
        }
    }

    #[test]
    fn a_blocked_run_fills_one_screen() {
        let run = TestScenario::coordinator_crash().run(42);
        let output = screen(&run, &context(), Colour::Never);
        assert_golden("screen.txt", &output);
    }

    #[test]
    fn no_line_is_wider_than_a_hundred_columns() {
        for run in [
            TestScenario::busy().run(7),
            run_with_unsafe_strings(),
            single_event_run(),
            unrecorded_run(),
        ] {
            let output = screen(&run, &context(), Colour::Never);
            assert!(output.lines().all(|line| display_width(line) <= WIDTH), "{output}");
            assert!(output.chars().all(|symbol| symbol == '\n' || !symbol.is_control()));
        }
    }

    #[test]
    fn colours_do_not_change_the_text() {
        let run = TestScenario::coordinator_crash().run(42);
        let coloured = screen(&run, &context(), Colour::Always);
        let plain = screen(&run, &context(), Colour::Never);
        assert_ne!(coloured, plain);
        let trimmed =
            |text: &str| text.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>();
        assert_eq!(trimmed(&anstream::adapter::strip_str(&coloured).to_string()), trimmed(&plain));
    }
}
