//! The short texts of the messages and records of idempotency keys, for stories and their diagrams.
//!
//! ```text
//!   Response(Ended(Charged(receipt 1)), call 1) ──▶ Response(receipt 1)
//! ```

use super::{
    Charge, KeyLookup, KeyRow, LeaseStatus, Message, Outcome, Record, Reply, Row, Statement,
    StatementResult, Timer,
};
use crate::protocols::blocks::{
    database,
    rpc::Message::{Request, Response},
};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    if let Some(Timer::Call(timer)) = payload.downcast_ref() {
        return timer.caption();
    }
    if let Some(message) = payload.downcast_ref() {
        return Some(of_message(message));
    }
    match payload.downcast_ref()? {
        Record::Asked(op, charge) => Some(format!("the request to {} ({op})", of_charge(*charge))),
        Record::Closed(op) => Some(format!("the end of {op}")),
        Record::Booked(booked) => Some(of_key(booked.order.charge.key, Some(booked.outcome))),
        Record::Database(database::Record::Committed(commit)) => {
            commit.changes.iter().find_map(|change| match &change.row {
                Some(Row::Keys(row)) => Some(of_key(change.id.key.0, row.outcome)),
                _ => None,
            })
        }
        Record::Database(_) => None,
    }
}

fn of_message(message: &Message) -> String {
    let (name, content) = match message {
        Message::Front(Request { body, .. }) => ("Request", of_charge(*body)),
        Message::Provider(Request { body, .. }) => match body.key {
            Some(key) => ("Request", of_charge(Charge { key, ..body.charge })),
            None => ("Request", format!("charge {} without a key", body.charge.amount)),
        },
        Message::Front(Response { answer, .. }) | Message::Provider(Response { answer, .. }) => {
            ("Response", of_reply(*answer))
        }
        Message::Find(request) => ("Find", format!("key {}", request.charge.key)),
        Message::Found(request, lookup) => ("Found", of_lookup(request.charge.key, *lookup)),
        Message::Execute(request, statement) => {
            ("Execute", of_statement(request.charge, *statement))
        }
        Message::Done(request, result) => ("Done", of_result(request.charge.key, *result)),
    };
    format!("{name}({content})")
}

fn of_charge(Charge { key, amount }: Charge) -> String {
    format!("charge {amount} with key {key}")
}

fn of_outcome(outcome: Outcome) -> String {
    match outcome {
        Outcome::Charged(receipt) => format!("receipt {receipt}"),
        Outcome::Declined => "declined".to_owned(),
    }
}

fn of_reply(reply: Reply) -> String {
    match reply {
        Reply::Ended(outcome) => of_outcome(outcome),
        Reply::AnotherBody => "the key was used for another amount".to_owned(),
        Reply::InProgress => "in progress".to_owned(),
    }
}

/// Describes the row of a key, which has no outcome while it is reserved.
fn of_key(key: u64, outcome: Option<Outcome>) -> String {
    format!("key {key}: {}", outcome.map_or_else(|| "reserved".to_owned(), of_outcome))
}

fn of_lookup(key: u64, lookup: Option<KeyLookup>) -> String {
    match lookup {
        None => format!("key {key}: unknown"),
        Some(KeyLookup { reservation: LeaseStatus::Lapsed, .. }) => {
            format!("key {key}: reservation expired")
        }
        Some(KeyLookup { row: KeyRow { outcome, .. }, .. }) => of_key(key, outcome),
    }
}

fn of_statement(Charge { key, amount }: Charge, statement: Statement) -> String {
    match statement {
        Statement::Charge => format!("charge {amount}"),
        Statement::ChargeAndRemember => format!("charge {amount} and store key {key}"),
        Statement::Reserve(_) => format!("reserve key {key}"),
        Statement::Remember(_, outcome) => format!("store {}", of_key(key, Some(outcome))),
    }
}

fn of_result(key: u64, result: StatementResult) -> String {
    match result {
        StatementResult::Charged(receipt) => of_outcome(Outcome::Charged(receipt)),
        StatementResult::Reserved(_) => of_key(key, None),
        StatementResult::Remembered(outcome) => of_key(key, Some(outcome)),
    }
}
