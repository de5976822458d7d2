//! The calls of a user's own operations, and their results.
//!
//! ```text
//!   Call(to: "bank.transfer", fields: {"amount": 5})  ──▶  bank2 call transfer {"amount":5}
//!   ok {"balance": 95}                                ──▶  the field `result_balance` of its response
//! ```

use super::{
    cluster::{Cluster, Hosts},
    lines::Reply,
};
use crate::{
    base::text::diagnostic::{Code, Diagnostic},
    engine::{
        api::declarations::CallSignature,
        events::{
            custom::CustomValue,
            named::{EventValue, NamedEvent, TEXT_BYTES_MAX},
        },
    },
    protocols::prelude::*,
    vocabulary::{
        calls::Call,
        servers::{CALL_RESULT, RESULT_PREFIX},
    },
};
use serde::Serialize;
use serde_json::{Map, Value};

pub(super) const VERB: &str = "call";
const RESULT_FIELDS_MAX: usize = 32;

/// A call that has ended, as the request `check` lists it.
#[derive(Serialize)]
pub(super) struct CallRecord {
    name: &'static str,
    pub(super) fields: Map<String, Value>,
    /// The first word of its answer. Silence counts as `err`.
    outcome: &'static str,
    pub(super) result: Map<String, Value>,
}

fn name_of(call: &Call) -> &'static str {
    call.to.as_str().split_once('.').expect("the loader has checked the name").1
}

fn fields_of(call: &Call) -> Map<String, Value> {
    call.fields.iter().map(|(name, value)| (name.to_string(), to_json(value))).collect()
}

pub(super) fn to_json(value: Scalar) -> Value {
    match value {
        Scalar::Int(number) => number.into(),
        Scalar::Bool(truth) => truth.into(),
        other => other.to_string().into(),
    }
}

/// A value that events lack, such as a fraction or a list, becomes its JSON text.
pub(super) fn to_event_value(value: &Value) -> EventValue {
    match (value, value.as_i64()) {
        (_, Some(number)) => number.into(),
        (Value::Bool(truth), _) => (*truth).into(),
        (Value::String(text), _) => text.clone().into(),
        (other, _) => other.to_string().into(),
    }
}

/// Returns the error of a call that is not named `ROLE.NAME`.
pub(super) fn check_name(call: &CallSignature, roles: &[&str]) -> Option<Diagnostic> {
    let is_word = |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_graphic());
    let to = call.to.as_str();
    if to.split_once('.').is_some_and(|(role, name)| roles.contains(&role) && is_word(name)) {
        return None;
    }
    let message = format!("{to:?} is not a role, a dot and a name without spaces");
    let help = format!("write a name such as \"{}.transfer\"; the roles are {roles:?}", roles[0]);
    Some(Diagnostic::error(Code::BadSetting, call.span, message).label("here").help(help))
}

/// Returns the line of a call, without the name of its server.
pub(super) fn request(call: &Call) -> String {
    format!("{VERB} {} {}", name_of(call), Value::Object(fields_of(call)))
}

/// Reads what follows `ok`. A field that is `null` is left out. The error is the rule that it breaks.
pub(super) fn parse_result(text: &str) -> Result<Map<String, Value>, String> {
    if text.is_empty() {
        return Ok(Map::new());
    }
    let mut result: Map<String, Value> = serde_json::from_str(text)
        .map_err(|error| format!("a result is a JSON object on one line ({error})"))?;
    result.retain(|_, value| !value.is_null());
    let is_valid = |value: &Value| match value {
        Value::String(text) => text.len() <= TEXT_BYTES_MAX,
        other => other.is_i64() || other.is_boolean(),
    };
    if RESULT_FIELDS_MAX < result.len() || !result.values().all(is_valid) {
        return Err(format!(
            "a result has at most {RESULT_FIELDS_MAX} fields, each an integer, a boolean or a text of at \
             most {TEXT_BYTES_MAX} bytes"
        ));
    }
    Ok(result)
}

impl Cluster {
    /// Keeps a call for the final check. Returns its result for the rules, if it has one.
    pub(super) fn end_call(&mut self, op: OpId, call: &Call, reply: &Reply) -> Option<CustomValue> {
        let (outcome, result) = match reply {
            Reply::Ok(text) => ("ok", parse_result(text).expect("the answer was validated")),
            Reply::Failed(_) => ("fail", Map::new()),
            Reply::Unknown(_) | Reply::Silence => ("err", Map::new()),
        };
        let field = |(name, value): (&String, &Value)| {
            (Symbol::new(&format!("{RESULT_PREFIX}{name}")), to_event_value(value))
        };
        let fields: Vec<_> = result.iter().map(field).collect();
        let record = CallRecord { name: name_of(call), fields: fields_of(call), outcome, result };
        self.calls.insert(op, record);
        (!fields.is_empty()).then(|| NamedEvent { name: Symbol::new(CALL_RESULT), fields }.encode())
    }

    /// Returns whether a run proves nothing, because no call has succeeded. The few calls of a written or
    /// shrunk run may all meet its fault.
    pub(super) fn lacks_successful_call(&self, hosts: &Hosts<'_>) -> bool {
        let is_listed = !hosts.setup().workload.listed().is_empty();
        let is_excused = hosts.is_shrunk_run() || is_listed && hosts.has_injected_fault();
        !is_excused && self.calls.values().all(|call| call.outcome != "ok")
    }
}
