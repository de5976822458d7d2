//! The command line: the only layer that handles arguments, files and threads.
//!
//! `commands` has one file per subcommand, and `support` has the code that they share.
//!
//! ```text
//!   main_with(registry) ── run · sweep · study · explore · shrink · why · replay · check · … ──▶ exit code
//!   stdout: results        stderr: progress and diagnostics
//! ```
//!
//! Another crate gets the same command line for its protocols by calling [`main_with`] with its own
//! registry. Only results go to stdout, so `--format json > file` yields valid JSON. Wall-clock
//! times are never printed: identical runs print identical bytes.
//!
//! If the reader closes the pipe, output stops but the command runs to completion, so that the exit
//! code of `sweep … | head` still reflects the result. An uncaught panic is a bug in splitbrain and
//! exits with 70.

mod prelude;

mod commands;
mod support;
pub(crate) mod test_sweep;

#[doc(hidden)]
pub mod exit;

use crate::{
    engine::sim::cancel::CANCELLED_MESSAGE,
    linux::support::{HostFailure, waiting::is_interrupted},
    scenario::registry::Registry,
    search::summary::set_program_flags,
};
use clap::{Parser, Subcommand, ValueEnum};
use std::{
    ffi::OsString,
    io::ErrorKind,
    path::PathBuf,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use support::{
    postgres::{Postgres, PostgresArguments},
    program::{ProgramArguments, ProgramLauncher},
    watchdog::{Watchdog, WatchdogArguments, prepare_experiments, watch_command},
};

/// A deterministic simulator of distributed systems: reproduce any failure from scenario@seed.
#[derive(Debug, Parser)]
#[command(name = "splitbrain", version, max_term_width = 100, after_help = exit::TABLE)]
struct Arguments {
    #[command(subcommand)]
    command: Command,

    /// Output format.
    #[arg(long, short = 'f', global = true, default_value = "human", help_heading = "Output")]
    format: FormatOption,

    /// When to use colours.
    #[arg(long, global = true, default_value = "auto", help_heading = "Output")]
    color: clap::ColorChoice,

    #[command(flatten)]
    user_program: ProgramArguments,
    #[command(flatten)]
    watchdog: WatchdogArguments,
    #[command(flatten)]
    postgres: PostgresArguments,
}

/// A value of `--format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FormatOption {
    /// Human-readable text.
    Human,
    /// One JSON document.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// Text, plus annotations and a summary for GitHub Actions (run, sweep, race, merge, judge and check).
    Github,
}

/// The format of results on stdout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    /// Human-readable text.
    Human,
    /// One JSON document.
    Json,
    /// One JSON object per line.
    Jsonl,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one seed of each scenario and show what happened.
    Run(commands::run::Arguments),
    /// Model-check a scenario: try every event order, message loss and crash within given limits.
    Explore(commands::explore::Arguments),
    /// Run many seeds of each scenario; report what fails, how often and in which seed.
    Sweep(Box<commands::sweep::Arguments>),
    /// Find a system's races without a rule: compare concurrent requests with their serial orders.
    Race(commands::race::Arguments),
    /// Measure a grid of settings over many seeds, and compare it with formulas.
    Study(commands::study::Arguments),
    /// Merge the shards of a sweep that ran on several machines.
    Merge(commands::merge::Arguments),
    /// Omit each required protocol step; report which properties fail, how soon and how often.
    Ablate(commands::ablate::Arguments),
    /// Inject every single fault at every event of a fault-free run, one run each.
    Matrix(commands::matrix::Arguments),
    /// Minimize a failing run and write the result as a scenario.
    Shrink(commands::shrink::Arguments),
    /// Vary one factor of a failing run at a time; report its causes and the changes that fix it.
    Why(commands::why::Arguments),
    /// Repeat a run and verify that it is identical; `-i` steps through it.
    Replay(commands::replay::Arguments),
    /// Write a run as a self-contained HTML page.
    Report(commands::report::Arguments),
    /// Serve the playground: watch, break and edit scenarios in a browser.
    Play(commands::play::Arguments),
    /// Compare two runs: where they diverge, and how their results differ.
    Diff(commands::diff::Arguments),
    /// Check a recorded history or log: linearizability, isolation, sessions, or your own rules.
    Judge(commands::judge::Arguments),
    /// Find errors in scenario files, and the properties that cannot apply to them.
    Check(commands::check::Arguments),
    /// List the events that a scenario's rules can refer to, with their fields and examples.
    Events(commands::events::Arguments),
    /// List scenarios, studies, protocols, workloads, checks or errors.
    List(commands::list::Arguments),
    /// Explain a protocol, property, fault, setting, error code or output label, or search for a term.
    Explain(commands::explain::Arguments),
    /// Work through automatically checked exercises; grade and audit them.
    Exercise(commands::exercise::Arguments),
    /// Write a commented scenario, system, study, Python node or crate to start from.
    New(commands::new::Arguments),
    /// Run a language server, which gives an editor errors, completion and documentation.
    Lsp(commands::lsp::Arguments),
    /// Write a completion script for a shell.
    Completions(commands::completions::Arguments),
}

/// The registry and output settings shared by all subcommands.
struct Environment<'a> {
    registry: &'a Registry,
    format: Format,
    /// The name that the program was invoked by, used in suggested commands.
    program: String,
    /// The arguments after the program's name.
    words: Vec<OsString>,
    /// Whether to emit GitHub Actions annotations for failures.
    annotates: bool,
    ci: support::ci::CiResults,
    /// Whether a CI runner interprets workflow commands in the output, so they must be escaped.
    escapes_ci_commands: bool,
    colour: clap::ColorChoice,
    /// Set after any failed write to stdout; later results are discarded.
    stdout_closed: AtomicBool,
    /// Set if a write to stdout failed for a reason other than a broken pipe.
    stdout_failed: AtomicBool,
}

/// Runs the command line with `registry` and returns the exit code. Call it from the `main` of a
/// program that adds its own protocols, checks or workloads.
///
/// Reads the process arguments, and writes results to stdout and progress and errors to stderr.
/// Usage errors and protocol panics are reported and mapped to an exit code; they do not unwind
/// into the caller.
pub fn main_with(registry: &Registry) -> ExitCode {
    call(registry, std::env::args_os()).into()
}

/// Like [`main_with`], but takes explicit arguments, starting with the program name. Intended for
/// tests.
#[doc(hidden)]
pub fn call(registry: &Registry, arguments: impl IntoIterator<Item = OsString>) -> exit::Code {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let program = support::shell::program_name(arguments.first());
    let words = arguments.iter().skip(1).cloned().collect();
    let escapes_ci_commands = support::ci::provider::is_github_actions();
    let Arguments { command, format, color, user_program, watchdog, postgres } =
        match support::shell::parse_arguments(arguments) {
            Ok(arguments) => arguments,
            Err(error) => {
                return support::shell::report_clap_error(error, escapes_ci_commands);
            }
        };
    let stdout_closed = AtomicBool::new(false);
    let stdout_failed = AtomicBool::new(false);
    let annotates = format == FormatOption::Github;
    let format = match format {
        FormatOption::Human | FormatOption::Github => Format::Human,
        FormatOption::Json => Format::Json,
        FormatOption::Jsonl => Format::Jsonl,
    };
    let escapes_ci_commands = escapes_ci_commands || annotates;
    let colour = color;
    set_program_flags(user_program.flags() + &postgres.flags());
    prepare_experiments();
    let launcher = user_program.launcher().map(Arc::new);
    let extended = launcher.clone().map(|launcher| registry.with_launcher(launcher));
    let registry = extended.as_ref().unwrap_or(registry);
    let server = find_server(&postgres, &command);
    let extended =
        server.iter().flatten().next().map(|server| registry.with_server(server.clone()));
    let registry = extended.as_ref().unwrap_or(registry);
    let environment = Environment {
        registry,
        format,
        program,
        words,
        annotates,
        ci: support::ci::CiResults::default(),
        escapes_ci_commands,
        colour,
        stdout_closed,
        stdout_failed,
    };
    environment.choose_colour();
    let reports = ci_reports(&command);
    let with_output_error =
        |code: exit::Code| match environment.stdout_failed.load(Ordering::Relaxed) {
            true => code.or_secondary(exit::Code::Usage),
            false => code,
        };
    let finish = |code| {
        let code = with_output_error(code);
        let Some(CiReports { junit }) = &reports else { return code };
        with_output_error(environment.publish_ci_reports(code, junit.as_deref()))
    };
    finish(match &server {
        Ok(None) if launcher.is_none() && is_watched(&command) => {
            // Naming each handler would slow down the commands that run the most seeds.
            let is_detailed = !matches!(command, Command::Sweep(_) | Command::Study(_));
            let watchdog = Watchdog::new(watchdog.handler_timeout, is_detailed);
            // After a signal, an exploration may take long to save its checkpoint.
            let ends_at_signal = !matches!(command, Command::Explore(_));
            watch_command(&environment, (&watchdog, ends_at_signal), &finish, || {
                execute(&environment, command, None, None)
            })
        }
        Ok(server) => execute(&environment, command, launcher.as_deref(), server.as_deref()),
        Err(message) => environment.usage_error(message),
    })
}

/// Returns whether a command runs handlers, and should end if one of them does not return.
fn is_watched(command: &Command) -> bool {
    use Command::{Completions, Exercise, Explain, Judge, List, Lsp, Merge, New, Play};
    !matches!(
        command,
        Completions(_)
            | Exercise(_)
            | Explain(_)
            | Judge(_)
            | List(_)
            | Lsp(_)
            | Merge(_)
            | New(_)
            | Play(_)
    )
}

/// The CI reports of a command, besides those of `--format github`.
struct CiReports {
    junit: Option<PathBuf>,
}

/// Returns `None` for a command that writes no CI reports.
fn ci_reports(command: &Command) -> Option<CiReports> {
    let junit = match command {
        Command::Run(arguments) => arguments.junit.clone(),
        Command::Sweep(arguments) => arguments.junit.clone(),
        Command::Race(arguments) => arguments.junit.clone(),
        Command::Merge(arguments) => arguments.junit.clone(),
        Command::Judge(arguments) => arguments.junit.clone(),
        Command::Check(_) => None,
        _ => return None,
    };
    Some(CiReports { junit })
}

/// Finds the server of `--postgres`, or says why the command takes none.
fn find_server(
    postgres: &PostgresArguments,
    command: &Command,
) -> Result<Option<Arc<Postgres>>, String> {
    use Command::{Completions, Exercise, Explain, Explore, Judge, List, New, Play};
    let reason = match command {
        _ if !postgres.is_given() => return Ok(None),
        Explore(_) => "`explore` copies the state of each node, and a server cannot be copied",
        Play(_) => "the playground runs edited scenarios on the built-in database",
        Exercise(_) => "exercises are graded on the built-in database",
        Completions(_) | Explain(_) | Judge(_) | List(_) | New(_) => {
            "this command runs no database"
        }
        _ => return Ok(postgres.find()?.map(Arc::new)),
    };
    Err(format!("{reason}: remove --postgres"))
}

/// Runs a command, and then stops the children and the servers that it started.
fn execute(
    environment: &Environment<'_>,
    command: Command,
    launcher: Option<&ProgramLauncher>,
    server: Option<&Postgres>,
) -> exit::Code {
    if launcher.is_some() && !takes_program(&command) {
        return environment.usage_error("this command does not run a program: remove --program");
    }
    let is_work = is_long_running(&command) && !matches!(command, Command::Play(_));
    let run = || support::panics::catch_panic(|| dispatch(environment, command, launcher));
    let result = if is_work { support::unoptimized::note_if_slow(environment, run) } else { run() };
    let code = match result {
        Ok(code) => code,
        Err(_) if launcher.is_some_and(ProgramLauncher::is_aborted) => exit::Code::Inconclusive,
        Err(_) if server.is_some_and(Postgres::is_aborted) => exit::Code::Inconclusive,
        // Ctrl-C while a program starts cancels loading, which is outside any run.
        Err(panic) if panic == CANCELLED_MESSAGE => exit::Code::Interrupted,
        Err(panic) => environment.report_internal_error(&panic),
    };
    let error = launcher.and_then(ProgramLauncher::finish);
    for warning in launcher.map(ProgramLauncher::warnings).unwrap_or_default() {
        environment.eprint(&format!("warning: {warning}\n"));
    }
    let notes = server.map(Postgres::cache_notes).unwrap_or_default();
    let is_human = environment.format == Format::Human;
    let of_shim = launcher.filter(|_| is_human).and_then(ProgramLauncher::shim_note);
    let of_program = launcher.and_then(ProgramLauncher::take_note);
    for note in of_program.into_iter().chain(of_shim).chain(notes) {
        environment.eprint(&format!("note: {note}\n"));
    }
    if let Some((message, failure)) = server.and_then(Postgres::finish) {
        environment.eprint(&format!("error: {message}\n"));
        environment.ci.add_error(None, &message);
        return if code == exit::Code::NotAsExpected { code.most_severe(failure) } else { failure };
    }
    if let Some(message) = error {
        environment.eprint(&format!("error: {message}\n"));
        environment.ci.add_error(None, message);
        if launcher.is_some_and(ProgramLauncher::is_rejected) {
            return exit::Code::Usage;
        }
        // A child that fails to start after another has started says nothing about the program.
        return match launcher.and_then(ProgramLauncher::host_failure) {
            Some(HostFailure::Start) if code != exit::Code::NotAsExpected => {
                exit::Code::Inconclusive
            }
            _ => exit::Code::NotAsExpected,
        };
    }
    if let Some(message) = support::threads::text_limit_error() {
        environment.eprint(&format!("error: {message}\n"));
        environment.ci.add_error(None, &message);
        return support::threads::combine_codes(code, exit::Code::Inconclusive);
    }
    match is_interrupted() {
        true => code.most_severe(exit::Code::Interrupted),
        false => code,
    }
}

/// Returns whether a command accepts `--program`.
fn takes_program(command: &Command) -> bool {
    use Command::{Completions, Exercise, Explain, Judge, List, Lsp, New};
    if let Exercise(arguments) = command {
        return arguments.runs_program();
    }
    !matches!(command, Completions(_) | Explain(_) | Judge(_) | List(_) | Lsp(_) | New(_))
}

/// Returns whether a command may run for a long time and reports partial results on Ctrl-C.
fn is_long_running(command: &Command) -> bool {
    use Command::{Completions, Explain, List, Lsp, Merge, New, Replay};
    match command {
        Replay(arguments) => !arguments.is_interactive(),
        Merge(_) | List(_) | Explain(_) | New(_) | Lsp(_) | Completions(_) => false,
        _ => true,
    }
}

fn dispatch(
    environment: &Environment<'_>,
    command: Command,
    launcher: Option<&ProgramLauncher>,
) -> exit::Code {
    if is_long_running(&command) {
        support::threads::install_signal_handlers();
    }
    match command {
        Command::Run(arguments) => commands::run::run(environment, &arguments),
        Command::Explore(arguments) => commands::explore::explore(environment, &arguments),
        Command::Sweep(arguments) => commands::sweep::sweep(environment, &arguments),
        Command::Race(arguments) => commands::race::race(environment, &arguments),
        Command::Study(arguments) => commands::study::study(environment, &arguments),
        Command::Merge(arguments) => commands::merge::merge(environment, &arguments),
        Command::Ablate(arguments) => commands::ablate::ablate(environment, &arguments),
        Command::Matrix(arguments) => commands::matrix::matrix(environment, &arguments),
        Command::Shrink(arguments) => commands::shrink::shrink(environment, &arguments),
        Command::Why(arguments) => commands::why::why(environment, &arguments),
        Command::Replay(arguments) => commands::replay::replay(environment, &arguments),
        Command::Report(arguments) => commands::report::report(environment, &arguments),
        Command::Play(arguments) => commands::play::play(environment, &arguments),
        Command::Diff(arguments) => commands::diff::diff(environment, &arguments),
        Command::Judge(arguments) => commands::judge::judge(environment, &arguments),
        Command::Check(arguments) => commands::check::check(environment, &arguments),
        Command::Events(arguments) => commands::events::events(environment, &arguments),
        Command::List(arguments) => commands::list::list(environment, &arguments),
        Command::Explain(arguments) => commands::explain::explain(environment, &arguments),
        Command::Exercise(arguments) => {
            commands::exercise::exercise(environment, &arguments, launcher)
        }
        Command::New(arguments) => commands::new::new(environment, &arguments),
        Command::Lsp(_) => commands::lsp::lsp(environment),
        Command::Completions(arguments) => {
            commands::completions::completions(environment, &arguments)
        }
    }
}

impl Environment<'_> {
    fn choose_colour(&self) {
        let choice = match self.colour {
            clap::ColorChoice::Auto => anstream::ColorChoice::Auto,
            clap::ColorChoice::Always => anstream::ColorChoice::Always,
            clap::ColorChoice::Never => anstream::ColorChoice::Never,
        };
        choice.write_global();
    }

    /// Rewrites the commands in the text of a file, so that they name this program.
    fn with_own_name(&self, text: &str) -> String {
        support::shell::with_program_name(&self.program, text).into_owned()
    }

    /// Writes a result to stdout, escaping CI workflow commands if necessary.
    fn print(&self, text: &str) {
        let text = support::shell::with_program_name(&self.program, text);
        self.write(&match self.format {
            _ if !self.escapes_ci_commands => text,
            Format::Human => support::ci::escape_stdout(&text),
            Format::Json | Format::Jsonl => support::ci::escape_json(&text),
        });
    }

    /// Writes to stdout verbatim. Does nothing once a write has failed.
    fn write(&self, text: &str) {
        if self.stdout_closed.load(Ordering::Relaxed) {
            return;
        }
        let Err(error) = support::streams::write_stdout(text) else { return };
        self.stdout_closed.store(true, Ordering::Relaxed);
        if error.kind() != ErrorKind::BrokenPipe {
            self.stdout_failed.store(true, Ordering::Relaxed);
            self.eprint(&format!("error: failed to write results: {error}\n"));
        }
    }

    /// Reports a panic in splitbrain itself and asks for a bug report.
    fn report_internal_error(&self, panic: &str) -> exit::Code {
        let version = env!("CARGO_PKG_VERSION");
        self.ci.add_error(None, &format!("a bug in splitbrain {version}: {panic}"));
        self.eprint(&format!(
            "error: {panic}\nthis is a bug in splitbrain {version}, not in your scenario: please report it \
             with these lines, the command and the scenario\n"
        ));
        exit::Code::OurBug
    }

    /// Writes a diagnostic to stderr.
    fn eprint(&self, text: &str) {
        let text = support::shell::with_program_name(&self.program, text);
        let text = if self.escapes_ci_commands { support::ci::escape_stderr(&text) } else { text };
        support::streams::write_stderr(&text);
    }
}
