//! Counters of the messages, log writes, disk work and operations in a run.
//!
//! ```text
//!   network ──▶ messages[role of the sender][label]      disk ──▶ records[role][label]
//! ```
//!
//! Counts are kept in dense tables indexed by role and label; names are resolved for display. The
//! engine does the counting, so that a protocol's claimed costs can be compared with its actual
//! traffic.

/// Delivery statistics for one message type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// Sent, excluding duplicates.
    pub sent: u64,
    /// Handled by a receiver.
    pub delivered: u64,
    /// Duplicates made by links, including replays.
    pub copied: u64,
    /// Lost by a link.
    pub dropped: u64,
    /// Corrupted and rejected by the checksum.
    pub corrupt: u64,
    /// Dropped by a partition.
    pub cut: u64,
    /// Dropped because the receiver was down.
    pub dead: u64,
    /// Dropped because the receiver's inbox was full.
    pub overflowed: u64,
    /// Messages from a node to itself, which are not included in `sent`.
    pub local: u64,
}

impl MessageCounts {
    /// Returns the field-wise sum.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            sent: self.sent + other.sent,
            delivered: self.delivered + other.delivered,
            copied: self.copied + other.copied,
            dropped: self.dropped + other.dropped,
            corrupt: self.corrupt + other.corrupt,
            cut: self.cut + other.cut,
            dead: self.dead + other.dead,
            overflowed: self.overflowed + other.overflowed,
            local: self.local + other.local,
        }
    }
}

/// Write counts for one type of log record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordCounts {
    /// Forced writes.
    pub forced: u64,
    /// Unforced writes.
    pub unforced: u64,
}

/// Crash and recovery statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeCounts {
    /// Crashes of a node that was up.
    pub crashes: u64,
    /// Crashes in the middle of a handler, between two of its sends, writes or other effects.
    pub cut_handlers: u64,
    /// Crashes while a log fsync was in progress.
    pub during_force: u64,
    /// Unsynced records that crashes destroyed.
    pub records_lost: u64,
    /// Unsynced records that survived a crash.
    pub records_kept: u64,
    /// Boots after a crash.
    pub recoveries: u64,
}

/// I/O statistics for raw files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// File and directory syncs started.
    pub syncs: u64,
    /// Sectors that syncs wrote.
    pub sectors_written: u64,
    /// Sectors that were read.
    pub sectors_read: u64,
    /// Disk seeks.
    pub seeks: u64,
    /// Syncs that failed.
    pub failed_syncs: u64,
    /// Unsynced sectors that crashes destroyed.
    pub sectors_lost: u64,
    /// Unsynced sectors that survived a crash.
    pub sectors_kept: u64,
    /// Directory changes lost in crashes.
    pub names_lost: u64,
}

/// Counts of client operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OperationCounts {
    /// Operations invoked.
    pub invoked: u64,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that definitely failed.
    pub not_done: u64,
    /// The subset of `not_done` that ended with a redirect which the client did not follow.
    pub referred: u64,
    /// Operations with an unknown outcome, usually after a timeout.
    pub unknown: u64,
}

/// All counters of one run.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Narrow, so that computing an index needs no overflow check.
    labels: u32,
    record_labels: u32,
    pub(crate) messages: Vec<MessageCounts>,
    pub(crate) records: Vec<RecordCounts>,
    /// The number of times each step was reached.
    pub steps: Vec<u64>,
    /// How often real programs have reached each `sometimes` or `reachable` assertion, by its message.
    pub(crate) assertions: crate::base::table::Table<&'static str, u64>,
    /// Physical flushes. Several forced records may share one.
    pub flushes: u64,
    /// I/O statistics for raw files.
    pub disk: DiskCounts,
    /// Crash and recovery statistics.
    pub nodes: NodeCounts,
    /// Client operations by outcome.
    pub operations: OperationCounts,
    /// Events handled.
    pub events: u64,
}

impl Counters {
    pub(crate) fn new(roles: usize, labels: usize, record_labels: usize, steps: usize) -> Self {
        Self {
            labels: labels as u32,
            record_labels: record_labels as u32,
            messages: vec![MessageCounts::default(); roles * labels],
            records: vec![RecordCounts::default(); roles * record_labels],
            steps: vec![0; steps],
            ..Self::default()
        }
    }

    pub(crate) fn reset(&mut self) {
        self.messages.fill(MessageCounts::default());
        self.records.fill(RecordCounts::default());
        self.steps.fill(0);
        self.assertions.clear();
        self.flushes = 0;
        self.disk = DiskCounts::default();
        self.nodes = NodeCounts::default();
        self.operations = OperationCounts::default();
        self.events = 0;
    }

    #[inline]
    pub(crate) fn message(&mut self, role: u8, label: u16) -> &mut MessageCounts {
        &mut self.messages[usize::from(role) * self.labels as usize + usize::from(label)]
    }

    #[inline]
    pub(crate) fn log_writes(&mut self, role: u8, label: u16) -> &mut RecordCounts {
        &mut self.records[usize::from(role) * self.record_labels as usize + usize::from(label)]
    }

    /// Returns the number of messages sent between nodes.
    pub fn messages_sent(&self) -> u64 {
        self.messages.iter().map(|counts| counts.sent).sum()
    }

    /// Returns the number of messages handled, including those from a node to itself.
    pub fn messages_delivered(&self) -> u64 {
        self.messages.iter().map(|counts| counts.delivered).sum()
    }

    /// Returns the message counts for a sender role and a message type.
    pub fn messages_of(&self, role: usize, label: usize) -> MessageCounts {
        self.messages[role * self.labels as usize + label]
    }

    /// Returns the write counts for a role and a type of log record.
    pub fn records_of(&self, role: usize, label: usize) -> RecordCounts {
        self.records[role * self.record_labels as usize + label]
    }
}
