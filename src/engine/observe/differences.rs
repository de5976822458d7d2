//! Compares two states as trees, through variants, structs, maps, sets and lists.
//!
//! ```text
//!   Follower(Follower { epoch: 1, log: [7, 8, 9] }) ──▶ Follower(Follower { epoch: 2, log: [7, 8] })
//!   epoch 1 → 2, log lost [9]
//! ```
//!
//! The trees are read from `Debug` text, and a part is split only if it differs. A variant or wrapper
//! around a single value adds nothing to the path.
//!
//! Limits: a value whose `Debug` text has another form than a derived one is compared as a whole.

use super::{
    debug_syntax::{split_entry, split_items},
    readable::readable,
};
use std::{collections::BTreeMap, fmt};

/// The number of characters that are kept of a value, and of the text around a difference.
const VALUE_CHARS_MAX: usize = 64;
const CONTEXT_CHARS: usize = 12;
/// A set or a tuple of up to this many characters is shown whole, since its size often matters.
const SHORT_CHARS_MAX: usize = 24;
/// If more items of a list are replaced, it has lost some and gained others.
const REPLACED_ITEMS_MAX: usize = 2;

/// One difference between two states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldChange {
    /// The path up to the first collection, such as `log`. Empty for the state as a whole.
    pub(crate) field: String,
    /// The whole path, such as `log[3].term`.
    path: String,
    edit: Edit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Edit {
    Replaced {
        before: String,
        after: String,
    },
    Items {
        lost: Option<String>,
        gained: Option<String>,
        /// If a list has changed at its end, the number of items that it has kept.
        kept: Option<usize>,
    },
}

impl FieldChange {
    /// Formats changes as `log lost [9], state (epoch 1 → 2, leader b1 → b2)`.
    pub(crate) fn join<'a>(changes: impl IntoIterator<Item = &'a Self>) -> String {
        let changes: Vec<&Self> = changes.into_iter().collect();
        let mut texts = Vec::new();
        for group in
            changes.chunk_by(|one, next| one.parent().is_some() && one.parent() == next.parent())
        {
            match (group, group[0].parent()) {
                ([_, _, ..], Some(parent)) => {
                    let members = group.iter().map(|it| it.to_string().split_off(parent.len() + 1));
                    texts.push(format!("{parent} ({})", members.collect::<Vec<_>>().join(", ")));
                }
                _ => texts.push(group[0].to_string()),
            }
        }
        texts.join(", ")
    }

    /// Returns the path of the struct that has the changed field.
    fn parent(&self) -> Option<&str> {
        self.path.rsplit_once('.').filter(|_| !self.path.ends_with(']')).map(|(parent, _)| parent)
    }

    /// If a list has lost its last items, returns the number of those that remain.
    pub(crate) const fn truncated_to(&self) -> Option<usize> {
        match self.edit {
            Edit::Items { lost: Some(_), kept, .. } => kept,
            _ => None,
        }
    }

    /// Returns whether it changes this field, a part of it, or a struct that contains it.
    pub(crate) fn affects(&self, field: &str) -> bool {
        is_within(&self.field, field) || is_within(field, &self.field)
    }
}

fn is_within(inner: &str, outer: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{} ", self.path)?;
        }
        match &self.edit {
            Edit::Replaced { before, after } => write!(f, "{before} → {after}"),
            Edit::Items { lost, gained, .. } => {
                let lost = lost.iter().map(|items| format!("lost {items}"));
                let gained = gained.iter().map(|items| format!("gained {items}"));
                f.write_str(&lost.chain(gained).collect::<Vec<_>>().join(" and "))
            }
        }
    }
}

/// Lists the differences between the marked `Debug` texts of two states.
pub(super) fn differences(before: &str, after: &str, nodes: &[String]) -> Vec<FieldChange> {
    let mut comparison = Comparison { nodes, changes: Vec::new() };
    comparison.compare(&Location::default(), before, after);
    comparison.changes
}

/// The outermost level of a value.
enum Shape<'a> {
    /// A struct or a variant, with its name and fields. A plain word or number has no fields.
    Fields(&'a str, Vec<(&'a str, &'a str)>),
    Tuple(&'a str, Vec<&'a str>),
    List(Vec<&'a str>),
    /// A map's entries, or a set's items.
    Keyed(Vec<&'a str>),
    Opaque,
}

impl<'a> Shape<'a> {
    fn of(text: &'a str) -> Self {
        let rest = text.trim_start_matches(|it: char| it.is_alphanumeric() || it == '_');
        let name = &text[..text.len() - rest.len()];
        if rest.is_empty() {
            return Self::Fields(name, Vec::new());
        }
        if let Some(fields) = items_between(rest, " { ", " }") {
            return Self::Fields(name, fields.into_iter().filter_map(split_entry).collect());
        }
        if let Some(items) = items_between(rest, "(", ")") {
            return Self::Tuple(name, items);
        }
        if let Some(items) = items_between(text, "[", "]") {
            return Self::List(items);
        }
        items_between(text, "{", "}").map_or(Self::Opaque, Self::Keyed)
    }

    /// Returns the name of a variant, and the fields that it has itself or in its only value.
    fn into_variant(self) -> Option<(&'a str, Vec<(&'a str, &'a str)>)> {
        match self {
            Self::Fields(name, fields) => Some((name, fields)),
            Self::Tuple(name, items) if items.len() == 1 => match Self::of(items[0]) {
                Self::Fields(_, fields) => Some((name, fields)),
                _ => None,
            },
            _ => None,
        }
    }

    fn is_scalar(&self) -> bool {
        match self {
            Self::Fields(_, fields) => fields.is_empty(),
            Self::Opaque => true,
            Self::Tuple(..) | Self::List(_) | Self::Keyed(_) => false,
        }
    }
}

fn items_between<'a>(text: &'a str, opening: &str, closing: &str) -> Option<Vec<&'a str>> {
    let body = text.strip_prefix(opening)?.strip_suffix(closing)?;
    Some(if body.is_empty() { Vec::new() } else { split_items(body) })
}

fn key_of(entry: &str) -> &str {
    split_entry(entry).map_or(entry, |(key, _)| key)
}

/// The place of a value in a state.
#[derive(Default)]
struct Location {
    field: String,
    path: String,
}

impl Location {
    fn member(&self, name: &str) -> Self {
        let separator = if self.path.is_empty() { "" } else { "." };
        let path = format!("{}{separator}{}", self.path, name.replace('_', " "));
        let is_in_collection = self.field != self.path;
        Self { field: if is_in_collection { self.field.clone() } else { path.clone() }, path }
    }

    fn item(&self, key: &str) -> Self {
        Self { field: self.field.clone(), path: format!("{}[{key}]", self.path) }
    }
}

struct Comparison<'a> {
    nodes: &'a [String],
    changes: Vec<FieldChange>,
}

impl Comparison<'_> {
    fn compare(&mut self, at: &Location, before: &str, after: &str) {
        if before == after {
            return;
        }
        let is_short = before.len().max(after.len()) <= SHORT_CHARS_MAX;
        match (Shape::of(before), Shape::of(after)) {
            (Shape::Fields(name, old), Shape::Fields(other, new)) if name == other => {
                self.compare_fields(at, &old, &new);
                for (field, value) in old {
                    if new.iter().all(|(kept, _)| *kept != field) {
                        self.compare(&at.member(field), value, "None");
                    }
                }
            }
            (Shape::Tuple(name, old), Shape::Tuple(other, new))
                if (name, old.len()) == (other, new.len()) =>
            {
                match (&old[..], &new[..]) {
                    ([old], [new]) if !Shape::of(new).is_scalar() => self.compare(at, old, new),
                    ([_, _, ..], _) if !is_short => {
                        for (index, (old, new)) in old.iter().zip(new).enumerate() {
                            self.compare(&at.member(&index.to_string()), old, new);
                        }
                    }
                    _ => self.replace(at, before, after),
                }
            }
            (Shape::List(old), Shape::List(new)) => self.compare_lists(at, &old, &new),
            (Shape::Keyed(old), Shape::Keyed(new)) => {
                let is_set = old.iter().chain(&new).all(|item| split_entry(item).is_none());
                match is_set && is_short {
                    true => self.replace(at, before, after),
                    false => self.compare_keyed(at, &old, &new),
                }
            }
            (old, new) => match (old.into_variant(), new.into_variant()) {
                (Some((name, old)), Some((other, new)))
                    if self.is_split(at, before, after) && name != "None" && other != "None" =>
                {
                    self.replace(at, name, other);
                    self.compare_fields(at, &old, &new);
                }
                _ => self.replace(at, before, after),
            },
        }
    }

    /// Returns whether a change of a variant is told field by field. That of a node's role always is.
    fn is_split(&self, at: &Location, before: &str, after: &str) -> bool {
        let is_long = |value| VALUE_CHARS_MAX < readable(value, self.nodes).len();
        at.path.is_empty() || is_long(before) || is_long(after)
    }

    fn compare_fields(&mut self, at: &Location, old: &[(&str, &str)], new: &[(&str, &str)]) {
        for (field, value) in new {
            let earlier = old.iter().find(|(known, _)| known == field);
            self.compare(&at.member(field), earlier.map_or("None", |(_, value)| value), value);
        }
    }

    fn compare_lists(&mut self, at: &Location, old: &[&str], new: &[&str]) {
        if old.len() == new.len() {
            let replaced: Vec<usize> = (0..old.len()).filter(|it| old[*it] != new[*it]).collect();
            if replaced.len() <= REPLACED_ITEMS_MAX {
                for index in replaced {
                    self.compare(&at.item(&index.to_string()), old[index], new[index]);
                }
                return;
            }
        }
        let prefix = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        let ends = old[prefix..].iter().rev().zip(new[prefix..].iter().rev());
        let suffix = ends.take_while(|(old, new)| old == new).count();
        let lost = &old[prefix..old.len() - suffix];
        let edit = Edit::Items {
            lost: self.listed(lost, ['[', ']']),
            gained: self.listed(&new[prefix..new.len() - suffix], ['[', ']']),
            kept: (suffix == 0).then_some(prefix),
        };
        self.push(at, edit);
    }

    fn compare_keyed(&mut self, at: &Location, old: &[&str], new: &[&str]) {
        let mut lost = BTreeMap::new();
        for entry in old {
            lost.insert(key_of(entry), *entry);
        }
        let mut gained = Vec::new();
        for entry in new {
            let Some(earlier) = lost.remove(key_of(entry)) else {
                gained.push(*entry);
                continue;
            };
            if let (Some((key, old)), Some((_, new))) = (split_entry(earlier), split_entry(entry))
                && old != new
            {
                self.compare(&at.item(&readable(key, self.nodes)), old, new);
            }
        }
        let lost: Vec<&str> =
            old.iter().copied().filter(|it| lost.contains_key(key_of(it))).collect();
        if !lost.is_empty() || !gained.is_empty() {
            let lost = self.listed(&lost, ['{', '}']);
            let gained = self.listed(&gained, ['{', '}']);
            self.push(at, Edit::Items { lost, gained, kept: None });
        }
    }

    /// Formats as many items as fit, and counts the others. Returns `None` if there are none.
    fn listed(&self, items: &[&str], [opening, closing]: [char; 2]) -> Option<String> {
        let first = self.item_text(items.first()?);
        let mut text = excerpt(&first.chars().collect::<Vec<_>>(), 0);
        for (index, item) in items.iter().enumerate().skip(1) {
            let item = self.item_text(item);
            if VALUE_CHARS_MAX < text.len() + item.len() {
                text = format!("{text} and {} more", items.len() - index);
                break;
            }
            text = format!("{text}, {item}");
        }
        Some(format!("{opening}{text}{closing}"))
    }

    fn item_text(&self, item: &str) -> String {
        match split_entry(item) {
            Some((key, value)) => {
                format!("{}: {}", readable(key, self.nodes), readable(value, self.nodes))
            }
            None => readable(item, self.nodes),
        }
    }

    fn replace(&mut self, at: &Location, before: &str, after: &str) {
        let (before, after) = (readable(before, self.nodes), readable(after, self.nodes));
        if before != after {
            let (before, after) = shorten(&before, &after);
            self.push(at, Edit::Replaced { before, after });
        }
    }

    fn push(&mut self, at: &Location, edit: Edit) {
        self.changes.push(FieldChange { field: at.field.clone(), path: at.path.clone(), edit });
    }
}

/// Shortens two long values to the part in which they differ.
fn shorten(before: &str, after: &str) -> (String, String) {
    let before: Vec<char> = before.chars().collect();
    let after: Vec<char> = after.chars().collect();
    let mut start = 0;
    let common = before.iter().zip(&after).take_while(|(old, new)| old == new).count();
    if 2 * CONTEXT_CHARS < common {
        let earliest = common.saturating_sub(CONTEXT_CHARS);
        start = before[..earliest].iter().rposition(|letter| *letter == ' ').unwrap_or(0);
    }
    (excerpt(&before, start), excerpt(&after, start))
}

fn excerpt(value: &[char], start: usize) -> String {
    let end = value.len().min(start + VALUE_CHARS_MAX);
    let opening = if 0 < start { "…" } else { "" };
    let closing = if end < value.len() { "…" } else { "" };
    format!("{opening}{}{closing}", value[start..end].iter().collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(before: &str, after: &str) -> String {
        FieldChange::join(&differences(before, after, &[]))
    }

    #[test]
    fn changes_are_found_by_path() {
        for (before, after, expected) in [
            (
                "Follower(Follower { epoch: 1, name: \"a, b\", log: [7, 8, 9] })",
                "Follower(Follower { epoch: 2, name: \"a, b\", log: [7, 8] })",
                "epoch 1 → 2, log lost [9]",
            ),
            ("N { a: Some(S { b_c: 1 }) }", "N { a: Some(S { b_c: 2 }) }", "a.b c 1 → 2"),
            ("N { a: None }", "N { a: Some(S { b: 2 }) }", "a none → S(b 2)"),
            ("N { a: [1, 2] }", "N { a: [1, 3, 4] }", "a lost [2] and gained [3, 4]"),
            ("N { a: [E { t: 1 }] }", "N { a: [E { t: 2 }] }", "a[0].t 1 → 2"),
            (
                "N { a: {1: 5, 2: 6} }",
                "N { a: {2: 7, 3: 8} }",
                "a[2] 6 → 7, a lost {1: 5} and gained {3: 8}",
            ),
            ("N { a: {} }", "N { a: {1, 2} }", "a {} → {1, 2}"),
            ("N { a: Voted(1) }", "N { a: Voted(2) }", "a Voted(1) → Voted(2)"),
            ("N { s: S { a: 1, b: 1 } }", "N { s: S { a: 2, b: 3 } }", "s (a 1 → 2, b 1 → 3)"),
            ("N", "N { key_1: 5 }", "key 1 none → 5"),
            (
                "Follower { term: 1, leader: None }",
                "Candidate { term: 2, votes: {1} }",
                "Follower → Candidate, term 1 → 2, votes none → {1}",
            ),
        ] {
            assert_eq!(described(before, after), expected);
        }
    }

    #[test]
    fn only_the_loss_of_the_last_items_is_a_truncation() {
        let change = |after| differences("[1, 2, 3]", after, &[]).remove(0);
        assert_eq!(["[1]", "[1, 4]"].map(|after| change(after).truncated_to()), [Some(1); 2]);
        assert_eq!(["[2, 3]", "[1, 2, 3, 4]"].map(|after| change(after).truncated_to()), [None; 2]);
    }

    #[test]
    fn a_change_affects_the_parts_of_its_field_and_no_other() {
        let change = &differences("N { a: S { log: [[1]] } }", "N { a: S { log: [[2]] } }", &[])[0];
        assert!(change.affects("a") && change.affects("a.log"));
        assert!(!change.affects("a.logs") && !change.affects(""));
    }

    #[test]
    fn a_long_text_is_shortened_to_its_difference() {
        let text = |last: &str| format!("\"{} {last}\"", ["word"; 20].join(" "));
        assert_eq!(
            described(&text("a"), &text("b")),
            "… word word word a\" → … word word word b\""
        );
    }
}
