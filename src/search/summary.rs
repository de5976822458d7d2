//! Formats the result of a sweep as a one-screen summary or as JSON.
//!
//! ```text
//!   title               seeds
//!   the story of one failing seed
//!   checks     property   held, violated, exercised
//!   failures   fingerprint   count with interval; below it, the smallest seed and its witness
//!   n/a · faults · repeated · expected · bound · unknown · warning · left out · not tried
//!   next       the command that reproduces the first failure named under `expected`
//! ```
//!
//! This is the full screen, which `--verbose` prints. `brief` has the default one.
//!
//! The summary depends only on the header, the statistics and the scenario, so a merged sweep looks
//! the same as one from a single machine. It has no wall-clock times.

mod brief;
mod faults;
mod json;
mod model;
mod next;
mod unmet;

pub(crate) use brief::render_line;
pub(crate) use json::accounted_json;
pub use json::to_json;

use super::{
    confidence::{Interval, percent, wilson},
    guard,
    quarantine::KnownFailure,
    requirements::Requirement,
    sweep::{SweepResult, SweepStopReason},
    sweep_account::Bound,
    sweep_stats::{FailureSummary, PropertyStats},
    verdict::verdict,
};
use crate::{
    base::{
        order::Order as _,
        text::{plural::plural, sanitize::sanitize, wrap::wrap},
    },
    scenario::{
        accounting::{Account, Gap, GapKind, NotApplicable, Severity},
        load,
        plan::NO_CHECKS_TEXT,
    },
    search::prelude::*,
};
use std::{cell::RefCell, fmt::Write as _};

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

/// The story of one failing seed, with which a sweep's screen begins.
pub(crate) struct ToldStory {
    pub(crate) seed: u64,
    pub(crate) property: &'static str,
    pub(crate) text: String,
}

/// The extent of a sweep's screen.
pub(crate) enum Detail<'a> {
    /// The verdict, and what qualifies it. `names_file` adds the scenario's path to its title.
    Brief { story: Option<&'a ToldStory>, names_file: bool },
    /// Also the counts of each property, the checksum and the whole coverage of a system's model.
    Verbose(Option<&'a ToldStory>),
}

/// Renders a sweep's summary, with the gaps and omissions that the scenario itself reveals.
pub(crate) fn render_text(
    header: &SweepHeader,
    result: &SweepResult,
    account: &Account,
    detail: &Detail<'_>,
    offers_expect: bool,
) -> String {
    let mut writer = SummaryWriter { offers_expect, ..SummaryWriter::new(header, result) };
    match *detail {
        Detail::Brief { story, names_file } => {
            writer.title(names_file || !header.variation.is_empty());
            writer.brief(account, story);
        }
        Detail::Verbose(story) => {
            writer.title(true);
            writer.verbose(account, story);
        }
    }
    writer.out
}

/// Returns the command that reproduces one seed of a sweep.
pub fn reproduce_command(header: &SweepHeader, seed: u64) -> String {
    run_command(&header.scenario, seed, &[&header.sets[..], &header.variation].concat())
}

/// Returns the command that repeats a sweep, with all its shards.
pub(crate) fn sweep_command(header: &SweepHeader, result: &SweepResult) -> String {
    let scenario = shell_quote_path(&header.scenario);
    let mut command = format!("splitbrain sweep {scenario} {}", header.seeds.arguments());
    for floor in Requirement::of_user(&header.requirements) {
        command += &format!(" --require-exercised {}", shell_quote(&floor.to_string()));
    }
    let mut sets = [&header.sets[..], &header.variation].concat();
    if result.coverage.guard.is_some() {
        sets = guard::without_part(sets);
    }
    command.extend(sets.iter().map(|set| override_flag("--set", set)));
    command + &program_flags()
}

/// Returns the command that runs one seed of a scenario with `--set` overrides.
pub fn run_command(scenario: &str, seed: u64, sets: &[(String, String)]) -> String {
    let mut command = format!("splitbrain run {}", shell_quote_path(&format!("{scenario}@{seed}")));
    command.extend(sets.iter().map(|set| override_flag("--set", set)));
    command + &program_flags()
}

/// Formats an override as ` FLAG PATH=VALUE`, ` --rules FILE` or a form of ` --chaos`.
pub(crate) fn override_flag(flag: &str, (path, value): &(String, String)) -> String {
    match crate::scenario::rules_file::file_of(path) {
        Some(file) => format!(" --rules {}", shell_quote_path(file)),
        None if load::is_flag(path) => format!(" {path}"),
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
    /// Whether a sweep that fails names the `expect` that it meets.
    offers_expect: bool,
    header: &'a SweepHeader,
    result: &'a SweepResult,
    out: String,
}

impl<'a> SummaryWriter<'a> {
    fn new(header: &'a SweepHeader, result: &'a SweepResult) -> Self {
        Self { offers_expect: false, header, result, out: String::new() }
    }

    fn counts(&self, property: &str) -> PropertyStats {
        self.result.tally.properties.get(property).copied().unwrap_or_default()
    }

    /// Writes all of the full screen but its title.
    fn verbose(&mut self, account: &Account, story: Option<&ToldStory>) {
        if let Some(story) = story {
            self.out += &story.text;
        }
        self.checks(account);
        if !self.result.tally.failures.is_empty() {
            self.out.push('\n');
        }
        self.failure_list("failures", None);
        self.out.push('\n');
        self.not_applicable(account);
        if let Some(model) = &account.model {
            self.model(model, true);
        }
        self.fault_shares(account, true);
        self.seed_kinds();
        self.observations();
        self.idle_faults();
        self.determinism();
        self.expectation();
        self.guard(account);
        self.known_failures();
        if self.result.tally.seeds > 0 && self.result.tally.failing == 0 {
            self.bound();
        }
        self.ending();
        self.gaps(account, &|_| false);
        self.omissions(account, true);
        self.met_expectation();
        self.next_command(account);
    }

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
    fn list(&mut self, label: &str, items: &[String]) {
        let mut label = label;
        let mut line = String::new();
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

    fn title(&mut self, names_file: bool) {
        let SweepHeader { title, seeds, slice, scenario, variation, .. } = self.header;
        let part = if slice.of > 1 { format!(", {slice} of them") } else { String::new() };
        let noun = match (self.header.is_near(), seeds.count()) {
            (true, 1) => "near run",
            (true, _) => "near runs",
            (false, 1) => "only seed",
            (false, _) => "seeds",
        };
        _ = writeln!(self.out, "{}   {noun} {seeds}{part}", sanitize(title));
        if names_file {
            let variation = variation.iter().map(|(path, value)| format!(" · {path}={value}"));
            let variant = format!("{scenario}{}", variation.collect::<String>());
            _ = writeln!(self.out, "{}", sanitize(&variant));
        }
        self.out.push('\n');
    }

    fn checks(&mut self, account: &Account) {
        let header = self.header;
        let width = header.properties.iter().map(String::len).max().unwrap_or(0);
        for (nth, property) in header.properties.iter().enumerate() {
            let label = if nth == 0 { "checks" } else { "" };
            if account.is_not_applicable(property) {
                self.line(label, &format!("{property:<width$}  not applicable"));
                continue;
            }
            let counts = self.counts(property);
            let prefix = format!("{property:<width$}  {:<13}  ", verdict_label(counts));
            self.paragraph(label, &prefix, &self.describe_counts(counts));
        }
    }

    fn not_applicable(&mut self, account: &Account) {
        for (nth, line) in NotApplicable::lines(&account.not_applicable).iter().enumerate() {
            self.paragraph(if nth == 0 { "n/a" } else { "" }, "", line);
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

    /// Writes each kind of failure with its rate, and its witness unless the story has told it.
    fn failure_list(&mut self, label: &str, story: Option<&ToldStory>) {
        let groups = failure_groups(self.header, self.result);
        for (nth, (fingerprint, failure)) in groups.iter().take(GROUPS_MAX).enumerate() {
            let rate = self.format_rate(failure.seeds);
            let expected = match self.header.quarantined(fingerprint) {
                _ if self.header.expects(fingerprint) => ", as expected".to_owned(),
                Some(known) => format!(", in quarantine until {}", known.until),
                None => String::new(),
            };
            let description = format!("{fingerprint}  {rate}{expected}");
            self.paragraph(if nth == 0 { label } else { "" }, "", &description);

            let FailureSummary { smallest, sentence, .. } = failure;
            if !story.is_some_and(|it| it.seed == *smallest && it.property == fingerprint.property)
            {
                let noun = self.header.seed_noun();
                self.paragraph("", "  ", &format!("smallest {noun} {smallest}: {sentence}"));
            }
        }
        if GROUPS_MAX < groups.len() {
            let more = plural((groups.len() - GROUPS_MAX) as u64, "kind");
            self.line("", &format!("and {more} of failure not shown"));
        }
    }

    fn format_rate(&self, failed: u64) -> String {
        let seeds = self.result.tally.seeds;
        let rate = format!("in {failed} of {}", plural(seeds, self.header.seed_noun()));
        // A single run is chosen, and is no sample.
        if seeds == 1 {
            return rate;
        }
        let Interval { low, high } = wilson(failed, seeds);
        let low = percent(low);
        let high = percent(high);
        format!("{rate} (95 % CI {low} to {high})")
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
    }

    fn guard(&mut self, account: &Account) {
        if let Some(text) = account.guard.as_deref().filter(|text| !text.is_empty()) {
            self.paragraph("guard", "", text);
        }
    }

    fn known_failures(&mut self) {
        for known in &self.header.known {
            let seen = self.result.tally.failures.keys().any(|outcome| known.covers(outcome));
            let KnownFailure { failure, until, reason } = known;
            let seen = if seen { "" } else { ", not seen in this sweep" };
            let text = format!("{failure}, in quarantine until {until}{seen}: {reason}");
            self.paragraph("known", "", &text);
        }
    }

    /// Writes the share of the seeds that broke an assumption, and why the sweep ended early.
    fn ending(&mut self) {
        let stats = &self.result.tally;
        if let discarded @ 1.. = stats.discarded {
            let seeds = plural(stats.seeds, "seed");
            let share = percent(discarded as f64 / stats.seeds as f64);
            let reason = stats.reason_for_discarding();
            self.line("discarded", &format!("{discarded} of {seeds} ({share}) {reason}"));
        }
        let hangs = self.result.tally.has_hang();
        if let Some(why) = describe_stop_reason(self.result.ending) {
            let why = if hangs { "stopped at a run that hangs" } else { why };
            let done = self.result.tally.seeds;
            let all = plural(self.header.seeds.count(), "seed");
            self.line("ended", &format!("{why}, after {done} of {all}"));
        }
    }

    fn verb_of_failure(&self) -> &'static str {
        if self.header.expect.is_empty() { "fail" } else { "fail unexpectedly" }
    }

    fn bound(&mut self) {
        let failure = if self.header.expect.is_empty() { "failure" } else { "unexpected failure" };
        let seeds = plural(self.result.tally.seeds, "seed");
        self.line("bound", &format!("no {failure} in {seeds}; this is not a proof"));
        let bound = Bound::of(self.header, &self.result.tally);
        self.paragraph("", "", &bound.describe(self.verb_of_failure()));
    }

    /// Writes the gaps that no other line or diagnostic shows.
    fn gaps(&mut self, account: &Account, is_told: &dyn Fn(&Gap) -> bool) {
        for (index, gap) in account
            .gaps
            .iter()
            .enumerate()
            .filter(|(_, gap)| !is_told(gap) && gap.kind != GapKind::Program)
        {
            let is_same =
                |earlier: &Gap| (earlier.seed, &earlier.message) == (gap.seed, &gap.message);
            match (gap.seed, gap.severity) {
                (Some(_), _) if account.gaps[..index].iter().any(is_same) => {}
                (None, Severity::Inconclusive) if gap.kind == GapKind::Model => {
                    self.paragraph("unknown", "", &gap.describe());
                }
                (None, Severity::Inconclusive) if gap.kind == GapKind::Fault => {
                    self.paragraph("advice", "", &gap.describe());
                }
                (None, Severity::Warning) if gap.kind == GapKind::Fault && !gap.help.is_empty() => {
                    self.paragraph("advice", "", &gap.describe());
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
    }

    /// Writes what the model leaves out, and what no seed has tried.
    fn omissions(&mut self, account: &Account, is_verbose: bool) {
        for step in &account.omitted_steps {
            self.paragraph("omitted", "", &step.describe());
        }
        if let Some(longer) = &account.longer_run {
            self.paragraph("longer", "", &longer.to_string());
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
            self.list("not tried", &not_tried);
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
