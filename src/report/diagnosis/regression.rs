//! Saves a failure as a scenario that either documents it or guards against a regression.
//!
//! ```text
//!   expect: Violates("x")     passes while the bug exists: the file documents a failure
//!   guard: (property: "x")    fails until the bug is fixed, and again when it returns
//! ```
//!
//! A comment in the generated file says which kind it is. Both are needed: a known weakness, such
//! as blocking in two-phase commit, is expected to persist. `scenario::guard` describes a guard's file.

use super::shrunk::header_comment;
use crate::{
    base::ids::Seed,
    engine::{faults::script::ScriptFallback, sim::cancel::has_stopped},
    scenario::{
        guard::{self, GuardSettings, NodeCount},
        load::{edit, load},
        model::{Expect, OTHERS},
        plan::Plan,
        run::PANIC,
        search_bounds::SearchBounds,
        write::{Draft, comment},
    },
    search::{
        block::Worker,
        fingerprint::Fingerprint,
        guard::Part,
        near::NearBudget,
        shrink::{
            Meter, Nodes, ShrinkContext, ShrinkResult, failures_of_seed, make_fair, reduced_counts,
            shrink_with,
        },
        why::FailingRun,
    },
};

/// The comment for a scenario that expects the violation.
const DOCUMENTED_FAILURE_NOTE: &str = "    // This file passes while the bug exists. `shrink --guard` writes one that fails until the bug\n    \
                         // is fixed.\n";

/// The comment for a scenario that expects no violation.
const REGRESSION_NOTE: &str =
    "    // This file fails until the bug is fixed, and again when the bug returns.\n";

const ORIGINAL_NOTE: &str = "    // `run` shows the minimal run above. A sweep also runs its seeds where the bug was found:\n";

const EXPLORED_NOTE: &str =
    "    // The explored scenario, which `shrink --guard` keeps for sweeps:\n";

/// The start of the comment in which a search leaves its command.
const SEARCH_NOTE: &str = "This file pins one schedule. After a repair, also repeat the search: ";

/// The number of seeds that a sweep runs by default.
const SWEEP_SEEDS: u32 = 1_000;
/// If fewer of those seeds fail, a sweep misses a changed form of the bug more than once in twenty.
const FAILING_SEEDS_MIN: u32 = 3;

/// A guard is weak unless one in this many near runs fails.
const RUNS_PER_FAILURE_MAX: u64 = 20;

/// Renders a scenario that violates `property`, with a comment above `expect` that says whether it
/// passes or fails while the bug exists.
pub(crate) fn scenario_text(draft: &Draft, property: &str) -> String {
    let text = draft.text();
    let note =
        if draft.expect.allows(property) { DOCUMENTED_FAILURE_NOTE } else { REGRESSION_NOTE };
    let Some(position) = text.rfind("    expect: ") else { return text };
    format!("{}{note}{}", &text[..position], &text[position..])
}

/// Returns the comment for a scenario that `explore` or `race` has saved with this command.
pub(crate) fn search_comment(command: &str) -> String {
    comment(&format!("{SEARCH_NOTE}{command}"))
}

/// Renders a counterexample that this command has found in `explored`. Its one schedule may test nothing
/// after a repair, so it keeps that scenario and the bounds of the `search` for the sweeps of its guard.
pub(crate) fn counterexample_text(
    draft: &Draft,
    explored: &Plan,
    command: &str,
    search: Option<&SearchBounds>,
) -> String {
    let comment = search_comment(command);
    match draft.expect.violations().first() {
        Some(property) => {
            let original =
                EXPLORED_NOTE.to_owned() + &guard::original_section(&explored.text, search);
            comment + &with_sections(&scenario_text(draft, property), &original)
        }
        None => comment + &scenario_text(draft, PANIC),
    }
}

fn with_sections(scenario: &str, sections: &str) -> String {
    let fields = scenario.strip_suffix(")\n").expect("a scenario ends with its bracket");
    format!("{fields}{sections})\n")
}

/// How many of a guard's near runs have its bug. The more do, the likelier it survives other changes.
#[derive(Clone, Copy)]
pub(crate) struct Strength {
    pub(crate) runs: u64,
    pub(crate) failing: u64,
}

impl Strength {
    /// Whether the bug shows so seldom that a small change of the design may hide it from all near runs.
    pub(crate) const fn is_weak(self) -> bool {
        self.failing * RUNS_PER_FAILURE_MAX < self.runs
    }

    /// Measures the guard with this text, in at most `runs_max` runs.
    pub(crate) fn of(context: ShrinkContext<'_>, text: &str) -> Option<Self> {
        let edited = edit(text, &Part::Near.sets(&[])).ok()?;
        let near = load(context.registry, "guard", &edited).ok()?;
        let property = near.guard()?.property();
        let runs = NearBudget::of(&near).sample.min(context.runs_max.into());
        let mut strength = Self { runs: 0, failing: 0 };
        for seed in (1..=runs).map(Seed) {
            let failures = failures_of_seed(&near, seed, context.catch);
            if has_stopped() {
                break;
            }
            strength.runs += 1;
            strength.failing += u64::from(failures.iter().any(|it| it.property == property));
        }
        Some(strength)
    }
}

/// Shrinks the failure that `why` explains. Returns its guard, and the budget with which `shrink`
/// writes the same one.
pub(crate) fn guard_of_failure(
    failing: &FailingRun<'_>,
    context: ShrinkContext<'_>,
    meter: Meter<'_>,
) -> Option<(String, u32)> {
    let FailingRun { plan, captured, target, .. } = *failing;
    let seed = captured.run.seed;
    let mut shrunk = shrink_with(context, (plan, seed), target, Nodes::Kept, Some(meter)).ok()?;
    // With a larger budget, `shrink` would go on to other seeds if this guard is weak.
    let budget = shrunk.runs + u32::from(!shrunk.cut_short);
    let text =
        Origin::new(context, plan, seed).guard_text(context, &mut shrunk, (&plan.name, target));
    Some((text, budget))
}

/// The run in which a bug was found.
pub(crate) struct Origin<'a> {
    plan: &'a Plan,
    /// The failing seed of the original, if one is known.
    seed: Option<u64>,
    /// The section `original` of `plan`, if that is the minimal run of a guard or a counterexample.
    earlier: Option<Plan>,
}

impl<'a> Origin<'a> {
    pub(crate) fn new(context: ShrinkContext<'_>, plan: &'a Plan, seed: Seed) -> Self {
        let flag = [(guard::FLAG.to_owned(), String::new())];
        let edited = edit(&plan.text, &flag).ok();
        let earlier = edited.and_then(|edited| load(context.registry, &plan.name, &edited).ok());
        let seed = match &earlier {
            Some(original) => original.guard().and_then(|guard| guard.settings.seed),
            None => Some(seed.0),
        };
        Self { plan, seed, earlier }
    }

    fn original(&self) -> &Plan {
        self.earlier.as_ref().unwrap_or(self.plan)
    }

    /// Returns whether a sweep of the guard repeats a search of `explore`.
    pub(crate) fn has_search(&self) -> bool {
        self.original().scenario.search.is_some()
    }

    /// Turns a shrunk run into a guard, and returns its text. `address` names the run.
    pub(crate) fn guard_text(
        &self,
        context: ShrinkContext<'_>,
        shrunk: &mut ShrinkResult,
        (address, fingerprint): (&str, &Fingerprint),
    ) -> String {
        let property = &fingerprint.property;
        let settings = GuardSettings {
            property: property.clone(),
            ignores: self.allowed_violations(property),
            seed: self.seed,
            fair: make_fair(context, shrunk, fingerprint),
            allow_unexercised: false,
            near: false,
            nodes: self.node_counts(shrunk),
        };
        shrunk.draft.story = header_comment(address, fingerprint, shrunk, has_stopped());
        shrunk.draft.story.extend(self.search().map(|command| format!("{SEARCH_NOTE}{command}")));
        shrunk.draft.expect = Expect::Holds;

        let original = guard::original_section(&self.original().text, None);
        let sections = format!("    {}\n{ORIGINAL_NOTE}{original}", settings.text());
        with_sections(&scenario_text(&shrunk.draft, property), &sections)
    }

    /// Returns the other properties that the scenario may violate.
    fn allowed_violations(&self, property: &str) -> Vec<String> {
        if self.plan.expect.allows_others() {
            return vec![OTHERS.to_owned()];
        }
        let mut allowed = self.plan.guard().map_or_else(Vec::new, |it| it.settings.ignores.clone());
        allowed.extend(self.plan.expect.violations().into_iter().map(str::to_owned));
        allowed.retain(|name| name != property);
        allowed
    }

    fn node_counts(&self, shrunk: &ShrinkResult) -> Vec<NodeCount> {
        let original = Draft { protocol: self.original().protocol_text(), ..shrunk.frozen.clone() };
        let counts = reduced_counts(&original, &shrunk.draft).into_iter();
        counts
            .map(|(setting, original, minimal)| NodeCount { setting, minimal, original })
            .collect()
    }

    /// Returns the command of the search that has saved the scenario, unless a sweep repeats that search.
    fn search(&self) -> Option<&str> {
        if self.has_search() {
            return None;
        }
        self.plan.text.lines().find_map(|line| line.strip_prefix("// ")?.strip_prefix(SEARCH_NOTE))
    }

    /// Says why a sweep of the guard may miss the bug if it returns, from at most `runs_max` runs.
    pub(crate) fn weakness(&self, context: ShrinkContext<'_>, property: &str) -> Option<String> {
        let original = self.original();
        if self.has_search() {
            return None;
        }
        if let Some(search) = self.search() {
            return Some(format!(
                "it pins one schedule; after a repair, also repeat the search: {search}"
            ));
        }
        let is_scripted = original.setup.script.otherwise == ScriptFallback::Calm;
        if is_scripted || original.setup.schedule().is_some() {
            let weakness = "it pins the one schedule of its scenario; if a sweep found the bug, make \
                            the guard from that seed, and if a search did, repeat it after a repair";
            return Some(weakness.to_owned());
        }

        // Their seeds take too long to count the failures.
        if original.catalog.has_hosts() {
            return None;
        }

        let seeds = SWEEP_SEEDS.min(context.runs_max);
        let mut worker = Worker::new(original, context.catch);
        let mut failing = 0;
        for seed in 1..=seeds {
            let stats = worker.block(std::iter::once(Seed(seed.into()))).tally;
            failing += u32::from(stats.failures.keys().any(|it| it.property == property));
            if failing == FAILING_SEEDS_MIN || has_stopped() {
                return None;
            }
        }
        let share = if failing == 0 { "none".to_owned() } else { format!("only {failing}") };
        Some(format!(
            "{share} of the first {seeds} seeds have this bug, so a sweep may miss it after other \
             changes; run more seeds with `-n`"
        ))
    }
}
