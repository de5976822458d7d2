//! Notes which log records a crash has lost, for traces and stories.
//!
//! ```text
//!   before the crash: the unsynced records, as text ──those beyond the log's new end──▶ RunDetails
//! ```

use crate::{
    base::ids::Lsn,
    engine::{observe::trace::details::LostRecord, prelude::*},
};

/// A record that a crash may lose.
pub(super) struct UnsyncedRecord {
    position: Lsn,
    written: EventId,
    text: String,
    was_acknowledged: bool,
}

impl Core {
    /// Describes the records that a crash of the node may lose, if the run is recorded.
    pub(super) fn describe_unsynced_records(&self, node: NodeId) -> Vec<UnsyncedRecord> {
        let log = self.runtimes[usize::from(node.0)].storage.log();
        if !self.observer.is_recording() {
            return Vec::new();
        }
        let stable = log.end().0 - log.unsynced_len();
        let unsynced = log.entries().filter(|(position, _)| stable < position.0);
        unsynced
            .map(|(position, entry)| UnsyncedRecord {
                position,
                written: entry.event,
                text: self.format_payload(Payload::Record(entry.record)),
                was_acknowledged: position <= log.durable(),
            })
            .collect()
    }

    /// Adds those that have not survived to the details of the latest entry, which is the crash.
    pub(super) fn record_lost_records(&mut self, node: NodeId, unsynced: Vec<UnsyncedRecord>) {
        let end = self.storage(node).log().end();
        let trace = self.observer.trace_mut();
        for UnsyncedRecord { position, written, text, was_acknowledged } in unsynced {
            if end < position {
                let crash = trace.latest();
                trace.add_lost_record(LostRecord { crash, written, text, was_acknowledged });
            }
        }
    }
}
