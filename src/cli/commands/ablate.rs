//! `ablate`: omits each required protocol step and reports which property fails, how soon and how
//! often.
//!
//! ```text
//!   two_phase_commit ──▶ scenarios/two_phase_commit/*.ron that expect `Holds`, swarm first
//!   files            ──▶ used as given
//!        × --vary    ──▶ one table each: step · property · failure rate · seeds per failure
//! ```
//!
//! The command fails if omitting a step violates no property, or if a scenario fails with all steps
//! enabled. A step that a variant never reaches is only reported, except when all scenarios of a
//! protocol run without overrides: then each step must be reached in at least one.

use super::sweep::vary::{self, Override, VaryAxis};
use crate::{
    base::{
        order::Order as _,
        text::{diagnostic::suggest, plural::plural},
    },
    cli::{
        Format,
        prelude::*,
        support::{
            loading::scenario_files,
            overrides::Overrides,
            panics::{PanicWatch, catch_panic},
            threads::ThreadPool,
        },
    },
    engine::sim::runner::ProtocolFactory,
    linux::support::waiting::INTERRUPTED,
    scenario::{
        load::{edit, load},
        model::Expect,
        write::DraftSize,
    },
    search::{
        ablate::{
            AblationParams, AblationResult, AblationScenario, StepOutcome, ablate as search,
            shrunk_size,
            table::{self, AblationHeader, AblationVerdict, UnreachedStepPolicy},
        },
        shrink::ShrinkContext,
        sweep::WorkerStopReason,
    },
};
use std::path::{Path, PathBuf};

/// Arguments of `ablate`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A protocol, such as `two_phase_commit`, to use all its scenarios; or scenario files.
    #[arg(required = true, value_name = "PROTOCOL|SCENARIO")]
    targets: Vec<String>,

    /// Number of seeds per step and scenario.
    #[arg(short, long = "count", value_name = "N", default_value = "500",
          value_parser = crate::cli::support::shell::count_within::<u64>(1..=10_000_000))]
    n: u64,

    /// The first seed.
    #[arg(long, value_name = "SEED", default_value = "1")]
    start: u64,

    /// Omit only this step; may be repeated.
    #[arg(long = "step", value_name = "NAME")]
    steps: Vec<String>,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    #[command(flatten)]
    sets: Overrides,

    /// Print one table per value: `protocol.presume=Abort,Commit`.
    #[arg(long, value_name = "PATH=V1,V2", value_parser = vary::parse_axis)]
    vary: Vec<VaryAxis>,

    /// Also shrink the first failure of each step, and report its minimal size.
    #[arg(long)]
    shrink: bool,

    /// Write the tables as Markdown.
    #[arg(long, conflicts_with = "format")]
    markdown: bool,
}

/// The maximum number of runs spent shrinking one failure.
const SHRINK_RUNS_MAX: u32 = 2_000;
/// The directory that has one subdirectory of scenarios per protocol.
const SCENARIOS: &str = "scenarios";

/// The scenario files to ablate.
struct AblationTarget {
    files: Vec<PathBuf>,
    /// The protocol, if the files were selected by its name. Unsuitable scenarios are then skipped
    /// instead of rejected.
    protocol: Option<&'static str>,
}

pub(crate) fn ablate(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    match load_cases(environment, arguments) {
        Ok(cases) => run_cases(environment, arguments, &cases),
        Err(code) => code,
    }
}

/// The scenarios of one `--vary` combination, and the steps to omit.
struct AblationCase {
    edits: Vec<Override>,
    scenarios: Vec<AblationScenario>,
    skipped: Vec<String>,
    steps: Vec<usize>,
    absent: UnreachedStepPolicy,
}

/// Loads all cases up front, so that errors are reported before any run.
fn load_cases(
    environment: &Environment<'_>,
    arguments: &Arguments,
) -> Result<Vec<AblationCase>, Code> {
    let usage = |reason: String| environment.usage_error(&reason);
    if arguments.start.checked_add(arguments.n).is_none() {
        return Err(usage("--start plus -n exceeds the largest seed, 2^64 - 1".to_owned()));
    }
    let target = resolve_target(environment, &arguments.targets).map_err(usage)?;
    let grid = vary::grid(&arguments.vary, &arguments.sets).map_err(usage)?;
    let mut cases = Vec::new();
    for variation in &grid {
        let edits = [&arguments.sets[..], variation].concat();
        cases.push(load_case(environment, arguments, &target, edits)?);
    }
    Ok(cases)
}

fn load_case(
    environment: &Environment<'_>,
    arguments: &Arguments,
    target: &AblationTarget,
    edits: Vec<Override>,
) -> Result<AblationCase, Code> {
    let (scenarios, skipped) = match target.protocol {
        Some(name) => load_protocol_scenarios(environment, name, &target.files, &edits)?,
        None => (load_files(environment, &target.files, &edits)?, Vec::new()),
    };
    let Some(first) = scenarios.first() else {
        environment.eprint(
            "ablate needs a scenario that expects all properties to hold, and this protocol has \
             none\n",
        );
        return Err(Code::NothingToRun);
    };
    let steps = resolve_steps(&first.plan, &arguments.steps)
        .map_err(|error| environment.usage_error(&error))?;
    let is_full_suite = target.protocol.is_some() && edits.is_empty();
    let absent =
        if is_full_suite { UnreachedStepPolicy::Missed } else { UnreachedStepPolicy::Allowed };
    Ok(AblationCase { edits, scenarios, skipped, steps, absent })
}

/// Resolves the positional arguments to one protocol or a list of files.
fn resolve_target(
    environment: &Environment<'_>,
    targets: &[String],
) -> Result<AblationTarget, String> {
    let known = || environment.registry.protocols().map(ProtocolFactory::name);
    let matches_name = |given: &str, name: &str| given == name || given == snake_case(name);
    let protocol = known().find(|name| matches_name(&targets[0], name));
    if let Some(name) = protocol {
        if targets.len() > 1 {
            return Err("give either one protocol or scenario files, not both".to_owned());
        }
        let folder = Path::new(SCENARIOS).join(snake_case(name));
        let files = scenario_files(std::slice::from_ref(&folder))
            .map_err(|error| format!("failed to find the scenarios of {name}: {error}"))?;
        return Ok(AblationTarget { files: swarm_first(files), protocol });
    }
    let looks_like_a_name = !targets[0].contains(['/', '.']);
    if looks_like_a_name && !Path::new(&targets[0]).exists() {
        let names: Vec<String> = known().map(snake_case).collect();
        let hint = suggest(&targets[0], names.iter().map(String::as_str)).map_or_else(
            || format!("protocols: {}", names.join(", ")),
            |suggestion| format!("did you mean `{suggestion}`?"),
        );
        return Err(format!("`{}` is neither a protocol nor a file: {hint}", targets[0]));
    }
    let paths: Vec<PathBuf> = targets.iter().map(PathBuf::from).collect();
    Ok(AblationTarget { files: scenario_files(&paths)?, protocol: None })
}

/// Converts `TwoPhaseCommit` to `two_phase_commit`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for (index, letter) in name.chars().enumerate() {
        if letter.is_uppercase() && index > 0 {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}

/// Moves the swarm-testing scenario (random faults), which finds the most failures, to the front.
fn swarm_first(mut files: Vec<PathBuf>) -> Vec<PathBuf> {
    files.order_by_key(|path| path.file_stem().is_none_or(|stem| stem != "swarm"));
    files
}

/// Returns a protocol's scenarios that expect `Holds`, and the paths of those that fail to load
/// with `edits`.
fn load_protocol_scenarios(
    environment: &Environment<'_>,
    protocol: &str,
    files: &[PathBuf],
    edits: &[Override],
) -> Result<(Vec<AblationScenario>, Vec<String>), Code> {
    let mut scenarios = Vec::new();
    let mut skipped = Vec::new();
    for loaded in environment.load_all(files, &[])? {
        if loaded.plan.protocol != protocol || loaded.plan.expect != Expect::Holds {
            continue;
        }
        let path = loaded.path.display().to_string();
        let edited = edit(&loaded.plan.text, edits).ok();
        let plan =
            edited.and_then(|text| load(environment.registry, &loaded.plan.name, &text).ok());
        match plan {
            Some(plan) => scenarios.push(AblationScenario { path, plan }),
            None => skipped.push(path),
        }
    }
    if scenarios.is_empty() && !skipped.is_empty() {
        // All scenarios rejected the overrides: report the first one's error.
        let first = PathBuf::from(&skipped[0]);
        environment.load_all(&[first], edits)?;
    }
    Ok((scenarios, skipped))
}

/// Loads explicitly named files. All must expect `Holds` and use the same protocol.
fn load_files(
    environment: &Environment<'_>,
    files: &[PathBuf],
    edits: &[Override],
) -> Result<Vec<AblationScenario>, Code> {
    let mut scenarios: Vec<AblationScenario> = Vec::new();
    for loaded in environment.load_all(files, edits)? {
        let path = loaded.path.display().to_string();
        let plan = loaded.plan;
        if plan.expect != Expect::Holds {
            let expected = plan.expect.describe();
            return Err(environment.usage_error(&format!(
                "{path} expects a failure ({expected}), so omitting a step there proves nothing"
            )));
        }
        if let Some(first) = scenarios.first()
            && first.plan.protocol != plan.protocol
        {
            return Err(environment.usage_error(&format!(
                "{path} uses {}, but {} uses {}: ablate takes one protocol at a time",
                plan.protocol, first.path, first.plan.protocol
            )));
        }
        scenarios.push(AblationScenario { path, plan });
    }
    Ok(scenarios)
}

/// Resolves step names to indices. An empty list selects all steps.
fn resolve_steps(plan: &Plan, names: &[String]) -> Result<Vec<usize>, String> {
    let known = plan.catalog.ablatable_steps();
    if known.is_empty() && plan.catalog.runs_program {
        return Err("the program declares no step that guards a property; in Python, write \
                    `steps = {\"WriteBack\": \"linearizable\"}` and `if self.step(\"WriteBack\"):`"
            .to_owned());
    }
    if names.is_empty() {
        return Ok((0..known.len()).collect());
    }
    let find = |name: &String| {
        known.iter().position(|step| step.name == name).ok_or_else(|| {
            let names: Vec<&str> = known.iter().map(|step| step.name).collect();
            let hint = suggest(name, names.iter().copied()).map_or_else(
                || format!("steps: {}", names.join(", ")),
                |suggestion| format!("did you mean `{suggestion}`?"),
            );
            format!("{} has no step `{name}`: {hint}", plan.protocol)
        })
    };
    let mut steps = names.iter().map(find).collect::<Result<Vec<usize>, String>>()?;
    steps.order();
    steps.dedup();
    Ok(steps)
}

fn run_cases(environment: &Environment<'_>, arguments: &Arguments, cases: &[AblationCase]) -> Code {
    let panics = PanicWatch::default();
    let mut code = Code::AsExpected;
    let mut objects = Vec::new();
    for (index, case) in cases.iter().enumerate() {
        let mut ablated = run(arguments, case, &panics);
        if ablated.halt != WorkerStopReason::Done {
            ablated.rows.retain(|row| matches!(row.outcome, StepOutcome::Caught(_)));
            let known = ablated.rows.len();
            let all = case.steps.len();
            environment.eprint(&format!(
                "interrupted: {known} of {all} went undetected so far; the others are undecided\n",
                all = plural(all, "step")
            ));
            if known == 0 {
                break;
            }
        }
        let head = table_header(environment, arguments, case, &ablated);
        match environment.format {
            Format::Human => {
                let gap = if index == 0 { "" } else { "\n" };
                let table = if arguments.markdown {
                    table::render_markdown(&head, &ablated)
                } else {
                    table::render_text(&head, &ablated)
                };
                environment.print(&format!("{gap}{table}"));
            }
            Format::Json => objects.push(table::to_json(&head, &ablated)),
            Format::Jsonl => environment.print(&format!("{}\n", table::to_json(&head, &ablated))),
        }
        code = code.most_severe(match table::verdict(&head, &ablated) {
            AblationVerdict::Caught => Code::AsExpected,
            AblationVerdict::Failed(failures) => {
                if arguments.markdown {
                    let lines = failures.iter().map(|failure| format!("FAILED    {failure}\n"));
                    environment.eprint(&lines.collect::<String>());
                }
                Code::NotAsExpected
            }
            AblationVerdict::Nothing => Code::Inconclusive,
        });
        if ablated.halt != WorkerStopReason::Done {
            break;
        }
    }
    if environment.format == Format::Json {
        environment.print(&format!("{}\n", serde_json::Value::from(objects)));
    }
    panics.exit_code(environment, code)
}

fn run(arguments: &Arguments, case: &AblationCase, panics: &PanicWatch) -> AblationResult {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let count = arguments.jobs.map_or_else(cores, usize::from);
    let order = AblationParams {
        places: &case.scenarios,
        steps: &case.steps,
        start: arguments.start,
        seeds: arguments.n,
        catch: &panics.catcher(),
    };
    search(&order, &ThreadPool { count, deadline: None, jobs_min: 0, interrupted: &INTERRUPTED })
}

fn table_header(
    environment: &Environment<'_>,
    arguments: &Arguments,
    case: &AblationCase,
    ablated: &AblationResult,
) -> AblationHeader {
    let catch = |function: &mut dyn FnMut()| catch_panic(function);
    let runs_max = SHRINK_RUNS_MAX;
    let tools = ShrinkContext { registry: environment.registry, catch: &catch, runs_max };
    let shrink = |(step, row): (&usize, &crate::search::ablate::AblationRow)| {
        let StepOutcome::Caught(finds) = &row.outcome else { return None };
        let scenario = &case.scenarios[finds.place];
        let seed = Seed(finds.seeds[0]);
        Some(match shrunk_size(tools, scenario, *step, seed) {
            Ok(size) => format_size(size),
            Err(why) => why,
        })
    };
    let rows = case.steps.iter().zip(&ablated.rows);
    AblationHeader {
        protocol: case.scenarios[0].plan.protocol.clone(),
        edits: case.edits.clone(),
        places: case.scenarios.iter().map(|scenario| scenario.path.clone()).collect(),
        left_out: case.skipped.clone(),
        start: arguments.start,
        seeds: arguments.n,
        shrunk: if arguments.shrink && ablated.halt == WorkerStopReason::Done {
            rows.map(shrink).collect()
        } else {
            Vec::new()
        },
        absent: case.absent,
    }
}

/// Formats the size of a shrunk failure, such as "2 operations, 1 fault".
fn format_size(size: DraftSize) -> String {
    let DraftSize { faults, operations, messages, others } = size;
    let parts = [
        (operations, "operation"),
        (faults, "fault"),
        (messages, "message"),
        (others, "other decision"),
    ];
    let lines = parts
        .into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, noun)| plural(number, noun));
    lines.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_protocol_names_to_snake_case() {
        assert_eq!(snake_case("TwoPhaseCommit"), "two_phase_commit");
        assert_eq!(snake_case("Relay"), "relay");
    }

    #[test]
    fn the_swarm_scenario_is_sorted_first() {
        let files = ["a/b.ron", "a/swarm.ron", "a/x.ron"].map(PathBuf::from).to_vec();
        let expected = ["a/swarm.ron", "a/b.ron", "a/x.ron"].map(PathBuf::from);
        assert_eq!(swarm_first(files), expected);
    }
}
