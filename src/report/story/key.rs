//! The key that a story is about, as `--follow` takes it.
//!
//! ```text
//!   "order=8" ──▶ Key { order, 8 } ──absent from the run──▶ the nearest fields or values
//! ```

use crate::scenario::run::Run;
use std::{fmt, str::FromStr};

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

    /// Explains why nothing in the run has this key, with the nearest alternatives.
    pub(crate) fn explain_absence(&self, run: &Run) -> String {
        const LISTED_MAX: usize = 8;
        let events = run.named_events();
        let mut names = Vec::new();
        let mut values = Vec::new();
        for (name, value) in events.indices().flat_map(|event| events.fields(event)) {
            let (list, item) = match name == self.name {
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
        let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
        let (name, value) = parts.ok_or("write it as FIELD=VALUE, such as order=8")?;
        Ok(Self::new(name, value))
    }
}
