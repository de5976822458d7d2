//! The leader's side of replication: shipping, the commit index, the in-sync set and the lease.
//!
//! ```text
//!   append ──▶ one batch in flight per follower ──Accepted──▶ the next batch
//!   Retransmit ──▶ resend to silent followers, with backoff ──▶ they leave the in-sync set
//! ```
//!
//! An idle leader sends nothing to its followers. A replica joins the in-sync set at once, but
//! leaves it only when the monitor has recorded that; otherwise the monitor could elect a replica
//! that lacks a committed entry.

use super::{CommitRule, Election, Group, Host, Message, MonitorMessage, Record, Replica, Timer};
use crate::{base::ids::NodeSet, engine::api::context::Ctx, protocols::system::prelude::*};
use serde::Serialize;

/// The interval at which the leader looks for followers that have not responded.
const TICK: Duration = Duration::from_millis(50);
/// The longest pause between retransmissions, in ticks.
const BACKOFF_TICKS_MAX: u32 = 16;
pub(super) const BATCH_MAX: usize = 256;

/// The volatile state of a leader.
#[derive(Clone, Debug, Serialize)]
pub(super) struct LeaderState {
    /// The index of the term's first entry.
    term_start: u32,
    followers: Vec<Follower>,
    is_ticking: bool,
    /// The end of the lease, on this node's clock.
    lease_until: Time,
    /// The in-sync set that the leader last proposed to the monitor, and the proposal's number.
    proposed: NodeSet,
    proposal: u32,
    /// Every replica that the monitor may consider in sync.
    in_sync: NodeSet,
}

/// The leader's view of a follower.
#[derive(Clone, Debug, Serialize)]
struct Follower {
    node: NodeId,
    /// The next batch starts after this index: `match_index <= send_after <= the last index`.
    send_after: u32,
    /// The follower's durable log is known to match up to this index.
    match_index: u32,
    known_commit: u32,
    /// The number of ticks for which the batch in flight is unanswered; `None` without one.
    unanswered: Option<u32>,
}

impl Follower {
    fn is_silent_for(&self, limit: Duration) -> bool {
        self.unanswered.is_some_and(|ticks| TICK * u64::from(ticks) > limit)
    }
}

impl<E: Clone + PartialEq> Replica<E> {
    /// Begins a term: keeps the log up to index `keep`, and appends the term's first entry.
    pub(crate) fn lead<P: Host<E>>(
        &mut self,
        Election { term, in_sync }: Election,
        keep: u32,
        first: E,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        assert!(term >= self.term && term > self.log.last().term, "a leader begins a new term");
        self.force(Record::Entries { after: keep, entries: List::from([(term, first)]) }, ctx);
        self.record_catch_up(ctx);
        let me = ctx.me();
        let follower = |node| Follower {
            node,
            send_after: keep,
            match_index: 0,
            known_commit: 0,
            unanswered: None,
        };
        self.following = None;
        self.leader = Some(LeaderState {
            term_start: keep + 1,
            followers: group.members.iter().filter(|&node| node != me).map(follower).collect(),
            is_ticking: false,
            lease_until: Time::ZERO,
            proposed: in_sync,
            proposal: 0,
            in_sync,
        });
        self.on_timer(Timer::Heartbeat, group, ctx);
        self.replicate(group, ctx);
    }

    /// Appends an entry to the leader's log. Later effects of this node wait until it is durable.
    pub(crate) fn append<P: Host<E>>(&mut self, entry: E, group: &Group, ctx: &mut Ctx<'_, P>) {
        assert!(self.is_leader(), "only the leader appends");
        assert_eq!(self.log.last().term, self.term, "a leader's log ends in its own term");
        // The record lasts for the whole run, so it takes no larger vector from the pool.
        let entries = List::from(vec![(self.term, entry)]);
        self.store(Record::Entries { after: self.log.last().index, entries }, group, ctx);
        self.replicate(group, ctx);
    }

    /// Commits the entries that the leader has from earlier terms, without waiting for followers.
    pub(crate) fn commit_inherited(&mut self) {
        if let Some(leader) = &self.leader {
            self.commit = self.commit.max(leader.term_start);
        }
    }

    /// Returns whether this node leads and no other can have been elected yet.
    pub(crate) fn has_lease(&self, group: &Group, now: Time) -> bool {
        self.leader
            .as_ref()
            .is_some_and(|leader| group.failover.is_none() || now < leader.lease_until)
    }

    pub(crate) fn on_timer<P: Host<E>>(
        &mut self,
        timer: Timer,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        match (timer, group.failover) {
            _ if !self.is_leader() => {}
            (Timer::Heartbeat, Some(failover)) => {
                self.send_heartbeat(group, ctx);
                ctx.set_timer(failover.timeout / 4, Timer::Heartbeat);
            }
            (Timer::Heartbeat, None) => {}
            (Timer::Retransmit, _) => self.retransmit(group, ctx),
        }
    }

    fn send_heartbeat<P: Host<E>>(&mut self, group: &Group, ctx: &mut Ctx<'_, P>) {
        let (Some(leader), Some(failover)) = (&self.leader, group.failover) else { return };
        let LeaderState { proposed: in_sync, proposal, .. } = *leader;
        let group = group.id;
        let term = self.term;
        let sent_at = ctx.now();
        ctx.send(
            failover.monitor,
            MonitorMessage::Heartbeat { group, term, sent_at, in_sync, proposal },
        );
    }

    pub(super) fn on_granted<P: Host<E>>(
        &mut self,
        sent_at: Time,
        proposal: u32,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        let (Some(leader), Some(failover)) = (&mut self.leader, group.failover) else { return };
        // The lease ends before the monitor's timeout unless the clocks drift by 10 %.
        leader.lease_until =
            leader.lease_until.max(sent_at + (failover.timeout - failover.timeout / 10));
        if proposal == leader.proposal && leader.in_sync != leader.proposed {
            leader.in_sync = leader.proposed;
            self.replicate(group, ctx);
        }
    }

    pub(super) fn on_accepted<P: Host<E>>(
        &mut self,
        from: NodeId,
        index: u32,
        commit: u32,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        let last = self.log.last().index;
        let Some(follower) = self.follower(from) else { return };
        assert!(index <= last, "a follower accepts only entries that the leader has");
        if index > follower.match_index || commit > follower.known_commit {
            follower.match_index = follower.match_index.max(index);
            follower.known_commit = follower.known_commit.max(commit);
            (follower.send_after, follower.unanswered) = (follower.match_index, None);
            self.replicate(group, ctx);
        }
    }

    pub(super) fn on_rejected<P: Host<E>>(
        &mut self,
        from: NodeId,
        index: u32,
        retry_after: u32,
        ctx: &mut Ctx<'_, P>,
    ) {
        if let Some(follower) = self.follower(from).filter(|follower| follower.send_after == index)
        {
            follower.send_after = retry_after;
            follower.match_index = follower.match_index.min(retry_after);
            self.send_batch(from, ctx);
        }
    }

    pub(super) fn on_follower_restarted<P: Host<E>>(&mut self, from: NodeId, ctx: &mut Ctx<'_, P>) {
        if let Some(follower) = self.follower(from) {
            (follower.match_index, follower.known_commit) = (0, 0);
            self.send_batch(from, ctx);
        }
    }

    fn follower(&mut self, node: NodeId) -> Option<&mut Follower> {
        self.leader.as_mut()?.followers.iter_mut().find(|follower| follower.node == node)
    }

    /// Advances the commit index, and sends a batch to each idle follower that is behind.
    fn replicate<P: Host<E>>(&mut self, group: &Group, ctx: &mut Ctx<'_, P>) {
        self.update_in_sync(group, ctx);
        self.advance_commit_index(group);
        let Some(leader) = &self.leader else { return };
        let is_due = |follower: &&Follower| {
            let lacks_commit = group.has_follower_reads && follower.known_commit < self.commit;
            follower.unanswered.is_none()
                && (follower.match_index < self.log.last().index || lacks_commit)
        };
        let due: NodeSet = leader.followers.iter().filter(is_due).map(|it| it.node).collect();
        due.iter().for_each(|node| self.send_batch(node, ctx));
    }

    fn send_batch<P: Host<E>>(&mut self, node: NodeId, ctx: &mut Ctx<'_, P>) {
        let Some(follower) = self.follower(node) else { return };
        follower.unanswered.get_or_insert(0);
        let send_after = follower.send_after;
        assert!(follower.match_index <= send_after, "a matched entry is not sent again");
        let entries = self.log.after(send_after).take(BATCH_MAX);
        let entries = entries.map(|(position, entry)| (position.term, entry.clone())).collect();
        let after = self.log.position(send_after);
        ctx.send(node, Message::Append { term: self.term, after, entries, commit: self.commit });
        if let Some(leader) = self.leader.as_mut().filter(|leader| !leader.is_ticking) {
            leader.is_ticking = true;
            ctx.set_timer(TICK, Timer::Retransmit);
        }
    }

    fn retransmit<P: Host<E>>(&mut self, group: &Group, ctx: &mut Ctx<'_, P>) {
        let Some(leader) = &mut self.leader else { return };
        let mut due = NodeSet::default();
        for follower in &mut leader.followers {
            let Some(ticks) = &mut follower.unanswered else { continue };
            *ticks += 1;
            // The first tick may follow the batch immediately.
            if *ticks > 1 && (ticks.is_power_of_two() || *ticks % BACKOFF_TICKS_MAX == 0) {
                due.insert(follower.node);
            }
        }
        leader.is_ticking = leader.followers.iter().any(|follower| follower.unanswered.is_some());
        if leader.is_ticking {
            ctx.set_timer(TICK, Timer::Retransmit);
        }
        due.iter().for_each(|node| self.send_batch(node, ctx));
        self.replicate(group, ctx);
    }

    fn update_in_sync<P: Host<E>>(&mut self, group: &Group, ctx: &mut Ctx<'_, P>) {
        let (Some(leader), CommitRule::InSync { min, lag_max, .. }) =
            (&mut self.leader, group.rule)
        else {
            return;
        };
        let mut wanted = leader.proposed;
        for follower in &leader.followers {
            let has_caught_up = follower.match_index >= self.commit.max(leader.term_start);
            if has_caught_up && !follower.is_silent_for(lag_max) {
                wanted.insert(follower.node);
            }
        }
        for follower in leader.followers.iter().filter(|follower| follower.is_silent_for(lag_max)) {
            if wanted.len() > min.into() {
                wanted.remove(follower.node);
            }
        }
        if wanted != leader.proposed {
            (leader.proposed, leader.proposal) = (wanted, leader.proposal + 1);
            leader.in_sync =
                if group.failover.is_some() { leader.in_sync.union(wanted) } else { wanted };
            self.send_heartbeat(group, ctx);
        }
    }

    fn advance_commit_index(&mut self, group: &Group) {
        let Some(leader) = &self.leader else { return };
        let last = self.log.last().index;
        let followers = leader.followers.iter();
        let replicated = match group.rule {
            CommitRule::Followers { count, degrade_after } => {
                let responds =
                    |it: &&Follower| degrade_after.is_none_or(|limit| !it.is_silent_for(limit));
                let needed = followers.clone().filter(responds).count().min(count.into());
                let copies = |index| followers.clone().filter(|it| it.match_index >= index).count();
                let candidates =
                    followers.clone().map(|follower| follower.match_index).chain([last]);
                candidates.filter(|&index| copies(index) >= needed).max().unwrap_or(0)
            }
            CommitRule::InSync { min, .. } if leader.in_sync.len() < min.into() => 0,
            CommitRule::InSync { .. } => {
                let in_sync = followers.filter(|follower| leader.in_sync.contains(follower.node));
                in_sync.map(|follower| follower.match_index).min().unwrap_or(last)
            }
        };
        assert!(replicated <= last, "only existing entries are committed");
        if replicated >= leader.term_start {
            self.commit = self.commit.max(replicated);
        }
    }
}
