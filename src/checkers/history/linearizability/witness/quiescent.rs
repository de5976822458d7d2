//! Starts proofs at quiescent points, where no call is pending and the object's state is known.
//!
//! ```text
//!   ├ acquire ┤├ release ┤├ acquire ┤├ release ┤ │ ├ acquire ┤├ acquire ┤
//!                                                └ free in every order of the earlier calls,
//!                                                  so the proof needs only two calls
//! ```
//!
//! Few calls lie between two quiescent points. The possible values at the second are found by
//! testing whether a read of each candidate would be legal there, and the history is illegal once
//! none remains. The proof starts at the last point whose suffix is illegal for every starting
//! value, or else at the last point with only one possible value.
//!
//! Limits: registers and locks only. An indeterminate call stays pending forever, unless its effect
//! is never observed.

use crate::base::order::Order as _;
use crate::checkers::history::{
    ModelConfig,
    calls::{Action, Call, EventPosition, History, Observed, Value},
    linearizability::{
        ObjectVerdict, check_object,
        models::{FREE, HELD, Model},
        relevant_calls,
    },
};

/// A non-linearizable part of a history that starts at a quiescent point, where no call is pending.
pub(super) struct QuiescentSuffix {
    /// The object's state at that point, in the format of [`ModelConfig::initial`].
    pub(super) state: Vec<Value>,
    /// The calls from that point up to the violation.
    pub(super) calls: Vec<Call>,
}

/// Limits on the calls between two quiescent points and on the possible values at each.
const CALLS_MAX: usize = 64;
const VALUES_MAX: usize = 8;

/// Finds the last usable quiescent point before the violation.
pub(super) fn find_suffix(
    history: &History,
    calls: &[Call],
    config: &ModelConfig,
) -> Option<QuiescentSuffix> {
    if !matches!(config.model, Model::Register | Model::CasRegister | Model::Mutex) {
        return None;
    }
    let calls = relevant_calls(history, calls);
    let mut possible = vec![config.initial_value()];
    let mut certain = (config.initial_value(), 0);
    let mut points = Vec::new();
    let mut from = 0;
    while from < calls.len() {
        let to = from + next_quiescent_point(&calls[from..])?;
        let segment = &calls[from..to];
        points.push(from);
        if possible.len() == 1 {
            certain = (possible[0], from);
        }
        possible = possible_values_after(history, segment, &possible, config)?;
        if possible.is_empty() {
            let calls = &calls[..to];
            let mut recent = points.iter().rev().take(POINTS_MAX).map(|since| &calls[*since..]);
            if let Some(since) = recent.find(|since| is_always_illegal(history, since, config)) {
                return Some(QuiescentSuffix {
                    state: config.initial.clone(),
                    calls: since.to_vec(),
                });
            }
            let (value, since) = certain;
            let state = to_initial_state(config.model, value);
            return Some(QuiescentSuffix { state, calls: calls[since..].to_vec() });
        }
        from = to;
    }
    None
}

/// Maximum number of quiescent points tried for a proof that holds for every starting value.
const POINTS_MAX: usize = 8;

/// Returns whether the calls are non-linearizable for every starting value.
fn is_always_illegal(history: &History, calls: &[Call], config: &ModelConfig) -> bool {
    let mut values = vec![config.initial_value()];
    for call in calls {
        match call.action {
            Action::Read(Observed::One(value)) | Action::Write(value) => values.push(value),
            Action::Cas { expected, new } => values.extend([expected, new]),
            Action::Acquire | Action::Release => values.extend([FREE, HELD]),
            // Any value other than the expected one would satisfy this call.
            Action::Mismatch { .. } => return false,
            _ => {}
        }
    }
    values.order();
    values.dedup();
    values.into_iter().all(|value| {
        let config =
            ModelConfig { initial: to_initial_state(config.model, value), ..config.clone() };
        matches!(check_object(history, calls, &config).0, ObjectVerdict::Illegal(_))
    })
}

/// Returns the number of calls before the next quiescent point.
fn next_quiescent_point(calls: &[Call]) -> Option<usize> {
    let mut latest = 0;
    for (index, call) in calls.iter().enumerate() {
        if index > 0 && latest < call.invoked.rank {
            return Some(index);
        }
        latest = latest.max(call.end_rank());
        if index >= CALLS_MAX || call.ended.is_none() {
            return None;
        }
    }
    Some(calls.len())
}

/// Returns the possible values after `calls`, or `None` if a limit is exceeded.
fn possible_values_after(
    history: &History,
    calls: &[Call],
    from: &[Value],
    config: &ModelConfig,
) -> Option<Vec<Value>> {
    let mut values = from.to_vec();
    values.extend(calls.iter().filter_map(|call| match call.action {
        Action::Write(value) | Action::Cas { new: value, .. } => Some(value),
        Action::Acquire => Some(HELD),
        Action::Release => Some(FREE),
        _ => None,
    }));
    values.order();
    values.dedup();
    let last = calls.iter().map(Call::end_rank).max()?;
    let mut possible = Vec::new();
    for value in values {
        let at = |rank| EventPosition { rank, ..EventPosition::default() };
        let probe = Call {
            action: Action::Read(Observed::One(value)),
            invoked: at(last + 1),
            ended: Some(at(last + 2)),
            ..calls[0]
        };
        let with_probe: Vec<Call> = calls.iter().copied().chain([probe]).collect();
        for &before in from {
            let config =
                ModelConfig { initial: to_initial_state(config.model, before), ..config.clone() };
            match check_object(history, &with_probe, &config).0 {
                ObjectVerdict::Legal => {
                    possible.push(value);
                    break;
                }
                ObjectVerdict::Illegal(_) => {}
                ObjectVerdict::GaveUp(_) => return None,
            }
        }
    }
    (possible.len() <= VALUES_MAX).then_some(possible)
}

/// Converts a value to the format of [`ModelConfig::initial`].
pub(super) fn to_initial_state(model: Model, value: Value) -> Vec<Value> {
    if model == Model::Mutex && value == FREE { Vec::new() } else { vec![value] }
}

/// Describes an object's state for a message.
pub(super) fn describe_state(history: &History, model: Model, state: &[Value]) -> String {
    match (model, state.first()) {
        (Model::Mutex, None) => "is free".to_owned(),
        (Model::Mutex, Some(_)) => "is held".to_owned(),
        (_, value) => {
            format!("holds {}", history.names.text(value.copied().unwrap_or(Value::NOTHING)))
        }
    }
}
