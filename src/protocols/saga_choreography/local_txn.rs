//! The local transactions and per-saga state of a choreographed service.
//!
//! ```text
//!   event ──▶ LocalTxn { position, received event, effect, outgoing event } ──▶ disk
//!               └──redo──▶ Saga { received events, effect, outcome }, balances
//!               └──emit──▶ facts: planned, did, undid, tombstoned, moved, ended
//! ```
//!
//! Received events are stored as sets, so reordering and duplication do not matter. An explicit
//! state machine would need a transition for every arrival order. Balances are double-entry: each
//! transfer is between two accounts of one service.
//!
//! Limits: saga state is never deleted.

use super::{
    Order, StepEvent,
    settings::{Config, bit},
};
use crate::{
    base::debug_text::debug_text,
    engine::events::facts::{SagaOutcome, StepKind},
    protocols::{blocks::broker::Position, prelude::*},
};
use serde::{Deserialize, Serialize};

/// The log record of a service's local transaction for one event.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Turn")]
pub struct LocalTxn {
    /// The saga step that this service executes.
    pub(super) step: u16,
    pub(super) saga: u64,
    pub(super) order: Order,
    /// Each step's predecessors and kind. Set only in a saga's first transaction.
    pub(super) plan: List<(u32, StepKind)>,
    /// The position of the consumed event in the broker's log.
    pub(super) at: Option<Position>,
    /// The event to add to the saga's set of received events.
    pub(super) heard: Option<StepEvent>,
    /// The step's effect, if it was executed, rejected, compensated or tombstoned.
    pub(super) deed: Option<StepEffect>,
    /// The outgoing event, which makes this record a transactional outbox entry.
    pub(super) publishes: Option<StepEvent>,
    /// The saga's outcome, if this transaction ends it or suspends it for an operator.
    pub(super) end: Option<SagaOutcome>,
}

debug_text!(LocalTxn {
    Self { step, saga, order, plan, at, heard, deed, publishes, end } =>
        "(saga {saga:?}, step {step:?}, received {heard:?}, effect {deed:?}, publishes \
         {publishes:?}, outcome {end:?}, {order:?}, at {at:?}, plan {})",
        listed(plan, |step| planned_step_text(*step));
});

fn planned_step_text((predecessors, kind): (u32, StepKind)) -> String {
    let steps: Vec<u32> = (0..u32::BITS).filter(|step| predecessors >> step & 1 == 1).collect();
    if steps.is_empty() { format!("{kind:?}") } else { format!("{kind:?} after steps {steps:?}") }
}

/// The outcome of a step, and the transfer that it made.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Deed")]
pub(super) struct StepEffect {
    pub(super) fate: StepOutcome,
    pub(super) moved: Option<Transfer>,
}

debug_text!(StepEffect {
    Self { fate, moved } => "({fate:?}, transfer {moved:?})";
});

/// The outcome of a step at its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Fate")]
pub(super) enum StepOutcome {
    Done,
    Refused,
    Undone,
    /// The step was aborted before it ran.
    Tombstone,
    /// Done, and left to an operator because a compensation has failed.
    LeftInEffect,
}

/// A transfer between two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Move")]
pub(super) struct Transfer {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) amount: i64,
}

/// A service's view of a saga.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Saga {
    pub(super) order: Order,
    pub(super) received: ReceivedEvents,
    pub(super) effect: Option<StepEffect>,
    pub(super) end: Option<SagaOutcome>,
}

/// The events received for a saga, as bitsets of steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct ReceivedEvents {
    pub(super) completed: u32,
    pub(super) aborted: u32,
    pub(super) cancel_requested: u32,
    /// The aborted steps that have reported a failed compensation.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) escalated: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(bits: &u32) -> bool {
    *bits == 0
}

impl LocalTxn {
    pub(super) fn emit_facts(&self, facts: &mut Facts) {
        let saga = self.saga;
        for (step, &(after, kind)) in (0..).zip(&self.plan) {
            facts.emit(Fact::Planned { saga, step, after, kind });
        }
        if let Some(effect) = self.deed {
            match effect.fate {
                StepOutcome::Done => facts.emit(Fact::DidStep(saga, self.step)),
                StepOutcome::Undone => facts.emit(Fact::UndidStep(saga, self.step)),
                StepOutcome::Tombstone => facts.emit(Fact::Tombstoned(saga, self.step)),
                StepOutcome::Refused | StepOutcome::LeftInEffect => {}
            }
            for (account, delta) in effect.balance_changes().filter(|(_, delta)| *delta != 0) {
                facts.emit(Fact::Moves { saga, account, by: delta });
            }
        }
        if let Some(end) = self.end {
            facts.emit(Fact::SagaEnded(saga, end));
        }
    }
}

impl Saga {
    pub(super) fn new(order: Order) -> Self {
        Self { order, received: ReceivedEvents::default(), effect: None, end: None }
    }
}

impl ReceivedEvents {
    pub(super) fn with(mut self, step_event: StepEvent) -> Self {
        match step_event {
            StepEvent::Did(step) => self.completed |= bit(step),
            StepEvent::Failed(step) | StepEvent::Undid(step) => self.aborted |= bit(step),
            StepEvent::UndoFailed(step) => {
                self.aborted |= bit(step);
                self.escalated |= bit(step);
            }
            StepEvent::Cancel(step) => self.cancel_requested |= bit(step),
        }
        self
    }

    pub(super) fn contains(self, step_event: StepEvent) -> bool {
        self.with(step_event) == self
    }
}

impl StepEffect {
    /// Returns each affected account and its balance change.
    pub(super) fn balance_changes(self) -> impl Iterator<Item = (u32, i64)> {
        let balance_changes = |Transfer { from, to, amount }| [(from, -amount), (to, amount)];
        self.moved.into_iter().flat_map(balance_changes)
    }
}

impl Transfer {
    pub(super) fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

/// The kind of an account. Together with an item or customer number, it identifies the account.
#[derive(Clone, Copy)]
pub(super) enum AccountKind {
    Free,
    Reserved,
    Credit,
    Earned,
}

const ACCOUNT_KINDS: u32 = 4;

impl AccountKind {
    pub(super) fn account_id(self, owner: u32) -> u32 {
        owner.wrapping_mul(ACCOUNT_KINDS) + self as u32
    }
}

pub(super) fn opening_balance(account: u32, config: &Config) -> i64 {
    match account % ACCOUNT_KINDS {
        kind if kind == AccountKind::Free as u32 => config.stock,
        kind if kind == AccountKind::Credit as u32 => config.credit,
        _ => 0,
    }
}
