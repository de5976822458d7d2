//! Log replication (paper §5.3) and the commit rule (§5.4.2).
//!
//! ```text
//!   leader     1  1  2  4  4     match_index 2, next_index 3: sends 2 4 4 after (term 1, index 2)
//!   follower   1  1  3  3        keeps 1 1, and replaces 3 3 from the first conflict on
//! ```
//!
//! The leader resends unacknowledged entries with each broadcast, so it needs no retransmission
//! timer. Broadcasts are numbered, and replies echo the number: reads use it to confirm leadership.

use super::{
    Ctx, LeaderState, Message, Raft, Record, Role, Step, Timer, emit,
    log::{Command, Entry, EntryId, Index, Term},
    settings::NODES_MAX,
};
use crate::{
    engine::api::protocol::Protocol as _,
    protocols::prelude::*,
    vocabulary::raft::{EntryAppended, EntryApplied, EntryCommitted},
};
use serde::{Deserialize, Serialize};

/// The number of a leader's broadcast, counted from 1 in each term.
pub(super) type Round = u32;

/// The arguments of AppendEntries. The sender is the leader; without entries it is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct AppendEntries {
    pub(super) term: Term,
    pub(super) prev_log: EntryId,
    pub(super) entries: List<Entry>,
    pub(super) leader_commit: Index,
    round: Round,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct AppendEntriesReply {
    pub(super) term: Term,
    pub(super) result: AppendResult,
    round: Round,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendResult {
    /// The follower's durable log equals the leader's up to this index.
    Success { match_index: Index },
    /// The consistency check failed. The hint skips a whole term, or all missing entries.
    Conflict { next_index: Index },
    /// The request came from an earlier term.
    StaleTerm,
}

/// The leader's knowledge of one follower.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct FollowerProgress {
    /// The first entry to send. It is a guess until the follower reports success.
    next_index: Index,
    /// The highest entry known to be replicated. It never decreases.
    match_index: Index,
    /// The latest round that the follower has answered.
    round: Round,
}

impl FollowerProgress {
    pub(super) fn new(next_index: Index) -> Self {
        Self { next_index, match_index: 0, round: 0 }
    }

    /// Asserts that both indexes refer to a leader's log that ends at `last_index`. A reordered
    /// conflict hint can lower `next_index` to `match_index` or below.
    pub(super) fn assert_within(&self, last_index: Index) {
        assert!((1..=last_index + 1).contains(&self.next_index), "next_index is in the log");
        assert!(self.match_index <= last_index, "a follower matches only entries that exist");
    }
}

impl LeaderState {
    /// Returns the latest round that a majority has answered.
    pub(super) fn confirmed_round(&self, voters: NodeSet) -> Round {
        self.quorum_value(voters, self.round, |follower| follower.round)
    }

    /// Returns the highest value that a majority of voters has reached. The leader's `own` value
    /// counts only if the leader is a voter.
    fn quorum_value(
        &self,
        voters: NodeSet,
        own: u32,
        of: impl Fn(&FollowerProgress) -> u32,
    ) -> u32 {
        let values = &mut [own; NODES_MAX][..voters.len() as usize];
        let voting = self.followers.iter().filter(|(node, _)| voters.contains(**node));
        values.iter_mut().zip(voting).for_each(|(value, (_, follower))| *value = of(follower));
        values.sort_unstable();
        values[(values.len() - 1) / 2]
    }
}

/// Leaders.
impl Raft {
    /// Appends a command to the leader's log and replicates it.
    pub(super) fn propose(&mut self, command: Command, ctx: &mut Ctx<'_>) {
        assert!(self.is_leader(), "only a leader proposes");
        let entry = Entry { term: self.current_term, command };
        self.persist_entries(self.log.last(), &[entry], ctx);
        self.broadcast_append_entries(ctx);
        self.advance_commit_index(ctx); // A single voter needs no reply.
    }

    /// Starts a new round.
    pub(super) fn broadcast_append_entries(&mut self, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.round += 1;
        self.requests.on_round_started(leader.round, ctx);
        for follower in ctx.config().peers(ctx.me()).iter() {
            self.send_append_entries(follower, ctx);
        }
        ctx.set_timer(ctx.config().heartbeat_interval, Timer::Heartbeat);
    }

    fn send_append_entries(&self, to: NodeId, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &self.role else { return };
        let index = leader.followers[&to].next_index - 1;
        let Some(term) = self.log.term_at(index) else {
            return self.send_snapshot(to, leader.round, ctx);
        };
        let entries = self.log.entries_after(index);
        let request = AppendEntries {
            term: self.current_term,
            prev_log: EntryId { term, index },
            entries: entries[..entries.len().min(ctx.config().batch_max.into())].into(),
            leader_commit: self.commit_index,
            round: leader.round,
        };
        ctx.send(to, Message::AppendEntries(request));
    }

    pub(super) fn on_append_entries_reply(
        &mut self,
        from: NodeId,
        reply: AppendEntriesReply,
        ctx: &mut Ctx<'_>,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        if reply.term < self.current_term {
            return;
        }
        let follower = leader.followers.get_mut(&from).expect("every peer is a follower");
        let next_index = match reply.result {
            AppendResult::Success { match_index } => {
                // A follower reports more than the leader has only if committed entries were lost.
                let match_index = match_index.min(self.log.last().index);
                follower.match_index = follower.match_index.max(match_index);
                follower.next_index.max(match_index + 1)
            }
            AppendResult::Conflict { next_index } => follower.next_index.min(next_index),
            // It answers a request from an earlier term of this leader, so its round is meaningless.
            AppendResult::StaleTerm => return,
        };
        // A duplicate reply changes nothing, and must not multiply the messages in flight.
        let has_moved = next_index != follower.next_index;
        (follower.next_index, follower.round) = (next_index, follower.round.max(reply.round));
        leader.recently_active.insert(from);
        if has_moved && next_index <= self.log.last().index {
            self.send_append_entries(from, ctx);
        }
        self.advance_commit_index(ctx);
        if let AppendResult::Success { match_index } = reply.result {
            self.promote_if_caught_up(from, match_index, ctx);
        }
    }

    /// Commits the entries that a majority stores, and serves the reads that waited for a reply.
    fn advance_commit_index(&mut self, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &self.role else { return };
        let voters = self.log.voters();
        let last_index = self.log.last().index;
        let replicated = leader.quorum_value(voters, last_index, |follower| follower.match_index);
        // A later leader can still overwrite an earlier term's entry on a majority (Figure 8).
        let is_own_term = self.log.term_at(replicated) == Some(self.current_term);
        if replicated > self.commit_index && (is_own_term || !ctx.step(Step::CommitOwnTermOnly)) {
            self.commit(replicated, ctx);
        }
        self.serve_reads(ctx);
        self.step_down_if_removed(ctx);
    }

    /// Returns whether a leader's commit index covers everything that earlier leaders committed.
    pub(super) fn has_committed_in_term(&self) -> bool {
        self.log.term_at(self.commit_index) == Some(self.current_term)
    }
}

/// Followers.
impl Raft {
    pub(super) fn on_append_entries(
        &mut self,
        leader: NodeId,
        request: AppendEntries,
        ctx: &mut Ctx<'_>,
    ) {
        let result = match self.accept_leader(leader, request.term, ctx) {
            true => self.append_entries(&request, ctx),
            false => AppendResult::StaleTerm,
        };
        self.reply_to_leader(leader, result, request.round, ctx);
    }

    /// Follows the sender of a request, unless its term is stale.
    pub(super) fn accept_leader(&mut self, leader: NodeId, term: Term, ctx: &mut Ctx<'_>) -> bool {
        if term < self.current_term {
            return false;
        }
        if self.leader_id != Some(leader) {
            self.become_follower(term, ctx);
            self.leader_id = Some(leader);
            self.dispatch_deferred_requests(ctx);
        }
        self.note_leader_contact(ctx);
        Self::reset_election_timer(ctx);
        true
    }

    pub(super) fn reply_to_leader(
        &self,
        leader: NodeId,
        result: AppendResult,
        round: Round,
        ctx: &mut Ctx<'_>,
    ) {
        let reply = AppendEntriesReply { term: self.current_term, result, round };
        ctx.send(leader, Message::AppendEntriesReply(reply));
    }

    /// Rules 2 to 5 of the receiver in Figure 2.
    fn append_entries(&mut self, request: &AppendEntries, ctx: &mut Ctx<'_>) -> AppendResult {
        let mut prev_log = request.prev_log;
        let mut entries = &request.entries[..];
        let compacted = self.log.last_included().index;
        let last_index = self.log.last().index;
        match self.log.term_at(prev_log.index) {
            Some(term) if term == prev_log.term => {}
            Some(term) => {
                return AppendResult::Conflict { next_index: self.log.first_index_of(term) };
            }
            // A snapshot covers only committed entries, and those equal the leader's.
            None if prev_log.index < compacted => {
                return AppendResult::Success { match_index: compacted };
            }
            None => return AppendResult::Conflict { next_index: last_index + 1 },
        }
        let match_index = prev_log.index + entries.len() as Index;

        while let [entry, rest @ ..] = entries
            && self.log.term_at(prev_log.index + 1) == Some(entry.term)
        {
            (prev_log, entries) = (EntryId { term: entry.term, index: prev_log.index + 1 }, rest);
        }
        let has_later_entries = match_index < last_index;
        if !entries.is_empty() || has_later_entries && !ctx.step(Step::TruncateOnlyOnConflict) {
            self.persist_entries(prev_log, entries, ctx);
        }

        // Entries after `match_index` may be left over from a deposed leader.
        let mut commit_index = request.leader_commit.min(self.log.last().index);
        if commit_index > match_index && ctx.step(Step::CommitMatchedOnly) {
            commit_index = match_index;
        }
        if commit_index > self.commit_index {
            self.commit(commit_index, ctx);
        }
        AppendResult::Success { match_index }
    }
}

/// All servers.
impl Raft {
    /// Replaces the entries after `prev_log`.
    fn persist_entries(&mut self, prev_log: EntryId, entries: &[Entry], ctx: &mut Ctx<'_>) {
        // The events precede the write, so that every entry that survives a crash has one.
        let first_index = prev_log.index + 1;
        let mut prev_term = prev_log.term;
        for (index, &Entry { term, command }) in (first_index..).zip(entries) {
            emit(&EntryAppended { index, term, prev_term, command: command.id() }, ctx);
            prev_term = term;
        }
        let record = Record::Entries { first_index, entries: entries.into() };
        self.apply(ctx.force(Step::PersistEntries, record));
    }

    /// Raises the commit index and applies the newly committed entries.
    fn commit(&mut self, commit_index: Index, ctx: &mut Ctx<'_>) {
        let term = self.log.term_at(commit_index).expect("only stored entries are committed");
        assert!(commit_index > self.commit_index, "a commit raises the commit index");
        self.commit_index = commit_index;
        emit(&EntryCommitted { index: commit_index, term }, ctx);
        while self.last_applied < self.commit_index {
            self.last_applied += 1;
            let index = self.last_applied;
            let Entry { term, command } = self.log.get(index).expect("not compacted until applied");
            emit(&EntryApplied { index, term, command: command.id() }, ctx);
            self.apply_command(command, ctx);
        }
        self.compact_log(ctx);
    }
}
