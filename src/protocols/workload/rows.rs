//! Rows: clients write, delete and rename the rows of a table, and read some.
//!
//! ```text
//!   Rows(clients: 3, rate: "20/s", keys: 8, deletes: "20%", renames: "10%")    open loop
//!   Rows(clients: 3, think: "5ms", keys: 8)                                    closed loop
//!
//!   one draw: │ reads │ deletes │ renames │ appends │ restores │ audits │ writes │
//!   value = client · 1,000,000 + the number of its operation + 1
//! ```
//!
//! Values are positive and unique within a run, so a replica's value identifies its write. Clients
//! do not track the table's contents, so they also try to delete and rename missing rows.
//!
//! Limits: a million operations per client, and a million keys. Keys are chosen uniformly.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload, reject_settings, unique_value};
use crate::{
    engine::events::{custom::CustomType as _, facts::Restore, request_kinds::RequestKind},
    protocols::workload::prelude::*,
};
use std::sync::Arc;

const KEYS_MAX: u32 = 1_000_000;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "Rows",
    summary: "clients write, delete and rename the rows of a table",
    build,
};

paced! {
    /// Settings of the `Rows` workload.
    Rows(operations_max: OPERATIONS_BOUNDS) {
        /// The number of keys.
        keys: u32 = 8 => Bounds::from(1).to(KEYS_MAX as i128),
        /// The share of reads.
        reads: Probability = Probability::NEVER,
        /// The share of deletions.
        deletes: Probability = Probability::from_ratio(1, 5),
        /// The share of renames, from any key to any other.
        renames: Probability = Probability::from_ratio(1, 10),
        /// The share of appends, which add a value to a row's contents.
        appends: Probability = Probability::NEVER,
        /// The share of requests to restore a deleted row.
        restores: Probability = Probability::NEVER,
        /// The share of scans, which count all rows.
        audits: Probability = Probability::NEVER,
        /// The number of distinct values to write, which lets two rows collide on a value. By
        /// default every value is unique.
        values: Option<u32> = None => Bounds::from(1),
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Rows = named.settings(text)?;
    if settings.keys < 2 && settings.renames != Probability::NEVER {
        return reject_settings(named, "`renames` needs at least 2 `keys`");
    }
    let Rows { reads, deletes, renames, appends, restores, audits, .. } = settings;
    let shares = [reads, deletes, renames, appends, restores, audits];
    let sum: u128 = shares.iter().map(|share| u128::from(share.as_word())).sum();
    // Allow a rounding error of one unit per share.
    if sum > (1 << 64) + shares.len() as u128 {
        return reject_settings(named, "the shares add up to more than 100%");
    }
    paced_workload(&settings, settings.clone(), named)
}

impl OperationGenerator for Rows {
    fn kinds(&self) -> Vec<RequestKind> {
        let shares = [
            (self.reads, RequestKind::Read),
            (self.deletes, RequestKind::Delete),
            (self.renames, RequestKind::Rename),
            (self.appends, RequestKind::Append),
            (self.restores, RequestKind::Word(Restore::INFO)),
            (self.audits, RequestKind::Audit),
        ];
        let enabled = shares.into_iter().filter(|(share, _)| *share != Probability::NEVER);
        enabled.map(|(_, kind)| kind).chain([RequestKind::Write]).collect()
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let key = draw.below("key", self.keys.into()) as u32;
        let mut rest = draw.draw_u64("kind");
        let mut draws_share = |share: Probability| {
            let hit = share.happens(rest);
            rest = rest.saturating_sub(share.as_word());
            hit
        };
        if draws_share(self.reads) {
            return Operation::Read { key };
        }
        if draws_share(self.deletes) {
            return Operation::Delete { key };
        }
        if draws_share(self.renames) {
            let to = (key + 1 + draw.below("to", u64::from(self.keys) - 1) as u32) % self.keys;
            return Operation::Rename { from: key, to };
        }
        let value = unique_value(draw) as i64;
        if draws_share(self.appends) {
            return Operation::Append { key, value };
        }
        if draws_share(self.restores) {
            return Restore { row: key }.operation();
        }
        if draws_share(self.audits) {
            return Operation::Audit;
        }
        let of = |values: u32| 1 + draw.below("value", values.into()) as i64;
        Operation::Write { key, value: self.values.map_or(value, of) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::workload::pacing::tests::{operations, workload};

    #[test]
    fn operations_match_the_configured_shares() {
        const SAMPLES: usize = 40_000;
        let text = r#"Rows(keys: 5, reads: "10%", deletes: "20%", renames: "30%")"#;
        let mut reads = 0_usize;
        let mut deletes = 0_usize;
        let mut renames = 0_usize;
        for operation in operations(&ENTRY, text, 0, SAMPLES as u64) {
            match operation {
                Operation::Read { .. } => reads += 1,
                Operation::Delete { .. } => deletes += 1,
                Operation::Rename { from, to } => {
                    assert!(from != to && to < 5);
                    renames += 1;
                }
                _ => {}
            }
        }
        for (count, percent) in [(reads, 10), (deletes, 20), (renames, 30)] {
            // Four standard deviations of a count are below 370.
            assert!(count.abs_diff(SAMPLES * percent / 100) < 370, "{count} for {percent} %");
        }
    }

    #[test]
    fn shares_may_sum_to_one() {
        let text = r#"Rows(reads: "0%", deletes: "20%", renames: "0%", appends: "80%")"#;
        let invoked = operations(&ENTRY, text, 0, 1_000);
        let fits = |operation: &Operation| {
            matches!(operation, Operation::Delete { .. } | Operation::Append { .. })
        };
        assert!(invoked.iter().all(fits));
        assert!(invoked.iter().any(|operation| matches!(operation, Operation::Delete { .. })));
    }

    #[test]
    fn no_value_is_written_twice_and_none_is_zero() {
        let text = r#"Rows(clients: 3, deletes: "30%")"#;
        let of = |client| operations(&ENTRY, text, client, 1000);
        let mut values: Vec<i64> = (0..3)
            .flat_map(of)
            .filter_map(|operation| match operation {
                Operation::Write { value, .. } => Some(value),
                _ => None,
            })
            .collect();
        let count = values.len();
        assert!((1_650..1_950).contains(&count), "{count} of 3000 are writes");
        values.sort_unstable();
        values.dedup();
        assert_eq!(values.len(), count);
        assert!(values[0] > 0);
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for text in [
            "Rows(clients: 0)",
            "Rows(keys: 0)",
            "Rows(keys: 1)",
            r#"Rows(reads: "50%", deletes: "51%")"#,
            "Rows(operations_max: 1000001)",
            r#"Rows(rate: "5/s", think: "1ms")"#,
        ] {
            assert!(workload(&ENTRY, text).is_err(), "{text}");
        }
    }
}
