//! What a cluster of real servers reports about its exits and its final state.
//!
//! ```text
//!   Servers ── exit · foreign_value · no_recovery · FinalItems · FinalValues · … ──▶ the check `Cluster`
//! ```
//!
//! Those that quote a program are named events, because only those carry text.

use crate::{
    base::{list::List, text::plural::plural},
    engine::{
        events::{
            custom::CustomValue,
            named::{EventSchema, NamedEvent},
            operations::{HistoryEntry, OpOutcome, Operation},
        },
        sim::runner::Catalog,
    },
};

const DESCRIBED_KEYS_MAX: usize = 4;

/// The property that compares the final readings.
pub(crate) const SERVERS_AGREE: &str = "servers_agree";

pub(crate) const EXIT: &str = "exit";
pub(crate) const FOREIGN_VALUE: &str = "foreign_value";
pub(crate) const NO_RECOVERY: &str = "no_recovery";

pub(crate) fn events() -> Vec<EventSchema> {
    vec![
        EventSchema::new(
            EXIT,
            "A server's program ends by itself, or one of its children crashes. It is `explained` after a fault of its disk.",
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

/// Returns the text of an event's field.
pub(crate) fn text_of(event: &NamedEvent, name: &str) -> String {
    let field = event.fields.iter().find(|(field, _)| field.as_str() == name);
    field.map(|(_, value)| value.to_string()).unwrap_or_default()
}

/// Completes "the server reported …". The final readings are too long to list.
pub(crate) fn describe(_: &Catalog, value: &CustomValue) -> Option<String> {
    if let Some(event) = NamedEvent::decode(value) {
        return match event.name.as_str() {
            EXIT => Some(format!("that its process {}", text_of(&event, "how"))),
            FOREIGN_VALUE => Some(format!("`{}` as a stored value", text_of(&event, "text"))),
            NO_RECOVERY => Some("no recovery in the final check".to_owned()),
            _ => None,
        };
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
}
