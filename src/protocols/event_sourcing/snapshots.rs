//! Full and incremental snapshots of accounts.
//!
//! ```text
//!   snapshots: 10, increments: 2
//!
//!   version   30       40             50            60
//!             full ◀── +7 dollars ◀── −2 dollars    full ◀── …        a load replays one chain
//! ```
//!
//! A handler sends a snapshot once and does not wait, because a snapshot is only a cache. So an
//! increment may arrive without the snapshot that it builds on, and the store drops it.
//! Acknowledging snapshots was rejected: the next load tells the handler which one the store has.
//!
//! Limits: an account is a balance and a status, so an increment is hardly smaller than a full
//! snapshot. The model shows how a chain breaks, not how many bytes it saves.

use super::{Ctx, EventSourcing, Message, Record, Step};
use crate::{
    base::debug_text::debug_text,
    engine::api::protocol::Protocol as _,
    protocols::blocks::bank_account::{State, Status},
};
use serde::{Deserialize, Serialize};

/// The difference between two states of an account, in the units of one schema.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Increment")]
pub struct SnapshotDelta {
    schema: u8,
    /// The version of the snapshot that this delta applies to.
    base: u64,
    version: u64,
    adds: i64,
    /// The new status, if it has changed.
    status: Option<Status>,
}

debug_text!(SnapshotDelta {
    Self { schema, base, version, adds, status } =>
        "(version {base:?} to {version:?}, delta {adds:?}, status {status:?}, schema {schema:?})";
});

impl SnapshotDelta {
    fn between(base: &State, state: &State) -> Self {
        let State { schema, version, status, balance } = *state;
        let status = (status != base.status).then_some(status);
        Self { schema, base: base.version, version, adds: balance - base.balance, status }
    }
}

/// A full snapshot, and the increments after it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SnapshotChain {
    full: State,
    increments: Vec<SnapshotDelta>,
}

impl From<State> for SnapshotChain {
    fn from(full: State) -> Self {
        Self { full, increments: Vec::new() }
    }
}

impl SnapshotChain {
    /// Returns the chain's latest state at or before version `upto`.
    fn state_at(&self, upto: u64) -> State {
        let increments = self.increments.iter().take_while(|it| it.version <= upto);
        increments.fold(self.full.clone(), |state, increment| State {
            version: increment.version,
            status: increment.status.unwrap_or(state.status),
            balance: state.balance + increment.adds,
            ..state
        })
    }
}

/// Snapshot creation at a command handler.
impl EventSourcing {
    /// Sets the base snapshot from which the account's next incremental snapshot is computed.
    pub(super) fn set_snapshot_base(&mut self, account: u32, base: Option<&State>, ctx: &Ctx<'_>) {
        match base.filter(|_| ctx.config().increments.is_some()) {
            Some(base) => self.snapshot_bases.insert(account, base.clone()),
            None => self.snapshot_bases.remove(&account),
        };
    }

    /// Saves a snapshot if one has become due since the version `before`.
    pub(super) fn save_snapshot_if_due(
        &mut self,
        account: u32,
        before: u64,
        state: &State,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(every) = ctx.config().snapshots else { return };
        if before / every == state.version / every {
            return;
        }
        let mut state = state.clone();
        if !ctx.step(Step::SnapshotAtVersion) {
            state.version -= 1;
        }
        let chain_length = ctx.config().increments.map_or(0, u64::from) + 1;
        let chain_id = |state: &State| (state.schema, state.version / every / chain_length);
        let message = match self.snapshot_bases.get(&account) {
            Some(base) if chain_id(base) == chain_id(&state) && base.version < state.version => {
                Message::SaveIncrement(account, SnapshotDelta::between(base, &state))
            }
            _ => Message::Save(account, state.clone()),
        };
        self.set_snapshot_base(account, Some(&state), ctx);
        ctx.send(self.route(account), message);
    }
}

/// Snapshot storage and lookup at the event store.
impl EventSourcing {
    pub(super) fn on_increment(
        &mut self,
        account: u32,
        increment: SnapshotDelta,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(chain) = self.snapshots.get(&account).and_then(|all| all.last()) else { return };
        let last = chain.state_at(u64::MAX);
        let extends_chain = (last.schema, last.version) == (increment.schema, increment.base);
        if extends_chain || !ctx.step(Step::ChainIncrements) {
            self.apply(ctx.write(Record::SavedIncrement(account, increment)));
        }
    }

    /// Applies a `SavedIncrement` record.
    pub(super) fn append_increment(&mut self, account: u32, increment: SnapshotDelta) {
        if let Some(chain) = self.snapshots.get_mut(&account).and_then(|all| all.last_mut()) {
            chain.increments.push(increment);
        }
    }

    /// Returns the latest snapshot at or before version `upto` that is in the current schema.
    pub(super) fn latest_snapshot(
        &self,
        account: u32,
        upto: u64,
        ctx: &mut Ctx<'_>,
    ) -> Option<State> {
        let saved = self.snapshots.get(&account)?.iter().rev();
        let mut saved = saved.filter(|chain| chain.full.version <= upto);
        let mut chain = saved.next()?;
        if chain.full.schema != self.schema && ctx.step(Step::SnapshotOfSchema) {
            chain = saved.find(|chain| chain.full.schema == self.schema)?;
        }
        Some(chain.state_at(upto))
    }
}
