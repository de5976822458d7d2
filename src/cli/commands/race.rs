//! `race`: finds the races of a system without a rule.
//!
//! ```text
//!   file ──without faults──▶ search ──each finding, as a scenario──▶ run again ──▶ story · exit code
//! ```
//!
//! A finding is shown from the run of the scenario that `--output` writes, so that file is known to
//! have the violation. The scenario's `expect` describes its own faults and workload, and does not
//! apply: any violation fails the command.

mod finding;
mod output;
mod progress;

use crate::{
    base::text::source::{EditedText, SyntaxTree},
    checkers::{serial::Damage, support::verdicts::violated_properties},
    cli::{
        Format,
        prelude::*,
        support::{
            embedded,
            loading::scenario_files,
            overrides::Overrides,
            panics::{PanicWatch, displayed},
            shell::{count_within, search_command, set_flags, shell_path},
            threads::{ThreadPool, thread_count},
        },
    },
    linux::support::waiting::{INTERRUPTED, is_interrupted},
    protocols::blocks::program::runs_begun,
    report::diagnosis::regression::search_comment,
    scenario::{
        load::{Override, load, rewrite},
        run::PANIC,
        schedules::{self, SEED},
    },
    search::{
        block::PanicCatcher,
        race::{self, Bench, Case, Options, RaceResult},
        shrink::CapturedRun,
        summary::{program_flags, shell_quote},
    },
    vocabulary::blueprint::schedule::SerialOrder,
};
use finding::Finding;
use progress::Progress;
use std::path::{Path, PathBuf};

/// The default budgets, in runs. One with a program or a real server takes far longer.
const BUDGET: u64 = 5_000;
const BUDGET_WITH_PROCESSES: u64 = 1_000;

/// Arguments of `race`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A scenario of a `System`. Its requests and checks are used, and its faults are not.
    #[arg(value_name = "SCENARIO")]
    path: PathBuf,

    /// The most runs to make, including the serial ones [default: 5000, or 1000 with --program or
    /// --postgres]
    #[arg(long, value_name = "RUNS", value_parser = count_within::<u64>(1..=10_000_000))]
    budget: Option<u64>,

    /// Stop at the first finding that fails the command.
    #[arg(short = 'x', long)]
    fail_fast: bool,

    /// Also run the schedules that are equivalent to others.
    #[arg(long, hide_short_help = true, env = "SPLITBRAIN_UNREDUCED", value_parser = clap::builder::FalseyValueParser::new())]
    unreduced: bool,

    /// Run only this schedule, which a finding has printed.
    #[arg(long, value_name = "ID", conflicts_with = "budget")]
    schedule: Option<Case>,

    /// Write that schedule, or else the first finding, to this file as a scenario.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    #[command(flatten)]
    sets: Overrides,

    /// Write a JUnit report.
    #[arg(long, value_name = "FILE", help_heading = "Pipelines")]
    pub(crate) junit: Option<PathBuf>,

    /// The pytest plugin's command for the test that is the program. That test writes the scenario
    /// during its set-up, and each finding gets an HTML page beside it.
    #[arg(long, hide = true, value_name = "COMMAND")]
    test: Option<String>,
}

/// All that the command reports.
struct Report<'a> {
    arguments: &'a Arguments,
    /// The scenario as it is written.
    plan: &'a Plan,
    bench: &'a Bench<'a>,
    budget: u64,
    result: RaceResult,
    /// The runs that confirm the findings and make their pages, which the budget does not bound.
    report_runs: u64,
    /// The worst first. Those after crashes may be only warnings.
    findings: Vec<Finding>,
    /// The schedules whose outcomes are right, although their actors did something suspicious.
    suspicions: Vec<Finding>,
}

pub(crate) fn race(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let panics = PanicWatch::default();
    let code = load_and_race(environment, arguments, &panics.catcher()).unwrap_or_else(|code| code);
    panics.exit_code(environment, code)
}

fn load_and_race(
    environment: &Environment<'_>,
    arguments: &Arguments,
    catch: &PanicCatcher,
) -> Result<Code, Code> {
    let path = &arguments.path;
    if path.is_dir() {
        return Err(environment
            .usage_error(&format!("{} is a folder: `race` takes one scenario", path.display())));
    }
    let sets = [default_overrides(path), arguments.sets.to_vec()].concat();
    let load =
        || Ok::<_, Code>(environment.load_all(std::slice::from_ref(path), &sets)?.remove(0).plan);
    let mut plan: Plan = load()?;
    if arguments.test.is_some() {
        // The set-up does not run again, because the server keeps its database.
        plan = load()?;
    }
    if !plan.catalog.is_system() {
        return Err(environment.usage_error(&format!(
            "{}: `race` needs the protocol `System`, and this is {}\nhelp: `splitbrain matrix` injects every \
             single fault, and `splitbrain explore` tries every order of events",
            path.display(),
            plan.protocol
        )));
    }

    let text =
        rewrite(&plan.text, &schedules::calm(&plan.text)).expect("the paths are in the text");
    let calm = load_generated(environment, &plan.name, text)?;
    let mut bench = Bench::new(&calm, catch);
    bench.is_test = arguments.test.is_some();
    let default_budget = if calm.catalog.uses_processes() { BUDGET_WITH_PROCESSES } else { BUDGET };
    let budget = arguments.budget.unwrap_or(default_budget);
    let mut result = match &arguments.schedule {
        Some(case) => {
            let error = |reason| environment.usage_error(&format!("--schedule {case}: {reason}"));
            bench.validate(case).map_err(error)?;
            race::repeat(&bench, case)
        }
        None => search(environment, &bench, budget, arguments),
    };
    if is_interrupted() {
        environment.eprint("interrupted: some schedules were not tried\n");
    }

    let runs_before = runs_begun();
    let (mut suspicions, findings): (Vec<Finding>, Vec<Finding>) =
        finding::all(environment, &bench, std::mem::take(&mut result.findings), arguments, catch)?
            .into_iter()
            .partition(|finding| finding.cause.damage == Damage::Suspected);
    let report_runs = runs_begun() - runs_before;
    // They are mostly further signs of the same race.
    if findings.iter().any(|finding| !finding.is_warning) {
        suspicions.clear();
    }
    result.doubts.extend(result.caveats.stale_reads.iter().map(|column| {
        format!(
            "an actor reads {column} from an object that was loaded before the actors started, and an \
             actor writes that column. Its old value would hide a race: load the object in each request"
        )
    }));
    let report = Report {
        arguments,
        plan: &plan,
        bench: &bench,
        budget,
        result,
        report_runs,
        findings,
        suspicions,
    };
    environment.print(&match environment.format {
        Format::Human => report.text(),
        Format::Json | Format::Jsonl => format!("{}\n", report.json()),
    });
    environment.ci.add(vec![report.suite()]);
    let saved =
        arguments.output.as_ref().map_or(Ok(()), |file| save(environment, &report, file, catch));
    Ok(report.exit_code().or_secondary(saved.err().unwrap_or(Code::AsExpected)))
}

/// Returns the overrides that let a scenario omit `checks`, and that remove its `expect`. Loading
/// reports any error of the file.
fn default_overrides(path: &Path) -> Vec<Override> {
    let overrides = || {
        let file = scenario_files(&[path.to_owned()]).ok()?.pop()?;
        let text = embedded::read(&file).ok()?;
        let root = SyntaxTree::parse(&text).ok()?.root;
        let checks = root.field(&text, "checks").is_none().then_some(("checks", "[]"));
        let expect = root.field(&text, "expect").map(|_| ("expect", "Holds"));
        let sets = checks.into_iter().chain(expect);
        Some(sets.map(|(path, value)| (path.to_owned(), value.to_owned())).collect())
    };
    overrides().unwrap_or_default()
}

fn load_generated(environment: &Environment<'_>, name: &str, text: String) -> Result<Plan, Code> {
    load(environment.registry, name, &EditedText::new(text)).map_err(|error| {
        let first = error.mistakes.first().map_or("", |mistake| &mistake.message);
        environment.report_internal_error(&format!(
            "a scenario that `race` has written does not load: {first}"
        ))
    })
}

fn search(
    environment: &Environment<'_>,
    bench: &Bench<'_>,
    budget: u64,
    arguments: &Arguments,
) -> RaceResult {
    let threads = ThreadPool {
        count: thread_count(arguments.jobs),
        deadline: None,
        jobs_min: 0,
        interrupted: &INTERRUPTED,
    };
    let progress = Progress::new(environment, arguments, bench, budget);
    let options = Options {
        budget,
        stops_at_failure: arguments.fail_fast,
        is_reduced: !arguments.unreduced,
        on_progress: &|runs| progress.show_runs(runs),
        on_failure: &|case, cause| progress.announce(case, cause),
    };
    race::race(bench, &options, &threads)
}

/// Runs the scenario of a case in full. It is judged by these serial orders, or else by all.
fn record(
    environment: &Environment<'_>,
    bench: &Bench<'_>,
    case: &Case,
    references: Option<&[SerialOrder]>,
    catch: &PanicCatcher,
) -> Result<(Plan, Run), Code> {
    let text = bench.scenario(case, &[]).expect("the paths are in the text");
    let plan = load_generated(environment, &bench.plan.name, text)?;
    if let Some(orders) = references {
        // The run below reports an interrupt.
        _ = catch(&mut || plan.restrict_references(orders));
    }
    let run = displayed(CapturedRun::of(&plan, SEED, catch));
    Ok((plan, run))
}

fn save(
    environment: &Environment<'_>,
    report: &Report<'_>,
    file: &Path,
    catch: &PanicCatcher,
) -> Result<(), Code> {
    let first = report.findings.first().map(|finding| &finding.case);
    let Some(case) = report.arguments.schedule.as_ref().or(first) else {
        environment.eprint(&format!("{} was not written: there is no finding\n", file.display()));
        return Ok(());
    };
    let (_, run) = record(environment, report.bench, case, None, catch)?;
    let mut violated = violated_properties(&run.judgements);
    violated.retain(|property| *property != PANIC);
    let search = report.arguments.test.clone();
    let search = search.unwrap_or_else(|| search_command(&environment.words));
    let text = report.bench.scenario(case, &violated).expect("the paths are in the text");
    let text = search_comment(&search) + &text;
    environment.write_scenario(file, &text).map_err(|error| environment.usage_error(&error))?;
    let file = shell_path(file);
    environment.eprint(&format!(
        "wrote {file}; find a repair with: splitbrain why {file}{}\n",
        program_flags()
    ));
    Ok(())
}

impl Report<'_> {
    fn exit_code(&self) -> Code {
        let Self { findings, result, .. } = self;
        match findings.iter().any(|finding| !finding.is_warning) {
            _ if findings.iter().any(Finding::has_diverged) => Code::Diverged,
            true => Code::NotAsExpected,
            false if result.participants == 0 => Code::NothingToRun,
            false if result.doubts.is_empty() && !is_interrupted() => Code::AsExpected,
            false => Code::Inconclusive,
        }
    }
}

impl Arguments {
    /// Returns the command that repeats a case.
    fn command(&self, case: &Case) -> String {
        let Self { path, sets, .. } = self;
        let id = shell_quote(&case.to_string());
        if let Some(test) = &self.test {
            return format!("{test} --splitbrain-schedule={id}");
        }
        format!(
            "splitbrain race {}{} --schedule {id}{}",
            shell_path(path),
            set_flags(sets),
            program_flags()
        )
    }
}
