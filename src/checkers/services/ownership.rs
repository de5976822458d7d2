//! Checks inventory invariants, both within the owning service and across services.
//!
//! ```text
//!   never_negative   took(o, item, q, left, of)  ⇒  left ≥ 0
//!   balanced         took(o, item, q, left, of)  ⇒  left = of − Σ q over the distinct operations so far
//!   references       ordered(o, item, q)         ⇒  took(o, item, q, …) before
//! ```
//!
//! Each commit is checked, because by the end of the run a customer has already received the
//! result.
//!
//! Limits: stock is never refilled. An order that stays pending is left to `Progress`.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure},
            verdicts::{PropertyTally, pluralize},
        },
    },
    vocabulary::patterns::{Ordered, Took},
};

const NEVER_NEGATIVE: &str = "ownership.never_negative";
const BALANCED: &str = "ownership.balanced";
const REFERENCES: &str = "ownership.references";
const SOURCE: &str = "the check and foreign key constraints of SQL, applied across databases";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Ownership",
    properties: &[
        PropertyInfo {
            name: NEVER_NEGATIVE,
            demands: "no transaction leaves the stock of an item below zero",
            exercised_by: "transactions that reserve stock",
            source: SOURCE,
        },
        PropertyInfo {
            name: BALANCED,
            demands: "the stock of an item equals its initial stock minus the quantities reserved, \
                      counting each operation once",
            exercised_by: "transactions that reserve stock",
            source: SOURCE,
        },
        PropertyInfo {
            name: REFERENCES,
            demands: "every confirmed order has a reservation of the same item and quantity",
            exercised_by: "confirmed orders",
            source: SOURCE,
        },
    ],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(InventoryChecker::default()))
    },
};

#[derive(Clone, Default)]
struct InventoryChecker {
    decoder: FactDecoder,
    /// The quantity of an item that each operation first reserved.
    taken: Table<(OpId, u32), u32>,
    /// The total reserved quantity of each item.
    sums: Table<u32, i64>,
    tally: PropertyTally,
}

impl Checker for InventoryChecker {
    fn reset(&mut self) {
        *self = Self::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some(decoded) = self.decoder.feed(signal) else { return };
        if let Some(Took { op, item, quantity, left, of }) = decoded.said.decode() {
            let sum = self.sums.entry_or_default(item);
            self.taken.or_insert_with((op, item), || {
                *sum += i64::from(quantity);
                quantity
            });
            self.tally.check(NEVER_NEGATIVE, left >= 0, &decoded.signal, &|| {
                let units = pluralize(quantity.into(), "unit", "units");
                format!("order {op} reserved {units} of item {item}, leaving a stock of {left}")
            });
            if !decoded.replayed {
                self.tally.check(BALANCED, left == i64::from(of) - *sum, &decoded.signal, &|| {
                    format!(
                        "order {op} left a stock of {left} for item {item}, but the initial stock \
                         was {of} and orders reserved {sum}"
                    )
                });
            }
        } else if let Some(Ordered { op, item, quantity }) = decoded.said.decode() {
            let taken = self.taken.get(&(op, item)).copied().unwrap_or(0);
            self.tally.check(REFERENCES, taken == quantity, &decoded.signal, &|| {
                let units = pluralize(quantity.into(), "unit", "units");
                format!(
                    "order {op} was confirmed for {units} of item {item}, but had reserved {taken}"
                )
            });
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.tally.results(ENTRY.properties, "transaction", "transactions")
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_custom_fact(witness, signals, |cited, prefix| {
            let takes: Vec<Took> =
                FactDecoder::all(prefix).filter_map(|decoded| decoded.said.decode()).collect();
            let first = |op, item| takes.iter().position(|took| (took.op, took.item) == (op, item));
            match (property, cited.said.decode(), cited.said.decode()) {
                (NEVER_NEGATIVE, Some(Took { left, .. }), _) => ensure(left < 0, "enough was left"),
                (BALANCED, Some(Took { item, left, of, .. }), _) if !cited.replayed => {
                    let distinct =
                        (0..takes.len()).filter(|nth| first(takes[*nth].op, item) == Some(*nth));
                    let sum: i64 = distinct.map(|nth| i64::from(takes[nth].quantity)).sum();
                    ensure(left + sum != i64::from(of), "the stock is balanced")
                }
                (REFERENCES, _, Some(Ordered { op, item, quantity })) => {
                    let reserved = first(op, item).map_or(0, |nth| takes[nth].quantity);
                    ensure(reserved != quantity, "the order has its reservation")
                }
                _ => Err(format!("the cited event cannot violate {property}")),
            }
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[NEVER_NEGATIVE, BALANCED, REFERENCES]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words(
            [NEVER_NEGATIVE, BALANCED, REFERENCES].map(|of| self.tally.is_violated(of).into()),
        );
        fold.word(self.taken.len() as u64);
        for (&(op, item), &quantity) in &self.taken {
            fold.words([op.0, item, quantity].map(u64::from));
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.explorable().iter().copied().filter(|of| self.tally.is_violated(of)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::support::litmus::*,
        engine::events::{
            custom::{CustomType as _, ValueRole},
            signal::SignalKind,
        },
    };

    /// Returns the events of `op` taking `quantity` of item 7 from a stock of initially 3 units,
    /// which leaves `left`.
    fn took(op: u32, quantity: u32, left: i64) -> Vec<SignalKind> {
        let encoded = Took { op: OpId(op), item: 7, quantity, left, of: 3 }.say();
        encoded.facts(ValueRole::States).map(|encoded| fact(P1, encoded)).collect()
    }

    /// Returns the events that confirm the order of `op` for `quantity` of item 7.
    fn ordered(op: u32, quantity: u32) -> Vec<SignalKind> {
        let encoded = Ordered { op: OpId(op), item: 7, quantity }.say();
        encoded.facts(ValueRole::States).map(|encoded| fact(P2, encoded)).collect()
    }

    #[test]
    fn stock_may_reach_zero_but_not_go_negative() {
        legal(NEVER_NEGATIVE, &took(1, 3, 0));
        assert_eq!(
            illegal(NEVER_NEGATIVE, &took(1, 4, -1)),
            "order o1 reserved 4 units of item 7, leaving a stock of -1"
        );
    }

    #[test]
    fn each_operation_reserves_its_quantity_once() {
        legal(BALANCED, &[took(1, 1, 2), took(2, 1, 1)].concat());
        illegal(BALANCED, &[took(1, 1, 2), took(2, 1, 2)].concat());
        let twice = illegal(BALANCED, &[took(1, 1, 2), took(1, 1, 1)].concat());
        assert_eq!(
            twice,
            "order o1 left a stock of 1 for item 7, but the initial stock was 3 and orders \
             reserved 1"
        );
    }

    #[test]
    fn an_order_has_a_reservation_of_its_quantity() {
        legal(REFERENCES, &[took(1, 2, 1), ordered(1, 2)].concat());
        illegal(REFERENCES, &[took(1, 1, 2), ordered(1, 2)].concat());
        illegal(REFERENCES, &[took(2, 2, 1), ordered(1, 2)].concat());
        untested(REFERENCES, &took(1, 2, 1));
    }
}
