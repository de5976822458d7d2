//! A table with one row per swept variant, for `--vary` and `--boundary`.
//!
//! ```text
//!   network.loss  seeds  result       violated
//!   0%            1000   as expected  none (at most 0.30 %)
//!   5%            1000   failed       no_blocking in 12
//! ```
//!
//! Variants are rows and not a matrix, so that any number of axes and scenarios fits.

use crate::search::{
    confidence::percent,
    sweep::{SweepHeader, SweepResult},
    sweep_account::Bound,
};

/// A table of sweep results with one row per scenario variant, in insertion order.
#[derive(Default)]
pub(crate) struct SweepTable {
    rows: Vec<Row>,
}

struct Row {
    scenario: String,
    variation: Vec<(String, String)>,
    /// The row's result columns (seed count, verdict, violations), printed after the varied
    /// settings.
    results: [String; 3],
}

impl SweepTable {
    pub(crate) fn add(&mut self, head: &SweepHeader, swept: &SweepResult, result: &str) {
        let stats = &swept.tally;
        let violated = stats.properties.iter().map(|(name, counts)| (name, counts.violated));
        let findings = stats.failures.iter().filter(|(fingerprint, _)| fingerprint.is_finding());
        let findings =
            findings.map(|(fingerprint, failure)| (&fingerprint.property, failure.seeds));
        let counts = violated.chain(findings).filter(|(_, seeds)| *seeds > 0);
        let counts: Vec<String> =
            counts.map(|(name, seeds)| format!("{name} in {seeds}")).collect();
        let violated = match counts[..] {
            [] => format!("none (at most {})", percent(Bound::of(head, stats).share())),
            _ => counts.join(", "),
        };
        self.rows.push(Row {
            scenario: head.scenario.clone(),
            variation: head.variation.clone(),
            results: [stats.seeds.to_string(), result.to_owned(), violated],
        });
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Formats the table, indented by `margin`. Scenarios are named only if there are several.
    pub(crate) fn text(&self, margin: usize) -> String {
        let mut paths: Vec<&str> = Vec::new();
        for (path, _) in self.rows.iter().flat_map(|row| &row.variation) {
            if !paths.contains(&path.as_str()) {
                paths.push(path);
            }
        }
        let mut lines =
            vec![[&["scenario"], &paths[..], &["seeds", "result", "violated"]].concat()];
        for Row { scenario, variation, results } in &self.rows {
            let value =
                |path: &&str| variation.iter().find(|set| set.0 == *path).map_or("", |set| &set.1);
            let cells = [scenario.as_str()].into_iter().chain(paths.iter().map(value));
            lines.push(cells.chain(results.iter().map(String::as_str)).collect());
        }
        let is_one_scenario = self.rows.iter().all(|row| row.scenario == self.rows[0].scenario);
        let columns = usize::from(is_one_scenario)..lines[0].len();
        let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max();
        let widths: Vec<usize> = (0..columns.end).filter_map(width).collect();
        let format_line = |line: &Vec<&str>| {
            let cells = columns.clone().map(|at| format!("{:1$}  ", line[at], widths[at]));
            format!("{:margin$}{}\n", "", cells.collect::<String>().trim_end())
        };
        lines.iter().map(format_line).collect()
    }
}
