//! The `when` of an event selector, and the fields of events as SQL values.
//!
//! ```text
//!   when: "amount > paid" ──▶ [amount, paid] of the event ──▶ true · false · NULL · an error
//! ```
//!
//! A field that an event lacks is NULL. Events carry decimals as texts, which would compare
//! alphabetically, so a text that spells a plain number is that number.

use super::{
    model::{EventIndex, Events, Field, Selector},
    value::Value,
};
use crate::{
    base::{text::source::Span, time::Time},
    sql,
};

/// The column of an event that holds its time, unless it has its own field of that name.
pub(super) const AT: &str = "at";
/// The Unix time of 2026-01-01, at which a run starts.
const RUN_START_NANOS: i64 = 1_767_225_600_000_000_000;

/// An expression over the fields in [`Selector::inputs`].
#[derive(Debug)]
pub(super) struct Condition {
    pub(super) expression: sql::Expression,
    /// The text on one line.
    pub(super) text: String,
    pub(super) span: Span,
    /// Whether it may read the time of the event.
    pub(super) is_timed: bool,
}

/// A field that an expression or a query reads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Input {
    pub(super) field: Field,
    /// Whether its spelling needs no confirmation by an event that has it.
    pub(super) is_declared: bool,
}

impl Condition {
    pub(super) fn new(expression: sql::Expression, text: String, span: Span) -> Self {
        let is_timed = expression.reads_clock();
        Self { expression, text, span, is_timed }
    }
}

impl Selector {
    /// Evaluates the selector's `when`, which is true if there is none. `None` is NULL.
    pub(super) fn evaluate(
        &self,
        events: &(impl Events + ?Sized),
        event: EventIndex,
    ) -> Result<Option<bool>, String> {
        let Some(Condition { expression, .. }) = &self.condition else { return Ok(Some(true)) };
        let value = |input: &Input| field_value(events, event, &input.field);
        let values: Vec<_> =
            self.inputs.iter().map(|it| value(it).unwrap_or(sql::Value::Null)).collect();
        let start = if events.has_unix_times() { RUN_START_NANOS } else { 0 };
        let now = i64::try_from(events.time(event).as_nanos()).unwrap_or(i64::MAX) - start;
        match expression.evaluate(&values, now, 0).map_err(|error| error.to_string())? {
            sql::Value::Bool(truth) => Ok(Some(truth)),
            sql::Value::Null => Ok(None),
            other => Err(format!("the result is {other}, not true or false")),
        }
    }

    /// Returns whether an event with the selector's name passes its filters and its `when`.
    pub(super) fn accepts(&self, events: &(impl Events + ?Sized), event: EventIndex) -> bool {
        self.filters.iter().all(|filter| {
            let value = events.field(event, &filter.field);
            value.and_then(|value| filter.accepts(&value, events, event)) == Some(true)
        }) && self.evaluate(events, event) == Ok(Some(true))
    }

    /// Returns an event as a row of a query's relation.
    pub(super) fn row(&self, events: &dyn Events, event: EventIndex) -> sql::Row {
        let value = |Input { field, .. }: &Input| {
            let time = || (field.name == AT).then(|| timestamp(events, events.time(event)));
            field_value(events, event, field).or_else(time).unwrap_or(sql::Value::Null)
        };
        self.inputs.iter().map(value).collect()
    }
}

pub(super) fn timestamp(events: &dyn Events, time: Time) -> sql::Value {
    match events.has_unix_times() {
        true => sql::Value::unix_time(time.as_nanos().into()),
        false => sql::Value::run_time(i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)),
    }
}

fn field_value(
    events: &(impl Events + ?Sized),
    event: EventIndex,
    field: &Field,
) -> Option<sql::Value> {
    let value = events.field(event, field)?;
    Some(match &value {
        Value::Int(number) => sql::Value::Int(*number),
        Value::Bool(truth) => sql::Value::Bool(*truth),
        Value::Text(text) => {
            let is_number = value.plain_number().is_some() || events.is_logged_number(event, field);
            let number = is_number.then(|| sql::Value::numeric(text)).flatten();
            number.unwrap_or_else(|| sql::Value::text(text))
        }
    })
}
