//! Rechecks a witness that the sum of all values changed: the totals differ, and the cited writes
//! are the cause.
//!
//! ```text
//!   all signals ──applied writes of each node──▶ initial and final totals, which must differ
//!   cited writes ──▶ all applied writes of an unbalanced transaction, a lost update, or a
//!                    write and the final crash of its node
//! ```
//!
//! The checker moves writes between lists, while the recheck searches for the decision after each
//! write. They share no logic, so that one bug cannot affect both.
//!
//! Limits: quadratic in the number of facts per node; it runs only when there is a witness.

use crate::{
    base::{ids::TxnId, order::Order as _},
    checkers::{
        prelude::*,
        support::evidence::{self, IndexedSignal, ensure},
    },
    engine::events::facts::Decision,
};

/// Returns the initial and final totals.
pub(super) fn totals(signals: &[Signal]) -> (i128, i128) {
    let mut first = Table::new();
    let mut last = Table::new();
    for signal in signals {
        if let SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact) = signal.what
            && let Fact::Stages { key, before, .. } = fact
        {
            first.or_insert_with(key, || before);
            last.or_insert_with(key, || before);
        }
    }
    for node in evidence::nodes(signals) {
        for (_, fact) in applied_writes(signals, node) {
            if let Fact::Stages { key, after, .. } = fact {
                last.insert(key, after);
            }
        }
    }
    for node in evidence::nodes(signals).into_iter().filter(|it| evidence::is_gone(signals, *it)) {
        for (.., fact) in evidence::emitted_facts(signals).filter(|(_, at, _)| *at == node) {
            if let Fact::Stages { key, .. } = fact {
                last.remove(&key);
            }
        }
    }
    let sum = |values: &Table<u32, i64>| values.values().map(|&value| i128::from(value)).sum();
    (sum(&first), sum(&last))
}

/// Verifies that the cited writes explain a difference in the totals.
pub(super) fn verify_cause(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    if let [(_, write), (_, Signal { what: SignalKind::Crashed(node), .. })] = cited {
        let is_write =
            matches!(write.what, SignalKind::Stated(at, Fact::Stages { .. }) if at == *node);
        ensure(is_write, "the crashed node did not stage the cited write")?;
        return ensure(evidence::is_gone(signals, *node), "the node is not down for good");
    }
    let mut writes = Vec::new();
    for (_, signal) in cited {
        let (SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact)) = signal.what
        else {
            return Err("a cited event is not a stage".to_owned());
        };
        let Fact::Stages { txn, before, after, .. } = fact else {
            return Err("a cited event is not a stage".to_owned());
        };
        writes.push((node, fact, txn, i128::from(after) - i128::from(before)));
    }
    let txn = writes[0].2;
    let net_change: i128 = writes.iter().map(|&(.., change)| change).sum();
    let applied =
        evidence::nodes(signals).into_iter().flat_map(|node| applied_writes(signals, node));
    let of_txn =
        applied.filter(|(_, fact)| as_staged_write(fact).is_some_and(|(of, ..)| of == txn));
    let is_all = writes.iter().all(|write| write.2 == txn) && of_txn.count() == writes.len();
    match writes[..] {
        _ if is_all && net_change != 0 => Ok(()),
        // The writes are cited in staging order but may have been applied in either order.
        [(node, one, ..), (_, other, ..)] => verify_lost_update(node, one, other, signals)
            .or_else(|_| verify_lost_update(node, other, one, signals)),
        _ => Err("neither one uneven transaction nor a lost update".to_owned()),
    }
}

/// Returns a node's applied writes, sorted by the `Signal` index at which they were applied.
fn applied_writes(signals: &[Signal], node: NodeId) -> Vec<(usize, Fact)> {
    let mut applied_writes = Vec::new();
    for (position, write) in evidence::facts_since_restart(signals, node) {
        let Fact::Stages { txn, .. } = write else { continue };
        let mut later =
            evidence::facts_since_restart(signals, node).skip_while(|&(at, _)| at < position);
        let decided = later.find_map(|(at, fact)| match fact {
            Fact::Decided(of, decision) if of == txn => Some((at, decision)),
            _ => None,
        });
        let committed = || evidence::was_emitted(signals, Fact::Decided(txn, Decision::Commit));
        match decided {
            Some((at, Decision::Commit)) => applied_writes.push((at, write)),
            None if committed() => applied_writes.push((signals.len(), write)),
            _ => {}
        }
    }
    applied_writes.order_by_key(|&(at, _)| at);
    applied_writes
}

/// Verifies that `lost` replaced a value other than its `before`. That value comes from
/// `previous`: the last write applied to the key or, failing that, the first one staged.
fn verify_lost_update(
    node: NodeId,
    previous: Fact,
    lost: Fact,
    signals: &[Signal],
) -> Result<(), String> {
    let Some((_, key, before, _)) = as_staged_write(&lost) else {
        return Err("no stage".to_owned());
    };
    let of_key = |fact: &Fact| as_staged_write(fact).is_some_and(|(_, of, ..)| of == key);
    let applied = applied_writes(signals, node).into_iter().map(|(_, fact)| fact).filter(of_key);
    let applied: Vec<Fact> = applied.collect();
    let first = evidence::emitted_facts(signals).map(|(_, _, fact)| fact).find(of_key);
    let replaced_value = |predecessor: Option<Fact>| match predecessor {
        Some(fact) => as_staged_write(&fact).filter(|_| fact == previous).map(|(.., after)| after),
        None => first
            .filter(|first| *first == previous)
            .and_then(|fact| Some(as_staged_write(&fact)?.2)),
    };
    let indices = (0..applied.len()).filter(|&index| applied[index] == lost);
    let mut values = indices
        .filter_map(|index| replaced_value(index.checked_sub(1).map(|before| applied[before])));
    ensure(values.any(|value| value != before), "the update is not lost")
}

fn as_staged_write(fact: &Fact) -> Option<(TxnId, u32, i64, i64)> {
    match *fact {
        Fact::Stages { txn, key, before, after } => Some((txn, key, before, after)),
        _ => None,
    }
}
