//! Follows the clients' values through the servers' files and segments, for the story of a failure.
//!
//! ```text
//!   `v0000007` in a write ──▶ Wrote          in a segment to a server ──▶ Sent
//!   the uuid in a field of a call stands for that call, and its value is the number of its operation
//!   an answer or a crash ──▶ the calls that are stalled, and the syncs in progress
//! ```
//!
//! It knows no server's formats, and only searches bytes. A server may compress or encode a value, so
//! the absence of a note proves nothing.

use super::{cluster::Hosts, lines::items_in};
use crate::{
    base::fields::spelling::parse_uuid,
    engine::{
        api::{
            host_tracer::{Body, Segment, WaitingCall},
            tracer::FileCall,
        },
        network::Endpoint,
        observe::trace::host_notes::{HostActivity, UnfinishedCall, short_path},
    },
    protocols::prelude::*,
    vocabulary::calls::Call,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const UUID_BYTES: usize = 36;

/// Finds the clients' values in bytes.
#[derive(Default)]
pub(super) struct ValueFinder {
    /// Each with the first call that has had it.
    uuids: BTreeMap<&'static [u8], OpId>,
    has_calls: bool,
    /// For each item or value, the first request that has written it.
    writers: BTreeMap<i64, OpId>,
}

impl ValueFinder {
    pub(super) fn note_call(&mut self, op: OpId, call: &Call) {
        self.has_calls = true;
        for text in call.fields.iter().filter_map(|(_, value)| value.as_text()) {
            if parse_uuid(text.as_str()).is_some() {
                self.uuids.entry(text.as_str().as_bytes()).or_insert(op);
            }
        }
    }

    /// Notes the values of a driver's line. An earlier request has written those that it only expects.
    pub(super) fn note_line(&mut self, op: OpId, line: &str) {
        for value in items_in(line.as_bytes()) {
            self.writers.entry(value).or_insert(op);
        }
    }

    /// Returns the latest request whose value or id some bytes contain.
    pub(super) fn latest_request_in(&self, bytes: &[u8]) -> Option<OpId> {
        if self.has_calls {
            return self.calls_in(bytes).max();
        }
        items_in(bytes).filter_map(|value| self.writers.get(&value).copied()).max()
    }

    fn calls_in<'a>(&'a self, bytes: &'a [u8]) -> impl Iterator<Item = OpId> + 'a {
        let words = bytes.windows(UUID_BYTES).filter(|word| word[8] == b'-');
        words.filter_map(|word| self.uuids.get(word).copied())
    }

    pub(super) fn values_in(&self, bytes: &[u8]) -> Vec<i64> {
        if !self.has_calls {
            return items_in(bytes).collect();
        }
        self.calls_in(bytes).map(|op| op.0.into()).collect()
    }
}

/// What is known about one host. Unless the run is recorded, it has only the waiting calls.
#[derive(Default)]
pub(super) struct Evidence {
    waiting: Vec<WaitingCall>,
    /// The descriptions of the syncs in progress, oldest first.
    syncing: VecDeque<String>,
    /// The values that have been noted, each with its file.
    written: BTreeSet<(i64, String)>,
    /// The same for segments, with their receiver and whether they were lost.
    sent: BTreeSet<(i64, NodeId, bool)>,
}

impl Evidence {
    /// Notes a file call that has just reached the disk.
    pub(super) fn note_call(
        &mut self,
        node: NodeId,
        call: &FileCall,
        finder: &ValueFinder,
        hosts: &mut Hosts<'_>,
    ) {
        if !hosts.is_recording() {
            return;
        }
        match call {
            FileCall::Write { path, bytes, .. } | FileCall::Store { path, bytes, .. } => {
                for value in finder.values_in(bytes) {
                    if self.written.insert((value, path.clone())) {
                        let file = short_path(path).to_owned();
                        hosts.record(node.into(), || HostActivity::Wrote { value, file });
                    }
                }
            }
            FileCall::Sync(path, _) | FileCall::SyncRange { path, .. } => {
                self.syncing.push_back(format!("a sync of {}", short_path(path)));
            }
            FileCall::SyncDirectory(_) => self.syncing.push_back("a sync of a directory".into()),
            FileCall::SyncAll => self.syncing.push_back("a sync of all files".into()),
            _ => {}
        }
    }

    pub(super) fn note_finished_sync(&mut self) {
        self.syncing.pop_front();
    }

    pub(super) fn note_waiting_calls(&mut self, calls: Vec<WaitingCall>) {
        self.waiting = calls;
    }

    /// Notes a segment of this host that has reached a server, or was lost on its way there.
    pub(super) fn note_segment(
        &mut self,
        (from, to): (Endpoint, NodeId),
        segment: &Segment,
        is_lost: bool,
        finder: &ValueFinder,
        hosts: &mut Hosts<'_>,
    ) {
        let (Body::Data(_, bytes), true) = (&segment.body, hosts.is_recording()) else { return };
        for value in finder.values_in(bytes) {
            if self.sent.insert((value, to, is_lost)) {
                hosts.record(from, || HostActivity::Sent { value, to, is_lost });
            }
        }
    }

    pub(super) fn unfinished_calls(&self, finder: &ValueFinder) -> Vec<UnfinishedCall> {
        let stalled = self.waiting.iter().map(|call| UnfinishedCall {
            description: call.description.clone(),
            has_begun: false,
            values: finder.values_in(&call.bytes),
        });
        let syncs = self.syncing.iter().map(|description| UnfinishedCall {
            description: description.clone(),
            has_begun: true,
            values: Vec::new(),
        });
        stalled.chain(syncs).collect()
    }

    pub(super) fn end_process(&mut self) {
        self.waiting.clear();
        self.syncing.clear();
        self.written.clear();
    }

    /// A server that has crashed may need each value again.
    pub(super) fn forget_segments_to(&mut self, server: NodeId) {
        self.sent.retain(|(_, to, _)| *to != server);
    }
}
