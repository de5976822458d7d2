//! The key that a story is about, as `--follow` takes it.
//!
//! ```text
//!   "order=8" ──▶ Key { order, 8 } ──absent from the run──▶ the nearest fields or values
//!   "saga=8" · "saga 8" · "t3" ──the words of stories──▶ order=8 · txn=3
//! ```

use crate::scenario::run::Run;
use std::{fmt, str::FromStr};

/// The words that stories use for keys, each with a field that events have for it.
const STORY_WORDS: [(&str, &str); 11] = [
    ("saga", "order"),
    ("transaction", "txn"),
    ("request", "op"),
    ("operation", "op"),
    ("record", "position"),
    ("change", "position"),
    ("account", "key"),
    ("order", "key"),
    ("stream", "key"),
    ("row", "key"),
    ("idempotency key", "key"),
];

/// The letters before the ids in stories, as in `t3`, each with its field.
const ID_PREFIXES: [(char, &str); 2] = [('t', "txn"), ('o', "op")];

/// Splits an id such as `t3` into its field and its number.
fn split_id(text: &str) -> Option<(&'static str, &str)> {
    ID_PREFIXES.iter().find_map(|(letter, field)| {
        let number = text.strip_prefix(*letter)?;
        number.parse::<u64>().is_ok().then_some((*field, number))
    })
}

/// A field and its value, as events print them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub(super) name: String,
    pub(super) value: String,
}

impl Key {
    pub(super) fn new(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), value: value.to_owned() }
    }

    /// Returns this key, and then those that it stands for if it uses a story's words.
    pub(super) fn readings(&self) -> Vec<Self> {
        let number = split_id(&self.value).map_or(self.value.as_str(), |(_, number)| number);
        let mut all = vec![self.clone(), Self::new(&self.name, number)];
        all.extend(self.fields().map(|field| Self::new(field, number)));
        all.dedup();
        all
    }

    /// Returns the fields that stories call by this key's name.
    fn fields(&self) -> impl Iterator<Item = &'static str> {
        STORY_WORDS.iter().filter(|(word, _)| *word == self.name).map(|(_, field)| *field)
    }

    /// Explains why nothing in the run has this key, with the nearest alternatives.
    pub(crate) fn explain_absence(&self, run: &Run) -> String {
        const LISTED_MAX: usize = 8;
        let events = run.named_events();
        let all_fields = || events.indices().flat_map(|event| events.fields(event));
        let is_known = |field: &&str| all_fields().any(|(name, _)| name == *field);
        let mut spellings = vec![self.name.as_str()];
        for field in self.fields() {
            spellings.push(field);
        }
        let own = spellings.into_iter().find(is_known);
        let mut names = Vec::new();
        let mut values = Vec::new();
        for (name, value) in all_fields() {
            let (list, item) = match Some(name) == own {
                true => (&mut values, value.to_string()),
                false => (&mut names, name.to_owned()),
            };
            if list.len() < 2 * LISTED_MAX && !list.contains(&item) {
                list.push(item);
            }
        }
        let more = if LISTED_MAX < values.len() { ", …" } else { "" };
        values.truncate(LISTED_MAX);
        match values.is_empty() {
            true => {
                format!("no event has the field `{}`; try one of {}", self.name, names.join(", "))
            }
            false => format!("no event has {self}; its values are {}{more}", values.join(", ")),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl FromStr for Key {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.split_once('=').or(text.rsplit_once(' ')).or(split_id(text));
        let parts = parts.filter(|(name, _)| !name.is_empty());
        let (name, value) = parts.ok_or("write it as FIELD=VALUE, such as order=8")?;
        Ok(Self::new(name, value))
    }
}
