//! Checks atomic visibility: replicas never show only part of a transaction.
//!
//! ```text
//!   source   commit 7: a deleted, b=3        (a row gets another key)
//!   replica             b=3 ── both ── a deleted            torn for a while
//! ```
//!
//! Source: Das and others 2012 (Databus), section 2, timeline consistency with transaction
//! boundaries; this is isolation (Gray & Reuter 1993) applied to a replica. Once one key of a
//! multi-key commit is visible as of that commit or later, all its keys must be by the end of the
//! same instant. All replicas are checked together, as a client that reads them all would see them.
//!
//! The check is separate from `copy.rs`, because partitioning keys across replicas gives up this
//! guarantee.
//!
//! Limits: a snapshot copied in chunks makes parts of earlier commits visible, so use this check
//! only for tables that start empty. Events at the same instant count as atomic.

use crate::checkers::{
    prelude::*,
    support::{
        commit_lookup::{CommitScope, CommitScopes, commit_scope_at},
        evidence::{self, ensure, resolve_citations},
        verdicts::{check_result, pluralize},
        wording::witness,
    },
};

const WHOLE_COMMITS: &str = "whole_commits";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "WholeCommits",
    properties: &[PropertyInfo {
        name: WHOLE_COMMITS,
        demands: "a replica exposes all changes of a commit or none of them",
        exercised_by: "multi-key commits that a replica exposed at least in part",
        source: "Das and others 2012, All Aboard the Databus!, section 2",
    }],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(AtomicVisibility::default()))
    },
};

#[derive(Default)]
struct AtomicVisibility {
    scopes: CommitScopes,
    /// The keys that each commit wrote or deleted.
    commits: Table<u64, Vec<(u32, KeyChange)>>,
    /// The numbers of the commits that changed each key.
    commits_by_key: Table<u32, Vec<u64>>,
    /// For each key, the latest commit that has been visible at any replica.
    exposed: Table<u32, u64>,
    /// The replica updates that became visible at the latest timestamp and are not yet checked.
    unchecked: Vec<ReplicaUpdate>,
    exercised: u64,
    torn: Option<(u64, u32, u32, Signal)>,
}

/// A replica's update of a key from one commit number to another.
struct ReplicaUpdate {
    key: u32,
    before: u64,
    now: u64,
    signal: Signal,
}

/// The effect of a commit on a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyChange {
    Written,
    Deleted,
}

impl Checker for AtomicVisibility {
    fn reset(&mut self) {
        *self = Self::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        if self.unchecked.first().is_some_and(|unchecked| unchecked.signal.at < signal.at) {
            self.check_instant();
        }
        self.scopes.on_signal(signal);
        if let SignalKind::Stated(node, fact) = signal.what {
            self.apply_fact(node, fact, signal);
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.check_instant();
        let violation = self.torn.map(|(number, key, other, signal)| {
            let message = format!(
                "commit {number} was partly visible at {}: its change to key {key} had been \
                 applied, but not its change to key {other}",
                signal.at
            );
            witness(message, &[signal])
        });
        let note =
            pluralize(self.exercised, "multi-key commit", "multi-key commits") + " replicated";
        vec![check_result(WHOLE_COMMITS, violation, self.exercised, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == WHOLE_COMMITS, "this check does not judge that")?;
        let cited = resolve_citations(witness, signals)?;
        let [(position, cited)] = cited.as_slice() else {
            return Err("one event is needed".to_owned());
        };
        let last = signals.iter().rposition(|signal| signal.at == cited.at).unwrap_or(*position);
        // One event can apply a batch that deletes a key twice, and the two citations are equal.
        let is_torn = |position: usize| {
            signals[position] == *cited && verify_torn(&signals[..=last], position).is_ok()
        };
        if (*position + 1..=last).any(is_torn) {
            return Ok(());
        }
        verify_torn(&signals[..=last], *position)
    }
}

// Checking.

impl AtomicVisibility {
    fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        match (fact, self.scopes.of(node)) {
            (Fact::Commits { number, key, .. }, _) => {
                self.commits.entry_or_default(number).push((key, KeyChange::Written));
                self.commits_by_key.entry_or_default(key).push(number);
            }
            (Fact::Lacks { key }, Some(CommitScope::Commit(number))) => self.delete(number, key),
            (Fact::Holds { key, .. } | Fact::Lacks { key }, Some(CommitScope::Copy(number))) => {
                let latest = self.exposed.entry_or_default(key);
                let before = *latest;
                *latest = number.max(before);
                self.unchecked.push(ReplicaUpdate { key, before, now: *latest, signal: *signal });
            }
            _ => {}
        }
    }

    /// Records that a source commit deletes `key`.
    fn delete(&mut self, number: u64, key: u32) {
        let keys = self.commits.get_mut(&number).into_iter().flatten();
        keys.filter(|(of, _)| *of == key).for_each(|(_, part)| *part = KeyChange::Deleted);
    }

    /// Checks that no multi-key commit was only partly visible after the previous timestamp's
    /// replica updates.
    fn check_instant(&mut self) {
        for ReplicaUpdate { key, before, now, signal } in std::mem::take(&mut self.unchecked) {
            let numbers = self.commits_by_key.get(&key).into_iter().flatten();
            for &number in numbers.filter(|number| (before + 1..=now).contains(number)) {
                let keys = self.commits.get(&number).filter(|keys| keys.len() > 1);
                let Some(keys) = keys else { continue };
                self.exercised += 1;
                // A key that no copy has exposed counts as deleted.
                let is_behind = |(other, part): &&(u32, KeyChange)| {
                    let exposed = self.exposed.get(other);
                    exposed.map_or(*part == KeyChange::Written, |exposed| *exposed < number)
                };
                if let (Some(&(other, _)), None) = (keys.iter().find(is_behind), self.torn) {
                    self.torn = Some((number, key, other, signal));
                }
            }
        }
    }
}

// Witness recheck.

/// Returns the key and commit number that `signals[position]` makes visible at a replica, if any.
fn exposed_at(signals: &[Signal], position: usize) -> Option<(u32, u64)> {
    let SignalKind::Stated(node, Fact::Holds { key, .. } | Fact::Lacks { key }) =
        signals[position].what
    else {
        return None;
    };
    match commit_scope_at(signals, node, position)? {
        CommitScope::Copy(number) => Some((key, number)),
        CommitScope::Commit(_) => None,
    }
}

/// Returns the number and key of a `Commits` fact.
fn commit_key((_, _, fact): (usize, NodeId, Fact)) -> Option<(u64, u32)> {
    match fact {
        Fact::Commits { number, key, .. } => Some((number, key)),
        _ => None,
    }
}

/// Verifies a torn read: `signals[position]` makes one key of a commit visible while another key of
/// that commit is not.
fn verify_torn(signals: &[Signal], position: usize) -> Result<(), String> {
    let Some((key, last)) = exposed_at(signals, position) else {
        return Err("the cited event shows no key".to_owned());
    };
    let exposed = |key: u32| {
        let exposed = (0..signals.len()).filter_map(|position| exposed_at(signals, position));
        exposed.filter(move |(of, _)| *of == key).map(|(_, number)| number).max()
    };
    let is_deleted = |number: u64, key: u32| {
        evidence::emitted_facts(signals).any(|(at, node, fact)| {
            fact == Fact::Lacks { key }
                && commit_scope_at(signals, node, at) == Some(CommitScope::Commit(number))
        })
    };
    let parts: Vec<(u64, u32)> = evidence::emitted_facts(signals).filter_map(commit_key).collect();
    let numbers = parts.iter().filter(|(number, of)| *of == key && *number <= last);
    let is_behind = |&(number, key): &(u64, u32)| {
        exposed(key).map_or_else(|| !is_deleted(number, key), |exposed| exposed < number)
    };
    let torn = numbers
        .flat_map(|(number, _)| parts.iter().filter(move |(of, _)| of == number))
        .any(is_behind);
    ensure(torn, "all of the commits are shown")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    /// Returns an event in which the source database changes `key` in commit `number`.
    fn commits(number: u64, key: u32) -> SignalKind {
        fact(C, Fact::Commits { number, key, event: number })
    }
    /// Returns an event in which the replica makes commit `number` visible to readers.
    fn applied(number: u64) -> SignalKind {
        fact(P1, Fact::Applied(number))
    }
    /// Returns an event in which the replica deletes `key`.
    fn deleted(key: u32) -> SignalKind {
        fact(P1, Fact::Lacks { key })
    }

    /// Builds a trace in which commit 2 changes keys 1 and 2. The replica applies key 1 at 5 ms,
    /// and key 2 at `second` ms as part of commit `number`.
    fn two_commits_copied(second: u64, number: u64) -> Vec<Signal> {
        let copied =
            [(5, applied(2)), (5, deleted(1)), (second, applied(number)), (second, deleted(2))];
        let source = [(0, commits(2, 1)), (0, commits(2, 2))];
        to_timed_signals(&[&source[..], &copied[..], &[(30, HEALED)]].concat())
    }

    #[test]
    fn commit_becomes_visible_atomically() {
        let case = CheckCase::of("WholeCommits");
        case.expect_verdict(WHOLE_COMMITS, &two_commits_copied(5, 2), "holds");
        case.expect_verdict(WHOLE_COMMITS, &two_commits_copied(5, 3), "holds");
        case.expect_verdict(WHOLE_COMMITS, &two_commits_copied(5, 1), "violated");
        let torn = case.expect_verdict(WHOLE_COMMITS, &two_commits_copied(6, 2), "violated");
        assert_eq!(
            witness_message(torn),
            "commit 2 was partly visible at 5ms: its change to key 1 had been applied, but not its \
             change to key 2"
        );
    }

    #[test]
    fn a_witness_may_cite_the_second_of_two_equal_facts_of_one_event() {
        let source = [(0, commits(1, 1)), (0, commits(2, 1)), (0, commits(2, 2))];
        let batch = [(5, applied(1)), (5, deleted(1)), (5, applied(2)), (5, deleted(1))];
        let mut signals = to_timed_signals(&[&source[..], &batch[..]].concat());
        let event = signals[source.len()].event;
        for signal in &mut signals[source.len()..] {
            signal.event = event;
        }
        let results = CheckCase::of("WholeCommits").results(&signals);
        assert_eq!(results[0].verdict.word(), "violated");
    }

    #[test]
    fn a_key_that_no_copy_ever_exposed_counts_as_deleted() {
        let source = |now| [commits(2, 1), commits(2, 2), fact(C, now)];
        let exposed = [applied(2), deleted(1), HEALED];
        let trace = |now| [&source(now)[..], &exposed[..]].concat();
        legal(WHOLE_COMMITS, &trace(Fact::Lacks { key: 2 }));
        illegal(WHOLE_COMMITS, &trace(Fact::Holds { key: 2, value: 7, beside: 0 }));
    }

    #[test]
    fn a_single_key_commit_does_not_exercise_atomic_visibility() {
        untested(WHOLE_COMMITS, &[commits(2, 1), applied(2), deleted(1)]);
    }

    #[test]
    fn restart_clears_the_commit_scope() {
        let trace = |replayed: &[SignalKind]| {
            let before = [commits(2, 1), commits(2, 2), applied(2), crash(P1), boot(P1)];
            [&before[..], replayed, &[deleted(1), HEALED]].concat()
        };
        untested(WHOLE_COMMITS, &trace(&[]));
        illegal(WHOLE_COMMITS, &trace(&[as_replay(applied(2))]));
    }

    #[test]
    fn reexposed_commit_is_not_counted_again() {
        let once = two_commits_copied(5, 2);
        let exposed = [(0, commits(2, 1)), (0, commits(2, 2)), (5, applied(2)), (5, deleted(1))];
        let again = [(5, deleted(2)), (9, applied(2)), (9, deleted(1))];
        let twice = to_timed_signals(&[&exposed[..], &again].concat());
        let exercised = |signals: &[Signal]| {
            CheckCase::of("WholeCommits").expect_verdict(WHOLE_COMMITS, signals, "holds").exercised
        };
        assert_eq!((exercised(&once), exercised(&twice)), (2, 2));
    }
}
