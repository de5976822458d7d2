//! Decides whether a completion says that its call took effect.
//!
//! ```text
//!   "type":"ok"                    ──▶ it did
//!   "status":"ok", "result":0      ──▶ it did, unless the operation is conditional, as a cas is
//!   only an end, "result":false    ──▶ an error that asks for the outcome
//! ```

use super::{Event, EventKind, roles::parse_kind};
use crate::checkers::logs::records::Raw;

/// The part of a record that states its outcome, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutcomeSource {
    /// The call only has an end.
    Absent,
    /// A word such as `return` or `done`, which marks the end of a call.
    EndMarker,
    /// A status, which may describe the request and not its effect.
    Status,
    /// `invoke`, `ok`, `fail` or `info` as the record's type.
    Type,
}

pub(super) fn is_one_of(value: Raw<'_>, words: &[&str]) -> bool {
    let text = value.text.trim_matches(['"', ':']);
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}

pub(super) fn is_end_marker(value: Raw<'_>) -> bool {
    is_one_of(value, &["return", "response", "end", "done", "complete", "completed"])
}

pub(super) fn is_failure_word(value: Raw<'_>) -> bool {
    is_one_of(value, &["fail", "failed", "abort", "aborted", "rollback", "timeout"])
}

/// Returns whether a field is a logger's severity of warning or above.
pub(super) fn is_error_level(name: &str, value: Raw<'_>) -> bool {
    ["level", "levelname", "severity", "lvl"].iter().any(|it| it.eq_ignore_ascii_case(name))
        && is_one_of(value, &["warn", "warning", "error", "critical", "fatal"])
}

/// Explains that a call reports an error in the field `name`, but not its effect.
pub(super) fn unexplained_error(name: &str) -> String {
    format!(
        "the call has `{name}` and no outcome that explains it: add \"outcome\":\"fail\" if it \
         certainly had no effect, or \"info\" if that is unknown; --field error= ignores it"
    )
}

impl Event<'_> {
    /// Returns whether the record says more about its outcome than that the call ended.
    pub(crate) fn has_outcome(&self) -> bool {
        self.outcome_source > OutcomeSource::EndMarker
    }

    /// Fails if the result of this `ok` may mean that the update `invoke` had no effect. A
    /// conditional update can be refused in a request that succeeds.
    pub(crate) fn check_success(
        &self,
        invoke: &Event<'_>,
        is_conditional: bool,
    ) -> Result<(), String> {
        let function = invoke.function;
        let result = self.result;
        if result.is_null()
            || result == invoke.value
            || result.text == "true"
            || parse_kind(result) == Some(EventKind::Ok)
        {
            return Ok(());
        }
        let is_negative = is_one_of(result, &["false", "0", "error"]) || is_failure_word(result);
        let is_ambiguous = match self.outcome_source {
            OutcomeSource::Absent => true,
            OutcomeSource::EndMarker => function == "cas" || is_negative,
            OutcomeSource::Status => function == "cas" || is_conditional && is_negative,
            OutcomeSource::Type => function == "acquire" && result.text == "false",
        };
        if !is_ambiguous {
            return Ok(());
        }
        let fix = match function {
            "cas" => "log true or false as its result",
            _ if self.has_outcome() => {
                "log the outcome fail if it had no effect, or else no result"
            }
            _ => "add an `outcome` of ok, fail or info",
        };
        let function = if function.is_empty() { "the transaction" } else { function };
        Err(format!("{function} returned {result:.60}, which may be a failure: {fix}"))
    }
}
