//! `diff`: shows where two runs diverge, then compares their verdicts and counters.
//!
//! ```text
//!   RUN A ─┐                ┌─▶ the first event that differs
//!          ├─ rerun ────────┼─▶ verdicts side by side
//!   RUN B ─┘                └─▶ differing counters side by side
//! ```
//!
//! The runs may be two seeds, one seed with and without an override (`--set-b`), or two recordings.
//! Both are rerun, and a run whose hash does not match the one given on the command line or in its
//! recording is rejected. The exit code is 0 whether or not the two runs differ.

use super::run::{interrupted_message, parse_override};
use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            address::{ResolvedRun, RunArguments},
            divergence,
            limits::{truncation_note, whole_run},
            overrides::Overrides,
            panics::{blame, catch_panic},
        },
    },
    engine::{observe::trace::Recording, sim::cancel::CANCELLED_MESSAGE},
    report::{
        json,
        side_by_side::{ComparisonRow, RowFilter, counters, table, verdicts},
    },
    search::divergence::EventSummary,
};
use serde_json::{Value, json};

/// Arguments of `diff`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The first run: FILE@SEED, NAME@SEED, or a recorded run's file.
    #[arg(value_name = "RUN_A")]
    a: String,

    /// The second run.
    #[arg(value_name = "RUN_B")]
    b: String,

    #[command(flatten)]
    sets: Overrides,

    /// Override a setting in the first scenario only.
    #[arg(long = "set-a", value_name = "PATH=VALUE", value_parser = parse_override)]
    sets_a: Vec<(String, String)>,

    /// Override a setting in the second scenario only.
    #[arg(long = "set-b", value_name = "PATH=VALUE", value_parser = parse_override)]
    sets_b: Vec<(String, String)>,

    /// Number of events of each run to show after the first difference.
    #[arg(long, value_name = "N", default_value_t = 3)]
    context: usize,

    /// Also show equal verdicts and counters.
    #[arg(long)]
    all: bool,
}

/// One of the two runs being compared.
struct ComparedRun {
    resolved: ResolvedRun,
    run: Run,
    events: Vec<EventSummary>,
    /// Whether `events` ends before `run` does, because the recording has reached its limit.
    is_truncated: bool,
}

pub(crate) fn diff(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let side = |run: &String, side_sets: &[(String, String)]| {
        let sets = Overrides(arguments.sets.iter().chain(side_sets).cloned().collect());
        let arguments = RunArguments { run: run.clone(), sets, expect_hash: None };
        run_side(environment, &arguments)
    };
    let sides = side(&arguments.a, &arguments.sets_a)
        .and_then(|a| Ok([a, side(&arguments.b, &arguments.sets_b)?]));
    let [a, b] = match sides {
        Ok(sides) => sides,
        Err(code) => return code,
    };
    let which = if arguments.all { RowFilter::All } else { RowFilter::Different };
    if environment.format == Format::Human {
        environment.print(&format_text(&a, &b, arguments.context, which));
    } else {
        environment.print(&format!("{}\n", to_json(&a, &b, which)));
    }
    Code::AsExpected
}

fn run_side(environment: &Environment<'_>, arguments: &RunArguments) -> Result<ComparedRun, Code> {
    let resolved = environment.resolve_run(arguments)?;
    let mut runner = resolved.file.plan.runner();
    let ran = catch_panic(|| runner.run(resolved.seed, Recording::Full));
    let run = ran.map_err(|panic| {
        if panic == CANCELLED_MESSAGE {
            let far = interrupted_message(&runner.stopped(resolved.seed));
            environment.eprint(&format!("{far}: nothing was compared\n"));
            return Code::Interrupted;
        }
        environment.eprint(&format!("error[SB0502]: {}: {panic}\n", arguments.run));
        blame(&panic, &resolved.file.plan.protocol).1
    })?;
    environment.eprint(&truncation_note(&runner, &run));
    environment.verify_hash(arguments, &resolved, &run)?;
    let events = divergence::describe_for_display(&run);
    let whole = whole_run(&resolved.file.plan, &run)?;
    Ok(ComparedRun { resolved, is_truncated: whole.is_some(), run: whole.unwrap_or(run), events })
}

fn differs_beyond_recording(a: &ComparedRun, b: &ComparedRun) -> bool {
    (a.is_truncated || b.is_truncated)
        && a.run.hash != b.run.hash
        && divergence::find_divergence(&a.events, &b.events).is_none()
}

fn format_text(a: &ComparedRun, b: &ComparedRun, context: usize, which: RowFilter) -> String {
    let runs = [&a.run, &b.run];
    let labels = ["A", "B"];
    let mut lines = String::new();
    for (head, side) in labels.iter().zip([a, b]) {
        let address = side.resolved.full_address(side.run.hash);
        lines += &format!("{head}  {}@{}  {address}\n", side.run.name, side.run.seed);
    }
    lines += "\n";
    lines += &divergence::format_divergence(labels, [&a.events, &b.events], context);
    if differs_beyond_recording(a, b) {
        lines += "the runs differ later, beyond what a recording holds\n";
    }
    lines += "\n";
    lines += &table("verdicts", labels, &verdicts(runs), which);
    lines += "\n";
    lines += &table("counters", labels, &counters(runs), which);
    lines
}

fn to_json(a: &ComparedRun, b: &ComparedRun, which: RowFilter) -> Value {
    let runs = [&a.run, &b.run];
    let head = |side: &ComparedRun| {
        json!({
            "scenario": side.run.name,
            "seed": side.run.seed.to_string(),
            "trace_hash": format!("{:032x}", side.run.hash),
            "address": side.resolved.full_address(side.run.hash),
        })
    };
    let event_json = |side: Option<&EventSummary>| {
        side.map(|one| json!({ "event": one.event, "at_ns": one.at.as_nanos(), "says": one.told }))
    };
    let divergence = divergence::find_divergence(&a.events, &b.events).map(|parts| {
        json!({
            "same_events": parts.same,
            "at_ns": parts.at().as_nanos(),
            "a": event_json(parts.one),
            "b": event_json(parts.other),
        })
    });
    let rows = |rows: Vec<ComparisonRow>| {
        let visible = rows.into_iter().filter(|row| which == RowFilter::All || row.differs());
        let value = |value: Option<String>| match value.as_deref().map(str::parse::<u64>) {
            Some(Ok(number)) => json!(number),
            _ => json!(value),
        };
        let row = |row: ComparisonRow| {
            let [a, b] = row.values.map(value);
            json!({ "name": row.name, "a": a, "b": b })
        };
        visible.map(row).collect::<Vec<_>>()
    };
    json!({
        "schema": json::SCHEMA,
        "type": "diff",
        "a": head(a),
        "b": head(b),
        "divergence": divergence,
        "differs_beyond_recording": differs_beyond_recording(a, b),
        "verdicts": rows(verdicts(runs)),
        "counters": rows(counters(runs)),
    })
}
