//! The natural spellings of values: short forms that have only one meaning.
//!
//! ```text
//!   w: 3             Exactly(3)          node: "r1"     Node("r1")          count: 3    (3, 3)
//!   latency: "5ms"   Fixed("5ms")        ["r1", "r2"]   Nodes(["r1", "r2"])
//!   Partition(…)     Cut(…)              nth: [1, 3]    Each([1, 3])
//! ```
//!
//! The decoder reads both forms as the same value, so they give the same run. A short form depends
//! only on the names of an enum's variants, so the settings of any protocol get it.

use super::source::{SyntaxKind, SyntaxNode};

/// The other name of the fault `Cut`.
pub(crate) const PARTITION: &str = "Partition";

/// Returns the variant that a name stands for, if it is not itself one.
pub(crate) fn synonym(name: &str) -> Option<&'static str> {
    (name == PARTITION).then_some("Cut")
}

/// Returns the one of `variants` that a value without a name stands for.
pub(crate) fn implied_variant(
    text: &str,
    node: &SyntaxNode,
    variants: &[&str],
) -> Option<&'static str> {
    let candidates: &[&'static str] = match node.string(text) {
        // A node can have any name.
        Some(_) if variants.contains(&"Node") && variants.contains(&"Nodes") => &["Node"],
        // A variant in quotes is a mistake.
        Some(content) if variants.contains(&content) => &[],
        Some(_) if variants == ["Role", "Nodes"] => &["Role"],
        Some(_) => &["Fixed", "Node"],
        None if is_whole_number(text, node) => &["Exactly"],
        // An occurrence can be any number that RON reads, such as `+2`.
        None if node.kind == SyntaxKind::Scalar && variants.contains(&"First") => &["Exactly"],
        None if matches!(node.kind, SyntaxKind::List(_)) => &["Nodes", "Each"],
        None => &[],
    };
    let mut known = candidates.iter().copied().filter(|name| variants.contains(name));
    known.next().filter(|_| known.next().is_none())
}

/// Returns whether a value is a whole number without a sign. In place of a pair, such a number
/// stands for the range from itself to itself.
pub(crate) fn is_whole_number(text: &str, node: &SyntaxNode) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_digit() || byte == b'_';
    node.kind == SyntaxKind::Scalar && node.text(text).bytes().all(is_digit)
}
