//! Explores one scenario, resuming from and saving to a checkpoint.
//!
//! ```text
//!   --checkpoint FILE ──resume──▶ Frontier ──threads──▶ stopped by a bound or a signal ──save──▶ FILE
//!                                              └─ replay diverges ──▶ restart, storing full states
//! ```
//!
//! A file that is not a checkpoint of this exploration is rejected and left untouched. Silently
//! starting over could overwrite hours of work after a mistyped budget.

use super::{Arguments, receivers, search_with_progress, skipped_fields, threads};
use crate::{
    base::{ids::Seed, model_version::Correction, text::plural::plural},
    cli::{
        prelude::*,
        support::{file_io, panics::catch_panic, threads::thread_count},
    },
    engine::observe::trace::{Recording, TraceKind},
    search::explore::{
        breadth_first::{ExploreResult, breadth_first},
        frontier::{Frontier, ResumeError},
        world::{ModelMode, WorldModel},
    },
};
use std::{
    fs::File,
    io::{BufReader, ErrorKind},
    ops::ControlFlow,
};

/// The result of exploring one scenario.
pub(super) struct SearchResult {
    pub(super) model: WorldModel,
    pub(super) explored: ExploreResult,
    /// The memory limit in bytes, if reaching it ended the search.
    pub(super) memory_limit_hit: Option<u64>,
    /// The result of writing the checkpoint, if one was due.
    pub(super) saved: Option<Result<(), String>>,
    /// What the verdict assumes of the protocol, if a search could not confirm it.
    pub(super) assumption: Option<String>,
}

/// An error that prevented the search from producing a result.
pub(super) enum SearchError {
    Panic(String),
    Checkpoint(String),
}

pub(super) fn explore_scenario(
    environment: &Environment<'_>,
    arguments: &Arguments,
    plan: &Plan,
) -> Result<SearchResult, SearchError> {
    let mut resumed = resume(arguments, plan).map_err(SearchError::Checkpoint)?;
    if let Some(frontier) = resumed.as_mut().filter(|it| lacks_images(it, arguments, plan)) {
        frontier.note_omitted_images();
        environment.eprint(
            "warning: an earlier release wrote this checkpoint, and tried fewer crash images of \
             files; for a conclusive pass, delete it and search again\n",
        );
    }
    let mode = resumed.as_ref().map_or(arguments.mode(), Frontier::mode);
    if mode.is_reduced && arguments.depth.is_some() {
        let why =
            "--depth needs a checkpoint that was started with it: omit it, or name another file";
        return Err(SearchError::Checkpoint(why.to_owned()));
    }
    let cheap = match resumed {
        Some(_) => None,
        None => receivers::search_cheaply(environment, arguments, plan),
    };
    let mut result = match cheap {
        Some(result) => result,
        None => {
            let result = search(environment, arguments, plan, mode, resumed)?;
            skipped_fields::confirm(environment, arguments, plan, result)?
        }
    };
    for found in &mut result.explored.report.violations {
        catch_panic(|| result.model.complete(found)).map_err(SearchError::Panic)?;
    }
    Ok(result)
}

pub(super) fn search(
    environment: &Environment<'_>,
    arguments: &Arguments,
    plan: &Plan,
    mode: ModelMode,
    resumed: Option<Frontier>,
) -> Result<SearchResult, SearchError> {
    let world = arguments.world_options();
    let model = WorldModel::build(plan, world.clone(), mode);
    let mut frontier = match resumed {
        Some(frontier) => {
            let states = frontier.progress().distinct;
            environment.eprint(&format!(
                "note: resuming from {states}\n",
                states = plural(states, "saved state")
            ));
            frontier
        }
        None => catch_panic(|| Frontier::new(&model, &arguments.options()))
            .map_err(SearchError::Panic)?,
    };
    let (ran, memory_limit_hit) = search_with_progress(environment, arguments, |_, watch| {
        threads::run(&mut frontier, plan, &world, thread_count(arguments.jobs), watch)
    });
    let path = arguments.checkpoint.as_ref().filter(|_| ran.is_ok() && frontier.is_resumable());
    let saved = path.map(|path| file_io::write_with(path, &|to| frontier.save(plan, &world, to)));
    match ran.and_then(|()| catch_panic(|| frontier.finish(&model))) {
        Ok(Ok(explored)) => {
            return Ok(SearchResult { model, explored, memory_limit_hit, saved, assumption: None });
        }
        Ok(Err(why)) => environment.eprint(&format!(
            "note: replaying a path gave a different state: {why}, or has changed since the \
             checkpoint\nnote: restarting on one thread, with full states in memory and no \
             checkpoint\n"
        )),
        // A batch continues past a violation, so only a sequential search can tell whether the
        // panic or a violation comes first.
        Err(_) => {}
    }
    let ModelMode { is_reduced, compares_skipped_fields, .. } = mode;
    let mode = ModelMode { is_reduced, compares_skipped_fields, ..arguments.mode() };
    let model = WorldModel::build(plan, world, mode);
    let (explored, memory_limit_hit) =
        catch_panic(|| explore_sequentially(environment, arguments, &model))
            .map_err(SearchError::Panic)?;
    Ok(SearchResult { model, explored, memory_limit_hit, saved: None, assumption: None })
}

fn explore_sequentially(
    environment: &Environment<'_>,
    arguments: &Arguments,
    model: &WorldModel,
) -> (ExploreResult, Option<u64>) {
    search_with_progress(environment, arguments, |options, watch| {
        breadth_first(model, options, &mut |progress| {
            if model.refused().is_some() { ControlFlow::Break(()) } else { watch(progress) }
        })
    })
}

/// Returns whether a resumed search began without crash images that this scenario can have.
fn lacks_images(frontier: &Frontier, arguments: &Arguments, plan: &Plan) -> bool {
    let is_earlier =
        frontier.resumed_version().is_some_and(|it| !it.has(Correction::AllCrashImages));
    is_earlier
        && plan.version().has(Correction::AllCrashImages)
        && arguments.world_options().budgets.crashes > 0
        && may_write_files(plan)
}

/// A protocol does not declare that it has files, so one run must show it.
fn may_write_files(plan: &Plan) -> bool {
    let run = catch_panic(|| plan.runner().run(Seed(1), Recording::Full));
    run.map_or(true, |run| run.entries.iter().any(|entry| entry.kind == TraceKind::FileWrite))
}

/// Loads the frontier from the checkpoint. Returns `None` if there is no checkpoint file.
fn resume(arguments: &Arguments, plan: &Plan) -> Result<Option<Frontier>, String> {
    let Some(path) = &arguments.checkpoint else { return Ok(None) };
    let mut file = match File::open(path) {
        Ok(file) => BufReader::new(file),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(format!("failed to read {}: {error}", path.display())),
    };
    let resumed =
        Frontier::resume(plan, &arguments.world_options(), &arguments.options(), &mut file);
    let resumed = resumed.and_then(|frontier| {
        let ModelMode { retries_max, has_scenario_crashes, .. } = frontier.mode();
        let has_same_budgets =
            retries_max == arguments.retries && has_scenario_crashes == arguments.scenario_crashes;
        if has_same_budgets { Ok(frontier) } else { Err(ResumeError::Other) }
    });
    resumed.map(Some).map_err(|why| {
        let fix = match why {
            ResumeError::TooLarge(_) => "raise --max-states",
            _ => "name another file, or delete it to start over",
        };
        format!("cannot resume from {}: {why}; {fix}", path.display())
    })
}
