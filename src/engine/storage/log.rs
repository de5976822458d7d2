//! A node's log of typed records, the storage model that most protocols use.
//!
//! ```text
//!   1 ─ 2 ─ 3 ─ 4 │ 5 ─ 6 ─ 7          after a crash: 1‥4 and a prefix of 5‥7
//!         durable ┘         └ written
//! ```
//!
//! A force makes all earlier records durable. A power failure keeps a *prefix* of the unsynced
//! tail; a torn record is truncated. Arbitrary subsets survive only in raw files, because a
//! checksummed log never replays a record without its predecessor.
//!
//! A crash of the process alone keeps the whole tail and syncs it. To the protocol this equals a
//! power failure that loses nothing, so the explorer covers both.
//!
//! The log also tracks which records have been reported to the checkers.

use crate::base::{draws::below, ids::EventId, ids::Lsn};

/// Whether a log record was written with or without an fsync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteMode {
    /// Later effects wait until the record is durable.
    Forced,
    /// The record becomes durable with a later force, if any.
    Unforced,
}

/// A record, its write mode and the event that appended it.
#[derive(Clone, Debug)]
pub(crate) struct LogEntry<R> {
    pub(crate) record: R,
    pub(crate) mode: WriteMode,
    pub(crate) event: EventId,
}

/// One node's log.
#[derive(Clone, Debug)]
pub(crate) struct Log<R> {
    entries: Vec<LogEntry<R>>,
    /// Position of the last record that a checkpoint replaced.
    base: Lsn,
    durable: Lsn,
    /// The last position on stable storage. It trails `durable` after a falsely acknowledged sync.
    stable: Lsn,
    emitted: Lsn,
    /// Whether a failed fsync left a gap in the log, so that `stable` cannot advance.
    has_gap: bool,
    /// The number of wipes, and of crashes that lost a record on which the node had acted.
    losses: u16,
    /// Records that a checkpoint or a crash removed, until their slots are freed.
    dropped: Vec<R>,
}

/// Counts of the unsynced records that a crash kept and lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogCrashCounts {
    /// Records lost with the tail.
    pub(crate) lost: u32,
    /// Unsynced records that survived.
    pub(crate) kept: u32,
    /// Lost records that the disk had acknowledged as durable.
    pub(crate) lost_acknowledged: u32,
}

impl<R> Log<R> {
    pub(crate) fn new() -> Self {
        let none = Lsn(0);
        let entries = Vec::new();
        let has_gap = false;
        Self {
            entries,
            base: none,
            durable: none,
            stable: none,
            emitted: none,
            has_gap,
            losses: 0,
            dropped: Vec::new(),
        }
    }

    /// Empties the log, as on a new disk.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        (self.base, self.durable, self.stable, self.emitted) = (Lsn(0), Lsn(0), Lsn(0), Lsn(0));
        (self.has_gap, self.losses) = (false, 0);
    }

    /// Empties the log during a run, retaining the records until their slots are freed.
    pub(crate) fn wipe(&mut self) {
        let losses = self.losses.saturating_add(1);
        self.truncate(0);
        self.clear();
        self.losses = losses;
    }

    pub(crate) fn losses(&self) -> u16 {
        self.losses
    }

    fn truncate(&mut self, len: usize) {
        self.dropped.extend(self.entries.drain(len..).map(|entry| entry.record));
    }

    /// Drains the records that were removed.
    pub(crate) fn dropped(&mut self) -> impl Iterator<Item = R> {
        self.dropped.drain(..)
    }

    /// Returns the position of the last record.
    pub(crate) fn end(&self) -> Lsn {
        Lsn(self.base.0 + self.entries.len() as u32)
    }

    pub(crate) fn durable(&self) -> Lsn {
        self.durable
    }

    /// Returns the position before the first retained record.
    pub(crate) fn base(&self) -> Lsn {
        self.base
    }

    /// Returns the position of the last record that was reported to the checkers.
    pub(crate) fn emitted(&self) -> Lsn {
        self.emitted
    }

    /// Appends a record and returns its position.
    pub(crate) fn append(&mut self, record: R, mode: WriteMode, event: EventId) -> Lsn {
        self.entries.push(LogEntry { record, mode, event });
        self.end()
    }

    /// Marks the records up to `lsn` as durable.
    pub(super) fn mark_durable(&mut self, lsn: Lsn) {
        assert!(lsn <= self.end(), "a force cannot make more durable than was appended");
        self.durable = self.durable.max(lsn);
        if !self.has_gap {
            self.stable = self.durable;
        }
    }

    /// Acknowledges the records up to `lsn` without persisting them.
    pub(super) fn fake_durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(lsn);
    }

    /// Replaces all records with one equivalent record.
    pub(crate) fn checkpoint(&mut self, record: R, event: EventId) {
        let end = self.end();
        self.truncate(0);
        self.entries.push(LogEntry { record, mode: WriteMode::Forced, event });
        (self.base, self.durable, self.emitted) = (end, end.next(), end.next());
        (self.stable, self.has_gap) = (self.durable, false);
    }

    /// Advances to the next record that is ready to report to the checkers: one that is durable, or
    /// unforced and not behind an incomplete force.
    pub(crate) fn next_to_emit(&mut self) -> Option<&LogEntry<R>> {
        let next = self.emitted.next();
        let entry = self.entries.get((next.0 - self.base.0 - 1) as usize)?;
        let is_ready = next <= self.durable || entry.mode == WriteMode::Unforced;
        is_ready.then(|| {
            self.emitted = next;
            entry
        })
    }

    /// Marks the next records as reported while they are `silent`: they have nothing to report.
    pub(crate) fn skip_silent(&mut self, mut is_silent: impl FnMut(&R) -> bool) {
        while let Some(entry) = self.entries.get((self.emitted.0 - self.base.0) as usize)
            && is_silent(&entry.record)
        {
            self.emitted = self.emitted.next();
        }
    }

    /// Returns the number of records that a crash could lose.
    pub(crate) fn unsynced_len(&self) -> u32 {
        self.end().0 - self.stable.0
    }

    /// Applies a crash that keeps a random prefix of the unsynced tail.
    pub(crate) fn crash(&mut self, random: u64) -> LogCrashCounts {
        self.crash_keeping(below(random, u64::from(self.unsynced_len()) + 1) as u32)
    }

    /// Applies a crash that keeps at most `records` unsynced records.
    pub(crate) fn crash_keeping(&mut self, records: u32) -> LogCrashCounts {
        let tail = self.unsynced_len();
        let kept = if self.has_gap { 0 } else { records.min(tail) };
        let acknowledged = self.durable.0 - self.stable.0;
        self.truncate((self.stable.0 + kept - self.base.0) as usize);
        self.losses = self.losses.saturating_add((self.emitted > self.end()).into());
        (self.durable, self.stable, self.has_gap) = (self.end(), self.end(), false);
        self.emitted = self.emitted.min(self.end());
        LogCrashCounts {
            lost: tail - kept,
            kept,
            lost_acknowledged: acknowledged.saturating_sub(kept),
        }
    }

    pub(crate) fn was_emitted(&self, position: Lsn) -> bool {
        position <= self.emitted
    }

    /// Marks all log records as reported to the checkers during recovery.
    pub(crate) fn mark_replayed(&mut self) {
        debug_assert_eq!(self.durable, self.end(), "recovery replays only synced records");
        self.emitted = self.end();
    }

    /// Records a failed force. Its pages are marked clean and never written, and recovery stops at
    /// the gap, so no later record can become stable.
    pub(super) fn leave_gap(&mut self) {
        self.has_gap = true;
    }

    /// Iterates over the records and their positions, oldest first.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (Lsn, &LogEntry<R>)> {
        let base = self.base.0;
        self.entries.iter().enumerate().map(move |(i, entry)| (Lsn(base + i as u32 + 1), entry))
    }

    pub(crate) fn assert_invariants(&self) {
        let base = self.base;
        let end = self.end();
        assert!(
            [base, self.stable, self.durable, end].is_sorted(),
            "only written records are synced"
        );
        assert!([base, self.emitted, end].is_sorted(), "only written records are emitted");
    }

    /// Returns the retained record at an index.
    pub(crate) fn get(&self, index: usize) -> Option<&LogEntry<R>> {
        self.entries.get(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a log with `durable` synced records, followed by `written` unsynced ones.
    fn log(durable: u32, written: u32) -> Log<u32> {
        let mut log = Log::new();
        for record in 1..=durable + written {
            log.append(record, WriteMode::Unforced, EventId(record));
        }
        log.mark_durable(Lsn(durable));
        log
    }

    fn records(log: &Log<u32>) -> Vec<u32> {
        log.entries().map(|(_, entry)| entry.record).collect()
    }

    #[test]
    fn a_crash_keeps_all_that_is_durable_and_a_prefix_of_the_rest() {
        for (random, kept) in [(0, 0), (u64::MAX / 2, 1), (u64::MAX, 3)] {
            let mut log = log(2, 3);
            assert_eq!(
                log.crash(random),
                LogCrashCounts { lost: 3 - kept, kept, lost_acknowledged: 0 }
            );
            assert_eq!(records(&log), (1..=2 + kept).collect::<Vec<_>>());
            assert_eq!(log.durable(), log.end());
        }
    }

    #[test]
    fn a_forced_record_is_emitted_once_durable_and_delays_later_records() {
        let mut log = Log::new();
        log.append(1, WriteMode::Unforced, EventId(1));
        log.append(2, WriteMode::Forced, EventId(2));
        log.append(3, WriteMode::Unforced, EventId(3));
        assert_eq!(log.next_to_emit().map(|entry| entry.record), Some(1));
        assert!(log.next_to_emit().is_none());
        log.mark_durable(Lsn(2));
        assert_eq!(log.next_to_emit().map(|entry| entry.record), Some(2));
        assert_eq!(log.next_to_emit().map(|entry| entry.record), Some(3));
        assert!(log.next_to_emit().is_none());
    }

    #[test]
    fn a_checkpoint_replaces_the_prefix_and_keeps_the_positions() {
        let mut log = log(3, 0);
        log.mark_replayed();
        log.checkpoint(9, EventId(4));
        assert_eq!((log.end(), records(&log)), (Lsn(4), vec![9]));
        assert_eq!(log.append(10, WriteMode::Forced, EventId(5)), Lsn(5));
        assert!(log.next_to_emit().is_none());
        log.mark_durable(Lsn(5));
        assert_eq!(log.next_to_emit().map(|entry| entry.record), Some(10));
    }
}
