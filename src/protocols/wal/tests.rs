//! Unit tests of the write-ahead log handlers.
//!
//! ```text
//!   Bench: boot ──▶ events ──▶ [writes, Sync, Reply, …]
//! ```
//!
//! They check the order of effects within a handler, which full runs do not show.

use super::{
    settings::{FailoverMode, Interval},
    *,
};
use crate::{
    base::time::Duration,
    engine::api::test_bench::{Bench, BenchEffect, EffectOf},
};

type Effect = EffectOf<Wal>;

const OP: OpId = OpId(1);
const WRITE: Operation = Operation::Write { key: 0, value: 70 };
const READ: Operation = Operation::Read { key: 0 };
const LOGGED: Effect = BenchEffect::State(Fact::Logged { lsn: 1, key: 0, value: 70 });
const SYNCED: Effect = BenchEffect::State(Fact::Synced(1));

fn booted(config: Config) -> Bench<Wal> {
    let mut bench = Bench::new(config);
    bench.boot("p");
    bench
}

/// Returns the effects without timer operations and trace annotations.
fn visible(effects: Vec<Effect>) -> Vec<Effect> {
    let hidden =
        |effect: &Effect| matches!(effect, BenchEffect::Mark(_) | BenchEffect::SetTimer(..));
    effects.into_iter().filter(|effect| !hidden(effect)).collect()
}

/// Returns the effect of the file operation with this description.
fn file(description: &str) -> Effect {
    BenchEffect::File(description.to_owned())
}

/// Returns the effect of syncing `target` to disk in the protocol step named `step`.
fn sync(step: &'static str, target: &str) -> Effect {
    BenchEffect::Sync(step, target.to_owned())
}

/// Returns the effect of sending `message` to `node`.
fn to(node: &str, message: Message) -> Effect {
    BenchEffect::Send(node.to_owned(), message)
}

/// Builds the message that reports the log as synced up to `last_lsn`.
fn forced(last_lsn: u32) -> Message {
    Message::Forced(ForcedLsns { upto: Lsn(last_lsn), vouches: Lsn(0) })
}

/// Returns a configuration with a standby that takes over after 90 ms without contact, and a 50 ms
/// lease.
fn standby(standby: Standby) -> Config {
    let silence = Duration::from_millis(90);
    let lease = Duration::from_millis(50);
    Config { standby, takeover: FailoverMode::After { silence, lease }, ..Config::default() }
}

/// Builds a log-shipping message that carries `changes` from the start of the log.
fn ship(changes: Vec<Change>) -> Message {
    Message::Ship(LogBatch { after: Lsn(0), changes, sent: Time::from_millis(3) })
}

#[test]
fn the_first_boot_makes_an_empty_log_durable_before_it_serves() {
    let expected = [
        file("creates log.1"),
        file("writes 32 bytes to log.1 at 0"),
        sync("ForceBeforeAcknowledge", "log.1"),
        sync("SyncNames", "the names"),
        BenchEffect::State(Fact::Recovered(0)),
    ];
    assert_eq!(visible(Bench::<Wal>::new(Config::default()).boot("p")), expected);
}

#[test]
fn a_write_is_acknowledged_after_its_force_and_later_writes_share_the_next() {
    let mut bench = booted(Config::default());
    let expected = [
        LOGGED,
        file("writes 48 bytes to log.1 at 32"),
        sync("ForceBeforeAcknowledge", "log.1"),
        to("p", forced(1)),
    ];
    assert_eq!(visible(bench.request("p", OP, WRITE)), expected);
    let second = BenchEffect::State(Fact::Logged { lsn: 2, key: 0, value: 70 });
    let effects = visible(bench.request("p", OpId(2), WRITE));
    assert_eq!(effects, [second, file("writes 48 bytes to log.1 at 80")]);
    let expected = [
        SYNCED,
        BenchEffect::Reply(OP, Answer::Done),
        sync("ForceBeforeAcknowledge", "log.1"),
        to("p", Message::Forced(ForcedLsns { upto: Lsn(2), vouches: Lsn(1) })),
    ];
    assert_eq!(visible(bench.message("p", "p", forced(1))), expected);
}

#[test]
fn each_commit_waits_for_a_force_of_its_own() {
    let acknowledge = Acknowledge::EachCommit;
    let mut bench = booted(Config { acknowledge, ..Config::default() });
    let expected = [
        LOGGED,
        file("writes 48 bytes to log.1 at 32"),
        sync("ForceBeforeAcknowledge", "log.1"),
        SYNCED,
        BenchEffect::Reply(OP, Answer::Done),
    ];
    assert_eq!(visible(bench.request("p", OP, WRITE)), expected);
}

#[test]
fn a_read_waits_until_its_value_is_durable() {
    let mut bench = booted(Config::default());
    bench.request("p", OP, WRITE);
    assert_eq!(visible(bench.request("p", OpId(2), READ)), []);
    let other = Operation::Read { key: 40 };
    let effects = visible(bench.request("p", OpId(3), other));
    assert_eq!(effects, [BenchEffect::Reply(OpId(3), Answer::Value(0))]);
    let effects = visible(bench.message("p", "p", forced(1)));
    assert_eq!(effects[2], BenchEffect::Reply(OpId(2), Answer::Value(70)));
}

#[test]
fn interval_mode_acknowledges_first_and_forces_later() {
    let acknowledge = Acknowledge::Interval(Duration::from_millis(9));
    let mut bench = booted(Config { acknowledge, ..Config::default() });
    let effects = visible(bench.request("p", OP, WRITE));
    assert_eq!(effects[2..], [BenchEffect::Reply(OP, Answer::Done)]);
    let effects = visible(bench.timer("p", Timer::Force));
    assert_eq!(effects[0], sync("ForceBeforeAcknowledge", "log.1"));
}

#[test]
fn a_batch_is_acknowledged_after_its_seal_if_configured() {
    let seal = SealPolicy::BeforeAcknowledge;
    let mut bench = booted(Config { seal, ..Config::default() });
    bench.request("p", OP, WRITE);
    let sealing = ForcedLsns { upto: Lsn(1), vouches: Lsn(1) };
    let expected = [
        SYNCED,
        file("writes 32 bytes to log.1 at 80"),
        sync("ForceBeforeAcknowledge", "log.1"),
        to("p", Message::Forced(sealing)),
    ];
    assert_eq!(visible(bench.message("p", "p", forced(1))), expected);
    let effects = visible(bench.message("p", "p", Message::Forced(sealing)));
    assert_eq!(effects, [SYNCED, BenchEffect::Reply(OP, Answer::Done)]);
}

#[test]
fn a_page_follows_the_log_and_the_checkpoint_follows_the_pages() {
    let mut bench = booted(Config { segment_bytes: 512, ..Config::default() });
    bench.request("p", OP, WRITE);
    let expected = [
        sync("LogBeforePage", "log.1"),
        SYNCED,
        file("writes 512 bytes to pages at 0"),
        SYNCED,
        BenchEffect::Reply(OP, Answer::Done),
    ];
    assert_eq!(visible(bench.timer("p", Timer::Checkpoint)), expected);
    let expected = [sync("SyncPages", "pages"), to("p", Message::PagesSynced)];
    assert_eq!(visible(bench.timer("p", Timer::WritePage)), expected);
    let expected = [
        file("creates checkpoint.tmp"),
        file("writes 28 bytes to checkpoint.tmp at 0"),
        sync("SyncCheckpoint", "checkpoint.tmp"),
        file("renames checkpoint.tmp to checkpoint"),
        sync("SyncNames", "the names"),
    ];
    assert_eq!(visible(bench.message("p", "p", Message::PagesSynced)), expected);
}

#[test]
fn the_log_is_synced_once_for_all_pages_that_it_is_ahead_of() {
    let mut bench = booted(Config { keys_per_page: 1, ..Config::default() });
    bench.request("p", OP, WRITE);
    bench.request("p", OpId(2), Operation::Write { key: 1, value: 71 });
    let first = visible(bench.timer("p", Timer::Checkpoint));
    assert_eq!(first[0], sync("LogBeforePage", "log.1"));
    let second = visible(bench.timer("p", Timer::WritePage));
    assert_eq!(second, [file("writes 512 bytes to pages at 512")]);
}

#[test]
fn a_full_segment_is_synced_before_rotation_and_removed_by_the_checkpoint() {
    let mut bench = booted(Config { segment_bytes: 512, ..Config::default() });
    for op in 1..=10 {
        bench.request("p", OpId(op), WRITE);
    }
    let effects = visible(bench.request("p", OpId(11), WRITE));
    let expected = [
        sync("ForceBeforeAcknowledge", "log.1"),
        BenchEffect::State(Fact::Synced(10)),
        file("creates log.2"),
        file("writes 32 bytes to log.2 at 0"),
        sync("ForceBeforeAcknowledge", "log.2"),
        sync("SyncNames", "the names"),
    ];
    assert_eq!(effects[..6], expected);
    bench.timer("p", Timer::Checkpoint);
    bench.timer("p", Timer::WritePage);
    let effects = visible(bench.message("p", "p", Message::PagesSynced));
    assert_eq!(effects.last(), Some(&file("removes log.1")));
}

#[test]
fn shipping_waits_for_the_sync_and_acknowledgement_waits_for_the_standby() {
    let mut bench = booted(standby(Standby::Synchronous));
    let lease = Message::Shipped(Lsn(0), Time::from_millis(1));
    bench.message("p", "s", lease);
    let effects = visible(bench.request("p", OP, WRITE));
    assert_eq!(effects.len(), 4, "{effects:?}");
    let change = Change { key: 0, value: 70 };
    let shipped =
        Message::Ship(LogBatch { after: Lsn(0), changes: vec![change], sent: Time::ZERO });
    let effects = visible(bench.message("p", "p", forced(1)));
    assert_eq!(effects, [SYNCED, to("s", shipped)]);
    let effects = visible(bench.message("p", "s", Message::Shipped(Lsn(1), Time::ZERO)));
    assert_eq!(effects, [BenchEffect::Reply(OP, Answer::Done)]);
}

#[test]
fn a_standby_applies_and_acknowledges_synced_changes() {
    let mut bench = booted(standby(Standby::Synchronous));
    bench.boot("s");
    let change = Change { key: 0, value: 70 };
    let expected = [
        LOGGED,
        file("writes 48 bytes to log.1 at 32"),
        sync("ForceBeforeAcknowledge", "log.1"),
        to("s", forced(1)),
        to("p", Message::Shipped(Lsn(0), Time::from_millis(3))),
    ];
    assert_eq!(visible(bench.message("s", "p", ship(vec![change]))), expected);
    let expected = [
        SYNCED,
        BenchEffect::State(Fact::Applied(1)),
        to("p", Message::Shipped(Lsn(1), Time::ZERO)),
    ];
    assert_eq!(visible(bench.message("s", "s", forced(1))), expected);
}

#[test]
fn a_primary_without_a_lease_serves_nothing() {
    let mut bench = booted(standby(Standby::Asynchronous));
    let refused = [BenchEffect::Reply(OP, Answer::NotDone)];
    assert_eq!(visible(bench.request("p", OP, READ)), refused);
    bench.message("p", "s", Message::Shipped(Lsn(0), Time::from_millis(1)));
    let served = [BenchEffect::Reply(OP, Answer::Value(0))];
    assert_eq!(visible(bench.request("p", OP, READ)), served);
    bench.at(Time::from_millis(51));
    assert_eq!(visible(bench.request("p", OP, READ)), refused);
}

#[test]
fn a_delayed_acknowledgement_grants_no_lease() {
    let mut bench = booted(standby(Standby::Synchronous));
    bench.at(Time::from_millis(51));
    let late = Message::Shipped(Lsn(0), Time::from_millis(1));
    assert_eq!(visible(bench.message("p", "s", late)), []);
    let in_time = Message::Shipped(Lsn(0), Time::from_millis(2));
    assert_eq!(visible(bench.message("p", "s", in_time)), [BenchEffect::State(Fact::Recovered(0))]);
}

#[test]
fn a_key_that_has_no_page_is_rejected() {
    let mut bench = booted(Config::default());
    let write = Operation::Write { key: u32::MAX, value: 7 };
    assert_eq!(visible(bench.request("p", OP, write)), [BenchEffect::Reply(OP, Answer::NotDone)]);
}

#[test]
fn a_standby_takes_over_durably_and_the_old_primary_steps_down() {
    let mut bench = booted(standby(Standby::Synchronous));
    bench.boot("s");
    let expected = [
        sync("ForceBeforeAcknowledge", "log.1"),
        BenchEffect::State(Fact::Synced(0)),
        file("creates succession"),
        sync("SyncSuccession", "the names"),
        BenchEffect::State(Fact::Recovered(0)),
    ];
    assert_eq!(visible(bench.timer("s", Timer::TakeOver)), expected);
    let effects = visible(bench.message("s", "p", ship(Vec::new())));
    assert_eq!(effects, [to("p", Message::Succeeded)]);
    bench.message("p", "s", Message::Succeeded);
    let refused = [BenchEffect::Reply(OP, Answer::NotDone)];
    assert_eq!(visible(bench.request("p", OP, READ)), refused);
}

#[test]
fn contradictory_settings_are_rejected() {
    let valid = Config::default();
    let early = Config { acknowledge: Acknowledge::Never, ..valid.clone() };
    let zero = Duration::ZERO;
    let table = [
        (Config { keys_per_page: 0, ..valid.clone() }, "keys_per_page"),
        (Config { segment_bytes: 100, ..valid.clone() }, "segment_bytes"),
        (Config { checkpoint: Interval::Every(zero), ..valid.clone() }, "checkpoint"),
        (Config { acknowledge: Acknowledge::Interval(zero), ..valid.clone() }, "acknowledge"),
        (Config { ship_interval: zero, ..valid.clone() }, "ship_interval"),
        (Config { seal: SealPolicy::BeforeAcknowledge, ..early.clone() }, "seal"),
        (Config { standby: Standby::Synchronous, ..early }, "standby"),
        (Config { standby: Standby::Absent, ..standby(Standby::Absent) }, "takeover"),
    ];
    for (config, field) in table {
        let bad = config.validate();
        assert_eq!(bad.iter().map(|bad| bad.field).collect::<Vec<_>>(), [field], "{config:?}");
    }
    assert_eq!(valid.validate(), []);
    assert_eq!(standby(Standby::Synchronous).validate(), []);
}
