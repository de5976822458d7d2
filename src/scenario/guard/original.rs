//! Writes a guard's section `original`, and puts it in the place of the minimal run.
//!
//! The edit removes text but no line break, so an error keeps the line that it has in the file.

use super::{FLAG, GuardSettings, ORIGINAL, SECTION};
use crate::{
    base::text::source::{PathError, SyntaxKind},
    scenario::{
        chaos, file_system,
        load::is_flag,
        prelude::*,
        search_bounds::{self, SearchBounds},
        write::line,
    },
};

/// The sections that the minimal run and the original have in common.
const SHARED: [&str; 9] = [
    "title",
    "protocol",
    file_system::SECTION,
    "ablate",
    "checks",
    "expect",
    "sweep",
    "version",
    SECTION,
];

/// The sections whose random choices the minimal run has replaced by a script.
const SCRIPTED: [&str; 8] = [
    "workload",
    "faults",
    "budget",
    "swarm",
    "weather",
    "clocks",
    chaos::SECTION,
    search_bounds::SECTION,
];

/// Returns whether a scenario's text is a guard that has the section.
pub(crate) fn has_original(text: &str) -> bool {
    let Ok(tree) = SyntaxTree::parse(text) else { return false };
    [SECTION, ORIGINAL].iter().all(|name| tree.root.field(text, name).is_some())
}

/// Returns whether a sweep's override also changes the minimal run.
pub(crate) fn applies_to_minimal_run(path: &str) -> bool {
    !SCRIPTED.contains(&section_of(path)) && !is_flag(path)
}

/// Returns the first name of an override's path.
pub(super) fn section_of(path: &str) -> &str {
    path.split(['.', '[']).next().unwrap_or(path)
}

/// Returns the section for the valid scenario in which a bug was found, as lines of a scenario.
/// `search` has the bounds with which `explore` found it.
pub(crate) fn original_section(text: &str, search: Option<&SearchBounds>) -> String {
    let tree = SyntaxTree::parse(text).expect("the scenario has been loaded");
    if let Some(earlier) = tree.root.field(text, ORIGINAL) {
        return format!("    {ORIGINAL}: {},\n", earlier.text(text));
    }
    let mut section = format!("    {ORIGINAL}: (\n");
    let is_own =
        |name| !SHARED.contains(&name) && (name != search_bounds::SECTION || search.is_none());
    for field in tree.root.fields().iter().filter(|field| is_own(field.name(text))) {
        let mut value = field.value.text(text).to_owned();
        if !has_string_of_several_lines(text, &field.value) {
            value = value.replace('\n', "\n    ");
        }
        section += &format!("        {}: {value},\n", field.name(text));
    }
    if let Some(search) = search {
        section += &format!("        {}: {},\n", search_bounds::SECTION, line(search));
    }
    section + "    ),\n"
}

fn has_string_of_several_lines(text: &str, node: &SyntaxNode) -> bool {
    match node.kind {
        SyntaxKind::Scalar => node.text(text).contains('\n'),
        _ => node.children().into_iter().any(|child| has_string_of_several_lines(text, child)),
    }
}

/// Returns the errors in the outline of the section. Those in its values show once it is used.
pub(super) fn errors(text: &str, root: &SyntaxNode) -> Vec<Diagnostic> {
    let Some(original) = root.field(text, ORIGINAL) else { return Vec::new() };
    let error =
        |span, message: String| Diagnostic::error(Code::BadSetting, span, message).label("here");
    if original.field(text, "run").is_none() {
        let message = format!("`{ORIGINAL}` lists the sections of a scenario, and needs `run`");
        let help = format!("write `{ORIGINAL}: (workload: …, faults: […], run: (for: \"1s\"))`");
        return vec![error(original.anchor(), message).help(help)];
    }
    let mut errors = Vec::new();
    for field in original.fields() {
        let name = field.name(text);
        if SHARED.contains(&name) || name == ORIGINAL {
            let message =
                format!("`{name}` cannot differ between the minimal run and `{ORIGINAL}`");
            errors.push(error(field.name, message).help(format!("move it out of `{ORIGINAL}`")));
        }
    }
    errors
}

/// Warns that no sweep uses the section, if the scenario is no guard. A counterexample of `explore`
/// keeps it for `shrink --guard`, which needs it only while the violation exists.
pub(crate) fn unused_original(text: &str, root: &SyntaxNode) -> Option<Diagnostic> {
    let original = root.field(text, ORIGINAL)?;
    let expectation = root.field(text, "expect").and_then(|expect| expect.name(text));
    let expects_violation = expectation.is_some_and(|name| name.starts_with("Violates"));
    if expects_violation || root.field(text, SECTION).is_some() {
        return None;
    }
    let message =
        format!("`{ORIGINAL}` has no effect without `{SECTION}`: a pass covers only one schedule");
    let help = format!(
        "to test a repair, also run `sweep` or `explore` on the scenario that had the bug, or add \
         `{SECTION}: (property: \"NAME\")`"
    );
    Some(
        Diagnostic::warning(Code::BadSetting, original.anchor(), message)
            .label("no effect")
            .help(help),
    )
}

/// Applies `--original`, which must be the first edit. Invalid sections are left for the loader to report.
pub(crate) fn use_original(edited: &mut EditedText) -> Result<(), PathError> {
    let text = edited.text.clone();
    let root = SyntaxTree::parse(&text).map_err(|error| PathError::Source(Box::new(error)))?.root;
    if root.field(&text, ORIGINAL).is_none() {
        let message =
            format!("{FLAG} needs a guard with the section `{ORIGINAL}`: remove the flag");
        let error = Diagnostic::error(Code::BadSetting, root.anchor(), message);
        return Err(PathError::Source(Box::new(error)));
    }
    if GuardSettings::parse(&text, &root).is_err() || !errors(&text, &root).is_empty() {
        return Ok(());
    }

    *edited = EditedText::new(without(&text, &spans_of_minimal_run(&text, &root)));
    restore_node_counts(edited, FLAG)
}

/// Raises the counts of nodes that shrinking has lowered, unless they have been edited since.
pub(super) fn restore_node_counts(edited: &mut EditedText, flag: &str) -> Result<(), PathError> {
    let text = edited.text.clone();
    let tree = SyntaxTree::parse(&text).map_err(|error| PathError::Source(Box::new(error)))?;
    let settings = GuardSettings::parse(&text, &tree.root).unwrap_or_default();
    for count in settings.iter().flat_map(|settings| &settings.nodes) {
        let path = format!("protocol.{}", count.setting);
        let value = tree.find(&text, &path).map(|node| node.text(&text));
        if value.is_ok_and(|value| value == count.minimal.to_string()) {
            edited.set(&path, &count.original.to_string(), flag)?;
        }
    }
    Ok(())
}

/// Returns the sections of the minimal run and the brackets around those of the original, in order.
fn spans_of_minimal_run(text: &str, root: &SyntaxNode) -> Vec<Span> {
    let fields = root.fields();
    let mut spans = Vec::new();
    for (index, field) in fields.iter().enumerate() {
        let start = field.name.start;
        let name = field.name(text);
        if let (ORIGINAL, [first, .., last] | [first @ last]) = (name, field.value.fields()) {
            spans.push(Span { start, end: first.name.start });
            spans.push(Span { start: last.value.span.end, end: field.value.span.end });
        } else if !SHARED.contains(&name) {
            spans.push(span_of_field(root, index));
        }
    }
    spans
}

/// Returns the span from the name of a section to that of the next one.
pub(super) fn span_of_field(root: &SyntaxNode, index: usize) -> Span {
    let fields = root.fields();
    let closing_bracket = root.span.end - 1;
    let end = fields.get(index + 1).map_or(closing_bracket, |next| next.name.start);
    Span { start: fields[index].name.start, end }
}

/// Removes the spans, except for their line breaks and the indentation of the text that follows.
pub(super) fn without(text: &str, spans: &[Span]) -> String {
    let mut result = String::new();
    let mut from = 0;
    for span in spans {
        let removed = span.of(text);
        result += &text[from..span.start];
        result.extend(removed.matches('\n'));
        result += &removed[removed.trim_end_matches(' ').len()..];
        from = span.end;
    }
    result + &text[from..]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn original_of(text: &str) -> String {
        let mut edited = EditedText::new(text);
        use_original(&mut edited).expect("the text has the section");
        assert_eq!(edited.text.lines().count(), text.lines().count());
        edited.text.split_whitespace().collect()
    }

    #[test]
    fn the_original_replaces_every_section_that_is_not_shared_wherever_it_stands() {
        let guard = r#"guard: (property: "p")"#;
        let last =
            format!("(ablate: [],\nrun: 1, script: 2,\n{guard}, original: (\nrun: 3, // a)\n))");
        assert_eq!(original_of(&last), r#"(ablate:[],guard:(property:"p"),run:3)"#);
        let first = format!("(original: (faults: 4, run: 3,),\n{guard},\nrun: 1)");
        assert_eq!(original_of(&first), r#"(faults:4,run:3,guard:(property:"p"),)"#);
    }

    #[test]
    fn a_count_of_nodes_is_restored_unless_it_has_been_edited() {
        let guard = r#"guard: (property: "p", nodes: [(setting: "n", minimal: 2, original: 5)])"#;
        let with = |n| original_of(&format!("(protocol: P(n: {n}), {guard}, original: (run: 3))"));
        assert!(with(2).starts_with("(protocol:P(n:5)"));
        assert!(with(7).starts_with("(protocol:P(n:7)"));
    }

    #[test]
    fn indenting_the_section_changes_no_string() {
        let section = original_section("(title: 1, workload: W(\"a\nb\"), faults: [\n1])", None);
        assert_eq!(
            section,
            "    original: (\n        workload: W(\"a\nb\"),\n        faults: [\n    1],\n    ),\n"
        );
    }
}
