//! Reports how a history was read: its order, its skipped lines and its ignored fields.
//!
//! ```text
//!   linearizable  holds  12 calls on 1 object
//!   ordered by timestamp, with a clock skew of up to 2ms
//!   note: a.jsonl: skipped 3 unrelated lines; the first is line 1
//! ```

use super::{Arguments, Code, ERRORS_MAX, HistoryReport};
use crate::base::order::CollectTree as _;
use crate::{
    base::{table::Set, time::Duration},
    checkers::{
        history::HistoryKind,
        logs::{
            LineError,
            history::{EventLog, Order},
        },
    },
};
use serde_json::{Value as Json, json};
use std::{collections::BTreeMap, fmt::Write};

/// The maximum number of ignored fields that a note names.
const FIELDS_MAX: usize = 8;

/// A verdict that a second reading of the log can change.
#[derive(Clone, Copy)]
pub(in super::super) enum Verdict {
    Holds,
    Violated,
    Unknown,
}

impl Verdict {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated => "VIOLATED",
            Self::Unknown => "unknown",
        }
    }
}

/// The facts about reading a history that outlast its events.
pub(in super::super) struct Reading {
    order: Order,
    clock_skew: Option<Duration>,
    skipped_lines: u64,
    notes: Vec<String>,
    warnings: Vec<String>,
    /// Warnings about choices that matter only if the history is violated.
    violation_warnings: Vec<String>,
    ignored_fields: Vec<String>,
    /// The names of the processes that checkers know by another number.
    names: BTreeMap<u32, String>,
    /// The first event number of each file, if the numbers are the lines of several files.
    numbering: Vec<String>,
}

impl Reading {
    pub(in super::super) fn of(log: &EventLog, arguments: &Arguments) -> Self {
        let mut notes = log.skipped.notes(|line| log.locate(line));
        if !log.ignored_fields.is_empty() {
            let names = log.ignored_fields.iter().take(FIELDS_MAX).map(|it| format!("`{it}`"));
            let names = names.collect::<Vec<_>>().join(", ");
            notes.push(format!("ignored {names}; --field ROLE=FIELD gives a field a role"));
        }
        let skew = arguments.input.clock_skew;
        if skew.is_some() && log.order != Order::Time {
            notes.push("--clock-skew applies only to a history that is ordered by time".to_owned());
        }
        let key = log.key_synonym.iter();
        let mut violation_warnings: Vec<String> = key
            .map(|name| format!("`{name}` was read as the key; --field key= ignores it"))
            .collect();
        if arguments.history_options().order.is_none() && log.is_reordered_by_time() {
            let warning = "the timestamps disagree with the order of the lines, and were used: add \
                           --order line if the lines are in the true order";
            violation_warnings.push(warning.to_owned());
        }
        let files = log.files.iter().filter(|_| log.files.len() > 1 && log.order != Order::Index);
        Self {
            order: log.order,
            clock_skew: skew.filter(|_| log.order == Order::Time),
            skipped_lines: log.skipped.unrelated.count + log.skipped.invalid.count,
            notes,
            warnings: log.warnings.clone(),
            violation_warnings,
            ignored_fields: log.ignored_fields.clone(),
            names: log
                .processes
                .renamed()
                .map(|(number, it)| (number, it.to_owned()))
                .collect_tree(),
            numbering: files.map(|(name, before)| format!("{name} from #{}", before + 1)).collect(),
        }
    }

    /// Adds these facts to the report on the history called `name`.
    pub(in super::super) fn annotate(
        &self,
        name: &str,
        mut report: HistoryReport,
    ) -> HistoryReport {
        for object in report.objects.iter_mut().filter(|it| it["type"] == "judgement") {
            object["order"] = json!(self.order.name());
            object["skipped_lines"] = json!(self.skipped_lines);
            object["ignored_fields"] = json!(self.ignored_fields);
            if let Some(skew) = self.clock_skew {
                object["clock_skew_ns"] = json!(skew.as_nanos());
            }
            if !self.names.is_empty() {
                object["process_names"] = json!(self.names);
            }
        }
        for (_, witness) in &mut report.witnesses {
            *witness += &self.legend(witness);
        }
        let causes: &[String] = if report.is_violated() { &self.violation_warnings } else { &[] };
        report.warnings.extend([&self.warnings, causes, &self.notes].concat());
        for (label, lines) in
            [("warning", &self.warnings[..]), ("warning", causes), ("note", &self.notes[..])]
        {
            lines.iter().for_each(|it| _ = writeln!(report.diagnostics, "{label}: {name}: {it}"));
        }
        report
    }

    /// Explains the process numbers and event numbers of a witness.
    fn legend(&self, witness: &str) -> String {
        let number = |text: &str| text.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok();
        let cited: Set<u32> = witness.split("process ").skip(1).filter_map(number).collect();
        let name = |number: &u32| Some(format!("process {number} is {}", self.names.get(number)?));
        let names: Vec<String> = cited.iter().filter_map(name).collect();
        let lines = [("", names.join(", ")), ("lines: ", self.numbering.join(", "))];
        let lines = lines.iter().filter(|(_, text)| !text.is_empty());
        lines.map(|(label, text)| format!("{label}{text}\n")).collect()
    }
}

/// Formats the line that says what ordered the histories.
pub(super) fn order_line(reports: &[&HistoryReport]) -> String {
    let objects = || reports.iter().filter_map(|report| report.objects.first());
    let count = |order: Order| objects().filter(|it| it["order"] == order.name()).count();
    let used: Vec<Order> = Order::ALL.into_iter().filter(|order| count(*order) > 0).collect();
    let part = |order: &Order| {
        let name = if *order == Order::Time { "timestamp" } else { order.name() };
        if used.len() == 1 {
            format!("by {name}")
        } else {
            format!("by {name} ({})", count(*order))
        }
    };
    let skew = objects().find_map(|it| it["clock_skew_ns"].as_u64()).map(Duration::from_nanos);
    let skew = skew.map_or_else(String::new, |it| format!(", with a clock skew of up to {it}"));
    let parts: Vec<String> = used.iter().map(part).collect();
    if parts.is_empty() { String::new() } else { format!("ordered {}{skew}\n", parts.join(", ")) }
}

impl HistoryReport {
    /// Reports a history that is malformed or belongs to another model.
    pub(in super::super) fn malformed(
        name: &str,
        subject: HistoryKind,
        log: &EventLog,
        errors: &[LineError],
    ) -> Self {
        let mut report = Self::usage_error(name, "");
        report.diagnostics.clear();
        for (index, error) in errors.iter().enumerate() {
            let (file, line) = log.file_and_line(error.line);
            let one = Self::line_errors(file, &[LineError { line, ..error.clone() }]);
            report.objects.extend(one.objects);
            report.diagnostics += if index < ERRORS_MAX { &one.diagnostics } else { "" };
        }
        let diagnostics = &mut report.diagnostics;
        let detected = HistoryKind::detect(log);
        if errors.len() > ERRORS_MAX {
            _ = writeln!(diagnostics, "and {} more", errors.len() - ERRORS_MAX);
        }
        if detected != Ok(subject) && log.calls().next().is_some() {
            let model = subject.name();
            let calls = subject.calls();
            _ = writeln!(diagnostics, "this history does not fit the model {model} ({calls})");
            _ = match detected {
                Ok(other) => {
                    writeln!(diagnostics, "its calls fit `--model {}`", other.name())
                }
                Err(why) => writeln!(diagnostics, "{why}"),
            };
        }
        report
    }

    pub(in super::super) fn holds(&self) -> bool {
        self.code == Code::AsExpected
    }

    pub(in super::super) fn is_violated(&self) -> bool {
        self.code == Code::NotAsExpected
    }

    /// Returns the properties whose rows have this verdict.
    pub(in super::super) fn properties(&self, verdict: Verdict) -> Vec<String> {
        let rows = self.rows.iter().filter(|[_, label, _]| label == verdict.label());
        rows.map(|[property, ..]| property.clone()).collect()
    }

    /// Makes the verdicts on some properties unknown.
    pub(in super::super) fn withdraw(
        &mut self,
        is_withdrawn: impl Fn(&String) -> bool,
        reason: &str,
    ) {
        for ([property, label, note], object) in self.rows.iter_mut().zip(&mut self.objects) {
            if is_withdrawn(property) {
                (*label, *note) = (Verdict::Unknown.label().to_owned(), reason.to_owned());
                (object["verdict"], object["note"]) = (json!("unknown"), json!(reason));
                object["witness"] = Json::Null;
                self.code = Code::Inconclusive;
            }
        }
        if self.properties(Verdict::Violated).is_empty() {
            (self.witnesses, self.svg) = (Vec::new(), None);
        } else {
            self.code = Code::NotAsExpected;
        }
    }
}
