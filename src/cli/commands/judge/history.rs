//! Parses one history and checks it at the requested level.
//!
//! ```text
//!   files ──▶ events ──▶ model, from the arguments or from the calls ──▶ findings ──▶ doubts
//! ```

use super::{
    Arguments, CasFailure, HistorySource,
    dispatch::Dispatch,
    doubts, node_logs,
    output::{HistoryReport, Reading},
    sources,
};
use crate::{
    checkers::{
        history::{
            HistoryKind, Model,
            calls::{History, Value},
            isolation::{self, ObjectKind},
            parse::{
                detect,
                events::{self, CasFail},
            },
        },
        logs::history::EventLog,
    },
    scenario::registry::Registry,
};
use serde_json::Value as Json;

/// One history and the options to check it with.
#[derive(Clone, Copy)]
pub(super) struct HistoryCheck<'a> {
    pub(super) registry: &'a Registry,
    pub(super) arguments: &'a Arguments,
    pub(super) source: &'a HistorySource,
}

/// The error text for input that is not a history.
const NO_HISTORY: &str = "is not a history: its records need a process, an operation and a result
  a call has two lines: {\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1}, and the same with \"ok\"
  --field ROLE=FIELD maps fields with other names, such as --field process=user
  `splitbrain judge --help` describes the formats";

impl HistoryCheck<'_> {
    /// Runs the check. Errors are returned as part of the report.
    pub(super) fn run(self) -> HistoryReport {
        let name = self.source.name();
        self.try_run(&name).unwrap_or_else(|report| *report)
    }

    fn try_run(self, name: &str) -> Result<HistoryReport, Box<HistoryReport>> {
        let arguments = self.arguments;
        let usage = |message: String| Box::new(HistoryReport::usage_error(name, &message));
        let mut files = self.source.read().map_err(usage)?;
        let is_auto_detected = arguments.model.is_none() && arguments.level.is_none();
        let checks = &arguments.check;
        let options = arguments.input.options();
        if !checks.is_empty() || is_auto_detected && sources::is_fact_log(&files[0].text, &options)
        {
            return Ok(node_logs::check_log(self.registry, checks, name, &files, &options));
        }
        let mut log = EventLog::read(&files, &arguments.history_options());
        if !log.has_events()
            && !log.has_errors()
            && files.iter().any(|it| !it.text.trim().is_empty())
        {
            return Err(usage(format!("{name} {NO_HISTORY}")));
        }
        if let Some(problem) = &log.problem {
            return Err(usage(format!("{name}: {problem}")));
        }
        // The log of a bank's nodes shows more than its invariants do.
        let detected = || match self.source.has_facts {
            true => detect::kind_of(&log),
            false => HistoryKind::detect(&log),
        };
        let subject = match arguments.model.map_or_else(detected, Ok) {
            Ok(subject) => subject,
            Err(why) if self.source.has_facts => return Ok(HistoryReport::skipped(name, &why)),
            Err(why) => return Err(usage(format!("{name}: {why}"))),
        };
        if let HistoryKind::Calls(model) = subject
            && events::splits_whole_calls(&log, model)
        {
            let warning = "every value is a pair and was read as [key, value]; --field key= reads \
                           it as one value";
            log.warnings.push(warning.to_owned());
        }
        let reading = Reading::of(&log, arguments);
        let doubts = doubts::find(&log, subject, arguments);
        if doubts.is_empty() {
            files.clear();
        }
        let report = self.check(name, subject, log)?;
        let recheck = |arguments: &Arguments, log| {
            HistoryCheck { arguments, ..self }.check(name, subject, log).ok()
        };
        Ok(reading.annotate(name, doubts::apply(&doubts, report, &files, arguments, &recheck)))
    }

    /// Interprets the events as `subject`, frees them, and runs the checker.
    fn check(
        self,
        name: &str,
        subject: HistoryKind,
        log: EventLog,
    ) -> Result<HistoryReport, Box<HistoryReport>> {
        let arguments = self.arguments;
        let usage = |message: String| Box::new(HistoryReport::usage_error(name, &message));
        let malformed =
            |errors: Vec<_>| Box::new(HistoryReport::malformed(name, subject, &log, &errors));
        if log.calls().next().is_none() {
            log.finish(Vec::new()).map_err(malformed)?;
        }
        let dispatch = Dispatch::new(name, arguments, subject).map_err(usage)?;
        let initial = arguments.initial.as_deref().or(log.initial.as_deref());
        let model = match subject {
            HistoryKind::Workload(workload) => return dispatch.workload(workload, initial, &log),
            HistoryKind::Charges | HistoryKind::Transactions(ObjectKind::ListAppend)
                if arguments.initial.is_some() =>
            {
                let what = "--initial does not apply to this model: list-append and charges always \
                     start empty";
                return Err(usage(what.to_owned()));
            }
            HistoryKind::Charges => {
                return Ok(node_logs::check_charges(
                    self.registry,
                    name,
                    &log,
                    arguments.input.clock_skew,
                ));
            }
            HistoryKind::Calls(model) => model,
            HistoryKind::Transactions(kind) => {
                let transactions =
                    isolation::read_transactions(&log, kind, initial).map_err(malformed)?;
                drop(log);
                return Ok(dispatch.transactions(kind, &transactions));
            }
        };
        let cas_fail = match arguments.cas_fail {
            CasFailure::Mismatch => CasFail::Mismatch,
            CasFailure::Unknown => CasFail::Unknown,
        };
        // Treat invalid JSON as an unquoted string.
        let json =
            initial.map(|text| serde_json::from_str(text).unwrap_or_else(|_| Json::from(text)));
        let initial_json = json.as_ref().map(Json::to_string);
        let mut history = events::read_calls(&log, model, initial_json.as_deref(), cas_fail)
            .map_err(malformed)?;
        let initial =
            json.map_or(Ok(Vec::new()), |json| initial_values(json, &log, model, &mut history));
        let initial = initial.map_err(usage)?;
        drop(log);
        Ok(dispatch.calls(model, initial, &history))
    }
}

/// Converts `--initial` to the initial contents of an object.
fn initial_values(
    json: Json,
    log: &EventLog,
    model: Model,
    history: &mut History,
) -> Result<Vec<Value>, String> {
    let takes_list = match model {
        Model::Register | Model::CasRegister => false,
        Model::Mutex => {
            return match json.as_str() {
                Some("held") => Ok(vec![Value::NOTHING]),
                Some("free") => Ok(Vec::new()),
                word => {
                    let text = word.map_or_else(|| json.to_string(), str::to_owned);
                    Err(format!("--initial must be `free` or `held` for a mutex, not {text}"))
                }
            };
        }
        Model::KvAppend | Model::Set | Model::Queue | Model::Stack => true,
    };
    let parts = match json {
        Json::Array(parts) if takes_list => parts,
        Json::Null if takes_list => Vec::new(),
        Json::String(text) if model == Model::KvAppend => {
            events::split_string(log, &text).into_iter().map(Json::from).collect()
        }
        other if takes_list => {
            return Err(format!("--initial must be a list for this model, not {other}"));
        }
        other => vec![other],
    };
    let values: Option<Vec<Value>> =
        parts.iter().map(|part| events::intern_any_json(history, part)).collect();
    values.ok_or_else(|| "--initial is nested too deeply".to_owned())
}
