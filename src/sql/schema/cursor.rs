//! Reads the tokens of a schema's statement from left to right.
//!
//! ```text
//!   ALTER TABLE ONLY public.t ADD UNIQUE (a, b)
//!   └──── eat ─────┘ └ path ┘ └─ eat ──┘ └group┘
//! ```
//!
//! The parser lacks several forms that `pg_dump` writes, so it gets only types and expressions.

use super::objects::path;
use crate::sql::{
    Problem,
    prelude::*,
    resolve::folded,
    tokens::{Tokens, range_of},
};
use sqlparser::{
    ast::Ident,
    tokenizer::{Span, Token, TokenWithSpan},
};
use std::ops::Range;

/// The most tokens between `CASE` and its first `WHEN`.
const OPERAND_MAX: usize = 1_000;

#[derive(Clone, Copy)]
pub(super) struct Cursor<'t> {
    pub(super) rest: &'t [TokenWithSpan],
    /// The position of an error once no token is left.
    last: Span,
}

fn is(token: &TokenWithSpan, expected: &str) -> bool {
    match &token.token {
        Token::Word(word) => {
            word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected)
        }
        Token::SingleQuotedString(text) => {
            expected.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) == Some(text)
        }
        Token::LParen => expected == "(",
        Token::RParen => expected == ")",
        Token::LBracket => expected == "[",
        Token::RBracket => expected == "]",
        Token::Comma => expected == ",",
        Token::Period => expected == ".",
        Token::DoubleColon => expected == "::",
        Token::Eq => expected == "=",
        Token::Neq => expected == "<>",
        Token::Minus => expected == "-",
        Token::Mul => expected == "*",
        _ => false,
    }
}

impl<'t> Cursor<'t> {
    pub(super) fn new(tokens: &'t Tokens) -> Self {
        Self { rest: &tokens.0, last: tokens.0.last().map_or(Span::empty(), |last| last.span) }
    }

    pub(super) fn range(self) -> Range<usize> {
        range_of(self.rest.first().map_or(self.last, |first| first.span))
    }

    pub(super) fn expected(self, what: &str) -> Problem {
        let found = self.rest.first().map_or("the end".to_owned(), |next| next.token.to_string());
        Problem::unparsed(self.range(), &format!("expected {what}, found {found}"))
    }

    /// Removes the next `count` tokens, or as many as are left, and returns them.
    pub(super) fn take(&mut self, count: usize) -> Self {
        let (taken, rest) = self.rest.split_at(count.min(self.rest.len()));
        let last = rest.first().map_or(self.last, |next| next.span);
        self.rest = rest;
        Self { rest: taken, last }
    }

    /// Removes the first phrase that comes next. `|` separates phrases, and a space their tokens.
    pub(super) fn eat(&mut self, phrases: &str) -> bool {
        let is_next = |phrase: &&str| {
            let mut words = phrase.split(' ').enumerate();
            words.all(|(index, word)| self.rest.get(index).is_some_and(|token| is(token, word)))
        };
        let found = phrases.split('|').find(is_next);
        found.map(|phrase| self.take(phrase.split(' ').count())).is_some()
    }

    pub(super) fn starts_with(mut self, phrases: &str) -> bool {
        self.eat(phrases)
    }

    /// Returns the rest from the first of these phrases, at any depth.
    pub(super) fn find(self, phrases: &str) -> Option<Self> {
        let from = |index: usize| Self { rest: &self.rest[index..], ..self };
        (0..self.rest.len()).map(from).find(|rest| rest.starts_with(phrases))
    }

    pub(super) fn expect(&mut self, phrases: &str) -> Resolved<()> {
        if self.eat(phrases) { Ok(()) } else { Err(self.expected(&phrases.replace('|', " or "))) }
    }

    pub(super) fn end(self) -> Resolved<()> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.expected("the end")) }
    }

    /// Takes the tokens before the first of these phrases that is outside brackets and `CASE`.
    pub(super) fn until(&mut self, phrases: &str) -> Self {
        let mut ahead = *self;
        let mut depth = 0_usize;
        let mut cases = 0_usize;
        while !ahead.rest.is_empty() && (depth > 0 || !ahead.starts_with(phrases)) {
            // A scenario may use CASE and END as the names of columns.
            let next = &ahead.rest[0];
            let opens = is(next, "CASE") && ahead.has_arm();
            let closes = cases > 0 && is(next, "END");
            cases = cases + usize::from(opens) - usize::from(closes);
            depth += usize::from(opens || is(next, "(") || is(next, "["));
            depth = depth.saturating_sub(usize::from(closes || is(next, ")") || is(next, "]")));
            ahead.take(1);
        }
        self.take(self.rest.len() - ahead.rest.len())
    }

    /// Returns whether `WHEN` comes soon enough to belong to a `CASE` at the start.
    fn has_arm(self) -> bool {
        let mut operand = self.rest.iter().take_while(|next| !is(next, "END")).take(OPERAND_MAX);
        operand.any(|next| is(next, "WHEN"))
    }

    /// Takes a pair of parentheses, and returns what is between them.
    pub(super) fn group(&mut self) -> Resolved<Self> {
        self.expect("(")?;
        let inside = self.until(")");
        self.expect(")")?;
        Ok(inside)
    }

    /// Divides the rest at its commas.
    pub(super) fn items(mut self) -> Vec<Self> {
        let mut items = vec![self.until(",")];
        while self.eat(",") {
            items.push(self.until(","));
        }
        items
    }

    pub(super) fn name(&mut self) -> Resolved<Ident> {
        let Some(TokenWithSpan { token: Token::Word(word), span }) = self.rest.first() else {
            return Err(self.expected("a name"));
        };
        self.take(1);
        Ok(Ident { value: word.value.clone(), quote_style: word.quote_style, span: *span })
    }

    /// Takes `CONSTRAINT` and a name, if they come next. Released scenarios may have it in single quotes.
    pub(super) fn constraint_name(&mut self) -> Resolved<Option<Ident>> {
        let name = |rest: &mut Self| rest.text().map(Ident::new).or_else(|_| rest.name());
        self.eat("CONSTRAINT").then(|| name(self)).transpose()
    }

    /// Takes a name that may be qualified, and returns its path and its last part.
    pub(super) fn path(&mut self) -> Resolved<(String, Ident)> {
        let mut parts = Vec::new();
        loop {
            let name = self.name()?;
            parts.push(folded(&name));
            if !self.eat(".") {
                return Ok((path(&parts), name));
            }
        }
    }

    pub(super) fn text(&mut self) -> Resolved<&'t str> {
        let Some(Token::SingleQuotedString(text)) = self.rest.first().map(|next| &next.token)
        else {
            return Err(self.expected("a text in single quotes"));
        };
        self.take(1);
        Ok(text)
    }

    /// Takes a name in a text, such as `'public.t_id_seq'::regclass`, and returns its path.
    pub(super) fn quoted_path(&mut self) -> Resolved<String> {
        let problem = self.expected("a name");
        let text = self.text()?;
        self.eat(":: regclass");
        let path = Tokens::unchecked(text, text.len()).and_then(|name| Cursor::new(&name).path());
        Ok(path.map_err(|_| problem)?.0)
    }

    pub(super) fn integer(&mut self) -> Resolved<i64> {
        let problem = self.expected("an integer");
        let sign = if self.eat("-") { "-" } else { "" };
        let digits = self.take(1).rest.first().map(|digits| format!("{sign}{}", digits.token));
        digits.and_then(|digits| digits.parse().ok()).ok_or(problem)
    }

    /// Returns the tokens of an expression, with `IN (…)` where a dump has `= ANY (ARRAY[…])`.
    pub(super) fn expression(mut self) -> Tokens {
        let mut tokens = Vec::new();
        while let Some(first) = self.rest.first() {
            let mut ahead = self;
            let is_negated = self.starts_with("<>");
            let Some(list) = ahead.eat("= ANY|<> ALL").then(|| ahead.array()).flatten() else {
                tokens.extend_from_slice(self.take(1).rest);
                continue;
            };
            let add = |token| TokenWithSpan::new(token, first.span);
            tokens.extend(is_negated.then(|| add(Token::make_keyword("NOT"))));
            tokens.extend([add(Token::make_keyword("IN")), add(Token::LParen)]);
            tokens.extend_from_slice(list.rest);
            tokens.push(add(Token::RParen));
            self = ahead;
        }
        Tokens(tokens)
    }

    /// Takes `(ARRAY[…])` or `((ARRAY[…])::text[])`, and returns the elements.
    fn array(&mut self) -> Option<Self> {
        let mut inside = self.group().ok()?;
        let is_cast = inside.eat("(");
        inside.expect("ARRAY [").ok()?;
        let list = inside.until("]");
        inside.expect(if is_cast { "] ) :: text [ ]" } else { "]" }).ok()?;
        inside.rest.is_empty().then_some(list)
    }
}
