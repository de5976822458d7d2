//! `report`: writes a run as a self-contained HTML page.
//!
//! ```text
//!   RUN ──▶ rerun ──▶ hash matches? ──yes──▶ one HTML file: exit 0
//!                                    └─no──▶ nothing is written: exit 5
//! ```
//!
//! On a hash mismatch, the page would misleadingly show a different run. The exit code reflects
//! only whether the page was written, not the verdicts. The page of a run that panics ends at the
//! panic.

use super::run::{expectation, interrupted_message, write_page};
use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            address::RunArguments,
            divergence::ensure_repeatable,
            limits::truncation_note,
            panics::{blame, catch_panic},
            paths::{ReportFolder, RunIdentity, canonical_path},
        },
    },
    engine::{observe::trace::Recording, sim::cancel::CANCELLED_MESSAGE},
    report::{
        json,
        page::{PageOptions, page},
        panic::with_panic,
    },
    search::summary::program_flags,
};
use std::path::{Path, PathBuf};

/// Arguments of `report`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    run: RunArguments,

    /// The file to write; defaults to reports/NAME/SEED/report.html.
    #[arg(long = "output", visible_alias = "out", short, value_name = "FILE")]
    out: Option<PathBuf>,

    /// Show at most this many events in detail, around the violation.
    #[arg(long, value_name = "N", default_value = "50000", value_parser = crate::cli::support::shell::count_within::<u32>(100..=u64::from(u32::MAX)))]
    events_max: u32,
}

pub(crate) fn report(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let resolved = match environment.resolve_run(&arguments.run) {
        Ok(resolved) => resolved,
        Err(code) => return code,
    };
    let plan = &resolved.file.plan;
    let mut runner = plan.runner();
    let run = match catch_panic(|| runner.run(resolved.seed, Recording::Full)) {
        Ok(run) => run,
        Err(panic) if panic == CANCELLED_MESSAGE => {
            let progress = interrupted_message(&runner.stopped(resolved.seed));
            environment.eprint(&format!("{progress}: no page was written\n"));
            return Code::Interrupted;
        }
        Err(panic) => {
            let (failure, code) = blame(&panic, &plan.protocol);
            let name = &plan.name;
            let seed = resolved.seed;
            environment.eprint(&format!("error[SB0502]: {name}@{seed}: {failure}\n"));
            if code == Code::OurBug {
                return code;
            }
            with_panic(runner.so_far(seed), &panic)
        }
    };
    environment.eprint(&truncation_note(&runner, &run));
    if let Err(code) = environment.verify_hash(&arguments.run, &resolved, &run) {
        return code;
    }
    if let Err(error) = ensure_repeatable(plan, &run) {
        environment.eprint(&format!("error: {error}\n"));
        return Code::Diverged;
    }
    let met = plan.expectation_of(&run);
    let address = resolved.full_address(run.hash);
    let options = PageOptions {
        command: format!("{} report {address}{}", environment.program, program_flags()),
        expected: expectation(plan, &met).text,
        events_max: arguments.events_max as usize,
    };
    let page = page(&run, plan, &options);
    let written = match &arguments.out {
        Some(path) => {
            environment.warn_of_embedded_rows(&resolved.file.plan.text, path);
            write_page(path, &page)
        }
        None => {
            let scenario = canonical_path(&resolved.file.path);
            let identity = RunIdentity { scenario: &scenario, seed: run.seed, hash: run.hash };
            let folder = ReportFolder::open(Path::new("reports"), identity, &[]);
            let files = [("report.html".to_owned(), page)];
            folder.and_then(|mut folder| Ok(folder.write(&files)?.remove(0)))
        }
    };
    match written {
        Ok(path) if environment.format == Format::Human => environment.print(&format!("{path}\n")),
        Ok(path) => {
            let object = serde_json::json!({
                "schema": json::SCHEMA, "type": "report", "scenario": run.name,
                "seed": run.seed.to_string(), "trace_hash": format!("{:032x}", run.hash), "file": path,
            });
            environment.print(&format!("{object}\n"));
        }
        Err(error) => return environment.usage_error(&error),
    }
    Code::AsExpected
}
