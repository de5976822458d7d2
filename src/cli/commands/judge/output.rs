//! The output of `judge`: one line per history and property, then the smallest witness.
//!
//! ```text
//!   etcd_000.log  linearizable  VIOLATED  170 calls on 1 object, …
//!   etcd_002.log  linearizable  holds     160 calls on 1 object, …
//!   2 histories: 1 holds, 1 violated            then the witness with the fewest calls
//! ```

mod anomalies;
mod ci;
mod reading;

pub(super) use reading::{Reading, Verdict};

use super::{Arguments, Code, Environment, Format, Level};
use crate::{
    base::text::{plural::plural, sanitize::sanitize_lines},
    checkers::{
        history::{
            HistoryVerdict, Model, Proof, PropertyResult,
            calls::{Action, Call, History, ObservedList},
            node_log_hint,
        },
        logs::LineError,
    },
    cli::support::file_io,
    report::{intervals, json::SCHEMA},
};
use serde_json::{Value as Json, json};
use std::fmt::Write;

/// The formatted results of checking one history.
pub(super) struct HistoryReport {
    name: String,
    /// Rows of property, verdict and note.
    rows: Vec<[String; 3]>,
    /// Each counterexample's number of client calls and its formatted text.
    witnesses: Vec<(usize, String)>,
    objects: Vec<Json>,
    /// The lines that say how application logs were read.
    sources: String,
    /// Errors and notes for stderr.
    diagnostics: String,
    /// The warnings among the diagnostics, and the notes on how a history was read.
    warnings: Vec<String>,
    svg: Option<String>,
    code: Code,
}

impl HistoryReport {
    /// Reports an error that is not tied to a line of the input.
    pub(super) fn usage_error(name: &str, message: &str) -> Self {
        Self {
            name: name.to_owned(),
            rows: Vec::new(),
            witnesses: Vec::new(),
            objects: Vec::new(),
            diagnostics: format!("error: {message}\n"),
            warnings: Vec::new(),
            sources: String::new(),
            svg: None,
            code: Code::Usage,
        }
    }

    /// Reports the malformed lines of a file.
    pub(super) fn line_errors(name: &str, errors: &[LineError]) -> Self {
        let object = |error: &LineError| {
            json!({
                "schema": SCHEMA,
                "type": "mistake",
                "file": name,
                "line": error.line,
                "severity": "error",
                "message": error.message,
            })
        };
        let mut diagnostics = String::new();
        for error in errors.iter().take(ERRORS_MAX) {
            _ = writeln!(diagnostics, "error: {name}:{}: {}", error.line, error.message);
        }
        if let Some(more) = errors.len().checked_sub(ERRORS_MAX).filter(|more| *more > 0) {
            _ = writeln!(diagnostics, "and {more} more");
        }
        let objects = errors.iter().map(object).collect();
        Self { objects, diagnostics, ..Self::usage_error(name, "") }
    }

    pub(super) fn with_sources(self, sources: String) -> Self {
        Self { sources, ..self }
    }

    /// Adds warnings for stderr.
    pub(super) fn with_warnings(mut self, warnings: &[String]) -> Self {
        self.diagnostics.extend(warnings.iter().map(|warning| format!("warning: {warning}\n")));
        self.warnings.extend_from_slice(warnings);
        self
    }

    /// Adds the warnings so far and the number of skipped lines to the JSON of each verdict.
    pub(super) fn with_input_json(mut self, skipped_lines: u64) -> Self {
        for object in &mut self.objects {
            (object["skipped_lines"], object["warnings"]) =
                (json!(skipped_lines), json!(self.warnings));
        }
        self
    }

    /// Adds notes for stderr.
    pub(super) fn with_notes(mut self, notes: &[String]) -> Self {
        self.diagnostics.extend(notes.iter().map(|note| format!("note: {note}\n")));
        self
    }

    /// Reports the parse errors of a node log.
    pub(super) fn parse_errors(errors: &[LineError], locate: impl Fn(usize) -> String) -> Self {
        let lines = errors.iter().take(ERRORS_MAX);
        let lines =
            lines.map(|error| format!("error: {}: {}\n", locate(error.line), error.message));
        Self { diagnostics: lines.collect(), ..Self::usage_error("", "") }
    }

    /// Reports that a client history is skipped in favour of its sibling node log.
    pub(super) fn skipped(name: &str, why: &str) -> Self {
        let why = why.split([':', ';']).next().unwrap_or(why);
        let diagnostics =
            format!("note: {name}: {why}. It is checked as a log of node facts instead\n");
        Self { diagnostics, code: Code::AsExpected, ..Self::usage_error(name, "") }
    }

    /// Builds a report from the formatted results of scenario checkers.
    pub(super) fn from_check_results(
        name: &str,
        code: Code,
        lines: Vec<[String; 3]>,
        witnesses: Vec<(usize, String)>,
        objects: Vec<Json>,
    ) -> Self {
        let diagnostics = String::new();
        Self { rows: lines, witnesses, objects, diagnostics, code, ..Self::usage_error(name, "") }
    }

    /// Builds a report from the check results of a non-transactional history.
    pub(super) fn from_findings(
        name: &str,
        arguments: &Arguments,
        model: Model,
        level: Level,
        history: &History,
        findings: &[PropertyResult],
    ) -> Self {
        let line = |finding: &PropertyResult| {
            let (label, note) = match &finding.ruling {
                HistoryVerdict::Holds => (Verdict::Holds.label(), &finding.note),
                HistoryVerdict::Violated(_) => (Verdict::Violated.label(), &finding.note),
                HistoryVerdict::Unknown(why) => (Verdict::Unknown.label(), why),
                HistoryVerdict::NotExercised => ("not exercised", &finding.note),
            };
            [finding.property.to_owned(), label.to_owned(), note.clone()]
        };
        let witnesses = findings.iter().filter_map(|finding| match &finding.ruling {
            HistoryVerdict::Violated(proof) => {
                let proof = &simplify_witness(history, proof);
                let size = proof.calls.len() + proof.context.len();
                Some((size, witness_text(history, finding.property, proof)))
            }
            _ => None,
        });
        let violated = first_witness(findings);
        let title = violated.map_or_else(
            || format!("{name}: nothing is violated"),
            |(property, _)| format!("{name}: {property} is violated"),
        );
        let proof = violated.map(|(_, proof)| simplify_witness(history, proof));
        let proof = proof.as_ref();
        let picture = match (&arguments.svg, arguments.whole) {
            (None, _) => None,
            (Some(_), false) => proof.map(|proof| intervals::svg(history, proof, &title)),
            (Some(_), true) => Some(intervals::whole_svg(history, proof, &title)),
        };
        let object = |finding| finding_json(name, model, level, history, finding);
        let is_unexercised =
            findings.iter().all(|finding| finding.ruling == HistoryVerdict::NotExercised);
        let diagnostics = if history.calls.is_empty() {
            format!("note: {name} has no call that may have taken effect\n")
        } else if is_unexercised {
            let check = if model == Model::KvAppend { "Publication" } else { "ReplicasKeep" };
            format!(
                "note: no response in this history could have violated the property. {}\n",
                node_log_hint(check)
            )
        } else {
            String::new()
        };
        Self {
            name: name.to_owned(),
            rows: findings.iter().map(line).collect(),
            witnesses: witnesses.collect(),
            objects: findings.iter().map(object).collect(),
            diagnostics,
            warnings: Vec::new(),
            sources: String::new(),
            svg: picture,
            code: exit_code(findings),
        }
    }
}

/// The maximum number of parse errors printed per history.
const ERRORS_MAX: usize = 20;

/// Prints all reports and returns the most severe exit code.
pub(super) fn print_reports(
    environment: &Environment<'_>,
    arguments: &Arguments,
    checked: &[&HistoryReport],
) -> Code {
    let code =
        checked.iter().fold(Code::AsExpected, |code, checked| code.most_severe(checked.code));
    if environment.format == Format::Human {
        environment.print(&sanitize_lines(&format_text(arguments, checked, select_svg(checked))));
    } else {
        let objects = checked.iter().flat_map(|checked| checked.objects.iter().cloned());
        print_objects(environment, objects.collect());
    }
    checked.iter().for_each(|checked| environment.eprint(&sanitize_lines(&checked.diagnostics)));
    checked.iter().for_each(|checked| checked.add_to(&environment.ci));
    let Some(file) = &arguments.svg else { return code };
    let Some(picture) = select_svg(checked) else {
        if code != Code::Usage && !checked.is_empty() {
            environment.eprint("note: nothing is violated, so no picture is written\n");
        }
        return code;
    };
    match file_io::write(file, picture) {
        Ok(()) => code,
        Err(error) => code.or_secondary(environment.usage_error(&error)),
    }
}

/// Returns the report whose witness has the fewest calls.
fn smallest_witness<'t>(
    checked: impl Iterator<Item = &'t HistoryReport>,
) -> Option<&'t HistoryReport> {
    let size = |checked: &&HistoryReport| checked.witnesses.iter().map(|(size, _)| *size).min();
    checked.filter(|checked| !checked.witnesses.is_empty()).min_by_key(size)
}

fn select_svg<'t>(reports: &[&'t HistoryReport]) -> Option<&'t str> {
    smallest_witness(reports.iter().copied()).or(reports.first().copied())?.svg.as_deref()
}

fn format_text(arguments: &Arguments, checked: &[&HistoryReport], picture: Option<&str>) -> String {
    let mut page = String::new();
    let is_skipped =
        |checked: &&HistoryReport| checked.rows.is_empty() && checked.code == Code::AsExpected;
    let checked: Vec<&HistoryReport> =
        checked.iter().copied().filter(|checked| !is_skipped(checked)).collect();
    let is_single = checked.len() == 1;
    let name = if is_single {
        0
    } else {
        checked.iter().map(|checked| checked.name.len()).max().unwrap_or(0)
    };
    let properties = checked.iter().flat_map(|checked| &checked.rows);
    let property = properties.map(|[property, ..]| property.len()).max().unwrap_or(0);
    for one in &checked {
        for [property_name, label, note] in &one.rows {
            let prefix = if is_single { String::new() } else { format!("{:name$}  ", one.name) };
            _ = writeln!(page, "{prefix}{property_name:property$}  {label:13}  {note}");
        }
    }
    page += &reading::order_line(&checked);
    page.extend(checked.iter().map(|checked| checked.sources.as_str()));
    if checked.len() > 1 {
        _ = writeln!(page, "\n{}", summary(&checked));
    }
    if let Some(one) = smallest_witness(checked.iter().copied()) {
        for (_, proof) in &one.witnesses {
            let prefix = if is_single { String::new() } else { format!("{}\n", one.name) };
            _ = write!(page, "\n{prefix}{proof}");
        }
    }
    if let (Some(file), Some(_)) = (&arguments.svg, picture) {
        _ = writeln!(page, "\npicture  {}", file.display());
    }
    page
}

/// Formats the number of histories per verdict, and introduces the witness that follows.
fn summary(checked: &[&HistoryReport]) -> String {
    let count = |code| checked.iter().filter(|checked| checked.code == code).count();
    let counts = [
        (count(Code::AsExpected), "passed"),
        (count(Code::NotAsExpected), "violated"),
        (count(Code::Inconclusive), "undecided"),
        (count(Code::Usage), "not judged"),
    ];
    let some = counts.iter().filter(|(count, _)| *count > 0);
    let words: Vec<String> = some.map(|(count, word)| format!("{count} {word}")).collect();
    let mut summary = format!("{}: {}", plural(checked.len(), "history"), words.join(", "));
    if checked.iter().filter(|checked| !checked.witnesses.is_empty()).count() > 1 {
        summary += "; a minimal set of calls that shows it:";
    }
    summary
}

fn first_witness(findings: &[PropertyResult]) -> Option<(&'static str, &Proof)> {
    findings.iter().find_map(|finding| match &finding.ruling {
        HistoryVerdict::Violated(proof) => Some((finding.property, proof)),
        _ => None,
    })
}

/// Returns the exit code of the most severe verdict. Success requires at least one exercised
/// property.
fn exit_code(findings: &[PropertyResult]) -> Code {
    let any = |predicate: fn(&HistoryVerdict) -> bool| {
        findings.iter().any(|finding| predicate(&finding.ruling))
    };
    if any(|ruling| matches!(ruling, HistoryVerdict::Violated(_))) {
        Code::NotAsExpected
    } else if any(|ruling| matches!(ruling, HistoryVerdict::Unknown(_)))
        || !any(|ruling| matches!(ruling, HistoryVerdict::Holds))
    {
        Code::Inconclusive
    } else {
        Code::AsExpected
    }
}

fn print_objects(environment: &Environment<'_>, objects: Vec<Json>) {
    if environment.format == Format::Json {
        environment.print(&format!("{}\n", Json::from(objects)));
    } else {
        for object in objects {
            environment.print(&format!("{object}\n"));
        }
    }
}

/// Simplifies a witness for display by dropping set insertions that are irrelevant to its calls.
fn simplify_witness(history: &History, proof: &Proof) -> Proof {
    let is_relevant = |call: &Call| {
        let Action::Add(value) = call.action else { return true };
        proof.calls.iter().any(|other| match other.action {
            Action::ReadSet(ObservedList::One(list)) => !history.elements_of(list).contains(&value),
            Action::Add(own) | Action::Remove(own) | Action::Contains(own, _) => own == value,
            _ => false,
        })
    };
    let context = proof.context.iter().filter(|call| is_relevant(call)).copied().collect();
    Proof { context, ..proof.clone() }
}

/// The number of leading and trailing characters retained when a long token is elided.
const RETAINED_CHARS: (usize, usize) = (90, 20);

/// Elides the middle of long tokens, such as lists and large values.
fn elide_long_tokens(text: &str) -> String {
    let shortened = text.split_inclusive(char::is_whitespace).map(|word| {
        let letters = word.char_indices();
        let count = letters.clone().count();
        if count <= RETAINED_CHARS.0 + RETAINED_CHARS.1 + 10 {
            return word.to_owned();
        }
        let at = |index: usize| letters.clone().nth(index).map_or(word.len(), |(at, _)| at);
        format!("{}…{}", &word[..at(RETAINED_CHARS.0)], &word[at(count - RETAINED_CHARS.1)..])
    });
    shortened.collect()
}

fn witness_text(history: &History, property: &str, proof: &Proof) -> String {
    let mut text = format!("{property}: {}\n\n", elide_long_tokens(&proof.sentence));
    for line in intervals::text(history, proof).lines() {
        _ = writeln!(text, "  {line}");
    }
    if !proof.context.is_empty() {
        let note = "an arrow marks a call with an unknown outcome: the violation remains whether and \
             whenever it took effect";
        _ = writeln!(text, "  {note}");
    }
    if !proof.legal.is_empty() {
        _ = writeln!(text, "legal instead: {}", elide_long_tokens(&proof.legal.join(", ")));
    }
    text
}

fn finding_json(
    name: &str,
    model: Model,
    level: Level,
    history: &History,
    finding: &PropertyResult,
) -> Json {
    let (verdict, witness, note) = match &finding.ruling {
        HistoryVerdict::Holds => ("holds", Json::Null, &finding.note),
        HistoryVerdict::NotExercised => ("not_exercised", Json::Null, &finding.note),
        HistoryVerdict::Unknown(why) => ("unknown", Json::Null, why),
        HistoryVerdict::Violated(proof) => {
            let calls = |calls: &[Call]| {
                calls.iter().map(|call| call_json(history, call)).collect::<Vec<_>>()
            };
            let witness = json!({
                "sentence": proof.sentence,
                "calls": calls(&proof.calls),
                "context": calls(&proof.context),
                "legal": proof.legal,
            });
            ("violated", witness, &finding.note)
        }
    };
    json!({
        "schema": SCHEMA,
        "type": "judgement",
        "history": name,
        "model": model.name(),
        "level": level.name(),
        "property": finding.property,
        "verdict": verdict,
        "exercised": finding.exercised,
        "note": note,
        "witness": witness,
    })
}

fn call_json(history: &History, call: &Call) -> Json {
    json!({
        "process": call.process,
        "key": history.names.text(call.key),
        "call": history.format_action(call.action),
        "invoked": call.invoked.event,
        "invoked_ns": call.invoked.at.as_nanos(),
        "ended": call.ended.map(|ended| ended.event),
        "ended_ns": call.ended.map(|ended| ended.at.as_nanos()),
    })
}
