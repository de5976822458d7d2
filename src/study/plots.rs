//! Converts study results to plots.
//!
//! ```text
//!   x axis ──▶ numbers with a unit, or categories       other axes ──▶ one series per point
//!   estimates ──▶ points with error bars                closed forms ──▶ dashed line
//! ```
//!
//! This module selects the data, and the `report` module draws it. An axis is numeric if its points
//! are all integers, percentages, durations or rates. Otherwise it is categorical.

use super::{
    closed_forms::{ParameterType, ParameterValue},
    estimate::Statistic,
    file::{Axis as GridAxis, AxisScale, ChartSpec},
    grid::GridCell,
    metrics::Unit,
    run::CellResult,
    table::StudyResults,
};
use crate::{
    base::{quantity::Rate, table::Table, text::plural::plural},
    report::charts::xy_plot::{Axis, DataPoint, PlotScale, Series, XyPlot},
    search::confidence::Interval,
};

/// A chart as a file in the study's folder.
pub struct ChartFile {
    /// The name of the file.
    pub name: String,
    /// The chart's heading.
    pub title: String,
    /// The SVG document.
    pub svg: String,
}

/// Renders the charts of a study, in file order.
pub fn render_charts(results: &StudyResults<'_>) -> Vec<ChartFile> {
    let render = |(number, chart)| {
        let plot = build_plot(results, chart);
        let name = if number == 1 { "chart.svg".to_owned() } else { format!("chart-{number}.svg") };
        ChartFile { name, svg: plot.draw(), title: plot.title }
    };
    (1..).zip(&results.study.charts).map(render).collect()
}

fn build_plot(results: &StudyResults<'_>, chart: &ChartSpec) -> XyPlot {
    let measure = &results.study.measures[chart.y];
    let axis = &results.study.axes[chart.x];
    let (numbers, unit) = numeric_values(axis);
    let mut lines: Table<Vec<usize>, Series> = Table::new();
    for (cell, result) in results.cells.iter().zip(results.measured) {
        if chart.only.iter().any(|(axis, point)| cell.points[*axis] != *point) {
            continue;
        }
        let others = series_axes(results, chart);
        let key: Vec<usize> = others.iter().map(|axis| cell.points[*axis]).collect();
        let line = lines.or_insert_with(key, || {
            let names = others
                .iter()
                .map(|other| results.study.axes[*other].points[cell.points[*other]].label.as_str());
            let name = names.collect::<Vec<_>>().join(", ");
            Series { name, marks: Vec::new(), formula: Vec::new() }
        });
        let index = cell.points[chart.x];
        let x = numbers.as_ref().map_or(index as f64, |numbers| numbers[index]);
        add_cell(line, x, chart.y, measure.metric.unit, cell, result);
    }
    let finding = chart.finding.as_ref().unwrap_or(&results.study.finding);
    let x = Axis {
        label: with_unit(axis.label.as_deref().unwrap_or(&axis.name), unit),
        steps: match (numbers, chart.x_scale) {
            (None, _) => PlotScale::Names(categories(axis)),
            (Some(_), AxisScale::Linear) => PlotScale::Equal,
            (Some(_), AxisScale::Log) => PlotScale::Factors,
        },
    };
    let linear = chart.y_scale == AxisScale::Linear;
    let quantity = measure.label.as_deref().unwrap_or(&measure.name);
    let y = Axis {
        label: with_unit(quantity, measure.metric.unit.words()),
        steps: if linear { PlotScale::Equal } else { PlotScale::Factors },
    };
    let description = format!("{}: {} against {}.", results.study.title, y.label, x.label);
    let lines = lines.into_values().collect();
    let notes = notes(results, chart);
    let title = match finding.is_empty() {
        true => format!("{} against {}", y.label, x.label),
        false => finding.clone(),
    };
    XyPlot { title, description, notes, x, y, lines }
}

/// Returns the axes that distinguish series: those that are neither on x nor fixed.
fn series_axes(results: &StudyResults<'_>, chart: &ChartSpec) -> Vec<usize> {
    let fixed = |axis: &usize| chart.only.iter().any(|(fixed, _)| fixed == axis);
    let free = |axis: &usize| *axis != chart.x && !fixed(axis);
    (0..results.study.axes.len()).filter(free).collect()
}

/// Says what the legend's values are, unless they are names of axes that have no label.
fn legend_note(results: &StudyResults<'_>, chart: &ChartSpec) -> Option<String> {
    let mut names = Vec::new();
    let mut is_needed = false;
    for index in series_axes(results, chart) {
        let axis = &results.study.axes[index];
        let label = axis.label.as_deref();
        is_needed |= label.is_some() || axis.points.iter().any(|point| is_quantity(&point.label));
        names.push(label.unwrap_or(&axis.name));
    }
    is_needed.then(|| format!("legend: {}", names.join(", ")))
}

/// Returns whether a label begins with a number and perhaps its unit, unlike the name `2PC`.
fn is_quantity(label: &str) -> bool {
    let unit = label.trim_start_matches(|symbol: char| symbol.is_ascii_digit() || symbol == '.');
    unit.len() < label.len() && (unit.ends_with('B') || !unit.starts_with(char::is_uppercase))
}

fn add_cell(line: &mut Series, x: f64, y: usize, unit: Unit, cell: &GridCell, result: &CellResult) {
    let scale = |number: f64| if unit == Unit::Share { number * 100.0 } else { number };
    if let Some(form) = cell.closed_forms[y] {
        line.formula.push((x, scale(form)));
    }
    let estimate = result.estimates[y];
    if let Some(value) = estimate.value {
        let interval = estimate.interval.map(|Interval { low, high }| (scale(low), scale(high)));
        line.marks.push(DataPoint { x, y: scale(value), interval });
    }
}

fn categories(axis: &GridAxis) -> Vec<String> {
    axis.points.iter().map(|point| point.label.clone()).collect()
}

/// Appends a unit, unless it would be the second `per` of a name.
fn with_unit(name: &str, unit: &str) -> String {
    if unit.is_empty() || (unit.starts_with("per ") && name.contains(" per ")) {
        name.to_owned()
    } else {
        format!("{name} ({unit})")
    }
}

/// Returns the value of a distribution such as `Fixed("1ms")`, or else the label itself.
fn constant(label: &str) -> &str {
    label.strip_prefix("Fixed(\"").and_then(|rest| rest.strip_suffix("\")")).unwrap_or(label)
}

/// Parses the points of an axis as numbers with a unit. Yields `None` for a categorical axis.
fn numeric_values(axis: &GridAxis) -> (Option<Vec<f64>>, &'static str) {
    for (kind, unit, factor) in [
        (ParameterType::Count, "", 1.0),
        (ParameterType::Probability, "%", 100.0),
        (ParameterType::Span, "ms", 1.0),
    ] {
        let read = axis.points.iter().map(|point| match kind.read(constant(&point.label)) {
            Ok(ParameterValue::Number(number)) => Some(number * factor),
            Ok(ParameterValue::Word(_)) | Err(_) => None,
        });
        if let Some(numbers) = read.collect::<Option<Vec<f64>>>() {
            return (Some(numbers), unit);
        }
    }
    let per_second = |rate: Rate| {
        let (millionths, nanos) = rate.as_fraction();
        millionths as f64 * 1e3 / nanos as f64
    };
    let rates = axis.points.iter().map(|point| point.label.parse().map(per_second));
    match rates.collect::<Result<Vec<f64>, _>>() {
        Ok(rates) => (Some(rates), "1/s"),
        Err(_) => (None, ""),
    }
}

fn notes(results: &StudyResults<'_>, chart: &ChartSpec) -> Vec<String> {
    let measure = &results.study.measures[chart.y];
    let statistic = match results.cells.first().map(|cell| cell.metrics[chart.y].statistic) {
        Some(Statistic::Quantile(_)) => "quantiles",
        Some(Statistic::Share) => "shares",
        Some(Statistic::Mean) | None => "means",
    };
    let seeds = results.seeds;
    let n = results.trials(chart.y);
    let mut notes: Vec<String> = legend_note(results, chart).into_iter().collect();
    notes.push(format!(
        "{statistic} of n = {n} per point, {seeds} each; bars: 95 % intervals",
        seeds = plural(seeds, "seed")
    ));
    let fixed = chart.only.iter().map(|(axis, point)| {
        let axis = &results.study.axes[*axis];
        format!("{}: {}", axis.label.as_deref().unwrap_or(&axis.name), axis.points[*point].label)
    });
    let fixed: Vec<String> = fixed.collect();
    if !fixed.is_empty() {
        notes.push(fixed.join(", "));
    }
    if chart.x_scale == AxisScale::Log && numeric_values(&results.study.axes[chart.x]).0.is_none() {
        notes.push("x_scale: Log has no effect, because the values of x are categories".to_owned());
    }
    if let Some(form) = &measure.closed_form {
        notes.push(format!("closed form: {} ({})", form.form.formula, form.form.source));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study::file::{AxisValue, load};

    #[test]
    fn charts_show_labels_while_axes_and_measures_keep_their_names() {
        let text = r#"Study(
            title: "t", finding: "f", scenario: "base.ron", seeds: 1,
            variants: [
                (name: "pattern", of: [(name: "2PC", set: [])]),
                (name: "down", label: "crashed service", of: [(name: "none", set: [])]),
            ],
            vary: [
                (name: "away", label: "downtime", path: "a", values: ["1ms", "2s"]),
                (name: "nodes", path: "b", values: [3]),
            ],
            measure: [
                (name: "away", label: "requests per order", metric: Messages),
                (name: "aborted", metric: Refused),
            ],
            charts: [
                (x: "away", y: "away", x_scale: Log),
                (x: "nodes", y: "aborted", only: [("away", "2s")]),
                (x: "pattern", y: "aborted", x_scale: Log),
            ],
        )"#;
        let study = load(text).expect("the study is valid");
        assert_eq!([&study.axes[2].name, &study.measures[0].name], ["away", "away"]);
        let results = StudyResults {
            study: &study,
            cells: &[],
            measured: &[],
            first: 1,
            seeds: 1,
            scenario: "",
        };
        let [labelled, plain, categorical] =
            [0, 1, 2].map(|nth| build_plot(&results, &study.charts[nth]));
        assert_eq!([labelled.x.label, labelled.y.label], ["downtime (ms)", "requests per order"]);
        assert_eq!([plain.x.label, plain.y.label], ["nodes", "aborted (%)"]);
        assert_eq!(plain.notes[2], "downtime: 2s");
        assert_eq!(labelled.notes[0], "legend: pattern, crashed service, nodes");
        let warns = |notes: &[String]| notes.iter().any(|note| note.contains("Log has no effect"));
        assert!(warns(&categorical.notes) && !warns(&labelled.notes));
    }

    #[test]
    fn a_name_that_begins_with_a_digit_is_no_quantity() {
        assert_eq!(
            ["3", "1.5ms", "5%", "2PC", "Off"].map(is_quantity),
            [true, true, true, false, false]
        );
    }

    #[test]
    fn an_axis_of_quantities_is_numeric() {
        let axis = |labels: &[&str]| GridAxis {
            label: None,
            name: String::new(),
            points: labels
                .iter()
                .map(|label| AxisValue { label: (*label).to_owned(), edits: Vec::new() })
                .collect(),
        };
        assert_eq!(numeric_values(&axis(&["1", "20"])), (Some(vec![1.0, 20.0]), ""));
        assert_eq!(numeric_values(&axis(&["0%", "50%"])), (Some(vec![0.0, 50.0]), "%"));
        assert_eq!(numeric_values(&axis(&["1ms", "2s"])), (Some(vec![1.0, 2_000.0]), "ms"));
        assert_eq!(numeric_values(&axis(&["30/min", "25/s"])), (Some(vec![0.5, 25.0]), "1/s"));
        let fixed = axis(&["Fixed(\"1ms\")", "Fixed(\"5ms\")"]);
        assert_eq!(numeric_values(&fixed), (Some(vec![1.0, 5.0]), "ms"));
        assert_eq!(numeric_values(&axis(&["Abort", "1"])), (None, ""));
    }
}
