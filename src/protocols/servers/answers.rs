//! Notices a cluster whose requests fail for so long that a pass would say little.
//!
//! ```text
//!   a kind of request that no run answers ─────────────────────▶ a warning with the driver's error
//!   no fault, and no successful write in the second half ──▶ the run is inconclusive
//! ```
//!
//! A sweep counts the answers itself, because its shards have no drivers.

use super::{
    cluster::{Cluster, Hosts},
    lines::Reply,
};
use crate::{
    engine::events::operations::{HistoryEntry, OpOutcome},
    protocols::prelude::*,
    vocabulary::servers::{Traffic, is_answered, kind_name},
};

fn has_succeeded(entry: &HistoryEntry) -> bool {
    matches!(entry.ending, Some((_, OpOutcome::Ok(_))))
}

/// Returns the number of the writes in the second half of the time with writes, if all have failed.
fn count_late_failures(history: &[HistoryEntry]) -> Option<usize> {
    let is_write = |entry: &&HistoryEntry| !matches!(entry.operation, Operation::Read { .. });
    let writes: Vec<&HistoryEntry> = history.iter().filter(is_write).collect();
    let first = writes.first()?.invoked_at;
    let span = writes.last()?.invoked_at.saturating_since(first);
    let middle = first + Duration::from_nanos(span.as_nanos() / 2);
    let (early, late) = writes.split_at(writes.partition_point(|it| it.invoked_at <= middle));
    // A run without any successful write is discarded, and a compare-and-set may rightly fail.
    let has_stopped = early.iter().any(|it| has_succeeded(it))
        && !late.iter().any(|it| has_succeeded(it))
        && late.iter().any(|it| !is_answered(it));
    has_stopped.then_some(late.len())
}

impl Cluster {
    /// Notes the reply that has ended an operation.
    pub(super) fn note_reply(&mut self, op: OpId, reply: &Reply, hosts: &Hosts<'_>) {
        let entry = hosts.operation(op);
        let error = (!is_answered(&entry)).then(|| reply.describe());
        // An `ok` with a foreign item is a violation, which must not be left undecided.
        let is_read = matches!(entry.operation, Operation::Read { .. });
        if error.is_some() && !is_read && !matches!(reply, Reply::Ok(_)) {
            self.last_write_error.clone_from(&error);
        }
        self.run.note_reply(kind_name(entry.operation), error);
    }

    /// Returns why a run without faults proves nothing, if its writes have stopped succeeding.
    pub(super) fn describe_stopped_writes(&self, hosts: &Hosts<'_>) -> Option<String> {
        if hosts.has_injected_fault() || hosts.is_shrunk_run() {
            return None;
        }
        let count = count_late_failures(hosts.history())?;
        let noun = if hosts.config.traffic == Some(Traffic::Values) { "write" } else { "request" };
        Some(format!(
            "there was no fault, but no {noun} has succeeded in the second half of the workload, of {count}: \
             the driver last {}",
            self.last_write_error.as_ref()?
        ))
    }
}
