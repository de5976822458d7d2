//! What `race` needs to know of any statement, even of one that only a server understands.
//!
//! ```text
//!   UPDATE t SET n = 1 · UPDATE t SET n = 2 ──▶ one shape
//!   pg_try_advisory_lock · NOWAIT · SKIP LOCKED ──▶ it tries a lock
//! ```

use super::lexer::{Lexeme, Lexer};

/// Returns the keywords and names of a statement, without its values.
pub(crate) fn shape_of(sql: &str) -> String {
    let words = Lexer::new(sql).filter(|lexeme| !lexeme.is_any(&["TRUE", "FALSE", "NULL"]));
    words.filter_map(|lexeme| lexeme.name()).collect::<Vec<_>>().join(" ")
}

/// Returns whether a statement gives up on a lock that another session holds, instead of waiting.
pub(crate) fn tries_lock(sql: &str) -> bool {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(sql).collect();
    let mut names = lexemes.iter().filter_map(Lexeme::name);
    names.any(|name| name.starts_with("pg_try_advisory_"))
        || lexemes.iter().any(|lexeme| lexeme.is("NOWAIT"))
        || lexemes.windows(2).any(|pair| pair[0].is("SKIP") && pair[1].is("LOCKED"))
}

/// Returns whether a statement has a locking clause, such as `FOR UPDATE`, or takes an advisory lock.
pub(crate) fn reads_with_lock(sql: &str) -> bool {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(sql).collect();
    let mut names = lexemes.iter().filter_map(Lexeme::name);
    names.any(|name| name.starts_with("pg_advisory_"))
        || (lexemes.windows(2))
            .any(|pair| pair[0].is("FOR") && pair[1].is_any(&["UPDATE", "SHARE", "NO", "KEY"]))
}
