//! What a write does if it runs a second time with the same parameters.
//!
//! ```text
//!   UPDATE t SET sent = true WHERE id = $id    leaves the same rows
//!   UPDATE t SET n = n + 1 WHERE id = $id      succeeds again
//!   INSERT INTO t (id) VALUES ($id)            can be refused
//! ```
//!
//! It reads lexemes, so that it gives the same answer for a real server.

use super::{
    Statement,
    lexer::{Kind, Lexeme, Lexer},
};
use crate::base::{fields::Scalar, symbol::Symbol};

impl Statement {
    /// Returns true only if a repetition leaves the same rows, apart from their times.
    pub(crate) fn is_idempotent(&self) -> bool {
        *self.is_idempotent.get_or_init(|| {
            let values = self.parameters().iter().map(|(name, _)| (*name, Scalar::Int(0)));
            is_idempotent(&self.with_values(&values.collect()))
        })
    }

    /// Returns the parameters whose values it stores, also on a real server.
    pub(crate) fn parameters_before_condition(&self) -> impl Iterator<Item = Symbol> {
        let has_condition = |text: &str| Lexer::new(text).any(|lexeme| lexeme.is("WHERE"));
        let pieces = self.pieces.iter().take_while(move |(text, _)| !has_condition(text));
        pieces.filter_map(|(_, parameter)| *parameter)
    }
}

fn is_idempotent(text: &str) -> bool {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(text).collect();
    let has = |word| lexemes.iter().any(|lexeme| lexeme.is(word));
    let Some(verb) = lexemes.first().filter(|_| !has("SELECT")) else { return false };

    let from_set = lexemes.iter().skip_while(|lexeme| !lexeme.is("SET"));
    let assignments: Vec<_> =
        from_set.take_while(|lexeme| !lexeme.is_any(&["WHERE", "RETURNING"])).collect();
    let reads_row = assignments.iter().enumerate().skip(1).any(|(index, lexeme)| {
        let is_target = assignments[index - 1].is_any(&["SET", ","])
            && assignments.get(index + 1).is_some_and(|next| next.is("="));
        let is_given = assignments[index - 1].is("::")
            || assignments[index.saturating_sub(2)].is("excluded")
            || lexeme.is_any(&["true", "false", "NULL", "now", "current_timestamp", "excluded"]);
        matches!(lexeme.kind, Kind::Word | Kind::QuotedName) && !is_target && !is_given
    });
    !reads_row
        && (verb.is_any(&["UPDATE", "DELETE"]) || verb.is("INSERT") && conflicts_again(&lexemes))
}

/// Returns whether an insert gives constant values to all columns of its `ON CONFLICT`.
fn conflicts_again(lexemes: &[Lexeme<'_>]) -> bool {
    let names_between = |start: &str, end: &str| -> Vec<String> {
        let clause = lexemes.iter().skip_while(|it| !it.is(start)).take_while(|it| !it.is(end));
        clause.skip_while(|it| !it.is("(")).filter_map(Lexeme::name).collect()
    };
    let columns = names_between("INSERT", "VALUES");
    let key = names_between("CONFLICT", "DO");
    let is_constant = names_between("VALUES", "ON").iter().all(|it| it == "true" || it == "false");
    is_constant
        && !key.is_empty()
        && (columns.is_empty() || key.iter().all(|it| columns.contains(it)))
}

/// Returns whether a statement can conflict with the row of its own first execution. `is_key` says
/// whether the listed columns, or all columns if the list is empty, include a unique key.
pub(crate) fn may_conflict_with_itself(text: &str, is_key: impl Fn(&[String]) -> bool) -> bool {
    let lexemes: Vec<Lexeme<'_>> =
        Lexer::new(text).skip_while(|lexeme| !lexeme.is("INSERT")).collect();
    let target = lexemes.iter().take_while(|lexeme| !lexeme.is_any(&["VALUES", "SELECT"]));
    let columns: Vec<String> =
        target.skip_while(|lexeme| !lexeme.is("(")).filter_map(Lexeme::name).collect();
    !lexemes.is_empty() && !lexemes.iter().any(|lexeme| lexeme.is("CONFLICT")) && is_key(&columns)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_write_is_idempotent_unless_it_adds_rows_or_depends_on_them() {
        for (text, expected) in [
            (
                "UPDATE t SET sent = true, at = now(), kind = 'a'::kind WHERE id = 1 AND NOT sent",
                true,
            ),
            ("DELETE FROM t WHERE id = 1", true),
            ("INSERT INTO t VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET n = excluded.n", true),
            (
                "INSERT INTO t VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n",
                false,
            ),
            ("INSERT INTO t (n) VALUES (1)", false),
            ("INSERT INTO t (n) VALUES (1) ON CONFLICT DO NOTHING", false),
            ("INSERT INTO t (n) VALUES (1) ON CONFLICT (id) DO NOTHING", false),
            ("INSERT INTO t VALUES (DEFAULT, 1) ON CONFLICT (id) DO NOTHING", false),
            ("UPDATE t SET sent = true, n = n + 1", false),
            ("UPDATE t SET sent = NOT sent", false),
            ("DELETE FROM t WHERE id = (SELECT min(id) FROM t)", false),
        ] {
            assert_eq!(super::is_idempotent(text), expected, "{text}");
        }
    }
}
