//! The services of an orchestrated saga. Each step or compensation is one local transaction.
//!
//! ```text
//!   Do ──▶ duplicate? ──yes──▶ reply from the stored outcome
//!            └──no──▶ refuse │ ● force { effect, balances } ──▶ Did
//!   Undo ─▶ effect done? ──yes──▶ ● force { effect undone, balances back } ──▶ Undid
//!            └──no──▶ ● force tombstone ──▶ Undid          a Do that comes now is refused
//! ```
//!
//! A step is identified by its saga and number. Its outcome and its balance changes are logged in
//! one record, which makes them atomic.
//!
//! Balances are double-entry: each transfer is between two accounts of one service. Limits: step
//! outcomes are never deleted; a compensation may overdraw an account, but a step may not.

use super::{
    Ctx, Message, Order, RejectionKind, Step, StepId, StepRequest,
    formatting::FormatCompact,
    plan::Plan,
    settings::{Action, Config, Update},
};
use crate::{
    engine::events::facts::StepKind,
    protocols::{
        blocks::database::{self, Database, Retention, Transaction},
        prelude::*,
    },
    vocabulary::{patterns::UndoRefused, sentences::shop_balance},
};
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

crate::tables! {
    /// The tables of a service.
    pub enum Row by Table {
        /// Step outcomes, keyed by saga and step number.
        Effects(StepEffect),
        /// Account balances.
        Ledger(LedgerEntry),
    }
}

/// The stored outcome of a step, and the transfer that it made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Effect")]
pub struct StepEffect {
    at: StepId,
    fate: StepOutcome,
    /// The latest transfer, which is reversed if the step was compensated.
    moved: Option<Transfer>,
}

/// The outcome of a step at its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Fate")]
pub(super) enum StepOutcome {
    Done,
    /// Permanently rejected.
    Refused,
    Undone,
    /// The compensation arrived before the step.
    Tombstone,
}

/// A transfer between two accounts, with their previous balances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Move")]
struct Transfer {
    from: u32,
    to: u32,
    amount: i64,
    before: (i64, i64),
}

/// An account's balance, with the saga and amount of its latest change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Line")]
pub struct LedgerEntry {
    account: u32,
    balance: i64,
    saga: u64,
    by: i64,
    /// The saga that holds the account's semantic lock.
    holder: Option<u64>,
}

/// The state of a service.
#[derive(Clone, Debug, Serialize)]
pub struct ServiceState {
    // Replayed from the log.
    database: Database<Row>,
    // Configuration.
    #[serde(skip_serializing)]
    plan: Arc<Plan>,
}

impl ServiceState {
    pub(super) fn new(plan: Arc<Plan>) -> Self {
        Self { database: Database::new(Retention::Nothing), plan }
    }

    /// Returns the saga, name and outcome of each step that reached this service.
    pub(super) fn step_outcomes(&self) -> impl Iterator<Item = (u64, &str, StepOutcome)> {
        self.database.scan(Effects).map(|(_, effect)| {
            (effect.at.saga, self.plan.step(effect.at.step).name.as_str(), effect.fate)
        })
    }

    /// Returns each item whose free stock this service has changed, and that stock.
    pub(super) fn free_stock(&self) -> impl Iterator<Item = (u32, i64)> {
        let entries = self.database.scan(Ledger).map(|(_, entry)| entry);
        let free =
            entries.filter(|entry| entry.account % ACCOUNT_KINDS == AccountKind::Free as u32);
        free.map(|entry| (entry.account / ACCOUNT_KINDS, entry.balance))
    }
}

/// A service's handlers for executing saga steps.
impl ServiceState {
    pub(super) fn on_do(&mut self, from: NodeId, request: StepRequest, ctx: &mut Ctx<'_>) {
        let step_id = request.at;
        match self.step_outcome(step_id) {
            Some(StepOutcome::Refused | StepOutcome::Undone | StepOutcome::Tombstone) => {
                return ctx.send(from, Message::Refused(step_id));
            }
            Some(StepOutcome::Done) if ctx.step(Step::IdempotentStep) => {
                return ctx.send(from, Message::Did(step_id));
            }
            Some(StepOutcome::Done) | None => {}
        }
        let plan = self.plan.clone();
        let planned = plan.step(step_id.step);
        let transfer = self.transfer_for(planned.action, request.order, ctx.config());
        let may_reject = planned.kind != StepKind::Retriable;
        if may_reject && self.should_reject(step_id, transfer, &planned.name, ctx) {
            return self.reject(from, request, ctx);
        }
        self.commit_effect(
            StepEffect { at: step_id, fate: StepOutcome::Done, moved: transfer },
            semantic_lock_owner(request, planned.kind, ctx),
            ctx,
        );
        ctx.send(from, Message::Did(step_id));
    }

    /// Rejects a step. A final rejection is persisted, or a duplicate could succeed after the saga
    /// has aborted.
    fn reject(&mut self, from: NodeId, request: StepRequest, ctx: &mut Ctx<'_>) {
        if request.refusal == RejectionKind::Final && ctx.step(Step::RememberRefusal) {
            self.commit_effect(
                StepEffect { at: request.at, fate: StepOutcome::Refused, moved: None },
                None,
                ctx,
            );
        }
        ctx.send(from, Message::Refused(request.at));
    }

    fn should_reject(
        &self,
        step_id: StepId,
        transfer: Option<Transfer>,
        name: &str,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let is_overdraft = transfer.is_some_and(|transfer| transfer.before.0 < transfer.amount);
        let is_locked =
            |account| self.lock_holder(account).is_some_and(|holder| holder != step_id.saga);
        is_overdraft
            || transfer.is_some_and(|transfer| is_locked(transfer.from) || is_locked(transfer.to))
            || ctx.config().refuse.refuses(name, ("refuse", topic(step_id)), ctx)
    }
}

/// A service's handlers for compensating saga steps.
impl ServiceState {
    pub(super) fn on_undo(&mut self, from: NodeId, request: StepRequest, ctx: &mut Ctx<'_>) {
        let step_id = request.at;
        match self.step_outcome(step_id) {
            Some(StepOutcome::Refused | StepOutcome::Tombstone) => {}
            Some(StepOutcome::Undone) if ctx.step(Step::IdempotentCompensation) => {}
            // Needs an operator.
            Some(StepOutcome::Done) if self.is_changed_since(step_id, ctx.config()) => return,
            Some(StepOutcome::Done) if self.refuses_undo(step_id, ctx) => {
                let StepId { saga, step } = step_id;
                ctx.emit_facts(None, |facts| facts.emit_custom(&UndoRefused { saga, step }));
                return ctx.send(from, Message::UndoRefused(step_id));
            }
            Some(StepOutcome::Done | StepOutcome::Undone) => self.compensate(step_id, ctx),
            None if ctx.step(Step::UndoOnlyWhatIsDone) => self.write_tombstone(step_id, ctx),
            None => {
                let transfer = self.transfer_for(
                    self.plan.step(step_id.step).action,
                    request.order,
                    ctx.config(),
                );
                let effect = StepEffect {
                    at: step_id,
                    fate: StepOutcome::Undone,
                    moved: transfer.map(Transfer::reversed),
                };
                self.commit_effect(effect, None, ctx);
            }
        }
        ctx.send(from, Message::Undid(step_id));
    }

    fn refuses_undo(&self, step_id: StepId, ctx: &mut Ctx<'_>) -> bool {
        let name = &self.plan.step(step_id.step).name;
        ctx.config().refuse_undo.refuses(name, ("refuse_undo", topic(step_id)), ctx)
    }

    /// Handles a compensation that arrived before its step, so that the step is rejected later.
    fn write_tombstone(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::LeaveTombstone) {
            self.commit_effect(
                StepEffect { at: step_id, fate: StepOutcome::Tombstone, moved: None },
                None,
                ctx,
            );
        }
    }

    fn compensate(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        let effect = self.database.get(Effects, step_id).copied();
        let effect = effect.expect("the step has a stored effect");
        let reversed = effect.moved.map(|transfer| match effect.fate {
            StepOutcome::Done => transfer.reversed(),
            _ => transfer, // Already reversed by the first compensation.
        });
        self.commit_effect(
            StepEffect { at: step_id, fate: StepOutcome::Undone, moved: reversed },
            None,
            ctx,
        );
    }

    /// With `Reread`, returns whether the balances have changed since the step ran.
    fn is_changed_since(&self, step_id: StepId, config: &Config) -> bool {
        let transfer = self.database.get(Effects, step_id).and_then(|effect| effect.moved);
        let is_changed = |transfer: Transfer| {
            transfer.balance_changes().iter().any(|&(account, delta, before)| {
                self.database.get(Ledger, account).map(|entry| entry.balance)
                    != Some(before + delta)
            })
        };
        config.update == Update::Reread && transfer.is_some_and(is_changed)
    }

    /// Releases the semantic locks of a finished saga.
    pub(super) fn on_release(
        &mut self,
        from: NodeId,
        StepRequest { at: step_id, .. }: StepRequest,
        ctx: &mut Ctx<'_>,
    ) {
        let entries: Vec<LedgerEntry> =
            self.database.scan(Ledger).map(|(_, entry)| *entry).collect();
        let mut txn = self.database.begin();
        for entry in entries.into_iter().filter(|entry| entry.holder == Some(step_id.saga)) {
            txn.put(Ledger, entry.account, LedgerEntry { by: 0, holder: None, ..entry });
        }
        if !txn.is_read_only() {
            let record = txn.commit();
            self.commit(record, ctx);
        }
        ctx.send(from, Message::Released(step_id));
    }
}

fn overwrite_remark(account: u32, saved: i64, current: i64) -> Work {
    let name = shop_balance(account);
    Work::remark_on(
        account,
        format!("overwrote {name}, now {current}, with the {saved} that the step had saved"),
    )
}

/// A service's access to its database.
impl ServiceState {
    /// Applies a logged local transaction.
    pub(super) fn apply(&mut self, record: Logged<database::Record<Row>>) {
        self.database.apply(record);
    }

    fn commit(&mut self, record: database::Record<Row>, ctx: &mut Ctx<'_>) {
        self.apply(ctx.force(Step::ForceEffect, record));
    }

    fn commit_effect(&mut self, effect: StepEffect, holder: Option<u64>, ctx: &mut Ctx<'_>) {
        let Config { stock, credit, update, .. } = *ctx.config();
        let saga = effect.at.saga;
        let is_compensation = effect.fate == StepOutcome::Undone;
        let mut txn = self.database.begin();
        txn.put(Effects, effect.at, effect);
        if let Some(transfer) = effect.moved {
            for (account, delta, before) in transfer.balance_changes() {
                let balance = balance(&mut txn, account, (stock, credit));
                let delta = match update {
                    Update::BeforeImage | Update::Reread if is_compensation => {
                        if before != balance + delta {
                            ctx.note(|| overwrite_remark(account, before, balance));
                        }
                        before - balance
                    }
                    Update::BeforeImage | Update::Reread | Update::Commutative => delta,
                };
                let entry =
                    LedgerEntry { account, balance: balance + delta, saga, by: delta, holder };
                txn.put(Ledger, account, entry);
            }
        }
        let record = txn.commit();
        self.commit(record, ctx);
    }

    fn step_outcome(&self, step_id: StepId) -> Option<StepOutcome> {
        self.database.get(Effects, step_id).map(|effect| effect.fate)
    }

    fn lock_holder(&self, account: u32) -> Option<u64> {
        self.database.get(Ledger, account)?.holder
    }

    /// Returns the transfer that an action would make, with the current balances.
    fn transfer_for(&self, action: Action, order: Order, config: &Config) -> Option<Transfer> {
        let (from, to, amount) = match action {
            Action::Note => return None,
            Action::Reserve => (
                account_id(AccountKind::Free, order.item),
                account_id(AccountKind::Reserved, order.item),
                order.quantity,
            ),
            Action::Charge => {
                let price = order.quantity * config.price;
                (
                    account_id(AccountKind::Credit, order.customer),
                    account_id(AccountKind::Earned, order.customer),
                    price,
                )
            }
        };
        let balance_of = |account| {
            let entry = self.database.get(Ledger, account);
            entry.map_or(opening_balance(account, (config.stock, config.credit)), |entry| {
                entry.balance
            })
        };
        Some(Transfer { from, to, amount, before: (balance_of(from), balance_of(to)) })
    }
}

/// Reports a service's log record to the checkers.
pub(super) fn facts(record: &database::Record<Row>, facts: &mut Facts) {
    let database::Record::Committed(commit) = record else { return };
    for change in commit.changes.iter() {
        match &change.row {
            Some(Row::Effects(effect)) => effect.emit_facts(facts),
            Some(Row::Ledger(entry)) if entry.by != 0 => {
                let LedgerEntry { saga, account, by: delta, .. } = *entry;
                facts.emit(Fact::Moves { saga, account, by: delta });
            }
            Some(Row::Ledger(_)) | None => {}
        }
    }
}

impl StepEffect {
    fn emit_facts(&self, facts: &mut Facts) {
        let StepId { saga, step } = self.at;
        match self.fate {
            StepOutcome::Done => facts.emit(Fact::DidStep(saga, step)),
            StepOutcome::Undone => facts.emit(Fact::UndidStep(saga, step)),
            StepOutcome::Tombstone => facts.emit(Fact::Tombstoned(saga, step)),
            StepOutcome::Refused => {}
        }
    }
}

impl StepOutcome {
    const fn verb(self) -> &'static str {
        match self {
            Self::Done => "did",
            Self::Refused => "refused",
            Self::Undone => "undid",
            Self::Tombstone => "barred",
        }
    }
}

impl Row {
    /// Returns what the service has done with a step, as a verb, if the row records that.
    pub(super) const fn outcome(&self) -> Option<(&'static str, StepId)> {
        match self {
            Self::Effects(StepEffect { at, fate, .. }) => Some((fate.verb(), *at)),
            Self::Ledger(_) => None,
        }
    }
}

impl FormatCompact for &Row {
    fn fmt_compact(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Row::Effects(StepEffect { at, fate, .. }) => write!(f, "{} {at:?}", fate.verb()),
            Row::Ledger(LedgerEntry { account, by: 0, .. }) => {
                write!(f, "{} is unlocked", shop_balance(*account))
            }
            Row::Ledger(LedgerEntry { account, by: delta, .. }) => {
                write!(f, "{} by {delta:+}", shop_balance(*account))
            }
        }
    }
}

impl Transfer {
    fn reversed(self) -> Self {
        let Self { from, to, amount, before } = self;
        Self { from: to, to: from, amount, before: (before.1, before.0) }
    }

    /// Returns each account with its change and its balance before the step.
    fn balance_changes(self) -> [(u32, i64, i64); 2] {
        [(self.from, -self.amount, self.before.0), (self.to, self.amount, self.before.1)]
    }
}

/// The kind of an account. Together with an item or customer number, it identifies the account.
#[derive(Clone, Copy)]
enum AccountKind {
    Free,
    Reserved,
    Credit,
    Earned,
}

const ACCOUNT_KINDS: u32 = 4;

fn account_id(kind: AccountKind, number: u32) -> u32 {
    number.wrapping_mul(ACCOUNT_KINDS) + kind as u32
}

fn opening_balance(account: u32, (stock, credit): (i64, i64)) -> i64 {
    match account % ACCOUNT_KINDS {
        kind if kind == AccountKind::Free as u32 => stock,
        kind if kind == AccountKind::Credit as u32 => credit,
        _ => 0,
    }
}

fn balance(txn: &mut Transaction<'_, Row>, account: u32, opening_balances: (i64, i64)) -> i64 {
    txn.get(Ledger, account)
        .map_or(opening_balance(account, opening_balances), |entry| entry.balance)
}

/// Returns the saga that must lock this step's changes, if any.
fn semantic_lock_owner(request: StepRequest, kind: StepKind, ctx: &mut Ctx<'_>) -> Option<u64> {
    let is_compensable = matches!(kind, StepKind::Compensable | StepKind::Kept);
    let locks = is_compensable && ctx.config().takes_locks(request.order.quantity);
    (locks && ctx.step(Step::HoldSemanticLock)).then_some(request.at.saga)
}

fn topic(step_id: StepId) -> Topic {
    Topic(step_id.saga * 64 + u64::from(step_id.step))
}
