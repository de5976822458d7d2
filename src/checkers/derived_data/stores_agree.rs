//! Checks that the old and new stores contain the same rows when a migration switches reads to the
//! new one.
//!
//! ```text
//!   old   5: 7   6: 3 ──┐ read cutover               ∀ rows k of the table, at the cutover:
//!   new   5: 7   6: 3 ──┘                                        held(old, k) = held(new, k)
//! ```
//!
//! Source: Ambler & Sadalage 2006, Refactoring Databases, on transition periods: both schemas are
//! kept in sync until the old one is unused. Data that was readable before the cutover must be
//! readable after it.
//!
//! The stores cannot be compared at the end, when the old one is gone. Unlike `ReplicasAgree`,
//! which checks eventual convergence, this check applies at the instant of the cutover.
//!
//! Limits: only cutovers that a protocol emits as `Moves` are checked. Rollbacks are not, because
//! an immediate rollback returns to a store that may be ahead.

use crate::{
    checkers::{
        Finding,
        prelude::*,
        support::{
            evidence::{self, ensure},
            verdicts::{check_result, pluralize},
            wording::witness,
        },
        trackers::cutovers::{Cutover, CutoverTracker},
    },
    engine::events::custom::ValueRole,
    vocabulary::patterns::Moves,
};
use std::sync::Arc;

const AGREE: &str = "stores_agree";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "StoresAgree",
    properties: &[PropertyInfo {
        name: AGREE,
        demands: "when reads of a table are switched to another store, both stores hold the same rows",
        exercised_by: "rows that either store holds when reads are switched",
        source: "Ambler & Sadalage 2006, Refactoring Databases",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        let catalog = Arc::clone(catalog);
        let cutovers = CutoverTracker::default();
        Ok(Box::new(CutoverChecker {
            catalog,
            cutovers,
            compared: 0,
            violation: None,
            stores: Vec::new(),
        }))
    },
};

#[derive(Clone)]
struct CutoverChecker {
    catalog: Arc<Catalog>,
    cutovers: CutoverTracker,
    compared: u64,
    violation: Option<Witness>,
    /// The two stores of the violation, of which one may never have stored the row.
    stores: Vec<NodeId>,
}

impl Checker for CutoverChecker {
    fn reset(&mut self) {
        self.cutovers.reset();
        (self.compared, self.violation) = (0, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some(cutover) = self.cutovers.on_signal(signal) else { return };
        self.compared += cutover.compared;
        if let (None, Some(&key)) = (&self.violation, cutover.differing.first()) {
            self.violation = Some(self.difference_witness(&cutover, key));
            self.stores = vec![cutover.from, cutover.to];
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let note = pluralize(self.compared, "row", "rows") + " compared when reads were switched";
        vec![check_result(AGREE, self.violation.clone(), self.compared, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        Finding { nodes: self.stores.clone(), ..Finding::default() }
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != AGREE {
            return evidence::no_such_property(property);
        }
        evidence::verify_any_match(witness, signals, |cited| {
            let switched = cited.iter().find_map(|(index, _)| decode_cutover(signals, *index));
            let Some((index, moves)) = switched else {
                return Err("no switch is cited".to_owned());
            };
            let key = cited.iter().find_map(|(_, signal)| match signal.what {
                SignalKind::Stated(_, Fact::Holds { key, .. })
                | SignalKind::Replayed(_, Fact::Holds { key, .. }) => Some(key),
                _ => None,
            });
            let Some(key) = key else { return Err("no row is cited".to_owned()) };
            ensure(key % moves.of.max(1) == moves.table, "the row is in another table")?;
            let stored = |store: NodeId| {
                let stored = evidence::final_values(&signals[..index], store, key);
                stored.first().map(|(_, value)| *value)
            };
            ensure(stored(moves.from) != stored(moves.to), "both hold the same")
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[AGREE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.word(self.violation.is_some().into());
        self.cutovers.fold(fold);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violation.iter().map(|_| AGREE).collect()
    }
}

impl CutoverChecker {
    fn difference_witness(&self, cutover: &Cutover, key: u32) -> Witness {
        let stores = [cutover.from, cutover.to];
        let descriptions = stores.map(|store| {
            let what = match self.cutovers.held(store, key) {
                Some((value, _)) => value.to_string(),
                None => "no value".to_owned(),
            };
            format!("`{}` held {what}", self.catalog.node(store))
        });
        let message = format!(
            "row {key} differed when reads were switched to the store `{}` at {}: {}",
            self.catalog.node(cutover.to),
            cutover.signal.at,
            descriptions.join(" and ")
        );
        let stored = stores.into_iter().filter_map(|store| self.cutovers.held(store, key));
        let cited: Vec<Signal> =
            stored.map(|(_, signal)| *signal).chain([cutover.signal]).collect();
        witness(message, &cited)
    }
}

/// Decodes the cutover that starts at `index`. Also returns the index of its last checker event.
fn decode_cutover(signals: &[Signal], index: usize) -> Option<(usize, Moves)> {
    let mut decoder = FactDecoder::default();
    let mut decoded = signals.iter().enumerate().skip(index);
    let (end, decoded) = decoded.find_map(|(at, signal)| Some((at, decoder.feed(signal)?)))?;
    let is_complete =
        decoded.signal == signals[index] && decoded.role == ValueRole::States && !decoded.replayed;
    let moves: Moves = decoded.said.decode()?;
    (is_complete && moves.phase == 5).then_some((end, moves))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::events::custom::CustomType as _};

    fn stores_value(store: u16, key: u32, value: i64) -> SignalKind {
        fact(store, Fact::Holds { key, value, beside: 0 })
    }

    /// Returns the events of `table`, one of two, entering `phase` of a migration from p1 to p2.
    fn enters_phase(table: u32, phase: u32) -> Vec<SignalKind> {
        let encoded = Moves { table, of: 2, phase, from: NodeId(P1), to: NodeId(P2) }.say();
        encoded.facts(ValueRole::States).map(|encoded| fact(C, encoded)).collect()
    }

    #[test]
    fn both_stores_have_the_same_rows_at_cutover() {
        let trace = |value| {
            [vec![stores_value(P1, 4, 7), stores_value(P2, 4, value)], enters_phase(0, 5)].concat()
        };
        legal(AGREE, &trace(7));
        let message = illegal(AGREE, &trace(8));
        assert_eq!(
            message,
            "row 4 differed when reads were switched to the store `p2` at 2ms: `p1` held 7 and \
             `p2` held 8"
        );
        untested(AGREE, &[trace(8)[..2].to_vec(), enters_phase(0, 4)].concat());
    }

    #[test]
    fn a_row_that_only_one_store_has_differs_and_a_deleted_one_does_not() {
        let lacks = fact(P1, Fact::Lacks { key: 4 });
        let both = |last| {
            [vec![stores_value(P1, 2, 1), stores_value(P2, 2, 1), stores_value(P1, 4, 7)], last]
                .concat()
        };
        let message = illegal(AGREE, &both(enters_phase(0, 5)));
        assert!(message.ends_with("`p1` held 7 and `p2` held no value"), "{message}");
        legal(AGREE, &both([vec![lacks], enters_phase(0, 5)].concat()));
    }

    #[test]
    fn rows_of_other_tables_are_not_compared() {
        let trace = |table| {
            [
                vec![stores_value(P1, 4, 7), stores_value(P1, 5, 7), stores_value(P2, 5, 7)],
                enters_phase(table, 5),
            ]
        };
        legal(AGREE, &trace(1).concat());
        illegal(AGREE, &trace(0).concat());
    }
}
