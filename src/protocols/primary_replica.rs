//! Primary and replicas: one node accepts all writes, and the others replicate its log and can
//! serve reads.
//!
//! ```text
//!  client      primary                                  replica × N-1
//!    ├─ write ──▶│                                          │
//!    │           ● force Logged                             │
//!    │           ├── Ship ─────────────────────────────────▶│
//!    │           │                                          ● force Copied
//!    │           │◀──────────────────────────────── Held ───┤
//!    │◀── done ──┤  asynchronous: after its own force       │
//!    │           │  semi-synchronous: after one Held        │
//!    │           │  synchronous: after all of them          │
//!    │           │                                          │  after a failover or a restart:
//!    │           ├── Ship ─────────────────────────────────▶│
//!    │           │◀─────────────────────────────── Join ────┤  a summary of the replica's log
//!    │           ├── Fill ─────────────────────────────────▶│  logs match up to 5: replace the rest
//!    ├─ read ───────────────────────────────────────────────▶  served once it has caught up
//! ```
//!
//! Waiting for replicas is safe but slow; a write acknowledged earlier can be lost with the
//! primary. Replica reads spread the load but can be stale. A client that sends the log position it
//! has seen, its *token*, never reads older data.
//!
//! A safe failover (`failover.rs`) has three requirements:
//!
//! - A majority must declare the primary failed, because a single observer may itself be
//!   partitioned.
//! - The new primary must have every acknowledged write, so it collects the replicas' logs and
//!   adopts the most up-to-date one.
//! - The old primary must be *fenced*: replicas reject appends from a stale term, it serves only
//!   under a majority lease, and on rejoining it truncates its divergent entries.
//!
//! Follows Oki & Liskov (1988), Viewstamped Replication, for terms and logs; Gray & Reuter (1993),
//! section 12.6, for data loss in system pairs; Terry et al. (1994) for tokens.
//!
//! Separate monitors elect the primary, because two data nodes alone cannot form a majority after
//! one fails.
//!
//! Limits: a node that has lost its disk looks like a new one, so it must not have held the only
//! copy of a write; membership is static; the log is never compacted.

use crate::{
    base::{debug_text::debug_text, ids::Lsn, model_version::Correction, settings::Described as _},
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            declarations::Attachment,
            fault_hints::AutomaticFailover,
            protocol::{FaultTolerance, LivenessQuorum, Protocol},
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::Placement,
        },
    },
    protocols::prelude::*,
    vocabulary::{events, patterns::Leads},
};
use failover::Candidacy;
use log::{CatchUp, Entries, Log, LogEntry, LogPosition, LogSuffix, LogSummary, Term};
use serde::{Deserialize, Serialize};
use settings::{Failover, Reads};

pub use settings::Config;

pub mod settings;

mod card;
mod guarantees;

pub mod log;

mod failover;

/// The maximum number of entries in one replication message.
const APPEND_ENTRIES_MAX: usize = 64;

/// Messages for log replication, followed by those for failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Replicates entries from the primary. Also serves as a heartbeat.
    #[doc(alias = "replicate")]
    Ship(AppendEntries),
    /// Acknowledges the replica's durable match index.
    #[doc(alias = "match index")]
    Held(Term, Lsn),
    /// Requests resynchronisation with the primary, with a summary of the replica's log.
    Join(Term, LogSummary),
    /// The response to `Join`: the primary's entries after the common prefix.
    Fill(Term, LogSuffix),
    /// Asks a monitor (a voting node without data) to grant or renew a leader lease for this term.
    #[doc(alias = "lease request")]
    Ask(Term, LeaseRequest),
    /// Grants a lease, counted from the time of the request.
    #[doc(alias = "lease grant")]
    Agreed(Term, LeaseRequest),
    /// Orders replicas to reject older terms, with a summary of the candidate's log.
    Fence(Term, LogSummary),
    /// Acknowledges `Fence`, with the replica's last position and its entries after the common
    /// prefix.
    #[doc(alias = "fence ack")]
    Stands(Term, LogPosition, LogSuffix),
    /// Rejects a message from a stale term, and reports the current term.
    #[doc(alias = "stale term")]
    Superseded(Term),
}

/// Identifies and orders a node's lease requests across restarts: its incarnation number, then a
/// sequence number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Question")]
pub struct LeaseRequestId {
    start: Time,
    number: u32,
}

debug_text!(LeaseRequestId {
    Self { start, number } => "lease request {number:?} since {start:?}";
});

impl LeaseRequestId {
    fn is_none(&self) -> bool {
        self.number == 0
    }
}

/// A lease request's id and its send time on the requester's clock.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Asked")]
pub struct LeaseRequest(LeaseRequestId, Time);

debug_text!(LeaseRequest {
    Self(id, at) => "{id:?}, sent at {at:?}";
});

/// A batch of log entries from the primary. An empty batch is a heartbeat.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Shipment")]
pub struct AppendEntries {
    term: Term,
    after: Lsn,
    entries: Entries,
    /// The commit index, or `None` until the primary has committed all entries from earlier terms.
    committed: Option<Lsn>,
    /// The id of the primary's latest lease request. Replicas treat only an id that they have not
    /// seen as proof that the primary is alive. Unset without automatic failover.
    #[serde(default, skip_serializing_if = "LeaseRequestId::is_none")]
    question: LeaseRequestId,
}

debug_text!(AppendEntries {
    Self { term, after, entries, committed, question } =>
        "({term:?}, after {after:?}, entries {entries:?}, committed {committed:?}{})",
        if question.is_none() { String::new() } else { format!(", {question:?}") };
});

/// Durable records of replicas and monitors.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// An entry appended by the primary.
    Logged(Lsn, LogEntry),
    /// The first entry appended by a new primary whose log is empty. It has LSN 1, even if a
    /// deposed primary has since appended entries to its own log.
    Opened(LogEntry),
    /// Entries replicated from the primary, following the given LSN.
    Copied(Lsn, Entries),
    /// The log's suffix was replaced by another node's. Includes the values to which the truncated
    /// keys revert.
    Replaced(LogSuffix, Vec<(u32, i64)>),
    /// The node rejects all terms older than this one.
    Promised(Term),
    /// The node became the primary of this term, with its log up to this LSN.
    Leads(Term, Lsn),
    /// A monitor granted this term to this node.
    Granted(Term, NodeId),
    /// The incarnation number for this node's lease requests: its clock time, raised if necessary
    /// to exceed the previous incarnation number.
    Started(Time),
}

debug_text!(Record {
    Self::Logged(lsn, entry) => "Logged({lsn:?}, {entry:?})";
    Self::Opened(entry) => "Opened({entry:?})";
    Self::Copied(lsn, entries) => "Copied(after {lsn:?}, {entries:?})";
    Self::Replaced(suffix, values) => "Replaced({suffix:?}, reverted {})", keyed(values);
    Self::Promised(term) => "Promised({term:?})";
    Self::Leads(term, lsn) => "Leads({term:?}, {lsn:?})";
    Self::Granted(term, node) => "Granted({term:?}, to {node:?})";
    Self::Started(time) => "Started({time:?})";
});

/// Timers of replicas and monitors.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Sends heartbeats, retransmits unacknowledged messages and renews the lease.
    #[doc(alias = "heartbeat")]
    Beat,
    /// The election timeout: a replica received no heartbeat, or the primary's lease was not
    /// renewed.
    #[doc(alias = "election timeout")]
    Suspect,
    /// A monitor's failure-detection timeout for the primary.
    #[doc(alias = "failure detector")]
    Silence,
    /// The operator makes this node the primary.
    Promote,
    /// Expires the lease from the request with this number, even if the clock was set back.
    Expire(u32),
}

debug_text!(Timer {
    Self::Beat => "Beat";
    Self::Suspect => "Suspect";
    Self::Silence => "Silence";
    Self::Promote => "Promote";
    Self::Expire(number) => "Expire(lease request {number:?})";
});

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// The primary syncs a write to disk before it acknowledges or replicates it.
        ForceLog => "linearizable",
        /// A replica or monitor persists its state before it responds.
        ForceAnswer => "takeover.acknowledged",
        /// A write is acknowledged only after the configured number of replicas have it.
        AwaitReplicas => "takeover.acknowledged",
        /// A retried write is detected by its request id and not applied twice.
        RecogniseRetry => "linearizable",
        /// After boot, a replica serves no reads until it has caught up with a commit index that
        /// the primary had after that boot.
        FillFirst => "staleness.time",
        /// A replica that lags behind a client's session token redirects the client to the primary.
        /// A primary does not serve a client whose token is ahead of its term or its commit index.
        HonourToken => "sessions.monotonic_reads",
        /// A replica truncates entries that the new primary does not have.
        CutTail => "replicas_agree",
        /// Only a majority of monitors can replace the primary. This prevents split brain: two
        /// primaries at once.
        AwaitMajority => "one_primary",
        /// Fencing: a replica rejects appends from a stale term, so a deposed primary cannot get
        /// them acknowledged.
        Fence => "takeover.acknowledged",
        /// The new primary adopts the most up-to-date log among the replicas that respond.
        TakeNewest => "takeover.acknowledged",
        /// The primary serves only while it holds a lease from a majority of monitors.
        HoldLease => "linearizable",
    }
}

type Ctx<'a> = context::Ctx<'a, PrimaryReplica>;

/// The state of a node: primary, replica or monitor.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PrimaryReplica {
    // Replayed from the log.
    log: Log,
    /// The current term. Messages from older terms are rejected.
    term: Term,
    /// The latest term in which this node was the primary.
    last_led_term: Term,
    /// At a monitor: the latest granted term and its holder.
    granted: (Term, NodeId),
    /// The incarnation number used in lease requests. It increases strictly across restarts.
    boot_id: Time,
    // Lost in a crash.
    role: Role,
    /// The node to which clients are redirected.
    primary: Option<NodeId>,
    /// The term in which this log is known to be a prefix of the primary's.
    synced_term: Option<Term>,
    /// The commit index. Entries up to it are visible to reads.
    commit_index: Lsn,
    /// Whether the replica has reached the primary's commit index at least once since boot.
    is_caught_up: bool,
    /// The primary's commit index at some time after this boot. A delayed `Ship` may report a lower
    /// one, which does not count as catching up.
    #[serde(skip_serializing_if = "Option::is_none")]
    catch_up_index: Option<Lsn>,
    /// Requests deferred until a primary is known and able to serve.
    deferred: Vec<(OpId, Operation)>,
    leader: LeaderState,
    candidacy: Candidacy,
    /// The latest lease request that each monitor has granted.
    lease_grants: Table<NodeId, LeaseRequest>,
    /// The number of lease requests since boot. Those up to `expired_through` have expired.
    lease_requests: u32,
    expired_through: u32,
    /// The latest lease request id seen from each node. Older ids do not prove liveness.
    last_request_ids: Table<NodeId, LeaseRequestId>,
    /// At a monitor: whether the primary's failure-detection timeout has elapsed.
    suspects_primary: bool,
}

/// A data node's role in the current term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
enum Role {
    /// Replicates the primary's log.
    #[default]
    Follower,
    /// Campaigns to become the primary.
    Candidate,
    /// Acts as the primary.
    Leader,
}

/// The primary's volatile state.
#[derive(Clone, Debug, Default, Serialize)]
struct LeaderState {
    /// The end of the log when the node took over. It serves only once this LSN is committed.
    term_start: Lsn,
    /// The highest LSN known to be durable at each replica.
    match_index: Table<NodeId, Lsn>,
    /// Writes to acknowledge once they are committed.
    pending_writes: List<(Lsn, OpId)>,
}

impl Protocol for PrimaryReplica {
    const NAME: &'static str = "PrimaryReplica";
    const SUMMARY: &'static str = "single-leader replication with log shipping and failover";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Read, RequestKind::Write];
    const WORDS: &'static [&'static CustomTypeInfo] = &[Leads::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", keys: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable, Progress";
    const ALTERNATIVES: &'static [Alternative] = &[
        Alternative {
            settings: &[("replication", "SemiSynchronous")],
            called: "semi-synchronous replication",
        },
        Alternative { settings: &[("reads", "Token")], called: "reads with a session token" },
    ];
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            _ if self.role == Role::Leader => self.serve(op, operation, ctx),
            Operation::Read { key } if ctx.config().reads != Reads::Primary => {
                self.read_at_replica(op, key, ctx);
            }
            _ => self.redirect(op, operation, ctx),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Ship(append) => self.on_append(from, append, ctx),
            Message::Held(term, match_index) => self.on_append_ack(from, term, match_index, ctx),
            Message::Join(term, summary) => self.on_sync_request(from, term, &summary, ctx),
            Message::Fill(term, suffix) => self.on_sync_response(from, term, suffix, ctx),
            Message::Ask(term, request) => self.on_lease_request(from, term, request, ctx),
            Message::Agreed(term, request) => self.on_lease_granted(from, term, request, ctx),
            Message::Fence(term, summary) => self.on_fence(from, term, &summary, ctx),
            Message::Stands(term, position, suffix) => {
                self.on_fence_ack(from, term, (position, suffix), ctx);
            }
            Message::Superseded(term) => self.on_superseded(from, term, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Beat => self.on_heartbeat_timer(ctx),
            Timer::Suspect => self.on_election_timeout(ctx),
            Timer::Silence => self.suspects_primary = true,
            Timer::Promote => self.promote(ctx),
            Timer::Expire(number) => self.expire_leases(number, ctx),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Logged(_, entry) | Record::Opened(entry) => self.log.push(entry),
            Record::Copied(_, entries) => {
                entries.0.into_iter().for_each(|entry| self.log.push(entry));
            }
            Record::Replaced(suffix, _) => self.log.replace_suffix(suffix),
            Record::Promised(term) => self.term = term,
            Record::Leads(term, _) => {
                (self.term, self.last_led_term) = (term, term);
                self.log.start_term(term);
            }
            Record::Granted(term, node) => self.granted = (term, node),
            Record::Started(boot_id) => self.boot_id = boot_id,
        }
    }

    /// Resumes as primary, subject to a new lease, if this node led the latest term that it knows.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.config().monitors().contains(ctx.me()) {
            return self.reset_failure_detector(ctx);
        }
        if self.last_led_term == self.term {
            return self.become_leader(ctx);
        }
        self.primary = Some(INITIAL_PRIMARY);
        Self::reset_election_timer(ctx);
        if let Failover::ByHand { to, after } = ctx.config().failover
            && ctx.me().0 + 1 == to
        {
            ctx.set_timer(after, Timer::Promote);
        }
    }

    /// Creates a node in term 1, whose primary is always the first node.
    fn new(_: &Config, me: NodeId) -> Self {
        let last_led_term = if me == INITIAL_PRIMARY { Term(1) } else { Term(0) };
        Self {
            term: Term(1),
            last_led_term,
            granted: (Term(1), INITIAL_PRIMARY),
            ..Self::default()
        }
    }

    fn declarations(config: &Config) -> Declarations {
        let mut declarations = crate::vocabulary::declare(events::PRIMARY_REPLICA)
            .with_placement(Placement::full(config.replicas));
        if matches!(config.failover, Failover::Monitors { .. }) {
            let replicas = (0..config.replicas).map(NodeId).collect();
            declarations.attachment = Attachment::new(AutomaticFailover(replicas));
        }
        declarations
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn sufficient_core(config: &Config) -> LivenessQuorum {
        config.sufficient_core()
    }

    fn tolerance(_: &Config) -> FaultTolerance {
        Config::tolerance()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Logged(lsn, entry) => emit_logged_facts(*lsn, *entry, facts),
            Record::Opened(entry) => {
                facts.emit(Fact::Recovered(0));
                emit_logged_facts(Lsn(1), *entry, facts);
            }
            Record::Copied(after, entries) => emit_replicated_facts(*after, &entries.0, facts),
            Record::Replaced(suffix, reverted) => {
                for &(key, value) in reverted {
                    facts.emit(Fact::Holds { key, value, beside: 0 });
                }
                emit_replicated_facts(suffix.after, &suffix.entries.0, facts);
            }
            Record::Leads(term, last) => {
                facts.emit_custom(&Leads { term: term.0 });
                facts.emit(Fact::Recovered(u64::from(last.0)));
            }
            Record::Promised(_) | Record::Granted(..) | Record::Started(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Ship(append) => Topic(u64::from(append.after.0)),
            Message::Held(_, match_index) => Topic(u64::from(match_index.0)),
            _ => Topic::NONE,
        }
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        if let Some((lsn, op)) = self.leader.pending_writes.first() {
            return Some(format!("replicas to acknowledge log position {lsn} (write {op})"));
        }
        let (op, _) = self.deferred.first()?;
        Some(format!("a primary that can serve {op}"))
    }
}

/// The primary of the first term.
const INITIAL_PRIMARY: NodeId = NodeId(0);

fn emit_logged_facts(lsn: Lsn, LogEntry { key, value, .. }: LogEntry, facts: &mut Facts) {
    let lsn = u64::from(lsn.0);
    facts.emit(Fact::Logged { lsn, key, value });
    facts.emit(Fact::Synced(lsn));
    facts.emit(Fact::Holds { key, value, beside: 0 });
}

fn emit_replicated_facts(after: Lsn, entries: &[LogEntry], facts: &mut Facts) {
    for (lsn, &LogEntry { key, value, .. }) in (u64::from(after.0) + 1..).zip(entries) {
        facts.emit(Fact::Applied(lsn));
        facts.emit(Fact::Holds { key, value, beside: 0 });
    }
}

/// Request handling at the primary.
impl PrimaryReplica {
    /// Serves a request, or defers it until the primary holds a lease and has committed all entries
    /// from earlier terms.
    fn serve(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if !self.may_serve(ctx) {
            return self.deferred.push((op, operation));
        }
        if self.is_deposed_by_token(op, ctx) {
            if self.has_lost(ctx.session_token(op)) && ctx.has(Correction::LostTokenRefused) {
                return ctx.reply(op, Answer::NotDone);
            }
            return self.deferred.push((op, operation));
        }
        match operation {
            Operation::Read { key } => self.serve_read(op, key, ctx),
            Operation::Write { key, value } => self.write(LogEntry { op, key, value }, ctx),
            _ => ctx.reply(op, Answer::NotDone),
        }
    }

    fn may_serve(&self, ctx: &mut Ctx<'_>) -> bool {
        self.commit_index >= self.leader.term_start && self.has_lease(ctx)
    }

    /// Returns whether the client has seen a later term, or an entry that only a successor committed.
    /// Without a lease, that may be the only sign of a failover. The request is redirected once this
    /// node hears from the new primary.
    fn is_deposed_by_token(&self, op: OpId, ctx: &mut Ctx<'_>) -> bool {
        ctx.config().reads == Reads::Token
            && LogPosition(self.last_led_term, self.commit_index).token() < ctx.session_token(op)
            && ctx.step(Step::HonourToken)
    }

    /// Returns whether a session token names an entry of this primary's own term beyond its log.
    /// Only a loss of synced data explains that, so there may be no successor to wait for.
    fn has_lost(&self, token: u64) -> bool {
        let LogPosition(term, lsn) = LogPosition::from_token(token);
        term == self.last_led_term && lsn > self.log.last()
    }

    fn serve_read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let (value, written) = self.log.read(key, self.commit_index);
        ctx.reply_seen(op, Answer::Value(value), written.token());
    }

    fn write(&mut self, entry: LogEntry, ctx: &mut Ctx<'_>) {
        let duplicate = self.log.lsn_of(entry.op).filter(|_| ctx.step(Step::RecogniseRetry));
        let next = self.log.last().next();
        self.leader.pending_writes.push((duplicate.unwrap_or(next), entry.op));
        if duplicate.is_none() {
            let is_first_entry = self.log.last() == Lsn(0) && self.last_led_term > Term(1);
            let record =
                if is_first_entry { Record::Opened(entry) } else { Record::Logged(next, entry) };
            self.apply(ctx.force(Step::ForceLog, record));
            ctx.config().peers(ctx.me()).iter().for_each(|other| self.send_append(other, ctx));
        }
        self.advance_commit_index(ctx);
    }

    /// Sends a replica the entries after its match index, or a heartbeat if there are none.
    fn send_append(&self, to: NodeId, ctx: &mut Ctx<'_>) {
        let after = self.leader.match_index.get(&to).copied().unwrap_or(self.log.last());
        let term = self.last_led_term;
        let term_start = self.leader.term_start;
        let committed = Some(self.commit_index).filter(|committed| *committed >= term_start);
        let entries = self.log.entries_after(after, APPEND_ENTRIES_MAX);
        let request_id = self.lease_request_id();
        ctx.send(
            to,
            Message::Ship(AppendEntries { term, after, entries, committed, question: request_id }),
        );
    }

    fn on_append_ack(&mut self, from: NodeId, term: Term, acked: Lsn, ctx: &mut Ctx<'_>) {
        if self.role != Role::Leader || term != self.last_led_term {
            return;
        }
        let last = self.log.last();
        let match_index = self.leader.match_index.entry_or_default(from);
        *match_index = acked.min(last).max(*match_index);
        if match_index.0 as usize + APPEND_ENTRIES_MAX <= last.0 as usize {
            self.send_append(from, ctx); // The replica is still catching up.
        }
        self.advance_commit_index(ctx);
    }

    /// Advances the commit index and acknowledges committed writes.
    ///
    /// Entries of earlier terms commit only once replicas have reached the start of this term.
    /// Otherwise a node with a newer term could overwrite them.
    fn advance_commit_index(&mut self, ctx: &mut Ctx<'_>) {
        let needed = ctx.config().replica_acks_min();
        let mut match_indexes: List<Lsn> = self.leader.match_index.values().copied().collect();
        match_indexes.sort();
        let replicated = match match_indexes.len().checked_sub(needed) {
            _ if needed == 0 || !ctx.step(Step::AwaitReplicas) => self.log.last(),
            Some(index) => match_indexes[index],
            None => return,
        };
        if replicated < self.leader.term_start {
            return;
        }
        self.commit_index = self.commit_index.max(replicated);
        let pending = std::mem::take(&mut self.leader.pending_writes);
        for (lsn, op) in pending {
            if lsn <= self.commit_index {
                ctx.reply_seen(op, Answer::Done, self.log.entry_position(lsn).token());
            } else {
                self.leader.pending_writes.push((lsn, op));
            }
        }
        self.serve_deferred(ctx);
    }

    /// Serves or redirects the deferred requests, if a primary is available.
    fn serve_deferred(&mut self, ctx: &mut Ctx<'_>) {
        let is_available = match self.role {
            Role::Leader => !self.deferred.is_empty() && self.may_serve(ctx),
            Role::Follower | Role::Candidate => self.primary.is_some(),
        };
        if is_available {
            for (op, operation) in std::mem::take(&mut self.deferred) {
                self.on_request(op, operation, ctx);
            }
        }
    }
}

/// Log replication and replica reads.
impl PrimaryReplica {
    fn on_append(&mut self, from: NodeId, append: AppendEntries, ctx: &mut Ctx<'_>) {
        let AppendEntries { term, after, entries, committed, question: request_id } = append;
        let is_stale = term < self.term;
        if is_stale && (self.role == Role::Leader || ctx.step(Step::Fence)) {
            return ctx.send(from, Message::Superseded(self.term));
        }
        self.become_follower(from, term, request_id, ctx);
        let last = self.log.last();
        if self.synced_term != Some(term) || after > last {
            self.synced_term = None;
            let summary = self.log.summary().with_boot(self.catch_up_nonce(ctx));
            return ctx.send(from, Message::Join(term, summary));
        }
        let new = entries.0.into_iter().skip((last.0 - after.0) as usize).collect::<List<_>>();
        if !new.is_empty() {
            self.apply(ctx.force(Step::ForceAnswer, Record::Copied(last, Entries(new))));
        }
        let last = self.log.last();
        if let Some(committed) = committed {
            self.commit_index = self.commit_index.max(committed.min(last));
            self.is_caught_up |= last >= committed && self.catch_up_index <= Some(committed);
        }
        ctx.send(from, Message::Held(term, last));
    }

    /// Returns the nonce that a `Fill` must echo, while a restarted replica has yet to catch up
    /// before it serves reads. The network may still hold messages from before the restart.
    fn catch_up_nonce(&self, ctx: &mut Ctx<'_>) -> Option<u16> {
        let is_needed = !self.is_caught_up && ctx.config().reads != Reads::Primary;
        Some(ctx.boot_nonce()).filter(|nonce| is_needed && *nonce > 0)
    }

    /// Sends a joining replica the primary's entries after their common prefix.
    fn on_sync_request(
        &mut self,
        from: NodeId,
        term: Term,
        summary: &LogSummary,
        ctx: &mut Ctx<'_>,
    ) {
        if self.role == Role::Leader && term == self.last_led_term {
            let mut suffix = self.log.suffix_for(summary, APPEND_ENTRIES_MAX);
            let index = self.commit_index.max(self.leader.term_start);
            suffix.catch_up = summary.boot.map(|boot| CatchUp { boot, index });
            ctx.send(from, Message::Fill(term, suffix));
        }
    }

    /// Adopts the primary's suffix, unless the local log has changed since it was computed or it
    /// answers a request from an earlier boot.
    fn on_sync_response(
        &mut self,
        from: NodeId,
        term: Term,
        mut suffix: LogSuffix,
        ctx: &mut Ctx<'_>,
    ) {
        let catch_up = suffix.catch_up.take();
        if self.catch_up_nonce(ctx).is_some_and(|own| catch_up.is_none_or(|it| it.boot != own)) {
            return;
        }
        let matches_log = suffix.made_for == self.log.position(self.log.last());
        if term == self.term && self.synced_term.is_none() && matches_log {
            self.adopt_suffix(suffix, ctx);
            self.synced_term = Some(term);
            self.catch_up_index = catch_up.map(|it| it.index);
            ctx.send(from, Message::Held(term, self.log.last()));
        }
    }

    fn adopt_suffix(&mut self, mut suffix: LogSuffix, ctx: &mut Ctx<'_>) {
        let last = self.log.last();
        if suffix.after < last && !ctx.step(Step::CutTail) {
            let overlap = suffix.entries.0.len().min((last.0 - suffix.after.0) as usize);
            suffix.entries.0.drain(..overlap);
            suffix.after = last;
        }
        self.commit_index = self.commit_index.min(suffix.after);
        if self.log.is_changed_by(&suffix) {
            let reverted = self.log.reverted_values(suffix.after);
            self.apply(ctx.force(Step::ForceAnswer, Record::Replaced(suffix, reverted)));
        }
    }

    fn read_at_replica(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let lags_token = ctx.config().reads == Reads::Token
            && self.log.position(self.commit_index).token() < ctx.session_token(op);
        let should_redirect = !self.is_caught_up && ctx.step(Step::FillFirst)
            || lags_token && ctx.step(Step::HonourToken);
        if should_redirect {
            return self.redirect(op, Operation::Read { key }, ctx);
        }
        self.serve_read(op, key, ctx);
    }

    /// Redirects a request to the primary, or defers it until one is known.
    fn redirect(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self.primary {
            Some(primary) => ctx.redirect(op, primary),
            None => self.deferred.push((op, operation)),
        }
    }
}
