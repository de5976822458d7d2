//! `sweep`: runs many seeds of each scenario, and reports each failure's rate and smallest seed.
//!
//! ```text
//!   files × --vary ──▶ cases ──▶ blocks of seeds on threads ──▶ one report per case
//!                                      └ Ctrl-C or --time-limit: the seeds completed so far
//! ```
//!
//! This module has the machine-dependent parts of a sweep: threads, the wall clock, signals and
//! files. The output is the same for any `-j`, unless a time limit or interrupt stops the sweep.

mod artifacts;
mod boundary;
mod failed_seeds;
pub(crate) mod guards;
mod hang;
mod options;
mod page;
mod progress;
pub(crate) mod screen;
pub(crate) mod table;
pub(crate) mod vary;

use self::{
    failed_seeds::FailedSeeds,
    hang::{Copying, HangReport, SoFar},
    options::SweepOptions,
    progress::Progress,
    screen::Screens,
    vary::VaryAxis,
};
use crate::{
    base::text::plural::plural,
    cli::{
        Format,
        prelude::*,
        support::{
            ci::{
                ArtifactFolders, CiSuite, line_of, provider::Partition, render_failing_seed,
                validate_floors,
            },
            loading::{LoadedScenario, scenario_files},
            overrides::Overrides,
            panics::catch_panic,
            summary::{Summary, variant_name},
            threads::{ThreadPool, catch_until, combine_codes, thread_count},
        },
    },
    linux::support::waiting::{Deadline, INTERRUPTED},
    scenario::accounting::Account,
    search::{
        floors::CoverageFloor,
        guard::{GuardReport, Swept, run_pinned},
        lines::{block_lines, end_line, header_line},
        model::add_to_account,
        quarantine::Day,
        requirements::Requirement,
        seeds::{Seeds, Slice},
        sweep::{SweepParams, SweepResult, SweepStopReason, WorkerStopReason, sum_blocks},
        sweep_account::{self, UnknownBlocks},
        sweep_stats::SweepStats,
        verdict::{SweepVerdict, verdict},
    },
};

use std::path::PathBuf;

/// Under a time limit, the near runs of a guard get this fraction (1/n) of its time.
const NEAR_TIME_DIVISOR: usize = 4;
/// The runs that explain a sweep's result may end this long after its time. With real servers, they
/// could take minutes.
const EXPLANATION_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(3);

/// Arguments of `sweep`.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub(crate) struct Arguments {
    /// Scenario files, or folders of them.
    #[arg(required = true, value_name = "SCENARIO")]
    paths: Vec<PathBuf>,

    /// Number of seeds; defaults to the profile's value, or 1000, and with `Servers` to 50.
    #[arg(short, long = "count", value_name = "N", value_parser = crate::cli::support::shell::parse_number::<u64>)]
    n: Option<u64>,

    /// The first seed; defaults to the profile's value, or 1.
    #[arg(long, value_name = "SEED", value_parser = crate::cli::support::shell::parse_number::<u64>)]
    start: Option<u64>,

    /// Derive the first seed from a string, such as a commit hash.
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["start", "seeds", "failed"])]
    rotate: Option<String>,

    /// Run exactly these seeds: `3,17,100..200`. For a number of seeds, use `-n`.
    #[arg(long, value_name = "LIST", conflicts_with_all = ["n", "start"])]
    seeds: Option<Seeds>,

    /// Rerun the seeds that failed in the previous sweep.
    #[arg(long, conflicts_with_all = ["n", "start", "seeds", "partition"])]
    failed: bool,

    /// Stop after this wall-clock time, divided among scenarios and variants; report finished seeds.
    #[arg(long, value_name = "DURATION", conflicts_with = "partition")]
    time_limit: Option<Duration>,

    /// Stop after this many distinct unexpected failures.
    #[arg(long, value_name = "K", conflicts_with = "partition")]
    max_failures: Option<u64>,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    #[command(flatten)]
    sets: Overrides,

    /// Sweep each of these values: `network.loss=0%,5%`; repeat the flag for a grid.
    #[arg(long, value_name = "PATH=V1,V2", value_parser = vary::parse_axis)]
    vary: Vec<VaryAxis>,

    /// Search a duration, count, probability or rate for the value at which seeds begin to fail:
    /// `protocol.lease=10ms..2s`.
    #[arg(long, value_name = "PATH=LOW..HIGH", value_parser = boundary::parse_range, conflicts_with_all = [
        "vary", "failed", "partition", "time_limit", "max_failures", "junit", "shrink", "artifacts", "report", "dry_run",
    ])]
    boundary: Option<boundary::SettingRange>,

    /// Run one shard of the seeds: `slice:1/4`, or `ci` to read it from the CI environment. Combine
    /// the shards with `merge`.
    #[arg(long, value_name = "slice:M/N|ci", help_heading = "Pipelines")]
    partition: Option<Partition>,

    /// Run only seed 1 of each scenario that expects a violation, and sweep the others.
    #[arg(long, conflicts_with_all = ["failed", "boundary"], help_heading = "Pipelines")]
    violations_once: bool,

    /// Take defaults for these options from a profile in `--config`.
    #[arg(long, value_name = "NAME", help_heading = "Pipelines")]
    profile: Option<String>,

    /// The file with sweep profiles and quarantined failures; default `scenarios/splitbrain.ron`.
    #[arg(long, value_name = "FILE", help_heading = "Pipelines")]
    config: Option<PathBuf>,

    /// Minimum number of seeds that must exercise each property, overriding the scenario: `20`,
    /// `5%`, `durability=5%`, or for a fault id, `window=50%`.
    #[arg(long, value_name = "FLOOR", value_delimiter = ',', help_heading = "Pipelines")]
    require_exercised: Vec<CoverageFloor>,

    /// Write a JUnit report.
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run", help_heading = "Pipelines")]
    pub(crate) junit: Option<PathBuf>,

    /// The date that the expiry of quarantined failures is compared with; default today (UTC).
    #[arg(long, value_name = "DAY", help_heading = "Pipelines")]
    today: Option<Day>,

    /// Shrink the smallest seed of every distinct unexpected failure.
    #[arg(long, conflicts_with_all = ["partition", "dry_run"])]
    shrink: bool,

    /// Save each distinct failure under this folder: the shrunk scenario, its output and its report.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["partition", "dry_run"])]
    artifacts: Option<PathBuf>,

    /// Write the results as an HTML page.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["partition", "dry_run"])]
    report: Option<PathBuf>,

    /// Print each scenario in full: every property's counts, the checksum and a system's coverage.
    #[arg(long, short)]
    verbose: bool,

    /// Print the scenarios and seeds that would be run, without running them.
    #[arg(long)]
    dry_run: bool,

    /// The folder that records failed seeds.
    #[arg(long, value_name = "FOLDER", default_value = "reports")]
    out: PathBuf,
}

/// One scenario with one combination of `--vary` values.
struct ScenarioVariant {
    file: LoadedScenario,
    head: SweepHeader,
}

impl ScenarioVariant {
    fn swept(&self) -> Swept<'_> {
        (&self.file.plan, &self.head)
    }
}

pub(crate) fn sweep(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if let Some(range) = &arguments.boundary {
        return boundary::search_all(environment, arguments, range).unwrap_or_else(|code| code);
    }
    let resolved = SweepOptions::resolve(environment, arguments)
        .and_then(|options| Ok((load_cases(environment, arguments, &options)?, options)));
    let (mut cases, options) = match resolved {
        Ok(resolved) => resolved,
        Err(code) => return code,
    };
    if arguments.dry_run {
        return dry_run(environment, &cases);
    }
    let session = SweepSession {
        environment,
        arguments,
        failures_max: options.max_failures,
        seeds: options.seeds.arguments(),
        threads: ThreadPool {
            count: thread_count(options.threads),
            deadline: options.time_limit.map(deadline),
            // Start at least one block of every case, unless the time limit is zero.
            jobs_min: u64::from(options.time_limit.is_none_or(|limit| !limit.is_zero())),
            interrupted: &INTERRUPTED,
        },
    };
    session.sweep_all(&mut cases)
}

/// Loads every combination of scenario and variant, and assigns its seeds.
fn load_cases(
    environment: &Environment<'_>,
    arguments: &Arguments,
    options: &SweepOptions,
) -> Result<Vec<ScenarioVariant>, Code> {
    let usage = |reason: String| environment.usage_error(&reason);
    let grid = vary::grid(&arguments.vary, &arguments.sets).map_err(usage)?;
    let failed_seeds = match arguments.failed {
        true => FailedSeeds::load(&arguments.out).map_err(usage)?,
        false => FailedSeeds::default(),
    };
    let mut cases = Vec::new();
    let files = scenario_files(&arguments.paths).map_err(usage)?;
    if files.is_empty() {
        return Err(environment.report_no_scenarios(&arguments.paths));
    }
    for path in files {
        let sets = guards::with_original(&path, &arguments.sets);
        for variation in &grid {
            let edits = [&sets[..], variation].concat();
            let loaded = environment.load_all(std::slice::from_ref(&path), &edits)?;
            for file in loaded {
                let scenario = file.path.display().to_string();
                let failed =
                    failed_seeds.seeds(&scenario, &[&arguments.sets[..], variation].concat());
                let seeds = match (arguments.failed, failed.is_empty()) {
                    (false, _) if file.plan.catalog.has_hosts() => options.seeds_of_servers.clone(),
                    (false, _) => options.seeds.clone(),
                    (true, true) => continue,
                    (true, false) => Seeds::List(failed),
                };
                let head = SweepHeader {
                    sets: sets.clone(),
                    variation: variation.clone(),
                    requirements: Requirement::all(&options.floors, &file.plan),
                    known: options.quarantined(&file.path),
                    ..SweepHeader::new(&file.plan, scenario, seeds, options.slice)
                };
                cases.push(ScenarioVariant { file, head });
            }
        }
    }
    if cases.is_empty() {
        let folder = arguments.out.display();
        environment.eprint(&format!(
            "nothing to rerun: {folder}/failed.json lists no failed seeds for these scenarios\n"
        ));
        return Err(Code::NothingToRun);
    }
    let heads: Vec<&SweepHeader> = cases.iter().map(|case| &case.head).collect();
    validate_floors(&heads, &options.floors).map_err(usage)?;
    if arguments.violations_once {
        let heads = cases.iter_mut().map(|case| &mut case.head);
        heads.filter(|head| !head.expect.is_empty()).for_each(keep_first_seed);
    }
    Ok(cases)
}

/// Reduces a sweep to the seed that `run` takes, without the minimums that need several seeds.
fn keep_first_seed(head: &mut SweepHeader) {
    head.seeds = Seeds::List(vec![1]);
    head.violated_min = head.violated_min.min(1);
    head.requirements.clear();
}

fn deadline(limit: Duration) -> Deadline {
    Deadline::now() + std::time::Duration::from_nanos(limit.as_nanos())
}

fn dry_run(environment: &Environment<'_>, cases: &[ScenarioVariant]) -> Code {
    for ScenarioVariant { head, .. } in cases {
        let text = match environment.format {
            Format::Human => {
                let blocks = head.slice.blocks(head.blocks().count());
                format!(
                    "{}: seeds {}, {blocks} of {}\n",
                    variant_name(head),
                    head.seeds,
                    plural(head.blocks().count(), "block")
                )
            }
            Format::Json | Format::Jsonl => header_line(head, &[], false),
        };
        environment.print(&text);
    }
    Code::AsExpected
}

struct SweepSession<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    failures_max: Option<u64>,
    /// The seed selection as command-line arguments.
    seeds: String,
    threads: ThreadPool<'a>,
}

impl SweepSession<'_> {
    fn sweep_all(&self, cases: &mut [ScenarioVariant]) -> Code {
        let mut code = Code::AsExpected;
        let mut screens = Screens::new(self.environment, cases.len(), self.arguments.verbose)
            .with_shrunk_stories(self.arguments.shrink);
        let mut failed_seeds = FailedSeeds::default();
        let mut page_cases = Vec::new();
        let mut summary = Summary::default();
        for index in 0..cases.len() {
            let edits = [&self.arguments.sets[..], &cases[index].head.variation].concat();
            let later: Vec<String> =
                cases[index + 1..].iter().map(|case| variant_name(&case.head)).collect();
            let followed_by = if index == 0 { &later[..] } else { &[] };
            let remaining = cases.len() - index;
            let case = &mut cases[index];
            let mut report = HangReport {
                environment: self.environment,
                screens: &mut screens,
                summary: &mut summary,
                code,
                later: &later,
                followed_by,
            };
            let guard = guards::run_pinned_runs(
                self.environment,
                &self.arguments.sets,
                case,
                &mut |pinned| report.watch(pinned, None, || self.run_pinned(pinned, remaining)),
            );
            guards::warn_of_skipped_runs(self.environment, &case.head, guard.as_ref());
            let deadline = self.threads.split_deadline(remaining).min(self.threads.deadline);
            let so_far = SoFar::default();
            let (swept, account) = report.watch(case.swept(), Some(&so_far), || {
                self.sweep(case, guard, deadline, followed_by, &so_far)
            });
            screens.notes_end_at = deadline.map(|it| it + EXPLANATION_TIME_MAX);
            screens.add(Some(&case.file.plan), (&case.head, &swept), &account);
            if case.head.slice == Slice::WHOLE {
                failed_seeds.record(&case.head.scenario, edits, &swept.failed);
            }
            let case_code = exit_code(&case.head, &swept);
            summary.add_sweep(&case.head, &swept, case_code);
            code = code.most_severe(case_code);
            let mut artifacts = ArtifactFolders::new();
            if self.arguments.report.is_some() {
                let details =
                    page::page_details(index, &case.file.plan, (&case.head, &swept), &account);
                page_cases.push((page::page_case(&case.head, &swept, &account), details));
            }
            if (self.arguments.shrink || self.arguments.artifacts.is_some())
                && let Err(error) = self.shrink_all(case, &swept, &mut artifacts, &mut screens)
            {
                code = code.or_secondary(self.environment.usage_error(&error));
            }
            let suite = self.ci_suite(case, &swept, &artifacts);
            self.environment
                .ci
                .add(suite.map(|it| it.with_account(&account)).into_iter().collect());
            if self.threads.halt_reason() == WorkerStopReason::Interrupted {
                code = combine_codes(code, Code::Interrupted);
                add_not_started(&mut summary, &later);
                break;
            }
        }
        screens.finish(&summary);
        // Failing to save the seeds does not affect the result.
        if let Err(error) = failed_seeds.save(&self.arguments.out) {
            self.environment
                .eprint(&format!("note: failed seeds were not saved for --failed: {error}\n"));
        }
        if let Err(error) = self.write_page(page_cases) {
            code = code.or_secondary(self.environment.usage_error(&error));
        }
        code
    }

    /// A single pinned run ignores the time limit. Near runs get a part of their case's time.
    fn run_pinned(&self, pinned: Swept<'_>, remaining: usize) -> SweepStats {
        let threads = match pinned.0.is_near() {
            true => {
                let deadline = self.threads.split_deadline(remaining * NEAR_TIME_DIVISOR);
                ThreadPool { deadline, ..self.threads }
            }
            false => ThreadPool { count: 1, deadline: None, ..self.threads },
        };
        run_pinned(pinned, &threads, &|function| catch_panic(function))
    }

    /// Builds the CI test suite of a case, if JUnit output or annotations are requested.
    fn ci_suite(
        &self,
        ScenarioVariant { file, head }: &ScenarioVariant,
        swept: &SweepResult,
        artifacts: &ArtifactFolders,
    ) -> Option<CiSuite> {
        (self.arguments.junit.is_some() || self.environment.annotates).then(|| {
            let lines = |property: &str| line_of(&file.plan, property);
            let render_seed =
                |seed, property: &str| render_failing_seed(&file.plan, head, seed, property);
            CiSuite::from_sweep(head, swept, &lines, &render_seed, artifacts)
        })
    }

    /// Sweeps one scenario variant. Its JSONL header lists the variants still to come, `followed_by`.
    fn sweep(
        &self,
        ScenarioVariant { file, head }: &ScenarioVariant,
        guard: Option<GuardReport>,
        deadline: Option<Deadline>,
        followed_by: &[String],
        so_far: &SoFar,
    ) -> (SweepResult, Account) {
        let threads = ThreadPool { deadline, ..self.threads };
        let is_jsonl = self.environment.format == Format::Jsonl;
        print_header(self.environment, head, followed_by);
        let progress = Progress::new(self.environment, (&file.plan, head), &threads);
        let mut blocks = 0;
        let mut unknown = UnknownBlocks::default();
        let mut on_block = |block: u64, tally: &SweepStats| {
            blocks += 1;
            so_far.end_block();
            unknown.add(block, tally);
            if is_jsonl {
                self.environment.print(&block_lines(block, tally));
            }
            progress.add_block(tally.seeds);
        };
        let order = SweepParams {
            plan: &file.plan,
            seeds: &head.seeds,
            slice: head.slice,
            failures_max: self.failures_max,
            known: &head.known,
            catch: &|function| catch_panic(function),
        };
        let mut swept = sum_blocks(&order, &Copying(&progress, so_far), &mut on_block);
        swept.coverage.guard = guard;

        if is_jsonl {
            self.environment.print(&end_line(
                swept.ending,
                blocks,
                swept.tally.clone(),
                &swept.coverage,
            ));
        }
        order.conclude(&mut swept);
        let catch = catch_until(deadline.map(|it| it + EXPLANATION_TIME_MAX));
        let mut account = sweep_account::of_sweep(&file.plan, (head, &swept), &unknown, &*catch);
        add_coverage(&mut account, (head, &swept), Some(&file.plan));
        (swept, account)
    }
}

/// Prints the first JSONL record of a sweep, if that is the format.
fn print_header(environment: &Environment<'_>, head: &SweepHeader, followed_by: &[String]) {
    if environment.format == Format::Jsonl {
        let uses_server = environment.registry.server().is_some();
        environment.print(&header_line(head, followed_by, uses_server));
    }
}

fn add_not_started(summary: &mut Summary, names: &[String]) {
    for name in names {
        summary.add(name.clone(), Code::Interrupted, "not started".into());
    }
}

/// Adds to a sweep's account what its runs have reached.
pub(crate) fn add_coverage(
    account: &mut Account,
    (head, swept): (&SweepHeader, &SweepResult),
    plan: Option<&Plan>,
) {
    let coverage = swept.coverage.clone();
    let has_passed = verdict(head, swept) == SweepVerdict::AsExpected && swept.tally.seeds > 0;
    if let Some(plan) = plan.filter(|_| has_passed) {
        account.add_omitted_steps(plan, coverage.reached_steps.as_ref());
    }
    add_to_account(account, coverage.model, (head, &swept.tally), plan);
    if let Some(guard) = coverage.guard {
        guard.add_to(account);
    }
}

/// Maps a sweep's verdict to an exit code.
pub(crate) fn verdict_code(head: &SweepHeader, swept: &SweepResult) -> Code {
    match verdict(head, swept) {
        SweepVerdict::AsExpected => Code::AsExpected,
        SweepVerdict::NotAsExpected(_) => Code::NotAsExpected,
        SweepVerdict::Undecided(_) => Code::Inconclusive,
        SweepVerdict::Diverged(_) => Code::Diverged,
        SweepVerdict::OurBug(_) => Code::OurBug,
    }
}

/// Returns a sweep's exit code. A signal takes precedence over the verdict.
fn exit_code(head: &SweepHeader, swept: &SweepResult) -> Code {
    match swept.ending {
        SweepStopReason::Interrupted => combine_codes(verdict_code(head, swept), Code::Interrupted),
        SweepStopReason::Complete | SweepStopReason::FailuresMax | SweepStopReason::TimeLimit => {
            verdict_code(head, swept)
        }
    }
}
