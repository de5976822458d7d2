//! Separates a driver's statement outside a transaction from its commit.
//!
//! ```text
//!   Parse Bind Execute ──has written──▶ held ──▶ Sync
//!   BEGIN, Query ───────has written──▶ held ──▶ COMMIT        the client sees only its query
//! ```
//!
//! On a real server, other statements run between the snapshot of a write and its commit. They miss
//! the write, or wait for its locks. The host decides how long the commit is held.

use crate::sql::{
    lexer::{Kind, Lexeme},
    script::statements,
};

/// The writing commands that PostgreSQL also accepts inside a transaction block.
const WRITES: [&str; 8] =
    ["INSERT", "UPDATE", "DELETE", "MERGE", "WITH", "COPY", "TRUNCATE", "EXECUTE"];
/// The commands that may accompany them. The server runs a query of several statements in one
/// transaction anyway.
const COMPANIONS: [&str; 7] = ["SELECT", "VALUES", "(", "SET", "RESET", "LOCK", "NOTIFY"];

/// The progress of the proxy's own transaction around a simple query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Wrapper {
    #[default]
    None,
    /// The answers to `BEGIN` are due.
    Opening,
    /// The answers to the client's query are due.
    Running,
    /// The query has been answered, and its transaction is open.
    Open,
    /// The answers to `COMMIT` or `ROLLBACK` are due.
    Closing,
}

/// Returns whether a simple query may write, and can run between `BEGIN` and `COMMIT`.
pub(super) fn needs_wrapper(sql: &str, may_procedures_commit: bool) -> bool {
    let statements: Vec<_> = statements(sql).collect();
    let is_write = |statement: &Vec<Lexeme<'_>>| {
        statement[0].is_any(&WRITES)
            || statement[0].is_any(&["CALL", "DO"])
                && !may_procedures_commit
                && !may_end_transaction(sql)
    };
    let may_write = |statement: &Vec<Lexeme<'_>>| {
        is_write(statement)
            || statement[0].is_any(&["SELECT", "VALUES", "("]) && may_call_routine(statement)
    };
    statements.iter().any(may_write)
        && statements.iter().all(|it| is_write(it) || it[0].is_any(&COMPANIONS))
}

/// Returns whether the source of a procedure or a block may commit or roll back.
pub(super) fn may_end_transaction(source: &str) -> bool {
    let mut words = source.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.any(|word| word.eq_ignore_ascii_case("COMMIT") || word.eq_ignore_ascii_case("ROLLBACK"))
}

fn may_call_routine(statement: &[Lexeme<'_>]) -> bool {
    statement.windows(2).any(|pair| {
        matches!(pair[0].kind, Kind::Word | Kind::QuotedName)
            && pair[1].is("(")
            && !pair[0].is_any(&["WHERE", "AND", "OR", "NOT", "ON", "IN", "EXISTS", "COUNT"])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_wrapped_but_not_reads_or_commands_that_control_transactions() {
        for sql in
            ["insert into t values (1);", "SELECT claim(1)", "CALL p()", "SET x = 1; DELETE FROM t"]
        {
            assert!(needs_wrapper(sql, false), "{sql}");
        }
        for sql in [
            "",
            "SELECT count(*) FROM t WHERE (a IN (1))",
            "SET x = 1",
            "VACUUM t",
            "DO $$ BEGIN COMMIT; END $$",
            "UPDATE t SET n = 1; COMMIT",
        ] {
            assert!(!needs_wrapper(sql, false), "{sql}");
        }
    }
}
