//! A service: it commits transfers, keeps its channels reliable and FIFO, and takes part in backups
//! and restores.
//!
//! ```text
//!   Take, or the first Marker ──▶ record, send markers ──▶ all markers received ──▶ Part
//!   boot on an empty disk ──▶ Lost ──▶ Restore ──▶ Resumed
//! ```

use super::{
    BackupId, BackupPart, BackupRequest, ChannelOffset, Ctx, Message, Step, Timeline, Timer,
    Transfer,
    database::{ChannelItem, Database, OffsetPolicy, Record, TICK},
    settings::Method,
};
use crate::{
    base::text::plural::plural,
    engine::events::custom::CustomType as _,
    protocols::{blocks::channel::Outgoing, prelude::*},
    vocabulary::patterns::LostDisk,
};
use serde::Serialize;

/// The maximum number of channel items retransmitted per timeout.
const RETRANSMIT_WINDOW: usize = 32;

/// The state of a service node.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Service {
    // Durable.
    pub(super) database: Database,

    // Lost in a crash.
    disk: u16,
    /// Items received out of order, by sender and offset.
    out_of_order: Table<(NodeId, u32), ChannelItem>,
    /// The backup store's request, kept until the local snapshot is complete.
    backup_request: Option<BackupRequest>,
}

/// A service's handlers for debits and credits.
impl Service {
    pub(super) fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let (Operation::Transfer { from, .. } | Operation::Read { key: from }) = operation else {
            return ctx.reply(op, Answer::NotDone);
        };
        let owner = ctx.config().owner(from);
        match operation {
            _ if owner != ctx.me() => ctx.send(owner, Message::Forward(op, operation)),
            _ if self.has_lost_disk() => {} // Do not reject: an earlier attempt may be in the backup.
            Operation::Transfer { to, amount, .. } => {
                self.debit(Transfer { op, from, to, amount }, ctx);
            }
            _ => ctx.reply(op, Answer::Value(self.database.balance(from))),
        }
    }

    fn debit(&mut self, transfer: Transfer, ctx: &mut Ctx<'_>) {
        if !self.database.debited.contains(&transfer.op) {
            let payee = Some(ctx.config().owner(transfer.to)).filter(|payee| *payee != ctx.me());
            self.commit(Record::Debited { transfer, at: self.next_timestamp(ctx), payee }, ctx);
            if let Some(payee) = payee {
                self.send_newest(payee, ctx);
            }
        }
        ctx.reply(transfer.op, Answer::Done);
    }

    /// Returns a strictly increasing timestamp, even if the clock was set back. Zero unless the
    /// method is `Archive`.
    fn next_timestamp(&self, ctx: &mut Ctx<'_>) -> Time {
        match ctx.config().method {
            Method::Archive => ctx.now().max(self.database.clock + TICK),
            Method::Separate | Method::Cut => Time::ZERO,
        }
    }

    fn commit(&mut self, record: Record, ctx: &mut Ctx<'_>) {
        self.database.apply(ctx.force(Step::ForceLedger, record));
    }
}

/// Reliable FIFO channels between services.
impl Service {
    fn send(&self, to: NodeId, (offset, item): (u32, &ChannelItem), ctx: &mut Ctx<'_>) {
        let position = ChannelOffset(self.database.timeline, offset);
        match *item {
            ChannelItem::Credit(transfer, at) => {
                ctx.send(to, Message::Credit(position, transfer, at));
            }
            ChannelItem::Marker(round) => ctx.send(to, Message::Marker(position, round)),
        }
    }

    fn unacked(&self, to: NodeId) -> impl DoubleEndedIterator<Item = (u32, &ChannelItem)> {
        self.database.outgoing.get(&to).into_iter().flat_map(Outgoing::unacked)
    }

    fn send_newest(&self, to: NodeId, ctx: &mut Ctx<'_>) {
        self.send(to, self.unacked(to).next_back().expect("an item was just enqueued"), ctx);
        if self.unacked(to).nth(1).is_none() {
            self.reset_retransmit_timer(to, ctx);
        }
    }

    pub(super) fn retransmit(&self, to: NodeId, ctx: &mut Ctx<'_>) {
        self.unacked(to).take(RETRANSMIT_WINDOW).for_each(|item| self.send(to, item, ctx));
        self.reset_retransmit_timer(to, ctx);
    }

    fn reset_retransmit_timer(&self, peer: NodeId, ctx: &mut Ctx<'_>) {
        match self.unacked(peer).next() {
            Some(_) => ctx.set_timer(ctx.config().timeout, Timer::Retransmit(peer)),
            None => ctx.cancel_timer(Timer::Retransmit(peer)),
        }
    }

    pub(super) fn on_item(
        &mut self,
        from: NodeId,
        position: ChannelOffset,
        item: ChannelItem,
        ctx: &mut Ctx<'_>,
    ) {
        let ChannelOffset(timeline, offset) = position;
        if self.should_ignore(timeline, ctx) {
            return;
        }
        if !self.database.incoming.get(&from).is_some_and(|channel| channel.has(offset)) {
            if self.database.next_offset(from) < offset && ctx.step(Step::DeliverInOrder) {
                self.out_of_order.insert((from, offset), item);
                return;
            }
            self.deliver(from, offset, item, ctx);
            while let Some(item) =
                self.out_of_order.remove(&(from, self.database.next_offset(from)))
            {
                self.deliver(from, self.database.next_offset(from), item, ctx);
            }
        }
        ctx.send(from, Message::Ack(ChannelOffset(timeline, self.database.next_offset(from))));
        self.send_part_if_complete(ctx);
    }

    fn deliver(&mut self, from: NodeId, offset: u32, mut item: ChannelItem, ctx: &mut Ctx<'_>) {
        match &mut item {
            ChannelItem::Marker(round) => self.take_snapshot(*round, Time::ZERO, ctx),
            ChannelItem::Credit(_, at) => {
                let local = self.next_timestamp(ctx);
                if *at <= local || !ctx.step(Step::StampAfterDebit) {
                    *at = local;
                }
            }
        }
        self.commit(Record::Received { from, offset, item }, ctx);
    }

    pub(super) fn on_ack(
        &mut self,
        peer: NodeId,
        ChannelOffset(timeline, upto): ChannelOffset,
        ctx: &mut Ctx<'_>,
    ) {
        if !self.should_ignore(timeline, ctx)
            && self.unacked(peer).next().is_some_and(|(at, _)| at < upto)
        {
            self.database.apply(ctx.write(Record::Acked { by: peer, upto }));
            self.reset_retransmit_timer(peer, ctx);
        }
    }

    fn should_ignore(&self, timeline: Timeline, ctx: &mut Ctx<'_>) -> bool {
        self.has_lost_disk() || timeline != self.database.timeline && ctx.step(Step::FenceTimeline)
    }
}

/// A service's handlers for taking a backup.
impl Service {
    pub(super) fn on_take(&mut self, request: BackupRequest, ctx: &mut Ctx<'_>) {
        let Database { timeline, snapshot, .. } = &self.database;
        if request.round.0 == *timeline
            && snapshot.backup_id <= request.round
            && !self.has_lost_disk()
        {
            self.take_snapshot(request.round, request.latest, ctx);
            self.backup_request = Some(request);
            self.send_part_if_complete(ctx);
        }
    }

    /// Snapshots the ledger once per backup, and sends markers before any later credit.
    fn take_snapshot(&mut self, round: BackupId, latest: Time, ctx: &mut Ctx<'_>) {
        if round <= self.database.snapshot.backup_id {
            return;
        }
        let peers = match ctx.config().method {
            Method::Cut => ctx.config().all_services().minus(NodeSet::of(ctx.me())),
            Method::Separate | Method::Archive => NodeSet::EMPTY,
        };
        self.backup_request = None;
        self.commit(
            Record::Recorded { round, at: self.next_timestamp(ctx).max(latest), peers },
            ctx,
        );
        peers.iter().for_each(|peer| self.send_newest(peer, ctx));
    }

    fn send_part_if_complete(&mut self, ctx: &mut Ctx<'_>) {
        let Database { ledger, snapshot, .. } = &self.database;
        let Some(request) = self.backup_request.take_if(|_| snapshot.awaiting_marker.is_empty())
        else {
            return;
        };
        let rows = ledger.get(request.archived..snapshot.ledger_len).unwrap_or_default().into();
        let part = BackupPart { rows, in_flight: snapshot.in_flight.clone(), at: snapshot.at };
        ctx.send(ctx.config().vault(), Message::Part(request.round, part));
    }
}

/// A service's handlers for crash recovery and for restoring a backup.
impl Service {
    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.disk = ctx.disk_number();
        if self.has_lost_disk() {
            ctx.emit(LostDisk::INFO.encode_single(self.disk.into()));
        }
        self.report_loss(ctx);
        self.database.outgoing.keys().for_each(|peer| self.retransmit(*peer, ctx));
    }

    fn has_lost_disk(&self) -> bool {
        self.disk != self.database.disk
    }

    pub(super) fn report_loss(&self, ctx: &mut Ctx<'_>) {
        if self.has_lost_disk() {
            ctx.send(ctx.config().vault(), Message::Lost(self.disk));
            ctx.set_timer(ctx.config().timeout, Timer::Retry);
        }
    }

    pub(super) fn on_restore(
        &mut self,
        timeline: Timeline,
        disk: u16,
        mut part: BackupPart,
        ctx: &mut Ctx<'_>,
    ) {
        if disk != self.disk {
            return; // An earlier disk may have run on that timeline already.
        }
        if self.database.timeline < timeline {
            let services = ctx.config().services;
            if !ctx.step(Step::RestoreChannels) {
                part.in_flight.clear();
            }
            let offsets = if ctx.step(Step::RollBackOffsets) {
                OffsetPolicy::RolledBack
            } else {
                OffsetPolicy::Kept
            };
            self.commit(Record::Restored { timeline, disk, services, part, offsets }, ctx);
            self.out_of_order.clear();
            self.backup_request = None;
        }
        ctx.send(ctx.config().vault(), Message::Resumed(timeline));
    }

    pub(super) fn waiting(&self) -> Option<String> {
        if self.has_lost_disk() {
            return Some("a restore".to_owned());
        }
        let items = self.database.outgoing.values().flat_map(Outgoing::unacked);
        let credits = items.filter(|(_, item)| matches!(item, ChannelItem::Credit(..))).count();
        (credits > 0).then(|| format!("the acknowledgement of {}", plural(credits, "credit")))
    }
}
