//! Log shipping to the standby, and lease-based failover.
//!
//! ```text
//!   primary   Ship(changes, sent) ──▶ standby: resets its `silence` timer, logs, forces
//!             lease until sent + lease ◀── Shipped(durable, sent)
//!   timeout                            ──▶ ● log ──▶ ● promotion marker ──▶ serves
//!             steps down ◀── Succeeded ── in reply to every later Ship
//! ```
//!
//! The primary measures its lease from sending a message, and the standby measures its timeout from
//! receiving it. The lease therefore expires first, whatever the message delay. There is no third
//! node as an arbiter, because that would be a consensus protocol.
//!
//! A change is durable once it is synced, and with `seal: BeforeAcknowledge` also sealed.
//!
//! After Gray & Reuter (1993), section 12.6; Gray & Cheriton (1989) for the lease.

use super::{
    Ctx, LogBatch, Message, PROMOTION_MARKER, Role, SHIPMENT_MAX, STANDBY, Step, Timer, Wal,
    requires_seal, send_response,
    settings::{FailoverMode, PRIMARY, Standby, StandbyReads},
};
use crate::{base::ids::Lsn, engine::observe::work::Work, protocols::prelude::*};

/// Log shipping from the primary to the standby.
impl Wal {
    pub(super) fn has_standby(&self, ctx: &Ctx<'_>) -> bool {
        let is_primary = matches!(self.role, Role::Primary | Role::AwaitingLease);
        is_primary && ctx.config().standby != Standby::Absent
    }

    /// Returns how much of the log synced up to `synced_lsn` may be shipped, acknowledged to the
    /// primary, or read at the standby.
    pub(super) fn exposed_lsn(&self, synced_lsn: Lsn, ctx: &mut Ctx<'_>) -> Lsn {
        if requires_seal(ctx) { self.sealed_lsn } else { synced_lsn }
    }

    /// Ships the unacknowledged changes up to an LSN.
    pub(super) fn ship(&mut self, last_lsn: Lsn, ctx: &mut Ctx<'_>) {
        if !self.has_standby(ctx) {
            return;
        }
        let after = self.unacked_changes.first().map_or(last_lsn, |(first, _)| Lsn(first.0 - 1));
        let missing = self.unacked_changes.range(..=last_lsn).take(SHIPMENT_MAX);
        let changes = missing.map(|(_, change)| *change).collect();
        let sent = ctx.now();
        ctx.send(STANDBY, Message::Ship(LogBatch { after, changes, sent }));
    }

    pub(super) fn on_ship_timer(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().ship_interval, Timer::Ship);
        ctx.overtake();
        let exposed_lsn = self.exposed_lsn(self.journal.synced(), ctx);
        self.ship(exposed_lsn, ctx);
    }

    /// Appends the shipped changes that continue the standby's log, and acknowledges its durable
    /// LSN.
    pub(super) fn on_ship(&mut self, from: NodeId, batch: LogBatch, ctx: &mut Ctx<'_>) {
        ctx.overtake(); // Reset the timeout before granting the lease.
        match self.role {
            Role::Standby => {}
            Role::Promoted => return ctx.send(from, Message::Succeeded),
            Role::Primary
            | Role::AwaitingLease
            | Role::Deposed
            | Role::RecoveryFailed(_)
            | Role::Undoing => return,
        }
        if let FailoverMode::After { silence: timeout, .. } = ctx.config().takeover {
            ctx.set_timer(timeout, Timer::TakeOver);
        }
        let positions = (batch.after.0 + 1..).map(Lsn);
        for (lsn, change) in positions.zip(batch.changes) {
            if lsn == self.journal.last().next() && ctx.has_room() {
                self.log(change, ctx);
            }
        }
        if self.journal.last() > self.exposed_lsn(self.journal.synced(), ctx) {
            self.request_force(ctx);
        }
        let exposed_lsn = self.exposed_lsn(self.journal.synced(), ctx);
        ctx.send(from, Message::Shipped(exposed_lsn, batch.sent));
    }

    /// Reports the standby's newly durable changes to the checkers as applied, and acknowledges
    /// them to the primary.
    pub(super) fn acknowledge_durable(&mut self, last_lsn: Lsn, ctx: &mut Ctx<'_>) {
        for lsn in self.standby_lsn.0 + 1..=last_lsn.0 {
            ctx.emit(Fact::Applied(u64::from(lsn)));
        }
        self.standby_lsn = self.standby_lsn.max(last_lsn);
        ctx.send(PRIMARY, Message::Shipped(last_lsn, Time::ZERO));
        if self.journal.last() > last_lsn {
            self.force_again(ctx);
        }
    }

    pub(super) fn on_shipped(&mut self, last_lsn: Lsn, sent_at: Time, ctx: &mut Ctx<'_>) {
        ctx.overtake(); // The responses expose only durable changes.
        self.standby_lsn = self.standby_lsn.max(last_lsn);
        self.unacked_changes.retain(|lsn, _| *lsn > last_lsn);
        if let FailoverMode::After { lease, .. } = ctx.config().takeover
            && sent_at > Time::ZERO
        {
            self.lease_expiry = self.lease_expiry.max(sent_at + lease);
            // A delayed acknowledgement may carry an expired lease.
            if self.role == Role::AwaitingLease && ctx.now() < self.lease_expiry {
                ctx.note(|| {
                    Work::remark(
                        "became the primary, under a lease that was valid by its own clock",
                    )
                });
                self.role = Role::Primary;
                self.emit_recovered(ctx);
            }
        }
        self.send_committed_responses(ctx);
    }
}

/// Standby reads with session consistency.
impl Wal {
    pub(super) fn serves_standby_reads(&self, ctx: &Ctx<'_>) -> bool {
        self.role == Role::Standby && ctx.config().standby_reads == StandbyReads::Served
    }

    /// Serves a value if it is durable and the client has seen no later LSN. Otherwise redirects.
    pub(super) fn read_on_standby(&self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let (lsn, value) = self.lookup(key, ctx);
        let exposed_lsn = self.exposed_lsn(self.journal.synced(), ctx);
        if lsn > exposed_lsn
            || (ctx.session_token(op) > u64::from(exposed_lsn.0) && ctx.step(Step::CheckSession))
        {
            return self.redirect(op, ctx);
        }
        ctx.overtake();
        send_response(lsn, op, Answer::Value(value), ctx);
    }
}

/// Failover. At most one node serves at a time.
impl Wal {
    pub(super) fn may_serve(&self, ctx: &mut Ctx<'_>) -> bool {
        match (&self.role, ctx.config().takeover) {
            (Role::Primary, FailoverMode::Never) | (Role::Promoted, _) => true,
            (Role::Primary, FailoverMode::After { .. }) => {
                ctx.now() < self.lease_expiry || !ctx.step(Step::HoldLease)
            }
            (
                Role::AwaitingLease
                | Role::Standby
                | Role::Deposed
                | Role::RecoveryFailed(_)
                | Role::Undoing,
                _,
            ) => false,
        }
    }

    pub(super) fn step_down(&mut self) {
        self.role = Role::Deposed;
        self.pending_responses.clear();
    }

    /// Promotes the standby after the primary's lease must have expired.
    pub(super) fn take_over(&mut self, ctx: &mut Ctx<'_>) {
        if self.role != Role::Standby {
            return;
        }
        ctx.note(|| Work::remark("took over, because the primary had been silent for too long"));
        self.role = Role::Promoted;
        let last_lsn = self.journal.last();
        ctx.sync_file(Step::ForceBeforeAcknowledge, self.journal.file());
        ctx.emit(Fact::Synced(u64::from(last_lsn.0)));
        self.journal.note_synced(last_lsn);
        if requires_seal(ctx) && self.sealed_lsn < last_lsn {
            self.seal_before_serving(ctx);
        }
        ctx.create_file(PROMOTION_MARKER);
        ctx.sync_directory(Step::SyncSuccession);
        self.emit_recovered(ctx);
    }
}
