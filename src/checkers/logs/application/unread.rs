//! Accounts for the lines of a log that were not read as events.
//!
//! ```text
//!   other text · a damaged record · no name field ─┬─ contains an event of the rules ──▶ a doubt
//!                                                  └─ otherwise ──▶ counted in a warning
//! ```
//!
//! A name counts as a whole word, except as the name of a JSON field.

use crate::{
    base::text::plural::plural,
    checkers::logs::records::{Record, find_word},
};
use std::fmt;

/// A file and a 1-based line.
#[derive(Clone, Copy)]
pub(crate) struct Position<'a>(pub(crate) &'a str, pub(crate) usize);

impl fmt::Display for Position<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.0, self.1)
    }
}

/// The part of a line in which the name of an event is searched.
pub(crate) enum Mention<'r> {
    Text(&'r str),
    /// Anywhere in the values of a record, or in the text before it.
    Record(&'r Record<'r>),
    /// As a whole value of a record, or in the text before it.
    Value(&'r Record<'r>),
}

impl Mention<'_> {
    fn contains(&self, name: &str) -> bool {
        let is_in = |text: &str| {
            let is_key = |after: &str| {
                after.strip_prefix('"').is_some_and(|it| it.trim_start().starts_with(':'))
            };
            find_word(text, name).any(|at| !is_key(&text[at + name.len()..]))
        };
        match self {
            Self::Text(text) => is_in(text),
            Self::Record(record) => {
                is_in(record.prefix)
                    || record.fields.iter().any(|(_, value)| is_in(&value.unquoted()))
            }
            Self::Value(record) => {
                let mut is_found = is_in(record.prefix);
                _ = record.visit_scalars(&mut String::new(), &mut |_, value| {
                    is_found |= value.unquoted() == name;
                });
                is_found
            }
        }
    }
}

/// The first line that may be an event, and was not read as one.
#[derive(Clone, Debug)]
pub(crate) struct Doubt {
    pub(crate) reason: String,
    /// Whether the line was read as another event, which is right if the log is an export.
    pub(crate) has_other_name: bool,
}

#[derive(Debug)]
pub(crate) struct UnreadLines {
    events: Vec<&'static str>,
    /// One for each of `events`.
    pub(crate) doubts: Vec<Option<Doubt>>,
    /// The first line whose time was taken from another field, because its own is damaged.
    pub(crate) untimed: Option<String>,
    /// The number of lines of each kind, and a description of the first.
    skipped: (u64, String),
    unnamed: (u64, String),
}

impl UnreadLines {
    pub(crate) fn new(events: &[&'static str]) -> Self {
        Self {
            events: events.to_vec(),
            doubts: vec![None; events.len()],
            untimed: None,
            skipped: (0, String::new()),
            unnamed: (0, String::new()),
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.skipped.0 + self.unnamed.0
    }

    pub(crate) fn add_skipped(&mut self, at: Position<'_>, mention: &Mention<'_>, reason: &str) {
        if self.skipped.0 == 0 {
            self.skipped.1 = format!("{at}: {reason}");
        }
        self.skipped.0 += 1;
        self.doubt(mention, &|name| format!("the skipped line {at} may be an event `{name}`"));
    }

    /// Adds a record that has no name field.
    pub(crate) fn add_unnamed(&mut self, at: Position<'_>, mention: &Mention<'_>) {
        if self.unnamed.0 == 0 {
            self.unnamed.1 = at.to_string();
        }
        self.unnamed.0 += 1;
        self.add_misnamed(at, mention);
    }

    /// Adds a record whose name field may be the wrong one.
    pub(crate) fn add_misnamed(&mut self, at: Position<'_>, mention: &Mention<'_>) {
        self.doubt(mention, &|name| {
            format!("{at} contains `{name}`, but not as its name: --name-field selects the field")
        });
    }

    /// Adds a record that has an event in a name field other than the chosen one.
    pub(crate) fn add_hidden(
        &mut self,
        event: usize,
        at: Position<'_>,
        [chosen, other]: [&str; 2],
    ) {
        let name = self.events[event];
        self.doubts[event].get_or_insert_with(|| Doubt {
            reason: format!(
                "{at} has `{name}` in `{other}`, but names are read from `{chosen}`: add \
                 --name-field {chosen}, or --name-field {other}"
            ),
            has_other_name: true,
        });
    }

    /// Adds a line with a flag that may be the end of an event's name, or of a value that a rule tests.
    pub(crate) fn add_flag(&mut self, event: usize, at: Position<'_>, flag: &str) {
        self.doubts[event].get_or_insert_with(|| Doubt {
            reason: format!(
                "{at} has `{flag}` without `=`, which may be part of a name or value: put values \
                 with spaces in double quotes"
            ),
            has_other_name: false,
        });
    }

    pub(crate) fn add_untimed(&mut self, at: Position<'_>, problem: &str) {
        self.untimed.get_or_insert_with(|| format!("{at}: {problem}"));
    }

    fn doubt(&mut self, mention: &Mention<'_>, reason: &dyn Fn(&str) -> String) {
        for (name, doubt) in self.events.iter().zip(&mut self.doubts) {
            if doubt.as_ref().is_none_or(|it| it.has_other_name) && mention.contains(name) {
                *doubt = Some(Doubt { reason: reason(name), has_other_name: false });
            }
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let (count @ 1.., first) = &self.skipped {
            warnings.push(format!("skipped {}; the first is {first}", plural(count, "line")));
        }
        if let (count @ 1.., first) = &self.unnamed {
            let lines = plural(count, "line");
            let have = if *count == 1 { "has" } else { "have" };
            warnings.push(format!(
                "{lines} {have} no event name; the first is {first}: --name-field selects the field"
            ));
        }
        warnings
    }
}
