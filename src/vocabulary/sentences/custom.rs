//! Describes the custom types of the built-in protocols.
//!
//! ```text
//!   request   withdraw 8.00 from account 1
//!   response  balance 92.00 for account 1 at version 4
//!   fact      appended version 4 to account 1: debited 8.00
//! ```
//!
//! A type's tag is the hash of its name, so another crate may reuse it. A value is described here
//! only if its declared fields are those of the built-in type.

use super::{REPLAYED, SHOP, describe_key, describe_step};
use crate::{
    base::fields::Fields,
    engine::{
        events::{
            custom::{CustomType, CustomValue, DecodedValue, ValueRole},
            facts::{ComesOf, LeftFaulty, MovedKeys, Purged, RefersTo, Restore, Scanned},
        },
        sim::runner::Catalog,
    },
    vocabulary::{patterns::*, raft::*, system::*},
};

/// Returns the first of the texts whose pattern matches the value.
macro_rules! first_match {
    ($catalog:ident, $value:ident; $($pattern:pat => $text:expr,)+) => {{
        $(if let Some($pattern) = decode($catalog, $value) {
            return Some($text.into());
        })+
        None
    }};
}

fn decode<W: CustomType>(catalog: &Catalog, value: &CustomValue) -> Option<W> {
    let names = |fields: &'static [(&str, _)]| fields.iter().map(|field| field.0);
    let declared = catalog.words.iter().find(|info| info.kind == value.kind);
    value.decode().filter(|_| declared.is_none_or(|it| names(it.fields).eq(names(W::INFO.fields))))
}

/// Describes a value of a built-in type. Returns `None` for other types.
pub(crate) fn describe_custom(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    request(catalog, value).or_else(|| response(catalog, value)).or_else(|| fact(catalog, value))
}

/// Describes a value of any type.
pub(crate) fn describe_value(catalog: &Catalog, value: &CustomValue) -> String {
    describe_custom(catalog, value).unwrap_or_else(|| catalog.format_custom(value))
}

/// Describes any decoded value as a predicate of its node.
pub(crate) fn describe_decoded(catalog: &Catalog, value: &DecodedValue) -> String {
    let phrase = || describe_value(catalog, &value.said);
    let text = match value.role {
        ValueRole::Asks(op) => format!("received request {op}: {}", phrase()),
        ValueRole::Answers(op) => format!("answered request {op}: {}", phrase()),
        ValueRole::States => {
            fact(catalog, &value.said).unwrap_or_else(|| format!("reported {}", phrase()))
        }
    };
    if value.replayed { text + REPLAYED } else { text }
}

/// Formats an amount of a bank account: `-800` cents is `-8.00`.
pub(crate) fn format_cents(cents: i64) -> String {
    let sign = if cents < 0 { "-" } else { "" };
    let cents = cents.unsigned_abs();
    format!("{sign}{}.{:02}", cents / 100, cents % 100)
}

/// Names a row of `Services`: `the stock of item 3`.
pub(crate) fn service_row(terms: &str, row: u32) -> String {
    let field = ITEM_FIELDS.get((row / ITEMS_MAX) as usize).filter(|_| terms == SHOP);
    let item = row % ITEMS_MAX;
    field.map_or_else(|| format!("row {row}"), |field| format!("the {field} of item {item}"))
}

const ITEM_FIELDS: [&str; 3] = ["price", "stock", "sales"];

fn request(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    first_match! { catalog, value;
        Open { account } => format!("open account {account}"),
        Deposit { account, amount } => format!("deposit {amount}.00 into account {account}"),
        Withdraw { account, amount } => format!("withdraw {amount}.00 from account {account}"),
        Correct { account, by } => format!("correct the last deposit of account {account} by {by:+}.00"),
        Close { account } => format!("close account {account}"),
        BalanceAt { account, version } => format!("read account {account} at version {version}"),
        BalanceAsOf { account, millis } => format!("read account {account} as of {millis}ms"),
        Browse { item, fields } => {
            let wanted = (0..).zip(ITEM_FIELDS).filter(|(bit, _)| fields >> bit & 1 == 1);
            let wanted: Vec<&str> = wanted.map(|(_, field)| field).collect();
            format!("view item {item} ({})", wanted.join(", "))
        },
        Purchase { item, quantity } => format!("buy {quantity} of item {item}"),
        WriteOff { item, quantity } => format!("write off {quantity} of item {item}"),
        Restore { row } => format!("restore {}", describe_key(catalog, row)),
    }
}

fn response(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    first_match! { catalog, value;
        AddsUp { stream, version, to, .. } => {
            format!("balance {} for account {stream} at version {version}", format_cents(to))
        },
        StoodAt { stream, millis, balance } => {
            format!("balance {} for account {stream} as of {millis}ms", format_cents(balance))
        },
        Shows { shape, row, to, upto } => {
            format!("{} at position {upto} = {}", view_row(shape, row), view_value(shape, to))
        },
        Composed { wanted, missing, rows } => {
            let cell = |it: &Displayed| format!("{} as {}", service_row(catalog.terms, it.row), it.value);
            let cells: Vec<String> = rows.iter().map(cell).collect();
            let cells = if cells.is_empty() { "nothing".to_owned() } else { cells.join(", ") };
            match missing {
                0 => format!("a page that shows {cells}"),
                _ => format!("a page that lacks {missing} of {wanted} rows and shows {cells}"),
            }
        },
        Scanned { rows, live, bytes } => format!("a scan of {bytes} bytes, {live} of {rows} rows live"),
        RefusedAfterSilence {} => "a rejection after an attempt that timed out",
    }
}

/// Describes a row of a read model. `shape` numbers the kinds of the event `query.answered`.
pub(crate) fn view_row(shape: u16, row: u32) -> String {
    match shape {
        0 => format!("the balance of account {row}"),
        1 => format!("the combined balance of account {row} and its partner"),
        2 => format!("the event count of account {row}"),
        3 => format!("the net inflow of weekday {row}"),
        4 => format!("the transfer count of account {row}"),
        _ => format!("row {row}"),
    }
}

/// Formats a row's value, which is in cents unless it is a count.
pub(crate) fn view_value(shape: u16, value: i64) -> String {
    if matches!(shape, 0 | 1 | 3) { format_cents(value) } else { value.to_string() }
}

fn fact(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    data_fact(catalog, value)
        .or_else(|| saga_fact(catalog, value))
        .or_else(|| replication_fact(catalog, value))
        .or_else(|| system_fact(catalog, value))
}

fn saga_fact(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    let of = |saga: u64, step: u16| format!("{} of saga {saga}", describe_step(catalog, step));
    first_match! { catalog, value;
        UndoRefused { saga, step } => format!("refused to compensate {}", of(saga, step)),
        PlannedAlternative { saga, step } => format!("planned {} as an alternative", of(saga, step)),
        MessageDropped { saga, step } => format!("dropped the reply to {}", of(saga, step)),
        MessageParked { saga, step } => {
            format!("parked the reply to {} for an operator", of(saga, step))
        },
    }
}

/// Lists the balances that are not 0, if they are few.
fn describe_balances(balances: &[Balance]) -> String {
    let texts = balances.iter().map(|it| format!("account {} to {}", it.account, it.value));
    match balances.len() {
        0 => "every account to 0".to_owned(),
        1..=2 => texts.collect::<Vec<_>>().join(" and "),
        count => format!("the balances of {count} accounts"),
    }
}

fn balance_change(cents: i64) -> String {
    match cents {
        0 => "balance unchanged".to_owned(),
        1.. => format!("credited {}", format_cents(cents)),
        _ => format!("debited {}", format_cents(cents.saturating_neg())),
    }
}

fn data_fact(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    let name = |key| describe_key(catalog, key);
    first_match! { catalog, value;
        Saw { key, txn, by: Some(writer) } => {
            format!("recorded that {txn} had read the version of key {key} that {writer} wrote")
        },
        Saw { key, txn, .. } => format!("recorded that {txn} had read the initial version of key {key}"),
        WaitsFor { txn, key: Some(key), blockers } => {
            let blockers: Vec<String> = blockers.iter().map(ToString::to_string).collect();
            format!("made {txn} wait for the lock of {} behind {}", name(key), blockers.join(", "))
        },
        WaitsFor { txn, .. } => format!("ended the lock wait of {txn}"),
        Guessed { txn } => format!("stopped waiting for the decision on {txn}, and guessed"),
        UnknownBranch { txn } => format!("found no record of {txn}"),
        Damaged { txn, participant } => {
            format!("reported that {} may have ended {txn} differently", catalog.node(participant))
        },
        UpdateLogged { lsn, txn, account, delta } => {
            format!("logged {delta:+} on account {account} for {txn} as record {lsn}")
        },
        UndoLogged { lsn, txn, undoes } => format!("undid record {undoes} of {txn}, and logged that as record {lsn}"),
        CommitLogged { lsn, txn } => format!("logged the commit of {txn} as record {lsn}"),
        RollbackLogged { lsn, txn } => format!("logged the end of the rollback of {txn} as record {lsn}"),
        Serves { balances } => format!("restored {}", describe_balances(&balances)),
        Happened { stream, version, adds, .. } => {
            format!("appended version {version} to account {stream}: {}", balance_change(adds))
        },
        Dated { stream, version, millis, adds } => {
            let change = balance_change(adds);
            format!("gave version {version} of account {stream} the effective time \
                {millis}ms: {change}")
        },
        Projects { position, op, .. } => {
            format!("logged the event of request {op} at position {position}")
        },
        Lags { view, upto, end } => {
            format!("reported that {} was at log position {upto} of {end}", catalog.name(view))
        },
        Moves { phase: 0, .. } => "finished the migration",
        Moves { table, phase, from, to, .. } => {
            let phase = MIGRATION_PHASES.get(phase as usize).unwrap_or(&"?").replace('_', " ");
            let from = catalog.name(from);
            let to = catalog.name(to);
            format!("entered the phase \"{phase}\" to move table {table} from {from} to {to}")
        },
        Took { op, item, quantity, left, of } => {
            format!("took {quantity} of item {item} for {op}, leaving {left} of {of} in stock")
        },
        Ordered { op, item, quantity } => format!("confirmed order {op} for {quantity} of item {item}"),
        Updated { row, version, from, to } => {
            format!("changed {} from {from} to {to} in version {version}", service_row(catalog.terms, row))
        },
        Arrived { op } => format!("received an attempt of {op}"),
        RefersTo { row, to } => format!("linked {} to {}", name(row), name(to)),
        Purged { row } => format!("purged {}", name(row)),
    }
}

fn replication_fact(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    first_match! { catalog, value;
        Leads { term } => format!("became the primary of term {term}"),
        LeftFaulty {} => "was not repaired when fault injection ended",
        MovedKeys { from, .. } => format!("replaced {} as a home of its keys", catalog.node(from)),
        ComesOf { .. } => "listed the updates that it had merged into its value",
        Debited { op } => format!("recorded the debit of transfer {op}"),
        Credited { op } => format!("recorded the credit of transfer {op}"),
        LostDisk { .. } => "restarted after losing its database",
        RestoreBegins { timeline } => format!("began restore {timeline}"),
        RollsBack { timeline } => format!("replaced its ledger with a backup in restore {timeline}"),
        Resumes { .. } => "resumed with its restored ledger",
        RestoreEnds { timeline } => format!("completed restore {timeline}"),
        Elected { term, last_index, last_term } => {
            format!("became the leader of term {term}, with a log up to index {last_index} of term {last_term}")
        },
        SteppedDown { term } => format!("stepped down as the leader of term {term}"),
        EntryAppended { index, term, .. } => format!("appended an entry of term {term} at index {index}"),
        EntryCommitted { index, term } => format!("committed the entry of term {term} at index {index}"),
        EntryApplied { index, term, .. } => format!("applied the entry of term {term} at index {index}"),
        SnapshotInstalled { index, term } => format!("installed a snapshot up to index {index} of term {term}"),
    }
}

fn system_fact(catalog: &Catalog, value: &CustomValue) -> Option<String> {
    let with = |text: String, fields: Fields| format!("{text} ({fields})");
    first_match! { catalog, value;
        RowCommitted { table, row, .. } => with(format!("acknowledged a write to {table}"), row),
        RowChanged { table, values: None, .. } => format!("committed the deletion of a row of {table}"),
        RowChanged { table, .. } => format!("committed a row of {table}"),
        TermBegan { term, kept, .. } => {
            format!("began term {term} after index {}", kept.last().map_or(0, |last| last.index))
        },
        EventCommitted { topic, name, fields, .. } => with(format!("committed the event {topic}.{name}"), fields),
        EventIntent { .. } => "paired the event with its handler's input",
        WriteAnnounced { name, fields, .. } => with(format!("published {name} without a committed write"), fields),
        WriteFollowed { .. } => "committed the write that an event or a reply stands for",
        WriteAcknowledged { handler, fields, occasion, .. } => {
            with(format!("reported the success of {handler} {occasion}"), fields)
        },
        IntentUndecided { .. } => "had yet to decide on the second half of a dual write",
        IntentShared { .. } => "announced a write that another execution can also make",
        IntentConfirmed { .. } => "decided on the second half of a dual write",
        Deferred { .. } => "delayed the delivery",
        GivenUp { .. } => "gave up on the delivery",
        Merged { .. } => "dropped the job as a duplicate",
        QueryAnswered { rule, .. } => format!("ran the query of {rule}"),
        AwaitsRetry { .. } => "still had a delivery to repeat",
        Unpaired { topic, name, .. } => format!("may send {topic}.{name} without a commit that owes it"),
        IntentAbandoned { .. } => "gave up the second half of a dual write",
        Exposed { name, fields, .. } => with(format!("carried out {name}"), fields),
        SagaBegan { name, fields, .. } => with(format!("committed the start of {name}"), fields),
        SagaFinished { .. } => "committed the end of the saga",
        Consumed { consumer, .. } => format!("finished with the event for {consumer}"),
        SurvivingEntries { term, first, last, .. } => {
            format!("ended with the entries {first} to {last} of term {term} in its log")
        },
        Subscribed { consumer, topic, .. } => format!("subscribed {consumer} to {topic}"),
        ViewDefined { view, .. } => format!("held the view {view} when the run ended"),
        ViewRow { view, query, result } => format!("ended with ({result}) for ({query}) in {view}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cents_print_as_amounts() {
        assert_eq!([-600, 5, -5, 12_345].map(format_cents), ["-6.00", "0.05", "-0.05", "123.45"]);
        let event = Happened { stream: 1, version: 4, command: 8, adds: -800, transfer: 0 };
        let text = describe_custom(&Catalog::named(&[]), &event.say());
        assert_eq!(text.as_deref(), Some("appended version 4 to account 1: debited 8.00"));
    }

    #[test]
    fn another_type_with_a_built_in_name_is_not_described() {
        crate::words! {
            /// A client opens a door.
            struct Open { door: u32 }
        }
        let mut catalog = Catalog::named(&[]);
        catalog.words = vec![Open::INFO];
        assert_eq!(describe_custom(&catalog, &Open { door: 3 }.say()), None);
    }
}
