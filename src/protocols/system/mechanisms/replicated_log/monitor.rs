//! The monitor: detects failed leaders, fences their groups and elects successors.
//!
//! ```text
//!   watching ──no heartbeat, or Resigned──▶ ● next term ── Fence ──▶ replicas
//!      ▲                                                               │ Fenced(last position)
//!      └───────────── Lead ◀── ● the newest log ◀── enough replies ◀───┘
//! ```
//!
//! One node stands for a consensus service such as etcd, ZooKeeper or a KRaft quorum, and serves any
//! number of groups. While it is down there is no failover, and leases expire.
//!
//! An election waits for enough replicas to include one that has every committed entry. Where no
//! such number exists (asynchronous replication, an unclean election), it waits one retry interval
//! and then takes the newest log on offer. A replica that has lost its disk does not count until it
//! has caught up.

use super::{CommitRule, Group, Position, term_floor};
use crate::{
    base::{debug_text::debug_text, ids::NodeSet},
    engine::api::{context::Ctx, protocol::Protocol},
    protocols::system::prelude::*,
};
use serde::{Deserialize, Serialize};

/// A message between the monitor and a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MonitorMessage {
    /// The leader is alive, and proposes this in-sync set.
    Heartbeat { group: u16, term: u32, sent_at: Time, in_sync: NodeSet, proposal: u32 },
    /// Renews the lease from `sent_at`, and confirms the proposal.
    Granted { term: u32, sent_at: Time, proposal: u32 },
    /// The receiver's term is older than this one.
    Deposed { term: u32 },
    /// The sender does not lead this term any more.
    Resigned { group: u16, term: u32 },
    /// The replica must reject appends from older terms.
    Fence { term: u32 },
    /// `is_wiped`: the replica has lost its disk or its unsynced entries, and has not caught up since.
    Fenced {
        group: u16,
        term: u32,
        last: Position,
        is_wiped: bool,
        /// How often the replica has lost records. Stays out of the run's hash.
        #[serde(skip_serializing)]
        losses: u16,
    },
    /// The receiver leads the term, unless it has lost records since it was fenced.
    Lead {
        term: u32,
        in_sync: NodeSet,
        #[serde(skip_serializing)]
        losses: u16,
    },
}

/// The durable state of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MonitorRecord {
    group: u16,
    term: u32,
    /// During an election, the previous leader.
    leader: NodeId,
    is_electing: bool,
    in_sync: NodeSet,
    proposal: u32,
}

/// A timer of the monitor, for one group.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MonitorTimer {
    LeaderTimeout(u16),
    ElectionRetry(u16),
}

debug_text!(MonitorTimer {
    Self::LeaderTimeout(group) => "LeaderTimeout(group {group:?})";
    Self::ElectionRetry(group) => "ElectionRetry(group {group:?})";
});

/// The conversions that a protocol needs to embed a monitor.
pub(crate) trait MonitorHost:
    Protocol<Message: From<MonitorMessage>, Record: From<MonitorRecord>, Timer: From<MonitorTimer>>
{
}

impl<P> MonitorHost for P where
    P: Protocol<
            Message: From<MonitorMessage>,
            Record: From<MonitorRecord>,
            Timer: From<MonitorTimer>,
        >
{
}

#[derive(Clone, Debug, Serialize)]
struct Watched {
    state: MonitorRecord,
    /// The last position and the `losses` of each replica that this election has fenced.
    fenced: Table<NodeId, (Position, u16)>,
    /// The fenced replicas whose logs may lack entries that they acknowledged.
    wiped: NodeSet,
    /// Whether this election has waited one retry interval.
    has_waited: bool,
}

/// The state of the monitor.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Monitor {
    groups: Vec<Watched>,
}

fn timeout(group: &Group) -> Duration {
    group.failover.expect("a monitored group has automatic failover").timeout
}

impl Monitor {
    /// Creates a monitor for these groups, whose ids are their indexes.
    pub(crate) fn new(groups: &[Group]) -> Self {
        let watch = |group: &Group| {
            let leader = group.members.iter().next().expect("a group has a member");
            let in_sync = group.members;
            let group = group.id;
            let state =
                MonitorRecord { group, term: 1, leader, is_electing: false, in_sync, proposal: 0 };
            Watched { state, fenced: Table::new(), wiped: NodeSet::default(), has_waited: false }
        };
        Self { groups: groups.iter().map(watch).collect() }
    }

    pub(crate) fn apply(&mut self, record: MonitorRecord) {
        self.groups[usize::from(record.group)].state = record;
    }

    pub(crate) fn on_boot<P: MonitorHost>(
        &mut self,
        groups: &[Group],
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        let floor = term_floor(ctx.log_losses());
        for (watched, group) in self.groups.iter_mut().zip(groups) {
            if watched.state.term < floor {
                // The monitor may have forgotten the current leader and its term.
                watched.state.term = floor;
                watched.start_election(group, force, ctx);
            } else if watched.state.is_electing {
                watched.send_fences(group, ctx);
            } else {
                ctx.set_timer(timeout(group), MonitorTimer::LeaderTimeout(group.id));
            }
        }
    }

    pub(crate) fn on_message<P: MonitorHost>(
        &mut self,
        from: NodeId,
        message: MonitorMessage,
        groups: &[Group],
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        let (MonitorMessage::Heartbeat { group, term, .. }
        | MonitorMessage::Resigned { group, term }
        | MonitorMessage::Fenced { group, term, .. }) = message
        else {
            return;
        };
        let watched = &mut self.groups[usize::from(group)];
        let group = &groups[usize::from(group)];
        let state = watched.state;
        let is_leader = term == state.term && from == state.leader && !state.is_electing;
        match message {
            MonitorMessage::Heartbeat { sent_at, in_sync, proposal, .. } if is_leader => {
                if proposal > state.proposal {
                    watched.store(MonitorRecord { in_sync, proposal, ..state }, force, ctx);
                }
                ctx.set_timer(timeout(group), MonitorTimer::LeaderTimeout(group.id));
                ctx.send(from, MonitorMessage::Granted { term, sent_at, proposal });
            }
            MonitorMessage::Heartbeat { .. } if term < state.term => {
                ctx.send(from, MonitorMessage::Deposed { term: state.term });
            }
            MonitorMessage::Resigned { .. } if is_leader => {
                watched.start_election(group, force, ctx);
            }
            MonitorMessage::Fenced { last, is_wiped, losses, .. }
                if term == state.term && state.is_electing =>
            {
                watched.fenced.insert(from, (last, losses));
                if is_wiped {
                    watched.wiped.insert(from);
                }
                watched.try_elect(group, force, ctx);
            }
            MonitorMessage::Heartbeat { .. }
            | MonitorMessage::Granted { .. }
            | MonitorMessage::Deposed { .. }
            | MonitorMessage::Resigned { .. }
            | MonitorMessage::Fence { .. }
            | MonitorMessage::Fenced { .. }
            | MonitorMessage::Lead { .. } => {}
        }
    }

    pub(crate) fn on_timer<P: MonitorHost>(
        &mut self,
        timer: MonitorTimer,
        groups: &[Group],
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        let (MonitorTimer::LeaderTimeout(id) | MonitorTimer::ElectionRetry(id)) = timer;
        let watched = &mut self.groups[usize::from(id)];
        let group = &groups[usize::from(id)];
        match (timer, watched.state.is_electing) {
            (MonitorTimer::LeaderTimeout(_), false) => watched.start_election(group, force, ctx),
            (MonitorTimer::ElectionRetry(_), true) => {
                watched.has_waited = true;
                if !watched.try_elect(group, force, ctx) {
                    watched.send_fences(group, ctx);
                }
            }
            _ => {}
        }
    }
}

impl Watched {
    fn store<P: MonitorHost>(
        &mut self,
        state: MonitorRecord,
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        assert!(state.term >= self.state.term, "the monitor's term never decreases");
        assert!(state.in_sync.contains(state.leader), "the leader is in its own in-sync set");
        self.state = ctx.force_grouped(force, state).into_inner();
    }

    fn start_election<P: MonitorHost>(
        &mut self,
        group: &Group,
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        let term = self.state.term + 1;
        self.store(
            MonitorRecord { term, is_electing: true, proposal: 0, ..self.state },
            force,
            ctx,
        );
        (self.fenced, self.wiped, self.has_waited) = (Table::new(), NodeSet::default(), false);
        self.send_fences(group, ctx);
    }

    fn send_fences<P: MonitorHost>(&self, group: &Group, ctx: &mut Ctx<'_, P>) {
        let silent = group.members.minus(self.fenced.keys().copied().collect());
        ctx.broadcast(silent, &MonitorMessage::Fence { term: self.state.term }.into());
        ctx.set_timer(timeout(group) / 4, MonitorTimer::ElectionRetry(group.id));
    }

    /// Returns the replicas that may be elected now.
    fn candidates(&self, group: &Group) -> NodeSet {
        let responders: NodeSet = self.fenced.keys().copied().collect();
        let fenced = responders.minus(self.wiped);
        let in_sync = fenced.minus(fenced.minus(self.state.in_sync));
        let is_enough = match group.rule {
            CommitRule::Followers { count: 0, .. } => self.has_waited,
            CommitRule::Followers { count, .. } => {
                fenced.len() + u32::from(count) >= group.members.len()
            }
            CommitRule::InSync { .. } if !in_sync.is_empty() => return in_sync,
            // The in-sync set is never empty, so its last member leads with the entries that it has.
            CommitRule::InSync { .. }
                if group.distrusts_losses && self.state.in_sync.minus(self.wiped).is_empty() =>
            {
                return self.state.in_sync;
            }
            CommitRule::InSync { unclean, .. } => unclean && self.has_waited,
        };
        match is_enough {
            // No better log can turn up.
            _ if responders == group.members => responders,
            true => fenced,
            false => NodeSet::default(),
        }
    }

    fn try_elect<P: MonitorHost>(
        &mut self,
        group: &Group,
        force: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) -> bool {
        let rank = |node: &NodeId| {
            let last = self.fenced.get(node).map(|(last, _)| *last);
            (last, *node == self.state.leader, std::cmp::Reverse(*node))
        };
        let Some(leader) = self.candidates(group).iter().max_by_key(rank) else { return false };
        let is_clean = self.state.in_sync.contains(leader);
        let mut in_sync =
            if is_clean { self.state.in_sync.minus(self.wiped) } else { NodeSet::default() };
        in_sync.insert(leader);
        // Commits need not wait until the new leader notices that its predecessor is silent.
        if matches!(group.rule, CommitRule::InSync { min, .. } if in_sync.len() > min.into())
            && !self.fenced.contains_key(&self.state.leader)
        {
            in_sync.remove(self.state.leader);
        }
        self.store(MonitorRecord { leader, is_electing: false, in_sync, ..self.state }, force, ctx);
        let (_, losses) = *self.fenced.get(&leader).expect("only a fenced replica is elected");
        ctx.send(leader, MonitorMessage::Lead { term: self.state.term, in_sync, losses });
        ctx.set_timer(timeout(group), MonitorTimer::LeaderTimeout(group.id));
        true
    }
}
