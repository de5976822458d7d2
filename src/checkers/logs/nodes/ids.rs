//! Maps a log's string ids for transactions, sagas, keys and requests to the integers that facts
//! use.
//!
//! ```text
//!   {"Decided":["a81f","Commit"]}     ──▶  Decided(t4000000000, Commit)
//!   decided commit on t4000000000     ──▶  decided commit on a81f
//! ```
//!
//! Each string is assigned a number from four billion up, and is substituted back in verdict
//! messages. Numbers of that size are interned too, since external ids are often wider than those
//! of facts. Storing strings in facts would slow down every check in every run.

use crate::base::ids::ClientId;
use serde_json::Value as Json;
use std::collections::BTreeMap;

/// The first interned id.
const FIRST_ID: u32 = 4_000_000_000;

/// The id of the first client that has a name or a larger number, and the most such clients.
const FIRST_CLIENT: u16 = 30_000;

/// Fields that hold identifiers or opaque values. All others hold amounts or counts.
const ID_FIELDS: [&str; 11] = [
    "txn", "saga", "key", "event", "account", "value", "expected", "from", "to", "order",
    "customer",
];

/// The same for a protocol's own types, in which `from` and `to` are usually amounts.
const CUSTOM_ID_FIELDS: [&str; 9] =
    ["key", "row", "stream", "command", "transfer", "account", "item", "changes", "id"];

/// Variants whose payloads are log positions or protocol-specific, and are never interned.
const UNINTERNED_VARIANTS: [&str; 5] = ["Synced", "Applied", "Recovered", "Refuses", "Own"];

/// A two-way mapping between external ids and numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdInterner {
    texts: Vec<String>,
    ids: BTreeMap<String, u32>,
    clients: BTreeMap<String, ClientId>,
    /// Whether large numbers stay as they are. Those of an export already fit their fields.
    pub(crate) keeps_numbers: bool,
}

impl IdInterner {
    /// Returns whether a field of a built-in protocol's own type holds an identifier.
    pub(super) fn is_key_field(field: &str) -> bool {
        CUSTOM_ID_FIELDS.contains(&field)
    }

    /// Returns whether a field of a protocol's own type holds an identifier or an opaque value.
    pub(super) fn is_id_field(type_name: &str, field: &str) -> bool {
        Self::is_key_field(field)
            || matches!(
                (type_name, field),
                ("RefersTo", "to") | ("Updated", "from" | "to") | ("Displayed", "value")
            )
    }

    /// Interns the identifiers in a fact, request or response in place.
    pub(super) fn intern_payload(&mut self, payload: &mut Json) {
        let Json::Object(payload) = payload else { return };
        for (variant, content) in
            payload.iter_mut().filter(|(variant, _)| !UNINTERNED_VARIANTS.contains(&&***variant))
        {
            match content {
                result if variant == "Ok" => self.intern(result),
                Json::Array(parts) => parts.iter_mut().take(1).for_each(|part| self.intern(part)),
                Json::Object(fields) => {
                    let id_fields =
                        fields.iter_mut().filter(|(name, _)| ID_FIELDS.contains(&&***name));
                    id_fields.for_each(|(_, value)| self.intern(value));
                }
                only => self.intern(only),
            }
        }
    }

    /// Replaces any value but `null` and a small integer with its interned id.
    pub(crate) fn intern(&mut self, value: &mut Json) {
        unquote_integer(value);
        let text = match value {
            Json::String(text) => std::mem::take(text),
            Json::Null => return,
            Json::Number(number)
                if !number.is_f64()
                    && (self.keeps_numbers || number.as_u64() < Some(FIRST_ID.into())) =>
            {
                return;
            }
            _ => value.to_string(),
        };
        let next =
            FIRST_ID.checked_add(self.texts.len() as u32).expect("fewer than 290 million names");
        let number = *self.ids.entry(text.clone()).or_insert(next);
        if number == next {
            self.texts.push(text);
        }
        *value = Json::from(number);
    }

    /// Resolves a client's number or name.
    pub(crate) fn client(&mut self, mut client: Json) -> Result<ClientId, String> {
        unquote_integer(&mut client);
        let number = client.as_u64().and_then(|number| u16::try_from(number).ok());
        if let Some(number) = number.filter(|number| self.keeps_numbers || *number < FIRST_CLIENT) {
            return Ok(ClientId(number));
        }
        let name = match client {
            Json::Null => return Err("`client` is missing: a number or a name".to_owned()),
            Json::String(name) => name,
            other => format!("client {other}"),
        };
        let count = self.clients.len() as u16;
        if count == FIRST_CLIENT && !self.clients.contains_key(&name) {
            return Err(format!("more than {FIRST_CLIENT} clients have names: number them from 0"));
        }
        Ok(*self.clients.entry(name).or_insert(ClientId(FIRST_CLIENT + count)))
    }

    /// Replaces the interned ids in a message with their original text.
    pub(crate) fn restore_ids(&self, message: &str) -> String {
        let mut restored = String::new();
        let mut rest = message;
        while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
            let (before, number) = rest.split_at(start);
            let end = number.find(|letter: char| !letter.is_ascii_digit());
            let (number, after) = number.split_at(end.unwrap_or(number.len()));
            restored += before;
            let index = number.parse::<u32>().ok().and_then(|number| number.checked_sub(FIRST_ID));
            match index.and_then(|index| self.texts.get(index as usize)) {
                Some(text) => {
                    // Drop the type prefix of ids such as `t7` and `o7`.
                    let prefix_start = restored.strip_suffix(['t', 'o']).map(str::len);
                    let is_standalone =
                        |length: &usize| !restored[..*length].ends_with(char::is_alphanumeric);
                    restored.truncate(prefix_start.filter(is_standalone).unwrap_or(restored.len()));
                    restored += text;
                }
                None => restored += number,
            }
            rest = after;
        }
        let restore_client =
            |text: String, (name, id): (&String, &ClientId)| text.replace(&id.to_string(), name);
        self.clients.iter().fold(restored + rest, restore_client)
    }
}

/// Replaces `"7"`, but not `"007"`, with the number, because nodes may log one id in both ways.
pub(super) fn unquote_integer(value: &mut Json) {
    let Some(text) = value.as_str() else { return };
    if let Some(number) = text.parse::<i64>().ok().filter(|number| number.to_string() == text) {
        *value = Json::from(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn string_ids_are_interned_and_restored_in_messages() {
        let mut names = IdInterner::default();
        let mut numbered = |mut payload: Json| {
            names.intern_payload(&mut payload);
            payload
        };
        let first = json!({"Decided": [FIRST_ID, "Commit"]});
        assert_eq!(numbered(json!({"Decided": ["a81f", "Commit"]})), first);
        assert_eq!(numbered(json!({"Accepted": "b2"})), json!({"Accepted": FIRST_ID + 1}));
        assert_eq!(numbered(json!({"Decided": ["a81f", "Commit"]})), first);
        let staged = json!({"Stages": {"txn": 7, "key": "alice", "before": "1", "after": 0}});
        let read = json!({"Stages": {"txn": 7, "key": FIRST_ID + 2, "before": "1", "after": 0}});
        assert_eq!(numbered(staged), read);
        assert_eq!(numbered(json!({"Synced": "x"})), json!({"Synced": "x"}));
        assert_eq!(numbered(json!({"Forgot": 1_u64 << 60})), json!({"Forgot": FIRST_ID + 3}));
        let message =
            format!("shop decided commit on t{FIRST_ID} at 3ms, not t7; key {}", FIRST_ID + 2);
        assert_eq!(
            names.restore_ids(&message),
            "shop decided commit on a81f at 3ms, not t7; key alice"
        );
    }
}
