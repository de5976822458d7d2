//! `why`: finds the causes of a failure and the changes that fix it.
//!
//! ```text
//!   scenario@seed ──one change at a time, on threads──▶ story · fix as a diff ──▶ --output FILE
//! ```
//!
//! The exit code reflects only whether there was a failure to explain, and a fix for `--output`.

use super::shrink::{FailureArguments, RUNS_DEFAULT, SelectedFailure, catch, select_failure};
use crate::{
    base::time::Time,
    cli::{
        Format,
        prelude::*,
        support::{
            address::ResolvedRun,
            embedded, file_io,
            lookup::ScenarioIndex,
            schema_files::embedded_in,
            shell::shell_path,
            threads::{ThreadPool, thread_count},
        },
    },
    linux::support::waiting::{INTERRUPTED, is_interrupted},
    report::diagnosis::{
        regression::guard_of_failure,
        why::{Commands, Report, Surface, explain},
    },
    scenario::load::{edit, load},
    search::why::{Experimenter, FailingRun, GuardWriter},
};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The default budget for real servers, whose runs take seconds.
const SERVER_RUNS_DEFAULT: u32 = 100;
/// The time after which a terminal shows progress.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);

/// Arguments of `why`.
#[derive(Debug, clap::Args)]
#[command(mut_arg("budget", |budget| budget.help(
    "Maximum number of runs to start; by default 5000, and 100 for real servers. Of other \
     protocols, a long run counts once per 2000 events, or 400 of a System"
)))]
pub(crate) struct Arguments {
    #[command(flatten)]
    failure: FailureArguments,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    /// Write the scenario with the confirmed fix to this file, which must not exist.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Also list the causes, their thresholds and the other candidate fixes, each with its command.
    #[arg(short, long)]
    verbose: bool,
}

pub(crate) fn why(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if let Some(path) = arguments.output.as_ref().filter(|path| path.symlink_metadata().is_ok()) {
        let path = path.display();
        return environment.usage_error(&format!("{path} already exists: choose a new file"));
    }
    let SelectedFailure { resolved, fingerprint, observed, .. } =
        match select_failure(environment, &arguments.failure) {
            Ok(selected) => selected,
            Err(code) => return code,
        };
    let can_sweep = matches_its_file(environment, &resolved);
    let failing = FailingRun {
        registry: environment.registry,
        catch: &catch,
        plan: &resolved.file.plan,
        captured: &observed,
        target: &fingerprint,
        can_sweep,
    };
    let count = thread_count(arguments.jobs);
    let threads = ThreadPool { count, deadline: None, jobs_min: 0, interrupted: &INTERRUPTED };
    let bar = progress_bar();
    let on_progress = |percent| {
        if bar.elapsed() >= PROGRESS_DELAY {
            bar.set_position(percent);
        }
    };
    let has_hosts = failing.plan.catalog.has_hosts();
    let default_budget = if has_hosts { SERVER_RUNS_DEFAULT } else { RUNS_DEFAULT };
    let budget = arguments.failure.budget.unwrap_or(default_budget);
    let write_guard: GuardWriter<'_> = &|context, meter| guard_of_failure(&failing, context, meter);
    let experimenter = Experimenter::new(failing, budget, &threads, &on_progress);
    let explanation = explain(experimenter, Some(write_guard));
    bar.finish_and_clear();
    if is_interrupted() {
        environment.eprint("interrupted: some changes were not tried\n");
    }
    let commands = match can_sweep {
        true => Commands::Scenario {
            name: ScenarioIndex::scan().shortest_name(&resolved.file.path),
            sets: &resolved.sets,
        },
        false => Commands::Recording {
            run: &arguments.failure.run.run,
            sets: &arguments.failure.run.sets,
        },
    };
    let address = resolved.address();
    let path = resolved.file.path.display().to_string();
    let surface = Surface::Terminal {
        is_verbose: arguments.verbose,
        saves_repair: arguments.output.is_some(),
    };
    let report = Report { failing, address, path, explanation, commands, budget, surface };
    environment.print(&match environment.format {
        Format::Human => report.text(),
        Format::Json | Format::Jsonl => format!("{}\n", report.json()),
    });
    arguments.output.as_ref().map_or(Code::AsExpected, |path| save(environment, &report, path))
}

/// Writes the repaired scenario to a new file.
fn save(environment: &Environment<'_>, report: &Report<'_>, path: &Path) -> Code {
    let Some(text) = report.repaired_scenario() else {
        environment.eprint(&format!("{} was not written: no fix is confirmed\n", path.display()));
        return Code::Inconclusive;
    };
    if let Err(error) = file_io::write_new(path, &text) {
        return environment.usage_error(&format!("cannot write {}: {error}", path.display()));
    }
    if matches!(environment.format, Format::Human) {
        environment.print(&format!("\nwrote {}\n", shell_path(path)));
    }
    Code::AsExpected
}

/// Returns whether the scenario file with its overrides reproduces this run. It may not if the run
/// is a recording that predates an edit of the file or was stopped early.
fn matches_its_file(environment: &Environment<'_>, resolved: &ResolvedRun) -> bool {
    let plan = &resolved.file.plan;
    let end_in_file = || -> Option<Time> {
        let edited = edit(&embedded::read(&resolved.file.path).ok()?, &resolved.sets).ok()?;
        let loaded =
            load(environment.registry, &plan.name, &embedded_in(edited, &resolved.file.path))
                .ok()?;
        (loaded.text == plan.text).then_some(loaded.setup.end)
    };
    end_in_file() == Some(plan.setup.end)
}

/// Creates a bar that is hidden unless stderr is a terminal.
fn progress_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("trying changes {wide_bar} {pos} % of the budget");
    ProgressBar::with_draw_target(Some(100), ProgressDrawTarget::stderr())
        .with_style(style.expect("the template is valid"))
}
