//! Describes a violation of linearizability by the calls that conflict.
//!
//! ```text
//!   ├─write 2─┤  ├─read 1─┤                    a stale read
//!   ├─read 2─┤   ├─read 1─┤                    the reads went back in time
//!   ├─cas 1→2─┤  ├─cas 1→3─┤                   a lost update
//! ```
//!
//! An anomaly is named only if the calls prove it: the older value had a single source, and was in
//! the register before the newer one. Any other violation lists the calls of its proof. This is
//! only text, so it changes no fingerprint.

use super::key_name;
use crate::{
    base::text::plural::join_with_and,
    checkers::history::calls::{Action, Call, History, Observed, Value},
};

/// The number of conflicting calls that a sentence names.
const NAMED_CALLS_MAX: usize = 3;

/// A response that no order of an object's calls explains.
pub(super) struct Conflict<'a> {
    pub(super) history: &'a History,
    /// The object's calls up to the response.
    pub(super) calls: &'a [Call],
    /// The object's value before these calls, if it is a register.
    pub(super) initial: Option<Value>,
    /// The completed calls that the proof needs.
    pub(super) proof: &'a [Call],
    pub(super) last: Call,
    /// The responses that would have been linearizable.
    pub(super) legal: &'a [String],
}

impl Conflict<'_> {
    pub(super) fn describe(&self) -> String {
        let anomaly = match (self.initial, self.last.action) {
            (Some(initial), Action::Read(Observed::One(value))) => self.wrong_read(initial, value),
            (Some(initial), Action::Cas { expected, .. }) => self.lost_update(initial, expected),
            _ => None,
        };
        anomaly.unwrap_or_else(|| self.list_calls())
    }

    fn wrong_read(&self, initial: Value, value: Value) -> Option<String> {
        let read = format!(
            "{} read {} from {} at {}",
            self.caller(&self.last),
            self.text(value),
            key_name(self.history, self.last.key),
            self.end(&self.last)
        );
        if value != initial && !self.was_ever_written(value) {
            return Some(format!("{read}, a value that no call had written there"));
        }
        if !self.has_one_source(initial, value) {
            return None;
        }

        let replaced_it = |newer: &&Call| {
            let showed_it =
                |older: &Call| value_after(older) == Some(value) && older.came_before(newer);
            value_after(newer).is_some_and(|other| other != value)
                && newer.came_before(&self.last)
                && (value == initial || self.calls.iter().any(showed_it))
        };
        let newer = self.proof.iter().rfind(replaced_it)?;
        let (verb, anomaly) = match newer.action {
            Action::Read(_) => ("read", "the reads went back in time"),
            _ => ("written", "a stale read"),
        };
        Some(format!(
            "{read}, after {} had {verb} {} at {}: {anomaly}",
            self.caller(newer),
            self.text(value_after(newer)?),
            self.end(newer)
        ))
    }

    fn lost_update(&self, initial: Value, expected: Value) -> Option<String> {
        let replaced_it_too = |other: &&Call| {
            **other != self.last
                && matches!(other.action, Action::Cas { expected: old, .. } if old == expected)
        };
        let other = self.proof.iter().find(replaced_it_too)?;
        let change = |call: &Call| {
            let new = self.text(value_after(call)?);
            Some(format!("{} to {new} at {}", self.caller(call), self.end(call)))
        };
        self.has_one_source(initial, expected).then_some(())?;
        Some(format!(
            "two compare-and-sets changed {} from {}, that of {} and that of {}: a lost update",
            key_name(self.history, self.last.key),
            self.text(expected),
            change(other)?,
            change(&self.last)?
        ))
    }

    fn list_calls(&self) -> String {
        let name = |call: &Call| {
            let action = self.history.format_action(call.action);
            format!("`{action}` by {} at {}", self.caller(call), self.end(call))
        };
        let object = key_name(self.history, self.last.key);
        let mut sentence =
            format!("no order of the calls on {object} explains {}", name(&self.last));

        let others: Vec<&Call> = self.proof.iter().filter(|call| **call != self.last).collect();
        let (earlier, latest) = others.split_at(others.len().saturating_sub(NAMED_CALLS_MAX));
        let mut names: Vec<String> = latest.iter().map(|call| name(call)).collect();
        if !earlier.is_empty() {
            names.push(format!("{} more", earlier.len()));
        }
        if !names.is_empty() {
            sentence += &format!(", given {}", join_with_and(&names));
        }
        if !self.legal.is_empty() {
            sentence += &format!("; linearizability allows {}", self.legal.join(" or "));
        }
        sentence
    }

    /// Returns whether the register can have got a value only once: initially, or by one call.
    fn has_one_source(&self, initial: Value, value: Value) -> bool {
        let writes = self.calls.iter().filter(|call| writes(call, value)).count();
        writes + usize::from(value == initial) == 1
    }

    /// Returns whether an earlier call wrote a value. It looks at the whole history, because a
    /// proof may begin in its middle.
    fn was_ever_written(&self, value: Value) -> bool {
        self.history.calls.iter().any(|call| {
            call.key == self.last.key
                && call.invoked.rank < self.last.end_rank()
                && writes(call, value)
        })
    }

    fn caller(&self, call: &Call) -> String {
        self.history.whose.name(call.process)
    }

    fn end(&self, call: &Call) -> String {
        self.history.when(call.ended.unwrap_or(call.invoked))
    }

    fn text(&self, value: Value) -> String {
        self.history.names.text(value)
    }
}

fn writes(call: &Call, value: Value) -> bool {
    !call.action.only_observes() && value_after(call) == Some(value)
}

/// Returns the value that a register holds when a call has taken effect.
fn value_after(call: &Call) -> Option<Value> {
    match call.action {
        Action::Read(Observed::One(value))
        | Action::Write(value)
        | Action::Cas { new: value, .. } => Some(value),
        _ => None,
    }
}
