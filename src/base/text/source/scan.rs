//! Parses RON text into a syntax tree.
//!
//! ```text
//! value ── "…" r#"…"# 'c' b"…"       scalar
//!       ├─ 5  -1.5e3  0.1%  50/s     scalar (unquoted quantities are accepted)
//!       ├─ Name                      unit
//!       ├─ Name? ( … )               unit, fields or tuple
//!       ├─ [ … ]                     list
//!       └─ { k: v, … }               map
//! ```
//!
//! A recursive-descent parser with one function per rule above. `ron` is not used because it keeps
//! no spans for parsed values and reports just one error, by line and column.
//!
//! Limits: top-level attributes are ignored, nesting depth is bounded, and a range is scanned as
//! one number.

use super::{
    super::diagnostic::{Code, Diagnostic},
    Field, Span, SyntaxKind, SyntaxNode, foreign_syntax,
};

/// Maximum nesting depth.
const DEPTH_MAX: usize = 128;

type ScanResult<T> = Result<T, Diagnostic>;

/// Parses the single value in `part` of the text.
pub(super) fn scan(text: &str, part: Span) -> ScanResult<SyntaxNode> {
    let source = text.get(..part.end).unwrap_or(text);
    scan_root(source, part).map_err(|diagnostic| foreign_syntax::refine(source, diagnostic))
}

fn scan_root(source: &str, part: Span) -> ScanResult<SyntaxNode> {
    let mut scanner =
        Scanner { text: source, at: part.start.min(source.len()), open_bracket: Vec::new() };
    if part.start == 0 {
        scanner.attributes()?;
    }
    let root = scanner.value()?;
    scanner.skip_whitespace()?;
    if scanner.at < source.len() {
        return Err(scanner.trailing_text_error());
    }
    Ok(root)
}

struct Scanner<'t> {
    text: &'t str,
    at: usize,
    /// Offsets of the open brackets, outermost first.
    open_bracket: Vec<usize>,
}

impl Scanner<'_> {
    fn value(&mut self) -> ScanResult<SyntaxNode> {
        self.skip_whitespace()?;
        let start = self.at;
        if self.scalar()? {
            return Ok(self.node(start, None, None, SyntaxKind::Scalar));
        }
        match self.peek() {
            Some('(') => self.parenthesized(None),
            Some('[') => self.list(),
            Some('{') => self.map(),
            _ => self.named(),
        }
    }

    /// Parses a name and its optional parenthesized body.
    fn named(&mut self) -> ScanResult<SyntaxNode> {
        let Some(name) = self.identifier() else {
            return Err(self.unexpected("a value"));
        };
        self.skip_whitespace()?;
        if self.peek() == Some('(') {
            return self.parenthesized(Some(name));
        }
        self.at = name.end;
        let constant = matches!(name.of(self.text), "true" | "false" | "inf" | "NaN");
        Ok(if constant {
            self.node(name.start, None, None, SyntaxKind::Scalar)
        } else {
            self.node(name.start, Some(name), None, SyntaxKind::Unit)
        })
    }

    /// Parses a parenthesized unit, struct or tuple.
    fn parenthesized(&mut self, name: Option<Span>) -> ScanResult<SyntaxNode> {
        let open = self.open_bracket()?;
        let mut fields = Vec::new();
        let mut items = Vec::new();
        while !self.close_bracket(')')? {
            let token = self.token();
            if matches!(self.peek(), None | Some(']' | '}')) {
                return Err(self.unexpected("`)`").help("a `)` is missing before it"));
            }
            let name = self.field_name()?;
            let others = if name.is_some() { items.len() } else { fields.len() };
            if 0 < others {
                return Err(mixed_fields_error(token, open));
            }
            match name {
                Some(name) => fields.push(Field { name, value: self.value()? }),
                None => items.push(self.value()?),
            }
            self.comma(')')?;
        }
        let kind = match (fields.is_empty(), items.is_empty()) {
            (true, true) => SyntaxKind::Unit,
            (false, _) => SyntaxKind::Fields(fields),
            (true, false) => SyntaxKind::Tuple(items),
        };
        let body = Span { start: open, end: self.at };
        Ok(self.node(name.map_or(open, |name| name.start), name, Some(body), kind))
    }

    fn list(&mut self) -> ScanResult<SyntaxNode> {
        let open = self.open_bracket()?;
        let mut items = Vec::new();
        while !self.close_bracket(']')? {
            items.push(self.value()?);
            self.comma(']')?;
        }
        let body = Span { start: open, end: self.at };
        Ok(self.node(open, None, Some(body), SyntaxKind::List(items)))
    }

    fn map(&mut self) -> ScanResult<SyntaxNode> {
        let open = self.open_bracket()?;
        let mut entries = Vec::new();
        while !self.close_bracket('}')? {
            let key = self.value()?;
            self.skip_whitespace()?;
            if !self.eat(":") {
                return Err(self.unexpected("`:` after this key"));
            }
            entries.push((key, self.value()?));
            self.comma('}')?;
        }
        let body = Span { start: open, end: self.at };
        Ok(self.node(open, None, Some(body), SyntaxKind::Map(entries)))
    }

    fn node(
        &self,
        start: usize,
        name: Option<Span>,
        body: Option<Span>,
        kind: SyntaxKind,
    ) -> SyntaxNode {
        SyntaxNode { span: Span { start, end: self.at }, name, body, kind }
    }

    /// Consumes `name:` if it comes next, and nothing otherwise.
    fn field_name(&mut self) -> ScanResult<Option<Span>> {
        let start = self.at;
        if let Some(name) = self.identifier() {
            self.skip_whitespace()?;
            if self.eat(":") {
                return Ok(Some(name));
            }
        }
        self.at = start;
        Ok(None)
    }
}

// Tokens.
impl<'t> Scanner<'t> {
    /// Consumes a string, character or number literal. Returns whether there was one.
    fn scalar(&mut self) -> ScanResult<bool> {
        let start = self.at;
        let byte = usize::from(self.rest().starts_with('b'));
        let after = &self.rest()[byte..];
        let hashes =
            after.strip_prefix('r').map(|raw| raw.len() - raw.trim_start_matches('#').len());
        match (after.chars().next(), hashes) {
            (Some('"'), _) => self.string(start, byte + 1)?,
            (Some('\''), _) => self.character(start, byte + 1)?,
            (_, Some(hashes)) if after[1 + hashes..].starts_with('"') => {
                self.raw_string(start, byte + hashes + 2, hashes)?;
            }
            (Some('0'..='9' | '+' | '-' | '.'), _) if byte == 0 => self.number(),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn string(&mut self, start: usize, opening: usize) -> ScanResult<()> {
        self.at += opening;
        let mut escaped = false;
        let end = self.rest().find(|c| {
            let ends = c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            ends
        });
        self.finish_literal(start, end, 1, "this text")
    }

    fn raw_string(&mut self, start: usize, opening: usize, hashes: usize) -> ScanResult<()> {
        self.at += opening;
        let closing = format!("\"{}", "#".repeat(hashes));
        self.finish_literal(start, self.rest().find(&closing), closing.len(), "this raw text")
    }

    fn character(&mut self, start: usize, opening: usize) -> ScanResult<()> {
        self.at += opening;
        let line = self.rest().lines().next().unwrap_or("");
        let skipped = match (line.strip_prefix('\\'), line.chars().next()) {
            (Some(escape), _) => 1 + escape.chars().next().map_or(0, char::len_utf8),
            (None, first) => first.map_or(0, char::len_utf8),
        };
        let end = line[skipped..].find('\'').map(|end| skipped + end);
        if let Some(end) = end {
            let span = Span { start, end: self.at + end + 1 };
            if let Some(diagnostic) = foreign_syntax::single_quotes(span, &line[..end]) {
                return Err(diagnostic);
            }
        }
        self.finish_literal(start, end, 1, "this character")
    }

    fn finish_literal(
        &mut self,
        start: usize,
        end: Option<usize>,
        length: usize,
        noun: &str,
    ) -> ScanResult<()> {
        if let Some(end) = end {
            self.at += end + length;
            return Ok(());
        }
        let line = self.text[start..].lines().next().unwrap_or("");
        let span = Span { start, end: start + line.trim_end().len() };
        Err(Diagnostic::error(Code::Syntax, span, format!("{noun} is never closed")))
    }

    /// Consumes a number or an unquoted quantity.
    fn number(&mut self) {
        let rest = self.rest();
        let mut before = '+';
        let mut characters = rest.char_indices().peekable();
        let mut end = rest.len();
        while let Some((at, c)) = characters.next() {
            let next = characters.peek().map_or(' ', |(_, next)| *next);
            let inside = match c {
                '_' | '.' | '%' => true,
                '+' | '-' => at == 0 || matches!(before, 'e' | 'E'),
                '/' => next.is_alphanumeric(),
                '=' => before == '.',
                _ => c.is_alphanumeric(),
            };
            if !inside {
                end = at;
                break;
            }
            before = c;
        }
        self.at += end;
    }

    fn identifier(&mut self) -> Option<Span> {
        let start = self.at;
        let rest = self.rest();
        let raw = if rest.starts_with("r#") { 2 } else { 0 };
        let word = &rest[raw..];
        word.chars().next().filter(|c| *c == '_' || c.is_alphabetic())?;
        let length = word.find(|c: char| c != '_' && !c.is_alphanumeric()).unwrap_or(word.len());
        self.at += raw + length;
        Some(Span { start, end: self.at })
    }

    /// Skips white space and comments.
    fn skip_whitespace(&mut self) -> ScanResult<()> {
        loop {
            let rest = self.rest();
            let trimmed = rest.trim_start_matches(|c: char| {
                c.is_whitespace() || matches!(c, '\u{200e}' | '\u{200f}')
            });
            self.at += rest.len() - trimmed.len();
            if trimmed.starts_with("//") {
                self.at += trimmed.find('\n').unwrap_or(trimmed.len());
            } else if trimmed.starts_with("/*") {
                self.block_comment()?;
            } else {
                return Ok(());
            }
        }
    }

    /// Skips a possibly nested block comment.
    fn block_comment(&mut self) -> ScanResult<()> {
        let start = self.at;
        let mut nested = 0_usize;
        loop {
            if self.eat("/*") {
                nested += 1;
            } else if self.eat("*/") {
                nested -= 1;
            } else if let Some(c) = self.peek() {
                self.at += c.len_utf8();
            } else {
                let span = Span { start, end: start + 2 };
                return Err(Diagnostic::error(Code::Syntax, span, "this comment is never closed"));
            }
            if nested == 0 {
                return Ok(());
            }
        }
    }

    /// Skips `#![…]` at the top.
    fn attributes(&mut self) -> ScanResult<()> {
        self.skip_whitespace()?;
        while self.peek() == Some('#') {
            let start = self.at;
            self.at += 1;
            self.skip_whitespace()?;
            if !self.eat("!") {
                return Err(self.unexpected("`!` of an attribute"));
            }
            self.skip_whitespace()?;
            while self.peek() != Some(']') {
                if self.scalar()? {
                    continue;
                }
                let Some(c) = self.peek() else {
                    return self.finish_literal(start, None, 0, "this attribute");
                };
                self.at += c.len_utf8();
            }
            self.at += 1;
            self.skip_whitespace()?;
        }
        Ok(())
    }

    fn open_bracket(&mut self) -> ScanResult<usize> {
        let open = self.at;
        self.open_bracket.push(open);
        self.at += 1;
        if self.open_bracket.len() <= DEPTH_MAX {
            return Ok(open);
        }
        let message = format!("more than {DEPTH_MAX} brackets are open here");
        Err(Diagnostic::error(Code::Syntax, Span { start: open, end: self.at }, message)
            .help("close the brackets before, or nest less: one `If` can join conditions with AND"))
    }

    /// Consumes the closing bracket when it is next.
    fn close_bracket(&mut self, bracket: char) -> ScanResult<bool> {
        self.skip_whitespace()?;
        let closed = self.peek() == Some(bracket);
        if closed {
            self.at += 1;
            self.open_bracket.pop();
        }
        Ok(closed)
    }

    /// Consumes a comma, which is optional before the closing bracket.
    fn comma(&mut self, bracket: char) -> ScanResult<()> {
        let before = self.at;
        self.skip_whitespace()?;
        if self.eat(",") || self.peek() == Some(bracket) {
            return Ok(());
        }
        let last = self.text[..before].chars().next_back().map_or(0, char::len_utf8);
        let end = Span { start: before - last, end: before };
        let diagnostic = self.unexpected(&format!("`,` or `{bracket}`"));
        Err(diagnostic.secondary(end, "the value before ends here"))
    }

    fn eat(&mut self, token: &str) -> bool {
        let taken = self.rest().starts_with(token);
        self.at += if taken { token.len() } else { 0 };
        taken
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }
}

// Errors.
impl Scanner<'_> {
    fn unexpected(&self, expected: &str) -> Diagnostic {
        let token = self.token();
        let found = match token.of(self.text) {
            "" => "the end of the text".to_owned(),
            token => format!("`{token}`"),
        };
        let message = format!("expected {expected}, found {found}");
        let diagnostic = Diagnostic::error(Code::Syntax, token, message).label("unexpected");
        match self.open_bracket.last() {
            Some(&start) => diagnostic.secondary(Span { start, end: start + 1 }, "opened here"),
            None => diagnostic,
        }
    }

    /// Returns the span of the word or single character at the current position.
    fn token(&self) -> Span {
        let rest = self.rest();
        let word = rest.find(|c: char| c != '_' && !c.is_alphanumeric()).unwrap_or(rest.len());
        let length = word.max(rest.chars().next().map_or(0, char::len_utf8));
        Span { start: self.at, end: self.at + length }
    }

    fn trailing_text_error(&self) -> Diagnostic {
        let message = "there is text after the end of the value";
        let diagnostic = Diagnostic::error(Code::Unreadable, self.token(), message);
        match self.peek() {
            Some(')' | ']' | '}') => diagnostic.help("one bracket too many is closed"),
            _ => diagnostic,
        }
    }
}

fn mixed_fields_error(token: Span, open: usize) -> Diagnostic {
    let message = "values with and without a name are mixed in one pair of parentheses";
    Diagnostic::error(Code::Syntax, token, message)
        .label("unlike those before it")
        .secondary(Span { start: open, end: open + 1 }, "opened here")
        .help("name all of them, `name: value`, or none; or close the parenthesis before")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::SyntaxTree;
    use super::*;

    /// Parses invalid `text`, and returns the error's code, offending token and message.
    fn parse_error(text: &str) -> (Code, String, String) {
        let diagnostic = SyntaxTree::parse(text).unwrap_err();
        for other in &diagnostic.secondary {
            assert!(text.get(other.span.start..other.span.end).is_some(), "{text}");
        }
        (diagnostic.code, diagnostic.span.of(text).to_owned(), diagnostic.message)
    }

    fn walk(node: &SyntaxNode, visit: &mut impl FnMut(&SyntaxNode)) {
        visit(node);
        node.children().into_iter().for_each(|child| walk(child, visit));
    }

    #[test]
    fn attributes_and_comments_are_skipped() {
        let text = "// a\n#![enable(implicit_some)]\n# ! [schema = \"]\"] /* b /* c */ */ Some(5)";
        let root = SyntaxTree::parse(text).expect("the test input is well formed").root;
        assert_eq!(root.text(text), "Some(5)");
    }

    #[test]
    fn every_scalar_is_one_token() {
        for text in [
            r#""a\"b\\""#,
            "r##\"a\"#b\"##",
            "'\\''",
            "'\"'",
            "b'x'",
            "b\"x\"",
            "'\\u{e9}'",
            "true",
        ] {
            let root = SyntaxTree::parse(text)
                .unwrap_or_else(|diagnostic| panic!("{text}: {diagnostic:?}"))
                .root;
            assert_eq!((root.kind, root.span.end), (SyntaxKind::Scalar, text.len()), "{text}");
        }
    }

    #[test]
    fn a_raw_identifier_matches_without_its_prefix() {
        let text = "(r#type: r#Fn(1), rx: r)";
        let root = SyntaxTree::parse(text).expect("the test input is well formed").root;
        assert_eq!(
            root.field(text, "type").expect("the test input is well formed").name(text),
            Some("Fn")
        );
        assert_eq!(
            root.field(text, "rx").expect("the test input is well formed").name(text),
            Some("r")
        );
    }

    #[test]
    fn maps_expose_their_keys_and_values() {
        let text = "{\"a\": 1, (2, 3): [],}";
        let SyntaxKind::Map(entries) =
            SyntaxTree::parse(text).expect("the test input is well formed").root.kind
        else {
            panic!("expected a map")
        };
        let texts: Vec<_> = entries.iter().map(|(k, v)| (k.text(text), v.text(text))).collect();
        assert_eq!(texts, [("\"a\"", "1"), ("(2, 3)", "[]")]);
    }

    #[test]
    fn syntax_errors_point_at_the_offending_token() {
        for (text, token, message) in [
            ("(a: 1 b: 2)", "b", "expected `,` or `)`, found `b`"),
            ("(a: [1, 2)", ")", "expected `,` or `]`, found `)`"),
            ("(a: , b: 2)", ",", "expected a value, found `,`"),
            ("{1 2}", "2", "expected `:` after this key, found `2`"),
            ("[é b]", "b", "expected `,` or `]`, found `b`"),
            ("(a: 1", "", "expected `,` or `)`, found the end of the text"),
            ("", "", "expected a value, found the end of the text"),
            ("(a: \"x\n)", "\"x", "this text is never closed"),
            ("/* a /* b */ 1", "/*", "this comment is never closed"),
            ("#![x", "#![x", "this attribute is never closed"),
        ] {
            assert_eq!(parse_error(text), (Code::Syntax, token.to_owned(), message.to_owned()));
        }
    }

    #[test]
    fn named_and_positional_values_do_not_mix() {
        let (code, token, _) = parse_error("Before(Step(\"x\"), nth: 1)");
        assert_eq!((code, token.as_str()), (Code::Syntax, "nth"));
    }

    #[test]
    fn trailing_text_is_rejected() {
        assert_eq!(parse_error("(a: 1))").0, Code::Unreadable);
        assert_eq!(parse_error("1 2").1, "2");
    }

    #[test]
    fn deep_nesting_is_rejected_without_a_stack_overflow() {
        for bracket in ["[", "(", "{", "A(", "(a:"] {
            assert_eq!(parse_error(&bracket.repeat(1_000_000)).0, Code::Syntax);
        }
        assert_eq!(parse_error(&"/*".repeat(1_000_000)).0, Code::Syntax);
        let nested = format!("{}{}", "[".repeat(DEPTH_MAX), "]".repeat(DEPTH_MAX));
        assert!(SyntaxTree::parse(&nested).is_ok());
    }

    #[test]
    fn a_fragment_is_scanned_with_file_offsets() {
        let text = "(a: B(c: 1), d: 2)";
        let part = SyntaxTree::parse(text)
            .expect("the test input is well formed")
            .root
            .field(text, "a")
            .expect("the test input is well formed")
            .clone();
        assert_eq!(
            SyntaxTree::parse_part(text, part.span).expect("the test input is well formed").root,
            part
        );
    }

    /// Generates syntactically valid RON text with nested values.
    fn well_formed() -> impl Strategy<Value = String> {
        let scalar = prop_oneof![
            Just("5".to_owned()),
            Just("\"a \\\" b\"".to_owned()),
            Just("r#\"x\"#".to_owned()),
            Just("'('".to_owned()),
            Just("-1.5e-3".to_owned()),
            Just("Abort".to_owned()),
            Just("true".to_owned()),
            Just("None /* ) */".to_owned()),
        ];
        scalar.prop_recursive(4, 40, 4, |inner| {
            let items = prop::collection::vec(inner, 0..4);
            (items, 0..5, any::<bool>()).prop_map(|(items, shape, comma)| {
                let end = if comma && !items.is_empty() { ",\n// )\n" } else { " " };
                let named: Vec<String> = items.iter().map(|item| format!("f : {item}")).collect();
                let pairs: Vec<String> = items.iter().map(|item| format!("1: {item}")).collect();
                match shape {
                    0 => format!("[{}{end}]", items.join(", ")),
                    1 => format!("Name ({}{end})", items.join(", ")),
                    2 => format!("({}{end})", items.join(" , ")),
                    3 => format!("N( {}{end})", named.join(",")),
                    _ => format!("{{{}{end}}}", pairs.join(",")),
                }
            })
        })
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]

        #[test]
        fn scanning_never_panics_and_spans_stay_in_bounds(
            text in "([\\[\\](){},:\"'#!/*\\\\rb5.s%+\\-_ \nAé]|Name|//|r#\"|b'){0,40}"
        ) {
            match SyntaxTree::parse(&text) {
                Ok(tree) => walk(&tree.root, &mut |node| {
                    assert!(text.get(node.span.start..node.span.end).is_some());
                    assert!(text.get(node.anchor().start..node.anchor().end).is_some());
                    let _ = node.string(&text);
                }),
                Err(diagnostic) => {
                    prop_assert!(text.get(diagnostic.span.start..diagnostic.span.end).is_some());
                    for other in diagnostic.secondary {
                        prop_assert!(text.get(other.span.start..other.span.end).is_some());
                    }
                }
            }
        }

        #[test]
        fn every_subtree_rescans_to_the_same_node(text in well_formed()) {
            let tree = SyntaxTree::parse(&text).expect("the test input is well formed");
            walk(&tree.root, &mut |node| {
                assert_eq!(&SyntaxTree::parse_part(&text, node.span).expect("the test input is well formed").root, node);
                for child in node.children() {
                    assert!(node.span.start <= child.span.start && child.span.end <= node.span.end);
                }
            });
        }

        #[test]
        fn ron_rejects_what_the_scanner_rejects(
            text in well_formed(),
            cut in any::<prop::sample::Index>(),
        ) {
            let source: Vec<char> = text.chars().collect();
            let text: String = source[..cut.index(source.len() + 1)].iter().collect();
            if SyntaxTree::parse(&text).is_err() {
                prop_assert!(ron::from_str::<ron::Value>(&text).is_err(), "{text}");
            }
        }
    }
}
