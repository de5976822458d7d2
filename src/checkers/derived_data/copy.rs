//! Checks a copy of a table: it misses no change, never regresses, and converges to the source.
//!
//! ```text
//!   source   commits 1: a=7   2: b=3   3: a=9   4: b deleted
//!   copy     applied 1: a=7            3: a=9   2: b=3   4: b deleted
//!
//!   order       per key, commit numbers never decrease, and each value matches the source's commit
//!   complete    at the end, the copy is at the last commit of every key
//!   converges   at the end, the copy equals the source, deletions included
//! ```
//!
//! Source: the guarantees of log-based change data capture in Das and others 2012 (Databus),
//! section 2: at-least-once delivery, in source order, exposing only states that the source had.
//! Order is checked per key. See `atomic_visibility.rs` for multi-key commits and `copy_lag.rs`
//! for lag.
//!
//! A node that emits `Commits` before a key's value is the source; one that emits `Applied` is a
//! copy. Each full copy must hold every key, and each shard its own (`trackers/copy_keys.rs`).
//! `replicas.rs` does not cover this case: it has no notion of a source or of deletions,
//! so a copy with extra rows or no rows would pass.
//!
//! The end-of-run properties apply only if both the change and the end of faults precede the end of
//! the run by at least `within`. Otherwise a sufficiently short run would violate them.
//!
//! Limits: one source. A change lost in a crash of the source counts as never committed. A source
//! that is down at the end is not compared. A copy that is down for good holds nothing, and one
//! that is down temporarily is not compared.

use crate::{
    base::{ids::NodeSet, table::PagedMap},
    checkers::{
        prelude::*,
        support::{
            commit_lookup::CommitScope,
            deadline::{Deadline, committed_event, with_deadlines},
            evidence,
            verdicts::{ByNode, check_result, classified, liveness_result, pluralize},
            wording::witness,
        },
        trackers::copy_keys::{CopyKeys, full_copies},
    },
};
use serde::Deserialize;
use std::sync::Arc;

mod recheck;

const ORDER: &str = "copy.order";
const COMPLETE: &str = "copy.complete";
const CONVERGES: &str = "copy.converges";
const SOURCE: &str = "Das and others 2012, All Aboard the Databus!, section 2";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Copy",
    properties: &[
        PropertyInfo {
            name: ORDER,
            demands: "for each key, a replica exposes only versions that the source committed, and \
                      never an older version after a newer one",
            exercised_by: "versions that a replica exposed after another version of the same key",
            source: SOURCE,
        },
        PropertyInfo {
            name: COMPLETE,
            demands: "replicas apply the last commit of every key, at most `within` after the \
                      commit and after the end of faults",
            exercised_by: "keys committed more than once, at least `within` before the run ends",
            source: SOURCE,
        },
        PropertyInfo {
            name: CONVERGES,
            demands: "replicas store exactly the rows of the source, at most `within` after the \
                      last commit of a key and after the end of faults",
            exercised_by: "keys that the source committed at least `within` before the end of the \
                           run",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let Settings { within } = named.decode(text)?;
            Ok(Box::new(TableReplicaChecker {
                catalog: Arc::clone(catalog),
                within,
                cutoff: Time::ZERO,
                faults: FaultStatus::default(),
                full_copies: full_copies(catalog),
                keys: CopyKeys::default(),
                nodes: ByNode::default(),
                regression: None,
                transitions: 0,
            }))
        })
    },
};

const DEADLINES: &[Deadline] =
    &[Deadline::after(COMPLETE, committed_event), Deadline::after(CONVERGES, committed_event)];

crate::settings! {
    /// The check's settings.
    #[derive(Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Settings {
        /// The time allowed for a change to reach the replicas, once it has committed and faults
        /// have ended. If set, it is a deadline. The default only exempts changes near the end.
        within: Duration,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { within: Duration::from_millis(500) }
    }
}

#[derive(Clone)]
struct TableReplicaChecker {
    catalog: Arc<Catalog>,
    within: Duration,
    /// Changes after this time are still within the grace period. Set when the run ends.
    cutoff: Time,
    faults: FaultStatus,
    full_copies: NodeSet,
    keys: CopyKeys,
    nodes: ByNode<NodeRows>,
    /// The first time that a replica went backwards: the replica, its row version, and the older
    /// version that replaced it.
    regression: Option<(NodeId, RowVersion, RowVersion)>,
    /// The number of times that a replica replaced one visible version of a key with another.
    transitions: u64,
}

/// The row versions that one node has reported.
#[derive(Clone, Default)]
struct NodeRows {
    down: bool,
    /// The commit to which the next row value reported by this node belongs.
    scope: Option<CommitScope>,
    /// For a source: the commits currently in its log, by key and commit number.
    commits: PagedMap<(u32, u64), RowVersion>,
    /// For a replica: the current version of each key.
    current: Table<u32, RowVersion>,
    /// For a replica: every (key, commit number, value) that has ever been visible at it.
    exposed: PagedMap<(u32, u64, Option<i64>), Signal>,
    /// For a replica: the newest version of each key that has ever been visible at it.
    latest: Table<u32, RowVersion>,
}

/// A row's value as of a commit.
#[derive(Clone, Copy)]
struct RowVersion {
    number: u64,
    key: u32,
    value: Option<i64>,
    signal: Signal,
}

impl Checker for TableReplicaChecker {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.keys.reset();
        for NodeRows { down, scope: about, commits, current: stored, exposed: shown, latest } in
            self.nodes.iter_mut()
        {
            (*down, *about) = (false, None);
            commits.clear();
            stored.clear();
            shown.clear();
            latest.clear();
        }
        (self.regression, self.transitions) = (None, 0);
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) => {
                self.apply_fact(node, fact, signal, FactOrigin::Emitted);
            }
            SignalKind::Replayed(node, fact) => {
                self.apply_fact(node, fact, signal, FactOrigin::Replayed);
            }
            SignalKind::Crashed(node) => self.nodes.of(node).down = true,
            SignalKind::Booted(node) => {
                let rows = self.nodes.of(node);
                (rows.down, rows.scope) = (false, None);
                rows.commits.clear();
                rows.current.clear();
            }
            SignalKind::Invoked(..)
            | SignalKind::Ended(..)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.cutoff = finish.end.end.saturating_sub(self.within);
        vec![self.order(), self.complete(finish), self.converges(finish)]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[COMPLETE, CONVERGES]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_any_match(witness, signals, |cited| match property {
            ORDER => recheck::verify_out_of_order(cited, signals),
            COMPLETE => {
                recheck::verify_missed_commit(cited, signals, self.cutoff, self.full_copies)
            }
            CONVERGES => recheck::verify_divergence(cited, signals, self.cutoff, self.full_copies),
            _ => evidence::no_such_property(property),
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ORDER]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.word(u64::from(self.regression.is_some()));
        for (node, rows) in self.nodes.iter() {
            fold.words([u64::from(node.0), u64::from(rows.down)]);
            fold.words([rows.commits.len() as u64, rows.exposed.len() as u64]);
            for ((key, number), commit) in &rows.commits {
                fold_state(fold, (*key, *number, commit.value));
            }
            rows.exposed.keys().for_each(|state| fold_state(fold, *state));
            rows.latest.values().for_each(|l| fold_state(fold, (l.key, l.number, None)));
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let is_violated = self.regression.is_some() || self.phantom().is_some();
        is_violated.then_some(ORDER).into_iter().collect()
    }
}

fn fold_state(fold: &mut StableHasher, (key, number, value): (u32, u64, Option<i64>)) {
    fold.words([u64::from(key), number]);
    fold.words([u64::from(value.is_some()), value.unwrap_or_default() as u64]);
}

/// Whether a fact is newly emitted or replayed after a restart.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FactOrigin {
    Emitted,
    Replayed,
}

// Checking.

impl TableReplicaChecker {
    fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal, origin: FactOrigin) {
        let rows = self.nodes.of(node);
        let (key, value) = match fact {
            Fact::Commits { .. } | Fact::Applied(_) => return rows.scope = CommitScope::of(fact),
            Fact::Holds { key, value, .. } => (key, Some(value)),
            Fact::Lacks { key } => (key, None),
            _ => return,
        };
        match rows.scope {
            None => {}
            Some(CommitScope::Commit(number)) => {
                let commit = RowVersion { number, key, value, signal: *signal };
                rows.commits.insert((key, number), commit);
            }
            Some(CommitScope::Copy(number)) => {
                let state = RowVersion { number, key, value, signal: *signal };
                rows.current.insert(key, state);
                if origin == FactOrigin::Emitted {
                    self.expose(node, state);
                }
            }
        }
    }

    fn expose(&mut self, node: NodeId, state: RowVersion) {
        if state.value.is_some() {
            self.keys.record(node, state.key);
        }
        let rows = self.nodes.of(node);
        rows.exposed.or_insert_with((state.key, state.number, state.value), || state.signal);
        let before = rows.latest.get(&state.key).copied();
        self.transitions += u64::from(before.is_some());
        match before {
            Some(before) if before.number > state.number => {
                self.regression = self.regression.or(Some((node, before, state)));
            }
            _ => _ = rows.latest.insert(state.key, state),
        }
    }

    /// Finds a row version that was visible at a replica but never committed at the source.
    fn phantom(&self) -> Option<(NodeId, RowVersion)> {
        for (node, rows) in self.nodes.iter() {
            for (&(key, number, value), &signal) in &rows.exposed {
                let commit = self.nodes.iter().find_map(|(_, at)| at.commits.get(&(key, number)));
                if commit.is_none_or(|commit| commit.value != value) {
                    return Some((node, RowVersion { number, key, value, signal }));
                }
            }
        }
        None
    }

    fn order(&self) -> CheckResult {
        let phantom = || {
            let (node, state) = self.phantom()?;
            let node = self.catalog.node(node);
            let at = state.signal.at;
            let RowVersion { number, key, .. } = state;
            let description = state.describe();
            let message = format!(
                "{node} exposed {description} from commit {number} at {at}, but the source has no \
                 such commit of key {key}"
            );
            Some(("unknown commit", witness(message, &[state.signal])))
        };
        let regression = self.regression.map(|(node, before, now)| {
            let message = format!(
                "{} went back to an older version at {}: it exposed {} from commit {} after {} \
                 from commit {}",
                self.catalog.node(node),
                now.signal.at,
                now.describe(),
                now.number,
                before.describe(),
                before.number
            );
            ("regression", witness(message, &[before.signal, now.signal]))
        });
        let note = pluralize(self.transitions, "row update", "row updates") + " at replicas";
        classified(regression.or_else(phantom), |witness| {
            check_result(ORDER, witness, self.transitions, note)
        })
    }

    /// Returns each key's last commit before the grace period, and the number of such commits.
    ///
    /// A recent commit exempts its key if `exempts` is true for it, and is ignored otherwise.
    fn last_commits(&self, exempts: fn(&RowVersion) -> bool) -> Table<u32, (RowVersion, u64)> {
        let mut last: Table<u32, (RowVersion, u64)> = Table::new();
        if self.faults.healed().is_some_and(|healed| healed.at > self.cutoff) {
            return last;
        }
        let sources = self.nodes.iter().filter(|(_, rows)| !rows.down);
        for commit in sources.flat_map(|(_, rows)| rows.commits.values()) {
            if commit.signal.at <= self.cutoff {
                let before = last.get(&commit.key).map_or(0, |(_, commits)| *commits);
                last.insert(commit.key, (*commit, before + 1)); // Ordered by commit number.
            } else if exempts(commit) {
                last.remove(&commit.key);
            }
        }
        last
    }

    /// Returns the nodes that are down but not for good. Their rows are unknown.
    fn temporarily_down(&self) -> NodeSet {
        let down =
            self.nodes.iter().filter(|(_, rows)| rows.down && !self.faults.are_crashes_final());
        down.map(|(node, _)| node).collect()
    }

    /// Returns the version of `key` that a replica holds at the end of the run.
    fn final_version(&self, copy: NodeId, key: u32) -> Option<&RowVersion> {
        self.nodes.get(copy).filter(|rows| !rows.down)?.current.get(&key)
    }

    /// Iterates over the replicas at which `key` has ever been visible.
    fn exposers(&self, key: u32) -> impl Iterator<Item = (NodeId, &NodeRows)> {
        self.nodes.iter().filter(move |(_, rows)| rows.latest.contains_key(&key))
    }

    /// Runs `check` on each key's last commit and the replicas that must hold the key, and returns
    /// the first violation. Stale rows are reported before missing ones.
    fn first_witness(
        &self,
        commits: &Table<u32, (RowVersion, u64)>,
        check: fn(&Self, &RowVersion, NodeSet) -> Option<Witness>,
    ) -> Option<Witness> {
        let commits = || commits.values().map(|(commit, _)| commit);
        let down = self.temporarily_down();
        let responsible =
            |commit: &RowVersion| self.keys.responsible(commit.key, self.full_copies).minus(down);
        let stale = commits().find_map(|commit| check(self, commit, NodeSet::EMPTY));
        stale.or_else(|| commits().find_map(|commit| check(self, commit, responsible(commit))))
    }

    /// A recent deletion exempts its key, because a copy need never show a deleted row.
    fn complete(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let commits = self.last_commits(|recent| recent.value.is_none());
        let exercised = commits.values().filter(|(_, count)| *count > 1).count() as u64;
        let violation = self.first_witness(&commits, Self::missed_commit);
        let note = pluralize(exercised, "key", "keys") + " that the source changed more than once";
        liveness_result(COMPLETE, (&self.faults, finish), violation, (exercised, note))
    }

    /// Returns a witness if a replica has not applied the last commit of a key. A replica at which
    /// the key was never visible need not apply its deletion.
    fn missed_commit(&self, commit: &RowVersion, responsible: NodeSet) -> Option<Witness> {
        let RowVersion { number, key, signal, value } = *commit;
        let mut live = self.exposers(key).filter(|(_, rows)| !rows.down).map(|(copy, _)| copy);
        let version_at = |copy| self.final_version(copy, key).map_or(0, |state| state.number);
        let behind = live.find(|copy| version_at(*copy) < number);
        let without = responsible.iter().find(|copy| version_at(*copy) < number);
        let exposers = self.exposers(key).count();
        let may_be_served = exposers > 0 || !self.temporarily_down().is_empty();
        if behind.is_none() && (value.is_none() || without.is_none() && may_be_served) {
            return None;
        }
        let what = match behind.or(without).map(|copy| (copy, self.final_version(copy, key))) {
            Some((copy, Some(state))) => format!(
                "{} still has {} from commit {}",
                self.catalog.node(copy),
                state.describe(),
                state.number
            ),
            Some((copy, None)) if exposers > usize::from(behind.is_some()) => self.lacks(copy),
            _ => "no replica had applied it".to_owned(),
        };
        let row = commit.describe();
        let at = signal.at;
        let message = format!(
            "the source committed {row} at {at} (commit {number}), but at the end of the run \
             {what}"
        );
        Some(witness(message, &[signal]))
    }

    fn converges(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let commits = self.last_commits(|_| true);
        let exercised = commits.len() as u64;
        let violation = self.first_witness(&commits, Self::difference);
        let note = pluralize(exercised, "key", "keys") + " compared with the source";
        liveness_result(CONVERGES, (&self.faults, finish), violation, (exercised, note))
    }

    /// Returns a witness if a replica lacks a key or its value differs from the last committed one.
    fn difference(&self, commit: &RowVersion, responsible: NodeSet) -> Option<Witness> {
        let key = commit.key;
        let stored = || {
            let versions = self.nodes.iter().map(|(copy, _)| (copy, self.final_version(copy, key)));
            versions
                .filter_map(|(copy, state)| Some((copy, state.filter(|it| it.value.is_some())?)))
        };
        let mut cited = vec![commit.signal];
        let what = match stored().find(|(_, state)| state.value != commit.value) {
            Some((copy, state)) => {
                cited.push(state.signal);
                format!("{} has {}", self.catalog.node(copy), state.describe())
            }
            None if commit.value.is_none() => return None,
            None if stored().next().is_none() && self.temporarily_down().is_empty() => {
                "no replica has the key".to_owned()
            }
            None => {
                self.lacks(responsible.iter().find(|copy| stored().all(|(it, _)| it != *copy))?)
            }
        };
        let row = commit.describe();
        Some(witness(format!("at the end of the run, the source has {row}, but {what}"), &cited))
    }

    /// Describes why a replica lacks a row that has been visible at another replica.
    fn lacks(&self, copy: NodeId) -> String {
        let is_down = self.nodes.get(copy).is_some_and(|rows| rows.down);
        let status = if is_down { "is permanently down" } else { "does not have the key" };
        format!("{} {status}", self.catalog.node(copy))
    }
}

impl RowVersion {
    fn describe(&self) -> String {
        match self.value {
            Some(value) => format!("key {} = {value}", self.key),
            None => format!("a tombstone for key {}", self.key),
        }
    }
}

#[cfg(test)]
mod tests;
