//! Checks strong convergence: replicas that have applied the same set of updates have equal state.
//!
//! ```text
//!   m1   change a ── change b          holds 7      applied {a, b}  ┐ the same changes give
//!   m2   change b ───────── change a   holds 7      applied {a, b}  ┘ the same values, at any time
//!
//!   violated  ⇔  ∃ key, m ≠ n, instant:
//!                  changes(m, key) = changes(n, key)  ∧  held(m, key) ≠ held(n, key)
//! ```
//!
//! Source: Shapiro, Preguiça, Baquero and Zawirski 2011, definition 2.3. Eventual agreement is
//! weaker: replicas that let the last message win may agree by chance, or only after a third
//! master's update. Strong convergence is a safety property, so it can be explored exhaustively.
//!
//! The protocol reports each register's set of applied changes as a single number.
//!
//! Limits: a crashed node is not compared until it has replayed its log.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure},
            verdicts::{check_result, pluralize},
            wording::{format_siblings, witness},
        },
        trackers::{registers::RegisterTracker, transactions::ByNode},
    },
    engine::events::{custom::ValueRole, facts::ComesOf},
};
use std::sync::Arc;

const STRONG_CONVERGENCE: &str = "strong_convergence";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "StrongConvergence",
    properties: &[PropertyInfo {
        name: STRONG_CONVERGENCE,
        demands: "replicas that have applied the same set of updates to a register store the same \
                  value",
        exercised_by: "pairs of replicas that have applied the same updates to a register",
        source: "Shapiro, Preguica, Baquero and Zawirski 2011, Conflict-free Replicated Data Types",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(StrongConvergence {
            catalog: Arc::clone(catalog),
            registers: RegisterTracker::default(),
            applied: ByNode::default(),
            compared: 0,
            violation: None,
        }))
    },
};

#[derive(Clone)]
struct StrongConvergence {
    catalog: Arc<Catalog>,
    registers: RegisterTracker,
    applied: ByNode<AppliedChanges>,
    compared: u64,
    violation: Option<Witness>,
}

/// Identifies the set of updates that one node has applied to each register.
#[derive(Clone, Default)]
struct AppliedChanges {
    /// The register that the node reported last.
    last_key: Option<u32>,
    changes: Table<u32, (u64, Signal)>,
}

/// Returns the node and change set that a checker event reports, if any.
fn reported_changes(signal: &Signal) -> Option<(NodeId, u64)> {
    let decoded = FactDecoder::default().feed(signal)?;
    let ComesOf { changes } = decoded.said.decode()?;
    (decoded.role == ValueRole::States).then_some((decoded.node, changes))
}

impl Checker for StrongConvergence {
    fn reset(&mut self) {
        self.registers.reset();
        self.applied.iter_mut().for_each(|applied| *applied = AppliedChanges::default());
        (self.compared, self.violation) = (0, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        if let Some((node, key)) = self.registers.on_signal(signal) {
            let applied = self.applied.of(node);
            applied.last_key = Some(key);
            applied.changes.remove(&key);
        }
        match signal.what {
            SignalKind::Crashed(node) | SignalKind::Booted(node) => {
                *self.applied.of(node) = AppliedChanges::default();
            }
            SignalKind::Stated(_, Fact::Own { .. }) | SignalKind::Replayed(_, Fact::Own { .. }) => {
                if let Some((node, changes)) = reported_changes(signal)
                    && let Some(key) = self.applied.of(node).last_key
                {
                    self.applied.of(node).changes.insert(key, (changes, *signal));
                    self.compare(node, key, changes, signal);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let note = pluralize(self.compared, "comparison", "comparisons")
            + " of replicas with the same updates";
        vec![check_result(STRONG_CONVERGENCE, self.violation.clone(), self.compared, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == STRONG_CONVERGENCE, "this check does not judge that")?;
        evidence::verify_any_match(witness, signals, |cited| {
            let [(one, _), (other, _)] = cited else {
                return Err("two replicas are needed".to_owned());
            };
            verify_divergence(signals, *one.min(other), *one.max(other))
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[STRONG_CONVERGENCE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        self.registers.fold(fold);
        fold.word(self.violation.is_some().into());
        for (node, applied) in self.applied.iter() {
            let last_key = applied.last_key.map_or(0, |key| u64::from(key) + 1);
            fold.words([u64::from(node.0), last_key, applied.changes.len() as u64]);
            applied.changes.iter().for_each(|(key, (changes, _))| {
                fold.words([u64::from(*key), *changes]);
            });
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violation.iter().map(|_| STRONG_CONVERGENCE).collect()
    }
}

// Checking.

impl StrongConvergence {
    /// Compares a register with those of other nodes that have applied the same changes.
    fn compare(&mut self, node: NodeId, key: u32, changes: u64, signal: &Signal) {
        let values = |node| {
            let stored = self.registers.of(node, key).iter();
            let mut values: List<i64> = stored.map(|(value, _)| *value).collect();
            values.sort_unstable();
            values
        };
        for (other, applied) in self.applied.iter().filter(|(other, _)| *other != node) {
            let Some((_, report)) = applied.changes.get(&key).filter(|(its, _)| *its == changes)
            else {
                continue;
            };
            self.compared += 1;
            if self.violation.is_none() && values(node) != values(other) {
                let [one, another] = [other, node].map(|node| {
                    format!("{} held {}", self.catalog.node(node), format_siblings(&values(node)))
                });
                let message = format!(
                    "two replicas had applied the same updates to key {key} at {}, but {one} \
                     and {another}",
                    signal.at
                );
                self.violation = Some(witness(message, &[*report, *signal]));
            }
        }
    }
}

// Witness recheck.

/// Returns the last register that the node reported before index `before`, with its values.
fn last_register(signals: &[Signal], node: NodeId, before: usize) -> Option<(u32, Vec<i64>)> {
    let signals = &signals[..before];
    let since =
        signals.iter().rposition(|signal| signal.what == SignalKind::Crashed(node)).unwrap_or(0);
    let last =
        evidence::facts_since_restart(signals, node).filter(|(position, _)| *position >= since);
    let last = last.filter_map(|(_, fact)| match fact {
        Fact::Holds { key, .. } | Fact::Lacks { key } => Some(key),
        _ => None,
    });
    let key = last.last()?;
    let mut values: Vec<i64> =
        evidence::final_values(signals, node, key).into_iter().map(|(_, value)| value).collect();
    values.sort_unstable();
    Some((key, values))
}

/// Verifies that two nodes had the same changes but different values at the later of two `Signal`s.
fn verify_divergence(signals: &[Signal], one: usize, other: usize) -> Result<(), String> {
    let state_at = |position: usize| {
        let (node, changes) = reported_changes(&signals[position])?;
        Some((node, changes, last_register(signals, node, position)?))
    };
    let (Some((first, changes, (key, stored))), Some((second, same, (its, values)))) =
        (state_at(one), state_at(other))
    else {
        return Err("no changes are cited".to_owned());
    };
    ensure(first != second && changes == same && key == its, "they cannot be compared")?;
    for (position, signal) in signals.iter().enumerate().take(other).skip(one + 1) {
        let has_changed = match signal.what {
            SignalKind::Crashed(node) | SignalKind::Booted(node) => node == first,
            SignalKind::Stated(node, Fact::Holds { key: of, .. } | Fact::Lacks { key: of })
            | SignalKind::Replayed(node, Fact::Holds { key: of, .. } | Fact::Lacks { key: of }) => {
                node == first && of == key
            }
            _ => reported_changes(signal).is_some_and(|(node, _)| {
                node == first
                    && last_register(signals, node, position).is_some_and(|(of, _)| of == key)
            }),
        };
        ensure(!has_changed, "the first has changed since")?;
    }
    ensure(stored != values, "they hold the same")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::events::custom::CustomType as _};

    fn stores_value(node: u16, value: i64) -> SignalKind {
        fact(node, Fact::Holds { key: 5, value, beside: 0 })
    }

    /// Returns an event in which `node` reports the set of updates that it has applied, identified
    /// by `changes`.
    fn applied_set(node: u16, changes: u64) -> SignalKind {
        let report = ComesOf { changes }.say();
        fact(
            node,
            report
                .facts(ValueRole::States)
                .next()
                .expect("the value must encode to at least one event"),
        )
    }

    #[test]
    fn same_changes_give_the_same_state() {
        let trace = |value| {
            [stores_value(P1, 7), applied_set(P1, 3), stores_value(P2, value), applied_set(P2, 3)]
        };
        legal(STRONG_CONVERGENCE, &trace(7));
        let message = illegal(STRONG_CONVERGENCE, &trace(8));
        let expected = "two replicas had applied the same updates to key 5 at 3ms, but p1 \
                        held 7 and p2 held 8";
        assert_eq!(message, expected);
    }

    #[test]
    fn different_changes_are_not_compared() {
        untested(
            STRONG_CONVERGENCE,
            &[stores_value(P1, 7), applied_set(P1, 3), stores_value(P2, 8), applied_set(P2, 4)],
        );
        let later = [
            stores_value(P1, 7),
            applied_set(P1, 3),
            stores_value(P1, 8),
            applied_set(P1, 4),
            stores_value(P2, 9),
            applied_set(P2, 3),
        ];
        untested(STRONG_CONVERGENCE, &later);
        let elsewhere = fact(P2, Fact::Holds { key: 6, value: 8, beside: 0 });
        untested(
            STRONG_CONVERGENCE,
            &[stores_value(P1, 7), applied_set(P1, 3), elsewhere, applied_set(P2, 3)],
        );
    }

    #[test]
    fn deleted_register_is_empty() {
        let trace = |last| {
            [
                stores_value(P1, 7),
                fact(P1, Fact::Lacks { key: 5 }),
                applied_set(P1, 3),
                last,
                applied_set(P2, 3),
            ]
        };
        legal(STRONG_CONVERGENCE, &trace(fact(P2, Fact::Lacks { key: 5 })));
        illegal(STRONG_CONVERGENCE, &trace(stores_value(P2, 7)));
    }

    #[test]
    fn a_node_that_crashed_is_compared_once_it_has_read_its_log() {
        let trace = |then: &[SignalKind]| {
            let before = [
                stores_value(P1, 7),
                applied_set(P1, 3),
                crash(P1),
                stores_value(P2, 8),
                applied_set(P2, 3),
            ];
            [&before[..], then].concat()
        };
        untested(STRONG_CONVERGENCE, &trace(&[]));
        illegal(
            STRONG_CONVERGENCE,
            &trace(&[boot(P1), as_replay(stores_value(P1, 7)), as_replay(applied_set(P1, 3))]),
        );
    }
}
