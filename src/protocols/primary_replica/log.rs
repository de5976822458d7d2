//! The replicated log: a sequence of writes, and the term in which each was appended.
//!
//! ```text
//!   n1   1 2 3 4 5 │ 6 7          term 1, term 2 after 5 ┐ they agree up to 5: n1 needs the suffix
//!   n3   1 2 3 4 5 │ 6′ 7′ 8′     term 1, term 3 after 5 ┘ 6′ 7′ 8′ of n3, and loses its own 6 7
//! ```
//!
//! Each term has one primary, which only appends. Two logs that share a term are therefore
//! identical up to the earlier end of that term. The more up-to-date log is the one with the higher
//! last term, then the greater length. Comparing entry by entry would cost a lagging replica one
//! message per entry.
//!
//! Follows Oki & Liskov (1988) for views and their logs, and Ongaro & Ousterhout (2014) for the
//! order of logs. Limits: the whole log is kept, so a replica that joins can copy it from any
//! other.

use crate::{
    base::{debug_text::debug_text, ids::Lsn},
    protocols::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A period with at most one primary. Terms are numbered from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Term(pub u32);

impl fmt::Debug for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}", self.0)
    }
}

/// A term and an LSN. Positions are ordered by term, then by LSN.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Position")]
pub struct LogPosition(pub Term, pub Lsn);

debug_text!(LogPosition {
    Self(term, lsn) => "{term:?} {lsn:?}";
});

impl LogPosition {
    /// Packs the position into a client's session token. The term is in the high bits, so the order
    /// is preserved.
    pub(super) fn token(self) -> u64 {
        u64::from(self.0.0) << 32 | u64::from(self.1.0)
    }

    pub(super) fn from_token(token: u64) -> Self {
        Self(Term((token >> 32) as u32), Lsn(token as u32))
    }
}

/// A write in the log, with the id of its request.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Entry")]
pub struct LogEntry {
    pub(super) op: OpId,
    pub(super) key: u32,
    pub(super) value: i64,
}

debug_text!(LogEntry {
    Self { op, key, value } => "({op:?}, key {key:?}, value {value:?})";
});

/// Consecutive log entries. `Debug` abbreviates a long batch to its length and its first and last
/// request.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entries(pub(super) List<LogEntry>);

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [first, _, .., last] => write!(f, "{} from {} to {}", self.0.len(), first.op, last.op),
            few => f.debug_list().entries(few).finish(),
        }
    }
}

/// A term and the last LSN before it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Began")]
pub struct TermStart {
    term: Term,
    after: Lsn,
}

debug_text!(TermStart {
    Self { term, after } => "{term:?} after {after:?}";
});

/// A log's term boundaries and length, which suffice to find its common prefix with another log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "History")]
pub struct LogSummary {
    terms: Vec<TermStart>,
    last: Lsn,
    /// The boot nonce of a restarted replica that asks how far it must catch up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) boot: Option<u16>,
}

debug_text!(LogSummary {
    Self { terms, last, boot } => "last {last:?}, {terms:?}{}",
        boot.map_or_else(String::new, |boot| format!(", boot {boot}"));
});

/// The commit index that a replica must reach, in the boot with this nonce, before it serves reads.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CatchUp {
    pub(super) boot: u16,
    pub(super) index: Lsn,
}

/// The entries and terms that replace everything after the common prefix of two logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Tail")]
pub struct LogSuffix {
    /// The last position of the log that this suffix was computed for.
    pub(super) made_for: LogPosition,
    pub(super) after: Lsn,
    pub(super) entries: Entries,
    terms: Vec<TermStart>,
    /// The response to a summary with a boot nonce. It is not logged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) catch_up: Option<CatchUp>,
}

debug_text!(LogSuffix {
    Self { made_for, after, entries, terms, catch_up } =>
        "(after {after:?}, entries {entries:?}, {terms:?}, for a log that ends at {made_for:?}{})",
        catch_up.map_or_else(String::new, |it| format!(", boot {} must reach {:?}", it.boot, it.index));
});

/// The log of one node.
#[derive(Clone, Serialize)]
pub(super) struct Log {
    entries: List<LogEntry>,
    /// Term boundaries, oldest first. While a replica catches up, some may lie beyond its last
    /// entry.
    terms: Vec<TermStart>,
    /// The LSN of each request, for detecting retries.
    lsn_by_request: Table<OpId, Lsn>,
}

/// Shows only the latest entries, since a log has thousands and a report formats it at every step.
impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 8;
        let Self { entries, terms, .. } = self;
        let latest = &entries[entries.len().saturating_sub(SHOWN_MAX)..];
        write!(f, "(length {}, latest {latest:?}, {terms:?})", entries.len())
    }
}

impl Default for Log {
    fn default() -> Self {
        let terms = vec![TermStart { term: Term(1), after: Lsn(0) }];
        Self { entries: List::new(), terms, lsn_by_request: Table::new() }
    }
}

impl LogSummary {
    pub(super) fn with_boot(self, boot: Option<u16>) -> Self {
        Self { boot, ..self }
    }

    fn position(&self) -> LogPosition {
        LogPosition(self.terms.last().map_or(Term(0), |start| start.term), self.last)
    }

    /// Returns the last LSN of the term at `index`.
    fn term_end(&self, index: usize) -> Lsn {
        self.terms.get(index + 1).map_or(self.last, |next| next.after)
    }

    /// Returns the end of two logs' common prefix: the earlier end of their last shared term.
    fn common_prefix_end(&self, other: &Self) -> Lsn {
        let index_in = |summary: &Self, term| summary.terms.iter().position(|b| b.term == term);
        let common = self.terms.iter().enumerate().rev().find_map(|(index, start)| {
            Some(self.term_end(index).min(other.term_end(index_in(other, start.term)?)))
        });
        common.unwrap_or_default()
    }
}

impl Log {
    pub(super) fn last(&self) -> Lsn {
        Lsn(self.entries.len() as u32)
    }

    /// Returns `upto` paired with the latest term that had started by then, including a term whose
    /// first entry would come right after `upto`.
    pub(super) fn position(&self, upto: Lsn) -> LogPosition {
        let reached = self.terms.iter().rev().find(|start| start.after <= upto);
        LogPosition(reached.map_or(Term(0), |start| start.term), upto)
    }

    pub(super) fn summary(&self) -> LogSummary {
        let reached = self.terms.iter().filter(|start| start.after <= self.last());
        LogSummary { terms: reached.copied().collect(), last: self.last(), boot: None }
    }

    /// Returns the value of `key` as of `upto`, and the position of its write.
    pub(super) fn read(&self, key: u32, upto: Lsn) -> (i64, LogPosition) {
        let index = self.prefix(upto).iter().rposition(|entry| entry.key == key);
        let Some(index) = index else { return (0, LogPosition::default()) };
        (self.entries[index].value, self.entry_position(Lsn(index as u32 + 1)))
    }

    /// Returns `lsn` with the term in which its entry was written.
    pub(super) fn entry_position(&self, lsn: Lsn) -> LogPosition {
        let written = self.terms.iter().rev().find(|start| start.after < lsn);
        LogPosition(written.map_or(Term(0), |start| start.term), lsn)
    }

    fn prefix(&self, upto: Lsn) -> &[LogEntry] {
        &self.entries[..(upto.0 as usize).min(self.entries.len())]
    }

    /// Returns the LSN of a request that is already in the log.
    pub(super) fn lsn_of(&self, op: OpId) -> Option<Lsn> {
        self.lsn_by_request.get(&op).copied()
    }

    /// Returns up to `limit` entries that follow `after`.
    pub(super) fn entries_after(&self, after: Lsn, limit: usize) -> Entries {
        Entries(self.entries.iter().skip(after.0 as usize).take(limit).copied().collect())
    }

    /// Returns the suffix that brings another log in line with this one, with at most `limit`
    /// entries.
    pub(super) fn suffix_for(&self, theirs: &LogSummary, limit: usize) -> LogSuffix {
        let ours = self.summary();
        let after = ours.common_prefix_end(theirs);
        let entries = self.entries_after(after, limit);
        LogSuffix { made_for: theirs.position(), after, entries, terms: ours.terms, catch_up: None }
    }

    /// Whether applying `suffix` would change this log.
    pub(super) fn is_changed_by(&self, suffix: &LogSuffix) -> bool {
        suffix.after < self.last() || !suffix.entries.0.is_empty() || suffix.terms != self.terms
    }

    /// Returns the values to which keys revert if the log is truncated to `after`.
    pub(super) fn reverted_values(&self, after: Lsn) -> Vec<(u32, i64)> {
        let mut keys: Vec<u32> =
            self.entries.iter().skip(after.0 as usize).map(|entry| entry.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.into_iter().map(|key| (key, self.read(key, after).0)).collect()
    }

    pub(super) fn push(&mut self, entry: LogEntry) {
        self.entries.push(entry);
        self.lsn_by_request.insert(entry.op, self.last());
    }

    /// Starts a term at the end of the log.
    pub(super) fn start_term(&mut self, term: Term) {
        let after = self.last();
        self.terms.retain(|start| start.after <= after);
        self.terms.push(TermStart { term, after });
    }

    /// Truncates the log to the common prefix and appends the entries of `suffix`.
    pub(super) fn replace_suffix(&mut self, suffix: LogSuffix) {
        self.entries.truncate(suffix.after.0 as usize);
        self.lsn_by_request.retain(|_, lsn| *lsn <= suffix.after);
        self.terms = suffix.terms;
        suffix.entries.0.into_iter().for_each(|entry| self.push(entry));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a log from `(term, entry count)` pairs. Each value encodes its term and LSN.
    fn log(terms: &[(u32, u32)]) -> Log {
        let mut log = Log::default();
        for &(term, entries) in terms {
            if term > 1 {
                log.start_term(Term(term));
            }
            for _ in 0..entries {
                let number = log.last().0 + 1;
                let value = i64::from(term * 100 + number);
                log.push(LogEntry { op: OpId(term * 100 + number), key: number % 2, value });
            }
        }
        log
    }

    #[test]
    fn logs_agree_up_to_the_end_of_their_last_common_term() {
        for (one, other, common) in [
            (log(&[(1, 5)]), log(&[(1, 7)]), 5),
            (log(&[(1, 5), (2, 2)]), log(&[(1, 5), (3, 3)]), 5),
            (log(&[(1, 7)]), log(&[(1, 5), (3, 3)]), 5),
            (log(&[(1, 2), (2, 2), (4, 1)]), log(&[(1, 2), (2, 6)]), 4),
            (log(&[]), log(&[(1, 0), (2, 3)]), 0),
        ] {
            assert_eq!(one.summary().common_prefix_end(&other.summary()), Lsn(common));
            assert_eq!(other.summary().common_prefix_end(&one.summary()), Lsn(common));
        }
    }

    #[test]
    fn suffix_makes_logs_equal_and_reports_reverted_values() {
        let mut old = log(&[(1, 5), (2, 2)]);
        let new = log(&[(1, 5), (3, 3)]);
        let suffix = new.suffix_for(&old.summary(), usize::MAX);
        assert_eq!((suffix.made_for, suffix.after), (LogPosition(Term(2), Lsn(7)), Lsn(5)));
        assert_eq!(old.reverted_values(suffix.after), [(0, 104), (1, 105)]);
        old.replace_suffix(suffix);
        assert_eq!((&old.entries, &old.terms), (&new.entries, &new.terms));
        assert_eq!((old.lsn_of(OpId(206)), old.lsn_of(OpId(306))), (None, Some(Lsn(6))));
    }

    #[test]
    fn log_position_uses_last_term_reached() {
        let mut behind = log(&[(1, 1)]);
        let new = log(&[(1, 5), (3, 3)]);
        behind.replace_suffix(new.suffix_for(&behind.summary(), 2));
        assert_eq!(behind.position(behind.last()), LogPosition(Term(1), Lsn(3)));
        assert!(behind.position(behind.last()) < log(&[(1, 4)]).position(Lsn(4)));
        behind.replace_suffix(new.suffix_for(&behind.summary(), 2));
        assert_eq!(behind.position(behind.last()), LogPosition(Term(3), Lsn(5)));
        assert_eq!(new.read(1, Lsn(6)), (105, LogPosition(Term(1), Lsn(5))));
        assert_eq!(new.read(9, Lsn(6)), (0, LogPosition::default()));
    }
}
