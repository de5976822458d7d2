//! The text of the messages, records and timers of two-phase commit in timelines and stories.
//!
//! ```text
//!   Decide(t2, Commit, presume Nothing)      in a story: Decide(t2, Commit)
//! ```

use super::{
    Change, DecisionRecord, Guess, GuessReport, Message, PrepareRequest, PreparedTxn, Reading, Row,
    Statement, Wait, audits,
};
use crate::base::debug_text::debug_text;
use std::{any::Any, fmt};

/// Of more rows, only the sum is shown.
const ROWS_SHOWN_MAX: usize = 3;

/// Shortens a message for a story, in which the client's request has already named the operation.
pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    match payload.downcast_ref()? {
        Message::Begin(txn, _) => Some(format!("Begin({txn})")),
        Message::Prepare(request) => Some(format!("Prepare({})", request.txn)),
        Message::Decide(txn, decision, _) => Some(format!("Decide({txn}, {decision:?})")),
        Message::Inquire(txn, _) => Some(format!("Inquire({txn})")),
        Message::AskCohort(txn, _) => Some(format!("AskCohort({txn})")),
        Message::InDoubt(branches) => {
            let ids: Vec<String> = branches.iter().map(|(txn, _)| txn.to_string()).collect();
            Some(format!("InDoubt({})", ids.join(", ")))
        }
        _ => None,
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
    Self::Execute(txn, statement) => "Execute({txn:?}, {statement:?})";
    Self::Executed(txn, statement) => "Executed({txn:?}, {statement:?})";
    Self::Rows(txn, reading) => "Rows({txn:?}, {reading:?})";
    Self::Failed(txn) => "Failed({txn:?})";
    Self::Waits(waits) => "Waits({waits:?})";
    Self::Cancel(txn) => "Cancel({txn:?})";
    Self::Heuristic(guess) => "Heuristic{guess:?}";
    Self::Forget(txn) => "Forget({txn:?})";
    Self::Unknown(txn) => "Unknown({txn:?})";
    Self::Recover => "Recover";
    Self::InDoubt(branches) => "InDoubt({branches:?})";
});

debug_text!(Statement {
    Self::Debit { account, amount } => "take {amount} from account {account}";
    Self::Credit { account, amount } => "add {amount} to account {account}";
    Self::ReadAll => "read all";
});

impl fmt::Debug for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.rows.len();
        if !(1..=ROWS_SHOWN_MAX).contains(&count) {
            return write!(f, "{count} accounts with the sum {}", audits::sum(&self.rows));
        }
        let rows: Vec<String> = self.rows.iter().map(|row| format!("{row:?}")).collect();
        f.write_str(&rows.join(", "))
    }
}

debug_text!(Row {
    Self { account, balance, .. } => "account {account} = {balance}";
});

debug_text!(Wait {
    Self { waiter, blocker } => "{waiter:?} for {blocker:?}";
});

debug_text!(Guess {
    Self { txn, outcome, .. } => "({txn:?}, {outcome:?})";
});

debug_text!(GuessReport {
    Self { guess, participant, decision } =>
        "{participant:?} guessed {guess:?}, and the decision is {decision:?}";
});

debug_text!(PrepareRequest {
    Self { txn, operation, presume, cohort, .. } =>
        "({txn:?}, {operation}, presume {presume:?}, cohort {cohort:?})";
});

debug_text!(DecisionRecord {
    Self { txn, decision, presume, inform, because, memory } =>
        "({txn:?}, {decision:?}, trigger {because:?}, inform {inform:?}, presume {presume:?}, \
         retention {memory:?})";
});

debug_text!(PreparedTxn {
    Self { txn, presume, cohort, writes, .. } =>
        "({txn:?}, writes {:?}, presume {presume:?}, cohort {cohort:?})",
        writes.iter().flatten().collect::<Vec<_>>();
});

debug_text!(Change {
    Self { account, before, after } => "account {account:?}: {before:?} to {after:?}";
});
