//! `explore`: bounded model checking of scenarios and reference specifications.
//!
//! ```text
//!   explore FILE --crashes 1 ──▶ WorldModel ──breadth first──▶ exhausted │ bound hit │ violated
//!   explore --model two_phase ──▶ a specification with a known state count
//! ```
//!
//! The explorer runs the protocol's real handlers and the engine's real effects under every
//! interleaving, message loss and crash within the budgets. The search is bounded by state count,
//! depth and memory, and the output always says whether it hit a bound. Progress goes to stderr.

mod budgets;
mod deepening;
mod memory;
mod output;
mod panics;
mod receivers;
mod requests;
mod resumable;
mod schedule;
mod short_sweep;
mod skipped_fields;
mod threads;
mod verdict;

use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            loading::LoadedScenario,
            overrides::Overrides,
            shell::{search_command, set_flags, shell_path},
            unoptimized,
        },
    },
    engine::untimed::TimerOrder,
    linux::support::waiting::is_interrupted,
    report::diagnosis::regression,
    scenario::{
        script::{DeliverySpec, MessageLine},
        search_bounds::SearchBounds,
        write::Draft,
    },
    search::{
        explore::{
            breadth_first::{Progress, SearchEnd, SearchOptions, Symmetry},
            models::{self, Crashes, ModelParams},
            scope::Omission,
            world::{Budgets, Checks, ExploreError, ModelMode, Network, WorldOptions},
        },
        export::export,
    },
};
use budgets::Round;
use clap::{
    ValueEnum,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser},
};
use deepening::Search;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use output::ExplorationView;
use resumable::{SearchError, SearchResult};
use std::{io::IsTerminal, ops::ControlFlow, path::PathBuf};

/// The default limit on distinct states.
const STATES_MAX: u32 = 20_000_000;

/// Arguments of `explore`.
#[derive(Clone, Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Arguments {
    /// Scenario files, or folders of them.
    #[arg(required_unless_present = "model", conflicts_with = "model", value_name = "SCENARIO")]
    paths: Vec<PathBuf>,

    /// Explore a reference specification with a known state count instead of a scenario.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["sets", "rules"])]
    model: Vec<String>,

    /// The size of the specification: resource managers, participants, messages.
    #[arg(long, requires = "model", value_name = "N")]
    size: Option<u32>,

    /// Sweep briefly, then raise the budgets, cheapest first, up to what the scenario allows.
    #[arg(long, help_heading = "Budgets", conflicts_with_all = [
        "model", "loss", "duplicate", "crashes", "firings", "operations", "depth", "checkpoint",
        "retries", "scenario_crashes", "leave_out",
    ])]
    deepen: bool,

    /// Maximum message losses per path; unlimited with `--network set`.
    #[arg(long, default_value_t = 0, value_name = "K", help_heading = "Budgets")]
    loss: u16,

    /// Maximum message duplications per path; unlimited with `--network set`.
    #[arg(
        long,
        default_value_t = 0,
        value_name = "K",
        help_heading = "Budgets",
        conflicts_with = "model"
    )]
    duplicate: u16,

    /// Maximum crashes per path; a node may crash between any two handlers or effects.
    #[arg(long, default_value_t = 0, value_name = "K", help_heading = "Budgets")]
    crashes: u16,

    /// Crash only the nodes that the scenario's faults select, and only as those specify.
    #[arg(long, help_heading = "Budgets", conflicts_with = "model")]
    scenario_crashes: bool,

    /// Maximum timer firings per path; required with `--network multiset`.
    #[arg(long, value_name = "K", help_heading = "Budgets", conflicts_with = "model")]
    firings: Option<u32>,

    /// Number of client operations, taken from the start of the workload.
    #[arg(long, default_value_t = 1, value_name = "K", help_heading = "Budgets",
          conflicts_with = "model", value_parser = clap::value_parser!(u16).range(1..))]
    operations: u16,

    /// Maximum retries of one operation; defaults to what the scenario's clients allow.
    #[arg(long, value_name = "K", help_heading = "Budgets", conflicts_with = "model")]
    retries: Option<u16>,

    /// Leave these parts of the scenario out of the search, and let it pass without them.
    #[arg(long, value_name = "PART", value_delimiter = ',', value_parser = omission_parser(),
          help_heading = "Budgets", conflicts_with = "model")]
    leave_out: Vec<Omission>,

    /// The order in which pending timers may fire.
    #[arg(long, default_value = "async", conflicts_with = "model")]
    timers: TimerMode,

    /// Whether a sent message may be delivered any number of times, or once per copy.
    #[arg(long, value_name = "NETWORK")]
    network: Option<NetworkMode>,

    /// The seed of the workload.
    #[arg(long, short, default_value_t = 1, conflicts_with = "model")]
    seed: u64,

    /// Stop after this many distinct states.
    #[arg(long, default_value_t = STATES_MAX, value_name = "N", value_parser = crate::cli::support::shell::parse_number::<u32>, help_heading = "Bounds")]
    max_states: u32,

    /// Stop at this memory usage; defaults to three quarters of the available memory.
    #[arg(long, value_name = "SIZE", value_parser = memory::parse_size, help_heading = "Bounds")]
    max_memory: Option<u64>,

    /// Stop at this depth; an initial state has depth 1. Turns the reductions off.
    #[arg(long, value_name = "N", help_heading = "Bounds")]
    depth: Option<u32>,

    /// Save the search to this file when a bound or Ctrl-C stops it, and resume from it next time.
    #[arg(long, value_name = "FILE", conflicts_with = "model", help_heading = "Bounds")]
    checkpoint: Option<PathBuf>,

    /// Number of threads; defaults to one per core. Does not affect which states are found.
    #[arg(long, short, value_name = "N", conflicts_with = "model",
          value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,

    /// Apply symmetry reduction, if the model declares a symmetry.
    #[arg(long)]
    symmetry: bool,

    /// Disable the scenario's checks, to measure how many states they add.
    #[arg(long, conflicts_with = "model")]
    no_checks: bool,

    /// Write the counterexample as a scenario that `run` reproduces.
    #[arg(long, short, conflicts_with = "model", value_name = "FILE")]
    output: Option<PathBuf>,

    #[command(flatten)]
    sets: Overrides,

    /// Only a search of `receivers.rs` sets this.
    #[arg(skip)]
    spreads_receivers: bool,
}

/// A value of `--timers`.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum TimerMode {
    /// Any pending timer may fire.
    Async,
    /// A timer cannot fire before one that was set earlier with an equal or shorter delay.
    Ordered,
}

/// A value of `--network`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NetworkMode {
    /// A message once sent may arrive any number of times, or never.
    Set,
    /// Each copy of a message is delivered at most once.
    Multiset,
}

fn omission_parser() -> impl TypedValueParser<Value = Omission> {
    let values = Omission::ALL.map(|it| PossibleValue::new(it.name()).help(it.description()));
    PossibleValuesParser::new(values)
        .map(|name| Omission::named(&name).expect("the parser accepts only these names"))
}

impl Arguments {
    fn mode(&self) -> ModelMode {
        ModelMode {
            // A depth counts single steps, which only the unreduced search has.
            is_reduced: self.depth.is_none(),
            omitted: self.leave_out.iter().copied().collect(),
            spreads_receivers: self.spreads_receivers,
            retries_max: self.retries,
            has_scenario_crashes: self.scenario_crashes,
            ..ModelMode::default()
        }
    }

    fn options(&self) -> SearchOptions {
        let symmetry = if self.symmetry { Symmetry::Reduce } else { Symmetry::Off };
        SearchOptions {
            states_max: self.max_states,
            depth_max: self.depth.unwrap_or(u32::MAX),
            symmetry,
            progress_every: threads::PROGRESS_EVERY,
            ..SearchOptions::default()
        }
    }

    fn world_options(&self) -> WorldOptions {
        WorldOptions {
            network: match self.network {
                None | Some(NetworkMode::Set) => Network::Set,
                Some(NetworkMode::Multiset) => Network::Multiset,
            },
            timers: match self.timers {
                TimerMode::Async => TimerOrder::Async,
                TimerMode::Ordered => TimerOrder::Ordered,
            },
            budgets: self.budgets(),
            operations: usize::from(self.operations),
            seed: Seed(self.seed),
            checks: if self.no_checks { Checks::Off } else { Checks::Explorable },
        }
    }

    /// Returns the limits on faults per path. `--network set` already allows any loss and
    /// duplication, so counting them would only multiply the states.
    fn budgets(&self) -> Budgets {
        let &Self { crashes, firings, .. } = self;
        let multiset = self.network == Some(NetworkMode::Multiset);
        let (losses, duplicates) = if multiset { (self.loss, self.duplicate) } else { (0, 0) };
        Budgets { crashes, losses, duplicates, firings }
    }

    /// `last` has the largest budgets of the scenario.
    fn round(&self, last: Round) -> Round {
        let &Self { operations, crashes, firings, .. } = self;
        Round { operations, crashes, firings, retries: self.retries.unwrap_or(last.retries) }
    }

    /// Returns these arguments with the budgets of another round.
    fn in_round(&self, round: Round, last: Round) -> Self {
        let Round { operations, crashes, firings, retries } = round;
        let retries = (retries < last.retries).then_some(retries);
        Self {
            operations,
            crashes,
            firings,
            retries,
            deepen: false,
            checkpoint: None,
            ..self.clone()
        }
    }

    /// Returns the command line that repeats this exploration of `file`.
    fn command(&self, file: &LoadedScenario) -> String {
        use std::fmt::Write;
        let mut command = format!("splitbrain explore {}", shell_path(&file.path));
        let counts = [
            ("loss", u64::from(self.loss), 0),
            ("duplicate", u64::from(self.duplicate), 0),
            ("crashes", u64::from(self.crashes), 0),
            ("operations", u64::from(self.operations), 1),
            ("seed", self.seed, 1),
            ("max-states", u64::from(self.max_states), u64::from(STATES_MAX)),
        ];
        for (name, count, _) in counts.iter().filter(|(_, count, default)| count != default) {
            _ = write!(command, " --{name} {count}");
        }
        if let Some(firings) = self.firings {
            _ = write!(command, " --firings {firings}");
        }
        if let Some(retries) = self.retries {
            _ = write!(command, " --retries {retries}");
        }
        if self.scenario_crashes {
            command += " --scenario-crashes";
        }
        if !self.leave_out.is_empty() {
            let names: Vec<&str> = self.leave_out.iter().map(|part| part.name()).collect();
            _ = write!(command, " --leave-out {}", names.join(","));
        }
        if self.network == Some(NetworkMode::Multiset) {
            command += " --network multiset";
        }
        if matches!(self.timers, TimerMode::Ordered) {
            command += " --timers ordered";
        }
        if let Some(depth) = self.depth {
            _ = write!(command, " --depth {depth}");
        }
        if self.no_checks {
            command += " --no-checks";
        }
        if let Some(path) = &self.checkpoint {
            _ = write!(command, " --checkpoint {}", shell_path(path));
        }
        command + &set_flags(&self.sets)
    }
}

pub(crate) fn explore(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if !arguments.model.is_empty() {
        return explore_models(environment, arguments);
    }
    if arguments.symmetry {
        return environment.usage_error(
            "--symmetry works only with --model: no protocol declares a symmetry of its nodes",
        );
    }
    let loaded = match environment.load_all(&arguments.paths, &arguments.sets) {
        Ok(loaded) if loaded.iter().any(|file| file.plan.catalog.has_hosts()) => {
            return environment.usage_error(
                "`explore` cannot compare the states of real servers: use `sweep --chaos`",
            );
        }
        Ok(loaded) if loaded.iter().any(|file| file.plan.catalog.runs_program) => {
            return environment.usage_error(
                "`explore` cannot compare the states of a program: use `matrix` or `sweep`",
            );
        }
        Ok(loaded) if loaded.iter().any(|file| file.plan.catalog.is_system()) => {
            return environment.usage_error(
                "`explore` cannot check a `System`, whose polling timers make its state space \
                 infinite: use `matrix` or `sweep`",
            );
        }
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    if arguments.checkpoint.is_some() && loaded.len() > 1 {
        return environment.usage_error("--checkpoint holds one exploration: name one scenario");
    }
    let mut code = Code::AsExpected;
    let mut objects = Vec::new();
    for (index, file) in loaded.iter().enumerate() {
        if index > 0 && environment.format == Format::Human {
            environment.print("\n");
        }
        code = code.most_severe(explore_file(environment, arguments, file, &mut objects));
    }
    if environment.format == Format::Json {
        environment.print(&format!("{}\n", serde_json::Value::from(objects)));
    }
    code
}

fn explore_file(
    environment: &Environment<'_>,
    arguments: &Arguments,
    file: &LoadedScenario,
    objects: &mut Vec<serde_json::Value>,
) -> Code {
    let plan = &file.plan;
    let last = Round::last(plan, Seed(arguments.seed));
    let (Search { arguments, result: searched }, deepening) = if arguments.deepen {
        let (search, deepening) = deepening::deepen(environment, arguments, plan, last);
        (search, Some(deepening))
    } else {
        let result = resumable::explore_scenario(environment, arguments, plan);
        (Search { arguments: arguments.clone(), result }, None)
    };
    let arguments = &arguments;
    let SearchResult { model, explored, memory_limit_hit, saved, assumption } = match searched {
        Ok(searched) => searched,
        Err(SearchError::Panic(panic)) => {
            return panics::report_panic(environment, arguments, file, &panic);
        }
        Err(SearchError::Checkpoint(why)) => return environment.usage_error(&why),
    };
    if let Some(refused) = model.refused() {
        return environment.usage_error(&format!(
            "{}: {}",
            file.path.display(),
            refusal_message(refused)
        ));
    }
    let view = ExplorationView {
        plan,
        path: file.path.display().to_string(),
        model: &model,
        explored: &explored,
        options: arguments.world_options(),
        arguments,
        file,
        last,
        deepening: deepening.as_ref(),
        memory_limit_hit,
        assumption,
    };
    match environment.format {
        Format::Human => environment.print(&view.to_text()),
        Format::Json => objects.push(view.to_json()),
        Format::Jsonl => environment.print(&format!("{}\n", view.to_json())),
    }
    let code = view.code();
    match saved {
        Some(Ok(())) => environment.eprint(
            "note: checkpoint saved; repeat the command to resume, raising any limit that \
                 was reached\n",
        ),
        Some(Err(error)) => return code.or_secondary(environment.usage_error(&error)),
        None => {}
    }
    let Some(output) = &arguments.output else { return code };
    let exported = match (explored.report.violations.first(), view.sweep_violation()) {
        (_, Some(violation)) => violation.export(environment, plan),
        (Some(found), None) => {
            export(environment.registry, plan, &model, found).map_err(|why| why.to_string())
        }
        (None, None) => return code,
    };
    let is_searched = view.sweep_violation().is_none();
    let search = is_searched
        .then(|| SearchBounds::of(&view.options, model.mode(), explored.report.distinct));
    code.or_secondary(write_counterexample(environment, output, (plan, search), exported))
}

/// Writes a counterexample as a scenario, or reports why no timed run reproduces it.
fn write_counterexample(
    environment: &Environment<'_>,
    output: &std::path::Path,
    (plan, search): (&Plan, Option<SearchBounds>),
    exported: Result<Draft, String>,
) -> Code {
    let draft = match exported {
        Ok(draft) => draft,
        Err(why) => {
            environment.eprint(&format!("unknown: {why}\n"));
            return Code::Inconclusive;
        }
    };
    let name = shell_path(output);
    let command = search_command(&environment.words);
    let text = regression::counterexample_text(&draft, plan, &command, search.as_ref());
    if let Err(error) = environment.write_scenario(output, &text) {
        return environment.usage_error(&error);
    }
    environment.eprint(&format!("written to {name}; see it with: splitbrain run {name} --trace\n"));
    if !draft.script.timers.is_empty() {
        environment
            .eprint("note: its timers take what the path needs, even outside their ranges\n");
    }
    if let Some(note) = latency_note(plan, &draft) {
        environment.eprint(&format!("note: {note}\n"));
    }
    Code::AsExpected
}

/// Returns a note if the counterexample's longest delay exceeds the scenario's maximum latency.
fn latency_note(plan: &Plan, draft: &Draft) -> Option<String> {
    let limit = plan.setup.link.latency.max();
    let spans = draft.script.messages.iter().filter_map(|line| match &line.fate {
        DeliverySpec::Lost => None,
        DeliverySpec::Takes(span) => Some((line, *span)),
        DeliverySpec::Copies(spans) => spans.iter().max().map(|span| (line, *span)),
    });
    let (line, span) = spans.max_by_key(|(_, span)| *span)?;
    let MessageLine { label, from, to, .. } = line;
    (span > limit).then(|| {
        format!(
            "{label} from {from} to {to} takes {span}, but the scenario's maximum latency is \
             {limit}"
        )
    })
}

fn refusal_message(refused: ExploreError) -> String {
    match refused {
        ExploreError::UnboundedFirings => {
            format!("{refused} with --firings, or use --network set")
        }
        ExploreError::TooManyAnswers => refused.to_string(),
    }
}

/// If stderr is not a terminal, the first progress line is printed after this many states, and
/// another each time the count doubles.
const FIRST_PROGRESS_STATES: u32 = 1 << 20;

/// Runs a search and shows its progress on stderr. Stops on an interrupt or at the memory limit; in
/// the latter case, also returns the limit in bytes.
fn search_with_progress<T>(
    environment: &Environment<'_>,
    arguments: &Arguments,
    run: impl FnOnce(&SearchOptions, &mut threads::ProgressCallback<'_>) -> T,
) -> (T, Option<u64>) {
    let options = &arguments.options();
    let limit = arguments.max_memory.or_else(memory::default_limit);
    let mut memory_limit_hit = None;
    let mut next_report_at = FIRST_PROGRESS_STATES;
    let spinner = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template("{spinner} {human_pos} states, {per_sec}, {msg}");
    spinner.set_style(style.expect("the template is valid"));
    let explored = run(options, &mut |progress: &Progress| {
        if unoptimized::LONG_WORK_STATES_MIN <= progress.distinct {
            unoptimized::note(environment);
        }
        spinner.set_position(u64::from(progress.distinct));
        let Progress { depth, frontier, seen_bytes, .. } = *progress;
        let used = memory::resident_bytes().unwrap_or(seen_bytes);
        let status =
            format!("depth {depth}, {frontier} in the frontier, {}", memory::format_size(used));
        if next_report_at <= progress.distinct && !std::io::stderr().is_terminal() {
            eprintln!("{} states, {status}", progress.distinct);
            next_report_at = progress.distinct.saturating_mul(2);
        }
        spinner.set_message(status);
        memory_limit_hit = limit.filter(|limit| *limit <= used);
        if memory_limit_hit.is_some() || is_interrupted() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    spinner.finish_and_clear();
    (explored, memory_limit_hit)
}

/// Returns an error message if the budgets are not supported with `--model`.
fn unsupported_model_budget(arguments: &Arguments) -> Option<&'static str> {
    if arguments.loss > 0 && arguments.network != Some(NetworkMode::Multiset) {
        return Some(
            "with --model, --loss needs --network multiset: the network `set` can already lose \
             any message",
        );
    }
    if arguments.loss > 1 {
        return Some(
            "with --model, --loss must be 0 (no message is lost) or 1 (any message may be lost)",
        );
    }
    (arguments.crashes > 1).then_some(
        "with --model, --crashes must be 0 or 1 (the coordinator crashes once and stays down)",
    )
}

fn explore_models(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if let Some(reason) = unsupported_model_budget(arguments) {
        return environment.usage_error(reason);
    }
    let known = models::all();
    let choice = ModelParams {
        size: arguments.size,
        network: arguments.network.map(|mode| match mode {
            NetworkMode::Set => models::Network::Set,
            NetworkMode::Multiset if arguments.loss > 0 => models::Network::Lossy,
            NetworkMode::Multiset => models::Network::Multiset,
        }),
        crashes: if arguments.crashes > 0 { Crashes::Coordinator } else { Crashes::None },
    };
    let mut code = Code::AsExpected;
    let mut objects = Vec::new();
    for name in &arguments.model {
        let Some(entry) = known.iter().find(|entry| entry.name == name) else {
            let names: Vec<_> = known.iter().map(|entry| entry.name).collect();
            let message = format!("unknown model {name:?}; models: {}", names.join(", "));
            return environment.usage_error(&message);
        };
        let (searched, memory_limit_hit) =
            search_with_progress(environment, arguments, |options, watch| {
                entry.explore(&choice, options, watch)
            });
        let explored = match searched {
            Ok(explored) => explored,
            Err(refusal) => return environment.usage_error(&refusal.to_string()),
        };
        code = code.most_severe(match explored.report.end {
            SearchEnd::Exhausted => Code::AsExpected,
            SearchEnd::Violated => Code::NotAsExpected,
            SearchEnd::Cut(_) | SearchEnd::Interrupted => Code::Inconclusive,
        });
        match environment.format {
            Format::Human => {
                environment.print(&output::model_text(entry, &explored, memory_limit_hit));
            }
            Format::Json => objects.push(output::model_json(entry, &explored)),
            Format::Jsonl => {
                environment.print(&format!("{}\n", output::model_json(entry, &explored)));
            }
        }
    }
    if environment.format == Format::Json {
        environment.print(&format!("{}\n", serde_json::Value::from(objects)));
    }
    code
}
