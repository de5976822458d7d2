//! Rechecks recovery witnesses against the signals alone.
//!
//! ```text
//!   witness ──resolve citations──▶ rebuild the log ──▶ is the property violated at that point?
//! ```
//!
//! Each query rebuilds the authoritative log from the start, and reads a recovered state from the
//! signals directly after the recovery. No code is shared with the checkers' incremental state.

use super::{ACKNOWLEDGED, IDEMPOTENT, PREFIX, READ, REFUSAL};
use crate::{
    base::order::Order as _,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, IndexedSignal, emitted_facts, ensure, node_of},
            lineage::WriteId,
        },
    },
    vocabulary::patterns::Leads,
};

pub(super) fn recheck(property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
    evidence::verify_any_match(witness, signals, |cited| match property {
        PREFIX => verify_not_a_prefix(cited, signals),
        ACKNOWLEDGED => verify_lost_write(cited, signals, |op| written_by(signals, op)),
        READ => verify_lost_write(cited, signals, |op| read_by(signals, op)),
        IDEMPOTENT => verify_not_idempotent(cited, signals),
        REFUSAL => verify_invalid_refusal(cited, signals),
        _ => evidence::no_such_property(property),
    })
}

/// Returns the authoritative log after these checker events, and its primary. In protocols with
/// terms, only the leader of the newest term takes over, and its own log becomes authoritative.
pub(crate) fn rebuild_log(signals: &[Signal]) -> (Vec<WriteId>, Option<NodeId>) {
    let mut log = Vec::new();
    let mut primary = None;
    let mut newest = None;
    for (at, node, fact) in emitted_facts(signals) {
        match fact {
            Fact::Logged { lsn, key, value }
                if *primary.get_or_insert(node) == node && lsn == log.len() as u64 + 1 =>
            {
                log.push((key, value));
            }
            Fact::Recovered(last_lsn) => {
                let term = announced_term(&signals[..at], node);
                let last_lsn = last_lsn as usize;
                newest = newest.max(term);
                if newest.is_none() {
                    primary = (!log.is_empty()).then_some(node);
                    log.truncate(last_lsn);
                } else if term == newest {
                    let mut own = own_log(&signals[..at], node);
                    own.truncate(last_lsn);
                    let reported_len = own.len();
                    own.extend(log.into_iter().take(last_lsn).skip(reported_len));
                    (log, primary) = (own, Some(node));
                }
            }
            _ => {}
        }
    }
    (log, primary)
}

/// Returns the term that the node announced in the last checker event, if any.
pub(crate) fn announced_term(before: &[Signal], node: NodeId) -> Option<u32> {
    let last = before.len().checked_sub(1)?;
    let decoded = FactDecoder::all(&before[last..]).next()?;
    let is_own = decoded.node == node && !decoded.replayed;
    decoded.said.decode().filter(|_| is_own).map(|Leads { term }| term)
}

/// Rebuilds a node's own log from the changes it logged or replicated.
pub(crate) fn own_log(signals: &[Signal], node: NodeId) -> Vec<WriteId> {
    let mut log = Vec::new();
    for (at, _, fact) in emitted_facts(signals).filter(|(_, by, _)| *by == node) {
        let next = signals.get(at + 1).map(|next| next.what);
        let (lsn, id) = match (fact, next) {
            (Fact::Logged { lsn, key, value }, _) => (lsn, (key, value)),
            (Fact::Applied(lsn), Some(SignalKind::Stated(by, Fact::Holds { key, value, .. })))
                if by == node =>
            {
                (lsn, (key, value))
            }
            (Fact::Recovered(last_lsn), _) => {
                log.truncate(last_lsn as usize);
                continue;
            }
            _ => continue,
        };
        let before = (lsn as usize).saturating_sub(1);
        if before <= log.len() {
            log.truncate(before);
            log.push(id);
        }
    }
    log
}

/// Returns whether the protocol uses leader terms and the recovering node is not the leader of the
/// newest term.
pub(crate) fn is_outdated(signals: &[Signal], position: usize, node: NodeId) -> bool {
    let recoveries = emitted_facts(&signals[..=position])
        .filter(|(_, _, fact)| matches!(fact, Fact::Recovered(_)))
        .map(|(at, node, _)| announced_term(&signals[..at], node));
    let newest = recoveries.max().flatten();
    newest.is_some() && announced_term(&signals[..position], node) != newest
}

/// Returns whether a recovery is a failover, in which the node replaces another primary.
pub(crate) fn takes_over(signals: &[Signal], position: usize, node: NodeId) -> bool {
    let (log, primary) = rebuild_log(&signals[..position]);
    let is_other = primary.is_some_and(|other| other != node);
    !log.is_empty() && is_other && !is_outdated(signals, position, node)
}

/// Returns the cited recoveries in order, as (`Signal` index, node, last LSN).
pub(crate) fn recoveries(cited: &[IndexedSignal]) -> Vec<(usize, NodeId, u64)> {
    let recovered = |&(position, signal): &IndexedSignal| match signal.what {
        SignalKind::Stated(node, Fact::Recovered(last_lsn)) => Some((position, node, last_lsn)),
        _ => None,
    };
    let mut found: Vec<_> = cited.iter().filter_map(recovered).collect();
    found.order();
    found
}

/// Returns the values that a node emitted directly after a recovery, and whether they are complete.
fn recovered_values(signals: &[Signal], position: usize, node: NodeId) -> (Vec<WriteId>, bool) {
    let mut holds = Vec::new();
    for signal in &signals[position + 1..] {
        match signal.what {
            SignalKind::Disturbed | SignalKind::Healed => {}
            SignalKind::Stated(at, Fact::Holds { key, value, .. }) if at == node => {
                holds.push((key, value));
            }
            SignalKind::Crashed(at) => {
                return (holds, at != node || signal.at != signals[position].at);
            }
            _ => break,
        }
    }
    (holds, true)
}

/// Returns the last value of each key.
fn last_of_each(values: &[WriteId]) -> Vec<WriteId> {
    let mut last: Vec<WriteId> = Vec::new();
    for &(key, value) in values {
        last.retain(|(known, _)| *known != key);
        last.push((key, value));
    }
    last.order();
    last
}

fn verify_not_a_prefix(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let recovered = recoveries(cited);
    let [(position, node, last_lsn)] = recovered.as_slice() else {
        let [(position, Signal { what, .. })] = cited else {
            return Err("one change is needed, or one recovery".to_owned());
        };
        return verify_misplaced_entry(*what, &signals[..*position]);
    };
    if cited.len() == 1 {
        let length = rebuild_log(&signals[..*position]).0.len() as u64;
        return ensure(*last_lsn > length, "the log went as far");
    }
    let (values, is_complete) = recovered_values(signals, *position, *node);
    let expected = last_of_each(&rebuild_log(&signals[..=*position]).0);
    let is_relevant = |(at, signal): &IndexedSignal| match signal.what {
        SignalKind::Stated(by, Fact::Holds { .. }) => by == *node && at > position,
        SignalKind::Stated(_, Fact::Logged { .. }) => at < position,
        _ => at == position,
    };
    ensure(cited.iter().all(is_relevant), "something else is cited")?;
    let contradicts = |&(key, value): &WriteId| {
        values.iter().any(|&(other, its)| other == key && its != value)
            || !expected.contains(&(key, value))
    };
    let misses = |(key, value): &WriteId| {
        is_complete && *value != 0 && values.iter().all(|(other, _)| other != key)
    };
    let holds_wrong = cited.iter().any(|(at, signal)| match signal.what {
        SignalKind::Stated(_, Fact::Holds { key, value, .. }) => {
            at - position <= values.len() + count_global_signals(signals, *position, *at)
                && contradicts(&(key, value))
        }
        SignalKind::Stated(_, Fact::Logged { key, value, .. }) => {
            expected.contains(&(key, value)) && misses(&(key, value))
        }
        _ => false,
    });
    ensure(holds_wrong, "the node holds what the log comes to")
}

/// Counts the checker events in `from..to` that concern no node.
fn count_global_signals(signals: &[Signal], from: usize, to: usize) -> usize {
    signals[from..to].iter().filter(|signal| node_of(&signal.what).is_none()).count()
}

fn verify_misplaced_entry(what: SignalKind, before: &[Signal]) -> Result<(), String> {
    let SignalKind::Stated(node, Fact::Logged { lsn, key, value }) = what else {
        return Err("no change is cited".to_owned());
    };
    let (log, primary) = rebuild_log(before);
    ensure(primary.is_none_or(|primary| primary == node), "the node does not serve")?;
    let there = (lsn as usize).checked_sub(1).and_then(|index| log.get(index));
    let fits = lsn == log.len() as u64 + 1 || there == Some(&(key, value));
    ensure(!fits, "the change fits the log")
}

/// Returns the write that `op` requested, if it is a write.
pub(crate) fn written_by(signals: &[Signal], op: OpId) -> Option<WriteId> {
    match operation_of(signals, op)? {
        Operation::Write { key, value } => Some((key, value)),
        _ => None,
    }
}

fn read_by(signals: &[Signal], op: OpId) -> Option<WriteId> {
    let Operation::Read { key } = operation_of(signals, op)? else { return None };
    signals.iter().find_map(|signal| match signal.what {
        SignalKind::Ended(of, OpOutcome::Ok(Some(value))) if of == op && value != 0 => {
            Some((key, value))
        }
        _ => None,
    })
}

fn operation_of(signals: &[Signal], op: OpId) -> Option<Operation> {
    let mut operations = signals.iter().rev().filter_map(|signal| match signal.what {
        SignalKind::Invoked(of, _, operation) if of == op => Some(operation),
        _ => None,
    });
    operations.next()
}

/// Verifies that a node recovering its own log lost a write that a client observed.
fn verify_lost_write(
    cited: &[IndexedSignal],
    signals: &[Signal],
    observed: impl Fn(OpId) -> Option<WriteId>,
) -> Result<(), String> {
    let recovered = recoveries(cited);
    let [(position, node, _)] = recovered.as_slice() else {
        return Err("one recovery is needed".to_owned());
    };
    ensure(!takes_over(signals, *position, *node), "it took over another node's log")?;
    let observed = cited.iter().find_map(|&(at, signal)| match signal.what {
        SignalKind::Ended(op, OpOutcome::Ok(_)) => Some((at, observed(op)?)),
        _ => None,
    });
    let Some((observed_at, id)) = observed else { return Err("nobody heard of it".to_owned()) };
    let was_observed = observed_at < *position && was_written(&signals[..observed_at], id);
    if was_observed && is_unserved(signals, *position, *node, id) {
        let is_other = is_other_entry(signals, *position, observed_at, id);
        ensure(!is_other, "an earlier entry was observed")?;
    } else {
        verify_lost_by_recovery(signals, *position, observed_at, id)?;
    }
    let is_relevant = |(_, signal): &IndexedSignal| match signal.what {
        SignalKind::Stated(_, Fact::Logged { key, value, .. })
        | SignalKind::Invoked(_, _, Operation::Write { key, value }) => (key, value) == id,
        SignalKind::Ended(..) | SignalKind::Stated(_, Fact::Recovered(_)) => true,
        _ => false,
    };
    ensure(cited.iter().all(is_relevant), "something else is cited")
}

/// Returns whether a write is its key's latest in the log but is missing from the node's recovered
/// state.
fn is_unserved(signals: &[Signal], position: usize, node: NodeId, id: WriteId) -> bool {
    let (values, is_complete) = recovered_values(signals, position, node);
    let stored = last_of_each(&values).into_iter().find(|(key, _)| *key == id.0);
    last_of_each(&rebuild_log(&signals[..=position]).0).contains(&id)
        && stored.map_or(is_complete && id.1 != 0, |stored| stored != id)
}

/// Returns whether the write had been invoked or logged.
fn was_written(before: &[Signal], id: WriteId) -> bool {
    before.iter().any(|signal| match signal.what {
        SignalKind::Invoked(_, _, Operation::Write { key, value })
        | SignalKind::Stated(_, Fact::Logged { key, value, .. }) => (key, value) == id,
        _ => false,
    })
}

/// Verifies that this recovery lost the write: it was in the log just before or was never logged,
/// is absent afterwards, and is not restored before a client observes it.
pub(crate) fn verify_lost_by_recovery(
    signals: &[Signal],
    recovered: usize,
    observed: usize,
    id: WriteId,
) -> Result<(), String> {
    let is_in_log = |end: usize| rebuild_log(&signals[..end]).0.contains(&id);
    let until = recovered.max(observed);
    ensure(!is_in_log(recovered + 1), "the recovery has it")?;
    let logged = emitted_facts(signals).filter(
        |(_, _, fact)| matches!(fact, Fact::Logged { key, value, .. } if (*key, *value) == id),
    );
    let logged: Vec<(usize, NodeId)> = logged.map(|(at, node, _)| (at, node)).collect();
    let is_by_deposed = |&(at, node): &(usize, NodeId)| {
        at < recovered && rebuild_log(&signals[..at]).1.is_some_and(|primary| primary != node)
    };
    let logged_by_deposed = logged.iter().any(is_by_deposed);
    let logged: Vec<usize> = logged.into_iter().map(|(at, _)| at).collect();
    let is_before =
        is_in_log(recovered) || logged.iter().any(|&at| at < recovered && is_in_log(at + 1));
    let is_known = was_written(&signals[..observed], id);
    let serves = |&(at, node, fact): &(usize, NodeId, Fact)| {
        matches!(fact, Fact::Recovered(_)) && !is_outdated(signals, at, node)
    };
    let mut between = emitted_facts(signals).filter(|(at, ..)| (observed..recovered).contains(at));
    let lost_before =
        between.any(|recovery| serves(&recovery) && !has_own_entry(signals, recovery.0, id));
    let mut later = emitted_facts(signals).filter(|(at, ..)| (recovered + 1..until).contains(at));
    let returned = later.any(|recovery| serves(&recovery) && is_in_log(recovery.0 + 1));
    ensure(is_before || observed < recovered, "it came after the recovery")?;
    ensure(is_before || !has_own_entry(signals, recovered, id), "the node's own log may have it")?;
    ensure(!is_other_entry(signals, recovered, observed, id), "an earlier entry was observed")?;
    ensure(is_known, "the response precedes the write")?;
    ensure(is_before || !lost_before, "it was lost before")?;
    ensure(!is_before || is_in_log(recovered), "it was lost before")?;
    ensure(is_before || !logged_by_deposed, "it was lost where it was logged")?;
    let again = |&at: &usize| at > recovered && at < until && is_in_log(at + 1);
    ensure(!returned, "another node brought it back")?;
    ensure(!logged.iter().any(again), "it was logged again")
}

/// Returns whether a node that recovers its own log was the last to log the write, within that log.
fn has_own_entry(signals: &[Signal], recovered: usize, id: WriteId) -> bool {
    let SignalKind::Stated(node, Fact::Recovered(last_lsn)) = signals[recovered].what else {
        return false;
    };
    let entries = emitted_facts(&signals[..recovered]).filter_map(|(_, by, fact)| match fact {
        Fact::Logged { lsn, key, value } if (key, value) == id => Some((by, lsn)),
        _ => None,
    });
    entries.last().is_some_and(|(by, lsn)| by == node && lsn <= last_lsn)
        && !takes_over(signals, recovered, node)
}

/// Returns whether a takeover has lost the write after the observation, and an equal one was logged
/// before this recovery.
fn is_other_entry(signals: &[Signal], recovered: usize, observed: usize, id: WriteId) -> bool {
    let is_in_log = |end: usize| rebuild_log(&signals[..end]).0.contains(&id);
    let mut is_lost_by_takeover = false;
    for (at, node, fact) in emitted_facts(&signals[..recovered]) {
        match fact {
            Fact::Recovered(_) if is_in_log(at) != is_in_log(at + 1) => {
                is_lost_by_takeover =
                    observed < at && is_in_log(at) && takes_over(signals, at, node);
            }
            Fact::Logged { key, value, .. }
                if (key, value) == id && is_lost_by_takeover && is_in_log(at + 1) =>
            {
                return true;
            }
            _ => {}
        }
    }
    false
}

fn verify_not_idempotent(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let recovered = recoveries(cited);
    let [(one, node, first), (other, again, second)] = recovered.as_slice() else {
        return Err("two recoveries are needed".to_owned());
    };
    ensure(node == again, "two nodes recovered")?;
    let between = emitted_facts(&signals[..*other]).filter(|(at, ..)| at > one);
    let logs = |fact: &Fact| matches!(fact, Fact::Logged { .. } | Fact::Recovered(_));
    ensure(between.into_iter().all(|(_, _, fact)| !logs(&fact)), "the log went on in between")?;
    if first != second {
        return Ok(());
    }
    let [(one, one_complete), (other, other_complete)] =
        [*one, *other].map(|position| recovered_values(signals, position, *node));
    let one = last_of_each(&one);
    let other = last_of_each(&other);
    let differs_from = |has: &[WriteId], others: &[WriteId], is_complete: bool| {
        has.iter().any(|&(key, value)| match others.iter().find(|(of, _)| *of == key) {
            Some((_, its)) => *its != value,
            None => is_complete,
        })
    };
    let differ =
        differs_from(&one, &other, other_complete) || differs_from(&other, &one, one_complete);
    ensure(differ, "both hold the same")
}

fn verify_invalid_refusal(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let refuses = |&(at, signal): &IndexedSignal| match signal.what {
        SignalKind::Stated(node, Fact::Refuses(lsn)) => Some((at, node, lsn)),
        _ => None,
    };
    let Some((refused, node, lsn)) = cited.iter().find_map(refuses) else {
        return Err("no refusal is cited".to_owned());
    };
    let Some((after, signal)) = cited.iter().find(|(at, _)| *at > refused) else {
        ensure(cited.len() == 1, "something else is cited")?;
        // Takeovers by other nodes do not truncate this node's log.
        let mut before = signals[..refused].to_vec();
        before.retain(
            |signal| !matches!(signal.what, SignalKind::Stated(by, Fact::Recovered(_)) if by != node),
        );
        // Records start at LSN 1, so corruption at 0 is never a torn write.
        return ensure(lsn > 0 && !had_synced(&before, node, lsn), "the node had synced it");
    };
    let serves = matches!(signal.what,
        SignalKind::Stated(by, Fact::Recovered(_) | Fact::Logged { .. } | Fact::Applied(_)) if by == node);
    ensure(serves, "the node did not serve")?;
    let booted =
        signals[refused..*after].iter().any(|signal| signal.what == SignalKind::Booted(node));
    ensure(!booted, "the node booted in between")
}

/// Returns whether the node synced `lsn`, or recovered it from disk, since the log was last
/// truncated below it.
pub(crate) fn had_synced(before: &[Signal], node: NodeId, lsn: u64) -> bool {
    let cut = emitted_facts(before).filter_map(|(at, _, fact)| match fact {
        Fact::Recovered(last_lsn) if last_lsn < lsn => Some(at),
        _ => None,
    });
    let since = cut.last().map_or(0, |at| at + 1);
    emitted_facts(before).filter(|(at, by, _)| *at >= since && *by == node).any(|(at, _, fact)| {
        match fact {
            Fact::Synced(last_lsn) => last_lsn >= lsn,
            Fact::Recovered(last_lsn) => last_lsn >= lsn && is_from_disk(&before[..at], node),
            _ => false,
        }
    })
}

/// Returns whether all of the node's state came from disk: it has logged and applied nothing since
/// its restart.
pub(crate) fn is_from_disk(before: &[Signal], node: NodeId) -> bool {
    let last = before.iter().rev().find(|signal| match signal.what {
        SignalKind::Booted(at) | SignalKind::Stated(at, Fact::Logged { .. } | Fact::Applied(_)) => {
            at == node
        }
        _ => false,
    });
    last.is_some_and(|last| last.what == SignalKind::Booted(node))
}
