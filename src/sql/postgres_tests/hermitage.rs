//! The anomalies that Martin Kleppmann's Hermitage suite tests on PostgreSQL, with their outcomes.
//!
//! ```text
//!   SESSION STATEMENT => the answers of all statements that end in this step
//! ```
//!
//! Each case starts with the rows (1, 10) and (2, 20). A session's first statement, and its first
//! after a `COMMIT`, begins a transaction.

use super::schedule::{SESSIONS, Schedule, Step};
use crate::sql::Isolation::{self, ReadCommitted, RepeatableRead, Serializable};

/// Its definition and its rows.
pub(super) const TABLE: [&str; 2] =
    ["CREATE TABLE a (id int PRIMARY KEY, n int);", "INSERT INTO a VALUES (1, 10), (2, 20);"];

/// A name, a level, and the steps. A step without `=>` ends a transaction, acts on a savepoint, or
/// writes one row.
#[rustfmt::skip]
const CASES: [(&str, Isolation, &str); 20] = [
    ("G0: writes do not interleave", ReadCommitted, "
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 12 WHERE id = 1 => 1: waits
        0 UPDATE a SET n = 21 WHERE id = 2
        0 COMMIT => 0: 0; 1: 1
        0 SELECT n FROM a => 0: 2 n (11) (21)
        1 UPDATE a SET n = 22 WHERE id = 2
        1 COMMIT
        2 SELECT n FROM a => 2: 2 n (12) (22)"),
    ("G1a: an aborted write is never read", ReadCommitted, "
        0 UPDATE a SET n = 101 WHERE id = 1
        1 SELECT n FROM a => 1: 2 n (10) (20)
        0 ROLLBACK
        1 SELECT n FROM a => 1: 2 n (10) (20)
        1 COMMIT"),
    ("G1b: an intermediate write is never read", ReadCommitted, "
        0 UPDATE a SET n = 101 WHERE id = 1
        1 SELECT n FROM a => 1: 2 n (10) (20)
        0 UPDATE a SET n = 11 WHERE id = 1
        0 COMMIT
        1 SELECT n FROM a => 1: 2 n (11) (20)
        1 COMMIT"),
    ("G1c: information does not flow in a cycle", ReadCommitted, "
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 22 WHERE id = 2
        0 SELECT n FROM a WHERE id = 2 => 0: 1 n (20)
        1 SELECT n FROM a WHERE id = 1 => 1: 1 n (10)
        0 COMMIT
        1 COMMIT"),
    ("OTV: an observed transaction does not vanish", ReadCommitted, "
        0 UPDATE a SET n = 11 WHERE id = 1
        0 UPDATE a SET n = 19 WHERE id = 2
        1 UPDATE a SET n = 12 WHERE id = 1 => 1: waits
        0 COMMIT => 0: 0; 1: 1
        2 SELECT n FROM a WHERE id = 1 => 2: 1 n (11)
        1 UPDATE a SET n = 18 WHERE id = 2
        2 SELECT n FROM a WHERE id = 2 => 2: 1 n (19)
        1 COMMIT
        2 SELECT n FROM a WHERE id = 2 => 2: 1 n (18)
        2 SELECT n FROM a WHERE id = 1 => 2: 1 n (12)
        2 COMMIT"),
    ("PMP: a later read sees a phantom", ReadCommitted, "
        0 SELECT n FROM a WHERE n = 30 => 0: 0
        1 INSERT INTO a VALUES (3, 30)
        1 COMMIT
        0 SELECT n FROM a WHERE n % 3 = 0 => 0: 1 n (30)
        0 COMMIT"),
    ("PMP: a later read sees no phantom", RepeatableRead, "
        0 SELECT n FROM a WHERE n = 30 => 0: 0
        1 INSERT INTO a VALUES (3, 30)
        1 COMMIT
        0 SELECT n FROM a WHERE n % 3 = 0 => 0: 0
        0 COMMIT"),
    ("PMP: a delete misses both rows that had its value", ReadCommitted, "
        0 UPDATE a SET n = n + 10 => 0: 2
        1 DELETE FROM a WHERE n = 20 => 1: waits
        0 COMMIT => 0: 0; 1: 0
        1 SELECT id FROM a WHERE n = 20 => 1: 1 id (1)
        1 COMMIT"),
    ("PMP: a delete of a changed row fails", RepeatableRead, "
        0 UPDATE a SET n = n + 10 => 0: 2
        1 DELETE FROM a WHERE n = 20 => 1: waits
        0 COMMIT => 0: 0; 1: !40001
        1 ROLLBACK"),
    ("P4: an update is lost", ReadCommitted, "
        0 SELECT n FROM a WHERE id = 1 => 0: 1 n (10)
        1 SELECT n FROM a WHERE id = 1 => 1: 1 n (10)
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 11 WHERE id = 1 => 1: waits
        0 COMMIT => 0: 0; 1: 1
        1 COMMIT"),
    ("P4: the second update fails", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 1 => 0: 1 n (10)
        1 SELECT n FROM a WHERE id = 1 => 1: 1 n (10)
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 11 WHERE id = 1 => 1: waits
        0 COMMIT => 0: 0; 1: !40001
        1 ROLLBACK"),
    ("G-single: two reads straddle a transfer", ReadCommitted, "
        0 SELECT n FROM a WHERE id = 1 => 0: 1 n (10)
        1 SELECT n FROM a WHERE id = 1 => 1: 1 n (10)
        1 SELECT n FROM a WHERE id = 2 => 1: 1 n (20)
        1 UPDATE a SET n = 12 WHERE id = 1
        1 UPDATE a SET n = 18 WHERE id = 2
        1 COMMIT
        0 SELECT n FROM a WHERE id = 2 => 0: 1 n (18)
        0 COMMIT"),
    ("G-single: both reads precede a transfer", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 1 => 0: 1 n (10)
        1 SELECT n FROM a WHERE id = 1 => 1: 1 n (10)
        1 SELECT n FROM a WHERE id = 2 => 1: 1 n (20)
        1 UPDATE a SET n = 12 WHERE id = 1
        1 UPDATE a SET n = 18 WHERE id = 2
        1 COMMIT
        0 SELECT n FROM a WHERE id = 2 => 0: 1 n (20)
        0 COMMIT"),
    ("G-single: predicates read one snapshot", RepeatableRead, "
        0 SELECT n FROM a WHERE n % 5 = 0 => 0: 2 n (10) (20)
        1 UPDATE a SET n = 12 WHERE n = 10
        1 COMMIT
        0 SELECT n FROM a WHERE n % 3 = 0 => 0: 0
        0 COMMIT"),
    ("G-single: a delete by an outdated value fails", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 1 => 0: 1 n (10)
        1 SELECT n FROM a => 1: 2 n (10) (20)
        1 UPDATE a SET n = 12 WHERE id = 1
        1 UPDATE a SET n = 18 WHERE id = 2
        1 COMMIT
        0 DELETE FROM a WHERE n = 20 => 0: !40001
        0 ROLLBACK"),
    ("G2-item: write skew commits", RepeatableRead, "
        0 SELECT n FROM a WHERE id IN (1, 2) => 0: 2 n (10) (20)
        1 SELECT n FROM a WHERE id IN (1, 2) => 1: 2 n (10) (20)
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 21 WHERE id = 2
        0 COMMIT
        1 COMMIT"),
    ("G2-item: write skew fails", Serializable, "
        0 SELECT n FROM a WHERE id IN (1, 2) => 0: 2 n (10) (20)
        1 SELECT n FROM a WHERE id IN (1, 2) => 1: 2 n (10) (20)
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 21 WHERE id = 2
        0 COMMIT
        1 COMMIT => 1: !40001"),
    ("G2: inserts that miss each other commit", RepeatableRead, "
        0 SELECT n FROM a WHERE n % 3 = 0 => 0: 0
        1 SELECT n FROM a WHERE n % 3 = 0 => 1: 0
        0 INSERT INTO a VALUES (3, 30)
        1 INSERT INTO a VALUES (4, 42)
        0 COMMIT
        1 COMMIT
        2 SELECT n FROM a WHERE n % 3 = 0 => 2: 2 n (30) (42)"),
    ("G2: one of two inserts that miss each other fails", Serializable, "
        0 SELECT n FROM a WHERE n % 3 = 0 => 0: 0
        1 SELECT n FROM a WHERE n % 3 = 0 => 1: 0
        0 INSERT INTO a VALUES (3, 30)
        1 INSERT INTO a VALUES (4, 42)
        0 COMMIT
        1 COMMIT => 1: !40001"),
    ("G2: a read-only transaction closes the cycle", Serializable, "
        0 SELECT n FROM a => 0: 2 n (10) (20)
        1 UPDATE a SET n = n + 5 WHERE id = 2
        1 COMMIT
        2 SELECT n FROM a => 2: 2 n (10) (25)
        2 COMMIT
        0 UPDATE a SET n = 0 WHERE id = 1 => 0: !40001
        0 ROLLBACK"),
];

/// Returns the name, interleaved statements and expected results of each test case.
pub(super) fn cases() -> impl Iterator<Item = (&'static str, Schedule, Vec<String>)> {
    CASES.into_iter().map(|(name, level, script)| {
        let (schedule, lines) = parse(level, TABLE, script);
        (name, schedule, lines)
    })
}

/// Parses a script of `SESSION STATEMENT => RESULTS` lines into its statements and the expected
/// results.
pub(super) fn parse(
    level: Isolation,
    [definitions, seed_rows]: [&str; 2],
    script: &str,
) -> (Schedule, Vec<String>) {
    let mut steps = Vec::new();
    let mut lines = Vec::new();
    let mut is_open = [false; SESSIONS];
    for line in script.trim().lines() {
        let (session, rest) = line.trim().split_once(' ').unwrap();
        let (sql, expected) = rest.split_once(" => ").unwrap_or((rest, ""));
        let session = session.parse::<usize>().unwrap();
        let ends = !sql.contains(' ');
        let begins = (!std::mem::replace(&mut is_open[session], !ends)).then_some(level);
        steps.push(Step { session, begins, sql: sql.into(), ..Step::default() });
        lines.push(match expected {
            "" => format!("{session}: {}", u8::from(!ends && !sql.contains("SAVEPOINT"))),
            _ => expected.into(),
        });
    }
    let names =
        definitions.split("CREATE TABLE ").skip(1).filter_map(|rest| rest.split(' ').next());
    let tables = names.map(String::from).collect();
    let definitions = definitions.into();
    let seed_rows = seed_rows.into();
    (Schedule { level, tables, definitions, seed_rows, steps }, lines)
}
