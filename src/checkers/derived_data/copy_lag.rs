//! Checks that every committed change becomes visible at each of its copies within a time limit.
//!
//! ```text
//!   source   commit 5: a=7 ────┬───────────────▶
//!   copy                       └── lag ──▶ applied 5, or a later commit of the same key
//! ```
//!
//! Source: Das and others 2012 (Databus), section 4, on the timeline of consumption; databases call
//! this replica freshness. `trackers/copy_lags.rs` defines how lag is measured.
//!
//! The limit is in time rather than versions, because a reader of a copy has a clock but no list of
//! commits.
//!
//! A row deleted before a copy exposed its key is not late there, since no reader could observe the
//! delay.
//!
//! Limits: a change that never becomes visible counts only if the limit expired before the run
//! ended.

use crate::checkers::{
    Finding, FindingKind,
    prelude::*,
    support::{
        commit_lookup::{CommitScope, commit_scope_at, responsible_copies},
        evidence::{self, ensure, resolve_citations},
        verdicts::{check_result, pluralize, signal_order},
        wording::{round_times, witness},
    },
    trackers::{
        copy_keys::full_copies,
        copy_lags::{CommittedChange, CopyLags, SlowestCopy},
    },
};
use std::sync::Arc;

const LAG: &str = "copy_lag";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "CopyLag",
    properties: &[PropertyInfo {
        name: LAG,
        demands: "every commit at the source becomes visible within `limit` at every full replica, \
                  or at the shard of its key",
        exercised_by: "commits at the source",
        source: "Das and others 2012, All Aboard the Databus!, section 4",
    }],
    build: |text, named, catalog| {
        let Settings { limit } = named.decode(text)?;
        let catalog = Arc::clone(catalog);
        Ok(Box::new(ReplicationLagChecker {
            catalog,
            limit,
            copies: CopyLags::default(),
            end: Time::ZERO,
            finding: Finding::default(),
        }))
    },
};

crate::settings! {
    #[derive(Debug, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The maximum delay between a commit and its visibility at the slowest replica.
        limit: Duration,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { limit: Duration::from_secs(1) }
    }
}

struct ReplicationLagChecker {
    catalog: Arc<Catalog>,
    limit: Duration,
    copies: CopyLags,
    /// The end time of the run.
    end: Time,
    /// The finding of the latest violation.
    finding: Finding,
}

impl Checker for ReplicationLagChecker {
    fn reset(&mut self) {
        self.copies.reset();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.copies.on_signal(signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.end = finish.end.end;
        let mut changes = self.copies.changes(full_copies(&self.catalog));
        changes.retain(|slowest| !slowest.change.is_withdrawn);
        let late = changes.iter().filter(|SlowestCopy { change, .. }| {
            change.commit.at + self.limit < change.shown.map_or(self.end, |shown| shown.at)
        });
        // Changes that were shown late come before those that were never shown.
        let first = late.min_by_key(|SlowestCopy { change, .. }| {
            let shown = change.shown.as_ref().map(signal_order);
            (shown.is_none(), shown, signal_order(&change.commit))
        });
        let lags = || changes.iter().filter_map(|slowest| slowest.change.lag());
        let visible = pluralize(lags().count() as u64, "change", "changes");
        let note = round_times(format!(
            "{visible} replicated, maximum lag {}",
            lags().max().unwrap_or_default()
        ));
        if let Some(SlowestCopy { change, .. }) = first {
            self.finding = Finding::late(change.commit.at, self.limit);
            if change.shown.is_none() {
                self.finding.kind = FindingKind::Unfinished;
            }
        }
        let violation = first.map(|slowest| self.lag_witness(slowest));
        vec![check_result(LAG, violation, changes.len() as u64, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        self.finding.clone()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == LAG, "this check does not judge that")?;
        let cited = resolve_citations(witness, signals)?;
        let [
            (
                position,
                Signal {
                    at, what: SignalKind::Stated(_, Fact::Commits { number, key, .. }), ..
                },
            ),
        ] = cited.as_slice()
        else {
            return Err("one commit is needed".to_owned());
        };
        let mut copies = responsible_copies(signals, *key, full_copies(&self.catalog));
        if copies.is_empty() {
            let nodes = evidence::nodes(signals).into_iter();
            copies.extend(nodes.filter(|copy| exposures(signals, *copy, *key).next().is_some()));
        }
        let is_late = |copy: Option<NodeId>| {
            let exposures = || copy.into_iter().flat_map(|copy| exposures(signals, copy, *key));
            let first = exposures().next().map_or(signals.len(), |(index, _)| index);
            let shown = exposures().find(|(index, as_of)| index > position && as_of >= number);
            !is_deleted_in(signals, *position..first, *key)
                && *at + self.limit < shown.map_or(self.end, |(index, _)| signals[index].at)
        };
        let is_violated = if copies.is_empty() {
            is_late(None)
        } else {
            copies.into_iter().map(Some).any(is_late)
        };
        ensure(is_violated, "it was shown in time, may be yet, or was deleted unseen")
    }
}

// Checking.

impl ReplicationLagChecker {
    fn lag_witness(&self, SlowestCopy { change, copy }: &SlowestCopy) -> Witness {
        let CommittedChange { key, commit, .. } = change;
        let node = evidence::node_name(&self.catalog, commit);
        let copy = copy.map_or("a replica", |copy| self.catalog.node(copy));
        let description = match change.lag() {
            Some(lag) => format!("became visible at {copy} only after {lag}"),
            None => format!("never became visible at {copy}"),
        };
        let message = format!(
            "{node} committed a change to key {key} at {}, which {description} (limit {})",
            commit.at, self.limit
        );
        witness(message, &[*commit])
    }
}

// Witness recheck.

/// Returns whether the source database deleted `key` within `signals[range]`.
fn is_deleted_in(signals: &[Signal], range: std::ops::Range<usize>, key: u32) -> bool {
    evidence::emitted_facts(signals).any(|(index, node, fact)| {
        range.contains(&index)
            && fact == Fact::Lacks { key }
            && matches!(commit_scope_at(signals, node, index), Some(CommitScope::Commit(_)))
    })
}

/// Iterates over the versions of `key` that became visible at replica `copy`, as (index in
/// `signals`, commit number).
fn exposures(signals: &[Signal], copy: NodeId, key: u32) -> impl Iterator<Item = (usize, u64)> {
    evidence::emitted_facts(signals).filter_map(move |(index, node, fact)| {
        let (Fact::Holds { key: of, .. } | Fact::Lacks { key: of }) = fact else { return None };
        match ((node, of) == (copy, key)).then(|| commit_scope_at(signals, node, index))?? {
            CommitScope::Copy(number) => Some((index, number)),
            CommitScope::Commit(_) => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    /// Builds a trace in which the source database writes key 5 in commit 2 at time 0, and the
    /// replica applies commit `number`, deleting the key, at `visible_at` ms.
    fn commit_then_copy(visible_at: u64, number: u64) -> Vec<Signal> {
        to_timed_signals(&[
            (0, fact(C, Fact::Commits { number: 2, key: 5, event: 2 })),
            (0, source_stores_row()),
            (visible_at, fact(P1, Fact::Applied(number))),
            (visible_at, fact(P1, Fact::Lacks { key: 5 })),
        ])
    }

    #[test]
    fn a_change_or_a_later_one_becomes_visible_within_the_limit() {
        let case = CheckCase { settings: r#"(limit: "20ms")"#, ..CheckCase::of("CopyLag") };
        case.expect_verdict(LAG, &commit_then_copy(20, 2), "holds");
        case.expect_verdict(LAG, &commit_then_copy(20, 3), "holds");
        let first_late = case.expect_verdict(LAG, &commit_then_copy(21, 2), "violated");
        assert_eq!(
            witness_message(first_late),
            "c committed a change to key 5 at 0s, which became visible at a replica only after \
             21ms (limit 20ms)"
        );
        let overdue = case.expect_verdict(LAG, &commit_then_copy(20, 1), "violated");
        assert_eq!(
            witness_message(overdue),
            "c committed a change to key 5 at 0s, which never became visible at a replica (limit \
             20ms)"
        );
        case.expect_verdict(LAG, &to_signals(&[]), "not_exercised");
    }

    #[test]
    fn the_slowest_copy_determines_the_lag() {
        let case = CheckCase { settings: r#"(limit: "20ms")"#, ..CheckCase::of("CopyLag") };
        let row = |node| fact(node, Fact::Holds { key: 5, value: 7, beside: 0 });
        let shows = |at, node| [(at, fact(node, Fact::Applied(1))), (at, row(node))];
        let commit =
            [(0, fact(C, Fact::Commits { number: 1, key: 5, event: 1 })), (0, source_stores_row())];
        let trace = |at| to_timed_signals(&[commit, shows(1, P1), shows(at, P2)].concat());
        assert_eq!(
            case.expect_verdict(LAG, &trace(20), "holds").note,
            "1 change replicated, maximum lag 20ms"
        );
        assert_eq!(
            witness_message(case.expect_verdict(LAG, &trace(21), "violated")),
            "c committed a change to key 5 at 0s, which became visible at p2 only after 21ms \
             (limit 20ms)"
        );
    }

    #[test]
    fn row_deleted_before_any_copy_exposed_it_is_not_late() {
        let case = CheckCase { settings: r#"(limit: "20ms")"#, ..CheckCase::of("CopyLag") };
        let commits = |number| fact(C, Fact::Commits { number, key: 5, event: number });
        let deleted = fact(C, Fact::Lacks { key: 5 });
        let seen = [(1, fact(P1, Fact::Applied(1))), (1, deleted_at(P1))];
        let later = [(30, commits(4)), (31, fact(P1, Fact::Applied(4))), (31, deleted_at(P1))];
        let source = [(2, commits(2)), (2, source_stores_row()), (3, commits(3)), (3, deleted)];
        case.expect_verdict(LAG, &to_timed_signals(&[&source[..], &later].concat()), "holds");
        case.expect_verdict(LAG, &to_timed_signals(&[&seen[..], &source[..]].concat()), "violated");
    }

    fn source_stores_row() -> SignalKind {
        fact(C, Fact::Holds { key: 5, value: 7, beside: 0 })
    }

    fn deleted_at(node: u16) -> SignalKind {
        fact(node, Fact::Lacks { key: 5 })
    }

    #[test]
    fn change_still_within_the_limit_is_not_late() {
        let case = CheckCase { settings: r#"(limit: "1s")"#, ..CheckCase::of("CopyLag") };
        case.expect_verdict(LAG, &commit_then_copy(20, 1), "holds");
    }

    #[test]
    fn restart_clears_the_commit_scope() {
        let case = CheckCase { settings: r#"(limit: "20ms")"#, ..CheckCase::of("CopyLag") };
        let applied = fact(P1, Fact::Applied(2));
        let commits = fact(C, Fact::Commits { number: 2, key: 5, event: 2 });
        let trace = |replayed: &[(u64, SignalKind)]| {
            let before = [(0, commits), (0, source_stores_row()), (1, applied)];
            let booted = [(2, crash(P1)), (3, boot(P1))];
            to_timed_signals(&[&before[..], &booted, replayed, &[(4, deleted_at(P1))]].concat())
        };
        case.expect_verdict(LAG, &trace(&[]), "violated");
        case.expect_verdict(LAG, &trace(&[(3, as_replay(applied))]), "holds");
    }
}
