//! The typed record of a run: what reports know about its entries beyond their kind and text.
//!
//! ```text
//!   TraceEntry { event, cause, kind, text } ──event──▶ Payload(fields) · Operation · Reply · Fault
//!   CheckResult { property, witness } ───property──▶ Finding
//! ```
//!
//! Reports read this record and never the text, so that rewording a message breaks no chart. It is
//! separate from `TraceEntry`, to keep that small. An event is hashed before its details are added,
//! and an unrecorded run has none.

use super::{
    TraceEntry,
    finding::Finding,
    host_notes::{HostEffect, HostNote},
};
use crate::{
    base::payload_fields::PayloadFields,
    engine::{
        api::declarations::Attachment,
        faults::script::{Injection, MessageKey},
        observe::{
            changes::{Changes, StateChange},
            differences::FieldChange,
        },
        prelude::*,
        storage::{
            disk::FileName,
            effects::DiskHistory,
            outcome::{FileChange, FileCrash, ShortWrite},
        },
    },
};
use std::ops::{Range, RangeInclusive};

/// The typed content of a trace entry.
#[derive(Clone, Debug)]
pub(crate) enum EntryDetails {
    /// A message, record or timer. An outline has it only for the entries that have their text.
    Payload(PayloadFields),
    /// The invocation, arrival or end of a client's operation, or the loss of one of its messages.
    Operation(OpId),
    /// A node's response.
    Reply(OpId, Answer),
    /// A fault, with the index of the fault rule that injected it.
    Fault(u16),
    /// A change to a file or to the directory.
    File(Box<FileChange>),
}

/// A log record that a crash has lost.
#[derive(Clone, Debug)]
pub(crate) struct LostRecord {
    pub(crate) crash: EventId,
    /// The entry that appended it.
    pub(crate) written: EventId,
    pub(crate) text: String,
    /// Whether the disk had falsely reported it as synced.
    pub(crate) was_acknowledged: bool,
}

/// The details of a recorded run.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunDetails {
    /// Sorted by event. Each event has a trace entry.
    entries: Vec<(EventId, EntryDetails)>,
    /// The faults other than those of single messages, in the order of time. An outline has them too.
    pub(super) injections: Vec<Injection>,
    /// The entries that replace a node's log by one durable record, in order.
    pub(super) checkpoints: Vec<EventId>,
    /// In the order of their crashes. A wipe lists none.
    pub(super) lost_records: Vec<LostRecord>,
    /// The operations that a server has ended with `Ctx::reply_unknown`.
    pub(crate) answered_unknown: Vec<OpId>,
    /// The power failures that have met unsynced changes to files, in order.
    pub(crate) file_crashes: Vec<FileCrash>,
    /// The effects of the disks' faults, and what the disks have held. An outline has none.
    pub(crate) disks: DiskHistory,
    /// The writes that have stopped before their end, in order, each with the event that says so.
    pub(crate) short_writes: Vec<(EventId, ShortWrite)>,
    /// The events at which a node has closed its storage engine, in order.
    pub(crate) closes: Vec<EventId>,
    /// The requests `admin NAME` to traced programs, in order.
    pub(crate) admin_requests: Vec<(EventId, &'static str)>,
    /// What traced programs have written to their standard error, by the input of each handler.
    pub(crate) error_output: Vec<(EventId, NodeId, String)>,
    /// What the hosts of a cluster have done, in order.
    pub(crate) host_notes: Vec<HostNote>,
    /// The segments and steps of a cluster's servers, in order.
    pub(crate) host_effects: Vec<HostEffect>,
    /// The short texts that the protocol gives its payloads, by event.
    pub(crate) captions: Vec<(EventId, String)>,
    /// The files that each handler has read, by the event of its input.
    pub(crate) file_reads: Vec<(EventId, NodeId, FileName)>,
    /// Whether a handler has panicked, and neither an invariant nor a checker.
    pub(crate) has_wrecked_node: bool,
    /// What a handler that has panicked had read through its disk handles.
    pub(crate) last_reads: Vec<(FileName, Range<u32>)>,
    /// What the last handlers before a violation changed, in order. `None` unless the protocol is a
    /// user's and the run is recorded in full.
    pub(crate) changes: Option<Changes>,
    /// What the slices of its violations need, unless the run is not recorded in full.
    pub(crate) slicer: Attachment,
    /// The finding of each violated property. It needs only the signals of the run, not its trace.
    pub(crate) findings: Vec<(&'static str, Finding)>,
    /// The violated property that every report of the run leads with.
    pub(crate) leading: Option<&'static str>,
    /// The assumption of the protocol at which the run has stopped.
    pub(crate) broken_assumption: Option<&'static str>,
    /// Whether a script leaves nothing to chance, as that of a shrunk run does.
    pub(crate) is_scripted: bool,
    /// The sends that an injected delay has hit, in order.
    pub(crate) delayed_sends: Vec<EventId>,
    /// The number of requests that the scenario lists one by one.
    pub(crate) listed_requests: usize,
    /// Whether a script decides the latency of some messages.
    pub(crate) has_scripted_messages: bool,
    /// The node, the type and the delay of each timer that a script decides.
    pub(crate) scripted_timers: Vec<(NodeId, u16, Duration)>,
    /// The messages whose latency a script decides.
    pub(crate) scripted_latencies: Vec<(MessageKey, Duration)>,
    /// The properties that a rerun without the random choices of its databases also violates.
    pub(crate) violated_without_choices: Vec<&'static str>,
}

impl RunDetails {
    pub(crate) fn entry(&self, event: EventId) -> Option<&EntryDetails> {
        let index = self.entries.binary_search_by_key(&event, |(event, _)| *event).ok()?;
        Some(&self.entries[index].1)
    }

    /// Returns the fields of the message, record or timer of an event.
    pub(crate) fn fields(&self, event: EventId) -> Option<&PayloadFields> {
        match self.entry(event)? {
            EntryDetails::Payload(fields) => Some(fields),
            _ => None,
        }
    }

    /// Returns the operation of a client's event, or the first one that a payload names.
    pub(crate) fn operation(&self, event: EventId) -> Option<OpId> {
        match self.entry(event)? {
            EntryDetails::Operation(op) | EntryDetails::Reply(op, _) => Some(*op),
            EntryDetails::Payload(fields) => fields.operation(),
            EntryDetails::Fault(_) | EntryDetails::File(_) => None,
        }
    }

    /// Returns the fault rule behind a crash, pause, partition or other fault entry.
    pub(crate) fn fault_rule(&self, event: EventId) -> Option<u16> {
        match self.entry(event)? {
            EntryDetails::Fault(rule) => Some(*rule),
            _ => None,
        }
    }

    /// Returns the latest injection by the fault rule of an entry.
    pub(crate) fn injection(&self, entry: &TraceEntry) -> Option<&Injection> {
        let rule = self.fault_rule(entry.event)?;
        let earlier = self.injections.partition_point(|injection| injection.at <= entry.at);
        self.injections[..earlier].iter().rfind(|injection| injection.rule == rule)
    }

    /// Returns the unsynced records that a crash has lost, oldest first.
    pub(crate) fn lost_in(&self, crash: EventId) -> &[LostRecord] {
        let later = &self.lost_records[self.lost_records.partition_point(|it| it.crash < crash)..];
        &later[..later.partition_point(|it| it.crash == crash)]
    }

    /// Returns what a crash has kept and lost of the node's files, if any change was unsynced.
    pub(crate) fn file_crash(&self, crash: EventId) -> Option<&FileCrash> {
        let index = self.file_crashes.binary_search_by_key(&crash, |it| it.crash).ok()?;
        Some(&self.file_crashes[index])
    }

    /// Returns whether a crash has lost the record that an entry appended.
    pub(crate) fn is_lost(&self, written: EventId) -> bool {
        self.lost_records.iter().any(|record| record.written == written)
    }

    pub(crate) fn state_changes(&self) -> &[StateChange] {
        self.changes.as_ref().map_or(&[], |changes| &changes.states)
    }

    /// Returns the fields that the handler of a message, request, timer or boot has changed.
    pub(crate) fn changed_by(&self, input: EventId) -> &[FieldChange] {
        let changes = self.state_changes();
        let index = changes.binary_search_by_key(&input, |change| change.input);
        index.map_or(&[], |index| &changes[index].fields)
    }

    pub(crate) fn caption(&self, event: EventId) -> Option<&str> {
        let index = self.captions.binary_search_by_key(&event, |(event, _)| *event).ok()?;
        Some(&self.captions[index].1)
    }

    /// Returns the different files that a node has read in the handlers of these events, in order.
    pub(crate) fn files_read(
        &self,
        node: NodeId,
        events: RangeInclusive<EventId>,
    ) -> Vec<FileName> {
        let mut files = Vec::new();
        for (event, reader, file) in &self.file_reads {
            if *reader == node && events.contains(event) && !files.contains(file) {
                files.push(*file);
            }
        }
        files
    }

    /// Notes that the handler of an event has read a file.
    pub(crate) fn add_file_read(&mut self, input: EventId, node: NodeId, file: FileName) {
        if self.file_reads.last() != Some(&(input, node, file)) {
            self.file_reads.push((input, node, file));
        }
    }

    pub(crate) fn is_checkpoint(&self, event: EventId) -> bool {
        self.checkpoints.binary_search(&event).is_ok()
    }

    pub(super) fn push(&mut self, event: EventId, details: EntryDetails) {
        let is_latest = self.entries.last().is_none_or(|(last, _)| *last < event);
        assert!(is_latest, "an event gets its details once, before the next event");
        self.entries.push((event, details));
    }

    /// Drops the details of the events that have no entry among `kept`.
    pub(super) fn retain(&mut self, kept: &[TraceEntry]) {
        self.checkpoints.retain(|event| kept.binary_search_by_key(event, |it| it.event).is_ok());
        self.captions.retain(|(event, _)| kept.binary_search_by_key(event, |it| it.event).is_ok());
        let mut kept = kept.iter().map(|entry| entry.event).peekable();
        self.entries.retain(|(event, _)| {
            while kept.next_if(|earlier| earlier < event).is_some() {}
            kept.peek() == Some(event)
        });
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
        self.injections.clear();
        self.checkpoints.clear();
        self.lost_records.clear();
        self.answered_unknown.clear();
        self.file_crashes.clear();
        self.disks = DiskHistory::default();
        self.short_writes.clear();
        self.closes.clear();
        self.admin_requests.clear();
        self.error_output.clear();
        self.host_notes.clear();
        self.host_effects.clear();
        self.last_reads.clear();
        self.captions.clear();
        self.delayed_sends.clear();
        self.file_reads.clear();
        self.has_wrecked_node = false;
    }
}
