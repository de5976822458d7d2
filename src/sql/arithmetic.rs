//! Exact arithmetic on integers, decimals, timestamps and intervals.
//!
//! ```text
//!   scale of a + b, a - b, a % b    the larger scale
//!   scale of a * b                  the sum of the scales
//!   scale of a / b                  at least 16 significant digits, as in PostgreSQL
//! ```
//!
//! Limits: a decimal result of more than 33 digits is an error and is never rounded.

use super::{Error, Value, types::Type};
use crate::base::fields::spelling::{DAY, Decimal, TIMESTAMPS, divide_rounding};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

use Operator::*;

impl Operator {
    pub(super) fn sign(self) -> &'static str {
        ["+", "-", "*", "/", "%"][self as usize]
    }

    /// The type of the result, if the operator exists.
    pub(super) fn result(self, left: Type, right: Type) -> Option<Type> {
        use Type::{Interval, Timestamp};
        match (left, self, right) {
            _ if left.is_number() && right.is_number() => Some(left.max(right)),
            (Timestamp, Add | Subtract, Interval) | (Interval, Add, Timestamp) => Some(Timestamp),
            (Timestamp, Subtract, Timestamp) | (Interval, Add | Subtract, Interval) => {
                Some(Interval)
            }
            (Interval, Multiply | Divide, number) | (number, Multiply, Interval) => {
                number.is_number().then_some(Interval)
            }
            _ => None,
        }
    }

    /// An integer result must fit `width`, unless a field has supplied a wider operand.
    pub(super) fn apply(self, left: Value, right: Value, width: Type) -> Result<Value, Error> {
        let spelled = |value: Value| match &value {
            Value::Text(text) => Value::guess(text).unwrap_or(value),
            _ => value,
        };
        let left = spelled(left);
        let right = spelled(right);
        if left.is_null() || right.is_null() {
            return Ok(Value::Null);
        }
        let result = (self.result(left.kind(), right.kind()))
            .ok_or_else(|| Type::no_operator(left.kind(), self.sign(), right.kind()))?;
        if matches!(self, Divide | Remainder) && right.normalized() == Value::Int(0) {
            return Err(Error::new("22012", "division by zero"));
        }
        if let (&Value::Int(a), &Value::Int(b)) = (&left, &right) {
            let is_narrow = width.is_integer() && width.holds(a) && width.holds(b);
            let width = if is_narrow { width } else { Type::Int8 };
            let number = self.on_integers(a.into(), b.into()).and_then(|n| n.try_into().ok());
            let number = number.filter(|number| width.holds(*number));
            return number.map(Value::Int).ok_or_else(|| width.out_of_range());
        }
        match (left.as_decimal(), right.as_decimal()) {
            (Some(a), Some(b)) => self.on_decimals(a, b).map(Value::Numeric).ok_or_else(too_long),
            _ => self.on_times(&left, &right).ok_or_else(|| result.out_of_range()),
        }
    }

    fn on_integers(self, a: i128, b: i128) -> Option<i128> {
        match self {
            Add => a.checked_add(b),
            Subtract => a.checked_sub(b),
            Multiply => a.checked_mul(b),
            Divide => a.checked_div(b),
            Remainder => a.checked_rem(b),
        }
    }

    fn on_decimals(self, a: Decimal, b: Decimal) -> Option<Decimal> {
        let scale = a.scale().max(b.scale());
        match self {
            Multiply => Decimal::new(a.digits().checked_mul(b.digits())?, a.scale() + b.scale()),
            Divide => divide(a, b),
            _ => Decimal::new(self.on_integers(rescale(a, scale)?, rescale(b, scale)?)?, scale),
        }
    }

    fn on_times(self, left: &Value, right: &Value) -> Option<Value> {
        use Value::{Interval, Timestamp};
        let day = i128::from(DAY);
        let interval = |days: i128, micros: i128| {
            Some(Interval { days: days.try_into().ok()?, micros: micros.try_into().ok()? })
        };
        match (left, right) {
            (&Timestamp(a), &Timestamp(b)) => {
                let micros = i128::from(a) - i128::from(b);
                interval(micros / day, micros % day)
            }
            (&Timestamp(time), &Interval { days, micros })
            | (&Interval { days, micros }, &Timestamp(time)) => {
                let length = i128::from(days) * day + i128::from(micros);
                let time = self.on_integers(time.into(), length)?.try_into().ok()?;
                TIMESTAMPS.contains(&time).then_some(Timestamp(time))
            }
            (&Interval { days: a, micros: b }, &Interval { days: c, micros: d }) => interval(
                self.on_integers(a.into(), c.into())?,
                self.on_integers(b.into(), d.into())?,
            ),
            (&Interval { days, micros }, number) | (number, &Interval { days, micros }) => {
                let number = number.normalized().as_decimal()?;
                let digits = number.digits();
                let unit = 10_i128.checked_pow(number.scale())?;
                let (times, over) = match self {
                    Divide => (unit * digits.signum(), digits.abs()),
                    _ => (digits, unit),
                };
                // The fraction of a day moves to the time.
                let days = i128::from(days).checked_mul(times)?;
                let rest = (days % over).checked_mul(day)?;
                let micros = i128::from(micros).checked_mul(times)?.checked_add(rest)?;
                interval(days / over, divide_rounding(micros, over))
            }
            _ => None,
        }
    }
}

pub(super) fn too_long() -> Error {
    let limit = Decimal::DIGITS_MAX;
    Error::new("54000", format!("a numeric has more than {limit} digits; round it with a cast"))
}

/// Returns the digits at another scale, rounded.
pub(super) fn rescale(number: Decimal, scale: u32) -> Option<i128> {
    let factor = 10_i128.checked_pow(scale.abs_diff(number.scale()));
    match number.digits() {
        0 => Some(0),
        digits if scale >= number.scale() => digits.checked_mul(factor?),
        digits => Some(factor.map_or(0, |factor| divide_rounding(digits, factor))),
    }
}

pub(super) fn compare(a: Decimal, b: Decimal) -> Ordering {
    // At most one side is scaled up, and if it overflows it has the larger magnitude.
    let scale = a.scale().max(b.scale());
    let digits = |n: Decimal| rescale(n, scale).unwrap_or(n.digits().signum() * i128::MAX);
    digits(a).cmp(&digits(b))
}

/// The position and the value of the first digit in base 10,000, which decide a quotient's scale.
fn leading_group(number: Decimal) -> (i32, u128) {
    let digits = number.digits().unsigned_abs();
    let Some(log) = digits.checked_ilog10() else { return (0, 0) };
    let position = (log as i32 - number.scale() as i32).div_euclid(4);
    let shift = number.scale() as i32 + 4 * position;
    let factor = 10_u128.pow(shift.unsigned_abs());
    (position, if shift < 0 { digits * factor } else { digits / factor })
}

fn divide(a: Decimal, b: Decimal) -> Option<Decimal> {
    let (a_position, a_group) = leading_group(a);
    let (b_position, b_group) = leading_group(b);
    let position = a_position - b_position - i32::from(a_group <= b_group);
    let scale = ((16 - 4 * position).max(0) as u32).max(a.scale()).max(b.scale());
    let dividend = a.digits().abs();
    let divisor = b.digits().abs();
    let mut quotient = dividend / divisor;
    let mut rest = dividend % divisor;
    for _ in 0..scale - a.scale() + b.scale() {
        quotient = quotient.checked_mul(10)?.checked_add(rest * 10 / divisor)?;
        rest = rest * 10 % divisor;
    }
    let quotient = quotient.checked_add(divide_rounding(rest, divisor))?;
    Decimal::new(quotient * a.digits().signum() * b.digits().signum(), scale)
}
