//! Near runs: the requests and faults of a guard's minimal run, with the rest drawn again.
//!
//! ```text
//!   minimal run   requests · faults · script ─────┐
//!                                                 ├─ --near ──▶ a scenario whose seeds are near runs
//!   original      network · disk · clocks · budget┘
//! ```
//!
//! The minimal run is one schedule, which a changed timeout misses, and the original may fail in one
//! seed of thousands. Near runs lie between them, and show a rare bug often.
//!
//! A near run keeps the original's model: its nodes, budget and assumptions, and its ranges of latencies,
//! clocks and lengths of faults. A design that is safe for the original's delays must not fail near it.
//! This file builds the scenario, and `variation` draws the run of each seed.

mod pacing;
mod profiles;
mod variation;

use self::variation::NearVariation;
use super::{NEAR_FLAG, NEAR_SETTING, ORIGINAL, SECTION, original, use_original};
use crate::{
    base::{playground_module::not_in_playground, text::source::PathError},
    scenario::{
        chaos,
        load::{LoadError, is_flag, load},
        plan::Plan,
        prelude::*,
        search_bounds,
    },
};
use std::sync::Arc;

/// The sections that near runs take from the original.
const MODEL: [&str; 6] = ["network", "disk", "clocks", "weather", "swarm", "budget"];
/// The sections of the original that the minimal run's requests and faults replace.
const REPLACED: [&str; 4] = ["workload", "faults", chaos::SECTION, search_bounds::SECTION];

/// Returns whether a sweep's override also changes the near runs.
pub(crate) fn applies_to_near_runs(path: &str) -> bool {
    !REPLACED.contains(&original::section_of(path)) && !is_flag(path)
}

/// Returns whether near runs take the section of this path from the original.
pub(crate) fn is_in_model(path: &str) -> bool {
    MODEL.contains(&original::section_of(path))
}

/// Applies `--near`, which must be the first edit. Invalid sections are left for the loader to report.
pub(crate) fn use_near(edited: &mut EditedText) -> Result<(), PathError> {
    let text = edited.text.clone();
    let root = SyntaxTree::parse(&text).map_err(|error| PathError::Source(Box::new(error)))?.root;
    let (Some(_), Some(original)) = (root.field(&text, SECTION), root.field(&text, ORIGINAL))
    else {
        let message = format!(
            "{NEAR_FLAG} needs a guard with the section `{ORIGINAL}`: write one with `splitbrain \
             shrink --guard`, or remove the flag"
        );
        let error = Diagnostic::error(Code::BadSetting, root.anchor(), message);
        return Err(PathError::Source(Box::new(error)));
    };

    let mut model = String::new();
    for field in original.fields().iter().filter(|field| MODEL.contains(&field.name(&text))) {
        model += &format!("{}: {}, ", field.name(&text), field.value.text(&text));
    }
    let fields = root.fields();
    let replaced = (0..fields.len()).filter(|index| MODEL.contains(&fields[*index].name(&text)));
    let replaced: Vec<Span> = replaced.map(|index| original::span_of_field(&root, index)).collect();
    let mut near = original::without(&text, &replaced);
    near.insert_str(start_of_original(&near), &model);

    *edited = EditedText::new(near);
    original::restore_node_counts(edited, NEAR_FLAG)?;
    edited.set(NEAR_SETTING, "true", NEAR_FLAG)
}

fn start_of_original(text: &str) -> usize {
    let root = SyntaxTree::parse(text).expect("only whole fields have been removed").root;
    let field = root.fields().iter().find(|field| field.name(text) == ORIGINAL);
    field.expect("the section has been kept").name.start
}

/// If the plan stands for near runs, gives it the original's ranges and lets each seed vary it.
pub(in crate::scenario) fn install(registry: &Registry, plan: &mut Plan) -> Result<(), LoadError> {
    let Some(guard) = plan.guard().filter(|guard| guard.is_near()) else { return Ok(()) };
    not_in_playground();
    let mut edited = EditedText::new(&plan.text);
    use_original(&mut edited).expect("near runs have an original");
    let original = load(registry, &plan.name, &edited)?.setup;
    let is_liveness = plan.checkers().iter().any(|it| it.eventual().contains(&guard.property()));

    let was_found_by_seed = guard.settings.seed.is_some();

    let setup = Arc::make_mut(&mut plan.setup);
    if setup.final_check_at.is_some() {
        postpone_final_check(setup, &original);
    } else {
        if was_found_by_seed {
            // Shrinking has added time for the clients to give up, which would only make near runs dearer.
            setup.end = setup.end.min(original.end);
        }
        set_phases(setup, &original, is_liveness);
    }
    if original.chaos.is_some() {
        // Chaos sets these without naming them in the text.
        setup.weather = original.weather;
        setup.messages_expected = original.messages_expected;
        setup.budget = original.budget;
    }
    setup.closed_loop = pacing::closed_loop(&*original.workload);
    setup.variation = Some(Arc::new(NearVariation::of(original)));
    // They would call the original's settings for random faults ineffective.
    plan.warnings.clear();
    Ok(())
}

/// Gives real servers up to twice the time until their repair. All that follows it keeps its length.
fn postpone_final_check(setup: &mut RunSetup, original: &RunSetup) {
    let repair = setup.heal_at.expect("a run of servers ends with a repair");
    let room = original.heal_at.unwrap_or(repair).saturating_since(repair);
    let delay = room.min(repair.saturating_since(Time::ZERO));
    setup.heal_at = Some(repair + delay);
    setup.until = repair + delay;
    setup.end = setup.end.checked_add(delay).unwrap_or(Time::MAX);
    setup.final_check_at = setup.final_check_at.map(|at| at + delay);
}

/// Leaves room for later requests and longer faults. Liveness needs all of the original's quiet tail.
fn set_phases(setup: &mut RunSetup, original: &RunSetup, is_liveness: bool) {
    let excess = setup.end.saturating_since(original.end);
    let longest = original.end + excess;
    let doubled = setup.end + setup.end.saturating_since(Time::ZERO);
    if is_liveness || setup.heal_at.is_some() || longest <= doubled {
        setup.heal_at = original.heal_at.map(|at| at + excess);
        setup.end = longest;
    } else {
        setup.end = doubled;
    }
    setup.until = setup.end;
}
