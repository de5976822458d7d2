//! Formats an ablation report as a terminal table, Markdown or JSON.
//!
//! ```text
//!   2 failures in 250 seeds ──Wilson──▶ a rate of 0.22 % to 2.9 %, 0.80 % observed
//!   seeds to a failure    P(W > w) = (1 − p)^w       ├─ 1 ──── 87 ──────────────── 1678 ─┤
//! ```
//!
//! Seeds are independent, so the number needed to detect a missing step is geometrically
//! distributed. The median uses the observed failure rate. The interval covers 95 % of waits for
//! any rate in the rate's confidence interval, so it is wide when there are few failures. The
//! observed gaps between failures are not used: a few samples say little about the tails, and the
//! last gap is censored.

use super::{AblationResult, AblationRow, ControlFailure, Detection, StepOutcome};
use crate::base::order::Order as _;
use crate::{
    base::text::{plural::plural, wrap::wrap},
    search::{
        confidence::{percent, upper_bound, wilson},
        summary::run_command,
    },
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt::Write};

/// The parameters of an ablation, as shown in its report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AblationHeader {
    /// The protocol.
    pub protocol: String,
    /// The (path, value) overrides from `--set` and `--vary`.
    pub edits: Vec<(String, String)>,
    /// The scenario paths, in the order tried.
    pub places: Vec<String>,
    /// The protocol's scenarios that fail to load with these overrides.
    pub left_out: Vec<String>,
    /// The first seed.
    pub start: u64,
    /// The number of seeds per step.
    pub seeds: u64,
    /// The size of each row's shrunk failure, if shrinking was requested.
    pub shrunk: Vec<Option<String>>,
    /// How to treat protocol steps that no run reaches.
    pub absent: UnreachedStepPolicy,
}

/// How to treat a step that no run reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnreachedStepPolicy {
    /// Accept it: this variant of the protocol does not use the step.
    Allowed,
    /// Fail: none of the protocol's scenarios covers the step.
    Missed,
}

/// The overall verdict of an ablation, which skips each protocol step in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AblationVerdict {
    /// Skipping any step violates its property, and the control runs, which skip nothing, pass.
    Caught,
    /// A control run fails, or skipping some step does not violate its property.
    Failed(Vec<String>),
    /// No run reaches any of the steps.
    Nothing,
}

/// Quantiles of the number of seeds needed to find a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeedsToFailure {
    /// The median, at the observed failure rate.
    pub median: u64,
    /// The 2.5 % quantile, at the upper confidence bound of the failure rate.
    pub low: u64,
    /// The 97.5 % quantile, at the lower confidence bound of the failure rate.
    pub high: u64,
}

impl SeedsToFailure {
    /// Estimates the quantiles from `found` failures in `seeds` seeds.
    ///
    /// # Panics
    /// If `found` is zero or greater than `seeds`.
    pub fn of(found: u64, seeds: u64) -> Self {
        assert!(found > 0, "a detection has at least one failing seed");
        let interval = wilson(found, seeds);
        Self {
            median: geometric_quantile(found as f64 / seeds as f64, 0.5),
            low: geometric_quantile(interval.high, 0.025),
            high: geometric_quantile(interval.low, 0.975),
        }
    }
}

/// Returns the given quantile of a geometric distribution with success `probability`.
fn geometric_quantile(probability: f64, quantile: f64) -> u64 {
    let seeds = libm::log1p(-quantile) / libm::log1p(-probability);
    libm::ceil(seeds).max(1.0) as u64
}

/// Computes the overall verdict of a report.
pub fn verdict(header: &AblationHeader, result: &AblationResult) -> AblationVerdict {
    let mut failures: Vec<String> = result
        .red
        .iter()
        .map(|failure| format!("{} (no step omitted)", describe_control_failure(failure, header)))
        .collect();
    for AblationRow { step, outcome } in &result.rows {
        failures.extend(match outcome {
            StepOutcome::Missed { seeds, .. } => {
                let bound = percent(upper_bound(*seeds));
                let name = step.name;
                let guards = step.guards;
                Some(format!(
                    "omitting {name} went undetected: {seeds} did not violate {guards} (95 % upper \
                     bound on the failure rate: {bound})",
                    seeds = plural(seeds, "seed")
                ))
            }
            StepOutcome::NotJudged => {
                Some(format!("{} guards {}, which no scenario checks", step.name, step.guards))
            }
            StepOutcome::NotHere if header.absent == UnreachedStepPolicy::Missed => {
                Some(format!("no scenario reaches {}", step.name))
            }
            StepOutcome::Caught(_) | StepOutcome::NotHere => None,
        });
    }
    if !failures.is_empty() {
        return AblationVerdict::Failed(failures);
    }
    let is_reached = |row: &AblationRow| row.outcome != StepOutcome::NotHere;
    if result.rows.iter().any(is_reached) {
        AblationVerdict::Caught
    } else {
        AblationVerdict::Nothing
    }
}

fn describe_control_failure(failure: &ControlFailure, header: &AblationHeader) -> String {
    format!("{} is violated in {}@{}", failure.what, header.places[failure.place], failure.seed)
}

/// The formatted cells of one step's row in the ablation table.
struct RowCells {
    step: String,
    property: String,
    rate: String,
    interval: String,
    seeds_to_failure: String,
    first_seed: String,
    others: String,
    shrunk: String,
}

fn format_row(
    header: &AblationHeader,
    row_index: usize,
    AblationRow { step, outcome }: &AblationRow,
) -> RowCells {
    let mut cells = RowCells {
        step: step.name.to_owned(),
        property: step.guards.to_owned(),
        rate: String::new(),
        interval: String::new(),
        seeds_to_failure: String::new(),
        first_seed: String::new(),
        others: String::new(),
        shrunk: header.shrunk.get(row_index).cloned().flatten().unwrap_or_default(),
    };
    match outcome {
        StepOutcome::Caught(Detection { seeds, others: other_violations, .. }) => {
            let found = seeds.len() as u64;
            let interval = wilson(found, header.seeds);
            let SeedsToFailure { median, low, high } = SeedsToFailure::of(found, header.seeds);
            cells.rate = percent(found as f64 / header.seeds as f64);
            cells.interval = format!("{} to {}", percent(interval.low), percent(interval.high));
            cells.seeds_to_failure = format!("{median} ({low} to {high})");
            cells.first_seed = seeds[0].to_string();
            cells.others = format_other_violations(other_violations);
        }
        StepOutcome::Missed { others: other_violations, .. } => {
            "MISSED".clone_into(&mut cells.rate);
            cells.others = format_other_violations(other_violations);
        }
        StepOutcome::NotJudged => "not judged".clone_into(&mut cells.rate),
        StepOutcome::NotHere => "not in this variant".clone_into(&mut cells.rate),
    }
    cells
}

/// Lists the other violated properties, most frequent first.
fn format_other_violations(others: &BTreeMap<String, u64>) -> String {
    let mut others: Vec<(&String, u64)> =
        others.iter().map(|(property, seeds)| (property, *seeds)).collect();
    others.order_by_key(|&(property, seeds)| (std::cmp::Reverse(seeds), property));
    others.iter().map(|(property, _)| property.as_str()).collect::<Vec<_>>().join(", ")
}

/// Formats the overrides. Empty if there are none.
fn format_overrides(header: &AblationHeader) -> String {
    let edits = header.edits.iter().map(|(path, value)| format!("{path} = {value}"));
    edits.collect::<Vec<_>>().join(", ")
}

/// Describes the seeds and scenarios that were used.
fn describe_inputs(header: &AblationHeader, result: &AblationResult, quote: &str) -> String {
    let mut used: Vec<&str> = Vec::new();
    for row in &result.rows {
        let scenario_index = match &row.outcome {
            StepOutcome::Caught(detection) => detection.place,
            _ => 0,
        };
        let path = header.places[scenario_index].as_str();
        if !used.contains(&path) {
            used.push(path);
        }
    }
    let paths: Vec<String> = used.iter().map(|path| format!("{quote}{path}{quote}")).collect();
    let last_seed = header.start + header.seeds - 1;
    format!(
        "{} for each step, {} to {last_seed}, of {}",
        plural(header.seeds, "seed"),
        header.start,
        paths.join(", ")
    )
}

fn describe_control(header: &AblationHeader, result: &AblationResult) -> String {
    match result.red.as_slice() {
        [] => format!(
            "with no step omitted, these seeds violate nothing (95 % upper bound on the failure \
             rate: {})",
            percent(upper_bound(header.seeds))
        ),
        _ => "properties are violated even with no step omitted, so the table proves nothing"
            .to_owned(),
    }
}

/// The wrap width of the list of other properties, on a screen of 100 columns.
const OTHERS_WIDTH: usize = 94;

/// The wrap width of failure messages.
const FAILURE_WIDTH: usize = 90;

/// Formats the report for a terminal.
pub fn render_text(header: &AblationHeader, result: &AblationResult) -> String {
    let mut text = String::new();
    let variant = format_overrides(header);
    let colon = if variant.is_empty() { "" } else { ": " };
    _ = writeln!(text, "{}{colon}{variant}", header.protocol);
    _ = writeln!(
        text,
        "{}\n{}\n",
        describe_inputs(header, result, ""),
        describe_control(header, result)
    );
    let rows: Vec<RowCells> =
        result.rows.iter().enumerate().map(|(index, row)| format_row(header, index, row)).collect();
    let mut lines = vec![[
        "omitted step",
        "guards",
        "violated in",
        "95 % interval",
        "seeds to a failure",
        "first",
        "shrunk",
    ]];
    lines.extend(rows.iter().map(|row| {
        let RowCells {
            step,
            property,
            rate,
            interval,
            seeds_to_failure,
            first_seed: first,
            shrunk,
            ..
        } = row;
        [step, property, rate, interval, seeds_to_failure, first, shrunk].map(String::as_str)
    }));
    let width = |column: usize| lines.iter().map(|line| line[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..lines[0].len()).map(width).collect();
    for (index, line) in lines.iter().enumerate() {
        let mut row_text = String::new();
        for (column, cell) in line.iter().enumerate() {
            let is_empty = lines[1..].iter().all(|line| line[column].is_empty());
            if !is_empty {
                _ = write!(row_text, "{cell:<0$}  ", widths[column]);
            }
        }
        _ = writeln!(text, "  {}", row_text.trim_end());
        // The list can be arbitrarily long, so it goes below the row.
        let others = index.checked_sub(1).map(|row| rows[row].others.as_str());
        if let Some(others) = others.filter(|others| !others.is_empty()) {
            for part in wrap(&format!("also violated: {others}"), OTHERS_WIDTH) {
                _ = writeln!(text, "      {part}");
            }
        }
    }
    text.push('\n');
    for path in &header.left_out {
        _ = writeln!(text, "left out  {path}: it cannot be loaded with these settings");
    }
    text + &conclusion(header, result)
}

fn conclusion(header: &AblationHeader, result: &AblationResult) -> String {
    let mut text = String::new();
    let caught = result.rows.iter().filter_map(|row| match &row.outcome {
        StepOutcome::Caught(detection) => Some((row, detection)),
        _ => None,
    });
    let caught_count = caught.clone().count();
    if let Some((row, detection)) = caught.clone().next() {
        let without = ("ablate".to_owned(), format!("[\"{}\"]", row.step.name));
        let edits = [&header.edits[..], &[without]].concat();
        let reproduce = run_command(&header.places[detection.place], detection.seeds[0], &edits);
        _ = writeln!(text, "again     {reproduce}");
    }
    match verdict(header, result) {
        AblationVerdict::Caught => {
            let reached =
                result.rows.iter().filter(|row| row.outcome != StepOutcome::NotHere).count();
            _ = writeln!(
                text,
                "caught    {caught_count} of {reached}",
                reached = plural(reached, "step")
            );
        }
        AblationVerdict::Nothing => {
            text.push_str("nothing   no scenario reaches any of these steps\n");
        }
        AblationVerdict::Failed(failures) => {
            for failure in failures {
                let lines = wrap(&failure, FAILURE_WIDTH).join("\n          ");
                _ = writeln!(text, "FAILED    {lines}");
            }
        }
    }
    text
}

/// Formats the report as a Markdown section.
pub fn render_markdown(header: &AblationHeader, result: &AblationResult) -> String {
    let mut text = String::new();
    let variant = format_overrides(header);
    let title = if variant.is_empty() { header.protocol.clone() } else { format!("`{variant}`") };
    _ = writeln!(text, "### {title}\n");
    text += "| Omitted step | Violated property | Share of seeds | 95 % interval | Seeds to a \
         failure: median (95 % range) | Also violated |\n";
    text += "|---|---|---:|---:|---:|---|\n";
    for (index, row) in result.rows.iter().enumerate() {
        let RowCells { step, property, rate, interval, seeds_to_failure, others, .. } =
            format_row(header, index, row);
        let others = others.replace(", ", "`, `");
        let others = if others.is_empty() { String::new() } else { format!("`{others}`") };
        _ = writeln!(
            text,
            "| `{step}` | `{property}` | {rate} | {interval} | {seeds_to_failure} | {others} |"
        );
    }
    let sources = describe_inputs(header, result, "`");
    let control = describe_control(header, result);
    _ = writeln!(text, "\n{sources}; {control}.");
    text
}

/// Returns the report as a JSON object.
pub fn to_json(header: &AblationHeader, result: &AblationResult) -> Value {
    let rows = result.rows.iter().enumerate().map(|(index, row)| {
        let mut object = json!({
            "step": row.step.name,
            "guards": row.step.guards,
            "outcome": outcome_name(&row.outcome),
        });
        match &row.outcome {
            StepOutcome::Caught(Detection { place: scenario_index, seeds, others }) => {
                let interval = wilson(seeds.len() as u64, header.seeds);
                let SeedsToFailure { median, low, high } =
                    SeedsToFailure::of(seeds.len() as u64, header.seeds);
                object["scenario"] = json!(header.places[*scenario_index]);
                object["found"] = json!(seeds.len());
                object["share"] = json!([interval.low, interval.high]);
                object["seeds_to_find"] = json!([low, median, high]);
                object["first_seed"] = json!(seeds[0].to_string());
                object["also"] = json!(others);
                object["shrunk"] = json!(header.shrunk.get(index).cloned().flatten());
            }
            StepOutcome::Missed { seeds, others } => {
                object["seeds"] = json!(seeds);
                object["also"] = json!(others);
            }
            StepOutcome::NotJudged | StepOutcome::NotHere => {}
        }
        object
    });
    let failures = match verdict(header, result) {
        AblationVerdict::Failed(failures) => failures,
        AblationVerdict::Caught | AblationVerdict::Nothing => Vec::new(),
    };
    json!({
        "schema": "splitbrain.event/1",
        "type": "ablation",
        "protocol": header.protocol,
        "edits": header.edits,
        "scenarios": header.places,
        "start": header.start.to_string(),
        "seeds": header.seeds,
        "steps": rows.collect::<Vec<_>>(),
        "failures": failures,
    })
}

fn outcome_name(outcome: &StepOutcome) -> &'static str {
    match outcome {
        StepOutcome::Caught(_) => "caught",
        StepOutcome::Missed { .. } => "missed",
        StepOutcome::NotJudged => "not_judged",
        StepOutcome::NotHere => "not_in_this_variant",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the probability of at least one failure in `seeds` runs that each fail with
    /// probability `share`.
    fn within(share: f64, seeds: u64) -> f64 {
        1.0 - libm::pow(1.0 - share, seeds as f64)
    }

    #[test]
    fn seeds_to_failure_is_geometric() {
        for (found, seeds) in [(1, 100), (2, 250), (9, 10), (60, 250), (249, 250), (1, 1_000_000)] {
            let SeedsToFailure { median, low, high } = SeedsToFailure::of(found, seeds);
            let share = found as f64 / seeds as f64;
            assert!(within(share, median) >= 0.5 && within(share, median - 1) < 0.5);
            let interval = wilson(found, seeds);
            for share in [interval.low, share, interval.high] {
                let inside = within(share, high) - within(share, low - 1);
                assert!(
                    inside >= 0.95,
                    "{found} of {seeds}: expected 95% coverage at rate {share}, got {inside}"
                );
            }
            assert!(
                within(interval.low, high - 1) < 0.975 || high == 1,
                "{found} of {seeds}: the upper bound must be tight"
            );
            assert!(
                within(interval.high, low) > 0.025,
                "{found} of {seeds}: the lower bound must be tight"
            );
        }
    }

    #[test]
    fn few_failures_give_a_wide_interval() {
        // Closed form: ln 2 / −ln 0.992 = 86.3, −ln 0.025 / −ln(1 − 0.0022) = 1 678.
        let SeedsToFailure { median, low, high } = SeedsToFailure::of(2, 250);
        assert_eq!((low, median), (1, 87));
        assert!((1_650..1_700).contains(&high), "{high}");
        assert_eq!(SeedsToFailure::of(250, 250), SeedsToFailure { low: 1, median: 1, high: 1 });
    }
}
