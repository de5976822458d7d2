//! Paths that address scenario values for `--set` and `--vary`.
//!
//! ```text
//! network.loss            a nested field
//! faults[0].do.down       an item by zero-based index
//! faults.window.do.down   an item by its `id` field
//! checks.NoBlocking.limit an item by its name, if unique
//! ```
//!
//! Paths omit variant names (`protocol.participants`, not `protocol.TwoPhaseCommit.participants`),
//! because a value has only one variant.
//!
//! Limits: an item whose id contains a dot or bracket can be addressed only by index.

use super::super::diagnostic::{Diagnostic, suggest};
use super::{SyntaxKind, SyntaxNode};

/// An error from resolving or setting a path.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path has invalid syntax.
    #[error("`{path}` is not a path: write it like faults[0].do.down")]
    Malformed {
        /// The invalid path.
        path: String,
    },
    /// A path segment does not exist.
    #[error("there is no `{part}` in {place}{}", hint(.known, .suggestion.as_ref()))]
    NotFound {
        /// The segment that was not found.
        part: String,
        /// The resolved prefix of the path, formatted for display.
        place: String,
        /// The valid segments at that point.
        known: Vec<String>,
        /// The closest valid segment, or the whole path with the indices that it lacks.
        suggestion: Option<String>,
    },
    /// The new value is not valid RON.
    #[error("`{value}` is not a value: {}", [&[.reason.message.clone()][..], &.reason.help].concat().join("; "))]
    Value {
        /// The invalid value.
        value: String,
        /// The syntax error.
        reason: Box<Diagnostic>,
    },
    /// The scenario itself is not valid RON.
    #[error("the scenario cannot be read: {}", .0.message)]
    Source(Box<Diagnostic>),
}

fn hint(known: &[String], suggestion: Option<&String>) -> String {
    let list =
        if known.is_empty() { String::new() } else { format!("; there is {}", known.join(", ")) };
    match suggestion {
        Some(near) => format!("; did you mean `{near}`?{}", list.replacen("; there", " there", 1)),
        None => list,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathSegment<'p> {
    Name(&'p str),
    Index(usize),
}

/// The deepest node that a path resolves to, and the remaining unresolved segments.
pub(super) struct ResolvedPath<'n, 'p> {
    pub(super) node: &'n SyntaxNode,
    pub(super) prefix: &'p str,
    pub(super) missing: Vec<PathSegment<'p>>,
}

/// Returns the syntax node at a setting's path.
pub(super) fn find<'n>(
    root: &'n SyntaxNode,
    text: &str,
    path: &str,
) -> Result<&'n SyntaxNode, PathError> {
    let resolved = resolve(root, text, path)?;
    match resolved.missing.first() {
        None => Ok(resolved.node),
        Some(part) => Err(not_found(&resolved, *part, text)),
    }
}

/// Resolves as much of a path as possible.
pub(super) fn resolve<'n, 'p>(
    root: &'n SyntaxNode,
    text: &str,
    path: &'p str,
) -> Result<ResolvedPath<'n, 'p>, PathError> {
    let parts = parse_segments(path)?;
    let mut resolved = ResolvedPath { node: root, prefix: "", missing: Vec::new() };
    for (at, (part, end)) in parts.iter().enumerate() {
        let Some(next) = child(resolved.node, *part, text) else {
            resolved.missing = parts[at..].iter().map(|(part, _)| *part).collect();
            break;
        };
        resolved.node = next;
        resolved.prefix = &path[..*end];
    }
    Ok(resolved)
}

/// Builds the error for the first unresolved segment.
pub(super) fn not_found(resolved: &ResolvedPath, part: PathSegment, text: &str) -> PathError {
    let known = valid_segments(resolved.node, text);
    let place = match resolved.prefix {
        "" => "the scenario".to_owned(),
        prefix => format!("`{prefix}`"),
    };
    let (part, suggestion) = match part {
        PathSegment::Name(name) => {
            let near = suggest(name, known.iter().map(String::as_str)).map(str::to_owned);
            (name.to_owned(), near.or_else(|| path_with_indices(resolved, name, text)))
        }
        PathSegment::Index(number) => (format!("[{number}]"), None),
    };
    PathError::NotFound { part, place, known, suggestion }
}

/// Returns the whole path, if it lacks only the indices of items in front of the field `name`.
fn path_with_indices(resolved: &ResolvedPath, name: &str, text: &str) -> Option<String> {
    let indices = indices_to_field(resolved.node, name, text)?;
    let rest = resolved.missing.iter().map(|part| match part {
        PathSegment::Name(name) => format!(".{name}"),
        PathSegment::Index(number) => format!("[{number}]"),
    });
    Some(format!("{}{indices}{}", resolved.prefix, rest.collect::<String>()))
}

/// Returns the indices, such as `[0][1]`, of the first nested item that has the field `name`.
fn indices_to_field(node: &SyntaxNode, name: &str, text: &str) -> Option<String> {
    unwrapped(node, text).items().iter().enumerate().find_map(|(number, item)| {
        let inner = match unwrapped(item, text).field(text, name) {
            Some(_) => String::new(),
            None => indices_to_field(item, name, text)?,
        };
        Some(format!("[{number}]{inner}"))
    })
}

/// Splits a path into segments, each with its end offset.
fn parse_segments(path: &str) -> Result<Vec<(PathSegment<'_>, usize)>, PathError> {
    let malformed = || PathError::Malformed { path: path.to_owned() };
    let mut parts = Vec::new();
    let mut at = 0;
    while at < path.len() {
        let rest = &path[at..];
        if let Some(bracketed) = rest.strip_prefix('[') {
            let length = bracketed.find(']').ok_or_else(malformed)?;
            let number = bracketed[..length].parse().map_err(|_| malformed())?;
            at += length + 2;
            parts.push((PathSegment::Index(number), at));
        } else {
            let dot = usize::from(0 < at);
            let name = rest.get(dot..).filter(|_| dot == 0 || rest.starts_with('.'));
            let name = name.and_then(|name| name.split(['.', '[']).next()).unwrap_or("");
            if name.is_empty() || name.contains(']') {
                return Err(malformed());
            }
            at += dot + name.len();
            parts.push((PathSegment::Name(name), at));
        }
    }
    if parts.is_empty() { Err(malformed()) } else { Ok(parts) }
}

fn child<'n>(node: &'n SyntaxNode, part: PathSegment, text: &str) -> Option<&'n SyntaxNode> {
    let node = unwrapped(node, text);
    match (part, &node.kind) {
        (PathSegment::Index(number), _) => node.items().get(number),
        (PathSegment::Name(name), SyntaxKind::Fields(_)) => node.field(text, name),
        (PathSegment::Name(name), SyntaxKind::Map(entries)) => {
            let entry = entries.iter().find(|(key, _)| key_text(key, text) == name);
            entry.map(|(_, value)| value)
        }
        (PathSegment::Name(name), SyntaxKind::List(items)) => find_item(items, name, text),
        (PathSegment::Name(_), SyntaxKind::Scalar | SyntaxKind::Unit | SyntaxKind::Tuple(_)) => {
            None
        }
    }
}

/// Unwraps `Some(…)`, which is transparent to paths.
pub(crate) fn unwrapped<'n>(node: &'n SyntaxNode, text: &str) -> &'n SyntaxNode {
    match node.items() {
        [inner] if node.name(text) == Some("Some") => unwrapped(inner, text),
        _ => node,
    }
}

/// Finds a list item by id, then by unique name, then by index.
fn find_item<'n>(items: &'n [SyntaxNode], name: &str, text: &str) -> Option<&'n SyntaxNode> {
    let by_id = items.iter().find(|item| id(item, text) == Some(name));
    let mut same_name = items.iter().filter(|item| item.name(text) == Some(name));
    by_id.or_else(|| match (same_name.next(), same_name.next()) {
        (Some(only), None) => Some(only),
        _ => name.parse::<usize>().ok().and_then(|number| items.get(number)),
    })
}

fn id<'t>(node: &SyntaxNode, text: &'t str) -> Option<&'t str> {
    node.field(text, "id").and_then(|id| id.string(text))
}

fn key_text<'t>(key: &SyntaxNode, text: &'t str) -> &'t str {
    key.string(text).unwrap_or(key.text(text))
}

/// Lists the segments that are valid below `node`.
fn valid_segments(node: &SyntaxNode, text: &str) -> Vec<String> {
    let node = unwrapped(node, text);
    match &node.kind {
        SyntaxKind::Scalar | SyntaxKind::Unit => Vec::new(),
        SyntaxKind::Fields(fields) => {
            fields.iter().map(|field| field.name(text).to_owned()).collect()
        }
        SyntaxKind::Map(entries) => {
            entries.iter().map(|(key, _)| key_text(key, text).to_owned()).collect()
        }
        SyntaxKind::Tuple(items) => (0..items.len()).map(|number| format!("[{number}]")).collect(),
        SyntaxKind::List(items) => {
            items.iter().enumerate().map(|entry| item_name(entry, text)).collect()
        }
    }
}

fn item_name((number, item): (usize, &SyntaxNode), text: &str) -> String {
    let name = id(item, text).or_else(|| item.name(text)).or_else(|| item.string(text));
    name.map_or_else(|| format!("[{number}]"), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::super::SyntaxTree;
    use super::*;

    const TEXT: &str = r#"Scenario(
        protocol: TwoPhaseCommit(participants: 3, presume: Abort),
        network: Some((latency: Quantiles([("0%", "400us")]), loss: "0.1%")),
        faults: [
            (id: "window", do: Crash(node: Actor, down: "5s")),
            (id: "cut", do: Cut(groups: [Nodes(["p1"]), Rest], for: "1s")),
        ],
        checks: [AtomicCommit, NoBlocking(limit: "1s")],
        ablate: ["ForceDecision"],
        weights: {"p1": 4},
    )"#;

    /// Returns the source text of the value at `path` in `TEXT`.
    fn at(path: &str) -> Result<&'static str, PathError> {
        let tree = SyntaxTree::parse(TEXT).expect("the test input is well formed");
        tree.find(TEXT, path).map(|node| node.span.of(TEXT))
    }

    #[test]
    fn a_path_resolves_to_the_text_of_its_value() {
        for (path, value) in [
            ("protocol.participants", "3"),
            ("network.loss", "\"0.1%\""),
            ("network.latency[0][0][1]", "\"400us\""),
            ("faults[0].do.down", "\"5s\""),
            ("faults.window.do.down", "\"5s\""),
            ("faults.cut.do.groups.Nodes[0][0]", "\"p1\""),
            ("faults.cut.do.groups[1]", "Rest"),
            ("checks.NoBlocking.limit", "\"1s\""),
            ("checks.0", "AtomicCommit"),
            ("ablate", "[\"ForceDecision\"]"),
            ("weights.p1", "4"),
        ] {
            assert_eq!(at(path).as_deref(), Ok(value), "{path}");
        }
    }

    #[test]
    fn missing_segments_list_the_alternatives() {
        for (path, message) in [
            (
                "network.los",
                "there is no `los` in `network`; did you mean `loss`? there is latency, loss",
            ),
            (
                "faults.windw.do",
                "there is no `windw` in `faults`; did you mean `window`? there is window, cut",
            ),
            ("faults[2]", "there is no `[2]` in `faults`; there is window, cut"),
            ("protocol.participants.x", "there is no `x` in `protocol.participants`"),
            ("checks.Zebra", "there is no `Zebra` in `checks`; there is AtomicCommit, NoBlocking"),
        ] {
            assert_eq!(at(path).unwrap_err().to_string(), message);
        }
        let error = at("netwrk.loss").unwrap_err().to_string();
        assert!(error.starts_with("there is no `netwrk` in the scenario; did you mean `network`?"));
    }

    #[test]
    fn a_malformed_path_is_rejected() {
        for path in ["", ".", "a.", "a..b", ".a", "a[", "a[x]", "a]", "a[0]b", "a[-1]", "[é"] {
            assert!(matches!(at(path), Err(PathError::Malformed { .. })), "{path}");
        }
    }

    #[test]
    fn a_path_that_lacks_indices_gets_the_whole_path_as_a_suggestion() {
        let text = r#"(workload: Calls([(to: "a"), (rate: "5/s", fields: {"id": 1})]))"#;
        let tree = SyntaxTree::parse(text).expect("the test input is well formed");
        for (path, whole) in [
            ("workload[0].rate", "workload[0][1].rate"),
            ("workload.fields.id", "workload[0][1].fields.id"),
        ] {
            let error = tree
                .find(text, path)
                .expect_err("a path without its index must be rejected")
                .to_string();
            assert!(error.contains(&format!("did you mean `{whole}`?")), "{error}");
            assert!(tree.find(text, whole).is_ok(), "{whole}");
        }
    }
}
