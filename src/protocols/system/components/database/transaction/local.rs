//! The arithmetic and conditions of keyed actions.
//!
//! They work on a handler's fields in a service, and on a row's columns in a database.

use crate::protocols::system::{
    model::{op::Op, values::Reason},
    prelude::*,
    settings::{Assignments, Condition},
};

/// Runs an operation that involves no table on a handler's fields.
pub(crate) fn run_local(op: &Op, fields: &mut Fields) -> Result<(), Reason> {
    match *op {
        Op::Set(ref values) => *fields = assigned(fields.clone(), values, fields)?,
        Op::Add { field, by, min, max, .. } => {
            fields.set(field, sum(fields.get(field), by.evaluate(fields), min, max)?);
        }
        Op::Require { field, is, .. } => require(fields.get(field), is, fields)?,
        _ => unreachable!("other operations need a database"),
    }
    Ok(())
}

pub(super) fn assigned(
    mut row: Fields,
    values: &Assignments,
    fields: &Fields,
) -> Result<Fields, Reason> {
    for (column, value) in values.iter() {
        row.set(column, value.evaluate(fields).ok_or(Reason::BadField)?);
    }
    Ok(row)
}

pub(super) fn sum(
    value: Option<Scalar>,
    by: Option<Scalar>,
    min: Option<i64>,
    max: Option<i64>,
) -> Result<Scalar, Reason> {
    let number = |value: Option<Scalar>| value.and_then(Scalar::as_int).ok_or(Reason::BadField);
    let sum = number(value)?.checked_add(number(by)?);
    let allowed = min.unwrap_or(i64::MIN)..=max.unwrap_or(i64::MAX);
    sum.filter(|sum| allowed.contains(sum)).map(Scalar::Int).ok_or(Reason::OutOfRange)
}

pub(super) fn require(
    value: Option<Scalar>,
    condition: Condition,
    fields: &Fields,
) -> Result<(), Reason> {
    let holds = value.and_then(|value| condition.holds(value, fields)).ok_or(Reason::BadField)?;
    if holds { Ok(()) } else { Err(Reason::Requirement) }
}
