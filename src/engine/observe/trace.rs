//! The trace of a run: a hash of all events, and optionally a recording of them.
//!
//! ```text
//!   hash_event(kind, who, peer, label, content) ──▶ 128-bit hash, with periodic prefix hashes
//!                                               └─▶ Full recording: TraceEntry { cause, text }
//! ```
//!
//! Runs are deterministic, so a recording is made on demand by rerunning the seed, which must give
//! the same hash. The hash covers sends, deliveries, records, faults and client outcomes. It
//! excludes step marks, counters and causes, so naming another step changes no hash. Each entry has
//! a cause (the send of a delivery, the force of a completion). With per-node order this gives the
//! happens-before relation, from which vector clocks can be derived. The text is only for display;
//! `details.rs` has the same content as typed data.
//!
//! Limits: a full recording holds every entry and a text for each message, up to the limits in
//! `sim/limits.rs`. An outline (`outline.rs`) holds few of them.

pub(crate) mod details;
pub(crate) mod finding;

use self::details::{EntryDetails, RunDetails};
use super::outline::Outline;
use crate::{
    base::digest::StableHasher,
    engine::{
        prelude::*,
        sim::limits::{MemoryLimit, RecordingLimit},
    },
};

/// The version of everything that run hashes depend on. It is part of a run's identity: the same
/// seed gives a different run in another epoch.
///
/// A fix that affects only some scenarios changes their hashes and keeps the epoch, so that all
/// other hashes stay valid. The fixes within epoch 2:
/// - A crash with a fixed time and no `cut` happens at that time. Previously half of them waited
///   for the node's next handler.
/// - A broker buffers a producer's out-of-order event and appends it in sequence. Previously it
///   dropped the event and the producer resent it.
/// - A checkpoint syncs the write-ahead log once for all its pages, and requests waiting for that
///   sync are answered. Previously it synced once per page.
/// - A database whose log discards commits automatically reports which ones it discarded. Affects
///   both `regressions/skipping_ahead_…` scenarios.
/// - A sticky client switches servers after giving up on one that is down, paused or unreachable.
///   Previously it kept that server.
/// - A primary forces an incarnation number before contacting monitors, and its messages carry the
///   id of its latest lease request. Affects `primary_replica` scenarios with `Monitors`.
///   Previously a delayed response from before a crash granted a lease.
/// - If a crash ends a producer's session, its first pending event has no predecessor to wait for.
///   Affects `presets/kafka_2_repaired`. Previously a late response to the old session could block
///   it forever.
/// - A journal never rewrites a torn frame byte for byte if intact frames follow it. Affects
///   `wal/swarm@5414`. Previously this revived changes that recovery had truncated.
/// - After two split votes, one candidate for primary retries at the heartbeat interval. Affects
///   `primary_replica/swarm@12872`, and other runs with `Monitors` in which votes split twice.
/// - An outbox restarts a relay's takeover timeout when the database's clock is set back.
/// - A broker with `unread: Keep` applies no retention until all groups of a choreographed saga or
///   a data sync have subscribed. Previously a late subscriber missed events.
/// - A caller that abandons a probe frees its slot in the half-open circuit breaker. Previously the
///   breaker could reject calls forever.
/// - After a crash of the process alone (`KeepCache`, a full disk, or a failed sync with
///   `ReadAsNew`), the log is synced before its replay, and a journal syncs the files that it
///   recovers. Affects runs in which such a crash leaves unsynced data, such as some seeds of
///   `wal/swarm`. Previously the node acted on that data, and a later power failure could lose it.
/// - Presets follow their systems' documentation: `cassandra` and `riak` repair on read, `dynamodb`
///   and `riak` run anti-entropy, `sqs_fifo` expires messages, and `kafka_2` and `kafka_3` have
///   FIFO links. Affects the scenarios with these presets.
/// - Clients of `primary_replica/late_copies_keep_no_primary_alive` and
///   `soft_delete/a_lost_disk_is_filled_from_its_copies` time out sooner. Previously they sent no
///   request after the recovery.
/// - A node of a `System` that has lost synced records reuses no term and no request id. Affects
///   `system/unforced_commit`, and other runs with such a loss. Previously new entries could take
///   the positions of lost ones.
/// - A consumer group with `reset: Latest` has no offset until it commits one. Affects
///   `system/expired_offsets`. Previously the broker stored one when it granted a partition.
/// - The `reason` of a handler's failure stays out of its callers and consumers. Affects
///   `system/booking`.
/// - A saga repeats a call after the call's own backoff, if it sets one, and a transaction records
///   every `Publish` that follows it. Affects no shipped scenario.
/// - If skew or a jump could take a wall clock below zero, all clocks of the run start later.
///   Affects the runs that read such a clock: scenarios with `offset_max` or a large backward
///   `JumpClock` in `backup_restore`, `cqrs`, `event_sourcing`, `idempotency_key`, `multi_master`,
///   `outbox`, `primary_replica` and `wal`. Previously the clock stopped at zero.
/// - A second `Rots` of a sector corrupts another byte. Previously it repaired the first.
/// - A restarted replica that serves reads sends a boot nonce when it joins, and a primary defers a
///   client whose session token is ahead of its term or commit index. Affects `primary_replica`
///   scenarios with `reads: AnyReplica` or `Token`. Previously both could serve stale reads.
/// - `two_phase_commit/cooperative_termination_helps` has one transaction. Previously a concurrent
///   one blocked in some seeds.
/// - Listed requests in the quiet tail, and those of clients that start there, are sent. Previously
///   they were dropped. The reader of `system/stale_cache` and `system/stale_cache_repaired` continues
///   in the quiet tail; previously it stopped before the rule's deadline.
/// - `preset: PostgreSql` implies read committed. Affects `system/lost_slot`, `system/stale_cache`,
///   their repairs and `system/tutorial_5`. Previously transactions ran one at a time.
/// - `preset: Kafka` acknowledges before it syncs, and gives a consumer a poll limit. Affects
///   `system/expired_offsets`, `system/lost_slot` and their repairs. `preset: PostgreSql` does not
///   wait for standbys in logical decoding, recovery or standby reads.
/// - A handler that gives up a dual write reports that, which is one more crash point of
///   `EachEffect`. Affects the seeds in which such a fault hits that handler.
/// - The `uptime` of a service's program counts from the boot. Affects programs that send the value
///   of a monotonic clock. Previously it counted from the first handler.
/// - Version 3 of the models corrects the calls, SQL and presets of `System`; `version: 2` restores
///   the earlier runs. Affects the seeds that reach a correction, among them the first two of
///   `system/booking`, `checkout`, `checkout_sql`, `early_webhook`, `event_sourced`,
///   `exhausted_workers`, `missed_truncation`, `poll_limit`, `unclean_election` and `webhook_order`.
/// - `system/tutorial_1` to `tutorial_5` delay a response. Previously they lost it, which TCP
///   repairs. The `system/*_repaired` scenarios that failed under aimed chaos have new designs.
/// - A broker no longer isolates suspected poison events that retention has deleted. Affects no
///   shipped scenario. Previously the consumer's other partitions stayed paused.
/// - From version 3, the quiet tail ends a handler that `Slow` has prolonged. Affects the seeds in
///   which one runs when the quiet tail begins. Previously its node stayed busy.
pub const ENGINE_EPOCH: u32 = 2;

/// The `label` of a `Crash` entry that no fault caused.
pub(crate) const PLANNED_EXIT: u16 = 1;

/// Whether a run is recorded or only hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Recording {
    /// Only the hash.
    #[default]
    HashOnly,
    /// The hash and every entry.
    Full,
}

/// The kind of a traced event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceKind {
    /// A message was sent.
    Send,
    /// A message was handled.
    Deliver,
    /// A message did not arrive.
    Lose(LossReason),
    /// A record was written without a force.
    Write,
    /// A record was appended with a force.
    Force,
    /// A force reached the disk.
    Durable,
    /// A node reached a named protocol step.
    Step,
    /// A timer fired.
    Timer,
    /// A node crashed.
    Crash,
    /// A node came up and replayed its log.
    Boot,
    /// A node was paused.
    Pause,
    /// A paused node resumed.
    Resume,
    /// A partition began.
    #[doc(alias = "partition")]
    Cut,
    /// A partition ended.
    #[doc(alias = "partition_end")]
    Mend,
    /// Another fault was injected, such as a clock jump, slowdown or disk fault.
    Disturb,
    /// A random fault was skipped because of the limit on simultaneous faults.
    Refuse,
    /// A client invoked an operation.
    Invoke,
    /// A node answered a client.
    Reply,
    /// An operation completed at its client.
    End,
    /// The final fault-free period began.
    Heal,
    /// A file or the directory changed in the page cache.
    FileWrite,
    /// A sync was requested.
    Sync,
    /// A sync completed.
    Synced,
    /// A sync failed.
    SyncFailed,
    /// A file was read.
    Read,
}

impl TraceKind {
    #[inline(always)]
    const fn code(self) -> u64 {
        match self {
            Self::Send => 1,
            Self::Deliver => 2,
            Self::Lose(lost) => 3 + lost as u64,
            Self::Write => 10,
            Self::Force => 11,
            Self::Durable => 12,
            Self::Step => 13,
            Self::Timer => 14,
            Self::Crash => 15,
            Self::Boot => 16,
            Self::Pause => 17,
            Self::Resume => 18,
            Self::Cut => 19,
            Self::Mend => 20,
            Self::Disturb => 21,
            Self::Refuse => 22,
            Self::Invoke => 23,
            Self::Reply => 24,
            Self::End => 25,
            Self::Heal => 26,
            Self::FileWrite => 27,
            Self::Sync => 28,
            Self::Synced => 29,
            Self::SyncFailed => 30,
            Self::Read => 31,
        }
    }
}

/// One entry of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceEntry {
    /// The event's sequence number.
    pub event: EventId,
    /// The event that caused this one; `EventId(0)` if none did.
    pub cause: EventId,
    /// The simulator's global time, unaffected by clock skew.
    pub at: Time,
    /// The kind of event.
    pub kind: TraceKind,
    /// The endpoint where the event occurred.
    pub who: Endpoint,
    /// The other endpoint of a message; otherwise equal to `who`.
    pub peer: Endpoint,
    /// The index of the message, record or timer type, or of the protocol step.
    pub label: u16,
    /// A hash of the parts of this event that the run's hash covers.
    pub word: u64,
    /// The formatted message, record or reason.
    pub text: String,
}

/// The hash of a run so far, and its recording.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    hasher: StableHasher,
    events: u32,
    stride: u32,
    /// Events until the next prefix hash. A countdown is cheaper than a division per event.
    until_prefix: u32,
    prefixes: Vec<u64>,
    recording: Recording,
    entries: Vec<TraceEntry>,
    details: RunDetails,
    /// `None` if a recording keeps every entry.
    outline: Option<Outline>,
    /// The total length of the texts in a full recording.
    text_bytes: usize,
    /// The steps that handlers have reported.
    pub(crate) work: u64,
    exceeded_limit: Option<MemoryLimit>,
}

/// The trace text for a protocol step that a crash prevented.
const UNTAKEN: &str = "not taken";

impl TraceEntry {
    /// Returns whether this is a step that a crash prevented just as the node reached it.
    pub fn is_untaken_step(&self) -> bool {
        self.kind == TraceKind::Step && self.text == UNTAKEN
    }
}

/// Packs an event's time, kind, endpoints and type index (`label`) into a `u64`.
#[inline(always)]
fn pack_event(at: Time, kind: TraceKind, who: Endpoint, peer: Endpoint, label: u16) -> u64 {
    let packed = u64::from(label) << 32 | u64::from(who.0) << 16 | u64::from(peer.0);
    at.as_nanos().rotate_left(20) ^ kind.code() << 56 ^ packed
}

const STRIDE_MIN: u32 = 1024;
const PREFIXES_MAX: usize = 4096;

impl Trace {
    /// Resets the trace. The seed is hashed first, so two seeds differ even if nothing random
    /// happens.
    pub(crate) fn reset(&mut self, seed: Seed, recording: Recording) {
        self.hasher = StableHasher::NEW;
        self.hasher.word(u64::from(ENGINE_EPOCH));
        self.hasher.word(seed.0);
        (self.events, self.stride, self.recording) = (0, STRIDE_MIN, recording);
        self.until_prefix = STRIDE_MIN;
        self.prefixes.clear();
        self.entries.clear();
        self.details.clear();
        (self.outline, self.text_bytes, self.work, self.exceeded_limit) = (None, 0, 0, None);
    }

    /// Reduces the rest of this recording to an outline, with all texts from `text_from` on.
    pub(crate) fn start_outline(&mut self, text_from: EventId) {
        self.outline = Some(Outline::new(text_from));
    }

    /// Returns whether the run is recorded with every entry and random decision.
    pub(crate) fn is_recording_all(&self) -> bool {
        self.is_recording() && self.outline.is_none()
    }

    /// Returns whether the entry of the latest event, which has this kind, needs its text.
    pub(crate) fn keeps_text(&self, kind: TraceKind) -> bool {
        self.outline.is_none_or(|outline| outline.keeps_text(self.latest(), kind))
    }

    /// Returns the memory limit that ended the run, if any.
    #[inline]
    pub(crate) fn exceeded_limit(&self) -> Option<MemoryLimit> {
        self.exceeded_limit
    }

    /// Ends the run after the current event.
    pub(crate) fn stop_at(&mut self, limit: MemoryLimit) {
        self.exceeded_limit.get_or_insert(limit);
    }

    #[inline]
    pub(crate) fn is_recording(&self) -> bool {
        self.recording == Recording::Full
    }

    /// Returns the recorded entries; empty unless the run is recorded.
    pub(crate) fn entries(&self) -> &[TraceEntry] {
        &self.entries
    }

    pub(crate) fn details(&self) -> &RunDetails {
        &self.details
    }

    /// Adds the details of the latest entry.
    #[cold]
    pub(crate) fn add_details(&mut self, details: EntryDetails) {
        self.details.push(self.latest(), details);
    }

    /// Returns the details of the send that caused the latest entry, if both show one message.
    pub(crate) fn details_of_send(&self) -> Option<EntryDetails> {
        let latest = self.entries.last()?;
        let index = self.entries.binary_search_by_key(&latest.cause, |entry| entry.event).ok()?;
        let cause = &self.entries[index];
        let is_same = cause.kind == TraceKind::Send && cause.text == latest.text;
        self.details.entry(cause.event).filter(|_| is_same).cloned()
    }

    pub(crate) fn take_entries(&mut self) -> Vec<TraceEntry> {
        std::mem::take(&mut self.entries)
    }

    /// Returns the id of the latest event.
    #[inline]
    pub fn latest(&self) -> EventId {
        EventId(self.events)
    }

    /// Counts and hashes an event. [`Trace::record`] may then add its entry.
    #[inline(always)]
    pub(crate) fn hash_event(
        &mut self,
        at: Time,
        kind: TraceKind,
        who: Endpoint,
        peer: Endpoint,
        label: u16,
        content: u64,
    ) -> EventId {
        if !matches!(kind, TraceKind::Step) {
            self.hasher.word(pack_event(at, kind, who, peer, label));
            self.hasher.word(content);
        }
        self.count()
    }

    /// Counts an event.
    #[inline(always)]
    pub(crate) fn count(&mut self) -> EventId {
        self.events += 1;
        self.until_prefix = self.until_prefix.wrapping_sub(1);
        if self.until_prefix == 0 {
            self.save_prefix_hash();
        }
        EventId(self.events)
    }

    #[cold]
    fn save_prefix_hash(&mut self) {
        self.prefixes.push(self.hasher.short());
        if self.prefixes.len() == PREFIXES_MAX {
            let mut index = 0;
            self.prefixes.retain(|_| {
                index += 1;
                index % 2 == 0
            });
            self.stride *= 2;
        }
        self.until_prefix = self.stride;
    }

    /// Adds the entry of the latest event.
    #[cold]
    pub(crate) fn record(&mut self, mut entry: TraceEntry, content: u64) {
        let mut fold = StableHasher::NEW;
        fold.word(pack_event(entry.at, entry.kind, entry.who, entry.peer, entry.label));
        fold.word(content);
        entry.word = fold.short();
        if let Some(outline) = &mut self.outline {
            if outline.prune(&mut self.entries) {
                self.details.retain(&self.entries);
            }
        } else {
            self.text_bytes += entry.text.len();
            let entries = self.entries.len() + 1;
            if let Some(limit) = RecordingLimit::current().exceeded_by(entries, self.text_bytes) {
                self.stop_at(limit);
            }
        }
        self.entries.push(entry);
    }

    /// Marks a step as not taken because its node crashed just before it. The hash does not cover
    /// steps.
    #[cold]
    pub(crate) fn mark_untaken(&mut self, step: EventId) {
        if let Some(entry) = self.entries.iter_mut().rev().find(|entry| entry.event == step) {
            UNTAKEN.clone_into(&mut entry.text);
        }
    }

    /// Overrides the peer of the latest entry without changing the hash. A completion is hashed
    /// with the first node contacted, but another node may have responded.
    #[cold]
    pub(crate) fn override_peer(&mut self, peer: Endpoint) {
        if let Some(entry) = self.entries.last_mut() {
            entry.peer = peer;
        }
    }

    /// Returns the hash of the run so far.
    pub fn hash(&self) -> u128 {
        self.hasher.end()
    }

    /// Returns the prefix hashes, one every [`Trace::stride`] events. The first mismatch locates
    /// where two runs diverge.
    pub fn prefixes(&self) -> &[u64] {
        &self.prefixes
    }

    /// Returns the number of events between two prefix hashes.
    pub fn stride(&self) -> u32 {
        self.stride
    }
}
