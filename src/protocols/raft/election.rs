//! Leader election (paper §5.2, §5.4.1), with PreVote and CheckQuorum (thesis §4.2.3, §6.2, §9.6).
//!
//! ```text
//!   Follower ──timeout──▶ PreCandidate ──majority──▶ Candidate ──majority──▶ Leader
//!       ▲                 (with PreVote)                 │                      │
//!       └──────────── a leader or a newer term ──────────┴──────────────────────┘
//!                                                  or, with CheckQuorum, no majority replies
//! ```

use super::{
    Ctx, LeaderState, Message, Raft, Role, Step, Timer, emit,
    log::{Command, EntryId, Term},
    replication::FollowerProgress,
};
use crate::{engine::api::context::Delay, protocols::prelude::*, vocabulary::raft::Elected};
use serde::{Deserialize, Serialize};

/// The arguments of RequestVote and PreVote. The sender is the candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct RequestVote {
    /// The sender's current term. A PreVote asks about the term after it.
    pub(super) term: Term,
    pub(super) last_log: EntryId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct RequestVoteReply {
    pub(super) term: Term,
    pub(super) vote_granted: bool,
}

/// Candidates.
impl Raft {
    pub(super) fn reset_election_timer(ctx: &mut Ctx<'_>) {
        let min = ctx.config().election_timeout;
        let jitter = ctx.config().election_jitter;
        ctx.set_timer(Delay::Between(min, min + jitter), Timer::Election);
    }

    pub(super) fn on_election_timeout(&mut self, ctx: &mut Ctx<'_>) {
        assert!(!self.is_leader(), "a leader has no election timer");
        Self::reset_election_timer(ctx);
        if matches!(self.role, Role::Candidate { .. }) {
            ctx.note(|| Work::remark("got no majority, and campaigned again with a higher term"));
        }
        (self.role, self.leader_id) = (Role::Follower, None);
        if !self.may_campaign(ctx.me()) {
            return;
        }
        if ctx.config().pre_vote {
            self.role = Role::PreCandidate { votes: NodeSet::EMPTY };
            self.request_votes(Message::PreVote, ctx);
        } else {
            self.start_election(ctx);
        }
    }

    pub(super) fn start_election(&mut self, ctx: &mut Ctx<'_>) {
        Self::reset_election_timer(ctx);
        self.persist_vote(self.current_term + 1, Some(ctx.me()), ctx);
        self.role = Role::Candidate { votes: NodeSet::EMPTY };
        self.request_votes(Message::RequestVote, ctx);
    }

    fn request_votes(&mut self, message: fn(RequestVote) -> Message, ctx: &mut Ctx<'_>) {
        let request = RequestVote { term: self.current_term, last_log: self.log.last() };
        ctx.broadcast(self.log.voters().minus(NodeSet::of(ctx.me())), &message(request));
        self.count_vote(ctx.me(), ctx);
    }

    pub(super) fn on_pre_vote_reply(
        &mut self,
        from: NodeId,
        reply: RequestVoteReply,
        ctx: &mut Ctx<'_>,
    ) {
        let is_current = reply.term == self.current_term;
        if reply.vote_granted && is_current && matches!(self.role, Role::PreCandidate { .. }) {
            self.count_vote(from, ctx);
        }
    }

    pub(super) fn on_request_vote_reply(
        &mut self,
        from: NodeId,
        reply: RequestVoteReply,
        ctx: &mut Ctx<'_>,
    ) {
        if !reply.vote_granted || !matches!(self.role, Role::Candidate { .. }) {
            return;
        }
        if reply.term < self.current_term && ctx.step(Step::IgnoreStaleVotes) {
            return;
        }
        self.count_vote(from, ctx);
    }

    fn count_vote(&mut self, voter: NodeId, ctx: &mut Ctx<'_>) {
        let (Role::PreCandidate { votes } | Role::Candidate { votes }) = &mut self.role else {
            unreachable!("only a candidate counts votes");
        };
        votes.insert(voter);
        if self.log.is_quorum(*votes) {
            match self.role {
                Role::PreCandidate { .. } => self.start_election(ctx),
                _ => self.become_leader(ctx),
            }
        }
    }

    fn become_leader(&mut self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let last = self.log.last();
        emit(
            &Elected { term: self.current_term, last_index: last.index, last_term: last.term },
            ctx,
        );
        let progress = FollowerProgress::new(last.index + 1);
        let followers = config.peers(ctx.me()).iter().map(|node| (node, progress)).collect();
        let recently_active = NodeSet::EMPTY;
        self.role =
            Role::Leader(LeaderState { followers, round: 0, recently_active, joining: None });
        self.leader_id = Some(ctx.me());
        ctx.cancel_timer(Timer::Election);
        if config.check_quorum {
            ctx.set_timer(config.election_timeout, Timer::CheckQuorum);
        }
        Self::schedule_reconfiguration(ctx);
        self.propose(Command::NoOp, ctx);
        self.dispatch_deferred_requests(ctx);
    }
}

/// Voters.
impl Raft {
    pub(super) fn on_request_vote(
        &mut self,
        candidate: NodeId,
        request: RequestVote,
        ctx: &mut Ctx<'_>,
    ) {
        let vote_granted = request.term == self.current_term
            && self.voted_for.is_none_or(|voted_for| voted_for == candidate)
            && self.is_up_to_date(request.last_log, ctx);
        if vote_granted {
            self.persist_vote(self.current_term, Some(candidate), ctx);
            Self::reset_election_timer(ctx);
        }
        let reply = RequestVoteReply { term: self.current_term, vote_granted };
        ctx.send(candidate, Message::RequestVoteReply(reply));
    }

    /// Says whether this node would vote for the candidate in its next term. Changes no state.
    pub(super) fn on_pre_vote(&self, candidate: NodeId, request: RequestVote, ctx: &mut Ctx<'_>) {
        let vote_granted = request.term >= self.current_term
            && !self.has_live_leader()
            && self.is_up_to_date(request.last_log, ctx);
        // The candidate ignores a reply that does not have its term, or follows a newer term.
        let reply = RequestVoteReply { term: self.current_term.max(request.term), vote_granted };
        ctx.send(candidate, Message::PreVoteReply(reply));
    }

    /// The election restriction: a leader's log must contain every committed entry (§5.4.1).
    fn is_up_to_date(&self, last_log: EntryId, ctx: &mut Ctx<'_>) -> bool {
        last_log >= self.log.last() || !ctx.step(Step::CheckLogUpToDate)
    }
}

/// CheckQuorum. Followers protect a live leader, so a leader must notice when it is not live.
impl Raft {
    pub(super) fn note_leader_contact(&mut self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        if config.pre_vote || config.check_quorum {
            self.heard_from_leader = true;
            ctx.set_timer(config.election_timeout, Timer::LeaderSilent);
        }
    }

    fn has_live_leader(&self) -> bool {
        self.heard_from_leader || self.is_leader()
    }

    /// Returns whether to drop a RequestVote without adopting its term. Leases depend on this.
    pub(super) fn ignores_candidates(&self, ctx: &Ctx<'_>) -> bool {
        ctx.config().check_quorum && self.has_live_leader()
    }

    /// Steps down unless a majority has replied during the last election timeout.
    pub(super) fn check_quorum(&mut self, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let active = std::mem::take(&mut leader.recently_active).with(ctx.me());
        if self.log.is_quorum(active) {
            ctx.set_timer(ctx.config().election_timeout, Timer::CheckQuorum);
        } else {
            self.become_follower(self.current_term, ctx);
        }
    }
}
