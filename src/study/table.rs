//! Formats study results as a text table, Markdown, CSV or JSON.
//!
//! ```text
//!   loss  participants   aborted                   closed form
//!   1%    3              5.77 % [5.33, 6.25]       5.852 %        screen   csv   json
//! ```
//!
//! The output contains no wall-clock times or host details, and its only path is that of the scenario
//! in commands. Text tables show four significant digits. CSV and JSON keep full precision and give
//! proportions as fractions.

use super::{
    estimate::Estimate,
    file::{Measure, Study},
    grid::GridCell,
    metrics::Unit,
    plots::ChartFile,
    run::CellResult,
};
use crate::base::order::CollectTree as _;
use crate::{
    base::text::{plural::plural, sanitize::sanitize},
    report::charts::cell as csv_cell,
    search::confidence::Interval,
};
use serde_json::{Value, json};
use std::fmt::Write as _;

const FAILING_SEEDS: &str = "Smallest failing seeds";

/// The results of a completed study.
pub struct StudyResults<'a> {
    /// The study that was run.
    pub study: &'a Study,
    /// All combinations of settings in the study.
    pub cells: &'a [GridCell],
    /// The result of each cell, parallel to `cells`.
    pub measured: &'a [CellResult],
    /// The first seed.
    pub first: u64,
    /// The number of seeds per combination of settings.
    pub seeds: u64,
    /// The path of the base scenario, for the commands that reproduce failures.
    pub scenario: &'a str,
}

impl StudyResults<'_> {
    /// Renders the title, finding, table, footnotes and failing seeds for a terminal.
    pub fn screen(&self) -> String {
        let Study { title, finding, .. } = self.study;
        let mut heading = format!("{}\n", sanitize(title));
        if !finding.is_empty() {
            heading += &format!("{}\n", sanitize(finding));
        }
        let mut screen = format!("{heading}\n{}\n{}", self.rows(), self.footnotes());
        let failing = self.failing_seeds();
        if !failing.is_empty() {
            screen += &format!("\n{FAILING_SEEDS}:\n{failing}");
        }
        screen
    }

    /// Renders the results as a page of Markdown, for the folder that has these charts.
    pub fn page(&self, charts: &[ChartFile]) -> String {
        let Study { title, finding, .. } = self.study;
        let mut blocks = vec![format!("# {}", escape_markdown(title))];
        if !finding.is_empty() {
            blocks.push(escape_markdown(finding));
        }
        for ChartFile { name, title, .. } in charts {
            blocks.push(format!("![{}]({name})", escape_markdown(title)));
        }
        blocks.push(code_block(&format!("{}\n{}", self.rows(), self.footnotes())));
        let failing = self.failing_seeds();
        if !failing.is_empty() {
            blocks.push(format!("## {FAILING_SEEDS}"));
            blocks.push("Run these commands in the folder in which the study was run.".to_owned());
            blocks.push(code_block(&failing));
        }
        blocks.join("\n\n") + "\n"
    }

    /// Returns a cell's label on each axis.
    pub(super) fn labels(&self, cell: &GridCell) -> Vec<String> {
        let axes = self.study.axes.iter().zip(&cell.points);
        axes.map(|(axis, point)| sanitize(&axis.points[*point].label)).collect()
    }

    fn rows(&self) -> String {
        let mut header: Vec<String> =
            self.study.axes.iter().map(|axis| sanitize(&axis.name)).collect();
        for measure in &self.study.measures {
            header.push(sanitize(&measure.name));
            if measure.closed_form.is_some() {
                header.push("closed form".to_owned());
            }
        }
        let mut rows = vec![header];
        for (cell, measured) in self.cells.iter().zip(self.measured) {
            let mut row = self.labels(cell);
            let all = self.study.measures.iter().zip(&measured.estimates).zip(&cell.closed_forms);
            for ((measure, estimate), form) in all {
                row.push(format_estimate(estimate, measure.metric.unit));
                if measure.closed_form.is_some() {
                    row.push(format_prediction(*form, estimate, measure.metric.unit));
                }
            }
            rows.push(row);
        }
        aligned(&rows)
    }

    /// Formats the footnotes: seeds, metrics, sample sizes and agreement with closed forms.
    fn footnotes(&self) -> String {
        let cells = self.cells.len();
        let last = self.first + (self.seeds - 1);
        let mut rows = vec![vec![
            "seeds".to_owned(),
            format!(
                "{} to {last} in each of {cells}; 95 % intervals in brackets",
                self.first,
                cells = plural(cells, "cell")
            ),
        ]];
        if 1 < cells {
            let note = "all cells use the same seeds, so their errors are correlated";
            rows.push(vec![String::new(), note.to_owned()]);
        }
        for (index, measure) in self.study.measures.iter().enumerate() {
            let n = self.trials(index);
            let metric = measure.node.text(&self.study.text);
            let name = measure.metric.name;
            let unit = measure.metric.unit.words();
            // Repeat the metric only if it has options.
            let metric =
                if metric == name { String::new() } else { format!("{}: ", sanitize(metric)) };
            let note = format!("{metric}{} ({unit}; n = {n})", measure.metric.summary);
            rows.push(vec![sanitize(&measure.name), note]);
            rows.extend(self.agreement(index, measure));
        }
        aligned(&rows)
    }

    /// Formats the number of trials per cell, such as `10000` or `800 to 1000`.
    pub(super) fn trials(&self, measure: usize) -> String {
        let trials = || self.measured.iter().map(|cell| cell.estimates[measure].trials);
        match (trials().min().unwrap_or(0), trials().max().unwrap_or(0)) {
            (min, max) if min == max => format!("{min}"),
            (min, max) => format!("{min} to {max}"),
        }
    }

    fn agreement(&self, index: usize, measure: &Measure) -> Vec<Vec<String>> {
        let Some(form) = measure.closed_form.as_ref().map(|form| form.form) else {
            return Vec::new();
        };
        let count = |interval_of: fn(&Estimate) -> Option<Interval>| {
            let mut inside = 0;
            let mut compared = 0;
            for (cell, measured) in self.cells.iter().zip(self.measured) {
                if let (Some(form), Some(interval)) =
                    (cell.closed_forms[index], interval_of(&measured.estimates[index]))
                {
                    compared += 1;
                    inside += usize::from(lies_in(form, interval));
                }
            }
            format!("{inside} of {compared}", compared = plural(compared, "cell"))
        };
        let formula = format!("{}: {} ({})", form.name, form.formula, form.source);
        let [tolerated, inside] = [count(|one| one.tolerance), count(|one| one.interval)];
        vec![
            vec!["closed form".to_owned(), formula],
            vec![
                String::new(),
                format!("its value is within four standard deviations in {tolerated}"),
            ],
            vec![String::new(), format!("its value is inside the 95 % interval in {inside}")],
        ]
    }

    /// Returns the names of the measures that had no trials in any cell.
    pub fn untried(&self) -> Vec<&str> {
        let measures = self.study.measures.iter().enumerate();
        let is_untried =
            |index: usize| self.measured.iter().all(|cell| cell.estimates[index].trials == 0);
        let untried = measures.filter(|(index, _)| is_untried(*index));
        untried.map(|(_, measure)| measure.name.as_str()).collect()
    }

    /// Returns each measure that deviates from its closed form, with the number of affected cells.
    pub fn differing(&self) -> Vec<(&str, usize)> {
        let differs = |index: usize| {
            let cells = self.cells.iter().zip(self.measured);
            let fits = |(cell, measured): (&GridCell, &CellResult)| {
                fits(cell.closed_forms[index], &measured.estimates[index])
            };
            cells.map(fits).filter(|fits| *fits == Some(false)).count()
        };
        let measures = self.study.measures.iter().enumerate();
        let counted = measures.map(|(index, measure)| (measure.name.as_str(), differs(index)));
        counted.filter(|(_, cells)| *cells > 0).collect()
    }

    /// Renders the results as CSV, with one row per cell.
    pub fn csv(&self) -> String {
        let mut header: Vec<String> =
            self.study.axes.iter().map(|axis| csv_cell(&axis.name)).collect();
        for measure in &self.study.measures {
            let columns = ["", "_low", "_high", "_n", "_closed_form"];
            let columns = &columns[..4 + usize::from(measure.closed_form.is_some())];
            header.extend(columns.iter().map(|end| csv_cell(&format!("{}{end}", measure.name))));
        }
        let mut table = header.join(",") + ",seeds,failing_seed\n";
        let number =
            |number: Option<f64>| number.map_or(String::new(), |number| number.to_string());
        for (cell, measured) in self.cells.iter().zip(self.measured) {
            let mut row: Vec<String> = self.labels(cell).iter().map(|l| csv_cell(l)).collect();
            for (index, measure) in self.study.measures.iter().enumerate() {
                let Estimate { value, interval, trials, .. } = measured.estimates[index];
                let ends = interval.map(|Interval { low, high }| (low, high)).unzip();
                row.extend([value, ends.0, ends.1].map(number));
                row.push(trials.to_string());
                if measure.closed_form.is_some() {
                    row.push(number(cell.closed_forms[index]));
                }
            }
            let failing = measured.failing.first().map(|it| it.seed.to_string());
            _ = writeln!(table, "{},{},{}", row.join(","), self.seeds, failing.unwrap_or_default());
        }
        table
    }

    /// Returns one JSON object per cell.
    pub fn objects(&self) -> Vec<Value> {
        let cells = self.cells.iter().zip(self.measured);
        cells.map(|(cell, measured)| self.object(cell, measured)).collect()
    }

    fn object(&self, cell: &GridCell, measured: &CellResult) -> Value {
        let axes = self.study.axes.iter().map(|axis| axis.name.clone());
        let points = axes.zip(self.labels(cell).into_iter().map(Value::from));
        let mut measures = serde_json::Map::new();
        for (index, measure) in self.study.measures.iter().enumerate() {
            let Estimate { value, interval, trials, .. } = measured.estimates[index];
            let interval = interval.map(|Interval { low, high }| [low, high]);
            let mut object = json!({
                "metric": measure.metric.name,
                "unit": if measure.metric.unit == Unit::Share { "share" }
                        else { measure.metric.unit.words() },
                "value": value,
                "interval": interval,
                "n": trials,
            });
            if measure.closed_form.is_some() {
                object["closed_form"] = json!(cell.closed_forms[index]);
                object["within_tolerance"] =
                    json!(fits(cell.closed_forms[index], &measured.estimates[index]));
            }
            measures.insert(measure.name.clone(), object);
        }
        let edits: Vec<Value> =
            cell.edits.iter().map(|(path, value)| json!({"path": path, "value": value})).collect();
        json!({
            "schema": "splitbrain.study_cell/1",
            "point": Value::Object(points.collect_tree()),
            "sets": edits,
            "first_seed": self.first.to_string(),
            "seeds": self.seeds,
            "measures": measures,
            "failing_seeds": self.failing_seeds_json(cell, &measured.failing),
        })
    }

    /// Returns the results of all cells as one JSON document.
    pub fn document(&self) -> Value {
        json!({
            "schema": "splitbrain.study/1",
            "title": self.study.title,
            "finding": self.study.finding,
            "cells": self.objects(),
        })
    }
}

/// Returns whether a predicted value lies in an interval, allowing for rounding errors.
pub fn lies_in(form: f64, Interval { low, high }: Interval) -> bool {
    let slack = 1e-9 * form.abs();
    low - slack <= form && form <= high + slack
}

/// Returns whether a prediction is within an estimate's tolerance, or `None` if either is missing.
pub fn fits(form: Option<f64>, estimate: &Estimate) -> Option<bool> {
    form.zip(estimate.tolerance).map(|(form, tolerance)| lies_in(form, tolerance))
}

/// Formats a predicted value and whether it matches the estimate.
fn format_prediction(form: Option<f64>, estimate: &Estimate, unit: Unit) -> String {
    let Some(number) = form else { return "-".to_owned() };
    let verdict = match fits(form, estimate) {
        Some(true) => " fits",
        Some(false) => " DIFFERS",
        None => "",
    };
    format_value(number, unit) + verdict
}

/// Formats a value with four significant digits, adding `%` or `ms` where applicable.
pub(super) fn format_value(number: f64, unit: Unit) -> String {
    match unit {
        Unit::Share => format!("{} %", format_significant(number * 100.0)),
        Unit::Milliseconds => format!("{} ms", format_significant(number)),
        Unit::PerOperation | Unit::PerRun => format_significant(number),
    }
}

fn format_estimate(estimate: &Estimate, unit: Unit) -> String {
    let Some(value) = estimate.value else { return "no samples".to_owned() };
    let factor = if unit == Unit::Share { 100.0 } else { 1.0 };
    match estimate.interval {
        None => format_value(value, unit),
        Some(Interval { low, high }) => {
            let [low, high] = [low, high].map(|end| format_significant(end * factor));
            format!("{} [{low}, {high}]", format_value(value, unit))
        }
    }
}

/// Formats a number with four significant digits and at most nine decimals.
fn format_significant(number: f64) -> String {
    if number.abs() < 5e-10 {
        return "0".to_owned();
    }
    let before = libm::floor(libm::log10(number.abs())) as i32 + 1;
    let decimals = (4 - before).clamp(0, 9) as usize;
    let text = format!("{number:.decimals$}");
    if !text.contains('.') {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats rows as left-aligned columns separated by two spaces.
fn aligned(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column| {
        rows.iter().map(|row| row.get(column).map_or(0, |text: &String| text.chars().count())).max()
    };
    let widths: Vec<usize> = (0..columns).map(|column| width(column).unwrap_or(0)).collect();
    let mut text = String::new();
    for row in rows {
        let cells = row.iter().zip(&widths);
        let line: Vec<String> = cells.map(|(cell, width)| format!("{cell:<width$}")).collect();
        text += line.join("  ").trim_end();
        text.push('\n');
    }
    text
}

/// Fences lines so that none of them can end the block.
fn code_block(lines: &str) -> String {
    let mut fence = "```".to_owned();
    while lines.contains(&fence) {
        fence.push('`');
    }
    format!("{fence}text\n{lines}{fence}")
}

/// Escapes Markdown and HTML syntax, so that the text renders literally.
fn escape_markdown(text: &str) -> String {
    let mut escaped = String::new();
    for (index, symbol) in sanitize(text).char_indices() {
        let is_inline_syntax = matches!(symbol, '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '&');
        let is_block_syntax =
            index == 0 && matches!(symbol, '#' | '>' | '-' | '+' | '=' | '~' | '|');
        if is_inline_syntax || is_block_syntax {
            escaped.push('\\');
        }
        escaped.push(symbol);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_syntax_is_escaped() {
        assert_eq!(escape_markdown("<script>a*b</script> > c"), "\\<script>a\\*b\\</script> > c");
        assert_eq!(
            escape_markdown("# no_blocking, 5 % of R + W"),
            "\\# no\\_blocking, 5 % of R + W"
        );
    }

    #[test]
    fn numbers_have_four_significant_digits() {
        for (number, expected) in [
            (0.0, "0"),
            (0.058_519_8, "0.05852"),
            (5.0, "5"),
            (23.000_000_01, "23"),
            (1_364.25, "1364"),
            (123_456.0, "123456"),
            (-0.5, "-0.5"),
        ] {
            assert_eq!(format_significant(number), expected);
        }
        assert_eq!(format_value(0.058_520, Unit::Share), "5.852 %");
    }

    #[test]
    fn a_zero_width_interval_allows_for_rounding() {
        let point = Interval { low: 23.000_000_000_000_004, high: 23.000_000_000_000_004 };
        assert!(lies_in(23.0, point) && !lies_in(23.001, point));
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [vec!["a".to_owned(), "bb".into()], vec!["ccc".into(), "d".into()]];
        assert_eq!(aligned(&rows), "a    bb\nccc  d\n");
    }
}
