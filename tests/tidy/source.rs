//! A Rust file as the coding rules need it: its header, code, imports and functions.
//!
//! ```text
//!   text ──blank comments and literals──▶ code ──blank what is under cfg(test)──▶ production
//!                                                   └─▶ imports   functions   marks of a word
//! ```
//!
//! Blanking preserves every line and column, so that an offset still maps to its line and no rule
//! has to handle strings. A real parser was rejected: it would be the largest dependency of the
//! crate, for rules that need only brackets and words.
//!
//! Limits: block comments do not nest, and a path that a macro puts together is not seen.

/// Files of src that their parents include under `#[cfg(test)]`.
const TEST_FILES: [&str; 6] = [
    "/tests.rs",
    "base/amount.rs",
    "/property_tests.rs",
    "/fixture.rs",
    "/litmus.rs",
    "/differential_tests.rs",
];
/// Test modules of several files.
const TEST_MODULES: [&str; 3] =
    ["src/sql/postgres_tests", "src/sql/tests/", "src/engine/replay/tests/"];

/// The subfolders that are layers of their own, with their own rules.
pub(crate) const NESTED_LAYERS: [(&str, &[&str]); 7] = [
    ("vocabulary", &["blueprint"]),
    ("checkers", &["trackers", "logs"]),
    ("protocols", &["blocks", "workload", "system"]),
    ("search", &["explore"]),
    ("report", &["causality", "diagnosis"]),
    ("teaching", &["course", "manual", "editor", "playground"]),
    ("linux", &["kernel", "support", "tracer"]),
];

/// Returns whether `name` is a layer of its own inside the top-level module `folder`.
pub(crate) fn is_nested_layer(folder: &str, name: &str) -> bool {
    NESTED_LAYERS.iter().any(|(parent, layers)| *parent == folder && layers.contains(&name))
}

/// Drops the start of a module's path, if a nested layer follows.
fn from_layer<T: AsRef<str>>(mut names: Vec<T>) -> Vec<T> {
    if matches!(&names[..], [folder, name, ..] if is_nested_layer(folder.as_ref(), name.as_ref())) {
        names.remove(0);
    }
    names
}

/// One Rust file.
#[derive(Clone)]
pub(crate) struct Source {
    /// From the root of the repository, with slashes: `src/engine/api/context.rs`.
    pub(crate) path: String,
    /// The unmodified text.
    pub(crate) text: String,
    /// Comments, strings and characters blanked.
    pub(crate) code: String,
    /// The code without items under `#[cfg(test)]`.
    pub(crate) production: String,
}

/// A function with its body.
pub(crate) struct Function<'a> {
    pub(crate) line: usize,
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
}

impl Source {
    pub(crate) fn new(path: String, text: String) -> Self {
        let code = without_comments_and_literals(&text);
        let mut production = without_items(&code, "#[cfg(test)]");
        let is_test =
            TEST_FILES.iter().any(|file| path.starts_with("src/") && path.ends_with(file));
        if is_test || TEST_MODULES.iter().any(|module| path.starts_with(module)) {
            production = blank(&code);
        }
        Self { path, text, code, production }
    }

    /// Returns the lines of the file's leading `//!` comment.
    pub(crate) fn header(&self) -> Vec<&str> {
        self.text.lines().map_while(|line| line.strip_prefix("//!")).collect()
    }

    /// Returns the file's path from its layer on, such as `["blocks", "rpc", "caller"]`.
    pub(crate) fn path_in_layer(&self) -> Vec<&str> {
        from_layer(self.path.trim_end_matches(".rs").split('/').skip(1).collect())
    }

    /// Returns the layer that the file belongs to, such as `engine`, `blocks`, `lib` or `main`.
    pub(crate) fn layer(&self) -> &str {
        self.path_in_layer()[0]
    }

    /// The file name, without folder and extension.
    pub(crate) fn stem(&self) -> &str {
        self.path.trim_end_matches(".rs").rsplit('/').next().unwrap_or_default()
    }

    /// Returns the line of each `crate::` or `super::` path in non-test code, and that path from its
    /// layer on, with `{…}` groups expanded.
    pub(crate) fn imports(&self) -> Vec<(usize, Vec<String>)> {
        let mut found = Vec::new();
        for root in ["crate::", "super::"] {
            for offset in word_offsets(&self.production, root) {
                if !self.production[..offset].ends_with("::") {
                    collect_paths(&self.production, &mut { offset }, "", &mut found);
                }
            }
        }
        let absolute = |path: &String| from_layer(from_root(self.module(), path));
        found.iter().map(|(line, path)| (*line, absolute(path))).collect()
    }

    /// Returns the line and text of each attribute, with string literals replaced by spaces.
    pub(crate) fn attributes(&self) -> Vec<(usize, &str)> {
        let starts = ["#[", "#!["].into_iter();
        let inside = starts.flat_map(|open| {
            word_offsets(&self.code, open).into_iter().map(|offset| offset + open.len())
        });
        let whole = |from: usize| &self.code[from..item_end(&self.code, from)];
        inside.map(|from| (line_of(&self.code, from), whole(from))).collect()
    }

    /// Returns the file's function definitions, except those in macros and test code.
    pub(crate) fn functions(&self) -> Vec<Function<'_>> {
        let code = without_items(&self.production, "macro_rules!");
        let named = |offset: &usize| self.production[offset + 3..].starts_with(is_identifier_char);
        let starts = word_offsets(&code, "fn ").into_iter().filter(named);
        starts.map(|start| self.function(start)).collect()
    }

    /// Parses the function whose `fn` keyword is at the offset `start`.
    fn function(&self, start: usize) -> Function<'_> {
        let text = &self.production[start..item_end(&self.production, start)];
        let name = text[3..].split(|c| !is_identifier_char(c)).next().unwrap_or_default();
        Function { line: line_of(&self.production, start), name, text }
    }

    /// Returns the file's module path, such as `["engine", "ctx"]` for `src/engine/ctx.rs`.
    fn module(&self) -> Vec<String> {
        let path = self.path.trim_start_matches("src/").trim_end_matches(".rs");
        let names = path.split('/').filter(|name| !["mod", "lib", "main"].contains(name));
        names.map(String::from).collect()
    }
}

/// Returns the byte offsets at which `word` occurs as a whole word, so `f64` does not match `f64x`.
pub(crate) fn word_offsets(code: &str, word: &str) -> Vec<usize> {
    let glued = |outer: Option<char>, inner: Option<char>| {
        outer.is_some_and(is_identifier_char) && inner.is_some_and(is_identifier_char)
    };
    let whole = |offset: &usize| {
        let (before, after) = (&code[..*offset], &code[offset + word.len()..]);
        !glued(before.chars().last(), word.chars().next())
            && !glued(after.chars().next(), word.chars().last())
    };
    code.match_indices(word).map(|(offset, _)| offset).filter(whole).collect()
}

/// The number of the line that an offset is on.
pub(crate) fn line_of(code: &str, offset: usize) -> usize {
    1 + code[..offset].matches('\n').count()
}

/// Returns the offset at which a Rust item ends: after its first block or top-level semicolon.
fn item_end(code: &str, from: usize) -> usize {
    let mut depth = 0;
    for (offset, c) in code[from..].char_indices() {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth == 0 => return from + offset,
            '}' if depth == 1 => return from + offset + 1,
            ')' | ']' | '}' => depth -= 1,
            ';' if depth == 0 => return from + offset + 1,
            _ => {}
        }
    }
    code.len()
}

/// Replaces each item that starts with `marker` by spaces.
fn without_items(code: &str, marker: &str) -> String {
    let mut kept = String::new();
    let mut from = 0;
    for start in word_offsets(code, marker) {
        if from <= start {
            let end = item_end(code, start + marker.len());
            kept += &code[from..start];
            kept += &blank(&code[start..end]);
            from = end;
        }
    }
    kept + &code[from..]
}

fn without_comments_and_literals(text: &str) -> String {
    let (mut code, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        let in_a_word = code.ends_with(is_identifier_char);
        let blanked = if in_a_word && first == 'r' { 0 } else { comment_or_literal_length(rest) };
        if blanked == 0 {
            code.push(if first.is_ascii() { first } else { '?' });
        } else {
            code += &blank(&rest[..blanked]);
        }
        rest = &rest[blanked.max(first.len_utf8())..];
    }
    code
}

/// The length of the comment or literal at the start of a text; zero for other text.
fn comment_or_literal_length(text: &str) -> usize {
    let until = |from: usize, end: &str| {
        text[from..].find(end).map_or(text.len(), |length| from + length + end.len())
    };
    let mut chars = text.chars();
    match (chars.next(), chars.next(), chars.next()) {
        (Some('/'), Some('/'), _) => text.find('\n').unwrap_or(text.len()),
        (Some('/'), Some('*'), _) => until(2, "*/"),
        (Some('\''), Some('\\'), Some(_)) => until(3, "'"),
        (Some('\''), Some(inner), Some('\'')) => 2 + inner.len_utf8(),
        (Some('"'), ..) => string_literal_length(text),
        (Some('r'), Some('"' | '#'), _) => {
            let hashes = text[1..].len() - text[1..].trim_start_matches('#').len();
            let quoted = text[1 + hashes..].starts_with('"');
            if quoted { until(2 + hashes, &format!("\"{}", "#".repeat(hashes))) } else { 0 }
        }
        _ => 0,
    }
}

/// The length of the string literal at the start of a text.
fn string_literal_length(text: &str) -> usize {
    let mut escaped = false;
    for (offset, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return offset + 1,
            _ => {}
        }
    }
    text.len()
}

/// Parses the `use` tree at offset `at`, and adds each path with its line to `found`. For example,
/// `a::{b, c::d}` adds `a::b` and `a::c::d`.
fn collect_paths(code: &str, at: &mut usize, path: &str, found: &mut Vec<(usize, String)>) {
    let skip_blanks = |at: usize| code.len() - code[at..].trim_start().len();
    *at = skip_blanks(*at);
    if code[*at..].starts_with('{') {
        *at += 1;
        while *at < code.len() && !code[*at..].starts_with('}') {
            collect_paths(code, at, path, found);
            *at += code[*at..].find([',', '}']).unwrap_or(code.len() - *at);
            *at = skip_blanks(*at + usize::from(code[*at..].starts_with(',')));
        }
        *at += 1;
        return;
    }
    let rest = &code[*at..];
    let length = rest.find(|c| !is_identifier_char(c) && c != '*').unwrap_or(rest.len());
    let path = format!("{path}{}", &rest[..length]);
    let line = line_of(code, *at);
    *at += length;
    if rest[length..].starts_with("::") {
        *at += 2;
        collect_paths(code, at, &(path + "::"), found);
    } else {
        found.push((line, path));
    }
}

/// Resolves a path written in `module` to its segments from the crate root.
fn from_root(module: Vec<String>, path: &str) -> Vec<String> {
    let mut names = module;
    for name in path.split("::").filter(|name| !name.is_empty()) {
        match name {
            "crate" => names.clear(),
            "super" => _ = names.pop(),
            _ => names.push(String::from(name)),
        }
    }
    names
}

/// Replaces every character except line breaks with a space.
fn blank(text: &str) -> String {
    text.chars().map(|c| if c == '\n' { '\n' } else { ' ' }).collect()
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
