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

/// The commands that can write rows, and that behave alike inside and outside a transaction.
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
pub(super) fn needs_wrapper(sql: &str) -> bool {
    let statements: Vec<_> = statements(sql).collect();
    let may_write = |statement: &Vec<Lexeme<'_>>| {
        statement[0].is_any(&WRITES)
            || statement[0].is_any(&["SELECT", "VALUES", "("]) && may_call_routine(statement)
    };
    statements.iter().any(may_write)
        && statements.iter().all(|it| it[0].is_any(&WRITES) || it[0].is_any(&COMPANIONS))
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
        for sql in ["insert into t values (1);", "SELECT claim(1)", "SET x = 1; DELETE FROM t"] {
            assert!(needs_wrapper(sql), "{sql}");
        }
        for sql in [
            "",
            "SELECT count(*) FROM t WHERE (a IN (1))",
            "SET x = 1",
            "VACUUM t",
            "CALL p()",
            "UPDATE t SET n = 1; COMMIT",
        ] {
            assert!(!needs_wrapper(sql), "{sql}");
        }
    }
}
