//! Describes signals, facts and requests in words, with a protocol's names and units.
//!
//! ```text
//!   Fact::DidStep(7, 1)                    ──▶ completed step `payment` of saga 7
//!   Happened { stream: 1, adds: -800, … }  ──▶ appended version 4 to account 1: debited 8.00
//! ```
//!
//! A fact is a predicate of its node, and a request is an imperative. Screens, witnesses and
//! pictures share these texts. They are never parsed, so their wording can change.
//!
//! Limits: a custom type from another crate prints its name and fields.

mod custom;

use super::{orders::format_order, patterns::ORDER_KEY_BASE};
use crate::{
    base::{ids::TxnId, time::Time},
    engine::{
        events::{
            custom::CustomValue,
            facts::{Decision, Fact, SagaOutcome, Vote},
            operations::{OpOutcome, Operation},
            signal::{Signal, SignalKind},
        },
        sim::runner::Catalog,
    },
};
use std::fmt::Display;

pub(crate) use custom::{
    describe_custom, describe_decoded, describe_value, format_cents, service_row, view_row,
    view_value,
};

// The values of `Catalog::terms`. Exported facts store them, so they must not change.
pub(crate) const OUTBOX: &str = "outbox";
pub(crate) const CHANGES: &str = "changes";
pub(crate) const PAYMENTS: &str = "payments";
pub(crate) const BANK: &str = "bank";
pub(crate) const SOFT_DELETES: &str = "soft_deletes";
pub(crate) const ORDERS: &str = "orders";
pub(crate) const SHOP: &str = "shop";
pub(crate) const UNDO_LOG: &str = "undo_log";

/// Describes a signal without naming its node.
pub(crate) fn describe_signal(catalog: &Catalog, signal: &Signal) -> String {
    match signal.what {
        SignalKind::Stated(_, fact) => describe_fact(catalog, fact),
        SignalKind::Replayed(_, fact) => describe_fact(catalog, fact) + REPLAYED,
        SignalKind::Crashed(_) => "crashed".to_owned(),
        SignalKind::Booted(_) if signal.at == Time::ZERO => "started".to_owned(),
        SignalKind::Booted(_) => "restarted".to_owned(),
        SignalKind::Invoked(op, client, operation) => {
            format!("{client} sent {op}: {}", describe_request(catalog, operation))
        }
        SignalKind::Ended(op, outcome) => format!("{op} {}", describe_outcome(outcome)),
        SignalKind::Disturbed => "a fault took effect".to_owned(),
        SignalKind::Healed => "fault injection ended".to_owned(),
    }
}

/// Marks a fact that a node reported again during recovery.
const REPLAYED: &str = " (replayed from its log)";

/// Describes a request. Of a custom one, an `Operation` holds only the first two numbers.
pub(crate) fn describe_request(catalog: &Catalog, operation: Operation) -> String {
    let key = |key| describe_key(catalog, key);
    match operation {
        Operation::Transfer { from, to, amount } => {
            format!("transfer {amount} from account {from} to account {to}")
        }
        Operation::Audit => "audit".to_owned(),
        Operation::Read { key: read } => format!("read {}", key(read)),
        Operation::Write { key: written, value } => format!("write {value} to {}", key(written)),
        Operation::Cas { key: written, expected, value } => {
            format!("compare-and-set {} from {expected} to {value}", key(written))
        }
        Operation::Append { key: stream, value } => format!("append {value} to {}", key(stream)),
        Operation::Delete { key: deleted } => format!("delete {}", key(deleted)),
        Operation::Rename { from, to } => format!("rename {} to {}", key(from), key(to)),
        Operation::Charge { key, amount } => format!("charge {amount} with idempotency key {key}"),
        Operation::Own { .. } => CustomValue::from_operation(operation)
            .and_then(|value| describe_custom(catalog, &value))
            .or_else(|| format_order(catalog.requests, operation))
            .unwrap_or_else(|| operation.to_string()),
    }
}

/// Describes the outcome of a request, as a predicate of that request.
pub(crate) fn describe_outcome(outcome: OpOutcome) -> String {
    match outcome {
        OpOutcome::Ok(None) => "succeeded".to_owned(),
        OpOutcome::Ok(Some(value)) => format!("returned {value}"),
        OpOutcome::NotDone => "failed".to_owned(),
        OpOutcome::Unknown => "timed out (outcome unknown)".to_owned(),
    }
}

/// Describes a named event: `psp.charge (order 7, amount 5)`.
pub(crate) fn describe_event(
    name: &str,
    fields: impl Iterator<Item = (impl Display, impl Display)>,
) -> String {
    let fields: Vec<String> = fields.map(|(name, value)| format!("{name} {value}")).collect();
    if fields.is_empty() { name.to_owned() } else { format!("{name} ({})", fields.join(", ")) }
}

/// Names a key as the protocol's users know it: `key 3`, `account 3` or `order 17`.
pub(crate) fn describe_key(catalog: &Catalog, key: u32) -> String {
    match (catalog.terms, key.checked_sub(ORDER_KEY_BASE)) {
        (SOFT_DELETES, Some(order)) => format!("order {order}"),
        (SOFT_DELETES | BANK, _) => format!("account {key}"),
        _ => format!("key {key}"),
    }
}

/// Names a step of a saga's plan: `step payment`, or `step 1` if its name is unknown.
pub(crate) fn describe_step(catalog: &Catalog, step: u16) -> String {
    let name = catalog.saga_steps.get(usize::from(step));
    name.map_or_else(|| format!("step {step}"), |name| format!("step `{name}`"))
}

/// Names a balance that sagas change.
pub(crate) fn describe_balance(catalog: &Catalog, account: u32) -> String {
    match catalog.terms {
        ORDERS => shop_balance(account),
        _ => format!("the balance of account {account}"),
    }
}

/// Names a balance of the built-in sagas' shop, which has four kinds for each item or customer.
pub(crate) fn shop_balance(account: u32) -> String {
    const KINDS: [&str; 4] = [
        "the free stock of item",
        "the reserved stock of item",
        "the credit of customer",
        "the revenue from customer",
    ];
    format!("{} {}", KINDS[account as usize % KINDS.len()], account as usize / KINDS.len())
}

fn describe_fact(catalog: &Catalog, fact: Fact) -> String {
    match (catalog.terms, fact) {
        (OUTBOX, Fact::Remembers(TxnId(row))) => format!("inserted outbox row {row}"),
        (OUTBOX, Fact::Forgot(TxnId(row))) => format!("deleted outbox row {row}"),
        (CHANGES, Fact::Remembers(TxnId(number))) => format!("kept change {number} in its log"),
        (CHANGES, Fact::Forgot(TxnId(number))) => format!("discarded change {number}"),
        (CHANGES, Fact::Commits { number, key, .. }) => {
            format!("committed change {number} to key {key}")
        }
        (PAYMENTS, Fact::Accepted(op)) => format!("accepted the payment request o{op}"),
        (OUTBOX | BANK, Fact::TookEffect(id)) => format!("applied event {id}"),
        (BANK, Fact::Publishes { key, event }) => {
            format!("received event {event} of account {key}")
        }
        (UNDO_LOG, Fact::Recovered(lsn)) => format!("finished its redo at record {lsn}"),
        _ => describe_shared_fact(catalog, fact),
    }
}

fn describe_shared_fact(catalog: &Catalog, fact: Fact) -> String {
    let name = |key| describe_key(catalog, key);
    let step = |step| describe_step(catalog, step);
    match fact {
        Fact::Voted(txn, Vote::Yes) => format!("voted yes on {txn}"),
        Fact::Voted(txn, Vote::No) => format!("voted no on {txn}"),
        Fact::Decided(txn, Decision::Commit) => format!("decided commit on {txn}"),
        Fact::Decided(txn, Decision::Abort) => format!("decided abort on {txn}"),
        Fact::Declined(txn) => format!("voted no on {txn} without a sync"),
        Fact::TimedOut(txn) => format!("timed out on {txn}"),
        Fact::RestsOn(txn, nodes) if nodes.len() == 1 => format!("needed 1 yes vote for {txn}"),
        Fact::RestsOn(txn, nodes) => format!("needed {} yes votes for {txn}", nodes.len()),
        Fact::Remembers(txn) => format!("stored a record of {txn} that it must later discard"),
        Fact::Forgot(txn) => format!("discarded its record of {txn}"),
        Fact::Stages { txn, key, before, after } => {
            format!("changed {} from {before} to {after} in {txn}", name(key))
        }
        Fact::Accepted(item) => format!("accepted item {item}"),
        Fact::TookEffect(item) => format!("applied item {item}"),
        Fact::Holds { key, value, beside: 0 } => format!("stored {value} in {}", name(key)),
        Fact::Holds { key, value, .. } => format!("stored {value} as a sibling in {}", name(key)),
        Fact::Lacks { key } => format!("deleted {}", name(key)),
        Fact::Logged { lsn, key, value } => {
            format!("logged the write of {value} to {} as record {lsn}", name(key))
        }
        Fact::Synced(lsn) => format!("synced its log up to record {lsn}"),
        Fact::Applied(lsn) => format!("applied record {lsn} of the log"),
        Fact::Recovered(lsn) => format!("began serving with its log up to record {lsn}"),
        Fact::Refuses(0) => "refused to serve: its files are damaged".to_owned(),
        Fact::Refuses(lsn) => {
            format!("refused to serve: it cannot recover record {lsn} of its log")
        }
        Fact::Planned { saga, step: index, .. } => {
            format!("planned {} of saga {saga}", step(index))
        }
        Fact::DidStep(saga, index) => format!("completed {} of saga {saga}", step(index)),
        Fact::UndidStep(saga, index) => format!("compensated {} of saga {saga}", step(index)),
        Fact::Tombstoned(saga, index) => {
            format!("blocked {} of saga {saga}, whose compensation came first", step(index))
        }
        Fact::Moves { saga, account, by } => {
            format!("changed {} by {by:+} for saga {saga}", describe_balance(catalog, account))
        }
        Fact::SagaEnded(saga, outcome) => format!("ended saga {saga}: {}", saga_outcome(outcome)),
        Fact::Commits { number, key, event } => {
            format!("committed event {event} of {} at position {number}", name(key))
        }
        Fact::Publishes { key, event } => format!("published event {event} of {}", name(key)),
        Fact::Charges { key, amount } => format!("charged {amount} with idempotency key {key}"),
        Fact::Own { kind, key, value } => {
            format!("reported a fact of kind {kind} with key {key} and value {value}")
        }
    }
}

fn saga_outcome(outcome: SagaOutcome) -> &'static str {
    match outcome {
        SagaOutcome::Done => "completed",
        SagaOutcome::Compensated => "compensated",
        SagaOutcome::Partial => "partially completed",
        SagaOutcome::Parked => "parked for an operator",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::{EventId, NodeId},
        engine::events::custom::CustomType as _,
        vocabulary::{orders, patterns::Withdraw},
    };

    #[test]
    fn a_shared_fact_uses_the_terms_of_its_protocol() {
        let with = |terms, fact| {
            let mut catalog = Catalog::named(&[]);
            (catalog.terms, catalog.saga_steps) = (terms, vec!["payment".to_owned()]);
            describe_fact(&catalog, fact)
        };
        let retained = Fact::Remembers(TxnId(5));
        assert_eq!(with("", retained), "stored a record of t5 that it must later discard");
        assert_eq!(with(OUTBOX, retained), "inserted outbox row 5");
        assert_eq!(with(ORDERS, Fact::DidStep(7, 0)), "completed step `payment` of saga 7");
        assert_eq!(
            with(ORDERS, Fact::Moves { saga: 7, account: 14, by: -5 }),
            "changed the credit of customer 3 by -5 for saga 7"
        );
        let order = Fact::Lacks { key: ORDER_KEY_BASE + 17 };
        assert_eq!(with(SOFT_DELETES, order), "deleted order 17");
    }

    #[test]
    fn the_first_boot_is_not_a_restart() {
        let booted = |at| {
            let signal = Signal { at, event: EventId(1), what: SignalKind::Booted(NodeId(0)) };
            describe_signal(&Catalog::named(&[]), &signal)
        };
        assert_eq!([booted(Time::ZERO), booted(Time::MAX)], ["started", "restarted"]);
    }

    #[test]
    fn a_packed_request_is_decoded() {
        let mut catalog = Catalog::named(&[]);
        (catalog.requests, catalog.words) = (&[orders::PLACE_ORDER_REQUEST], vec![Withdraw::INFO]);
        let order = orders::OrderRequest::Place { customer: 2, item: 4, quantity: 1 };
        assert_eq!(describe_request(&catalog, order.into()), "order 1 of item 4 for customer 2");
        let withdrawal = Withdraw { account: 1, amount: 8 }.operation();
        assert_eq!(describe_request(&catalog, withdrawal), "withdraw 8.00 from account 1");
    }
}
