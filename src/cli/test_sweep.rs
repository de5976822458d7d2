//! The implementation of [`crate::testing`]. It is part of `cli` because it uses files and threads.
//!
//! ```text
//!   load ──▶ sweep until a block of seeds fails ──▶ rerun each distinct failure ──▶ SweepError
//!                                                     └ shrink · write artifacts
//! ```
//!
//! Unlike a command, it installs no signal handler and returns its text instead of writing to
//! stdout, which would bypass the test harness's capture.

mod watched;

use super::{
    commands::shrink::{catch, fingerprint_file_name, guard_text, shrink_run},
    support::{
        embedded, file_io,
        panics::displayed,
        threads::{ThreadPool, text_limit_error, thread_count, with_stop_check},
    },
};
use crate::{
    base::{
        order::Order as _,
        text::{
            diagnostic::{Colour, Diagnostic, Source, render},
            plural::plural,
        },
    },
    cli::{prelude::*, support::schema_files},
    linux::support::waiting::INTERRUPTED,
    report::{
        failure_summary::failure_summary,
        page::{PageOptions, page},
    },
    scenario::{
        accounting::LongerRun,
        guard::{self, has_original},
        load::{Override, edit, load},
        registry::Registry,
    },
    search::{
        fingerprint::Fingerprint,
        guard::{PinnedRuns, run_pinned},
        seeds::{Seeds, Slice},
        shrink::{CapturedRun, Nodes},
        summary::run_command,
        sweep::{SweepParams, sweep},
        sweep_stats::{FailureSummary, NONDETERMINISM},
        verdict::{SweepVerdict, verdict},
    },
    vocabulary::blueprint::coverage::ModelCoverage,
};
use std::{
    fmt,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

/// The name of a scenario that is given as text.
const INLINE_NAME: &str = "scenario";

/// A sweep of one scenario over a range of seeds, on all cores.
#[derive(Clone)]
#[must_use = "a sweep does nothing until `assert` or `run` is called"]
pub struct Sweep<'a> {
    registry: &'a Registry,
    scenario: ScenarioSource,
    sets: Vec<(String, String)>,
    seeds: RangeInclusive<u64>,
    exercised_min: Option<u64>,
    shrink_runs_max: Option<u32>,
    artifacts: Option<PathBuf>,
    handler_timeout: Option<Duration>,
}

#[derive(Clone)]
enum ScenarioSource {
    File(PathBuf),
    Text(String),
}

impl<'a> Sweep<'a> {
    /// Sweeps a scenario file. Cargo runs tests in the folder of their package.
    pub fn file(registry: &'a Registry, path: impl Into<PathBuf>) -> Self {
        Self::new(registry, ScenarioSource::File(path.into()))
    }

    /// Sweeps a scenario that is given as text.
    pub fn text(registry: &'a Registry, scenario: impl Into<String>) -> Self {
        Self::new(registry, ScenarioSource::Text(scenario.into()))
    }

    fn new(registry: &'a Registry, scenario: ScenarioSource) -> Self {
        let sets = Vec::new();
        let seeds = 1..=1_000;
        Self {
            registry,
            scenario,
            sets,
            seeds,
            exercised_min: None,
            shrink_runs_max: None,
            artifacts: None,
            handler_timeout: None,
        }
    }

    /// Sets the seeds. The default is `1..=1000`.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Self {
        Self { seeds, ..self }
    }

    /// Overrides a setting, like `--set`: `set("network.loss", "5%")`.
    pub fn set(mut self, path: &str, value: &str) -> Self {
        self.sets.push((path.to_owned(), value.to_owned()));
        self
    }

    /// Sets the number of seeds that must exercise each property, overriding the scenario.
    pub fn require_exercised(self, seeds: u64) -> Self {
        Self { exercised_min: Some(seeds), ..self }
    }

    /// Shrinks each distinct failure, in at most `runs_max` runs.
    pub fn shrink(self, runs_max: u32) -> Self {
        Self { shrink_runs_max: Some(runs_max.max(1)), ..self }
    }

    /// Saves each distinct failure in a subfolder of `folder`: `report.html` and, if the failure was
    /// shrunk, `scenario.ron`.
    pub fn artifacts(self, folder: impl Into<PathBuf>) -> Self {
        Self { artifacts: Some(folder.into()), ..self }
    }

    /// Sets the time that a handler, invariant or checker may take for one event, like
    /// `--handler-timeout`. The default is 10 s.
    pub fn handler_timeout(self, limit: std::time::Duration) -> Self {
        let nanos = u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX);
        Self { handler_timeout: Some(Duration::from_nanos(nanos)), ..self }
    }

    /// Runs the sweep.
    ///
    /// # Panics
    /// If [`Sweep::run`] returns an error.
    #[track_caller]
    pub fn assert(&self) {
        if let Err(error) = self.run() {
            panic!("{error}");
        }
    }

    /// Runs the sweep. It stops after the first block of 256 seeds with an unexpected failure.
    ///
    /// # Errors
    /// Fails if the scenario is invalid, or the sweep does not meet the scenario's expectation or is
    /// inconclusive. It also fails if a seed hangs; its threads then remain until the process ends.
    pub fn run(&self) -> Result<(), SweepError> {
        self.run_watched()
    }

    /// Calls `on_scenario` with the overrides of each scenario before it runs, since a guard has several.
    fn run_here(&self, on_scenario: &dyn Fn(&[Override])) -> Result<(), SweepError> {
        let invalid = |summary| SweepError { summary, failures: Vec::new() };
        let seeds = self.seed_range().map_err(invalid)?;
        let count = thread_count(None);
        let threads = ThreadPool { count, deadline: None, jobs_min: 0, interrupted: &INTERRUPTED };
        let (plan, header) = self.choose_scenario(seeds, &threads, on_scenario).map_err(invalid)?;
        on_scenario(&header.sets);
        let params = SweepParams {
            plan: &plan,
            seeds: &header.seeds,
            slice: Slice::WHOLE,
            failures_max: Some(1),
            known: &[],
            catch: &catch,
        };
        let result = sweep(&params, &threads, &mut |_, _| {});
        for finding in result
            .coverage
            .model
            .iter()
            .flat_map(ModelCoverage::findings)
            .filter(|_| result.tally.failures.is_empty())
        {
            eprintln!("warning: {}: {}", self.name(), finding.reason());
        }
        let verdict = verdict(&header, &result);
        let Some(reason) = verdict.why() else { return Ok(()) };
        let mut unexpected = header.unexpected(&result.tally);
        if matches!(verdict, SweepVerdict::Diverged(_)) {
            // The other failures may not repeat, so they can be neither shown nor shrunk.
            unexpected.retain(|(fingerprint, _)| fingerprint.property == NONDETERMINISM);
        }
        let failing = result.tally.failing;
        let seeds = result.tally.seeds;
        let mut summary = match unexpected.is_empty() {
            true => format!("{}: {reason}", self.name()),
            false => format!(
                "{}: {failing} of {seeds} failed",
                self.name(),
                seeds = plural(seeds, "seed")
            ),
        };
        let examine = |(fingerprint, found)| self.examine((&plan, &header), fingerprint, found);
        let mut failures: Vec<Failure> = unexpected.into_iter().map(examine).collect();
        failures.order_by_key(Failure::seed);
        summary.extend(text_limit_error().map(|error| format!("; in this process, {error}")));
        Err(SweepError { summary, failures })
    }

    fn name(&self) -> String {
        match &self.scenario {
            ScenarioSource::File(path) => path.display().to_string(),
            ScenarioSource::Text(_) => INLINE_NAME.to_owned(),
        }
    }

    fn seed_range(&self) -> Result<Seeds, String> {
        let first = *self.seeds.start();
        let last = *self.seeds.end();
        match last.checked_sub(first) {
            Some(others) => Seeds::range(first, others.saturating_add(1)),
            None => Err(format!("the range of seeds {first}..={last} is empty")),
        }
    }

    fn scenario_text(&self) -> Result<String, String> {
        match &self.scenario {
            ScenarioSource::File(path) => embedded::read(path),
            ScenarioSource::Text(text) => Ok(text.clone()),
        }
    }

    /// Returns the overrides that name the original of a guard.
    fn sets_of_original(&self) -> Vec<Override> {
        [&[(guard::FLAG.to_owned(), String::new())], &self.sets[..]].concat()
    }

    /// Loads the scenario to sweep. For a guard, its pinned runs decide which that is.
    fn choose_scenario(
        &self,
        seeds: Seeds,
        threads: &ThreadPool<'_>,
        on_scenario: &dyn Fn(&[Override]),
    ) -> Result<(Plan, SweepHeader), String> {
        let text = self.scenario_text()?;
        let load_with = |sets: Vec<Override>| -> Result<(Plan, SweepHeader), String> {
            let plan = self.load(&text, &sets)?;
            let header = SweepHeader::new(&plan, self.name(), seeds.clone(), Slice::WHOLE);
            Ok((plan, SweepHeader { sets, ..header }))
        };
        let (plan, mut header) = if has_original(&text) {
            let (mut plan, mut header) = load_with(self.sets_of_original())?;
            let pinned = PinnedRuns {
                load: &|part| load_with(part.sets(&self.sets)),
                run: &mut |pinned| {
                    on_scenario(&pinned.1.sets);
                    run_pinned(pinned, threads, &catch)
                },
                catch: &catch,
            };
            if let Some(warning) = pinned.run(&mut plan, &mut header).skipped {
                eprintln!("warning: {}: {warning}", self.name());
            }
            (plan, header)
        } else {
            load_with(self.sets.clone())?
        };
        header.exercised_min = self.exercised_min.unwrap_or(header.exercised_min);
        Ok((plan, header))
    }

    fn load(&self, text: &str, sets: &[Override]) -> Result<Plan, String> {
        let name = self.name();
        let rendered = |diagnostics: &[Diagnostic], text: &str| {
            render(diagnostics, &Source { name: &name, text }, Colour::Never)
        };
        let mut edited = edit(text, sets).map_err(|error| format!("{name}: {error}"))?;
        if let ScenarioSource::File(path) = &self.scenario {
            schema_files::embed(&mut edited, path)
                .map_err(|error| rendered(&[error], &edited.text))?;
        }
        let stem = Path::new(&name).file_stem().unwrap_or_default().to_string_lossy();
        let plan = load(self.registry, &stem, &edited)
            .map_err(|error| rendered(&error.mistakes, &error.text))?;
        if !plan.warnings.is_empty() {
            eprintln!("{}", rendered(&plan.warnings, &plan.text));
        }
        Ok(plan)
    }

    /// Describes a failure from a rerun of its smallest seed.
    fn examine(
        &self,
        (plan, header): (&Plan, &SweepHeader),
        fingerprint: &Fingerprint,
        found: &FailureSummary,
    ) -> Failure {
        let seed = found.smallest;
        let mut failure = Failure {
            seed,
            property: fingerprint.property.clone(),
            message: found.sentence.clone(),
            shrunk: None,
            details: format!("again     with `.seeds({seed}..={seed})`\n"),
        };
        if matches!(self.scenario, ScenarioSource::File(_)) {
            let command = run_command(&self.name(), seed, &header.sets);
            failure.details +=
                &format!("          or `{command}`, in a program with this registry\n");
        }
        if fingerprint.property == NONDETERMINISM {
            return failure;
        }
        let (captured, limit) = CapturedRun::with_limit(plan, Seed(seed), &catch);
        if let Some(reason) = limit {
            failure.details += &format!("note      its recording stops early: {reason}\n");
        }
        let run = displayed(captured);
        if let Some(longer) = LongerRun::of(plan, &run).filter(|_| !run.has_panicked()) {
            failure.details += &format!("longer    {longer}\n");
        }
        match self.shrink_runs_max {
            Some(runs_max) => self.shrink_failure(plan, fingerprint, runs_max, &mut failure),
            None => failure.details += &indented(&failure_summary(&run)),
        }
        if let Some(root) = &self.artifacts {
            let folder = root.join(&plan.name).join(fingerprint_file_name(fingerprint));
            let report = page(&run, plan, &PageOptions::default());
            let files = [("report.html", Some(&report)), ("scenario.ron", failure.shrunk.as_ref())];
            for (name, text) in files {
                let path = folder.join(name);
                let Some(text) = text else { continue };
                failure.details += &match file_io::write(&path, text) {
                    Ok(()) => format!("written   {}\n", path.display()),
                    Err(error) => format!("error: {error}\n"),
                };
            }
        }
        failure
    }

    fn shrink_failure(
        &self,
        plan: &Plan,
        target: &Fingerprint,
        runs_max: u32,
        failure: &mut Failure,
    ) {
        let run = (plan, Seed(failure.seed), format!("{}@{}", self.name(), failure.seed));
        let guard = with_stop_check(|| {
            let shrunk = shrink_run(self.registry, run.clone(), target, (runs_max, Nodes::Kept));
            shrunk.and_then(|shrunk| guard_text(self.registry, run, target, shrunk))
        });
        match guard {
            Ok(text) => {
                failure.details += "shrunk    to this regression test:\n\n";
                failure.details += &text;
                failure.shrunk = Some(text);
            }
            Err(error) => failure.details += &format!("shrinking failed: {error}\n"),
        }
    }
}

fn indented(lines: &[String]) -> String {
    lines.iter().flat_map(|text| text.lines()).map(|line| format!("  {line}\n")).collect()
}

/// The reason that a sweep did not pass.
#[derive(Clone)]
pub struct SweepError {
    summary: String,
    failures: Vec<Failure>,
}

impl SweepError {
    /// Returns the distinct unexpected failures, by seed. There are none if the scenario is invalid,
    /// an expected violation is missing or the sweep is inconclusive.
    pub fn failures(&self) -> &[Failure] {
        &self.failures
    }
}

impl fmt::Display for SweepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.summary)?;
        self.failures.iter().try_for_each(|failure| write!(f, "\n{failure}"))
    }
}

/// The same text as `Display`, because a test that returns an error prints it with `Debug`.
impl fmt::Debug for SweepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for SweepError {}

/// A distinct failure of a sweep: a violation, a panic or nondeterminism.
#[derive(Clone, Debug)]
pub struct Failure {
    seed: u64,
    property: String,
    message: String,
    shrunk: Option<String>,
    /// Lines on how to reproduce the failure, its key events and its files.
    details: String,
}

impl Failure {
    /// Returns the smallest seed with this failure.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the violated property, `panic` or `nondeterminism`.
    pub fn property(&self) -> &str {
        &self.property
    }

    /// Returns the witness, or the panic's location and message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the shrunk scenario, if [`Sweep::shrink`] is set and succeeded. It is a guard: a sweep
    /// of it fails until the bug is fixed, and again if the bug returns.
    pub fn shrunk(&self) -> Option<&str> {
        self.shrunk.as_deref()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, property, message, details, .. } = self;
        write!(f, "seed {seed}: {property}: {message}\n{details}")
    }
}
