//! `judge`: checks a history recorded by any system against a consistency guarantee.
//!
//! ```text
//!   splitbrain judge history.edn --model register --level linearizable
//!
//!   files · folders · stdin ──sources──▶ text ──history──▶ findings ──output──▶ verdict · witness
//! ```
//!
//! `checkers::history` documents the input format, which `run --export history` also writes. A
//! malformed file is rejected as a whole, with the line number of each error.
//!
//! The exit code is 0 if the guarantee holds, 1 if it is violated, and 3 if it is unknown or not
//! exercised. Multiple files are checked in parallel, and the most severe result wins.

mod dispatch;
mod doubts;
mod grouping;
mod history;
mod input;
mod node_logs;
mod output;
mod rules;
mod selection;
mod sources;

use crate::{
    base::text::plural::plural,
    checkers::history::HistoryKind,
    checkers::history::STATES_MAX,
    cli::{
        Format,
        prelude::*,
        support::{embedded, threads},
    },
    scenario::registry::Registry,
};
use clap::ValueEnum;
use history::HistoryCheck;
use output::HistoryReport;
use selection::Level;
use sources::{HistorySource, find_sources};
use std::{
    cell::Cell,
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

/// Arguments of `judge`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_long_help = input::FORMAT_HELP)]
pub(crate) struct Arguments {
    /// Histories, folders of them, or `-` for standard input.
    #[arg(value_name = "HISTORY", required = true)]
    paths: Vec<PathBuf>,

    /// The type of object.
    #[arg(long, value_parser = selection::parse_model, value_name = "MODEL",
          help = selection::MODEL_HELP)]
    model: Option<HistoryKind>,

    /// The guarantee to check.
    #[arg(long, help = selection::LEVEL_HELP)]
    level: Option<Level>,

    /// The initial value of objects, as JSON: a scalar, a list, or `held` for a mutex. For
    /// transactions on registers: a scalar, or an object with one value per key. For a bank: its
    /// total, or its balances.
    #[arg(long, value_name = "VALUE")]
    initial: Option<String>,

    /// Bank: accept negative balances.
    #[arg(long)]
    allow_negative: bool,

    /// The meaning of a failed compare-and-set.
    #[arg(long, value_name = "MEANING", default_value = "unknown")]
    cas_fail: CasFailure,

    /// Staleness: a read returns one of the last K versions.
    #[arg(long, value_name = "K")]
    versions: Option<u64>,

    /// Staleness: how long an overwritten value may still be read.
    #[arg(long, value_name = "DURATION")]
    lag: Option<Duration>,

    /// Visit at most this many states in each search, then report `unknown`.
    #[arg(long, value_name = "N", default_value_t = STATES_MAX, value_parser = crate::cli::support::shell::parse_number::<u64>)]
    states: u64,

    /// Write an SVG diagram of the calls that show the violation.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,

    /// Include all calls or transactions in the diagram, and highlight the violation.
    #[arg(long, requires = "svg")]
    whole: bool,

    /// Apply a scenario's check to a log written by nodes; may be given several times.
    #[arg(long, value_name = "CHECK", conflicts_with_all = ["model", "level", "svg"],
          help = "Apply a scenario's check to a log of nodes, such as \
                  AtomicCommit or 'NoBlocking(limit: \"1s\")'; may be given several times")]
    check: Vec<String>,

    /// Write a JUnit report.
    #[arg(long, value_name = "FILE", help_heading = "Pipelines")]
    pub(crate) junit: Option<PathBuf>,

    #[command(flatten)]
    input: input::InputArguments,

    #[command(flatten)]
    log: rules::RuleArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CasFailure {
    /// The register held another value.
    Mismatch,
    /// The operation had no effect, for an unknown reason.
    Unknown,
}

pub(crate) fn judge(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if let Some(file) = &arguments.log.rules {
        return judge_by_rules(environment, arguments, file).unwrap_or_else(|code| code);
    }
    let grouped =
        find_sources(&arguments.paths).and_then(|found| grouping::group(found, arguments));
    let (sources, note) = match grouped {
        Ok(grouped) => grouped,
        Err(message) => return environment.usage_error(&message),
    };
    if let Some(note) = note {
        environment.eprint(&format!("note: {note}\n"));
    }
    if sources.is_empty() {
        environment
            .eprint("found no history files (*.edn, *.json, *.jsonl, *.csv, *.txt or *.log)\n");
        return Code::NothingToRun;
    }
    let reports: Vec<OnceLock<HistoryReport>> = sources.iter().map(|_| OnceLock::new()).collect();
    let show = || {
        let done: Vec<&HistoryReport> = reports.iter().filter_map(OnceLock::get).collect();
        (done.len(), output::print_reports(environment, arguments, &done))
    };
    let junit = arguments.junit.as_deref();
    // A search has no partial verdict, so an interrupt does not wait for it.
    let interrupted = || {
        let (done, code) = show();
        let all = sources.len();
        environment.eprint(&format!(
            "interrupted: checked {done} of {all}\n",
            all = plural(all, "history")
        ));
        environment.publish_ci_reports(code.most_severe(Code::Interrupted), junit)
    };
    threads::exit_on_interrupt(
        &|| check_all(environment.registry, arguments, &sources, &reports),
        &interrupted,
    );
    show().1
}

fn judge_by_rules(
    environment: &Environment<'_>,
    arguments: &Arguments,
    file: &Path,
) -> Result<Code, Code> {
    let text = embedded::read(file).map_err(|error| environment.usage_error(&error))?;
    let parsed = Cell::new(environment.parse_rules(&file.display().to_string(), &text)?);
    let logs =
        rules::find_logs(&arguments.paths).map_err(|error| environment.usage_error(&error))?;
    if logs.files.is_empty() {
        logs.warning().iter().for_each(|it| environment.eprint(&format!("warning: {it}\n")));
        environment
            .eprint("found no log files (*.jsonl, *.ndjson, *.json, *.log, *.clef or *.logfmt)\n");
        return Ok(Code::NothingToRun);
    }
    let report = OnceLock::new();
    let check =
        || _ = report.set(rules::check_logs(parsed.take(), &arguments.input.options(), &logs));
    threads::exit_on_interrupt(&check, &|| {
        environment.eprint("interrupted: the log was not checked\n");
        environment.publish_ci_reports(Code::Interrupted, arguments.junit.as_deref())
    });
    Ok(output::print_reports(environment, arguments, &Vec::from_iter(report.get())))
}

/// Checks all sources in parallel, with one thread per core.
fn check_all(
    registry: &Registry,
    arguments: &Arguments,
    sources: &[HistorySource],
    reports: &[OnceLock<HistoryReport>],
) {
    let next = AtomicUsize::new(0);
    let work = || loop {
        let index = next.fetch_add(1, Ordering::Relaxed);
        let Some(source) = sources.get(index) else { break };
        reports[index].get_or_init(|| HistoryCheck { registry, arguments, source }.run());
    };
    let workers = threads::thread_count(None).min(sources.len());
    thread::scope(|scope| {
        let others: Vec<_> = (1..workers).map(|_| scope.spawn(work)).collect();
        work();
        for other in others {
            if let Err(panic) = other.join() {
                std::panic::resume_unwind(panic);
            }
        }
    });
}
