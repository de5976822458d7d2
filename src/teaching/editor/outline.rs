//! A parser for unfinished RON, which accepts every text.
//!
//! ```text
//!   Read("ord|), Reply]      a string that no separator follows ends at the cursor
//!   (do: [Read(|], on: …)    a bracket closes the unclosed brackets inside it
//!   (workers: | queue: 5)    a value or a comma may be missing
//! ```
//!
//! The loader's parser stops at the first error, and a file that is being typed usually has one.
//!
//! Limits: after an unclosed bracket, later fields may end up one level too deep.

use crate::base::text::source::Span;

/// Brackets that are nested deeper are ignored, which bounds the recursion.
const DEPTH_MAX: usize = 128;
const PUNCTUATION: &str = "()[]{},:";

/// A word, a number or a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'t> {
    pub(super) span: Span,
    /// The part between the quotes, or all of a word.
    pub(super) content: Span,
    /// The text of `content`, with its escapes.
    pub(super) text: &'t str,
    pub(super) is_string: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The gap after a colon.
    Missing,
    Token,
    Parentheses,
    List,
    Map,
}

/// A value, with the field name or map key before it.
#[derive(Debug)]
pub(super) struct Node<'t> {
    pub(super) key: Option<Token<'t>>,
    /// The scalar, or the name before the parentheses.
    pub(super) head: Option<Token<'t>>,
    pub(super) kind: Kind,
    /// The value, without its key.
    pub(super) span: Span,
    /// The part between the brackets.
    pub(super) inside: Option<Span>,
    pub(super) children: Vec<Node<'t>>,
}

impl<'t> Node<'t> {
    pub(super) fn key(&self) -> &'t str {
        self.key.map_or("", |key| key.text)
    }

    /// Returns the name of a variant or struct, or an empty text.
    pub(super) fn name(&self) -> &'t str {
        self.head.filter(|head| !head.is_string).map_or("", |head| head.text)
    }

    pub(super) fn string(&self) -> Option<&'t str> {
        self.head.filter(|head| head.is_string).map(|head| head.text)
    }

    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.key() == name)
    }

    /// Returns the node and all nodes within it, in the order of the text.
    pub(super) fn descendants(&self) -> Vec<&Self> {
        let mut all = Vec::new();
        let mut pending = vec![self];
        while let Some(node) = pending.pop() {
            all.push(node);
            pending.extend(node.children.iter().rev());
        }
        all
    }
}

/// The values of a text.
pub(super) struct Outline<'t> {
    pub(super) text: &'t str,
    /// A list of the top-level values.
    pub(super) root: Node<'t>,
    pub(super) is_cursor_in_comment: bool,
}

impl<'t> Outline<'t> {
    pub(super) fn parse(text: &'t str, cursor: usize) -> Self {
        let (lexemes, is_cursor_in_comment) = scan(text, cursor);
        let mut parser = Parser { text, lexemes, next: 0, closers: Vec::new() };
        let span = Span { start: 0, end: text.len() };
        let children = parser.children();
        let root =
            Node { key: None, head: None, kind: Kind::List, span, inside: Some(span), children };
        Self { text, root, is_cursor_in_comment }
    }
}

#[derive(Clone, Copy)]
enum Lexeme<'t> {
    Token(Token<'t>),
    /// One of [`PUNCTUATION`], and its offset.
    Mark(char, usize),
}

/// Splits a text into lexemes. Also returns whether the cursor is in a comment.
fn scan(text: &str, cursor: usize) -> (Vec<Lexeme<'_>>, bool) {
    let mut lexemes = Vec::new();
    let mut is_in_comment = false;
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        let rest = &text[at..];
        if first.is_whitespace() {
            at += first.len_utf8();
        } else if rest.starts_with("//") || rest.starts_with("#!") {
            let end = line_end(text, at);
            is_in_comment |= at < cursor && cursor <= end;
            at = end;
        } else if rest.starts_with("/*") {
            let end = block_comment_length(rest).map(|length| at + length);
            is_in_comment |= at < cursor && end.is_none_or(|end| cursor < end);
            at = end.unwrap_or(text.len());
        } else if PUNCTUATION.contains(first) {
            lexemes.push(Lexeme::Mark(first, at));
            at += 1;
        } else {
            let token = string(text, at, cursor).unwrap_or_else(|| word(text, at));
            assert!(token.span.end > at, "a token is not empty");
            lexemes.push(Lexeme::Token(token));
            at = token.span.end;
        }
    }
    (lexemes, is_in_comment)
}

fn line_end(text: &str, from: usize) -> usize {
    text[from..].find(['\n', '\r']).map_or(text.len(), |length| from + length)
}

fn block_comment_length(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    let mut at = 0;
    loop {
        match text.as_bytes().get(at..at + 2)? {
            b"/*" => (depth, at) = (depth + 1, at + 2),
            b"*/" if depth == 1 => return Some(at + 2),
            b"*/" => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
    }
}

fn word(text: &str, start: usize) -> Token<'_> {
    let rest = &text[start..];
    let ends_word = |&(at, it): &(usize, char)| {
        at > 0 && (it.is_whitespace() || PUNCTUATION.contains(it) || matches!(it, '"' | '/'))
    };
    let length = rest.char_indices().find(ends_word).map_or(rest.len(), |(at, _)| at);
    let span = Span { start, end: start + length };
    let content = Span { start: if rest.starts_with("r#") { start + 2 } else { start }, ..span };
    Token { span, content, text: content.of(text), is_string: false }
}

/// Scans the string that starts here, if one does.
fn string(text: &str, start: usize, cursor: usize) -> Option<Token<'_>> {
    let rest = &text[start..];
    let hashes = rest.strip_prefix('r').map(|raw| raw.len() - raw.trim_start_matches('#').len());
    let opening = hashes.map_or(0, |hashes| hashes + 1);
    let body = rest[opening..].strip_prefix('"')?;
    let from = start + opening + 1;
    let closing = format!("\"{}", "#".repeat(hashes.unwrap_or(0)));
    let mut is_escaped = false;
    let length = match hashes {
        Some(_) => body.find(&closing),
        None => body.find(|it: char| {
            let ends = it == '"' && !is_escaped;
            is_escaped = it == '\\' && !is_escaped;
            ends
        }),
    };
    // Otherwise the quote opens the next string.
    let is_closing = |length: &usize| {
        let after = &body[length + closing.len()..];
        let next = after.trim_start().chars().next();
        after.starts_with(['\n', '\r']) || next.is_none_or(|next| ",:)]}/".contains(next))
    };
    let (content_end, end) = match length.filter(is_closing) {
        Some(length) => (from + length, from + length + closing.len()),
        None if (from..=from + length.unwrap_or(body.len())).contains(&cursor) => (cursor, cursor),
        None => {
            let end = line_end(text, from).min(from + length.map_or(body.len(), |it| it + 1));
            (end, end)
        }
    };
    let content = Span { start: from, end: content_end };
    Some(Token { span: Span { start, end }, content, text: content.of(text), is_string: true })
}

struct Parser<'t> {
    text: &'t str,
    lexemes: Vec<Lexeme<'t>>,
    next: usize,
    /// The closing bracket of each open bracket.
    closers: Vec<char>,
}

impl<'t> Parser<'t> {
    /// Parses entries up to the end of the text or a bracket that closes an open one.
    fn children(&mut self) -> Vec<Node<'t>> {
        let mut children = Vec::new();
        while let Some(&lexeme) = self.lexemes.get(self.next) {
            if matches!(lexeme, Lexeme::Mark(mark, _) if self.closers.contains(&mark)) {
                break;
            }
            if let Some((key, colon)) = self.key() {
                self.next += 2;
                let value = if self.key().is_some() { None } else { self.value() };
                let span = Span { start: colon + 1, end: self.offset() };
                let value = value.unwrap_or_else(|| leaf(Kind::Missing, None, span));
                children.push(Node { key: Some(key), ..value });
            } else if let Some(value) = self.value() {
                children.push(value);
            } else {
                self.next += 1;
            }
        }
        children
    }

    /// Returns the next token and the offset of its colon, if it has one.
    fn key(&self) -> Option<(Token<'t>, usize)> {
        match *self.lexemes.get(self.next..self.next + 2)? {
            [Lexeme::Token(key), Lexeme::Mark(':', colon)] => Some((key, colon)),
            _ => None,
        }
    }

    /// Returns the offset of the next lexeme.
    fn offset(&self) -> usize {
        match self.lexemes.get(self.next) {
            Some(Lexeme::Token(token)) => token.span.start,
            Some(Lexeme::Mark(_, at)) => *at,
            None => self.text.len(),
        }
    }

    fn value(&mut self) -> Option<Node<'t>> {
        let Lexeme::Token(token) = *self.lexemes.get(self.next)? else { return self.brackets() };
        self.next += 1;
        let gap = &self.text[token.span.end..self.offset()];
        let is_name = !token.is_string
            && !gap.contains('\n')
            && matches!(self.lexemes.get(self.next), Some(Lexeme::Mark('(', _)));
        let body = if is_name { self.brackets() } else { None };
        Some(body.map_or_else(
            || leaf(Kind::Token, Some(token), token.span),
            |body| Node {
                head: Some(token),
                span: Span { start: token.span.start, end: body.span.end },
                ..body
            },
        ))
    }

    fn brackets(&mut self) -> Option<Node<'t>> {
        let (kind, closer, start) = match *self.lexemes.get(self.next)? {
            _ if self.closers.len() == DEPTH_MAX => return None,
            Lexeme::Mark('(', at) => (Kind::Parentheses, ')', at),
            Lexeme::Mark('[', at) => (Kind::List, ']', at),
            Lexeme::Mark('{', at) => (Kind::Map, '}', at),
            _ => return None,
        };
        self.next += 1;
        self.closers.push(closer);
        let children = self.children();
        self.closers.pop();
        let inside = Span { start: start + 1, end: self.offset() };
        let is_closed =
            matches!(self.lexemes.get(self.next), Some(Lexeme::Mark(mark, _)) if *mark == closer);
        self.next += usize::from(is_closed);
        let span = Span { start, end: inside.end + usize::from(is_closed) };
        Some(Node { key: None, head: None, kind, span, inside: Some(inside), children })
    }
}

fn leaf(kind: Kind, head: Option<Token<'_>>, span: Span) -> Node<'_> {
    Node { key: None, head, kind, span, inside: None, children: Vec::new() }
}
