//! The errors and warnings of a file, from the loader for its kind.
//!
//! ```text
//!   Scenario(…) ──▶ as `run` loads it      Rules({…}) ──▶ as `--rules` checks it
//!   Study(…)    ──▶ as `study` loads it    any other  ──▶ none
//! ```
//!
//! Limits: the warnings that need a run, such as a fault that never fires, come only from `check`.
//! A study, and a scenario with schema files, get only the fixes of misspelt names.

use super::{
    context::{RULES, is_scenario},
    outline::Outline,
};
use crate::{
    base::text::{
        diagnostic::{Code, Diagnostic, position},
        source::{EditedText, Span},
        suggestion::{Fix, Offer, Suggestion},
    },
    checkers::rules::check_file,
    scenario::{
        chaos::original_offset,
        load::load,
        missing_program,
        registry::Registry,
        schema_files::{EmbeddedFile, ReadFile, embed},
    },
    study::{
        file::{self, BaseScenario},
        grid::{self, CellErrors},
    },
};

/// A diagnostic, with the fixes that its help offers.
pub(crate) struct Finding {
    pub(crate) diagnostic: Diagnostic,
    /// Each label is a whole title, such as `write "7ms"`.
    pub(crate) fixes: Vec<Fix>,
}

/// The diagnostics of a text.
#[derive(Default)]
struct Loaded {
    diagnostics: Vec<Diagnostic>,
    /// Whether the loader has read the text without any edit, so that its positions are those of the file.
    is_as_written: bool,
}

/// Returns the findings of a text. The registry must have no launcher, or loading would start the
/// user's program.
pub(crate) fn findings(registry: &Registry, text: &str, read: &ReadFile<'_>) -> Vec<Finding> {
    let Loaded { diagnostics, is_as_written } = load_file(registry, text, read);
    let finding = |diagnostic: Diagnostic| {
        let mut fixes =
            Vec::from_iter(diagnostic.spelling_fix(text).map(|it| titled("write ", it, "")));
        for suggestion in diagnostic.suggestions().filter(|_| is_as_written) {
            if let Suggestion::Offer(Offer { lead, fixes: offered, tail, .. }) = suggestion {
                fixes.extend(offered.into_iter().map(|fix| titled(&lead, fix, &tail)));
            }
        }
        fixes.retain(|fix| !fix.edits.is_empty());
        Finding { diagnostic, fixes }
    };
    diagnostics.into_iter().map(finding).collect()
}

fn titled(lead: &str, fix: Fix, tail: &str) -> Fix {
    Fix { label: format!("{lead}{}{tail}", fix.label), ..fix }
}

fn load_file(registry: &Registry, text: &str, read: &ReadFile<'_>) -> Loaded {
    let outline = Outline::parse(text, text.len());
    let Some(root) = outline.root.children.iter().find(|root| root.inside.is_some()) else {
        return Loaded::default();
    };
    match root.name() {
        "Study" => Loaded { diagnostics: study(registry, text, read), is_as_written: false },
        RULES => {
            Loaded { diagnostics: check_file(text).err().unwrap_or_default(), is_as_written: true }
        }
        _ if is_scenario(root) => scenario_with_files(registry, text, read),
        _ => Loaded::default(),
    }
}

/// A diagnostic in a schema file is shown at the file's name.
fn scenario_with_files(registry: &Registry, text: &str, read: &ReadFile<'_>) -> Loaded {
    let mut whole = EditedText::new(text);
    let added = match embed(&mut whole, read) {
        Ok(Some(added)) => added,
        Ok(None) => return scenario(registry, text),
        Err(error) => return Loaded { diagnostics: vec![error], is_as_written: true },
    };
    let files = EmbeddedFile::all(&whole.text);
    let mut all = scenario(registry, &whole.text).diagnostics;
    for diagnostic in &mut all {
        if let Some((moved, file)) =
            files.iter().find_map(|file| Some((file.adopt(&whole.text, diagnostic)?, file)))
        {
            let (line, _) = position(&file.text, moved.span.start);
            diagnostic.redirect(file.listed_at, format!("{}:{line}: {}", file.name, moved.message));
        }
        let others = diagnostic.secondary.iter_mut().map(|label| &mut label.span);
        for span in others.chain([&mut diagnostic.span]) {
            let [start, end] =
                [span.start, span.end].map(|at| at.min(added.start) + at.saturating_sub(added.end));
            *span = Span { start, end };
        }
    }
    Loaded { diagnostics: all, is_as_written: false }
}

fn scenario(registry: &Registry, text: &str) -> Loaded {
    let (loaded, mut all) = match load(registry, "scenario", &EditedText::new(text)) {
        Ok(plan) => (plan.text, plan.warnings),
        Err(error) => (error.text, error.mistakes),
    };
    all.retain(|diagnostic| !missing_program::is_error(diagnostic));
    if loaded != text {
        for diagnostic in &mut all {
            let others = diagnostic.secondary.iter_mut().map(|label| &mut label.span);
            for span in others.chain([&mut diagnostic.span]) {
                let [start, end] =
                    [span.start, span.end].map(|at| original_offset(text, &loaded, at));
                *span = Span { start, end };
            }
        }
    }
    Loaded { diagnostics: all, is_as_written: loaded == text }
}

fn study(registry: &Registry, text: &str, read: &ReadFile<'_>) -> Vec<Diagnostic> {
    let study = match file::load(text) {
        Ok(study) => study,
        Err(errors) => return errors,
    };
    let (base, span) = match &study.base {
        BaseScenario::Inline(span) => (None, *span),
        BaseScenario::File { path, span } => match read(path) {
            Ok(base) => {
                let mut base = EditedText::new(base);
                let folder = path.rfind('/').map_or("", |end| &path[..=end]);
                _ = embed(&mut base, &|name| read(&format!("{folder}{name}")));
                (Some(base.text), *span)
            }
            Err(message) => return vec![Diagnostic::error(Code::Unreadable, *span, message)],
        },
    };
    let Err(CellErrors { scenario, mut mistakes }) =
        grid::cells(registry, &study, "scenario", base.as_deref())
    else {
        return Vec::new();
    };
    mistakes.retain(|diagnostic| !missing_program::is_error(diagnostic));
    let Some(loaded) = scenario else { return mistakes };
    for error in &mut mistakes {
        let (line, _) = position(&loaded, error.span.start);
        error.secondary.clear();
        if base.is_some() {
            error.redirect(span, format!("line {line} of the scenario: {}", error.message));
        } else {
            // The values of a cell add no line to the scenario, but they move its columns.
            error.span = same_text_in_line(text, line, error.span.of(&loaded)).unwrap_or(span);
        }
    }
    mistakes
}

/// Finds a part in a line, which is counted from 1.
fn same_text_in_line(text: &str, line: usize, part: &str) -> Option<Span> {
    let mut lines = text.split_inclusive('\n');
    let line_start: usize = lines.by_ref().take(line - 1).map(str::len).sum();
    let start = line_start + lines.next()?.find(part)?;
    Some(Span { start, end: start + part.len() })
}
