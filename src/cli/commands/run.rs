//! `run`: simulates one seed of each scenario, and prints its key events and verdicts.
//!
//! ```text
//!   load all ──▶ run(seed) ──▶ summary · timeline · json ──▶ reports ──▶ most severe exit code
//! ```
//!
//! All files are loaded before any is run. Recording does not change the trace hash, which
//! `--verify-determinism` checks. A panic in a handler is reported as a protocol failure with its
//! seed, and does not abort the command.

mod export;
pub(super) mod files;
mod hints;
mod screen;
mod simulate;

use self::{export::ExportFormat, hints::event_limit_message, simulate::Aborted};
use crate::{
    base::{
        text::{plural::plural, sanitize::sanitize},
        time::Time,
    },
    checkers::Verdict,
    cli::{
        Format,
        prelude::*,
        support::{
            address::{HashPrefix, resolve_targets},
            ci::{CiSuite, RunSuiteBuilder},
            divergence::ensure_repeatable,
            file_io,
            kinder_disks::notes_on_rules,
            loading::LoadedScenario,
            lookup::ScenarioIndex,
            overrides::Overrides,
            panics::{catch_panic, culprit},
            paths::{ReportFolder, RunIdentity, canonical_path},
            program_digests,
            summary::Summary,
            threads::combine_codes,
            watchdog::{Hang, on_hang},
        },
    },
    engine::{
        api::{engine_error::is_engine_error, program::FAILURE_PREFIX},
        observe::trace::{ENGINE_EPOCH, Recording},
        sim::{
            progress::{Place, is_hang, with_trap},
            runner::StopReason,
        },
    },
    linux::support::waiting::is_interrupted,
    report::{
        charts::{self, Chart},
        event_format::EventFormatter,
        json, merged_log,
        page::{PageOptions, page_following},
        panic::{with_panic, without_traceback},
        screen::ExpectationSummary,
        space_time::{SpaceTimeOptions, space_time},
        story::{Followed, Key},
    },
    scenario::{
        accounting::{
            Account, EndlessExchange, LongerRun, NotApplicable, Untested, reached_omissions,
            reached_steps,
        },
        custom_history::without_citation_text,
        plan::{ExpectationResult, NO_CHECKS_TEXT, Runner, is_unexercised},
    },
    search::{
        divergence::summarize_events,
        fingerprint::PANIC,
        nondeterminism,
        recording::{Provenance, RecordedRun},
        sweep_stats::NONDETERMINISM,
        verdict::{is_checker_panic, is_internal_panic, panicked_invariant},
    },
    vocabulary::blueprint::coverage::situations::Situations,
};
use indicatif::ProgressBar;
use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Arguments of `run`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Scenario files, folders of them, scenario names, or single runs as FILE@SEED.
    #[arg(required = true, value_name = "SCENARIO")]
    paths: Vec<PathBuf>,

    /// The seed: a number, or `random`; defaults to 1.
    #[arg(long, short, value_parser = parse_seed)]
    seed: Option<Seed>,

    #[command(flatten)]
    sets: Overrides,

    /// Stop at this simulated time.
    #[arg(long, value_name = "DURATION")]
    until: Option<Duration>,

    /// Print the timeline of all events.
    #[arg(long)]
    trace: bool,

    /// Print and draw the work on one key and the faults during it, such as order=8.
    #[arg(long, value_name = "FIELD=VALUE")]
    follow: Option<Key>,

    /// Also print every verdict, cost, fault and file, and the trace hash.
    #[arg(long, short)]
    verbose: bool,

    /// Write an HTML report and its charts; with FILE, write only the HTML page.
    #[arg(long, value_name = "FILE", num_args = 0..=1, require_equals = true)]
    #[expect(clippy::option_option, reason = "the flag and its value are both optional")]
    report: Option<Option<PathBuf>>,

    /// Export the run for other tools.
    #[arg(long, value_name = "FORMATS", value_delimiter = ',')]
    export: Vec<ExportFormat>,

    /// The folder for reports and exports.
    #[arg(long, value_name = "FOLDER", default_value = "reports")]
    out: PathBuf,

    /// Record the run in a file, for `replay` to compare with.
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,

    /// Run everything twice and compare, event by event.
    #[arg(long)]
    verify_determinism: bool,

    /// Write a JUnit report.
    #[arg(long, value_name = "FILE", help_heading = "Pipelines")]
    pub(crate) junit: Option<PathBuf>,
}

fn parse_seed(text: &str) -> Result<Seed, String> {
    if text == "random" {
        return Ok(Seed(random_seed()));
    }
    text.parse().map(Seed).map_err(|_| "a seed must be a number or `random`".to_owned())
}

/// Draws a seed from OS entropy. This is the only use of real randomness, and the seed is printed.
#[expect(clippy::disallowed_methods, reason = "the user requested a random seed")]
fn random_seed() -> u64 {
    rand::random::<u64>() >> 11 // 53 bits, so that it is exact as a JavaScript number.
}

/// Splits `path=value`.
pub(crate) fn parse_override(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((path, value)) if !path.is_empty() => Ok((path.to_owned(), value.to_owned())),
        _ => Err("write it as PATH=VALUE, such as network.loss=5%".to_owned()),
    }
}

pub(crate) fn run(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let resolved = match resolve_targets(&arguments.paths) {
        Ok(resolved) => resolved,
        Err(error) => return environment.usage_error(&error),
    };
    if arguments.seed.is_some() && resolved.iter().any(|one| one.seed.is_some()) {
        return environment.usage_error("FILE@SEED already gives the seed: remove --seed");
    }
    if resolved.is_empty() {
        return environment.report_no_scenarios(&arguments.paths);
    }
    let files: Vec<PathBuf> = resolved.iter().map(|one| one.path.clone()).collect();
    let mut loaded = match environment.load_all(&files, &arguments.sets) {
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    if let Err(error) = validate_outputs(arguments, loaded.len()) {
        return environment.usage_error(error);
    }
    let mut code = Code::AsExpected;
    let mut results = RunResults::default();
    let progress = progress_bar(loaded.len());
    if let Some(until) = arguments.until {
        loaded.iter_mut().for_each(|file| limit_duration(&mut file.plan, until));
    }
    let all: Vec<PathBuf> = loaded.iter().map(|file| canonical_path(&file.path)).collect();
    let names = ScenarioIndex::scan();
    for (index, (file, resolved)) in loaded.iter().zip(&resolved).enumerate() {
        let seed = resolved.seed.or(arguments.seed).unwrap_or(Seed(1));
        let hash = resolved.hash.as_ref();
        let first = index == 0;
        let all = &all;
        let names = &names;
        let scenario_runner = ScenarioRunner {
            environment,
            arguments,
            file,
            seed,
            hash,
            all_paths: all,
            names,
            is_first: first,
            ends_at_hang: false,
        };
        let mut own = RunResults::default();
        let report = |hang: &Hang| {
            let rerun = scenario_runner.rerun_until(hang, &mut results);
            results.print(environment);
            rerun.map(|one| combine_codes(code, one))
        };
        let one = on_hang(report, || scenario_runner.run(&mut own));
        results.add(scenario_runner.address(), one, own);
        code = combine_codes(code, one);
        progress.inc(1);
        if is_interrupted() {
            code = combine_codes(code, Code::Interrupted);
            let done = index + 1;
            let all = loaded.len();
            if done < all {
                environment.eprint(&format!(
                    "interrupted: ran {done} of {all}\n",
                    all = plural(all, "scenario")
                ));
            }
            break;
        }
    }
    results.print(environment);
    code
}

/// Checks that `--report` and `--record` suit the number of scenarios and name usable files.
fn validate_outputs(arguments: &Arguments, scenarios: usize) -> Result<(), &'static str> {
    if matches!(arguments.report, Some(Some(_))) && scenarios > 1 {
        return Err("--report=FILE takes one scenario: a page shows one run");
    }
    let Some(path) = &arguments.record else { return Ok(()) };
    if scenarios > 1 {
        return Err("--record takes one scenario: a recording holds one run");
    }
    if path.extension().is_some_and(|extension| extension == "ron") {
        return Err(
            "--record writes a recording, not a scenario: choose an extension other than .ron",
        );
    }
    Ok(())
}

/// Results accumulated over all runs and printed at the end.
#[derive(Default)]
struct RunResults {
    objects: Vec<serde_json::Value>,
    suites: Vec<CiSuite>,
    summary: Summary,
    /// The explanation of the latest run's exit code.
    reason: String,
}

impl RunResults {
    /// Adds the results of the run at `address`.
    fn add(&mut self, address: String, code: Code, own: Self) {
        self.objects.extend(own.objects);
        self.suites.extend(own.suites);
        self.summary.add(address, code, own.reason);
    }

    fn print(&mut self, environment: &Environment<'_>) {
        let Self { objects, suites, summary, .. } = std::mem::take(self);
        match environment.format {
            Format::Human => environment.print(&summary.text()),
            Format::Json => environment.print(&format!("{}\n", serde_json::Value::from(objects))),
            Format::Jsonl => {}
        }
        environment.ci.add(suites);
    }
}

/// Creates a progress bar on stderr. It is hidden for a single file, or if stdout is a terminal.
fn progress_bar(files: usize) -> ProgressBar {
    if files < 2 || std::io::stdout().is_terminal() {
        return ProgressBar::hidden();
    }
    ProgressBar::new(files as u64) // Hidden automatically if stderr is not a terminal.
}

/// Limits the duration of the plan's run to `until`.
pub(crate) fn limit_duration(plan: &mut Plan, until: Duration) {
    let mut setup = (*plan.setup).clone();
    setup.end = setup.end.min(Time::ZERO + until);
    setup.heal_at = setup.heal_at.filter(|at| *at <= setup.end);
    plan.setup = Arc::new(setup);
}

/// Runs one scenario and reports the result.
struct ScenarioRunner<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    file: &'a LoadedScenario,
    seed: Seed,
    /// The expected trace hash, if the run was given as `scenario@seed-hash`.
    hash: Option<&'a HashPrefix>,
    /// The canonical paths of all scenarios in this command.
    all_paths: &'a [PathBuf],
    names: &'a ScenarioIndex,
    is_first: bool,
    /// Whether this repeats a run that hangs, up to that place.
    ends_at_hang: bool,
}

impl ScenarioRunner<'_> {
    fn run(&self, results: &mut RunResults) -> Code {
        let plan = &self.file.plan;
        let seed = self.seed;
        let mut runner = plan.runner();
        let mut suite = RunSuiteBuilder::new(plan, &self.file.path.display().to_string(), seed);
        if let Err(difference) = self.environment.require_determinism(plan, seed) {
            return self.report_divergence(difference, suite, results);
        }
        if plan.catalog.uses_processes() && is_interrupted() {
            return Code::Interrupted;
        }
        let run = match self.simulate(&mut runner) {
            Ok(run) => run,
            Err(Aborted::Interrupted) => return self.report_interrupted(&mut runner, results),
            Err(Aborted::Panicked(panic, run)) => {
                let run = with_panic(*run, &panic);
                let code = self.report_panic(&panic, &run, &mut results.objects);
                results.reason = if is_hang(&panic) {
                    panic.clone()
                } else if is_engine_error(&panic) {
                    format!("{} returned an error", plan.protocol)
                } else {
                    format!("{} panicked", culprit(&panic, &plan.protocol))
                };
                suite.add_failure(PANIC, panic, String::new(), self.reproduce());
                results.suites.push(suite.build());
                if !self.ends_at_hang {
                    self.environment.eprint(&notes_on_rules(plan, seed));
                }
                return code;
            }
        };
        if self.arguments.verify_determinism
            && let Err(difference) = verify_determinism(plan, &mut runner, &run)
        {
            let shown = sanitize(&difference);
            self.environment.eprint(&format!("error: {}@{seed}: {shown}\n", plan.name));
            return self.report_divergence(difference, suite, results);
        }
        let mut untested = self.untested(&runner, &run);
        let mut account = self.account(&run);
        account.add_untested(plan, &untested);
        let met = plan.expectation_of(&run);
        match met {
            ExpectationResult::Yes => {
                let reached = reached_omissions(plan, reached_steps(&run.counters.steps));
                account.add_omitted_steps(plan, reached.as_ref());
            }
            ExpectationResult::No(_) if self.arguments.until.is_none() => {
                account.longer_run = LongerRun::of(plan, &run);
            }
            ExpectationResult::No(_) | ExpectationResult::Undecided(_) => {}
        }
        if untested.unfired.is_empty() {
            account.expect_offer =
                self.expect_to_offer(&run, &met).map(|it| plan.expect.offer(&it));
        }
        results.reason = expectation(plan, &met).text;
        let mut code = self.exit_code(&runner, &run, &met);
        if self.hash.is_some_and(|hash| !hash.matches(run.hash)) {
            self.environment.eprint(&format!(
                "error: {}@{seed} does not match the given hash: its trace hash is {:032x}{}\n",
                self.file.path.display(),
                run.hash,
                match self.arguments.sets.as_slice() {
                    [] => "; if it was run with `--set`, add the same `--set`",
                    _ => "",
                }
            ));
            code = code.most_severe(Code::Diverged);
            results.reason = String::from("the trace hash differs from the one in its address");
        }
        let reports = self.write_reports(&run, &met);
        let reports = reports.and_then(|reports| self.write_recording(&run, &runner, reports));
        // Print the result even if the report files could not be written.
        let (reports, error) =
            reports.map_or_else(|error| (Vec::new(), Some(error)), |r| (r, None));
        self.print_result((&run, &account), &met, reports, &mut results.objects);
        if let Some(error) = error {
            code = code.or_secondary(self.environment.usage_error(&error));
        }
        if matches!(met, ExpectationResult::No(_)) && simulate::has_violation(&run) {
            self.environment.eprint(&notes_on_rules(plan, seed));
        }
        let path = self.file.path.display().to_string();
        self.environment.print_warnings(self.file, &untested.warnings);
        suite.add_results(&run, &met, &self.reproduce());
        if plan.is_minimal_run() {
            self.print_notes_of_minimal_run(&std::mem::take(&mut untested.unfired));
        }
        for message in untested.unfired {
            self.environment.eprint(&format!("error[SB0501]: {path}: {message}\n"));
            code = code.most_severe(Code::Usage);
            results.reason.clone_from(&message);
            suite.add_failure("faults", message, String::new(), self.reproduce());
        }
        results.suites.push(suite.build().with_account(&account));
        code
    }

    /// Repeats a run that hangs, up to the handler or invariant that does, and reports it like a
    /// panic there. Returns `None` if it hangs elsewhere, where no rerun can stop.
    fn rerun_until(&self, hang: &Hang, results: &mut RunResults) -> Option<Code> {
        let can_stop = matches!(hang.position.place, Place::Handler(_) | Place::Invariant(_));
        if !can_stop || hang.is_cut_short {
            return None;
        }
        let mut own = RunResults::default();
        let rerun = ScenarioRunner { ends_at_hang: true, ..*self };
        let code = with_trap(hang.position.clone(), hang.message(), || rerun.run(&mut own));
        let has_repeated = own.reason == hang.message();
        results.add(self.address(), if has_repeated { code } else { hang.code() }, own);
        has_repeated.then_some(code)
    }

    fn report_divergence(
        &self,
        difference: String,
        mut suite: RunSuiteBuilder<'_>,
        results: &mut RunResults,
    ) -> Code {
        results.reason = String::from("a rerun gave a different result");
        suite.add_failure(NONDETERMINISM, difference, String::new(), self.reproduce());
        results.suites.push(suite.build());
        Code::Diverged
    }

    fn account(&self, run: &Run) -> Account {
        let mut account = Account::of(&self.file.plan);
        account.add_situations(&self.file.plan, &Situations::of(&run.record.tally));
        account.not_applicable = NotApplicable::of_run(&self.file.plan, run);
        account.add_results(&run.judgements);
        if run.judgements.iter().all(|result| !matches!(result.verdict, Verdict::Violated(_))) {
            account.add_unordered_reads(&self.file.plan);
        }
        account
    }

    /// Returns what the run left untested, unless it was cut short.
    fn untested(&self, runner: &Runner<'_>, run: &Run) -> Untested {
        let mut untested = match self.arguments.until {
            Some(_) => Untested::default(),
            None => Untested::of(&self.file.plan, runner, &run.judgements),
        };
        if run.end.outcome != StopReason::Finished {
            // The run has ended before the triggers of its remaining faults could occur.
            untested.warnings.clear();
            untested.unfired.clear();
        }
        if let Some(outlined) = EndlessExchange::of(run) {
            // An outline lacks the start of the exchange.
            let whole = self.recorded(run).and_then(|recorded| EndlessExchange::of(&recorded));
            untested.warnings.push(whole.unwrap_or(outlined).warning(&self.file.plan));
        }
        untested
    }

    fn exit_code(&self, runner: &Runner<'_>, run: &Run, met: &ExpectationResult) -> Code {
        match met {
            _ if run.end.outcome == StopReason::LimitReached => {
                let registry = self.environment.registry;
                let message = event_limit_message(registry, &self.file.plan, runner, run);
                self.environment.eprint(&message);
                Code::Inconclusive
            }
            ExpectationResult::Yes => Code::AsExpected,
            ExpectationResult::No(_) => {
                // On the brief screen, `setup` says the same.
                if self.arguments.verbose || self.environment.format != Format::Human {
                    let notes = self.file.plan.exception_notes(&run.judgements);
                    self.environment.eprint(&notes.concat());
                }
                Code::NotAsExpected
            }
            ExpectationResult::Undecided(_) => Code::Inconclusive,
        }
    }

    /// Reports the partial results of an interrupted run.
    fn report_interrupted(&self, runner: &mut Runner<'_>, results: &mut RunResults) -> Code {
        let Ok(run) = catch_panic(|| runner.stopped(self.seed)) else { return Code::Interrupted };
        self.environment.eprint(&format!("{}\n", interrupted_message(&run)));
        let met = self.file.plan.expectation_of(&run);
        self.print_result((&run, &self.account(&run)), &met, Vec::new(), &mut results.objects);
        Code::Interrupted
    }

    fn report_panic(&self, panic: &str, run: &Run, objects: &mut Vec<serde_json::Value>) -> Code {
        let plan = &self.file.plan;
        let seed = self.seed;
        let name = &plan.name;
        let protocol = &plan.protocol;
        let again = self.reproduce();
        let handler =
            hints::last_handler(run).map_or_else(String::new, |handler| format!(" in {handler}"));
        let what = match is_checker_panic(panic) {
            true => "a checker failed\n".to_owned(),
            false
                if panic.starts_with(FAILURE_PREFIX)
                    || is_hang(panic)
                    || is_engine_error(panic) =>
            {
                String::new()
            }
            false if panicked_invariant(panic).is_some() => {
                format!("{} panicked\n", culprit(panic, protocol))
            }
            false => format!("{protocol} panicked{handler}\n"),
        };
        self.environment
            .eprint(&format!("error[SB0502]: {name}@{seed}: {what}{panic}\nagain: {again}\n"));
        if is_internal_panic(panic) {
            self.environment.eprint("this is a bug in splitbrain, not in your scenario\n");
            return Code::OurBug;
        }
        self.show_panicked_run(run, objects)
    }

    /// Prints a run up to its panic, and writes the requested reports.
    fn show_panicked_run(&self, run: &Run, objects: &mut Vec<serde_json::Value>) -> Code {
        let met = self.file.plan.expectation(&run.judgements);
        let reports = self.write_reports(run, &met);
        let shown = match self.environment.format {
            Format::Human => &without_traceback(run),
            Format::Json | Format::Jsonl => run,
        };
        self.print_result(
            (shown, &self.account(run)),
            &met,
            reports.clone().unwrap_or_default(),
            objects,
        );
        if self.arguments.record.is_some() {
            self.environment.eprint("note: a run that panics is not recorded; `shrink` saves it\n");
        }
        match reports {
            Ok(_) => Code::NotAsExpected,
            Err(error) => Code::NotAsExpected.or_secondary(self.environment.usage_error(&error)),
        }
    }

    fn print_result(
        &self,
        (run, account): (&Run, &Account),
        met: &ExpectationResult,
        reports: Vec<String>,
        objects: &mut Vec<serde_json::Value>,
    ) {
        let expected = self.file.plan.expect.describe();
        match self.environment.format {
            Format::Human => self.print_screen((run, account), met, reports),
            Format::Json | Format::Jsonl => {
                let path = self.file.path.display().to_string();
                let object = json::accounted_run(run, [&path, verdict(run), &expected], account);
                if self.environment.format == Format::Jsonl {
                    let line = serde_json::to_string(&object).expect("a run serializes to JSON");
                    self.environment.print(&format!("{line}\n"));
                } else {
                    objects.push(serde_json::to_value(object).expect("a run serializes to JSON"));
                }
            }
        }
    }

    /// Refuses the files that need the events of a run that was too long to record.
    fn ensure_recorded(&self, run: &Run) -> Result<(), String> {
        let exports_events = self.arguments.export.iter().any(|it| it.needs_events(run));
        if run.is_unrecorded() && (exports_events || self.arguments.report.is_some()) {
            let message = "no file was written, because the run is too long to record: shorten it \
                           with --until";
            return Err(message.to_owned());
        }
        Ok(())
    }

    /// Writes the requested reports and exports, and returns their paths.
    fn write_reports(&self, run: &Run, met: &ExpectationResult) -> Result<Vec<String>, String> {
        self.ensure_recorded(run)?;
        if self.arguments.export.contains(&ExportFormat::Log) && !run.catalog.has_hosts() {
            let message =
                "--export log: only `Servers` has a log; `--trace` prints this run's events";
            return Err(message.to_owned());
        }
        let mut files: Vec<(String, String)> = self
            .arguments
            .export
            .iter()
            .filter_map(|export| export.render(run, &self.file.plan))
            .collect();
        let mut page_elsewhere = None;
        if let Some(requested) = &self.arguments.report {
            ensure_repeatable(&self.file.plan, run)?;
            let expected = expectation(&self.file.plan, met).text;
            let command = self.environment.with_own_name(&self.reproduce());
            let options = PageOptions { command, expected, ..PageOptions::default() };
            let key = self.arguments.follow.as_ref().filter(|_| !run.is_unrecorded());
            let followed = key.and_then(|key| Followed::of(run, key));
            let page = page_following(run, &self.file.plan, &options, followed.as_ref());
            match requested {
                Some(path) => page_elsewhere = Some((path, page)),
                None => {
                    files.extend(followed.iter().flat_map(|followed| followed.files(run)));
                    files.extend(report_files(run, &self.file.plan, page));
                }
            }
        }
        // A report has the log too, and a sequence diagram of its own.
        let mut names = std::collections::BTreeSet::new();
        files.retain(|(name, _)| names.insert(name.clone()));
        let mut written = Vec::new();
        if let Some(path) = &self.arguments.report {
            self.environment.warn_of_embedded_rows(
                &self.file.plan.text,
                path.as_deref().unwrap_or("the report".as_ref()),
            );
        }
        let exports_disks = self.arguments.export.contains(&ExportFormat::Files);
        if !files.is_empty() || exports_disks {
            let scenario = canonical_path(&self.file.path);
            let identity = RunIdentity { scenario: &scenario, seed: run.seed, hash: run.hash };
            let mut folder = ReportFolder::open(&self.arguments.out, identity, self.all_paths)?;
            written = folder.write(&files)?;
            if exports_disks {
                written.extend(files::export(run, &self.file.plan, folder.path())?);
            }
        }
        if let Some((path, page)) = page_elsewhere {
            written.push(write_page(path, &page)?);
        }
        Ok(written)
    }

    /// Writes the recording if `--record` is set, and appends its path to `reports`.
    fn write_recording(
        &self,
        run: &Run,
        runner: &Runner<'_>,
        mut reports: Vec<String>,
    ) -> Result<Vec<String>, String> {
        let Some(path) = &self.arguments.record else { return Ok(reports) };
        let words = EventFormatter::of(run);
        let from = Provenance {
            scenario: &canonical_path(&self.file.path).display().to_string(),
            text: &self.file.plan.text,
            sets: &self.arguments.sets,
            until: self.arguments.until,
        };
        let events = summarize_events(run, |entry| words.line(entry));
        let mut recorded = RecordedRun::of(run, from, &events, runner.simulation().trace());
        recorded.programs = program_digests::of(run);
        file_io::write(path, &recorded.write())?;
        self.environment.warn_of_embedded_rows(&self.file.plan.text, path);
        reports.push(path.display().to_string());
        Ok(reports)
    }
}

/// Returns the file names and contents of a run's HTML page and charts.
pub(super) fn report_files(run: &Run, plan: &Plan, page: String) -> Vec<(String, String)> {
    let space_time = space_time(run, SpaceTimeOptions::default());
    let mut files =
        vec![("report.html".to_owned(), page), ("space_time.svg".to_owned(), space_time)];
    if run.catalog.has_hosts() {
        files.push((merged_log::FILE_NAME.to_owned(), merged_log::text(run)));
    }
    for (name, Chart { svg, csv, .. }) in charts::all(run, plan) {
        files.extend([(format!("{name}.svg"), svg), (format!("{name}.csv"), csv)]);
    }
    files
}

/// Writes an HTML page, creating parent directories, and returns its path.
pub(crate) fn write_page(path: &Path, page: &str) -> Result<String, String> {
    file_io::write(path, page)?;
    Ok(path.display().to_string())
}

/// Returns the most severe verdict among a run's properties.
fn verdict(run: &Run) -> &'static str {
    let verdicts = || run.judgements.iter().map(|result| &result.verdict);
    if verdicts().any(|verdict| matches!(verdict, Verdict::Violated(_))) {
        "violated"
    } else if verdicts().any(|verdict| matches!(verdict, Verdict::Unknown(_)))
        || is_unexercised(&run.judgements)
    {
        "unknown"
    } else {
        "holds"
    }
}

/// Describes the scenario's expectation and whether it was met.
pub(crate) fn expectation(plan: &Plan, met: &ExpectationResult) -> ExpectationSummary {
    match met {
        ExpectationResult::Yes if plan.checks.is_empty() => {
            ExpectationSummary { text: NO_CHECKS_TEXT.to_owned(), met: true }
        }
        ExpectationResult::Yes => {
            ExpectationSummary { text: plan.expect.describe_met(), met: true }
        }
        ExpectationResult::No(why) | ExpectationResult::Undecided(why) => {
            ExpectationSummary { text: plan.expect.describe_unmet(why), met: false }
        }
    }
}

/// Describes how far an interrupted run got.
pub(crate) fn interrupted_message(run: &Run) -> String {
    let events = run.counters.events;
    let at = run.end.quiet_at.as_seconds_text(3);
    let end = run.end.end.as_seconds_text(3);
    format!(
        "{}@{}: interrupted after {events}, at {at} of {end}",
        run.name,
        run.seed,
        events = plural(events, "event")
    )
}

/// Verifies determinism by rerunning without recording, in the same simulation and in a fresh one.
fn verify_determinism(plan: &Plan, runner: &mut Runner<'_>, run: &Run) -> Result<(), String> {
    let prefixes = runner.simulation().trace().prefixes().to_vec();
    let stride = runner.simulation().trace().stride();
    let check = |runner: &mut Runner<'_>, how: &str| {
        let (hash, results) = runner.judge(run.seed);
        if hash == run.hash
            && without_citation_text(&results) == without_citation_text(&run.judgements)
        {
            return Ok(());
        }
        let again = runner.simulation().trace().prefixes();
        let same = prefixes.iter().zip(again).take_while(|(one, other)| one == other).count();
        let first = same as u64 * u64::from(stride);

        let mut rerun = || catch_panic(|| runner.run(run.seed, Recording::Full)).ok();
        if let Some(located) = nondeterminism::locate(plan, run, &mut rerun) {
            return Err(located);
        }
        // Only the unrecorded rerun differs, and it has no events to compare.
        Err(format!(
            "a rerun {how} gave a different trace hash: {hash:032x} instead of {:032x}; the \
             first difference is within {stride} after #{first} (epoch {ENGINE_EPOCH})",
            run.hash,
            stride = plural(stride, "event")
        ))
    };
    check(runner, "in the same simulator instance")?;
    check(&mut plan.runner(), "in a new simulator instance")
}
