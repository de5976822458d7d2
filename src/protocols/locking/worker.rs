//! The worker: runs each transaction and retries it after conflicts.
//!
//! ```text
//!   Beginning ──▶ Reading ──▶ Computing ──▶ Committing ──▶ reply      Optimistic starts at Reading
//!     ▲              └─────── Refused ──────────┴──▶ BackingOff ─┐
//!     └──────────────────────────────────────────────────────────┘
//! ```
//!
//! A worker resends unanswered requests with the same attempt id, so the store must tolerate
//! duplicates. Its state is volatile: after a crash its clients get no response.

use super::{
    BalanceChange, Config, Ctx, Locking, Message, Row, STORE, Step, Timer, Transaction,
    settings::{Backoff, Deadlocks, Scheme},
};
use crate::{
    base::{debug_text::debug_state, model_version::Correction},
    engine::api::context::Delay,
    protocols::{
        blocks::{
            database::Mode,
            rpc::{self, Retry},
        },
        prelude::*,
    },
};
use serde::Serialize;

/// The pause before an immediate retry asks for a session or lease again. A refusal does not name its
/// request, so without a pause every duplicate would start another endless chain of requests.
const BEGIN_PAUSE: Duration = Duration::from_millis(1);

/// A transfer in progress at a worker.
#[derive(Clone, Serialize)]
pub(super) struct PendingTransfer {
    from: u32,
    to: u32,
    amount: i64,
    phase: TransferPhase,
    /// The number of failed attempts.
    failures: u16,
    /// The current attempt's session id, fencing token or counter.
    attempt_id: u64,
    rows: Table<u32, Row>,
    /// The time of the lease request or of the start of the backoff.
    since: Time,
    /// The duration of the last backoff.
    last_backoff: Duration,
}

debug_state!(PendingTransfer {
    from, to, amount, phase, failures,
    attempt_id => unpacked(*attempt_id, 32),
    rows, since, last_backoff,
});

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum TransferPhase {
    Beginning,
    Reading,
    Computing,
    Committing,
    BackingOff,
}

impl PendingTransfer {
    pub(super) fn new(from: u32, to: u32, amount: i64) -> Self {
        Self {
            from,
            to,
            amount,
            phase: TransferPhase::Beginning,
            failures: 0,
            attempt_id: 0,
            rows: Table::from_pool(),
            since: Time::ZERO,
            last_backoff: Duration::ZERO,
        }
    }

    /// Returns the other account with the same owner as the paying account.
    fn sibling_account(&self) -> u32 {
        self.from ^ 1
    }

    /// Returns the keys still to be read, in program order rather than key order.
    fn unread_keys(&self) -> List<u32> {
        let mut keys = List::from([self.from, self.to]);
        if self.sibling_account() != self.to {
            keys.insert(1, self.sibling_account());
        }
        keys.retain(|key| !self.rows.contains_key(key));
        keys
    }

    fn transaction(&self, op: OpId) -> Transaction {
        let change = |key: u32, delta: i64| {
            let before = self.rows.get(&key).map_or(0, |row| row.balance);
            BalanceChange { key, before, after: before + delta }
        };
        Transaction {
            op,
            number: self.attempt_id,
            saw: self.rows.iter().map(|(key, row)| (*key, row.by)).collect(),
            changes: [change(self.from, -self.amount), change(self.to, self.amount)],
        }
    }
}

impl Locking {
    pub(super) fn start_attempt(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.get_mut(&op) else { return };
        transfer.rows.clear();
        (transfer.phase, transfer.attempt_id) = match ctx.config().scheme {
            Scheme::Optimistic => (TransferPhase::Reading, 1 + u64::from(transfer.failures)),
            Scheme::Pessimistic | Scheme::Leases => (TransferPhase::Beginning, 0),
        };
        if ctx.config().scheme == Scheme::Leases {
            transfer.since = ctx.now();
        }
        self.send_request(op, ctx);
    }

    /// Sends the current phase's request and sets its retry timer.
    fn send_request(&self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.get(&op) else { return };
        match transfer.phase {
            TransferPhase::Beginning => {
                let grantor = ctx.config().grantor();
                ctx.send(grantor, Message::Begin(op));
            }
            TransferPhase::Reading => {
                let (keys, lock) = next_read(transfer, ctx);
                ctx.send(STORE, Message::Read(op, transfer.attempt_id, keys, lock));
            }
            TransferPhase::Committing => ctx.send(STORE, Message::Commit(transfer.transaction(op))),
            TransferPhase::Computing | TransferPhase::BackingOff => {}
        }
        ctx.set_timer(ctx.config().timeout, Timer::Next(op));
    }

    pub(super) fn advance_transfer(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.get_mut(&op) else { return };
        match transfer.phase {
            TransferPhase::BackingOff => {
                if matches!(ctx.config().backoff, Backoff::Decorrelated { .. }) {
                    transfer.last_backoff = ctx.now().saturating_since(transfer.since);
                }
                return self.start_attempt(op, ctx);
            }
            TransferPhase::Computing => transfer.phase = TransferPhase::Committing,
            TransferPhase::Beginning | TransferPhase::Reading | TransferPhase::Committing => {}
        }
        self.send_request(op, ctx);
    }

    /// Handles a grant or a liveness probe. Releases a session or lease that no transfer is using.
    pub(super) fn on_begun(&mut self, from: NodeId, op: OpId, attempt_id: u64, ctx: &mut Ctx<'_>) {
        match self.transfers.get_mut(&op) {
            Some(transfer) if transfer.phase == TransferPhase::Beginning => {
                (transfer.phase, transfer.attempt_id) = (TransferPhase::Reading, attempt_id);
                self.send_request(op, ctx);
            }
            Some(transfer) if transfer.attempt_id == attempt_id => {}
            _ => ctx.send(from, Message::End(op, attempt_id)),
        }
    }

    pub(super) fn on_rows(
        &mut self,
        op: OpId,
        attempt_id: u64,
        rows: List<(u32, Row)>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(transfer) = self.transfers.get_mut(&op) else { return };
        if (transfer.phase, transfer.attempt_id) != (TransferPhase::Reading, attempt_id) {
            return;
        }
        transfer.rows.extend(rows);
        if !transfer.unread_keys().is_empty() {
            return self.send_request(op, ctx);
        }
        let owner_balances =
            [transfer.from, transfer.sibling_account()].map(|key| transfer.rows[&key].balance);
        if owner_balances.iter().sum::<i64>() < transfer.amount {
            return self.finish(op, Answer::NotDone, ctx);
        }
        let Config { scheme, lease, think, .. } = *ctx.config();
        if scheme == Scheme::Leases && ctx.now().saturating_since(transfer.since) >= lease {
            return self.back_off(op, ctx); // The lease may have expired.
        }
        transfer.phase = TransferPhase::Computing;
        if think == Duration::ZERO {
            return self.advance_transfer(op, ctx);
        }
        ctx.set_timer(Delay::Between(think / 2, think), Timer::Next(op));
    }

    pub(super) fn on_refused(&mut self, op: OpId, attempt_id: u64, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.get(&op) else { return };
        let awaits_response = matches!(
            transfer.phase,
            TransferPhase::Beginning | TransferPhase::Reading | TransferPhase::Committing
        );
        if awaits_response && transfer.attempt_id == attempt_id {
            self.back_off(op, ctx);
        }
    }

    /// Restarts a failed attempt after the configured backoff.
    fn back_off(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.get_mut(&op) else { return };
        transfer.failures = transfer.failures.saturating_add(1);
        transfer.phase = TransferPhase::BackingOff;
        let delay = match ctx.config().backoff {
            Backoff::Immediate if needs_pause(transfer, ctx) => BEGIN_PAUSE.into(),
            Backoff::Immediate => return self.start_attempt(op, ctx),
            Backoff::Exponential { base, cap, jitter } => {
                match (Retry::Exponential { base, cap, jitter }).after(transfer.failures) {
                    rpc::Backoff::Later(delay) => delay,
                    rpc::Backoff::Now | rpc::Backoff::GiveUp => Duration::ZERO.into(),
                }
            }
            Backoff::Decorrelated { base, cap } => {
                transfer.since = ctx.now();
                Delay::Between(base, (transfer.last_backoff.max(base) * 3).min(cap))
            }
        };
        ctx.set_timer(delay, Timer::Next(op));
    }

    pub(super) fn finish(&mut self, op: OpId, answer: Answer, ctx: &mut Ctx<'_>) {
        let Some(transfer) = self.transfers.remove(&op) else { return };
        transfer.rows.return_to_pool();
        ctx.cancel_timer(Timer::Next(op));
        ctx.reply(op, answer);
        let released_by_commit =
            ctx.config().scheme == Scheme::Pessimistic && answer == Answer::Done;
        if ctx.config().scheme != Scheme::Optimistic && !released_by_commit {
            let grantor = ctx.config().grantor();
            ctx.send(grantor, Message::End(op, transfer.attempt_id));
        }
    }
}

/// Returns whether the failed attempt was refused its session or lease. The model checker needs no
/// pause, because it merges equal states, and a timer would use up its budget.
fn needs_pause(transfer: &PendingTransfer, ctx: &mut Ctx<'_>) -> bool {
    transfer.attempt_id == 0 && ctx.has(Correction::BeginRequestsPaced) && !ctx.is_model_checked()
}

/// Returns the next keys to read and their lock mode: all keys at once, or one at a time when
/// locking.
fn next_read(transfer: &PendingTransfer, ctx: &mut Ctx<'_>) -> (List<u32>, Option<Mode>) {
    let mut keys = transfer.unread_keys();
    if ctx.config().scheme != Scheme::Pessimistic {
        return (keys, None);
    }
    if ctx.config().deadlocks == Deadlocks::Avoided && ctx.step(Step::LockInOrder) {
        keys.sort_unstable();
    }
    keys.truncate(1);
    let is_written = keys == [transfer.from] || keys == [transfer.to];
    let lock = if is_written {
        Some(Mode::Exclusive)
    } else {
        ctx.step(Step::LockReads).then_some(Mode::Shared)
    };
    (keys, lock)
}
