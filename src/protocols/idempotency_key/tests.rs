//! Handler tests for idempotency keys: each delivers events to a node and checks the effects.
//!
//! ```text
//!   frontend: force, then send      server: lookup ──▶ response      database: compare-and-set
//! ```
//!
//! These tests cover the order of effects and the cause of each response. Whole runs are checked
//! elsewhere.

use super::{settings::ProviderKeys, *};
use crate::engine::{
    api::test_bench::{Bench, BenchEffect, EffectOf},
    events::operations::Answer,
};

type Effect = EffectOf<IdempotencyKey>;

const OP: OpId = OpId(2);
const OPERATION: Operation = Operation::Charge { key: 7, amount: 10 };
const CHARGE: Charge = Charge { key: 7, amount: 10 };
const REQUEST: RequestContext =
    RequestContext { front: NodeId(0), call: CallId(2), charge: CHARGE };
const DIFFERENT_BODY: RequestContext =
    RequestContext { charge: Charge { key: 7, amount: 11 }, ..REQUEST };

fn bench(charge: ChargeLocation) -> Bench<IdempotencyKey> {
    Bench::new(Config { charge, ..Config::default() })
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

fn send_to(node: &str, message: impl Into<Message>) -> Effect {
    BenchEffect::Send(node.to_owned(), message.into())
}

fn reply_effect(answer: Reply) -> Effect {
    let response: rpc::Message<Charge, Reply> = rpc::Message::Response { id: CallId(2), answer };
    send_to("front1", response)
}

/// Builds the store's response to a lookup that finds the idempotency key, at row version 4.
fn found(amount: i64, outcome: Option<Outcome>, reservation: LeaseStatus) -> Message {
    let row = KeyRow { amount, outcome, at: None };
    Message::Found(REQUEST, Some(KeyLookup { version: Version(4), row, reservation }))
}

#[test]
fn frontend_persists_request_before_sending() {
    let mut bench = bench(ChargeLocation::Local);
    let request: rpc::Message<Charge, Reply> =
        rpc::Message::Request { id: CallId(2), body: CHARGE };
    assert_eq!(
        visible(bench.request("front1", OP, OPERATION)),
        [
            BenchEffect::Force("ForceRequest", Record::Asked(OP, CHARGE)),
            send_to("server1", request)
        ]
    );
}

#[test]
fn frontend_retries_in_progress_and_replies_before_closing() {
    let mut bench = bench(ChargeLocation::Local);
    bench.request("front1", OP, OPERATION);
    let response = |answer| -> rpc::Message<Charge, Reply> {
        rpc::Message::Response { id: CallId(2), answer }
    };
    assert_eq!(visible(bench.message("front1", "server1", response(Reply::InProgress))), []);
    assert!(matches!(
        visible(bench.timer("front1", Timer::AskAgain(OP)))[..],
        [BenchEffect::Send(ref node, _)] if node == "server2"
    ));
    let charged = response(Reply::Ended(Outcome::Charged(3)));
    assert_eq!(
        visible(bench.message("front1", "server2", charged)),
        [BenchEffect::Reply(OP, Answer::Value(3)), BenchEffect::Write(Record::Closed(OP))]
    );
}

#[test]
fn server_response_depends_on_key_lookup() {
    let mut bench = bench(ChargeLocation::External);
    let mut respond = |amount, outcome, reservation| {
        visible(bench.message("server1", "database", found(amount, outcome, reservation)))
    };
    let charged = Some(Outcome::Charged(3));
    let fresh = LeaseStatus::Fresh;
    let lapsed = LeaseStatus::Lapsed;
    assert_eq!(respond(10, charged, fresh), [reply_effect(Reply::Ended(Outcome::Charged(3)))]);
    assert_eq!(respond(11, charged, fresh), [reply_effect(Reply::AnotherBody)]);
    assert_eq!(respond(11, None, lapsed), [reply_effect(Reply::AnotherBody)]);
    assert_eq!(respond(10, None, fresh), [reply_effect(Reply::InProgress)]);
    let take_over = Message::Execute(REQUEST, Statement::Reserve(Version(4)));
    assert_eq!(respond(10, None, lapsed), [send_to("database", take_over)]);
}

#[test]
fn lease_holder_calls_provider_with_client_key_and_stores_outcome() {
    let mut bench = bench(ChargeLocation::External);
    let reserved = Message::Done(REQUEST, StatementResult::Reserved(Version(5)));
    let order = ProviderRequest { key: Some(7), charge: CHARGE };
    let request: rpc::Message<ProviderRequest, Reply> =
        rpc::Message::Request { id: CallId(5), body: order };
    let effects = bench.message("server1", "database", reserved);
    assert_eq!(visible(effects), [send_to("provider", request)]);
    let receipt = Outcome::Charged(3);
    let response: rpc::Message<ProviderRequest, Reply> =
        rpc::Message::Response { id: CallId(5), answer: Reply::Ended(receipt) };
    let remember = Message::Execute(REQUEST, Statement::Remember(Version(5), receipt));
    let effects = bench.message("server1", "provider", response);
    assert_eq!(visible(effects), [send_to("database", remember)]);
}

#[test]
fn database_write_requires_expected_version() {
    let mut bench = bench(ChargeLocation::Local);
    let charge = Message::Execute(REQUEST, Statement::ChargeAndRemember);
    let first = visible(bench.message("database", "server1", charge.clone()));
    let done = Message::Done(REQUEST, StatementResult::Remembered(Outcome::Charged(1)));
    assert!(
        matches!(first[0], BenchEffect::Force("ForceCommit", Record::Database(_))),
        "{first:?}"
    );
    assert_eq!(first[1..], [send_to("server1", done)]);
    let row = KeyRow { amount: 10, outcome: Some(Outcome::Charged(1)), at: None };
    let known = KeyLookup { version: Version(1), row, reservation: LeaseStatus::Fresh };
    assert_eq!(
        visible(bench.message("database", "server2", charge)),
        [send_to("server2", Message::Found(REQUEST, Some(known)))]
    );
}

#[test]
fn expired_reservation_is_taken_over_once() {
    let mut bench = bench(ChargeLocation::External);
    let reserve = |expected| Message::Execute(REQUEST, Statement::Reserve(expected));
    bench.message("database", "server1", reserve(Version::NONE));
    let find = |bench: &mut Bench<IdempotencyKey>| match &visible(bench.message(
        "database",
        "server2",
        Message::Find(REQUEST),
    ))[..]
    {
        [BenchEffect::Send(_, Message::Found(_, Some(known)))] => {
            (known.version, known.reservation)
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(find(&mut bench), (Version(1), LeaseStatus::Fresh));
    bench.timer("database", Timer::Lapse(7));
    assert_eq!(find(&mut bench), (Version(1), LeaseStatus::Lapsed));
    let taken = visible(bench.message("database", "server2", reserve(Version(1))));
    assert_eq!(
        taken[1..],
        [send_to("server2", Message::Done(REQUEST, StatementResult::Reserved(Version(2))))]
    );
    assert_eq!(find(&mut bench), (Version(2), LeaseStatus::Fresh));
    let late = visible(bench.message("database", "server1", reserve(Version(1))));
    assert!(matches!(late[..], [BenchEffect::Send(_, Message::Found(_, Some(_)))]), "{late:?}");
}

#[test]
fn provider_deduplicates_retries_and_rejects_different_body() {
    let order = |charge| -> rpc::Message<ProviderRequest, Reply> {
        rpc::Message::Request { id: CallId(5), body: ProviderRequest { key: Some(7), charge } }
    };
    let reply_to_server = |reply| {
        let response: rpc::Message<ProviderRequest, Reply> =
            rpc::Message::Response { id: CallId(5), answer: reply };
        send_to("server1", response)
    };
    let receipt = |number| reply_to_server(Reply::Ended(Outcome::Charged(number)));
    let mut honours_keys = bench(ChargeLocation::External);
    let first = visible(honours_keys.message("provider", "server1", order(CHARGE)));
    assert!(matches!(first[0], BenchEffect::Force("ForceBooking", _)), "{first:?}");
    assert_eq!(first[1..], [receipt(1)]);
    assert_eq!(visible(honours_keys.message("provider", "server1", order(CHARGE))), [receipt(1)]);
    let other = visible(honours_keys.message("provider", "server1", order(DIFFERENT_BODY.charge)));
    assert_eq!(other, [reply_to_server(Reply::AnotherBody)]);

    let config = Config { provider_keys: ProviderKeys::Ignored, ..Config::default() };
    let config = Config { charge: ChargeLocation::External, ..config };
    let mut ignores_keys: Bench<IdempotencyKey> = Bench::new(config);
    ignores_keys.message("provider", "server1", order(CHARGE));
    let again = visible(ignores_keys.message("provider", "server1", order(CHARGE)));
    assert_eq!(again[1..], [receipt(2)]);
}
