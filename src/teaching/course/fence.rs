//! The allowlist (`fence`) of the setting paths that a student may change.
//!
//! ```text
//!   start    faults: [(id: "window", when: At("1s"), do: Crash(node: Node("c"), down: "5s"))]
//!   student  faults: [(id: "window", when: At("2s"), do: Crash(node: Node("c"), down: "0s"))]
//!   fence    faults.window.when            forbidden edit: faults.window.do.down
//! ```
//!
//! Files are compared as syntax trees, so whitespace, comments, trailing commas and the order of
//! fields and map entries are ignored. Without the fence, deleting the fault would solve any
//! exercise. A denylist would leave new scenario fields editable by accident.
//!
//! Limits: numbers are compared as text, so `1_000` differs from `1000`.

use super::model::Part;
use crate::base::{
    quantity::{Offset, Probability, Rate},
    text::decode::decode,
    text::source::{Span, SyntaxKind, SyntaxNode, SyntaxTree},
    time::Duration,
};
use std::str::FromStr;

/// A change outside the paths that a student may edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForbiddenEdit {
    /// The path of the changed value.
    pub path: String,
    /// The location in the student's file. For a deleted value, the location of its parent.
    pub span: Span,
    /// The original text; empty if the value was added.
    pub was: String,
}

/// Returns the changes outside the editable paths in `fence`, in the order of the starter file.
pub fn forbidden_edits(
    (start, starter_text): (&SyntaxTree, &str),
    (tree, text): (&SyntaxTree, &str),
    fence: &[String],
) -> Vec<ForbiddenEdit> {
    let mut diff = TreeDiff { starter_text, text, fence, edits: Vec::new() };
    diff.compare(&start.root, &tree.root, "");
    diff.edits
}

/// Returns the `Emit` actions that imitate an event of the simulator: a client's request or response,
/// or a component's event such as `fraud.check`. An editable handler could deceive a rule with one.
pub(super) fn forged_events<'n>(node: &'n SyntaxNode, text: &str) -> Vec<&'n SyntaxNode> {
    let is_reserved = |name: String| matches!(&*name, "request" | "response") || name.contains('.');
    match (node.name(text), node.items()) {
        (Some("Emit"), [name]) if decode(text, name.span).is_ok_and(is_reserved) => vec![node],
        _ => node.children().into_iter().flat_map(|child| forged_events(child, text)).collect(),
    }
}

/// Returns the steps that an answer adds to `ablate`, if the solution restores every step. The
/// exercise's faults test only the steps that its starter file and wrong answers omit, so an answer
/// without another one could pass although it is unsafe.
pub(super) fn untested_omissions<'n>(
    part: Part<'_>,
    (starter_tree, starter): (&SyntaxTree, &str),
    (tree, text): (&'n SyntaxTree, &str),
) -> Vec<&'n SyntaxNode> {
    if !part.solution().iter().any(|(path, value)| path == "ablate" && value == "[]") {
        return Vec::new();
    }
    let given = starter_tree.root.field(starter, "ablate").map_or("", |list| list.text(starter));
    let is_tested = |step: &str| {
        let mut edits = part.wrong().iter().flat_map(|wrong| &wrong.set);
        given.contains(step) || edits.any(|(_, value)| value.contains(step))
    };
    let omitted = tree.root.field(text, "ablate").map_or(&[][..], SyntaxNode::items);
    omitted.iter().filter(|step| !is_tested(step.text(text))).collect()
}

type MapEntry = (SyntaxNode, SyntaxNode);

fn key_name<'t>(key: &SyntaxNode, text: &'t str) -> &'t str {
    key.string(text).unwrap_or(key.text(text))
}

struct TreeDiff<'a> {
    starter_text: &'a str,
    text: &'a str,
    fence: &'a [String],
    edits: Vec<ForbiddenEdit>,
}

impl TreeDiff<'_> {
    /// Returns whether the subtree at `path` may be edited.
    fn is_editable(&self, path: &str) -> bool {
        self.fence.iter().any(|open| open == path)
    }

    fn compare(&mut self, original: &SyntaxNode, submitted: &SyntaxNode, path: &str) {
        if self.is_editable(path) {
            return;
        }
        if original.name(self.starter_text) != submitted.name(self.text) {
            return self.report(path, submitted.span, original.text(self.starter_text));
        }
        match (&original.kind, &submitted.kind) {
            // `Quorum` and `Quorum()` are equivalent, and both may gain a field.
            (
                SyntaxKind::Fields(_) | SyntaxKind::Unit,
                SyntaxKind::Fields(_) | SyntaxKind::Unit,
            ) => {
                self.compare_fields(original, submitted, path);
            }
            (SyntaxKind::List(original_items), SyntaxKind::List(submitted_items))
            | (SyntaxKind::Tuple(original_items), SyntaxKind::Tuple(submitted_items)) => {
                self.compare_items(original_items, original, submitted_items, submitted, path);
            }
            (SyntaxKind::Map(original_entries), SyntaxKind::Map(submitted_entries)) => {
                self.compare_entries(original_entries, submitted_entries, submitted, path);
            }
            // An editor may change the line endings within a multi-line string.
            _ if original.text(self.starter_text).lines().eq(submitted.text(self.text).lines()) => {
            }
            _ if is_same_quantity(
                original.string(self.starter_text),
                submitted.string(self.text),
            ) => {}
            _ => self.report(path, submitted.span, original.text(self.starter_text)),
        }
    }

    fn compare_fields(&mut self, original: &SyntaxNode, submitted: &SyntaxNode, path: &str) {
        for field in original.fields() {
            let name = field.name(self.starter_text);
            let path = join_path(path, name);
            match submitted.field(self.text, name) {
                Some(value) => self.compare(&field.value, value, &path),
                None if self.is_editable(&path) => {}
                None => self.report(&path, submitted.anchor(), field.value.text(self.starter_text)),
            }
        }
        for field in submitted.fields() {
            let name = field.name(self.text);
            let path = join_path(path, name);
            if original.field(self.starter_text, name).is_none() && !self.is_editable(&path) {
                self.report(&path, field.name, "");
            }
        }
    }

    /// Compares the entries of two maps by key.
    fn compare_entries(
        &mut self,
        original_entries: &[MapEntry],
        submitted_entries: &[MapEntry],
        submitted: &SyntaxNode,
        path: &str,
    ) {
        let starter_text = self.starter_text;
        let text = self.text;
        for (key, value) in original_entries {
            let name = key_name(key, starter_text);
            let path = join_path(path, name);
            match submitted_entries.iter().find(|(key, _)| key_name(key, text) == name) {
                Some((_, submitted_value)) => self.compare(value, submitted_value, &path),
                None if self.is_editable(&path) => {}
                None => self.report(&path, submitted.anchor(), value.text(starter_text)),
            }
        }
        for (index, (key, _)) in submitted_entries.iter().enumerate() {
            let name = key_name(key, text);
            let has_key = |entries: &[MapEntry], text| {
                entries.iter().any(|(key, _)| key_name(key, text) == name)
            };
            let path = join_path(path, name);
            // A key with a separator could spell the path of an editable value elsewhere.
            let may_add = self.is_editable(&path) && !name.contains(['.', '[']);
            let is_repeated = has_key(&submitted_entries[..index], text);
            if is_repeated || !(may_add || has_key(original_entries, starter_text)) {
                self.report(&path, key.span, "");
            }
        }
    }

    /// Compares list items pairwise. An item's path uses its `id`, else its name, else its index.
    fn compare_items(
        &mut self,
        original_items: &[SyntaxNode],
        original: &SyntaxNode,
        submitted_items: &[SyntaxNode],
        submitted: &SyntaxNode,
        path: &str,
    ) {
        if original_items.len() != submitted_items.len() {
            return self.report(path, submitted.anchor(), original.text(self.starter_text));
        }
        for (index, (one, other)) in original_items.iter().zip(submitted_items).enumerate() {
            let id = one.field(self.starter_text, "id").and_then(|id| id.string(self.starter_text));
            let name = id.or(one.name(self.starter_text)).unwrap_or_default();
            let path = match name {
                "" => format!("{path}[{index}]"),
                name => join_path(path, name),
            };
            self.compare(one, other, &path);
        }
    }

    fn report(&mut self, path: &str, span: Span, original: &str) {
        let path = if path.is_empty() { "the whole file" } else { path };
        self.edits.push(ForbiddenEdit { path: path.to_owned(), span, was: original.to_owned() });
    }
}

/// Returns whether two strings denote the same quantity, such as `1 s`, `1s` and `1000ms`.
fn is_same_quantity(one: Option<&str>, other: Option<&str>) -> bool {
    fn parses_equal<T: FromStr + PartialEq>(one: &str, other: &str) -> bool {
        one.parse::<T>().is_ok_and(|one| other.parse().is_ok_and(|other: T| one == other))
    }
    let (Some(one), Some(other)) = (one, other) else { return false };
    let comparisons = [
        parses_equal::<Duration>,
        parses_equal::<Probability>,
        parses_equal::<Rate>,
        parses_equal::<Offset>,
    ];
    comparisons.iter().any(|comparisons| comparisons(one, other))
}

fn join_path(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STARTER: &str = r#"Scenario(
        protocol: Quorum(n: 3),
        faults: [(id: "window", when: At("1s"), do: Crash(node: Node("c"), down: "5s"))],
        checks: [Linearizable, NoBlocking(limit: "1s")],
    )"#;

    /// Compares `text` with `STARTER`, and returns the path and original text of each value changed
    /// outside the `editable` paths.
    fn forbidden_changes(text: &str, editable: &[&str]) -> Vec<(String, String)> {
        let tree = |text| SyntaxTree::parse(text).expect("the test input parses");
        let editable: Vec<String> = editable.iter().map(|&path| path.to_owned()).collect();
        let found = forbidden_edits((&tree(STARTER), STARTER), (&tree(text), text), &editable);
        found.into_iter().map(|edit| (edit.path, edit.was)).collect()
    }

    #[test]
    fn quantities_are_compared_by_value() {
        let text = STARTER.replace("\"5s\"", "\"5000 ms\"");
        assert_eq!(forbidden_changes(&text, &[]), []);
        let text = STARTER.replace("\"5s\"", "\"5 ms\"");
        assert_eq!(
            forbidden_changes(&text, &[]),
            [("faults.window.do.down".into(), "\"5s\"".into())]
        );
    }

    #[test]
    fn whitespace_comments_commas_and_field_order_are_ignored() {
        let text = "Scenario(checks:[Linearizable,NoBlocking(limit:\"1s\",)],// why\n\
                    faults:[(when:At(\"1s\"),id:\"window\",do:Crash(down:\"5s\",node:Node(\"c\")))],\
                    protocol: Quorum( n : 3 ))";
        assert_eq!(forbidden_changes(text, &[]), []);
    }

    #[test]
    fn only_allowed_paths_may_change() {
        let text = STARTER.replace("\"1s\"), do", "\"2s\"), do").replace("\"5s\"", "\"0s\"");
        let down = ("faults.window.do.down".to_owned(), "\"5s\"".to_owned());
        assert_eq!(forbidden_changes(&text, &["faults.window.when"]), std::slice::from_ref(&down));
        assert_eq!(forbidden_changes(&text, &["faults"]), []);
        assert_eq!(forbidden_changes(&text, &[]).len(), 2);
        assert_eq!(forbidden_changes(&text, &["faults.window.when", "faults.window.do"]), []);
    }

    #[test]
    fn a_field_may_be_added_at_an_allowed_path() {
        let text = STARTER.replace("n: 3", "n: 3, r: One");
        assert_eq!(forbidden_changes(&text, &["protocol.r"]), []);
        assert_eq!(
            forbidden_changes(&text, &["protocol.w"]),
            [("protocol.r".to_owned(), String::new())]
        );
        assert_eq!(forbidden_changes(STARTER, &["protocol.r"]), []);
    }

    #[test]
    fn deletions_and_renames_are_forbidden() {
        let gone = STARTER.replace("protocol: Quorum(n: 3),", "");
        assert_eq!(forbidden_changes(&gone, &["faults"])[0].0, "protocol");
        let fewer = STARTER.replace("Linearizable, ", "");
        assert_eq!(forbidden_changes(&fewer, &[])[0].0, "checks");
        let other = STARTER.replace("Quorum", "Relay");
        let original = ("protocol".to_owned(), "Quorum(n: 3)".to_owned());
        assert_eq!(forbidden_changes(&other, &["protocol.n"]), [original]);
        assert_eq!(forbidden_changes("Study()", &[])[0].0, "the whole file");
    }
}
