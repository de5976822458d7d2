//! Runs the checker that `--level` selects on a parsed history.
//!
//! ```text
//!   calls          ──▶ linearizability · sessions · staleness ┐
//!   transactions   ──▶ an isolation level                     ├─▶ report
//!   a workload     ──▶ its invariants                         ┘
//! ```

use super::{
    Arguments,
    output::HistoryReport,
    selection::{Level, resolve_level},
};
use crate::checkers::{
    history::{
        HistoryKind, Model, ModelConfig, StalenessBounds,
        calls::{History, Value},
        isolation::{self, Isolation, ObjectKind, TransactionLog},
        linearizable, sessions, staleness,
        workloads::{Workload, WorkloadError, WorkloadOptions},
    },
    logs::history::EventLog,
};

/// The check to run on the history called `name`.
#[derive(Clone, Copy)]
pub(super) struct Dispatch<'a> {
    name: &'a str,
    arguments: &'a Arguments,
    level: Level,
}

impl<'a> Dispatch<'a> {
    /// Selects the level. Fails if `--level` does not apply to `subject`.
    pub(super) fn new(
        name: &'a str,
        arguments: &'a Arguments,
        subject: HistoryKind,
    ) -> Result<Self, String> {
        Ok(Self { name, arguments, level: resolve_level(arguments.level, subject)? })
    }

    /// Checks a history of single-object calls.
    pub(super) fn calls(
        self,
        model: Model,
        initial: Vec<Value>,
        history: &History,
    ) -> HistoryReport {
        let Self { name, arguments, level } = self;
        let config = ModelConfig { model, initial, states_max: arguments.states };
        let findings = match level {
            Level::Sessions => sessions(history, &config),
            Level::Staleness => {
                let bounds = StalenessBounds { versions: arguments.versions, time: arguments.lag };
                staleness(history, &config, bounds)
            }
            _ => vec![linearizable(history, &config)],
        };
        HistoryReport::from_findings(name, arguments, model, level, history, &findings)
    }

    /// Checks the invariants of a workload. `initial` is its initial state as JSON.
    pub(super) fn workload(
        self,
        workload: Workload,
        initial: Option<&str>,
        log: &EventLog,
    ) -> Result<HistoryReport, Box<HistoryReport>> {
        let Self { name, arguments, .. } = self;
        let options =
            WorkloadOptions { initial, allows_negative_balances: arguments.allow_negative };
        let results = workload.check(log, options).map_err(|error| match error {
            WorkloadError::Lines(errors) => {
                HistoryReport::malformed(name, HistoryKind::Workload(workload), log, &errors)
            }
            WorkloadError::Initial(why) => {
                HistoryReport::usage_error(name, &format!("--initial: {why}"))
            }
        })?;
        Ok(HistoryReport::from_invariants(name, arguments, workload, log, &results))
    }

    /// Checks a history of transactions.
    pub(super) fn transactions(self, kind: ObjectKind, log: &TransactionLog) -> HistoryReport {
        let level = self.level.isolation().unwrap_or(Isolation::Serializable);
        let result = isolation::check_level(log, level, self.arguments.states);
        HistoryReport::from_isolation(self.name, self.arguments, kind, level, log, &result)
    }
}
