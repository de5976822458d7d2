//! `replay`: repeats a run and verifies that it is bit-for-bit identical.
//!
//! ```text
//!   RUN ──▶ rerun ──▶ identical? ──yes──▶ the verdicts: exit 0
//!                                └─no───▶ the first differing event: exit 5
//! ```
//!
//! The exit code reflects only whether the run is identical; `run` checks the scenario's
//! expectation. A recording is compared by events and verdicts, and a `scenario@seed` by its trace
//! hash. Without a hash, it is run twice in separate simulations, once recorded and once only
//! hashed.

mod command;
mod compare;
mod session;

use super::run::interrupted_message;
use crate::{
    base::{ids::EventId, table::Table},
    cli::{
        Format,
        prelude::*,
        support::{
            address::{ResolvedRun, RunArguments},
            divergence,
            limits::truncation_note,
            panics::{blame, catch_panic},
        },
    },
    engine::{observe::trace::Recording, sim::cancel::CANCELLED_MESSAGE},
    report::{
        json,
        panic::with_panic,
        timeline::{EventFilter, TimelineOptions, timeline},
    },
    search::{recording::verdicts, summary::program_flags},
};
use command::Target;
use compare::{Comparison, compare};
use serde_json::{Value, json};
use session::Session;
use std::path::Path;

/// Arguments of `replay`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    run: RunArguments,

    /// Show the timeline up to this event or time, and the state of each node there.
    #[arg(long, value_name = "EVENT|TIME", value_parser = parse_target)]
    to: Option<Target>,

    /// Step through the run, forwards and backwards, and branch it.
    #[arg(long, short)]
    interactive: bool,
}

impl Arguments {
    /// Returns whether the replay is interactive, in which case Ctrl-C exits immediately.
    pub(crate) fn is_interactive(&self) -> bool {
        self.interactive
    }
}

fn parse_target(text: &str) -> Result<Target, String> {
    command::parse_target(text)
        .ok_or_else(|| "write an event such as 57, or a time such as 0.2s".into())
}

pub(crate) fn replay(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let file = Path::new(&arguments.run.run);
    let recorded = file.is_file() && file.extension().is_none_or(|extension| extension != "ron");
    if recorded && !arguments.run.sets.is_empty() {
        let message = "--set cannot change a recorded run; \
                       `splitbrain diff RUN RUN --set-b PATH=VALUE` shows what an edit changes";
        return environment.usage_error(message);
    }
    if arguments.interactive && environment.format != Format::Human {
        return environment.usage_error("-i is interactive and needs --format human");
    }
    let resolved = match environment.resolve_run(&arguments.run) {
        Ok(resolved) => resolved,
        Err(code) => return code,
    };
    let mut runner = resolved.file.plan.runner();
    let run = match catch_panic(|| runner.run(resolved.seed, Recording::Full)) {
        Ok(run) => run,
        Err(panic) if panic == CANCELLED_MESSAGE => {
            let progress = interrupted_message(&runner.stopped(resolved.seed));
            environment.eprint(&format!("{progress}: the rest of the run was not compared\n"));
            return Code::Interrupted;
        }
        Err(panic) => {
            let run = with_panic(runner.so_far(resolved.seed), &panic);
            drop(runner);
            return replay_to_panic(environment, arguments, resolved, run, &panic);
        }
    };
    environment.eprint(&truncation_note(&runner, &run));
    let whole = match resolved.whole_run(&run) {
        Ok(whole) => whole,
        Err(code) => return code,
    };
    if let Some(panic) = whole.as_ref().and_then(Run::panic_message) {
        drop(runner);
        return replay_to_panic(environment, arguments, resolved, run, panic);
    }
    let compared = whole.as_ref().unwrap_or(&run);
    let comparison = compare(&resolved, compared, &runner, &divergence::describe_events(&run));
    drop(runner);
    let code = if comparison.same { Code::AsExpected } else { Code::Diverged };
    if arguments.interactive {
        environment.print(&format!("{}: {}", resolved.address(), comparison.to_text()));
        environment.print("`help` lists the commands, an empty line repeats the last step\n");
        Session::new(environment, resolved.file.plan, run).run_loop(arguments.to);
        return code;
    }
    if let Some(target) = arguments.to {
        match timeline_until(&resolved, &run, target) {
            Ok(text) if environment.format == Format::Human => environment.print(&text),
            Ok(_) => {}
            Err(error) => return environment.usage_error(&error),
        }
    }
    print_result(environment, &resolved, compared, &comparison);
    code
}

/// Renders the timeline up to `target`, followed by the state of each node.
fn timeline_until(resolved: &ResolvedRun, run: &Run, target: Target) -> Result<String, String> {
    let last = run.entries.last().map_or(EventId(0), |entry| entry.event);
    let event = match target {
        Target::Event(event) if event == EventId(0) || last < event => {
            return Err(format!("there is no event {event}: the events are #1 to {last}"));
        }
        Target::Event(event) => event,
        Target::At(at) => EventId(run.entries.partition_point(|entry| entry.at <= at) as u32),
        Target::Start => EventId(1),
        Target::End => last,
    };
    let only =
        EventFilter { events: (1..=event.0).map(EventId).collect(), ..EventFilter::default() };
    let rendered = timeline(run, &TimelineOptions { only, ..TimelineOptions::default() });
    let at = run.entries[event.0 as usize - 1].at.as_seconds_text(6);
    let states = session::states_at(&resolved.file.plan, run, event);
    Ok(format!("{rendered}\nafter {event}, at {at}:\n{states}\n"))
}

/// Reports a panic, then shows or steps through the events before it.
fn replay_to_panic(
    environment: &Environment<'_>,
    arguments: &Arguments,
    resolved: ResolvedRun,
    run: Run,
    panic: &str,
) -> Code {
    let plan = &resolved.file.plan;
    let (failure, code) = blame(panic, &plan.protocol);
    let name = &plan.name;
    let seed = resolved.seed;
    environment.eprint(&format!("error[SB0502]: {name}@{seed}: {failure}\n"));
    if code == Code::OurBug || run.repeatable_events().is_none() {
        return code;
    }
    if arguments.interactive {
        Session::new(environment, resolved.file.plan, run).run_loop(arguments.to);
    } else if let Some(target) = arguments.to {
        match timeline_until(&resolved, &run, target) {
            Ok(text) if environment.format == Format::Human => environment.print(&text),
            Ok(_) => {}
            Err(error) => return environment.usage_error(&error),
        }
    }
    code
}

fn print_result(
    environment: &Environment<'_>,
    resolved: &ResolvedRun,
    run: &Run,
    comparison: &Comparison,
) {
    let address = resolved.full_address(run.hash);
    if environment.format != Format::Human {
        let object = to_json(run, comparison, &address);
        return environment.print(&format!("{object}\n"));
    }
    let mut lines = comparison.to_text();
    let results = verdicts(&run.judgements);
    let width = results.iter().map(|(property, _)| property.len()).max().unwrap_or(0);
    for (nth, (property, verdict)) in results.iter().enumerate() {
        let margin = if nth == 0 { "verdicts" } else { "" };
        let verdict = verdict.replace('_', " ");
        lines += &format!("{margin:8}  {property:width$}  {verdict}\n");
    }
    environment.print(&format!("{}: {lines}", resolved.address()));
    environment.print(&format!("next      splitbrain replay {address}{}\n", program_flags()));
}

fn to_json(run: &Run, comparison: &Comparison, address: &str) -> Value {
    json!({
        "schema": json::SCHEMA,
        "type": "replay",
        "scenario": run.name,
        "seed": run.seed.to_string(),
        "same": comparison.same,
        "says": comparison.summary,
        "reasons": comparison.reasons,
        "divergence": comparison.divergence.as_ref().map(compare::DivergencePoint::to_json),
        "trace_hash": format!("{:032x}", run.hash),
        "verdicts": verdicts(&run.judgements).into_iter().collect::<Table<_, _>>(),
        "address": address,
    })
}
