//! Unit tests of the quorum replication handlers.
//!
//! ```text
//!   Bench: apply(records) ──▶ one event ──▶ [Force, Send, …]
//! ```
//!
//! They check the order of effects within a handler, which full runs do not show.

use super::{
    settings::{Mode, QuorumSize},
    *,
};
use crate::{
    base::time::{Duration, Time},
    engine::api::test_bench::{Bench, BenchEffect, EffectOf},
};

type Effect = EffectOf<Quorum>;

const OP: OpId = OpId(1);
const READ: Operation = Operation::Read { key: 0 };
const WRITE: Operation = Operation::Write { key: 0, value: 70 };

/// Creates a test harness for a quorum register that runs ABD with one coordinator.
fn abd() -> Bench<Quorum> {
    Bench::new(Config { mode: Mode::Abd, coordinators: 1, ..Config::default() })
}

fn version(time: u64, value: i64) -> Versions {
    let tag = Tag { time, writer: writer_id(OP) };
    Versions::of(Version { tag, value, past: VersionVector::default() })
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

fn send_to(node: &str, message: Message) -> Effect {
    BenchEffect::Send(node.to_owned(), message)
}

/// Returns the effect of sending `node` a request to store `versions` under key 0.
fn store(node: &str, versions: &Versions) -> Effect {
    let versions = versions.clone();
    send_to(node, Message::Store(StoreRequest { op: OP, key: 0, versions, home: None }))
}

/// Delivers a replica's read response to the coordinator, and returns the coordinator's effects.
fn state(bench: &mut Bench<Quorum>, from: &str, versions: Versions) -> Vec<Effect> {
    visible(bench.message("c1", from, Message::State(OP, versions)))
}

/// Delivers a replica's write acknowledgement to the coordinator, and returns its effects.
fn stored(bench: &mut Bench<Quorum>, from: &str) -> Vec<Effect> {
    visible(bench.message("c1", from, Message::Stored(OP, None)))
}

#[test]
fn replica_persists_newer_version_before_ack() {
    let mut bench = abd();
    let request = |versions| Message::Store(StoreRequest { op: OP, key: 0, versions, home: None });
    let ack = send_to("c1", Message::Stored(OP, None));
    let effects = visible(bench.message("r1", "c1", request(version(5, 50))));
    let forced = BenchEffect::Force("ForceReplica", Record::Kept(0, version(5, 50)));
    assert_eq!(effects, [forced, ack.clone()]);
    let effects = visible(bench.message("r1", "c1", request(version(4, 40))));
    assert_eq!(effects, [ack], "an older version changes nothing");
}

#[test]
fn write_picks_tag_above_read_quorum_and_waits_for_majority() {
    let mut bench = abd();
    let query = |node| send_to(node, Message::Query(OP, 0));
    let effects = visible(bench.request("c1", OP, WRITE));
    assert_eq!(effects, [query("r1"), query("r2"), query("r3")]);
    assert_eq!(state(&mut bench, "r1", version(5, 50)), []);
    assert_eq!(state(&mut bench, "r1", version(9, 90)), [], "a duplicate response is ignored");
    let mine = version(6, 70);
    let effects = state(&mut bench, "r2", Versions::default());
    assert_eq!(effects, ["r1", "r2", "r3"].map(|node| store(node, &mine)));
    assert_eq!(stored(&mut bench, "r3"), []);
    assert_eq!(stored(&mut bench, "r3"), [], "a duplicate ack is ignored");
    assert_eq!(stored(&mut bench, "r1"), [BenchEffect::Reply(OP, Answer::Done)]);
}

#[test]
fn read_of_divergent_replicas_writes_back_before_reply() {
    let mut bench = abd();
    bench.request("c1", OP, READ);
    state(&mut bench, "r1", version(5, 50));
    let effects = state(&mut bench, "r2", version(4, 40));
    assert_eq!(effects, ["r2", "r3"].map(|node| store(node, &version(5, 50))));
    assert_eq!(stored(&mut bench, "r2"), [BenchEffect::Reply(OP, Answer::Value(50))]);
}

#[test]
fn read_of_matching_majority_replies_immediately() {
    let mut bench = abd();
    bench.request("c1", OP, READ);
    state(&mut bench, "r1", version(5, 50));
    let effects = state(&mut bench, "r3", version(5, 50));
    assert_eq!(effects, [BenchEffect::Reply(OP, Answer::Value(50))]);
}

#[test]
fn resent_write_keeps_its_tag() {
    let mut bench = abd();
    bench.request("c1", OP, WRITE);
    state(&mut bench, "r1", version(5, 50));
    state(&mut bench, "r2", Versions::default());
    stored(&mut bench, "r1");
    let effects = visible(bench.timer("c1", Timer::Resend(OP)));
    assert_eq!(effects, ["r2", "r3"].map(|node| store(node, &version(6, 70))));
    bench.ablate(Step::KeepTag);
    let effects = visible(bench.timer("c1", Timer::Resend(OP)));
    assert_eq!(effects[0], send_to("r1", Message::Query(OP, 0)));
}

#[test]
fn last_write_wins_tags_with_coordinator_clock() {
    let mut bench = Bench::<Quorum>::new(Config { coordinators: 1, ..Config::default() });
    bench.at(Time::from_nanos(77));
    let effects = visible(bench.request("c1", OP, WRITE));
    assert_eq!(effects[0], store("r1", &version(77, 70)));
}

#[test]
fn fallback_keeps_hint_until_home_replica_acks() {
    let handoff = Handoff::Every(Duration::from_millis(10));
    let config = Config { spares: 1, handoff, w: Some(QuorumSize::All), ..Config::default() };
    let mut bench = Bench::<Quorum>::new(config);
    bench.at(Time::from_nanos(6));
    bench.request("r1", OP, WRITE);
    let hint_for = |home| {
        Message::Store(StoreRequest { op: OP, key: 0, versions: version(6, 70), home: Some(home) })
    };
    for node in ["r1", "r2"] {
        bench.message("r1", node, Message::Stored(OP, None));
    }
    let effects = visible(bench.timer("r1", Timer::Suspect(OP)));
    assert_eq!(effects, [send_to("r4", hint_for(NodeId(2)))]);
    let effects = visible(bench.message("r4", "r1", hint_for(NodeId(2))));
    let hinted = BenchEffect::Force("ForceHint", Record::Hinted(NodeId(2), 0, version(6, 70)));
    assert_eq!(effects, [hinted, send_to("r1", Message::Stored(OP, Some(NodeId(2))))]);
    let effects = visible(bench.message("r1", "r4", Message::Stored(OP, Some(NodeId(2)))));
    assert_eq!(effects, [], "a hint does not count towards a strict quorum");
    let offer = send_to("r3", Message::Hint(0, version(6, 70)));
    assert_eq!(visible(bench.timer("r4", Timer::HandOver)), [offer]);
    let hint_ack = |versions| Message::Taken(0, versions);
    assert_eq!(visible(bench.message("r4", "r3", hint_ack(version(5, 50)))), []);
    let dropped = BenchEffect::Write(Record::HandedOver(NodeId(2), 0));
    assert_eq!(visible(bench.message("r4", "r3", hint_ack(version(6, 70)))), [dropped]);
}

#[test]
fn anti_entropy_exchanges_differences_both_ways() {
    let mut bench = Bench::<Quorum>::new(Config::default());
    bench.apply("r1", [Record::Kept(0, version(5, 50)), Record::Kept(1, version(2, 20))]);
    bench.apply("r2", [Record::Kept(0, version(4, 40)), Record::Kept(1, version(2, 20))]);
    let tags =
        [0, 1].map(|key| (key, bench.state("r1").data.get(&key).expect("key exists").tags()));
    let effects = visible(bench.message("r2", "r1", Message::Tags(tags.to_vec())));
    assert_eq!(effects, [send_to("r1", Message::Rows(vec![(0, version(4, 40))]))]);
    let rows = Message::Rows(vec![(0, version(4, 40))]);
    let effects = visible(bench.message("r1", "r2", rows));
    assert_eq!(effects, [send_to("r2", Message::Rows(vec![(0, version(5, 50))]))]);
    let rows = Message::Rows(vec![(0, version(5, 50))]);
    let effects = visible(bench.message("r2", "r1", rows));
    let forced = BenchEffect::Force("ForceReplica", Record::Kept(0, version(5, 50)));
    assert_eq!(effects, [forced]);
}

#[test]
fn write_counter_is_durable_before_replication() {
    let order = Some(Order::VersionVectors);
    let mut bench = Bench::<Quorum>::new(Config { order, ..Config::default() });
    let effects = visible(bench.request("r2", OP, WRITE));
    let BenchEffect::Force("ForceNumber", Record::Kept(0, versions)) = &effects[0] else {
        panic!("{effects:?}")
    };
    assert_eq!(versions.tags(), [Tag { time: 1, writer: 1 }]);
    assert_eq!(effects.len(), 4);
}

#[test]
fn a_register_cannot_compare_and_set() {
    let cas = Operation::Cas { key: 0, expected: 1, value: 2 };
    assert_eq!(abd().request("c1", OP, cas), [BenchEffect::Reply(OP, Answer::NotDone)]);
}
