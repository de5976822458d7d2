//! The book's hand-written pages, split into sections that `explain` searches and prints.
//!
//! ```text
//!   book/src/system/sql.md ──▶ "# SQL…" "## Actions" "### Fields" … ──▶ Section
//!   "system/sql.md#actions" ──▶ that section and its subsections
//! ```
//!
//! A section's address is its link from the book's root. Printed links are rewritten to that form,
//! so each can be passed to `explain`. The WebAssembly build embeds no pages.

use crate::base::{assets::BOOK, text::diagnostic::suggest};

/// A heading and the text up to the next heading.
pub(super) struct Section {
    page: &'static str,
    /// 1 for the page's title.
    level: usize,
    pub(super) heading: &'static str,
    /// Includes the heading's line.
    lines: Vec<Line>,
}

#[derive(Clone, Copy)]
struct Line {
    text: &'static str,
    /// Whether the line is inside a code block, or is one of its fences.
    is_code: bool,
}

impl Section {
    /// Returns the link to the section. The page's path alone stands for its title.
    pub(super) fn address(&self) -> String {
        match self.level {
            1 => self.page.to_owned(),
            _ => format!("{}#{}", self.page, self.anchor()),
        }
    }

    /// Returns whether this is one recipe of the page of recipes.
    pub(super) fn is_recipe(&self) -> bool {
        self.page == "recipes.md" && self.level == 3
    }

    /// Returns the anchor that mdBook derives from the heading.
    fn anchor(&self) -> String {
        let kept = self.heading.chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    }

    /// Returns the paragraphs, list items and table rows as plain text, without code and pictures.
    pub(super) fn paragraphs(&self) -> Vec<String> {
        let mut paragraphs = vec![String::new()];
        for Line { text, is_code } in self.lines.iter().skip(1) {
            if *is_code || text.is_empty() || text.starts_with("![") {
                paragraphs.push(String::new());
            } else if text.starts_with("|-") {
                paragraphs.pop(); // The table's header.
            } else if text.starts_with('|') {
                paragraphs.push(text.trim_matches('|').replace(" | ", ": "));
            } else if let Some(item) = text.strip_prefix("- ") {
                paragraphs.push(item.to_owned());
            } else if let Some(paragraph) = paragraphs.last_mut() {
                paragraph.extend([" ", *text]);
            }
        }
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        let plain = |text: &String| replace_links(text, |label, _| label.to_owned());
        paragraphs.iter().map(|paragraph| plain(paragraph).replace("**", "")).collect()
    }
}

/// Returns the sections of all pages.
pub(super) fn sections() -> impl Iterator<Item = Section> {
    pages().flat_map(|(page, text)| split(page, text))
}

fn pages() -> impl Iterator<Item = (&'static str, &'static str)> {
    BOOK.files().iter().copied().filter(|(page, _)| *page != "SUMMARY.md")
}

fn split(page: &'static str, text: &'static str) -> Vec<Section> {
    let mut sections = Vec::<Section>::new();
    let mut is_open = false;
    for text in text.lines() {
        let is_fence = text.trim_start().starts_with("```");
        is_open ^= is_fence;
        let is_code = is_open || is_fence;
        let level = text.bytes().take_while(|byte| *byte == b'#').count();
        if !is_code && level > 0 && text[level..].starts_with(' ') {
            sections.push(Section {
                page,
                level,
                heading: text[level..].trim(),
                lines: Vec::new(),
            });
        }
        if let Some(section) = sections.last_mut() {
            section.lines.push(Line { text, is_code });
        }
    }
    sections
}

/// Returns whether a topic has the form of a link to a page.
pub(crate) fn is_address(topic: &str) -> bool {
    let page = topic.split_once('#').map_or(topic, |(page, _)| page);
    page.rsplit_once('.').is_some_and(|(_, extension)| extension == "md")
}

/// Returns the Markdown of a page, or of a section with its subsections.
///
/// # Errors
/// Returns a message with a suggestion if there is no such page or section.
pub(crate) fn read(address: &str) -> Result<String, String> {
    let address = address.trim_start_matches("book/src/");
    let (page, anchor) = address.split_once('#').unwrap_or((address, ""));
    let Some((page, text)) = pages().find(|(known, _)| *known == page) else {
        return Err(unknown_page(page));
    };
    let sections = split(page, text);
    let start = sections.iter().position(|it| anchor.is_empty() || it.anchor() == anchor);
    let Some((first, rest)) = start.and_then(|start| sections[start..].split_first()) else {
        let anchors: Vec<String> = sections.iter().skip(1).map(Section::anchor).collect();
        return Err(format!("{page} has no section `{anchor}`; it has {}", anchors.join(", ")));
    };
    let subsections = rest.iter().take_while(|section| section.level > first.level);
    let mut lines = Vec::new();
    for line in std::iter::once(first).chain(subsections).flat_map(|section| &section.lines) {
        let link = |label: &str, target: &str| format!("[{label}]({})", resolve(page, target));
        lines.push(if line.is_code {
            line.text.to_owned()
        } else {
            replace_links(line.text, link)
        });
    }
    Ok(format!("{}\n", lines.join("\n").trim_end()))
}

fn unknown_page(page: &str) -> String {
    if page.starts_with("reference/") {
        return format!(
            "{page} collects the pages of `explain`; `splitbrain explain --all` lists them"
        );
    }
    let known = || pages().map(|(known, _)| known);
    let in_folder = known().find(|known| known.rsplit('/').next() == Some(page));
    let hint = match in_folder {
        Some(known) => Some(format!(", did you mean `{known}`?")),
        None => suggest(page, known()).map(|near| format!(", did you mean `{near}`?")),
    };
    format!("the built-in book has no page `{page}`{}", hint.unwrap_or_default())
}

/// Returns the target of a link on `page` as a path from the book's root.
fn resolve(page: &str, target: &str) -> String {
    if target.contains("://") {
        return target.to_owned();
    }
    if target.starts_with('#') {
        return format!("{page}{target}");
    }
    let mut path: Vec<&str> = page.split('/').collect();
    path.pop();
    for part in target.split('/') {
        match (part, path.last()) {
            ("..", Some(last)) if *last != ".." => _ = path.pop(),
            _ => path.push(part),
        }
    }
    path.join("/")
}

/// Replaces each `[label](target)` with `replacement(label, target)`.
fn replace_links(text: &str, replacement: impl Fn(&str, &str) -> String) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("](")
        && let Some((before, label)) = before.rsplit_once('[')
        && let Some((target, after)) = after.split_once(')')
    {
        replaced.extend([before, replacement(label, target).as_str()]);
        rest = after;
    }
    replaced + rest
}
