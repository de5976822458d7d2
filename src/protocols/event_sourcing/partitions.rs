//! Partitions: the store grows by a node at a time, and streams move there while they are in use.
//!
//! ```text
//!   handler            old partition                      new partition
//!      ├── Load, Append ──▶│ the hash points elsewhere now     │
//!      │                   ● force Sealed                      │
//!      │                   ├── HandOver: all its events ──────▶● force Adopted
//!      │◀── Moved ─────────┤◀── Adopted ───────────────────────┤
//!      ├── the same request ──────────────────────────────────▶│
//! ```
//!
//! Accounts are placed by linear hashing: a new partition takes half of the streams of one older
//! partition, and no stream ever moves back. A stream moves when it is next used, and the handler's
//! retries repeat a lost hand-over. Only the owner of a stream hands it over, so nodes need not
//! agree on the number of partitions. A routing table in a coordinator was rejected: the old
//! partition would have to fence stale routes anyway.
//!
//! Limits: the nodes of later partitions run from the start, empty. A stream moves in one message,
//! without its snapshots; the old partition keeps its copy. A handler without a route asks the
//! first partition.

use super::{Ctx, EventSourcing, Message, Record, STORE, Step, Timer, time_travel::Millis};
use crate::{
    base::debug_text::debug_text,
    engine::api::protocol::Protocol as _,
    protocols::{
        blocks::{bank_account::Event, event_log::StoredEvent},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// The node, command and account of a request that awaits a response from the store.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Waiter")]
pub struct Requester {
    pub(super) node: NodeId,
    pub(super) command: u64,
    pub(super) account: u32,
}

debug_text!(Requester {
    Self { node, command, account } =>
        "({node:?}, command {}, account {account:?})", unpacked(*command, 40);
});

/// A stream in transit between partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Stream")]
pub struct StreamHandoff {
    account: u32,
    pub(super) events: Vec<StoredEvent<Event>>,
    /// The events' timestamps. `floor` is the earliest timestamp allowed for the next event.
    times: Vec<Millis>,
    floor: Millis,
}

/// A partition's rebalancing state.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct RebalancingState {
    // Replayed from the log.
    /// The number of partitions added to the first.
    pub(super) added: u16,
    /// Streams that have moved away and reject appends here, with their new partitions.
    pub(super) sealed: Table<u32, NodeId>,
    /// Streams received from other partitions.
    adopted: Table<u32, ()>,
    // Lost in a crash.
    /// Moved streams whose hand-over the new partition has acknowledged.
    handed_off: Table<u32, ()>,
}

/// Maps an account to a partition by linear hashing.
fn partition_of(account: u32, partitions: u16) -> u16 {
    let buckets = partitions.next_power_of_two();
    let partition = (account % u32::from(buckets)) as u16;
    if partition < partitions { partition } else { partition - buckets / 2 }
}

/// Rebalancing: the handlers of the partition that a stream leaves.
impl EventSourcing {
    pub(super) fn schedule_growth(&self, ctx: &mut Ctx<'_>) {
        if self.partitions.added + 1 < ctx.config().partitions {
            ctx.set_timer(ctx.config().grow, Timer::Grow);
        }
    }

    pub(super) fn add_partition(&mut self, ctx: &mut Ctx<'_>) {
        self.apply(ctx.write(Record::Grown(self.partitions.added + 1)));
        self.schedule_growth(ctx);
    }

    /// Returns the partition that owns `account`, or `None` if it is this one.
    pub(super) fn moved_to(&self, account: u32, ctx: &Ctx<'_>) -> Option<NodeId> {
        let owner = ctx.config().partition(partition_of(account, self.partitions.added + 1));
        self.partitions.sealed.get(&account).copied().or((ctx.me() < owner).then_some(owner))
    }

    /// Redirects a handler to the new partition, handing the stream over first if necessary.
    pub(super) fn redirect(&mut self, requester: Requester, to: NodeId, ctx: &mut Ctx<'_>) {
        let account = requester.account;
        if self.partitions.handed_off.contains_key(&account) {
            return ctx.send(requester.node, Message::Moved(requester.command, to));
        }
        if !self.partitions.sealed.contains_key(&account) {
            self.apply(ctx.force(Step::ForceSealed, Record::Sealed(account, to)));
        }
        let mut stream =
            StreamHandoff { account, floor: self.timestamps.floor, ..StreamHandoff::default() };
        if ctx.step(Step::MoveEvents) {
            stream.events.extend(self.log.stream(account).cloned());
            stream.times.extend(self.timestamps.for_stream(account));
        }
        ctx.send(to, Message::HandOver(requester, Box::new(stream)));
    }

    pub(super) fn on_adopted(&mut self, by: NodeId, requester: Requester, ctx: &mut Ctx<'_>) {
        self.partitions.handed_off.insert(requester.account, ());
        ctx.send(requester.node, Message::Moved(requester.command, by));
    }
}

/// Rebalancing: the handlers of the partition that receives a stream.
impl EventSourcing {
    pub(super) fn on_hand_over(
        &mut self,
        from: NodeId,
        requester: Requester,
        mut stream: Box<StreamHandoff>,
        ctx: &mut Ctx<'_>,
    ) {
        if !self.partitions.adopted.contains_key(&stream.account) {
            // The events go to the end of this log, and positions within the stream keep rising.
            let mut last_position = self.log.reserved();
            for stored in &mut stream.events {
                last_position = stored.position.max(last_position + 1);
                stored.position = last_position;
            }
            self.apply(ctx.force(Step::ForceAdopted, Record::Adopted(stream)));
        }
        ctx.send(from, Message::Adopted(requester));
    }

    /// Installs a stream received from another partition (an `Adopted` record).
    pub(super) fn adopt(&mut self, StreamHandoff { account, events, times, floor }: StreamHandoff) {
        self.partitions.adopted.insert(account, ());
        self.timestamps.raise_floor(floor);
        let mut times = times.into_iter();
        events.into_iter().for_each(|stored| self.insert(stored, times.next()));
    }
}

/// Rebalancing: a command handler's routing to partitions.
impl EventSourcing {
    pub(super) fn route(&self, account: u32) -> NodeId {
        self.routes.get(&account).copied().unwrap_or(STORE)
    }

    pub(super) fn on_moved(&mut self, command: u64, to: NodeId, ctx: &mut Ctx<'_>) {
        let Some(account) = self.pending.get(&command).map(|request| request.account) else {
            return;
        };
        self.routes.insert(account, self.route(account).max(to));
        self.retry(command, ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::partition_of;

    #[test]
    fn streams_move_only_to_the_partition_that_is_added() {
        for before in 1..16 {
            let mut moved =
                (0..64).filter(|it| partition_of(*it, before) != partition_of(*it, before + 1));
            assert!(moved.clone().count() >= 4, "{before}");
            assert!(moved.all(|account| partition_of(account, before + 1) == before), "{before}");
        }
    }
}
