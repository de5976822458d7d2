//! Reads the suggestions out of a diagnostic's prose, and pastes them as a user would.
//!
//! ```text
//!   did you mean `p1`?                      ──▶ in place of the name
//!   write "1s" or "1ms"                     ──▶ each in place of the value
//!   add `down: "1s"` between its parentheses ─▶ into the value
//! ```
//!
//! It shares no code with the loader, and sees only what is printed.
//!
//! Limits: a list of known names is no suggestion, and neither is advice without a text, such as
//! "lengthen `run.for`".

use super::mutations::{replaced, with_comma};
use splitbrain::base::text::{
    diagnostic::Diagnostic,
    source::{Span, SyntaxKind, SyntaxNode, SyntaxTree},
};

/// The words after which suggested texts follow.
const LEADS: [&str; 12] = [
    "the form is ",
    "write it without quotes: ",
    "did you mean ",
    "write ",
    "write it like ",
    "write one of ",
    "write for example ",
    "such as ",
    "perhaps ",
    "add ",
    "remove ",
    "move ",
];

pub(super) struct Suggestion<'a> {
    pub(super) lead: &'static str,
    pub(super) text: &'a str,
    /// Whether the text is in backticks.
    is_quoted: bool,
    /// The prose after the text, which may say where it goes.
    tail: &'a str,
}

/// A file after a paste.
pub(super) struct Pasted {
    pub(super) text: String,
    pub(super) span: Span,
}

pub(super) fn suggestions(diagnostic: &Diagnostic) -> Vec<Suggestion<'_>> {
    let mut all = Vec::new();
    for line in diagnostic.help.iter().chain([&diagnostic.message]) {
        for lead in LEADS {
            for (start, _) in line.match_indices(lead) {
                if !line[..start].ends_with(char::is_alphabetic) && !is_in_brackets(&line[..start])
                {
                    read_alternatives(lead, &line[start + lead.len()..], &mut all);
                }
            }
        }
        // Choices with their meanings: `A` (…); `B(1)` (…)
        for choice in line.split("); ") {
            let explained = read_text(choice).filter(|(_, tail)| tail.starts_with(" ("));
            if let Some((text, tail)) = explained.filter(|_| choice.starts_with('`')) {
                all.push(Suggestion { lead: "write ", text, is_quoted: true, tail });
            }
        }
    }
    all.retain(Suggestion::is_about_the_file);
    all
}

/// Returns whether the text after `before` is part of a description in parentheses.
fn is_in_brackets(before: &str) -> bool {
    before.matches('(').count() > before.matches(')').count()
}

fn read_alternatives<'a>(lead: &'static str, mut rest: &'a str, all: &mut Vec<Suggestion<'a>>) {
    while let Some((text, tail)) = read_text(rest) {
        all.push(Suggestion { lead, text, is_quoted: rest.starts_with('`'), tail });
        let next = [", or ", ", ", " or "].iter().find_map(|it| tail.strip_prefix(it));
        let Some(next) = next else { return };
        rest = next;
    }
}

/// Splits off a text in backticks, or a value in RON.
fn read_text(prose: &str) -> Option<(&str, &str)> {
    if let Some(quoted) = prose.strip_prefix('`') {
        return quoted.split_once('`');
    }
    let is_truth = prose.starts_with("true") || prose.starts_with("false");
    if prose.is_empty() || prose.starts_with(char::is_lowercase) && !is_truth {
        return None;
    }
    let mut depth = 0;
    let mut is_in_string = false;
    for (index, letter) in prose.char_indices() {
        match letter {
            '"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            '(' | '[' | '{' => depth += 1,
            ' ' | ',' | ';' | '?' | ')' if depth == 0 => return Some(prose.split_at(index)),
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    Some((prose, ""))
}

impl Suggestion<'_> {
    /// Flags and commands are run instead, and a lower-case word alone only refers to a setting.
    fn is_about_the_file(&self) -> bool {
        let is_setting = self.text.chars().all(|it| it.is_lowercase() || "_.".contains(it))
            && !["true", "false"].contains(&self.text);
        let takes_a_word = ["did you mean ", "remove "].contains(&self.lead);
        let is_command = self.text.starts_with("--") || self.text.starts_with("splitbrain ");
        !is_command && (takes_a_word || !is_setting)
    }

    /// Returns the name of the field that the text sets.
    fn field(&self) -> Option<&str> {
        let (name, _) = self.text.split_once(": ")?;
        name.chars().all(|it| it.is_lowercase() || it == '_').then_some(name)
    }

    /// Returns the file after the paste. There are several if the prose leaves the place open, and
    /// none if this reader cannot find the place.
    pub(super) fn paste(&self, text: &str, diagnostic: &Diagnostic) -> Vec<Pasted> {
        let at = diagnostic.span;
        let Ok(tree) = SyntaxTree::parse(text) else { return vec![paste(text, at, self.text)] };
        let around = values_around(&tree.root, at);
        let value = around[0];
        let named_field = value.fields().iter().find(|field| field.name == at);
        let whole_field = named_field.map(|it| Span { start: at.start, end: it.value.span.end });
        let is_word = self.text.chars().all(|it| it.is_alphanumeric() || "_.-".contains(it));

        if self.lead == "remove " && self.tail.starts_with(" from each ") {
            return vec![without_all(text, &tree.root, self.text)];
        }
        if self.lead == "remove " {
            let mut fields = around.iter().flat_map(|node| node.fields());
            let Some(field) = fields.find(|it| it.name(text) == self.text) else { return vec![] };
            let whole = Span { start: field.name.start, end: field.value.span.end };
            return vec![paste(text, with_comma(text, whole), "")];
        }
        if self.lead == "move " {
            return whole_field.and_then(|it| self.moved(text, it)).into_iter().collect();
        }
        if self.lead == "did you mean " && is_word {
            return vec![self.as_name(text, at)];
        }
        if self.lead == "perhaps " && self.is_quoted && is_word {
            return vec![self.as_name(text, at)];
        }
        if self.tail.starts_with(" between its parentheses") {
            return insert(text, value, self.text).into_iter().collect();
        }
        if let Some(path) = self.named_place() {
            // A field that is unknown here is meant to go.
            let text =
                &whole_field.map_or(text.to_owned(), |it| replaced(text, with_comma(text, it), ""));
            let tree = SyntaxTree::parse(text).unwrap();
            let mut sections = tree.root.children().into_iter();
            let place = match path {
                "" => Some(&tree.root),
                _ => sections.find(|it| it.name(text) == Some(path)).or(tree.find(text, path).ok()),
            };
            return place.and_then(|it| self.set(text, it)).into_iter().collect();
        }
        if let Some(name) = self.field() {
            if let Some(whole) = whole_field {
                return vec![paste(text, whole, self.text)];
            }
            // A field for an entry of a map, such as a service, goes into its settings.
            if let Some(entry) = entry_with_key(&around, at) {
                return self.set(text, entry).into_iter().collect();
            }
            let owner = around.iter().find(|node| node.field(text, name).is_some());
            let places = owner.map_or(around.clone(), |owner| vec![owner]);
            return places.iter().filter_map(|place| self.set(text, place)).collect();
        }
        if self.lead == "add " {
            let list = around.iter().find(|node| matches!(node.kind, SyntaxKind::List(_)));
            return list.and_then(|list| insert(text, list, self.text)).into_iter().collect();
        }
        if let SyntaxKind::Map(entries) = &value.kind {
            let is_named = |key: &str| diagnostic.message.contains(&format!("`{key}`"));
            if let Some((_, entry)) =
                entries.iter().find(|(key, _)| key.string(text).is_some_and(is_named))
            {
                return vec![paste(text, entry.span, self.text)];
            }
        }
        let is_inside_text = value.kind == SyntaxKind::Scalar && value.span != at;
        vec![paste(text, if is_inside_text { at } else { value.span }, self.text)]
    }

    /// Returns the path in "to `checks`" or "in `run`". That of "beside `protocol`" is empty.
    fn named_place(&self) -> Option<&str> {
        if self.tail.starts_with(" beside `protocol`") {
            return Some("");
        }
        let rest = self.tail.strip_prefix(" to `").or(self.tail.strip_prefix(" in `"))?;
        rest.split('`').next()
    }

    fn as_name(&self, text: &str, at: Span) -> Pasted {
        if at.of(text).starts_with('"') {
            paste(text, at, &format!("\"{}\"", self.text))
        } else {
            paste(text, at, self.text)
        }
    }

    /// Sets the field in `place`, or adds the item to it.
    fn set(&self, text: &str, place: &SyntaxNode) -> Option<Pasted> {
        match place.fields().iter().find(|it| Some(it.name(text)) == self.field()) {
            Some(old) => {
                let whole = Span { start: old.name.start, end: old.value.span.end };
                Some(paste(text, whole, self.text))
            }
            None => insert(text, place, self.text),
        }
    }

    fn moved(&self, text: &str, field: Span) -> Option<Pasted> {
        let owner = self.tail.strip_prefix(" into `")?.split('(').next();
        let text = &replaced(text, with_comma(text, field), "");
        let tree = SyntaxTree::parse(text).ok()?;
        let parent =
            values_around(&tree.root, Span { end: field.start + 1, start: field.start - 1 })[0];
        insert(text, parent.children().into_iter().find(|it| it.name(text) == owner)?, self.text)
    }
}

/// Returns the values that contain `span`, from the innermost to the root.
fn values_around(root: &SyntaxNode, span: Span) -> Vec<&SyntaxNode> {
    let contains = |node: &&SyntaxNode| node.span.start <= span.start && span.end <= node.span.end;
    let mut around = vec![root];
    while let Some(inner) = around[0].children().into_iter().find(contains) {
        around.insert(0, inner);
    }
    around
}

/// Returns the value of the entry whose key is at `span`, if that value has fields.
fn entry_with_key<'n>(around: &[&'n SyntaxNode], span: Span) -> Option<&'n SyntaxNode> {
    let mut maps = around.iter().filter_map(|node| match &node.kind {
        SyntaxKind::Map(entries) => Some(entries),
        _ => None,
    });
    let (_, value) = maps.next()?.iter().find(|(key, _)| key.span == span)?;
    (!value.fields().is_empty()).then_some(value)
}

/// Removes every field of a name. Spaces take their place, which keeps the positions.
fn without_all(text: &str, root: &SyntaxNode, name: &str) -> Pasted {
    let mut result = text.to_owned();
    let mut nodes = vec![root];
    while let Some(node) = nodes.pop() {
        for field in node.fields().iter().filter(|field| field.name(text) == name) {
            let span =
                with_comma(text, Span { start: field.name.start, end: field.value.span.end });
            result = replaced(&result, span, &" ".repeat(span.end - span.start));
        }
        nodes.extend(node.children());
    }
    Pasted { text: result, span: Span { start: 0, end: 0 } }
}

fn paste(text: &str, span: Span, new: &str) -> Pasted {
    Pasted { text: replaced(text, span, new), span: Span { end: span.start + new.len(), ..span } }
}

/// Adds a field or an item at the start of a value's brackets.
fn insert(text: &str, value: &SyntaxNode, new: &str) -> Option<Pasted> {
    let start = value.body?.start + 1;
    Some(paste(text, Span { start, end: start }, &format!("{new}, ")))
}
