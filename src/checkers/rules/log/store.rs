//! The events of a log that the rules mention, with only the fields that the rules read.
//!
//! ```text
//!   Entry { time, name, file, line } ──▶ its values ──▶ one buffer for all texts
//! ```
//!
//! Lines may be out of order, so the entries are kept and sorted instead of evaluated as they come.

use super::super::{
    model::{EventIndex, Events, Field, RuleSet},
    value::Value,
};
use crate::{
    base::{ids::EventId, symbol::Symbol},
    checkers::{
        Citation,
        logs::{application::repeats::Reading, records::format_time},
        prelude::*,
    },
    vocabulary::sentences::describe_event,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) at: Time,
    /// The time in the file's second time field, if that may be the true one. Otherwise `at`.
    pub(super) rival_at: Time,
    /// The position among all entries in the order of reading, which identifies the entry.
    pub(super) sequence: u32,
    /// An index into the event names of the rules.
    pub(super) name: u32,
    pub(super) file: u32,
    pub(super) line: u64,
    pub(super) reading: Reading,
    /// The range of [`Store::values`].
    values: (usize, usize),
}

#[derive(Clone, Copy, Debug)]
enum Stored {
    Int(i64),
    Bool(bool),
    /// The start and length in [`Store::texts`].
    Text(usize, u32),
    /// A number that is not an `i64`, stored like a text.
    Number(usize, u32),
}

#[derive(Debug, Default)]
pub(super) struct Store {
    pub(super) names: Vec<&'static str>,
    pub(super) files: Vec<String>,
    pub(super) entries: Vec<Entry>,
    /// All fields of the events that may be the earliest violation of a `Never`, by sequence.
    pub(super) details: Table<u32, Vec<(String, String)>>,
    /// Whether the log is the export of a simulation.
    pub(super) is_export: bool,
    pushed: u32,
    values: Vec<(Symbol, Stored)>,
    texts: String,
}

impl Store {
    pub(super) fn new(rules: &RuleSet) -> Self {
        Self { names: rules.events.clone(), ..Self::default() }
    }

    /// Adds an event from a line of the last file. Each field says whether it is a JSON number.
    pub(super) fn push<'a>(
        &mut self,
        at: Time,
        name: usize,
        line: u64,
        fields: impl Iterator<Item = (Symbol, Value<'a>, bool)>,
    ) {
        let start = self.values.len();
        for (field, value, is_number) in fields {
            let stored = match value {
                Value::Int(number) => Stored::Int(number),
                Value::Bool(truth) => Stored::Bool(truth),
                Value::Text(text) => {
                    self.texts.push_str(&text);
                    let stored = if is_number { Stored::Number } else { Stored::Text };
                    stored(self.texts.len() - text.len(), text.len() as u32)
                }
            };
            self.values.push((field, stored));
        }
        let name = name as u32;
        let file = self.files.len() as u32 - 1;
        let sequence = self.pushed;
        let values = (start, self.values.len());
        self.entries.push(Entry {
            at,
            rival_at: at,
            sequence,
            name,
            file,
            line,
            reading: Reading::Both,
            values,
        });
        self.pushed += 1;
    }

    fn values(&self, event: EventIndex) -> &[(Symbol, Stored)] {
        let (start, end) = self.entries[event as usize].values;
        &self.values[start..end]
    }

    fn load(&self, stored: Stored) -> Value<'_> {
        match stored {
            Stored::Int(number) => Value::Int(number),
            Stored::Bool(truth) => Value::Bool(truth),
            Stored::Text(start, length) | Stored::Number(start, length) => {
                Value::Text(self.texts[start..][..length as usize].into())
            }
        }
    }
}

impl Events for Store {
    fn time(&self, event: EventIndex) -> Time {
        self.entries[event as usize].at
    }

    fn name(&self, event: EventIndex) -> &str {
        self.names[self.entries[event as usize].name as usize]
    }

    fn field(&self, event: EventIndex, field: &Field) -> Option<Value<'_>> {
        let (_, stored) = self.values(event).iter().find(|(name, _)| *name == field.symbol)?;
        Some(self.load(*stored))
    }

    fn is_logged_number(&self, event: EventIndex, field: &Field) -> bool {
        let stored = self.values(event).iter().find(|(name, _)| *name == field.symbol);
        matches!(stored, Some((_, Stored::Int(_) | Stored::Number(..))))
    }

    fn details(&self, event: EventIndex) -> Vec<(String, String)> {
        self.details.get(&self.entries[event as usize].sequence).cloned().unwrap_or_default()
    }

    /// The id of the citation is the line number.
    fn cite(&self, event: EventIndex) -> Citation {
        let Entry { at, file, line, .. } = self.entries[event as usize];
        let fields = self.values(event).iter().map(|(name, it)| (name, self.load(*it)));
        let name = self.name(event);
        let file = &self.files[file as usize];
        let says = format!("{} at {file}:{line}", describe_event(name, fields));
        Citation { event: EventId(line as u32), at, node: None, says }
    }

    fn has_unix_times(&self) -> bool {
        !self.is_export
    }

    fn format_time(&self, time: Time) -> String {
        format_time(time)
    }
}
