//! Turns text into syntax trees, within limits that protect the stack.
//!
//! ```text
//!   text ──tokenize──▶ byte offsets ──▶ `:name` as `$name` ──▶ limits, refused words ──▶ parser
//! ```
//!
//! Each token's location is replaced by its byte offset, so the tree and the parser's errors carry
//! offsets.

mod commands;
mod locks;
mod null_tests;
mod parts;
mod pasted;

pub(super) use self::locks::marks_weaker_lock;
use super::Problem;
use crate::base::symbol::Symbol;
use sqlparser::{
    ast,
    dialect::PostgreSqlDialect,
    keywords::Keyword,
    parser::{Parser, ParserError},
    tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer},
};
use std::ops::Range;

/// In bytes.
pub(super) const STATEMENT_LENGTH_MAX: usize = 16_384;
/// The same for a statement of a schema.
const DEFINITION_LENGTH_MAX: usize = 4 << 20;
/// The most tokens in a row without a comma. It bounds the depth of a chain of operators.
const CHAIN_MAX: usize = 1_000;
/// The most open parentheses. The parser may take time that is exponential in them.
const PARENTHESES_MAX: usize = 10;
/// The parser's levels of recursion. A subquery takes two. Each needs up to 90 KB of stack.
const NESTING_MAX: usize = 20;
const UNIONS_MAX: usize = 32;

const ONE_QUERY: &str = "write separate statements, or use a subquery with IN or EXISTS";
const LEFT_JOIN: &str = "write JOIN or LEFT JOIN with ON";

/// Reserved words that begin a construct outside the subset, with the fix.
const REFUSED: [(&str, &str); 20] = [
    ("INTERSECT", ONE_QUERY),
    ("EXCEPT", ONE_QUERY),
    ("LATERAL", ONE_QUERY),
    ("WINDOW", "use GROUP BY or a correlated subquery"),
    ("OFFSET", "filter on the sort key instead"),
    ("FETCH", "write LIMIT"),
    ("NATURAL", LEFT_JOIN),
    ("RIGHT", LEFT_JOIN),
    ("FULL", LEFT_JOIN),
    ("SIMILAR", "write LIKE"),
    ("ANY", "write IN or EXISTS"),
    ("SOME", "write IN or EXISTS"),
    ("ARRAY", "use a table with a row for each element"),
    ("COLLATE", "remove it; text has the C collation"),
    ("DEFERRABLE", "remove it; constraints are checked at once"),
    ("INITIALLY", "remove it; constraints are checked at once"),
    ("TABLESAMPLE", "filter with WHERE"),
    ("ONLY", "remove it"),
    ("SYMMETRIC", "write the lower bound first"),
    ("ASYMMETRIC", "remove it"),
];

/// Ordinary names that the parser would take for the start of a construct.
const NAMES: [&str; 8] = ["AT", "CEIL", "CONVERT", "EXTRACT", "FLOOR", "TOP", "TRIM", "USER"];

pub(super) fn range_of(span: Span) -> Range<usize> {
    span.start.column as usize..span.end.column as usize
}

/// The tokens of a text, without white space and comments.
#[derive(Clone)]
pub(super) struct Tokens(pub(super) Vec<TokenWithSpan>);

impl Tokens {
    pub(super) fn new(text: &str, length_max: usize) -> Result<Self, Problem> {
        Self::unchecked(text, length_max)?.checked()
    }

    /// Reads a statement or an expression. A pasted character is the likely cause of any error.
    pub(super) fn read<T>(
        text: &str,
        resolve: impl FnOnce(Self) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let tokens = Self::unchecked(text, STATEMENT_LENGTH_MAX)?;
        let pasted = tokens.pasted();
        tokens.checked().and_then(resolve).map_err(|problem| pasted.unwrap_or(problem))
    }

    pub(super) fn check_length(text: &str, length_max: usize) -> Result<(), Problem> {
        if text.len() > length_max {
            let message = format!("the SQL has {} bytes; the limit is {length_max}", text.len());
            return Err(Problem::new(0..0, message, "split it, or make rows with generate_series"));
        }
        Ok(())
    }

    /// Only [`Self::checked`] tokens may be parsed.
    pub(super) fn unchecked(text: &str, length_max: usize) -> Result<Self, Problem> {
        Self::check_length(text, length_max)?;
        let mut cursor = Cursor { text, offset: 0, location: Location::new(1, 1) };
        let raw = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location();
        let raw = raw.map_err(|error| {
            let start = cursor.advance(error.location).column as usize;
            let pasted = pasted::find_quote(text);
            pasted.unwrap_or(Problem::syntax(
                start..text.len(),
                &error.message,
                "check the quotes and comments",
            ))
        })?;
        let mut tokens: Vec<TokenWithSpan> = Vec::new();
        for TokenWithSpan { mut token, span } in raw {
            let span = Span::new(cursor.advance(span.start), cursor.advance(span.end));
            match (tokens.last_mut(), &mut token) {
                (_, Token::Whitespace(_)) => continue,
                (Some(last), Token::Word(word)) if word.quote_style.is_none() => match last.token {
                    Token::Colon if last.span.end == span.start => {
                        last.token = Token::Placeholder(format!("${}", word.value));
                        last.span.end = span.end;
                        continue;
                    }
                    Token::Period => word.keyword = Keyword::NoKeyword,
                    _ => {}
                },
                _ => {}
            }
            match split_sign(&token) {
                Some((operator, sign)) => {
                    let middle = Location::new(1, span.end.column - 1);
                    tokens.push(TokenWithSpan::new(operator, Span::new(span.start, middle)));
                    tokens.push(TokenWithSpan::new(sign, Span::new(middle, span.end)));
                }
                None => tokens.push(TokenWithSpan { token, span }),
            }
        }
        Ok(Self(tokens))
    }

    pub(super) fn checked(mut self) -> Result<Self, Problem> {
        self.check_numbers()?;
        self.check_chains()?;
        self.check_words()?;
        self.check_joins()?;
        self.check_unions()?;
        Ok(self)
    }

    /// Finds a typographic character outside quotes.
    pub(super) fn pasted(&self) -> Option<Problem> {
        self.0.iter().find_map(|TokenWithSpan { token, span }| match token {
            Token::Word(word) if word.quote_style.is_none() => pasted::find(&word.value, *span),
            Token::Placeholder(name) => pasted::find(name, *span),
            Token::Char(letter) => pasted::find(&letter.to_string(), *span),
            _ => None,
        })
    }

    pub(super) fn count_uses(&self, parameter: Symbol) -> usize {
        let is_use = |own: &&TokenWithSpan| matches!(&own.token, Token::Placeholder(name) if name[1..] == *parameter.as_str());
        self.0.iter().filter(is_use).count()
    }

    fn check_numbers(&self) -> Result<(), Problem> {
        for (index, TokenWithSpan { token, span }) in self.0.iter().enumerate() {
            if let (Some(last), Token::Word(word)) = (self.0[..index].last(), token)
                && matches!(last.token, Token::Number(..))
                && word.quote_style.is_none()
                && last.span.end == span.start
            {
                let detail = "a letter follows a number";
                return Err(Problem::syntax(range_of(*span), detail, "put a space between"));
            }
        }
        Ok(())
    }

    fn check_chains(&self) -> Result<(), Problem> {
        // For each open bracket: the length of the chain around it, and the longest one before.
        let mut open = Vec::new();
        let mut length = 0;
        let mut longest = 0;
        for token in &self.0 {
            match token.token {
                Token::LParen if open.len() == PARENTHESES_MAX => {
                    let message = format!("the SQL nests more than {PARENTHESES_MAX} parentheses");
                    return Err(Problem::new(
                        range_of(token.span),
                        message,
                        "split it into simpler parts",
                    ));
                }
                Token::DoubleEq => {
                    return Err(Problem::unsupported(
                        range_of(token.span),
                        "the operator ==",
                        "write =",
                    ));
                }
                Token::LParen => {
                    open.push((length, longest));
                    (length, longest) = (0, 0);
                }
                Token::RParen => {
                    let outer = open.pop().unwrap_or_default();
                    (length, longest) = (outer.0 + longest.max(length) + 1, outer.1);
                }
                Token::Comma | Token::SemiColon => (length, longest) = (0, longest.max(length)),
                Token::LBracket | Token::LBrace => {
                    let help = "use a table with a row for each element";
                    return Err(Problem::unsupported(range_of(token.span), "an array", help));
                }
                _ => length += 1,
            }
            if length > CHAIN_MAX {
                let message = format!("the SQL has more than {CHAIN_MAX} tokens without a comma");
                return Err(Problem::new(range_of(token.span), message, "split the expression"));
            }
        }
        Ok(())
    }

    fn check_words(&mut self) -> Result<(), Problem> {
        for index in 0..self.0.len() {
            let is = |offset: usize, word: &str| self.is_word(index + offset, word);
            let range = range_of(self.0[index].span);
            if is(0, "READ") && is(1, "ONLY") {
                return Err(Problem::unsupported(range, "READ ONLY", "remove it"));
            }
            if is(0, "AT") && is(1, "TIME") {
                return Err(Problem::unsupported(range, "AT TIME ZONE", "all times are in UTC"));
            }
            let is_alias = index > 0 && self.is_word(index - 1, "AS");
            let refused = REFUSED.iter().find(|(word, _)| is(0, word));
            let refused = refused.filter(|_| !is_alias);
            if let Some((word, help)) = refused {
                if self.0.get(index + 1).is_some_and(|next| is_comparison(&next.token)) {
                    let help =
                        format!("write a name in double quotes: \"{}\"", word.to_lowercase());
                    return Err(Problem::new(range, format!("{word} is a reserved word"), &help));
                }
                return Err(Problem::unsupported(range, word, help));
            }
            // The parser would take these reserved words for names.
            let starts_item =
                index > 0 && matches!(self.0[index - 1].token, Token::LParen | Token::Comma);
            let is_column =
                is(0, "WITH") && !(index + 2..self.0.len()).any(|next| self.is_word(next, "AS"));
            if starts_item
                && (is_column || ["LIKE", "ILIKE", "UNION"].iter().any(|word| is(0, word)))
            {
                let what = format!("{} in place of a column", self.0[index].token);
                return Err(Problem::unsupported(range, &what, "quote the name"));
            }
            let is_call = self.0.get(index + 1).is_some_and(|next| next.token == Token::LParen);
            let is_name = !is_call && NAMES.iter().any(|word| is(0, word));
            if let (true, Token::Word(word)) = (is_name, &mut self.0[index].token) {
                word.keyword = Keyword::NoKeyword;
            }
        }
        Ok(())
    }

    /// The parser recurses without a limit for each JOIN that still lacks its condition.
    fn check_joins(&self) -> Result<(), Problem> {
        let mut open: Vec<Span> = Vec::new();
        for (index, token) in self.0.iter().enumerate().skip(1) {
            if self.is_word(index, "ON") || self.is_word(index, "USING") {
                open.pop();
            } else if self.is_word(index, "JOIN") && !self.is_word(index - 1, "CROSS") {
                open.push(token.span);
            }
            if let [first, _, _] = open[..] {
                return Err(Problem::unsupported(range_of(first), "JOIN without ON", LEFT_JOIN));
            }
        }
        Ok(())
    }

    /// The tree of a chain of `UNION` is as deep as the chain is long.
    fn check_unions(&self) -> Result<(), Problem> {
        let mut unions = (0..self.0.len()).filter(|index| self.is_word(*index, "UNION"));
        let Some(index) = unions.nth(UNIONS_MAX) else { return Ok(()) };
        let message = format!("the SQL has more than {UNIONS_MAX} UNIONs");
        Err(Problem::new(range_of(self.0[index].span), message, "split it into simpler parts"))
    }

    pub(super) fn is_word(&self, index: usize, expected: &str) -> bool {
        matches!(self.0.get(index).map(|token| &token.token), Some(Token::Word(word))
            if word.keyword != Keyword::NoKeyword && word.value.eq_ignore_ascii_case(expected))
    }

    /// The first token from the offset `from` that is spelled like the first word of `name`.
    pub(super) fn find(&self, from: usize, name: &str) -> Option<Range<usize>> {
        let word = name.split(' ').next()?;
        let start = self.0.partition_point(|token| range_of(token.span).start < from);
        let mut statement = self.0[start..].iter().take_while(|t| t.token != Token::SemiColon);
        let found = statement.find(|token| token.token.to_string().eq_ignore_ascii_case(word));
        found.map(|token| range_of(token.span))
    }

    /// The first word of the statement at this offset, with the second if that names an object.
    pub(super) fn heading(&self, from: usize) -> String {
        let start = self.0.partition_point(|token| range_of(token.span).start < from);
        let has_object = ["CREATE", "ALTER", "DROP"].iter().any(|verb| self.is_word(start, verb));
        let words = self.0[start..].iter().take(if has_object { 2 } else { 1 });
        words.map(|word| word.token.to_string().to_uppercase()).collect::<Vec<_>>().join(" ")
    }

    /// Splits the text after each parameter, and puts it on one line without comments.
    pub(super) fn pieces(&self, text: &str) -> Vec<(String, Option<Symbol>)> {
        let mut pieces = Vec::new();
        let mut piece = String::new();
        let mut end = usize::MAX;
        for token in &self.0 {
            let range = range_of(token.span);
            piece.push_str(if end < range.start { " " } else { "" });
            end = range.end;
            match &token.token {
                Token::Placeholder(name) => {
                    pieces.push((std::mem::take(&mut piece), Some(Symbol::new(&name[1..]))));
                }
                _ => piece.push_str(&text[range].replace(['\n', '\r'], " ")),
            }
        }
        pieces.push((piece, None));
        pieces
    }

    /// Parses statements, each with the range of its first word.
    fn statements(&self) -> Result<Vec<(ast::Statement, Range<usize>)>, Problem> {
        let statements = self.0.split(|token| token.token == Token::SemiColon);
        let parse = |tokens: &[TokenWithSpan]| {
            let help = "write SELECT, INSERT, UPDATE or DELETE";
            let tree = parse(tokens, Parser::parse_statement)
                .map_err(|problem| commands::refuse_other(tokens, help).unwrap_or(problem))?;
            Ok((tree, range_of(tokens[0].span)))
        };
        statements.filter(|tokens| !tokens.is_empty()).map(parse).collect()
    }

    pub(super) fn statement(&self) -> Result<(ast::Statement, Range<usize>), Problem> {
        let mut statements = self.statements()?.into_iter();
        let help = "write exactly one statement here";
        match (statements.next(), statements.next()) {
            (Some(statement), None) => Ok(statement),
            (_, Some((_, range))) => Err(Problem::new(range, "a second statement follows", help)),
            (None, None) => Err(Problem::new(0..0, "the SQL is empty", help)),
        }
    }

    pub(super) fn expression(&self) -> Result<ast::Expr, Problem> {
        parse(&self.0, Parser::parse_expr)
    }

    pub(super) fn data_type(&self) -> Result<ast::DataType, Problem> {
        self.check_chains()?;
        parse(&self.0, Parser::parse_data_type)
    }
}

fn is_comparison(token: &Token) -> bool {
    matches!(token, Token::Eq | Token::Neq | Token::Lt | Token::LtEq | Token::Gt | Token::GtEq)
}

/// The tokenizer takes the `>-` of `a>-1` for one operator.
fn split_sign(token: &Token) -> Option<(Token, Token)> {
    let Token::CustomBinaryOperator(text) = token else { return None };
    let sign = if text.ends_with('-') { Token::Minus } else { Token::Plus };
    let operator = text.strip_suffix(['-', '+'])?;
    let known = [Token::Lt, Token::LtEq, Token::Gt, Token::GtEq, Token::Neq, Token::Minus];
    Some((known.into_iter().find(|known| known.to_string() == operator)?, sign))
}

fn parse<T>(
    tokens: &[TokenWithSpan],
    rule: fn(&mut Parser<'static>) -> Result<T, ParserError>,
) -> Result<T, Problem> {
    let mut parser = Parser::new(&PostgreSqlDialect {})
        .with_recursion_limit(NESTING_MAX)
        .with_tokens_with_locations(locks::with_markers(tokens));
    let tree = rule(&mut parser).and_then(|tree| match parser.peek_token() {
        next if next.token == Token::EOF => Ok(tree),
        next => parser.expected("the end", next),
    });
    tree.map_err(|error| {
        let range = |token: Option<&TokenWithSpan>| token.map_or(0..0, |t| range_of(t.span));
        let (ParserError::ParserError(text) | ParserError::TokenizerError(text)) = error else {
            let message = format!("the SQL is nested more than {NESTING_MAX} levels deep");
            return Problem::new(range(tokens.first()), message, "split it into simpler parts");
        };
        let (text, offset) = text.rsplit_once(" at Line: 1, Column: ").unwrap_or((&text, ""));
        let offset = offset.parse::<u64>().ok();
        let found = tokens.iter().find(|token| Some(token.span.start.column) == offset);
        let text = text.replacen("Expected:", "expected", 1).replace("found: EOF", "found the end");
        Problem::unparsed(range(found.or(tokens.last())), &text.replacen("found:", "found", 1))
    })
}

/// Converts ascending lines and columns to byte offsets.
struct Cursor<'a> {
    text: &'a str,
    offset: usize,
    location: Location,
}

impl Cursor<'_> {
    fn advance(&mut self, target: Location) -> Location {
        for character in self.text[self.offset..].chars() {
            if self.location >= target {
                break;
            }
            self.offset += character.len_utf8();
            self.location = match character {
                '\n' => Location::new(self.location.line + 1, 1),
                _ => Location::new(self.location.line, self.location.column + 1),
            };
        }
        Location::new(1, self.offset as u64)
    }
}
