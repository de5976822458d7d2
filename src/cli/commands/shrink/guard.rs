//! Chooses the minimal run of a guard.
//!
//! ```text
//!   the given seed ──shrink──▶ few near runs fail ──▶ other seeds with this failure ──shrink──▶ the strongest
//! ```
//!
//! One seed may need twenty faults for a bug that another shows with two. The guard still names the given
//! seed, which every sweep runs.

use super::{Saved, SelectedFailure, catch, shrink_run};
use crate::{
    cli::prelude::*,
    engine::faults::script::ScriptFallback,
    linux::support::waiting::is_interrupted,
    report::diagnosis::regression::{Origin, Strength},
    scenario::registry::Registry,
    search::shrink::{Nodes, ShrinkContext, ShrinkResult, failures_of_seed},
};

/// The number of seeds that are searched for the failure, and of those that are shrunk.
const SEEDS_MAX: u64 = 1_000;
const OTHERS_MAX: usize = 4;

/// Returns the guard of a shrunk run. If it is weak, spends the rest of the budget on other seeds, and
/// leaves the run of the strongest guard in `shrunk`.
pub(super) fn strongest(
    registry: &Registry,
    runs_max: u32,
    SelectedFailure { resolved, fingerprint, .. }: &SelectedFailure,
    shrunk: &mut ShrinkResult,
) -> Saved {
    let plan = &resolved.file.plan;
    let context = ShrinkContext { registry, catch: &catch, runs_max };
    let origin = Origin::new(context, plan, resolved.seed);
    let mut text = origin.guard_text(context, shrunk, (&resolved.address(), fingerprint));
    let mut strength = Strength::of(context, &text);
    let mut other_seed = None;

    // The seeds of a script are one run, and those of real servers take too long.
    let has_others =
        plan.setup.script.otherwise == ScriptFallback::Drawn && !plan.catalog.has_hosts();
    let mut runs = shrunk.runs;
    let mut others = 0;
    for seed in (1..=SEEDS_MAX).map(Seed).filter(|seed| has_others && *seed != resolved.seed) {
        let is_weak = strength.is_some_and(Strength::is_weak);
        runs += 1;
        if !is_weak || runs >= runs_max || others == OTHERS_MAX || is_interrupted() {
            break;
        }
        if !failures_of_seed(plan, seed, &catch).contains(fingerprint) {
            continue;
        }
        others += 1;
        let address = resolved.address_of(seed);
        let limits = (runs_max - runs, Nodes::Kept);
        let Ok(mut other) =
            shrink_run(registry, (plan, seed, address.clone()), fingerprint, limits)
        else {
            continue;
        };
        runs += other.runs;
        let other_text = origin.guard_text(context, &mut other, (&address, fingerprint));
        let other_strength = Strength::of(context, &other_text);
        if other_strength.map(|it| it.failing) > strength.map(|it| it.failing) {
            (*shrunk, text, strength, other_seed) = (other, other_text, other_strength, Some(seed));
        }
    }

    let weakness = origin.weakness(context, &fingerprint.property).or_else(|| {
        let is_searched = origin.has_search();
        strength.filter(|it| it.is_weak() && !is_searched).map(|_| {
            "few near runs have this bug, so after other changes the guard relies on its seeds; aim the \
             scenario's faults at the bug, or raise `--budget`"
                .to_owned()
        })
    });
    Saved::Guard { text, weakness, strength, other_seed }
}
