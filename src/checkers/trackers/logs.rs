//! Tracks unsynced log entries and the lag of each log replica.
//!
//! ```text
//!   primary   1 2 3 ┃ 4 5      synced up to 3: a crash now would lose two changes
//!   replica   1 2              three changes behind, lagging since change 3 was logged
//! ```
//!
//! A node that recovers counts as a primary from then on, so a promoted replica is no longer
//! reported. Entries lost in a crash do not count towards any replica's lag.
//!
//! Limits: a single log, with one writer at a time.

use crate::checkers::trackers::prelude::*;

/// The lag of a log replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLag {
    /// The number of changes not yet applied.
    pub changes: u64,
    /// The time at which the oldest unapplied change was first logged.
    pub since: Option<Time>,
}

/// Tracks the logged, synced and applied position of each node.
#[derive(Clone, Debug, Default)]
pub struct LogTracker {
    /// The last LSN in each node's log.
    logged: Table<NodeId, u64>,
    /// The last durable LSN of each node.
    synced: Table<NodeId, u64>,
    /// The last LSN applied by each replica.
    applied: Table<NodeId, u64>,
    /// The time at which each LSN was first logged.
    first_logged_at: Table<u64, Time>,
}

impl LogTracker {
    /// Processes a checker event. Returns whether it concerned a log.
    pub fn on_signal(&mut self, signal: &Signal) -> bool {
        let is_log_signal = match signal.what {
            SignalKind::Stated(node, fact) => self.on_fact(node, fact, signal.at),
            SignalKind::Crashed(node) => self.on_crash(node),
            _ => false,
        };
        if is_log_signal {
            let head = self.head();
            let is_truncated = |lsn: &u64| *lsn > head;
            while let Some(lsn) =
                self.first_logged_at.last().map(|(lsn, _)| *lsn).filter(is_truncated)
            {
                self.first_logged_at.remove(&lsn);
            }
        }
        is_log_signal
    }

    /// Drops a crashed node's unsynced log records, so that they no longer count as at risk of
    /// loss.
    fn on_crash(&mut self, node: NodeId) -> bool {
        let synced = self.synced.get(&node).copied().unwrap_or(0);
        self.logged.get_mut(&node).is_some_and(|logged| {
            *logged = synced.min(*logged);
            true
        })
    }

    fn on_fact(&mut self, node: NodeId, fact: Fact, at: Time) -> bool {
        match fact {
            Fact::Logged { lsn, .. } => {
                self.logged.insert(node, lsn);
                self.first_logged_at.or_insert_with(lsn, || at);
            }
            Fact::Synced(last_lsn) => {
                let synced = self.synced.entry_or_default(node);
                *synced = last_lsn.max(*synced);
            }
            Fact::Recovered(last_lsn) => {
                // Later entries on other nodes are not part of the active log.
                self.logged.values_mut().for_each(|logged| *logged = last_lsn.min(*logged));
                self.logged.insert(node, last_lsn);
                self.synced.insert(node, last_lsn);
                self.applied.remove(&node);
            }
            Fact::Applied(lsn) => _ = self.applied.insert(node, lsn),
            _ => return false,
        }
        true
    }

    /// Returns the highest LSN in any log.
    fn head(&self) -> u64 {
        self.logged.values().max().copied().unwrap_or(0)
    }

    /// Returns the maximum number of changes that a single crash would lose.
    pub fn at_risk(&self) -> u64 {
        let unsynced = |(node, logged): (&NodeId, &u64)| {
            logged.saturating_sub(self.synced.get(node).copied().unwrap_or(0))
        };
        self.logged.iter().map(unsynced).max().unwrap_or(0)
    }

    /// Returns the lag of each replica. Empty if no node writes a log, as when rows are replicated.
    pub fn copies(&self) -> impl Iterator<Item = (NodeId, LogLag)> {
        let head = self.head();
        let copies = self.applied.iter().filter(|_| !self.logged.is_empty());
        copies.map(move |(&node, &applied)| {
            let since = self.first_logged_at.range(applied + 1..).next().map(|(_, at)| *at);
            (node, LogLag { changes: head.saturating_sub(applied), since })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::EventId;

    const PRIMARY: NodeId = NodeId(0);
    const COPY: NodeId = NodeId(1);

    fn signal_at(at: u64, what: SignalKind) -> Signal {
        Signal { at: Time::from_nanos(at), event: EventId(1), what }
    }

    #[test]
    fn unsynced_entries_are_at_risk_until_sync_or_recovery() {
        let mut logs = LogTracker::default();
        let logged = |lsn| Fact::Logged { lsn, key: 0, value: 0 };
        for (at, node, fact, risk, lag) in [
            (1, PRIMARY, logged(1), 1, None),
            (2, PRIMARY, logged(2), 2, None),
            (3, PRIMARY, Fact::Synced(1), 1, None),
            (4, COPY, Fact::Applied(1), 1, Some((1, 2))),
            (5, PRIMARY, logged(3), 2, Some((2, 2))),
            (6, COPY, Fact::Applied(2), 2, Some((1, 5))),
            (7, PRIMARY, Fact::Recovered(1), 0, Some((0, 0))),
        ] {
            assert!(logs.on_signal(&signal_at(at, SignalKind::Stated(node, fact))));
            let since = |at| (at > 0).then(|| Time::from_nanos(at));
            let lag = lag.map(|(changes, at)| (COPY, LogLag { changes, since: since(at) }));
            assert_eq!((logs.at_risk(), logs.copies().next()), (risk, lag), "after {fact:?}");
        }
        assert!(!logs.on_signal(&signal_at(8, SignalKind::Stated(PRIMARY, Fact::Accepted(1)))));
        assert!(logs.on_signal(&signal_at(9, SignalKind::Stated(PRIMARY, logged(2)))));
        assert!(logs.on_signal(&signal_at(9, SignalKind::Crashed(PRIMARY))));
        assert_eq!(logs.at_risk(), 0, "lost entries are no longer at risk");
    }

    #[test]
    fn row_replication_reports_no_log_lag() {
        let mut logs = LogTracker::default();
        assert!(logs.on_signal(&signal_at(1, SignalKind::Stated(COPY, Fact::Applied(7)))));
        assert_eq!(logs.copies().next(), None);
    }
}
