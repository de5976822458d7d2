//! One primary: no two nodes lead the same term.
//!
//! ```text
//!   n1   leads 1 ─╳                    leads 1 (restarted, stale term)   ✓
//!   n2              leads 2
//!   n3                 leads 2   ✗     leads 3   ✓
//! ```
//!
//! Source: Ongaro & Ousterhout 2014, figure 3, election safety. Primaries of different terms may
//! coexist; `failover.rs` checks the writes accepted by the older one.
//!
//! The check does not ask which node is serving, because that is unobservable between responses.
//!
//! Limits: a node counts as primary only once its leadership is durable.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::custom::DecodedValue,
    vocabulary::patterns::Leads,
};
use std::sync::Arc;

const ONE_PRIMARY: &str = "one_primary";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "OnePrimary",
    properties: &[PropertyInfo {
        name: ONE_PRIMARY,
        demands: "in each term at most one node is the primary; primaries of different terms may \
                  accept writes at the same time",
        exercised_by: "terms in which a node becomes the primary",
        source: "Ongaro & Ousterhout 2014, In Search of an Understandable Consensus Algorithm",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        let catalog = Arc::clone(catalog);
        Ok(Box::new(OnePrimary {
            catalog,
            decoder: FactDecoder::default(),
            leaders: Table::new(),
            violation: None,
        }))
    },
};

#[derive(Clone)]
struct OnePrimary {
    catalog: Arc<Catalog>,
    decoder: FactDecoder,
    /// The first leader of each term, with the checker event that announced it.
    leaders: Table<u32, (NodeId, Signal)>,
    violation: Option<Witness>,
}

fn term(decoded: &DecodedValue) -> Option<u32> {
    decoded.said.decode().map(|Leads { term }| term)
}

impl Checker for OnePrimary {
    fn reset(&mut self) {
        self.leaders.clear();
        (self.decoder, self.violation) = (FactDecoder::default(), None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some(decoded) = self.decoder.feed(signal) else { return };
        let Some(term) = term(&decoded) else { return };
        let (first, announcement) =
            *self.leaders.or_insert_with(term, || (decoded.node, decoded.signal));
        if first != decoded.node && self.violation.is_none() {
            let message = format!(
                "term {term} has two primaries: {} since {} and {} since {}",
                self.catalog.node(first),
                announcement.at,
                self.catalog.node(decoded.node),
                decoded.signal.at
            );
            self.violation = Some(witness(message, &[announcement, decoded.signal]));
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let terms = self.leaders.len() as u64;
        let mut note = pluralize(terms, "term", "terms") + " with a new primary";
        if terms > 0 {
            note += "; those of different terms may overlap";
        }
        vec![check_result(ONE_PRIMARY, self.violation.clone(), terms, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != ONE_PRIMARY {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let decode = |index: usize| FactDecoder::all(&signals[index..=index]).next();
        let announcements: Option<Vec<DecodedValue>> =
            cited.iter().map(|(index, _)| decode(*index)).collect();
        match announcements.as_deref() {
            Some([one, other]) => {
                ensure(term(one).is_some() && term(one) == term(other), "the terms differ")?;
                ensure(one.node != other.node, "one node may say it twice")
            }
            _ => Err("two nodes that lead are needed".to_owned()),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ONE_PRIMARY]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words([u64::from(self.violation.is_some()), self.leaders.len() as u64]);
        for (term, (node, _)) in &self.leaders {
            fold.words([u64::from(*term), u64::from(node.0)]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violation.iter().map(|_| ONE_PRIMARY).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    #[test]
    fn a_term_has_one_primary_and_a_node_may_lead_several() {
        legal(ONE_PRIMARY, &[leads(P1, 2), leads(P2, 3), leads(P1, 4)]);
        legal(ONE_PRIMARY, &[leads(P1, 2), crash(P1), boot(P1), as_replay(leads(P1, 2))]);
        let message = illegal(ONE_PRIMARY, &[leads(P1, 2), leads(P2, 2)]);
        assert_eq!(message, "term 2 has two primaries: p1 since 0s and p2 since 1ms");
        untested(ONE_PRIMARY, &[crash(P1), boot(P1)]);
    }
}
