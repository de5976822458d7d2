//! Divides tokens into the parts after which a schema is read on, despite an error.
//!
//! ```text
//!   statement ; statement        CREATE TABLE t ( element , element )
//! ```

use super::{DEFINITION_LENGTH_MAX, Problem, Tokens, range_of};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::ops::Range;

impl Tokens {
    /// Returns the unchecked tokens of one statement, with their offsets in the whole text.
    pub(in crate::sql) fn part(text: &str, range: Range<usize>) -> Result<Self, Problem> {
        let start = range.start;
        let mut tokens =
            Self::unchecked(&text[range], DEFINITION_LENGTH_MAX).map_err(|problem| Problem {
                range: start + problem.range.start..start + problem.range.end,
                ..problem
            })?;
        for TokenWithSpan { span, .. } in &mut tokens.0 {
            span.start.column += start as u64;
            span.end.column += start as u64;
        }
        Ok(tokens)
    }

    /// Removes the quotes that `pg_dump --quote-all-identifiers` puts around built-in names.
    pub(in crate::sql) fn unquote_built_in_names(&mut self) {
        const NAMES: &str = "text uuid date json jsonb bool bpchar regclass nextval btree heap";
        for TokenWithSpan { token, .. } in &mut self.0 {
            if let Token::Word(word) = token
                && word.quote_style.is_some()
                && NAMES.split(' ').any(|name| name == word.value)
            {
                *token = Token::make_word(&word.value, None);
            }
        }
    }

    /// Spells the tokens of a type.
    pub(in crate::sql) fn type_name(&self) -> String {
        let mut name = String::new();
        for TokenWithSpan { token, .. } in &self.0 {
            if matches!(token, Token::Word(_)) && !name.is_empty() && !name.ends_with('.') {
                name.push(' ');
            }
            name += &token.to_string().to_lowercase();
        }
        name
    }

    pub(in crate::sql) fn split(&self) -> impl Iterator<Item = Self> {
        let statements = self.0.split(|token| token.token == Token::SemiColon);
        statements.filter(|tokens| !tokens.is_empty()).map(|tokens| Self(tokens.to_vec()))
    }

    /// Removes the column or constraint of a CREATE TABLE at an offset, unless it is the only one.
    pub(in crate::sql) fn remove_element(&mut self, offset: usize) -> Option<Self> {
        (self.is_word(0, "CREATE") && self.is_word(1, "TABLE")).then_some(())?;
        let mut depth = 0_usize;
        let mut separators = Vec::new();
        for (index, TokenWithSpan { token, .. }) in self.0.iter().enumerate() {
            depth += usize::from(*token == Token::LParen);
            if depth == 1 && matches!(token, Token::LParen | Token::Comma | Token::RParen) {
                separators.push(index);
                if *token == Token::RParen {
                    break;
                }
            }
            depth = depth.saturating_sub(usize::from(*token == Token::RParen));
        }
        let next = separators.partition_point(|index| range_of(self.0[*index].span).start < offset);
        let before = separators[next.checked_sub(1)?];
        let after = *separators.get(next)?;
        let with_comma = match (&self.0[before].token, &self.0[after].token) {
            (Token::Comma, _) => before..after,
            (_, Token::Comma) => before + 1..after + 1,
            _ => return None,
        };
        Some(Self(self.0.drain(with_comma).collect()))
    }

    /// Returns each word in lower case, with its range.
    pub(in crate::sql) fn words(&self) -> impl Iterator<Item = (String, Range<usize>)> {
        self.0.iter().filter_map(|token| match &token.token {
            Token::Word(word) => Some((word.value.to_lowercase(), range_of(token.span))),
            _ => None,
        })
    }

    pub(in crate::sql) fn is_insert(&self) -> bool {
        self.is_word(0, "INSERT")
    }

    /// Returns the table of an INSERT that relies on the order of its columns or on its unique keys.
    pub(in crate::sql) fn table_needed_in_full(&self) -> Option<String> {
        let lists_columns = self.0.get(3).is_some_and(|token| token.token == Token::LParen);
        let has_conflict = (0..self.0.len()).any(|index| self.is_word(index, "CONFLICT"));
        (self.is_insert() && (!lists_columns || has_conflict)).then_some(())?;
        self.words().nth(2).map(|(table, _)| table)
    }
}
