//! Tracks the authoritative log across recoveries and failovers, and the status of each write in
//! it.
//!
//! ```text
//!   p1  logged 1 2 3 4 5 6 ─╳ boot ── recovered 4 ── logged 5′ 6′ ─╳
//!   p2      applied 1 2 3 4                             applied 5′    recovered 5 ── logged 6″ …
//!
//!   log       1 2 3 4 5 6   ──▶   1 2 3 4   ──▶   1 2 3 4 5′ 6′   ──▶   1 2 3 4 5′   ──▶   … 6″
//!                                 own recovery: 5 6 lost               takeover: 6′ lost
//! ```
//!
//! Three checkers share this tracker to learn which writes were lost and why. The first node to log
//! is the primary. Another node that recovers takes over, and later writes of the deposed primary
//! are not part of the log. A write is identified by its key and value; the tracker records its
//! position or the cause of its loss. Comparing nodes' logs by position would confuse different
//! changes that two nodes logged at the same LSN.
//!
//! In protocols with terms, the log of the newest term's leader becomes authoritative (see
//! `node_logs.rs`). A suffix that one primary truncated can therefore return with the next.
//!
//! Limits: one log per run. Writes of the same value to a key count as one, which is lost only with
//! its first log entry, unless a takeover has lost the first before the second is logged. A follower
//! must not emit a recovery when it restarts.

mod node_logs;

use node_logs::{NodeLogs, PendingFact, TermStatus, common_prefix_len};

use super::{
    evidence::node_of,
    verdicts::{ByNode, signal_order},
};
use crate::{
    base::{
        order::Order as _,
        table::{DenseMap, Set, StableHashMap},
    },
    checkers::prelude::*,
};

/// Identifies a write by its key and value.
pub(crate) type WriteId = (u32, i64);

/// The effect of a checker event on the authoritative log.
#[derive(Clone, Debug)]
pub(crate) enum LogEvent {
    /// The event is irrelevant to the checkers.
    Irrelevant,
    /// A logged change left a gap or overwrote an existing position.
    Misplaced,
    /// A node recovered a log and began serving.
    Recovery(RecoveryInfo),
    /// A write was acknowledged to its client.
    Acknowledged(WriteId),
    /// A client read the value of a write.
    Read(WriteId),
    /// A former primary, already replaced by failover, logged an already acknowledged write.
    LoggedByDeposed(WriteId),
}

/// A crash recovery or failover, and its effect on the authoritative log.
#[derive(Clone, Debug)]
pub(crate) struct RecoveryInfo {
    /// The recovering node.
    pub(crate) node: NodeId,
    /// The last recovered LSN.
    pub(crate) last_lsn: u64,
    /// Whether the node recovered its own log or took over from another node.
    pub(crate) cause: LossCause,
    /// The length of the authoritative log before the recovery.
    pub(crate) previous_length: u64,
    /// The last LSN up to which the previous log is preserved.
    pub(crate) preserved_lsn: u64,
    /// The highest LSN that the node had reported before the recovery.
    pub(crate) reached: u64,
    /// The highest LSN that the node had synced before the recovery.
    pub(crate) synced: u64,
    /// The writes dropped from the log that clients may have observed.
    pub(crate) lost: Vec<WriteId>,
    /// The observed writes that the node may have kept, at positions that never fitted the log.
    pub(crate) undecided: Vec<WriteId>,
}

/// The reason a write is missing from the authoritative log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossCause {
    /// The primary recovered without the write.
    OwnRecovery,
    /// A failover promoted a node that lacked the write.
    Takeover,
    /// The write was logged by a deposed primary.
    DeposedPrimary,
}

/// The status of a write at its client and in the log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WriteStatus {
    pub(crate) invoked: Option<Signal>,
    /// The LSN and checker event of the write's first log entry. Replaced if the write is lost and
    /// logged again.
    pub(crate) logged: Option<(u64, Signal)>,
    pub(crate) acked: Option<Signal>,
    /// Like `acked`, but a later equal write does not clear it. Only metrics read it.
    was_acked: bool,
    /// The completion of the first read that returned the write.
    pub(crate) read: Option<Signal>,
    pub(crate) lost: Option<(LossCause, Signal)>,
    /// The write's latest log entry on any node, used when a new leader's log restores the write.
    latest_entry: Option<Signal>,
    /// Whether a former primary has a copy of the write that a takeover has lost.
    has_former_copy: bool,
    pub(crate) ack_origin: Origin,
    pub(crate) read_origin: Origin,
}

/// Whether an observation of a write stems from a copy that a takeover has lost.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    /// It precedes that takeover, and so says nothing about an equal write that is logged later.
    is_stale: bool,
    /// It may be a late response of the former primary.
    pub(crate) is_ambiguous: bool,
}

/// One node's applied and synced LSNs in the authoritative log.
#[derive(Clone, Copy, Debug, Default)]
struct NodeProgress {
    synced: u64,
    /// The highest LSN that the node has applied.
    applied: u64,
    /// The LSN applied most recently. It can be below `applied` after a restart.
    position: u64,
    /// Whether the node has logged and applied nothing since its restart, so all its state is
    /// durable.
    from_disk: bool,
}

/// The log of the current primary, tracked across recoveries and failovers, and the writes that
/// clients have observed.
#[derive(Clone, Debug, Default)]
pub(crate) struct AuthoritativeLog {
    changes: Vec<Signal>,
    /// The indices of each key's changes, in order. Every recovery looks up the latest values.
    indices_by_key: Table<u32, List<usize>>,
    primary: Option<NodeId>,
    nodes: ByNode<NodeProgress>,
    pending: DenseMap<OpId, Operation>,
    /// The pending operations that a former primary may have answered.
    pending_at_takeover: Set<OpId>,
    /// The status of each write. A hash map, since keys arrive unordered and a sorted table is
    /// slow.
    writes: StableHashMap<WriteId, WriteStatus>,
    /// Writes acknowledged or read before any node logged them, since the last recovery.
    unlogged: Vec<WriteId>,
    node_logs: NodeLogs,
}

impl AuthoritativeLog {
    pub(crate) fn reset(&mut self) {
        self.changes.clear();
        self.indices_by_key.clear();
        self.unlogged.clear();
        self.primary = None;
        self.nodes.iter_mut().for_each(|progress| *progress = NodeProgress::default());
        self.pending.clear();
        self.pending_at_takeover.clear();
        self.writes.clear();
        self.node_logs = NodeLogs::default();
    }

    /// Processes a checker event. Ignores facts that a restarting node replays from its log
    /// records.
    pub(crate) fn on_signal(&mut self, signal: &Signal) -> LogEvent {
        let previous = std::mem::take(&mut self.node_logs.pending);
        match signal.what {
            SignalKind::Stated(node, fact) => return self.on_fact(node, fact, previous, signal),
            SignalKind::Booted(node) => self.nodes.of(node).from_disk = true,
            SignalKind::Invoked(op, _, operation) => {
                self.pending.insert(op, operation);
                if let Operation::Write { key, value } = operation {
                    self.writes.entry_or_default((key, value)).invoked.get_or_insert(*signal);
                }
            }
            SignalKind::Ended(op, outcome) => return self.on_end(op, outcome, signal),
            _ => {}
        }
        LogEvent::Irrelevant
    }

    /// Processes a fact that a node reported. `previous` is the preceding fact, if this one may
    /// complete it.
    fn on_fact(
        &mut self,
        node: NodeId,
        fact: Fact,
        previous: PendingFact,
        signal: &Signal,
    ) -> LogEvent {
        match fact {
            Fact::Logged { lsn, key, value } => {
                self.node_logs.set_entry(node, lsn, (key, value));
                return self.on_logged(node, lsn, key, value, signal);
            }
            Fact::Synced(last_lsn) => {
                let progress = self.nodes.of(node);
                progress.synced = progress.synced.max(last_lsn);
            }
            Fact::Applied(lsn) => {
                self.node_logs.pending = PendingFact::Replicated(node, lsn);
                let progress = self.nodes.of(node);
                (progress.applied, progress.position) = (progress.applied.max(lsn), lsn);
                progress.from_disk = false;
            }
            Fact::Holds { key, value, .. } => {
                if let PendingFact::Replicated(by, lsn) = previous
                    && by == node
                {
                    self.node_logs.set_entry(node, lsn, (key, value));
                }
            }
            Fact::Own { .. } => self.node_logs.on_custom_fact(signal),
            Fact::Recovered(last_lsn) => {
                let event = match self.node_logs.observe_term(node, previous) {
                    TermStatus::NoTerms => {
                        LogEvent::Recovery(self.recover(node, last_lsn, &[], signal))
                    }
                    TermStatus::Newest => {
                        LogEvent::Recovery(self.adopt_leader_log(node, last_lsn, signal))
                    }
                    TermStatus::Outdated => LogEvent::Irrelevant,
                };
                self.node_logs.truncate(node, last_lsn);
                return event;
            }
            _ => {}
        }
        LogEvent::Irrelevant
    }

    fn on_logged(
        &mut self,
        node: NodeId,
        lsn: u64,
        key: u32,
        value: i64,
        signal: &Signal,
    ) -> LogEvent {
        let known = self.change(lsn).is_some_and(|(there, _)| there == (key, value));
        self.nodes.of(node).from_disk = false;
        let write = self.writes.entry_or_default((key, value));
        write.latest_entry = Some(*signal);
        if *self.primary.get_or_insert(node) != node {
            if !known && write.logged.is_none() {
                write.lost = Some((LossCause::DeposedPrimary, *signal));
                write.has_former_copy = true;
                if write.acked.is_some() {
                    return LogEvent::LoggedByDeposed((key, value));
                }
            }
            return LogEvent::Irrelevant;
        }
        if lsn != self.changes.len() as u64 + 1 {
            return if known { LogEvent::Irrelevant } else { LogEvent::Misplaced };
        }
        write.acked.take_if(|_| write.ack_origin.is_stale);
        write.read.take_if(|_| write.read_origin.is_stale);
        self.append(*signal);
        let progress = self.nodes.of(node);
        progress.applied = progress.applied.max(lsn);
        progress.position = progress.applied;
        LogEvent::Irrelevant
    }

    /// Appends a change to the authoritative log.
    fn append(&mut self, logged: Signal) {
        let Some(id) = write_id(&logged) else { return };
        self.indices_by_key.entry_or_default(id.0).push(self.changes.len());
        self.changes.push(logged);
        let write = self.writes.entry_or_default(id);
        if !write.is_in_log() {
            (write.logged, write.lost) = (Some((self.changes.len() as u64, logged)), None);
            (write.ack_origin.is_stale, write.read_origin.is_stale) = (false, false);
        }
    }

    /// Makes the log of the newest term's leader authoritative: keeps the common prefix, then
    /// appends the leader's own suffix.
    fn adopt_leader_log(&mut self, node: NodeId, last_lsn: u64, signal: &Signal) -> RecoveryInfo {
        let reported = self.node_logs.log(node);
        let reached = self.node_logs.match_len(node, &self.changes) as u64;
        let end = usize::try_from(last_lsn).unwrap_or(usize::MAX);
        let mut log: Vec<WriteId> = reported.iter().take(end).copied().collect();
        let unreported = self.changes.iter().take(end).skip(log.len());
        log.extend(unreported.filter_map(write_id));
        let restored = log.split_off(common_prefix_len(&self.changes, &log));
        let recovered = self.recover(node, log.len() as u64, &restored, signal);
        self.node_logs.adopt(node, log.len(), last_lsn);
        for write in restored {
            if let Some(logged) = self.writes.get(&write).and_then(|write| write.latest_entry) {
                self.append(logged);
            }
        }
        self.primary = Some(node);
        RecoveryInfo { last_lsn, reached, ..recovered }
    }

    /// Makes `node` the primary with the log up to `last_lsn`. Writes in `restored` do not count as
    /// lost.
    fn recover(
        &mut self,
        node: NodeId,
        last_lsn: u64,
        restored: &[WriteId],
        signal: &Signal,
    ) -> RecoveryInfo {
        let length = self.length();
        let cause = match self.primary {
            Some(other) if other != node && length > 0 => LossCause::Takeover,
            _ => LossCause::OwnRecovery,
        };
        if cause == LossCause::Takeover {
            self.pending_at_takeover = self.pending.keys().copied().collect();
        }
        self.primary = Some(node).filter(|_| length > 0);
        let NodeProgress { synced, applied, .. } = *self.nodes.of(node);
        for progress in self.nodes.iter_mut() {
            (progress.synced, progress.applied) =
                (progress.synced.min(last_lsn), progress.applied.min(last_lsn));
            progress.position = progress.position.min(last_lsn);
        }
        let progress = self.nodes.of(node);
        (progress.applied, progress.position) = (last_lsn, last_lsn);
        if progress.from_disk {
            progress.synced = last_lsn;
        }
        let candidates = self.truncate(last_lsn);
        let is_undecided = |id: &WriteId| {
            cause == LossCause::OwnRecovery
                && self.write(*id).is_some_and(|write| write.is_misplaced_in(signal))
        };
        let (undecided, mut lost): (Vec<WriteId>, Vec<WriteId>) =
            candidates.into_iter().partition(is_undecided);
        self.unlogged.extend(&undecided);
        lost.retain(|id| {
            let write = self.writes.get_mut(id).filter(|write| write.lost.is_none());
            let write = write.filter(|_| !restored.contains(id));
            let write = write.filter(|write| write.logged.is_none_or(|(lsn, _)| lsn > last_lsn));
            write.map(|write| write.lose(cause, signal)).is_some()
        });
        let reached = synced.max(applied);
        RecoveryInfo {
            node,
            last_lsn,
            cause,
            previous_length: length,
            preserved_lsn: last_lsn,
            reached,
            synced,
            lost,
            undecided,
        }
    }

    /// Truncates the log and returns the writes that may be lost, sorted: the truncated ones and
    /// those never logged. This avoids scanning all writes.
    fn truncate(&mut self, last_lsn: u64) -> Vec<WriteId> {
        let last_lsn = usize::try_from(last_lsn).unwrap_or(usize::MAX).min(self.changes.len());
        let mut candidates = std::mem::take(&mut self.unlogged);
        for id in self.changes.drain(last_lsn..).filter_map(|change| write_id(&change)) {
            self.indices_by_key.entry_or_default(id.0).pop();
            candidates.push(id);
        }
        candidates.order();
        candidates.dedup();
        candidates
    }

    fn on_end(&mut self, op: OpId, outcome: OpOutcome, signal: &Signal) -> LogEvent {
        let spans_takeover = self.pending_at_takeover.remove(&op);
        let (Some(operation), OpOutcome::Ok(answer)) = (self.pending.remove(&op), outcome) else {
            return LogEvent::Irrelevant;
        };
        let (id, event) = match (operation, answer) {
            (Operation::Write { key, value }, _) => {
                ((key, value), LogEvent::Acknowledged((key, value)))
            }
            // A read of 0 may have seen the initial value instead of a write.
            (Operation::Read { key }, Some(value)) if value != 0 => {
                ((key, value), LogEvent::Read((key, value)))
            }
            _ => return LogEvent::Irrelevant,
        };
        let Some(write) = self.writes.get_mut(&id) else { return LogEvent::Irrelevant };
        if write.logged.is_none() {
            self.unlogged.push(id);
        }
        write.was_acked |= matches!(event, LogEvent::Acknowledged(_));
        let may_be_from_former_primary = spans_takeover && write.has_former_copy;
        let (first, origin) = match event {
            LogEvent::Acknowledged(_) => (&mut write.acked, &mut write.ack_origin),
            _ => (&mut write.read, &mut write.read_origin),
        };
        if first.is_none() || origin.is_stale || origin.is_ambiguous {
            *first = Some(*signal);
            *origin = Origin { is_stale: false, is_ambiguous: may_be_from_former_primary };
        }
        event
    }

    /// Returns the number of changes in the log.
    pub(crate) fn length(&self) -> u64 {
        self.changes.len() as u64
    }

    /// Returns the change at `lsn`.
    pub(crate) fn change(&self, lsn: u64) -> Option<(WriteId, &Signal)> {
        let signal = self.changes.get(usize::try_from(lsn).ok()?.checked_sub(1)?)?;
        Some((write_id(signal)?, signal))
    }

    /// Returns each key's latest value and the change that wrote it.
    pub(crate) fn latest_values(&self) -> Table<u32, (i64, Signal)> {
        let last = self.indices_by_key.iter().filter_map(|(&key, indices)| {
            let change = self.changes[*indices.last()?];
            Some((key, (write_id(&change)?.1, change)))
        });
        last.collect()
    }

    /// Returns the status of a write that was invoked or logged.
    pub(crate) fn write(&self, id: WriteId) -> Option<&WriteStatus> {
        self.writes.get(&id)
    }

    /// Counts the writes that satisfy a predicate.
    pub(crate) fn count_writes(&self, predicate: impl Fn(&WriteStatus) -> bool) -> u64 {
        self.writes.entries().iter().filter(|(_, write)| predicate(write)).count() as u64
    }

    /// Returns whether any write satisfies a predicate.
    pub(crate) fn any_write(&self, predicate: impl Fn(&WriteStatus) -> bool) -> bool {
        self.writes.entries().iter().any(|(_, write)| predicate(write))
    }

    /// Returns the write in `among` for which `when` gives the earliest checker event.
    pub(crate) fn earliest(
        &self,
        among: &[WriteId],
        when: impl Fn(&WriteStatus) -> Option<Signal>,
    ) -> Option<WriteId> {
        let timed = among.iter().filter_map(|id| Some((when(self.write(*id)?)?, *id)));
        timed.min_by_key(|(signal, _)| signal_order(signal)).map(|(_, id)| id)
    }

    /// Returns the current primary, if any.
    pub(crate) fn primary(&self) -> Option<NodeId> {
        self.primary
    }

    /// Returns the highest LSN that the node knows to be synced.
    pub(crate) fn synced(&self, node: NodeId) -> u64 {
        self.nodes.get(node).map_or(0, |progress| progress.synced)
    }

    /// Returns the LSN that the node most recently applied or logged.
    pub(crate) fn position(&self, node: NodeId) -> u64 {
        self.nodes.get(node).map_or(0, |progress| progress.position)
    }

    /// Returns whether `lsn` is the next change for the node to apply. After a restart the node may
    /// resume from any position it had reached.
    pub(crate) fn is_next(&self, node: NodeId, lsn: u64) -> bool {
        let NodeProgress { applied, position, from_disk, .. } =
            self.nodes.get(node).copied().unwrap_or_default();
        lsn == position + 1 || from_disk && (1..=applied + 1).contains(&lsn)
    }

    /// Hashes all state that affects the handling of later checker events.
    pub(crate) fn fold(&self, fold: &mut StableHasher) {
        fold.word(self.primary.map_or(0, |node| u64::from(node.0) + 1));
        fold.word(self.length());
        for change in &self.changes {
            let node = node_of(&change.what).map_or(0, |node| u64::from(node.0));
            let (key, value) = write_id(change).unwrap_or_default();
            fold.words([node, u64::from(key), value.cast_unsigned()]);
        }
        for (node, progress) in self.nodes.iter() {
            fold.words([u64::from(node.0), u64::from(progress.from_disk)]);
            fold.words([progress.synced, progress.applied, progress.position]);
        }
        fold.word(self.pending.len() as u64);
        self.pending.keys().for_each(|op| fold.word(u64::from(op.0)));
        self.pending_at_takeover.iter().for_each(|op| fold.word(u64::from(op.0)));
        let mut writes: Vec<_> = self.writes.entries().iter().collect();
        writes.order_by_key(|(id, _)| *id);
        for ((key, value), write) in writes {
            let lost = write.lost.map_or(0, |(cause, _)| cause as u64 + 1);
            let lsn = write.logged.map_or(0, |(lsn, _)| lsn);
            fold.words([u64::from(*key), value.cast_unsigned(), lsn, lost]);
            fold.words([write.acked.is_some(), write.read.is_some()].map(u64::from));
            if write.has_former_copy {
                for origin in [write.ack_origin, write.read_origin] {
                    fold.words([origin.is_stale, origin.is_ambiguous].map(u64::from));
                }
            }
            if let Some((author, lsn)) = write.misplaced_entry() {
                fold.words([u64::from(author.0), lsn]);
            }
        }
        self.node_logs.fold(&self.changes, fold);
    }
}

impl WriteStatus {
    /// Returns whether the write is in the authoritative log.
    fn is_in_log(&self) -> bool {
        self.logged.is_some() && self.lost.is_none()
    }

    fn lose(&mut self, cause: LossCause, recovery: &Signal) {
        self.lost = Some((cause, *recovery));
        if cause == LossCause::Takeover && self.logged.is_some() {
            self.has_former_copy = true;
            self.ack_origin.is_stale = self.acked.is_some();
            self.read_origin.is_stale = self.read.is_some();
        }
    }

    /// Returns the author and LSN of the write's latest entry, if none has fitted the log.
    fn misplaced_entry(&self) -> Option<(NodeId, u64)> {
        let entry = self.latest_entry.filter(|_| self.logged.is_none() && self.lost.is_none())?;
        match entry.what {
            SignalKind::Stated(author, Fact::Logged { lsn, .. }) => Some((author, lsn)),
            _ => None,
        }
    }

    /// Returns whether the log of a recovery reaches the write's misplaced entry.
    fn is_misplaced_in(&self, recovery: &Signal) -> bool {
        let SignalKind::Stated(node, Fact::Recovered(last_lsn)) = recovery.what else {
            return false;
        };
        self.misplaced_entry().is_some_and(|(author, lsn)| author == node && lsn <= last_lsn)
    }
}

/// Counts acknowledged writes that were lost, for metrics.
#[derive(Clone, Debug, Default)]
pub struct LostWriteCounter(AuthoritativeLog);

impl LostWriteCounter {
    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        self.0.reset();
    }

    /// Processes a checker event.
    pub fn on_signal(&mut self, signal: &Signal) {
        self.0.on_signal(signal);
    }

    /// Returns the number of acknowledged writes missing from the authoritative log.
    pub fn acknowledged(&self) -> u64 {
        self.0.count_writes(|write| write.was_acked && write.lost.is_some())
    }
}

/// Returns the id of the write in a `Logged` event.
pub(crate) fn write_id(logged: &Signal) -> Option<WriteId> {
    match logged.what {
        SignalKind::Stated(_, Fact::Logged { key, value, .. }) => Some((key, value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::{log::*, *};

    #[test]
    fn a_write_that_two_takeovers_lose_counts_as_lost() {
        let first = [write(1, 7), logged(P1, 1, 7), ack(1), crash(P1), recovered(P2, 0)];
        let second = [logged(P2, 1, 7), crash(P2), boot(P1), recovered(P1, 0)];
        let mut counter = LostWriteCounter::default();
        for signal in to_signals(&[&first[..], &second].concat()) {
            counter.on_signal(&signal);
        }
        assert_eq!(counter.acknowledged(), 1);
    }

    #[test]
    fn state_hash_depends_on_whether_the_log_has_a_primary() {
        let fold_of = |trace: &[SignalKind]| {
            let mut log = AuthoritativeLog::default();
            for signal in to_signals(trace) {
                log.on_signal(&signal);
            }
            let mut fold = StableHasher::NEW;
            log.fold(&mut fold);
            fold.end()
        };
        // Recovering an empty log leaves it without a primary.
        let served = [logged(C, 1, 7), crash(C), boot(C), recovered(C, 0)];
        let free = [&served[..], &[crash(C), boot(C), recovered(C, 0)]].concat();
        assert_ne!(fold_of(&served), fold_of(&free));
    }
}
