//! Recovery as in XA: the coordinator scans for prepared branches, and participants forget.
//!
//! ```text
//!   coordinator                  participant
//!     ├── Recover ──────────────────▶│       termination: Scan
//!     │◀──────────── InDoubt(t1, t4) ┤
//!     ├── Decide(t1) ───────────────▶│
//!     │◀──────────────── Unknown(t1) ┤       outcomes: Forgotten, if it has already finished t1
//! ```
//!
//! `Unknown` is ambiguous. The branch may have committed and its `Ack` was lost, or it may have
//! been rolled back without a report. XA calls the scan `xa_recover`, and the answer `XAER_NOTA`.

use super::{
    settings::{ScanSchedule, UnknownReaction},
    *,
};

impl TwoPhaseCommit {
    /// Asks every participant for its prepared branches, if the coordinator scans.
    pub(super) fn scan(ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let Termination::Scan(schedule) = config.termination else { return };
        ctx.broadcast(config.all_participants(), &Message::Recover);
        if let ScanSchedule::Every(interval) = schedule {
            ctx.set_timer(interval, Timer::Scan);
        }
    }

    pub(super) fn on_recover(&self, ctx: &mut Ctx<'_>) {
        let branches: List<_> = self.in_doubt.values().map(|it| (it.txn, it.presume)).collect();
        if !branches.is_empty() {
            ctx.send(COORDINATOR, Message::InDoubt(branches));
        }
    }

    pub(super) fn on_in_doubt(
        &mut self,
        from: NodeId,
        branches: &[(Xid, Presume)],
        ctx: &mut Ctx<'_>,
    ) {
        for &(txn, presume) in branches {
            ctx.note(|| txn.remark(format!("found {txn} still prepared in a recovery scan")));
            self.on_inquire(from, txn, presume, ctx);
        }
    }

    pub(super) fn answer_unknown(txn: Xid, ctx: &mut Ctx<'_>) {
        ctx.emit_facts(None, |facts| facts.emit_custom(&UnknownBranch { txn: txn.request() }));
        ctx.send(COORDINATOR, Message::Unknown(txn));
    }

    pub(super) fn on_unknown(&mut self, from: NodeId, txn: Xid, ctx: &mut Ctx<'_>) {
        if !self.missing_acks.get(&txn).is_some_and(|missing| missing.contains(from)) {
            return;
        }
        let note =
            |reaction: &str| txn.remark(format!("was told that {txn} is unknown, and {reaction}"));
        match ctx.config().unknown {
            UnknownReaction::Resend => return ctx.note(|| note("kept resending its decision")),
            UnknownReaction::Done => ctx.note(|| note("took that for success")),
            UnknownReaction::Report => self.apply(ctx.write_synced(Record::Hazard(txn, from))),
        }
        self.on_ack(from, txn, ctx);
    }
}
