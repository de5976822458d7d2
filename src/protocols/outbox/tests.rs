//! Handler tests for the outbox: each delivers events to a node and checks the effects.
//!
//! ```text
//!   Bench: Append ──▶ [Force(order and row), Reply]        Rows ──▶ [Publish]        Published ──▶ [Cursor]
//! ```
//!
//! These tests cover the order of effects within a handler and the atomicity of records. Whole runs
//! are checked elsewhere.

use super::*;
use crate::{
    base::time::Duration,
    engine::api::test_bench::{Bench, BenchEffect, EffectOf},
    protocols::blocks::broker::{Message as ToBroker, Offset},
};
use settings::Cursor;

type Effect = EffectOf<Outbox>;

const EVENT: Event = Event { order: 7, key: 1, value: 10 };
const OP: OpId = OpId(7);
const OPERATION: Operation = Operation::Append { key: 1, value: 10 };

fn bench(publish: Publish) -> Bench<Outbox> {
    Bench::new(Config { publish, ..Config::default() })
}

fn polling(cursor: Cursor) -> Publish {
    Publish::Polling { cursor, interval: Duration::from_millis(20) }
}

/// Returns the effects without timer operations and trace annotations.
fn visible(effects: Vec<Effect>) -> Vec<Effect> {
    let hidden = |effect: &Effect| {
        matches!(
            effect,
            BenchEffect::Mark(_) | BenchEffect::SetTimer(..) | BenchEffect::CancelTimer(_)
        )
    };
    effects.into_iter().filter(|effect| !hidden(effect)).collect()
}

/// Returns the outbox rows in the last effect, which must send a `Rows` message.
fn rows_of(effects: &[Effect]) -> Vec<(u64, Event)> {
    match effects.last() {
        Some(BenchEffect::Send(_, Message::Rows { rows, .. })) => rows.clone(),
        other => panic!("expected a `Rows` message, got {other:?}"),
    }
}

/// Delivers the relay's request for the outbox rows after id `after`, and returns the effects.
fn read(bench: &mut Bench<Outbox>, after: u64) -> Vec<Effect> {
    visible(bench.message("orders", "relay", Message::ReadOutbox { after }))
}

#[test]
fn order_and_outbox_row_commit_atomically_before_reply() {
    let effects = visible(bench(polling(Cursor::ByCommit)).request("orders", OP, OPERATION));
    let [BenchEffect::Force("ForceCommit", Record::Database(record)), reply] = &effects[..] else {
        panic!("expected a synced log write and a reply: {effects:?}")
    };
    let database::Record::Committed(commit) = record else { panic!("expected a commit record") };
    assert_eq!(commit.changes.len(), 2);
    assert_eq!(*reply, BenchEffect::Reply(OP, Answer::Done));
}

#[test]
fn read_prunes_published_rows_and_returns_the_rest() {
    let mut bench = bench(polling(Cursor::ByCommit));
    bench.request("orders", OP, OPERATION);
    bench.request("orders", OpId(8), OPERATION);
    let effects = read(&mut bench, 0);
    let second = Event { order: 8, ..EVENT };
    assert_eq!((effects.len(), rows_of(&effects)), (1, vec![(1, EVENT), (2, second)]));
    let effects = read(&mut bench, 1);
    assert!(matches!(effects[0], BenchEffect::Write(Record::Database(_))), "{effects:?}");
    assert_eq!(rows_of(&effects), [(2, second)]);
    assert_eq!(
        rows_of(&read(&mut bench, 1)),
        [(2, second)],
        "a repeated read must return the same rows"
    );
}

#[test]
fn takeover_timeout_doubles_until_the_oldest_row_is_confirmed() {
    let takeover_after = Some(Duration::from_millis(10));
    let mut bench = Bench::<Outbox>::new(Config { relays: 2, takeover_after, ..Config::default() });
    bench.request("orders", OP, OPERATION);
    bench.request("orders", OpId(8), OPERATION);
    let mut poll = |at_ms, relay, after| {
        bench.at(Time::from_millis(at_ms));
        rows_of(&visible(bench.message("orders", relay, Message::ReadOutbox { after })))
    };

    assert_eq!(poll(0, "relay2", 0).len(), 2, "the key belongs to relay2");
    assert_eq!(poll(11, "relay", 0).len(), 2);
    assert_eq!(poll(22, "relay2", 0).len(), 2, "the first takeover keeps the timeout");
    assert_eq!(poll(42, "relay", 0), [], "the second doubles it");
    let (oldest_position, _) = poll(43, "relay", 0)[0];
    assert_eq!(poll(44, "relay", oldest_position).len(), 1);
    assert_eq!(poll(55, "relay2", 0).len(), 1, "a confirmation resets it");
}

#[test]
fn late_commit_is_found_by_commit_cursor_and_missed_by_id_cursor() {
    for (cursor, found) in [(Cursor::ByCommit, 1), (Cursor::ById, 0)] {
        let mut bench = Bench::<Outbox>::new(Config {
            publish: polling(cursor),
            slow: SlowTransactions::Keys(vec![2]),
            ..Config::default()
        });
        bench.request("orders", OpId(1), Operation::Append { key: 2, value: 1 });
        bench.request("orders", OP, OPERATION);
        let rows = rows_of(&read(&mut bench, 0));
        assert_eq!(rows.len(), 1, "the slow transaction has an id but has not committed");
        bench.timer("orders", Timer::Commit(OpId(1)));
        assert_eq!(rows_of(&read(&mut bench, rows[0].0)).len(), found, "{cursor:?}");
    }
}

#[test]
fn gap_aware_cursors_wait_for_slow_transaction() {
    let timeout = Duration::from_secs(1);
    for cursor in [Cursor::GapAware { timeout }, Cursor::ByTransaction] {
        let mut bench = Bench::<Outbox>::new(Config {
            publish: polling(cursor),
            slow: SlowTransactions::Keys(vec![2]),
            ..Config::default()
        });
        bench.request("orders", OpId(1), Operation::Append { key: 2, value: 1 });
        bench.request("orders", OP, OPERATION);
        assert_eq!(
            rows_of(&read(&mut bench, 0)),
            [],
            "{cursor:?}: no row may be returned while id 1 can still commit"
        );
        bench.timer("orders", Timer::Commit(OpId(1)));
        let positions: Vec<u64> = rows_of(&read(&mut bench, 0)).iter().map(|row| row.0).collect();
        assert_eq!(positions, [1, 2], "{cursor:?}");
    }
}

#[test]
fn relay_without_acks_advances_cursor_immediately() {
    let mut bench =
        Bench::<Outbox>::new(Config { wait_for: AckPolicy::Nothing, ..Config::default() });
    let rows = Message::Rows { after: 0, rows: vec![(1, EVENT), (4, EVENT)] };
    let effects = visible(bench.message("relay", "orders", rows));
    let [BenchEffect::Send(..), BenchEffect::Send(..), BenchEffect::Write(record)] = &effects[..]
    else {
        panic!("expected two events and the cursor: {effects:?}")
    };
    assert_eq!(*record, Record::Cursor { upto: 4 });
}

#[test]
fn relay_advances_cursor_after_broker_ack() {
    let mut bench = bench(polling(Cursor::ByCommit));
    let rows = Message::Rows { after: 0, rows: vec![(1, EVENT), (4, EVENT)] };
    let effects = visible(bench.message("relay", "orders", rows.clone()));
    assert_eq!(effects.len(), 1, "one event is in flight at a time: {effects:?}");
    assert_eq!(
        visible(bench.message("relay", "orders", rows)),
        [],
        "a duplicate response is ignored"
    );
    let partition = Config::default().partition(EVENT.key);
    let mut published = |sequence| {
        let message = ToBroker::Published { partition, sequence };
        visible(bench.message("relay", "broker", Message::Broker(message)))
    };
    assert!(matches!(published(1)[..], [BenchEffect::Send(..)]));
    assert_eq!(published(4), [BenchEffect::Write(Record::Cursor { upto: 4 })]);
}

#[test]
fn dual_write_follows_configured_order() {
    let publish = |order| bench(Publish::DualWrite { order });
    let effects = visible(publish(DualOrder::DatabaseFirst).request("orders", OP, OPERATION));
    assert!(matches!(
        effects[..],
        [BenchEffect::Force(..), BenchEffect::Reply(..), BenchEffect::Send(..)]
    ));
    let mut bench = publish(DualOrder::BrokerFirst);
    let effects = visible(bench.request("orders", OP, OPERATION));
    assert!(matches!(effects[..], [BenchEffect::Send(..)]), "{effects:?}");
    let partition = Config::default().partition(EVENT.key);
    let published = Message::Broker(ToBroker::Published { partition, sequence: 1 });
    let effects = visible(bench.message("orders", "broker", published));
    assert!(matches!(effects[..], [BenchEffect::Force(..), BenchEffect::Reply(..)]), "{effects:?}");
}

#[test]
fn effect_and_dedupe_row_are_atomic_and_duplicates_are_skipped() {
    let mut bench = bench(polling(Cursor::ByCommit));
    let partition = Config::default().partition(EVENT.key);
    let assigned = ToBroker::Assigned { group: Config::GROUP, partitions: vec![partition] };
    bench.message("consumer", "broker", Message::Broker(assigned));
    let batch = |first: u64| {
        let asked = Position { partition, offset: Offset(first) };
        let batch = Batch {
            group: Config::GROUP,
            asked,
            expired: Offset(0),
            first: Offset(first),
            attempt: 1,
            events: vec![EVENT],
        };
        Message::Broker(ToBroker::Batch(batch))
    };
    let effects = visible(bench.message("consumer", "broker", batch(0)));
    let seen = Some(DedupeRow { order: 7, at: None });
    assert_eq!(effects[0], BenchEffect::Force("ForceEffect", Record::Took { event: EVENT, seen }));
    assert!(
        matches!(effects[1..], [BenchEffect::Write(Record::Moved(_)), BenchEffect::Send(..)]),
        "{effects:?}"
    );
    let effects = visible(bench.message("consumer", "broker", batch(1)));
    assert!(
        matches!(effects[..], [BenchEffect::Write(Record::Moved(_)), BenchEffect::Send(..)]),
        "{effects:?}"
    );
}

#[test]
fn invalid_settings_are_rejected() {
    let error_count = |config: Config| Outbox::validate(&config).len();
    assert_eq!(error_count(Config::default()), 0);
    assert_eq!(error_count(Config { relays: 0, batch_max: 0, ..Config::default() }), 2);
    let never = Publish::Polling { cursor: Cursor::ByCommit, interval: Duration::ZERO };
    assert_eq!(error_count(Config { publish: never, ..Config::default() }), 1);
    let think = (Duration::from_millis(2), Duration::from_millis(1));
    assert_eq!(error_count(Config { think, ..Config::default() }), 1);
    let broker = broker::Settings::default(); // Has idempotent producers.
    let publish = Publish::DualWrite { order: DualOrder::BrokerFirst };
    assert_eq!(error_count(Config { publish, broker: broker.clone(), ..Config::default() }), 1);
    assert_eq!(
        error_count(Config { wait_for: AckPolicy::Nothing, broker, ..Config::default() }),
        1
    );
    let by_gaps = polling(Cursor::GapAware { timeout: Duration::from_millis(50) });
    assert_eq!(error_count(Config { publish: by_gaps, relays: 2, ..Config::default() }), 1);
    let takeover_after = Some(Duration::from_millis(50));
    assert_eq!(error_count(Config { takeover_after, publish: by_gaps, ..Config::default() }), 1);
    assert_eq!(error_count(Config { takeover_after, relays: 2, ..Config::default() }), 0);
}
