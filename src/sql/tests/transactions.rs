//! Tests of what the engine's host relies on: waits, prepared commits, replay and pruning.
//!
//! ```text
//!   a: UPDATE ──────────── COMMIT
//!   b:         UPDATE, waits ─────▶ next_ready ──▶ the same UPDATE again
//! ```

use super::*;
use Isolation::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::VecDeque;

#[test]
fn a_waiting_statement_keeps_its_inserts_and_sequence_values() {
    let mut server = Server::new();
    let [a, b, c] = [ReadCommitted; 3].map(|level| server.engine.begin(level));
    let both = "INSERT INTO orders (item) VALUES (7), (8) RETURNING id";
    assert_eq!(server.run(a, "INSERT INTO orders (item) VALUES (8) RETURNING id"), "4");
    assert_eq!(server.run(b, both), "waits");
    assert_eq!(server.run(c, "INSERT INTO orders (item) VALUES (7)"), "waits");
    assert_eq!(server.engine.next_ready(), None);
    server.engine.rollback(a);
    assert_eq!([server.engine.next_ready(), server.engine.next_ready()], [Some(b), None]);
    assert_eq!(server.run(b, both), "5; 6");
}

#[test]
fn a_changed_row_is_tested_again_only_at_read_committed() {
    for (level, expected) in [(ReadCommitted, "2"), (RepeatableRead, "40001")] {
        let mut server = Server::new();
        let [a, b] = [level; 2].map(|level| server.engine.begin(level));
        let claim = "SELECT item FROM stock WHERE free > 0 ORDER BY item LIMIT 1 FOR UPDATE";
        server.run(a, "UPDATE stock SET free = 0 WHERE item = 1");
        assert_eq!(server.run(b, &format!("{claim} SKIP LOCKED")), "2");
        assert_eq!(server.run(b, claim), "waits");
        server.commit(a).unwrap();
        assert_eq!(server.run(b, claim), expected);
    }
}

#[test]
fn a_deadlock_fails_the_waiter_that_checks() {
    let mut server = Server::new();
    let [a, b] = [ReadCommitted; 2].map(|level| server.engine.begin(level));
    server.run(a, "SELECT pg_advisory_xact_lock(1)");
    server.run(b, "SELECT 1 FROM stock FOR SHARE");
    assert_eq!(server.run(a, "DELETE FROM stock"), "waits");
    assert_eq!(server.engine.detect_deadlock(a, None), None);
    assert_eq!(server.run(b, "SELECT pg_advisory_xact_lock(1)"), "waits");
    assert_eq!(server.engine.detect_deadlock(b, None).unwrap().1.code, "40P01");
    assert_eq!(server.engine.next_ready(), Some(a));
    assert_eq!(server.run(b, "SELECT 1"), "25P02");
}

#[test]
fn write_skew_on_host_keys_fails_even_while_the_first_commit_is_only_prepared() {
    for (level, is_allowed) in [(RepeatableRead, true), (Serializable, false)] {
        let mut engine = Server::new().engine;
        let keys = [1, 2].map(|id| (Symbol::new("doctors"), Scalar::Int(id)));
        let mut take_leave = |own, other| {
            let txn = engine.begin(level);
            engine.begin_statement(txn).unwrap();
            engine.read_key(txn, other) == Ok(None)
                && engine.lock_key(txn, own, true) == Ok(None)
                && engine.write_key(txn, own).is_ok()
                && engine.prepare(txn).is_ok()
        };
        assert!(take_leave(keys[0], keys[1]));
        assert_eq!(take_leave(keys[1], keys[0]), is_allowed);
    }
}

#[test]
fn replaying_the_log_restores_rows_and_sequences() {
    let mut server = Server::new();
    server.autocommit("INSERT INTO orders (item) VALUES (7), (8)");
    server.autocommit("DELETE FROM orders WHERE id IN (1, 5)");
    server.engine = Engine::new(server.schema.clone());
    (1..).zip(&server.log).for_each(|(number, writes)| server.engine.apply(number, writes));
    server.autocommit("INSERT INTO orders DEFAULT VALUES");
    assert_eq!(server.autocommit("SELECT id FROM orders"), "2; 3; 4; 6");
}

#[test]
fn versions_and_transactions_are_dropped_when_no_snapshot_needs_them() {
    let mut server = Server::new();
    let versions = |s: &Server| s.engine.store.tables[0].chains().map(|c| c.1.len()).sum::<usize>();
    let [reader, writer] = [Serializable; 2].map(|level| server.engine.begin(level));
    server.run(reader, "SELECT 1");
    server.run(writer, "UPDATE stock SET free = 0");
    server.commit(writer).unwrap();
    server.autocommit("DELETE FROM stock WHERE item = 1");
    assert_eq!(server.run(reader, "SELECT sum(free) FROM stock"), "60");
    assert_eq!(versions(&server), 7);
    server.commit(reader).unwrap();
    assert_eq!((versions(&server), server.engine.store.txn_count()), (2, 0));
}

/// For each committed transaction: its commit's number, and the version of each key that it read,
/// with whether it then wrote the key.
type History = Vec<(Option<CommitNumber>, Vec<(Key, CommitNumber, bool)>)>;

/// Runs random transactions on three keys, with a delay between `prepare` and `commit`.
fn random_history(mut engine: Engine, level: Isolation, seed: u64) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut open = Vec::new();
    let mut prepared = VecDeque::new();
    let mut history = History::new();
    for step in 1..=100 {
        if open.len() < 3 {
            open.push((engine.begin(level), Vec::new()));
        }
        let index = rng.random_range(0..open.len());
        let txn = open[index].0;
        let key = ("t".into(), Scalar::Int(rng.random_range(0..3)));
        match rng.random_range(0..6) {
            0 => {
                let (_, accesses): (_, Vec<(Key, CommitNumber, bool)>) = open.swap_remove(index);
                match engine.prepare(txn) {
                    Ok(_) if accesses.iter().any(|a| a.2) => prepared.push_back((txn, accesses)),
                    Ok(_) => {
                        engine.commit(txn, None);
                        history.push((None, accesses));
                    }
                    Err(error) => assert_eq!(error.code, "40001"),
                }
            }
            1 => {
                if let Some((txn, accesses)) = prepared.pop_front() {
                    engine.commit(txn, Some(step));
                    history.push((Some(step), accesses));
                }
            }
            choice => {
                let is_write = choice == 2;
                let version = engine.begin_statement(txn).and_then(|()| match is_write {
                    true => engine
                        .lock_key(txn, key, true)
                        .and_then(|v| engine.write_key(txn, key).map(|()| v)),
                    false => engine.read_key(txn, key),
                });
                match version {
                    Ok(version) => open[index].1.push((key, version.unwrap_or(0), is_write)),
                    Err(_) => engine.rollback(open.swap_remove(index).0),
                }
            }
        }
    }
    history
}

/// Whether the dependency graph of the transactions is acyclic.
fn is_serializable(mut history: History) -> bool {
    let precedes = |a: usize, b: usize, history: &History| {
        let (a_number, a_accesses) = &history[a];
        let (b_number, b_accesses) = &history[b];
        let is_overwritten = |(key, version, _): &(Key, CommitNumber, bool)| {
            Some(*version) < *b_number && b_accesses.iter().any(|b| b.0 == *key && b.2)
        };
        a != b
            && (b_accesses.iter().any(|b| Some(b.1) == *a_number)
                || a_accesses.iter().any(is_overwritten))
    };
    while let Some(first) =
        (0..history.len()).find(|b| !(0..history.len()).any(|a| precedes(a, *b, &history)))
    {
        history.remove(first);
    }
    history.is_empty()
}

#[test]
fn only_serializable_prevents_cycles_when_commits_are_delayed() {
    let engine = Engine::new(Arc::default());
    let holds =
        |level| (0..100).all(|seed| is_serializable(random_history(engine.clone(), level, seed)));
    assert!(holds(Serializable));
    assert!(!holds(RepeatableRead));
}

/// Runs `count` transactions that contend for one row lock. Returns the order in which they acquire
/// it, and the total number of statement executions.
fn drain_queue(version: ModelVersion, count: usize, sql: &str) -> (Vec<TxnId>, usize) {
    let mut server = Server::of_version(SCHEMA, version);
    let statement = Statement::parse(sql, &server.schema).unwrap();
    let environment = Environment { fields: Fields::default(), now: 0, entropy: 0 };
    let mut ready: VecDeque<_> = (0..count).map(|_| server.engine.begin(ReadCommitted)).collect();
    let mut order = Vec::new();
    let mut runs = 0;
    for _ in 0..count {
        while let Some(txn) = ready.pop_front().or_else(|| server.engine.next_ready()) {
            runs += 1;
            let result = server.engine.execute(txn, &statement, &environment, None);
            order.extend(result.is_ok().then_some(txn));
        }
        let holder = order[order.len() - 1];
        let last = TxnId(order[0].0 + count as u32 - 1);
        assert_eq!(server.engine.blocker(last), (holder != last).then_some(holder));
        server.commit(holder).unwrap();
    }
    (order, runs)
}

#[test]
fn a_long_queue_keeps_its_order_and_takes_linear_work() {
    for sql in [
        "UPDATE stock SET free = free + 1 WHERE item = 1",
        "INSERT INTO stock VALUES (1, 0) ON CONFLICT (item) DO UPDATE SET free = stock.free + 1",
    ] {
        let released = ModelVersion::UNSTATED;
        let corrected = ModelVersion::CURRENT;
        assert_eq!(drain_queue(corrected, 17, sql), drain_queue(released, 17, sql));
        let (order, runs) = drain_queue(corrected, 150, sql);
        assert!(order.is_sorted() && runs < 150 * 18, "{sql}: {runs}");
    }
}

#[test]
fn a_deadlock_through_a_parked_waiter_is_found() {
    let mut server = Server::new();
    let txns = [ReadCommitted; 30].map(|level| server.engine.begin(level));
    let lock = |item| format!("SELECT 1 FROM stock WHERE item = {item} FOR UPDATE");
    server.run(txns[29], &lock(2));
    txns.iter().for_each(|txn| drop(server.run(*txn, &lock(1))));
    server.run(txns[0], &lock(2));
    assert_eq!(server.engine.detect_deadlock(txns[28], None), None);
    assert_eq!(server.engine.detect_deadlock(txns[29], None).unwrap().0, txns[29]);
    assert_eq!([server.engine.next_ready(), server.engine.next_ready()], [Some(txns[0]), None]);
}

#[test]
fn a_deadlock_through_a_parked_waiter_is_found_after_its_row_gets_a_new_holder() {
    let mut server = Server::new();
    let [first, second, waiters @ .., parked] =
        [ReadCommitted; 20].map(|level| server.engine.begin(level));
    let lock = |item, mode| format!("SELECT 1 FROM stock WHERE item = {item} FOR {mode}");
    server.run(first, &lock(1, "SHARE"));
    server.run(second, &lock(1, "SHARE"));
    server.run(parked, &lock(2, "UPDATE"));
    for txn in waiters.into_iter().chain([parked]) {
        assert_eq!(server.run(txn, &lock(1, "UPDATE")), "waits");
    }
    assert_eq!(server.run(second, &lock(2, "UPDATE")), "waits");
    assert_eq!([parked, second].map(|txn| server.engine.detect_deadlock(txn, None)), [None, None]);
    server.commit(first).unwrap();
    while let Some(txn) = server.engine.next_ready() {
        assert_eq!(server.run(txn, &lock(1, "UPDATE")), "waits");
    }
    assert_eq!(server.engine.detect_deadlock(waiters[0], None).unwrap().0, parked);
    assert_eq!(server.engine.next_ready(), Some(second));
}

#[test]
fn a_new_waiter_queues_behind_a_wait_that_outlasts_its_lock() {
    let mut server = Server::new();
    let [old, early, new, late] = [ReadCommitted; 4].map(|level| server.engine.begin(level));
    let update = |item| format!("UPDATE stock SET free = 0 WHERE item = {item}");
    for sql in ["SAVEPOINT a", "SAVEPOINT b", &update(2), "RELEASE b"] {
        server.run(old, sql);
    }
    server.run(late, &update(1));
    assert_eq!(server.run(early, &update(2)), "waits");
    server.run(old, "ROLLBACK TO a");
    assert_eq!(server.run(new, &update(2)), "1 rows");
    assert_eq!([server.run(late, &update(2)), server.run(old, &update(1))], ["waits"; 2]);
    assert_eq!(server.engine.blocker(late), Some(early));
    assert_eq!(server.engine.detect_deadlock(old, None).unwrap().0, old);
}

#[test]
fn a_rollback_to_a_savepoint_frees_host_keys() {
    let mut engine = Server::new().engine;
    let name = Symbol::new("a");
    let key = (Symbol::new("doctors"), Scalar::Int(1));
    let [a, b] = [ReadCommitted; 2].map(|level| engine.begin(level));
    [a, b].into_iter().for_each(|txn| engine.begin_statement(txn).unwrap());
    engine.savepoint(a, SavepointVerb::Define, name).unwrap();
    engine.lock_key(a, key, true).and_then(|_| engine.write_key(a, key)).unwrap();
    assert_eq!(engine.lock_key(b, key, true), Err(Interrupt::Waiting(a)));
    engine.abort(a);
    engine.savepoint(a, SavepointVerb::RollBackTo, name).unwrap();
    engine.prepare(a).unwrap();
    engine.commit(a, None);
    assert_eq!((engine.next_ready(), engine.lock_key(b, key, true)), (Some(b), Ok(None)));
}

#[test]
fn a_standby_replays_under_its_readers_and_refuses_writes() {
    let mut primary = Server::new();
    let mut standby = Server::new();
    let sum = "SELECT sum(free) FROM stock";
    let reader = standby.engine.begin_on_standby(RepeatableRead);
    assert_eq!(standby.run(reader, sum), "60");
    primary.autocommit("UPDATE stock SET free = 0");
    standby.engine.apply(1, &primary.log[0]);
    assert_eq!(standby.run(reader, sum), "60");
    for (level, sql, expected) in [
        (ReadCommitted, sum, "0"),
        (ReadCommitted, "DELETE FROM stock", "25006"),
        (ReadCommitted, "SELECT 1 FROM stock FOR KEY SHARE", "25006"),
        (Serializable, sum, "0A000"),
    ] {
        let txn = standby.engine.begin_on_standby(level);
        assert_eq!(standby.run(txn, sql), expected);
    }
}

#[test]
fn a_commit_logs_only_the_sequences_that_have_advanced_among_many() {
    let logged = |count| {
        let tables = (0..count).map(|index| format!("CREATE TABLE t{index} (id serial)"));
        let mut server = Server::with_schema(&tables.collect::<Vec<_>>().join(";"));
        let insert = "INSERT INTO t7 DEFAULT VALUES RETURNING id";
        server.autocommit(insert);
        server.engine = Engine::new(server.schema.clone());
        server.engine.apply(1, &server.log[0]);
        assert_eq!(server.autocommit(insert), "2");
        format!("{:?}", server.log)
    };
    assert_eq!(logged(40), logged(80));
}

#[test]
fn earlier_versions_test_a_subquery_and_an_ignored_row_anew_after_a_wait() {
    let mut server = Server::of_version(SCHEMA, ModelVersion::UNSTATED);
    let [a, b, c] = [ReadCommitted; 3].map(|level| server.engine.begin(level));
    let delete =
        "DELETE FROM orders o WHERE EXISTS (SELECT 1 FROM stock WHERE item = o.item) AND id = 3";
    let insert = "INSERT INTO stock VALUES (1, 0), (4, 0) ON CONFLICT DO NOTHING";
    server.run(a, "UPDATE orders SET item = 3 WHERE id = 3");
    server.run(a, "INSERT INTO stock VALUES (4, 0)");
    assert_eq!([server.run(b, delete), server.run(c, insert)], ["waits"; 2]);
    server.autocommit("DELETE FROM stock WHERE item = 1");
    server.commit(a).unwrap();
    assert_eq!([server.run(b, delete), server.run(c, insert)], ["1 rows"; 2]);
}

#[test]
fn a_statement_reads_its_isolation_level() {
    let mut server = Server::new();
    let txn = server.engine.begin(ReadCommitted);
    server.run(txn, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
    let levels = ["transaction_isolation", "default_transaction_isolation"]
        .map(|name| server.run(txn, &format!("SELECT current_setting('{name}')")));
    assert_eq!(levels, ["serializable", "read committed"]);
}
