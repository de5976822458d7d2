//! A node's state as a tree of names and values, and the card of a protocol that defines none.
//!
//! ```text
//!   Raft { role: Candidate { votes: {n0, n2} }, voted_for: Some(n0) }
//!     ──▶ role: candidate ─ votes: n0, n2        voted for: n0
//! ```
//!
//! The tree is read from `Debug` text, which every state has. `Serialize` would lose the names of
//! nodes and the units of times, and would add a serializer per protocol to the WebAssembly module.
//!
//! Limits: `Debug` does not tell a struct's name from a variant's, so both appear as a value.

use crate::{
    base::text::{plural::plural, sanitize::sanitize},
    engine::{
        api::card::Card,
        observe::{
            debug_syntax::{last_group, split_entry, split_items},
            readable::readable,
        },
    },
};
use serde::Serialize;

/// The number of last items that a collection keeps.
const ITEMS_MAX: usize = 50;
/// Deeper values stay text.
const DEPTH_MAX: usize = 12;
/// The number of fields on a default card.
const CARD_FIELDS_MAX: usize = 4;
/// The longest collection that a default card spells out, in bytes.
const SPELLED_BYTES_MAX: usize = 16;

/// A value and its parts.
#[derive(Default, Serialize)]
pub(super) struct Outline {
    /// The name of a field or the key of a map's entry.
    name: String,
    /// A plain value, or the name of a variant or struct.
    value: String,
    parts: Vec<Outline>,
    /// The number of items, if the value is a collection.
    count: Option<usize>,
}

impl Outline {
    /// Reads a state's marked `Debug` text. `nodes` has the node names.
    pub(super) fn of(state: &str, nodes: &[String]) -> Self {
        Self::read(state, nodes, 0)
    }

    fn read(text: &str, nodes: &[String], depth: usize) -> Self {
        let Some((head, bracket, body)) = last_group(text).filter(|_| depth < DEPTH_MAX) else {
            return Self { value: plain(text, nodes), ..Self::default() };
        };
        let items = items(body);
        let is_struct = bracket == '{' && head.starts_with(char::is_uppercase);
        let count = (bracket != '(' && !is_struct).then_some(items.len());
        let omitted = count.map_or(0, |count| count.saturating_sub(ITEMS_MAX));
        let mut parts = Vec::new();
        for &(name, value) in &items[omitted..] {
            let mut part = Self::read(value, nodes, depth + 1);
            if !name.is_empty() {
                part.set_name(if is_struct { words(name) } else { plain(name, nodes) });
            }
            parts.push(part);
        }
        let head = head.trim_end();
        if !is_identifier(head) {
            return Self { name: plain(head, nodes), value: String::new(), parts, count };
        }
        // A wrapper with one unnamed part merges with it.
        if let ('(', [only]) = (bracket, &mut parts[..])
            && only.name.is_empty()
        {
            let mut only = std::mem::take(only);
            if head != "Some" && (only.value.is_empty() || only.is_struct()) {
                only.value = words(head);
            } else if head != "Some" {
                only.value = format!("{} {}", words(head), only.value);
            }
            return only;
        }
        Self { name: String::new(), value: words(head), parts, count }
    }

    /// Names the value, and drops a struct's name that only repeats it.
    fn set_name(&mut self, name: String) {
        if self.is_struct() && self.value.contains(&name) {
            self.value.clear();
        }
        if !self.name.is_empty() {
            self.value = std::mem::take(&mut self.name);
        }
        self.name = name;
    }

    fn is_struct(&self) -> bool {
        self.count.is_none() && self.parts.first().is_some_and(|part| !part.name.is_empty())
    }

    /// Collects the fields that have left their empty value, with their depths.
    fn summarize<'a>(&'a self, depth: usize, fields: &mut Vec<(usize, &'a str, String)>) {
        let value = match self.count {
            Some(0) => return,
            Some(1) if self.parts[0].is_struct() => return self.parts[0].summarize(depth, fields),
            Some(count) => self.spelled().unwrap_or_else(|| plural(count, "item")),
            None if self.is_struct() => {
                return self.parts.iter().for_each(|part| part.summarize(depth + 1, fields));
            }
            None if self.parts.is_empty() => self.value.clone(),
            None => self.spelled().unwrap_or_else(|| self.value.clone()),
        };
        let bare = value.trim_start_matches(['@', 'v']);
        if !["", "0", "none", "no"].contains(&bare) && !self.name.is_empty() {
            fields.push((depth, &self.name, value));
        }
    }

    /// Lists the parts, if they are few and plain.
    fn spelled(&self) -> Option<String> {
        let mut text = String::new();
        for part in &self.parts {
            let separator = if text.is_empty() { "" } else { ", " };
            let colon = if part.name.is_empty() { "" } else { ": " };
            text += &format!("{separator}{}{colon}{}", part.name, part.value);
            if !part.parts.is_empty() || part.count.is_some() || text.len() > SPELLED_BYTES_MAX {
                return None;
            }
        }
        Some(text)
    }
}

/// Summarizes a state by its outermost fields that are not empty. Fields that still have their
/// `initial` value are left out, because most are settings.
pub(super) fn default_card(state: &Outline, initial: &Outline) -> Card {
    let mut fields = Vec::new();
    let mut initial_fields = Vec::new();
    state.summarize(0, &mut fields);
    initial.summarize(0, &mut initial_fields);
    fields.retain(|field| !initial_fields.contains(field));
    let mut card = Card::new();
    let mut shown = Vec::new();
    for level in 0..=DEPTH_MAX {
        for (_, name, value) in fields.iter().filter(|(depth, ..)| *depth == level) {
            if shown.len() < CARD_FIELDS_MAX && !shown.contains(name) {
                shown.push(*name);
                card = card.field(name, value);
            }
        }
    }
    card
}

fn plain(text: &str, nodes: &[String]) -> String {
    match text {
        "true" => "yes".to_owned(),
        "false" => "no".to_owned(),
        _ if is_identifier(text) => words(text),
        _ => sanitize(&readable(text, nodes)),
    }
}

fn is_identifier(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Converts `in_doubt` or `InDoubt` to `in doubt`.
fn words(identifier: &str) -> String {
    let mut words = String::new();
    for letter in identifier.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(if letter == '_' { ' ' } else { letter.to_ascii_lowercase() });
    }
    words
}

/// Splits the body of a group into names, which may be empty, and values.
fn items(body: &str) -> Vec<(&str, &str)> {
    let items = split_items(body).into_iter().filter(|item| !["", ".."].contains(item));
    items.map(|item| split_entry(item).unwrap_or(("", item))).collect()
}
