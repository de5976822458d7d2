//! The subjects of facts, requests, messages and records.
//!
//! ```text
//!   Voted(t6, Yes) · Inquire(t6) · the client's request o6 ──▶ Request(6)
//! ```
//!
//! A protocol declares the subjects of a payload or a custom fact through the types and the names of
//! its fields, so a user's protocol needs no further code.

use crate::{
    base::{
        ids::{OpId, TxnId},
        payload_fields::{FieldValue, PayloadFields},
    },
    engine::events::{
        facts::Fact,
        operations::{HistoryEntry, Operation},
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// A client's request, or the transaction or saga that has its number.
    Request(i64),
    /// An event or an item that must be delivered.
    Item(i64),
    IdempotencyKey(i64),
    Write {
        key: i64,
        value: i64,
    },
    /// A position in a log.
    Position(i64),
    /// A key, a row or an account. Many requests share it, so it links only neighbouring steps.
    Key(i64),
}

impl Subject {
    pub(super) const fn is_key(self) -> bool {
        matches!(self, Self::Key(_))
    }

    pub(in crate::report::causality) const fn is_request(self) -> bool {
        matches!(self, Self::Request(_))
    }

    pub(super) fn of_field(name: &str, number: i64) -> Option<Self> {
        match name {
            "op" | "txn" | "saga" => Some(Self::Request(number)),
            "order" | "event" | "Event" | "Item" => Some(Self::Item(number)),
            "key" | "account" | "row" | "item" | "stream" => Some(Self::Key(number)),
            _ => None,
        }
    }
}

fn of_write(key: u32, value: i64) -> Vec<Subject> {
    vec![Subject::Write { key: key.into(), value }, Subject::Key(key.into())]
}

pub(super) fn of_fact(fact: Fact) -> Vec<Subject> {
    use {Fact::*, Subject::*};
    match fact {
        Voted(txn, _) | Declined(txn) | Decided(txn, _) | TimedOut(txn) | RestsOn(txn, _) => {
            vec![Request(txn.0.into())]
        }
        Stages { txn, key, .. } => vec![Request(txn.0.into()), Key(key.into())],
        Planned { saga, .. }
        | DidStep(saga, _)
        | UndidStep(saga, _)
        | Tombstoned(saga, _)
        | SagaEnded(saga, _) => vec![Request(saga.cast_signed())],
        Moves { saga, account, .. } => vec![Request(saga.cast_signed()), Key(account.into())],
        Accepted(event) | TookEffect(event) | Commits { event, .. } | Publishes { event, .. } => {
            vec![Item(event.cast_signed())]
        }
        Charges { key, .. } => vec![IdempotencyKey(key.cast_signed())],
        Holds { key, value, .. } => of_write(key, value),
        Logged { lsn, key, value } => {
            [of_write(key, value), vec![Position(lsn.cast_signed())]].concat()
        }
        Applied(lsn) => vec![Position(lsn.cast_signed())],
        Lacks { key } => vec![Key(key.into())],
        // An outbox or a change log also uses the first two, for numbers that are no requests.
        Remembers(_) | Forgot(_) | Synced(_) | Recovered(_) | Refuses(_) | Own { .. } => Vec::new(),
    }
}

/// Returns whether a fact only adds detail to another fact of its record.
pub(super) const fn is_detail(fact: Fact) -> bool {
    use Fact::*;
    matches!(
        fact,
        RestsOn(..) | Remembers(_) | Forgot(_) | Stages { .. } | Planned { .. } | Moves { .. }
    )
}

pub(super) fn of_call(call: &HistoryEntry) -> Vec<Subject> {
    use Operation::*;
    let mut subjects = match call.operation {
        Write { key, value } | Cas { key, value, .. } | Append { key, value } => {
            of_write(key, value)
        }
        Read { key } | Delete { key } => vec![Subject::Key(key.into())],
        Charge { key, .. } => vec![Subject::IdempotencyKey(key.into())],
        _ => Vec::new(),
    };
    subjects.push(Subject::Request(call.op.0.into()));
    subjects
}

/// Returns the subjects of a message, a record or a timer, without its keys.
pub(crate) fn of_payload(fields: &PayloadFields) -> Vec<Subject> {
    let mut subjects = Vec::new();
    let mut request_field = None;
    let mut key = None;
    for (name, value) in fields.iter() {
        match (name, value) {
            // A batch repeats one field. Another field names, for example, the writer of a version.
            (_, FieldValue::Op(OpId(id)) | FieldValue::Txn(TxnId(id))) => {
                let is_own = *request_field.get_or_insert(name) == name;
                if is_own {
                    subjects.push(Subject::Request(id.into()));
                }
            }
            ("key", FieldValue::Int(number)) => key = Some(number),
            ("value", FieldValue::Int(value)) => {
                subjects.extend(key.map(|key| Subject::Write { key, value }));
            }
            (_, FieldValue::Int(number)) => {
                subjects.extend(Subject::of_field(name, number).filter(|it| !it.is_key()));
            }
            _ => {}
        }
    }
    subjects
}

/// Returns the key of a row that a fact stores, deletes or commits.
pub(crate) const fn changed_key(fact: Fact) -> Option<u32> {
    match fact {
        Fact::Holds { key, .. } | Fact::Lacks { key } | Fact::Commits { key, .. } => Some(key),
        _ => None,
    }
}
