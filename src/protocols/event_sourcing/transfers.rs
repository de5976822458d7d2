//! The process manager: follows the log, and ends what a transfer has begun.
//!
//! ```text
//!   Sent (7)     ──▶ open: 7 ──▶ Receive (7) at the other account
//!   Received (7) ──▶ done            └─ closed? ──▶ TakeBack (7) at the first one
//!   TookBack (7) ──▶ done
//! ```
//!
//! Events of one transfer have its number in common, and that is all it needs: which transfers are open
//! follows from the events that it has heard of, so a crash costs it nothing but time. A closed account
//! stays closed, so whoever was refused once is refused always, and money cannot arrive at both ends.
//!
//! Limits: an account that nobody has opened yet takes what comes.

use super::{
    Ctx, EventSourcing, Message, Record, Step, Timer,
    handler::{Asker, Want, Work, command, number},
};
use crate::base::list::List;
use crate::{
    base::ids::NodeId,
    blocks::{
        bank_account::{Command, Event, Kind},
        event_log::Stored,
    },
    engine::{ctx::Delay, protocol::Protocol as _},
};
use serde::Serialize;

/// Money that has left an account.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Transfer {
    from: u32,
    to: u32,
    /// In cents.
    amount: i64,
}

impl EventSourcing {
    /// Asks for what is new, and for transfers that are open to be ended.
    pub(super) fn follow(&mut self, ctx: &mut Ctx<'_>) {
        let pause = ctx.config().follow;
        ctx.set_timer(Delay::Between(pause / 2, pause), Timer::Follow);
        if ctx.step(Step::PublishFromLog) {
            let config = ctx.config();
            for partition in (0..config.partitions).map(|nth| config.partition(nth)) {
                ctx.send(partition, Message::Follow(self.position(partition)));
            }
        }
        let open: List<_> = self.open.iter().map(|(number, open)| (*number, *open)).collect();
        for (number, transfer) in &open {
            let receive = Want::Command(Command::Receive(transfer.amount));
            self.move_on((*number, *transfer), (1, transfer.to, receive), ctx);
        }
    }

    /// The other account did not take it.
    pub(super) fn give_back(&mut self, number: u64, transfer: Transfer, ctx: &mut Ctx<'_>) {
        let take_back = Want::Command(Command::TakeBack(transfer.amount));
        self.move_on((number, transfer), (2, transfer.from, take_back), ctx);
    }

    fn move_on(
        &mut self,
        (number, transfer): (u64, Transfer),
        (part, account, want): (u64, u32, Want),
        ctx: &mut Ctx<'_>,
    ) {
        let work = Work::new(account, want, Asker::Transfer(number, transfer));
        self.begin(command(number, part), work, ctx);
    }

    /// How far a partition has been read.
    fn position(&self, partition: NodeId) -> u64 {
        self.followed.get(&partition).copied().unwrap_or(0)
    }

    pub(super) fn on_events(
        &mut self,
        from: NodeId,
        mut events: List<Stored<Event>>,
        ctx: &mut Ctx<'_>,
    ) {
        events.retain(|stored| self.position(from) < stored.position);
        let Some(upto) = events.last().map(|stored| stored.position) else { return };
        let is_known = |it: &Stored<Event>| Some(&it.version) <= self.merged.get(&it.stream);
        if events.iter().any(is_known) && ctx.step(Step::RecogniseMoved) {
            events.retain(|stored| !is_known(stored));
        }
        let record = match ctx.config().partitions {
            1 => Record::Followed(events),
            _ => Record::Merged(from, upto, events),
        };
        self.apply(ctx.force(Step::ForceFollowed, record));
    }

    /// Takes in events of one of several partitions. Each has its streams from their first event on, so
    /// versions arrive in order, whichever partition is read first.
    pub(super) fn merge(&mut self, partition: NodeId, upto: u64, events: &[Stored<Event>]) {
        events.iter().for_each(|stored| _ = self.merged.insert(stored.stream, stored.version));
        self.hear(partition, upto, events);
    }

    /// Takes in events that were read up to a position.
    pub(super) fn hear(&mut self, partition: NodeId, upto: u64, events: &[Stored<Event>]) {
        self.followed.insert(partition, upto);
        events.iter().for_each(|stored| self.correlate(stored));
    }

    /// Opens or ends the transfer that an event belongs to.
    fn correlate(&mut self, stored: &Stored<Event>) {
        let number = number(stored.command);
        match stored.event.kind {
            Kind::Sent { to } => {
                let transfer = Transfer { from: stored.stream, to, amount: -stored.event.means() };
                self.open.insert(number, transfer);
            }
            Kind::Received | Kind::TookBack => _ = self.open.remove(&number),
            _ => {}
        }
    }
}
