//! Parses Jepsen-style histories of invocation and completion events.
//!
//! ```text
//!   {"index":0,"time":0,"process":0,"type":"invoke","f":"write","key":"x","value":1}
//!   {"index":1,"time":150,"process":1,"type":"invoke","f":"read","key":"x","value":null}
//!   {"index":2,"time":400,"process":0,"type":"ok","f":"write","key":"x","value":1}
//!   {"index":3,"time":900,"process":1,"type":"ok","f":"read","key":"x","value":1}
//!
//!   index    a number of its own on every event; it decides the order
//!   time     decides the order without an index. Events with equal times are concurrent
//!   process  the caller's number or name; one call at a time. Nemesis events are ignored
//!   type     invoke   a call begins
//!            ok       the call took effect, with this result
//!            fail     the call did not take effect and never will (for cas see below)
//!            info     indeterminate: it may take effect at any time after invocation, or never
//!   f        the operation, which determines `value`:
//!            register      read: null, then the value read · write: the value written
//!                          delete: null; restores the initial value
//!            cas-register  as register, plus cas: [expected, new]
//!            kv-append     read: null, then a list (or string) · write: a list (or string)
//!                          append: one element (or a string suffix)
//!            set           add, remove: the element · contains: the element, then true or false
//!                          read: null, then a list in any order
//!            queue         enqueue: the element · dequeue: null, then the element; null if empty
//!            stack         push: the element · pop: null, then the element; null if empty
//!            mutex         acquire, release: null
//!   key      the object; omitted if there is only one, or if every value is [key, value]
//!   value    any JSON value
//!   initial  optional, on the first event: the initial state of every object
//! ```
//!
//! `logs/records.rs` has the file formats, and `logs/history/roles.rs` the other names of the fields
//! and the form with one record per call. A call without a completion is treated as `info`.
//! Histories do not record why a cas failed, so the user specifies whether that means a different
//! value (`mismatch`) or an arbitrary error (`unknown`).
//!
//! Parsing continues after an error, so all errors are reported at once with their line numbers.

mod matching;
mod tokenizer;

use crate::checkers::{
    history::{
        calls::{History, Value, ValueInterner},
        linearizability::models::Model,
    },
    logs::{
        history::{Event, EventKind, EventLog},
        records::{Number, RawValue, parse_json_value},
    },
};
use serde_json::Value as Json;
use tokenizer::StringTokenizer;

pub use crate::checkers::logs::LineError;

/// How to interpret a failed compare-and-set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CasFail {
    /// The register did not hold the expected value.
    Mismatch,
    /// The call had no effect, for an unknown reason.
    #[default]
    Unknown,
}

/// Parses a history for the given model.
///
/// # Errors
/// Returns all errors in line order.
#[allow(dead_code, reason = "for the integration tests")]
pub fn read(text: &str, model: Model, cas_fail: CasFail) -> Result<History, Vec<LineError>> {
    let log = EventLog::of(text);
    read_calls(&log, model, log.initial.as_deref(), cas_fail)
}

/// Interprets the events of `log` as calls on objects of `model`.
pub(crate) fn read_calls(
    log: &EventLog,
    model: Model,
    initial: Option<&str>,
    cas_fail: CasFail,
) -> Result<History, Vec<LineError>> {
    let mut matcher = matching::CallMatcher::new(log, model, cas_fail, detect_encoding(log, model));
    let initial = initial.and_then(|initial| parse_json_value(initial).ok());
    matcher.set_initial(initial.as_ref().unwrap_or(&RawValue::Null));
    let error = |event: Event<'_>, message| LineError { line: event.line, message };
    let errors = log.events().filter_map(|event| Some(error(event, matcher.add(event).err()?)));
    log.finish(errors.collect())?;
    Ok(matcher.finish())
}

/// Interns any JSON value.
pub(crate) fn intern_any_json(history: &mut History, json: &Json) -> Option<Value> {
    Some(intern(&mut history.names, &parse_json_value(&json.to_string()).ok()?))
}

/// Interns a value. Objects that differ only in the order of their fields are equal.
pub(crate) fn intern(names: &mut ValueInterner, data: &RawValue<'_>) -> Value {
    match data {
        RawValue::Null => Value::NOTHING,
        RawValue::Number(Number::Small(number)) => names.number(*number),
        RawValue::Text(text) => names.string(text),
        other => {
            let mut canonical = other.clone();
            canonical.sort_fields();
            names.value(&canonical.to_string())
        }
    }
}

/// Splits the string `value` into elements in the same way as the values of a kv-append history.
pub(crate) fn split_string(log: &EventLog, value: &str) -> Vec<String> {
    let parts = detect_encoding(log, Model::KvAppend).tokenizer.split(value);
    parts.iter().filter_map(RawValue::as_text).map(str::to_owned).collect()
}

/// The value encoding that a history uses.
#[derive(Clone, Debug, Default)]
struct ValueEncoding {
    /// Whether kv-append values are strings instead of lists.
    is_text: bool,
    tokenizer: StringTokenizer,
    /// Whether every value is a `[key, value]` pair.
    is_keyed: bool,
}

fn detect_encoding(log: &EventLog, model: Model) -> ValueEncoding {
    let holds_text = |event: Event<'_>| match (event.function, event.kind) {
        ("write", _) => event.value.as_text().is_some(),
        (_, EventKind::Ok) => {
            log.invocation(&event).function == "read" && event.returned().as_text().is_some()
        }
        _ => false,
    };
    let is_text = model == Model::KvAppend && log.events().any(holds_text);
    let mut pairs = log.calls().filter_map(|(invoke, _)| is_keyed(&invoke, model));
    let is_keyed = may_have_pairs(log, model) && pairs.next() == Some(true) && pairs.all(|is| is);
    let tokenizer =
        if is_text { StringTokenizer::from_history(log) } else { StringTokenizer::default() };
    ValueEncoding { is_text, tokenizer, is_keyed }
}

/// Returns whether values may be `[key, value]` pairs, as Jepsen writes them.
fn may_have_pairs(log: &EventLog, model: Model) -> bool {
    // Pairs are common elements, and only an invocation shows that a dequeue has a key.
    let is_ambiguous = log.has_whole_calls() && matches!(model, Model::Queue | Model::Stack);
    !log.is_unkeyed && !is_ambiguous
}

/// Returns whether records of whole calls are split into `[key, value]`. Without an invocation of
/// its own, a read does not show whether a pair is one value.
pub(crate) fn splits_whole_calls(log: &EventLog, model: Model) -> bool {
    log.has_whole_calls() && detect_encoding(log, model).is_keyed
}

/// Returns whether an invocation's value is a `[key, value]` pair, or `None` if it cannot tell.
fn is_keyed(invoke: &Event<'_>, model: Model) -> Option<bool> {
    let function = invoke.function;
    if !model.functions().contains(&function) || (model, function) == (Model::KvAppend, "write") {
        return None;
    }
    let value = invoke.value.parse().ok()?;
    Some(
        invoke.key.is_null()
            && match value.as_list() {
                Some([_, new]) if function == "cas" => {
                    new.as_list().is_some_and(|parts| parts.len() == 2)
                }
                Some([_, _]) => true,
                _ => false,
            },
    )
}
