//! Parsed rules, and the interface through which they read events.
//!
//! ```text
//!   Precedes(first: "paid", then: ["shipped", (name: "picked", where: {…})], per: "order")
//!   └ Kind          └ group 0     └ group 1: two selectors                   └ the key
//! ```
//!
//! Every kind of rule is a list of selectors in numbered groups, so selecting events and grouping
//! them by key is written once.

use super::{
    SOURCE,
    commits::WatchedTable,
    condition::{Condition, Input},
    query::RuleQuery,
    value::{FixedPoint, Value},
};
use crate::{
    base::{
        quantity::Probability,
        symbol::{Symbol, intern},
        text::source::Span,
    },
    checkers::{Citation, prelude::*},
};
use std::ops::{Bound, RangeBounds as _};

/// The position of an event in its source.
pub(crate) type EventIndex = u32;

/// The events of a run or a log, in the order in which they occurred.
pub(crate) trait Events {
    fn time(&self, event: EventIndex) -> Time;
    fn name(&self, event: EventIndex) -> &str;
    fn field(&self, event: EventIndex, field: &Field) -> Option<Value<'_>>;
    fn cite(&self, event: EventIndex) -> Citation;

    /// Returns whether a log wrote a field as a number, whose spelling [`Value`] does not keep.
    fn is_logged_number(&self, _event: EventIndex, _field: &Field) -> bool {
        false
    }

    /// Returns the names and values of all fields of an event that violates a `Never`.
    fn details(&self, _event: EventIndex) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Returns whether times count from the Unix epoch instead of the start of a run.
    fn has_unix_times(&self) -> bool {
        false
    }

    fn format_time(&self, time: Time) -> String {
        time.to_string()
    }
}

/// The rules of a scenario or a rules file.
#[derive(Debug, Default)]
pub(crate) struct RuleSet {
    pub(super) rules: Vec<Rule>,
    /// The distinct event names that the rules mention.
    pub(super) events: Vec<&'static str>,
    /// The distinct tables that their queries read.
    pub(super) tables: Vec<WatchedTable>,
}

impl RuleSet {
    /// Returns the position of a name in `events`, to which it adds a new one.
    pub(super) fn name_index(&mut self, name: &str) -> usize {
        self.events.iter().position(|known| *known == name).unwrap_or_else(|| {
            self.events.push(intern(name));
            self.events.len() - 1
        })
    }

    /// Creates a selector for all events of a name.
    pub(super) fn selector(&mut self, name: &str, span: Span, group: u32) -> Selector {
        let name = intern(name);
        let name_index = self.name_index(name);
        let filters = Vec::new();
        let inputs = Vec::new();
        Selector { name, name_index, span, group, filters, condition: None, inputs }
    }
}

#[derive(Debug)]
pub(super) struct Rule {
    /// The name with its prefix: `rules.charged_once`.
    pub(super) property: &'static str,
    pub(super) kind: Kind,
    pub(super) selectors: Vec<Selector>,
    /// The fields whose values form the key. The rule applies to each key separately.
    pub(super) per: Vec<Field>,
    /// The numeric field of `Increasing` and `TotalsEqual`.
    pub(super) field: Option<Field>,
    /// The query of `Always` and `Finally`.
    pub(super) query: Option<RuleQuery>,
    /// If it forbids only failures of handlers, their `started` events in [`RuleSet::events`].
    pub(super) starts: Vec<usize>,
    /// If it can fail only when two executions share its key, the handlers that cause its events.
    pub(super) causes: Vec<Symbol>,
    /// The line on which its SQL compares a value with NULL.
    pub(super) null_comparison: Option<usize>,
    /// The rule in its author's words.
    pub(super) sentence: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    AtMostOnce,
    Precedes,
    LeadsTo { within: Option<Duration>, after_faults: bool, share: Option<Probability> },
    Exclusive,
    Never { trust_names: bool },
    Increasing { strictly: bool },
    TotalsEqual,
    Sometimes,
    Always,
    Finally { trust_names: bool },
}

/// Selects the events of one name that pass all filters and the condition.
#[derive(Debug)]
pub(super) struct Selector {
    pub(super) name: &'static str,
    /// The position of the name in [`RuleSet::events`].
    pub(super) name_index: usize,
    pub(super) span: Span,
    /// The argument that lists this selector, or its entry in `Exclusive`.
    pub(super) group: u32,
    pub(super) filters: Vec<Filter>,
    pub(super) condition: Option<Condition>,
    /// The fields that the condition or the rule's query reads, in its order.
    pub(super) inputs: Vec<Input>,
}

/// A field that a rule mentions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    pub(super) name: &'static str,
    pub(super) symbol: Symbol,
    pub(super) span: Span,
}

impl Field {
    pub(super) fn new(name: &str, span: Span) -> Self {
        let symbol = Symbol::new(name);
        Self { name: symbol.as_str(), symbol, span }
    }

    /// Creates a field that no text mentions.
    pub(crate) fn named(name: &str) -> Self {
        Self::new(name, Span { start: 0, end: 0 })
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }
}

#[derive(Debug)]
pub(super) struct Filter {
    pub(super) field: Field,
    pub(super) test: Test,
    /// The test in words, such as `below 0`.
    pub(super) description: String,
}

#[derive(Debug)]
pub(super) enum Test {
    Among { values: Vec<Literal>, is_negated: bool },
    Range(Bound<FixedPoint>, Bound<FixedPoint>),
}

/// A value in a filter.
#[derive(Debug)]
pub(super) struct Literal {
    pub(super) value: Value<'static>,
    /// Set if it is written as a number, which also equals a text such as `"19.90"`.
    pub(super) number: Option<FixedPoint>,
    /// Set if it is written as a field. The text itself still matches, since logs can contain it.
    pub(super) reference: Option<Reference>,
    pub(super) span: Span,
}

/// A value written as `"$field"` or `"-$field"`, which stands for that field of the same event.
#[derive(Debug)]
pub(super) struct Reference {
    pub(super) field: Field,
    pub(super) is_negated: bool,
}

impl Reference {
    fn equals(&self, value: &Value<'_>, other: &Value<'_>) -> bool {
        match (value.plain_number(), other.plain_number()) {
            (Some(a), Some(b)) if self.is_negated => {
                a.checked_add(b) == Some(FixedPoint::default())
            }
            _ => !self.is_negated && value == other,
        }
    }
}

impl Selector {
    /// Returns each value with a reference: its filter and text, and the field that it refers to.
    pub(super) fn references(&self) -> impl Iterator<Item = ((&Filter, &Literal), &Field)> {
        self.filters.iter().flat_map(|filter| {
            let values = match &filter.test {
                Test::Among { values, .. } => values.as_slice(),
                Test::Range(..) => &[],
            };
            values.iter().filter_map(move |it| Some(((filter, it), &it.reference.as_ref()?.field)))
        })
    }

    /// Returns the field of each filter, and then each input.
    pub(super) fn tested_fields(&self) -> impl Iterator<Item = &Field> + Clone {
        let filtered = self.filters.iter().map(|filter| &filter.field);
        filtered.chain(self.inputs.iter().map(|input| &input.field))
    }

    /// Returns all fields that the selector reads.
    pub(super) fn fields(&self) -> impl Iterator<Item = &Field> {
        self.tested_fields().chain(self.references().map(|(_, field)| field))
    }
}

impl Filter {
    /// Returns whether an event whose field has this value passes, or `None` if the test needs a
    /// number and gets none. A logged number also equals a text such as `"19.90"`.
    pub(super) fn accepts(
        &self,
        value: &Value<'_>,
        events: &(impl Events + ?Sized),
        event: EventIndex,
    ) -> Option<bool> {
        let (values, is_negated) = match &self.test {
            Test::Among { values, is_negated } => (values, *is_negated),
            Test::Range(low, high) => return Some((*low, *high).contains(&value.number()?)),
        };
        let equals = |literal: &Literal| match (value, &literal.value, literal.number) {
            (Value::Text(_), _, Some(number)) => value.plain_number() == Some(number),
            (_, Value::Text(_), None) if *value != literal.value => {
                let number = literal.value.plain_number();
                number.is_some()
                    && number == value.number()
                    && events.is_logged_number(event, &self.field)
            }
            _ => *value == literal.value,
        };
        let equals_field = |reference: &Reference| {
            events.field(event, &reference.field).is_some_and(|it| reference.equals(value, &it))
        };
        let matches = |it: &Literal| equals(it) || it.reference.as_ref().is_some_and(equals_field);
        Some(values.iter().any(matches) != is_negated)
    }
}

impl Kind {
    /// Returns the name in scenarios, which is also the failure kind.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::AtMostOnce => "AtMostOnce",
            Self::Precedes => "Precedes",
            Self::LeadsTo { .. } => "LeadsTo",
            Self::Exclusive => "Exclusive",
            Self::Never { .. } => "Never",
            Self::Increasing { .. } => "Increasing",
            Self::TotalsEqual => "TotalsEqual",
            Self::Sometimes => "Sometimes",
            Self::Always => "Always",
            Self::Finally { .. } => "Finally",
        }
    }

    /// Returns whether ending a run early can violate the rule.
    pub(super) fn is_eventual(self) -> bool {
        matches!(self, Self::LeadsTo { .. } | Self::TotalsEqual | Self::Finally { .. })
    }

    /// Returns whether a violation rests on a missing event, which an unreadable one may have been.
    pub(super) fn is_violated_by_absence(self) -> bool {
        self.is_eventual() || self == Self::Precedes
    }

    pub(super) fn exercised_by(self) -> &'static str {
        match self {
            Self::AtMostOnce | Self::Exclusive | Self::TotalsEqual => {
                "events that the rule selects"
            }
            Self::Precedes => "events that `then` selects",
            Self::LeadsTo { .. } => "obligations that were met, or whose deadline passed",
            Self::Never { .. } => {
                "events that the filters test, or runs of the handler whose failures it forbids; without filters, any work"
            }
            Self::Increasing { .. } => "events that follow another with the same key",
            Self::Sometimes => "the event, in at least one seed of a sweep",
            Self::Always => "commits to the tables that the query reads",
            Self::Finally { .. } => "commits to the tables that the query reads, and its events",
        }
    }
}

impl Rule {
    /// Returns a rule without a key, a numeric field or a query.
    pub(super) fn new(property: &'static str, kind: Kind, selectors: Vec<Selector>) -> Self {
        let per = Vec::new();
        let starts = Vec::new();
        Self {
            property,
            kind,
            selectors,
            per,
            field: None,
            query: None,
            starts,
            causes: Vec::new(),
            null_comparison: None,
            sentence: None,
        }
    }

    pub(super) fn info(&self) -> PropertyInfo {
        let demands = intern(&self.sentence.clone().unwrap_or_else(|| self.definition()));
        let exercised_by = self.kind.exercised_by();
        PropertyInfo { name: self.property, demands, exercised_by, source: SOURCE }
    }

    pub(super) fn trusts_names(&self) -> bool {
        matches!(self.kind, Kind::Never { trust_names: true } | Kind::Finally { trust_names: true })
    }

    /// Returns whether the monitor finds a violation in a prefix of a run, regardless of timing.
    pub(super) fn is_safety(&self) -> bool {
        let is_timed = |it: &Selector| it.condition.as_ref().is_some_and(|it| it.is_timed);
        !self.kind.is_eventual()
            && !matches!(self.kind, Kind::Sometimes | Kind::Always)
            && !self.selectors.iter().any(is_timed)
    }

    pub(super) fn group(&self, group: u32) -> impl Iterator<Item = &Selector> {
        self.selectors.iter().filter(move |selector| selector.group == group)
    }

    pub(super) fn group_count(&self) -> u32 {
        self.selectors.last().map_or(0, |selector| selector.group + 1)
    }

    /// Describes a group, such as `shipped or refunded (amount above 0)`.
    pub(super) fn describe_group(&self, group: u32) -> String {
        let describe = |selector: &Selector| {
            let filter = |filter: &Filter| format!("{} {}", filter.field.name, filter.description);
            let condition = selector.condition.iter().map(|it| it.text.clone());
            with_details(selector.name, selector.filters.iter().map(filter).chain(condition))
        };
        self.group(group).map(describe).collect::<Vec<_>>().join(" or ")
    }

    fn definition(&self) -> String {
        let first = self.describe_group(0);
        let second = self.describe_group(1);
        let field = self.field.map_or("", |field| field.name);
        let query = self.query.as_ref().map_or("", |query| &query.text);
        let definition = match self.kind {
            Kind::AtMostOnce => format!("{first} occurs at most once"),
            Kind::Precedes => format!("{second} occurs only after {first}"),
            Kind::LeadsTo { within, share, .. } => {
                let limit = within.map_or_else(String::new, |limit| format!(" within {limit}"));
                let share =
                    share.map_or_else(String::new, |it| format!(" in at least {it} of cases"));
                format!("{first} is followed by {second}{limit}{share}")
            }
            Kind::Exclusive => {
                let all: Vec<_> =
                    (0..self.group_count()).map(|it| self.describe_group(it)).collect();
                format!("at most one of these occurs: {}", all.join("; "))
            }
            Kind::Never { .. } => format!("{first} never occurs"),
            Kind::Increasing { strictly: true } => format!("{field} of {first} always increases"),
            Kind::Increasing { strictly: false } => format!("{field} of {first} never decreases"),
            Kind::TotalsEqual => format!("{field} has the same total in {first} as in {second}"),
            Kind::Sometimes => format!("{first} occurs in some seed"),
            Kind::Always => format!("after each commit, this query returns no rows: {query}"),
            Kind::Finally { .. } => format!("at the end, this query returns no rows: {query}"),
        };
        match self.per.iter().map(|field| field.name).collect::<Vec<_>>().as_slice() {
            [] => definition,
            per => format!("for each {}, {definition}", per.join(" and ")),
        }
    }
}

/// Formats `name (detail, detail)`, or only the name if there are no details.
pub(super) fn with_details(name: &str, details: impl Iterator<Item = String>) -> String {
    match details.collect::<Vec<_>>().as_slice() {
        [] => name.to_owned(),
        details => format!("{name} ({})", details.join(", ")),
    }
}
