//! An event-sourced bank account: commands, events in three schema versions, and business rules.
//!
//! ```text
//!   state ──decide(command)──▶ event, or refused        state ──apply(event)──▶ state
//!
//!   schema 1   amount in dollars
//!   schema 2   amount, fee                     upcaster: a missing fee defaults to zero
//!   schema 3   amount, fee, both in cents      upcaster: multiply by 100
//! ```
//!
//! Writers and subscribers share these definitions.
//!
//! The state uses the units of one schema version, as a program written for that version would.
//! Commands and externally visible amounts are in cents. Normalizing all balances to one unit would
//! hide the schema-evolution bugs that the model is meant to show.

use crate::{
    base::{debug_text::debug_text, ids::OpId},
    engine::events::operations::Operation,
    protocols::blocks::prelude::*,
    vocabulary::patterns::{Close, Correct, Deposit, Open, Withdraw},
};
use serde::{Deserialize, Serialize};

pub(crate) mod specification;

/// The latest schema version.
pub const LATEST_SCHEMA: u8 = 3;
/// The withdrawal fee in cents, from schema 2 on. It is capped at the remaining balance, so that
/// all schema versions accept the same commands.
const FEE: i64 = 100;

fn cents_per_unit(schema: u8) -> i64 {
    if schema < 3 { 100 } else { 1 }
}

/// A command from a client or a transfer. Amounts are in cents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Opens the account.
    Open,
    /// Deposits an amount.
    Deposit(i64),
    /// Withdraws an amount.
    Withdraw(i64),
    /// Adjusts the last deposit by an amount.
    Correct(i64),
    /// Closes the account, which must be empty.
    Close,
    /// Debits an outgoing transfer.
    Send {
        /// The destination account.
        to: u32,
        /// The amount in cents.
        amount: i64,
    },
    /// Credits an incoming transfer.
    Receive(i64),
    /// Refunds a transfer that the destination rejected.
    TakeBack(i64),
}

impl Command {
    /// Decodes a client request into an account and a command, converting dollars to cents.
    pub fn from_request<P: Protocol>(
        op: OpId,
        operation: Operation,
        ctx: &Ctx<'_, P>,
    ) -> Option<(u32, Self)> {
        let cents = |dollars: i64| dollars * 100;
        Some(if let Operation::Transfer { from, to, amount } = operation {
            (from, Self::Send { to, amount: cents(amount) })
        } else if let Some(Deposit { account, amount }) = ctx.custom_request(op) {
            (account, Self::Deposit(cents(amount)))
        } else if let Some(Withdraw { account, amount }) = ctx.custom_request(op) {
            (account, Self::Withdraw(cents(amount)))
        } else if let Some(Correct { account, by: delta }) = ctx.custom_request(op) {
            (account, Self::Correct(cents(delta)))
        } else if let Some(Open { account }) = ctx.custom_request(op) {
            (account, Self::Open)
        } else {
            let Close { account } = ctx.custom_request(op)?;
            (account, Self::Close)
        })
    }
}

/// An account event, with amounts in the units of its schema version.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The schema version that the event was written in.
    pub schema: u8,
    /// The event type.
    pub kind: Kind,
    /// The amount, which may be negative for a correction.
    pub amount: i64,
    /// The fee charged. `None` in schema 1.
    pub fee: Option<i64>,
}

debug_text!(Event {
    Self { schema, kind, amount, fee } =>
        "({kind:?}, amount {amount:?}, fee {fee:?}, schema {schema:?})";
});

/// The type of an account event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The account was opened.
    Opened,
    /// Money was deposited.
    Deposited,
    /// Money was withdrawn.
    Withdrawn,
    /// An earlier event was wrong by this amount.
    Corrected,
    /// The account was closed permanently.
    Closed,
    /// An outgoing transfer was debited.
    Sent {
        /// The destination account.
        to: u32,
    },
    /// An incoming transfer was credited.
    Received,
    /// A rejected transfer was refunded.
    TookBack,
}

impl Event {
    /// Converts the event to a later schema version. `fee` is the default for schema 1 events.
    pub fn upcast(&self, schema: u8, fee: Option<i64>) -> Self {
        let mut event = self.clone();
        while event.schema < schema {
            if event.schema == 1 {
                event.fee = fee;
            } else {
                event.amount *= 100;
                event.fee = event.fee.map(|fee| fee * 100);
            }
            event.schema += 1;
        }
        event
    }

    /// Splits a deposit or withdrawal into `items` line items with the same total. Returns the
    /// first, which carries the remainder and the fee, and the rest. Other events are not split.
    pub fn split(self, items: u16) -> (Self, Vec<Self>) {
        let has_items = matches!(self.kind, Kind::Deposited | Kind::Withdrawn);
        let others = if has_items { items.saturating_sub(1) } else { 0 };
        let amount = self.amount / (i64::from(others) + 1);
        let other = Self { amount, fee: self.fee.map(|_| 0), ..self };
        let first = Self { amount: self.amount - amount * i64::from(others), ..self };
        (first, vec![other; others.into()])
    }

    /// Returns whether the fee is missing although `schema` requires it.
    pub fn lacks_fee(&self, schema: u8) -> bool {
        self.fee.is_none() && schema > 1
    }

    /// Returns the balance change, or `None` for a withdrawal that is missing a required fee.
    fn balance_change(&self) -> Option<i64> {
        let fee = if self.lacks_fee(self.schema) { None } else { Some(self.fee.unwrap_or(0)) };
        Some(match self.kind {
            Kind::Opened | Kind::Closed => 0,
            Kind::Deposited | Kind::Received | Kind::TookBack | Kind::Corrected => self.amount,
            Kind::Sent { .. } => -self.amount,
            Kind::Withdrawn => -self.amount - fee?,
        })
    }

    /// Returns the balance change in cents, interpreted in the event's own schema version.
    pub fn change_in_cents(&self) -> i64 {
        self.upcast(LATEST_SCHEMA, Some(0)).balance_change().unwrap_or(0)
    }
}

/// The state of an account, derived from its events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The schema version, which determines the unit of `balance`.
    pub schema: u8,
    /// The number of events applied.
    pub version: u64,
    /// The lifecycle status.
    pub status: Status,
    /// The balance, in the units of `schema`.
    pub balance: i64,
}

/// The lifecycle status of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// Not opened yet.
    New,
    /// Open for transactions.
    Open,
    /// Closed permanently.
    Closed,
}

impl State {
    /// Creates the state of an account with no events.
    pub fn new(schema: u8) -> Self {
        Self { schema, version: 0, status: Status::New, balance: 0 }
    }

    /// The balance in cents.
    pub fn cents(&self) -> i64 {
        self.balance * cents_per_unit(self.schema)
    }

    /// Validates a command and returns the resulting event, or `None` if it is rejected.
    pub fn decide(&self, command: &Command) -> Option<Event> {
        let (kind, cents) = match *command {
            Command::Open => (Kind::Opened, 0),
            Command::Deposit(amount) => (Kind::Deposited, amount),
            Command::Withdraw(amount) => (Kind::Withdrawn, amount),
            Command::Correct(delta) => (Kind::Corrected, delta),
            Command::Close => (Kind::Closed, 0),
            Command::Send { to, amount } => (Kind::Sent { to }, amount),
            Command::Receive(amount) => (Kind::Received, amount),
            Command::TakeBack(amount) => (Kind::TookBack, amount),
        };
        let unit = cents_per_unit(self.schema);
        let left = (self.balance - cents / unit).max(0);
        let fee = if kind == Kind::Withdrawn { left.min(FEE / unit) } else { 0 };
        let fee = (self.schema > 1).then_some(fee);
        let event = Event { schema: self.schema, kind, amount: cents / unit, fee };
        let is_allowed = match kind {
            Kind::Opened => self.status == Status::New,
            Kind::Closed => self.status == Status::Open && self.balance == 0,
            Kind::Received => self.status != Status::Closed,
            Kind::TookBack => true,
            _ => self.status == Status::Open && 0 <= self.balance + event.balance_change()?,
        };
        is_allowed.then_some(event)
    }

    /// Applies an event. An unreadable event leaves the balance unchanged.
    pub fn apply(&mut self, event: &Event) {
        self.version += 1;
        self.balance += event.balance_change().unwrap_or(0);
        self.status = match event.kind {
            Kind::Opened => Status::Open,
            Kind::Closed => Status::Closed,
            _ => self.status,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the commands. Returns the final state and whether each command was accepted.
    fn run_commands(schema: u8, commands: &[Command]) -> (State, Vec<bool>) {
        let mut state = State::new(schema);
        let allowed = commands.iter().map(|command| {
            let event = state.decide(command);
            event.iter().for_each(|event| state.apply(event));
            event.is_some()
        });
        let allowed = allowed.collect();
        (state, allowed)
    }

    #[test]
    fn an_account_obeys_its_rules_in_every_version() {
        use Command::{Close, Deposit, Open, Receive, TakeBack, Withdraw};
        let commands =
            [Deposit(500), Open, Deposit(500), Withdraw(600), Withdraw(300), Close, Open];
        let allowed = [false, true, true, false, true, false, false];
        for (schema, left) in [(1, 200), (2, 100), (3, 100)] {
            let (state, accepted) = run_commands(schema, &commands);
            assert_eq!((state.cents(), accepted.as_slice()), (left, &allowed[..]), "{schema}");
        }
        let (state, accepted) = run_commands(3, &[Open, Close, Receive(1), TakeBack(1)]);
        assert_eq!((state.balance, accepted), (1, vec![true, true, false, true]));
    }

    #[test]
    fn line_items_sum_to_the_original_event() {
        let original = Event { schema: 2, kind: Kind::Withdrawn, amount: 8, fee: Some(1) };
        let (first, others) = original.clone().split(3);
        let others: Vec<i64> = others.iter().map(Event::change_in_cents).collect();
        assert_eq!((first.change_in_cents(), others), (-500, vec![-200, -200]));
        assert_eq!(original.clone().split(1), (original, Vec::new()));
    }

    #[test]
    fn upcasting_preserves_the_balance_change() {
        let old = Event { schema: 1, kind: Kind::Withdrawn, amount: 3, fee: None };
        assert_eq!(old.change_in_cents(), -300);
        let new = old.upcast(3, Some(0));
        assert_eq!((new.amount, new.fee, new.balance_change()), (300, Some(0), Some(-300)));
        assert_eq!(old.upcast(3, None).balance_change(), None);
    }
}
