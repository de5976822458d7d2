//! Reads the statements that act on their transaction instead of on rows.
//!
//! ```text
//!   SAVEPOINT a     RELEASE [SAVEPOINT] a     ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] a
//!   SET CONSTRAINTS { ALL | name, … } { DEFERRED | IMMEDIATE }
//! ```

use super::{
    Deferral, Problem, ProblemKind, Schema,
    resolve::{folded, unknown},
    tokens::{Tokens, range_of},
};
use crate::sql::prelude::*;
use sqlparser::{
    ast::Ident,
    tokenizer::{Token, TokenWithSpan},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SavepointVerb {
    Define,
    Release,
    RollBackTo,
}

fn name(token: &TokenWithSpan) -> Option<Ident> {
    let Token::Word(word) = &token.token else { return None };
    Some(Ident { value: word.value.clone(), quote_style: word.quote_style, span: token.span })
}

impl Tokens {
    fn without_semicolons(&self) -> &[TokenWithSpan] {
        let ends = self.0.iter().rev().take_while(|token| token.token == Token::SemiColon);
        &self.0[..self.0.len() - ends.count()]
    }

    /// Returns `None` for any other statement.
    pub(super) fn control(&self, schema: &Schema) -> Resolved<Option<Command>> {
        let tokens = self.without_semicolons();
        if self.is_word(0, "SET") && name_is(tokens.get(1), "constraints") {
            return set_constraints(tokens, schema).map(Some);
        }
        Ok(self.savepoint()?.map(|(verb, name)| Command::Savepoint(verb, name)))
    }

    /// Returns what the statement does with a savepoint, and that savepoint's name.
    pub(super) fn savepoint(&self) -> Resolved<Option<(SavepointVerb, Symbol)>> {
        let tokens = self.without_semicolons();
        let is = |index, word| self.is_word(index, word);
        let to = 1 + usize::from(is(1, "WORK") || is(1, "TRANSACTION"));
        let (verb, next) = if is(0, "SAVEPOINT") {
            (SavepointVerb::Define, 1)
        } else if is(0, "RELEASE") {
            (SavepointVerb::Release, 1)
        } else if is(0, "ROLLBACK") && is(to, "TO") {
            (SavepointVerb::RollBackTo, to + 1)
        } else {
            return Ok(None);
        };
        let has_keyword = verb != SavepointVerb::Define && is(next, "SAVEPOINT");
        let found = match &tokens[next..] {
            [only] => name(only),
            [_, last] if has_keyword => name(last),
            _ => None,
        };
        let found = found.ok_or_else(|| {
            let detail = "expected the name of one savepoint";
            Problem::syntax(range_of(tokens[0].span), detail, "end the statement with the name")
        })?;
        Ok(Some((verb, Symbol::new(&folded(&found)))))
    }
}

fn name_is(token: Option<&TokenWithSpan>, word: &str) -> bool {
    token.and_then(name).is_some_and(|name| name.quote_style.is_none() && folded(&name) == word)
}

fn set_constraints(tokens: &[TokenWithSpan], schema: &Schema) -> Resolved<Command> {
    let malformed = || {
        let help = "write SET CONSTRAINTS, then ALL or names, then DEFERRED or IMMEDIATE";
        Problem::new(range_of(tokens[1].span), "SQL syntax error in SET CONSTRAINTS", help)
            .with_kind(ProblemKind::Syntax)
    };
    let (mode, list) = tokens[2..].split_last().ok_or_else(malformed)?;
    let is_deferred = name_is(Some(mode), "deferred");
    if !is_deferred && !name_is(Some(mode), "immediate") {
        return Err(malformed());
    }
    if list.len() == 1 && name_is(list.first(), "all") {
        return Ok(Command::SetConstraints { keys: vec![None], is_deferred });
    }
    let mut keys = Vec::new();
    for item in list.split(|token| token.token == Token::Comma) {
        let wanted = match item {
            [only] => name(only),
            [_, period, last] if period.token == Token::Period => name(last),
            _ => None,
        };
        let wanted = wanted.ok_or_else(malformed)?;
        let all = schema.foreign_keys();
        let count = keys.len();
        for (index, key) in all.iter().enumerate().filter(|(_, key)| key.name == folded(&wanted)) {
            if is_deferred && key.deferral == Deferral::NotDeferrable {
                let message = format!("the constraint `{}` is not deferrable", key.name);
                return Err(Problem::new(range_of(wanted.span), message, "declare it DEFERRABLE"));
            }
            keys.push(Some(index));
        }
        if keys.len() == count {
            return Err(unknown("foreign key", &wanted, all.iter().map(|key| key.name.as_str())));
        }
    }
    Ok(Command::SetConstraints { keys, is_deferred })
}
