//! The assertions of programs that use an Antithesis SDK.
//!
//! ```text
//!   {"antithesis_assert": {"hit": true, "assert_type": "always", "condition": false, …}} ──▶ a violation
//!   a `sometimes` that is true, or a `reachable` ──▶ counted in `seen`
//! ```
//!
//! An SDK writes these lines to the file that a variable names, which the kernel serves. A line with
//! `hit: false` only announces an assertion. An SDK reports only the first pass and the first failure of
//! each assertion in a process, so the counts are no measure of the work.

use super::{
    cluster::{Cluster, Hosts},
    processes::quoted,
};
use crate::{
    base::symbol::intern,
    engine::{
        api::host_tracer::{ASSERTIONS_FILE, ASSERTIONS_FOLDER},
        events::named::EventSchema,
        network::Endpoint,
    },
    vocabulary::servers::ASSERTION,
};
use serde::Deserialize;
use serde_json::Value;

pub(super) const VARIABLES: [(&str, &str); 2] = [
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", ASSERTIONS_FILE),
    ("ANTITHESIS_OUTPUT_DIR", ASSERTIONS_FOLDER),
];
/// The start of what Python's SDK prints to standard output when it is imported. An empty line follows.
const PYTHON_BANNER: &str = "Assertion output will be sent to:";
/// Go's SDK reports this as false in every program that is built without cgo.
const ABOUT_CGO: &str = "Go application under test compiled with CGO enabled";

#[derive(Deserialize)]
struct SdkLine {
    antithesis_assert: Option<Assertion>,
}

#[derive(Deserialize)]
struct Assertion {
    hit: bool,
    must_hit: bool,
    assert_type: AssertionType,
    condition: bool,
    message: String,
    #[serde(default)]
    details: Value,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertionType {
    Always,
    Sometimes,
    /// It is `reachable` with `must_hit`, and otherwise `unreachable`.
    Reachability,
}

impl Assertion {
    /// Returns whether it has failed, and if it is one that only counts, whether it does so now.
    fn judge(&self) -> (bool, Option<bool>) {
        match (self.assert_type, self.must_hit) {
            (AssertionType::Always, _) => (self.hit && !self.condition, None),
            (AssertionType::Reachability, false) => (self.hit, None),
            (AssertionType::Reachability, true) => (false, Some(self.hit)),
            (AssertionType::Sometimes, _) => (false, Some(self.hit && self.condition)),
        }
    }
}

pub(super) fn event_schema() -> EventSchema {
    let doc = "A program has evaluated an assertion of an Antithesis SDK.";
    EventSchema::new(ASSERTION, doc, &["message", "failed", "details"])
}

/// Returns whether a line among a driver's answers comes from an SDK.
pub(super) fn is_banner(line: &str) -> bool {
    line.is_empty() || line.starts_with(PYTHON_BANNER)
}

impl Cluster {
    pub(super) fn read_assertion(&mut self, host: Endpoint, line: &str, hosts: &mut Hosts<'_>) {
        let assertion = match serde_json::from_str::<SdkLine>(line) {
            Ok(SdkLine { antithesis_assert: Some(assertion) }) => assertion,
            Ok(_) => return,
            Err(_) if line.trim().is_empty() => return,
            Err(error) => {
                let subject = self.host(host).describe();
                self.abort(&format!(
                    "{subject} wrote `{}` to the file of assertions\nwrite one line of JSON for each, as \
                     an Antithesis SDK does ({})",
                    quoted(line),
                    quoted(&error.to_string())
                ))
            }
        };
        if assertion.message == ABOUT_CGO {
            return;
        }
        let message = quoted(&assertion.message);
        let (has_failed, is_reached) = assertion.judge();
        if let Some(is_reached) = is_reached {
            hosts.count_assertion(intern(&message), is_reached);
        }
        if !assertion.hit {
            return;
        }
        if has_failed {
            self.run.mark_failed();
        }
        let details = match &assertion.details {
            Value::Object(fields) if fields.is_empty() => String::new(),
            Value::Null => String::new(),
            details => quoted(&details.to_string()),
        };
        let fields = [
            ("message", message.into()),
            ("failed", has_failed.into()),
            ("details", details.into()),
            ("node", hosts.catalog().endpoint(host).into()),
        ];
        hosts.trace_note(host, || "reports an assertion".to_owned());
        hosts.emit(self.reporter_of(host, hosts), |facts| facts.emit_event(ASSERTION, &fields));
    }
}
