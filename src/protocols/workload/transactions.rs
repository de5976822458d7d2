//! Transactions: clients append unique items to lists and read them, a few keys at a time.
//!
//! ```text
//!   Transactions(clients: 5, think: "10ms")       append 7 to key 2 · read key 5 · read key 2
//! ```
//!
//! Source: Kingsbury & Alvaro 2020, Elle. A list shows the order of its versions, so a checker can
//! find the dependencies between transactions. Keys are soon retired, because many races need a row
//! that does not exist yet. All clients must agree on the current keys, so these follow from the
//! number of earlier requests in the run.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload};
use crate::{
    engine::events::{
        custom::{CustomType as _, CustomValue},
        request_kinds::RequestKind,
    },
    protocols::workload::prelude::*,
    vocabulary::list_transactions::{ListAccess, Transaction},
};
use std::sync::Arc;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "Transactions",
    summary: "clients append to lists and read them, in transactions",
    build,
};

paced! {
    /// Settings of the `Transactions` workload.
    Transactions(operations_max: OPERATIONS_BOUNDS) {
        /// The number of keys that are in use at a time.
        keys: u16 = 4 => Bounds::from(1).to(100),
        /// The most steps of a transaction.
        steps_max: u16 = 4 => Bounds::from(1).to(32),
        /// The number of transactions, of all clients, after which a new key replaces each one.
        key_life: u32 = 12 => Bounds::from(1),
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Transactions = named.settings(text)?;
    paced_workload(&settings, settings.clone(), named)
}

impl Transactions {
    fn transaction(&self, draw: &mut OperationRng<'_>) -> Transaction {
        let earlier = draw.earlier_requests();
        let (keys, steps_max) = (u64::from(self.keys), u64::from(self.steps_max));
        let life = u64::from(self.key_life);
        let length = 1 + draw.below("length", steps_max);
        let step = |index: u64| {
            let slot = draw.below(&format!("key {index}"), keys);
            // The slots get their new keys in turn.
            let generation = (earlier + slot * life / keys) / life;
            let is_append = draw.below(&format!("kind {index}"), 2) == 0;
            ListAccess {
                key: (generation * keys + slot) as u32,
                append: is_append.then(|| (earlier * steps_max + index + 1).cast_signed()),
            }
        };
        Transaction { steps: (0..length).map(step).collect() }
    }
}

impl OperationGenerator for Transactions {
    fn kinds(&self) -> Vec<RequestKind> {
        vec![RequestKind::Word(Transaction::INFO)]
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        self.transaction(draw).operation()
    }

    fn word(&self, draw: &mut OperationRng<'_>) -> Option<CustomValue> {
        Some(self.transaction(draw).say())
    }
}
