//! Charges: clients request charges under their own idempotency keys, and sometimes submit one
//! twice.
//!
//! ```text
//!   Charges(clients: 2, rate: "20/s", again: "20%", within: "50ms", other_amount: "5%")
//!
//!   key = client · 1,000,000 + the index of the first operation with this key + 1
//!   charge(k, 7) ──within──▶ charge(k, 7)     again: a double click, maybe at another frontend
//!                └─within──▶ charge(k, 8)     other_amount: a different payload, same key
//! ```
//!
//! A repeat is a separate operation that the client does not recognise as a duplicate. Retrying a
//! single operation is up to the protocol. Keys are not drawn from a small set, because most
//! repeats would then arrive long after the original.
//!
//! Limits: a million operations per client. A repeat may follow a repeat.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload, reject_settings, unique_value};
use crate::{engine::events::request_kinds::RequestKind, protocols::workload::prelude::*};
use std::sync::Arc;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "Charges",
    summary: "clients send charges with idempotency keys, and repeat some",
    build,
};

paced! {
    /// Settings of the `Charges` workload.
    Charges(operations_max: OPERATIONS_BOUNDS) {
        /// The probability that an operation reuses the previous operation's key.
        again: Probability = Probability::NEVER,
        /// The maximum delay before a repeat.
        within: Duration = Duration::from_millis(50),
        /// The probability that a repeat has a different amount.
        other_amount: Probability = Probability::NEVER,
        /// The largest amount; the smallest is 1.
        amount_max: u32 = 100 => Bounds::from(1),
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Charges = named.settings(text)?;
    if settings.again == Probability::ALWAYS {
        return reject_settings(
            named,
            "`again` must be below 100%, or all operations would share one key",
        );
    }
    paced_workload(&settings, settings.clone(), named)
}

impl OperationGenerator for Charges {
    fn kinds(&self) -> Vec<RequestKind> {
        vec![RequestKind::Charge]
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let mut first = draw.of(draw.nth());
        while self.is_repeat(&mut first) {
            first = draw.of(first.nth() - 1);
        }
        let amount = 1 + first.below("amount", u64::from(self.amount_max));
        let is_other =
            first.nth() != draw.nth() && self.other_amount.happens(draw.draw_u64("other"));
        let amount = (amount + u64::from(is_other)) as i64;
        Operation::Charge { key: unique_value(&first) as u32, amount }
    }

    /// Returns a delay of at most `within` if the next operation is a repeat.
    fn delay_override(&self, draw: &mut OperationRng<'_>) -> Option<Duration> {
        let longest = self.within.as_nanos().saturating_add(1);
        self.is_repeat(&mut draw.of(draw.nth() + 1))
            .then(|| Duration::from_nanos(draw.below("within", longest)))
    }

    fn repeats_within(&self) -> Option<Duration> {
        (self.again != Probability::NEVER).then_some(self.within)
    }
}

impl Charges {
    fn is_repeat(&self, draw: &mut OperationRng<'_>) -> bool {
        draw.nth() > 0 && self.again.happens(draw.draw_u64("repeats"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        engine::clients::NextTiming,
        protocols::workload::pacing::tests::{operations, requests, workload},
    };
    use std::collections::BTreeMap;

    /// Returns the key and amount of a `Charge` operation; panics on any other operation.
    fn charge(operation: Operation) -> (u32, i64) {
        match operation {
            Operation::Charge { key, amount } => (key, amount),
            other => unreachable!("{other:?}"),
        }
    }

    /// Generates `count` charges for each of two clients from the workload config in `text`, and
    /// returns their keys and amounts.
    fn charges(text: &str, count: u64) -> Vec<(u32, i64)> {
        let of = |client| operations(&ENTRY, text, client, count);
        (0..2).flat_map(of).map(charge).collect()
    }

    #[test]
    fn without_repeats_every_charge_has_a_unique_key() {
        let mut keys: Vec<u32> = charges("Charges(clients: 2)", 500).iter().map(|c| c.0).collect();
        keys.sort_unstable();
        keys.dedup();
        assert_eq!(keys.len(), 1_000);
    }

    #[test]
    fn repeats_and_changed_amounts_match_their_probabilities() {
        let all = charges(r#"Charges(clients: 2, again: "20%", other_amount: "25%")"#, 5_000);
        let mut by_key: BTreeMap<u32, Vec<i64>> = BTreeMap::new();
        for (key, amount) in all {
            by_key.entry(key).or_default().push(amount);
        }
        let repeats: usize = by_key.values().map(|amounts| amounts.len() - 1).sum();
        // Five standard deviations, for 10,000 draws at p = 0.2 and for 2,000 at p = 0.25.
        assert!(repeats.abs_diff(2_000) < 200, "{repeats}");
        let other = |amounts: &Vec<i64>| amounts[1..].iter().filter(|a| **a != amounts[0]).count();
        let others: usize = by_key.values().map(other).sum();
        assert!(
            others.abs_diff(repeats / 4) < 100,
            "about a quarter of {repeats} repeated keys must change the amount, got {others}"
        );
    }

    #[test]
    fn a_repeat_is_sent_within_the_configured_time() {
        let text = r#"Charges(rate: "1/s", again: "50%", within: "5ms")"#;
        for pair in requests(&ENTRY, text, 0, 101).windows(2) {
            let NextTiming::After(pause) = pair[0].again else {
                unreachable!("expected an open-loop workload")
            };
            let [one, next] = [0, 1].map(|at| charge(pair[at].operation).0);
            assert!(one != next || pause <= Duration::from_millis(5));
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for text in [
            "Charges(clients: 0)",
            "Charges(amount_max: 0)",
            "Charges(operations_max: 1000001)",
            r#"Charges(again: "100%")"#,
            r#"Charges(rate: "5/s", think: "1ms")"#,
        ] {
            assert!(workload(&ENTRY, text).is_err(), "{text}");
        }
    }
}
