//! Transfers: clients move random amounts between random accounts.
//!
//! ```text
//!   Transfers(clients: 2, rate: "50/s", accounts: 20)     open loop
//!   Transfers(clients: 2, think: "10ms", accounts: 20)    closed loop
//! ```
//!
//! The two accounts of a transfer always differ.

use super::pacing::{paced, paced_workload};
use crate::{engine::events::request_kinds::RequestKind, protocols::workload::prelude::*};
use std::{ops::RangeInclusive, sync::Arc};

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "Transfers",
    summary: "clients move random amounts between random accounts",
    build,
};

paced! {
    /// Settings of the `Transfers` workload.
    Transfers(operations_max: Bounds::NONE) {
        /// The number of accounts.
        accounts: u32 = 10 => Bounds::from(2),
        /// The largest amount; the smallest is 1.
        amount_max: u32 = 10 => Bounds::from(1),
        /// The probability that an operation is an audit rather than a transfer.
        audits: Probability = Probability::NEVER,
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Transfers = named.settings(text)?;
    paced_workload(&settings, settings.clone(), named)
}

impl OperationGenerator for Transfers {
    fn kinds(&self) -> Vec<RequestKind> {
        let audits = (self.audits != Probability::NEVER).then_some(RequestKind::Audit);
        [RequestKind::Transfer].into_iter().chain(audits).collect()
    }

    fn accounts(&self) -> Option<RangeInclusive<u32>> {
        Some(0..=self.accounts.checked_sub(1)?)
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        if self.audits.happens(draw.draw_u64("audit")) {
            return Operation::Audit;
        }
        let accounts = u64::from(self.accounts);
        let from = draw.below("from", accounts);
        let to = (from + 1 + draw.below("to", accounts - 1)) % accounts;
        let amount = 1 + draw.below("amount", u64::from(self.amount_max)) as i64;
        Operation::Transfer { from: from as u32, to: to as u32, amount }
    }
}
