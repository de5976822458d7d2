//! Workloads: generators of client requests and their timing, driven by keyed random values.
//!
//! ```text
//!   Transfers        random transfers between accounts
//!   Appends          appends to streams
//!   Registers        reads and writes of registers
//!   ReadAfterWrite   a write, then a read after a fixed delay
//!   Orders           shop orders and cancellations
//!   Rows             writes, deletes and renames of rows
//!   Charges          charges with idempotency keys
//!   BankAccounts     deposits, withdrawals and transfers
//!   Shoppers         page reads, purchases and price changes
//!   Transactions     appends to lists and reads of them, for real servers
//!   Calls            calls of a user's own operations, by name
//!   Requests         an explicit list of timed requests, for scripts and exact counts
//! ```
//!
//! A workload uses the engine's shared operations and is independent of protocols; a protocol
//! responds `NotDone` to an operation that it does not support. A client's behaviour depends only
//! on the seed, its id and the operation's index, so adding a client does not change the others'
//! random values.
//!
//! A new workload needs a file and an entry in [`all`]. Shared pacing logic is in `pacing.rs`.

mod prelude;

use crate::{base::settings::ArgumentSchema, protocols::workload::prelude::*};
use std::sync::Arc;

mod pacing;

pub mod appends;

pub mod bank_accounts;

mod calls;

pub mod charges;

pub mod orders;

pub mod read_after_write;

pub mod registers;

pub mod requests;

pub mod rows;

pub mod shoppers;

mod transactions;

pub mod transfers;

/// An entry in the workload registry.
pub struct WorkloadEntry {
    /// The name used in scenarios, such as `Transfers`.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// Builds the workload from scenario text such as `Transfers(clients: 2)`.
    pub build: BuildWorkload,
}

/// Builds a workload from a scenario's text and the location of the workload's settings.
pub type BuildWorkload = fn(&str, &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>>;

/// The settings schemas of the built-in workloads.
pub const SETTINGS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<transfers::Transfers>("Transfers"),
    ArgumentSchema::of::<appends::Appends>("Appends"),
    ArgumentSchema::of::<registers::Registers>("Registers"),
    ArgumentSchema::of::<read_after_write::ReadAfterWrite>("ReadAfterWrite"),
    ArgumentSchema::of::<orders::Orders>("Orders"),
    ArgumentSchema::of::<charges::Charges>("Charges"),
    ArgumentSchema::of::<rows::Rows>("Rows"),
    ArgumentSchema::of::<bank_accounts::BankAccounts>("BankAccounts"),
    ArgumentSchema::of::<shoppers::Shoppers>("Shoppers"),
    ArgumentSchema::of::<transactions::Transactions>("Transactions"),
    ArgumentSchema::of::<Vec<calls::CallStream>>("Calls"),
    ArgumentSchema::of::<Vec<requests::ScriptedRequest>>("Requests"),
];

/// The schema of one item, for the workloads that take a list.
pub(crate) const ITEM_SETTINGS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<calls::CallStream>("Calls"),
    ArgumentSchema::of::<requests::ScriptedRequest>("Requests"),
];

/// Returns all built-in workloads.
pub fn all() -> Vec<WorkloadEntry> {
    vec![
        transfers::ENTRY,
        appends::ENTRY,
        registers::ENTRY,
        read_after_write::ENTRY,
        orders::ENTRY,
        charges::ENTRY,
        rows::ENTRY,
        bank_accounts::ENTRY,
        shoppers::ENTRY,
        transactions::ENTRY,
        calls::ENTRY,
        requests::ENTRY,
    ]
}
