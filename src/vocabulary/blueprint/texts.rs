//! Finds tests for a text that nothing in a system can write, which are usually misspellings.
//!
//! ```text
//!   workload · seed rows · writes · Let ──flows──▶ status: 'open', 'taken'
//!   status = 'Taken' ──▶ a warning, with the near match
//!   $state < 'done'  ──▶ a warning if `state` comes from an enum, whose order a field has lost
//! ```
//!
//! Limits: a `Program` or a real server may write any text, so a system with one gets no such warning.

use super::{Blueprint, or_intended};
use crate::{
    base::{
        order::Order as _,
        symbol::Symbol,
        table::Set,
        text::{
            diagnostic::{Code, Diagnostic, suggest},
            source::Span,
        },
    },
    sql::{ParameterUse, Schema, TextSource},
};

/// The number of possible texts that a warning lists.
const LISTED_MAX: usize = 8;
const UUID_LENGTH: usize = 36;

#[derive(Clone, Debug, Default)]
pub(crate) struct TextFlows {
    /// Each column or field that gets a text, with its source.
    pub(crate) flows: Vec<(Symbol, TextSource)>,
    /// The flows into columns of tables with a schema.
    pub(crate) stored: Vec<(Symbol, TextSource)>,
    /// What each action's statement requires of a field.
    pub(crate) parameters: Vec<(usize, Symbol, ParameterUse)>,
    /// The tests in handlers, each with its action.
    pub(crate) tests: Vec<(usize, TextTest)>,
    /// The comparisons by order in handlers, each with its action.
    pub(crate) orderings: Vec<(usize, TextOrdering)>,
    /// The comparisons such as `= NULL` in handlers: the action, and the position of its SQL.
    pub(crate) null_comparisons: Vec<(usize, Span)>,
}

/// A test of a column or a field for equality with a literal text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TextTest {
    pub(crate) name: Symbol,
    pub(crate) text: Symbol,
    /// A part of the scenario that contains the text.
    pub(crate) within: Span,
}

/// A comparison by order of a field with a literal text or another field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TextOrdering {
    pub(crate) name: Symbol,
    pub(crate) other: TextSource,
    /// The SQL that contains it.
    pub(crate) within: Span,
}

impl TextFlows {
    /// Returns a name, and every column or field whose text can flow into it.
    fn origins(&self, name: Symbol) -> Vec<Symbol> {
        let mut names = vec![name];
        let mut visited = 0;
        while let Some(&name) = names.get(visited) {
            for &(target, source) in &self.flows {
                if let TextSource::Name(other) = source
                    && target == name
                    && !names.contains(&other)
                {
                    names.push(other);
                }
            }
            visited += 1;
        }
        names
    }

    /// Returns every text that a column or a field can hold, or `None` if that is unknown.
    fn possible(&self, name: Symbol) -> Option<Set<Symbol>> {
        let names = self.origins(name);
        let mut texts = Set::new();
        for (_, source) in self.flows.iter().filter(|(target, _)| names.contains(target)) {
            match *source {
                TextSource::Literal(text) => _ = texts.insert(text),
                TextSource::Name(_) => {}
                TextSource::Unknown => return None,
            }
        }
        Some(texts)
    }
}

impl Blueprint {
    /// Returns the warnings about conditions in handlers and in partial unique indexes.
    pub(crate) fn check_conditions(&self, scenario: &str) -> Vec<Diagnostic> {
        let step_of = |action: usize| Symbol::new(self.code.step_of(action));
        let TextFlows { tests, null_comparisons, .. } = &self.texts;
        let mut tests: Vec<_> =
            tests.iter().map(|&(action, test)| (step_of(action), test)).collect();
        let mut nulls: Vec<_> =
            null_comparisons.iter().map(|&(action, span)| (step_of(action), span)).collect();
        for tables in &self.tables {
            let (Some(schema), Some(within)) = (&tables.schema, tables.schema_literal) else {
                continue;
            };
            let owner = tables.schema_name();
            let texts = schema.index_texts();
            let test = |(name, text)| (owner, TextTest { name, text, within });
            tests.extend(texts.tests.into_iter().map(test));
            nulls.extend(texts.compares_with_null.then_some((owner, within)));
        }
        tests.retain(|(owner, _)| !self.is_intended(owner.as_str()));
        nulls.retain(|(owner, _)| !self.is_intended(owner.as_str()));
        let of_null = |(owner, span): (Symbol, Span)| {
            Diagnostic::warning(Code::BadSetting, span, "a comparison with NULL is never true")
                .label("compares with NULL")
                .help(or_intended("write `IS NULL` or `IS NOT NULL`", owner.as_str()))
        };
        let of_text = |(owner, test): (Symbol, _)| self.check_text(scenario, test, owner.as_str());
        let warnings = tests.into_iter().filter_map(of_text).chain(nulls.into_iter().map(of_null));
        let by_action = self.texts.orderings.chunk_by(|first, second| first.0 == second.0);
        let of_enums = by_action.filter_map(|orderings| {
            orderings.iter().find_map(|&(action, ordering)| {
                self.check_ordering(ordering, step_of(action).as_str())
            })
        });
        warnings.chain(of_enums).collect()
    }

    /// Returns the labels of each enum whose values can flow into a field.
    fn enums_of(&self, field: Symbol) -> Vec<Vec<&'static str>> {
        let names = self.texts.origins(field);
        let schemas = self.tables.iter().filter_map(|database| database.schema.as_deref());
        let tables = schemas.flat_map(Schema::tables);
        tables
            .flat_map(|table| names.iter().filter_map(move |name| table.enum_labels(*name)))
            .collect()
    }

    /// Returns a warning if both sides are labels of an enum, and their texts have another order.
    fn check_ordering(&self, ordering: TextOrdering, owner: &str) -> Option<Diagnostic> {
        let TextOrdering { name, other, within } = ordering;
        if self.is_intended(owner) {
            return None;
        }
        let (lower, higher) = self.enums_of(name).into_iter().find_map(|labels| {
            let literal = match other {
                TextSource::Literal(text) => Some(text.as_str()),
                TextSource::Name(other) if self.enums_of(other).contains(&labels) => None,
                TextSource::Name(_) | TextSource::Unknown => return None,
            };
            misordered_pair(&labels, literal)
        })?;
        let message = format!(
            "the field `{name}` is a text, so '{higher}' is less than '{lower}', unlike in its enum"
        );
        let fix = "compare the column in a statement, list the labels with IN";
        let warning = Diagnostic::warning(Code::BadSetting, within, message);
        Some(warning.label("orders by text").help(or_intended(fix, owner)))
    }

    /// Returns a warning if nothing can write the text. `owner` is the step or rule with the test.
    pub(crate) fn check_text(
        &self,
        scenario: &str,
        test: TextTest,
        owner: &str,
    ) -> Option<Diagnostic> {
        let TextTest { name, text, within } = test;
        if self.has_opaque_writers() || may_be_converted(text.as_str()) {
            return None;
        }
        let possible = self.texts.possible(name).filter(|texts| !texts.contains(&text))?;
        // A field without any source belongs to a handler that this workload does not call.
        if possible.is_empty() && !self.has_column(name) {
            return None;
        }
        let mut possible: Vec<&str> = possible.iter().map(|text| text.as_str()).collect();
        possible.order();
        let span = position_of(text.as_str(), within, scenario);
        // SQL has texts in single quotes, and RON in double ones.
        let quote = if span.of(scenario) == format!("\"{text}\"") { '"' } else { '\'' };
        let listed: Vec<String> =
            possible.iter().take(LISTED_MAX).map(|text| format!("{quote}{text}{quote}")).collect();
        let help = match suggest(text.as_str(), possible.iter().copied()) {
            Some(near) => Some(format!("did you mean {quote}{near}{quote}?")),
            None if possible.is_empty() => None,
            None if LISTED_MAX < possible.len() => {
                Some(format!("it can be {}, …", listed.join(", ")))
            }
            None => Some(format!("it can be {}", listed.join(", "))),
        };
        let message = format!("nothing in this system can set `{name}` to '{text}'");
        let mut warning = Diagnostic::warning(Code::BadSetting, span, message).label("never equal");
        warning.help.extend(help);
        Some(warning.help(or_intended("correct the text here or where it is written", owner)))
    }

    fn has_column(&self, name: Symbol) -> bool {
        self.tables.iter().any(|database| {
            let mut tables = database.schema.iter().flat_map(|schema| schema.tables());
            tables.any(|table| table.column_names().contains(&name))
                || database.keyed.iter().any(|table| table.columns.contains(&name))
        })
    }
}

/// Finds two labels, in their enum's order, whose texts have the opposite order. One of them must be
/// `literal`, if there is one.
fn misordered_pair<'a>(labels: &[&'a str], literal: Option<&str>) -> Option<(&'a str, &'a str)> {
    labels.iter().enumerate().find_map(|(index, &lower)| {
        let mut later = labels[index + 1..].iter().copied();
        let higher = later.find(|&higher| {
            higher < lower && literal.is_none_or(|text| text == lower || text == higher)
        })?;
        Some((lower, higher))
    })
}

/// Returns whether a text may stand for a number, a time, a truth value or a uuid.
fn may_be_converted(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit() || matches!(first, '-' | '+' | '.'))
        && !text.contains('_')
        || ["true", "false", "t", "f"].contains(&text)
        || text.len() == UUID_LENGTH
}

/// Returns the first occurrence of a quoted text within a span, or else that span.
fn position_of(text: &str, within: Span, scenario: &str) -> Span {
    let find = |quote: char| within.of(scenario).find(&format!("{quote}{text}{quote}"));
    find('\'').or_else(|| find('"')).map_or(within, |offset| {
        let start = within.start + offset;
        Span { start, end: start + text.len() + 2 }
    })
}
