//! Prints the errors and warnings of scenario files.
//!
//! Errors follow `--format`. Warnings always go to stderr as text.

use super::loading::LoadedScenario;
use crate::{
    base::text::{
        diagnostic::{Colour, Diagnostic, Severity, Source, render},
        line_index::LineIndex,
    },
    cli::{Format, prelude::*},
    scenario::{load::LoadError, schema_files::EmbeddedFile},
};
use anstream::AutoStream;
use std::{collections::BTreeMap, path::Path};

/// More would bury the result, and placing each one reads the whole file.
const WARNINGS_PER_CODE_MAX: usize = 100;

impl Environment<'_> {
    /// Prints warnings about a scenario to stderr.
    pub(crate) fn print_warnings(&self, file: &LoadedScenario, warnings: &[Diagnostic]) {
        let name = file.path.display().to_string();
        self.print_diagnostics(&name, [&file.plan.text, &file.written], warnings);
    }

    /// Quotes the file as it is written, unless a diagnostic is about an edit.
    pub(super) fn print_diagnostics(
        &self,
        name: &str,
        [edited, written]: [&str; 2],
        all: &[Diagnostic],
    ) {
        let files = if all.is_empty() { Vec::new() } else { EmbeddedFile::all(edited) };
        let mut counts = BTreeMap::<&str, usize>::new();
        for diagnostic in all {
            let count = counts.entry(diagnostic.code.as_str()).or_default();
            *count += 1;
            if WARNINGS_PER_CODE_MAX < *count {
                continue;
            }
            let in_file =
                files.iter().find_map(|file| Some((file.adopt(edited, diagnostic)?, file)));
            let (diagnostic, name, text) = match (in_file, diagnostic.before_edits(edited, written))
            {
                (Some((moved, file)), _) => (moved, beside(name, &file.name), &*file.text),
                (None, Some(moved)) => (moved, name.to_owned(), written),
                (None, None) => (diagnostic.clone(), name.to_owned(), edited),
            };
            let rendered = render(&[diagnostic], &Source { name: &name, text }, stderr_colour());
            self.eprint(&format!("{rendered}\n"));
        }
        for (code, count) in counts.into_iter().filter(|(_, count)| WARNINGS_PER_CODE_MAX < *count)
        {
            self.eprint(&format!(
                "note: {name} has {count} warnings {code}; only the first {WARNINGS_PER_CODE_MAX} are shown\n\n"
            ));
        }
    }

    /// Prints diagnostics or, with `--format json`, collects them for a single document.
    pub(super) fn show_diagnostics(
        &self,
        name: &str,
        error: &LoadError,
        collected: &mut Vec<serde_json::Value>,
    ) {
        let lines = LineIndex::new(&error.text);
        for mistake in error.mistakes.iter().filter(|it| it.severity == Severity::Error) {
            let help: String = mistake.help.iter().map(|it| format!("\nhelp: {it}")).collect();
            let message = format!("{}: {}{help}", mistake.code.as_str(), mistake.message);
            self.ci.add_error(Some((name, lines.line(mistake.span.start))), &message);
        }
        let objects = error.mistakes.iter().map(|one| diagnostic_json(name, &lines, one));
        match self.format {
            Format::Human => {
                let source = Source { name, text: &error.text };
                let rendered = render(&error.mistakes, &source, stderr_colour());
                self.eprint(&format!("{rendered}\n"));
            }
            Format::Json => collected.extend(objects),
            Format::Jsonl => objects.for_each(|object| self.print(&format!("{object}\n"))),
        }
    }
}

pub(super) fn beside(scenario: &str, name: &str) -> String {
    Path::new(scenario).with_file_name(name).display().to_string()
}

fn stderr_colour() -> Colour {
    match AutoStream::choice(&std::io::stderr()) {
        anstream::ColorChoice::Never => Colour::Never,
        _ => Colour::Always,
    }
}

/// Converts a diagnostic to JSON.
fn diagnostic_json(name: &str, lines: &LineIndex, diagnostic: &Diagnostic) -> serde_json::Value {
    let (line, column) = lines.position(diagnostic.span.start);
    let severity = match diagnostic.severity {
        Severity::Error => "error",
        Severity::Warning => "warning",
    };
    serde_json::json!({
        "schema": "splitbrain.event/1",
        "type": "mistake",
        "file": name,
        "line": line,
        "column": column,
        "code": diagnostic.code.as_str(),
        "severity": severity,
        "message": diagnostic.message,
        "help": diagnostic.help,
    })
}
