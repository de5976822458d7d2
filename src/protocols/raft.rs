//! Raft: an elected leader replicates a log of commands to a majority, and every node applies the
//! committed prefix to its state machine.
//!
//! ```text
//!  client       candidate, then leader                    follower × N-1
//!    │                  ● force term and vote                    │
//!    │                  ├── RequestVote ────────────────────────▶│
//!    │                  │                                        ● force term and vote
//!    │                  │◀─────────────────── RequestVoteReply ──┤  a majority elects the leader
//!    ├── write ────────▶│                                        │
//!    │                  ● force entry                            │
//!    │                  ├── AppendEntries ──────────────────────▶│
//!    │                  │                                        ● force entry
//!    │                  │◀───────────────── AppendEntriesReply ──┤  a majority commits the entry
//!    │◀── done ─────────┤ apply                                  │
//! ```
//!
//! | file | rules | source |
//! |---|---|---|
//! | this one | state, messages, the rule on terms | paper, Figure 2 |
//! | `election` | RequestVote, PreVote, CheckQuorum | paper §5.2, §5.4.1; thesis §4.2.3, §9.6 |
//! | `replication` | AppendEntries, committing | paper §5.3, §5.4.2 |
//! | `snapshots` | compaction, InstallSnapshot | paper §7 |
//! | `membership` | single-server changes | thesis §4.1 |
//! | `clients`, `state_machine` | requests, reads, sessions | thesis §6 |
//!
//! The paper is Ongaro & Ousterhout 2014, In Search of an Understandable Consensus Algorithm. The
//! thesis is Ongaro 2014, Consensus: Bridging Theory and Practice. Each [`Step`] guards a rule that
//! is easy to get wrong; a scenario that omits the step has the bug.
//!
//! Limits: there is no pipelining, leadership transfer or joint consensus. The leader syncs an entry
//! before it sends it, and a snapshot travels in one message.

use crate::{
    base::{debug_text::debug_text, settings::Described as _},
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::{FaultTolerance, Protocol},
        },
        events::custom::{CustomType, CustomTypeInfo},
    },
    protocols::prelude::*,
    vocabulary::raft::{self as events, SteppedDown},
};
use clients::PendingRequests;
use election::{RequestVote, RequestVoteReply};
use log::{Entry, Index, Log, Term};
use replication::{AppendEntries, AppendEntriesReply, FollowerProgress, Round};
use serde::{Deserialize, Serialize};
use settings::Config;
use snapshots::{InstallSnapshot, Snapshot};
use state_machine::StateMachine;

mod card;
mod clients;
mod election;
mod format;
mod guarantees;
mod log;
mod membership;
mod replication;
mod settings;
mod snapshots;
mod state_machine;

type Ctx<'a> = context::Ctx<'a, Raft>;

/// The state of one server.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Raft {
    // Persistent: changed only by `apply`.
    current_term: Term,
    voted_for: Option<NodeId>,
    log: Log,
    // Volatile: a restart resets these to the last snapshot.
    commit_index: Index,
    last_applied: Index,
    state_machine: StateMachine,
    role: Role,
    /// The leader of the current term, if it is known.
    leader_id: Option<NodeId>,
    /// Whether a leader was heard within the minimum election timeout. Tracked only with PreVote or
    /// CheckQuorum.
    heard_from_leader: bool,
    requests: PendingRequests,
}

#[derive(Clone, Debug, Serialize)]
enum Role {
    Follower,
    /// Asks whether it could win an election, without incrementing its term.
    PreCandidate {
        votes: NodeSet,
    },
    Candidate {
        votes: NodeSet,
    },
    Leader(LeaderState),
}

/// The volatile state of a leader, reinitialized after each election.
#[derive(Clone, Debug, Serialize)]
struct LeaderState {
    followers: Table<NodeId, FollowerProgress>,
    /// The number of the latest broadcast of AppendEntries.
    round: Round,
    /// The nodes that have replied since the last quorum check.
    recently_active: NodeSet,
    /// A node that becomes a voter once it has replicated the log up to this index.
    joining: Option<(NodeId, Index)>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Message {
    PreVote(RequestVote),
    PreVoteReply(RequestVoteReply),
    RequestVote(RequestVote),
    RequestVoteReply(RequestVoteReply),
    AppendEntries(AppendEntries),
    /// Also acknowledges an InstallSnapshot.
    AppendEntriesReply(AppendEntriesReply),
    InstallSnapshot(InstallSnapshot),
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record {
    /// The current term and the vote in it.
    Vote { term: Term, voted_for: Option<NodeId> },
    /// Replaces the log from `first_index` on.
    Entries { first_index: Index, entries: List<Entry> },
    /// Replaces all earlier records.
    Snapshot { term: Term, voted_for: Option<NodeId>, snapshot: Snapshot, entries: List<Entry> },
    /// Written only if [`Step::SaveIndexWithData`] is omitted.
    AppliedIndex(Index),
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Timer {
    /// The randomized election timeout of a follower or candidate.
    Election,
    /// The minimum election timeout has passed without a message from a leader.
    LeaderSilent,
    Heartbeat,
    CheckQuorum,
    /// Ends the lease of this round, even if the wall clock was set back.
    LeaseExpiry(Round),
    /// The leader considers a membership change.
    Reconfigure,
}

debug_text!(Timer {
    Self::Election => "Election";
    Self::LeaderSilent => "LeaderSilent";
    Self::Heartbeat => "Heartbeat";
    Self::CheckQuorum => "CheckQuorum";
    Self::LeaseExpiry(round) => "LeaseExpiry(round {round:?})";
    Self::Reconfigure => "Reconfigure";
});

crate::steps! {
    /// The rules that the guarantees depend on. A scenario can omit each one.
    pub(super) enum Step {
        /// A node syncs its term and vote to disk before it responds.
        PersistVote => "raft.election_safety",
        /// A candidate counts only votes that were granted in its current term.
        IgnoreStaleVotes => "raft.election_safety",
        /// A node that becomes a follower keeps its vote unless the term has changed.
        KeepVoteInTerm => "raft.election_safety",
        /// A node votes only for a candidate whose log is at least as up-to-date as its own.
        CheckLogUpToDate => "raft.leader_completeness",
        /// A node syncs log entries to disk before they count towards a majority.
        PersistEntries => "raft.leader_completeness",
        /// A leader commits by counting replicas only for entries of its own term.
        CommitOwnTermOnly => "raft.leader_completeness",
        /// A follower truncates its log only at a conflicting entry, so that a delayed
        /// AppendEntries removes nothing.
        TruncateOnlyOnConflict => "raft.leader_completeness",
        /// A follower commits only entries that the same AppendEntries has matched.
        CommitMatchedOnly => "raft.state_machine_safety",
        /// A leader changes the membership only after it has committed an entry of its term.
        CommitBeforeChange => "raft.leader_completeness",
        /// A leader changes the membership only after the previous change has committed.
        OneChangeAtATime => "raft.leader_completeness",
        /// A leader serves reads only after it has committed an entry of its term.
        CommitBeforeRead => "linearizable",
        /// A leader serves a read only after a majority has confirmed that it still leads.
        ConfirmLeadership => "linearizable",
        /// The applied index becomes durable together with the state machine's data, not before it.
        SaveIndexWithData => "linearizable",
        /// The state machine answers a retried command from its client's session.
        DeduplicateRetries => "linearizable",
    }
}

impl Protocol for Raft {
    const NAME: &'static str = "Raft";
    const SUMMARY: &'static str = "consensus: leader election and a replicated log";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Cas];
    const WORDS: &'static [&'static CustomTypeInfo] = events::FACTS;
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", keys: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "RaftSafety, Linearizable, Progress";
    const ALTERNATIVES: &'static [Alternative] = &[
        Alternative { settings: &[("reads", "ReadIndex")], called: "reads by ReadIndex" },
        Alternative {
            settings: &[("pre_vote", "true"), ("check_quorum", "true")],
            called: "PreVote with CheckQuorum",
        },
    ];
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn new(config: &Config, _: NodeId) -> Self {
        Self {
            current_term: 0,
            voted_for: None,
            log: Log::new(config.initial_voters()),
            commit_index: 0,
            last_applied: 0,
            state_machine: StateMachine::default(),
            role: Role::Follower,
            leader_id: None,
            heard_from_leader: false,
            requests: PendingRequests::default(),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        Self::reset_election_timer(ctx);
        if self.current_term > 0 {
            // The node may have renewed a leader's lease just before it crashed.
            self.note_leader_contact(ctx);
        } else if self.log.voters().iter().next() == Some(ctx.me()) {
            self.start_election(ctx); // Bootstraps the cluster without waiting for a timeout.
        }
        self.assert_invariants(ctx.me());
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        if matches!(message, Message::RequestVote(_)) && self.ignores_candidates(ctx) {
            return;
        }
        if message.term() > self.current_term && !matches!(message, Message::PreVote(_)) {
            self.become_follower(message.term(), ctx);
        }
        match message {
            Message::PreVote(request) => self.on_pre_vote(from, request, ctx),
            Message::PreVoteReply(reply) => self.on_pre_vote_reply(from, reply, ctx),
            Message::RequestVote(request) => self.on_request_vote(from, request, ctx),
            Message::RequestVoteReply(reply) => self.on_request_vote_reply(from, reply, ctx),
            Message::AppendEntries(request) => self.on_append_entries(from, request, ctx),
            Message::AppendEntriesReply(reply) => self.on_append_entries_reply(from, reply, ctx),
            Message::InstallSnapshot(request) => self.on_install_snapshot(from, request, ctx),
        }
        self.assert_invariants(ctx.me());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Election => self.on_election_timeout(ctx),
            Timer::LeaderSilent => self.heard_from_leader = false,
            Timer::Heartbeat => self.broadcast_append_entries(ctx),
            Timer::CheckQuorum => self.check_quorum(ctx),
            Timer::LeaseExpiry(round) => self.requests.expire_lease(round),
            Timer::Reconfigure => self.reconfigure(ctx),
        }
        self.assert_invariants(ctx.me());
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.on_client_request(op, operation, ctx);
        self.assert_invariants(ctx.me());
    }

    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Vote { term, voted_for } => {
                (self.current_term, self.voted_for) = (term, voted_for);
            }
            Record::Entries { first_index, entries } => self.log.replace_from(first_index, entries),
            Record::Snapshot { term, voted_for, snapshot, entries } => {
                (self.current_term, self.voted_for) = (term, voted_for);
                self.restore(snapshot, entries);
            }
            Record::AppliedIndex(index) => (self.commit_index, self.last_applied) = (index, index),
        }
    }

    /// The handlers emit Raft's events themselves, as a user's implementation would.
    fn facts(_: &Record, _: &mut Facts) {}

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare(events::EVENTS)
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

    fn tolerance(_: &Config) -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: 0 }
    }

    fn topic(message: &Message) -> Topic {
        Topic(message.term().into())
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        self.requests.waiting()
    }
}

impl Message {
    /// Returns the sender's current term, or in a PreVoteReply the newer of both nodes' terms.
    fn term(&self) -> Term {
        match self {
            Self::PreVote(request) | Self::RequestVote(request) => request.term,
            Self::PreVoteReply(reply) | Self::RequestVoteReply(reply) => reply.term,
            Self::AppendEntries(request) => request.term,
            Self::AppendEntriesReply(reply) => reply.term,
            Self::InstallSnapshot(request) => request.term,
        }
    }
}

impl Raft {
    /// Converts to a follower, in the current term or a newer one.
    fn become_follower(&mut self, term: Term, ctx: &mut Ctx<'_>) {
        if self.is_leader() {
            if self.current_term < term {
                ctx.note(|| Work::remark("saw a higher term, and stepped down as the leader"));
            }
            emit(&SteppedDown { term: self.current_term }, ctx);
            for timer in [Timer::Heartbeat, Timer::CheckQuorum, Timer::Reconfigure] {
                ctx.cancel_timer(timer);
            }
            Self::reset_election_timer(ctx);
            self.requests.on_step_down();
        }
        (self.role, self.leader_id) = (Role::Follower, None);
        if term > self.current_term || self.voted_for.is_some() && !ctx.step(Step::KeepVoteInTerm) {
            self.persist_vote(term, None, ctx);
        }
    }

    fn persist_vote(&mut self, term: Term, voted_for: Option<NodeId>, ctx: &mut Ctx<'_>) {
        assert!(term >= self.current_term, "a node's term never decreases");
        self.apply(ctx.force(Step::PersistVote, Record::Vote { term, voted_for }));
    }

    fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Asserts what holds after every handler, even with omitted steps and disks that lose data.
    /// Those can truncate committed entries, so `commit_index <= log.last().index` is left to the
    /// checkers.
    fn assert_invariants(&self, me: NodeId) {
        let last = self.log.last();
        assert!(last.term <= self.current_term, "no entry is from a future term");
        assert!(self.last_applied == self.commit_index, "entries are applied as they commit");
        assert!(
            self.log.last_included().index <= self.last_applied,
            "only applied entries are compacted"
        );
        assert!(self.is_leader() == (self.leader_id == Some(me)), "only a leader names itself");
        assert!(
            self.is_leader() || !self.requests.needs_leadership(),
            "only a leader serves requests"
        );
        if matches!(self.role, Role::Candidate { .. } | Role::Leader(_)) {
            assert!(self.voted_for == Some(me), "a candidate or leader has voted for itself");
        }
        if let Role::Leader(leader) = &self.role {
            assert!(last.term == self.current_term, "a leader's log ends in its own term");
            leader.followers.values().for_each(|follower| follower.assert_within(last.index));
        }
    }
}

/// Reports an event to the checkers.
fn emit(event: &impl CustomType, ctx: &mut Ctx<'_>) {
    ctx.emit_facts(None, |facts| facts.emit_custom(event));
}
