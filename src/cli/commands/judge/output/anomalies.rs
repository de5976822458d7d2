//! Reports the results whose witnesses are named anomalies.
//!
//! ```text
//!   bank.total  VIOLATED  1 transfer, 2 reads                          a row per property
//!   bank.total: wrong-total: T1 read a total of 100, and T2 one of 70  then the witnesses
//! ```

use super::{Arguments, Code, HistoryReport, elide_long_tokens};
use crate::{
    checkers::{
        history::{
            isolation::{
                self, Isolation, IsolationResult, IsolationVerdict, ObjectKind, TransactionLog,
                TransactionSummary,
            },
            node_log_hint,
            workloads::{self, InvariantResult, Workload},
        },
        logs::history::EventLog,
    },
    report::{cycle, json::SCHEMA},
};
use serde_json::json;

const POSTGRESQL_NOTE: &str = "note: repeatable-read forbids write skew. PostgreSQL's REPEATABLE \
    READ is snapshot isolation, which allows it: check that with --level snapshot-isolation\n";

/// The verdict on one property.
struct Finding<'a> {
    model: &'a str,
    level: &'a str,
    property: &'a str,
    ruling: &'a IsolationVerdict,
    exercised: u64,
    note: &'a str,
}

impl HistoryReport {
    /// Builds a report from the result of an isolation check.
    pub(in super::super) fn from_isolation(
        name: &str,
        arguments: &Arguments,
        kind: ObjectKind,
        level: Isolation,
        log: &TransactionLog,
        result: &IsolationResult,
    ) -> Self {
        let IsolationResult { ruling, exercised, note, weakest_violated } = result;
        let model = kind.name();
        let property = level.name();
        let finding =
            Finding { model, level: property, property, ruling, exercised: *exercised, note };
        let mut report =
            Self::from_anomalies(name, arguments, &[finding], &|| isolation::summarize_all(log));
        if *weakest_violated == Some(Isolation::RepeatableRead) {
            report.diagnostics += POSTGRESQL_NOTE;
        }
        report
    }

    /// Builds a report from the results of a workload's invariants.
    pub(in super::super) fn from_invariants(
        name: &str,
        arguments: &Arguments,
        workload: Workload,
        log: &EventLog,
        results: &[InvariantResult],
    ) -> Self {
        let findings =
            results.iter().map(|InvariantResult { property, ruling, exercised, note }| {
                let model = workload.name();
                let exercised = *exercised;
                Finding { model, level: "invariants", property, ruling, exercised, note }
            });
        let findings: Vec<Finding<'_>> = findings.collect();
        let mut report =
            Self::from_anomalies(name, arguments, &findings, &|| workloads::summarize_all(log));
        let is_unexercised =
            |finding: &Finding<'_>| *finding.ruling == IsolationVerdict::NotExercised;
        if workload == Workload::Bank && findings.iter().all(is_unexercised) {
            let hint = node_log_hint("AtomicCommit");
            report.diagnostics += &format!(
                "note: no response in this history could have violated the property. {hint}\n"
            );
        }
        report
    }

    /// `all` lists the transactions of the history, for a diagram of all of them.
    fn from_anomalies(
        name: &str,
        arguments: &Arguments,
        findings: &[Finding<'_>],
        all: &dyn Fn() -> Vec<TransactionSummary>,
    ) -> Self {
        let mut report =
            Self::from_check_results(name, Code::Inconclusive, Vec::new(), Vec::new(), Vec::new());
        for &Finding { model, level, property, ruling, exercised, note } in findings {
            let (label, verdict, note, anomaly) = match ruling {
                IsolationVerdict::Holds => ("holds", "holds", note, None),
                IsolationVerdict::Violated(anomaly) => {
                    ("VIOLATED", "violated", note, Some(&**anomaly))
                }
                IsolationVerdict::Unknown(why) => ("unknown", "unknown", &**why, None),
                IsolationVerdict::NotExercised => ("not exercised", "not_exercised", note, None),
            };
            report.rows.push([property, label, note].map(str::to_owned));
            report.objects.push(json!({
                "schema": SCHEMA,
                "type": "judgement",
                "history": name,
                "model": model,
                "level": level,
                "property": property,
                "verdict": verdict,
                "exercised": exercised,
                "note": note,
                "witness": anomaly.map(cycle::object),
            }));
            let Some(anomaly) = anomaly else { continue };
            let text = format!("{property}: {}", elide_long_tokens(&cycle::text(anomaly)));
            report.witnesses.push((anomaly.members.len(), text));
            if arguments.svg.is_some() && report.svg.is_none() {
                let all = if arguments.whole { all() } else { Vec::new() };
                report.svg = Some(cycle::svg(anomaly, &all, &format!("{name}: {}", anomaly.name)));
            }
        }
        if !report.witnesses.is_empty() {
            report.code = Code::NotAsExpected;
        } else if findings.iter().any(|finding| *finding.ruling == IsolationVerdict::Holds) {
            report.code = Code::AsExpected;
        }
        report
    }
}
