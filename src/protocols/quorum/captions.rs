//! The short texts of the messages of quorum replication, for stories and their diagrams.
//!
//! ```text
//!   State(o35, [value 16 at 0.150921s by o31]) ──▶ State(o35, value 16)
//! ```
//!
//! A version matters only where a replica ignores a write because of it, and the replica then remarks on it.

use super::{Message, Record, StoreRequest, versions::Versions};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    if let Some(Record::Kept(key, versions)) = payload.downcast_ref() {
        return Some(format!("Kept(key {key}, {})", values(versions)));
    }
    match payload.downcast_ref()? {
        Message::State(op, versions) => Some(format!("State({op}, {})", values(versions))),
        Message::Store(StoreRequest { op, key, versions, home: None }) => {
            Some(format!("Store({op}, key {key}, {})", values(versions)))
        }
        Message::Hint(key, versions) => Some(format!("Hint(key {key}, {})", values(versions))),
        Message::Taken(key, versions) => Some(format!("Taken(key {key}, {})", values(versions))),
        Message::Fetch(_) => Some("Fetch".to_owned()),
        Message::Copied(_, rows) => Some(match &rows[..] {
            [] => "Copied(no key)".to_owned(),
            [(key, versions)] => format!("Copied(key {key}, {})", values(versions)),
            _ => format!("Copied({} keys)", rows.len()),
        }),
        Message::Probe(key, round, _) => Some(format!("Probe(key {key}, {round:?})")),
        Message::Confirmed(key, round, _) => Some(format!("Confirmed(key {key}, {round:?})")),
        Message::Purge(key, _) => Some(format!("Purge(key {key})")),
        _ => None,
    }
}

/// Describes values together with what orders them: `value 2 (version 7 by o12)`.
pub(super) fn with_versions(versions: &Versions) -> String {
    let texts = versions.iter().map(|it| format!("value {} (version {:?})", it.value, it.tag));
    match versions.is_empty() {
        true => "no value".to_owned(),
        false => texts.collect::<Vec<_>>().join(" and "),
    }
}

fn values(versions: &Versions) -> String {
    let values: Vec<String> = versions.iter().map(|version| version.value.to_string()).collect();
    match &values[..] {
        [] => "no value".to_owned(),
        [only] => format!("value {only}"),
        siblings => format!("values {}", siblings.join(" and ")),
    }
}
