//! GitHub Actions output: annotations on scenario lines, and the step summary.
//!
//! ```text
//!   ::error file=a.ron,line=9,title=durability/3f2a9c::MESSAGE   one per distinct failure
//!   $GITHUB_STEP_SUMMARY  ◀── a table of suites, and a collapsible trace per failure
//! ```
//!
//! GitHub shows only ten errors and ten warnings per step, so the tenth reports how many remain.
//! Undecided cases are errors, since they cause a nonzero exit code. Quarantined failures are
//! warnings.
//!
//! Limits: a summary is capped at 1 MiB; cases that do not fit are omitted and counted.

use super::{CiCase, CiFailure, CiOutcome, CiSuite, NOT_APPLICABLE};
use crate::base::{
    digest::hash_text,
    text::{
        plural::plural,
        xml::{XmlPlace, escape_xml},
    },
};
use std::{borrow::Cow, fmt::Write as _, io::Write as _, path::Path};

/// The environment variable that holds the path of the step summary.
pub(crate) const SUMMARY_VARIABLE: &str = "GITHUB_STEP_SUMMARY";
/// The environment variable that holds the path of the checkout.
pub(crate) const WORKSPACE_VARIABLE: &str = "GITHUB_WORKSPACE";

/// The maximum number of annotations per severity.
const ANNOTATIONS_MAX: usize = 10;
/// The maximum total size of a step's summaries, in bytes. GitHub's limit is 1 MiB.
const SUMMARY_MAX: usize = 900_000;

/// Formats one annotation per warning and per failed, undecided or quarantined case. `locate` maps
/// a scenario to its path in the repository.
pub(crate) fn annotations(suites: &[CiSuite], locate: &dyn Fn(&str) -> String) -> String {
    let mut errors = Vec::new();
    let mut warnings = Vec::new();
    for suite in suites {
        let file = escape_property(&locate(&suite.scenario));
        for case in &suite.cases {
            if case.outcome.fails_build() {
                errors.push(annotation("error", &file, suite, case));
            } else if is_quarantined(&case.outcome) {
                warnings.push(annotation("warning", &file, suite, case));
            }
        }
        let warning = |text: &String| {
            format!("::warning file={file},title=splitbrain::{}\n", escape_data(text))
        };
        warnings.extend(suite.warnings.iter().map(warning));
    }
    limit_annotations("error", errors) + &limit_annotations("warning", warnings)
}

/// Returns whether a case was skipped because its failure is quarantined.
fn is_quarantined(outcome: &CiOutcome) -> bool {
    matches!(outcome, CiOutcome::Skipped(why) if why.starts_with("in quarantine"))
}

fn limit_annotations(level: &str, mut lines: Vec<String>) -> String {
    if ANNOTATIONS_MAX < lines.len() {
        let more = lines.len() - (ANNOTATIONS_MAX - 1);
        lines.truncate(ANNOTATIONS_MAX - 1);
        lines.push(format!("::{level} title=splitbrain::and {more} more, see the summary\n"));
    }
    lines.concat()
}

fn annotation(level: &str, file: &str, suite: &CiSuite, case: &CiCase) -> String {
    let position = match case.line {
        0 => String::new(),
        line => format!("file={file},line={line},"),
    };
    let variant = match suite.variant.as_str() {
        "" => String::new(),
        variant => format!(" [{variant}]"),
    };
    let title = escape_property(&format!("{}{variant}", case.name));
    let message = match &case.outcome {
        CiOutcome::CiFailure(CiFailure { message: sentence, reproduce, .. })
            if !reproduce.is_empty() =>
        {
            format!("{sentence}\n{reproduce}")
        }
        CiOutcome::CiFailure(CiFailure { message: sentence, .. }) => sentence.clone(),
        CiOutcome::Error(why) | CiOutcome::Undecided(why) | CiOutcome::Skipped(why) => why.clone(),
        CiOutcome::Passed => String::new(),
    };
    format!("::{level} {position}title={title}::{}\n", escape_data(&message))
}

/// Escapes the message of a workflow command.
fn escape_data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property value of a workflow command.
fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Renders the Markdown summary. `written` is the number of bytes already in the step's summary.
pub(crate) fn summary(suites: &[CiSuite], written: usize) -> String {
    let room = SUMMARY_MAX.saturating_sub(written);
    let mut page =
        "### splitbrain\n\n| scenario | result | seeds | cause |\n|---|---|---|---|\n".to_owned();
    page.extend(suites.iter().map(summary_row));
    let mut omitted = 0;
    for (suite, case) in
        suites.iter().flat_map(|suite| suite.cases.iter().map(move |case| (suite, case)))
    {
        let details = case_details(suite, case);
        if room < page.len() + details.len() {
            omitted += 1;
        } else {
            page += &details;
        }
    }
    if omitted > 0 {
        _ = writeln!(page, "\n{omitted} more omitted: the summary reached its size limit.");
    }
    if room < page.len() { String::new() } else { page }
}

/// Formats a row such as `| a.ron | FAIL | 48 of 1000 seeds | durability |`.
fn summary_row(suite: &CiSuite) -> String {
    let outcomes = || suite.cases.iter().map(|case| &case.outcome);
    let result = if outcomes().any(|it| matches!(it, CiOutcome::CiFailure(_) | CiOutcome::Error(_)))
    {
        "FAIL"
    } else if outcomes().any(CiOutcome::fails_build) {
        "UNDECIDED"
    } else {
        "PASS"
    };
    let seeds = match suite.failing_seeds {
        Some((failing @ 1.., all)) if result == "FAIL" => {
            format!("{failing} of {}", plural(all, "seed"))
        }
        _ => suite.seeds.clone(),
    };

    // The name of a failure is its property and a fingerprint.
    let mut causes = Vec::new();
    for case in suite.cases.iter().filter(|case| case.outcome.fails_build()) {
        let property = case.name.split('/').next().unwrap_or_default();
        if !causes.contains(&property) {
            causes.push(property);
        }
    }
    let name = format!("{} {}", suite.scenario, suite.variant);
    let cells = [name.trim(), result, &seeds, &causes.join(", ")].map(escape_cell);
    format!("| {} |\n", cells.join(" | "))
}

fn case_details(suite: &CiSuite, case: &CiCase) -> String {
    match &case.outcome {
        CiOutcome::Passed => String::new(),
        CiOutcome::Skipped(why)
            if !is_quarantined(&case.outcome) && !why.starts_with(NOT_APPLICABLE) =>
        {
            String::new()
        }
        CiOutcome::Skipped(why) | CiOutcome::Error(why) | CiOutcome::Undecided(why) => {
            format!(
                "\n**{}** in {}: {}\n",
                escape_html(&case.name),
                escape_html(&suite.scenario),
                escape_html(why)
            )
        }
        CiOutcome::CiFailure(CiFailure { message, trace, reproduce, artifacts }) => {
            let artifacts_line = artifacts.as_ref();
            let artifacts_line = artifacts_line
                .map_or_else(String::new, |path| format!("saved in {}\n", path.display()));
            format!(
                "\n<details><summary><b>{}</b> in {}: {}</summary>\n\n<pre>{}</pre>\n</details>\n",
                escape_html(&case.name),
                escape_html(&suite.scenario),
                escape_html(message),
                escape_html(&format!("{reproduce}\n{artifacts_line}\n{trace}")),
            )
        }
    }
}

/// Escapes text for a table cell.
fn escape_cell(text: &str) -> String {
    escape_html(text).replace('|', "&#124;")
}

/// Escapes text for an HTML block. Empty lines, which would end the block, get a zero-width space.
fn escape_html(text: &str) -> String {
    let escaped = escape_xml(text, XmlPlace::Content);
    let lines = escaped.trim_end().lines();
    lines.map(|line| if line.is_empty() { "&#8203;" } else { line }).collect::<Vec<_>>().join("\n")
}

/// Returns whether GitHub treats `line` as a workflow command. `##[` may appear anywhere in a line.
fn is_command(line: &str) -> bool {
    line.trim_start().starts_with("::") || line.contains("##[")
}

/// Strips ANSI escapes, which could hide a command at the start of a line.
fn strip_ansi(text: &str) -> String {
    anstream::adapter::strip_str(text).to_string()
}

/// Wraps `text` in `::stop-commands::` if it contains a workflow command.
pub(crate) fn escape_stdout(text: &str) -> Cow<'_, str> {
    if !strip_ansi(text).lines().any(is_command) {
        return text.into();
    }
    // The token is a digest of the text, so the text cannot easily contain it.
    let token = format!("{:016x}", hash_text(text));
    let gap = if text.ends_with('\n') { "" } else { "\n" };
    format!("::stop-commands::{token}\n{text}{gap}::{token}::\n").into()
}

/// Escapes workflow commands in JSON without changing its value.
pub(crate) fn escape_json(text: &str) -> Cow<'_, str> {
    let has_command = text.contains("##[");
    if has_command { text.replace("##[", "##\\u005b").into() } else { text.into() }
}

/// Escapes workflow commands for stderr by prefixing each such line. `::stop-commands::` cannot be
/// used, because GitHub interleaves the two streams in no fixed order.
pub(crate) fn escape_stderr(text: &str) -> Cow<'_, str> {
    let plain = strip_ansi(text);
    if !plain.lines().any(is_command) {
        return text.into();
    }
    let mark = |line: &str| if is_command(line) { "| " } else { "" };
    let lines = plain.split_inclusive('\n');
    lines
        .map(|line| mark(line).to_owned() + &line.replace("##[", "## ["))
        .collect::<String>()
        .into()
}

/// Appends to the step summary, which other commands may also write to.
pub(crate) fn append(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
    file.write_all(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a CI test suite with `failures` failed cases, whose messages need escaping.
    fn suite(failures: usize) -> CiSuite {
        let case = |nth: usize| CiCase {
            name: format!("p/{nth:06x}"),
            line: 7,
            outcome: CiOutcome::CiFailure(CiFailure {
                message: "50% of it, and: <more>\nhere".to_owned(),
                trace: "a\n\nb".to_owned(),
                reproduce: "splitbrain run a.ron --seed 7".to_owned(),
                artifacts: None,
            }),
        };
        CiSuite {
            scenario: "a,b.ron".to_owned(),
            variant: String::new(),
            title: "a | b".to_owned(),
            seeds: "1 to 10".to_owned(),
            failing_seeds: None,
            cases: (0..failures).map(case).collect(),
            warnings: Vec::new(),
        }
    }

    #[test]
    fn a_failure_is_one_line_with_its_command() {
        let lines = annotations(&[suite(1)], &str::to_owned);
        assert_eq!(
            lines,
            "::error file=a%2Cb.ron,line=7,title=p/000000::50%25 of it, and: <more>%0Ahere%0A\
             splitbrain run a.ron --seed 7\n"
        );
    }

    #[test]
    fn user_text_cannot_inject_commands() {
        let text = "fine\n \u{1b}[1m::error::boom\nand ##[error]boom\n";
        let escaped = escape_stderr(text);
        assert_eq!(escaped, "fine\n|  ::error::boom\n| and ## [error]boom\n");
        assert!(!escaped.lines().any(is_command));
        let json = "{\"title\":\"##[error]boom\"}";
        let read = |text: &str| {
            serde_json::from_str::<serde_json::Value>(text).expect("the text is valid JSON")
        };
        assert!(!is_command(&escape_json(json)));
        assert_eq!(read(&escape_json(json)), read(json));
    }

    #[test]
    fn the_tenth_error_reports_the_total_count() {
        assert_eq!(annotations(&[suite(10)], &str::to_owned).lines().count(), 10);
        let lines = annotations(&[suite(6), suite(8)], &str::to_owned);
        assert_eq!(lines.lines().count(), 10);
        assert!(lines.ends_with("::and 5 more, see the summary\n"), "{lines}");
    }

    #[test]
    fn the_summary_has_the_trace_and_escapes_markup() {
        let page = summary(&[suite(1)], 0);
        assert!(page.contains("| a,b.ron | FAIL | 1 to 10 | "), "{page}");
        assert!(page.contains("&lt;more&gt;") && !page.contains("<more>"), "{page}");
        let trace = page.split("<pre>").nth(1).expect("the page has a trace");
        assert!(
            !trace
                .split("</pre>")
                .next()
                .expect("a split yields at least one part")
                .contains("\n\n"),
            "{page}"
        );
    }

    #[test]
    fn a_full_summary_counts_omitted_cases() {
        let mut big = suite(3);
        for case in &mut big.cases {
            let CiOutcome::CiFailure(failed) = &mut case.outcome else { continue };
            failed.trace = "x".repeat(400_000);
        }
        let big = [big];
        let page = summary(&big, 0);
        assert!(page.len() < 1_000_000 && page.contains("1 more omitted"));
        let second = summary(&big, page.len());
        assert!(
            page.len() + second.len() < 1_000_000,
            "both summaries together must fit GitHub's 1 MB limit per step"
        );
        assert!(second.contains("3 more omitted"), "{}", second.len());
    }
}
