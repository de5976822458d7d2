//! Shoppers: clients read the pages of a shop, buy items, and change prices.
//!
//! ```text
//!   one draw: │ purchases │ prices │ write_offs │ browses │ reports │ reads of a page │
//! ```
//!
//! Prices are unique within a run, so the price on a page identifies its write. All items are
//! equally popular.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload, reject_settings, unique_value};
use crate::{
    engine::events::{custom::CustomType as _, request_kinds::RequestKind},
    protocols::workload::prelude::*,
    vocabulary::patterns::{Browse, Purchase, WriteOff},
};

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "Shoppers",
    summary: "clients read the pages of a shop, buy items, and change prices",
    build: |text, named| {
        let settings: Shoppers = named.settings(text)?;
        let shares = settings.shares().map(|(share, _)| u128::from(share.as_word()));
        // Each share is rounded by at most one.
        if shares.iter().sum::<u128>() > (1 << 64) + shares.len() as u128 {
            return reject_settings(named, "the shares add up to more than 100%");
        }
        paced_workload(&settings, settings.clone(), named)
    },
};

paced! {
    /// Settings of the `Shoppers` workload.
    Shoppers(operations_max: OPERATIONS_BOUNDS) {
        /// How many items clients choose from.
        items: u32 = 8 => Bounds::from(1),
        /// The share of purchases, of one to three units.
        purchases: Probability = Probability::from_ratio(1, 4),
        /// The share of price changes.
        prices: Probability = Probability::from_ratio(1, 5),
        /// The share of write-offs of damaged stock, of one to three units.
        write_offs: Probability = Probability::NEVER,
        /// The share of page requests in which the client selects the fields.
        browses: Probability = Probability::NEVER,
        /// The share of heavy sales reports.
        reports: Probability = Probability::NEVER,
    }
}

impl Shoppers {
    fn shares(&self) -> [(Probability, RequestKind); 5] {
        [
            (self.purchases, RequestKind::Word(Purchase::INFO)),
            (self.prices, RequestKind::Write),
            (self.write_offs, RequestKind::Word(WriteOff::INFO)),
            (self.browses, RequestKind::Word(Browse::INFO)),
            (self.reports, RequestKind::Audit),
        ]
    }
}

impl OperationGenerator for Shoppers {
    fn kinds(&self) -> Vec<RequestKind> {
        let enabled = self.shares().into_iter().filter(|(share, _)| *share != Probability::NEVER);
        enabled.map(|(_, kind)| kind).chain([RequestKind::Read]).collect()
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let key = draw.below("item", self.items.into()) as u32;
        let mut rest = draw.draw_u64("kind");
        let drawn = self.shares().into_iter().find_map(|(share, kind)| {
            let hit = share.happens(rest);
            rest = rest.saturating_sub(share.as_word());
            hit.then_some(kind)
        });
        match drawn {
            Some(RequestKind::Write) => Operation::Write { key, value: unique_value(draw) as i64 },
            Some(RequestKind::Audit) => Operation::Audit,
            Some(RequestKind::Word(info)) => {
                let max = if info.kind == Browse::INFO.kind { 0b111 } else { 3 };
                Operation::Own { kind: info.kind, key, value: 1 + draw.below("value", max) as i64 }
            }
            _ => Operation::Read { key },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::workload::pacing::tests::{operations, workload};

    #[test]
    fn operations_match_their_shares_which_sum_to_at_most_one() {
        let invoked = operations(&ENTRY, r#"Shoppers(reports: "10%")"#, 0, 10_000);
        let count = |is: fn(&&Operation) -> bool| invoked.iter().filter(is).count();
        // Four standard deviations are below 200.
        assert!(count(|one| matches!(one, Operation::Own { .. })).abs_diff(2_500) < 200);
        assert!(count(|one| matches!(one, Operation::Audit)).abs_diff(1_000) < 200);
        assert!(count(|one| matches!(one, Operation::Read { .. })).abs_diff(4_500) < 200);
        assert!(workload(&ENTRY, r#"Shoppers(reports: "55%")"#).is_ok());
        assert!(workload(&ENTRY, r#"Shoppers(reports: "56%")"#).is_err());
    }
}
