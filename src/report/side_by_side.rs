//! Compares the verdicts and counters of two runs side by side.
//!
//! ```text
//!   verdicts             as it was  branch
//!     no_blocking        holds      violated   p3 in doubt about t15 for 5.0s
//!   counters             as it was  branch
//!     messages.Yes.sent  58         61
//! ```
//!
//! Counters are named by their paths in the JSON output. Equal rows are omitted and counted, unless
//! all rows are requested.

use super::{
    json::run_object,
    text::{display_width, pad, sanitize},
};
use crate::{base::order::Order as _, report::prelude::*};
use serde_json::Value;
use std::fmt::Write as _;

/// Selects the rows of a comparison to display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowFilter {
    /// Only rows whose values differ.
    Different,
    /// All rows.
    All,
}

/// The values of one property or counter in two runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparisonRow {
    /// The property name or counter path.
    pub name: String,
    /// The value in each run, or `None` if that run lacks it.
    pub values: [Option<String>; 2],
    /// The witness message for a violated property, otherwise empty.
    pub note: String,
}

impl ComparisonRow {
    /// Returns whether the two values differ.
    pub fn differs(&self) -> bool {
        self.values[0] != self.values[1]
    }
}

/// Returns one row of verdicts per property checked in either run.
pub fn verdicts(runs: [&Run; 2]) -> Vec<ComparisonRow> {
    let mut names: Vec<&'static str> = Vec::new();
    for result in runs.iter().flat_map(|run| &run.judgements) {
        if !names.contains(&result.property) {
            names.push(result.property);
        }
    }
    let row = |name: &'static str| {
        let results = runs.map(|run| run.judgements.iter().find(|one| one.property == name));
        let verdict_text =
            |one: &crate::checkers::CheckResult| one.verdict.word().replace('_', " ");
        let message = |one: &crate::checkers::CheckResult| match &one.verdict {
            Verdict::Violated(witness) => Some(sanitize(&witness.sentence)),
            _ => None,
        };
        let note = results.iter().flatten().filter_map(|one| message(one)).next_back();
        ComparisonRow {
            name: name.to_owned(),
            values: results.map(|one| one.map(verdict_text)),
            note: note.unwrap_or_default(),
        }
    };
    names.into_iter().map(row).collect()
}

/// Returns one row per counter, named by its path in the JSON output.
pub fn counters(runs: [&Run; 2]) -> Vec<ComparisonRow> {
    let counted = runs.map(|run| {
        let object = run_object(run, "", "", "");
        let mut flat = Table::new();
        flatten("", &object["counters"], &mut flat);
        flat
    });
    let mut names: Vec<&String> = counted.iter().flat_map(Table::keys).collect();
    names.order();
    names.dedup();
    let row = |name: &String| ComparisonRow {
        name: sanitize(name),
        values: [0, 1].map(|side| counted[side].get(name).cloned()),
        note: String::new(),
    };
    names.into_iter().map(row).collect()
}

fn flatten(path: &str, value: &Value, into: &mut Table<String, String>) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                flatten(&path, field, into);
            }
        }
        other => _ = into.insert(path.to_owned(), other.to_string()),
    }
}

/// Formats rows as an aligned table with a title and a column header for each run.
pub fn table(title: &str, headers: [&str; 2], rows: &[ComparisonRow], filter: RowFilter) -> String {
    let visible: Vec<&ComparisonRow> =
        rows.iter().filter(|row| filter == RowFilter::All || row.differs()).collect();
    let equal = rows.len() - visible.len();
    if visible.is_empty() {
        return format!("{title}  all {equal} are equal\n");
    }
    let value = |row: &ComparisonRow, side: usize| {
        row.values[side].clone().unwrap_or_else(|| "-".to_owned())
    };
    let names =
        visible.iter().map(|row| display_width(&row.name) + 2).chain([display_width(title)]);
    let name_width = names.max().unwrap_or(0);
    let widths = [0, 1].map(|side| {
        let values = visible.iter().map(|row| display_width(&value(row, side)));
        values.chain([display_width(headers[side])]).max().unwrap_or(0)
    });
    let line = |name: &str, values: [&str; 2], note: &str| {
        let cells = [pad(values[0], widths[0]), pad(values[1], widths[1])];
        format!("{}  {}  {}  {note}", pad(name, name_width), cells[0], cells[1])
    };
    let mut lines = format!("{}\n", line(title, headers, "").trim_end());
    for row in visible {
        let name = format!("  {}", row.name);
        let values = [value(row, 0), value(row, 1)];
        let output = line(&name, [&values[0], &values[1]], &row.note);
        _ = writeln!(lines, "{}", output.trim_end());
    }
    if equal > 0 {
        let are = if equal == 1 { "is" } else { "are" };
        _ = writeln!(lines, "  ({equal} more {are} equal)");
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::{super::fixture::TestScenario, *};

    #[test]
    fn only_different_runs_have_different_counters() {
        let one = TestScenario::busy().run(7);
        let other = TestScenario::busy().run(8);
        assert!(counters([&one, &one]).iter().all(|row| !row.differs()));
        assert_eq!(
            table("counters", ["A", "B"], &verdicts([&one, &one])[..0], RowFilter::All),
            "counters  all 0 are equal\n"
        );
        let rows = counters([&one, &other]);
        let output = table("counters", ["A", "B"], &rows, RowFilter::Different);
        let differing = rows.iter().filter(|row| row.differs()).count();
        assert!(0 < differing && differing < rows.len());
        assert_eq!(output.lines().count(), differing + 2, "{output}");
        let all = table("counters", ["A", "B"], &rows, RowFilter::All);
        assert_eq!(all.lines().count(), rows.len() + 1, "{all}");
    }

    #[test]
    fn a_property_checked_in_only_one_run_has_a_row() {
        let results = TestScenario::coordinator_crash().run(42);
        let mut other = TestScenario::busy().run(7);
        other.judgements.clear();
        let rows = verdicts([&results, &other]);
        assert!(rows.iter().all(|row| row.values[1].is_none() && row.differs()));
        assert!(rows.iter().any(|row| row.note.contains("in doubt")), "{rows:?}");
    }
}
