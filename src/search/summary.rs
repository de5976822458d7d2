//! Formats the result of a sweep as a one-screen summary or as JSON.
//!
//! ```text
//!   title               seeds
//!   the story of one failing seed
//!   checks     property   held, violated, exercised
//!   failures   fingerprint   count with interval; below it, the smallest seed and its witness
//!   faults · repeated · expected · bound · unknown · warning · left out · not tried
//!   next       the command that reproduces the first failure named under `expected`
//! ```
//!
//! The summary depends only on the header, the statistics and the scenario, so a merged sweep looks
//! the same as one from a single machine. It has no wall-clock times.

mod json;
mod model;
mod next;

pub(crate) use json::accounted_json;
pub use json::to_json;

use super::{
    confidence::{Interval, percent, wilson},
    quarantine::KnownFailure,
    sweep::{SweepResult, SweepStopReason},
    sweep_account::{self, Bound},
    sweep_stats::{FailureSummary, PropertyStats, RuleStats},
    verdict::verdict,
};
use crate::{
    base::{
        order::Order as _,
        text::{plural::plural, sanitize::sanitize, wrap::wrap},
    },
    engine::faults::{chaos::Chaos, fault_name},
    scenario::{
        accounting::{Account, Gap, GapKind, Severity},
        chaos,
        plan::NO_CHECKS_TEXT,
    },
    search::prelude::*,
};
use std::{cell::RefCell, fmt::Write as _};

#[doc(hidden)]
#[deprecated]
pub use super::compat::summary::*;

/// The width of the label column, including padding.
const MARGIN: usize = 10;

/// The maximum width of the text after the label, on a screen of 100 columns.
const TEXT_WIDTH: usize = 90;

/// The maximum number of failure groups shown.
const GROUPS_MAX: usize = 8;

/// The number of names in an entry of `not tried`, without `--verbose`.
const UNTRIED_NAMES_MAX: usize = 2;

std::thread_local! {
    static PROGRAM_FLAGS: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Sets the result of [`program_flags`] for this thread, which formats a command's output.
pub(crate) fn set_program_flags(flags: String) {
    PROGRAM_FLAGS.set(flags);
}

/// Returns the quoted `--program` options that every suggested command must end with. They are not
/// part of any header or recording, because no file may name a program to run.
pub(crate) fn program_flags() -> String {
    PROGRAM_FLAGS.with_borrow(Clone::clone)
}

/// Formats the summary of a sweep for a terminal.
pub fn render_text(header: &SweepHeader, result: &SweepResult) -> String {
    render_accounted(
        header,
        result,
        &sweep_account::of_statistics(header, &result.tally),
        &Detail::Full(""),
    )
}

/// The extent of a sweep's screen, with the story that it begins with.
pub(crate) enum Detail<'a> {
    /// Without the checks that hold, the shares of faults and the checksum.
    Brief(&'a str),
    Full(&'a str),
    /// Also with the whole coverage of a system's model.
    Verbose(&'a str),
}

/// Like [`render_text`], with the gaps and omissions that the scenario itself reveals.
pub(crate) fn render_accounted(
    header: &SweepHeader,
    result: &SweepResult,
    account: &Account,
    detail: &Detail<'_>,
) -> String {
    let (&Detail::Brief(story) | &Detail::Full(story) | &Detail::Verbose(story)) = detail;
    let is_brief = matches!(detail, Detail::Brief(_));
    let mut writer = SummaryWriter { header, result, is_brief, out: String::new() };
    writer.title();
    writer.out += story;
    writer.checks();
    writer.failures();
    if let Some(model) = &account.model {
        writer.model(model, matches!(detail, Detail::Verbose(_)));
    }
    writer.faults(account);
    if !is_brief {
        writer.determinism();
    }
    writer.expectation();
    writer.account(account, matches!(detail, Detail::Verbose(_)));
    writer.next_command(account);
    writer.out
}

/// Returns the command that reproduces one seed of a sweep.
pub fn reproduce_command(header: &SweepHeader, seed: u64) -> String {
    run_command(&header.scenario, seed, &[&header.sets[..], &header.variation].concat())
}

/// Returns the command that runs one seed of a scenario with `--set` overrides.
pub fn run_command(scenario: &str, seed: u64, sets: &[(String, String)]) -> String {
    let mut command = format!("splitbrain run {} --seed {seed}", shell_quote_path(scenario));
    command.extend(sets.iter().map(|set| override_flag("--set", set)));
    command + &program_flags()
}

/// Formats an override as ` FLAG PATH=VALUE`, ` --rules FILE` or a form of ` --chaos`.
pub(crate) fn override_flag(flag: &str, (path, value): &(String, String)) -> String {
    match crate::scenario::rules_file::file_of(path) {
        Some(file) => format!(" --rules {}", shell_quote_path(file)),
        None if chaos::is_flag(path) => format!(" {path}"),
        None => format!(" {flag} {}", shell_quote(&format!("{path}={value}"))),
    }
}

/// Quotes an argument for a POSIX shell, if needed.
pub fn shell_quote(argument: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-./=,:%@".contains(c);
    if argument.chars().all(plain) {
        argument.to_owned()
    } else {
        format!("'{}'", argument.replace('\'', "'\\''"))
    }
}

/// Quotes a path for a shell, adding `./` if it would look like an option.
pub fn shell_quote_path(path: &str) -> String {
    if path.starts_with('-') { shell_quote(&format!("./{path}")) } else { shell_quote(path) }
}

/// Returns the failures grouped by fingerprint: unexpected before expected, the most frequent
/// first.
pub fn failure_groups<'t>(
    header: &SweepHeader,
    result: &'t SweepResult,
) -> Vec<(&'t Fingerprint, &'t FailureSummary)> {
    let mut groups: Vec<_> = result.tally.failures.iter().collect();
    groups.order_by_key(|(fingerprint, failure)| {
        let expected = header.expects(fingerprint) || header.quarantined(fingerprint).is_some();
        (expected, std::cmp::Reverse(failure.seeds), *fingerprint)
    });
    groups
}

/// Returns the smallest seed with an unexpected failure, or else with any failure.
pub fn smallest_failing_seed(header: &SweepHeader, result: &SweepResult) -> Option<u64> {
    let unexpected = header.unexpected(&result.tally);
    let smallest = unexpected.iter().map(|(_, failure)| failure.smallest).min();
    smallest.or_else(|| result.tally.failures.values().map(|failure| failure.smallest).min())
}

fn describe_stop_reason(reason: SweepStopReason) -> Option<&'static str> {
    match reason {
        SweepStopReason::Complete => None,
        SweepStopReason::FailuresMax => Some("stopped at the limit of distinct failures"),
        SweepStopReason::TimeLimit => Some("stopped at the time limit"),
        SweepStopReason::Interrupted => Some("interrupted"),
    }
}

struct SummaryWriter<'a> {
    header: &'a SweepHeader,
    result: &'a SweepResult,
    is_brief: bool,
    out: String,
}

impl SummaryWriter<'_> {
    fn line(&mut self, label: &str, text: &str) {
        let line = format!("{label:<MARGIN$}{}", sanitize(text));
        _ = writeln!(self.out, "{}", line.trim_end());
    }

    /// Writes a label, a prefix and wrapped text with a hanging indent.
    fn paragraph(&mut self, label: &str, prefix: &str, text: &str) {
        let indent = prefix.chars().count();
        for (nth, part) in wrap(text, TEXT_WIDTH - indent).iter().enumerate() {
            match nth {
                0 => self.line(label, &format!("{prefix}{part}")),
                _ => self.line("", &format!("{:indent$}{part}", "")),
            }
        }
    }

    /// Writes a label and a list, wrapping between items.
    fn list(&mut self, label: &str, prefix: &str, items: &[String]) {
        let mut label = label;
        let mut line = prefix.to_owned();
        for (nth, item) in items.iter().enumerate() {
            let item = format!("{item}{}", if nth + 1 < items.len() { " · " } else { "" });
            if nth > 0 && TEXT_WIDTH < line.chars().count() + item.trim_end().chars().count() {
                self.line(std::mem::take(&mut label), &line);
                line.clear();
            }
            line += &item;
        }
        self.line(label, &line);
    }

    fn title(&mut self) {
        let SweepHeader { title, seeds, slice, .. } = self.header;
        let part = if slice.of > 1 { format!(", {slice} of them") } else { String::new() };
        let noun = if seeds.count() == 1 { "only seed" } else { "seeds" };
        let title = format!("{}   {noun} {seeds}{part}", sanitize(title));
        _ = writeln!(self.out, "{title}");
        let variation =
            self.header.variation.iter().map(|(path, value)| format!(" · {path}={value}"));
        let variant = format!("{}{}", self.header.scenario, variation.collect::<String>());
        _ = writeln!(self.out, "{}\n", sanitize(&variant));
    }

    fn checks(&mut self) {
        let header = self.header;
        let width = header.properties.iter().map(String::len).max().unwrap_or(0);
        let tally = &self.result.tally;
        let is_brief = self.is_brief;
        let counts = |property| tally.properties.get(property).copied().unwrap_or_default();
        let is_shown =
            |it: PropertyStats| !is_brief || it.violated + it.unknown > 0 || it.exercised == 0;
        let (shown, hidden): (Vec<_>, Vec<_>) =
            header.properties.iter().partition(|it| is_shown(counts(*it)));
        for (nth, property) in shown.into_iter().enumerate() {
            let counts = counts(property);
            let verdict = verdict_label(counts);
            let description = self.describe_counts(counts);
            let label = if nth == 0 { "checks" } else { "" };
            self.paragraph(label, &format!("{property:<width$}  {verdict:<13}  "), &description);
        }
        if !hidden.is_empty() {
            self.line("", &format!("{} more held · --verbose shows all", hidden.len()));
        }
    }

    fn describe_counts(&self, counts: PropertyStats) -> String {
        let PropertyStats { exercised, violated, unknown, occasions } = counts;
        let seeds = self.result.tally.seeds;
        let mut description = match violated {
            0 => String::new(),
            _ => format!("in {violated} of {seeds}; ", seeds = plural(seeds, "seed")),
        };
        if unknown > 0 {
            _ = write!(description, "unknown in {}; ", plural(unknown, "seed"));
        }
        _ = match exercised {
            0 if unknown > 0 => write!(description, "decided in none"),
            0 => write!(description, "in any seed"),
            _ => write!(
                description,
                "exercised in {exercised} ({occasions} in total)",
                exercised = plural(exercised, "seed"),
                occasions = plural(occasions, "time")
            ),
        };
        description
    }

    fn failures(&mut self) {
        let groups = failure_groups(self.header, self.result);
        for (nth, (fingerprint, failure)) in groups.iter().take(GROUPS_MAX).enumerate() {
            if nth == 0 {
                self.out.push('\n');
            }
            let rate = self.format_rate(failure.seeds);
            let smallest = failure.smallest;
            let expected = match self.header.quarantined(fingerprint) {
                _ if self.header.expects(fingerprint) => ", as expected".to_owned(),
                Some(known) => format!(", in quarantine until {}", known.until),
                None => String::new(),
            };
            let description = format!("{fingerprint}  {rate}{expected}");
            self.paragraph(if nth == 0 { "failures" } else { "" }, "", &description);
            // The story has told the only failure's witness.
            let witness = match self.is_brief && groups.len() == 1 {
                true => "see above",
                false => &failure.sentence,
            };
            self.paragraph("", "  ", &format!("smallest seed {smallest}: {witness}"));
        }
        if GROUPS_MAX < groups.len() {
            let more = plural((groups.len() - GROUPS_MAX) as u64, "kind");
            self.line("", &format!("and {more} of failure not shown"));
        }
        self.out.push('\n');
    }

    fn format_rate(&self, failed: u64) -> String {
        let seeds = self.result.tally.seeds;
        let Interval { low, high } = wilson(failed, seeds);
        let seeds = plural(seeds, "seed");
        let low = percent(low);
        let high = percent(high);
        format!("in {failed} of {seeds} (95 % CI {low} to {high})")
    }

    fn faults(&mut self, account: &Account) {
        let rules = &self.result.tally.rules;
        let counts_of = |id: &String| rules.get(id).copied().unwrap_or_default();
        let idle = self.header.rules.iter().filter(|(id, _)| counts_of(id).effects == 0);
        let idle: Vec<String> = idle
            .filter(|(id, _)| counts_of(id).fired > 0 || !Chaos::is_rule_id(id))
            .map(|(id, class)| {
                let RuleStats { armed, refused, fired, .. } = counts_of(id);
                format!(
                    "`{id}` ({}: {} to fire, {refused} skipped, {fired} injected)",
                    fault_name(class),
                    plural(armed, "chance")
                )
            })
            .collect();
        if self.header.rules.is_empty() {
            return;
        }
        let rates = self.header.rules.iter().filter(|(id, _)| counts_of(id).effects > 0);
        let seeds = self.result.tally.seeds.max(1);
        let rates: Vec<String> = rates
            .map(|(id, _)| {
                let is_idle =
                    account.model.as_ref().is_some_and(|model| model.risks.is_idle_fault(id));
                let share = percent(counts_of(id).effective as f64 / seeds as f64);
                format!("`{id}` {share}{}", if is_idle { ", but no work" } else { "" })
            })
            .collect();
        if !rates.is_empty() && !self.is_brief {
            self.list("faults", "share of seeds that each fault affected: ", &rates);
        }
        if !idle.is_empty() {
            self.list("no effect", "", &idle);
        }
    }

    fn determinism(&mut self) {
        let stats = &self.result.tally;
        let differ =
            stats.failures.iter().any(|(fingerprint, _)| fingerprint.property == "nondeterminism");
        let comparison = if differ { "differing" } else { "identical" };
        let text = match stats.twice {
            0 => "no seed was rerun to check determinism".to_owned(),
            seeds => format!("{} rerun with {comparison} results", plural(seeds, "seed")),
        };
        self.line("repeated", &text);
        self.line("", &format!("checksum of all traces: {:032x}", stats.hashes));
    }

    fn expectation(&mut self) {
        let header = self.header;
        let stats = &self.result.tally;
        let expected = header.expectation();
        let verdict = verdict(header, self.result);
        let text = match verdict.why() {
            None if header.properties.is_empty() => NO_CHECKS_TEXT.to_owned(),
            None if header.slice.of > 1 => {
                format!("{}, as far as this shard can tell", expected.outcome())
            }
            None => expected.describe_met(),
            Some(why) => expected.describe_unmet(why),
        };
        self.paragraph("expected", "", &text);
        for known in &header.known {
            let seen = stats.failures.keys().any(|outcome| known.covers(outcome));
            let KnownFailure { failure, until, reason } = known;
            let seen = if seen { "" } else { ", not seen in this sweep" };
            self.paragraph(
                "known",
                "",
                &format!("{failure}, in quarantine until {until}{seen}: {reason}"),
            );
        }
        if stats.seeds > 0 && stats.failing == 0 {
            self.bound();
        }
        if let Some(why) = describe_stop_reason(self.result.ending) {
            let done = stats.seeds;
            let all = header.seeds.count();
            self.line("ended", &format!("{why}, after {done} of {all}", all = plural(all, "seed")));
        }
    }

    fn bound(&mut self) {
        let (failure, fail) = match self.header.expect.is_empty() {
            true => ("failure", "fail"),
            false => ("unexpected failure", "fail unexpectedly"),
        };
        let seeds = plural(self.result.tally.seeds, "seed");
        self.line("bound", &format!("no {failure} in {seeds}; this is not a proof"));
        self.paragraph("", "", &Bound::of(self.header, &self.result.tally).describe(fail));
    }

    /// Writes the gaps that no other line or diagnostic shows, and what the model leaves out.
    fn account(&mut self, account: &Account, is_verbose: bool) {
        for (index, gap) in account.gaps.iter().enumerate() {
            let is_same =
                |earlier: &Gap| (earlier.seed, &earlier.message) == (gap.seed, &gap.message);
            match (gap.seed, gap.severity) {
                (Some(_), _) if account.gaps[..index].iter().any(is_same) => {}
                (None, Severity::Inconclusive) if gap.kind == GapKind::Model => {
                    self.paragraph("unknown", "", &gap.describe());
                }
                (Some(seed), Severity::Inconclusive) => {
                    self.paragraph("unknown", "", &format!("seed {seed}: {}", gap.describe()));
                }
                (Some(seed), _) => {
                    self.paragraph("warning", "", &format!("seed {seed}: {}", gap.describe()));
                }
                (None, _) if matches!(gap.kind, GapKind::Seeds | GapKind::Model) => {
                    self.paragraph("warning", "", &gap.describe());
                }
                (None, _) => {}
            }
        }
        for (nth, omission) in account.shown_omissions(is_verbose).enumerate() {
            let label = if nth == 0 { "left out" } else { "" };
            let text = omission.to_string();
            match omission.is_one_line() {
                true => self.line(label, &text),
                false => self.paragraph(label, "", &text),
            }
        }
        let not_tried =
            account.not_tried.describe(if is_verbose { usize::MAX } else { UNTRIED_NAMES_MAX });
        if !not_tried.is_empty() {
            self.list("not tried", "", &not_tried);
        }
    }
}

fn verdict_label(counts: PropertyStats) -> &'static str {
    match counts {
        PropertyStats { violated: 1.., .. } => "VIOLATED",
        PropertyStats { unknown: 1.., .. } => "unknown",
        PropertyStats { exercised: 0, .. } => "not exercised",
        _ => "holds",
    }
}
