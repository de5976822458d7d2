//! Compares an exploration with its scenario's `expect`, and states what a pass has proved.
//!
//! ```text
//!   an unexpected violation ─▶ not met      every expected violation ─▶ met
//!   a bound · a part left out · nothing exercised ─▶ inconclusive
//!   proved     one_value, for the requests above in that order, with 1 crash and 2 timer firings
//!   assuming   that a clock reads only the earliest possible time, or the middle or end of the run
//!   beyond     the scenario also allows 4 crashes
//! ```
//!
//! Budgets that the user gives are a deliberate limit, so a search within them passes and says what
//! lies beyond. `--deepen` chooses its own, so it must also reach what the scenario is about.

use super::{
    budgets::{describe_crashes, describe_retries},
    output::ExplorationView,
    short_sweep::{SweepViolation, Weight},
};
use crate::{
    base::text::plural::{join_with_and, plural},
    checkers::{PropertyInfo, rules::is_reachability},
    cli::prelude::*,
    engine::{events::invariants::InvariantKind, untimed::TimerOrder},
    search::explore::{
        breadth_first::SearchEnd,
        scope::{CHAOS_CRASHES, Omission},
        world::Network,
    },
};

/// The result of comparing an exploration with the scenario's `expect`.
pub(super) enum Verdict {
    /// The expectation is met.
    Met(String),
    /// The expectation is not met; the message says how.
    NotMet(String),
    /// The search ended early, left a part out, or did not check or exercise the properties.
    Inconclusive(String),
}

impl Verdict {
    fn code(&self) -> Code {
        match self {
            Self::Met(_) => Code::AsExpected,
            Self::NotMet(_) => Code::NotAsExpected,
            Self::Inconclusive(_) => Code::Inconclusive,
        }
    }

    pub(super) fn text(&self) -> &str {
        match self {
            Self::Met(text) | Self::NotMet(text) | Self::Inconclusive(text) => text,
        }
    }
}

impl ExplorationView<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        let expect = &self.plan.expect;
        let violated = self.violated_properties();
        if let Some(property) =
            violated.iter().find(|name| Weight::of(expect, name) == Weight::Unexpected)
        {
            return Verdict::NotMet(expect.describe_unmet(&format!("{property} is violated")));
        }
        let (seen, missing): (Vec<&str>, Vec<&str>) =
            expect.violations().into_iter().partition(|name| violated.contains(name));
        if !missing.is_empty() {
            return self.verdict_on_missing(&missing, &seen);
        }
        let gap = if seen.is_empty() { self.gap() } else { self.skipped_fault() };
        match gap {
            Some(reason) => Verdict::Inconclusive(expect.describe_unmet(&reason)),
            None if seen.is_empty() => self.verdict_without_violations(),
            None => Verdict::Met(expect.describe_met()),
        }
    }

    /// Returns the verdict if the expected violations `missing` were not found, and those in `seen` were.
    fn verdict_on_missing(&self, missing: &[&str], seen: &[&str]) -> Verdict {
        let expect = &self.plan.expect;
        let judged = self.judged();
        let searched = missing.iter().find(|name| judged.iter().any(|it| it.name == **name));
        let first = self.report().violations.first().map(|found| &found.violation.property);
        let unseen = join_with_and(missing);

        let reason = match (first, self.gap(), searched) {
            (None, None, Some(property)) => {
                let reason = format!("no interleaving violates {property}");
                return Verdict::NotMet(expect.describe_unmet(&reason));
            }
            (_, _, None) if !seen.is_empty() => {
                format!("`explore` cannot check {unseen}: use `sweep`")
            }
            (Some(first), ..) => format!(
                "{first} is violated first, which ends the search before it violates {unseen}: use \
                 `sweep`"
            ),
            (None, Some(gap), _) if seen.is_empty() => gap,
            (None, Some(gap), _) => format!("no violation of {unseen} was found, and {gap}"),
            (None, None, None) => "`explore` cannot check that: it does not model time".to_owned(),
        };
        Verdict::Inconclusive(expect.describe_unmet(&reason))
    }

    /// Describes a written fault that was kept out of the runs or paths that show the expected violations.
    fn skipped_fault(&self) -> Option<String> {
        let Some(deepening) = self.deepening else { return self.model.skipped_fault() };
        let id = deepening.sweep.skipped_fault.as_ref()?;
        Some(format!(
            "the `budget` or an assumption keeps the fault `{id}` out of every seed: `sweep` gives \
             advice"
        ))
    }

    /// Returns the exit code.
    pub(super) fn code(&self) -> Code {
        let is_our_bug = self.sweep_violation().is_some_and(SweepViolation::is_internal_panic);
        if is_our_bug { Code::OurBug } else { self.verdict().code() }
    }

    /// Returns the violated property that decides the verdict.
    pub(super) fn violated_property(&self) -> Option<&str> {
        let found = self.report().violations.first().map(|found| &*found.violation.property);
        self.sweep_violation().map(|violation| violation.property).or(found)
    }

    /// Returns every property that the sweep or the counterexample's last state violates.
    pub(super) fn violated_properties(&self) -> Vec<&str> {
        let mut all = Vec::from_iter(self.violated_property());
        let swept = self.deepening.iter().flat_map(|deepening| &deepening.sweep.violations);
        for property in self.violated_on_path().into_iter().chain(swept.map(|it| it.property)) {
            if !all.contains(&property) {
                all.push(property);
            }
        }
        all
    }

    /// Returns the properties that the counterexample's last state violates.
    pub(super) fn violated_on_path(&self) -> Vec<&'static str> {
        let found = self.report().violations.first();
        found.map_or_else(Vec::new, |found| self.model.violated_at_end(&found.path))
    }

    /// Returns whether the searches have visited every state within their budgets.
    pub(super) fn is_finished(&self) -> bool {
        self.report().end == SearchEnd::Exhausted && self.deepening.is_none_or(|it| it.is_complete)
    }

    /// Returns the properties that the search has checked.
    pub(super) fn judged(&self) -> Vec<PropertyInfo> {
        let properties = self.model.judged().iter().copied();
        properties.filter(|property| !self.model.reads_clock(property.name)).collect()
    }

    /// Returns the parts that the search has left out, although the user has not accepted that.
    pub(super) fn unaccepted_omissions(&self) -> Vec<Omission> {
        let mut left_out = self.model.left_out();
        left_out.retain(|part| !self.arguments.leave_out.contains(part));
        left_out
    }

    /// Returns why the search may have missed a violation within its budgets.
    fn gap(&self) -> Option<String> {
        if !self.is_finished() {
            return Some("the search stopped at a limit".to_owned());
        }
        if self.model.has_omitted_images() {
            return Some(
                "a crash had too many images to try all, or the checkpoint lacks some; those tried \
                 show no violation"
                    .to_owned(),
            );
        }
        if let Some(skipped) = self.model.skipped_fault() {
            return Some(skipped);
        }
        if let Some(id) = self.deepening.and_then(|it| it.sweep.discarded_fault.as_ref()) {
            return Some(format!(
                "the protocol's assumptions discard every seed with the fault `{id}`"
            ));
        }
        let expected = self.plan.expect.violations();
        for PropertyInfo { name, .. } in self.model.judged() {
            let is_decisive = expected.is_empty() || expected.contains(name);
            if is_decisive && let Some(reason) = self.model.undecided_reason(name) {
                return Some(format!("{name} is unknown on some path: {reason}"));
            }
        }

        let parts = self.unaccepted_omissions();
        let names: Vec<&str> = parts.iter().map(|part| part.name()).collect();
        let accept = format!("--leave-out {}", names.join(","));
        let part = parts.first()?;
        let description = part.description();
        Some(if part.can_be_modelled() {
            format!(
                "the checkpoint is from a search that left out {description}: delete it and search \
                 again, or accept that with {accept}"
            )
        } else {
            format!(
                "`explore` does not model {description}: use `sweep`, or accept that with explicit \
                 budgets and {accept}"
            )
        })
    }

    /// Returns the verdict of a complete search without violations, based on which properties were
    /// exercised.
    fn verdict_without_violations(&self) -> Verdict {
        let expect = &self.plan.expect;
        let judged = self.judged();
        if self.exercised_properties().is_empty() {
            let is_judged = judged.iter().any(|property| !is_reachability(property));
            let reason = match !is_judged && judged.len() < self.model.judged().len() {
                true => "`explore` cannot judge an invariant that reads a clock",
                false => "nothing was exercised",
            };
            return Verdict::Inconclusive(expect.describe_unmet(reason));
        }
        if self.deepening.is_some()
            && let Some(unreached) = self.unreached().first()
        {
            return Verdict::Inconclusive(expect.describe_unmet(unreached));
        }
        if !judged.iter().all(|property| self.model.is_tested(property.name)) {
            return Verdict::Met("no violation of the properties that were exercised".to_owned());
        }
        Verdict::Met(expect.describe_met())
    }

    /// A `sometimes` invariant cannot fail, so reaching it proves nothing.
    fn exercised_properties(&self) -> Vec<String> {
        let mut properties = self.judged();
        properties.retain(|it| !is_reachability(it) && self.model.is_tested(it.name));
        properties.iter().map(|property| property.name.to_owned()).collect()
    }

    /// Describes what the scenario is about, but no path of an exhausted search has reached.
    pub(super) fn unreached(&self) -> Vec<String> {
        let mut unreached = Vec::new();
        if !self.report().is_exhausted() {
            return unreached;
        }
        if !self.model.asked().is_empty() && !self.model.has_success() {
            unreached.push("no request succeeds on any path".to_owned());
        }
        for property in self.judged().iter().filter(|property| is_reachability(property)) {
            if !self.model.is_tested(property.name) {
                unreached.push(format!("no path reaches {}", property.name));
            }
        }
        unreached
    }

    /// Returns the properties that a passing search has proved.
    pub(super) fn proved(&self) -> Vec<String> {
        let is_pass =
            self.violated_property().is_none() && matches!(self.verdict(), Verdict::Met(_));
        if is_pass { self.exercised_properties() } else { Vec::new() }
    }

    /// States the requests and budgets of a proof.
    pub(super) fn proof_scope(&self) -> String {
        let count = self.model.asked().len();
        let seeds = self.deepening.map_or(&[][..], |deepening| &deepening.seeds);
        let requests = match (count, seeds) {
            (0, _) => String::new(),
            (1, [] | [_]) => "for the operation above, ".to_owned(),
            (_, [] | [_]) => format!("for the {count} operations above, invoked in that order, "),
            _ => {
                let seeds: Vec<String> = seeds.iter().map(|seed| seed.0.to_string()).collect();
                let operations = plural(count, "operation");
                format!("for the first {operations} of the seeds {}, ", join_with_and(&seeds))
            }
        };

        let budgets = self.options.budgets;
        let mut limits = vec![describe_crashes(budgets.crashes)];
        if self.last.firings != Some(0) {
            limits.extend(budgets.firings.map(|firings| plural(firings, "timer firing")));
        }
        if self.last.retries > 0 {
            limits.push(format!("{} of an operation", describe_retries(self.model.retries_max())));
        }
        if self.options.network == Network::Multiset {
            limits.push(plural(budgets.duplicates, "duplicate"));
        }
        format!("{requests}with at most {}", join_with_and(&limits))
    }

    /// Lists what a proof takes for granted.
    pub(super) fn assumptions(&self) -> Vec<String> {
        let mut assumptions = Vec::new();
        for invariant in &self.plan.catalog.invariants {
            if invariant.kind != InvariantKind::Assumption {
                continue;
            }
            let name = invariant.name;
            assumptions.push(match self.model.reads_clock(name) {
                true => format!("{name} is true wherever it can tell without a clock"),
                false => format!("{name} is always true"),
            });
        }
        if self.arguments.scenario_crashes && self.options.budgets.crashes > 0 {
            assumptions.push("nodes crash only as the scenario's faults specify".to_owned());
        }
        if self.model.coverage().reads_clocks {
            assumptions.push(
                "a clock reads only the earliest possible time, or the middle or the end of the run, \
                 and that requests follow each other at once, so nothing is proved about the length \
                 of a lease or a timeout"
                    .to_owned(),
            );
        }
        if self.options.timers == TimerOrder::Ordered {
            assumptions.push("a node's timers fire in the order of their delays".to_owned());
        }
        let left_out = self.model.left_out();
        assumptions.extend(left_out.iter().map(|it| format!("{} do not matter", it.description())));
        assumptions.extend(self.assumption.clone());
        assumptions
    }

    /// Lists what the scenario allows beyond the budgets.
    pub(super) fn beyond_budgets(&self) -> Vec<String> {
        let scope = self.model.scope();
        let budgets = self.options.budgets;
        let mut parts = Vec::new();
        if self.model.asked().len() < usize::from(self.last.operations) {
            parts.push("more operations".to_owned());
        }
        if scope.has_chaos_crashes {
            let crashes = describe_crashes(CHAOS_CRASHES);
            parts
                .push(format!("any number of crashes by chaos, for which --deepen adds {crashes}"));
        } else if scope.crashes_max == u16::MAX {
            parts.push("any number of crashes".to_owned());
        } else if budgets.crashes < scope.crashes_max {
            parts.push(describe_crashes(scope.crashes_max));
        }
        if budgets.firings.is_some() && self.last.firings != Some(0) {
            parts.push("more timer firings".to_owned());
        }
        if self.model.retries_max() < self.last.retries {
            parts.push(describe_retries(self.last.retries));
        }
        if scope.may_duplicate && self.options.network == Network::Multiset {
            parts.push("more duplicates".to_owned());
        }
        parts
    }
}
