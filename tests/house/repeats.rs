//! Makes a page of the reference state each shared setting, choice or option once.
//!
//! ```text
//!   ## Crash                                ## Pause
//!     node: The node to crash.                node: The node to pause.
//!       Actor: The node at which …              Actor, Any: as in Crash.node
//!       Any: A random node.
//! ```
//!
//! `explain` and `--help` print a whole topic, so a page made of their output repeats what the
//! topics share. A repeated entry keeps its name, so that a search of the page finds it, and points
//! to its first occurrence. Entries are equal if their words are, including their defaults.
//!
//! Limits: entries are recognized by their layout. Text in another layout stays as it is.

use std::collections::BTreeMap;

/// A repetition stays unless a pointer saves this many words, since following one takes time too.
const SAVED_WORDS_MIN: usize = 10;
/// The deepest indentation of an option in a help text. Its description is deeper.
const OPTION_INDENT_MAX: usize = 6;

/// Replaces the repeated entries in a page's code blocks, and links each block to their sections.
pub(crate) fn state_once(page: &str) -> String {
    let mut writer = Writer::default();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        writer.write_line(line);
        if line.starts_with('#') {
            line.trim_matches(['#', ' ', '`']).clone_into(&mut writer.section);
        } else if line == "```text" {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            writer.write_block(&block);
        }
    }
    writer.page
}

/// Returns whether `page` already has all of an explanation apart from its title, as the choice
/// `Wipe` is under `Crash`.
pub(crate) fn is_on_page(explanation: &str, page: &str) -> bool {
    // Only a topic of its own has a heading above its fields.
    let content = |text: &str| words(text).join(" ").replace(" Settings:", "");
    let body = explanation.split_once("\n\n").map_or(explanation, |(_, body)| body);
    content(page).contains(&content(body))
}

/// A setting, a choice or an option, with its description and the entries inside it.
struct Entry<'a> {
    name: &'a str,
    /// The indentation and the comment marker for a line that replaces the entry.
    margin: &'a str,
    lines: &'a [&'a str],
}

/// The place of an entry's first occurrence.
#[derive(Clone, PartialEq)]
struct Origin {
    section: String,
    /// The section and the entries around this one, as in `Crash.node`.
    path: String,
}

#[derive(Default)]
struct Writer {
    page: String,
    section: String,
    /// By the words of each entry that has been written.
    origins: BTreeMap<String, Origin>,
    /// The other sections that the current block points to.
    cited: Vec<String>,
}

impl Writer {
    fn write_line(&mut self, line: &str) {
        self.page.extend([line, "\n"]);
    }

    fn write_block(&mut self, lines: &[&str]) {
        self.write_entries(lines, 0, &self.section.clone());
        self.write_line("```");
        let link = |name: String| format!("[{name}](#{})", name.to_lowercase().replace(' ', "-"));
        let links: Vec<String> = self.cited.drain(..).map(link).collect();
        if !links.is_empty() {
            self.write_line(&format!("\nSee {}.", links.join(", ")));
        }
    }

    /// Writes the lines from `at`, which lie inside the entries that `path` names.
    fn write_entries(&mut self, lines: &[&str], mut at: usize, path: &str) {
        while at < lines.len() {
            if let Some(end) = self.write_pointer(lines, at) {
                at = end;
            } else if let Some(entry) = entry_at(lines, at) {
                let origin = Origin { section: self.section.clone(), path: path.to_owned() };
                self.origins.entry(key(entry.lines)).or_insert(origin);
                self.write_line(entry.lines[0]);
                self.write_entries(entry.lines, 1, &format!("{path}.{}", entry.name));
                at += entry.lines.len();
            } else {
                self.write_line(lines[at]);
                at += 1;
            }
        }
    }

    /// Points to the origin of the repeated entries that begin at `start`, and returns their end.
    fn write_pointer(&mut self, lines: &[&str], start: usize) -> Option<usize> {
        let first = entry_at(lines, start)?;
        let origin = self.origins.get(&key(first.lines))?.clone();
        let mut names = vec![first.name];
        let mut end = start + first.lines.len();
        loop {
            let next_start = end + lines[end..].iter().take_while(|line| line.is_empty()).count();
            let Some(next) = entry_at(lines, next_start) else { break };
            if self.origins.get(&key(next.lines)) != Some(&origin) {
                break;
            }
            names.push(next.name);
            end = next_start + next.lines.len();
        }

        let pointer = format!("{}: as in {}", names.join(", "), origin.path);
        if words(&key(&lines[start..end])).len() < words(&pointer).len() + SAVED_WORDS_MIN {
            return None;
        }
        self.write_line(&format!("{}{pointer}", first.margin));
        if origin.section != self.section && !self.cited.contains(&origin.section) {
            self.cited.push(origin.section);
        }
        Some(end)
    }
}

/// Returns the words of a text without comment markers, which depend on where its lines wrap.
fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().filter(|word| *word != "//").collect()
}

fn key(lines: &[&str]) -> String {
    words(&lines.join(" ")).join(" ")
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with("//")
}

/// Splits a line into its indentation, with any comment marker, and its text.
fn split_margin(line: &str) -> (&str, &str) {
    line.split_at(line.len() - line.trim_start_matches([' ', '/']).len())
}

fn entry_at<'a>(lines: &'a [&'a str], at: usize) -> Option<Entry<'a>> {
    let rest = &lines[at..];
    if indent(rest.first()?) == 0 {
        return None;
    }
    let follows_comment = at > 0 && is_comment(lines[at - 1]);
    match (is_comment(rest[0]), follows_comment) {
        (true, false) => setting(rest).or_else(|| description(rest)),
        (true, true) => description(rest),
        (false, false) => option(rest).or_else(|| description(rest)),
        // This is the default of the setting that the comment describes.
        (false, true) => None,
    }
}

/// Reads a comment and the `name: default,` below it, up to the default's closing bracket.
fn setting<'a>(lines: &'a [&'a str]) -> Option<Entry<'a>> {
    let default = lines.iter().position(|line| !is_comment(line))?;
    let (name, value) = lines[default].trim_start().split_once(": ")?;
    let mut end = default + 1;
    if value.ends_with(['(', '[', '{']) {
        end += 1 + lines[end..].iter().position(|line| indent(line) == indent(lines[0]))?;
    }
    // As a comment, a pointer would seem to describe the next setting.
    Some(Entry { name, margin: &lines[0][..indent(lines[0])], lines: &lines[..end] })
}

/// Reads an option or an argument of a help text.
fn option<'a>(lines: &'a [&'a str]) -> Option<Entry<'a>> {
    let (margin, text) = split_margin(lines[0]);
    if margin.len() > OPTION_INDENT_MAX || !text.starts_with(['-', '<', '[']) {
        return None;
    }
    // A short description follows its option on the same line.
    let name = text.split("  ").next()?;
    let is_inside = |line: &&&str| line.is_empty() || indent(line) > OPTION_INDENT_MAX;
    let end = 1 + lines[1..].iter().take_while(is_inside).count();
    let last = lines[..end].iter().rposition(|line| !line.is_empty())?;
    Some(Entry { name, margin, lines: &lines[..=last] })
}

/// Reads a field or a choice, with its wrapped lines and the deeper ones.
fn description<'a>(lines: &'a [&'a str]) -> Option<Entry<'a>> {
    let (margin, text) = split_margin(lines[0]);
    let name = described_name(text)?;
    let is_inside = |line: &&&str| {
        let (other_margin, other_text) = split_margin(line);
        let is_wrapped = other_margin == margin && described_name(other_text).is_none();
        let is_deeper = other_margin.len() > margin.len() && other_margin.starts_with(margin);
        is_wrapped || is_deeper
    };
    let end = 1 + lines[1..].iter().take_while(is_inside).count();
    Some(Entry { name, margin, lines: &lines[..end] })
}

/// Returns the name in `name: A sentence`, `name (a type): A sentence` or `Name(…): A sentence`.
fn described_name(text: &str) -> Option<&str> {
    let (name, rest) = text.split_at(text.find(|c: char| !c.is_alphanumeric() && c != '_')?);
    if rest.trim_start().starts_with('(') {
        let has_wrapped_type = !rest.contains(')') && rest.trim_start().starts_with("(a ");
        return (rest.contains("):") || has_wrapped_type).then_some(name);
    }
    // A default such as `kind: Pivot,` is no sentence.
    let sentence = rest.strip_prefix(": ")?;
    let is_sentence = !sentence.starts_with(char::is_lowercase) && sentence.contains(' ');
    is_sentence.then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: &str = "A text that has enough words to make a pointer to it much shorter.";

    /// Returns what becomes of the second of two sections.
    fn second_section(first: &str, second: &str) -> String {
        let page = format!("## A\n```text\n{first}\n```\n## B\n```text\n{second}\n```\n");
        let page = state_once(&page);
        let (before, after) = page.split_once("## B\n```text\n").expect("the section stays");
        assert!(before.contains(first), "{page}");
        after.to_owned()
    }

    #[test]
    fn a_repeated_setting_keeps_its_name_and_links_to_the_first() {
        let block = format!("  // {LONG}\n  broker: (\n      // A count.\n      size: 1,\n  ),");
        assert_eq!(second_section(&block, &block), "  broker: as in A\n```\n\nSee [A](#a).\n");
    }

    #[test]
    fn a_setting_with_another_default_shares_only_its_choices() {
        let block =
            |default| format!("  // A mode.\n  //   On: {LONG}\n  //   Off: Not on.\n{default}");
        let second = second_section(&block("  mode: On,"), &block("  mode: Off,"));
        assert!(second.starts_with("  // A mode.\n  //   On, Off: as in A.mode\n  mode: Off,\n"));
    }

    #[test]
    fn an_option_is_replaced_only_if_its_default_is_equal_too() {
        let block =
            |runs| format!("      --budget\n          {LONG}\n\n          [default: {runs}]");
        assert!(second_section(&block(5), &block(5)).starts_with("      --budget: as in A\n```"));
        assert!(second_section(&block(5), &block(6)).starts_with(&block(6)));
    }

    #[test]
    fn a_short_repetition_stays() {
        let block = "  node: The node to crash.";
        assert_eq!(second_section(block, block), format!("{block}\n```\n"));
    }

    #[test]
    fn a_choice_that_its_fault_describes_needs_no_section() {
        let page = "  disk: The effect.\n    Wipe: The disk is\n    erased.\n";
        assert!(is_on_page("Wipe (a fault)\n\nThe disk is erased.\n", page));
        assert!(!is_on_page("Keep (a fault)\n\nThe disk is kept.\n", page));
    }
}
