//! Tests of what the host sees of foreign keys. `postgres_tests` compares their behaviour.
//!
//! ```text
//!   DELETE ──cascade──▶ changes of other tables ──▶ the outcome and the log
//! ```

use super::*;

const TREE: &str = "CREATE TABLE t (id int PRIMARY KEY, up int REFERENCES t ON DELETE CASCADE);
    CREATE TABLE u (t int CONSTRAINT own REFERENCES t ON DELETE SET NULL);
    INSERT INTO t VALUES (1, NULL), (2, 1), (3, 2), (4, NULL); INSERT INTO u VALUES (3)";

#[test]
fn an_outcome_has_the_changes_of_cascades_but_counts_only_its_own() {
    let mut server = Server::with_schema(TREE);
    let statement = Statement::parse("DELETE FROM t WHERE id = 1", &server.schema).unwrap();
    let environment = Environment { fields: Fields::default(), now: 0, entropy: 0 };
    let txn = server.engine.begin(Isolation::ReadCommitted);
    let outcome = server.engine.execute(txn, &statement, &environment, None).unwrap();
    let tables: Vec<_> = outcome.changes.iter().map(|change| change.table).collect();
    assert_eq!((outcome.count, tables), (1, vec![0, 0, 0, 1]));
    assert_eq!(server.engine.prepare(txn).unwrap().rows, outcome.changes);
}

#[test]
fn references_are_checked_when_the_statement_ends() {
    check_on(
        TREE,
        "INSERT INTO t VALUES (5, 6), (6, 5) => 2 rows
        INSERT INTO t VALUES (7, 8) => 23503
        DELETE FROM t WHERE id = 5 => 1 rows
        SELECT count(*) FROM t => 4",
    );
    let mut released = Server::of_version(TREE, ModelVersion::UNSTATED);
    assert_eq!(released.autocommit("INSERT INTO t VALUES (7, 8)"), "1 rows");
}

#[test]
fn a_malformed_statement_on_savepoints_or_constraints_is_refused_at_its_place() {
    let schema = Schema::parse(TREE).unwrap().0;
    for (sql, marked, message) in [
        ("SAVEPOINT", "SAVEPOINT", "name of one savepoint"),
        ("ROLLBACK TO a b", "ROLLBACK", "name of one savepoint"),
        ("SET CONSTRAINTS", "CONSTRAINTS", "syntax error"),
        ("SET CONSTRAINTS DEFERRED", "CONSTRAINTS", "syntax error"),
        ("SET CONSTRAINTS own, owm IMMEDIATE", "owm", "no foreign key"),
        ("SET CONSTRAINTS own DEFERRED", "own", "not deferrable"),
    ] {
        let problem = Statement::parse(sql, &schema).unwrap_err();
        assert_eq!((&sql[problem.range], problem.message.contains(message)), (marked, true));
    }
}

#[test]
fn a_cascade_may_lock_in_another_order_and_pause() {
    let schema = format!("{TREE}; INSERT INTO t VALUES (5, 4), (6, 4)");
    let mut server = Server { answer: Some(1), ..Server::with_schema(&schema) };
    let [a, b] = [Isolation::ReadCommitted; 2].map(|level| server.engine.begin(level));
    let delete = "DELETE FROM t WHERE id = 4";
    let lock = |id| format!("SELECT id FROM t WHERE id = {id} FOR UPDATE");
    assert_eq!(server.run(a, delete), "yields");
    assert_eq!(server.asked, [Choice::RowOrder, Choice::Yield]);
    assert_eq!([server.run(b, &lock(5)), server.run(b, &lock(6))], ["5", "waits"]);
    assert_eq!(server.run(a, delete), "waits");
    assert_eq!(server.engine.detect_deadlock(b, None).unwrap().0, b);
    assert_eq!(server.run(a, delete), "1 rows");
    assert_eq!(server.run(a, "SELECT count(*) FROM t"), "3");
}

#[test]
fn triggers_that_stay_disabled_get_a_warning() {
    for (rest, count) in [
        ("ALTER TABLE u DISABLE TRIGGER ALL", 1),
        ("ALTER TABLE u DISABLE TRIGGER ALL; ALTER TABLE t ENABLE TRIGGER ALL", 1),
        ("ALTER TABLE u DISABLE TRIGGER ALL; ALTER TABLE u ENABLE TRIGGER ALL", 0),
        ("ALTER TABLE u DISABLE TRIGGER USER", 0),
        ("CREATE TABLE v (n int); ALTER TABLE v DISABLE TRIGGER ALL", 0),
    ] {
        assert_eq!(Schema::parse(&format!("{TREE}; {rest}")).unwrap().1.len(), count, "{rest}");
    }
}

#[test]
fn a_write_in_with_has_its_own_count() {
    let mut server = Server::with_schema(TREE);
    let sql = "WITH d AS (DELETE FROM t WHERE id = 9 RETURNING id) SELECT count(*) FROM d";
    let statement = Statement::parse(sql, &server.schema).unwrap();
    let environment = Environment { fields: Fields::default(), now: 0, entropy: 0 };
    let txn = server.engine.begin(Isolation::ReadCommitted);
    let outcome = server.engine.execute(txn, &statement, &environment, None).unwrap();
    assert_eq!((outcome.count, outcome.written_count), (1, Some(0)));
}

#[test]
fn the_actions_of_a_key_with_two_columns_use_the_values_of_each_row() {
    check_on(
        "CREATE TABLE p (a int, b int, PRIMARY KEY (a, b));
         CREATE TABLE c (id int, y int, x int,
            FOREIGN KEY (y, x) REFERENCES p (b, a) ON UPDATE CASCADE ON DELETE SET NULL (y));
         INSERT INTO p VALUES (1, 2), (3, 4); INSERT INTO c VALUES (1, 2, 1), (2, 4, 3)",
        "UPDATE p SET a = a + 10, b = b + 20 => 2 rows
        SELECT x, y FROM c ORDER BY id => 11 22; 13 24
        DELETE FROM p WHERE a = 11 => 1 rows
        SELECT x, y FROM c ORDER BY id => 11 NULL; 13 24
        INSERT INTO c VALUES (3, 13, 24) => 23503",
    );
}
