//! JUnit XML reports for CI systems.
//!
//! ```text
//!   <testsuites> ─ <testsuite name="FILE [variant]"> ─ <properties> title, seeds
//!                     ├ <system-err> a line per warning
//!                     └ <testcase name="property or fingerprint">
//!                          ├ <failure message="description"> trace, command, artifacts </failure>
//!                          ├ <error   message="why it is undecided"> the same text </error>
//!                          └ <skipped message="never exercised"/>
//! ```
//!
//! Reports contain no timestamps or host names, so identical sweeps produce identical bytes.
//! `quick-junit`, which nextest also uses, handles escaping. The format has no standard, so only
//! widely supported elements are used.

use super::{CiFailure, CiOutcome, CiSuite};
use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};

/// Renders the suites as JUnit XML.
pub(crate) fn report(suites: &[CiSuite]) -> String {
    let mut report = Report::new("splitbrain");
    report.add_test_suites(suites.iter().map(test_suite));
    let xml = report.to_string().expect("text can be written to memory");
    // `quick-junit` removes control characters, but XML forbids these two as well.
    xml.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

fn test_suite(source: &CiSuite) -> TestSuite {
    let mut suite = TestSuite::new(suite_name(source));
    suite.add_property(Property::new("title", source.title.as_str()));
    suite.add_property(Property::new("seeds", source.seeds.as_str()));
    for case in &source.cases {
        let mut test_case = TestCase::new(case.name.as_str(), status(&case.outcome));
        test_case.set_classname(class_name(source));
        if case.line > 0 {
            test_case.extra.insert("file".into(), source.scenario.as_str().into());
            test_case.extra.insert("line".into(), case.line.to_string().into());
        }
        suite.add_test_case(test_case);
    }
    if !source.warnings.is_empty() {
        let lines = source.warnings.iter().map(|warning| format!("warning: {warning}\n"));
        suite.set_system_err(lines.collect::<String>());
    }
    suite
}

/// Returns the JUnit class name, which viewers split at its last dot. GitLab deduplicates cases by
/// class and name, so a single run adds its seed to differ from a sweep.
fn class_name(suite: &CiSuite) -> String {
    let file = suite.scenario.strip_suffix(".ron").unwrap_or(&suite.scenario);
    let file = file.trim_start_matches(['.', '/']).replace('.', "_").replace('/', ".");
    let variant = match suite.variant.as_str() {
        "" => String::new(),
        variant => format!(" [{}]", variant.replace('.', "_")),
    };
    let is_single_seed = suite.seeds.parse::<u64>().is_ok();
    let seed = if is_single_seed { format!(" seed {}", suite.seeds) } else { String::new() };
    format!("{file}{variant}{seed}")
}

fn suite_name(suite: &CiSuite) -> String {
    match suite.variant.as_str() {
        "" => suite.scenario.clone(),
        variant => format!("{} [{variant}]", suite.scenario),
    }
}

fn status(outcome: &CiOutcome) -> TestCaseStatus {
    match outcome {
        CiOutcome::Passed => TestCaseStatus::success(),
        CiOutcome::Skipped(why) => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(why.as_str());
            status
        }
        CiOutcome::Undecided(why) => {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
            status.set_message(why.as_str()).set_type("undecided").set_description(why.as_str());
            status
        }
        CiOutcome::Error(why) => {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            status.set_message(why.as_str()).set_type("error").set_description(why.as_str());
            status
        }
        CiOutcome::CiFailure(failed) => {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            status.set_message(failed.message.as_str()).set_type("violated");
            status.set_description(description(failed));
            status
        }
    }
}

fn description(CiFailure { message, trace, reproduce, artifacts }: &CiFailure) -> String {
    let mut text = format!("{message}\n");
    if !reproduce.is_empty() {
        text += &format!("{reproduce}\n");
    }
    if let Some(folder) = artifacts {
        text += &format!("saved in {}\n", folder.display());
    }
    if !trace.is_empty() {
        text += &format!("\n{trace}");
    }
    text
}
