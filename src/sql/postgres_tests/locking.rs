//! Fixed schedules for foreign keys, lock modes, savepoints, and statements that have waited.
//!
//! They are written like those of `hermitage`, and the live test confirms their outcomes. `a` has the
//! rows 1 and 2. `b` and `c` each have a row 1 that references the row 1 of `a`.

use super::{hermitage::parse, schedule::Schedule};
use crate::sql::Isolation::{self, ReadCommitted, RepeatableRead, Serializable};

pub(super) const TABLES: [&str; 2] = [
    "CREATE TABLE a (id int PRIMARY KEY, n int);
     CREATE TABLE b (id int PRIMARY KEY, k int REFERENCES a ON DELETE CASCADE, n int);
     CREATE TABLE c (id int PRIMARY KEY, k int REFERENCES a DEFERRABLE INITIALLY DEFERRED);",
    "INSERT INTO a VALUES (1, 10), (2, 20); INSERT INTO b VALUES (1, 1, 0);
     INSERT INTO c VALUES (1, 1);",
];

#[rustfmt::skip]
const CASES: [(&str, Isolation, &str); 44] = [
    ("children share their parent with an update, but not with FOR UPDATE", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 INSERT INTO b VALUES (3, 2)
        2 UPDATE a SET n = 0 WHERE id = 2
        2 COMMIT
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: waits
        1 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (0); 1: !40P01"),
    ("a waiter for a replaced version is not in the queue of the new one", ReadCommitted, "
        0 UPDATE a SET n = 21 WHERE id = 2
        1 INSERT INTO b VALUES (2, 2)
        2 DELETE FROM a WHERE id = 2 => 2: waits
        0 COMMIT
        1 SAVEPOINT one
        1 UPDATE a SET n = 22 WHERE id = 2
        0 UPDATE a SET n = 23 WHERE id = 2 => 0: waits
        1 ROLLBACK TO SAVEPOINT one => 0: 1; 1: 0
        1 ROLLBACK
        0 COMMIT => 0: 0; 2: 1"),
    ("a new child overtakes a waiting deletion of its parent", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        2 INSERT INTO b VALUES (3, 2)
        2 COMMIT
        0 COMMIT => 0: 0; 1: 1"),
    ("a new child queues behind a waiting deletion after an undone deletion", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        0 SAVEPOINT one
        0 DELETE FROM a WHERE id = 2
        0 ROLLBACK TO SAVEPOINT one
        2 INSERT INTO b VALUES (3, 2) => 2: waits
        0 COMMIT => 0: 0; 1: 1
        1 ROLLBACK => 1: 0; 2: 1"),
    ("FOR SHARE queues behind a waiting deletion after an undone update", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        2 UPDATE a SET n = 21 WHERE id = 2
        2 ROLLBACK
        2 SELECT n FROM a WHERE id = 2 FOR SHARE SKIP LOCKED => 2: 0
        2 SELECT n FROM a WHERE id = 2 FOR SHARE => 2: waits
        0 COMMIT => 0: 0; 1: 1
        1 ROLLBACK => 1: 0; 2: 1 n (20)"),
    ("a new lock clears the record of one that has ended", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        2 UPDATE a SET n = 21 WHERE id = 2
        2 ROLLBACK
        0 SELECT n FROM a WHERE id = 2 FOR SHARE => 0: 1 n (20)
        2 SELECT n FROM a WHERE id = 2 FOR SHARE => 2: 1 n (20)
        2 COMMIT
        0 COMMIT => 0: 0; 1: 1"),
    ("a new child fails once its parent's deletion commits", ReadCommitted, "
        0 DELETE FROM a WHERE id = 2
        1 INSERT INTO b VALUES (2, 2) => 1: waits
        0 COMMIT => 0: 0; 1: !23503"),
    ("a cascade finds the child for which it has waited", ReadCommitted, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        0 COMMIT => 0: 0; 1: 1
        1 SELECT id FROM b => 1: 1 id (1)"),
    ("a cascade fails on a child outside its snapshot", RepeatableRead, "
        0 INSERT INTO b VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        0 COMMIT => 0: 0; 1: !40001"),
    ("a new child fails on a deleted parent, although its key is in use again", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 2 => 0: 1 n (20)
        1 DELETE FROM a WHERE id = 2
        1 COMMIT
        0 DELETE FROM b WHERE id = 1
        0 UPDATE a SET id = 2 WHERE id = 1
        0 INSERT INTO b VALUES (2, 2) => 0: !40001"),
    ("a deferred check waits in the commit", ReadCommitted, "
        0 INSERT INTO c VALUES (2, 2)
        1 DELETE FROM a WHERE id = 2
        0 COMMIT => 0: waits
        1 COMMIT => 0: !23503; 1: 0"),
    ("it goes on to the next child if the first has moved away", ReadCommitted, "
        0 INSERT INTO c VALUES (2, 1)
        0 COMMIT
        1 UPDATE c SET id = 3, k = 2 WHERE id = 1
        0 DELETE FROM a WHERE id = 1
        0 COMMIT => 0: waits
        1 COMMIT => 0: !23503; 1: 0"),
    ("a rollback to a savepoint defers a check again", ReadCommitted, "
        0 INSERT INTO c VALUES (2, 3)
        0 SAVEPOINT s
        0 INSERT INTO a VALUES (3, 30)
        0 SET CONSTRAINTS c_k_fkey IMMEDIATE => 0: 0
        0 ROLLBACK TO SAVEPOINT s
        0 COMMIT => 0: !23503"),
    ("an error frees only the locks of its savepoint", ReadCommitted, "
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        0 SAVEPOINT s
        0 DELETE FROM a WHERE id = 2
        1 UPDATE a SET n = 21 WHERE id = 2 => 1: waits
        0 SELECT 1 / 0 => 0: !22012; 1: 1
        0 RELEASE SAVEPOINT s => 0: !25P02
        0 ROLLBACK TO SAVEPOINT s
        1 DELETE FROM a WHERE id = 2 => 1: waits
        0 COMMIT => 0: 0; 1: 1"),
    ("FOR KEY SHARE passes over a committed update", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 2 => 0: 1 n (20)
        1 UPDATE a SET n = 21 WHERE id = 2
        1 COMMIT
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        0 SELECT n FROM a WHERE id = 2 FOR SHARE => 0: !40001"),
    ("and stops at a later update under FOR UPDATE", ReadCommitted, "
        0 UPDATE a SET n = 21 WHERE id = 2
        0 SAVEPOINT s
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (21)
        0 UPDATE a SET n = 22 WHERE id = 2
        1 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 1: waits
        0 COMMIT => 0: 0; 1: 1 n (22)"),
    ("unless another subtransaction has locked the row", ReadCommitted, "
        0 UPDATE a SET n = 21 WHERE id = 2
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (21)
        0 SAVEPOINT s
        0 UPDATE a SET n = 22 WHERE id = 2
        1 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 1: waits
        0 COMMIT => 0: 0; 1: 1 n (20)"),
    ("it stops at a new key even then", ReadCommitted, "
        0 UPDATE a SET n = 21 WHERE id = 2
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (21)
        0 SAVEPOINT s
        0 UPDATE a SET id = 3 WHERE id = 2
        1 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 1: waits
        0 COMMIT => 0: 0; 1: 0"),
    ("and at the first update in any case", ReadCommitted, "
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (20)
        0 SAVEPOINT s
        0 UPDATE a SET n = 21 WHERE id = 2
        1 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 1: waits
        0 COMMIT => 0: 0; 1: 1 n (21)"),
    ("FOR KEY SHARE waits for a later version outside the row's queue", ReadCommitted, "
        0 UPDATE a SET n = 21 WHERE id = 2
        1 DELETE FROM a WHERE id = 2 => 1: waits
        0 SAVEPOINT s
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (21)
        2 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 2: waits
        0 ROLLBACK TO SAVEPOINT s => 0: 0; 2: 1 n (20)"),
    ("a replaced version keeps its KeyShare lock, which delays 40001", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        2 SELECT n FROM a WHERE id = 2 => 2: 1 n (20)
        1 UPDATE a SET n = 21 WHERE id = 2
        1 COMMIT
        2 SELECT n FROM a WHERE id = 2 FOR UPDATE SKIP LOCKED => 2: 0
        2 DELETE FROM a WHERE id = 2 => 2: waits
        0 COMMIT => 0: 0; 2: !40001"),
    ("a KeyShare lock on a later version does not", RepeatableRead, "
        2 SELECT n FROM a WHERE id = 2 => 2: 1 n (20)
        1 UPDATE a SET n = 21 WHERE id = 2
        1 COMMIT
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (21)
        2 DELETE FROM a WHERE id = 2 => 2: !40001"),
    ("nor does one that follows the wait for two updates", RepeatableRead, "
        1 UPDATE a SET n = 21 WHERE id = 2
        1 UPDATE a SET n = 22 WHERE id = 2
        2 SELECT n FROM a WHERE id = 2 FOR UPDATE => 2: waits
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        1 COMMIT => 1: 0; 2: !40001"),
    ("unless its holder has the lower xid", RepeatableRead, "
        0 UPDATE a SET n = 11 WHERE id = 1
        1 UPDATE a SET n = 21 WHERE id = 2
        1 UPDATE a SET n = 22 WHERE id = 2
        2 SELECT n FROM a WHERE id = 2 FOR UPDATE => 2: waits
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        1 COMMIT
        0 COMMIT => 0: 0; 2: !40001"),
    ("a waiter stays behind an earlier one for a stronger lock", ReadCommitted, "
        0 SELECT n FROM a WHERE id = 2 FOR KEY SHARE => 0: 1 n (20)
        0 SAVEPOINT s
        0 SELECT n FROM a WHERE id = 2 FOR SHARE => 0: 1 n (20)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        2 UPDATE a SET n = 21 WHERE id = 2 => 2: waits
        0 ROLLBACK TO SAVEPOINT s
        0 COMMIT => 0: 0; 1: 1
        1 COMMIT => 1: 0; 2: 0"),
    ("a wait for a released savepoint lasts until its transaction ends", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        1 UPDATE a SET n = 22 WHERE id = 2 => 1: waits
        0 ROLLBACK TO SAVEPOINT outside
        2 UPDATE a SET n = 23 WHERE id = 2
        2 COMMIT
        0 COMMIT => 0: 0; 1: 1"),
    ("so does a wait for a key that began before the release", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 INSERT INTO a VALUES (3, 30)
        1 INSERT INTO a VALUES (3, 31) => 1: waits
        0 RELEASE SAVEPOINT inside
        0 SELECT 1 / 0 => 0: !22012
        0 ROLLBACK => 0: 0; 1: 1"),
    ("but not if the outer savepoint is the first to write the row", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (20)
        0 RELEASE SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        1 UPDATE a SET n = 22 WHERE id = 2 => 1: waits
        0 ROLLBACK TO SAVEPOINT outside => 0: 0; 1: 1"),
    ("a wait for a released write outlasts the outer savepoint's second write", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        0 UPDATE a SET n = 22 WHERE id = 2
        1 UPDATE a SET n = 23 WHERE id = 2 => 1: waits
        0 ROLLBACK TO SAVEPOINT outside
        0 COMMIT => 0: 0; 1: 1"),
    ("a wait for a released write outlasts the outer savepoint's stronger lock", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (21)
        1 UPDATE a SET n = 23 WHERE id = 2 => 1: waits
        0 ROLLBACK TO SAVEPOINT outside
        0 COMMIT => 0: 0; 1: 1"),
    ("a wait for a released lock and write outlasts a second write", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (20)
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        0 DELETE FROM a WHERE id = 2
        1 UPDATE a SET n = 23 WHERE id = 2 => 1: waits
        0 ROLLBACK TO SAVEPOINT outside
        0 COMMIT => 0: 0; 1: 1"),
    ("a new child waits only for the savepoint that deleted its updated parent", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        0 DELETE FROM a WHERE id = 2
        1 INSERT INTO b VALUES (2, 2) => 1: waits
        0 ROLLBACK TO SAVEPOINT outside => 0: 0; 1: 1"),
    ("a second waiter stays behind a wait that outlasts its lock", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 UPDATE a SET n = 21 WHERE id = 2
        0 RELEASE SAVEPOINT inside
        1 UPDATE a SET n = 22 WHERE id = 2 => 1: waits
        2 UPDATE a SET n = 23 WHERE id = 2 => 2: waits
        0 ROLLBACK TO SAVEPOINT outside
        0 COMMIT => 0: 0; 1: 1
        1 COMMIT => 1: 0; 2: 1"),
    ("a rollback frees the advisory lock of a released savepoint", ReadCommitted, "
        0 SAVEPOINT outside
        0 SAVEPOINT inside
        0 SELECT pg_try_advisory_xact_lock(1) AS got => 0: 1 got (t)
        0 RELEASE SAVEPOINT inside
        1 SELECT pg_advisory_xact_lock(1) AS got => 1: waits
        0 ROLLBACK TO SAVEPOINT outside => 0: 0; 1: 1 got ()"),
    ("a request waits first for the holder with the lowest xid", ReadCommitted, "
        2 UPDATE a SET n = 11 WHERE id = 1
        1 SELECT n FROM a WHERE id = 2 FOR SHARE => 1: 1 n (20)
        2 SELECT n FROM a WHERE id = 2 FOR SHARE => 2: 1 n (20)
        0 INSERT INTO a VALUES (3, 30)
        0 DELETE FROM a WHERE id = 2 => 0: waits
        1 INSERT INTO a VALUES (3, 31) => 1: waits
        2 COMMIT => 0: !40P01; 1: 1; 2: 0"),
    ("a failed insert has given its transaction an xid", ReadCommitted, "
        2 SAVEPOINT s
        2 INSERT INTO a VALUES (1, 0) => 2: !23505
        2 ROLLBACK TO SAVEPOINT s
        2 RELEASE SAVEPOINT s
        1 SELECT n FROM a WHERE id = 2 FOR SHARE => 1: 1 n (20)
        2 SELECT n FROM a WHERE id = 2 FOR SHARE => 2: 1 n (20)
        0 INSERT INTO a VALUES (3, 30)
        0 DELETE FROM a WHERE id = 2 => 0: waits
        1 INSERT INTO a VALUES (3, 31) => 1: waits"),
    ("a lock under a savepoint has the xid of its subtransaction", ReadCommitted, "
        2 UPDATE a SET n = 11 WHERE id = 1
        1 SELECT n FROM a WHERE id = 2 FOR SHARE => 1: 1 n (20)
        2 SAVEPOINT s
        2 SELECT n FROM a WHERE id = 2 FOR SHARE => 2: 1 n (20)
        0 INSERT INTO a VALUES (3, 30)
        0 DELETE FROM a WHERE id = 2 => 0: waits
        1 INSERT INTO a VALUES (3, 31) => 1: !40P01"),
    ("NOT EXISTS is not tested again after a wait", ReadCommitted, "
        0 UPDATE b SET n = 2 WHERE id = 1
        1 DELETE FROM b WHERE NOT EXISTS (SELECT 1 FROM a WHERE a.id = b.n) => 1: waits
        0 COMMIT => 0: 0; 1: 1"),
    ("EXISTS keeps the row that it first matched", ReadCommitted, "
        0 UPDATE b SET k = 2 WHERE id = 1
        1 UPDATE b SET n = 1 WHERE EXISTS (SELECT 1 FROM a WHERE a.id = b.k) => 1: waits
        0 COMMIT => 0: 0; 1: 0"),
    ("IN keeps the value that it first matched", ReadCommitted, "
        0 UPDATE b SET k = 2 WHERE id = 1
        1 SELECT id FROM b WHERE k IN (SELECT id FROM a) FOR UPDATE => 1: waits
        0 COMMIT => 0: 0; 1: 0"),
    ("an upsert fails if an earlier waiter changes the key of its row", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (20)
        1 UPDATE a SET id = 5 WHERE id = 2 => 1: waits
        2 INSERT INTO a VALUES (2, 0) ON CONFLICT (id) DO UPDATE SET n = 0 => 2: waits
        0 COMMIT => 0: 0; 1: 1
        1 COMMIT => 1: 0; 2: !40001"),
    ("a batch fails if an earlier waiter deletes its second row", RepeatableRead, "
        0 SELECT n FROM a WHERE id = 2 FOR UPDATE => 0: 1 n (20)
        1 DELETE FROM a WHERE id = 2 => 1: waits
        2 INSERT INTO a VALUES (1, 0), (2, 0) ON CONFLICT (id) DO UPDATE SET n = 0 => 2: waits
        0 COMMIT => 0: 0; 1: 1
        1 COMMIT => 1: 0; 2: !40001"),
    ("a batch does not return to a row that it has ignored", ReadCommitted, "
        0 INSERT INTO a VALUES (3, 30)
        1 INSERT INTO a VALUES (2, 0), (3, 0) ON CONFLICT DO NOTHING => 1: waits
        2 DELETE FROM a WHERE id = 2
        2 COMMIT
        0 COMMIT => 0: 0; 1: 0"),
    ("a statement does not return to a lock that it has skipped", ReadCommitted, "
        0 SELECT pg_try_advisory_xact_lock(1) AS got => 0: 1 got (t)
        2 UPDATE a SET n = 21 WHERE id = 2
        1 UPDATE a SET n = 0 WHERE pg_try_advisory_xact_lock(id) RETURNING id => 1: waits
        0 COMMIT
        2 COMMIT => 1: 1 id (2); 2: 0"),
];

/// Returns the name, interleaved statements and expected results of each test case.
pub(super) fn cases() -> impl Iterator<Item = (&'static str, Schedule, Vec<String>)> {
    CASES.into_iter().map(|(name, level, script)| {
        let (schedule, lines) = parse(level, TABLES, script);
        (name, schedule, lines)
    })
}

/// An anomaly at the serializable level: a transaction sees a deleted row and reuses its unique key.
/// The server has it only with index scans, and if the two transactions use different index pages.
pub(super) fn reused_key() -> (Schedule, Vec<String>) {
    let table = [
        "CREATE TABLE a (id int PRIMARY KEY, k int UNIQUE);",
        "INSERT INTO a SELECT i, i FROM generate_series(1, 1000) AS i;",
    ];
    let script = "
        0 SELECT k FROM a WHERE id = 1 => 0: 1 k (1)
        1 DELETE FROM a WHERE id = 1
        1 COMMIT
        0 INSERT INTO a VALUES (1001, 1)
        0 SELECT id FROM a WHERE k = 1 => 0: 2 id (1) (1001)
        0 COMMIT";
    parse(Serializable, table, script)
}

/// Another anomaly at the serializable level: a transaction sees a deleted row, and removes the row
/// that it references. The foreign key's check has a newer snapshot, and finds no reference.
pub(super) fn freed_parent() -> (Schedule, Vec<String>) {
    let script = "
        0 SELECT k FROM c WHERE id = 1 => 0: 1 k (1)
        1 DELETE FROM c WHERE id = 1
        1 COMMIT
        0 DELETE FROM a WHERE id = 1
        0 SELECT k FROM c WHERE id = 1 => 0: 1 k (1)
        0 COMMIT";
    parse(Serializable, TABLES, script)
}
