//! Client operations, responses and histories, shared by workloads, protocols and checkers.
//!
//! ```text
//!   workload ──Operation──▶ protocol ──Answer──▶ client ──OpOutcome──▶ history ──▶ checkers
//! ```
//!
//! Because the engine defines these types, the `Transfers` workload drives both two-phase commit
//! and sagas, and a checker can read either history. Per-protocol operation types would make every
//! checker and exporter generic. Other requests use [`Operation::Own`].
//!
//! Limits: keys and values are integers. An operation completes once; later responses are dropped.

use super::custom;
use crate::base::ids::{ClientId, EventId, NodeId, OpId};
use crate::base::symbol::Symbol;
use crate::base::time::Time;
use serde::{Deserialize, Serialize};
use std::fmt;

crate::settings! {
    /// An operation that a client invokes.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum Operation {
        /// Atomically move an amount between two accounts.
        Transfer {
            /// The account to debit.
            from: u32,
            /// The account to credit.
            to: u32,
            /// The amount to move.
            amount: i64,
        },
        /// Read every account in one transaction and return the sum.
        Audit,
        /// Read one register.
        Read {
            /// The register's key.
            key: u32,
        },
        /// Write one register.
        Write {
            /// The register's key.
            key: u32,
            /// The value to write.
            value: i64,
        },
        /// Compare-and-set: write a register if it holds the expected value.
        Cas {
            /// The register's key.
            key: u32,
            /// The expected value.
            expected: i64,
            /// The new value.
            value: i64,
        },
        /// Add an event to the end of a stream or queue.
        Append {
            /// The key of the stream or queue.
            key: u32,
            /// The event.
            value: i64,
        },
        /// Delete a row.
        Delete {
            /// The row's key.
            key: u32,
        },
        /// Change a row's key.
        Rename {
            /// The current key.
            from: u32,
            /// The new key.
            to: u32,
        },
        /// Charge an amount once per idempotency key.
        Charge {
            /// The idempotency key, chosen by the payer.
            key: u32,
            /// The amount to charge.
            amount: i64,
        },
        /// A custom request, defined by the protocol.
        Own {
            /// A protocol-defined type tag.
            kind: u32,
            /// A protocol-defined key.
            key: u32,
            /// A protocol-defined value.
            value: i64,
        },
    }
}

/// A node's response to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The operation succeeded.
    Done,
    /// The operation succeeded with this result.
    Value(i64),
    /// The operation did not and will not take effect.
    NotDone,
}

/// The outcome of an operation as its client observed it. A timeout is `Unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Ending")]
pub enum OpOutcome {
    /// The operation succeeded, with an optional result.
    Ok(Option<i64>),
    /// The operation did not and will not take effect.
    NotDone,
    /// The client timed out. The operation may or may not have taken effect.
    Unknown,
}

impl Operation {
    /// Returns the name of a call by name. Its key is the low half of that name's hash.
    pub(crate) fn called_name(self) -> Option<&'static str> {
        match self {
            Self::Own { kind: custom::CALL_KIND, key, .. } => Symbol::text_with_low_bits(key),
            _ => None,
        }
    }
}

/// Formats as, for example, `write 3 = 7`.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer { from, to, amount } => {
                write!(f, "transfer {amount} from {from} to {to}")
            }
            Self::Audit => write!(f, "audit"),
            Self::Read { key } => write!(f, "read {key}"),
            Self::Write { key, value } => write!(f, "write {key} = {value}"),
            Self::Cas { key, expected, value } => write!(f, "write {key} = {value} if {expected}"),
            Self::Append { key, value } => write!(f, "append {value} to {key}"),
            Self::Delete { key } => write!(f, "delete {key}"),
            Self::Rename { from, to } => write!(f, "rename {from} to {to}"),
            Self::Charge { key, amount } => write!(f, "charge {amount} under key {key}"),
            Self::Own { kind, key, value } => match self.called_name() {
                Some(operation) => f.write_str(operation),
                None => write!(f, "request {kind} of {key} with {value}"),
            },
        }
    }
}

/// Formats as, for example, `done: 7`.
impl fmt::Display for OpOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(None) => write!(f, "done"),
            Self::Ok(Some(value)) => write!(f, "done: {value}"),
            Self::NotDone => write!(f, "not done"),
            Self::Unknown => write!(f, "unknown: the client gave up"),
        }
    }
}

impl From<Answer> for OpOutcome {
    fn from(answer: Answer) -> Self {
        match answer {
            Answer::Done => Self::Ok(None),
            Answer::Value(value) => Self::Ok(Some(value)),
            Answer::NotDone => Self::NotDone,
        }
    }
}

/// The operations of a run in invocation order, indexed by id.
///
/// Ids are allocated per client, so they may have gaps.
#[derive(Clone, Debug, Default)]
pub struct History {
    entries: Vec<HistoryEntry>,
    /// For each operation id, its index in `entries` plus one; 0 if absent.
    positions: Vec<u32>,
}

impl History {
    /// Returns all operations in invocation order.
    pub fn entries(&self) -> &[HistoryEntry] {
        &self.entries
    }

    /// Returns an operation's entry, if it was invoked.
    pub fn get(&self, op: OpId) -> Option<&HistoryEntry> {
        let position = *self.positions.get(op.0 as usize)?;
        self.entries.get((position as usize).wrapping_sub(1))
    }

    pub(crate) fn get_mut(&mut self, op: OpId) -> Option<&mut HistoryEntry> {
        let position = *self.positions.get(op.0 as usize)?;
        self.entries.get_mut((position as usize).wrapping_sub(1))
    }

    /// Removes all entries, keeping the allocations.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.positions.clear();
    }

    pub(crate) fn push(&mut self, entry: HistoryEntry) {
        let number = entry.op.0 as usize;
        if self.positions.len() <= number {
            self.positions.resize(number + 1, 0);
        }
        assert!(self.positions[number] == 0, "operation ids must be unique");
        self.entries.push(entry);
        self.positions[number] = self.entries.len() as u32;
    }
}

/// The invocation and outcome of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryEntry {
    /// The operation's id.
    pub op: OpId,
    /// The invoking client.
    pub client: ClientId,
    /// The first node contacted.
    pub node: NodeId,
    /// The requested operation.
    pub operation: Operation,
    /// The simulator's global time of the invocation.
    pub invoked_at: Time,
    /// The event of the invocation.
    pub invoked: EventId,
    /// The completion time and outcome; `None` while the operation is pending.
    #[doc(alias = "outcome")]
    pub ending: Option<(Time, OpOutcome)>,
}
