//! Rewrites the `Debug` text of messages, records, timers and node state for people.
//!
//! ```text
//!   Lead { term: 2, in_sync: {n0, n2}, last: Some(4), next: None }
//!   Lead(term 2, in sync {db1, db3}, last 4)
//! ```
//!
//! The input comes from [`marked`](crate::base::debug_text::marked). String literals and users' text
//! are copied unchanged. Full recordings format every message, so the text is read in one pass.

use super::debug_syntax::literal_length;
use crate::base::debug_text::{NODE_MARK, VERBATIM_MARK};

/// Labels whose `None` is shown, because it means a deletion.
const LABELS_OF_DELETIONS: [&str; 2] = ["value", "row"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Bracket {
    /// `Some(…)`, of which only the content is shown.
    Optional,
    /// `Name { … }`.
    Fields,
    /// `(…)`.
    Tuple,
    /// A list, set or map.
    Collection,
}

/// An open bracket. Positions are byte offsets in the output.
struct Group {
    bracket: Bracket,
    body: usize,
    item: usize,
    /// The start of the current item's value; equal to `item` unless the item is a named field.
    value: usize,
}

#[derive(Default)]
struct Rewriter {
    out: String,
    open: Vec<Group>,
    /// The range of the parentheses that were closed last.
    closed: (usize, usize),
}

/// Rewrites marked `Debug` text, with `nodes` as the node names.
#[cold]
pub(crate) fn readable(text: &str, nodes: &[String]) -> String {
    if text == "None" {
        return "none".to_owned();
    }
    let mut rewriter = Rewriter::default();
    let mut rest = text;
    while !rest.is_empty() {
        rest = rewriter.step(rest, nodes);
    }
    rewriter.out
}

/// Replaces the marked nodes in a user's message by their names, and leaves the rest as it is.
pub(crate) fn with_node_names(message: String, nodes: &[String]) -> String {
    if !message.contains([NODE_MARK, VERBATIM_MARK]) {
        return message;
    }
    let mut parts = message.split(NODE_MARK);
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = split_node(part, nodes);
        named.extend([name, rest]);
    }
    named.replace(VERBATIM_MARK, "")
}

/// Returns the name of the node whose index begins `text`, and the rest of the text.
fn split_node<'n, 't>(text: &'t str, nodes: &'n [String]) -> (&'n str, &'t str) {
    let rest = text.trim_start_matches(|char: char| char.is_ascii_digit());
    let index = text[..text.len() - rest.len()].parse().ok();
    (index.and_then(|index: usize| nodes.get(index)).map_or("none", String::as_str), rest)
}

fn is_in_name(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

impl Rewriter {
    /// Rewrites the first token of `text` and returns the remainder.
    fn step<'t>(&mut self, text: &'t str, nodes: &[String]) -> &'t str {
        let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':');
        if let length @ 1.. = text.bytes().take_while(is_plain).count() {
            self.out.push_str(&text[..length]);
            return &text[length..];
        }
        if let Some(length) = literal_length(text) {
            self.out.push_str(text[..length].trim_matches(VERBATIM_MARK));
            if let Some(group) = self.open.last_mut().filter(|_| text.starts_with(VERBATIM_MARK)) {
                // Keeps `end_item` from simplifying the user's text.
                (group.item, group.value) = (self.out.len(), self.out.len());
            }
            return &text[length..];
        }
        let mut chars = text.chars();
        let char = chars.next().unwrap_or_default();
        let rest = chars.as_str();
        let bracket = self.open.last().map(|group| group.bracket);
        match char {
            NODE_MARK => {
                let (name, after) = split_node(rest, nodes);
                self.out.push_str(name);
                return after;
            }
            '(' if self.last_name() == "Some" => {
                self.out.truncate(self.out.len() - "Some".len());
                self.begin(Bracket::Optional, None);
            }
            '(' => self.begin(Bracket::Tuple, Some('(')),
            ' ' if rest.starts_with("{ ") && !self.last_name().is_empty() => {
                self.drop_name_that_repeats_its_label();
                self.begin(Bracket::Fields, Some('('));
                return self.label(&rest[2..]);
            }
            '[' | '{' => self.begin(Bracket::Collection, Some(char)),
            ' ' if bracket == Some(Bracket::Fields) && rest.starts_with('}') => {
                self.end(')');
                return &rest[1..];
            }
            ')' | ']' | '}' => self.end(char),
            ',' if bracket.is_some() && rest.starts_with(' ') => {
                if self.end_item() {
                    self.out.push_str(", ");
                }
                return self.label(&rest[1..]);
            }
            _ => self.out.push(char),
        }
        rest
    }

    fn last_name(&self) -> &str {
        &self.out[self.out.trim_end_matches(is_in_name).len()..]
    }

    /// Shortens `event Event` to `event `.
    fn drop_name_that_repeats_its_label(&mut self) {
        let Some(group) = self.open.iter().rfind(|group| group.bracket != Bracket::Optional) else {
            return;
        };
        let (label, name) = self.out[group.item..].split_at(group.value - group.item);
        if label.trim_end().eq_ignore_ascii_case(name) {
            self.out.truncate(group.value);
        }
    }

    fn begin(&mut self, bracket: Bracket, opening: Option<char>) {
        self.out.extend(opening);
        let body = self.out.len();
        self.open.push(Group { bracket, body, item: body, value: body });
    }

    /// Starts an item, and copies its field name if it has one.
    fn label<'t>(&mut self, text: &'t str) -> &'t str {
        let Some(group) = self.open.last_mut() else { return text };
        group.item = self.out.len();
        let after = text.trim_start_matches(is_in_name);
        let value = after.strip_prefix(": ").filter(|_| group.bracket == Bracket::Fields);
        if value.is_some() {
            let name = text[..text.len() - after.len()].chars();
            self.out.extend(name.map(|char| if char == '_' { ' ' } else { char }));
            self.out.push(' ');
        }
        group.value = self.out.len();
        value.unwrap_or(text)
    }

    /// Simplifies the current item, and returns whether anything is left of it.
    fn end_item(&mut self) -> bool {
        let Some(&Group { bracket, item, value, .. }) = self.open.last() else { return true };
        let text = &self.out[item..];
        if item == value && text.as_bytes().last().is_some_and(u8::is_ascii_digit) {
            return true;
        }
        let (label, shown) = text.rsplit_once(' ').unwrap_or(("", text));
        let is_label = label.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b' ');
        let is_field = is_label && !label.is_empty() && bracket != Bracket::Collection;
        let simpler = match (label.strip_prefix("is "), shown) {
            (_, "..") if bracket == Bracket::Fields => String::new(),
            (_, "None") if is_field && !LABELS_OF_DELETIONS.contains(&label) => String::new(),
            (_, "None") => format!("{}none", &text[..text.len() - shown.len()]),
            (Some(property), "true") if is_field => property.to_owned(),
            (Some(property), "false") if is_field => format!("not {property}"),
            _ => {
                // Some values name themselves: `term: term 2`.
                let (label, shown) = text.split_at(value - item);
                let words = shown.split(['(', '[', '{', '"']).next().unwrap_or_default();
                if !label.is_empty() && words.split_inclusive(' ').any(|word| word == label) {
                    self.out.drain(item..value);
                }
                return true;
            }
        };
        self.out.truncate(item);
        self.out.push_str(&simpler);
        !simpler.is_empty()
    }

    fn end(&mut self, closing: char) {
        let is_kept = self.end_item();
        let Some(Group { bracket, body, item, .. }) = self.open.pop() else {
            return self.out.push(closing);
        };
        if !is_kept && item > body {
            self.out.truncate(item - ", ".len());
        }
        match bracket {
            Bracket::Optional => {}
            Bracket::Collection => self.out.push(closing),
            Bracket::Fields | Bracket::Tuple => {
                // A sole argument with its own parentheses needs no second pair.
                if self.closed == (body, self.out.len()) && self.out[body..].starts_with('(') {
                    self.out.remove(body);
                } else {
                    self.out.push(closing);
                }
                self.closed = (body - 1, self.out.len());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{
        debug_text::marked,
        fields::{Fields, Scalar},
        ids::{NodeId, NodeSet},
        symbol::Symbol,
        time::Time,
    };

    /// Rewrites `Debug` output as readable text, for a cluster with nodes `n1` to `n3`.
    fn rewritten(text: &str) -> String {
        readable(text, &["n1", "n2", "n3"].map(str::to_owned))
    }

    #[test]
    fn fields_become_labels() {
        for (debug, expected) in [
            ("A { b_c: Some(1), d: None }", "A(b c 1)"),
            ("A { b: None, c: [Some(1), None], value: None }", "A(c [1, none], value none)"),
            ("A { event: Some(Event { kind: Sent { to: 2 } }) }", "A(event (kind Sent(to 2)))"),
            ("A { term: term 1, is_up: true, is_wiped: false, .. }", "A(term 1, up, not wiped)"),
            ("A((b 1, c None))", "A(b 1)"),
            ("A((1, 2), (3, 4))", "A((1, 2), (3, 4))"),
            ("A({1: B { c: 2 }}, Handsome(1))", "A({1: B(c 2)}, Handsome(1))"),
        ] {
            assert_eq!(rewritten(debug), expected);
        }
    }

    #[test]
    fn nodes_have_names_and_times_have_units() {
        let nodes: NodeSet = [NodeId(0), NodeId(1)].into_iter().collect();
        let text = marked(&(NodeId(2), nodes, Time::from_nanos(602_000_000)));
        assert_eq!(rewritten(&text), "(n3, {n1, n2}, 0.602s)");
    }

    #[test]
    fn text_from_users_is_unchanged() {
        for text in
            [r#"A("B { c: Some(\"n1\") }", '(')"#, r#"Put {"a": [1,2], "b": null}"#, "a) é]"]
        {
            assert_eq!(rewritten(text), text);
        }
        let field = (Symbol::new("n1"), Scalar::Text(Symbol::new("n0 \" Some(x), y None")));
        let fields: Fields = [field].into_iter().collect();
        assert_eq!(rewritten(&marked(&fields)), "(n1 n0 \" Some(x), y None)");
    }
}
