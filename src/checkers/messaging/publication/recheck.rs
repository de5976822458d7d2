//! Rechecks publication witnesses against the signals alone.
//!
//! ```text
//!   loss        the commit survives and no effect does; the publication is cited if there was one
//!   phantom     the event was published, and no commit of it survives
//!   inversion   two first effects of one key, in the opposite order of their commits
//!   twice       two effects of one event, or a second commit while the first still existed
//! ```
//!
//! These stateless scans share no code with the checker, so they are unlikely to share its bugs.

use crate::checkers::{
    prelude::*,
    support::evidence::{
        IndexedSignal, ensure, facts_since_restart, faults_ended, is_up, nodes, surviving_nodes,
        was_emitted,
    },
};

type RecheckResult = Result<(), String>;

/// Returns the single cited `Signal` that `of` matches, or an error if there is not exactly one.
fn single_cited<T>(
    cited: &[IndexedSignal],
    of: impl Fn(&SignalKind) -> Option<T>,
    what: &str,
) -> Result<T, String> {
    let mut found = cited.iter().filter_map(|(_, signal)| of(&signal.what));
    let first = found.next().ok_or_else(|| format!("no {what} is cited"))?;
    ensure(found.next().is_none(), "more is cited than is needed")?;
    Ok(first)
}

/// Returns the fact in a checker event, whether emitted or replayed.
fn fact(what: &SignalKind) -> Option<Fact> {
    match what {
        SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact) => Some(*fact),
        _ => None,
    }
}

fn commit(what: &SignalKind) -> Option<(u64, u32, u64)> {
    match fact(what) {
        Some(Fact::Commits { number, key, event }) => Some((number, key, event)),
        _ => None,
    }
}

fn published(what: &SignalKind) -> Option<u64> {
    match what {
        SignalKind::Stated(_, Fact::Publishes { event, .. }) => Some(*event),
        _ => None,
    }
}

fn effect(what: &SignalKind) -> Option<u64> {
    match what {
        SignalKind::Stated(_, Fact::TookEffect(event)) => Some(*event),
        _ => None,
    }
}

/// Returns whether any node has a matching fact since its last restart.
fn any_node_has(signals: &[Signal], predicate: impl Fn(Fact) -> bool) -> bool {
    nodes(signals)
        .into_iter()
        .any(|node| facts_since_restart(signals, node).any(|(_, fact)| predicate(fact)))
}

/// Verifies that faults ended no later than `cutoff`.
fn verify_faults_ended(signals: &[Signal], cutoff: Time) -> RecheckResult {
    ensure(faults_ended(signals), "faults were never over")?;
    let late = signals.iter().any(|signal| signal.what == SignalKind::Healed && signal.at > cutoff);
    ensure(!late, "faults were over too late")
}

fn is_commit_of(fact: Fact, event: u64) -> bool {
    matches!(fact, Fact::Commits { event: of, .. } if of == event)
}

pub(super) fn verify_loss(
    cited: &[IndexedSignal],
    signals: &[Signal],
    cutoff: Time,
) -> RecheckResult {
    verify_faults_ended(signals, cutoff)?;
    let (_, _, event) = single_cited(cited, commit, "commit")?;
    let at = cited.iter().find(|(_, signal)| commit(&signal.what).is_some());
    let node = at.and_then(|(_, signal)| crate::checkers::node_of(&signal.what));
    let (Some((position, signal)), Some(node)) = (at, node) else {
        return Err("no node is cited".to_owned());
    };
    ensure(signal.at <= cutoff, "it has time still")?;
    ensure(is_up(signals, node), "the node is down")?;
    let survived = facts_since_restart(signals, node).any(|(at, _)| at == *position);
    ensure(survived, "the commit did not survive")?;
    let has_effect =
        |node| facts_since_restart(signals, node).any(|(_, fact)| fact == Fact::TookEffect(event));
    ensure(!surviving_nodes(signals).into_iter().any(has_effect), "it has an effect")?;
    let ever = signals.iter().any(|signal| published(&signal.what) == Some(event));
    ensure(cited.len() == 1 + usize::from(ever), "whether it was published is not cited")?;
    if ever {
        ensure(single_cited(cited, published, "publication")? == event, "the events differ")?;
    }
    Ok(())
}

pub(super) fn verify_phantom(
    cited: &[IndexedSignal],
    signals: &[Signal],
    cutoff: Time,
) -> RecheckResult {
    verify_faults_ended(signals, cutoff)?;
    let event = single_cited(cited, published, "publication")?;
    let is_due =
        |(_, signal): &IndexedSignal| published(&signal.what).is_none() || signal.at <= cutoff;
    ensure(cited.iter().all(is_due), "it has time still")?;
    ensure(!any_node_has(signals, |fact| is_commit_of(fact, event)), "it is committed")?;
    let ever = signals.iter().any(|signal| match signal.what {
        SignalKind::Stated(_, fact) => is_commit_of(fact, event),
        _ => false,
    });
    ensure(cited.len() == 1 + usize::from(ever), "whether it was ever committed is not cited")?;
    if ever {
        ensure(single_cited(cited, commit, "commit")?.2 == event, "the events differ")?;
    }
    Ok(())
}

pub(super) fn verify_inversion(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let effects: Vec<(usize, u64)> =
        cited.iter().filter_map(|(at, signal)| Some((*at, effect(&signal.what)?))).collect();
    let [one, other] = effects[..] else { return Err("two effects are needed".to_owned()) };
    ensure(cited.len() == 4, "two effects and two commits are needed")?;
    let (early, late) = if one.0 < other.0 { (one, other) } else { (other, one) };
    for (position, event) in [early, late] {
        let before = &signals[..position];
        ensure(!was_emitted(before, Fact::TookEffect(event)), "it had an effect before")?;
    }
    let commit_of = |event: u64| {
        let mut commits = cited.iter().filter_map(|(_, signal)| commit(&signal.what));
        commits.find(|(_, _, of)| *of == event).ok_or("a commit is not cited")
    };
    let first = commit_of(early.1)?;
    let second = commit_of(late.1)?;
    ensure(first.1 == second.1, "their keys differ")?;
    ensure(first.0 > second.0, "they took effect in the order of their commits")
}

pub(super) fn verify_duplicate(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let [(_, one), (at, other)] = cited else { return Err("two effects are needed".to_owned()) };
    if let (Some(first), Some(again)) = (commit(&one.what), commit(&other.what)) {
        ensure(first.2 == again.2, "the events differ")?;
        ensure(first.0 != again.0, "it is one commit")?;
        let is_first = |fact| commit(&SignalKind::Stated(NodeId(0), fact)) == Some(first);
        return ensure(any_node_has(&signals[..*at], is_first), "the first commit was lost");
    }
    match (effect(&one.what), effect(&other.what)) {
        (Some(one), Some(other)) => ensure(one == other, "the events differ"),
        _ => Err("a cited event is not a new effect".to_owned()),
    }
}
