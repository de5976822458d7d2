//! The text of the messages, records and timers of two-phase commit in timelines and stories.
//!
//! ```text
//!   Decide(t2, Commit, presume Nothing)      in a story: Decide(t2, Commit)
//! ```

use super::{Change, DecisionRecord, Message, PrepareRequest, PreparedTxn};
use crate::base::debug_text::debug_text;
use std::any::Any;

/// Shortens a message for a story, in which the client's request has already named the operation.
pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    match payload.downcast_ref()? {
        Message::Begin(txn, _) => Some(format!("Begin({txn})")),
        Message::Prepare(request) => Some(format!("Prepare({})", request.txn)),
        Message::Decide(txn, decision, _) => Some(format!("Decide({txn}, {decision:?})")),
        Message::Inquire(txn, _) => Some(format!("Inquire({txn})")),
        Message::AskCohort(txn, _) => Some(format!("AskCohort({txn})")),
        Message::Yes(_) | Message::ReadOnly(_) | Message::No(_) | Message::Ack(_) => None,
    }
}

debug_text!(Message {
    Self::Begin(txn, operation) => "Begin({txn:?}, {operation})";
    Self::Prepare(request) => "Prepare({request:?})";
    Self::Yes(txn) => "Yes({txn:?})";
    Self::ReadOnly(txn) => "ReadOnly({txn:?})";
    Self::No(txn) => "No({txn:?})";
    Self::Decide(txn, decision, presume) => "Decide({txn:?}, {decision:?}, presume {presume:?})";
    Self::Ack(txn) => "Ack({txn:?})";
    Self::Inquire(txn, presume) => "Inquire({txn:?}, presume {presume:?})";
    Self::AskCohort(txn, presume) => "AskCohort({txn:?}, presume {presume:?})";
});

debug_text!(PrepareRequest {
    Self { txn, operation, presume, cohort } =>
        "({txn:?}, {operation}, presume {presume:?}, cohort {cohort:?})";
});

debug_text!(DecisionRecord {
    Self { txn, decision, presume, inform, because, memory } =>
        "({txn:?}, {decision:?}, trigger {because:?}, inform {inform:?}, presume {presume:?}, \
         retention {memory:?})";
});

debug_text!(PreparedTxn {
    Self { txn, presume, cohort, writes } =>
        "({txn:?}, writes {:?}, presume {presume:?}, cohort {cohort:?})",
        writes.iter().flatten().collect::<Vec<_>>();
});

debug_text!(Change {
    Self { account, before, after } => "account {account:?}: {before:?} to {after:?}";
});
