//! Runs a submitted scenario and its perturbations over many seeds.
//!
//! ```text
//!   text ──set──▶ variation: unmodified · a slow network · five participants
//!                     └ × blocks of seeds, over workers ──▶ a tally of claims per variation
//! ```
//!
//! The visible seeds are 1 to n. Held-out seeds are derived from the exercise id and a salt, so they
//! are the same on any machine. `assess` decides which seeds a submission must pass.

use super::{
    claims::{ClaimTally, ResolvedClaim, resolve_claim},
    load::Exercise,
    model::{Claim, Part, Perturbation, ScenarioPart},
    verify::Seeds,
};
use crate::{
    base::{
        digest::StableHasher,
        ids::Seed,
        text::{
            diagnostic::{Code, Diagnostic},
            source::{EditedText, SyntaxNode, SyntaxTree},
        },
    },
    engine::sim::runner::StopReason,
    scenario::run::RuleReport,
    scenario::{
        load::{LoadError, edit, load},
        plan::{Plan, Runner},
        registry::Registry,
    },
    search::{
        block::PanicCatcher,
        sweep::{JobExecutor, JobFn, WorkerStopReason},
    },
    study::observed::{MetricsCollector, observed},
};
use std::ops::ControlFlow;

/// The number of seeds per job.
const SEEDS_PER_JOB: usize = 25;

/// The registry, workers and panic handler used to run exercises.
pub struct RunEnvironment<'a> {
    /// The protocols, workloads and checks available to scenarios.
    pub registry: &'a Registry,
    /// The worker pool that runs batches of seeds.
    pub workers: &'a dyn JobExecutor<BlockTally>,
    /// The function that turns a panic in a run into an error.
    pub catch: &'a PanicCatcher,
}

/// The statistics of an exercise's assertions over one batch of seeds.
pub struct BlockTally(ClaimTally);

/// A scenario with at most one set of overrides (perturbation) applied, and its resolved
/// assertions.
pub(super) struct PerturbedScenario<'a> {
    /// The perturbation's name; empty for the unmodified scenario.
    pub(super) name: &'a str,
    /// The perturbation's overrides.
    pub(super) overrides: &'a [(String, String)],
    /// The number of seeds per set, if this is a stress test.
    pub(super) stress_seeds: Option<usize>,
    pub(super) plan: Plan,
    pub(super) claims: Vec<ResolvedClaim>,
}

/// An error that prevents a submission from being run.
pub(super) enum SetupError {
    /// The submitted scenario is invalid.
    Scenario(LoadError),
    /// The exercise definition has an invalid claim or perturbation.
    Exercise(Vec<Diagnostic>),
}

/// Returns the seeds that `seeds` stands for. Questions are checked without seeds.
pub(super) fn seed_list(exercise: &Exercise, part: Part<'_>, seeds: Seeds<'_>) -> Vec<u64> {
    match (part, seeds) {
        (Part::Answers(_), _) => Vec::new(),
        (Part::Scenario(part), Seeds::Visible) => (1..=part.seeds).collect(),
        (Part::Scenario(_), Seeds::HeldOut { salt, count }) => {
            held_out_seeds(&exercise.id, salt, count)
        }
    }
}

/// Derives the held-out seeds from the exercise id and a salt.
fn held_out_seeds(id: &str, salt: &str, count: u64) -> Vec<u64> {
    let draw = |nth: u64| {
        let mut fold = StableHasher::default();
        for text in [id, salt] {
            fold.word(text.len() as u64);
            fold.bytes(text.as_bytes());
        }
        fold.word(nth);
        // 53 bits, so that it is exact as a JavaScript number.
        (fold.end() as u64) >> 11
    };
    (0..count).map(draw).collect()
}

/// Loads the unmodified scenario and one variation per perturbation. `part_node` is the part's
/// node in `exercise.ron`.
pub(super) fn load_variations<'a>(
    env: &RunEnvironment<'_>,
    name: &str,
    text: &str,
    part: &'a ScenarioPart,
    (exercise, part_node): (&str, &SyntaxNode),
) -> Result<Vec<PerturbedScenario<'a>>, SetupError> {
    let unmodified =
        load(env.registry, name, &EditedText::new(text)).map_err(SetupError::Scenario)?;
    let mut all = vec![resolve_variation("", &[], None, unmodified, part, exercise, part_node)?];
    for Perturbation { name: perturbation, set, stress_seeds } in &part.perturb {
        let edited = edit(text, set);
        let edited = edited.map_err(|error| {
            let message = format!("the perturbation `{perturbation}`: {error}");
            SetupError::Exercise(vec![Diagnostic::error(
                Code::BadSetting,
                part_node.anchor(),
                message,
            )])
        })?;
        let plan = load(env.registry, name, &edited).map_err(SetupError::Scenario)?;
        let seeds = stress_seeds.map(usize::from);
        all.push(resolve_variation(perturbation, set, seeds, plan, part, exercise, part_node)?);
    }
    Ok(all)
}

/// Returns a part's assertions in order: requirements (`demands`), then coverage conditions
/// (`witnesses`).
pub(super) fn claims(part: &ScenarioPart) -> impl Iterator<Item = &Claim> {
    part.demands.iter().chain(&part.witnesses)
}

fn resolve_variation<'a>(
    name: &'a str,
    overrides: &'a [(String, String)],
    stress_seeds: Option<usize>,
    plan: Plan,
    part: &'a ScenarioPart,
    exercise: &str,
    part_node: &SyntaxNode,
) -> Result<PerturbedScenario<'a>, SetupError> {
    let listed = |field| part_node.field(exercise, field).map_or(&[][..], SyntaxNode::items);
    let nodes = listed("demands").iter().chain(listed("witnesses"));
    let applies = |claim: &Claim| stress_seeds.is_none() || matches!(claim, Claim::Holds { .. });
    let claims = claims(part).zip(nodes).filter(|(claim, _)| applies(claim));
    let claims = claims.map(|(claim, node)| resolve_claim(claim, exercise, node, &plan));
    let claims = claims.collect::<Result<_, _>>().map_err(SetupError::Exercise)?;
    Ok(PerturbedScenario { name, overrides, stress_seeds, plan, claims })
}

/// Returns the syntax node of the `nth` entry in the field named by `list` in `exercise.ron`.
pub(super) fn find_part_node<'n>(
    tree: &'n SyntaxTree,
    text: &str,
    list: &str,
    nth: usize,
) -> Option<&'n SyntaxNode> {
    tree.root.field(text, list)?.items().get(nth)
}

/// Runs every variation with its seeds. Returns one tally per variation, and whether the runs were
/// interrupted.
pub(super) fn run(
    env: &RunEnvironment<'_>,
    variations: &[PerturbedScenario<'_>],
    seeds: &[u64],
) -> (Vec<ClaimTally>, WorkerStopReason) {
    let mut blocks: Vec<(usize, &[u64])> = Vec::new();
    for (index, variation) in variations.iter().enumerate() {
        let chunks = match variation.stress_seeds {
            Some(count) => seeds[..count.min(seeds.len())].chunks(1),
            None => seeds.chunks(SEEDS_PER_JOB),
        };
        blocks.extend(chunks.map(|block| (index, block)));
    }

    let catch = env.catch; // Capture only `catch`, since the pool need not be `Sync`.
    let make = || -> JobFn<'_, BlockTally> {
        let mut worker =
            Worker { catch, variations, current: None, watch: MetricsCollector::default() };
        let blocks = &blocks;
        Box::new(move |job| {
            let (variation, block) = blocks[job as usize];
            BlockTally(worker.run_block(variation, block))
        })
    };
    let new = |variation: &PerturbedScenario<'_>| ClaimTally::new(variation.claims.len());
    let mut tallies: Vec<ClaimTally> = variations.iter().map(new).collect();
    let mut fold = |job: u64, BlockTally(tally): BlockTally| {
        let (variation, _) = blocks[job as usize];
        tallies[variation].merge(tally);
        ControlFlow::Continue(())
    };
    let halt = env.workers.run(blocks.len() as u64, &make, &mut fold);
    (tallies, halt)
}

struct Worker<'w> {
    catch: &'w PanicCatcher,
    variations: &'w [PerturbedScenario<'w>],
    current: Option<(usize, Runner<'w>)>,
    watch: MetricsCollector,
}

impl Worker<'_> {
    fn run_block(&mut self, variation_index: usize, seeds: &[u64]) -> ClaimTally {
        let variation = &self.variations[variation_index];
        let mut tally = ClaimTally::new(variation.claims.len());
        for seed in seeds {
            if self.current.as_ref().is_none_or(|(known, _)| *known != variation_index) {
                self.current = Some((variation_index, variation.plan.runner()));
            }
            if let Err(message) = self.run_seed(variation, *seed, &mut tally) {
                self.current = None;
                tally.errors += 1;
                tally.first_error.get_or_insert((*seed, message));
            }
        }
        tally
    }

    fn run_seed(
        &mut self,
        variation: &PerturbedScenario<'_>,
        seed: u64,
        tally: &mut ClaimTally,
    ) -> Result<(), String> {
        let (_, runner) = self.current.as_mut().expect("a block begins with a runner");
        let watch = &mut self.watch;
        watch.reset();
        let mut checked = None;
        (self.catch)(&mut || checked = Some(runner.judged_before(Seed(seed), watch)))?;
        let checked = checked.expect("the run finished without a panic");
        if checked.end.outcome == StopReason::LimitReached {
            return Err(runner.limit_reason());
        }
        let rules = RuleReport::merge_parts(&runner.rules());
        let effects: Vec<u64> = rules.iter().map(|rule| rule.counts.effects).collect();
        let simulation = runner.simulation();
        let run_data = (simulation.counters(), simulation.history());
        let run = observed(&variation.plan.catalog, run_data, &checked, watch);
        tally.add(seed, &variation.claims, &run, &effects);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_out_seeds_are_deterministic_and_depend_on_id_and_salt() {
        let drawn = held_out_seeds("a", "salt", 100);
        assert_eq!(drawn, held_out_seeds("a", "salt", 100));
        assert_eq!(drawn[..10], held_out_seeds("a", "salt", 10));
        for other in [held_out_seeds("b", "salt", 100), held_out_seeds("a", "pepper", 100)] {
            assert!(drawn.iter().all(|seed| !other.contains(seed)));
        }
        assert!(drawn.iter().all(|seed| *seed > 1000 && *seed < 1 << 53));
    }
}
