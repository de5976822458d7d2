//! Text that splitbrain printed is never parsed again, so rewording a message breaks nothing.
//!
//! ```text
//!   entry.text · witness.sentence · citation.says · result.note ──▶ shown, wrapped, compared
//!   diagnostic.message · diagnostic.help                        ──▶ the same
//!   run.details · run.finding(property) · its suggestions       ──▶ everything else
//! ```
//!
//! Limits: a file that names none of the types of a run's texts is checked only for calls directly on
//! such a field, because it may parse what a user wrote.

use crate::{
    enforce,
    source::{Source, line_of, word_offsets},
    tree::src,
};

/// A file that contains one of these words has access to formatted text.
const FORMATTED_TEXT_TYPES: [&str; 6] =
    ["TraceEntry", "TraceKind", "Witness", "Citation", ".says", ".sentence"];

/// The methods that take a text apart.
const PARSING: [&str; 8] = [
    ".parse()",
    ".parse::<",
    ".split(",
    ".rsplit(",
    ".split_once(",
    ".rsplit_once(",
    ".strip_prefix(",
    ".strip_suffix(",
];

const TEXT_FIELDS: [&str; 7] =
    ["entry.text", ".says", ".sentence", ".note", ".message", "help", "advice"];
/// The methods that are forbidden directly on one of these fields.
const SEARCHING: [&str; 5] = [".contains(", ".starts_with(", ".ends_with(", ".find(", ".rfind("];

/// Splitting at line breaks, or at the dots in names and paths, does not depend on wording.
const STRUCTURAL: [&str; 2] = ["'.')", r"'\n')"];

/// The functions that may parse, each with its reason. An empty name stands for the whole file.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    (
        "report/causality/system/versions",
        "effect_version",
        "takes an event's name apart at its dot",
    ),
    ("checkers/rules/commits", "add_keyed_row", "takes an event's name apart at its dot"),
    ("checkers/rules/parse", "reference", "reads a user's rule"),
    ("checkers/rules/query", "mentions", "reads a user's SQL"),
    ("checkers/support/wording", "find_times", "rounds the times of a sentence for display"),
    ("cli/commands/judge/node_logs", "run_checks", "avoids writing one note twice"),
    ("cli/commands/judge/output", "skipped", "shortens a reason for display"),
    ("cli/commands/replay/session", "run_loop", "reads a user's commands"),
    ("cli/support/divergence", "loss_first", "reorders a line before it is clipped"),
    ("teaching/course/answers", "check_seed", "reads a student's answer"),
    ("teaching/course/claims", "parse_value", "reads an exercise's file"),
    ("teaching/manual/search", "", "searches prose for a user's words"),
    ("teaching/manual/search/entries", "file_entry", "reads a scenario's comment"),
    ("teaching/playground/edit", "", "edits a scenario's text"),
    ("teaching/playground/run", "summary", "reads a scenario's comment"),
    ("report/charts/frame", "", "quotes CSV"),
    ("report/panic", "first_panic", "a panic has only its message"),
    ("report/panic", "with_short_location", "a panic has only its message"),
    ("report/panic", "without_traceback", "a panic has only its message"),
    ("report/screen", "explanation", "a user's checker has only its note"),
    ("scenario/custom_history", "expand_citations", "its released signature has no finding"),
    ("scenario/run", "is_program_failure", "a panic has only its message"),
    ("scenario/slicing/goal", "named_requests", "a user's invariant has only its message"),
    ("search/export", "without_numbers", "an exported path has only the text of a message"),
    ("search/fingerprint/shape", "", "fingerprints are released, and a user's checker has no kind"),
    ("search/race/attempt", "kind_of_exception", "a program's exception has only its message"),
    ("search/shrink/retarget", "tokens", "ranks similar messages, and every guess is run"),
    ("search/verdict", "is_located_in", "a panic has only its message"),
    ("search/verdict", "panicked_invariant", "a panic has only its message"),
    ("search/verdict", "too_seldom", "a released verdict has only its reasons"),
    ("sql/problem", "naming_the_server", "chooses the punctuation between two helps"),
    ("sql/server/dump", "missing_role", "PostgreSQL names the role only in its message"),
    ("sql/server/statement", "ask", "PostgreSQL tells these errors apart only by their messages"),
];

#[test]
fn production_code_does_not_parse_its_own_formatted_output() {
    let rule = "read `run.details`, `run.finding(…)` or a suggestion instead of the text";
    enforce(rule, &src(), |source, broken| broken.extend(parsing_sites(source)));
}

#[test]
fn the_parsing_lint_flags_parsing_but_not_comparison() {
    let lines = |body: &str| {
        let text = format!("fn read(entry: &TraceEntry) {{\n{body}\n}}\n");
        parsing_sites(&Source::new("src/report/new.rs".to_owned(), text)).len()
    };
    assert_eq!(lines("let op = entry.text.strip_prefix('o')?.parse();"), 2);
    assert_eq!(lines("let is_replay = cited\n.says\n.contains(REPLAYED);"), 1);
    assert_eq!(lines("let is_missing = error.message.contains(name);"), 1);
    assert_eq!(lines("let is_repeat = entry.text == last.text;"), 0);
    assert_eq!(lines("let verb = event.name.rsplit('.').next();"), 0);
}

/// Finds the calls in a file that parse splitbrain's own human-readable output. Returns the line
/// number and a description of each.
fn parsing_sites(source: &Source) -> Vec<(usize, String)> {
    let has_formatted_text =
        FORMATTED_TEXT_TYPES.iter().any(|word| !word_offsets(&source.production, word).is_empty());
    let mut found = Vec::new();
    for function in source.functions() {
        let is_own = |(file, name, _): &(&str, &str, &str)| {
            source.path == format!("src/{file}.rs") && ["", function.name].contains(name)
        };
        // The recheck of a witness verifies that its sentence has the recomputed values.
        let is_recheck = source.layer() == "checkers" && function.name == "recheck";
        if is_recheck || EXCEPTIONS.iter().any(is_own) {
            continue;
        }
        for method in PARSING.iter().chain(&SEARCHING) {
            for offset in word_offsets(function.text, method) {
                let receiver = function.text[..offset].trim_end();
                let is_parsing = has_formatted_text && PARSING.contains(method)
                    || TEXT_FIELDS.iter().any(|pattern| receiver.ends_with(pattern));
                let line = function.line - 1 + line_of(function.text, offset);
                // The code has its literals blanked.
                let written = source.text.lines().nth(line - 1).unwrap_or_default();
                let is_structural =
                    |pattern: &&str| written.contains(&format!("{method}{pattern}"));
                if is_parsing && !STRUCTURAL.iter().any(is_structural) {
                    found.push((line, format!("{} calls {method}", function.name)));
                }
            }
        }
    }
    found
}
