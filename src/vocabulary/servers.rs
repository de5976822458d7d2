//! What a cluster of real servers reports about its exits and its final state.
//!
//! ```text
//!   Servers ── exit · foreign_value · no_recovery · FinalItems · FinalValues · … ──▶ the check `Cluster`
//! ```
//!
//! Those that quote a program are named events, because only those carry text.

use super::{
    calls::Call,
    list_transactions::{FinalLists, ListsRead, Transaction},
};
use crate::{
    base::{ids::OpId, list::List, text::plural::plural},
    engine::{
        events::{
            custom::{CustomType as _, CustomValue},
            named::{EventSchema, EventValue, NamedEvent},
            operations::{HistoryEntry, OpOutcome, Operation},
            request_kinds::RequestKind,
        },
        sim::runner::Catalog,
    },
};

const DESCRIBED_KEYS_MAX: usize = 4;
const DESCRIBED_ITEMS_MAX: usize = 6;

/// The property that compares the final readings.
pub(crate) const SERVERS_AGREE: &str = "servers_agree";

pub(crate) const EXIT: &str = "exit";
pub(crate) const FOREIGN_VALUE: &str = "foreign_value";
pub(crate) const NO_RECOVERY: &str = "no_recovery";
/// The names with a dot cannot be those of a scenario's own events.
pub(crate) const INVARIANT: &str = "check.invariant";
pub(crate) const ASSERTION: &str = "sdk.assertion";
/// The custom response to a call. The names of its fields have `RESULT_PREFIX`.
pub(crate) const CALL_RESULT: &str = "call.result";
pub(crate) const RESULT_PREFIX: &str = "result_";

/// The property of the assertions of an SDK.
pub(crate) const ASSERTIONS: &str = "assertions";

/// What the clients of a cluster send, which decides its final check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// Items and registers.
    #[default]
    Values,
    Calls,
    Transactions,
}

/// What the checks must know about a cluster's scenario.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterOutline {
    pub(crate) traffic: Traffic,
    /// Those of `finally` and `always`.
    pub(crate) invariants: Vec<&'static str>,
    pub(crate) has_assertions: bool,
}

impl Catalog {
    pub(crate) fn cluster_outline(&self) -> Option<&ClusterOutline> {
        self.attachment.get()
    }
}

impl Traffic {
    pub(crate) fn of(requests: &[RequestKind]) -> Self {
        if requests.contains(&RequestKind::Word(Call::INFO)) {
            Self::Calls
        } else if requests.contains(&RequestKind::Word(Transaction::INFO)) {
            Self::Transactions
        } else {
            Self::Values
        }
    }
}

pub(crate) fn events() -> Vec<EventSchema> {
    vec![
        EventSchema::new(
            EXIT,
            "A server's program ends by itself, or one of its children crashes. It is `explained` after a fault of its disk, and if `exits` or the operator provides for it.",
            &["how", "output", "explained"],
        ),
        EventSchema::new(FOREIGN_VALUE, "A server returns a text that no client sends.", &["text"]),
        EventSchema::new(
            NO_RECOVERY,
            "The final check gives up. It is `explained` if a server is down for good, or has a damaged disk.",
            &["reason", "explained"],
        ),
    ]
}

/// Keeps the words of a line of output that have no digit, since times, names and offsets vary.
pub(crate) fn without_numbers(line: &str) -> String {
    let words =
        line.split_whitespace().filter(|word| !word.contains(|it: char| it.is_ascii_digit()));
    words.collect::<Vec<_>>().join(" ")
}

/// Returns whether a request has shown that its kind works. A compare-and-set may rightly fail.
pub(crate) fn is_answered(entry: &HistoryEntry) -> bool {
    matches!(
        (entry.operation, entry.ending),
        (_, Some((_, OpOutcome::Ok(_)))) | (Operation::Cas { .. }, Some((_, OpOutcome::NotDone)))
    )
}

/// Names the kind of a request. Each name of a call is a kind of its own.
pub(crate) fn kind_name(operation: Operation) -> &'static str {
    match operation {
        Operation::Own { .. } => operation.called_name().unwrap_or(Transaction::INFO.name),
        _ => RequestKind::of(operation).name(),
    }
}

pub(crate) fn value_of<'e>(event: &'e NamedEvent, name: &str) -> Option<&'e EventValue> {
    event.fields.iter().find(|(field, _)| field.as_str() == name).map(|(_, value)| value)
}

/// Returns the text of an event's field.
pub(crate) fn text_of(event: &NamedEvent, name: &str) -> String {
    value_of(event, name).map(ToString::to_string).unwrap_or_default()
}

fn describe_transaction(Transaction { steps }: &Transaction) -> String {
    let steps = steps.iter().map(|step| match step.append {
        Some(item) => format!("append {item} to key {}", step.key),
        None => format!("read key {}", step.key),
    });
    steps.collect::<Vec<_>>().join(", then ")
}

/// Shows only the end of a long list, where its versions differ.
fn describe_list(list: &[i64]) -> String {
    let cut = list.len().saturating_sub(DESCRIBED_ITEMS_MAX);
    let items = list[cut..].iter().map(ToString::to_string);
    let items: Vec<String> = (0 < cut).then(|| "…".to_owned()).into_iter().chain(items).collect();
    format!("[{}]", items.join(", "))
}

fn describe_result(event: &NamedEvent) -> String {
    let fields = event.fields.iter().map(|(name, value)| {
        format!("{} {value}", name.as_str().strip_prefix(RESULT_PREFIX).unwrap_or_default())
    });
    fields.collect::<Vec<_>>().join(", ")
}

/// Completes "the server reported …". The final readings are too long to list.
pub(crate) fn describe(_: &Catalog, value: &CustomValue) -> Option<String> {
    if let Some(event) = NamedEvent::decode(value) {
        return match event.name.as_str() {
            EXIT => Some(format!("that its process {}", text_of(&event, "how"))),
            FOREIGN_VALUE => Some(format!("`{}` as a stored value", text_of(&event, "text"))),
            NO_RECOVERY => Some("no recovery in the final check".to_owned()),
            INVARIANT => Some(match text_of(&event, "first").as_str() {
                "" => format!("no row of `{}` in the final check", text_of(&event, "name")),
                row => format!("the row {row} of `{}` in the final check", text_of(&event, "name")),
            }),
            ASSERTION => Some(format!("the assertion `{}`", text_of(&event, "message"))),
            CALL_RESULT => Some(describe_result(&event)),
            _ => None,
        };
    }
    if let Some(transaction) = value.decode() {
        return Some(describe_transaction(&transaction));
    }
    if let Some(ListsRead { lists }) = value.decode() {
        return Some(lists.iter().map(|it| describe_list(it)).collect::<Vec<_>>().join(" and "));
    }
    if let Some(FinalLists { keys, .. }) = value.decode() {
        return Some(format!("{} in the final check", plural(keys.len(), "list")));
    }
    if let Some(FinalItems { items }) = value.decode() {
        return Some(format!("{} in the final check", plural(items.len(), "item")));
    }
    let FinalValues { keys, values } = value.decode()?;
    let pairs = keys.iter().zip(values.iter()).take(DESCRIBED_KEYS_MAX);
    let mut pairs: Vec<String> = pairs.map(|(key, value)| format!("key {key} = {value}")).collect();
    pairs.extend((DESCRIBED_KEYS_MAX < keys.len()).then(|| "…".to_owned()));
    Some(format!("{} in the final check", pairs.join(", ")))
}

crate::words! {
    /// The items that a server lists in the final check.
    pub(crate) struct FinalItems { items: List<i64> }

    /// The values that a server returns in the final check, for the keys that clients have written.
    pub(crate) struct FinalValues { keys: List<u32>, values: List<i64> }

    /// The driver has sent a server nothing in the final check, so its reading came from another.
    pub(crate) struct Uncontacted {}

    /// Nor has any other host sent that server bytes, in the whole run.
    pub(crate) struct Unused {}

    /// The driver has given the last answer to `check`.
    pub(crate) struct InvariantsChecked {}

    /// No call of the run has succeeded.
    pub(crate) struct NoSuccess {}

    /// The calls that have a value of the first offending row, for the invariant that is reported next.
    pub(crate) struct CallsOfRow { calls: List<OpId> }
}
