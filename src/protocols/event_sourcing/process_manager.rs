//! The process manager: tails the log and completes transfers.
//!
//! ```text
//!   Sent (7)     ──▶ open: 7 ──▶ Receive (7) at the other account
//!   Received (7) ──▶ done            └─ closed? ──▶ TakeBack (7) at the first one
//!   TookBack (7) ──▶ done
//! ```
//!
//! The events of a transfer share its id. The set of open transfers is derived from the consumed
//! events, so a crash only delays them. A closed account never reopens, so a rejected credit is
//! rejected on every retry and a transfer cannot be both credited and refunded.
//!
//! Limits: an account accepts transfers even before it is opened.

use super::{
    Ctx, EventSourcing, Message, Record, Step, Timer,
    handler::{AccountRequest, PendingRequest, ReplyTo, command_id, transfer_id},
};
use crate::{
    engine::api::{context::Delay, protocol::Protocol as _},
    protocols::{
        blocks::{
            bank_account::{Command, Event, Kind},
            event_log::StoredEvent,
        },
        prelude::*,
    },
};
use serde::Serialize;

/// A transfer that has been debited from the sender.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Transfer {
    from: u32,
    to: u32,
    /// The amount in cents.
    amount: i64,
}

impl EventSourcing {
    /// Polls each partition for new events, and tries to credit all open transfers.
    pub(super) fn poll_log(&mut self, ctx: &mut Ctx<'_>) {
        let interval = ctx.config().follow;
        ctx.set_timer(Delay::Between(interval / 2, interval), Timer::Follow);
        if ctx.step(Step::PublishFromLog) {
            let config = ctx.config();
            for partition in (0..config.partitions).map(|nth| config.partition(nth)) {
                ctx.send(partition, Message::Follow(self.read_position(partition)));
            }
        }
        let open: List<_> =
            self.open_transfers.iter().map(|(transfer_id, open)| (*transfer_id, *open)).collect();
        for (transfer_id, transfer) in &open {
            let receive = AccountRequest::Command(Command::Receive(transfer.amount));
            self.start_transfer_leg(*transfer_id, *transfer, 1, transfer.to, receive, ctx);
        }
    }

    /// Refunds a transfer that the receiving account rejected.
    pub(super) fn refund(&mut self, transfer_id: u64, transfer: Transfer, ctx: &mut Ctx<'_>) {
        let refund = AccountRequest::Command(Command::TakeBack(transfer.amount));
        self.start_transfer_leg(transfer_id, transfer, 2, transfer.from, refund, ctx);
    }

    fn start_transfer_leg(
        &mut self,
        transfer_id: u64,
        transfer: Transfer,
        leg: u64,
        account: u32,
        kind: AccountRequest,
        ctx: &mut Ctx<'_>,
    ) {
        let request = PendingRequest::new(account, kind, ReplyTo::Transfer(transfer_id, transfer));
        self.start_request(command_id(transfer_id, leg), request, ctx);
    }

    /// Returns the last position read from `partition`.
    fn read_position(&self, partition: NodeId) -> u64 {
        self.read_positions.get(&partition).copied().unwrap_or(0)
    }

    pub(super) fn on_events(
        &mut self,
        from: NodeId,
        mut events: List<StoredEvent<Event>>,
        ctx: &mut Ctx<'_>,
    ) {
        events.retain(|stored| self.read_position(from) < stored.position);
        let Some(upto) = events.last().map(|stored| stored.position) else { return };
        let is_consumed =
            |it: &StoredEvent<Event>| Some(&it.version) <= self.read_versions.get(&it.stream);
        if events.iter().any(is_consumed) && ctx.step(Step::RecogniseMoved) {
            events.retain(|stored| !is_consumed(stored));
        }
        let record = match ctx.config().partitions {
            1 => Record::Followed(events),
            _ => Record::Merged(from, upto, events),
        };
        self.apply(ctx.force(Step::ForceFollowed, record));
    }

    /// Applies events from one of several partitions. Each partition stores the full history of its
    /// streams, so a stream's events arrive in version order whichever partition is read first.
    pub(super) fn apply_merged(
        &mut self,
        partition: NodeId,
        upto: u64,
        events: &[StoredEvent<Event>],
    ) {
        events
            .iter()
            .for_each(|stored| _ = self.read_versions.insert(stored.stream, stored.version));
        self.consume(partition, upto, events);
    }

    /// Applies consumed events and advances the partition's read position.
    pub(super) fn consume(&mut self, partition: NodeId, upto: u64, events: &[StoredEvent<Event>]) {
        self.read_positions.insert(partition, upto);
        events.iter().for_each(|stored| self.correlate(stored));
    }

    /// Starts or stops tracking the transfer that an event belongs to.
    fn correlate(&mut self, stored: &StoredEvent<Event>) {
        let number = transfer_id(stored.command);
        match stored.event.kind {
            Kind::Sent { to } => {
                let transfer =
                    Transfer { from: stored.stream, to, amount: -stored.event.change_in_cents() };
                self.open_transfers.insert(number, transfer);
            }
            Kind::Received | Kind::TookBack => _ = self.open_transfers.remove(&number),
            _ => {}
        }
    }
}
