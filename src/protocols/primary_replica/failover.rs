//! Failover: a majority of monitors (voting nodes without data) grants a term, the old primary is
//! fenced, and the newest log is adopted.
//!
//! ```text
//!   n1 ── Ask(term 1) ──▶ m1 m2 m3 ── Agreed ──▶ n1 serves until then + lease
//!   n1 ─╳                 m1 m2 m3 time out after `silence`, which exceeds the lease
//!   n2 ── Ask(term 2) ──▶ m1 m2 ● Granted ── Agreed ──▶ n2
//!   n2 ● Promised ── Fence(term 2) ──▶ n3 ● Promised ── Stands(its log) ──▶ n2
//!   n2 ● the newest of these logs ● Leads ── Ship ──▶ all        n1 ── Ship(term 1) ──▶ n3 ── Superseded ──▶ n1
//! ```
//!
//! A monitor grants each term once, and changes the holder only after a timeout longer than the
//! lease. So each term has one primary, and two primaries never serve at once. A lease is counted
//! from when it was requested, so it expires before that timeout regardless of message delay.
//! Manual failover uses no monitors or leases: fencing stops the old primary's writes, but it can
//! still serve stale reads.
//!
//! Monitors time out independently, so candidates can split the vote, and each renews its own
//! monitors when it campaigns again. Randomised timeouts usually end that. After repeated splits,
//! the candidate that holds the lowest-numbered responding monitor retries at the heartbeat
//! interval, and wins the other monitors as they time out.
//!
//! Monitors do not choose the new primary, because they would have to know which log is the newest.
//! A lease expires by the clock or by a timer, whichever is first, since a clock can be set back.
//! Request numbers restart at each boot, possibly with an earlier clock, so a node forces a new
//! incarnation number before its first request.
//!
//! After Gray & Cheriton (1989) for leases. Limits: clock drift must be less than the difference
//! between `silence` and `lease`.

use super::{
    Ctx, LeaderState, LeaseRequest, LeaseRequestId, Message, PrimaryReplica, Record, Role, Step,
    Timer,
    log::{LogPosition, LogSuffix, LogSummary, Term},
    settings::Failover,
};
use crate::{
    engine::api::{context::Delay, protocol::Protocol as _},
    protocols::prelude::*,
};
use serde::Serialize;

/// The number of split votes after which a candidate stops relying on randomised timeouts.
const SPLIT_VOTES_MAX: u8 = 2;

/// The state of a node's attempt to become the primary.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Candidacy {
    term: Term,
    /// The highest term reported in a `Superseded` message.
    highest_term_seen: Term,
    /// Whether `term` has been granted to this node.
    is_granted: bool,
    /// The lowest-numbered monitor that has rejected `term`.
    first_rejector: Option<NodeId>,
    /// The number of split votes in this node's earlier elections since it was last a follower or
    /// the primary.
    split_votes: u8,
    /// The last log position and log suffix reported by each replica that has promised to reject
    /// older terms.
    logs: Table<NodeId, (LogPosition, LogSuffix)>,
}

/// Failure detection at data nodes.
impl PrimaryReplica {
    /// Restarts the randomised election timeout.
    pub(super) fn reset_election_timer(ctx: &mut Ctx<'_>) {
        if let Failover::Monitors { silence, .. } = ctx.config().failover {
            ctx.set_timer(Delay::Between(silence, silence + silence), Timer::Suspect);
        }
    }

    /// Becomes a follower of `primary`, adopting `term` if it is newer.
    pub(super) fn become_follower(
        &mut self,
        primary: NodeId,
        term: Term,
        request_id: LeaseRequestId,
        ctx: &mut Ctx<'_>,
    ) {
        self.advance_term(term, ctx);
        self.step_down();
        (self.role, self.primary) = (Role::Follower, Some(primary));
        if self.record_heartbeat(primary, request_id) {
            Self::reset_election_timer(ctx);
        }
        self.serve_deferred(ctx);
    }

    /// Records a node's lease request id and returns whether it is new. A delayed duplicate does
    /// not prove that the sender is alive.
    fn record_heartbeat(&mut self, sender: NodeId, request_id: LeaseRequestId) -> bool {
        let is_newer = request_id > self.last_request_ids.get(&sender).copied().unwrap_or_default();
        if is_newer {
            self.last_request_ids.insert(sender, request_id);
        }
        is_newer
    }

    fn advance_term(&mut self, term: Term, ctx: &mut Ctx<'_>) {
        if term > self.term {
            self.apply(ctx.force(Step::ForceAnswer, Record::Promised(term)));
            self.step_down();
        }
    }

    /// Gives up leadership. Pending writes get no response, because they may survive in the next
    /// primary's log.
    fn step_down(&mut self) {
        if self.role == Role::Leader {
            self.role = Role::Follower;
            self.primary = None;
            self.synced_term = None;
            self.leader = LeaderState::default();
        }
    }

    pub(super) fn on_superseded(&mut self, from: NodeId, term: Term, ctx: &mut Ctx<'_>) {
        self.candidacy.highest_term_seen = self.candidacy.highest_term_seen.max(term);
        if self.role == Role::Leader && !ctx.config().monitors().contains(from) {
            self.advance_term(term, ctx);
        }
        if self.is_campaigning()
            && term >= self.candidacy.term
            && ctx.config().monitors().contains(from)
        {
            let first = self.candidacy.first_rejector.map_or(from, |first| first.min(from));
            self.candidacy.first_rejector = Some(first);
            self.break_tie(ctx);
        }
    }
}

/// Leases of primaries and candidates.
impl PrimaryReplica {
    /// Becomes the primary. Requests are deferred until `may_serve` holds.
    pub(super) fn become_leader(&mut self, ctx: &mut Ctx<'_>) {
        self.role = Role::Leader;
        self.primary = Some(ctx.me());
        self.leader = LeaderState { term_start: self.log.last(), ..LeaderState::default() };
        Self::reset_election_timer(ctx);
        self.on_heartbeat_timer(ctx);
        self.advance_commit_index(ctx);
    }

    /// Resends entries or fence requests, and renews the lease.
    pub(super) fn on_heartbeat_timer(&mut self, ctx: &mut Ctx<'_>) {
        let others = ctx.config().peers(ctx.me());
        match self.role {
            Role::Leader => others.iter().for_each(|other| self.send_append(other, ctx)),
            Role::Candidate if self.candidacy.is_granted => {
                ctx.broadcast(others, &Message::Fence(self.term, self.log.summary()));
            }
            Role::Candidate | Role::Follower => return,
        }
        ctx.set_timer(ctx.config().ship_interval, Timer::Beat);
        self.request_lease(self.term, ctx);
    }

    fn request_lease(&mut self, term: Term, ctx: &mut Ctx<'_>) {
        if let Failover::Monitors { lease, .. } = ctx.config().failover {
            if self.lease_requests == 0 {
                let boot_id = ctx.now().max(self.boot_id + Duration::from_nanos(1));
                self.apply(ctx.force(Step::ForceAnswer, Record::Started(boot_id)));
            }
            self.lease_requests += 1;
            let request = LeaseRequest(self.lease_request_id(), ctx.now());
            ctx.set_timer(lease, Timer::Expire(self.lease_requests));
            ctx.broadcast(ctx.config().monitors(), &Message::Ask(term, request));
        }
    }

    /// Returns the id of this node's latest lease request.
    pub(super) fn lease_request_id(&self) -> LeaseRequestId {
        LeaseRequestId { start: self.boot_id, number: self.lease_requests }
    }

    /// Ends the leases of the requests up to this number.
    pub(super) fn expire_leases(&mut self, number: u32, ctx: &mut Ctx<'_>) {
        if ctx.is_noting() && self.role == Role::Leader {
            let majority = ctx.config().monitors().len() as usize / 2 + 1;
            let numbers = self.lease_grants.values().map(|LeaseRequest(id, _)| id.number);
            let [before, after] = [self.expired_through, number]
                .map(|expired| numbers.clone().filter(|it| expired < *it).count());
            if after < majority && majority <= before {
                ctx.note(|| Work::expiry(Expired::Shared, "lost its lease, which had expired"));
            }
        }
        self.expired_through = number;
    }

    /// Whether this node holds unexpired leases from a majority of monitors. Always true without
    /// monitors.
    pub(super) fn has_lease(&self, ctx: &mut Ctx<'_>) -> bool {
        let Failover::Monitors { count, lease, .. } = ctx.config().failover else { return true };
        let now = ctx.now();
        let is_unexpired = |&&LeaseRequest(request_id, at): &&LeaseRequest| {
            request_id.number > self.expired_through && now < at + lease
        };
        let unexpired = self.lease_grants.values().filter(is_unexpired).count();
        unexpired > usize::from(count) / 2 || !ctx.step(Step::HoldLease)
    }

    pub(super) fn on_lease_granted(
        &mut self,
        from: NodeId,
        term: Term,
        request: LeaseRequest,
        ctx: &mut Ctx<'_>,
    ) {
        let expected_term = match self.role {
            Role::Follower => return,
            Role::Candidate => self.candidacy.term,
            Role::Leader => self.last_led_term,
        };
        if term != expected_term || request.0.start != self.boot_id {
            return; // A grant for another term, or from before a restart.
        }
        let latest = self.lease_grants.entry_or_default(from);
        *latest = request.max(*latest);
        if self.role == Role::Leader {
            if self.has_lease(ctx) {
                Self::reset_election_timer(ctx);
                self.serve_deferred(ctx);
            }
        } else if !self.candidacy.is_granted {
            let is_majority = 2 * self.lease_grants.len() > ctx.config().monitors().len() as usize;
            if is_majority || !ctx.step(Step::AwaitMajority) {
                if self.split_votes() >= SPLIT_VOTES_MAX {
                    Self::reset_election_timer(ctx); // `break_tie` may have shortened it.
                }
                self.start_fencing(ctx);
            } else {
                self.break_tie(ctx);
            }
        }
    }
}

/// Leader election at data nodes.
impl PrimaryReplica {
    /// Handles the election timeout: campaigns unless this node is a primary with a valid lease.
    pub(super) fn on_election_timeout(&mut self, ctx: &mut Ctx<'_>) {
        if self.role == Role::Leader && self.has_lease(ctx) {
            return Self::reset_election_timer(ctx);
        }
        self.campaign(ctx);
    }

    /// Starts an election for the next term. Only `break_tie` retries before the election timeout:
    /// frequent requests from every candidate would keep resetting the voters' failure detectors,
    /// which could livelock the election.
    fn campaign(&mut self, ctx: &mut Ctx<'_>) {
        let term = Term(self.term.max(self.candidacy.highest_term_seen).0 + 1);
        self.become_candidate(term);
        Self::reset_election_timer(ctx);
        self.request_lease(term, ctx);
    }

    /// Whether this node is a candidate that has not yet won a majority of the votes.
    fn is_campaigning(&self) -> bool {
        self.role == Role::Candidate && !self.candidacy.is_granted
    }

    /// Counts the campaigns, including this one, that some monitors granted and others rejected.
    fn split_votes(&self) -> u8 {
        let is_split = !self.lease_grants.is_empty() && self.candidacy.first_rejector.is_some();
        self.candidacy.split_votes.saturating_add(is_split.into())
    }

    /// Breaks repeated split votes: the candidate that won the vote of the lowest-numbered
    /// responding monitor retries early. The others wait a full election timeout, so that the
    /// monitors that voted for them time out and can vote again.
    fn break_tie(&self, ctx: &mut Ctx<'_>) {
        if self.split_votes() < SPLIT_VOTES_MAX {
            return;
        }
        let Some(first_grantor) = self.lease_grants.keys().min() else { return };
        if self.candidacy.first_rejector.is_none_or(|rejector| *first_grantor <= rejector) {
            ctx.set_timer(ctx.config().ship_interval, Timer::Suspect);
        } else {
            Self::reset_election_timer(ctx);
        }
    }

    /// Handles a manual promotion, which always uses term 2.
    pub(super) fn promote(&mut self, ctx: &mut Ctx<'_>) {
        if self.role == Role::Follower {
            self.become_candidate(Term(2));
            self.start_fencing(ctx);
        }
    }

    fn become_candidate(&mut self, term: Term) {
        let split_votes = if self.is_campaigning() { self.split_votes() } else { 0 };
        self.step_down();
        (self.role, self.primary) = (Role::Candidate, None);
        self.lease_grants.clear();
        let highest_term_seen = self.candidacy.highest_term_seen;
        self.candidacy = Candidacy { term, highest_term_seen, split_votes, ..Candidacy::default() };
    }

    /// Enters the granted term and starts fencing the old primary.
    fn start_fencing(&mut self, ctx: &mut Ctx<'_>) {
        self.advance_term(self.candidacy.term, ctx);
        self.candidacy.is_granted = true;
        self.on_heartbeat_timer(ctx);
        self.try_become_leader(ctx);
    }

    pub(super) fn on_fence(
        &mut self,
        from: NodeId,
        term: Term,
        summary: &LogSummary,
        ctx: &mut Ctx<'_>,
    ) {
        let owns_term = term == self.term && self.role != Role::Follower;
        if term < self.term || owns_term {
            return ctx.send(from, Message::Superseded(self.term));
        }
        if self.synced_term == Some(term) {
            return; // A late duplicate: the sender is already the primary.
        }
        self.advance_term(term, ctx);
        (self.role, self.primary) = (Role::Follower, None);
        Self::reset_election_timer(ctx);
        let suffix = self.log.suffix_for(summary, usize::MAX);
        let position = self.log.position(self.log.last());
        ctx.send(from, Message::Stands(term, position, suffix));
    }

    pub(super) fn on_fence_ack(
        &mut self,
        from: NodeId,
        term: Term,
        log: (LogPosition, LogSuffix),
        ctx: &mut Ctx<'_>,
    ) {
        if self.role == Role::Candidate && self.candidacy.is_granted && term == self.candidacy.term
        {
            self.candidacy.logs.insert(from, log);
            self.try_become_leader(ctx);
        }
    }

    /// Adopts the newest log and becomes the primary once a quorum has responded. The newest log in
    /// a quorum contains every acknowledged write.
    fn try_become_leader(&mut self, ctx: &mut Ctx<'_>) {
        if self.candidacy.logs.len() < ctx.config().fence_acks_min() {
            return;
        }
        let logs = std::mem::take(&mut self.candidacy.logs).into_values();
        let newest = logs.max_by_key(|(position, _)| *position);
        if let Some((position, suffix)) = newest
            && position > self.log.position(self.log.last())
            && ctx.step(Step::TakeNewest)
        {
            self.adopt_suffix(suffix, ctx);
        }
        let record = Record::Leads(self.term, self.log.last());
        self.apply(ctx.force(Step::ForceLog, record));
        self.become_leader(ctx);
    }
}

/// The handlers of a monitor, a voting node that stores no data.
impl PrimaryReplica {
    /// Handles a lease request. A monitor votes at most once per term: for the current leaseholder,
    /// or for another node once the leaseholder has timed out.
    pub(super) fn on_lease_request(
        &mut self,
        from: NodeId,
        term: Term,
        request: LeaseRequest,
        ctx: &mut Ctx<'_>,
    ) {
        let (granted, holder) = self.granted;
        let is_alive = self.record_heartbeat(from, request.0);
        if is_alive && term > granted && (self.suspects_primary || from == holder) {
            self.apply(ctx.force(Step::ForceAnswer, Record::Granted(term, from)));
        }
        if (term, from) == self.granted {
            if is_alive {
                self.reset_failure_detector(ctx);
            }
            ctx.send(from, Message::Agreed(term, request));
        } else if term <= granted {
            ctx.send(from, Message::Superseded(granted));
        }
    }

    pub(super) fn reset_failure_detector(&mut self, ctx: &mut Ctx<'_>) {
        if let Failover::Monitors { silence, .. } = ctx.config().failover {
            self.suspects_primary = false;
            ctx.set_timer(silence, Timer::Silence);
        }
    }
}
