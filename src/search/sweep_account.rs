//! What the seeds of a sweep have covered: the bound on the failure rate, and the gaps.
//!
//! ```text
//!   100 seeds, 67 exercised p ──▶ at most 4.4 % of the seeds that exercise p fail; a warning
//!   p is unknown in block 3 ────▶ rerun that block up to the first such seed ──▶ its reason
//! ```
//!
//! A seed that did not exercise a property could not have violated it, so it is no evidence. The
//! statistics hold no reasons, because their format is fixed and any seed can be rerun.

use super::{
    block::PanicCatcher,
    confidence::{percent, upper_bound},
    exemptions::{Exemptions, spared_no_seed},
    floors::SeedThreshold,
    reasons,
    requirements::Requirement,
    sweep::{SweepResult, SweepStopReason},
    verdict::{SweepVerdict, verdict},
};
use crate::{
    engine::faults::chaos::Chaos,
    scenario::accounting::{Account, Exemption, LongerRun, NotApplicable, Proof},
    search::prelude::*,
};

/// The number of seeds that are rerun to see whether chaos starves the workload.
const STARVATION_SEEDS: usize = 15;

/// The 95 % upper bound on the failure rate of a sweep's least exercised property.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound<'h> {
    seeds: u64,
    /// `None` if every seed exercised every property.
    property: Option<&'h str>,
}

impl<'h> Bound<'h> {
    pub(crate) fn of(header: &'h SweepHeader, stats: &'h SweepStats) -> Self {
        match decided_seeds(header, stats).min_by_key(|(_, seeds)| *seeds) {
            Some((name, seeds)) if seeds < stats.seeds => Self { seeds, property: Some(name) },
            _ => Self { seeds: stats.seeds.saturating_sub(stats.cut_off), property: None },
        }
    }

    pub(crate) fn share(self) -> f64 {
        upper_bound(self.seeds)
    }

    /// Describes the bound. `fail` is the verb, such as `fail unexpectedly`.
    pub(crate) fn describe(self, fail: &str) -> String {
        let seeds = match self.property {
            None if self.seeds == 0 => {
                return "no seed ran to its end, so there is no bound".into();
            }
            None => "all seeds".to_owned(),
            Some(name) if self.seeds == 0 => {
                return format!("too few seeds decided {name}, so it has no bound");
            }
            Some(name) => format!("the seeds that exercise {name}"),
        };
        format!("with 95 % confidence, at most {} of {seeds} {fail}", percent(self.share()))
    }
}

/// Returns each property that is to hold, with the number of seeds that exercised and decided it.
pub(super) fn decided_seeds<'h>(
    header: &'h SweepHeader,
    stats: &'h SweepStats,
) -> impl Iterator<Item = (&'h str, u64)> {
    let expect = header.expectation();
    let exemptions = Exemptions::of(header, stats);
    header.properties.iter().filter_map(move |name| {
        let counts = stats.properties.get(name).copied().unwrap_or_default();
        let mut floors = header.floors().filter(|floor| floor.of.as_ref() == Some(name));
        let needs_no_seed = floors.any(|floor| floor.least == SeedThreshold::Seeds(0));
        // A `Sometimes` rule cannot fail.
        let is_reachability =
            header.requirements.contains(&Requirement::Sometimes { property: name.clone() });
        let is_optional = counts.exercised == 0
            && (needs_no_seed || !header.expect.is_empty() || exemptions.covers(name));
        let is_claimed = !expect.allows(name)
            && !is_reachability
            && !is_optional
            && !exemptions.guards_another(name);
        is_claimed.then_some((name.as_str(), counts.exercised.saturating_sub(counts.unknown)))
    })
}

/// For each property, the first block in which it is unknown; and the first with a run that was cut off.
#[derive(Default)]
pub(crate) struct UnknownBlocks(Table<String, u64>, Option<u64>);

impl UnknownBlocks {
    /// Records a block. Blocks must arrive in order.
    pub(crate) fn add(&mut self, block: u64, stats: &SweepStats) {
        self.1 = self.1.or((stats.cut_off > 0).then_some(block));
        for (name, _) in stats.properties.iter().filter(|(_, counts)| counts.unknown > 0) {
            if self.0.get(name).is_none() {
                self.0.insert(name.clone(), block);
            }
        }
    }
}

/// Accounts for a sweep whose scenario is not at hand.
pub(crate) fn of_statistics(header: &SweepHeader, stats: &SweepStats) -> Account {
    let mut account = Account::default();
    add_exemptions(&mut account, header, stats, &[]);
    add_statistics(&mut account, header, stats, &|_| None);
    account
}

/// Accounts for a sweep. It reruns a few seeds, unless the sweep was interrupted.
pub(crate) fn of_sweep(
    plan: &Plan,
    (header, result): (&SweepHeader, &SweepResult),
    unknown: &UnknownBlocks,
    catch: &PanicCatcher,
) -> Account {
    let mut account = Account::of(plan);
    add_exemptions(&mut account, header, &result.tally, &plan.exemptions());
    add_mistakes(&mut account, plan, &result.tally);
    if result.tally.failures.is_empty() && result.tally.seeds > 0 {
        account.add_unordered_reads(plan);
    }
    let may_rerun = result.ending != SweepStopReason::Interrupted && result.tally.seeds > 0;
    // These reruns look for mistakes in handlers, and would boot real servers again.
    let has_handlers = !plan.catalog.has_hosts();
    if let Some(first) = header.seeds.block(0).next().filter(|_| may_rerun && has_handlers) {
        // The sweep has reported any panic.
        _ = catch(&mut || account.add_stopped_requests(plan, first));
        _ = catch(&mut || account.add_endless_exchange(plan, first));
        if result.tally.failing == 0 && result.tally.seeds >= STARVATION_SEEDS as u64 {
            let seeds: Vec<_> = header.seeds.block(0).take(STARVATION_SEEDS).collect();
            _ = catch(&mut || account.add_starvation(plan, &seeds));
        }
    }
    let example = |property: &String| {
        // Rerunning a seed that stops at a limit is slow, and `add_cut_off` gives its reason.
        let has_other_reason =
            result.tally.properties.get(property)?.unknown != result.tally.cut_off;
        let block = *unknown.0.get(property).filter(|_| may_rerun && has_other_reason)?;
        header.blocks().get(block).find_map(|seed| {
            let mut results = Vec::new();
            catch(&mut || results = plan.runner().judge(seed).1).ok()?;
            match results.into_iter().find(|it| it.property == property)?.verdict {
                Verdict::Unknown(reason) => Some((seed.0, reason)),
                _ => None,
            }
        })
    };
    add_statistics(&mut account, header, &result.tally, &example);
    super::repairs::add_budget_advice(&mut account, plan, &result.tally);
    // If assumptions end almost all runs, that explains whatever else is missing.
    let is_undecided = matches!(verdict(header, result), SweepVerdict::Undecided(_));
    if may_rerun && is_undecided && result.tally.too_many_discarded().is_none() {
        account.guard = super::guard::advice_for_unnamed_property(plan);
        super::repairs::add(&mut account, plan, (header, &result.tally));
        reasons::add_unexercised(&mut account, plan, (header, &result.tally), catch);
        if let Some(block) = unknown.1 {
            reasons::add_cut_off(&mut account, plan, header.blocks().get(block), catch);
        }
    }
    let unexpected = header.unexpected(&result.tally);
    let first = unexpected.iter().min_by_key(|(_, failure)| failure.smallest);
    if let Some((_, first)) = first.filter(|_| may_rerun) {
        let of_seed = unexpected.iter().filter(|(_, failure)| failure.smallest == first.smallest);
        let seed = Seed(first.smallest);
        let properties: Vec<&str> = of_seed.map(|(it, _)| it.property.as_str()).collect();
        _ = catch(&mut || account.longer_run = LongerRun::of_seed(plan, seed, &properties));
    }
    account
}

/// Adds the properties that no seed exercised because the scenario rules them out.
fn add_exemptions(
    account: &mut Account,
    header: &SweepHeader,
    stats: &SweepStats,
    exemptions: &[Exemption],
) {
    let is_proven = |exemption: &&Exemption| match &exemption.proof {
        Proof::Text | Proof::Sweep => true,
        Proof::Fault { id, injections_min } => spared_no_seed(stats, id, *injections_min),
    };
    let stored = Exemptions::of(header, stats);
    for property in header.properties.iter().filter(|_| header.expect.is_empty()) {
        let known = exemptions.iter().filter(is_proven).find(|it| it.property == property);
        let counts = stats.properties.get(property).copied().unwrap_or_default();
        if stored.covers(property) {
            let reason = known.map_or("the scenario rules it out", |it| &it.reason).to_owned();
            account.not_applicable.push(NotApplicable { property: property.clone(), reason });
        } else if counts.exercised + counts.unknown == 0 {
            account.impossible.extend(known.map(NotApplicable::from));
        }
    }
}

/// Adds the properties that no seed exercised because of a mistake in the scenario.
fn add_mistakes(account: &mut Account, plan: &Plan, stats: &SweepStats) {
    for lacking in plan.ruled_out_by_mistake() {
        let mut explained = account.not_applicable.iter().chain(&account.impossible);
        let is_explained = explained.any(|it| it.property == lacking.property);
        let counts = stats.properties.get(&lacking.property);
        if !is_explained && counts.is_some_and(|it| it.exercised + it.unknown == 0) {
            account.impossible.push(lacking);
        }
    }
}

/// Returns a seed in which a property is unknown, with the reason.
type FindExample<'a> = &'a dyn Fn(&String) -> Option<(u64, String)>;

fn add_statistics(
    account: &mut Account,
    header: &SweepHeader,
    stats: &SweepStats,
    example: FindExample<'_>,
) {
    let counts_of = |name: &str| stats.properties.get(name).copied().unwrap_or_default();
    for name in header.properties.iter().filter(|name| counts_of(name).unknown > 0) {
        account.add_unknown(name, counts_of(name).unknown, example(name));
    }
    let decided = decided_seeds(header, stats).filter(|(name, _)| counts_of(name).unknown == 0);
    let weakest = decided.min_by_key(|(_, seeds)| *seeds);
    if let Some((name, seeds)) = weakest.filter(|_| header.expect.is_empty() && stats.failing == 0)
    {
        account.add_coverage(name, seeds, stats.kept_seeds());
    }
    for (id, _) in &header.rules {
        let counts = stats.rules.get(id).copied().unwrap_or_default();
        if counts.effects == 0 && (counts.fired > 0 || !Chaos::is_rule_id(id)) {
            account.add_idle_fault(id, counts.fired);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::run_limit::RunLimit,
        scenario::load::load,
        search::{
            seeds::{Seeds, Slice},
            sweep::{SequentialExecutor, SweepParams, sweep},
        },
    };

    const SCENARIO: &str = r#"Scenario(title: "Bound",
        protocol: System(
            databases: {"db": (tables: {"t": (key: "n")})},
            services: {"api": (database: "db", handlers: [
                (on: Request("go"), do: [Insert("t", {"x": 1}), Reply]),
            ])},
        ),
        workload: Calls([(to: "api.go", think: "10ms", operations_max: 40, fields: {"n": Unique})]),
        checks: [Rules({"r": AtMostOnce(event: "t.inserted", per: "n")})],
        run: (for: "10s", quiet_tail: "1s"))"#;

    #[test]
    fn the_bound_leaves_out_seeds_that_stopped_at_a_limit() {
        let text = EditedText::new(SCENARIO.to_owned());
        let plan = load(&Registry::built_in(), "bound", &text).expect("the scenario loads");
        let catch = |run: &mut dyn FnMut()| -> Result<(), String> {
            run();
            Ok(())
        };
        let seeds = |first, count| Seeds::range(first, count).expect("the range is valid");
        let stats_of = |seeds: &Seeds| {
            let plan = &plan;
            let slice = Slice::WHOLE;
            let params =
                SweepParams { plan, seeds, slice, failures_max: None, known: &[], catch: &catch };
            sweep(&params, &SequentialExecutor, &mut |_, _| {}).tally
        };
        let mut header = SweepHeader::new(&plan, String::new(), seeds(1, 5), Slice::WHOLE);
        let mut stats = RunLimit { events: 100, work: u64::MAX }.apply(|| stats_of(&seeds(1, 2)));
        assert_eq!((stats.cut_off, Bound::of(&header, &stats).seeds), (2, 0));

        stats.add(stats_of(&seeds(3, 3)));
        assert_eq!((stats.seeds, stats.cut_off), (5, 2));
        assert_eq!(Bound::of(&header, &stats).seeds, 3);
        header.properties.clear();
        assert_eq!(
            Bound::of(&header, &stats).seeds,
            3,
            "the seed count must be the same when no property is checked"
        );
    }
}
