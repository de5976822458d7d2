//! Tests of the freedoms that the host decides, and of the warnings for those that depend on a plan.
//!
//! ```text
//!   every answer 0 ──▶ the usual outcome     another answer ──▶ another outcome
//! ```

use super::*;
use Isolation::*;

const LARGE: &str = "CREATE TABLE t (id int PRIMARY KEY, n int);
    INSERT INTO t SELECT i, 0 FROM generate_series(1, 2000) i";

#[test]
fn rows_change_places_only_where_their_order_is_open_and_matters() {
    for (sql, expected, is_asked) in [
        ("SELECT item FROM stock", "3; 2; 1", true),
        ("SELECT item FROM stock LIMIT 1", "3", true),
        ("SELECT id FROM orders ORDER BY item", "2; 1; 3", true),
        ("SELECT (SELECT item FROM stock LIMIT 1)", "3", true),
        ("SELECT item FROM (SELECT item FROM stock) s", "3; 2; 1", true),
        ("SELECT item FROM stock LIMIT 1 FOR UPDATE SKIP LOCKED", "3", true),
        ("SELECT item FROM stock ORDER BY item", "1; 2; 3", false),
        ("SELECT id FROM orders ORDER BY item DESC LIMIT 1", "3", false),
        ("SELECT item FROM (SELECT item FROM stock ORDER BY item) s", "1; 2; 3", false),
        ("SELECT item FROM stock WHERE free = 20", "2", false),
        ("SELECT 1 FROM stock LIMIT 1", "1", false),
        ("SELECT count(*) FROM stock WHERE item IN (SELECT item FROM orders)", "2", false),
        ("SELECT i FROM generate_series(1, 3) i", "1; 2; 3", false),
    ] {
        let mut server = Server { answer: Some(1), ..Server::new() };
        assert_eq!(server.autocommit(sql), expected, "{sql}");
        assert_eq!(server.asked, &[Choice::RowOrder][..usize::from(is_asked)], "{sql}");
    }
    let first =
        |answer| Server { answer, ..Server::new() }.autocommit("SELECT item FROM stock LIMIT 1");
    assert_eq!(
        [None, Some(0), Some(2), Some(3)].map(|n| first(n) == "1"),
        [true, true, false, false]
    );
}

#[test]
fn batches_in_opposite_orders_deadlock_if_one_yields() {
    let upsert =
        |rows| format!("INSERT INTO stock VALUES {rows} ON CONFLICT (item) DO UPDATE SET free = 0");
    let up = upsert("(1, 0), (4, 0)");
    let down = upsert("(4, 0), (1, 0)");
    let mut server = Server { answer: Some(1), ..Server::new() };
    let [a, b] = [ReadCommitted; 2].map(|level| server.engine.begin(level));
    assert_eq!([server.run(a, &up), server.run(b, &down)], ["yields"; 2]);
    assert_eq!([server.run(a, &up), server.run(b, &down)], ["waits"; 2]);
    assert_eq!(server.engine.detect_deadlock(b, None).unwrap().0, b);
    assert_eq!(server.run(a, &up), "2 rows");
    let claim =
        "DELETE FROM orders WHERE id = (SELECT id FROM orders ORDER BY id LIMIT 1 FOR UPDATE)";
    assert_eq!(server.run(a, claim), "1 rows");
    assert_eq!(server.asked, [Choice::Yield; 2]);
}

#[test]
fn an_update_keeps_its_chosen_order_when_it_runs_again() {
    let mut server = Server { answer: Some(1), ..Server::new() };
    let txn = server.engine.begin(ReadCommitted);
    let all = "UPDATE stock SET free = free + 1 RETURNING free";
    assert_eq!(server.run(txn, all), "yields");
    assert_eq!(server.engine.describe_locks(txn), ["stock item=3"]);
    assert_eq!(server.run(txn, all), "31; 21; 11");
    assert_eq!(server.asked, [Choice::RowOrder, Choice::Yield]);
}

#[test]
fn the_victim_may_be_any_member_or_the_waiter_ahead_of_one() {
    let victims = [0, 1, 2, 3].map(|answer| {
        let mut server = Server { answer: Some(answer), ..Server::new() };
        let txns @ [forth, back, ahead, behind] =
            [ReadCommitted; 4].map(|level| server.engine.begin(level));
        for (txn, item) in [(forth, 1), (back, 2), (ahead, 1), (back, 1), (behind, 1), (forth, 2)] {
            server.run(txn, &format!("UPDATE stock SET free = 0 WHERE item = {item}"));
        }
        assert_eq!(server.engine.detect_deadlock(behind, None), None);
        let (victim, _) =
            server.choosing(|engine, chooser| engine.detect_deadlock(forth, chooser)).unwrap();
        assert_eq!(server.engine.detect_deadlock(forth, None).is_some(), victim == ahead);
        txns.iter().position(|txn| *txn == victim).unwrap()
    });
    assert_eq!(victims, [0, 1, 2, 2]);
}

/// Two transactions each read two keys and then write one. Returns whether both commit.
fn both_commit(server: &mut Server, reads: [u32; 2], writes: [u32; 2]) -> bool {
    let txns = [Serializable; 2].map(|level| server.engine.begin(level));
    for (txn, key) in txns.into_iter().zip(reads) {
        server.run(txn, &format!("SELECT sum(n) FROM t WHERE id BETWEEN {key} AND {key} + 1"));
    }
    for (txn, key) in txns.into_iter().zip(writes) {
        server.run(txn, &format!("UPDATE t SET n = 1 WHERE id = {key}"));
    }
    txns.map(|txn| server.commit(txn)) == [Ok(()); 2]
}

#[test]
fn serializable_tracks_ranges_and_may_track_their_pages() {
    let mut server = Server::with_schema(LARGE);
    assert!(both_commit(&mut server, [10, 20], [10, 20]));
    assert!(!both_commit(&mut server, [10, 1500], [1501, 11]));
    server.answer = Some(1);
    assert!(both_commit(&mut server, [10, 1500], [10, 1500]));
    assert_eq!(server.asked, []);
    assert!(!both_commit(&mut server, [10, 20], [10, 20]));
    assert_eq!(server.asked, [Choice::PageConflict("t".into())]);
    let mut released = Server::of_version(LARGE, ModelVersion::UNSTATED);
    assert!(!both_commit(&mut released, [10, 1500], [10, 1500]));
}

#[test]
fn a_hash_index_narrows_a_serializable_read() {
    let mut server =
        Server::with_schema("CREATE TABLE t (n int); CREATE INDEX ON t USING hash (n)");
    let txns = [Serializable; 2].map(|level| server.engine.begin(level));
    for (txn, n) in txns.into_iter().zip(1..) {
        server.run(txn, &format!("INSERT INTO t SELECT count(*) + {n} FROM t WHERE n = {n}"));
    }
    assert_eq!(txns.map(|txn| server.commit(txn)), [Ok(()); 2]);
}

#[test]
fn an_index_orders_the_rows_before_their_advisory_locks() {
    let claim =
        "SELECT item FROM stock WHERE pg_try_advisory_xact_lock(item) ORDER BY item LIMIT 1";
    for (version, expected) in [(ModelVersion::CURRENT, "2"), (ModelVersion::UNSTATED, "")] {
        let mut server = Server::of_version(SCHEMA, version);
        let [a, b] = [ReadCommitted; 2].map(|level| server.engine.begin(level));
        assert_eq!([server.run(a, claim), server.run(b, claim)], ["1", expected]);
    }
}

#[test]
fn a_hazard_that_depends_on_the_plan_gets_a_warning() {
    let users = "CREATE TABLE u (id serial PRIMARY KEY, mail text UNIQUE, n int)";
    let schema = Schema::parse(users).unwrap().0;
    let claim = "SELECT id FROM u LIMIT 1 FOR UPDATE";
    for (sql, expected) in [
        (format!("DELETE FROM u WHERE id IN ({claim})"), "LIMIT"),
        (format!("DELETE FROM u USING ({claim}) c WHERE u.id = c.id"), "LIMIT"),
        (format!("DELETE FROM u WHERE id = ({claim})"), ""),
        (format!("WITH c AS ({claim}) DELETE FROM u USING c WHERE u.id = c.id"), ""),
        (format!("WITH c AS ({claim}) DELETE FROM u WHERE id IN (SELECT id FROM c)"), ""),
        ("SELECT id FROM u WHERE pg_try_advisory_xact_lock(id) LIMIT 1".into(), "WHERE"),
        ("SELECT id FROM u WHERE pg_try_advisory_xact_lock(id) AND n = 0".into(), "WHERE"),
        ("SELECT id FROM u WHERE pg_try_advisory_xact_lock(1) LIMIT 1".into(), ""),
        ("SELECT id FROM u WHERE pg_try_advisory_xact_lock(id)".into(), ""),
        ("INSERT INTO u VALUES ($id, $mail) ON CONFLICT (id) DO NOTHING".into(), "CONFLICT"),
        ("INSERT INTO u VALUES ($id, $mail) ON CONFLICT DO NOTHING".into(), ""),
        ("INSERT INTO u (id) VALUES ($id) ON CONFLICT (id) DO NOTHING".into(), ""),
        ("INSERT INTO u (mail) VALUES ($mail) ON CONFLICT (mail) DO UPDATE SET n = 1".into(), ""),
    ] {
        let statement = Statement::parse(&sql, &schema).unwrap();
        let marked = statement.warnings().iter().map(|warning| &sql[warning.range.clone()]);
        assert_eq!(marked.collect::<String>(), expected, "{sql}");
    }
}

#[test]
fn a_locking_query_that_may_be_read_in_part_gets_a_warning() {
    let schema = Schema::parse(SCHEMA).unwrap().0;
    for (rest, is_hazard) in [
        ("SELECT 1 IN (SELECT item FROM l)", true),
        ("DELETE FROM stock WHERE item = 1 AND item IN (SELECT item FROM l)", true),
        ("DELETE FROM stock s USING l WHERE s.item = l.item AND s.free = 9", true),
        ("SELECT id FROM orders o JOIN l ON l.item = o.id", true),
        ("SELECT s.item FROM stock s LEFT JOIN l ON l.item = s.item AND s.free = 9", true),
        ("SELECT count(*) FROM l", false),
        ("SELECT id FROM l LEFT JOIN orders o ON l.item = o.item", false),
        ("DELETE FROM stock WHERE item IN (SELECT item FROM l)", false),
        ("UPDATE stock s SET free = 0 FROM l WHERE s.item = l.item AND l.item > 1", false),
    ] {
        for limit in ["", "LIMIT 1"] {
            let sql = format!("WITH l AS (SELECT item FROM stock {limit} FOR UPDATE) {rest}");
            let count = Statement::parse(&sql, &schema).unwrap().warnings().len();
            assert_eq!(count, usize::from(is_hazard && limit.is_empty()), "{sql}");
        }
    }
}
