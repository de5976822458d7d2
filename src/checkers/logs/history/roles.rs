//! The roles of the fields in a history's records, and the usual words for them.
//!
//! ```text
//!   client · thread ──▶ process      op ──▶ f      "return" + status "timeout" ──▶ info
//! ```
//!
//! An outcome of `error` is not among the words: such a call may or may not have taken effect.

use super::{
    EventKind,
    outcomes::{OutcomeSource, is_end_marker, is_one_of, unexplained_error},
};
use crate::{
    base::text::diagnostic::suggest,
    checkers::logs::records::{Field, Raw, Role, TIME_FIELDS},
};

/// The parts of a history's record. Their names are the roles of `--field`.
#[rustfmt::skip]
pub(crate) const ROLES: [Role; 13] = [
    Role::new("index", &[]),
    Role::time("time", TIME_FIELDS),
    Role::new("process", &[
        "process_id", "proc", "client", "client_id", "session", "session_id", "worker", "worker_id",
        "thread", "thread_id", "thread_name", "tid", "connection", "conn", "pid",
    ]),
    Role::new("type", &["event", "phase", "kind"]),
    Role::new("outcome", &["status", "ok", "success"]),
    Role::new("f", &["op", "operation", "function", "action", "command", "cmd", "method"]),
    Role::new("key", &["object", "obj", "register", "k"]),
    Role::new("value", &["val", "v", "input", "argument", "arg", "ops", "txn", "operations"]),
    Role::new("result", &["answer", "output", "returned", "ret", "response"]),
    Role::time("start", &[
        "start_time", "start_ts", "started", "started_at", "begin", "begin_time", "invoked",
        "invoked_at", "invoke_time", "call_time", "t_start",
    ]),
    Role::time("end", &[
        "end_time", "end_ts", "ended", "ended_at", "finish", "finished", "finished_at", "completed",
        "completed_at", "complete_time", "return_time", "returned_at", "t_end",
    ]),
    Role::new("error", &[
        "err", "exception", "error_message", "error_msg", "err_msg", "error_code", "error_type",
        "errno", "timed_out", "failed",
    ]),
    Role::new("initial", &[]),
];

/// The fields whose misspellings are errors.
pub(super) const CORE_FIELDS: [&str; 7] = ["index", "time", "process", "type", "f", "key", "value"];

/// Fields of Jepsen and of logging libraries that say nothing about a call's effect.
pub(super) const METADATA: [&str; 14] = [
    "node",
    "host",
    "hostname",
    "server",
    "replica",
    "service",
    "level",
    "logger",
    "msg",
    "message",
    "latency",
    "duration",
    "pid",
    "exception",
];

const KINDS: [&str; 4] = ["invoke", "ok", "fail", "info"];

pub(super) fn parse_kind(value: Raw<'_>) -> Option<EventKind> {
    let word = |word: &str| match word {
        "invoke" | "invoked" | "call" | "start" | "begin" | "request" => Some(EventKind::Invoke),
        "ok" | "success" | "succeeded" | "return" | "response" | "end" | "done" | "complete"
        | "completed" | "commit" | "committed" => Some(EventKind::Ok),
        "fail" | "failed" | "abort" | "aborted" | "rollback" => Some(EventKind::Fail),
        "info" | "unknown" | "timeout" | "indeterminate" => Some(EventKind::Info),
        _ => None,
    };
    let text = value.as_text()?;
    word(&text).or_else(|| word(&text.trim().to_lowercase()))
}

fn unknown_kind(field: Field<'_>) -> String {
    let Field { name, value, .. } = field;
    let hint = match suggest(&value.unquoted(), KINDS) {
        Some(near) => format!(", did you mean `{near}`? (one of {})", KINDS.join(", ")),
        None => {
            ": write invoke, ok if the call took effect, fail if it certainly did not, or info \
                 if that is unknown"
                .to_owned()
        }
    };
    format!("`{name}` is {value:.60}{hint}")
}

/// The fields of one record, by role.
pub(super) struct Fields<'r> {
    pub(super) index: Option<Field<'r>>,
    pub(super) time: Option<Field<'r>>,
    pub(super) process: Option<Field<'r>>,
    pub(super) kind: Option<Field<'r>>,
    pub(super) outcome: Option<Field<'r>>,
    pub(super) function: Option<Field<'r>>,
    /// The key, the value and the result.
    pub(super) data: [Option<Field<'r>>; 3],
    pub(super) start: Option<Field<'r>>,
    pub(super) end: Option<Field<'r>>,
    pub(super) error: Option<Field<'r>>,
}

impl Fields<'_> {
    /// Returns whether the record describes a call, and is not merely a message with a `pid`.
    pub(super) fn is_event(&self) -> bool {
        let has_operation = self.function.is_some() || self.data[1].is_some();
        let is_explicit = |field: Option<Field<'_>>| field.is_some_and(|it| it.is_explicit());
        let is_known = |field: Option<Field<'_>>| field.and_then(|it| parse_kind(it.value));
        match (self.process.is_some(), has_operation) {
            (true, true) => {
                self.kind.is_some()
                    || self.start.or(self.end).is_some()
                    || is_explicit(self.process)
                    || is_known(self.outcome).is_some()
                    || self.function.is_some() && self.data.iter().any(Option::is_some)
            }
            (true, false) => match is_known(self.kind) {
                Some(EventKind::Info) | None => is_explicit(self.process) && is_explicit(self.kind),
                Some(EventKind::Invoke) => is_explicit(self.kind),
                Some(_) => true,
            },
            (false, true) => {
                self.start.is_some() || is_known(self.kind).or(is_known(self.outcome)).is_some()
            }
            (false, false) => false,
        }
    }

    /// Returns the phase or outcome that the record states.
    pub(super) fn stated_kind(&self) -> Result<Option<EventKind>, String> {
        let kind = self.kind.map(|it| parse_kind(it.value).ok_or_else(|| unknown_kind(it)));
        let kind = kind.transpose()?;
        if self.outcome.is_none() && self.error.is_none() {
            return Ok(kind);
        }
        // `return` and its like only mark the end of a call.
        if self.has_final_type() || kind.is_some_and(|kind| kind != EventKind::Ok) {
            return Ok(kind);
        }
        let kind = match self.outcome {
            Some(outcome) if outcome.value.text == "true" => Some(EventKind::Ok),
            Some(outcome) => Some(parse_kind(outcome.value).ok_or_else(|| unknown_kind(outcome))?),
            None => kind,
        };
        match self.error.filter(|error| !is_one_of(error.value, &["", "false", "0", "none"])) {
            Some(error) if matches!(kind, None | Some(EventKind::Ok)) => {
                Err(unexplained_error(error.name))
            }
            _ => Ok(kind),
        }
    }

    fn has_final_type(&self) -> bool {
        self.kind.is_some_and(|it| KINDS.contains(&&*it.value.unquoted()))
    }

    pub(super) fn outcome_source(&self) -> OutcomeSource {
        match self.outcome.or(self.kind) {
            _ if self.has_final_type() => OutcomeSource::Type,
            Some(field) if is_end_marker(field.value) => OutcomeSource::EndMarker,
            Some(_) => OutcomeSource::Status,
            None => OutcomeSource::Absent,
        }
    }
}
