//! A replicated log, generic in its entries: one leader appends, and followers copy.
//!
//! ```text
//!   leader ● entry ── Append ──▶ follower ● ── Accepted ──▶ leader: the commit index advances
//!   leader ── Heartbeat ──▶ monitor ── Granted ──▶ leader holds a lease
//!   monitor times out ● term ── Fence ──▶ replicas ● ── Fenced(last position) ──▶ monitor
//!   monitor ● the newest log ── Lead ──▶ new leader ● first entry; others truncate to match it
//! ```
//!
//! The host appends entries and releases its replies at the commit index. The [`CommitRule`] decides
//! how many replicas an entry needs, and therefore what a failover can lose. A leader forces an entry
//! before it sends it, and a restarted leader takes a new term, so a position identifies one entry
//! and everything before it. Only an entry of the current term advances the commit index (Raft,
//! section 5.4.2).
//!
//! A term is never used twice, even if a disk loses the records of it: a node that has lost records
//! takes its terms from a new range. Such a loss can cost committed entries, but never makes two
//! logs differ at one position.
//!
//! A monitor outside the group elects the leader, as in PacificA (Lin et al., 2008), because
//! asynchronous replication and in-sync sets are not majorities.
//!
//! With `defers_syncs`, only a term's first entry is forced, so a power failure can cost committed
//! entries too. With `distrusts_losses`, that takes a power failure of every in-sync replica.
//!
//! Limits: the log is never compacted, and the members are fixed.

mod leader;
mod log;
mod monitor;

pub(crate) use log::{Log, Position};
pub(crate) use monitor::{Monitor, MonitorMessage, MonitorRecord, MonitorTimer};

use crate::{
    base::{debug_text::debug_text, ids::NodeSet},
    engine::api::{context::Ctx, protocol::Protocol},
    protocols::system::prelude::*,
};
use leader::LeaderState;
use serde::{Deserialize, Serialize};

/// The members and rules of one replicated log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    /// The group's index at the monitor.
    pub(crate) id: u16,
    /// The replicas. The first one leads term 1.
    pub(crate) members: NodeSet,
    /// Without automatic failover, the first member is always the leader.
    pub(crate) failover: Option<Failover>,
    pub(crate) rule: CommitRule,
    /// Whether followers must learn the commit index promptly, because they serve reads.
    pub(crate) has_follower_reads: bool,
    /// Whether replicas acknowledge entries at once, and leave it to the host to call `sync`.
    pub(crate) defers_syncs: bool,
    /// Whether a replica that has lost unsynced entries counts as wiped until it has caught up, as
    /// Kafka removes it from the in-sync set (KIP-966).
    pub(crate) distrusts_losses: bool,
}

/// The settings of automatic failover.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failover {
    pub(crate) monitor: NodeId,
    /// The time without a heartbeat after which the monitor starts an election.
    pub(crate) timeout: Duration,
}

/// The replicas that must have an entry before it is committed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CommitRule {
    /// The leader and any `count` followers. A follower that has not responded for `degrade_after`
    /// is no longer waited for.
    Followers { count: u16, degrade_after: Option<Duration> },
    /// All in-sync replicas. One that has not responded for `lag_max` leaves the set, unless only
    /// `min` remain. With `unclean`, a replica outside the set may be elected.
    InSync { min: u16, lag_max: Duration, unclean: bool },
}

/// A message between replicas.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message<E: 'static> {
    /// Entries, each with its term, that follow `after` in the leader's log.
    Append { term: u32, after: Position, entries: List<(u32, E)>, commit: u32 },
    /// The follower's durable log matches the leader's up to `index`.
    Accepted { term: u32, index: u32, commit: u32 },
    /// The follower lacks the entry at `index`; its log may match up to `retry_after`.
    Rejected { term: u32, index: u32, retry_after: u32 },
    /// The receiver's term is older than this one.
    Stale { term: u32 },
    /// The sender has restarted, and has lost its commit index or even its log.
    Restarted,
}

debug_text!(Message<E> {
    Self::Append { term, after, entries, commit } =>
        "Append(term {term:?}, entries {}, after {after:?}, commit {commit:?})",
        with_terms(entries);
    Self::Accepted { term, index, commit } =>
        "Accepted(term {term:?}, index {index:?}, commit {commit:?})";
    Self::Rejected { term, index, retry_after } =>
        "Rejected(term {term:?}, index {index:?}, retry after {retry_after:?})";
    Self::Stale { term } => "Stale(term {term:?})";
    Self::Restarted => "Restarted";
});

fn with_terms<E: std::fmt::Debug>(entries: &[(u32, E)]) -> String {
    crate::base::debug_text::listed(entries, |(term, entry)| format!("{entry:?} in term {term}"))
}

/// A record of a replica.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record<E: 'static> {
    /// The replica rejects appends from older terms.
    Promised { term: u32 },
    /// These entries replace everything after index `after`.
    Entries { after: u32, entries: List<(u32, E)> },
    /// The replica has copied a leader's whole log onto the disk that replaced a lost one.
    CaughtUp,
}

debug_text!(Record<E> {
    Self::Promised { term } => "Promised(term {term:?})";
    Self::Entries { after, entries } => "Entries({}, after index {after:?})", with_terms(entries);
    Self::CaughtUp => "CaughtUp";
});

/// A timer of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Heartbeat,
    Retransmit,
}

/// The conversions that a protocol needs to embed a replica.
pub(crate) trait Host<E: 'static>:
    Protocol<
        Message: From<Message<E>> + From<MonitorMessage>,
        Record: From<Record<E>>,
        Timer: From<Timer>,
    >
{
    /// The step that forces the log.
    const FORCE: Self::Step;
}

/// The right to lead a term. The host passes it to [`Replica::lead`] with the term's first entry.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub(crate) struct Election {
    term: u32,
    in_sync: NodeSet,
}

/// Returns a term above all that a node chose before its latest loss of records.
fn term_floor(log_losses: u16) -> u32 {
    u32::from(log_losses) << 16
}

/// One member of a group.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Replica<E: 'static> {
    log: Log<E>,
    /// The highest term seen, and at least that of the last entry. Durable.
    term: u32,
    /// Entries up to this index are committed. At most the last index, and 0 after a restart.
    commit: u32,
    /// The leader of `term`, once this follower's log has matched its appends.
    following: Option<NodeId>,
    leader: Option<LeaderState>,
    /// Whether `CaughtUp` is in the log of this disk.
    has_caught_up: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_unsynced_entries: bool,
    /// With `distrusts_losses`: the replica has lost records, and has not caught up since its boot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_recovering: bool,
}

impl<E> Default for Replica<E> {
    fn default() -> Self {
        Self {
            log: Log::default(),
            term: 0,
            commit: 0,
            following: None,
            leader: None,
            has_caught_up: false,
            has_unsynced_entries: false,
            is_recovering: false,
        }
    }
}

impl<E: Clone + PartialEq> Replica<E> {
    pub(crate) fn log(&self) -> &Log<E> {
        &self.log
    }

    pub(crate) fn commit(&self) -> u32 {
        self.commit
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader.is_some()
    }

    /// Returns the leader that this follower is in contact with.
    pub(crate) fn following(&self) -> Option<NodeId> {
        self.following
    }

    pub(crate) fn apply(&mut self, record: Record<E>) {
        match record {
            Record::Promised { term } => self.term = self.term.max(term),
            Record::CaughtUp => self.has_caught_up = true,
            Record::Entries { after, entries } => {
                self.commit = self.commit.min(after);
                self.log.replace_after(after, entries);
                self.term = self.term.max(self.log.last().term);
            }
        }
    }

    pub(crate) fn on_boot<P: Host<E>>(
        &mut self,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<Election> {
        let is_first = group.members.iter().next() == Some(ctx.me());
        let last_term = self.term.max(term_floor(ctx.log_losses()));
        let is_restart = last_term > 0;
        self.is_recovering = group.distrusts_losses && ctx.log_losses() > 0;
        if is_first && (group.failover.is_none() || !is_restart) {
            return Some(Election { term: last_term + 1, in_sync: group.members });
        }
        if is_restart {
            let others = group.members.minus(NodeSet::of(ctx.me()));
            ctx.broadcast(others, &Message::<E>::Restarted.into());
            return self.resign(group, ctx);
        }
        None
    }

    /// Ends this node's term, if it has one. Without a monitor, it begins the next one itself.
    pub(crate) fn resign<P: Host<E>>(
        &mut self,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<Election> {
        let was_leader = self.leader.take().is_some();
        if let Some(Failover { monitor, .. }) = group.failover {
            ctx.send(monitor, MonitorMessage::Resigned { group: group.id, term: self.term });
            return None;
        }
        was_leader.then_some(Election { term: self.term + 1, in_sync: group.members })
    }

    pub(crate) fn on_message<P: Host<E>>(
        &mut self,
        from: NodeId,
        message: Message<E>,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        match message {
            Message::Append { term, .. } if term < self.term => {
                ctx.send(from, Message::<E>::Stale { term: self.term });
            }
            Message::Append { term, after, entries, commit } => {
                self.advance_term(term, ctx);
                assert!(!self.is_leader(), "a term has at most one leader");
                self.on_append(from, (after, entries), commit, group, ctx);
            }
            Message::Accepted { term, index, commit } if term == self.term => {
                self.on_accepted(from, index, commit, group, ctx);
            }
            Message::Rejected { term, index, retry_after } if term == self.term => {
                self.on_rejected(from, index, retry_after, ctx);
            }
            Message::Stale { term } if term > self.term && self.is_leader() => {
                assert!(group.failover.is_some(), "a fixed leader has the highest term");
                self.advance_term(term, ctx);
            }
            Message::Restarted => self.on_follower_restarted(from, ctx),
            Message::Accepted { .. } | Message::Rejected { .. } | Message::Stale { .. } => {}
        }
    }

    pub(crate) fn on_monitor_message<P: Host<E>>(
        &mut self,
        from: NodeId,
        message: MonitorMessage,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<Election> {
        match message {
            MonitorMessage::Fence { term } if term >= self.term => {
                self.advance_term(term, ctx);
                let last = self.log.last();
                let is_wiped = self.is_recovering || self.is_wiped(ctx);
                let group = group.id;
                let losses = ctx.log_losses();
                ctx.send(from, MonitorMessage::Fenced { group, term, last, is_wiped, losses });
            }
            // After a loss of records, the replica cannot tell whether it has led the term.
            MonitorMessage::Lead { term, in_sync, losses } if losses == ctx.log_losses() => {
                let is_new = term == self.term && self.log.last().term < term;
                return is_new.then_some(Election { term, in_sync });
            }
            MonitorMessage::Granted { term, sent_at, proposal } if term == self.term => {
                self.on_granted(sent_at, proposal, group, ctx);
            }
            MonitorMessage::Deposed { term } => self.advance_term(term, ctx),
            _ => {}
        }
        None
    }

    fn is_wiped<P: Host<E>>(&self, ctx: &mut Ctx<'_, P>) -> bool {
        !self.has_caught_up && ctx.disk_number() > 0
    }

    fn record_catch_up<P: Host<E>>(&mut self, ctx: &mut Ctx<'_, P>) {
        self.is_recovering = false;
        if self.is_wiped(ctx) {
            self.force(Record::CaughtUp, ctx);
        }
    }

    /// Adopts a newer term, and steps down.
    fn advance_term<P: Host<E>>(&mut self, term: u32, ctx: &mut Ctx<'_, P>) {
        if term > self.term {
            self.force(Record::Promised { term }, ctx);
            (self.leader, self.following) = (None, None);
        }
    }

    fn force<P: Host<E>>(&mut self, record: Record<E>, ctx: &mut Ctx<'_, P>) {
        self.apply(ctx.force_grouped(P::FORCE, record).into_inner());
        assert!(self.commit <= self.log.last().index, "only existing entries are committed");
    }

    /// Forces entries, or with `defers_syncs` leaves them in the page cache.
    fn store<P: Host<E>>(&mut self, entries: Record<E>, group: &Group, ctx: &mut Ctx<'_, P>) {
        if !group.defers_syncs {
            return self.force(entries, ctx);
        }
        self.apply(ctx.write(entries).into_inner());
        self.has_unsynced_entries = true;
    }

    pub(crate) fn has_unsynced_entries(&self) -> bool {
        self.has_unsynced_entries
    }

    pub(crate) fn sync<P: Host<E>>(&mut self, ctx: &mut Ctx<'_, P>) {
        self.has_unsynced_entries = false;
        self.force(Record::Promised { term: self.term }, ctx);
    }

    fn on_append<P: Host<E>>(
        &mut self,
        from: NodeId,
        (after, mut entries): (Position, List<(u32, E)>),
        commit: u32,
        group: &Group,
        ctx: &mut Ctx<'_, P>,
    ) {
        let term = self.term;
        if !self.log.contains(after) {
            let retry_after = self.log.before_conflict(after.index);
            return ctx
                .send(from, Message::<E>::Rejected { term, index: after.index, retry_after });
        }
        let index = after.index + entries.len() as u32;
        let positions = entries.iter().zip(after.index + 1..);
        let is_known =
            |&(&(term, _), index): &(&(u32, E), u32)| self.log.contains(Position { term, index });
        let known = positions.take_while(is_known).count();
        let own = self.log.after(after.index).take(known).map(|(_, entry)| entry);
        let sent = entries[..known].iter().map(|(_, entry)| entry);
        assert!(own.eq(sent), "a position identifies one entry");
        if known < entries.len() {
            entries.drain(..known);
            self.store(Record::Entries { after: after.index + known as u32, entries }, group, ctx);
        }
        // Only a batch that ends with the leader's log is not full.
        if ((index - after.index) as usize) < leader::BATCH_MAX {
            self.record_catch_up(ctx);
        }
        self.commit = self.commit.max(commit.min(index));
        self.following = Some(from);
        ctx.send(from, Message::<E>::Accepted { term, index, commit: self.commit });
    }
}
