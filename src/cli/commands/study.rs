//! `study`: measures a grid of settings over many seeds, and writes a table and charts.
//!
//! ```text
//!   study.ron ──▶ cells ─── not cached ────threads──▶ cells.jsonl, one line per complete cell
//!                   └─────── cached ─────────┐            │
//!   stdout: the table   DIR/table.csv, chart.svg, README.md ◀┘
//!                       DIR/incomplete.csv ◀── Ctrl-C: the complete cells, which stay cached
//! ```
//!
//! An inline scenario is saved as DIR/scenario.ron if the command for a failing seed needs it.
//!
//! The output does not depend on threads or interruptions: a resumed study produces the same
//! bytes as an uninterrupted one. A cached cell is reused only if its key (text, metrics, seeds,
//! epochs) matches and its first seed still has the same trace hash, which detects a changed
//! protocol.
//!
//! The exit code reflects whether each measure had at least one trial and agrees with its closed
//! form.

mod cache;

use self::cache::CellCache;
use crate::{
    base::text::{plural::plural, source::EditedText},
    cli::{
        Format,
        prelude::*,
        support::{
            embedded::{self, ROOT},
            file_io,
            loading::study_files,
            lookup::find_by_name,
            panics::catch_panic,
            schema_files::embedded_in,
            threads::{ThreadPool, thread_count},
            unoptimized,
        },
    },
    linux::support::waiting::INTERRUPTED,
    scenario::load::LoadError,
    search::{
        summary::{program_flags, run_command},
        sweep::WorkerStopReason,
    },
    study::{
        file::{BaseScenario, Study, load},
        grid::{GridCell, cells},
        plots::render_charts,
        run::{BLOCK, CellResult, FailedRun, StudyRequest, run},
        table::StudyResults,
    },
};
use indicatif::{ProgressBar, ProgressDrawTarget};
use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

/// The file for the partial table of an interrupted study.
const INCOMPLETE: &str = "incomplete.csv";
/// The file for an inline scenario.
const SCENARIO: &str = "scenario.ron";

/// Arguments of `study`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The study file, or its name, such as `abort_by_loss`.
    #[arg(value_name = "STUDY")]
    path: PathBuf,

    /// Number of seeds per combination of settings; overrides the study file.
    #[arg(short, long = "count", value_name = "N", value_parser = crate::cli::support::shell::count_within::<u64>(1..=1_000_000_000))]
    n: Option<u64>,

    /// The first seed.
    #[arg(long, value_name = "SEED", default_value = "1", value_parser = crate::cli::support::shell::parse_number::<u64>)]
    start: u64,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    /// Measure every combination of settings again, ignoring saved results.
    #[arg(long)]
    fresh: bool,

    /// Print the table as comma-separated values.
    #[arg(long)]
    csv: bool,

    /// Folder for the table, charts and cached cells; defaults to reports/studies/NAME.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
}

pub(crate) fn study(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    match StudySession::new(environment, arguments) {
        Ok(session) => session.study(),
        Err(code) => code,
    }
}

struct StudySession<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    study: Study,
    cells: Vec<GridCell>,
    /// The scenario file that the study names, or the one to which its inline scenario is saved.
    scenario: PathBuf,
    first_seed: u64,
    seeds: u64,
    out: PathBuf,
}

impl<'a> StudySession<'a> {
    /// Loads the study and its scenario for every combination of settings, and prints any errors.
    fn new(environment: &'a Environment<'a>, arguments: &'a Arguments) -> Result<Self, Code> {
        let path = &resolve_study(&arguments.path);
        let text = read(environment, path)?;
        let report_errors = |name: &Path, text: &str, errors| {
            let error = LoadError { text: text.to_owned(), mistakes: errors };
            environment.report_load_error(&name.display().to_string(), &error)
        };
        let study = load(&text).map_err(|errors| report_errors(path, &text, errors))?;
        let scenario = match &study.base {
            BaseScenario::File { path: named, .. } => Some(path.with_file_name(named)),
            BaseScenario::Inline(_) => None,
        };
        let base = scenario.as_ref().map(|scenario| read(environment, scenario)).transpose()?;
        let base = base
            .zip(scenario.as_ref())
            .map(|(text, path)| embedded_in(EditedText::new(text), path).text);
        let name = stem(scenario.as_ref().unwrap_or(path));
        let cells = cells(environment.registry, &study, &name, base.as_deref());
        let cells = cells.map_err(|wrong| match wrong.scenario {
            None => report_errors(path, &text, wrong.mistakes),
            Some(text) => report_errors(scenario.as_ref().unwrap_or(path), &text, wrong.mistakes),
        })?;
        let first = arguments.start;
        let seeds = arguments.n.unwrap_or(study.seeds);
        if first.checked_add(seeds - 1).is_none() {
            let message = format!(
                "{seeds} starting at {first} would exceed the largest seed, {}",
                u64::MAX,
                seeds = plural(seeds, "seed")
            );
            return Err(environment.usage_error(&message));
        }
        let folder = || Path::new("reports/studies").join(stem(path));
        let out = arguments.out.clone().unwrap_or_else(folder);
        let scenario = scenario.unwrap_or_else(|| out.join(SCENARIO));
        Ok(Self { environment, arguments, study, cells, scenario, first_seed: first, seeds, out })
    }

    fn study(mut self) -> Code {
        let measured = match self.measure_cells() {
            Ok(measured) => measured,
            Err(code) => return code,
        };
        let planned = self.cells.len();
        let mut complete = measured.iter().map(Option::is_some);
        self.cells.retain(|_| complete.next().expect("there is one entry per cell"));
        let measured: Vec<CellResult> = measured.into_iter().flatten().collect();
        if measured.iter().any(|cell| !cell.failing.is_empty()) {
            self.save_inline_scenario();
        }
        let table = StudyResults {
            study: &self.study,
            cells: &self.cells,
            measured: &measured,
            first: self.first_seed,
            seeds: self.seeds,
            scenario: &self.scenario.display().to_string(),
        };
        if measured.len() < planned {
            return self.report_interrupted(&table, planned);
        }
        self.print_table(&table, planned);
        let code = self.exit_code(&table);
        match self.write(&table) {
            Ok(()) => code,
            Err(error) => code.or_secondary(self.environment.usage_error(&error)),
        }
    }

    fn save_inline_scenario(&self) {
        let BaseScenario::Inline(span) = self.study.base else { return };
        // Its lines stay as they are, because a string can have several.
        let text = format!("{}\n", span.of(&self.study.text));
        if let Err(error) = self.environment.write_scenario(&self.scenario, &text) {
            self.environment.eprint(&format!("note: {error}\n"));
        }
    }

    /// Reports an interrupted study. The partial table goes to a separate file, so that the regular
    /// files always describe a complete study.
    fn report_interrupted(&self, table: &StudyResults<'_>, planned: usize) -> Code {
        let complete = table.cells.len();
        let out = self.out.display();
        if complete > 0 {
            self.print_table(table, planned);
            if let Err(error) = file_io::write(&self.out.join(INCOMPLETE), &table.csv()) {
                self.environment.eprint(&format!("note: {error}\n"));
            }
        }
        self.environment.eprint(&format!(
            "interrupted: {complete} of {planned} finished and saved in {out}; repeat the \
             command to resume\n",
            planned = plural(planned, "cell")
        ));
        Code::Interrupted
    }

    /// Returns the exit code: failure if a measurement disagrees with its predicted value,
    /// otherwise inconclusive if a metric had no samples.
    fn exit_code(&self, table: &StudyResults<'_>) -> Code {
        let mut code = Code::AsExpected;
        let all = self.cells.len();
        for name in table.untried() {
            self.environment.eprint(&format!("{name}: no run produced a sample of this metric\n"));
            code = Code::Inconclusive;
        }
        for (name, cells) in table.differing() {
            let message = format!(
                "{name} differs from its closed form in {cells} of {all}\n",
                all = plural(all, "cell")
            );
            self.environment.eprint(&message);
            code = Code::NotAsExpected;
        }
        code
    }

    /// Returns the cached or new measurements for each combination of settings, or `None` for those
    /// that an interrupt left unfinished.
    fn measure_cells(&self) -> Result<Vec<Option<CellResult>>, Code> {
        let keys = self.cells.iter().map(|cell| cell.key(&self.study, self.first_seed, self.seeds));
        let keys: Vec<String> = keys.collect();
        // A cell's key cannot cover the code of a user's program.
        let opened = match program_flags().is_empty() {
            true => CellCache::open(&self.out, self.arguments.fresh),
            false => Ok(CellCache::disabled()),
        };
        // The study can proceed without a cache.
        let warn_uncached =
            |error| self.environment.eprint(&format!("note: results are not cached: {error}\n"));
        let mut cache = opened.unwrap_or_else(|error| {
            warn_uncached(error);
            CellCache::disabled()
        });
        let mut all: Vec<Option<CellResult>> = keys.iter().map(|key| cache.get(key)).collect();
        self.discard_stale(&mut all);
        let pending: Vec<usize> = (0..all.len()).filter(|cell| all[*cell].is_none()).collect();
        let order = self.order(&pending);
        let mut progress = Progress::new(self.environment, order.jobs());
        let mut failed = None;
        let mut on_cell = |cell: usize, measured: CellResult| {
            if let Err(error) = cache.append(&keys[cell], &measured) {
                failed = Some(error);
            }
            all[cell] = Some(measured);
        };
        let threads = ThreadPool {
            count: thread_count(self.arguments.jobs),
            deadline: None,
            jobs_min: 0,
            interrupted: &INTERRUPTED,
        };
        let halt = run(&order, &threads, &mut on_cell, &mut || progress.add());
        progress.bar.finish_and_clear();
        if let Some(error) = failed {
            warn_uncached(error);
        }
        let halt = halt.map_err(|trouble| self.report_run_error(&trouble))?;
        assert!(
            halt != WorkerStopReason::Done || all.iter().all(Option::is_some),
            "all cells are done"
        );
        Ok(all)
    }

    fn order<'s>(&'s self, pending: &'s [usize]) -> StudyRequest<'s> {
        StudyRequest {
            study: &self.study,
            cells: &self.cells,
            wanted: pending,
            first: self.first_seed,
            seeds: self.seeds,
            catch: &|function| catch_panic(function),
        }
    }

    /// Discards cached results whose first seed now has a different trace hash.
    fn discard_stale(&self, all: &mut [Option<CellResult>]) {
        let order = self.order(&[]);
        for (cell, cached) in all.iter_mut().enumerate() {
            let stale = cached
                .as_ref()
                .is_some_and(|cached| order.first_hash(cell) != Some(cached.first_hash));
            if stale {
                *cached = None;
                let message = format!(
                    "cell {}: its cached runs are out of date, so it is measured again\n",
                    cell + 1
                );
                self.environment.eprint(&message);
            }
        }
    }

    /// Reports a run that panicked or hit the event limit.
    fn report_run_error(&self, FailedRun { cell, seed, what: message }: &FailedRun) -> Code {
        let message = message.replace('\n', " ");
        self.save_inline_scenario();
        let scenario = self.scenario.display().to_string();
        let command = run_command(&scenario, *seed, &self.cells[*cell].edits);
        self.environment.eprint(&format!(
            "the study stopped because a run did not finish: {message}\n  {command}\n"
        ));
        Code::NotAsExpected
    }

    /// Prints the table. The text and JSON formats mark it as incomplete if cells are missing.
    fn print_table(&self, table: &StudyResults<'_>, planned: usize) {
        let complete = table.cells.len();
        let text = match self.environment.format {
            _ if self.arguments.csv => table.csv(),
            Format::Human if complete < planned => {
                format!(
                    "{}\nincomplete: {complete} of {planned}\n",
                    table.screen(),
                    planned = plural(planned, "cell")
                )
            }
            Format::Human => table.screen(),
            Format::Json => {
                let mut document = table.document();
                if complete < planned {
                    document["incomplete"] = true.into();
                }
                format!("{document}\n")
            }
            Format::Jsonl => table.objects().iter().map(|object| format!("{object}\n")).collect(),
        };
        self.environment.print(&text);
    }

    fn write(&self, table: &StudyResults<'_>) -> Result<(), String> {
        let charts = render_charts(table);
        let mut files = vec![
            ("table.csv".to_owned(), table.csv()),
            ("README.md".to_owned(), table.page(&charts)),
        ];
        files.extend(charts.into_iter().map(|chart| (chart.name, chart.svg)));
        for (name, text) in &files {
            file_io::write(&self.out.join(name), text)?;
        }
        _ = std::fs::remove_file(self.out.join(INCOMPLETE));
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        let out = self.out.display();
        self.environment.eprint(&format!("wrote {} to {out}\n", names.join(", ")));
        Ok(())
    }
}

/// Reads a study or scenario, and prints an error on failure.
pub(crate) fn read(environment: &Environment<'_>, path: &Path) -> Result<String, Code> {
    embedded::read(path).map_err(|error| environment.usage_error(&error))
}

/// Resolves a study's path or name. Returns `input` unchanged if nothing matches.
pub(crate) fn resolve_study(input: &Path) -> PathBuf {
    if input.exists() || embedded::text(input).is_some() {
        return input.to_owned();
    }
    let known = study_files(Path::new(ROOT)).unwrap_or_default();
    let named = find_by_name(&input.display().to_string(), &known).ok().flatten();
    named.unwrap_or_else(|| input.to_owned())
}

fn stem(path: &Path) -> String {
    path.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned())
}

/// Shows a progress bar on a terminal, or otherwise a line per 10 % of a long study.
struct Progress<'a> {
    environment: &'a Environment<'a>,
    bar: ProgressBar,
    done: u64,
    total: u64,
}

/// The minimum number of seed batches for which progress lines are printed.
const PROGRESS_BLOCKS_MIN: u64 = 1_000;

impl<'a> Progress<'a> {
    fn new(environment: &'a Environment<'a>, all: u64) -> Self {
        if unoptimized::LONG_WORK_RUNS_MIN <= all * BLOCK {
            unoptimized::note(environment);
        }
        let bar = ProgressBar::with_draw_target(Some(all), ProgressDrawTarget::stderr());
        Self { environment, bar, done: 0, total: all }
    }

    fn add(&mut self) {
        self.bar.inc(1);
        let before = self.done * 10 / self.total;
        self.done += 1;
        let now = self.done * 10 / self.total;
        if PROGRESS_BLOCKS_MIN <= self.total && before < now && !std::io::stderr().is_terminal() {
            self.environment.eprint(&format!("{now}0 % of the study\n"));
        }
    }
}
