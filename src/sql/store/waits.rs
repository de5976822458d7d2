//! The transactions that wait, the queues of their rows, and deadlocks.
//!
//! ```text
//!   holder ◀── front of the queue: woken when the holder ends ◀── parked: move up one by one
//! ```
//!
//! A woken waiter runs its statement again, and most wait again. Only the front of a queue is woken,
//! so that a commit costs the same however long the queue is.

use super::{Target, savepoints::Xid};
use crate::sql::{TxnId, plan::LockMode};
use std::collections::{BTreeMap, BTreeSet};

/// The most waiters at the front of a queue.
const FRONT_MAX: usize = 16;

/// Names a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sql) struct Wanted {
    pub(in crate::sql) target: Target,
    /// `None` for an insert that waits for the row's writer, and not for its lock.
    pub(in crate::sql) mode: Option<LockMode>,
}

/// What a transaction waits for.
#[derive(Clone, Copy, Debug)]
pub(in crate::sql) struct Blocker {
    pub(in crate::sql) txn: TxnId,
    /// The subtransaction. `None` for an advisory lock, and for an earlier waiter in the queue.
    pub(in crate::sql) xid: Option<Xid>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    /// Orders the waits by their start.
    ticket: u64,
    /// `None` once it is woken.
    holder: Option<Blocker>,
    /// The row has become free, but the wait lasts until the holder's transaction ends.
    outlasts_lock: bool,
}

/// A place in a queue. It lasts while its transaction is woken and waits again.
#[derive(Clone, Copy, Debug)]
struct Place {
    wanted: Wanted,
    ticket: u64,
    /// The commit of the row version for which it waits. PostgreSQL has a queue for each version.
    version: Option<u64>,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    front: Vec<TxnId>,
    parked: BTreeSet<(u64, TxnId)>,
}

#[derive(Clone, Debug, Default)]
pub(in crate::sql) struct Waits {
    /// A parked transaction has none.
    waits: BTreeMap<TxnId, Wait>,
    /// Pairs of a holder and a waiter.
    blocked: BTreeSet<(TxnId, TxnId)>,
    ready: BTreeSet<(u64, TxnId)>,
    places: BTreeMap<TxnId, Place>,
    queues: BTreeMap<Wanted, Queue>,
    last_ticket: u64,
}

impl Waits {
    fn new_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    /// `place` is the queue to join, with the row's version. Returns whom it waits for.
    pub(super) fn wait(
        &mut self,
        id: TxnId,
        mut holder: Blocker,
        place: Option<(Wanted, Option<u64>)>,
    ) -> TxnId {
        assert_ne!(id, holder.txn, "a transaction does not wait for itself");
        let ticket = self.remove_wait(id).unwrap_or_else(|| self.new_ticket());
        if self.places.get(&id).map(|own| own.wanted) != place.map(|(wanted, _)| wanted) {
            self.leave_queue(id);
        }
        if let Some((wanted, version)) = place {
            let own = self.places.entry(id).or_insert(Place { wanted, ticket, version });
            own.version = version;
            let own = *own;
            // Such a waiter has not noticed the row's new holder, and keeps the queue from moving.
            let is_stuck =
                |rival, place: &Place| place.version == version && self.outlasts_lock(rival);
            holder =
                self.first_rival(&own, is_stuck).map_or(holder, |txn| Blocker { txn, xid: None });
            let queue = self.queues.entry(wanted).or_default();
            if !queue.front.contains(&id) {
                if queue.front.len() == FRONT_MAX {
                    queue.parked.insert((own.ticket, id));
                    return holder.txn;
                }
                queue.front.push(id);
            }
        }
        self.waits.insert(id, Wait { ticket, holder: Some(holder), outlasts_lock: false });
        self.blocked.insert((holder.txn, id));
        holder.txn
    }

    /// Returns its ticket.
    fn remove_wait(&mut self, id: TxnId) -> Option<u64> {
        let Wait { ticket, holder, .. } = self.waits.remove(&id)?;
        match holder {
            Some(holder) => self.blocked.remove(&(holder.txn, id)),
            None => self.ready.remove(&(ticket, id)),
        };
        Some(ticket)
    }

    fn make_ready(&mut self, id: TxnId) {
        let ticket = self.remove_wait(id).unwrap_or_else(|| self.new_ticket());
        self.waits.insert(id, Wait { ticket, holder: None, outlasts_lock: false });
        self.ready.insert((ticket, id));
    }

    fn leave_queue(&mut self, id: TxnId) {
        let Some(Place { wanted, ticket, .. }) = self.places.remove(&id) else { return };
        let queue = self.queues.get_mut(&wanted).expect("a waiter's lock has a queue");
        if queue.parked.remove(&(ticket, id)) {
            return;
        }
        queue.front.retain(|member| *member != id);
        if let Some((_, next)) = queue.parked.pop_first() {
            queue.front.push(next);
            self.make_ready(next);
        } else if queue.front.is_empty() {
            self.queues.remove(&wanted);
        }
        for waiter in self.waiting_for(id) {
            let target = self.places.get(&waiter).map(|place| place.wanted.target);
            if target == Some(wanted.target) && !self.outlasts_lock(waiter) {
                self.make_ready(waiter);
            }
        }
    }

    pub(in crate::sql) fn stop(&mut self, id: TxnId) {
        self.remove_wait(id);
        self.leave_queue(id);
    }

    fn waiting_for(&self, holder: TxnId) -> Vec<TxnId> {
        let blocked = self.blocked.range((holder, TxnId(0))..=(holder, TxnId(u32::MAX)));
        blocked.map(|(_, id)| *id).collect()
    }

    fn outlasts_lock(&self, id: TxnId) -> bool {
        self.waits.get(&id).is_some_and(|wait| wait.outlasts_lock)
    }

    /// Wakes all that wait for a transaction that has committed or failed as a whole.
    pub(super) fn end(&mut self, holder: TxnId) {
        self.waiting_for(holder).into_iter().for_each(|id| self.make_ready(id));
    }

    /// Wakes those that wait for one of the `aborted` subtransactions, which are in ascending order.
    /// Any other xid after the first belongs to one that was released and is now undone.
    pub(super) fn abort_subtransactions(&mut self, holder: TxnId, aborted: &[Xid]) {
        for id in self.waiting_for(holder) {
            let xid = self.waits[&id].holder.and_then(|holder| holder.xid);
            match xid.map(|xid| aborted.binary_search(&xid)) {
                Some(Err(0)) => {}
                // A later member of a queue waits for the earlier one, and not yet for the xid.
                Some(Err(_)) if self.is_first(id) => {
                    self.waits.entry(id).and_modify(|wait| wait.outlasts_lock = true);
                }
                _ => self.make_ready(id),
            }
        }
    }

    /// Whether no conflicting request for the same row version has queued before this one.
    fn is_first(&self, id: TxnId) -> bool {
        let rival = |own: &Place| self.first_rival(own, |_, place| place.version == own.version);
        self.places.get(&id).and_then(rival).is_none()
    }

    pub(in crate::sql) fn next_ready(&mut self) -> Option<TxnId> {
        let (_, id) = *self.ready.first()?;
        self.remove_wait(id);
        Some(id)
    }

    /// The first of those that have queued for a conflicting lock on a row before this one.
    fn first_rival(&self, own: &Place, accepts: impl Fn(TxnId, &Place) -> bool) -> Option<TxnId> {
        let Wanted { target: target @ Target::Row(..), mode: Some(mode) } = own.wanted else {
            return None;
        };
        let of = |mode| Wanted { target, mode: Some(mode) };
        let queues = self.queues.range(of(LockMode::KeyShare)..=of(LockMode::Update));
        let rivals = queues
            .filter(|(wanted, _)| wanted.mode.is_some_and(|other| other.conflicts_with(mode)))
            .map(|(_, queue)| (&self.places[&queue.front[0]], queue.front[0]))
            .filter(|(place, id)| place.ticket < own.ticket && accepts(*id, place));
        rivals.min_by_key(|(place, _)| place.ticket).map(|(_, id)| id)
    }

    /// The waiter that a woken transaction may not overtake, although no holder is in its way.
    /// Waiters for one mode have the same holders and are woken in order, unless a wait outlasts
    /// its lock.
    pub(super) fn ahead_of(
        &self,
        id: TxnId,
        wanted: Wanted,
        version: impl Fn() -> Option<u64>,
    ) -> Option<TxnId> {
        let own = self.places.get(&id).filter(|own| own.wanted == wanted)?;
        self.first_rival(own, |rival, place| {
            place.version == own.version
                && (self.outlasts_lock(rival) || place.wanted != wanted && own.version == version())
        })
    }

    /// The first conflicting waiter for a row version that is ahead of a request, which need not have
    /// queued yet.
    pub(super) fn first_in_queue(
        &self,
        id: TxnId,
        wanted: Wanted,
        version: Option<u64>,
    ) -> Option<TxnId> {
        let own = self.places.get(&id).filter(|own| own.wanted == wanted);
        let ticket = own.map_or(u64::MAX, |own| own.ticket);
        let is_other = |rival, place: &Place| rival != id && place.version == version;
        self.first_rival(&Place { wanted, ticket, version }, is_other)
    }

    /// The transaction for which this one waits.
    pub(in crate::sql) fn blocker(&self, id: TxnId) -> Option<TxnId> {
        let first = || self.waits.get(&self.queues[&self.places.get(&id)?.wanted].front[0]);
        Some(self.waits.get(&id).or_else(first)?.holder?.txn)
    }

    fn is_parked_behind(&self, id: TxnId, front: TxnId) -> bool {
        let wanted = |id| self.places.get(&id).map(|place| place.wanted);
        !self.waits.contains_key(&id)
            && self.waits.contains_key(&front)
            && wanted(id).is_some_and(|own| Some(own) == wanted(front))
    }

    /// If the transaction is in a cycle: itself, the other members, and the waiters behind which
    /// members are queued. PostgreSQL counts those as members too.
    ///
    /// A parked waiter does not check again when its row gets a new holder. The front of its queue
    /// does, and then gets the cycle of the parked one.
    pub(in crate::sql) fn deadlock(&self, id: TxnId) -> Option<Vec<TxnId>> {
        let mut members = vec![id];
        let mut next = self.blocker(id)?;
        while next != id {
            if members.len() > self.waits.len() + self.places.len() {
                return None;
            }
            if self.is_parked_behind(next, id)
                && let Some(cycle) = self.deadlock(next)
            {
                return Some(cycle);
            }
            members.push(next);
            next = self.blocker(next)?;
        }
        for index in 0..members.len() {
            let place = self.places.get(&members[index]);
            let first = place.and_then(|place| self.first_rival(place, |_, _| true));
            let is_new = |other: &TxnId| !members.contains(other) && self.blocker(*other).is_some();
            members.extend(first.filter(is_new));
        }
        Some(members)
    }
}
