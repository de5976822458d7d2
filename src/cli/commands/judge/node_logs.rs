//! Checks the node logs of an external system: `judge log.jsonl --check AtomicCommit`.
//!
//! ```text
//!   lines ──parse──▶ signals ──▶ a scenario checker ──▶ check results
//! ```
//!
//! Checkers receive the same signals as in a simulated run. A witness cites lines of the log.

use super::{
    output::{HistoryReport, Verdict as RowVerdict},
    sources::SourceMap,
};
use crate::{
    checkers::{
        CheckResult, Verdict,
        history::{
            HistoryKind,
            parse::facts::{self, FactLog, Input, TOO_EARLY},
        },
        logs::{
            history::{EventLog, LogFile},
            records::{ReadOptions, format_time},
        },
    },
    cli::prelude::*,
    engine::sim::runner::ProtocolFactory,
    report::json::SCHEMA,
    scenario::{findings::reword_citations, registry::Registry},
};
use serde_json::{Value as Json, json};

/// Applies `checks` to a node log or, if there are none, the log's own checks.
pub(super) fn check_log(
    registry: &Registry,
    checks: &[String],
    name: &str,
    files: &[LogFile<'_>],
    options: &ReadOptions,
) -> HistoryReport {
    let source_map = SourceMap::of(files);
    let locate = |line| source_map.locate(line, name);
    let texts: Vec<&str> = files.iter().map(|file| &*file.text).collect();
    let types: Vec<_> = registry.nameable_protocols().flat_map(ProtocolFactory::words).collect();
    let Input { log, skipped, unread_fact, mut warnings, origin } =
        match facts::read_files(&texts, options, &types) {
            Ok(input) => input,
            Err(errors) => return HistoryReport::parse_errors(&errors, locate),
        };
    warnings.iter_mut().for_each(|warning| *warning = format!("{name}: {warning}"));
    warnings.extend(skipped.notes(locate));
    let note =
        origin.map(|origin| format!("{name}: times are relative to {}", format_time(origin)));
    let checks = if checks.is_empty() { &log.checks } else { checks };
    let mut report = if checks.is_empty() {
        let message = format!("{name}: no check matches its facts; name one with --check");
        HistoryReport::usage_error(name, &message)
    } else {
        run_checks(registry, &log, &source_map, checks, name, options.clock_skew)
    };
    if let Some(line) = unread_fact {
        let decided =
            [RowVerdict::Holds, RowVerdict::Violated].map(|it| report.properties(it)).concat();
        let reason = format!("the skipped line {} may be an event: correct it", locate(line));
        report.withdraw(|it| decided.contains(it), &reason);
    }
    let skipped_lines = skipped.unrelated.count + skipped.invalid.count;
    report.with_warnings(&warnings).with_notes(note.as_slice()).with_input_json(skipped_lines)
}

/// Checks a client history of payment requests for idempotency.
pub(super) fn check_charges(
    registry: &Registry,
    name: &str,
    log: &EventLog,
    clock_skew: Option<Duration>,
) -> HistoryReport {
    match facts::charges_of(log) {
        Ok(facts) => {
            run_checks(registry, &facts, &SourceMap::default(), &facts.checks, name, clock_skew)
        }
        Err(errors) => HistoryReport::malformed(name, HistoryKind::Charges, log, &errors),
    }
}

fn run_checks(
    registry: &Registry,
    facts: &FactLog,
    source_map: &SourceMap,
    checks: &[String],
    name: &str,
    clock_skew: Option<Duration>,
) -> HistoryReport {
    let mut results = Vec::new();
    let mut warnings = Vec::from_iter(facts.restart_warning());
    let prolonged = facts.prolonged();
    for check in checks {
        let mut checker = match registry.check(check, &facts.catalog) {
            Ok(checker) => checker,
            Err(message) => {
                return HistoryReport::usage_error(name, &format!("--check {check}: {message}"));
            }
        };
        let checker = checker.as_mut();
        let mut current = facts.results(checker);
        let subjects = current.iter().map(|result| match &result.verdict {
            Verdict::Violated(witness) => checker.finding(result.property, witness).subjects,
            _ => Vec::new(),
        });
        let subjects: Vec<_> = subjects.collect();
        let later = prolonged.as_ref().map(|facts| facts.results(checker)).unwrap_or_default();
        for (now, later) in current.iter_mut().zip(later) {
            let is_early =
                now.verdict == Verdict::NotExercised && later.verdict != Verdict::NotExercised;
            if is_early && !now.note.starts_with(TOO_EARLY) {
                TOO_EARLY.clone_into(&mut now.note);
            }
        }
        for (result, subjects) in current.iter_mut().zip(subjects) {
            warnings.extend(facts.doubt_clocks(checker, result, clock_skew));
            if let Verdict::Violated(witness) = &mut result.verdict {
                reword_citations(&facts.catalog, witness, &facts.signals, &subjects);
            }
        }
        results.extend(current);
    }
    facts.restore_ids(&mut results);
    let warnings: Vec<String> = warnings.iter().map(|text| format!("{name}: {text}")).collect();
    let objects = results.iter().map(|result| result_json(name, result)).collect();
    let lines = results.iter().map(result_row).collect();
    let witnesses =
        results.iter().filter_map(|one| format_witness(facts, source_map, one)).collect();
    HistoryReport::from_check_results(name, exit_code(&results), lines, witnesses, objects)
        .with_warnings(&warnings)
}

/// Returns the exit code of the most severe verdict. Success requires at least one exercised
/// property.
fn exit_code(results: &[CheckResult]) -> Code {
    let any = |predicate: fn(&Verdict) -> bool| results.iter().any(|one| predicate(&one.verdict));
    if any(|verdict| matches!(verdict, Verdict::Violated(_))) {
        Code::NotAsExpected
    } else if any(|verdict| matches!(verdict, Verdict::Unknown(_)))
        || !any(|verdict| matches!(verdict, Verdict::Holds))
    {
        Code::Inconclusive
    } else {
        Code::AsExpected
    }
}

pub(super) fn result_row(result: &CheckResult) -> [String; 3] {
    let label = match &result.verdict {
        Verdict::Holds => "holds",
        Verdict::Violated(_) => "VIOLATED",
        Verdict::Unknown(_) => "unknown",
        Verdict::NotExercised => "not exercised",
    };
    [result.property.to_owned(), label.to_owned(), result.remark()]
}

/// Formats a violation's message and cited log lines. Also returns the number of citations.
fn format_witness(
    facts: &FactLog,
    source_map: &SourceMap,
    result: &CheckResult,
) -> Option<(usize, String)> {
    let Verdict::Violated(witness) = &result.verdict else { return None };
    let mut text = format!("{}: {}\n\n", result.property, witness.sentence);
    for citation in &witness.citations {
        let node = citation.node.map(|node| format!("{} ", facts.catalog.node(node)));
        let node_name = node.unwrap_or_default();
        let description = &citation.says;
        let event = citation.event.0;
        let location = match source_map.is_single_file() || facts.is_numbered() {
            true => format!("#{event}"),
            false => source_map.locate(facts.line_of(citation.event), ""),
        };
        text += &format!("  {}  {node_name}{description}  ({location})\n", citation.at);
    }
    Some((witness.citations.len(), text))
}

pub(super) fn result_json(name: &str, result: &CheckResult) -> Json {
    let witness = match &result.verdict {
        Verdict::Violated(witness) => json!({
            "sentence": witness.sentence,
            "events": witness.citations.iter().map(|cited| cited.event.0).collect::<Vec<_>>(),
        }),
        _ => Json::Null,
    };
    json!({
        "schema": SCHEMA,
        "type": "judgement",
        "history": name,
        "property": result.property,
        "verdict": result.verdict.word(),
        "exercised": result.exercised,
        "note": result.remark(),
        "witness": witness,
    })
}
